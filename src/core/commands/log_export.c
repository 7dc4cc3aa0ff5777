#include "core/commands/log_export.h"
#include "core/transactions/promise_text.h"

#include "base/assertion.h"
#include "base/numbers.h"
#include "base/option.h"
#include "base/protocol/resp_command.h"
#include "core/commands/note.h"
#include "core/store/entry.h"
#include "core/store/payload/dump_footer.h"
#include "core/store/payload/value_codec.h"
#include "core/store/sorted_set/sorted_value.h"

#define ARGUMENTS_MAX 8
#define LINE_PART_BYTES_MAX ((size_t)200)

/* ---- commands ---- */

struct command_text {
    struct span arguments[ARGUMENTS_MAX];
    char numbers[ARGUMENTS_MAX][NUMBER_TEXT_BYTES_MAX];
    size_t count;
};

static void add(struct command_text *command, struct span argument) {
    ASSERT(command->count < ARGUMENTS_MAX);
    command->arguments[command->count++] = argument;
}

static void add_word(struct command_text *command, const char *word) {
    add(command, span_of_string(word));
}

static void add_number(struct command_text *command, int64_t number) {
    char *place = command->numbers[command->count];
    add(command, span_of(place, number_format(place, number)));
}

static void finish(const struct command_text *command, struct buffer *commands) {
    resp_command_append(commands, command->arguments, command->count);
}

static void select_database(struct log_export *export, int64_t database, struct buffer *commands) {
    if (export->database != database) {
        struct command_text command = {.count = 0};
        add_word(&command, "SELECT");
        add_number(&command, database);
        finish(&command, commands);
        export->database = database;
    }
}

/* To another key or another database, taking the place of what is there. */
void log_export_key_move(const struct effect_record *record, struct buffer *commands) {
    const struct effect *effect = &record->effect;
    struct command_text command = {.count = 0};
    bool is_rename = effect->number == (int64_t)record->database;
    add_word(&command, is_rename ? "RENAME" : "COPY");
    add(&command, record->key);
    add(&command, effect->field);
    if (!is_rename) {
        add_word(&command, "DB");
        add_number(&command, effect->number);
        add_word(&command, "REPLACE");
        finish(&command, commands);
        command.count = 0;
        add_word(&command, "DEL");
        add(&command, record->key);
    }
    finish(&command, commands);
}

/* The payload with a footer, as RESTORE wants it. */
void log_export_value_restore(const struct effect_record *record, struct buffer *commands) {
    struct buffer dumped = BUFFER_EMPTY;
    buffer_append_span(&dumped, record->effect.value);
    dump_footer_append(&dumped, value_payload_version(record->effect.value));
    struct command_text command = {.count = 0};
    bool expires = record->effect.expiry_ms != ENTRY_NO_EXPIRY;
    add_word(&command, "RESTORE");
    add(&command, record->key);
    add_number(&command, expires ? record->effect.expiry_ms : 0);
    add(&command, buffer_span(&dumped));
    add_word(&command, "REPLACE");
    if (expires) {
        add_word(&command, "ABSTTL");
    }
    finish(&command, commands);
    buffer_free(&dumped);
}

void log_export_value_put(const struct effect_record *record, struct buffer *commands) {
    struct command_text command = {.count = 0};
    add_word(&command, "SET");
    add(&command, record->key);
    add(&command, record->effect.value);
    if (record->effect.expiry_ms != ENTRY_NO_EXPIRY) {
        add_word(&command, "PXAT");
        add_number(&command, record->effect.expiry_ms);
    }
    finish(&command, commands);
}

void log_export_key_expire_at(const struct effect_record *record, struct buffer *commands) {
    struct command_text command = {.count = 0};
    bool expires = record->effect.expiry_ms != ENTRY_NO_EXPIRY;
    add_word(&command, expires ? "PEXPIREAT" : "PERSIST");
    add(&command, record->key);
    if (expires) {
        add_number(&command, record->effect.expiry_ms);
    }
    finish(&command, commands);
}

