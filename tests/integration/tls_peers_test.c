/* Which peers a server takes: revoked and expired certificates, and expected addresses. */
#include "tests/integration/tls.h"

#include "tests/integration/nodes.h"

#define NODE "--cluster-enabled yes --cluster-node-timeout 20000 --tls-cluster yes"
#define REVOKED "certificate verify failed: certificate revoked"
/* The serial number of the certificate "second". */
#define SECOND 0x20

static struct certificates all;

static void expect_answer(const struct tls_server *server, const char *part, const char *command) {
    tls_expect_part(node_ask(&server->plain, command), part);
}

/* A server with the certificate of that name. */
static struct tls_server start_as(const char *name, struct tls_text options) {
    struct tls_server server = {.port = server_free_port(), .certificates = &all};
    server.plain = server_start(tls_arguments(&all, server.port, name).text, options.text, NULL);
    return server;
}

/* ---- revocation lists ---- */

struct list_plan {
    const char *path; /* in the folder of the certificates */
    const char *mode; /* of fopen() */
    const char *issuer;
    const char *signer; /* NULL: the issuer */
    long serial;
    bool has_expired;
};

static void write_list(struct list_plan plan) {
    X509_CRL *list = X509_CRL_new();
    X509_NAME *issuer = X509_NAME_new();
    X509_NAME_add_entry_by_txt(issuer, "CN", V_ASN1_UTF8STRING, (const unsigned char *)plan.issuer,
                               -1, -1, 0);
    X509_CRL_set_issuer_name(list, issuer);
    ASN1_TIME *issued = X509_gmtime_adj(NULL, -2 * CERTIFICATES_DAY_SECONDS);
    ASN1_TIME *next = X509_gmtime_adj(NULL, (plan.has_expired ? -1 : 1) * CERTIFICATES_DAY_SECONDS);
    X509_CRL_set1_lastUpdate(list, issued);
    X509_CRL_set1_nextUpdate(list, next);
    X509_REVOKED *entry = X509_REVOKED_new();
    ASN1_INTEGER *serial = ASN1_INTEGER_new();
    ASN1_INTEGER_set(serial, plan.serial);
    X509_REVOKED_set_serialNumber(entry, serial);
    X509_REVOKED_set_revocationDate(entry, issued);
    X509_CRL_add0_revoked(list, entry);

    const char *signer = plan.signer != NULL ? plan.signer : plan.issuer;
    BIO *file = certificates_open(certificates_path(&all, signer, "key"), "r");
    EVP_PKEY *key = PEM_read_bio_PrivateKey(file, NULL, NULL, NULL);
    BIO_free(file);
    ck_assert_int_gt(X509_CRL_sign(list, key, EVP_sha256()), 0);
    file = BIO_new_file(tls_format("%s/%s", all.folder, plan.path).text, plan.mode);
    ck_assert_int_eq(PEM_write_bio_X509_CRL(file, list), 1);
    BIO_free(file);
    EVP_PKEY_free(key);
    ASN1_INTEGER_free(serial);
    ASN1_TIME_free(next);
    ASN1_TIME_free(issued);
    X509_NAME_free(issuer);
    X509_CRL_free(list);
}

static void revoke_second(void) {
    write_list((struct list_plan){.path = "ca.crt", .mode = "a", .issuer = "ca", .serial = SECOND});
}

static X509 *read_certificate(const char *name) {
    BIO *file = certificates_open(certificates_path(&all, name, "crt"), "r");
    X509 *certificate = PEM_read_bio_X509(file, NULL, NULL, NULL);
    BIO_free(file);
    return certificate;
}

/* Appends the certificate to the file NAME.crt, and frees the certificate. */
static void append_certificate(const char *name, X509 *certificate) {
    BIO *file = certificates_open(certificates_path(&all, name, "crt"), "a");
    ck_assert_int_eq(PEM_write_bio_X509(file, certificate), 1);
    BIO_free(file);
    X509_free(certificate);
}

/* ---- clients that resume ---- */

static const struct manner {
    int version;
    uint64_t options;
} manners[] = {{TLS1_3_VERSION, 0}, {TLS1_2_VERSION, 0}, {TLS1_2_VERSION, SSL_OP_NO_TICKET}};

struct visitor {
    SSL_CTX *context;
    SSL_SESSION *session; /* of its last visit that was answered */
};

