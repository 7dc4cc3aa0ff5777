/* Subscriptions: the counts and sizes of a connection's subscriptions, for limits and statistics.
 * pubsub/pubsub.h changes this state.
 *
 * Thread: the worker that has the connection.
 */
#ifndef TARN_WORKER_SUBSCRIPTIONS_H
#define TARN_WORKER_SUBSCRIPTIONS_H

#include "node/worker/state/connection.h"

enum pubsub_kind { PUBSUB_CHANNEL, PUBSUB_PATTERN, PUBSUB_SHARD_CHANNEL };

#define PUBSUB_KINDS 3

/* The channels and patterns of one connection. Owner: pubsub. */
struct subscriptions {
    struct list lists[PUBSUB_KINDS]; /* by connection_link */
    uint32_t counts[PUBSUB_KINDS];
    size_t bytes; /* of memory, as pubsub_memory_bytes() says */
    bool is_tls;  /* of the connection, whose transport may close before it unsubscribes */
};

/* Returns the number of its subscriptions of one kind. */
static inline uint32_t pubsub_count(const struct connection *connection, enum pubsub_kind kind) {
    return connection->subscriptions == NULL ? 0 : connection->subscriptions->counts[kind];
}

/* Returns the number of all its subscriptions. */
static inline size_t pubsub_subscriptions(const struct connection *connection) {
    size_t count = 0;
    for (int kind = 0; kind < PUBSUB_KINDS; kind++) {
        count += pubsub_count(connection, (enum pubsub_kind)kind);
    }
    return count;
}

/* Bytes of memory that the connection's subscriptions take. Each counts the name of its channel in
 * full, though subscribers of one channel share it. */
static inline size_t pubsub_memory_bytes(const struct connection *connection) {
    const struct subscriptions *subscriptions = connection->subscriptions;
    return subscriptions == NULL ? 0 : sizeof(*subscriptions) + subscriptions->bytes;
}

#endif
