/* When snapshots are taken so that deleted values can leave the disk. */
#include "node/snapshot/erasure.h"

#include "tests/unit/unit.h"

constexpr int64_t MINUTE_MS = 60000;
constexpr int64_t HOUR_MS = 60 * MINUTE_MS;
constexpr struct erasure_facts USUAL = {.now_ms = 1, .window_ms = HOUR_MS, .may_rewrite = true};

/* Advances the time by minutes until a job is due, for a day at most. Returns the minutes or -1. */
static int64_t minutes_until(struct erasure *erasure, struct erasure_facts *facts,
                             enum saving_job wanted) {
    for (int64_t minutes = 1; minutes <= 24 * HOUR_MS / MINUTE_MS; minutes++) {
        facts->now_ms += MINUTE_MS;
        const enum saving_job job = erasure_request(erasure, facts);
        if (job != SAVING_JOBS) {
            ck_assert_int_eq(job, wanted);
            return minutes;
        }
    }
    return -1;
}

START_TEST(a_change_causes_one_snapshot_which_is_repeated_until_it_succeeds) {
    struct erasure erasure = {};
    struct erasure_facts facts = USUAL;
    ck_assert_int_eq(minutes_until(&erasure, &facts, SAVING_REWRITE), -1);
    erasure_count(&erasure, 1, facts.now_ms);
    ck_assert(!erasure_ends_segment(&erasure, &facts));
    erasure_count(&erasure, 2, facts.now_ms + MINUTE_MS);
    ck_assert_int_eq(minutes_until(&erasure, &facts, SAVING_REWRITE), 15);
    ck_assert_int_eq(minutes_until(&erasure, &facts, SAVING_REWRITE), 15);
    ck_assert(erasure_ends_segment(&erasure, &facts));
    erasure_mark_current(&erasure.wal, 3);
    erasure_count(&erasure, 2, facts.now_ms);
    erasure_count(&erasure, 3, facts.now_ms);
    ck_assert_int_eq(minutes_until(&erasure, &facts, SAVING_REWRITE), -1);
}
END_TEST

START_TEST(an_rdb_file_is_replaced_when_the_window_has_passed_the_change) {
    struct erasure erasure = {};
    struct erasure_facts facts = USUAL;
    facts.may_rewrite = false;
    facts.may_save = true;
    erasure_count(&erasure, 1, facts.now_ms);
    ck_assert_int_eq(minutes_until(&erasure, &facts, SAVING_SNAPSHOT), 60);
    erasure_mark_current(&erasure.rdb, 1);
    ck_assert_int_eq(minutes_until(&erasure, &facts, SAVING_SNAPSHOT), -1);
}
END_TEST

START_TEST(a_change_from_before_the_boot_needs_no_further_delay) {
    struct erasure erasure = {};
    struct erasure_facts facts = USUAL;
    erasure_mark_stale(&erasure.wal, -HOUR_MS);
    ck_assert_int_eq(minutes_until(&erasure, &facts, SAVING_REWRITE), 1);
}
END_TEST

START_TEST(the_delay_grows_with_the_data_up_to_the_window_or_an_hour) {
    static const struct {
        struct erasure_facts facts;
        int64_t delay_ms;
    } cases[] = {
        {{.window_ms = 0}, ERASURE_DELAY_MS_MIN},
        {{.window_ms = 0, .data_bytes = MINUTE_MS * ERASURE_BYTES_PER_MS}, MINUTE_MS},
        {{.window_ms = 0, .data_bytes = UINT64_MAX}, HOUR_MS},
        {{.window_ms = HOUR_MS, .loses_retention = true}, HOUR_MS},
        {{.window_ms = 24 * HOUR_MS}, 6 * HOUR_MS},
        {{.window_ms = 24 * HOUR_MS, .data_bytes = UINT64_MAX}, 24 * HOUR_MS},
    };
    for (size_t i = 0; i < UNIT_COUNT(cases); i++) {
        ck_assert_int_eq(erasure_delay_ms(&cases[i].facts), cases[i].delay_ms);
    }
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        a_change_causes_one_snapshot_which_is_repeated_until_it_succeeds,
        an_rdb_file_is_replaced_when_the_window_has_passed_the_change,
        a_change_from_before_the_boot_needs_no_further_delay,
        the_delay_grows_with_the_data_up_to_the_window_or_an_hour,
    };
    return unit_run(unit_suite("erasure", tests, UNIT_COUNT(tests)));
}
