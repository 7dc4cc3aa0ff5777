/* Backpressure: keeps forwarded replies from piling up on the entry node. A client is behind while
 * more than BACKPRESSURE_OUTPUT_BYTES wait in its output, or while the work budget paces it. Its
 * tunnels are then paused, and it sends no further request to another node. So the entry node holds
 * that output, one more reply, and what was already in the links. Other clients of the same links
 * are not delayed.
 *
 * A client is not held back in these cases:
 *  - Its replies are small. Buffering its requests would save nothing.
 *  - It keeps sending. Many libraries write a whole pipeline before they read, and would deadlock.
 *    Up to BACKPRESSURE_INPUT_BYTES are buffered first. While the work budget paces such clients,
 *    they take turns (node/worker/connection/overflow.h).
 *  - client-output-buffer-limit applies, and disconnects it as in Redis. The work budget
 *    paces such a client nevertheless.
 *
 * Tunnels that carry invalidations or events are never paused, nor are those of a cross-shard
 * transaction, which holds slot locks. A flight is paused only after its last write is answered, so
 * the entry node may have to hold the replies of one whole flight. window.h bounds them.
 *
 * Thread: the connection's home, while the connection is there.
 */
#ifndef TARN_FORWARDING_BACKPRESSURE_H
#define TARN_FORWARDING_BACKPRESSURE_H

#include "node/forwarding/forwarding.h"

#define BACKPRESSURE_OUTPUT_BYTES ((size_t)1024 * 1024)
#define BACKPRESSURE_INPUT_BYTES ((size_t)4 * 1024 * 1024)
/* Replies are small if a flight brings fewer bytes than this. */
#define BACKPRESSURE_REPLY_BYTES_MIN ((size_t)512)

/* A member of the forwarder. */
struct backpressure {
    struct list link; /* in forwarding.behind, while the client is held back */
    struct connection *connection;
    bool has_large_replies; /* the latest ones were not small */
    bool is_lifted;         /* the client keeps sending; until it catches up or its turn ends */
    bool holds_request;     /* the connection is in forwarding.throttled */
};

/* Makes a departing connection wait if its client is behind. Returns whether it waits. */
bool backpressure_hold(struct connection *connection);
/* Pauses or resumes the client's tunnels, after its output or an inlet's `is_ahead` has changed. */
void backpressure_update(struct connection *connection);
/* Releases the clients that have caught up. Call this after the connections are written. */
void backpressure_step(struct forwarding *forwarding);

#endif
