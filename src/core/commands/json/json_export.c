/* JSON effects as commands for Redis and Valkey, and as lines of tarn-log. */
#include "core/commands/json/json_effects.h"

#include "base/numbers.h"
#include "base/protocol/resp_command.h"
#include "core/commands/log_export.h"
#include "core/store/json/json_printer.h"
#include "core/store/json/json_string.h"

/* Between the quotes of a path, Redis knows only the escapes \" and \\. */
static void append_step(const struct json_step *step, struct buffer *path) {
    if (!json_step_is_name(step)) {
        buffer_format(path, "[%zu]", step->index);
        return;
    }
    struct buffer name = BUFFER_EMPTY;
    json_string_decode(step->name, &name);
    buffer_append_string(path, "[\"");
    for (size_t i = 0; i < name.length; i++) {
        if (name.bytes[i] == '"' || name.bytes[i] == '\\') {
            buffer_append_byte(path, '\\');
        }
        buffer_append_byte(path, name.bytes[i]);
    }
    buffer_append_string(path, "\"]");
    buffer_free(&name);
}

static void write_path(struct span location, struct buffer *path) {
    struct json_step step;
    buffer_clear(path);
    buffer_append_byte(path, '$');
    while (json_location_take(&location, &step)) {
        append_step(&step, path);
    }
}

struct exporter {
    struct buffer *commands;
    struct span key;
    struct buffer path;
    struct buffer text;
};

/* Writes name, key and path of a command with `more` further arguments. */
static void begin_command(const struct exporter *exporter, const char *name, size_t more) {
    resp_command_begin(exporter->commands, 3 + more);
    resp_command_argument(exporter->commands, span_of_string(name));
    resp_command_argument(exporter->commands, exporter->key);
    resp_command_argument(exporter->commands, buffer_span(&exporter->path));
}

static void add_value(struct exporter *exporter, struct json_value value) {
    buffer_clear(&exporter->text);
    json_print(&value, &exporter->text);
    resp_command_argument(exporter->commands, buffer_span(&exporter->text));
}

static void add_index(const struct exporter *exporter, size_t index) {
    char digits[NUMBER_TEXT_BYTES_MAX];
    resp_command_argument(exporter->commands,
                          span_of(digits, number_format_unsigned(digits, index)));
}

static void export_elements(struct exporter *exporter, const struct json_edit *edit) {
    struct json_value array = json_pack_value(edit->value);
    if (array.content.length == 0) {
        return;
    }
    if (edit->kind == JSON_EDIT_INSERT) {
        begin_command(exporter, "JSON.ARRINSERT", 1 + json_length(&array));
        add_index(exporter, edit->number);
    } else {
        begin_command(exporter, "JSON.ARRAPPEND", json_length(&array));
    }
    while (array.content.length > 0) {
        add_value(exporter, json_pack_take(&array.content));
    }
}

/* Only a move appends members. No client sees the key meanwhile, so this needs no transaction. */
static void export_members(struct exporter *exporter, struct span members) {
    const size_t object_length = exporter->path.length;
    while (members.length > 0) {
        exporter->path.length = object_length;
        append_step(&(struct json_step){.name = json_pack_take(&members).content}, &exporter->path);
        begin_command(exporter, "JSON.SET", 1);
        add_value(exporter, json_pack_take(&members));
    }
}

/* JSON.DEL deletes a key whose root becomes empty. So a single element is popped. A range never
 * empties its array, and a client's removal of a root's last member deletes the key here, too. */
static void export_removal(struct exporter *exporter, const struct json_edit *edit) {
    struct span parent = edit->location;
    const struct json_step step = json_location_take_last(&parent);
    if (json_step_is_name(&step)) {
        begin_command(exporter, "JSON.DEL", 0);
        return;
    }
    write_path(parent, &exporter->path);
    if (edit->number == 1) {
        begin_command(exporter, "JSON.ARRPOP", 1);
        add_index(exporter, step.index);
    } else {
        buffer_format(&exporter->path, "[%zu:%zu]", step.index, step.index + edit->number);
        begin_command(exporter, "JSON.DEL", 0);
    }
}

static void export_with_value(struct exporter *exporter, const struct json_edit *edit) {
    static const char *const names[] = {[JSON_EDIT_PUT] = "JSON.SET",
                                        [JSON_EDIT_APPEND] = "JSON.STRAPPEND",
                                        [JSON_EDIT_MERGE] = "JSON.MERGE"};
    const struct json_value value = json_pack_value(edit->value);
    if (edit->kind == JSON_EDIT_PUT || edit->kind == JSON_EDIT_MERGE || value.kind == JSON_STRING) {
        begin_command(exporter, names[edit->kind], 1);
        add_value(exporter, value);
    } else if (value.kind == JSON_ARRAY) {
        export_elements(exporter, edit);
    } else {
        export_members(exporter, value.content);
    }
}

void json_effect_commands(const struct effect_record *record, struct buffer *commands) {
    const struct json_edit edit = json_edit_of(&record->effect);
    if (!json_edit_is_valid(&edit)) {
        return;
    }
    struct exporter exporter = {.commands = commands, .key = record->key};
    write_path(edit.location, &exporter.path);
    (edit.kind == JSON_EDIT_REMOVE ? export_removal : export_with_value)(&exporter, &edit);
    buffer_free(&exporter.path);
    buffer_free(&exporter.text);
}

void json_effect_text(const struct effect_record *record, struct buffer *text) {
    const struct json_edit edit = json_edit_of(&record->effect);
    if (!json_edit_is_valid(&edit)) {
        buffer_append_string(text, " damaged");
        return;
    }
    struct buffer part = BUFFER_EMPTY;
    write_path(edit.location, &part);
    log_export_part(text, "path", buffer_span(&part));
    if (edit.kind != JSON_EDIT_REMOVE) {
        const struct json_value value = json_pack_value(edit.value);
        buffer_clear(&part);
        json_print(&value, &part);
        log_export_part(text, "value", buffer_span(&part));
    }
    if (edit.kind == JSON_EDIT_INSERT || edit.kind == JSON_EDIT_REMOVE) {
        buffer_format(text, " %s=%zu", edit.kind == JSON_EDIT_INSERT ? "index" : "count",
                      edit.number);
    }
    buffer_free(&part);
}
