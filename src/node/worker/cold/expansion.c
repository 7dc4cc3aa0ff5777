#include "node/worker/cold/expansion.h"

#include "base/headroom.h"
#include "core/commands/value_needs.h"
#include "core/store/compression/compression.h"
#include "node/worker/admission.h"
#include "node/worker/connection/transit.h"

/* The memory that decompressing the values of a command would take. */
struct expansion {
    const struct worker *worker;
    uint32_t database;
    size_t bytes;
};

/* Adds the plain size of the key's value if it is compressed, and its store is usable. */
static bool add_key(void *context, struct span key) {
    struct expansion *expansion = context;
    const uint16_t slot = slot_of_key(key);
    if (!worker_has_slot(expansion->worker, slot)) {
        return true;
    }
    const struct store *store = keyspace_store(expansion->worker->node->keyspace, slot);
    const struct table_cell *cell =
        store_find(store, expansion->database, slot, store_hash(store, key), key);
    if (cell != NULL && entry_is_compressed(table_cell_element(*cell))) {
        expansion->bytes += entry_plain_bytes(table_cell_element(*cell));
    }
    return true;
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
    struct expansion expansion = {.worker = worker, .database = connection->database};
    value_needs_visit(command->command->command, command->args, command->args_count, add_key,
                      &expansion);
    const size_t bytes = expansion.bytes;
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
