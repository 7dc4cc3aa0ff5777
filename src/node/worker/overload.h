/* Overload: whether this node has recently served its clients late, because a worker could not
 * empty its queues or another node answered slowly. New TLS clients then yield CPU time.
 *
 * A clock jump can cause a wrong answer until the queues are empty. Thread: any.
 */
#ifndef TARN_WORKER_OVERLOAD_H
#define TARN_WORKER_OVERLOAD_H

#include "base/io/clock.h"
#include "node/worker/worker.h"

#define OVERLOAD_DELAY_MS 30
#define OVERLOAD_MEMORY_MS 30

/* Reports how long requests have been waiting. */
static inline void overload_note_delay(const struct worker *worker, int64_t delay_ms) {
    if (UNLIKELY(delay_ms >= OVERLOAD_DELAY_MS)) {
        atomic_store_explicit(&worker->node->counters.overload_ms, worker->now_ms,
                              memory_order_relaxed);
    }
}

/* Whether a worker of the node has reported a long delay within OVERLOAD_MEMORY_MS. */
static inline bool overload_is_recent(const void *context) {
    const struct node *node = context;
    const int64_t age_ms = clock_wall_ms() - atomic_load(&node->counters.overload_ms);
    return age_ms > -OVERLOAD_MEMORY_MS && age_ms < OVERLOAD_MEMORY_MS;
}

#endif
