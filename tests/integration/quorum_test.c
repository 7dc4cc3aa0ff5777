/* What a client is told of the replicas that hold its writes, with replicas that are stopped and
 * killed: WAIT, WAITAOF, CLIENT QUORUM, write-quorum, min-replicas-to-write. */
#include "tests/integration/replicas.h"

#define REPLICAS 2
#define UNKNOWN(members)                                                                           \
    "-NOQUORUM " #members " nodes did not acknowledge the write in time: the outcome is unknown"
#define NOT_HELD                                                                                   \
    "-NOQUORUM 3 nodes did not acknowledge the data being read, so a failover could still roll "   \
    "it back"
#define TWO_OF_THREE ". Reachable: 2 of 3. Start the missing replicas, or lower the quorum"

struct shard {
    struct server primary;
    struct server seconds[REPLICAS];
    redisContext *client;
};

/* A replica that does not have to write its data before it counts. */
static struct server replica_start(const struct server *primary, const char *appendonly) {
    char replicaof[64];
    snprintf(replicaof, sizeof(replicaof), "--replicaof 127.0.0.1 %d", primary->port);
    return server_start(appendonly, "--save", replicaof, NULL);
}

static void wait_for_members(redisContext *client, const char *count) {
    char command[64];
    snprintf(command, sizeof(command), "WAIT %s 0", count + 1);
    EXPECT(client, "+OK", "SET before 1");
    EXPECT(client, count, command);
}

static struct shard shard_start(const char *workers) {
    struct shard shard = {.primary = server_start(workers, "--save", NULL)};
    shard.client = server_connect(&shard.primary);
    shard.seconds[0] = replica_start(&shard.primary, "--appendonly yes");
    shard.seconds[1] = replica_start(&shard.primary, "--appendonly no");
    wait_for_members(shard.client, ":2");
    return shard;
}

static void shard_stop(struct shard *shard) {
    redisFree(shard->client);
    for (size_t i = 0; i < REPLICAS; i++) {
        server_stop(&shard->seconds[i]);
    }
    server_stop(&shard->primary);
}

static void wait_for_figure(const struct shard *shard, const char *name, long long figure) {
    eventually_int(info(shard->client, name), ==, figure);
}

/* It has gone, and the primary knows. */
static void replica_kill(struct shard *shard, size_t i, long long left) {
    server_kill(&shard->seconds[i]);
    wait_for_figure(shard, "connected_slaves", left);
}

static void replica_return(struct shard *shard, size_t i, const char *appendonly) {
    char replicaof[64];
    snprintf(replicaof, sizeof(replicaof), "--replicaof 127.0.0.1 %d", shard->primary.port);
    server_restart(&shard->seconds[i], appendonly, "--save", replicaof, NULL);
}

/* ---- WAIT ---- */

START_TEST(wait_tells_how_many_replicas_hold_the_write) {
    struct shard shard = shard_start(server_worker_options[_i]);
    redisContext *other = server_connect(&shard.primary);
    EXPECT(shard.client, "+OK", "SET key 1");
    EXPECT(shard.client, ":2", "WAIT 2 0");
    server_pause(&shard.seconds[0]);
    EXPECT(shard.client, "+OK", "SET key 2");
    EXPECT(shard.client, ":1", "WAIT 1 0");
    EXPECT(shard.client, ":1", "WAIT 2 50");
    /* Who has written nothing since waits for nobody. */
    EXPECT(other, ":2", "WAIT 2 0");
    /* What stands behind WAIT in the pipeline is answered behind it, others at once. */
    client_send(shard.client, "SET key 3");
    client_send(shard.client, "WAIT 2 0");
    client_send(shard.client, "GET key");
    EXPECT_NEXT(shard.client, "+OK");
    EXPECT(other, "3", "GET key");
    expect_quiet(shard.client);
    server_resume(&shard.seconds[0]);
    EXPECT_NEXT(shard.client, ":2");
    EXPECT_NEXT(shard.client, "3");
    replica_kill(&shard, 1, 1);
    EXPECT(shard.client, "+OK", "SET key 4");
    EXPECT(shard.client, ":1", "WAIT 1 0");
    EXPECT(shard.client, ":1", "WAIT 2 50");
    client_send(shard.client, "WAIT 2 0");
    replica_return(&shard, 1, "--appendonly no");
    EXPECT_NEXT(shard.client, ":2");
    redisFree(other);
    shard_stop(&shard);
}
END_TEST

