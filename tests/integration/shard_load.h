/* Clients that run transactions over shards at the standalone ports, and notice each one that is
 * split, lost, run twice or out of order. A client that is closed goes on at any node.
 *
 *   transfers   between accounts, whose sum every reader must find unchanged
 *   elements    that LMOVE carries between lists. Every reader must find each element once
 *   appends     to several lists in one MULTI. The lists must show one serial order in the end,
 *               which agrees with the replies and with real time
 *
 *     struct shard_load *load = shard_load_begin(nodes, 6, seed);
 *     ... a fault ...; shard_load_await(load);
 *     shard_load_end(load);
 *
 * Each key has one of six hash tags. The slots of the first three tags must stay on three shards.
 * So each append writes several shards, and no failover may lose it.
 */
#ifndef TARN_TESTS_INTEGRATION_SHARD_LOAD_H
#define TARN_TESTS_INTEGRATION_SHARD_LOAD_H

#include "tests/integration/tunnels.h"

#include <limits.h>
#include <pthread.h>
#include <stdatomic.h>

#define LOAD_TAGS "bcafgd"
#define LOAD_TAGS_COUNT 6
#define LOAD_FIXED_TAGS 3
#define LOAD_ACCOUNTS "{b}account {c}account {a}account {f}account {g}account {d}account"
#define LOAD_BALANCE 1000
#define LOAD_ELEMENTS 24
#define LOAD_CLIENTS 9
#define LOAD_ROUNDS_AWAITED 3

/* One MULTI that appends its number to some lists. */
struct append {
    enum { APPEND_UNKNOWN, APPEND_DONE, APPEND_REFUSED } outcome;
    unsigned lists;                     /* bits, by tag */
    long long lengths[LOAD_TAGS_COUNT]; /* as answered */
    long began;                         /* by shard_load.clock */
    long ended;
    bool is_ordered; /* the check has found its place */
};

struct load_client {
    struct shard_load *load;
    pthread_t thread;
    size_t number;
    unsigned seed;
    redisContext *context;
    atomic_int rounds; /* that have succeeded */
    struct append *appends;
    size_t appends_count;
    size_t first_open; /* of the check: no earlier append is done and still without a place */
};

struct shard_load {
    struct server faces[NODES_MAX];
    size_t faces_count;
    atomic_long clock;
    atomic_bool ends;
    struct load_client clients[LOAD_CLIENTS];
};

/* ---- requests ---- */

/* A random number below the limit. */
static inline unsigned load_draw(struct load_client *client, unsigned limit) {
    return (unsigned)rand_r(&client->seed) % limit;
}

/* Draws two different tags. */
static inline void load_draw_pair(struct load_client *client, char tags[2]) {
    const unsigned first = load_draw(client, LOAD_TAGS_COUNT);
    tags[0] = LOAD_TAGS[first];
    tags[1] = LOAD_TAGS[(first + 1 + load_draw(client, LOAD_TAGS_COUNT - 1)) % LOAD_TAGS_COUNT];
}

/* Whether the reply is the error of a primary that was demoted while the reply waited for its
 * replicas. As after a closed connection, the request may or may not have taken effect. */
static inline bool load_is_in_doubt(const redisReply *reply) {
    return reply->type == REDIS_REPLY_ERROR && strstr(reply->str, "NOQUORUM") != nullptr;
}

/* Reads the replies to so many requests, and returns the last one. NULL: the client was closed.
 * Only an outage may cause an error. */
static inline redisReply *load_read(struct load_client *client, size_t count) {
    redisReply *reply = NULL;
    for (size_t i = 0; i < count; i++) {
        freeReplyObject(reply);
        if (redisGetReply(client->context, (void **)&reply) != REDIS_OK) {
            ck_assert_msg(client->context->err != REDIS_ERR_IO || errno != EAGAIN,
                          "client %zu gets no reply", client->number);
            return NULL;
        }
        ck_assert_msg(reply->type != REDIS_REPLY_ERROR || strstr(reply->str, "CLUSTERDOWN") ||
                          strstr(reply->str, "PINNED") || strstr(reply->str, "LOADING") ||
                          strstr(reply->str, "previous errors") || load_is_in_doubt(reply),
                      "client %zu: %s", client->number, reply->str);
    }
    return reply;
}

/* Frees the reply. Returns whether the reply has this type. */
static inline bool load_has_type(redisReply *reply, int type) {
    const bool has_type = reply != NULL && reply->type == type;
    freeReplyObject(reply);
    return has_type;
}

/* ---- accounts ---- */

