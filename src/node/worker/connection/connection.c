#include "node/worker/state/connection.h"

#include "base/io/tls/tls_transport.h"
#include "base/memory.h"
#include "base/units.h"
#include "node/worker/access/login.h"
#include "node/worker/connection/large_replies.h"
#include "node/worker/connection/link_candidate.h"
#include "node/worker/connection/quorum_gate.h"
#include "node/worker/connection/transit.h"
#include "node/worker/pubsub/monitor.h"
#include "node/worker/pubsub/pubsub.h"
#include "node/worker/request/client_counts.h"
#include "node/worker/running/blocking.h"
#include "node/worker/running/dispatch.h"
#include "node/worker/running/long_reads.h"
#include "node/worker/session/transactions.h"
#include "node/worker/state/remote.h"
#include "node/worker/state/trackers.h"
#include "node/worker/state/worker.h"

/* ---- lifecycle ---- */

struct connection *connection_new(struct worker *home, struct transport *transport, bool is_unix) {
    int fd = transport->fd;
    struct connection *connection = memory_alloc_aligned(CACHE_LINE_BYTES, sizeof(*connection));
    memset(connection, 0, sizeof(*connection));
    connection->home = home;
    connection->transport = transport_take(transport);
    connection->flags = is_unix ? CONNECTION_UNIX | CONNECTION_LOCAL : 0;
    if (!is_unix && fd >= 0 && network_peer_is_local(fd)) {
        connection->flags |= CONNECTION_LOCAL;
    }
    connection->id = atomic_fetch_add(&home->node->counters.next_client_id, 1) + 1;
    char peer[NETWORK_ADDRESS_BYTES] = "?:0";
    char own[NETWORK_ADDRESS_BYTES] = "?:0";
    if (fd >= 0) {
        network_peer_address(fd, peer);
        network_own_address(fd, own);
    }
    connection->peer = memory_copy_string(peer);
    connection->own = memory_copy_string(own);
    connection->is_writable = true;
    list_init(&connection->write_link);
    list_init(&connection->monitor_link);
    list_init(&connection->pieces);
    parser_init(&connection->parser);
    reply_init(&connection->reply, 2);
    reply_init(&connection->deferred, 2);
    connection->created_ms = home->steady_ms;
    connection->last_active_ms = home->steady_ms;
    login_reset(connection);
    connection_limit_reply(connection);
    quorum_gate_configure(connection);
    return connection;
}

void connection_free(struct connection *connection) {
    ASSERT(!connection->is_away);
    struct worker *home = connection->home;
    remote_notify(connection, &(struct remote_event){.kind = REMOTE_CLOSED});
    ASSERT(connection->remote.operation == NULL);
    quorum_gate_abandon(connection);
    waits_abandon(connection);
    dispatch_abandon_read(connection);
    pubsub_forget(connection);
    monitor_leave(connection);
    tracker_close(connection);
    if (connection->transaction != NULL) {
        transaction_drop(home, connection);
    }
    blocking_forget(connection);
    blocking_drop_plan(connection);
    connection_end_suspension(connection);
    quorum_gate_free(connection);
    connection_move(connection, CONNECTION_DROPPED, NULL);
    list_remove(&connection->write_link);
    transport_close(&connection->transport);
    if (connection->detachment != NULL) {
        connection->detachment->take(connection->detachment, NULL);
    }
    link_candidate_free(connection);
    memory_free(connection->replica_words);
    connection_input_free(connection);
    connection_pieces_free(connection);
    reply_free(&connection->reply);
    reply_free(&connection->deferred);
    transit_forget(connection);
    memory_free(connection->peer);
    memory_free(connection->own);
    memory_free(connection->name);
    memory_free(connection->library_name);
    memory_free(connection->library_version);
    memory_free(connection);
}

