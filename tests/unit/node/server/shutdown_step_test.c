/* What the end of a server takes, and when it is refused. */
#include "node/server/shutdown_step.h"

#include "node/config/options.h"
#include "tests/unit/unit.h"

/* More than any end takes. */
#define ACTIONS_MAX 20

/* Each action has this result until the server ends or goes on. */
static enum shutdown_action end_of(const struct shutdown_wish *wish, enum shutdown_result saved,
                                   uint32_t *saves) {
    struct shutdown_step step;
    shutdown_step_init(&step, wish);
    *saves = 0;
    for (int i = 0; i < ACTIONS_MAX; i++) {
        enum shutdown_action action = shutdown_step_next(&step);
        if (action >= SHUTDOWN_END) {
            return action;
        }
        if (action == SHUTDOWN_SAVE) {
            ck_assert(step.holds_writes);
            (*saves)++;
        }
        shutdown_step_done(&step, action, action == SHUTDOWN_SAVE ? saved : SHUTDOWN_IS_DONE);
    }
    ck_abort_msg("the server neither ends nor goes on");
}

/* The node has nothing to save, and does exactly this. */
static void expect_unsaved(const struct shutdown_wish *wish, const enum shutdown_action *actions,
                           size_t count) {
    struct shutdown_step step;
    shutdown_step_init(&step, wish);
    for (size_t i = 0; i < count; i++) {
        ck_assert_int_eq(shutdown_step_next(&step), actions[i]);
        shutdown_step_done(&step, actions[i], SHUTDOWN_IS_DONE);
    }
    ck_assert_int_eq(shutdown_step_next(&step), SHUTDOWN_END);
}

START_TEST(writes_are_held_before_the_last_snapshot) {
    uint32_t saves;
    struct shutdown_wish wish = {.has_save_rules = true, .has_timeout = true};
    ck_assert_int_eq(end_of(&wish, SHUTDOWN_IS_DONE, &saves), SHUTDOWN_END);
    ck_assert_uint_eq(saves, 1);
    wish.flags = SHUTDOWN_FLAG_NOSAVE;
    ck_assert_int_eq(end_of(&wish, SHUTDOWN_IS_DONE, &saves), SHUTDOWN_END);
    ck_assert_uint_eq(saves, 0);
}
END_TEST

/* Otherwise a replica that has all has less than the last client was told. */
START_TEST(writes_are_held_before_replicas_are_awaited) {
    const enum shutdown_action actions[] = {SHUTDOWN_HAND_OVER, SHUTDOWN_HOLD_WRITES,
                                            SHUTDOWN_AWAIT_REPLICAS};
    expect_unsaved(&(struct shutdown_wish){.has_timeout = true}, actions, UNIT_COUNT(actions));
}
END_TEST

START_TEST(replicas_are_not_awaited_without_a_timeout_or_with_now) {
    expect_unsaved(&(struct shutdown_wish){.has_timeout = false}, NULL, 0);
    expect_unsaved(&(struct shutdown_wish){.flags = SHUTDOWN_FLAG_NOW, .has_timeout = true}, NULL,
                   0);
}
END_TEST

START_TEST(a_server_that_cannot_be_saved_goes_on) {
    uint32_t saves;
    struct shutdown_wish wish = {.has_save_rules = true};
    ck_assert_int_eq(end_of(&wish, SHUTDOWN_HAS_FAILED, &saves), SHUTDOWN_REFUSE);
    ck_assert_uint_eq(saves, 1);
    wish.may_follow = true; /* The data may have turned, and stand still with the next one. */
    ck_assert_int_eq(end_of(&wish, SHUTDOWN_HAS_FAILED, &saves), SHUTDOWN_REFUSE);
    ck_assert_uint_gt(saves, 1);
    wish.flags = SHUTDOWN_FLAG_FORCE;
    ck_assert_int_eq(end_of(&wish, SHUTDOWN_HAS_FAILED, &saves), SHUTDOWN_END_UNSAVED);
}
END_TEST

