#include "node/undo/undo_status.h"

#include "base/logger.h"
#include "base/logger_style.h"
#include "core/store/index_catalog.h"
#include "core/store/slot_text.h"
#include "core/undo/open_parts.h"

#define NOTE_FIELDS 8
#define MINUTE_FIELDS 5
#define KEY_CHANGE_FIELDS 7
#define SAMPLE_FIELDS 3

static const char *const kind_names[] = {
    [UNDO_HISTORY] = "history", [UNDO_FIND] = "find",     [UNDO_DIFF] = "diff",
    [UNDO_APPLY] = "apply",     [UNDO_EXPORT] = "export", [UNDO_MARKS] = "marks"};
static const char *const state_names[] = {[UNDO_RECEIVING] = "receiving",
                                          [UNDO_RUNNING] = "running",
                                          [UNDO_SENDING] = "sending",
                                          [UNDO_DONE] = "done",
                                          [UNDO_FAILED] = "failed"};
static const char *const difference_names[DIFFERENCE_KINDS] = {
    [DIFFERENCE_MISSING] = "missing", [DIFFERENCE_CHANGED] = "changed",
    [DIFFERENCE_ADDED] = "added",     [DIFFERENCE_EXPIRED] = "expired",
    [DIFFERENCE_NO_ROOM] = "no_room", [DIFFERENCE_KEPT] = "kept",
    [DIFFERENCE_LOST] = "lost"};

/* A map whose pairs are counted as they are written. */
struct fields {
    struct reply *reply;
    size_t count;
};

/* Writes the name. Answers the reply, to which the caller writes the value. */
static struct reply *field(struct fields *fields, const char *name) {
    fields->count++;
    reply_bulk_string(fields->reply, name);
    return fields->reply;
}

static void reply_samples(struct reply *reply, const struct undo_job *job) {
    const struct reply_mark mark = reply_mark_here(reply);
    size_t count = 0;
    for (size_t kind = 0; kind < DIFFERENCE_KINDS; kind++) {
        for (uint32_t i = 0; i < job->samples_counts[kind]; i++, count++) {
            const struct undo_sample *sample = &job->samples[kind][i];
            reply_array(reply, SAMPLE_FIELDS);
            reply_bulk_string(reply, difference_names[kind]);
            reply_integer(reply, sample->database);
            reply_bulk(reply, span_of(sample->key, sample->length));
        }
    }
    reply_array_at(reply, mark, count);
}

/* Writes database and name of the kept keys whose earlier content is lost, once the job is done. */
static void reply_lost_keys(struct reply *reply, const struct undo_job *job) {
    const struct undo_sample *keys = (const void *)job->lost_keys.bytes;
    const size_t count = job->state == UNDO_DONE ? job->lost_keys.length / sizeof(*keys) : 0;
    reply_array(reply, count);
    for (size_t i = 0; i < count; i++) {
        reply_array(reply, 2);
        reply_integer(reply, keys[i].database);
        reply_bulk(reply, span_of(keys[i].key, keys[i].length));
    }
}

/* Writes the NOTE_FIELDS elements of a note. */
static void reply_note_fields(struct reply *reply, const struct changes_note *note) {
    reply_integer(reply, note->time_ms);
    reply_integer(reply, (int64_t)note->position);
    reply_bulk(reply, note->change.command);
    reply_bulk(reply, note->change.arguments);
    reply_bulk(reply, note->change.client);
    reply_bulk(reply, note->change.name);
    reply_bulk(reply, note->change.user);
    reply_integer(reply, (int64_t)note->change.keys);
}

/* Lists the changes that are large on this shard alone. */
static void reply_notes(struct reply *reply, const struct changes *changes) {
    const struct reply_mark mark = reply_mark_here(reply);
    size_t count = 0;
    for (size_t i = 0; i < changes->notes_count; i++) {
        if (!changes->notes[i].is_part) {
            reply_array(reply, NOTE_FIELDS);
            reply_note_fields(reply, &changes->notes[i]);
            count++;
        }
    }
    reply_array_at(reply, mark, count);
}

