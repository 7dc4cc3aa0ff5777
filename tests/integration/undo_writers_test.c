/* Undos beside writers that never pause for them. In each round the writers count up in keys of
 * their own, while the keys of the round before go back to random milliseconds.
 *
 *   - A transaction is in a moment whole, or not at all.
 *   - It is in the moment if it was acknowledged by then, and not if it was sent later.
 *   - Keys outside the choice lose no write.
 *
 * The variables of undo_seeds.h choose seeds and rounds.
 */
#include "base/io/clock.h"
#include "base/random.h"
#include "tests/integration/undo_jobs.h"
#include "tests/integration/undo_seeds.h"

#include <pthread.h>
#include <stdatomic.h>

#define WRITERS 4
#define TRANSACTIONS_MIN 40 /* of a writer in a round */
#define UNDOS_OF_ROUND 4
#define KEY_BYTES 48
#define SCRIPT                                                                                     \
    "return {redis.call('INCR', KEYS[1]), redis.call('RPUSH', KEYS[2], 'x'), "                     \
    "redis.call('APPEND', KEYS[3], 'x')}"

struct transaction {
    int64_t sent_ms;
    int64_t acknowledged_ms;
};

/* A transaction adds one to each of its keys: a number, a list and a string. */
struct writer {
    redisContext *client;
    char keys[3][KEY_BYTES];
    struct random random;
    const atomic_bool *ends;
    pthread_t thread;
    struct buffer transactions;
    size_t count;
};

struct round {
    uint64_t number;
    struct writer writers[WRITERS];
    atomic_bool ends;
};

static const struct transaction *writer_transaction(const struct writer *writer, size_t i) {
    return (const struct transaction *)(const void *)writer->transactions.bytes + i;
}

/* Answers the three sizes, as an array. */
static redisReply *transaction_run(struct writer *writer) {
    redisContext *client = writer->client;
    char(*keys)[KEY_BYTES] = writer->keys;
    if (random_below(&writer->random, 2) == 0) {
        return redisCommand(client, "EVAL %s 3 %s %s %s", SCRIPT, keys[0], keys[1], keys[2]);
    }
    void *reply = NULL;
    redisAppendCommand(client, "MULTI");
    redisAppendCommand(client, "INCR %s", keys[0]);
    redisAppendCommand(client, "RPUSH %s x", keys[1]);
    redisAppendCommand(client, "APPEND %s x", keys[2]);
    redisAppendCommand(client, "EXEC");
    for (int i = 0; i < 5; i++) {
        freeReplyObject(reply);
        ck_assert_int_eq(redisGetReply(client, &reply), REDIS_OK);
    }
    return reply;
}

static void *writer_run(void *context) {
    struct writer *writer = context;
    while (writer->count < TRANSACTIONS_MIN || !atomic_load(writer->ends)) {
        struct transaction transaction = {.sent_ms = clock_wall_ms()};
        redisReply *sizes = transaction_run(writer);
        transaction.acknowledged_ms = clock_wall_ms();
        buffer_append(&writer->transactions, &transaction, sizeof(transaction));
        writer->count++;
        ck_assert_msg(sizes != NULL && sizes->elements == 3, "a transaction has failed");
        for (size_t i = 0; i < sizes->elements; i++) {
            ck_assert_msg(sizes->element[i]->integer == (long long)writer->count,
                          "%s has lost a write", writer->keys[i]);
        }
        freeReplyObject(sizes);
        server_sleep_ms((long)random_below(&writer->random, 3)); /* pacing */
    }
    return NULL;
}

static struct round *round_begin(const struct server *server, uint64_t number,
                                 struct random *random) {
    struct round *round = calloc(1, sizeof(*round));
    round->number = number;
    for (size_t i = 0; i < WRITERS; i++) {
        struct writer *writer = &round->writers[i];
        writer->client = server_connect(server);
        writer->ends = &round->ends;
        random_seed(&writer->random, random_next(random));
        for (size_t j = 0; j < UNIT_COUNT(writer->keys); j++) {
            snprintf(writer->keys[j], KEY_BYTES, "round:%llu:%zu:%zu", (unsigned long long)number,
                     i, j);
        }
        ck_assert_int_eq(pthread_create(&writer->thread, NULL, writer_run, writer), 0);
    }
    return round;
}

