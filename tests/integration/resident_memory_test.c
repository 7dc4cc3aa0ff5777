/* The bound on resident memory while sizes change, and the commands that show compaction. */
#ifndef _GNU_SOURCE
#define _GNU_SOURCE /* nftw */
#endif
#include "tests/integration/process.h"
#include "tests/integration/replicas.h"
#include "tests/unit/mock_groups.h"

#include <poll.h>

#define MIB (1024LL * 1024)
#define DATA_BYTES (80 * MIB)
#define PIPELINE_BYTES (64 * 1024)
#define NO_FILES "--appendonly no", "--save \"\""
/* The WAL's and the replication link's buffers, which are outside the bound. */
#define BUFFER_BYTES (16 * MIB)

static long long status_bytes(const struct server *server, const char *field) {
    char directory[32];
    char text[4096];
    snprintf(directory, sizeof(directory), "/proc/%d", (int)server->pid);
    file_read(directory, "status", text, sizeof(text));
    return 1024 * strtoll(strstr(text, field) + strlen(field), NULL, 10);
}

static long long resident_bytes(const struct server *server) {
    return status_bytes(server, "RssAnon:");
}

static long long peak_bytes(const struct server *server) {
    return status_bytes(server, "VmHWM:") - status_bytes(server, "RssFile:");
}

/* Returns the bound for the server's current data. */
static long long bound_bytes(redisContext *client) {
    redisReply *reply = info_read(client);
    const long long bytes =
        info_field(reply, "used_memory") - info_field(reply, "mem_not_counted_for_evict");
    freeReplyObject(reply);
    return bytes * 115 / 100 + 32 * MIB;
}

/* Runs a Lua statement for `count` values of i, in random order unless it is the first fill. The
 * variable v is a string of size_bytes. Except in the first fill, one i in ten is skipped. */
struct load {
    const char *statement;
    long long count;
    long long size_bytes;
    bool is_first;
    bool is_one_script;
};

static void load_run(redisContext *client, struct load load) {
    char script[512];
    snprintf(script, sizeof(script),
             "local v = string.rep('v', %lld) for j = ARGV[1], math.min(ARGV[2], %lld) - 1 do "
             "local i = j * %d %% %lld if %s then %s end end",
             load.size_bytes, load.count, load.is_first ? 1 : 1000003, load.count,
             load.is_first ? "true" : "i % 10 ~= 0", load.statement);
    const long long batch = load.is_one_script ? load.count : 1 + PIPELINE_BYTES / load.size_bytes;
    for (long long first = 0; first < load.count; first += batch) {
        redisReply *reply =
            redisCommand(client, "EVAL %s 0 %lld %lld", script, first, first + batch);
        ck_assert_msg(reply != NULL && reply->type == REDIS_REPLY_NIL, "%s",
                      reply == NULL ? client->errstr : reply->str);
        freeReplyObject(reply);
    }
}

#define SET "redis.call('SET', 'key:' .. i, v)"
#define SET_PREFIX "redis.call('SET', 'key:' .. i, v:sub(1, i % #v))"
#define DEL "redis.call('DEL', 'key:' .. i)"

static long long fill(redisContext *client, const char *statement, long long size_bytes) {
    const long long count = DATA_BYTES / size_bytes;
    load_run(client, (struct load){statement, count, size_bytes, .is_first = true});
    return count;
}

static const struct {
    const char *workers;
    const char *first;
    long long first_bytes;
    const char *second;
    long long second_bytes;
} drifts[] = {
    {"--workers 1", SET, 900, SET, 964},
    {"--workers 3", SET, 2400, SET, 2600},
    /* From the allocator's pages to slabs. */
    {"--workers 1", SET, 20000, DEL " for k = 1, 20 do redis.call('SET', i .. ':' .. k, v) end",
     950},
    /* The waste is in one store, and memory grows in all of them. */
    {"--workers 3", "redis.call('HSET', 'hash', i, v)", 900, "redis.call('HDEL', 'hash', i) " SET,
     964},
    {"--workers 1", "redis.call('RPUSH', 'list', v)", 600, "redis.call('LSET', 'list', i, v)", 700},
    /* Every worker uses every size class. This row must be last, so that the sample runs it. */
    {"--workers 32", SET_PREFIX, 700, SET_PREFIX, 1400},
};

START_TEST(resident_memory_stays_within_the_bound_while_sizes_change) {
    struct server server = server_start(drifts[_i].workers, NO_FILES, NULL);
    redisContext *client = server_connect(&server);
    const long long count = fill(client, drifts[_i].first, drifts[_i].first_bytes);
    ck_assert_int_lt(info(client, "active_defrag_misses"), count / 2); /* Nothing is wasted yet. */
    load_run(client, (struct load){drifts[_i].second, count, drifts[_i].second_bytes,
                                   .is_one_script = _i == 0});
    ck_assert_int_le(peak_bytes(&server), bound_bytes(client));
    redisFree(client);
    server_stop(&server);
}
END_TEST

START_TEST(deleted_values_do_not_pile_up_in_a_script) {
    struct server server = server_start(server_worker_options[_i], NO_FILES, NULL);
    redisContext *client = server_connect(&server);
    load_run(client,
             (struct load){"local key = math.floor(i / 5000) redis.call('HSET', key, i, v) "
                           "redis.call('UNLINK', key - 1)",
                           DATA_BYTES / 1000, 1000, .is_first = true, .is_one_script = true});
    ck_assert_int_le(peak_bytes(&server), 32 * MIB);
    redisFree(client);
    server_stop(&server);
}
END_TEST

