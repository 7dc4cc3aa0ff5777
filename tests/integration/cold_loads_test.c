/* Values on disk, where many values come in: starts, replicas, imports and moves. */
#include "tests/integration/cold.h"
#include "tests/integration/collections.h"
#include "tests/integration/move_load.h"
#include "tests/integration/redis.h"

#define MIB (1024LL * 1024)
/* The log's tail is a mapped file, which would count as resident memory. */
#define PLAIN                                                                                      \
    "--appendonly yes --save \"\" --log-direct no --rdbcompression no --enable-debug-command yes"
#define SMALL PLAIN " --maxmemory 6mb --cold-size-max 1gb"
#define LIMIT_BYTES (6 * MIB)
/* The program, and the buffers of the cold files, the log, the links and a snapshot. */
#define BESIDE_BYTES (64 * MIB)
#define CLUSTER "--cluster-enabled yes --cluster-node-timeout 20000"

/* Ten times the limit. */
static const struct cold_keys many = {.count = 3840, .value_bytes = 16384};
/* More than the limit. */
static const struct cold_keys some = {.count = 2000, .value_bytes = 4096};
#define HASHES 200

/* The server's resident memory has never been far above its limit. */
static void expect_bounded(const struct server *server) {
    if (!server_is_sanitized()) {
        ck_assert_int_lt(cold_memory_bytes(server, "VmHWM"), LIMIT_BYTES + BESIDE_BYTES);
    }
}

/* The first and the last twentieth of the keys have their values. */
static void expect_sample(redisContext *client, struct cold_keys keys) {
    const int count = keys.count;
    keys.count /= 20;
    cold_expect(client, keys);
    keys.first = count - keys.count;
    cold_expect(client, keys);
}

/* Appends to the first keys, and adds a field to each hash. Half of the hashes are packs. */
static void change(redisContext *client, int count, int round) {
    static const char value[100] = "value";
    for (int i = 0; i < count; i++) {
        redisAppendCommand(client, "APPEND key:%d %d", i, round);
    }
    for (int i = 0; i < HASHES; i++) {
        redisAppendCommand(client, "HSET hash:%d field:%d %b", i, round, value,
                           sizeof(value) - (size_t)(i % 2 * 40));
    }
    collections_expect_done(client, count + HASHES);
}

/* Writes the first byte of each value again: an effect that needs the value, and keeps it. */
static void patch(redisContext *client, struct cold_keys keys) {
    keys.value_bytes = 1;
    for (int i = 0; i < keys.count; i++) {
        char *value = cold_value(keys, i);
        redisAppendCommand(client, "SETRANGE %s%d 0 %s", cold_prefix(keys), i, value);
        free(value);
    }
    collections_expect_done(client, keys.count);
}

/* Returns once the replica has applied all writes so far. Reads no cold value. */
static void catch_up(redisContext *primary, redisContext *replica) {
    const struct reply_text mark = client_ask(primary, "INCR mark");
    expect_soon(replica, mark.bytes + 1, "GET mark");
}

/* Kills the server, and starts it with the small limit. Returns a new client. */
static redisContext *restart_small(struct server *server, redisContext *client,
                                   const char *workers) {
    redisFree(client);
    server_kill(server);
    server_restart(server, SMALL, workers, NULL);
    return server_connect(server);
}

static void stop(struct server *server, redisContext *client) {
    redisFree(client);
    server_stop(server);
}

/* ---- starts ---- */

START_TEST(log_and_snapshot_of_ten_times_the_memory_load_within_the_limit) {
    struct server server = server_start(PLAIN, NULL);
    redisContext *client = server_connect(&server);
    cold_fill(client, many);
    EXPECT(client, "+OK", "MULTI"); /* One frame needs all values. */
    patch(client, many);
    freeReplyObject(redisCommand(client, "EXEC"));
    /* Otherwise jemalloc keeps some tens of MiB that this frame has freed, for a few seconds. */
    setenv("MALLOC_CONF", "lg_extent_max_active_fit:64", 1);
    cold_disk_begin()->writes.delay_us = 1000;
    client = restart_small(&server, client, "--workers 1");
    ck_assert_int_gt(info(client, "tarn_cold_hits"), many.count / 2);
    expect_bounded(&server);
    EXPECT(client, "+OK", "SAVE");
    client = restart_small(&server, client, "--workers 3");
    cold_disk_end();
    expect_bounded(&server);
    ck_assert_int_eq(info(client, "tarn_cold_reads"), 0);
    EXPECT(client, "+OK", "DEBUG LOADAOF");
    expect_bounded(&server);
    expect_sample(client, many);
    stop(&server, client);
}
END_TEST

