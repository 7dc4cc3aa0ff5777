/* The fence of the old cluster after CLUSTER OVERRIDE, and drills that must not cause one. */
#include "base/hash/hash.h"
#include "core/cluster/member/common/member_core.h"
#include "core/cluster/member/decisions/identity/member_recovery.h"
#include "core/cluster/member/formats/member_file.h"
#include "core/store/features.h"
#include "tests/unit/core/cluster/member/members.h"

#include <sys/uio.h>

/* Longer than a fence lasts without reports. */
#define LONG_MS 6000

static struct node *nodes; /* of the world */

/* ---- setup ---- */

static bool is_fenced(const struct node *node) {
    return member_recovery_fence(node->member) != NULL;
}

/* Cuts or restores the links of one node with all nodes below `count`. */
static void isolate(size_t one, size_t count, bool is_cut) {
    for (size_t i = 0; i < count; i++) {
        world->network.is_cut[one][i] = world->network.is_cut[i][one] = is_cut && i != one;
    }
}

/* Forms a cluster of the first `count` nodes, in which node 0 owns a slot and has `replicas`
 * replicas. Each other member owns a slot, too. The remaining nodes run alone. */
static void form(size_t total, size_t count, size_t replicas) {
    world = world_new(world_seed, total);
    nodes = world->nodes;
    world->network.keeps_order = true;
    world->quorum = 1;
    world->voters = 3;
    world->ends_silent_links = true;
    world->settings.requires_full_coverage = false;
    for (size_t i = 0; i < total; i++) {
        world_start(&nodes[i]);
    }
    for (size_t i = 1; i < count; i++) {
        world_meet(&nodes[i], &nodes[0], TICKET);
        ck_assert_str_eq(await(), "");
    }
    pass_ms(1000);
    for (size_t i = 0; i < count; i++) {
        if (i > 0 && i <= replicas) {
            replicate(&nodes[i], &nodes[0]);
        } else {
            ck_assert_str_eq(give_slot(&nodes[i], (uint16_t)i), "");
        }
    }
    pass_ms(3000);
    world->is_overridden = true;
    world->is_split = true;
}

/* Makes an isolated node the primary of a recovered cluster. */
static void recover(struct node *node) {
    AWAIT(world_status(node).lacks_leader);
    member_override(node->member, TICKET, world_clock(node));
    ck_assert_str_eq(await(), "");
    AWAIT(world_may_serve(node));
}

/* Removes a lost node from the cluster of `at`. */
static void forget(struct node *at, const struct node *lost) {
    struct map_change change = {.kind = MAP_SLOTS_DELETE};
    const uint16_t place = map_find(at->map, lost->id.bytes);
    memcpy(change.node, lost->id.bytes, MAP_ID_BYTES);
    if (map_is_primary(at->map, place)) {
        map_add_slots(at->map, at->map->nodes[place].shard, &change.slots);
        world_propose(at, &change, 1, TICKET);
        ck_assert_str_eq(await(), "");
    }
    change.kind = MAP_NODE_REMOVE;
    world_propose(at, &change, 1, TICKET);
    ck_assert_str_eq(await(), "");
}

/* Recovers a shard of three from node 2, while nodes 0 and 1 continue behind a partition. Node 3
 * runs alone. */
static void split(void) {
    form(4, 3, 2);
    isolate(2, 3, true);
    recover(&nodes[2]);
    pass_ms(3000);
    ck_assert(world_may_serve(&nodes[0]));
}

/* Like split(), but then ends the partition. */
static void split_and_fence(void) {
    split();
    isolate(2, 3, false);
    AWAIT(is_fenced(&nodes[0]) && is_fenced(&nodes[1]));
}

/* Checks that nodes 0 and 1 stay fenced, or that they stay unfenced. */
static void expect_lasting(bool fenced) {
    for (const uint64_t until_ms = world->now_ms + LONG_MS; world->now_ms < until_ms;) {
        world_turn(world);
        for (const struct node *node = nodes; node < nodes + 2; node++) {
            ck_assert(node->member == NULL || is_fenced(node) == fenced);
            ck_assert(!fenced || !world_may_serve(node));
        }
    }
}

/* ---- a real recovery ---- */

