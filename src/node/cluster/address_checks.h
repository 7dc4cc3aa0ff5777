/* Address checks: test connections that find a node which is unreachable at its announced address.
 * Behind NAT or a proxy, the source address of a node's links does not lead back to the node.
 *
 *   address -- fails --> name -- answers elsewhere --> address -- fails again --> BUS_ADDRESS
 *
 * The node decides whether to follow the correction: core/cluster/member/bus/member_own_address.c.
 *
 *  1. Only linked nodes with a name are checked: an entry of cluster-peers, or a hostname.
 *  2. A node is checked by its shard and by its two neighbors in the topology, whenever its link or
 *     its address is new. A failed check is repeated with exponential backoff.
 *  3. One check runs at a time. It exchanges only the hellos of the bus, so it replaces no link.
 *
 * Thread: the cluster's.
 */
#ifndef TARN_CLUSTER_ADDRESS_CHECKS_H
#define TARN_CLUSTER_ADDRESS_CHECKS_H

#include "node/cluster/cluster_links.h"

struct address_checks;

/* The checks borrow the loop and the links. */
struct address_checks *address_checks_new(struct loop *loop, struct cluster_links *links);
void address_checks_free(struct address_checks *checks);

/* Makes a node due for a check, because its link is new. */
void address_checks_link_up(struct address_checks *checks, const struct map *map,
                            const struct raft_id *id);
/* Continues or starts a check. Call after each run of the loop. */
void address_checks_step(struct address_checks *checks, const struct member *member,
                         const struct raft_id *self, uint64_t now_ms);
/* Decodes the body of BUS_ADDRESS. Returns false if it is invalid. */
bool address_correction_read(struct span body, struct address_correction *correction);

#endif
