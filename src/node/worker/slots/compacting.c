#include "node/worker/slots/compacting.h"

#include "base/io/background.h"
#include "base/io/clock.h"
#include "base/logger.h"
#include "core/store/compaction/compaction.h"
#include "core/store/compaction/waste_budget.h"
#include "node/worker/store/locks.h"

#include <stdlib.h>
#include <string.h>

/* The pages of freed buffers may be kept this long. The WAL frees its buffers once per second. */
#define BUFFERS_REST_MS 2000
/* For this long after pages were released, free pages get their full allowance. */
#define RELEASE_PAUSE_MS 100
/* The data may grow this much while deleted values wait, before writes must help to free them. */
#define BURIAL_SLACK_BYTES ((uint64_t)1024 * 1024)

/* The state for one store and its worker. */
struct lane {
    /* Protected by the store's lock. */
    struct compaction compaction;
    uint64_t paid_bytes;     /* compacting.grown_bytes at the last payment */
    uint64_t request;        /* the last one that was started */
    uint64_t burial_ceiling; /* see bury_if_behind(); 0 while there are no deleted values */
    /* Written with that lock, and read by any thread. */
    atomic_uint_least64_t completed_request;
    atomic_uint_least64_t overhead_bytes;
    atomic_int_least64_t started_ms; /* of the current run, or 0 */
    /* For the worker's thread. */
    uint32_t steps_left; /* in the millisecond refilled_ms */
    int64_t refilled_ms;
    atomic_bool must_flush_cache;
};

struct compacting {
    bool is_drill;
    uint32_t lane_count;
    atomic_uint_least64_t grown_bytes;    /* by all stores and counted buffers so far */
    atomic_uint_least64_t reviewed_bytes; /* grown_bytes when all stores were last reviewed */
    atomic_uint_least64_t requests;
    atomic_bool is_releasing; /* `releaser` has a job */
    struct background
        *releaser; /* NULL until it is needed; for the thread that sets is_releasing */

    /* The current budget, written by the thread that has set is_noting. */
    atomic_bool is_noting;
    atomic_uint_least64_t review_growth_bytes;
    _Atomic double passes_per_byte;
    _Atomic double allocator_waste;
    atomic_bool must_release;
    uint64_t counted_bytes; /* waste_figures.counted at the last charge, or its low since then */
    uint64_t buffers_peak_bytes;
    int64_t buffers_peak_ms;
    uint64_t recently_used_bytes;
    int64_t noted_ms;
    int64_t released_ms;

    struct lane lanes[];
};

struct compacting *compacting_new(const struct keyspace *keyspace) {
    struct compacting *compacting =
        memory_alloc_zeroed(sizeof(*compacting) + keyspace->store_count * sizeof(struct lane));
    const char *drill = TARN_CHECKS ? getenv(COMPACTING_DRILL_VARIABLE) : NULL;
    compacting->is_drill = drill != NULL && strcmp(drill, "yes") == 0;
    compacting->lane_count = keyspace->store_count;
    for (uint32_t i = 0; i < compacting->lane_count; i++) {
        compaction_init(&compacting->lanes[i].compaction, keyspace->stores[i]);
    }
    return compacting;
}

void compacting_free(struct compacting *compacting) {
    if (compacting == NULL) {
        return;
    }
    if (compacting->releaser != NULL) {
        background_free(compacting->releaser);
    }
    for (uint32_t i = 0; i < compacting->lane_count; i++) {
        compaction_free(&compacting->lanes[i].compaction);
    }
    memory_free(compacting);
}

void compacting_warn_if_off(const struct store_options *options) {
    if (!options->activedefrag) {
        log_warning("WARNING: activedefrag is set to no, so memory is not compacted. Resident "
                    "memory can grow far beyond maxmemory when value sizes change. Set "
                    "activedefrag to yes, which is Tarn's default.");
    }
}

static int64_t monotonic_ms(void) {
    return clock_monotonic_us() / US_PER_MS;
}

/* ---- the allocator ---- */

