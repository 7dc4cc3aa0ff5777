/* A TLS client that ends with close_notify and keeps its socket open, as Python's asyncio does. */
#include "tests/integration/tls.h"

#include "tests/integration/replicas.h"

/* Takes several TLS records, and several reads of the server. */
#define PIPELINED_COUNT 9000

static struct certificates all;
static struct tls_server server;
static redisContext *observer;

static void begin(int loop) {
    all = certificates_make();
    server = tls_server_start(
        &all, tls_format("%s --tls-auth-clients no", server_worker_options[loop]).text);
    observer = server_connect(&server.plain);
    EXPECT(observer, "+PONG", "PING");
    signal(SIGPIPE, SIG_IGN);
}

static void end(void) {
    redisFree(observer);
    server_stop(&server.plain);
    certificates_remove(&all);
}

static void say(SSL *client, const char *text) {
    ck_assert_int_eq(SSL_write(client, text, (int)strlen(text)), (int)strlen(text));
}

/* A client whose request is held. */
static SSL *held_client(const char *request) {
    SSL_CTX *context = SSL_CTX_new(TLS_client_method());
    SSL *client = SSL_new(context);
    SSL_CTX_free(context);
    SSL_set_fd(client, redisFreeKeepFd(server_connect(&(struct server){.port = server.port})));
    ck_assert_int_eq(SSL_connect(client), 1);
    say(client, request);
    expect_info(observer, "blocked_clients", 1);
    return client;
}

static void client_free(SSL *client) {
    close(SSL_get_fd(client));
    SSL_free(client);
}

static void send_increments(SSL *client) {
    for (int i = 0; i < PIPELINED_COUNT; i++) {
        say(client, "INCR counter\r\n");
    }
}

/* Sends close_notify, and waits for that of the server. */
static void say_goodbye(SSL *client) {
    char byte = 0;
    ck_assert_int_eq(SSL_shutdown(client), 0);
    ck_assert_int_eq(SSL_get_error(client, SSL_read(client, &byte, 1)), SSL_ERROR_ZERO_RETURN);
    expect_info(observer, "blocked_clients", 0);
    client_free(client);
}

static void expect_job_stays(void) {
    EXPECT(observer, ":1", "RPUSH jobs job");
    EXPECT(observer, "job", "LPOP jobs");
}

START_TEST(a_held_client_that_says_goodbye_is_gone) {
    begin(_i);
    say_goodbye(held_client("BLPOP jobs 0\r\n"));
    expect_job_stays();
    say_goodbye(held_client("XREAD BLOCK 0 STREAMS events $\r\n"));
    say_goodbye(held_client("WAIT 1 0\r\n"));

    EXPECT(observer, "+OK", "CLIENT PAUSE 1000000 WRITE");
    say_goodbye(held_client("SET paused value\r\n"));
    EXPECT(observer, "+OK", "CLIENT UNPAUSE");
    EXPECT(observer, "nil", "GET paused");
    end();
}
END_TEST

START_TEST(a_goodbye_is_seen_behind_pipelined_requests) {
    begin(_i);
    SSL *client = held_client("BLPOP jobs 0\r\nINCR counter\r\n");
    send_increments(client);
    say_goodbye(client);
    expect_job_stays();
    EXPECT(observer, "nil", "GET counter");
    end();
}
END_TEST

START_TEST(requests_behind_a_held_one_run_in_order_if_the_client_stays) {
    begin(_i);
    SSL *client = held_client("BLPOP jobs 0\r\n");
    send_increments(client);
    say(client, "BLPOP jobs 0\r\n");
    send_increments(client);
    say(client, "RENAME counter total\r\n");
    EXPECT(observer, ":1", "RPUSH jobs first");
    expect_soon(observer, tls_format("%d", PIPELINED_COUNT).text, "GET counter");
    expect_info(observer, "blocked_clients", 1);
    EXPECT(observer, ":1", "RPUSH jobs second");
    expect_soon(observer, tls_format("%d", 2 * PIPELINED_COUNT).text, "GET total");
    client_free(client);
    end();
}
END_TEST

/* Many workers take a while to end, so some handshakes end after their worker. */
START_TEST(handshakes_may_end_while_a_server_with_a_quorum_ends) {
    all = certificates_make();
    server = tls_server_start(&all, "--workers 16 --tls-auth-clients no --write-quorum 2 --save");
    signal(SIGPIPE, SIG_IGN);
    SSL_CTX *context = SSL_CTX_new(TLS_client_method());
    SSL *clients[64];
    for (size_t i = 0; i < UNIT_COUNT(clients); i++) {
        const int fd = redisFreeKeepFd(server_connect(&(struct server){.port = server.port}));
        clients[i] = SSL_new(context);
        SSL_set_bio(clients[i], BIO_new(BIO_s_mem()), BIO_new_socket(fd, BIO_NOCLOSE));
        ck_assert_int_eq(SSL_connect(clients[i]), -1); /* Sends the hello, and reads nothing. */
        SSL_set_rfd(clients[i], fd);
    }
    for (size_t i = 0; i < UNIT_COUNT(clients); i++) {
        (void)SSL_connect(clients[i]);
        if (i == UNIT_COUNT(clients) / 2) {
            kill(server.plain.pid, SIGTERM);
        }
    }
    server_expect_end(&server.plain);
    for (size_t i = 0; i < UNIT_COUNT(clients); i++) {
        client_free(clients[i]);
    }
    SSL_CTX_free(context);
    certificates_remove(&all);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        handshakes_may_end_while_a_server_with_a_quorum_ends,
        a_held_client_that_says_goodbye_is_gone,
        a_goodbye_is_seen_behind_pipelined_requests,
        requests_behind_a_held_one_run_in_order_if_the_client_stays,
    };
    return unit_run(server_suite("tls_goodbye", tests, UNIT_COUNT(tests)));
}
