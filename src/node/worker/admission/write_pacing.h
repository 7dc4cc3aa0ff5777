/* Write pacing: heavy writers wait before they change data, so that the WAL's backlog stays short.
 * A reply waits for all records before its own, so a small write can overtake a large one only at
 * this point. The gates alone decide when a reply may leave.
 *
 *  1. A write is heavy if the request, its transaction, or the connection's recent log records
 *     reach PACING_HEAVY_BYTES. The last condition covers scripts, COPY and pipelines.
 *  2. A heavy write waits while the WAL, or the quorum of its connection, has a long backlog. A
 *     worker admits such writes in the order in which it has held them.
 *  3. No write starves. It runs regardless once the WAL has grown by PACING_OVERTAKE_BYTES more
 *     than the earlier waiting writes explain.
 *  4. A write does not wait on a node that refuses writes, or for a quorum that is unreachable. If
 *     replicas delay a write for PACING_QUORUM_MS or its quorum timeout, the worker ignores their
 *     backlog until they have caught up. The quorum gate then reports the failure as usual.
 *  5. A request that has begun, or that takes part in slot locking, never waits here.
 *
 * Thread: the worker that has the connection.
 */
#ifndef TARN_WORKER_WRITE_PACING_H
#define TARN_WORKER_WRITE_PACING_H

#include "core/execute/wait_causes.h"

#include <stdint.h>

#define PACING_OVERTAKE_BYTES ((uint64_t)64 * 1024 * 1024)
#define PACING_QUORUM_MS 1000

struct connection;
struct request;
struct worker;

/* Whether one of the parked heavy writes may be admitted now. If not, progress wakes the worker. */
bool write_pacing_may_retry(struct worker *worker);

/* Starts a tick in which check_position has been reached, after holds_step(). Returns whether the
 * tick must pass its writes to write_pacing_cause(). */
bool write_pacing_begin_tick(struct worker *worker);

/* Returns what the connection's next request must wait for, and arranges a wake-up. Or admits the
 * request, and returns WAIT_FOR_NOTHING. */
enum wait_cause write_pacing_cause(struct worker *worker, struct connection *connection,
                                   struct request *request);

/* Counts a write that waits for the WAL, once for each request. */
void write_pacing_count_held(struct worker *worker, struct request *request);

#endif