/* Records the size of all buffers, and returns how far it is below its recent peak. */
static uint64_t note_buffers(struct compacting *compacting, uint64_t bytes) {
    const int64_t now_ms = compacting->noted_ms;
    if (bytes >= compacting->buffers_peak_bytes ||
        now_ms - compacting->buffers_peak_ms > BUFFERS_REST_MS) {
        compacting->buffers_peak_bytes = bytes;
        compacting->buffers_peak_ms = now_ms;
    }
    return compacting->buffers_peak_bytes - bytes;
}

/* Charges the growth of the counted memory outside the stores, such as client buffers, like that of
 * the data. In a full cache it displaces keys, but cannot reuse their slabs. Every worker pays in
 * its next tick. */
static void charge_buffers(const struct node *node, uint64_t counted_bytes) {
    struct compacting *compacting = node->compacting;
    if (counted_bytes < compacting->counted_bytes) {
        compacting->counted_bytes = counted_bytes;
    } else if (counted_bytes - compacting->counted_bytes >= COMPACTING_GROWTH_BYTES) {
        atomic_fetch_add(&compacting->grown_bytes, counted_bytes - compacting->counted_bytes);
        compacting->counted_bytes = counted_bytes;
        for (uint32_t i = 0;
             atomic_load(&compacting->passes_per_byte) > 0 && i < node->worker_count; i++) {
            worker_ask_chores(node->workers[i]);
        }
    }
}

void compacting_note_totals(const struct node *node, const struct memory_totals *totals) {
    struct compacting *compacting = node->compacting;
    if (compacting == NULL || atomic_exchange(&compacting->is_noting, true)) {
        return;
    }
    struct waste_figures figures = {
        .maxmemory = (uint64_t)node->store_options->maxmemory,
        .used = node_heap_bytes(node),
        .held = node_heap_held_bytes(node),
        .recently_used = compacting->recently_used_bytes,
        .counted = atomic_load(&node->counters.memory_counted_bytes),
        .metadata = totals->metadata,
        .allocator_waste = totals->slab_waste,
        .cached = totals->cached,
        .dirty = totals->dirty,
        .is_thrifty = node_hidden_bytes(node) > 0,
    };
    const int64_t last_ms = compacting->noted_ms;
    compacting->noted_ms = monotonic_ms();
    figures.recently_used =
        waste_budget_recent_use(&figures, (uint64_t)(compacting->noted_ms - last_ms));
    compacting->recently_used_bytes = figures.recently_used;
    /* The pages of counted buffers may not rest: new data takes their share of maxmemory. */
    const uint64_t limited = figures.held + (figures.maxmemory == 0 ? 0 : figures.counted);
    figures.resting_buffers =
        note_buffers(compacting, totals->allocated > limited ? totals->allocated - limited : 0);
    for (uint32_t i = 0; i < compacting->lane_count; i++) {
        figures.slab_overhead += atomic_load(&compacting->lanes[i].overhead_bytes);
    }
    figures.has_just_released = compacting->noted_ms - compacting->released_ms < RELEASE_PAUSE_MS &&
                                !atomic_load(&compacting->must_release);
    const struct waste_budget budget = waste_budget_of(&figures);
    if (budget.releases_pages) {
        compacting->released_ms = compacting->noted_ms;
    }
    for (uint32_t i = 0; budget.flushes_caches && i < compacting->lane_count; i++) {
        atomic_store(&compacting->lanes[i].must_flush_cache, true);
    }
    atomic_store(&compacting->review_growth_bytes, budget.review_growth_bytes);
    atomic_store(&compacting->passes_per_byte, budget.passes_per_byte);
    atomic_store(&compacting->allocator_waste, budget.allocator_waste);
    atomic_store(&compacting->must_release, budget.releases_pages);
    if (figures.maxmemory != 0) {
        charge_buffers(node, figures.counted);
    }
    atomic_store(&compacting->is_noting, false);
}

static void measure(const struct node *node) {
    struct memory_totals totals;
    memory_totals_read(&totals);
    compacting_note_totals(node, &totals);
}

static void release_job(void *context) {
    struct compacting *compacting = context;
    memory_purge();
    atomic_store(&compacting->is_releasing, false);
}

/* Releases the allocator's free pages if the budget says so. That takes milliseconds, so a
 * background thread does it. A writer does it only if that thread has fallen behind. */