void connection_close(struct connection *connection) {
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
    if (connection->is_lingering) {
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
    const struct request_list *list = connection->requests;
    connection->counts_as_blocked =
        !list->items[list->next].is_step || remote_step_of(connection).needs_admission;
    atomic_fetch_add(&home->node->counters.blocked_clients, connection->counts_as_blocked);
    connection_move(connection, CONNECTION_SUSPENDED, &home->suspended);
}

void connection_end_suspension(struct connection *connection) {
    if (connection_state(connection) == CONNECTION_SUSPENDED) {
        atomic_fetch_sub(&connection->home->node->counters.blocked_clients,
                         connection->counts_as_blocked);
        connection_move(connection, CONNECTION_RUNNABLE, &connection->home->runnable);
    }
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

/* ---- the watch ---- */

/* Takes the loop's events of the socket. A connection with input is queued for the read stage. */
static void readable(void *context, unsigned events) {
    struct connection *connection = context;
    struct worker *home = connection->home;
    if ((events & LOOP_FAILED) != 0) {
        connection_close(connection);
        return;
    }
    if ((events & LOOP_WRITE) != 0) {
        connection->is_writable = true;
        connection_mark_output(connection);
        if (!connection->is_away) {
            connection->is_reading = true;
        }
        transport_watch_change(&connection->transport, connection->is_reading ? LOOP_READ : 0);
    }
    if ((events & LOOP_READ) == 0) {
        return;
    }
    if (!connection->is_away && connection_is_kept(connection)) {
        connection_end_wait_if_left(connection);
        /* A part of a TLS record is no request, and may begin the end: the watch stays on. */
        if (connection->closes || (transport_is_tls(&connection->transport) &&
                                   tls_transport_ahead_bytes(&connection->transport) == 0)) {
            return;
        }
    }
    if (connection->told > 0 && connection->told < CONNECTION_TOLD_MAX) {
        connection->told++;
        return;
    }
    if (connection->is_away || connection_state_has_queue(connection_state(connection)) ||
        (connection->flags & CONNECTION_CLOSE_AFTER_REPLY) != 0) {
        /* Its turn has not come yet, or never will: the loop shall not tell of it again and
         * again. */
        transport_watch_change(&connection->transport, connection->is_writable ? 0 : LOOP_WRITE);
        connection->is_reading = false;
        /* The client may have left, or may have to send on before it reads. */
        parking_wake_connection(connection, HOLDS_ALL & ~HOLD_BIT(HOLD_GATE));
        return;
    }
    /* A busy script polls the loop while its own connection is running. Reading would move the
     * script's arguments, so the input is left for the loop to report again. */
    if (UNLIKELY(connection_state(connection) != CONNECTION_IDLE)) {
        return;
    }
    connection->told = 1;
    connection_transition(connection, CONNECTION_IDLE, CONNECTION_READABLE, &home->readable);
}

void connection_watch(struct connection *connection) {
    connection->is_reading = true;
    transport_watch(&connection->transport, connection->home->loop, LOOP_READ, readable,
                    connection);
}

void connection_resume_reading(struct connection *connection) {
    if (UNLIKELY(!connection->is_reading) && !connection->closes) {
        connection->is_reading = true;
        transport_watch_change(&connection->transport,
                               connection->is_writable ? LOOP_READ : LOOP_READ | LOOP_WRITE);
    }
}

size_t connection_memory_bytes(const struct connection *connection) {
    size_t bytes = sizeof(*connection) + connection->input_capacity +
                   reply_memory_bytes(&connection->deferred) +
                   reply_memory_bytes(&connection->reply) + connection_pieces_memory(connection) +
                   connection->parser.arguments.capacity * sizeof(struct span) +
                   quorum_gate_memory_bytes(connection) + pubsub_memory_bytes(connection) +
                   tls_transport_ahead_bytes(&connection->transport);
    bytes += connection->remote.arriving_bytes + connection->remote.operation_bytes;
    if (connection->requests != NULL && connection->requests->extension_total != NULL) {
        bytes += connection->requests->capacity * sizeof(struct request) +
                 connection->requests->spans_capacity * sizeof(struct span);
    }
    if (connection->tracker != NULL) {
        bytes += sizeof(struct tracker) + connection->tracker->prefixes_bytes;
    }
    if (connection->large != NULL) {
        bytes += block_occupied_bytes(connection->large);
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
