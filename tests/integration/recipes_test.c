/* What people build with sets and sorted sets, on real servers: a leaderboard, a limiter of
 * requests in a sliding window, tags. (A work queue is in jobs_test.c.) */
#include "tests/integration/server.h"

#include <hiredis/hiredis.h>
#include <stdlib.h>

/* ---- a leaderboard ---- */

#define PLAYERS (server_is_sanitized() ? 50000 : 1000000)
#define PLAYERS_AT_ONCE 1000
#define ROUNDS 2000
#define NAME_BYTES 16

/* Player n has n points at first, and joined in another order. */
static void players_join(redisContext *client) {
    static char words[2 * PLAYERS_AT_ONCE][NAME_BYTES];
    const char *arguments[2 + 2 * PLAYERS_AT_ONCE] = {"ZADD", "board"};
    const uint64_t stride = 7919; /* has no divisor in common with PLAYERS */
    for (uint64_t first = 0; first < PLAYERS; first += PLAYERS_AT_ONCE) {
        for (uint64_t i = 0; i < PLAYERS_AT_ONCE; i++) {
            uint64_t player = (first + i) * stride % PLAYERS;
            snprintf(words[2 * i], NAME_BYTES, "%llu", (unsigned long long)player);
            snprintf(words[2 * i + 1], NAME_BYTES, "p%llu", (unsigned long long)player);
            arguments[2 + 2 * i] = words[2 * i];
            arguments[3 + 2 * i] = words[2 * i + 1];
        }
        redisReply *reply = redisCommandArgv(client, UNIT_COUNT(arguments), arguments, NULL);
        ck_assert_ptr_nonnull(reply);
        ck_assert_int_eq(reply->integer, PLAYERS_AT_ONCE);
        freeReplyObject(reply);
    }
}

static long long __attribute__((format(printf, 2, 3)))
ask_number(redisContext *client, const char *format, ...) {
    va_list arguments;
    va_start(arguments, format);
    redisReply *reply = redisvCommand(client, format, arguments);
    va_end(arguments);
    ck_assert_ptr_nonnull(reply);
    ck_assert_int_ne(reply->type, REDIS_REPLY_ERROR);
    long long number =
        reply->type == REDIS_REPLY_STRING ? strtoll(reply->str, NULL, 10) : reply->integer;
    freeReplyObject(reply);
    return number;
}

/* Whoever wins passes those with fewer points, and nobody else. */
START_TEST(a_leaderboard_knows_each_place) {
    struct server server = server_start(server_worker_options[_i], NULL);
    redisContext *client = server_connect(&server);
    unsigned seed = 3;
    players_join(client);
    ck_assert_int_eq(ask_number(client, "ZRANK board p0"), 0);
    ck_assert_int_eq(ask_number(client, "ZREVRANK board p%d", PLAYERS - 1), 0);
    for (int round = 0; round < ROUNDS; round++) {
        int player = rand_r(&seed) % PLAYERS;
        long long place = ask_number(client, "ZREVRANK board p%d", player);
        long long points = ask_number(client, "ZINCRBY board 1000 p%d", player);
        long long now = ask_number(client, "ZREVRANK board p%d", player);
        ck_assert_int_le(now, place);
        ck_assert_int_ge(now, ask_number(client, "ZCOUNT board (%lld +inf", points));
        ck_assert_int_lt(now, ask_number(client, "ZCOUNT board %lld +inf", points));
    }
    server_kill(&server);
    redisFree(client);
    server_restart(&server, server_worker_options[_i], NULL);
    client = server_connect(&server);
    ck_assert_int_eq(ask_number(client, "ZCARD board"), PLAYERS);
    server_stop(&server);
    redisFree(client);
}
END_TEST

/* ---- a limiter ---- */

#define WINDOW_MS 1000
#define REQUESTS_MAX 10
#define USERS 20

/* Whether the user may: at most so many requests in the time before each. */
static bool may_pass(redisContext *client, int user, long long now_ms, int number) {
    ask_number(client, "ZREMRANGEBYSCORE limit:%d -inf %lld", user, now_ms - WINDOW_MS);
    if (ask_number(client, "ZCARD limit:%d", user) >= REQUESTS_MAX) {
        return false;
    }
    ck_assert_int_eq(ask_number(client, "ZADD limit:%d %lld %d", user, now_ms, number), 1);
    return true;
}

START_TEST(a_limiter_counts_the_requests_of_a_sliding_window) {
    struct server server = server_start(server_worker_options[_i], NULL);
    redisContext *client = server_connect(&server);
    long long passed_ms[USERS][REQUESTS_MAX];
    unsigned seed = 5;
    long long now_ms = 1700000000000;
    for (int user = 0; user < USERS; user++) {
        for (int i = 0; i < REQUESTS_MAX; i++) {
            passed_ms[user][i] = 0;
        }
    }
    for (int number = 0; number < 6000; number++) {
        now_ms += rand_r(&seed) % 10;
        int user = rand_r(&seed) % USERS;
        /* The oldest of the last ones that passed is out of the window, or none does. */
        long long *oldest = &passed_ms[user][0];
        for (int i = 1; i < REQUESTS_MAX; i++) {
            oldest = passed_ms[user][i] < *oldest ? &passed_ms[user][i] : oldest;
        }
        bool is_free = *oldest <= now_ms - WINDOW_MS;
        ck_assert_int_eq(may_pass(client, user, now_ms, number), is_free);
        *oldest = is_free ? now_ms : *oldest;
    }
    server_stop(&server);
    redisFree(client);
}
END_TEST

/* ---- tags ---- */

#define ARTICLES 3000

START_TEST(tags_find_articles) {
    struct server server = server_start(server_worker_options[_i], NULL);
    redisContext *client = server_connect(&server);
    for (int article = 0; article < ARTICLES; article++) {
        for (int tag = 2; tag <= 5; tag++) {
            if (article % tag == 0) {
                ck_assert_int_eq(ask_number(client, "SADD tag:%d %d", tag, article), 1);
            }
        }
    }
    ck_assert_int_eq(ask_number(client, "SINTERCARD 2 tag:2 tag:3"), ARTICLES / 6);
    ck_assert_int_eq(ask_number(client, "SINTERSTORE both tag:4 tag:5"), ARTICLES / 20);
    ck_assert_int_eq(ask_number(client, "SDIFFSTORE some tag:2 tag:4"), ARTICLES / 4);
    ck_assert_int_eq(ask_number(client, "SUNIONSTORE all tag:2 tag:4"), ARTICLES / 2);
    EXPECT(client, "[:1 :0 :1]", "SMISMEMBER both 20 21 40");
    EXPECT(client, "[20 40]", "SORT both LIMIT 1 2");
    server_stop(&server);
    redisFree(client);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        a_leaderboard_knows_each_place,
        a_limiter_counts_the_requests_of_a_sliding_window,
        tags_find_articles,
    };
    return unit_run(server_suite("recipes", tests, UNIT_COUNT(tests)));
}