void log_export_database_swap(const struct effect_record *record, struct buffer *commands) {
    struct command_text command = {.count = 0};
    add_word(&command, "SWAPDB");
    add_number(&command, (int64_t)((uint64_t)record->effect.number >> 32));
    add_number(&command, (int64_t)(uint32_t)record->effect.number);
    finish(&command, commands);
}

void log_export_sorted_put(const struct effect_record *record, struct buffer *commands) {
    char score[NUMBER_DOUBLE_TEXT_BYTES_MAX];
    struct command_text command = {.count = 0};
    add_word(&command, "ZADD");
    add(&command, record->key);
    add(&command, span_of(score, number_format_double(score, score_read(record->effect.value))));
    add(&command, record->effect.field);
    finish(&command, commands);
}

void log_export_field_expire_at(const struct effect_record *record, struct buffer *commands) {
    struct command_text command = {.count = 0};
    bool expires = record->effect.expiry_ms != ENTRY_NO_EXPIRY;
    add_word(&command, expires ? "HPEXPIREAT" : "HPERSIST");
    add(&command, record->key);
    if (expires) {
        add_number(&command, record->effect.expiry_ms);
    }
    add_word(&command, "FIELDS");
    add_word(&command, "1");
    add(&command, record->effect.field);
    finish(&command, commands);
}

/* Not by HSETEX, which Redis 7.4 does not know. */
void log_export_field_put(const struct effect_record *record, struct buffer *commands) {
    struct command_text command = {.count = 0};
    add_word(&command, "HSET");
    add(&command, record->key);
    add(&command, record->effect.field);
    add(&command, record->effect.value);
    finish(&command, commands);
    if (record->effect.expiry_ms != ENTRY_NO_EXPIRY) {
        log_export_field_expire_at(record, commands);
    }
}

void log_export_message(const struct effect_record *record, struct buffer *commands) {
    struct command_text command = {.count = 0};
    add_word(&command, record->effect.number == 0 ? "PUBLISH" : "SPUBLISH");
    add(&command, record->effect.field);
    add(&command, record->effect.value);
    finish(&command, commands);
}

void log_export_library_delete(const struct effect_record *record, struct buffer *commands) {
    struct command_text command = {.count = 0};
    add_word(&command, "FUNCTION");
    add_word(&command, record->effect.field.length == 0 ? "FLUSH" : "DELETE");
    if (record->effect.field.length != 0) {
        add(&command, record->effect.field);
    }
    finish(&command, commands);
}

/* Splits a definition's source, a RESP array, into the number of its elements and their bytes. */
static bool split_source(struct span source, int64_t *count, struct span *elements) {
    const char *end = memchr(source.bytes, '\n', source.length);
    const size_t head_bytes = end == NULL ? 0 : (size_t)(end + 1 - source.bytes);
    *elements = span_of(source.bytes + head_bytes, source.length - head_bytes);
    return head_bytes > 3 && source.bytes[0] == '*' &&
           number_parse(span_of(source.bytes + 1, head_bytes - 3), count) && *count >= 0 &&
           (uint64_t)*count <= elements->length;
}

void log_export_index_change(const struct effect_record *record, struct buffer *commands) {
    const struct span source = record->effect.value;
    struct span elements = span_of("", 0);
    int64_t count = 0;
    if (source.length == 0 || split_source(source, &count, &elements)) {
        resp_command_begin(commands, 2 + (size_t)count);
        resp_command_argument(commands,
                              span_of_string(source.length == 0 ? "FT.DROPINDEX" : "FT.CREATE"));
        resp_command_argument(commands, record->effect.field);
        buffer_append_span(commands, elements);
    }
}

/* A row's command, with the effect's parts for the words that name them. */
static void add_words(struct command_text *command, const char *words,
                      const struct effect_record *record) {
    for (size_t length; *words != '\0'; words += length + (words[length] == ' ')) {
        length = strcspn(words, " ");
        struct span word = span_of(words, length);
        if (span_equal(word, span_of_string("key"))) {
            add(command, record->key);
        } else if (span_equal(word, span_of_string("field"))) {
            add(command, record->effect.field);
        } else if (span_equal(word, span_of_string("value"))) {
            add(command, record->effect.value);
        } else if (span_equal(word, span_of_string("number"))) {
            add_number(command, record->effect.number);
        } else {
            add(command, word);
        }
    }
}

