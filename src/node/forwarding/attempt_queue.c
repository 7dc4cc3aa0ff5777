#include "node/forwarding/attempt_queue.h"

#include "base/hash/hash.h"
#include "base/memory.h"
#include "node/forwarding/forwarder.h"
#include "node/forwarding/overdue.h"
#include "node/worker/admission/slot_admission.h"
#include "node/worker/connection/connection_output.h"
#include "node/worker/running/delays.h"
#include "node/worker/state/cluster.h"
#include "node/worker/state/connection_state.h"

/* Per worker. Sets of slots whose hashes collide share a queue. */
#define QUEUES 1024
/* A paused command checks its timeout and its client at this interval. */
#define RECHECK_MS 250

static_assert(RECHECK_MS < DELAY_GRACE_MS, "a queued command restarts its timeout before expiry");

struct attempt_queue {
    struct list places;  /* of struct attempt_place; the first ones are in progress */
    int64_t advanced_ms; /* steady_ms */
    unsigned advances;
};

/* Adds a slot to a hash that ignores the order of keys, since job queues often shuffle them. */
static void hash_slot(void *context, uint16_t slot) {
    *(uint64_t *)context += hash_bytes(span_of(&slot, sizeof(slot)), 0);
}

/* Returns the queue for a request of the connection. */
static struct attempt_queue *queue_for(const struct connection *connection,
                                       const struct request *request) {
    struct forwarding *forwarding = connection->home->forwarding;
    if (forwarding->attempt_queues == NULL) {
        forwarding->attempt_queues = memory_alloc_zeroed(QUEUES * sizeof(struct attempt_queue));
        for (size_t i = 0; i < QUEUES; i++) {
            list_init(&forwarding->attempt_queues[i].places);
        }
    }
    const struct queued_command command = request_command(connection, request);
    uint64_t hash = connection->forwarder->attempt.has_waited;
    cluster_each_slot(&command, hash_slot, &hash);
    return &forwarding->attempt_queues[hash % QUEUES];
}

/* Whether the place is near enough to the head of its queue. */
static bool is_active(const struct attempt_place *place) {
    const struct list *link = place->queue->places.next;
    for (int i = 1; i < ATTEMPT_QUEUE_ACTIVE_MAX && link != &place->link; i++) {
        link = link->next;
    }
    return link == &place->link;
}

bool attempt_queue_admit(struct connection *connection) {
    struct request *request = &connection->requests->items[connection->requests->next];
    struct attempt_place *place = &connection->forwarder->attempt.place;
    const int64_t now_ms = connection->home->steady_ms;
    if ((request->command->command->flags & COMMAND_BLOCKING) == 0) {
        return true;
    }
    if (place->queue == NULL) {
        place->queue = queue_for(connection, request);
        place->connection = connection;
        if (list_is_empty(&place->queue->places)) {
            place->queue->advanced_ms = now_ms;
        }
        list_init(&place->link);
        list_push_back(&place->queue->places, &place->link);
    } else if (place->advances != place->queue->advances &&
               !connection->forwarder->attempt.has_waited) {
        request->is_delayed = false; /* Restarts the timeout. */
        overdue_start_timeout(connection);
    }
    place->advances = place->queue->advances;
    if (is_active(place) || now_ms - place->queue->advanced_ms >= ATTEMPT_QUEUE_STALL_MS) {
        return true;
    }
    connection->is_diverted = true;
    forwarding_pause(connection, RECHECK_MS);
    connection_mark_output(connection);
    return false;
}

/* Removes the connection from its queue, and ends the pauses of the attempts that may begin now. */
static void leave(struct connection *connection, bool may_move) {
    struct attempt_place *place = &connection->forwarder->attempt.place;
    struct attempt_queue *queue = place->queue;
    if (queue == NULL) {
        return;
    }
    list_remove(&place->link);
    place->queue = NULL;
    struct list *link = queue->places.next;
    for (int i = 0; i < ATTEMPT_QUEUE_ACTIVE_MAX && link != &queue->places; i++) {
        struct connection *next = LIST_ENTRY(link, struct attempt_place, link)->connection;
        link = link->next;
        if (next->closes || next->is_away || connection_state(next) != CONNECTION_REMOTE_PAUSED) {
            continue;
        }
        if (may_move) {
            forwarder_go_on(next);
        } else {
            next->forwarder->due_ms = 0;
        }
    }
}

void attempt_queue_advance(struct connection *connection, bool has_succeeded) {
    const struct attempt_place *place = &connection->forwarder->attempt.place;
    if (has_succeeded && place->queue != NULL && is_active(place)) {
        place->queue->advanced_ms = connection->home->steady_ms;
        place->queue->advances++;
    }
    leave(connection, true);
}

void attempt_queue_leave(struct connection *connection) {
    leave(connection, false);
}
