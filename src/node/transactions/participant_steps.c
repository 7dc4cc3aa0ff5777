/* Runs the steps of core/transactions/participation.h on the node's stores and the connection's
 * queue. The worker has the locks of the step's stores. */
#include "base/io/clock.h"
#include "base/memory.h"
#include "base/protocol/resp_command.h"
#include "core/execute/secrets.h"
#include "node/forwarding/outlet.h"
#include "node/transactions/open_transactions.h"
#include "node/transactions/participant.h"
#include "node/worker/admission/pin_waits.h"
#include "node/worker/pubsub/monitor.h"
#include "node/worker/request/client_transaction.h"
#include "node/worker/request/databases.h"
#include "node/worker/session/transactions.h"
#include "node/worker/store/notes.h"

static_assert(MAP_ID_BYTES == PROMISE_SHARD_BYTES, "records name shards by their ids");
static_assert(MAP_ID_BYTES == STEP_GROUP_BYTES, "a tenure names a group by its id");

/* A step that runs. */
struct stepping {
    struct session *session;
    struct connection *connection;
    struct node *node;
    struct participant *participant;
};

/* ---- the queue ---- */

/* Returns the queue's only command beside SELECT, or NULL if the queue has several. */
static const struct queued_command *only_command(const struct transaction *transaction) {
    const uint32_t count = transaction->commands_count;
    const bool is_alone =
        count == 1 ||
        (count == 2 && strcmp(transaction->commands[0].command->full_name, "select") == 0);
    return is_alone ? &transaction->commands[count - 1] : NULL;
}

/* Records a bulk change for point-in-time recovery, under the client's command if that is known. */
static void note_part(const struct stepping *stepping) {
    const struct participant *participant = stepping->participant;
    const struct connection *connection = stepping->connection;
    const struct command_entry *origin = participant->origin;
    const struct queued_command *only =
        origin != NULL ? NULL : only_command(connection->transaction);
    const struct queued_command whole = {
        .command = origin != NULL ? origin : connection->home->forwarding->exec, .args_count = 1};
    const bool has_other_writers =
        participant->step == STEP_DECIDE || participant->step == STEP_COMMIT;
    notes_end_part(stepping->session->worker, connection, only != NULL ? only : &whole,
                   has_other_writers ? stepping->node->cluster->map->shards_count : 1);
}

/* Runs the queue, and writes its replies. The connection keeps its database. */
static void run_queue(const struct stepping *stepping) {
    const uint32_t database = stepping->connection->database;
    part_rights_run(&stepping->participant->rights, stepping->session);
    stepping->connection->database = database;
    note_part(stepping);
}

/* Runs the queue at the time of the pin, at which its keys have been seen. */
static void run_pinned(void *host) {
    const struct stepping *stepping = host;
    struct worker *worker = stepping->session->worker;
    const int64_t now_ms = worker->now_ms;
    worker->now_ms = stepping->participant->core.time_ms;
    stepping->participant->is_running = true;
    worker->executor.environment.is_committed = participant_runs_commit(stepping->connection);
    run_queue(stepping);
    worker->executor.environment.is_committed = false;
    stepping->participant->is_running = false;
    worker->now_ms = now_ms;
}

static void each_slot(void *host, participation_slot_visit *visit, void *context) {
    const struct stepping *stepping = host;
    pin_waits_each_slot(stepping->connection, visit, context);
}

/* ---- reads without pins ---- */

/* Watches the queue's keys, and runs the queue. */
static void read_queue(void *host) {
    const struct stepping *stepping = host;
    struct connection *connection = stepping->connection;
    struct transaction *transaction = connection->transaction;
    for (struct request_walk walk = databases_walk_queue(connection); request_walk_next(&walk);) {
        bool has_memory = true;
        struct key_walk keys;
        for (key_walk_begin(&keys, walk.command); key_walk_next(&keys);) {
            has_memory =
                has_memory && transaction_watch_key(stepping->session, walk.database, keys.key);
        }
        if (!has_memory || keys.is_unknown) {
            reply_error(stepping->session->reply, TRANSACTION_WATCH_OOM);
            transaction_close(transaction);
            return;
        }
    }
    run_queue(stepping);
    transaction_close(transaction);
    transaction->is_part = !stepping->participant->uses_watches; /* WATCH ends here. */
}

/* Returns the state of the connection's watched keys. */
static enum participation_watches watches(void *host) {
    const struct stepping *stepping = host;
    if (transaction_has_lost(stepping->session->worker, stepping->connection)) {
        return WATCHES_CHANGED;
    }
    return transaction_watches(stepping->connection) ? WATCHES_UNCHANGED : WATCHES_NONE;
}

/* ---- records ---- */

/* Appends the queue's commands under their own names, without passwords. If a part has to be
 * recovered from its record, MIGRATE with a password therefore fails and leaves its keys here. */
static void append_commands(const struct transaction *transaction, struct buffer *value) {
    for (uint32_t i = 0; i < transaction->commands_count; i++) {
        const struct queued_command *command = &transaction->commands[i];
        const struct command_entry *entry = command->command;
        resp_command_begin(value, command->args_count);
        resp_command_argument(
            value, span_of_string((entry->parent != NULL ? entry->parent : entry)->command->name));
        struct span *redacted = NULL;
        if (secrets_find(command) != 0) {
            redacted = memory_copy(command->args, command->args_count * sizeof(*redacted));
            secrets_replace(command, redacted, span_of_string(REDACTED_TEXT));
        }
        for (uint32_t j = 1; j < command->args_count; j++) {
            resp_command_argument(value, redacted != NULL ? redacted[j] : command->args[j]);
        }
        memory_free(redacted);
    }
}

