#include "base/memory.h"
#include "core/cluster/map/map_sites.h"
#include "core/cluster/member/decisions/balance/balancer.h"
#include "core/cluster/member/decisions/config/member_scripts.h"
#include "core/cluster/member/formats/profile.h"
#include "core/store/features.h"
#include "tests/simulation/cluster_balancing.h"
#include "tests/unit/core/cluster/member/members.h"

/* Of each primary that has some at first. Their bytes are more than a cluster is filled up to. */
#define OWN_SLOTS 600
#define PERIODS(count) ((uint64_t)(count)*BALANCING_PERIOD_MS)

static struct balancing *model;

#define AWAIT_BALANCER(condition)                                                                  \
    do {                                                                                           \
        uint64_t await_until = world->now_ms + LIMIT_MS;                                           \
        while (!(condition) && world->now_ms < await_until) {                                      \
            balancing_turn(model);                                                                 \
        }                                                                                          \
        ck_assert(condition);                                                                      \
    } while (0)

static struct node *node(size_t number) {
    return &world->nodes[number];
}

static void make_world(size_t count) {
    world = world_new(world_seed, count);
    world->network.keeps_order = true;
    world->quorum = 1;
    world->voters = 3;
    world->migrates_replicas = true;
    model = balancing_new(world);
}

/* The first nodes own slots. The others are empty primaries. */
static void form(size_t owners) {
    for (size_t i = 0; i < world->count; i++) {
        world_start(node(i));
    }
    meet_all();
    for (size_t i = 0; i < owners; i++) {
        struct map_change change = {.kind = MAP_SLOTS_ADD};
        memcpy(change.node, node(i)->id.bytes, MAP_ID_BYTES);
        for (size_t slot = i * OWN_SLOTS; slot < (i + 1) * OWN_SLOTS; slot++) {
            slot_set_add(&change.slots, (uint16_t)slot);
        }
        world_propose(node(i), &change, 1, TICKET);
        ck_assert_str_eq(await(), "");
    }
    pass_ms(2500); /* The voters and the leader have settled. */
}

static void begin_with(size_t count, size_t owners, enum balance_mode mode) {
    make_world(count);
    form(owners);
    balancing_configure(model, mode);
}

static void finish(void) {
    memory_free(model);
    end();
}

static enum balance_state state_at(size_t number) {
    return balancing_report(node(number)).state;
}

static bool says(const char *part) {
    return strstr(balancing_report(node(1)).sentence, part) != NULL;
}

static uint64_t slots_of(size_t number) {
    return balancing_sum(node(number), model->bytes) / BALANCING_SLOT_BYTES;
}

/* ---- slots ---- */

START_TEST(with_the_balancer_off_nothing_is_measured) {
    begin_with(3, 2, BALANCE_OFF);
    pass_ms(PERIODS(4));
    ck_assert(!node(0)->is_to_be_measured && !node(1)->is_to_be_measured);
    balancing_configure(model, BALANCE_SUGGEST);
    AWAIT(node(0)->is_to_be_measured && node(1)->is_to_be_measured);
    balancing_configure(model, BALANCE_OFF);
    AWAIT(state_at(0) == BALANCE_IS_OFF && state_at(1) == BALANCE_IS_OFF);
    finish();
}
END_TEST

START_TEST(suggestions_reach_each_node_and_move_nothing) {
    begin_with(3, 2, BALANCE_SUGGEST);
    for (size_t i = 0; i < 3; i++) {
        AWAIT_BALANCER(state_at(i) == BALANCE_IS_SUGGESTED);
    }
    balancing_pass(model, PERIODS(10));
    struct balance_report report = balancing_report(node(1));
    ck_assert_uint_eq(report.slots, 390);
    uint64_t bytes = 0;
    for (struct balance_report_move move; balance_report_take_move(&report.moves, &move);) {
        ck_assert(raft_id_equal(&move.target, &node(2)->id));
        ck_assert_uint_eq(move.ranges.length, BALANCE_RANGE_BYTES);
        bytes += move.bytes;
    }
    ck_assert_uint_eq(bytes, 390 * BALANCING_SLOT_BYTES);
    ck_assert_uint_eq(model->moves, 0);
    finish();
}
END_TEST

