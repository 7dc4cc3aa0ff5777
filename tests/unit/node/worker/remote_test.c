/* The worker's side of remote.h, against a test double of the layers above. Races that need
 * control of the tick run against the real layers. */
#include "node/worker/state/remote.h"

#include "node/forwarding/connectivity.h"
#include "node/forwarding/dismissal.h"
#include "node/server/remote_setup.h"
#include "node/worker/state/cluster.h"
#include "node/worker/state/connection_state.h"
#include "tests/unit/core/cluster/map/maps.h"
#include "tests/unit/node/worker/workers.h"

static struct workers *workers;
static struct cluster cluster;
static struct peer peer;

/* What the double answers, and what it has seen. */
static struct {
    enum remote_outcome outcome;
    struct list departing;
    unsigned routed_count;
    unsigned events[REMOTE_WOKEN + 1];
    int topics_count;
} above;

static enum remote_outcome route(struct worker *worker, struct connection *connection,
                                 struct request *request) {
    (void)worker;
    (void)request;
    above.routed_count++;
    if (above.outcome == REMOTE_TAKEN) {
        connection_move(connection, CONNECTION_DEPARTING, &above.departing);
    } else if (above.outcome == REMOTE_DONE) {
        reply_bulk_string(&connection->reply, "above");
    }
    return above.outcome;
}

static void notify(struct connection *connection, const struct remote_event *event) {
    ck_assert_ptr_eq(connection, peer.connection);
    above.events[event->kind]++;
    if (event->kind == REMOTE_TOPIC_CHANGED) {
        ck_assert(span_is(event->topic.name, "news"));
        above.topics_count += event->topic.is_added ? 1 : -1;
    }
}

/* Starts a node that owns the key "a" but not the key "b", with one client. */
static void begin(enum client_face face) {
    static const struct remote_functions functions = {.route = route, .notify = notify};
    maps_begin();
    maps_fill();
    struct map_change changes[] = {
        maps_slots(MAP_SLOTS_DELETE, '\0', 0, SLOTS - 1),
        maps_slots(MAP_SLOTS_ADD, 'b', 0, SLOTS / 2 - 1),
        maps_slots(MAP_SLOTS_ADD, 'a', SLOTS / 2, SLOTS - 1),
    };
    ck_assert(maps_apply_all(changes, UNIT_COUNT(changes)));
    cluster = (struct cluster){.state = {.is_ok = true}, .lease_until_ms = UINT64_MAX};
    cluster_set_map(&cluster, maps.map, maps_find('a'));
    memset(&above, 0, sizeof(above));
    list_init(&above.departing);
    workers = workers_new(1);
    workers->node.cluster = &cluster;
    workers->node.remote = &functions;
    peer = peer_new(workers, 0);
    peer.connection->face = face;
}

static void end(void) {
    workers_free(workers);
    close(peer.fd);
    map_return(cluster.map);
    maps_end();
}

static void run(const char *requests) {
    peer_say(&peer, requests);
    workers_settle(workers);
}

START_TEST(a_client_of_the_own_port_causes_no_call) {
    begin(FACE_OWN);
    run("GET b\r\nSUBSCRIBE news\r\nRESET\r\n");
    end();
    ck_assert_uint_eq(above.routed_count, 0);
    for (size_t i = 0; i < UNIT_COUNT(above.events); i++) {
        ck_assert_uint_eq(above.events[i], 0);
    }
}
END_TEST

START_TEST(only_a_key_of_another_shard_is_routed) {
    begin(FACE_STANDALONE);
    above.outcome = REMOTE_DONE;
    run("SET a 1\r\nGET b\r\nGET a\r\n");
    peer_expect(&peer, "+OK\r\n$5\r\nabove\r\n$1\r\n1\r\n");
    ck_assert_uint_eq(above.routed_count, 1);
    end();
}
END_TEST

