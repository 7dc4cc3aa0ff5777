/* Values on disk: snapshots, replicas, moves, MIGRATE and undo read all values out. No worker waits
 * for the disk, and no value is warmed. */
#include "tests/integration/cold.h"
#include "tests/integration/nodes.h"
#include "tests/integration/undo_jobs.h"

#include <sysexits.h>

#define PLAIN "--workers 2 --appendonly yes --enable-debug-command yes --rdbcompression no"
#define COLD PLAIN " --cold-size-max 1gb"
#define COLLECTIONS 4
#define DIGESTS "DEBUG DIGEST-VALUE {c}pack {c}set {c}list {c}json"

static const struct cold_keys strings = {.count = 3000, .value_bytes = 4000};
static const struct cold_keys long_strings = {.prefix = "long:", .count = 2, .value_bytes = 600001};
static const char *const collections[COLLECTIONS] = {"{c}pack", "{c}set", "{c}list", "{c}json"};

struct source {
    struct server server;
    redisContext *client;
    struct cold_disk *disk;
    struct reply_text digest; /* of the collections while they were warm */
};

/* Leaves room for a third of the data. A sanitized server gets no limit, because its allocator
 * cannot tell the server's own memory from data. */
static void limit_memory(const struct server *server) {
    redisContext *client = server_connect(server);
    char command[64];
    /* An empty node of a cluster takes 7 MB more than a single server. */
    const int megabytes = info(client, "cluster_enabled") == 1 ? 14 : 6;
    snprintf(command, sizeof(command), "CONFIG SET maxmemory %dmb",
             server_is_sanitized() ? 0 : megabytes);
    EXPECT(client, "+OK", command);
    redisFree(client);
}

/* Writes values of each form, and lowers maxmemory until nearly all of them are cold. */
static void fill(struct source *source) {
    static const char script[] = "local rows = {} "
                                 "for i = 1, 600 do "
                                 "  redis.call('HSET', KEYS[1], 'field' .. i % 50, i) "
                                 "  redis.call('SADD', KEYS[2], 'member' .. i) "
                                 "  redis.call('RPUSH', KEYS[3], string.rep(i, 60)) "
                                 "  rows[i] = string.rep(i, 300) "
                                 "end "
                                 "return redis.call('JSON.SET', KEYS[4], '$', cjson.encode(rows))";
    redisContext *client = source->client;
    expect_soon(client, "+OK", "JSON.SET {c}json $ 1"); /* A cluster first agrees on JSON. */
    redisReply *reply = redisCommand(client, "EVAL %s 4 %s %s %s %s", script, collections[0],
                                     collections[1], collections[2], collections[3]);
    ck_assert_str_eq(reply->str, "OK");
    freeReplyObject(reply);
    EXPECT(client, ":1", "EXPIRE {c}pack 100000");
    cold_fill(client, long_strings);
    cold_fill(client, strings);
    source->digest = client_ask(client, DIGESTS);
    EXPECT(client, "+OK", "CONFIG SET maxmemory 1");
    eventually_int(info(client, "tarn_cold_keys"), >=, strings.count * 9 / 10);
    limit_memory(&source->server);
}

/* Starts a server with cold values. A node of a cluster has all slots. */
static struct source source_start(bool is_node) {
    struct source source = {.disk = cold_disk_begin()};
    source.server = is_node ? node_start(COLD) : server_start(COLD, NULL);
    cold_disk_end();
    if (is_node) {
        node_expect_soon(&source.server, "+OK", "CLUSTER ADDSLOTSRANGE 0 16383");
        node_expect_soon(&source.server, "cluster_state:ok", "CLUSTER INFO");
    }
    source.client = server_connect(&source.server);
    fill(&source);
    return source;
}

static void source_stop(struct source *source) {
    redisFree(source->client);
    server_kill(&source->server);
    server_remove_folder(source->server.folder);
}

/* All workers answer while the disk is stalled. Lets the disk go on. */
static void expect_service(struct source *source) {
    cold_expect_stalled(&source->disk->reads, 1);
    ck_assert_str_eq(node_ask(&source->server, "KEYS long:1").bytes, "[long:1]");
    source->disk->reads.stall = false;
}

/* No value was warmed, and no worker has read the disk. */
static void expect_gentle_reads(const struct source *source) {
    ck_assert_int_eq(info(source->client, "tarn_cold_hits"), 0);
    ck_assert_int_eq(info(source->client, "tarn_cold_blocking_reads"), 0);
}

