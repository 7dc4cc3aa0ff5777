#include "base/memory.h"
#include "core/commands/log_export.h"
#include "tools/diverged_parts.h"

#include <stdlib.h>

/* ---- the primary's log ---- */

static void write_seen(struct diverged_changes *changes, size_t index, int64_t time_ms) {
    if (index != DIVERGED_NONE) {
        struct diverged_seen *seen = &changes->keys[index].seen;
        seen->is_written = true;
        seen->written_ms = time_ms > seen->written_ms ? time_ms : seen->written_ms;
    }
}

static void database_seen(struct diverged_changes *changes, uint64_t database, int64_t time_ms) {
    for (size_t i = 0; i < changes->keys_count; i++) {
        if (changes->keys[i].database == database) {
            write_seen(changes, i, time_ms);
        }
    }
}

/* False: it says nothing of a move of the key's slot. */
static bool move_seen(struct diverged_changes *changes, const struct effect_record *record,
                      const struct diverged_frame *frame) {
    bool arrives = frame->is_elsewhere && record->effect.kind == EFFECT_VALUE_RESTORE;
    bool leaves = record->effect.kind == EFFECT_KEY_DELETE;
    size_t index =
        arrives || leaves ? diverged_find(changes, record->database, record->key) : DIVERGED_NONE;
    if (index != DIVERGED_NONE) {
        struct diverged_entry *key = &changes->keys[index];
        key->arrivals += arrives;
        key->departures += leaves;
        key->deletions += leaves && !frame->is_elsewhere;
        key->moved_ms = frame->time_ms > key->moved_ms ? frame->time_ms : key->moved_ms;
    }
    return arrives || leaves;
}

static void effect_seen(struct diverged_changes *changes, const struct effect_record *record,
                        const struct diverged_frame *frame) {
    const struct effect *effect = &record->effect;
    uint64_t number = (uint64_t)effect->number;
    int64_t time_ms = frame->time_ms;
    if (move_seen(changes, record, frame)) {
        return;
    }
    switch (effect->kind) {
    case EFFECT_DATABASE_FLUSH:
        database_seen(changes, number, time_ms);
        break;
    case EFFECT_DATABASE_SWAP:
        database_seen(changes, number >> 32, time_ms);
        database_seen(changes, number & UINT32_MAX, time_ms);
        break;
    case EFFECT_SLOT_DIGEST:
    case EFFECT_MESSAGE:
    case EFFECT_LIBRARY_PUT:
    case EFFECT_LIBRARY_DELETE:
    case EFFECT_RECORD_PUT:
    case EFFECT_RECORD_DELETE:
        break;
    case EFFECT_KEY_MOVE:
        write_seen(changes, diverged_find(changes, (uint32_t)number, effect->field), time_ms);
        write_seen(changes, diverged_find(changes, record->database, record->key), time_ms);
        break;
    default:
        write_seen(changes, diverged_find(changes, record->database, record->key), time_ms);
        break;
    }
}

bool diverged_changes_seen(struct diverged_changes *changes, const struct diverged_frame *frame,
                           struct buffer *report) {
    struct span content = frame->content;
    struct effect_record record;
    enum effect_read_status status;
    while ((status = effect_read(&content, &record)) == EFFECT_READ_DONE) {
        effect_seen(changes, &record, frame);
    }
    if (status == EFFECT_READ_DAMAGED) {
        buffer_append_string(report, "the primary's WAL contains a corrupt record batch");
    }
    return status == EFFECT_READ_END;
}

/* ---- choosing ---- */

/* As often as it came to another primary it was deleted where it had been: nobody wrote it. */
static bool has_only_moved(const struct diverged_entry *key) {
    return key->arrivals == key->departures && (key->arrivals == 0 || key->deletions > 0);
}

static int64_t later(int64_t one, int64_t other) {
    return one > other ? one : other;
}

static void group_add_seen(struct diverged_seen *group, const struct diverged_entry *key) {
    bool was_moved = has_only_moved(key);
    int64_t written_ms = was_moved ? 0 : key->moved_ms;
    group->is_written |= key->seen.is_written || !was_moved;
    group->written_ms = later(group->written_ms, later(written_ms, key->seen.written_ms));
    group->time_ms = later(group->time_ms, key->seen.time_ms);
    group->held = group->held == DIVERGED_UNWRITTEN ? key->seen.held : group->held;
}

static enum diverged_choice choice_of(const struct diverged_entry *key,
                                      const struct diverged_seen *group, bool by_time) {
    if (group->held != DIVERGED_UNWRITTEN || !group->is_written) {
        return group->held;
    }
    if (!by_time) {
        return DIVERGED_WRITTEN;
    }
    if (group->time_ms <= group->written_ms) {
        return DIVERGED_OLDER;
    }
    return key->group_keys > 1 || key->whole == DIVERGED_NONE ? DIVERGED_PARTIAL : DIVERGED_NEWER;
}

void diverged_changes_hold(struct diverged_changes *changes, size_t index,
                           enum diverged_choice why) {
    ASSERT(index < changes->keys_count);
    changes->keys[index].seen.held = why;
}

void diverged_changes_hold_apart(struct diverged_changes *changes) {
    for (size_t i = 0; i < changes->keys_count; i++) {
        struct diverged_entry *key = &changes->keys[i];
        if (key->slot != changes->keys[key->group].slot) {
            key->seen.held = DIVERGED_APART;
        }
    }
}

