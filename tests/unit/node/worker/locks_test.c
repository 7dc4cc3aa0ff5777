/* Workers 0 and 1 serve clients. Worker 2 never ticks: it stands for a thread that is in the middle
 * of a long command. */
#include "node/worker/store/locks.h"

#include "core/commands/keyspace/generic.h"

static void read_beside_writer(struct call *call);

static void tell_steps(struct call *call) {
    reply_integer(call->reply, call->steps != NULL);
}

static const struct command own_commands[] = {
    {
        .name = "readbeside",
        .arity = -2,
        .flags = COMMAND_READONLY,
        .rules = RULE_READS_IN_STEPS,
        .keys = {{.flags = KEY_RO, .begin = 1, .last = -1, .step = 1}},
        .run = read_beside_writer,
    },
    {
        .name = "insteps",
        .arity = -2,
        .flags = COMMAND_READONLY | COMMAND_FAST,
        .rules = RULE_READS_IN_STEPS,
        .keys = {{.flags = KEY_RO, .begin = 1, .last = -1, .step = 1}},
        .run = tell_steps,
    },
    {0},
};
#define WORKERS_OWN_COMMANDS generic_commands, own_commands
#include "node/worker/connection/connection_output.h"
#include "node/worker/connection/waits.h"
#include "node/worker/tick/tick.h"
#include "node/worker/tick/worker_setup.h"
#include "tests/unit/node/worker/logged.h"

#define WORKERS 3
/* "b" is a key of store 0, "c" of store 1, "a" of store 2. */
#define STORE_0 1
#define STORE_1 2
#define STORE_2 4

static struct workers *three_workers(void) {
    struct workers *workers = workers_new(WORKERS);
    ck_assert_uint_eq(node_store_bit(&workers->node, slot_of_key(span_of("b", 1))), STORE_0);
    ck_assert_uint_eq(node_store_bit(&workers->node, slot_of_key(span_of("c", 1))), STORE_1);
    ck_assert_uint_eq(node_store_bit(&workers->node, slot_of_key(span_of("a", 1))), STORE_2);
    workers_settle(workers);
    return workers;
}

static void tick_two(struct workers *workers) {
    for (int round = 0; round < 4; round++) {
        workers_tick(workers, 0);
        workers_tick(workers, 1);
    }
}

static void make_busy(struct workers *workers, uint64_t stores) {
    ck_assert_uint_eq(locks_take(workers_at(workers, 2), stores), 0);
}

static void make_free(struct workers *workers) {
    locks_release(workers_at(workers, 2));
}

static uint64_t commands_of(struct workers *workers, uint32_t i) {
    return workers_at(workers, i)->executor.commands_processed;
}

/* Asks for worker 0's locks, as a second waiting worker does. */
static void make_crowded(struct workers *workers) {
    atomic_store(&workers->node.counters.lock_waiters, 1);
    atomic_store(&workers_at(workers, 0)->locks.is_asked, true);
}

START_TEST(requests_run_where_they_were_read_if_their_stores_are_free) {
    struct workers *workers = three_workers();
    struct peer peer = peer_new(workers, 0);
    peer_say(&peer,
             "SET a 1\r\nMSET b 2 c 3\r\nMGET a b\r\nWATCH c\r\nMULTI\r\nINCR a\r\nINCR c\r\n"
             "EXEC\r\nDBSIZE\r\nDEL a b c\r\n");
    workers_tick(workers, 0);
    peer_expect(&peer, "+OK\r\n+OK\r\n*2\r\n$1\r\n1\r\n$1\r\n2\r\n+OK\r\n+OK\r\n+QUEUED\r\n"
                       "+QUEUED\r\n*2\r\n:2\r\n:4\r\n:3\r\n:3\r\n");
    ck_assert_uint_eq(workers_at(workers, 0)->locks.taken, 0);
    ck_assert_uint_eq(workers_at(workers, 0)->locks.busy, 0);
    ck_assert_uint_eq(workers->node.stop.stops, 0);
    workers_free(workers);
    close(peer.fd);
}
END_TEST

