/* The watch is read at a time in the future, so that no test has to wait. */
#include "base/io/disk_watch.h"

#include "base/io/clock.h"
#include "tests/unit/unit.h"

#define HOUR_MS INT64_C(3600000)

/* Returns what the watch will show in an hour if nothing changes. */
static struct disk_stall in_an_hour(void) {
    return disk_watch_read(clock_coarse_us() + HOUR_MS * 1000);
}

START_TEST(an_operation_counts_until_its_outermost_end) {
    disk_watch_attach(DISK_BLOCKING);
    disk_watch_begin(0);
    disk_watch_begin(0);
    disk_watch_end();
    ck_assert_uint_ge(in_an_hour().blocking_ms, HOUR_MS);
    disk_watch_end();
    ck_assert_uint_eq(in_an_hour().any_ms, 0);
    disk_watch_detach();
}
END_TEST

START_TEST(only_an_awaited_sync_blocks_requests) {
    for (enum disk_urgency urgency = DISK_BACKGROUND; urgency <= DISK_WAL_SYNC; urgency++) {
        disk_watch_attach(urgency);
        disk_watch_begin(0);
        ck_assert_uint_ge(in_an_hour().any_ms, HOUR_MS);
        ck_assert_uint_eq(in_an_hour().blocking_ms, 0);
        disk_watch_await_sync(true);
        ck_assert_int_eq(in_an_hour().blocking_ms > 0, urgency == DISK_WAL_SYNC);
        disk_watch_end();
        disk_watch_detach();
    }
}
END_TEST

START_TEST(a_large_transfer_gets_extra_time) {
    disk_watch_attach(DISK_BLOCKING);
    disk_watch_begin(UINT64_C(1) << 40);
    ck_assert_uint_eq(in_an_hour().any_ms, 0);
    disk_watch_end();
    disk_watch_detach();
}
END_TEST

START_TEST(stalled_asynchronous_reads_count_as_a_hang) {
    disk_watch_attach(DISK_BLOCKING);
    disk_watch_set_queue_stall(HOUR_MS * 1000);
    ck_assert(disk_watch_is_hung());
    disk_watch_set_queue_stall(0);
    ck_assert(!disk_watch_is_hung());
    disk_watch_detach();
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        an_operation_counts_until_its_outermost_end,
        only_an_awaited_sync_blocks_requests,
        a_large_transfer_gets_extra_time,
        stalled_asynchronous_reads_count_as_a_hang,
    };
    return unit_run(unit_suite("disk_watch", tests, UNIT_COUNT(tests)));
}
