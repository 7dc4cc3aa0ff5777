/* Nodes whose disks are full, fail, hang or are slow, and replicas that make no progress. */
#include "tests/unit/core/cluster/member/members.h"

#include "core/store/features.h"

#include <errno.h>

static bool others_take_over(void) {
    return world_may_serve(&world->nodes[1]) || world_may_serve(&world->nodes[2]);
}

START_TEST(a_primary_whose_disk_is_full_or_fails_gives_its_place_to_a_replica_that_can_write) {
    static const enum member_disk states[] = {MEMBER_DISK_FULL, MEMBER_DISK_FAILS};
    form_shard(3, 1);
    world->nodes[0].state_of_disk = states[_i];
    world->nodes[1].state_of_disk = MEMBER_DISK_FULL;
    AWAIT(others_take_over());
    ck_assert(world_may_serve(&world->nodes[2]));
    ck_assert_ptr_nonnull(strstr(world->nodes[0].warning, "This primary accepts no writes"));
    AWAIT(world->nodes[0].role == MEMBER_REPLICA);
    end();
}
END_TEST

START_TEST(a_primary_whose_disk_fails_for_all_it_writes_is_replaced) {
    form_shard(3, 1);
    world->nodes[0].state_of_disk = MEMBER_DISK_FAILS;
    simulated_disk_fail(world->nodes[0].simulated, 0, UINT64_MAX, EIO);
    AWAIT(others_take_over());
    simulated_disk_heal(world->nodes[0].simulated);
    end();
}
END_TEST

START_TEST(a_primary_whose_disk_is_full_stays_where_no_replica_can_write) {
    form_shard(3, 1);
    uint64_t epoch = world->nodes[0].epoch;
    for (size_t i = 0; i < 3; i++) {
        world->nodes[i].state_of_disk = MEMBER_DISK_FULL;
    }
    for (int i = 0; i < 1000; i++) {
        pass_ms(10);
        ck_assert(world_may_serve(&world->nodes[0]));
    }
    ck_assert_uint_eq(world->nodes[0].epoch, epoch);
    end();
}
END_TEST

START_TEST(a_disk_that_was_full_for_a_moment_moves_no_primary) {
    form_shard(3, 1);
    uint64_t epoch = world->nodes[0].epoch;
    for (int i = 0; i < 10; i++) {
        world->nodes[0].state_of_disk = MEMBER_DISK_FULL;
        pass_ms(1000);
        world->nodes[0].state_of_disk = MEMBER_DISK_WRITES;
        pass_ms(500);
    }
    ck_assert_uint_eq(world->nodes[0].epoch, epoch);
    end();
}
END_TEST

/* Whoever is the primary has no room, and all others have. */
START_TEST(disks_that_are_full_by_turns_do_not_send_a_shard_to_and_fro) {
    form_shard(3, 1);
    uint64_t before = world->failovers;
    for (int i = 0; i < 600; i++) {
        for (size_t j = 0; j < 3; j++) {
            struct node *node = &world->nodes[j];
            node->state_of_disk =
                node->role == MEMBER_PRIMARY ? MEMBER_DISK_FULL : MEMBER_DISK_WRITES;
        }
        pass_ms(100);
    }
    ck_assert_uint_ge(world->failovers, before + 2);
    ck_assert_uint_le(world->failovers, before + 4);
    end();
}
END_TEST

/* A longer promise than any before has to be written first. */
START_TEST(a_successor_serves_though_the_disk_of_the_old_primary_takes_no_promise) {
    form_shard(3, 1);
    simulated_disk_fill(world->nodes[0].simulated, true);
    configure(&world->nodes[1], 4000, false);
    member_fail_over(world->nodes[1].member, TICKET, MEMBER_HAND_OVER,
                     world_clock(&world->nodes[1]));
    ck_assert_str_eq(await(), "");
    AWAIT(world_may_serve(&world->nodes[1]));
    ck_assert(!in_sync(&world->nodes[1], &world->nodes[0]));
    pass_ms(2000);
    ck_assert(!in_sync(&world->nodes[1], &world->nodes[0]));
    simulated_disk_fill(world->nodes[0].simulated, false);
    AWAIT(in_sync(&world->nodes[1], &world->nodes[0]));
    ck_assert(world_may_serve(&world->nodes[1]));
    end();
}
END_TEST

