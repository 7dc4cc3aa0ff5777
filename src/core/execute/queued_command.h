/* A command with its arguments, to be run later: queued by MULTI, or waiting. A copy outlives the
 * connection's input; large arguments are kept by reference.
 */
#ifndef TARN_EXECUTE_QUEUED_COMMAND_H
#define TARN_EXECUTE_QUEUED_COMMAND_H

#include "core/commands/command.h"

#include <stdint.h>

struct queued_command {
    const struct command_entry *command;
    struct span *args;     /* of a copy: one allocation with the bytes behind */
    struct block **blocks; /* NULL, or as many as args */
    uint32_t args_count;
};

/* Its flags (enum command_flag): those of its row, or those that its script declares. */
static inline unsigned queued_command_flags(const struct worker *worker,
                                            const struct queued_command *queued) {
    const struct command *command = queued->command->command;
    return LIKELY(command->find_flags == NULL)
               ? command->flags
               : command->find_flags(worker, command, queued->args, queued->args_count);
}

/* False: no memory. */
bool queued_command_copy(struct queued_command *copy, const struct queued_command *command);
void queued_command_free(struct queued_command *copy);
/* Memory that a copy allocates: its spans, and the arguments that are not shared blocks. */
size_t queued_command_copied_bytes(const struct queued_command *command);
/* Memory that a copy takes. */
size_t queued_command_bytes(const struct queued_command *copy);

#endif
