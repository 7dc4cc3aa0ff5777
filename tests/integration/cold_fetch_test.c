/* Values on disk: which requests read the disk, and who waits for it. */
#include "tests/integration/cold.h"
#include "tests/integration/faces.h"

#define LINE_BYTES 256
#define LONG "0123456789012345678901234567890123456789"
/* More than the open write buffers of four stores. */
#define LARGE_BYTES 1200000
#define BUFFERED_BYTES_MAX (4LL * 256 * 1024)

static const char *const worker_options[] = {"--workers 1", "--workers 4"};
/* Large values, one in each of four stores. */
static const char *const large_keys[] = {"b", "c", "d", "a"};
static const struct cold_keys keys = {.count = 400, .value_bytes = 1000};

struct rig {
    struct server server;
    redisContext *client;
    struct cold_disk *disk; /* NULL: the real disk, with Linux AIO */
};

/* A server with `keys`, which are still warm. */
static struct rig rig_start(int workers_index, bool has_test_disk) {
    struct rig rig = {.disk = has_test_disk ? cold_disk_begin() : NULL};
    rig.server = server_start(worker_options[workers_index], "--cold-size-max 1gb", NULL);
    cold_disk_end();
    rig.client = server_connect(&rig.server);
    cold_fill(rig.client, keys);
    return rig;
}

/* No worker has waited for the disk in the whole test. */
static void rig_stop(struct rig *rig) {
    ck_assert_int_eq(info(rig->client, "tarn_cold_blocking_reads"), 0);
    redisFree(rig->client);
    server_stop(&rig->server);
}

/* Spills until so many keys are cold. Values that are warmed afterwards stay warm. */
static void spill(redisContext *client, long long count) {
    EXPECT(client, "+OK", "CONFIG SET maxmemory 1");
    expect_info(client, "tarn_cold_keys", count);
    EXPECT(client, "+OK", "CONFIG SET maxmemory 0");
}

/* Brings `keys` and so many other keys to the disk. The large values push them out of the
 * buffers. */
static void freeze(redisContext *client, int others) {
    spill(client, keys.count + others);
    for (size_t i = 0; i < UNIT_COUNT(large_keys); i++) {
        freeReplyObject(redisCommand(client, "SETRANGE %s %d x", large_keys[i], LARGE_BYTES - 1));
    }
    spill(client, keys.count + others + (int)UNIT_COUNT(large_keys));
    const long long bytes = info(client, "tarn_cold_bytes");
    eventually_int(info(client, "tarn_cold_written_bytes"), >=, bytes - BUFFERED_BYTES_MAX);
}

/* Returns once so many clients wait for this cause. */
static void expect_waiters(redisContext *client, const char *cause, int wanted) {
    char field[LINE_BYTES];
    snprintf(field, sizeof(field), "waiting-for=%s", cause);
    for (struct patience patience = PATIENCE;;) {
        redisReply *list = redisCommand(client, "CLIENT LIST");
        ck_assert_ptr_nonnull(list);
        int count = 0;
        for (const char *at = list->str; (at = strstr(at, field)) != NULL; at++) {
            count++;
        }
        freeReplyObject(list);
        if (count == wanted) {
            return;
        }
        patience_wait(&patience, "%d clients have %s, not %d", count, field, wanted);
    }
}

/* Sends inline requests in one write, on a new connection. */
static redisContext *begin(const struct rig *rig, const char *requests) {
    redisContext *client = server_connect(&rig->server);
    ck_assert_int_eq(write(client->fd, requests, strlen(requests)), (ssize_t)strlen(requests));
    return client;
}

/* The next reply is the value that the key with this number had at first. */
static void expect_value(redisContext *client, int number) {
    char *value = cold_value(keys, number);
    EXPECT_NEXT(client, value);
    free(value);
}

