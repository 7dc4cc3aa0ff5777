#include "node/worker/connection/gate.h"

#include "base/io/clock.h"
#include "base/io/disk_watch.h"
#include "core/forwarding/flight.h"
#include "node/worker/connection/connection_output.h"
#include "node/worker/connection/error_samples.h"
#include "node/worker/connection/shared_pushes.h"
#include "node/worker/connection/waits.h"
#include "node/worker/request/blocked.h"
#include "node/worker/state/connection_state.h"
#include "node/worker/state/deadlines.h"
#include "node/worker/state/progress.h"
#include "node/worker/state/read_leases.h"
#include "node/worker/state/subscriptions.h"

#include <errno.h>
#include <string.h>

/* Moves a connection's last write to the end of a WAL whose offsets may have changed. */
static void rebase_last_change(const struct node *node, struct connection *connection) {
    const bool is_reported = connection->last_change == connection->standby.change &&
                             (connection->flags & CONNECTION_WROTE) == 0;
    connection->standby.has_doubtful_write |=
        !is_reported && connection->face == FACE_OWN && node_is_led(node);
    connection->last_change = connection->last_change == 0 ? 0 : node_state(node)->all_changed;
    connection->standby.change = is_reported ? connection->last_change : 0;
}

void gate_follow_log(struct worker *worker) {
    ASSERT(worker->gate.changed_count == 0 && !worker->gate.has_changed_all);
    struct node *node = worker->node;
    const struct node_state *state = node_state(node);
    const struct store *store = worker_store(worker);
    worker->locks.changed = 0;
    worker->pacing.check_position = 0;
    for (uint32_t i = 0; i < store->slot_count; i++) {
        node_slot_writable(node, (uint16_t)(store->slot_first + i))->changed = 0;
    }
    node_state_writable(node)->all_changed =
        state->log == NULL ? 0 : oplog_end_position(state->log);
    LIST_FOR_EACH(link, &worker->connections) {
        struct connection *connection = LIST_ENTRY(link, struct connection, link);
        if (connection->face == FACE_STANDALONE && node_is_led(node)) {
            remote_notify(connection, &(struct remote_event){.kind = REMOTE_DEMOTED});
        }
        rebase_last_change(node, connection);
    }
    quorum_gate_void(worker);
    quorum_forget_kept(&node->quorum);
    read_leases_follow_log(node);
}

/* The recorded effects stand before this position of the log: notes that for what they changed. */
static void settle(struct worker *worker, uint64_t position) {
    struct node *node = worker->node;
    worker->gate.group.is_open = false;
    worker->gate.appended = position;
    for (uint32_t i = 0; i < worker->gate.changed_count; i++) {
        node_slot_writable(node, worker->gate.changed_slots[i])->changed = position;
    }
    worker->gate.changed_count = 0;
    if (UNLIKELY(worker->gate.has_changed_all)) {
        worker->gate.has_changed_all = false;
        node_state_writable(node)->all_changed = position;
    }
}

void gate_add(struct worker *worker) {
    if (oplog_batch_bytes(&worker->batch) != 0) {
        settle(worker, oplog_add(node_state(worker->node)->log, &worker->batch));
    }
}

/* The worker may write the frame itself. If the disk stalls it there, no gate sees the wait. */
void gate_append(struct worker *worker) {
    struct node *node = worker->node;
    const struct node_state *state = node_state(node);
    bool has_effects = oplog_batch_bytes(&worker->batch) != 0;
    if (!has_effects &&
        (state->log == NULL || LIKELY(worker->gate.appended <= oplog_end_position(state->log)))) {
        return;
    }
    int64_t began_us = clock_coarse_us();
    if (has_effects) {
        settle(worker, oplog_append(state->log, &worker->batch, OPLOG_NOW));
    } else {
        oplog_seal(state->log, OPLOG_NOW);
    }
    int64_t took_us = clock_coarse_us() - began_us;
    if (UNLIKELY(took_us > WAITS_STALL_US) && state->log_gates) {
        waits_count_stall(worker, took_us);
    }
    if (node->worker_count == 1) {
        progress_tell_reader(node);
    } else {
        /* Replies of other workers may wait for what this one has written. */
        progress_of_log(node);
    }
}

static void note_for_quorum(struct connection *connection) {
    if ((connection->flags & CONNECTION_QUORUM) != 0) {
        connection->flags |= CONNECTION_SHOWS_DATA;
    }
}

void gate_note_data(struct connection *connection) {
    connection->flags |= CONNECTION_FOLLOWS;
    note_for_quorum(connection);
}

