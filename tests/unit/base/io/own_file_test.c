#include "base/io/own_file.h"

#include "base/io/memory_disk.h"
#include "tests/unit/unit.h"

#include <errno.h>
#include <string.h>
#include <sys/uio.h>

static void make(const struct disk *disk, const char *name, const char *bytes, size_t length) {
    int error = 0;
    struct disk_file *file = disk->open(disk->context, name, true, &error);
    struct iovec part = {.iov_base = (void *)(uintptr_t)bytes, .iov_len = length};
    ck_assert_int_eq(disk->write(file, &part, 1, 0), 0);
    disk->close(file);
}

START_TEST(own_file_begins_with_its_magic_or_is_what_a_crash_leaves_of_that) {
    static const struct {
        const char *bytes;
        size_t length;
        int is_own;
    } rows[] = {{"TARNLOG", 7, 1},  {"", 0, 1},          {"\0\0\0\0\0\0", 6, 1},
                {"TA\0\0\0", 5, 1}, {"T", 1, 1},         {"tarn", 4, 0},
                {"\0\0\0x", 4, 0},  {"REDIS0011", 9, 0}, {"GET / HTTP", 10, 0}};
    struct disk disk;
    memory_disk_open(&disk);
    for (size_t i = 0; i < UNIT_COUNT(rows); i++) {
        make(&disk, "file", rows[i].bytes, rows[i].length);
        ck_assert_int_eq(own_file_check(&disk, "file", OWN_FILE_MAGIC), rows[i].is_own);
        ck_assert_int_eq(own_file_remove(&disk, "file", OWN_FILE_MAGIC),
                         rows[i].is_own ? 0 : -EEXIST);
        ck_assert_int_eq(disk.remove(disk.context, "file"), rows[i].is_own ? -ENOENT : 0);
    }
    ck_assert_int_eq(own_file_remove(&disk, "file", OWN_FILE_MAGIC), -ENOENT);
    memory_disk_close(&disk);
}
END_TEST

START_TEST(new_file_takes_the_place_of_an_own_one_only) {
    struct disk disk;
    memory_disk_open(&disk);
    make(&disk, "own", "TARNLOG", 7);
    make(&disk, "other", "REDIS0011", 9);
    int error = 0;
    struct disk_file *file = own_file_make(&disk, "own", OWN_FILE_MAGIC, &error);
    ck_assert_ptr_nonnull(file);
    ck_assert_int_eq(disk.size(file), 0);
    disk.close(file);
    ck_assert_ptr_null(own_file_make(&disk, "other", OWN_FILE_MAGIC, &error));
    ck_assert_int_eq(error, -EEXIST);
    ck_assert_int_eq(own_file_check(&disk, "other", "REDIS"), 1);
    memory_disk_close(&disk);
}
END_TEST

START_TEST(own_file_is_no_folder) {
    char folder[UNIT_FOLDER_BYTES];
    struct disk disk;
    struct disk inside;
    unit_folder_make(folder);
    ck_assert_int_eq(disk_open(&disk, folder), 0);
    ck_assert_int_eq(disk_make_inside(&inside, &disk, "file"), 0);
    disk_close(&inside);
    ck_assert_int_eq(own_file_remove(&disk, "file", OWN_FILE_MAGIC), -EEXIST);
    ck_assert_int_eq(disk_remove_inside(&disk, "file"), 0);
    disk_close(&disk);
    ck_assert_int_eq(rmdir(folder), 0);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        own_file_begins_with_its_magic_or_is_what_a_crash_leaves_of_that,
        new_file_takes_the_place_of_an_own_one_only,
        own_file_is_no_folder,
    };
    return unit_run(unit_suite("own_file", tests, UNIT_COUNT(tests)));
}