START_TEST(the_old_cluster_is_fenced_while_it_reaches_the_recovered_one) {
    split_and_fence();
    ck_assert_ptr_nonnull(strstr(nodes[0].warning, "A recovered cluster has replaced"));
    const size_t writes = nodes[0].server.copy.count;
    expect_lasting(true);
    ck_assert(world_may_serve(&nodes[2]));
    ck_assert_int_eq(nodes[0].role, MEMBER_PRIMARY);
    ck_assert_uint_eq(nodes[0].server.copy.count, writes);
    world_stop(&nodes[2], false);
    AWAIT(world_may_serve(&nodes[0]) && !is_fenced(&nodes[1]));
    world_start(&nodes[2]);
    AWAIT(is_fenced(&nodes[0]) && is_fenced(&nodes[1]));
    end();
}
END_TEST

START_TEST(one_link_to_the_recovered_cluster_fences_all_old_nodes) {
    split();
    world->network.is_cut[_i][2] = world->network.is_cut[2][_i] = false;
    AWAIT(is_fenced(&nodes[0]) && is_fenced(&nodes[1]));
    expect_lasting(true);
    ck_assert_ptr_nonnull(strstr(world_status(&nodes[!_i]).weakness_counts, "two_clusters=1"));
    end();
}
END_TEST

START_TEST(a_failover_or_election_in_the_old_cluster_does_not_lift_the_fence) {
    split_and_fence();
    member_fail_over(nodes[1].member, TICKET, MEMBER_HAND_OVER, world_clock(&nodes[1]));
    ck_assert_str_eq(await(), "");
    expect_lasting(true);
    ck_assert_int_eq(nodes[1].role, MEMBER_PRIMARY);
    struct node *leader = &nodes[world_status(&nodes[1]).is_leader];
    leader->paused_until = world->now_ms + MEMBER_NODE_TIMEOUT_MS;
    expect_lasting(true);
    end();
}
END_TEST

START_TEST(an_old_only_voter_never_serves_after_its_restart) {
    form(2, 2, 1);
    ck_assert(world_status(&nodes[0]).is_voter);
    world_stop(&nodes[0], false);
    recover(&nodes[1]);
    world_start(&nodes[0]);
    for (const uint64_t until_ms = world->now_ms + LONG_MS; world->now_ms < until_ms;) {
        world_turn(world);
        ck_assert(!world_may_serve(&nodes[0]));
    }
    ck_assert(is_fenced(&nodes[0]));
    end();
}
END_TEST

START_TEST(messages_that_waited_for_paused_nodes_do_not_suggest_a_clone) {
    form(3, 3, 2);
    world->ends_silent_links = false;
    nodes[0].paused_until = nodes[1].paused_until = world->now_ms + LONG_MS;
    recover(&nodes[2]);
    forget(&nodes[2], &nodes[0]);
    forget(&nodes[2], &nodes[1]);
    AWAIT(is_fenced(&nodes[0]) && is_fenced(&nodes[1]));
    expect_lasting(true);
    end();
}
END_TEST

START_TEST(a_new_node_speaks_for_the_recovered_cluster) {
    split();
    isolate(3, 2, true);
    world_meet(&nodes[3], &nodes[2], TICKET);
    ck_assert_str_eq(await(), "");
    pass_ms(1000);
    isolate(3, 2, false);
    AWAIT(is_fenced(&nodes[0]) && is_fenced(&nodes[1]));
    expect_lasting(true);
    end();
}
END_TEST

START_TEST(a_recovered_cluster_that_is_down_fences_nobody) {
    split();
    world->settings.requires_full_coverage = true; /* Most slots have no owner. */
    world_settings(&nodes[2]);
    isolate(2, 3, false);
    expect_lasting(false);
    ck_assert_ptr_nonnull(strstr(world_status(&nodes[0]).weakness_counts, "two_clusters=1"));
    end();
}
END_TEST

START_TEST(two_recovered_clusters_do_not_fence_each_other) {
    split();
    const size_t voter = world_status(&nodes[1]).is_voter;
    world_stop(&nodes[voter], false);
    recover(&nodes[!voter]);
    isolate(2, 3, false);
    expect_lasting(false);
    ck_assert(world_may_serve(&nodes[!voter]) && world_may_serve(&nodes[2]));
    end();
}
END_TEST

