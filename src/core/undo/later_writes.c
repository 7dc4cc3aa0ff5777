#include "core/undo/later_writes.h"

#include "core/commands/note.h"
#include "core/store/slot_text.h"
#include "core/undo/log_time.h"

#include <inttypes.h>

#define SWAP_FIRST_SHIFT 32

/* ---- one effect ---- */

/* Whether the effect is the server's housekeeping. Of several fields that expire or are deleted at
 * once, only the last has the event that tells which. */
static bool is_housekeeping(const struct effect *effect) {
    return event_is_unasked(effect->event) || effect_keeps_value(effect) ||
           effect->kind == EFFECT_STREAM_FORGET ||
           (effect->kind == EFFECT_HASH_DELETE && effect->event == EVENT_NONE);
}

/* The marks that an effect gives to a key, or 0. */
static unsigned bits_of(const struct later_writes *writes, const struct effect *effect,
                        const struct marked_key *key) {
    const bool is_whole = slot_set_has(
        &writes->whole, key_choice_owning_slot(writes->choice, key->database, key->slot));
    if (!is_whole && (effect->event == EVENT_NONE || effect->event == EVENT_RESTORE_ID)) {
        return 0;
    }
    if (writes->is_damage) {
        return KEY_MARK_DAMAGED;
    }
    return !is_whole && effect->event == EVENT_DEL_ID ? KEY_MARK_DELETED_IN_MOVE : KEY_MARK_NEWER;
}

static bool is_chosen(const struct key_choice *choice, const struct marked_key *key) {
    if (!key_choice_has_database(choice, key->database) ||
        !key_choice_owns(choice, key->database, key->slot)) {
        return false;
    }
    return key->is_whole_slot ||
           key_choice_has_name(choice, key->slot, key->name,
                               choice->names == NULL ? 0 : store_hash(choice->names, key->name));
}

static void mark_key(const struct later_writes *writes, const struct effect *effect,
                     const struct marked_key *key) {
    const unsigned bits = bits_of(writes, effect, key);
    if (bits != 0 && is_chosen(writes->choice, key)) {
        key_marks_add(writes->marks, key, bits);
    }
}

static void mark_database(const struct later_writes *writes, const struct effect *effect,
                          uint32_t database) {
    for (uint16_t slot = 0; slot < SLOTS; slot++) {
        mark_key(writes, effect,
                 &(struct marked_key){.database = database, .slot = slot, .is_whole_slot = true});
    }
}

void later_writes_mark(const struct later_writes *writes, const struct effect_record *record) {
    const struct effect *effect = &record->effect;
    if (effect->kind == EFFECT_DATABASE_SWAP) {
        mark_database(writes, effect, (uint32_t)(effect->number >> SWAP_FIRST_SHIFT));
    }
    if (effect->kind == EFFECT_DATABASE_SWAP || effect->kind == EFFECT_DATABASE_FLUSH) {
        mark_database(writes, effect, (uint32_t)effect->number);
    }
    if (record->slot == EFFECT_NODE_SLOT || !effect_changes_data(effect->kind) ||
        (is_housekeeping(effect) && !writes->is_command)) {
        return;
    }
    struct marked_key key = {
        .database = record->database, .slot = record->slot, .name = record->key};
    mark_key(writes, effect, &key);
    if (effect->kind == EFFECT_KEY_MOVE) {
        key.database = (uint32_t)effect->number;
        key.name = effect->field;
        mark_key(writes, effect, &key);
    }
}

/* ---- the log ---- */

struct reading {
    struct later_writes *writes;
    const struct later_writes_plan *plan;
    struct later_writes_cover *cover;
    uint64_t groups; /* that have begun since the moment */
    bool is_after_until;
    bool is_in_undo;
    bool begins_with_undo;     /* the command at the moment is UNDO */
    bool is_in_step;           /* the group continues the command at the moment */
    struct buffer stepping;    /* identifies that command, while it may have further steps */
    int64_t noted_ms;          /* the time of the last slots note, or of the moment */
    struct slot_set importing; /* MIGRATE has brought keys, and the slots are not whole yet */
    struct slot_set covered;   /* the slots of the cover's last line */
};

/* Records that the log has all writes to these slots, from the log's last list of slots on. */
static void add_cover(struct reading *reading, const struct slot_set *slots) {
    struct buffer *lines = &reading->cover->lines;
    if (lines->length == 0 || memcmp(slots, &reading->covered, sizeof(*slots)) != 0) {
        reading->covered = *slots;
        buffer_format(lines, "%" PRId64 " ", reading->noted_ms);
        slot_text_append(lines, slots);
        buffer_append_byte(lines, '\n');
    }
}

static void follow_slots(struct reading *reading, const struct note *note, int64_t time_ms) {
    struct slot_set covered = reading->importing;
    slot_set_add_all(&covered, &note->slots);
    slot_set_add_all(&covered, &note->slots_after);
    add_cover(reading, &covered);
    reading->noted_ms = time_ms;
    reading->writes->whole = note->slots_after;
    slot_set_remove_all(&reading->importing, &note->slots);
    slot_set_remove_all(&reading->importing, &note->slots_after);
    slot_set_keep(&reading->cover->always, &note->slots);
    slot_set_keep(&reading->cover->always, &note->slots_after);
}

