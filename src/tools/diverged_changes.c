#include "base/memory.h"
#include "core/store/slot.h"
#include "tools/diverged_parts.h"

#include <stdlib.h>
#include <string.h>

struct diverged_changes *diverged_changes_new(void) {
    return memory_alloc_zeroed(sizeof(struct diverged_changes));
}

void diverged_changes_free(struct diverged_changes *changes) {
    if (changes != NULL) {
        buffer_free(&changes->bytes);
        memory_free(changes->changes);
        memory_free(changes->keys);
        memory_free(changes->places);
        memory_free(changes->steps);
        memory_free(changes);
    }
}

/* ---- the files ---- */

static void change_add(struct diverged_changes *changes, struct span bytes, int64_t time_ms) {
    if (changes->changes_count == changes->changes_capacity) {
        changes->changes_capacity =
            changes->changes_capacity == 0 ? 64 : changes->changes_capacity * 2;
        changes->changes = memory_realloc(changes->changes, changes->changes_capacity *
                                                                sizeof(struct diverged_change));
    }
    changes->changes[changes->changes_count++] = (struct diverged_change){
        .begin = changes->bytes.length,
        .length = bytes.length,
        .time_ms = time_ms,
    };
    buffer_append_span(&changes->bytes, bytes);
}

/* Whether the group at the front of the content changes a record of a transaction over shards. */
static bool group_has_record(struct span content) {
    struct effect_record record;
    for (bool is_first = true;
         effect_read(&content, &record) == EFFECT_READ_DONE && (is_first || record.is_joined);
         is_first = false) {
        if (effect_is_of_record(record.effect.kind)) {
            return true;
        }
    }
    return false;
}

bool diverged_changes_add(struct diverged_changes *changes, const struct diverged_frame *frame,
                          struct buffer *report) {
    struct span content = frame->content;
    struct effect_record record;
    enum effect_read_status status;
    bool is_promised = false;
    for (struct span before = content;
         (status = effect_read(&content, &record)) == EFFECT_READ_DONE; before = content) {
        is_promised = record.is_joined ? is_promised : group_has_record(before);
        changes->has_swap |= record.effect.kind == EFFECT_DATABASE_SWAP;
        if (!effect_changes_data(record.effect.kind) || effect_is_of_library(record.effect.kind) ||
            record.effect.kind == EFFECT_DATABASE_SWAP) {
            continue;
        }
        changes->flushes += record.effect.kind == EFFECT_DATABASE_FLUSH;
        change_add(changes, span_of(before.bytes, before.length - content.length), frame->time_ms);
        changes->changes[changes->changes_count - 1].is_promised = is_promised;
    }
    if (status == EFFECT_READ_DAMAGED) {
        buffer_append_string(report, "the divergence files contain a corrupt record batch");
    }
    return status == EFFECT_READ_END;
}

struct effect_record diverged_record(const struct diverged_changes *changes, size_t index) {
    const struct diverged_change *change = &changes->changes[index];
    struct span bytes = span_of(changes->bytes.bytes + change->begin, change->length);
    struct effect_record record;
    enum effect_read_status status = effect_read(&bytes, &record);
    ASSERT(status == EFFECT_READ_DONE);
    return record;
}

/* ---- keys ---- */

static int key_compare(const struct diverged_entry *a, const struct diverged_entry *b) {
    if (a->database != b->database) {
        return a->database < b->database ? -1 : 1;
    }
    return span_compare(a->key, b->key);
}

static int key_compare_elements(const void *a, const void *b) {
    return key_compare(a, b);
}

size_t diverged_find(const struct diverged_changes *changes, uint32_t database, struct span name) {
    struct diverged_entry wanted = {.key = name, .database = database};
    const struct diverged_entry *found =
        bsearch(&wanted, changes->keys, changes->keys_count, sizeof(wanted), key_compare_elements);
    return found == NULL ? DIVERGED_NONE : (size_t)(found - changes->keys);
}

static void keys_sort(struct diverged_changes *changes) {
    qsort(changes->keys, changes->keys_count, sizeof(changes->keys[0]), key_compare_elements);
    size_t count = 0;
    for (size_t i = 0; i < changes->keys_count; i++) {
        if (count == 0 || key_compare(&changes->keys[count - 1], &changes->keys[i]) != 0) {
            changes->keys[count++] = changes->keys[i];
        }
    }
    changes->keys_count = count;
    for (size_t i = 0; i < count; i++) {
        changes->keys[i].group = i;
        changes->keys[i].whole = DIVERGED_NONE;
        changes->keys[i].steps = DIVERGED_NONE;
        changes->keys[i].slot = slot_of_key(changes->keys[i].key);
    }
}

/* The bytes do not move any more. */
static void keys_make(struct diverged_changes *changes) {
    changes->keys =
        memory_alloc_zeroed((2 * changes->changes_count + 1) * sizeof(struct diverged_entry));
    for (size_t i = 0; i < changes->changes_count; i++) {
        struct effect_record record = diverged_record(changes, i);
        if (record.effect.kind == EFFECT_DATABASE_FLUSH) {
            continue;
        }
        changes->keys[changes->keys_count++] =
            (struct diverged_entry){.key = record.key, .database = record.database};
        if (record.effect.kind == EFFECT_KEY_MOVE) {
            changes->keys[changes->keys_count++] = (struct diverged_entry){
                .key = record.effect.field,
                .database = (uint32_t)record.effect.number,
            };
        }
    }
    keys_sort(changes);
}

static size_t group_of(const struct diverged_changes *changes, size_t key) {
    while (changes->keys[key].group != key) {
        key = changes->keys[key].group;
    }
    return key;
}