START_TEST(a_half_copied_replica_has_nothing_to_save) {
    uint32_t saves;
    struct shutdown_wish wish = {.flags = SHUTDOWN_FLAG_SAVE};
    ck_assert_int_eq(end_of(&wish, SHUTDOWN_IS_PARTIAL, &saves), SHUTDOWN_END);
}
END_TEST

START_TEST(only_shutdown_save_wants_an_rdb_file) {
    uint32_t saves;
    struct shutdown_wish wish = {.has_save_rules = true};
    ck_assert_int_eq(end_of(&wish, SHUTDOWN_LACKS_RDB, &saves), SHUTDOWN_END);
    wish.flags = SHUTDOWN_FLAG_SAVE;
    ck_assert_int_eq(end_of(&wish, SHUTDOWN_LACKS_RDB, &saves), SHUTDOWN_REFUSE);
}
END_TEST

START_TEST(an_end_that_is_called_off_saves_nothing) {
    struct shutdown_step step;
    shutdown_step_init(&step, &(struct shutdown_wish){.has_save_rules = true, .has_timeout = true});
    ck_assert_int_eq(shutdown_step_next(&step), SHUTDOWN_HAND_OVER);
    shutdown_step_done(&step, SHUTDOWN_HAND_OVER, SHUTDOWN_IS_DONE);
    ck_assert_int_eq(shutdown_step_next(&step), SHUTDOWN_HOLD_WRITES);
    shutdown_step_done(&step, SHUTDOWN_HOLD_WRITES, SHUTDOWN_IS_DONE);
    ck_assert_int_eq(shutdown_step_next(&step), SHUTDOWN_AWAIT_REPLICAS);
    shutdown_step_done(&step, SHUTDOWN_AWAIT_REPLICAS, SHUTDOWN_IS_CALLED_OFF);
    ck_assert_int_eq(shutdown_step_next(&step), SHUTDOWN_ABORT);
}
END_TEST

START_TEST(a_replica_that_loses_nothing_needs_no_snapshot_except_for_shutdown_save) {
    uint32_t saves;
    struct shutdown_wish wish = {.has_save_rules = true, .may_follow = true};
    ck_assert_int_eq(end_of(&wish, SHUTDOWN_IS_REDUNDANT, &saves), SHUTDOWN_END);
    ck_assert_uint_eq(saves, 1);
    wish.flags = SHUTDOWN_FLAG_SAVE;
    ck_assert_int_eq(end_of(&wish, SHUTDOWN_IS_REDUNDANT, &saves), SHUTDOWN_REFUSE);
}
END_TEST

START_TEST(only_a_replica_whose_data_has_another_copy_loses_nothing) {
    struct shutdown_copies copies = {.is_replica = true};
    ck_assert(!shutdown_step_loses_nothing(&copies));
    copies.has_wal = true;
    ck_assert(shutdown_step_loses_nothing(&copies));
    copies = (struct shutdown_copies){.is_replica = true, .is_linked = true};
    ck_assert(shutdown_step_loses_nothing(&copies));
    copies.is_writable = true;
    ck_assert(!shutdown_step_loses_nothing(&copies));
    copies = (struct shutdown_copies){.has_wal = true, .is_linked = true};
    ck_assert(!shutdown_step_loses_nothing(&copies));
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        writes_are_held_before_the_last_snapshot,
        writes_are_held_before_replicas_are_awaited,
        replicas_are_not_awaited_without_a_timeout_or_with_now,
        a_server_that_cannot_be_saved_goes_on,
        a_half_copied_replica_has_nothing_to_save,
        only_shutdown_save_wants_an_rdb_file,
        an_end_that_is_called_off_saves_nothing,
        a_replica_that_loses_nothing_needs_no_snapshot_except_for_shutdown_save,
        only_a_replica_whose_data_has_another_copy_loses_nothing,
    };
    return unit_run(unit_suite("shutdown_step", tests, UNIT_COUNT(tests)));
}