START_TEST(one_worker_takes_no_lock) {
    struct workers *workers = workers_new(1);
    struct peer peer = peer_new(workers, 0);
    atomic_store(&workers_at(workers, 0)->locks.state, 2); /* It would be busy for ever. */
    peer_say(&peer, "MSET a 1 b 2\r\nMGET a b\r\n");
    workers_tick(workers, 0);
    peer_expect(&peer, "+OK\r\n*2\r\n$1\r\n1\r\n$1\r\n2\r\n");
    ck_assert_uint_eq(atomic_load(&workers_at(workers, 0)->locks.state), 2);
    workers_free(workers);
    close(peer.fd);
}
END_TEST

START_TEST(a_store_is_locked_once_for_a_pipeline_unless_another_worker_asks_for_it) {
    struct workers *workers = three_workers();
    struct locks *locks = &workers_at(workers, 0)->locks;
    struct peer peer = peer_new(workers, 0);
    for (int round = 0; round < 2; round++) {
        locks->borrowed = 0;
        if (round == 1) {
            make_crowded(workers);
        }
        for (int i = 0; i < 3 * REQUESTS_MAX; i++) {
            peer_say(&peer, "INCR a\r\n");
        }
        workers_tick(workers, 0);
        ck_assert(round == 0 ? locks->borrowed == 1 : locks->borrowed >= 3 * REQUESTS_MAX);
    }
    ck_assert_uint_eq(commands_of(workers, 0), 6 * REQUESTS_MAX);
    workers_free(workers);
    close(peer.fd);
}
END_TEST

START_TEST(a_worker_that_is_asked_while_no_other_waits_releases_its_locks_once) {
    struct workers *workers = three_workers();
    struct locks *locks = &workers_at(workers, 0)->locks;
    struct peer peer = peer_new(workers, 0);
    locks->borrowed = 0;
    atomic_store(&locks->is_asked, true);
    for (int i = 0; i < REQUESTS_MAX; i++) {
        peer_say(&peer, "INCR a\r\n");
    }
    workers_tick(workers, 0);
    ck_assert_uint_eq(commands_of(workers, 0), REQUESTS_MAX);
    ck_assert_uint_eq(locks->borrowed, 2);
    workers_free(workers);
    close(peer.fd);
}
END_TEST

START_TEST(a_short_read_needs_no_steps_while_its_worker_has_all_stores) {
    struct workers *workers = three_workers();
    struct peer peer = peer_new(workers, 0);
    peer_say(&peer, "INSTEPS b c\r\n");
    workers_tick(workers, 0);
    peer_expect(&peer, ":1\r\n");
    peer_say(&peer, "INSTEPS b c a\r\nINSTEPS a a a a a a a a a a a a a a a a a\r\n");
    workers_tick(workers, 0);
    peer_expect(&peer, ":0\r\n:1\r\n");
    workers_free(workers);
    close(peer.fd);
}
END_TEST

START_TEST(a_busy_store_holds_up_only_requests_that_need_it) {
    struct workers *workers = three_workers();
    struct peer waiting = peer_new(workers, 0);
    struct peer others[2] = {peer_new(workers, 0), peer_new(workers, 1)};
    make_busy(workers, STORE_1);
    peer_say(&waiting, "SET c 1\r\nINCR c\r\n");
    tick_two(workers);
    for (int i = 0; i < 2; i++) {
        peer_say(&others[i], "MSET a 1 b 2\r\n");
        tick_two(workers);
        peer_expect(&others[i], "+OK\r\n");
        close(others[i].fd);
    }
    peer_expect(&waiting, "");
    ck_assert_uint_gt(workers_at(workers, 0)->locks.busy, 0);

    make_free(workers);
    ck_assert(atomic_load(&workers_at(workers, 1)->has_chores));
    uint64_t before = commands_of(workers, 1);
    tick_two(workers);
    peer_expect(&waiting, "+OK\r\n:2\r\n");
    ck_assert_uint_eq(commands_of(workers, 1) - before, 2);
    ck_assert_uint_eq(workers->node.stop.stops, 0);
    workers_free(workers);
    close(waiting.fd);
}
END_TEST

