/* What tools see at the standalone port with the default cluster-standalone-scope. The cluster has
 * three shards, with the keys "b", "c" and "a". Node 3 is a replica of the first shard. All checks
 * share the cluster, so their order matters. */
#include "tests/integration/faces.h"
#include "tests/integration/replicas.h"

#include <stdarg.h>

#define NODES 4
#define SHARDS 3
#define PIPELINE 40
#define LARGE_BYTES 3000000

/* Sends a formatted command, and returns its reply. */
__attribute__((format(printf, 2, 3))) static struct reply_text ask(redisContext *client,
                                                                   const char *format, ...) {
    char command[256];
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(command, sizeof(command), format, arguments);
    va_end(arguments);
    return client_ask(client, command);
}

/* Counts the occurrences of a part in a reply. */
static int count_parts(struct reply_text text, const char *part) {
    int count = 0;
    for (const char *at = strstr(text.bytes, part); at != NULL; at = strstr(at + 1, part)) {
        count++;
    }
    return count;
}

/* Waits for a part of INFO, which can be outdated while a node is slow. */
static void expect_info_part(redisContext *client, const char *section, const char *part) {
    eventually_part(ask(client, "INFO %s", section).bytes, part);
}

/* Sends a command PIPELINE times without waiting, and reads the replies. */
static void pipeline(redisContext *client, const char *command) {
    for (int i = 0; i < PIPELINE; i++) {
        redisAppendCommand(client, command, &"abc"[i % SHARDS], (size_t)1);
    }
    for (int i = 0; i < PIPELINE; i++) {
        void *reply = NULL;
        ck_assert_int_eq(redisGetReply(client, &reply), REDIS_OK);
        freeReplyObject(reply);
    }
}

/* Sends requests along every path that a request can take. */
static void run_workload(redisContext *client) {
    static const char *const commands[] = {"MSET a 1 b 2 c 3",
                                           "RENAME a b",
                                           "SET a 1",
                                           "LPOP a",
                                           "DBSIZE",
                                           "SCAN 0",
                                           "WATCH a b",
                                           "MULTI",
                                           "INCR a",
                                           "INCR b",
                                           "ECHO x",
                                           "EXEC",
                                           "MULTI",
                                           "INCR c",
                                           "EXEC",
                                           "EVAL return(redis.call('LPOP',KEYS[1])) 1 a",
                                           "BRPOP {a}x {b}x 0.01",
                                           "EVAL return(1) 2 a b"};
    for (size_t i = 0; i < UNIT_COUNT(commands); i++) {
        client_ask(client, commands[i]);
    }
    pipeline(client, "GET %b");
    pipeline(client, "MGET a b %b");
    pipeline(client, "PUBLISH %b x");
    EXPECT(client, "+OK", "CLIENT RELAXED ON");
    EXPECT(client, ":3", "DEL a b c");
}

/* Each command counts once, whichever nodes receive and run it. */
static void check_counts(const struct server *entry, const struct server *observer) {
    static const char *const lines[] = {"_mset:calls=1,",
                                        "_rename:calls=1,",
                                        "_set:calls=1,",
                                        "_lpop:calls=2,",
                                        "_dbsize:calls=1,",
                                        "_scan:calls=1,",
                                        "_watch:calls=1,",
                                        "_multi:calls=2,",
                                        "_incr:calls=3,",
                                        "_echo:calls=1,",
                                        "_exec:calls=2,",
                                        "_eval:calls=1,",
                                        "_brpop:calls=1,",
                                        "_get:calls=40,",
                                        "_mget:calls=40,",
                                        "_publish:calls=40,",
                                        "_client|relaxed:calls=1,",
                                        "_del:calls=1,",
                                        "_config|resetstat:calls=1,",
                                        "_info:calls="};
    redisContext *client = standalone_connect(entry);
    redisContext *tool = standalone_connect(observer);
    EXPECT(tool, "+OK", "CONFIG RESETSTAT");
    run_workload(client);
    for (size_t i = 0; i < UNIT_COUNT(lines); i++) {
        expect_info_part(tool, "commandstats", lines[i]);
    }
    eventually_int(count_parts(client_ask(tool, "INFO commandstats"), "cmdstat_"), ==,
                   UNIT_COUNT(lines));
    expect_info_part(tool, "errorstats", "CROSSSLOT:count=1\r\nerrorstat_WRONGTYPE:count=2\r");
    expect_info_part(tool, "stats", "keyspace_hits:160\r\nkeyspace_misses:0\r");
    expect_info_part(tool, "latencystats", "latency_percentiles_usec_get:p50=");
    ck_assert_int_eq(count_parts(node_ask(observer, "INFO stats"), "keyspace_hits:160\r"), 0);
    redisFree(client);
    redisFree(tool);
}

