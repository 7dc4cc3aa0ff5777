#include "node/worker/tracking/invalidation.h"

#include "base/headroom.h"
#include "node/worker/connection/connection_output.h"
#include "node/worker/connection/shared_pushes.h"
#include "node/worker/pubsub/notices.h"
#include "node/worker/state/subscriptions.h"
#include "node/worker/state/trackers.h"

#include <string.h>

#define NULL_OF_RESP3 "_\r\n"
/* The available memory is checked whenever a client's buffer passes a multiple of this size. */
#define HEADROOM_STEP_BYTES ((size_t)1024 * 1024)

/* The keys of one message. If it has neither form, the client is to drop everything. */
struct message {
    const struct span *keys;
    size_t count;
    struct span array; /* the keys as another node has written them */
    int64_t flush_id;  /* of the flush that causes the message, or 0 */
};

/* Writes the message as a push in RESP3 and to a tunnel, and as a message of a channel in RESP2. A
 * client of RESP2 can take it only while it is subscribed, to whichever channel. One script can
 * cause any number of messages, so a client is disconnected once its buffer could not be copied. */
static void push_keys(struct connection *connection, bool is_redirected,
                      const struct message *message) {
    static const char push_head[] = ">2\r\n$10\r\ninvalidate\r\n";
    static const char message_head[] = "*3\r\n$7\r\nmessage\r\n$20\r\n__redis__:invalidate\r\n";
    struct reply *reply = shared_pushes_begin(connection);
    const size_t length = reply->buffer.length;
    const bool is_push = reply->protocol == 3 || connection->face == FACE_TUNNEL;
    if (message->flush_id != 0 && connection->face == FACE_TUNNEL) {
        buffer_format(&reply->buffer, TUNNEL_FLUSH "%lld\r\n", (long long)message->flush_id);
    }
    if (is_push) {
        buffer_append(&reply->buffer, push_head, sizeof(push_head) - 1);
    } else if (is_redirected && pubsub_subscriptions(connection) > 0) {
        buffer_append(&reply->buffer, message_head, sizeof(message_head) - 1);
    } else {
        return;
    }
    if (message->keys != NULL) {
        reply_array(reply, message->count);
        for (size_t i = 0; i < message->count; i++) {
            reply_bulk(reply, message->keys[i]);
        }
    } else if (message->array.length > 0) {
        buffer_append_span(&reply->buffer, message->array);
    } else if (is_push) {
        buffer_append_string(&reply->buffer, NULL_OF_RESP3);
    } else {
        reply_null(reply);
    }
    if (UNLIKELY(reply->buffer.length / HEADROOM_STEP_BYTES != length / HEADROOM_STEP_BYTES) &&
        !headroom_fits(reply->buffer.length)) {
        connection_close_over_output(connection);
    } else {
        shared_pushes_end(connection);
    }
}

/* Tells a client that its REDIRECT target has closed. RESP2 has no way to say so. */
static void push_broken(struct connection *connection) {
    struct reply *reply = connection_push_reply(connection);
    atomic_store(&connection->tracker->is_broken, true);
    if (reply->protocol == 3) {
        reply_push(reply, 2);
        reply_bulk_string(reply, "tracking-redir-broken");
        reply_integer(reply, (int64_t)connection->tracker->redirect_id);
        connection_pushed(connection);
    }
}

/* As invalidation_push(), for any message. */
static const struct worker *push_message(const struct worker *worker, const struct tracker *tracker,
                                         const struct message *message) {
    const struct tracker *receiver = tracker_receiver(tracker);
    const struct tracker *told = receiver != NULL ? receiver : tracker;
    struct connection *connection = atomic_load_explicit(&told->connection, memory_order_relaxed);
    if (told->home == worker && connection != NULL && connection_takes_pushes(connection)) {
        if (receiver != NULL) {
            push_keys(connection, tracker->redirect_id != 0, message);
        } else {
            push_broken(connection);
        }
    }
    return told->home;
}

const struct worker *invalidation_push(const struct worker *worker, const struct tracker *tracker,
                                       const struct span *keys, size_t count) {
    /* A client that sees one server reads nothing from a replica. The primaries tell that client of
     * their changes. Only keys that were read before the node stepped down are still told. */
    if (tracker->sees_one_server && node_state(worker->node)->is_replica &&
        (keys == NULL || (tracker->modes & TRACKER_BCAST) != 0)) {
        return worker;
    }
    return push_message(worker, tracker, &(struct message){.keys = keys, .count = count});
}

static void push_all_visit(void *element, void *worker) {
    const struct tracker *tracker = element;
    if (tracker_is_on(tracker)) {
        invalidation_push(worker, tracker, NULL, 0);
    }
}

void invalidation_push_to_all(struct worker *worker) {
    trackers_each(node_state(worker->node)->trackers, push_all_visit, worker);
}

/* Whether no value from before a flush can reach the client after a push that is made now. All
 * shards of a flush hold slot locks before the first one commits, so only a request that is already
 * in flight can return such a value. A transaction defers pushes until after its reply. With
 * REDIRECT, the client must discard replies in flight itself, as with Redis. */
