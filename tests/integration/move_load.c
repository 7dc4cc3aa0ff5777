#include "tests/integration/move_load.h"

struct reply_text move_begin(const struct server *target, const char *range) {
    char command[64];
    snprintf(command, sizeof(command), "CLUSTER MIGRATION IMPORT %s", range);
    const struct reply_text id = node_ask(target, command);
    ck_assert_msg(id.length == 40, "%s: %s", command, id.bytes);
    return id;
}

struct reply_text move_expect_end(const struct server *node, const struct reply_text *id,
                                  const char *state) {
    char command[96];
    char part[32];
    struct reply_text status = {.length = 0};
    snprintf(command, sizeof(command), "CLUSTER MIGRATION STATUS ID %.40s", id->bytes);
    snprintf(part, sizeof(part), "state %s ", state);
    redisContext *client = server_connect(node);
    for (struct patience patience = PATIENCE;;) {
        status = client_ask(client, command);
        if (strstr(status.bytes, "end_time :") != NULL &&
            strstr(status.bytes, "end_time :-1") == NULL) {
            break;
        }
        patience_wait(&patience, "the migration does not end: %s", status.bytes);
    }
    redisFree(client);
    ck_assert_msg(strstr(status.bytes, part) != NULL, "not %s: %s", state, status.bytes);
    return status;
}

static void move_load_confirm(struct move_load *load, int field, long long value) {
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
static int move_load_write(struct move_load *load, redisContext *client) {
    for (int field = 0; !atomic_load(&load->ends); field = (field + 1) % MOVE_LOAD_FIELDS) {
        redisReply *reply = redisCommand(client, "HINCRBY %s counter:%d 1", load->key, field);
        if (reply != NULL && reply->type == REDIS_REPLY_INTEGER) {
            move_load_confirm(load, field, reply->integer);
            freeReplyObject(reply);
            usleep(500); /* pacing */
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
static void *move_load_main(void *context) {
    struct move_load *load = context;
    int port = load->ports[0];
    for (size_t turn = 1; !atomic_load(&load->ends); turn++) {
        redisContext *client = redisConnect("127.0.0.1", port);
        port = client->err == 0 ? move_load_write(load, client) : 0;
        port = port != 0 ? port : load->ports[turn % load->ports_count];
        redisFree(client);
        server_sleep_ms(5); /* pacing */
    }
    return NULL;
}

void move_load_await(struct move_load *load) {
    const long long wanted = atomic_load(&load->answers) + MOVE_LOAD_FIELDS;
    eventually_int(atomic_load(&load->answers), >=, wanted);
}

void move_load_begin(struct move_load *load, const struct server *nodes, size_t count,
                     const char *key) {
    *load = (struct move_load){.ports_count = count, .key = key};
    for (size_t i = 0; i < count; i++) {
        load->ports[i] = nodes[i].port;
    }
    signal(SIGPIPE, SIG_IGN);
    ck_assert_int_eq(pthread_create(&load->thread, NULL, move_load_main, load), 0);
    move_load_await(load);
}

void move_load_end(struct move_load *load) {
    move_load_await(load);
    atomic_store(&load->ends, true);
    pthread_join(load->thread, NULL);
    ck_assert_str_eq(load->fault, "");
}
