#include "core/replication/quorum.h"

#include "tests/unit/unit.h"

static void count_progress(void *context) {
    int *count = context;
    (*count)++;
}

static void report(struct quorum *quorum, uint32_t member, uint64_t written, uint64_t synced) {
    struct quorum_member state = {
        .is_connected = true, .written = written, .synced = synced, .applied = written};
    quorum_report(quorum, member, &state);
}

static void leave(struct quorum *quorum, uint32_t member) {
    quorum_report(quorum, member, &(struct quorum_member){0});
}

START_TEST(nobody_holds_anything_at_first_and_no_replica_is_asked_for_nothing) {
    struct quorum quorum;
    quorum_init(&quorum, NULL, NULL);
    ck_assert(quorum_is_primary(&quorum));
    ck_assert_uint_eq(quorum_position(&quorum, 0, false), UINT64_MAX);
    ck_assert_uint_eq(quorum_position(&quorum, 1, false), 0);
    ck_assert_uint_eq(quorum_position(&quorum, QUORUM_MEMBERS_MAX, true), 0);
    ck_assert_uint_eq(quorum_position(&quorum, QUORUM_MEMBERS_MAX + 1, true), 0);
    ck_assert_uint_eq(quorum_count(&quorum, 0, false), 0);
    ck_assert_int_eq(quorum_heard_ms(&quorum, 1), QUORUM_NEVER_HEARD);
    ck_assert_int_eq(quorum_heard_ms(&quorum, QUORUM_MEMBERS_MAX + 1), QUORUM_NEVER_HEARD);
    ck_assert_int_eq(quorum_heard_ms(&quorum, 0), INT64_MAX);
}
END_TEST

START_TEST(n_replicas_hold_the_nth_position_from_above) {
    struct quorum quorum;
    quorum_init(&quorum, NULL, NULL);
    report(&quorum, 4, 100, 90);
    report(&quorum, 0, 300, 0);
    report(&quorum, 9, 200, 150);
    ck_assert_uint_eq(quorum_position(&quorum, 1, false), 300);
    ck_assert_uint_eq(quorum_position(&quorum, 2, false), 200);
    ck_assert_uint_eq(quorum_position(&quorum, 3, false), 100);
    ck_assert_uint_eq(quorum_position(&quorum, 4, false), 0);
    ck_assert_uint_eq(quorum_position(&quorum, 1, true), 150);
    ck_assert_uint_eq(quorum_position(&quorum, 2, true), 90);
    ck_assert_uint_eq(quorum_position(&quorum, 3, true), 0);
    ck_assert_uint_eq(quorum_count(&quorum, 0, true), 3);
    ck_assert_uint_eq(quorum_count(&quorum, 200, false), 2);
    ck_assert_uint_eq(quorum_count(&quorum, 201, false), 1);
    ck_assert_uint_eq(quorum_count(&quorum, 301, false), 0);
}
END_TEST

START_TEST(wait_counts_a_position_once_it_is_both_held_and_applied) {
    struct quorum quorum;
    quorum_init(&quorum, NULL, NULL);
    struct quorum_member member = {
        .is_connected = true, .written = 300, .synced = 200, .applied = 100};
    quorum_report(&quorum, 0, &member);
    ck_assert_uint_eq(quorum_position(&quorum, 1, false), 300);
    ck_assert_uint_eq(quorum_count(&quorum, 100, false), 1);
    ck_assert_uint_eq(quorum_count(&quorum, 101, false), 0);
    ck_assert_uint_eq(quorum_count(&quorum, 101, true), 0);
    member.applied = 400;
    quorum_report(&quorum, 0, &member);
    ck_assert_uint_eq(quorum_count(&quorum, 300, false), 1);
    ck_assert_uint_eq(quorum_count(&quorum, 301, false), 0);
    ck_assert_uint_eq(quorum_count(&quorum, 201, true), 0);
}
END_TEST

