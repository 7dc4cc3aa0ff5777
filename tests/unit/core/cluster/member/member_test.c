/* One behaviour of a node's part in the cluster each, in a cluster without faults but those that a
 * test makes (tests/simulation/cluster_world.h). */
#include "core/cluster/member/decisions/joining/member_join.h"
#include "core/cluster/member/formats/member_bus.h"
#include "core/cluster/member/formats/member_file.h"
#include "core/cluster/member/group/member_group.h"
#include "core/store/features.h"
#include "tests/simulation/seeds.h"
#include "tests/unit/core/cluster/member/members.h"

#include <stdio.h>

START_TEST(a_node_alone_answers_a_change_in_the_event_that_asks_for_it) {
    begin(1, 1);
    ck_assert_str_eq(give_slot(&world->nodes[0], 0), "");
    for (uint16_t slot = 1; slot < 50; slot++) {
        struct map_change change = {.kind = MAP_SLOTS_ADD};
        memcpy(change.node, world->nodes[0].id.bytes, MAP_ID_BYTES);
        slot_set_add(&change.slots, slot);
        world_propose(&world->nodes[0], &change, 1, TICKET);
        ck_assert(world->answers[TICKET].is_there);
        world->answers[TICKET].is_there = false;
    }
    end();
}
END_TEST

START_TEST(two_clusters_that_own_one_slot_do_not_merge) {
    begin(2, 1);
    ck_assert_str_eq(give_slot(&world->nodes[0], 7), "");
    ck_assert_str_eq(give_slot(&world->nodes[1], 7), "");
    for (size_t i = 0; i < 2; i++) {
        world_meet(&world->nodes[i], &world->nodes[1 - i], TICKET);
        ck_assert_str_eq(await(), "ERR Slot 7 is already busy: the two clusters cannot be merged");
    }
    ck_assert_uint_eq(nodes_of(&world->nodes[0]), 1);
    ck_assert_str_eq(give_slot(&world->nodes[0], 8), ""); /* neither stands still */
    ck_assert_str_eq(give_slot(&world->nodes[1], 9), "");
    end();
}
END_TEST

/* Its group of one is merged with the other one's, whatever their sizes. */
static void stand_still(struct node *node, const struct node *other) {
    struct member_entry entry = {.kind = MEMBER_ENTRY_MERGE_BEGIN,
                                 .asker = {.bytes = "anybody"},
                                 .session = 1,
                                 .number = 1,
                                 .group = other->group,
                                 .contact = {.id = other->id}};
    struct buffer bytes = BUFFER_EMPTY;
    struct buffer packet = BUFFER_EMPTY;
    snprintf(entry.contact.ip, sizeof(entry.contact.ip), "10.0.0.%zu", other->number);
    entry.contact.bus_port = (uint16_t)(other->port + 10000);
    member_entry_write(&entry, &bytes);
    struct member_message message = {
        .kind = MEMBER_FORWARD, .group = node->group, .bytes = buffer_span(&bytes)};
    member_message_write(&message, &packet);
    member_link_up(node->member, &other->id, entry.contact.ip, entry.contact.bus_port,
                   world_clock(node));
    member_receive(node->member, &other->id, buffer_span(&packet), world_clock(node));
    buffer_free(&bytes);
    buffer_free(&packet);
}

START_TEST(three_clusters_that_wait_for_each_other_in_a_ring_become_one) {
    begin(3, 1);
    pass_ms(1000);
    for (size_t i = 0; i < 3; i++) {
        struct node *next = &world->nodes[(i + 1) % 3];
        stand_still(&world->nodes[i], next);
        world_meet(&world->nodes[i], next, TICKET + i);
    }
    pass_ms(3000); /* and do not wait until they give up */
    for (size_t i = 0; i < 3; i++) {
        ck_assert_uint_eq(nodes_of(&world->nodes[i]), 3);
    }
    end();
}
END_TEST

START_TEST(a_primary_that_dies_is_replaced_by_a_replica_in_sync) {
    form_shard(3, 2);
    uint64_t epoch = world->nodes[0].epoch;
    world_stop(&world->nodes[0], false);
    AWAIT(world_may_serve(&world->nodes[1]) || world_may_serve(&world->nodes[2]));
    world_start(&world->nodes[0]);
    AWAIT(world->nodes[0].role == MEMBER_REPLICA && world->nodes[0].epoch > epoch);
    end();
}
END_TEST

/* Who did not run has heard nobody: that tells nothing of the others. What they said meanwhile is
 * read only after the first tick. */
START_TEST(a_leader_that_was_asleep_replaces_nobody) {
    form_shard(3, 1);
    struct node *leader = &world->nodes[0];
    struct node *primary = &world->nodes[1];
    member_fail_over(primary->member, TICKET, MEMBER_HAND_OVER, world_clock(primary));
    ck_assert_str_eq(await(), "");
    AWAIT(world_may_serve(primary) && in_sync(primary, leader));
    pass_ms(1000);
    uint64_t epoch = primary->epoch;
    world->now_ms += 800;
    member_tick(leader->member, world_clock(leader));
    pass_ms(3000);
    ck_assert_uint_eq(primary->epoch, epoch);
    end();
}
END_TEST

START_TEST(a_primary_whose_worker_is_busy_for_seconds_keeps_its_lease) {
    form_shard(3, 1);
    uint64_t epoch = world->nodes[0].epoch;
    world->nodes[0].hangs_until = world->now_ms + 10000;
    for (int i = 0; i < 1000; i++) {
        pass_ms(10);
        ck_assert(world_may_serve(&world->nodes[0]));
    }
    ck_assert_uint_eq(world->nodes[0].epoch, epoch);
    end();
}
END_TEST

START_TEST(a_primary_whose_worker_hangs_is_replaced) {
    form_shard(3, 1);
    world->nodes[0].hangs_until = UINT64_MAX;
    pass_ms(MEMBER_HANGING_MS_MIN);
    AWAIT(world_may_serve(&world->nodes[1]) || world_may_serve(&world->nodes[2]));
    end();
}
END_TEST

static const unsigned char *shown_primary(const struct node *at) {
    const struct map *map = at->map;
    return map->nodes[map_primary_of(map, map_find(map, at->id.bytes))].id;
}

/* Else its clients would be sent back and forth. */
START_TEST(a_primary_that_made_way_names_its_successor_once_that_knows_of_it) {
    for (world_seed = 100; world_seed < 100 + SEEDS_OF(20); world_seed++) {
        form_shard(3, 1);
        const struct node *primary = &world->nodes[0];
        const struct node *successor = &world->nodes[1];
        member_fail_over(successor->member, TICKET, MEMBER_HAND_OVER, world_clock(successor));
        while (memcmp(shown_primary(primary), successor->id.bytes, MAP_ID_BYTES) != 0) {
            world_turn(world);
        }
        ck_assert_mem_eq(shown_primary(successor), successor->id.bytes, MAP_ID_BYTES);
        end();
    }
}
END_TEST

START_TEST(a_replica_that_is_told_to_takes_over_and_the_primary_follows) {
    form_shard(3, 1);
    member_fail_over(world->nodes[2].member, TICKET, MEMBER_HAND_OVER,
                     world_clock(&world->nodes[2]));
    ck_assert_str_eq(await(), "");
    AWAIT(world_may_serve(&world->nodes[2]) && world->nodes[0].role == MEMBER_REPLICA);
    ck_assert(in_sync(&world->nodes[2], &world->nodes[0]));
    member_fail_over(world->nodes[2].member, TICKET, MEMBER_HAND_OVER,
                     world_clock(&world->nodes[2]));
    ck_assert_str_eq(await(), "ERR You should send CLUSTER FAILOVER to a replica");
    end();
}
END_TEST

/* Half of the messages take a while. */
static void form_slow_shard(uint64_t seed) {
    world_seed = seed;
    form_shard(3, 1);
    world->network.slow = 500;
    world->network.slow_ms = 200;
}

/* It asks the old primary again until it hears that it is the new one. */
START_TEST(a_replica_that_hears_late_that_it_took_over_answers_no_error) {
    for (uint64_t seed = 1; seed <= SEEDS_OF(100); seed++) {
        form_slow_shard(seed);
        struct node *node = &world->nodes[2];
        member_fail_over(node->member, TICKET, MEMBER_HAND_OVER, world_clock(node));
        ck_assert_str_eq(await(), "");
        end();
    }
}
END_TEST

/* Others may hear of its epoch after it has asked them for a lease. */
START_TEST(a_new_primary_gets_its_lease_before_the_next_heartbeat) {
    for (uint64_t seed = 1; seed <= SEEDS_OF(100); seed++) {
        form_slow_shard(seed);
        for (size_t i = 0; i < 3; i++) {
            configure(&world->nodes[i], 60000, false);
        }
        struct node *node = &world->nodes[2];
        member_fail_over(node->member, TICKET, MEMBER_HAND_OVER, world_clock(node));
        ck_assert_str_eq(await(), "");
        pass_ms(1000); /* of the 3000 from one heartbeat to the next */
        ck_assert(world_may_serve(node));
        end();
    }
}
END_TEST

START_TEST(a_node_that_is_to_stop_gives_its_shard_and_its_leadership_away) {
    form_shard(3, 1);
    member_leave(world->nodes[0].member, TICKET, 5000, world_clock(&world->nodes[0]));
    ck_assert_str_eq(await(), "");
    ck_assert_int_eq(world->nodes[0].role, MEMBER_REPLICA);
    struct member_status status;
    member_status_read(world->nodes[0].member, &status);
    ck_assert(!status.is_leader);
    end();
}
END_TEST

