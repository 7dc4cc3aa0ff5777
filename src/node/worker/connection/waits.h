/* Waits: how long a client's commands wait, and for what. Each wait is counted when it ends, or
 * when its client leaves: for the client, the command, the worker, SLOWLOG and LATENCY.
 *
 *   request -> [held before its run] -> run -> [reply held at a gate] -> written
 *
 *  1. A request that does not wait reads no clock. It only leaves its command's number in the
 *     connection's trail, because its arguments are gone when a gate holds the reply.
 *  2. The replies of a pipeline wait together. The wait counts for each of their commands, once for
 *     the client, and once in SLOWLOG, under the last command. Of more than WAITS_TRAIL_COMMANDS
 *     commands, the last ones stand for all.
 *  3. Waits of one client may overlap. Its sum counts each moment once.
 *
 * Thread: the worker that has the connection. Gates hold replies only at home.
 */
#ifndef TARN_WORKER_WAITS_H
#define TARN_WORKER_WAITS_H

#include "base/buffer.h"
#include "core/execute/wait_causes.h"
#include "node/worker/state/connection_parts.h"
#include "node/worker/state/parking.h"

#include <stdint.h>

/* A worker's own write to the log counts as a wait from this length on. */
#define WAITS_STALL_US 10000

struct connection;
struct worker;

/* The commands whose replies wait together: from `first` to before `end`. */
struct wait_batch {
    struct wait_trail trail;
    uint64_t first;
    uint64_t end;
};

/* ---- requests ---- */

/* The connection's next request cannot run yet. */
void waits_hold(struct worker *worker, struct connection *connection, enum wait_cause cause);
/* The next two are for connections with CONNECTION_WAITED. The request is tried again now. */
void waits_retry(const struct worker *worker, struct connection *connection);
/* The request has run, or was refused. Counts its wait up to the last try. */
void waits_end_hold(struct worker *worker, struct connection *connection);

/* ---- replies ---- */

/* All parsed requests have run. If that was only one, keeps its key for SLOWLOG. A pipeline does
 * not pay for the copy. */
void waits_keep_key(struct connection *connection);
/* Returns the commands that ran since the last batch, or since replies passed a gate. */
struct wait_batch waits_take_batch(struct connection *connection);
/* Counts a wait of the batch's replies. */
void waits_count(struct worker *worker, struct connection *connection,
                 const struct wait_batch *batch, struct wait_span wait);
/* The log's gate lets the connection's replies go. */
void waits_end_gated(struct connection *connection);
/* Counts a slow write of this worker to the log as a wait of every reply of this tick. */
void waits_count_stall(struct worker *worker, int64_t duration_us);

/* ---- clients ---- */

/* The client leaves: counts the waits at the log's gate and of its next request. At home. */
void waits_abandon(struct connection *connection);
/* The wait that the client is in now, without until_us. Its cause may be WAIT_FOR_NOTHING. At home,
 * or under a stop. */
struct wait_span waits_current(const struct connection *connection);
/* Appends the fields of CLIENT LIST, each with a blank before it. At home, or under a stop. */
void waits_append_fields(struct buffer *text, const struct connection *connection);

#endif
