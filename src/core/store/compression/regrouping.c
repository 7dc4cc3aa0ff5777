#include "core/store/compression/regrouping.h"

#include "base/memory.h"
#include "core/store/compression/compression.h"

/* Each sample is chosen from this many values. It needs this share of their highest similarity.
 * Always taking the most similar one would leave the draft without variety. */
#define CHOICE_VALUES 32
#define SIMILAR_SHARE 0.6
/* The saving is judged after this many values, and must exceed this fraction of their size. */
#define WINDOW_VALUES 256
#define SAVING_PART 128
/* A rest ends when the compressed data has grown by this fraction. */
#define RESTING_PART 32
/* Compressed values must take this fraction of the store, or there is too little to gain. */
#define COMPRESSED_PART 8
/* Regrouping leaves this many dictionary numbers for new data. */
#define SPARE_NUMBERS 4

enum stage { STAGE_SEEDING, STAGE_SAMPLING, STAGE_TESTING, STAGE_MOVING };

struct regrouping_attempt {
    enum stage stage;
    struct dictionary draft;
    uint32_t number;                /* of the dictionary that TESTING and MOVING hold */
    struct dictionary_index *index; /* of the draft, or of that dictionary */
    struct dictionary_index *empty_index;
    struct buffer chosen_sample;
    struct window {
        unsigned values;
        double best_similarity;
        uint64_t bytes;
        uint64_t saved_bytes;
    } window;
};

struct step {
    struct place place; /* of the current value */
    struct compression *compression;
    struct compressed_sums totals;
    struct buffer value;
    size_t old_bytes; /* the compressed size of the value, without its head */
    struct buffer output;
    size_t work;
    size_t keys;
};

/* ---- attempts ---- */

static void attempt_free(struct compression *compression) {
    struct regrouping_attempt *attempt = compression->regrouping.attempt;
    if (attempt == NULL) {
        return;
    }
    if (attempt->number != DICTIONARY_EMPTY) {
        dictionaries_release(&compression->dictionaries, attempt->number);
    }
    dictionary_clear(&attempt->draft);
    memory_free(attempt->index);
    memory_free(attempt->empty_index);
    buffer_free(&attempt->chosen_sample);
    memory_free(attempt);
    compression->regrouping.attempt = NULL;
}

/* Begins a window of this stage, with this dictionary. */
static void attempt_enter(struct step *step, enum stage stage,
                          const struct dictionary *dictionary) {
    struct regrouping_attempt *attempt = step->compression->regrouping.attempt;
    memory_free(attempt->index);
    attempt->index = dictionary_index_new(dictionary);
    attempt->stage = stage;
    attempt->window = (struct window){0};
    step->work += dictionary->length / 4;
}

/* Begins TESTING or MOVING with a numbered dictionary. */
static void attempt_hold(struct step *step, enum stage stage, uint32_t number) {
    struct dictionaries *dictionaries = &step->compression->dictionaries;
    dictionaries_hold(dictionaries, number);
    step->compression->regrouping.attempt->number = number;
    attempt_enter(step, stage, &dictionaries->rows[number]);
}

/* Abandons the attempt, and counts a failure. The walk then skips some values, so that
 * REGROUPING_FAILURES_MAX attempts cover the whole store. */
static void attempt_fail(struct step *step) {
    attempt_free(step->compression);
    step->compression->regrouping.failures++;
    step->compression->regrouping.skips_left = step->totals.keys / REGROUPING_FAILURES_MAX;
}

/* ---- stages ---- */

/* Compresses into the free space of step.output, and returns the length. */
static size_t measure(struct step *step, const struct dictionary_index *index, struct span value) {
    step->work += COMPRESSION_VALUE_WORK + value.length;
    return dictionary_compress(index, value, &step->output);
}

/* Returns the best dictionary for the value if even quick compression with it beats the stored
 * form, or else DICTIONARY_EMPTY. */