/* A script keeps the replica from applying the write, which the replica's log has all the same. */
START_TEST(wait_counts_a_replica_only_once_its_clients_see_the_write) {
    struct shard shard = shard_start(server_worker_options[_i]);
    redisContext *script = server_connect(&shard.seconds[0]);
    redisContext *reader = server_connect(&shard.seconds[0]);
    EXPECT(script, "+OK", "CONFIG SET busy-reply-threshold 10");
    client_send(script, "EVAL_RO repeat\tuntil(false) 1 key");
    server_expect_log(&shard.seconds[0], "A script runs for");
    EXPECT(shard.client, "+OK", "CLIENT QUORUM WRITE 3 TIMEOUT 0");
    EXPECT(shard.client, "+OK", "SET key 1");
    EXPECT(shard.client, ":1", "WAIT 1 0");
    EXPECT(shard.client, ":1", "WAIT 2 50");
    EXPECT(reader, "+OK", "SCRIPT KILL");
    EXPECT(shard.client, ":2", "WAIT 2 0");
    expect_soon(reader, "1", "GET key"); /* Until the script has ended, the reply is BUSY. */
    redisFree(script);
    redisFree(reader);
    shard_stop(&shard);
}
END_TEST

START_TEST(waitaof_counts_those_that_have_a_disk) {
    struct shard shard = shard_start(server_worker_options[_i]);
    EXPECT(shard.client, "+OK", "SET key 1");
    EXPECT(shard.client, "[:1 :1]", "WAITAOF 1 1 0");
    EXPECT(shard.client, "[:1 :1]", "WAITAOF 1 2 50");
    server_pause(&shard.seconds[0]);
    EXPECT(shard.client, "+OK", "SET key 2");
    EXPECT(shard.client, "[:1 :0]", "WAITAOF 1 0 0");
    EXPECT(shard.client, "[:1 :0]", "WAITAOF 0 1 50");
    client_send(shard.client, "WAITAOF 0 1 0");
    server_resume(&shard.seconds[0]);
    EXPECT_NEXT(shard.client, "[:1 :1]");
    shard_stop(&shard);
}
END_TEST

/* ---- quorums ---- */

START_TEST(replies_of_a_quorum_keep_their_order_and_hold_nobody_else) {
    struct shard shard = shard_start(server_worker_options[_i]);
    redisContext *careful = server_connect(&shard.primary);
    EXPECT(careful, "+OK", "CLIENT QUORUM WRITE 3 READ 1 TIMEOUT 0");
    EXPECT(careful, "+OK", "SET key 1");
    server_pause(&shard.seconds[1]);
    client_send(careful, "SET key 2");
    client_send(careful, "INCR other");
    client_send(careful, "GET key");
    client_send(careful, "PING");
    client_send(careful, "MSET one 1 two 2 three 3");
    EXPECT(shard.client, "+OK", "SET mine 3");
    EXPECT(shard.client, "3", "GET mine");
    /* They run meanwhile. */
    expect_soon(shard.client, "3", "GET three");
    EXPECT(shard.client, "1", "GET other");
    expect_quiet(careful);
    server_resume(&shard.seconds[1]);
    EXPECT_NEXT(careful, "+OK");
    EXPECT_NEXT(careful, ":1");
    EXPECT_NEXT(careful, "2");
    EXPECT_NEXT(careful, "+PONG");
    EXPECT_NEXT(careful, "+OK");
    redisFree(careful);
    shard_stop(&shard);
}
END_TEST

START_TEST(reads_of_a_quorum_show_what_so_many_hold) {
    struct shard shard = shard_start(server_worker_options[_i]);
    redisContext *careful = server_connect(&shard.primary);
    EXPECT(careful, "+OK", "CLIENT QUORUM WRITE 3 TIMEOUT 50");
    server_pause(&shard.seconds[1]);
    EXPECT(shard.client, "+OK", "SET key 1");
    EXPECT(careful, NOT_HELD, "GET key");
    EXPECT(careful, UNKNOWN(3), "INCR key");
    EXPECT(careful, "+PONG", "PING");
    EXPECT(shard.client, "2", "GET key");
    ck_assert_int_eq(info(shard.client, "quorum_timeouts"), 2);
    /* Two are enough for who asks for two. */
    EXPECT(careful, "+OK", "CLIENT QUORUM WRITE 2 TIMEOUT 0");
    EXPECT(careful, ":3", "INCR key");
    server_resume(&shard.seconds[1]);
    EXPECT(careful, "+OK", "CLIENT QUORUM WRITE 3 TIMEOUT 0");
    EXPECT(careful, "3", "GET key");
    redisFree(careful);
    shard_stop(&shard);
}
END_TEST

