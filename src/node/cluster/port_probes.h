/* Port probes: test connections to the client ports of other nodes, one at a time. The member asks
 * for them and judges the results: core/cluster/member/decisions/shard/member_port.c.
 *
 * A probe that fails for a local reason has no result, because it shows nothing about the peer.
 *
 * Thread: the cluster's.
 */
#ifndef TARN_CLUSTER_PORT_PROBES_H
#define TARN_CLUSTER_PORT_PROBES_H

#include "node/cluster/cluster.h"

struct port_probes;

/* The probes borrow the seat, and copy the settings. */
struct port_probes *port_probes_new(struct cluster_seat *seat,
                                    const struct cluster_settings *settings);
void port_probes_free(struct port_probes *probes);
/* Applies new settings to later probes. */
void port_probes_configure(struct port_probes *probes, const struct cluster_settings *settings);

/* Reports a finished probe, runs member_check_port(), and starts the next probe. Call after each
 * run of the loop. */
void port_probes_step(struct port_probes *probes, struct member *member, uint64_t now_ms);

#endif
