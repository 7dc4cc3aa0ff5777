/* The table of connection states, and the states that real requests pass through. */
#include "node/worker/state/connection_state.h"

#include "node/worker/running/crash_details.h"
#include "tests/unit/node/worker/queue_commands.h"

#define WORKERS_OWN_COMMANDS queue_commands
#include "node/worker/connection/connection_control.h"
#include "node/worker/state/worker.h"
#include "tests/unit/node/worker/logged.h"

#include <signal.h>

/* Whether legal transitions lead from one state to another without passing through DROPPED. */
static bool leads_to(enum connection_state source, enum connection_state target) {
    bool reached[CONNECTION_STATES] = {false};
    reached[source] = true;
    for (int round = 0; round < CONNECTION_STATES; round++) {
        for (enum connection_state from = 0; from < CONNECTION_STATES; from++) {
            for (enum connection_state to = 0; to < CONNECTION_STATES; to++) {
                reached[to] |= reached[from] && from != CONNECTION_DROPPED &&
                               connection_state_allows(from, to);
            }
        }
    }
    return reached[target];
}

START_TEST(every_state_is_reachable_and_leads_back_to_idle) {
    for (enum connection_state state = 0; state < CONNECTION_STATES; state++) {
        ck_assert(leads_to(CONNECTION_IDLE, state));
        ck_assert(state == CONNECTION_DROPPED || leads_to(state, CONNECTION_IDLE));
    }
}
END_TEST

/* Reading moves the input, into which the arguments of pending requests point. */
START_TEST(only_an_idle_connection_may_be_read) {
    for (enum connection_state state = 0; state < CONNECTION_STATES; state++) {
        ck_assert(connection_state_allows(state, CONNECTION_READABLE) ==
                  (state == CONNECTION_IDLE || state == CONNECTION_READABLE));
    }
}
END_TEST

START_TEST(transitions_keep_the_order_of_queues) {
    static struct connection connections[4];
    struct list readable;
    struct list runnable;
    list_init(&readable);
    list_init(&runnable);
    for (size_t i = 0; i < UNIT_COUNT(connections); i++) {
        connection_move(&connections[i], CONNECTION_READABLE, &readable);
    }
    connection_move(&connections[1], CONNECTION_RUNNABLE, &runnable);
    connection_move(&connections[3], CONNECTION_DROPPED, NULL);
    connection_move_all(&readable, CONNECTION_RUNNABLE, runnable.next);
    const size_t order[] = {0, 2, 1};
    for (size_t i = 0; i < UNIT_COUNT(order); i++) {
        ck_assert_ptr_eq(connection_dequeue(&runnable, CONNECTION_RUNNABLE, CONNECTION_RUNNING),
                         &connections[order[i]]);
    }
    ck_assert(list_is_empty(&readable) && list_is_empty(&runnable));
}
END_TEST

START_TEST(a_client_that_is_closed_while_it_waits_leaves_its_queue) {
    struct workers *workers = workers_new(1);
    const struct worker *worker = workers_at(workers, 0);
    const struct {
        const char *requests;
        enum connection_state state;
        const struct list *queue;
    } waits[] = {
        {"TAKE queue 0\r\n", CONNECTION_BLOCKED, &worker->queues.blocked},
        {"WAIT 1 0\r\n", CONNECTION_POLLING, &worker->queues.awaiting},
        {"CLIENT PAUSE 1000000 WRITE\r\nSET a 1\r\n", CONNECTION_SUSPENDED,
         &worker->queues.suspended},
    };
    for (size_t i = 0; i < UNIT_COUNT(waits); i++) {
        const struct peer peer = peer_new(workers, 0);
        peer_say(&peer, waits[i].requests);
        workers_settle(workers);
        ck_assert_int_eq(connection_state(peer.connection), waits[i].state);
        ck_assert_ptr_eq(connection_at(waits[i].queue->next), peer.connection);
        connection_close(peer.connection);
        workers_settle(workers);
        ck_assert(list_is_empty(waits[i].queue));
        ck_assert_uint_eq(atomic_load(&workers->node.counters.blocked_clients), 0);
        close(peer.fd);
    }
    workers_free(workers);
}
END_TEST

