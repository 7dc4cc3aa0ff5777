/* Clients of an entry node: the order of their messages, their IDs, and their large replies. The
 * keys b, c and a belong to the first, second and third shard. */
#include "tests/integration/faces.h"
#include "tests/integration/replicas.h"

#define NODES 3
#define MIB ((size_t)1024 * 1024)
#define PUBLISHING "EVAL redis.call('%s','ch',ARGV[1]) 1 %s %d"

static struct server nodes[NODES];

/* Starts three shards, and returns a client of the first node. */
static redisContext *begin(const char *options) {
    faces_start(nodes, NODES, options);
    faces_form(nodes, NODES, NODES);
    return standalone_connect(&nodes[0]);
}

/* Sends the commands that hiredis has buffered. */
static void flush(redisContext *client) {
    for (int is_done = 0; !is_done;) {
        ck_assert_int_eq(redisBufferWrite(client, &is_done), REDIS_OK);
    }
}

/* Reads replies, none of which may be an error. Returns the total length of their strings. */
static size_t drain(redisContext *client, size_t count) {
    size_t bytes = 0;
    for (size_t i = 0; i < count; i++) {
        redisReply *reply = NULL;
        ck_assert_int_eq(redisGetReply(client, (void **)&reply), REDIS_OK);
        ck_assert_msg(reply->type != REDIS_REPLY_ERROR, "%s", reply->str);
        bytes += reply->len;
        for (size_t j = 0; j < reply->elements; j++) {
            bytes += reply->element[j]->len;
        }
        freeReplyObject(reply);
    }
    return bytes;
}

/* Publishes consecutive numbers in every way, with PUBLISH or SPUBLISH. Returns the next number. */
static int publish_round(redisContext *client, const char *command, int number) {
    static const char *const keys[] = {"a", "b", "c", "a"};
    for (size_t i = 0; i < UNIT_COUNT(keys); i++) {
        redisAppendCommand(client, "MULTI");
        redisAppendCommand(client, "SET %s 1", keys[i]);
        redisAppendCommand(client, "%s ch %d", command, number++);
        redisAppendCommand(client, "EXEC");
        redisAppendCommand(client, PUBLISHING, command, keys[i], number++);
    }
    redisAppendCommand(client, "%s ch %d", command, number++);
    drain(client, 5 * UNIT_COUNT(keys) + 1);
    for (size_t plain = 0; plain < 2; plain++) {
        redisAppendCommand(client, "MULTI");
        for (size_t i = 0; i < UNIT_COUNT(keys); i++) {
            redisAppendCommand(client, "MSET a 1 c 2");
            redisAppendCommand(client, PUBLISHING, command, keys[i], number++);
            if (plain) {
                redisAppendCommand(client, "%s ch %d", command, number++);
            }
        }
        redisAppendCommand(client, "EXEC");
        drain(client, (2 + plain) * UNIT_COUNT(keys) + 2);
    }
    return number;
}

/* Checks that subscribers on all nodes, and on several workers, get the messages in order. */
static void check_order(redisContext *client, bool is_sharded) {
    redisContext *subscribers[2 * NODES];
    for (size_t i = 0; i < UNIT_COUNT(subscribers); i++) {
        subscribers[i] = standalone_connect(&nodes[i % NODES]);
        client_ask(subscribers[i], is_sharded ? "SSUBSCRIBE ch" : "SUBSCRIBE ch");
    }
    int count = 0;
    while (count < 100) {
        count = publish_round(client, is_sharded ? "SPUBLISH" : "PUBLISH", count);
    }
    for (size_t i = 0; i < UNIT_COUNT(subscribers); i++) {
        for (int number = 0; number < count; number++) {
            char wanted[64];
            snprintf(wanted, sizeof(wanted), "[%smessage ch %d]", is_sharded ? "s" : "", number);
            EXPECT_NEXT(subscribers[i], wanted);
        }
        redisFree(subscribers[i]);
    }
}

