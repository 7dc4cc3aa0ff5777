#include "node/worker/state/progress.h"

#include "base/io/clock.h"
#include "node/worker/state/worker.h"

/* What was appended must be seen by a reader whose wish to be told is not seen here. */
void progress_tell_reader(struct node *node) {
    if (node->log_grew == NULL) {
        return;
    }
    atomic_thread_fence(memory_order_seq_cst);
    if (atomic_load_explicit(&node->log_is_awaited, memory_order_relaxed) &&
        atomic_exchange(&node->log_is_awaited, false)) {
        node->log_grew(node);
    }
}

void progress_await_begin(struct node *node) {
    quorum_await_begin(&node->quorum);
    if (node->log_grew != NULL) {
        node->log_grew(node);
    }
}

void progress_await_end(struct node *node) {
    quorum_await_end(&node->quorum);
}

void progress_of_log(void *context) {
    struct node *node = context;
    progress_tell_reader(node);
    /* The progress must be seen by a worker whose wish to be woken is not seen here. */
    atomic_thread_fence(memory_order_seq_cst);
    for (uint32_t i = 0; i < node->worker_count; i++) {
        struct worker *worker = node->workers[i];
        if (worker != NULL && atomic_load_explicit(&worker->awaits_log, memory_order_relaxed) &&
            atomic_exchange(&worker->awaits_log, false)) {
            parking_wake_worker(worker, HOLD_KEEP);
            loop_wake(worker->loop);
        }
    }
}

void progress_of_quorum(void *context) {
    struct node *node = context;
    quorum_look(&node->quorum, clock_monotonic_us() / US_PER_MS);
    /* The progress must be seen by a worker whose wish to be woken is not seen here. */
    atomic_thread_fence(memory_order_seq_cst);
    for (uint32_t i = 0; i < node->worker_count; i++) {
        struct worker *worker = node->workers[i];
        if (worker != NULL && atomic_load_explicit(&worker->awaits_quorum, memory_order_relaxed) &&
            atomic_exchange(&worker->awaits_quorum, false)) {
            parking_wake_worker(worker, HOLD_KEEP);
            loop_wake(worker->loop);
        }
    }
}
