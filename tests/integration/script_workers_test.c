/* Scripts on several workers at once: each is as if it ran alone, whatever keys it wants. Of three
 * workers the first has b, f and two, the second c, z and one, the third a, d and x. */
#include "tests/integration/nodes.h"
#include "tests/integration/replicas.h"

#include <sys/resource.h>

#define CLIENTS 6
#define ROUNDS 40
#define BATCH 25

static void send_script(redisContext *client, const char *source, const char *rest) {
    char format[128];
    snprintf(format, sizeof(format), "EVAL %%s %s", rest);
    ck_assert_int_eq(redisAppendCommand(client, format, source), REDIS_OK);
    for (int is_sent = 0; !is_sent;) {
        ck_assert_int_eq(redisBufferWrite(client, &is_sent), REDIS_OK);
    }
}

#define EXPECT_SCRIPT(client, wanted, source, rest)                                                \
    do {                                                                                           \
        send_script((client), (source), (rest));                                                   \
        EXPECT_NEXT((client), (wanted));                                                           \
    } while (0)

/* ---- one after the other ---- */

START_TEST(a_script_reaches_keys_of_all_workers) {
    struct server server = server_start("--workers 3", NULL);
    redisContext *client = server_connect(&server);
    EXPECT(client, "+OK", "MSET a 1 b 2 c 3");
    for (int i = 0; i < 3; i++) {
        EXPECT_SCRIPT(client, "[1 2 3]",
                      "return {redis.call('GET', 'a'), redis.call('GET', 'b'), "
                      "redis.call('GET', 'c')}",
                      "1 a");
    }
    EXPECT_SCRIPT(client, "[:2 :3 :4 :3 hello]",
                  "local own = redis.call('INCR', KEYS[1]) "
                  "return {own, redis.call('INCR', 'b'), redis.call('INCR', 'c'), "
                  "redis.call('DBSIZE'), ARGV[1]}",
                  "1 a hello");
    EXPECT(client, "[2 3 4]", "MGET a b c");
    /* A failure behind writes to several workers changes nothing of them. */
    EXPECT_SCRIPT(client, "[:3 :4]",
                  "return {redis.call('INCR', 'a'), redis.pcall('INCR', 'b'), "
                  "redis.pcall('LPUSH', 'c', 'x').ok}",
                  "1 a");
    EXPECT(client, "[3 4 4]", "MGET a b c");
    redisFree(client);
    server_stop(&server);
}
END_TEST

/* The script begins anew in a stop, for DBSIZE. */
START_TEST(statistics_count_each_command_of_a_script_once) {
    struct server server = server_start("--workers 3", NULL);
    redisContext *client = server_connect(&server);
    EXPECT(client, "+OK", "MSET a 1 b 2 c 3");
    for (char key[] = "a"; key[0] <= 'c'; key[0]++) {
        char script[192];
        snprintf(script, sizeof(script),
                 "redis.call('GET', KEYS[1]) redis.pcall('LLEN', KEYS[1]) redis.pcall('GET') "
                 "redis.call('DBSIZE') return redis.call('MGET', 'a', 'b', 'c', 'none%s')",
                 key);
        redisReply *reply = redisCommand(client, "EVAL %s 1 %s", script, key);
        ck_assert_uint_eq(reply->elements, 4);
        freeReplyObject(reply);
    }
    const struct reply_text commands = client_ask(client, "INFO commandstats");
    const char *get = strstr(commands.bytes, "cmdstat_get:calls=3,");
    const char *llen = strstr(commands.bytes, "cmdstat_llen:calls=3,");
    ck_assert(get != NULL && llen != NULL);
    ck_assert_int_eq(strncmp(strstr(get, "rejected"), "rejected_calls=3,", 17), 0);
    ck_assert_int_eq(strncmp(strstr(llen, "failed"), "failed_calls=3", 14), 0);
    const struct reply_text errors = client_ask(client, "INFO errorstats");
    ck_assert_ptr_nonnull(strstr(errors.bytes, "errorstat_ERR:count=3\r\n"));
    ck_assert_ptr_nonnull(strstr(errors.bytes, "errorstat_WRONGTYPE:count=3\r\n"));
    const struct reply_text stats = client_ask(client, "INFO stats");
    ck_assert_ptr_nonnull(strstr(stats.bytes, "keyspace_hits:15\r\n"));
    ck_assert_ptr_nonnull(strstr(stats.bytes, "keyspace_misses:3\r\n"));
    redisFree(client);
    server_stop(&server);
}
END_TEST

