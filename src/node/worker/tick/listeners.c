#include "node/worker/tick/listeners.h"

#include "base/io/tls/handshakes.h"
#include "base/logger.h"
#include "base/memory.h"
#include "node/worker/connection/link_candidate.h"
#include "node/worker/state/cluster.h"
#include "node/worker/state/overload.h"
#include "node/worker/tick/connection_life.h"

#include <errno.h>
#include <string.h>

struct adoption {
    struct post post;
    struct transport transport;
    bool is_unix;
    struct listener_face face;
    struct worker *target;
    uint64_t candidates_max; /* the limit on link candidates if this is one, otherwise 0 */
    const char *refusal;     /* what a TLS client is told after its handshake; NULL: it is let in */
};

static const struct listener_face own_face = {.face = FACE_OWN};

/* Makes the connection of a new client, on the thread of its home. */
static void adopt(struct worker *worker, struct post *post) {
    struct adoption *adoption = (struct adoption *)post;
    struct connection *connection = worker_adopt(worker, &adoption->transport, adoption->is_unix);
    connection->face = adoption->face.face;
    connection->poses_as_replica = adoption->face.poses_as_replica;
    connection->flags |= connection->poses_as_replica ? CONNECTION_READONLY : 0;
    if (adoption->candidates_max != 0) {
        link_candidate_begin(connection, adoption->candidates_max);
    }
    memory_free(adoption);
}

/* Tells the client why it is not let in. Best effort: the socket is new, so there is room. */
static void refuse(struct node *node, struct transport *transport, const char *text) {
    transport_write(transport, text, strlen(text));
    transport_close(transport);
    atomic_fetch_add(&node->counters.connections_rejected, 1);
}

static bool is_protected(const struct node *node, int fd, bool is_unix) {
    return node_state(node)->protected_mode && !users_need_login(&node_state(node)->users) &&
           !is_unix && !network_peer_is_local(fd);
}

/* Recomputes the connection limits, because the options, the cluster size and the open file limit
 * can all change at run time. */
static void renew_budgets(struct listeners *listeners) {
    const struct node *node = listeners->worker->node;
    listeners->budgets = budgets_divide(&(struct budgets_demand){
        .descriptors = network_raise_descriptor_limit(0),
        .clients = (uint64_t)node->options->maxclients,
        .sentinel_clients =
            listeners->has_sentinel_port ? (uint64_t)node->options->sentinel_maxclients : 0,
        .nodes = node->cluster == NULL ? 0 : node->cluster->map->nodes_count,
        .workers = node->worker_count,
    });
}

/* Whether a new client would exceed its port's connection limit, or use a file descriptor that is
 * reserved for links between nodes. */
static bool is_full(const struct listener *listener, int fd) {
    const struct budgets *budgets = &listener->owner->budgets;
    const struct node_counters *counters = &listener->owner->worker->node->counters;
    return (uint64_t)fd >= budgets->first_reserved_fd ||
           (listener->face.face == FACE_SENTINEL
                ? atomic_load(&counters->sentinel_clients) >= budgets->sentinel_clients
                : atomic_load(&counters->clients) >= budgets->clients);
}

/* Whether other nodes connect to this listener. */
static bool takes_links(const struct listener *listener) {
    return listener->face.face == FACE_OWN && listener->kind != LISTENER_UNIX;
}

/* Whether another link candidate (link_candidate.h) can be accepted. */
static bool has_place_for_candidate(const struct listeners *listeners) {
    return atomic_load(&listeners->worker->node->counters.link_candidates) <
           listeners->budgets.candidates;
}

/* Returns the error for a new client that protected mode keeps out, or NULL. */
static const char *denial_of(const struct node *node, int fd, bool is_unix) {
    if (is_protected(node, fd, is_unix)) {
        return "-DENIED Redis is running in protected mode: no password is set for the default "
               "user, so only local connections are accepted. To accept remote clients, set a "
               "password (CONFIG SET requirepass, or requirepass in the config file). If the "
               "network is trusted, you can instead run CONFIG SET protected-mode no from a local "
               "connection.\r\n";
    }
    return NULL;
}

/* Returns the counter that includes a new connection: clients, Sentinel clients or candidates. */
static atomic_uint_least32_t *counter_of(const struct adoption *adoption) {
    struct node_counters *counters = &adoption->target->node->counters;
    if (adoption->candidates_max != 0) {
        return &counters->link_candidates;
    }
    return adoption->face.face == FACE_SENTINEL ? &counters->sentinel_clients : &counters->clients;
}

/* Decides whether a new connection is accepted, accepted as a link candidate, or refused. An
 * accepted connection is counted, and assigned to the next worker. The caller owns the result. */
