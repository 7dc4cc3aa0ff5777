/* Window: the requests of a pipeline that are sent to other nodes together.
 *
 * A worker parses REQUESTS_MAX requests at a time. When a stretch of forwarded requests reaches the
 * end of that list, window_request() reads and parses further input on demand.
 *
 * Invariants
 *  1. One client's list grows by about WINDOW_BYTES at most.
 *  2. The lists of a worker share a limit on memory, and a limit on parsing per tick. Beyond these
 *     limits, clients proceed with the requests that are already parsed.
 *  3. The size of replies is unknown in advance. A window of more than WINDOW_REQUESTS_MIN requests
 *     therefore has a reply budget, which the owners enforce: inlet_add_budget(). With maxmemory,
 *     so has a shorter one, unless the client's last window had few bytes of replies. The budgets
 *     then shrink as more windows are in flight, so that the replies stay within the work budget.
 *  4. The clients with long pipelines divide WINDOW_WORKER_REQUESTS among them. This keeps the
 *     queues short in which the requests of other clients wait.
 *
 * Thread: the connection's home.
 */
#ifndef TARN_FORWARDING_WINDOW_H
#define TARN_FORWARDING_WINDOW_H

#include "core/forwarding/window_size.h"
#include "node/worker/state/connection.h"

/* The requests of one window, on the wire and in parsed form. */
#define WINDOW_BYTES ((size_t)512 * 1024)
/* The same for all windows of a worker. */
#define WINDOW_WORKER_BYTES ((size_t)16 * 1024 * 1024)
/* The reply budget of one window. */
#define WINDOW_REPLY_BYTES ((size_t)512 * 1024)
/* The requests that a worker keeps in flight in long windows, and parses for them in one tick. */
#define WINDOW_WORKER_REQUESTS 4096U

struct inlet;

/* A member of the forwarder. */
struct window_client {
    bool has_share;  /* the client is sending a long pipeline */
    bool has_budget; /* its current window has a reply budget */
    bool was_small;  /* its last window was answered in full, with few bytes */
};

/* The clients of a worker that have each of these. */
struct window_counts {
    uint32_t shares;
    uint32_t budgets;
};

/* Returns the request at this index of the connection's list, with its command looked up, or NULL
 * at the end of the window. The caller counts up from the next request. The connection must be in
 * CONNECTION_SENDING. A call invalidates pointers to requests and arguments, but not indexes. */
struct request *window_request(struct connection *connection, uint32_t index);
/* Whether an inlet's part of a window of `count` requests needs a reply budget. */
bool window_needs_budget(const struct inlet *inlet, uint32_t count);
/* Returns the reply budget of the client's windows. */
size_t window_reply_bytes(const struct connection *connection);
/* The same for a window that leaves with that budget. It counts until window_adapt(). */
size_t window_take_budget(struct connection *connection);
/* Adjusts the size of the client's next window. */
void window_adapt(struct connection *connection, const struct window_result *result);
/* Returns the client's share of WINDOW_WORKER_REQUESTS to the other clients, if it has one. */
void window_release(struct connection *connection);
/* Returns all that the client has taken, before its forwarder is freed. */
void window_forget(struct connection *connection);

#endif
