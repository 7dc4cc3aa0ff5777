/* FAILOVER with real processes: roles change, and no acknowledged write is lost. */
#include "tests/integration/process.h"

#include "tests/integration/server.h"

#include <pthread.h>
#include <stdatomic.h>

#define WRITERS 3
#define WRITES_BEFORE 100 /* of each, before anything is done to the primary */

static const char options[] = "--enable-debug-command yes --save";

struct pair {
    struct server primary;
    struct server second;
    redisContext *client;
    redisContext *replica;
};

/* ---- INFO ---- */

static bool info_has(redisContext *client, const char *line) {
    redisReply *reply = redisCommand(client, "INFO replication");
    ck_assert_ptr_nonnull(reply);
    bool has = reply->type == REDIS_REPLY_STRING && strstr(reply->str, line) != NULL;
    freeReplyObject(reply);
    return has;
}

static void wait_for(redisContext *client, const char *line) {
    eventually_msg(info_has(client, line), "INFO never has %s", line);
}

static void expect_same(redisContext *one, redisContext *other) {
    for (struct patience patience = PATIENCE;;) {
        struct reply_text wanted = client_ask(one, "DEBUG DIGEST");
        if (strcmp(client_ask(other, "DEBUG DIGEST").bytes, wanted.bytes) == 0) {
            return;
        }
        patience_wait(&patience, "they differ");
    }
}

/* ---- a primary and its replica ---- */

static void follow(redisContext *replica, int port) {
    char command[64];
    snprintf(command, sizeof(command), "REPLICAOF 127.0.0.1 %d", port);
    EXPECT(replica, "+OK", command);
}

static struct pair pair_start(const char *primary, const char *replica) {
    struct pair pair = {.primary = server_start(primary, options, NULL),
                        .second = server_start(replica, options, NULL)};
    pair.client = server_connect(&pair.primary);
    pair.replica = server_connect(&pair.second);
    EXPECT(pair.client, "+OK", "DEBUG POPULATE 2000 key 100");
    follow(pair.replica, pair.primary.port);
    wait_for(pair.replica, "master_link_status:up");
    wait_for(pair.client, "state=online");
    expect_same(pair.client, pair.replica);
    return pair;
}

static void pair_stop(struct pair *pair) {
    redisFree(pair->client);
    redisFree(pair->replica);
    server_stop(&pair->second);
    server_stop(&pair->primary);
}

static const char *failover_to(const struct server *server, const char *more) {
    static char command[128];
    snprintf(command, sizeof(command), "FAILOVER TO 127.0.0.1 %d %s", server->port, more);
    return command;
}

/* The replica is the primary now, and neither took a copy of the other. */
static void expect_swapped(struct pair *pair) {
    wait_for(pair->client, "master_failover_state:no-failover");
    wait_for(pair->client, "master_link_status:up");
    ck_assert(info_has(pair->client, "role:slave"));
    ck_assert(info_has(pair->replica, "role:master"));
    ck_assert(info_has(pair->client, "tarn_syncs_of_all_slots:0"));
    EXPECT(pair->client, "-READONLY You can't write against a read only replica.", "SET key 1");
    EXPECT(pair->replica, "+OK", "SET behind 1");
    expect_same(pair->replica, pair->client);
    struct reply_text words = client_ask(pair->client, "CONFIG GET replicaof");
    char wanted[64];
    snprintf(wanted, sizeof(wanted), "127.0.0.1 %d", pair->second.port);
    ck_assert_msg(strstr(words.bytes, wanted) != NULL, "replicaof is %s", words.bytes);
    EXPECT(pair->replica, "[replicaof ]", "CONFIG GET replicaof");
}

/* ---- writers ---- */

struct writers {
    const struct server *server;
    pthread_t threads[WRITERS];
    atomic_int begun;
    atomic_llong acknowledged[WRITERS];
};

