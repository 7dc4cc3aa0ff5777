#include "node/worker/cold/expansion.h"

#include "base/headroom.h"
#include "base/memory.h"
#include "core/commands/value_needs.h"
#include "core/store/compression/compression.h"
#include "node/worker/admission.h"
#include "node/worker/connection/transit.h"

/* Returns the plain size of the key's value if it is compressed, and its store is usable. */
static size_t key_bytes(const struct worker *worker, uint32_t database, struct span key) {
    const uint16_t slot = slot_of_key(key);
    if (!worker_has_slot(worker, slot)) {
        return 0;
    }
    const struct store *store = keyspace_store(worker->node->keyspace, slot);
    const struct table_cell *cell = store_find(store, database, slot, store_hash(store, key), key);
    return cell != NULL && entry_is_compressed(table_cell_element(*cell))
               ? entry_plain_bytes(table_cell_element(*cell))
               : 0;
}

/* Returns the memory that decompressing the values of a data command would take. */
static size_t command_bytes(const struct worker *worker, uint32_t database,
                            const struct queued_command *command) {
    const struct command *row = command->command->command;
    uint32_t *indexes = memory_alloc(command->args_count * sizeof(*indexes));
    const int most = (int)command->args_count;
    const int count = command_keys(row, command->args, command->args_count, indexes, most);
    size_t bytes = 0;
    for (int i = 0; i < count && i < most; i++) {
        const struct span key = command->args[indexes[i]];
        if (value_is_needed(row, command->args, command->args_count, key)) {
            bytes += key_bytes(worker, database, key);
        }
    }
    memory_free(indexes);
    return bytes;
}

bool expansion_admit(struct worker *worker, struct connection *connection,
                     const struct queued_command *command) {
    if (connection_output_bytes(connection) >= TRANSIT_BYTES_MIN) {
        transit_declare_any(connection, 0);
    }
    /* A few keys cannot expand to a size that needs a check. */
    if (command->args_count <= HEADROOM_SMALL_BYTES / COMPRESSION_VALUE_BYTES_MAX ||
        command->command->command->session != NULL) {
        return true;
    }
    const size_t bytes = command_bytes(worker, connection->database, command);
    if (!headroom_fits(bytes)) {
        admission_reject(worker, connection, command->command,
                         "OOM command not allowed: not enough memory to decompress its values");
        return false;
    }
    if (bytes >= TRANSIT_BYTES_MIN) {
        transit_declare_any(connection, bytes); /* Other workers may measure meanwhile. */
    }
    return true;
}