START_TEST(replicas_and_replay_stay_within_the_bound) {
    struct server server = server_start("--save \"\"", "--auto-aof-rewrite-percentage 0", NULL);
    struct server other = server_start("--workers 3", NO_FILES, NULL);
    redisContext *client = server_connect(&server);
    redisContext *replica = server_connect(&other);
    follow(replica, server.port);
    wait_for_link(replica, true);
    /* Both commands have short log records, so little memory is in buffers. */
    const long long count = fill(client, "redis.call('SETRANGE', 'key:' .. i, #v, 'v')", 900);
    load_run(client,
             (struct load){"redis.call('APPEND', 'key:' .. i, v)", count, .size_bytes = 64});
    EXPECT(client, ":1", "WAIT 1 0");
    eventually_int(info(replica, "slave_repl_offset"), >=, info(client, "master_repl_offset"));
    ck_assert_int_le(peak_bytes(&other), bound_bytes(replica) + BUFFER_BYTES);
    redisFree(replica);
    server_stop(&other);

    redisFree(client);
    server_kill(&server);
    server_restart(&server, "--save \"\"", "--auto-aof-rewrite-percentage 0", NULL);
    client = server_connect(&server);
    ck_assert_int_gt(info(client, "active_defrag_hits"), 0);
    ck_assert_int_le(peak_bytes(&server), bound_bytes(client));
    redisFree(client);
    server_stop(&server);
}
END_TEST

START_TEST(workers_share_the_buffers_of_a_replay) {
    struct server server = server_start("--save \"\"", NULL);
    redisContext *client = server_connect(&server);
    load_run(client, (struct load){"redis.call('SET', 'key', v)", 5, 10 * MIB, .is_first = true});
    redisFree(client);
    server_kill(&server);
    server_restart(&server, "--save \"\"", "--workers 16", NULL);
    client = server_connect(&server);
    EXPECT(client, ":10485760", "STRLEN key");
    ck_assert_int_le(peak_bytes(&server), bound_bytes(client) + BUFFER_BYTES + 20 * MIB);
    redisFree(client);
    server_stop(&server);
}
END_TEST

START_TEST(memory_returns_after_mass_expiry) {
    struct server server =
        server_start("--workers 3", NO_FILES, _i == 0 ? NULL : "--maxmemory 1gb", NULL);
    redisContext *client = server_connect(&server);
    const long long count = fill(client, SET, 1500);
    load_run(client,
             (struct load){"redis.call('PEXPIRE', 'key:' .. i, 1)", count, .size_bytes = 64});
    eventually_int(resident_bytes(&server), <, DATA_BYTES / 3);
    expect_info(client, "active_defrag_running", 0);
    ck_assert_int_gt(info(client, "active_defrag_key_hits"), 0);
    EXPECT(client, "+OK", "CONFIG RESETSTAT");
    ck_assert_int_eq(info(client, "active_defrag_hits"), 0);
    redisFree(client);
    server_stop(&server);
}
END_TEST

START_TEST(many_workers_return_their_empty_slabs) {
    struct server server = server_start("--workers 32", NO_FILES, "--activedefrag no", NULL);
    redisContext *client = server_connect(&server);
    load_run(client, (struct load){SET_PREFIX, 200000, 1400, .is_first = true});
    EXPECT(client, "+OK", "FLUSHALL");
    EXPECT(client, "+OK", "MEMORY PURGE");
    ck_assert_int_lt(resident_bytes(&server), 28 * MIB);
    redisFree(client);
    server_stop(&server);
}
END_TEST

START_TEST(without_activedefrag_only_memory_purge_compacts) {
    struct server server =
        server_start(server_worker_options[_i], NO_FILES, "--activedefrag no", NULL);
    redisContext *client = server_connect(&server);
    server_expect_log(&server, "activedefrag is set to no");
    load_run(client,
             (struct load){DEL, fill(client, SET, _i == 0 ? 1500 : 2400), .size_bytes = 64});
    ck_assert_int_gt(info(client, "allocator_frag_bytes"), DATA_BYTES / 2);
    ck_assert_int_eq(info(client, "active_defrag_hits"), 0);
    EXPECT_PART(client, "Set activedefrag to yes", "MEMORY DOCTOR");
    EXPECT(client, "+OK", "WATCH key:0");
    EXPECT(client, "+OK", "MEMORY PURGE");
    ck_assert_int_lt(resident_bytes(&server), DATA_BYTES / 3);
    EXPECT(client, "+OK", "MULTI");
    EXPECT(client, "+QUEUED", "MEMORY PURGE");
    EXPECT(client, "[+OK]", "EXEC");
    EXPECT(client, "+OK", "EVAL return(redis.call('MEMORY','PURGE')) 0");
    redisFree(client);
    server_stop(&server);
}
END_TEST

#define MANY_STRINGS "local t = {} for i = 1, 4e5 do t[i] = ARGV[1] .. i end "

static const char *const large_scripts[] = {
    MANY_STRINGS,
    MANY_STRINGS "t = nil for i = 1, 8 do collectgarbage() end",
};

START_TEST(memory_returns_after_a_large_script) {
    struct server server = server_start("--workers 1", NO_FILES, NULL);
    redisContext *client = server_connect(&server);
    const long long before = resident_bytes(&server);
    redisReply *reply = redisCommand(client, "EVAL %s 0 %060d", large_scripts[_i], 0);
    ck_assert(reply != NULL && reply->type == REDIS_REPLY_NIL);
    freeReplyObject(reply);
    ck_assert_int_lt(info(client, "used_memory_lua"), MIB);
    EXPECT(client, "+OK", "MEMORY PURGE");
    ck_assert_int_lt(resident_bytes(&server), before + 10 * MIB);
    redisFree(client);
    server_stop(&server);
}
END_TEST