START_TEST(either_merge_ends_the_fence_and_only_the_winner_serves) {
    split_and_fence();
    struct node *winner = &nodes[_i ? 0 : 2];
    const struct member_meeting meeting = {
        .ip = "10.0.0.0", .bus_port = (uint16_t)(nodes[0].port + 10000), .old_data_wins = _i};
    member_meet(nodes[2].member, TICKET, &meeting, world_clock(&nodes[2]));
    for (const uint64_t until_ms = world->now_ms + LONG_MS; world->now_ms < until_ms;) {
        world_turn(world);
        ck_assert(winner == &nodes[0] || !world_may_serve(&nodes[0]));
        ck_assert(is_fenced(&nodes[1]) ||
                  memcmp(nodes[1].map->group, nodes[2].group.bytes, MAP_ID_BYTES) == 0);
    }
    ck_assert_str_eq(await(), "");
    ck_assert(raft_id_equal(&nodes[0].group, &nodes[2].group) && world_may_serve(winner));
    expect_lasting(false);
    end();
}
END_TEST

START_TEST(a_removed_primary_without_a_majority_gives_up_its_lease) {
    form(3, 3, 0);
    isolate(0, 3, true);
    isolate(2, 3, true);
    world_stop(&nodes[1], false);
    recover(&nodes[2]);
    pass_ms(2000);
    forget(&nodes[2], &nodes[0]);
    ck_assert(world_may_serve(&nodes[0]));
    isolate(2, 3, false);
    AWAIT(is_fenced(&nodes[0]));
    expect_lasting(true);
    end();
}
END_TEST

START_TEST(a_removed_node_that_restarts_is_fenced) {
    form(3, 3, 2);
    world_stop(&nodes[0], false);
    world_stop(&nodes[1], false);
    recover(&nodes[2]);
    forget(&nodes[2], &nodes[0]);
    world_start(&nodes[0]);
    AWAIT(is_fenced(&nodes[0]));
    ck_assert_ptr_nonnull(strstr(world_status(&nodes[0]).problem, "has removed this node"));
    expect_lasting(true);
    end();
}
END_TEST

START_TEST(a_restarted_old_node_is_fenced_by_its_first_link) {
    split_and_fence();
    pass_ms(200); /* between two reports */
    const size_t follower = world_status(&nodes[0]).is_leader;
    world->network.is_cut[follower][2] = world->network.is_cut[2][follower] = true;
    world_stop(&nodes[follower], false);
    world_start(&nodes[follower]);
    AWAIT(nodes[follower].is_linked[!follower]);
    pass_ms(UINT64_C(4) * WORLD_TURN_MS);
    ck_assert(is_fenced(&nodes[follower]));
    end();
}
END_TEST

START_TEST(an_old_primary_stays_fenced_after_its_cluster_has_lost_the_leader) {
    form(5, 5, 0);
    isolate(4, 5, true);
    recover(&nodes[4]);
    struct node *learner = nodes;
    while (world_status(learner).is_voter) {
        learner++;
    }
    pass_ms(2000);
    forget(&nodes[4], learner);
    world->network.is_cut[learner->number][4] = world->network.is_cut[4][learner->number] = false;
    AWAIT(is_fenced(learner));
    for (struct node *node = nodes; node < nodes + 4; node++) {
        if (node != learner) {
            world_stop(node, false);
        }
    }
    for (const uint64_t until_ms = world->now_ms + LONG_MS; world->now_ms < until_ms;) {
        world_turn(world);
        ck_assert(!world_may_serve(learner));
    }
    end();
}
END_TEST

/* Stops all three nodes, and recovers from node 2 in this subnet. With IS_LATE, the other two
 * outlive it. */
static void recover_after_a_restart(bool is_late, unsigned subnet) {
    form(3, 3, 2);
    world_stop(&nodes[2], false);
    pass_ms(is_late ? LONG_MS : 0);
    world_stop(&nodes[0], false);
    world_stop(&nodes[1], false);
    nodes[2].subnet = subnet;
    world_start(&nodes[2]);
    recover(&nodes[2]);
}

START_TEST(a_restarted_survivor_fences_only_nodes_that_were_lost_in_the_same_outage) {
    recover_after_a_restart(_i, 0);
    isolate(2, 3, true);
    world_start(&nodes[0]);
    world_start(&nodes[1]);
    pass_ms(LONG_MS);
    isolate(2, 3, false);
    AWAIT(world_status(&nodes[0]).problem != NULL && world_status(&nodes[1]).problem != NULL);
    pass_ms(500);
    expect_lasting(!_i);
    end();
}
END_TEST

