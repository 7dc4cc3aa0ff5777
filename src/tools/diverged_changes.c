#include "base/memory.h"
#include "core/commands/note.h"
#include "core/store/slot.h"
#include "tools/diverged_parts.h"

#include <stdlib.h>

struct diverged_changes *diverged_changes_new(void) {
    struct diverged_changes *changes = memory_alloc_zeroed(sizeof(*changes));
    changes->begin_ms = INT64_MAX;
    return changes;
}

void diverged_changes_free(struct diverged_changes *changes) {
    if (changes != NULL) {
        buffer_free(&changes->bytes);
        memory_free(changes->changes);
        memory_free(changes->keys);
        memory_free(changes->places);
        memory_free(changes->steps);
        diverged_transactions_free(&changes->transactions);
        diverged_libraries_free(&changes->libraries);
        diverged_owners_free(&changes->owners);
        memory_free(changes);
    }
}

/* ---- the files ---- */

/* Appends a change, and a copy of its record. */
static void change_add(struct diverged_changes *changes, struct span bytes,
                       struct diverged_change change) {
    if (changes->changes_count == changes->changes_capacity) {
        changes->changes_capacity =
            changes->changes_capacity == 0 ? 64 : changes->changes_capacity * 2;
        changes->changes = memory_realloc(changes->changes, changes->changes_capacity *
                                                                sizeof(struct diverged_change));
    }
    change.begin = changes->bytes.length;
    change.length = bytes.length;
    changes->changes[changes->changes_count++] = change;
    buffer_append_span(&changes->bytes, bytes);
}

/* Follows a slots note or transfer note of the files, and ignores other records. */
static void follow_note(struct diverged_changes *changes, const struct effect *effect) {
    struct note note;
    if (!note_read(effect, &note)) {
        return;
    }
    if (note.kind == NOTE_TRANSFER) {
        diverged_owners_add(&changes->owners, NULL, &note.transfer, &note.slots);
    } else if (note.kind == NOTE_SLOTS) {
        slot_set_add_all(&changes->departed, &note.slots);
        slot_set_remove_all(&changes->departed, &note.slots_after);
        changes->sharded = note.sharded_after;
    }
}

/* Whether the record only deletes the copy of a key that has migrated to another shard. */
static bool is_cleanup(const struct diverged_changes *changes, const struct effect_record *record) {
    return record->effect.kind == EFFECT_KEY_DELETE && record->effect.event == EVENT_NONE &&
           slot_set_has(&changes->departed, database_set_has(&changes->sharded, record->database)
                                                ? record->slot
                                                : SLOT_ANCHOR);
}

/* Adds the changes of one group of log records. */
static void records_add(struct diverged_changes *changes, const struct diverged_group *group,
                        int64_t time_ms) {
    struct diverged_change change = {
        .time_ms = time_ms,
        .transaction = group->transaction.length == 0 ? DIVERGED_NONE : changes->bytes.length};
    buffer_append_span(&changes->bytes, group->transaction);
    struct span rest = group->records;
    struct effect_record record;
    for (struct span before = rest; effect_read(&rest, &record) == EFFECT_READ_DONE;
         before = rest) {
        const struct effect *effect = &record.effect;
        follow_note(changes, effect);
        if (!effect_changes_data(effect->kind) || is_cleanup(changes, &record)) {
            continue;
        }
        if (effect_is_of_library(effect->kind)) {
            diverged_libraries_add(&changes->libraries, effect, time_ms);
        }
        changes->has_swap |= effect->kind == EFFECT_DATABASE_SWAP;
        changes->flushes += effect->kind == EFFECT_DATABASE_FLUSH;
        change.may_migrate = diverged_group_may_migrate(group, effect);
        change_add(changes, span_of(before.bytes, before.length - rest.length), change);
    }
}

bool diverged_changes_add(struct diverged_changes *changes, const struct diverged_frame *frame,
                          struct buffer *report) {
    struct span content = frame->content;
    for (struct diverged_group group; diverged_group_take(&content, &group);) {
        if (changes->begin_ms == INT64_MAX &&
            (group.changes_data || group.transaction.length != 0)) {
            changes->begin_ms = frame->time_ms;
        }
        diverged_transactions_observe(&changes->transactions, &group, ORIGIN_FILES);
        records_add(changes, &group, frame->time_ms);
    }
    if (content.length > 0) {
        buffer_append_string(report, "the divergence files contain a corrupt record batch");
    }
    return content.length == 0;
}