START_TEST(a_takeover_needs_no_replica_in_sync) {
    form_shard(3, 1);
    struct node *late = &world->nodes[2];
    for (size_t i = 0; i < 2; i++) {
        world->network.is_cut[i][2] = true;
        world->network.is_cut[2][i] = true;
    }
    AWAIT(!in_sync(&world->nodes[0], late));
    AWAIT(!in_sync(&world->nodes[1], late));
    member_fail_over(world->nodes[1].member, TICKET, MEMBER_FORCE, world_clock(&world->nodes[1]));
    ck_assert_str_eq(await(), "");
    network_heal(&world->network);
    AWAIT(late->epoch == world->nodes[1].epoch);
    member_fail_over(late->member, TICKET, MEMBER_TAKEOVER, world_clock(late));
    ck_assert_str_eq(await(), "");
    AWAIT(world_may_serve(late));
    end();
}
END_TEST

START_TEST(a_replica_that_was_moved_to_another_primary_replaces_it) {
    form_shard_of(NODES, 2, 1);
    struct node *primary = &world->nodes[2];
    struct node *moved = &world->nodes[1];
    ck_assert_str_eq(give_slot(primary, 1), "");
    replicate(moved, primary);
    AWAIT(in_sync(moved, moved) && raft_id_equal(&moved->server.follows, &primary->id));
    world_stop(primary, false);
    AWAIT(world_may_serve(moved));
    end();
}
END_TEST

START_TEST(a_replica_that_is_not_in_sync_says_why_it_stays_one) {
    begin(NODES, 1);
    meet_all();
    ck_assert_str_eq(give_slot(&world->nodes[0], 0), "");
    replicate(&world->nodes[1], &world->nodes[0]);
    ck_assert(!in_sync(&world->nodes[0], &world->nodes[1]));
    world_stop(&world->nodes[0], false);
    AWAIT(strstr(world->nodes[1].warning, "it was not yet in sync") != NULL);
    ck_assert(!world_may_serve(&world->nodes[1]));
    end();
}
END_TEST

static struct node *leader(void) {
    struct node *node = world_leader(world);
    ck_assert_msg(node != NULL, "nobody leads");
    return node;
}

static void forget(struct node *at, const struct node *node) {
    struct map_change change = {.kind = MAP_NODE_REMOVE};
    memcpy(change.node, node->id.bytes, MAP_ID_BYTES);
    world_propose(at, &change, 1, TICKET);
    ck_assert_str_eq(await(), "");
}

START_TEST(writes_go_on_until_the_replica_that_is_to_take_over_is_in_sync) {
    form_shard(3, 1);
    struct node *primary = &world->nodes[0];
    struct node *replica = &world->nodes[1];
    world_stop(replica, false);
    AWAIT(!in_sync(primary, replica));
    world->is_data_cut[primary->number][replica->number] = true;
    world_start(replica);
    AWAIT(replica->role == MEMBER_REPLICA);
    member_fail_over(replica->member, TICKET, MEMBER_HAND_OVER, world_clock(replica));
    pass_ms(500);
    ck_assert(!in_sync(primary, replica));
    ck_assert(!primary->server.holds_writes);
    world->is_data_cut[primary->number][replica->number] = false;
    ck_assert_str_eq(await(), "");
    AWAIT(world_may_serve(replica));
    end();
}
END_TEST

static void request_failover(struct node *replica) {
    member_fail_over(replica->member, TICKET, MEMBER_HAND_OVER, world_clock(replica));
}

/* Forms a shard and starts a planned failover to node 1, which cannot catch up. Returns node 1. */
static struct node *pause_writes_for_lagging_replica(void) {
    form_shard(3, 1);
    struct node *replica = &world->nodes[1];
    replica->server.lags_until = UINT64_MAX;
    AWAIT(replica->server.copy.count < world->nodes[0].server.copy.count);
    request_failover(replica);
    AWAIT(world->nodes[0].server.holds_writes);
    return replica;
}

/* Forms a cluster of three primaries. Returns node 1, which no longer hears the leader, node 0. */
static struct node *form_with_lagging_node(void) {
    begin(3, 1);
    ck_assert_str_eq(give_slot(&world->nodes[0], 0), "");
    meet_all();
    AWAIT(world_status(&world->nodes[0]).voters == 3);
    ck_assert_str_eq(give_slot(&world->nodes[1], 1), "");
    ck_assert_ptr_eq(world_leader(world), &world->nodes[0]);
    world->network.is_cut[0][1] = true;
    return &world->nodes[1];
}

START_TEST(a_planned_failover_waits_for_a_replica_that_reconnects) {
    struct node *replica = pause_writes_for_lagging_replica();
    world->is_data_cut[0][1] = true;
    replica->server.lags_until = 0;
    pass_ms(2000);
    for (int i = 0; i < 100; i++) {
        pass_ms(WORLD_TURN_MS);
        ck_assert(!world->nodes[0].server.holds_writes);
    }
    world->is_data_cut[0][1] = false;
    ck_assert_str_eq(await(), "");
    AWAIT(world_may_serve(&world->nodes[1]));
    end();
}
END_TEST

/* Restarts node 1 of a new shard. The node reconnects long before its next heartbeat is due. */
static struct node *restart_replica_between_heartbeats(void) {
    form_shard(2, 1);
    struct node *replica = &world->nodes[1];
    configure(&world->nodes[0], 30000, false);
    pass_ms(100);
    world_stop(replica, false);
    world->network.is_cut[0][1] = world->network.is_cut[1][0] = true;
    world_start(replica);
    configure(replica, 30000, false);
    pass_ms(200);
    world->network.is_cut[0][1] = world->network.is_cut[1][0] = false;
    AWAIT(replica->is_linked[0]);
    return replica;
}

START_TEST(a_planned_failover_promotes_the_new_process_of_a_restarted_replica) {
    request_failover(restart_replica_between_heartbeats());
    ck_assert_str_eq(await(), "");
    end();
}
END_TEST

START_TEST(lowering_the_node_timeout_makes_no_healthy_node_fail) {
    form_shard(3, 1);
    for (size_t i = 0; i < 3; i++) {
        configure(&world->nodes[i], 60000, false);
    }
    pass_ms(2000); /* The last heartbeats are now older than the new timeout. */
    const uint64_t index = world->nodes[0].map->index;
    for (size_t i = 0; i < 3; i++) {
        configure(&world->nodes[i], 2000, false);
        configure(&world->nodes[i], 1000, false);
        pass_ms(300);
    }
    pass_ms(10000);
    ck_assert_uint_eq(world->nodes[0].map->index, index);
    end();
}
END_TEST

/* Expects that the topology stays as it is, and that no node misses the leader. */
static void expect_steady(void) {
    const uint64_t index = world->nodes[0].map->index;
    for (int i = 0; i < 100; i++) {
        pass_ms(100);
        ck_assert(!world_status(&world->nodes[i % 3]).lacks_leader);
    }
    ck_assert_uint_eq(world->nodes[0].map->index, index);
}

START_TEST(nodes_with_different_timeouts_do_not_suspect_each_other) {
    world = world_new(2, 3);
    world->network.keeps_order = true;
    world->node_timeout_ms = 30000;
    for (size_t i = 0; i < 3; i++) {
        world_start(&world->nodes[i]);
    }
    meet_all();
    ck_assert_str_eq(give_slot(&world->nodes[0], 0), "");
    replicate(&world->nodes[1], &world->nodes[0]);
    pass_ms(LIMIT_MS);
    for (size_t i = 0; i < 3; i++) {
        configure(&world->nodes[i], 500, false);
        expect_steady();
        configure(&world->nodes[i], 30000, false);
        expect_steady();
    }
    /* A restart also shortens the election timeout. */
    struct node *follower = &world->nodes[world_leader(world)->number == 2 ? 1 : 2];
    world_stop(follower, false);
    world->node_timeout_ms = 500;
    world_start(follower);
    pass_ms(LIMIT_MS);
    expect_steady();
    end();
}
END_TEST

START_TEST(a_planned_failover_reports_a_link_that_stays_down) {
    form_shard(3, 1);
    world->is_data_cut[0][1] = true;
    pass_ms(1000);
    request_failover(&world->nodes[1]);
    ck_assert_str_eq(await(), "ERR The replica has no replication link to its primary");
    ck_assert(!world->nodes[0].server.holds_writes);
    end();
}
END_TEST

START_TEST(a_planned_failover_outlasts_the_removal_of_its_replica_from_the_in_sync_set) {
    struct node *replica = pause_writes_for_lagging_replica();
    struct map_change removal = {.kind = MAP_IN_SYNC, .epoch = replica->epoch};
    memcpy(removal.node, replica->id.bytes, MAP_ID_BYTES);
    world_propose(&world->nodes[0], &removal, 1, WORLD_ANSWERS_MAX);
    AWAIT(!in_sync(replica, replica) && !world->nodes[0].server.holds_writes);
    replica->server.lags_until = 0;
    ck_assert_str_eq(await(), "");
    end();
}
END_TEST

START_TEST(a_planned_failover_waits_until_the_primary_knows_its_new_replica) {
    struct node *primary = form_with_lagging_node();
    replicate(&world->nodes[2], primary);
    request_failover(&world->nodes[2]);
    pass_ms(50);
    world->network.is_cut[0][primary->number] = false;
    ck_assert_str_eq(await(), "");
    end();
}
END_TEST

START_TEST(a_refresh_waits_for_changes_that_another_node_has_acknowledged) {
    struct node *late = form_with_lagging_node();
    ck_assert_str_eq(give_slot(&world->nodes[0], 7), "");
    world->network.is_cut[0][late->number] = false;
    ck_assert_uint_eq(map_slot_owner(late->map, 7), MAP_NOBODY);
    member_refresh(late->member, TICKET, world_clock(late));
    ck_assert_str_eq(await(), "");
    ck_assert_uint_ne(map_slot_owner(late->map, 7), MAP_NOBODY);
    end();
}
END_TEST

