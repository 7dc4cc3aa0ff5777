#include "node/replication/feeding/primary_heal.h"

#include "base/logger.h"
#include "base/memory.h"
#include "core/commands/call.h"
#include "core/store/image/digest_keys.h"
#include "core/store/payload/value_codec.h"
#include "core/store/slot_memory.h"
#include "node/replication/feeding/replica_links.h"
#include "node/replication/feeding/value_step.h"
#include "node/worker/connection/gate.h"
#include "node/worker/request/key_holds.h"
#include "node/worker/state/stop.h"

struct healed_key {
    struct key_hold hold; /* hold.key is in the rows */
    uint32_t database;
    struct buffer payload;
    int64_t expiry_ms;
    bool is_absent;
};

struct primary_heal {
    struct replicator *replicator;
    struct value_step step;
    uint16_t slot;
    struct buffer rows;
    struct healed_key *keys;
    uint32_t count;
    uint64_t position;      /* in the log, where the values are asked for, ... */
    struct history history; /* ... and its history */
    bool is_held;
    bool writes;
    uint64_t healed;
};

static struct node *node_of(const struct primary_heal *heal) {
    return &heal->replicator->server->node;
}

static struct worker *owner_of(const struct primary_heal *heal) {
    struct node *node = node_of(heal);
    return node->workers[node->keyspace->owners[heal->slot]];
}

/* ---- under a stop ---- */

static void hold_keys(void *context) {
    struct primary_heal *heal = context;
    struct node *node = node_of(heal);
    const struct node_state *state = node_state(node);
    heal->is_held = state->log != NULL && !state->is_replica;
    for (uint32_t i = 0; i < heal->count && heal->is_held; i++) {
        heal->is_held = key_holds_add(node, &heal->keys[i].hold);
    }
    if (state->log != NULL) {
        heal->position = oplog_end_position(state->log);
        heal->history = oplog_origin(state->log).history;
    }
}

static void emit(struct call *call, struct place *place, const struct healed_key *key) {
    bool is_over = key->expiry_ms != ENTRY_NO_EXPIRY && call_is_past(call, key->expiry_ms);
    if (key->is_absent || is_over) {
        if (place->cell != NULL) {
            call_emit(call, place, &(struct effect){.kind = EFFECT_KEY_DELETE});
        }
        return;
    }
    struct span payload = buffer_span(&key->payload);
    struct value_content content;
    store_charge(place->store, place->slot);
    if (value_decode(place->store, payload, &content) == VALUE_DECODED) {
        call_emit(call, place,
                  &(struct effect){
                      .kind = EFFECT_VALUE_RESTORE,
                      .value = payload,
                      .content = &content,
                      .number = VALUE_ACCESS_NEW,
                      .expiry_ms = key->expiry_ms,
                  });
    }
}

static void write_keys(struct primary_heal *heal, struct worker *worker) {
    struct store *store = keyspace_store(node_of(heal)->keyspace, heal->slot);
    for (uint32_t i = 0; i < heal->count; i++) {
        const struct healed_key *key = &heal->keys[i];
        struct call call = {
            .environment = &worker->executor.environment,
            .database = key->database,
            .now_ms = worker->now_ms,
        };
        struct place place = {
            .store = store,
            .key = key->hold.key,
            .hash = store_hash(store, key->hold.key),
            .database = key->database,
            .slot = heal->slot,
        };
        place_find(&place);
        gate_begin_group(worker);
        emit(&call, &place, key);
        worker->executor.changes += call.changes;
    }
    gate_append(worker);
}

static bool may_write(const struct primary_heal *heal) {
    const struct node *node = node_of(heal);
    const struct node_state *state = node_state(node);
    struct history history = {0};
    if (state->log != NULL) {
        history = oplog_origin(state->log).history;
    }
    const struct value_node view = {
        .has_log = state->log != NULL,
        .has_turned = !history_equal(&history, &heal->history),
        .is_replica = state->is_replica,
        .is_paused = owner_of(heal)->is_paused,
    };
    return value_step_may_write(&view);
}