START_TEST(commands_that_need_no_value_read_nothing) {
    static const char *const steps[][2] = {
        {"EXISTS key:0 key:1 set none", ":3"},
        {"TYPE set", "+set"},
        {"TOUCH key:0 set", ":2"},
        {"STRLEN key:0", ":1000"},
        {"STRLEN set", "-WRONGTYPE"},
        {"EXPIRE key:0 100000", ":1"},
        {"PEXPIRE key:0 100000000", ":1"},
        {"EXPIREAT key:0 9000000000", ":1"},
        {"PEXPIREAT key:0 8000000000000", ":1"},
        {"EXPIRETIME key:0", ":8000000000"},
        {"PEXPIRETIME key:0", ":8000000000000"},
        {"PERSIST key:0", ":1"},
        {"TTL key:0", ":-1"},
        {"PTTL key:0", ":-1"},
        {"OBJECT IDLETIME key:0", ":"},
        {"OBJECT FREQ key:0", ":"},
        {"WATCH key:0", "+OK"},
        {"SCAN 0 COUNT 100000 TYPE set", "[set]"},
        {"KEYS se*", "[set]"},
        {"RANDOMKEY", ""},
        {"SETNX key:0 v", ":0"},
        {"MSETNX key:0 v none v", ":0"},
        {"RENAME key:0 {key:0}x", "+OK"},
        {"MOVE {key:0}x 1", ":1"},
        {"DEL key:1 set", ":2"},
        {"UNLINK key:2", ":1"},
        {"DELEX key:3", ":1"},
        {"SET key:4 v", "+OK"},
        {"SET key:5 v XX KEEPTTL", "+OK"},
        {"SETEX key:6 1000 v", "+OK"},
        {"PSETEX key:7 1000000 v", "+OK"},
        {"MSET key:8 v key:9 v", "+OK"},
        {"MSETEX 1 key:10 v EX 1000", ":1"},
        {"COPY key:4 key:11 REPLACE", ":1"},
        {"RENAMENX key:5 key:12", ":0"},
        {"RENAME key:5 key:12", "+OK"},
        {"BITOP NOT key:13 key:4", ":1"},
        {"SADD s 1", ":1"},
        {"SUNIONSTORE key:14 s", ":1"},
        {"SINTERSTORE key:15 s", ":1"},
        {"SDIFFSTORE key:16 s s", ":0"},
        {"SORT s STORE key:17", ":1"},
        {"GEOADD z 1 1 m", ":1"},
        {"ZUNIONSTORE key:18 1 z", ":1"},
        {"ZINTERSTORE key:19 1 z", ":1"},
        {"ZDIFFSTORE key:20 1 z", ":1"},
        {"ZRANGESTORE key:21 z 0 -1", ":1"},
        {"GEOSEARCHSTORE key:22 z FROMMEMBER m BYRADIUS 1 km", ":1"},
        {"GEORADIUS z 1 1 1 km STORE key:23", ":1"},
        {"GEORADIUSBYMEMBER z m 1 km STOREDIST key:24", ":1"},
        {"EVAL return(redis.call('restore','key:25',0,redis.call('dump','z'),'replace')) 0", "+OK"},
    };
    struct rig rig = rig_start(_i, false);
    EXPECT(rig.client, ":2", "SADD set a" LONG " b" LONG);
    freeze(rig.client, 1);
    for (size_t i = 0; i < UNIT_COUNT(steps); i++) {
        EXPECT_PART(rig.client, steps[i][1], steps[i][0]);
        ck_assert_msg(info(rig.client, "tarn_cold_reads") == 0, "%s has read", steps[i][0]);
    }
    EXPECT(rig.client, "+OK", "SELECT 1");
    client_send(rig.client, "GET {key:0}x");
    expect_value(rig.client, 0);
    ck_assert_int_eq(info(rig.client, "tarn_cold_reads"), 1);
    ck_assert_int_eq(info(rig.client, "tarn_cold_timed_reads"), 1);
    ck_assert_int_ge(info(rig.client, "tarn_cold_read_p99_usec"),
                     info(rig.client, "tarn_cold_read_usec"));
    rig_stop(&rig);
}
END_TEST

/* Asks for so many of `keys` in one MGET. */
static void expect_mget(redisContext *client, int first, int count) {
    char line[SERVER_REPLY_TEXT_BYTES] = "MGET";
    for (int i = first; i < first + count; i++) {
        snprintf(line + strlen(line), sizeof(line) - strlen(line), " key:%d", i);
    }
    redisReply *reply = redisCommand(client, line);
    ck_assert_ptr_nonnull(reply);
    ck_assert_int_eq((int)reply->elements, count);
    for (int i = 0; i < count; i++) {
        cold_expect_value(reply->element[i], keys, first + i);
    }
    freeReplyObject(reply);
}