enum visit { REFUSED, ANSWERED, RESUMED };

static struct visitor visitor_new(const char *name, struct manner manner) {
    SSL_CTX *context = SSL_CTX_new(TLS_client_method());
    SSL_CTX_set_max_proto_version(context, manner.version);
    SSL_CTX_set_options(context, manner.options);
    SSL_CTX_use_certificate_chain_file(context, certificates_path(&all, name, "crt").text);
    SSL_CTX_use_PrivateKey_file(context, certificates_path(&all, name, "key").text,
                                SSL_FILETYPE_PEM);
    return (struct visitor){.context = context};
}

static void visitor_free(struct visitor *visitor) {
    SSL_SESSION_free(visitor->session);
    SSL_CTX_free(visitor->context);
}

/* Connects, offers the last session, and sends a line that RESP and HTTP both answer. */
static enum visit visit(struct visitor *visitor, int port) {
    static const char line[] = "PING\r\n\r\n";
    char byte = 0;
    enum visit outcome = REFUSED;
    SSL *ssl = SSL_new(visitor->context);
    const int fd = redisFreeKeepFd(server_connect(&(struct server){.port = port}));
    SSL_set_fd(ssl, fd);
    SSL_set_session(ssl, visitor->session);
    if (SSL_connect(ssl) == 1 && SSL_write(ssl, line, sizeof(line) - 1) > 0 &&
        SSL_read(ssl, &byte, 1) == 1) {
        outcome = SSL_session_reused(ssl) ? RESUMED : ANSWERED;
        SSL_SESSION_free(visitor->session);
        visitor->session = SSL_get1_session(ssl);
        SSL_shutdown(ssl);
    }
    ERR_clear_error();
    SSL_free(ssl);
    close(fd);
    return outcome;
}

static enum visit visit_once(const char *name, int port) {
    struct visitor visitor = visitor_new(name, manners[0]);
    const enum visit outcome = visit(&visitor, port);
    visitor_free(&visitor);
    return outcome;
}

static void expect_refused_soon(const char *name, int port) {
    for (struct patience patience = PATIENCE_WITH(.interval_ms = 100);
         visit_once(name, port) != REFUSED;) {
        patience_wait(&patience, "%s is not refused", name);
    }
}

static void begin(void) {
    signal(SIGPIPE, SIG_IGN);
    all = certificates_make();
}

/* ---- the tests ---- */

START_TEST(a_revoked_client_is_refused_after_a_reload_and_cannot_resume) {
    begin();
    const int page_port = server_free_port();
    struct tls_server server = start_as("good", tls_format("--metrics-port %d", page_port));
    struct visitor visitors[UNIT_COUNT(manners)];
    for (size_t i = 0; i < UNIT_COUNT(manners); i++) {
        visitors[i] = visitor_new("second", manners[i]);
        ck_assert_int_eq(visit(&visitors[i], server.port), ANSWERED);
        ck_assert_int_eq(visit(&visitors[i], server.port), RESUMED);
    }
    ck_assert_int_eq(visit_once("second", page_port), ANSWERED);
    revoke_second();
    expect_answer(&server, "+OK",
                  tls_format("CONFIG SET tls-ca-cert-file %s/ca.crt", all.folder).text);
    for (size_t i = 0; i < UNIT_COUNT(manners); i++) {
        ck_assert_int_eq(visit(&visitors[i], server.port), REFUSED);
        visitor_free(&visitors[i]);
    }
    server_expect_log(&server.plain, REVOKED);
    ck_assert_int_eq(visit_once("second", page_port), REFUSED);
    ck_assert_int_eq(visit_once("good", page_port), ANSWERED);
    ck_assert_int_eq(visit_once("good", server.port), ANSWERED);
    server_stop(&server.plain);
    certificates_remove(&all);
}
END_TEST

