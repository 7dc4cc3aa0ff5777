/* The adaptive eviction policies, and the estimate for twice the memory, in real servers. */
#include "tests/integration/replicas.h"

#define POLICY "--maxmemory-policy allkeys-adaptive"
#define VALUE_BYTES 4000
#define KEYS 1000 /* that fit */
#define HOT_KEYS 300
#define BATCH 20

/* Sends "<start><number><rest>" for the numbers below `count`, a multiple of BATCH. Returns
 * the sum of the integer replies. */
static long long for_keys(redisContext *client, const char *start, int count, const char *rest) {
    long long sum = 0;
    for (int first = 0; first < count; first += BATCH) {
        for (int i = first; i < first + BATCH; i++) {
            char command[128];
            snprintf(command, sizeof(command), "%s%d%s", start, i, rest);
            client_send(client, command);
        }
        for (int i = 0; i < BATCH; i++) {
            const struct reply_text reply = client_read(client);
            ck_assert_msg(reply.bytes[0] == ':', "%s: %s", start, reply.bytes);
            sum += strtoll(reply.bytes + 1, NULL, 10);
        }
    }
    return sum;
}

static void write_keys(redisContext *client, const char *prefix, int count) {
    char start[64];
    snprintf(start, sizeof(start), "SETRANGE %s", prefix);
    for_keys(client, start, count, " 3999 x");
}

/* Sets maxmemory to what the server uses now, plus the memory for `keys` keys. */
static void limit_memory(redisContext *client, long long keys) {
    char command[64];
    redisReply *reply = info_read(client);
    snprintf(command, sizeof(command), "CONFIG SET maxmemory %lld",
             info_field(reply, "used_memory") - info_field(reply, "mem_not_counted_for_evict") +
                 keys * VALUE_BYTES);
    freeReplyObject(reply);
    EXPECT(client, "+OK", command);
}

/* Overfills the memory several times, while the keys hot:* are read. */
static void warm_up(redisContext *client) {
    write_keys(client, "hot:", HOT_KEYS);
    limit_memory(client, KEYS - HOT_KEYS);
    for (char prefix[] = "a:"; prefix[0] < 'u'; prefix[0]++) {
        for_keys(client, "TOUCH hot:", HOT_KEYS, "");
        write_keys(client, prefix, 300);
    }
}

/* Scans more keys than fit, which under LRU would leave few of the hot keys. */
static void expect_hot_keys_to_survive(redisContext *client) {
    write_keys(client, "scan:", 3 * KEYS / 2);
    ck_assert_int_gt(info(client, "evicted_keys"), KEYS / 2);
    ck_assert_int_gt(for_keys(client, "EXISTS hot:", HOT_KEYS, ""), HOT_KEYS * 8 / 10);
}

START_TEST(hot_keys_survive_a_restart_from_a_snapshot) {
    struct server server = server_start(server_worker_options[_i], POLICY, "--appendonly no", NULL);
    redisContext *client = server_connect(&server);
    warm_up(client);
    EXPECT(client, "+OK", "SAVE");
    redisFree(client);
    server_kill(&server);
    server_restart(&server, "--workers 2", POLICY, "--appendonly no", NULL);
    client = server_connect(&server);
    limit_memory(client, 0);
    expect_hot_keys_to_survive(client);
    redisFree(client);
    server_stop(&server);
}
END_TEST

START_TEST(hot_keys_survive_a_failover_and_a_crash) {
    struct server server =
        server_start(server_worker_options[_i], POLICY, "--appendonly yes", NULL);
    struct server replica = server_start(server_worker_options[_i], POLICY, NULL);
    redisContext *client = server_connect(&server);
    redisContext *successor = server_connect(&replica);
    follow(successor, server.port);
    wait_for_link(successor, true);
    warm_up(client);
    expect_same(client, successor);
    redisFree(client);
    server_kill(&server);
    EXPECT(successor, "+OK", "REPLICAOF NO ONE");
    limit_memory(successor, 0);
    expect_hot_keys_to_survive(successor);
    redisFree(successor);
    server_stop(&replica);

    server_restart(&server, server_worker_options[_i], POLICY, "--appendonly yes", NULL);
    client = server_connect(&server);
    limit_memory(client, 0);
    expect_hot_keys_to_survive(client);
    redisFree(client);
    server_stop(&server);
}
END_TEST