/* Otherwise a worker with one long command after the other would starve the rest. */
START_TEST(a_store_that_its_worker_waits_for_goes_to_that_worker_next) {
    struct workers *workers = three_workers();
    struct peer peer = peer_new(workers, 1);
    make_busy(workers, STORE_1);
    peer_say(&peer, "SET c 1\r\n");
    workers_tick(workers, 1);
    make_free(workers);
    ck_assert_uint_eq(locks_take(workers_at(workers, 2), STORE_1), STORE_1);
    workers_tick(workers, 1);
    peer_expect(&peer, "+OK\r\n");
    make_busy(workers, STORE_1);
    make_free(workers);
    workers_free(workers);
    close(peer.fd);
}
END_TEST

/* Worker 1 is in a long command on another store, and does not tick. */
START_TEST(nobody_travels_to_a_stalled_worker_or_heeds_its_reservation) {
    struct workers *workers = three_workers();
    struct peer peer = peer_new(workers, 0);
    atomic_store(&workers_at(workers, 1)->locks.long_since_ms, 1);
    workers_reserve(workers, 1);
    make_busy(workers, STORE_1);
    peer_say(&peer, "SET c 1\r\n");
    workers_tick(workers, 0);
    peer_expect(&peer, "");
    ck_assert_int_eq(waits_current(peer.connection).cause, WAIT_FOR_STORE);
    atomic_store(&workers_at(workers, 2)->locks.long_since_ms, 1);
    workers_expect_parked(workers, 0, HOLD_STORE);
    make_free(workers);
    worker_tick(workers_at(workers, 0)); /* Its timer wakes it. */
    peer_expect(&peer, "+OK\r\n");
    workers_free(workers);
    close(peer.fd);
}
END_TEST

START_TEST(keys_writes_nothing_while_it_waits_for_a_store) {
    struct workers *workers = three_workers();
    struct peer peer = peer_new(workers, 1);
    peer_say(&peer, "SET b 1\r\n");
    tick_two(workers);
    make_busy(workers, STORE_1);
    peer_say(&peer, "KEYS *\r\n");
    tick_two(workers);
    reply_status(connection_push_reply(peer.connection), "push");
    connection_pushed(peer.connection);
    connection_take_deferred(peer.connection);
    make_free(workers);
    tick_two(workers);
    peer_expect(&peer, "+OK\r\n+push\r\n*1\r\n$1\r\nb\r\n");
    workers_free(workers);
    close(peer.fd);
}
END_TEST

START_TEST(a_command_over_several_stores_keeps_none_while_it_waits) {
    struct workers *workers = three_workers();
    struct peer peer = peer_new(workers, 0);
    struct peer reader = peer_new(workers, 0);
    make_busy(workers, STORE_1);
    peer_say(&peer, "MSET a 1 b 1 c 1\r\n");
    tick_two(workers);
    peer_say(&reader, "MGET a b\r\n");
    tick_two(workers);
    peer_expect(&reader, "*2\r\n$-1\r\n$-1\r\n");
    peer_expect(&peer, "");
    make_free(workers);
    tick_two(workers);
    peer_expect(&peer, "+OK\r\n");
    ck_assert_uint_eq(workers->node.stop.stops, 0);
    workers_free(workers);
    close(peer.fd);
    close(reader.fd);
}
END_TEST

START_TEST(a_read_in_steps_that_meets_a_busy_store_answers_and_counts_once) {
    struct workers *workers = three_workers();
    struct peer peer = peer_new(workers, 0);
    peer_say(&peer, "SET b 1\r\n");
    tick_two(workers);
    make_busy(workers, STORE_1);
    peer_say(&peer, "MGET b a c\r\nEXISTS b a c\r\n");
    tick_two(workers);
    make_free(workers);
    tick_two(workers);
    peer_expect(&peer, "+OK\r\n*3\r\n$1\r\n1\r\n$-1\r\n$-1\r\n:1\r\n");
    const struct call_environment *first = &workers_at(workers, 0)->executor.environment;
    const struct call_environment *second = &workers_at(workers, 1)->executor.environment;
    ck_assert_uint_eq(first->hits + second->hits, 2);
    ck_assert_uint_eq(first->misses + second->misses, 4);
    ck_assert_uint_eq(commands_of(workers, 0) + commands_of(workers, 1), 3);
    ck_assert_uint_eq(peer.connection->commands, 3);
    workers_free(workers);
    close(peer.fd);
}
END_TEST

