/* A cluster of three nodes goes on while links between them stay broken. */
#define _GNU_SOURCE 1

#include "tests/integration/networks.h"
#include "tests/integration/tunnels.h"

#define NODES 3
#define TEXT_BYTES 160
#define STUCK_BYTES 900                       /* far more than a ping */
#define STANDALONE_PORT 6379                  /* of every node, each in its own network */
#define LARGE_BYTES ((size_t)3 * 1024 * 1024) /* of a message that needs several frames */

/* One shard, whose primary is node 0. */
struct shard {
    struct networks networks;
    struct server nodes[NODES];
};

static const struct server *node_at(const struct shard *shard, size_t i) {
    networks_enter(&shard->networks, i);
    return &shard->nodes[i];
}

/* False: this machine allows no networks. */
static bool shard_begin(struct shard *shard) {
    char text[TEXT_BYTES];
    if (!networks_make(&shard->networks, NODES)) {
        return false;
    }
    for (size_t i = 0; i < NODES; i++) {
        networks_enter(&shard->networks, i);
        shard->nodes[i] = node_start("--cluster-secret hush --protected-mode no --bind * "
                                     "--write-quorum 2 --write-quorum-timeout 500 "
                                     "--cluster-standalone-port 6379");
    }
    node_expect_soon(node_at(shard, 0), "+OK", "CLUSTER ADDSLOTSRANGE 0 16383");
    struct reply_text id = node_id(node_at(shard, 0));
    for (size_t i = 1; i < NODES; i++) {
        snprintf(text, sizeof(text), "CLUSTER MEET 10.123.0.1 %d", shard->nodes[0].port);
        node_expect_soon(node_at(shard, i), "+OK", text);
        snprintf(text, sizeof(text), "CLUSTER REPLICATE %.40s", id.bytes);
        node_expect_soon(node_at(shard, i), "+OK", text);
    }
    server_expect_log(&shard->nodes[0], "In sync with this primary: 2 replicas.");
    for (size_t i = 0; i < NODES; i++) {
        node_expect_soon(node_at(shard, i), "voters:3", "INFO cluster");
    }
    node_expect_soon(node_at(shard, 0), "+OK", "SET key before");
    return true;
}

/* A hand-over over broken links would only wait for its timeout. */
static void shard_end(struct shard *shard) {
    for (size_t i = 0; i < NODES; i++) {
        if (shard->nodes[i].pid != 0) {
            server_kill(&shard->nodes[i]);
        }
        server_remove_folder(shard->nodes[i].folder);
    }
}

/* Asks the nodes from `first` on in turn, until one of them gives this reply. Returns that node. */
static size_t expect_of_any(const struct shard *shard, size_t first, const char *reply,
                            const char *command) {
    for (struct patience patience = PATIENCE_WITH(.interval_ms = 50);;) {
        size_t node = first + patience.attempts % (NODES - first);
        if (strcmp(node_ask(node_at(shard, node), command).bytes, reply) == 0) {
            return node;
        }
        patience_wait(&patience, "no node answers %s with '%s'", command, reply);
    }
}

/* Adds or deletes a rule that drops what one node sends to another. */
static void drop_packets(const struct shard *shard, const char *verb, size_t source,
                         size_t target) {
    networks_enter(&shard->networks, source);
    networks_ip("rule %s to 10.123.0.%zu blackhole", verb, target + 1);
}

static void expect_large_message(redisContext *subscriber) {
    redisReply *message = NULL;
    ck_assert_int_eq(redisGetReply(subscriber, (void **)&message), REDIS_OK);
    ck_assert_uint_eq(message->elements, 3);
    ck_assert_uint_eq((size_t)message->element[2]->len, LARGE_BYTES);
    ck_assert_uint_eq(strspn(message->element[2]->str, "x"), LARGE_BYTES);
    freeReplyObject(message);
}

