#include "core/access/command_set.h"

#include "core/access/absent_names.h"
#include "core/access/categories.h"

#define UNKNOWN_NAME "Unknown command or category name in ACL"

/* ---- the kept rules ---- */

/* Whether RULE, without its sign, is NAME followed by a bar and more. */
static bool is_below(struct span rule, struct span name) {
    return rule.length > name.length && rule.bytes[name.length] == '|' &&
           span_equal_nocase(span_of(rule.bytes, name.length), name);
}

/* Removes the rules about NAME, its subcommands and its first arguments. */
static void drop_rules(struct buffer *rules, struct span name) {
    struct span rest = buffer_span(rules);
    buffer_clear(rules);
    while (rest.length != 0) {
        struct span rule = rule_take_word(&rest);
        struct span subject = rule_behind(rule, 1);
        if (!span_equal_nocase(subject, name) && !is_below(subject, name)) {
            memmove(rules->bytes + rules->length, rule.bytes, rule.length + 1);
            buffer_commit(rules, rule.length + 1);
        }
    }
}

/* Appends RULE in place of the earlier rules that it overrides. */
static void keep_rule(struct buffer *rules, struct span rule) {
    drop_rules(rules, rule_behind(rule, 1));
    for (size_t i = 0; i < rule.length; i++) {
        char byte = rule.bytes[i];
        buffer_append_byte(rules, (char)(byte >= 'A' && byte <= 'Z' ? byte - 'A' + 'a' : byte));
    }
    buffer_append_byte(rules, ' ');
}

/* ---- the bits ---- */

/* Allows or forbids a command with all its subcommands, which follow it in the table. */
static void set_command(struct command_set *set, const struct command_table *commands,
                        const struct command_entry *entry, bool is_allowed) {
    size_t i = entry->number;
    do {
        command_set_put(set, command_table_at(commands, i), is_allowed);
        i++;
    } while (i < command_table_count(commands) && command_table_at(commands, i)->parent == entry);
    drop_rules(&set->first_arguments, span_of_string(entry->full_name));
}

static const char *set_category(struct command_set *set, const struct command_table *commands,
                                struct span name, bool is_allowed) {
    unsigned category = category_named(name);
    if (category == 0) {
        return UNKNOWN_NAME;
    }
    for (size_t i = 0; i < command_table_count(commands); i++) {
        const struct command_entry *entry = command_table_at(commands, i);
        if ((categories_of(entry->command) & category) != 0) {
            set_command(set, commands, entry, is_allowed);
        }
    }
    return NULL;
}

/* RULE names no row, so it can only be of the form +command|argument. */
static const char *allow_first_argument(struct command_set *set,
                                        const struct command_table *commands, struct span rule) {
    size_t bar = rule.length - 1;
    while (bar > 0 && rule.bytes[bar] != '|') {
        bar--;
    }
    const struct command_entry *entry =
        bar == 0 || !rule_begins_with(rule, '+')
            ? NULL
            : command_table_named(commands, span_of(rule.bytes + 1, bar - 1));
    if (entry == NULL) {
        return UNKNOWN_NAME;
    }
    if (entry->parent != NULL) {
        return "Allowing first-arg of a subcommand is not supported";
    }
    if (bar + 1 == rule.length || !rule_is_word(rule)) {
        return RULE_SYNTAX_ERROR;
    }
    if (entry->command->subcommands != NULL) {
        return UNKNOWN_NAME;
    }
    if (set->rules.length + rule.length > COMMAND_SET_RULES_BYTES_MAX) {
        return "The ACL rules for first arguments of commands are too long";
    }
    keep_rule(&set->first_arguments, rule);
    return NULL;
}

/* ---- the set ---- */

void command_set_reset(struct command_set *set, bool has_all) {
    memset(set->bits, has_all ? UINT8_MAX : 0, sizeof(set->bits));
    set->begins_with_all = has_all;
    buffer_clear(&set->rules);
    buffer_clear(&set->first_arguments);
}

const char *command_set_apply(struct command_set *set, const struct command_table *commands,
                              struct span rule) {
    ASSERT(command_table_count(commands) <= COMMAND_SET_ROWS_MAX);
    bool is_allowed = rule_begins_with(rule, '+');
    struct span name = rule_behind(rule, 1);
    if (span_is(name, "@all")) {
        command_set_reset(set, is_allowed);
        return NULL;
    }
    const struct command_entry *entry = command_table_named(commands, name);
    const char *refusal = NULL;
    if (entry != NULL) {
        set_command(set, commands, entry, is_allowed);
    } else if (absent_names_have_rule(rule)) {
        bool fits = set->rules.length + rule.length <= COMMAND_SET_RULES_BYTES_MAX;
        refusal = fits ? NULL : "The ACL command rules are too long";
    } else if (rule_begins_with(name, '@')) {
        refusal = set_category(set, commands, rule_behind(name, 1), is_allowed);
    } else {
        refusal = allow_first_argument(set, commands, rule);
    }
    if (refusal == NULL) {
        keep_rule(&set->rules, rule);
    }
    return refusal;
}

struct command_set command_set_copy(const struct command_set *set) {
    struct command_set copy = {.begins_with_all = set->begins_with_all};
    memcpy(copy.bits, set->bits, sizeof(copy.bits));
    buffer_append_span(&copy.rules, buffer_span(&set->rules));
    buffer_append_span(&copy.first_arguments, buffer_span(&set->first_arguments));
    return copy;
}

void command_set_free(struct command_set *set) {
    buffer_free(&set->rules);
    buffer_free(&set->first_arguments);
}

bool command_set_has_first_argument(const struct command_set *set,
                                    const struct command_entry *entry, struct span argument) {
    struct span name = span_of_string(entry->full_name);
    for (struct span rest = buffer_span(&set->first_arguments); rest.length != 0;) {
        struct span subject = rule_behind(rule_take_word(&rest), 1);
        if (is_below(subject, name) &&
            span_equal_nocase(rule_behind(subject, name.length + 1), argument)) {
            return true;
        }
    }
    return false;
}

bool command_set_has_all(const struct command_set *set) {
    uint64_t all = UINT64_MAX;
    for (size_t i = 0; i < COMMAND_SET_ROWS_MAX / 64; i++) {
        all &= set->bits[i];
    }
    return all == UINT64_MAX;
}

void command_set_describe(const struct command_set *set, struct buffer *text) {
    buffer_append_string(text, set->begins_with_all ? "+@all" : "-@all");
    if (set->rules.length != 0) {
        buffer_append_byte(text, ' ');
        buffer_append(text, set->rules.bytes, set->rules.length - 1);
    }
}
