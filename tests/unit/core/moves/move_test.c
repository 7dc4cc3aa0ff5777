#include "core/moves/move_message.h"

#include "tests/unit/core/moves/sides.h"

#define PATIENCE_MS MOVE_PATIENCE_MS_MIN

static void await_end(enum map_move_state state) {
    AWAIT(sides.source == NULL && sides.target == NULL);
    ck_assert_int_eq(the_move()->state, state);
    ck_assert_uint_eq(map_slot_owner(maps.map, MOVED_SLOTS - 1),
                      maps_find(state == MAP_MOVE_COMPLETED ? 'b' : 'a'));
}

static void await_retry(const char *error) {
    AWAIT(the_move()->attempt == 1);
    ck_assert_str_eq(the_move()->error, error);
}

static void cancel(void) {
    struct map_change change = {.kind = MAP_MOVE_CANCEL};
    memcpy(change.move.id, sides.id, MAP_ID_BYTES);
    ck_assert(maps_apply(change));
}

/* ---- without faults ---- */

START_TEST(light_slots_move_in_one_batch) {
    await_end(MAP_MOVE_COMPLETED);
    ck_assert_uint_eq(sides.taker.batches, 1);
    ck_assert_uint_eq(sides.taker.hash, sides.giver.hash);
    ck_assert_uint_eq(the_move()->bytes, 3000);
    ck_assert_uint_eq(the_move()->attempt, 0);
    ck_assert_uint_gt(the_move()->hold_us_max, 0);
}
END_TEST

START_TEST(batch_is_bounded_by_bytes) {
    sides.slot_bytes = MOVE_BATCH_BYTES / 2;
    await_end(MAP_MOVE_COMPLETED);
    ck_assert_uint_eq(sides.taker.batches, MOVED_SLOTS / 2);
    ck_assert_uint_eq(the_move()->attempt, 0);
}
END_TEST

START_TEST(batch_grows_with_the_snapshot_of_the_target) {
    sides.slot_bytes = MOVE_BATCH_BYTES;
    sides.snapshot_bytes = MOVE_BATCH_BYTES * MOVED_SLOTS * MOVE_SNAPSHOT_DIVISOR;
    await_end(MAP_MOVE_COMPLETED);
    ck_assert_uint_eq(sides.taker.batches, 1);
}
END_TEST

START_TEST(large_batch_shrinks_after_a_failure) {
    sides.slot_bytes = MOVE_BATCH_BYTES;
    sides.snapshot_bytes = MOVE_BATCH_BYTES * MOVED_SLOTS * MOVE_SNAPSHOT_DIVISOR;
    sides.giver.failure.error = "The backlog is too small";
    await_retry(sides.giver.failure.error);
    sides.giver.failure.error = NULL;
    sides.giver.batches = 0;
    await_end(MAP_MOVE_COMPLETED);
    ck_assert_uint_eq(sides.giver.batches, 3);
}
END_TEST

START_TEST(long_snapshot_delays_the_cutover_but_no_write) {
    sides.snapshot_bytes = 1000 * MOVE_BATCH_BYTES;
    sides.awaits_snapshot = true;
    sides.lag_bytes = 2 * MOVE_LAG_BYTES;
    pass_ms(UINT64_C(50) * PATIENCE_MS);
    ck_assert_int_eq(sides.giver.strongest_hold, MOVE_HOLD_NONE);
    sides.awaits_snapshot = false;
    await_end(MAP_MOVE_COMPLETED);
    ck_assert_uint_eq(the_move()->attempt, 0);
}
END_TEST

START_TEST(batch_is_retried_if_the_source_was_not_told_of_its_snapshot) {
    sides.awaits_snapshot = true;
    pass_ms(1000);
    sides.snapshot_bytes = 1;
    await_retry(MOVE_NEEDS_SNAPSHOT);
    sides.awaits_snapshot = false;
    await_end(MAP_MOVE_COMPLETED);
}
END_TEST

START_TEST(slot_larger_than_a_batch_moves_alone) {
    sides.slot_bytes = 10 * MOVE_BATCH_BYTES;
    await_end(MAP_MOVE_COMPLETED);
    ck_assert_uint_eq(sides.taker.batches, MOVED_SLOTS);
}
END_TEST

