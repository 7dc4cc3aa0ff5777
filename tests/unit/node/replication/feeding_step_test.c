/* When a replica is given the node's data, and why its link ends. */
#include "node/replication/feeding/feeding_step.h"

#include "tests/unit/unit.h"

#define TIMEOUT_MS 100

static const struct feeding_wait began = {
    .began_ms = 1000, .now_ms = 1000, .timeout_ms = TIMEOUT_MS};
static const struct feeding_source ready = {.has_log = true, .is_whole = true};

/* ---- before it is fed ---- */

/* Else its replicas would take a part of the data for all of it. */
START_TEST(a_node_feeds_replicas_once_it_has_a_log_and_all_data) {
    struct feeding_source source = ready;
    ck_assert_int_eq(feeding_step_begin(&began, &source).action, FEEDING_GOES_ON);
    source.has_log = false;
    ck_assert_int_eq(feeding_step_begin(&began, &source).action, FEEDING_WAITS);
    source = ready;
    source.is_whole = false;
    ck_assert_int_eq(feeding_step_begin(&began, &source).action, FEEDING_WAITS);
}
END_TEST

START_TEST(a_replica_whose_own_link_is_down_feeds_nobody) {
    struct feeding_source source = ready;
    source.is_cut_off = true;
    ck_assert_int_eq(feeding_step_begin(&began, &source).action, FEEDING_WAITS);
}
END_TEST

START_TEST(a_link_that_waits_ends_with_its_replica_or_after_the_timeout) {
    const struct feeding_source none = {.has_log = false};
    struct feeding_wait wait = began;
    wait.has_left = true;
    struct feeding_move move = feeding_step_begin(&wait, &none);
    ck_assert_int_eq(move.action, FEEDING_ENDS);
    ck_assert_ptr_nonnull(move.reason);
    wait.has_left = false;
    wait.now_ms = wait.began_ms + TIMEOUT_MS;
    ck_assert_int_eq(feeding_step_begin(&wait, &none).action, FEEDING_WAITS);
    wait.now_ms++;
    move = feeding_step_begin(&wait, &none);
    ck_assert_int_eq(move.action, FEEDING_ENDS);
    ck_assert_ptr_nonnull(move.reason);
    move = feeding_step_begin(&wait, &ready);
    ck_assert_int_eq(move.action, FEEDING_GOES_ON);
    ck_assert_ptr_null(move.reason);
}
END_TEST

/* Else both nodes would be primaries, if the old one has thought better of it. */
START_TEST(a_node_takes_over_only_from_a_primary_that_goes_on_with_the_link) {
    struct feeding_wait wait = began;
    ck_assert_int_eq(feeding_step_take_over(&wait).action, FEEDING_WAITS);
    wait.has_spoken = true;
    struct feeding_move move = feeding_step_take_over(&wait);
    ck_assert_int_eq(move.action, FEEDING_GOES_ON);
    ck_assert_ptr_null(move.reason);
    wait.has_left = true;
    move = feeding_step_take_over(&wait);
    ck_assert_int_eq(move.action, FEEDING_ENDS);
    ck_assert_ptr_nonnull(move.reason);
}
END_TEST

START_TEST(a_primary_that_begins_a_hand_over_and_is_silent_is_given_up) {
    struct feeding_wait wait = began;
    wait.now_ms = wait.began_ms + TIMEOUT_MS;
    ck_assert_int_eq(feeding_step_take_over(&wait).action, FEEDING_WAITS);
    wait.now_ms++;
    struct feeding_move move = feeding_step_take_over(&wait);
    ck_assert_int_eq(move.action, FEEDING_ENDS);
    ck_assert_ptr_nonnull(move.reason);
}
END_TEST

/* ---- while it is fed ---- */

/* A replica that was just heard, in the middle of a log in memory. */
static struct feeding_link link_make(void) {
    return (struct feeding_link){
        .stage = FEED_LOG,
        .is_of_log = true,
        .is_memory = true,
        .log_from = 500,
        .sent = 500,
        .heard_ms = 1000,
        .moved_ms = 1000,
        .now_ms = 1000,
        .timeout_ms = TIMEOUT_MS,
    };
}

/* Else a replica would get the end of one log and the beginning of another. */
START_TEST(a_link_ends_with_the_log_that_it_is_fed_from) {
    struct feeding_link link = link_make();
    ck_assert_ptr_null(feeding_step_end(&link));
    link.is_of_log = false;
    ck_assert_ptr_nonnull(feeding_step_end(&link));
}
END_TEST

