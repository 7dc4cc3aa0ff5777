#include "core/execute/transaction.h"

#include "base/hash/hash.h"
#include "base/memory.h"
#include "core/store/watch.h"

/* The index of watched keys is at most half full. */
#define CELLS_PER_KEY 2
#define BYTES_PER_KEY (sizeof(struct watched_key) + CELLS_PER_KEY * sizeof(uint32_t))

void transaction_init(struct transaction *transaction) {
    *transaction = (struct transaction){0};
}

void transaction_close(struct transaction *transaction) {
    for (uint32_t i = 0; i < transaction->commands_count; i++) {
        queued_command_free(&transaction->commands[i]);
    }
    memory_free(transaction->commands);
    transaction->commands = NULL;
    transaction->commands_count = 0;
    transaction->commands_capacity = 0;
    transaction->queued_bytes = 0;
    transaction->needs = (struct needs){0};
    transaction->behind_select = 0;
    transaction->has_selected = false;
    transaction->is_open = false;
    transaction->is_aborted = false;
}

void transaction_unwatch(struct transaction *transaction) {
    for (uint32_t i = 0; i < transaction->watched_count; i++) {
        memory_free((void *)(uintptr_t)transaction->watched[i].key.bytes);
    }
    memory_free(transaction->watched);
    transaction->watched = NULL;
    transaction->watched_count = 0;
    transaction->watched_capacity = 0;
    transaction->watched_bytes = 0;
}

void transaction_free(struct transaction *transaction) {
    transaction_close(transaction);
    transaction_unwatch(transaction);
    memory_free(transaction->tunnels);
    memory_free(transaction->saves);
    buffer_free(&transaction->messages);
    if (transaction->answers != NULL) {
        reply_free(transaction->answers);
        memory_free(transaction->answers);
    }
}

static bool commands_grow(struct transaction *transaction) {
    size_t capacity = (size_t)transaction->commands_capacity * 2 + 4;
    struct queued_command *commands =
        capacity > UINT32_MAX
            ? NULL
            : memory_try_realloc(transaction->commands, capacity * sizeof(struct queued_command));
    if (commands == NULL) {
        return false;
    }
    transaction->commands = commands;
    transaction->commands_capacity = (uint32_t)capacity;
    return true;
}

bool transaction_queue(struct transaction *transaction, const struct queued_command *command) {
    struct queued_command copy;
    if ((transaction->commands_count == transaction->commands_capacity &&
         !commands_grow(transaction)) ||
        !queued_command_copy(&copy, command)) {
        return false;
    }
    transaction->commands[transaction->commands_count++] = copy;
    transaction->queued_bytes += queued_command_bytes(&copy);
    needs_add(&transaction->needs, &copy);
    if (command->command->command->databases.is_selected) {
        transaction->behind_select = transaction->commands_count;
    }
    return true;
}

/* Returns the index of the watched keys: a hash table with linear probing, which follows the array
 * in the same allocation. A cell holds a position in the array plus one, or 0 if it is free. */
static uint32_t *watched_index(const struct transaction *transaction) {
    return (void *)(transaction->watched + transaction->watched_capacity);
}

/* Returns the key's cell in the index, or the free cell where it belongs. The index's address seeds
 * the hash, so that clients cannot easily choose keys that collide. */
static uint32_t *watched_cell(const struct transaction *transaction, uint32_t database,
                              struct span key) {
    uint32_t *cells = watched_index(transaction);
    const size_t count = (size_t)transaction->watched_capacity * CELLS_PER_KEY;
    size_t at = hash_bytes(key, (uintptr_t)cells + database) % count;
    for (; cells[at] != 0; at = (at + 1) % count) {
        const struct watched_key *watched = &transaction->watched[cells[at] - 1];
        if (watched->database == database && span_equal(watched->key, key)) {
            break;
        }
    }
    return &cells[at];
}

struct watched_key *transaction_watched(struct transaction *transaction, uint32_t database,
                                        struct span key) {
    const uint32_t cell =
        transaction->watched_count == 0 ? 0 : *watched_cell(transaction, database, key);
    return cell == 0 ? NULL : &transaction->watched[cell - 1];
}

/* Enlarges the array of watched keys, and rebuilds its index. Returns false if memory is short. */
static bool watched_grow(struct transaction *transaction) {
    size_t capacity = (size_t)transaction->watched_capacity * 2 + 4;
    struct watched_key *watched =
        capacity > UINT32_MAX ? NULL
                              : memory_try_realloc(transaction->watched, capacity * BYTES_PER_KEY);
    if (watched == NULL) {
        return false;
    }
    transaction->watched = watched;
    transaction->watched_capacity = (uint32_t)capacity;
    memset(watched_index(transaction), 0, capacity * CELLS_PER_KEY * sizeof(uint32_t));
    for (uint32_t i = 0; i < transaction->watched_count; i++) {
        *watched_cell(transaction, watched[i].database, watched[i].key) = i + 1;
    }
    return true;
}

bool transaction_watch(struct transaction *transaction, const struct watched_key *watched) {
    if (transaction->watched_count == transaction->watched_capacity && !watched_grow(transaction)) {
        return false;
    }
    char *key = memory_try_alloc(watched->key.length);
    if (key == NULL) {
        return false;
    }
    if (watched->key.length != 0) {
        memcpy(key, watched->key.bytes, watched->key.length);
    }
    struct watched_key *added = &transaction->watched[transaction->watched_count++];
    *added = *watched;
    added->key = span_of(key, watched->key.length);
    *watched_cell(transaction, added->database, added->key) = transaction->watched_count;
    transaction->watched_bytes += watched->key.length;
    return true;
}

size_t transaction_watched_bytes(const struct transaction *transaction) {
    return transaction->watched_capacity * BYTES_PER_KEY +
           transaction->watched_count * sizeof(struct watch) + 2 * transaction->watched_bytes;
}
