#include "base/io/clock.h"

#include "base/io/mutex_ranks.h"

#include "tests/unit/unit.h"
#include "tests/unit/wall_clock.h"

#include <time.h>

START_TEST(wall_clock_tells_the_time_of_day_in_both_units) {
    int64_t before = (int64_t)time(NULL);
    int64_t ms = clock_wall_ms();
    int64_t us = clock_wall_us();
    int64_t after = (int64_t)time(NULL);
    ck_assert_int_ge(ms / 1000, before);
    ck_assert_int_le(ms, us / 1000);
    /* time() is coarse: it may lag behind the clock by a tick of the kernel. */
    ck_assert_int_le(us / 1000000, after + 1);
}
END_TEST

START_TEST(monotonic_and_boot_clock_never_go_backwards) {
    int64_t monotonic = clock_monotonic_us();
    int64_t boot = clock_boot_ms();
    for (int i = 0; i < 1000; i++) {
        int64_t monotonic_next = clock_monotonic_us();
        int64_t boot_next = clock_boot_ms();
        ck_assert_int_ge(monotonic_next, monotonic);
        ck_assert_int_ge(boot_next, boot);
        monotonic = monotonic_next;
        boot = boot_next;
    }
}
END_TEST

START_TEST(boot_clock_includes_all_that_monotonic_counts) {
    int64_t monotonic_ms = clock_monotonic_us() / 1000;
    ck_assert_int_ge(clock_boot_ms(), monotonic_ms);
}
END_TEST

START_TEST(the_thread_s_cpu_clock_grows_by_work) {
    int64_t start = clock_thread_cpu_ns();
    while (clock_thread_cpu_ns() == start) {
    }
    ck_assert_int_gt(clock_thread_cpu_ns(), start);
}
END_TEST

/* Whoever waits by the wall clock here waits for an hour: the kernel's has been set back. */
START_TEST(a_timed_wait_ends_in_time_though_the_wall_clock_is_set_back) {
    struct mutex mutex;
    mutex_init(&mutex, MUTEX_OPLOG);
    pthread_cond_t condition;
    clock_condition_init(&condition);
    atomic_store(&wall_clock_ahead_s, WALL_CLOCK_HOUR);
    mutex_lock(&mutex);
    int64_t until_us = clock_monotonic_us() + 10000;
    while (clock_condition_wait(&condition, &mutex, until_us)) {
    }
    ck_assert_int_ge(clock_monotonic_us(), until_us);
    mutex_unlock(&mutex);
    pthread_cond_destroy(&condition);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        wall_clock_tells_the_time_of_day_in_both_units,
        monotonic_and_boot_clock_never_go_backwards,
        boot_clock_includes_all_that_monotonic_counts,
        the_thread_s_cpu_clock_grows_by_work,
        a_timed_wait_ends_in_time_though_the_wall_clock_is_set_back,
    };
    return unit_run(unit_suite("clock", tests, UNIT_COUNT(tests)));
}
