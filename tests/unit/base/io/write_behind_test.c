#define _GNU_SOURCE 1

#include "base/io/write_behind.h"

#include "tests/unit/unit.h"

#include <errno.h>
#include <fcntl.h>

#define MIB ((uint64_t)1024 * 1024)

static struct kernel {
    unsigned failing_flags;
    uint64_t started_bytes;
    uint64_t awaited_bytes;
    unsigned syncs;
} kernel;

/* Replaces the C library's function. */
int sync_file_range(int fd, off_t offset, off_t count, unsigned flags) {
    (void)fd;
    *(flags == SYNC_FILE_RANGE_WRITE ? &kernel.started_bytes : &kernel.awaited_bytes) =
        (uint64_t)(offset + count);
    errno = EIO;
    return flags == kernel.failing_flags ? -1 : 0;
}

static int count_sync(struct disk_file *file) {
    (void)file;
    kernel.syncs++;
    return 0;
}

static int no_descriptor(const struct disk_file *file) {
    (void)file;
    return -1;
}

/* Writes 20 MiB, after a sync that has found the disk fast or slow. Returns the first error. */
static int write_file(bool is_fast, unsigned failing_flags) {
    const struct disk disk = {.sync = count_sync, .descriptor = no_descriptor};
    struct write_behind state = {.is_fast = is_fast, .interval_bytes = WRITE_BEHIND_SYNC_BYTES};
    kernel = (struct kernel){.failing_flags = failing_flags};
    int error = 0;
    for (uint64_t i = 1; error == 0 && i <= 20; i++) {
        error = write_behind_advance(&state, &disk, NULL, i * MIB + 100);
    }
    return error;
}

START_TEST(only_a_fast_disk_gets_early_write_back_with_a_bounded_queue) {
    ck_assert_int_eq(write_file(true, 0), 0);
    ck_assert_uint_eq(kernel.started_bytes, 20 * MIB);
    ck_assert_uint_eq(kernel.awaited_bytes, 4 * MIB);
    ck_assert_int_eq(write_file(false, 0), 0);
    ck_assert_uint_eq(kernel.started_bytes, 0);
}
END_TEST

START_TEST(an_error_that_a_wait_consumes_fails_the_file) {
    ck_assert_int_eq(write_file(true, SYNC_FILE_RANGE_WAIT_BEFORE), -EIO);
}
END_TEST

START_TEST(syncs_take_over_if_write_back_cannot_start) {
    ck_assert_int_eq(write_file(true, SYNC_FILE_RANGE_WRITE), 0);
    ck_assert_uint_eq(kernel.started_bytes, MIB);
    ck_assert_uint_gt(kernel.syncs, 0);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        only_a_fast_disk_gets_early_write_back_with_a_bounded_queue,
        an_error_that_a_wait_consumes_fails_the_file,
        syncs_take_over_if_write_back_cannot_start,
    };
    return unit_run(unit_suite("write_behind", tests, UNIT_COUNT(tests)));
}