static struct adoption *admit(const struct listener *listener, int fd) {
    struct listeners *listeners = listener->owner;
    struct node *node = listeners->worker->node;
    const bool is_unix = listener->kind == LISTENER_UNIX;
    struct adoption *adoption = memory_alloc(sizeof(*adoption));
    *adoption = (struct adoption){.is_unix = is_unix,
                                  .face = listener->face,
                                  .target = node->workers[listeners->next_worker],
                                  .refusal = denial_of(node, fd, is_unix)};
    if (is_full(listener, fd)) {
        if (adoption->refusal == NULL && takes_links(listener) &&
            has_place_for_candidate(listeners)) {
            adoption->candidates_max = listeners->budgets.candidates;
        } else {
            adoption->refusal = MAXCLIENTS_ERROR;
        }
    }
    if (adoption->refusal == NULL) {
        atomic_fetch_add(counter_of(adoption), 1);
        atomic_fetch_add(&node->counters.connections_received, adoption->candidates_max == 0);
        listeners->next_worker = (listeners->next_worker + 1) % node->worker_count;
    }
    return adoption;
}

/* Sends a connection to its home. Any thread. */
static void send_home(struct adoption *adoption, struct transport *transport) {
    adoption->post.run = adopt;
    adoption->transport = transport_take(transport);
    worker_post_newcomer(adoption->target, &adoption->post);
}

/* Lets a new client without TLS in, or refuses it. */
static void welcome(const struct listener *listener, int fd) {
    const struct worker *worker = listener->owner->worker;
    struct adoption *adoption = admit(listener, fd);
    struct transport transport;
    transport_open(&transport, fd);
    if (adoption->refusal != NULL) {
        refuse(worker->node, &transport, adoption->refusal);
        memory_free(adoption);
    } else if (adoption->target == worker || node_state(worker->node)->busy_error != NULL) {
        /* While a script runs long, its thread is that of all workers. */
        adoption->transport = transport;
        adopt(adoption->target, &adoption->post);
    } else {
        send_home(adoption, &transport);
    }
}

/* Called on a thread of the handshakes. transport is NULL if the handshake has failed. */
static void handshake_has_ended(void *context, struct transport *transport) {
    struct adoption *adoption = context;
    struct node *node = adoption->target->node;
    if (adoption->refusal == NULL && transport != NULL) {
        send_home(adoption, transport);
        return;
    }
    if (adoption->refusal == NULL) {
        atomic_fetch_sub(counter_of(adoption), 1);
    } else if (transport != NULL) {
        refuse(node, transport, adoption->refusal);
    }
    memory_free(adoption);
}

/* Begins the handshake with a new client of the TLS port. */
static void welcome_tls(const struct listener *listener, int fd) {
    struct listeners *listeners = listener->owner;
    struct node *node = listeners->worker->node;
    struct adoption *adoption = admit(listener, fd);
    if (adoption->refusal != NULL &&
        handshakes_count(listeners->handshakes) >= LISTENERS_REFUSALS_MAX) {
        network_close(fd);
        atomic_fetch_add(&node->counters.connections_rejected, 1);
        memory_free(adoption);
        return;
    }
    uint64_t timeout_ms = LISTENERS_HANDSHAKE_MS;
    if (adoption->candidates_max != 0) {
        timeout_ms = link_candidates_are_crowded(node, adoption->candidates_max)
                         ? LISTENERS_CROWDED_HANDSHAKE_MS
                         : LISTENERS_CANDIDATE_HANDSHAKE_MS + link_candidates_extra_ms(node);
    }
    handshakes_set_timeout(listeners->handshakes, timeout_ms);
    handshakes_add(listeners->handshakes, fd, handshake_has_ended, adoption);
}

/* Notes that the listen queue may overflow, so that a failed connect is not taken for a fault. */
static void note_crowding(const struct listeners *listeners) {
    atomic_store(&listeners->worker->node->counters.is_port_crowded, true);
}

static void pause_all(struct listeners *listeners) {
    for (uint32_t i = 0; i < listeners->count; i++) {
        loop_watch_change(listeners->worker->loop, &listeners->items[i].watch, 0);
    }
    listeners->is_paused = true;
    note_crowding(listeners);
}

void listeners_resume(struct listeners *listeners) {
    if (!listeners->is_paused) {
        return;
    }
    for (uint32_t i = 0; i < listeners->count; i++) {
        loop_watch_change(listeners->worker->loop, &listeners->items[i].watch, LOOP_READ);
    }
    listeners->is_paused = false;
}

/* Timer callback: ends the pause of pause_for_candidates(). */
static void retry_is_due(void *context) {
    listeners_resume(context);
}

/* Stops accepting briefly at the limit on link candidates. New connections then wait in the listen
 * queue, because one of them may be a link that must not be refused. Returns whether the listener
 * was paused. Candidates do not expire while a script is busy, so there is no pause then. */
static bool pause_for_candidates(struct listener *listener) {
    struct listeners *listeners = listener->owner;
    const struct worker *worker = listeners->worker;
    if (!takes_links(listener) || has_place_for_candidate(listeners) ||
        node_state(worker->node)->busy_error != NULL) {
        return false;
    }
    listeners->is_paused = true;
    note_crowding(listeners);
    loop_watch_change(worker->loop, &listener->watch, 0);
    loop_timer_start(worker->loop, &listeners->retry_timer, LISTENERS_RETRY_MS, 0, retry_is_due,
                     listeners);
    return true;
}