START_TEST(debug_reload_frees_the_old_data_first) {
    struct server server =
        server_start("--workers 1", NO_FILES, "--enable-debug-command yes", NULL);
    redisContext *client = server_connect(&server);
    fill(client, SET, 2000);
    const long long bound = bound_bytes(client);
    EXPECT(client, "+OK", "DEBUG RELOAD");
    ck_assert_int_le(peak_bytes(&server), bound);
    redisFree(client);
    server_stop(&server);
}
END_TEST

/* ---- client buffers ---- */

#define CACHE_BYTES (128 * MIB)
#define CACHE_BOUND_BYTES (CACHE_BYTES * 115 / 100 + 32 * MIB)
#define VALUE_BYTES 1000
#define CLIENTS 12

/* Writes keys with this prefix until they would fill maxmemory, or are refused. */
static void cache_fill(redisContext *client, const char *prefix) {
    for (long long first = 0; first < CACHE_BYTES / VALUE_BYTES; first += 500) {
        freeReplyObject(redisCommand(client, "EVAL %s 0 %s %lld",
                                     "local v = ('v'):rep(1000) for i = ARGV[2], ARGV[2] + 499 do "
                                     "redis.call('SET', ARGV[1] .. i, v) end",
                                     prefix, first));
    }
}

static struct server cache_start(const char *options) {
    struct server server = server_start(options, NO_FILES, "--maxmemory 128mb", NULL);
    redisContext *client = server_connect(&server);
    cache_fill(client, "key:");
    redisFree(client);
    return server;
}

/* Sends the text so many times, or until the server disconnects the client. */
static void send_repeated(const redisContext *client, const char *text, int count) {
    const size_t length = strlen(text);
    const size_t total = length * (size_t)count;
    char *bytes = malloc(total + 1);
    for (size_t at = 0; at < total; at += length) {
        memcpy(bytes + at, text, length + 1);
    }
    (void)send(client->fd, bytes, total, MSG_NOSIGNAL);
    free(bytes);
}

#define LRU "--maxmemory-policy allkeys-lru"

static const struct {
    const char *options;
    const char *listen;
    int messages;
    bool disconnects;
} listeners[] = {
    {"--workers 1 " LRU, "SUBSCRIBE news", 9500, false},
    {"--workers 1 " LRU, "MONITOR", 9500, false},
    {"--workers 3 " LRU " --maxmemory-clients 50%", "SUBSCRIBE news", 17000, true},
    /* The buffers outgrow all the data. */
    {"--workers 3 " LRU, "SUBSCRIBE news", 17000, true},
    {"--workers 3", "SUBSCRIBE news", 17000, true},
    {"--workers 1", "MONITOR", 17000, true},
};

START_TEST(clients_that_do_not_read_their_pushes_stay_within_the_bound) {
    struct server server = cache_start(listeners[_i].options);
    redisContext *stalled[CLIENTS];
    for (int i = 0; i < CLIENTS; i++) {
        stalled[i] = server_connect(&server);
        (void)client_ask(stalled[i], listeners[_i].listen);
    }
    redisContext *client = server_connect(&server);
    char publish[VALUE_BYTES + 32];
    snprintf(publish, sizeof(publish), "PUBLISH news %0*d\r\n", VALUE_BYTES, 0);
    client_send(client, "CLIENT REPLY OFF");
    send_repeated(client, publish, listeners[_i].messages);
    EXPECT(client, "+OK", "CLIENT REPLY ON");
    ck_assert_int_eq(info(client, "evicted_clients") > 0, listeners[_i].disconnects);
    for (int i = 0; i < CLIENTS; i++) {
        redisFree(stalled[i]);
    }
    cache_fill(client, "next:"); /* New data must not come on top of the buffers' free pages. */
    ck_assert_int_le(peak_bytes(&server), CACHE_BOUND_BYTES);
    redisFree(client);
    server_stop(&server);
}
END_TEST

#define CROWD_MAX 800

/* Gives each client its own pattern. A message names its pattern, so no two can share it. */
#define OWN_PATTERN "PSUBSCRIBE"

/* Connects clients that send one command and then stop reading. */
static void crowd_connect(const struct server *server, redisContext **crowd, int count,
                          const char *command) {
    for (int i = 0; i < count; i++) {
        crowd[i] = server_connect(server);
        (void)client_ask(crowd[i], "HELLO 3");
        char subscription[32];
        snprintf(subscription, sizeof(subscription), "PSUBSCRIBE new[s%d]", i);
        client_send(crowd[i], strcmp(command, OWN_PATTERN) == 0 ? subscription : command);
        char byte;
        ck_assert_int_eq(recv(crowd[i]->fd, &byte, 1, 0), 1);
    }
}

static void crowd_free(redisContext **crowd, int count) {
    for (int i = 0; i < count; i++) {
        redisFree(crowd[i]);
    }
}

/* A script that runs `runs` times, and causes pushes to `receivers` clients. */
struct flood {
    const char *options;
    const char *listen;
    int receivers;
    const char *script;
    int runs;
};

static void flood_run(const struct server *server, const struct flood *flood) {
    redisContext *crowd[CROWD_MAX];
    crowd_connect(server, crowd, flood->receivers, flood->listen);
    redisContext *client = server_connect(server);
    char request[256];
    snprintf(request, sizeof(request), "EVAL \"%s\" 0\r\n", flood->script);
    client_send(client, "CLIENT REPLY OFF");
    send_repeated(client, request, flood->runs);
    EXPECT(client, "+OK", "CLIENT REPLY ON");
    ck_assert_int_eq(info(client, "evicted_clients") > 0, strcmp(flood->listen, OWN_PATTERN) == 0);
    redisFree(client);
    crowd_free(crowd, flood->receivers);
}

