/* Departures: bounds the work for clients that have disconnected.
 *
 * The requests that were received before a disconnect normally still run. Under overload, clients
 * time out and send the same requests on new connections, so that work would multiply the load.
 *
 * A client has departed once a write to it fails. So a half-close is no departure. Its remaining
 * requests are dropped, as Redis always does, only if both conditions hold:
 *  1. The worker has a standing backlog: it has served more than DEPARTURES_KEPT departed clients
 *     for DEPARTURES_GRACE_MS, without their number falling to half of that. Retries come in
 *     waves, so the grace period does not apply for DEPARTURES_MEMORY_MS after a drop.
 *  2. The connection is at least DEPARTURES_GRACE_MS old. So a steady stream of clients that
 *     connect, send and close loses nothing while the server keeps up.
 *
 * Thread: each worker has its own struct, which starts zeroed.
 */
#ifndef TARN_WORKER_DEPARTURES_H
#define TARN_WORKER_DEPARTURES_H

#include <stdbool.h>
#include <stdint.h>

#define DEPARTURES_KEPT 8
#define DEPARTURES_GRACE_MS 500
#define DEPARTURES_MEMORY_MS 2000

struct departures {
    uint32_t count; /* departed clients whose connections are still open */
    bool has_backlog;
    int64_t backlog_since_ms;
    int64_t no_grace_until_ms;
};

/* Counts a client at its first failed write. */
void departures_add(struct departures *departures, int64_t now_ms);
/* Call this when the connection of a counted client closes. */
void departures_remove(struct departures *departures);
/* Decides whether to drop the requests of a departed client that connected at `created_ms`. */
bool departures_decide_drop(int64_t created_ms, struct departures *departures, int64_t now_ms);

#endif
