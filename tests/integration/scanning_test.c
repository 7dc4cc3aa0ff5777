/* CLUSTERSCAN over real nodes, and MSETEX over several workers. */
#include "core/store/slot.h"
#include "tests/integration/nodes.h"

#define NODES 3
#define KEYS 600
/* So many of them are in one slot, which moves while it is scanned. */
#define TAGGED 300
#define SLOT "15891"
#define TEXT_BYTES 256
#define CALLS_MAX 20000
#define CALLS_OF_FIRST_CURSOR 30 /* each of a new client, so that several workers get one */

/* ---- a client that follows redirects ---- */

struct client {
    const struct server *nodes;
    redisContext *links[NODES];
    int at; /* the node that it asks next */
};

/* The node that the error of a redirect names. */
static int redirected_to(const struct client *client, const redisReply *reply) {
    const char *colon = strrchr(reply->str, ':');
    ck_assert_ptr_nonnull(colon);
    for (int i = 0; i < NODES; i++) {
        if (client->nodes[i].port == atoi(colon + 1)) {
            return i;
        }
    }
    ck_abort_msg("%s", reply->str);
}

static redisReply *ask(struct client *client, const char *command) {
    redisReply *reply = redisCommand(client->links[client->at], command);
    while (reply->type == REDIS_REPLY_ERROR) {
        bool is_moved = strncmp(reply->str, "MOVED ", 6) == 0;
        ck_assert_msg(is_moved || strncmp(reply->str, "ASK ", 4) == 0, "%s: %s", command,
                      reply->str);
        int target = redirected_to(client, reply);
        freeReplyObject(reply);
        if (is_moved) {
            client->at = target;
        } else {
            freeReplyObject(redisCommand(client->links[target], "ASKING"));
        }
        reply = redisCommand(client->links[target], command);
    }
    return reply;
}

static void put(struct client *client, int i) {
    char command[TEXT_BYTES];
    snprintf(command, sizeof(command), "SET %sk%d v", i < TAGGED ? "{t}" : "", i);
    redisReply *reply = ask(client, command);
    ck_assert_str_eq(reply->str, "OK");
    freeReplyObject(reply);
}

/* ---- the scan ---- */

struct scan {
    char cursor[TEXT_BYTES];
    unsigned seen[KEYS];
    int calls;
};

static void scan_on(struct client *client, struct scan *scan) {
    char command[TEXT_BYTES * 2];
    snprintf(command, sizeof(command), "CLUSTERSCAN %s COUNT 20", scan->cursor);
    redisReply *reply = ask(client, command);
    ck_assert_int_eq(reply->type, REDIS_REPLY_ARRAY);
    ck_assert_uint_eq(reply->elements, 2);
    snprintf(scan->cursor, sizeof(scan->cursor), "%s", reply->element[0]->str);
    const redisReply *keys = reply->element[1];
    for (size_t i = 0; i < keys->elements; i++) {
        scan->seen[atoi(strchr(keys->element[i]->str, 'k') + 1)]++;
    }
    freeReplyObject(reply);
    ck_assert_int_lt(++scan->calls, CALLS_MAX);
}

static void expect_all(const struct scan *scan) {
    for (int i = 0; i < KEYS; i++) {
        ck_assert_msg(scan->seen[i] >= 1, "key %d was not met", i);
    }
}

static bool has_ended(const struct scan *scan) {
    return strcmp(scan->cursor, "0") == 0;
}

/* ---- the nodes ---- */

static void start(struct server *nodes, const char *options, struct client *client) {
    static const char *const slots[NODES] = {"0 5460", "5461 10922", "10923 16383"};
    *client = (struct client){.nodes = nodes};
    nodes_start_with(nodes, NODES, options);
    nodes_meet(nodes, NODES);
    for (int i = 0; i < NODES; i++) {
        char command[TEXT_BYTES];
        client->links[i] = server_connect(&nodes[i]);
        snprintf(command, sizeof(command), "CLUSTER ADDSLOTSRANGE %s", slots[i]);
        EXPECT(client->links[i], "+OK", command);
    }
    barrier_cluster(nodes, NODES);
}

static void stop(struct server *nodes, struct client *client) {
    for (int i = 0; i < NODES; i++) {
        redisFree(client->links[i]);
    }
    nodes_stop(nodes, NODES);
}

static void set_slot(struct client *client, int node, const char *what, int other) {
    char command[TEXT_BYTES];
    struct reply_text id = node_id(&client->nodes[other]);
    snprintf(command, sizeof(command), "CLUSTER SETSLOT " SLOT " %s %.40s", what, id.bytes);
    EXPECT(client->links[node], "+OK", command);
}

/* Moves the keys from..to - 1 from the last node to the first. */
static void migrate(struct client *client, int from, int to) {
    for (int i = from; i < to; i++) {
        char command[TEXT_BYTES];
        snprintf(command, sizeof(command), "MIGRATE 127.0.0.1 %d {t}k%d 0 60000",
                 client->nodes[0].port, i);
        EXPECT(client->links[NODES - 1], "+OK", command);
    }
}

