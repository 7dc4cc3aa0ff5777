/* Clients at the TLS port, and the certificates of a server that runs. */
#include "tests/integration/tls.h"

#include "node/worker/tick/listeners.h"
#include "tests/integration/nodes.h"
#include "tests/integration/process.h"
#include "tests/integration/replicas.h"

#include <stdatomic.h>
#include <sysexits.h>

#define LARGE_BYTES ((size_t)5 * 1000 * 1000)
#define PIPELINE 5000

static struct certificates all;
static struct tls_server server;
static redisContext *admin; /* at the plain port */

static void begin(const char *options) {
    all = certificates_make();
    server = tls_server_start(&all, options);
    admin = server_connect(&server.plain);
}

static void end(void) {
    redisFree(admin);
    server_stop(&server.plain);
    certificates_remove(&all);
}

static void expect_served(const char *name) {
    tls_expect_part(tls_ask_as(name, &server, "PING"), "+PONG");
}

static void expect_refused(const char *name) {
    struct tls_client *client = tls_connect(&server, name);
    expect_closed(client->redis);
    tls_disconnect(client);
}

START_TEST(large_values_and_long_pipelines_come_back_whole) {
    begin("--workers 3");
    struct tls_client *client = tls_connect(&server, "good");
    char *value = malloc(LARGE_BYTES);
    for (size_t i = 0; i < LARGE_BYTES; i++) {
        value[i] = (char)(i % 251);
    }
    freeReplyObject(redisCommand(client->redis, "SET large %b", value, LARGE_BYTES));
    for (int i = 0; i < PIPELINE; i++) {
        redisAppendCommand(client->redis, i % 1000 == 0 ? "GET large" : "INCRBY key:%d %d", i, i);
    }
    for (int i = 0; i < PIPELINE; i++) {
        redisReply *reply = NULL;
        ck_assert_int_eq(redisGetReply(client->redis, (void **)&reply), REDIS_OK);
        ck_assert(i % 1000 == 0
                      ? reply->len == LARGE_BYTES && memcmp(reply->str, value, LARGE_BYTES) == 0
                      : reply->integer == i);
        freeReplyObject(reply);
    }
    free(value);
    client_send(client->redis, "BLPOP list 0");
    expect_waiting(admin, 1);
    tls_disconnect(client);
    expect_info(admin, "connected_clients", 1);
    end();
}
END_TEST

START_TEST(a_long_script_answers_old_and_new_clients_of_all_workers) {
    begin("--workers 3 --busy-reply-threshold 1");
    struct tls_client *clients[3];
    for (size_t i = 0; i < UNIT_COUNT(clients); i++) {
        clients[i] = tls_connect(&server, "good");
        EXPECT(clients[i]->redis, "+PONG", "PING");
    }
    client_send(admin, "EVAL while(1)do\tend 0");
    for (size_t i = 0; i < UNIT_COUNT(clients); i++) {
        eventually_text(client_ask(clients[i]->redis, "PING").bytes, TEXT_DIFFERS, "+PONG");
        /* More than one read takes, so OpenSSL has some of it ahead. */
        tls_expect_part(client_ask_with(clients[i]->redis, "ECHO", 40000), "-BUSY");
    }
    tls_expect_part(tls_ask_as("good", &server, "SCRIPT KILL"), "+OK");
    tls_expect_part(client_read(admin), "killed");
    for (size_t i = 0; i < UNIT_COUNT(clients); i++) {
        EXPECT(clients[i]->redis, "+PONG", "PING");
        tls_disconnect(clients[i]);
    }
    end();
}
END_TEST

START_TEST(certificates_of_clients_are_demanded_checked_or_ignored) {
    begin(NULL);
    expect_refused(NULL);
    server_expect_log(&server.plain, "peer did not return a certificate (addr=127.0.0.1:");
    expect_refused("expired");
    server_expect_log(&server.plain, "certificate has expired");
    EXPECT(admin, "+OK", "CONFIG SET tls-auth-clients optional");
    expect_served(NULL);
    expect_refused("stranger");
    server_expect_log(&server.plain, "unable to get local issuer certificate");
    EXPECT(admin, "+OK", "CONFIG SET tls-auth-clients no");
    expect_served("stranger");
    expect_info(admin, "connected_clients", 1);
    end();
}
END_TEST

