#include "base/io/write_behind.h"

#include "tests/unit/unit.h"

#include <errno.h>
#include <pthread.h>

#define MIB ((uint64_t)1024 * 1024)
#define SYNCS 8 /* of 70 MiB: at 1, 2, 4, 8, 16, 32, 48 and 64 MiB */

static struct syncs {
    pthread_t writer;
    unsigned failing; /* counted from 1 */
    unsigned count;
    unsigned by_helper;
} syncs;

static int count_sync(struct disk_file *file) {
    (void)file;
    syncs.by_helper += pthread_equal(pthread_self(), syncs.writer) == 0;
    return ++syncs.count == syncs.failing ? -EIO : 0;
}

static int no_descriptor(const struct disk_file *file) {
    (void)file;
    return -1;
}

/* Writes 70 MiB, ignoring errors until the end. */
static int write_file(bool is_real, unsigned failing) {
    const struct disk disk = {.sync = count_sync, .descriptor = is_real ? no_descriptor : NULL};
    struct write_behind state = {0};
    syncs = (struct syncs){.writer = pthread_self(), .failing = failing};
    for (uint64_t i = 1; i <= 70; i++) {
        (void)write_behind_advance(&state, &disk, NULL, i * MIB);
    }
    return write_behind_finish(&state);
}

START_TEST(only_full_syncs_of_a_real_disk_run_on_a_helper_thread) {
    ck_assert_int_eq(write_file(true, 0), 0);
    ck_assert_uint_eq(syncs.count, SYNCS);
    ck_assert_uint_eq(syncs.by_helper, 3);
    ck_assert_int_eq(write_file(false, 0), 0);
    ck_assert_uint_eq(syncs.count, SYNCS);
    ck_assert_uint_eq(syncs.by_helper, 0);
}
END_TEST

START_TEST(any_failed_sync_fails_the_file) {
    for (unsigned failing = 1; failing <= SYNCS; failing++) {
        ck_assert_int_eq(write_file(true, failing), -EIO);
    }
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        only_full_syncs_of_a_real_disk_run_on_a_helper_thread,
        any_failed_sync_fails_the_file,
    };
    return unit_run(unit_suite("write_behind", tests, UNIT_COUNT(tests)));
}
