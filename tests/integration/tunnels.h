/* For tests of forwarding: commands as formatted text, and one end of a link that the test plays
 * by hand.
 *
 *     redisContext *link = link_dial(&owner);             the test is a front
 *     frame_send(link, MUX_OPEN, 0, "");
 *
 *     struct false_owner owner = false_owner_begin(&node, &front);    the test is an owner
 *     redisContext *link = false_owner_accept(&owner, "+OK\r\n");
 *     uint32_t tunnel = frames_expect_text(link, "GET");
 */
#ifndef TARN_TESTS_INTEGRATION_TUNNELS_H
#define TARN_TESTS_INTEGRATION_TUNNELS_H

#include "base/bytes.h"
#include "core/forwarding/mux.h"
#include "tests/integration/faces.h"
#include "tests/integration/replicas.h"

#define FRAME_LENGTH_BITS 24
/* A script as the argument of an inline command, and its SHA-1. */
#define INCREMENT "\"return redis.call('incr', KEYS[1])\""
#define INCREMENT_SHA "2bab3b661081db58bd2341920e0ba7cf5dc77b25"

/* Formats a command, or an expected reply. */
__attribute__((format(printf, 1, 2))) static inline struct reply_text text_of(const char *format,
                                                                              ...) {
    struct reply_text text;
    va_list arguments;
    va_start(arguments, format);
    text.length = (size_t)vsnprintf(text.bytes, sizeof(text.bytes), format, arguments);
    va_end(arguments);
    return text;
}

/* Adds options with which a busy machine costs no node its lease, and no request its patience. */
static inline struct reply_text patient_options(const char *option) {
    return text_of("%s --cluster-node-timeout 20000 --cluster-forward-timeout %d", option,
                   SERVER_PATIENCE_SECONDS * 1000);
}

/* Sends these bytes in one write. */
static inline void send_all(const redisContext *client, const void *bytes, size_t length) {
    ck_assert_int_eq(send(client->fd, bytes, length, MSG_NOSIGNAL), (ssize_t)length);
}

/* Sends inline commands, each with "\n" behind it, in one write. */
static inline void pipeline_send(const redisContext *client, const char *commands) {
    send_all(client, commands, strlen(commands));
}

/* Sends a pipeline, and expects its replies with a blank between them. */
static inline void pipeline_expect(redisContext *client, const char *commands, const char *wanted) {
    struct reply_text got = {.length = 0};
    pipeline_send(client, commands);
    for (const char *at = commands; (at = strchr(at, '\n')) != NULL; at++) {
        reply_text_append(&got, " ", got.length == 0 ? 0 : 1);
        client_read_into(client, &got);
    }
    ck_assert_msg(strcmp(got.bytes, wanted) == 0, "%sgot '%s', not '%s'", commands, got.bytes,
                  wanted);
}

/* Expects a part in the next reply. */
static inline void expect_next_part(redisContext *client, const char *part) {
    const struct reply_text got = client_read(client);
    ck_assert_msg(strstr(got.bytes, part) != NULL, "got '%s', without '%s'", got.bytes, part);
}

/* Runs a command at the node's cluster port, where the command concerns only that node. */
static inline void node_do(const struct server *node, const char *command) {
    const struct reply_text got = node_ask(node, command);
    ck_assert_msg(got.bytes[0] != '-', "port %d, %s: %s", node->port, command, got.bytes);
}

/* Waits until so many clients are blocked at the node. */
static inline void node_expect_blocked(const struct server *node, int count) {
    node_expect_soon(node, text_of("blocked_clients:%d\r\n", count).bytes, "INFO clients");
}

/* ---- frames ---- */

/* Sends one frame of a link. */
static inline void frame_send(const redisContext *link, uint32_t kind, uint32_t tunnel,
                              const char *text) {
    char frame[MUX_HEADER_BYTES + SERVER_REPLY_TEXT_BYTES];
    const int length = snprintf(frame + MUX_HEADER_BYTES, SERVER_REPLY_TEXT_BYTES, "%s", text);
    bytes_store_u32(frame, tunnel);
    bytes_store_u32(frame + sizeof(tunnel), (uint32_t)length | kind << FRAME_LENGTH_BITS);
    send_all(link, frame, MUX_HEADER_BYTES + (size_t)length);
}

