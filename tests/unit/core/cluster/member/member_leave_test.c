/* Nodes that are told to stop, one soon after the other, in a cluster without other faults
 * (tests/simulation/cluster_world.h). */
#include "core/cluster/member/common/member_core.h"
#include "core/cluster/member/group/member_group.h"
#include "tests/simulation/seeds.h"
#include "tests/unit/core/cluster/member/members.h"

/* A build with sanitizers tries only some of the moments. */
#define STRIDE (SEEDS_PART == 1 ? UINT64_C(1) : UINT64_C(7))
#define SAVING_MS 300 /* a node saves before its process ends */
#define PRIMARIES 5

static void leave(struct node *node) {
    size_t ticket = TICKET + node->number;
    world->answers[ticket].is_there = false;
    member_leave(node->member, ticket, 10000, world_clock(node));
}

static void end_process(struct node *node) {
    const struct answer *answer = &world->answers[TICKET + node->number];
    AWAIT(answer->is_there);
    pass_ms(SAVING_MS);
    world_stop(node, false);
}

static size_t voters_of(const struct node *node) {
    struct member_status status;
    member_status_read(node->member, &status);
    return status.voters;
}

/* The primary leads, or a replica that stops does. */
START_TEST(replicas_that_stop_within_a_second_leave_the_primary_able_to_serve) {
    for (size_t first = 1; first <= 2; first++) {
        for (uint64_t apart_ms = 0; apart_ms <= 2000; apart_ms += 500) {
            form_shard(3, 1);
            pass_ms(1000);
            leave(&world->nodes[first]);
            if (apart_ms != 0) {
                end_process(&world->nodes[first]);
                pass_ms(apart_ms);
            }
            leave(&world->nodes[3 - first]);
            end_process(&world->nodes[3 - first]);
            world_stop(&world->nodes[first], false);
            pass_ms(1000);
            AWAIT(world_may_serve(&world->nodes[0]));
            end();
        }
    }
}
END_TEST

/* The last two stop at once. One may be elected then, before it has heard from the node that stays.
 */
START_TEST(primaries_that_stop_one_by_one_leave_the_last_able_to_decide) {
    for (size_t last = 0; last < PRIMARIES; last++) {
        form_shard_of(PRIMARIES, 1, 1);
        world->voters = PRIMARIES;
        for (size_t i = 0; i < PRIMARIES; i++) {
            world_settings(&world->nodes[i]);
        }
        AWAIT(voters_of(&world->nodes[last]) == PRIMARIES);
        pass_ms(1000);
        for (size_t i = 1; i < PRIMARIES; i++) {
            leave(&world->nodes[(last + i) % PRIMARIES]);
            if (i <= PRIMARIES / 2) {
                end_process(&world->nodes[(last + i) % PRIMARIES]);
            }
        }
        for (size_t i = PRIMARIES / 2 + 1; i < PRIMARIES; i++) {
            end_process(&world->nodes[(last + i) % PRIMARIES]);
        }
        ck_assert_str_eq(give_slot(&world->nodes[last], 1), "");
        end();
    }
}
END_TEST

/* One of the four nodes does not vote before the others stop. */
START_TEST(voters_that_stop_within_a_second_leave_a_vote_to_the_node_that_stays) {
    for (size_t last = 0; last < 4; last++) {
        form_shard_of(4, 1, 1);
        AWAIT(voters_of(&world->nodes[last]) == 3);
        pass_ms(1000);
        for (size_t i = 1; i < 4; i++) {
            leave(&world->nodes[(last + i) % 4]);
            pass_ms(200);
        }
        for (size_t i = 1; i < 4; i++) {
            end_process(&world->nodes[(last + i) % 4]);
        }
        ck_assert_str_eq(give_slot(&world->nodes[last], 1), "");
        end();
    }
}
END_TEST

/* The first one's process ends about when their votes are taken away. */
static void stop_two(size_t first, size_t second, uint64_t saving_ms) {
    form_shard_of(3, 1, 1);
    pass_ms(1000);
    leave(&world->nodes[first]);
    pass_ms(100);
    leave(&world->nodes[second]);
    pass_ms(saving_ms);
    world_stop(&world->nodes[first], false);
    end_process(&world->nodes[second]);
}

START_TEST(two_that_stop_leave_the_third_able_to_decide_however_long_they_save) {
    for (size_t last = 0; last < 3; last++) {
        for (uint64_t saving_ms = 600; saving_ms <= 1200; saving_ms += 50) {
            stop_two((last + 1) % 3, (last + 2) % 3, saving_ms);
            ck_assert_str_eq(give_slot(&world->nodes[last], 1), "");
            end();
            stop_two((last + 2) % 3, (last + 1) % 3, saving_ms);
            ck_assert_str_eq(give_slot(&world->nodes[last], 1), "");
            end();
        }
    }
}
END_TEST

