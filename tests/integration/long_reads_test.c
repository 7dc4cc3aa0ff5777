/* Reads that run in steps. DEBUG PAUSE-LONG-READS keeps them unfinished, so that the tests can
 * assert what happens before their replies. */
#include "tests/integration/faces.h"
#include "tests/integration/replicas.h"

#define ELEMENTS 20000
#define LINE_BYTES 256
#define DEBUG_OPTION "--enable-debug-command yes"

/* Creates one large collection of each type, and many strings. All are in the slot of "a". */
static void fill(redisContext *client) {
    redisReply *reply = redisCommand(
        client, "EVAL %s 1 a %d",
        "for i = 1, ARGV[1] do local e = 'element-' .. i redis.call('HSET', '{a}h', e, i) "
        "redis.call('SADD', '{a}s', e) redis.call('RPUSH', '{a}l', e) "
        "redis.call('ZADD', '{a}z', i, e) redis.call('XADD', '{a}x', i, 'f', e) "
        "redis.call('SET', '{a}' .. e, i) end",
        ELEMENTS);
    ck_assert_msg(reply->type == REDIS_REPLY_NIL, "%s", reply->str);
    freeReplyObject(reply);
}

/* Input that is still in the socket. A system call for each line would take most of the time. */
struct peeked {
    char bytes[16 * 1024];
    size_t length;
    size_t used;
};

/* Reads a line of less than LINE_BYTES. The caller finally receives the bytes that were used. */
static void peek_line(const redisContext *client, struct peeked *input, char *line) {
    size_t length = 0;
    do {
        if (input->used == input->length) {
            client_receive(client, input->bytes, input->used);
            const ssize_t got = recv(client->fd, input->bytes, sizeof(input->bytes), MSG_PEEK);
            ck_assert_int_gt(got, 0);
            input->length = (size_t)got;
            input->used = 0;
        }
        ck_assert_uint_lt(length, LINE_BYTES);
        line[length] = input->bytes[input->used++];
    } while (line[length++] != '\n');
    line[length - 1] = '\0';
}

/* Reads one reply, which must have each name that fill() has used exactly once. */
static void expect_elements(const redisContext *client) {
    static bool seen[ELEMENTS + 1];
    struct peeked input = {.length = 0};
    int count = 0;
    memset(seen, 0, sizeof(seen));
    for (long left = 1; left > 0; left--) {
        char line[LINE_BYTES];
        peek_line(client, &input, line);
        ck_assert_msg(line[0] != '-' && line[0] != '>', "%s", line);
        const long number = strtol(line + 1, NULL, 10);
        if (line[0] != '$') {
            left += line[0] == '%' ? 2 * number : line[0] == ',' ? 0 : number;
            continue;
        }
        peek_line(client, &input, line);
        const char *name = strstr(line, "element-");
        if (name != NULL) {
            const long index = strtol(name + strlen("element-"), NULL, 10);
            ck_assert_msg(index >= 1 && index <= ELEMENTS && !seen[index], "%s", line);
            seen[index] = true;
            count++;
        }
    }
    client_receive(client, input.bytes, input.used);
    ck_assert_int_eq(count, ELEMENTS);
}

/* Sends a read of one key, and returns once it has begun on the observer's node. */
static void begin_read(redisContext *reader, const char *command, redisContext *observer) {
    const long long hits = info(observer, "keyspace_hits");
    client_send(reader, command);
    eventually_int(info(observer, "keyspace_hits"), >, hits);
}

