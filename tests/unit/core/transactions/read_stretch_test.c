/* The pace of read stretches. stretch_simulation.c checks their order. */
#include "core/transactions/read_stretch.h"
#include "tests/unit/unit.h"

#define COMMANDS 100

/* Runs a stretch that alternates between two legs. One leg answers with `result` in both rounds. */
static void run_stretch(uint64_t position, struct stretch_result result,
                        struct stretch_pace *pace) {
    struct read_stretch stretch = {.phase = STRETCH_PLANNING};
    for (uint32_t i = 0; i < COMMANDS; i++) {
        ck_assert(read_stretch_add(&stretch, i, i % 2));
        ck_assert(!read_stretch_add(&stretch, i, i % 2));
    }
    for (uint32_t leg; read_stretch_next(&stretch, &leg);) {
        const struct stretch_result all = {.leg = leg, .reads_count = COMMANDS / 2};
        read_stretch_take(&stretch, leg == result.leg ? result : all);
    }
    read_stretch_pace(&stretch, position, pace);
    read_stretch_free(&stretch);
}

START_TEST(one_conflict_isolates_a_command_and_a_second_one_ends_the_stretch) {
    const struct stretch_result conflict = {.leg = 1, .reads_count = 20};
    struct stretch_pace pace = {0};
    run_stretch(0, conflict, &pace);
    ck_assert_uint_eq(pace.resumes_at, 42);
    run_stretch(42, conflict, &pace);
    ck_assert_uint_eq(pace.resumes_at, COMMANDS);
    run_stretch(COMMANDS, conflict, &pace);
    ck_assert_uint_eq(pace.resumes_at, COMMANDS + 42);
}
END_TEST

START_TEST(an_exhausted_budget_is_a_conflict_only_after_little_progress) {
    struct stretch_pace pace = {0};
    run_stretch(0, (struct stretch_result){.reads_count = 20, .is_over_budget = true}, &pace);
    ck_assert_uint_eq(pace.resumes_at, 0);
    run_stretch(40, (struct stretch_result){.reads_count = 1, .is_over_budget = true}, &pace);
    ck_assert_uint_eq(pace.resumes_at, 43);
}
END_TEST

int main(void) {
    const TTest *tests[] = {one_conflict_isolates_a_command_and_a_second_one_ends_the_stretch,
                            an_exhausted_budget_is_a_conflict_only_after_little_progress};
    return unit_run(unit_suite("read_stretch", tests, UNIT_COUNT(tests)));
}
