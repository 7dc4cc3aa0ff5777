/* Describes this node for the capacity rule (core/store/capacity.h). */
#ifndef TARN_WORKER_NODE_CAPACITY_H
#define TARN_WORKER_NODE_CAPACITY_H

#include "core/store/capacity.h"
#include "node/worker/state/node.h"

struct capacity_options node_capacity_options(const struct store_options *options);
/* Measures everything except the free disk space. Any thread. */
struct capacity_usage node_capacity_usage(const struct node *node);

#endif
