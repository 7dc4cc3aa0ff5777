#define _GNU_SOURCE

/* Clients of all workers use keys of all stores at once. Everything stays as atomic and as ordered
 * as with one worker: on the primary, on its replica, after a kill, and for subscribers.
 *
 * tests/history/actor.h has the commands and what must hold. TARN_CRASH_SEED chooses them; the
 * interleaving of the threads differs from run to run.
 */
#include "tests/history/actor.h"

#include "tests/integration/replicas.h"

#include "base/random.h"

#include <pthread.h>
#include <stdatomic.h>

#define WORKERS 4
#define OPTIONS "--workers 4 --enable-debug-command yes --busy-reply-threshold 1000000 --save \"\""
#define PLAYERS (2 * WORKERS) /* on the primary */
#define READERS 2             /* on the replica */
#define ROUNDS 4
#define ROUND_STEPS (server_is_sanitized() ? 1500 : 6000)
#define BALLAST_KEYS SERVER_SHARE(20000) /* so that a snapshot lasts for many commands */
#define PUSHES_MAX 3000                  /* of one client */
#define PUSHES SERVER_SHARE(PUSHES_MAX)

static uint64_t seed_read(void) {
    const char *seed = getenv("TARN_CRASH_SEED");
    return seed == NULL ? 1 : strtoull(seed, NULL, 10);
}

/* ---- commands, while the server is saved and killed ---- */

struct round {
    atomic_size_t steps; /* on the primary */
    atomic_bool is_over;
};

struct player {
    struct actor *actor;
    struct round *round;
    redisContext *link;
    pthread_t thread;
    bool is_on_replica;
};

/* A player of the primary goes on until the kill takes its connection. It slows down once the round
 * has its steps, so that the history stays short however long a snapshot takes. A player of the
 * replica keeps pace with the others. */
static void *player_main(void *context) {
    struct player *player = context;
    struct round *round = player->round;
    size_t own = 0;
    while (!player->is_on_replica || !atomic_load(&round->is_over)) {
        size_t steps = actor_play(player->actor, player->link);
        if (steps == 0) {
            ck_assert_msg(atomic_load(&round->is_over) && !player->is_on_replica,
                          "a connection is lost: %s", player->link->errstr);
            break;
        }
        size_t all = atomic_fetch_add(&round->steps, player->is_on_replica ? 0 : steps);
        own += steps;
        if (player->is_on_replica && own > all / 4) {
            server_sleep_ms(1); /* pacing */
        }
        if (all > 2 * (size_t)ROUND_STEPS) {
            server_sleep_ms((long)(all / ROUND_STEPS * 10)); /* pacing */
        }
    }
    return NULL;
}

static void steps_wait(struct round *round, size_t count) {
    size_t seen = atomic_load(&round->steps);
    size_t wanted = seen + count;
    /* Each step restarts the timeout. */
    while (seen < wanted) {
        eventually_msg(atomic_load(&round->steps) != seen, "the server answers no client");
        seen = atomic_load(&round->steps);
    }
}

/* The kill comes without a snapshot, just after one was begun, or after it has ended. */
static void snapshot_and_kill(struct server *primary, struct round *round, int number) {
    redisContext *client = server_connect(primary);
    steps_wait(round, number % 3 == 2 ? ROUND_STEPS / 2 : ROUND_STEPS);
    if (number % 3 != 0) {
        EXPECT_PART(client, "+Background saving", "BGSAVE SCHEDULE");
    }
    if (number % 3 == 2) {
        steps_wait(round, ROUND_STEPS / 2);
        expect_info(client, "rdb_bgsave_in_progress", 0);
    }
    atomic_store(&round->is_over, true);
    server_kill(primary);
    redisFree(client);
}

/* Connections are given to the workers in turn, so each worker gets as many players. */
static void round_play(struct player *players, struct server *primary, const struct server *replica,
                       int number) {
    struct round round = {.steps = 0};
    for (size_t i = 0; i < PLAYERS + READERS; i++) {
        players[i].round = &round;
        players[i].link = server_connect(players[i].is_on_replica ? replica : primary);
        ck_assert_int_eq(pthread_create(&players[i].thread, NULL, player_main, &players[i]), 0);
    }
    snapshot_and_kill(primary, &round, number);
    for (size_t i = 0; i < PLAYERS + READERS; i++) {
        pthread_join(players[i].thread, NULL);
        redisFree(players[i].link);
        players[i].round = NULL;
    }
}

static void ballast_write(redisContext *client) {
    redisReply *reply = redisCommand(
        client, "EVAL %s 0 %d", "for i = 1, ARGV[1] do redis.call('SET', 'ballast:' .. i, i) end",
        BALLAST_KEYS);
    ck_assert(reply != NULL && reply->type == REDIS_REPLY_NIL);
    freeReplyObject(reply);
}

START_TEST(commands_over_several_stores_are_atomic_and_linearizable_under_kills_and_snapshots) {
    signal(SIGPIPE, SIG_IGN);
    struct server primary = server_start(OPTIONS, NULL);
    struct server replica = server_start(OPTIONS, NULL);
    redisContext *client = server_connect(&primary);
    redisContext *follower = server_connect(&replica);
    struct stage *stage = stage_new(client, seed_read());
    struct actor *inspector = actor_new(stage, false);
    struct player players[PLAYERS + READERS];
    for (int i = 0; i < PLAYERS + READERS; i++) {
        players[i] =
            (struct player){.actor = actor_new(stage, i >= PLAYERS), .is_on_replica = i >= PLAYERS};
    }
    ballast_write(client);
    follow(follower, primary.port);
    expect_same(client, follower);
    for (int i = 0; i < ROUNDS; i++) {
        redisFree(client);
        round_play(players, &primary, &replica, i + 1);
        server_restart(&primary, OPTIONS, NULL);
        client = server_connect(&primary);
        actor_inspect(inspector, client);
        expect_same(client, follower);
    }
    stage_end(stage);
    redisFree(client);
    redisFree(follower);
    server_stop(&replica);
    server_stop(&primary);
}
END_TEST