START_TEST(a_script_that_reads_often_takes_no_memory_for_it) {
    struct server server = server_start("--workers 3", "--busy-reply-threshold 0", NULL);
    redisContext *client = server_connect(&server);
    EXPECT(client, ":0", "EVAL return(redis.call('EXISTS',KEYS[1])) 1 a");
    long long before = info(client, "used_memory");
    send_script(client, "for i = 1, 1000000 do redis.call('EXISTS', KEYS[1]) end return 1", "1 a");
    EXPECT_NEXT(client, ":1");
    ck_assert_int_lt(info(client, "used_memory"), before + 1000000);
    redisFree(client);
    server_stop(&server);
}
END_TEST

START_TEST(a_script_that_cannot_catch_its_end_begins_anew) {
    struct server server = server_start("--workers 3", NULL);
    redisContext *client = server_connect(&server);
    EXPECT(client, "+OK", "SET c 3");
    EXPECT_SCRIPT(client, ":1",
                  "local is_right, value = pcall(redis.pcall, 'DBSIZE') "
                  "if not is_right then redis.call('SET', 'a', 'caught') end return value",
                  "1 a");
    EXPECT(client, "nil", "GET a");
    redisFree(client);
    server_stop(&server);
}
END_TEST

/* The element is not for the client that waits until the script has ended. */
START_TEST(who_waits_for_a_key_of_another_worker_is_served_behind_the_script) {
    struct server server = server_start("--workers 3", NULL);
    redisContext *client = server_connect(&server);
    redisContext *waiting = server_connect(&server);
    client_send(waiting, "BLPOP c z 0");
    expect_waiting(client, 1);
    EXPECT_SCRIPT(client, "[:1 :1 :1]",
                  "redis.call('SET', KEYS[1], 1) "
                  "return {redis.call('RPUSH', 'z', 'first'), redis.call('RPUSH', 'c', 'second'), "
                  "redis.call('LLEN', 'z')}",
                  "1 a");
    EXPECT_NEXT(waiting, "[c second]");
    EXPECT(client, "[first]", "LRANGE z 0 -1");
    redisFree(waiting);
    redisFree(client);
    server_stop(&server);
}
END_TEST

START_TEST(all_workers_call_the_functions_that_there_are_now) {
    struct server server = server_start("--workers 3", NULL);
    redisContext *client = server_connect(&server);
    for (int version = 0; version < 5; version++) {
        char source[128];
        snprintf(source, sizeof(source),
                 "#!lua name=l\nredis.register_function('f', function(keys) "
                 "redis.call('INCR', keys[1]) return %d end)",
                 version);
        redisReply *reply = redisCommand(client, "FUNCTION LOAD REPLACE %s", source);
        ck_assert_str_eq(reply->str, "l");
        freeReplyObject(reply);
        char wanted[8];
        snprintf(wanted, sizeof(wanted), ":%d", version);
        EXPECT(client, wanted, "FCALL f 1 a");
        EXPECT(client, wanted, "FCALL f 1 b");
        EXPECT(client, wanted, "FCALL f 1 c");
        EXPECT(client, wanted, "FCALL f 1 a");
    }
    EXPECT(client, "[10 5 5]", "MGET a b c");
    redisFree(client);
    server_stop(&server);
}
END_TEST

/* ---- long ones ---- */

/* One client may be connected to the worker that the script runs on, and has to wait. */
static struct reply_text read_any(redisContext *const clients[3], size_t *index) {
    struct pollfd ready[3];
    for (size_t i = 0; i < 3; i++) {
        ready[i] = (struct pollfd){.fd = clients[i]->fd, .events = POLLIN};
    }
    ck_assert_int_gt(poll(ready, 3, SERVER_PATIENCE_SECONDS * 1000), 0);
    *index = ready[0].revents != 0 ? 0 : ready[1].revents != 0 ? 1 : 2;
    return client_read(clients[*index]);
}