/* The slow log has each request once, newest first, and no internal steps. */
static void check_slow_log(const struct server *nodes, redisContext *tool) {
    EXPECT(tool, "+OK", "CONFIG SET slowlog-log-slower-than 0 slow-wait-threshold -1");
    EXPECT(tool, "+OK", "SLOWLOG RESET");
    EXPECT(tool, "+OK", "SET a 1");
    EXPECT(tool, "+OK", "RENAME a c");
    EXPECT(tool, ":1", "DBSIZE");
    EXPECT(tool, ":1", "DEL c");
    redisReply *log = redisCommand(tool, "SLOWLOG GET 4");
    static const char *const names[] = {"DEL", "DBSIZE", "RENAME", "SET"};
    ck_assert_uint_eq(log->elements, UNIT_COUNT(names));
    for (size_t i = 0; i < UNIT_COUNT(names); i++) {
        ck_assert_str_eq(log->element[i]->element[3]->element[0]->str, names[i]);
    }
    freeReplyObject(log);
    EXPECT(tool, ":6", "SLOWLOG LEN");
    for (size_t i = 0; i < SHARDS; i++) { /* Each node's own log has its part. */
        ck_assert_int_eq(count_parts(node_ask(&nodes[i], "SLOWLOG GET 30"), "DBSIZE"), 1);
    }
    EXPECT(tool, "+OK", "CLIENT RELAXED ON");
    EXPECT(tool, "+OK", "SLOWLOG RESET");
    EXPECT(tool, ":0", "EXISTS {a}none {b}none {c}none");
    EXPECT(tool, ":2", "SLOWLOG LEN");
    EXPECT(tool, "+OK", "CLIENT RELAXED OFF");
    EXPECT_PART(tool, "-ERR count should be", "SLOWLOG GET -2");
    EXPECT(tool, "+OK", "CONFIG SET slowlog-log-slower-than -1");
    EXPECT(tool, "+OK", "SLOWLOG RESET");
    EXPECT(tool, ":0", "SLOWLOG LEN");
}

/* LATENCY reports and resets the events of the nodes that have run the commands. */
static void check_latency(const struct server *nodes, redisContext *tool) {
    EXPECT(tool, "+OK", "CONFIG RESETSTAT");
    EXPECT(tool, ":0", "HLEN {a}none");
    EXPECT(tool, ":0", "HLEN {c}none");
    EXPECT_PART(tool, "[hlen [calls :2 histogram_usec [:", "LATENCY HISTOGRAM hlen");
    EXPECT_PART(tool, " :2]]]", "LATENCY HISTOGRAM hlen hlen");
    EXPECT_PART(tool, "-ERR No samples", "LATENCY GRAPH command");
    EXPECT(tool, "+OK", "CONFIG SET latency-monitor-threshold 1");
    node_ask(&nodes[1], "DEBUG SLEEP 0.005");
    EXPECT(tool, "+OK", "CONFIG SET latency-monitor-threshold 0");
    ck_assert_int_eq(count_parts(client_ask(tool, "LATENCY LATEST"), "[command :"), 1);
    EXPECT_PART(tool, "[[:", "LATENCY HISTORY command");
    EXPECT_PART(tool, "command - high", "LATENCY GRAPH command");
    ck_assert_int_eq(count_parts(client_ask(tool, "LATENCY DOCTOR"), "Node 127.0.0.1:"), NODES);
    client_ask(tool, "LATENCY RESET");
    ck_assert_str_eq(node_ask(&nodes[1], "LATENCY LATEST").bytes, "[]");
    EXPECT(tool, "+OK", "MEMORY PURGE");
    ck_assert_int_eq(count_parts(node_ask(&nodes[1], "INFO commandstats"), "memory|purge"), 1);
}

