/* Values on disk: the limits of memory and disk, and disks that are slow, full or broken. */
#include "tests/integration/small_disk.h"

#include "tests/integration/cold.h"

#include <pthread.h>
#include <sysexits.h>

#define KIB 1024LL
#define MIB (1024 * KIB)
/* maxmemory is so much more than the empty server uses. */
#define MEMORY_BYTES (2 * MIB)
#define VALUE_BYTES (16 * KIB)
#define LARGE_DISK "--cold-size-max 1gb"
#define SMALL_DISK "--cold-size-max 12mb"
#define SMALL_DISK_BYTES (12 * MIB)
#define SMALL_SHARE_BYTES (8 * MIB)
#define EVICTING " --maxmemory-policy allkeys-lru"
#define NO_SNAPSHOTS "--save \"\" --auto-aof-rewrite-percentage 0"

struct rig {
    struct server server;
    redisContext *client;
    struct cold_disk *disk; /* only after rig_start_with_disk() */
};

/* Runs a command that must not fail. Returns its reply if that is a number. */
static long long run(redisContext *client, const char *format, ...) {
    va_list more;
    va_start(more, format);
    redisReply *reply = redisvCommand(client, format, more);
    va_end(more);
    ck_assert_msg(reply != NULL, "%s: %s", format, client->errstr);
    ck_assert_msg(reply->type != REDIS_REPLY_ERROR, "%s: %s", format, reply->str);
    const long long number = reply->integer;
    freeReplyObject(reply);
    return number;
}

static const char *workers_of(int loop) {
    return loop == 0 ? "--workers 1" : "--workers 4";
}

static void rig_connect(struct rig *rig) {
    rig->client = server_connect(&rig->server);
    run(rig->client, "CONFIG SET maxmemory %lld", info(rig->client, "used_memory") + MEMORY_BYTES);
}

static struct rig rig_start(int loop, const char *options) {
    struct rig rig = {.server = server_start(workers_of(loop), NO_SNAPSHOTS, options, NULL)};
    rig_connect(&rig);
    return rig;
}

static struct rig rig_start_with_disk(int loop, const char *options) {
    struct cold_disk *disk = cold_disk_begin();
    struct rig rig = rig_start(loop, options);
    cold_disk_end();
    rig.disk = disk;
    return rig;
}

static void rig_stop(struct rig *rig) {
    redisFree(rig->client);
    server_stop(&rig->server);
}

/* Keys whose values have so many bytes together. */
static struct cold_keys keys_of(const char *prefix, long long bytes) {
    return (struct cold_keys){
        .prefix = prefix, .count = (int)(bytes / VALUE_BYTES), .value_bytes = VALUE_BYTES};
}

/* Writes until the server refuses a key, and returns the keys that it has taken. */
static struct cold_keys fill_until_refused(const struct rig *rig, struct cold_keys keys) {
    const int taken = cold_try_fill(rig->client, keys);
    ck_assert_int_lt(taken, keys.count);
    keys.count = taken;
    return keys;
}

/* Returns once the server has taken all keys. */
static void fill_soon(const struct rig *rig, struct cold_keys keys) {
    for (struct patience patience = PATIENCE_WITH(.interval_ms = 50); keys.count > 0;) {
        patience_wait(&patience, "writes stay refused: %s",
                      client_ask(rig->client, "INFO cold").bytes);
        const int taken = cold_try_fill(rig->client, keys);
        keys.first += taken;
        keys.count -= taken;
    }
}

/* Returns once the cold files have at most so many bytes, by INFO and on the disk. */
static void expect_files_within(const struct rig *rig, long long bytes) {
    eventually_msg(info(rig->client, "tarn_cold_file_bytes") <= bytes &&
                       cold_files_bytes(&rig->server) <= bytes,
                   "the files stay above %lld bytes: %s", bytes,
                   client_ask(rig->client, "INFO cold").bytes);
}

