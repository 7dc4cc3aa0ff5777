#include "node/worker/state/schedule.h"

#include "tests/unit/unit.h"

#define GREEDY_MAX 1000
#define TURN_US 500

/* Ends a tick that has left work undone. */
static void contend(struct schedule *schedule, uint64_t cost_us) {
    schedule_end_tick(schedule, &(struct schedule_tick){.cost_us = cost_us, .has_work_left = true});
}

/* `count` greedy connections take turns of one tick. A modest one uses 40 % of such a share. */
static void expect_separation(uint32_t count, uint64_t turn_us) {
    struct schedule schedule = {0};
    struct schedule_account greedy[GREEDY_MAX] = {{0}};
    struct schedule_account modest = {0};
    for (uint32_t tick = 0; tick < 400 * count; tick++) {
        const bool is_steady = tick >= 100 * count;
        struct schedule_account *account = &greedy[tick % count];
        account->used_us += turn_us;
        const bool is_heavy = schedule_classify(&schedule, account, 0);
        if (tick % count == 0) {
            modest.used_us += turn_us * count / (count + SCHEDULE_ACTIVE_MIN) * 2 / 5;
            ck_assert(!schedule_classify(&schedule, &modest, 0) || !is_steady);
            ck_assert(is_heavy || !is_steady);
        }
        contend(&schedule, turn_us);
    }
}

START_TEST(only_greedy_connections_are_heavy_whatever_their_number_and_cost) {
    static const uint32_t counts[] = {1, 8, 50, GREEDY_MAX};
    for (size_t i = 0; i < UNIT_COUNT(counts); i++) {
        expect_separation(counts[i], 128);
        expect_separation(counts[i], 50000);
    }
}
END_TEST

START_TEST(a_new_connection_is_light_unless_it_waits_for_much_work) {
    struct schedule schedule = {.period = UINT32_MAX};
    struct schedule_account account = {0};
    contend(&schedule, TURN_US);
    ck_assert(!schedule_classify(&schedule, &account, 0));
    ck_assert(schedule_classify(&schedule, &account, schedule.limit_us + 1));
}
END_TEST

START_TEST(any_debt_is_forgotten_within_a_few_periods) {
    struct schedule schedule = {0};
    struct schedule_account account = {.used_us = UINT32_MAX};
    do {
        contend(&schedule, TURN_US);
    } while (schedule_classify(&schedule, &account, 0));
    ck_assert_uint_ge(schedule.period, 1);
    ck_assert_uint_le(schedule.period, 5);
}
END_TEST

START_TEST(idle_time_clears_accounts_even_after_the_clock_was_set_back) {
    struct schedule schedule = {.now_ms = 1000000};
    struct schedule_account account = {.used_us = UINT32_MAX};
    schedule_end_tick(&schedule, &(struct schedule_tick){.now_ms = 0});
    ck_assert(schedule_classify(&schedule, &account, 0));
    schedule_end_tick(&schedule, &(struct schedule_tick){.now_ms = 1000});
    ck_assert(!schedule_classify(&schedule, &account, 0));
}
END_TEST

START_TEST(a_skipped_backlog_comes_first_until_it_is_served) {
    struct schedule schedule = {0};
    const struct schedule_tick tick = {.has_work_left = true, .has_backlog[SCHEDULE_RUN] = true};
    for (int skips = 0; skips <= SCHEDULE_SKIPS_MAX + 1; skips++) {
        ck_assert(schedule_backlog_is_due(&schedule, SCHEDULE_RUN) ==
                  (skips >= SCHEDULE_SKIPS_MAX));
        ck_assert(!schedule_backlog_is_due(&schedule, SCHEDULE_READ));
        schedule_end_tick(&schedule, &tick);
    }
    schedule.was_served[SCHEDULE_RUN] = true;
    schedule_end_tick(&schedule, &tick);
    ck_assert(!schedule_backlog_is_due(&schedule, SCHEDULE_RUN));
}
END_TEST

START_TEST(contention_is_timed_without_the_idle_time_before_it) {
    struct schedule schedule = {0};
    schedule_end_tick(&schedule, &(struct schedule_tick){.now_ms = 1000, .has_work_left = true});
    schedule_end_tick(&schedule, &(struct schedule_tick){.now_ms = 1020, .has_work_left = true});
    schedule_end_tick(&schedule, &(struct schedule_tick){.now_ms = 1050});
    ck_assert_int_eq(schedule.contended_ms, 50);
    schedule_end_tick(&schedule, &(struct schedule_tick){.now_ms = 1060});
    ck_assert_int_eq(schedule.contended_ms, 0);
}
END_TEST

START_TEST(contention_is_still_timed_after_the_clock_was_set_back) {
    struct schedule schedule = {0};
    schedule_end_tick(&schedule, &(struct schedule_tick){.now_ms = 9000, .has_work_left = true});
    schedule_end_tick(&schedule, &(struct schedule_tick){.now_ms = 9020, .has_work_left = true});
    schedule_end_tick(&schedule, &(struct schedule_tick){.now_ms = 1000, .has_work_left = true});
    schedule_end_tick(&schedule, &(struct schedule_tick){.now_ms = 1030, .has_work_left = true});
    ck_assert_int_eq(schedule.contended_ms, 50);
}
END_TEST

START_TEST(a_sample_counts_only_if_it_is_slow) {
    const struct schedule schedule = {0};
    ck_assert_uint_eq(schedule_command_us(&schedule, 3, 1), 3);
    ck_assert_uint_eq(schedule_command_us(&schedule, 3, 16), 0);
    ck_assert_uint_eq(schedule_command_us(&schedule, 100, 16), 1600);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        only_greedy_connections_are_heavy_whatever_their_number_and_cost,
        a_new_connection_is_light_unless_it_waits_for_much_work,
        any_debt_is_forgotten_within_a_few_periods,
        idle_time_clears_accounts_even_after_the_clock_was_set_back,
        a_skipped_backlog_comes_first_until_it_is_served,
        contention_is_timed_without_the_idle_time_before_it,
        contention_is_still_timed_after_the_clock_was_set_back,
        a_sample_counts_only_if_it_is_slow,
    };
    return unit_run(unit_suite("schedule", tests, UNIT_COUNT(tests)));
}
