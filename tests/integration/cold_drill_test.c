/* The drill of cold values works in a server, or else the stages "cold" and "compressed" would
 * prove nothing. DEBUG reads values without a call, so it is tested here, too. */
#include "tests/integration/replicas.h"

#define OPTIONS "--enable-debug-command yes"

START_TEST(the_variable_spills_values_on_a_primary_on_a_replica_and_after_a_start) {
    setenv("TARN_TEST_COLD", "yes", 1);
    struct server primary = server_start(OPTIONS, "--appendonly yes --workers 3", NULL);
    struct server replica = server_start(OPTIONS, "--appendonly no", NULL);
    redisContext *client = server_connect(&primary);
    redisContext *copy = server_connect(&replica);
    EXPECT(client, "+OK", "MSET a x b y");
    ck_assert_int_eq(info(client, "tarn_cold_keys"), 2);
    follow(copy, primary.port);
    wait_for_link(copy, true);
    EXPECT(client, ":1", "RPUSH list z");
    expect_info(copy, "tarn_cold_keys", 3);
    redisFree(copy);
    redisFree(client);
    server_stop(&replica);
    server_kill(&primary);

    server_restart(&primary, OPTIONS, "--appendonly yes", NULL);
    client = server_connect(&primary);
    expect_info(client, "tarn_cold_keys", 3);
    EXPECT(client, "[x y]", "MGET a b");
    redisFree(client);
    server_stop(&primary);
}
END_TEST

START_TEST(the_second_variable_compresses_every_value_with_changing_dictionaries) {
    setenv("TARN_TEST_COLD", "yes", 1);
    setenv("TARN_TEST_COMPRESSED", "yes", 1);
    struct server primary = server_start(OPTIONS, "--appendonly no --workers 3", NULL);
    struct server replica =
        server_start(OPTIONS, "--appendonly no --maxmemory 1gb --value-compression yes", NULL);
    redisContext *client = server_connect(&primary);
    redisContext *copy = server_connect(&replica);
    EXPECT(client, "+OK", "DEBUG POPULATE 300");
    ck_assert_int_eq(info(client, "tarn_compressed_keys"), 300);
    ck_assert_int_gt(info(client, "tarn_compression_dictionaries"), 10);
    follow(copy, primary.port);
    wait_for_link(copy, true);
    EXPECT(client, ":1", "RPUSH list y");
    EXPECT(client, ":2", "RPUSH list z");
    EXPECT(client, "[y z]", "LRANGE list 0 -1");
    ck_assert_int_eq(info(client, "tarn_decompressions"), 2);
    ck_assert_int_eq(info(client, "tarn_compressed_keys"), 301);
    ck_assert_int_eq(info(client, "tarn_cold_keys"), 0);
    expect_info(copy, "tarn_compressed_keys", 301);
    expect_same(client, copy);
    redisFree(copy);
    redisFree(client);
    server_stop(&replica);
    server_stop(&primary);
}
END_TEST

START_TEST(debug_and_memory_see_a_cold_value_like_a_warm_one) {
    struct server server = server_start(
        OPTIONS, "--cold-spills-all yes --appendonly no --hash-max-listpack-entries 1", NULL);
    redisContext *client = server_connect(&server);
    EXPECT(client, ":2", "HSET hash f a g a");
    EXPECT(client, "+OK", "DEBUG POPULATE 1 key 500");
    EXPECT(client, "+OK", "DEBUG POPULATE 1 key 500");
    ck_assert_int_eq(info(client, "tarn_cold_keys"), 2);
    ck_assert_int_eq(info(client, "tarn_cold_hits"), 0);
    EXPECT_PART(client, "encoding:raw serializedlength:502", "DEBUG OBJECT key:0");
    EXPECT_PART(client, "main hash table", "DEBUG HTSTATS-KEY hash");
    EXPECT(client, "+OK", "DEBUG FLIP-BIT key:0 0");
    EXPECT(client, "walue", "GETRANGE key:0 0 4");
    redisReply *usage = redisCommand(client, "MEMORY USAGE key:0");
    ck_assert_int_gt(usage->integer, 500);
    freeReplyObject(usage);
    ck_assert_int_eq(info(client, "tarn_cold_keys"), 2);
    redisFree(client);
    server_stop(&server);
}
END_TEST

START_TEST(values_that_compaction_brings_back_count_against_maxmemory) {
    struct server server = server_start(OPTIONS, "--cold-spills-all yes --appendonly no", NULL);
    redisContext *client = server_connect(&server);
    EXPECT(client, "+OK", "DEBUG POPULATE 3000 key 1000");
    ck_assert_int_eq(info(client, "tarn_cold_keys"), 3000);
    EXPECT(client, "+OK", "CONFIG SET maxmemory 10gb"); /* The drill rests. */
    expect_info(client, "tarn_cold_files", 0);
    /* Compaction releases its files before its memory. */
    eventually_int(info(client, "mem_not_counted_for_evict"), <, 200000);
    redisFree(client);
    server_stop(&server);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        the_variable_spills_values_on_a_primary_on_a_replica_and_after_a_start,
        the_second_variable_compresses_every_value_with_changing_dictionaries,
        debug_and_memory_see_a_cold_value_like_a_warm_one,
        values_that_compaction_brings_back_count_against_maxmemory,
    };
    return unit_run(unit_suite("cold drill", tests, UNIT_COUNT(tests)));
}
