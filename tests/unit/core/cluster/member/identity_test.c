/* Restored and cloned disks. tests/simulation/operator_simulation.c runs whole scenarios. */
#include "core/cluster/member/bus/duplicate.h"
#include "core/cluster/member/decisions/identity/member_identity.h"
#include "core/cluster/member/formats/member_file.h"
#include "core/store/features.h"
#include "tests/unit/core/cluster/member/members.h"

/* Compares in both directions, which must agree. */
static enum timeline_order compare(struct timeline first, struct timeline second) {
    static const enum timeline_order opposite[] = {[TIMELINE_SAME] = TIMELINE_SAME,
                                                   [TIMELINE_PREVAILS] = TIMELINE_YIELDS,
                                                   [TIMELINE_YIELDS] = TIMELINE_PREVAILS};
    const enum timeline_order order = timeline_compare(&first, &second);
    ck_assert_int_eq(timeline_compare(&second, &first), opposite[order]);
    return order;
}

START_TEST(the_timeline_that_branched_off_first_yields) {
    const struct timeline restored = {.position = 60, .marks = {{51, 900}}, .count = 1};
    ck_assert_int_eq(compare(restored, restored), TIMELINE_SAME);
    ck_assert_int_eq(compare(restored, (struct timeline){.position = 50}), TIMELINE_SAME);
    ck_assert_int_eq(compare(restored, (struct timeline){.position = 51}), TIMELINE_YIELDS);
    ck_assert_int_eq(
        compare(restored, (struct timeline){.position = 56, .marks = {{55, 999}}, .count = 1}),
        TIMELINE_YIELDS);
    ck_assert_int_eq(
        compare(restored, (struct timeline){.position = 52, .marks = {{51, 800}}, .count = 1}),
        TIMELINE_YIELDS);
}
END_TEST

START_TEST(the_first_differing_term_identifies_the_branch) {
    struct timeline trunk = {
        .position = 40, .terms = {{900, 35}, {2, 1}}, .term_count = 2, .voters = 3};
    struct timeline branch = {
        .position = 60, .terms = {{501, 50}, {500, 20}, {2, 1}}, .term_count = 3, .voters = 3};
    ck_assert_int_eq(timeline_compare_terms(&trunk, &trunk), TIMELINE_SAME);
    ck_assert_int_eq(timeline_compare_terms(&trunk, &branch), TIMELINE_PREVAILS);
    trunk.voters = 2; /* A vote is moving. */
    ck_assert_int_eq(timeline_compare_terms(&branch, &trunk), TIMELINE_YIELDS);
    branch.voters = 5;
    ck_assert_int_eq(timeline_compare_terms(&trunk, &branch), TIMELINE_SAME);
    const struct timeline behind = {
        .position = 19, .terms = {{2, 1}}, .term_count = 1, .voters = 5};
    ck_assert_int_eq(timeline_compare_terms(&behind, &branch), TIMELINE_SAME);
}
END_TEST

START_TEST(a_mark_that_was_dropped_is_not_missed) {
    struct timeline current = {.position = 500};
    for (; current.count < TIMELINE_MARKS_MAX; current.count++) {
        current.marks[current.count] = (struct timeline_mark){100 + 2 * current.count, 7};
    }
    ck_assert_int_eq(
        compare((struct timeline){.position = 60, .marks = {{51, 1}}, .count = 1}, current),
        TIMELINE_SAME);
    ck_assert_int_eq(
        compare((struct timeline){.position = 110, .marks = {{100, 7}, {101, 9}}, .count = 2},
                current),
        TIMELINE_YIELDS);
}
END_TEST

START_TEST(a_log_that_ends_before_a_mark_has_not_diverged) {
    begin(1, 1);
    struct node *node = &world->nodes[0];
    ck_assert_str_eq(give_slot(node, 0), "");
    world_stop(node, false);
    node->disk_latency_ms = 20;
    world_start(node);
    AWAIT(world_status(node).is_refilled);
    const struct timeline before = member_timeline(node->member);
    ck_assert_uint_eq(before.count, 0);
    AWAIT(member_timeline(node->member).count == 1);
    ck_assert_int_eq(compare(member_timeline(node->member), before), TIMELINE_SAME);
    end();
}
END_TEST

START_TEST(a_timeline_with_too_many_marks_is_rejected) {
    char bytes[1024] = {[8] = TIMELINE_MARKS_MAX + 1};
    struct fields fields = {.rest = span_of(bytes, sizeof(bytes))};
    struct timeline timeline;
    timeline_take(&fields, &timeline);
    ck_assert(fields.is_bad);
}
END_TEST

