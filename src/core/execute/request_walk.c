#include "core/execute/request_walk.h"

#include "base/numbers.h"

/* Reads the number of a database. Returns false if the client cannot select such a database. */
static bool parse(struct database_view view, struct span text, uint32_t *database) {
    int64_t number;
    if (!number_parse(text, &number) || number < 0 || number >= view.keyspace->database_count) {
        return false;
    }
    *database = (uint32_t)number;
    return *database == 0 || !keyspace_keeps_whole(view.keyspace, *database) || view.has_unsharded;
}

uint32_t database_view_named(struct database_view view, const struct queued_command *command,
                             uint32_t databases[2]) {
    const struct database_spec *spec = &command->command->command->databases;
    uint32_t count = 0;
    for (uint32_t i = spec->first; i != 0 && i < command->args_count && count < 2; i++) {
        if (spec->keyword != NULL && !span_is(command->args[i - 1], spec->keyword)) {
            continue;
        }
        count = spec->keyword == NULL ? count : 0; /* Of several DB options the last one counts. */
        if (!parse(view, command->args[i], &databases[count++])) {
            return 0;
        }
    }
    return count;
}

void key_walk_begin(struct key_walk *walk, const struct queued_command *command) {
    const struct command *row = command->command->command;
    walk->args = command->args;
    walk->next = 0;
    walk->allocated = NULL;
    walk->count =
        command_keys(row, walk->args, command->args_count, walk->indexes, KEY_WALK_INLINE_KEYS);
    if (UNLIKELY(walk->count > KEY_WALK_INLINE_KEYS)) {
        walk->allocated = memory_try_alloc((size_t)walk->count * sizeof(*walk->allocated));
    }
    if (walk->allocated != NULL) {
        command_keys(row, walk->args, command->args_count, walk->allocated, walk->count);
    }
    walk->is_unknown = walk->count > KEY_WALK_INLINE_KEYS && walk->allocated == NULL;
}