START_TEST(a_refresh_ends_without_a_leader) {
    struct node *late = form_with_lagging_node();
    world_stop(&world->nodes[0], false);
    world_stop(&world->nodes[2], false);
    member_refresh(late->member, TICKET, world_clock(late));
    ck_assert_str_eq(await(), "");
    AWAIT(world_status(late).lacks_leader);
    member_refresh(late->member, TICKET, world_clock(late));
    ck_assert(world->answers[TICKET].is_there);
    end();
}
END_TEST

START_TEST(a_primary_waits_for_no_replica_that_has_left_its_shard) {
    form_shard_of(NODES, 3, 1);
    struct node *primary = &world->nodes[0];
    struct node *leaver = &world->nodes[1];
    /* It can ask for the hand-over, and gets no writes. */
    world->network.is_cut[primary->number][leaver->number] = true;
    pass_ms(50);
    member_fail_over(leaver->member, WORLD_ANSWERS_MAX, MEMBER_HAND_OVER, world_clock(leaver));
    AWAIT(primary->server.holds_writes);
    forget(primary, leaver);
    AWAIT(!primary->server.holds_writes);
    struct node *other = &world->nodes[2];
    member_fail_over(other->member, TICKET, MEMBER_HAND_OVER, world_clock(other));
    ck_assert_str_eq(await(), "");
    end();
}
END_TEST

START_TEST(who_is_forgotten_is_alone_and_may_come_back) {
    begin(NODES, 1);
    meet_all();
    struct map_change change = {.kind = MAP_NODE_REMOVE};
    memcpy(change.node, world->nodes[3].id.bytes, MAP_ID_BYTES);
    world_propose(&world->nodes[1], &change, 1, TICKET);
    ck_assert_str_eq(await(), "");
    AWAIT(nodes_of(&world->nodes[3]) == 1 && nodes_of(&world->nodes[0]) == NODES - 1);
    world_meet(&world->nodes[0], &world->nodes[3], TICKET);
    ck_assert_str_eq(await(), "");
    AWAIT(all_know(NODES));
    end();
}
END_TEST

START_TEST(who_is_forgotten_does_not_do_alone_what_it_wished_of_the_cluster) {
    begin(3, 1);
    meet_all();
    struct node *node = &world->nodes[leader() == &world->nodes[2] ? 1 : 2];
    struct node *other = &world->nodes[0];
    for (size_t i = 0; i < 3; i++) {
        world->network.is_cut[i][node->number] = true;
        world->network.is_cut[node->number][i] = true;
    }
    struct map_change change = {.kind = MAP_SLOTS_ADD};
    memcpy(change.node, node->id.bytes, MAP_ID_BYTES);
    slot_set_add(&change.slots, 7);
    world_propose(node, &change, 1, TICKET + 1);
    forget(other, node);
    network_heal(&world->network);
    AWAIT(nodes_of(node) == 1);
    AWAIT(world->answers[TICKET + 1].is_there);
    ck_assert(strncmp(world->answers[TICKET + 1].error, "CLUSTERDOWN", 11) == 0);
    pass_ms(1000);
    ck_assert_uint_eq(node->map->slots_owned, 0);
    end();
}
END_TEST

START_TEST(a_reset_leaves_the_cluster_and_a_hard_one_the_name) {
    begin(NODES, 1);
    meet_all();
    struct raft_id id = world->nodes[2].id;
    ck_assert_str_eq(give_slot(&world->nodes[2], 5), "");
    member_reset(world->nodes[2].member, TICKET, false, world_clock(&world->nodes[2]));
    ck_assert_str_eq(await(), "");
    ck_assert_uint_eq(nodes_of(&world->nodes[2]), 1);
    pass_ms(100);
    ck_assert(raft_id_equal(&world->nodes[2].id, &id));
    member_reset(world->nodes[2].member, TICKET, true, world_clock(&world->nodes[2]));
    ck_assert_str_eq(await(), "");
    pass_ms(100);
    ck_assert(!raft_id_equal(&world->nodes[2].id, &id));
    AWAIT(nodes_of(&world->nodes[0]) == NODES - 1);
    ck_assert_str_eq(give_slot(&world->nodes[0], 5), "");
    end();
}
END_TEST

/* The group's log begins with the first life: there it is the primary that it is no more, and the
 * only voter. */
START_TEST(who_comes_back_to_the_cluster_that_it_founded_serves_nothing_that_it_had) {
    form_shard(NODES, 1);
    struct node *founder = &world->nodes[0];
    struct node *replica = &world->nodes[1];
    AWAIT(in_sync(replica, replica));
    member_fail_over(replica->member, TICKET, MEMBER_HAND_OVER, world_clock(replica));
    ck_assert_str_eq(await(), "");
    AWAIT(world_may_serve(replica) && in_sync(replica, founder));
    member_reset(founder->member, TICKET, false, world_clock(founder));
    ck_assert_str_eq(await(), "");
    AWAIT(nodes_of(replica) == NODES - 1);
    world_meet(replica, founder, TICKET);
    ck_assert_str_eq(await(), "");
    AWAIT(all_know(NODES)); /* and at no time two primaries of one shard: end() */
    end();
}
END_TEST

/* A server that saw the slots go once more would take itself for a primary that was emptied. */
START_TEST(who_comes_back_to_a_cluster_is_not_told_what_it_was_there) {
    begin(NODES, 1);
    meet_all();
    struct node *node = &world->nodes[2];
    ck_assert_str_eq(give_slot(node, 5), "");
    /* So many that the group's last snapshot shows the node with its slot. */
    for (uint16_t slot = 10; slot < 300; slot++) {
        ck_assert_str_eq(give_slot(&world->nodes[1], slot), "");
    }
    member_reset(node->member, TICKET, false, world_clock(node));
    ck_assert_str_eq(await(), "");
    AWAIT(nodes_of(&world->nodes[0]) == NODES - 1);
    world_meet(&world->nodes[0], node, TICKET);
    while (!all_know(NODES)) {
        world_turn(world);
        uint16_t place = map_find(node->map, node->id.bytes);
        ck_assert_uint_eq(node->map->shards[node->map->nodes[place].shard].slots, 0);
    }
    end();
}
END_TEST

/* Of two nodes one votes. */
START_TEST(who_alone_votes_gives_its_vote_away_before_it_is_forgotten) {
    begin(2, 1);
    meet_all();
    struct node *voter = leader();
    struct node *other = &world->nodes[voter == &world->nodes[0]];
    forget(other, voter);
    AWAIT(nodes_of(voter) == 1 && nodes_of(other) == 1);
    ck_assert_str_eq(give_slot(other, 2), "");
    ck_assert_str_eq(give_slot(voter, 2), "");
    end();
}
END_TEST

START_TEST(who_alone_votes_gives_its_vote_away_before_it_is_reset) {
    begin(2, 1);
    meet_all();
    struct node *voter = leader();
    struct node *other = &world->nodes[voter == &world->nodes[0]];
    member_reset(voter->member, TICKET, false, world_clock(voter));
    ck_assert_str_eq(await(), "");
    AWAIT(nodes_of(voter) == 1 && nodes_of(other) == 1);
    ck_assert_str_eq(give_slot(other, 2), "");
    world_meet(voter, other, TICKET);
    ck_assert_str_eq(await(), "");
    AWAIT(all_know(2));
    end();
}
END_TEST

START_TEST(who_alone_votes_is_not_reset_while_nobody_can_vote_instead) {
    begin(2, 1);
    meet_all();
    struct node *voter = leader();
    struct node *other = &world->nodes[voter == &world->nodes[0]];
    world_stop(other, false);
    pass_ms(2000);
    member_reset(voter->member, TICKET, false, world_clock(voter));
    ck_assert_str_eq(await(), "ERR This node is the only voter, and no other node can take over. "
                              "Remove unreachable nodes with CLUSTER FORGET first");
    forget(voter, other);
    member_reset(voter->member, TICKET, false, world_clock(voter));
    ck_assert_str_eq(await(), "");
    end();
}
END_TEST

START_TEST(who_stays_can_decide_when_all_voters_but_it_are_reset_at_once) {
    begin(NODES, 1);
    meet_all();
    pass_ms(2000);
    for (size_t i = 0; i + 1 < NODES; i++) {
        world->answers[TICKET + i].is_there = false;
        member_reset(world->nodes[i].member, TICKET + i, false, world_clock(&world->nodes[i]));
    }
    struct node *last = &world->nodes[NODES - 1];
    AWAIT(nodes_of(last) == 1);
    for (size_t i = 0; i + 1 < NODES; i++) {
        AWAIT(world->answers[TICKET + i].is_there);
        ck_assert_str_eq(world->answers[TICKET + i].error, "");
    }
    ck_assert_str_eq(give_slot(last, 2), "");
    end();
}
END_TEST

START_TEST(of_two_nodes_the_one_that_stops_leaves_the_other_able_to_go_on) {
    form_shard(2, 1);
    struct node *voter = leader();
    struct node *other = &world->nodes[voter == &world->nodes[0]];
    member_leave(voter->member, TICKET, 5000, world_clock(voter));
    ck_assert_str_eq(await(), "");
    world_stop(voter, false);
    AWAIT(world_may_serve(other) && !in_sync(other, voter));
    world_start(voter);
    AWAIT(in_sync(other, voter));
    end();
}
END_TEST

/* ---- who votes ---- */

