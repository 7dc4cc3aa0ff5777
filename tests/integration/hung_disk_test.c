/* A node whose disk hangs is not ready, stops no writes, and recovers with its disk. A slow disk
 * causes no failover. With --all, the program runs the cases that CI has no time for. */
#include "core/cluster/member/formats/member_file.h"
#include "tests/integration/cold.h"
#include "tests/integration/faces.h"
#include "tests/integration/injection.h"

/* Nodes 0, 2 and 4 form the shard of key "b". Nodes 1 and 3 form the shard of key "a". */
#define NODES 5
#define PRIMARY 0
#define ENTRY 1
#define REPLICA 2
#define CROSS_SHARD_WRITE "MSET a 1 b 1"

#define ALWAYS "--appendfsync always"
#define TIERED "--maxmemory 16mb --cold-size-max 1gb"
#define EVERY_KIND INJECTION_KINDS

struct hang {
    size_t victim;
    const char *options;
    enum injection_kind kind;
    const char *path_part; /* NULL: all files, including the server log */
    const char *trigger;   /* a command that makes the victim meet the hang; NULL: any write does */
};

#define WRITE_MEGABYTES(count)                                                                     \
    "EVAL for\ti=1," #count "\tdo\tredis.call('SET','{b}'..i,('x'):rep(2^20))end 1 b"

#define HANGS_IN_CI 2
static const struct hang hangs[] = {
    {PRIMARY, ALWAYS, INJECTION_SYNC, NULL, NULL},
    {REPLICA, "--workers 3", EVERY_KIND, NULL, NULL},
    {PRIMARY, "--workers 3", EVERY_KIND, NULL, NULL},
    {PRIMARY, "--appendfsync no", INJECTION_WRITE, "/log/", NULL},
    {PRIMARY, ALWAYS, INJECTION_SYNC, "/log/", NULL},
    {REPLICA, ALWAYS, INJECTION_SYNC, "/log/", NULL},
    {PRIMARY, "--appendfsync everysec", INJECTION_SYNC, NULL, NULL},
    {PRIMARY, "--appendfsync no", INJECTION_SYNC, "/log/", WRITE_MEGABYTES(70)},
    {PRIMARY, "", INJECTION_READ, "/log/", NULL},
    {PRIMARY, "--log-segment-size 1mb", INJECTION_DIRECTORY, "/log/", WRITE_MEGABYTES(2)},
    {PRIMARY, "", INJECTION_LOOKUP, NULL, NULL},
    {PRIMARY, "", INJECTION_WRITE, "temp-", "BGSAVE"},
    {PRIMARY, "", EVERY_KIND, "/cluster/", "CONFIG SET cluster-announce-human-nodename new"},
    {REPLICA, "", EVERY_KIND, "/cluster/", "CONFIG SET cluster-announce-human-nodename new"},
    {PRIMARY, TIERED, INJECTION_WRITE, ".cold", WRITE_MEGABYTES(20)},
    {PRIMARY, TIERED, INJECTION_READ, ".cold",
     "EVAL for\ti=0,399\tdo\tredis.call('GET','{b}'..i)end 1 b"},
};

/* Opens the server's HTTP port, and returns its number. */
static int open_health_port(const struct server *server) {
    char command[64];
    const int port = server_free_port();
    snprintf(command, sizeof(command), "CONFIG SET metrics-port %d", port);
    ck_assert_str_eq(node_ask(server, command).bytes, "+OK");
    return port;
}

/* Returns the beginning of the HTTP response for a path. */
static struct reply_text fetch(int port, const char *path) {
    char request[128];
    snprintf(request, sizeof(request), "GET %s HTTP/1.0\r\nHost: localhost\r\n\r\n", path);
    struct reply_text text = {.length = 0};
    redisContext *link = redisConnect("127.0.0.1", port);
    ck_assert_int_eq(link->err, 0);
    ck_assert_int_gt(send(link->fd, request, strlen(request), MSG_NOSIGNAL), 0);
    ck_assert_int_gt(recv(link->fd, text.bytes, sizeof(text.bytes) - 1, MSG_WAITALL), 0);
    redisFree(link);
    return text;
}

