/* When a primary hands over, and when the other node takes over. */
#include "node/replication/failover_step.h"

#include "tests/unit/unit.h"

#include <string.h>

#define END 1000

static struct replication_link links[2];
static struct failover_view view;

/* Two replicas that follow the log, the second further behind. */
static void begin(struct failover_step *step, const struct failover_plan *plan) {
    *step = (struct failover_step){.state = FAILOVER_NONE};
    for (uint16_t i = 0; i < 2; i++) {
        links[i] = (struct replication_link){
            .address = "10.0.0.1", .port = (uint16_t)(1 + i), .stage = FEED_LOG};
        links[i].figures.applied = END - 1U - i;
        links[i].figures.written = END;
    }
    view = (struct failover_view){
        .links = links, .links_count = 2, .has_log = true, .log_end = END, .now_ms = 1};
    failover_step_begin(step, plan, failover_step_has_target(plan, links, 2));
}

START_TEST(a_primary_hands_over_to_the_first_that_has_applied_all) {
    struct failover_step step;
    begin(&step, &(struct failover_plan){.until_ms = 0});
    ck_assert_int_eq(failover_step_look(&step, &view).action, FAILOVER_RESTS);
    links[1].figures.applied = END;
    struct failover_move move = failover_step_look(&step, &view);
    ck_assert_int_eq(move.action, FAILOVER_HANDS_OVER);
    ck_assert_uint_eq(move.port, 2);
    ck_assert(failover_step_may_hand_over(&move, END));
    ck_assert(!failover_step_may_hand_over(&move, END + 1)); /* A write was under way. */
    links[1].is_redis = true;
    ck_assert_int_eq(failover_step_look(&step, &view).action, FAILOVER_RESTS);
}
END_TEST

START_TEST(writes_go_on_until_the_target_follows_the_log) {
    struct failover_step step;
    struct failover_plan plan = {.host = "10.0.0.1", .port = 2, .until_ms = 10, .is_forced = true};
    begin(&step, &plan);
    ck_assert_int_eq(step.state, FAILOVER_WAITING);
    links[1].stage = FEED_IMAGES;
    step.state = FAILOVER_NONE;
    failover_step_begin(&step, &plan, failover_step_has_target(&plan, links, 2));
    ck_assert_int_eq(step.state, FAILOVER_COPYING);
    ck_assert_int_eq(failover_step_look(&step, &view).action, FAILOVER_RESTS);
    view.now_ms = 10;
    ck_assert_int_eq(failover_step_look(&step, &view).action, FAILOVER_ABORTS);
    links[1].stage = FEED_LOG;
    struct failover_move move = failover_step_look(&step, &view);
    ck_assert_int_eq(move.action, FAILOVER_HOLDS_WRITES);
    ck_assert(failover_step_is_due(&step, &move));
}
END_TEST

START_TEST(a_replica_that_a_crash_would_empty_does_not_take_over) {
    struct failover_step step;
    begin(&step, &(struct failover_plan){.until_ms = 0});
    links[0].figures.applied = END;
    links[0].figures.written = 0;
    ck_assert_int_eq(failover_step_look(&step, &view).action, FAILOVER_RESTS);
    links[0].figures.written = END;
    ck_assert_int_eq(failover_step_look(&step, &view).action, FAILOVER_HANDS_OVER);
}
END_TEST

START_TEST(only_the_target_that_was_named_takes_over) {
    struct failover_step step;
    begin(&step, &(struct failover_plan){.host = "10.0.0.1", .port = 2});
    links[0].figures.applied = END;
    ck_assert_int_eq(failover_step_look(&step, &view).action, FAILOVER_RESTS);
    links[1].figures.applied = END;
    ck_assert_uint_eq(failover_step_look(&step, &view).port, 2);
}
END_TEST

