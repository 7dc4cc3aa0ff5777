/* cluster-replica-reads lease: a read at a replica is as fresh as at the primary, or it is refused.
 * A busy machine may end a lease at any time, so each read may be refused. */
#include "core/replication/read_lease.h"
#include "tests/integration/nodes.h"

#define NODES 3
/* The tests choose the primary themselves. */
#define CALM "--cluster-node-timeout 15000"
#define LEASE "--cluster-replica-reads lease " CALM
#define REFUSED (-1)
#define KEY_SLOT "12539"

/* The first node is the primary. The next `replicas` follow it. */
struct shard {
    struct server nodes[NODES];
    redisContext *clients[NODES];
};

static void ask_with_id(redisContext *client, const char *command, const struct server *node) {
    char text[128];
    snprintf(text, sizeof(text), "%s %.40s", command, node_id(node).bytes);
    EXPECT(client, "+OK", text);
}

static struct shard shard_start(int variant, const char *options, size_t replicas) {
    struct shard shard;
    for (size_t i = 0; i < NODES; i++) {
        shard.nodes[i] = server_start("--cluster-enabled yes", options,
                                      server_worker_options[(i + (size_t)variant) % 2], NULL);
        shard.clients[i] = server_connect(&shard.nodes[i]);
        EXPECT(shard.clients[i], "+OK", "READONLY");
    }
    nodes_meet(shard.nodes, NODES);
    EXPECT(shard.clients[0], "+OK", "CLUSTER ADDSLOTSRANGE 0 16383");
    for (size_t i = 1; i <= replicas; i++) {
        ask_with_id(shard.clients[i], "CLUSTER REPLICATE", &shard.nodes[0]);
    }
    char line[64];
    snprintf(line, sizeof(line), "In sync with this primary: %zu replicas.", replicas);
    server_expect_log(&shard.nodes[0], line);
    barrier_cluster(shard.nodes, NODES);
    expect_soon(shard.clients[0], "+OK", "SET key 0");
    return shard;
}

static void shard_kill(struct shard *shard) {
    for (size_t i = 0; i < NODES; i++) {
        redisFree(shard->clients[i]);
        server_kill(&shard->nodes[i]);
        server_remove_folder(shard->nodes[i].folder);
    }
}

/* The number in a reply to GET, MGET or INCR. */
static long number_of(const struct reply_text *reply) {
    const char *text = reply->bytes;
    if (text[0] == '-') {
        ck_assert_msg(strstr(text, "-MOVED ") == text || strstr(text, "-CLUSTERDOWN ") == text,
                      "%s", text);
        return REFUSED;
    }
    return strtol(text + (text[0] == ':' || text[0] == '['), NULL, 10);
}

static long ask_number(redisContext *client, const char *command) {
    const struct reply_text reply = client_ask(client, command);
    return number_of(&reply);
}

static long increment(redisContext *client) {
    long number = ask_number(client, "INCR key");
    for (struct patience patience = PATIENCE; number == REFUSED;) {
        patience_wait(&patience, "INCR stays refused");
        number = ask_number(client, "INCR key");
    }
    return number;
}

/* Reads until the node answers: the first answer must have the number. */
static void expect_fresh(redisContext *client, long number) {
    for (struct patience patience = PATIENCE_WITH(.interval_ms = 1);;) {
        const long got = ask_number(client, number % 2 == 0 ? "GET key" : "MGET key {key}2");
        if (got != REFUSED) {
            ck_assert_int_eq(got, number);
            return;
        }
        patience_wait(&patience, "the node answers no read");
    }
}

START_TEST(replicas_show_each_confirmed_write_once_the_option_is_set) {
    struct shard shard = shard_start(_i, CALM, 2);
    EXPECT(shard.clients[1], "+OK", "CONFIG SET cluster-replica-reads lease");
    EXPECT(shard.clients[2], "+OK", "CONFIG SET cluster-replica-reads lease");
    EXPECT_PART(shard.clients[1], "-MOVED " KEY_SLOT, "GET key");
    EXPECT(shard.clients[0], "+OK", "CONFIG SET cluster-replica-reads lease");
    node_expect_soon(&shard.nodes[0], "tarn_read_leases_granted:2", "INFO cluster");
    for (int i = 0; i < 100; i++) {
        const long number = increment(shard.clients[0]);
        expect_fresh(shard.clients[1], number);
        expect_fresh(shard.clients[2], number);
    }
    EXPECT(shard.clients[0], "+OK", "CONFIG SET cluster-replica-reads stale");
    node_expect_soon(&shard.nodes[0], "tarn_read_leases_granted:0", "INFO cluster");
    EXPECT(shard.clients[1], "-ERR Script attempted to access a non local key in a cluster node",
           "EVAL_RO return(redis.pcall('get','key')) 0");
    EXPECT_PART(shard.clients[1], "-MOVED " KEY_SLOT, "GET key");
    shard_kill(&shard);
}
END_TEST

/* The frozen replica has the read in its socket when it wakes. While its lease lasts, the other
 * replica has the write already, and must not show it. */
START_TEST(a_frozen_replica_loses_its_lease_before_any_client_hears_of_a_write) {
    struct shard shard = shard_start(_i, LEASE " --write-quorum 1", 2);
    for (long number = 0; number < 2; number++) {
        expect_fresh(shard.clients[1], number);
        expect_fresh(shard.clients[2], number);
        server_pause(&shard.nodes[1]);
        client_send(shard.clients[0], "INCR key");
        if (number == 0) {
            EXPECT_NEXT(shard.clients[0], ":1");
        } else {
            expect_soon(shard.clients[2], "2", "GET key");
        }
        client_send(shard.clients[1], "GET key");
        server_resume(&shard.nodes[1]);
        const struct reply_text reply = client_read(shard.clients[1]);
        ck_assert_msg(number_of(&reply) == REFUSED || number_of(&reply) == number + 1, "%s",
                      reply.bytes);
    }
    EXPECT_NEXT(shard.clients[0], ":2");
    shard_kill(&shard);
}
END_TEST