/* Moves an amount between two accounts. */
static inline bool load_transfer(struct load_client *client) {
    char tags[2];
    const unsigned amount = 1 + load_draw(client, LOAD_BALANCE);
    load_draw_pair(client, tags);
    redisAppendCommand(client->context, "MULTI");
    redisAppendCommand(client->context, "DECRBY {%b}account %u", &tags[0], (size_t)1, amount);
    redisAppendCommand(client->context, "INCRBY {%b}account %u", &tags[1], (size_t)1, amount);
    redisAppendCommand(client->context, "EXEC");
    return load_has_type(load_read(client, 4), REDIS_REPLY_ARRAY);
}

/* Exchanges the balances of two accounts under WATCH. A change that EXEC misses spoils the sum. */
static inline bool load_exchange(struct load_client *client) {
    char tags[2];
    load_draw_pair(client, tags);
    const struct reply_text keys = text_of("{%c}account {%c}account", tags[0], tags[1]);
    redisAppendCommand(client->context, "UNWATCH");
    redisAppendCommand(client->context, text_of("WATCH %s", keys.bytes).bytes);
    if (!load_has_type(load_read(client, 2), REDIS_REPLY_STATUS)) {
        return false;
    }
    redisAppendCommand(client->context, text_of("MGET %s", keys.bytes).bytes);
    redisReply *balances = load_read(client, 1);
    if (balances != NULL && balances->type == REDIS_REPLY_ARRAY) {
        redisAppendCommand(client->context, "MULTI");
        redisAppendCommand(client->context, "MSET {%b}account %s {%b}account %s", &tags[0],
                           (size_t)1, balances->element[1]->str, &tags[1], (size_t)1,
                           balances->element[0]->str);
        redisAppendCommand(client->context, "EXEC");
        freeReplyObject(load_read(client, 3));
    }
    return load_has_type(balances, REDIS_REPLY_ARRAY);
}

/* Reads all accounts, and checks their sum. */
static inline bool load_check_sum(struct load_client *client) {
    redisAppendCommand(client->context, "MGET " LOAD_ACCOUNTS);
    redisReply *reply = load_read(client, 1);
    if (reply != NULL && reply->type == REDIS_REPLY_ARRAY) {
        long long sum = 0;
        for (size_t i = 0; i < reply->elements; i++) {
            ck_assert_msg(reply->element[i]->str != NULL, "account %c is gone", LOAD_TAGS[i]);
            sum += strtoll(reply->element[i]->str, NULL, 10);
        }
        ck_assert_int_eq(sum, (long long)LOAD_TAGS_COUNT * LOAD_BALANCE);
    }
    return load_has_type(reply, REDIS_REPLY_ARRAY);
}

/* ---- elements ---- */

/* Carries an element from one list to another. */
static inline bool load_carry(struct load_client *client) {
    char tags[2];
    load_draw_pair(client, tags);
    redisAppendCommand(client->context,
                       load_draw(client, 2) == 0 ? "LMOVE {%b}ring {%b}ring LEFT RIGHT"
                                                 : "BLMOVE {%b}ring {%b}ring RIGHT LEFT 0.02",
                       &tags[0], (size_t)1, &tags[1], (size_t)1);
    return load_has_type(load_read(client, 1), REDIS_REPLY_STRING);
}

/* Reads the lists of this name in one MULTI. Returns the reply of EXEC, or NULL. */
static inline redisReply *load_read_lists(struct load_client *client, const char *name) {
    redisAppendCommand(client->context, "MULTI");
    for (size_t i = 0; i < LOAD_TAGS_COUNT; i++) {
        redisAppendCommand(client->context, "LRANGE {%b}%s 0 -1", &LOAD_TAGS[i], (size_t)1, name);
    }
    redisAppendCommand(client->context, "EXEC");
    return load_read(client, LOAD_TAGS_COUNT + 2);
}

/* Reads all lists, and checks that each element is there once. */
static inline bool load_check_elements(struct load_client *client) {
    redisReply *reply = load_read_lists(client, "ring");
    if (reply != NULL && reply->type == REDIS_REPLY_ARRAY) {
        int counts[LOAD_ELEMENTS] = {0};
        for (size_t i = 0; i < reply->elements; i++) {
            for (size_t j = 0; j < reply->element[i]->elements; j++) {
                counts[strtoul(reply->element[i]->element[j]->str, NULL, 10) % LOAD_ELEMENTS]++;
            }
        }
        for (int i = 0; i < LOAD_ELEMENTS; i++) {
            ck_assert_msg(counts[i] == 1, "element %d is there %d times", i, counts[i]);
        }
    }
    return load_has_type(reply, REDIS_REPLY_ARRAY);
}

/* ---- appends ---- */