START_TEST(n_replicas_have_answered_the_nth_question_from_above) {
    struct quorum quorum;
    int progress = 0;
    quorum_init(&quorum, count_progress, &progress);
    ck_assert_uint_eq(quorum_asked(&quorum), 0);
    ck_assert_uint_eq(quorum_ask(&quorum), 1);
    ck_assert_uint_eq(quorum_ask(&quorum), 2);
    ck_assert_uint_eq(quorum_asked(&quorum), 2);
    ck_assert_uint_eq(quorum_answered(&quorum, 0), UINT64_MAX);
    ck_assert_uint_eq(quorum_answered(&quorum, 1), 0);
    struct quorum_member state = {.is_connected = true, .answered = 1};
    quorum_report(&quorum, 3, &state);
    int before = progress;
    state.answered = 2;
    quorum_report(&quorum, 5, &state);
    ck_assert_int_eq(progress, before + 1);
    ck_assert_uint_eq(quorum_answered(&quorum, 1), 2);
    ck_assert_uint_eq(quorum_answered(&quorum, 2), 1);
    ck_assert_uint_eq(quorum_answered(&quorum, 3), 0);
    ck_assert_uint_eq(quorum_answered(&quorum, QUORUM_MEMBERS_MAX + 1), 0);
    leave(&quorum, 5);
    ck_assert_uint_eq(quorum_answered(&quorum, 1), 1);
}
END_TEST

START_TEST(only_peers_count_for_replies_that_wait) {
    struct quorum quorum;
    quorum_init(&quorum, NULL, NULL);
    const unsigned char peers[1][QUORUM_NODE_ID_BYTES] = {{7}};
    report(&quorum, 0, 300, 300);
    struct quorum_member peer = {
        .is_connected = true, .written = 200, .applied = 200, .node_id = {7}};
    quorum_report(&quorum, 1, &peer);
    ck_assert_uint_eq(quorum_position(&quorum, 1, false), 300);
    quorum_set_peers(&quorum, peers, 1);
    ck_assert_uint_eq(quorum_position(&quorum, 1, false), 200);
    ck_assert_uint_eq(quorum_position(&quorum, 2, false), 0);
    ck_assert_uint_eq(quorum_count(&quorum, 200, false), 2);
    ck_assert_uint_eq(quorum_connected(&quorum), 2);
    quorum_set_peers(&quorum, NULL, 0);
    ck_assert_uint_eq(quorum_position(&quorum, 1, false), 0);
    ck_assert_uint_eq(quorum_position(&quorum, 0, false), UINT64_MAX);
}
END_TEST

START_TEST(a_replica_that_leaves_takes_its_position_with_it) {
    struct quorum quorum;
    quorum_init(&quorum, NULL, NULL);
    report(&quorum, 0, 300, 300);
    report(&quorum, 1, 200, 200);
    leave(&quorum, 0);
    ck_assert_uint_eq(quorum_connected(&quorum), 1);
    ck_assert_uint_eq(quorum_position(&quorum, 1, false), 200);
    ck_assert_uint_eq(quorum_position(&quorum, 2, false), 0);
    leave(&quorum, 1);
    ck_assert_uint_eq(quorum_connected(&quorum), 0);
    ck_assert_uint_eq(quorum_position(&quorum, 1, true), 0);
}
END_TEST

START_TEST(all_members_that_there_may_be_are_counted) {
    struct quorum quorum;
    quorum_init(&quorum, NULL, NULL);
    for (uint32_t i = 0; i < QUORUM_MEMBERS_MAX; i++) {
        report(&quorum, i, 1000 + i * 7 % QUORUM_MEMBERS_MAX, 0);
    }
    ck_assert_uint_eq(quorum_connected(&quorum), QUORUM_MEMBERS_MAX);
    for (uint32_t n = 1; n <= QUORUM_MEMBERS_MAX; n++) {
        ck_assert_uint_eq(quorum_position(&quorum, n, false), 1000 + QUORUM_MEMBERS_MAX - n);
    }
    ck_assert_uint_eq(quorum_count(&quorum, 1000, false), QUORUM_MEMBERS_MAX);
}
END_TEST

START_TEST(those_who_wait_are_woken_when_something_has_changed) {
    struct quorum quorum;
    int count = 0;
    quorum_init(&quorum, count_progress, &count);
    report(&quorum, 0, 10, 5);
    ck_assert_int_eq(count, 1);
    report(&quorum, 0, 10, 5);
    ck_assert_int_eq(count, 1);
    report(&quorum, 0, 10, 6);
    ck_assert_int_eq(count, 2);
    report(&quorum, 1, 0, 0); /* Only their number. */
    ck_assert_int_eq(count, 3);
    quorum_set_primary(&quorum, false);
    ck_assert_int_eq(count, 4);
    ck_assert(!quorum_is_primary(&quorum));
}
END_TEST