START_TEST(a_node_that_outlived_a_moved_survivor_joins_it_only_on_request) {
    recover_after_a_restart(true, 1);
    const size_t late = 1;
    world_start(&nodes[late]);
    pass_ms(LONG_MS);
    ck_assert(!raft_id_equal(&nodes[late].group, &nodes[2].group));
    world_meet(&nodes[_i ? late : 2], &nodes[_i ? 2 : late], TICKET);
    AWAIT(raft_id_equal(&nodes[late].group, &nodes[2].group));
    end();
}
END_TEST

START_TEST(survivors_that_met_during_the_outage_join_the_recovery) {
    form(5, 5, 4);
    size_t seed = 1;
    while (world_status(&nodes[seed]).is_voter) {
        seed++;
    }
    world_stop(&nodes[seed], false);
    pass_ms(LONG_MS);
    for (size_t i = 0; i < 5; i++) {
        if (world_status(&nodes[i]).is_voter) {
            world_stop(&nodes[i], false);
        }
    }
    pass_ms(LONG_MS);
    nodes[seed].subnet = 1;
    world_start(&nodes[seed]);
    AWAIT(world_status(&nodes[seed]).lacks_leader);
    member_override(nodes[seed].member, TICKET, world_clock(&nodes[seed]));
    ck_assert_str_eq(await(), "");
    for (size_t i = 0; i < 5; i++) {
        AWAIT(nodes[i].member == NULL || raft_id_equal(&nodes[i].group, &nodes[seed].group));
    }
    end();
}
END_TEST

/* ---- drills ---- */

/* Gives node 3 a copy of node 2's cluster files, and recovers it in isolation. Node 4 joins it. */
static void start_drill(void) {
    static const char *const names[] = {MEMBER_FILE_NAME, RAFT_STORE_NAME};
    form(5, 3, 2);
    struct node *clone = &nodes[3];
    world_stop(clone, false);
    world_wipe(clone);
    for (size_t i = 0; i < UNIT_COUNT(names); i++) {
        int error = 0;
        struct buffer bytes = BUFFER_EMPTY;
        const struct disk *disk = &nodes[2].disk;
        struct disk_file *file = disk->open(disk->context, names[i], false, &error);
        const size_t size = (size_t)disk->size(file);
        disk->read(file, buffer_reserve(&bytes, size), size, 0);
        disk->close(file);
        file = clone->disk.open(clone->disk.context, names[i], true, &error);
        clone->disk.write(file, &(struct iovec){bytes.bytes, size}, 1, 0);
        clone->disk.close(file);
        buffer_free(&bytes);
    }
    isolate(3, 3, true);
    isolate(4, 3, true);
    world_start(clone);
    recover(clone);
    world_meet(&nodes[4], clone, TICKET);
    ck_assert_str_eq(await(), "");
    pass_ms(2000);
}

/* Whether the leader of the original cluster has received a report, and has recognized a clone. */
static bool has_noticed_drill(void) {
    return raft_id_equal(&world_leader(world)->member->recovery->clone, &nodes[3].group);
}

START_TEST(a_drill_fences_nobody_while_the_original_runs_or_after_it_has_stopped) {
    start_drill();
    isolate(4, 3, false);
    expect_lasting(false);
    ck_assert(has_noticed_drill());
    world_stop(&nodes[2], false);
    isolate(3, 3, false);
    expect_lasting(false);
    ck_assert(world_may_serve(&nodes[0]));
    end();
}
END_TEST

START_TEST(a_drill_fences_nobody_if_the_original_stops_before_the_first_contact) {
    start_drill();
    world_stop(&nodes[2], false);
    pass_ms(LONG_MS);
    isolate(3 + (size_t)_i, 3, false);
    expect_lasting(false);
    ck_assert(has_noticed_drill());
    ck_assert(world_may_serve(&nodes[0]));
    end();
}
END_TEST

/* ---- single messages ---- */

/* Writes a report's entry for a node that has just joined, and has kept its address. */
static void put_entry(struct buffer *body, const struct node *node) {
    const struct map_facts *facts = &node->member->facts;
    fields_put_id(body, &node->id);
    fields_put_u64(body, 1);
    fields_put_u64(body, XXH3_64bits_withSeed(facts->ip, strlen(facts->ip), facts->bus_port));
}

/* Writes a report of a recovered cluster that serves, has a witness, and consists of node 2. */
static void put_report(struct buffer *body) {
    fields_put_u8(body, 1);
    fields_put_u8(body, 3);
    fields_put_id(body, &nodes[0].group);
    fields_put_id(body, &nodes[2].group);
    put_entry(body, &nodes[2]);
}

