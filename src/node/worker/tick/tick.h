/* Tick: a worker's thread. It runs ticks, and each tick goes through stages, each over the
 * connections that are ready, in the order that state/schedule.h gives:
 *
 *   mail -> read -> (parse -> look ahead -> execute) in groups -> append -> stop -> write
 *        -> send mail
 *        -> housekeeping
 */
#ifndef TARN_WORKER_TICK_H
#define TARN_WORKER_TICK_H

#include "node/worker/state/worker.h"

/* 0, or an errno. */
int worker_start(struct worker *worker);

/* Asks the thread to end and waits for it. */
void worker_join(struct worker *worker);

/* One tick; waits for events when there is nothing to do. For the thread, and for tests. */
void worker_tick(struct worker *worker);

/* Reads, answers and writes, while a script runs long here, or on a worker for which this one
 * stands still: busy.h. */
void worker_serve_busy(struct worker *worker);

/* For CONFIG RESETSTAT. Under a stop. */
void worker_reset_tick_statistics(struct worker *worker);

#endif
