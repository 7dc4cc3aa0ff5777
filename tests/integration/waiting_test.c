/* Commands that wait for keys, on real servers: crashes, replicas, slots that move. The server is
 * one with commands for that, see queue_commands.h. */
#include "tests/integration/nodes.h"
#include "tests/integration/replicas.h"
#include "tests/integration/test_servers.h"

#include <pthread.h>
#include <stdatomic.h>

#define UNBLOCKED                                                                                  \
    "-UNBLOCKED force unblock from blocking operation, instance state changed (master -> "         \
    "replica?)"

static redisContext *connect_and_say(const struct server *server, const char *command) {
    redisContext *client = server_connect(server);
    client_send(client, command);
    return client;
}

/* ---- one server ---- */

START_TEST(who_waits_is_seen_and_killed_and_ends_with_the_server) {
    struct server server = server_start(server_worker_options[_i], NULL);
    redisContext *client = server_connect(&server);
    redisContext *first = connect_and_say(&server, "TAKE a b c 0");
    expect_waiting(client, 1);
    redisContext *second = connect_and_say(&server, "TAKE a b c 1000");
    expect_waiting(client, 2);
    ck_assert_int_eq(info(client, "clients_in_timeout_table"), 1);
    ck_assert_int_eq(info(client, "total_blocking_keys"), 3);
    ck_assert_int_eq(info(client, "total_blocking_keys_on_nokey"), 0);
    EXPECT_PART(client, "flags=b db=0 sub=0 psub=0 ssub=0 multi=-1 watch=0 qbuf=0", "CLIENT LIST");
    EXPECT_PART(client, "cmd=take", "CLIENT LIST");
    EXPECT(client, ":2", "CLIENT KILL TYPE NORMAL");
    expect_closed(first);
    expect_closed(second);
    expect_waiting(client, 0);
    expect_info(client, "total_blocking_keys", 0); /* Each worker hears of it by a message. */
    EXPECT(client, "+OK", "MSET a 1, b 2, c 3,");
    redisContext *last = connect_and_say(&server, "FOLLOW a 0");
    expect_waiting(client, 1);
    ck_assert_int_eq(info(client, "total_blocking_keys_on_nokey"), 1);
    server_stop(&server);
    redisFree(client);
    redisFree(first);
    redisFree(second);
    redisFree(last);
}
END_TEST

/* ---- a queue whose server is killed ---- */

#define TAKERS 6
#define WRITERS 3
#define KILLS 4
#define WORDS_MAX 200000

struct queue {
    struct server server;
    atomic_int words;
    atomic_uchar written[WORDS_MAX]; /* acknowledged */
    atomic_uchar taken[WORDS_MAX];   /* heard of */
    atomic_bool is_over;
};

struct user {
    pthread_t thread;
    struct queue *queue;
    int number;
};

/* NULL: the server is away. */
static redisContext *reach(const struct queue *queue) {
    redisContext *client = redisConnect("127.0.0.1", queue->server.port);
    if (client->err != 0) {
        redisFree(client);
        server_sleep_ms(1);
        return NULL;
    }
    redisSetTimeout(client, (struct timeval){.tv_sec = SERVER_PATIENCE_SECONDS});
    return client;
}

/* A word goes from a queue to the taker's own, and from there to nobody else: as BLMOVE is used. */
static bool take_some(struct queue *queue, redisContext *client, int number) {
    redisReply *reply = redisCommand(client, "PASS q%d own%d 0.05", number % 3, number);
    bool is_there = reply != NULL && reply->type != REDIS_REPLY_ERROR;
    freeReplyObject(reply);
    reply = is_there ? redisCommand(client, "TAKE own%d own%d q%d 0.01", number, number, number % 3)
                     : NULL;
    if (reply != NULL && reply->type == REDIS_REPLY_ARRAY) {
        atomic_fetch_add(&queue->taken[atoi(reply->element[1]->str)], 1);
    }
    is_there = reply != NULL && reply->type != REDIS_REPLY_ERROR;
    freeReplyObject(reply);
    return is_there;
}