/* Appends a new number to two or three of the lists that stay, and to any of the others. */
static inline bool load_append(struct load_client *client) {
    const size_t number = client->appends_count * LOAD_CLIENTS + client->number;
    void *grown = realloc(client->appends, ++client->appends_count * sizeof(struct append));
    if (grown == NULL) {
        abort();
    }
    client->appends = grown;
    struct append *append = &client->appends[client->appends_count - 1];
    const unsigned fixed = (1U << LOAD_FIXED_TAGS) - 1;
    *append = (struct append){
        .lists = (load_draw(client, 1U << LOAD_TAGS_COUNT) & ~fixed) |
                 (fixed & ~(1U << load_draw(client, LOAD_FIXED_TAGS + 1))),
        .began = atomic_fetch_add(&client->load->clock, 1),
    };
    redisAppendCommand(client->context, "MULTI");
    for (size_t i = 0; i < LOAD_TAGS_COUNT; i++) {
        if ((append->lists >> i & 1) != 0) {
            redisAppendCommand(client->context, "RPUSH {%b}history %lu", &LOAD_TAGS[i], (size_t)1,
                               (unsigned long)number);
        }
    }
    redisAppendCommand(client->context, "EXEC");
    redisReply *reply = load_read(client, (size_t)__builtin_popcount(append->lists) + 2);
    append->ended = atomic_fetch_add(&client->load->clock, 1);
    if (reply != NULL && !load_is_in_doubt(reply)) {
        append->outcome = reply->type == REDIS_REPLY_ARRAY ? APPEND_DONE : APPEND_REFUSED;
    }
    for (size_t i = 0, next = 0; append->outcome == APPEND_DONE && i < LOAD_TAGS_COUNT; i++) {
        append->lengths[i] = (append->lists >> i & 1) != 0 ? reply->element[next++]->integer : 0;
    }
    return load_has_type(reply, REDIS_REPLY_ARRAY);
}

/* The earliest end of an append that was answered, and that has no place yet; or LONG_MAX. */
static inline long load_first_open_end(struct shard_load *load) {
    long first = LONG_MAX;
    for (struct load_client *client = load->clients; client < load->clients + LOAD_CLIENTS;
         client++) {
        for (; client->first_open < client->appends_count; client->first_open++) {
            const struct append *append = &client->appends[client->first_open];
            if (append->outcome == APPEND_DONE && !append->is_ordered) {
                first = append->ended < first ? append->ended : first;
                break;
            }
        }
    }
    return first;
}

/* The append at this place of a list, or NULL behind the list's end. */
static inline struct append *load_append_at(struct shard_load *load, const redisReply *list,
                                            size_t place) {
    if (place == list->elements) {
        return NULL;
    }
    const size_t number = strtoul(list->element[place]->str, NULL, 10);
    struct load_client *client = &load->clients[number % LOAD_CLIENTS];
    ck_assert_uint_lt(number / LOAD_CLIENTS, client->appends_count);
    return &client->appends[number / LOAD_CLIENTS];
}

/* Gives the next place in the serial order to an append that is first in all of its lists, and that
 * no other append precedes in real time. `places` has the first open place of each list. False:
 * there is no such append. */
static inline bool load_order_next(struct shard_load *load, const redisReply *lists,
                                   size_t places[LOAD_TAGS_COUNT]) {
    for (size_t i = 0; i < LOAD_TAGS_COUNT; i++) {
        struct append *append = load_append_at(load, lists->element[i], places[i]);
        unsigned leads = 0;
        for (size_t j = 0; append != NULL && j < LOAD_TAGS_COUNT; j++) {
            leads |= (unsigned)(load_append_at(load, lists->element[j], places[j]) == append) << j;
        }
        if (append == NULL || leads != append->lists || load_first_open_end(load) < append->began) {
            continue;
        }
        ck_assert_msg(!append->is_ordered, "an append has run twice");
        ck_assert_msg(append->outcome != APPEND_REFUSED, "an append has run despite its error");
        append->is_ordered = true;
        for (size_t j = 0; j < LOAD_TAGS_COUNT; j++) {
            if ((leads >> j & 1) != 0) {
                places[j]++;
                ck_assert_msg(append->outcome != APPEND_DONE ||
                                  append->lengths[j] == (long long)places[j],
                              "the append at %zu of list %c was answered with %lld", places[j],
                              LOAD_TAGS[j], append->lengths[j]);
            }
        }
        return true;
    }
    return false;
}

/* Checks that the lists show one serial order of whole appends, with all that were answered. */
static inline bool load_check_history(struct load_client *client) {
    redisReply *lists = load_read_lists(client, "history");
    if (lists != NULL && lists->type == REDIS_REPLY_ARRAY) {
        size_t places[LOAD_TAGS_COUNT] = {0};
        while (load_order_next(client->load, lists, places)) {
        }
        for (size_t i = 0; i < LOAD_TAGS_COUNT; i++) {
            ck_assert_msg(places[i] == lists->element[i]->elements,
                          "no serial order goes on at place %zu of list %c", places[i],
                          LOAD_TAGS[i]);
        }
        ck_assert_msg(load_first_open_end(client->load) == LONG_MAX, "an append is lost");
    }
    return load_has_type(lists, REDIS_REPLY_ARRAY);
}

