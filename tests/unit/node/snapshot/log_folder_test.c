/* Folders of logs in a real folder, which another server may use. */
#include "node/snapshot/log_folder.h"

#include "base/io/own_file.h"
#include "node/config/data_folder.h"
#include "tests/unit/unit.h"

#include <sys/uio.h>

#define SEGMENT "00000000000000000000-0000000001.log"

static void segment_make(const struct disk *folder) {
    int error = 0;
    struct disk_file *file = folder->open(folder->context, SEGMENT, true, &error);
    ck_assert_ptr_nonnull(file);
    char content[] = OWN_FILE_MAGIC " and more";
    struct iovec part = {.iov_base = content, .iov_len = sizeof(content)};
    ck_assert_int_eq(folder->write(file, &part, 1, 0), 0);
    folder->close(file);
}

static void folder_make(const struct disk *home, const char *name, struct disk *folder) {
    ck_assert_int_eq(disk_make_inside(folder, home, name), 0);
    ck_assert_int_eq(folder->lock(folder->context), 0);
    segment_make(folder);
}

static bool is_there(const struct disk *home, const char *name) {
    struct log_folder found;
    struct buffer report = BUFFER_EMPTY;
    ck_assert_int_eq(log_folder_check(home, name, &found, &report), 0);
    buffer_free(&report);
    return found.segments == 1;
}

START_TEST(a_log_that_another_server_uses_is_not_put_away) {
    char path[UNIT_FOLDER_BYTES];
    unit_folder_make(path);
    struct disk home;
    struct disk log;
    struct disk old;
    struct buffer report = BUFFER_EMPTY;
    ck_assert_int_eq(disk_open(&home, path), 0);
    folder_make(&home, SAVING_LOG, &log);
    ck_assert(!log_folder_put_away(&home, true, &report));
    ck_assert(is_there(&home, SAVING_LOG));
    disk_close(&log);
    /* Nor does it take the place of one that is in use. */
    folder_make(&home, SAVING_LOG_OLD, &old);
    ck_assert(!log_folder_put_away(&home, true, &report));
    ck_assert(is_there(&home, SAVING_LOG) && is_there(&home, SAVING_LOG_OLD));
    disk_close(&old);
    ck_assert(log_folder_put_away(&home, true, &report));
    ck_assert(!is_there(&home, SAVING_LOG) && is_there(&home, SAVING_LOG_OLD));
    ck_assert(log_folder_remove(&home, SAVING_LOG_OLD, &report));
    buffer_free(&report);
    disk_close(&home);
    ck_assert_int_eq(rmdir(path), 0);
}
END_TEST

int main(void) {
    const TTest *tests[] = {a_log_that_another_server_uses_is_not_put_away};
    return unit_run(unit_suite("log_folder", tests, UNIT_COUNT(tests)));
}
