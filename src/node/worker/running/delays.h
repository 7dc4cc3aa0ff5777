/* Delays: limits for a request that has been received but has not run yet, on this node or another.
 *
 *  1. The requests of a client that has disconnected still run, in order. They stop at the first
 *     one that waits for an unavailable shard, since a late write could overwrite newer data. A
 *     half-close counts as a disconnect: TCP does not distinguish it from a close.
 *  2. Slot locks and migrations also delay requests briefly on a healthy shard. Unless the outage
 *     is certain, a shard counts as unavailable only after DELAY_GRACE_MS, or once the client has
 *     waited for the request and then given up.
 *  3. The timeout of a blocking command includes its delay. A command that has not run yet gets at
 *     least DELAY_GRACE_MS, so that a brief delay does not hide an element that exists.
 *     A wait for a long command is no delay, because Redis would not have read the request yet.
 *  4. A connection lingers if its input ends while replies wait for a quorum or a read lease. Its
 *     client may be gone, so the time and the number of such connections are limited.
 *
 * Times are monotonic. Thread: the connection's home, unless noted.
 */
#ifndef TARN_WORKER_DELAYS_H
#define TARN_WORKER_DELAYS_H

#include "node/worker/state/connection_parts.h"

#include <stdint.h>

/* The interval at which delayed requests are checked. */
#define DELAY_CHECK_MS 20
/* A client that stays connected this long is waiting for the reply. */
#define DELAY_AWAITED_MS 100
#define DELAY_GRACE_MS 500
/* Replaces DELAY_GRACE_MS for a node or disk that may only be slow. */
#define DELAY_STALL_MS 2000
/* Twice the default write-quorum-timeout. */
#define DELAY_LINGER_MS 10000

struct connection;

/* Returns the delay of the next request. The first call for a request starts the clock. */
struct delay *delay_of(struct connection *connection);
/* Ends the delay of the next request, so that the clock starts again. Runs on the worker that has
 * the connection. */
void delay_forget(struct connection *connection);
/* Whether rules 1 and 2 drop the next request, with grace_ms in place of DELAY_GRACE_MS. */
bool delay_is_abandoned(struct connection *connection, int64_t grace_ms);
/* Whether rule 3 ends the next request, which has not run. */
bool delay_has_expired(struct connection *connection);

/* ---- requests that this node holds ---- */

/* Whether the next request was last held for a cause that can last as long as an outage. Runs on
 * the worker that has the connection. */
bool delay_is_for_shard(const struct connection *connection);
/* Called when the next request is held. Returns false if the request has timed out instead, and has
 * been answered. */
bool delay_continues(struct connection *connection);
/* Called before a held request is retried. Drops the remaining requests if they are abandoned. */
void delay_before_retry(struct connection *connection);
/* Whether a parked request can time out or be abandoned without an event. Runs on the worker that
 * has the connection. */
bool delay_needs_timer(const struct connection *connection);
/* Whether such a request must be retried now, because one of the two has happened. */
bool delay_is_over(struct connection *connection);
/* Drops abandoned requests behind a reply that waits for the WAL or a quorum. Called about once a
 * second. */
void delay_sweep(struct connection *connection);

/* ---- replies that this node holds ---- */

/* Whether the connection's held replies have made no progress for DELAY_LINGER_MS. */
bool delay_linger_has_expired(const struct connection *connection);

#endif
