/* The participant's words and pins. participant_steps.c runs the steps. */
#include "node/transactions/participant.h"

#include "base/bytes.h"
#include "base/hash/sha1.h"
#include "base/hex.h"
#include "base/io/clock.h"
#include "base/memory.h"
#include "node/forwarding/destination.h"
#include "node/forwarding/forward_link.h"
#include "node/forwarding/outlet.h"
#include "node/transactions/resolver.h"
#include "node/worker/admission/pin_waits.h"
#include "node/worker/connection/gate.h"
#include "node/worker/request/client_transaction.h"
#include "node/worker/running/waiter.h"
#include "node/worker/session/transactions.h"
#include "node/worker/state/progress.h"
#include "node/worker/state/read_leases.h"

#include <stdio.h>

/* A front has this time to answer a ping, before its silence counts. */
#define PONG_MS_MAX 250
/* Added to the lock timeout, this covers the removal of another shard's stalled replica. */
#define SLOW_SHARD_GRACE_MS 4000
/* After a late step, other shards count as slow for this long. */
#define SLOW_SHARD_MEMORY_MS 15000

/* ---- lifecycle ---- */

/* Fills in what a worker needs for steps. The commands of carriage count as DUMP, RESTORE and BLPOP
 * in the statistics. */
static void know_commands(struct forwarding *forwarding) {
    static const char *const kin[CARRIAGE_COMMANDS] = {"dump", "restore", "blpop"};
    const struct command_table *table = forwarding->worker->node->commands;
    forwarding->exec = command_table_named(table, span_of_string(TUNNEL_EXEC));
    for (size_t i = 0; i < CARRIAGE_COMMANDS; i++) {
        struct command_entry *entry = &forwarding->carriage[i];
        entry->command = &carriage_commands[i];
        entry->number = command_table_named(table, span_of_string(kin[i]))->number;
        snprintf(entry->full_name, sizeof(entry->full_name), "%s", entry->command->name);
    }
}

/* The tunnel's participant, which is made if there is none. */
static struct participant *participant_of(struct connection *connection) {
    struct outlet *outlet = connection->outlet;
    if (connection->home->forwarding->exec == NULL) {
        know_commands(connection->home->forwarding);
    }
    if (outlet->participant == NULL) {
        outlet->participant = memory_alloc_zeroed(sizeof(*outlet->participant));
        outlet->participant->connection = connection;
        list_push_back(&connection->home->forwarding->participants, &outlet->participant->link);
    }
    return outlet->participant;
}

/* Releases the tunnel's slot locks, if any, and wakes the requests that wait for them. */
static void release(const struct node *node, struct participant *participant) {
    const enum participation_state before =
        participation_release(&participant->core, node->keyspace->pins);
    if (node->cluster == NULL) {
        return; /* The server is shutting down, and nothing is left to wake. */
    }
    if (before != PARTICIPATION_IDLE) {
        pin_waits_wake(node);
    }
    if (before == PARTICIPATION_PREPARED) {
        resolver_wake(node); /* The record has no tunnel any more. */
    }
}

/* Lets the waiters behind the tunnel's last carry-await be served, if they are still held back. */
static void give_up_places(struct participant *participant, bool is_late) {
    if (participant->woken != NULL) {
        waiter_give_up_places(participant->woken, is_late);
        participant->woken = NULL;
    }
}

void participant_keep_places(struct connection *connection, struct waiter *waiter) {
    struct participant *participant = connection->outlet->participant;
    give_up_places(participant, false);
    participant->woken = waiter;
    participant->woken_ms = clock_monotonic_us() / US_PER_MS;
}

void participant_finish(struct worker *worker, struct connection *connection) {
    struct participant *participant = connection->outlet->participant;
    if (participant == NULL) {
        return;
    }
    if (connection->transaction != NULL &&
        (connection->transaction->is_part || participant->uses_watches)) {
        transaction_drop(worker, connection);
    }
    if (connection->transaction == NULL) {
        connection->transaction = participant->aside;
        participant->aside = NULL;
    }
    participant->uses_watches = false;
    part_rights_clear(&participant->rights);
    buffer_free(&participant->scripts);
    release(worker->node, participant);
    give_up_places(participant, false);
}

