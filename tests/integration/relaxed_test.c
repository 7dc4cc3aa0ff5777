/* Relaxed clients of the standalone port. Of three shards, the first has the key b, the second c
 * and the third a. */
#include "tests/integration/faces.h"

#define NODES 4
#define SHARDS 3
#define COUNTERS 24
#define ROUNDS 200

static long figure(const struct server *node, const char *name) {
    const struct reply_text info = node_ask(node, "INFO forwarding");
    const char *field = strstr(info.bytes, name);
    ck_assert_ptr_nonnull(field);
    return strtol(field + strlen(name) + 1, NULL, 10);
}

/* Sends the commands in one write. */
static void send_at_once(const redisContext *client, const char *commands) {
    ck_assert_int_eq(write(client->fd, commands, strlen(commands)), (long)strlen(commands));
}

static void expect_next(redisContext *client, const char *part) {
    const struct reply_text reply = client_read(client);
    ck_assert_msg(strstr(reply.bytes, part) != NULL, "got %s, wanted %s", reply.bytes, part);
}

/* The replies are those of a strict client, and no transaction is made for them. */
static void check_replies(const struct server *front, redisContext *client) {
    send_at_once(client, "MSET a 1 b 2 c 3\r\nINCR a\r\nLPUSH c x\r\nMGET c d a b a\r\nPING\r\n"
                         "EXISTS a c c d\r\nDEL a b d\r\nGET c\r\n");
    const char *const replies[] = {"+OK",   ":2", "WRONGTYPE", "[3 nil 2 2 2]",
                                   "+PONG", ":3", ":2",        "3"};
    for (size_t i = 0; i < UNIT_COUNT(replies); i++) {
        expect_next(client, replies[i]);
    }
    send_at_once(client, "XADD a 1 f v\r\nXADD b 2 f v\r\nXADD a 1-* f v\r\n"
                         "XADD b IDMP p x * f v\r\nXLEN b\r\nDEL a b\r\n");
    const char *const of_streams[] = {"1-0", "2-0", "1-1", "-0", ":2", ":2"};
    for (size_t i = 0; i < UNIT_COUNT(of_streams); i++) {
        expect_next(client, of_streams[i]);
    }
    ck_assert_int_eq(figure(front, "tarn_forward_transactions"), 0);
    EXPECT(client, "+OK", "RENAME c a");
    ck_assert_int_eq(figure(front, "tarn_forward_transactions"), 1);
    EXPECT(client, "+OK", "CLIENT RELAXED OFF");
    EXPECT(client, ":1", "DEL a b");
    ck_assert_int_eq(figure(front, "tarn_forward_transactions"), 2);
    EXPECT_PART(client, "syntax", "CLIENT RELAXED maybe");
    EXPECT(client, "+RESET", "RESET");
    EXPECT(client, ":0", "DEL a b");
    ck_assert_int_eq(figure(front, "tarn_forward_transactions"), 2);
    EXPECT_PART(client, "wrong number", "MSET a 1 b");
}

/* Moves inside MULTI stay one transaction, and copy only their elements. */
static void check_queued_moves(redisContext *client) {
    EXPECT(client, ":5", "RPUSH a 1 2 3 4 5");
    ck_assert_str_eq(client_ask_with(client, "LSET a 4", 10000).bytes, "+OK");
    EXPECT(client, "+OK", "CONFIG SET cluster-copy-limit 1000");
    send_at_once(client, "MULTI\r\nLMOVE a b LEFT RIGHT\r\nLMOVE a b LEFT RIGHT\r\n"
                         "LMOVE b c LEFT LEFT\r\nRPOPLPUSH c a\r\nLMOVE c a RIGHT LEFT\r\n"
                         "LMOVE a b LEFT RIGHT\r\nEXEC\r\n");
    expect_next(client, "+OK");
    for (int i = 0; i < 6; i++) {
        expect_next(client, "+QUEUED");
    }
    expect_next(client, "[1 2 1 1 nil 1]");
    EXPECT(client, "[2 1]", "LRANGE b 0 -1");
    send_at_once(client, "MULTI\r\nLMOVE a b LEFT LEFT\r\nRPOPLPUSH b c\r\nEXEC\r\n");
    const char *const replies[] = {"+OK", "+QUEUED", "+QUEUED", "[3 1]"};
    for (size_t i = 0; i < UNIT_COUNT(replies); i++) {
        expect_next(client, replies[i]);
    }
    EXPECT(client, ":2", "LLEN a");
    EXPECT(client, ":3", "DEL a b c");
}

