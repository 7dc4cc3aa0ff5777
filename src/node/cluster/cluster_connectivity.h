/* Cluster connectivity: the cluster thread's side of node/forwarding/connectivity.h.
 *
 * Thread: the cluster's.
 */
#ifndef TARN_CLUSTER_CLUSTER_CONNECTIVITY_H
#define TARN_CLUSTER_CLUSTER_CONNECTIVITY_H

#include "node/cluster/cluster.h"

struct cluster_connectivity {
    struct member_settings settings; /* as configured, with all ports */
    uint64_t workers_ms;             /* when all workers were last seen running */
};

/* Judges the node by what the member knows now. Returns true if the node must announce other ports:
 * see cluster_connectivity_announce(). */
bool cluster_connectivity_step(const struct cluster_connectivity *own, struct cluster_seat *seat,
                               const struct member *member);
/* Gives the member its settings, without the ports that the node is hiding. */
void cluster_connectivity_announce(const struct cluster_connectivity *own,
                                   struct cluster_seat *seat, struct member *member);
/* Sends the queued messages, directly or through relays. */
void cluster_connectivity_flush(struct cluster_seat *seat, struct member *member,
                                struct cluster_links *links);

#endif
