#include "node/server/metrics/disk_trend.h"

#include "tests/unit/unit.h"

#include <math.h>

#define TERABYTE UINT64_C(1000000000000)

struct disk {
    struct disk_trend trend;
    int64_t now_ms;
    uint64_t free_bytes;
};

/* Lets the disk fill for so long, with a sample each second. Returns the time that is left then. */
static double fill(struct disk *disk, int seconds, int64_t bytes_per_second) {
    for (int i = 0; i < seconds; i++) {
        disk->now_ms += 1000;
        disk->free_bytes -= (uint64_t)bytes_per_second;
        disk_trend_add(&disk->trend, disk->now_ms, disk->free_bytes);
    }
    return disk_trend_seconds_left(&disk->trend, disk->free_bytes);
}

START_TEST(time_left_follows_the_rate_of_the_last_hour) {
    struct disk disk = {.now_ms = INT64_C(1) << 40, .free_bytes = TERABYTE};
    ck_assert(isinf(fill(&disk, 50, 1000000)));
    ck_assert_double_eq_tol(fill(&disk, 50, 1000000), 1000000 - 100, 1);
    const double left = fill(&disk, 3600, 10);
    ck_assert_double_eq_tol(left / ((double)disk.free_bytes / 10), 1, 1e-6);
    ck_assert(isinf(fill(&disk, 3600, 0)));
    ck_assert(isinf(fill(&disk, 3600, -1000)));
}
END_TEST

START_TEST(log_that_is_trimmed_again_hardly_counts) {
    struct disk disk = {.free_bytes = TERABYTE};
    for (int round = 0; round < 20; round++) {
        fill(&disk, 299, 1000000);
        fill(&disk, 1, -299000000);
    }
    ck_assert_double_gt(fill(&disk, 299, 1000000), 100.0 * TERABYTE / 1000000);
}
END_TEST

int main(void) {
    const TTest *tests[] = {time_left_follows_the_rate_of_the_last_hour,
                            log_that_is_trimmed_again_hardly_counts};
    return unit_run(unit_suite("disk_trend", tests, UNIT_COUNT(tests)));
}
