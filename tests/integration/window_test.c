/* Long pipelines at the standalone port. The keys b, c and a belong to the first, second and third
 * shard. The first node is the entry node. */
#include "tests/integration/faces.h"

#define NODES 4
#define SHARDS 3
#define MIB ((size_t)1024 * 1024)
#define LONG 1000
#define INCR_BYTES 21 /* of a forwarded INCR with a one-letter key */

static struct server nodes[NODES];

/* Sends the commands that hiredis has buffered. */
static void flush(redisContext *client) {
    for (int is_done = 0; !is_done;) {
        ck_assert_int_eq(redisBufferWrite(client, &is_done), REDIS_OK);
    }
}

/* Reads a reply that is not an error. Returns its integer, or the length of its string. */
static long long read_number(redisContext *client) {
    redisReply *reply = NULL;
    if (redisGetReply(client, (void **)&reply) != REDIS_OK || reply->type == REDIS_REPLY_ERROR) {
        ck_abort_msg("%s", reply == NULL ? client->errstr : reply->str);
    }
    const long long number = reply->integer + (long long)reply->len;
    freeReplyObject(reply);
    return number;
}

/* Returns the bytes that the entry node has forwarded to all other nodes. */
static long long sent_bytes(void) {
    static const char name[] = "sent_bytes=";
    const struct reply_text text = node_ask(&nodes[0], "INFO forwarding");
    long long sum = 0;
    for (const char *at = text.bytes; (at = strstr(at, name)) != NULL; at++) {
        sum += strtoll(at + strlen(name), NULL, 10);
    }
    return sum;
}

/* Returns a client whose links are open, and deletes the counters. */
static redisContext *begin(bool is_relaxed) {
    redisContext *client = standalone_connect(&nodes[0]);
    EXPECT(client, "+OK", "CLIENT RELAXED ON");
    EXPECT_PART(client, ":", "DEL a b c {a}other");
    EXPECT(client, "+OK", is_relaxed ? "CLIENT RELAXED ON" : "CLIENT RELAXED OFF");
    return client;
}

/* Sends `rounds` increments of each of the one-letter keys. */
static void send_increments(redisContext *client, const char *keys, int rounds) {
    for (int i = 0; i < rounds; i++) {
        for (const char *key = keys; *key != '\0'; key++) {
            redisAppendCommand(client, "INCR %b", key, (size_t)1);
        }
    }
    flush(client);
}

/* Checks that each of these increments has run once, and in order. */
static void expect_increments(redisContext *client, const char *keys, int rounds) {
    for (size_t i = 0; i < (size_t)rounds * strlen(keys); i++) {
        ck_assert_int_eq(read_number(client), (long long)(i / strlen(keys)) + 1);
    }
}

/* The whole pipeline is forwarded although the first request has no reply yet. */
static void check_one_round_trip(bool is_relaxed) {
    const char *keys = is_relaxed ? "abc" : "a";
    redisContext *client = begin(is_relaxed);
    ck_assert_str_eq(node_ask(&nodes[2], "CLIENT PAUSE 1000000 WRITE").bytes, "+OK");
    const long long before = sent_bytes();
    send_increments(client, keys, LONG / 4);
    eventually_int(sent_bytes() - before, >=, (is_relaxed ? 2LL : 1LL) * INCR_BYTES * (LONG / 4));
    ck_assert_str_eq(node_ask(&nodes[2], "CLIENT UNPAUSE").bytes, "+OK");
    expect_increments(client, keys, LONG / 4);
    redisFree(client);
}

/* Windows end at large arguments, quoted inline commands, local commands and protocol errors. */
static void check_boundaries(bool is_relaxed) {
    static const char value[100000];
    static const char *const breaks[] = {"ECHO \"a\\x62\"\r\n", "SET {a}other \"a\\x62\"\r\n",
                                         "SELECT 0\r\n", "SET b 1\r\n"};
    redisContext *client = begin(is_relaxed);
    for (size_t i = 1; i <= LONG; i++) {
        const char *text = breaks[i / 230 % UNIT_COUNT(breaks)];
        redisAppendCommand(client, "APPEND a %b", value, i % 450 == 0 ? sizeof(value) : i);
        redisAppendFormattedCommand(client, text, i % 230 == 0 ? strlen(text) : 0);
    }
    redisAppendFormattedCommand(client, "*x\r\n", 4);
    for (size_t i = 1, length = 0; i <= LONG; i++) {
        length += i % 450 == 0 ? sizeof(value) : i;
        ck_assert_int_eq(read_number(client), (long long)length);
        ck_assert(i % 230 != 0 || read_number(client) == 2);
    }
    redisReply *reply = NULL;
    ck_assert_int_eq(redisGetReply(client, (void **)&reply), REDIS_OK);
    ck_assert(strstr(reply->str, "Protocol error"));
    freeReplyObject(reply);
    ck_assert_str_eq(node_ask(&nodes[2], "GET {a}other").bytes, "ab");
    redisFree(client);
}

/* Pipelines large reads between writes, and reads only the first replies. The counter shows how far
 * the owner is ahead of the client, and thus bounds the replies on both nodes. Without that bound,
 * maxmemory-clients would disconnect the client. */
