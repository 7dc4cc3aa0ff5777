#include "node/transactions/mentions.h"

#include "base/memory.h"
#include "node/worker/request/databases.h"

#define CELLS_MIN 16

/* The cell that has the key, or the empty one where the key belongs. */
static uint32_t *cell_of(const struct mentions *mentions, struct scratch_key key) {
    for (uint64_t at = hash_bytes(key.key, mentions->secret) + key.database;; at++) {
        uint32_t *cell = &mentions->cells[at & (mentions->cells_count - 1)];
        if (*cell == 0 || (mentions->keys[*cell - 1].database == key.database &&
                           span_equal(mentions_key(mentions, *cell - 1).key, key.key))) {
            return cell;
        }
    }
}

/* Doubles the table. Half of its cells may be used. */
static void grow(struct mentions *mentions) {
    mentions->cells_count = mentions->cells_count == 0 ? CELLS_MIN : 2 * mentions->cells_count;
    mentions->keys =
        memory_realloc(mentions->keys, mentions->cells_count / 2 * sizeof(*mentions->keys));
    memory_free(mentions->cells);
    mentions->cells = memory_alloc_zeroed(mentions->cells_count * sizeof(*mentions->cells));
    for (uint32_t i = 0; i < mentions->keys_count; i++) {
        *cell_of(mentions, mentions_key(mentions, i)) = i + 1;
    }
}

uint32_t mentions_add_key(struct mentions *mentions, struct scratch_key key) {
    if (mentions->keys_count == mentions->cells_count / 2) {
        grow(mentions);
    }
    uint32_t *cell = cell_of(mentions, key);
    if (*cell == 0) {
        mentions->keys[mentions->keys_count] = (struct mentioned_key){
            .database = key.database, .at = mentions->names.length, .length = key.key.length};
        buffer_reserve(&mentions->names, key.key.length + 1);
        buffer_append_span(&mentions->names, key.key);
        *cell = ++mentions->keys_count;
    }
    return *cell - 1;
}

/* Appends the mentions of one command. */
static void list_command(struct mentions *mentions, const struct plan *plan,
                         const struct plan_command *planned, struct buffer *items) {
    const struct queued_command *command = &planned->command;
    const struct command *row = command->command->command;
    const int count = command_keys(row, command->args, command->args_count, NULL, 0);
    if (count <= 0) {
        return;
    }
    uint32_t *indexes = memory_alloc(((size_t)count + 1) * sizeof(*indexes));
    uint32_t named[2];
    const bool transfers = databases_named(plan->connection, command, named) == 1;
    const int mentions_count = transfers ? 2 : count; /* MOVE names its key only once. */
    indexes[count] = 1;
    command_keys(row, command->args, command->args_count, indexes, count);
    for (int i = 0; i < mentions_count; i++) {
        const bool is_target = transfers && i == 1;
        const unsigned flags =
            command_key_flags(row, command->args, command->args_count, indexes[i]);
        const struct mention mention = {
            .key = mentions_add_key(mentions,
                                    (struct scratch_key){is_target ? named[0] : planned->database,
                                                         command->args[indexes[i]]}),
            .argument = indexes[i],
            .is_written = (row->flags & COMMAND_WRITE) != 0 && (flags & KEY_RO) == 0,
            .is_replaced = is_target || (flags & (KEY_OW | KEY_ACCESS)) == KEY_OW,
        };
        buffer_append(items, &mention, sizeof(mention));
    }
    memory_free(indexes);
}

void mentions_list(struct mentions *mentions, const struct plan *plan) {
    struct buffer items = BUFFER_EMPTY;
    *mentions = (struct mentions){
        .first = memory_alloc_zeroed((plan->commands_count + 1) * sizeof(uint32_t)),
        .secret = plan->connection->home->node->keyspace->secret,
    };
    for (uint32_t i = 0; i < plan->commands_count; i++) {
        if (plan->commands[i].merge != MERGE_FRONT) {
            list_command(mentions, plan, &plan->commands[i], &items);
        }
        mentions->first[i + 1] = (uint32_t)(items.length / sizeof(struct mention));
    }
    mentions->items = (struct mention *)(void *)items.bytes;
}

void mentions_free(struct mentions *mentions) {
    memory_free(mentions->items);
    memory_free(mentions->first);
    memory_free(mentions->keys);
    memory_free(mentions->cells);
    buffer_free(&mentions->names);
}
