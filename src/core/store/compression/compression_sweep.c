#include "core/store/compression/compression_sweep.h"

#include "base/units.h"
#include "core/store/cold/cold_codec.h"
#include "core/store/compression/compression.h"
#include "core/store/slot_memory.h"
#include "core/store/value.h"

#include <stdlib.h>

/* A round begins when this fraction of the store is new. A smaller fraction wastes less memory, but
 * passes more compressed keys for each plain one. That is worth it only to avoid OOM errors. */
#define CACHE_ROUND_PART 32
#define NO_EVICTION_ROUND_PART 128
#define ROUND_BYTES_MIN ((size_t)16 * 1024)
#define FRUITLESS_ROUNDS_MAX 5
/* A round is fruitless if it frees less than this fraction of the new data. */
#define FRUITLESS_PART 16
/* Rounds are excused until they have seen enough new data to find a dictionary for it. */
#define LEARNING_BYTES (8 * DICTIONARY_BYTES)
/* A step is fruitful if it frees this fraction of the memory of the keys that it passes. */
#define FRUITFUL_PART 128
/* A round is selective if more than this fraction of the store is plain. */
#define SELECTIVE_PART 4
/* Data can change without growing. So a round's result holds only for a second, plus a millisecond
 * for so many bytes of the heap. Marks hold much longer. Each costs below 1% of a core. */
#define HEAP_BYTES_PER_MS ((size_t)16 * 1024)
#define MARK_PERIODS 32
/* A full cache queues its new strings, so it needs rounds less often. */
#define FULL_CACHE_PERIODS 8
/* A store that has evicted keys this recently is a full cache, in which nothing has to fit. */
#define FULL_CACHE_MS 60000
/* The search for a dictionary frees nothing. Each of its steps still admits this much new data. */
#define SEARCH_CREDIT_BYTES 1024
/* Arrived data that has grown by less than this fraction counts as overwritten. */
#define OVERWRITE_PART 16
/* A store's dictionaries count as costly if there are at least COSTLY_DICTIONARIES_MIN of them,
 * and together they take more than 1/COSTLY_PART of the heap. */
#define COSTLY_DICTIONARIES_MIN 3
#define COSTLY_PART 32
/* A change of data need not lower the ratio, and then goes unnoticed until the next sample. Unless
 * the store is a full cache, a class samples again when its uncompressed input reaches this
 * fraction of the heap. */
#define WATCHED_PART 16
/* The next retry is due when uncompressed data has grown by this fraction of the heap. */
#define RETRY_PART 32
#define ELEMENT_WORK 8

/* ---- when a round is due ---- */

/* Returns the pending bytes that start a round. */
static uint64_t round_bytes(const struct store *store) {
    const bool evicts = store->options->maxmemory_policy != MAXMEMORY_NO_EVICTION;
    const size_t part =
        store->heap.used_bytes / (evicts ? CACHE_ROUND_PART : NO_EVICTION_ROUND_PART);
    return (uint64_t)(part + ROUND_BYTES_MIN) << store->compression->sweep.fruitless_rounds;
}

/* Whether values that were spared have to be compressed now. */
static bool needs_spared(const struct store *store) {
    return store->compression->sweep.spared_bytes > 0 && !store->compression->costly.may_spare;
}

/* Whether enough new or spared values are waiting for a round. These come before the reserve. */
static bool has_plain_work(const struct store *store) {
    return store->compression->sweep.pending_bytes >= round_bytes(store) || needs_spared(store);
}

/* Whether so many periods have passed since then. The clock may have been set back. */
static bool is_old(const struct store *store, int64_t then_ms, int64_t periods) {
    return llabs(store->now_ms - then_ms) >
           periods * (MS_PER_SECOND + (int64_t)(store->heap.used_bytes / HEAP_BYTES_PER_MS));
}

/* Whether arrived data calls for thorough compression, and enough values have not had it. */
static bool may_tighten(const struct store *store) {
    const struct compression_sweep *sweep = &store->compression->sweep;
    return sweep->owed_bytes > 0 && !sweep->is_tight &&
           compression_totals(store).quick_bytes > store->heap.used_bytes / CACHE_ROUND_PART;
}