START_TEST(two_nodes_without_a_link_speak_through_the_third) {
    struct shard shard;
    if (!shard_begin(&shard)) {
        return;
    }
    bool leads = strstr(node_ask(node_at(&shard, 2), "INFO cluster").bytes, "is_leader:1") != NULL;
    size_t cut = leads ? 2 : 1;
    drop_packets(&shard, "add", cut, 0);
    server_expect_log(&shard.nodes[0], "does not work: messages go through node");
    server_expect_log(&shard.nodes[cut], "does not work: messages go through node");
    server_expect_log(&shard.nodes[0], "the node is not responding"); /* TCP has given up. */
    expect_of_any(&shard, 0, "+OK", "SET key value");
    node_expect_soon(node_at(&shard, cut), "cluster_state:ok", "CLUSTER INFO");

    redisContext *subscriber = server_connect(node_at(&shard, cut));
    redisContext *publisher = server_connect(node_at(&shard, 0));
    EXPECT(subscriber, "[subscribe news :1]", "SUBSCRIBE news");
    ck_assert_str_eq(client_ask_with(publisher, "PUBLISH news", LARGE_BYTES).bytes, ":0");
    expect_large_message(subscriber);
    redisFree(subscriber);
    redisFree(publisher);

    drop_packets(&shard, "del", cut, 0);
    server_expect_log(&shard.nodes[0], "works again");
    shard_end(&shard);
}
END_TEST

START_TEST(messages_keep_their_order_when_the_route_changes) {
    struct shard shard;
    if (!shard_begin(&shard)) {
        return;
    }
    bool leads = strstr(node_ask(node_at(&shard, 2), "INFO cluster").bytes, "is_leader:1") != NULL;
    size_t cut = leads ? 2 : 1;
    redisContext *subscriber = server_connect(node_at(&shard, cut));
    redisContext *publisher = server_connect(node_at(&shard, 0));
    EXPECT(subscriber, "[subscribe news :1]", "SUBSCRIBE news");
    EXPECT(publisher, ":0", "PUBLISH news 1");
    EXPECT_NEXT(subscriber, "[message news 1]");
    drop_packets(&shard, "add", 0, cut);
    EXPECT(publisher, ":0", "PUBLISH news 2"); /* TCP delivers this when the link works again. */
    server_expect_log(&shard.nodes[0], "does not work: messages go through node");
    EXPECT(publisher, ":0", "PUBLISH news 3");
    drop_packets(&shard, "del", 0, cut);
    struct reply_text message = client_read(subscriber);
    if (strcmp(message.bytes, "[message news 2]") == 0) { /* The route had already changed. */
        message = client_read(subscriber);
    }
    ck_assert_str_eq(message.bytes, "[message news 3]");
    server_expect_log(&shard.nodes[0], "works again");
    EXPECT(publisher, ":0", "PUBLISH news 4");
    EXPECT_NEXT(subscriber, "[message news 4]");
    redisFree(subscriber);
    redisFree(publisher);
    shard_end(&shard);
}
END_TEST

START_TEST(a_replica_takes_over_when_only_the_replication_links_are_broken) {
    struct shard shard;
    if (!shard_begin(&shard)) {
        return;
    }
    for (size_t i = 1; i < NODES; i++) {
        networks_enter(&shard.networks, i);
        networks_ip("rule add to 10.123.0.1 ipproto tcp dport %d blackhole", shard.nodes[0].port);
    }
    size_t successor = expect_of_any(&shard, 1, "+OK", "SET other value");
    node_expect_soon(node_at(&shard, successor), "before", "GET key");
    server_expect_log(&shard.nodes[0], "cannot reach its write-quorum of 2");
    shard_end(&shard);
}
END_TEST

/* Whether a closed socket in the thread's network is still retransmitting its data. */
static bool has_closing_socket(void) {
    return system("ss -Htn state fin-wait-1 | grep -q .") == 0; // NOLINT(cert-env33-c)
}

START_TEST(a_write_on_an_abandoned_link_does_not_arrive_when_the_network_recovers) {
    struct shard shard;
    if (!shard_begin(&shard)) {
        return;
    }
    const int port = shard.nodes[0].port;
    networks_enter(&shard.networks, 2);
    redisContext *client = server_connect(&(struct server){.port = STANDALONE_PORT});
    EXPECT(client, "before", "GET key");
    networks_ip("rule add to 10.123.0.1 ipproto tcp dport %d blackhole", port);
    ck_assert_ptr_null(redisCommand(client, "SET key old")); /* The outcome is unknown. */
    redisFree(client);
    expect_of_any(&shard, 0, "+OK", "SET key new");

    networks_enter(&shard.networks, 2);
    networks_ip("rule del to 10.123.0.1 ipproto tcp dport %d blackhole", port);
    eventually(!has_closing_socket());
    const struct server entry = {.port = STANDALONE_PORT};
    node_expect_soon(&entry, "+OK", "SET other value");
    ck_assert_str_eq(node_ask(&entry, "GET key").bytes, "new");
    shard_end(&shard);
}
END_TEST

