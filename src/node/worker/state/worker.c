#include "node/worker/state/worker.h"

#include "base/io/clock.h"

void worker_post(struct worker *worker, struct post *post) {
    if (mailbox_push(&worker->mail.posts, &post->mail)) {
        loop_wake(worker->loop);
    }
}

void worker_post_to_store(struct worker *worker, struct post *post) {
    if (mailbox_push(&worker->mail.store_posts, &post->mail)) {
        worker_ask_chores(worker);
    }
}

void worker_post_newcomer(struct worker *worker, struct post *post) {
    if (mailbox_push(&worker->mail.newcomers, &post->mail)) {
        loop_wake(worker->loop);
    }
}

/* Timer callback: makes the next tick do the housekeeping of the worker's store. */
static void chores_are_due(void *context) {
    struct worker *worker = context;
    atomic_store(&worker->has_chores, true);
}

void worker_ask_chores_in(struct worker *worker, struct loop_timer *timer, uint64_t wait_ms) {
    ASSERT_IN_TESTS(worker_may_touch(worker));
    if (!loop_timer_is_running(timer)) {
        loop_timer_start(worker->loop, timer, wait_ms, 0, chores_are_due, worker);
    }
}

void worker_read_clock(struct worker *worker) {
    worker->is_late = false;
    worker->now_ms = clock_wall_ms();
    for (uint64_t left = worker->locks.usable; left != 0; left &= left - 1) {
        store_tick(worker->node->keyspace->stores[locks_first(left)], worker->now_ms);
    }
}

void worker_configure_notes(struct worker *worker) {
    ASSERT_IN_TESTS(worker_may_touch(worker));
    const struct worker_options *options = worker->node->options;
    int64_t slower_than_us = options->slowlog_log_slower_than;
    int64_t from_us = slower_than_us >= 0 ? slower_than_us : INT64_MAX;
    if (options->latency_monitor_threshold > 0 &&
        options->latency_monitor_threshold < from_us / 1000) {
        from_us = options->latency_monitor_threshold * 1000;
    }
    worker->note_from_us = atomic_load(&worker->node->counters.monitors) != 0 ? 0 : from_us;
}