START_TEST(payload_larger_than_the_window_arrives_whole) {
    sides.payload_bytes = MOVE_WINDOW_BYTES + 1;
    sides.images = 2;
    await_end(MAP_MOVE_COMPLETED);
    ck_assert_uint_eq(sides.taker.hash, sides.giver.hash);
}
END_TEST

START_TEST(source_sends_no_more_than_the_window) {
    sides.payload_bytes = MOVE_WINDOW_BYTES / 8;
    sides.images = 10;
    sides.is_stuck = true;
    pass_ms(1000);
    ck_assert_uint_eq(sides.giver.bytes, MOVE_WINDOW_BYTES);
    sides.is_stuck = false;
    await_end(MAP_MOVE_COMPLETED);
}
END_TEST

START_TEST(waiting_for_the_sources_data_costs_no_attempt) {
    sides.is_busy = true;
    pass_ms(3 * PATIENCE_MS);
    sides.is_busy = false;
    await_end(MAP_MOVE_COMPLETED);
    ck_assert_uint_eq(the_move()->attempt, 0);
}
END_TEST

/* ---- holds ---- */

START_TEST(nothing_is_held_before_the_digests_agree) {
    sides.delays_digest = true;
    sides.lag_bytes = 2 * MOVE_LAG_BYTES;
    pass_ms(3 * PATIENCE_MS);
    ck_assert_int_eq(sides.giver.strongest_hold, MOVE_HOLD_NONE);
    sides.delays_digest = false;
    sides.digest_error = 1;
    await_retry("The target's copy of the slots differs from the source's");
    ck_assert_int_eq(sides.giver.strongest_hold, MOVE_HOLD_NONE);
}
END_TEST

START_TEST(nothing_is_held_while_a_replica_of_the_target_lags) {
    sides.is_unkept = true;
    await_retry("The slot migration has stalled on the target shard");
    ck_assert_int_eq(sides.giver.strongest_hold, MOVE_HOLD_NONE);
}
END_TEST

START_TEST(writers_are_not_slowed_while_the_lag_shrinks) {
    for (sides.lag_bytes = 100 * MOVE_LAG_BYTES; sides.lag_bytes > MOVE_LAG_BYTES;) {
        pass_ms(100);
        sides.lag_bytes -= MOVE_LAG_BYTES;
    }
    ck_assert_int_eq(sides.giver.strongest_hold, MOVE_HOLD_NONE);
    await_end(MAP_MOVE_COMPLETED);
}
END_TEST

START_TEST(lag_that_never_shrinks_slows_writers_and_then_holds_them) {
    sides.lag_bytes = 2 * MOVE_LAG_BYTES;
    AWAIT(sides.giver.hold != MOVE_HOLD_NONE);
    ck_assert_int_eq(sides.giver.hold, MOVE_HOLD_SLOW);
    await_end(MAP_MOVE_COMPLETED);
    ck_assert_uint_eq(the_move()->attempt, 0);
}
END_TEST

START_TEST(hold_without_progress_is_given_up_and_the_copy_is_kept) {
    sides.delays_digest = true;
    pass_ms(100);
    sides.delays_digest = false;
    sides.is_unkept = true;
    AWAIT(sides.taker.hold == MOVE_HOLD_ALL);
    pass_ms(2 * MOVE_HOLD_MS);
    ck_assert(sides.giver.hold == MOVE_HOLD_NONE && sides.taker.hold == MOVE_HOLD_NONE);
    sides.is_unkept = false;
    await_end(MAP_MOVE_COMPLETED);
    ck_assert_uint_eq(sides.taker.batches, 1);
}
END_TEST

START_TEST(ready_that_crosses_a_resume_commits_nothing) {
    AWAIT(sides.giver.hold == MOVE_HOLD_WRITES);
    ck_assert_int_eq(move_target_stage(sides.target), MOVE_TARGET_READY);
    struct buffer late = sides.taker.out;
    sides.taker.out = BUFFER_EMPTY;
    AWAIT(sides.giver.hold == MOVE_HOLD_NONE);
    sides.taker.is_frozen = true;
    turn();
    ck_assert_int_eq(source_stage(), MOVE_SOURCE_ENDING);
    move_source_receive(sides.source, buffer_span(&late));
    turn();
    ck_assert_int_eq(source_stage(), MOVE_SOURCE_ENDING);
    buffer_free(&late);
}
END_TEST