static void run_long_script(bool is_in_exec) {
    struct server server = server_start("--workers 3", "--busy-reply-threshold 1000000", NULL);
    server_expect_log(&server, "Ready to accept connections"); /* The last stop of a start. */
    redisContext *running = server_connect(&server);
    redisContext *clients[3];
    for (size_t i = 0; i < 3; i++) {
        clients[i] = server_connect(&server);
    }
    if (is_in_exec) {
        EXPECT(running, "+OK", "MULTI");
        EXPECT(running, "+QUEUED", "EVAL return(1) 0");
    }
    send_script(running, "redis.call('GET', KEYS[1]) while true do end", "1 a");
    if (is_in_exec) {
        EXPECT_NEXT(running, "+QUEUED");
        client_send(running, "EXEC");
    }
    for (size_t i = 0; i < 3; i++) {
        if (is_in_exec) { /* Scripts that write come behind it. */
            client_send(clients[i], "INCR b");
        } else {
            send_script(clients[i], "return redis.call('INCR', KEYS[1])", "1 b");
        }
    }
    struct reply_text answer;
    do {
        size_t i;
        answer = read_any(clients, &i);
        /* It may not have begun when the first of them come. */
        if (strcmp(answer.bytes, "+OK") != 0) {
            client_send(clients[i], "SCRIPT KILL");
        }
    } while (strcmp(answer.bytes, "+OK") != 0);
    ck_assert_ptr_nonnull(strstr(client_read(running).bytes, "Script killed by user"));
    for (size_t i = 0; i < 3; i++) {
        redisFree(clients[i]);
    }
    redisFree(running);
    server_stop(&server);
}

START_TEST(a_long_script_leaves_other_workers_alone_until_it_is_busy) {
    run_long_script(false);
}
END_TEST

START_TEST(exec_with_a_long_script_leaves_other_workers_alone) {
    run_long_script(true);
}
END_TEST

static void kill_when_busy(redisContext *client) {
    struct reply_text answer;
    eventually_msg(strncmp((answer = client_ask(client, "PING")).bytes, "-BUSY", 5) == 0,
                   "PING: got '%s'", answer.bytes);
    EXPECT(client, "+OK", "SCRIPT KILL");
}

/* Each of them is to be busy, and only one can be. Who is connected to the worker of the first one
 * may be read when that is busy, and refused. */
START_TEST(endless_scripts_of_two_workers_can_be_killed_one_after_the_other) {
    struct server server = server_start("--workers 3", "--busy-reply-threshold 500", NULL);
    redisContext *client = server_connect(&server);
    redisContext *running[4];
    for (size_t i = 0; i < UNIT_COUNT(running); i++) {
        running[i] = server_connect(&server);
    }
    for (size_t i = 0; i < UNIT_COUNT(running); i++) {
        send_script(running[i], "redis.call('GET', KEYS[1]) while true do end",
                    i == 0 ? "1 a" : "1 b");
    }
    size_t killed = 0;
    for (size_t answered = 0; answered < UNIT_COUNT(running);) {
        struct pollfd ready = {.fd = running[answered]->fd, .events = POLLIN};
        if (poll(&ready, 1, 0) == 1) {
            struct reply_text answer = client_read(running[answered++]);
            killed += strstr(answer.bytes, "Script killed by user") != NULL;
        } else if (strncmp(client_ask(client, "PING").bytes, "-BUSY", 5) == 0) {
            EXPECT(client, "+OK", "SCRIPT KILL");
        }
    }
    ck_assert_uint_ge(killed, 1); /* Two, unless the machine is slow. */
    EXPECT(client, "+OK", "MSET a 1 b 2 c 3");
    for (size_t i = 0; i < UNIT_COUNT(running); i++) {
        redisFree(running[i]);
    }
    redisFree(client);
    server_stop(&server);
}
END_TEST

/* All three ask for the script's end until it has answered. */
static struct reply_text read_while_killing(redisContext *running, redisContext *const clients[3]) {
    struct pollfd end = {.fd = running->fd, .events = POLLIN};
    for (size_t i = 0; i < 3; i++) {
        client_send(clients[i], "SCRIPT KILL");
    }
    while (poll(&end, 1, 1) == 0) {
        for (size_t i = 0; i < 3; i++) {
            struct pollfd ready = {.fd = clients[i]->fd, .events = POLLIN};
            if (poll(&ready, 1, 0) == 1) {
                client_read(clients[i]);
                client_send(clients[i], "SCRIPT KILL");
            }
        }
    }
    for (size_t i = 0; i < 3; i++) {
        client_read(clients[i]);
    }
    return client_read(running);
}