static uint32_t find_better_dictionary(struct step *step) {
    const struct dictionaries *dictionaries = &step->compression->dictionaries;
    step->work += dictionaries->count * (COMPRESSION_VALUE_WORK + step->value.length);
    return dictionaries_find_best(dictionaries, buffer_span(&step->value), step->old_bytes,
                                  &step->output);
}

/* The seed is the first value with a worse ratio than the store's, or the last one of a window. */
static void seed(struct step *step, struct regrouping_attempt *attempt) {
    if (step->old_bytes * step->totals.original_bytes < step->value.length * step->totals.bytes &&
        attempt->window.values < WINDOW_VALUES) {
        return;
    }
    const uint32_t number = find_better_dictionary(step);
    if (number != DICTIONARY_EMPTY) {
        attempt_hold(step, STAGE_MOVING, number);
        return;
    }
    attempt->empty_index = dictionary_index_new(&attempt->draft);
    dictionary_add(&attempt->draft, buffer_span(&step->value));
    attempt_enter(step, STAGE_SAMPLING, &attempt->draft);
}

/* A value's similarity to the draft is the relative gain in its compression ratio. */
static void sample(struct step *step, struct regrouping_attempt *attempt) {
    struct dictionaries *dictionaries = &step->compression->dictionaries;
    struct window *window = &attempt->window;
    const struct span value = dictionary_sample_of(buffer_span(&step->value));
    const double similarity = (double)measure(step, attempt->empty_index, value) /
                                  (double)measure(step, attempt->index, value) -
                              1;
    if (similarity > window->best_similarity) {
        window->best_similarity = similarity;
    }
    if (window->values == 1 || similarity > SIMILAR_SHARE * window->best_similarity) {
        buffer_clear(&attempt->chosen_sample);
        buffer_append_span(&attempt->chosen_sample, value);
    }
    if (window->values < CHOICE_VALUES) {
        return;
    }
    dictionary_add(&attempt->draft, buffer_span(&attempt->chosen_sample));
    if (!dictionary_is_full(&attempt->draft)) {
        attempt_enter(step, STAGE_SAMPLING, &attempt->draft);
    } else if (dictionaries->count + SPARE_NUMBERS < DICTIONARIES_MAX) {
        attempt_hold(step, STAGE_TESTING, dictionaries_adopt(dictionaries, &attempt->draft));
    } else {
        attempt_fail(step);
    }
}

/* Ends a window of TESTING or MOVING. A new dictionary must also save twice its own memory. */
static void judge(struct step *step, struct regrouping_attempt *attempt) {
    const double share = (double)attempt->window.saved_bytes / (double)attempt->window.bytes;
    const size_t own_bytes = step->compression->dictionaries.rows[attempt->number].capacity;
    if (share * SAVING_PART <= 1 || (attempt->stage == STAGE_TESTING &&
                                     share * (double)step->totals.bytes <= 2 * (double)own_bytes)) {
        attempt_fail(step);
        return;
    }
    if (attempt->stage == STAGE_MOVING) {
        step->compression->regrouping.failures = 0;
    }
    attempt->stage = STAGE_MOVING;
    attempt->window = (struct window){0};
}

/* Counts what the attempt's dictionary saves on the value. MOVING also stores the result. The
 * stored value is compressed thoroughly, so quick compression only rules out hopeless ones. */
static void compare(struct step *step, struct regrouping_attempt *attempt) {
    const struct span value = buffer_span(&step->value);
    attempt->window.bytes += step->old_bytes;
    if (measure(step, attempt->index, value) < step->old_bytes + step->old_bytes / 4) {
        dictionaries_compress_thoroughly(&step->compression->dictionaries, attempt->number, value,
                                         &step->output);
        step->work += compression_thorough_work(value.length);
        if (compression_is_worthwhile(step->old_bytes, step->output.length)) {
            attempt->window.saved_bytes += step->old_bytes - step->output.length;
        }
        if (attempt->stage == STAGE_MOVING && step->output.length < step->old_bytes) {
            compression_replace(&step->place, buffer_span(&step->output), attempt->number);
        }
        buffer_clear(&step->output);
    }
    if (attempt->window.values == WINDOW_VALUES) {
        judge(step, attempt);
    }
}