void diverged_changes_add_evidence(struct diverged_changes *changes, struct span content) {
    for (struct diverged_group group; diverged_group_take(&content, &group);) {
        diverged_transactions_observe(&changes->transactions, &group, ORIGIN_OTHER_FILES);
    }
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
        changes->keys[i].next = DIVERGED_NONE;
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
        if (record.slot == EFFECT_NODE_SLOT) {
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
    changes->steps[changes->steps_count] = *step;
    changes->steps[changes->steps_count].before = key->steps;
    key->steps = changes->steps_count++;
}

/* Returns a step with the time and transaction of a change. */
static struct diverged_step step_of(const struct diverged_changes *changes, size_t index) {
    const struct diverged_change *change = &changes->changes[index];
    struct diverged_step step = {
        .change = index, .other = DIVERGED_NONE, .time_ms = change->time_ms};
    if (change->transaction != DIVERGED_NONE) {
        step.transaction = diverged_transactions_find(
            &changes->transactions,
            span_of(changes->bytes.bytes + change->transaction, PROMISE_ID_BYTES));
    }
    return step;
}

/* Adds a deletion for each key of the database that the files name. */
static void flush_add(struct diverged_changes *changes, uint64_t database,
                      struct diverged_step step) {
    step.change = DIVERGED_NONE;
    step.is_whole = true;
    for (step.key = 0; step.key < changes->keys_count; step.key++) {
        if (changes->keys[step.key].database == database) {
            step_add(changes, &step);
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
    changes->places = memory_realloc(changes->places, (changes->keys_count + 1) * sizeof(size_t));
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

/* Adds the step of a change to one key, or of a rename. */
static void write_add(struct diverged_changes *changes, const struct effect_record *record,
                      struct diverged_step step) {
    const struct effect *effect = &record->effect;
    step.key = diverged_find(changes, record->database, record->key);
    step.is_whole = is_whole(effect);
    step.keeps_expiry = effect->kind == EFFECT_JSON_PUT;
    if (effect->kind == EFFECT_KEY_MOVE) {
        step.other = diverged_find(changes, (uint32_t)effect->number, effect->field);
        group_join(changes, step.key, step.other);
    }
    struct diverged_entry *key = &changes->keys[step.key];
    const bool may_migrate = changes->changes[step.change].may_migrate;
    key->begins_like_copy |= key->effects == 0 && may_migrate;
    key->is_from_client |= !may_migrate;
    key->changes_field_expiry |= effect->kind == EFFECT_FIELD_EXPIRE_AT;
    step_add(changes, &step);
}

/* Marks the keys of the steps from `first` on, if their database has been swapped. */
static void mark_swapped(struct diverged_changes *changes, size_t first, const bool *swapped) {
    for (size_t i = first; i < changes->steps_count; i++) {
        const size_t keys[] = {changes->steps[i].key, changes->steps[i].other};
        for (int j = 0; j < 2 && keys[j] != DIVERGED_NONE; j++) {
            struct diverged_entry *key = &changes->keys[keys[j]];
            key->follows_swap |= swapped[key->database % STORE_DATABASES_MAX];
        }
    }
}

/* Turns the changes into steps of their keys. */
static void steps_make(struct diverged_changes *changes) {
    bool *swapped = memory_alloc_zeroed(STORE_DATABASES_MAX * sizeof(bool));
    for (size_t i = 0; i < changes->changes_count; i++) {
        const struct effect_record record = diverged_record(changes, i);
        const uint64_t number = (uint64_t)record.effect.number;
        const size_t first = changes->steps_count;
        if (record.effect.kind == EFFECT_DATABASE_FLUSH) {
            flush_add(changes, number, step_of(changes, i));
        } else if (record.effect.kind == EFFECT_DATABASE_SWAP) {
            swapped[(number >> DIVERGED_SWAP_SHIFT) % STORE_DATABASES_MAX] = true;
            swapped[number % STORE_DATABASES_MAX] = true;
        } else if (record.slot != EFFECT_NODE_SLOT) {
            write_add(changes, &record, step_of(changes, i));
        }
        mark_swapped(changes, first, swapped);
    }
    memory_free(swapped);
}

void diverged_changes_finish(struct diverged_changes *changes) {
    diverged_transactions_finish(&changes->transactions);
    keys_make(changes);
    places_make(changes);
    steps_make(changes);
    for (size_t i = 0; i < changes->keys_count; i++) {
        struct diverged_entry *key = &changes->keys[i];
        key->group = group_of(changes, i);
        struct diverged_entry *first = &changes->keys[key->group];
        first->group_keys++;
        if (key != first) {
            key->next = first->next;
            first->next = i;
        }
    }
}

void diverged_changes_route(struct diverged_changes *changes, const struct database_set *sharded) {
    for (size_t i = 0; i < changes->keys_count; i++) {
        if (!database_set_has(sharded, changes->keys[i].database)) {
            changes->keys[i].slot = SLOT_ANCHOR;
        }
    }
    places_make(changes);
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
        .choice = found->choice,
    };
}
