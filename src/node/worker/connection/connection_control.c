#include "node/worker/connection/connection_control.h"

#include "base/io/clock.h"
#include "base/io/tls/tls_transport.h"
#include "base/units.h"
#include "node/worker/connection/connection_output.h"
#include "node/worker/connection/large_replies.h"
#include "node/worker/connection/quorum_gate.h"
#include "node/worker/request/blocked.h"
#include "node/worker/request/client_counts.h"
#include "node/worker/state/connection.h"
#include "node/worker/state/connection_state.h"
#include "node/worker/state/remote.h"
#include "node/worker/state/subscriptions.h"
#include "node/worker/state/trackers.h"
#include "node/worker/state/worker.h"

/* ---- lifecycle ---- */

void connection_close(struct connection *connection) {
    ASSERT_IN_TESTS(worker_may_touch(connection->home));
    if (connection->closes) {
        return;
    }
    struct worker *home = connection->home;
    connection->closes = true;
    blocking_abandon(connection);
    large_replies_end_wait(connection);
    list_remove(&connection->link);
    list_push_back(&home->closing, &connection->link);
    home->connections_count--;
    if (connection->input.is_lingering) {
        atomic_fetch_sub(&home->node->counters.lingering_clients, 1);
    }
    if (connection->face == FACE_SENTINEL) {
        atomic_fetch_sub(&home->node->counters.sentinel_clients, 1);
    } else if (connection->face != FACE_TUNNEL && connection->candidate == NULL) {
        atomic_fetch_sub(&home->node->counters.clients, 1);
    }
}

void connection_detach(struct connection *connection, struct detachment *detachment) {
    ASSERT(connection->detachment == NULL);
    client_counts_exclude_link(connection);
    connection->detachment = detachment;
    connection->flags |= CONNECTION_CLOSE_AFTER_REPLY;
}

void connection_suspend(struct connection *connection) {
    struct worker *home = connection->home;
    connection->counts_as_blocked =
        !connection_next_request(connection)->is_step || remote_step_of(connection).needs_admission;
    atomic_fetch_add(&home->node->counters.blocked_clients, connection->counts_as_blocked);
    connection_move(connection, CONNECTION_SUSPENDED, &home->queues.suspended);
}

void connection_end_suspension(struct connection *connection) {
    if (connection_state(connection) == CONNECTION_SUSPENDED) {
        atomic_fetch_sub(&connection->home->node->counters.blocked_clients,
                         connection->counts_as_blocked);
        connection_move(connection, CONNECTION_RUNNABLE, &connection->home->queues.runnable);
    }
}

void worker_end_pause(struct worker *worker) {
    worker->is_paused = false;
    while (!list_is_empty(&worker->queues.suspended)) {
        connection_end_suspension(connection_at(worker->queues.suspended.next));
    }
}

void node_apply_pauses(struct node *node) {
    struct node_state *state = node_state_writable(node);
    const struct client_pause *asked = &state->client_pause;
    const enum pause_mode own = state->has_own_pause ? PAUSE_WRITE : PAUSE_NONE;
    const enum pause_mode mode =
        asked->until_ms > clock_monotonic_us() / US_PER_MS ? asked->mode : own;
    atomic_store(&state->pause_mode, (int)mode);
    atomic_store(&state->pause_until_ms, state->has_own_pause ? INT64_MAX : asked->until_ms);
    for (uint32_t i = 0; i < node->worker_count; i++) {
        node->workers[i]->is_paused |= mode != PAUSE_NONE;
    }
}

void node_end_pause(struct node *node) {
    for (uint32_t i = 0; i < node->worker_count; i++) {
        worker_end_pause(node->workers[i]);
        loop_wake(node->workers[i]->loop);
    }
    node_apply_pauses(node);
}

bool connection_is_kept(const struct connection *connection) {
    return connection_state(connection) == CONNECTION_SUSPENDED || connection->remote.is_blocked ||
           (connection->blocked != NULL && !blocking_is_for_job(connection->blocked));
}

void connection_close_if_left(struct connection *connection) {
    tls_transport_read_ahead(&connection->transport);
    if (transport_peer_has_left(&connection->transport)) {
        connection_close(connection);
    }
}

size_t connection_memory_bytes(const struct connection *connection) {
    size_t bytes = sizeof(*connection) + connection->input.capacity +
                   reply_memory_bytes(&connection->deferred) +
                   reply_memory_bytes(&connection->reply) + connection_pieces_memory(connection) +
                   connection->input.parser.arguments.capacity * sizeof(struct span) +
                   quorum_gate_memory_bytes(connection) + pubsub_memory_bytes(connection) +
                   tls_transport_ahead_bytes(&connection->transport);
    bytes += connection->remote.arriving_bytes + connection->remote.operation_bytes;
    if (connection->requests != NULL && connection->requests->extension_total != NULL) {
        bytes += connection->requests->capacity * sizeof(struct request) +
                 connection->requests->spans_capacity * sizeof(struct span);
    }
    if (connection->requests != NULL && connection->requests->long_command != NULL &&
        connection->requests->long_command->kind->turn == WORK_TURN_RUN) {
        bytes += connection->requests->long_command->size_bytes;
    }
    if (connection->tracker != NULL) {
        bytes += sizeof(struct tracker) + connection->tracker->prefixes_bytes;
    }
    if (connection->input.large != NULL) {
        bytes += block_occupied_bytes(connection->input.large);
    }
    if (connection->transaction != NULL) {
        bytes += sizeof(struct transaction) + connection->transaction->queued_bytes +
                 transaction_watched_bytes(connection->transaction);
    }
    if (connection->blocked != NULL) {
        bytes += sizeof(struct blocked) + queued_command_bytes(&connection->blocked->command) +
                 long_reads_bytes(connection);
    }
    return bytes;
}

/* ---- the watch ---- */

void connection_update_watch(struct connection *connection) {
    transport_watch_change(&connection->transport,
                           (connection->watch.is_reading ? LOOP_READ : 0) |
                               (connection->watch.is_writable ? 0 : LOOP_WRITE));
}

void connection_resume_reading(struct connection *connection) {
    if (UNLIKELY(!connection->watch.is_reading) && !connection->closes) {
        connection->watch.is_reading = true;
        connection_update_watch(connection);
    }
}

void connection_await_space(struct connection *connection) {
    connection->watch.is_writable = false;
    connection_update_watch(connection);
}