START_TEST(a_node_stays_outdated_after_a_restart) {
    struct member_file file = {.phase = MEMBER_KEEPS,
                               .id.bytes = {1},
                               .group.bytes = {2},
                               .refused_epoch = 3,
                               .generation.cluster = 4,
                               .outdated_index = 5};
    struct member_file read = MEMBER_FILE_EMPTY;
    struct buffer bytes = BUFFER_EMPTY;
    member_file_write(&file, &bytes);
    ck_assert(member_file_read(&read, buffer_span(&bytes)));
    ck_assert_uint_eq(read.outdated_index, 5);
    ck_assert_uint_eq(read.generation.cluster, 4);
    member_file_free(&read);
    buffer_free(&bytes);
}
END_TEST

START_TEST(a_duplicate_is_certain_only_if_the_linked_process_lives_on) {
    struct duplicate_watch watch = {.process = 5};
    struct duplicate_claim claim = {.now_ms = 100, .heard_ms = 100, .drain_ms = 50};
    ck_assert_uint_eq(duplicate_judge(&watch, &claim), 0);
    claim.process = 5;
    ck_assert_uint_eq(duplicate_judge(&watch, &claim), 0);
    claim.process = 4;
    ck_assert_uint_eq(duplicate_judge(&watch, &claim), DUPLICATE_REFUSED);
    claim.now_ms = 900;
    claim.heard_ms = 150;
    ck_assert_uint_eq(duplicate_judge(&watch, &claim), DUPLICATE_REFUSED);
    claim.heard_ms = 151;
    ck_assert_uint_eq(duplicate_judge(&watch, &claim), DUPLICATE_REFUSED | DUPLICATE_IS_CERTAIN);
    claim.process = 6;
    ck_assert_uint_eq(duplicate_judge(&watch, &claim), DUPLICATE_REFUSED | DUPLICATE_IS_YOUNGER);
    claim.now_ms = claim.heard_ms = 960;
    claim.process = 3;
    ck_assert_uint_eq(duplicate_judge(&watch, &claim), DUPLICATE_REFUSED);
    claim.process = 6;
    ck_assert((duplicate_judge(&watch, &claim) & DUPLICATE_IS_CERTAIN) != 0);
}
END_TEST

START_TEST(a_process_does_not_serve_until_the_refusals_end) {
    form_shard_of(2, 2, 1);
    pass_ms(2000);
    struct node *voter = world_leader(world);
    world_stop(voter, false);
    world->network.is_cut[0][1] = true;
    world_start(voter);
    ck_assert(!member_duplicate_told(voter->member, DUPLICATE_REFUSED | DUPLICATE_IS_YOUNGER));
    pass_ms(4000);
    ck_assert(!world_may_serve(voter) && !world_status(voter).is_leader);
    AWAIT(world_may_serve(voter));
    end();
}
END_TEST

START_TEST(of_two_linked_processes_the_younger_leaves) {
    form_shard(3, 1);
    struct node *node = &world->nodes[0];
    ck_assert(!member_duplicate_told(node->member, DUPLICATE_IS_CERTAIN));
    ck_assert(!member_duplicate_told(node->member, DUPLICATE_IS_YOUNGER));
    ck_assert(world_may_serve(node));
    ck_assert(member_duplicate_told(node->member, DUPLICATE_IS_CERTAIN | DUPLICATE_IS_YOUNGER));
    ck_assert(!world_may_serve(node));
    end();
}
END_TEST

/* Restarts node 2 without its links, so that it cannot compare its WAL with the primary's. */
static void restart_isolated(void) {
    world_stop(&world->nodes[2], false);
    for (size_t i = 0; i < 2; i++) {
        world->network.is_cut[i][2] = world->network.is_cut[2][i] = true;
    }
    world_start(&world->nodes[2]);
    pass_ms(100);
}

START_TEST(another_history_is_a_rollback_only_if_the_node_started_with_it) {
    form_shard(3, 1);
    struct node *replica = &world->nodes[2];
    server_append(&world->nodes[0]);
    pass_ms(2 * HINTS_PERIOD_MS);
    restart_isolated();
    ck_assert(!world_status(replica).is_rolled_back);
    /* The replica follows its primary into a new history before it learns of the new epoch. */
    replica->server.copy.history.epoch++;
    pass_ms(100);
    ck_assert(!world_status(replica).is_rolled_back);
    restart_isolated();
    ck_assert(world_status(replica).is_rolled_back);
    end();
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        the_timeline_that_branched_off_first_yields,
        the_first_differing_term_identifies_the_branch,
        a_mark_that_was_dropped_is_not_missed,
        a_log_that_ends_before_a_mark_has_not_diverged,
        a_timeline_with_too_many_marks_is_rejected,
        a_node_stays_outdated_after_a_restart,
        a_duplicate_is_certain_only_if_the_linked_process_lives_on,
        a_process_does_not_serve_until_the_refusals_end,
        of_two_linked_processes_the_younger_leaves,
        another_history_is_a_rollback_only_if_the_node_started_with_it,
    };
    return unit_run(unit_suite("identity", tests, UNIT_COUNT(tests)));
}
