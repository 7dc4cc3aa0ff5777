#include "core/cluster/map/map_merge.h"
#include "core/cluster/member/formats/member_state.h"
#include "core/store/features.h"
#include "tests/unit/core/cluster/map/maps.h"

static struct map_change change_of(enum map_change_kind kind, int id, uint16_t first,
                                   uint16_t last) {
    struct map_change change = maps_slots(kind, 'a', first, last);
    memset(change.peer, 'b', MAP_ID_BYTES);
    memset(change.move.id, id, MAP_ID_BYTES);
    return change;
}

/* Of a move from a to b. */
static struct map_change begin_of(int id, uint16_t first, uint16_t last) {
    return change_of(MAP_MOVE_BEGIN, id, first, last);
}

static struct map_change commit_of(int id, uint16_t first, uint16_t last) {
    struct map_change change = change_of(MAP_MOVE_COMMIT, id, first, last);
    change.move.source_epoch = maps_epoch('a');
    change.move.target_epoch = maps_epoch('b');
    change.move.bytes = 100;
    return change;
}

static const struct map_move *move_of(int id) {
    return map_move_find(maps.map, begin_of(id, 0, 0).move.id);
}

static void begin_first_move(void) {
    maps_fill();
    ck_assert(maps_apply(begin_of(1, 0, 9)));
}

START_TEST(commits_give_slots_to_the_target_until_the_move_is_complete) {
    begin_first_move();
    uint64_t epoch = maps.map->current_epoch;
    ck_assert(maps_apply(commit_of(1, 0, 3)));
    ck_assert_uint_eq(map_slot_owner(maps.map, 3), maps_find('b'));
    ck_assert_uint_eq(map_slot_owner(maps.map, 4), maps_find('a'));
    ck_assert_uint_gt(maps.map->current_epoch, epoch);
    ck_assert_int_eq(move_of(1)->state, MAP_MOVE_RUNNING);
    maps_expect_error(commit_of(1, 3, 5),
                      "ERR These slots are not among the remaining slots of the migration");
    ck_assert(maps_apply(commit_of(1, 4, 9)));
    ck_assert_int_eq(move_of(1)->state, MAP_MOVE_COMPLETED);
    ck_assert_uint_eq(move_of(1)->bytes, 200);
    ck_assert_uint_eq(slot_set_count(&maps.map->moved), 10);
}
END_TEST

static struct slot_set sent_by(char node, uint64_t after_index) {
    struct slot_set slots = {.bits = {0}};
    map_add_sent_slots(maps.map, maps.map->nodes[maps_find(node)].shard, after_index, &slots);
    return slots;
}

static struct slot_set copies_of(char node) {
    struct slot_set slots = {.bits = {0}};
    map_add_retained_slots(maps.map, maps.map->nodes[maps_find(node)].shard, &slots);
    return slots;
}

START_TEST(a_move_leaves_copies_of_committed_slots_at_its_source_and_of_others_at_its_target) {
    begin_first_move();
    ck_assert(maps_apply(commit_of(1, 0, 3)));
    ck_assert(maps_apply(change_of(MAP_MOVE_CANCEL, 1, 0, 0)));
    const uint64_t end = move_of(1)->ended_index;
    struct slot_set slots = sent_by('a', end - 1);
    ck_assert_uint_eq(slot_set_count(&slots), 4);
    ck_assert_uint_eq(slot_set_next(&slots, 0), 0);
    slots = sent_by('a', end);
    ck_assert(slot_set_is_empty(&slots));
    slots = copies_of('b');
    ck_assert(slot_set_is_empty(&slots));
    map_add_unreceived_slots(maps.map, maps.map->nodes[maps_find('b')].shard, &slots);
    ck_assert_uint_eq(slot_set_count(&slots), 6);
    ck_assert_uint_eq(slot_set_next(&slots, 0), 4);
    map_moves_abandon(maps.map, "The site was promoted");
    slots = copies_of('a');
    ck_assert_uint_eq(slot_set_count(&slots), 4);
}
END_TEST