START_TEST(a_link_ends_when_the_log_no_longer_has_what_is_next) {
    struct feeding_link link = link_make();
    link.log_from++;
    ck_assert_ptr_nonnull(feeding_step_lacks_log(&link));
    ck_assert_ptr_nonnull(feeding_step_end(&link));
    link.stage = FEED_IMAGES; /* The log follows them. */
    ck_assert_ptr_nonnull(feeding_step_end(&link));
    link.is_memory = false;
    ck_assert_ptr_nonnull(feeding_step_end(&link));
}
END_TEST

START_TEST(a_link_without_a_place_in_the_log_needs_none_of_it) {
    static const enum feed_stage stages[] = {FEED_HELLO, FEED_WANT, FEED_ENDED};
    struct feeding_link link = link_make();
    link.sent = 0;
    for (size_t i = 0; i < UNIT_COUNT(stages); i++) {
        link.stage = stages[i];
        ck_assert_ptr_null(feeding_step_lacks_log(&link));
    }
}
END_TEST

START_TEST(a_link_to_a_silent_replica_ends) {
    struct feeding_link link = link_make();
    link.now_ms = link.heard_ms + TIMEOUT_MS;
    ck_assert_ptr_null(feeding_step_end(&link));
    link.now_ms++;
    ck_assert_ptr_nonnull(feeding_step_end(&link));
}
END_TEST

START_TEST(a_replica_that_takes_no_images_holds_up_clients_only_for_a_while) {
    struct feeding_link link = link_make();
    link.is_awaited = true;
    link.now_ms = link.moved_ms + FEEDING_STALL_MS;
    link.heard_ms = link.now_ms;
    ck_assert_ptr_null(feeding_step_end(&link));
    link.now_ms++;
    ck_assert_ptr_nonnull(feeding_step_end(&link));
    link.is_awaited = false;
    ck_assert_ptr_null(feeding_step_end(&link));
}
END_TEST

/* Its disk may be full for long. */
START_TEST(a_replica_that_takes_no_log_uses_up_the_room_for_it_only_for_a_while) {
    struct feeding_link link = link_make();
    link.is_memory = false;
    link.is_short = true;
    link.needs_ms = link.moved_ms;
    link.now_ms = link.moved_ms + FEEDING_STALL_MS;
    link.heard_ms = link.now_ms;
    ck_assert_ptr_null(feeding_step_end(&link));
    link.now_ms++;
    ck_assert_ptr_nonnull(feeding_step_end(&link));
    link.is_short = false;
    ck_assert_ptr_null(feeding_step_end(&link));
    link.is_short = true;
    link.needs_ms = link.now_ms; /* It has all of the log. */
    ck_assert_ptr_null(feeding_step_end(&link));
    link.needs_ms = 0;
    link.moved_ms = link.now_ms; /* It takes images. */
    ck_assert_ptr_null(feeding_step_end(&link));
}
END_TEST

/* ---- behind it ---- */

START_TEST(the_log_is_kept_for_a_replica_that_may_come_back) {
    const struct feeding_past replica = {.is_known = true, .is_node = true, .needs = 100};
    struct feeding_past past = replica;
    ck_assert(feeding_step_keeps_log(&past));
    past.is_known = false;
    ck_assert(!feeding_step_keeps_log(&past));
    past = replica;
    past.is_node = false;
    ck_assert(!feeding_step_keeps_log(&past));
    past = replica;
    past.needs = UINT64_MAX;
    ck_assert(!feeding_step_keeps_log(&past));
}
END_TEST

START_TEST(replicas_are_expected_for_as_long_as_the_backlog_may_last) {
    struct feeding_backlog backlog = {.since_ms = 1000, .now_ms = 1100, .ttl_ms = 100};
    ck_assert(!feeding_step_is_deserted(&backlog));
    backlog.now_ms++;
    ck_assert(feeding_step_is_deserted(&backlog));
    backlog.ttl_ms = 0;
    ck_assert(!feeding_step_is_deserted(&backlog));
}
END_TEST

START_TEST(a_replica_that_is_ahead_of_its_head_waits_unless_it_has_diverged) {
    static struct lineage own;
    static struct lineage theirs;
    lineage_add(&own, &(struct history){.epoch = 1}, 0);
    theirs = own;
    struct feeding_chain chain = {
        .own = {&own, 100}, .replica = {&theirs, 200}, .primary_end = 300};
    ck_assert(feeding_step_is_ahead(&chain));
    chain.own.end = 200;
    ck_assert(!feeding_step_is_ahead(&chain));
    lineage_add(&theirs, &(struct history){.epoch = 2}, 200);
    ck_assert(feeding_step_is_ahead(&chain));
    lineage_add(&own, &(struct history){.epoch = 3}, 200);
    ck_assert(!feeding_step_is_ahead(&chain));
    /* Without a common history, only the primary's offset tells. */
    theirs.count = 0;
    lineage_add(&theirs, &(struct history){.epoch = 4}, 250);
    chain.replica.end = 300;
    ck_assert(feeding_step_is_ahead(&chain));
    chain.replica.end = 301;
    ck_assert(!feeding_step_is_ahead(&chain));
}
END_TEST

