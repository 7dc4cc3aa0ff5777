/* Several workers change nothing that a client sees: the order of writes at a replica, and how far
 * one call of SCAN goes. */
#include "tests/integration/replicas.h"

#define PAIRS 8 /* of keys; with four stores, the keys of most pairs lie in two */
#define ROUNDS SERVER_SHARE(240)
#define WRITES_AT_ONCE 20
#define READS_AT_ONCE 10
#define RENAMES_AT_ONCE 1000
#define TEXT_BYTES 256

/* ---- a replica ---- */

struct couple {
    struct server primary;
    struct server replica;
    redisContext *writer;
    redisContext *reader;
};

static struct couple couple_start(void) {
    struct couple couple = {
        .primary = server_start("--appendonly no", "--save \"\"", NULL),
        .replica = server_start("--workers 4", "--appendonly no", "--save \"\"", NULL),
    };
    couple.writer = server_connect(&couple.primary);
    couple.reader = server_connect(&couple.replica);
    follow(couple.reader, couple.primary.port);
    wait_for_link(couple.reader, true);
    return couple;
}

static void couple_stop(struct couple *couple) {
    redisFree(couple->writer);
    redisFree(couple->reader);
    server_stop(&couple->replica);
    server_stop(&couple->primary);
}

static void flush(redisContext *client) {
    for (int is_done = 0; !is_done;) {
        ck_assert_int_eq(redisBufferWrite(client, &is_done), REDIS_OK);
    }
}

static redisReply *next_reply(redisContext *client) {
    redisReply *reply = NULL;
    ck_assert_int_eq(redisGetReply(client, (void **)&reply), REDIS_OK);
    ck_assert_msg(reply->type != REDIS_REPLY_ERROR, "%s", reply->str);
    return reply;
}

static void skip_replies(redisContext *client, int count) {
    for (int i = 0; i < count; i++) {
        freeReplyObject(next_reply(client));
    }
}

static long long number_of(const redisReply *reply) {
    return reply->type == REDIS_REPLY_STRING ? strtoll(reply->str, NULL, 10) : 0;
}

/* The primary's flag is never ahead of its data. */
static void begin_writes(redisContext *writer, int pair) {
    for (int i = 0; i < WRITES_AT_ONCE; i++) {
        redisAppendCommand(writer, "INCR data%d", pair);
        redisAppendCommand(writer, "INCR flag%d", pair);
    }
    flush(writer);
}

enum way { BY_PIPELINE, BY_MGET, BY_EXEC, BY_SCRIPT, BY_SCRIPT_IN_EXEC, BY_STOP, WAYS };

struct seen {
    long long flag;
    long long data;
};

static const char undeclared[] =
    "return {redis.call('GET', 'flag' .. ARGV[1]), redis.call('GET', 'data' .. ARGV[1])}";

static struct seen seen_in(const redisReply *array) {
    ck_assert_uint_ge(array->elements, 2);
    return (struct seen){number_of(array->element[0]), number_of(array->element[1])};
}

static struct seen read_pair(redisContext *reader, enum way way, int pair) {
    bool is_queued = way == BY_EXEC || way == BY_SCRIPT_IN_EXEC || way == BY_STOP;
    int commands = 1;
    if (is_queued) {
        redisAppendCommand(reader, "MULTI");
    }
    if (way == BY_MGET) {
        redisAppendCommand(reader, "MGET flag%d data%d", pair, pair);
    } else if (way == BY_SCRIPT || way == BY_SCRIPT_IN_EXEC) {
        redisAppendCommand(reader, "EVAL %s 0 %d", undeclared, pair);
    } else {
        redisAppendCommand(reader, "GET flag%d", pair);
        redisAppendCommand(reader, "GET data%d", pair);
        commands++;
    }
    if (way == BY_STOP) {
        redisAppendCommand(reader, "DBSIZE");
        commands++;
    }
    if (is_queued) {
        redisAppendCommand(reader, "EXEC");
        skip_replies(reader, 1 + commands);
    }
    redisReply *reply = next_reply(reader);
    struct seen seen;
    if (way == BY_PIPELINE) {
        redisReply *second = next_reply(reader);
        seen = (struct seen){number_of(reply), number_of(second)};
        freeReplyObject(second);
    } else {
        seen = seen_in(way == BY_SCRIPT_IN_EXEC ? reply->element[0] : reply);
    }
    freeReplyObject(reply);
    return seen;
}