/* Until it is told that this is no primary. */
static void *write_main(void *context) {
    struct writers *writers = context;
    redisContext *client = server_connect(writers->server);
    int number = atomic_fetch_add(&writers->begun, 1);
    for (;;) {
        redisReply *reply = redisCommand(client, "INCR counter:%d", number);
        ck_assert_ptr_nonnull(reply);
        bool is_over = reply->type == REDIS_REPLY_ERROR;
        if (is_over) {
            ck_assert_msg(strncmp(reply->str, "READONLY", 8) == 0, "%s", reply->str);
        } else {
            atomic_store(&writers->acknowledged[number], reply->integer);
        }
        freeReplyObject(reply);
        if (is_over) {
            redisFree(client);
            return NULL;
        }
    }
}

/* Returns once each of them writes. */
static void writers_begin(struct writers *writers, const struct server *server) {
    *writers = (struct writers){.server = server};
    for (int i = 0; i < WRITERS; i++) {
        ck_assert_int_eq(pthread_create(&writers->threads[i], NULL, write_main, writers), 0);
    }
    for (int i = 0; i < WRITERS; i++) {
        eventually_int(atomic_load(&writers->acknowledged[i]), >=, WRITES_BEFORE);
    }
}

/* ---- tests ---- */

static const struct pairing {
    const char *primary;
    const char *replica;
} pairings[] = {
    {"--workers 1", "--workers 3"},
    {"--workers 3", "--workers 1 --appendonly no"},
    {"--workers 3 --appendonly no", "--workers 3"},
};

START_TEST(failover_under_load_loses_no_write_and_copies_nothing) {
    struct pair pair = pair_start(pairings[_i].primary, pairings[_i].replica);
    struct writers writers;
    writers_begin(&writers, &pair.primary);
    EXPECT(pair.client, "+OK", _i == 0 ? "FAILOVER" : failover_to(&pair.second, ""));
    for (int i = 0; i < WRITERS; i++) {
        pthread_join(writers.threads[i], NULL);
    }
    for (int i = 0; i < WRITERS; i++) {
        char command[32];
        char wanted[32];
        snprintf(command, sizeof(command), "GET counter:%d", i);
        snprintf(wanted, sizeof(wanted), "%lld", atomic_load(&writers.acknowledged[i]));
        EXPECT(pair.replica, wanted, command);
    }
    expect_swapped(&pair);
    /* And back. */
    wait_for(pair.replica, "state=online");
    EXPECT(pair.replica, "+OK", "FAILOVER TIMEOUT 60000");
    wait_for(pair.client, "role:master");
    wait_for(pair.replica, "master_link_status:up");
    EXPECT(pair.client, "+OK", "SET again 1");
    expect_same(pair.client, pair.replica);
    ck_assert(info_has(pair.replica, "tarn_syncs_of_all_slots:1"));
    ck_assert(info_has(pair.client, "tarn_divergences:0"));
    ck_assert(info_has(pair.replica, "tarn_divergences:0"));
    pair_stop(&pair);
}
END_TEST

START_TEST(failover_holds_writes_until_it_is_aborted_or_the_time_is_over) {
    struct pair pair = pair_start(server_worker_options[_i], "--workers 1");
    redisContext *writer = server_connect(&pair.primary);
    server_pause(&pair.second);
    EXPECT(pair.client, "+OK", "SET key 1");
    EXPECT(pair.client, "+OK", failover_to(&pair.second, ""));
    ck_assert(info_has(pair.client, "master_failover_state:waiting-for-sync"));
    client_send(writer, "SET key 2");
    expect_quiet(writer);
    EXPECT(pair.client, "1", "GET key");
    EXPECT(pair.client, "-ERR FAILOVER already in progress.", "FAILOVER");
    EXPECT(pair.client, "-ERR REPLICAOF not allowed while failing over.", "REPLICAOF NO ONE");
    EXPECT(pair.client, "+OK", "FAILOVER ABORT");
    ck_assert_str_eq(client_read(writer).bytes, "+OK");
    EXPECT(pair.client, "-ERR No failover in progress.", "FAILOVER ABORT");
    EXPECT(pair.client, "+OK", "FAILOVER TIMEOUT 50");
    client_send(writer, "SET key 3");
    ck_assert_str_eq(client_read(writer).bytes, "+OK");
    ck_assert(info_has(pair.client, "role:master"));
    ck_assert(info_has(pair.client, "master_failover_state:no-failover"));
    server_expect_log(&pair.primary, "Replica never caught up before timeout");
    server_resume(&pair.second);
    expect_same(pair.client, pair.replica);
    ck_assert(info_has(pair.replica, "role:slave"));
    redisFree(writer);
    pair_stop(&pair);
}
END_TEST

