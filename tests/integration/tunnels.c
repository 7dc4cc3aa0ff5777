#include "tests/integration/tunnels.h"

struct reply_text patient_options(const char *option) {
    return text_of("%s --cluster-node-timeout 20000 --cluster-forward-timeout %d", option,
                   SERVER_PATIENCE_SECONDS * 1000);
}

void send_all(const redisContext *client, const void *bytes, size_t length) {
    ck_assert_int_eq(send(client->fd, bytes, length, MSG_NOSIGNAL), (ssize_t)length);
}

void pipeline_send(const redisContext *client, const char *commands) {
    send_all(client, commands, strlen(commands));
}

void pipeline_expect(redisContext *client, const char *commands, const char *wanted) {
    struct reply_text got = {.length = 0};
    pipeline_send(client, commands);
    for (const char *at = commands; (at = strchr(at, '\n')) != NULL; at++) {
        reply_text_append(&got, " ", got.length == 0 ? 0 : 1);
        client_read_into(client, &got);
    }
    ck_assert_msg(strcmp(got.bytes, wanted) == 0, "%sgot '%s', not '%s'", commands, got.bytes,
                  wanted);
}

void expect_next_part(redisContext *client, const char *part) {
    const struct reply_text got = client_read(client);
    ck_assert_msg(strstr(got.bytes, part) != NULL, "got '%s', without '%s'", got.bytes, part);
}

void node_do(const struct server *node, const char *command) {
    const struct reply_text got = node_ask(node, command);
    ck_assert_msg(got.bytes[0] != '-', "port %d, %s: %s", node->port, command, got.bytes);
}

void node_expect_blocked(const struct server *node, int count) {
    node_expect_soon(node, text_of("blocked_clients:%d\r\n", count).bytes, "INFO clients");
}

void frame_send(const redisContext *link, uint32_t kind, uint32_t tunnel, const char *text) {
    char frame[MUX_HEADER_BYTES + SERVER_REPLY_TEXT_BYTES];
    const int length = snprintf(frame + MUX_HEADER_BYTES, SERVER_REPLY_TEXT_BYTES, "%s", text);
    bytes_store_u32(frame, tunnel);
    bytes_store_u32(frame + sizeof(tunnel), (uint32_t)length | kind << FRAME_LENGTH_BITS);
    send_all(link, frame, MUX_HEADER_BYTES + (size_t)length);
}

enum mux_frame frame_read(const redisContext *link, uint32_t *tunnel, struct reply_text *text) {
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

uint32_t frames_read_until(const redisContext *link, const char *part, struct reply_text *text) {
    uint32_t tunnel = 0;
    *text = (struct reply_text){.length = 0};
    while (strstr(text->bytes, part) == NULL) {
        frame_read(link, &tunnel, text);
    }
    return tunnel;
}

uint32_t frames_expect_text(const redisContext *link, const char *part) {
    struct reply_text text;
    return frames_read_until(link, part, &text);
}

redisContext *link_dial(const struct server *owner) {
    redisContext *link = server_connect(owner);
    /* The owner serves a member in another Raft group, so its own ID will do as the origin. */
    const struct reply_text request = text_of("REPLCONF tarn-forward 1 capa tarn-origin-%s%040d1",
                                              client_ask(link, "CLUSTER MYID").bytes, 0);
    ck_assert_str_eq(client_ask(link, request.bytes).bytes, "+OK");
    return link;
}

struct false_owner false_owner_begin(const struct server *node, const struct server *front) {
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

redisContext *false_owner_accept(const struct false_owner *owner, const char *answer) {
    struct pollfd ready = {.fd = owner->listener, .events = POLLIN};
    ck_assert_msg(poll(&ready, 1, SERVER_PATIENCE_SECONDS * 1000) == 1, "the front does not dial");
    redisContext *link = redisConnectFd(accept(owner->listener, NULL, NULL));
    redisSetTimeout(link, (struct timeval){.tv_sec = SERVER_PATIENCE_SECONDS});
    expect_next_part(link, "[REPLCONF tarn-forward 1 capa tarn-origin-");
    pipeline_send(link, answer);
    return link;
}

struct reply_text text_of(const char *format, ...) {
    struct reply_text text;
    va_list arguments;
    va_start(arguments, format);
    text.length = (size_t)vsnprintf(text.bytes, sizeof(text.bytes), format, arguments);
    va_end(arguments);
    return text;
}