/* That of a node that has never promised, too. */
START_TEST(the_old_primary_promises_to_its_successor_though_its_disk_is_full) {
    form_shard(3, 1);
    simulated_disk_fill(world->nodes[0].simulated, true);
    member_fail_over(world->nodes[1].member, TICKET, MEMBER_HAND_OVER,
                     world_clock(&world->nodes[1]));
    ck_assert_str_eq(await(), "");
    AWAIT(world_may_serve(&world->nodes[1]));
    ck_assert(in_sync(&world->nodes[1], &world->nodes[0]));
    end();
}
END_TEST

START_TEST(a_replica_that_cannot_write_is_refused_as_successor_before_writes_wait) {
    static const enum member_disk states[] = {MEMBER_DISK_FULL, MEMBER_DISK_FAILS};
    static const char *const words[] = {"cannot be promoted because its disk is full",
                                        "cannot be promoted because its disk is failing"};
    form_shard(3, 1);
    struct node *replica = &world->nodes[1];
    replica->state_of_disk = states[_i];
    pass_ms(500);
    member_fail_over(replica->member, TICKET, MEMBER_HAND_OVER, world_clock(replica));
    ck_assert(world->answers[TICKET].is_there);
    ck_assert_ptr_nonnull(strstr(world->answers[TICKET].error, words[_i]));
    pass_ms(500);
    ck_assert(!world->nodes[0].server.holds_writes);
    end();
}
END_TEST

/* The other replica holds all, and is lost. Behind a quorum of two, nobody confirms writes then. */
START_TEST(a_primary_serves_though_the_only_replica_that_is_left_has_no_room) {
    form_shard(3, (uint16_t)_i);
    struct node *primary = &world->nodes[0];
    world->nodes[2].state_of_disk = MEMBER_DISK_FULL;
    AWAIT(primary->server.follower_position[2] < primary->server.follower_position[1]);
    world_stop(&world->nodes[1], false);
    AWAIT(!in_sync(primary, &world->nodes[1]));
    AWAIT(world_may_serve(primary));
    for (int i = 0; i < 500; i++) {
        pass_ms(10);
        ck_assert(world_may_serve(primary));
    }
    ck_assert(!in_sync(primary, &world->nodes[2]));
    world->nodes[2].state_of_disk = MEMBER_DISK_WRITES;
    AWAIT(in_sync(primary, &world->nodes[2]));
    end();
}
END_TEST

START_TEST(a_replica_that_falls_behind_for_want_of_room_does_not_take_over) {
    form_shard_of(4, 2, 1);
    struct node *replica = &world->nodes[1];
    replica->state_of_disk = MEMBER_DISK_FULL;
    AWAIT(!in_sync(&world->nodes[0], replica));
    world_stop(&world->nodes[0], false);
    for (int i = 0; i < 500; i++) {
        pass_ms(10);
        ck_assert(!world_may_serve(replica));
    }
    end();
}
END_TEST

/* Nobody writes to the primary, since its disk is full, too. */
START_TEST(a_replica_without_room_is_in_sync_while_it_holds_all) {
    form_shard(3, 1);
    struct server *primary = &world->nodes[0].server;
    world->nodes[0].state_of_disk = MEMBER_DISK_FULL;
    for (size_t i = 1; i < 3; i++) {
        AWAIT(primary->follower_position[i] == primary->copy.count);
        world->nodes[i].state_of_disk = MEMBER_DISK_FULL;
    }
    pass_ms(5000);
    ck_assert(in_sync(&world->nodes[0], &world->nodes[1]));
    ck_assert(in_sync(&world->nodes[0], &world->nodes[2]));
    end();
}
END_TEST

/* It alone may have what the primary has acknowledged. */
START_TEST(a_replica_without_room_stays_in_sync_while_the_quorum_needs_it) {
    form_shard(2, 2);
    world->nodes[1].state_of_disk = MEMBER_DISK_FULL;
    pass_ms(5000);
    ck_assert(in_sync(&world->nodes[0], &world->nodes[1]));
    end();
}
END_TEST

