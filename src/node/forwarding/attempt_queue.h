/* Attempt queue: limits how many cross-shard blocking commands compete for the same slot locks.
 *
 * Each unlock makes a shard retry every request that waits for a slot lock. If thousands of clients
 * tried to pop from the same keys at once, each pop would cost thousands of retries. The locks
 * serialize these attempts anyway, so all but the first few pause on the entry node instead.
 *
 * Invariants
 *  1. Commands for the same slots begin in arrival order. Commands that a shard has woken have a
 *     separate queue, because they hold up that shard's other waiters. A command that CLIENT PAUSE
 *     suspends loses its place, and its timeout keeps running.
 *  2. A queue advances when an attempt at its head succeeds. After ATTEMPT_QUEUE_STALL_MS without
 *     that, it limits nothing. So the timeouts of attempts on an unavailable shard do not add up.
 *  3. As on a busy single server, a command has not begun while it waits for its first attempt in
 *     an advancing queue. Its timeout does not run, "$" is unresolved, and it is not blocked.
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
    unsigned advances; /* of the queue, when the request last checked */
};

/* Returns true if an attempt of the next request may begin. Otherwise the connection has been
 * paused, and its request is routed again later. */
bool attempt_queue_admit(struct connection *connection);
/* Ends the connection's attempt, and resumes the next one. Only from forwarder_depart(). */
void attempt_queue_advance(struct connection *connection, bool has_succeeded);
/* Removes the connection from its queue, if it is in one. Moves no other connection, so the caller
 * may be iterating over connections. The next attempt resumes when pauses are next checked. */
void attempt_queue_leave(struct connection *connection);

#endif