/* Returns once the field of INFO has reached the number. */
static void expect_at_least(const struct rig *rig, const char *name, long long number) {
    eventually_msg(info(rig->client, name) >= number, "%s stays below %lld: %s", name, number,
                   client_ask(rig->client, "INFO cold").bytes);
}

/* ---- a bulk load ---- */

struct writer {
    pthread_t thread;
    redisContext *client;
    struct cold_keys keys;
};

static void *writer_run(void *context) {
    const struct writer *writer = context;
    cold_fill(writer->client, writer->keys);
    return NULL;
}

/* Returns the number of keys, once that number stands still. */
static long long keys_at_rest(redisContext *client) {
    long long before = -1;
    for (struct patience patience = PATIENCE_WITH(.interval_ms = 200);;) {
        const long long now = run(client, "DBSIZE");
        if (now == before) {
            return now;
        }
        before = now;
        patience_wait(&patience, "the number of keys still changes: %lld", now);
    }
}

/* With appendfsync always, the log holds no frames in memory, however slow its own disk is. */
START_TEST(writers_wait_for_a_slow_disk_and_memory_stays_bounded) {
    struct rig rig = rig_start_with_disk(_i, LARGE_DISK " --appendfsync always --log-direct no");
    run(rig.client, "CONFIG SET maxmemory-policy %s", _i == 0 ? "noeviction" : "allkeys-lru");
    const long long resident_bytes = cold_memory_bytes(&rig.server, "VmRSS");
    struct writer writers[] = {{.keys = keys_of("one:", 24 * MIB)},
                               {.keys = keys_of("two:", 24 * MIB)}};
    rig.disk->writes.stall = true;
    for (size_t i = 0; i < UNIT_COUNT(writers); i++) {
        writers[i].client = server_connect(&rig.server);
        ck_assert_int_eq(pthread_create(&writers[i].thread, NULL, writer_run, &writers[i]), 0);
    }
    cold_expect_stalled(&rig.disk->writes, 1);
    ck_assert_int_lt(keys_at_rest(rig.client) * VALUE_BYTES, MEMORY_BYTES + 8 * MIB);
    rig.disk->writes.delay_us = 4000;
    rig.disk->writes.stall = false;
    for (size_t i = 0; i < UNIT_COUNT(writers); i++) {
        ck_assert_int_eq(pthread_join(writers[i].thread, NULL), 0);
        cold_expect(writers[i].client, writers[i].keys);
        redisFree(writers[i].client);
    }
    if (!server_is_sanitized()) {
        ck_assert_int_lt(cold_memory_bytes(&rig.server, "VmHWM") - resident_bytes, 32 * MIB);
    }
    rig_stop(&rig);
}
END_TEST

/* ---- maxmemory-policy ---- */

/* Each row has more bytes than the memory. The last row's value alone exceeds maxmemory. */
START_TEST(no_key_is_evicted_or_refused_while_the_disk_has_room) {
    struct rig rig = rig_start(_i, LARGE_DISK);
    const struct cold_keys rows[] = {
        {.prefix = "{slot}", .count = 24000, .value_bytes = 64},
        {.prefix = "{slot}", .count = 1000, .value_bytes = 4000},
        {.count = 4000, .value_bytes = 1000},
        {.count = 12, .value_bytes = 300 * KIB},
        {.count = 3, .value_bytes = 3 * MIB / 2},
        {.count = 1, .value_bytes = (size_t)info(rig.client, "maxmemory") + 1},
    };
    for (size_t i = 0; i < UNIT_COUNT(rows); i++) {
        const bool evicts = (i + (size_t)_i) % 2 == 0;
        run(rig.client, "CONFIG SET maxmemory-policy %s", evicts ? "allkeys-lru" : "noeviction");
        cold_fill(rig.client, rows[i]);
        EXPECT(rig.client, "+OK", "SET last 1");
        ck_assert_int_eq(run(rig.client, "DBSIZE"), rows[i].count + 1);
        expect_at_least(&rig, "tarn_cold_keys", 1);
        struct cold_keys sample = rows[i];
        sample.count = sample.count < 500 ? sample.count : 500;
        cold_expect(rig.client, sample);
        ck_assert_msg(info(rig.client, "evicted_keys") == 0, "row %zu has evicted keys", i);
        EXPECT(rig.client, "+OK", "FLUSHALL");
    }
    rig_stop(&rig);
}
END_TEST

