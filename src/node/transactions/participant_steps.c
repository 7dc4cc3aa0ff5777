/* What each step of a participant does. The worker has the locks of the step's stores. */
#include "base/bytes.h"
#include "base/io/clock.h"
#include "base/memory.h"
#include "base/protocol/resp_command.h"
#include "core/access/user.h"
#include "node/forwarding/outlet.h"
#include "node/transactions/open_transactions.h"
#include "node/transactions/participant.h"
#include "node/worker/databases.h"
#include "node/worker/notes.h"
#include "node/worker/session/transactions.h"

#include <limits.h>
#include <stdlib.h>

/* A step that runs. */
struct stepping {
    struct session *session;
    struct connection *connection;
    struct node *node;
    struct participant *participant;
};

static uint16_t slot_at(struct span slots, size_t index) {
    return bytes_load_u16(slots.bytes + index * sizeof(uint16_t));
}

/* ---- queues and records ---- */

/* Returns the queue's only command beside SELECT, or NULL if the queue has several. */
static const struct queued_command *only_command(const struct transaction *transaction) {
    const uint32_t count = transaction->commands_count;
    const bool is_alone =
        count == 1 ||
        (count == 2 && strcmp(transaction->commands[0].command->full_name, "select") == 0);
    return is_alone ? &transaction->commands[count - 1] : NULL;
}

/* Runs the queue, and writes its replies. The connection keeps its database. */
static void run_queue(const struct stepping *stepping) {
    const uint32_t database = stepping->connection->database;
    transaction_run(stepping->session);
    stepping->connection->database = database;
    const struct queued_command *command = only_command(stepping->connection->transaction);
    if (command != NULL) {
        notes_end_part(stepping->session->worker, stepping->connection, command);
    }
}

/* Runs the queue at the time of the pin, at which its keys have been seen. */
static void run_pinned(const struct stepping *stepping) {
    struct worker *worker = stepping->session->worker;
    const int64_t now_ms = worker->now_ms;
    worker->now_ms = stepping->participant->time_ms;
    stepping->participant->is_running = true;
    run_queue(stepping);
    stepping->participant->is_running = false;
    worker->now_ms = now_ms;
}

static void finish(const struct stepping *stepping) {
    participant_finish(stepping->session->worker, stepping->connection);
}

/* Writes a record of the transaction, or deletes it if the value is NULL. */
static void emit(const struct stepping *stepping, enum record_kind kind,
                 const struct promise_id *id, uint16_t slot, const struct span *value) {
    struct worker *worker = stepping->session->worker;
    char name[PROMISE_NAME_BYTES];
    struct call call = {.environment = &worker->executor.environment, .now_ms = worker->now_ms};
    call_emit_record(&call, slot, promise_name(kind, id, name), value);
}

static const struct record *find(const struct node *node, enum record_kind kind,
                                 const struct promise_id *id, uint16_t slot) {
    char name[PROMISE_NAME_BYTES];
    return records_find(keyspace_store(node->keyspace, slot), slot, promise_name(kind, id, name));
}

/* Whether the pin has lasted on each of its slots, under this primary. */
static bool has_pin(const struct stepping *stepping) {
    const struct participant *participant = stepping->participant;
    const struct span slots = buffer_span(&participant->slots);
    bool has_all = participant->holder != 0 && participant->pin_epoch == participant->epoch;
    for (size_t i = 0; has_all && i < slots.length / sizeof(uint16_t); i++) {
        has_all = atomic_load(&stepping->node->keyspace->pins->holders[slot_at(slots, i)]) ==
                  participant->holder;
    }
    return has_all;
}

/* ---- reads without pins ---- */

#define KEYS_AT_ONCE 64

