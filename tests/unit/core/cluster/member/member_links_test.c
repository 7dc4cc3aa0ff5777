/* Links that stay broken: relays, reserves, and a primary that yields. */
#include "core/cluster/member/common/member_core.h"
#include "core/cluster/member/decisions/shard/member_shard.h"
#include "core/cluster/member/decisions/voters/member_voters.h"
#include "core/store/features.h"
#include "tests/unit/core/cluster/member/members.h"

/* Long enough for each timeout, and for a broken link to end. */
#define LONG_MS 5000

static struct node *at(size_t number) {
    return &world->nodes[number];
}

struct layout {
    size_t count;
    size_t members; /* node 0 and its replicas, which are the next nodes */
    uint16_t quorum;
};

/* As many nodes vote as can. */
static void form(struct layout layout) {
    world = world_new(2, layout.count);
    world->network.keeps_order = true;
    world->ends_silent_links = true;
    world->quorum = layout.quorum;
    for (size_t i = 0; i < layout.count; i++) {
        world_start(at(i));
    }
    meet_all();
    ck_assert_str_eq(give_slot(at(0), 0), "");
    for (size_t i = 1; i < layout.members; i++) {
        replicate(at(i), at(0));
        AWAIT(in_sync(at(0), at(i)));
    }
    AWAIT(world_status(at(0)).voters ==
          (layout.count < RAFT_VOTERS_MAX ? layout.count : RAFT_VOTERS_MAX));
    pass_ms(1000);
}

static void cut(size_t one, size_t other, bool is_cut) {
    world->network.is_cut[one][other] = is_cut;
    world->network.is_cut[other][one] = is_cut;
}

static void isolate(size_t node, bool is_cut) {
    for (size_t i = 0; i < world->count; i++) {
        cut(node, i, is_cut && i != node);
    }
}

static bool confirms(const struct node *node) {
    return node->server.confirmed_ms == world->now_ms;
}

static bool is_reserve(const struct node *node) {
    const struct map *map = world_leader(world) == NULL ? NULL : world_leader(world)->map;
    return map != NULL && map->nodes[map_find(map, node->id.bytes)].is_reserve;
}

/* The primary keeps its epoch, and has a lease at each moment. */
static void expect_undisturbed(const struct node *primary) {
    uint64_t epoch = primary->epoch;
    for (uint64_t until = world->now_ms + LONG_MS; world->now_ms < until;) {
        world_turn(world);
        ck_assert(world_may_serve(primary));
    }
    ck_assert_uint_eq(primary->epoch, epoch);
}

START_TEST(healthy_cluster_sends_nothing_about_routes_even_after_a_short_cut) {
    form((struct layout){.count = 5, .members = 3, .quorum = 2});
    cut(0, 1, true);
    pass_ms(500);
    cut(0, 1, false);
    pass_ms(2000);
    uint64_t before = world->route_messages;
    expect_undisturbed(at(0));
    ck_assert_uint_eq(world->route_messages, before);
    end();
}
END_TEST

START_TEST(slow_links_cause_no_flood_of_probes) {
    form((struct layout){.count = 7, .members = 3, .quorum = 2});
    const uint64_t before = world->route_messages;
    world->network.slow = 1000;
    world->network.slow_ms = 300;
    pass_ms(LONG_MS);
    ck_assert_uint_lt(world->route_messages - before, 50000); /* A flood has over 200000. */
    end();
}
END_TEST

START_TEST(no_single_broken_link_disturbs_the_primary_and_a_mended_one_is_used_again) {
    form((struct layout){.count = 3, .members = 3, .quorum = 1});
    for (size_t i = 0; i < 9; i++) {
        size_t source = i / 3;
        size_t target = i % 3;
        if (source != target) {
            world->network.is_cut[source][target] = true;
            expect_undisturbed(at(0));
            ck_assert(member_is_relayed(at(source)->member, &at(target)->id));
            ck_assert(member_is_relayed(at(target)->member, &at(source)->id));
            world->network.is_cut[source][target] = false;
            AWAIT(!member_is_relayed(at(source)->member, &at(target)->id));
            AWAIT(in_sync(at(0), at(1)) && in_sync(at(0), at(2)));
            pass_ms(1000);
        }
    }
    end();
}
END_TEST