#define PUBLISH_4_KB "redis.call('PUBLISH', 'news', redis.call('TIME')[2] .. ('m'):rep(4000))"
#define CHANGE_LONG_KEY                                                                            \
    "local k = ('k'):rep(800) .. i redis.pcall('SET', k, 1) redis.call('DEL', k)"

static const struct flood floods[] = {
    {"--workers 1", OWN_PATTERN, 100, PUBLISH_4_KB, 2000},
    {"--workers 1 " LRU, OWN_PATTERN, 100, PUBLISH_4_KB, 2000},
    {"--workers 1 " LRU, "CLIENT TRACKING ON BCAST", 20,
     "for i = 1, 300 do " CHANGE_LONG_KEY " end", 100},
};

START_TEST(writers_do_not_outrun_the_output_of_their_pushes) {
    struct server server = cache_start(floods[_i].options);
    flood_run(&server, &floods[_i]);
    ck_assert_int_le(peak_bytes(&server), CACHE_BOUND_BYTES);
    server_stop(&server);
}
END_TEST

#define PUBLISH_1_KB "redis.call('PUBLISH', 'news', i .. ('m'):rep(1000))"
#define EVENTS "--notify-keyspace-events Eg$ "

/* A statement causes `pushes` pushes. Those of `fitting` runs fit the bound once, but not once per
 * receiver or per worker. */
static const struct {
    const char *options;
    const char *listen;
    const char *statement;
    int fitting;
    int pushes;
} sources[] = {
    {"--workers 1 " LRU, "SUBSCRIBE news", PUBLISH_1_KB, 12000, 1},
    {"--workers 4 " LRU, "SUBSCRIBE news", PUBLISH_1_KB, 12000, 1},
    {"--workers 4 " LRU, "SUBSCRIBE news", "redis.call('PUBLISH', 'news', i .. ('m'):rep(5e5))", 24,
     1},
    {"--workers 4 " LRU, "MONITOR", PUBLISH_1_KB, 12000, 1},
    {"--workers 1 " EVENTS LRU, "PSUBSCRIBE __key*", CHANGE_LONG_KEY, 4500, 2},
    {"--workers 4 " EVENTS LRU, "PSUBSCRIBE __key*", CHANGE_LONG_KEY, 6500, 2},
};

/* Connects clients that have read the reply to the command. */
static void listeners_connect(const struct server *server, redisContext **crowd,
                              const char *listen) {
    for (int i = 0; i < CLIENTS; i++) {
        crowd[i] = server_connect(server);
        (void)client_ask(crowd[i], listen);
    }
}

static void script_repeat(redisContext *client, const char *statement, int count) {
    load_run(client, (struct load){statement, count, 1, .is_first = true, .is_one_script = true});
}

START_TEST(all_receivers_get_a_burst_that_fits_once) {
    struct server server = cache_start(sources[_i].options);
    redisContext *client = server_connect(&server);
    redisContext *crowd[CLIENTS];
    listeners_connect(&server, crowd, sources[_i].listen);
    script_repeat(client, sources[_i].statement, sources[_i].fitting);
    for (int i = 0; i < CLIENTS; i++) {
        for (int push = 0; push < sources[_i].fitting * sources[_i].pushes; push++) {
            void *reply = NULL;
            if (redisGetReply(crowd[i], &reply) != REDIS_OK) {
                ck_abort_msg("receiver %d, push %d: %s", i, push, crowd[i]->errstr);
            }
            freeReplyObject(reply);
        }
    }
    ck_assert_int_le(peak_bytes(&server), CACHE_BOUND_BYTES);
    crowd_free(crowd, CLIENTS);
    redisFree(client);
    server_stop(&server);
}
END_TEST

START_TEST(a_burst_that_does_not_fit_disconnects_its_receivers) {
    struct server server = cache_start(sources[_i].options);
    redisContext *client = server_connect(&server);
    redisContext *crowd[CLIENTS];
    listeners_connect(&server, crowd, sources[_i].listen);
    script_repeat(client, sources[_i].statement, 8 * sources[_i].fitting);
    expect_info(client, "connected_clients", 1);
    ck_assert_int_le(peak_bytes(&server), CACHE_BOUND_BYTES);
    crowd_free(crowd, CLIENTS);
    redisFree(client);
    server_stop(&server);
}
END_TEST

/* The reply would exceed the limit on a burst if every worker had one like it. */
START_TEST(a_large_reply_to_a_subscriber_is_no_part_of_a_burst) {
    enum { MESSAGES = 1000 };
    struct server server = cache_start("--workers 16 " LRU);
    redisContext *client = server_connect(&server);
    (void)client_ask(client, "HELLO 3");
    (void)client_ask(client, "SUBSCRIBE news");
    EXPECT(client, "+OK", "MULTI");
    freeReplyObject(redisCommand(client, "EVAL %s 0",
                                 "local all = {} for i = 1, 4000 do all[i] = ('m'):rep(1000) end "
                                 "return all"));
    freeReplyObject(redisCommand(client, "EVAL %s 0 %d",
                                 "for i = 1, ARGV[1] do " PUBLISH_1_KB " end return 1", MESSAGES));
    redisReply *reply = redisCommand(client, "EXEC");
    ck_assert_msg(reply != NULL, "%s", client->errstr);
    freeReplyObject(reply);
    redisFree(client);
    server_stop(&server);
}
END_TEST