/* Each of these requests needs values that are still cold. */
static void expect_fetches(struct rig *rig) {
    static const char *const steps[][2] = {
        {"APPEND key:0 x", ":1001"},
        {"SET key:1 v IFNE v", "+OK"},
        {"DELEX key:2 IFNE v", ":1"},
        {"RENAME key:3 other", "+OK"},
        {"COPY key:4 key:4 DB 2", ":1"},
        {"BITOP NOT key:5 key:5", ":1000"},
        {"SUNIONSTORE set set", ":2"},
        {"EVAL return(redis.call('zunionstore',KEYS[1],1,KEYS[1])) 1 sorted", ":2"},
        {"EVAL return(#redis.call('get',KEYS[1])+#redis.call('get',KEYS[2])) 2 key:6 key:7",
         ":2000"},
        {"BLPOP none list 0", "[list a" LONG "]"},
    };
    redisContext *client = rig->client;
    EXPECT(client, ":2", "SADD set a" LONG " b" LONG);
    EXPECT(client, ":2", "ZADD sorted 1 a" LONG " 2 b" LONG);
    EXPECT(client, ":2", "RPUSH list a" LONG " b" LONG);
    EXPECT(client, ":1", "MOVE key:9 1");
    freeze(client, 3);
    for (size_t i = 0; i < UNIT_COUNT(steps); i++) {
        const long long reads = info(client, "tarn_cold_reads");
        EXPECT(client, steps[i][1], steps[i][0]);
        ck_assert_msg(info(client, "tarn_cold_reads") > reads, "%s has not read", steps[i][0]);
    }
    expect_mget(client, 20, 8);
    expect_mget(client, 30, 170);
    cold_expect(client, (struct cold_keys){.first = 200, .count = 200, .value_bytes = 1000});
    /* With several workers, KEYS makes EXEC run in a stop. */
    EXPECT(client, "+OK", "MULTI");
    EXPECT(client, "+QUEUED", "APPEND key:10 x");
    EXPECT(client, "+QUEUED", "KEYS se*");
    EXPECT(client, "[:1001 [set]]", "EXEC");
    EXPECT(client, "+OK", "MULTI");
    EXPECT(client, "+QUEUED", "APPEND key:8 x");
    EXPECT(client, "+QUEUED", "SELECT 1");
    EXPECT(client, "+QUEUED", "APPEND key:9 x");
    EXPECT(client, "[:1001 +OK :1001]", "EXEC");
    /* Last, because compaction may follow, and move values while they are read. */
    EXPECT(client, "+OK", "SELECT 0");
    EXPECT(client, "x", "GETRANGE a -1 -1");
    ck_assert_int_eq(info(client, "tarn_cold_read_errors"), 0);
}

START_TEST(no_worker_waits_for_the_values_that_a_request_names) {
    struct rig rig = rig_start(_i, false);
    expect_fetches(&rig);
    rig_stop(&rig);
}
END_TEST

START_TEST(threads_read_where_the_system_refuses_asynchronous_reads) {
    struct rig rig = rig_start(_i, true);
    expect_fetches(&rig);
    server_expect_log(&rig.server, "cannot use Linux AIO");
    rig_stop(&rig);
}
END_TEST

START_TEST(a_stalled_disk_holds_up_only_the_clients_that_need_it) {
    struct rig rig = rig_start(_i, true);
    freeze(rig.client, 0);
    rig.disk->reads.stall = true;
    redisContext *reader = begin(&rig, "PING\nGET key:0\nGET key:1\nGET key:0\nPING\n");
    redisContext *killed = begin(&rig, "CLIENT SETNAME killed\nGETDEL key:2\n");
    expect_waiters(rig.client, "cold", 2);
    /* The earlier reply comes meanwhile, unless the connection waits on another worker. */
    struct pollfd ready = {.fd = reader->fd, .events = POLLIN};
    ck_assert(_i != 0 || poll(&ready, 1, SERVER_PATIENCE_SECONDS * 1000) == 1);
    for (int i = 0; i < 4; i++) {
        redisContext *other = begin(&rig, "SET {key:0} v\nGET {key:0}\nSTRLEN key:0\n");
        EXPECT_NEXT(other, "+OK");
        EXPECT_NEXT(other, "v");
        EXPECT_NEXT(other, ":1000");
        redisFree(other);
    }
    EXPECT(rig.client, ":1", "CLIENT KILL NAME killed");
    rig.disk->reads.stall = false;
    EXPECT_NEXT(reader, "+PONG");
    expect_value(reader, 0);
    expect_value(reader, 1);
    expect_value(reader, 0);
    EXPECT_NEXT(reader, "+PONG");
    expect_closed(killed);
    expect_info(rig.client, "tarn_cold_fetched_bytes", 0);

    /* The server ends while clients wait, some of them for the worker's budget. */
    rig.disk->reads.stall = true;
    redisContext *waiters[4];
    for (size_t i = 0; i < UNIT_COUNT(waiters); i++) {
        waiters[i] = begin(&rig, "MGET a b c d\n");
    }
    expect_waiters(rig.client, "cold", UNIT_COUNT(waiters));
    ck_assert(_i != 0 || info(rig.client, "tarn_cold_fetched_bytes") < 3LL * 4 * LARGE_BYTES);
    client_send(rig.client, "SHUTDOWN NOSAVE");
    server_sleep_ms(100);
    rig.disk->reads.stall = false;
    server_expect_end(&rig.server);
    for (size_t i = 0; i < UNIT_COUNT(waiters); i++) {
        redisFree(waiters[i]);
    }
    redisFree(reader);
    redisFree(killed);
    redisFree(rig.client);
}
END_TEST

