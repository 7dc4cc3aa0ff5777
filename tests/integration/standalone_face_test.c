/* At its standalone port every node of a cluster says that it is one standalone primary. */
#include "tests/integration/faces.h"
#include "tests/integration/tls.h"

#include <sysexits.h>

#define NO_CLUSTER "-ERR This instance has cluster support disabled"

/* Checks the four signs by which clients tell a cluster or a replica. */
static void expect_standalone_primary(const struct server *node) {
    redisContext *client = standalone_connect(node);
    EXPECT_PART(client, "mode standalone role master modules", "HELLO");
    EXPECT_PART(client, "redis_mode:standalone\r\n", "INFO server");
    EXPECT_PART(client, tls_format("tcp_port:%d\r\n", node->standalone_port).text, "INFO server");
    EXPECT(client, "# Cluster\r\ncluster_enabled:0\r\n", "INFO cluster");
    EXPECT_PART(client, "# Replication\r\nrole:master\r\nconnected_slaves:", "INFO replication");
    EXPECT_PART(client, "[master :", "ROLE");
    static const char *const cluster_commands[] = {
        "CLUSTER SLOTS", "CLUSTER NODES", "CLUSTER INFO", "CLUSTER KEYSLOT a", "CLUSTER FAILOVER",
        "CLUSTER HELP",  "ASKING",        "READONLY",     "READWRITE",
    };
    for (size_t i = 0; i < UNIT_COUNT(cluster_commands); i++) {
        EXPECT(client, NO_CLUSTER, cluster_commands[i]);
    }
    EXPECT(client, "[cluster-enabled no]", "CONFIG GET cluster-enabled");
    EXPECT(client, "[replicaof ]", "CONFIG GET replicaof");
    EXPECT(client, "[databases 16]", "CONFIG GET databases");
    EXPECT(client, tls_format("[port %d]", node->standalone_port).text, "CONFIG GET port");
    EXPECT_PART(client, "-ERR unknown command 'SENTINEL'", "SENTINEL MASTERS");
    EXPECT_PART(client, "-ERR REPLICAOF not allowed on the standalone port", "REPLICAOF NO ONE");
    EXPECT_PART(client, "-ERR FAILOVER not allowed on the standalone port", "FAILOVER");
    EXPECT_PART(client, "can't be set at a standalone port", "CONFIG SET port 1");
    redisFree(client);
}

/* A transaction and a script see no cluster either, and EXEC does not change the map. Their key is
 * of the first shard, so at the other nodes they are forwarded. */
static void expect_no_cluster_inside(const struct server *node) {
    redisContext *client = standalone_connect(node);
    EXPECT(client, "+OK", "MULTI");
    EXPECT(client, "+QUEUED", "GET b");
    EXPECT(client, "+QUEUED", "CLUSTER DELSLOTS 0");
    EXPECT(client, "+QUEUED", "INFO cluster");
    EXPECT(client, "[nil " NO_CLUSTER " # Cluster\r\ncluster_enabled:0\r\n]", "EXEC");
    node_expect_soon(node, "cluster_slots_assigned:16384", "CLUSTER INFO");
    EXPECT_PART(client, "cluster_enabled:0", "EVAL return(redis.call('info','cluster')) 1 b");
    EXPECT_PART(client, "role:master", "EVAL return(redis.call('info','replication')) 1 b");
    EXPECT_PART(client, "redis_mode:standalone", "EVAL return(redis.call('info','server')) 1 b");
    EXPECT(client, ":1", "EVAL #!lua\tflags=no-cluster\nreturn(1) 1 b");
    redisFree(client);
}

START_TEST(primaries_and_replicas_are_standalone_primaries) {
    struct server nodes[3];
    faces_start(nodes, 3, server_worker_options[_i]);
    faces_form(nodes, 3, 2);
    for (size_t i = 0; i < 3; i++) {
        expect_standalone_primary(&nodes[i]);
        expect_no_cluster_inside(&nodes[i]);
    }
    const struct server part = standalone_of(&nodes[1]);
    node_expect_soon(&part, "has only some of the keys", "SYNC");
    node_expect_soon(&part, "has only some of the keys", "PSYNC ? -1");

    redisContext *own = server_connect(&nodes[2]);
    EXPECT_PART(own, "mode cluster role replica", "HELLO");
    EXPECT_PART(own, "[slave ", "ROLE");
    EXPECT(own, "[cluster-enabled yes]", "CONFIG GET cluster-enabled");
    EXPECT_PART(own, "name=cluster-standalone-port,", "INFO server");
    EXPECT(own, "[nil]", "COMMAND INFO sentinel");
    redisFree(own);
    nodes_stop(nodes, 3);
}
END_TEST