START_TEST(a_shard_that_was_drained_of_the_anchor_may_have_copies_in_all_slots) {
    maps_fill();
    ck_assert(maps_apply(maps_slots(MAP_SLOTS_DELETE, 'b', SLOT_ANCHOR, SLOT_ANCHOR)));
    ck_assert(maps_apply(maps_slots(MAP_SLOTS_ADD, 'a', SLOT_ANCHOR, SLOT_ANCHOR)));
    ck_assert(maps_apply(begin_of(1, SLOT_ANCHOR, SLOT_ANCHOR)));
    ck_assert(maps_apply(commit_of(1, SLOT_ANCHOR, SLOT_ANCHOR)));
    struct slot_set slots = copies_of('a');
    ck_assert_uint_eq(slot_set_count(&slots), 1);
    ck_assert(maps_apply(begin_of(2, 0, SLOTS / 2 - 1)));
    ck_assert(maps_apply(commit_of(2, 0, SLOTS / 2 - 1)));
    slots = copies_of('a');
    ck_assert_uint_eq(slot_set_count(&slots), SLOTS);
    slots = sent_by('a', move_of(1)->ended_index);
    ck_assert_uint_eq(slot_set_count(&slots), SLOTS / 2);
}
END_TEST

START_TEST(a_retry_an_end_and_a_new_primary_each_fence_a_commit) {
    begin_first_move();
    struct map_change late = commit_of(1, 0, 9);
    ck_assert(maps_apply(change_of(MAP_MOVE_RETRY, 1, 0, 0)));
    maps_expect_error(late,
                      "ERR The request is out of date: the slot migration has been restarted");
    late.move.attempt = 1;
    struct map_change promote = maps_change(MAP_PROMOTE, 'c');
    promote.epoch = maps_epoch('a');
    ck_assert(maps_apply(promote));
    ck_assert_int_eq(move_of(1)->source_node[0], 'c');
    maps_expect_error(late, "ERR A primary has changed since the slots were copied");
    late.move.source_epoch = maps_epoch('c');
    ck_assert(maps_apply(change_of(MAP_MOVE_CANCEL, 1, 0, 0)));
    maps_expect_error(late, "ERR The slot migration is no longer running");
    ck_assert_uint_eq(map_slot_owner(maps.map, 0), maps_find('c'));
}
END_TEST

START_TEST(a_slot_moves_in_one_way_at_a_time) {
    begin_first_move();
    maps_expect_error(begin_of(2, 9, 12), "ERR Slot 9 is already being migrated");
    maps_expect_error(begin_of(2, 8191, 8192), "ERR Slot 8192 is not served by the source node");
    ck_assert(!maps_apply(maps_pair(MAP_MIGRATING, 'a', 'b', 5)));
    ck_assert(!maps_apply(maps_pair(MAP_IMPORTING, 'b', 'a', 5)));
    ck_assert(!maps_apply(maps_pair(MAP_SLOT_OWNER, 'b', 'b', 5)));
    ck_assert(maps_apply(maps_pair(MAP_IMPORTING, 'b', 'a', 20)));
    maps_expect_error(begin_of(2, 15, 25),
                      "ERR Slot 20 is being migrated with CLUSTER SETSLOT: finish that first");
}
END_TEST

START_TEST(a_move_fails_when_its_slots_are_taken_away) {
    begin_first_move();
    const struct map_change both[] = {maps_slots(MAP_SLOTS_DELETE, 'a', 2, 2), commit_of(1, 0, 9)};
    ck_assert(!maps_apply_all(both, 2));
    ck_assert(maps_apply(both[0]));
    ck_assert_int_eq(move_of(1)->state, MAP_MOVE_FAILED);
    ck_assert_str_eq(move_of(1)->error, "The source no longer owns all of the slots");
    ck_assert(!slot_set_has(&maps.map->moved, 2));
}
END_TEST

START_TEST(retries_without_progress_end_a_move) {
    begin_first_move();
    struct map_change retry = change_of(MAP_MOVE_RETRY, 1, 0, 0);
    snprintf(retry.move.error, sizeof(retry.move.error), "No answer");
    while (retry.move.attempt < MAP_MOVE_RETRIES_MAX) {
        ck_assert_int_eq(move_of(1)->state, MAP_MOVE_RUNNING);
        ck_assert(maps_apply(retry));
        retry.move.attempt++;
    }
    ck_assert_int_eq(move_of(1)->state, MAP_MOVE_FAILED);
    ck_assert_str_eq(move_of(1)->error, "No answer");
}
END_TEST