/* Lists the notes of cross-shard transactions, large or not, each with its transaction's ID. */
static void reply_parts(struct reply *reply, const struct changes *changes) {
    const struct reply_mark mark = reply_mark_here(reply);
    size_t count = 0;
    for (size_t i = 0; i < changes->notes_count; i++) {
        if (changes->notes[i].has_transaction) {
            struct buffer id = BUFFER_EMPTY;
            promise_id_format(&changes->notes[i].transaction, &id);
            reply_array(reply, NOTE_FIELDS + 1);
            reply_note_fields(reply, &changes->notes[i]);
            reply_bulk(reply, buffer_span(&id));
            buffer_free(&id);
            count++;
        }
    }
    reply_array_at(reply, mark, count);
}

static void reply_minutes(struct reply *reply, const struct changes *changes) {
    reply_array(reply, changes->minutes_count);
    for (size_t i = 0; i < changes->minutes_count; i++) {
        const struct changes_minute *minute = &changes->minutes[i];
        reply_array(reply, MINUTE_FIELDS);
        reply_integer(reply, minute->begin_ms);
        reply_integer(reply, (int64_t)minute->written);
        reply_integer(reply, (int64_t)minute->removed);
        reply_integer(reply, (int64_t)minute->expired);
        reply_integer(reply, (int64_t)minute->evicted);
    }
}

/* Writes the changes of the chosen keys, oldest first. A flush or a swap has a null as its key. */
static void reply_key_changes(struct reply *reply, const struct key_changes *changes) {
    reply_array(reply, key_changes_count(changes));
    for (size_t i = 0; i < key_changes_count(changes); i++) {
        const struct key_change *change = key_changes_at(changes, i);
        reply_array(reply, KEY_CHANGE_FIELDS);
        reply_integer(reply, change->time_ms);
        reply_integer(reply, (int64_t)change->position);
        reply_integer(reply, change->database);
        if (change->has_key) {
            reply_bulk(reply, buffer_span(&change->key));
        } else {
            reply_null(reply);
        }
        reply_bulk_string(reply, change->event == EVENT_NONE ? "" : event_name(change->event));
        reply_bulk(reply, buffer_span(&change->text));
        reply_integer(reply, (int64_t)change->effects);
    }
}

/* Writes name and source of each library. */
static void reply_libraries(struct reply *reply, const struct libraries *libraries) {
    reply_array(reply, libraries->count);
    LIST_FOR_EACH(link, &libraries->list) {
        const struct library *library = LIST_ENTRY(link, const struct library, link);
        reply_array(reply, 2);
        reply_bulk(reply, library->name);
        reply_bulk(reply, library->source);
    }
}

/* Writes database, name and source of each index definition. */
static void reply_indexes(struct reply *reply, struct span catalog) {
    const struct reply_mark mark = reply_mark_here(reply);
    size_t count = 0;
    for (struct catalog_item item; catalog_read(&catalog, &item); count++) {
        reply_array(reply, 3);
        reply_integer(reply, item.database);
        reply_bulk(reply, item.name);
        reply_bulk(reply, item.source);
    }
    reply_array_at(reply, mark, count);
}

/* Writes the node's index definitions as they are now, if the finished job has some to compare. */
static void reply_current_indexes(struct reply *reply, const struct undo_job *job) {
    struct buffer catalog = BUFFER_EMPTY;
    if (job->state == UNDO_DONE && job->catalog.length > 0) {
        index_catalog_write(keyspace_catalog(job->server->node.keyspace), &catalog);
    }
    reply_indexes(reply, buffer_span(&catalog));
    buffer_free(&catalog);
}

/* Writes id and slots of each transaction over shards that was open at the moment. */
static void reply_open_parts(struct reply *reply, struct span lines) {
    const struct reply_mark mark = reply_mark_here(reply);
    struct span id;
    struct span slots;
    size_t count = 0;
    for (; open_parts_next(&lines, &id, &slots); count++) {
        reply_array(reply, 2);
        reply_bulk(reply, id);
        reply_bulk(reply, slots);
    }
    reply_array_at(reply, mark, count);
}

