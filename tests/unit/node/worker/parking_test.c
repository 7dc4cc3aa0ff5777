/* Counts the retries of parked requests. Causes that need a WAL, a snapshot, a busy store or a
 * feature level are counted in the tests of those parts, with workers_expect_parked(). */
#include "node/worker/state/parking.h"

#include "base/io/clock.h"
#include "core/transactions/wait_mark.h"
#include "node/worker/connection/overflow.h"
#include "node/worker/request/key_holds.h"
#include "node/worker/running/blocking.h"
#include "node/worker/running/holds.h"
#include "node/worker/state/cluster.h"
#include "node/worker/tick/housekeeping.h"
#include "tests/unit/core/cluster/map/maps.h"

#include <signal.h>

static bool script_runs; /* what HALT waits for */

/* Like SHUTDOWN, waits for the end of a long script. */
static void halt_command(struct session *session) {
    session->waits = script_runs;
    if (!session->waits) {
        reply_ok(session->reply);
    }
}

/* Like a script that writes, needs the write token. */
static void script_command(struct session *session) {
    session->waits = !write_token_take(session->worker);
    if (!session->waits) {
        write_token_give_back(session->worker);
        reply_ok(session->reply);
    }
}

static void change_command(struct session *session) {
    reply_ok(session->reply);
}

static const struct command own_commands[] = {
    {.name = "halt", .arity = 1, .flags = COMMAND_WAITS, .session = halt_command},
    {.name = "script", .arity = 1, .rules = RULE_RUNS_SCRIPT, .session = script_command},
    {.name = "change", .arity = 1, .rules = RULE_CHANGES_CONFIG, .session = change_command},
    {.name = "report", .arity = 1, .flags = COMMAND_ALL_WORKERS, .session = change_command},
    {.name = "admin",
     .arity = 1,
     .flags = COMMAND_ALL_WORKERS | COMMAND_ADMIN,
     .session = change_command},
    {0},
};

#define WORKERS_OWN_COMMANDS own_commands
#include "node/worker/admission/pin_waits.h"
#include "node/worker/admission/slot_holds.h"
#include "node/worker/connection/connection_control.h"
#include "node/worker/request/blocked.h"
#include "node/worker/request/session.h"
#include "node/worker/store/locks.h"
#include "node/worker/tick/tick.h"
#include "tests/unit/node/worker/workers.h"

#define PEERS 3
#define SLOT_B 3300 /* of the key "b", which is in the first store */
#define OK "+OK\r\n"

static struct workers *workers;
static struct node *node;
static struct worker *worker;
static struct peer peers[PEERS];
static struct cluster cluster;
static struct key_hold key_hold;

static void begin(uint32_t count) {
    workers = workers_new(count);
    node = &workers->node;
    worker = workers_at(workers, 0);
    worker->parking.checks_wake_ups = false;
    node->key_holds = key_holds_new();
    for (int i = 0; i < PEERS; i++) {
        peers[i] = peer_new(workers, 0);
    }
}

static void join_cluster(void) {
    maps_begin();
    maps_fill();
    cluster = (struct cluster){.state = {.is_ok = true}, .lease_until_ms = UINT64_MAX};
    cluster_set_map(&cluster, maps.map, maps_find('a'));
    node->cluster = &cluster;
    keyspace_use_pins(node->keyspace);
    workers->options.cluster_forward_timeout = 1000000;
}

static void end(void) {
    key_holds_free(node->key_holds);
    node->key_holds = NULL;
    const bool has_cluster = node->cluster != NULL;
    workers_free(workers);
    for (int i = 0; i < PEERS; i++) {
        close(peers[i].fd);
    }
    if (has_cluster) {
        map_return(cluster.map);
        maps_end();
    }
}

static void say(int peer, const char *request) {
    peer_say(&peers[peer], request);
    workers_settle(workers);
}

/* ---- causes, each set and ended by one function ---- */

static void hold_key(bool holds) {
    if (holds) {
        key_hold = (struct key_hold){.key = SPAN_LITERAL("b"), .owner = &key_hold};
        ck_assert(key_holds_add(node, &key_hold));
    } else {
        key_holds_remove(node, &key_hold);
    }
}

