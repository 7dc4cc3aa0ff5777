#include "core/transactions/coordinator.h"

#include "base/buffer.h"
#include "tests/unit/unit.h"

#define PARTS_MAX 4

struct trial {
    struct coordinator coordinator;
    struct coordinator_part parts[PARTS_MAX];
};

/* Begins a try. `roles` has a letter for each part: w writes, r reads. */
static void begin(struct trial *trial, enum coordinator_way way, const char *roles) {
    uint32_t count = 0;
    for (; roles[count] != '\0'; count++) {
        /* What an earlier try has left in the parts must not count. */
        trial->parts[count] = (struct coordinator_part){
            .writes = roles[count] == 'w', .has_pin = true, .is_prepared = true, .is_busy = true};
    }
    coordinator_begin(&trial->coordinator, way, trial->parts, count);
}

/* Checks all steps that are due now, as "pin0 run2". */
static void expect_steps(struct trial *trial, const char *expected) {
    static const char *const names[] = {"read",    "check", "pin",    "pin+prepare", "look",
                                        "prepare", "run",   "decide", "commit"};
    struct buffer steps = BUFFER_EMPTY;
    uint32_t part;
    enum coordinator_step step;
    while (coordinator_next(&trial->coordinator, &part, &step)) {
        buffer_format(&steps, "%s%s%u", steps.length == 0 ? "" : " ", names[step], part);
    }
    buffer_append_byte(&steps, '\0');
    ck_assert_str_eq(steps.bytes, expected);
    buffer_free(&steps);
}

/* Reports an event of a part's step, and checks the steps that follow. */
static void after(struct trial *trial, uint32_t part, enum coordinator_event event,
                  const char *expected) {
    coordinator_take(&trial->coordinator, part, event);
    expect_steps(trial, expected);
}

static void after_done(struct trial *trial, uint32_t part, const char *expected) {
    after(trial, part, COORDINATOR_IS_DONE, expected);
}

/* Brings a try of three writers up to its DECIDE. */
static void reach_decision(struct trial *trial) {
    begin(trial, COORDINATOR_PINS, "www");
    expect_steps(trial, "pin0");
    after_done(trial, 0, "pin+prepare1");
    after_done(trial, 1, "pin+prepare2");
    after_done(trial, 2, "decide0");
}

/* Brings a try of two parts that looks first up to its first plan. */
static void reach_plan(struct trial *trial) {
    begin(trial, COORDINATOR_LOOKS_FIRST, "ww");
    expect_steps(trial, "pin0");
    after_done(trial, 0, "pin1");
    after_done(trial, 1, "");
    ck_assert_int_eq(trial->coordinator.phase, COORDINATOR_PLANNING);
}

START_TEST(watch_has_one_round) {
    struct trial trial;
    begin(&trial, COORDINATOR_WATCHES, "rr");
    expect_steps(&trial, "read0 read1");
    after_done(&trial, 1, "");
    ck_assert(!coordinator_has_ended(&trial.coordinator));
    after_done(&trial, 0, "");
    ck_assert_int_eq(trial.coordinator.phase, COORDINATOR_SUCCEEDED);
}
END_TEST

START_TEST(a_read_checks_only_after_all_shards_have_read_and_fails_with_one_check) {
    for (int fails = 0; fails <= 1; fails++) {
        struct trial trial;
        begin(&trial, COORDINATOR_READS, "rr");
        expect_steps(&trial, "read0 read1");
        after_done(&trial, 0, "");
        after_done(&trial, 1, "check0 check1");
        after(&trial, 0, fails ? COORDINATOR_HAS_FAILED : COORDINATOR_IS_DONE, "");
        ck_assert(!coordinator_has_ended(&trial.coordinator));
        after_done(&trial, 1, "");
        ck_assert_int_eq(trial.coordinator.phase,
                         fails ? COORDINATOR_FAILED : COORDINATOR_SUCCEEDED);
    }
}
END_TEST

START_TEST(pins_go_in_order_and_the_decision_waits_for_records_and_readers) {
    for (uint32_t last = 0; last < 3; last++) {
        static const uint32_t voters[] = {0, 2, 3};
        struct trial trial;
        begin(&trial, COORDINATOR_PINS, "rwwr");
        expect_steps(&trial, "pin0");
        after_done(&trial, 0, "pin1");
        after_done(&trial, 1, "pin+prepare2");
        after(&trial, 2, COORDINATOR_HAS_PIN, "pin3");
        after_done(&trial, 3, "run0 run3");
        after_done(&trial, voters[(last + 1) % 3], "");
        after_done(&trial, voters[(last + 2) % 3], "");
        after_done(&trial, voters[last], "decide1");
        after_done(&trial, 1, "commit2");
        after_done(&trial, 2, "");
        ck_assert_int_eq(trial.coordinator.phase, COORDINATOR_SUCCEEDED);
    }
}
END_TEST