START_TEST(failover_and_client_pause_do_not_end_each_other) {
    struct pair pair = pair_start(server_worker_options[_i], "--workers 1");
    redisContext *writer = server_connect(&pair.primary);
    server_pause(&pair.second);
    EXPECT(pair.client, "+OK", "SET key 1");
    EXPECT(pair.client, "+OK", "CLIENT PAUSE 600000 WRITE");
    EXPECT(pair.client, "+OK", "FAILOVER");
    EXPECT(pair.client, "+OK", "CLIENT UNPAUSE");
    client_send(writer, "SET key 2");
    expect_quiet(writer);
    EXPECT(pair.client, "+OK", "FAILOVER ABORT");
    EXPECT_NEXT(writer, "+OK");

    /* A pause of all commands that has expired does not make the failover hold reads. */
    EXPECT(pair.client, "+OK", "CLIENT PAUSE 1 ALL");
    EXPECT(pair.client, "+OK", "FAILOVER");
    EXPECT(pair.client, "2", "GET key");
    EXPECT(pair.client, "+OK", "CLIENT PAUSE 600000 WRITE");
    EXPECT(pair.client, "+OK", "FAILOVER ABORT");
    client_send(writer, "SET key 3");
    expect_quiet(writer);
    EXPECT(pair.client, "+OK", "CLIENT UNPAUSE");
    EXPECT_NEXT(writer, "+OK");
    server_resume(&pair.second);
    redisFree(writer);
    pair_stop(&pair);
}
END_TEST

START_TEST(forced_failover_goes_on_with_a_target_that_answers_late) {
    struct pair pair = pair_start(server_worker_options[_i], "--workers 1");
    server_pause(&pair.second);
    EXPECT(pair.client, "+OK", "SET key 1");
    EXPECT(pair.client, "+OK", failover_to(&pair.second, "FORCE TIMEOUT 10"));
    wait_for(pair.client, "master_failover_state:failover-in-progress");
    ck_assert(info_has(pair.client, "role:slave"));
    /* First it is thought better of: what was there is there, and goes on. */
    EXPECT(pair.client, "+OK", "FAILOVER ABORT");
    ck_assert(info_has(pair.client, "role:master"));
    EXPECT(pair.client, "+OK", "SET key 2");
    server_resume(&pair.second);
    wait_for(pair.client, "state=online");
    expect_same(pair.client, pair.replica);
    ck_assert(info_has(pair.replica, "tarn_syncs_of_all_slots:1"));
    server_pause(&pair.second);
    EXPECT(pair.client, "+OK", "SET key 3");
    EXPECT(pair.client, "+OK", failover_to(&pair.second, "FORCE TIMEOUT 10"));
    wait_for(pair.client, "master_failover_state:failover-in-progress");
    server_resume(&pair.second);
    expect_swapped(&pair);
    pair_stop(&pair);
}
END_TEST