START_TEST(a_missing_expired_or_foreign_list_refuses_nobody_else) {
    begin();
    certificates_add(
        &all, (struct certificate_plan){.name = "twin", .authority = "other-ca", .serial = SECOND});
    append_certificate("ca", read_certificate("other-ca"));
    write_list((struct list_plan){
        .path = "ca.crt", .mode = "a", .issuer = "ca", .serial = SECOND, .has_expired = true});
    write_list((struct list_plan){
        .path = "ca.crt", .mode = "a", .issuer = "ca", .signer = "other-ca", .serial = 0x10});
    struct tls_server server = tls_server_start(&all, "--tls-auth-clients-user CN");
    ck_assert_int_eq(visit_once("second", server.port), REFUSED);
    ck_assert_int_eq(visit_once("twin", server.port), ANSWERED);
    expect_answer(&server, "+OK", "ACL SETUSER good on +@all");
    tls_expect_part(tls_ask_as("good", &server, "ACL WHOAMI"), "good");
    server_stop(&server.plain);
    certificates_remove(&all);
}
END_TEST

START_TEST(a_revoked_intermediate_authority_takes_its_certificates_with_it) {
    begin();
    certificates_add(&all, (struct certificate_plan){.name = "middle", .serial = SECOND});
    certificates_add(&all, (struct certificate_plan){.name = "leaf", .authority = "middle"});
    X509 *middle = read_certificate("middle");
    X509_NAME *nobody = X509_NAME_new();
    X509_set_issuer_name(middle, nobody);
    X509_NAME_free(nobody);
    certificate_sign(&all, middle, "ca");
    append_certificate("leaf", middle);
    struct tls_server server = tls_server_start(&all, NULL);
    ck_assert_int_eq(visit_once("leaf", server.port), ANSWERED);
    revoke_second();
    expect_answer(&server, "+OK",
                  tls_format("CONFIG SET tls-ca-cert-file %s/ca.crt", all.folder).text);
    ck_assert_int_eq(visit_once("leaf", server.port), REFUSED);
    server_stop(&server.plain);
    certificates_remove(&all);
}
END_TEST

START_TEST(a_list_that_is_written_over_in_the_folder_of_authorities_is_loaded_again) {
    begin();
    X509 *authority = read_certificate("ca");
    const struct tls_text name = tls_format("%08lx.r0", X509_subject_name_hash(authority));
    X509_free(authority);
    struct list_plan plan = {.path = name.text, .mode = "w", .issuer = "ca", .serial = SECOND};
    write_list(plan);
    struct tls_server server = start_as("good", tls_format("--tls-ca-cert-dir %s", all.folder));
    ck_assert_int_eq(visit_once("second", server.port), REFUSED);
    ck_assert_int_eq(visit_once("good", server.port), ANSWERED);
    plan.serial = 0x10;
    write_list(plan);
    expect_refused_soon("good", server.port);
    ck_assert_int_eq(visit_once("second", server.port), ANSWERED);
    server_stop(&server.plain);
    certificates_remove(&all);
}
END_TEST

START_TEST(replication_and_migrate_refuse_a_revoked_server) {
    begin();
    revoke_second();
    struct tls_server good = tls_server_start(&all, "--tls-replication yes --tls-cluster yes");
    struct tls_server revoked = start_as("second", tls_format("--tls-replication yes"));
    expect_answer(&good, "+OK", "SET key value");
    expect_answer(&good, "-IOERR",
                  tls_format("MIGRATE 127.0.0.1 %d key 0 180000", revoked.port).text);
    server_expect_log(&good.plain, "has failed: TLS: " REVOKED);

    expect_answer(&revoked, "+OK", tls_format("REPLICAOF 127.0.0.1 %d", good.port).text);
    server_expect_log(&revoked.plain, "alert certificate revoked");
    server_stop(&revoked.plain);
    server_stop(&good.plain);
    certificates_remove(&all);
}
END_TEST

START_TEST(the_bus_refuses_a_revoked_node_whichever_node_dials) {
    begin();
    revoke_second();
    for (int dialer = 0; dialer < 2; dialer++) {
        struct tls_server nodes[] = {start_as("good", tls_format(NODE)),
                                     start_as("second", tls_format(NODE))};
        redisContext *meeting = server_connect(&nodes[dialer].plain);
        client_send(meeting, tls_format("CLUSTER MEET 127.0.0.1 %d", nodes[1 - dialer].port).text);
        server_expect_log(&nodes[0].plain, REVOKED);
        expect_answer(&nodes[0], "cluster_known_nodes:1", "CLUSTER INFO");
        redisFree(meeting);
        server_stop(&nodes[0].plain);
        server_stop(&nodes[1].plain);
    }
    certificates_remove(&all);
}
END_TEST