static void check_writes_overtake_reads(const struct server *server, redisContext *client) {
    static const char *const commands[] = {"KEYS *",           "HGETALL {a}h",
                                           "HKEYS {a}h",       "SMEMBERS {a}s",
                                           "LRANGE {a}l 0 -1", "ZRANGE {a}z 0 -1 REV WITHSCORES",
                                           "XRANGE {a}x - +",  "XREAD BLOCK 1 STREAMS b {a}x 0 0"};
    redisContext *readers[UNIT_COUNT(commands)];
    redisContext *monitor = server_connect(server);
    for (size_t i = 0; i < UNIT_COUNT(commands); i++) {
        readers[i] = server_connect(server);
        client_ask(readers[i], i % 2 == 0 ? "HELLO 2" : "HELLO 3");
    }
    EXPECT(client, "+OK", "DEBUG PAUSE-LONG-READS 1");
    EXPECT(monitor, "+OK", "MONITOR");
    for (size_t i = 0; i < UNIT_COUNT(commands); i++) {
        client_send(readers[i], commands[i]);
        client_send(readers[i], "DBSIZE");
        ck_assert_ptr_null(strstr(client_read(monitor).bytes, "DBSIZE"));
    }
    redisFree(monitor);
    EXPECT(client, ":1", "HSET {a}h element-0 0");
    EXPECT(client, ":1", "SREM {a}s element-9000");
    EXPECT(client, "+OK", "LSET {a}l -1 element-0");
    EXPECT(client, ":1", "ZREM {a}z element-1");
    EXPECT(client, ":1", "XDEL {a}x 19000");
    EXPECT(client, "+OK", "RENAME {a}element-5 element-0");
    EXPECT(client, "+OK", "SWAPDB 0 1");
    ck_assert_int_eq(info(client, "blocked_clients"), 0);
    for (size_t i = 0; i < UNIT_COUNT(commands); i++) {
        expect_quiet(readers[i]);
    }
    EXPECT(client, "+OK", "FLUSHALL");
    EXPECT(client, "+OK", "DEBUG PAUSE-LONG-READS 0");
    for (size_t i = 0; i < UNIT_COUNT(commands); i++) {
        expect_elements(readers[i]);
        EXPECT_NEXT(readers[i], ":0");
        redisFree(readers[i]);
    }
}

static void check_tracking_and_statistics(const struct server *server, redisContext *client) {
    redisContext *reader = server_connect(server);
    client_ask(reader, "HELLO 3");
    EXPECT(reader, "+OK", "CLIENT TRACKING ON");
    EXPECT(client, "+OK", "CONFIG SET slowlog-log-slower-than 0");
    EXPECT(client, "+OK", "DEBUG PAUSE-LONG-READS 1");
    client_send(reader, "PING");
    begin_read(reader, "HGETALL {a}h", client);
    EXPECT_NEXT(reader, "+PONG");
    EXPECT(client, ":0", "HSET {a}h element-1 new");
    expect_quiet(reader);
    EXPECT(client, "+OK", "DEBUG PAUSE-LONG-READS 0");
    expect_elements(reader);
    EXPECT_NEXT(reader, ">[invalidate [{a}h]]");
    EXPECT_PART(client, "[HGETALL {a}h]", "SLOWLOG GET 2");
    EXPECT_PART(client, "cmdstat_hgetall:calls=1,", "INFO commandstats");
    redisFree(reader);
}

static void check_reads_that_do_not_wait(redisContext *client) {
    EXPECT(client, "+OK", "DEBUG PAUSE-LONG-READS 1");
    EXPECT(client, ":20000", "EVAL return#redis.call('HKEYS','{a}h') 0");
    EXPECT(client, "+OK", "MULTI");
    EXPECT(client, "+QUEUED", "KEYS *");
    client_send(client, "EXEC");
    expect_elements(client);
    client_send(client, "CLIENT REPLY SKIP");
    client_send(client, "KEYS *");
    EXPECT(client, "+OK", "DEBUG PAUSE-LONG-READS 0");
}

