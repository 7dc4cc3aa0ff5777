/* cluster-standalone-replica-reads. Node 0 has the key b, and the replicas 2 and 4. Node 1 has the
 * key a and the unsharded databases, and the replica 3.
 *
 * A busy machine can make any read fall back to the primary. So the checks poll for a replica, but
 * verify every reply. */
#include "tests/integration/injection.h"
#include "tests/integration/tunnels.h"

#define NODES 5
#define SHARDS 2
#define ON(node) (1U << (node))
#define PIPELINE_PAIRS 200
#define READ_SCRIPT "\"return redis.call('get', KEYS[1])\""

static struct server nodes[NODES];
static redisContext *admins[NODES]; /* at the main ports */
static struct server replica_port;  /* of node 3 */

/* ---- observing ---- */

static long long counter(size_t node, const char *section, const char *name) {
    redisReply *reply = redisCommand(admins[node], "INFO %s", section);
    ck_assert_msg(reply->type == REDIS_REPLY_STRING, "node %zu: %s", node, reply->str);
    const long long value = info_field(reply, name);
    freeReplyObject(reply);
    return value;
}

static long long fallbacks(size_t node) {
    return counter(node, "forwarding", "tarn_forward_replica_fallbacks");
}

/* Runs a pipeline, checks its replies, and returns the set of nodes that have read a key. */
static unsigned readers(redisContext *client, const char *commands, const char *replies) {
    long long before[NODES];
    for (size_t i = 0; i < NODES; i++) {
        before[i] = counter(i, "stats", "keyspace_hits");
    }
    pipeline_expect(client, commands, replies);
    unsigned set = 0;
    for (size_t i = 0; i < NODES; i++) {
        set |= counter(i, "stats", "keyspace_hits") > before[i] ? ON(i) : 0;
    }
    return set;
}

/* Repeats a pipeline until exactly this set of nodes serves it. */
#define await_readers(client, commands, replies, set)                                              \
    for (struct patience patience = PATIENCE_WITH(.interval_ms = 50);                              \
         readers(client, commands, replies) != (set);) {                                           \
        patience_wait(&patience, "other nodes serve '%s'", commands);                              \
    }

static redisContext *connect_readonly(size_t node) {
    redisContext *client = standalone_connect(&nodes[node]);
    EXPECT(client, "+OK", "READONLY");
    return client;
}

/* Writes through a client of its own, and waits for the replicas. */
static void write_everywhere(const char *commands, const char *replies) {
    redisContext *client = standalone_connect(&nodes[0]);
    pipeline_expect(client, commands, replies);
    redisFree(client);
    barrier_replicas(nodes, NODES);
}

/* Runs a CONFIG SET on every node. */
static void set_everywhere(const char *command) {
    for (size_t i = 0; i < NODES; i++) {
        EXPECT(admins[i], "+OK", command);
    }
}

/* ---- routing ---- */

static void check_switches(void) {
    redisContext *client = standalone_connect(&nodes[0]);
    redisContext *of_replica = server_connect(&replica_port);
    EXPECT_PART(client, "cluster support disabled", "READONLY");
    EXPECT_PART(of_replica, " flags=N ", "CLIENT INFO");
    ck_assert_uint_eq(readers(of_replica, "GET a\n", "1"), ON(1));

    set_everywhere("CONFIG SET cluster-standalone-replica-reads yes");
    await_readers(of_replica, "GET a\n", "1", ON(3));
    ck_assert_uint_eq(readers(of_replica, "READWRITE\nGET a\n", "+OK 1"), ON(1));
    await_readers(of_replica, "RESET\nGET a\n", "+RESET 1", ON(3));

    ck_assert_uint_eq(readers(client, "GET a\n", "1"), ON(1));
    await_readers(client, "READONLY\nGET a\n", "+OK 1", ON(3));
    EXPECT_PART(client, " flags=r ", "CLIENT INFO");
    ck_assert_uint_eq(readers(client, "READWRITE\nGET a\n", "+OK 1"), ON(1));
    pipeline_expect(client, "MULTI\nREADONLY\nGET a\nEXEC\n", "+OK +QUEUED +QUEUED [+OK 1]");
    await_readers(client, "GET a\n", "1", ON(3));
    ck_assert_uint_eq(readers(client, "RESET\nGET a\n", "+RESET 1"), ON(1));
    redisFree(of_replica);
    redisFree(client);
}