/* Watches the keys of one command. False: there is no memory for them. */
static bool watch_keys(struct session *session, uint32_t database,
                       const struct queued_command *command) {
    const struct command *row = command->command->command;
    uint32_t at_once[KEYS_AT_ONCE];
    uint32_t *indexes = at_once;
    const int count = command_keys(row, command->args, command->args_count, indexes, KEYS_AT_ONCE);
    if (count > KEYS_AT_ONCE) {
        indexes = memory_alloc((size_t)count * sizeof(*indexes));
        command_keys(row, command->args, command->args_count, indexes, count);
    }
    bool is_done = true;
    for (int i = 0; i < count && is_done; i++) {
        is_done = transaction_watch_key(session, database, command->args[indexes[i]]);
    }
    if (indexes != at_once) {
        memory_free(indexes);
    }
    return is_done;
}

/* Watches the queue's keys, and runs the queue. */
static bool step_read(const struct stepping *stepping) {
    struct connection *connection = stepping->connection;
    struct transaction *transaction = connection->transaction;
    uint32_t database = connection->database;
    for (uint32_t i = 0; i < transaction->commands_count; i++) {
        if (!watch_keys(stepping->session, database, &transaction->commands[i])) {
            reply_error(stepping->session->reply, TRANSACTION_WATCH_OOM);
            transaction_close(transaction);
            return true;
        }
        database = databases_behind(connection, &transaction->commands[i], database);
    }
    run_queue(stepping);
    transaction_close(transaction);
    transaction->is_part = !stepping->participant->uses_watches; /* WATCH ends here. */
    return true;
}

/* Answers whether the watched keys are as they were. */
static bool step_check(const struct stepping *stepping) {
    if (!transaction_watches(stepping->connection) ||
        transaction_has_lost(stepping->session->worker, stepping->connection)) {
        return false;
    }
    reply_ok(stepping->session->reply);
    finish(stepping);
    return true;
}

/* ---- pins ---- */

/* Pins a slot for the participant, and notes it once. */
static void pin_slot(void *context, uint16_t slot) {
    const struct stepping *stepping = context;
    struct participant *participant = stepping->participant;
    const uint64_t before =
        atomic_exchange(&stepping->node->keyspace->pins->holders[slot], participant->holder);
    ASSERT(before == 0 || before == participant->holder);
    if (before == 0) {
        bytes_store_u16(buffer_reserve(&participant->slots, sizeof(slot)), slot);
        buffer_commit(&participant->slots, sizeof(slot));
    }
}

static int compare_slots(const void *one, const void *other) {
    return (int)bytes_load_u16(one) - (int)bytes_load_u16(other);
}

/* Pins the slots of the queue and of the watched keys, unless a watched key has changed or the
 * front has fallen silent. */
static bool step_pin(const struct stepping *stepping) {
    struct participant *participant = stepping->participant;
    struct node *node = stepping->node;
    struct worker *worker = stepping->session->worker;
    if (participant->holder != 0 || atomic_load(&participant->has_silent_front) ||
        transaction_has_lost(worker, stepping->connection)) {
        return false;
    }
    buffer_clear(&participant->slots);
    participant->holder = atomic_fetch_add(&node->cluster->pin_waits.last_holder, 1) + 1;
    participant->pin_epoch = participant->epoch;
    participant->time_ms = worker->now_ms;
    atomic_fetch_add(&node->keyspace->pins->count, 1);
    pin_waits_each_slot(stepping->connection, pin_slot, (void *)(uintptr_t)stepping);
    const size_t count = participant->slots.length / sizeof(uint16_t);
    if (count == 0) {
        return false;
    }
    qsort(participant->slots.bytes, count, sizeof(uint16_t), compare_slots);
    struct promise_id id = {.epoch = participant->epoch,
                            .holder = participant->holder,
                            .slot = bytes_load_u16(participant->slots.bytes)};
    char answer[STEP_PIN_BYTES];
    memcpy(id.shard, participant_shard(node)->id, PROMISE_SHARD_BYTES);
    promise_id_write(&id, answer);
    bytes_store_u16(answer + PROMISE_ID_BYTES, (uint16_t)count);
    reply_bulk(stepping->session->reply, span_of(answer, sizeof(answer)));
    transaction_forget_watched(worker, stepping->connection->transaction);
    return true;
}

/* Runs the queue under the pin, which stays. */
static bool step_look(const struct stepping *stepping) {
    if (!has_pin(stepping)) {
        return false;
    }
    run_pinned(stepping);
    transaction_close(stepping->connection->transaction);
    return true;
}