/* A busy script stops the other workers, so its notices are delivered while it runs. */
static const char *const bcast_options[] = {"--workers 1 " LRU, "--workers 4 " LRU,
                                            "--workers 4 --busy-reply-threshold 1 " LRU};

START_TEST(too_many_changes_for_bcast_invalidate_everything) {
    struct server server = cache_start(bcast_options[_i]);
    redisContext *client = server_connect(&server);
    redisContext *tracker = server_connect(&server);
    redisContext *reader = server_connect(&server);
    char command[96];
    snprintf(command, sizeof(command), "CLIENT TRACKING ON BCAST PREFIX kk REDIRECT %.20s",
             client_ask(tracker, "CLIENT ID").bytes + 1);
    (void)client_ask(tracker, "SUBSCRIBE __redis__:invalidate");
    EXPECT(reader, "+OK", command);
    script_repeat(client, CHANGE_LONG_KEY, 50000);
    for (bool drops_all = false; !drops_all;) {
        void *push = NULL;
        ck_assert_int_eq(redisGetReply(tracker, &push), REDIS_OK);
        drops_all = ((redisReply *)push)->element[2]->type == REDIS_REPLY_NIL;
        freeReplyObject(push);
    }
    ck_assert_int_le(peak_bytes(&server), CACHE_BOUND_BYTES);
    redisFree(reader);
    redisFree(tracker);
    redisFree(client);
    server_stop(&server);
}
END_TEST

/* A script's notices reach other workers while it runs if it has stopped them, as DBSIZE and a low
 * busy-reply-threshold make it do. */
#define READ_LONG_KEY "redis.call('EXISTS', ('k'):rep(2000))"
#define STOP_OTHERS "if i == 0 then redis.call('DBSIZE') end "

static const struct {
    const char *options;
    const char *listen;
    const char *statement;
} long_scripts[] = {
    {"--workers 2 " LRU, "MONITOR", READ_LONG_KEY},
    {"--workers 4 " LRU, "MONITOR", STOP_OTHERS READ_LONG_KEY},
    {"--workers 4 --busy-reply-threshold 1 " LRU, "MONITOR", READ_LONG_KEY},
    {"--workers 4 " LRU, "CLIENT TRACKING ON BCAST", STOP_OTHERS CHANGE_LONG_KEY},
};

START_TEST(a_long_script_with_stalled_receivers_stays_within_the_bound) {
    struct server server = cache_start(long_scripts[_i].options);
    redisContext *client = server_connect(&server);
    redisContext *crowd[CLIENTS];
    crowd_connect(&server, crowd, CLIENTS, long_scripts[_i].listen);
    script_repeat(client, long_scripts[_i].statement, 60000);
    ck_assert_int_le(peak_bytes(&server), CACHE_BOUND_BYTES);
    crowd_free(crowd, CLIENTS);
    redisFree(client);
    server_stop(&server);
}
END_TEST

/* Each statement logs a string of this size, by copy or as a block, and keeps at most one. */
static const struct {
    const char *statement;
    int size_bytes;
} logging_scripts[] = {
    {"redis.call('PUBLISH', 'news', v)", 10000},
    {"redis.call('SET', KEYS[1], v)", 10000},
    {"redis.call('SET', KEYS[1], v)", 1000000},
};

/* The script ends with an empty loop, so that other workers measure the memory meanwhile. */
START_TEST(the_log_records_of_a_running_script_evict_no_key) {
    struct server server = server_start("--workers 4 --maxmemory 32mb " LRU, NO_FILES, NULL);
    struct server other = server_start("--workers 1", NO_FILES, NULL);
    redisContext *client = server_connect(&server);
    redisContext *replica = server_connect(&other);
    follow(replica, server.port);
    wait_for_link(replica, true);
    load_run(client, (struct load){SET, 16000, VALUE_BYTES, .is_first = true});
    EXPECT(client, ":1", "WAIT 1 0");
    char script[512];
    snprintf(script, sizeof(script),
             "local v = ('v'):rep(%d) for i = 1, 6e7 / #v do %s end for i = 1, 5e7 do end",
             logging_scripts[_i].size_bytes, logging_scripts[_i].statement);
    redisReply *reply = redisCommand(client, "EVAL %s 1 key:0", script);
    ck_assert(reply != NULL && reply->type == REDIS_REPLY_NIL);
    freeReplyObject(reply);
    eventually_int(info(replica, "slave_repl_offset"), >=, info(client, "master_repl_offset"));
    ck_assert_int_eq(info(client, "evicted_keys"), 0);
    redisFree(replica);
    redisFree(client);
    server_stop(&other);
    server_stop(&server);
}
END_TEST

#define CGROUP_BYTES (2 * CACHE_BYTES)

/* Starts a full cache in a mock cgroup, whose directory the caller removes. */
static struct server confined_cache_start(const char *options, char root[UNIT_FOLDER_BYTES]) {
    char text[UNIT_FOLDER_BYTES + 128];
    unit_folder_make(root);
    snprintf(text, sizeof(text), "%lld\n", CGROUP_BYTES);
    mock_groups_write(root, (struct mock_file){MOCK_SELF, "0::/pod\n"});
    mock_groups_write(root, (struct mock_file){MOCK_V2 "/pod/memory.max", text});
    snprintf(text, sizeof(text), "%s --control-group-root %s", options, root);
    return cache_start(text);
}

