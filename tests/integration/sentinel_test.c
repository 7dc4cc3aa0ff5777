/* Sentinel, as redis-server brings it, watches Tarn servers and fails over between them, also if
 * a replica is a redis-server. */
#include "tests/integration/redis.h"
#include "tests/integration/replicas.h"

static void sentinel_start(struct redis *sentinel, int primary_port) {
    char path[128];
    redis_make_folder(sentinel);
    snprintf(path, sizeof(path), "%s/sentinel.conf", sentinel->folder);
    FILE *file = fopen(path, "w");
    ck_assert_ptr_nonnull(file);
    fprintf(file,
            "port %d\nunixsocket %s/socket\ndir %s\nsentinel monitor pair 127.0.0.1 %d 1\n"
            "sentinel down-after-milliseconds pair 3000\nsentinel failover-timeout pair 10000\n",
            server_free_port(), sentinel->folder, sentinel->folder, primary_port);
    fclose(file);
    sentinel->pid = fork();
    ck_assert_int_ge(sentinel->pid, 0);
    if (sentinel->pid == 0) {
        prctl(PR_SET_PDEATHSIG, SIGKILL);
        execlp("redis-server", "redis-server", path, "--sentinel", "--logfile", "/dev/null",
               (char *)NULL);
        _exit(127);
    }
    redis_connect(sentinel);
    /* Sentinel waits four of these periods before it reconfigures a former primary. The default
     * is 2 s, and that of INFO is 10 s. */
    EXPECT(sentinel->client, "+OK", "SENTINEL DEBUG publish-period 250 info-period 1000");
}

/* Asks until the role is that, on a connection of its own each time: who changes its role at
 * Sentinel's word closes its clients' connections. */
static void expect_role_soon(const struct server *server, const char *role) {
    for (struct patience patience = PATIENCE;;) {
        redisContext *client = server_connect(server);
        redisReply *reply = redisCommand(client, "ROLE");
        bool is_there = reply != NULL && reply->type == REDIS_REPLY_ARRAY &&
                        strcmp(reply->element[0]->str, role) == 0;
        if (reply != NULL) {
            freeReplyObject(reply);
        }
        redisFree(client);
        if (is_there) {
            return;
        }
        patience_wait(&patience, "the role does not become %s", role);
    }
}

/* On a connection of its own, again and again. */
static void expect_value_soon(const struct server *server, const char *value) {
    for (struct patience patience = PATIENCE;;) {
        redisContext *client = server_connect(server);
        redisReply *reply = redisCommand(client, "GET key");
        bool is_there = reply != NULL && reply->str != NULL && strcmp(reply->str, value) == 0;
        if (reply != NULL) {
            freeReplyObject(reply);
        }
        redisFree(client);
        if (is_there) {
            return;
        }
        patience_wait(&patience, "the key does not become %s", value);
    }
}

START_TEST(sentinel_promotes_the_replica_and_takes_the_old_primary_back_as_one) {
    struct server first = server_start("--workers 2", NULL);
    char option[64];
    snprintf(option, sizeof(option), "--replicaof 127.0.0.1 %d", first.port);
    struct server second = server_start(option, NULL);
    redisContext *client = server_connect(&first);
    redisContext *other = server_connect(&second);
    EXPECT(client, "+OK", "SET key value");
    expect_soon(other, "value", "GET key");
    struct redis sentinel;
    sentinel_start(&sentinel, first.port);
    /* It asks the primary for its replicas periodically, and at once when it begins. */
    char wanted[64];
    snprintf(wanted, sizeof(wanted), "127.0.0.1:%d", second.port);
    for (struct patience patience = PATIENCE;;) {
        const struct reply_text got = client_ask(sentinel.client, "SENTINEL REPLICAS pair");
        if (strstr(got.bytes, wanted) != NULL &&
            strstr(got.bytes, "master-link-status ok") != NULL) {
            break;
        }
        patience_wait(&patience, "Sentinel does not know the replica: %s", got.bytes);
    }
    redisFree(client);
    server_kill(&first);
    expect_role_soon(&second, "master");
    expect_value_soon(&second, "value");
    redisContext *writer = server_connect(&second);
    EXPECT(writer, "+OK", "SET key later");
    redisFree(writer);
    /* It comes back as what it was, and is told better. */
    server_restart(&first, NULL);
    expect_role_soon(&first, "slave");
    expect_value_soon(&first, "later");
    redis_stop(&sentinel);
    redis_remove_folder(&sentinel);
    redisFree(other);
    server_stop(&first);
    server_stop(&second);
}
END_TEST

/* Waits until Sentinel has read the INFO of so many replicas. */
static void expect_replicas_known(const struct redis *sentinel, int count) {
    for (struct patience patience = PATIENCE;;) {
        struct reply_text got = client_ask(sentinel->client, "SENTINEL REPLICAS pair");
        int known = 0;
        for (const char *at = got.bytes; (at = strstr(at, "master-link-status ok")) != NULL; at++) {
            known++;
        }
        if (known == count) {
            return;
        }
        patience_wait(&patience, "Sentinel does not know %d replicas", count);
    }
}