/* Its file cannot say yet that it is alone. */
START_TEST(a_node_without_room_that_leaves_takes_no_change_of_the_cluster_with_it) {
    begin(2, 1);
    meet_all();
    struct node *node = &world->nodes[1];
    simulated_disk_fill(node->simulated, true);
    member_reset(node->member, WORLD_ANSWERS_MAX, false, world_clock(node));
    AWAIT(nodes_of(&world->nodes[0]) == 1);
    pass_ms(1000);
    struct map_change change = {.kind = MAP_SLOTS_ADD};
    memcpy(change.node, node->id.bytes, MAP_ID_BYTES);
    slot_set_add(&change.slots, 5);
    world_propose(node, &change, 1, TICKET);
    simulated_disk_fill(node->simulated, false);
    AWAIT(nodes_of(node) == 1);
    pass_ms(1000);
    ck_assert_uint_eq(node->map->slots[5].owner, MAP_NOBODY);
    end();
}
END_TEST

/* Like form_shard_of(), but three nodes vote. */
static void form_current_shard(size_t count, size_t members, uint16_t quorum) {
    begin(count, quorum);
    meet_all();
    ck_assert_str_eq(give_slot(&world->nodes[0], 0), "");
    for (size_t i = 1; i < members; i++) {
        replicate(&world->nodes[i], &world->nodes[0]);
        AWAIT(in_sync(&world->nodes[0], &world->nodes[i]));
    }
    AWAIT(world_may_serve(&world->nodes[0]) && world_status(&world->nodes[0]).voters == 3);
    pass_ms(500);
}

START_TEST(a_primary_whose_disk_hangs_is_replaced_and_returns_as_a_replica) {
    form_current_shard(3, 3, (uint16_t)_i);
    world->nodes[0].disk_latency_ms = UINT64_MAX;
    pass_ms(4000);
    ck_assert(others_take_over());
    pass_ms(6000);
    ck_assert_ptr_nonnull(strstr(world_status(&world->nodes[1]).weakness_counts, "disk_fails=1"));
    ck_assert(world_status(&world->nodes[0]).lacks_leader);
    world->nodes[0].disk_latency_ms = 0;
    AWAIT(in_sync(&world->nodes[1], &world->nodes[0]));
    end();
}
END_TEST

/* The shard has no replica, too few for its quorum, or only replicas whose disks hang too. */
START_TEST(a_primary_whose_disk_hangs_stays_without_a_successor) {
    form_current_shard(3, (size_t)_i, _i == 2 ? 2 : 1);
    const uint64_t epoch = world->nodes[0].epoch;
    for (size_t i = 0; i < (_i == 3 ? 3 : 1); i++) {
        world->nodes[i].disk_latency_ms = UINT64_MAX;
        pass_ms(200);
    }
    pass_ms(8000);
    ck_assert(world_may_serve(&world->nodes[0]));
    ck_assert(in_sync(&world->nodes[0], &world->nodes[_i - 1]));
    ck_assert_uint_eq(world->nodes[0].epoch, epoch);
    end();
}
END_TEST

START_TEST(a_primary_keeps_its_lease_while_its_raft_log_is_slow) {
    form_current_shard(3, 3, 2);
    world->nodes[0].disk_latency_ms = 1500;
    const uint64_t index = world->nodes[0].map->index;
    struct map_change change = {.kind = MAP_SLOTS_ADD};
    memcpy(change.node, world->nodes[0].id.bytes, MAP_ID_BYTES);
    slot_set_add(&change.slots, 1);
    world_propose(&world->nodes[1], &change, 1, TICKET);
    while (world->nodes[0].map->index == index) {
        world_turn(world);
        ck_assert(world_may_serve(&world->nodes[0]));
    }
    end();
}
END_TEST

START_TEST(a_replica_without_its_link_leaves_the_in_sync_set_until_it_catches_up) {
    form_current_shard(3, 3, (uint16_t)_i);
    world->is_asynchronous = true; /* member_lag_test.c covers write-quorum auto. */
    world_settings(&world->nodes[0]);
    world->is_data_cut[0][2] = true;
    pass_ms(2000);
    ck_assert(in_sync(&world->nodes[0], &world->nodes[2]));
    pass_ms(1000);
    ck_assert(!in_sync(&world->nodes[0], &world->nodes[2]));
    world->is_data_cut[0][2] = false;
    AWAIT(in_sync(&world->nodes[0], &world->nodes[2]));
    end();
}
END_TEST

