/* With cluster-allow-cross-slot, a request may have keys in several slots of one shard. */
#include "tests/integration/nodes.h"

#define COMMAND_BYTES 256
#define ID_DIGITS 40
#define BATCHES 300

/* The keys "b", "c" and "a" are in three stores of three, and "f" is in the store of "b". The
 * second shard owns the slots of "i" and "e". */
#define SLOT_A "15495"
#define SLOT_B "3300"
#define SLOT_F "3168"
#define SLOT_I "15759"
#define SLOT_E "15363"

#define CROSSSLOT "-CROSSSLOT Keys in request don't hash to the same slot"
#define TRY_AGAIN "-TRYAGAIN Multiple keys request during rehashing of slot"

/* Two primaries, and perhaps a third node. */
struct shards {
    struct server nodes[3];
    size_t count;
    redisContext *first;
    redisContext *second;
};

static struct shards shards_begin(const char *workers, size_t count) {
    struct shards shards = {.count = count};
    char options[COMMAND_BYTES];
    snprintf(options, sizeof(options), "%s --cluster-allow-cross-slot yes", workers);
    nodes_start_with(shards.nodes, count, options);
    nodes_meet(shards.nodes, count);
    shards.first = server_connect(&shards.nodes[0]);
    shards.second = server_connect(&shards.nodes[1]);
    EXPECT(shards.first, "+OK", "CLUSTER ADDSLOTSRANGE 0 15362 15364 15758 15760 16383");
    EXPECT(shards.second, "+OK", "CLUSTER ADDSLOTS " SLOT_I " " SLOT_E);
    barrier_cluster(shards.nodes, count);
    return shards;
}

static void shards_end(struct shards *shards) {
    redisFree(shards->first);
    redisFree(shards->second);
    nodes_stop(shards->nodes, shards->count);
}

/* Sends the words with the node's id behind them, and expects OK. */
static void tell_id(redisContext *client, const char *words, const struct server *node) {
    char command[COMMAND_BYTES];
    snprintf(command, sizeof(command), "%s %.*s", words, ID_DIGITS, node_id(node).bytes);
    EXPECT(client, "+OK", command);
}

static void expect_moved(redisContext *client, const char *slot, const struct server *node,
                         const char *command) {
    char wanted[COMMAND_BYTES];
    snprintf(wanted, sizeof(wanted), "-MOVED %s 127.0.0.1:%d", slot, node->port);
    EXPECT(client, wanted, command);
}

/* Runs a script that declares the keys "a" and "b". */
static void expect_of_script(redisContext *client, const char *wanted, const char *script) {
    ck_assert_int_eq(redisAppendCommand(client, "EVAL %s 2 a b", script), REDIS_OK);
    for (int is_done = 0; is_done == 0;) {
        ck_assert_int_eq(redisBufferWrite(client, &is_done), REDIS_OK);
    }
    struct reply_text got = client_read(client);
    ck_assert_msg(strstr(got.bytes, wanted) != NULL, "%s: got '%s'", script, got.bytes);
}

/* Returns a new connection that is blocked by the command. No other client may be blocked. */
static redisContext *block(const struct server *node, const char *command) {
    redisContext *client = server_connect(node);
    node_expect_soon(node, "blocked_clients:0\r\n", "INFO clients");
    client_send(client, command);
    node_expect_soon(node, "blocked_clients:1\r\n", "INFO clients");
    return client;
}

static void expect_woken(redisContext *client, const char *wanted) {
    EXPECT_NEXT(client, wanted);
    redisFree(client);
}

static void check_commands(const struct shards *shards) {
    redisContext *client = shards->first;
    EXPECT(client, "+OK", "MSET a 1 b 2 c 3");
    EXPECT(client, "[1 2 3 nil]", "MGET a b c f");
    EXPECT(client, CROSSSLOT, "MSET a 9 i 9");
    EXPECT(client, CROSSSLOT, "MSET i 9 e 9 a 9");
    expect_moved(client, SLOT_I, &shards->nodes[1], "MSET i 9 e 9");
    redisReply *reply =
        redisCommand(client, "MIGRATE 127.0.0.1 %d %s 0 1000 KEYS a b", shards->nodes[1].port, "");
    ck_assert_str_eq(reply->str, &CROSSSLOT[1]);
    freeReplyObject(reply);
    EXPECT(client, "+OK", "CONFIG SET cluster-allow-cross-slot no");
    EXPECT(client, CROSSSLOT, "MGET a b");
    EXPECT(client, "+OK", "CONFIG SET cluster-allow-cross-slot yes");
    EXPECT(client, "[1 2]", "MGET a b");
}

