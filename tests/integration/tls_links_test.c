/* TLS between servers: replication, MIGRATE and the cluster's bus. */
#include "tests/integration/tls.h"

#include "tests/integration/injection.h"
#include "tests/integration/move_load.h"
#include "tests/integration/redis.h"
#include "tests/integration/replicas.h"
#include "tests/integration/tarn_log.h"

#include <sysexits.h>

#define LARGE_BYTES ((size_t)3 * 1000 * 1000)
#define NODE "--cluster-enabled yes --cluster-node-timeout 20000"

static void expect_answer(const struct tls_server *server, const char *part, const char *command) {
    tls_expect_part(node_ask(&server->plain, command), part);
}

START_TEST(a_replica_copies_a_primary_whose_certificate_it_trusts) {
    struct certificates all = certificates_make();
    struct tls_server primary = tls_server_start(&all, "--enable-debug-command yes");
    struct tls_server replica = tls_server_start(
        &all,
        "--enable-debug-command yes --tls-replication yes --tls-expected-peer-name other.test");
    redisContext *source = server_connect(&primary.plain);
    redisContext *target = server_connect(&replica.plain);
    client_ask_with(source, "SET before", LARGE_BYTES);
    follow(target, primary.plain.port);
    server_expect_log(&primary.plain, "speaks TLS at a port without TLS");
    follow(target, primary.port);
    server_expect_log(&replica.plain, "certificate verify failed: hostname mismatch");
    EXPECT(target, "+OK", "CONFIG SET tls-expected-peer-name localhost");
    wait_for_link(target, true);
    client_ask_with(source, "SET after", LARGE_BYTES);
    expect_same(source, target);
    EXPECT_PART(source, tls_format("port=%d,", replica.port).text, "INFO replication");
    redisFree(source);
    redisFree(target);
    server_stop(&replica.plain);
    server_stop(&primary.plain);
    certificates_remove(&all);
}
END_TEST

START_TEST(tarn_log_replays_a_divergence_over_tls) {
    struct certificates all = certificates_make();
    struct tls_server former = tls_server_start(&all, "--tls-replication yes");
    struct tls_server successor = tls_server_start(&all, "--tls-replication yes");
    redisContext *old = server_connect(&former.plain);
    redisContext *young = server_connect(&successor.plain);
    EXPECT(old, "+OK", "SET common value");
    follow(young, former.port);
    expect_soon(young, "value", "GET common");
    EXPECT(young, "+OK", "REPLICAOF NO ONE");
    expect_soon(young, "+OK", "SET later value");
    expect_info(old, "connected_slaves", 0);
    EXPECT(old, "+OK", "SET lost alone");
    follow(old, successor.port);
    expect_soon(old, "value", "GET later");

    char *output = malloc(OUTPUT_BYTES);
    const struct tls_text replay =
        tls_format("replay %s 127.0.0.1 %d --write --tls --cacert %s/ca.crt --cert %s/good.crt "
                   "--key %s/good.key",
                   former.plain.folder, successor.port, all.folder, all.folder, all.folder);
    ck_assert_int_eq(tarn_log_run(output, "%s --sni other.test", replay.text), EX_UNAVAILABLE);
    tarn_log_expect(output, "hostname mismatch");
    ck_assert_int_eq(tarn_log_run(output, "%s --key missing.key", replay.text), EX_NOINPUT);
    tarn_log_expect(output, "\"missing.key\": No such file");
    ck_assert_int_eq(tarn_log_run(output, "%s", replay.text), EX_OK);
    EXPECT(young, "alone", "GET lost");
    free(output);
    redisFree(old);
    redisFree(young);
    server_stop(&former.plain);
    server_stop(&successor.plain);
    certificates_remove(&all);
}
END_TEST

START_TEST(data_goes_to_and_from_a_redis_server_with_tls) {
    struct certificates all = certificates_make();
    struct tls_server tarn = tls_server_start(&all, "--tls-replication yes --tls-cluster yes");
    redisContext *client = server_connect(&tarn.plain);
    struct redis redis;
    int port = server_free_port();
    redis_make_folder(&redis);
    redis_start(&redis, tls_arguments(&all, port, "second").text,
                "--tls-replication yes --repl-diskless-sync no", NULL);

    client_ask_with(client, "SET large", LARGE_BYTES);
    EXPECT(client, "+OK", "SET small value");
    EXPECT(client, "+OK", tls_format("MIGRATE 127.0.0.1 %d large 0 180000", port).text);
    EXPECT(client, "+OK", tls_format("MIGRATE 127.0.0.1 %d small 0 180000", port).text);
    redis_expect_number(&redis, LARGE_BYTES, "STRLEN large");

    follow(client, port);
    expect_soon(client, "value", "GET small");
    EXPECT(client, "+OK", "REPLICAOF NO ONE");
    expect_soon(client, "+OK", "SET back again");
    follow(redis.client, tarn.port);
    expect_soon(redis.client, "again", "GET back");
    redis_expect_number(&redis, LARGE_BYTES, "STRLEN large");
    redis_stop(&redis);

    redis_start(&redis, tls_arguments(&all, port, "stranger").text, NULL);
    EXPECT_PART(client, "-IOERR", tls_format("MIGRATE 127.0.0.1 %d back 0 180000", port).text);
    server_expect_log(&tarn.plain, "has failed: TLS: certificate verify failed");
    EXPECT(client, "again", "GET back");
    redis_stop(&redis);
    redis_remove_folder(&redis);
    redisFree(client);
    server_stop(&tarn.plain);
    certificates_remove(&all);
}
END_TEST