START_TEST(writes_are_refused_at_a_full_share_until_keys_are_deleted) {
    struct rig rig = rig_start(_i, SMALL_DISK);
    struct cold_keys keys = fill_until_refused(&rig, keys_of("key:", 2 * SMALL_DISK_BYTES));
    ck_assert_int_ge(info(rig.client, "tarn_cold_bytes"), SMALL_SHARE_BYTES);
    cold_expect(rig.client, keys);
    expect_files_within(&rig, SMALL_DISK_BYTES);
    for (int i = 0; i < keys.count; i += 2) {
        run(rig.client, "DEL key:%d", i);
    }
    cold_fill(rig.client, keys_of("new:", 3 * MIB));
    ck_assert_int_eq(cold_check(rig.client, keys), keys.count / 2);
    rig_stop(&rig);
}
END_TEST

START_TEST(a_cache_evicts_from_the_disk_at_a_full_share) {
    struct rig rig = rig_start(_i, SMALL_DISK EVICTING);
    const struct cold_keys old = keys_of("old:", SMALL_SHARE_BYTES - MIB);
    cold_fill(rig.client, old);
    ck_assert_int_eq(info(rig.client, "evicted_keys"), 0);
    const long long old_cold = info(rig.client, "tarn_cold_keys");
    struct cold_keys young = keys_of("young:", MIB);
    for (int i = 0; i < 16; i++, young.first += young.count) {
        cold_fill(rig.client, young);
        expect_files_within(&rig, SMALL_DISK_BYTES);
    }
    ck_assert_int_gt(run(rig.client, "DBSIZE"), old.count);
    ck_assert_int_lt(cold_check(rig.client, old), old_cold);
    rig_stop(&rig);
}
END_TEST

START_TEST(the_policy_acts_when_values_that_must_stay_fill_the_memory) {
    struct rig rig = rig_start(_i, LARGE_DISK);
    const struct cold_keys large = keys_of("large:", 2 * MEMORY_BYTES);
    struct cold_keys small = {.count = MEMORY_BYTES / 16, .value_bytes = 63};
    cold_fill(rig.client, large);
    small.first = fill_until_refused(&rig, small).count;
    const long long warm_max = info(rig.client, "maxmemory") / 10 / VALUE_BYTES + 1;
    ck_assert_int_ge(info(rig.client, "tarn_cold_keys"), large.count - warm_max);
    ck_assert_int_le(info(rig.client, "tarn_cold_keys"), large.count);
    cold_expect(rig.client, large);
    EXPECT(rig.client, "+OK", "CONFIG SET maxmemory-policy allkeys-lru");
    small.count = small.first / 4;
    cold_fill(rig.client, small);
    expect_at_least(&rig, "evicted_keys", 1);
    rig_stop(&rig);
}
END_TEST

/* ---- the option ---- */

START_TEST(the_disk_is_switched_on_lowered_and_switched_off_at_run_time) {
    struct rig rig = rig_start(_i, NULL);
    const struct cold_keys keys = keys_of("key:", 8 * MIB);
    fill_until_refused(&rig, keys);
    ck_assert(!server_has(&rig.server, "cold"));
    EXPECT(rig.client, "+OK", "CONFIG SET cold-size-max 1gb");
    cold_fill(rig.client, keys);

    EXPECT(rig.client, "+OK", "CONFIG SET cold-size-max 4mb");
    fill_until_refused(&rig, keys_of("more:", info(rig.client, "maxmemory") + MIB));
    EXPECT(rig.client, "+OK", "CONFIG SET maxmemory 64mb");
    expect_files_within(&rig, 4 * MIB);

    EXPECT(rig.client, "+OK", "CONFIG SET cold-size-max 0");
    expect_files_within(&rig, 0);
    ck_assert_int_eq(info(rig.client, "tarn_cold_keys"), 0);
    cold_expect(rig.client, keys);
    rig_stop(&rig);
}
END_TEST