START_TEST(a_replica_that_logs_but_applies_nothing_leaves_the_in_sync_set) {
    form_current_shard(3, 3, 1);
    world->nodes[2].hangs_until = UINT64_MAX;
    pass_ms(MEMBER_HANGING_MS_MIN / 2);
    ck_assert(in_sync(&world->nodes[0], &world->nodes[2]));
    AWAIT(!in_sync(&world->nodes[0], &world->nodes[2]));
    pass_ms(1000);
    ck_assert(!in_sync(&world->nodes[0], &world->nodes[2]));
    world->nodes[2].hangs_until = 0;
    AWAIT(in_sync(&world->nodes[0], &world->nodes[2]));
    end();
}
END_TEST

static void replicate_nothing(struct node *replica) {
    (void)replica;
}

START_TEST(a_leader_without_a_wal_does_not_elect_itself_while_a_newer_copy_loads) {
    world = world_new(world_seed, 3);
    world->network.keeps_order = true;
    world->quorum = 1;
    world->is_asynchronous = true; /* as without a WAL */
    world->voters = 3;
    for (size_t i = 0; i < world->count; i++) {
        world_start(&world->nodes[i]);
    }
    meet_all();
    pass_ms(5000);
    struct node *leader = world_leader(world);
    struct node *primary = &world->nodes[(leader->number + 1) % world->count];
    ck_assert_str_eq(give_slot(primary, 0), "");
    replicate(leader, primary);
    AWAIT(in_sync(leader, leader) && leader->server.copy.count > 0);
    pass_ms(2000);

    world->follow = replicate_nothing;
    leader->server.copy.unsynced = leader->server.copy.count; /* as without a WAL */
    (void)server_append(primary);
    pass_ms(500);
    world_stop(primary, false);
    world_start(primary);
    primary->server.role.is_loaded = false;
    pass_ms(10000);
    ck_assert(world_leader(world) == leader && in_sync(leader, leader));
    ck_assert_int_ne(leader->role, MEMBER_PRIMARY);
    world_stop(primary, false);
    AWAIT(world_may_serve(leader));
    end();
}
END_TEST

int main(void) {
    Suite *suite = suite_create("member_disk");
    TCase *tcase = tcase_create("member_disk");
    tcase_set_timeout(tcase, UNIT_TIMEOUT_SECONDS);
    tcase_add_loop_test(
        tcase, a_primary_whose_disk_is_full_or_fails_gives_its_place_to_a_replica_that_can_write, 0,
        2);
    tcase_add_test(tcase, a_primary_whose_disk_fails_for_all_it_writes_is_replaced);
    tcase_add_test(tcase, a_primary_whose_disk_is_full_stays_where_no_replica_can_write);
    tcase_add_test(tcase, a_disk_that_was_full_for_a_moment_moves_no_primary);
    tcase_add_test(tcase, disks_that_are_full_by_turns_do_not_send_a_shard_to_and_fro);
    tcase_add_test(tcase, a_successor_serves_though_the_disk_of_the_old_primary_takes_no_promise);
    tcase_add_test(tcase, the_old_primary_promises_to_its_successor_though_its_disk_is_full);
    tcase_add_loop_test(
        tcase, a_replica_that_cannot_write_is_refused_as_successor_before_writes_wait, 0, 2);
    tcase_add_loop_test(tcase, a_primary_serves_though_the_only_replica_that_is_left_has_no_room, 1,
                        3);
    tcase_add_test(tcase, a_replica_that_falls_behind_for_want_of_room_does_not_take_over);
    tcase_add_test(tcase, a_replica_without_room_is_in_sync_while_it_holds_all);
    tcase_add_test(tcase, a_replica_without_room_stays_in_sync_while_the_quorum_needs_it);
    tcase_add_test(tcase, a_node_without_room_that_leaves_takes_no_change_of_the_cluster_with_it);
    tcase_add_loop_test(tcase, a_primary_whose_disk_hangs_is_replaced_and_returns_as_a_replica, 1,
                        3);
    tcase_add_loop_test(tcase, a_primary_whose_disk_hangs_stays_without_a_successor, 1, 4);
    tcase_add_test(tcase, a_primary_keeps_its_lease_while_its_raft_log_is_slow);
    tcase_add_loop_test(
        tcase, a_replica_without_its_link_leaves_the_in_sync_set_until_it_catches_up, 1, 3);
    tcase_add_test(tcase, a_replica_that_logs_but_applies_nothing_leaves_the_in_sync_set);
    tcase_add_test(tcase, a_leader_without_a_wal_does_not_elect_itself_while_a_newer_copy_loads);
    suite_add_tcase(suite, tcase);
    return unit_run(suite);
}