/* Leaves the nodes 3 and 4 in one zone. */
static void check_spread_and_zones(void) {
    unsigned seen = 0;
    for (struct patience patience = PATIENCE; (seen & ~ON(0)) != (ON(2) | ON(4));) {
        redisContext *client = connect_readonly(3);
        seen |= readers(client, "GET b\n", "2");
        redisFree(client);
        patience_wait(&patience, "the set of readers is %u", seen);
    }
    EXPECT(admins[3], "+OK", "CONFIG SET availability-zone east");
    EXPECT(admins[4], "+OK", "CONFIG SET availability-zone east");
    for (int i = 0; i < 8; i++) {
        redisContext *client = connect_readonly(3);
        await_readers(client, "GET b\n", "2", ON(4));
        redisFree(client);
    }
}

static void check_commands(size_t entry_node) {
    static const char *const on_primary[][2] = {
        {"MULTI\nGET a\nEXEC\n", "+OK +QUEUED [1]"},
        {"WATCH a\nGET a\nUNWATCH\n", "+OK 1 +OK"},
        {"XREAD BLOCK 0 STREAMS {a}s 0\n", "[[{a}s [[1-0 [f v]]]]]"},
        {"TOUCH a\n", ":1"},
        {"CLIENT TRACKING ON\nGET a\nCLIENT TRACKING OFF\n", "+OK 1 +OK"},
        {"EVAL " READ_SCRIPT " 1 a\n", "1"},
    };
    redisContext *client = connect_readonly(entry_node);
    await_readers(client, "MGET a {a}x\n", "[1 nil]", ON(3));
    await_readers(client, "XREAD STREAMS {a}s 0\n", "[[{a}s [[1-0 [f v]]]]]", ON(3));
    await_readers(client, "EVAL_RO " READ_SCRIPT " 1 a\n", "1", ON(3));
    await_readers(client, "SELECT 1\nMGET a b\nSELECT 0\n", "+OK [3 4] +OK", ON(3));
    EXPECT_PART(client, "WRONGTYPE", "LLEN a");
    for (size_t i = 0; i < UNIT_COUNT(on_primary); i++) {
        ck_assert_msg(readers(client, on_primary[i][0], on_primary[i][1]) == ON(1), "%s",
                      on_primary[i][0]);
    }
    redisFree(client);
}

/* The replica gets a script that it lacks. A slow script is not repeated on the primary. */
static void check_scripts(void) {
    redisContext *client = connect_readonly(0);
    pipeline_send(admins[0], "SCRIPT LOAD \"return {redis.call('get', KEYS[1])}\"\n");
    const struct reply_text call = text_of("EVALSHA_RO %s 1 a\n", client_read(admins[0]).bytes);
    await_readers(client, call.bytes, "[1]", ON(3));
    EXPECT_PART(client, "Function not found", "FCALL_RO missing 1 a");
    for (struct patience patience = PATIENCE;;) {
        const long long before = counter(1, "stats", "keyspace_hits");
        EXPECT(admins[3], "+OK", "CLIENT PAUSE 500");
        pipeline_expect(client, "GET a\nEVAL_RO " READ_SCRIPT " 1 a\n", "1 1");
        if (counter(1, "stats", "keyspace_hits") == before) {
            break;
        }
        patience_wait(&patience, "the primary runs the script");
    }
    redisFree(client);
}

/* A client sees its own writes, and returns to the replica afterwards. */
static void check_own_writes(size_t entry_node, const char *order) {
    redisContext *client = connect_readonly(entry_node);
    EXPECT(client, "+OK", order);
    pipeline_expect(client, "GET a\nSET {a}n 7\nGET {a}n\nINCR {a}n\nGET b\nGET {a}n\n",
                    "1 +OK 7 :8 2 8");
    await_readers(client, "SET {a}n 9\nPING\nGET a\n", "+OK +PONG 1", ON(1));
    await_readers(client, "GET a\n", "1", ON(3));
    redisFree(client);
}

static void check_pipelines(const char *order) {
    struct reply_text commands = text_of("MGET a b\n");
    struct reply_text replies = text_of("[1 2]");
    for (int i = 0; i < PIPELINE_PAIRS; i++) {
        reply_text_append(&commands, "GET a\nGET b\n", strlen("GET a\nGET b\n"));
        reply_text_append(&replies, " 1 2", strlen(" 1 2"));
    }
    redisContext *client = connect_readonly(3);
    EXPECT(client, "+OK", order);
    await_readers(client, "MGET a b\n", "[1 2]", ON(3) | ON(4));
    for (struct patience patience = PATIENCE_WITH(.interval_ms = 50);;) {
        const long long before = counter(3, "forwarding", "tarn_forward_flights");
        const unsigned set = readers(client, commands.bytes, replies.bytes);
        const long long flights = counter(3, "forwarding", "tarn_forward_flights") - before;
        if (set == (ON(3) | ON(4)) && flights <= 6) {
            break;
        }
        patience_wait(&patience, "%s: %lld flights, readers %u", order, flights, set);
    }
    redisFree(client);
}

/* ---- faults ---- */