/* One worker, because a busy store is left out of a pipeline's reads. */
START_TEST(a_pipeline_waits_once_and_its_replies_leave_together) {
    struct rig rig = rig_start(0, true);
    EXPECT(rig.client, ":1", "MOVE key:399 1");
    freeze(rig.client, 0);
    EXPECT(rig.client, "+OK", "CONFIG SET slowlog-log-slower-than 0 slow-wait-threshold 0");
    EXPECT(rig.client, "+OK", "SLOWLOG RESET");
    redisContext *reader = begin(&rig, "GET key:398\nGET key:397\nSELECT 1\nGET key:399\n");
    expect_value(reader, 398);
    expect_value(reader, 397);
    EXPECT_NEXT(reader, "+OK");
    expect_value(reader, 399);
    const struct reply_text log = client_ask(rig.client, "SLOWLOG GET 20");
    const char *wait = strstr(log.bytes, "waited for cold");
    ck_assert_msg(wait != NULL && strstr(wait + 1, "waited for cold") == NULL, "%s", log.bytes);

    /* Housekeeping sends earlier replies now and then. */
    const int pipelines = 50;
    const long long writes = info(rig.client, "total_writes_processed");
    for (int i = 0; i < pipelines; i++) {
        redisAppendCommand(rig.client, "PING");
        redisAppendCommand(rig.client, "GET key:%d", i);
        freeReplyObject(cold_reply(rig.client));
        freeReplyObject(cold_reply(rig.client));
    }
    ck_assert_int_lt(info(rig.client, "total_writes_processed") - writes, 2LL * pipelines);
    redisFree(reader);
    rig_stop(&rig);
}
END_TEST

START_TEST(a_request_sees_what_happened_to_its_key_during_the_read) {
    static const char *const cases[][3] = {
        {"GET key:0\n", "SET key:0 new", "new"},
        {"APPEND key:1 x\n", "DEL key:1", ":1"},
        {"APPEND key:2 x\n", "PEXPIREAT key:2 1", ":1"},
        {"APPEND key:3 x\n", "EXPIRE key:3 100000", ":1001"},
        {"APPEND key:4 x\n", "RENAME key:4 {key:4}x", ":1"},
        {"APPEND key:5 x\n", "SWAPDB 0 1", ":1"},
        {"SELECT 1\nAPPEND key:6 x\n", "FLUSHALL", ":1"},
    };
    struct rig rig = rig_start(_i, true);
    freeze(rig.client, 0);
    for (size_t i = 0; i < UNIT_COUNT(cases); i++) {
        rig.disk->reads.stall = true;
        redisContext *reader = begin(&rig, cases[i][0]);
        cold_expect_stalled(&rig.disk->reads, 1);
        ck_assert_int_ne(client_ask(rig.client, cases[i][1]).bytes[0], '-');
        rig.disk->reads.stall = false;
        if (strstr(cases[i][0], "SELECT") != NULL) {
            EXPECT_NEXT(reader, "+OK");
        }
        EXPECT_NEXT(reader, cases[i][2]);
        redisFree(reader);
    }
    expect_info(rig.client, "tarn_cold_files", 0);
    rig_stop(&rig);
}
END_TEST

START_TEST(a_blocked_client_keeps_no_fetched_values) {
    struct rig rig = rig_start(_i, false);
    freeze(rig.client, 0);
    redisContext *reader = begin(&rig, "GET key:0\nBLPOP list 0\nGET key:1\n");
    expect_value(reader, 0);
    expect_info(rig.client, "tarn_cold_fetched_bytes", 0);
    EXPECT(rig.client, ":1", "RPUSH list a");
    EXPECT_NEXT(reader, "[list a]");
    expect_value(reader, 1);
    redisFree(reader);
    rig_stop(&rig);
}
END_TEST

