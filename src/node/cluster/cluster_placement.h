/* CLUSTER PLACEMENT: gives tarn-cluster the server's own judgment of the shards, and its
 * planner. */
#ifndef TARN_NODE_CLUSTER_PLACEMENT_H
#define TARN_NODE_CLUSTER_PLACEMENT_H

#include "base/protocol/reply.h"
#include "core/cluster/map/map.h"

/* Replies to the command. `args` are its arguments after the subcommand. */
void cluster_placement_reply(const struct map *map, uint16_t min_replicas, const struct span *args,
                             size_t count, struct reply *reply);

#endif
