/* Messages of a primary and its replica when their copies differ. */
#include "tests/unit/core/replication/linked.h"

static struct slot_set slot_7(void) {
    struct slot_set slots = {0};
    slot_set_add(&slots, 7);
    return slots;
}

START_TEST(a_replica_keeps_a_slot_that_differs_until_its_image_is_whole) {
    const struct slot_set slots = slot_7();
    for (int is_outvoted = 0; is_outvoted < 2; is_outvoted++) {
        struct fixture fixture;
        fixture_begin(&fixture, 1000, false);
        fixture.keeps_differing = true;
        link_up(&fixture, 1000);
        feed_heal(fixture.feed, &slots, is_outvoted);
        link_up(&fixture, 1000);
        ck_assert_mem_eq(&fixture.differing, &slots, sizeof(slots));
        ck_assert_int_eq(fixture.is_outvoted, is_outvoted);
        ck_assert_uint_eq(fixture.awaited, 0);
        ck_assert_uint_eq(figures_of(&fixture).healed, 1);
        ck_assert_uint_eq(figures_of(&fixture).images, 1);
        fixture_end(&fixture);
    }
}
END_TEST

START_TEST(a_slot_that_differs_and_cannot_be_kept_is_missing_until_its_image_came) {
    const struct slot_set slots = slot_7();
    struct fixture fixture;
    fixture_begin(&fixture, 1000, false);
    link_up(&fixture, 1000);
    feed_heal(fixture.feed, &slots, true);
    link_up(&fixture, 1000);
    ck_assert_uint_eq(fixture.awaited, 1);
    ck_assert(slot_set_is_empty(&fixture.slots->missing));
    fixture_end(&fixture);
}
END_TEST

START_TEST(a_replica_is_asked_for_values_as_of_a_place_in_the_log) {
    struct fixture fixture;
    fixture_begin(&fixture, 1000, false);
    link_up(&fixture, 1000);
    append(&fixture);
    append(&fixture);
    const struct message_fetch fetch = {.number = 9, .rows = span_of_string("rows")};
    /* The last fetch counts. */
    feed_fetch(fixture.feed, &(struct message_fetch){.number = 8}, 0);
    feed_fetch(fixture.feed, &fetch, redis_log_end(&fixture.log));
    link_up(&fixture, 1000);
    ck_assert_uint_eq(fixture.fetches, 1);
    ck_assert_uint_eq(fixture.fetched, 9);
    ck_assert_uint_eq(fixture.fetched_at, 2);
    follower_value(fixture.follower, &(struct message_value){.number = 9,
                                                             .flags = MESSAGE_VALUE_LAST,
                                                             .part = span_of_string("a value")});
    link_up(&fixture, 1000);
    ck_assert_uint_eq(fixture.answered, 9);
    fixture_end(&fixture);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        a_replica_keeps_a_slot_that_differs_until_its_image_is_whole,
        a_slot_that_differs_and_cannot_be_kept_is_missing_until_its_image_came,
        a_replica_is_asked_for_values_as_of_a_place_in_the_log,
    };
    return unit_run(unit_suite("differing", tests, UNIT_COUNT(tests)));
}