/* Whether arrived data justifies a search for better dictionaries. */
static bool may_search(const struct store *store) {
    return store->compression->sweep.owed_bytes > 0 && store->options->value_compression &&
           !compression_sweep_is_full_cache(store);
}

/* Whether arrived data calls for regrouping, which runs only if no round is due. */
static bool may_regroup(const struct store *store) {
    return may_search(store) && regrouping_is_due(store);
}

/* Returns the size of the heap without the compressed values. */
static uint64_t uncompressed_bytes(const struct store *store) {
    return store->heap.used_bytes - compression_totals(store).bytes;
}

/* Whether the last resort for arrived data is due: a round that tries the marked values again.
 * Regrouping ignores them, and they may have failed only because others dominated the samples. */
static bool may_retry(const struct store *store) {
    const struct compression_sweep *sweep = &store->compression->sweep;
    return may_search(store) && !regrouping_is_due(store) &&
           uncompressed_bytes(store) > sweep->retried_bytes + sweep->pending_bytes +
                                           sweep->spared_bytes +
                                           store->heap.used_bytes / RETRY_PART;
}

bool compression_sweep_uses_reserve(const struct store *store) {
    const struct compression_sweep *sweep = &store->compression->sweep;
    const bool has_work = has_plain_work(store);
    if (!has_work && !sweep->round.is_expected && (sweep->round.is_retry || may_retry(store))) {
        return true;
    }
    return sweep->round.is_running ? sweep->round.is_thorough : !has_work && may_regroup(store);
}

/* Whether the store is using the reserve and its dictionaries are already costly. A slightly better
 * dictionary would then take more memory than it saves after thorough compression. Regrouping can
 * still add dictionaries, because it measures their savings. */
static bool must_be_frugal(const struct store *store) {
    const uint32_t count = store->compression->dictionaries.count;
    return may_search(store) && count >= COSTLY_DICTIONARIES_MIN &&
           count * DICTIONARY_BYTES > store->heap.used_bytes / COSTLY_PART;
}

/* Returns the heap size from which the store promises memory. */
static size_t find_promising_heap_bytes(const struct store *store) {
    const struct compression_sweep *sweep = &store->compression->sweep;
    if (compression_visits_are_excessive(store)) {
        return 0;
    }
    if (!store->options->value_compression) {
        return SIZE_MAX;
    }
    if (sweep->round.is_expected || sweep->round.is_fruitful || sweep->spared_bytes > 0 ||
        may_tighten(store) || may_regroup(store) || may_retry(store)) {
        return 0;
    }
    if (sweep->fruitless_rounds > 0) {
        return SIZE_MAX;
    }
    return sweep->pending_bytes >= round_bytes(store)
               ? 0
               : sweep->heap_bytes + round_bytes(store) - sweep->pending_bytes;
}

void compression_sweep_review(struct store *store) {
    if (LIKELY(store->compression == NULL)) {
        return;
    }
    struct compression_sweep *sweep = &store->compression->sweep;
    const int64_t growth = (int64_t)(store->heap.used_bytes - sweep->heap_bytes);
    sweep->pending_bytes += growth > 0 ? (uint64_t)growth : 0;
    sweep->heap_bytes = store->heap.used_bytes;
    if (sweep->round.is_thorough && sweep->owed_bytes == 0) {
        sweep->round.is_fruitful = false;
    }
    if (sweep->retried_bytes > uncompressed_bytes(store)) {
        sweep->retried_bytes = uncompressed_bytes(store);
    }
    regrouping_review(store, may_regroup(store));
    store->compression->dictionaries.is_frugal = must_be_frugal(store);
    store->compression->dictionaries.watched_bytes_max =
        compression_sweep_is_full_cache(store) ? 0 : store->heap.used_bytes / WATCHED_PART;
    atomic_store_explicit(&sweep->promising_heap_bytes, find_promising_heap_bytes(store),
                          memory_order_relaxed);
}

