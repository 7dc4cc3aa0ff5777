/* Changes of a node's role, and the state that they give its workers: no server, no threads. */
#include "node/cluster/role_step.h"

#include "tests/unit/unit.h"

#include <string.h>

#define EPOCH 7
#define NOW_MS 1000
#define LEASE_MS 400
#define PORT 6379
/* As long as an address may be. */
#define LONGEST_IP "1111:1111:1111:1111:1111:1111:111.111.111.111"

static struct member_role replica_of(const char *ip, uint16_t port, unsigned char id) {
    struct member_role role = {.kind = MEMBER_REPLICA, .epoch = EPOCH, .facts.port = port};
    memcpy(role.facts.ip, ip, strlen(ip));
    memset(&role.primary, id, sizeof(role.primary));
    return role;
}

static unsigned reach(struct role_step *step, const struct role_visit *visit, bool is_done) {
    struct role_outcome outcome = {.is_done = is_done, .now_ms = NOW_MS};
    return role_step_visited(step, visit, &outcome);
}

/* The node takes the role. Answers what its first stop was asked to do. */
static struct role_visit take(struct role_step *step, const struct member_role *role,
                              bool is_replica) {
    role_step_take(step, role, NOW_MS);
    struct role_visit visit = role_step_visit(step, is_replica);
    reach(step, &visit, true);
    return visit;
}

START_TEST(a_replica_turns_to_its_primary_whatever_of_it_has_changed) {
    struct role_step step = {.is_loaded = true};
    struct member_role told = replica_of("10.0.0.1", PORT, 1);
    struct role_visit visit = take(&step, &told, true);
    ck_assert_int_eq(visit.work, ROLE_FOLLOWS);
    ck_assert_str_eq(visit.role.host, "10.0.0.1");
    ck_assert_uint_eq(visit.role.port, PORT);
    told.epoch++;
    ck_assert_int_eq(take(&step, &told, true).work, ROLE_KEEPS);
    const struct member_role others[] = {
        replica_of(LONGEST_IP, PORT, 1),
        replica_of(LONGEST_IP, PORT + 1, 1),
        replica_of(LONGEST_IP, PORT + 1, 2),
    };
    for (size_t i = 0; i < UNIT_COUNT(others); i++) {
        visit = take(&step, &others[i], true);
        ck_assert_int_eq(visit.work, ROLE_FOLLOWS);
        ck_assert_str_eq(visit.role.host, LONGEST_IP);
    }
}
END_TEST

START_TEST(a_replica_knows_its_site_when_it_begins_to_follow) {
    struct role_step step = {.is_loaded = true};
    struct member_role told = replica_of("10.0.0.1", PORT, 1);
    told.has_sites = told.is_remote = true;
    const struct role_visit visit = take(&step, &told, true);
    ck_assert_int_eq(visit.work, ROLE_FOLLOWS);
    ck_assert(visit.role.has_sites && visit.role.is_remote);
    bool *const flags[] = {&told.is_remote, &told.has_sites};
    for (size_t i = 0; i < UNIT_COUNT(flags); i++) { /* A change during a stop needs another. */
        role_step_take(&step, &told, NOW_MS);
        const struct role_visit earlier = role_step_visit(&step, true);
        *flags[i] = false;
        role_step_take(&step, &told, NOW_MS);
        ck_assert(((reach(&step, &earlier, true) | role_step_look(&step)) & ROLE_VISITS) != 0);
        ck_assert_int_eq(take(&step, &told, true).work, ROLE_KEEPS);
    }
}
END_TEST

/* Otherwise it goes on in its history, and others have different data at the same positions. */
START_TEST(a_primary_knows_that_others_may_have_its_log) {
    struct member_role primary = {.kind = MEMBER_PRIMARY, .epoch = EPOCH};
    struct role_step step = {.is_loaded = true};
    struct role_visit visit = take(&step, &primary, true);
    ck_assert_int_eq(visit.work, ROLE_PROMOTES);
    ck_assert(!visit.has_others);
    step = (struct role_step){.is_loaded = true};
    primary.peer_count = 1;
    ck_assert(take(&step, &primary, true).has_others);
    step = (struct role_step){.is_loaded = true};
    struct member_role replica = replica_of("10.0.0.1", PORT, 1);
    take(&step, &replica, true);
    primary.peer_count = 0;
    ck_assert(take(&step, &primary, true).has_others);
}
END_TEST

