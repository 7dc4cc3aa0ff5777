/* Overload: how late this node serves its clients, and how it reacts.
 *
 *  1. The node is *late* if a worker cannot empty its queues, or another node answers slowly. New
 *     TLS clients then yield CPU time.
 *  2. The overload is *severe* once a client disconnects with unsent replies during a backlog,
 *     while several TLS clients are connecting. Their retries cost more than their handshakes. The
 *     node therefore pauses between handshakes, in proportion to the age of the backlog. Its ticks
 *     also run more requests, which reduces the cost of logging and replication per request.
 *
 * After a forward clock jump, a backlog seems older until the queues are empty. A backward jump or
 * concurrent reports can cause a wrong answer until the next report. Thread: any.
 */
#ifndef TARN_WORKER_OVERLOAD_H
#define TARN_WORKER_OVERLOAD_H

#include "base/io/clock.h"
#include "base/io/tls/handshakes.h"
#include "node/worker/state/worker.h"

#include <stdlib.h>

#define OVERLOAD_DELAY_MS 30
#define OVERLOAD_MEMORY_MS 30
#define OVERLOAD_BACKLOG_MS 100 /* a younger backlog causes no pause */
#define OVERLOAD_PAUSE_MS_MAX 100
#define OVERLOAD_CONNECTING_MS 100
#define OVERLOAD_SEVERE_MS 5000 /* from the last disconnect */
#define OVERLOAD_TICK_REQUESTS_MAX (8 * TICK_REQUESTS_MAX)

/* Reports how long requests have been waiting. */
static inline void overload_note_delay(const struct worker *worker, int64_t delay_ms) {
    if (UNLIKELY(delay_ms >= OVERLOAD_DELAY_MS)) {
        atomic_store_explicit(&worker->node->counters.overload_ms, worker->now_ms,
                              memory_order_relaxed);
    }
}

/* Returns the pause that the backlog calls for. Without further reports, it counts down to 0. The
 * bound rejects a clock jump, but tolerates a `now_ms` that is behind another worker's. */
static inline int64_t overload_pause_ms(const struct node *node, int64_t now_ms) {
    const int64_t pause_ms = atomic_load(&node->counters.backlog_until_ms) - now_ms;
    return pause_ms > 0 && pause_ms / 2 <= OVERLOAD_PAUSE_MS_MAX ? pause_ms : 0;
}

/* Reports how long a worker or a forwarded pipeline has continuously had more requests to run. */
static inline void overload_note_backlog(const struct worker *worker, int64_t age_ms) {
    if (LIKELY(age_ms <= OVERLOAD_BACKLOG_MS)) {
        return;
    }
    const int64_t wanted_ms = (age_ms - OVERLOAD_BACKLOG_MS) / 2;
    const int64_t pause_ms = wanted_ms < OVERLOAD_PAUSE_MS_MAX ? wanted_ms : OVERLOAD_PAUSE_MS_MAX;
    if (pause_ms > overload_pause_ms(worker->node, worker->now_ms)) {
        atomic_store(&worker->node->counters.backlog_until_ms, worker->now_ms + pause_ms);
    }
}

/* Applies rule 2 for OVERLOAD_SEVERE_MS. */
static inline void overload_declare_severe(const struct worker *worker) {
    atomic_store(&worker->node->counters.severe_overload_ms, worker->now_ms);
}

/* Reports that a client has disconnected without waiting for its replies. */
static inline void overload_note_departure(const struct worker *worker) {
    if (overload_pause_ms(worker->node, worker->now_ms) != 0 &&
        llabs(worker->now_ms - atomic_load(&worker->node->counters.connecting_ms)) <
            OVERLOAD_CONNECTING_MS) {
        overload_declare_severe(worker);
    }
}

/* Whether rule 2 applies. */
static inline bool overload_is_severe(const struct node *node, int64_t now_ms) {
    return llabs(now_ms - atomic_load(&node->counters.severe_overload_ms)) < OVERLOAD_SEVERE_MS;
}

/* The handshakes_overload_check of a node. Pauses replace the low priority, which would delay the
 * few clients that are admitted. */
static inline struct handshakes_throttle overload_throttle(void *context) {
    struct node *node = context;
    const int64_t now_ms = clock_wall_ms();
    atomic_store(&node->counters.connecting_ms, now_ms);
    if (overload_is_severe(node, now_ms)) {
        return (struct handshakes_throttle){.pause_ms = overload_pause_ms(node, now_ms)};
    }
    const int64_t age_ms = now_ms - atomic_load(&node->counters.overload_ms);
    return (struct handshakes_throttle){.has_low_priority = llabs(age_ms) < OVERLOAD_MEMORY_MS};
}

#endif