void compression_sweep_ignore(struct store *store, size_t heap_bytes_before) {
    /* The difference may wrap, which the addition undoes. */
    store->compression->sweep.heap_bytes += store->heap.used_bytes - heap_bytes_before;
}

void compression_sweep_note_spared(struct store *store, size_t bytes) {
    struct compression_sweep *sweep = &store->compression->sweep;
    sweep->spared_bytes += bytes;
    sweep->round.spared_bytes += sweep->round.is_running ? bytes : 0;
}

bool compression_sweep_is_full_cache(const struct store *store) {
    return llabs(store->now_ms - store->compression->sweep.evicted_ms) <= FULL_CACHE_MS;
}

/* Whether arrived data gets the reserve. Tiered storage makes any data fit without it. */
static bool must_fit(const struct store *store) {
    return store->options->cold_size_max == 0 && !compression_sweep_is_full_cache(store);
}

void compression_sweep_note_arrival(struct store *store) {
    if (UNLIKELY(store->compression != NULL) && must_fit(store)) {
        store->compression->sweep.arrived_bytes = compression_expanded_bytes(store);
        const bool was_owed = store->compression->sweep.owed_bytes > 0;
        store->compression->sweep.owed_bytes = UINT64_MAX;
        if (!was_owed) {
            compression_sweep_review(store);
        }
    }
}

void compression_sweep_note_eviction(struct store *store) {
    if (UNLIKELY(store->compression != NULL)) {
        store->compression->sweep.evicted_ms = store->now_ms;
    }
}

void compression_sweep_note_free_memory(struct store *store) {
    struct compression_sweep *sweep = &store->compression->sweep;
    sweep->fruitless_rounds = 0;
    sweep->fruitless_bytes = 0;
    sweep->is_unselective = false;
    sweep->evicted_ms = 0;
    regrouping_reset(store);
}

bool compression_sweep_promises(const struct store *store, size_t heap_bytes) {
    return heap_bytes >= atomic_load_explicit(&store->compression->sweep.promising_heap_bytes,
                                              memory_order_relaxed);
}

/* ---- rounds ---- */

/* Returns the former dictionaries whose values should move to the current ones: those that save
 * less than their own size, and the least used one if numbers are running out. */
static uint32_t choose_outdated(const struct compression *compression) {
    uint32_t outdated = 0;
    uint32_t least_used = 0;
    uint64_t least_bytes = UINT64_MAX;
    for (uint32_t i = DICTIONARY_EMPTY + 1; i < DICTIONARIES_MAX; i++) {
        const struct compressed_sums *sums = &compression->sums[i];
        if (sums->keys == 0 || i == regrouping_target(&compression->regrouping) ||
            dictionaries_is_current(&compression->dictionaries, i)) {
            continue;
        }
        const size_t own_bytes = compression->dictionaries.rows[i].capacity;
        outdated |= sums->original_bytes < sums->bytes + own_bytes ? 1U << i : 0;
        if (sums->original_bytes < least_bytes) {
            least_bytes = sums->original_bytes;
            least_used = 1U << i;
        }
    }
    return outdated | (compression->dictionaries.count + 2 >= DICTIONARIES_MAX ? least_used : 0);
}

/* Returns the dictionary with the most to gain from thorough compression. */
static uint32_t choose_loosest(const struct compression *compression) {
    uint32_t best = 0;
    for (uint32_t i = 1; i < DICTIONARIES_MAX; i++) {
        best = compression->sums[i].quick_bytes > compression->sums[best].quick_bytes ? i : best;
    }
    return 1U << best;
}

/* Counts the keys that a round passes, which include those of an unfinished sync. */
static uint64_t count_keys(const struct store *store) {
    uint64_t keys = 0;
    for (uint32_t i = 0; i < store_incoming(store, store->database_count); i++) {
        keys += store_keys(store, i);
    }
    return keys;
}

