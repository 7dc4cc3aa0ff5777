#include "core/cluster/map/map_databases.h"

#include "core/cluster/map/map_merge.h"
#include "core/cluster/member/formats/member_state.h"
#include "core/store/features.h"
#include "tests/unit/core/cluster/map/maps.h"

#define STAYS "ERR " MAP_ANCHOR_STAYS

/* The change that sets the number of spread databases. */
static struct map_change spread_of(uint64_t count) {
    return (struct map_change){.kind = MAP_SPREAD, .epoch = count};
}

/* The change by which the node tells of keys in the databases below `count`; 0: there are none. */
static struct map_change anchor_of(char node, uint64_t count) {
    struct map_change change = maps_change(MAP_ANCHOR, node);
    change.epoch = count;
    change.flag = count != 0;
    return change;
}

/* A change of the move of the last slots from b to a. */
static struct map_change move_of(enum map_change_kind kind, uint16_t first) {
    struct map_change change = maps_slots(kind, 'b', first, SLOT_ANCHOR);
    memset(change.peer, 'a', MAP_ID_BYTES);
    change.move.id[0] = 1;
    change.move.source_epoch = maps_epoch('b');
    change.move.target_epoch = maps_epoch('a');
    return change;
}

START_TEST(an_anchored_map_refuses_each_other_way_to_take_the_anchor) {
    maps_fill();
    maps_expect_error(anchor_of('a', 5), "ERR I'm not the owner of hash slot 16383");
    maps_expect_error(anchor_of('b', 1),
                      "ERR The database does not exist or is not an unsharded database");
    ck_assert(maps_apply(anchor_of('b', 5)));
    maps_expect_error(maps_slots(MAP_SLOTS_DELETE, 'b', SLOT_ANCHOR, SLOT_ANCHOR), STAYS);
    maps_expect_error(maps_pair(MAP_MIGRATING, 'b', 'a', SLOT_ANCHOR), STAYS);
    maps_expect_error(maps_pair(MAP_IMPORTING, 'a', 'b', SLOT_ANCHOR), STAYS);
    maps_expect_error(maps_pair(MAP_SLOT_OWNER, 'a', 'a', SLOT_ANCHOR), STAYS);
    ck_assert(maps_apply(maps_pair(MAP_SLOT_OWNER, 'a', 'a', SLOT_ANCHOR - 1)));
    ck_assert(maps_apply(anchor_of('b', 0)));
    ck_assert(maps_apply(maps_pair(MAP_SLOT_OWNER, 'a', 'a', SLOT_ANCHOR)));
    ck_assert_uint_eq(maps.map->used_databases, 5);
}
END_TEST

START_TEST(the_anchor_of_a_failed_shard_can_be_taken) {
    maps_fill();
    struct map_change failure = maps_change(MAP_NODE_HEALTH, 'b');
    failure.flag = true;
    ck_assert(maps_apply(anchor_of('b', 2)) && maps_apply(failure));
    ck_assert(maps_apply(maps_slots(MAP_SLOTS_DELETE, 'a', SLOT_ANCHOR, SLOT_ANCHOR)));
    ck_assert(!maps.map->is_anchored);
}
END_TEST

START_TEST(a_move_takes_the_anchor_and_leaves_the_map_anchored) {
    maps_fill();
    ck_assert(maps_apply(anchor_of('b', 2)));
    ck_assert(maps_apply(move_of(MAP_MOVE_BEGIN, SLOT_ANCHOR - 3)));
    ck_assert(maps_apply(move_of(MAP_MOVE_COMMIT, SLOT_ANCHOR)));
    ck_assert(maps.map->is_anchored);
    maps_expect_error(maps_pair(MAP_SLOT_OWNER, 'b', 'b', SLOT_ANCHOR), STAYS);
}
END_TEST

START_TEST(copies_of_whole_databases_stay_hidden_when_these_become_spread) {
    maps_fill();
    struct slot_set slots = {.bits = {0}};
    map_add_slots(maps.map, maps.map->slots[SLOT_ANCHOR].owner, &slots);
    const uint16_t first = (uint16_t)slot_set_next(&slots, 0);
    ck_assert(maps_apply(move_of(MAP_MOVE_BEGIN, first)));
    ck_assert(maps_apply(move_of(MAP_MOVE_COMMIT, first)));
    ck_assert(maps_apply(spread_of(2)));
    ck_assert_uint_eq(slot_set_count(&maps.map->moved), SLOTS);
}
END_TEST