/* Makes the certificate "brief", which expires in so many seconds. Returns that moment. */
static time_t make_brief(long seconds) {
    certificates_add(&all, (struct certificate_plan){.name = "brief", .authority = "ca"});
    X509 *certificate = read_certificate("brief");
    const time_t expiry = time(NULL) + seconds;
    ASN1_TIME_set(X509_getm_notAfter(certificate), expiry);
    X509_NAME *nobody = X509_NAME_new();
    X509_set_issuer_name(certificate, nobody);
    X509_NAME_free(nobody);
    certificate_sign(&all, certificate, "ca");
    ck_assert_int_eq(unlink(certificates_path(&all, "brief", "crt").text), 0);
    append_certificate("brief", certificate);
    return expiry;
}

START_TEST(an_expired_certificate_cannot_resume_its_session) {
    begin();
    struct tls_server server = tls_server_start(&all, NULL);
    struct visitor visitors[UNIT_COUNT(manners)] = {0};
    time_t expiry = 0;
    /* On a busy machine the certificate may expire too soon. The next one lasts longer. */
    size_t resumed_count = 0;
    for (long seconds = 3; resumed_count < UNIT_COUNT(manners); seconds *= 2) {
        ck_assert_int_lt(seconds, SERVER_PATIENCE_SECONDS);
        expiry = make_brief(seconds);
        resumed_count = 0;
        for (size_t i = 0; i < UNIT_COUNT(manners); i++) {
            visitor_free(&visitors[i]);
            visitors[i] = visitor_new("brief", manners[i]);
            visit(&visitors[i], server.port);
            resumed_count += visit(&visitors[i], server.port) == RESUMED;
        }
    }
    /* With TLS 1.3 each resumption brings a new ticket. */
    while (time(NULL) < expiry) {
        visit(&visitors[0], server.port);
        server_sleep_ms(300); /* pacing */
    }
    for (size_t i = 0; i < UNIT_COUNT(manners); i++) {
        ck_assert_msg(visit(&visitors[i], server.port) == REFUSED, "manner %zu gets in", i);
        visitor_free(&visitors[i]);
    }
    server_stop(&server.plain);
    certificates_remove(&all);
}
END_TEST

START_TEST(an_expected_name_may_be_an_address) {
    static const struct {
        const char *names;
        const char *answer;
    } rows[] = {
        {"10.1.2.3", "+OK"},
        {"2001:db8:0::7", "+OK"},
        {"other.test 10.1.2.4 10.1.2.3", "+OK"},
        {"10.1.2.4 node.test", "+OK"},
        {"10.1.2.4 2001:db8::8 other.test", "-IOERR"},
        {"127.0.0.1", "-IOERR"},
    };
    begin();
    certificates_add(&all, (struct certificate_plan){
                               .name = "addressed",
                               .authority = "ca",
                               .alternatives = "DNS:node.test,IP:10.1.2.3,IP:2001:db8::7"});
    struct tls_server source = tls_server_start(&all, "--tls-cluster yes");
    struct tls_server target = start_as("addressed", tls_format("--workers 1"));
    redisContext *client = server_connect(&source.plain);
    for (size_t i = 0; i < UNIT_COUNT(rows); i++) {
        freeReplyObject(
            redisCommand(client, "CONFIG SET tls-expected-peer-name %s", rows[i].names));
        EXPECT(client, "+OK", "SET key value");
        /* The source keeps a link for each spelling of the port, so each row gets a new one. */
        EXPECT_PART(
            client, rows[i].answer,
            tls_format("MIGRATE 127.0.0.1 %0*d key 0 180000 REPLACE", 5 + (int)i, target.port)
                .text);
    }
    redisFree(client);
    server_stop(&target.plain);
    server_stop(&source.plain);
    certificates_remove(&all);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        a_revoked_client_is_refused_after_a_reload_and_cannot_resume,
        a_missing_expired_or_foreign_list_refuses_nobody_else,
        a_revoked_intermediate_authority_takes_its_certificates_with_it,
        a_list_that_is_written_over_in_the_folder_of_authorities_is_loaded_again,
        replication_and_migrate_refuse_a_revoked_server,
        the_bus_refuses_a_revoked_node_whichever_node_dials,
        an_expired_certificate_cannot_resume_its_session,
        an_expected_name_may_be_an_address,
    };
    return unit_run(unit_suite("tls_peers", tests, UNIT_COUNT(tests)));
}