START_TEST(a_reply_waits_for_as_long_as_was_wanted_when_its_command_ran) {
    struct shard shard = shard_start(server_worker_options[_i]);
    redisContext *careful = server_connect(&shard.primary);
    EXPECT(careful, "+OK", "CLIENT QUORUM WRITE 3 TIMEOUT 50");
    server_pause(&shard.seconds[1]);
    /* In one tick: client_send() sends both. */
    ck_assert_int_eq(redisAppendCommand(careful, "SET key 1"), REDIS_OK);
    client_send(careful, "CLIENT QUORUM WRITE 3 TIMEOUT 0");
    EXPECT_NEXT(careful, UNKNOWN(3));
    EXPECT_NEXT(careful, "+OK");
    server_resume(&shard.seconds[1]);
    redisFree(careful);
    shard_stop(&shard);
}
END_TEST

START_TEST(the_nodes_quorum_holds_for_all_until_it_is_given_up) {
    struct shard shard = shard_start(server_worker_options[_i]);
    EXPECT(shard.client, "+OK", "CONFIG SET write-quorum 3 write-quorum-timeout 0");
    EXPECT(shard.client, "+OK", "SET key 1");
    EXPECT(shard.client, "+OK", "CONFIG SET write-quorum-timeout 100");
    replica_kill(&shard, 0, 1);
    EXPECT(shard.client, UNKNOWN(3) TWO_OF_THREE, "SET key 2");
    EXPECT(shard.client, "+OK", "CONFIG SET write-quorum-timeout 0");
    client_send(shard.client, "SET key 3");
    replica_return(&shard, 0, "--appendonly yes");
    EXPECT_NEXT(shard.client, "+OK");
    replica_kill(&shard, 0, 1);
    EXPECT(shard.client, "+OK", "CONFIG SET write-quorum 2");
    EXPECT(shard.client, "+OK", "SET key 4");
    EXPECT(shard.client, "4", "GET key");
    replica_return(&shard, 0, "--appendonly yes");
    shard_stop(&shard);
}
END_TEST

/* More than a test's time, if each read waited for itself. */
#define READS 400

START_TEST(reads_at_a_quorum_out_of_reach_wait_all_together) {
    struct shard shard = shard_start(server_worker_options[_i]);
    EXPECT(shard.client, "+OK", "CONFIG SET write-quorum 3 write-quorum-timeout 0");
    EXPECT(shard.client, "+OK", "SET key 1");
    replica_kill(&shard, 0, 1);
    EXPECT(shard.client, "+OK", "CONFIG SET write-quorum-timeout 2000");
    for (int i = 0; i < READS; i++) {
        EXPECT(shard.client, NOT_HELD TWO_OF_THREE, "GET key");
    }
    replica_return(&shard, 0, "--appendonly yes");
    expect_soon(shard.client, "1", "GET key");
    shard_stop(&shard);
}
END_TEST

#define NOT_CONFIRMED(readers)                                                                     \
    "-NOQUORUM " #readers " nodes did not verify in time that this server is still their "         \
    "primary, so the read could be stale"

START_TEST(reads_are_answered_once_so_many_have_confirmed_their_primary) {
    struct shard shard = shard_start(server_worker_options[_i]);
    redisContext *careful = server_connect(&shard.primary);
    EXPECT(shard.client, "+OK", "SET key 1");
    EXPECT(careful, "+OK", "CLIENT QUORUM WRITE 1 READ 3 TIMEOUT 0");
    for (int i = 0; i < 100; i++) {
        EXPECT(careful, "1", "GET key");
    }
    EXPECT(careful, "+OK", "CLIENT QUORUM WRITE 1 READ 3 TIMEOUT 50");
    server_pause(&shard.seconds[1]);
    EXPECT(careful, NOT_CONFIRMED(3), "GET key");
    EXPECT(careful, ":2", "INCR key");
    EXPECT(careful, "+OK", "CLIENT QUORUM WRITE 1 READ 2 TIMEOUT 0");
    EXPECT(careful, "2", "GET key");
    server_pause(&shard.seconds[0]);
    client_send(careful, "GET key");
    client_send(careful, "INCR key");
    client_send(careful, "PING");
    client_send(careful, "MGET key other third");
    expect_soon(shard.client, "3", "GET key");
    expect_quiet(careful);
    server_resume(&shard.seconds[1]);
    EXPECT_NEXT(careful, "2");
    EXPECT_NEXT(careful, ":3");
    EXPECT_NEXT(careful, "+PONG");
    EXPECT_NEXT(careful, "[3 nil nil]");
    /* Two of three are no quorum of two once they have left. */
    replica_kill(&shard, 1, 1);
    EXPECT(careful, "+OK", "CLIENT QUORUM WRITE 1 READ 2 TIMEOUT 50");
    EXPECT(careful, NOT_CONFIRMED(2), "GET key");
    server_resume(&shard.seconds[0]);
    EXPECT(careful, "+OK", "CLIENT QUORUM WRITE 1 READ 2 TIMEOUT 0");
    EXPECT(careful, "3", "GET key");
    replica_return(&shard, 1, "--appendonly no");
    redisFree(careful);
    shard_stop(&shard);
}
END_TEST