/* Begins a round if one is due. */
static bool round_begin(struct store *store) {
    struct compression *compression = store->compression;
    struct compression_sweep *sweep = &compression->sweep;
    const bool has_grown = sweep->pending_bytes >= round_bytes(store);
    const bool has_work = has_plain_work(store);
    const bool is_thorough = !has_work && may_tighten(store);
    const bool is_retry = !has_work && !is_thorough && may_retry(store);
    const int64_t periods = compression_sweep_is_full_cache(store) ? FULL_CACHE_PERIODS : 1;
    if (!has_work && !is_thorough && !is_retry && !is_old(store, sweep->round_ended_ms, periods)) {
        return false;
    }
    const uint32_t outdated = is_retry ? 0 : choose_outdated(compression);
    if (needs_spared(store)) {
        sweep->is_unselective = false; /* The round that set this did not try the spared values. */
    }
    sweep->round = (struct compression_round){
        .is_running = true,
        .is_expected = has_grown && sweep->fruitless_rounds == 0,
        .is_selective =
            !is_retry && sweep->fruitless_rounds == 0 && !sweep->is_unselective &&
            sweep->pending_bytes + sweep->spared_bytes > store->heap.used_bytes / SELECTIVE_PART,
        .ignores_marks = is_retry || sweep->adoptions != compression->dictionaries.adoptions ||
                         is_old(store, sweep->marks_checked_ms, MARK_PERIODS),
        .is_thorough = is_thorough,
        .is_retry = is_retry,
        .dictionaries = is_thorough ? choose_loosest(compression) : outdated,
        .new_bytes = has_grown ? sweep->pending_bytes : 0,
        .keys = count_keys(store),
    };
    if (sweep->round.ignores_marks && !sweep->round.is_selective) {
        sweep->adoptions = compression->dictionaries.adoptions;
        sweep->marks_checked_ms = store->now_ms;
    }
    sweep->walk = (struct cold_walk){0};
    sweep->pending_bytes = 0;
    return true;
}

/* Judges the round. One that has spared values does not show that the data is incompressible. A
 * store that has hardly grown since data arrived may use the reserve again. */
static void round_end(struct store *store) {
    struct compression_sweep *sweep = &store->compression->sweep;
    const struct compression_round *round = &sweep->round;
    const size_t heap_bytes = store->heap.used_bytes;
    const bool is_fruitless = round->freed_bytes <= heap_bytes / FRUITFUL_PART &&
                              round->freed_bytes < round->new_bytes / FRUITLESS_PART;
    if (is_fruitless && round->is_selective) {
        /* The hot values may be the only compressible ones, so the next round takes all. */
        sweep->is_unselective = true;
    } else if (is_fruitless && round->spared_bytes == 0) {
        sweep->fruitless_bytes += round->new_bytes;
        sweep->fruitless_rounds += sweep->fruitless_bytes > LEARNING_BYTES &&
                                   sweep->fruitless_rounds < FRUITLESS_ROUNDS_MAX;
    } else if (round->new_bytes > 0 || round->freed_bytes > heap_bytes / FRUITFUL_PART) {
        sweep->fruitless_rounds = 0;
        sweep->fruitless_bytes = 0;
        sweep->is_unselective = false;
    }
    if (round->new_bytes > 0 && must_fit(store) &&
        compression_expanded_bytes(store) <=
            sweep->arrived_bytes + sweep->arrived_bytes / OVERWRITE_PART) {
        sweep->owed_bytes = UINT64_MAX;
    }
    /* A retry that has found a useful dictionary is repeated for the values that came before it. */
    if (round->is_retry && (sweep->adoptions == store->compression->dictionaries.adoptions ||
                            round->freed_bytes <= heap_bytes / FRUITFUL_PART)) {
        const uint64_t bytes = uncompressed_bytes(store);
        sweep->retried_bytes = bytes > round->spared_bytes ? bytes - round->spared_bytes : 0;
    }
    sweep->spared_bytes = round->spared_bytes;
    sweep->is_tight = round->is_thorough && round->freed_bytes == 0;
    sweep->round_ended_ms = store->now_ms;
    sweep->round = (struct compression_round){0};
    cold_ranking_end_round(&sweep->ranking);
}

/* ---- steps ---- */

struct step {
    struct store *store;
    unsigned threshold; /* the lowest score that a selective round takes */
    size_t work;
    size_t keys;
    size_t spared_bytes;
};

