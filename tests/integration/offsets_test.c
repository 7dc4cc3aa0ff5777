/* Tarn replicas and redis-server replicas of one Tarn primary report offsets on one scale, so a
 * higher offset never lacks a write. sentinel_test.c has the same with a real Sentinel. */
#include "tests/integration/redis.h"
#include "tests/integration/replicas.h"

#define OPTION_BYTES 128
#define PIPELINE 300

/* A primary with a Tarn replica. */
struct group {
    struct server primary;
    struct server replica;
    redisContext *client;
    redisContext *of_replica;
    char replicaof[OPTION_BYTES];
};

static struct group group_start(const char *workers, const char *options) {
    struct group group = {.primary = server_start(workers, options, NULL)};
    snprintf(group.replicaof, sizeof(group.replicaof), "--replicaof 127.0.0.1 %d",
             group.primary.port);
    group.replica = server_start(group.replicaof, NULL);
    group.client = server_connect(&group.primary);
    group.of_replica = server_connect(&group.replica);
    wait_for_link(group.of_replica, true);
    return group;
}

static void group_stop(struct group *group) {
    redisFree(group->client);
    redisFree(group->of_replica);
    server_stop(&group->replica);
    server_stop(&group->primary);
}

static struct redis redis_join(const char *replicaof) {
    struct redis redis;
    redis_make_folder(&redis);
    redis_start(&redis, replicaof, NULL);
    wait_for_link(redis.client, true);
    return redis;
}

static void redis_leave(struct redis *redis) {
    redis_stop(redis);
    redis_remove_folder(redis);
}

/* The commands of the pipelined writes are much longer than their effects. */
static void write_all_kinds(redisContext *client) {
    for (int i = 0; i < PIPELINE; i++) {
        redisAppendCommand(client, "ZADD z%d 1.25 a 2 b", i);
        redisAppendCommand(client, "SET s%d 1 EX 1000", i);
    }
    for (int i = 0; i < 2 * PIPELINE; i++) {
        void *reply = NULL;
        ck_assert_int_eq(redisGetReply(client, &reply), REDIS_OK);
        freeReplyObject(reply);
    }
    ck_assert_str_eq(client_ask_with(client, "SET large", 100000).bytes, "+OK");
    client_ask_with(client, "RPUSH list", 100000);
    client_ask(client,
               "EVAL redis.call('select',2);redis.call('incr','n');redis.call('del','n') 0");
    client_ask(client, "XADD stream * a 1");
    client_ask(client, "PUBLISH news text");
}

static void expect_offset_of_primary(redisContext *primary, redisContext *replica) {
    eventually_int(info(replica, "slave_repl_offset"), ==, info(primary, "master_repl_offset"));
}

START_TEST(redis_servers_that_join_late_or_come_back_have_the_offset_of_the_primary) {
    struct group group = group_start(server_worker_options[_i], "--repl-ping-replica-period 1");
    write_all_kinds(group.client);
    struct redis first = redis_join(group.replicaof);
    write_all_kinds(group.client);
    struct redis second = redis_join(group.replicaof);
    for (int i = 0; i < 20; i++) {
        client_ask(group.client, "INCR counter");
        EXPECT(group.client, ":3", "WAIT 3 0");
    }
    expect_offset_of_primary(group.client, first.client);
    expect_offset_of_primary(group.client, second.client);
    expect_offset_of_primary(group.client, group.of_replica);
    /* Both are away while the primary writes, and go on without a new copy. */
    redis_leave(&second);
    redis_expect(&first, "OK", "SAVE");
    redis_stop(&first);
    expect_info(group.client, "connected_slaves", 1);
    write_all_kinds(group.client);
    const long long copies = info(group.client, "sync_full");
    redis_start(&first, group.replicaof, NULL);
    expect_offset_of_primary(group.client, first.client);
    ck_assert_int_eq(info(group.client, "sync_full"), copies);
    redis_expect_number(&first, 3, "XLEN stream");
    redis_leave(&first);
    group_stop(&group);
}
END_TEST

START_TEST(the_replica_with_one_more_write_has_the_higher_offset_when_the_primary_is_dead) {
    for (int is_redis_stale = 0; is_redis_stale < 2; is_redis_stale++) {
        struct group group = group_start(server_worker_options[_i], "--appendonly yes");
        struct redis redis = redis_join(group.replicaof);
        redisContext *stale = is_redis_stale ? redis.client : group.of_replica;
        redisContext *whole = is_redis_stale ? group.of_replica : redis.client;
        write_all_kinds(group.client);
        EXPECT(group.client, ":2", "WAIT 2 0");
        /* The primary refuses this replica's login from now on. */
        EXPECT(stale, "+OK", "CONFIG SET masterauth wrong masteruser nobody");
        EXPECT(stale, ":1", "CLIENT KILL TYPE master");
        EXPECT(group.client, "+OK", "SET last 1");
        expect_soon(whole, "1", "GET last");
        server_kill(&group.primary);
        EXPECT(stale, "nil", "GET last");
        ck_assert_int_gt(info(whole, "slave_repl_offset"), info(stale, "slave_repl_offset"));
        redis_leave(&redis);
        server_restart(&group.primary, NULL);
        group_stop(&group);
    }
}
END_TEST

START_TEST(a_redis_server_below_a_tarn_replica_has_the_offset_of_a_padded_log) {
    struct group group = group_start(server_worker_options[_i], NULL);
    char replicaof[OPTION_BYTES];
    snprintf(replicaof, sizeof(replicaof), "--replicaof 127.0.0.1 %d", group.replica.port);
    struct redis direct = redis_join(group.replicaof);
    struct redis below = redis_join(replicaof);
    write_all_kinds(group.client);
    eventually_int(info(below.client, "slave_repl_offset"), >=,
                   info(group.client, "master_repl_offset"));
    /* A PING of the Tarn replica is made up for by the next write. */
    EXPECT(group.client, "+OK", "SET last 1");
    expect_offset_of_primary(group.client, below.client);
    redis_leave(&below);
    redis_leave(&direct);
    group_stop(&group);
}
END_TEST

/* Returns how far a transaction of fixed size moves the primary's offset. */
static long long measure_write(redisContext *client) {
    const long long before = info(client, "master_repl_offset");
    EXPECT(client, "+OK", "MSET {k}a 1 {k}b 2 {k}c 3 {k}d 4");
    return info(client, "master_repl_offset") - before;
}

START_TEST(the_log_is_padded_only_while_a_redis_server_is_there_or_may_come_back) {
    struct group group = group_start(server_worker_options[_i], "--repl-backlog-ttl 1");
    const long long plain = measure_write(group.client);
    struct redis redis = redis_join(group.replicaof);
    ck_assert_int_gt(measure_write(group.client), plain);
    redis_leave(&redis);
    for (struct patience patience = PATIENCE_WITH(.interval_ms = 50);
         measure_write(group.client) != plain;) {
        patience_wait(&patience, "the size of a write does not return to normal");
    }
    group_stop(&group);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        redis_servers_that_join_late_or_come_back_have_the_offset_of_the_primary,
        the_replica_with_one_more_write_has_the_higher_offset_when_the_primary_is_dead,
        a_redis_server_below_a_tarn_replica_has_the_offset_of_a_padded_log,
        the_log_is_padded_only_while_a_redis_server_is_there_or_may_come_back,
    };
    return unit_run(server_suite("offsets", tests, UNIT_COUNT(tests)));
}
