/* Entry nodes that are frozen, removed, or lack a link harm nobody, and send their clients away. */
#include "core/transactions/promise.h"
#include "core/transactions/step.h"
#include "tests/integration/tunnels.h"

#include <signal.h>
#include <sys/wait.h>

#define QUICK "--workers 2 --cluster-node-timeout 1000"
#define ADDRESS "SENTINEL GET-MASTER-ADDR-BY-NAME mymaster"
/* No new connection to 127.0.0.1 can begin at this address. Existing bus links keep working. */
#define BREAK_DIALS "CONFIG SET bind-source-addr ::1"

/* LOW has the key "b". HIGH has the key "a", and is the node that Sentinel ports name. */
enum { LOW, HIGH, THIRD, NODES };

/* Starts two shards without replicas, so that a busy machine causes no failover, and a node without
 * slots. Returns the metrics port of the node `monitored`. */
static int start_cluster(struct server nodes[NODES], size_t monitored) {
    const int port = server_free_port();
    for (size_t i = 0; i < NODES; i++) {
        nodes[i] = face_start(text_of(QUICK " --metrics-port %d", i == monitored ? port : 0).bytes);
    }
    faces_form(nodes, THIRD, 2);
    node_meet(&nodes[LOW], &nodes[THIRD]);
    barrier_cluster(nodes, NODES);
    nodes_expect_voters(nodes, NODES);
    return port;
}

/* Returns the HTTP response of a health check. */
static struct reply_text health(int port, const char *check) {
    redisContext *client = server_connect(&(struct server){.port = port});
    const struct reply_text request = text_of("GET /health/%s HTTP/1.0\r\n\r\n", check);
    struct reply_text response = {.length = 0};
    send_all(client, request.bytes, strlen(request.bytes));
    ck_assert_int_gt(recv(client->fd, response.bytes, sizeof(response.bytes) - 1, MSG_WAITALL), 0);
    redisFree(client);
    return response;
}

/* Expects the server to close the connection, and frees it. */
static void expect_sent_away(redisContext *client) {
    expect_closed(client);
    redisFree(client);
}

/* Connects to the standalone port, and runs a command whose reply has the part. */
static redisContext *connect_with(const struct server *node, const char *part,
                                  const char *command) {
    redisContext *client = standalone_connect(node);
    EXPECT_PART(client, part, command);
    return client;
}

/* Waits until all Sentinel ports name the node, or until none does. */
static void expect_named(const struct server *nodes, enum text_relation relation, size_t node) {
    for (size_t i = 0; i < NODES; i++) {
        const struct server sentinel = sentinel_of(&nodes[i]);
        eventually_text(node_ask(&sentinel, ADDRESS).bytes, relation,
                        text_of("[127.0.0.1 %d]", nodes[node].standalone_port).bytes);
        ck_assert_str_ne(node_ask(&sentinel, ADDRESS).bytes, "nil");
    }
}

START_TEST(a_node_with_a_broken_link_keeps_only_the_clients_that_it_can_serve) {
    struct server nodes[NODES];
    const int port = start_cluster(nodes, HIGH);
    node_do(&nodes[HIGH], BREAK_DIALS);
    node_do(&nodes[HIGH], "CONFIG SET notify-keyspace-events KEA cluster-forward-timeout 60000");
    redisContext *local = connect_with(&nodes[HIGH], "+OK", "SET a 1");
    redisContext *subscriber = connect_with(&nodes[HIGH], ":1", "SUBSCRIBE news");
    redisContext *events = connect_with(&nodes[HIGH], ":1", "SUBSCRIBE __keyevent@0__:set");
    redisContext *cache = connect_with(&nodes[HIGH], "+OK", "CLIENT TRACKING ON BCAST");
    eventually_part(health(port, "ready").bytes, "cannot reach a shard");
    expect_named(nodes, TEXT_DIFFERS, HIGH);
    expect_sent_away(connect_with(&nodes[HIGH], "-CLUSTERDOWN", "GET b"));
    expect_sent_away(connect_with(&nodes[HIGH], "-CLUSTERDOWN", "MSET a 2 b 2"));
    expect_sent_away(events);
    expect_sent_away(cache);
    EXPECT(local, "1", "GET a");
    node_ask(&nodes[LOW], "PUBLISH news still");
    EXPECT_NEXT(subscriber, "[message news still]");

    node_do(&nodes[HIGH], "CONFIG SET bind-source-addr 127.0.0.1");
    eventually_part(health(port, "ready").bytes, " 200 ");
    expect_named(nodes, TEXT_EQUALS, HIGH);
    EXPECT(local, "nil", "GET b");
    redisFree(local);
    redisFree(subscriber);
    nodes_stop(nodes, NODES);
}
END_TEST