static void release_pages(const struct node *node, bool is_writer) {
    struct compacting *compacting = node->compacting;
    if (!atomic_exchange(&compacting->must_release, false)) {
        return;
    }
    if (!atomic_exchange(&compacting->is_releasing, true)) {
        if (compacting->releaser == NULL && (compacting->releaser = background_new()) == NULL) {
            release_job(compacting);
        } else {
            background_submit(compacting->releaser, release_job, compacting);
        }
    } else if (is_writer) {
        memory_purge();
    }
}

/* ---- one store ---- */

static struct lane *lane_of(const struct worker *owner) {
    ASSERT_IN_TESTS(locks_is_held(owner->node, owner->index));
    return &owner->node->compacting->lanes[owner->index];
}

/* Publishes the size of the owner's heap. Tiered storage and compression publish the used bytes
 * themselves, and act on their growth since then (cold/intake.h). */
static void publish_heap(struct worker *owner) {
    if (!node_can_shrink(owner->node)) {
        worker_publish_heap(owner);
    } else {
        worker_publish_held_heap(owner);
    }
}

/* Publishes the state of the owner's store. Wakes the owner when a run starts, and all workers when
 * a request is complete. */
static void publish(struct worker *owner) {
    struct lane *lane = lane_of(owner);
    const struct compaction *compaction = &lane->compaction;
    const int64_t started_ms = atomic_load(&lane->started_ms);
    publish_heap(owner);
    atomic_store(&lane->overhead_bytes, compaction->overhead_bytes);
    if (compaction->is_running && started_ms == 0) {
        atomic_store(&lane->started_ms, compaction->now_ms);
        worker_ask_chores(owner);
    } else if (!compaction->is_running && started_ms != 0) {
        atomic_store(&lane->started_ms, 0);
        worker_store(owner)->statistics.compaction.time_ms +=
            (uint64_t)(compaction->now_ms - started_ms);
    }
    if (compaction->forced_passes == 0 && atomic_load(&lane->completed_request) != lane->request) {
        atomic_store(&lane->completed_request, lane->request);
        for (uint32_t i = 0; i < owner->node->worker_count; i++) {
            worker_ask_chores(owner->node->workers[i]);
        }
    }
}

/* Frees the owner's deleted values if the bounded steps of its ticks have fallen behind the writes.
 * The data of all stores then stays near its smallest size since the deletion. */
static void bury_if_behind(struct worker *owner) {
    struct lane *lane = lane_of(owner);
    struct store *store = worker_store(owner);
    if (!list_is_empty(&store->graveyard)) {
        const uint64_t used = node_heap_bytes(owner->node) - atomic_load(&owner->usage.heap_bytes) +
                              store->heap.used_bytes;
        if (lane->burial_ceiling == 0 || used + BURIAL_SLACK_BYTES < lane->burial_ceiling) {
            lane->burial_ceiling = used + BURIAL_SLACK_BYTES;
        } else if (used > lane->burial_ceiling) {
            compaction_bury(store, used - lane->burial_ceiling);
        }
    }
    if (list_is_empty(&store->graveyard)) {
        lane->burial_ceiling = 0;
    }
}

/* Reviews the owner's store, and takes the steps that the node's growth since the last call
 * owes. */
static void settle(struct worker *owner) {
    const struct compacting *compacting = owner->node->compacting;
    struct lane *lane = lane_of(owner);
    const uint64_t growth = atomic_load(&compacting->grown_bytes) - lane->paid_bytes;
    lane->paid_bytes += growth;
    bury_if_behind(owner);
    compaction_review(&lane->compaction, atomic_load(&compacting->allocator_waste), monotonic_ms());
    if (lane->compaction.is_running && growth > 0) {
        compaction_pay(&lane->compaction,
                       (double)growth * atomic_load(&compacting->passes_per_byte));
    }
    publish(owner);
}