START_TEST(a_replica_shows_only_states_that_its_primary_had) {
    struct couple couple = couple_start();
    for (int round = 0; round < ROUNDS; round++) {
        int pair = round % PAIRS;
        begin_writes(couple.writer, pair);
        for (int i = 0; i < READS_AT_ONCE; i++) {
            struct seen seen = read_pair(couple.reader, (enum way)_i, pair);
            bool is_one_moment = _i == BY_PIPELINE || seen.data <= seen.flag + 1;
            ck_assert_msg(seen.flag <= seen.data && is_one_moment, "flag %lld with data %lld",
                          seen.flag, seen.data);
        }
        skip_replies(couple.writer, 2 * WRITES_AT_ONCE);
    }
    expect_same(couple.writer, couple.reader);
    couple_stop(&couple);
}
END_TEST

START_TEST(a_replica_tells_keyspace_events_in_the_order_of_the_writes) {
    struct couple couple = couple_start();
    EXPECT(couple.reader, "+OK", "CONFIG SET notify-keyspace-events E$");
    freeReplyObject(redisCommand(couple.reader, "SUBSCRIBE __keyevent@0__:incrby"));
    for (int round = 0; round < PAIRS * 2; round++) {
        begin_writes(couple.writer, round % PAIRS);
        skip_replies(couple.writer, 2 * WRITES_AT_ONCE);
        for (int i = 0; i < 2 * WRITES_AT_ONCE; i++) {
            char key[TEXT_BYTES];
            snprintf(key, sizeof(key), "%s%d", i % 2 == 0 ? "data" : "flag", round % PAIRS);
            redisReply *event = next_reply(couple.reader);
            ck_assert_str_eq(event->element[2]->str, key);
            freeReplyObject(event);
        }
    }
    couple_stop(&couple);
}
END_TEST

/* A replica applies a batch that contains PUBLISH under a stop, as it does when a store is busy. */
START_TEST(events_and_messages_keep_their_order_when_a_replica_stops_its_workers) {
    struct couple couple = couple_start();
    EXPECT(couple.reader, "+OK", "CONFIG SET notify-keyspace-events E$");
    redisContext *listeners[4]; /* one for each worker */
    for (size_t i = 0; i < UNIT_COUNT(listeners); i++) {
        listeners[i] = server_connect(&couple.replica);
        freeReplyObject(redisCommand(listeners[i], "SUBSCRIBE __keyevent@0__:incrby news"));
        skip_replies(listeners[i], 1);
    }
    redisAppendCommand(couple.writer, "MULTI");
    for (int i = 0; i < WRITES_AT_ONCE; i++) {
        redisAppendCommand(couple.writer, i == WRITES_AT_ONCE / 2 ? "PUBLISH news %d" : "INCR %d",
                           i);
    }
    redisAppendCommand(couple.writer, "EXEC");
    skip_replies(couple.writer, WRITES_AT_ONCE + 2);
    for (size_t i = 0; i < UNIT_COUNT(listeners); i++) {
        for (int wanted = 0; wanted < WRITES_AT_ONCE; wanted++) {
            redisReply *event = next_reply(listeners[i]);
            ck_assert_int_eq(number_of(event->element[2]), wanted);
            freeReplyObject(event);
        }
        redisFree(listeners[i]);
    }
    couple_stop(&couple);
}
END_TEST

START_TEST(a_blocked_xread_at_a_replica_gets_the_earlier_entry_first) {
    struct couple couple = couple_start();
    redisContext *observer = server_connect(&couple.replica);
    for (int round = 0; round < 5 * PAIRS; round++) {
        int pair = round % PAIRS;
        redisAppendCommand(couple.reader, "XREAD BLOCK 0 STREAMS data%d flag%d 0-%d 0-%d", pair,
                           pair, round, round);
        flush(couple.reader);
        expect_waiting(observer, 1);
        redisAppendCommand(couple.writer, "XADD data%d 0-%d f v", pair, round + 1);
        redisAppendCommand(couple.writer, "XADD flag%d 0-%d f v", pair, round + 1);
        skip_replies(couple.writer, 2);
        redisReply *streams = next_reply(couple.reader);
        ck_assert_int_eq(streams->element[0]->element[0]->str[0], 'd');
        freeReplyObject(streams);
    }
    redisFree(observer);
    couple_stop(&couple);
}
END_TEST