static void check_transactions(const struct shards *shards) {
    redisContext *client = shards->first;
    EXPECT(client, "+OK", "WATCH a c");
    EXPECT(client, "+OK", "MULTI");
    EXPECT(client, "+QUEUED", "INCR a");
    EXPECT(client, "+QUEUED", "MGET b c");
    EXPECT(client, "[:2 [2 3]]", "EXEC");
    EXPECT(client, "+OK", "WATCH a c");
    ck_assert_str_eq(node_ask(&shards->nodes[0], "INCR c").bytes, ":4");
    EXPECT(client, "+OK", "MULTI");
    EXPECT(client, "+QUEUED", "INCR b");
    EXPECT(client, "nil", "EXEC");
}

static void check_scripts(const struct shards *shards) {
    redisContext *client = shards->first;
    expect_of_script(client, "[2 2]", "return redis.call('MGET', KEYS[1], KEYS[2])");
    expect_of_script(client, ":6",
                     "#!lua\nreturn redis.call('INCR', KEYS[1]) + redis.call('INCR', KEYS[2])");
    expect_of_script(client, "non local key", "return redis.call('MGET', KEYS[1], 'i')");
}

static void check_blocking(const struct shards *shards) {
    redisContext *client = shards->first;
    EXPECT(client, ":3", "DEL a b c");
    redisContext *blocked = block(&shards->nodes[0], "BLMOVE a b LEFT LEFT 0");
    EXPECT(client, ":1", "RPUSH a x");
    expect_woken(blocked, "x");
    EXPECT(client, "[b x]", "BLPOP c b 0");
}

static void check_memory_of_slots(const struct shards *shards) {
    redisContext *client = shards->first;
    EXPECT(client, "+OK", "CONFIG SET hash-max-listpack-entries 0");
    EXPECT(client, ":2", "HSET b x 1 y 2");
    EXPECT(client, "+OK", "RENAME b f");
    EXPECT(client, "2", "HGET f y");
    EXPECT(client, ":1", "DEL f");
    node_expect_soon(&shards->nodes[0], "memory-bytes :0 ",
                     "CLUSTER SLOT-STATS SLOTSRANGE " SLOT_B " " SLOT_B);
}

START_TEST(slots_of_one_shard_are_served_together) {
    struct shards shards = shards_begin(server_worker_options[_i], 2);
    check_commands(&shards);
    check_transactions(&shards);
    check_scripts(&shards);
    check_blocking(&shards);
    check_memory_of_slots(&shards);
    shards_end(&shards);
}
END_TEST

START_TEST(a_replica_shows_no_part_of_a_batch) {
    struct shards shards = shards_begin(server_worker_options[_i], 3);
    redisContext *replica = server_connect(&shards.nodes[2]);
    tell_id(replica, "CLUSTER REPLICATE", &shards.nodes[0]);
    expect_moved(replica, SLOT_A, &shards.nodes[0], "MGET a b c");
    EXPECT(shards.first, "+OK", "MSET a 0 b 0 c 0");
    expect_soon(replica, "+OK", "READONLY");
    expect_soon(replica, "[0 0 0]", "MGET a b c");
    expect_moved(replica, SLOT_A, &shards.nodes[0], "MSET a 1 b 1");
    EXPECT(replica, CROSSSLOT, "MGET a i");
    char text[COMMAND_BYTES];
    for (int i = 1; i <= BATCHES; i++) {
        snprintf(text, sizeof(text), "MSET a %d b %d c %d", i, i, i);
        client_send(shards.first, text);
        struct reply_text got = client_ask(replica, "MGET a b c");
        long seen = strtol(got.bytes + 1, NULL, 10);
        snprintf(text, sizeof(text), "[%ld %ld %ld]", seen, seen, seen);
        ck_assert_str_eq(got.bytes, text);
        EXPECT_NEXT(shards.first, "+OK");
    }
    snprintf(text, sizeof(text), "[%d %d %d]", BATCHES, BATCHES, BATCHES);
    expect_soon(replica, text, "MGET a b c");
    redisFree(replica);
    shards_end(&shards);
}
END_TEST

/* The slot of "a" is migrating, and "a" is still at the source. */
static void check_before_the_key_leaves(const struct shards *shards) {
    redisContext *client = shards->first;
    EXPECT(client, "+OK", "MSET a 2 c 2");
    EXPECT(client, TRY_AGAIN, "MSET b 2 {a}new 2");
    EXPECT(client, TRY_AGAIN, "BLMOVE f a LEFT LEFT 0");
    EXPECT(client, "+OK", "MULTI");
    EXPECT(client, "+QUEUED", "INCR b");
    EXPECT(client, "+QUEUED", "SPUBLISH {a}channel x");
    EXPECT(client, "+QUEUED", "INCR a");
    EXPECT(client, "[:2 :0 :3]", "EXEC");
}