void gate_note_slot(const struct worker *worker, struct connection *connection, uint16_t slot) {
    gate_look(worker, connection, slot);
    note_for_quorum(connection);
}

static bool log_gates(const struct node *node) {
    return node_state(node)->log != NULL && node_state(node)->log_gates;
}

/* Whether the WAL buffer is full. After a WAL error, writes fail instead of waiting. */
static bool log_is_full(const struct node_state *state) {
    return state->log != NULL && oplog_is_full(state->log) &&
           !(state->log_gates && oplog_error(state->log) != 0);
}

bool gate_awaits_space(struct worker *worker) {
    const struct node_state *state = node_state(worker->node);
    if (!log_is_full(state)) {
        return false;
    }
    progress_await_log(worker);
    return log_is_full(state);
}

bool gate_may_skip(const struct node *node, const struct connection *connection) {
    const unsigned excluded = CONNECTION_WROTE | CONNECTION_IN_EXEC | CONNECTION_IN_SCRIPT;
    return log_gates(node) && (connection->flags & excluded) == 0 && connection->tracker == NULL &&
           pubsub_subscriptions(connection) == 0 &&
           connection->last_change <= oplog_safe_position(node_state(node)->log);
}

static bool may_leave(const struct worker *worker, const struct connection *connection) {
    const struct oplog *log = node_state(worker->node)->log;
    return LIKELY(oplog_safe_position(log) >= connection->gate) ||
           ((connection->flags & CONNECTION_HAS_WRITTEN) == 0 && oplog_error(log) != 0);
}

/* Whether the disk hangs, and the node has lost its shard. Its waiting clients must be released, so
 * that they can find the new primary. */
static bool is_deposed_by_disk(const struct worker *worker) {
    return worker->node->cluster != NULL &&
           (worker->lease.is_lacking || node_state(worker->node)->is_replica) &&
           disk_watch_is_hung();
}

/* Output waits for the log. Answers its error once that is so old that who waits is told, or 0. */
static int due_error(struct worker *worker) {
    int error = log_gates(worker->node) ? oplog_error(node_state(worker->node)->log) : 0;
    error = error == 0 && is_deposed_by_disk(worker) ? ETIMEDOUT : error;
    if (error == 0) {
        worker->gate.due_us = DEADLINE_NEVER;
        return 0;
    }
    if (worker->gate.due_us == DEADLINE_NEVER) {
        worker->gate.due_us = deadline_us_in(GATE_FAILURE_MS);
        deadlines_add(worker, worker->gate.due_us);
    }
    return worker->gate.due_us <= clock_monotonic_us() ? error : 0;
}

/* The connection's output so far waits for nothing any more. */
static void let_pass(struct connection *connection) {
    connection->waits.answered = connection->commands;
    connection->gate = 0;
    connection->flags &= ~(unsigned)(CONNECTION_HAS_WRITTEN | CONNECTION_FOLLOWS);
}

bool gate_holds(struct worker *worker, struct connection *connection) {
    ASSERT_IN_TESTS(connection->home == worker);
    ASSERT_IN_TESTS(!connection->is_away);
    const struct node *node = worker->node;
    shared_pushes_end_run(connection);
    if (UNLIKELY((connection->flags & CONNECTION_QUORUM) != 0)) {
        return quorum_gate_holds(worker, connection);
    }
    if (!log_gates(node)) {
        gate_note_change(worker, connection);
        let_pass(connection);
        return false;
    }
    /* What was let go before and did not fit into the socket goes on. */
    if (connection->output.passed_bytes > 0 &&
        connection_output_bytes(connection) <= connection->output.passed_bytes) {
        return false;
    }
    gate_carry(worker, connection);
    if (LIKELY(may_leave(worker, connection))) {
        let_pass(connection);
        return false;
    }
    if (connection->gather.store_count != 0) {
        return true; /* The last reply is not whole. Its end brings the connection here again. */
    }
    /* Asks to be woken, then looks again: the log may have gone on in between. */
    progress_await_log(worker);
    if (may_leave(worker, connection)) {
        let_pass(connection);
        return false;
    }
    ASSERT_IN_TESTS(!connection->is_gated);
    connection->is_gated = true;
    connection->waits.gated_since_us = worker->executor.clock_us();
    list_push_back(&worker->gate.gated, &connection->write_link);
    due_error(worker); /* It may have failed before, and tell of nothing new. */
    return true;
}