START_TEST(committing_first_fences_the_anchoring_by_the_source) {
    maps_fill();
    ck_assert(maps_apply(move_of(MAP_MOVE_BEGIN, SLOT_ANCHOR - 3)));
    ck_assert(maps_apply(move_of(MAP_MOVE_COMMIT, SLOT_ANCHOR)));
    ck_assert(!maps_apply(anchor_of('b', 2)));
    ck_assert(maps_apply(anchor_of('a', 2)));
    ck_assert_int_eq(maps.map->moves[0].state, MAP_MOVE_RUNNING);
}
END_TEST

START_TEST(the_number_changes_only_while_one_shard_has_all_keys) {
    maps_fill();
    ck_assert(!maps_apply(spread_of(4)));
    ck_assert(maps_apply(move_of(MAP_MOVE_BEGIN, SLOTS / 2)));
    ck_assert(maps_apply(move_of(MAP_MOVE_COMMIT, SLOTS / 2)));
    ck_assert(maps_apply(maps_pair(MAP_MIGRATING, 'a', 'b', 7)));
    ck_assert(!map_rests_on_one_shard(maps.map) && !maps_apply(spread_of(4)));
    ck_assert(maps_apply(maps_pair(MAP_STABLE, 'a', 'a', 7)));
    ck_assert(map_rests_on_one_shard(maps.map) && maps_apply(spread_of(4)));
    ck_assert(!maps_apply(spread_of(0)) && !maps_apply(spread_of(UINT64_C(1) << 32)));

    ck_assert(!maps_apply(spread_of(2))); /* b may still have copies. */
    ck_assert(maps_apply(maps_change(MAP_NODE_REMOVE, 'b')) && maps_apply(spread_of(2)));
    ck_assert(maps.map->is_anchored);
    ck_assert_uint_eq(maps.map->sharded.end, 2);
    ck_assert_uint_eq(maps.map->used_databases, 4);
}
END_TEST

/* Returns a new map of one node, which owns the slot unless that is SLOTS. */
static struct map *lone_map(char node, uint32_t spread, uint32_t slot) {
    maps_end();
    maps_begin();
    ck_assert(maps_apply(maps_node_add(node)) && maps_apply(spread_of(spread)));
    ck_assert(slot == SLOTS ||
              maps_apply(maps_slots(MAP_SLOTS_ADD, node, (uint16_t)slot, (uint16_t)slot)));
    return map_borrow(maps.map);
}

/* Merges and frees the two maps. Returns the number of spread databases, or 0 for a refusal. */
static uint32_t merged_spread(struct map *one, struct map *other) {
    struct map *merged = map_merge(one, 99, other, &maps.report);
    const uint32_t spread = merged == NULL ? 0 : merged->sharded.end;
    map_return(merged);
    map_return(one);
    map_return(other);
    return spread;
}

START_TEST(a_cluster_without_slots_takes_the_number_of_the_other) {
    ck_assert_uint_eq(merged_spread(lone_map('a', 2, 0), lone_map('b', 8, SLOTS)), 2);
    ck_assert_uint_eq(merged_spread(lone_map('a', 8, SLOTS), lone_map('b', 2, 0)), 2);
    ck_assert_uint_eq(merged_spread(lone_map('a', 1, SLOTS), lone_map('b', 8, SLOTS)), 8);
    ck_assert_uint_eq(merged_spread(lone_map('a', 8, 0), lone_map('b', 8, 1)), 8);
    ck_assert_uint_eq(merged_spread(lone_map('a', 2, 0), lone_map('b', 8, 1)), 0);
}
END_TEST

/* Applies the change as an entry of the group's log. */
static enum member_outcome apply_entry(struct member_state *state, struct map_change change) {
    struct buffer changes = BUFFER_EMPTY;
    struct buffer entry = BUFFER_EMPTY;
    map_change_write(&change, &changes);
    member_entry_write(
        &(struct member_entry){.kind = MEMBER_ENTRY_CHANGES, .changes = buffer_span(&changes)},
        &entry);
    const enum member_outcome outcome =
        member_state_apply(state, ++maps.index, buffer_span(&entry), &maps.report);
    buffer_free(&changes);
    buffer_free(&entry);
    return outcome;
}

