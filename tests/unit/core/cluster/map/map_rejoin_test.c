#include "core/cluster/map/map_rejoin.h"

#include "core/cluster/map/map_merge.h"
#include "tests/unit/core/cluster/map/maps.h"

static struct map_change slots_of(char node, uint16_t first, uint16_t last) {
    struct map_change change = maps_change(MAP_SLOTS_ADD, node);
    for (uint32_t slot = first; slot <= last; slot++) {
        slot_set_add(&change.slots, (uint16_t)slot);
    }
    return change;
}

static struct map_change replicate(char node, char primary) {
    struct map_change change = maps_change(MAP_REPLICATE, node);
    memset(change.peer, primary, MAP_ID_BYTES);
    change.flag = true;
    return change;
}

static struct map_change failed(char node) {
    struct map_change change = maps_change(MAP_NODE_HEALTH, node);
    change.flag = true;
    return change;
}

static struct map_change promote(char node) {
    uint16_t place = map_find(maps.map, maps_change(MAP_PROMOTE, node).node);
    struct map_change change = maps_change(MAP_PROMOTE, node);
    change.epoch = maps.map->shards[maps.map->nodes[place].shard].epoch;
    return change;
}

static uint16_t place_of(const struct map *map, char node) {
    unsigned char id[MAP_ID_BYTES];
    memset(id, node, MAP_ID_BYTES);
    return map_find(map, id);
}

static void expect_owner(const struct map *map, uint16_t slot, char node) {
    ck_assert_uint_eq(map_slot_owner(map, slot), place_of(map, node));
}

/* Of a, with the replica b, and of c, with d. */
static void two_shards(void) {
    for (int node = 'a'; node <= 'd'; node++) {
        ck_assert(maps_apply(maps_node_add((char)node)));
    }
    ck_assert(maps_apply(slots_of('a', 0, 99)));
    ck_assert(maps_apply(slots_of('c', 100, 199)));
    ck_assert(maps_apply(replicate('b', 'a')));
    ck_assert(maps_apply(replicate('d', 'c')));
}

/* A cluster is founded anew where a and d are lost. Answers its map; maps.map is the old one's. */
static struct map *split(void) {
    two_shards();
    struct map *old = map_borrow(maps.map);
    ck_assert(maps_apply(failed('a')) && maps_apply(failed('d')));
    ck_assert(maps_apply(promote('b')));
    struct map *map = maps.map;
    maps.map = old;
    return map;
}

static void expect_no_shard_twice(const struct map *map) {
    for (uint16_t i = 0; i < map->shards_count; i++) {
        for (uint16_t j = 0; j < i; j++) {
            ck_assert_mem_ne(map->shards[i].id, map->shards[j].id, MAP_ID_BYTES);
        }
    }
}

static struct map *merge(const struct map *map) {
    struct map *rest = map_rejoin(map, maps.map, &maps.report);
    ck_assert_ptr_nonnull(rest);
    map_check(rest);
    /* It travels as bytes. */
    struct buffer bytes = BUFFER_EMPTY;
    map_write(rest, &bytes);
    map_return(rest);
    rest = map_read(buffer_span(&bytes));
    ck_assert_ptr_nonnull(rest);
    struct map *merged = map_merge(map, 1000, rest, &maps.report);
    ck_assert_msg(merged != NULL, "%.*s", (int)maps.report.length, maps.report.bytes);
    map_return(rest);
    buffer_free(&bytes);
    expect_no_shard_twice(merged);
    return merged;
}

START_TEST(what_the_new_cluster_serves_stays_as_it_is) {
    struct map *map = split();
    ck_assert(maps_apply(failed('b')) && maps_apply(failed('c')) && maps_apply(promote('d')));
    struct map *merged = merge(map);
    ck_assert_uint_eq(merged->nodes_count, 4);
    ck_assert_uint_eq(merged->shards_count, 2);
    expect_owner(merged, 0, 'b');
    expect_owner(merged, 100, 'c');
    ck_assert_uint_eq(map_primary_of(merged, place_of(merged, 'a')), place_of(merged, 'b'));
    ck_assert_uint_eq(map_primary_of(merged, place_of(merged, 'd')), place_of(merged, 'c'));
    map_return(merged);
    map_return(map);
}
END_TEST