START_TEST(a_cache_shrinks_to_a_lowered_limit) {
    struct rig rig = rig_start(_i, LARGE_DISK EVICTING);
    cold_fill(rig.client, keys_of("key:", 12 * MIB));
    EXPECT(rig.client, "+OK", "CONFIG SET cold-size-max 6mb");
    cold_fill(rig.client, keys_of("more:", 3 * MEMORY_BYTES));
    expect_files_within(&rig, 6 * MIB);
    ck_assert_int_gt(run(rig.client, "DBSIZE") * VALUE_BYTES, 3 * MIB);
    rig_stop(&rig);
}
END_TEST

START_TEST(values_on_disk_need_the_log) {
    struct rig rig = rig_start(_i, "--appendonly no");
    EXPECT_PART(rig.client, "needs appendonly yes", "CONFIG SET cold-size-max 1gb");
    EXPECT(rig.client, "[cold-size-max 0]", "CONFIG GET cold-size-max");
    EXPECT(rig.client, "+OK", "CONFIG SET appendonly yes cold-size-max 1gb");
    EXPECT_PART(rig.client, "-ERR", "CONFIG SET appendonly no");
    EXPECT(rig.client, "[appendonly yes]", "CONFIG GET appendonly");
    rig_stop(&rig);
}
END_TEST

/* ---- dead, hot and expired values ---- */

/* Each step leaves live values in most files, so only compaction can shrink the files. */
START_TEST(files_shrink_after_deletion_expiry_and_flushing) {
    struct rig rig = rig_start(_i, LARGE_DISK);
    const struct cold_keys keys = keys_of("key:", 18 * MIB);
    cold_fill(rig.client, keys);
    expect_at_least(&rig, "tarn_cold_file_bytes", 15 * MIB);
    for (int i = 0; i < keys.count; i += 3) {
        run(rig.client, "DEL key:%d key:%d", i + 1, i + 2);
    }
    expect_files_within(&rig, 11 * MIB);
    for (int i = 0; i < keys.count; i += 3) {
        run(rig.client, "PEXPIRE key:%d %d", i, i % 18 == 0 ? INT32_MAX : 20);
    }
    expect_files_within(&rig, 4 * MIB);
    expect_info(rig.client, "expired_keys", keys.count / 3 - keys.count / 18);
    ck_assert_int_eq(cold_check(rig.client, keys), keys.count / 18);
    cold_fill(rig.client, keys_of("more:", 2 * MEMORY_BYTES));
    run(rig.client, "FLUSHALL %s", _i == 0 ? "SYNC" : "ASYNC");
    expect_files_within(&rig, 0);
    rig_stop(&rig);
}
END_TEST

/* By frequency, because a pause of this test would make the set idle. */
START_TEST(a_hot_sorted_set_stays_in_memory_during_a_bulk_load) {
    struct rig rig = rig_start(_i, LARGE_DISK " --maxmemory-policy allkeys-lfu --lfu-log-factor 0");
    for (int i = 0; i < 200; i++) {
        run(rig.client, "ZADD queue %d job:%d", i, i);
    }
    struct cold_keys keys = {.count = 32, .value_bytes = 2 * KIB};
    for (int i = 0; i < 100; i++, keys.first += keys.count) {
        cold_fill(rig.client, keys);
        ck_assert_int_eq(run(rig.client, "ZREM queue job:%d", i), 1);
        ck_assert_int_eq(run(rig.client, "ZADD queue %d job:%d", 200 + i, 200 + i), 1);
    }
    ck_assert_int_gt(info(rig.client, "tarn_cold_keys"), keys.first / 2);
    ck_assert_int_eq(info(rig.client, "tarn_cold_hits"), 0);
    rig_stop(&rig);
}
END_TEST

