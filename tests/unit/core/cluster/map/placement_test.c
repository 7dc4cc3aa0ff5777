/* Where the cluster puts copies that it moves by itself. */
#include "base/random.h"
#include "core/cluster/map/placement.h"
#include "tests/unit/core/cluster/map/maps.h"

static void add_node(char name, const char *ip, const char *zone) {
    struct map_change change = maps_node_add(name);
    snprintf(change.facts.ip, sizeof(change.facts.ip), "%s", ip);
    snprintf(change.facts.zone, sizeof(change.facts.zone), "%s", zone);
    ck_assert(maps_apply(change));
}

/* Node a is in the first zone of the text, b in the second one ...; each has a host of its own. */
static void add_in_zones(const char *zones) {
    for (size_t i = 0; zones[i] != '\0'; i++) {
        char ip[MAP_IP_BYTES];
        char zone[2] = {zones[i], '\0'};
        snprintf(ip, sizeof(ip), "10.0.0.%zu", i);
        add_node((char)('a' + i), ip, zone);
    }
}

static void own(char node, uint16_t slot) {
    ck_assert(maps_apply(maps_slots(MAP_SLOTS_ADD, node, slot, slot)));
}

static void replicate(char node, char primary) {
    ck_assert(maps_apply(maps_pair(MAP_REPLICATE, node, primary, 0)));
}

static void lose(char node) {
    struct map_change change = maps_change(MAP_NODE_HEALTH, node);
    change.flag = true;
    ck_assert(maps_apply(change));
}

/* '-': none. */
static char name_of(uint16_t node) {
    return node == MAP_NOBODY ? '-' : (char)maps.map->nodes[node].id[0];
}

static char spare_for(char primary, uint32_t barrier) {
    return name_of(
        placement_spare(maps.map, maps.map->nodes[maps_find(primary)].shard, 0, barrier));
}

START_TEST(a_spare_replica_goes_where_it_stands_apart_and_leaves_the_others_apart) {
    add_in_zones("1212312");
    own('a', 0);
    own('b', 1);
    replicate('c', 'a'); /* in zone 1, as a */
    replicate('d', 'a'); /* in zone 2, as b, which has lost its replicas */
    replicate('e', 'a'); /* in zone 3 */
    ck_assert_int_eq(spare_for('b', 1), 'c');
    lose('c');
    ck_assert_int_eq(spare_for('b', 1), 'e');
    lose('e');
    ck_assert_int_eq(spare_for('b', 1), '-');
}
END_TEST

START_TEST(a_spare_replica_is_of_a_shard_with_more_than_the_barrier) {
    add_in_zones("1223231");
    own('a', 0);
    own('b', 1);
    own('c', 2);
    replicate('d', 'a');
    replicate('e', 'a');
    replicate('f', 'a');
    replicate('g', 'c');
    ck_assert_int_eq(spare_for('b', 3), '-');
    ck_assert_int_ne(spare_for('b', 2), '-');
    ck_assert_int_ne(spare_for('b', 0), 'g'); /* the only one of its shard stays */
}
END_TEST

static void join_in_sync(char node, char primary) {
    struct map_change change = maps_change(MAP_IN_SYNC, node);
    change.epoch = maps_epoch(primary);
    change.flag = true;
    ck_assert(maps_apply(change));
}

/* The replica of a that goes to b if c, d and e have so much of the log. */
static char least_for_b(uint64_t c, uint64_t d, uint64_t e) {
    uint64_t positions[] = {0, 0, c, d, e};
    uint16_t to = maps.map->nodes[maps_find('b')].shard;
    return name_of(placement_least(maps.map, placement_spare(maps.map, to, 0, 1), to, positions));
}

START_TEST(of_replicas_that_are_placed_equally_well_the_one_that_holds_least_goes) {
    add_in_zones("12333");
    own('a', 0);
    own('b', 1);
    for (const char *node = "cde"; *node != '\0'; node++) {
        replicate(*node, 'a');
        join_in_sync(*node, 'a');
    }
    ck_assert_int_eq(least_for_b(30, 20, 10), 'e');
    ck_assert_int_eq(least_for_b(30, 10, 20), 'd');
    ck_assert_int_eq(least_for_b(10, 10, 10), 'c');
    lose('e');
    ck_assert_int_eq(least_for_b(30, 20, 10), 'd');
}
END_TEST

START_TEST(the_only_replica_with_the_last_writes_stays_though_it_is_placed_best) {
    add_in_zones("1212");
    own('a', 0);
    own('b', 1);
    for (const char *node = "cd"; *node != '\0'; node++) {
        replicate(*node, 'a');
        join_in_sync(*node, 'a');
    }
    ck_assert_int_eq(least_for_b(20, 10, 0), '-');
    ck_assert_int_eq(least_for_b(20, 20, 0), 'c');
}
END_TEST