void log_export_commands(struct log_export *export, const struct effect_record *record,
                         struct buffer *commands) {
    const struct effect *effect = &record->effect;
    const struct effect_kind_row *row = effect_kind_find((unsigned)effect->kind);
    bool is_message = effect->kind == EFFECT_MESSAGE && !note_is(effect);
    if (!effect_changes_data(effect->kind) && !(is_message && export->has_messages)) {
        return;
    }
    /* A Redis replica may lack the search module, and would stop at an unknown command. */
    if (effect->kind == EFFECT_INDEX_CHANGE && export->has_messages) {
        return;
    }
    if (effect->kind == EFFECT_DATABASE_FLUSH || effect->kind == EFFECT_INDEX_CHANGE) {
        select_database(export, effect->number, commands);
    } else if ((row->parts & EFFECT_PART_KEY) != 0) {
        select_database(export, (int64_t)record->database, commands);
    }
    if (row->write_commands != NULL) {
        row->write_commands(record, commands);
    } else if (row->command != NULL) {
        struct command_text command = {.count = 0};
        add_words(&command, row->command, record);
        finish(&command, commands);
    }
}

/* ---- text ---- */

void log_export_part(struct buffer *text, const char *name, struct span bytes) {
    size_t shown = bytes.length < LINE_PART_BYTES_MAX ? bytes.length : LINE_PART_BYTES_MAX;
    buffer_format(text, " %s=", name);
    option_quote(span_of(bytes.bytes, shown), text);
    if (shown < bytes.length) {
        buffer_format(text, "...(%zu bytes)", bytes.length);
    }
}

static void write_parts(const struct effect_record *record, unsigned parts, struct buffer *text) {
    const struct effect *effect = &record->effect;
    if ((parts & EFFECT_PART_FIELD) != 0) {
        log_export_part(text, "field", effect->field);
    }
    if (effect->kind == EFFECT_SORTED_PUT) {
        char score[NUMBER_DOUBLE_TEXT_BYTES_MAX];
        size_t length = number_format_double(score, score_read(effect->value));
        buffer_format(text, " score=%.*s", (int)length, score);
    } else if ((parts & EFFECT_PART_VALUE) != 0) {
        log_export_part(text, "value", effect->value);
    }
    if ((parts & EFFECT_PART_NUMBER) != 0) {
        buffer_format(text, " number=%lld", (long long)effect->number);
    }
}

void log_export_record_text(const struct effect_record *record, struct buffer *text) {
    const struct effect *effect = &record->effect;
    if (!promise_record_format(effect->field,
                               effect->kind == EFFECT_RECORD_PUT ? &effect->value : NULL, text)) {
        write_parts(record, effect_kind_find((unsigned)effect->kind)->parts, text);
    }
}

void log_export_line(const struct effect_record *record, struct buffer *text) {
    const struct effect *effect = &record->effect;
    const struct effect_kind_row *row = effect_kind_find((unsigned)effect->kind);
    ASSERT(row != NULL);
    struct note note;
    if (note_read(effect, &note)) {
        buffer_append_string(text, "note");
        note_append_fields(text, &note);
        buffer_append_byte(text, '\n');
        return;
    }
    buffer_append_string(text, row->name);
    if ((row->parts & EFFECT_PART_SLOT) != 0) {
        buffer_format(text, " slot=%u", record->slot);
    }
    if ((row->parts & EFFECT_PART_KEY) != 0) {
        buffer_format(text, " database=%u slot=%u", record->database, record->slot);
        log_export_part(text, "key", record->key);
    }
    if (row->write_text != NULL) {
        row->write_text(record, text);
    } else {
        write_parts(record, row->parts, text);
    }
    if ((row->parts & EFFECT_PART_EXPIRY) != 0 && effect->expiry_ms != ENTRY_NO_EXPIRY) {
        buffer_format(text, " expiry_ms=%lld", (long long)effect->expiry_ms);
    }
    if (effect->event != EVENT_NONE) {
        buffer_format(text, " event=%s", event_name(effect->event));
    }
    buffer_append_byte(text, '\n');
}
