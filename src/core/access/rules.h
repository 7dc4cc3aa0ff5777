/* Rules: what the code that reads the words of ACL SETUSER shares. A function that applies a rule
 * answers NULL, or the reason for its refusal in the words of Redis. */
#ifndef TARN_ACCESS_RULES_H
#define TARN_ACCESS_RULES_H

#include "core/commands/command.h"

#define RULE_SYNTAX_ERROR "Syntax error"

/* The settings of the server that are needed to parse an ACL rule. */
struct rule_setting {
    const struct command_table *commands;
    bool has_all_channels; /* acl-pubsub-default: a new selector begins with &* */
};

static inline bool rule_begins_with(struct span rule, char byte) {
    return rule.length != 0 && rule.bytes[0] == byte;
}

static inline bool rule_ends_with(struct span rule, char byte) {
    return rule.length != 0 && rule.bytes[rule.length - 1] == byte;
}

/* The rule without its first COUNT bytes. */
static inline struct span rule_behind(struct span rule, size_t count) {
    return span_of(rule.bytes + count, rule.length - count);
}

/* Whether TEXT can be written as one word of a line: it has no white space and no zero byte. */
static inline bool rule_is_word(struct span text) {
    for (size_t i = 0; i < text.length; i++) {
        if (byte_is_space(text.bytes[i]) || text.bytes[i] == '\0') {
            return false;
        }
    }
    return true;
}

/* Takes the bytes up to the next blank or tab off REST, and that separator, too. */
static inline struct span rule_take_word(struct span *rest) {
    size_t length = 0;
    while (length < rest->length && rest->bytes[length] != ' ' && rest->bytes[length] != '\t') {
        length++;
    }
    struct span word = span_of(rest->bytes, length);
    *rest = rule_behind(*rest, length + (length < rest->length));
    return word;
}

#endif