static bool push_follows_replies(const struct tracker *tracker) {
    const struct connection *connection = atomic_load(&tracker->connection);
    if (tracker->redirect_id != 0 && tracker->redirect_id != tracker->id) {
        return true;
    }
    return connection != NULL && !connection->is_away &&
           (connection->requests == NULL || remote_is_in_transaction(&connection->remote));
}

/* Records that the client is being told of a flush. Returns false if that would be a repeat. */
static bool claim_flush(struct tracker *tracker, int64_t id) {
    if (id == 0 || tracker->is_tunnel || !tracker->sees_one_server) {
        return true;
    }
    if (tracker->flush_id == id) {
        return false;
    }
    tracker->flush_id = push_follows_replies(tracker) ? id : 0;
    return true;
}

/* Tells one client of a flush on this node. A replica leaves the choice to invalidation_push(). */
static void push_flush_visit(void *element, void *context) {
    struct tracker *tracker = element;
    const struct message *message = context;
    if (!tracker_is_on(tracker)) {
        return;
    }
    const struct tracker *receiver = tracker_receiver(tracker);
    const struct worker *home = (receiver != NULL ? receiver : tracker)->home;
    if (node_state(home->node)->is_replica) {
        invalidation_push(home, tracker, NULL, 0);
    } else if (claim_flush(tracker, message->flush_id)) {
        push_message(home, tracker, message);
    }
}

void invalidation_push_flush(const struct node *node, int64_t id) {
    ASSERT(node_is_stopped(node));
    trackers_each(node_state(node)->trackers, push_flush_visit, &(struct message){.flush_id = id});
}

/* Whether the client still wants to hear of keys that it has read. A client that has changed to
 * BCAST does not, but it must hear that its REDIRECT target has closed. */
static bool wants_read_keys(const struct tracker *tracker) {
    return tracker_is_on(tracker) &&
           ((tracker->modes & TRACKER_BCAST) == 0 || tracker_receiver(tracker) == NULL);
}

uint64_t invalidation_deliver(const struct worker *worker, struct span key, struct span readers) {
    uint64_t homes = 0;
    for (size_t at = 0; at < readers.length; at += sizeof(uint64_t)) {
        uint64_t id = 0;
        memcpy(&id, readers.bytes + at, sizeof(id));
        const struct tracker *tracker = trackers_find(node_state(worker->node)->trackers, id);
        if (tracker != NULL && wants_read_keys(tracker)) {
            homes |= UINT64_C(1) << invalidation_push(worker, tracker, &key, 1)->index;
        }
    }
    return homes;
}

void invalidation_send(struct worker *worker, struct span key, const uint64_t *readers,
                       size_t count) {
    const struct span ids = span_of(readers, count * sizeof(*readers));
    const uint64_t homes = invalidation_deliver(worker, key, ids);
    notices_add(worker, homes, NOTICE_INVALIDATION, key, ids);
}

/* ---- for clients of the standalone port ---- */

void invalidation_relay(struct worker *worker, uint64_t id, struct span keys) {
    const struct trackers *trackers = node_state(worker->node)->trackers;
    const struct tracker *tracker = trackers == NULL ? NULL : trackers_find(trackers, id);
    if (tracker == NULL || !tracker_is_on(tracker)) {
        return;
    }
    const bool is_null = span_equal(keys, span_of_string(NULL_OF_RESP3));
    const struct message message = {.array = span_of(keys.bytes, is_null ? 0 : keys.length)};
    const struct worker *home = push_message(worker, tracker, &message);
    if (home != worker) {
        notices_add(worker, UINT64_C(1) << home->index, NOTICE_RELAYED, keys,
                    span_of(&id, sizeof(id)));
    }
}

void invalidation_take_relayed(struct worker *worker, struct span keys, struct span id) {
    uint64_t number = 0;
    memcpy(&number, id.bytes, sizeof(number));
    invalidation_relay(worker, number, keys);
}

void invalidation_relay_all(const struct connection *connection) {
    invalidation_relay(connection->home, connection->id, span_of_string(NULL_OF_RESP3));
}

void invalidation_relay_flush(const struct connection *connection, int64_t id) {
    const struct trackers *trackers = node_state(connection->home->node)->trackers;
    struct tracker *tracker = trackers == NULL ? NULL : trackers_find(trackers, connection->id);
    if (tracker != NULL && tracker_is_on(tracker) && claim_flush(tracker, id)) {
        invalidation_relay_all(connection);
    }
}

/* Tells one client to drop everything, whatever the node's role is. */
static void relay_all_visit(void *tracker, void *worker) {
    if (tracker_is_on(tracker)) {
        push_message(worker, tracker, &(struct message){.keys = NULL});
    }
}

void invalidation_relay_to_all(struct worker *worker) {
    trackers_each(node_state(worker->node)->trackers, relay_all_visit, worker);
}