void undo_status_reply(const struct undo_job *job, struct reply *reply) {
    const struct reply_mark mark = reply_mark_here(reply);
    struct fields fields = {.reply = reply};
    reply_integer(field(&fields, "id"), (int64_t)job->id);
    reply_bulk_string(field(&fields, "kind"), kind_names[job->request.kind]);
    reply_bulk_string(field(&fields, "state"), state_names[job->state]);
    reply_bulk(field(&fields, "error"), buffer_span(&job->error));
    reply_integer(field(&fields, "slots_done"), job->slots_done);
    reply_integer(field(&fields, "slots_total"), job->slots_total);
    reply_integer(field(&fields, "position"), job->position);
    slot_text_reply(field(&fields, "slots"), &job->slots_then);
    slot_text_reply(field(&fields, "left"), &job->left);
    for (size_t kind = 0; kind < DIFFERENCE_KINDS; kind++) {
        reply_integer(field(&fields, difference_names[kind]), (int64_t)job->counts[kind]);
    }
    reply_integer(field(&fields, "same"), (int64_t)job->same_count);
    reply_samples(field(&fields, "samples"), job);
    reply_integer(field(&fields, "keys"), (int64_t)job->file_keys);
    reply_integer(field(&fields, "bytes"), (int64_t)job->file_bytes);
    reply_notes(field(&fields, "notes"), &job->changes);
    reply_integer(field(&fields, "notes_dropped"), (int64_t)job->changes.notes_dropped);
    reply_minutes(field(&fields, "minutes"), &job->changes);
    reply_open_parts(field(&fields, "transactions"), buffer_span(&job->open_parts));
    reply_key_changes(field(&fields, "key_changes"), &job->changes.keys);
    reply_integer(field(&fields, "key_changes_found"), (int64_t)job->changes.keys.found);
    reply_libraries(field(&fields, "libraries"), &job->libraries);
    reply_lost_keys(field(&fields, "lost_keys"), job);
    reply_bulk(field(&fields, "cover"), buffer_span(&job->cover));
    reply_bulk(field(&fields, "existing"),
               job->state == UNDO_DONE ? buffer_span(&job->existing) : span_of_string(""));
    reply_parts(field(&fields, "parts"), &job->changes);
    reply_bulk_string(field(&fields, "offset"), job->offset);
    reply_bulk(field(&fields, "steps"), buffer_span(&job->steps));
    reply_indexes(field(&fields, "indexes"), buffer_span(&job->catalog));
    reply_current_indexes(field(&fields, "current_indexes"), job);
    reply_map_at(reply, mark, fields.count);
}

void undo_status_log_begin(const struct undo_job *job) {
    const struct note_change *note = &job->note;
    const struct span arguments = log_user_data(note->arguments);
    const struct span user = log_user_data(note->user);
    log_notice("Undo job %llu started: UNDO %.*s, by user %.*s at %.*s",
               (unsigned long long)job->id, (int)arguments.length, arguments.bytes,
               (int)user.length, user.bytes, (int)note->client.length, note->client.bytes);
}

void undo_status_log_end(struct undo_job *job) {
    struct buffer line = BUFFER_EMPTY;
    mutex_lock(&job->mutex);
    if (undo_job_goes_on(job)) {
        buffer_append_string(&line, "completed");
    } else {
        buffer_format(&line, "has failed: %.*s", (int)job->error.length, job->error.bytes);
    }
    const size_t kinds = job->request.keeps_newer ? DIFFERENCE_KINDS : DIFFERENCE_KEPT;
    for (size_t kind = 0; kind < kinds; kind++) {
        buffer_format(&line, "%s%s %llu", kind == 0 ? ". Keys: " : ", ", difference_names[kind],
                      (unsigned long long)job->counts[kind]);
    }
    buffer_format(&line, ". Slots left: %u", slot_set_count(&job->left));
    mutex_unlock(&job->mutex);
    log_notice("Undo job %llu %.*s", (unsigned long long)job->id, (int)line.length, line.bytes);
    buffer_free(&line);
}
