/* Value needs: whether a command needs the value of a key, or can leave a cold value on disk.
 * call_place() and the fetching ahead of dispatch ask the same question, so they agree.
 *
 * A command that skips a value gets a cold entry. That entry has the key, the type, the expiry, the
 * access data and a string's length. The command may delete, replace or move the entry. Warming
 * moves an entry, so a command that has one key as source and target looks the source up first.
 */
#ifndef TARN_COMMANDS_VALUE_NEEDS_H
#define TARN_COMMANDS_VALUE_NEEDS_H

#include "core/commands/command.h"

/* The arguments fit the command's arity. A call without a command needs all values. */
static inline bool value_is_needed(const struct command *command, const struct span *args,
                                   uint32_t args_count, struct span key) {
    return command == NULL || command->skips_value == NULL ||
           !command->skips_value(args, args_count, key);
}

/* Calls `visit` for each key whose value the command needs, until it returns false. */
void value_needs_visit(const struct command *command, const struct span *args, uint32_t args_count,
                       bool (*visit)(void *context, struct span key), void *context);

/* ---- for command.skips_value ---- */

/* The command needs no value at all: DEL, TTL, MSET. */
bool value_skip_all(const struct span *args, uint32_t args_count, struct span key);
/* The command overwrites args[1], and its sources follow: SUNIONSTORE. */
bool value_skip_first(const struct span *args, uint32_t args_count, struct span key);
/* The command reads args[1], and overwrites any other key: COPY. */
bool value_skip_all_but_first(const struct span *args, uint32_t args_count, struct span key);

#endif
