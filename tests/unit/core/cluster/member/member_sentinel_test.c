/* What a group does for Sentinel ports: the ports in its map, and a hand-over that any node asks
 * for. */
#include "core/cluster/member/formats/member_state.h"
#include "core/store/features.h"
#include "tests/unit/core/cluster/member/members.h"

#define OUTSIDER 3 /* the node that is in no shard with slots */

static const struct map_ports ports = {1, 2, 3, 4, 5, 6};

/* Starts four nodes that do not know each other. */
static void begin_nodes(void) {
    world = world_new(2, NODES);
    world->network.keeps_order = true;
    world->quorum = 1;
    world->voters = 3;
    for (size_t i = 0; i < NODES; i++) {
        world_start(&world->nodes[i]);
    }
}

/* Gives the anchor to node 0, with so many replicas in sync. */
static void form_anchor_shard(size_t replicas) {
    meet_all();
    ck_assert_str_eq(give_slot(&world->nodes[0], SLOT_ANCHOR), "");
    for (size_t i = 1; i <= replicas; i++) {
        replicate(&world->nodes[i], &world->nodes[0]);
        AWAIT(in_sync(&world->nodes[OUTSIDER], &world->nodes[i]));
    }
    pass_ms(1000);
}

/* Lets the node announce the ports. */
static void open_ports(const struct node *node) {
    const struct member_settings settings = {.voters = 3, .quorum = 1, .ports = ports};
    member_set_settings(node->member, &settings, world_clock(node));
}

/* Whether the first node's map has the ports of the second. */
static bool knows_ports(const struct node *at, const struct node *node) {
    const uint16_t place = at->map == NULL ? MAP_NOBODY : map_find(at->map, node->id.bytes);
    return place != MAP_NOBODY && memcmp(&at->map->nodes[place].ports, &ports, sizeof(ports)) == 0;
}

/* Returns the answer to SENTINEL FAILOVER at the node. */
static const char *step_down_at(const struct node *node) {
    member_step_down(node->member, TICKET, SLOT_ANCHOR, world_clock(node));
    return await();
}

/* Whether the map of `at` has the node as the anchor's primary. */
static bool names(const struct node *at, const struct node *node) {
    return map_slot_owner(at->map, SLOT_ANCHOR) == map_find(at->map, node->id.bytes);
}

START_TEST(ports_come_into_the_map_and_are_stored) {
    begin_nodes();
    const struct node *first = &world->nodes[0];
    open_ports(&world->nodes[1]);
    meet_all();
    AWAIT(knows_ports(first, &world->nodes[1]));

    struct member_state state = {.map = first->map, .features = FEATURES_ONE_SERVER};
    struct member_state again = MEMBER_STATE_EMPTY;
    struct buffer bytes = BUFFER_EMPTY;
    member_state_write(&state, &bytes);
    ck_assert(member_state_read(&again, buffer_span(&bytes)));
    const uint16_t place = map_find(again.map, world->nodes[1].id.bytes);
    ck_assert_mem_eq(&again.map->nodes[place].ports, &ports, sizeof(ports));
    member_state_free(&again);
    buffer_free(&bytes);
    end();
}
END_TEST

START_TEST(any_node_has_the_primary_hand_over_once_and_then_knows_the_successor) {
    begin_nodes();
    form_anchor_shard(1);
    const size_t askers[] = {0, 0, OUTSIDER, 1};
    for (size_t i = 0; i < UNIT_COUNT(askers); i++) {
        const struct node *asker = &world->nodes[askers[i]];
        const struct node *successor = &world->nodes[1 - i % 2];
        ck_assert_str_eq(step_down_at(asker), "");
        ck_assert(names(asker, successor));
        pass_ms(2000);
        ck_assert(world_may_serve(successor));
    }
    end();
}
END_TEST

START_TEST(a_primary_without_a_fit_replica_refuses_and_serves_on) {
    begin_nodes();
    form_anchor_shard(1);
    configure(&world->nodes[1], 0, true);
    pass_ms(1000);
    for (size_t i = 0; i < NODES; i++) {
        ck_assert_str_eq(step_down_at(&world->nodes[i]),
                         "NOGOODSLAVE No suitable replica to promote");
    }
    ck_assert(world_may_serve(&world->nodes[0]));
    end();
}
END_TEST

/* Restarts the node with a version that knows this level. */
static void restart_with(struct node *node, uint16_t features) {
    world_stop(node, false);
    node->features = features;
    world_start(node);
}

START_TEST(a_member_that_is_downgraded_below_the_agreed_level_fails_until_it_is_upgraded) {
    for (size_t i = 0; i < 4; i++) {
        begin_nodes();
        form_anchor_shard(1);
        struct node *old = &world->nodes[i % 2];
        const struct node *other = &world->nodes[1 - i % 2];
        AWAIT(member_features(other->member).used == FEATURES_KNOWN);
        restart_with(old, i < 2 ? FEATURES_OLDEST : FEATURES_OLDEST - 1);
        pass_ms(10000);
        ck_assert(other->map->nodes[map_find(other->map, old->id.bytes)].has_failed);
        ck_assert(!in_sync(other, old));
        ck_assert(world_may_serve(other));
        ck_assert(!world_may_serve(old));
        restart_with(old, FEATURES_KNOWN);
        AWAIT(in_sync(other, old));
        end();
    }
}
END_TEST

int main(void) {
    const TTest *const tests[] = {
        ports_come_into_the_map_and_are_stored,
        any_node_has_the_primary_hand_over_once_and_then_knows_the_successor,
        a_primary_without_a_fit_replica_refuses_and_serves_on,
        a_member_that_is_downgraded_below_the_agreed_level_fails_until_it_is_upgraded,
    };
    return unit_run(unit_suite("member_sentinel", tests, UNIT_COUNT(tests)));
}