/* Runs the queue, and unpins. */
static bool step_run(const struct stepping *stepping) {
    if (!has_pin(stepping)) {
        return false;
    }
    run_pinned(stepping);
    finish(stepping);
    return true;
}

/* ---- records ---- */

/* Appends the queue's commands under their own names. */
static void append_commands(const struct transaction *transaction, struct buffer *value) {
    for (uint32_t i = 0; i < transaction->commands_count; i++) {
        const struct queued_command *command = &transaction->commands[i];
        const struct command_entry *entry = command->command;
        resp_command_begin(value, command->args_count);
        resp_command_argument(
            value, span_of_string((entry->parent != NULL ? entry->parent : entry)->command->name));
        for (uint32_t j = 1; j < command->args_count; j++) {
            resp_command_argument(value, command->args[j]);
        }
    }
}

/* Appends the word that names a limited user. Without the word, a resolver would run the user's
 * scripts with all rights. */
static void append_user(const struct connection *connection, struct buffer *value) {
    if ((connection->flags & CONNECTION_RESTRICTED) != 0) {
        resp_command_begin(value, 3);
        resp_command_argument(value, span_of("", 0));
        resp_command_argument(value, span_of_string(TUNNEL_AS));
        resp_command_argument(value, span_of_string(connection->user->name));
    }
}

/* Logs the part: its commands in the first slot, and a record that pins in each other one. */
static bool step_prepare(const struct stepping *stepping) {
    struct participant *participant = stepping->participant;
    const struct span slots = buffer_span(&participant->slots);
    struct promise_id id;
    if (!has_pin(stepping) || !promise_id_read(buffer_span(&participant->first), &id)) {
        return false;
    }
    struct buffer part = BUFFER_EMPTY;
    promise_part_write(&(struct promise_part){.time_ms = participant->time_ms,
                                              .database = stepping->connection->database,
                                              .slots = slots},
                       &part);
    append_user(stepping->connection, &part);
    append_commands(stepping->connection->transaction, &part);
    for (size_t i = 0; i < slots.length / sizeof(uint16_t); i++) {
        const struct span value = i == 0 ? buffer_span(&part) : span_of("", 0);
        emit(stepping, i == 0 ? RECORD_PART : RECORD_PIN, &id, slot_at(slots, i), &value);
    }
    buffer_free(&part);
    participant->is_prepared = true;
    reply_ok(stepping->session->reply);
    return true;
}

/* Whether the bytes are ids of shards that this node's map has. The resolver takes any other shard
 * for one that has left, and would delete the decision while a new shard still needs it. */
static bool knows_shards(const struct node *node, struct span ids) {
    bool knows_all = ids.length % PROMISE_SHARD_BYTES == 0;
    for (size_t at = 0; knows_all && at < ids.length; at += PROMISE_SHARD_BYTES) {
        const void *id = ids.bytes + at;
        knows_all = map_find_shard(node->cluster->map, id) != MAP_NOBODY;
    }
    return knows_all;
}

/* Runs the queue, and logs the decision with it. The pin stays until that is kept. */
static bool step_decide(const struct stepping *stepping) {
    struct participant *participant = stepping->participant;
    struct promise_id id;
    if (!has_pin(stepping) || !promise_id_read(buffer_span(&participant->first), &id) ||
        id.holder != participant->holder || id.slot != bytes_load_u16(participant->slots.bytes) ||
        !knows_shards(stepping->node, buffer_span(&participant->second))) {
        return false;
    }
    struct buffer decision = BUFFER_EMPTY;
    promise_decision_write(&(struct promise_decision){.time_ms = stepping->session->worker->now_ms,
                                                      .shards = buffer_span(&participant->second)},
                           &decision);
    const struct span value = buffer_span(&decision);
    emit(stepping, RECORD_DECISION, &id, id.slot, &value);
    buffer_free(&decision);
    run_pinned(stepping);
    transaction_close(stepping->connection->transaction);
    participant->has_decided = true;
    return true;
}