START_TEST(a_new_key_stays_when_each_store_has_only_a_few) {
    struct server server = server_start(server_worker_options[_i], POLICY, NULL);
    redisContext *client = server_connect(&server);
    limit_memory(client, 2 * (long long)KEYS);
    for (int i = 0; i < 60; i++) {
        char command[64];
        snprintf(command, sizeof(command), "SETRANGE key:%d 999999 x", i);
        EXPECT(client, ":1000000", command);
        EXPECT(client, "+OK", "SET small 1");
        snprintf(command, sizeof(command), "EXISTS key:%d", i);
        EXPECT(client, ":1", command);
    }
    ck_assert_int_gt(info(client, "evicted_keys"), 40);
    redisFree(client);
    server_stop(&server);
}
END_TEST

START_TEST(the_volatile_policy_evicts_only_keys_with_a_ttl) {
    struct server server = server_start(server_worker_options[_i], POLICY, NULL);
    redisContext *client = server_connect(&server);
    EXPECT(client, "+OK", "CONFIG SET maxmemory-policy volatile-adaptive");
    write_keys(client, "kept:", 200);
    write_keys(client, "long:", 100);
    write_keys(client, "short:", 100);
    for_keys(client, "EXPIRE long:", 100, " 100000");
    for_keys(client, "PEXPIRE short:", 100, " 1");
    expect_soon(client, ":300", "DBSIZE");
    EXPECT(client, "+OK", "CONFIG SET maxmemory 1");
    expect_info(client, "evicted_keys", 100);
    EXPECT_PART(client, "-OOM", "SET another 1");
    ck_assert_int_eq(for_keys(client, "EXISTS kept:", 200, ""), 200);
    redisFree(client);
    server_stop(&server);
}
END_TEST

START_TEST(object_follows_changes_of_the_policy) {
    struct server server = server_start(server_worker_options[_i], POLICY, NULL);
    redisContext *client = server_connect(&server);
    EXPECT(client, "+OK", "SET key 1");
    EXPECT_PART(client, "-ERR An adaptive maxmemory policy is selected", "OBJECT IDLETIME key");
    EXPECT(client, "nil", "OBJECT IDLETIME absent");
    EXPECT(client, "+OK", "CONFIG SET maxmemory-policy allkeys-lfu lfu-decay-time 0");
    EXPECT(client, ":5", "OBJECT FREQ key");
    ck_assert_int_eq(info(client, "tarn_eviction_history_bytes"), 0);
    write_keys(client, "hot:", HOT_KEYS);
    for_keys(client, "TOUCH hot:", HOT_KEYS, "");
    write_keys(client, "idle:", KEYS - HOT_KEYS);
    EXPECT(client, "+OK", "CONFIG SET maxmemory-policy allkeys-adaptive");
    limit_memory(client, 0);
    expect_hot_keys_to_survive(client);
    EXPECT(client, "+OK", "SET key 1");
    for_keys(client, "GETBIT key ", 10000, "");
    ck_assert_int_gt(strtol(client_ask(client, "OBJECT FREQ key").bytes + 1, NULL, 10), 0);
    redisFree(client);
    server_stop(&server);
}
END_TEST

START_TEST(info_counts_the_misses_that_more_memory_would_avoid) {
    struct server server = server_start(server_worker_options[_i], POLICY, NULL);
    redisContext *client = server_connect(&server);
    write_keys(client, "key:", KEYS);
    limit_memory(client, -KEYS / 5);
    write_keys(client, "other:", 100);
    EXPECT(client, "+OK", "CONFIG SET maxmemory 0");
    const long long hits = for_keys(client, "TOUCH key:", KEYS, "");
    ck_assert_int_lt(hits, KEYS);
    EXPECT_PART(client, "tarn_misses_recently_evicted_perc:100.00", "INFO stats");
    for_keys(client, "DEL key:", KEYS, "");
    for_keys(client, "TOUCH key:", KEYS, "");
    ck_assert_int_eq(info(client, "tarn_misses_recently_evicted"), KEYS - hits);
    EXPECT_PART(client, "tarn_double_memory_hit_perc:50.00", "INFO stats");
    EXPECT(client, "+OK", "CONFIG RESETSTAT");
    EXPECT(client, "nil", "GET absent");
    ck_assert_int_eq(info(client, "tarn_misses_recently_evicted"), 0);
    redisFree(client);
    server_stop(&server);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        hot_keys_survive_a_restart_from_a_snapshot,
        hot_keys_survive_a_failover_and_a_crash,
        a_new_key_stays_when_each_store_has_only_a_few,
        the_volatile_policy_evicts_only_keys_with_a_ttl,
        object_follows_changes_of_the_policy,
        info_counts_the_misses_that_more_memory_would_avoid,
    };
    return unit_run(server_suite("adaptive", tests, UNIT_COUNT(tests)));
}
