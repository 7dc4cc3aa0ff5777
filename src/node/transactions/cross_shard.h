/* Cross-shard: the entry points through which the layers below reach this one. */
#ifndef TARN_TRANSACTIONS_CROSS_SHARD_H
#define TARN_TRANSACTIONS_CROSS_SHARD_H

#include "node/forwarding/forwarding.h"

/* For node.cross_shard. */
extern const struct cross_shard_functions cross_shard_functions;

/* For remote_functions.describe_step. */
struct remote_step cross_shard_describe_step(const struct connection *connection);

#endif
