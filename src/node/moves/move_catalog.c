#include "node/moves/move_catalog.h"

#include "core/commands/catalog_changes.h"
#include "node/worker/connection/gate.h"
#include "node/worker/slots/move_payload.h"
#include "node/worker/state/stop.h"

bool move_catalog_is_due(const struct node *node, uint64_t sent) {
    struct index_catalog *catalog = keyspace_catalog(node->keyspace);
    return sent != atomic_load(&catalog->version);
}

void move_catalog_write(const struct node *node, uint64_t *sent, struct buffer *payload) {
    struct index_catalog *catalog = keyspace_catalog(node->keyspace);
    /* The count is read first, so a concurrent change makes another payload due. */
    *sent = atomic_load(&catalog->version);
    move_payload_begin(payload, MOVE_PAYLOAD_CATALOG);
    index_catalog_write(catalog, payload);
}

struct transfer {
    struct node *node;
    struct span serialized;
    enum move_catalog_status status;
};

/* Under a stop. */
static void replace(void *context) {
    struct transfer *transfer = context;
    struct worker *worker = transfer->node->workers[0];
    struct index_catalog *catalog = keyspace_catalog(transfer->node->keyspace);
    /* Even an equal catalog counts as a change: see core/forwarding/adoption.h. */
    atomic_fetch_add(&catalog->version, 1);
    if (!catalog_is_valid(transfer->serialized)) {
        transfer->status = MOVE_CATALOG_REFUSED;
    } else if (catalog_digest_of(transfer->serialized) == atomic_load(&catalog->digest)) {
        transfer->status = MOVE_CATALOG_TAKEN;
    } else if (node_is_led(transfer->node) || worker->is_paused) {
        transfer->status = MOVE_CATALOG_LATER;
    } else {
        struct call call = {.environment = &worker->executor.environment, .now_ms = worker->now_ms};
        gate_begin_group(worker);
        transfer->status = catalog_emit_adoption(&call, transfer->serialized)
                               ? MOVE_CATALOG_TAKEN
                               : MOVE_CATALOG_REFUSED;
        worker->executor.changes += call.changes;
        gate_append(worker);
    }
}

enum move_catalog_status move_catalog_take(struct node *node, struct span payload) {
    struct transfer transfer = {.node = node,
                                .serialized = span_of(payload.bytes + 1, payload.length - 1)};
    stop_visit(node, replace, &transfer);
    return transfer.status;
}