START_TEST(scripts_that_write_or_run_long_work_on_a_replica) {
    struct couple couple = couple_start();
    redisContext *other = server_connect(&couple.replica);
    EXPECT(other, "+OK", "CONFIG SET replica-read-only no busy-reply-threshold 10");
    EXPECT(other, ":1", "EVAL return(redis.call('INCR','a')) 0");
    EXPECT(other, ":0", "EVAL return(redis.call('PUBLISH','a','b')) 0");
    client_send(couple.reader, "EVAL repeat(pcall)(type,1)until(false) 0");
    expect_soon(other, "+OK", "SCRIPT KILL");
    ck_assert_ptr_nonnull(strstr(client_read(couple.reader).bytes, "Script killed"));
    redisFree(other);
    couple_stop(&couple);
}
END_TEST

/* Reads the next reply, and notes whether an invalidation came before it. */
static struct reply_text reply_behind_pushes(redisContext *client, bool *is_invalidated) {
    struct reply_text text = client_read(client);
    for (; text.bytes[0] == '>'; text = client_read(client)) {
        *is_invalidated |= strstr(text.bytes, "data") != NULL;
    }
    return text;
}

/* Reads a flag until it has the number of the round. The rounds alternate between a read of one
 * store, a read of several stores, and a transaction that runs in a stop of all workers. Returns
 * whether an invalidation of data preceded the last reply. */
static bool read_until_flag_is_set(redisContext *reader, int round) {
    const int form = round % 3;
    char command[TEXT_BYTES];
    char wanted[TEXT_BYTES];
    snprintf(command, sizeof(command), form == 1 ? "MGET a b flag%d" : "GET flag%d", round % PAIRS);
    snprintf(wanted, sizeof(wanted), "round-%d.", round);
    bool is_invalidated = false;
    do {
        const char *const queued[] = {"MULTI", "CONFIG RESETSTAT", command};
        for (int i = 0; form == 2 && i < 3; i++) {
            client_send(reader, queued[i]);
            reply_behind_pushes(reader, &is_invalidated);
        }
        client_send(reader, form == 2 ? "EXEC" : command);
    } while (strstr(reply_behind_pushes(reader, &is_invalidated).bytes, wanted) == NULL);
    return is_invalidated;
}

/* The writer changes data that the reader has cached, and then sets a flag. A script keeps the
 * flag's store locked for a varying time, so that some reads travel to another worker. */
static void expect_invalidations_in_order(const struct couple *clients) {
    EXPECT_PART(clients->reader, "proto", "HELLO 3");
    EXPECT(clients->reader, "+OK", "CLIENT TRACKING ON");
    for (int round = 0; round < 2 * ROUNDS; round++) {
        char command[TEXT_BYTES];
        bool is_invalidated = false;
        snprintf(command, sizeof(command), "GET data%d", round % PAIRS);
        client_send(clients->reader, command);
        reply_behind_pushes(clients->reader, &is_invalidated);
        redisAppendCommand(clients->writer, "EVAL %s 1 flag%d %d", "for i = 1, ARGV[1] do end",
                           round % PAIRS, round % 7 * (round % 20) * 1000);
        redisAppendCommand(clients->writer, "SET data%d %d", round % PAIRS, round);
        redisAppendCommand(clients->writer, "SET flag%d round-%d.", round % PAIRS, round);
        flush(clients->writer);
        ck_assert_msg(read_until_flag_is_set(clients->reader, round),
                      "round %d: the new flag came before the invalidation", round);
        skip_replies(clients->writer, 3);
    }
}

START_TEST(a_replica_invalidates_earlier_writes_before_it_shows_a_later_one) {
    struct couple couple = couple_start();
    expect_invalidations_in_order(&couple);
    couple_stop(&couple);
}
END_TEST

START_TEST(a_primary_invalidates_earlier_writes_before_it_shows_a_later_one) {
    struct server server = server_start("--workers 4", NULL);
    const struct couple clients = {.writer = server_connect(&server),
                                   .reader = server_connect(&server)};
    expect_invalidations_in_order(&clients);
    redisFree(clients.writer);
    redisFree(clients.reader);
    server_stop(&server);
}
END_TEST

/* ---- all keys ---- */

