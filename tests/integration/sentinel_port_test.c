/* At its Sentinel port every node of a cluster answers as a Sentinel does, and tells of failovers.
 * sentinel_test.c has the opposite case: real Sentinels that watch servers without a cluster. */
#include "tests/integration/faces.h"
#include "tests/integration/tls.h"

#define ADDRESS "SENTINEL GET-MASTER-ADDR-BY-NAME mymaster"
#define FAILOVER "SENTINEL FAILOVER mymaster"
#define NODES 3
#define OPTIONS "--workers 3 --write-quorum 2"
/* For the test that waits for timeouts. */
#define QUICK " --cluster-node-timeout 1000"

/* Asks the node's Sentinel port until the answer has the part. */
static void expect_sentinel_soon(const struct server *node, const char *part, const char *command) {
    const struct server sentinel = sentinel_of(node);
    node_expect_soon(&sentinel, part, command);
}

/* Returns the answer that names the node as the primary. */
static struct tls_text address_of(const struct server *node) {
    return tls_format("[127.0.0.1 %d]", node->standalone_port);
}

/* Starts one shard, and waits until each Sentinel knows the others and both replicas can
 * succeed. */
static void start_shard(struct server nodes[NODES], const char *options) {
    faces_start(nodes, NODES, options);
    faces_form(nodes, NODES, 1);
    nodes_expect_voters(nodes, NODES);
    for (size_t i = 0; i < NODES; i++) {
        const struct server standalone = standalone_of(&nodes[i]);
        expect_sentinel_soon(&nodes[i], "num-other-sentinels 2", "SENTINEL MASTERS");
        node_expect_soon(&standalone, "connected_slaves:2", "INFO replication");
    }
}

/* Returns a client of the node's Sentinel port that listens to all events. */
static redisContext *listen_at(const struct server *node) {
    redisContext *listener = sentinel_connect(node);
    EXPECT(listener, "[psubscribe * :1]", "PSUBSCRIBE *");
    return listener;
}

/* Reads events until one has the part, and returns that event. */
static struct reply_text await_event(redisContext *listener, const char *part) {
    for (;;) {
        const struct reply_text event = client_read(listener);
        if (strstr(event.bytes, part) != NULL) {
            return event;
        }
    }
}

/* The listener hears that another node replaces `old`, and then of a replica. Returns the index of
 * the new primary. */
static size_t expect_switch(redisContext *listener, const struct server nodes[NODES], size_t old) {
    const struct reply_text event = await_event(listener, "+switch-master");
    for (size_t i = 0; i < NODES; i++) {
        const struct tls_text wanted =
            tls_format("[pmessage * +switch-master mymaster 127.0.0.1 %d 127.0.0.1 %d]",
                       nodes[old].standalone_port, nodes[i].standalone_port);
        if (i != old && strcmp(event.bytes, wanted.text) == 0) {
            const struct reply_text next = client_read(listener);
            tls_expect_part(next, "[pmessage * +slave slave 127.0.0.1:");
            tls_expect_part(next,
                            tls_format(" @ mymaster 127.0.0.1 %d]", nodes[i].standalone_port).text);
            return i;
        }
    }
    ck_abort_msg("not a switch from node %zu: %s", old, event.bytes);
}

/* ---- answers ---- */

