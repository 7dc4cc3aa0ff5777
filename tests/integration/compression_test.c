/* Value compression comes before spilling, eviction and OOM errors, and data that has filled 90% of
 * maxmemory keeps fitting wherever it is copied. */
#include "tests/integration/cold.h"
#include "tests/integration/collections.h"
#include "tests/integration/move_load.h"
#include "tests/integration/undo_jobs.h"
#include "tests/unit/core/store/compression/sample_values.h"

#define MIB (1024LL * 1024)
#define LIMIT_BYTES (16 * MIB)
/* The WAL's tail is a mapped file, which would count as resident memory. */
#define OPTIONS                                                                                    \
    "--maxmemory 16mb --maxmemory-policy allkeys-lru --value-compression yes --save \"\" "         \
    "--appendonly no --appendfsync no --auto-aof-rewrite-percentage 0 --log-direct no "            \
    "--rdbcompression no --enable-debug-command yes"
#define WAL "--appendonly yes"
#define CLUSTER "--cluster-enabled yes --cluster-node-timeout 20000"
/* The documented bound, plus the buffers of the WAL and the links. */
#define RESIDENT_BYTES_MAX (LIMIT_BYTES * 115 / 100 + 32 * MIB + 16 * MIB)
/* So many plain values would take all of the memory. */
#define PLAIN_KEYS ((int)(2 * LIMIT_BYTES / (SAMPLE_VALUE_BYTES_MIN + SAMPLE_VALUE_BYTES_MAX)))
#define KEYS_MAX (20 * PLAIN_KEYS)
#define PIPELINE_KEYS 50
/* The keys share few slots, so that their tables are as full as those of a large store. */
#define KEY "key:{%d}:%d"
#define TAGS 256

static const struct variant {
    const char *workers;
    int keys_per_kind; /* then the next kind of data follows, with the same key prefix */
} variants[] = {
    {"--workers 1", PLAIN_KEYS},
    {"--workers 3", KEYS_MAX},
    {"--workers 1", KEYS_MAX},
    {"--workers 3", PLAIN_KEYS},
};

/* A server, and the keys that it should have. */
struct cache {
    struct server server;
    redisContext *client;
    const struct variant *variant;
    unsigned first_kind;
    int keys;
};

static struct cache cache_start(int variant, const char *options) {
    struct cache cache = {.variant = &variants[variant], .first_kind = SAMPLE_TEXT};
    cache.server = server_start(OPTIONS, cache.variant->workers, options, NULL);
    cache.client = server_connect(&cache.server);
    return cache;
}

static void cache_stop(struct cache *cache) {
    redisFree(cache->client);
    server_stop(&cache->server);
}

static void cache_restart(struct cache *cache) {
    redisFree(cache->client);
    server_kill(&cache->server);
    server_restart(&cache->server, OPTIONS, cache->variant->workers, WAL, NULL);
    cache->client = server_connect(&cache->server);
}

static void set_limit(const struct cache *cache, long long bytes, const char *policy) {
    char command[128];
    snprintf(command, sizeof(command), "CONFIG SET maxmemory %lld maxmemory-policy %s", bytes,
             policy);
    EXPECT(cache->client, "+OK", command);
}

/* Returns the memory that counts toward maxmemory, and frees the reply of INFO. */
static long long counted_bytes(redisReply *reply) {
    ck_assert_msg(reply->type == REDIS_REPLY_STRING, "%s", reply->str);
    const long long bytes =
        info_field(reply, "used_memory") - info_field(reply, "mem_not_counted_for_evict");
    freeReplyObject(reply);
    return bytes;
}

/* ---- writing ---- */

static struct sample value_of(const struct cache *cache, int number) {
    const int later = cache->first_kind < SAMPLE_TEXT ? 0 : number / cache->variant->keys_per_kind;
    return sample_value(cache->first_kind + (unsigned)later, (uint64_t)number);
}