START_TEST(keys_and_dbsize_count_a_key_once_while_it_is_renamed) {
    struct server server = server_start("--workers 4", "--appendonly no", NULL);
    redisContext *reader = server_connect(&server);
    redisContext *writer = server_connect(&server);
    EXPECT(writer, "+OK", "SET a v"); /* The slots of a and b are in the last and first store. */
    for (int round = 0; round < ROUNDS / 4; round++) {
        for (int i = 0; i < RENAMES_AT_ONCE; i++) {
            redisAppendCommand(writer, i % 2 == 0 ? "RENAME a b" : "RENAME b a");
            redisAppendCommand(reader, i % 2 == 0 ? "DBSIZE" : "KEYS *");
        }
        flush(writer);
        for (int i = 0; i < RENAMES_AT_ONCE; i++) {
            redisReply *reply = next_reply(reader);
            ck_assert_int_eq(i % 2 == 0 ? reply->integer : (long long)reply->elements, 1);
            freeReplyObject(reply);
        }
        skip_replies(writer, RENAMES_AT_ONCE);
    }
    redisFree(reader);
    redisFree(writer);
    server_stop(&server);
}
END_TEST

static void fill(redisContext *client, int count) {
    for (int i = 0; i < count; i++) {
        redisAppendCommand(client, "SET k%d v", i);
    }
    skip_replies(client, count);
}

static void expect_whole_scan(const redisReply *reply, size_t keys) {
    ck_assert_str_eq(reply->element[0]->str, "0");
    ck_assert_uint_eq(reply->element[1]->elements, keys);
}

START_TEST(one_scan_answers_all_keys_if_they_are_fewer_than_count) {
    struct server server = server_start("--workers 4", NULL);
    redisContext *client = server_connect(&server);
    redisContext *other = server_connect(&server);
    EXPECT(client, "[0 []]", "SCAN 0");
    fill(client, 9);
    EXPECT(other, "+OK", "SELECT 1");
    for (int round = 0; round < ROUNDS; round++) {
        begin_writes(other, round % PAIRS); /* The stores are often busy. */
        redisAppendCommand(client, "SCAN 0");
        redisAppendCommand(client, "SCAN 0 COUNT 1 MATCH k* count 100000");
        redisAppendCommand(client, "EVAL %s 0", "return redis.call('SCAN', 0, 'COUNT', 100)");
        for (int i = 0; i < 3; i++) {
            redisReply *reply = next_reply(client);
            expect_whole_scan(reply, 9);
            freeReplyObject(reply);
        }
        skip_replies(other, 2 * WRITES_AT_ONCE);
    }
    redisFree(client);
    redisFree(other);
    server_stop(&server);
}
END_TEST

START_TEST(each_scan_but_the_last_answers_count_keys) {
    enum { KEYS = 1000, COUNT = 70 };
    struct server server = server_start("--workers 4", NULL);
    redisContext *client = server_connect(&server);
    char cursor[TEXT_BYTES] = "0";
    size_t keys = 0;
    fill(client, KEYS);
    do {
        redisReply *reply = redisCommand(client, "SCAN %s COUNT %d", cursor, COUNT);
        snprintf(cursor, sizeof(cursor), "%s", reply->element[0]->str);
        size_t count = reply->element[1]->elements;
        ck_assert(count >= COUNT || strcmp(cursor, "0") == 0);
        ck_assert_uint_lt(count, 2 * (size_t)COUNT);
        keys += count;
        freeReplyObject(reply);
    } while (strcmp(cursor, "0") != 0);
    ck_assert_uint_eq(keys, KEYS);
    redisFree(client);
    server_stop(&server);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        a_replica_tells_keyspace_events_in_the_order_of_the_writes,
        events_and_messages_keep_their_order_when_a_replica_stops_its_workers,
        a_blocked_xread_at_a_replica_gets_the_earlier_entry_first,
        scripts_that_write_or_run_long_work_on_a_replica,
        a_replica_invalidates_earlier_writes_before_it_shows_a_later_one,
        a_primary_invalidates_earlier_writes_before_it_shows_a_later_one,
        keys_and_dbsize_count_a_key_once_while_it_is_renamed,
        one_scan_answers_all_keys_if_they_are_fewer_than_count,
        each_scan_but_the_last_answers_count_keys,
    };
    Suite *suite = unit_suite("several workers", tests, UNIT_COUNT(tests));
    TCase *ways = tcase_create("ways");
    tcase_set_timeout(ways, UNIT_TIMEOUT_SECONDS);
    tcase_add_loop_test(ways, a_replica_shows_only_states_that_its_primary_had, 0, WAYS);
    suite_add_tcase(suite, ways);
    return unit_run(suite);
}