/* The server has exactly the keys and values that fill() has written. */
static void expect_data(const struct server *server, const struct source *source) {
    redisContext *client = server_connect(server);
    EXPECT(client, ":3006", "DBSIZE");
    EXPECT(client, source->digest.bytes, DIGESTS);
    cold_expect(client, strings);
    cold_expect(client, long_strings);
    redisFree(client);
}

START_TEST(snapshot_and_rdb_file_have_the_cold_values) {
    struct source source = source_start(false);
    source.disk->reads.stall = true;
    EXPECT_PART(source.client, "+Background", "BGSAVE");
    expect_service(&source);
    expect_info(source.client, "rdb_bgsave_in_progress", 0);
    expect_gentle_reads(&source);
    ck_assert_int_lt(info(source.client, "tarn_cold_reads"), strings.count / 4);
    server_kill(&source.server);
    server_restart(&source.server, PLAIN, NULL);
    expect_data(&source.server, &source);

    char paths[2][2 * UNIT_FOLDER_BYTES];
    struct server other = server_start("--appendonly no", NULL);
    server_kill(&other);
    snprintf(paths[0], sizeof(paths[0]), "%s/dump.rdb", source.server.folder);
    snprintf(paths[1], sizeof(paths[1]), "%s/dump.rdb", other.folder);
    ck_assert_int_eq(rename(paths[0], paths[1]), 0);
    server_restart(&other, PLAIN, "--appendonly no", NULL);
    expect_data(&other, &source);
    server_stop(&other);
    source_stop(&source);
}
END_TEST

START_TEST(snapshot_leaves_warm_values_in_memory) {
    struct source source = source_start(false);
    const struct cold_keys warm = {.prefix = "warm:", .count = 500, .value_bytes = 4000};
    cold_fill(source.client, warm);
    const long long spills = info(source.client, "tarn_cold_spills");
    EXPECT(source.client, "+OK", "SAVE");
    /* The allocator's caches grow a little. */
    ck_assert_int_lt(info(source.client, "tarn_cold_spills"), spills + warm.count / 2);
    cold_expect(source.client, warm);
    source_stop(&source);
}
END_TEST

START_TEST(replica_gets_the_cold_values_and_has_equal_slot_digests) {
    struct source source = source_start(false);
    struct server server = server_start(PLAIN, NULL);
    redisContext *replica = server_connect(&server);
    source.disk->reads.stall = true;
    follow(replica, source.server.port);
    expect_service(&source);
    wait_for_link(replica, true);
    expect_data(&server, &source);
    EXPECT(source.client, "+OK", "CONFIG SET digest-check-period 1");
    eventually_int(info(source.client, "tarn_digests_compared"), >=, 500);
    ck_assert_int_eq(info(source.client, "tarn_digest_differences"), 0);
    expect_gentle_reads(&source);
    expect_same(source.client, replica);
    redisFree(replica);
    server_stop(&server);
    source_stop(&source);
}
END_TEST

START_TEST(move_carries_the_cold_values) {
    struct source source = source_start(true);
    struct server nodes[] = {source.server, node_start(COLD)};
    limit_memory(&nodes[1]);
    nodes_meet(nodes, 2);
    source.disk->reads.stall = true;
    eventually(node_ask(&nodes[1], "CLUSTER MIGRATION IMPORT 1 16383").bytes[0] != '-');
    expect_service(&source);
    node_expect_soon(&nodes[1], "completed", "CLUSTER MIGRATION STATUS ALL");
    expect_data(&nodes[1], &source); /* Slot 0 has no key. */
    expect_gentle_reads(&source);
    redisFree(source.client);
    nodes_stop(nodes, 2);
}
END_TEST

START_TEST(migrate_carries_the_cold_values) {
    struct source source = source_start(false);
    struct server target = server_start(PLAIN, NULL);
    redisReply *keys = redisCommand(source.client, "KEYS *");
    struct buffer line = BUFFER_EMPTY;
    buffer_format(&line, "MIGRATE 127.0.0.1 %d \"\" 0 60000 KEYS", target.port);
    for (size_t i = 0; i < keys->elements; i++) {
        buffer_format(&line, " %s", keys->element[i]->str);
    }
    buffer_append_string(&line, "\r\n");
    source.disk->reads.stall = true;
    ck_assert_int_eq(write(source.client->fd, line.bytes, line.length), (ssize_t)line.length);
    expect_service(&source);
    EXPECT_NEXT(source.client, "+OK");
    expect_data(&target, &source);
    expect_gentle_reads(&source);
    expect_info(source.client, "tarn_cold_files", 0);
    buffer_free(&line);
    freeReplyObject(keys);
    server_stop(&target);
    source_stop(&source);
}
END_TEST