/* INFO cluster of the node has it. */
static bool has_weakness(const struct node *node, const char *part) {
    const char *weakness = world_status(node).weakness;
    return weakness != NULL && strstr(weakness, part) != NULL;
}

static bool one_votes_on_each_of(size_t hosts) {
    size_t votes[NODES] = {0};
    for (size_t i = 0; i < world->count; i++) {
        votes[i % hosts] += world_status(&world->nodes[i]).is_voter;
    }
    for (size_t i = 0; i < hosts; i++) {
        if (votes[i] != 1) {
            return false;
        }
    }
    return true;
}

START_TEST(votes_come_back_to_a_host_that_was_lost) {
    begin_on(3, 6, 1);
    meet_all();
    AWAIT(one_votes_on_each_of(3));
    world_stop(&world->nodes[1], false);
    world_stop(&world->nodes[4], false);
    pass_ms(3000);
    ck_assert_uint_eq(world_status(leader()).voters, 3);
    world_start(&world->nodes[1]);
    world_start(&world->nodes[4]);
    AWAIT(one_votes_on_each_of(3));
    end();
}
END_TEST

static bool has_failed(const struct node *at, const struct node *node) {
    return at->map->nodes[map_find(at->map, node->id.bytes)].has_failed;
}

START_TEST(a_new_leader_does_not_take_the_dead_for_alive) {
    form_shard(5, 1); /* so all hear each other */
    struct node *old = leader();
    struct node *dead = &world->nodes[old == &world->nodes[0]];
    const struct node *witness = &world->nodes[4 - (old == &world->nodes[4])];
    world_stop(dead, false);
    AWAIT(has_failed(witness, dead));
    pass_ms(1000);
    world_stop(old, false);
    for (int i = 0; i < 1000; i++) {
        world_turn(world);
        ck_assert(has_failed(witness, dead));
    }
    AWAIT(has_failed(witness, old));
    end();
}
END_TEST

START_TEST(without_a_wish_as_many_nodes_vote_as_can) {
    static const size_t voters[] = {1, 1, 3, 3, 5, 5, 7, 7};
    begin(8, 1);
    world->voters = 0;
    for (size_t i = 0; i < 8; i++) {
        configure(&world->nodes[i], 0, false);
    }
    for (size_t i = 1; i < 8; i++) {
        world_meet(&world->nodes[i], &world->nodes[0], TICKET);
        ck_assert_str_eq(await(), "");
        AWAIT(world_status(leader()).voters == voters[i]);
    }
    end();
}
END_TEST

START_TEST(a_primary_whose_replicas_are_lost_one_after_the_other_goes_on) {
    form_shard(3, 1);
    struct node *primary = &world->nodes[0];
    ck_assert_ptr_null(world_status(primary).weakness);
    world_stop(&world->nodes[1], false);
    AWAIT(world_status(primary).voters == 1 && world_status(primary).is_leader);
    AWAIT(has_weakness(primary, "Fewer than three voters"));
    world_stop(&world->nodes[2], false);
    AWAIT(primary->server.role.lease.until_ms == UINT64_MAX);
    ck_assert_str_eq(give_slot(primary, 1), "");
    world_start(&world->nodes[1]);
    world_start(&world->nodes[2]);
    AWAIT(world_status(primary).voters == 3);
    end();
}
END_TEST

/* Whichever group the other one joins. */
START_TEST(of_two_nodes_that_meet_the_one_with_slots_votes) {
    for (size_t i = 0; i < 2; i++) {
        begin(2, 1);
        ck_assert_str_eq(give_slot(&world->nodes[i], 0), "");
        meet_all();
        AWAIT(world_status(&world->nodes[i]).is_leader &&
              world_status(&world->nodes[i]).voters == 1);
        end();
    }
}
END_TEST

START_TEST(of_two_nodes_the_primary_votes) {
    begin(2, 1);
    meet_all();
    struct node *replica = leader();
    struct node *primary = &world->nodes[replica == &world->nodes[0]];
    ck_assert_str_eq(give_slot(primary, 0), "");
    replicate(replica, primary);
    AWAIT(world_status(primary).is_leader && world_status(primary).voters == 1);
    world_stop(replica, false);
    AWAIT(primary->server.role.lease.until_ms == UINT64_MAX);
    end();
}
END_TEST

static bool is_suspected(const struct node *at, const struct node *node) {
    struct member_peer peer = {.is_suspected = false};
    return member_peer_read(at->member, &node->id, &peer) && peer.is_suspected;
}

/* It says nothing, since nobody leads to whom it would. */
START_TEST(without_a_leader_who_is_linked_is_not_suspected) {
    begin(5, 1);
    world->voters = 5;
    for (size_t i = 0; i < 5; i++) {
        configure(&world->nodes[i], 0, false);
    }
    meet_all();
    AWAIT(world_status(leader()).voters == 5);
    pass_ms(2000);
    for (size_t i = 2; i < 5; i++) {
        world_stop(&world->nodes[i], false);
    }
    AWAIT(is_suspected(&world->nodes[0], &world->nodes[2]));
    pass_ms(2000);
    ck_assert(!is_suspected(&world->nodes[0], &world->nodes[1]));
    ck_assert(!is_suspected(&world->nodes[1], &world->nodes[0]));
    end();
}
END_TEST

START_TEST(a_replica_tells_that_nobody_leads_and_that_its_primary_is_silent) {
    form_shard(3, 1);
    pass_ms(3000);
    ck_assert(!world_status(&world->nodes[2]).lacks_leader);
    world_stop(&world->nodes[0], true);
    world_stop(&world->nodes[1], true);
    AWAIT(world_status(&world->nodes[2]).lacks_primary);
    ck_assert(world_status(&world->nodes[2]).lacks_leader);
    world_start(&world->nodes[0]);
    AWAIT(!world_status(&world->nodes[2]).lacks_leader);
    ck_assert(!world_status(&world->nodes[2]).lacks_primary);
    end();
}
END_TEST

START_TEST(a_primary_tells_that_nobody_leads_and_that_another_owner_of_slots_is_silent) {
    begin(3, 1);
    meet_all();
    ck_assert_str_eq(give_slot(&world->nodes[0], 0), "");
    ck_assert_str_eq(give_slot(&world->nodes[1], 1), "");
    AWAIT(world_status(leader()).voters == 3);
    world_stop(&world->nodes[2], true);
    pass_ms(3000);
    ck_assert(!world_status(&world->nodes[0]).lacks_owner);
    world_start(&world->nodes[2]);
    AWAIT(world_status(leader()).voters == 3);
    pass_ms(3000);
    world_stop(&world->nodes[1], true);
    world_stop(&world->nodes[2], true);
    AWAIT(world_status(&world->nodes[0]).lacks_owner);
    world_start(&world->nodes[1]);
    AWAIT(!world_status(&world->nodes[0]).lacks_owner);
    end();
}
END_TEST

START_TEST(who_was_never_heard_since_the_start_is_suspected) {
    begin(3, 1);
    meet_all();
    for (size_t i = 0; i < 3; i++) {
        world_stop(&world->nodes[i], false);
    }
    world_start(&world->nodes[0]);
    AWAIT(is_suspected(&world->nodes[0], &world->nodes[1]));
    ck_assert(!is_suspected(&world->nodes[0], &world->nodes[0]));
    end();
}
END_TEST

/* ---- leases ---- */

START_TEST(a_promise_outlives_the_process_that_gave_it) {
    form_shard(3, 1);
    configure(&world->nodes[0], 10000, false); /* its lease is ten times that of the others */
    pass_ms(1500);
    world->nodes[0].paused_until = world->now_ms + LIMIT_MS;
    for (size_t i = 1; i < 3; i++) {
        world_stop(&world->nodes[i], false);
        world_start(&world->nodes[i]);
    }
    AWAIT(world_may_serve(&world->nodes[1]) || world_may_serve(&world->nodes[2]));
    end();
}
END_TEST

static bool knows_addresses(const struct node *at) {
    for (uint16_t i = 0; i < nodes_of(at); i++) {
        if (at->map->nodes[i].facts.ip[0] == '\0') {
            return false;
        }
    }
    return true;
}

/* Nothing tells nodes their own addresses but others, which see where links come from. */
START_TEST(an_address_that_others_saw_outlives_the_process) {
    begin(3, 1);
    world->hides_addresses = true;
    for (size_t i = 0; i < 3; i++) {
        world_stop(&world->nodes[i], false);
        world_start(&world->nodes[i]);
    }
    pass_ms(1000);
    meet_all();
    AWAIT(knows_addresses(&world->nodes[0]) && knows_addresses(&world->nodes[1]) &&
          knows_addresses(&world->nodes[2]));
    for (size_t i = 1; i < 3; i++) {
        world_stop(&world->nodes[i], false);
        world_start(&world->nodes[i]);
    }
    for (uint64_t until = world->now_ms + 5000; world->now_ms < until;) {
        world_turn(world);
        ck_assert(knows_addresses(&world->nodes[0]));
    }
    end();
}
END_TEST

static uint64_t promise_kept(const struct node *node) {
    struct member_file file = MEMBER_FILE_EMPTY;
    ck_assert_int_eq(member_file_load(&node->disk, &file), 0);
    uint64_t promise_ms = file.promise_ms;
    member_file_free(&file);
    return promise_ms;
}

START_TEST(what_a_promise_may_last_is_kept_until_no_such_promise_stands) {
    form_shard(2, 1);
    uint64_t usual = promise_kept(&world->nodes[1]);
    ck_assert_uint_ge(usual, member_timing_of(0).lease_ms);
    configure(&world->nodes[0], 10000, false);
    AWAIT(promise_kept(&world->nodes[1]) >= member_timing_of(10000).lease_ms);
    configure(&world->nodes[0], 0, false);
    pass_ms(1000);
    ck_assert_uint_ge(promise_kept(&world->nodes[1]), member_timing_of(10000).lease_ms);
    AWAIT(promise_kept(&world->nodes[1]) == usual);
    end();
}
END_TEST