static const struct flood bursts[] = {
    {"--workers 2 " LRU, OWN_PATTERN, 100, "for i = 1, 8000 do " PUBLISH_1_KB " end", 1},
    {"--workers 1", OWN_PATTERN, CROWD_MAX, "for i = 1, 800 do " PUBLISH_1_KB " end", 1},
    {"--workers 1 " LRU, "CLIENT TRACKING ON BCAST", 100,
     "for i = 1, 4000 do " CHANGE_LONG_KEY " end", 1},
};

START_TEST(the_pushes_of_one_script_stay_within_the_bound_in_a_cgroup) {
    char root[UNIT_FOLDER_BYTES];
    struct server server = confined_cache_start(bursts[_i].options, root);
    flood_run(&server, &bursts[_i]);
    ck_assert_int_le(peak_bytes(&server), CACHE_BOUND_BYTES);
    server_stop(&server);
    mock_groups_remove(root);
}
END_TEST

/* Requests that need all stores at the same time end up in one stop. */
START_TEST(unread_replies_of_several_workers_stay_within_the_cgroup_limit) {
    enum { READERS = 300, KEYS = 1500 };
    char root[UNIT_FOLDER_BYTES];
    struct server server = confined_cache_start("--workers 4", root);
    redisContext *client = server_connect(&server);
    char request[KEYS * 16] = "MGET";
    size_t length = strlen(request);
    for (int i = 0; i < KEYS; i++) {
        length += (size_t)snprintf(request + length, sizeof(request) - length, " key:%d", i);
    }
    snprintf(request + length, sizeof(request) - length, "\r\n");
    redisContext *crowd[READERS];
    crowd_connect(&server, crowd, READERS, "PING");
    for (int i = 0; i < READERS; i++) {
        send_repeated(crowd[i], request, 4);
    }
    eventually_int(info(client, "evicted_clients"), >, 0);
    ck_assert_int_le(peak_bytes(&server), CGROUP_BYTES);
    crowd_free(crowd, READERS);
    redisFree(client);
    server_stop(&server);
    mock_groups_remove(root);
}
END_TEST

START_TEST(a_pipeline_waits_for_its_client_if_no_key_can_be_evicted) {
    enum { REQUESTS = 100 };
    struct server server = cache_start(server_worker_options[_i]);
    redisContext *client = server_connect(&server);
    redisContext *stalled = server_connect(&server);
    redisContext *reader = server_connect(&server);
    for (int i = 0; i < REQUESTS; i++) {
        redisAppendCommand(reader, "EVAL_RO %s 0", "return redis.call('GET', 'key:1'):rep(1000)");
    }
    for (int i = 0; i < REQUESTS; i++) {
        void *reply = NULL;
        ck_assert_int_eq(redisGetReply(reader, &reply), REDIS_OK);
        ck_assert_uint_eq(((redisReply *)reply)->len, (size_t)1000 * VALUE_BYTES);
        freeReplyObject(reply);
    }
    send_repeated(stalled, "EVAL_RO \"return ('x'):rep(1e5)\" 0\r\n", 1000);
    expect_info(client, "evicted_clients", 1);
    EXPECT(reader, "+PONG", "PING");
    ck_assert_int_le(peak_bytes(&server), CACHE_BOUND_BYTES);
    redisFree(stalled);
    redisFree(reader);
    redisFree(client);
    server_stop(&server);
}
END_TEST

#define LARGE_ITEMS 6000
#define LARGE_READERS 20
/* The manual adds one large reply, which is copied as it grows, and the requests that wait. */
#define LARGE_BOUND_BYTES                                                                          \
    (CACHE_BOUND_BYTES + LARGE_ITEMS * (2 * VALUE_BYTES + LARGE_READERS * 64LL))

/* Requests that return LARGE_ITEMS values, and similar ones that return two. */
static const struct {
    const char *workers;
    const char *head;
    const char *item; /* is repeated */
    const char *tail;
    const char *small;
} large_reads[] = {
    {"--workers 1", "MGET", " key:1", "\r\n", "MGET key:1 key:2"},
    {"--workers 3", "LRANGE list 0 -1", "", "\r\n", "LRANGE list 0 1"},
    {"--workers 3", "MULTI\r\nDBSIZE\r\n", "GET key:1\r\n", "EXEC\r\n", "MGET key:1 key:2"},
    {"--workers 1", "MULTI\r\nLRANGE list 0 -1\r\n", "", "EXEC\r\n", "LRANGE list 0 1"},
    {"--workers 1 --value-compression yes", "MGET", " key:1", "\r\n", "MGET key:1 key:2"},
    {"--workers 1", "EVAL_RO \"return redis.call('LRANGE', 'list', 0, -1)\" 0", "", "\r\n",
     "EVAL_RO return{1,2} 0"},
};

/* Starts a full server, on which each client of the crowd has sent one large read. */
static struct server large_reads_start(int kind, redisContext **crowd) {
    struct server server =
        server_start(large_reads[kind].workers, NO_FILES, "--maxmemory 128mb", NULL);
    redisContext *client = server_connect(&server);
    load_run(client, (struct load){"redis.call('RPUSH', 'list', v)", LARGE_ITEMS, VALUE_BYTES,
                                   .is_first = true});
    cache_fill(client, "key:");
    redisFree(client);
    crowd_connect(&server, crowd, LARGE_READERS, "SELECT 0");
    for (int i = 0; i < LARGE_READERS; i++) {
        send_repeated(crowd[i], large_reads[kind].head, 1);
        send_repeated(crowd[i], large_reads[kind].item, LARGE_ITEMS);
        send_repeated(crowd[i], large_reads[kind].tail, 1);
    }
    return server;
}