static void let_go(void *context) {
    struct primary_heal *heal = context;
    struct node *node = node_of(heal);
    heal->writes = heal->writes && may_write(heal);
    if (heal->writes) {
        write_keys(heal, owner_of(heal));
    }
    for (uint32_t i = 0; i < heal->count; i++) {
        key_holds_remove(node, &heal->keys[i].hold);
    }
    key_holds_wake(node);
}

/* ---- begin and end ---- */

static void end(struct primary_heal *heal, bool writes) {
    heal->writes = writes;
    stop_visit(node_of(heal), let_go, heal);
    for (uint32_t i = 0; i < heal->count; i++) {
        buffer_free(&heal->keys[i].payload);
    }
    if (heal->writes) {
        heal->healed++;
        log_notice("Slot %u of this primary was repaired: %u keys were set to the values held by "
                   "the majority of nodes",
                   heal->slot, heal->count);
    }
    memory_free(heal->keys);
    buffer_free(&heal->rows);
    heal->keys = NULL;
    value_step_end(&heal->step);
}

/* False: they are too many. */
static bool take_rows(struct primary_heal *heal, const struct digest_verdict *verdict) {
    if (!verdict->keys_are_known || verdict->keys > PRIMARY_HEAL_KEYS_MAX) {
        return false;
    }
    struct digest_key row;
    buffer_append_span(&heal->rows, verdict->rows);
    heal->keys = memory_alloc_zeroed((size_t)verdict->keys * sizeof(heal->keys[0]));
    heal->count = 0;
    for (struct span rest = buffer_span(&heal->rows);
         heal->count < verdict->keys && digest_keys_read(&rest, &row);) {
        struct healed_key *key = &heal->keys[heal->count++];
        key->hold = (struct key_hold){.key = row.key, .owner = heal};
        key->database = row.database;
        list_init(&key->hold.link);
    }
    return true;
}

const char *primary_heal_begin(struct primary_heal *heal, const struct digest_verdict *verdict) {
    if (heal->step.is_on) {
        return NULL; /* It comes again. */
    }
    if (!take_rows(heal, verdict)) {
        return "too many keys differ, or they could not be identified";
    }
    heal->slot = verdict->slot;
    value_step_begin(&heal->step, heal->count, heal->replicator->now_ms);
    stop_visit(node_of(heal), hold_keys, heal);
    const struct message_fetch fetch = {.number = heal->step.number,
                                        .rows = buffer_span(&heal->rows)};
    bool is_asked = heal->is_held && replica_links_fetch(heal->replicator->replica_links,
                                                         verdict->node_id, &fetch, heal->position);
    bool is_clash = !heal->is_held;
    if (!is_asked) {
        end(heal, false);
    }
    return is_asked || is_clash ? NULL : "the replica that has the correct values is not connected";
}

void primary_heal_value(struct primary_heal *heal, const struct message_value *value) {
    enum value_answer answer = value_step_take(&heal->step, value);
    if (answer == VALUE_IS_IGNORED) {
        return;
    }
    if (answer == VALUE_IS_TOO_LARGE) {
        log_warning(
            "Slot %u of this primary cannot be healed: its values are too large to fetch from a "
            "replica. Fail over to a replica (CLUSTER FAILOVER or FAILOVER) to repair it",
            heal->slot);
        end(heal, false);
        return;
    }
    struct healed_key *key = &heal->keys[value->place];
    buffer_append_span(&key->payload, value->part);
    key->expiry_ms = value->expiry_ms;
    key->is_absent = (value->flags & MESSAGE_VALUE_ABSENT) != 0;
    if (answer == VALUE_IS_LAST) {
        end(heal, true);
    }
}

void primary_heal_step(struct primary_heal *heal) {
    if (value_step_is_late(&heal->step, heal->replicator->now_ms)) {
        end(heal, false);
    }
}

uint64_t primary_heal_count(const struct primary_heal *heal) {
    return heal->healed;
}

struct primary_heal *primary_heal_new(struct replicator *replicator) {
    struct primary_heal *heal = memory_alloc_zeroed(sizeof(*heal));
    heal->replicator = replicator;
    return heal;
}

void primary_heal_free(struct primary_heal *heal) {
    if (heal->step.is_on) {
        end(heal, false);
    }
    memory_free(heal);
}