static void group_join(struct diverged_changes *changes, size_t one, size_t other) {
    size_t a = group_of(changes, one);
    size_t b = group_of(changes, other);
    changes->keys[a > b ? a : b].group = a > b ? b : a;
}

/* ---- steps ---- */

static void step_add(struct diverged_changes *changes, const struct diverged_step *step) {
    if (changes->steps_count == changes->steps_capacity) {
        changes->steps_capacity = changes->steps_capacity == 0 ? 64 : changes->steps_capacity * 2;
        changes->steps =
            memory_realloc(changes->steps, changes->steps_capacity * sizeof(struct diverged_step));
    }
    const size_t keys[] = {step->key, step->other};
    for (int i = 0; i < 2 && keys[i] != DIVERGED_NONE; i++) {
        struct diverged_entry *key = &changes->keys[keys[i]];
        key->effects++;
        key->seen.time_ms = step->time_ms > key->seen.time_ms ? step->time_ms : key->seen.time_ms;
    }
    struct diverged_entry *key = &changes->keys[step->key];
    key->bytes += step->change == DIVERGED_NONE ? 0 : changes->changes[step->change].length;
    if (step->is_whole) {
        key->whole = changes->steps_count;
    }
    changes->steps[changes->steps_count] = *step;
    changes->steps[changes->steps_count].before = key->steps;
    key->steps = changes->steps_count++;
}

static void delete_add(struct diverged_changes *changes, size_t key, int64_t time_ms) {
    step_add(changes, &(struct diverged_step){.change = DIVERGED_NONE,
                                              .key = key,
                                              .other = DIVERGED_NONE,
                                              .time_ms = time_ms,
                                              .is_whole = true});
}

/* Keeps the key from being replayed if the change is part of a transaction over shards. */
static void hold_if_promised(struct diverged_changes *changes, size_t key,
                             const struct diverged_change *change) {
    if (change->is_promised) {
        changes->keys[key].seen.held = DIVERGED_PROMISED;
    }
}

/* Adds a deletion for each key of the database that the files name. */
static void flush_add(struct diverged_changes *changes, uint64_t database,
                      const struct diverged_change *flush) {
    for (size_t i = 0; i < changes->keys_count; i++) {
        if (changes->keys[i].database == database) {
            delete_add(changes, i, flush->time_ms);
            hold_if_promised(changes, i, flush);
        }
    }
}

/* Whether the effect gives its key a value that does not depend on the earlier value. */
static bool is_whole(const struct effect *effect) {
    const enum effect_kind kind = effect->kind;
    return kind == EFFECT_VALUE_PUT || kind == EFFECT_VALUE_RESTORE || kind == EFFECT_KEY_DELETE ||
           (kind == EFFECT_JSON_PUT && effect->field.length == 0);
}

/* Stable: keys of a slot stay in their order. */
static void places_make(struct diverged_changes *changes) {
    size_t *ends = memory_alloc_zeroed((SLOTS + 1) * sizeof(size_t));
    changes->places = memory_alloc((changes->keys_count + 1) * sizeof(size_t));
    for (size_t i = 0; i < changes->keys_count; i++) {
        ends[changes->keys[i].slot + 1]++;
    }
    for (size_t slot = 0; slot < SLOTS; slot++) {
        ends[slot + 1] += ends[slot];
    }
    for (size_t i = 0; i < changes->keys_count; i++) {
        changes->places[ends[changes->keys[i].slot]++] = i;
    }
    memory_free(ends);
}

void diverged_changes_finish(struct diverged_changes *changes) {
    keys_make(changes);
    places_make(changes);
    for (size_t i = 0; i < changes->changes_count; i++) {
        struct effect_record record = diverged_record(changes, i);
        int64_t time_ms = changes->changes[i].time_ms;
        if (record.effect.kind == EFFECT_DATABASE_FLUSH) {
            flush_add(changes, (uint64_t)record.effect.number, &changes->changes[i]);
            continue;
        }
        struct diverged_step step = {
            .change = i,
            .key = diverged_find(changes, record.database, record.key),
            .other = DIVERGED_NONE,
            .time_ms = time_ms,
            .is_whole = is_whole(&record.effect),
        };
        if (record.effect.kind == EFFECT_KEY_MOVE) {
            step.other =
                diverged_find(changes, (uint32_t)record.effect.number, record.effect.field);
            group_join(changes, step.key, step.other);
        }
        step_add(changes, &step);
        hold_if_promised(changes, step.key, &changes->changes[i]);
    }
    for (size_t i = 0; i < changes->keys_count; i++) {
        changes->keys[i].group = group_of(changes, i);
        changes->keys[changes->keys[i].group].group_keys++;
    }
}

size_t diverged_changes_keys(const struct diverged_changes *changes) {
    return changes->keys_count;
}

uint64_t diverged_changes_flushes(const struct diverged_changes *changes) {
    return changes->flushes;
}

bool diverged_changes_has_swap(const struct diverged_changes *changes) {
    return changes->has_swap;
}

int64_t diverged_changes_begin_ms(const struct diverged_changes *changes) {
    return changes->changes_count == 0 ? INT64_MAX : changes->changes[0].time_ms;
}

void diverged_changes_key(const struct diverged_changes *changes, size_t index,
                          struct diverged_key *key) {
    ASSERT(index < changes->keys_count);
    const struct diverged_entry *found = &changes->keys[index];
    *key = (struct diverged_key){
        .key = found->key,
        .database = found->database,
        .slot = found->slot,
        .effects = found->effects,
        .time_ms = found->seen.time_ms,
        .written_ms = found->seen.written_ms,
        .choice = found->choice,
    };
}
