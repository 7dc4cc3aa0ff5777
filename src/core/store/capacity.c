#include "core/store/capacity.h"

/* Equal machines differ in their limits, and equal data in its size, by up to this fraction. */
#define TOLERANCE_PART 20
/* The size of arriving data is known to this fraction of the limit. */
#define ESTIMATE_PART 100

static uint64_t excess_over(uint64_t bytes, uint64_t limit) {
    return bytes > limit ? bytes - limit : 0;
}

static uint64_t stored_bytes(const struct capacity *node) {
    return node->usage.used_bytes + node->usage.cold_bytes;
}

/* Whether the node has evicted keys since startup, and is still near maxmemory. */
static bool is_evicting(const struct capacity *node) {
    const uint64_t limit = node->options.limit_bytes;
    return node->usage.has_evicted && node->usage.used_bytes >= limit - limit / TOLERANCE_PART;
}

/* A node compresses and tiers its data before it exceeds maxmemory, also as a replica. So these
 * means can absorb only the added data. */
static bool is_exceeded(const struct capacity *node, uint64_t added_bytes) {
    const uint64_t limit = node->options.limit_bytes;
    const struct capacity_usage *usage = &node->usage;
    if (usage->used_bytes > limit + limit / TOLERANCE_PART) {
        return true;
    }
    const uint64_t available = excess_over(limit, usage->used_bytes) + usage->cold_free_bytes;
    return !node->options.compresses && added_bytes > available + limit / ESTIMATE_PART;
}

struct capacity_verdict capacity_judge(const struct capacity *node, uint64_t added_bytes) {
    const uint64_t limit = node->options.limit_bytes;
    const uint64_t excess = excess_over(node->usage.used_bytes + added_bytes, limit);
    if (limit == 0 || excess == 0) {
        return (struct capacity_verdict){.fit = CAPACITY_FITS};
    }
    if (!is_exceeded(node, added_bytes)) {
        return (struct capacity_verdict){.fit = CAPACITY_UNCERTAIN, .excess_bytes = excess};
    }
    const enum capacity_policy policy = node->options.policy;
    return (struct capacity_verdict){
        .fit = CAPACITY_EXCEEDED,
        .excess_bytes = excess,
        .is_harmful = policy == CAPACITY_REJECTS ||
                      (policy == CAPACITY_EVICTS_VOLATILE && !is_evicting(node)),
    };
}

uint64_t capacity_arrival_bytes(const struct capacity *source, uint64_t bytes,
                                const struct capacity *target) {
    if (target->options.compresses || stored_bytes(source) == 0) {
        return bytes;
    }
    const double share = (double)bytes / (double)stored_bytes(source);
    return bytes + (uint64_t)((share < 1 ? share : 1) * (double)source->usage.saved_bytes);
}

struct capacity_verdict capacity_judge_copy(const struct capacity *replica,
                                            const struct capacity *primary) {
    const uint64_t needed = capacity_arrival_bytes(primary, stored_bytes(primary), replica);
    const uint64_t present = stored_bytes(replica) + replica->usage.saved_bytes;
    const bool is_complete = needed <= present + present / TOLERANCE_PART;
    return capacity_judge(replica, is_complete ? 0 : needed - present);
}

/* Compression and tiered storage keep a node just at its limit, so a small excess of such a node is
 * no loss. */
uint64_t capacity_loss_bytes(const struct capacity *node) {
    const struct capacity_verdict verdict = capacity_judge(node, 0);
    const bool can_shrink = node->options.compresses || node->usage.cold_free_bytes > 0;
    return can_shrink && verdict.fit != CAPACITY_EXCEEDED ? 0 : verdict.excess_bytes;
}

bool capacity_is_worse(const struct capacity *node, const struct capacity *other) {
    const uint64_t limit = node->options.limit_bytes;
    const uint64_t other_limit = other->options.limit_bytes;
    const uint64_t tolerance = limit / TOLERANCE_PART;
    const bool is_smaller = other_limit == 0 || other_limit > limit + tolerance;
    return capacity_loss_bytes(node) > capacity_loss_bytes(other) + (is_smaller ? 0 : tolerance);
}

bool capacity_lacks_disk(const struct capacity *node, uint64_t added_bytes) {
    return node->usage.free_disk_bytes != 0 && added_bytes > node->usage.free_disk_bytes;
}

const char *capacity_consequence(const struct capacity *node) {
    return node->options.policy == CAPACITY_REJECTS ? "reject writes" : "evict keys";
}
