/* Queues: applies the schedule (schedule.h) to the queues of the read and run stages.
 *
 * Thread: the worker's.
 */
#ifndef TARN_WORKER_QUEUES_H
#define TARN_WORKER_QUEUES_H

#include "node/worker/state/worker.h"

/* Updates the connection's account, and returns whether light connections go before it. A visitor
 * keeps the class that its home worker gave it. */
static inline bool queues_classify(struct worker *worker, struct connection *connection) {
    return UNLIKELY(worker->schedule.is_contended) &&
           (connection->home == worker
                ? schedule_classify(&worker->schedule, &connection->account, 0)
                : connection->account.was_heavy);
}

/* Chooses the queue that the read or run stage serves next. Returns NULL if both are empty. */
static inline struct list *queues_choose(struct worker *worker, enum schedule_stage stage) {
    struct list *arrivals =
        stage == SCHEDULE_READ ? &worker->queues.readable : &worker->queues.runnable;
    struct list *backlog =
        stage == SCHEDULE_READ ? &worker->queues.read_backlog : &worker->queues.run_backlog;
    if (UNLIKELY(!list_is_empty(backlog)) &&
        (list_is_empty(arrivals) || schedule_backlog_is_due(&worker->schedule, stage))) {
        worker->schedule.was_served[stage] = true;
        return backlog;
    }
    return list_is_empty(arrivals) ? NULL : arrivals;
}

#endif