START_TEST(nodes_in_a_chain_all_reach_each_other_and_agree_on_changes) {
    form((struct layout){.count = MEMBER_PATH_NODES_MAX, .members = 1, .quorum = 1});
    for (size_t i = 0; i < world->count; i++) {
        for (size_t j = i + 2; j < world->count; j++) {
            cut(i, j, true);
        }
    }
    AWAIT(member_is_relayed(at(0)->member, &at(world->count - 1)->id));
    pass_ms(LONG_MS);
    for (size_t i = 0; i < world->count; i++) {
        ck_assert_str_eq(give_slot(at(i), (uint16_t)(1 + i)), "");
        ck_assert(!at(i)->map->nodes[i].has_failed);
    }
    end();
}
END_TEST

START_TEST(large_cluster_finds_the_only_relay_of_a_primary) {
    form((struct layout){.count = 20, .members = 2, .quorum = 1});
    isolate(0, true);
    cut(0, 1, false);
    pass_ms(3000);
    ck_assert(world_may_serve(at(0)) || world_may_serve(at(1)));
    AWAIT(member_is_relayed(at(0)->member, &at(19)->id));
    ck_assert_str_eq(give_slot(at(world_may_serve(at(0)) ? 0 : 1), 1), "");
    end();
}
END_TEST

START_TEST(primary_that_receives_nothing_is_replaced_whether_it_leads_or_not) {
    form((struct layout){.count = 5, .members = 3, .quorum = 1});
    for (int round = 0; round < 6; round++) {
        size_t primary = world_may_serve(at(0)) ? 0 : world_may_serve(at(1)) ? 1 : 2;
        for (size_t i = 0; i < world->count; i++) {
            world->network.is_cut[i][primary] = true;
        }
        AWAIT(confirms(at((primary + 1) % 3)) || confirms(at((primary + 2) % 3)));
        isolate(primary, false);
        pass_ms(LONG_MS);
    }
    end();
}
END_TEST

/* The primary still hears the leader, whose log entries still reach the other voters. */
START_TEST(primary_is_replaced_if_it_and_the_leader_hear_only_each_other) {
    for (uint64_t phase_ms = 0; phase_ms < 300; phase_ms += 50) {
        form((struct layout){.count = 5, .members = 2, .quorum = 1});
        for (int tries = 0; world_leader(world)->number < 2; tries++) {
            ck_assert_int_lt(tries, 20);
            ck_assert(member_transfer(world_leader(world)->member));
            pass_ms(1000);
        }
        pass_ms(phase_ms);
        const size_t leader = world_leader(world)->number;
        for (size_t i = 1; i < world->count; i++) {
            world->network.is_cut[i][0] = i != leader;
            world->network.is_cut[i][leader] = i != leader;
        }
        AWAIT(confirms(at(1)));
        end();
    }
}
END_TEST

/* The primary asks for short promises, so that the leader's promise ends before its leadership. */
START_TEST(leader_that_receives_nothing_does_not_make_itself_the_primary) {
    form((struct layout){.count = 3, .members = 3, .quorum = 1});
    if (world_leader(world) == at(0)) {
        ck_assert(member_transfer(at(0)->member));
    }
    configure(at(0), 400, false);
    pass_ms(1000);
    size_t leader = world_leader(world)->number;
    for (size_t i = 0; i < world->count; i++) {
        world->network.is_cut[i][leader] = true;
    }
    pass_ms(LONG_MS);
    AWAIT(confirms(at(0)) || confirms(at(3 - leader)));
    end();
}
END_TEST

/* Node 2 leaves while node 1 makes the quorum, so it lacks writes. Node 1 leaves last. */
static void lose_both_replicas(void) {
    form((struct layout){.count = 7, .members = 3, .quorum = 2});
    isolate(2, true);
    AWAIT(!in_sync(at(0), at(2)));
    pass_ms(500);
    isolate(1, true);
    AWAIT(is_reserve(at(1)) && world_may_serve(at(0)));
    ck_assert(!is_reserve(at(2)));
}

START_TEST(last_replica_that_left_succeeds_a_primary_that_is_cut_off) {
    lose_both_replicas();
    expect_undisturbed(at(0));
    isolate(1, false);
    isolate(2, false);
    isolate(0, true);
    AWAIT(confirms(at(1)));
    AWAIT(in_sync(at(1), at(2)) && !is_reserve(at(0)));
    end();
}
END_TEST

/* The lease of the voters lapses during each save, but the primary must keep its epoch. */
START_TEST(primary_with_a_reserve_and_a_slow_raft_log_is_not_replaced) {
    lose_both_replicas();
    const uint64_t epoch = at(0)->epoch;
    at(0)->disk_latency_ms = 1500;
    isolate(1, false);
    isolate(2, false);
    AWAIT(in_sync(at(0), at(1)) && in_sync(at(0), at(2)) && confirms(at(0)));
    expect_undisturbed(at(0));
    ck_assert_uint_eq(at(0)->epoch, epoch);
    end();
}
END_TEST