/* Whether a socket in the thread's network holds a large request for the port. */
static bool has_stuck_request(int port) {
    const struct reply_text command =
        text_of("ss -Htn dport = :%d | awk '$3 >= %d' | grep -q .", port, STUCK_BYTES);
    return system(command.bytes) == 0; // NOLINT(cert-env33-c)
}

/* Removes or kills an entry node while its write is stuck, and then repairs the network. */
static void check_stuck_write(bool is_killed) {
    struct shard shard;
    if (!shard_begin(&shard)) {
        return;
    }
    for (size_t i = 0; i < NODES; i++) { /* The link must not time out first. */
        node_do(node_at(&shard, i), "CONFIG SET cluster-node-timeout 10000 "
                                    "cluster-forward-timeout 60000");
    }
    const int port = shard.nodes[0].port;
    const struct reply_text forget =
        text_of("CLUSTER FORGET %s", node_id(node_at(&shard, 2)).bytes);
    redisContext *client = server_connect(&(struct server){.port = STANDALONE_PORT});
    EXPECT(client, "before", "GET key");
    networks_ip("rule add to 10.123.0.1 ipproto tcp dport %d blackhole", port);
    client_send(client, text_of("SET key %0*d", STUCK_BYTES, 0).bytes);
    eventually(has_stuck_request(port));
    if (is_killed) {
        server_kill(&shard.nodes[2]);
        shard.nodes[2].pid = 0;
    } else {
        node_expect_soon(node_at(&shard, 0), "+OK", forget.bytes);
    }
    expect_closed(client);
    redisFree(client);
    node_expect_soon(node_at(&shard, 0), "+OK", "SET key new");

    networks_enter(&shard.networks, 2);
    networks_ip("rule del to 10.123.0.1 ipproto tcp dport %d blackhole", port);
    eventually(!has_closing_socket());
    node_expect_soon(node_at(&shard, 0), "+OK", "SET other value");
    ck_assert_str_eq(node_ask(node_at(&shard, 0), "GET key").bytes, "new");
    shard_end(&shard);
}

START_TEST(a_stuck_write_of_a_removed_node_does_not_arrive) {
    check_stuck_write(false);
}
END_TEST

START_TEST(a_stuck_write_of_a_killed_node_does_not_arrive) {
    check_stuck_write(true);
}
END_TEST

START_TEST(a_primary_that_refuses_new_connections_is_replaced) {
    struct shard shard;
    if (!shard_begin(&shard)) {
        return;
    }
    node_do(node_at(&shard, 0), "CONFIG SET cluster-announce-ip 10.123.0.1 bind 127.0.0.1");
    networks_enter(&shard.networks, 2);
    redisContext *client = server_connect(&(struct server){.port = STANDALONE_PORT});
    client_send(client, "GET key");
    const size_t successor = expect_of_any(&shard, 1, "+OK", "SET other value");
    node_expect_soon(node_at(&shard, successor), "before", "GET key");
    node_expect_soon(node_at(&shard, 0), "master_link_status:up", "INFO replication");
    redisFree(client);
    shard_end(&shard);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        two_nodes_without_a_link_speak_through_the_third,
        messages_keep_their_order_when_the_route_changes,
        a_replica_takes_over_when_only_the_replication_links_are_broken,
        a_write_on_an_abandoned_link_does_not_arrive_when_the_network_recovers,
        a_stuck_write_of_a_removed_node_does_not_arrive,
        a_stuck_write_of_a_killed_node_does_not_arrive,
        a_primary_that_refuses_new_connections_is_replaced,
    };
    return unit_run(unit_suite("broken_links", tests, UNIT_COUNT(tests)));
}