/* Returns a number from INFO forwarding. */
static long long figure(const struct server *node, const char *name) {
    const struct reply_text text = node_ask(node, "INFO forwarding");
    const char *line = strstr(text.bytes, name);
    ck_assert_ptr_nonnull(line);
    return strtoll(line + strlen(name) + 1, NULL, 10);
}

START_TEST(a_shard_that_nobody_reaches_causes_no_locks_and_leaves_other_nodes_ready) {
    struct server nodes[NODES];
    const int port = start_cluster(nodes, THIRD);
    /* Slots are locked in the order of the shard IDs. */
    const size_t first = strcmp(node_ask(&nodes[LOW], "CLUSTER MYSHARDID").bytes,
                                node_ask(&nodes[HIGH], "CLUSTER MYSHARDID").bytes) > 0;
    const struct false_owner silent = false_owner_begin(&nodes[1 - first], &nodes[THIRD]);
    node_do(&nodes[THIRD], "CONFIG SET cluster-forward-timeout 600000");
    redisContext *client = standalone_connect(&nodes[THIRD]);
    client_send(client, "MSET a 1 b 1");
    eventually_int(figure(&nodes[THIRD], "tarn_forward_retries"), >, 0);
    const long long steps = figure(&nodes[THIRD], "tarn_forward_requests");
    eventually_int(figure(&nodes[THIRD], "tarn_forward_retries"), >, 50);
    ck_assert_int_eq(figure(&nodes[THIRD], "tarn_forward_requests"), steps);
    ck_assert_ptr_nonnull(strstr(health(port, "ready").bytes, " 200 "));
    node_do(&nodes[1 - first], "CONFIG SET cluster-announce-port 0");
    close(silent.listener);
    EXPECT_NEXT(client, "+OK");
    redisFree(client);
    nodes_stop(nodes, NODES);
}
END_TEST

/* Plays a coordinator that locks the key's slot for a SET. `id` gets the lock's ID, quoted. */
static redisContext *lock_slot(const struct server *owner, const char *key, struct reply_text *id) {
    redisContext *link = link_dial(owner);
    frame_send(link, MUX_OPEN, 0, "");
    frame_send(link, MUX_DATA, 0,
               text_of("\"\" client default peer name 0 0 0 0 0 0 0 0 0\n"
                       "\"\" part 0\nSET %s new\n\"\" exec %c \"\" \"\"\n",
                       key, STEP_PIN)
                   .bytes);
    char bytes[MUX_HEADER_BYTES + STEP_PIN_BYTES];
    do { /* Frames other than the reply are empty. */
        client_receive(link, bytes, MUX_HEADER_BYTES);
    } while (bytes[MUX_HEADER_BYTES - 1] != MUX_DATA);
    client_receive(link, bytes, strlen("$NN\r\n"));
    client_receive(link, bytes, STEP_PIN_BYTES + 2);
    *id = text_of("\"");
    for (size_t i = 0; i < PROMISE_ID_BYTES; i++) {
        *id = text_of("%s\\x%02x", id->bytes, (unsigned char)bytes[i]);
    }
    *id = text_of("%s\"", id->bytes);
    return link;
}

/* Runs a step that writes a record, and waits until the record is durable. */
static void write_record(const redisContext *link, enum step step, const char *arguments) {
    frame_send(link, MUX_DATA, 0, text_of("\"\" exec %c %s\n", step, arguments).bytes);
    frames_expect_text(link, "+OK");
    frame_send(link, MUX_DATA, 0, "\"\" keep\n");
    frames_expect_text(link, "+OK");
}