/* Returns the whole HTTP response of the readiness check. */
static struct reply_text readiness(int port) {
    return fetch(port, "/health/ready");
}

/* Tries one cross-shard write, as a client with a timeout would. */
static bool try_write(const struct server *nodes) {
    redisContext *client = standalone_connect(&nodes[ENTRY]);
    redisSetTimeout(client, (struct timeval){.tv_sec = 2});
    redisReply *reply = redisCommand(client, CROSS_SHARD_WRITE);
    const bool is_written = reply != NULL && reply->type == REDIS_REPLY_STATUS;
    freeReplyObject(reply);
    redisFree(client);
    return is_written;
}

/* Starts both shards with write-quorum 2. */
static void cluster_begin(struct server *nodes, const char *options) {
    char all[160];
    snprintf(all, sizeof(all), "--appendonly yes --write-quorum 2 %s", options);
    injection_begin();
    faces_start(nodes, NODES, all);
    faces_form(nodes, NODES, 2);
    eventually(try_write(nodes));
    barrier_cluster(nodes, NODES);
}

/* Stalls the operations that the case names. */
static void hang_begin(const struct server *victim, const struct hang *hang) {
    struct injection *faults = injection_of(victim);
    faults->includes_server_log = hang->path_part == NULL;
    snprintf(faults->path_part, sizeof(faults->path_part), "%s",
             hang->path_part == NULL ? "" : hang->path_part);
    for (enum injection_kind kind = 0; kind < INJECTION_KINDS; kind++) {
        faults->calls[kind].stall = hang->kind == kind || hang->kind == EVERY_KIND;
    }
}

START_TEST(a_node_whose_disk_hangs_stops_no_writes_and_recovers) {
    const struct hang *hang = &hangs[_i];
    struct server nodes[NODES];
    cluster_begin(nodes, hang->options);
    const struct server *victim = &nodes[hang->victim];
    const int port = open_health_port(victim);
    redisContext *client = server_connect(victim);
    if (hang->kind == INJECTION_READ && hang->trigger != NULL) {
        cold_fill(client, (struct cold_keys){.prefix = "{b}", .count = 400, .value_bytes = 65536});
    }
    char demoted[64];
    snprintf(demoted, sizeof(demoted), "slave %.40s", node_id(victim).bytes);

    hang_begin(victim, hang);
    if (hang->trigger != NULL) {
        client_send(client, hang->trigger);
    }
    for (struct patience patience = PATIENCE_WITH(.interval_ms = 100);
         strstr(readiness(port).bytes, "The disk is not responding.") == NULL;) {
        try_write(nodes);
        patience_wait(&patience, "the node stays ready");
    }
    eventually_text(node_ask(&nodes[ENTRY], "CLUSTER NODES").bytes, TEXT_LACKS, demoted);
    eventually(try_write(nodes));
    node_expect_soon(&nodes[ENTRY], "disk_fails=1", "INFO cluster");

    injection_heal_disk(victim);
    eventually_part(readiness(port).bytes, "The node is a replica in sync.");
    eventually(try_write(nodes));
    redisFree(client);
    nodes_stop(nodes, NODES);
}
END_TEST

START_TEST(a_slow_disk_causes_no_failover) {
    struct server nodes[NODES];
    cluster_begin(nodes, ALWAYS);
    struct injection *faults = injection_of(&nodes[PRIMARY]);
    faults->calls[INJECTION_SYNC].delay_us = 1500000;
    faults->calls[INJECTION_LOOKUP].delay_us = 1000000;
    ck_assert_str_eq(
        node_ask(&nodes[ENTRY], "CONFIG SET cluster-announce-human-nodename new").bytes, "+OK");
    for (int i = 0; i < 4; i++) {
        ck_assert_str_eq(node_ask(&nodes[PRIMARY], "SET b 2").bytes, "+OK");
    }
    injection_heal_disk(&nodes[PRIMARY]);
    nodes_stop(nodes, NODES);
}
END_TEST

