/* Listeners: worker 0 accepts, and spreads the connections over the workers in turn. The
 * listeners share TICK_ACCEPTS_MAX evenly, and each may accept at least one client in a tick. A
 * client of the TLS port first goes through base/io/tls/handshakes.h. It counts toward its
 * connection limit (budgets.h) from the start of the handshake.
 */
#ifndef TARN_WORKER_LISTENERS_H
#define TARN_WORKER_LISTENERS_H

#include "base/io/network.h"
#include "node/worker/connection/budgets.h"
#include "node/worker/state/connection.h"
#include "node/worker/state/worker.h"

/* Each address with a plain and a TLS port for each of four uses, and the unix socket. */
#define LISTENERS_MAX (8 * NETWORK_LISTENERS_MAX + 1)
#define LISTENERS_HANDSHAKE_MS 30000
/* Shorter TLS handshake timeouts for connections beyond maxclients, which are accepted only because
 * they may come from another node (link_candidate.h). The second applies while more than half of
 * the allowed number of such connections are open. */
#define LISTENERS_CANDIDATE_HANDSHAKE_MS 3000
#define LISTENERS_CROWDED_HANDSHAKE_MS 250
/* How long a port stops accepting when the limit on link candidates has been reached. */
#define LISTENERS_RETRY_MS 2
/* A TLS client that is refused hears why only while there are fewer handshakes than this, since it
 * takes a descriptor beyond those of maxclients. */
#define LISTENERS_REFUSALS_MAX 8

enum listener_kind { LISTENER_TCP, LISTENER_TLS, LISTENER_UNIX };

/* What the clients of a port get in the connection's fields of the same names. */
struct listener_face {
    enum client_face face;
    bool poses_as_replica;
};

struct listener {
    struct listeners *owner;
    struct loop_watch watch;
    int fd;
    enum listener_kind kind;
    struct listener_face face;
};

struct listeners {
    struct worker *worker;
    struct listener items[LISTENERS_MAX];
    struct handshakes *handshakes; /* NULL until there is a TLS port */
    uint32_t count;
    uint32_t next_worker;
    bool is_paused; /* out of file descriptors, or at the limit on link candidates */
    bool has_sentinel_port;
    struct budgets budgets; /* recomputed whenever a listener becomes readable */
    struct loop_timer retry_timer;
};

/* Listening sockets, given to worker 0 before it starts. count of each kind. */
void worker_listen(struct worker *worker, const int *fds, size_t count, int unix_fd);

/* Closes the TCP listeners, unix sockets stay: others may be given afterwards. While worker 0
 * stands still. */
void worker_listen_stop_tcp(struct worker *worker);

/* Stops accepting and closes the listeners. On worker 0's thread, or before it starts. */
void worker_listen_stop(struct worker *worker);

/* Takes TCP sockets whose clients get this face. Otherwise as worker_listen(). */
void listeners_add_plain(struct worker *worker, struct listener_face face, const int *fds,
                         size_t count);

/* As listeners_add_plain(), for TLS. False with errno: the sockets are closed, because no thread
 * for handshakes can be started. */
bool listeners_add_tls(struct worker *worker, struct listener_face face, const int *fds,
                       size_t count);

/* Accepts again after a pause. */
void listeners_resume(struct listeners *listeners);

#endif
