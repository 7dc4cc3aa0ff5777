/* How a node comes to the role that its cluster gives it: no server, no threads. */
#include "node/cluster/role_step.h"

#include "base/random.h"
#include "tests/unit/unit.h"

#include <string.h>

#define EPOCH 7
#define NOW_MS 1000
#define LEASE_MS 400

static struct role_step step;

static struct member_role role_of(enum member_role_kind kind, uint64_t epoch) {
    struct member_role role = {.kind = kind, .epoch = epoch};
    if (kind == MEMBER_REPLICA) {
        memcpy(role.facts.ip, "10.0.0.1", sizeof("10.0.0.1"));
        role.facts.port = 6379;
    }
    return role;
}

/* The stop that was asked for. */
static unsigned stop(enum role_work work, bool is_replica, bool has_replies) {
    struct role_visit visit = role_step_visit(&step, is_replica);
    ck_assert_int_eq(visit.work, work);
    struct role_outcome outcome = {.is_done = true, .has_replies = has_replies, .now_ms = NOW_MS};
    return role_step_visited(&step, &visit, &outcome);
}

/* The node is a primary with a lease. */
static void begin(void) {
    struct member_role primary = role_of(MEMBER_PRIMARY, EPOCH);
    memset(&step, 0, sizeof(step));
    ck_assert_uint_eq(role_step_take(&step, &primary, NOW_MS) & ROLE_VISITS, 0);
    ck_assert_uint_ne(role_step_loaded(&step) & ROLE_VISITS, 0);
    stop(ROLE_PROMOTES, true, false);
    role_step_lease(&step, NOW_MS + LEASE_MS, NOW_MS);
    ck_assert_uint_eq(step.lease.until_ms, NOW_MS + LEASE_MS);
}

static void pause_writes(void) {
    struct member_role paused = role_of(MEMBER_PRIMARY, EPOCH);
    paused.is_paused = true;
    ck_assert_uint_ne(role_step_take(&step, &paused, NOW_MS) & ROLE_VISITS, 0);
    ck_assert_uint_ne(stop(ROLE_KEEPS, false, true) & ROLE_HOLDS, 0);
}

START_TEST(a_lease_counts_once_its_role_is_reached) {
    begin();
    struct member_role next = role_of(MEMBER_PRIMARY, EPOCH + 2);
    role_step_take(&step, &next, NOW_MS);
    role_step_lease(&step, NOW_MS + LEASE_MS, NOW_MS);
    ck_assert_uint_eq(step.lease.until_ms, 0);
    stop(ROLE_KEEPS, false, false);
    ck_assert_uint_eq(step.lease.until_ms, NOW_MS + LEASE_MS);
}
END_TEST

START_TEST(what_ran_under_a_lease_that_was_given_up_does_not_leave_under_the_next) {
    begin();
    struct lease begun = lease_at_begin(step.lease, NOW_MS);
    role_step_lease(&step, NOW_MS + 2 * LEASE_MS, NOW_MS);
    ck_assert(lease_holds(&begun, &step.lease, NOW_MS + LEASE_MS)); /* It was renewed. */
    pause_writes();
    ck_assert_uint_ne(role_step_lease(&step, 0, NOW_MS) & ROLE_MAKES_WAY, 0);
    struct member_role again = role_of(MEMBER_PRIMARY, EPOCH);
    role_step_take(&step, &again, NOW_MS);
    role_step_lease(&step, NOW_MS + 2 * LEASE_MS, NOW_MS);
    ck_assert_uint_eq(step.lease.until_ms, NOW_MS + 2 * LEASE_MS);
    ck_assert(!lease_holds(&begun, &step.lease, NOW_MS + LEASE_MS));
}
END_TEST

START_TEST(a_lease_of_an_earlier_epoch_proves_nothing) {
    begin();
    struct lease begun = lease_at_begin(step.lease, NOW_MS);
    struct member_role next = role_of(MEMBER_PRIMARY, EPOCH + 2);
    role_step_take(&step, &next, NOW_MS);
    stop(ROLE_KEEPS, false, false);
    role_step_lease(&step, NOW_MS + 2 * LEASE_MS, NOW_MS);
    ck_assert(!lease_holds(&begun, &step.lease, NOW_MS + LEASE_MS));
}
END_TEST

START_TEST(writes_count_as_held_when_no_reply_to_one_waits) {
    struct member_replication state = {0};
    bool waits;
    begin();
    pause_writes();
    for (int i = 0; i < 2 * ROLE_DRAINING_VISITS; i++) {
        ck_assert_uint_ne(role_step_read(&step, &state, &waits) & ROLE_VISITS, 0);
        ck_assert(!state.is_paused);
        stop(ROLE_KEEPS, false, true);
    }
    ck_assert_uint_ne(role_step_look(&step) & ROLE_VISITS, 0);
    ck_assert_uint_ne(stop(ROLE_KEEPS, false, false) & ROLE_TELLS, 0);
    ck_assert_uint_eq(role_step_read(&step, &state, &waits) & ROLE_VISITS, 0);
    ck_assert(state.is_paused);
}
END_TEST

