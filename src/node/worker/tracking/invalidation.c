#include "node/worker/tracking/invalidation.h"

#include "node/worker/pubsub/notices.h"
#include "node/worker/pubsub/pubsub.h"

/* Writes the message as a push in RESP3, and as a message of a channel in RESP2. A client of RESP2
 * can take it only while it is subscribed, to whichever channel. */
static void push_keys(struct connection *connection, bool is_redirected, const struct span *keys,
                      size_t count) {
    static const char push_head[] = ">2\r\n$10\r\ninvalidate\r\n";
    static const char message_head[] = "*3\r\n$7\r\nmessage\r\n$20\r\n__redis__:invalidate\r\n";
    struct reply *reply = connection_push_reply(connection);
    if (reply->protocol == 3) {
        buffer_append(&reply->buffer, push_head, sizeof(push_head) - 1);
    } else if (is_redirected && pubsub_subscriptions(connection) > 0) {
        buffer_append(&reply->buffer, message_head, sizeof(message_head) - 1);
    } else {
        return;
    }
    if (keys == NULL) {
        reply_null(reply);
    } else {
        reply_array(reply, count);
        for (size_t i = 0; i < count; i++) {
            reply_bulk(reply, keys[i]);
        }
    }
    connection_pushed(connection);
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

const struct worker *invalidation_push(const struct worker *worker, const struct tracker *tracker,
                                       const struct span *keys, size_t count) {
    const struct tracker *receiver = tracker_receiver(tracker);
    const struct tracker *told = receiver != NULL ? receiver : tracker;
    struct connection *connection = atomic_load_explicit(&told->connection, memory_order_relaxed);
    if (told->home == worker && connection != NULL && connection_takes_pushes(connection)) {
        if (receiver != NULL) {
            push_keys(connection, tracker->redirect_id != 0, keys, count);
        } else {
            push_broken(connection);
        }
    }
    return told->home;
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