/* Adds one pipeline of keys. After an OOM error, deletes them again and returns false. */
static bool add_pipeline(struct cache *cache) {
    const int end = cache->keys + PIPELINE_KEYS;
    for (int i = cache->keys; i < end; i++) {
        const struct sample value = value_of(cache, i);
        redisAppendCommand(cache->client, "SET " KEY " %b", i % TAGS, i, value.bytes, value.length);
    }
    bool is_refused = false;
    for (int i = cache->keys; i < end; i++) {
        redisReply *reply = cold_reply(cache->client);
        if (reply->type != REDIS_REPLY_STATUS) {
            ck_assert_msg(strncmp(reply->str, "OOM ", 4) == 0, "SET: %s", reply->str);
            is_refused = true;
        }
        freeReplyObject(reply);
    }
    for (int i = cache->keys; is_refused && i < end; i++) {
        freeReplyObject(redisCommand(cache->client, "DEL " KEY, i % TAGS, i));
    }
    cache->keys = is_refused ? cache->keys : end;
    return !is_refused;
}

/* Adds at least so many keys. Returns false at an OOM error. */
static bool add_keys(struct cache *cache, int count) {
    for (int added = 0; added < count; added += PIPELINE_KEYS) {
        if (!add_pipeline(cache)) {
            return false;
        }
    }
    return true;
}

/* Adds keys until a field of INFO is positive. */
static void add_until(struct cache *cache, const char *field) {
    while (info(cache->client, field) == 0) {
        ck_assert_msg(cache->keys < KEYS_MAX && add_keys(cache, PLAIN_KEYS / 32),
                      "%s is 0 after %d keys", field, cache->keys);
    }
}

/* Adds as many keys as 90% of the limit can hold. A sanitizer's allocator counts differently, and
 * gets a fixed number. */
static void fill(struct cache *cache) {
    if (server_is_sanitized()) {
        ck_assert(add_keys(cache, PLAIN_KEYS * 5 / 4));
        return;
    }
    set_limit(cache, LIMIT_BYTES * 9 / 10, "noeviction");
    ck_assert(!add_keys(cache, KEYS_MAX));
    ck_assert_int_gt(cache->keys, PLAIN_KEYS);
    set_limit(cache, LIMIT_BYTES, "allkeys-lru");
}

/* ---- checking ---- */

/* A write is accepted, and no key has been evicted. */
static void expect_writable(const struct cache *cache) {
    EXPECT(cache->client, "+OK", "SET probe 1");
    EXPECT(cache->client, ":1", "DEL probe");
    ck_assert_int_eq(info(cache->client, "evicted_keys"), 0);
}

/* Reads one key in every `stride`. */
static void expect_values(const struct cache *cache, int stride) {
    const int span = PIPELINE_KEYS * stride;
    for (int first = 0; first < cache->keys; first += span) {
        const int end = first + span < cache->keys ? first + span : cache->keys;
        for (int i = first; i < end; i += stride) {
            redisAppendCommand(cache->client, "GET " KEY, i % TAGS, i);
        }
        for (int i = first; i < end; i += stride) {
            const struct sample value = value_of(cache, i);
            redisReply *reply = cold_reply(cache->client);
            if (!span_equal(span_of(reply->str, reply->len), sample_span(&value))) {
                ck_abort_msg("key %d of %d is missing or wrong", i, cache->keys);
            }
            freeReplyObject(reply);
        }
    }
}

static void expect_resident_bound(const struct cache *cache) {
    if (!server_is_sanitized()) {
        ck_assert_int_lt(cold_memory_bytes(&cache->server, "VmHWM") -
                             cold_memory_bytes(&cache->server, "RssFile"),
                         RESIDENT_BYTES_MAX);
    }
}

/* The server holds all keys within its limit. It may exceed the limit while it compresses. */
static void expect_fitting(const struct cache *cache) {
    eventually_int(counted_bytes(info_read(cache->client)), <=, LIMIT_BYTES);
    ck_assert_int_eq(info(cache->client, "evicted_keys"), 0);
    ck_assert_int_eq(strtol(client_ask(cache->client, "DBSIZE").bytes + 1, NULL, 10), cache->keys);
    expect_values(cache, 17);
    expect_resident_bound(cache);
}

/* ---- when memory is short ---- */

