/* With write-quorum auto, how long a primary waits for a replica. All times are simulated. */
#include "tests/unit/core/cluster/member/members.h"

#include "base/compare.h"
#include "core/store/features.h"

constexpr uint64_t PAUSE_MS_MAX = 500;

static struct node *primary;
static struct node *replica; /* It does not lead the voters, so its loss needs no election. */
static struct node *other;

static void form_three(void) {
    form_shard(3, 1);
    AWAIT(world_status(&world->nodes[0]).voters == 3);
    pass_ms(1000);
    primary = &world->nodes[0];
    const bool first_leads = world_leader(world) == &world->nodes[1];
    replica = &world->nodes[first_leads ? 2 : 1];
    other = &world->nodes[first_leads ? 1 : 2];
}

/* Lets time pass, and returns the longest time without an acknowledged write. */
static uint64_t longest_pause_ms(uint64_t duration_ms) {
    uint64_t longest_ms = 0;
    for (const uint64_t until_ms = world->now_ms + duration_ms; world->now_ms < until_ms;) {
        server_append(primary);
        world_turn(world);
        longest_ms = LARGER(longest_ms, world->now_ms - primary->server.confirmed_ms);
    }
    return longest_ms;
}

static void cut_off(const struct node *node) {
    for (size_t i = 0; i < world->count; i++) {
        world->network.is_cut[node->number][i] = i != node->number;
        world->network.is_cut[i][node->number] = i != node->number;
    }
}

enum loss { CRASH, FREEZE, PARTITION, NO_DATA_LINK, UNREAD_LINK, HUNG_DISK, FULL_DISK, LOSSES };

static void lose(struct node *node, enum loss loss) {
    switch (loss) {
    case CRASH:
        world_stop(node, false);
        break;
    case FREEZE:
        node->paused_until = UINT64_MAX;
        break;
    case PARTITION:
        cut_off(node);
        break;
    case NO_DATA_LINK:
        world->is_data_cut[node->number][primary->number] = true;
        break;
    case HUNG_DISK:
        node->disk_latency_ms = UINT64_MAX;
        break;
    case FULL_DISK:
        node->state_of_disk = MEMBER_DISK_FULL;
        break;
    default:
        node->server.lags_until = UINT64_MAX;
    }
}

constexpr int PHASES = 5;

START_TEST(the_loss_of_a_replica_pauses_writes_for_at_most_half_a_second) {
    form_three();
    longest_pause_ms(100 + 10 * (uint64_t)(_i / LOSSES));
    lose(replica, (enum loss)(_i % LOSSES));
    ck_assert_uint_le(longest_pause_ms(5000), PAUSE_MS_MAX);
    ck_assert(!in_sync(primary, replica));
    ck_assert(in_sync(primary, other));
    end();
}
END_TEST

START_TEST(a_stalled_replica_leaves_before_replies_time_out_whatever_the_node_timeout) {
    form_three();
    for (size_t i = 0; i < world->count; i++) {
        configure(&world->nodes[i], 60000, false);
    }
    pass_ms(10000);
    lose(replica, _i == 0 ? FREEZE : UNREAD_LINK);
    ck_assert_uint_lt(longest_pause_ms(10000), world->settings.quorum_timeout_ms);
    ck_assert(!in_sync(primary, replica));
    end();
}
END_TEST

START_TEST(a_primary_that_is_cut_off_acknowledges_nothing_more) {
    form_three();
    cut_off(primary);
    world_turn(world);
    const size_t acknowledged = primary->server.acknowledged;
    AWAIT(world_may_serve(replica) || world_may_serve(other));
    pass_ms(5000);
    ck_assert_uint_gt(primary->server.copy.count, acknowledged);
    ck_assert_uint_eq(primary->server.acknowledged, acknowledged);
    end();
}
END_TEST

START_TEST(a_shard_with_one_copy_left_serves) {
    form_three();
    lose(replica, UNREAD_LINK);
    lose(other, UNREAD_LINK);
    ck_assert_uint_le(longest_pause_ms(3000), PAUSE_MS_MAX);
    ck_assert_uint_eq(primary->server.heir_count, 0);
    end();
}
END_TEST