static void hold_key_for_command(bool holds) {
    if (holds) {
        key_hold =
            (struct key_hold){.key = SPAN_LITERAL("b"), .owner = &key_hold, .is_command = true};
        ck_assert(key_holds_add(node, &key_hold));
    } else {
        key_holds_remove(node, &key_hold);
    }
}

static void hold_slot(bool holds) {
    struct slot_set slots = {.bits = {0}};
    slot_set_add(&slots, SLOT_B);
    slot_holds_set(node, &slots, holds ? SLOT_HOLD_WRITES : SLOT_HOLD_NONE);
}

static void lock_slot(bool holds) {
    atomic_store(&node->keyspace->pins->holders[SLOT_B], holds);
    atomic_store(&node->keyspace->pins->count, holds);
    pin_waits_wake(node);
}

static void lose_lease(bool holds) {
    atomic_store(&cluster.refuses_from_ms, UINT64_MAX);
    atomic_store(&cluster.lease_until_ms, holds ? 0 : UINT64_MAX);
}

static void load(bool holds) {
    node_state_writable(node)->loading_refuses_from_us = INT64_MAX;
    node_set_flag(node, NODE_IS_LOADING, holds);
}

static void await_users(bool holds) {
    node_set_flag(node, NODE_AWAITS_USERS, holds);
}

static void take_token(bool holds) {
    if (holds) {
        ck_assert(write_token_try(workers_at(workers, 1)));
    } else {
        write_token_give_back(workers_at(workers, 1));
    }
}

static void run_script(bool holds) {
    script_runs = holds;
    parking_wake(node, HOLD_SCRIPT);
}

static void open_reads(bool holds) {
    atomic_store(&worker->keys_reads, holds ? 100 : 0);
    parking_wake(node, HOLD_KEYS_READ);
}

static bool plan_is_there;

static bool is_planned(const struct connection *connection, const struct blocked *blocked) {
    (void)connection;
    (void)blocked;
    return plan_is_there;
}

static struct blocked *plan(struct worker *planner, struct connection *connection,
                            const struct queued_command *commands, uint32_t count) {
    static const struct blocking_kind kind = {.is_there = is_planned, .release = blocking_free};
    (void)planner;
    (void)connection;
    (void)commands;
    (void)count;
    return blocking_new(&kind, 0);
}

static void await_plan(bool holds) {
    node->plan_overrides = plan;
    plan_is_there = !holds;
    parking_wake(node, HOLD_PLAN);
}

static const struct {
    enum hold hold;
    void (*set)(bool holds);
    const char *request;
    const char *reply;
} causes[] = {
    {HOLD_KEY, hold_key, "SET b 1\r\n", OK},
    {HOLD_LONG_COMMAND, hold_key_for_command, "SET b 1\r\n", OK},
    {HOLD_SLOT, hold_slot, "SET b 1\r\n", OK},
    {HOLD_PINS, lock_slot, "SET b 1\r\n", OK},
    {HOLD_LEASE, lose_lease, "SET b 1\r\n", OK},
    {HOLD_LOADING, load, "SET b 1\r\n", OK},
    {HOLD_USERS, await_users, "SET b 1\r\n", OK},
    {HOLD_TOKEN, take_token, "SCRIPT\r\n", OK},
    {HOLD_SCRIPT, run_script, "HALT\r\n", OK},
    {HOLD_PLAN, await_plan, "CHANGE\r\n", OK},
    {HOLD_KEYS_READ, open_reads, "KEYS *\r\n", "*0\r\n"},
};

START_TEST(requests_are_not_retried_until_their_cause_ends) {
    begin(2);
    join_cluster();
    causes[_i].set(true);
    for (int i = 0; i < PEERS; i++) {
        say(i, causes[_i].request);
    }
    workers_expect_parked(workers, 0, causes[_i].hold);
    ck_assert_uint_eq(parking_count(worker, causes[_i].hold), PEERS);
    const uint64_t retries = worker->parking.retries;
    causes[_i].set(false);
    workers_tick(workers, 0);
    ck_assert_uint_eq(worker->parking.retries, retries + PEERS);
    for (int i = 0; i < PEERS; i++) {
        peer_expect(&peers[i], causes[_i].reply);
    }
    end();
}
END_TEST