/* ---- keyspace events ---- */

/* Lists that only grow. The length in the reply to a push is its place among the writes of its key,
 * and LPUSH and RPUSH have different events. So the replies tell which events must come. */
struct lists {
    char keys[ACTOR_KEYS][ACTOR_KEY_BYTES];
    char sides[ACTOR_KEYS][WORKERS * PUSHES_MAX]; /* of each push, 'l' or 'r' */
};

struct pusher {
    struct lists *lists;
    redisContext *link;
    pthread_t thread;
    struct random random;
};

#define BURST 5 /* pushes that are sent together */
static_assert(PUSHES_MAX / 10 % BURST == 0, "a client sends whole bursts");

static redisReply *reply_read(redisContext *link) {
    redisReply *reply = NULL;
    ck_assert_msg(redisGetReply(link, (void **)&reply) == REDIS_OK, "no reply: %s", link->errstr);
    ck_assert_msg(reply->type != REDIS_REPLY_ERROR, "%s", reply->str);
    return reply;
}

static void push_note(char sides[WORKERS * PUSHES_MAX], const redisReply *length, char side) {
    ck_assert(length->integer >= 1 && length->integer <= (long long)WORKERS * PUSHES);
    ck_assert_int_eq(sides[length->integer - 1], 0);
    sides[length->integer - 1] = side;
}

/* A pipeline of pushes to random lists; one in four is a transaction. */
static void burst_push(struct pusher *pusher) {
    struct lists *lists = pusher->lists;
    bool is_transaction = random_below(&pusher->random, 4) == 0;
    uint64_t keys[BURST];
    char sides[BURST];
    if (is_transaction) {
        redisAppendCommand(pusher->link, "MULTI");
    }
    for (size_t i = 0; i < BURST; i++) {
        keys[i] = random_below(&pusher->random, ACTOR_KEYS);
        sides[i] = "lr"[random_below(&pusher->random, 2)];
        redisAppendCommand(pusher->link, sides[i] == 'l' ? "LPUSH %s x" : "RPUSH %s x",
                           lists->keys[keys[i]]);
    }
    redisReply *all = NULL;
    if (is_transaction) {
        redisAppendCommand(pusher->link, "EXEC");
        for (size_t i = 0; i < 1 + BURST; i++) {
            freeReplyObject(reply_read(pusher->link));
        }
        all = reply_read(pusher->link);
        ck_assert_uint_eq(all->elements, BURST);
    }
    for (size_t i = 0; i < BURST; i++) {
        redisReply *one = is_transaction ? NULL : reply_read(pusher->link);
        push_note(lists->sides[keys[i]], is_transaction ? all->element[i] : one, sides[i]);
        freeReplyObject(one);
    }
    freeReplyObject(all);
}

static void *pusher_main(void *context) {
    for (int i = 0; i < PUSHES / BURST; i++) {
        burst_push(context);
    }
    return NULL;
}

static void events_expect(redisContext *subscriber, const struct lists *lists) {
    size_t counts[ACTOR_KEYS] = {0};
    for (int i = 0; i < WORKERS * PUSHES; i++) {
        redisReply *message = reply_read(subscriber);
        ck_assert_uint_eq(message->elements, 4);
        const char *name = message->element[2]->str + strlen("__keyspace@0__:");
        size_t key = 0;
        while (strcmp(name, lists->keys[key]) != 0) {
            ck_assert_msg(++key < ACTOR_KEYS, "an event of %s", name);
        }
        const char *event = message->element[3]->str;
        char side = lists->sides[key][counts[key]++];
        ck_assert_msg(event[0] == side, "event %zu of %s is %s, but that write was %cpush",
                      counts[key], name, event, side);
        freeReplyObject(message);
    }
}

START_TEST(events_of_a_key_reach_subscribers_of_all_workers_in_the_order_of_its_writes) {
    static struct lists lists;
    struct server server = server_start(OPTIONS, "--notify-keyspace-events Kl", NULL);
    redisContext *subscribers[WORKERS];
    struct pusher pushers[WORKERS];
    for (unsigned i = 0; i < ACTOR_KEYS; i++) {
        actor_key(lists.keys[i], "list", i);
    }
    for (size_t i = 0; i < WORKERS; i++) {
        subscribers[i] = server_connect(&server);
        EXPECT(subscribers[i], "[psubscribe __keyspace@0__:* :1]", "PSUBSCRIBE __keyspace@0__:*");
    }
    for (size_t i = 0; i < WORKERS; i++) {
        pushers[i] = (struct pusher){.lists = &lists, .link = server_connect(&server)};
        random_seed(&pushers[i].random, seed_read() * WORKERS + i);
        ck_assert_int_eq(pthread_create(&pushers[i].thread, NULL, pusher_main, &pushers[i]), 0);
    }
    for (size_t i = 0; i < WORKERS; i++) {
        pthread_join(pushers[i].thread, NULL);
        redisFree(pushers[i].link);
    }
    for (size_t i = 0; i < WORKERS; i++) {
        events_expect(subscribers[i], &lists);
        redisFree(subscribers[i]);
    }
    server_stop(&server);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        commands_over_several_stores_are_atomic_and_linearizable_under_kills_and_snapshots,
        events_of_a_key_reach_subscribers_of_all_workers_in_the_order_of_its_writes,
    };
    return unit_run(unit_suite("stores", tests, UNIT_COUNT(tests)));
}