/* ---- min-replicas-to-write ---- */

#define NO_REPLICAS "-NOREPLICAS Not enough good replicas to write."

START_TEST(writes_are_refused_while_too_few_replicas_are_heard) {
    struct shard shard = shard_start("--workers 3");
    EXPECT(shard.client, "+OK", "CONFIG SET min-replicas-to-write 2 min-replicas-max-lag 1000");
    EXPECT(shard.client, "+OK", "SET key 1");
    ck_assert_int_eq(info(shard.client, "min_slaves_good_slaves"), 2);
    server_pause(&shard.seconds[0]);
    EXPECT(shard.client, "+OK", "CONFIG SET min-replicas-max-lag 1");
    expect_soon(shard.client, NO_REPLICAS, "SET other 1");
    EXPECT(shard.client, "+OK", "MULTI");
    EXPECT(shard.client, NO_REPLICAS, "INCR key");
    EXPECT_PART(shard.client, "-EXECABORT", "EXEC");
    EXPECT(shard.client, "1", "GET key");
    wait_for_figure(&shard, "min_slaves_good_slaves", 1);
    server_resume(&shard.seconds[0]);
    expect_soon(shard.client, "+OK", "SET key 3");
    replica_kill(&shard, 1, 1);
    EXPECT(shard.client, NO_REPLICAS, "SET key 4");
    EXPECT(shard.client, "3", "GET key");
    replica_return(&shard, 1, "--appendonly no");
    expect_soon(shard.client, "+OK", "SET key 5");
    EXPECT(shard.client, "+OK", "CONFIG SET min-replicas-to-write 0");
    shard_stop(&shard);
}
END_TEST

/* Sends a write from a new client, which then closes its sending side. */
static redisContext *write_and_half_close(const struct shard *shard) {
    redisContext *client = server_connect(&shard->primary);
    client_send(client, "SET key value");
    ck_assert_int_eq(shutdown(client->fd, SHUT_WR), 0);
    return client;
}

START_TEST(a_limited_number_of_half_closed_clients_wait_for_the_quorum) {
    struct shard shard = shard_start(server_worker_options[_i]);
    EXPECT(shard.client, "+OK", "CONFIG SET write-quorum 3 write-quorum-timeout 0 maxclients 8");
    for (int round = 0; round < 2; round++) {
        server_pause(&shard.seconds[0]);
        redisContext *waiting = write_and_half_close(&shard);
        eventually_part(client_ask(shard.client, "CLIENT LIST").bytes, "flags=c");
        redisContext *excess = write_and_half_close(&shard);
        expect_closed(excess);
        redisFree(excess);
        server_resume(&shard.seconds[0]);
        EXPECT_NEXT(waiting, "+OK");
        expect_closed(waiting);
        redisFree(waiting);
    }
    shard_stop(&shard);
}
END_TEST

int main(void) {
    const TTest *const tests[] = {
        wait_tells_how_many_replicas_hold_the_write,
        wait_counts_a_replica_only_once_its_clients_see_the_write,
        waitaof_counts_those_that_have_a_disk,
        replies_of_a_quorum_keep_their_order_and_hold_nobody_else,
        reads_of_a_quorum_show_what_so_many_hold,
        a_reply_waits_for_as_long_as_was_wanted_when_its_command_ran,
        the_nodes_quorum_holds_for_all_until_it_is_given_up,
        reads_at_a_quorum_out_of_reach_wait_all_together,
        reads_are_answered_once_so_many_have_confirmed_their_primary,
        a_limited_number_of_half_closed_clients_wait_for_the_quorum,
    };
    Suite *suite = server_suite("integration/quorum", tests, UNIT_COUNT(tests));
    TCase *seconds = tcase_create("seconds");
    tcase_set_timeout(seconds, UNIT_TIMEOUT_SECONDS);
    tcase_add_test(seconds, writes_are_refused_while_too_few_replicas_are_heard);
    suite_add_tcase(suite, seconds);
    return unit_run(suite);
}