START_TEST(values_are_compressed_then_spilled_then_evicted_or_refused) {
    struct cache cache = cache_start(_i, WAL " --cold-size-max 16mb");
    ck_assert(add_keys(&cache, PLAIN_KEYS / 4));
    ck_assert_int_eq(info(cache.client, "tarn_compressions"), 0);
    add_until(&cache, "tarn_cold_keys");
    ck_assert_int_gt(info(cache.client, "tarn_compressed_keys"), cache.keys * 3 / 4);
    expect_writable(&cache);
    expect_values(&cache, 7);
    add_until(&cache, "evicted_keys");
    ck_assert_int_gt(info(cache.client, "tarn_cold_keys"), PLAIN_KEYS / 4);
    set_limit(&cache, LIMIT_BYTES, "noeviction");
    ck_assert(!add_keys(&cache, KEYS_MAX));
    cache_stop(&cache);
}
END_TEST

START_TEST(a_full_cache_keeps_compressing_new_values) {
    struct cache cache = cache_start(_i, NULL);
    add_until(&cache, "evicted_keys");
    const long long compressed = info(cache.client, "tarn_compressed_keys");
    ck_assert_int_gt(compressed, cache.keys * 3 / 4);
    ck_assert(add_keys(&cache, SERVER_SHARE(cache.keys)));
    ck_assert_int_gt(info(cache.client, "tarn_compressed_keys"), compressed * 3 / 4);
    EXPECT(cache.client, "+OK", "FLUSHALL");
    expect_info(cache.client, "tarn_compression_dictionaries", 0);
    expect_info(cache.client, "tarn_compressed_bytes", 0);
    cache_stop(&cache);
}
END_TEST

START_TEST(random_values_are_rarely_tried_and_later_text_is_compressed) {
    struct cache cache = cache_start(_i, NULL);
    cache.first_kind = SAMPLE_RANDOM;
    ck_assert(add_keys(&cache, 2 * PLAIN_KEYS));
    ck_assert_int_gt(info(cache.client, "evicted_keys"), 0);
    ck_assert_int_lt(info(cache.client, "tarn_compressed_keys"), PLAIN_KEYS / 20);
    ck_assert_int_lt(info(cache.client, "tarn_compression_failures"), cache.keys / 4);
    cache.first_kind = SAMPLE_TEXT;
    while (info(cache.client, "tarn_compressed_keys") < PLAIN_KEYS / 2) {
        ck_assert(cache.keys < KEYS_MAX && add_keys(&cache, PLAIN_KEYS / 4));
    }
    cache_stop(&cache);
}
END_TEST

START_TEST(turning_the_option_on_frees_memory_and_turning_it_off_evicts_nothing) {
    struct cache cache = cache_start(_i, "--value-compression no");
    set_limit(&cache, LIMIT_BYTES * 9 / 10, "noeviction");
    ck_assert(!add_keys(&cache, KEYS_MAX));
    ck_assert_int_eq(info(cache.client, "tarn_compressions"), 0);
    EXPECT(cache.client, "+OK", "CONFIG SET value-compression yes");
    fill(&cache);
    set_limit(&cache, LIMIT_BYTES, "allkeys-lru");
    EXPECT(cache.client, "+OK", "CONFIG SET value-compression no");
    expect_values(&cache, 1);
    expect_writable(&cache);
    expect_fitting(&cache);
    set_limit(&cache, 0, "allkeys-lru");
    expect_info(cache.client, "tarn_compressed_keys", 0);
    expect_info(cache.client, "tarn_compression_dictionaries", 0);
    expect_values(&cache, 7);
    cache_stop(&cache);
}
END_TEST

/* ---- costly values ---- */

/* Creates a sorted set of about 30 KiB. Returns false at an OOM error. */
static bool add_board(const struct cache *cache, int number) {
    static const char script[] = "local args = {} for i = 1, 400 do args[2 * i - 1] = i "
                                 "args[2 * i] = ARGV[1]:rep(8) .. i end "
                                 "return redis.call('ZADD', KEYS[1], unpack(args))";
    redisReply *reply =
        redisCommand(cache->client, "EVAL %s 1 board:%d %06d", script, number, number);
    const bool is_added = reply->type == REDIS_REPLY_INTEGER;
    ck_assert_msg(is_added || strncmp(reply->str, "OOM ", 4) == 0, "EVAL: %s", reply->str);
    freeReplyObject(reply);
    return is_added;
}

