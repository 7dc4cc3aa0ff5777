/* Host names: links that are dialed by name send it (SNI), and a name may have 253 characters. */
#include "tests/integration/tls.h"

#include "tests/integration/move_load.h"
#include "tests/integration/replicas.h"
#include "tests/integration/tarn_log.h"

#define NODE "--cluster-enabled yes --cluster-node-timeout 20000"
#define LABEL "abcdefghijklmnopqrstuvwxyz0123456789abcdefghijklmnopqrstuvwxyz."
/* It is only announced, and nothing looks it up. */
#define LONG_NAME                                                                                  \
    LABEL LABEL LABEL "abcdefghijklmnopqrstuvwxyz0123456789abcdefghijklmnopqrst.invalid"

static_assert(sizeof(LONG_NAME) == 253 + 1, "the longest name");

/* A port that takes TLS handshakes in place of a server. */
struct gateway {
    int fd;
    int port;
};

static struct gateway gateway_open(void) {
    struct gateway gateway = {.fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0),
                              .port = server_free_port()};
    const struct sockaddr_in address = {.sin_family = AF_INET,
                                        .sin_port = htons((uint16_t)gateway.port),
                                        .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    signal(SIGPIPE, SIG_IGN);
    ck_assert_int_eq(bind(gateway.fd, (const struct sockaddr *)&address, sizeof(address)), 0);
    ck_assert_int_eq(listen(gateway.fd, SOMAXCONN), 0);
    return gateway;
}

static int note_name(SSL *ssl, int *alert, void *context) {
    const char *name = SSL_get_servername(ssl, TLSEXT_NAMETYPE_host_name);
    *(struct tls_text *)context = tls_format("%s", name != NULL ? name : "none");
    *alert = SSL_AD_UNRECOGNIZED_NAME;
    return SSL_TLSEXT_ERR_ALERT_FATAL;
}

/* Refuses the next handshake, which must name that server, or "none". Closes the gateway. */
static void gateway_expect(const struct gateway *gateway, const char *wanted) {
    struct tls_text name = {""};
    SSL_CTX *context = SSL_CTX_new(TLS_server_method());
    SSL_CTX_set_tlsext_servername_callback(context, note_name);
    SSL_CTX_set_tlsext_servername_arg(context, &name);
    while (name.text[0] == '\0') {
        const int fd = accept(gateway->fd, NULL, NULL);
        ck_assert_int_ge(fd, 0);
        SSL *ssl = SSL_new(context);
        SSL_set_fd(ssl, fd);
        SSL_accept(ssl);
        ERR_clear_error();
        SSL_free(ssl);
        close(fd);
    }
    SSL_CTX_free(context);
    close(gateway->fd);
    ck_assert_str_eq(name.text, wanted);
}

START_TEST(a_replica_and_migrate_send_a_name_and_no_address) {
    static const char *const rows[][2] = {{"localhost", "localhost"}, {"127.0.0.1", "none"}};
    struct certificates all = certificates_make();
    struct tls_server server = tls_server_start(&all, "--tls-replication yes --tls-cluster yes");
    redisContext *client = server_connect(&server.plain);
    for (size_t i = 0; i < UNIT_COUNT(rows); i++) {
        struct gateway gateway = gateway_open();
        expect_soon(client, "+OK", "SET key value");
        client_send(client,
                    tls_format("MIGRATE %s %d key 0 180000", rows[i][0], gateway.port).text);
        gateway_expect(&gateway, rows[i][1]);
        tls_expect_part(client_read(client), "-IOERR");

        gateway = gateway_open();
        EXPECT(client, "+OK", tls_format("REPLICAOF %s %d", rows[i][0], gateway.port).text);
        gateway_expect(&gateway, rows[i][1]);
        EXPECT(client, "+OK", "REPLICAOF NO ONE");
    }
    redisFree(client);
    server_stop(&server.plain);
    certificates_remove(&all);
}
END_TEST

