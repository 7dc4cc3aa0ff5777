#include "node/worker/admission/write_pacing.h"

#include "base/io/clock.h"
#include "base/io/disk_watch.h"
#include "core/oplog/backlog.h"
#include "node/worker/connection/quorum_gate.h"
#include "node/worker/request/client_transaction.h"
#include "node/worker/state/cluster.h"
#include "node/worker/state/deadlines.h"
#include "node/worker/state/progress.h"

/* A connection that logs less than this does not become heavy through small writes. */
#define DECAY_BYTES_PER_MS 1024
/* Copying this much to the page cache delays a small write by a fraction of a millisecond. */
#define UNWRITTEN_BYTES_MAX ((uint64_t)1024 * 1024)
/* The window of unacknowledged records. The minimum keeps a nearby replica busy. A distant one gets
 * a multiple of the bytes in transit, so that the window grows until the link is full. */
#define WINDOW_BYTES_MIN ((uint64_t)4 * 1024 * 1024)
#define WINDOW_GAIN 2

/* ---- backlogs ---- */

/* Whether the WAL has too many unwritten records for a heavy write. If replies do not wait for the
 * WAL, only a full buffer delays small writes. */
static bool writer_is_behind(const struct worker *worker, uint64_t size_bytes) {
    const struct node_state *state = node_state(worker->node);
    const uint64_t bytes = backlog_unwritten_bytes(state->log) + oplog_batch_bytes(&worker->batch);
    return state->log_gates ? bytes >= UNWRITTEN_BYTES_MAX
                            : !backlog_fits(OPLOG_PENDING_BYTES_MAX, bytes, size_bytes);
}

/* Whether the WAL has too many unsynced records for a heavy write. */
static bool syncer_is_behind(const struct worker *worker, uint64_t size_bytes) {
    const struct node_state *state = node_state(worker->node);
    return state->log_gates && !backlog_has_room(state->log, size_bytes);
}

/* Whether a reachable quorum lags too far for a heavy write. A replica stops acknowledging when its
 * own window is full, so its syncs count too. That applies only in a cluster, because a Redis
 * replica syncs once a second regardless of its backlog. */
static bool quorum_is_behind(const struct node *node, uint32_t members, uint64_t size_bytes) {
    if (members <= 1 || !quorum_is_in_reach(&node->quorum, members - 1)) {
        return false;
    }
    const uint64_t written = node_quorum_position(node, members, false);
    if (written == UINT64_MAX) {
        return false; /* There is no heir. */
    }
    const uint64_t synced = node_quorum_position(node, members, true);
    const uint64_t end = oplog_open_position(node_state(node)->log);
    const uint64_t transit = quorum_transit_bytes(&node->quorum, members - 1);
    return (end >= written + WINDOW_BYTES_MIN && end >= written + WINDOW_GAIN * transit) ||
           (node->cluster != NULL && synced != 0 && synced < end && transit < end - synced &&
            !backlog_fits(OPLOG_UNSYNCED_BYTES_MAX, end - synced - transit, size_bytes));
}

/* Whether the node has a WAL and accepts writes. Otherwise a wait would only delay an error. */
static bool is_pacing(const struct worker *worker) {
    const struct node *node = worker->node;
    const struct node_state *state = node_state(node);
    return state->log != NULL && oplog_error(state->log) == 0 && !node_is_led(node) &&
           !worker->lease.is_lacking && !node_log_is_at_max(node) && !node_flags_refuse(node);
}

bool write_pacing_may_retry(struct worker *worker) {
    struct worker_pacing *pacing = &worker->pacing;
    const struct node *node = worker->node;
    if (!is_pacing(worker) || oplog_open_position(node_state(node)->log) >= pacing->due_position) {
        return true;
    }
    if (pacing->log_bytes != 0) {
        progress_await_log(worker);
        pacing->awaits_sync = syncer_is_behind(worker, pacing->log_bytes);
        if (!pacing->awaits_sync && !writer_is_behind(worker, pacing->log_bytes)) {
            return true;
        }
    }
    if (pacing->lagging_members == 0) {
        return pacing->log_bytes == 0;
    }
    progress_await_quorum(worker);
    return !quorum_is_behind(node, pacing->lagging_members, pacing->quorum_bytes) ||
           pacing->quorum_due_us <= clock_monotonic_us();
}

