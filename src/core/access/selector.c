#include "core/access/selector.h"

#include "base/glob.h"
#include "base/memory.h"
#include "core/access/counterparts.h"

#include <stdlib.h>

#define AFTER_ALL(flag, reset, items)                                                              \
    "Adding a pattern after the * pattern (or the '" flag "' flag) is not valid and does not "     \
    "have any effect. Try '" reset "' to start with an empty list of " items
#define DATABASES_WORD "db="
#define DATABASES_WORD_BYTES (sizeof(DATABASES_WORD) - 1)

/* ---- keys and channels ---- */

static void reset_patterns(struct patterns *patterns, bool is_all) {
    patterns_free(patterns);
    patterns->is_all = is_all;
}

/* Takes "~", "%R~", "%W~" or "%RW~" off RULE. Answers the rights, or 0 for any other beginning. */
static unsigned take_rights(struct span *rule) {
    unsigned rights = rule_begins_with(*rule, '~') ? PATTERN_READ_WRITE : 0;
    size_t i = rights == 0 ? 1 : 0;
    for (; i < rule->length && rule->bytes[i] != '~'; i++) {
        struct span letter = span_of(rule->bytes + i, 1);
        unsigned right = span_is(letter, "r") ? PATTERN_READ : 0;
        right = span_is(letter, "w") ? PATTERN_WRITE : right;
        if (right == 0 || (rights & right) != 0) {
            return 0;
        }
        rights |= right;
    }
    *rule = rule_behind(*rule, i + (i < rule->length));
    return rights;
}

static const char *add_keys(struct patterns *keys, struct span rule) {
    if (keys->is_all) {
        return AFTER_ALL("allkeys", "resetkeys", "patterns");
    }
    unsigned rights = take_rights(&rule);
    if (rights == 0 || !rule_is_word(rule)) {
        return RULE_SYNTAX_ERROR;
    }
    patterns_add(keys, rule, rights);
    return NULL;
}

static const char *add_channels(struct patterns *channels, struct span glob) {
    if (channels->is_all) {
        return AFTER_ALL("allchannels", "resetchannels", "channels");
    }
    if (!rule_is_word(glob)) {
        return RULE_SYNTAX_ERROR;
    }
    patterns_add(channels, glob, PATTERN_READ_WRITE);
    return NULL;
}

/* ---- databases ---- */

static void reset_databases(struct selector *selector, bool has_all) {
    memory_free(selector->databases);
    selector->databases = NULL;
    selector->databases_count = 0;
    selector->has_all_databases = has_all;
}

static int compare_databases(const void *a, const void *b) {
    uint32_t one = *(const uint32_t *)a;
    uint32_t other = *(const uint32_t *)b;
    return one < other ? -1 : one > other;
}

/* LIST is "0,3,5", and replaces the databases that were allowed before. */
static const char *set_databases(struct selector *selector, struct span list) {
    reset_databases(selector, false);
    uint32_t *databases = memory_alloc((list.length / 2 + 1) * sizeof(*databases));
    selector->databases = databases;
    size_t count = 0;
    for (size_t begin = 0, end = 0; end <= list.length; end++) {
        if (end < list.length && list.bytes[end] != ',') {
            continue;
        }
        int64_t database = 0;
        if (!number_parse(span_of(list.bytes + begin, end - begin), &database)) {
            return RULE_SYNTAX_ERROR;
        }
        if (database < 0 || database > INT32_MAX) {
            return "The provided database ID is out of range";
        }
        databases[count++] = (uint32_t)database;
        begin = end + 1;
    }
    qsort(databases, count, sizeof(*databases), compare_databases);
    for (size_t i = 0; i < count; i++) {
        if (i == 0 || databases[i] != databases[i - 1]) {
            databases[selector->databases_count++] = databases[i];
        }
    }
    return NULL;
}

bool selector_has_database(const struct selector *selector, uint32_t database) {
    return selector->has_all_databases ||
           (selector->databases_count != 0 &&
            bsearch(&database, selector->databases, selector->databases_count, sizeof(database),
                    compare_databases) != NULL);
}

/* ---- the selector ---- */

struct selector selector_new(bool has_all_channels) {
    return (struct selector){.channels.is_all = has_all_channels, .has_all_databases = true};
}