/* Finds the part that COMMIT or ABORT names, and gives the participant its slots and time. False:
 * the shard has no such part, or not any more. */
static bool take_part(const struct stepping *stepping, struct promise_id *id) {
    struct participant *participant = stepping->participant;
    const bool is_named = participant->second.length != 0;
    const struct buffer *slots = is_named ? &participant->second : &participant->slots;
    if (!promise_id_read(buffer_span(&participant->first), id) ||
        !promise_slots_are_valid(buffer_span(slots)) || (is_named && participant->holder != 0)) {
        return false;
    }
    const struct record *record =
        find(stepping->node, RECORD_PART, id, bytes_load_u16(slots->bytes));
    struct promise_part part;
    if (record == NULL || !promise_part_read(record->value, &part) ||
        (!is_named && !span_equal(part.slots, buffer_span(slots)))) {
        return false;
    }
    buffer_clear(&participant->slots);
    buffer_append_span(&participant->slots, part.slots);
    participant->time_ms = part.time_ms;
    return true;
}

/* Deletes the records of the part that take_part() has found, and ends the transaction. */
static void end_part(const struct stepping *stepping, const struct promise_id *id) {
    const struct span slots = buffer_span(&stepping->participant->slots);
    for (size_t i = slots.length / sizeof(uint16_t); i-- > 0;) {
        emit(stepping, i == 0 ? RECORD_PART : RECORD_PIN, id, slot_at(slots, i), NULL);
    }
    stepping->participant->is_prepared = false;
    finish(stepping);
    pin_waits_wake(stepping->node);
}

/* Runs the queue, and deletes its record. */
static bool step_commit(const struct stepping *stepping) {
    struct promise_id id;
    if (!take_part(stepping, &id)) {
        return false;
    }
    run_pinned(stepping);
    end_part(stepping, &id);
    return true;
}

/* Deletes the record of a part that never runs. */
static bool step_abort(const struct stepping *stepping) {
    struct promise_id id;
    if (!take_part(stepping, &id)) {
        return false;
    }
    reply_ok(stepping->session->reply);
    end_part(stepping, &id);
    return true;
}

/* ---- for resolvers. These steps have all stores ---- */

/* Calls `visit` with each record of the node. */
static void each_record(const struct node *node, struct buffer *out,
                        void (*visit)(const struct node *node, const struct record *record,
                                      struct buffer *out)) {
    for (uint32_t i = 0; i < node->worker_count; i++) {
        LIST_FOR_EACH(link, records_all(node->keyspace->stores[i])) {
            visit(node, LIST_ENTRY(link, const struct record, link), out);
        }
    }
}

/* Answers with the bytes, frees them, and ends the step. */
static bool answer_with(const struct stepping *stepping, struct buffer *bytes) {
    reply_bulk(stepping->session->reply, buffer_span(bytes));
    buffer_free(bytes);
    finish(stepping);
    return true;
}

/* Appends the entry of a decision, or of a part that no tunnel holds. */
static void list_record(const struct node *node, const struct record *record, struct buffer *out) {
    const bool is_orphan = record->name.bytes[0] == RECORD_PART &&
                           atomic_load(&node->keyspace->pins->holders[record->slot]) == 0;
    if (record->name.length == PROMISE_NAME_BYTES &&
        (is_orphan || record->name.bytes[0] == RECORD_DECISION)) {
        char *entry = buffer_reserve(out, STEP_ENTRY_BYTES);
        memcpy(entry, record->name.bytes, PROMISE_NAME_BYTES);
        bytes_store_u16(entry + PROMISE_NAME_BYTES, record->slot);
        bytes_store_u64(entry + PROMISE_NAME_BYTES + sizeof(uint16_t), record->value.length);
        buffer_commit(out, STEP_ENTRY_BYTES);
        buffer_append_span(out, record->value);
    }
}

static bool step_list(const struct stepping *stepping) {
    struct buffer entries = BUFFER_EMPTY;
    open_transactions_measure(stepping->node);
    each_record(stepping->node, &entries, list_record);
    return answer_with(stepping, &entries);
}