/* The save fields are merged together with the statistics. */
static void check_saves(const struct server *nodes, redisContext *tool) {
    ck_assert_str_eq(node_ask(&nodes[1], "SAVE").bytes, "+OK");
    expect_info_part(tool, "stats persistence", "rdb_saves:1\r");
    expect_info_part(tool, "stats persistence keyspace", "rdb_saves:1\r");
}

/* CLIENT sees the clients of all nodes, and neither tunnels nor replication links. */
static void check_clients(const struct server *nodes, redisContext *tool) {
    redisContext *clients[NODES];
    for (size_t i = 0; i < NODES; i++) {
        clients[i] = standalone_connect(&nodes[i]);
        EXPECT(clients[i], "+OK", "CLIENT SETNAME worker");
    }
    const struct reply_text id = client_ask(clients[1], "CLIENT ID");
    client_send(clients[1], "BLPOP a 0");
    expect_info_part(tool, "clients", "blocked_clients:1\r");
    expect_info_part(tool, "clients", "connected_clients:5\r");
    eventually_int(count_parts(client_ask(tool, "CLIENT LIST"), " addr="), ==, NODES + 1);
    ck_assert_str_eq(ask(tool, "CLIENT UNBLOCK %s ERROR", id.bytes + 1).bytes, ":1");
    ck_assert_int_eq(count_parts(client_read(clients[1]), "-UNBLOCKED"), 1);
    ck_assert_str_eq(ask(tool, "CLIENT KILL ID %s", id.bytes + 1).bytes, ":1");
    ck_assert_str_eq(ask(tool, "CLIENT KILL ID %s", id.bytes + 1).bytes, ":0");
    EXPECT(tool, "-ERR No such client", "CLIENT KILL 127.0.0.1:1");
    EXPECT(tool, ":0", "CLIENT KILL TYPE replica");
    EXPECT(clients[0], ":2", "CLIENT KILL NAME worker");
    EXPECT(clients[0], ":1", "CLIENT KILL NAME worker SKIPME no");
    for (size_t i = 0; i < NODES; i++) {
        expect_closed(clients[i]);
        redisFree(clients[i]);
    }
}

/* A pause holds the writes at every node, and any entry node can end it. */
static void check_pause(const struct server *nodes, redisContext *tool) {
    redisContext *writers[NODES];
    EXPECT(tool, "-ERR timeout is negative", "CLIENT PAUSE -1");
    EXPECT(tool, "+OK", "CLIENT PAUSE 1000000 WRITE");
    for (size_t i = 0; i < NODES; i++) {
        writers[i] = i == 2 ? server_connect(&nodes[i]) : standalone_connect(&nodes[i]);
        client_send(writers[i], "INCR a");
        node_expect_soon(&nodes[i], "blocked_clients:1\r", "INFO clients");
    }
    EXPECT(tool, "nil", "GET a");
    const struct server other = standalone_of(&nodes[3]);
    ck_assert_str_eq(node_ask(&other, "CLIENT UNPAUSE").bytes, "+OK");
    for (size_t i = 0; i < NODES; i++) {
        ck_assert_int_eq(client_read(writers[i]).bytes[0], ':');
        redisFree(writers[i]);
    }
    EXPECT(tool, "+OK", "CLIENT PAUSE 50 ALL");
    EXPECT(tool, "4", "GETDEL a");
}

/* A transaction runs on one node, so it must not report that it has paused or killed all
 * clients. */
static void check_transactions(redisContext *tool) {
    static const char *const commands[] = {"CLIENT PAUSE 1000000", "CLIENT UNPAUSE",
                                           "CLIENT KILL USER default"};
    for (size_t i = 0; i < UNIT_COUNT(commands); i++) {
        EXPECT(tool, "+OK", "MULTI");
        EXPECT(tool, "+QUEUED", commands[i]);
        EXPECT(tool, "+QUEUED", "SET a 1");
        EXPECT_PART(tool, "must run on several nodes", "EXEC");
    }
    EXPECT(tool, "nil", "GET a");
}