START_TEST(a_report_of_scattered_slots_is_cut_to_its_bound) {
    begin_with(3, 0, BALANCE_SUGGEST);
    struct map_change change = {.kind = MAP_SLOTS_ADD};
    memcpy(change.node, node(0)->id.bytes, MAP_ID_BYTES);
    for (uint16_t slot = 0; slot < SLOTS; slot += 2) {
        slot_set_add(&change.slots, slot);
    }
    world_propose(node(0), &change, 1, TICKET);
    AWAIT_BALANCER(state_at(1) == BALANCE_IS_SUGGESTED);
    struct balance_report report = balancing_report(node(1));
    ck_assert_uint_gt(report.slots * BALANCE_RANGE_BYTES, BALANCE_REPORT_BYTES_MAX);
    ck_assert_uint_gt(report.moves.length, BALANCE_REPORT_BYTES_MAX - 400);
    finish();
}
END_TEST

START_TEST(new_nodes_are_filled_within_the_budget) {
    begin_with(6, 3, BALANCE_AUTO);
    model->holds_moves = true;
    AWAIT_BALANCER(model->moves > 0);
    balancing_pass(model, PERIODS(8));
    ck_assert_uint_eq(model->moves, 2);
    model->holds_moves = false;
    balancing_come_to_rest(model, LIMIT_MS);
    ck_assert_uint_gt(model->moves, 2);
    ck_assert_uint_ge(slots_of(5), 290);
    finish();
}
END_TEST

START_TEST(a_node_that_soon_becomes_a_replica_gets_no_slots) {
    begin_with(3, 2, BALANCE_AUTO);
    balancing_pass(model, PERIODS(BALANCER_UNEVEN_PERIODS - 1));
    replicate(node(2), node(0));
    balancing_come_to_rest(model, LIMIT_MS);
    ck_assert_uint_eq(model->moves, 0);
    finish();
}
END_TEST

START_TEST(weights_set_the_shares_and_the_weight_0_drains) {
    begin_with(3, 3, BALANCE_AUTO);
    node(0)->weight = 0;
    node(1)->weight = 300;
    balancing_configure(model, BALANCE_AUTO);
    balancing_come_to_rest(model, LIMIT_MS);
    ck_assert_uint_eq(slots_of(0), 0);
    ck_assert_uint_ge(slots_of(1), 1300);
    node(1)->weight = node(2)->weight = 0;
    balancing_configure(model, BALANCE_AUTO);
    AWAIT_BALANCER(says("Cannot rebalance because all primaries have weight 0"));
    finish();
}
END_TEST

START_TEST(an_empty_cluster_is_dealt_by_slots) {
    begin_with(3, 2, BALANCE_AUTO);
    memset(model->bytes, 0, sizeof(model->bytes));
    model->bytes[0] = 500;
    const struct node *third = node(2);
    AWAIT_BALANCER(
        third->map->shards[third->map->nodes[map_find(third->map, third->id.bytes)].shard].slots >=
        385);
    finish();
}
END_TEST

static void heat(uint64_t load) {
    for (int i = 0; i < 12; i++) {
        model->loads[10 * i] = load;
    }
}

START_TEST(hot_slots_go_to_quiet_nodes_and_stay_there) {
    begin_with(3, 3, BALANCE_AUTO);
    model->noise_percent = 20;
    heat(50000);
    balancing_come_to_rest(model, LIMIT_MS);
    ck_assert_uint_le(balancing_sum(node(0), model->loads), 250000);
    ck_assert_uint_ge(slots_of(0), OWN_SLOTS - 12);
    uint64_t moves = model->moves;
    balancing_pass(model, PERIODS(40));
    ck_assert_uint_le(model->moves, moves + 1); /* five hot slots are at the edge of the band */
    finish();
}
END_TEST