/* A primary with all slots, and its replica. */
static void form_shard(const struct tls_server *primary, const struct tls_server *replica) {
    struct server nodes[] = {primary->plain, replica->plain};
    nodes_meet(nodes, UNIT_COUNT(nodes));
    expect_answer(primary, "+OK", "CLUSTER ADDSLOTSRANGE 0 16383");
    node_expect_soon(&replica->plain, "cluster_state:ok", "CLUSTER INFO");
    expect_answer(replica, "+OK",
                  tls_format("CLUSTER REPLICATE %.40s", node_id(&primary->plain).bytes).text);
    node_expect_soon(&replica->plain, "master_link_status:up", "INFO replication");
}

static void stop_shard(const struct tls_server *primary, const struct tls_server *replica) {
    struct server nodes[] = {primary->plain, replica->plain};
    nodes_stop(nodes, UNIT_COUNT(nodes));
}

START_TEST(a_client_of_a_cluster_is_told_the_ports_of_its_own_kind) {
    struct certificates all = certificates_make();
    struct tls_server primary = tls_server_start(&all, NODE);
    struct tls_server replica = tls_server_start(&all, NODE);
    form_shard(&primary, &replica);
    const struct tls_text replicas =
        tls_format("CLUSTER REPLICAS %.40s", node_id(&primary.plain).bytes);
    const char *const commands[] = {"GET key", "CLUSTER SLOTS", "CLUSTER NODES",
                                    "EVAL return(1) 1 key"};
    for (size_t i = 0; i < UNIT_COUNT(commands); i++) {
        expect_answer(&replica, tls_format(":%d", primary.plain.port).text, commands[i]);
        tls_expect_part(tls_ask_as("good", &replica, commands[i]),
                        tls_format(":%d", primary.port).text);
    }
    tls_expect_part(tls_ask_as("good", &replica, replicas.text),
                    tls_format(":%d@", replica.port).text);
    expect_answer(&replica,
                  tls_format("port :%d tls-port :%d", primary.plain.port, primary.port).text,
                  "CLUSTER SHARDS");
    /* A replica takes no keys, but its answer shows that MIGRATE has spoken TLS. */
    expect_answer(&primary, "+OK", "SET key value");
    expect_answer(&primary, tls_format("MOVED 12539 127.0.0.1:%d", primary.port).text,
                  tls_format("MIGRATE 127.0.0.1 %d key 0 180000", replica.port).text);
    /* With tls-cluster, a node's plain port stands for its TLS port. */
    expect_answer(&primary, "+OK", "CONFIG SET tls-cluster yes");
    expect_answer(&primary, tls_format("MOVED 12539 127.0.0.1:%d", primary.port).text,
                  tls_format("MIGRATE 127.0.0.1 %d key 0 180000", replica.plain.port).text);
    stop_shard(&primary, &replica);
    certificates_remove(&all);
}
END_TEST

/* The bus carries a message from one node to the other. */
static void expect_linked(const struct tls_server *source, const struct tls_server *target) {
    redisContext *listener = server_connect(&target->plain);
    EXPECT_PART(listener, "subscribe", "SUBSCRIBE news");
    struct pollfd ready = {.fd = listener->fd, .events = POLLIN};
    for (struct patience patience = PATIENCE_BUSY; poll(&ready, 1, 10) == 0;) {
        patience_wait(&patience, "no message arrives");
        node_ask(&source->plain, "PUBLISH news hello");
    }
    redisFree(listener);
}

