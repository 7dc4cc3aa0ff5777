#include "core/undo/key_changes.h"

#include "base/memory.h"
#include "base/numbers.h"
#include "core/commands/log_export.h"
#include "core/commands/note.h"

/* A larger effect is described by its name and size, since its commands would be a copy of it. */
#define EXPORTED_BYTES_MAX ((size_t)64 * 1024)
/* No further word is added to a text of this length. */
#define TEXT_BYTES_MAX 240

/* ---- the text ---- */

/* Removes a line such as "*3" or "$5" from RESP that the export has written. Returns the number. */
static size_t take_number(struct span *resp) {
    struct span line;
    int64_t number = 0;
    const bool is_number = span_take_line(resp, &line) && line.length > 0 &&
                           number_parse(span_of(line.bytes + 1, line.length - 1), &number);
    ASSERT(is_number);
    return (size_t)number;
}

/* Appends commands in RESP as a user would type them. */
static void append_commands(struct buffer *text, struct span resp) {
    for (size_t words_left = 0; resp.length > 0 && text->length < TEXT_BYTES_MAX; words_left--) {
        if (text->length > 0) {
            buffer_append_string(text, words_left == 0 ? "; " : " ");
        }
        words_left = words_left == 0 ? take_number(&resp) : words_left;
        const size_t length = take_number(&resp);
        note_append_word(text, span_of(resp.bytes, length));
        resp = span_of(resp.bytes + length + 2, resp.length - length - 2);
    }
    buffer_append_string(text, resp.length > 0 ? " ..." : "");
}

/* Writes the effect's commands into the empty text, or else the effect's name and size. */
static void describe(const struct effect_record *record, uint32_t database, struct buffer *text) {
    const struct effect *effect = &record->effect;
    const size_t size_bytes = effect->field.length + effect->value.length;
    if (record->key.length + size_bytes <= EXPORTED_BYTES_MAX) {
        struct buffer resp = BUFFER_EMPTY;
        log_export_commands(&(struct log_export){.database = database}, record, &resp);
        append_commands(text, buffer_span(&resp));
        buffer_free(&resp);
    }
    if (text->length == 0) {
        buffer_format(text, "%s (%zu bytes)", effect_kind_find(effect->kind)->name, size_bytes);
    }
}

/* ---- the choice ---- */

static bool has_key(const struct key_choice *choice, uint32_t database, struct span key,
                    uint16_t slot) {
    return key_choice_has_database(choice, database) &&
           key_choice_has_name(choice, slot, key,
                               choice->names == NULL ? 0 : store_hash(choice->names, key));
}

/* Whether the effect may have changed a chosen key. */
static bool is_chosen(const struct key_choice *choice, const struct effect_record *record) {
    const struct effect *effect = &record->effect;
    const uint64_t number = (uint64_t)effect->number;
    if (effect->kind == EFFECT_DATABASE_FLUSH) {
        return key_choice_has_database(choice, (uint32_t)number);
    }
    if (effect->kind == EFFECT_DATABASE_SWAP) {
        return key_choice_has_database(choice, (uint32_t)number) ||
               key_choice_has_database(choice, (uint32_t)(number >> 32));
    }
    if ((effect_kind_find(effect->kind)->parts & EFFECT_PART_KEY) == 0 ||
        effect_keeps_value(effect)) {
        return false;
    }
    return has_key(choice, record->database, record->key, record->slot) ||
           (effect->kind == EFFECT_KEY_MOVE &&
            has_key(choice, (uint32_t)number, effect->field, record->slot));
}

/* ---- the changes ---- */

/* Puts the open change into the ring. The change takes over the buffers of the oldest one. */
static void keep_open_change(struct key_changes *changes) {
    if (changes->ring == NULL) {
        changes->ring = memory_alloc_zeroed(KEY_CHANGES_MAX * sizeof(*changes->ring));
    }
    struct key_change *row = &changes->ring[changes->found++ % KEY_CHANGES_MAX];
    const struct key_change oldest = *row;
    *row = changes->open;
    row->key = oldest.key;
    row->text = oldest.text;
    buffer_clear(&row->key);
    buffer_clear(&row->text);
    struct span key = changes->first.key;
    key.length = key.length < KEY_CHANGES_NAME_BYTES_MAX ? key.length : KEY_CHANGES_NAME_BYTES_MAX;
    buffer_append_span(&row->key, key);
    describe(&changes->first, row->database, &row->text);
}

void key_changes_end_group(struct key_changes *changes) {
    const enum event wanted = changes->wish.event;
    if (changes->open.effects > 0 && (wanted == EVENT_NONE || wanted == changes->open.event)) {
        keep_open_change(changes);
    }
    changes->open.effects = 0;
}

static bool joins_open_change(const struct key_changes *changes,
                              const struct effect_record *record) {
    const struct key_change *open = &changes->open;
    const enum event event = record->effect.event;
    return open->effects > 0 && open->has_key &&
           record->effect.kind == changes->first.effect.kind &&
           record->database == open->database && span_equal(record->key, changes->first.key) &&
           (event == EVENT_NONE || open->event == EVENT_NONE || event == open->event);
}

void key_changes_add(struct key_changes *changes, int64_t time_ms,
                     const struct effect_record *record, uint64_t position) {
    const struct effect *effect = &record->effect;
    if (time_ms > changes->wish.last_ms || !is_chosen(changes->wish.choice, record)) {
        return;
    }
    if (!joins_open_change(changes, record)) {
        const bool is_flush = effect->kind == EFFECT_DATABASE_FLUSH;
        key_changes_end_group(changes);
        changes->first = *record;
        changes->open = (struct key_change){
            .time_ms = time_ms,
            .position = position,
            .database = is_flush ? (uint32_t)effect->number : record->database,
            .has_key = record->slot != EFFECT_NODE_SLOT,
        };
    }
    changes->open.effects++;
    if (effect->event != EVENT_NONE) {
        changes->open.event = effect->event;
    }
}

size_t key_changes_count(const struct key_changes *changes) {
    return changes->found < KEY_CHANGES_MAX ? (size_t)changes->found : KEY_CHANGES_MAX;
}

const struct key_change *key_changes_at(const struct key_changes *changes, size_t index) {
    ASSERT(index < key_changes_count(changes));
    return &changes->ring[(changes->found - key_changes_count(changes) + index) % KEY_CHANGES_MAX];
}

void key_changes_free(struct key_changes *changes) {
    for (size_t i = 0; i < key_changes_count(changes); i++) {
        buffer_free(&changes->ring[i].key);
        buffer_free(&changes->ring[i].text);
    }
    memory_free(changes->ring);
    *changes = (struct key_changes){.ring = NULL};
}