START_TEST(replica_that_lacks_confirmed_writes_does_not_succeed) {
    lose_both_replicas();
    world_stop(at(0), false);
    cut(2, 3, false);
    pass_ms(LONG_MS);
    ck_assert_int_eq(at(2)->role, MEMBER_REPLICA);
    end();
}
END_TEST

/* Only node 1 gets the primary's last writes, so they are not acknowledged. */
START_TEST(lagging_replicas_succeed_an_election_winner_that_is_cut_off) {
    form((struct layout){.count = 5, .members = 5, .quorum = 3});
    for (size_t i = 2; i < world->count; i++) {
        world->is_data_cut[0][i] = true;
        world->is_data_cut[1][i] = true;
    }
    pass_ms(200);
    world_stop(at(0), false);
    AWAIT(at(1)->role == MEMBER_PRIMARY);
    ck_assert(!in_sync(at(1), at(2)));
    isolate(1, true);
    AWAIT(confirms(at(2)) || confirms(at(3)) || confirms(at(4)));
    end();
}
END_TEST

START_TEST(restarted_primary_goes_on_without_its_reserve_and_keeps_it) {
    lose_both_replicas();
    world_stop(at(0), false);
    world_start(at(0));
    AWAIT(world_may_serve(at(0)));
    ck_assert(is_reserve(at(1)));
    end();
}
END_TEST

START_TEST(lower_quorum_ends_the_reserves) {
    lose_both_replicas();
    world->quorum = 1;
    world_settings(at(0));
    AWAIT(confirms(at(0)));
    ck_assert(!is_reserve(at(1)));
    end();
}
END_TEST

START_TEST(primary_without_replication_links_yields) {
    form((struct layout){.count = 3, .members = 3, .quorum = 2});
    world->is_data_cut[0][1] = true;
    expect_undisturbed(at(0));
    world->is_data_cut[0][2] = true;
    AWAIT(confirms(at(2)));
    expect_undisturbed(at(2));
    end();
}
END_TEST

START_TEST(primary_stays_if_the_others_could_not_form_a_quorum) {
    form((struct layout){.count = 3, .members = 2, .quorum = 2});
    world->is_data_cut[0][1] = true;
    expect_undisturbed(at(0));
    end();
}
END_TEST

START_TEST(shard_without_any_replication_link_comes_to_rest_and_finds_a_mended_one) {
    form((struct layout){.count = 3, .members = 3, .quorum = 2});
    memset(world->is_data_cut, true, sizeof(world->is_data_cut));
    pass_ms(120000);
    uint64_t failovers = world->failovers;
    pass_ms(30000);
    ck_assert_uint_le(world->failovers, failovers + 1);
    memset(world->is_data_cut, false, sizeof(world->is_data_cut));
    AWAIT(confirms(at(0)) || confirms(at(1)) || confirms(at(2)));
    end();
}
END_TEST

/* All replicas get the same writes. Then nodes 1 and 2 lose their replication links, and nodes 3
 * and 4 lose all links to the primary. So only nodes 3 and 4 can form a quorum. */
static void leave_primary_useless_replicas(void) {
    form((struct layout){.count = 5, .members = 5, .quorum = 2});
    at(0)->server.holds_writes = true;
    pass_ms(500);
    memset(world->is_data_cut[1], true, sizeof(world->is_data_cut[1]));
    memset(world->is_data_cut[2], true, sizeof(world->is_data_cut[2]));
    cut(0, 3, true);
    cut(0, 4, true);
}

/* The primary is as patient as after a yield in vain, so its replicas get stuck first. */
START_TEST(relayed_replicas_stay_in_sync_if_the_others_have_no_replication_link) {
    leave_primary_useless_replicas();
    at(0)->server.holds_writes = false;
    AWAIT(at(0)->member->yield->lacks_ms != 0);
    at(0)->member->yield->doublings = 1;
    AWAIT(confirms(at(3)) || confirms(at(4)));
    end();
}
END_TEST

static void cut_relays(bool is_cut) {
    for (size_t relay = 1; relay <= 2; relay++) {
        cut(relay, 3, is_cut);
        cut(relay, 4, is_cut);
    }
}