START_TEST(a_read_waits_for_room_but_is_never_refused) {
    struct rig rig = rig_start(_i, true);
    freeze(rig.client, 0);
    cold_fill(rig.client,
              (struct cold_keys){.prefix = "more:", .count = 100, .value_bytes = 80000});
    rig.disk->writes.stall = true;
    EXPECT(rig.client, "+OK", "CONFIG SET maxmemory 1");
    redisContext *reader = begin(&rig, "GET key:0\n");
    expect_waiters(rig.client, "memory", 1);
    EXPECT(rig.client, ":1000", "STRLEN key:0");
    rig.disk->writes.stall = false;
    expect_value(reader, 0);
    /* This reply is larger than maxmemory. */
    expect_mget(rig.client, 1, keys.count - 1);
    redisFree(reader);
    rig_stop(&rig);
}
END_TEST

START_TEST(a_request_reads_the_values_beyond_its_limit_itself) {
    struct rig rig = rig_start(_i, false);
    EXPECT(rig.client, ":67108864", "SETRANGE huge 67108863 x");
    freeze(rig.client, 1);
    /* One value counts once, however often the request names it. */
    EXPECT(rig.client, "+OK", "MULTI");
    for (int i = 0; i < 64; i++) {
        EXPECT(rig.client, "+QUEUED", "GETBIT a 0");
    }
    EXPECT(rig.client, "+QUEUED", "APPEND key:0 x");
    EXPECT_PART(rig.client, ":0 :1001]", "EXEC");
    ck_assert_int_eq(info(rig.client, "tarn_cold_blocking_reads"), 0);
    EXPECT(rig.client, ":1001", "EVAL return(redis.call('append',KEYS[2],'x')) 2 huge key:1");
    ck_assert_int_eq(info(rig.client, "tarn_cold_blocking_reads"), 1);
    EXPECT(rig.client, ":1", "DEL huge");
    redisFree(rig.client);
    server_stop(&rig.server);
}
END_TEST

/* The tag b is on the first shard, and the tag a on the second. */
START_TEST(forwarded_requests_and_transactions_over_shards_fetch_ahead) {
    struct server nodes[2];
    redisContext *owners[2];
    faces_start(nodes, 2, worker_options[_i]);
    faces_form(nodes, 2, 2);
    redisContext *client = standalone_connect(&nodes[0]);
    /* Less than a third of the values is warmed, so compaction moves no value during a read. */
    const struct cold_keys sides[2] = {{.prefix = "{b}", .count = 16, .value_bytes = 300000},
                                       {.prefix = "{a}", .count = 16, .value_bytes = 300000}};
    for (size_t i = 0; i < 2; i++) {
        owners[i] = server_connect(&nodes[i]);
        cold_fill(owners[i], sides[i]);
        EXPECT(owners[i], "+OK", "CONFIG SET cold-size-max 1gb");
        spill(owners[i], sides[i].count);
    }
    EXPECT(client, ":300001", "APPEND {a}0 x");
    redisReply *both = redisCommand(client, "MGET {b}1 {a}1");
    ck_assert_int_eq((int)both->elements, 2);
    cold_expect_value(both->element[0], sides[0], 1);
    cold_expect_value(both->element[1], sides[1], 1);
    freeReplyObject(both);
    EXPECT(client, "+OK", "MULTI");
    EXPECT(client, "+QUEUED", "APPEND {a}2 x");
    EXPECT(client, "+QUEUED", "APPEND {b}2 x");
    EXPECT(client, "[:300001 :300001]", "EXEC");
    EXPECT(client, "+OK", "RENAME {a}3 {b}3");
    ck_assert_int_eq(info(owners[0], "tarn_cold_hits"), 2);
    ck_assert_int_eq(info(owners[1], "tarn_cold_hits"), 4);
    for (size_t i = 0; i < 2; i++) {
        ck_assert_int_eq(info(owners[i], "tarn_cold_blocking_reads"), 0);
        redisFree(owners[i]);
    }
    redisFree(client);
    nodes_stop(nodes, 2);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        commands_that_need_no_value_read_nothing,
        no_worker_waits_for_the_values_that_a_request_names,
        threads_read_where_the_system_refuses_asynchronous_reads,
        a_stalled_disk_holds_up_only_the_clients_that_need_it,
        a_pipeline_waits_once_and_its_replies_leave_together,
        a_request_sees_what_happened_to_its_key_during_the_read,
        a_blocked_client_keeps_no_fetched_values,
        a_read_waits_for_room_but_is_never_refused,
        a_request_reads_the_values_beyond_its_limit_itself,
        forwarded_requests_and_transactions_over_shards_fetch_ahead,
    };
    return unit_run(server_suite("cold_fetch", tests, UNIT_COUNT(tests)));
}
