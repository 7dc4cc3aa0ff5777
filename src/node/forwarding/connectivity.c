#include "node/forwarding/connectivity.h"

#include "base/io/mutex_ranks.h"
#include "base/logger.h"
#include "base/memory.h"

/* ---- queues ---- */

/* Appends a copy of a message to a queue. */
static void enqueue(struct list *queue, const struct raft_id *peer, struct span body,
                    bool is_suspect) {
    struct peer_message *message = memory_alloc(sizeof(*message) + body.length);
    *message =
        (struct peer_message){.peer = *peer, .is_suspect = is_suspect, .length = body.length};
    memcpy(message->body, body.bytes, body.length);
    list_init(&message->link);
    list_push_back(queue, &message->link);
}

/* Queues a message of the resolver, unless one of that kind and peer is waiting. This bounds the
 * queue while its reader is stalled. The resolver repeats its questions. */
static void enqueue_once(struct list *queue, const struct raft_id *peer, struct span body) {
    LIST_FOR_EACH(at, queue) {
        const struct peer_message *message = LIST_ENTRY(at, struct peer_message, link);
        if (message->body[0] == body.bytes[0] && raft_id_equal(&message->peer, peer)) {
            return;
        }
    }
    enqueue(queue, peer, body, true);
}

/* Queues a query or a report. The cluster thread empties the queue in the same iteration. */
static void send_for_reachability(void *context, const struct raft_id *target, struct span body,
                                  bool is_suspect) {
    struct connectivity *connectivity = context;
    ASSERT_HELD(&connectivity->mutex);
    enqueue(&connectivity->outgoing, target, body, is_suspect);
}

void connectivity_send(struct connectivity *connectivity, const struct raft_id *target,
                       struct span body) {
    mutex_lock(&connectivity->mutex);
    enqueue_once(&connectivity->outgoing, target, body);
    mutex_unlock(&connectivity->mutex);
}

void connectivity_receive(struct connectivity *connectivity, const struct raft_id *source,
                          struct span body, uint64_t now_ms) {
    mutex_lock(&connectivity->mutex);
    if (body.length > 0 && (body.bytes[0] == REACHABILITY_RESOLVER_QUESTION ||
                            body.bytes[0] == REACHABILITY_RESOLVER_ANSWER)) {
        enqueue_once(&connectivity->incoming, source, body);
    } else {
        reachability_receive(&connectivity->reachability, source, body, now_ms);
        if (connectivity->reachability.is_doubted) {
            connectivity->reachability.is_doubted = false;
            atomic_store(&connectivity->is_doubted, true);
        }
    }
    mutex_unlock(&connectivity->mutex);
}

struct peer_message *connectivity_take_outgoing(struct connectivity *connectivity) {
    mutex_lock(&connectivity->mutex);
    struct list *link = list_pop_front(&connectivity->outgoing);
    mutex_unlock(&connectivity->mutex);
    return link == NULL ? NULL : LIST_ENTRY(link, struct peer_message, link);
}

struct peer_message *connectivity_take_incoming(struct connectivity *connectivity,
                                                enum reachability_message kind) {
    struct peer_message *found = NULL;
    mutex_lock(&connectivity->mutex);
    LIST_FOR_EACH(at, &connectivity->incoming) {
        struct peer_message *message = LIST_ENTRY(at, struct peer_message, link);
        if (message->body[0] == (char)kind) {
            list_remove(&message->link);
            found = message;
            break;
        }
    }
    mutex_unlock(&connectivity->mutex);
    return found;
}

/* ---- absent nodes ---- */

void connectivity_set_absent(struct connectivity *connectivity,
                             const struct buffer ids[static ABSENCES]) {
    mutex_lock(&connectivity->mutex);
    for (size_t i = 0; i < ABSENCES; i++) {
        buffer_clear(&connectivity->absent[i]);
        buffer_append_span(&connectivity->absent[i], buffer_span(&ids[i]));
    }
    mutex_unlock(&connectivity->mutex);
}