START_TEST(start_reads_ahead_for_the_tail_and_the_log) {
    struct server server = server_start(PLAIN, NULL);
    redisContext *client = server_connect(&server);
    cold_fill(client, some);
    cold_fill(client, (struct cold_keys){.prefix = "small:", .count = 5000, .value_bytes = 100});
    change(client, 0, 0);
    EXPECT(client, "+OK", "CONFIG SET rdb-key-save-delay 50");
    EXPECT_PART(client, "started", "BGSAVE");
    server_sleep_ms(100);
    change(client, some.count, 1);
    EXPECT(client, "+OK", "CONFIG SET rdb-key-save-delay 0");
    expect_info(client, "rdb_bgsave_in_progress", 0);
    change(client, some.count, 2);
    const struct reply_text digest = client_ask(client, "DEBUG DIGEST");

    client = restart_small(&server, client, "--workers 3");
    ck_assert_int_gt(info(client, "tarn_cold_hits"), some.count / 5);
    /* The sweep and compaction may move some values while the reads are under way. */
    ck_assert_int_lt(info(client, "tarn_cold_blocking_reads"), some.count / 20);
    EXPECT(client, digest.bytes, "DEBUG DIGEST");
    EXPECT(client, "+OK", "DEBUG LOADAOF");
    EXPECT(client, "+OK", "DEBUG RELOAD");
    EXPECT(client, digest.bytes, "DEBUG DIGEST");
    stop(&server, client);
}
END_TEST

START_TEST(string_that_is_larger_than_the_memory_goes_to_disk_once) {
    const struct cold_keys keys = {.count = 1, .value_bytes = 2 * LIMIT_BYTES};
    struct server server = server_start(PLAIN, NULL);
    redisContext *client = server_connect(&server);
    cold_fill(client, keys);
    EXPECT(client, "+OK", "SAVE");
    client = restart_small(&server, client, "--workers 1");
    expect_info(client, "tarn_cold_keys", 1);
    /* A stalled machine can cause a few more. Each chunk would cause one. */
    ck_assert_int_lt(info(client, "tarn_cold_spills"), 5);
    cold_expect(client, keys);
    stop(&server, client);
}
END_TEST

START_TEST(start_goes_on_in_memory_if_the_disk_takes_no_more) {
    struct server server = server_start(PLAIN, NULL);
    redisContext *client = server_connect(&server);
    cold_fill(client, some);
    EXPECT(client, "+OK", "SAVE");
    patch(client, some);
    client = restart_small(&server, client, "--cold-size-max 4mb --workers 3");
    EXPECT(client, "+OK", "DEBUG LOADAOF");
    cold_expect(client, some);
    cold_disk_begin()->writes.error = EIO;
    client = restart_small(&server, client, "--workers 1");
    cold_disk_end();
    EXPECT(client, "+OK", "DEBUG LOADAOF");
    cold_expect(client, some);
    stop(&server, client);
}
END_TEST

/* ---- replicas ---- */

START_TEST(full_copy_waits_for_the_disk_of_a_small_replica) {
    struct server large = server_start(PLAIN, "--workers 2", NULL);
    struct cold_disk *disk = cold_disk_begin();
    struct server small = server_start(SMALL, "--workers 3", NULL);
    cold_disk_end();
    redisContext *primary = server_connect(&large);
    redisContext *replica = server_connect(&small);
    cold_fill(primary, many);
    disk->writes.stall = true;
    follow(replica, large.port);
    cold_expect_stalled(&disk->writes, 1);
    server_sleep_ms(300);
    ck_assert(!link_is_up(replica));
    disk->writes.stall = false;
    wait_for_link(replica, true);
    catch_up(primary, replica);
    expect_bounded(&small);
    expect_sample(replica, many);
    stop(&small, replica);
    stop(&large, primary);
}
END_TEST

