/* When a replica connects, reads and gives up, and what becomes of its own replicas. */
#include "node/replication/following/following_step.h"

#include "tests/unit/unit.h"

#define NOW_MS 100000
#define TIMEOUT_MS 1000

static const struct following_wait ready = {
    .has_primary = true, .has_applied = true, .now_ms = NOW_MS};

static struct following_step step_make(void) {
    struct following_step step;
    following_step_init(&step);
    return step;
}

/* ---- whom to follow ---- */

/* Else they would go on with a log that is no longer the one that they copy. */
START_TEST(the_links_to_replicas_end_when_the_node_follows_another_primary) {
    struct following_step step = step_make();
    ck_assert_int_eq(following_step_turn(&step, 1, false, NOW_MS), FOLLOWING_TURNS);
    ck_assert_int_eq(following_step_turn(&step, 1, false, NOW_MS), FOLLOWING_GOES_ON);
    ck_assert_int_eq(following_step_turn(&step, 2, true, NOW_MS), FOLLOWING_LEADS);
    ck_assert_int_eq(following_step_turn(&step, 2, true, NOW_MS), FOLLOWING_GOES_ON);
}
END_TEST

START_TEST(a_link_to_the_primary_before_counts_no_longer) {
    struct following_step step = step_make();
    following_step_turn(&step, 2, false, NOW_MS);
    ck_assert(following_step_counts(&step, 2));
    ck_assert(!following_step_counts(&step, 1));
    ck_assert(!following_step_counts(&step, 3));
}
END_TEST

START_TEST(another_primary_is_connected_to_at_once) {
    struct following_step step = step_make();
    following_step_refused(&step);
    following_step_failed(&step, NOW_MS);
    ck_assert(!following_step_connects(&step, &ready));
    following_step_turn(&step, 1, false, NOW_MS);
    ck_assert(following_step_connects(&step, &ready));
    following_step_failed(&step, NOW_MS);
    ck_assert_int_eq(step.retry_at_ms, NOW_MS + FOLLOWING_RETRY_MS);
}
END_TEST

/* ---- connecting ---- */

/* Else data of two links, or of two logs, would be mixed. */
START_TEST(a_replica_connects_once_all_that_the_last_link_brought_is_done) {
    const struct following_step step = step_make();
    struct following_wait wait = ready;
    ck_assert(following_step_connects(&step, &wait));
    wait.has_applied = false;
    ck_assert(!following_step_connects(&step, &wait));
    wait = ready;
    wait.is_changing = true;
    ck_assert(!following_step_connects(&step, &wait));
}
END_TEST

START_TEST(a_node_that_follows_nobody_or_ends_does_not_connect) {
    const struct following_step step = step_make();
    struct following_wait wait = ready;
    wait.has_primary = false;
    ck_assert(!following_step_connects(&step, &wait));
    wait = ready;
    wait.is_ending = true;
    ck_assert(!following_step_connects(&step, &wait));
}
END_TEST

START_TEST(links_that_fail_are_made_again_after_pauses_that_grow) {
    static const int64_t pauses_ms[] = {100, 200, 400, 800, 1600, 2000, 2000};
    struct following_step step = step_make();
    struct following_wait wait = ready;
    for (size_t i = 0; i < UNIT_COUNT(pauses_ms); i++) {
        following_step_failed(&step, wait.now_ms);
        wait.now_ms += pauses_ms[i] - 1;
        ck_assert(!following_step_connects(&step, &wait));
        wait.now_ms++;
        ck_assert(following_step_connects(&step, &wait));
    }
    following_step_refused(&step);
    following_step_failed(&step, NOW_MS);
    ck_assert_int_eq(step.retry_at_ms, NOW_MS + FOLLOWING_RETRY_REFUSED_MS);
}
END_TEST

START_TEST(a_link_that_lasted_is_made_again_soon) {
    struct following_step step = step_make();
    following_step_failed(&step, NOW_MS);
    following_step_began(&step, NOW_MS);
    following_step_lasts(&step, NOW_MS + FOLLOWING_GOOD_MS - 1);
    ck_assert_int_eq(step.retry_ms, 2 * FOLLOWING_RETRY_MS);
    following_step_lasts(&step, NOW_MS + FOLLOWING_GOOD_MS);
    ck_assert_int_eq(step.retry_ms, FOLLOWING_RETRY_MS);
}
END_TEST

/* ---- silence ---- */

START_TEST(a_primary_is_silent_when_nothing_came_for_longer_than_the_timeout) {
    struct following_step step = step_make();
    following_step_linked(&step, NOW_MS);
    ck_assert(!following_step_is_silent(&step, TIMEOUT_MS, NOW_MS + TIMEOUT_MS));
    ck_assert(following_step_is_silent(&step, TIMEOUT_MS, NOW_MS + TIMEOUT_MS + 1));
    following_step_heard(&step, NOW_MS + 1, true, NOW_MS + 10);
    ck_assert(!following_step_is_silent(&step, TIMEOUT_MS, NOW_MS + TIMEOUT_MS + 1));
    ck_assert(following_step_is_silent(&step, TIMEOUT_MS, NOW_MS + TIMEOUT_MS + 2));
}
END_TEST

START_TEST(a_primary_that_is_not_listened_to_is_not_silent) {
    struct following_step step = step_make();
    following_step_linked(&step, NOW_MS);
    following_step_heard(&step, NOW_MS, false, NOW_MS + TIMEOUT_MS);
    ck_assert(!following_step_is_silent(&step, TIMEOUT_MS, NOW_MS + TIMEOUT_MS + 1));
    /* The silence counts from when the primary was listened to again. */
    following_step_heard(&step, NOW_MS, true, NOW_MS + TIMEOUT_MS + 1);
    ck_assert(!following_step_is_silent(&step, TIMEOUT_MS, NOW_MS + 2 * TIMEOUT_MS));
    ck_assert(following_step_is_silent(&step, TIMEOUT_MS, NOW_MS + 2 * TIMEOUT_MS + 1));
}
END_TEST

