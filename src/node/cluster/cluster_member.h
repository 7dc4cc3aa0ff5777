/* The part of a node in its group: core/cluster/member/member.h, driven by the cluster's thread.
 * This gives the member its time, what the links bring, what the options say and how the
 * local replication stands; it takes what the member decides to the workers, to the replication
 * (cluster_role.h) and to whoever asked.
 *
 *   event ----> member ----> map, answers ----> after the event: workers first, then who asked
 *                 ^  \-----> role, lease -----> cluster_role
 *                 \--------- read ------------- cluster_role, with each heartbeat and each new role
 *
 * Thread: the cluster's, but for the opening and closing.
 */
#ifndef TARN_CLUSTER_CLUSTER_MEMBER_H
#define TARN_CLUSTER_CLUSTER_MEMBER_H

#include "node/cluster/cluster.h"

/* Opens the folder's log, or founds a group; sets seat->member and seat->id, and publishes the map.
 * 0 or an exit code of sysexits(3), the log says why. */
int cluster_member_open(struct cluster_seat *seat);
/* Lets the member take part in the cluster. Called once the workers run and the data is loaded. */
void cluster_member_start(struct cluster_member *part);
/* Behind each iteration of the loop. The part has its own timers and watches there, too. */
void cluster_member_step(struct cluster_member *part);
void cluster_member_end(struct cluster_member *part); /* the last call on the cluster's thread */
void cluster_member_close(struct cluster_member *part);
void cluster_member_configure(struct cluster_member *part, const struct cluster_settings *settings);
/* Replaces seat->sockets with sockets on the addresses in bind. Returns false and logs the reason
 * if that fails. At startup, or on a worker under a stop. */
bool cluster_member_open_sockets(struct cluster_seat *seat);
/* Accepts links on these sockets from now on, and announces one of their addresses if needed. */
void cluster_member_listen(struct cluster_member *part, const struct cluster_sockets *sockets);

/* Carry out what clients ask for with CLUSTER. cluster_answer() answers each ticket, within the
 * call or later. */

/* Changes of the map, as map_change_write() writes them. They are answered when the map that this
 * node's workers see has them. */
void cluster_member_propose(struct cluster_member *part, struct span entry, uint64_t ticket);
/* Brings this node's topology up to date: see member_refresh(). */
void cluster_member_refresh(struct cluster_member *part, uint64_t ticket);
void cluster_member_meet(struct cluster_member *part, const struct cluster_wish *wish,
                         uint64_t ticket);
void cluster_member_fail_over(struct cluster_member *part, enum member_failover how,
                              uint64_t ticket);
/* Asks the primary that owns SLOT_ANCHOR to hand over to a replica. */
void cluster_member_step_down(struct cluster_member *part, uint64_t ticket);
/* Before the node ends: its shard and its leadership go to others, at the latest after so long. */
void cluster_member_leave(struct cluster_member *part, uint64_t timeout_ms, uint64_t ticket);
void cluster_member_stay(struct cluster_member *part); /* The node does not end after all. */
/* Leaves the group, and founds another one. */
void cluster_member_reset(struct cluster_member *part, bool is_hard, uint64_t ticket);
/* A majority of the voters is lost for good: founds a group of the others. */
void cluster_member_override(struct cluster_member *part, uint64_t ticket);
void cluster_member_promote_site(struct cluster_member *part, bool is_forced, uint64_t ticket);

/* Sends a BUS_PAGE frame to a node. A target that is none stands for all other nodes. */
void cluster_member_send_page(struct cluster_member *part, const struct raft_id *target,
                              struct span body);

/* The reply to CLUSTER REBALANCE. On a worker. */
void cluster_member_reply_balance(struct cluster_member *part, struct reply *reply);

/* Rows of CLUSTER LINKS: appends to the reply, answers how many. On a worker. */
size_t cluster_member_reply_links(struct cluster_member *part, struct reply *reply);

/* Reads the state of the local replication now, and passes it to the member, instead of with the
 * next heartbeat. */
void cluster_member_replication_changed(struct cluster_seat *seat);

/* These pass events to core/cluster/member/decisions/config/member_overrides.h. */
void cluster_member_change_overrides(struct cluster_member *part, struct span changes,
                                     uint64_t ticket);
void cluster_member_overrides_applied(struct cluster_member *part, uint64_t version);

#endif