/* Gives node 0 a message of its own group, and returns whether the node is fenced afterward. */
static bool fences(struct span body) {
    member_recovery_received(
        nodes[0].member, member_node_find(nodes[0].member, &nodes[1].id),
        &(struct member_message){.kind = MEMBER_RECOVERY, .group = nodes[0].group, .bytes = body});
    pass_ms(200);
    return is_fenced(&nodes[0]);
}

START_TEST(a_report_that_also_lists_a_running_member_fences_nobody) {
    split();
    struct buffer body = BUFFER_EMPTY;
    put_report(&body);
    put_entry(&body, &nodes[1]);
    ck_assert(!fences(buffer_span(&body)));
    buffer_free(&body);
    end();
}
END_TEST

START_TEST(a_stored_verdict_lasts_until_a_clone_is_recognized) {
    recover_after_a_restart(false, 0);
    isolate(2, 3, true);
    world_start(&nodes[0]);
    world_start(&nodes[1]);
    pass_ms(LONG_MS);
    isolate(2, 3, false);
    AWAIT(is_fenced(&nodes[0]) && is_fenced(&nodes[1]));
    pass_ms(500);
    if (_i) {
        const struct node *leader = &nodes[world_status(&nodes[1]).is_leader];
        struct buffer body = BUFFER_EMPTY;
        put_report(&body);
        put_entry(&body, leader);
        member_recovery_received(leader->member, member_node_find(leader->member, &nodes[2].id),
                                 &(struct member_message){.bytes = buffer_span(&body)});
        buffer_free(&body);
        pass_ms(500);
    }
    for (size_t i = 0; i < 2; i++) {
        world_stop(&nodes[i], false);
        world_start(&nodes[i]);
    }
    pass_ms(LONG_MS);
    expect_lasting(!_i);
    ck_assert(!raft_id_equal(&nodes[0].group, &nodes[2].group));
    end();
}
END_TEST

START_TEST(a_truncated_report_or_fence_is_ignored) {
    split();
    struct buffer body = BUFFER_EMPTY;
    if (_i == 0) {
        put_report(&body);
    } else {
        fields_put_u8(&body, 2);
        fields_put_u32(&body, LONG_MS);
    }
    for (size_t length = 0; length <= body.length; length++) {
        ck_assert(fences(span_of(body.bytes, length)) == (length == body.length));
    }
    buffer_free(&body);
    end();
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        the_old_cluster_is_fenced_while_it_reaches_the_recovered_one,
        a_failover_or_election_in_the_old_cluster_does_not_lift_the_fence,
        an_old_only_voter_never_serves_after_its_restart,
        messages_that_waited_for_paused_nodes_do_not_suggest_a_clone,
        a_new_node_speaks_for_the_recovered_cluster,
        a_recovered_cluster_that_is_down_fences_nobody,
        two_recovered_clusters_do_not_fence_each_other,
        a_removed_primary_without_a_majority_gives_up_its_lease,
        a_removed_node_that_restarts_is_fenced,
        a_restarted_old_node_is_fenced_by_its_first_link,
        an_old_primary_stays_fenced_after_its_cluster_has_lost_the_leader,
        survivors_that_met_during_the_outage_join_the_recovery,
        a_drill_fences_nobody_while_the_original_runs_or_after_it_has_stopped,
        a_report_that_also_lists_a_running_member_fences_nobody,
    };
    const TTest *pairs[] = {
        one_link_to_the_recovered_cluster_fences_all_old_nodes,
        either_merge_ends_the_fence_and_only_the_winner_serves,
        a_drill_fences_nobody_if_the_original_stops_before_the_first_contact,
        a_truncated_report_or_fence_is_ignored,
        a_stored_verdict_lasts_until_a_clone_is_recognized,
        a_restarted_survivor_fences_only_nodes_that_were_lost_in_the_same_outage,
        a_node_that_outlived_a_moved_survivor_joins_it_only_on_request,
    };
    Suite *suite = unit_suite("member_recovery", tests, UNIT_COUNT(tests));
    TCase *variants = tcase_create("variants");
    tcase_set_timeout(variants, UNIT_TIMEOUT_SECONDS);
    for (size_t i = 0; i < UNIT_COUNT(pairs); i++) {
        tcase_add_loop_test(variants, pairs[i], 0, 2);
    }
    suite_add_tcase(suite, variants);
    return unit_run(suite);
}