/* Reads one frame, and appends its bytes to the text, with a dot for a zero. Answers a ping.
 * Returns the frame's kind. */
static inline enum mux_frame frame_read(const redisContext *link, uint32_t *tunnel,
                                        struct reply_text *text) {
    char bytes[SERVER_REPLY_TEXT_BYTES];
    client_receive(link, bytes, MUX_HEADER_BYTES);
    *tunnel = bytes_load_u32(bytes);
    const uint32_t rest = bytes_load_u32(bytes + sizeof(*tunnel));
    const size_t length = rest & ((1U << FRAME_LENGTH_BITS) - 1);
    ck_assert_uint_lt(length, sizeof(bytes));
    client_receive(link, bytes, length);
    for (size_t i = 0; i < length; i++) {
        reply_text_append(text, bytes[i] == '\0' ? "." : &bytes[i], 1);
    }
    if (rest >> FRAME_LENGTH_BITS == MUX_PING) {
        frame_send(link, MUX_PONG, 0, "");
    }
    return (enum mux_frame)(rest >> FRAME_LENGTH_BITS);
}

/* Reads frames into the text until the text has the part. Returns the last frame's tunnel. */
static inline uint32_t frames_read_until(const redisContext *link, const char *part,
                                         struct reply_text *text) {
    uint32_t tunnel = 0;
    *text = (struct reply_text){.length = 0};
    while (strstr(text->bytes, part) == NULL) {
        frame_read(link, &tunnel, text);
    }
    return tunnel;
}

/* As frames_read_until(), for a caller that needs no text. */
static inline uint32_t frames_expect_text(const redisContext *link, const char *part) {
    struct reply_text text;
    return frames_read_until(link, part, &text);
}

/* Opens a link to a node that needs no login. */
static inline redisContext *link_dial(const struct server *owner) {
    redisContext *link = server_connect(owner);
    EXPECT(link, "+OK", "REPLCONF tarn-forward 1");
    return link;
}

/* ---- the test as an owner ---- */

struct false_owner {
    int listener;
    int port;
};

/* Lets the node announce a port at which the test listens, and waits until the front knows that
 * port. The front then dials the test for the node's keys. */
static inline struct false_owner false_owner_begin(const struct server *node,
                                                   const struct server *front) {
    const struct false_owner owner = {.listener = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0),
                                      .port = server_free_port()};
    const struct sockaddr_in address = {.sin_family = AF_INET,
                                        .sin_port = htons((uint16_t)owner.port),
                                        .sin_addr = {.s_addr = htonl(INADDR_LOOPBACK)}};
    ck_assert_int_eq(bind(owner.listener, (const struct sockaddr *)&address, sizeof(address)), 0);
    ck_assert_int_eq(listen(owner.listener, SOMAXCONN), 0);
    node_do(node, text_of("CONFIG SET cluster-announce-bus-port %d cluster-announce-port %d",
                          node->port + SERVER_BUS_DISTANCE, owner.port)
                      .bytes);
    node_expect_soon(front, text_of(":%d@", owner.port).bytes, "CLUSTER NODES");
    return owner;
}

/* Accepts the front's next link, and gives this answer to its greeting. */
static inline redisContext *false_owner_accept(const struct false_owner *owner,
                                               const char *answer) {
    struct pollfd ready = {.fd = owner->listener, .events = POLLIN};
    ck_assert_msg(poll(&ready, 1, SERVER_PATIENCE_SECONDS * 1000) == 1, "the front does not dial");
    redisContext *link = redisConnectFd(accept(owner->listener, NULL, NULL));
    redisSetTimeout(link, (struct timeval){.tv_sec = SERVER_PATIENCE_SECONDS});
    EXPECT_NEXT(link, "[REPLCONF tarn-forward 1]");
    pipeline_send(link, answer);
    return link;
}

#endif