static void round_end(struct round *round) {
    atomic_store(&round->ends, true);
    for (size_t i = 0; i < WRITERS; i++) {
        ck_assert_int_eq(pthread_join(round->writers[i].thread, NULL), 0);
    }
}

static void round_free(struct round *round) {
    for (size_t i = 0; i < WRITERS; i++) {
        redisFree(round->writers[i].client);
        buffer_free(&round->writers[i].transactions);
    }
    free(round);
}

static size_t size_read(redisContext *client, const char *command, const char *key) {
    redisReply *reply = redisCommand(client, "%s %s", command, key);
    ck_assert_ptr_nonnull(reply);
    long long size = reply->str == NULL ? reply->integer : strtoll(reply->str, NULL, 10);
    freeReplyObject(reply);
    return (size_t)size;
}

/* The writer's keys are as they were at that time. */
static void writer_expect(const struct writer *writer, int64_t time_ms) {
    size_t count = size_read(writer->client, "GET", writer->keys[0]);
    ck_assert_msg(size_read(writer->client, "LLEN", writer->keys[1]) == count &&
                      size_read(writer->client, "STRLEN", writer->keys[2]) == count,
                  "the moment %lld has a part of a transaction", (long long)time_ms);
    ck_assert_uint_le(count, writer->count);
    ck_assert_msg(count == 0 || writer_transaction(writer, count - 1)->sent_ms <= time_ms,
                  "the moment %lld has a transaction that was sent at %lld", (long long)time_ms,
                  (long long)writer_transaction(writer, count == 0 ? 0 : count - 1)->sent_ms);
    ck_assert_msg(
        count == writer->count || writer_transaction(writer, count)->acknowledged_ms > time_ms,
        "the moment %lld lacks a transaction that was acknowledged by then", (long long)time_ms);
}

/* The times at which a transaction began or ended are the borders, so the moment is near one. */
static void round_undo(const struct round *round, redisContext *client, struct random *random) {
    const struct writer *writer = &round->writers[random_below(random, WRITERS)];
    const struct transaction *near =
        writer_transaction(writer, 1 + random_below(random, writer->count - 1));
    int64_t time_ms = random_below(random, 2) == 0 ? near->sent_ms - 1 : near->acknowledged_ms;
    redisReply *status =
        job_await(client, job_begin(client, "APPLY AT %lld MATCH round:%llu:*", (long long)time_ms,
                                    (unsigned long long)round->number));
    ck_assert_msg(job_is(status, "done"), "%s", job_field(status, "error")->str);
    freeReplyObject(status);
    for (size_t i = 0; i < WRITERS; i++) {
        writer_expect(&round->writers[i], time_ms);
    }
}

/* Returns once the clock has moved on: a later write is behind all earlier moments. */
static void next_millisecond(void) {
    const int64_t now_ms = clock_wall_ms();
    eventually_int(clock_wall_ms(), >, now_ms);
}

static void check(const char *workers) {
    struct random random;
    random_seed(&random, undo_seeds.seed);
    struct server server = server_start(workers, "--log-segment-size 64kb", NULL);
    redisContext *client = server_connect(&server);
    next_millisecond();
    struct round *earlier = round_begin(&server, 0, &random);
    round_end(earlier);
    for (uint64_t number = 1; number <= undo_seeds.rounds; number++) {
        next_millisecond();
        struct round *round = round_begin(&server, number, &random);
        for (int i = 0; i < UNDOS_OF_ROUND; i++) {
            if (random_below(&random, UNDOS_OF_ROUND) == 0) {
                client_ask(client, "BGSAVE");
            }
            round_undo(earlier, client, &random);
        }
        round_end(round);
        for (size_t i = 0; i < WRITERS; i++) {
            writer_expect(&round->writers[i], INT64_MAX);
        }
        round_free(earlier);
        earlier = round;
    }
    round_free(earlier);
    redisFree(client);
    server_stop(&server);
}

START_TEST(moments_of_one_worker_have_whole_transactions_in_their_order) {
    check("--workers 1");
}
END_TEST

START_TEST(moments_of_several_workers_have_whole_transactions_in_their_order) {
    check("--workers 3");
}
END_TEST

int main(int count, char **arguments) {
    const struct undo_case cases[] = {
        {"one", moments_of_one_worker_have_whole_transactions_in_their_order},
        {"several", moments_of_several_workers_have_whole_transactions_in_their_order},
    };
    (void)count;
    return undo_seeds_run(arguments[0], cases, UNIT_COUNT(cases));
}
