/* A refusal that depends on data waits like a reply that shows this data. */
#include "tests/integration/nodes.h"
#include "tests/integration/replicas.h"

#define WORKERS "--workers 3"
#define CALM "--cluster-node-timeout 15000"
#define SLOT "15495" /* of the tag {a} */
#define NOT_HELD "-NOQUORUM 2 nodes did not acknowledge the data being read"
#define UNKNOWN "-NOQUORUM 2 nodes did not acknowledge the write in time"
#define COMMAND_BYTES 160

enum { SOURCE, TARGET, NODES };

/* Two primaries without replicas. The slot is migrating, and has the keys {a}gone and {a}stays. */
struct move {
    struct server nodes[NODES];
    redisContext *clients[NODES];
};

/* Runs a command that ends with the id of `other`. */
static struct reply_text ask_with_id(redisContext *client, const char *words,
                                     const struct server *other) {
    char command[COMMAND_BYTES];
    (void)snprintf(command, sizeof(command), "%s %.40s", words, node_id(other).bytes);
    return client_ask(client, command);
}

static void expect_with_id(redisContext *client, const char *words, const struct server *other) {
    ck_assert_str_eq(ask_with_id(client, words, other).bytes, "+OK");
}

static struct move move_start(const char *options) {
    struct move move;
    for (size_t i = 0; i < NODES; i++) {
        move.nodes[i] = server_start("--cluster-enabled yes", "--write-quorum-timeout 20", WORKERS,
                                     options, NULL);
        move.clients[i] = server_connect(&move.nodes[i]);
    }
    nodes_meet(move.nodes, NODES);
    EXPECT(move.clients[SOURCE], "+OK", "CLUSTER ADDSLOTSRANGE 1 16383");
    EXPECT(move.clients[TARGET], "+OK", "CLUSTER ADDSLOTS 0");
    barrier_cluster(move.nodes, NODES);
    expect_soon(move.clients[SOURCE], "+OK", "MSET {a}gone 1 {a}stays 1");
    EXPECT(move.clients[SOURCE], "+OK", "XGROUP CREATE {a}stream group $ MKSTREAM");
    expect_with_id(move.clients[TARGET], "CLUSTER SETSLOT " SLOT " IMPORTING", &move.nodes[SOURCE]);
    expect_with_id(move.clients[SOURCE], "CLUSTER SETSLOT " SLOT " MIGRATING", &move.nodes[TARGET]);
    return move;
}

static void move_end(struct move *move) {
    for (size_t i = 0; i < NODES; i++) {
        redisFree(move->clients[i]);
        server_kill(&move->nodes[i]);
        server_remove_folder(move->nodes[i].folder);
    }
}

static void expect_migrate(const struct move *move, redisContext *client, const char *key,
                           const char *part) {
    char command[COMMAND_BYTES];
    (void)snprintf(command, sizeof(command), "MIGRATE 127.0.0.1 %d %s 0 180000",
                   move->nodes[TARGET].port, key);
    EXPECT_PART(client, part, command);
}

/* Connects a client whose quorum is out of reach. So each reply that waits for it is NOQUORUM. */
static redisContext *connect_with_quorum(const struct server *node) {
    redisContext *client = server_connect(node);
    EXPECT(client, "+OK", "CLIENT QUORUM WRITE 2");
    return client;
}

START_TEST(refusals_of_the_source_wait_for_the_quorum) {
    struct move move = move_start(CALM " --cluster-allow-cross-slot yes");
    redisContext *client = connect_with_quorum(&move.nodes[SOURCE]);
    EXPECT(client, "+OK", "MULTI");
    EXPECT(client, "+QUEUED", "INCR {a}gone");
    expect_migrate(&move, move.clients[SOURCE], "{a}gone", "+OK");
    EXPECT_PART(client, NOT_HELD, "EXEC");
    static const char *const refused[][2] = {
        {"SET {a}gone 2", "-ASK "},
        {"GET {a}gone", "-ASK "},
        {"WATCH {a}gone", "-ASK "},
        {"BLPOP {a}gone 0", "-ASK "},
        {"EVAL return(1) 1 {a}gone", "-ASK "},
        {"EVAL return(redis.call('get','{a}gone')) 0", "non local key"},
        {"MGET {a}gone {a}stays", "-TRYAGAIN "},
        {"MGET {b}other {a}gone", "-TRYAGAIN "},
    };
    for (size_t i = 0; i < UNIT_COUNT(refused); i++) {
        EXPECT_PART(move.clients[SOURCE], refused[i][1], refused[i][0]);
        EXPECT_PART(client, NOT_HELD, refused[i][0]);
    }
    EXPECT(client, "+OK", "MULTI");
    EXPECT_PART(client, NOT_HELD, "SET {a}gone 2");
    EXPECT(client, "+OK", "DISCARD");
    /* These refusals follow from the map or from the request. */
    EXPECT_PART(client, "-MOVED 0 ", "GET {06S}");
    EXPECT_PART(client, "-CROSSSLOT ", "MGET {06S} {a}gone");
    EXPECT_PART(client, "-ERR wrong number", "GET");
    redisFree(client);
    move_end(&move);
}
END_TEST