/* A replica that lacks the user, or holds its requests, causes no error. */
static void check_refusal_and_stall(void) {
    redisContext *client = connect_readonly(0);
    EXPECT(admins[0], "+OK", "ACL SETUSER shop on nopass ~* +@all");
    EXPECT(admins[1], "+OK", "ACL SETUSER shop on nopass ~* +@all");
    EXPECT(client, "+OK", "AUTH shop x");
    ck_assert_uint_eq(readers(client, "GET a\nGET a\n", "1 1"), ON(1));
    EXPECT(client, "[1 2]", "MGET a b");
    EXPECT(client, "+OK", "AUTH default x");

    /* Each kind of operation meets the frozen replica through another entry node. */
    redisContext *atomic = connect_readonly(2);
    redisContext *relaxed = connect_readonly(4);
    await_readers(client, "GET a\n", "1", ON(3));
    await_readers(atomic, "MGET a b\n", "[1 2]", ON(2) | ON(3));
    await_readers(relaxed, "CLIENT RELAXED ON\nMGET a b\n", "+OK [1 2]", ON(3) | ON(4));
    server_pause(&nodes[3]);
    client_send(atomic, "MGET a b");
    client_send(relaxed, "MGET a b");
    EXPECT(client, "1", "GET a");
    EXPECT_NEXT(atomic, "[1 2]");
    EXPECT_NEXT(relaxed, "[1 2]");
    ck_assert_ptr_null(strstr(client_ask(admins[0], "CLUSTER NODES").bytes, "fail"));
    const long long before = fallbacks(0);
    ck_assert_int_gt(before, 0);
    EXPECT(client, "1", "GET a");
    ck_assert_int_eq(fallbacks(0), before);
    server_resume(&nodes[3]);
    await_readers(client, "GET a\n", "1", ON(3));
    redisFree(relaxed);
    redisFree(atomic);
    redisFree(client);
}

/* A replica with a hung disk, or without a link, sends even its own clients to the primary. */
static void check_outdated_replica(void) {
    redisContext *client = connect_readonly(3);
    injection_hang_disk(&nodes[3]);
    EXPECT(admins[1], "+OK", "SET {a}n late");
    for (struct patience patience = PATIENCE;;) {
        const struct reply_text value = client_ask(client, "GET {a}n");
        if (strcmp(value.bytes, "late") == 0) {
            break;
        }
        ck_assert_str_eq(value.bytes, "9");
        patience_wait(&patience, "the value is stale");
    }
    injection_heal_disk(&nodes[3]);
    await_readers(client, "GET a\n", "1", ON(3));

    EXPECT(admins[3], "+OK", "CONFIG SET masteruser nobody masterauth wrong");
    client_ask(admins[3], "CLIENT KILL TYPE master");
    wait_for_link(admins[3], false);
    await_readers(client, "GET a\n", "1", ON(1));
    pipeline_expect(admins[3], "CONFIG SET masteruser '' masterauth ''\n", "+OK");
    await_readers(client, "GET a\n", "1", ON(3));
    redisFree(client);
}

/* The source's replica must not report a key as missing that MIGRATE has moved. */
static void check_migration(void) {
    redisContext *client = connect_readonly(3);
    write_everywhere("SET foo 5\n", "+OK");
    node_do(&nodes[0],
            text_of("CLUSTER SETSLOT 12182 IMPORTING %s", node_id(&nodes[1]).bytes).bytes);
    node_do(&nodes[1],
            text_of("CLUSTER SETSLOT 12182 MIGRATING %s", node_id(&nodes[0]).bytes).bytes);
    await_readers(client, "GET foo\n", "5", ON(1));
    node_do(&nodes[1], text_of("MIGRATE 127.0.0.1 %d foo 0 20000", nodes[0].port).bytes);
    barrier_replicas(nodes, NODES);
    EXPECT(client, "5", "GET foo");
    node_do(&nodes[0], text_of("CLUSTER SETSLOT 12182 NODE %s", node_id(&nodes[0]).bytes).bytes);
    await_readers(client, "GET foo\n", "5", ON(4));
    node_do(&nodes[0],
            text_of("CLUSTER MIGRATESLOTS SLOTSRANGE 12182 12182 NODE %s", node_id(&nodes[1]).bytes)
                .bytes);
    await_readers(client, "GET foo\n", "5", ON(3));
    redisFree(client);
}

static void check_failover_and_crash(void) {
    redisContext *client = connect_readonly(0);
    node_do(&nodes[3], "CLUSTER FAILOVER");
    eventually_part((readers(client, "GET a\n", "1"), client_ask(admins[1], "ROLE").bytes),
                    "slave");
    await_readers(client, "GET a\n", "1", ON(1));
    server_pause(&nodes[1]);
    client_send(client, "GET a");
    server_kill(&nodes[1]);
    EXPECT_NEXT(client, "1");
    for (int i = 0; i < 20; i++) {
        pipeline_expect(client, "GET a\nMGET a b\n", "1 [1 2]");
    }
    redisFree(client);
}