/* The primary has not heard yet that the replica has all. */
START_TEST(failover_works_as_soon_as_the_replica_says_that_its_link_is_up) {
    enum { ROUNDS = 8 };
    struct server servers[2];
    redisContext *clients[2];
    for (int i = 0; i < 2; i++) {
        servers[i] = server_start(server_worker_options[_i], options, NULL);
        clients[i] = server_connect(&servers[i]);
    }
    EXPECT(clients[0], "+OK", "SET key value");
    follow(clients[1], servers[0].port);
    for (int i = 0; i < ROUNDS; i++) {
        redisContext *primary = clients[i % 2];
        redisContext *replica = clients[1 - i % 2];
        wait_for(replica, "master_link_status:up");
        EXPECT(primary, "+OK", failover_to(&servers[1 - i % 2], "TIMEOUT 60000"));
        wait_for(replica, "role:master");
        wait_for(primary, "master_failover_state:no-failover");
        EXPECT(replica, "value", "GET key");
    }
    for (int i = 0; i < 2; i++) {
        redisFree(clients[i]);
        server_stop(&servers[i]);
    }
}
END_TEST

START_TEST(failover_refuses_what_cannot_be) {
    struct pair pair = {.primary = server_start("--workers 1", options, NULL)};
    pair.client = server_connect(&pair.primary);
    EXPECT(pair.client, "-ERR FAILOVER requires connected replicas.", "FAILOVER FORCE");
    EXPECT(pair.client, "-ERR syntax error", "FAILOVER ABORT FORCE");
    EXPECT(pair.client, "-ERR syntax error", "FAILOVER TO 127.0.0.1");
    EXPECT(pair.client, "-ERR syntax error", "FAILOVER TIMEOUT 10 TIMEOUT 20");
    EXPECT(pair.client, "-ERR FAILOVER timeout must be greater than 0", "FAILOVER TIMEOUT 0");
    EXPECT(pair.client, "-ERR value is not an integer or out of range", "FAILOVER TO a b");
    EXPECT(pair.client,
           "-ERR The failover target is already a primary with a different replication ID",
           "REPLCONF tarn-link 1 00112233445566778899aabbccddeeff FAILOVER 1:00");
    redisFree(pair.client);
    server_stop(&pair.primary);
    pair = pair_start("--workers 1", "--workers 1");
    EXPECT(pair.client,
           "-ERR FAILOVER with force option requires both a timeout and target HOST and IP.",
           "FAILOVER FORCE TIMEOUT 10");
    EXPECT(pair.client, "-ERR FAILOVER target HOST and PORT is not a replica.",
           "FAILOVER TO 127.0.0.1 1");
    EXPECT(pair.replica, "-ERR FAILOVER is not valid when server is a replica.", "FAILOVER");
    EXPECT(pair.replica, "-ERR The failover target has a different replication ID",
           "REPLCONF tarn-link 1 00112233445566778899aabbccddeeff FAILOVER 1:00");
    pair_stop(&pair);
}
END_TEST

/* ---- the end of a primary, and what is known of its replica ---- */

/* INFO's field of a shutdown that waits, or -1. */
static long long shutdown_in_ms(redisContext *client) {
    static const char name[] = "shutdown_in_milliseconds:";
    redisReply *reply = redisCommand(client, "INFO server");
    ck_assert_ptr_nonnull(reply);
    const char *line = strstr(reply->str, name);
    long long left_ms = line == NULL ? -1 : strtoll(line + sizeof(name) - 1, NULL, 10);
    freeReplyObject(reply);
    return left_ms;
}