/* Returns a field of the reply to INFO without arguments. */
static long long plain_info(redisContext *client, const char *name) {
    redisReply *reply = redisCommand(client, "INFO");
    const long long value = info_field(reply, name);
    freeReplyObject(reply);
    return value;
}

/* Returns how many times a node has run INFO. */
static long long count_infos(const struct server *node) {
    const struct reply_text text = node_ask(node, "INFO commandstats");
    const char *part = "cmdstat_info:calls=";
    const char *at = strstr(text.bytes, part);
    return at == nullptr ? 0 : strtoll(at + strlen(part), nullptr, 10);
}

/* A flood of INFO, as when many clients connect, spares the replicas and still has totals. */
static void check_info_flood(const struct server *nodes, redisContext *tool) {
    constexpr int flood = 200;
    EXPECT(tool, "+OK", "CONFIG RESETSTAT");
    for (int i = 0; i < flood; i++) {
        EXPECT(tool, "nil", "GET a");
        ck_assert_int_eq(plain_info(tool, "tarn_scope_nodes"), NODES);
    }
    eventually_int(plain_info(tool, "keyspace_misses"), ==, flood);
    /* A slow machine may need a longer flood. */
    long long sent = flood;
    for (; count_infos(&nodes[3]) >= sent / 2; sent += flood) {
        for (int i = 0; i < flood; i++) {
            client_ask(tool, "INFO");
        }
    }
    EXPECT(tool, "+OK", "CONFIG RESETSTAT");
    eventually_int(plain_info(tool, "keyspace_misses"), ==, 0);
}

/* SCAN continues into the next shard, but not beyond COUNT. */
static void check_scan(redisContext *tool) {
    EXPECT(tool, "+OK", "MSET a 1 b 2 c 3");
    EXPECT(tool, "[0 [b c a]]", "SCAN 0");
    EXPECT(tool, "[0 [a]]", "SCAN 0 MATCH a TYPE string");
    EXPECT_PART(tool, " [b c]]", "SCAN 0 COUNT 2");
    EXPECT(tool, "-ERR syntax error", "SCAN 0 COUNT 0");
    EXPECT(tool, "-ERR invalid cursor", "SCAN x");
}

/* Returns the number of pushes before the reply to a read that passes through every shard. */
static int count_pushes(redisContext *client) {
    int count = 0;
    client_send(client, "EXISTS a b c");
    while (client_read(client).bytes[0] != ':') {
        count++;
    }
    return count;
}

/* A client that tracks keys on all shards gets one push for each flush. */
static void check_flush(const struct server *entry, redisContext *tool, const char *mode) {
    redisContext *client = standalone_connect(entry);
    client_ask(client, "HELLO 3");
    ck_assert_str_eq(ask(client, "CLIENT TRACKING %s", mode).bytes, "+OK");
    ck_assert_int_eq(count_pushes(client), 0);
    for (int i = 0; i < 2; i++) {
        EXPECT(tool, "+OK", "FLUSHALL");
        ck_assert_int_eq(count_parts(client_read(client), "invalidate"), 1);
        ck_assert_int_eq(count_pushes(client), 0);
    }
    redisFree(client);
}

/* Asks for an RDB file as redis-cli does, as a user who may do nothing else. Returns the length of
 * the file, or 0 for the error that names the alternative. */
static size_t fetch_rdb(const struct server *entry) {
    redisContext *client = standalone_connect(entry);
    char type = '\n';
    char line[256];
    EXPECT(client, "+OK", "AUTH backup x");
    EXPECT_PART(client, "-NOPERM", "CLIENT LIST");
    EXPECT(client, "+OK", "REPLCONF rdb-only 1");
    client_send(client, "SYNC");
    while (type == '\n') {
        client_receive(client, &type, 1);
    }
    client_receive_line(client, line, sizeof(line));
    const size_t length = strtoull(line, NULL, 10);
    if (type == '-') {
        ck_assert_msg(strstr(line, "have keys. Use tarn-cluster backup") != NULL, "%s", line);
    } else {
        char *file = malloc(length);
        client_receive(client, file, length);
        ck_assert_mem_eq(file, "REDIS", 5);
        free(file);
    }
    redisFree(client);
    return length;
}