static void check_flow_control(bool is_relaxed) {
    enum { READ = 20, AHEAD_MAX = 64 };
    redisContext *client = begin(is_relaxed);
    client_ask_with(client, "SET {a}other", MIB);
    client_ask_with(client, "SET c", MIB);
    for (int i = 0; i < LONG; i++) {
        redisAppendCommand(client, is_relaxed && i % 2 == 0 ? "GET c" : "GET {a}other");
        redisAppendCommand(client, "INCR a");
    }
    for (int i = 1; i <= READ; i++) {
        ck_assert_int_eq(read_number(client), (long long)MIB);
        ck_assert_int_eq(read_number(client), i);
    }
    server_sleep_ms(200);
    ck_assert_int_le(strtol(node_ask(&nodes[2], "GET a").bytes, NULL, 10), READ + AHEAD_MAX);
    ck_assert_str_eq(node_ask(&nodes[2], "SET {a}other x").bytes, "+OK");
    ck_assert_str_eq(node_ask(&nodes[1], "SET c x").bytes, "+OK");
    for (int i = READ + 1; i <= LONG; i++) {
        ck_assert(read_number(client) == 1 || i <= READ + AHEAD_MAX);
        ck_assert_int_eq(read_number(client), i);
    }
    redisFree(client);
}

/* Returns the memory of the entry node's client that is named "waiter". */
static long waiter_bytes(void) {
    const struct reply_text list = node_ask(&nodes[0], "CLIENT LIST");
    const char *row = strstr(list.bytes, "name=waiter");
    ck_assert_ptr_nonnull(row);
    return strtol(strstr(row, "tot-mem=") + strlen("tot-mem="), NULL, 10);
}

/* A client that blocks after a long pipeline frees its window, and keeps its later requests. */
static void check_blocked_client(void) {
    redisContext *client = begin(false);
    EXPECT(client, "+OK", "CLIENT SETNAME waiter");
    for (int i = 0; i < LONG; i++) {
        redisAppendCommand(client, "INCR a");
    }
    redisAppendCommand(client, "BLMOVE {a}other {a}other LEFT LEFT 0");
    send_increments(client, "c", 100);
    expect_increments(client, "a", LONG);
    eventually_int(waiter_bytes(), <, 50000);
    ck_assert_str_eq(node_ask(&nodes[2], "RPUSH {a}other job").bytes, ":1");
    ck_assert_int_eq(read_number(client), 3);
    expect_increments(client, "c", 100);
    redisFree(client);
}

/* A primary hands over its shard while it holds the windows of two clients. The entry node takes
 * over, so the strict client's window then runs locally. */
static void check_failover(void) {
    redisFree(begin(false));
    redisContext *strict = standalone_connect(&nodes[SHARDS]);
    redisContext *relaxed = standalone_connect(&nodes[SHARDS]);
    EXPECT(relaxed, "+OK", "CLIENT RELAXED ON");
    EXPECT(relaxed, ":0", "DEL a c f"); /* The first shard has f, too. */
    EXPECT(strict, ":0", "DEL b");
    ck_assert_str_eq(node_ask(&nodes[0], "CLIENT PAUSE 1000000 WRITE").bytes, "+OK");
    send_increments(strict, "b", LONG);
    send_increments(relaxed, "acf", LONG);
    node_expect_soon(&nodes[0], "blocked_clients:2\r", "INFO clients");
    ck_assert_str_eq(node_ask(&nodes[SHARDS], "CLUSTER FAILOVER").bytes, "+OK");
    node_expect_soon(&nodes[0], "role:slave", "INFO replication");
    ck_assert_str_eq(node_ask(&nodes[0], "CLIENT UNPAUSE").bytes, "+OK");
    expect_increments(strict, "b", LONG);
    expect_increments(relaxed, "acf", LONG);
    redisFree(strict);
    redisFree(relaxed);
}

/* Begins to migrate the slot of the key a. Its owner keeps that key, and refuses new ones. */
static void begin_migration(void) {
    char command[128];
    snprintf(command, sizeof(command), "CLUSTER SETSLOT 15495 IMPORTING %.40s",
             node_id(&nodes[2]).bytes);
    node_expect_soon(&nodes[1], "+OK", command);
    snprintf(command, sizeof(command), "CLUSTER SETSLOT 15495 MIGRATING %.40s",
             node_id(&nodes[1]).bytes);
    node_expect_soon(&nodes[2], "+OK", command);
}

/* Repeated refusals do not make the entry node send the rest of the pipeline each time. */
static void check_refusals(bool is_relaxed) {
    enum { PERIOD = 20, SENDS_MAX = 10 };
    redisContext *client = standalone_connect(&nodes[0]);
    EXPECT(client, "+OK", is_relaxed ? "CLIENT RELAXED ON" : "CLIENT RELAXED OFF");
    EXPECT(client, "+OK", "SET a 0");
    EXPECT(client, "+OK", "SET {a}new 0");
    const long long before = sent_bytes();
    for (int i = 1; i <= LONG; i++) {
        redisAppendCommand(client, i % PERIOD == 0 ? "INCR {a}new" : "INCR a");
    }
    for (int i = 1; i <= LONG; i++) {
        ck_assert_int_eq(read_number(client), i % PERIOD == 0 ? i / PERIOD : i - i / PERIOD);
    }
    ck_assert_int_le(sent_bytes() - before, (long long)SENDS_MAX * LONG * INCR_BYTES);
    redisFree(client);
}

START_TEST(long_pipelines_travel_in_bounded_windows) {
    char options[128];
    snprintf(options, sizeof(options), "%s --cluster-node-timeout 10000 --maxmemory-clients 200mb",
             server_worker_options[_i]);
    faces_start(nodes, NODES, options);
    faces_form(nodes, NODES, SHARDS);
    for (int is_relaxed = 0; is_relaxed < 2; is_relaxed++) {
        check_one_round_trip(is_relaxed);
        check_boundaries(is_relaxed);
        check_flow_control(is_relaxed);
    }
    check_blocked_client();
    check_failover();
    begin_migration();
    check_refusals(false);
    check_refusals(true);
    nodes_stop(nodes, NODES);
}
END_TEST

int main(void) {
    const TTest *const tests[] = {long_pipelines_travel_in_bounded_windows};
    return unit_run(server_suite("window", tests, UNIT_COUNT(tests)));
}
