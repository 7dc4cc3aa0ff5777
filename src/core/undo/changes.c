#include "core/undo/changes.h"

#include "base/hash/hash.h"
#include "base/memory.h"
#include "core/commands/key_tally.h"
#include "core/oplog/segments.h"
#include "core/undo/log_time.h"

#include <stdlib.h>

#define MINUTE_MS 60000

struct reading {
    struct buffer notes;   /* of struct changes_note */
    struct buffer minutes; /* of struct changes_minute, in the order of time */
    uint64_t notes_dropped;
    struct buffer wanted; /* sorted uint64_t checksums of changes_wish.transactions */
    struct key_changes key_changes;
    struct changes_minute sums; /* of the frame that is being read */

    /* Of the group that is being read. */
    uint64_t position;
    struct key_tally keys;
    bool has_flush;
    size_t group_notes;
    bool has_transaction;
    struct promise_id transaction;
};

/* ---- notes ---- */

static struct changes_note *notes_of(const struct reading *reading, size_t *count) {
    *count = reading->notes.length / sizeof(struct changes_note);
    return (void *)reading->notes.bytes;
}

/* The texts are one allocation, which begins with the command. */
static void own_texts(struct note_change *change) {
    struct span *texts[] = {&change->command, &change->arguments, &change->client, &change->name,
                            &change->user};
    const size_t count = sizeof(texts) / sizeof(texts[0]);
    size_t length = 1;
    for (size_t i = 0; i < count; i++) {
        length += texts[i]->length;
    }
    char *place = memory_alloc(length);
    for (size_t i = 0; i < count; i++) {
        texts[i]->bytes = memcpy(place, texts[i]->bytes, texts[i]->length);
        place += texts[i]->length;
    }
}

static void free_texts(const struct changes_note *notes, size_t count) {
    for (size_t i = 0; i < count; i++) {
        memory_free((void *)notes[i].change.command.bytes);
    }
}

/* Whether the note records a deletion in a few large values, or a change of functions. */
static bool is_small(const struct note_change *change) {
    return change->keys <= NOTE_KEYS_MIN &&
           (span_is(change->command, "del") || span_is(change->command, "unlink") ||
            span_is(change->command, "function") ||
            span_starts_with(change->command, span_of_string("JSON.")));
}

/* Drops the oldest notes, or only those of small changes, until CHANGES_NOTES_MAX are left. */
static void drop_notes(struct reading *reading, bool only_small) {
    size_t count = 0;
    size_t dropped = 0;
    struct changes_note *notes = notes_of(reading, &count);
    for (size_t i = 0; i < count; i++) {
        if (count - dropped > CHANGES_NOTES_MAX &&
            (!only_small || notes[i].is_part || is_small(&notes[i].change))) {
            free_texts(&notes[i], 1);
            dropped++;
        } else {
            notes[i - dropped] = notes[i];
        }
    }
    reading->notes.length -= dropped * sizeof(*notes);
    reading->notes_dropped += dropped;
}

/* Drops the oldest notes and minutes of a list that has grown beyond so many times its maximum. */
static void drop_oldest(struct reading *reading, size_t factor) {
    if (reading->notes.length > factor * CHANGES_NOTES_MAX * sizeof(struct changes_note)) {
        drop_notes(reading, true);
        drop_notes(reading, false);
    }
    const size_t kept_bytes = CHANGES_MINUTES_MAX * sizeof(struct changes_minute);
    if (reading->minutes.length > factor * kept_bytes) {
        buffer_consume(&reading->minutes, reading->minutes.length - kept_bytes);
    }
}

/* Lists a note of the current group, with a copy of its texts. */
static void keep_note(struct reading *reading, struct changes_note note) {
    note.position = reading->position;
    own_texts(&note.change);
    buffer_append(&reading->notes, &note, sizeof(note));
    reading->group_notes++;
}

/* Keeps a change note. The note of a flush also tells how many keys the flush has removed. */
static void take_note(struct reading *reading, const struct effect *effect, int64_t time_ms) {
    struct note note;
    if (!note_read(effect, &note) || (note.kind != NOTE_CHANGE && note.kind != NOTE_PART)) {
        return;
    }
    if (reading->has_flush && note.kind == NOTE_CHANGE && !is_small(&note.change)) {
        reading->sums.removed += note.change.keys;
        reading->has_flush = false;
    }
    keep_note(reading, (struct changes_note){.time_ms = time_ms,
                                             .change = note.change,
                                             .is_part = note.kind == NOTE_PART});
}

/* ---- cross-shard transactions ---- */

/* Orders the checksums of transaction IDs. */
static int compare_checksums(const void *one, const void *other) {
    return memcmp(one, other, sizeof(uint64_t));
}