/* The first one need not wait, and saves. Its process ends while the second one's vote is taken. */
START_TEST(a_voter_that_may_end_at_any_moment_is_not_counted_on) {
    for (size_t last = 0; last < 3; last++) {
        for (uint64_t i = 0; i < 100; i += STRIDE) {
            uint64_t ends_ms = i % 10 * WORLD_TURN_MS;
            form_shard_of(3, 1, 1);
            pass_ms(1000);
            leave(&world->nodes[(last + 1) % 3]);
            pass_ms(1200 + i / 10 * WORLD_TURN_MS);
            leave(&world->nodes[(last + 2) % 3]);
            pass_ms(ends_ms);
            world_stop(&world->nodes[(last + 1) % 3], false);
            end_process(&world->nodes[(last + 2) % 3]);
            ck_assert_str_eq(give_slot(&world->nodes[last], 1), "");
            end();
        }
    }
}
END_TEST

static void start_but(const struct node *lost) {
    for (size_t i = 0; i < world->count; i++) {
        if (&world->nodes[i] != lost) {
            world_start(&world->nodes[i]);
        }
    }
}

/* Any two of them can go on when they are started again. */
START_TEST(nodes_that_all_stop_at_once_keep_their_votes) {
    for (size_t lost = 0; lost < 3; lost++) {
        form_shard(3, 1);
        pass_ms(1000);
        for (size_t i = 0; i < 3; i++) {
            leave(&world->nodes[i]);
            pass_ms(50);
        }
        for (size_t i = 0; i < 3; i++) {
            end_process(&world->nodes[i]);
        }
        start_but(&world->nodes[lost]);
        AWAIT(world_may_serve(&world->nodes[(lost + 1) % 3]) ||
              world_may_serve(&world->nodes[(lost + 2) % 3]));
        ck_assert_uint_eq(voters_of(&world->nodes[(lost + 1) % 3]), 3);
        end();
    }
}
END_TEST

static struct node *other_node(bool is_voter, const struct node *but) {
    struct node *node = &world->nodes[0];
    while (node == but || node == world_leader(world) || world_status(node).is_voter != is_voter) {
        node++;
    }
    return node;
}

/* The first of three voters is gone, and perhaps another one leads, before the node that does not
 * vote is told: a moment earlier it could have got that vote. */
static void stop_four(bool is_leader_early, uint64_t apart_ms) {
    struct node *leader = world_leader(world);
    struct node *first = other_node(true, NULL);
    struct node *last = other_node(true, first);
    struct node *learner = other_node(false, NULL);
    leave(first);
    AWAIT(world->answers[TICKET + first->number].is_there);
    world_stop(first, false);
    if (is_leader_early) {
        pass_ms(50);
        leave(leader);
    }
    pass_ms(apart_ms);
    leave(learner);
    if (!is_leader_early) {
        leave(leader);
    }
    leave(last);
    end_process(learner);
    end_process(leader);
    end_process(last);
    start_but(leader);
    ck_assert_str_eq(give_slot(learner, 1), "");
}

START_TEST(a_voter_that_is_gone_before_the_others_are_told_to_stop_keeps_its_vote) {
    for (uint64_t apart_ms = 0; apart_ms <= 200; apart_ms += STRIDE * WORLD_TURN_MS) {
        for (int is_leader_early = 0; is_leader_early < 2; is_leader_early++) {
            form_shard_of(4, 1, 1);
            AWAIT(voters_of(&world->nodes[0]) == 3);
            pass_ms(1000);
            stop_four(is_leader_early == 1, apart_ms);
            end();
        }
    }
}
END_TEST

/* The others are gone for much longer than a failed voter keeps its place. */
START_TEST(nodes_that_all_stop_keep_their_votes_however_long_one_saves) {
    for (size_t last = 0; last < 3; last++) {
        form_shard_of(3, 1, 1);
        pass_ms(1000);
        for (size_t i = 0; i < 3; i++) {
            leave(&world->nodes[i]);
        }
        end_process(&world->nodes[(last + 1) % 3]);
        pass_ms(10000);
        end_process(&world->nodes[(last + 2) % 3]);
        pass_ms(10000);
        end_process(&world->nodes[last]);
        start_but(&world->nodes[last]);
        ck_assert_str_eq(give_slot(&world->nodes[(last + 1) % 3], 1), "");
        end();
    }
}
END_TEST

/* After a restart, the voter begins to retire before it detects that the other node is down. */
START_TEST(the_only_voter_does_not_wait_for_a_node_that_has_exited) {
    form_shard_of(2, 1, 1);
    pass_ms(1000);
    struct node *voter = world_leader(world);
    world_stop(other_node(false, NULL), false);
    world_stop(voter, false);
    world_start(voter);
    leave(voter);
    end_process(voter);
    ck_assert_str_eq(world->answers[TICKET + voter->number].error, "");
    end();
}
END_TEST