/* Checks the answers of one node of a shard whose primary is nodes[0]. */
static void expect_answers(const struct server nodes[NODES], size_t asked) {
    const struct server *other = &nodes[(asked + 1) % NODES];
    const int port = nodes[0].standalone_port;
    const struct tls_text record =
        tls_format("name mymaster ip 127.0.0.1 port %d runid %.40s flags master ", port,
                   node_id(&nodes[0]).bytes);
    redisContext *client = sentinel_connect(&nodes[asked]);
    EXPECT(client, address_of(&nodes[0]).text, ADDRESS);
    EXPECT_PART(client, tls_format("[[%s", record.text).text, "SENTINEL MASTERS");
    EXPECT_PART(client, "num-slaves 0 num-other-sentinels 2 quorum 2 ", "SENTINEL MASTER mymaster");
    EXPECT_PART(client,
                tls_format("[name %.40s ip 127.0.0.1 port %d runid", node_id(other).bytes,
                           other->sentinel_port)
                    .text,
                "SENTINEL SENTINELS mymaster");
    EXPECT(client, "[]", "SENTINEL REPLICAS mymaster");
    EXPECT(client, "[]", "SENTINEL SLAVES mymaster");
    EXPECT(client, node_id(&nodes[asked]).bytes, "SENTINEL MYID");
    EXPECT_PART(client, "+OK 3 usable Sentinels.", "SENTINEL CKQUORUM mymaster");
    EXPECT(client, "[sentinel [mymaster]]", "ROLE");
    EXPECT_PART(client, "redis_mode:sentinel\r\n", "INFO");
    EXPECT_PART(
        client,
        tls_format("master0:name=mymaster,status=ok,address=127.0.0.1:%d,slaves=0,sentinels=3\r\n",
                   port)
            .text,
        "INFO sentinel");
    EXPECT(client, "nil", "SENTINEL GET-MASTER-ADDR-BY-NAME other");
    EXPECT(client, "-ERR No such master with that name", "SENTINEL MASTER other");
    EXPECT(client, "-ERR No such master with that name", "SENTINEL FAILOVER other");
    EXPECT_PART(client, "mode sentinel modules []}", "HELLO 3");
    EXPECT_PART(client, tls_format("{%s", record.text).text, "SENTINEL MASTER mymaster");
    redisFree(client);
}

/* The port has no command that reaches the data or the node. */
static void expect_own_commands(const struct server *node) {
    static const char *const unknown[] = {"GET a",    "SELECT 0",    "CLUSTER INFO", "MULTI",
                                          "SHUTDOWN", "ACL LIST",    "CONFIG GET *", "MONITOR",
                                          "EVAL x 0", "PUBLISH a b", "REPLCONF",     "client|id"};
    redisContext *client = sentinel_connect(node);
    for (size_t i = 0; i < UNIT_COUNT(unknown); i++) {
        EXPECT_PART(client, "-ERR unknown command", unknown[i]);
    }
    EXPECT_PART(client, "-ERR unknown subcommand 'LIST'", "CLIENT LIST");
    EXPECT_PART(client, "-ERR 'sentinel|monitor' is not available", "SENTINEL MONITOR a b 1 2");
    EXPECT(client, "+OK", "CLIENT SETINFO lib-name test");
    EXPECT(client, "[nil]", "COMMAND INFO get");
    EXPECT(client, "[sentinel]", "COMMAND LIST FILTERBY PATTERN sentinel");
    /* Neither port may get the other's reply to COMMAND. */
    redisContext *clients[] = {server_connect(node), client};
    for (size_t i = 0; i < UNIT_COUNT(clients); i++) {
        redisReply *all = redisCommand(clients[i], "COMMAND");
        EXPECT(clients[i], tls_format(":%zu", all->elements).text, "COMMAND COUNT");
        freeReplyObject(all);
    }
    redisFree(clients[0]);
    redisFree(client);
}

/* A Sentinel's listener hears nothing of the application, nor the application of a Sentinel. */
static void expect_own_channels(const struct server *node) {
    redisContext *listener = listen_at(node);
    redisContext *tracker = sentinel_connect(node);
    redisContext *client = server_connect(node);
    EXPECT_PART(tracker, "proto :3", "HELLO 3");
    EXPECT(tracker, "+OK", "CLIENT TRACKING ON BCAST");
    EXPECT(client, ":0", "PUBLISH +switch-master forged");
    EXPECT(client, ":0", "PUBSUB NUMPAT");
    EXPECT(client, "+OK", "SET secret 1");
    EXPECT(listener, "[pong ]", "PING");
    EXPECT(tracker, "+PONG", "PING");
    /* A pause of the data's clients is none of a Sentinel's. */
    EXPECT(client, "+OK", "CLIENT PAUSE 600000 ALL");
    EXPECT(tracker, "+PONG", "PING");
    redisFree(client);
    redisFree(tracker);
    redisFree(listener);
}