START_TEST(an_expired_large_value_is_not_read) {
    struct rig rig = rig_start(_i, LARGE_DISK " --enable-debug-command local");
    EXPECT(rig.client, "+OK", "DEBUG SET-ACTIVE-EXPIRE 0");
    cold_fill(rig.client, (struct cold_keys){.count = 1, .value_bytes = 2 * MEMORY_BYTES});
    expect_at_least(&rig, "tarn_cold_written_bytes", 2 * MEMORY_BYTES);
    EXPECT(rig.client, ":1", "PEXPIRE key:0 10");
    server_sleep_ms(30);
    EXPECT(rig.client, "nil", "GET key:0");
    expect_files_within(&rig, 0);
    ck_assert_int_eq(info(rig.client, "tarn_cold_reads"), 0);
    rig_stop(&rig);
}
END_TEST

/* ---- faults of the disk ---- */

START_TEST(failed_writes_and_one_failed_read_lose_no_value) {
    struct rig rig = rig_start_with_disk(_i, LARGE_DISK);
    const struct cold_keys before = keys_of("before:", 2 * MEMORY_BYTES);
    const struct cold_keys after = keys_of("after:", 2 * MEMORY_BYTES);
    cold_fill(rig.client, before);
    rig.disk->writes.error = _i == 0 ? EIO : ENOSPC;
    const struct cold_keys during = fill_until_refused(&rig, keys_of("during:", 16 * MIB));
    server_expect_log(&rig.server, "Cannot write to cold-dir");
    ck_assert_int_gt(info(rig.client, "tarn_cold_write_errors"), 0);
    cold_expect(rig.client, before);
    cold_expect(rig.client, during);

    rig.disk->writes.error = 0;
    server_expect_log(&rig.server, "Tiered storage has recovered");
    cold_fill(rig.client, after);
    rig.disk->reads.error_once = EIO;
    cold_expect(rig.client, before);
    cold_expect(rig.client, during);
    cold_expect(rig.client, after);
    ck_assert_int_gt(info(rig.client, "tarn_cold_read_errors"), 0);
    rig_stop(&rig);
}
END_TEST

START_TEST(a_disk_that_others_fill_loses_no_value) {
    struct rig rig = {.server = {.port = server_free_port()}};
    struct disk_place place;
    unit_folder_make(rig.server.folder);
    if (!place_make(&place, &rig.server, false)) {
        server_remove_folder(rig.server.folder);
        return;
    }
    server_restart(&rig.server, workers_of(_i), LARGE_DISK, "--cold-dir", place.path, NULL);
    rig_connect(&rig);
    const struct cold_keys before = keys_of("before:", 2 * MEMORY_BYTES);
    cold_fill(rig.client, before);
    fill_disk(&place, "others");
    const struct cold_keys during = fill_until_refused(&rig, keys_of("during:", 16 * MIB));
    cold_expect(rig.client, before);
    place_size(&place, MS_REMOUNT, 2 * DISK_BYTES);
    fill_soon(&rig, keys_of("after:", 2 * MEMORY_BYTES));
    cold_expect(rig.client, before);
    cold_expect(rig.client, during);
    redisFree(rig.client);
    place_remove(&place, &rig.server);
}
END_TEST

/* Changes a byte in each value of the oldest files, or cuts these files short. */
static void damage_files(const struct server *server, bool cuts) {
    glob_t files = cold_files(server);
    for (size_t i = 0; i < files.gl_pathc / 2; i++) {
        const int fd = open(files.gl_pathv[i], O_WRONLY);
        ck_assert_int_ge(fd, 0);
        for (off_t at = 100; at < lseek(fd, 0, SEEK_END); at += VALUE_BYTES) {
            ck_assert(cuts ? ftruncate(fd, at) == 0 : pwrite(fd, "!", 1, at) == 1);
        }
        close(fd);
    }
    globfree(&files);
}

