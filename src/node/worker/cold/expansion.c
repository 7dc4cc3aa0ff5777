#include "node/worker/cold/expansion.h"

#include "base/headroom.h"
#include "core/commands/value_needs.h"
#include "core/store/compression/compression.h"
#include "node/worker/cold/fetching.h"
#include "node/worker/connection/refusal.h"
#include "node/worker/connection/transit.h"

/* A script or transaction is checked whenever it has added this much to the stores. */
#define GROUP_CHECK_BYTES ((size_t)2 * 1024 * 1024)
/* Other workers may be reading and warming large values at the same time. So a command leaves
 * memory for this many more values like its largest one on disk, up to a maximum. */
#define MARGIN_VALUES 3
#define MARGIN_BYTES_MAX ((size_t)32 * 1024 * 1024)

/* The memory that warming the values of a command would take. */
struct expansion {
    const struct worker *worker;
    uint32_t database;
    size_t compressed_bytes; /* the plain size of compressed values */
    size_t disk_bytes;       /* the size of values on disk */
    size_t largest_bytes;    /* of the largest of these */
    size_t read_bytes;       /* of the largest one that needs a read buffer too */
};

/* Adds the plain size of the key's value if it is cold, and its store is usable. */
static bool add_key(void *context, struct span key) {
    struct expansion *expansion = context;
    const uint16_t slot = slot_of_key(key);
    if (!worker_has_slot(expansion->worker, slot)) {
        return true;
    }
    const struct store *store = keyspace_store(expansion->worker->node->keyspace, slot);
    const struct table_cell *cell =
        store_find(store, expansion->database, slot, store_hash(store, key), key);
    const struct entry *entry = cell == NULL ? NULL : table_cell_element(*cell);
    if (entry != NULL && entry_is_compressed(entry)) {
        expansion->compressed_bytes += entry_plain_bytes(entry);
    } else if (entry != NULL && entry_is_on_disk(entry)) {
        const size_t bytes = entry_locator(entry).length;
        expansion->disk_bytes += bytes;
        if (bytes > expansion->largest_bytes) {
            expansion->largest_bytes = bytes;
        }
        if (bytes > expansion->read_bytes && !fetching_has_value(expansion->worker, store, entry)) {
            expansion->read_bytes = bytes;
        }
    }
    return true;
}

/* Whether a read in a script or transaction may warm no value at all. Such a request can warm any
 * number of values. They displace others, but that frees nothing while unread replies refer to
 * those. A write is refused only if its own values do not fit. */
static bool is_exhausted(struct worker *worker, const struct connection *connection,
                         const struct command *row) {
    if (LIKELY(worker->expanded_bytes < GROUP_CHECK_BYTES) ||
        (connection->flags & CONNECTION_IN_GROUP) == 0 || (row->flags & COMMAND_READONLY) == 0) {
        return false;
    }
    if (!headroom_has_pages(HEADROOM_SMALL_BYTES + GROUP_CHECK_BYTES)) {
        return true;
    }
    worker->expanded_bytes = 0;
    return false;
}

bool expansion_admit(struct worker *worker, struct connection *connection,
                     const struct queued_command *command) {
    if (worker->may_expand && connection_output_bytes(connection) >= TRANSIT_BYTES_MIN) {
        transit_declare_any(connection, 0);
    }
    const bool refuses_all = is_exhausted(worker, connection, command->command->command);
    /* A few compressed values cannot expand to a size that needs a check. */
    if ((!worker->may_fetch && !refuses_all &&
         command->args_count <= HEADROOM_SMALL_BYTES / COMPRESSION_VALUE_BYTES_MAX) ||
        command->command->command->session != NULL) {
        return true;
    }
    struct expansion expansion = {.worker = worker, .database = connection->database};
    value_needs_visit(command->command->command, command->args, command->args_count, add_key,
                      &expansion);
    const size_t bytes = expansion.compressed_bytes;
    /* A refused write would leave its script or transaction incomplete, so it needs no margin. */
    const bool is_part_of_write = (connection->flags & CONNECTION_IN_GROUP) != 0 &&
                                  (command->command->command->flags & COMMAND_READONLY) == 0;
    const size_t margin_bytes = is_part_of_write ? 0 : MARGIN_VALUES * expansion.largest_bytes;
    const size_t total_bytes = bytes + expansion.disk_bytes + expansion.read_bytes +
                               (margin_bytes < MARGIN_BYTES_MAX ? margin_bytes : MARGIN_BYTES_MAX);
    if (refuses_all ? total_bytes > 0 : !headroom_fits(total_bytes)) {
        refusal_reply(
            worker, connection, command->command,
            bytes > expansion.disk_bytes
                ? "OOM command not allowed: not enough memory to decompress its values"
                : "OOM command not allowed: not enough memory to read its values from disk");
        return false;
    }
    if (bytes >= TRANSIT_BYTES_MIN) {
        transit_declare_any(connection, bytes); /* Other workers may measure meanwhile. */
    }
    return true;
}
