/* CLUSTER SLOT-STATS: what the slots of the node's shard have and cost, by range or in the order of
 * a metric. Replies and errors are those of Redis 8.4 with cluster-slot-stats-enabled yes.
 */
#ifndef TARN_CLUSTER_CLUSTER_SLOT_STATS_H
#define TARN_CLUSTER_CLUSTER_SLOT_STATS_H

#include "node/cluster/cluster.h"
#include "node/worker/request/session.h"

/* Under a stop of all workers. */
void cluster_slot_stats_reply(struct session *session, const struct cluster_seat *seat);

#endif