START_TEST(a_certificate_logs_in_the_user_that_has_its_whole_name) {
    begin("--workers 3");
    certificates_add(
        &all, (struct certificate_plan){
                  .name = "anna",
                  .authority = "ca",
                  .alternatives = "DNS:anna,URI:spiffe://shop/nobody,URI:spiffe://shop/cart"});
    certificates_add(&all, (struct certificate_plan){.name = "longer",
                                                     .authority = "ca",
                                                     .common_name = SPAN_LITERAL("anna\0.test")});
    certificates_add(&all, (struct certificate_plan){.name = "forged",
                                                     .authority = "other-ca",
                                                     .common_name = SPAN_LITERAL("anna")});
    EXPECT(admin, "+OK", "ACL SETUSER anna on +@all");
    EXPECT(admin, "+OK", "ACL SETUSER spiffe://shop/cart on +@all");
    EXPECT(admin, "+OK", "ACL SETUSER good off +@all");
    EXPECT(admin, "+OK", "CONFIG SET requirepass secret");
    tls_expect_part(tls_ask_as("anna", &server, "ACL WHOAMI"), "-NOAUTH");

    EXPECT(admin, "+OK", "CONFIG SET tls-auth-clients-user CN");
    tls_expect_part(tls_ask_as("anna", &server, "ACL WHOAMI"), "anna");
    tls_expect_part(tls_ask_as("anna", &server, "GET key"), "-NOPERM");
    tls_expect_part(tls_ask_as("longer", &server, "ACL WHOAMI"), "-NOAUTH");
    tls_expect_part(tls_ask_as("good", &server, "ACL WHOAMI"), "-NOAUTH");
    expect_refused("forged");
    ck_assert_int_eq(info(admin, "acl_access_denied_tls_cert"), 2);
    EXPECT_PART(admin, "reason tls-cert context toplevel object  username good ", "ACL LOG 1");

    EXPECT(admin, "+OK", "CONFIG SET tls-auth-clients-user URI");
    tls_expect_part(tls_ask_as("anna", &server, "ACL WHOAMI"), "spiffe://shop/cart");
    EXPECT(admin, "+OK", "CONFIG SET tls-auth-clients no");
    tls_expect_part(tls_ask_as("anna", &server, "ACL WHOAMI"), "-NOAUTH");
    end();
}
END_TEST

START_TEST(a_client_at_the_wrong_kind_of_port_gets_a_clear_end) {
    begin(NULL);
    redisContext *plain = server_connect(&(struct server){.port = server.port});
    EXPECT_PART(plain, "-ERR This port requires TLS", "PING");
    expect_closed(plain);
    redisFree(plain);
    server_expect_log(&server.plain, "the client speaks plain text, not TLS (addr=127.0.0.1:");
    plain = server_connect(&server.plain);
    ck_assert_int_eq(send(plain->fd, "\x16\x03\x01\x02", 4, 0), 4);
    expect_closed(plain);
    redisFree(plain);
    server_expect_log(&server.plain, "a client that speaks TLS at a port without TLS");
    end();
}
END_TEST

START_TEST(unfinished_handshakes_count_against_maxclients_and_do_not_hold_up_the_end) {
    begin("--maxclients 2");
    redisContext *silent = server_connect(&(struct server){.port = server.port});
    expect_info(admin, "connected_clients", 2);
    struct tls_client *client = tls_connect(&server, "good");
    EXPECT_NEXT(client->redis, "-ERR max number of clients reached");
    tls_disconnect(client);
    /* Refused clients that say nothing cannot use up the descriptors. */
    redisContext *refused[LISTENERS_REFUSALS_MAX];
    for (size_t i = 0; i < UNIT_COUNT(refused); i++) {
        refused[i] = server_connect(&(struct server){.port = server.port});
    }
    expect_closed(refused[UNIT_COUNT(refused) - 1]);
    end();
    redisFree(silent);
    for (size_t i = 0; i < UNIT_COUNT(refused); i++) {
        redisFree(refused[i]);
    }
}
END_TEST

/* ---- replacement ---- */

static long serial_shown(void) {
    struct tls_client *client = tls_connect(&server, "misnamed");
    long serial = client->serial;
    tls_disconnect(client);
    return serial;
}

static atomic_bool load_ends;

/* Counts on one connection that stays, and on new ones. Each answer must be the next number. */
static void *load_main(void *context) {
    const struct tls_client *old = context;
    for (int count = 1; !atomic_load(&load_ends); count += 2) {
        EXPECT(old->redis, tls_format(":%d", count).text, "INCR count");
        tls_expect_part(tls_ask_as("misnamed", &server, "INCR count"),
                        tls_format(":%d", count + 1).text);
    }
    return NULL;
}

static void renew(long serial) {
    certificates_add(&all, (struct certificate_plan){
                               .name = "good", .authority = "ca", .serial = serial, .days = 10});
}

