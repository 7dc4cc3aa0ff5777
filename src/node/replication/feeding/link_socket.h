/* Link sockets: the connection of a primary to one of its replicas. The struct of a link has a
 * link_socket and a feed in it: replica_links.h for replicas that are a Tarn, redis_links.h for
 * redis-servers.
 *
 *     link_arrival_init()                         on the connection's home: for connection_detach()
 *     link_socket_begin()                         on the replicator's thread, in link_arrival.begin
 *     link_socket_read(), link_socket_send()      in each step; the link fills stream.out
 *     stream_listen()                             at the end of each step
 *     reason = "..."                              from anywhere: the link is to end
 *     link_sockets_close_ended()                  closes those with a reason, behind all steps
 *
 * Owner: the links of its kind; thread: the replicator's.
 */
#ifndef TARN_REPLICATOR_LINK_SOCKET_H
#define TARN_REPLICATOR_LINK_SOCKET_H

#include "base/io/stream.h"
#include "base/list.h"
#include "node/replication/replicator.h"
#include "node/snapshot/replication.h"
#include "node/worker/state/connection.h"

/* A connection of a client that has become a replica, on its way from its worker to the replicator.
 * The first member of the struct of a kind of links, which has what the replica asked for. */
struct link_arrival {
    struct detachment detachment;
    struct replicator *replicator;
    struct client_link client;
    struct transport transport;
    char address[NETWORK_HOST_BYTES]; /* as in link_socket */
    uint16_t port;
    /* Makes the link, which takes the transport. `number` is as in link_socket. */
    void (*begin)(struct link_arrival *arrival, uint32_t number);
};

/* All else is zero, and the memory is freed with memory_free(). `command` is what CLIENT LIST shows
 * as the link's. */
void link_arrival_init(struct link_arrival *arrival, struct replicator *replicator,
                       const struct connection *connection, const char *command);

struct link_socket {
    struct list list; /* of all links of its kind */
    struct replicator *replicator;
    uint32_t number; /* among REPLICATION_LINKS_MAX */
    uint64_t client_id;
    struct stream stream;
    uint64_t counted_bytes; /* output that has been added to the node's link_written_bytes */
    /* The replica's address for clients: from its REPLCONF, or else that of the connection. */
    char address[NETWORK_HOST_BYTES];
    uint16_t port;
    int64_t moved_ms; /* when the socket last took bytes */
    int64_t began_ms;
    bool is_streaming;  /* see link_socket_mark_streaming() */
    const char *reason; /* why the link is to be closed; "": the feed knows why; NULL: it goes on */
};

void link_socket_begin(struct link_socket *socket, struct link_arrival *arrival, uint32_t number,
                       struct list *sockets);

/* Notes that the link is about to carry the log, so that PUBLISH writes its messages there. This
 * cannot wait for an acknowledgment: the replica reports its link as up before it sends one. */
void link_socket_mark_streaming(struct link_socket *socket);

/* Reads up to `size` bytes to `place`. False: there are none for now, or the replica has left. */
bool link_socket_read(struct link_socket *socket, char *place, size_t size, struct span *bytes);
/* Sends what waits. False: the socket takes no more for now, or the link has ended. */
bool link_socket_send(struct link_socket *socket);

/* The link's row for INFO and ROLE. The caller adds the figures of the feed. */
struct replication_link link_socket_published(const struct link_socket *socket);

/* CLIENT KILL: lets the link with this client id end. */
void link_sockets_kill(struct list *sockets, uint64_t client_id);
/* Lets all links end. */
void link_sockets_end(struct list *sockets, const char *reason);
/* Calls close() for each link that has a reason to end. close() calls link_socket_close(), and
 * frees the link. */
void link_sockets_close_ended(struct list *sockets, void (*close)(struct link_socket *socket));
void link_socket_close(struct link_socket *socket);

#endif
