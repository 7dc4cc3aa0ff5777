#include "node/worker/state/deadlines.h"

#include "base/io/clock.h"
#include "base/units.h"
#include "node/worker/state/worker.h"

#include <stdckdint.h>

int64_t deadline_us_in(int64_t timeout_ms) {
    int64_t timeout_us = 0;
    int64_t due_us = 0;
    if (timeout_ms == 0 || ckd_mul(&timeout_us, timeout_ms, US_PER_MS) ||
        ckd_add(&due_us, clock_monotonic_us(), timeout_us)) {
        return DEADLINE_NEVER;
    }
    return due_us;
}

static void is_over(void *context) {
    struct worker *worker = context;
    worker->deadlines.is_over = true;
}

static void start(struct worker *worker, int64_t due_us) {
    int64_t wait_us = due_us - clock_monotonic_us();
    int64_t wait_ms = wait_us <= 0 ? 0 : (wait_us + US_PER_MS - 1) / US_PER_MS;
    worker->deadlines.due_us = due_us;
    loop_timer_start(worker->loop, &worker->deadlines.timer,
                     (uint64_t)(wait_ms < DEADLINES_PERIOD_MS ? DEADLINES_PERIOD_MS : wait_ms), 0,
                     is_over, worker);
}

void deadlines_add(struct worker *worker, int64_t due_us) {
    ASSERT_IN_TESTS(worker_may_touch(worker));
    if (due_us != DEADLINE_NEVER &&
        (!loop_timer_is_running(&worker->deadlines.timer) || due_us < worker->deadlines.due_us)) {
        start(worker, due_us);
    }
}

bool deadlines_are_due(const struct worker *worker) {
    const struct worker_deadlines *deadlines = &worker->deadlines;
    return deadlines->is_over ||
           (loop_timer_is_running(&deadlines->timer) && deadlines->due_us <= clock_monotonic_us());
}

bool deadlines_end_tick(struct worker *worker) {
    const bool was_over = worker->deadlines.is_over;
    worker->deadlines.is_over = false;
    return was_over;
}