/* The Sentinel port names the primary while a script keeps that node busy. */
static void expect_answers_while_busy(const struct server *node) {
    redisContext *runner = server_connect(node);
    redisContext *client = sentinel_connect(node);
    EXPECT(runner, "+OK", "CONFIG SET busy-reply-threshold 10");
    client_send(runner, "EVAL while(true)do\tend 0");
    node_expect_soon(node, "-BUSY", "PING");
    EXPECT(client, address_of(node).text, ADDRESS);
    EXPECT(client, "[subscribe +sdown :1]", "SUBSCRIBE +sdown");
    node_expect_soon(node, "+OK", "SCRIPT KILL");
    tls_expect_part(client_read(runner), "Script killed");
    redisFree(client);
    redisFree(runner);
}

START_TEST(every_node_names_the_primary_and_has_only_a_sentinels_commands) {
    struct server nodes[NODES];
    start_shard(nodes, OPTIONS);
    for (size_t i = 0; i < NODES; i++) {
        expect_answers(nodes, i);
    }
    expect_own_commands(&nodes[1]);
    expect_answers_while_busy(&nodes[0]);
    node_expect_soon(&nodes[0], "+OK", "CONFIG SET cluster-announce-standalone-port 7");
    expect_sentinel_soon(&nodes[2], "[127.0.0.1 7]", ADDRESS);
    expect_own_channels(&nodes[0]);
    nodes_stop(nodes, NODES);
}
END_TEST

/* ---- failovers ---- */

START_TEST(sentinel_failover_hands_over_from_any_node_and_every_node_tells_of_it) {
    struct server nodes[NODES];
    redisContext *listeners[NODES];
    start_shard(nodes, OPTIONS);
    for (size_t i = 0; i < NODES; i++) {
        listeners[i] = listen_at(&nodes[i]);
    }
    redisContext *application = server_connect(&nodes[0]);
    EXPECT(application, "[psubscribe * :1]", "PSUBSCRIBE *");
    size_t primary = 0;
    for (size_t distance = 0; distance < NODES; distance++) {
        redisContext *client = sentinel_connect(&nodes[(primary + distance) % NODES]);
        expect_soon(client, "+OK", FAILOVER); /* The replicas may still dial the last primary. */
        const struct reply_text named = client_ask(client, ADDRESS);
        const size_t old = primary;
        for (size_t i = 0; i < NODES; i++) {
            primary = expect_switch(listeners[i], nodes, old);
            tls_expect_part(named, address_of(&nodes[primary]).text);
        }
        node_expect_soon(&nodes[primary], "+OK", "SET key value");
        redisFree(client);
    }
    EXPECT(application, "[pong ]", "PING");
    redisFree(application);
    for (size_t i = 0; i < NODES; i++) {
        redisFree(listeners[i]);
    }
    nodes_stop(nodes, NODES);
}
END_TEST

START_TEST(a_kill_is_announced_and_a_node_that_is_cut_off_names_nobody) {
    struct server nodes[NODES];
    start_shard(nodes, OPTIONS QUICK);
    redisContext *listeners[NODES] = {NULL, listen_at(&nodes[1]), listen_at(&nodes[2])};
    server_kill(&nodes[0]);
    const size_t primary = expect_switch(listeners[1], nodes, 0);
    ck_assert_uint_eq(expect_switch(listeners[2], nodes, 0), primary);
    const size_t last = NODES - primary;
    expect_sentinel_soon(&nodes[last], "s_down,sentinel", "SENTINEL SENTINELS mymaster");
    node_restart(&nodes[0], OPTIONS QUICK);
    await_event(listeners[last], "-sdown sentinel ");
    expect_sentinel_soon(&nodes[0], address_of(&nodes[primary]).text, ADDRESS);
    nodes_expect_voters(nodes, NODES);

    server_pause(&nodes[0]);
    server_pause(&nodes[primary]);
    await_event(listeners[last], "+sdown master mymaster");
    server_expect_log(&nodes[last], "cannot reach a leader or any working shard");
    redisContext *client = sentinel_connect(&nodes[last]);
    client_send(client, ADDRESS);
    expect_closed(client);
    redisFree(client);
    client = sentinel_connect(&nodes[last]);
    EXPECT_PART(client, "-IDONTKNOW", "SENTINEL MASTER mymaster");
    EXPECT_PART(client, "flags s_down,master", "SENTINEL MASTERS");
    EXPECT_PART(client, "-NOQUORUM ", "SENTINEL CKQUORUM mymaster");
    server_resume(&nodes[0]);
    server_resume(&nodes[primary]);
    server_expect_log(&nodes[last], "no longer disconnects clients");
    expect_sentinel_soon(&nodes[last], "[127.0.0.1 ", ADDRESS);
    redisFree(client);
    redisFree(listeners[1]);
    redisFree(listeners[2]);
    nodes_stop(nodes, NODES);
}
END_TEST

