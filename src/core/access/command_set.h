/* Command set: the commands that a selector allows, as one bit for each row of the command table.
 * The set also keeps the rules that made it, because ACL GETUSER and ACL LIST show them.
 *
 * Lifecycle: zeroed (-@all), command_set_apply() for each rule, counterparts_settle(), any number
 * of questions from any thread, command_set_free().
 */
#ifndef TARN_ACCESS_COMMAND_SET_H
#define TARN_ACCESS_COMMAND_SET_H

#include "core/access/rules.h"

#define COMMAND_SET_ROWS_MAX 1024
/* Of the rules that a set keeps. Only first arguments and absent names can add up to so much. */
#define COMMAND_SET_RULES_BYTES_MAX ((size_t)32 * 1024)

struct command_set {
    uint64_t bits[COMMAND_SET_ROWS_MAX / 64];
    bool begins_with_all;          /* the rules follow +@all, not -@all */
    struct buffer rules;           /* "+@read -keys ": lower case, a blank behind each */
    struct buffer first_arguments; /* "+select|0 ": those of the rules that still hold */
};

/* +@all or -@all. */
void command_set_reset(struct command_set *set, bool has_all);
/* RULE begins with + or -, and names a command, a subcommand, a first argument or a category.
 * Commands go by their own names, whatever rename-command says. A rule with one of
 * absent_names.h is only kept. */
const char *command_set_apply(struct command_set *set, const struct command_table *commands,
                              struct span rule);
struct command_set command_set_copy(const struct command_set *set);
void command_set_free(struct command_set *set);

static inline bool command_set_has(const struct command_set *set,
                                   const struct command_entry *entry) {
    return (set->bits[entry->number / 64] >> entry->number % 64 & 1) != 0;
}

/* Allows or forbids this one row. The kept rules stay as they are. */
static inline void command_set_put(struct command_set *set, const struct command_entry *entry,
                                   bool is_allowed) {
    uint64_t bit = UINT64_C(1) << entry->number % 64;
    uint64_t *word = &set->bits[entry->number / 64];
    *word = is_allowed ? *word | bit : *word & ~bit;
}

/* Whether a rule such as +select|0 allows the command with this first argument. */
bool command_set_has_first_argument(const struct command_set *set,
                                    const struct command_entry *entry, struct span argument);
bool command_set_has_all(const struct command_set *set);
/* Appends "-@all +get +set". */
void command_set_describe(const struct command_set *set, struct buffer *text);

#endif
