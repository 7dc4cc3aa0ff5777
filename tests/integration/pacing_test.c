/* Saves, full syncs and slot migrations under the CPU quota of a mock cgroup. */
#ifndef _GNU_SOURCE
#define _GNU_SOURCE /* nftw */
#endif

#include "tests/integration/barrier.h"
#include "tests/integration/move_load.h"
#include "tests/integration/replicas.h"
#include "tests/unit/mock_groups.h"

#include <sys/wait.h>

#define OPTIONS "--enable-debug-command yes --auto-aof-rewrite-percentage 0"
#define CLUSTER "--cluster-enabled yes --cluster-node-timeout 10000"
/* The work gets a thousandth of a core, so it pauses for the longest time after each slice. */
#define TINY_QUOTA "1000 1000000\n"
#define NO_QUOTA "max 100000\n"
#define KEYS 32000

/* A server in a mock cgroup, and a client that reads from it until it is told to end. */
struct confined {
    char root[UNIT_FOLDER_BYTES];
    struct server server;
    redisContext *client;
    const char *request;
    pthread_t reader;
    atomic_bool is_reading;
};

static void set_quota(const struct confined *node, const char *quota) {
    mock_groups_write(node->root, (struct mock_file){MOCK_V2 "/cpu.max", quota});
}

static void confined_start(struct confined *node, const char *options) {
    *node = (struct confined){.request = "GET b"};
    unit_folder_make(node->root);
    mock_groups_write(node->root, (struct mock_file){MOCK_SELF, "0::/\n"});
    set_quota(node, TINY_QUOTA);
    node->server = server_start(OPTIONS, options, "--control-group-root", node->root, NULL);
    node->client = server_connect(&node->server);
}

static void expect_state(const struct confined *node, const char *state) {
    char field[64];
    snprintf(field, sizeof(field), "tarn_pacing_state:%s\r\n", state);
    eventually_part(client_ask(node->client, "INFO persistence").bytes, field);
}

/* Sends requests until it is told to end, or the server has closed the connection. */
static void *read_main(void *context) {
    struct confined *node = context;
    redisContext *client = server_connect(&node->server);
    while (atomic_load(&node->is_reading) && client->err == 0) {
        freeReplyObject(redisCommand(client, node->request));
        server_sleep_ms(2); /* pacing */
    }
    redisFree(client);
    return NULL;
}

/* Sends the first request itself. Otherwise the state could still be "paced" because of earlier
 * writes, and end before the new thread has connected. */
static void begin_requests(struct confined *node) {
    freeReplyObject(redisCommand(node->client, node->request));
    atomic_store(&node->is_reading, true);
    ck_assert_int_eq(pthread_create(&node->reader, NULL, read_main, node), 0);
    expect_state(node, "paced");
}

static void end_requests(struct confined *node) {
    if (atomic_exchange(&node->is_reading, false)) {
        ck_assert_int_eq(pthread_join(node->reader, NULL), 0);
    }
}

static void confined_stop(struct confined *node) {
    end_requests(node);
    redisFree(node->client);
    server_stop(&node->server);
    mock_groups_remove(node->root);
}

/* Writes keys of 1000 bytes. Their names are the prefix and a number. */
static void write_keys(const struct confined *node, const char *prefix, int first, int count) {
    redisReply *reply =
        redisCommand(node->client, "EVAL %s 1 %s %d %d",
                     "for i = ARGV[1], ARGV[1] + ARGV[2] - 1 do "
                     "redis.call('SET', KEYS[1] .. i, string.rep(redis.sha1hex(i), 25)) end",
                     prefix, first, count);
    ck_assert_int_eq(reply->type, REDIS_REPLY_NIL);
    freeReplyObject(reply);
}

/* Returns once the background work has had to pause. */
static void expect_pauses(const struct confined *node) {
    eventually_int(info(node->client, "tarn_pacing_paused_ms"), >, 0);
}