START_TEST(a_scan_of_a_cluster_meets_every_key_while_a_slot_moves) {
    struct server nodes[NODES];
    struct client client;
    struct scan still = {.cursor = "0"};
    struct scan moving = {.cursor = "0"};
    start(nodes, server_worker_options[_i], &client);
    for (int i = 0; i < KEYS; i++) {
        put(&client, i);
    }
    do {
        scan_on(&client, &still);
    } while (!has_ended(&still));
    expect_all(&still);

    set_slot(&client, 0, "IMPORTING", NODES - 1);
    set_slot(&client, NODES - 1, "MIGRATING", 0);
    int moved = TAGGED / 4;
    migrate(&client, 0, moved);
    do {
        scan_on(&client, &moving);
        bool is_there = slot_of_key(span_of_string(moving.cursor)) == atoi(SLOT);
        if (is_there && moved < TAGGED) {
            int next = moved + 15 < TAGGED ? moved + 15 : TAGGED;
            migrate(&client, moved, next);
            moved = next;
            if (moved == TAGGED) {
                set_slot(&client, 0, "NODE", 0);
            }
        }
    } while (!has_ended(&moving));
    expect_all(&moving);
    ck_assert_int_gt(moved, TAGGED / 4);
    stop(nodes, &client);
}
END_TEST

START_TEST(msetex_of_a_cluster_stays_in_one_slot) {
    struct server nodes[NODES];
    struct client client;
    start(nodes, server_worker_options[_i], &client);
    redisContext *owner = client.links[NODES - 1];
    EXPECT(owner, ":1", "MSETEX 2 {t}a 1 {t}b 2 EX 100");
    EXPECT(owner, "[1 2]", "MGET {t}a {t}b");
    EXPECT(owner, "-CROSSSLOT Keys in request don't hash to the same slot",
           "MSETEX 2 {t}a 1 {u}b 2 EX 100");
    EXPECT_PART(client.links[0], "-MOVED " SLOT " ", "MSETEX 1 {t}a 1 EX 100");
    EXPECT_PART(client.links[0], "-MOVED " SLOT " ", "DELEX {t}a IFEQ 1");
    stop(nodes, &client);
}
END_TEST

START_TEST(one_node_runs_them_with_any_number_of_workers) {
    struct server server = server_start(server_worker_options[_i], NULL);
    redisContext *client = server_connect(&server);
    redisContext *other = server_connect(&server);
    EXPECT(client, "[a b c]", "COMMAND GETKEYS MSETEX 3 a 1 b 2 c 3 EX 10");
    EXPECT(client, ":1", "MSETEX 4 a 1 b 2 c 3 d 4 NX");
    EXPECT(client, ":0", "MSETEX 4 e 1 f 2 g 3 d 4 NX");
    EXPECT(client, "[1 2 3 4 nil nil nil]", "MGET a b c d e f g");
    /* A watched key that it sets breaks the transaction. */
    EXPECT(client, "+OK", "WATCH c");
    EXPECT(other, ":1", "MSETEX 4 a 5 b 6 c 7 d 8 XX");
    EXPECT(client, "+OK", "MULTI");
    EXPECT(client, "+QUEUED", "SET a 9");
    EXPECT(client, "nil", "EXEC");
    EXPECT(client, "+OK", "MULTI");
    EXPECT(client, "+QUEUED", "MSETEX 2 a 9 b 9");
    EXPECT(client, "+QUEUED", "INCREX a UBOUND 9");
    EXPECT(client, "+QUEUED", "DELEX b IFEQ 9");
    EXPECT(client, "+QUEUED", "SET c 8 IFEQ 7 GET");
    EXPECT(client, "+QUEUED", "CLUSTERSCAN 0 SLOT 15495"); /* of a */
    EXPECT_PART(client, "[:1 [:9 :0] :1 7 [0-{", "EXEC");
    EXPECT(client, "+OK", "MULTI");
    EXPECT(client, "+QUEUED", "CLUSTERSCAN 0-{a}-0 SLOT 15495");
    EXPECT(client, "+QUEUED", "CLUSTERSCAN 0-{c}-0 SLOT 7365");
    EXPECT(client, "[[0 [a]] [0 [c]]]", "EXEC");
    redisFree(client);
    redisFree(other);
    server_stop(&server);
}
END_TEST

/* The first store has enough keys for the scan, and another store has the slot of the text "0". */
START_TEST(the_first_cursor_is_answered_by_a_full_node_with_several_workers) {
    struct server node = node_start("--workers 3");
    node_expect_soon(&node, "+OK", "CLUSTER ADDSLOTSRANGE 0 16383");
    node_expect_soon(&node, "+OK", "SET b 1");
    for (int i = 0; i < CALLS_OF_FIRST_CURSOR; i++) {
        node_expect_soon(&node, "[0-{", "CLUSTERSCAN 0 COUNT 1");
    }
    server_stop(&node);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        the_first_cursor_is_answered_by_a_full_node_with_several_workers,
        a_scan_of_a_cluster_meets_every_key_while_a_slot_moves,
        msetex_of_a_cluster_stays_in_one_slot,
        one_node_runs_them_with_any_number_of_workers,
    };
    return unit_run(server_suite("scanning", tests, UNIT_COUNT(tests)));
}