START_TEST(a_lease_lasts_as_long_as_was_asked_for) {
    form_shard(3, 1);
    struct node *primary = &world->nodes[0];
    uint64_t before = primary->server.role.lease.until_ms;
    AWAIT(primary->server.role.lease.until_ms != before);
    pass_ms(45);
    before = primary->server.role.lease.until_ms;
    while (primary->server.role.lease.until_ms == before) {
        configure(primary, 10000, false);
        world_turn(world);
    }
    ck_assert_uint_le(primary->server.role.lease.until_ms,
                      world_clock(primary) + member_timing_of(0).lease_ms);
    end();
}
END_TEST

/* ---- cluster-replica-no-failover ---- */

static bool is_known_never_to_fail_over(const struct node *at, const struct node *node) {
    return at->map->nodes[map_find(at->map, node->id.bytes)].no_failover;
}

START_TEST(a_replica_without_failover_takes_over_by_hand_only) {
    begin(3, 1);
    meet_all();
    ck_assert_str_eq(give_slot(&world->nodes[0], 0), "");
    struct node *replica = &world->nodes[1];
    replicate(replica, &world->nodes[0]);
    AWAIT(in_sync(replica, replica) && in_sync(&world->nodes[2], replica));
    configure(replica, 0, true);
    AWAIT(is_known_never_to_fail_over(&world->nodes[2], replica));
    pass_ms(1000);
    world_stop(&world->nodes[0], false);
    pass_ms(5000);
    ck_assert_int_ne(replica->role, MEMBER_PRIMARY);
    member_fail_over(replica->member, TICKET, MEMBER_FORCE, world_clock(replica));
    ck_assert_str_eq(await(), "");
    AWAIT(world_may_serve(replica));
    end();
}
END_TEST

START_TEST(a_primary_that_stops_gives_nothing_to_a_replica_without_failover) {
    form_shard(3, 1);
    configure(&world->nodes[1], 0, true);
    AWAIT(is_known_never_to_fail_over(&world->nodes[0], &world->nodes[1]));
    member_leave(world->nodes[0].member, TICKET, 5000, world_clock(&world->nodes[0]));
    ck_assert_str_eq(await(), "");
    AWAIT(world_may_serve(&world->nodes[2]));
    member_fail_over(world->nodes[1].member, TICKET, MEMBER_HAND_OVER,
                     world_clock(&world->nodes[1]));
    ck_assert_str_eq(await(), "");
    AWAIT(world_may_serve(&world->nodes[1]));
    end();
}
END_TEST

/* The replica's copy stays short, so what the quorum acknowledges is held by the others. */
static void pass_while_late_ms(struct node *late, uint64_t ms) {
    for (uint64_t until = world->now_ms + ms; world->now_ms < until;) {
        late->server.copy.count = 0;
        late->server.copy.applied = 0;
        world_turn(world);
    }
}

START_TEST(nobody_succeeds_who_may_lack_what_a_replica_without_failover_holds) {
    form_shard(3, 2);
    configure(&world->nodes[1], 0, true);
    AWAIT(is_known_never_to_fail_over(&world->nodes[2], &world->nodes[1]));
    pass_while_late_ms(&world->nodes[2], 2000);
    ck_assert(in_sync(&world->nodes[0], &world->nodes[2]));
    world_stop(&world->nodes[0], false);
    for (int i = 0; i < 1000; i++) {
        world_turn(world);
        ck_assert(!world_may_serve(&world->nodes[1]) && !world_may_serve(&world->nodes[2]));
    }
    world_start(&world->nodes[0]);
    AWAIT(world_may_serve(&world->nodes[0]));
    end();
}
END_TEST

/* ---- the end of a primary whose replica is gone ---- */

/* The replica has all writes, or lacks some. */
START_TEST(a_primary_that_is_to_stop_waits_for_no_replica_that_is_gone) {
    for (int is_late = 0; is_late < 2; is_late++) {
        form_shard_of(3, 2, 1);
        struct node *primary = &world->nodes[0];
        pass_ms(1000);
        pass_while_late_ms(&world->nodes[1], is_late ? 100 : 0);
        world_stop(&world->nodes[1], false);
        member_leave(primary->member, TICKET, 5000, world_clock(primary));
        ck_assert_str_eq(await(), "");
        ck_assert_int_eq(primary->role, MEMBER_PRIMARY);
        end();
    }
}
END_TEST

/* Of two voters, the other one dies before it has agreed to take over. An election would take
 * longer than the node has. */
START_TEST(a_node_that_is_to_stop_waits_for_no_vote_of_a_dead_one) {
    form_shard(2, 1);
    struct node *primary = &world->nodes[0];
    pass_ms(1000);
    member_leave(primary->member, TICKET, 500, world_clock(primary));
    while (world_may_serve(primary)) {
        world_turn(world);
    }
    world_stop(&world->nodes[1], false);
    /* world_stop() draws whether the node refuses connections or is only silent. */
    member_link_down(primary->member, &world->nodes[1].id, true, world_clock(primary));
    ck_assert_str_eq(await(), "ERR The cluster no longer has a leader");
    end();
}
END_TEST

/* ---- the quorum ---- */

static uint16_t quorum_of(const struct node *at) {
    return at->map->shards[at->map->nodes[map_find(at->map, at->id.bytes)].shard].quorum;
}

/* Both ways. */
static void cut(const struct node *node, const struct node *other, bool is_cut) {
    world->network.is_cut[node->number][other->number] = is_cut;
    world->network.is_cut[other->number][node->number] = is_cut;
}

/* A replica had them, and is in sync with the successor since. */
START_TEST(a_former_primary_confirms_no_writes_that_its_successor_lacks) {
    form_shard(NODES, 2);
    struct node *former = &world->nodes[0];
    struct node *replica = &world->nodes[1];
    struct node *others[] = {&world->nodes[2], &world->nodes[3]};
    for (size_t i = 0; i < NODES; i++) {
        cut(replica, &world->nodes[i], true);
    }
    AWAIT(!in_sync(former, replica));
    AWAIT(world_status(others[0]).is_voter && world_status(others[1]).is_voter);
    cut(replica, former, false);
    cut(former, others[0], true);
    cut(former, others[1], true);
    AWAIT(world_may_serve(others[0]) || world_may_serve(others[1]));
    struct node *successor = world_may_serve(others[0]) ? others[0] : others[1];
    AWAIT(former->server.follower_position[replica->number] == former->server.copy.count);
    size_t confirmed = former->server.acknowledged;
    ck_assert_uint_lt(confirmed, former->server.copy.count);
    former->hangs_until = UINT64_MAX; /* So it stays a primary when it is told of the successor. */
    cut(replica, former, true);
    cut(replica, others[0], false);
    cut(replica, others[1], false);
    AWAIT(in_sync(successor, replica));
    network_heal(&world->network);
    AWAIT(former->role == MEMBER_REPLICA);
    pass_ms(100);
    ck_assert(!former->server.is_replica);
    ck_assert_uint_eq(former->server.acknowledged, confirmed);
    end();
}
END_TEST

/* Otherwise the old primary and this replica could confirm writes that the successor lacks. */
START_TEST(who_took_part_in_an_election_does_not_follow_the_old_primary_after_a_restart) {
    form_shard_of(5, 3, 2);
    struct node *primary = &world->nodes[0];
    struct node *replica = &world->nodes[1];
    world->voters = 5; /* These two decide nothing. */
    for (size_t i = 0; i < world->count; i++) {
        world_settings(&world->nodes[i]);
    }
    AWAIT(world_status(leader()).voters == 5);
    for (size_t i = 1; i < world->count; i++) {
        cut(primary, &world->nodes[i], true);
    }
    AWAIT(replica->role == MEMBER_WAITS);
    size_t count = replica->server.copy.count;
    ck_assert_uint_lt(count, primary->server.copy.count);
    world_stop(replica, true);
    for (size_t i = 2; i < world->count; i++) {
        cut(replica, &world->nodes[i], true);
    }
    cut(replica, primary, false);
    world_start(replica);
    pass_ms(3000);
    ck_assert_int_eq(replica->role, MEMBER_WAITS);
    ck_assert_uint_eq(replica->server.copy.count, count);
    network_heal(&world->network);
    AWAIT(replica->role != MEMBER_WAITS);
    end();
}
END_TEST

START_TEST(a_smaller_quorum_counts_once_all_hold_what_the_larger_one_acknowledged) {
    form_shard(3, 2);
    AWAIT(quorum_of(&world->nodes[0]) == 2);
    pass_while_late_ms(&world->nodes[2], 1000);
    world->quorum = 1;
    world->is_asynchronous = true;
    configure(&world->nodes[0], 3000, false); /* The late replica must not count as stalled. */
    pass_while_late_ms(&world->nodes[2], 3000);
    ck_assert_uint_eq(quorum_of(&world->nodes[0]), 2);
    AWAIT(quorum_of(&world->nodes[0]) == 1);
    end();
}
END_TEST

START_TEST(nobody_succeeds_who_may_lack_what_a_replica_held_that_was_given_away) {
    form_shard_of(4, 3, 2);
    struct node *primary = &world->nodes[0];
    struct node *left = &world->nodes[2];
    AWAIT(quorum_of(primary) == 2);
    world->network.is_cut[2][0] = true; /* what it misses from now on, the other one has */
    pass_ms(100);
    replicate(&world->nodes[1], &world->nodes[3]);
    world_stop(primary, false);
    world->network.is_cut[2][0] = false;
    pass_ms(3000);
    ck_assert(!world_may_serve(left));
    world_start(primary);
    AWAIT(world_may_serve(primary) || world_may_serve(left));
    AWAIT(!left->map->shards[left->map->nodes[map_find(left->map, left->id.bytes)].shard]
               .lacks_member);
    end();
}
END_TEST