void participant_free(struct connection *connection) {
    struct participant *participant = connection->outlet->participant;
    if (participant == NULL) {
        return;
    }
    participant_finish(connection->home, connection);
    if (connection->transaction != NULL) {
        transaction_drop(connection->home, connection);
    }
    if (participant->awaits_reports) {
        progress_await_end(connection->home->node);
    }
    list_remove(&participant->link);
    buffer_free(&participant->first);
    buffer_free(&participant->second);
    participation_free(&participant->core);
    memory_free(participant);
    connection->outlet->participant = NULL;
}

/* Whether the front has sent nothing for as long as a pin may last, and does not answer a ping.
 * Otherwise each waiting transaction of a frozen front would pin the same slot in turn. */
static bool is_front_silent(const struct worker *worker, const struct participant *participant) {
    const struct tunnel *tunnel = &participant->connection->outlet->tunnel;
    const struct forward_link *link = tunnel->mux == NULL ? NULL : forward_link_of(tunnel);
    return link != NULL && link->pinged_ms > link->heard_ms &&
           worker->steady_ms - link->pinged_ms > PONG_MS_MAX &&
           worker->steady_ms - link->heard_ms > worker->node->cluster->pin_timeout_ms;
}

void participants_cron(struct forwarding *forwarding) {
    const struct node *node = forwarding->worker->node;
    const int64_t now_ms = clock_monotonic_us() / US_PER_MS;
    const int64_t late_step_ms = atomic_load(&node->cluster->pin_waits.late_step_ms);
    LIST_FOR_EACH(link, &forwarding->participants) {
        struct participant *participant = LIST_ENTRY(link, struct participant, link);
        const bool is_silent = is_front_silent(forwarding->worker, participant);
        atomic_store(&participant->has_silent_front, is_silent);
        if (participant->connection->is_away) {
            continue;
        }
        if (now_ms - participant->woken_ms > PARTICIPANT_PLACES_MS) {
            give_up_places(participant, true);
        }
        const struct participation_wait wait = {.idle_ms = now_ms - participant->stepped_ms,
                                                .timeout_ms = node->cluster->pin_timeout_ms,
                                                .grace_ms = SLOW_SHARD_GRACE_MS,
                                                .has_slow_shards =
                                                    now_ms - late_step_ms < SLOW_SHARD_MEMORY_MS,
                                                .has_silent_coordinator = is_silent};
        if (participation_has_expired(&participant->core, wait)) {
            release(node, participant);
        }
    }
}

/* ---- scripts ---- */

/* Precedes each text in participant.scripts. */
struct script_header {
    char sha[2 * SHA1_BYTES + 1];
    size_t length;
};

/* Whether the command has this name, or is the read-only form of that command. */
static bool is_script_command(const struct queued_command *command, const char *name) {
    const char *own = command->command->full_name;
    const size_t length = strlen(name);
    return strncmp(own, name, length) == 0 &&
           (own[length] == '\0' || strcmp(own + length, "_ro") == 0);
}

/* Saves the scripts of a queue that is about to be replaced. A transaction that copies values sends
 * its commands again after PIN, and the script caches may have been flushed by then. */
static void save_scripts(struct participant *participant, const struct transaction *transaction) {
    for (uint32_t i = 0; i < transaction->commands_count; i++) {
        const struct queued_command *command = &transaction->commands[i];
        if (is_script_command(command, "eval")) {
            struct script_header header = {.length = command->args[1].length};
            unsigned char sha[SHA1_BYTES];
            sha1_bytes(command->args[1], sha);
            hex_write(header.sha, sha, SHA1_BYTES);
            buffer_append(&participant->scripts, &header, sizeof(header));
            buffer_append_span(&participant->scripts, command->args[1]);
        }
    }
}

/* Appends the text of the command's script, if the command is EVALSHA of a saved script. */
static bool find_saved_script(const struct participant *participant,
                              const struct queued_command *command, struct buffer *text) {
    const struct buffer *scripts = &participant->scripts;
    struct script_header header;
    for (size_t at = 0; at < scripts->length && is_script_command(command, "evalsha");
         at += sizeof(header) + header.length) {
        memcpy(&header, scripts->bytes + at, sizeof(header));
        if (span_is(command->args[1], header.sha)) {
            buffer_append(text, scripts->bytes + at + sizeof(header), header.length);
            return true;
        }
    }
    return false;
}

/* ---- words ---- */

/* The command of a part that has this name, whatever rename-command says; or NULL. */
static const struct command_entry *command_named(const struct connection *connection,
                                                 struct span name) {
    const struct forwarding *forwarding = connection->home->forwarding;
    for (size_t i = 0; i < CARRIAGE_COMMANDS; i++) {
        if (span_is(name, carriage_commands[i].name)) {
            return &forwarding->carriage[i];
        }
    }
    return command_table_named(connection->home->node->commands, name);
}