/* ---- steps ---- */

/* Decompresses a copy of the value, and passes it to the current stage. */
static void consider(struct step *step, const struct entry *entry) {
    struct regrouping *regrouping = &step->compression->regrouping;
    if (regrouping->attempt == NULL) {
        regrouping->attempt = memory_alloc_zeroed(sizeof(*regrouping->attempt));
    }
    const size_t length = entry_locator(entry).length;
    buffer_clear(&step->value);
    compression_read(step->place.store, entry, buffer_reserve(&step->value, length));
    buffer_commit(&step->value, length);
    step->old_bytes = compression_payload(entry).length;
    step->work += length / 4;
    struct regrouping_attempt *attempt = regrouping->attempt;
    attempt->window.values++;
    regrouping->has_met_value = true;
    if (attempt->stage == STAGE_SEEDING) {
        seed(step, attempt);
    } else if (attempt->stage == STAGE_SAMPLING) {
        sample(step, attempt);
    } else {
        compare(step, attempt);
    }
}

/* A value that is larger than a dictionary hardly depends on it, and is ignored. So is a quickly
 * compressed one, which would make any dictionary look good. */
static bool step_visit(void *context, const struct cold_walk *walk, struct table_cell *cell) {
    struct step *step = context;
    const struct entry *entry = table_cell_element(*cell);
    step->keys++;
    if (!entry_is_compressed(entry)) {
        return true;
    }
    if (step->compression->regrouping.skips_left > 0) {
        step->compression->regrouping.skips_left--;
    } else if (entry_compressed_head(entry).is_thorough &&
               entry_locator(entry).length <= DICTIONARY_BYTES) {
        step->place = cold_walk_place(walk, step->place.store, cell);
        consider(step, entry);
    }
    return step->work < COMPRESSION_STEP_WORK;
}

/* Returns the size of the compressed values at which a rest that begins now would end. */
static uint64_t waking_bytes(const struct store *store) {
    const uint64_t bytes = store->compression->totals.bytes;
    return bytes + bytes / RESTING_PART;
}

void regrouping_review(struct store *store, bool is_wanted) {
    struct regrouping *regrouping = &store->compression->regrouping;
    if (regrouping->resting_bytes > waking_bytes(store)) {
        regrouping->resting_bytes = waking_bytes(store);
    }
    if (!is_wanted) {
        attempt_free(store->compression);
    }
}

bool regrouping_is_due(const struct store *store) {
    const uint64_t bytes = store->compression->totals.bytes;
    return bytes > store->compression->regrouping.resting_bytes &&
           bytes > store->heap.used_bytes / COMPRESSED_PART;
}

uint32_t regrouping_target(const struct regrouping *regrouping) {
    return regrouping->attempt == NULL || regrouping->attempt->stage != STAGE_MOVING
               ? DICTIONARY_EMPTY
               : regrouping->attempt->number;
}

size_t regrouping_step(struct store *store) {
    struct regrouping *regrouping = &store->compression->regrouping;
    struct step step = {
        .place = {.store = store},
        .compression = store->compression,
        .totals = compression_totals(store),
    };
    const struct cold_walk_plan plan = cold_walk_plan_all(store, step_visit, &step);
    if (cold_walk_step(&regrouping->walk, store, &plan)) {
        /* There may be too few suitable values to complete an attempt. */
        regrouping->failures += regrouping->has_met_value ? 1 : REGROUPING_FAILURES_MAX;
    }
    if (regrouping->failures >= REGROUPING_FAILURES_MAX) {
        regrouping_reset(store);
        regrouping->resting_bytes = waking_bytes(store);
    }
    buffer_free(&step.value);
    buffer_free(&step.output);
    return step.keys;
}

void regrouping_reset(struct store *store) {
    attempt_free(store->compression);
    store->compression->regrouping = (struct regrouping){0};
}