START_TEST(briefly_silent_replicas_stay_in_sync_if_the_others_have_no_replication_link) {
    leave_primary_useless_replicas();
    ck_assert_uint_lt(world_leader(world)->number, 3);
    /* The links to nodes 3 and 4 are closed, so these cannot join the set again. */
    at(0)->server.follower_heard[3] = 0;
    at(0)->server.follower_heard[4] = 0;
    cut_relays(true);
    AWAIT(member_node_find(at(0)->member, &at(3)->id)->mate->is_leaving);
    pass_ms(50);
    cut_relays(false);
    at(0)->server.holds_writes = false;
    AWAIT(confirms(at(3)) || confirms(at(4)));
    end();
}
END_TEST

/* Node 1 sends a probe to node 0 that names these nodes as its path. */
static bool is_probe_passed_on(size_t first, size_t second, size_t third) {
    struct member_message probe = {
        .kind = MEMBER_PROBE,
        .group = at(0)->group,
        .relay.path = {.nodes = {at(first)->id, at(second)->id, at(third)->id}, .count = 3},
    };
    struct buffer bytes = BUFFER_EMPTY;
    member_message_write(&probe, &bytes);
    uint64_t before = world->route_messages;
    ck_assert(member_receive(at(0)->member, &at(1)->id, buffer_span(&bytes), world_clock(at(0))));
    buffer_free(&bytes);
    return world->route_messages > before;
}

START_TEST(relay_passes_on_only_what_comes_from_the_node_before_it) {
    form((struct layout){.count = 3, .members = 1, .quorum = 1});
    ck_assert(is_probe_passed_on(1, 0, 2));
    ck_assert(!is_probe_passed_on(2, 0, 1));
    ck_assert(!is_probe_passed_on(0, 1, 2));
    ck_assert(!is_probe_passed_on(1, 2, 0));
    end();
}
END_TEST

START_TEST(former_nodes_never_keep_a_relayed_probe_from_being_answered) {
    for (size_t extra = 0; extra < 3; extra++) {
        form((struct layout){.count = 3, .members = 1, .quorum = 1});
        struct member *member = at(0)->member;
        while (member->node_count < MEMBER_PEERS_MAX - MAP_NODES_MAX - 1 + extra) {
            struct raft_id former = RAFT_ID_NONE;
            bytes_store_u64(former.bytes, member->node_count);
            member_node_get(member, &former);
        }
        /* Node 0 does not know the source of the probe. */
        at(2)->id.bytes[0] ^= 1;
        ck_assert(is_probe_passed_on(2, 1, 0));
        at(2)->id.bytes[0] ^= 1;
        pass_ms(100);
        end();
    }
}
END_TEST

/* A MEET dials an address that the node does not know yet. The bus finds a node there that has a
 * link, keeps that link, and reports the node again. The other node notices nothing. */
START_TEST(meet_succeeds_if_the_dial_reaches_a_node_that_has_a_link) {
    begin(2, 1);
    pass_ms(LONG_MS);
    for (size_t i = 0; i < 2; i++) {
        at(i)->is_linked[1 - i] = true;
        member_link_up(at(i)->member, &at(1 - i)->id, "10.0.1.1", 0, world_clock(at(i)));
    }
    pass_ms(LONG_MS);
    world_meet(at(0), at(1), TICKET);
    member_link_up(at(0)->member, &at(1)->id, "10.0.0.1", (uint16_t)(at(1)->port + 10000),
                   world_clock(at(0)));
    ck_assert_str_eq(await(), "");
    AWAIT(all_know(2));
    end();
}
END_TEST

/* The IDs decide which node joins the other, so the test sends the MEET to each in turn. */
START_TEST(meet_waits_for_nodes_with_slow_disks) {
    for (size_t asked = 0; asked < 2; asked++) {
        begin(2, 1);
        pass_ms(LONG_MS);
        at(0)->disk_latency_ms = 2000;
        at(1)->disk_latency_ms = 2000;
        world_meet(at(asked), at(1 - asked), TICKET);
        ck_assert_str_eq(await(), "");
        AWAIT(all_know(2));
        end();
    }
}
END_TEST

/* Runs port checks on three nodes for 40 seconds. closed[i] lists the nodes to which node i cannot
 * connect, or is NULL if its probes cannot start. */