START_TEST(unread_large_replies_stay_within_the_bound_and_delay_no_small_one) {
    redisContext *crowd[LARGE_READERS];
    struct server server = large_reads_start(_i, crowd);
    redisContext *client = server_connect(&server);
    redisReply *reply = redisCommand(client, large_reads[_i].small);
    ck_assert_uint_eq(reply->elements, 2);
    freeReplyObject(reply);
    ck_assert_int_lt(info(client, "evicted_clients"), LARGE_READERS / 3);
    eventually_int(info(client, "evicted_clients"), >=, LARGE_READERS / 3);
    ck_assert_int_le(peak_bytes(&server), LARGE_BOUND_BYTES);
    crowd_free(crowd, LARGE_READERS);
    redisFree(client);
    server_stop(&server);
}
END_TEST

START_TEST(clients_that_read_their_large_replies_all_get_them) {
    redisContext *crowd[LARGE_READERS];
    struct server server = large_reads_start(_i, crowd);
    struct pollfd sockets[LARGE_READERS];
    long long received[LARGE_READERS] = {0};
    for (int i = 0; i < LARGE_READERS; i++) {
        sockets[i] = (struct pollfd){.fd = crowd[i]->fd, .events = POLLIN};
    }
    for (int done = 0; done < LARGE_READERS;) {
        ck_assert_int_gt(poll(sockets, LARGE_READERS, -1), 0);
        for (int i = 0; i < LARGE_READERS; i++) {
            char bytes[16 * 1024];
            if (sockets[i].revents != 0) {
                const ssize_t count = recv(sockets[i].fd, bytes, sizeof(bytes), 0);
                ck_assert_int_gt(count, 0);
                const bool was_done = received[i] >= (long long)LARGE_ITEMS * VALUE_BYTES;
                received[i] += count;
                done += !was_done && received[i] >= (long long)LARGE_ITEMS * VALUE_BYTES;
            }
        }
    }
    ck_assert_int_le(peak_bytes(&server), LARGE_BOUND_BYTES);
    crowd_free(crowd, LARGE_READERS);
    server_stop(&server);
}
END_TEST

/* The client is too slow to make its full socket writable again within OVERFLOW_STALL_MS. */
START_TEST(a_slow_reader_has_not_stalled) {
    struct server server = cache_start("--workers 1");
    redisContext *client = server_connect(&server);
    redisContext *slow = server_connect(&server);
    redisContext *stalled = server_connect(&server);
    send_repeated(slow, "EVAL_RO \"return ('x'):rep(3e7)\" 0\r\n", 1);
    char bytes[8 * 1024];
    ck_assert_int_gt(recv(slow->fd, bytes, sizeof(bytes), 0), 0);
    send_repeated(stalled, "EVAL_RO \"return ('y'):rep(1e7)\" 0\r\n", 1);
    while (info(client, "evicted_clients") == 0) {
        ck_assert_int_gt(recv(slow->fd, bytes, sizeof(bytes), 0), 0);
        usleep(25000); /* pacing */
    }
    for (long long received = 0; received < 20 * MIB;) {
        const ssize_t count = recv(slow->fd, bytes, sizeof(bytes), 0);
        ck_assert_int_gt(count, 0);
        received += count;
    }
    redisFree(stalled);
    redisFree(slow);
    redisFree(client);
    server_stop(&server);
}
END_TEST

/* The input exceeds what is buffered for a held client, and what the sockets hold. */
START_TEST(pipelines_that_are_sent_before_any_reply_is_read_complete) {
    enum { REQUESTS = 30000 };
    struct server server = cache_start(server_worker_options[_i]);
    const pid_t child = fork();
    ck_assert_int_ge(child, 0);
    redisContext *sender = server_connect(&server);
    char echo[VALUE_BYTES + 32];
    snprintf(echo, sizeof(echo), "ECHO %0*d\r\n", VALUE_BYTES, 0);
    send_repeated(sender, echo, REQUESTS);
    int replies = 0;
    for (void *reply; replies < REQUESTS && redisGetReply(sender, &reply) == REDIS_OK; replies++) {
        freeReplyObject(reply);
    }
    if (child == 0) {
        _exit(replies != REQUESTS);
    }
    ck_assert_int_eq(replies, REQUESTS);
    int status = -1;
    ck_assert_int_eq(waitpid(child, &status, 0), child);
    ck_assert_int_eq(status, 0);

    redisContext *stalled = server_connect(&server);
    send_repeated(stalled, echo, REQUESTS);
    expect_info(sender, "evicted_clients", 1);
    redisFree(stalled);
    redisFree(sender);
    server_stop(&server);
}
END_TEST

static const char *const request_heads[] = {"MULTI\r\n", "*2\r\n$4\r\nECHO\r\n$9000000\r\n"};

START_TEST(unfinished_requests_stay_within_the_bound_but_a_single_one_completes) {
    struct server server = cache_start("--workers 1");
    char echo[VALUE_BYTES + 32];
    snprintf(echo, sizeof(echo), "ECHO %0*d\r\n", VALUE_BYTES, 0);
    redisContext *senders[CLIENTS];
    for (int i = 0; i < CLIENTS; i++) {
        senders[i] = server_connect(&server);
        send_repeated(senders[i], request_heads[_i], 1);
        send_repeated(senders[i], echo, 6000);
    }
    redisContext *client = server_connect(&server);
    ck_assert_int_gt(info(client, "evicted_clients"), 0);
    ck_assert_int_le(peak_bytes(&server), CACHE_BOUND_BYTES);
    for (int i = 0; i < CLIENTS; i++) {
        redisFree(senders[i]);
    }
    expect_info(client, "connected_clients", 1);
    ck_assert_str_eq(client_ask_with(client, "EXISTS", 30 * MIB).bytes, ":0");
    redisFree(client);
    server_stop(&server);
}
END_TEST

