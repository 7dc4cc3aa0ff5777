#include "core/store/cold/cold_sweep.h"

#include "base/units.h"
#include "core/store/access.h"
#include "core/store/cold/cold_codec.h"
#include "core/store/cold/cold_store.h"
#include "core/store/compression/compression_sweep.h"
#include "core/store/value.h"

#include <stdlib.h>

/* A round's result holds for a second, and one more ms for so many bytes of the heap. So fruitless
 * rounds take a few percent of a worker's time at most. */
#define HEAP_BYTES_PER_MS ((size_t)64 * 1024)
/* Idle times are whole seconds, so stores that differ by less than this count as equal. */
#define IDLER_MS 500
/* The elements of large collections that one step may measure. */
#define STEP_ELEMENTS_MAX 8192

/* ---- scores ---- */

/* The warm values have aged since the threshold was set. A cold value must have been idle for less
 * than half as long as they, so that uniform reads do not cause a write each. */
bool cold_sweep_wants(const struct store *store, const struct entry *entry) {
    const struct cold_sweep *sweep = &store->cold->sweep;
    if (!cold_has_idle_times(store)) {
        return sweep->threshold == 0 || cold_score_of(store, entry) < sweep->threshold;
    }
    const uint64_t aged = (uint64_t)llabs(store->now_ms - sweep->threshold_ms) / MS_PER_SECOND;
    const uint64_t idle = 2 * store_idle_seconds(store, entry);
    return idle <= aged || cold_score_of_idle(idle - aged) <= sweep->threshold;
}

/* Renews the threshold, and tells other stores. Without idle times, one score counts as a
 * second. */
static void set_threshold(struct store *store, unsigned threshold) {
    struct cold_sweep *sweep = &store->cold->sweep;
    const unsigned idle_max = cold_score_of_idle(ENTRY_ACCESS_MAX);
    sweep->threshold = threshold;
    sweep->threshold_ms = store->now_ms;
    /* Just after a change of the policy, the histogram may still have scores of LFU. */
    const int64_t idle = !cold_has_idle_times(store) || sweep->threshold > idle_max
                             ? sweep->threshold
                             : cold_idle_of_score(sweep->threshold);
    atomic_store_explicit(&sweep->last_use_ms, store->now_ms - idle * MS_PER_SECOND,
                          memory_order_relaxed);
}

bool cold_sweep_is_idler(const struct store *store, const struct store *other) {
    return atomic_load_explicit(&store->cold->sweep.last_use_ms, memory_order_relaxed) + IDLER_MS <
           atomic_load_explicit(&other->cold->sweep.last_use_ms, memory_order_relaxed);
}

/* ---- steps ---- */

struct step {
    struct store *store;
    unsigned threshold;
    size_t spilled_bytes;
    size_t elements;
};

/* Notes the score of a value in memory, and spills the value if it is idle enough. */
static void consider(struct step *step, const struct cold_walk *walk, struct table_cell *cell) {
    struct store *store = step->store;
    struct cold_sweep *sweep = &store->cold->sweep;
    const struct entry *entry = table_cell_element(*cell);
    const size_t bytes = cold_spillable_bytes(store, walk->database, entry);
    if (bytes == 0 || !cold_space_fits(store->cold->space, bytes)) {
        return;
    }
    if (cold_ranking_add(&sweep->ranking, store, entry, bytes) >= step->threshold) {
        const size_t work_bytes = entry_is_cold(entry) ? entry_locator(entry).length : bytes;
        cold_spill(store, (uint16_t)walk->slot, cell);
        step->spilled_bytes += work_bytes;
    } else {
        sweep->round_bytes += bytes;
    }
}

static bool step_visit(void *context, const struct cold_walk *walk, struct table_cell *cell) {
    struct step *step = context;
    const struct entry *entry = table_cell_element(*cell);
    if (entry_is_on_disk(entry)) {
        return true;
    }
    if (entry_kind_is_large(entry_kind(entry)) && value_elements(entry) <= COLD_ELEMENTS_MAX) {
        step->elements += value_elements(entry);
    }
    consider(step, walk, cell);
    return step->spilled_bytes < COLD_STEP_BYTES && step->elements < STEP_ELEMENTS_MAX;
}

void cold_sweep_step(struct store *store) {
    struct cold_sweep *sweep = &store->cold->sweep;
    cold_sweep_review(store, false);
    compression_sweep_review(store);
    struct step step = {.store = store,
                        .threshold = cold_ranking_renew(&sweep->ranking, store->now_ms)};
    if (step.threshold != COLD_SCORES) {
        set_threshold(store, step.threshold);
    }
    const struct cold_walk_plan plan = cold_walk_plan_all(store, step_visit, &step);
    if (cold_walk_step(&sweep->walk, store, &plan)) {
        cold_ranking_end_round(&sweep->ranking);
        sweep->spillable_bytes = sweep->round_bytes;
        sweep->round_bytes = 0;
        sweep->round_ended_ms = store->now_ms;
    }
    cold_sweep_review(store, false);
    compression_sweep_review(store);
}

/* ---- exhaustion ---- */

bool cold_sweep_is_exhausted(const struct store *store) {
    return atomic_load_explicit(&store->cold->sweep.is_exhausted, memory_order_relaxed);
}

bool cold_sweep_is_exhausted_at(const struct store *store, size_t heap_bytes) {
    return cold_sweep_is_exhausted(store) &&
           heap_bytes <= atomic_load_explicit(&store->cold->sweep.exhausted_heap_bytes_max,
                                              memory_order_relaxed);
}

/* A value can become spillable without growth, for example when a MIGRATE ends. So the result of a
 * round holds only for a time. */
void cold_sweep_review(struct store *store, bool is_pressing) {
    struct cold_sweep *sweep = &store->cold->sweep;
    const size_t used = store->heap.used_bytes;
    if (used > sweep->heap_bytes) {
        sweep->spillable_bytes += used - sweep->heap_bytes;
        sweep->round_bytes += used - sweep->heap_bytes;
    }
    sweep->heap_bytes = used;
    const int64_t valid_ms = MS_PER_SECOND + (int64_t)(used / HEAP_BYTES_PER_MS);
    if (is_pressing && llabs(store->now_ms - sweep->round_ended_ms) > valid_ms) {
        sweep->spillable_bytes = used;
    }
    const bool is_exhausted = sweep->spillable_bytes <= used / 10;
    if (is_exhausted) {
        sweep->round_bytes = 0; /* The next round has not begun. */
        atomic_store_explicit(&sweep->exhausted_heap_bytes_max,
                              used + used / 10 - sweep->spillable_bytes, memory_order_relaxed);
    }
    if (is_exhausted != cold_sweep_is_exhausted(store)) {
        atomic_store_explicit(&sweep->is_exhausted, is_exhausted, memory_order_relaxed);
    }
}