START_TEST(who_was_heard_lately_is_counted_by_time) {
    struct quorum quorum;
    quorum_init(&quorum, NULL, NULL);
    const int64_t heard_ms[] = {500, 900, 700};
    for (uint32_t i = 0; i < UNIT_COUNT(heard_ms); i++) {
        struct quorum_member state = {.is_connected = true, .heard_ms = heard_ms[i]};
        quorum_report(&quorum, i, &state);
    }
    ck_assert_int_eq(quorum_heard_ms(&quorum, 1), 900);
    ck_assert_int_eq(quorum_heard_ms(&quorum, 2), 700);
    ck_assert_int_eq(quorum_heard_ms(&quorum, 3), 500);
    ck_assert_int_eq(quorum_heard_ms(&quorum, 4), QUORUM_NEVER_HEARD);
    ck_assert_uint_eq(quorum_heard_since(&quorum, 700), 2);
    ck_assert_uint_eq(quorum_heard_since(&quorum, 701), 1);
    ck_assert_uint_eq(quorum_heard_since(&quorum, INT64_MIN), 3);
}
END_TEST

START_TEST(it_is_awaited_while_anybody_waits) {
    struct quorum quorum;
    quorum_init(&quorum, NULL, NULL);
    quorum_await_begin(&quorum);
    quorum_await_begin(&quorum);
    quorum_await_end(&quorum);
    ck_assert(quorum_is_awaited(&quorum));
    quorum_await_end(&quorum);
    ck_assert(!quorum_is_awaited(&quorum));
}
END_TEST

START_TEST(it_tells_since_when_too_few_peers_are_connected) {
    struct quorum quorum;
    quorum_init(&quorum, NULL, NULL);
    ck_assert_int_eq(quorum_lacking_ms(&quorum, 1), QUORUM_NOT_LACKING);
    quorum_look(&quorum, 100);
    ck_assert_int_eq(quorum_lacking_ms(&quorum, 0), QUORUM_NOT_LACKING);
    ck_assert_int_eq(quorum_lacking_ms(&quorum, 1), 100);
    struct quorum_member member = {.is_connected = true};
    quorum_report(&quorum, 0, &member);
    quorum_look(&quorum, 200);
    ck_assert_uint_eq(quorum_reachable(&quorum), 1);
    ck_assert_int_eq(quorum_lacking_ms(&quorum, 1), QUORUM_NOT_LACKING);
    ck_assert_int_eq(quorum_lacking_ms(&quorum, 2), 100);
    quorum_set_peers(&quorum, NULL, 0); /* the member is none of them */
    quorum_look(&quorum, 300);
    quorum_look(&quorum, 400);
    ck_assert_int_eq(quorum_lacking_ms(&quorum, 1), 300);
    /* The replicas of a new primary have yet to come. */
    quorum_set_primary(&quorum, true);
    quorum_look(&quorum, 500);
    ck_assert_int_eq(quorum_lacking_ms(&quorum, 1), 500);
    ck_assert_int_eq(quorum_lacking_ms(&quorum, QUORUM_MEMBERS_MAX + 1), 500);
}
END_TEST

START_TEST(kept_is_what_the_slowest_heir_holds) {
    struct quorum quorum;
    quorum_init(&quorum, NULL, NULL);
    ck_assert_uint_eq(quorum_kept(&quorum, false), UINT64_MAX);
    quorum_set_heirs(&quorum, &(struct quorum_heirs){.ids = {{1}, {2}}, .count = 2}, true);
    struct quorum_member member = {.is_connected = true, .written = 300, .node_id = {1}};
    quorum_report(&quorum, 0, &member);
    report(&quorum, 1, 100, 100); /* no heir */
    ck_assert_uint_eq(quorum_kept(&quorum, false), 0);
    member = (struct quorum_member){.is_connected = true, .written = 200, .node_id = {2}};
    quorum_report(&quorum, 2, &member);
    ck_assert_uint_eq(quorum_kept(&quorum, false), 200);
    ck_assert_uint_eq(quorum_kept(&quorum, true), 0);
}
END_TEST

/* Makes the nodes 1 to `count` the heirs of a primary. The first `local_count` are in its site. */
static void set_heirs(struct quorum *quorum, uint32_t count, uint32_t local_count) {
    const struct quorum_heirs heirs = {
        .ids = {{1}, {2}, {3}}, .count = count, .local_count = local_count, .is_of_primary = true};
    quorum_set_heirs(quorum, &heirs, true);
}

static void report_heir(struct quorum *quorum, unsigned char id, uint64_t written) {
    const struct quorum_member member = {
        .is_connected = true, .written = written, .synced = written / 2, .node_id = {id}};
    quorum_report(quorum, id, &member);
}

static uint64_t at_heirs(const struct quorum *quorum) {
    return quorum_position(quorum, QUORUM_HEIRS, false);
}