/* Leaves a plain value alone if it is costly, is in use, and may be spared. Returns whether it did.
 * The value loses its mark, so that the round that needs it will not skip it. */
static bool try_spare(struct step *step, const struct place *place) {
    struct store *store = step->store;
    struct entry *entry = table_cell_element(*place->cell);
    const size_t bytes =
        store->compression->costly.may_spare ? costly_estimate_bytes(store, entry) : 0;
    if (bytes == 0 || costly_is_idle(store, entry, bytes)) {
        return false;
    }
    if (entry_is_marked(entry)) {
        store_charge(store, place->slot);
        table_cell_move(place->cell, entry_with_mark(&store->heap, entry, false));
    }
    step->spared_bytes += bytes;
    step->work += COMPRESSION_VALUE_WORK;
    return true;
}

/* Adds a plain value to the ranking. Returns whether a selective round leaves it for later. */
static bool rank_as_hot(struct step *step, const struct entry *entry, size_t bytes) {
    const unsigned score = costly_adjusted_score(step->store, entry, bytes);
    cold_ranking_add_score(&step->store->compression->sweep.ranking, score, bytes);
    return score < step->threshold;
}

/* Tries to compress a plain value. With `is_selective`, a value that ranks as hot is left for the
 * next round. */
static void consider_plain(struct step *step, const struct place *place, bool is_selective) {
    struct compression_sweep *sweep = &step->store->compression->sweep;
    const struct entry *entry = table_cell_element(*place->cell);
    if (entry_kind_is_large(entry_kind(entry)) && value_elements(entry) <= COLD_ELEMENTS_MAX) {
        step->work += value_elements(entry) * ELEMENT_WORK;
    }
    const size_t bytes = compression_candidate_bytes(step->store, place->database, entry);
    if (bytes == 0) {
        return;
    }
    if (is_selective && rank_as_hot(step, entry, bytes)) {
        sweep->pending_bytes += bytes;
    } else {
        step->work += COMPRESSION_VALUE_WORK + compression_try(place, bytes);
    }
}

/* Compresses a value again if it uses one of the round's dictionaries. An outdated dictionary can
 * become current again during the round, and then keeps its values. */
static void consider_compressed(struct step *step, const struct place *place) {
    const struct compression_sweep *sweep = &step->store->compression->sweep;
    const struct compressed_head head = entry_compressed_head(table_cell_element(*place->cell));
    if ((sweep->round.dictionaries & 1U << head.dictionary) == 0) {
        return;
    }
    if (!sweep->round.is_thorough) {
        if (!dictionaries_is_current(&step->store->compression->dictionaries, head.dictionary)) {
            compression_expand(place);
            consider_plain(step, place, false);
        }
    } else if (!head.is_thorough && sweep->owed_bytes > 0) {
        compression_tighten(place);
        step->work += compression_thorough_work(head.last_offset);
    }
}

static bool step_visit(void *context, const struct cold_walk *walk, struct table_cell *cell) {
    struct step *step = context;
    const struct compression_round *round = &step->store->compression->sweep.round;
    const struct entry *entry = table_cell_element(*cell);
    step->keys++;
    if (!entry_is_cold(entry) && (round->ignores_marks || !entry_is_marked(entry))) {
        const struct place place = cold_walk_place(walk, step->store, cell);
        if (!try_spare(step, &place)) {
            consider_plain(step, &place, round->is_selective);
        }
    } else if (round->dictionaries != 0 && entry_is_compressed(entry)) {
        const struct place place = cold_walk_place(walk, step->store, cell);
        consider_compressed(step, &place);
    }
    return step->work < COMPRESSION_STEP_WORK;
}

/* Returns true at the end of the store. */
static bool walk_step(struct step *step, cold_walk_visit visit) {
    const struct cold_walk_plan plan = cold_walk_plan_all(step->store, visit, step);
    return cold_walk_step(&step->store->compression->sweep.walk, step->store, &plan);
}