void participant_take_await(struct connection *connection, struct request *request) {
    give_up_places(participant_of(connection), false);
    outlet_run_word_as(connection, request,
                       command_named(connection, span_of_string(CARRIAGE_AWAIT)));
}

void participant_begin_part(struct connection *connection, bool uses_watches) {
    struct participant *participant = participant_of(connection);
    if (!uses_watches && !connection_has_part(connection) && participant->aside == NULL) {
        participant->aside = connection->transaction;
        connection->transaction = NULL;
    }
    struct transaction *transaction = transaction_of(connection);
    if (participant->core.state == PARTICIPATION_LOCKED) {
        save_scripts(participant, transaction);
    }
    participant->uses_watches = uses_watches;
    transaction_close(transaction);
    transaction->is_open = true;
    transaction->is_part = true;
}

void participant_take_user(struct connection *connection, struct span argument) {
    part_rights_take_word(&participant_of(connection)->rights, connection, argument);
}

/* Queues a command. EVALSHA becomes EVAL, because SCRIPT FLUSH or a failover may lose the script
 * before the part runs. Returns false if memory is lacking. */
static bool queue_with_source(struct connection *connection, const struct queued_command *command) {
    const struct node *node = connection->home->node;
    struct buffer source = BUFFER_EMPTY;
    if (!node->script_texts->find(node, command, &source) &&
        !find_saved_script(connection->outlet->participant, command, &source)) {
        return transaction_queue(connection->transaction, command);
    }
    const bool only_reads = (command->command->command->flags & COMMAND_READONLY) != 0;
    struct span *args = memory_alloc(command->args_count * sizeof(*args));
    memcpy(args, command->args, command->args_count * sizeof(*args));
    args[0] = span_of_string(only_reads ? "eval_ro" : "eval");
    args[1] = source.length == 0 ? span_of("", 0) : buffer_span(&source);
    const struct queued_command eval = {.command = command_named(connection, args[0]),
                                        .args = args,
                                        .args_count = command->args_count};
    const bool is_queued = transaction_queue(connection->transaction, &eval);
    memory_free(args);
    buffer_free(&source);
    return is_queued;
}

void participant_queue(struct connection *connection, const struct request *request) {
    struct queued_command command = request_command(connection, request);
    if (UNLIKELY(command.command == NULL)) {
        command.command = command_named(connection, command.args[0]);
    }
    connection->transaction->is_aborted |=
        command.command == NULL ||
        !command_arity_fits(command.command->command, command.args_count) ||
        (command.command->command->rules & RULE_NEVER_QUEUED) != 0 ||
        !queue_with_source(connection, &command);
}

bool participant_take_step(struct connection *connection, struct request *request) {
    const struct span *args = request_args(connection, request) + 2;
    struct forwarding *forwarding = connection->home->forwarding;
    if (args[0].length != 1 || !participation_knows_step((enum step)args[0].bytes[0])) {
        return false;
    }
    if (!connection_has_part(connection) || !connection_in_multi(connection)) {
        participant_begin_part(connection, false);
        connection->transaction->is_aborted = true; /* An earlier step has ended the part. */
    }
    struct participant *participant = connection->outlet->participant;
    participant->step = (enum step)args[0].bytes[0];
    atomic_store(&participant->has_silent_front, false);
    buffer_clear(&participant->first);
    buffer_append_span(&participant->first, args[1]);
    buffer_clear(&participant->second);
    buffer_append_span(&participant->second, args[2]);
    if (participant->step == STEP_PIN) {
        participant->origin = args[1].length == 0 ? NULL : command_named(connection, args[1]);
    }
    for (uint32_t i = 0; request->has_blocks && i < request->args_count; i++) {
        block_release(connection->requests->blocks[i]);
        connection->requests->blocks[i] = NULL;
    }
    request_args(connection, request)[0] = span_of_string(TUNNEL_EXEC);
    request->args_count = 1;
    request->command = forwarding->exec;
    request->is_step = true;
    request->is_trusted = true;
    return true;
}

/* Whether the log is safe up to the position from all that an automatic failover may lose: each
 * heir has it, or the disk if there is no heir. Replicas with a read lease must have applied it. */