/* Replaces the member file with another valid version, as the node does in an election. */
static void rewrite_member_file(const struct server *server) {
    char path[UNIT_FOLDER_BYTES + sizeof("/cluster")];
    snprintf(path, sizeof(path), "%s/cluster", server->folder);
    struct disk disk;
    struct member_file file = MEMBER_FILE_EMPTY;
    ck_assert_int_eq(disk_open(&disk, path), 0);
    ck_assert_int_eq(member_file_load(&disk, &file), 0);
    file.promise_ms++;
    ck_assert_int_eq(member_file_save(&disk, &file), 0);
    member_file_free(&file);
    disk_close(&disk);
}

START_TEST(a_slow_check_of_a_rewritten_member_file_causes_no_failover) {
    struct server nodes[NODES];
    cluster_begin(nodes, "");
    struct injection *faults = injection_of(&nodes[PRIMARY]);
    snprintf(faults->path_part, sizeof(faults->path_part), MEMBER_FILE_NAME);
    faults->calls[INJECTION_LOOKUP].delay_us = 1500000;
    rewrite_member_file(&nodes[PRIMARY]);
    /* A check of a changed file takes up to five lookups. */
    eventually_int(faults->calls[INJECTION_LOOKUP].count, >, 5);
    injection_heal_disk(&nodes[PRIMARY]);
    ck_assert_str_eq(node_ask(&nodes[PRIMARY], "SET b 2").bytes, "+OK");
    nodes_stop(nodes, NODES);
}
END_TEST

/* Each shard is slow in turn, because either may be the deciding one. */
START_TEST(a_cross_shard_write_survives_syncs_that_outlast_its_slot_locks) {
    struct server nodes[2];
    injection_begin();
    faces_start(nodes, 2, ALWAYS);
    faces_form(nodes, 2, 2);
    eventually(try_write(nodes));
    const struct server entry = standalone_of(&nodes[ENTRY]);
    for (size_t i = 0; i < 2; i++) {
        injection_of(&nodes[i])->calls[INJECTION_SYNC].delay_us = 2400000;
        ck_assert_str_eq(node_ask(&entry, CROSS_SHARD_WRITE).bytes, "+OK");
        injection_heal_disk(&nodes[i]);
    }
    nodes_stop(nodes, 2);
}
END_TEST

START_TEST(a_replaced_primary_releases_the_clients_that_wait_for_its_disk) {
    struct server nodes[NODES];
    cluster_begin(nodes, ALWAYS " --write-quorum 1");
    injection_of(&nodes[PRIMARY])->calls[INJECTION_SYNC].stall = true;
    redisContext *client = server_connect(&nodes[PRIMARY]);
    EXPECT_PART(client, "the outcome is unknown", "SET b 2");
    redisFree(client);
    injection_heal_disk(&nodes[PRIMARY]);
    nodes_stop(nodes, NODES);
}
END_TEST

/* Checks that a new client can monitor a node whose WAL hangs, and can read an unchanged slot. */
static void expect_monitoring(const struct server *server) {
    redisContext *client = server_connect(server);
    EXPECT_PART(client, "proto", "HELLO 2");
    EXPECT(client, "+OK", "CLIENT SETINFO lib-name probe");
    EXPECT(client, "+OK", "SELECT 0");
    EXPECT_PART(client, "# Server", "INFO everything");
    EXPECT(client, "1", "GET a");
    redisFree(client);
}