START_TEST(a_script_that_was_killed_does_not_begin_anew) {
    struct server server = server_start("--workers 3", "--busy-reply-threshold 1000000", NULL);
    redisContext *running = server_connect(&server);
    redisContext *clients[3];
    for (size_t i = 0; i < 3; i++) {
        clients[i] = server_connect(&server);
    }
    /* The match takes a moment, in which Lua does not look up. If this process stands still for as
     * long, the script ends by itself. */
    struct reply_text answer;
    do {
        send_script(running,
                    "for i = 1, 150000 do end string.find(string.rep('a', 700), '^.-.-.-b') "
                    "return redis.call('DBSIZE')",
                    "1 a");
        answer = read_while_killing(running, clients);
    } while (strcmp(answer.bytes, ":0") == 0);
    ck_assert_msg(strstr(answer.bytes, "Script killed by user") != NULL, "got %s", answer.bytes);
    for (size_t i = 0; i < 3; i++) {
        redisFree(clients[i]);
    }
    redisFree(running);
    server_stop(&server);
}
END_TEST

START_TEST(commands_that_wait_for_a_stop_hear_that_a_script_is_busy) {
    struct server server = server_start("--workers 3", "--busy-reply-threshold 300", NULL);
    redisContext *running = server_connect(&server);
    redisContext *waiting[3];
    for (size_t i = 0; i < 3; i++) {
        waiting[i] = server_connect(&server);
    }
    redisContext *client = server_connect(&server);
    EXPECT(client, "+OK", "SET a 1");
    send_script(running, "redis.log(redis.LOG_WARNING, 'has begun') while true do end", "1 a");
    server_expect_log(&server, "has begun");
    for (size_t i = 0; i < 3; i++) {
        client_send(waiting[i], "RANDOMKEY");
    }
    for (size_t i = 0; i < 3; i++) {
        ck_assert_ptr_nonnull(strstr(client_read(waiting[i]).bytes, "-BUSY"));
    }
    kill_when_busy(client);
    ck_assert_ptr_nonnull(strstr(client_read(running).bytes, "Script killed by user"));
    for (size_t i = 0; i < 3; i++) {
        EXPECT(waiting[i], "a", "RANDOMKEY");
    }
    for (size_t i = 0; i < 3; i++) {
        redisFree(waiting[i]);
    }
    redisFree(running);
    redisFree(client);
    server_stop(&server);
}
END_TEST

START_TEST(commands_that_wait_for_the_store_of_a_long_script_hear_that_it_is_busy) {
    struct server server = server_start("--workers 3", "--busy-reply-threshold 300", NULL);
    redisContext *running = server_connect(&server);
    redisContext *waiting[3];
    for (size_t i = 0; i < 3; i++) {
        waiting[i] = server_connect(&server);
    }
    send_script(running, "redis.log(redis.LOG_WARNING, 'It runs.') while true do end", "1 b");
    server_expect_log(&server, "It runs.");
    for (size_t i = 0; i < 3; i++) {
        client_send(waiting[i], "MGET a b c");
    }
    for (size_t i = 0; i < 3; i++) {
        ck_assert_int_eq(strncmp(client_read(waiting[i]).bytes, "-BUSY", 5), 0);
    }
    kill_when_busy(waiting[0]);
    for (size_t i = 0; i < 3; i++) {
        redisFree(waiting[i]);
    }
    redisFree(running);
    server_stop(&server);
}
END_TEST

/* The SET is in the log's open frame, and the tick that would append it does not end. */
START_TEST(a_write_before_an_endless_script_holds_up_no_reply) {
    struct server server =
        server_start("--workers 3", "--appendonly yes", "--busy-reply-threshold 300", NULL);
    redisContext *clients[4];
    for (size_t i = 0; i < UNIT_COUNT(clients); i++) {
        clients[i] = server_connect(&server);
        EXPECT(clients[i], "+PONG", "PING");
    }
    ck_assert_int_eq(redisAppendCommand(clients[0], "SET c 1"), REDIS_OK);
    send_script(clients[0], "redis.call('SET', KEYS[1], 1) while true do end", "1 a");
    /* Sends PING only once the script is busy: an earlier PONG could be held until it ends. */
    server_expect_log(&server, "A script runs for");
    EXPECT_PART(clients[3], "-BUSY", "PING");
    ck_assert_int_eq(strncmp(client_ask(clients[3], "SCRIPT KILL").bytes, "-UNKILLABLE", 11), 0);
    for (size_t i = 0; i < UNIT_COUNT(clients); i++) {
        redisFree(clients[i]);
    }
    server_kill(&server);
    server_restart(&server, "--appendonly yes", NULL);
    server_stop(&server);
}
END_TEST