START_TEST(a_burst_or_a_light_load_moves_nothing) {
    begin_with(3, 3, BALANCE_AUTO);
    heat(5000);
    balancing_pass(model, PERIODS(8));
    heat(500000);
    balancing_pass(model, PERIODS(1));
    heat(5000);
    balancing_pass(model, PERIODS(8));
    ck_assert_uint_eq(model->moves, 0);
    ck_assert_int_eq(state_at(1), BALANCE_IS_EVEN);
    finish();
}
END_TEST

START_TEST(failed_moves_are_reported_and_tried_less_and_less_often) {
    begin_with(2, 1, BALANCE_AUTO);
    model->fails_moves = true;
    AWAIT_BALANCER(says("A slot migration failed: The target has no room"));
    balancing_pass(model, PERIODS(50));
    ck_assert_uint_le(model->moves, 6);
    model->fails_moves = false;
    balancing_come_to_rest(model, LIMIT_MS);
    finish();
}
END_TEST

START_TEST(a_cancelled_move_does_not_come_back_soon) {
    begin_with(2, 1, BALANCE_AUTO);
    model->holds_moves = true;
    AWAIT_BALANCER(node(0)->map->moves_count > 0);
    struct map_change change = {.kind = MAP_MOVE_CANCEL};
    memcpy(change.move.id, node(0)->map->moves[0].id, MAP_ID_BYTES);
    world_propose(node(0), &change, 1, TICKET);
    ck_assert_str_eq(await(), "");
    balancing_pass(model, PERIODS(BALANCER_PAUSE_PERIODS_MAX / 2));
    struct balance_report report = balancing_report(node(1));
    ck_assert_str_eq(report.sentence, "A slot migration was canceled");
    ck_assert_uint_eq(model->moves, 1);
    finish();
}
END_TEST

START_TEST(nothing_moves_while_a_primary_with_slots_is_lost) {
    begin_with(4, 3, BALANCE_AUTO);
    world_stop(node(2), false);
    AWAIT_BALANCER(says("has failed"));
    ck_assert_uint_eq(model->moves, 0);
    world_start(node(2));
    balancing_come_to_rest(model, LIMIT_MS);
    finish();
}
END_TEST

/* ---- unsafe scripts ---- */

/* Gives all running nodes this window, and lets them send their tables. */
static void exchange_scripts(uint64_t window_ms) {
    for (size_t i = 0; i < world->count; i++) {
        struct unsafe_scripts local = {0};
        if (node(i)->member != NULL) {
            member_scripts_exchange(node(i)->member, &local, window_ms);
            member_scripts_send(node(i)->member, false);
        }
    }
}

/* One of three shards owns slots, and a node that does not lead has seen an unsafe script. */
static void begin_with_script(uint32_t database, bool has_peers) {
    make_world(3);
    form(1);
    static char address[] = "10.0.0.0:7000";
    static char *const addresses[] = {address};
    for (size_t i = 0; has_peers && i < world->count; i++) {
        world_stop(node(i), false);
        node(i)->peers =
            (struct member_peers_plan){.addresses = addresses, .count = 1, .copies = 1};
        world_start(node(i));
        pass_ms(2500);
    }
    struct unsafe_scripts local = {
        .count = 1, .items = {{.access.database = database, .seen_ms = world->now_ms}}};
    member_scripts_exchange(node(world_leader(world) == node(1) ? 2 : 1)->member, &local,
                            UINT32_MAX);
    exchange_scripts(UINT32_MAX);
    balancing_configure(model, BALANCE_AUTO);
}

