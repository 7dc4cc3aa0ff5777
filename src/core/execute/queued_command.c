#include "core/execute/queued_command.h"

#include "base/memory.h"

static bool is_block(const struct queued_command *command, uint32_t i) {
    return command->blocks != NULL && command->blocks[i] != NULL;
}

size_t queued_command_copied_bytes(const struct queued_command *command) {
    size_t bytes = command->args_count * sizeof(struct span);
    for (uint32_t i = 0; i < command->args_count; i++) {
        bytes += is_block(command, i) ? 0 : command->args[i].length;
    }
    return bytes;
}

static void args_copy(struct queued_command *copy, const struct queued_command *command) {
    char *place = (char *)(copy->args + copy->args_count);
    for (uint32_t i = 0; i < copy->args_count; i++) {
        struct span argument = command->args[i];
        if (is_block(command, i)) {
            copy->args[i] = argument;
            continue;
        }
        copy->args[i] = span_of(place, argument.length);
        if (argument.length != 0) {
            memcpy(place, argument.bytes, argument.length);
        }
        place += argument.length;
    }
}

bool queued_command_copy(struct queued_command *copy, const struct queued_command *command) {
    *copy = (struct queued_command){.command = command->command, .args_count = command->args_count};
    copy->args = memory_try_alloc(queued_command_copied_bytes(command));
    if (copy->args == NULL) {
        return false;
    }
    if (command->blocks != NULL) {
        copy->blocks = memory_try_alloc(copy->args_count * sizeof(struct block *));
        if (copy->blocks == NULL) {
            memory_free(copy->args);
            return false;
        }
    }
    args_copy(copy, command);
    for (uint32_t i = 0; copy->blocks != NULL && i < copy->args_count; i++) {
        copy->blocks[i] = is_block(command, i) ? block_hold(command->blocks[i]) : NULL;
    }
    return true;
}

void queued_command_free(struct queued_command *copy) {
    for (uint32_t i = 0; copy->blocks != NULL && i < copy->args_count; i++) {
        block_release(copy->blocks[i]);
    }
    memory_free(copy->blocks);
    memory_free(copy->args);
}

size_t queued_command_bytes(const struct queued_command *copy) {
    size_t bytes = queued_command_copied_bytes(copy);
    for (uint32_t i = 0; i < copy->args_count; i++) {
        bytes += is_block(copy, i) ? copy->blocks[i]->length : 0;
    }
    return bytes;
}