/* Only one script at a time may have written. The others' workers serve whoever has no script. */
START_TEST(scripts_that_write_wait_for_one_that_writes_long) {
    struct server server = server_start("--workers 3", NULL);
    redisContext *running = server_connect(&server);
    redisContext *waiting = server_connect(&server);
    redisContext *client = server_connect(&server);
    EXPECT(client, "+OK", "SET d 0");
    send_script(running,
                "redis.call('INCR', KEYS[1]) for i = 1, 30000000 do end "
                "return redis.call('INCR', 'b')",
                "1 a");
    send_script(waiting, "return redis.call('INCR', KEYS[1])", "1 b");
    for (int i = 0; i < 100; i++) {
        EXPECT(client, "+OK", "SET c 1");
        EXPECT(client, "+OK", "SET f 1");
    }
    struct reply_text first = client_read(running);
    struct reply_text second = client_read(waiting);
    ck_assert_msg(strcmp(first.bytes, second.bytes) != 0, "both got %s", first.bytes);
    EXPECT(client, "2", "GET b");
    redisFree(running);
    redisFree(waiting);
    redisFree(client);
    server_stop(&server);
}
END_TEST

/* Otherwise the target would have the key without what the script writes to it. */
static void migrate_beside_a_script(struct server server) {
    struct server target = server_start(NULL);
    redisContext *client = server_connect(&server);
    redisContext *running = server_connect(&server);
    EXPECT(client, "+OK", "SET c 1");
    send_script(running,
                "redis.call('INCR', KEYS[1]) redis.log(redis.LOG_WARNING, 'It runs.') "
                "for i = 1, 30000000 do end return redis.call('INCR', 'c')",
                "1 a");
    server_expect_log(&server, "It runs.");
    char command[64];
    snprintf(command, sizeof(command), "MIGRATE 127.0.0.1 %d c 0 60000", target.port);
    EXPECT(client, "+OK", command);
    EXPECT_NEXT(running, ":2");
    EXPECT(client, "nil", "GET c");
    redisContext *there = server_connect(&target);
    EXPECT(there, "2", "GET c");
    redisFree(there);
    redisFree(running);
    redisFree(client);
    server_stop(&target);
    server_stop(&server);
}

START_TEST(migrate_waits_for_a_script_that_may_come_to_the_key) {
    migrate_beside_a_script(server_start("--workers 3", NULL));
}
END_TEST

START_TEST(migrate_waits_for_a_script_that_may_come_to_a_key_of_another_slot) {
    struct server node = node_start("--workers 3");
    node_expect_soon(&node, "+OK", "CLUSTER ADDSLOTSRANGE 0 16383");
    node_expect_soon(&node, "cluster_state:ok", "CLUSTER INFO");
    migrate_beside_a_script(node);
}
END_TEST

START_TEST(the_server_ends_while_a_script_runs_long) {
    struct server server = server_start("--workers 3", "--busy-reply-threshold 300", NULL);
    redisContext *running = server_connect(&server);
    redisContext *client = server_connect(&server);
    send_script(running,
                "redis.call('SET', KEYS[1], 1) redis.log(redis.LOG_WARNING, 'It has written.') "
                "while true do end",
                "1 a");
    server_expect_log(&server, "It has written.");
    struct reply_text answer;
    /* The script cannot be killed before it counts as busy. */
    eventually_text((answer = client_ask(client, "SCRIPT KILL")).bytes, TEXT_LACKS, "-NOTBUSY");
    ck_assert_int_eq(strncmp(answer.bytes, "-UNKILLABLE", 11), 0);
    client_send(client, "SHUTDOWN NOSAVE"); /* Before it is busy. */
    ck_assert_int_eq(waitpid(server.pid, NULL, 0), server.pid);
    redisFree(running);
    redisFree(client);
    server_remove_folder(server.folder);
}
END_TEST

/* ---- many at once ---- */

/* Each moves something from one counter to another in its own way, so their sum stays 0. */
static const char *const transfers[] = {
    /* It names both. */
    "redis.call('DECRBY', KEYS[1], 5) return redis.call('INCRBY', KEYS[2], 5)",
    /* It has written before it wants a key that it does not name. */
    "redis.call('DECRBY', KEYS[1], 3) return redis.call('INCRBY', ARGV[1], 3)",
    /* It only reads before. */
    ("local value = redis.call('GET', KEYS[1]) or 0 redis.call('GET', ARGV[1]) "
     "redis.call('SET', KEYS[1], value - 1) return redis.call('INCRBY', ARGV[1], 1)"),
    /* It stays on its worker. */
    "redis.call('INCRBY', KEYS[1], 2) return redis.call('DECRBY', KEYS[1], 2)",
};
#define SUM                                                                                        \
    "local sum = 0 for _, key in ipairs({'a', 'b', 'c', 'd', 'f', 'z'}) do "                       \
    "sum = sum + (redis.call('GET', key) or 0) end return sum"
