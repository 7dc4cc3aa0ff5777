/* Role: what the cluster decides about a node's replication, carried out; and what it is told of
 * it.
 *
 *   member --role--> wanted ==[a stop of the workers]==> reached --read--> member
 *         \--lease------------------------------------> struct cluster: the workers look
 *
 * node/cluster/role_step.h decides, and this carries out.
 *
 *  1. In a hand-over the lease ends in a stop: when the call returns, no request runs under it any
 *     more, and what was answered is on its way.
 *  2. Of the replicas only the in-sync set counts for replies that wait for a quorum. A node that
 *     leaves the set does not count any more when the call returns.
 *
 * In a cluster a node begins as one that waits (persistence.c), whatever it was before.
 *
 * Lifecycle: cluster_role_new() before the part is opened, which may call all but read at once;
 * cluster_role_loaded() once the data is there; cluster_role_free() when the workers have ended.
 * Thread: the cluster's, unless a function says otherwise.
 */
#ifndef TARN_CLUSTER_CLUSTER_ROLE_H
#define TARN_CLUSTER_CLUSTER_ROLE_H

#include "core/cluster/member/member.h"
#include "node/cluster/cluster.h"

struct cluster_role;

struct cluster_role *cluster_role_new(struct cluster_seat *seat);
void cluster_role_free(struct cluster_role *role);
/* The data is loaded, and the workers run. */
void cluster_role_loaded(struct cluster_seat *seat);

/* For the member's outlet. */
void cluster_role_take(struct cluster_seat *seat, const struct member_role *role);
void cluster_role_lease(struct cluster_seat *seat, uint64_t until_ms);
/* The arrays stay valid until the next call. */
void cluster_role_read(struct cluster_seat *seat, const struct map *map, const struct raft_id *self,
                       struct member_replication *state);

/* Returns the shard's epoch in the role that was last assigned. Any thread. */
uint64_t cluster_role_epoch(const struct cluster_seat *seat);
/* Returns the free space in `dir` as of about a second ago, or -1 before that. Any thread. */
int64_t cluster_role_free_disk_bytes(const struct cluster_seat *seat);
/* Returns the node's write check (base/io/write_check.h). Any thread. */
struct write_check *cluster_role_write_check(const struct cluster_seat *seat);
/* For the member's outlet: polls one write check for each attempt of a promotion. */
int cluster_role_poll_disk(const struct cluster_seat *seat, uint64_t attempt);

/* Links, positions or the log may be others than before: the part is told if it waits for that.
 * For replicator_watch(); the context is the seat. */
void cluster_role_step(void *context);

#endif
