/* Run stage: the part of a tick that parses the input of runnable connections, and dispatches their
 * requests in turns. It leaves each connection in the queue of the event that it waits for next.
 *
 * Thread: the worker's.
 */
#ifndef TARN_WORKER_RUN_STAGE_H
#define TARN_WORKER_RUN_STAGE_H

#include "node/worker/running/serving.h"
#include "node/worker/state/worker.h"
#include "node/worker/store/locks.h"

/* Runs requests group by group, up to the tick's limits: first those of light connections, and then
 * the backlog. */
void run_stage(struct worker *worker);
/* Runs the connection's next request while all other workers stand still, and sends it on
 * its way. */
void worker_run_stopped(struct worker *worker, struct connection *connection);

/* Answers all runnable connections while a script is busy: busy.h. */
void run_stage_busy(struct worker *worker);

/* Serves the clients that wait for keys of the locked stores, and releases the stores. */
static inline void run_stage_release_stores(struct worker *worker) {
    if (UNLIKELY(worker->may_hold)) {
        serving_step(worker);
    }
    locks_release(worker);
}

#endif
