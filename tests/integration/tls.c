#include "tests/integration/tls.h"

struct tls_text tls_arguments(const struct certificates *all, int port, const char *name) {
    return tls_format("--tls-port %d --tls-ca-cert-file %s/ca.crt --tls-cert-file %s/%s.crt "
                      "--tls-key-file %s/%s.key",
                      port, all->folder, all->folder, name, all->folder, name);
}

struct tls_server tls_server_start(const struct certificates *all, const char *options) {
    struct tls_server server = {.port = server_free_port(), .certificates = all};
    server.plain = server_start(tls_arguments(all, server.port, "good").text, options, NULL);
    return server;
}

/* Moves bytes once from the server to hiredis. False: one of them has ended. */
static bool tls_carry_in(const struct tls_client *client) {
    char bytes[16384];
    int length = SSL_read(client->ssl, bytes, sizeof(bytes));
    if (length <= 0) {
        return SSL_get_error(client->ssl, length) == SSL_ERROR_WANT_READ;
    }
    return send(client->inner_fd, bytes, (size_t)length, MSG_NOSIGNAL) == length;
}

static bool tls_carry_out(const struct tls_client *client) {
    char bytes[16384];
    int length = (int)recv(client->inner_fd, bytes, sizeof(bytes), 0);
    return length > 0 && SSL_write(client->ssl, bytes, length) == length;
}

static void *tls_carry(void *context) {
    const struct tls_client *client = context;
    struct pollfd ends[] = {{.fd = SSL_get_fd(client->ssl), .events = POLLIN},
                            {.fd = client->inner_fd, .events = POLLIN}};
    for (bool goes_on = true; goes_on;) {
        if (poll(ends, 2, -1) > 0) {
            goes_on = ends[0].revents != 0 ? tls_carry_in(client) : tls_carry_out(client);
        }
    }
    shutdown(client->inner_fd, SHUT_WR);
    return NULL;
}

struct tls_client *tls_connect(const struct tls_server *server, const char *name) {
    const struct certificates *all = server->certificates;
    struct tls_client *client = calloc(1, sizeof(*client));
    SSL_CTX *context = SSL_CTX_new(TLS_client_method());
    signal(SIGPIPE, SIG_IGN);
    SSL_CTX_clear_mode(context, SSL_MODE_AUTO_RETRY); /* A ticket must not block the carrier. */
    SSL_CTX_set_verify(context, SSL_VERIFY_PEER, NULL);
    SSL_CTX_load_verify_file(context, certificates_path(all, "ca", "crt").text);
    if (name != NULL) {
        SSL_CTX_use_certificate_chain_file(context, certificates_path(all, name, "crt").text);
        SSL_CTX_use_PrivateKey_file(context, certificates_path(all, name, "key").text,
                                    SSL_FILETYPE_PEM);
    }
    client->ssl = SSL_new(context);
    SSL_CTX_free(context);
    SSL_set_fd(client->ssl,
               redisFreeKeepFd(server_connect(&(struct server){.port = server->port})));
    ck_assert_msg(SSL_connect(client->ssl) == 1, "%s", ERR_reason_error_string(ERR_get_error()));
    client->serial =
        ASN1_INTEGER_get(X509_get0_serialNumber(SSL_get0_peer_certificate(client->ssl)));
    int fds[2];
    ck_assert_int_eq(socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, fds), 0);
    client->inner_fd = fds[0];
    client->redis = redisConnectFd(fds[1]);
    redisSetTimeout(client->redis, (struct timeval){.tv_sec = SERVER_PATIENCE_SECONDS});
    ck_assert_int_eq(pthread_create(&client->carrier, NULL, tls_carry, client), 0);
    return client;
}

void tls_disconnect(struct tls_client *client) {
    redisFree(client->redis);
    pthread_join(client->carrier, NULL);
    shutdown(SSL_get_fd(client->ssl), SHUT_RDWR); /* A server that was started since has a copy. */
    close(SSL_get_fd(client->ssl));
    close(client->inner_fd);
    SSL_free(client->ssl);
    free(client);
}

struct reply_text tls_ask_as(const char *name, const struct tls_server *server,
                             const char *command) {
    struct tls_client *client = tls_connect(server, name);
    struct reply_text text = client_ask(client->redis, command);
    tls_disconnect(client);
    return text;
}

void tls_expect_part(struct reply_text got, const char *part) {
    ck_assert_msg(strstr(got.bytes, part) != NULL, "'%s' is not in '%s'", part, got.bytes);
}

struct tls_text tls_format(const char *format, ...) {
    struct tls_text made;
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(made.text, sizeof(made.text), format, arguments);
    va_end(arguments);
    return made;
}