#define KINDS (UNIT_COUNT(transfers) + 3)

static const char *const counters[] = {"a", "b", "c", "d", "f", "z"};

struct batch {
    redisContext *client;
    bool sums[BATCH];   /* which of them ask for the sum, ... */
    bool queues[BATCH]; /* ... or are transactions */
};

static void batch_send(struct batch *batch, unsigned *seed) {
    for (int i = 0; i < BATCH; i++) {
        const char *from = counters[(size_t)rand_r(seed) % UNIT_COUNT(counters)];
        const char *to = counters[(size_t)rand_r(seed) % UNIT_COUNT(counters)];
        size_t kind = (size_t)rand_r(seed) % KINDS;
        batch->sums[i] = kind == UNIT_COUNT(transfers);
        batch->queues[i] = kind > UNIT_COUNT(transfers) + 1;
        if (kind < UNIT_COUNT(transfers)) {
            redisAppendCommand(batch->client, "EVAL %s %s %s %s", transfers[kind],
                               kind == 0 ? "2" : "1", from, to);
        } else if (batch->sums[i]) {
            redisAppendCommand(batch->client, "EVAL_RO %s 0", SUM);
        } else if (batch->queues[i]) {
            redisAppendCommand(batch->client, "MULTI");
            redisAppendCommand(batch->client, "DECRBY %s 4", from);
            redisAppendCommand(batch->client, "EVAL %s 1 %s %s",
                               transfers[1 + (size_t)rand_r(seed) % 2], from, to);
            redisAppendCommand(batch->client, "INCRBY %s 4", from);
            redisAppendCommand(batch->client, "EXEC");
        } else {
            redisAppendCommand(batch->client, "INCRBY %s 0", from);
        }
    }
    for (int is_sent = 0; !is_sent;) {
        ck_assert_int_eq(redisBufferWrite(batch->client, &is_sent), REDIS_OK);
    }
}

static void batch_read(const struct batch *batch) {
    for (int i = 0; i < BATCH; i++) {
        redisReply *reply = NULL;
        for (int queued = 0; batch->queues[i] && queued < 4; queued++) {
            ck_assert_int_eq(redisGetReply(batch->client, (void **)&reply), REDIS_OK);
            freeReplyObject(reply);
        }
        ck_assert_int_eq(redisGetReply(batch->client, (void **)&reply), REDIS_OK);
        if (batch->queues[i]) {
            ck_assert_int_eq(reply->type, REDIS_REPLY_ARRAY);
            ck_assert_int_eq(reply->element[1]->type, REDIS_REPLY_INTEGER);
            freeReplyObject(reply);
            continue;
        }
        ck_assert_msg(reply->type == REDIS_REPLY_INTEGER, "got %s", reply->str);
        ck_assert_msg(!batch->sums[i] || reply->integer == 0, "the sum is %lld", reply->integer);
        freeReplyObject(reply);
    }
}

static void expect_sum_of_zero(redisContext *client) {
    redisReply *reply = redisCommand(client, "MGET a b c d f z");
    long long sum = 0;
    for (size_t i = 0; i < reply->elements; i++) {
        sum += reply->element[i]->str == NULL ? 0 : strtoll(reply->element[i]->str, NULL, 10);
    }
    freeReplyObject(reply);
    ck_assert_int_eq(sum, 0);
    EXPECT_SCRIPT(client, ":0", SUM, "0");
}

/* What stops workers for reasons of its own. */
static const char *const stopping[] = {
    "CONFIG SET slowlog-max-len 100",
    "BGSAVE",
    "FLUSHALL",
    "MSET x 1 two 2 one 3",
    "SCRIPT FLUSH",
    "INFO",
    "DBSIZE",
    "CONFIG SET maxmemory 0",
};

START_TEST(scripts_of_all_workers_keep_the_sum_of_their_counters) {
    struct server server = server_start("--workers 3", NULL);
    struct server second = server_start("--workers 2", NULL);
    redisContext *client = server_connect(&server);
    redisContext *replica = server_connect(&second);
    follow(replica, server.port);
    wait_for_link(replica, true);
    struct batch batches[CLIENTS];
    unsigned seed = 1;
    for (int i = 0; i < CLIENTS; i++) {
        batches[i].client = server_connect(&server);
    }
    for (int round = 0; round < ROUNDS; round++) {
        for (int i = 0; i < CLIENTS; i++) {
            batch_send(&batches[i], &seed);
        }
        redisReply *reply = redisCommand(client, stopping[(size_t)round % UNIT_COUNT(stopping)]);
        ck_assert_ptr_nonnull(reply);
        freeReplyObject(reply);
        expect_sum_of_zero(client);
        expect_sum_of_zero(replica);
        for (int i = 0; i < CLIENTS; i++) {
            batch_read(&batches[i]);
        }
    }
    expect_same(client, replica);
    for (int i = 0; i < CLIENTS; i++) {
        redisFree(batches[i].client);
    }
    redisFree(replica);
    redisFree(client);
    server_stop(&second);
    server_stop(&server);
}
END_TEST