START_TEST(replies_of_a_primary_wait_for_the_quorum_that_the_cluster_tells) {
    struct member_role primary = {.kind = MEMBER_PRIMARY, .epoch = EPOCH, .quorum = 2};
    struct role_step step = {.is_loaded = true};
    ck_assert_uint_eq(take(&step, &primary, false).quorum, 2);
    /* A quorum that is told during a stop gets a stop of its own. */
    primary.quorum = 3;
    role_step_take(&step, &primary, NOW_MS);
    struct role_visit visit = role_step_visit(&step, false);
    primary.quorum = 4;
    role_step_take(&step, &primary, NOW_MS);
    ck_assert_uint_ne(reach(&step, &visit, true) & ROLE_VISITS, 0);
    ck_assert_uint_eq(role_step_visit(&step, false).quorum, 4);
    struct member_role replica = replica_of("10.0.0.1", PORT, 1);
    replica.quorum = 2;
    ck_assert_uint_eq(take(&step, &replica, false).quorum, 0);
}
END_TEST

START_TEST(a_role_that_takes_longer_gets_more_stops) {
    struct member_role primary = {.kind = MEMBER_PRIMARY, .epoch = EPOCH};
    struct role_step step = {.is_loaded = true};
    role_step_take(&step, &primary, NOW_MS);
    role_step_lease(&step, NOW_MS + LEASE_MS, NOW_MS);
    for (int i = 0; i < 3; i++) {
        struct role_visit visit = role_step_visit(&step, true);
        ck_assert_int_eq(visit.work, ROLE_PROMOTES);
        ck_assert_uint_ne(reach(&step, &visit, false) & ROLE_TELLS, 0);
        ck_assert_uint_eq(step.lease.until_ms, 0);
        struct member_replication state = {0};
        bool waits;
        ck_assert_uint_ne(role_step_read(&step, &state, &waits) & ROLE_VISITS, 0);
    }
}
END_TEST

/* Until then a reply to an earlier write may be on its way to where it waits. */
START_TEST(writes_count_as_held_after_a_few_stops_at_the_earliest) {
    struct member_role primary = {.kind = MEMBER_PRIMARY, .epoch = EPOCH, .is_paused = true};
    struct role_step step = {.is_loaded = true};
    role_step_take(&step, &primary, NOW_MS);
    for (int i = 1; i <= ROLE_DRAINING_VISITS; i++) {
        struct role_visit visit = role_step_visit(&step, false);
        reach(&step, &visit, true);
        struct member_replication state = {0};
        bool waits;
        role_step_read(&step, &state, &waits);
        ck_assert_int_eq(state.is_paused, i == ROLE_DRAINING_VISITS);
    }
}
END_TEST

START_TEST(the_cluster_hears_what_changes_at_a_node_that_it_waits_for) {
    struct member_role role = {.kind = MEMBER_PRIMARY, .epoch = EPOCH};
    struct role_step step = {.is_loaded = true};
    take(&step, &role, false);
    ck_assert_uint_eq(role_step_look(&step), 0);
    role.kind = MEMBER_WAITS;
    take(&step, &role, false);
    ck_assert_uint_eq(role_step_look(&step), ROLE_TELLS);
}
END_TEST

/* No other node has answered in between. */
START_TEST(replies_leave_under_a_lease_that_only_came_late) {
    struct member_role primary = {.kind = MEMBER_PRIMARY, .epoch = EPOCH};
    struct role_step step = {.is_loaded = true};
    take(&step, &primary, false);
    role_step_lease(&step, NOW_MS + LEASE_MS, NOW_MS);
    struct lease begun = lease_at_begin(step.lease, NOW_MS);
    ck_assert_uint_eq(role_step_lease(&step, 0, NOW_MS) & ROLE_MAKES_WAY, 0);
    role_step_lease(&step, NOW_MS + 2 * LEASE_MS, NOW_MS);
    ck_assert(lease_holds(&begun, &step.lease, NOW_MS + LEASE_MS));
    primary.is_paused = true;
    take(&step, &primary, false);
    role_step_lease(&step, NOW_MS + 3 * LEASE_MS, NOW_MS);
    ck_assert(lease_holds(&begun, &step.lease, NOW_MS + LEASE_MS));
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        a_replica_turns_to_its_primary_whatever_of_it_has_changed,
        a_replica_knows_its_site_when_it_begins_to_follow,
        a_primary_knows_that_others_may_have_its_log,
        replies_of_a_primary_wait_for_the_quorum_that_the_cluster_tells,
        a_role_that_takes_longer_gets_more_stops,
        writes_count_as_held_after_a_few_stops_at_the_earliest,
        the_cluster_hears_what_changes_at_a_node_that_it_waits_for,
        replies_leave_under_a_lease_that_only_came_late,
    };
    return unit_run(unit_suite("role_step_changes", tests, UNIT_COUNT(tests)));
}