/* ---- leases ---- */

static void enable_leases(void) {
    /* A replica without the option does not serve an entry node that has it. */
    redisContext *client = connect_readonly(3);
    EXPECT(admins[3], "+OK", "CONFIG SET cluster-replica-reads lease");
    ck_assert_uint_eq(readers(client, "GET a\nGET b\n", "1 2"), ON(0) | ON(1));
    set_everywhere("CONFIG SET cluster-replica-reads lease");
    redisFree(client);
}

static long read_number(redisContext *client) {
    return strtol(client_read(client).bytes, NULL, 10);
}

/* Reads race with writes. None misses an acknowledged write, sees half of MSET, or goes back. */
static void check_freshness(void) {
    redisContext *client = connect_readonly(3);
    redisContext *writer = standalone_connect(&nodes[0]);
    set_everywhere("CONFIG SET cluster-allow-cross-slot yes"); /* for the script's undeclared key */
    EXPECT(writer, "+OK", "MSET {a}n 0 {b}n 0");
    await_readers(client, "MGET {a}n {b}n\n", "[0 0]", ON(3) | ON(4));
    for (long round = 1; round <= 60; round++) {
        client_send(writer, text_of("MSET {a}n %ld {b}n %ld", round, round).bytes);
        const struct reply_text pair = client_ask(client, "MGET {a}n {b}n");
        long last = strtol(pair.bytes + 1, NULL, 10);
        ck_assert_int_ge(last, round - 1);
        ck_assert_int_eq(strtol(strchr(pair.bytes, ' '), NULL, 10), last);
        const char *four = "GET {a}n\nGET {b}n\nGET {a}n\nGET {b}n\n";
        pipeline_send(client, text_of("%s%s%s%s", four, four, four, four).bytes);
        for (int i = 0; i < 16; i++) {
            const long value = read_number(client);
            ck_assert_int_ge(value, last);
            last = value;
        }
        pipeline_send(client,
                      "EVAL_RO \"return tonumber(redis.pcall('get', '{a}n')) .. ''\" 1 foo\n");
        ck_assert_int_ge(read_number(client), last);
        EXPECT_NEXT(writer, "+OK");
    }

    /* The entry node's own copy has missed a write when the read arrives. */
    await_readers(client, "GET a\n", "1", ON(3));
    server_pause(&nodes[3]);
    ck_assert_str_eq(client_ask_with(writer, "SET {a}large", 1000000).bytes, "+OK");
    EXPECT(writer, "+OK", "SET {a}n new");
    client_send(client, "GET {a}n");
    server_resume(&nodes[3]);
    EXPECT_NEXT(client, "new");
    redisFree(writer);
    redisFree(client);
}

START_TEST(replicas_serve_readonly_clients) {
    const struct reply_text options = patient_options("--workers 2");
    injection_begin();
    replica_port.port = server_free_port();
    faces_start(nodes, 3, options.bytes);
    nodes[3] = face_start(
        text_of("%s --sentinel-replica-port %d", options.bytes, replica_port.port).bytes);
    nodes[4] = face_start(options.bytes);
    faces_form(nodes, NODES, SHARDS);
    for (size_t i = 0; i < NODES; i++) {
        admins[i] = server_connect(&nodes[i]);
    }
    write_everywhere("MSET a 1 b 2\nXADD {a}s 1 f v\nSELECT 1\nMSET a 3 b 4\n", "+OK 1-0 +OK +OK");
    check_switches();
    check_spread_and_zones();
    check_commands(0);
    check_commands(3);
    check_own_writes(0, "CLIENT RELAXED ON");
    check_own_writes(3, "CLIENT RELAXED OFF");
    check_pipelines("CLIENT RELAXED ON");
    check_pipelines("CLIENT RELAXED OFF");
    check_scripts();
    check_outdated_replica();
    check_refusal_and_stall();
    check_migration();
    enable_leases();
    check_commands(3);
    check_pipelines("CLIENT RELAXED OFF");
    check_freshness();
    check_failover_and_crash();
    for (size_t i = 0; i < NODES; i++) {
        redisFree(admins[i]);
    }
    server_remove_folder(nodes[1].folder);
    nodes[1] = nodes[NODES - 1];
    nodes_stop(nodes, NODES - 1);
}
END_TEST

int main(void) {
    const TTest *const tests[] = {replicas_serve_readonly_clients};
    return unit_run(unit_suite("replica_reads", tests, UNIT_COUNT(tests)));
}