/* Runs a stop of a primary at this time, and returns whether writes are held from then on. */
static bool stop_holds(uint64_t now_ms, bool has_pins) {
    const struct role_visit visit = role_step_visit(&step, false);
    const struct role_outcome outcome = {.is_done = true, .has_pins = has_pins, .now_ms = now_ms};
    return (role_step_visited(&step, &visit, &outcome) & ROLE_HOLDS) != 0;
}

START_TEST(a_hand_over_waits_a_while_for_pins) {
    enum { PINS_END, TIME_ENDS, HAND_OVER_ENDS, ENDS };
    for (int end = 0; end < ENDS; end++) {
        struct member_role role = role_of(MEMBER_PRIMARY, EPOCH);
        begin();
        role.is_paused = true;
        role_step_take(&step, &role, NOW_MS);
        ck_assert(!stop_holds(NOW_MS, true));
        ck_assert(!stop_holds(NOW_MS + ROLE_PINS_MS - 1, true));
        ck_assert(step.awaits_pins);
        ck_assert_uint_ne(role_step_look(&step) & ROLE_VISITS, 0);
        role.is_paused = end != HAND_OVER_ENDS;
        role_step_take(&step, &role, NOW_MS);
        const uint64_t now_ms = NOW_MS + ROLE_PINS_MS - (end == TIME_ENDS ? 0 : 1);
        ck_assert(stop_holds(now_ms, end != PINS_END) == role.is_paused);
        ck_assert(!step.awaits_pins);
        /* A part that is still prepared does not begin the wait again. */
        stop_holds(now_ms, true);
        ck_assert(step.holds_writes == role.is_paused);
    }
}
END_TEST

START_TEST(writes_that_were_held_go_on_once_the_node_is_a_replica) {
    begin();
    pause_writes();
    struct member_role replica = role_of(MEMBER_REPLICA, EPOCH + 1);
    unsigned actions = role_step_take(&step, &replica, NOW_MS);
    ck_assert_uint_eq(actions & ROLE_RELEASES, 0);
    ck_assert_uint_ne(stop(ROLE_FOLLOWS, false, false) & ROLE_RELEASES, 0);
    ck_assert_uint_eq(step.lease.until_ms, 0);
}
END_TEST

START_TEST(a_role_that_is_told_during_a_stop_gets_a_stop_of_its_own) {
    begin();
    struct member_role replica = role_of(MEMBER_REPLICA, EPOCH + 1);
    struct member_role waiting = role_of(MEMBER_WAITS, EPOCH + 1);
    role_step_take(&step, &replica, NOW_MS);
    struct role_visit visit = role_step_visit(&step, false);
    ck_assert_uint_eq(role_step_take(&step, &waiting, NOW_MS) & ROLE_VISITS, 0);
    struct role_outcome outcome = {.is_done = true, .now_ms = NOW_MS};
    ck_assert_uint_ne(role_step_visited(&step, &visit, &outcome) & ROLE_VISITS, 0);
    struct member_replication state = {0};
    bool waits;
    role_step_read(&step, &state, &waits);
    ck_assert(!waits);
    stop(ROLE_WAITS, true, false);
    role_step_read(&step, &state, &waits);
    ck_assert(waits);
}
END_TEST

START_TEST(requests_wait_for_a_lease_no_longer_than_for_a_successor) {
    begin();
    role_step_lease(&step, 0, NOW_MS);
    ck_assert_uint_eq(step.lease.refuses_from_ms, NOW_MS + ROLE_PATIENCE_MS);
    pause_writes();
    role_step_lease(&step, 0, NOW_MS);
    ck_assert_uint_eq(step.lease.refuses_from_ms, UINT64_MAX);
    struct member_role waiting = role_of(MEMBER_WAITS, EPOCH);
    role_step_take(&step, &waiting, NOW_MS);
    ck_assert_uint_eq(step.lease.refuses_from_ms, 0);
}
END_TEST

START_TEST(requests_wait_longer_for_the_first_lease_of_a_new_primary) {
    begin();
    struct member_role next = role_of(MEMBER_PRIMARY, EPOCH + 2);
    role_step_lease(&step, 0, NOW_MS);
    role_step_take(&step, &next, NOW_MS);
    ck_assert_uint_eq(step.lease.refuses_from_ms, NOW_MS + ROLE_FIRST_PATIENCE_MS);
    stop(ROLE_KEEPS, false, false);
    role_step_lease(&step, NOW_MS + LEASE_MS, NOW_MS);
    role_step_lease(&step, 0, NOW_MS + LEASE_MS);
    ck_assert_uint_eq(step.lease.refuses_from_ms, NOW_MS + LEASE_MS + ROLE_PATIENCE_MS);
}
END_TEST