START_TEST(a_shard_that_only_the_old_cluster_serves_is_as_it_is_there) {
    for (int node = 'a'; node <= 'd'; node++) {
        ck_assert(maps_apply(maps_node_add((char)node)));
    }
    ck_assert(maps_apply(slots_of('a', 0, 99)) && maps_apply(slots_of('d', 100, 199)));
    ck_assert(maps_apply(replicate('b', 'a')));
    struct map *old = map_borrow(maps.map);
    ck_assert(maps_apply(failed('a')) && maps_apply(failed('b')));
    struct map *map = maps.map;
    maps.map = old;
    ck_assert(maps_apply(failed('d')) && maps_apply(promote('b')));
    struct map *merged = merge(map);
    expect_owner(merged, 0, 'b');
    expect_owner(merged, 100, 'd');
    ck_assert_uint_eq(map_primary_of(merged, place_of(merged, 'a')), place_of(merged, 'b'));
    map_return(merged);
    map_return(map);
}
END_TEST

START_TEST(nodes_and_slots_that_only_the_old_cluster_has_come_along) {
    struct map *map = split();
    ck_assert(maps_apply(maps_node_add('e')) && maps_apply(maps_node_add('f')));
    ck_assert(maps_apply(slots_of('e', 200, 299)) && maps_apply(slots_of('a', 300, 300)));
    ck_assert(maps_apply(replicate('f', 'a')));
    struct map *merged = merge(map);
    ck_assert_uint_eq(merged->nodes_count, 6);
    expect_owner(merged, 0, 'b');
    expect_owner(merged, 200, 'e');
    expect_owner(merged, 300, 'a');
    ck_assert_uint_eq(map_primary_of(merged, place_of(merged, 'f')), place_of(merged, 'a'));
    map_return(merged);
    map_return(map);
}
END_TEST

START_TEST(a_replica_that_moved_to_a_shard_that_stays_returns_to_its_own) {
    two_shards();
    struct map *old = map_borrow(maps.map);
    ck_assert(maps_apply(failed('a')) && maps_apply(failed('c')) && maps_apply(failed('d')));
    ck_assert(maps_apply(promote('b')));
    struct map *map = maps.map;
    maps.map = old;
    ck_assert(maps_apply(replicate('d', 'a')));
    struct map *merged = merge(map);
    ck_assert_uint_eq(merged->shards_count, 2);
    expect_owner(merged, 0, 'b');
    expect_owner(merged, 100, 'c');
    ck_assert_uint_eq(map_primary_of(merged, place_of(merged, 'd')), place_of(merged, 'c'));
    map_return(merged);
    map_return(map);
}
END_TEST

START_TEST(unsharded_keys_of_the_old_cluster_do_not_decide_who_keeps_their_slot) {
    two_shards();
    ck_assert(maps_apply(slots_of('a', SLOT_ANCHOR, SLOT_ANCHOR)));
    struct map *old = map_copy(maps.map);
    old->is_anchored = true;
    ck_assert(maps_apply(failed('a')));
    struct map *unserved = map_borrow(maps.map);
    ck_assert(maps_apply(promote('b')));
    struct map *served = maps.map;
    maps.map = old;

    struct map *merged = merge(served);
    expect_owner(merged, SLOT_ANCHOR, 'b');
    map_return(merged);
    struct map *rest = map_rejoin(unserved, old, &maps.report);
    expect_owner(rest, SLOT_ANCHOR, 'a');
    ck_assert(rest->is_anchored);
    map_return(rest);
    map_return(served);
    map_return(unserved);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        what_the_new_cluster_serves_stays_as_it_is,
        a_shard_that_only_the_old_cluster_serves_is_as_it_is_there,
        nodes_and_slots_that_only_the_old_cluster_has_come_along,
        a_replica_that_moved_to_a_shard_that_stays_returns_to_its_own,
        unsharded_keys_of_the_old_cluster_do_not_decide_who_keeps_their_slot,
    };
    return unit_run(maps_suite("map_rejoin", tests, UNIT_COUNT(tests)));
}
