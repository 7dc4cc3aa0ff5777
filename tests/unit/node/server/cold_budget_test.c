/* How much of a file system the cold files may take. */
#include "node/server/cold_budget.h"

#include "tests/unit/unit.h"

#define GIB ((uint64_t)1 << 30)

START_TEST(a_shared_disk_keeps_room_for_three_copies_of_the_data) {
    struct cold_budget budget = {.free_bytes = 1000 * GIB, .has_snapshots = true, .has_log = true};
    const uint64_t room = cold_budget_room(&budget, 20 * GIB);
    const uint64_t data = room / 3 * 2 + 20 * GIB;
    ck_assert_uint_eq((room + 3 * data) / GIB, 899);
    ck_assert_uint_eq(cold_budget_room(&budget, 400 * GIB), 0);

    budget.cold_bytes = room;
    budget.copies_bytes = 3 * data;
    budget.free_bytes -= room + 3 * data;
    ck_assert_uint_eq(cold_budget_room(&budget, 20 * GIB), room);
}
END_TEST

START_TEST(room_that_an_overgrown_log_takes_is_not_given_twice) {
    const struct cold_budget budget = {
        .free_bytes = 10 * GIB, .copies_bytes = 990 * GIB, .has_snapshots = true, .has_log = true};
    ck_assert_uint_eq(cold_budget_room(&budget, 0), 9 * GIB - COLD_BUDGET_LOG_BYTES);
}
END_TEST

START_TEST(a_disk_of_their_own_keeps_a_tenth_free) {
    const struct cold_budget budget = {.free_bytes = 400 * GIB, .cold_bytes = 600 * GIB};
    ck_assert_uint_eq(cold_budget_room(&budget, 20 * GIB), 900 * GIB);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        a_shared_disk_keeps_room_for_three_copies_of_the_data,
        room_that_an_overgrown_log_takes_is_not_given_twice,
        a_disk_of_their_own_keeps_a_tenth_free,
    };
    return unit_run(unit_suite("cold_budget", tests, UNIT_COUNT(tests)));
}