/* ---- logins ---- */

START_TEST(questions_need_no_login_unless_wanted_and_a_failover_needs_the_right) {
    struct server node = face_start("--workers 1");
    redisContext *admin = server_connect(&node);
    redisContext *client = sentinel_connect(&node);
    EXPECT(client, "nil", ADDRESS);
    EXPECT(client, "[]", "SENTINEL MASTERS");
    EXPECT(admin, "+OK", "CLUSTER ADDSLOTS 16383");
    EXPECT(admin, "+OK", "CONFIG SET sentinel-requirepass watch");
    EXPECT_PART(client, "-NOAUTH", ADDRESS);
    EXPECT_PART(client, "-WRONGPASS", "AUTH default anything");
    EXPECT(admin, "+OK", "CONFIG SET requirepass data");
    EXPECT(admin, "+OK", "ACL SETUSER reader on >r ~* +@all -cluster|failover");
    EXPECT(admin, "+OK", "ACL SETUSER operator on >o +cluster|failover");

    EXPECT(client, "+RESET", "RESET");
    EXPECT_PART(client, "-NOAUTH", "SUBSCRIBE +switch-master");
    EXPECT_PART(client, "-NOAUTH", "HELLO 2");
    EXPECT_PART(client, "mode sentinel", "HELLO 2 AUTH default watch");
    EXPECT(client, address_of(&node).text, ADDRESS);
    EXPECT_PART(client, "-NOAUTH SENTINEL FAILOVER requires authentication", FAILOVER);
    EXPECT(client, "+OK", "AUTH reader r");
    EXPECT_PART(client, "-NOPERM", FAILOVER);
    EXPECT(client, "+RESET", "RESET");
    EXPECT_PART(client, "-NOAUTH", ADDRESS);
    EXPECT(admin, "+OK", "ACL SETUSER watcher on >w");
    EXPECT(client, "+OK", "AUTH watcher w");
    EXPECT(client, address_of(&node).text, ADDRESS);
    EXPECT_PART(client, "subscribe +switch-master", "SUBSCRIBE +switch-master");
    EXPECT(client, "+RESET", "RESET");
    EXPECT(client, "+OK", "AUTH operator o");
    EXPECT(client, address_of(&node).text, ADDRESS);
    EXPECT_PART(client, "-NOGOODSLAVE", FAILOVER);
    const struct server standalone = standalone_of(&node);
    tls_expect_part(node_ask(&standalone, "AUTH watch"), "-WRONGPASS");

    EXPECT(client, "+RESET", "RESET");
    freeReplyObject(redisCommand(admin, "CONFIG SET sentinel-requirepass %s", ""));
    EXPECT(client, address_of(&node).text, ADDRESS);
    EXPECT_PART(client, "-NOAUTH SENTINEL FAILOVER requires authentication", FAILOVER);
    for (int i = 0; i < 64; i++) {
        EXPECT_PART(client, "[subscribe ", tls_format("SUBSCRIBE %d", i).text);
    }
    EXPECT_PART(client, "-ERR Too many subscriptions", "SUBSCRIBE more");
    EXPECT(admin, "+OK", "ACL SETUSER default resetchannels");
    EXPECT(client, "[pong ]", "PING");
    redisFree(client);
    redisFree(admin);
    server_stop(&node);
}
END_TEST

/* ---- TLS, and the port for clients that want a replica ---- */