/* Accepts the clients that wait at a listener, up to its share of the tick. */
static void acceptable(void *context, unsigned events) {
    struct listener *listener = context;
    /* A flood at one of them does not shut the others. */
    const uint32_t count = listener->owner->count;
    const uint32_t share = count < TICK_ACCEPTS_MAX ? TICK_ACCEPTS_MAX / count : 1;
    (void)events;
    renew_budgets(listener->owner);
    for (uint32_t i = 0; i < share && !pause_for_candidates(listener); i++) {
        int fd = -1;
        switch (network_accept(listener->fd, &fd)) {
        case NETWORK_ACCEPTED:
            listener->owner->worker->work.accepts++;
            if ((i > 0 || share == 1) && takes_links(listener)) {
                note_crowding(listener->owner);
            }
            if (listener->kind == LISTENER_TLS) {
                welcome_tls(listener, fd);
            } else {
                welcome(listener, fd);
            }
            break;
        case NETWORK_ACCEPT_NONE:
            return;
        case NETWORK_ACCEPT_LIMIT:
        case NETWORK_ACCEPT_ERROR:
            log_warning("Accepting client connection: %s", strerror(errno));
            pause_all(listener->owner);
            return;
        }
    }
}

/* Begins to accept at the socket. */
static void add(enum listener_kind kind, struct listener_face face, struct listeners *listeners,
                int fd) {
    ASSERT(listeners->count < LISTENERS_MAX);
    struct listener *listener = &listeners->items[listeners->count++];
    listener->owner = listeners;
    listener->fd = fd;
    listener->kind = kind;
    listener->face = face;
    listeners->has_sentinel_port |= face.face == FACE_SENTINEL;
    loop_watch_start(listeners->worker->loop, &listener->watch, fd, LOOP_READ, acceptable,
                     listener);
}

void worker_listen(struct worker *worker, const int *fds, size_t count, int unix_fd) {
    if (worker->listeners == NULL) {
        worker->listeners = memory_alloc_zeroed(sizeof(struct listeners));
        worker->listeners->worker = worker;
    }
    for (size_t i = 0; i < count; i++) {
        add(LISTENER_TCP, own_face, worker->listeners, fds[i]);
    }
    if (unix_fd >= 0) {
        add(LISTENER_UNIX, own_face, worker->listeners, unix_fd);
    }
}

void listeners_add_plain(struct worker *worker, struct listener_face face, const int *fds,
                         size_t count) {
    worker_listen(worker, NULL, 0, -1);
    for (size_t i = 0; i < count; i++) {
        add(LISTENER_TCP, face, worker->listeners, fds[i]);
    }
}

bool listeners_add_tls(struct worker *worker, struct listener_face face, const int *fds,
                       size_t count) {
    worker_listen(worker, NULL, 0, -1);
    struct listeners *listeners = worker->listeners;
    if (listeners->handshakes == NULL) {
        listeners->handshakes = handshakes_new(worker->node->tls, LISTENERS_HANDSHAKE_MS);
        if (listeners->handshakes != NULL) {
            handshakes_set_overload_check(listeners->handshakes, overload_throttle, worker->node);
        }
    }
    for (size_t i = 0; i < count; i++) {
        if (listeners->handshakes != NULL) {
            add(LISTENER_TLS, face, listeners, fds[i]);
        } else {
            network_close(fds[i]);
        }
    }
    return listeners->handshakes != NULL;
}

static void close_one(struct listener *listener) {
    loop_watch_stop(listener->owner->worker->loop, &listener->watch);
    network_close(listener->fd);
}

void worker_listen_stop_tcp(struct worker *worker) {
    struct listeners *listeners = worker->listeners;
    int unix_fds[LISTENERS_MAX];
    uint32_t unix_count = 0;
    if (listeners == NULL) {
        return;
    }
    /* A watch may not move while it runs: those that stay are started anew. */
    for (uint32_t i = 0; i < listeners->count; i++) {
        struct listener *listener = &listeners->items[i];
        if (listener->kind == LISTENER_UNIX) {
            loop_watch_stop(worker->loop, &listener->watch);
            unix_fds[unix_count++] = listener->fd;
        } else {
            close_one(listener);
        }
    }
    listeners->count = 0;
    listeners->is_paused = false;
    for (uint32_t i = 0; i < unix_count; i++) {
        add(LISTENER_UNIX, own_face, listeners, unix_fds[i]);
    }
}

void worker_listen_stop(struct worker *worker) {
    struct listeners *listeners = worker->listeners;
    if (listeners == NULL) {
        return;
    }
    for (uint32_t i = 0; i < listeners->count; i++) {
        close_one(&listeners->items[i]);
    }
    if (listeners->handshakes != NULL) {
        handshakes_free(listeners->handshakes);
    }
    loop_timer_stop(worker->loop, &listeners->retry_timer);
    memory_free(listeners);
    worker->listeners = NULL;
}