START_TEST(a_crash_leaves_scripts_of_all_workers_whole) {
    static const char *const options[] = {"--workers 3", "--workers 1", "--workers 2"};
    struct server server = server_start(options[0], "--appendonly yes", NULL);
    unsigned seed = 2;
    for (size_t round = 1; round < 10; round++) {
        struct batch batches[CLIENTS];
        for (int i = 0; i < CLIENTS; i++) {
            batches[i].client = server_connect(&server);
        }
        for (int i = 0; i < CLIENTS; i++) {
            batch_send(&batches[i], &seed);
        }
        batch_read(&batches[round % CLIENTS]);
        server_kill(&server);
        for (int i = 0; i < CLIENTS; i++) {
            redisFree(batches[i].client);
        }
        server_restart(&server, options[round % UNIT_COUNT(options)], "--appendonly yes", NULL);
        redisContext *client = server_connect(&server);
        expect_sum_of_zero(client);
        redisFree(client);
    }
    server_stop(&server);
}
END_TEST

/* ---- a slot on its way ---- */

#define MOVED_SLOT 3300 /* of {b} */
#define MOVED_KEYS 8

static void set_slot(const struct server *node, const char *what, const struct server *other) {
    char command[SERVER_REPLY_TEXT_BYTES + 64];
    snprintf(command, sizeof(command), "CLUSTER SETSLOT %d %s %s", MOVED_SLOT, what,
             node_id(other).bytes);
    node_expect_soon(node, "+OK", command); /* It may still see the slot where it was. */
}

/* Some scripts write a key that they name, some another one. Answers how many have written. */
static long write_while_moving(redisContext *source, redisContext *target, unsigned *seed) {
    char keys[BATCH][8];
    long written = 0;
    for (int i = 0; i < BATCH; i++) {
        snprintf(keys[i], sizeof(keys[i]), "{b}%d", rand_r(seed) % MOVED_KEYS);
        redisAppendCommand(source, "EVAL %s 1 %s {b}%d",
                           i % 2 == 0 ? "return redis.call('INCR', KEYS[1])"
                                      : "return redis.call('INCR', ARGV[1])",
                           keys[i], rand_r(seed) % MOVED_KEYS);
    }
    for (int i = 0; i < BATCH; i++) {
        redisReply *reply = NULL;
        ck_assert_int_eq(redisGetReply(source, (void **)&reply), REDIS_OK);
        written += reply->type == REDIS_REPLY_INTEGER;
        bool is_sent_on = i % 2 == 0 && reply->type == REDIS_REPLY_ERROR;
        ck_assert_msg(!is_sent_on || strncmp(reply->str, "ASK ", 4) == 0, "got %s", reply->str);
        freeReplyObject(reply);
        if (is_sent_on) {
            EXPECT(target, "+OK", "ASKING");
            reply =
                redisCommand(target, "EVAL %s 1 %s", "return redis.call('INCR', KEYS[1])", keys[i]);
            ck_assert_msg(reply->type == REDIS_REPLY_INTEGER, "got %s", reply->str);
            freeReplyObject(reply);
            written++;
        }
    }
    return written;
}

static long move_slot(const struct server *source, const struct server *target, unsigned *seed) {
    redisContext *clients[] = {server_connect(source), server_connect(target)};
    redisContext *mover = server_connect(source);
    long written = 0;
    set_slot(target, "IMPORTING", source);
    set_slot(source, "MIGRATING", target);
    for (;;) {
        redisReply *reply = redisCommand(mover, "CLUSTER GETKEYSINSLOT %d 1", MOVED_SLOT);
        if (reply->elements == 0) {
            freeReplyObject(reply);
            break;
        }
        char command[128];
        snprintf(command, sizeof(command), "MIGRATE 127.0.0.1 %d %s 0 60000", target->port,
                 reply->element[0]->str);
        freeReplyObject(reply);
        client_send(mover, command);
        written += write_while_moving(clients[0], clients[1], seed);
        EXPECT_NEXT(mover, "+OK");
    }
    set_slot(target, "NODE", target);
    set_slot(source, "NODE", target);
    redisFree(clients[0]);
    redisFree(clients[1]);
    redisFree(mover);
    return written;
}

