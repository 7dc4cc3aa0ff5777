/* After CLIENT MAINT_NOTIFICATIONS ON, a client is told of moving slots and of failovers. */
#include "tests/integration/nodes.h"
#include "tests/integration/replicas.h"

#define TEXT_BYTES 256
#define ID_DIGITS 40
/* A replica that was silent for a quarter of this time gets no hand-over. */
#define CALM "--cluster-node-timeout 15000"

/* Returns a new RESP3 connection that has asked for the pushes. */
static redisContext *listen_at(const struct server *server, const char *type) {
    char command[TEXT_BYTES];
    redisContext *client = server_connect(server);
    EXPECT_PART(client, "proto :3", "HELLO 3");
    snprintf(command, sizeof(command), "CLIENT MAINT_NOTIFICATIONS ON moving-endpoint-type %s",
             type);
    EXPECT(client, "+OK", command);
    return client;
}

/* Checks that the push is the word, a number, and the rest. Returns the number. */
static long long check_push(const struct reply_text *push, const char *word, const char *rest) {
    const char *colon = strchr(push->bytes, ':');
    long long number = colon == NULL ? 0 : strtoll(colon + 1, NULL, 10);
    char wanted[2 * TEXT_BYTES];
    snprintf(wanted, sizeof(wanted), ">[%s :%lld%s]", word, number, rest);
    ck_assert_str_eq(push->bytes, wanted);
    return number;
}

static long long expect_push(redisContext *client, const char *word, const char *rest) {
    struct reply_text push = client_read(client);
    return check_push(&push, word, rest);
}

/* No push is on its way: it would come before the reply. */
static void expect_no_push(redisContext *client) {
    EXPECT(client, "+PONG", "PING");
}

/* ---- clusters ---- */

/* The first of two nodes owns all slots. */
static void cluster_begin(struct server nodes[2], const char *workers) {
    nodes[0] = server_start("--cluster-enabled yes", CALM, workers, NULL);
    nodes[1] = server_start("--cluster-enabled yes", CALM, workers, NULL);
    nodes_meet(nodes, 2);
    ck_assert_str_eq(node_ask(&nodes[0], "CLUSTER ADDSLOTSRANGE 0 16383").bytes, "+OK");
    barrier_cluster(nodes, 2);
}

/* Sends the words with the node's id behind them. */
static void tell_id(redisContext *client, const char *wanted, const char *words,
                    const struct server *node) {
    char command[TEXT_BYTES];
    snprintf(command, sizeof(command), "%s %.*s", words, ID_DIGITS, node_id(node).bytes);
    EXPECT(client, wanted, command);
}

static long long check_migrated(const struct reply_text *push, const struct server nodes[2],
                                const char *slots) {
    char rest[TEXT_BYTES];
    snprintf(rest, sizeof(rest), " [[127.0.0.1:%d 127.0.0.1:%d %s]]", nodes[0].port, nodes[1].port,
             slots);
    return check_push(push, "SMIGRATED", rest);
}

static long long expect_migrated(redisContext *client, const struct server nodes[2],
                                 const char *slots) {
    struct reply_text push = client_read(client);
    return check_migrated(&push, nodes, slots);
}

/* Each SMIGRATING gets one end, also for a client that comes in the middle of a move. */
static void check_move_that_is_taken_back(const struct server nodes[2], redisContext *admin,
                                          redisContext *listener) {
    tell_id(admin, "+OK", "CLUSTER SETSLOT 5 MIGRATING", &nodes[1]);
    expect_push(listener, "SMIGRATING", " 5");
    tell_id(admin, "+OK", "CLUSTER SETSLOT 6 MIGRATING", &nodes[1]);
    redisContext *late = listen_at(&nodes[0], "external-fqdn");
    expect_push(late, "SMIGRATING", " 5-6");
    EXPECT(admin, "+OK", "CLUSTER SETSLOT 5 STABLE");
    expect_no_push(listener);
    EXPECT(late, "+OK", "CLIENT MAINT_NOTIFICATIONS OFF");
    EXPECT(admin, "+OK", "CLUSTER SETSLOT 6 STABLE");
    expect_push(listener, "MIGRATED", "");
    expect_no_push(late);
    redisFree(late);
}

START_TEST(clients_are_told_of_slots_that_leave) {
    struct server nodes[2];
    cluster_begin(nodes, server_worker_options[_i]);
    redisContext *admin = server_connect(&nodes[0]);
    redisContext *listener = listen_at(&nodes[0], "internal-ip");
    redisContext *at_target = listen_at(&nodes[1], "internal-ip");
    check_move_that_is_taken_back(nodes, admin, listener);

    redisContext *blocked = listen_at(&nodes[0], "internal-ip");
    client_send(blocked, "BLPOP a 0");
    node_expect_soon(&nodes[0], "blocked_clients:1\r\n", "INFO clients");
    tell_id(admin, "+OK", "CLUSTER SETSLOT 7 MIGRATING", &nodes[1]);
    expect_push(listener, "SMIGRATING", " 7");
    tell_id(admin, "+OK", "CLUSTER SETSLOT 7 NODE", &nodes[1]);
    long long first = expect_migrated(listener, nodes, "7");
    expect_push(blocked, "SMIGRATING", " 7");
    expect_push(blocked, "MIGRATED", "");
    redisFree(blocked);

    /* These mostly leave within the gap behind the last push, and are told after it. */
    EXPECT(admin, "+OK", "MULTI");
    tell_id(admin, "+QUEUED", "CLUSTER SETSLOT 10 NODE", &nodes[1]);
    tell_id(admin, "+QUEUED", "CLUSTER SETSLOT 11 NODE", &nodes[1]);
    tell_id(admin, "+QUEUED", "CLUSTER SETSLOT 16383 NODE", &nodes[1]);
    EXPECT(admin, "[+OK +OK +OK]", "EXEC");
    ck_assert_int_gt(expect_migrated(listener, nodes, "10-11,16383"), first);

    tell_id(admin, "+OK", "CLUSTER MIGRATESLOTS SLOTSRANGE 20 20 NODE", &nodes[1]);
    expect_push(listener, "SMIGRATING", " 20");
    expect_migrated(listener, nodes, "20");

    /* An address without a host is of no use to clients. */
    EXPECT(admin, "+OK", "CONFIG SET cluster-preferred-endpoint-type unknown-endpoint");
    tell_id(admin, "+OK", "CLUSTER SETSLOT 8 MIGRATING", &nodes[1]);
    expect_push(listener, "SMIGRATING", " 8");
    tell_id(admin, "+OK", "CLUSTER SETSLOT 8 NODE", &nodes[1]);
    expect_push(listener, "MIGRATED", "");
    expect_no_push(listener);
    expect_no_push(at_target);
    redisFree(at_target);
    redisFree(listener);
    redisFree(admin);
    nodes_stop(nodes, 2);
}
END_TEST