START_TEST(an_unsafe_script_holds_the_second_shard_until_it_expires) {
    begin_with_script(0, true);
    AWAIT_BALANCER(says(BALANCER_AWAITS_DECISION));
    /* The leader restarts with an empty table. */
    struct node *leader = world_leader(world);
    world_stop(leader, false);
    world_start(leader);
    exchange_scripts(UINT32_MAX);
    balancing_pass(model, PERIODS(20));
    ck_assert(says(BALANCER_AWAITS_DECISION));
    ck_assert_uint_eq(model->moves, 0);
    exchange_scripts(PERIODS(20));
    AWAIT_BALANCER(slots_of(1) > 0 && slots_of(2) > 0);
    finish();
}
END_TEST

START_TEST(scripts_hold_nothing_without_peers_or_in_an_unsharded_database) {
    for (uint32_t database = 0; database < 2; database++) {
        begin_with_script(database, database == 1);
        AWAIT_BALANCER(slots_of(1) > 0);
        finish();
    }
}
END_TEST

/* ---- users ---- */

/* The node has the first COUNT users of one list. */
static void give_users(size_t number, size_t count) {
    struct profile *profile = memory_alloc_zeroed(sizeof(*profile) + count * sizeof(uint64_t));
    profile->digests[PROFILE_RULES] = count;
    for (; profile->name_count < count; profile->name_count++) {
        profile->names[profile->name_count] = profile->name_count;
    }
    member_set_profile(node(number)->member, profile);
}

START_TEST(a_primary_that_is_known_to_lack_a_user_gets_no_slots) {
    make_world(4);
    form(2);
    ck_assert_ptr_ne(world_leader(world), node(3));
    give_users(0, 2);
    give_users(1, 2);
    give_users(2, 1);
    balancing_configure(model, BALANCE_AUTO);
    AWAIT_BALANCER(says("No slots are migrated to primary 10.0.0.2:7002"));
    ck_assert_uint_eq(slots_of(2), 0);
    ck_assert_uint_ge(slots_of(3), 380); /* a node whose users are unknown */

    give_users(2, 2);
    balancing_come_to_rest(model, LIMIT_MS);
    uint64_t slots = slots_of(2);
    ck_assert_uint_ge(slots, 280);

    give_users(2, 1);
    AWAIT_BALANCER(says("No slots are migrated"));
    ck_assert_uint_eq(slots_of(2), slots);
    node(2)->weight = 0;
    balancing_configure(model, BALANCE_AUTO);
    AWAIT_BALANCER(slots_of(2) == 0);
    finish();
}
END_TEST

/* ---- replicas ---- */

static uint32_t copies_of(size_t number) {
    const struct map *map = node(number)->map;
    return map_shard_nodes(map, map->nodes[map_find(map, node(number)->id.bytes)].shard);
}

/* Nodes 0 and 1 have slots. Node 0 gets so many of the next nodes as replicas, node 1 the rest. */
static void begin_shards(size_t count, size_t first_replicas, enum balance_mode mode) {
    begin_with(count, 2, BALANCE_OFF);
    for (size_t i = 2; i < count; i++) {
        replicate(node(i), node(i < 2 + first_replicas ? 0 : 1));
        AWAIT(in_sync(node(i), node(i)));
    }
    balancing_configure(model, mode);
}

START_TEST(a_shard_whose_only_replica_was_removed_gets_a_spare_one) {
    begin_shards(5, 2, BALANCE_OFF);
    struct map_change change = {.kind = MAP_NODE_REMOVE};
    memcpy(change.node, node(4)->id.bytes, MAP_ID_BYTES);
    world_propose(node(0), &change, 1, TICKET);
    ck_assert_str_eq(await(), "");
    AWAIT(copies_of(1) == 1);
    AWAIT(copies_of(1) == 2);
    AWAIT(copies_of(0) == 2);
    finish();
}
END_TEST

START_TEST(a_shard_that_never_had_a_replica_gets_one_only_with_auto) {
    begin_shards(4, 2, BALANCE_SUGGEST);
    balancing_pass(model, 7000);
    ck_assert_uint_eq(copies_of(1), 1);
    balancing_configure(model, BALANCE_AUTO);
    AWAIT_BALANCER(copies_of(1) == 2);
    finish();
}
END_TEST

