/* The memory limit of a control group. processors_test.c has the limit of processors. */
#define _GNU_SOURCE 1

#include "base/io/control_group.h"

#include "tests/unit/mock_groups.h"

#include <sys/resource.h>

#define FILES_MAX 6
#define NO_LIMIT_V1 "9223372036854771712\n"

static const struct {
    const char *name;
    struct mock_file files[FILES_MAX];
    struct group_memory memory;
} machines[] = {
    {"no control groups", {{NULL, NULL}}, {0, 0}},
    {"version 2 without a limit",
     {{MOCK_SELF, "0::/\n"}, {MOCK_V2 "/memory.max", "max\n"}},
     {0, 0}},
    {"files without sense", {{MOCK_SELF, "::\n:\n0::x\n"}, {MOCK_V2 "/memory.max", "-3"}}, {0, 0}},
    {"a container of version 2, whose caches do not count",
     {{MOCK_SELF, "0::/\n"},
      {MOCK_V2 "/memory.max", "1000\n"},
      {MOCK_V2 "/memory.high", "max\n"},
      {MOCK_V2 "/memory.current", "999\n"},
      {MOCK_V2 "/memory.stat",
       "file 700\ninactive_file 400\nactive_file 50\nslab_reclaimable 9\n"}},
     {1000, 540}},
    {"a parent with a lower limit",
     {{MOCK_SELF, "0::/a/b:c\n"},
      {MOCK_V2 "/a/memory.max", "300\n"},
      {MOCK_V2 "/a/memory.current", "200\n"},
      {MOCK_V2 "/a/b:c/memory.max", "800\n"},
      {MOCK_V2 "/a/b:c/memory.current", "100\n"}},
     {300, 200}},
    {"a child with a lower memory.high",
     {{MOCK_SELF, "0::/a/b:c\n"},
      {MOCK_V2 "/a/memory.max", "300\n"},
      {MOCK_V2 "/a/b:c/memory.max", "800\n"},
      {MOCK_V2 "/a/b:c/memory.high", "250\n"},
      {MOCK_V2 "/a/b:c/memory.current", "100\n"}},
     {250, 100}},
    {"version 1 without a limit",
     {{MOCK_SELF, "4:memory:/\n"}, {MOCK_V1 "/memory.limit_in_bytes", NO_LIMIT_V1}},
     {0, 0}},
    {"version 1 beside version 2",
     {{MOCK_SELF, "10:cpu:/x\n4:blkio,memory:/a\n0::/b\n"},
      {MOCK_V2 "/b/memory.max", "5\n"},
      {MOCK_V1 "/a/memory.limit_in_bytes", "1000\n"},
      {MOCK_V1 "/a/memory.usage_in_bytes", "900\n"},
      {MOCK_V1 "/a/memory.stat", "active_file 1\ntotal_inactive_file 300\ntotal_active_file 20\n"}},
     {1000, 580}},
    {"a container of version 1 below a parent that it cannot see",
     {{MOCK_SELF, "4:memory:/docker/1\n"},
      {MOCK_V1 "/memory.limit_in_bytes", NO_LIMIT_V1},
      {MOCK_V1 "/memory.usage_in_bytes", "10\n"},
      {MOCK_V1 "/memory.stat", "hierarchical_memory_limit 700\n"}},
     {700, 10}},
};

START_TEST(the_group_with_the_lowest_limit_gives_limit_and_use) {
    for (size_t i = 0; i < UNIT_COUNT(machines); i++) {
        char root[UNIT_FOLDER_BYTES];
        unit_folder_make(root);
        for (size_t f = 0; f < FILES_MAX && machines[i].files[f].path != NULL; f++) {
            mock_groups_write(root, machines[i].files[f]);
        }
        struct group_memory found;
        ck_assert(control_group_memory(root, &found));
        mock_groups_remove(root);
        ck_assert_msg(found.limit_bytes == machines[i].memory.limit_bytes &&
                          found.used_bytes == machines[i].memory.used_bytes,
                      "%s: %ju of %ju", machines[i].name, (uintmax_t)found.used_bytes,
                      (uintmax_t)found.limit_bytes);
    }
}
END_TEST

START_TEST(a_lack_of_descriptors_is_not_taken_for_no_limit) {
    struct rlimit before;
    struct group_memory found;
    ck_assert_int_eq(getrlimit(RLIMIT_NOFILE, &before), 0);
    ck_assert_int_eq(setrlimit(RLIMIT_NOFILE, &(struct rlimit){0, before.rlim_max}), 0);
    const bool is_read = control_group_memory("/nonexistent", &found);
    ck_assert_int_eq(setrlimit(RLIMIT_NOFILE, &before), 0);
    ck_assert(!is_read);
}
END_TEST

START_TEST(free_swap_is_the_least_that_the_machine_and_the_groups_allow) {
    static const struct {
        struct mock_file file;
        uint64_t bytes;
    } steps[] = {
        {{MOCK_SELF, "0::/pod\n"}, 0},
        {{"/proc/meminfo", "SwapTotal:   9 kB\nSwapFree:    2 kB\n"}, 2048},
        {{MOCK_V2 "/pod/memory.swap.max", "max\n"}, 2048},
        {{MOCK_V2 "/memory.swap.max", "1000\n"}, 1000},
        {{MOCK_V2 "/memory.swap.current", "300\n"}, 700},
        {{MOCK_V2 "/pod/memory.swap.max", "0\n"}, 0},
        {{MOCK_SELF, "4:memory:/\n"}, 2048},
        {{MOCK_V1 "/memory.limit_in_bytes", "500\n"}, 2048},
        {{MOCK_V1 "/memory.memsw.limit_in_bytes", "900\n"}, 400},
        {{MOCK_V1 "/memory.stat", "total_swap 100\n"}, 300},
        {{MOCK_V1 "/memory.swappiness", "0\n"}, 0},
        {{MOCK_V1 "/memory.swappiness", "60\n"}, 300},
        {{"/proc/sys/vm/swappiness", "0\n"}, 0},
    };
    char root[UNIT_FOLDER_BYTES];
    unit_folder_make(root);
    for (size_t i = 0; i < UNIT_COUNT(steps); i++) {
        mock_groups_write(root, steps[i].file);
        ck_assert_uint_eq(control_group_free_swap(root), steps[i].bytes);
    }
    mock_groups_remove(root);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        the_group_with_the_lowest_limit_gives_limit_and_use,
        a_lack_of_descriptors_is_not_taken_for_no_limit,
        free_swap_is_the_least_that_the_machine_and_the_groups_allow,
    };
    return unit_run(unit_suite("control_group", tests, UNIT_COUNT(tests)));
}