/* Appends a burst that takes the replicas about this long. */
static void append_burst(uint64_t duration_ms) {
    for (uint64_t i = 0; i < duration_ms * 7 / WORLD_TURN_MS; i++) {
        server_append(primary);
    }
}

START_TEST(a_burst_removes_no_replica_that_makes_progress) {
    form_three();
    append_burst(_i == 0 ? 2000 : 8000);
    const size_t count = primary->server.copy.count;
    while (primary->server.acknowledged < count) {
        world_turn(world);
        ck_assert_uint_eq(primary->server.peer_count, 2);
    }
    end();
}
END_TEST

START_TEST(a_replica_that_alone_is_too_slow_leaves_before_a_reply_times_out) {
    form_three();
    append_burst(1500);
    const size_t count = primary->server.copy.count;
    const uint64_t due_ms = world->now_ms + world->settings.quorum_timeout_ms;
    while (primary->server.acknowledged < count) {
        replica->server.lags_until = world->now_ms % 100 < 80 ? UINT64_MAX : 0;
        world_turn(world);
        ck_assert_uint_lt(world->now_ms, due_ms);
    }
    ck_assert_uint_gt(world->now_ms, due_ms - 2000);
    ck_assert(!in_sync(primary, replica));
    end();
}
END_TEST

START_TEST(a_replica_that_catches_up_does_not_stall_writes) {
    form_three();
    lose(replica, NO_DATA_LINK);
    longest_pause_ms(1000);
    append_burst(5000);
    AWAIT(primary->server.acknowledged + 10 > primary->server.copy.count);
    world->is_data_cut[replica->number][primary->number] = false;
    for (const uint64_t until_ms = world->now_ms + LIMIT_MS; !in_sync(primary, replica);) {
        ck_assert_uint_lt(world->now_ms, until_ms);
        server_append(primary);
        ck_assert_uint_le(longest_pause_ms(WORLD_TURN_MS), PAUSE_MS_MAX / 2);
    }
    end();
}
END_TEST

START_TEST(a_replica_that_keeps_failing_stays_out_until_it_has_recovered) {
    form_three();
    unsigned pauses = 0;
    for (int i = 0; i < 30; i++) {
        replica->server.lags_until = world->now_ms + 600;
        pauses += longest_pause_ms(2000) > 100;
    }
    ck_assert_uint_ge(pauses, 2);
    ck_assert_uint_le(pauses, 3);
    AWAIT(in_sync(primary, replica));
    end();
}
END_TEST

START_TEST(a_planned_failover_does_not_wait_for_another_replica_that_has_stalled) {
    form_three();
    lose(replica, UNREAD_LINK);
    server_append(primary);
    const uint64_t began_ms = world->now_ms;
    member_fail_over(other->member, TICKET, MEMBER_HAND_OVER, world_clock(other));
    ck_assert_str_eq(await(), "");
    ck_assert_uint_le(world->now_ms - began_ms, 2 * PAUSE_MS_MAX);
    end();
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        a_primary_that_is_cut_off_acknowledges_nothing_more,
        a_shard_with_one_copy_left_serves,
        a_replica_that_alone_is_too_slow_leaves_before_a_reply_times_out,
        a_replica_that_catches_up_does_not_stall_writes,
        a_replica_that_keeps_failing_stays_out_until_it_has_recovered,
        a_planned_failover_does_not_wait_for_another_replica_that_has_stalled,
    };
    Suite *suite = unit_suite("member_lag", tests, UNIT_COUNT(tests));
    TCase *loops = tcase_create("loops");
    tcase_set_timeout(loops, UNIT_TIMEOUT_SECONDS);
    tcase_add_loop_test(loops, the_loss_of_a_replica_pauses_writes_for_at_most_half_a_second, 0,
                        PHASES * LOSSES);
    tcase_add_loop_test(
        loops, a_stalled_replica_leaves_before_replies_time_out_whatever_the_node_timeout, 0, 2);
    tcase_add_loop_test(loops, a_burst_removes_no_replica_that_makes_progress, 0, 2);
    suite_add_tcase(suite, loops);
    return unit_run(suite);
}