/* Reads the keys. Each reply is correct, until the server exits. A restart has all keys. */
static void expect_exit_and_recovery(struct rig *rig, struct cold_keys keys) {
    redisReply *reply;
    for (int i = 0; (reply = redisCommand(rig->client, "GET key:%d", i)) != NULL; i++) {
        ck_assert_msg(i < keys.count, "the server has not noticed the fault");
        cold_expect_value(reply, keys, i);
        freeReplyObject(reply);
    }
    redisFree(rig->client);
    int status = 0;
    ck_assert_int_eq(waitpid(rig->server.pid, &status, 0), rig->server.pid);
    ck_assert_msg(WIFEXITED(status) && WEXITSTATUS(status) == EX_IOERR, "the status is %d", status);
    server_expect_log(&rig->server, "Cannot read a value from cold-dir");
    server_restart(&rig->server, NO_SNAPSHOTS, LARGE_DISK, "--maxmemory 6mb", NULL);
    rig->client = server_connect(&rig->server);
    cold_expect(rig->client, keys);
    rig_stop(rig);
}

START_TEST(a_damaged_file_ends_the_server_and_the_restart_has_all_values) {
    struct rig rig = rig_start(_i, LARGE_DISK);
    const struct cold_keys keys = keys_of("key:", 6 * MIB);
    cold_fill(rig.client, keys);
    expect_at_least(&rig, "tarn_cold_written_bytes", 2 * MIB);
    damage_files(&rig.server, _i == 0);
    expect_exit_and_recovery(&rig, keys);
}
END_TEST

START_TEST(an_unreadable_disk_ends_the_server_and_the_restart_has_all_values) {
    struct rig rig = rig_start_with_disk(_i, LARGE_DISK);
    const struct cold_keys keys = keys_of("key:", 4 * MIB);
    cold_fill(rig.client, keys);
    expect_at_least(&rig, "tarn_cold_written_bytes", 1);
    rig.disk->reads.error = EIO;
    expect_exit_and_recovery(&rig, keys);
}
END_TEST

/* ---- transactions and scripts ---- */

START_TEST(watched_values_go_to_disk_and_cost_no_key) {
    struct rig rig = rig_start(_i, LARGE_DISK EVICTING);
    const struct cold_keys keys = keys_of("key:", 8 * MIB);
    cold_fill(rig.client, keys);
    for (int i = 0; i < keys.count; i++) {
        run(rig.client, "WATCH key:%d", i);
    }
    cold_expect(rig.client, keys);
    run(rig.client, "MULTI");
    run(rig.client, "SET key:0 small");
    EXPECT(rig.client, "[+OK]", "EXEC");
    ck_assert_int_eq(info(rig.client, "evicted_keys"), 0);
    rig_stop(&rig);
}
END_TEST

START_TEST(a_script_may_use_more_values_than_memory_holds) {
    struct rig rig = rig_start(_i, LARGE_DISK);
    const struct cold_keys keys = keys_of("key:", 32 * MIB);
    cold_fill(rig.client, keys);
    const char *script = "for _, key in ipairs(redis.call('KEYS', '*')) do "
                         "redis.call('GETRANGE', key, 0, 0) end "
                         "return tonumber(redis.call('INFO', 'cold'):match('cold_keys:(%d+)'))";
    ck_assert_int_gt(run(rig.client, "EVAL %s 0", script), keys.count / 2);
    cold_expect(rig.client, keys);
    rig_stop(&rig);
}
END_TEST