static bool is_kept(struct node *node, uint64_t position) {
    struct oplog *log = node_state(node)->log;
    const bool has_disk = log != NULL && node_state(node)->log_gates;
    const struct quorum_demand demand = {.position = position,
                                         .is_synced = has_disk && oplog_syncs_always(log)};
    const uint64_t at_heirs = quorum_demand_kept(&node->quorum, demand);
    if (log == NULL) {
        return at_heirs == UINT64_MAX;
    }
    const struct participation_wal wal = {.at_heirs = at_heirs,
                                          .has_disk = has_disk,
                                          .synced = oplog_synced_position(log),
                                          .safe = oplog_safe_position(log)};
    const enum participation_durability durability = participation_durability(&wal, position);
    if (durability == DURABILITY_NEEDS_SYNC) {
        oplog_sync_soon(log);
    }
    return durability == DURABILITY_KEPT && read_leases_have(node, position);
}

enum participant_keeping participant_keep(struct connection *connection) {
    struct worker *worker = connection->home;
    struct node *node = worker->node;
    const struct node_state *state = node_state(node);
    struct participant *participant = participant_of(connection);
    if (state->busy_error != NULL) {
        return PARTICIPANT_WAITS; /* The script's effects must reach the log together. */
    }
    if (!participant->awaits_reports) {
        participant->awaits_reports = true;
        progress_await_begin(node);
    }
    if (!participant->core.is_keeping || participant->kept_log != state->log) {
        gate_add(worker);
        gate_follow(worker);
        participant->kept_log = state->log;
        participant->kept_position = worker->gate.appended;
        parking_wake_worker(worker, HOLD_KEEP); /* The WAL does not report this tick's append. */
    }
    progress_await_quorum(worker);
    progress_await_log(worker);
    const bool is_fit = forwarding_is_fit(worker);
    const struct tenure tenure =
        tenure_of(node->cluster->map->group, participant_shard(node)->epoch);
    const enum participation_result result =
        participation_keep(&participant->core, is_fit ? &tenure : NULL,
                           is_fit && is_kept(node, participant->kept_position));
    if (participant->core.is_keeping) {
        return PARTICIPANT_WAITS;
    }
    participant->stepped_ms = clock_monotonic_us() / US_PER_MS;
    if (result != PARTICIPATION_CONTINUES) {
        participant_finish(worker, connection);
    }
    return result == PARTICIPATION_REFUSED ? PARTICIPANT_NOT_PRIMARY : PARTICIPANT_KEPT;
}

/* ---- admission ---- */

uint64_t participant_stores(const struct connection *connection) {
    const struct node *node = connection->home->node;
    const struct participant *participant = connection->outlet->participant;
    const enum step step = participant->step;
    if (step == STEP_READ || step == STEP_CHECK) {
        return 0;
    }
    if (step == STEP_PIN) {
        return pin_waits_check_slots(connection).has_anchor ? node_all_workers(node) : 0;
    }
    const bool names_record =
        (step == STEP_COMMIT || step == STEP_ABORT) && participant->second.length != 0;
    if (names_record || step == STEP_LIST || step == STEP_ASK || step == STEP_FORGET) {
        return node_all_workers(node);
    }
    uint64_t stores = 0;
    for (size_t at = 0; at < participant->core.slots.length; at += sizeof(uint16_t)) {
        stores |= node_store_bit(node, bytes_load_u16(participant->core.slots.bytes + at));
    }
    return stores;
}

/* Returns the connection's participant if that runs a part now, else NULL. */
static const struct participant *running_participant(const struct connection *connection) {
    const struct participant *participant =
        connection->outlet == NULL ? NULL : connection->outlet->participant;
    return participant != NULL && participant->is_running ? participant : NULL;
}

bool participant_runs_commit(const struct connection *connection) {
    const struct participant *participant = running_participant(connection);
    return participant != NULL && step_writes_records(participant->step);
}

bool participant_has_slot(const struct connection *connection, uint16_t slot) {
    const struct participant *participant = running_participant(connection);
    size_t low = 0;
    size_t high = participant == NULL ? 0 : participant->core.slots.length / sizeof(uint16_t);
    while (low < high) {
        const size_t middle = low + (high - low) / 2;
        const uint16_t found =
            bytes_load_u16(participant->core.slots.bytes + middle * sizeof(uint16_t));
        if (found == slot) {
            return true;
        }
        low = found < slot ? middle + 1 : low;
        high = found < slot ? high : middle;
    }
    return false;
}