START_TEST(small_replica_reads_ahead_and_can_take_over) {
    struct server large = server_start(PLAIN, "--workers 2", NULL);
    struct cold_disk *disk = cold_disk_begin();
    struct server small = server_start(SMALL, server_worker_options[_i], NULL);
    cold_disk_end();
    redisContext *primary = server_connect(&large);
    redisContext *replica = server_connect(&small);
    follow(replica, large.port);
    wait_for_link(replica, true);
    expect_info(replica, "rdb_bgsave_in_progress", 0);
    change(primary, 0, 0);
    cold_fill(primary, some);
    catch_up(primary, replica);

    disk->reads.stall = true;
    change(primary, some.count, 1);
    cold_expect_stalled(&disk->reads, 1); /* The first batch may have only one value. */
    EXPECT(replica, ":4", "EXISTS key:0 key:1 key:2 key:3");
    disk->reads.stall = false;
    catch_up(primary, replica);
    server_pause(&small); /* The replica receives SWAPDB and the changes after it together. */
    EXPECT(primary, "+OK", "SWAPDB 0 1");
    EXPECT(primary, "+OK", "SELECT 1");
    change(primary, some.count, 2);
    server_resume(&small);
    EXPECT(primary, "+OK", "SWAPDB 0 1");
    EXPECT(primary, "+OK", "SELECT 0");
    catch_up(primary, replica);
    ck_assert_int_gt(info(replica, "tarn_cold_hits"), some.count / 5);
    /* The sweep and compaction may move some values while the reads are under way. */
    ck_assert_int_lt(info(replica, "tarn_cold_blocking_reads"), some.count / 20);

    change(primary, some.count, 3);
    const struct reply_text digest = client_ask(primary, "DEBUG DIGEST");
    EXPECT(primary, "+OK", "FAILOVER");
    node_expect_soon(&small, "role:master", "INFO replication");
    EXPECT(replica, digest.bytes, "DEBUG DIGEST");
    EXPECT(replica, ":4100", "APPEND key:0 x");
    stop(&large, primary);
    stop(&small, replica);
}
END_TEST

/* ---- data of Redis ---- */

START_TEST(small_replica_follows_a_redis_server) {
    struct redis redis;
    char option[32];
    const int port = server_free_port();
    snprintf(option, sizeof(option), "--port %d", port);
    redis_make_folder(&redis);
    redis_start(&redis, option, "--bind 127.0.0.1 --rdbcompression no --repl-diskless-sync-delay 0",
                NULL);
    cold_fill(redis.client, many);
    struct server small = server_start(SMALL, "--workers 3", NULL);
    redisContext *replica = server_connect(&small);
    follow(replica, port);
    wait_for_link(replica, true);
    ck_assert_int_gt(info(replica, "tarn_cold_keys"), many.count * 4 / 5);
    const struct cold_keys patched = {.count = 500};
    patch(redis.client, patched);
    catch_up(redis.client, replica);
    ck_assert_int_gt(info(replica, "tarn_cold_hits"), patched.count / 2);
    ck_assert_int_lt(info(replica, "tarn_cold_blocking_reads"), patched.count / 10);
    expect_bounded(&small);
    expect_sample(replica, many);
    stop(&small, replica);
    redis_stop(&redis);
    redis_remove_folder(&redis);
}
END_TEST

/* Starts a small server on one file of the redis-server, which gets a new name. */
static void expect_import(const struct redis *redis, const char *const names[2]) {
    struct server server = {.port = server_free_port()};
    char source[2 * UNIT_FOLDER_BYTES];
    char target[2 * UNIT_FOLDER_BYTES];
    unit_folder_make(server.folder);
    snprintf(source, sizeof(source), "%s/%s", redis->folder, names[0]);
    snprintf(target, sizeof(target), "%s/%s", server.folder, names[1]);
    ck_assert_int_eq(rename(source, target), 0);
    cold_disk_begin()->writes.delay_us = 8000; /* The import is faster than this disk. */
    server_restart(&server, SMALL, "--workers 2", NULL);
    cold_disk_end();
    expect_bounded(&server);
    redisContext *client = server_connect(&server);
    expect_sample(client, many);
    unlink(target);
    stop(&server, client);
}

