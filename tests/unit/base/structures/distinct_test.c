/* Exact and estimated counts of distinct hashes. */
#include "base/structures/distinct.h"

#include "base/hash/hash.h"
#include "tests/unit/unit.h"

/* Counts this many hashes, each added twice, and checks the memory bound. */
static uint64_t count_hashes(uint64_t count) {
    struct distinct distinct = {.hashes = NULL};
    for (uint64_t i = 0; i < 2 * count; i++) {
        const uint64_t value = i % count;
        distinct_add(&distinct, XXH3_64bits(&value, sizeof(value)));
        ck_assert_uint_le(distinct.capacity * sizeof(uint64_t), (size_t)4 * 1024 * 1024);
    }
    const uint64_t counted = distinct_count(&distinct);
    distinct_free(&distinct);
    return counted;
}

START_TEST(counts_up_to_the_limit_are_exact) {
    ck_assert_uint_eq(count_hashes(0), 0);
    ck_assert_uint_eq(count_hashes(1), 1);
    ck_assert_uint_eq(count_hashes(DISTINCT_EXACT_MAX), DISTINCT_EXACT_MAX);
}
END_TEST

START_TEST(larger_counts_are_estimated_in_bounded_memory) {
    ck_assert_uint_gt(count_hashes(DISTINCT_EXACT_MAX + 1), DISTINCT_EXACT_MAX);
    ck_assert_double_eq_tol((double)count_hashes(3000000), 3000000, 30000);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        counts_up_to_the_limit_are_exact,
        larger_counts_are_estimated_in_bounded_memory,
    };
    return unit_run(unit_suite("distinct", tests, UNIT_COUNT(tests)));
}