/* Returns a moment after all writes so far, and before all later ones. */
static long long mark(void) {
    struct timespec now;
    clock_gettime(CLOCK_REALTIME, &now);
    server_sleep_ms(20);
    return now.tv_sec * 1000LL + now.tv_nsec / 1000000 + 1;
}

/* The job ends well, and has found so many keys of this kind. */
static void expect_job(redisContext *client, long long id, const char *kind, long long count) {
    redisReply *status = job_await(client, id);
    ck_assert(job_is(status, "done"));
    ck_assert_int_eq(job_field(status, kind)->integer, count);
    freeReplyObject(status);
}

START_TEST(undo_compares_cold_values_and_restores_more_than_fits_in_memory) {
    struct source source = source_start(false);
    redisContext *client = source.client;
    const long long at_ms = mark();
    const struct cold_keys changed = {.count = 2000, .value_bytes = 4000, .version = 1};
    cold_fill(client, changed);
    source.disk->reads.stall = true;
    const long long id = job_begin(client, "APPLY AT %lld", at_ms);
    expect_service(&source);
    expect_job(client, id, "changed", changed.count);
    ck_assert_int_eq(info(client, "tarn_cold_hits"), 0);
    /* The sweep and compaction may move some values while the job waits for its reads. */
    ck_assert_int_lt(info(client, "tarn_cold_blocking_reads"), strings.count / 10);
    expect_data(&source.server, &source);

    EXPECT(client, "+OK", "FLUSHALL");
    expect_job(client, job_begin(client, "APPLY AT %lld", at_ms), "missing",
               strings.count + long_strings.count + COLLECTIONS);
    ck_assert(server_is_sanitized() || info(client, "tarn_cold_keys") > strings.count / 3);
    expect_data(&source.server, &source);
    source_stop(&source);
}
END_TEST

/* Overwrites some bytes in each cold file. */
static void damage_files(const struct server *server) {
    glob_t found = cold_files(server);
    for (size_t i = 0; i < found.gl_pathc; i++) {
        FILE *file = fopen(found.gl_pathv[i], "r+");
        ck_assert_ptr_nonnull(file);
        ck_assert_int_ge(fputs("DAMAGE", file), 0);
        ck_assert_int_eq(fclose(file), 0);
    }
    globfree(&found);
}

START_TEST(damaged_value_reaches_no_snapshot_and_no_replica) {
    for (int is_for_replica = 0; is_for_replica < 2; is_for_replica++) {
        struct source source = source_start(false);
        struct server server = server_start(PLAIN, NULL);
        redisContext *replica = server_connect(&server);
        damage_files(&source.server);
        if (is_for_replica) {
            follow(replica, source.server.port);
        } else {
            client_send(source.client, "BGSAVE");
        }
        int status = 0;
        ck_assert_int_eq(waitpid(source.server.pid, &status, 0), source.server.pid);
        ck_assert(WIFEXITED(status) && WEXITSTATUS(status) == EX_IOERR);
        ck_assert(!server_has(&source.server, "dump.rdb"));
        server_restart(&source.server, PLAIN, NULL);
        if (is_for_replica) {
            wait_for_link(replica, true);
        }
        expect_data(is_for_replica ? &server : &source.server, &source);
        redisFree(replica);
        server_stop(&server);
        source_stop(&source);
    }
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        snapshot_and_rdb_file_have_the_cold_values,
        snapshot_leaves_warm_values_in_memory,
        replica_gets_the_cold_values_and_has_equal_slot_digests,
        move_carries_the_cold_values,
        migrate_carries_the_cold_values,
        undo_compares_cold_values_and_restores_more_than_fits_in_memory,
        damaged_value_reaches_no_snapshot_and_no_replica,
    };
    return unit_run(unit_suite("cold_cuts", tests, UNIT_COUNT(tests)));
}