START_TEST(replies_that_steer_a_move_wait_for_the_quorum) {
    struct move move = move_start(CALM);
    redisContext *client = connect_with_quorum(&move.nodes[SOURCE]);
    redisContext *waiter = connect_with_quorum(&move.nodes[SOURCE]);
    client_send(waiter, "XREADGROUP GROUP group reader BLOCK 0 STREAMS {a}stream >");
    expect_waiting(move.clients[SOURCE], 1);
    expect_migrate(&move, client, "{a}stream", "-NOQUORUM");
    ck_assert_ptr_nonnull(strstr(client_read(waiter).bytes, "-NOQUORUM"));
    expect_migrate(&move, move.clients[SOURCE], "{a}stream", "+NOKEY");
    expect_migrate(&move, client, "{a}stream", "-NOQUORUM");
    EXPECT_PART(client, "-NOQUORUM", "CLUSTER COUNTKEYSINSLOT " SLOT);
    EXPECT_PART(client, "-NOQUORUM", "CLUSTER GETKEYSINSLOT " SLOT " 10");
    EXPECT(client, ":0", "CLUSTER COUNTKEYSINSLOT 0"); /* of another shard */
    const char *give = "CLUSTER SETSLOT " SLOT " NODE";
    const struct server *target = &move.nodes[TARGET];
    ck_assert_ptr_nonnull(strstr(ask_with_id(move.clients[SOURCE], give, target).bytes, "keys"));
    ck_assert_ptr_nonnull(strstr(ask_with_id(client, give, target).bytes, "-NOQUORUM"));
    EXPECT(client, "+OK", "CLUSTER SETSLOT 1 STABLE");

    redisContext *asker = connect_with_quorum(target);
    EXPECT(asker, "+OK", "ASKING");
    EXPECT_PART(asker, NOT_HELD, "MGET {a}stream {a}stays");
    EXPECT_PART(asker, "-MOVED " SLOT, "GET {a}stream");
    EXPECT_PART(asker, "-NOQUORUM", "CLUSTER COUNTKEYSINSLOT " SLOT);
    redisFree(asker);
    redisFree(waiter);
    redisFree(client);
    move_end(&move);
}
END_TEST

/* The script has deleted the key, and the log does not have that yet. */
START_TEST(a_busy_script_sends_no_client_after_a_key_that_it_has_deleted) {
    struct move move = move_start(CALM " --workers 1 --busy-reply-threshold 1");
    redisContext *client = server_connect(&move.nodes[SOURCE]);
    EXPECT(client, "+PONG", "PING");
    client_send(move.clients[SOURCE],
                "EVAL redis.call('del',KEYS[1]);repeat(tostring)(1)until(false) 1 {a}gone");
    node_expect_soon(&move.nodes[SOURCE], "-BUSY", "PING");
    EXPECT_PART(client, "-BUSY", "GET {a}gone");
    redisFree(client);
    move_end(&move);
}
END_TEST

/* Reads a key until the node refuses. The node closes the connection instead, if its lease ends
 * between a read and the reply. */
static void await_refused_read(const struct server *node) {
    for (struct patience patience = PATIENCE;;) {
        redisContext *client = server_connect(node);
        redisReply *reply = redisCommand(client, "GET {a}stays");
        const bool is_refused = reply != NULL && reply->type == REDIS_REPLY_ERROR &&
                                strstr(reply->str, "CLUSTERDOWN") != NULL;
        freeReplyObject(reply);
        redisFree(client);
        if (is_refused) {
            return;
        }
        patience_wait(&patience, "port %d does not refuse reads", node->port);
    }
}

/* A successor may have the key again, or may have made it. */
START_TEST(a_primary_without_its_lease_calls_no_key_missing) {
    struct move move = move_start(NODE_TIMEOUT);
    struct server replica = node_start(NULL);
    node_meet(&move.nodes[SOURCE], &replica);
    nodes_expect_count(&replica, 1, NODES + 1);
    redisContext *client = server_connect(&replica);
    expect_with_id(client, "CLUSTER REPLICATE", &move.nodes[SOURCE]);
    server_expect_log(&move.nodes[SOURCE], "In sync with this primary: 1 replicas.");
    node_expect_soon(&move.nodes[SOURCE], "tarn_cluster_voters:3", "INFO cluster");
    server_pause(&replica);
    server_pause(&move.nodes[TARGET]);
    await_refused_read(&move.nodes[SOURCE]);
    EXPECT_PART(move.clients[SOURCE], "-CLUSTERDOWN", "GET {a}missing");
    redisFree(client);
    server_kill(&replica);
    server_remove_folder(replica.folder);
    move_end(&move);
}
END_TEST