/* A node with all further ports. */
struct wide_node {
    struct tls_server standalone;
    struct tls_server sentinel;
    struct tls_server replica;
    struct server plain_replica;
};

/* Starts a node with the plain and the TLS port of each kind. */
static struct server start_wide(const struct certificates *all, struct wide_node *wide) {
    *wide = (struct wide_node){
        .standalone = {.port = server_free_port(), .certificates = all},
        .sentinel = {.port = server_free_port(), .certificates = all},
        .replica = {.port = server_free_port(), .certificates = all},
        .plain_replica = {.port = server_free_port()},
    };
    return face_start(
        tls_format("%s --workers 2 --cluster-standalone-tls-port %d --sentinel-tls-port %d "
                   "--sentinel-replica-tls-port %d --sentinel-replica-port %d",
                   tls_arguments(all, 0, "good").text, wide->standalone.port, wide->sentinel.port,
                   wide->replica.port, wide->plain_replica.port)
            .text);
}

START_TEST(tls_clients_get_tls_ports_and_a_replica_port_says_that_it_is_one) {
    const struct certificates all = certificates_make();
    struct wide_node wide[2];
    struct server nodes[2] = {start_wide(&all, &wide[0]), start_wide(&all, &wide[1])};
    faces_form(nodes, 2, 1);
    const int replica_port = wide[1].plain_replica.port;
    expect_sentinel_soon(
        &nodes[0],
        tls_format("[[name 127.0.0.1:%d ip 127.0.0.1 port %d ", replica_port, replica_port).text,
        "SENTINEL REPLICAS mymaster");
    expect_sentinel_soon(&nodes[1], address_of(&nodes[0]).text, ADDRESS);
    node_expect_soon(&wide[1].plain_replica,
                     tls_format("[slave 127.0.0.1 :%d connected :", nodes[0].standalone_port).text,
                     "ROLE");
    node_expect_soon(&wide[1].plain_replica, "role:slave\r\n", "INFO replication");
    node_expect_soon(&wide[1].plain_replica, "mode standalone role replica", "HELLO");
    /* With the section "keyspace", INFO runs in a tunnel. */
    node_expect_soon(&wide[1].plain_replica, "role:slave\r\n", "INFO replication keyspace");
    tls_expect_part(tls_ask_as("good", &wide[1].standalone, "INFO server keyspace"),
                    tls_format("tcp_port:%d\r\n", wide[1].standalone.port).text);

    struct tls_client *client = tls_connect(&wide[1].sentinel, "good");
    EXPECT(client->redis, tls_format("[127.0.0.1 %d]", wide[0].standalone.port).text, ADDRESS);
    EXPECT_PART(client->redis, tls_format(" port %d ", wide[1].replica.port).text,
                "SENTINEL REPLICAS mymaster");
    EXPECT_PART(client->redis, tls_format(" port %d ", wide[0].sentinel.port).text,
                "SENTINEL SENTINELS mymaster");
    tls_expect_part(tls_ask_as("good", &wide[1].standalone, "HELLO"),
                    "mode standalone role master");
    EXPECT(client->redis, "[subscribe +switch-master :1]", "SUBSCRIBE +switch-master");
    expect_sentinel_soon(&nodes[1], "+OK", FAILOVER);
    EXPECT_NEXT(client->redis,
                tls_format("[message +switch-master mymaster 127.0.0.1 %d 127.0.0.1 %d]",
                           wide[0].standalone.port, wide[1].standalone.port)
                    .text);
    tls_disconnect(client);
    nodes_stop(nodes, 2);
    certificates_remove(&all);
}
END_TEST

int main(void) {
    const TTest *const tests[] = {
        every_node_names_the_primary_and_has_only_a_sentinels_commands,
        sentinel_failover_hands_over_from_any_node_and_every_node_tells_of_it,
        a_kill_is_announced_and_a_node_that_is_cut_off_names_nobody,
        questions_need_no_login_unless_wanted_and_a_failover_needs_the_right,
        tls_clients_get_tls_ports_and_a_replica_port_says_that_it_is_one,
    };
    return unit_run(unit_suite("sentinel_port", tests, UNIT_COUNT(tests)));
}