/* Any node supplies the RDB file of the only shard with keys. */
static void check_rdb(const struct server *nodes, redisContext *tool) {
    EXPECT(tool, "+OK", "ACL SETUSER backup on nopass +sync +replconf");
    EXPECT(tool, "+OK", "CONFIG SET rdbcompression no");
    EXPECT(tool, "+OK", "SELECT 1");
    ask(tool, "SETRANGE b %d x", LARGE_BYTES);
    EXPECT(tool, "+OK", "SELECT 0");
    ck_assert_uint_gt(fetch_rdb(&nodes[2]), LARGE_BYTES);
    ck_assert_uint_gt(fetch_rdb(&nodes[3]), LARGE_BYTES);
    EXPECT(tool, "+OK", "SET b 1");
    ck_assert_uint_eq(fetch_rdb(&nodes[0]), 0);
}

/* Counters keep the share of a node that is frozen or has restarted. */
static void check_missing_node(struct server *nodes, redisContext *tool, const char *options) {
    const struct server entry = standalone_of(&nodes[3]);
    node_ask(&entry, "STRLEN b");
    expect_info_part(tool, "commandstats", "_strlen:calls=1,");
    server_pause(&nodes[3]);
    expect_info_part(tool, "stats", "tarn_scope_nodes_missing:1\r");
    EXPECT_PART(tool, "_strlen:calls=1,", "INFO commandstats");
    /* A failed node keeps its clients and its pause until its process ends. */
    node_expect_soon(&nodes[0], "slave,fail ", "CLUSTER NODES");
    EXPECT_PART(tool, "not acknowledged by", "CLIENT KILL NAME nobody");
    EXPECT_PART(tool, "not acknowledged by", "CLIENT UNPAUSE");
    server_kill(&nodes[3]);
    expect_soon(tool, ":0", "CLIENT KILL NAME nobody");
    EXPECT(tool, "+OK", "CLIENT UNPAUSE");
    node_restart(&nodes[3], options);
    node_ask(&entry, "STRLEN b");
    expect_info_part(tool, "commandstats", "_strlen:calls=2,");
    node_expect_soon(&entry, "_strlen:calls=2,", "INFO commandstats");
    EXPECT(tool, "+OK", "CONFIG SET cluster-standalone-scope node");
    ck_assert_int_eq(count_parts(node_ask(&entry, "INFO stats"), "tarn_scope"), 0);
}

START_TEST(tools_see_one_server) {
    struct server nodes[NODES];
    char options[160];
    snprintf(options, sizeof(options),
             "--cluster-node-timeout 5000 "
             "--enable-debug-command yes %s",
             server_worker_options[_i]);
    faces_start(nodes, NODES, options);
    faces_form(nodes, NODES, SHARDS);
    check_counts(&nodes[0], &nodes[3]);
    check_counts(&nodes[3], &nodes[1]);
    redisContext *tool = standalone_connect(&nodes[0]);
    check_slow_log(nodes, tool);
    check_latency(nodes, tool);
    check_saves(nodes, tool);
    check_clients(nodes, tool);
    check_pause(nodes, tool);
    check_transactions(tool);
    check_info_flood(nodes, tool);
    check_scan(tool);
    check_flush(&nodes[1], tool, "ON");
    check_flush(&nodes[3], tool, "ON BCAST");
    check_rdb(nodes, tool);
    check_missing_node(nodes, tool, options);
    redisFree(tool);
    nodes_stop(nodes, NODES);
}
END_TEST

int main(void) {
    const TTest *const tests[] = {tools_see_one_server};
    return unit_run(server_suite("cluster_scope", tests, UNIT_COUNT(tests)));
}