bool write_pacing_begin_tick(struct worker *worker) {
    struct worker_pacing *pacing = &worker->pacing;
    const struct node *node = worker->node;
    /* The writer thread cannot see these writes, but a hung sync blocks them. */
    disk_watch_await_sync(pacing->awaits_sync);
    if (!parking_is_empty(worker, HOLD_LOG_BACKLOG) ||
        !parking_is_empty(worker, HOLD_QUORUM_BACKLOG)) {
        pacing->last_held_bytes = 0;
        return true;
    }
    *pacing = (struct worker_pacing){.last_held_bytes = pacing->held_bytes,
                                     .due_position = UINT64_MAX,
                                     .quorum_due_us = DEADLINE_NEVER,
                                     .ignored_members = pacing->ignored_members,
                                     .writes_held = pacing->writes_held};
    if (!is_pacing(worker) || !quorum_is_behind(node, pacing->ignored_members, 0)) {
        pacing->ignored_members = 0;
    }
    const bool is_needed =
        pacing->last_held_bytes != 0 ||
        (is_pacing(worker) &&
         (writer_is_behind(worker, UINT64_MAX) || syncer_is_behind(worker, UINT64_MAX) ||
          quorum_is_behind(node, node_write_quorum(node), UINT64_MAX)));
    pacing->check_position = is_needed ? 0 : worker->gate.appended + PACING_HEAVY_BYTES;
    return is_needed;
}

/* ---- heavy writes ---- */

/* Whether the request may change data now, and rule 5 allows it to wait. */
static bool may_wait(const struct worker *worker, const struct connection *connection,
                     const struct request *request) {
    const struct command *row = request->command->command;
    if (request_is_queued(connection, request) || request->is_step || request->awaits_pins ||
        connection->plan.wait != NULL ||
        ((row->rules & RULE_RESTORES) != 0 && long_command_has_begun(connection)) ||
        connection_has_exec_answers(connection) || !command_arity_fits(row, request->args_count)) {
        return false;
    }
    const struct queued_command command = request_command(connection, request);
    const unsigned flags = transaction_is_exec(connection, request->command->command)
                               ? transaction_flags(worker, connection)
                               : queued_command_flags(worker, &command);
    return (flags & COMMAND_WRITE) != 0 ||
           ((flags & COMMAND_MAY_REPLICATE) != 0 && transaction_runs_script(connection, row));
}

/* Reduces the connection's recent bytes for the time that has passed. */
static void decay(struct client_pacing *client, int64_t now_ms) {
    if (now_ms > client->decayed_ms) {
        const uint64_t bytes = (uint64_t)(now_ms - client->decayed_ms) * DECAY_BYTES_PER_MS;
        client->recent_bytes -= bytes < client->recent_bytes ? bytes : client->recent_bytes;
    }
    client->decayed_ms = now_ms;
}

/* Estimates what the connection will log if the request is admitted. Recent bytes may be the sum of
 * many writes, so they count only up to a limit. */
static uint64_t estimate_bytes(const struct connection *connection, const struct request *request) {
    const uint64_t bytes = transaction_is_exec(connection, request->command->command)
                               ? connection->transaction->queued_bytes
                               : request->bytes;
    const uint64_t recent = connection->pacing.recent_bytes < OPLOG_SYNC_BYTES
                                ? connection->pacing.recent_bytes
                                : OPLOG_SYNC_BYTES;
    return bytes > recent ? bytes : recent;
}

/* Returns the WAL offset of rule 3 for a new write. Other workers are assumed to hold as much. */
static uint64_t due_position(const struct worker *worker) {
    const uint64_t ahead_bytes = worker->pacing.held_bytes + worker->pacing.last_held_bytes;
    return oplog_open_position(node_state(worker->node)->log) + PACING_OVERTAKE_BYTES +
           ahead_bytes * worker->node->worker_count;
}

/* ---- waiting ---- */

/* Whether a heavy write must wait for the WAL. If so, later ones in this round wait as well. */
static bool holds_for_log(struct worker *worker, uint64_t size_bytes) {
    struct worker_pacing *pacing = &worker->pacing;
    if (pacing->log_bytes == 0) {
        pacing->awaits_sync = syncer_is_behind(worker, size_bytes);
        if (pacing->awaits_sync || writer_is_behind(worker, size_bytes)) {
            pacing->log_bytes = size_bytes;
            /* The WAL may have advanced before the flag was set. It also reports no progress if
             * this worker writes its own batch. */
            progress_await_log(worker);
            if (oplog_batch_bytes(&worker->batch) != 0 ||
                !(syncer_is_behind(worker, size_bytes) || writer_is_behind(worker, size_bytes))) {
                loop_wake(worker->loop);
            }
        }
    }
    return pacing->log_bytes != 0;
}