START_TEST(both_sides_hold_until_their_own_map_shows_the_commit) {
    AWAIT(source_stage() == MOVE_SOURCE_COMMITTING);
    sides.giver.misses_maps = true;
    sides.taker.misses_maps = true;
    side_hang_up(NULL);
    pass_ms(3 * PATIENCE_MS);
    ck_assert_int_eq(the_move()->state, MAP_MOVE_COMPLETED);
    ck_assert(sides.giver.hold == MOVE_HOLD_ALL && sides.taker.hold == MOVE_HOLD_ALL);
    sides.giver.misses_maps = false;
    sides.taker.misses_maps = false;
    await_end(MAP_MOVE_COMPLETED);
}
END_TEST

START_TEST(commit_without_an_outcome_is_fenced_by_a_retry) {
    AWAIT(source_stage() == MOVE_SOURCE_COMMITTING);
    struct map_change commit = sides.giver.proposal;
    sides.giver.proposes = false;
    await_retry("The cluster did not commit the change of slot ownership");
    ck_assert(sides.giver.hold == MOVE_HOLD_NONE && sides.taker.hold == MOVE_HOLD_NONE);
    ck_assert(!maps_apply(commit));
    await_end(MAP_MOVE_COMPLETED);
}
END_TEST

START_TEST(ready_target_whose_source_is_silent_proposes_a_retry) {
    AWAIT(sides.taker.hold == MOVE_HOLD_ALL);
    sides.giver.is_frozen = true;
    await_retry("The source is not responding");
    ck_assert_ptr_null(sides.target);
}
END_TEST

START_TEST(ready_target_takes_no_batch_from_another_link) {
    AWAIT(source_stage() == MOVE_SOURCE_COMMITTING);
    sides.has_no_leader = true;
    side_hang_up(NULL);
    sides.giver.is_frozen = true;
    link_begin();
    struct move_message hello = {.kind = MOVE_HELLO, .fence = move_fence_of(maps.map, the_move())};
    memcpy(hello.id, sides.id, MAP_ID_BYTES);
    move_message_write(&sides.giver.out, LINK_SEED, &hello);
    turn();
    struct move_message batch = {.kind = MOVE_BATCH,
                                 .bytes = span_of(the_move()->left.bits, SLOT_SET_BYTES)};
    move_message_write(&sides.giver.out, LINK_SEED, &batch);
    turn();
    ck_assert_uint_eq(sides.taker.batches, 1);
    ck_assert_int_eq(sides.taker.hold, MOVE_HOLD_ALL);
}
END_TEST

/* ---- the target's conditions ---- */

START_TEST(target_refuses_slots_that_are_not_left_in_the_move) {
    sides.is_busy = true;
    AWAIT(sides.target != NULL && move_target_stage(sides.target) == MOVE_TARGET_FREE);
    struct slot_set own = the_move()->left;
    slot_set_add(&own, SLOTS - 1);
    struct move_message batch = {.kind = MOVE_BATCH, .bytes = span_of(own.bits, SLOT_SET_BYTES)};
    move_message_write(&sides.giver.out, LINK_SEED, &batch);
    await_retry("The source sent an unexpected message");
    ck_assert_uint_eq(sides.taker.batches, 0);
}
END_TEST

START_TEST(target_takes_nothing_before_all_nodes_know_it) {
    sides.is_unknown = true;
    await_retry("Some cluster nodes have not learned about the target node yet");
    ck_assert_uint_eq(sides.taker.batches, 0);
    sides.is_unknown = false;
    await_end(MAP_MOVE_COMPLETED);
}
END_TEST

#define STANDBY_IS_BEHIND                                                                          \
    "The standby site is not following the target shard. Restore it, or run tarn-cluster site "    \
    "detach"