/* Says what has become of a transaction that this shard decides. One that has no decision loses its
 * pin here, so it never gets one. */
static enum verdict verdict_of(const struct node *node, struct span bytes) {
    const struct map_shard *shard = participant_shard(node);
    struct promise_id id;
    if (!promise_id_read(bytes, &id) || memcmp(id.shard, shard->id, PROMISE_SHARD_BYTES) != 0 ||
        id.epoch > shard->epoch) {
        return VERDICT_NONE;
    }
    if (find(node, RECORD_DECISION, &id, id.slot) != NULL) {
        return VERDICT_COMMIT;
    }
    uint_least64_t holder = id.holder;
    if (id.epoch == shard->epoch) {
        atomic_compare_exchange_strong(&node->keyspace->pins->holders[id.slot], &holder, 0);
    }
    return VERDICT_ABORT;
}

/* Appends the id of a part. */
static void name_part(const struct node *node, const struct record *record, struct buffer *out) {
    (void)node;
    if (record->name.length == PROMISE_NAME_BYTES && record->name.bytes[0] == RECORD_PART) {
        buffer_append(out, record->name.bytes + 1, PROMISE_ID_BYTES);
    }
}

/* Answers another shard's resolver. False: the resolver's map is old, and this node leads another
 * shard by now. This node's parts would say nothing about the shard that is meant. */
static bool step_ask(const struct stepping *stepping) {
    const void *own = participant_shard(stepping->node)->id;
    if (!span_equal(buffer_span(&stepping->participant->second), span_of(own, MAP_ID_BYTES))) {
        return false;
    }
    const struct span ids = buffer_span(&stepping->participant->first);
    struct buffer answer = BUFFER_EMPTY;
    for (size_t at = 0; at + PROMISE_ID_BYTES <= ids.length; at += PROMISE_ID_BYTES) {
        buffer_append_byte(
            &answer, (char)verdict_of(stepping->node, span_of(ids.bytes + at, PROMISE_ID_BYTES)));
    }
    each_record(stepping->node, &answer, name_part);
    return answer_with(stepping, &answer);
}

static bool step_forget(const struct stepping *stepping) {
    const struct span ids = buffer_span(&stepping->participant->first);
    for (size_t at = 0; at + PROMISE_ID_BYTES <= ids.length; at += PROMISE_ID_BYTES) {
        struct promise_id id;
        if (promise_id_read(span_of(ids.bytes + at, PROMISE_ID_BYTES), &id) &&
            find(stepping->node, RECORD_DECISION, &id, id.slot) != NULL) {
            emit(stepping, RECORD_DECISION, &id, id.slot, NULL);
        }
    }
    reply_ok(stepping->session->reply);
    finish(stepping);
    return true;
}

/* ---- all steps ---- */

/* Each function writes the reply, or returns false if what the step needs is gone. */
static bool (*const steps[CHAR_MAX + 1])(const struct stepping *stepping) = {
    [STEP_READ] = step_read,     [STEP_CHECK] = step_check,   [STEP_PIN] = step_pin,
    [STEP_LOOK] = step_look,     [STEP_RUN] = step_run,       [STEP_PREPARE] = step_prepare,
    [STEP_DECIDE] = step_decide, [STEP_COMMIT] = step_commit, [STEP_ABORT] = step_abort,
    [STEP_LIST] = step_list,     [STEP_ASK] = step_ask,       [STEP_FORGET] = step_forget,
};

bool participant_knows_step(enum step step) {
    return (unsigned)step <= CHAR_MAX && steps[step] != NULL;
}

void participant_run(struct session *session) {
    struct connection *connection = session->connection;
    struct participant *participant = connection->outlet->participant;
    const struct stepping stepping = {session, connection, session_node(session), participant};
    participant->epoch = participant_shard(stepping.node)->epoch;
    participant->is_stepping = true;
    if (connection->transaction->is_aborted || !steps[participant->step](&stepping)) {
        reply_null_array(session->reply);
        finish(&stepping);
    }
    participant->is_stepping = false;
    participant->stepped_ms = clock_monotonic_us() / US_PER_MS;
}