START_TEST(a_prepared_part_is_resolved_without_a_link_to_the_deciding_shard) {
    struct server nodes[2];
    faces_start(nodes, 2, "--workers 2 --cluster-node-timeout 4000");
    faces_form(nodes, 2, 2);
    node_do(&nodes[HIGH], BREAK_DIALS);
    const struct reply_text hex = node_ask(&nodes[HIGH], "CLUSTER MYSHARDID");
    struct reply_text shard = {.length = 0};
    for (size_t i = 0; i < PROMISE_SHARD_BYTES; i++) {
        shard = text_of("%s\\x%.2s", shard.bytes, hex.bytes + 2 * i);
    }
    for (int commits = 0; commits < 2; commits++) {
        struct reply_text id;
        redisContext *writer = lock_slot(&nodes[HIGH], "a", &id);
        redisContext *decider = lock_slot(&nodes[LOW], "b", &id);
        write_record(writer, STEP_PREPARE, text_of("%s \"\"", id.bytes).bytes);
        if (commits) {
            write_record(decider, STEP_DECIDE, text_of("%s \"%s\"", id.bytes, shard.bytes).bytes);
        }
        redisFree(writer);
        redisFree(decider);
        node_expect_soon(&nodes[HIGH], commits ? "new" : "nil", "GET a");
        node_expect_soon(&nodes[LOW], commits ? "new" : "nil", "GET b");
    }
    nodes_stop(nodes, 2);
}
END_TEST

/* The deciding node is the only voter, so nobody marks it as failed. The resolver waits for an
 * answer over the bus, and housekeeping frees its unused forwarding state meanwhile. */
START_TEST(a_prepared_part_waits_for_a_deciding_shard_that_has_crashed) {
    struct server nodes[2];
    faces_start(nodes, 2, "--workers 1 --cluster-node-timeout 4000");
    faces_form(nodes, 2, 2);
    const bool low_votes =
        strstr(node_ask(&nodes[LOW], "INFO cluster").bytes, "is_voter:1") != NULL;
    struct server *deciding = &nodes[low_votes ? LOW : HIGH];
    struct server *prepared = &nodes[low_votes ? HIGH : LOW];
    struct reply_text id;
    redisContext *writer = lock_slot(prepared, low_votes ? "a" : "b", &id);
    redisContext *decider = lock_slot(deciding, low_votes ? "b" : "a", &id);
    write_record(writer, STEP_PREPARE, text_of("%s \"\"", id.bytes).bytes);
    server_kill(deciding);
    redisFree(writer);
    redisFree(decider);
    server_sleep_ms(3000);
    ck_assert_str_eq(node_ask(prepared, "PING").bytes, "+PONG");
    node_restart(deciding, "--workers 1 --cluster-node-timeout 4000");
    node_expect_soon(prepared, "nil", low_votes ? "GET a" : "GET b");
    nodes_stop(nodes, 2);
}
END_TEST

START_TEST(the_blocked_commands_of_a_frozen_node_take_nothing_and_resume_with_it) {
    static const char *const waits[] = {
        "BRPOP {b}list 0",
        "BLMOVE {b}list {b}done LEFT LEFT 0",
        "BLPOP {b}list {a}list 0",
        "BZPOPMIN {b}set 0",
        "XREADGROUP GROUP group me BLOCK 0 STREAMS {b}stream >",
    };
    struct server nodes[NODES];
    redisContext *clients[UNIT_COUNT(waits)];
    start_cluster(nodes, NODES);
    /* The owner never closes the link, and a long node timeout does not delay the hand-back. */
    for (size_t i = 0; i < NODES; i++) {
        node_do(&nodes[i], "CONFIG SET cluster-forward-timeout 600000 cluster-node-timeout 600000");
    }
    redisContext *owner = server_connect(&nodes[LOW]);
    EXPECT(owner, "+OK", "XGROUP CREATE {b}stream group $ MKSTREAM");
    for (size_t i = 0; i < UNIT_COUNT(waits); i++) {
        clients[i] = standalone_connect(&nodes[THIRD]);
        client_send(clients[i], waits[i]);
    }
    node_expect_blocked(&nodes[THIRD], UNIT_COUNT(waits));
    server_pause(&nodes[THIRD]);
    node_expect_soon(&nodes[LOW], "total_blocking_keys:0", "INFO clients");
    pipeline_expect(owner, "RPUSH {b}list job job job\nZADD {b}set 1 job\nXADD {b}stream 1 job 1\n",
                    ":3 :1 1-0");
    pipeline_expect(owner, "LLEN {b}list\nZCARD {b}set\nXPENDING {b}stream group - + 1\n",
                    ":3 :1 []");
    server_resume(&nodes[THIRD]);
    for (size_t i = 0; i < UNIT_COUNT(waits); i++) {
        expect_next_part(clients[i], "job");
        redisFree(clients[i]);
    }
    redisFree(owner);
    nodes_stop(nodes, NODES);
}
END_TEST