/* Changes each of the sorted sets. */
static void use_boards(const struct cache *cache, int count) {
    for (int i = 0; i < count; i++) {
        redisAppendCommand(cache->client, "ZINCRBY board:%d 1 leader", i);
    }
    collections_expect_done(cache->client, count);
}

START_TEST(sorted_sets_in_use_stay_plain_while_they_fit_and_are_compressed_when_they_do_not) {
    if (server_is_sanitized()) {
        return; /* The limits below depend on the allocator. */
    }
    struct cache cache = cache_start(_i, WAL " --value-compression no");
    set_limit(&cache, 8 * MIB, "noeviction");
    int boards = 0;
    while (counted_bytes(info_read(cache.client)) < 8 * MIB * 93 / 100) {
        ck_assert(add_board(&cache, boards++));
    }
    use_boards(&cache, boards);
    EXPECT(cache.client, "+OK", "CONFIG SET value-compression yes");
    /* A slow machine may let values become idle. Each of those is decompressed once. */
    for (int i = 0; i < 50; i++) {
        use_boards(&cache, boards);
    }
    ck_assert_int_lt(info(cache.client, "tarn_decompressions"), boards / 2);

    const int plain_boards = boards;
    set_limit(&cache, 6 * MIB, "noeviction");
    while (add_board(&cache, boards)) {
        boards++;
    }
    ck_assert_int_gt(boards, 2 * plain_boards);
    ck_assert_int_gt(info(cache.client, "tarn_compressed_keys"), boards * 97 / 100);

    redisFree(cache.client);
    server_kill(&cache.server);
    server_restart(&cache.server, OPTIONS, cache.variant->workers, WAL " --maxmemory 7mb", NULL);
    cache.client = server_connect(&cache.server);
    expect_writable(&cache);
    eventually_int(counted_bytes(info_read(cache.client)), <=, 7 * MIB);
    ck_assert_int_eq(strtol(client_ask(cache.client, "DBSIZE").bytes + 1, NULL, 10), boards);
    cache_stop(&cache);
}
END_TEST

/* ---- data keeps fitting ---- */

START_TEST(data_fits_while_a_client_or_a_script_reads_every_key) {
    static const char script[] = "for i = 0, ARGV[1] - 1 do "
                                 "assert(redis.call('GET', ARGV[3]:format(i % ARGV[2], i))) end "
                                 "return redis.call('INFO', 'memory')";
    struct cache cache = cache_start(_i, NULL);
    fill(&cache);
    expect_values(&cache, 1);
    ck_assert_int_lt(counted_bytes(info_read(cache.client)), LIMIT_BYTES * 115 / 100);
    expect_writable(&cache);
    redisReply *reply =
        redisCommand(cache.client, "EVAL %s 0 %d %d %s", script, cache.keys, TAGS, KEY);
    ck_assert_int_lt(counted_bytes(reply), LIMIT_BYTES + 32 * MIB);
    expect_writable(&cache);
    expect_fitting(&cache);
    cache_stop(&cache);
}
END_TEST

/* Adds bitmaps of 200 kB, which compress to almost nothing. */
static void add_bitmaps(const struct cache *cache, int count) {
    for (int i = 0; i < count; i++) {
        redisAppendCommand(cache->client, "SETBIT bits:%d 1600000 1", i);
    }
    collections_expect_done(cache->client, count);
}

START_TEST(unread_replies_that_exceed_maxmemory_evict_nothing) {
    enum { BITMAPS = 300 };
    struct cache cache = cache_start(_i, NULL);
    add_bitmaps(&cache, BITMAPS);
    redisContext *reader = server_connect(&cache.server);
    EXPECT(reader, "+OK", "CLIENT NO-EVICT ON"); /* The pipeline would otherwise be held. */

    for (int i = 0; i < BITMAPS; i++) {
        redisAppendCommand(reader, "GET bits:%d", i);
    }

    for (int is_sent = 0; !is_sent;) {
        ck_assert_int_eq(redisBufferWrite(reader, &is_sent), REDIS_OK);
    }
    expect_info(cache.client, "keyspace_hits", BITMAPS);
    expect_writable(&cache);
    collections_expect_done(reader, BITMAPS);
    redisFree(reader);
    cache_stop(&cache);
}
END_TEST