/* Most readers see a later write, so their KEYS had not begun and took no memory. */
static void check_many_keys_commands(const struct server *server, redisContext *client) {
    redisContext *readers[24];
    EXPECT(client, "+OK", "DEBUG PAUSE-LONG-READS 1");
    for (size_t i = 0; i < UNIT_COUNT(readers); i++) {
        static const char requests[] = "PING\r\nKEYS late\r\n";
        readers[i] = server_connect(server);
        ck_assert_uint_eq((size_t)write(readers[i]->fd, requests, strlen(requests)),
                          strlen(requests));
        EXPECT_NEXT(readers[i], "+PONG");
    }
    EXPECT(client, "+OK", "SET late 1");
    EXPECT(client, "+OK", "DEBUG PAUSE-LONG-READS 0");
    size_t late_count = 0;
    for (size_t i = 0; i < UNIT_COUNT(readers); i++) {
        late_count += strcmp(client_read(readers[i]).bytes, "[late]") == 0;
        redisFree(readers[i]);
    }
    ck_assert_uint_ge(late_count, UNIT_COUNT(readers) / 2);
    EXPECT(client, ":1", "DEL late");
}

static void check_readers_that_leave(const struct server *server, redisContext *client) {
    redisContext *reader = server_connect(server);
    EXPECT(client, "+OK", "DEBUG PAUSE-LONG-READS 1");
    begin_read(reader, "ZRANGE {a}z 0 -1", client);
    client_ask(client, "CLIENT KILL TYPE normal");
    expect_closed(reader);
    redisFree(reader);
    EXPECT_PART(client, "[ZRANGE {a}z 0 -1]", "SLOWLOG GET 2");
    EXPECT_PART(client, "cmdstat_zrange:calls=1,", "INFO commandstats");
    reader = server_connect(server);
    begin_read(reader, "HVALS {a}h", client);
    redisFree(reader);
    EXPECT(client, "+OK", "DEBUG PAUSE-LONG-READS 0");
    expect_info(client, "connected_clients", 1);

    freeReplyObject(
        redisCommand(client, "CONFIG SET client-output-buffer-limit %s", "normal 200k 0 0"));
    reader = server_connect(server);
    client_send(reader, "KEYS *");
    expect_closed(reader);
    redisFree(reader);
    server_expect_log(server, SERVER_LOG_OF_OUTPUT_LIMIT);
    freeReplyObject(
        redisCommand(client, "CONFIG SET client-output-buffer-limit %s", "normal 0 0 0"));
}

START_TEST(others_run_during_a_long_read_and_do_not_change_its_reply) {
    struct server server = server_start(server_worker_options[_i], "--save", DEBUG_OPTION, NULL);
    redisContext *client = server_connect(&server);
    fill(client);
    check_tracking_and_statistics(&server, client);
    check_reads_that_do_not_wait(client);
    check_readers_that_leave(&server, client);
    check_many_keys_commands(&server, client);
    check_writes_overtake_reads(&server, client);
    redisFree(client);
    server_stop(&server);
}
END_TEST

/* A reply waits for the writes before its read began, and not for those during the read. */
static void check_quorum(const struct server *primary, redisContext *client) {
    redisContext *early = server_connect(primary);
    redisContext *late = server_connect(primary);
    EXPECT(early, "+OK", "CLIENT QUORUM WRITE 2 TIMEOUT 20");
    EXPECT(late, "+OK", "CLIENT QUORUM WRITE 2 TIMEOUT 20");
    EXPECT(client, "+OK", "DEBUG PAUSE-LONG-READS 1");
    begin_read(early, "HKEYS {a}h", client);
    EXPECT(client, ":1", "HSET {a}h element-0 0");
    begin_read(late, "HKEYS {a}h", client);
    EXPECT(client, "+OK", "DEBUG PAUSE-LONG-READS 0");
    expect_elements(early);
    ck_assert_ptr_nonnull(strstr(client_read(late).bytes, "-NOQUORUM"));

    /* A replica waits for nobody, but this read has seen a write that a failover can undo. */
    EXPECT(client, "+OK", "DEBUG PAUSE-LONG-READS 1");
    begin_read(late, "HKEYS {a}h", client);
    follow(client, server_free_port());
    EXPECT(client, "+OK", "DEBUG PAUSE-LONG-READS 0");
    ck_assert_ptr_nonnull(strstr(client_read(late).bytes, "-NOQUORUM"));
    redisFree(early);
    redisFree(late);
}