/* Applies a rule that allows all or nothing of one kind. False: RULE is none of these. */
static bool apply_reset(struct selector *selector, struct span rule) {
    bool is_all = !rule_begins_with(rule, 'r') && !rule_begins_with(rule, 'R');
    if (span_is(rule, "allkeys") || span_is(rule, "~*") || span_is(rule, "resetkeys")) {
        reset_patterns(&selector->keys, is_all);
    } else if (span_is(rule, "allchannels") || span_is(rule, "&*") ||
               span_is(rule, "resetchannels")) {
        reset_patterns(&selector->channels, is_all);
    } else if (span_is(rule, "alldbs") || span_is(rule, "resetdbs")) {
        reset_databases(selector, is_all);
    } else if (span_is(rule, "allcommands") || span_is(rule, "nocommands")) {
        command_set_reset(&selector->commands, span_is(rule, "allcommands"));
    } else {
        return false;
    }
    return true;
}

const char *selector_apply(struct selector *selector, const struct command_table *commands,
                           struct span rule) {
    if (rule.length == 0 || apply_reset(selector, rule)) {
        return NULL;
    }
    if (rule_begins_with(rule, '~') || rule_begins_with(rule, '%')) {
        return add_keys(&selector->keys, rule);
    }
    if (rule_begins_with(rule, '&')) {
        return add_channels(&selector->channels, rule_behind(rule, 1));
    }
    if (rule_begins_with(rule, '+') || rule_begins_with(rule, '-')) {
        return command_set_apply(&selector->commands, commands, rule);
    }
    if (rule.length >= DATABASES_WORD_BYTES &&
        span_is(span_of(rule.bytes, DATABASES_WORD_BYTES), DATABASES_WORD)) {
        return set_databases(selector, rule_behind(rule, DATABASES_WORD_BYTES));
    }
    return RULE_SYNTAX_ERROR;
}

void selector_settle(struct selector *selector, const struct command_table *commands) {
    counterparts_settle(&selector->commands, commands);
    patterns_settle(&selector->keys);
    patterns_settle(&selector->channels);
}

struct selector selector_copy(const struct selector *selector) {
    struct selector copy = *selector;
    copy.commands = command_set_copy(&selector->commands);
    copy.keys = patterns_copy(&selector->keys);
    copy.channels = patterns_copy(&selector->channels);
    size_t size_bytes = selector->databases_count * sizeof(*selector->databases);
    copy.databases = size_bytes == 0 ? NULL : memory_copy(selector->databases, size_bytes);
    return copy;
}

void selector_free(struct selector *selector) {
    command_set_free(&selector->commands);
    patterns_free(&selector->keys);
    patterns_free(&selector->channels);
    reset_databases(selector, false);
}

bool selector_allows_all(const struct selector *selector) {
    return selector->keys.is_all && selector->channels.is_all && selector->has_all_databases &&
           command_set_has_all(&selector->commands);
}

/* ---- as text ---- */

void selector_describe_keys(const struct selector *selector, struct buffer *text) {
    static const char *const signs[] = {
        [PATTERN_READ] = "%R~", [PATTERN_WRITE] = "%W~", [PATTERN_READ_WRITE] = "~"};
    const struct patterns *keys = &selector->keys;
    buffer_append_string(text, keys->is_all ? "~*" : "");
    for (size_t i = 0; i < keys->count; i++) {
        /* "~*" would be read as allkeys, which no other pattern may follow. */
        bool is_ambiguous = keys->items[i].rights == PATTERN_READ_WRITE &&
                            glob_is_any(patterns_text(keys, i)) && keys->count > 1;
        buffer_append_string(text, i == 0 ? "" : " ");
        buffer_append_string(text, is_ambiguous ? "%RW~" : signs[keys->items[i].rights]);
        buffer_append_span(text, patterns_text(keys, i));
    }
}

void selector_describe_channels(const struct selector *selector, struct buffer *text) {
    buffer_append_string(text, selector->channels.is_all ? "&*" : "");
    for (size_t i = 0; i < selector->channels.count; i++) {
        buffer_append_string(text, i == 0 ? "&" : " &");
        buffer_append_span(text, patterns_text(&selector->channels, i));
    }
}

void selector_describe_databases(const struct selector *selector, struct buffer *text) {
    for (size_t i = 0; i < selector->databases_count; i++) {
        buffer_format(text, "%s%u", i == 0 ? DATABASES_WORD : ",", selector->databases[i]);
    }
}

void selector_describe(const struct selector *selector, struct buffer *text) {
    selector_describe_keys(selector, text);
    buffer_append_string(text, selector->keys.is_all || selector->keys.count != 0 ? " " : "");
    if (!selector->channels.is_all) {
        buffer_append_string(text,
                             selector->channels.count == 0 ? "resetchannels" : "resetchannels ");
    }
    selector_describe_channels(selector, text);
    if (!selector->has_all_databases) {
        buffer_append_string(text, selector->databases_count == 0 ? " resetdbs" : " ");
        selector_describe_databases(selector, text);
    }
    buffer_append_byte(text, ' ');
    command_set_describe(&selector->commands, text);
}
