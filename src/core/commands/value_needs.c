#include "core/commands/value_needs.h"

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