/* ---- memory ---- */

/* Makes the memory outside of the stores exceed maxmemory by far more than the allowance. */
static void overflow(void) {
    workers->store_options.maxmemory = 1;
    atomic_store(&node->counters.memory_counted_bytes, 100 * OVERFLOW_ALLOWANCE_BYTES);
    worker->client_eviction.due_bytes = INT64_MAX / 2; /* No client is evicted. */
    worker->client_eviction.step_bytes = INT64_MAX / 2;
    worker->overflow.is_on = true;
}

/* Stores a value that is much larger than a socket's buffer. */
static void store_large_value(void) {
    say(0, "SETRANGE b 4000000 x\r\n");
    peer_expect(&peers[0], ":4000001\r\n");
}

START_TEST(a_request_behind_unread_replies_is_retried_when_its_client_reads) {
    begin(1);
    store_large_value();
    overflow();
    say(0, "GET b\r\nPING\r\n");
    workers_expect_parked(workers, 0, HOLD_OUTPUT);
    const uint64_t commands = peers[0].connection->commands;
    static char reply[65536];
    while (recv(peers[0].fd, reply, sizeof(reply), 0) > 0) {
        loop_timer_stop(worker->loop, &worker->parking.timer);
        workers_tick(workers, 0);
    }
    ck_assert_uint_eq(peers[0].connection->commands, commands + 1);
    end();
}
END_TEST

START_TEST(a_large_reply_is_not_retried_until_the_one_before_it_has_left) {
    begin(1);
    say(0, "SETRANGE b 1000 x\r\n");
    struct buffer request = BUFFER_EMPTY;
    buffer_append_string(&request, "MGET");
    for (int i = 0; i < 1000; i++) {
        buffer_append_string(&request, " b");
    }
    buffer_append(&request, "\r\n", sizeof("\r\n"));
    overflow();
    say(1, request.bytes);
    atomic_store(&node->counters.large_replies.end_us, INT64_MAX);
    say(2, request.bytes);
    workers_expect_parked(workers, 0, HOLD_LARGE_REPLY);
    connection_close(peers[1].connection);
    workers_tick(workers, 0);
    ck_assert_uint_eq(peers[2].connection->commands, 1);
    buffer_free(&request);
    end();
}
END_TEST

START_TEST(only_the_first_write_is_retried_while_no_memory_is_freed) {
    begin(3);
    for (int i = 0; i < 1000; i++) {
        char request[32];
        snprintf(request, sizeof(request), "SET {c}%d 1\r\n", i);
        say(0, request);
        peer_expect(&peers[0], OK);
    }
    workers->store_options.maxmemory_policy = MAXMEMORY_ALLKEYS_RANDOM;
    workers->store_options.maxmemory = (int64_t)node_counted_memory(node) * 2;
    workers_settle(workers);
    ck_assert_uint_eq(locks_take(workers_at(workers, 2), 2), 0); /* the store of all victims */
    workers->store_options.maxmemory = 1;
    worker->removal.memory_ceiling = 1;
    const bool publishes = _i == 1;
    if (publishes) {
        overflow();
    }
    for (int i = 0; i < PEERS; i++) {
        peer_say(&peers[i], publishes ? "PUBLISH b 1\r\n" : "SET b 1\r\n");
        for (int tick = 0; tick < 4; tick++) {
            workers_tick(workers, 0);
        }
    }
    ck_assert_uint_eq(parking_count(worker, publishes ? HOLD_PUBLISH : HOLD_MEMORY), PEERS);
    const uint64_t retries = worker->parking.retries;
    for (int tick = 0; tick < 10; tick++) {
        workers_tick(workers, 0);
    }
    ck_assert_uint_eq(worker->parking.retries, retries + 10);
    workers->store_options.maxmemory = 0;
    locks_release(workers_at(workers, 2));
    workers_tick(workers, 0);
    loop_timer_stop(worker->loop, &worker->parking.timer);
    worker_tick(worker); /* The first write has woken the worker for the others. */
    for (int i = 0; i < PEERS; i++) {
        peer_expect(&peers[i], publishes ? ":0\r\n" : OK);
    }
    end();
}
END_TEST