START_TEST(when_the_time_is_over_a_failover_is_aborted_or_forced) {
    struct failover_step step;
    struct failover_plan plan = {.host = "10.0.0.1", .port = 2, .until_ms = 10};
    begin(&step, &plan);
    view.now_ms = 9;
    ck_assert_int_eq(failover_step_look(&step, &view).action, FAILOVER_RESTS);
    view.now_ms = 10;
    ck_assert_int_eq(failover_step_look(&step, &view).action, FAILOVER_ABORTS);
    plan.is_forced = true;
    begin(&step, &plan);
    view.now_ms = 10;
    struct failover_move move = failover_step_look(&step, &view);
    ck_assert_int_eq(move.action, FAILOVER_HANDS_OVER);
    ck_assert(failover_step_may_hand_over(&move, END));
}
END_TEST

START_TEST(what_was_decided_for_an_earlier_failover_is_not_done) {
    struct failover_step step;
    struct failover_plan plan = {.until_ms = 1};
    begin(&step, &plan);
    struct failover_move move = failover_step_look(&step, &view);
    ck_assert(failover_step_is_due(&step, &move));
    step.state = FAILOVER_NONE;
    ck_assert(!failover_step_is_due(&step, &move));
    failover_step_begin(&step, &plan, true);
    ck_assert(!failover_step_is_due(&step, &move));
}
END_TEST

START_TEST(the_answer_of_the_target_ends_a_failover) {
    struct failover_step step;
    begin(&step, &(struct failover_plan){.until_ms = 0});
    step.state = FAILOVER_RUNNING;
    ck_assert_int_eq(failover_step_look(&step, &view).action, FAILOVER_RESTS);
    view.answer = FAILOVER_ACCEPTED;
    ck_assert_int_eq(failover_step_look(&step, &view).action, FAILOVER_ENDS);
    view.answer = FAILOVER_REFUSED;
    ck_assert_int_eq(failover_step_look(&step, &view).action, FAILOVER_ABORTS);
}
END_TEST

/* ---- the target ---- */

static const char *refusal_of(const struct lineage *lineage, enum replication_role role,
                              bool is_whole, const struct history *history) {
    char name[HISTORY_TEXT_BYTES];
    return failover_step_refusal(lineage, role, is_whole,
                                 span_of_string(history_format(name, history)));
}

START_TEST(a_replica_takes_over_from_the_primary_whose_history_it_has) {
    static struct lineage lineage;
    const struct history first = {.epoch = 1, .id = {1}};
    const struct history other = {.epoch = 1, .id = {2}};
    ck_assert_ptr_nonnull(refusal_of(&lineage, REPLICATION_REPLICA, true, &first));
    lineage_add(&lineage, &first, 0);
    ck_assert_ptr_null(refusal_of(&lineage, REPLICATION_REPLICA, true, &first));
    ck_assert_ptr_nonnull(refusal_of(&lineage, REPLICATION_REPLICA, false, &first));
    ck_assert_ptr_nonnull(refusal_of(&lineage, REPLICATION_REPLICA, true, &other));
    ck_assert_ptr_nonnull(refusal_of(&lineage, REPLICATION_PRIMARY, true, &first));
}
END_TEST

/* Else the old primary would serve again, beside it. */
START_TEST(a_node_that_has_taken_over_says_so_again_after_each_start) {
    static struct lineage lineage;
    const struct history old = {.epoch = 1, .id = {1}};
    const struct history own = {.epoch = 2, .id = {2}};
    const struct history started = {.epoch = 3, .id = {3}};
    lineage_add(&lineage, &old, 0);
    lineage_add(&lineage, &own, 10);
    ck_assert_ptr_null(refusal_of(&lineage, REPLICATION_PRIMARY, true, &old));
    lineage_add(&lineage, &started, 20);
    ck_assert_ptr_null(refusal_of(&lineage, REPLICATION_PRIMARY, true, &old));
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        a_primary_hands_over_to_the_first_that_has_applied_all,
        writes_go_on_until_the_target_follows_the_log,
        a_replica_that_a_crash_would_empty_does_not_take_over,
        only_the_target_that_was_named_takes_over,
        when_the_time_is_over_a_failover_is_aborted_or_forced,
        what_was_decided_for_an_earlier_failover_is_not_done,
        the_answer_of_the_target_ends_a_failover,
        a_replica_takes_over_from_the_primary_whose_history_it_has,
        a_node_that_has_taken_over_says_so_again_after_each_start,
    };
    return unit_run(unit_suite("failover_step", tests, UNIT_COUNT(tests)));
}
