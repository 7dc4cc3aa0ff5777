/* Serving: runs the commands that wait for a key when it has become ready (waiter.h,
 * core/store/watch.h).
 *
 *   a command, EXEC or image changes keys -> their queues are served -> the next request runs
 *
 * A worker serves the ready keys of the stores that it has locked, in the order in which they
 * became ready, and each queue in the order of arrival. If the command also needs another store
 * (BLMOVE) and that is busy, a stop serves it. Until then the key stays ready, and no request runs
 * in its store.
 *
 * A waiter that may not write now (CLIENT PAUSE, a key that MIGRATE holds) is passed over, and
 * looked at again when it may. Nothing else is asked of it: it was admitted when it came, and what
 * it takes was written by a command that was admitted just now. So it does in redis-server 7.0.
 */
#ifndef TARN_WORKER_SERVING_H
#define TARN_WORKER_SERVING_H

#include "node/worker/state/worker.h"
#include "node/worker/store/locks.h"

/* The interval at which skipped waiters are retried if no event announces that they may run. */
#define SERVING_RETRY_MS 20

static inline bool serving_is_due(const struct worker *worker) {
    return locks_have_ready_keys(worker, worker->locks.usable);
}

/* Serves the ready keys of all usable stores. If a stop must do that, sets serving.needs_stop, and
 * the worker runs no request until then. */
void serving_step(struct worker *worker);
/* Asks for that stop, after the tick has been appended. */
void serving_ask_stop(struct worker *worker);

/* Retries the blocked commands in the worker's own store that had to be skipped earlier. */
void serving_look_again(struct worker *worker);

/* The tick has been appended: what was answered for connections of other workers goes to them. */
void serving_send(struct worker *worker);

#endif
