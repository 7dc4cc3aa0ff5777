/* A client's connection that may break at any moment: plain or TLS, RESP2 or RESP3. The clients of
 * server.h and tls.h fail the test when a connection ends, and Debian's hiredis reads neither TLS
 * nor pushes. Replies are texts as in client_read_into(). A link belongs to one thread.
 */
#ifndef TARN_TESTS_INTEGRATION_SOAK_LINK_H
#define TARN_TESTS_INTEGRATION_SOAK_LINK_H

#include "tests/integration/soak_journal.h"

#include <netinet/tcp.h>
#include <openssl/err.h>
#include <openssl/ssl.h>

struct soak_address {
    int port;
    SSL_CTX *tls; /* NULL: plain text */
    /* A reply that takes longer breaks the link. With 0 the server must answer or close the
     * connection, and the test fails if the server does neither. */
    long timeout_ms;
};

struct soak_link {
    struct soak_address address;
    int fd;
    SSL *ssl;
    bool is_broken; /* then sending does nothing, and each reply is empty */
    size_t input_at;
    size_t input_length;
    char input[SERVER_REPLY_TEXT_BYTES];
};

static inline void soak_link_open(struct soak_link *link, struct soak_address address) {
    *link = (struct soak_link){.address = address};
    link->fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    ck_assert_int_ge(link->fd, 0);
    const long timeout_ms = address.timeout_ms != 0 ? address.timeout_ms : SOAK_PATIENCE_MS;
    const struct timeval timeout = {.tv_sec = timeout_ms / 1000,
                                    .tv_usec = timeout_ms % 1000 * 1000};
    setsockopt(link->fd, SOL_SOCKET, SO_RCVTIMEO, &timeout, sizeof(timeout));
    setsockopt(link->fd, IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int));
    const struct sockaddr_in target = {.sin_family = AF_INET,
                                       .sin_port = htons((uint16_t)address.port),
                                       .sin_addr = {.s_addr = htonl(INADDR_LOOPBACK)}};
    link->is_broken = connect(link->fd, (const struct sockaddr *)&target, sizeof(target)) != 0;
    if (!link->is_broken && address.tls != NULL) {
        link->ssl = SSL_new(address.tls);
        SSL_set_fd(link->ssl, link->fd);
        link->is_broken = SSL_connect(link->ssl) != 1;
    }
}

static inline void soak_link_close(struct soak_link *link) {
    SSL_free(link->ssl);
    ERR_clear_error();
    close(link->fd);
}

/* Writes a request as RESP. Blanks stand between its words, and "" is an empty word. */
static inline void soak_request_encode(FILE *output, const char *request) {
    char *words[SERVER_ARGUMENTS_MAX];
    size_t count = 0;
    server_add_words(words, &count, request);
    fprintf(output, "*%zu\r\n", count);
    for (size_t i = 0; i < count; i++) {
        fprintf(output, "$%zu\r\n%s\r\n", strlen(words[i]), words[i]);
        free(words[i]);
    }
}

/* Sends requests in one piece. A line feed stands between two requests. */
static inline void soak_link_send(struct soak_link *link, const char *requests) {
    char *bytes = NULL;
    size_t length = 0;
    FILE *output = open_memstream(&bytes, &length);
    char *copy = strdup(requests);
    char *save = NULL;
    for (char *line = strtok_r(copy, "\n", &save); line != NULL;
         line = strtok_r(NULL, "\n", &save)) {
        soak_request_encode(output, line);
    }
    fclose(output);
    if (!link->is_broken) {
        /* If the connection has ended, the replies that came before can still be read. */
        (void)(link->ssl != NULL ? SSL_write(link->ssl, bytes, (int)length)
                                 : send(link->fd, bytes, length, 0));
    }
    free(copy);
    free(bytes);
}

/* False: the server has sent nothing within this time. */
static inline bool soak_link_wait(const struct soak_link *link, int timeout_ms) {
    struct pollfd ready = {.fd = link->fd, .events = POLLIN};
    return link->is_broken || link->input_at < link->input_length ||
           (link->ssl != NULL && SSL_pending(link->ssl) > 0) || poll(&ready, 1, timeout_ms) != 0;
}

/* The next byte; a line feed if the link is broken. */
static inline char soak_link_take(struct soak_link *link) {
    while (!link->is_broken && link->input_at == link->input_length) {
        errno = 0;
        ssize_t got = link->ssl != NULL ? SSL_read(link->ssl, link->input, sizeof(link->input))
                                        : recv(link->fd, link->input, sizeof(link->input), 0);
        ck_assert_msg(got > 0 || errno != EAGAIN || link->address.timeout_ms != 0,
                      "port %d neither answers a request nor closes the connection",
                      link->address.port);
        link->is_broken = got <= 0 && errno != EINTR;
        link->input_at = 0;
        link->input_length = got > 0 ? (size_t)got : 0;
    }
    return link->is_broken ? '\n' : link->input[link->input_at++];
}

static inline void soak_link_read_into(struct soak_link *link, struct reply_text *text) {
    char line[SOAK_TEXT_BYTES] = "";
    size_t length = 0;
    for (char byte = soak_link_take(link); byte != '\n'; byte = soak_link_take(link)) {
        if (byte != '\r' && length + 1 < sizeof(line)) {
            line[length++] = byte;
        }
    }
    const long count = strtol(line + 1, NULL, 10);
    if (line[0] == '_' || ((line[0] == '$' || line[0] == '*') && count < 0)) {
        reply_text_append(text, "nil", 3);
    } else if (line[0] == '$' || line[0] == '=') {
        for (long i = 0; i < count + 2; i++) {
            const char byte = soak_link_take(link);
            reply_text_append(text, &byte, i < count ? 1 : 0);
        }
    } else if (line[0] == '*' || line[0] == '%' || line[0] == '>') {
        reply_text_append(text, line[0] == '>' ? ">[" : "[", line[0] == '>' ? 2 : 1);
        for (long i = 0; i < (line[0] == '%' ? 2 * count : count); i++) {
            reply_text_append(text, " ", i == 0 ? 0 : 1);
            soak_link_read_into(link, text);
        }
        reply_text_append(text, "]", 1);
    } else {
        reply_text_append(text, line, length);
    }
}

/* The next reply or push. */
static inline struct reply_text soak_link_read(struct soak_link *link) {
    struct reply_text text = {.length = 0};
    soak_link_read_into(link, &text);
    return link->is_broken ? (struct reply_text){.length = 0} : text;
}

static inline struct reply_text soak_link_ask(struct soak_link *link, const char *request) {
    soak_link_send(link, request);
    return soak_link_read(link);
}

/* Asks for a setting of the connection. A refusal, as by a server that loads, breaks the link. */
static inline void soak_link_set(struct soak_link *link, const char *request) {
    const struct reply_text reply = soak_link_ask(link, request);
    link->is_broken |= reply.bytes[0] == '-';
}

/* Asks on a connection of its own. */
static inline struct reply_text soak_ask(struct soak_address address, const char *request) {
    struct soak_link link;
    soak_link_open(&link, address);
    const struct reply_text reply = soak_link_ask(&link, request);
    soak_link_close(&link);
    return reply;
}

#endif
