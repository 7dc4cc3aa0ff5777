/* Nodes that come back with new addresses (tests/simulation/cluster_world.h). */
#include "core/store/features.h"
#include "tests/unit/core/cluster/member/members.h"

#define ELECTIONS_MAX 50

/* Others that lead are restarted until this one does. */
static void make_leader(const struct node *node) {
    for (int i = 0; i < ELECTIONS_MAX && world_leader(world) != node; i++) {
        AWAIT(world_leader(world) != NULL);
        struct node *other = world_leader(world);
        if (other != node) {
            world_stop(other, false);
            AWAIT(world_leader(world) != NULL);
            world_start(other);
            pass_ms(1000);
        }
    }
    ck_assert_ptr_eq(world_leader(world), node);
}

static void move(struct node *node) {
    world_stop(node, false);
    node->port = (uint16_t)(node->port + 1000);
}

static bool is_told_at(const struct node *at, const struct node *node) {
    uint16_t place = at->map == NULL ? MAP_NOBODY : map_find(at->map, node->id.bytes);
    return place != MAP_NOBODY && at->map->nodes[place].facts.port == node->port &&
           !at->map->nodes[place].has_failed;
}

/* The node knows the leader's old address, and the leader the node's. In the second run the moved
 * nodes are not told their own addresses. */
START_TEST(a_node_and_a_leader_with_new_addresses_find_each_other) {
    world_seed = 7 + (uint64_t)_i;
    begin(4, 1);
    world->hides_addresses = _i == 1;
    meet_all();
    struct node *node = &world->nodes[0];
    struct node *leads = &world->nodes[1];
    move(node);
    pass_ms(2000);
    move(leads);
    world_start(leads);
    AWAIT(is_told_at(&world->nodes[2], leads));
    make_leader(leads);
    world_start(node);
    AWAIT(is_told_at(leads, node));
    AWAIT(is_told_at(node, leads));
    end();
}
END_TEST

static bool all_are_told(void) {
    bool are_told = true;
    for (size_t i = 0; i < world->count * world->count; i++) {
        are_told &= is_told_at(&world->nodes[i / world->count], &world->nodes[i % world->count]);
    }
    return are_told;
}

/* One node without a vote is all that the others reach: it has kept its address, or in the second
 * run it is sent a MEET for each of them. */
START_TEST(voters_that_all_have_new_addresses_find_each_other_through_another_node) {
    begin(6, 1);
    meet_all();
    AWAIT(world_status(&world->nodes[0]).voters == 3);
    pass_ms(1000);
    struct node *hub = &world->nodes[0];
    while (world_status(hub).is_voter) {
        hub++;
    }
    for (size_t i = 0; i < world->count; i++) {
        move(&world->nodes[i]);
    }
    hub->port = (uint16_t)(_i == 0 ? hub->port - 1000 : hub->port);
    for (size_t i = 0; i < world->count; i++) {
        world_start(&world->nodes[i]);
    }
    for (size_t i = 0; _i == 1 && i < world->count; i++) {
        world_meet(hub, &world->nodes[i], TICKET);
        ck_assert_str_eq(await(), "");
    }
    AWAIT(all_are_told());
    end();
}
END_TEST

/* Starts a lone node that has no address yet. */
static struct member *begin_without_address(void) {
    begin(1, 1);
    member_forget_address(world->nodes[0].member);
    return world->nodes[0].member;
}

START_TEST(a_node_with_a_link_to_another_host_announces_no_loopback_address) {
    struct member *member = begin_without_address();
    member_suggest_address(member, "127.0.0.1");
    ck_assert_str_eq(member_address(member), "127.0.0.1");
    member_set_outward_address(member, "10.0.0.1");
    member_suggest_address(member, "127.0.0.6");
    member_correct_address(member, &(struct address_correction){"10.0.0.1", "::1"});
    ck_assert_str_eq(member_address(member), "10.0.0.1");
    end();
}
END_TEST

START_TEST(peers_that_disagree_about_an_address_leave_it_as_it_was) {
    struct member *member = begin_without_address();
    const struct address_correction outside = {"10.0.0.1", "10.0.0.2"};
    const struct address_correction inside = {"10.0.0.2", "10.0.0.1"};
    member_suggest_address(member, "10.0.0.1");
    member_correct_address(member, &outside);
    member_correct_address(member, &outside);
    ck_assert_str_eq(member_address(member), "10.0.0.2");
    member_correct_address(member, &inside);
    member_correct_address(member, &outside);
    ck_assert_str_eq(member_address(member), "10.0.0.1");
    end();
}
END_TEST

int main(void) {
    Suite *suite = suite_create("member_facts");
    TCase *tcase = tcase_create("member_facts");
    tcase_set_timeout(tcase, 120);
    tcase_add_loop_test(tcase, a_node_and_a_leader_with_new_addresses_find_each_other, 0, 2);
    tcase_add_loop_test(
        tcase, voters_that_all_have_new_addresses_find_each_other_through_another_node, 0, 2);
    tcase_add_test(tcase, a_node_with_a_link_to_another_host_announces_no_loopback_address);
    tcase_add_test(tcase, peers_that_disagree_about_an_address_leave_it_as_it_was);
    suite_add_tcase(suite, tcase);
    return unit_run(suite);
}