START_TEST(replication_continues_during_a_long_read) {
    struct server primary = server_start(server_worker_options[_i], "--save", DEBUG_OPTION, NULL);
    struct server replica = server_start(server_worker_options[_i], "--save", DEBUG_OPTION, NULL);
    redisContext *client = server_connect(&primary);
    redisContext *observer = server_connect(&replica);
    redisContext *reader = server_connect(&replica);
    follow(observer, primary.port);
    fill(client);
    EXPECT(client, ":1", "WAIT 1 0");
    expect_same(client, observer);
    EXPECT(observer, "+OK", "DEBUG PAUSE-LONG-READS 1");
    begin_read(reader, "ZRANGE {a}z 0 -1", observer);
    EXPECT(client, ":100", "ZREMRANGEBYRANK {a}z -100 -1");
    EXPECT(client, ":1", "WAIT 1 0");
    expect_soon(observer, ":19900", "ZCARD {a}z");
    expect_quiet(reader);
    EXPECT(observer, "+OK", "DEBUG PAUSE-LONG-READS 0");
    expect_elements(reader);

    EXPECT(observer, "+OK", "DEBUG PAUSE-LONG-READS 1");
    begin_read(reader, "SMEMBERS {a}s", observer); /* This one is open at shutdown. */
    server_pause(&replica);
    check_quorum(&primary, client);
    server_resume(&replica);
    server_stop(&replica);
    server_stop(&primary);
    redisFree(reader);
    redisFree(observer);
    redisFree(client);
}
END_TEST

/* Sends reads for both shards in one write, so that they leave the entry node together. */
static void check_pipeline(redisContext *reader) {
    static const char pipeline[] =
        "GET a\r\nGET b\r\nSMEMBERS {a}s\r\nGET b\r\nKEYS *\r\nXREAD STREAMS {a}x 0\r\nPING\r\n";
    ck_assert_int_eq(write(reader->fd, pipeline, strlen(pipeline)), (ssize_t)strlen(pipeline));
    EXPECT_NEXT(reader, "nil");
    EXPECT_NEXT(reader, "nil");
    expect_elements(reader);
    EXPECT_NEXT(reader, "nil");
    expect_elements(reader);
    expect_elements(reader);
    EXPECT_NEXT(reader, "+PONG");
}

START_TEST(long_reads_pass_through_the_standalone_port) {
    struct server nodes[2];
    char options[64];
    snprintf(options, sizeof(options), "%s " DEBUG_OPTION, server_worker_options[_i]);
    faces_start(nodes, 2, options);
    faces_form(nodes, 2, 2);
    redisContext *owner = server_connect(&nodes[1]);
    fill(owner);
    for (size_t i = 0; i < 2; i++) {
        redisContext *reader = standalone_connect(&nodes[i]);
        redisContext *writer = standalone_connect(&nodes[i]);
        EXPECT(owner, "+OK", "DEBUG PAUSE-LONG-READS 1");
        begin_read(reader, "LRANGE {a}l 0 -1", owner);
        EXPECT(writer, "+OK", "LSET {a}l -1 element-0");
        expect_quiet(reader);
        EXPECT(owner, "+OK", "DEBUG PAUSE-LONG-READS 0");
        expect_elements(reader);
        EXPECT(writer, "+OK", "LSET {a}l -1 element-20000");
        EXPECT(reader, "+OK", i == 0 ? "CLIENT RELAXED OFF" : "CLIENT RELAXED ON");
        check_pipeline(reader);
        redisFree(reader);
        redisFree(writer);
    }
    redisFree(owner);
    nodes_stop(nodes, 2);
}
END_TEST

int main(void) {
    const TTest *const tests[] = {others_run_during_a_long_read_and_do_not_change_its_reply,
                                  replication_continues_during_a_long_read,
                                  long_reads_pass_through_the_standalone_port};
    return unit_run(server_suite("long_reads", tests, UNIT_COUNT(tests)));
}