START_TEST(messages_of_one_connection_keep_their_order) {
    redisContext *client = begin("--workers 3");
    check_order(client, false);
    check_order(client, true);
    redisFree(client);
    nodes_stop(nodes, NODES);
}
END_TEST

/* Sends a command with a client ID as its last argument. */
static struct reply_text ask_with_id(redisContext *client, const char *command, long long id) {
    char text[128];
    snprintf(text, sizeof(text), "%s %lld", command, id);
    return client_ask(client, text);
}

START_TEST(with_node_scope_the_client_id_of_another_node_is_rejected) {
    faces_start(nodes, 2, "--workers 1 --cluster-standalone-scope node");
    faces_form(nodes, 2, 2);
    redisContext *client = standalone_connect(&nodes[0]);
    redisContext *other = standalone_connect(&nodes[1]);
    redisContext *neighbor = standalone_connect(&nodes[1]);
    redisContext *direct = server_connect(&nodes[0]);
    const long long id = strtoll(client_ask(other, "CLIENT ID").bytes + 1, NULL, 10);
    ck_assert_int_lt(id, 1LL << 53);
    ck_assert(strstr(ask_with_id(client, "CLIENT KILL ID", id).bytes, "another node"));
    ck_assert(strstr(ask_with_id(client, "CLIENT UNBLOCK", id).bytes, "another node"));
    ck_assert(strstr(ask_with_id(client, "CLIENT TRACKING ON REDIRECT", id).bytes, "not exist"));
    ck_assert(strstr(ask_with_id(direct, "CLIENT KILL ID", id).bytes, ":0"));
    ck_assert(strstr(ask_with_id(neighbor, "CLIENT KILL ID", id).bytes, ":1"));
    ck_assert(strstr(ask_with_id(neighbor, "CLIENT KILL ID", id).bytes, ":0"));
    EXPECT(client, ":0", "CLIENT KILL ID 99999");
    redisFree(client);
    redisFree(other);
    redisFree(neighbor);
    redisFree(direct);
    nodes_stop(nodes, 2);
}
END_TEST

/* Waits until the client has a reply to read, and until the entry node has measured its memory. A
 * write then evicts keys if the node counts that reply. */
static void expect_no_eviction(const redisContext *client, redisContext *admin) {
    eventually(poll(&(struct pollfd){.fd = client->fd, .events = POLLIN}, 1, 0) == 1);
    info(admin, "used_memory");
    EXPECT(admin, "+OK", "SET {b}written 1");
    ck_assert_int_eq(info(admin, "evicted_keys"), 0);
}

/* Pipelines large reads without reading. The write after them must wait for the client. */
static void check_slow_reader(const char *order, const char *other_key, redisContext *admin) {
    enum { PAIRS = 24 };
    redisContext *client = standalone_connect(&nodes[0]);
    redisContext *neighbor = standalone_connect(&nodes[0]);
    EXPECT(client, "+OK", order);
    for (int i = 0; i < PAIRS; i++) {
        redisAppendCommand(client, "GET a");
        redisAppendCommand(client, "GET %s", other_key);
    }
    redisAppendCommand(client, "INCR {a}done");
    flush(client);
    eventually_int(info(admin, "mem_clients_normal"), >, MIB);
    server_sleep_ms(200);
    expect_no_eviction(client, admin);
    EXPECT(neighbor, "nil", "GET {a}done");
    ck_assert_uint_eq(drain(client, 2 * PAIRS + 1), MIB * 2 * PAIRS);
    EXPECT(neighbor, ":1", "DEL {a}done");
    redisFree(client);
    redisFree(neighbor);
}

/* Writes more requests than the sockets and the input buffer hold, before reading any reply. */
static void check_blind_writer(redisContext *client) {
    enum { LARGE = 16, FILLERS = 2000 };
    static const char key[8000];
    for (int i = 0; i < LARGE; i++) {
        redisAppendCommand(client, "GET a");
    }
    for (int i = 0; i < FILLERS; i++) {
        redisAppendCommand(client, "EXISTS {c}%b", key, sizeof(key));
    }
    ck_assert_uint_eq(drain(client, LARGE + FILLERS), LARGE * MIB);
}

