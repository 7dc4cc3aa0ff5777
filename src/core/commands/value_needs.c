#include "core/commands/value_needs.h"

#include "base/memory.h"

#define KEYS_AT_ONCE 64

void value_needs_visit(const struct command *command, const struct span *args, uint32_t args_count,
                       bool (*visit)(void *context, struct span key), void *context) {
    uint32_t few[KEYS_AT_ONCE];
    uint32_t *indexes = few;
    const int count = command_keys(command, args, args_count, few, KEYS_AT_ONCE);
    if (count > KEYS_AT_ONCE) {
        indexes = memory_alloc((size_t)count * sizeof(*indexes));
        command_keys(command, args, args_count, indexes, count);
    }
    for (int i = 0; i < count; i++) {
        const struct span key = args[indexes[i]];
        if (value_is_needed(command, args, args_count, key) && !visit(context, key)) {
            break;
        }
    }
    if (indexes != few) {
        memory_free(indexes);
    }
}

bool value_skip_all(const struct span *args, uint32_t args_count, struct span key) {
    (void)args;
    (void)args_count;
    (void)key;
    return true;
}

/* Compares names, because a script passes equal arguments with one address. */
bool value_skip_first(const struct span *args, uint32_t args_count, struct span key) {
    bool is_only_target = span_equal(key, args[1]);
    for (uint32_t i = 2; is_only_target && i < args_count; i++) {
        is_only_target = !span_equal(key, args[i]);
    }
    return is_only_target;
}

/* Compares addresses, because a target in another database may have the source's name. */
bool value_skip_all_but_first(const struct span *args, uint32_t args_count, struct span key) {
    (void)args_count;
    return key.bytes != args[1].bytes;
}