START_TEST(housekeeping_waits_for_a_busy_store) {
    struct workers *workers = three_workers();
    struct peer peer = peer_new(workers, 0);
    const struct watch_table *watches = &worker_store(workers_at(workers, 1))->watches;
    peer_say(&peer, "WATCH c\r\n");
    tick_two(workers);
    make_busy(workers, STORE_1);
    close(peer.fd);
    tick_two(workers);
    ck_assert(watch_table_is_used(watches));
    make_free(workers);
    workers_tick(workers, 1);
    ck_assert(!watch_table_is_used(watches));
    workers_free(workers);
}
END_TEST

START_TEST(the_time_of_a_store_does_not_go_back) {
    struct workers *workers = three_workers();
    struct worker *behind = workers_at(workers, 2);
    const struct store *store = worker_store(workers_at(workers, 1));
    int64_t now_ms = store->now_ms;
    behind->now_ms = now_ms - 5000;
    make_busy(workers, STORE_1);
    ck_assert_int_eq(store->now_ms, now_ms);
    ck_assert(behind->is_late);
    make_free(workers);
    workers_free(workers);
}
END_TEST

/* Without this a pipeline could go far beyond maxmemory before the store is released. */
START_TEST(data_in_a_locked_store_counts_against_maxmemory_at_once) {
    struct workers *workers = three_workers();
    struct peer peer = peer_new(workers, 0);
    char request[1200];
    workers->store_options.maxmemory_policy = MAXMEMORY_NO_EVICTION;
    workers->store_options.maxmemory = (int64_t)node_counted_memory(&workers->node) + 5000;
    for (int i = 0; i < 20; i++) {
        snprintf(request, sizeof(request), "SET {c}%d %01000d\r\n", i, 0);
        peer_say(&peer, request);
    }
    workers_tick(workers, 0);
    ck_assert_uint_gt(store_keys(worker_store(workers_at(workers, 1)), 0), 0);
    ck_assert_uint_le(worker_store(workers_at(workers, 1))->heap.used_bytes, 8000);
    workers_free(workers);
    close(peer.fd);
}
END_TEST

/* Has the worker run a SET without ending its tick. */
static void set_in_open_frame(struct worker *worker, const char *key) {
    struct span args[] = {span_of_string("SET"), span_of_string(key), span_of_string("1")};
    struct reply reply;
    reply_init(&reply, 2);
    struct call call = {
        .environment = &worker->executor.environment,
        .command = command_table_row(worker->node->commands, "set"),
        .args = args,
        .args_count = UNIT_COUNT(args),
        .reply = &reply,
        .now_ms = worker->now_ms,
    };
    ck_assert_uint_eq(locks_take(worker, node_store_bit(worker->node, slot_of_key(args[1]))), 0);
    executor_run(&worker->executor, &call);
    locks_release(worker);
    reply_free(&reply);
}

/* Counts keys as EXISTS does. Before its first run reaches "a", worker 2 sets "b", then "a". */
static void read_beside_writer(struct call *call) {
    struct worker *worker = LIST_ENTRY(call->environment, struct worker, executor.environment);
    struct worker *writer = worker->node->workers[2];
    int64_t count = 0;
    for (uint32_t i = 1; i < call->args_count && call_reach(call, i); i++) {
        atomic_store(&worker->locks.is_asked, true);
        count += call_read(call, call->args[i]) != NULL;
        if (i == 2 && writer->executor.changes == 0) {
            set_in_open_frame(writer, "b");
            set_in_open_frame(writer, "a");
        }
    }
    reply_integer(call->reply, count);
}