START_TEST(each_node_reports_the_other_members_as_its_replicas) {
    struct server nodes[2];
    faces_start(nodes, 2, server_worker_options[_i]);
    faces_form(nodes, 2, 1);
    for (size_t i = 0; i < 2; i++) {
        const struct server face = standalone_of(&nodes[i]);
        const int other = nodes[1 - i].standalone_port;
        node_expect_soon(
            &face,
            tls_format("connected_slaves:1\r\nslave0:ip=127.0.0.1,port=%d,state=online", other)
                .text,
            "INFO replication");
        node_expect_soon(&face, tls_format(" [[127.0.0.1 %d ", other).text, "ROLE");
    }
    nodes_stop(nodes, 2);
}
END_TEST

START_TEST(the_ports_stay_open_when_the_main_port_or_the_addresses_change) {
    struct server node = face_start(server_worker_options[_i]);
    const int port = server_free_port();
    redisContext *own = server_connect(&node);
    EXPECT(own, "+OK", tls_format("CONFIG SET port %d", port).text);
    EXPECT(own, "+OK", "CONFIG SET bind 127.0.0.1");
    EXPECT_PART(own, "-ERR", tls_format("CONFIG SET port %d", node.standalone_port).text);
    EXPECT_PART(own, "immutable", "CONFIG SET sentinel-port 0");
    redisFree(own);
    const struct server standalone = standalone_of(&node);
    const struct server sentinel = sentinel_of(&node);
    node_expect_soon(&standalone, "mode standalone", "HELLO");
    node_expect_soon(&sentinel, "mode sentinel", "HELLO");
    server_stop(&node);
}
END_TEST

/* A start with these options ends with the exit code for a wrong configuration. */
static void expect_refused(const char *options, const char *reason) {
    struct server server = {.port = server_free_port()};
    int status = 0;
    unit_folder_make(server.folder);
    server_launch_in_place(&server, options, NULL);
    ck_assert_int_eq(waitpid(server.pid, &status, 0), server.pid);
    ck_assert_msg(WIFEXITED(status) && WEXITSTATUS(status) == EX_CONFIG, "%s: %x", options,
                  (unsigned)status);
    server_expect_log(&server, reason);
    server_remove_folder(server.folder);
}

START_TEST(ports_that_cannot_work_are_refused_at_the_start) {
    expect_refused("--cluster-standalone-port 1", "cluster-standalone-port needs cluster-enabled");
    expect_refused("--cluster-enabled yes --cluster-standalone-port 1 --sentinel-port 1",
                   "sentinel-port: port 1 is already used by cluster-standalone-port");
    expect_refused("--cluster-enabled yes --cluster-standalone-port 1 --cluster-port 1",
                   "cluster-standalone-port: port 1 is already used by cluster-port");
    expect_refused("--cluster-enabled yes --cluster-standalone-tls-port 1",
                   "cluster-standalone-tls-port needs tls-cert-file");
    expect_refused("--cluster-enabled yes --sentinel-port 1",
                   "sentinel-port needs cluster-standalone-port");
}
END_TEST

/* A load balancer sends clients to a node as soon as its port is open, and many begin with PING.
 * With key-load-delay, the import of an RDB file lasts longer than the test. */
START_TEST(a_node_that_loads_answers_ping_at_the_standalone_port) {
    struct server source = server_start("--workers 1", NULL);
    node_expect_soon(&source, "+OK", "SET key 1");
    node_expect_soon(&source, "+OK", "SAVE");
    struct server node = {.port = server_free_port(), .standalone_port = server_free_port()};
    unit_folder_make(node.folder);
    ck_assert_int_eq(rename(tls_format("%s/dump.rdb", source.folder).text,
                            tls_format("%s/dump.rdb", node.folder).text),
                     0);
    server_stop(&source);
    server_launch_in_place(&node, server_worker_options[_i],
                           "--cluster-enabled yes --key-load-delay 2000000000", NULL);
    const struct server face = standalone_of(&node);
    redisFree(server_connect_soon(&face));
    ck_assert_str_eq(node_ask(&face, "PING").bytes, "+PONG");
    node_expect_soon(&node, "-LOADING", "PING");
    server_kill(&node);
    server_remove_folder(node.folder);
}
END_TEST

int main(void) {
    const TTest *const tests[] = {
        primaries_and_replicas_are_standalone_primaries,
        each_node_reports_the_other_members_as_its_replicas,
        the_ports_stay_open_when_the_main_port_or_the_addresses_change,
        ports_that_cannot_work_are_refused_at_the_start,
        a_node_that_loads_answers_ping_at_the_standalone_port,
    };
    return unit_run(server_suite("standalone_face", tests, UNIT_COUNT(tests)));
}