/* Indexes the comma-separated IDs for is_wanted(). */
static void want_transactions(struct reading *reading, struct span ids) {
    if (ids.length == 0) {
        return;
    }
    for (bool has_more = true; has_more;) {
        struct span id = ids;
        has_more = span_take_until(&ids, ',', &id);
        buffer_append(&reading->wanted, &(uint64_t){checksum_bytes(id)}, sizeof(uint64_t));
    }
    qsort(reading->wanted.bytes, reading->wanted.length / sizeof(uint64_t), sizeof(uint64_t),
          compare_checksums);
}

/* Whether the caller has asked for the current group's transaction. */
static bool is_wanted(const struct reading *reading) {
    if (reading->wanted.length == 0) {
        return false;
    }
    struct buffer id = BUFFER_EMPTY;
    promise_id_format(&reading->transaction, &id);
    const uint64_t checksum = checksum_bytes(buffer_span(&id));
    buffer_free(&id);
    return bsearch(&checksum, reading->wanted.bytes, reading->wanted.length / sizeof(checksum),
                   sizeof(checksum), compare_checksums) != NULL;
}

/* Remembers the transaction if the effect logs its decision or ends its prepared part. */
static void take_record(struct reading *reading, const struct effect *effect) {
    enum record_kind kind;
    struct promise_id id;
    if (promise_name_read(effect->field, &kind, &id) &&
        kind == (effect->kind == EFFECT_RECORD_PUT ? RECORD_DECISION : RECORD_PART)) {
        reading->has_transaction = true;
        reading->transaction = id;
    }
}

/* Labels the group's notes with its transaction. A wanted part without a note gets one first. */
static void end_part(struct reading *reading, struct key_counts counts, int64_t time_ms) {
    const uint64_t keys = counts.written + counts.removed;
    if (reading->group_notes == 0 && keys > 0 && is_wanted(reading)) {
        const struct span none = span_of_string("");
        keep_note(reading, (struct changes_note){.time_ms = time_ms,
                                                 .change = {none, none, none, none, none, keys},
                                                 .is_part = true});
    }
    size_t count = 0;
    struct changes_note *notes = notes_of(reading, &count);
    for (size_t i = count - reading->group_notes; i < count; i++) {
        notes[i].has_transaction = true;
        notes[i].transaction = reading->transaction;
    }
}

/* ---- sums ---- */

/* Finds the minute, or makes it. It is the last one, unless the clock went back. */
static struct changes_minute *minute_at(struct reading *reading, int64_t time_ms) {
    const int64_t begin_ms = time_ms - time_ms % MINUTE_MS;
    const size_t count = reading->minutes.length / sizeof(struct changes_minute);
    buffer_reserve(&reading->minutes, sizeof(struct changes_minute));
    struct changes_minute *minutes = (void *)reading->minutes.bytes;
    size_t i = count;
    while (i > 0 && minutes[i - 1].begin_ms > begin_ms) {
        i--;
    }
    if (i > 0 && minutes[i - 1].begin_ms == begin_ms) {
        return &minutes[i - 1];
    }
    memmove(&minutes[i + 1], &minutes[i], (count - i) * sizeof(*minutes));
    buffer_commit(&reading->minutes, sizeof(*minutes));
    minutes[i] = (struct changes_minute){.begin_ms = begin_ms};
    return &minutes[i];
}

static void add_sums(struct reading *reading, int64_t time_ms) {
    const struct changes_minute *sums = &reading->sums;
    if ((sums->written | sums->removed | sums->expired | sums->evicted) != 0) {
        struct changes_minute *minute = minute_at(reading, time_ms);
        minute->written += sums->written;
        minute->removed += sums->removed;
        minute->expired += sums->expired;
        minute->evicted += sums->evicted;
    }
    reading->sums = (struct changes_minute){0};
}

/* The log does not say that an element was the last one of its key. So such a key counts as
 * written. */
static void count_key(struct reading *reading, const struct effect_record *record) {
    const struct effect *effect = &record->effect;
    const bool is_deleted = effect->kind == EFFECT_KEY_DELETE;
    const bool is_moved = effect->kind == EFFECT_KEY_MOVE;
    if (event_is_unasked(effect->event)) {
        reading->sums.evicted += effect->event == EVENT_EVICTED_ID;
        reading->sums.expired += effect->event != EVENT_EVICTED_ID && is_deleted;
        return;
    }
    key_tally_add(&reading->keys, hash_bytes(record->key, reading->position) + record->database,
                  is_deleted || is_moved);
    if (is_moved) {
        key_tally_add(&reading->keys,
                      hash_bytes(effect->field, reading->position) + (uint64_t)effect->number,
                      false);
    }
}

