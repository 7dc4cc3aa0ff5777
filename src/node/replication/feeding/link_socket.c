#include "node/replication/feeding/link_socket.h"

#include "base/logger.h"
#include "base/memory.h"
#include "node/replication/feeding/replica_links.h"

/* ---- the beginning ---- */

/* Begins the link of a new replica, or closes its connection if no more links can be had. Runs on
 * the replicator's thread. */
static void arrive(void *owner, void *argument) {
    struct replicator *replicator = owner;
    struct link_arrival *arrival = *(void **)argument;
    uint32_t number;
    if (replicator->replica_links == NULL ||
        !replica_links_take_number(replicator->replica_links, &arrival->client, &number)) {
        log_warning("Rejected replica %s:%u: no more replication connections are available",
                    arrival->address, arrival->port);
        transport_close(&arrival->transport);
    } else {
        arrival->begin(arrival, number);
    }
    memory_free(arrival);
}

/* Passes the transport of a replica's connection from its worker to the replicator's thread. NULL:
 * the connection was closed before. */
static void take_transport(struct detachment *detachment, struct transport *transport) {
    struct link_arrival *arrival = MAILBOX_ENTRY(detachment, struct link_arrival, detachment);
    if (transport == NULL) {
        memory_free(arrival);
        return;
    }
    arrival->transport = transport_take(transport);
    inbox_send(&arrival->replicator->inbox, arrive, &(void *){arrival}, sizeof(void *));
}

/* Where clients find the replica: as it has said itself (REPLCONF), or where it comes from. */
static void address_of(const struct connection *connection, char address[NETWORK_HOST_BYTES],
                       uint16_t *port) {
    const struct replica_words *words = connection->replica_words;
    network_peer_host(connection->transport.fd, address, port);
    if (words != NULL && words->address[0] != '\0') {
        memcpy(address, words->address, NETWORK_HOST_BYTES);
    }
    if (words != NULL && words->port != 0) {
        *port = words->port;
    }
}

void link_arrival_init(struct link_arrival *arrival, struct replicator *replicator,
                       const struct connection *connection, const char *command) {
    arrival->detachment.take = take_transport;
    arrival->replicator = replicator;
    client_link_take(&arrival->client, connection, command);
    address_of(connection, arrival->address, &arrival->port);
}

void link_socket_begin(struct link_socket *socket, struct link_arrival *arrival, uint32_t number,
                       struct list *sockets) {
    struct replicator *replicator = arrival->replicator;
    atomic_store(&replicator->has_replicated, true);
    socket->replicator = replicator;
    socket->number = number;
    socket->client_id = arrival->client.id;
    memcpy(socket->address, arrival->address, sizeof(socket->address));
    socket->port = arrival->port;
    socket->began_ms = replicator->now_ms;
    socket->moved_ms = replicator->now_ms;
    list_push_back(sockets, &socket->list);
    stream_begin(&socket->stream,
                 &(struct stream_plan){.loop = replicator->loop, .transport = &arrival->transport});
}

void link_socket_mark_streaming(struct link_socket *socket) {
    if (!socket->is_streaming) {
        socket->is_streaming = true;
        atomic_fetch_add(&socket->replicator->server->node.counters.streaming_replicas, 1);
    }
}

/* ---- bytes ---- */

#define HAS_LEFT "the replica disconnected"
#define WAS_KILLED "closed by CLIENT KILL"

bool link_socket_read(struct link_socket *socket, char *place, size_t size, struct span *bytes) {
    struct network_result result = stream_read(&socket->stream, place, size);
    if (result.status != NETWORK_MOVED) {
        socket->reason = result.status == NETWORK_WOULD_BLOCK ? socket->reason : HAS_LEFT;
        return false;
    }
    *bytes = span_of(place, result.bytes);
    return true;
}

/* Adds new output to the node's counter before it is sent, so that INFO never shows fewer bytes
 * than a replica has received. Bytes that a full socket does not take are counted only once. */
static void count_output(struct link_socket *socket) {
    const struct stream *stream = &socket->stream;
    const uint64_t total_bytes = stream->sent_bytes + (stream->out.length - stream->sent);
    if (total_bytes > socket->counted_bytes) {
        atomic_fetch_add(&socket->replicator->server->node.counters.link_written_bytes,
                         total_bytes - socket->counted_bytes);
        socket->counted_bytes = total_bytes;
    }
}

bool link_socket_send(struct link_socket *socket) {
    /* The output may contain writes that were made after CLIENT KILL was answered. */
    if (replication_link_is_killed(socket->replicator->server->replication, socket->number)) {
        socket->reason = WAS_KILLED;
        return false;
    }
    count_output(socket);
    uint64_t sent_bytes = socket->stream.sent_bytes;
    bool is_there = stream_flush(&socket->stream);
    if (socket->stream.sent_bytes != sent_bytes) {
        socket->moved_ms = socket->replicator->now_ms;
    }
    socket->reason = is_there ? socket->reason : HAS_LEFT;
    return is_there && stream_waiting_bytes(&socket->stream) == 0;
}

struct replication_link link_socket_published(const struct link_socket *socket) {
    struct replication_link published = {
        .number = socket->number,
        .port = socket->port,
        .began_ms = socket->began_ms,
        .held_bytes = socket->stream.out.capacity,
    };
    memcpy(published.address, socket->address, sizeof(published.address));
    return published;
}

/* ---- the end ---- */

void link_sockets_kill(struct list *sockets, uint64_t client_id) {
    LIST_FOR_EACH(at, sockets) {
        struct link_socket *socket = LIST_ENTRY(at, struct link_socket, list);
        if (socket->client_id == client_id && socket->reason == NULL) {
            socket->reason = WAS_KILLED;
        }
    }
}

void link_sockets_end(struct list *sockets, const char *reason) {
    LIST_FOR_EACH(at, sockets) {
        struct link_socket *socket = LIST_ENTRY(at, struct link_socket, list);
        socket->reason = socket->reason == NULL ? reason : socket->reason;
    }
}

void link_sockets_close_ended(struct list *sockets, void (*close)(struct link_socket *socket)) {
    for (struct list *at = sockets->next; at != sockets;) {
        struct link_socket *socket = LIST_ENTRY(at, struct link_socket, list);
        at = at->next;
        if (socket->stream.has_failed && socket->reason == NULL) {
            socket->reason = "cannot add the socket to the event loop";
        }
        if (socket->reason != NULL) {
            close(socket);
        }
    }
}

void link_socket_close(struct link_socket *socket) {
    struct replicator *replicator = socket->replicator;
    quorum_report(&replicator->server->node.quorum, socket->number,
                  &(struct quorum_member){.is_connected = false});
    if (socket->is_streaming) {
        atomic_fetch_sub(&replicator->server->node.counters.streaming_replicas, 1);
    }
    stream_end(&socket->stream);
    list_remove(&socket->list);
    replica_links_return_number(replicator->replica_links, socket->number);
}