/* ---- order ---- */

START_TEST(requests_of_all_causes_run_in_the_order_in_which_they_were_first_held) {
    begin(1);
    join_cluster();
    hold_key(true);
    say(0, "APPEND b first\r\n");
    hold_slot(true);
    say(1, "APPEND b 2\r\n");
    say(2, "APPEND b 3\r\n");
    ck_assert_uint_eq(parking_count(worker, HOLD_KEY), 1);
    say(1, "PING\r\n"); /* Input wakes this client alone, and it keeps its place. */
    hold_slot(false);
    hold_key(false);
    workers_settle(workers);
    peer_expect(&peers[0], ":5\r\n");
    peer_expect(&peers[1], ":6\r\n+PONG\r\n");
    peer_expect(&peers[2], ":7\r\n");
    end();
}
END_TEST

/* ---- what else wakes requests ---- */

START_TEST(a_command_that_may_change_the_node_retries_all_and_a_report_does_not) {
    begin(1);
    hold_key(true);
    say(0, "SET b 1\r\n");
    const uint64_t retries = worker->parking.retries;
    say(1, "REPORT\r\n");
    ck_assert_uint_eq(worker->parking.retries, retries);
    say(1, "ADMIN\r\n");
    ck_assert_uint_eq(worker->parking.retries, retries + 1);
    hold_key(false);
    end();
}
END_TEST

START_TEST(a_parked_write_is_refused_as_soon_as_new_ones_are) {
    begin(1);
    join_cluster();
    hold_key(true);
    say(0, "SET b 1\r\n");
    atomic_store(&cluster.lease_until_ms, 0);
    workers_tick(workers, 0);
    peer_expect(&peers[0], "-CLUSTERDOWN The cluster is down\r\n");
    hold_key(false);
    end();
}
END_TEST

START_TEST(a_parked_write_is_refused_as_soon_as_replicas_are_missing) {
    begin(1);
    workers->options.min_replicas_to_write = 1;
    workers->options.min_replicas_max_lag = 10;
    struct quorum_member member = {.is_connected = true, .heard_ms = INT64_MAX};
    quorum_report(&node->quorum, 0, &member);
    hold_key(true);
    say(0, "SET b 1\r\n");
    workers_expect_parked(workers, 0, HOLD_KEY);
    member.heard_ms = INT64_MIN + 1;
    quorum_report(&node->quorum, 0, &member);
    workers_tick(workers, 0);
    peer_expect(&peers[0], "-NOREPLICAS Not enough good replicas to write.\r\n");
    hold_key(false);
    end();
}
END_TEST

/* Holds a request, and ends its cause without a wake-up. */
static void lose_wake_up(void) {
    run_script(true);
    say(0, "HALT\r\n");
    script_runs = false;
    workers_settle(workers);
}

START_TEST(a_lost_wake_up_delays_a_request_by_a_second_of_housekeeping) {
    begin(1);
    lose_wake_up();
    for (int period = 0; period < 1000 / HOUSEKEEPING_PERIOD_MS; period++) {
        peer_expect(&peers[0], "");
        worker->housekeeping.is_due = true;
        workers_tick(workers, 0);
    }
    peer_expect(&peers[0], OK);
    end();
}
END_TEST

START_TEST(the_check_aborts_on_a_lost_wake_up) {
    begin(1);
    worker->parking.checks_wake_ups = true;
    lose_wake_up();
    for (int check = 0; _i == 1 && check < 1000; check++) {
        worker->parking.check_is_due = true;
        workers_tick(workers, 0);
    }
    if (_i == 0) {
        end();
    }
}
END_TEST

START_TEST(the_check_accepts_a_wake_up_that_arrives_after_the_run) {
    begin(1);
    worker->parking.checks_wake_ups = true;
    lose_wake_up();
    peer_expect(&peers[0], OK);
    ck_assert_uint_eq(worker->parking.suspected, HOLD_BIT(HOLD_SCRIPT));
    parking_wake(node, HOLD_SCRIPT);
    workers_tick(workers, 0);
    ck_assert_uint_eq(worker->parking.suspected, 0);
    end();
}
END_TEST

