/* INFO forwarding: what a front has sent to each node, and what an owner has run for others. Of
 * two shards, the first one has the key "b", and the second one has "a". */
#include "tests/integration/faces.h"

#define CLIENTS 4

/* Expects INFO forwarding of the node to have the part, now or soon. */
static void expect_figure(const struct server *node, const char *part) {
    node_expect_soon(node, part, "INFO forwarding");
}

/* Expects the node's line about `peer` to go on with `rest` behind the address. */
static void expect_peer(const struct server *node, const struct server *peer, const char *rest) {
    char line[256];
    snprintf(line, sizeof(line), ",host=127.0.0.1,port=%d,%s", peer->port, rest);
    expect_figure(node, line);
}

/* Returns the number of a field of INFO forwarding. */
static long figure(const struct server *node, const char *name) {
    const struct reply_text info = node_ask(node, "INFO forwarding");
    const char *line = strstr(info.bytes, name);
    ck_assert_msg(line != NULL, "no %s in %s", name, info.bytes);
    return strtol(line + strlen(name) + 1, NULL, 10);
}

/* Requests for the other shard count once at each end. Those for the front's own shard do not,
 * though a blocking command takes a tunnel there, too. */
static void check_traffic(const struct server *front, const struct server *owner) {
    for (int i = 0; i < CLIENTS; i++) {
        redisContext *client = standalone_connect(front);
        EXPECT(client, "+OK", "SET a 1");
        EXPECT(client, "1", "GET a");
        EXPECT(client, ":1", "RPUSH b x");
        EXPECT_PART(client, "x", "BLPOP b 0");
        EXPECT_PART(client, "CROSSSLOT", "EVAL return 2 a b");
        redisFree(client);
    }
    expect_peer(front, owner, "state=up,requests=8,flights=8,tunnels=0,");
    ck_assert_ptr_null(strstr(node_ask(front, "INFO forwarding").bytes, "peer1"));
    ck_assert_int_eq(figure(front, "tarn_forward_requests"), 2L * CLIENTS);
    ck_assert_int_eq(figure(front, "tarn_forward_cross_shard_errors"), CLIENTS);
    ck_assert_int_eq(figure(front, "tarn_forward_served_requests"), 0);
    ck_assert_int_eq(figure(owner, "tarn_forward_served_requests"), 2L * CLIENTS);
    ck_assert_int_ge(figure(owner, "tarn_forward_served_links"), 1);
    ck_assert_int_gt(figure(front, "tarn_forward_round_trip_usec"), 0);
    ck_assert_int_gt(figure(front, "tarn_forward_received_bytes"), 0);
    ck_assert_int_gt(figure(front, "tarn_forward_sent_bytes"), 0);
}

START_TEST(figures_tell_how_much_went_to_whom_and_what_failed) {
    struct server nodes[2];
    faces_start(nodes, 2, server_worker_options[_i]);
    faces_form(nodes, 2, 2);
    const struct server *front = &nodes[0];
    check_traffic(front, &nodes[1]);
    node_expect_soon(front, "+OK", "CONFIG RESETSTAT");
    expect_peer(front, &nodes[1], "state=up,requests=0,flights=0,");

    redisContext *waiter = standalone_connect(front);
    client_send(waiter, "BLPOP {a}list 0");
    node_expect_soon(front, "blocked_clients:1", "INFO clients");
    expect_figure(front, "tarn_forward_tunnels:1\r\n");
    expect_figure(&nodes[1], "tarn_forward_served_tunnels:1\r\n");
    server_kill(&nodes[1]);
    expect_closed(waiter);
    redisFree(waiter);
    expect_figure(front, "tarn_forward_closed_clients:1\r\n");

    node_expect_soon(front, "+OK", "CONFIG SET cluster-forward-timeout 100");
    redisContext *client = standalone_connect(front);
    EXPECT_PART(client, "CLUSTERDOWN", "GET a");
    ck_assert_int_eq(figure(front, "tarn_forward_timeouts"), 1);
    ck_assert_int_ge(figure(front, "tarn_forward_retries"), 1);
    expect_peer(front, &nodes[1], "state=down,");
    redisFree(client);
    server_remove_folder(nodes[1].folder);
    nodes_stop(nodes, 1);
}
END_TEST

int main(void) {
    const TTest *const tests[] = {figures_tell_how_much_went_to_whom_and_what_failed};
    return unit_run(server_suite("forwarding_figures", tests, UNIT_COUNT(tests)));
}