START_TEST(a_primary_that_ends_tells_of_its_successor) {
    struct server nodes[2];
    cluster_begin(nodes, server_worker_options[_i]);
    redisContext *replica = server_connect(&nodes[1]);
    tell_id(replica, "+OK", "CLUSTER REPLICATE", &nodes[0]);
    redisFree(replica);
    server_expect_log(&nodes[0], "In sync with this primary: 1 replicas.");
    redisContext *listener = listen_at(&nodes[0], "internal-ip");
    ck_assert_str_eq(node_ask(&nodes[0], "CONFIG SET shutdown-timeout 120").bytes, "+OK");
    kill(nodes[0].pid, SIGTERM);
    expect_push(listener, "SMIGRATING", " 0-16383");
    /* On a slow machine, an end without slots can come before the map. */
    struct reply_text push = client_read(listener);
    while (strstr(push.bytes, "[SMIGRATED ") == NULL) {
        push = client_read(listener);
    }
    check_migrated(&push, nodes, "0-16383");
    redisFree(listener);
    server_expect_end(&nodes[0]);
    server_stop(&nodes[1]);
}
END_TEST

/* ---- without a cluster ---- */

static void expect_failover(redisContext *client) {
    expect_push(client, "FAILING_OVER", " :15");
    expect_push(client, "FAILED_OVER", "");
}

START_TEST(failover_sends_clients_to_the_new_primary) {
    struct server primary = server_start(server_worker_options[_i], NULL);
    struct server target = server_start(server_worker_options[_i], NULL);
    redisContext *admin = server_connect(&primary);
    redisContext *replica = server_connect(&target);
    follow(replica, primary.port);
    wait_for_link(replica, true);
    EXPECT(admin, "+OK", "SET key 1");
    EXPECT(admin, ":1", "WAIT 1 0");
    redisContext *by_ip = listen_at(&primary, "external-ip");
    redisContext *by_proxy = listen_at(&primary, "none");
    redisContext *selected = listen_at(&primary, "internal-ip");
    EXPECT(selected, "+OK", "SELECT 1");

    server_pause(&target);
    EXPECT(admin, "+OK", "SET key 2");
    EXPECT(admin, "+OK", "FAILOVER");
    EXPECT(admin, "+OK", "FAILOVER ABORT");
    server_resume(&target);
    EXPECT(admin, ":1", "WAIT 1 0");
    EXPECT(admin, "+OK", "FAILOVER");
    for (int i = 0; i < 2; i++) {
        expect_failover(by_ip);
        expect_failover(by_proxy);
        expect_failover(selected);
    }
    char rest[TEXT_BYTES];
    snprintf(rest, sizeof(rest), " :15 127.0.0.1:%d", target.port);
    expect_push(by_ip, "MOVING", rest);
    EXPECT(replica, ":3", "INCR key");
    expect_push(by_proxy, "MOVING", " :15 nil");
    expect_no_push(selected);
    redisFree(selected);
    redisFree(by_proxy);
    redisFree(by_ip);
    redisFree(replica);
    redisFree(admin);
    server_stop(&primary);
    server_stop(&target);
}
END_TEST

START_TEST(wrong_requests_are_refused) {
    struct server server = server_start(server_worker_options[_i], NULL);
    redisContext *client = server_connect(&server);
    EXPECT_PART(client, "require RESP3", "CLIENT MAINT_NOTIFICATIONS ON");
    EXPECT(client, "+OK", "CLIENT MAINT_NOTIFICATIONS OFF");
    EXPECT_PART(client, "proto :3", "HELLO 3");
    EXPECT(client, "-ERR syntax error", "CLIENT MAINT_NOTIFICATIONS YES");
    EXPECT(client, "-ERR syntax error", "CLIENT MAINT_NOTIFICATIONS ON moving-endpoint-type");
    EXPECT(client, "-ERR syntax error", "CLIENT MAINT_NOTIFICATIONS ON type none");
    EXPECT_PART(client, "-ERR moving-endpoint-type must be internal-ip, ",
                "CLIENT MAINT_NOTIFICATIONS ON moving-endpoint-type ip");
    EXPECT(client, "+OK", "client maint_notifications on");
    redisFree(client);
    server_stop(&server);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        clients_are_told_of_slots_that_leave,
        a_primary_that_ends_tells_of_its_successor,
        failover_sends_clients_to_the_new_primary,
        wrong_requests_are_refused,
    };
    return unit_run(server_suite("maintenance", tests, UNIT_COUNT(tests)));
}
