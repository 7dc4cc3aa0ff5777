/* What the words of a line set: options, and the few lines that are none. */
#include "node/config/config_loading.h"

#include "base/hash/crc64.h"
#include "base/numbers.h"
#include "core/access/absent_names.h"
#include "core/commands/command.h"

#define COUNT_OF(array) (sizeof(array) / sizeof((array)[0]))

#define NOTED_NAME_BYTES_MAX 64
/* A file with thousands of made-up names must not make loading slow. */
#define NOTED_LINES_BYTES_MAX ((size_t)64 * 1024)

/* Options that Redis and Valkey have dropped: their files may have them, CONFIG does not. */
static const char *const without_row[] = {
    "events-per-io-thread",
    "list-max-ziplist-entries",
    "list-max-ziplist-value",
    "lua-replicate-commands",
};

/* Whether TEXT has the line WANTED, which ends with its newline. */
static bool has_line(struct span text, struct span wanted) {
    struct config_lines lines = config_lines_of(text);
    for (struct span line; config_lines_next(&lines, &line);) {
        if (span_equal(line, span_of(wanted.bytes, wanted.length - 1))) {
            return true;
        }
    }
    return false;
}

void loading_note(struct loading *loading, const char *before, struct span name,
                  const char *after) {
    struct buffer line = BUFFER_EMPTY;
    buffer_format(&line, "%s '", before);
    for (size_t i = 0; i < name.length && i < NOTED_NAME_BYTES_MAX; i++) {
        char byte = name.bytes[i];
        buffer_append_byte(&line, byte >= ' ' && byte <= '~' ? byte : '?');
    }
    buffer_format(&line, "' %s\n", after);
    struct buffer *noted = &loading->config->noted_lines;
    if (noted->length < NOTED_LINES_BYTES_MAX &&
        !has_line(buffer_span(noted), buffer_span(&line))) {
        buffer_append_span(noted, buffer_span(&line));
        buffer_append_span(loading->notes, buffer_span(&line));
    }
    buffer_free(&line);
}

void config_print_warnings(const struct buffer *notes, struct buffer *text) {
    struct config_lines lines = config_lines_of(buffer_span(notes));
    for (struct span line; config_lines_next(&lines, &line);) {
        if (span_starts_with(line, span_of_string(CONFIG_WARNING))) {
            buffer_append_span(text, line);
            buffer_append_byte(text, '\n');
        }
    }
}

/* Notes that the option is ignored, or that its number, given as FIRST, was lowered. An ignored
 * option at Redis' default gets no note, because a stock redis.conf has dozens of them. */
static void note(struct loading *loading, struct config_entry *entry, struct span first) {
    const struct option *row = entry->row;
    int64_t given = 0;
    if ((row->flags & OPTION_NO_MEANING) != 0 && !entry->noted &&
        !option_is_default(row, entry->place)) {
        entry->noted = true;
        buffer_format(loading->notes, CONFIG_NO_MEANING_NOTE "\n", row->name);
    } else if (row->type == OPTION_INTEGER && number_parse(first, &given) &&
               given > *(const int64_t *)entry->place) {
        loading_note(loading, "The option", span_of_string(row->name),
                     "is lowered to the maximum that Tarn supports");
    }
}

/* Adds the arguments to what earlier lines of the same source said. */
static bool entry_add(struct config_entry *entry, const struct span *arguments, size_t count,
                      struct buffer *reason) {
    struct buffer text = BUFFER_EMPTY;
    option_format(entry->row, entry->place, &text);
    for (size_t i = 0; i < count; i++) {
        if (text.length != 0) {
            buffer_append_byte(&text, ' ');
        }
        buffer_append_span(&text, arguments[i]);
    }
    bool done = option_parse_text(entry->row, entry->place, buffer_span(&text), reason);
    buffer_free(&text);
    return done;
}

/* Sets the entry, or adds to it. Without arguments the first line of a source clears, a later one
 * adds nothing, and "" always clears. */
static bool entry_take(struct config_entry *entry, const struct span *arguments, size_t count,
                       struct buffer *reason) {
    bool clears = count == 1 && arguments[0].length == 0;
    entry->lacks_unit = count == 1 && option_lacks_unit(entry->row, arguments[0]);
    bool adds = (entry->row->flags & OPTION_ADDITIVE) != 0 && entry->seen && !clears;
    return adds ? entry_add(entry, arguments, count, reason)
                : option_parse(entry->row, entry->place, arguments, count, reason);
}

/* As redis-server has it, a single word of an option that takes several is a line of its own:
 * --save "60 1", --save '""'. */
static bool word_take(struct config_entry *entry, struct span word, struct buffer *reason) {
    struct span words[CONFIG_LINE_WORDS_MAX];
    size_t count = 0;
    struct buffer bytes = BUFFER_EMPTY;
    bool done = option_split_line(word, &bytes, words, CONFIG_LINE_WORDS_MAX, &count);
    if (!done) {
        buffer_append_string(reason, "Unbalanced quotes in configuration line");
    } else if (word.length == 0) {
        done = entry_take(entry, &word, 1, reason);
    } else {
        done = entry_take(entry, words, count, reason);
    }
    buffer_free(&bytes);
    return done;
}

