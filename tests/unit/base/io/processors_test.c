#define _GNU_SOURCE 1

#include "base/io/processors.h"

#include "base/io/control_group.h"
#include "tests/unit/mock_groups.h"

#include <sched.h>
#include <stdlib.h>

START_TEST(the_lowest_limit_of_a_control_group_and_its_parents_counts) {
    static const struct {
        struct mock_file files[3];
        uint32_t limit;
    } machines[] = {
        {{{NULL, NULL}}, UINT32_MAX},
        {{{"/proc/self/cgroup", "0::/\n"}, {"/sys/fs/cgroup/cpu.max", "max 100000\n"}}, UINT32_MAX},
        {{{"/proc/self/cgroup", "0::/\n"}, {"/sys/fs/cgroup/cpu.max", "250000 100000\n"}}, 2},
        {{{"/proc/self/cgroup", "0::/\n"}, {"/sys/fs/cgroup/cpu.max", "10000 100000\n"}}, 1},
        {{{"/proc/self/cgroup", "0::/a/b\n"},
          {"/sys/fs/cgroup/a/cpu.max", "300000 100000\n"},
          {"/sys/fs/cgroup/a/b/cpu.max", "800000 100000\n"}},
         3},
        {{{"/proc/self/cgroup", "5:cpuset:/\n4:cpu,cpuacct:/docker/1\n0::/\n"},
          {"/sys/fs/cgroup/cpu/cpu.cfs_quota_us", "400000\n"},
          {"/sys/fs/cgroup/cpu/cpu.cfs_period_us", "100000\n"}},
         4},
        {{{"/proc/self/cgroup", "1:cpu:/\n"},
          {"/sys/fs/cgroup/cpu/cpu.cfs_quota_us", "-1\n"},
          {"/sys/fs/cgroup/cpu/cpu.cfs_period_us", "100000\n"}},
         UINT32_MAX},
    };
    for (size_t i = 0; i < UNIT_COUNT(machines); i++) {
        char root[] = "/tmp/tarn-processors-XXXXXX";
        ck_assert_ptr_nonnull(mkdtemp(root));
        for (size_t f = 0; f < 3 && machines[i].files[f].path != NULL; f++) {
            mock_groups_write(root, machines[i].files[f]);
        }
        uint32_t limit = control_group_processors(root);
        mock_groups_remove(root);
        ck_assert_msg(limit == machines[i].limit, "machine %zu: %u", i, limit);
    }
}
END_TEST

START_TEST(a_quota_keeps_its_fraction_and_all_limited_groups_count_their_throttles) {
    static const struct mock_file files[] = {
        {MOCK_SELF, "0::/pod/tarn\n"},
        {MOCK_V2 "/cpu.stat", "nr_throttled 100\n"},
        {MOCK_V2 "/pod/cpu.max", "25000 100000\n"},
        {MOCK_V2 "/pod/cpu.stat", "nr_periods 9\nnr_throttled 3\nthrottled_usec 70\n"},
        {MOCK_V2 "/pod/tarn/cpu.max", "150000 100000\n"},
        {MOCK_V2 "/pod/tarn/cpu.stat", "nr_throttled 4\n"},
    };
    char root[UNIT_FOLDER_BYTES];
    unit_folder_make(root);
    for (size_t i = 0; i < UNIT_COUNT(files); i++) {
        mock_groups_write(root, files[i]);
    }
    struct group_cpu cpu;
    ck_assert(control_group_cpu(root, &cpu));
    mock_groups_remove(root);
    ck_assert_uint_eq(cpu.quota, 250);
    ck_assert_uint_eq(cpu.throttles, 7);
}
END_TEST

START_TEST(a_process_that_is_bound_to_one_processor_has_one) {
    cpu_set_t set;
    CPU_ZERO(&set);
    CPU_SET((size_t)sched_getcpu(), &set);
    ck_assert_int_eq(sched_setaffinity(0, sizeof(set), &set), 0);
    ck_assert_uint_eq(processors_count(), 1);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        the_lowest_limit_of_a_control_group_and_its_parents_counts,
        a_quota_keeps_its_fraction_and_all_limited_groups_count_their_throttles,
        a_process_that_is_bound_to_one_processor_has_one,
    };
    return unit_run(unit_suite("processors", tests, UNIT_COUNT(tests)));
}
