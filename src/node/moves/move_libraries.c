#include "node/moves/move_libraries.h"

#include "core/commands/effect_codec.h"
#include "node/scripts/functions.h"
#include "node/scripts/scripts.h"
#include "node/worker/connection/gate.h"
#include "node/worker/slots/move_payload.h"

struct transfer {
    struct node *node;
    uint64_t version;
    struct buffer *payload;
    struct span entries;
    struct buffer *error;
    enum move_libraries_status status;
};

static struct libraries *libraries_of(const struct node *node) {
    return &keyspace_store(node->keyspace, 0)->libraries;
}

/* Under a stop. */
static void write_all(void *context) {
    struct transfer *transfer = context;
    const struct libraries *libraries = libraries_of(transfer->node);
    transfer->version = atomic_load(&libraries->version);
    LIST_FOR_EACH(link, &libraries->list) {
        const struct library *library = LIST_ENTRY(link, struct library, link);
        effect_write(transfer->payload,
                     &(struct effect_record){.effect = {.kind = EFFECT_LIBRARY_PUT,
                                                        .field = library->name,
                                                        .value = library->source},
                                             .slot = EFFECT_NODE_SLOT});
    }
}

bool move_libraries_write(struct node *node, uint64_t *version, struct buffer *payload) {
    if (*version == atomic_load(&libraries_of(node)->version)) {
        return false;
    }
    struct transfer transfer = {.node = node, .payload = payload};
    move_payload_begin(payload, MOVE_PAYLOAD_LIBRARIES);
    stop_visit(node, write_all, &transfer);
    *version = transfer.version;
    return true;
}

/* Reads the libraries that this node lacks. False: the entries are damaged. */
static bool read_missing(struct span entries, const struct libraries *own,
                         struct libraries *missing) {
    while (entries.length > 0) {
        struct effect_record record;
        if (effect_read(&entries, &record) != EFFECT_READ_DONE ||
            record.effect.kind != EFFECT_LIBRARY_PUT || !library_is_name(record.effect.field)) {
            return false;
        }
        if (libraries_find(own, record.effect.field) == NULL) {
            libraries_put(missing, record.effect.field, record.effect.value);
        }
    }
    return true;
}

static void put_all(struct libraries *libraries, const struct libraries *more) {
    LIST_FOR_EACH(link, &more->list) {
        const struct library *library = LIST_ENTRY(link, struct library, link);
        libraries_put(libraries, library->name, library->source);
    }
}

/* Whether the libraries load beside the node's own. Two of them may have a function of one name. */
static bool fit_in(struct worker *worker, const struct libraries *missing, struct buffer *error) {
    struct libraries all;
    libraries_init(&all);
    put_all(&all, libraries_of(worker->node));
    put_all(&all, missing);
    const bool fits = functions_try(scripts_machine(worker), &all, error);
    libraries_clear(&all);
    return fits;
}

static void emit_all(struct worker *worker, const struct libraries *libraries) {
    struct call call = {.environment = &worker->executor.environment, .now_ms = worker->now_ms};
    LIST_FOR_EACH(link, &libraries->list) {
        const struct library *library = LIST_ENTRY(link, struct library, link);
        gate_begin_group(worker);
        call_emit_to_database(&call, &(struct effect){.kind = EFFECT_LIBRARY_PUT,
                                                      .field = library->name,
                                                      .value = library->source});
    }
    worker->executor.changes += call.changes;
    gate_append(worker);
}

/* Under a stop. */
static void take_missing(void *context) {
    struct transfer *transfer = context;
    struct worker *worker = transfer->node->workers[0];
    struct libraries missing;
    libraries_init(&missing);
    if (!read_missing(transfer->entries, libraries_of(transfer->node), &missing)) {
        buffer_append_string(transfer->error, "the data is corrupt");
        transfer->status = MOVE_LIBRARIES_REFUSED;
    } else if (missing.count == 0) {
        transfer->status = MOVE_LIBRARIES_TAKEN;
    } else if (node_is_led(transfer->node) || worker->is_paused) {
        transfer->status = MOVE_LIBRARIES_LATER;
    } else if (fit_in(worker, &missing, transfer->error)) {
        emit_all(worker, &missing);
        transfer->status = MOVE_LIBRARIES_TAKEN;
    } else {
        transfer->status = MOVE_LIBRARIES_REFUSED;
    }
    libraries_clear(&missing);
}

enum move_libraries_status move_libraries_take(struct node *node, struct span entries,
                                               struct buffer *error) {
    struct transfer transfer = {.node = node, .entries = entries, .error = error};
    stop_visit(node, take_missing, &transfer);
    return transfer.status;
}