static void expect_saved(const struct confined *node) {
    expect_info(node->client, "rdb_bgsave_in_progress", 0);
    EXPECT_PART(node->client, "rdb_last_bgsave_status:ok", "INFO persistence");
}

START_TEST(a_save_is_not_paced_for_a_client_that_only_monitors) {
    struct confined node;
    confined_start(&node, "--workers 1");
    write_keys(&node, "", 0, KEYS);
    begin_requests(&node);
    end_requests(&node);
    expect_state(&node, "no-requests");
    EXPECT(node.client, "+Background saving started", "BGSAVE");
    expect_saved(&node);
    ck_assert_int_eq(info(node.client, "tarn_pacing_slices"), 0);
    ck_assert_int_eq(info(node.client, "tarn_pacing_paused_ms"), 0);
    confined_stop(&node);
}
END_TEST

START_TEST(replicated_writes_do_not_make_a_monitoring_client_count) {
    struct confined primary;
    struct confined replica;
    confined_start(&primary, "--workers 1");
    confined_start(&replica, "--workers 1");
    follow(replica.client, primary.server.port);
    wait_for_link(replica.client, true);
    expect_state(&replica, "no-requests");
    for (int i = 0; i < 25; i++) {
        write_keys(&primary, "", i, 1);
        EXPECT_PART(replica.client, "tarn_pacing_state:no-requests", "INFO persistence");
        server_sleep_ms(20); /* pacing */
    }
    confined_stop(&replica);
    confined_stop(&primary);
}
END_TEST

enum { REQUESTS_END, QUOTA_ENDS, WAL_IS_HALF_FULL, SERVER_SHUTS_DOWN, SAVE_CASES };

START_TEST(a_paced_save_completes_when_its_reason_to_wait_ends) {
    struct confined node;
    confined_start(&node, _i % 2 == 0 ? "--workers 1" : "--workers 3");
    write_keys(&node, "", 0, KEYS);
    const struct reply_text digest = client_ask(node.client, "DEBUG DIGEST");
    begin_requests(&node);
    EXPECT(node.client, "+Background saving started", "BGSAVE");
    expect_pauses(&node);
    ck_assert_int_eq(info(node.client, "tarn_pacing_budget_millicores"), 1);
    if (_i == REQUESTS_END) {
        end_requests(&node);
        expect_state(&node, "no-requests");
    } else if (_i == QUOTA_ENDS) {
        set_quota(&node, NO_QUOTA);
        eventually_int(info(node.client, "tarn_pacing_budget_millicores"), >=, 125);
    } else if (_i == WAL_IS_HALF_FULL) {
        EXPECT(node.client, "+OK", "CONFIG SET repl-backlog-size 1gb log-size-max 50mb");
        eventually_int(info(node.client, "rdb_saves"), ==, 1);
    }
    if (_i == SERVER_SHUTS_DOWN) {
        client_send(node.client, "SHUTDOWN SAVE");
        int status = -1;
        ck_assert_int_eq(waitpid(node.server.pid, &status, 0), node.server.pid);
        ck_assert_int_eq(status, 0);
    } else {
        expect_saved(&node);
        server_kill(&node.server);
    }
    end_requests(&node);
    redisFree(node.client);
    ck_assert(server_has(&node.server, "dump.rdb"));
    server_restart(&node.server, OPTIONS, NULL);
    node.client = server_connect(&node.server);
    EXPECT(node.client, digest.bytes, "DEBUG DIGEST");
    confined_stop(&node);
}
END_TEST

START_TEST(the_spool_of_a_wal_in_memory_counts_as_wal) {
    struct confined node;
    confined_start(&node, "--workers 1 --appendonly no --log-size-max 4mb");
    struct server replica = server_start(OPTIONS, NULL);
    redisContext *client = server_connect(&replica);
    follow(client, node.server.port);
    wait_for_link(client, true);
    write_keys(&node, "", 0, KEYS);
    expect_same(node.client, client);
    begin_requests(&node);
    EXPECT_PART(node.client, "rewriting started", "BGREWRITEAOF");
    expect_pauses(&node);
    write_keys(&node, "", 0, 3000);
    const long long slices = info(node.client, "tarn_pacing_slices");
    expect_info(node.client, "aof_rewrite_in_progress", 0);
    ck_assert_int_lt(info(node.client, "tarn_pacing_slices") - slices, 20);
    redisFree(client);
    server_stop(&replica);
    confined_stop(&node);
}
END_TEST