static void *taker_main(void *context) {
    const struct user *user = context;
    while (!user->queue->is_over) {
        redisContext *client = reach(user->queue);
        while (client != NULL && !user->queue->is_over &&
               take_some(user->queue, client, user->number)) {
        }
        if (client != NULL) {
            redisFree(client);
        }
    }
    return NULL;
}

static bool write_some(struct queue *queue, redisContext *client) {
    int word = atomic_fetch_add(&queue->words, 1);
    ck_assert_int_lt(word, WORDS_MAX);
    redisReply *reply = redisCommand(client, "APPEND q%d %d,", word % 3, word);
    bool is_written = reply != NULL && reply->type == REDIS_REPLY_INTEGER;
    atomic_store(&queue->written[word], is_written);
    freeReplyObject(reply);
    return is_written;
}

static void *writer_main(void *context) {
    const struct user *user = context;
    while (!user->queue->is_over) {
        redisContext *client = reach(user->queue);
        while (client != NULL && !user->queue->is_over && write_some(user->queue, client)) {
        }
        if (client != NULL) {
            redisFree(client);
        }
    }
    return NULL;
}

static void take_rest(struct queue *queue) {
    redisContext *client = server_connect(&queue->server);
    for (int i = 0; i < 3 + TAKERS; i++) {
        redisReply *reply =
            i < 3 ? redisCommand(client, "GET q%d", i) : redisCommand(client, "GET own%d", i - 3);
        ck_assert_ptr_nonnull(reply);
        for (char *at = reply->str; at != NULL && *at != '\0'; at = strchr(at, ',') + 1) {
            atomic_fetch_add(&queue->taken[atoi(at)], 1);
        }
        freeReplyObject(reply);
    }
    redisFree(client);
}

START_TEST(no_word_is_lost_or_taken_twice_when_the_server_is_killed) {
    static struct queue queue;
    struct user users[TAKERS + WRITERS];
    queue.server = server_start(server_worker_options[_i], NULL);
    for (int i = 0; i < TAKERS + WRITERS; i++) {
        users[i] = (struct user){.queue = &queue, .number = i};
        pthread_create(&users[i].thread, NULL, i < TAKERS ? taker_main : writer_main, &users[i]);
    }
    for (int i = 0; i < KILLS; i++) {
        const int begun = queue.words;
        eventually_int(queue.words, >=, begun + 1500);
        server_kill(&queue.server);
        server_restart(&queue.server, server_worker_options[_i], NULL);
    }
    queue.is_over = true;
    for (int i = 0; i < TAKERS + WRITERS; i++) {
        pthread_join(users[i].thread, NULL);
    }
    take_rest(&queue);
    int lost = 0;
    for (int i = 0; i < queue.words; i++) {
        ck_assert_msg(queue.taken[i] <= 1, "word %d was taken %d times", i, queue.taken[i]);
        lost += queue.written[i] && queue.taken[i] == 0;
    }
    /* Each taker may miss the answer to its last command when the server ends. */
    ck_assert_int_le(lost, KILLS * TAKERS);
    server_stop(&queue.server);
}
END_TEST

/* ---- several servers ---- */

START_TEST(replicas_serve_those_who_read_and_a_change_of_roles_ends_all_waits) {
    struct server servers[2];
    redisContext *clients[2];
    for (int i = 0; i < 2; i++) {
        servers[i] = server_start(server_worker_options[_i], NULL);
        clients[i] = server_connect(&servers[i]);
    }
    redisContext *taker = connect_and_say(&servers[1], "TAKE q 0");
    expect_waiting(clients[1], 1);
    follow(clients[1], servers[0].port);
    EXPECT_NEXT(taker, UNBLOCKED);
    expect_closed(taker);
    wait_for_link(clients[1], true);
    redisContext *reader = connect_and_say(&servers[1], "FOLLOW q 0");
    expect_waiting(clients[1], 1);
    EXPECT(clients[0], ":2", "APPEND q 1,");
    EXPECT_NEXT(reader, "1,");
    client_send(reader, "FOLLOW q 0");
    expect_waiting(clients[1], 1);
    EXPECT(clients[1], "+OK", "REPLICAOF NO ONE");
    EXPECT(clients[1], ":4", "APPEND q 2,");
    EXPECT_NEXT(reader, "2,");
    for (int i = 0; i < 2; i++) {
        redisFree(clients[i]);
        server_stop(&servers[i]);
    }
    redisFree(taker);
    redisFree(reader);
}
END_TEST