START_TEST(an_emptied_primary_follows_who_has_got_its_slots_if_they_stand_apart) {
    struct slot_set given = {.bits = {0}};
    slot_set_add(&given, 1);
    add_in_zones("1221");
    own('b', 1);
    own('c', 2);
    own('d', 3);
    ck_assert_int_eq(name_of(placement_new_primary(maps.map, maps_find('a'), &given)), 'b');
    slot_set_clear(&given);
    slot_set_add(&given, 3);
    ck_assert_int_eq(name_of(placement_new_primary(maps.map, maps_find('a'), &given)), 'b');
    replicate('a', 'b'); /* so c has fewer copies, and e is in zone 1, too */
    add_node('e', "10.0.0.9", "1");
    ck_assert_int_eq(name_of(placement_new_primary(maps.map, maps_find('e'), &given)), 'c');
    slot_set_clear(&given);
    slot_set_add(&given, 9);
    ck_assert_int_eq(name_of(placement_new_primary(maps.map, maps_find('e'), &given)), '-');
}
END_TEST

START_TEST(where_all_stand_on_one_host_the_receiver_of_the_slots_is_followed) {
    struct slot_set given = {.bits = {0}};
    slot_set_add(&given, 3);
    for (int i = 0; i < 4; i++) {
        add_node((char)('a' + i), "127.0.0.1", "");
    }
    own('b', 1);
    own('c', 2);
    own('d', 3);
    ck_assert_int_eq(name_of(placement_new_primary(maps.map, maps_find('a'), &given)), 'd');
}
END_TEST

/* ---- any cluster: no other replica would leave fewer shards in one zone ---- */

static uint32_t shards_in_one_zone(const struct map *map) {
    uint32_t count = 0;
    for (uint16_t shard = 0; shard < map->nodes_count; shard++) {
        const struct map_shard *place = &map->shards[shard];
        bool is_one = place->epoch != 0;
        for (uint16_t i = 0; is_one && i < map->nodes_count; i++) {
            is_one = map->nodes[i].shard != shard ||
                     placement_is_one_zone(&map->nodes[place->primary].facts, &map->nodes[i].facts);
        }
        count += is_one;
    }
    return count;
}

static uint32_t after_move(char node, char primary) {
    struct map *before = map_borrow(maps.map);
    replicate(node, primary);
    uint32_t count = shards_in_one_zone(maps.map);
    map_return(maps.map);
    maps.map = before;
    return count;
}

#define NODES 14
#define PRIMARIES 3

static void fill_at_random(struct random *random) {
    char zones[NODES + 1] = "";
    for (size_t i = 0; i < NODES; i++) {
        zones[i] = (char)('1' + random_below(random, 3));
    }
    add_in_zones(zones);
    for (uint16_t i = 0; i < PRIMARIES; i++) {
        own((char)('a' + i), i);
    }
    for (uint16_t i = PRIMARIES; i < NODES; i++) {
        replicate((char)('a' + i), (char)('b' + random_below(random, PRIMARIES - 1)));
    }
}

START_TEST(no_other_choice_would_leave_fewer_shards_in_one_zone) {
    for (uint64_t seed = 0; seed < 300; seed++) {
        struct random random;
        random_seed(&random, seed);
        maps_end();
        maps_begin();
        fill_at_random(&random);
        char chosen = spare_for('a', 1);
        ck_assert_int_ne(chosen, '-');
        uint32_t best = after_move(chosen, 'a');
        for (uint16_t i = PRIMARIES; i < NODES; i++) {
            if (placement_replicas(maps.map, maps.map->nodes[i].shard, 0) > 1) {
                ck_assert_msg(after_move((char)('a' + i), 'a') >= best, "seed %llu",
                              (unsigned long long)seed);
            }
        }
    }
}
END_TEST

START_TEST(a_standby_replica_moves_within_its_site_and_leaves_a_complete_head) {
    add_in_zones("12333");
    own('a', 0);
    own('b', 1);
    for (const char *node = "cde"; *node != '\0'; node++) {
        replicate(*node, 'a');
    }
    struct map_node *nodes = maps.map->nodes;
    const uint16_t to = nodes[1].shard;
    nodes[3].site = nodes[4].site = 1;
    nodes[3].is_head = nodes[4].is_complete = true;
    ck_assert_int_eq(spare_for('b', 1), '-');
    ck_assert_int_eq(name_of(placement_spare(maps.map, to, 1, 1)), '-');
    nodes[3].is_complete = true;
    ck_assert_int_eq(name_of(placement_spare(maps.map, to, 1, 1)), 'e');
    ck_assert_int_eq(name_of(placement_least(maps.map, 4, to, (uint64_t[5]){0})), 'e');
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        a_spare_replica_goes_where_it_stands_apart_and_leaves_the_others_apart,
        a_spare_replica_is_of_a_shard_with_more_than_the_barrier,
        of_replicas_that_are_placed_equally_well_the_one_that_holds_least_goes,
        the_only_replica_with_the_last_writes_stays_though_it_is_placed_best,
        an_emptied_primary_follows_who_has_got_its_slots_if_they_stand_apart,
        where_all_stand_on_one_host_the_receiver_of_the_slots_is_followed,
        no_other_choice_would_leave_fewer_shards_in_one_zone,
        a_standby_replica_moves_within_its_site_and_leaves_a_complete_head,
    };
    return unit_run(maps_suite("placement", tests, UNIT_COUNT(tests)));
}
