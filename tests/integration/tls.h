/* Servers with a TLS port beside their plain one, and hiredis clients of that port. Debian's
 * hiredis has no TLS, so a thread with OpenSSL's own sockets carries each client's bytes.
 */
#ifndef TARN_TESTS_INTEGRATION_TLS_H
#define TARN_TESTS_INTEGRATION_TLS_H

#include "tests/integration/server.h"
#include "tests/unit/base/io/certificates.h"

#include <netinet/tcp.h>
#include <openssl/err.h>
#include <openssl/ssl.h>
#include <pthread.h>

struct tls_text {
    char text[512];
};

struct tls_text tls_format(const char *format, ...) __attribute__((format(printf, 1, 2)));

/* The options of a server with this TLS port and certificate. */
struct tls_text tls_arguments(const struct certificates *all, int port, const char *name);

struct tls_server {
    struct server plain;
    int port;
    const struct certificates *certificates;
};

/* With the certificate "good". */
struct tls_server tls_server_start(const struct certificates *all, const char *options);

struct tls_client {
    redisContext *redis;
    long serial; /* of the server's certificate */
    SSL *ssl;
    int inner_fd; /* the other end of hiredis' socket */
    pthread_t carrier;
};

/* A client that shows the certificate of that name, or none if it is NULL. A server that refuses
 * the certificate closes the connection after this has returned. */
struct tls_client *tls_connect(const struct tls_server *server, const char *name);

void tls_disconnect(struct tls_client *client);

/* Asks on a new connection with the certificate of that name. */
struct reply_text tls_ask_as(const char *name, const struct tls_server *server,
                             const char *command);

void tls_expect_part(struct reply_text got, const char *part);

#endif