/* Returns how long replicas may delay a write of the connection. A timeout of 0 is unlimited. */
static int64_t quorum_wait_ms(const struct node *node, struct quorum_choice choice) {
    const int64_t timeout_ms =
        choice.timeout_ms >= 0 ? choice.timeout_ms : node->options->write_quorum_timeout;
    return timeout_ms != 0 && timeout_ms < PACING_QUORUM_MS ? timeout_ms : PACING_QUORUM_MS;
}

/* Whether a heavy write must wait for replicas. If so, later ones in this round with the same
 * quorum wait as well. */
static bool holds_for_quorum(struct worker *worker, struct connection *connection) {
    struct worker_pacing *pacing = &worker->pacing;
    struct client_pacing *client = &connection->pacing;
    const struct node *node = worker->node;
    const struct quorum_choice choice = quorum_gate_choice(connection);
    const uint32_t members = choice.members != 0 ? choice.members : node_write_quorum(node);
    if (members <= 1 || (pacing->ignored_members != 0 && members >= pacing->ignored_members)) {
        return false;
    }
    progress_await_quorum(worker);
    if (members != pacing->lagging_members &&
        !quorum_is_behind(node, members, client->size_bytes)) {
        return false;
    }
    if (client->quorum_due_us == 0) {
        client->quorum_due_us = deadline_us_in(quorum_wait_ms(node, choice));
    } else if (client->quorum_due_us <= clock_monotonic_us()) {
        pacing->ignored_members = members;
        return false;
    }
    if (pacing->lagging_members == 0) {
        pacing->quorum_bytes = client->size_bytes;
    } else if (pacing->lagging_members != members) {
        /* Only a retry can tell which of several quorums has caught up. */
        pacing->due_position = 0;
    }
    if (client->quorum_due_us < pacing->quorum_due_us) {
        pacing->quorum_due_us = client->quorum_due_us;
    }
    pacing->lagging_members = members;
    return true;
}

/* Returns what the connection's heavy write must wait for, or WAIT_FOR_NOTHING. */
static enum wait_cause find_cause(struct worker *worker, struct connection *connection) {
    if (oplog_open_position(node_state(worker->node)->log) >= connection->pacing.due_position) {
        return WAIT_FOR_NOTHING;
    }
    if (holds_for_log(worker, connection->pacing.size_bytes)) {
        return WAIT_FOR_LOG;
    }
    return holds_for_quorum(worker, connection) ? WAIT_FOR_QUORUM : WAIT_FOR_NOTHING;
}

void write_pacing_count_held(struct worker *worker, struct request *request) {
    worker->pacing.writes_held += !request->is_late;
    request->is_late = true;
}

enum wait_cause write_pacing_cause(struct worker *worker, struct connection *connection,
                                   struct request *request) {
    ASSERT_IN_TESTS(worker_may_touch(worker));
    struct client_pacing *client = &connection->pacing;
    decay(client, worker->now_ms);
    const uint64_t size_bytes =
        request->is_heavy ? client->size_bytes : estimate_bytes(connection, request);
    if (size_bytes < PACING_HEAVY_BYTES || !is_pacing(worker) ||
        !may_wait(worker, connection, request)) {
        return WAIT_FOR_NOTHING;
    }
    if (!request->is_heavy) {
        request->is_heavy = true;
        *client = (struct client_pacing){.decayed_ms = worker->now_ms,
                                         .size_bytes = size_bytes,
                                         .due_position = due_position(worker)};
    }
    const enum wait_cause cause = find_cause(worker, connection);
    if (cause == WAIT_FOR_NOTHING) {
        return WAIT_FOR_NOTHING;
    }
    if (client->due_position < worker->pacing.due_position) {
        worker->pacing.due_position = client->due_position;
    }
    if (cause == WAIT_FOR_LOG) {
        write_pacing_count_held(worker, request);
    }
    worker->pacing.held_bytes += size_bytes;
    worker->pacing.check_position = 0;
    return cause;
}