/* ---- clients ---- */

/* Runs one round of a job. A client without a connection first dials any node. Returns whether the
 * round has succeeded. */
static inline bool load_run(struct load_client *client, bool (*job)(struct load_client *client)) {
    const struct shard_load *load = client->load;
    if (client->context == NULL || client->context->err != 0) {
        redisFree(client->context);
        client->context =
            server_try_connect(&load->faces[load_draw(client, (unsigned)load->faces_count)]);
    }
    return client->context->err == 0 && job(client);
}

/* The thread of a client. */
static inline void *load_client_main(void *context) {
    static bool (*const jobs[LOAD_CLIENTS])(struct load_client * client) = {
        load_transfer,       load_exchange, load_check_sum, load_carry,  load_carry,
        load_check_elements, load_append,   load_append,    load_append,
    };
    struct load_client *client = context;
    while (!atomic_load(&client->load->ends)) {
        atomic_fetch_add(&client->rounds, load_run(client, jobs[client->number]));
        server_sleep_ms(1); /* pacing */
    }
    return NULL;
}

/* Fills the accounts and the lists, and starts the clients, at one node after the other. */
static inline struct shard_load *shard_load_begin(const struct server *nodes, size_t count,
                                                  unsigned seed) {
    struct shard_load *load = calloc(1, sizeof(*load));
    redisContext *filler = standalone_connect(&nodes[0]);
    signal(SIGPIPE, SIG_IGN);
    EXPECT(filler, "+OK", "MULTI");
    for (int i = 0; i < LOAD_ELEMENTS; i++) {
        const char tag = LOAD_TAGS[i % LOAD_TAGS_COUNT];
        pipeline_expect(
            filler,
            text_of("SET {%c}account %d\nRPUSH {%c}ring %d\n", tag, LOAD_BALANCE, tag, i).bytes,
            "+QUEUED +QUEUED");
    }
    EXPECT_PART(filler, "[+OK :1", "EXEC");
    redisFree(filler);
    for (; load->faces_count < count; load->faces_count++) {
        load->faces[load->faces_count] = standalone_of(&nodes[load->faces_count]);
    }
    for (size_t i = 0; i < LOAD_CLIENTS; i++) {
        struct load_client *client = &load->clients[i];
        client->load = load;
        client->number = i;
        client->seed = seed * LOAD_CLIENTS + (unsigned)i;
        client->context = server_connect(&load->faces[i % count]);
        ck_assert_int_eq(pthread_create(&client->thread, NULL, load_client_main, client), 0);
    }
    return load;
}

/* Waits until each client has succeeded a few more times. */
static inline void shard_load_await(struct shard_load *load) {
    int wanted[LOAD_CLIENTS];
    for (size_t i = 0; i < LOAD_CLIENTS; i++) {
        wanted[i] = atomic_load(&load->clients[i].rounds) + LOAD_ROUNDS_AWAITED;
    }
    for (size_t i = 0; i < LOAD_CLIENTS; i++) {
        eventually_msg(atomic_load(&load->clients[i].rounds) >= wanted[i],
                       "client %zu stands still", i);
    }
}

/* Ends the clients, checks what they have left, and frees the load. */
static inline void shard_load_end(struct shard_load *load) {
    static bool (*const checks[])(struct load_client * client) = {
        load_check_sum, load_check_elements, load_check_history};
    struct load_client checker = {.load = load, .number = LOAD_CLIENTS};
    size_t outcomes[APPEND_REFUSED + 1] = {0};
    atomic_store(&load->ends, true);
    for (size_t i = 0; i < LOAD_CLIENTS; i++) {
        pthread_join(load->clients[i].thread, NULL);
        redisFree(load->clients[i].context);
    }
    for (size_t i = 0; i < UNIT_COUNT(checks); i++) {
        for (struct patience patience = PATIENCE_WITH(.interval_ms = 100);
             !load_run(&checker, checks[i]);) {
            patience_wait(&patience, "the keys cannot be read");
        }
    }
    redisFree(checker.context);
    for (size_t i = 0; i < LOAD_CLIENTS; i++) {
        for (size_t j = 0; j < load->clients[i].appends_count; j++) {
            outcomes[load->clients[i].appends[j].outcome]++;
        }
        free(load->clients[i].appends);
    }
    printf("# appends: %zu answered, %zu refused, %zu without a reply\n", outcomes[APPEND_DONE],
           outcomes[APPEND_REFUSED], outcomes[APPEND_UNKNOWN]);
    free(load);
}

#endif