START_TEST(failover_sends_those_who_wait_to_the_new_primary) {
    struct server servers[2];
    redisContext *clients[2];
    for (int i = 0; i < 2; i++) {
        servers[i] = server_start(server_worker_options[_i], NULL);
        clients[i] = server_connect(&servers[i]);
    }
    follow(clients[1], servers[0].port);
    wait_for_link(clients[1], true);
    redisContext *taker = connect_and_say(&servers[0], "TAKE q 0");
    expect_waiting(clients[0], 1);
    EXPECT(clients[0], "+OK", "FAILOVER");
    EXPECT_NEXT(taker, UNBLOCKED);
    expect_closed(taker);
    expect_soon(clients[1], ":2", "APPEND q 1,");
    for (int i = 0; i < 2; i++) {
        redisFree(clients[i]);
        server_stop(&servers[i]);
    }
    redisFree(taker);
}
END_TEST

/* Of all keys here. */
#define SLOT "15891"

static void set_slot(redisContext *client, const char *what, const struct reply_text *id) {
    char command[128];
    snprintf(command, sizeof(command), "CLUSTER SETSLOT " SLOT " %s %.40s", what, id->bytes);
    EXPECT(client, "+OK", command);
}

START_TEST(a_slot_that_moves_serves_where_it_goes_and_sends_others_there) {
    struct server nodes[2];
    redisContext *clients[2];
    struct reply_text ids[2];
    for (int i = 0; i < 2; i++) {
        nodes[i] = node_start(server_worker_options[_i]);
        clients[i] = server_connect(&nodes[i]);
        ids[i] = node_id(&nodes[i]);
    }
    nodes_meet(nodes, 2);
    EXPECT(clients[0], "+OK", "CLUSTER ADDSLOTSRANGE 0 16383");
    for (int i = 0; i < 2; i++) {
        node_expect_soon(&nodes[i], "cluster_state:ok", "CLUSTER INFO");
    }
    EXPECT(clients[0], ":2", "APPEND {t}there 1,");
    redisContext *left = connect_and_say(&nodes[0], "TAKE {t}a {t}b 0");
    redisContext *stays = connect_and_say(&nodes[0], "TAKE other 0");
    expect_waiting(clients[0], 2);
    set_slot(clients[1], "IMPORTING", &ids[0]);
    set_slot(clients[0], "MIGRATING", &ids[1]);
    redisContext *asks = server_connect(&nodes[1]);
    EXPECT(asks, "+OK", "ASKING");
    client_send(asks, "TAKE {t}there 0");
    expect_waiting(clients[1], 1);
    expect_waiting(clients[0], 2);
    char text[128];
    snprintf(text, sizeof(text), "MIGRATE 127.0.0.1 %d {t}there 0 5000", nodes[1].port);
    EXPECT(clients[0], "+OK", text);
    EXPECT_NEXT(asks, "[{t}there 1]");
    set_slot(clients[1], "NODE", &ids[1]);
    set_slot(clients[0], "NODE", &ids[1]);
    snprintf(text, sizeof(text), "-MOVED " SLOT " 127.0.0.1:%d", nodes[1].port);
    EXPECT_NEXT(left, text);
    expect_waiting(clients[0], 1);
    EXPECT(clients[0], ":2", "APPEND other 2,");
    EXPECT_NEXT(stays, "[other 2]");
    redisFree(left);
    redisFree(stays);
    redisFree(asks);
    for (int i = 0; i < 2; i++) {
        redisFree(clients[i]);
    }
    nodes_stop(nodes, 2);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        who_waits_is_seen_and_killed_and_ends_with_the_server,
        no_word_is_lost_or_taken_twice_when_the_server_is_killed,
        replicas_serve_those_who_read_and_a_change_of_roles_ends_all_waits,
        failover_sends_those_who_wait_to_the_new_primary,
        a_slot_that_moves_serves_where_it_goes_and_sends_others_there,
    };
    test_server_choose("queue_server");
    return unit_run(server_suite("waiting", tests, UNIT_COUNT(tests)));
}
