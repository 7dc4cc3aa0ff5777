/* For tests of atomic moves: beginning a move, and a client that writes meanwhile and follows
 * MOVED.
 *
 *     struct move_load load;
 *     move_load_begin(&load, nodes, 2, "{t}hash");
 *     struct reply_text id = move_begin(&nodes[1], "0 16383");
 *     move_expect_end(&nodes[1], &id, "completed");
 *     move_load_end(&load);
 */
#ifndef TARN_TESTS_INTEGRATION_MOVE_LOAD_H
#define TARN_TESTS_INTEGRATION_MOVE_LOAD_H

#include "tests/integration/nodes.h"

#include <pthread.h>
#include <stdatomic.h>

/* The slot of the tag {t}. */
#define MOVE_SLOT "15891"
#define MOVE_LOAD_FIELDS 64

/* Asks the target for these slots: "FIRST LAST". Returns the move's id.
 * The source of the last move may learn of that move's end later than the test. */
static inline struct reply_text move_begin(const struct server *target, const char *range) {
    char command[64];
    snprintf(command, sizeof(command), "CLUSTER MIGRATION IMPORT %s", range);
    struct reply_text id = node_ask(target, command);
    for (int i = 0;
         i < SERVER_PATIENCE_SECONDS * 100 && strstr(id.bytes, "already the owner") != NULL; i++) {
        server_sleep_ms(10);
        id = node_ask(target, command);
    }
    ck_assert_msg(id.length == 40, "%s: %s", command, id.bytes);
    return id;
}

/* Waits until the move has ended, which must be in this state. Returns what STATUS says of it. */
static inline struct reply_text move_expect_end(const struct server *node,
                                                const struct reply_text *id, const char *state) {
    char command[96];
    char part[32];
    struct reply_text status = {.length = 0};
    snprintf(command, sizeof(command), "CLUSTER MIGRATION STATUS ID %.40s", id->bytes);
    snprintf(part, sizeof(part), "state %s ", state);
    redisContext *client = server_connect(node);
    for (int i = 0; i < SERVER_PATIENCE_SECONDS * 100; i++) {
        status = client_ask(client, command);
        if (strstr(status.bytes, "end_time :") != NULL &&
            strstr(status.bytes, "end_time :-1") == NULL) {
            break;
        }
        server_sleep_ms(10);
    }
    redisFree(client);
    ck_assert_msg(strstr(status.bytes, part) != NULL, "not %s: %s", state, status.bytes);
    return status;
}

/* Increments fields of one hash in turn. */
struct move_load {
    int ports[NODES_MAX];
    size_t ports_count;
    const char *key;
    pthread_t thread;
    atomic_bool ends;
    atomic_llong answers;                  /* writes that were acknowledged */
    long long confirmed[MOVE_LOAD_FIELDS]; /* the last acknowledged value of each field */
    long long unknown[MOVE_LOAD_FIELDS];   /* later writes that got no such answer */
    long long errors;                      /* answers but a number or MOVED, and lost connections */
    char fault[128];                       /* the first value that does not follow, or "" */
};

static inline void move_load_confirm(struct move_load *load, int field, long long value) {
    const long long least = load->confirmed[field] + 1;
    if ((value < least || value > least + load->unknown[field]) && load->fault[0] == '\0') {
        snprintf(load->fault, sizeof(load->fault), "field %d is %lld after %lld", field, value,
                 least - 1);
    }
    load->confirmed[field] = value;
    load->unknown[field] = 0;
    atomic_fetch_add(&load->answers, 1);
}

/* Writes until the node fails or refuses. Returns the port that MOVED names, or 0. */
static inline int move_load_write(struct move_load *load, redisContext *client) {
    for (int field = 0; !atomic_load(&load->ends); field = (field + 1) % MOVE_LOAD_FIELDS) {
        redisReply *reply = redisCommand(client, "HINCRBY %s counter:%d 1", load->key, field);
        if (reply != NULL && reply->type == REDIS_REPLY_INTEGER) {
            move_load_confirm(load, field, reply->integer);
            freeReplyObject(reply);
            usleep(500);
            continue;
        }
        const bool is_moved = reply != NULL && strncmp(reply->str, "MOVED ", 6) == 0;
        const int port = is_moved ? (int)strtol(strrchr(reply->str, ':') + 1, NULL, 10) : 0;
        load->unknown[field] += !is_moved;
        load->errors += !is_moved;
        freeReplyObject(reply);
        return port;
    }
    return 0;
}

/* A write to a frozen node is answered, or fails, when that node goes on. */
static inline void *move_load_main(void *context) {
    struct move_load *load = context;
    int port = load->ports[0];
    for (size_t turn = 1; !atomic_load(&load->ends); turn++) {
        redisContext *client = redisConnect("127.0.0.1", port);
        port = client->err == 0 ? move_load_write(load, client) : 0;
        port = port != 0 ? port : load->ports[turn % load->ports_count];
        redisFree(client);
        server_sleep_ms(5);
    }
    return NULL;
}

/* Returns once some more writes have been acknowledged. */
static inline void move_load_await(struct move_load *load) {
    const long long wanted = atomic_load(&load->answers) + MOVE_LOAD_FIELDS;
    for (int i = 0; atomic_load(&load->answers) < wanted; i++) {
        ck_assert_int_lt(i, SERVER_PATIENCE_SECONDS * 100);
        server_sleep_ms(10);
    }
}

static inline void move_load_begin(struct move_load *load, const struct server *nodes, size_t count,
                                   const char *key) {
    *load = (struct move_load){.ports_count = count, .key = key};
    for (size_t i = 0; i < count; i++) {
        load->ports[i] = nodes[i].port;
    }
    signal(SIGPIPE, SIG_IGN);
    ck_assert_int_eq(pthread_create(&load->thread, NULL, move_load_main, load), 0);
    move_load_await(load);
}

/* Each field is written once more first, which shows whether it has kept its value. */
static inline void move_load_end(struct move_load *load) {
    move_load_await(load);
    atomic_store(&load->ends, true);
    pthread_join(load->thread, NULL);
    ck_assert_str_eq(load->fault, "");
}

#endif
