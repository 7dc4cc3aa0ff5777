#include "node/worker/state/schedule.h"

/* The average cost of a tick covers about this many ticks. */
#define AVERAGE_TICKS 16
/* This many periods empty any account. */
#define PERIODS_MAX 16

void schedule_settle(struct schedule *schedule, struct schedule_account *account) {
    const uint32_t periods = schedule->period - account->period;
    if (periods != 0) {
        const uint64_t max_us = SCHEDULE_DEBT_LIMITS * schedule->limit_us;
        const uint64_t used_us = account->used_us < max_us ? account->used_us : max_us;
        account->used_us = periods < PERIODS_MAX ? used_us : 0;
        for (uint32_t i = 0; i < periods && account->used_us != 0; i++) {
            account->used_us = account->used_us * 3 / 4;
        }
        account->period = schedule->period;
        account->is_active = false;
    }
    if (!account->is_active && account->used_us >= SCHEDULE_ACTIVE_US) {
        account->is_active = true;
        schedule->active_count++;
    }
}

/* Adds ticks to the period, and begins a new period if it is over. */
static void pass_ticks(struct schedule *schedule, uint64_t ticks) {
    const uint64_t shares =
        schedule->active_count > SCHEDULE_ACTIVE_MIN ? schedule->active_count : SCHEDULE_ACTIVE_MIN;
    const uint64_t length = shares * SCHEDULE_SHARE_TICKS;
    schedule->period_ticks += ticks;
    if (schedule->period_ticks >= length) {
        const uint64_t periods = schedule->period_ticks / length;
        schedule->period += periods < PERIODS_MAX ? (uint32_t)periods : PERIODS_MAX;
        schedule->period_ticks = 0;
        schedule->active_count = 0;
    }
}

void schedule_end_tick(struct schedule *schedule, const struct schedule_tick *tick) {
    /* A clock that was set back must not hide a backlog from the overload checks. */
    const int64_t elapsed_ms =
        tick->now_ms > schedule->now_ms ? tick->now_ms - schedule->now_ms : 0;
    if (schedule->is_contended) {
        pass_ticks(schedule, 1);
    } else if (elapsed_ms != 0) {
        pass_ticks(schedule, (uint64_t)elapsed_ms * SCHEDULE_TICKS_PER_MS);
    }
    schedule->contended_ms = schedule->is_contended ? schedule->contended_ms + elapsed_ms : 0;
    schedule->now_ms = tick->now_ms;
    schedule->is_contended = tick->has_work_left;
    if (tick->has_work_left) {
        schedule->recent_us -= schedule->recent_us / AVERAGE_TICKS;
        schedule->recent_us += tick->cost_us;
    }
    const uint64_t limit_us = schedule->recent_us * SCHEDULE_LIMIT_TICKS / AVERAGE_TICKS;
    schedule->limit_us = limit_us > SCHEDULE_LIMIT_US_MIN ? limit_us : SCHEDULE_LIMIT_US_MIN;
    for (int stage = 0; stage < SCHEDULE_STAGES; stage++) {
        const bool was_skipped = tick->has_backlog[stage] && !schedule->was_served[stage];
        schedule->skips[stage] = was_skipped ? schedule->skips[stage] + 1 : 0;
        schedule->was_served[stage] = false;
    }
}