/* Appends and counts the error that replaces a reply whose write is not in the WAL. */
static void deny(struct connection *connection, int error) {
    struct reply *reply = &connection->reply;
    size_t at = reply->buffer.length;
    reply_error_format(reply, "MISCONF Errors writing to the AOF file: %s: the outcome is unknown",
                       strerror(error));
    const struct span text = span_of(reply->buffer.bytes + at + 1, reply->buffer.length - at - 3);
    executor_count_error(&connection->home->executor, text);
    error_samples_note(connection->home, connection, NULL, text);
    if (connection->face == FACE_TUNNEL) {
        executor_correct_error(&connection->home->executor, text, -1);
    }
}

struct reply_mark gate_first_held(const struct connection *connection) {
    const struct reply *reply = &connection->reply;
    const size_t held_bytes = connection_output_bytes(connection) - connection->output.passed_bytes;
    const size_t all_bytes = reply_bytes(reply);
    struct reply_mark mark = {.at = held_bytes < all_bytes ? all_bytes - held_bytes : 0};
    while (mark.blocks_count < reply->blocks_count &&
           reply->blocks[mark.blocks_count].at < mark.at) {
        mark.at -= reply->blocks[mark.blocks_count++].length;
    }
    return mark;
}

void gate_deny_each(struct connection *connection, const struct reply *held, int error) {
    for (struct reply_mark begin = {0}, next; begin.at < held->buffer.length; begin = next) {
        next = reply_skip(held, begin);
        char type = held->buffer.bytes[begin.at];
        struct reply run;
        if (shared_pushes_expand(held, begin, &run)) {
            gate_deny_each(connection, &run, error);
            reply_free(&run);
        } else if (type == '-' || type == '>' || type == FLIGHT_REFUSAL_TYPE) {
            reply_append_part(&connection->reply, held, begin, next);
        } else {
            deny(connection, error);
        }
    }
}

/* Replaces each reply that waits for the log by an error. */
static void deny_answers(struct connection *connection, int error) {
    struct reply *reply = &connection->reply;
    const struct reply_mark first = gate_first_held(connection);
    struct reply held;
    reply_init(&held, reply->protocol);
    reply_append_part(&held, reply, first, reply_mark_here(reply));
    reply_rewind(reply, first);
    gate_deny_each(connection, &held, error);
    reply_free(&held);
}

/* Ends the connection's wait at the gate, and writes its output. */
static void let_go(struct connection *connection) {
    ASSERT_IN_TESTS(connection->is_gated);
    waits_end_gated(connection);
    list_remove(&connection->write_link);
    connection->is_gated = false;
    parking_wake_connection(connection, HOLD_BIT(HOLD_GATE));
    let_pass(connection);
    connection_pass_output(connection);
    if (connection->closes) {
        return;
    }
    if (UNLIKELY(connection->quorum != NULL)) {
        quorum_gate_configure(connection); /* A quorum may have been set during the wait. */
    }
    connection_write(connection);
    if (!connection->closes && (connection->flags & CONNECTION_PUSHED) != 0) {
        connection_take_deferred(connection);
    }
    if (!connection->is_away && connection->blocked != NULL && connection->blocked->is_over) {
        /* blocking_step() follows, and writes the reply that had to wait. */
        connection_move(connection, CONNECTION_OVERDUE, &connection->home->queues.overdue);
    }
}

void gate_open_step(struct worker *worker) {
    const bool has_leftovers = worker->gate.may_go;
    worker->gate.may_go = false;
    if (LIKELY(list_is_empty(&worker->gate.gated))) {
        return;
    }
    const struct node *node = worker->node;
    progress_await_log(worker);
    int error = due_error(worker);
    if (!worker->progress.is_new && !has_leftovers && error == 0) {
        return;
    }
    for (struct list *link = worker->gate.gated.next; link != &worker->gate.gated;) {
        struct connection *connection = LIST_ENTRY(link, struct connection, write_link);
        link = link->next;
        bool must_wait = !connection->closes && log_gates(node) && !may_leave(worker, connection);
        if (must_wait && error == 0) {
            continue;
        }
        if (worker_has_no_writes_left(worker)) {
            worker->gate.may_go = true;
            break;
        }
        if (must_wait) {
            deny_answers(connection, error);
        }
        let_go(connection);
    }
    if (list_is_empty(&worker->gate.gated)) {
        if (parking_is_empty(worker, HOLD_KEEP)) {
            progress_ignore_log(worker);
        }
        worker->gate.due_us = DEADLINE_NEVER;
    }
}