START_TEST(a_head_waits_for_the_failover_candidates_for_a_limited_time) {
    struct feeding_hold hold = {.released = 0};
    struct feeding_offsets offsets = {.end = 100, .kept = 50};
    ck_assert_uint_eq(feeding_step_release(&hold, offsets, 1), 50);
    offsets = (struct feeding_offsets){.end = 200, .kept = 0};
    ck_assert_uint_eq(feeding_step_release(&hold, offsets, FEEDING_HOLD_MS), 50);
    ck_assert_uint_eq(feeding_step_release(&hold, offsets, FEEDING_HOLD_MS + 1), 100);
    offsets.kept = UINT64_MAX;
    ck_assert_uint_eq(feeding_step_release(&hold, offsets, FEEDING_HOLD_MS + 1), 200);
}
END_TEST

START_TEST(a_remote_copy_loses_its_link_earlier_than_a_local_replica) {
    struct feeding_link links[] = {
        {.now_ms = FEEDING_REMOTE_SILENCE_MS + 1},
        {.now_ms = FEEDING_REMOTE_STALL_MS + 1, .is_awaited = true},
    };
    for (size_t i = 0; i < UNIT_COUNT(links); i++) {
        links[i].stage = FEED_IMAGES;
        links[i].is_of_log = true;
        links[i].timeout_ms = 60000;
        ck_assert_ptr_null(feeding_step_end(&links[i]));
        links[i].is_remote_copy = true;
        ck_assert_ptr_nonnull(feeding_step_end(&links[i]));
    }
}
END_TEST

START_TEST(an_exhausted_replica_skips_the_log_after_deletions_and_in_its_turn) {
    const struct feeding_space due = {.replica = {.level = SPACE_EXHAUSTED, .data_bytes = 800},
                                      .data_bytes = 699};
    struct feeding_space space = due;
    ck_assert(feeding_step_skips_log(&space));
    space.data_bytes++;
    ck_assert(!feeding_step_skips_log(&space));
    space = due;
    space.replica.level = SPACE_SHORT;
    ck_assert(!feeding_step_skips_log(&space));
    space = due;
    space.is_other_resyncing = true;
    ck_assert(!feeding_step_skips_log(&space));
}
END_TEST

START_TEST(a_sync_that_cannot_finish_does_not_delay_other_replicas) {
    struct feed_figures figures = {.mode = PLAN_CHANGED};
    ck_assert(feeding_step_is_resyncing(FEED_IMAGES, &figures));
    figures.space.level = SPACE_EXHAUSTED;
    ck_assert(feeding_step_is_resyncing(FEED_WANT, &figures));
    ck_assert(!feeding_step_is_resyncing(FEED_LOG, &figures));
    figures = (struct feed_figures){.mode = PLAN_RESET, .applied = 1};
    ck_assert(feeding_step_is_resyncing(FEED_LOG, &figures)); /* Its data is only in memory. */
    figures.written = 1;
    ck_assert(!feeding_step_is_resyncing(FEED_LOG, &figures));
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        a_node_feeds_replicas_once_it_has_a_log_and_all_data,
        a_replica_whose_own_link_is_down_feeds_nobody,
        a_link_that_waits_ends_with_its_replica_or_after_the_timeout,
        a_node_takes_over_only_from_a_primary_that_goes_on_with_the_link,
        a_primary_that_begins_a_hand_over_and_is_silent_is_given_up,
        a_link_ends_with_the_log_that_it_is_fed_from,
        a_link_ends_when_the_log_no_longer_has_what_is_next,
        a_link_without_a_place_in_the_log_needs_none_of_it,
        a_link_to_a_silent_replica_ends,
        a_replica_that_takes_no_images_holds_up_clients_only_for_a_while,
        a_replica_that_takes_no_log_uses_up_the_room_for_it_only_for_a_while,
        the_log_is_kept_for_a_replica_that_may_come_back,
        replicas_are_expected_for_as_long_as_the_backlog_may_last,
        a_replica_that_is_ahead_of_its_head_waits_unless_it_has_diverged,
        a_head_waits_for_the_failover_candidates_for_a_limited_time,
        a_remote_copy_loses_its_link_earlier_than_a_local_replica,
        an_exhausted_replica_skips_the_log_after_deletions_and_in_its_turn,
        a_sync_that_cannot_finish_does_not_delay_other_replicas,
    };
    return unit_run(unit_suite("feeding_step", tests, UNIT_COUNT(tests)));
}
