/* How all nodes learn which scripts are unsafe to shard (unsafe_scripts.h).
 *
 *   each node --- its table ---> leader: merges the tables
 *             <-- its table ----
 *
 * A table is sent when its version changes, and repeated every MEMBER_SCRIPTS_REPEAT_MS. An empty
 * table is not sent.
 */
#ifndef TARN_MEMBER_MEMBER_SCRIPTS_H
#define TARN_MEMBER_MEMBER_SCRIPTS_H

#include "core/cluster/member/formats/unsafe_scripts.h"

#define MEMBER_SCRIPTS_REPEAT_MS 10000

struct member;
struct member_node;

/* Merges the node's table and the member's into each other, and expires the entries of both that
 * are older than window_ms. Call it regularly, and before member_figures_tell(). */
void member_scripts_exchange(struct member *member, struct unsafe_scripts *local,
                             uint64_t window_ms);
/* Sends the table to the nodes that are due to receive it. With is_forced, it is repeated now: the
 * leader must not plan a migration because an earlier message was lost. */
void member_scripts_send(struct member *member, bool is_forced);

/* ---- for the other parts of the member ---- */

struct member_scripts {
    struct unsafe_scripts table;
    uint64_t window_ms;
    uint16_t owner_count; /* shards with slots, at the last exchange */
};

/* What was last sent to one node. */
struct member_scripts_sent {
    uint64_t version;
    uint64_t repeat_ms;
};

/* Merges a table that another node has sent. */
void member_scripts_received(struct member *member, struct span bytes);
/* Whether the balancer must not give slots to a second shard: the cluster has cluster-peers, one
 * shard owns all slots, and a script is at risk. */
bool member_scripts_hold_balancer(const struct member *member);
/* Has the table sent to a node again, because it may have restarted. */
void member_scripts_link_up(struct member_node *node);

#endif