/* The primary (0) or its replica (1) joins a group whose nodes have all exited. */
START_TEST(a_node_that_waits_for_its_map_can_shut_down) {
    form_shard_of(2, 2, 1);
    struct node *node = &world->nodes[_i];
    world_stop(&world->nodes[1 - _i], false);
    member_group_join(node->member, &(struct raft_id){.bytes = {1}});
    leave(node);
    ck_assert_ptr_null(node->member->state.map);
    ck_assert(world->answers[TICKET + node->number].is_there == (_i == 1));
    end_process(node);
    end();
}
END_TEST

/* Node 1 has started again, and has missed so much that it is not in sync. */
static void restart_replica_out_of_sync(void) {
    form_shard_of(NODES, 2, 1);
    pass_ms(1000);
    world_stop(&world->nodes[1], false);
    AWAIT(!in_sync(&world->nodes[0], &world->nodes[1]));
    pass_ms(1000);
    world_start(&world->nodes[1]);
}

/* Time passes, in which node 1 stays at this position of the log, and node 0 serves. */
static void pass_at_position_ms(size_t position, uint64_t ms) {
    world->nodes[1].was_wiped = true; /* Its log may get shorter than its watermark. */
    for (uint64_t until = world->now_ms + ms; world->now_ms < until;) {
        world->nodes[1].server.lags_until = until;
        world->nodes[1].server.copy.count = position;
        world->nodes[1].server.copy.applied = position;
        world_turn(world);
        ck_assert(world_may_serve(&world->nodes[0]));
    }
}

/* At position 0 the replica saves its copy, which may take longer than a silence. */
START_TEST(a_primary_serves_until_its_replica_is_in_sync_and_hands_over) {
    restart_replica_out_of_sync();
    struct node *nodes = world->nodes;
    pass_at_position_ms((size_t)_i, 1000);
    leave(&nodes[0]);
    pass_at_position_ms((size_t)_i, _i == 0 ? 5000 : 1000);
    ck_assert(!world->answers[TICKET].is_there);
    ck_assert_str_eq(await(), "");
    ck_assert_int_ne(nodes[0].role, MEMBER_PRIMARY);
    AWAIT(world_may_serve(&nodes[1]));
    end();
}
END_TEST

START_TEST(a_primary_keeps_time_for_its_vote_if_its_replica_is_too_slow) {
    restart_replica_out_of_sync();
    pass_at_position_ms(0, 1000);
    leave(&world->nodes[0]);
    pass_at_position_ms(0, 9900);
    ck_assert(world->answers[TICKET].is_there);
    ck_assert_str_eq(await(), "");
    end();
}
END_TEST

/* The replica makes no progress, never fails over, has a full disk, or stops, too. */
START_TEST(a_primary_does_not_wait_long_for_a_replica_that_cannot_come) {
    restart_replica_out_of_sync();
    struct node *nodes = world->nodes;
    configure(&nodes[1], 0, _i == 1);
    nodes[1].state_of_disk = _i == 2 ? MEMBER_DISK_FULL : MEMBER_DISK_WRITES;
    pass_at_position_ms(1, 1000);
    if (_i == 3) {
        leave(&nodes[1]);
    }
    leave(&nodes[0]);
    pass_at_position_ms(1, _i == 0 ? 3000 : 1500);
    ck_assert(world->answers[TICKET].is_there);
    end();
}
END_TEST

int main(void) {
    world_seed = 8;
    Suite *suite = suite_create("member_leave");
    TCase *tcase = tcase_create("member_leave");
    tcase_set_timeout(tcase, 120);
    tcase_add_test(tcase, replicas_that_stop_within_a_second_leave_the_primary_able_to_serve);
    tcase_add_test(tcase, primaries_that_stop_one_by_one_leave_the_last_able_to_decide);
    tcase_add_test(tcase, voters_that_stop_within_a_second_leave_a_vote_to_the_node_that_stays);
    tcase_add_test(tcase, two_that_stop_leave_the_third_able_to_decide_however_long_they_save);
    tcase_add_test(tcase, a_voter_that_may_end_at_any_moment_is_not_counted_on);
    tcase_add_test(tcase, nodes_that_all_stop_at_once_keep_their_votes);
    tcase_add_test(tcase, a_voter_that_is_gone_before_the_others_are_told_to_stop_keeps_its_vote);
    tcase_add_test(tcase, nodes_that_all_stop_keep_their_votes_however_long_one_saves);
    tcase_add_loop_test(tcase, a_node_that_waits_for_its_map_can_shut_down, 0, 2);
    tcase_add_test(tcase, the_only_voter_does_not_wait_for_a_node_that_has_exited);
    tcase_add_loop_test(tcase, a_primary_serves_until_its_replica_is_in_sync_and_hands_over, 0, 2);
    tcase_add_test(tcase, a_primary_keeps_time_for_its_vote_if_its_replica_is_too_slow);
    tcase_add_loop_test(tcase, a_primary_does_not_wait_long_for_a_replica_that_cannot_come, 0, 4);
    suite_add_tcase(suite, tcase);
    return unit_run(suite);
}
