/* Which values of a replica a primary takes for its own keys. */
#include "node/replication/feeding/value_step.h"

#include "tests/unit/unit.h"

#define NOW_MS 5000

static struct value_step step_make(uint32_t count) {
    struct value_step step = {.number = 6};
    value_step_begin(&step, count, NOW_MS);
    return step;
}

static struct message_value value_of(const struct value_step *step, uint32_t place) {
    return (struct message_value){.number = step->number,
                                  .place = place,
                                  .flags = MESSAGE_VALUE_LAST,
                                  .part = span_of("value", 5)};
}

START_TEST(values_are_complete_with_the_last_part_of_the_last_one) {
    struct value_step step = step_make(2);
    struct message_value value = value_of(&step, 0);
    value.flags = 0;
    ck_assert_int_eq(value_step_take(&step, &value), VALUE_IS_TAKEN);
    value.flags = MESSAGE_VALUE_LAST;
    ck_assert_int_eq(value_step_take(&step, &value), VALUE_IS_TAKEN);
    value.place = 1;
    ck_assert_int_eq(value_step_take(&step, &value), VALUE_IS_LAST);
}
END_TEST

/* Else a key would get the value of another one, or an old one. */
START_TEST(a_value_counts_for_the_key_whose_turn_it_is) {
    struct value_step step = step_make(3);
    struct message_value first = value_of(&step, 0);
    struct message_value second = value_of(&step, 1);
    ck_assert_int_eq(value_step_take(&step, &second), VALUE_IS_IGNORED);
    ck_assert_int_eq(value_step_take(&step, &first), VALUE_IS_TAKEN);
    ck_assert_int_eq(value_step_take(&step, &first), VALUE_IS_IGNORED);
    ck_assert_int_eq(value_step_take(&step, &second), VALUE_IS_TAKEN);
}
END_TEST

START_TEST(an_answer_to_an_earlier_question_is_ignored) {
    struct value_step step = step_make(1);
    struct message_value value = value_of(&step, 0);
    value_step_end(&step);
    ck_assert_int_eq(value_step_take(&step, &value), VALUE_IS_IGNORED);
    value_step_begin(&step, 1, NOW_MS);
    ck_assert_int_eq(value_step_take(&step, &value), VALUE_IS_IGNORED);
    value.number++;
    ck_assert_int_eq(value_step_take(&step, &value), VALUE_IS_LAST);
}
END_TEST

START_TEST(values_have_a_limit_together) {
    struct value_step step = step_make(3);
    struct message_value value = value_of(&step, 0);
    value.part.length = VALUE_BYTES_MAX - 1;
    ck_assert_int_eq(value_step_take(&step, &value), VALUE_IS_TAKEN);
    value.place = 1;
    value.part.length = 1;
    ck_assert_int_eq(value_step_take(&step, &value), VALUE_IS_TAKEN);
    value.place = 2;
    ck_assert_int_eq(value_step_take(&step, &value), VALUE_IS_TOO_LARGE);
}
END_TEST

START_TEST(a_replica_may_say_that_the_values_are_too_large) {
    struct value_step step = step_make(1);
    struct message_value value = value_of(&step, 0);
    value.flags = MESSAGE_VALUE_TOO_LARGE;
    ck_assert_int_eq(value_step_take(&step, &value), VALUE_IS_TOO_LARGE);
}
END_TEST

START_TEST(writes_to_the_keys_wait_for_a_bounded_time) {
    struct value_step step = step_make(1);
    ck_assert(!value_step_is_late(&step, NOW_MS + VALUE_WAIT_MS - 1));
    ck_assert(value_step_is_late(&step, NOW_MS + VALUE_WAIT_MS));
    value_step_end(&step);
    ck_assert(!value_step_is_late(&step, NOW_MS + VALUE_WAIT_MS));
}
END_TEST

/* Else they would undo what another primary wrote, or be in no log. */
START_TEST(values_are_written_by_a_primary_that_has_been_one_all_the_time) {
    const struct value_node primary = {.has_log = true};
    struct value_node node = primary;
    ck_assert(value_step_may_write(&node));
    node.has_log = false;
    ck_assert(!value_step_may_write(&node));
    node = primary;
    node.has_turned = true;
    ck_assert(!value_step_may_write(&node));
    node = primary;
    node.is_replica = true;
    ck_assert(!value_step_may_write(&node));
    node = primary;
    node.is_paused = true;
    ck_assert(!value_step_may_write(&node));
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        values_are_complete_with_the_last_part_of_the_last_one,
        a_value_counts_for_the_key_whose_turn_it_is,
        an_answer_to_an_earlier_question_is_ignored,
        values_have_a_limit_together,
        a_replica_may_say_that_the_values_are_too_large,
        writes_to_the_keys_wait_for_a_bounded_time,
        values_are_written_by_a_primary_that_has_been_one_all_the_time,
    };
    return unit_run(unit_suite("value_step", tests, UNIT_COUNT(tests)));
}