/* The target announces gateways as its ports: first for clients, then for the bus. */
START_TEST(the_bus_and_a_move_send_the_name_that_a_node_announces) {
    struct certificates all = certificates_make();
    const struct gateway bus = gateway_open();
    const struct gateway clients = gateway_open();
    struct tls_server source = tls_server_start(&all, NODE " --tls-cluster yes");
    struct tls_server target =
        tls_server_start(&all, tls_format(NODE " --tls-cluster yes --cluster-announce-ip localhost "
                                               "--cluster-announce-tls-port %d",
                                          clients.port)
                                   .text);
    tls_expect_part(node_ask(&source.plain, "CLUSTER ADDSLOTSRANGE 0 16383"), "+OK");
    node_expect_soon(&target.plain, "+OK",
                     tls_format("CLUSTER MEET 127.0.0.1 %d", source.port).text);
    node_expect_soon(&target.plain, "cluster_state:ok", "CLUSTER INFO");
    move_begin(&target.plain, MOVE_SLOT " " MOVE_SLOT);
    gateway_expect(&clients, "localhost");

    node_ask(&target.plain, tls_format("CONFIG SET cluster-announce-bus-port %d", bus.port).text);
    node_expect_soon(&source.plain, tls_format("@%d", bus.port).text, "CLUSTER NODES");
    server_kill(&target.plain);
    gateway_expect(&bus, "localhost");
    server_kill(&source.plain);
    server_remove_folder(target.plain.folder);
    server_remove_folder(source.plain.folder);
    certificates_remove(&all);
}
END_TEST

static void *expect_localhost(void *gateway) {
    gateway_expect(gateway, "localhost");
    return NULL;
}

START_TEST(a_tool_sends_the_name_with_an_authority_of_its_own) {
    struct certificates all = certificates_make();
    struct server former = server_start(NULL, NULL);
    struct server successor = server_start(NULL, NULL);
    redisContext *old = server_connect(&former);
    redisContext *young = server_connect(&successor);
    EXPECT(old, "+OK", "SET common value");
    follow(young, former.port);
    expect_soon(young, "value", "GET common");
    EXPECT(young, "+OK", "REPLICAOF NO ONE");
    expect_soon(young, "+OK", "SET later value");
    expect_info(old, "connected_slaves", 0);
    EXPECT(old, "+OK", "SET lost alone");
    follow(old, successor.port);
    expect_soon(old, "value", "GET later");

    struct gateway gateway = gateway_open();
    pthread_t thread = 0;
    char *output = malloc(OUTPUT_BYTES);
    ck_assert_int_eq(pthread_create(&thread, NULL, expect_localhost, &gateway), 0);
    tarn_log_run(output, "replay %s localhost %d --write --cacert %s/ca.crt", former.folder,
                 gateway.port, all.folder);
    tarn_log_expect(output, "unrecognized name");
    pthread_join(thread, NULL);
    free(output);
    redisFree(old);
    redisFree(young);
    server_stop(&former);
    server_stop(&successor);
    certificates_remove(&all);
}
END_TEST

START_TEST(a_replica_announces_a_name_of_253_characters) {
    struct server primary = server_start(NULL, NULL);
    struct server replica = server_start("--replica-announce-ip " LONG_NAME, NULL);
    redisContext *source = server_connect(&primary);
    redisContext *target = server_connect(&replica);
    follow(target, primary.port);
    wait_for_link(target, true);
    node_expect_soon(&primary, "slave0:ip=" LONG_NAME ",port=", "INFO replication");
    node_expect_soon(&primary, LONG_NAME " ", "ROLE");
    server_pause(&replica); /* So the failover waits, and does not dial the name. */
    EXPECT(source, "+OK", "SET key value");
    expect_soon(source, "+OK", tls_format("FAILOVER TO " LONG_NAME " %d", replica.port).text);
    server_expect_log(&primary, "FAILOVER requested to " LONG_NAME ":");
    EXPECT(source, "+OK", "FAILOVER ABORT");
    server_resume(&replica);

    EXPECT_PART(source, "is too long: 256 bytes", "REPLCONF ip-address abc" LONG_NAME);
    EXPECT_PART(source, "the name is too long", "REPLICAOF abc" LONG_NAME " 1");
    redisFree(source);
    redisFree(target);
    server_stop(&replica);
    server_stop(&primary);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        a_replica_and_migrate_send_a_name_and_no_address,
        the_bus_and_a_move_send_the_name_that_a_node_announces,
        a_tool_sends_the_name_with_an_authority_of_its_own,
        a_replica_announces_a_name_of_253_characters,
    };
    return unit_run(unit_suite("host_names", tests, UNIT_COUNT(tests)));
}