/* These keys, with all of their groups; NULL: all. */
static void choose(struct diverged_changes *changes, const size_t *keys, size_t count,
                   bool by_time) {
    for (size_t i = 0; i < count; i++) {
        changes->keys[keys == NULL ? i : keys[i]].of_group = (struct diverged_seen){0};
    }
    for (size_t i = 0; i < count; i++) {
        const struct diverged_entry *key = &changes->keys[keys == NULL ? i : keys[i]];
        group_add_seen(&changes->keys[key->group].of_group, key);
    }
    for (size_t i = 0; i < count; i++) {
        struct diverged_entry *key = &changes->keys[keys == NULL ? i : keys[i]];
        const struct diverged_entry *group = &changes->keys[key->group];
        if (!key->is_settled) {
            key->choice = choice_of(group, &group->of_group, by_time);
        }
    }
}

void diverged_changes_choose(struct diverged_changes *changes, bool by_time) {
    choose(changes, NULL, changes->keys_count, by_time);
}

void diverged_changes_choose_batch(struct diverged_changes *changes,
                                   const struct diverged_batch *batch, bool by_time) {
    choose(changes, batch->keys, batch->count, by_time);
}

static bool goes(const struct diverged_entry *key) {
    return key->choice == DIVERGED_UNWRITTEN || key->choice == DIVERGED_NEWER;
}

/* ---- batches ---- */

static int index_compare(const void *a, const void *b) {
    const size_t *one = a;
    const size_t *other = b;
    return *one < *other ? -1 : *one > *other;
}

/* A group comes whole with its first key. */
static void group_add(const struct diverged_changes *changes, size_t group,
                      struct diverged_batch *batch, size_t *bytes) {
    for (size_t i = group; i < changes->keys_count; i++) {
        if (changes->keys[i].group == group) {
            batch->keys = memory_realloc(batch->keys, (batch->count + 1) * sizeof(size_t));
            batch->keys[batch->count++] = i;
            *bytes += changes->keys[i].bytes;
        }
        if (changes->keys[group].group_keys == 1) {
            break;
        }
    }
}

static bool is_full(const struct diverged_changes *changes, size_t first, size_t place,
                    enum diverged_extent extent, const struct diverged_batch *batch) {
    const struct diverged_entry *keys = changes->keys;
    switch (extent) {
    case DIVERGED_MANY:
        return false;
    case DIVERGED_ONE_SLOT:
        return keys[changes->places[place]].slot != keys[changes->places[first]].slot;
    case DIVERGED_ONE_GROUP:
        break;
    }
    return batch->groups == 1;
}

void diverged_changes_batch(const struct diverged_changes *changes, size_t place,
                            enum diverged_extent extent, struct diverged_batch *batch) {
    *batch = (struct diverged_batch){.keys = NULL};
    size_t bytes = 0;
    size_t first = place;
    for (; place < changes->keys_count && batch->count < DIVERGED_BATCH_KEYS &&
           bytes < DIVERGED_BATCH_BYTES && !is_full(changes, first, place, extent, batch);
         place++) {
        size_t key = changes->places[place];
        if (changes->keys[key].group == key && goes(&changes->keys[key])) {
            group_add(changes, key, batch, &bytes);
            batch->groups++;
        }
    }
    batch->next = place;
    if (batch->count > 0) {
        qsort(batch->keys, batch->count, sizeof(batch->keys[0]), index_compare);
    }
}

void diverged_changes_settle(struct diverged_changes *changes, const struct diverged_batch *batch) {
    for (size_t i = 0; i < batch->count; i++) {
        changes->keys[batch->keys[i]].is_settled = true;
    }
}

void diverged_batch_free(struct diverged_batch *batch) {
    memory_free(batch->keys);
    *batch = (struct diverged_batch){.keys = NULL};
}

static bool step_goes(const struct diverged_entry *key, size_t step) {
    return goes(key) && (key->choice != DIVERGED_NEWER || step >= key->whole);
}

/* The steps of the batch that go, in the order of the files. The caller frees them. */
static size_t *steps_collect(const struct diverged_changes *changes,
                             const struct diverged_batch *batch, size_t *count) {
    size_t effects = 0;
    for (size_t i = 0; i < batch->count; i++) {
        effects += changes->keys[batch->keys[i]].effects;
    }
    size_t *steps = memory_alloc((effects + 1) * sizeof(size_t));
    *count = 0;
    for (size_t i = 0; i < batch->count; i++) {
        const struct diverged_entry *key = &changes->keys[batch->keys[i]];
        for (size_t at = key->steps; at != DIVERGED_NONE; at = changes->steps[at].before) {
            steps[*count] = at;
            *count += step_goes(key, at);
        }
    }
    qsort(steps, *count, sizeof(steps[0]), index_compare);
    return steps;
}

uint64_t diverged_changes_commands(const struct diverged_changes *changes,
                                   const struct diverged_batch *batch, struct buffer *commands) {
    struct log_export export = {.database = LOG_EXPORT_NO_DATABASE};
    size_t count;
    size_t *steps = steps_collect(changes, batch, &count);
    for (size_t i = 0; i < count; i++) {
        const struct diverged_step *step = &changes->steps[steps[i]];
        const struct diverged_entry *key = &changes->keys[step->key];
        struct effect_record record = {
            .effect = {.kind = EFFECT_KEY_DELETE},
            .key = key->key,
            .database = key->database,
        };
        if (step->change != DIVERGED_NONE) {
            record = diverged_record(changes, step->change);
        }
        log_export_commands(&export, &record, commands);
    }
    memory_free(steps);
    return count;
}