START_TEST(moves_are_bounded_and_the_last_to_end_are_kept) {
    maps_fill();
    for (uint16_t i = 1; i <= MAP_MOVES_RUNNING_MAX; i++) {
        ck_assert(maps_apply(begin_of(i, i, i)));
    }
    maps_expect_error(
        begin_of(99, 99, 99),
        "ERR 64 migrations are running, which is the maximum. Wait for one to finish");
    for (uint16_t i = MAP_MOVES_RUNNING_MAX; i > 0; i--) {
        ck_assert(maps_apply(commit_of(i, i, i)));
    }
    ck_assert_uint_eq(maps.map->moves_count, MAP_MOVES_ENDED_MAX);
    ck_assert_ptr_nonnull(move_of(1));
    ck_assert_ptr_null(move_of(MAP_MOVES_RUNNING_MAX));
}
END_TEST

START_TEST(a_merge_keeps_the_moves_of_the_cluster_that_joins) {
    begin_first_move();
    struct map *alone = map_new(maps.map->group);
    struct map *merged = map_merge(alone, 5, maps.map, &maps.report);
    ck_assert_ptr_nonnull(map_move_of_slot(merged, 9));
    ck_assert(slot_set_has(&merged->moved, 9));
    map_return(merged);
    map_return(alone);
}
END_TEST

START_TEST(the_state_of_the_group_keeps_its_moves) {
    begin_first_move();
    ck_assert(maps_apply(commit_of(1, 2, 3)));
    struct member_state state = {.map = maps.map, .features = FEATURES_MOVES};
    struct member_state copy = MEMBER_STATE_EMPTY;
    struct buffer bytes = BUFFER_EMPTY;
    member_state_write(&state, &bytes);
    ck_assert(!member_state_read(&copy, span_of(bytes.bytes, bytes.length - 1)));
    ck_assert(member_state_read(&copy, buffer_span(&bytes)));
    ck_assert_uint_eq(copy.map->moves_count, 1);
    ck_assert_mem_eq(&copy.map->moves[0].left, &move_of(1)->left, SLOT_SET_BYTES);
    ck_assert_mem_eq(&copy.map->moved, &maps.map->moved, SLOT_SET_BYTES);
    ck_assert_uint_eq(copy.map->moves[0].bytes, 100);
    member_state_free(&copy);
    buffer_free(&bytes);
}
END_TEST

START_TEST(no_move_begins_before_the_group_has_agreed_on_the_level) {
    maps_fill();
    struct member_state state = {.map = map_borrow(maps.map), .features = FEATURES_MOVES - 1};
    struct buffer changes = BUFFER_EMPTY;
    struct buffer bytes = BUFFER_EMPTY;
    const struct map_change begin = begin_of(1, 0, 9);
    map_change_write(&begin, &changes);
    member_entry_write(
        &(struct member_entry){.kind = MEMBER_ENTRY_CHANGES, .changes = buffer_span(&changes)},
        &bytes);
    ck_assert_int_eq(member_state_apply(&state, 7, buffer_span(&bytes), &maps.report),
                     MEMBER_REFUSED);
    state.features = FEATURES_MOVES;
    ck_assert_int_eq(member_state_apply(&state, 8, buffer_span(&bytes), &maps.report),
                     MEMBER_APPLIED);
    member_state_free(&state);
    buffer_free(&changes);
    buffer_free(&bytes);
}
END_TEST

int main(void) {
    const TTest *const tests[] = {
        commits_give_slots_to_the_target_until_the_move_is_complete,
        a_move_leaves_copies_of_committed_slots_at_its_source_and_of_others_at_its_target,
        a_shard_that_was_drained_of_the_anchor_may_have_copies_in_all_slots,
        a_retry_an_end_and_a_new_primary_each_fence_a_commit,
        a_slot_moves_in_one_way_at_a_time,
        a_move_fails_when_its_slots_are_taken_away,
        retries_without_progress_end_a_move,
        moves_are_bounded_and_the_last_to_end_are_kept,
        a_merge_keeps_the_moves_of_the_cluster_that_joins,
        the_state_of_the_group_keeps_its_moves,
        no_move_begins_before_the_group_has_agreed_on_the_level,
    };
    return unit_run(maps_suite("map_moves", tests, UNIT_COUNT(tests)));
}