START_TEST(small_log_records_that_create_large_values_are_replayed_within_the_limit) {
    struct cache cache = cache_start(_i, WAL);
    add_bitmaps(&cache, 1000);
    cache_restart(&cache);
    EXPECT(cache.client, ":1000", "DBSIZE");
    expect_resident_bound(&cache);
    cache_stop(&cache);
}
END_TEST

START_TEST(data_fits_after_a_restart_from_the_wal_and_from_a_snapshot) {
    struct cache cache = cache_start(_i, WAL);
    fill(&cache);
    cache_restart(&cache);
    expect_writable(&cache);
    expect_fitting(&cache);
    EXPECT(cache.client, "+OK", "SAVE");
    cache_restart(&cache);
    expect_writable(&cache);
    expect_fitting(&cache);
    cache_stop(&cache);
}
END_TEST

START_TEST(loaded_data_fits_while_it_is_overwritten_in_mixed_order) {
    struct cache cache = cache_start(_i, WAL);
    fill(&cache);
    EXPECT(cache.client, "+OK", "SAVE");
    cache_restart(&cache);
    const int stride = cache.keys / PIPELINE_KEYS;
    for (int first = 0; first < stride; first++) {
        for (int i = first; i < cache.keys; i += stride) {
            const struct sample value = value_of(&cache, i);
            redisAppendCommand(cache.client, "SET " KEY " %b", i % TAGS, i, value.bytes,
                               value.length);
        }
        collections_expect_done(cache.client, PIPELINE_KEYS);
    }
    expect_writable(&cache);
    expect_fitting(&cache);
    cache_stop(&cache);
}
END_TEST

/* The data fits on the replica, before and after a planned failover. */
static void expect_failover(struct cache *primary, struct cache *replica) {
    replica->keys = primary->keys;
    expect_soon(replica->client, client_ask(primary->client, "DBSIZE").bytes, "DBSIZE");
    expect_fitting(replica);
    expect_writable(primary);
    EXPECT(primary->client, "+OK", "FAILOVER");
    node_expect_soon(&replica->server, "role:master", "INFO replication");
    expect_writable(replica);
    expect_fitting(replica);
    cache_stop(primary);
    cache_stop(replica);
}

START_TEST(data_fits_on_a_replica_and_after_a_failover) {
    struct cache primary = cache_start(_i, WAL);
    struct cache replica = cache_start(_i, WAL);
    follow(replica.client, primary.server.port);
    wait_for_link(replica.client, true);
    fill(&primary);
    expect_failover(&primary, &replica);
}
END_TEST

START_TEST(data_fits_after_a_full_sync) {
    struct cache primary = cache_start(_i, NULL);
    struct cache replica = cache_start(_i, NULL);
    fill(&primary);
    follow(replica.client, primary.server.port);
    wait_for_link(replica.client, true);
    expect_failover(&primary, &replica);
}
END_TEST

START_TEST(data_fits_after_a_slot_migration) {
    struct cache source = cache_start(_i, WAL " " CLUSTER);
    struct cache target = cache_start(_i, WAL " " CLUSTER);
    struct server nodes[] = {source.server, target.server};
    nodes_meet(nodes, 2);
    EXPECT(source.client, "+OK", "CLUSTER ADDSLOTSRANGE 0 16383");
    expect_soon(source.client, ":0", "DEL probe");
    node_expect_soon(&target.server, "cluster_state:ok", "CLUSTER INFO");
    fill(&source);
    const struct reply_text id = move_begin(&target.server, "0 16383");
    move_expect_end(&target.server, &id, "completed");
    target.keys = source.keys;
    expect_writable(&target);
    expect_fitting(&target);
    redisFree(source.client);
    redisFree(target.client);
    nodes_stop(nodes, 2);
}
END_TEST