/* The primary hangs in a sync, and the replica in a write. The second case has a quorum. */
START_TEST(info_and_logins_are_answered_while_the_wal_hangs) {
    injection_begin();
    const char *workers = _i == 0 ? "--workers 1" : "--workers 3";
    struct server primary = server_start("--appendonly yes", ALWAYS, workers, NULL);
    struct server replica = server_start("--appendonly yes", ALWAYS, workers, NULL);
    char follow[64];
    snprintf(follow, sizeof(follow), "REPLICAOF 127.0.0.1 %d", primary.port);
    ck_assert_str_eq(node_ask(&replica, follow).bytes, "+OK");
    node_expect_soon(&replica, "master_link_status:up", "INFO replication");
    redisContext *writer = server_connect(&primary);
    EXPECT(writer, "+OK", "SET a 1");
    client_ask(writer, "WAITAOF 1 1 0");
    if (_i == 1) {
        EXPECT(writer, "+OK", "CONFIG SET write-quorum 2");
    }

    hang_begin(&primary, &(struct hang){.kind = INJECTION_SYNC, .path_part = "/log/"});
    hang_begin(&replica, &(struct hang){.kind = INJECTION_WRITE, .path_part = "/log/"});
    client_send(writer, "SET b 2");
    eventually_int(injection_of(&replica)->calls[INJECTION_WRITE].waiting, >=, 1);
    expect_monitoring(&replica);
    expect_monitoring(&primary);

    /* A promotion waits for the unfinished write, and keeps it. */
    redisContext *admin = server_connect(&replica);
    client_send(admin, "REPLICAOF NO ONE");
    injection_heal_disk(&primary);
    node_expect_soon(&primary, "+PONG", "PING");
    injection_heal_disk(&replica);
    node_expect_soon(&replica, "role:master", "INFO replication");
    ck_assert_str_eq(node_ask(&replica, "GET b").bytes, "2");
    redisFree(admin);
    redisFree(writer);
    server_stop(&replica);
    server_stop(&primary);
}
END_TEST

START_TEST(a_hung_server_log_blocks_no_request) {
    injection_begin();
    struct server server = server_start("--enable-debug-command yes", NULL);
    struct injection *faults = injection_of(&server);
    snprintf(faults->path_part, sizeof(faults->path_part), "server.log");
    faults->includes_server_log = true;
    injection_hang_disk(&server);
    /* More lines than the logger's queue holds. */
    for (int i = 0; i < 300; i++) {
        ck_assert_str_eq(node_ask(&server, "DEBUG LOG line").bytes, "+OK");
    }
    injection_heal_disk(&server);
    server_expect_log(&server, "server log lines because");
    server_stop(&server);
}
END_TEST

START_TEST(a_hung_lookup_of_the_snapshot_blocks_no_http_request) {
    injection_begin();
    struct server server = server_start(NULL);
    const int port = open_health_port(&server);
    struct injection *faults = injection_of(&server);
    snprintf(faults->path_part, sizeof(faults->path_part), "dump.snapshot");
    faults->calls[INJECTION_LOOKUP].stall = true;
    eventually(strstr(fetch(port, "/data").bytes, " 200 ") != NULL &&
               faults->calls[INJECTION_LOOKUP].waiting > 0);
    ck_assert_ptr_nonnull(strstr(readiness(port).bytes, "HTTP/1."));
    injection_heal_disk(&server);
    server_stop(&server);
}
END_TEST

int main(int count, char **arguments) {
    Suite *suite = suite_create("hung_disk");
    TCase *tcase = tcase_create("hung_disk");
    tcase_set_timeout(tcase, UNIT_TIMEOUT_SECONDS);
    if (count > 1 && strcmp(arguments[1], "--all") == 0) {
        tcase_add_loop_test(tcase, a_node_whose_disk_hangs_stops_no_writes_and_recovers,
                            HANGS_IN_CI, (int)UNIT_COUNT(hangs));
        tcase_add_test(tcase, a_slow_disk_causes_no_failover);
        tcase_add_test(tcase, a_slow_check_of_a_rewritten_member_file_causes_no_failover);
        tcase_add_test(tcase, a_cross_shard_write_survives_syncs_that_outlast_its_slot_locks);
        tcase_add_test(tcase, a_replaced_primary_releases_the_clients_that_wait_for_its_disk);
    } else {
        tcase_add_loop_test(tcase, a_node_whose_disk_hangs_stops_no_writes_and_recovers, 0,
                            HANGS_IN_CI);
        tcase_add_loop_test(tcase, info_and_logins_are_answered_while_the_wal_hangs, 0, 2);
        tcase_add_test(tcase, a_hung_server_log_blocks_no_request);
        tcase_add_test(tcase, a_hung_lookup_of_the_snapshot_blocks_no_http_request);
    }
    suite_add_tcase(suite, tcase);
    return unit_run(suite);
}