/* ---- messages ---- */

START_TEST(messages_of_kinds_that_a_later_version_has_are_skipped_and_counted) {
    form_shard(2, 1);
    struct node *node = &world->nodes[0];
    char bytes[64] = {1, 100};
    memcpy(bytes + 2, node->group.bytes, RAFT_ID_BYTES);
    struct span message = span_of(bytes, sizeof(bytes));
    struct raft_id source = world->nodes[1].id;
    ck_assert(member_receive(node->member, &source, message, world_clock(node)));
    bytes[0] = 2;
    ck_assert(member_receive(node->member, &source, message, world_clock(node)));
    struct member_status status;
    member_status_read(node->member, &status);
    ck_assert_uint_eq(status.unknown_messages, 2);
    bytes[0] = 3; /* with that version there is nothing in common */
    ck_assert(!member_receive(node->member, &source, message, world_clock(node)));
    bytes[0] = 1;
    bytes[1] = 0;
    ck_assert(!member_receive(node->member, &source, message, world_clock(node)));
    end();
}
END_TEST

/* Its time for asking the same leader again is 18 s. */
START_TEST(a_wish_that_was_lost_with_the_leader_is_told_to_the_next_one) {
    begin(NODES, 1);
    meet_all();
    pass_ms(1000);
    struct node *old = leader();
    struct node *node = &world->nodes[old == &world->nodes[3] ? 2 : 3];
    configure(node, 60000, false);
    struct map_change change = {.kind = MAP_SLOTS_ADD};
    memcpy(change.node, node->id.bytes, MAP_ID_BYTES);
    slot_set_add(&change.slots, 1);
    world_propose(node, &change, 1, TICKET);
    world_stop(old, false);
    for (int i = 0; i < 1000 && !world->answers[TICKET].is_there; i++) {
        world_turn(world);
    }
    ck_assert(world->answers[TICKET].is_there);
    ck_assert_str_eq(world->answers[TICKET].error, "");
    end();
}
END_TEST

START_TEST(survivors_form_a_new_cluster_when_the_voters_are_lost) {
    form_shard(3, 1);
    member_override(world->nodes[1].member, TICKET, world_clock(&world->nodes[1]));
    ck_assert_str_eq(await(), "ERR CLUSTER OVERRIDE is not allowed while the cluster has a leader");
    world_stop(&world->nodes[0], false);
    world_stop(&world->nodes[2], false);
    pass_ms(3000);
    member_override(world->nodes[1].member, TICKET, world_clock(&world->nodes[1]));
    ck_assert_str_eq(await(), "");
    AWAIT(world_may_serve(&world->nodes[1]));
    world_start(&world->nodes[2]);
    AWAIT(world->nodes[2].role == MEMBER_REPLICA && in_sync(&world->nodes[2], &world->nodes[2]));
    end();
}
END_TEST

/* The primary had the only vote, so nobody need call it when it is back: it serves what the other
 * one serves, too. */
static void form_two_clusters(struct node **old, struct node **other) {
    form_shard(2, 1);
    *old = leader();
    *other = &world->nodes[*old == &world->nodes[0]];
    world_stop(*old, false);
    pass_ms(3000);
    world->is_overridden = true;
    world->is_asynchronous = true; /* Each cluster will lack the writes of the other. */
    member_override((*other)->member, TICKET, world_clock(*other));
    ck_assert_str_eq(await(), "");
    world_start(*old);
    pass_ms(3000);
    ck_assert(world_may_serve(*old) && world_may_serve(*other));
}

/* Both are one cluster: this one serves, and has what it had written. */
static void expect_data_of(struct node *winner, struct node *loser, size_t count, uint64_t last) {
    ck_assert_str_eq(await(), "");
    AWAIT(all_know(2) && raft_id_equal(&winner->group, &loser->group));
    AWAIT(world_may_serve(winner) && loser->role == MEMBER_REPLICA && in_sync(winner, loser));
    ck_assert_uint_ge(winner->server.copy.count, count);
    ck_assert_uint_eq(winner->server.copy.writes[count - 1], last);
    ck_assert_str_eq(world->broken, "of a shard, one node serves at a time");
    world->broken = NULL; /* until then */
    AWAIT(!has_weakness(winner, "re-created"));
}

START_TEST(an_old_cluster_that_goes_on_behind_an_override_is_told_of_and_can_be_met) {
    struct node *old;
    struct node *other;
    form_two_clusters(&old, &other);
    AWAIT(has_weakness(old, "re-created") && has_weakness(other, "re-created"));
    size_t count = other->server.copy.count;
    uint64_t last = other->server.copy.writes[count - 1];
    world_meet(old, other, TICKET);
    expect_data_of(other, old, count, last);
    end();
}
END_TEST

/* Recovers the cluster from node 2, and lets nodes 0 and 1 revive the old one. */
static void revive_old_majority(void) {
    form_shard(3, 1);
    struct node *nodes = world->nodes;
    AWAIT(world_status(&nodes[0]).voters == 3);
    pass_ms(1000);
    world_stop(&nodes[0], false);
    world_stop(&nodes[1], false);
    pass_ms(3000);
    world->is_overridden = true;
    world->is_split = true;
    member_override(nodes[2].member, TICKET, world_clock(&nodes[2]));
    ck_assert_str_eq(await(), "");
    for (size_t i = 0; i < 2; i++) {
        world->network.is_cut[i][2] = world->network.is_cut[2][i] = true;
        world_start(&nodes[i]);
    }
    pass_ms(6000);
    memset(world->network.is_cut, 0, sizeof(world->network.is_cut));
    AWAIT(has_weakness(&nodes[0], "re-created") && has_weakness(&nodes[1], "re-created"));
}

START_TEST(an_old_majority_can_be_merged_after_an_election) {
    revive_old_majority();
    struct node *nodes = world->nodes;
    const struct raft_id old = nodes[0].group;
    struct node *stalled = &nodes[world_status(&nodes[1]).is_leader];
    stalled->paused_until = world->now_ms + MEMBER_NODE_TIMEOUT_MS;
    pass_ms(10000);
    ck_assert(raft_id_equal(&nodes[0].group, &old) && raft_id_equal(&nodes[1].group, &old));
    world_meet(&nodes[2], &nodes[0], TICKET);
    ck_assert_str_eq(await(), "");
    AWAIT(in_sync(&nodes[2], &nodes[0]) && in_sync(&nodes[2], &nodes[1]));
    end();
}
END_TEST

START_TEST(an_old_cluster_that_loses_its_majority_follows_the_override) {
    revive_old_majority();
    world_stop(&world->nodes[0], false);
    AWAIT(raft_id_equal(&world->nodes[1].group, &world->nodes[2].group));
    end();
}
END_TEST

struct split {
    struct node *old;
    struct node *recovered;
    struct node *stopped; /* a primary that has served in the recovered cluster */
};

/* Splits seven shards into an old and a recovered cluster, and checks that neither side can merge
 * them while a recovered primary is down. */
static struct split refuse_merge(void) {
    begin(7, 1);
    meet_all();
    for (uint16_t i = 0; i < 7; i++) {
        ck_assert_str_eq(give_slot(&world->nodes[i], i), "");
    }
    pass_ms(3000);
    struct split split = {.old = NULL};
    size_t losses = world_status(leader()).voters / 2 + 1;
    for (struct node *node = world->nodes; node < world->nodes + 7; node++) {
        if (losses > 0 && world_status(node).is_voter) {
            losses--;
            split.old = node;
            world_stop(node, false);
        } else {
            split.stopped = split.recovered;
            split.recovered = node;
        }
    }
    ck_assert(split.old != NULL && split.stopped != NULL);
    pass_ms(3000);
    world->is_overridden = true;
    world->is_split = true;
    member_override(split.recovered->member, TICKET, world_clock(split.recovered));
    ck_assert_str_eq(await(), "");
    AWAIT(world_status(split.recovered).voters == 3 && world_may_serve(split.stopped));
    for (struct node *node = world->nodes; node < world->nodes + 7; node++) {
        for (struct node *other = world->nodes; other < node; other++) {
            cut(node, other, (node->member == NULL) != (other->member == NULL));
        }
    }
    for (struct node *node = world->nodes; node < world->nodes + 7; node++) {
        if (node->member == NULL) {
            world_start(node);
        }
    }
    pass_ms(6000);
    memset(world->network.is_cut, 0, sizeof(world->network.is_cut));
    world_stop(split.stopped, false);
    pass_ms(6000);
    char cause[64];
    snprintf(cause, sizeof(cause), ":%u is unreachable", split.stopped->port);
    world_meet(split.old, split.recovered, TICKET);
    ck_assert_ptr_nonnull(strstr(await(), cause));
    world_meet(split.recovered, split.old, TICKET);
    ck_assert_ptr_nonnull(strstr(await(), cause));
    return split;
}

START_TEST(a_merge_is_refused_until_a_recovered_primary_returns) {
    const struct split split = refuse_merge();
    world_start(split.stopped);
    AWAIT(world_may_serve(split.stopped) && !has_failed(split.recovered, split.stopped));
    world_meet(split.recovered, split.old, TICKET);
    ck_assert_str_eq(await(), "");
    AWAIT(!has_failed(split.recovered, split.old) && world_may_serve(split.old));
    end();
}
END_TEST