START_TEST(auto_waits_for_the_slowest_local_heir) {
    struct quorum quorum;
    quorum_init(&quorum, NULL, NULL);
    set_heirs(&quorum, 3, 2);
    report_heir(&quorum, 1, 300);
    ck_assert_uint_eq(at_heirs(&quorum), 0);
    report_heir(&quorum, 2, 200);
    ck_assert_uint_eq(at_heirs(&quorum), 200);
    ck_assert_uint_eq(quorum_position(&quorum, QUORUM_HEIRS, true), 100);
    leave(&quorum, 2);
    report_heir(&quorum, 1, 400);
    ck_assert_uint_eq(at_heirs(&quorum), 200); /* Reads of older data continue. */
    set_heirs(&quorum, 1, 1);
    ck_assert_uint_eq(at_heirs(&quorum), 400);
    leave(&quorum, 1);
    quorum_forget_kept(&quorum);
    ck_assert_uint_eq(at_heirs(&quorum), 0);
}
END_TEST

START_TEST(auto_acknowledges_nothing_new_unless_the_node_is_the_primary) {
    struct quorum quorum;
    quorum_init(&quorum, NULL, NULL);
    ck_assert_uint_eq(at_heirs(&quorum), 0);
    set_heirs(&quorum, 1, 1);
    report_heir(&quorum, 1, 100);
    set_heirs(&quorum, 0, 0);
    quorum_forget_kept(&quorum);
    ck_assert_uint_eq(at_heirs(&quorum), UINT64_MAX);
    set_heirs(&quorum, 1, 1);
    quorum_set_heirs(&quorum, &(struct quorum_heirs){}, true);
    report_heir(&quorum, 1, 200);
    ck_assert_uint_eq(at_heirs(&quorum), 100);
}
END_TEST

START_TEST(a_remote_copy_counts_only_as_a_failover_candidate) {
    struct quorum quorum;
    quorum_init(&quorum, NULL, NULL);
    const struct quorum_member head = {
        .is_connected = true, .is_remote_copy = true, .written = 9, .synced = 9, .applied = 9};
    quorum_report(&quorum, 0, &head);
    ck_assert_uint_eq(quorum_count(&quorum, 9, false), 0);
    ck_assert_uint_eq(quorum_count(&quorum, 9, true), 0);
    ck_assert_uint_eq(quorum_heard_since(&quorum, 0), 0);
    quorum_set_heirs(&quorum, &(struct quorum_heirs){.count = 1}, true);
    ck_assert_uint_eq(quorum_kept(&quorum, false), 9);
}
END_TEST

START_TEST(space_is_lacking_only_for_writes_that_need_a_replica_without_it) {
    struct quorum quorum;
    quorum_init(&quorum, NULL, NULL);
    report(&quorum, 0, 100, 100);
    ck_assert(!quorum_lacks_space(&quorum, 2));
    quorum_report(&quorum, 1, &(struct quorum_member){.lacks_space = true, .node_id = {1}});
    ck_assert(!quorum_lacks_space(&quorum, 1));
    ck_assert(quorum_lacks_space(&quorum, 2));
    leave(&quorum, 0);
    ck_assert(!quorum_lacks_space(&quorum, 0));
    ck_assert(quorum_lacks_space(&quorum, 1));
    const unsigned char peers[1][QUORUM_NODE_ID_BYTES] = {{2}};
    quorum_set_peers(&quorum, peers, 1);
    ck_assert(!quorum_lacks_space(&quorum, 1));
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        nobody_holds_anything_at_first_and_no_replica_is_asked_for_nothing,
        n_replicas_hold_the_nth_position_from_above,
        wait_counts_a_position_once_it_is_both_held_and_applied,
        n_replicas_have_answered_the_nth_question_from_above,
        only_peers_count_for_replies_that_wait,
        a_replica_that_leaves_takes_its_position_with_it,
        all_members_that_there_may_be_are_counted,
        those_who_wait_are_woken_when_something_has_changed,
        who_was_heard_lately_is_counted_by_time,
        it_is_awaited_while_anybody_waits,
        it_tells_since_when_too_few_peers_are_connected,
        kept_is_what_the_slowest_heir_holds,
        auto_waits_for_the_slowest_local_heir,
        auto_acknowledges_nothing_new_unless_the_node_is_the_primary,
        a_remote_copy_counts_only_as_a_failover_candidate,
        space_is_lacking_only_for_writes_that_need_a_replica_without_it,
    };
    return unit_run(unit_suite("quorum", tests, UNIT_COUNT(tests)));
}
