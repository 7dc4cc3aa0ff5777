/* Overflow: keeps client buffers within the bound on resident memory (docs/memory.md), whether or
 * not maxmemory-clients is set.
 *
 * The overflow is the counted memory beyond maxmemory, or beyond the data if that is larger. It
 * arises while buffers grow faster than keys are evicted, and stays if no key can be evicted.
 * With value compression, it includes the large replies that are not counted (transit.h). Unsent
 * replies beyond the work budget (work_budget.h) cause the same reactions as an overflow above the
 * allowance with no key to evict, but only their own clients are disconnected. Pipelines already
 * wait at half of that budget.
 *
 *   OVERFLOW ABOVE        REACTION
 *   a quarter allowance   each tick evicts more keys, and publishers wait for that; writers and
 *                         publishers also wait until earlier pushes have been written
 *   the allowance         a pipeline waits until its client has read the earlier replies, and
 *                         large replies are built one at a time (large_replies.h)
 *   the allowance, and    clients are disconnected, the largest first: those that have stalled,
 *   no key to evict       those that fall behind their pushes, and those that send a large request
 *                         while the node receives a larger one
 *   twice the allowance   during a burst of pushes, the largest receivers are disconnected, even if
 *                         they read; they share the burst as far as possible (shared_pushes.h)
 *
 * A client may send a whole pipeline before it reads. Its input is buffered while it is held. If no
 * more fits, the hold is lifted for one client per worker, the sender, and the others wait for
 * their turn. The sender's replies exceed the bound like a single large reply.
 *
 * A client that only sends requests and keeps reading its replies stays connected. Connections
 * with CLIENT NO-EVICT, and connections whose buffers are outside the overflow, are left alone. A
 * tunnel is only held, and only for the work budget.
 *
 * Thread: the worker's, unless a function says otherwise.
 */
#ifndef TARN_WORKER_OVERFLOW_H
#define TARN_WORKER_OVERFLOW_H

#include "node/worker/state/worker.h"

/* The allowance is this fraction of maxmemory or of the data, plus a constant. */
#define OVERFLOW_ALLOWANCE_PART 20
#define OVERFLOW_ALLOWANCE_BYTES ((uint64_t)8 * 1024 * 1024)
/* A client with less memory is not held, nor disconnected unless it falls behind its pushes. The
 * work budget holds clients earlier. */
#define OVERFLOW_CLIENT_BYTES_MIN ((size_t)256 * 1024)
/* A client has stalled once the server has waited this long for it to read or send. */
#define OVERFLOW_STALL_MS 2000
/* No event announces that the output has shrunk, or that another worker has freed memory. */
#define OVERFLOW_RETRY_MS 1

/* Returns the tolerated overflow in bytes, or UINT64_MAX without maxmemory. Any thread. */
uint64_t overflow_allowance(const struct node *node);
/* Returns how much memory a burst of pushes may take, or UINT64_MAX without maxmemory. That is what
 * the counted memory leaves of the limit plus twice the allowance, and at least one allowance. Any
 * thread. */
uint64_t overflow_burst_bytes_max(const struct node *node);
/* Returns the counted part of the overflow that exceeds a quarter of the allowance. Any thread. */
uint64_t overflow_urgent_bytes(const struct node *node);
/* Whether the overflow exceeds the allowance, including what the workers have allocated since the
 * last measurement. */
bool overflow_may_exceed_allowance(const struct worker *worker);
/* Whether the rules apply to the connection. */
bool overflow_applies_to(const struct connection *connection);

/* Notes that a connection of the worker has put output aside, so the next review measures. */
static inline void overflow_note_large_buffer(struct worker *worker) {
    atomic_store_explicit(&worker->overflow.has_large_buffers, true, memory_order_relaxed);
}

/* Begins the worker's reactions before its next review. Under a stop. */
static inline void overflow_begin(struct worker *worker) {
    worker->overflow.is_on = true;
}

/* Sets worker.overflow.is_on, and disconnects clients if necessary. Called at the end of a tick:
 * once a period, and with has_grown when the worker has allocated a fraction of the allowance. */
void overflow_review(struct worker *worker, bool has_grown);
/* The same for a burst of pushes within one tick, from a script, a transaction or another worker's
 * backlog. No key is evicted meanwhile, so slow clients are disconnected at twice the allowance
 * even in a cache. No socket is written either, so any receiver may be disconnected if the burst is
 * too large. May be called inside a command, and for another worker under a stop. */
void overflow_check_pushes(struct worker *worker);

/* Whether the connection's next request must wait for the client to read. May read more input,
 * which moves the arguments of the parsed requests. */
bool overflow_holds(struct worker *worker, struct connection *connection);
/* Buffers the input of a held client, because many libraries send a whole pipeline before they
 * read. If that is impossible, the worker's clients become its sender in turn. Returns whether this
 * client is the sender, and can only send on if its requests run. */
bool overflow_take_input(struct worker *worker, struct connection *connection);
/* Whether the connection, which is at home, has pushes that must be written despite the tick's
 * limits. Only a full socket shows that the client is slow. */
bool overflow_hurries(const struct connection *connection);
/* Whether the last write has left output in such a connection. Eviction then keeps its normal pace,
 * because each evicted key may cause further pushes. */
bool overflow_awaits_writes(const struct worker *worker);
/* Whether a request that may write or publish must wait, because earlier pushes of this worker have
 * not been offered to their sockets yet. Called while worker.overflow.is_on is set. */
bool overflow_holds_writes(struct worker *worker, const struct connection *connection);

#endif