START_TEST(requests_that_wait_for_a_lease_are_woken_when_it_begins_and_when_it_ends) {
    begin();
    ck_assert_uint_eq(role_step_lease(&step, NOW_MS + LEASE_MS, NOW_MS) & ROLE_WAKES, 0);
    ck_assert_uint_ne(role_step_lease(&step, 0, NOW_MS) & ROLE_WAKES, 0);
    ck_assert_uint_ne(role_step_lease(&step, NOW_MS + LEASE_MS, NOW_MS) & ROLE_WAKES, 0);
}
END_TEST

/* ---- whatever the cluster tells, at any moment of a tick ---- */

#define TURNS 200000

struct course {
    struct random random;
    uint64_t now_ms;
    uint64_t epoch;
    uint64_t given_up; /* leases, so far */
    bool is_replica;
    bool has_visit;
    enum { TICK_NONE, TICK_BEGUN, TICK_STOPPED } stage;
    struct lease begun;
    uint64_t begun_given_up;
    uint64_t answered; /* replies that a renewed lease let go */
};

static void cluster_tells(struct course *course) {
    struct member_role role =
        role_of((enum member_role_kind)random_below(&course->random, 3), course->epoch);
    bool is_new = random_below(&course->random, 4) == 0;
    if (is_new) {
        role.epoch = ++course->epoch;
    } else {
        role.kind = step.wanted.kind;
        role.is_paused = role.kind == MEMBER_PRIMARY && random_below(&course->random, 2) == 0;
    }
    course->given_up += is_new;
    course->has_visit |= (role_step_take(&step, &role, course->now_ms) & ROLE_VISITS) != 0;
}

/* A lease that ends for a successor may come back, as the cluster may choose another way. */
static void lease_changes(struct course *course) {
    bool ends = step.wanted.is_paused && random_below(&course->random, 4) == 0;
    uint64_t until_ms = ends ? 0 : course->now_ms + random_below(&course->random, LEASE_MS);
    course->given_up += ends;
    if (step.wanted.kind == MEMBER_PRIMARY) {
        role_step_lease(&step, until_ms, course->now_ms);
    }
}

static void worker_goes_on(struct course *course) {
    switch (course->stage) {
    case TICK_NONE:
        course->begun = lease_at_begin(step.lease, course->now_ms);
        course->begun_given_up = course->given_up;
        course->stage = TICK_BEGUN;
        break;
    case TICK_BEGUN:
        if (course->has_visit) {
            struct role_visit visit = role_step_visit(&step, course->is_replica);
            struct role_outcome outcome = {.is_done = true, .now_ms = course->now_ms};
            course->is_replica = visit.role.kind != MEMBER_PRIMARY;
            unsigned actions = role_step_visited(&step, &visit, &outcome);
            course->has_visit = (actions & ROLE_VISITS) != 0;
        }
        course->stage = TICK_STOPPED;
        break;
    case TICK_STOPPED:
        if (course->now_ms >= course->begun.until_ms &&
            lease_holds(&course->begun, &step.lease, course->now_ms)) {
            ck_assert_uint_eq(course->begun_given_up, course->given_up);
            course->answered++;
        }
        course->stage = TICK_NONE;
        break;
    }
}

START_TEST(no_reply_spans_a_lease_that_was_given_up) {
    struct course course = {.now_ms = NOW_MS, .epoch = EPOCH};
    random_seed(&course.random, 1);
    begin();
    for (int i = 0; i < TURNS; i++) {
        course.now_ms += random_below(&course.random, LEASE_MS / 4);
        uint64_t dice = random_below(&course.random, 16);
        if (dice == 0) {
            cluster_tells(&course);
        } else if (dice < 8) {
            lease_changes(&course);
        } else {
            worker_goes_on(&course);
        }
    }
    ck_assert_uint_gt(course.answered, 0);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        a_lease_counts_once_its_role_is_reached,
        what_ran_under_a_lease_that_was_given_up_does_not_leave_under_the_next,
        a_lease_of_an_earlier_epoch_proves_nothing,
        writes_count_as_held_when_no_reply_to_one_waits,
        a_hand_over_waits_a_while_for_pins,
        writes_that_were_held_go_on_once_the_node_is_a_replica,
        a_role_that_is_told_during_a_stop_gets_a_stop_of_its_own,
        requests_wait_for_a_lease_no_longer_than_for_a_successor,
        requests_wait_longer_for_the_first_lease_of_a_new_primary,
        requests_that_wait_for_a_lease_are_woken_when_it_begins_and_when_it_ends,
        no_reply_spans_a_lease_that_was_given_up,
    };
    return unit_run(unit_suite("role_step", tests, UNIT_COUNT(tests)));
}