START_TEST(large_forwarded_replies_are_paced_and_evict_nothing) {
    redisContext *client =
        begin("--workers 2 --maxmemory-policy allkeys-lru --cluster-node-timeout 10000");
    redisContext *admin = server_connect(&nodes[0]);
    client_ask_with(client, "SET a", MIB);
    client_ask_with(client, "SET c", MIB);
    EXPECT(client, ":8000001", "SETRANGE {a}large 8000000 x");
    EXPECT(admin, "+OK", "SET b 1");
    char command[64];
    snprintf(command, sizeof(command), "CONFIG SET maxmemory %zu",
             (size_t)info(admin, "used_memory") + 4 * MIB);
    EXPECT(admin, "+OK", command);

    redisAppendCommand(client, "MGET {a}large c {a}large c {a}large");
    flush(client);
    expect_no_eviction(client, admin);
    ck_assert_uint_gt(drain(client, 1), 24 * MIB);
    EXPECT(client, "+OK", "RENAME {a}large {c}large");
    check_slow_reader("CLIENT RELAXED OFF", "a", admin);
    check_slow_reader("CLIENT RELAXED ON", "c", admin);
    check_blind_writer(client);
    ck_assert_int_eq(info(admin, "evicted_keys"), 0);
    redisFree(client);
    redisFree(admin);
    nodes_stop(nodes, NODES);
}
END_TEST

/* The pop is held back for longer than its timeout, and its shard then delays it briefly. */
START_TEST(flow_control_does_not_use_up_the_timeout_of_a_blocking_command) {
    redisContext *client = begin("--workers 1 --cluster-node-timeout 10000");
    redisContext *owner = server_connect(&nodes[2]);
    client_ask_with(owner, "SET a", 16 * MIB);
    EXPECT(owner, ":1", "RPUSH {a}list job");
    EXPECT(owner, "+OK", "CLIENT PAUSE 1000000 WRITE");
    redisAppendCommand(client, "GET a");
    redisAppendCommand(client, "BLPOP {a}list 4");
    flush(client);
    eventually(poll(&(struct pollfd){.fd = client->fd, .events = POLLIN}, 1, 0) == 1);
    server_sleep_ms(4300);
    drain(client, 1);
    server_sleep_ms(100);
    EXPECT(owner, "+OK", "CLIENT UNPAUSE");
    ck_assert_uint_eq(drain(client, 1), strlen("{a}list") + strlen("job"));
    redisFree(client);
    redisFree(owner);
    nodes_stop(nodes, NODES);
}
END_TEST

/* The old primary shuts down while the client has not read the replies before its write. */
START_TEST(a_slow_reader_stays_connected_through_a_planned_failover) {
    enum { READS = 24 };
    faces_start(nodes, NODES, "--workers 1 --cluster-node-timeout 10000");
    faces_form(nodes, NODES, 1);
    redisContext *client = standalone_connect(&nodes[2]);
    client_ask_with(client, "SET a", MIB);
    for (int i = 0; i < READS; i++) {
        redisAppendCommand(client, "GET a");
    }
    redisAppendCommand(client, "INCR count");
    flush(client);
    node_expect_soon(&nodes[2], "tarn_forward_requests:26\r", "INFO forwarding");
    server_stop(&nodes[0]);
    ck_assert_uint_eq(drain(client, READS + 1), READS * MIB);
    EXPECT(client, "1", "GET count");
    redisFree(client);
    nodes_stop(nodes + 1, NODES - 1);
}
END_TEST

int main(void) {
    const TTest *const tests[] = {messages_of_one_connection_keep_their_order,
                                  with_node_scope_the_client_id_of_another_node_is_rejected,
                                  large_forwarded_replies_are_paced_and_evict_nothing,
                                  flow_control_does_not_use_up_the_timeout_of_a_blocking_command,
                                  a_slow_reader_stays_connected_through_a_planned_failover};
    return unit_run(unit_suite("entry_clients", tests, UNIT_COUNT(tests)));
}