static void check_ports(const char *const closed[3], struct member_port_news news) {
    /* End a running check, which would combine the results of two different networks. */
    for (size_t i = 0; i < 3; i++) {
        member_check_port(at(i)->member, (struct member_port_news){.is_crowded = true},
                          world_clock(at(i)));
    }
    for (int turn = 0; turn < 400; turn++) {
        pass_ms(100);
        for (size_t i = 0; i < 3; i++) {
            member_check_port(at(i)->member, news, world_clock(at(i)));
            const struct map_node *target = member_take_port_probe(at(i)->member);
            if (target != NULL && closed[i] == NULL) {
                member_drop_port_probe(at(i)->member);
                continue;
            }
            for (size_t to = 0; target != NULL && to < 3; to++) {
                if (memcmp(target->id, at(to)->id.bytes, MAP_ID_BYTES) == 0) {
                    member_port_probed(at(i)->member, strchr(closed[i], '0' + (int)to) == NULL);
                }
            }
        }
    }
}

START_TEST(only_a_client_port_that_is_closed_for_all_causes_a_failover) {
    form((struct layout){.count = 3, .members = 3, .quorum = 2});
    const struct member_port_news doubt = {.is_doubted = true};
    const uint64_t epoch = at(0)->epoch;
    check_ports((const char *[]){"", "0", ""}, doubt);
    check_ports((const char *[]){"", "02", "01"}, doubt);
    check_ports((const char *[]){"12", "0", "0"}, doubt);
    check_ports((const char *[]){"", "0", "0"},
                (struct member_port_news){.is_doubted = true, .is_crowded = true});
    check_ports((const char *[]){"", NULL, "0"}, doubt);
    ck_assert_uint_eq(at(0)->epoch, epoch);

    check_ports((const char *[]){"1", "0", "01"}, doubt);
    AWAIT(confirms(at(2)));
    /* The periodic check needs no entry node. */
    check_ports((const char *[]){"2", "2", ""}, (struct member_port_news){.is_doubted = false});
    AWAIT(confirms(at(0)) || confirms(at(1)));
    end();
}
END_TEST

/* Closes the client port of node 0, expects a failover, and makes node 0 the primary again. */
static void fail_over_and_back(void) {
    check_ports((const char *[]){"", "0", "0"}, (struct member_port_news){.is_doubted = true});
    AWAIT(confirms(at(1)) || confirms(at(2)));
    world->answers[TICKET].is_there = false;
    member_fail_over(at(0)->member, TICKET, MEMBER_HAND_OVER, world_clock(at(0)));
    AWAIT(confirms(at(0)));
}

/* Without the reset, the pause after the third failover would prevent the fourth. */
START_TEST(the_backoff_of_port_failovers_resets_after_a_quiet_period) {
    form((struct layout){.count = 3, .members = 3, .quorum = 2});
    fail_over_and_back();
    fail_over_and_back();
    world->now_ms += UINT64_C(35) * 60 * 1000;
    pass_ms(10000);
    AWAIT(confirms(at(0)));
    fail_over_and_back();
    fail_over_and_back();
    end();
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        healthy_cluster_sends_nothing_about_routes_even_after_a_short_cut,
        slow_links_cause_no_flood_of_probes,
        no_single_broken_link_disturbs_the_primary_and_a_mended_one_is_used_again,
        nodes_in_a_chain_all_reach_each_other_and_agree_on_changes,
        large_cluster_finds_the_only_relay_of_a_primary,
        primary_that_receives_nothing_is_replaced_whether_it_leads_or_not,
        primary_is_replaced_if_it_and_the_leader_hear_only_each_other,
        leader_that_receives_nothing_does_not_make_itself_the_primary,
        last_replica_that_left_succeeds_a_primary_that_is_cut_off,
        primary_with_a_reserve_and_a_slow_raft_log_is_not_replaced,
        replica_that_lacks_confirmed_writes_does_not_succeed,
        lagging_replicas_succeed_an_election_winner_that_is_cut_off,
        restarted_primary_goes_on_without_its_reserve_and_keeps_it,
        lower_quorum_ends_the_reserves,
        primary_without_replication_links_yields,
        only_a_client_port_that_is_closed_for_all_causes_a_failover,
        the_backoff_of_port_failovers_resets_after_a_quiet_period,
        primary_stays_if_the_others_could_not_form_a_quorum,
        shard_without_any_replication_link_comes_to_rest_and_finds_a_mended_one,
        relayed_replicas_stay_in_sync_if_the_others_have_no_replication_link,
        briefly_silent_replicas_stay_in_sync_if_the_others_have_no_replication_link,
        relay_passes_on_only_what_comes_from_the_node_before_it,
        former_nodes_never_keep_a_relayed_probe_from_being_answered,
        meet_succeeds_if_the_dial_reaches_a_node_that_has_a_link,
        meet_waits_for_nodes_with_slow_disks,
    };
    return unit_run(unit_suite("member_links", tests, UNIT_COUNT(tests)));
}