/* Loads one line of an option, and notes what the user should know about it. */
static bool entry_load(struct loading *loading, struct config_entry *entry,
                       const struct span *arguments, size_t count, struct buffer *reason) {
    const struct option *row = entry->row;
    struct buffer path = BUFFER_EMPTY;
    struct span absolute;
    struct span first = count == 0 ? span_of_string("") : arguments[0];
    if ((row->flags & OPTION_PATH) != 0 && count == 1 && arguments[0].length != 0 &&
        arguments[0].bytes[0] != '/') {
        buffer_append_string(&path, loading->config->start_dir);
        buffer_append_byte(&path, '/');
        buffer_append_span(&path, arguments[0]);
        absolute = buffer_span(&path);
        arguments = &absolute;
    }
    bool done = (row->flags & OPTION_MULTI) != 0 && count == 1
                    ? word_take(entry, arguments[0], reason)
                    : entry_take(entry, arguments, count, reason);
    buffer_free(&path);
    if (!done) {
        return false;
    }
    if ((row->flags & OPTION_UNSUPPORTED) != 0 && !option_is_default(row, entry->place)) {
        buffer_append_string(reason, "Tarn supports only the default value of this option, and "
                                     "ignoring another value would be unsafe. Remove the line");
        return false;
    }
    if ((row->flags & OPTION_NOT_REPEATED) != 0 && entry->seen &&
        entry->is_argument == loading->is_in_arguments) {
        loading_note(loading, CONFIG_WARNING "The option", span_of_string(row->name),
                     "is repeated, and only its last line counts. List all addresses on one line");
    }
    entry->seen = true;
    entry->is_argument = loading->is_in_arguments;
    entry->is_given = true;
    note(loading, entry, first);
    return true;
}

static bool is_among(struct span word, const char *const *words, size_t count) {
    for (size_t i = 0; i < count; i++) {
        if (span_is(word, words[i])) {
            return true;
        }
    }
    return false;
}

/* Obeys rename-command. A command of Redis or Valkey that this server lacks needs no new name. */
static bool rename_load(struct loading *loading, struct span name, struct span new_name,
                        struct buffer *reason) {
    struct config *config = loading->config;
    if (command_table_find(config->commands, name) == NULL && absent_names_have_command(name)) {
        loading_note(loading, "The command", name,
                     "is not renamed, because Tarn does not have this command");
    } else {
        const char *error = command_table_rename(config->commands, name, new_name);
        if (error != NULL) {
            buffer_append_string(reason, error);
            return false;
        }
    }
    buffer_append_string(&config->renames, "rename-command ");
    option_quote(name, &config->renames);
    buffer_append_byte(&config->renames, ' ');
    option_quote(new_name, &config->renames);
    buffer_append_byte(&config->renames, '\n');
    return true;
}

/* Adds a line's arguments to the digest that reveals later edits of the option. */
static void digest_line(struct config_entry *entry, const struct span *arguments, size_t count) {
    for (size_t i = 0; i < count; i++) {
        entry->lines_digest = crc64_add(entry->lines_digest, arguments[i]);
        entry->lines_digest = crc64_add(entry->lines_digest, span_of_string(" "));
    }
    entry->lines_digest = crc64_add(entry->lines_digest, span_of_string("\n"));
}

/* Obeys one line of words, but for `include`. False: `reason` says why not. */
bool loading_words(struct loading *loading, const struct span *words, size_t count,
                   struct buffer *reason) {
    ASSERT(count != 0);
    if (span_is(words[0], "loadmodule")) {
        return loading_module(loading, words + 1, count - 1, reason);
    }
    if (config_is_module_option(words[0]) && config_find(loading->config, words[0]) == NULL) {
        return loading_module_option(loading, words, count, reason);
    }
    if (is_among(words[0], without_row, COUNT_OF(without_row)) && count == 2) {
        loading_note(loading, "The option", words[0],
                     "is accepted for compatibility, but has no effect in Tarn");
        return true;
    }
    if (span_is(words[0], "rename-command") && count == 3) {
        return rename_load(loading, words[1], words[2], reason);
    }
    struct config_entry *entry = config_find(loading->config, words[0]);
    if (entry == NULL) {
        buffer_append_string(reason, "Bad directive or wrong number of arguments");
        return false;
    }
    if (!loading->is_in_arguments) {
        digest_line(entry, words + 1, count - 1);
    }
    if (span_is(words[0], "user")) {
        entry->seen = true;
        loading->config->has_default_line |=
            loading->depth == 0 && count > 1 &&
            span_equal(words[1], span_of_string(USER_DEFAULT_NAME));
        return loading_user(loading, words + 1, count - 1, reason);
    }
    return entry_load(loading, entry, words + 1, count - 1, reason);
}