/* Appends the part's rights and commands to its record. */
static void append_queue(void *host, struct buffer *out) {
    const struct stepping *stepping = host;
    part_rights_append(&stepping->participant->rights, stepping->connection, out);
    append_commands(stepping->connection->transaction, out);
}

static bool find_record(void *host, uint16_t slot, struct span name, struct span *value) {
    const struct stepping *stepping = host;
    const struct record *record =
        records_find(keyspace_store(stepping->node->keyspace, slot), slot, name);
    if (record != NULL) {
        *value = record->value;
    }
    return record != NULL;
}

/* Visits each record of the node. The step has locked all stores. */
static void each_record(void *host, participation_record_visit *visit, void *context) {
    const struct node *node = ((const struct stepping *)host)->node;
    for (uint32_t i = 0; i < node->worker_count; i++) {
        LIST_FOR_EACH(link, records_all(node->keyspace->stores[i])) {
            visit(context, LIST_ENTRY(link, const struct record, link));
        }
    }
}

static void change_record(void *host, uint16_t slot, struct span name, const struct span *value) {
    struct worker *worker = ((const struct stepping *)host)->session->worker;
    struct call call = {.environment = &worker->executor.environment, .now_ms = worker->now_ms};
    call_emit_record(&call, slot, name, value);
}

/* ---- steps ---- */

static const struct participation_host server_host = {
    .find_record = find_record,
    .each_record = each_record,
    .change_record = change_record,
    .each_slot = each_slot,
    .watches = watches,
    .append_queue = append_queue,
    .read_queue = read_queue,
    .run_queue = run_pinned,
};

static uint64_t epoch_of(const void *context, const unsigned char *id) {
    const struct map *map = context;
    const uint16_t shard = map_find_shard(map, id);
    return shard == MAP_NOBODY ? 0 : map->shards[shard].epoch;
}

struct step_topology participant_topology(const struct map *map) {
    return (struct step_topology){.group = map->group, .context = map, .epoch_of = epoch_of};
}

/* Completes a successful step: writes the reply unless the queue has done so, and drops the watched
 * keys or commands that the step has used up. */
static void complete(const struct stepping *stepping, struct span answer) {
    const enum step step = stepping->participant->step;
    if (step == STEP_PIN || step == STEP_LIST || step == STEP_ASK) {
        reply_bulk(stepping->session->reply, answer);
    } else if (!step_runs_queue(step)) {
        reply_ok(stepping->session->reply);
    }
    if (step == STEP_PIN) {
        part_rights_fix(&stepping->participant->rights, stepping->connection);
        transaction_forget_watched(stepping->session->worker, stepping->connection->transaction);
    } else if (step == STEP_LOOK || step == STEP_DECIDE) {
        transaction_close(stepping->connection->transaction);
    } else if (step == STEP_LIST) {
        open_transactions_measure(stepping->node);
    }
}

void participant_run(struct session *session) {
    struct connection *connection = session->connection;
    struct participant *participant = connection->outlet->participant;
    struct node *node = session_node(session);
    struct stepping stepping = {session, connection, node, participant};
    struct pin_waits *waits = &node->cluster->pin_waits;
    struct buffer answer = BUFFER_EMPTY;
    const struct participation_input input = {
        .step = participant->step,
        .first = buffer_span(&participant->first),
        .second = buffer_span(&participant->second),
        .database = connection->database,
        .has_invalid_queue = connection->transaction->is_aborted,
        .reserves_shard = connection->requests->items[connection->requests->next].needs_shard,
        .has_silent_coordinator = atomic_load(&participant->has_silent_front),
        .withholds_commits =
            participant->step == STEP_ASK &&
            clock_monotonic_us() / US_PER_MS < atomic_load(&waits->withhold_until_ms),
        .now_ms = session->worker->now_ms,
        .shard = participant_shard(node)->id,
        .epoch = participant_shard(node)->epoch,
        .topology = participant_topology(node->cluster->map),
        .pins = node->keyspace->pins,
        .last_holder = &waits->last_holder,
        .host = &server_host,
        .host_context = &stepping,
        .answer = &answer,
    };
    ASSERT(!participant->is_stepping);
    participant->is_stepping = true;
    const enum participation_result result = participation_step(&participant->core, &input);
    if (result == PARTICIPATION_REFUSED) {
        reply_null_array(session->reply);
    } else {
        complete(&stepping, buffer_span(&answer));
    }
    buffer_free(&answer);
    if (result != PARTICIPATION_CONTINUES) {
        participant_finish(session->worker, connection);
    }
    if (input.step == STEP_COMMIT || input.step == STEP_ABORT) {
        pin_waits_wake(node); /* The deleted records have locked slots, too. */
    }
    participant->is_stepping = false;
    const int64_t now_ms = clock_monotonic_us() / US_PER_MS;
    if (input.step == STEP_DECIDE &&
        now_ms - participant->stepped_ms > node->cluster->pin_timeout_ms) {
        atomic_store(&waits->late_step_ms, now_ms);
        atomic_store(&waits->withhold_until_ms,
                     participation_withhold_until(atomic_load(&waits->withhold_until_ms), now_ms));
    }
    participant->stepped_ms = now_ms;
}
