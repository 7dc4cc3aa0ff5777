/* Long reads: connections that wait for the rest of a reply (core/commands/long_read/README.md).
 *
 *  1. The command takes effect when it first runs. Admission, the lease, tracking, MONITOR and the
 *     WAL offset that the reply waits for all belong to that time.
 *  2. The connection then blocks as for a job (blocking.h). Its earlier replies leave as usual. Its
 *     pushes are deferred, so an invalidation follows the reply that it outdates.
 *  3. Each worker advances the reads in its own store in turn, for a fixed time in each tick.
 *  4. Statistics and SLOWLOG count the command at its end, with the time of all its steps.
 *  5. Only a few KEYS commands of each worker's connections are open at once. Others wait to begin.
 *  6. The reply is under the work budget (connection/work_budget.h). A read that can estimate its
 *     size reserves that memory. If it must wait, its first run is discarded, because writers copy
 *     data for every open read. Other reads wait between their steps, and let the rest pass.
 */
#ifndef TARN_WORKER_LONG_READS_H
#define TARN_WORKER_LONG_READS_H

#include "core/commands/long_read/long_read.h"
#include "node/worker/state/worker.h"

extern const struct read_limits long_reads_limits;
/* The limits while work_budget_is_tight(). */
extern const struct read_limits long_reads_tight_limits;

/* Returns whether the next request may continue its `read`, or with nullptr, whether a request that
 * has been denied may run again. The request keeps a long command either way. */
[[nodiscard]] bool long_reads_reserve(struct connection *connection, const struct long_read *read);
/* After a reservation, blocks the connection until connection.long_read is done. The command's
 * reply began at the mark, and is taken out of the output. The worker still has the command's
 * stores. */
void long_reads_begin(struct worker *worker, struct connection *connection,
                      const struct queued_command *command, struct reply_mark mark);

/* Wakes the workers of the usable stores that have open reads. */
void long_reads_schedule(const struct worker *worker);
/* Advances the reads in the worker's own store, which is locked and has at least one. */
void long_reads_step(struct worker *worker);

#endif