/* Applications must leave the third node, while operators can use both of its data ports. */
static void check_departure(bool is_removed) {
    struct server nodes[NODES];
    start_cluster(nodes, NODES);
    const struct server *node = &nodes[THIRD];
    redisContext *clients[] = {
        connect_with(node, "+OK", "SET a 1"),
        connect_with(node, "+PONG", "PING"),
        connect_with(node, ":1", "SUBSCRIBE news"),
        connect_with(node, "+OK", "CLIENT TRACKING ON"),
        sentinel_connect(node),
    };
    EXPECT_PART(clients[UNIT_COUNT(clients) - 1], ":1", "SUBSCRIBE +switch-master");
    redisContext *tool = server_connect(node);
    redisContext *admin = connect_with(node, "timeout", "CONFIG GET timeout");
    if (is_removed) {
        node_expect_soon(&nodes[LOW], "+OK",
                         text_of("CLUSTER FORGET %s", node_id(node).bytes).bytes);
    } else {
        server_pause(&nodes[LOW]);
        server_pause(&nodes[HIGH]);
    }
    for (size_t i = 0; i < UNIT_COUNT(clients); i++) {
        expect_sent_away(clients[i]);
    }
    expect_sent_away(connect_with(node, "-CLUSTERDOWN", "PING"));
    expect_sent_away(connect_with(node, "-CLUSTERDOWN", "SUBSCRIBE news"));
    redisContext *asker = sentinel_connect(node);
    client_send(asker, ADDRESS);
    expect_sent_away(asker);
    EXPECT(tool, "+PONG", "PING");
    EXPECT_PART(admin, "process_id", "INFO server");
    if (is_removed) {
        ck_assert_int_eq(kill(node->pid, SIGTERM), 0);
        ck_assert_int_eq(waitpid(node->pid, NULL, 0), node->pid);
        node_restart(&nodes[THIRD], QUICK);
        expect_sent_away(connect_with(node, "-CLUSTERDOWN", "PING"));
        node_meet(&nodes[LOW], node);
    } else {
        server_resume(&nodes[LOW]);
        server_resume(&nodes[HIGH]);
    }
    const struct server face = standalone_of(node);
    eventually_part(node_ask(&face, "SET a 2").bytes, "+OK");
    redisFree(tool);
    redisFree(admin);
    nodes_stop(nodes, NODES);
}

START_TEST(a_removed_node_sends_its_applications_away) {
    check_departure(true);
}
END_TEST

START_TEST(an_isolated_node_sends_its_applications_away) {
    check_departure(false);
}
END_TEST

START_TEST(a_primary_without_its_quorum_is_healthy_but_says_so) {
    const int port = server_free_port();
    struct server node = node_start(text_of("--metrics-port %d --write-quorum 2", port).bytes);
    node_do(&node, "CLUSTER ADDSLOTSRANGE 0 16383");
    eventually_part(health(port, "primary").bytes, "quorum");
    ck_assert_ptr_nonnull(strstr(health(port, "primary").bytes, " 200 "));
    node_do(&node, "CONFIG SET write-quorum 1");
    eventually_text(health(port, "primary").bytes, TEXT_LACKS, "quorum");
    node_do(&node, "CONFIG SET min-replicas-to-write 1");
    eventually_part(health(port, "ready").bytes, "quorum");
    nodes_stop(&node, 1);
}
END_TEST

int main(void) {
    const TTest *const tests[] = {
        a_node_with_a_broken_link_keeps_only_the_clients_that_it_can_serve,
        a_shard_that_nobody_reaches_causes_no_locks_and_leaves_other_nodes_ready,
        a_prepared_part_is_resolved_without_a_link_to_the_deciding_shard,
        a_prepared_part_waits_for_a_deciding_shard_that_has_crashed,
        the_blocked_commands_of_a_frozen_node_take_nothing_and_resume_with_it,
        a_removed_node_sends_its_applications_away,
        an_isolated_node_sends_its_applications_away,
        a_primary_without_its_quorum_is_healthy_but_says_so,
    };
    return unit_run(unit_suite("entry_nodes", tests, UNIT_COUNT(tests)));
}