START_TEST(a_merge_is_refused_until_a_recovered_primary_is_removed) {
    const struct split split = refuse_merge();
    forget(split.recovered, split.stopped);
    world_meet(split.recovered, split.old, TICKET);
    ck_assert_str_eq(await(), "");
    AWAIT(!has_failed(split.recovered, split.old) && world_may_serve(split.old));
    end();
}
END_TEST

/* Forwards a merge to the leader, and returns whether the leader appended it. */
static bool appends_merge(struct member *member, const struct node *old, uint64_t map_index) {
    struct buffer bytes = BUFFER_EMPTY;
    member_entry_write(&(struct member_entry){.kind = MEMBER_ENTRY_ADOPT,
                                              .group = old->group,
                                              .merge = 1,
                                              .map = span_of_string("unknown")},
                       &bytes);
    struct raft_status before;
    struct raft_status after;
    raft_status_read(raft_member_raft(member->log), &before);
    member_forward_received(member, buffer_span(&bytes), map_index);
    raft_status_read(raft_member_raft(member->log), &after);
    buffer_free(&bytes);
    return after.last_index > before.last_index;
}

START_TEST(the_leader_drops_a_merge_from_an_outdated_topology) {
    const struct split split = refuse_merge();
    struct node *node = world->nodes;
    while (node->member == NULL || !world_status(node).is_leader ||
           raft_id_equal(&node->group, &split.old->group)) {
        node++;
    }
    ck_assert(!appends_merge(node->member, split.old, node->map->index - 1));
    ck_assert(appends_merge(node->member, split.old, node->map->index));
    /* The previous entry is not applied yet. */
    ck_assert(!appends_merge(node->member, split.old, node->map->index));
    end();
}
END_TEST

START_TEST(the_old_clusters_data_wins_only_if_that_is_said) {
    struct node *old;
    struct node *other;
    form_two_clusters(&old, &other);
    const struct member_adopt unreadable = {.group = old->group, .map = span_of_string("unknown")};
    struct buffer rest = BUFFER_EMPTY;
    ck_assert_uint_eq(member_rejoin(other->member, &unreadable, &rest).length, 0);
    char ip[MAP_IP_BYTES];
    struct member_meeting meeting = {
        .ip = ip, .bus_port = (uint16_t)(other->port + 10000), .old_data_wins = true};
    snprintf(ip, sizeof(ip), "10.0.0.%zu", other->number);
    world->answers[TICKET].is_there = false;
    member_meet(old->member, TICKET, &meeting, world_clock(old));
    ck_assert(strstr(await(), "ERR OLD-DATA-WINS is only valid when") != NULL);
    size_t count = old->server.copy.count;
    uint64_t last = old->server.copy.writes[count - 1];
    snprintf(ip, sizeof(ip), "10.0.0.%zu", old->number);
    meeting.bus_port = (uint16_t)(old->port + 10000);
    world->answers[TICKET].is_there = false;
    member_meet(other->member, TICKET, &meeting, world_clock(other));
    expect_data_of(old, other, count, last);
    world->answers[TICKET].is_there = false;
    member_meet(other->member, TICKET, &meeting, world_clock(other));
    ck_assert(strstr(await(), "ERR OLD-DATA-WINS is only valid when") != NULL);
    end();
}
END_TEST

START_TEST(one_that_did_not_vote_forms_a_new_cluster_when_all_voters_are_lost) {
    begin(NODES, 1);
    meet_all();
    pass_ms(2000);
    struct node *learner = NULL;
    for (size_t i = 0; i < NODES; i++) {
        struct member_status status;
        member_status_read(world->nodes[i].member, &status);
        learner = status.is_voter ? learner : &world->nodes[i];
    }
    ck_assert_ptr_nonnull(learner);
    for (size_t i = 0; i < NODES; i++) {
        if (&world->nodes[i] != learner) {
            world_stop(&world->nodes[i], false);
        }
    }
    pass_ms(3000);
    member_override(learner->member, TICKET, world_clock(learner));
    ck_assert_str_eq(await(), "");
    ck_assert_str_eq(give_slot(learner, 1), "");
    end();
}
END_TEST

/* Nodes 0 and 1 are primaries; 2 and 3 replicate the first, 4 the other one. */
static void form_shards_with_a_spare_replica(bool has_zones) {
    begin(5, 1);
    world->migrates_replicas = true;
    world->names_no_zones = !has_zones;
    for (size_t i = 0; i < 5; i++) {
        world_stop(&world->nodes[i], false);
        world_start(&world->nodes[i]);
    }
    AWAIT(world_may_serve(&world->nodes[0]));
    meet_all();
    ck_assert_str_eq(give_slot(&world->nodes[0], 0), "");
    ck_assert_str_eq(give_slot(&world->nodes[1], 1), "");
    replicate(&world->nodes[2], &world->nodes[0]);
    replicate(&world->nodes[3], &world->nodes[0]);
    replicate(&world->nodes[4], &world->nodes[1]);
    AWAIT(in_sync(&world->nodes[1], &world->nodes[4]));
}

static uint32_t shard_nodes(const struct node *node) {
    const struct map *map = node->map;
    return map_shard_nodes(map, map->nodes[map_find(map, node->id.bytes)].shard);
}

START_TEST(a_primary_without_replicas_is_given_a_spare_one) {
    form_shards_with_a_spare_replica(true);
    world_stop(&world->nodes[4], false);
    AWAIT(shard_nodes(&world->nodes[1]) == 3);
    end();
}
END_TEST

START_TEST(the_replica_that_is_behind_is_given_away) {
    for (size_t late = 2; late <= 3; late++) {
        form_shards_with_a_spare_replica(false);
        world_stop(&world->nodes[4], false);
        for (int i = 0; i < 1000 && shard_nodes(&world->nodes[1]) < 3; i++) {
            pass_while_late_ms(&world->nodes[late], 10);
        }
        AWAIT(world_shard(&world->nodes[late]) == world_shard(&world->nodes[1]));
        end();
    }
}
END_TEST

static bool follows(const struct node *node, const struct node *primary) {
    const struct map *map = primary->map;
    uint16_t place = map_find(map, node->id.bytes);
    return place != MAP_NOBODY && map_primary_of(map, place) == map_find(map, primary->id.bytes);
}

/* Nodes 0 and 3 are in one zone, 1 and 4 in another one, 2 alone in the third. */
START_TEST(a_replica_that_moves_leaves_the_copies_of_both_shards_in_two_zones) {
    form_shards_with_a_spare_replica(true);
    world_stop(&world->nodes[4], false);
    AWAIT(follows(&world->nodes[3], &world->nodes[1]));
    ck_assert(follows(&world->nodes[2], &world->nodes[0]));
    end();
}
END_TEST

START_TEST(no_replica_moves_for_one_that_is_back_soon) {
    form_shards_with_a_spare_replica(true);
    for (int i = 0; i < 3; i++) { /* each time counts for itself */
        world_stop(&world->nodes[4], false);
        pass_ms(4000);
        world_start(&world->nodes[4]);
        AWAIT(in_sync(&world->nodes[1], &world->nodes[4]));
        ck_assert_uint_eq(shard_nodes(&world->nodes[1]), 2);
    }
    end();
}
END_TEST

/* ---- disks ---- */

static enum member_disk disk_at(const struct node *node, const struct node *other) {
    struct member_peer peer;
    return member_peer_read(node->member, &other->id, &peer) ? peer.disk : MEMBER_DISK_WRITES;
}

/* The nodes are alone in their shards, so they hear most of the others from the leader only. */
START_TEST(each_node_hears_whose_disk_is_full_or_fails) {
    static const enum member_disk states[] = {MEMBER_DISK_FULL, MEMBER_DISK_FAILS,
                                              MEMBER_DISK_WRITES};
    begin(NODES, 1);
    meet_all();
    for (size_t i = 0; i < sizeof(states) / sizeof(states[0]); i++) {
        world->nodes[1].state_of_disk = states[i];
        for (size_t at = 0; at < NODES; at++) {
            AWAIT(disk_at(&world->nodes[at], &world->nodes[1]) == states[i]);
            ck_assert_int_eq(disk_at(&world->nodes[at], &world->nodes[2]), MEMBER_DISK_WRITES);
        }
    }
    end();
}
END_TEST

/* ---- levels of core/store/features.h: an old node 0 has the oldest level ---- */

static uint16_t features_of(const struct node *node) {
    return member_features(node->member).used;
}

static void want(struct node *node) {
    member_want_features(node->member, FEATURES_KNOWN, world_clock(node));
}

static void upgrade(struct node *node) {
    world_stop(node, false);
    node->features = FEATURES_KNOWN;
    world_start(node);
}

static void expect_behind(const struct node *node, const char *names) {
    struct buffer text = BUFFER_EMPTY;
    member_features_behind(node->member, FEATURES_KNOWN, &text);
    buffer_append_byte(&text, '\0');
    ck_assert_str_eq(text.bytes, names);
    buffer_free(&text);
}

START_TEST(the_leader_raises_the_level_for_good_once_all_nodes_know_it) {
    has_old_node = true;
    form_shard(3, 1);
    want(&world->nodes[1]);
    pass_ms(2000);
    ck_assert_uint_eq(features_of(&world->nodes[1]), FEATURES_OLDEST);
    expect_behind(&world->nodes[1], "10.0.0.0:7000");
    upgrade(&world->nodes[0]);
    AWAIT(features_of(&world->nodes[0]) == FEATURES_KNOWN &&
          features_of(&world->nodes[2]) == FEATURES_KNOWN);
    expect_behind(&world->nodes[1], "");
    /* Who has started again has not heard of all nodes yet, and knows nevertheless. */
    for (size_t i = 0; i < 3; i++) {
        world_stop(&world->nodes[i], false);
    }
    world_start(&world->nodes[1]);
    ck_assert_uint_eq(features_of(&world->nodes[1]), FEATURES_KNOWN);
    end();
}
END_TEST