START_TEST(the_progress_of_a_save_only_rises_and_ends_at_its_total) {
    struct confined node;
    confined_start(&node, "--workers 1");
    write_keys(&node, "", 0, KEYS / 8);
    begin_requests(&node);
    EXPECT(node.client, "+Background saving started", "BGSAVE");
    expect_pauses(&node);
    write_keys(&node, "", KEYS, KEYS / 2);
    set_quota(&node, "50000 100000\n");
    long long before = 0;
    for (bool is_running = true; is_running; server_sleep_ms(1) /* pacing */) {
        redisReply *reply = info_read(node.client);
        const long long done = info_field(reply, "current_save_keys_processed");
        is_running = info_field(reply, "rdb_bgsave_in_progress") != 0;
        ck_assert_int_le(done, info_field(reply, "current_save_keys_total"));
        ck_assert_int_ge(done, is_running ? before : 0);
        before = done;
        freeReplyObject(reply);
    }
    confined_stop(&node);
}
END_TEST

START_TEST(writes_to_a_half_saved_slot_do_not_wait_for_the_budget) {
    struct confined node;
    confined_start(&node, "--workers 1");
    write_keys(&node, "{t}", 0, KEYS);
    begin_requests(&node);
    EXPECT(node.client, "+Background saving started", "BGSAVE");
    eventually_int(info(node.client, "current_save_keys_total"), >, 0);
    expect_pauses(&node);
    const long long slices = info(node.client, "tarn_pacing_slices");
    for (int first = 0; first < KEYS; first += 1000) {
        write_keys(&node, "{t}", first, 1000);
    }
    /* The snapshot's thread had to write more than 50 chunks to let these writes pass. */
    ck_assert_int_lt(info(node.client, "tarn_pacing_slices") - slices, 50);
    end_requests(&node);
    expect_saved(&node);
    confined_stop(&node);
}
END_TEST

START_TEST(a_full_sync_is_paced_until_writes_need_the_replica) {
    struct confined node;
    confined_start(&node, "--workers 2");
    struct server replica = server_start(OPTIONS, NULL);
    redisContext *client = server_connect(&replica);
    write_keys(&node, "", 0, KEYS);
    begin_requests(&node);
    follow(client, node.server.port);
    expect_pauses(&node);
    server_pause(&replica);
    EXPECT(node.client, "+OK", "CONFIG SET min-replicas-to-write 1");
    expect_state(&node, "quorum-waits");
    server_resume(&replica);
    wait_for_link(client, true);
    expect_same(node.client, client);
    expect_state(&node, "paced");
    ck_assert_int_eq(info(node.client, "sync_full"), 1);
    redisFree(client);
    server_stop(&replica);
    confined_stop(&node);
}
END_TEST

START_TEST(an_rdb_file_for_a_redis_replica_is_paced_until_its_lag_is_half_the_limit) {
    struct confined node;
    confined_start(&node, "--workers 1");
    freeReplyObject(
        redisCommand(node.client, "CONFIG SET client-output-buffer-limit %s", "replica 4mb 0 0"));
    write_keys(&node, "", 0, KEYS);
    begin_requests(&node);
    redisContext *replica = server_connect(&node.server);
    client_send(replica, "SYNC");
    expect_pauses(&node);
    write_keys(&node, "", 0, 3000);
    expect_state(&node, "receiver-lag");
    char byte = '\n';
    while (byte == '\n') {
        client_receive(replica, &byte, 1);
    }
    ck_assert_int_eq(byte, '$');
    redisFree(replica);
    confined_stop(&node);
}
END_TEST

