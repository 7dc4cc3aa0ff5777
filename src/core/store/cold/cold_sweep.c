#include "core/store/cold/cold_sweep.h"

#include "base/units.h"
#include "core/store/access.h"
#include "core/store/adaptive/adaptive.h"
#include "core/store/adaptive/rebase.h"
#include "core/store/cold/cold_codec.h"
#include "core/store/cold/cold_store.h"
#include "core/store/eviction.h"
#include "core/store/value.h"

#include <stdlib.h>

/* The sweep only looks until the histogram has so many values, or those of a whole round. */
#define SAMPLES_MIN 32
/* Scores for each doubling of the idle time. */
#define SCORE_STEPS 4
/* A round's result holds for a second, and one more ms for so many bytes of the heap. So fruitless
 * rounds take a few percent of a worker's time at most. */
#define HEAP_BYTES_PER_MS ((size_t)64 * 1024)
/* Idle times are whole seconds, so stores that differ by less than this count as equal. */
#define IDLER_MS 500
/* The elements of large collections that one step may measure. */
#define STEP_ELEMENTS_MAX 8192

/* ---- scores ---- */

static unsigned score_of_idle(uint64_t seconds) {
    unsigned score = 0;
    for (; seconds >= (uint64_t)2 * SCORE_STEPS; seconds /= 2) {
        score += SCORE_STEPS;
    }
    return score + (unsigned)seconds;
}

/* The shortest idle time with this score, in seconds. */
static int64_t idle_of_score(unsigned score) {
    return score < SCORE_STEPS
               ? score
               : (int64_t)(SCORE_STEPS + score % SCORE_STEPS) << (score / SCORE_STEPS - 1);
}

/* Whether the policy records idle times in seconds. */
static bool has_idle_times(const struct store *store) {
    return store->adaptive == NULL && !maxmemory_policy_is_lfu(store->options->maxmemory_policy);
}

/* Returns a score below COLD_SCORES. Values with higher scores are spilled first. */
static unsigned score_of(const struct store *store, const struct entry *entry) {
    if (store->adaptive != NULL) {
        return adaptive_cost_score(store->adaptive, rebase_access(store, entry),
                                   eviction_size_bytes(store, entry)) /
               (ADAPTIVE_SCORE_DOUBLING / SCORE_STEPS);
    }
    return has_idle_times(store) ? score_of_idle(store_idle_seconds(store, entry))
                                 : UINT8_MAX - (unsigned)store_frequency(store, entry);
}

/* The warm values have aged since the threshold was set. A cold value must have been idle for less
 * than half as long as they, so that uniform reads do not cause a write each. */
bool cold_sweep_wants(const struct store *store, const struct entry *entry) {
    const struct cold_sweep *sweep = &store->cold->sweep;
    if (!has_idle_times(store)) {
        return sweep->threshold == 0 || score_of(store, entry) < sweep->threshold;
    }
    const uint64_t aged = (uint64_t)llabs(store->now_ms - sweep->threshold_ms) / MS_PER_SECOND;
    const uint64_t idle = 2 * store_idle_seconds(store, entry);
    return idle <= aged || score_of_idle(idle - aged) <= sweep->threshold;
}

/* Halves the weight of all earlier samples so many times. */
static void fade(struct cold_sweep *sweep, int64_t halvings) {
    const int shift = halvings < 63 ? (int)halvings : 63;
    for (size_t i = 0; i < COLD_SCORES; i++) {
        sweep->score_bytes[i] >>= shift;
    }
    sweep->samples >>= shift;
}

/* The lowest score of the idlest quarter of the bytes. One score can hold most bytes, such as all
 * values that were used in this second. The higher scores then suffice if they have a sixteenth. */
static unsigned find_threshold(const struct cold_sweep *sweep) {
    uint64_t total = 0;
    for (size_t i = 0; i < COLD_SCORES; i++) {
        total += sweep->score_bytes[i];
    }
    unsigned score = COLD_SCORES - 1;
    uint64_t above = 0;
    while (score > 0 && above + sweep->score_bytes[score] <= total / 4) {
        above += sweep->score_bytes[score--];
    }
    const bool is_coarse = above + sweep->score_bytes[score] > total / 2;
    return is_coarse && above > total / 16 ? score + 1 : score;
}

/* Renews the threshold, and tells other stores. Without idle times, one score counts as a
 * second. */
static void set_threshold(struct store *store) {
    struct cold_sweep *sweep = &store->cold->sweep;
    const unsigned idle_max = score_of_idle(ENTRY_ACCESS_MAX);
    sweep->threshold = find_threshold(sweep);
    sweep->threshold_ms = store->now_ms;
    /* Just after a change of the policy, the histogram may still have scores of LFU. */
    const int64_t idle = !has_idle_times(store) || sweep->threshold > idle_max
                             ? sweep->threshold
                             : idle_of_score(sweep->threshold);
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

/* Notes the score of a warm value, and spills the value if it is idle enough. */
static void consider(struct step *step, const struct cold_walk *walk, struct table_cell *cell) {
    struct store *store = step->store;
    struct cold_sweep *sweep = &store->cold->sweep;
    const struct entry *entry = table_cell_element(*cell);
    const size_t bytes = cold_spillable_bytes(store, walk->database, entry);
    if (bytes == 0 || !cold_space_fits(store->cold->space, bytes)) {
        return;
    }
    const unsigned score = score_of(store, entry);
    sweep->score_bytes[score] += bytes;
    sweep->samples++;
    if (score >= step->threshold) {
        cold_spill(store, (uint16_t)walk->slot, cell);
        step->spilled_bytes += bytes;
    } else {
        sweep->round_bytes += bytes;
    }
}

static bool step_visit(void *context, const struct cold_walk *walk, struct table_cell *cell) {
    struct step *step = context;
    const struct entry *entry = table_cell_element(*cell);
    if (entry_is_cold(entry)) {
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
    const int64_t seconds = llabs(store->now_ms - sweep->halved_ms) / MS_PER_SECOND;
    if (seconds > 0) {
        fade(sweep, seconds);
        sweep->halved_ms = store->now_ms;
    }
    struct step step = {.store = store, .threshold = COLD_SCORES};
    if (sweep->samples >= SAMPLES_MIN || sweep->has_few_values) {
        set_threshold(store);
        step.threshold = sweep->threshold;
    }
    const struct cold_walk_plan plan = {
        .slot_min = (uint16_t)store->slot_first,
        .slot_max = (uint16_t)(store->slot_first + store->slot_count - 1),
        .visit = step_visit,
        .context = &step,
    };
    if (cold_walk_step(&sweep->walk, store, &plan)) {
        fade(sweep, 1);
        sweep->has_few_values = sweep->samples < SAMPLES_MIN;
        sweep->spillable_bytes = sweep->round_bytes;
        sweep->round_bytes = 0;
        sweep->round_ended_ms = store->now_ms;
    }
    cold_sweep_review(store, false);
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