START_TEST(a_request_for_a_busy_store_travels_there_and_back) {
    struct workers *workers = workers_new(2);
    const struct peer peer = peer_new(workers, 0);
    workers_reserve(workers, 1);
    peer_say(&peer, "SET a 1\r\n"); /* Slot 15495 is in the second store. */
    workers_tick(workers, 0);
    ck_assert_int_eq(connection_state(peer.connection), CONNECTION_TRAVELLING);
    workers_settle(workers);
    peer_expect(&peer, "+OK\r\n");
    ck_assert_int_eq(connection_state(peer.connection), CONNECTION_IDLE);
    workers_free(workers);
    close(peer.fd);
}
END_TEST

START_TEST(a_timeout_behind_a_gated_reply_does_not_let_more_input_in) {
    struct logged logged;
    logged_new(&logged, 1, OPLOG_SYNC_EVERYSEC);
    const struct peer peer = peer_new(logged.workers, 0);
    peer_say(&peer, "SET a 1\r\nTAKE queue 0\r\nECHO pending\r\n");
    workers_settle(logged.workers);
    connection_move(peer.connection, CONNECTION_OVERDUE, &peer.connection->home->queues.overdue);
    workers_settle(logged.workers);
    const uint64_t read_bytes = peer.connection->input.read_bytes;
    peer_say(&peer, "ECHO later\r\n");
    workers_settle(logged.workers);
    ck_assert_uint_eq(peer.connection->input.read_bytes, read_bytes);
    ck_assert_int_eq(connection_state(peer.connection), CONNECTION_BLOCKED);
    logged_write(&logged);
    workers_settle(logged.workers);
    peer_expect(&peer, "+OK\r\n*-1\r\n$7\r\npending\r\n$5\r\nlater\r\n");
    logged_free(&logged);
    close(peer.fd);
}
END_TEST

START_TEST(an_illegal_transition_aborts) {
    static struct connection idle;
    connection_move(&idle, CONNECTION_TRAVELLING, NULL);
}
END_TEST

START_TEST(a_transition_from_another_state_than_the_current_one_aborts) {
    static struct connection idle;
    connection_transition(&idle, CONNECTION_RUNNING, CONNECTION_IDLE, NULL);
}
END_TEST

/* A stack report can be at a connection just when another worker removes it from its list. */
START_TEST(a_stack_report_ends_at_a_connection_that_has_left_its_worker) {
    static struct node node = {.worker_count = 1};
    static struct worker worker;
    static struct connection removed;
    node.workers[0] = &worker;
    list_init(&removed.link);
    worker.connections.next = &removed.link;
    char bytes[64];
    struct fixed_text text = {.bytes = bytes, .capacity = sizeof(bytes)};
    crash_details_long_reads(&text, &node);
    ck_assert_uint_eq(text.length, 0);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        every_state_is_reachable_and_leads_back_to_idle,
        only_an_idle_connection_may_be_read,
        transitions_keep_the_order_of_queues,
        a_client_that_is_closed_while_it_waits_leaves_its_queue,
        a_request_for_a_busy_store_travels_there_and_back,
        a_timeout_behind_a_gated_reply_does_not_let_more_input_in,
        a_stack_report_ends_at_a_connection_that_has_left_its_worker,
    };
    Suite *suite = unit_suite("connection_state", tests, UNIT_COUNT(tests));
    if (TARN_CHECKS) {
        TCase *aborts = tcase_create("aborts");
        tcase_set_timeout(aborts, UNIT_TIMEOUT_SECONDS);
        tcase_add_test_raise_signal(aborts, an_illegal_transition_aborts, SIGABRT);
        tcase_add_test_raise_signal(
            aborts, a_transition_from_another_state_than_the_current_one_aborts, SIGABRT);
        suite_add_tcase(suite, aborts);
    }
    return unit_run(suite);
}