START_TEST(only_one_unfinished_transaction_is_spared_among_all_workers) {
    struct server server = cache_start("--workers 4");
    char echo[VALUE_BYTES + 32];
    snprintf(echo, sizeof(echo), "ECHO %0*d\r\n", VALUE_BYTES, 0);
    redisContext *senders[CLIENTS];
    crowd_connect(&server, senders, CLIENTS, "MULTI");
    for (int round = 0; round < 100; round++) {
        for (int i = 0; i < CLIENTS; i++) {
            send_repeated(senders[i], echo, 200);
        }
    }
    ck_assert_int_le(peak_bytes(&server), CACHE_BOUND_BYTES);
    crowd_free(senders, CLIENTS);
    server_stop(&server);
}
END_TEST

/* Set by the argument "sample". */
static bool is_sample;

/* Adds each variant of a test, or only the first one in a sample. */
static void add_variants(TCase *tcase, const TTest *test, int count) {
    tcase_add_loop_test(tcase, test, 0, is_sample ? 1 : count);
}

int main(int argc, char **argv) {
    is_sample = argc > 1 && strcmp(argv[1], "sample") == 0;
    Suite *suite = suite_create("resident_memory");
    TCase *tcase = tcase_create("resident_memory");
    tcase_set_timeout(tcase, UNIT_TIMEOUT_SECONDS);
    if (server_is_sanitized()) {
        unit_skip("a sanitized server has another allocator");
    } else {
        add_variants(tcase, resident_memory_stays_within_the_bound_while_sizes_change,
                     UNIT_COUNT(drifts));
        if (is_sample) {
            /* The last variant makes compaction cross the boundaries of many stores. */
            tcase_add_loop_test(tcase, resident_memory_stays_within_the_bound_while_sizes_change,
                                UNIT_COUNT(drifts) - 1, UNIT_COUNT(drifts));
        }
        add_variants(tcase, deleted_values_do_not_pile_up_in_a_script, 2);
        tcase_add_test(tcase, replicas_and_replay_stay_within_the_bound);
        tcase_add_test(tcase, workers_share_the_buffers_of_a_replay);
        add_variants(tcase, memory_returns_after_mass_expiry, 2);
        add_variants(tcase, memory_returns_after_a_large_script, UNIT_COUNT(large_scripts));
        tcase_add_test(tcase, debug_reload_frees_the_old_data_first);
        tcase_add_test(tcase, many_workers_return_their_empty_slabs);
        add_variants(tcase, without_activedefrag_only_memory_purge_compacts, 2);
        suite_add_tcase(suite, tcase);
        tcase = tcase_create("clients");
        tcase_set_timeout(tcase, UNIT_TIMEOUT_SECONDS);
        add_variants(tcase, clients_that_do_not_read_their_pushes_stay_within_the_bound,
                     UNIT_COUNT(listeners));
        add_variants(tcase, a_pipeline_waits_for_its_client_if_no_key_can_be_evicted, 2);
        add_variants(tcase, pipelines_that_are_sent_before_any_reply_is_read_complete, 2);
        add_variants(tcase, unfinished_requests_stay_within_the_bound_but_a_single_one_completes,
                     UNIT_COUNT(request_heads));
        tcase_add_test(tcase, only_one_unfinished_transaction_is_spared_among_all_workers);
        suite_add_tcase(suite, tcase);
        tcase = tcase_create("crowds");
        tcase_set_timeout(tcase, UNIT_TIMEOUT_SECONDS);
        add_variants(tcase, writers_do_not_outrun_the_output_of_their_pushes, UNIT_COUNT(floods));
        add_variants(tcase, the_pushes_of_one_script_stay_within_the_bound_in_a_cgroup,
                     UNIT_COUNT(bursts));
        tcase_add_test(tcase, unread_replies_of_several_workers_stay_within_the_cgroup_limit);
        add_variants(tcase, unread_large_replies_stay_within_the_bound_and_delay_no_small_one,
                     UNIT_COUNT(large_reads));
        add_variants(tcase, clients_that_read_their_large_replies_all_get_them, 4);
        tcase_add_test(tcase, a_slow_reader_has_not_stalled);
        suite_add_tcase(suite, tcase);
        tcase = tcase_create("bursts");
        tcase_set_timeout(tcase, UNIT_TIMEOUT_SECONDS);
        add_variants(tcase, all_receivers_get_a_burst_that_fits_once, UNIT_COUNT(sources));
        add_variants(tcase, a_burst_that_does_not_fit_disconnects_its_receivers,
                     UNIT_COUNT(sources));
        tcase_add_test(tcase, a_large_reply_to_a_subscriber_is_no_part_of_a_burst);
        add_variants(tcase, too_many_changes_for_bcast_invalidate_everything,
                     UNIT_COUNT(bcast_options));
        suite_add_tcase(suite, tcase);
        tcase = tcase_create("scripts");
        tcase_set_timeout(tcase, UNIT_TIMEOUT_SECONDS);
        add_variants(tcase, a_long_script_with_stalled_receivers_stays_within_the_bound,
                     UNIT_COUNT(long_scripts));
        add_variants(tcase, the_log_records_of_a_running_script_evict_no_key,
                     UNIT_COUNT(logging_scripts));
    }
    suite_add_tcase(suite, tcase);
    return unit_run(suite);
}