START_TEST(shutdown_waits_for_replicas_unless_told_otherwise) {
    struct pair pair = pair_start(server_worker_options[_i], "--workers 1");
    EXPECT(pair.client, "+OK", "CONFIG SET shutdown-timeout 60");
    redisContext *other = server_connect(&pair.primary);
    server_pause(&pair.second);
    EXPECT(pair.client, "+OK", "SET key 1");
    client_send(other, "SHUTDOWN");
    server_expect_log(&pair.primary, "Waiting for replicas before shutting down.");
    long long left_ms = shutdown_in_ms(pair.client);
    ck_assert_msg(left_ms > 0 && left_ms <= 60000, "%lld ms", left_ms);
    EXPECT(pair.client, "+OK", "SHUTDOWN ABORT");
    ck_assert_int_eq(shutdown_in_ms(pair.client), -1);
    ck_assert_str_eq(client_read(other).bytes, "-ERR Errors trying to SHUTDOWN. Check logs.");
    EXPECT(pair.client, "-ERR No shutdown in progress.", "SHUTDOWN ABORT");
    EXPECT(pair.client, "+OK", "SET key 2");
    client_send(other, "SHUTDOWN");
    server_resume(&pair.second);
    expect_closed(other);
    EXPECT(pair.replica, "2", "GET key");
    redisFree(other);
    redisFree(pair.client);
    redisFree(pair.replica);
    server_stop(&pair.second);
    ck_assert_int_eq(waitpid(pair.primary.pid, NULL, 0), pair.primary.pid);
    server_remove_folder(pair.primary.folder);
}
END_TEST

/* The copied data may not be on disk yet. */
START_TEST(replica_that_is_promoted_right_after_its_copy_keeps_what_it_answers) {
    struct server primary = server_start(server_worker_options[_i], options, NULL);
    struct server second = server_start(server_worker_options[_i], options, NULL);
    redisContext *client = server_connect(&primary);
    redisContext *replica = server_connect(&second);
    EXPECT(client, "+OK", "DEBUG POPULATE 200000 key 200");
    follow(replica, primary.port);
    wait_for(replica, "master_link_status:up");
    EXPECT(replica, "+OK", "REPLICAOF NO ONE");
    EXPECT(replica, "+OK", "SET behind 1");
    redisFree(replica);
    server_kill(&second);
    server_restart(&second, server_worker_options[_i], options, NULL);
    replica = server_connect(&second);
    EXPECT(replica, "1", "GET behind");
    EXPECT(replica, ":200001", "DBSIZE");
    redisFree(client);
    redisFree(replica);
    server_stop(&second);
    server_stop(&primary);
}
END_TEST

static void read_id(redisContext *client, char id[41]) {
    redisReply *reply = redisCommand(client, "INFO replication");
    const char *found = strstr(reply->str, "tarn_node_id:");
    ck_assert_ptr_nonnull(found);
    memcpy(id, found + strlen("tarn_node_id:"), 40);
    id[40] = '\0';
    freeReplyObject(reply);
}

START_TEST(nodes_keep_their_id_over_restarts) {
    static const char *const kept[] = {"--appendonly yes", "--appendonly no"};
    struct server server = server_start(kept[_i], options, NULL);
    redisContext *client = server_connect(&server);
    char id[41];
    char later[41];
    read_id(client, id);
    EXPECT(client, "+OK", "SET key 1");
    if (_i == 1) {
        EXPECT(client, "+OK", "SAVE");
    }
    redisFree(client);
    server_kill(&server);
    server_restart(&server, kept[_i], options, NULL);
    client = server_connect(&server);
    read_id(client, later);
    ck_assert_str_eq(id, later);
    redisFree(client);
    server_stop(&server);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        failover_holds_writes_until_it_is_aborted_or_the_time_is_over,
        failover_and_client_pause_do_not_end_each_other,
        forced_failover_goes_on_with_a_target_that_answers_late,
        failover_works_as_soon_as_the_replica_says_that_its_link_is_up,
        shutdown_waits_for_replicas_unless_told_otherwise,
        replica_that_is_promoted_right_after_its_copy_keeps_what_it_answers,
        nodes_keep_their_id_over_restarts,
    };
    Suite *suite = server_suite("failover", tests, UNIT_COUNT(tests));
    TCase *others = tcase_create("others");
    tcase_set_timeout(others, UNIT_TIMEOUT_SECONDS);
    tcase_add_loop_test(others, failover_under_load_loses_no_write_and_copies_nothing, 0,
                        (int)UNIT_COUNT(pairings));
    tcase_add_test(others, failover_refuses_what_cannot_be);
    suite_add_tcase(suite, others);
    return unit_run(suite);
}