static void check_after_the_key_has_left(const struct shards *shards) {
    redisContext *client = shards->first;
    EXPECT(client, TRY_AGAIN, "MGET a b");
    EXPECT(client, TRY_AGAIN, "MSET b 9 a 9");
    expect_of_script(client, TRY_AGAIN, "return 1");
    EXPECT(client, "+OK", "MULTI");
    EXPECT(client, "+QUEUED", "MSET b 9 a 9");
    EXPECT(client, TRY_AGAIN, "EXEC");
    EXPECT(shards->second, "+OK", "ASKING");
    expect_moved(shards->second, SLOT_A, &shards->nodes[0], "MSET a 9 b 9");
    EXPECT(client, "[2 2]", "MGET b c");
}

START_TEST(no_batch_goes_past_a_key_that_has_migrated) {
    struct shards shards = shards_begin(server_worker_options[_i], 2);
    EXPECT(shards.first, "+OK", "MSET a 1 b 1");
    redisContext *watcher = server_connect(&shards.nodes[0]);
    EXPECT(watcher, "+OK", "WATCH {a}absent b");
    redisContext *blocked = block(&shards.nodes[0], "BLMOVE f {a}list LEFT LEFT 0");
    tell_id(shards.second, "CLUSTER SETSLOT " SLOT_A " IMPORTING", &shards.nodes[0]);
    tell_id(shards.first, "CLUSTER SETSLOT " SLOT_A " MIGRATING", &shards.nodes[1]);
    expect_woken(blocked, TRY_AGAIN);
    EXPECT(watcher, "+OK", "MULTI");
    EXPECT(watcher, "+QUEUED", "INCR b");
    EXPECT(watcher, "nil", "EXEC");
    check_before_the_key_leaves(&shards);
    char command[COMMAND_BYTES];
    snprintf(command, sizeof(command), "MIGRATE 127.0.0.1 %d a 0 60000", shards.nodes[1].port);
    EXPECT(shards.first, "+OK", command);
    check_after_the_key_has_left(&shards);
    tell_id(shards.first, "CLUSTER SETSLOT " SLOT_A " NODE", &shards.nodes[1]);
    EXPECT(shards.first, CROSSSLOT, "MGET a b");
    expect_soon(shards.second, "[3 nil]", "MGET a i");

    /* An empty slot changes its owner at once. */
    EXPECT(watcher, "+OK", "WATCH f");
    blocked = block(&shards.nodes[0], "BLPOP {b}list f 0");
    tell_id(shards.first, "CLUSTER SETSLOT " SLOT_F " NODE", &shards.nodes[1]);
    expect_woken(blocked, CROSSSLOT);
    EXPECT(watcher, "+OK", "MULTI");
    EXPECT(watcher, "+QUEUED", "INCR b");
    EXPECT(watcher, "nil", "EXEC");
    redisFree(watcher);
    shards_end(&shards);
}
END_TEST

/* Sends batches until the move's commit refuses one. Each batch before it is whole at both ends. */
START_TEST(batches_are_served_until_an_atomic_move_ends) {
    struct shards shards = shards_begin(server_worker_options[_i], 2);
    EXPECT(shards.first, "+OK", "MSET b 0 a 0");
    redisContext *blocked = block(&shards.nodes[0], "BLMOVE f {a}list LEFT LEFT 0");
    tell_id(shards.first, "CLUSTER MIGRATESLOTS SLOTSRANGE " SLOT_A " " SLOT_A " NODE",
            &shards.nodes[1]);
    char text[COMMAND_BYTES];
    long served = 0;
    for (;; served++) {
        snprintf(text, sizeof(text), "MSET b %ld a %ld", served + 1, served + 1);
        struct reply_text got = client_ask(shards.first, text);
        if (strcmp(got.bytes, "+OK") != 0) {
            ck_assert_str_eq(got.bytes, CROSSSLOT);
            break;
        }
    }
    expect_woken(blocked, CROSSSLOT);
    snprintf(text, sizeof(text), "%ld", served);
    EXPECT(shards.first, text, "GET b");
    expect_soon(shards.second, text, "GET a");
    shards_end(&shards);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        slots_of_one_shard_are_served_together,
        a_replica_shows_no_part_of_a_batch,
        no_batch_goes_past_a_key_that_has_migrated,
        batches_are_served_until_an_atomic_move_ends,
    };
    return unit_run(server_suite("cross_slot", tests, UNIT_COUNT(tests)));
}