START_TEST(data_fits_after_dump_and_restore) {
    struct cache source = cache_start(_i, NULL);
    struct cache target = cache_start(_i, NULL);
    fill(&source);
    const int stride = source.keys / PIPELINE_KEYS; /* This order mixes the kinds, as SCAN does. */
    for (int first = 0; first < stride; first++) {
        for (int i = first; i < source.keys; i += stride) {
            redisAppendCommand(source.client, "DUMP " KEY, i % TAGS, i);
        }
        for (int i = first; i < source.keys; i += stride) {
            redisReply *dump = cold_reply(source.client);
            redisAppendCommand(target.client, "RESTORE " KEY " 0 %b", i % TAGS, i, dump->str,
                               dump->len);
            freeReplyObject(dump);
        }
        collections_expect_done(target.client, PIPELINE_KEYS);
    }
    target.keys = source.keys;
    expect_writable(&target);
    expect_fitting(&target);
    cache_stop(&source);
    cache_stop(&target);
}
END_TEST

/* Runs a command, and undoes it within the usual limit. Returns the number of keys without room. */
static long long run_and_undo(const struct cache *cache, const char *command) {
    struct timespec now;
    clock_gettime(CLOCK_REALTIME, &now);
    server_sleep_ms(20); /* The command needs a later timestamp. */
    EXPECT(cache->client, "+OK", command);
    set_limit(cache, LIMIT_BYTES, "allkeys-lru");
    const long long at_ms = now.tv_sec * 1000LL + now.tv_nsec / 1000000 + 1;
    redisReply *status = job_await(cache->client, job_begin(cache->client, "APPLY AT %lld", at_ms));
    ck_assert_msg(job_is(status, "done"), "%s", job_field(status, "error")->str);
    const long long keys = job_field(status, "no_room")->integer;
    freeReplyObject(status);
    return keys;
}

START_TEST(data_fits_after_point_in_time_recovery) {
    struct cache cache = cache_start(_i, WAL);
    fill(&cache);
    ck_assert_int_eq(run_and_undo(&cache, "FLUSHALL"), 0);
    expect_writable(&cache);
    expect_fitting(&cache);
    cache_stop(&cache);
}
END_TEST

START_TEST(recovery_gives_up_on_a_value_for_which_compression_cannot_make_room) {
    struct cache cache = cache_start(_i, WAL " --maxmemory 0");
    ck_assert(add_keys(&cache, SERVER_SHARE(PLAIN_KEYS)));
    EXPECT(cache.client, ":17000001", "SETRANGE large 17000000 x");
    ck_assert_int_eq(run_and_undo(&cache, "SET large 1"), 1);
    cache_stop(&cache);
}
END_TEST

/* Runs all variants, or only the last with a sanitizer. */
int main(void) {
    const TTest *const tests[] = {
        values_are_compressed_then_spilled_then_evicted_or_refused,
        a_full_cache_keeps_compressing_new_values,
        random_values_are_rarely_tried_and_later_text_is_compressed,
        turning_the_option_on_frees_memory_and_turning_it_off_evicts_nothing,
        sorted_sets_in_use_stay_plain_while_they_fit_and_are_compressed_when_they_do_not,
        data_fits_while_a_client_or_a_script_reads_every_key,
        unread_replies_that_exceed_maxmemory_evict_nothing,
        small_log_records_that_create_large_values_are_replayed_within_the_limit,
        data_fits_after_a_restart_from_the_wal_and_from_a_snapshot,
        loaded_data_fits_while_it_is_overwritten_in_mixed_order,
        data_fits_on_a_replica_and_after_a_failover,
        data_fits_after_a_full_sync,
        data_fits_after_a_slot_migration,
        data_fits_after_dump_and_restore,
        data_fits_after_point_in_time_recovery,
        recovery_gives_up_on_a_value_for_which_compression_cannot_make_room,
    };
    const int count = (int)UNIT_COUNT(variants);
    Suite *suite = suite_create("compression");
    for (size_t i = 0; i < UNIT_COUNT(tests); i++) {
        TCase *tcase = tcase_create(tests[i]->name);
        tcase_set_timeout(tcase, UNIT_TIMEOUT_SECONDS);
        tcase_add_loop_test(tcase, tests[i], server_is_sanitized() ? count - 1 : 0, count);
        suite_add_tcase(suite, tcase);
    }
    return unit_run(suite);
}
