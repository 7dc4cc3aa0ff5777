/* Clients, Sentinel clients and links between nodes have separate budgets. */
#define _GNU_SOURCE 1
#include "node/worker/connection/link_candidate.h"
#include "tests/integration/faces.h"
#include "tests/integration/replicas.h"
#include "tests/integration/tls.h"

#include <sys/resource.h>

#define FULL "-ERR max number of clients reached"
#define DESCRIPTORS 160

/* Checks that a new client gets the error for maxclients in reply to its first command. */
static void expect_full(struct server server, const char *command) {
    redisContext *client = server_connect(&server);
    EXPECT(client, FULL, command);
    redisFree(client);
}

START_TEST(sentinel_clients_have_their_own_limit) {
    struct server node = face_start("--workers 1");
    redisContext *admin = server_connect(&node);
    EXPECT(admin, "+OK", "CONFIG SET maxclients 2 sentinel-maxclients 3");
    redisContext *clients[4];
    for (size_t i = 0; i < UNIT_COUNT(clients); i++) {
        expect_info(admin, "connected_clients", 1 + (long long)i);
        expect_info(admin, "tarn_sentinel_clients", (long long)i);
        clients[i] = i < 3 ? sentinel_connect(&node) : server_connect(&node);
        EXPECT(clients[i], "+PONG", "PING");
    }
    expect_full(sentinel_of(&node), "PING");
    expect_full(standalone_of(&node), "PING");
    for (size_t i = 0; i < UNIT_COUNT(clients); i++) {
        redisFree(clients[i]);
    }
    const struct server sentinel = sentinel_of(&node);
    eventually_part(node_ask(&sentinel, "PING").bytes, "+PONG");
    redisFree(admin);
    server_stop(&node);
}
END_TEST

START_TEST(a_node_at_its_descriptor_limit_accepts_links_among_refused_clients) {
    struct server nodes[2];
    faces_start(nodes, 2, "--workers 2");
    faces_form(nodes, 2, 2);
    redisContext *admin = server_connect(&nodes[1]);
    redisContext *source = server_connect(&nodes[0]);
    redisContext *client = standalone_connect(&nodes[0]);
    const struct reply_text target = node_id(&nodes[1]);
    EXPECT(admin, "+OK", "CONFIG SET requirepass secret");
    EXPECT(source, "+OK", "CONFIG SET masterauth secret");
    const struct rlimit limit = {DESCRIPTORS, DESCRIPTORS};
    ck_assert_int_eq(prlimit(nodes[1].pid, RLIMIT_NOFILE, &limit, NULL), 0);
    redisContext *idle[DESCRIPTORS];
    for (size_t i = 0; i < UNIT_COUNT(idle); i++) {
        idle[i] = server_connect(&nodes[1]);
    }

    EXPECT(client, "+OK", "MSET a 1 b 2");
    EXPECT(source, "+OK",
           tls_format("CLUSTER MIGRATESLOTS SLOTSRANGE 3300 3300 NODE %s", target.bytes).text);
    expect_soon(admin, "2", "GET b");
    EXPECT_NEXT(idle[DESCRIPTORS - 1], FULL);

    EXPECT(admin, "+OK", "CONFIG SET maxclients 1");
    expect_full(nodes[1], "PING");
    EXPECT(source, "+OK", "SET {c}key 1");
    EXPECT(admin, "+OK",
           tls_format("CLUSTER SETSLOT 7365 IMPORTING %s", node_id(&nodes[0]).bytes).text);
    expect_soon(source, "+OK",
                tls_format("MIGRATE 127.0.0.1 %d {c}key 0 60000 AUTH secret", nodes[1].port).text);
    expect_full(nodes[1], "AUTH secret");
    expect_full(nodes[1], "SET REPLCONF 1");
    for (size_t i = 0; i < UNIT_COUNT(idle); i++) {
        redisFree(idle[i]);
    }
    redisFree(admin);
    redisFree(source);
    redisFree(client);
    nodes_stop(nodes, 2);
}
END_TEST

START_TEST(a_full_primary_accepts_a_replica_over_tls) {
    struct certificates all = certificates_make();
    struct tls_server primary = tls_server_start(&all, "--workers 2");
    struct tls_server replica = tls_server_start(&all, "--workers 1 --tls-replication yes");
    redisContext *admin = server_connect(&primary.plain);
    EXPECT(admin, "+OK", "SET a 1");
    EXPECT(admin, "+OK", "CONFIG SET maxclients 1");
    node_ask(&replica.plain, tls_format("REPLICAOF 127.0.0.1 %d", primary.port).text);
    node_expect_soon(&replica.plain, ":1", "EXISTS a");
    tls_expect_part(tls_ask_as("good", &primary, "PING"), FULL);
    redisFree(admin);
    server_stop(&replica.plain);
    server_stop(&primary.plain);
    certificates_remove(&all);
}
END_TEST

/* Asks for a reserved connection, and sends a command before and after the login. */
static redisContext *connect_tool(const struct server *server) {
    static const char requests[] = RESERVED_MARK "DBSIZE\r\nAUTH secret\r\nDBSIZE\r\n";
    server_pause(server); /* so that a slow test cannot miss the deadline */
    redisContext *tool = server_connect(server);
    ck_assert_int_eq(write(tool->fd, requests, strlen(requests)), (ssize_t)strlen(requests));
    server_resume(server);
    return tool;
}

START_TEST(authenticated_tools_get_a_limited_number_of_reserved_connections) {
    struct server server = server_start("--workers 1 --maxclients 100", NULL);
    redisContext *admin = server_connect(&server);
    EXPECT(admin, "+OK", "CONFIG SET maxclients 1 requirepass secret");
    for (int round = 0; round < 2; round++) {
        redisContext *tools[RESERVED_CLIENTS_MAX];
        for (size_t i = 0; i < UNIT_COUNT(tools); i++) {
            tools[i] = connect_tool(&server);
            EXPECT_NEXT(tools[i], "-NOAUTH Authentication required.");
            EXPECT_NEXT(tools[i], "+OK");
            EXPECT_NEXT(tools[i], ":0");
            expect_full(server, "AUTH secret");
        }
        redisContext *surplus = connect_tool(&server);
        expect_closed(surplus);
        redisFree(surplus);
        for (size_t i = 0; i < UNIT_COUNT(tools); i++) {
            EXPECT(tools[i], "+OK", "QUIT");
            redisFree(tools[i]);
        }
    }
    redisFree(admin);
    server_stop(&server);
}
END_TEST

int main(void) {
    const TTest *const tests[] = {
        sentinel_clients_have_their_own_limit,
        authenticated_tools_get_a_limited_number_of_reserved_connections,
        a_node_at_its_descriptor_limit_accepts_links_among_refused_clients,
        a_full_primary_accepts_a_replica_over_tls};
    return unit_run(unit_suite("connection_budgets", tests, UNIT_COUNT(tests)));
}