/* Nodes 1 and 7 are in one zone, and so is node 4 of the other shard. */
START_TEST(a_member_that_is_lost_for_good_is_replaced_from_another_zone) {
    begin_shards(8, 3, BALANCE_OFF);
    world->balance.period_ms = 10000;
    balancing_configure(model, BALANCE_AUTO);
    world_stop(node(5), false);
    pass_ms(2000);
    world_stop(node(6), false);
    pass_ms(50000);
    ck_assert_uint_eq(copies_of(1), 4);
    AWAIT(copies_of(1) == 5);
    ck_assert(world_shard(node(4)) == world_shard(node(0)));
    finish();
}
END_TEST

/* ---- a standby site ---- */

/* Nodes 0 to 2 are at home, and node 3 is a complete standby replica of node 0. */
static void begin_sites(size_t owners) {
    make_world(6);
    for (size_t i = 0; i < world->count; i++) {
        map_site_name_set(node(i)->site, span_of_string(i < 3 ? "east" : "west"));
    }
    form(owners);
    replicate(node(2), node(0));
    replicate(node(3), node(0));
    AWAIT(map_has_complete_node(node(0)->map));
}

START_TEST(slots_migrate_only_to_home_shards_with_a_reachable_standby_replica) {
    begin_sites(1);
    balancing_configure(model, BALANCE_AUTO);
    AWAIT_BALANCER(says("because it lacks a complete replica in the standby site"));
    world_stop(node(3), false);
    AWAIT_BALANCER(says("while the standby site is unreachable"));
    replicate(node(4), node(1));
    balancing_pass(model, PERIODS(10));
    ck_assert_uint_eq(model->moves, 0);
    world_start(node(3));
    AWAIT_BALANCER(state_at(1) == BALANCE_IS_EVEN);
    ck_assert_uint_ge(slots_of(1), 290);

    struct map_change change = {.kind = MAP_SITE_SWITCH, .flag = true, .site = "west"};
    world->is_data_cut[0][3] = world->is_data_cut[3][0] = true;
    world_propose(node(0), &change, 1, TICKET);
    AWAIT_BALANCER(says("during a site switchover"));
    finish();
}
END_TEST

START_TEST(a_shard_without_a_standby_replica_gets_a_spare_one_of_that_site) {
    begin_sites(2);
    replicate(node(4), node(0));
    pass_ms(50000);
    ck_assert_uint_eq(copies_of(1), 1);
    AWAIT(map_is_promotable(node(0)->map));
    ck_assert(world_shard(node(4)) == world_shard(node(1)));
    finish();
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        with_the_balancer_off_nothing_is_measured,
        suggestions_reach_each_node_and_move_nothing,
        a_report_of_scattered_slots_is_cut_to_its_bound,
        new_nodes_are_filled_within_the_budget,
        a_node_that_soon_becomes_a_replica_gets_no_slots,
        weights_set_the_shares_and_the_weight_0_drains,
        an_empty_cluster_is_dealt_by_slots,
        hot_slots_go_to_quiet_nodes_and_stay_there,
        a_burst_or_a_light_load_moves_nothing,
        failed_moves_are_reported_and_tried_less_and_less_often,
        a_cancelled_move_does_not_come_back_soon,
        nothing_moves_while_a_primary_with_slots_is_lost,
        an_unsafe_script_holds_the_second_shard_until_it_expires,
        scripts_hold_nothing_without_peers_or_in_an_unsharded_database,
        a_primary_that_is_known_to_lack_a_user_gets_no_slots,
        a_shard_whose_only_replica_was_removed_gets_a_spare_one,
        a_shard_that_never_had_a_replica_gets_one_only_with_auto,
        a_member_that_is_lost_for_good_is_replaced_from_another_zone,
        slots_migrate_only_to_home_shards_with_a_reachable_standby_replica,
        a_shard_without_a_standby_replica_gets_a_spare_one_of_that_site,
    };
    return unit_run(unit_suite("member_balance", tests, UNIT_COUNT(tests)));
}