/* A reader of a group stays strict, too. Its wait ends when a stream loses the group. */
static void check_lost_group(const struct server *nodes, redisContext *client) {
    static const char *const removals[] = {"XGROUP DESTROY c g", "DEL c"};
    redisContext *waiter = standalone_connect(&nodes[0]);
    EXPECT(client, "+OK", "XGROUP CREATE a g $ MKSTREAM");
    for (size_t i = 0; i < UNIT_COUNT(removals); i++) {
        EXPECT(client, "+OK", "XGROUP CREATE c g $ MKSTREAM");
        client_send(waiter, "XREADGROUP GROUP g x BLOCK 0 STREAMS a c > >");
        node_expect_soon(&nodes[0], "blocked_clients:1\r", "INFO clients");
        EXPECT(client, ":1", removals[i]);
        expect_next(waiter, "-NOGROUP");
    }
    EXPECT(client, ":1", "DEL a");
    redisFree(waiter);
}

/* Counts each counter up once, in one pipeline. A write that ran twice, or not at all, would
 * show. */
static void count_up(redisContext *client, int *round) {
    char text[COUNTERS * 16];
    size_t length = 0;
    for (int i = 0; i < COUNTERS; i++) {
        length += (size_t)snprintf(text + length, sizeof(text) - length,
                                   i == 0 ? "INCR a\r\n" : "INCR n%d\r\n", i);
    }
    send_at_once(client, text);
    snprintf(text, sizeof(text), ":%d", ++*round);
    for (int i = 0; i < COUNTERS; i++) {
        ck_assert_str_eq(client_read(client).bytes, text);
    }
}

/* Counts through a planned failover, and while MIGRATE moves the slot of the key a. */
static void check_changes_of_the_map(const struct server *nodes, redisContext *client) {
    char command[128];
    int round = 0;
    server_expect_log(&nodes[0], "joins the in-sync set");
    ck_assert_str_eq(node_ask(&nodes[SHARDS], "CLUSTER FAILOVER").bytes, "+OK");
    while (round < ROUNDS) {
        count_up(client, &round);
    }
    node_expect_soon(&nodes[SHARDS], "role:master", "INFO replication");
    snprintf(command, sizeof(command), "CLUSTER SETSLOT 15495 IMPORTING %.40s",
             node_id(&nodes[2]).bytes);
    node_expect_soon(&nodes[1], "+OK", command);
    snprintf(command, sizeof(command), "CLUSTER SETSLOT 15495 MIGRATING %.40s",
             node_id(&nodes[1]).bytes);
    node_expect_soon(&nodes[2], "+OK", command);
    count_up(client, &round);
    snprintf(command, sizeof(command), "MIGRATE 127.0.0.1 %d a 0 20000", nodes[1].port);
    node_expect_soon(&nodes[2], "+OK", command);
    count_up(client, &round);
}

START_TEST(a_relaxed_client_uses_all_shards_at_once) {
    struct server nodes[NODES];
    faces_start(nodes, NODES, server_worker_options[_i]);
    faces_form(nodes, NODES, SHARDS);
    const struct server *front = &nodes[0];
    redisContext *client = standalone_connect(front);
    EXPECT(client, "+OK", "CONFIG SET cluster-relaxed yes");
    check_replies(front, client);
    check_queued_moves(client);
    check_lost_group(nodes, client);
    check_changes_of_the_map(nodes, client);

    /* The keys of a shard that stays down get errors, and the other keys are served. */
    server_kill(&nodes[1]);
    node_expect_soon(front, "state=down", "INFO forwarding");
    node_expect_soon(front, "+OK", "CONFIG SET cluster-forward-timeout 100");
    send_at_once(client, "SET c 1\r\nSET b 1\r\nMSET b 2 c 2\r\nGET b\r\n");
    const char *const replies[] = {"CLUSTERDOWN The request", "+OK", "CLUSTERDOWN Part", "2"};
    for (size_t i = 0; i < UNIT_COUNT(replies); i++) {
        expect_next(client, replies[i]);
    }
    redisFree(client);
    server_remove_folder(nodes[1].folder);
    nodes_stop(&nodes[2], 2);
    nodes_stop(nodes, 1);
}
END_TEST

int main(void) {
    const TTest *const tests[] = {a_relaxed_client_uses_all_shards_at_once};
    return unit_run(server_suite("relaxed", tests, UNIT_COUNT(tests)));
}
