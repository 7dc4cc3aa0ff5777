/* Attempt queue: limits how many cross-shard blocking commands compete for the same slot locks.
 *
 * A shard retries every request that waits for a slot lock in each tick. If thousands of clients
 * tried to pop from the same keys at once, each pop would cost thousands of retries. The locks
 * serialize these attempts anyway, so all but the first few pause on the entry node instead.
 *
 * Invariants
 *  1. Commands for the same slots begin in arrival order. Commands that a shard has woken have a
 *     separate queue, because they hold up that shard's other waiters.
 *  2. A queue that has not advanced for ATTEMPT_QUEUE_STALL_MS limits nothing. So the timeouts of
 *     attempts on an unavailable shard do not add up.
 *
 * Thread: the connection's home.
 */
#ifndef TARN_FORWARDING_ATTEMPT_QUEUE_H
#define TARN_FORWARDING_ATTEMPT_QUEUE_H

#include "base/list.h"

/* Attempts from one queue that may be in progress. */
#define ATTEMPT_QUEUE_ACTIVE_MAX 4
#define ATTEMPT_QUEUE_STALL_MS 1000

struct connection;

/* A request's place in a queue. Zeroed at first. */
struct attempt_place {
    struct attempt_queue *queue; /* NULL: the request is in no queue */
    struct list link;
    struct connection *connection;
};

/* Returns true if an attempt of the next request may begin. Otherwise the connection has been
 * paused, and its request is routed again later. */
bool attempt_queue_admit(struct connection *connection);
/* Ends the connection's attempt, and resumes the next one. Only from forwarder_depart(). */
void attempt_queue_advance(struct connection *connection);
/* Removes the connection from its queue, if it is in one. Moves no other connection, so the caller
 * may be iterating over connections. The next attempt resumes when pauses are next checked. */
void attempt_queue_leave(struct connection *connection);

#endif