/* Starts the server again, and connects as soon as it listens. */
static redisContext *restart_and_connect(struct server *server, const char *option, ...) {
    va_list more;
    va_start(more, option);
    server_spawn(server, option, more);
    va_end(more);
    return server_connect_soon(server);
}

/* The key stands at the end of a long log. */
START_TEST(a_source_that_is_loading_calls_no_key_missing) {
    struct move move = move_start(CALM " --enable-debug-command yes");
    EXPECT(move.clients[SOURCE], "+OK", "CLUSTER SETSLOT " SLOT " STABLE");
    EXPECT(move.clients[SOURCE], "+OK", "DEBUG POPULATE 100000");
    EXPECT(move.clients[SOURCE], "+OK", "SET {a}late 1");
    expect_with_id(move.clients[SOURCE], "CLUSTER SETSLOT " SLOT " MIGRATING", &move.nodes[TARGET]);
    redisFree(move.clients[SOURCE]);
    server_kill(&move.nodes[SOURCE]);
    move.clients[SOURCE] =
        restart_and_connect(&move.nodes[SOURCE], "--cluster-enabled yes", WORKERS, CALM, NULL);
    for (struct patience patience = PATIENCE_WITH(.interval_ms = 1);;) {
        const struct reply_text reply = client_ask(move.clients[SOURCE], "GET {a}late");
        if (strcmp(reply.bytes, "1") == 0) {
            break;
        }
        ck_assert_msg(strstr(reply.bytes, "-LOADING") != NULL ||
                          strstr(reply.bytes, "-CLUSTERDOWN") != NULL,
                      "%s", reply.bytes);
        patience_wait(&patience, "the last reply was %s", reply.bytes);
    }
    move_end(&move);
}
END_TEST

/* WATCH and EXEC are allowed during the load, when the node has no lease yet. */
START_TEST(a_primary_that_is_loading_refuses_a_transaction_and_keeps_the_connection) {
    struct server node = node_start("--enable-debug-command yes");
    node_expect_soon(&node, "+OK", "CLUSTER ADDSLOTSRANGE 0 16383");
    node_expect_soon(&node, "+OK", "DEBUG POPULATE 100000");
    node_expect_soon(&node, "+OK", "SET late 1");
    server_kill(&node);
    redisContext *client = restart_and_connect(&node, "--cluster-enabled yes", NODE_TIMEOUT, NULL);
    for (struct patience patience = PATIENCE;;) {
        client_ask(client, "WATCH late");
        EXPECT(client, "+OK", "MULTI");
        client_ask(client, "GET late");
        if (strcmp(client_ask(client, "EXEC").bytes, "[1]") == 0) {
            break;
        }
        patience_wait(&patience, "EXEC does not return the value");
    }
    redisFree(client);
    server_stop(&node);
}
END_TEST

START_TEST(changes_of_functions_and_their_refusals_wait_for_the_quorum) {
    struct server server = server_start(WORKERS, "--write-quorum-timeout 20", NULL);
    redisContext *client = connect_with_quorum(&server);
    const char *source = "#!lua name=one\nredis.register_function('f', function() return 1 end)";
    for (int i = 0; i < 2; i++) { /* The second time, the library exists already. */
        redisReply *reply = redisCommand(client, "FUNCTION LOAD %s", source);
        ck_assert_ptr_nonnull(strstr(reply->str, "NOQUORUM"));
        freeReplyObject(reply);
    }
    EXPECT_PART(client, "-NOQUORUM", "FUNCTION LIST");
    EXPECT_PART(client, "-NOQUORUM", "FUNCTION DUMP");
    EXPECT_PART(client, UNKNOWN, "FUNCTION DELETE one");
    EXPECT_PART(client, "-NOQUORUM", "FUNCTION DELETE one");
    EXPECT_PART(client, UNKNOWN, "FUNCTION FLUSH");
    redisFree(client);
    server_stop(&server);
}
END_TEST

/* `redis-cli --cluster add-node` copies the functions before the new node can have a replica. */
START_TEST(a_node_without_slots_takes_functions_without_a_quorum) {
    struct server node = server_start(WORKERS, "--cluster-enabled yes", "--write-quorum 2", NULL);
    node_expect_soon(&node, "+OK", "FUNCTION FLUSH");
    server_stop(&node);
}
END_TEST

int main(void) {
    const TTest *const tests[] = {
        refusals_of_the_source_wait_for_the_quorum,
        replies_that_steer_a_move_wait_for_the_quorum,
        a_busy_script_sends_no_client_after_a_key_that_it_has_deleted,
        a_primary_without_its_lease_calls_no_key_missing,
        a_source_that_is_loading_calls_no_key_missing,
        a_primary_that_is_loading_refuses_a_transaction_and_keeps_the_connection,
        changes_of_functions_and_their_refusals_wait_for_the_quorum,
        a_node_without_slots_takes_functions_without_a_quorum,
    };
    return unit_run(unit_suite("refusal_gates", tests, UNIT_COUNT(tests)));
}