START_TEST(files_of_ten_times_the_memory_are_imported_within_the_limit) {
    struct redis redis;
    redis_make_folder(&redis);
    redis_start(&redis, "--appendonly yes --appendfsync no --auto-aof-rewrite-percentage 0",
                "--rdbcompression no", NULL);
    cold_fill(redis.client, many);
    patch(redis.client, (struct cold_keys){.count = 100});
    redis_expect(&redis, "OK", "SAVE");
    redis_stop(&redis);
    expect_import(&redis, (const char *[]){"dump.rdb", "dump.rdb"});
    expect_import(&redis,
                  (const char *[]){"appendonlydir/appendonly.aof.1.incr.aof", "appendonly.aof"});
    redis_remove_folder(&redis);
}
END_TEST

/* ---- moves ---- */

START_TEST(move_to_a_small_target_drives_no_warm_value_out) {
    const struct cold_keys moved = {.prefix = "{t}", .count = 1000, .value_bytes = 16384};
    const struct cold_keys own = {.prefix = "{b}", .count = 100, .value_bytes = 4096};
    struct server nodes[] = {server_start(PLAIN, CLUSTER, NULL),
                             server_start(SMALL, CLUSTER, "--workers 2 --maxmemory 16mb", NULL)};
    redisContext *source = server_connect(&nodes[0]);
    redisContext *target = server_connect(&nodes[1]);
    nodes_meet(nodes, 2);
    EXPECT(source, "+OK", "CLUSTER ADDSLOTSRANGE 8192 16383");
    EXPECT(target, "+OK", "CLUSTER ADDSLOTSRANGE 0 8191");
    expect_soon(source, ":0", "DEL {t}");
    expect_soon(target, ":0", "DEL {b}");
    char command[64]; /* A node of a cluster needs more memory without any key. */
    snprintf(command, sizeof(command), "CONFIG SET maxmemory %lld",
             info(target, "used_memory") + LIMIT_BYTES);
    EXPECT(target, "+OK", command);
    cold_fill(source, moved);
    cold_fill(target, own);

    EXPECT(source, "+OK", "DEBUG PAUSE-MOVES catching-up");
    const struct reply_text id = move_begin(&nodes[1], MOVE_SLOT " " MOVE_SLOT);
    server_expect_log(&nodes[0], "has stopped migration");
    cold_expect(target, own);
    if (!server_is_sanitized()) {
        ck_assert_int_eq(info(target, "tarn_cold_hits"), 0);
    }
    patch(source, moved);
    EXPECT(source, "+OK", "DEBUG PAUSE-MOVES off");
    move_expect_end(&nodes[1], &id, "completed");
    ck_assert_int_gt(info(target, "tarn_cold_hits"), moved.count / 3);
    /* The sweep and compaction may move some values while the reads are under way. */
    ck_assert_int_lt(info(target, "tarn_cold_blocking_reads"), moved.count / 10);
    cold_expect(target, moved);
    redisFree(source);
    redisFree(target);
    nodes_stop(nodes, 2);
}
END_TEST

int main(void) {
    const TTest *const tests[] = {
        small_replica_reads_ahead_and_can_take_over,
    };
    Suite *suite = server_suite("cold_loads", tests, UNIT_COUNT(tests));
    TCase *once = tcase_create("once");
    tcase_set_timeout(once, UNIT_TIMEOUT_SECONDS);
    tcase_add_test(once, log_and_snapshot_of_ten_times_the_memory_load_within_the_limit);
    tcase_add_test(once, start_reads_ahead_for_the_tail_and_the_log);
    tcase_add_test(once, full_copy_waits_for_the_disk_of_a_small_replica);
    tcase_add_test(once, string_that_is_larger_than_the_memory_goes_to_disk_once);
    tcase_add_test(once, start_goes_on_in_memory_if_the_disk_takes_no_more);
    tcase_add_test(once, small_replica_follows_a_redis_server);
    tcase_add_test(once, files_of_ten_times_the_memory_are_imported_within_the_limit);
    tcase_add_test(once, move_to_a_small_target_drives_no_warm_value_out);
    suite_add_tcase(suite, once);
    return unit_run(suite);
}
