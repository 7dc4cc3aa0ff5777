#include "core/store/features.h"
#include "tests/unit/core/cluster/member/members.h"

#define MINUTE_MS 60000
/* A node that is paused for so long is not found to have failed. */
#define SHORT_PAUSE_MS 700

/* Nodes 0 to 2 form a cluster, and node 0 has slot 0. Node 3 is alone. */
static void form_cluster(void) {
    world = world_new(2, NODES);
    world->network.keeps_order = true;
    world->quorum = 1;
    world->voters = 3;
    for (size_t i = 0; i < NODES; i++) {
        world_start(&world->nodes[i]);
    }
    world->count--;
    meet_all();
    world->count++;
    ck_assert_str_eq(give_slot(&world->nodes[0], 0), "");
    AWAIT(world_status(&world->nodes[0]).voters == 3);
    pass_ms(1000);
}

static struct node *follower(void) {
    return &world->nodes[world_leader(world) == &world->nodes[1] ? 2 : 1];
}

static void join(struct node *node) {
    world_meet(node, world_leader(world), TICKET);
    ck_assert_str_eq(await(), "");
}

static const struct map_move *move_at(const struct node *node) {
    return node->map->moves_count == 0 ? NULL : &node->map->moves[0];
}

static void begin_move(void) {
    struct map_change change = {.kind = MAP_MOVE_BEGIN, .move = {.id = {1}}};
    memcpy(change.node, world->nodes[0].id.bytes, MAP_ID_BYTES);
    memcpy(change.peer, world->nodes[1].id.bytes, MAP_ID_BYTES);
    slot_set_add(&change.slots, 0);
    world_propose(&world->nodes[1], &change, 1, TICKET);
    ck_assert_str_eq(await(), "");
}

START_TEST(new_node_is_not_known_while_a_live_node_lacks_it) {
    form_cluster();
    struct node *late = follower();
    struct node *newcomer = &world->nodes[3];
    late->paused_until = world->now_ms + SHORT_PAUSE_MS;
    join(newcomer);
    ck_assert_uint_eq(nodes_of(late), 3);
    while (nodes_of(late) == 3) {
        ck_assert(!newcomer->server.is_known);
        world_turn(world);
    }
    AWAIT(newcomer->server.is_known);
    end();
}
END_TEST

START_TEST(failed_node_need_not_know_a_new_one) {
    form_cluster();
    world_stop(follower(), false);
    join(&world->nodes[3]);
    AWAIT(world->nodes[3].server.is_known);
    end();
}
END_TEST

START_TEST(replica_is_an_heir_before_it_joins_the_in_sync_set) {
    form_cluster();
    struct node *primary = &world->nodes[0];
    struct node *replica = &world->nodes[1];
    replicate(replica, primary);
    AWAIT(primary->server.heir_count == 1);
    ck_assert(!in_sync(primary, replica));
    /* A slot that arrived just before: no move has waited for the replica. */
    for (int i = 0; i < 1000; i++) {
        server_append(primary);
    }
    size_t position = primary->server.copy.count;
    while (!in_sync(primary, replica)) {
        ck_assert_uint_eq(primary->server.heir_count, 1);
        world_turn(world);
    }
    ck_assert_uint_ge(replica->server.copy.count, position);
    end();
}
END_TEST

START_TEST(replica_stays_an_heir_until_the_map_has_it_out_of_the_set) {
    form_cluster();
    struct node *primary = &world->nodes[0];
    struct node *replica = follower();
    replicate(replica, primary);
    AWAIT(in_sync(primary, replica));
    world_stop(replica, false);
    AWAIT(primary->server.peer_count == 0);
    ck_assert(in_sync(primary, replica));
    ck_assert_uint_eq(primary->server.heir_count, 1);
    AWAIT(primary->server.heir_count == 0);
    ck_assert(!in_sync(primary, replica));
    end();
}
END_TEST

START_TEST(move_whose_source_is_gone_for_good_fails_after_a_minute) {
    form_cluster();
    const struct node *target = &world->nodes[1];
    begin_move();
    world_stop(&world->nodes[0], true);
    pass_ms(MINUTE_MS - 1000);
    ck_assert_int_eq(move_at(target)->state, MAP_MOVE_RUNNING);
    AWAIT(move_at(target)->state == MAP_MOVE_FAILED);
    ck_assert_str_eq(move_at(target)->error, "The source shard has had no primary for 60 seconds");
    end();
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        new_node_is_not_known_while_a_live_node_lacks_it,
        failed_node_need_not_know_a_new_one,
        replica_is_an_heir_before_it_joins_the_in_sync_set,
        replica_stays_an_heir_until_the_map_has_it_out_of_the_set,
        move_whose_source_is_gone_for_good_fails_after_a_minute,
    };
    return unit_run(unit_suite("member_moves", tests, UNIT_COUNT(tests)));
}