START_TEST(scripts_lose_nothing_while_their_slot_moves) {
    struct server nodes[2] = {node_start("--workers 3"), node_start("--workers 2")};
    nodes_meet(nodes, 2);
    node_expect_soon(&nodes[0], "+OK", "CLUSTER ADDSLOTSRANGE 0 8191");
    node_expect_soon(&nodes[1], "+OK", "CLUSTER ADDSLOTSRANGE 8192 16383");
    node_expect_soon(&nodes[0], "cluster_state:ok", "CLUSTER INFO");
    node_expect_soon(&nodes[1], "cluster_state:ok", "CLUSTER INFO");
    node_expect_soon(&nodes[0], "+OK",
                     "MSET {b}0 0 {b}1 0 {b}2 0 {b}3 0 {b}4 0 {b}5 0 {b}6 0 {b}7 0");
    unsigned seed = 3;
    long written = 0;
    for (int i = 0; i < 4; i++) {
        written += move_slot(&nodes[i % 2], &nodes[(i + 1) % 2], &seed);
    }
    redisContext *client = server_connect(&nodes[0]);
    redisReply *reply = redisCommand(client, "MGET {b}0 {b}1 {b}2 {b}3 {b}4 {b}5 {b}6 {b}7");
    long sum = 0;
    for (size_t i = 0; i < reply->elements; i++) {
        sum += strtol(reply->element[i]->str, NULL, 10);
    }
    ck_assert_int_eq(sum, written);
    freeReplyObject(reply);
    redisFree(client);
    nodes_stop(nodes, 2);
}
END_TEST

/* Each level has a string buffer on the C stack. */
START_TEST(deep_recursion_is_an_error_even_with_a_small_stack_limit) {
    struct rlimit before;
    ck_assert_int_eq(getrlimit(RLIMIT_STACK, &before), 0);
    ck_assert_int_eq(setrlimit(RLIMIT_STACK, &(struct rlimit){512 << 10, before.rlim_max}), 0);
    struct server server = server_start("--workers 1", NULL);
    ck_assert_int_eq(setrlimit(RLIMIT_STACK, &before), 0);
    redisContext *client = server_connect(&server);
    send_script(client, "local function f() string.gsub('a', '.', f) end return pcall(f) or 7",
                "0");
    EXPECT_NEXT(client, ":7");
    redisFree(client);
    server_stop(&server);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        a_script_reaches_keys_of_all_workers,
        statistics_count_each_command_of_a_script_once,
        a_script_that_reads_often_takes_no_memory_for_it,
        a_script_that_cannot_catch_its_end_begins_anew,
        who_waits_for_a_key_of_another_worker_is_served_behind_the_script,
        all_workers_call_the_functions_that_there_are_now,
        a_long_script_leaves_other_workers_alone_until_it_is_busy,
        exec_with_a_long_script_leaves_other_workers_alone,
        endless_scripts_of_two_workers_can_be_killed_one_after_the_other,
        a_script_that_was_killed_does_not_begin_anew,
        commands_that_wait_for_a_stop_hear_that_a_script_is_busy,
        a_write_before_an_endless_script_holds_up_no_reply,
        commands_that_wait_for_the_store_of_a_long_script_hear_that_it_is_busy,
        scripts_that_write_wait_for_one_that_writes_long,
        migrate_waits_for_a_script_that_may_come_to_the_key,
        migrate_waits_for_a_script_that_may_come_to_a_key_of_another_slot,
        the_server_ends_while_a_script_runs_long,
        scripts_of_all_workers_keep_the_sum_of_their_counters,
        a_crash_leaves_scripts_of_all_workers_whole,
        scripts_lose_nothing_while_their_slot_moves,
        deep_recursion_is_an_error_even_with_a_small_stack_limit,
    };
    unsetenv(WORKERS_VARIABLE); /* These tests know which of three workers has each key. */
    Suite *suite = suite_create("script_workers");
    TCase *cases = tcase_create("script_workers");
    tcase_set_timeout(cases, UNIT_TIMEOUT_SECONDS);
    for (size_t i = 0; i < UNIT_COUNT(tests); i++) {
        tcase_add_test(cases, tests[i]);
    }
    suite_add_tcase(suite, cases);
    return unit_run(suite);
}