bool connectivity_is_absent(struct connectivity *connectivity, enum absence absence,
                            const unsigned char *node) {
    const struct buffer *ids = &connectivity->absent[absence];
    bool is_found = false;
    mutex_lock(&connectivity->mutex);
    for (size_t at = 0; at < ids->length && !is_found; at += MAP_ID_BYTES) {
        is_found = memcmp(ids->bytes + at, node, MAP_ID_BYTES) == 0;
    }
    mutex_unlock(&connectivity->mutex);
    return is_found;
}

/* ---- lifecycle ---- */

struct connectivity *connectivity_new(void) {
    struct connectivity *connectivity = memory_alloc_zeroed(sizeof(*connectivity));
    mutex_init(&connectivity->mutex, MUTEX_CONNECTIVITY);
    connectivity->reachability.send = send_for_reachability;
    connectivity->reachability.context = connectivity;
    list_init(&connectivity->outgoing);
    list_init(&connectivity->incoming);
    return connectivity;
}

void connectivity_restore_removal(struct connectivity *connectivity) {
    connectivity->reachability.was_member = true;
    atomic_store(&connectivity->state, ENTRY_REMOVED);
}

/* Frees all messages of a queue. */
static void drop_all(struct list *queue) {
    for (struct list *link; (link = list_pop_front(queue)) != NULL;) {
        memory_free(LIST_ENTRY(link, struct peer_message, link));
    }
}

void connectivity_free(struct connectivity *connectivity) {
    for (size_t i = 0; i < ABSENCES; i++) {
        buffer_free(&connectivity->absent[i]);
    }
    drop_all(&connectivity->outgoing);
    drop_all(&connectivity->incoming);
    reachability_free(&connectivity->reachability);
    mutex_destroy(&connectivity->mutex);
    memory_free(connectivity);
}

/* ---- the state ---- */

bool connectivity_observe(struct connectivity *connectivity, const unsigned char *primary,
                          enum link_health health, uint64_t now_ms) {
    mutex_lock(&connectivity->mutex);
    const bool is_running =
        reachability_observe(&connectivity->reachability, primary, health, now_ms);
    mutex_unlock(&connectivity->mutex);
    return is_running;
}

void connectivity_filter_ports(const struct connectivity *connectivity, struct map_ports *ports) {
    if (atomic_load(&connectivity->hides_ports)) {
        *ports =
            (struct map_ports){.sentinel = ports->sentinel, .sentinel_tls = ports->sentinel_tls};
    }
}

/* Writes a change of the state to the server log. */
static void log_change(enum entry_state before, enum entry_state state) {
    static const char *const causes[] = {
        [ENTRY_DEGRADED] = "cannot reach a primary that other nodes reach (see INFO forwarding)",
        [ENTRY_PARTITIONED] = "cannot reach most of its cluster",
        [ENTRY_ISOLATED] = "cannot reach a leader or any working shard",
        [ENTRY_REMOVED] = "has left its cluster",
    };
    if (state >= ENTRY_DEGRADED) {
        log_warning("This node %s. The standalone port disconnects clients that it cannot serve.",
                    causes[state]);
    } else if (before >= ENTRY_DEGRADED) {
        log_notice("The standalone port no longer disconnects clients.");
    }
}

bool connectivity_step(struct connectivity *connectivity, const struct reachability_input *input) {
    struct reachability *reachability = &connectivity->reachability;
    mutex_lock(&connectivity->mutex);
    const enum entry_state before = reachability->state;
    reachability->needs_probes |= input->is_entry_node && atomic_load(&connectivity->is_monitored);
    reachability_step(reachability, input);
    const enum entry_state state = reachability->state;
    const bool hides_ports = reachability->hides_ports;
    atomic_store(&connectivity->has_local_reads, reachability->has_local_reads);
    atomic_store(&connectivity->needs_probes, reachability->needs_probes);
    mutex_unlock(&connectivity->mutex);
    atomic_store(&connectivity->is_entry_node, input->is_entry_node);
    atomic_store(&connectivity->state, (int)state);
    atomic_store(&connectivity->unattended_ms, 0);
    atomic_store(&connectivity->is_bus_stalled, false);
    if (state != before && input->is_entry_node) {
        log_change(before, state);
    }
    return atomic_exchange(&connectivity->hides_ports, hides_ports) != hides_ports;
}
