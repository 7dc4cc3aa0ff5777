/* Mock control groups: the files of /proc and /sys, below a folder of the test. The program defines
 * _GNU_SOURCE. */
#ifndef TARN_TESTS_UNIT_MOCK_GROUPS_H
#define TARN_TESTS_UNIT_MOCK_GROUPS_H

#ifndef _GNU_SOURCE
#define _GNU_SOURCE /* for nftw(), where the linter reads this header alone */
#endif

#include "tests/unit/unit.h"

#include <ftw.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#define MOCK_SELF "/proc/self/cgroup"
#define MOCK_V1 "/sys/fs/cgroup/memory"
#define MOCK_V2 "/sys/fs/cgroup"

struct mock_file {
    const char *path;
    const char *text;
};

/* Makes the file and its folders. A reader sees the old text or the new one, as with the kernel. */
static inline void mock_groups_write(const char *root, struct mock_file file) {
    char path[PATH_MAX];
    char draft[PATH_MAX];
    snprintf(path, sizeof(path), "%s%s", root, file.path);
    snprintf(draft, sizeof(draft), "%s/draft", root);
    for (char *slash = path + strlen(root); (slash = strchr(slash + 1, '/')) != NULL;) {
        *slash = '\0';
        mkdir(path, S_IRWXU);
        *slash = '/';
    }
    FILE *stream = fopen(draft, "w");
    ck_assert_ptr_nonnull(stream);
    fputs(file.text, stream);
    ck_assert_int_eq(fclose(stream), 0);
    ck_assert_int_eq(rename(draft, path), 0);
}

static inline int mock_groups_remove_one(const char *path, const struct stat *status, int kind,
                                         struct FTW *walk) {
    (void)status;
    (void)kind;
    (void)walk;
    return remove(path);
}

/* Removes the folder with all its files. */
static inline void mock_groups_remove(const char *root) {
    ck_assert_int_eq(nftw(root, mock_groups_remove_one, 8, FTW_DEPTH | FTW_PHYS), 0);
}

#endif
