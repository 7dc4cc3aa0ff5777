#include "core/execute/command_outline.h"

#define SHOWN_ARGS_MAX 32

/* Returns one bit for each shown argument that is a key. */
static uint64_t find_keys(const struct command *command, const struct span *args,
                          uint32_t args_count) {
    uint32_t indexes[SHOWN_ARGS_MAX];
    uint64_t keys = 0;
    const int count = command_arity_fits(command, args_count)
                          ? command_keys(command, args, args_count, indexes, SHOWN_ARGS_MAX)
                          : 0;
    for (int i = 0; i < count && i < SHOWN_ARGS_MAX; i++) {
        keys |= indexes[i] < SHOWN_ARGS_MAX ? UINT64_C(1) << indexes[i] : 0;
    }
    return keys;
}

void command_outline_append(struct fixed_text *text, const struct command_entry *entry,
                            const struct span *args, uint32_t args_count) {
    fixed_text_string(text, entry == NULL ? "(unknown)" : entry->full_name);
    const uint64_t keys = entry == NULL ? 0 : find_keys(entry->command, args, args_count);
    const uint32_t first = entry != NULL && entry->parent != NULL ? 2 : 1;
    for (uint32_t i = first; i < args_count && i < SHOWN_ARGS_MAX; i++) {
        fixed_text_string(text, " ");
        if (((keys >> i) & 1) != 0) {
            crash_context_append_name(text, args[i]);
        } else {
            fixed_text_decimal(text, "<", args[i].length);
            fixed_text_string(text, args[i].length == 1 ? " byte>" : " bytes>");
        }
    }
    if (args_count > SHOWN_ARGS_MAX) {
        fixed_text_decimal(text, " and ", args_count - SHOWN_ARGS_MAX);
        fixed_text_string(text, " more");
    }
    fixed_text_string(text, "\n");
}