/* Takes a step if time or a request calls for one, and schedules the next. */
static void step_own_store(struct worker *worker) {
    struct lane *lane = lane_of(worker);
    struct compaction *compaction = &lane->compaction;
    const uint64_t request = atomic_load(&worker->node->compacting->requests);
    if (request != lane->request && compaction->forced_passes == 0) {
        lane->request = request;
        memory_forget_freed();
        compaction_force(compaction);
    }
    const bool is_forced = compaction->forced_passes > 0;
    if (is_forced || compaction->now_ms != lane->refilled_ms) {
        lane->refilled_ms = compaction->now_ms;
        lane->steps_left = compaction_effort(compaction);
    }
    if (compaction->is_running && lane->steps_left > 0) {
        lane->steps_left--;
        compaction_step(compaction);
    }
    publish(worker);
    if (is_forced || (compaction->is_running && lane->steps_left > 0)) {
        atomic_store(&worker->has_chores, true);
    } else if (compaction->is_running) {
        worker_ask_chores_in(worker, &worker->compacting.timer,
                             compaction_effort(compaction) > 0 ? 1 : COMPACTION_PAUSE_MS_MAX);
    }
}

/* ---- writes ---- */

/* Adds to the node's growth, and measures the allocator if that is due. Returns the stores (bits)
 * that are compacting, or all of them after a measurement. */
static uint64_t add_growth(struct worker *owner, uint64_t bytes) {
    const struct node *node = owner->node;
    struct compacting *compacting = node->compacting;
    publish_heap(owner);
    const uint64_t grown = atomic_fetch_add(&compacting->grown_bytes, bytes) + bytes;
    if (grown >=
        atomic_load(&compacting->reviewed_bytes) + atomic_load(&compacting->review_growth_bytes)) {
        atomic_store(&compacting->reviewed_bytes, grown);
        measure(node);
        return node_all_workers(node);
    }
    uint64_t stores = 0;
    for (uint32_t i = 0; i < compacting->lane_count; i++) {
        stores |= (uint64_t)(atomic_load(&compacting->lanes[i].started_ms) != 0) << i;
    }
    return stores;
}

void compacting_pay(struct worker *owner, uint64_t stores) {
    const struct node *node = owner->node;
    const uint64_t bytes = heap_take_growth(&worker_store(owner)->heap);
    if (node->compacting == NULL) {
        return;
    }
    for (uint64_t left = (add_growth(owner, bytes) & stores) | worker_bit(owner); left != 0;
         left &= left - 1) {
        settle(node->workers[locks_first(left)]);
    }
    release_pages(node, true);
}

void compacting_step(struct worker *worker) {
    const struct node *node = worker->node;
    const bool is_writer = compacting_is_owed(worker);
    const uint64_t bytes =
        worker->compacting.grown_bytes + heap_take_growth(&worker_store(worker)->heap);
    worker->compacting.grown_bytes = 0;
    if (node->compacting == NULL) {
        return;
    }
    const uint64_t others = bytes == 0 ? 0 : add_growth(worker, bytes) & ~worker_bit(worker);
    for (uint64_t left = others; left != 0; left &= left - 1) {
        locks_visit(worker, node->workers[locks_first(left)], settle);
    }
    settle(worker);
    step_own_store(worker);
    if (atomic_exchange(&lane_of(worker)->must_flush_cache, false)) {
        memory_forget_freed();
    }
    release_pages(node, is_writer);
}

void compacting_drill(const struct node *node, uint64_t stores) {
    if (node->compacting != NULL && node->compacting->is_drill) {
        for (uint64_t left = stores; left != 0; left &= left - 1) {
            compaction_drill(&lane_of(node->workers[locks_first(left)])->compaction);
        }
    }
}

/* ---- commands ---- */

uint64_t compacting_request(const struct node *node) {
    memory_forget_freed();
    measure(node);
    const uint64_t request = atomic_fetch_add(&node->compacting->requests, 1) + 1;
    for (uint32_t i = 0; i < node->worker_count; i++) {
        worker_ask_chores(node->workers[i]);
    }
    return request;
}

bool compacting_has_completed(const struct node *node, uint64_t request) {
    for (uint32_t i = 0; i < node->worker_count; i++) {
        if (atomic_load(&node->compacting->lanes[i].completed_request) < request) {
            return false;
        }
    }
    return true;
}

int64_t compacting_running_ms(const struct node *node) {
    int64_t first_ms = INT64_MAX;
    for (uint32_t i = 0; node->compacting != NULL && i < node->worker_count; i++) {
        const int64_t started_ms = atomic_load(&node->compacting->lanes[i].started_ms);
        first_ms = started_ms != 0 && started_ms < first_ms ? started_ms : first_ms;
    }
    return first_ms == INT64_MAX ? -1 : monotonic_ms() - first_ms;
}