START_TEST(the_group_keeps_the_databases_once_it_has_agreed_on_their_level) {
    maps_fill();
    struct member_state state = {.map = map_borrow(maps.map), .features = FEATURES_ONE_SERVER - 1};
    ck_assert_int_eq(apply_entry(&state, anchor_of('b', 7)), MEMBER_REFUSED);
    state.features = FEATURES_ONE_SERVER;
    ck_assert_int_eq(apply_entry(&state, anchor_of('b', 7)), MEMBER_APPLIED);
    struct buffer bytes = BUFFER_EMPTY;
    struct member_state read = MEMBER_STATE_EMPTY;
    member_state_write(&state, &bytes);
    ck_assert(!member_state_read(&read, span_of(bytes.bytes, bytes.length - 1)));
    ck_assert(member_state_read(&read, buffer_span(&bytes)));
    ck_assert(read.map->is_anchored);
    ck_assert_uint_eq(read.map->sharded.end, 1);
    ck_assert_uint_eq(read.map->used_databases, 7);
    member_state_free(&read);
    member_state_free(&state);
    buffer_free(&bytes);
}
END_TEST

/* Returns the change that shards exactly these databases. */
static struct map_change sharded_of(const char *text) {
    struct map_change change = {.kind = MAP_SHARDED};
    const struct span list = span_of_string(text);
    ck_assert(database_set_parse(&change.databases, &list, 1));
    return change;
}

START_TEST(unsharding_hides_the_copies_on_a_drained_shard) {
    maps_fill();
    ck_assert(!maps_apply(sharded_of("1")));
    ck_assert(maps_apply(maps_pair(MAP_SLOT_OWNER, 'a', 'a', SLOT_ANCHOR)));
    const enum map_change_kind steps[] = {MAP_MOVE_BEGIN, MAP_MOVE_COMMIT};
    for (size_t i = 0; i < UNIT_COUNT(steps); i++) {
        struct map_change change = move_of(steps[i], SLOTS / 2);
        slot_set_remove(&change.slots, SLOT_ANCHOR);
        ck_assert(maps_apply(change));
    }
    ck_assert(!slot_set_has(&maps.map->moved, SLOT_ANCHOR) && maps_apply(sharded_of("1")));
    ck_assert(slot_set_has(&maps.map->moved, SLOT_ANCHOR) && maps.map->is_anchored);
    ck_assert(maps_apply(anchor_of('a', 1)) && !maps_apply(anchor_of('a', 2)));
}
END_TEST

/* Returns a new map of one node without slots that shards these databases. */
static struct map *vacant_map(char node, const char *sharded) {
    map_return(lone_map(node, 1, SLOTS));
    ck_assert(maps_apply(sharded_of(sharded)));
    return map_borrow(maps.map);
}

START_TEST(a_set_overrides_only_the_default_of_a_cluster_without_slots) {
    ck_assert_uint_eq(merged_spread(vacant_map('a', "0"), vacant_map('b', "4")), 5);
    ck_assert_uint_eq(merged_spread(vacant_map('a', "4"), vacant_map('b', "0")), 5);
    ck_assert_uint_eq(merged_spread(vacant_map('a', "4"), vacant_map('b', "0-4")), 0);
    ck_assert_uint_eq(merged_spread(vacant_map('a', "4"), lone_map('b', 1, 0)), 1);
}
END_TEST

START_TEST(a_set_without_a_threshold_needs_its_level_and_is_stored) {
    const char *const sets[] = {"none", "1", "0,65535"};
    for (size_t i = 0; i < UNIT_COUNT(sets); i++) {
        const struct map_change change = sharded_of(sets[i]);
        struct member_state state = {.map = lone_map('a', 1, 0), .features = FEATURES_PEERS};
        ck_assert_int_eq(apply_entry(&state, change), MEMBER_REFUSED);
        state.features = FEATURES_SHARDING;
        ck_assert_int_eq(apply_entry(&state, change), MEMBER_APPLIED);
        struct buffer bytes = BUFFER_EMPTY;
        member_state_write(&state, &bytes);
        ck_assert(member_state_read(&state, buffer_span(&bytes)));
        ck_assert(database_set_equal(&state.map->sharded, &change.databases));
        member_state_free(&state);
        buffer_free(&bytes);
    }
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        an_anchored_map_refuses_each_other_way_to_take_the_anchor,
        the_anchor_of_a_failed_shard_can_be_taken,
        a_move_takes_the_anchor_and_leaves_the_map_anchored,
        copies_of_whole_databases_stay_hidden_when_these_become_spread,
        committing_first_fences_the_anchoring_by_the_source,
        the_number_changes_only_while_one_shard_has_all_keys,
        a_cluster_without_slots_takes_the_number_of_the_other,
        the_group_keeps_the_databases_once_it_has_agreed_on_their_level,
        unsharding_hides_the_copies_on_a_drained_shard,
        a_set_overrides_only_the_default_of_a_cluster_without_slots,
        a_set_without_a_threshold_needs_its_level_and_is_stored,
    };
    return unit_run(maps_suite("map_databases", tests, UNIT_COUNT(tests)));
}
