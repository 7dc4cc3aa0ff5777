/* Hashes that share their field names, in servers: log, snapshots, replicas and memory. */
#include "tests/integration/replicas.h"

#define DEBUG "--enable-debug-command local"
#define USERS 2000
/* The first hashes of each store find no shape yet. */
#define SHAPED_MIN (USERS * 9 / 10)
#define USER_1234 "[id 1234 name somebody email somebody@example.org visits 1]"

/* Sends the command for each user. Both of its numbers are the user's. */
static void for_users(redisContext *client, const char *format) {
    for (int i = 0; i < USERS; i++) {
        ck_assert_int_eq(redisAppendCommand(client, format, i, i), REDIS_OK);
    }
    for (int i = 0; i < USERS; i++) {
        redisReply *reply = NULL;
        ck_assert_int_eq(redisGetReply(client, (void **)&reply), REDIS_OK);
        ck_assert_int_ne(reply->type, REDIS_REPLY_ERROR);
        freeReplyObject(reply);
    }
}

static void add_users(redisContext *client) {
    for_users(client, "HSET user:%d id %d name somebody email somebody@example.org");
    for_users(client, "HINCRBY user:%d visits 1");
}

static void expect_users(redisContext *client, const char *digest) {
    EXPECT(client, digest, "DEBUG DIGEST");
    ck_assert_int_ge(info(client, "tarn_shaped_hashes"), SHAPED_MIN);
}

START_TEST(hashes_share_names_again_after_a_start_from_the_log_or_a_snapshot) {
    struct server server = server_start(server_worker_options[_i], DEBUG, "--appendonly yes", NULL);
    redisContext *client = server_connect(&server);
    add_users(client);
    const struct reply_text digest = client_ask(client, "DEBUG DIGEST");
    for (int has_snapshot = 0; has_snapshot <= 1; has_snapshot++) {
        if (has_snapshot) {
            EXPECT(client, "+OK", "SAVE");
        }
        redisFree(client);
        server_kill(&server);
        server_restart(&server, server_worker_options[1 - _i], DEBUG, "--appendonly yes", NULL);
        client = server_connect(&server);
        expect_users(client, digest.bytes);
        EXPECT(client, USER_1234, "HGETALL user:1234");
    }
    redisFree(client);
    server_stop(&server);
}
END_TEST

START_TEST(a_replica_shares_names_of_its_first_copy_and_of_later_changes) {
    struct server server = server_start(server_worker_options[_i], DEBUG, NULL);
    struct server other = server_start(server_worker_options[1 - _i], DEBUG, NULL);
    redisContext *client = server_connect(&server);
    redisContext *replica = server_connect(&other);
    add_users(client);
    follow(replica, server.port);
    for_users(client, "HDEL user:%d name");
    wait_for_link(replica, true);
    for_users(client, "RENAME user:%d renamed:%d");
    expect_same(client, replica);
    expect_users(replica, client_ask(client, "DEBUG DIGEST").bytes);
    EXPECT(replica, "[id email visits]", "HKEYS renamed:1234");
    redisFree(client);
    redisFree(replica);
    server_stop(&server);
    server_stop(&other);
}
END_TEST

static long long memory_usage(redisContext *client, int user) {
    redisReply *reply = redisCommand(client, "MEMORY USAGE user:%d", user);
    ck_assert_int_eq(reply->type, REDIS_REPLY_INTEGER);
    const long long bytes = reply->integer;
    freeReplyObject(reply);
    return bytes;
}

START_TEST(a_shaped_hash_is_a_smaller_list_pack_to_clients_until_it_is_flushed) {
    struct server server = server_start(server_worker_options[_i], NULL);
    redisContext *client = server_connect(&server);
    add_users(client);
    ck_assert_int_lt(memory_usage(client, 1234), memory_usage(client, 0) - 20);
    EXPECT(client, "listpack", "OBJECT ENCODING user:1234");
    EXPECT(client, "[0 " USER_1234 "]", "HSCAN user:1234 0 COUNT 1");
    ck_assert_int_gt(info(client, "tarn_hash_shapes"), 0);
    ck_assert_int_gt(info(client, "tarn_hash_shapes_bytes"), 0);
    EXPECT(client, "+OK", "FLUSHALL ASYNC");
    expect_info(client, "tarn_shaped_hashes", 0);
    redisFree(client);
    server_stop(&server);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        hashes_share_names_again_after_a_start_from_the_log_or_a_snapshot,
        a_replica_shares_names_of_its_first_copy_and_of_later_changes,
        a_shaped_hash_is_a_smaller_list_pack_to_clients_until_it_is_flushed,
    };
    return unit_run(server_suite("hash_shapes", tests, UNIT_COUNT(tests)));
}