/* Makes a cluster of two nodes. The first has all slots, and the data. */
static void start_cluster(struct confined *nodes) {
    confined_start(&nodes[0], CLUSTER);
    confined_start(&nodes[1], CLUSTER);
    const struct server servers[] = {nodes[0].server, nodes[1].server};
    nodes_meet(servers, 2);
    EXPECT(nodes[0].client, "+OK", "CLUSTER ADDSLOTSRANGE 0 16383");
    barrier_cluster(servers, 2);
    node_expect_soon(&servers[0], "+OK", "SET {t} 1");
    write_keys(&nodes[0], "{t}", 0, KEYS);
}

START_TEST(a_slot_migration_is_paced_on_either_side) {
    struct confined nodes[2];
    start_cluster(nodes);
    const struct reply_text first = move_begin(&nodes[1].server, "0 0");
    move_expect_end(&nodes[1].server, &first, "completed");
    nodes[1].request = "GET 06S"; /* in slot 0 */
    begin_requests(&nodes[_i]);
    const struct reply_text id = move_begin(&nodes[1].server, MOVE_SLOT " " MOVE_SLOT);
    expect_pauses(&nodes[_i]);
    ck_assert_int_lt(info(nodes[1].client, "used_memory"), 32000000);
    set_quota(&nodes[_i], NO_QUOTA);
    const struct reply_text status = move_expect_end(&nodes[1].server, &id, "completed");
    ck_assert_ptr_nonnull(strstr(status.bytes, "retries :0 "));
    EXPECT(nodes[1].client, ":32001", "CLUSTER COUNTKEYSINSLOT " MOVE_SLOT);
    confined_stop(&nodes[0]);
    confined_stop(&nodes[1]);
}
END_TEST

START_TEST(the_first_replica_of_a_shard_is_synced_without_pacing) {
    struct confined nodes[2];
    start_cluster(nodes);
    begin_requests(&nodes[0]);
    char command[64];
    snprintf(command, sizeof(command), "CLUSTER REPLICATE %.40s", node_id(&nodes[0].server).bytes);
    EXPECT(nodes[1].client, "+OK", command);
    server_expect_log(&nodes[0].server, "In sync with this primary: 1 replicas.");
    /* Only the slices before the first review, which found the replica, can have been paced. */
    ck_assert_int_lt(info(nodes[0].client, "tarn_pacing_slices"), 10);
    expect_state(&nodes[0], "paced");
    confined_stop(&nodes[1]);
    confined_stop(&nodes[0]);
}
END_TEST

int main(void) {
    Suite *suite = suite_create("pacing");
    TCase *tcase = tcase_create("pacing");
    tcase_set_timeout(tcase, UNIT_TIMEOUT_SECONDS);
    tcase_add_test(tcase, a_save_is_not_paced_for_a_client_that_only_monitors);
    tcase_add_test(tcase, replicated_writes_do_not_make_a_monitoring_client_count);
    tcase_add_loop_test(tcase, a_paced_save_completes_when_its_reason_to_wait_ends, 0, SAVE_CASES);
    tcase_add_test(tcase, the_spool_of_a_wal_in_memory_counts_as_wal);
    tcase_add_test(tcase, the_progress_of_a_save_only_rises_and_ends_at_its_total);
    tcase_add_test(tcase, writes_to_a_half_saved_slot_do_not_wait_for_the_budget);
    tcase_add_test(tcase, a_full_sync_is_paced_until_writes_need_the_replica);
    tcase_add_test(tcase, an_rdb_file_for_a_redis_replica_is_paced_until_its_lag_is_half_the_limit);
    tcase_add_loop_test(tcase, a_slot_migration_is_paced_on_either_side, 0, 2);
    tcase_add_test(tcase, the_first_replica_of_a_shard_is_synced_without_pacing);
    suite_add_tcase(suite, tcase);
    return unit_run(suite);
}
