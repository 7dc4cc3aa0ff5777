#include "node/worker/tick/connection_life.h"

#include "base/io/tls/tls_transport.h"
#include "node/worker/access/certificate_login.h"
#include "node/worker/access/login.h"
#include "node/worker/connection/connection_control.h"
#include "node/worker/connection/connection_input.h"
#include "node/worker/connection/connection_output.h"
#include "node/worker/connection/link_candidate.h"
#include "node/worker/connection/quorum_gate.h"
#include "node/worker/connection/transit.h"
#include "node/worker/connection/waits.h"
#include "node/worker/connection/work_budget.h"
#include "node/worker/pubsub/monitor.h"
#include "node/worker/pubsub/pubsub.h"
#include "node/worker/request/blocked.h"
#include "node/worker/request/client_transaction.h"
#include "node/worker/running/blocking.h"
#include "node/worker/running/dispatch.h"
#include "node/worker/running/parsing.h"
#include "node/worker/session/client_commands.h"
#include "node/worker/state/connection_state.h"
#include "node/worker/state/trackers.h"

#include <string.h>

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
    connection->origin.peer = memory_copy_string(peer);
    connection->origin.own = memory_copy_string(own);
    connection->watch.is_writable = true;
    list_init(&connection->write_link);
    list_init(&connection->monitor_link);
    list_init(&connection->output.pieces);
    parser_init(&connection->input.parser);
    reply_init(&connection->reply, 2);
    reply_init(&connection->deferred, 2);
    connection->origin.created_ms = home->steady_ms;
    connection->last_active_ms = home->steady_ms;
    login_reset(connection);
    connection_limit_reply(connection);
    quorum_gate_configure(connection);
    return connection;
}

void connection_set_peer(struct connection *connection, struct span peer) {
    client_text_set(&connection->origin.peer, peer);
}

void connection_free(struct connection *connection) {
    ASSERT_IN_TESTS(worker_may_touch(connection->home));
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
    connection_requests_done(connection);
    connection_input_free(connection);
    connection_pieces_free(connection);
    reply_free(&connection->reply);
    reply_free(&connection->deferred);
    transit_forget(connection);
    if (connection->replies.unsent_bytes != 0) {
        work_budget_note_write(connection, 0, 0);
    }
    memory_free(connection->origin.peer);
    memory_free(connection->origin.own);
    memory_free(connection->client.name);
    memory_free(connection->client.library_name);
    memory_free(connection->client.library_version);
    memory_free(connection);
}

void connection_end_wait_if_left(struct connection *connection) {
    tls_transport_read_ahead(&connection->transport);
    if (connection->closes || !transport_peer_has_left(&connection->transport)) {
        return;
    }
    /* Only closing cancels an operation on several nodes, or a remote wait that is overdue. */
    const bool waits_remotely = connection->remote.is_blocked;
    if (connection->face == FACE_TUNNEL || connection->remote.operation != NULL ||
        (waits_remotely && connection_state(connection) != CONNECTION_REMOTE_BLOCKED)) {
        connection_close(connection);
        return;
    }
    connection_end_input(connection, NETWORK_CLOSED);
    if (connection->closes) {
        return;
    }
    /* The run stage discards the remaining requests. Neither caller runs while this thread serves a
     * key's queue, so a waiter can leave its queues here. */
    connection_end_suspension(connection);
    if (connection->blocked != NULL) {
        blocking_forget(connection);
        connection_move(connection, CONNECTION_RUNNABLE, &connection->home->queues.runnable);
    } else if (waits_remotely) {
        /* Closing the tunnels ends the wait on the owner. */
        remote_notify(connection, &(struct remote_event){.kind = REMOTE_CLOSED});
        connection_move(connection, CONNECTION_RUNNABLE, &connection->home->queues.runnable);
    }
}

/* Handles events on a client's socket. A connection with input is queued for the read stage. */
static void readable(void *context, unsigned events) {
    struct connection *connection = context;
    struct worker *home = connection->home;
    if ((events & LOOP_FAILED) != 0) {
        connection_close(connection);
        return;
    }
    if ((events & LOOP_WRITE) != 0) {
        connection->watch.is_writable = true;
        connection_mark_output(connection);
        if (!connection->is_away) {
            connection->watch.is_reading = true;
        }
        connection_update_watch(connection);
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
    if (connection->watch.told > 0 && connection->watch.told < CONNECTION_TOLD_MAX) {
        connection->watch.told++;
        return;
    }
    if (connection->is_away || connection_state_has_queue(connection_state(connection)) ||
        (connection->flags & CONNECTION_CLOSE_AFTER_REPLY) != 0) {
        /* Its turn has not come yet, or never will: the loop shall not tell of it again and
         * again. */
        connection->watch.is_reading = false;
        connection_update_watch(connection);
        /* The client may have left, or may have to send on before it reads. */
        parking_wake_connection(connection, HOLDS_ALL & ~HOLD_BIT(HOLD_GATE));
        return;
    }
    /* A busy script polls the loop while its own connection is running. Reading would move the
     * script's arguments, so the input is left for the loop to report again. */
    if (UNLIKELY(connection_state(connection) != CONNECTION_IDLE)) {
        return;
    }
    connection->watch.told = 1;
    connection_transition(connection, CONNECTION_IDLE, CONNECTION_READABLE, &home->queues.readable);
}

void connection_watch(struct connection *connection) {
    connection->watch.is_reading = true;
    transport_watch(&connection->transport, connection->home->loop, LOOP_READ, readable,
                    connection);
}

struct connection *worker_adopt(struct worker *worker, struct transport *transport, bool is_unix) {
    int fd = transport->fd;
    struct connection *connection = connection_new(worker, transport, is_unix);
    if (!is_unix) {
        network_set_no_delay(fd);
        network_set_keepalive(fd, (int)worker->node->options->tcp_keepalive);
    }
    list_push_back(&worker->connections, &connection->link);
    worker->connections_count++;
    if (transport_is_tls(&connection->transport)) {
        certificate_login(connection);
    }
    connection_watch(connection);
    return connection;
}

void worker_free_closed(struct worker *worker) {
    for (struct list *link = worker->closing.next; link != &worker->closing;) {
        struct connection *connection = LIST_ENTRY(link, struct connection, link);
        link = link->next;
        if (!connection->is_away) {
            list_remove(&connection->link);
            connection_free(connection);
        }
    }
}

void worker_close_connections(struct worker *worker) {
    while (!list_is_empty(&worker->connections)) {
        connection_close(LIST_ENTRY(worker->connections.next, struct connection, link));
    }
    for (struct list *link = worker->closing.next; link != &worker->closing; link = link->next) {
        LIST_ENTRY(link, struct connection, link)->is_away = false;
    }
    worker_free_closed(worker);
}