/* There never was a moment with "a" and without "b". */
START_TEST(a_read_in_steps_runs_again_if_a_key_has_changed_behind_it) {
    struct workers *workers = three_workers();
    struct peer peer = peer_new(workers, 0);
    peer_say(&peer, "READBESIDE b c a\r\n");
    /* A worker that nobody asks would keep all three stores, and read in one step. */
    make_crowded(workers);
    workers_tick(workers, 0);
    peer_expect(&peer, ":2\r\n");
    workers_free(workers);
    close(peer.fd);
}
END_TEST

static void check_reader_waits(const char *request, const char *answer) {
    struct logged logged;
    logged_new(&logged, WORKERS, OPLOG_SYNC_ALWAYS);
    struct peer reader = peer_new(logged.workers, 0);
    uint64_t before = oplog_end_position(logged.oplog);
    set_in_open_frame(workers_at(logged.workers, 2), "c");
    ck_assert_uint_eq(oplog_end_position(logged.oplog), before);
    peer_say(&reader, request);
    workers_tick(logged.workers, 0);
    ck_assert_uint_gt(oplog_end_position(logged.oplog), before);
    peer_expect(&reader, "");
    logged_sync(&logged);
    workers_tick(logged.workers, 0);
    peer_expect(&reader, answer);
    logged_free(&logged);
    close(reader.fd);
}

/* The writer's tick may go on for long. */
START_TEST(a_reader_appends_the_open_frame_and_waits_until_it_is_safe) {
    check_reader_waits("GET c\r\n", "$1\r\n1\r\n");
    check_reader_waits("MGET b c\r\n", "*2\r\n$-1\r\n$1\r\n1\r\n");
}
END_TEST

START_TEST(events_of_a_key_come_in_the_order_of_its_changes) {
    struct workers *workers = three_workers();
    struct peer listener = peer_new(workers, 0);
    workers->options.notify_keyspace_events = EVENT_KEYSPACE | EVENT_ALL;
    for (uint32_t i = 0; i < WORKERS; i++) {
        worker_configure(workers_at(workers, i));
    }
    peer_say(&listener, "SUBSCRIBE __keyspace@0__:c\r\n");
    workers_tick(workers, 0);
    peer_expect(&listener, "*3\r\n$9\r\nsubscribe\r\n$16\r\n__keyspace@0__:c\r\n:1\r\n");
    set_in_open_frame(workers_at(workers, 2), "c");
    ck_assert_uint_eq(connection_output_bytes(listener.connection), 0);
    ck_assert_uint_eq(locks_take(workers_at(workers, 0), STORE_1), 0);
    ck_assert_uint_gt(connection_output_bytes(listener.connection), 0);
    workers_tick(workers, 0);
    peer_expect(&listener, "*3\r\n$7\r\nmessage\r\n$16\r\n__keyspace@0__:c\r\n$3\r\nset\r\n");
    workers_free(workers);
    close(listener.fd);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        requests_run_where_they_were_read_if_their_stores_are_free,
        one_worker_takes_no_lock,
        a_store_is_locked_once_for_a_pipeline_unless_another_worker_asks_for_it,
        a_worker_that_is_asked_while_no_other_waits_releases_its_locks_once,
        a_short_read_needs_no_steps_while_its_worker_has_all_stores,
        a_busy_store_holds_up_only_requests_that_need_it,
        a_store_that_its_worker_waits_for_goes_to_that_worker_next,
        nobody_travels_to_a_stalled_worker_or_heeds_its_reservation,
        keys_writes_nothing_while_it_waits_for_a_store,
        a_command_over_several_stores_keeps_none_while_it_waits,
        a_read_in_steps_that_meets_a_busy_store_answers_and_counts_once,
        a_read_in_steps_runs_again_if_a_key_has_changed_behind_it,
        housekeeping_waits_for_a_busy_store,
        the_time_of_a_store_does_not_go_back,
        data_in_a_locked_store_counts_against_maxmemory_at_once,
        a_reader_appends_the_open_frame_and_waits_until_it_is_safe,
        events_of_a_key_come_in_the_order_of_its_changes,
    };
    return unit_run(unit_suite("locks", tests, UNIT_COUNT(tests)));
}
