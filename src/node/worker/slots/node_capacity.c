#include "node/worker/slots/node_capacity.h"

#include "core/store/cold/cold_space.h"
#include "node/worker/cold/cold_status.h"
#include "node/worker/state/node.h"

struct capacity_options node_capacity_options(const struct store_options *options) {
    const enum maxmemory_policy policy = options->maxmemory_policy;
    return (struct capacity_options){
        .limit_bytes = (uint64_t)options->maxmemory,
        .policy = policy == MAXMEMORY_NO_EVICTION        ? CAPACITY_REJECTS
                  : maxmemory_policy_is_volatile(policy) ? CAPACITY_EVICTS_VOLATILE
                                                         : CAPACITY_EVICTS_ANY,
        .compresses = options->value_compression,
    };
}

struct capacity_usage node_capacity_usage(const struct node *node) {
    const struct cold_space *space = node_cold(node);
    const uint64_t cold_bytes = cold_status_live_bytes(node);
    const uint64_t share =
        space != NULL && cold_space_room(space) != COLD_NO_ROOM ? cold_space_share(space) : 0;
    return (struct capacity_usage){
        .used_bytes = node_counted_memory(node),
        .saved_bytes = node_hidden_bytes(node),
        .cold_bytes = cold_bytes,
        .cold_free_bytes = share > cold_bytes ? share - cold_bytes : 0,
        .has_evicted = atomic_load_explicit(&node->counters.has_evicted, memory_order_relaxed),
    };
}