START_TEST(an_only_writer_runs_last_and_without_a_record) {
    struct trial trial;
    begin(&trial, COORDINATOR_PINS, "wr");
    expect_steps(&trial, "pin0");
    after_done(&trial, 0, "pin1");
    after_done(&trial, 1, "run1");
    after_done(&trial, 1, "run0");
    after_done(&trial, 0, "");
    ck_assert_int_eq(trial.coordinator.phase, COORDINATOR_SUCCEEDED);
}
END_TEST

START_TEST(with_watched_keys_no_record_is_written_before_all_pins) {
    struct trial trial;
    begin(&trial, COORDINATOR_PINS_FIRST, "wwr");
    expect_steps(&trial, "pin0");
    after_done(&trial, 0, "pin1");
    after_done(&trial, 1, "pin2");
    after_done(&trial, 2, "prepare1 run2");
    after_done(&trial, 2, "");
    after_done(&trial, 1, "decide0");
}
END_TEST

START_TEST(the_plan_behind_the_looks_chooses_the_decider) {
    struct trial trial;
    reach_plan(&trial);
    trial.parts[1].looks = true;
    coordinator_plan(&trial.coordinator);
    expect_steps(&trial, "look1");
    after_done(&trial, 1, "");
    ck_assert_int_eq(trial.coordinator.phase, COORDINATOR_PLANNING);
    trial.parts[1].looks = false;
    trial.parts[0].writes = false;
    coordinator_plan(&trial.coordinator);
    expect_steps(&trial, "run0");
    after_done(&trial, 0, "run1");
}
END_TEST

START_TEST(a_try_that_is_given_up_sends_nothing_more) {
    struct trial trial;
    reach_plan(&trial);
    coordinator_give_up(&trial.coordinator);
    expect_steps(&trial, "");
    ck_assert_int_eq(trial.coordinator.phase, COORDINATOR_FAILED);
}
END_TEST

START_TEST(trouble_before_the_decision_fails_the_try_when_no_step_is_under_way) {
    for (int event = COORDINATOR_HAS_FAILED; event <= COORDINATOR_IS_LOST; event++) {
        struct trial trial;
        begin(&trial, COORDINATOR_PINS, "wwww");
        expect_steps(&trial, "pin0");
        after_done(&trial, 0, "pin+prepare1");
        after(&trial, 1, COORDINATOR_HAS_PIN, "pin+prepare2");
        after(&trial, 1, (enum coordinator_event)event, "");
        after(&trial, 2, COORDINATOR_HAS_PIN, "");
        ck_assert(!coordinator_has_ended(&trial.coordinator));
        after_done(&trial, 2, "");
        ck_assert_int_eq(trial.coordinator.phase, COORDINATOR_FAILED);
    }
}
END_TEST

START_TEST(a_refused_decision_fails_and_a_lost_one_is_in_doubt_without_a_commit) {
    struct trial trial;
    reach_decision(&trial);
    after(&trial, 0, COORDINATOR_HAS_FAILED, "");
    ck_assert_int_eq(trial.coordinator.phase, COORDINATOR_FAILED);
    reach_decision(&trial);
    after(&trial, 0, COORDINATOR_IS_LOST, "");
    ck_assert_int_eq(trial.coordinator.phase, COORDINATOR_IN_DOUBT);
}
END_TEST

START_TEST(trouble_with_one_commit_leaves_the_try_in_doubt_and_stops_no_other_commit) {
    for (int event = COORDINATOR_HAS_FAILED; event <= COORDINATOR_IS_LOST; event++) {
        struct trial trial;
        uint32_t part;
        enum coordinator_step step;
        reach_decision(&trial);
        coordinator_take(&trial.coordinator, 0, COORDINATOR_IS_DONE);
        ck_assert(coordinator_next(&trial.coordinator, &part, &step));
        after(&trial, part, (enum coordinator_event)event, "commit2");
        ck_assert(!coordinator_has_ended(&trial.coordinator));
        after_done(&trial, 2, "");
        ck_assert_int_eq(trial.coordinator.phase, COORDINATOR_IN_DOUBT);
    }
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        watch_has_one_round,
        a_read_checks_only_after_all_shards_have_read_and_fails_with_one_check,
        pins_go_in_order_and_the_decision_waits_for_records_and_readers,
        an_only_writer_runs_last_and_without_a_record,
        with_watched_keys_no_record_is_written_before_all_pins,
        the_plan_behind_the_looks_chooses_the_decider,
        a_try_that_is_given_up_sends_nothing_more,
        trouble_before_the_decision_fails_the_try_when_no_step_is_under_way,
        a_refused_decision_fails_and_a_lost_one_is_in_doubt_without_a_commit,
        trouble_with_one_commit_leaves_the_try_in_doubt_and_stops_no_other_commit,
    };
    return unit_run(unit_suite("coordinator", tests, UNIT_COUNT(tests)));
}