START_TEST(certificates_are_replaced_under_load_in_three_ways) {
    begin("--workers 3 --tls-auto-reload-interval 0");
    struct tls_client *old = tls_connect(&server, "good");
    pthread_t load;
    ck_assert_int_eq(pthread_create(&load, NULL, load_main, old), 0);
    EXPECT_PART(admin, "tls_server_cert_serial:10\r\n", "INFO");

    renew(0x21);
    EXPECT(admin, "+OK", tls_format("CONFIG SET tls-cert-file %s/good.crt", all.folder).text);
    ck_assert_int_eq(serial_shown(), 0x21);
    server_expect_log(&server.plain, "the certificate 21 in tls-cert-file expires in");
    long long left_seconds = info(admin, "tls_server_cert_expires_in_seconds");
    ck_assert_int_eq((left_seconds - 1) / CERTIFICATES_DAY_SECONDS, 9);

    EXPECT_PART(admin, "second.key\": key values mismatch",
                tls_format("CONFIG SET tls-key-file %s/second.key", all.folder).text);
    EXPECT_PART(admin, "good.key", "CONFIG GET tls-key-file");
    ck_assert_int_eq(serial_shown(), 0x21);

    renew(0x22);
    kill(server.plain.pid, SIGHUP);
    node_expect_soon(&server.plain, "tls_server_cert_serial:22\r\n", "INFO tls");
    ck_assert_int_eq(serial_shown(), 0x22);

    EXPECT(admin, "+OK", "CONFIG SET tls-auto-reload-interval 1");
    renew(0x23);
    node_expect_soon(&server.plain, "tls_server_cert_serial:23\r\n", "INFO tls");
    ck_assert_int_eq(serial_shown(), 0x23);

    atomic_store(&load_ends, true);
    pthread_join(load, NULL);
    tls_disconnect(old);
    end();
}
END_TEST

START_TEST(tls_is_switched_on_and_the_plain_port_off_while_the_server_runs) {
    all = certificates_make();
    server = (struct tls_server){
        .plain = server_start(NULL), .port = server_free_port(), .certificates = &all};
    admin = server_connect(&server.plain);
    EXPECT(admin, "", "INFO tls");
    EXPECT_PART(admin, "tls-cert-file is not set",
                tls_format("CONFIG SET port 0 tls-port %d", server.port).text);
    tls_expect_part(node_ask(&server.plain, "PING"), "+PONG");
    EXPECT(admin, "+OK",
           tls_format("CONFIG SET port 0 tls-port %d tls-auth-clients no tls-cert-file %s/good.crt "
                      "tls-key-file %s/good.key",
                      server.port, all.folder, all.folder)
               .text);
    expect_served(NULL);
    ck_assert_int_eq(info(admin, "tcp_port"), server.port);
    EXPECT_PART(admin, "listener1:name=tls,", "INFO server");
    redisContext *plain = server_try_connect(&server.plain);
    ck_assert_int_ne(plain->err, 0);
    redisFree(plain);
    end();
}
END_TEST

START_TEST(a_start_that_wants_tls_without_a_certificate_is_refused) {
    static const char *const options[][2] = {
        {"--tls-port", "1"}, {"--tls-replication", "yes"}, {"--tls-cluster", "yes"}};
    char folder[UNIT_FOLDER_BYTES];
    unit_folder_make(folder);
    for (size_t i = 0; i < UNIT_COUNT(options); i++) {
        struct process_end ended =
            process_run("--port", "0", "--dir", folder, options[i][0], options[i][1], NULL);
        process_expect(&ended, EX_CONFIG, "Failed to configure TLS: tls-cert-file is not set");
        ended = process_run("--check-config", "--dir", folder, options[i][0], options[i][1], NULL);
        process_expect(&ended, EX_CONFIG, "tls-cert-file is not set");
    }
    ck_assert_int_eq(rmdir(folder), 0);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        large_values_and_long_pipelines_come_back_whole,
        a_long_script_answers_old_and_new_clients_of_all_workers,
        certificates_of_clients_are_demanded_checked_or_ignored,
        a_certificate_logs_in_the_user_that_has_its_whole_name,
        a_client_at_the_wrong_kind_of_port_gets_a_clear_end,
        unfinished_handshakes_count_against_maxclients_and_do_not_hold_up_the_end,
        certificates_are_replaced_under_load_in_three_ways,
        tls_is_switched_on_and_the_plain_port_off_while_the_server_runs,
        a_start_that_wants_tls_without_a_certificate_is_refused,
    };
    return unit_run(unit_suite("tls", tests, UNIT_COUNT(tests)));
}
