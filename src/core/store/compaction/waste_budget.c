#include "core/store/compaction/waste_budget.h"

#include "core/store/slot.h"

#define MIB ((uint64_t)1024 * 1024)
/* The time constant with which deleted data is forgotten. */
#define RECENT_USE_MS 60000

/* A part of the bound: thousandths of the data size, plus a constant. */
struct allowance {
    uint64_t thousandths;
    uint64_t bytes;
};

static const struct allowance before_pass = {20, 2 * MIB};
static const struct allowance during_pass = {100, 5 * MIB}; /* includes the overhead */
static const struct allowance during_pass_min = {20, 2 * MIB};
static const struct allowance between_reviews = {4, 3 * MIB};
static const struct allowance free_pages = {10, 8 * MIB};
/* Buffers and scripts fragment the allocator too, and a sweep cannot move them. */
static const struct allowance allocator_ignored = {5, 2 * MIB};
/* Large client buffers can grow by much in one request. A fraction of their size, up to this
 * allowance, is kept free for that at the expense of during_pass. */
static const struct allowance buffer_bursts = {30, 2 * MIB};
#define BURST_PART 4

static uint64_t allowed(struct allowance allowance, uint64_t data_bytes) {
    return data_bytes / 1000 * allowance.thousandths + allowance.bytes;
}

static struct allowance scaled(struct allowance allowance, const struct waste_figures *figures) {
    allowance.bytes /= figures->is_thrifty ? WASTE_THRIFT : 1;
    return allowance;
}

static uint64_t larger(uint64_t one, uint64_t other) {
    return one > other ? one : other;
}

static uint64_t smaller(uint64_t one, uint64_t other) {
    return one < other ? one : other;
}

static uint64_t excess(uint64_t bytes, uint64_t limit) {
    return larger(bytes, limit) - limit;
}

/* Returns the passes that each allocated byte pays for. The price's integral over the headroom is
 * 1. So even if every allocated byte adds a byte of waste, a whole pass is done before the headroom
 * is used up. The price rises with the fourth power of the waste, because a later pass frees more
 * memory for the same work. */
static double price_of(uint64_t waste, uint64_t headroom) {
    const double share = waste < headroom ? (double)waste / (double)headroom : 1;
    return 5 * share * share * share * share / (double)headroom;
}

/* Returns the memory that the data may occupy without a payment. With maxmemory, the memory of
 * recently deleted keys is not available as far as other counted memory has taken its place. */
static uint64_t entitled_of(const struct waste_figures *figures) {
    const uint64_t recent =
        figures->maxmemory == 0
            ? figures->recently_used
            : excess(larger(figures->maxmemory, figures->recently_used), figures->counted);
    return larger(figures->used, recent);
}

struct waste_budget waste_budget_of(const struct waste_figures *figures) {
    const uint64_t limit = larger(figures->maxmemory, figures->used);
    const uint64_t unused =
        excess(limit, figures->held + figures->allocator_waste + figures->counted);
    const uint64_t free_max =
        allowed(figures->has_just_released ? free_pages : scaled(free_pages, figures), limit) +
        unused + figures->resting_buffers;
    const bool has_too_much_free = figures->cached + figures->dirty > free_max;
    const uint64_t allocator_waste = excess(
        figures->allocator_waste, allowed(scaled(allocator_ignored, figures), figures->used));
    const uint64_t footprint = excess(figures->held, figures->slab_overhead) + allocator_waste;
    const uint64_t entitled = entitled_of(figures);
    const uint64_t overflow =
        figures->maxmemory == 0 ? 0 : excess(figures->used + figures->counted, limit);
    const uint64_t burst = figures->maxmemory == 0 ? 0
                                                   : smaller(figures->counted / BURST_PART,
                                                             allowed(buffer_bursts, limit));
    const uint64_t overhead = figures->slab_overhead + figures->metadata + overflow + burst;
    const uint64_t headroom = larger(excess(allowed(scaled(during_pass, figures), limit), overhead),
                                     allowed(during_pass_min, limit));
    return (struct waste_budget){
        .passes_per_byte = price_of(
            excess(footprint, entitled + allowed(scaled(before_pass, figures), limit)), headroom),
        .review_growth_bytes = allowed(between_reviews, limit),
        .allocator_waste = (double)allocator_waste / (double)larger(figures->used, 1),
        .flushes_caches = has_too_much_free && figures->cached > free_max / 2,
        .releases_pages = has_too_much_free,
    };
}

uint64_t waste_budget_recent_use(const struct waste_figures *figures, uint64_t elapsed_ms) {
    const uint64_t decayed =
        excess(figures->recently_used, figures->recently_used / RECENT_USE_MS * elapsed_ms);
    const uint64_t footprint = figures->held + figures->allocator_waste;
    return larger(figures->used, decayed < footprint ? decayed : footprint);
}

uint64_t waste_budget_threshold(uint64_t used_bytes, uint32_t slot_count) {
    const struct allowance share = {before_pass.thousandths,
                                    before_pass.bytes * slot_count / SLOTS};
    return allowed(share, used_bytes);
}
