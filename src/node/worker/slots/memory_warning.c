#include "node/worker/slots/memory_warning.h"

#include "base/io/clock.h"
#include "base/logger.h"
#include "node/worker/slots/node_capacity.h"
#include "node/worker/state/shortage.h"
#include "node/worker/state/worker.h"

#define QUIET_MS 60000
#define MIB (1024.0 * 1024.0)
/* The fractions of maxmemory by which a full cache may exceed it without a warning. */
#define LOADED_MARGIN_PART 100
#define RUNNING_MARGIN_PART 20

/* Whether memory use exceeds maxmemory by this fraction, and neither compression nor tiered
 * storage can absorb that. */
static bool is_oversized(const struct node *node, int64_t margin_part) {
    return node_is_over_memory_by(node, node->store_options->maxmemory / margin_part) &&
           !shortage_spares_keys(node);
}

/* Logs the warning for the node's role and policy, unless its condition was seen recently. */
static void warn(struct node *node, int64_t now_ms) {
    const struct store_options *options = node->store_options;
    const bool is_deferred = node_is_led(node) && node->options->replica_ignore_maxmemory;
    atomic_int_least64_t *quiet_ms = &node->counters.memory_quiet_ms[is_deferred];
    if (atomic_exchange(quiet_ms, now_ms + QUIET_MS) > now_ms) {
        return;
    }
    log_warning("The data does not fit in maxmemory: %.1f MiB used, limit %.1f MiB. %s will %s. "
                "Raise maxmemory, %sor %s.",
                (double)node_counted_memory(node) / MIB, (double)options->maxmemory / MIB,
                is_deferred ? "If this replica is promoted, it" : "This node",
                options->maxmemory_policy == MAXMEMORY_NO_EVICTION
                    ? "reject writes"
                    : "evict keys according to maxmemory-policy until the rest fits",
                options->value_compression ? "" : "set value-compression yes, ",
                options->cold_size_max == 0 ? "set cold-size-max to keep values on disk"
                                            : "check cold-size-max and the free disk space");
}

void memory_warning_after_load(struct node *node) {
    if (is_oversized(node, LOADED_MARGIN_PART)) {
        warn(node, clock_monotonic_us() / US_PER_MS);
    }
}

void memory_warning_before_eviction(const struct worker *worker) {
    atomic_bool *has_evicted = &worker->node->counters.has_evicted;
    if (!atomic_load_explicit(has_evicted, memory_order_relaxed)) {
        atomic_store(has_evicted, true);
    }
    if (node_is_led(worker->node) || is_oversized(worker->node, RUNNING_MARGIN_PART)) {
        warn(worker->node, worker->steady_ms);
    }
}

void memory_warning_before_arrival(const struct worker *worker, uint64_t bytes) {
    struct node *node = worker->node;
    const struct capacity capacity = {node_capacity_options(node->store_options),
                                      node_capacity_usage(node)};
    const struct capacity_verdict verdict = capacity_judge(&capacity, bytes);
    if (verdict.fit == CAPACITY_FITS || capacity.options.policy == CAPACITY_REJECTS ||
        atomic_exchange(&node->counters.arrival_quiet_ms, worker->steady_ms + QUIET_MS) >
            worker->steady_ms) {
        return;
    }
    log_warning("A slot migration brings about %.1f MiB more than fits in maxmemory. This node %s "
                "evict keys according to maxmemory-policy. To prevent that, raise maxmemory or "
                "cancel the migration.",
                (double)verdict.excess_bytes / MIB,
                verdict.fit == CAPACITY_EXCEEDED ? "will" : "may");
}

void memory_warning_cron(struct node *node) {
    if ((node_is_led(node) || node_compresses(node)) && !node_has_flag(node, NODE_IS_LOADING) &&
        is_oversized(node, RUNNING_MARGIN_PART)) {
        warn(node, clock_monotonic_us() / US_PER_MS);
    }
}