/* ---- reading ---- */

START_TEST(nothing_is_read_that_the_node_has_no_place_for) {
    const struct following_room free_room = {.stage = FOLLOWER_LOG, .has_room = true};
    struct following_room room = free_room;
    ck_assert(following_step_reads(&room));
    room.has_room = false;
    ck_assert(!following_step_reads(&room));
    room = free_room;
    room.log_is_full = true;
    ck_assert(!following_step_reads(&room));
    room = free_room;
    room.is_at_max = true;
    ck_assert(!following_step_reads(&room));
    room = free_room;
    room.stage = FOLLOWER_CHANGE;
    ck_assert(!following_step_reads(&room));
}
END_TEST

/* Else its replicas, and its clients, would take a part of the data for all of it. */
START_TEST(a_link_is_up_once_the_log_follows_and_no_slot_is_missing) {
    struct following_room room = {.stage = FOLLOWER_LOG};
    ck_assert(following_step_is_up(&room));
    room.is_incomplete = true;
    ck_assert(!following_step_is_up(&room));
    room = (struct following_room){.stage = FOLLOWER_IMAGES};
    ck_assert(!following_step_is_up(&room));
}
END_TEST

START_TEST(a_replica_uses_its_reserve_only_if_no_snapshot_frees_space) {
    struct following_step step;
    following_step_init(&step);
    struct following_room room = {
        .stage = FOLLOWER_LOG, .has_room = true, .is_at_max = true, .has_reserve = true};
    ck_assert(!following_step_reads(&room));
    ck_assert_int_eq(following_step_space(&step, &room, NOW_MS), SPACE_ENOUGH);
    room.has_snapshot_failed = true;
    ck_assert(following_step_reads(&room));
    ck_assert_int_eq(following_step_space(&step, &room, NOW_MS), SPACE_SHORT);
    room.log_lacks_space = true;
    ck_assert(!following_step_reads(&room));
    room.log_lacks_space = false;
    room.has_reserve = false;
    ck_assert(!following_step_reads(&room));
    room.stage = FOLLOWER_PLAN;
    ck_assert(following_step_reads(&room));
}
END_TEST

START_TEST(a_replica_is_exhausted_after_a_time_without_progress_for_lack_of_space) {
    struct following_step step;
    following_step_init(&step);
    struct following_room room = {
        .stage = FOLLOWER_LOG, .is_at_max = true, .has_snapshot_failed = true};
    int64_t now_ms = NOW_MS;
    following_step_space(&step, &room, now_ms);
    now_ms += FOLLOWING_EXHAUSTED_MS;
    ck_assert_int_eq(following_step_space(&step, &room, now_ms), SPACE_SHORT);
    room.snapshot_lacked_space = true;
    ck_assert_int_eq(following_step_space(&step, &room, now_ms), SPACE_SHORT);
    now_ms += FOLLOWING_EXHAUSTED_MS;
    ck_assert_int_eq(following_step_space(&step, &room, now_ms - 1), SPACE_SHORT);
    ck_assert_int_eq(following_step_space(&step, &room, now_ms), SPACE_EXHAUSTED);
    room.written++;
    ck_assert_int_eq(following_step_space(&step, &room, now_ms), SPACE_SHORT);
}
END_TEST

START_TEST(a_replica_is_exhausted_if_the_remaining_data_does_not_fit_beside_its_snapshot) {
    struct following_step step;
    following_step_init(&step);
    struct following_room room = {
        .stage = FOLLOWER_LOG, .is_disk_full = true, .has_reserve = true, .data_bytes = 1000};
    following_step_space(&step, &room, NOW_MS);
    room.data_bytes = 400;
    int64_t now_ms = NOW_MS + FOLLOWING_EXHAUSTED_MS;
    ck_assert_int_eq(following_step_space(&step, &room, now_ms), SPACE_SHORT);
    room.data_exceeds_disk = true;
    following_step_space(&step, &room, now_ms);
    now_ms += FOLLOWING_EXHAUSTED_MS;
    ck_assert_int_eq(following_step_space(&step, &room, now_ms), SPACE_EXHAUSTED);
    ck_assert_uint_eq(step.peak_bytes, 1000);
    room.is_incomplete = true; /* Another sync needs further deletions. */
    following_step_space(&step, &room, now_ms);
    ck_assert_uint_eq(step.peak_bytes, 400);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        a_replica_is_exhausted_if_the_remaining_data_does_not_fit_beside_its_snapshot,
        the_links_to_replicas_end_when_the_node_follows_another_primary,
        a_link_to_the_primary_before_counts_no_longer,
        another_primary_is_connected_to_at_once,
        a_replica_connects_once_all_that_the_last_link_brought_is_done,
        a_node_that_follows_nobody_or_ends_does_not_connect,
        links_that_fail_are_made_again_after_pauses_that_grow,
        a_link_that_lasted_is_made_again_soon,
        a_primary_is_silent_when_nothing_came_for_longer_than_the_timeout,
        a_primary_that_is_not_listened_to_is_not_silent,
        nothing_is_read_that_the_node_has_no_place_for,
        a_link_is_up_once_the_log_follows_and_no_slot_is_missing,
        a_replica_uses_its_reserve_only_if_no_snapshot_frees_space,
        a_replica_is_exhausted_after_a_time_without_progress_for_lack_of_space,
    };
    return unit_run(unit_suite("following_step", tests, UNIT_COUNT(tests)));
}
