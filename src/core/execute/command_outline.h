/* Describes a command for the crash report, without its values. Async-signal-safe. */
#ifndef TARN_EXECUTE_COMMAND_OUTLINE_H
#define TARN_EXECUTE_COMMAND_OUTLINE_H

#include "base/crash_context.h"
#include "core/commands/command.h"

/* Appends a line with the name, the keys and the lengths of the other arguments, such as
 * `set "key" <5 bytes>`. `entry` is NULL for an unknown command. The arguments may be invalid. */
void command_outline_append(struct fixed_text *text, const struct command_entry *entry,
                            const struct span *args, uint32_t args_count);

#endif