/* Adds the keys of the group that was read to the sums, and to the changes of keys. */
static void end_group(struct reading *reading, int64_t time_ms) {
    key_changes_end_group(&reading->key_changes);
    const struct key_counts counts = key_tally_count(&reading->keys);
    reading->sums.written += counts.written;
    reading->sums.removed += counts.removed;
    if (reading->has_transaction) {
        end_part(reading, counts, time_ms);
    }
    key_tally_clear(&reading->keys);
    reading->has_transaction = false;
    reading->group_notes = 0;
    reading->has_flush = false;
}

/* ---- the pass ---- */

/* Reads the effects of a frame, group by group. False: the frame is damaged. */
static bool read_frame(struct reading *reading, const struct oplog_frame *frame,
                       struct buffer *report) {
    struct span rest = frame->content;
    struct effect_record record;
    enum effect_read_status status;
    reading->position = frame->position;
    for (size_t offset = 0; (status = effect_read(&rest, &record)) == EFFECT_READ_DONE;
         offset = frame->content.length - rest.length) {
        if (!record.is_joined && offset != 0) {
            end_group(reading, frame->time_ms);
            reading->position = frame->position + OPLOG_FRAME_HEADER_BYTES + offset;
        }
        if (reading->key_changes.wish.choice != NULL) {
            key_changes_add(&reading->key_changes, frame->time_ms, &record, reading->position);
        }
        if (record.slot == EFFECT_NODE_SLOT) {
            reading->has_flush |= record.effect.kind == EFFECT_DATABASE_FLUSH;
            take_note(reading, &record.effect, frame->time_ms);
        } else if (effect_is_of_record(record.effect.kind)) {
            take_record(reading, &record.effect);
        } else if (effect_changes_data(record.effect.kind)) {
            count_key(reading, &record);
        }
    }
    end_group(reading, frame->time_ms);
    add_sums(reading, frame->time_ms);
    drop_oldest(reading, 2);
    if (status != EFFECT_READ_END) {
        buffer_format(report, "corrupt record batch at WAL offset %llu",
                      (unsigned long long)frame->position);
    }
    return status == EFFECT_READ_END;
}

/* Whether the server has removed the segment that had the position. */
static bool was_trimmed(const struct disk *log, uint64_t position) {
    struct segments segments = SEGMENTS_EMPTY;
    const bool is_gone = segments_read(&segments, log) == 0 && segments.count > 0 &&
                         segments.found[0].name.first > position;
    segments_free(&segments);
    return is_gone;
}

/* Where segments are trimmed ahead of the cursor, it goes on with the oldest one that is left.
 * Frames after the first wanted one count whatever their time, as the clock may have been set
 * back. */
static bool read_frames(struct reading *reading, const struct log_cursor_plan *plan) {
    const size_t reported = plan->report->length;
    bool has_begun = false;
    for (;;) {
        struct log_cursor cursor;
        struct oplog_frame frame;
        bool is_sound = true;
        log_cursor_open(&cursor, plan);
        while (is_sound && log_cursor_next(&cursor, &frame)) {
            has_begun |= frame.time_ms >= plan->since_ms;
            is_sound = !has_begun || read_frame(reading, &frame, plan->report);
        }
        if (log_cursor_close(&cursor)) {
            return is_sound;
        }
        if (!was_trimmed(plan->log, cursor.position)) {
            return false;
        }
        plan->report->length = reported;
    }
}

bool changes_read(const struct past_files *files, const struct changes_wish *wish,
                  const struct past_pace *pace, struct changes *changes, struct buffer *report) {
    struct reading reading = {.key_changes = {.wish = wish->keys}};
    want_transactions(&reading, wish->transactions);
    const bool is_read = read_frames(&reading, &(struct log_cursor_plan){.log = files->log,
                                                                         .to = files->log_end,
                                                                         .since_ms = wish->since_ms,
                                                                         .pace = pace,
                                                                         .report = report});
    key_tally_free(&reading.keys);
    buffer_free(&reading.wanted);
    drop_oldest(&reading, 1);
    *changes = (struct changes){
        .notes_dropped = reading.notes_dropped,
        .minutes = (void *)reading.minutes.bytes,
        .minutes_count = reading.minutes.length / sizeof(struct changes_minute),
        .keys = reading.key_changes,
    };
    changes->notes = notes_of(&reading, &changes->notes_count);
    if (!is_read) {
        changes_free(changes);
    }
    return is_read;
}

void changes_free(struct changes *changes) {
    free_texts(changes->notes, changes->notes_count);
    memory_free(changes->notes);
    memory_free(changes->minutes);
    key_changes_free(&changes->keys);
    *changes = (struct changes){.notes = NULL};
}
