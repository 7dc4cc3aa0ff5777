#include "node/worker/state/progress.h"

#include "base/io/clock.h"
#include "node/worker/state/deadlines.h"
#include "node/worker/state/worker.h"

/* The fence ensures that a reader sees the appended records if it sets log_is_awaited too late to
 * be seen here. */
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

/* Wakes the workers that wait for the WAL, or else for replicas. */
static void wake_workers(const struct node *node, bool is_of_log) {
    /* A worker whose request is not seen here must see the progress. */
    atomic_thread_fence(memory_order_seq_cst);
    for (uint32_t i = 0; i < node->worker_count; i++) {
        struct worker *worker = node->workers[i];
        if (worker == NULL) {
            continue;
        }
        atomic_bool *awaits =
            is_of_log ? &worker->progress.awaits_log : &worker->progress.awaits_quorum;
        if (atomic_load_explicit(awaits, memory_order_relaxed) && atomic_exchange(awaits, false)) {
            progress_note_change(worker);
            parking_wake_worker(worker, HOLD_KEEP);
            loop_wake(worker->loop);
        }
    }
}

void progress_of_log(void *context) {
    progress_tell_reader(context);
    wake_workers(context, true);
}

void progress_of_quorum(void *context) {
    struct node *node = context;
    quorum_look(&node->quorum, clock_monotonic_us() / US_PER_MS);
    wake_workers(node, false);
}

/* A single worker's own write to the WAL causes no report, so the position is compared, too. */
void progress_begin_tick(struct worker *worker) {
    struct worker_progress *progress = &worker->progress;
    const struct node_state *state = node_state(worker->node);
    const uint64_t position = state->log == NULL ? 0 : oplog_safe_position(state->log);
    const bool has_advanced =
        atomic_load(&progress->has_advanced) && atomic_exchange(&progress->has_advanced, false);
    progress->is_new = has_advanced || position != progress->safe_position ||
                       deadlines_are_due(worker) || worker->housekeeping.is_due ||
                       state->busy_error != NULL;
    progress->safe_position = position;
}
