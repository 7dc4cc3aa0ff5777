/* CLUSTER PLACEMENT: gives tarn-cluster the server's own judgment of the shards, and its
 * planner. */
#ifndef TARN_NODE_CLUSTER_PLACEMENT_H
#define TARN_NODE_CLUSTER_PLACEMENT_H

#include "base/protocol/reply.h"

struct cluster_seat;

/* Replies to the command. `args` are its arguments after the subcommand. */
void cluster_placement_reply(struct cluster_seat *seat, const struct span *args, size_t count,
                             struct reply *reply);

#endif
