/* Overdue requests: ends the wait of a forwarded request whose client has disconnected, whose
 * timeout has expired, or whose owner is no longer a primary. node/worker/running/delays.h has
 * the rules for the first two cases.
 *
 * Only the owner knows whether a request in flight has run. The entry node has two remedies:
 *
 *   recall   The owner refuses the request if it is still holding it. The signal is MUX_UNBLOCK, or
 *            MUX_UNBLOCK_ERROR to include a request that the owner has not read yet. Earlier
 *            versions ignore both, unless the request is blocked.
 *   cut      The tunnel ends as if its link had failed.
 *
 * Either way, a request that has not run pauses for a retry. It is dropped or times out there.
 *
 * Thread: the connection's home.
 */
#ifndef TARN_FORWARDING_OVERDUE_H
#define TARN_FORWARDING_OVERDUE_H

#include "node/forwarding/inlet.h"

/* Starts the timeout of the next request, if it is a blocking command. Called before each try. The
 * time for which the client's earlier replies hold the request back does not count. */
void overdue_start_timeout(struct connection *connection);
/* Schedules the next overdue_check() if any request is in flight. */
void overdue_schedule(struct forwarding *forwarding);
/* Checks all requests in flight. */
void overdue_check(struct forwarding *forwarding);
/* After a topology change: includes the requests that are blocked on former primaries in the
 * checks. */
void overdue_follow_map(struct forwarding *forwarding);
/* Ends a connection's pause: retries its request, drops it, or answers that it has timed out. */
void overdue_end_pause(struct connection *connection);
/* Takes the owner's reply to a delayed request. If the request has waited for its shard in vain,
 * the later requests of a disconnected client are dropped. */
void overdue_note_reply(struct connection *connection, const struct reply *reply);
/* Whether the owner has begun a long reply, or flow control holds its reply back. Such a flight is
 * not overdue. */
static inline bool overdue_is_exempt(const struct inlet *inlet) {
    return inlet->reader.collected != NULL || inlet->tunnel.is_paused;
}
/* Cuts the tunnel, tells the flight's listener, and frees the inlet. */
void overdue_cut(struct inlet *inlet);

#endif