START_TEST(the_check_does_not_retry_a_request_that_waits_for_a_condition) {
    begin(1);
    worker->parking.checks_wake_ups = true;
    load(true);
    say(0, "SET b 1\r\n");
    const uint64_t retries = worker->parking.retries;
    workers_settle(workers);
    ck_assert_uint_eq(parking_count(worker, HOLD_LOADING), 1);
    ck_assert_uint_eq(worker->parking.retries, retries);
    end();
}
END_TEST

/* ---- slot locks ---- */

/* Runs the tick in which the marks of the parked requests are due. */
static void review_marks(void) {
    worker->pin_claims.due_us = 0;
    workers_tick(workers, 0);
}

START_TEST(marks_are_renewed_without_a_retry_until_their_request_leaves) {
    begin(1);
    join_cluster();
    lock_slot(true);
    say(0, "SET b 1\r\n");
    say(1, "SET b 2\r\n");
    atomic_uint_least64_t *mark = &cluster.pin_waits.marks[SLOT_B];
    const uint64_t ticket = wait_mark_ticket(atomic_exchange(mark, 0));
    const uint64_t retries = worker->parking.retries;
    review_marks();
    ck_assert_uint_eq(wait_mark_ticket(atomic_load(mark)), ticket);
    ck_assert_uint_eq(worker->parking.retries, retries);

    connection_close(peers[0].connection);
    workers_settle(workers);
    review_marks();
    atomic_store(mark, 0);
    review_marks();
    ck_assert_uint_gt(wait_mark_ticket(atomic_load(mark)), ticket);
    end();
}
END_TEST

START_TEST(a_wait_for_a_slot_lock_ends_without_an_event) {
    begin(1);
    join_cluster();
    lock_slot(true);
    say(0, "SET b 1\r\n");
    if (_i == 0) {
        workers->options.cluster_forward_timeout = 0;
    } else {
        atomic_store(&node->keyspace->pins->count, 0); /* as when a replica applies a commit */
    }
    review_marks();
    peer_expect(&peers[0], _i == 0 ? "-" PIN_WAITS_TOO_LONG "\r\n" : OK);
    end();
}
END_TEST

int main(void) {
    Suite *suite = suite_create("worker/parking");
    TCase *tcase = tcase_create("parking");
    tcase_set_timeout(tcase, UNIT_TIMEOUT_SECONDS);
    tcase_add_loop_test(tcase, requests_are_not_retried_until_their_cause_ends, 0,
                        UNIT_COUNT(causes));
    tcase_add_test(tcase, a_request_behind_unread_replies_is_retried_when_its_client_reads);
    tcase_add_test(tcase, a_large_reply_is_not_retried_until_the_one_before_it_has_left);
    tcase_add_loop_test(tcase, only_the_first_write_is_retried_while_no_memory_is_freed, 0, 2);
    tcase_add_test(tcase, requests_of_all_causes_run_in_the_order_in_which_they_were_first_held);
    tcase_add_test(tcase, a_command_that_may_change_the_node_retries_all_and_a_report_does_not);
    tcase_add_test(tcase, a_parked_write_is_refused_as_soon_as_new_ones_are);
    tcase_add_test(tcase, a_parked_write_is_refused_as_soon_as_replicas_are_missing);
    tcase_add_test(tcase, a_lost_wake_up_delays_a_request_by_a_second_of_housekeeping);
    if (TARN_CHECKS) {
        tcase_add_loop_test_raise_signal(tcase, the_check_aborts_on_a_lost_wake_up, SIGABRT, 0, 2);
        tcase_add_test(tcase, the_check_accepts_a_wake_up_that_arrives_after_the_run);
        tcase_add_test(tcase, the_check_does_not_retry_a_request_that_waits_for_a_condition);
    }
    tcase_add_test(tcase, marks_are_renewed_without_a_retry_until_their_request_leaves);
    tcase_add_loop_test(tcase, a_wait_for_a_slot_lock_ends_without_an_event, 0, 2);
    suite_add_tcase(suite, tcase);
    return unit_run(suite);
}