/* Appends what all notes of one request have in common. */
static void identify(const struct note_change *change, struct buffer *text) {
    const struct span parts[] = {change->command, change->arguments, change->client};
    for (size_t i = 0; i < sizeof(parts) / sizeof(parts[0]); i++) {
        buffer_append_span(text, parts[i]);
        buffer_append_byte(text, '\n');
    }
}

/* Whether the note is of the command at the moment, or of a repetition by the same client. */
static bool is_of_stepping(const struct reading *reading, const struct note_change *change) {
    struct buffer text = BUFFER_EMPTY;
    identify(change, &text);
    const bool is_same = span_equal(buffer_span(&text), buffer_span(&reading->stepping));
    buffer_free(&text);
    return is_same;
}

/* Whether a group continues the command at the moment. `rest` follows the group's first record. */
static bool is_later_step(const struct reading *reading, struct span rest) {
    struct effect_record record;
    struct note note;
    while (reading->stepping.length > 0 && effect_read(&rest, &record) == EFFECT_READ_DONE &&
           record.is_joined) {
        if (note_read(&record.effect, &note) && note.kind == NOTE_STEP) {
            return is_of_stepping(reading, &note.change);
        }
    }
    return false;
}

/* Whether the current group is the command at the moment, and belongs to the damage. */
static bool is_in_first_command(const struct reading *reading) {
    return reading->plan->begins_with_damage && reading->groups == 1;
}

/* Begins to look for the steps of the command at the moment, or stops when it is sent again. */
static void follow_change(struct reading *reading, const struct note_change *change) {
    reading->begins_with_undo |= is_in_first_command(reading) && span_is(change->command, "undo");
    if (is_in_first_command(reading) && span_is(change->command, "ft.dropindex")) {
        identify(change, &reading->stepping);
    } else if (reading->stepping.length > 0 && is_of_stepping(reading, change)) {
        buffer_clear(&reading->stepping);
    }
}

/* Updates the reading with a note of any kind. */
static void take_note(struct reading *reading, const struct note *note, int64_t time_ms) {
    if (note->kind == NOTE_SLOTS && reading->plan->moment->has_slots) {
        follow_slots(reading, note, time_ms);
    } else if (note->kind == NOTE_UNDO_BEGIN || note->kind == NOTE_UNDO_END) {
        reading->is_in_undo = note->kind == NOTE_UNDO_BEGIN;
    } else if (note->kind == NOTE_CHANGE) {
        follow_change(reading, &note->change);
    }
}

/* Marks the keys of an effect. The writes of an undo count as damage, so that they can be taken
 * back in turn, unless the damage is one other command. */
static void take_write(struct reading *reading, const struct effect_record *record) {
    struct later_writes *writes = reading->writes;
    const struct later_writes_plan *plan = reading->plan;
    const bool is_command_alone = plan->begins_with_damage && plan->until <= plan->moment->frame;
    writes->is_command = is_in_first_command(reading) || reading->is_in_step ||
                         (reading->is_in_undo && reading->begins_with_undo);
    writes->is_damage = writes->is_command || !reading->is_after_until || reading->is_in_undo;
    if (writes->is_command || !reading->is_in_undo || !is_command_alone) {
        later_writes_mark(writes, record);
    }
    if (record->effect.event == EVENT_RESTORE_ID && record->slot != EFFECT_NODE_SLOT) {
        slot_set_add(&reading->importing,
                     key_choice_owning_slot(writes->choice, record->database, record->slot));
    }
}

static bool read_frame(struct reading *reading, const struct oplog_frame *frame) {
    const size_t before = moment_content_before(reading->plan->moment, frame).length;
    struct span rest = span_of(frame->content.bytes + before, frame->content.length - before);
    struct effect_record record;
    struct note note;
    enum effect_read_status status;
    reading->is_in_undo = false;
    while ((status = effect_read(&rest, &record)) == EFFECT_READ_DONE) {
        reading->is_after_until = frame->position >= reading->plan->until;
        if (!record.is_joined) {
            reading->groups++;
            reading->is_in_step = is_later_step(reading, rest);
        }
        if (note_read(&record.effect, &note)) {
            take_note(reading, &note, frame->time_ms);
        } else {
            take_write(reading, &record);
        }
    }
    if (status != EFFECT_READ_END) {
        buffer_format(reading->plan->report,
                      "cannot decode the record batch at WAL offset %" PRIu64, frame->position);
    }
    return status == EFFECT_READ_END;
}

bool later_writes_read(struct later_writes *writes, const struct later_writes_plan *plan,
                       struct later_writes_cover *cover) {
    *cover = (struct later_writes_cover){.always = writes->whole};
    struct reading reading = {
        .writes = writes, .plan = plan, .cover = cover, .noted_ms = plan->moment->time_ms};
    struct log_cursor cursor;
    struct oplog_frame frame;
    log_cursor_open(&cursor, &(struct log_cursor_plan){.log = plan->files->log,
                                                       .from = plan->moment->frame,
                                                       .to = plan->files->log_end,
                                                       .pace = plan->pace,
                                                       .report = plan->report});
    bool is_sound = cursor.position <= plan->moment->frame;
    if (!is_sound) {
        buffer_append_string(
            plan->report,
            "the WAL segments after the requested point in time have just been removed");
    }
    while (is_sound && log_cursor_next(&cursor, &frame)) {
        is_sound = read_frame(&reading, &frame);
    }
    add_cover(&reading, &writes->whole);
    buffer_free(&reading.stepping);
    return log_cursor_close(&cursor) && is_sound;
}