/* Accounts for a step, before which the heap had this size. Returns the memory that it freed. */
static size_t count_freed(struct store *store, size_t before) {
    struct compression_sweep *sweep = &store->compression->sweep;
    compression_sweep_ignore(store, before);
    const size_t freed = before > store->heap.used_bytes ? before - store->heap.used_bytes : 0;
    sweep->owed_bytes -= freed < sweep->owed_bytes ? freed : sweep->owed_bytes;
    return freed;
}

/* Takes a step of the running round. */
static struct compression_progress round_step(struct store *store) {
    struct compression_sweep *sweep = &store->compression->sweep;
    struct compression_round *round = &sweep->round;
    const size_t before = store->heap.used_bytes;
    struct step step = {.store = store};
    if (round->is_selective) {
        step.threshold = cold_ranking_renew(&sweep->ranking, store->now_ms);
    }
    const bool is_last = walk_step(&step, step_visit);
    const struct compression_progress progress = {
        .freed_bytes = count_freed(store, before),
        .expected_bytes = before / (round->keys + step.keys + 1) * step.keys / FRUITFUL_PART,
    };
    round->freed_bytes += progress.freed_bytes;
    round->spared_bytes += step.spared_bytes;
    if (sweep->spared_bytes < round->spared_bytes) {
        sweep->spared_bytes = round->spared_bytes;
    }
    round->is_fruitful = progress.freed_bytes > progress.expected_bytes;
    if (is_last) {
        round_end(store);
    }
    return progress;
}

/* Takes a step of regrouping, which can pass each key once for every failure. */
static struct compression_progress regroup(struct store *store) {
    const size_t before = store->heap.used_bytes;
    const size_t passed_bytes = before / (count_keys(store) + 1) * regrouping_step(store);
    const bool searches = regrouping_target(&store->compression->regrouping) == DICTIONARY_EMPTY;
    return (struct compression_progress){
        .freed_bytes = count_freed(store, before),
        .expected_bytes = passed_bytes / FRUITFUL_PART / REGROUPING_FAILURES_MAX +
                          (searches ? SEARCH_CREDIT_BYTES : 0),
    };
}

bool compression_sweep_step(struct store *store, struct compression_progress *progress) {
    struct compression_sweep *sweep = &store->compression->sweep;
    compression_sweep_review(store);
    if (sweep->round.is_thorough && has_plain_work(store)) {
        sweep->round.is_running = false; /* Plain values are a much cheaper source of memory. */
    }
    if (sweep->round.is_running || round_begin(store)) {
        *progress = round_step(store);
    } else if (may_regroup(store)) {
        *progress = regroup(store);
    } else {
        return false;
    }
    compression_sweep_review(store);
    return true;
}

void compression_sweep_probe(struct store *store) {
    struct compression_sweep *sweep = &store->compression->sweep;
    if (sweep->round.is_running) {
        return;
    }
    const size_t before = store->heap.used_bytes;
    struct step step = {.store = store};
    walk_step(&step, step_visit);
    compression_sweep_ignore(store, before);
    /* The last round may have counted the same values, so they are not added. */
    if (sweep->spared_bytes < step.spared_bytes) {
        sweep->spared_bytes = step.spared_bytes;
    }
    const size_t passed_bytes = before / (count_keys(store) + 1) * step.keys;
    if (store->heap.used_bytes + passed_bytes / FRUITLESS_PART < before) {
        sweep->fruitless_rounds = 0;
        sweep->pending_bytes += round_bytes(store);
    }
}

static bool expand_visit(void *context, const struct cold_walk *walk, struct table_cell *cell) {
    struct step *step = context;
    const struct entry *entry = table_cell_element(*cell);
    if (entry_is_compressed(entry)) {
        const struct place place = cold_walk_place(walk, step->store, cell);
        step->work += COMPRESSION_VALUE_WORK + entry_locator(entry).length;
        compression_expand(&place);
    }
    return step->work < COMPRESSION_STEP_WORK;
}

bool compression_sweep_expand(struct store *store) {
    store->compression->sweep.round = (struct compression_round){0};
    return !walk_step(&(struct step){.store = store}, expand_visit);
}