static void add_standby_site(void) {
    struct map_change changes[] = {maps_node_add('d'), maps_change(MAP_NODE_SITE, 'd'),
                                   maps_pair(MAP_REPLICATE, 'd', 'b', 0)};
    changes[1].flag = true;
    map_site_name_set(changes[1].site, span_of_string("west"));
    ck_assert(maps_apply_all(changes, UNIT_COUNT(changes)));
    sides.standby = STANDBY_PROGRESS_NONE;
    sides.position = 100;
}

START_TEST(target_takes_nothing_before_the_standby_site_knows_of_the_move) {
    add_standby_site();
    sides.standby.map_index = 1;
    await_retry(STANDBY_IS_BEHIND);
    ck_assert_uint_eq(sides.taker.batches, 0);
    sides.standby.map_index = maps.map->index;
    await_end(MAP_MOVE_COMPLETED);
}
END_TEST

START_TEST(standby_site_without_the_batch_stops_the_move_but_no_writer) {
    add_standby_site();
    sides.standby.synced = sides.position - 1;
    sides.payload_bytes = MOVE_LAG_BYTES;
    await_retry(STANDBY_IS_BEHIND);
    ck_assert_int_eq(sides.giver.strongest_hold, MOVE_HOLD_NONE);
    sides.standby.synced = sides.position + 1;
    await_end(MAP_MOVE_COMPLETED);
}
END_TEST

START_TEST(standby_site_that_misses_the_last_writes_causes_only_short_holds) {
    add_standby_site();
    sides.standby.synced = sides.position;
    await_retry("Timed out waiting for the target to apply the final writes");
    ck_assert_uint_lt(the_move()->hold_us_max, UINT64_C(5000) * MOVE_HOLD_MS);
}
END_TEST

START_TEST(target_whose_map_is_late_costs_no_attempt) {
    sides.taker.misses_maps = true;
    pass_ms(1000);
    ck_assert_uint_eq(sides.taker.batches, 0);
    sides.taker.misses_maps = false;
    await_end(MAP_MOVE_COMPLETED);
    ck_assert_uint_eq(the_move()->attempt, 0);
}
END_TEST

START_TEST(target_that_does_not_act_as_a_primary_takes_nothing) {
    sides.taker.is_no_primary = true;
    await_retry("The target is not currently the primary of its shard");
    ck_assert_uint_eq(sides.taker.batches, 0);
}
END_TEST

/* ---- ends ---- */

START_TEST(move_to_an_absent_target_fails_after_about_a_minute) {
    sides.refuses_links = true;
    pass_ms(9 * PATIENCE_MS);
    ck_assert_int_eq(the_move()->state, MAP_MOVE_RUNNING);
    await_end(MAP_MOVE_FAILED);
    ck_assert_str_eq(the_move()->error, "The target is not responding: Connection refused");
}
END_TEST

START_TEST(source_whose_data_never_begins_gives_the_attempt_up) {
    sides.is_busy = true;
    await_retry("The source cannot start copying the slots");
}
END_TEST

START_TEST(final_failure_of_the_target_ends_the_move_at_once) {
    sides.taker.failure = (struct move_failure){.error = "No memory", .is_final = true};
    await_end(MAP_MOVE_FAILED);
    ck_assert_str_eq(the_move()->error, "No memory");
    ck_assert_uint_eq(sides.taker.batches, 1);
}
END_TEST

START_TEST(failure_of_the_sources_data_begins_the_batch_anew) {
    sides.giver.failure.error = "The source was flushed";
    await_retry("The source was flushed");
    sides.giver.failure.error = NULL;
    await_end(MAP_MOVE_COMPLETED);
}
END_TEST

START_TEST(broken_link_begins_the_batch_anew) {
    AWAIT(sides.giver.hold == MOVE_HOLD_WRITES);
    side_hang_up(NULL);
    await_retry("The connection to the target was lost: Connection reset by peer");
    await_end(MAP_MOVE_COMPLETED);
    ck_assert_uint_eq(sides.taker.batches, 2);
}
END_TEST

START_TEST(damaged_bytes_begin_the_batch_anew) {
    AWAIT(sides.taker.is_open);
    buffer_append_string(&sides.giver.out, "These bytes are no message");
    await_retry("The source sent a corrupt message");
    await_end(MAP_MOVE_COMPLETED);
}
END_TEST