/* The second loop sends each script in a transaction. */
START_TEST(scripts_wait_for_a_stalled_disk_and_hold_up_no_other_client) {
    struct rig rig = rig_start_with_disk(_i, LARGE_DISK);
    const int count = 192;
    const long long value_bytes = 128 * KIB;
    redisContext *writer = server_connect(&rig.server);
    rig.disk->writes.stall = true;
    for (int i = 0; i < count; i++) {
        redisAppendCommand(writer, _i == 0 ? "PING" : "MULTI");
        redisAppendCommand(writer, "EVAL %s 1 key:%d %lld",
                           "redis.call('SETRANGE', KEYS[1], ARGV[1], 'x')", i, value_bytes);
        redisAppendCommand(writer, _i == 0 ? "PING" : "EXEC");
    }
    for (int is_sent = 0; !is_sent;) {
        ck_assert_int_eq(redisBufferWrite(writer, &is_sent), REDIS_OK);
    }
    cold_expect_stalled(&rig.disk->writes, 1);
    ck_assert_int_lt(keys_at_rest(rig.client) * value_bytes, MEMORY_BYTES + 8 * MIB);
    EXPECT(rig.client, ":0", "DEL absent");
    EXPECT(rig.client, ":1", "EVAL_RO return(1) 0");
    rig.disk->writes.stall = false;
    expect_soon(rig.client, ":192", "DBSIZE");
    redisFree(writer);
    rig_stop(&rig);
}
END_TEST

/* ---- the end ---- */

/* The first server stands still after its last line of the log, as if it had many keys to free. */
START_TEST(the_next_server_takes_the_folder_before_the_last_one_has_exited) {
    struct rig rig = rig_start(_i, LARGE_DISK);
    const struct cold_keys keys = keys_of("key:", 6 * MIB);
    cold_fill(rig.client, keys);
    cold_expect(rig.client, keys);
    redisFree(rig.client);
    const pid_t first = rig.server.pid;
    ck_assert_int_eq(kill(first, SIGTERM), 0);
    server_expect_log_with(PATIENCE_BUSY, &rig.server, "ready to exit");
    if (!server_is_sanitized()) { /* The search for leaks uses this signal itself. */
        ck_assert_int_eq(kill(first, SIGSTOP), 0);
    }
    server_restart(&rig.server, NO_SNAPSHOTS, LARGE_DISK, "--workers 1 --maxmemory 4mb", NULL);
    rig.client = server_connect(&rig.server);
    expect_at_least(&rig, "tarn_cold_written_bytes", MIB);
    ck_assert_int_eq(kill(first, SIGCONT), 0);
    int status = -1;
    ck_assert_int_eq(waitpid(first, &status, 0), first);
    ck_assert_int_eq(status, 0);
    ck_assert_int_ge(cold_files_bytes(&rig.server), MIB);
    cold_expect(rig.client, keys);
    rig_stop(&rig);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        writers_wait_for_a_slow_disk_and_memory_stays_bounded,
        no_key_is_evicted_or_refused_while_the_disk_has_room,
        writes_are_refused_at_a_full_share_until_keys_are_deleted,
        a_cache_evicts_from_the_disk_at_a_full_share,
        the_policy_acts_when_values_that_must_stay_fill_the_memory,
        the_disk_is_switched_on_lowered_and_switched_off_at_run_time,
        a_cache_shrinks_to_a_lowered_limit,
        values_on_disk_need_the_log,
        watched_values_go_to_disk_and_cost_no_key,
        a_script_may_use_more_values_than_memory_holds,
        scripts_wait_for_a_stalled_disk_and_hold_up_no_other_client,
        the_next_server_takes_the_folder_before_the_last_one_has_exited,
        files_shrink_after_deletion_expiry_and_flushing,
        a_hot_sorted_set_stays_in_memory_during_a_bulk_load,
        an_expired_large_value_is_not_read,
        failed_writes_and_one_failed_read_lose_no_value,
        a_disk_that_others_fill_loses_no_value,
        a_damaged_file_ends_the_server_and_the_restart_has_all_values,
        an_unreadable_disk_ends_the_server_and_the_restart_has_all_values,
    };
    return unit_run(server_suite("cold_limits", tests, UNIT_COUNT(tests)));
}