START_TEST(a_taken_request_stops_the_pipeline_and_is_routed_again) {
    begin(FACE_STANDALONE);
    above.outcome = REMOTE_TAKEN;
    run("GET b\r\nINCR a\r\n");
    run("INCR a\r\n");
    peer_expect(&peer, "");
    above.outcome = REMOTE_DONE;
    connection_move_all(&above.departing, CONNECTION_RUNNABLE,
                        &peer.connection->home->queues.runnable);
    workers_settle(workers);
    peer_expect(&peer, "$5\r\nabove\r\n:1\r\n:2\r\n");
    ck_assert_uint_eq(above.routed_count, 2);
    end();
}
END_TEST

START_TEST(subscriptions_resets_and_the_close_are_reported) {
    begin(FACE_STANDALONE);
    run("SUBSCRIBE news\r\n");
    ck_assert_int_eq(above.topics_count, 1);
    run("RESET\r\n");
    ck_assert_int_eq(above.topics_count, 0);
    ck_assert_uint_eq(above.events[REMOTE_OPTIONS_CHANGED], 1);
    run("QUIT\r\n");
    ck_assert_uint_eq(above.events[REMOTE_CLOSED], 1);
    end();
}
END_TEST

START_TEST(held_output_leaves_only_when_it_is_released) {
    begin(FACE_STANDALONE);
    peer.connection->remote.holds_output = true;
    run("INCR a\r\n");
    peer_expect(&peer, "");
    peer.connection->remote.holds_output = false;
    run("INCR a\r\n");
    peer_expect(&peer, ":1\r\n:2\r\n");
    end();
}
END_TEST

START_TEST(a_client_that_leaves_while_it_is_blocked_elsewhere_is_closed) {
    begin(FACE_STANDALONE);
    above.outcome = REMOTE_TAKEN;
    run("GET b\r\n");
    peer.connection->remote.is_blocked = true;
    ck_assert_int_eq(shutdown(peer.fd, SHUT_WR), 0);
    workers_settle(workers);
    ck_assert_uint_eq(above.events[REMOTE_CLOSED], 1);
    ck_assert(list_is_empty(&above.departing));
    end();
}
END_TEST

/* Ends the node's isolation between the routing of a request and its departure. */
static void recover_and_depart(struct worker *worker) {
    atomic_store(&cluster.connectivity->state, ENTRY_SERVING);
    forwarding_depart(worker);
}

START_TEST(a_command_in_multi_is_queued_if_the_node_recovers_before_refusing_it) {
    begin(FACE_STANDALONE);
    cluster.connectivity = connectivity_new();
    remote_setup(&workers->node);
    struct remote_functions functions = *workers->node.remote;
    functions.stages[REMOTE_DEPART] = recover_and_depart;
    workers->node.remote = &functions;
    run("MULTI\r\n");
    atomic_store(&cluster.connectivity->state, ENTRY_ISOLATED);
    run("SET b 1\r\nDISCARD\r\n");
    peer_expect(&peer, "+OK\r\n+QUEUED\r\n+OK\r\n");
    end();
    connectivity_free(cluster.connectivity);
}
END_TEST

START_TEST(a_refused_client_gets_its_error_before_housekeeping_disconnects_it) {
    begin(FACE_STANDALONE);
    cluster.connectivity = connectivity_new();
    remote_setup(&workers->node);
    atomic_store(&cluster.connectivity->state, ENTRY_ISOLATED);
    peer.connection->home->housekeeping.is_due = true;
    run("SET b 1\r\n");
    peer_expect(&peer, "-" DISMISSAL_ERROR "\r\n");
    end();
    connectivity_free(cluster.connectivity);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        a_client_of_the_own_port_causes_no_call,
        only_a_key_of_another_shard_is_routed,
        a_taken_request_stops_the_pipeline_and_is_routed_again,
        subscriptions_resets_and_the_close_are_reported,
        held_output_leaves_only_when_it_is_released,
        a_client_that_leaves_while_it_is_blocked_elsewhere_is_closed,
        a_command_in_multi_is_queued_if_the_node_recovers_before_refusing_it,
        a_refused_client_gets_its_error_before_housekeeping_disconnects_it,
    };
    return unit_run(unit_suite("remote", tests, UNIT_COUNT(tests)));
}
