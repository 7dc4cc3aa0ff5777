/* Where the cluster puts copies that it moves by itself. */
#include "base/random.h"
#include "core/cluster/map/placement.h"
#include "core/cluster/member/decisions/placement/planner.h"
#include "tests/unit/core/cluster/map/maps.h"

static uint16_t min_replicas;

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

/* Moves a node. Its former primary confirms the quorum at once. */
static void replicate(char node, char primary) {
    const uint16_t former = maps.map->nodes[maps_find(node)].shard;
    ck_assert(maps_apply(maps_pair(MAP_REPLICATE, node, primary, 0)));
    maps.map->shards[former].lacks_member = false;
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

/* Runs the planner of a shard's primary, or of the leader, until `waited_ms` have passed. Returns
 * its changes. */
static struct buffer plan_of(uint16_t donor, const struct planner_node *seen, uint64_t waited_ms) {
    struct planner planner = {.calm_since_ms = 0};
    struct planner_view view = {
        .map = maps.map, .nodes = seen, .now_ms = 1, .donor = donor, .min_replicas = min_replicas};
    struct buffer changes = BUFFER_EMPTY;
    struct buffer note = BUFFER_EMPTY;
    for (int i = 0; i < 2 && changes.length == 0; i++, view.now_ms += waited_ms) {
        planner_next(&planner, &view, &changes, &note);
    }
    buffer_free(&note);
    return changes;
}

/* Returns the first move that any node proposes, as the names of the node and its new primary. */
static const char *next_move(const struct planner_node *seen, uint64_t waited_ms) {
    static char move[3];
    memcpy(move, "--", 3);
    for (uint16_t donor = MAP_NOBODY; donor != maps.map->shards_count && move[0] == '-'; donor++) {
        struct buffer changes = plan_of(donor, seen, waited_ms);
        struct span rest = buffer_span(&changes);
        for (struct map_change change; map_change_read(&rest, &change);) {
            move[0] = (char)change.node[0];
            move[1] = (char)change.peer[0];
        }
        buffer_free(&changes);
    }
    return move;
}

/* Returns the replica that goes to a primary whose last replica was removed. */
static char spare_for(char primary, uint16_t barrier) {
    struct planner_node seen[MAP_NODES_MAX];
    for (uint16_t i = 0; i < maps.map->nodes_count; i++) {
        seen[i] = (struct planner_node){.barrier = barrier, .is_bereft = i == maps_find(primary)};
    }
    return next_move(seen, 5000)[0];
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
    const struct planner_node seen[] = {
        [1] = {.is_bereft = true}, {.position = c}, {.position = d}, {.position = e}};
    return next_move(seen, 5000)[0];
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
    ck_assert_int_eq(name_of(planner_new_primary(maps.map, maps_find('a'), &given, 0)), 'b');
    slot_set_clear(&given);
    slot_set_add(&given, 3);
    ck_assert_int_eq(name_of(planner_new_primary(maps.map, maps_find('a'), &given, 0)), 'b');
    replicate('a', 'b'); /* so c has fewer copies, and e is in zone 1, too */
    add_node('e', "10.0.0.9", "1");
    ck_assert_int_eq(name_of(planner_new_primary(maps.map, maps_find('e'), &given, 0)), 'c');
    slot_set_clear(&given);
    slot_set_add(&given, 9);
    ck_assert_int_eq(name_of(planner_new_primary(maps.map, maps_find('e'), &given, 0)), '-');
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
    ck_assert_int_eq(name_of(planner_new_primary(maps.map, maps_find('a'), &given, 0)), 'd');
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
            if (map_shard_nodes(maps.map, maps.map->nodes[i].shard) > 2) {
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
    const struct planner_node seen[5] = {{0}};
    maps.map->sites.has_standby = true;
    nodes[3].site = nodes[4].site = 1;
    nodes[3].is_head = nodes[4].is_complete = true;
    ck_assert_int_eq(spare_for('b', 1), '-');
    ck_assert_str_eq(next_move(seen, 60000), "--");
    nodes[3].is_complete = true;
    ck_assert_str_eq(next_move(seen, 60000), "eb");
}
END_TEST

/* ---- with cluster-peers ---- */

#define MINUTE_MS 60000
#define OVERDUE_MS 125000

/* Forms shards of consecutive nodes, all in sync. Leftover nodes are spares. */
static void form(const char *zones, uint8_t copies, uint16_t quorum) {
    maps_end();
    maps_begin();
    add_in_zones(zones);
    const uint16_t count = (uint16_t)strlen(zones);
    for (uint16_t i = 0; i < count; i++) {
        const char node = (char)('a' + i);
        const char primary = (char)(node - i % copies);
        const bool is_spare = i >= count - count % copies;
        if (!is_spare && node == primary) {
            own(node, i);
        } else if (!is_spare) {
            replicate(node, primary);
            join_in_sync(node, primary);
        }
        maps.map->nodes[i].listing = (struct map_listing){.copies = copies, .is_spare = is_spare};
        maps.map->shards[maps.map->nodes[i].shard].quorum = quorum;
    }
}

START_TEST(a_swap_weakens_only_the_crowded_shard_and_only_one_runs) {
    const struct planner_node seen[12] = {{0}};
    form("112233445566", 3, 2);
    ck_assert_str_eq(next_move(seen, MINUTE_MS - 1), "--");
    ck_assert_str_eq(next_move(seen, MINUTE_MS), "bd");
    replicate('b', 'd');
    ck_assert_str_eq(next_move(seen, MINUTE_MS), "--");
    join_in_sync('b', 'd');
    ck_assert_str_eq(next_move(seen, 5000), "ea");
}
END_TEST

START_TEST(a_spare_separates_copies_before_a_swap_does) {
    struct planner_node seen[8] = {{0}};
    struct planner_move moves[PLANNER_ADVICE_MAX];
    form("11123412", 3, 1);
    ck_assert_str_eq(next_move(seen, MINUTE_MS - 1), "--");
    ck_assert_str_eq(next_move(seen, MINUTE_MS), "ha");
    ck_assert_uint_eq(plan_of(0, seen, MINUTE_MS).length, 0);
    ck_assert_uint_eq(planner_advise(&(struct planner_view){.map = maps.map, .nodes = seen}, moves),
                      1);
    ck_assert_int_eq(name_of(moves[0].node), 'h');
    maps.map->nodes[7].listing.peers = 9;
    ck_assert_str_eq(next_move(seen, MINUTE_MS), "bd");
    form("1112342", 3, 1);
    ck_assert_str_eq(next_move(seen, MINUTE_MS), "bd");
    form("1123", 3, 2);
    ck_assert_str_eq(next_move(seen, MINUTE_MS), "--");
    form("112", 2, 1);
    ck_assert_str_eq(next_move(seen, MINUTE_MS), "ca");
    seen[0].barrier = PLANNER_PINNED;
    ck_assert_str_eq(next_move(seen, MINUTE_MS), "--");
}
END_TEST

/* Whether a step for the first shard is due after so long. */
static bool is_due_after(const struct planner_node *seen, uint64_t waited_ms) {
    struct planner planner = {.calm_since_ms = 0};
    struct planner_forecast forecast = {.prospect = PLANNER_STAYS};
    struct planner_view view = {.map = maps.map, .nodes = seen};
    planner_foresee(&planner, &view, &forecast);
    view.now_ms += waited_ms;
    planner_foresee(&planner, &view, &forecast);
    return forecast.is_due;
}

START_TEST(a_step_is_due_only_while_waiting_for_it_can_help) {
    const struct planner_node seen[6] = {{0}};
    const struct planner_node pinned[6] = {[3].barrier = PLANNER_PINNED};
    const uint64_t minute_ms = MINUTE_MS;
    form("112233", 3, 2);
    ck_assert(!is_due_after(seen, 0));
    ck_assert(is_due_after(seen, minute_ms / 2));
    ck_assert(!is_due_after(pinned, minute_ms));
    ck_assert(!is_due_after(seen, 3 * minute_ms));
    ck_assert(is_due_after(seen, 4 * minute_ms));
    replicate('b', 'd');
    ck_assert(!is_due_after(pinned, 0));
    ck_assert(is_due_after(seen, 59 * minute_ms));
    ck_assert(!is_due_after(seen, 60 * minute_ms));
    join_in_sync('b', 'd');
    ck_assert(is_due_after(seen, minute_ms));
    ck_assert(!is_due_after(seen, 3 * minute_ms));
    lose('e');
    ck_assert(is_due_after(seen, 59 * minute_ms));
    ck_assert(!is_due_after(seen, 60 * minute_ms));
    ck_assert(!is_due_after(pinned, 0));
}
END_TEST

START_TEST(a_swap_needs_two_copies_the_quorum_and_consent) {
    const struct planner_node fine[6] = {{0}};
    struct planner_move moves[PLANNER_ADVICE_MAX];
    form("1122", 2, 1);
    ck_assert_str_eq(next_move(fine, MINUTE_MS), "--");
    ck_assert_uint_eq(planner_advise(&(struct planner_view){.map = maps.map, .nodes = fine}, moves),
                      2);
    form("112233", 3, 3);
    ck_assert_str_eq(next_move(fine, MINUTE_MS), "--");
    form("112233", 3, 2);
    min_replicas = 2;
    ck_assert_str_eq(next_move(fine, MINUTE_MS), "--");
    min_replicas = 0;
    const struct planner_node obstacles[][6] = {
        {[0].barrier = 2},        {[3].barrier = PLANNER_PINNED}, {[1].barrier = PLANNER_PINNED},
        {[1].is_doubtful = true}, {[1].memory_mib = 100},         {[2].presence = PLANNER_ABSENT},
    };
    for (size_t i = 0; i < UNIT_COUNT(obstacles); i++) {
        ck_assert_msg(next_move(obstacles[i], MINUTE_MS)[0] == '-', "obstacle %zu", i);
    }
    const struct planner_node impaired[6] = {[1].is_doubtful = true, [2].is_doubtful = true};
    ck_assert_uint_eq(
        planner_advise(&(struct planner_view){.map = maps.map, .nodes = impaired}, moves), 0);
}
END_TEST

START_TEST(a_shard_without_replicas_gets_a_spare_before_a_replica) {
    const struct planner_node seen[7] = {
        [4].presence = PLANNER_ABSENT, [5].presence = PLANNER_ABSENT};
    form("1231232", 3, 2);
    lose('e');
    lose('f');
    ck_assert_str_eq(next_move(seen, 4999), "--");
    ck_assert_str_eq(next_move(seen, 5000), "gd");
}
END_TEST

START_TEST(a_donor_keeps_a_replica_that_can_write_and_take_over) {
    struct planner_node seen[6] = {{0}};
    form("123123", 3, 2);
    lose('e');
    lose('f');
    ck_assert_str_eq(next_move(seen, 5000), "bd");
    maps.map->nodes[2].no_failover = true;
    ck_assert_str_eq(next_move(seen, 5000), "cd");
    seen[1].presence = PLANNER_ABSENT;
    ck_assert_str_eq(next_move(seen, 5000), "--");
}
END_TEST

START_TEST(a_swap_does_not_begin_if_it_could_not_end) {
    const struct planner_node seen[6] = {
        [1].memory_mib = 4, [3].memory_mib = 4, [4].memory_mib = 4, [5].memory_mib = 4};
    form("112233", 3, 2);
    ck_assert_str_eq(next_move(seen, MINUTE_MS), "--");
    struct planner_node sizes[6] = {
        [1] = {.data_mib = 10, .free_disk_mib = 289}, [3].data_mib = 150};
    ck_assert_str_eq(next_move(sizes, MINUTE_MS), "--");
    sizes[1].free_disk_mib++;
    ck_assert_str_eq(next_move(sizes, MINUTE_MS), "bd");
    maps.map->nodes[3].listing.copies = 2;
    ck_assert_str_eq(next_move((struct planner_node[6]){{0}}, MINUTE_MS), "--");
    /* Data that has grown meanwhile does not keep a swap from ending. */
    const struct planner_node grown[6] = {
        [0].data_mib = 150, [4].free_disk_mib = 150, [5].free_disk_mib = 149};
    form("112233", 3, 2);
    replicate('b', 'd');
    join_in_sync('b', 'd');
    ck_assert_str_eq(next_move(grown, MINUTE_MS), "ea");
}
END_TEST

START_TEST(a_swap_that_is_stuck_is_undone_or_takes_a_spare) {
    struct planner_node seen[7] = {{0}};
    form("1122331", 3, 2);
    replicate('b', 'd');
    ck_assert_str_eq(next_move(seen, OVERDUE_MS), "--");
    ck_assert_str_eq(next_move(seen, UINT64_C(60) * MINUTE_MS), "ga");
    seen[6].presence = PLANNER_ABSENT;
    ck_assert_str_eq(next_move(seen, OVERDUE_MS), "--");
    seen[1] = (struct planner_node){.presence = PLANNER_ABSENT, .is_stranded = true};
    ck_assert_str_eq(next_move(seen, OVERDUE_MS), "ba");
}
END_TEST

/* Runs the primaries of two shards for some minutes, and returns their moves. Shard a cannot feed
 * the replicas in `unfed`, once they have moved. */
static const char *moves_within(uint64_t minutes, const char *unfed) {
    static char moves[64];
    static struct planner planners[2];
    struct planner_node seen[6] = {{0}};
    memset(planners, 0, sizeof(planners));
    memset(moves, 0, sizeof(moves));
    for (uint64_t second = 1; second < 60 * minutes; second++) {
        const struct planner_view view = {.map = maps.map,
                                          .nodes = seen,
                                          .now_ms = 1000 * second,
                                          .donor = (uint16_t)((second + 1) % 2)};
        struct buffer changes = BUFFER_EMPTY;
        struct buffer note = BUFFER_EMPTY;
        planner_next(&planners[view.donor], &view, &changes, &note);
        struct span rest = buffer_span(&changes);
        for (struct map_change change; map_change_read(&rest, &change);) {
            const char move[] = {(char)change.node[0], (char)change.peer[0], ' '};
            if (change.kind == MAP_REPLICATE) {
                ck_assert_uint_lt(strlen(moves) + sizeof(move), sizeof(moves));
                memcpy(moves + strlen(moves), move, sizeof(move));
                replicate(move[0], move[1]);
                seen[maps_find(move[0])].is_stranded =
                    move[1] == 'a' && strchr(unfed, move[0]) != NULL;
                if (!seen[maps_find(move[0])].is_stranded) {
                    join_in_sync(move[0], move[1]);
                }
            }
        }
        buffer_free(&changes);
        buffer_free(&note);
    }
    return moves;
}

START_TEST(a_second_replica_that_gets_no_data_goes_back_once) {
    form("112233", 3, 2);
    ck_assert_str_eq(moves_within(20, "e"), "bd ea ed fa ");
    form("112233", 3, 2);
    ck_assert_str_eq(moves_within(20, "bcef"), "bd ea ed fa ");
}
END_TEST

START_TEST(the_donor_that_can_still_lose_a_node_is_first_but_not_the_only_one) {
    const struct planner_node seen[9] = {{0}};
    form("112112323", 3, 2);
    replicate('h', 'd');
    join_in_sync('h', 'd');
    lose('i');
    ck_assert_str_eq(next_move(seen, 5000), "eg");
    ck_assert_str_eq(next_move(seen, 11000), "bg");
}
END_TEST

/* Checks that each shard has one node in each of three zones. */
static void check_apart(const char *zones) {
    const struct map *map = maps.map;
    for (uint16_t i = 0; i < map->nodes_count; i++) {
        ck_assert_msg(map_shard_nodes(map, map->nodes[i].shard) == 3, "%s", zones);
        MAP_FOR_SHARD(map, map->nodes[i].shard, j) {
            ck_assert_msg(i == j || zones[i] != zones[j], "%s", zones);
        }
    }
}

START_TEST(swaps_end_with_all_copies_apart) {
    const struct planner_node seen[12] = {{0}};
    struct random random;
    random_seed(&random, 1);
    char zones[] = "111122223333";
    for (uint16_t round = 0; round < 60; round++) {
        for (size_t i = 1; i < strlen(zones); i++) {
            const size_t other = random_below(&random, i + 1);
            const char zone = zones[i];
            zones[i] = zones[other];
            zones[other] = zone;
        }
        form(zones, 3, (uint16_t)(1 + round % 2));
        const char *move = NULL;
        for (int steps = 0; (move = next_move(seen, MINUTE_MS))[0] != '-'; steps++) {
            ck_assert_msg(steps < 20, "%s", zones);
            replicate(move[0], move[1]);
            join_in_sync(move[0], move[1]);
        }
        check_apart(zones);
    }
}
END_TEST

/* ---- surplus members ---- */

/* Forms one shard, whose last node is an in-sync stand-in beyond cluster-copies. */
static void form_with_stand_in(const char *zones, uint16_t quorum) {
    const uint8_t copies = (uint8_t)(strlen(zones) - 1);
    form(zones, copies, quorum);
    replicate((char)('a' + copies), 'a');
    join_in_sync((char)('a' + copies), 'a');
    maps.map->nodes[copies].listing.is_stand_in = true;
}

/* Whether the first shard's stand-in must leave the in-sync set after so long. */
static bool is_released_after(const struct planner_node *seen, uint64_t waited_ms) {
    struct planner_release release = {.epoch = 0};
    struct planner_view view = {.map = maps.map, .nodes = seen, .min_replicas = min_replicas};
    struct buffer changes = BUFFER_EMPTY;
    struct buffer note = BUFFER_EMPTY;
    planner_release_next(&release, &view, &changes, &note);
    view.now_ms += waited_ms;
    planner_release_next(&release, &view, &changes, &note);
    ck_assert_uint_eq(changes.length, 0);
    return release.is_due;
}

START_TEST(a_stand_in_is_released_after_a_calm_minute) {
    struct planner_node seen[4] = {{0}};
    form_with_stand_in("1234", 2);
    ck_assert(!is_released_after(seen, MINUTE_MS - 1));
    ck_assert(is_released_after(seen, MINUTE_MS));
    seen[1].presence = PLANNER_ABSENT;
    ck_assert(!is_released_after(seen, MINUTE_MS));
    seen[1].presence = PLANNER_PRESENT;
    maps.map->nodes[1].is_in_sync = false;
    ck_assert(!is_released_after(seen, MINUTE_MS));
    lose('b');
    ck_assert(!is_released_after(seen, MINUTE_MS));
}
END_TEST

START_TEST(a_stand_in_that_makes_a_zone_fatal_is_released_sooner) {
    const struct planner_node seen[4] = {{0}};
    form_with_stand_in("1231", 2);
    ck_assert(!is_released_after(seen, 4999));
    ck_assert(is_released_after(seen, 5000));
}
END_TEST

START_TEST(a_stand_in_stays_while_its_shard_is_safer_with_it) {
    const struct planner_node seen[4] = {{0}};
    form_with_stand_in("1112", 1); /* the second zone */
    ck_assert(!is_released_after(seen, MINUTE_MS));
    form_with_stand_in("1234", 3); /* the quorum after the loss of a node */
    ck_assert(!is_released_after(seen, MINUTE_MS));
    form_with_stand_in("1234", 1);
    min_replicas = 2;
    ck_assert(!is_released_after(seen, MINUTE_MS));
    min_replicas = 0;
    maps.map->nodes[1].no_failover = maps.map->nodes[2].no_failover = true;
    ck_assert(!is_released_after(seen, MINUTE_MS));
    form_with_stand_in("1234", 2);
    maps.map->shards[0].primary = 3;
    ck_assert(!is_released_after(seen, MINUTE_MS));
}
END_TEST

START_TEST(any_other_surplus_member_stays_and_is_named) {
    const struct planner_node seen[4] = {{0}};
    form_with_stand_in("1223", 2);
    maps.map->nodes[3].listing.is_stand_in = false;
    ck_assert(!is_released_after(seen, MINUTE_MS));
    const struct planner_view view = {.map = maps.map, .nodes = seen};
    const struct planner_surplus surplus = planner_surplus_of(&view, 0);
    ck_assert_int_eq(name_of(surplus.node), 'c');
    ck_assert(surplus.adds_risk && !surplus.is_stand_in);
    /* Without cluster-copies, only a member that adds a risk is surplus. */
    for (size_t i = 0; i < 4; i++) {
        maps.map->nodes[i].listing.copies = 0;
    }
    ck_assert_int_eq(name_of(planner_surplus_of(&view, 0).node), 'c');
    maps.map->nodes[2].facts.zone[0] = '4';
    ck_assert_int_eq(name_of(planner_surplus_of(&view, 0).node), '-');
}
END_TEST

START_TEST(a_released_node_is_marked_until_it_may_get_keys_of_its_own) {
    form_with_stand_in("1231", 2);
    const struct map_change release = maps_pair(MAP_RELEASE, 'd', 'X', 0);
    ck_assert(!maps_apply(release));
    maps.map->nodes[3].is_in_sync = false;
    ck_assert(maps_apply(release));
    ck_assert(maps.map->nodes[3].listing.is_spare && maps.map->nodes[3].listing.is_released);
    ck_assert(!maps_apply(release));
    ck_assert(maps_apply(maps_pair(MAP_IMPORTING, 'd', 'a', 0)));
    ck_assert(!map_listings_have_stand_ins(maps.map));
}
END_TEST

START_TEST(a_stand_in_that_changes_its_shard_is_an_ordinary_member) {
    form("1231231", 3, 2);
    replicate('g', 'a');
    maps.map->nodes[6].listing.is_stand_in = true;
    replicate('g', 'd');
    ck_assert(!map_listings_have_stand_ins(maps.map));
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
        a_swap_weakens_only_the_crowded_shard_and_only_one_runs,
        a_spare_separates_copies_before_a_swap_does,
        a_step_is_due_only_while_waiting_for_it_can_help,
        a_swap_needs_two_copies_the_quorum_and_consent,
        a_shard_without_replicas_gets_a_spare_before_a_replica,
        a_donor_keeps_a_replica_that_can_write_and_take_over,
        a_swap_does_not_begin_if_it_could_not_end,
        a_swap_that_is_stuck_is_undone_or_takes_a_spare,
        a_second_replica_that_gets_no_data_goes_back_once,
        the_donor_that_can_still_lose_a_node_is_first_but_not_the_only_one,
        swaps_end_with_all_copies_apart,
        a_stand_in_is_released_after_a_calm_minute,
        a_stand_in_that_makes_a_zone_fatal_is_released_sooner,
        a_stand_in_stays_while_its_shard_is_safer_with_it,
        any_other_surplus_member_stays_and_is_named,
        a_released_node_is_marked_until_it_may_get_keys_of_its_own,
        a_stand_in_that_changes_its_shard_is_an_ordinary_member,
    };
    return unit_run(maps_suite("planner", tests, UNIT_COUNT(tests)));
}