static void expect_chosen(const struct redis *sentinel, int former_port, int port) {
    char former[32];
    char wanted[32];
    snprintf(former, sizeof(former), "[127.0.0.1 %d]", former_port);
    snprintf(wanted, sizeof(wanted), "[127.0.0.1 %d]", port);
    const char *question = "SENTINEL GET-MASTER-ADDR-BY-NAME pair";
    eventually_text(client_ask(sentinel->client, question).bytes, TEXT_DIFFERS, former);
    EXPECT(sentinel->client, wanted, question);
}

START_TEST(sentinel_fails_over_on_request_by_priority_and_turns_the_other_servers) {
    struct server first = server_start("--workers 2", NULL);
    char option[64];
    snprintf(option, sizeof(option), "--replicaof 127.0.0.1 %d", first.port);
    struct server barred = server_start(option, "--replica-priority 0", NULL);
    struct server heir = server_start(option, "--workers 2", NULL);
    redisContext *client = server_connect(&first);
    EXPECT(client, "+OK", "SET key value");
    EXPECT(client, ":2", "WAIT 2 0");
    redisFree(client);
    struct redis sentinel;
    sentinel_start(&sentinel, first.port);
    expect_replicas_known(&sentinel, 2);
    expect_soon(sentinel.client, "+OK", "SENTINEL FAILOVER pair");
    expect_chosen(&sentinel, first.port, heir.port);
    client = server_connect(&heir);
    EXPECT(client, "+OK", "SET key later");
    expect_value_soon(&barred, "later");
    redisFree(client);
    redis_stop(&sentinel);
    redis_remove_folder(&sentinel);
    server_stop(&barred);
    server_stop(&first);
    server_stop(&heir);
}
END_TEST

/* Without padding, a SET takes more bytes in the log than in commands, and an MSET takes fewer. So
 * the replica that is to miss a write would have the higher offset. */
static void write_in_favour_of(redisContext *client, bool is_redis) {
    for (int i = 0; i < 100; i++) {
        client_ask(client, is_redis ? "MSET a 1 b 1 c 1 d 1 e 1 f 1 g 1 h 1" : "SET a 1");
    }
}

static void fail_over_mixed_group(bool is_redis_stale) {
    struct server primary = server_start("--workers 2", NULL);
    const int redis_port = server_free_port();
    char option[64];
    char port_option[32];
    snprintf(option, sizeof(option), "--replicaof 127.0.0.1 %d", primary.port);
    snprintf(port_option, sizeof(port_option), "--port %d", redis_port);
    struct server tarn = server_start(option, NULL);
    struct redis redis;
    redis_make_folder(&redis);
    redis_start(&redis, option, port_option, "--bind 127.0.0.1", NULL);
    redisContext *client = server_connect(&primary);
    redisContext *of_tarn = server_connect(&tarn);
    wait_for_link(of_tarn, true);
    wait_for_link(redis.client, true);
    struct redis sentinel;
    sentinel_start(&sentinel, primary.port);
    expect_replicas_known(&sentinel, 2);
    write_in_favour_of(client, is_redis_stale);
    EXPECT(client, ":2", "WAIT 2 0");
    redisContext *stale = is_redis_stale ? redis.client : of_tarn;
    EXPECT(stale, "+OK", "CONFIG SET masterauth wrong masteruser nobody");
    EXPECT(stale, ":1", "CLIENT KILL TYPE master");
    EXPECT(client, "+OK", "SET key last");
    expect_soon(is_redis_stale ? of_tarn : redis.client, "last", "GET key");
    EXPECT(stale, "nil", "GET key");
    server_kill(&primary);
    expect_chosen(&sentinel, primary.port, is_redis_stale ? tarn.port : redis_port);
    redisFree(client);
    redisFree(of_tarn);
    redis_stop(&sentinel);
    redis_remove_folder(&sentinel);
    redis_stop(&redis);
    redis_remove_folder(&redis);
    server_remove_folder(primary.folder);
    server_stop(&tarn);
}

START_TEST(sentinel_prefers_a_tarn_replica_to_a_redis_server_that_lacks_a_write) {
    fail_over_mixed_group(true);
}
END_TEST

START_TEST(sentinel_prefers_a_redis_server_to_a_tarn_replica_that_lacks_a_write) {
    fail_over_mixed_group(false);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        sentinel_promotes_the_replica_and_takes_the_old_primary_back_as_one,
        sentinel_fails_over_on_request_by_priority_and_turns_the_other_servers,
        sentinel_prefers_a_tarn_replica_to_a_redis_server_that_lacks_a_write,
        sentinel_prefers_a_redis_server_to_a_tarn_replica_that_lacks_a_write,
    };
    return unit_run(unit_suite("sentinel", tests, UNIT_COUNT(tests)));
}