START_TEST(a_cluster_switches_to_tls_node_by_node_and_then_refuses_plain_nodes) {
    struct certificates all = certificates_make();
    struct tls_server primary = {.plain = server_start(NODE, NULL), .port = server_free_port()};
    struct tls_server replica = tls_server_start(&all, NODE);
    form_shard(&primary, &replica);

    /* The primary has no certificate, as a node of an earlier version. The replica's bus moves to
     * another port, so only the replica can begin their link. */
    server_kill(&replica.plain);
    server_restart(&replica.plain, NODE, tls_arguments(&all, replica.port, "good").text,
                   "--tls-cluster yes --tls-replication yes", NULL);
    expect_linked(&primary, &replica);
    node_expect_soon(&replica.plain,
                     tls_format("master_port:%d\r\nmaster_link_status:up", primary.plain.port).text,
                     "INFO replication");

    expect_answer(&primary, "+OK",
                  tls_format("CONFIG SET tls-port %d tls-ca-cert-file %s/ca.crt tls-cert-file "
                             "%s/good.crt tls-key-file %s/good.key",
                             primary.port, all.folder, all.folder, all.folder)
                      .text);
    node_expect_soon(&replica.plain,
                     tls_format("master_port:%d\r\nmaster_link_status:up", primary.port).text,
                     "INFO replication");
    expect_linked(&primary, &replica);

    struct server plain = server_start(NODE, NULL);
    redisContext *meeting = server_connect(&plain);
    client_send(meeting, tls_format("CLUSTER MEET 127.0.0.1 %d", replica.port).text);
    server_expect_log(&replica.plain,
                      "the peer does not use TLS, but this node has tls-cluster yes");
    redisFree(meeting);
    server_stop(&plain);

    expect_answer(&primary, "+OK", "CONFIG SET tls-cluster yes");
    expect_answer(&replica, "+OK", "CONFIG SET tls-replication no");
    node_expect_soon(&replica.plain,
                     tls_format("master_port:%d\r\nmaster_link_status:up", primary.plain.port).text,
                     "INFO replication");
    expect_linked(&replica, &primary);
    stop_shard(&primary, &replica);
    certificates_remove(&all);
}
END_TEST

/* The target names a plain port on which nobody listens. */
START_TEST(slots_move_over_tls) {
    struct certificates all = certificates_make();
    const struct tls_text closed =
        tls_format(NODE " --cluster-announce-port %d", server_free_port());
    struct tls_server source = tls_server_start(&all, NODE " --tls-replication yes");
    struct tls_server target = tls_server_start(&all, closed.text);
    nodes_meet((struct server[]){source.plain, target.plain}, 2);
    expect_answer(&source, "+OK", "CLUSTER ADDSLOTSRANGE 0 16383");
    node_expect_soon(&source.plain, ":3000003", "SETRANGE {t}large 3000000 end");
    node_expect_soon(&target.plain, "cluster_state:ok", "CLUSTER INFO");
    const struct reply_text id = move_begin(&target.plain, MOVE_SLOT " " MOVE_SLOT);
    move_expect_end(&target.plain, &id, "completed");
    node_expect_soon(&target.plain, "end", "GETRANGE {t}large 3000000 -1");
    stop_shard(&source, &target);
    certificates_remove(&all);
}
END_TEST

START_TEST(nodes_connect_although_their_handshakes_together_exceed_the_deadline) {
    enum { NODES = 7 };
    injection_begin();
    struct certificates all = certificates_make();
    struct server nodes[NODES];
    for (size_t i = 0; i < NODES; i++) {
        nodes[i] = tls_server_start(&all, "--cluster-enabled yes").plain;
    }
    nodes_meet(nodes, NODES);
    for (size_t i = 0; i < NODES; i++) {
        injection_of(&nodes[i])->signatures.delay_us = 400000;
    }
    /* The switch ends all links. */
    for (size_t i = 0; i < NODES; i++) {
        tls_expect_part(node_ask(&nodes[i], "CONFIG SET tls-cluster yes"), "+OK");
    }
    for (size_t i = 0; i < NODES; i++) {
        eventually_int(injection_of(&nodes[i])->signatures.count, >=, NODES - 1);
        node_expect_soon(&nodes[i], tls_format("cluster_connections:%d\r", NODES - 1).text,
                         "INFO clients");
    }
    for (size_t i = 0; i < NODES; i++) {
        injection_of(&nodes[i])->signatures.delay_us = 0;
    }
    nodes_stop(nodes, NODES);
    certificates_remove(&all);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        a_replica_copies_a_primary_whose_certificate_it_trusts,
        tarn_log_replays_a_divergence_over_tls,
        data_goes_to_and_from_a_redis_server_with_tls,
        a_client_of_a_cluster_is_told_the_ports_of_its_own_kind,
        a_cluster_switches_to_tls_node_by_node_and_then_refuses_plain_nodes,
        slots_move_over_tls,
        nodes_connect_although_their_handshakes_together_exceed_the_deadline,
    };
    return unit_run(unit_suite("tls_links", tests, UNIT_COUNT(tests)));
}