START_TEST(a_member_that_has_not_been_heard_counts_as_the_oldest_level) {
    has_old_node = true;
    form_shard(3, 1);
    for (size_t i = 0; i < 3; i++) {
        world_stop(&world->nodes[i], false);
    }
    world_start(&world->nodes[1]);
    world_start(&world->nodes[2]);
    AWAIT(world_leader(world) != NULL);
    pass_ms(2000);
    ck_assert_uint_eq(member_features(world->nodes[1].member).known_by_group, FEATURES_OLDEST);
    ck_assert_uint_eq(features_of(&world->nodes[1]), FEATURES_OLDEST);
    end();
}
END_TEST

START_TEST(a_node_that_is_alone_can_join_older_ones_but_none_below_the_oldest_level) {
    has_old_node = true;
    begin(3, 1);
    world_stop(&world->nodes[2], false);
    world->nodes[2].features = FEATURES_OLDEST - 1;
    world_start(&world->nodes[2]);
    pass_ms(2000);
    world_meet(&world->nodes[1], &world->nodes[2], TICKET);
    ck_assert_ptr_nonnull(strstr(await(), "The other node " OUTDATED_VERSION_TEXT));
    world_meet(&world->nodes[1], &world->nodes[0], TICKET);
    ck_assert_str_eq(await(), "");
    end();
}
END_TEST

/* Whichever of them asks, and whoever is the larger cluster. */
START_TEST(a_node_that_does_not_know_what_a_cluster_writes_stays_out_until_it_is_upgraded) {
    has_old_node = true;
    begin(3, 1);
    struct node *old = &world->nodes[0];
    struct node *one = &world->nodes[1];
    ck_assert_str_eq(give_slot(one, 0), "");
    want(one);
    AWAIT(features_of(one) == FEATURES_KNOWN);
    world_meet(one, old, TICKET);
    ck_assert_str_eq(await(), MEMBER_FEATURES_CLASH);
    world_meet(old, one, TICKET);
    ck_assert_str_eq(await(), MEMBER_FEATURES_CLASH);
    /* Who knows it may come in, and finds it in use. */
    world_meet(&world->nodes[2], one, TICKET);
    ck_assert_str_eq(await(), "");
    AWAIT(features_of(&world->nodes[2]) == FEATURES_KNOWN);
    world_meet(old, one, TICKET);
    ck_assert_str_eq(await(), MEMBER_FEATURES_CLASH);
    ck_assert_uint_eq(nodes_of(old), 1);
    upgrade(old);
    pass_ms(1000);
    world_meet(old, one, TICKET);
    ck_assert_str_eq(await(), "");
    AWAIT(nodes_of(old) == 3 && features_of(old) == FEATURES_KNOWN);
    end();
}
END_TEST

START_TEST(a_joining_node_cannot_raise_the_level_above_what_a_member_knows) {
    begin(3, 1);
    for (size_t i = 0; i < 3; i++) {
        world_stop(&world->nodes[i], false);
        world->nodes[i].features = i == 0 ? FEATURES_OLDEST : FEATURES_KNOWN;
        world_start(&world->nodes[i]);
    }
    pass_ms(1000);
    world_meet(&world->nodes[1], &world->nodes[0], TICKET);
    ck_assert_str_eq(await(), "");
    struct node *newcomer = &world->nodes[2];
    want(newcomer);
    AWAIT(features_of(newcomer) == FEATURES_KNOWN);
    world_meet(newcomer, &world->nodes[1], TICKET);
    ck_assert_str_eq(await(), MEMBER_FEATURES_CLASH);
    ck_assert_uint_eq(features_of(&world->nodes[1]), FEATURES_OLDEST);
    end();
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        a_node_alone_answers_a_change_in_the_event_that_asks_for_it,
        two_clusters_that_own_one_slot_do_not_merge,
        three_clusters_that_wait_for_each_other_in_a_ring_become_one,
        a_primary_that_dies_is_replaced_by_a_replica_in_sync,
        a_leader_that_was_asleep_replaces_nobody,
        a_primary_whose_worker_is_busy_for_seconds_keeps_its_lease,
        a_primary_whose_worker_hangs_is_replaced,
        a_primary_that_made_way_names_its_successor_once_that_knows_of_it,
        a_replica_that_is_told_to_takes_over_and_the_primary_follows,
        writes_go_on_until_the_replica_that_is_to_take_over_is_in_sync,
        a_planned_failover_waits_for_a_replica_that_reconnects,
        a_planned_failover_promotes_the_new_process_of_a_restarted_replica,
        lowering_the_node_timeout_makes_no_healthy_node_fail,
        nodes_with_different_timeouts_do_not_suspect_each_other,
        a_planned_failover_reports_a_link_that_stays_down,
        a_planned_failover_outlasts_the_removal_of_its_replica_from_the_in_sync_set,
        a_planned_failover_waits_until_the_primary_knows_its_new_replica,
        a_refresh_waits_for_changes_that_another_node_has_acknowledged,
        a_refresh_ends_without_a_leader,
        a_primary_waits_for_no_replica_that_has_left_its_shard,
        a_replica_that_hears_late_that_it_took_over_answers_no_error,
        a_new_primary_gets_its_lease_before_the_next_heartbeat,
        a_node_that_is_to_stop_gives_its_shard_and_its_leadership_away,
        a_takeover_needs_no_replica_in_sync,
        a_replica_that_was_moved_to_another_primary_replaces_it,
        a_replica_that_is_not_in_sync_says_why_it_stays_one,
        who_is_forgotten_is_alone_and_may_come_back,
        who_comes_back_to_the_cluster_that_it_founded_serves_nothing_that_it_had,
        who_comes_back_to_a_cluster_is_not_told_what_it_was_there,
        who_is_forgotten_does_not_do_alone_what_it_wished_of_the_cluster,
        a_reset_leaves_the_cluster_and_a_hard_one_the_name,
        who_alone_votes_gives_its_vote_away_before_it_is_forgotten,
        who_alone_votes_gives_its_vote_away_before_it_is_reset,
        who_alone_votes_is_not_reset_while_nobody_can_vote_instead,
        who_stays_can_decide_when_all_voters_but_it_are_reset_at_once,
        of_two_nodes_the_one_that_stops_leaves_the_other_able_to_go_on,
        votes_come_back_to_a_host_that_was_lost,
        a_new_leader_does_not_take_the_dead_for_alive,
        without_a_wish_as_many_nodes_vote_as_can,
        a_primary_whose_replicas_are_lost_one_after_the_other_goes_on,
        of_two_nodes_that_meet_the_one_with_slots_votes,
        of_two_nodes_the_primary_votes,
        without_a_leader_who_is_linked_is_not_suspected,
        a_replica_tells_that_nobody_leads_and_that_its_primary_is_silent,
        a_primary_tells_that_nobody_leads_and_that_another_owner_of_slots_is_silent,
        who_was_never_heard_since_the_start_is_suspected,
        a_promise_outlives_the_process_that_gave_it,
        an_address_that_others_saw_outlives_the_process,
        what_a_promise_may_last_is_kept_until_no_such_promise_stands,
        a_lease_lasts_as_long_as_was_asked_for,
        a_replica_without_failover_takes_over_by_hand_only,
        a_primary_that_stops_gives_nothing_to_a_replica_without_failover,
        nobody_succeeds_who_may_lack_what_a_replica_without_failover_holds,
        a_primary_that_is_to_stop_waits_for_no_replica_that_is_gone,
        a_node_that_is_to_stop_waits_for_no_vote_of_a_dead_one,
        a_former_primary_confirms_no_writes_that_its_successor_lacks,
        who_took_part_in_an_election_does_not_follow_the_old_primary_after_a_restart,
        a_smaller_quorum_counts_once_all_hold_what_the_larger_one_acknowledged,
        nobody_succeeds_who_may_lack_what_a_replica_held_that_was_given_away,
        messages_of_kinds_that_a_later_version_has_are_skipped_and_counted,
        a_wish_that_was_lost_with_the_leader_is_told_to_the_next_one,
        survivors_form_a_new_cluster_when_the_voters_are_lost,
        an_old_cluster_that_goes_on_behind_an_override_is_told_of_and_can_be_met,
        the_old_clusters_data_wins_only_if_that_is_said,
        an_old_majority_can_be_merged_after_an_election,
        an_old_cluster_that_loses_its_majority_follows_the_override,
        a_merge_is_refused_until_a_recovered_primary_returns,
        a_merge_is_refused_until_a_recovered_primary_is_removed,
        the_leader_drops_a_merge_from_an_outdated_topology,
        one_that_did_not_vote_forms_a_new_cluster_when_all_voters_are_lost,
        a_primary_without_replicas_is_given_a_spare_one,
        the_replica_that_is_behind_is_given_away,
        a_replica_that_moves_leaves_the_copies_of_both_shards_in_two_zones,
        no_replica_moves_for_one_that_is_back_soon,
        each_node_hears_whose_disk_is_full_or_fails,
        the_leader_raises_the_level_for_good_once_all_nodes_know_it,
        a_node_that_does_not_know_what_a_cluster_writes_stays_out_until_it_is_upgraded,
        a_joining_node_cannot_raise_the_level_above_what_a_member_knows,
        a_member_that_has_not_been_heard_counts_as_the_oldest_level,
        a_node_that_is_alone_can_join_older_ones_but_none_below_the_oldest_level,
    };
    return unit_run(unit_suite("member", tests, UNIT_COUNT(tests)));
}