START_TEST(cancel_releases_both_sides) {
    AWAIT(source_stage() == MOVE_SOURCE_COMMITTING);
    cancel();
    await_end(MAP_MOVE_CANCELLED);
}
END_TEST

START_TEST(failover_of_the_source_releases_both_sides) {
    AWAIT(source_stage() == MOVE_SOURCE_COMMITTING);
    struct map_change promote = maps_change(MAP_PROMOTE, 'c');
    promote.epoch = maps_epoch('c');
    ck_assert(maps_apply(promote));
    AWAIT(sides.source == NULL && sides.target == NULL);
    ck_assert_uint_eq(slot_set_count(&the_move()->left), MOVED_SLOTS);
}
END_TEST

/* ---- transactions over shards ---- */

START_TEST(pinned_batch_is_not_handed_over_and_its_writers_mostly_run) {
    unsigned held_turns = 0;
    unsigned turns = 0;
    sides.is_pinned = true;
    for (; turns < 60000 / TURN_MS; turns++) {
        turn();
        held_turns += sides.giver.hold >= MOVE_HOLD_WRITES;
    }
    ck_assert_int_eq(sides.taker.strongest_hold, MOVE_HOLD_NONE);
    ck_assert(held_turns > 0 && held_turns < turns / 3);
    sides.is_pinned = false;
    await_end(MAP_MOVE_COMPLETED);
    ck_assert_uint_eq(the_move()->attempt, 0);
}
END_TEST

START_TEST(pin_that_never_ends_costs_the_attempt) {
    sides.is_pinned = true;
    await_retry("Timed out waiting for a cross-shard transaction on the source");
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        pinned_batch_is_not_handed_over_and_its_writers_mostly_run,
        pin_that_never_ends_costs_the_attempt,
        light_slots_move_in_one_batch,
        batch_is_bounded_by_bytes,
        batch_grows_with_the_snapshot_of_the_target,
        large_batch_shrinks_after_a_failure,
        long_snapshot_delays_the_cutover_but_no_write,
        batch_is_retried_if_the_source_was_not_told_of_its_snapshot,
        slot_larger_than_a_batch_moves_alone,
        payload_larger_than_the_window_arrives_whole,
        source_sends_no_more_than_the_window,
        waiting_for_the_sources_data_costs_no_attempt,
        nothing_is_held_before_the_digests_agree,
        nothing_is_held_while_a_replica_of_the_target_lags,
        writers_are_not_slowed_while_the_lag_shrinks,
        lag_that_never_shrinks_slows_writers_and_then_holds_them,
        hold_without_progress_is_given_up_and_the_copy_is_kept,
        ready_that_crosses_a_resume_commits_nothing,
        both_sides_hold_until_their_own_map_shows_the_commit,
        commit_without_an_outcome_is_fenced_by_a_retry,
        ready_target_whose_source_is_silent_proposes_a_retry,
        ready_target_takes_no_batch_from_another_link,
        target_refuses_slots_that_are_not_left_in_the_move,
        target_takes_nothing_before_all_nodes_know_it,
        target_takes_nothing_before_the_standby_site_knows_of_the_move,
        standby_site_without_the_batch_stops_the_move_but_no_writer,
        standby_site_that_misses_the_last_writes_causes_only_short_holds,
        target_whose_map_is_late_costs_no_attempt,
        target_that_does_not_act_as_a_primary_takes_nothing,
        move_to_an_absent_target_fails_after_about_a_minute,
        source_whose_data_never_begins_gives_the_attempt_up,
        final_failure_of_the_target_ends_the_move_at_once,
        failure_of_the_sources_data_begins_the_batch_anew,
        broken_link_begins_the_batch_anew,
        damaged_bytes_begin_the_batch_anew,
        cancel_releases_both_sides,
        failover_of_the_source_releases_both_sides,
    };
    Suite *suite = suite_create("move");
    TCase *tcase = tcase_create("move");
    tcase_set_timeout(tcase, UNIT_TIMEOUT_SECONDS);
    tcase_add_checked_fixture(tcase, sides_begin, sides_end);
    for (size_t i = 0; i < UNIT_COUNT(tests); i++) {
        tcase_add_test(tcase, tests[i]);
    }
    suite_add_tcase(suite, tcase);
    return unit_run(suite);
}