/* After a hand-over both other nodes read under leases of the successor, until that one freezes. */
START_TEST(leases_follow_a_hand_over_and_end_with_a_frozen_primary) {
    struct shard shard = shard_start(_i, LEASE, 2);
    expect_fresh(shard.clients[1], 0);
    expect_fresh(shard.clients[2], 0);
    EXPECT(shard.clients[1], "+OK", "CLUSTER FAILOVER");
    const long number = increment(shard.clients[1]);
    expect_fresh(shard.clients[2], number);
    expect_fresh(shard.clients[0], number);
    server_pause(&shard.nodes[1]);
    /* A grant that is still on its way can bring an ended lease back, but not for longer. */
    server_sleep_ms(READ_LEASE_GRANTED_MS);
    EXPECT_PART(shard.clients[2], "tarn_read_lease_held:0", "INFO cluster");
    ck_assert_int_eq(ask_number(shard.clients[2], "GET key"), REFUSED);
    shard_kill(&shard);
}
END_TEST

static redisContext *block_at(const struct server *node, bool is_readonly, const char *command) {
    redisContext *client = server_connect(node);
    EXPECT(client, "+OK", is_readonly ? "READONLY" : "READWRITE");
    client_send(client, command);
    return client;
}

/* As in Valkey, a reader that may use a replica goes on waiting at the former primary. */
START_TEST(blocked_clients_follow_a_hand_over) {
    struct shard shard = shard_start(_i, LEASE, 1);
    redisContext *taker = block_at(&shard.nodes[0], false, "BLPOP {key}list 0");
    redisContext *moved = block_at(&shard.nodes[0], false, "XREAD BLOCK 0 STREAMS {key}s $");
    redisContext *reader = block_at(&shard.nodes[0], true, "XREAD BLOCK 0 STREAMS {key}s $");
    node_expect_soon(&shard.nodes[0], "blocked_clients:3\r\n", "INFO clients");
    EXPECT(shard.clients[1], "+OK", "CLUSTER FAILOVER");
    char successor[64];
    snprintf(successor, sizeof(successor), "-MOVED " KEY_SLOT " 127.0.0.1:%d", shard.nodes[1].port);
    EXPECT_NEXT(taker, successor);
    EXPECT_NEXT(moved, successor);
    EXPECT(taker, "+PONG", "PING");
    EXPECT_PART(shard.clients[0], "blocked_clients:1\r\n", "INFO clients");
    expect_soon(shard.clients[1], "1-1", "XADD {key}s 1-1 a b");
    const struct reply_text reply = client_read(reader);
    ck_assert_msg(strcmp(reply.bytes, "[[{key}s [[1-1 [a b]]]]]") == 0 ||
                      strcmp(reply.bytes, successor) == 0,
                  "%s", reply.bytes);
    redisFree(reader);
    redisFree(moved);
    redisFree(taker);
    shard_kill(&shard);
}
END_TEST

START_TEST(a_replica_never_calls_a_key_missing_that_has_migrated) {
    struct shard shard = shard_start(_i, LEASE, 1);
    expect_fresh(shard.clients[1], 0);
    ask_with_id(shard.clients[2], "CLUSTER SETSLOT " KEY_SLOT " IMPORTING", &shard.nodes[0]);
    ask_with_id(shard.clients[0], "CLUSTER SETSLOT " KEY_SLOT " MIGRATING", &shard.nodes[2]);
    char command[96];
    snprintf(command, sizeof(command), "MIGRATE 127.0.0.1 %d key 0 180000", shard.nodes[2].port);
    EXPECT(shard.clients[0], "+OK", command);
    EXPECT_PART(shard.clients[1], "-MOVED " KEY_SLOT, "GET key");
    expect_soon(shard.clients[1], "nil", "GET other");
    shard_kill(&shard);
}
END_TEST

/* The slot goes to the third node, and comes back with a newer value. */
START_TEST(a_replica_follows_a_slot_that_moves_away_and_back) {
    struct shard shard = shard_start(_i, LEASE, 1);
    for (size_t turn = 0; turn < 2; turn++) {
        redisContext *target = shard.clients[turn == 0 ? 2 : 0];
        expect_soon(shard.clients[1], "nil", "GET other");
        const struct reply_text id =
            client_ask(target, "CLUSTER MIGRATION IMPORT " KEY_SLOT " " KEY_SLOT);
        ck_assert_msg(id.bytes[0] != '-', "%s", id.bytes);
        const long number = increment(target);
        if (turn == 0) {
            ck_assert_int_eq(ask_number(shard.clients[1], "GET key"), REFUSED);
            char owner[64];
            snprintf(owner, sizeof(owner), "-MOVED " KEY_SLOT " 127.0.0.1:%d", shard.nodes[2].port);
            expect_soon(shard.clients[0], owner, "GET key");
        } else {
            expect_fresh(shard.clients[1], number);
        }
    }
    shard_kill(&shard);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        replicas_show_each_confirmed_write_once_the_option_is_set,
        a_frozen_replica_loses_its_lease_before_any_client_hears_of_a_write,
        leases_follow_a_hand_over_and_end_with_a_frozen_primary,
        blocked_clients_follow_a_hand_over,
        a_replica_never_calls_a_key_missing_that_has_migrated,
        a_replica_follows_a_slot_that_moves_away_and_back,
    };
    return unit_run(server_suite("read_lease", tests, UNIT_COUNT(tests)));
}
