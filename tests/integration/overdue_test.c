/* Waiting requests end on time: when their client disconnects, at their timeout, and at a failover.
 * With the argument "slow", runs the slower cases instead. */
#include "tests/integration/faces.h"
#include "tests/integration/injection.h"
#include "tests/integration/replicas.h"
#include "tests/integration/tls.h"

/* The forwarding timeout cannot end a wait during a test. */
#define PATIENT "--cluster-require-full-coverage no --cluster-forward-timeout 1000000 --save"
#define ENDLESS_SCRIPT "EVAL repeat\tuntil\tfalse 1 a"
/* A pipeline that needs more than one read. */
#define ROUNDS 400
#define ROUND                                                                                      \
    "INCR a\r\nINCR b\r\nECHO "                                                                    \
    "0123456789012345678901234567890123456789012345678901234567890123456789\r\n"

enum ending { ENDING_CLOSE, ENDING_HALF_CLOSE, ENDING_RESET, ENDINGS };

/* The first shard has the key "b" and the entry node. The second shard has "a". */
static struct server nodes[4];
static size_t nodes_count;
static redisContext *client; /* of the entry node's standalone port */
static redisContext *owner;  /* of the second shard's own port */

/* Starts two shards. Further nodes are replicas. */
static void begin(size_t count, const char *workers, const char *options) {
    signal(SIGPIPE, SIG_IGN);
    nodes_count = count;
    faces_start(nodes, count, tls_format("%s " PATIENT " %s", workers, options).text);
    faces_form(nodes, count, 2);
    client = standalone_connect(&nodes[0]);
    owner = server_connect(&nodes[1]);
    EXPECT(client, ":0", "DEL a b");
}

/* Stops the cluster. */
static void end(void) {
    redisFree(client);
    redisFree(owner);
    nodes_stop(nodes, nodes_count);
}

/* Sends raw requests, and returns the connection. */
static redisContext *say(redisContext *sender, const char *text) {
    ck_assert_int_eq(write(sender->fd, text, strlen(text)), (ssize_t)strlen(text));
    return sender;
}

/* Returns a pipeline of ROUNDS rounds. */
static const char *pipeline(void) {
    static char text[ROUNDS * (sizeof(ROUND) - 1) + 1];
    for (size_t i = 0; i < ROUNDS; i++) {
        memcpy(text + i * strlen(ROUND), ROUND, sizeof(ROUND));
    }
    return text;
}

/* Disconnects. After a half-close, waits until the server has closed its side too. */
static void leave(redisContext *sender, enum ending ending) {
    if (ending == ENDING_HALF_CLOSE) {
        shutdown(sender->fd, SHUT_WR);
        expect_closed(sender);
    } else if (ending == ENDING_RESET) {
        const struct linger linger = {.l_onoff = 1};
        setsockopt(sender->fd, SOL_SOCKET, SO_LINGER, &linger, sizeof(linger));
    }
    redisFree(sender);
}

/* Sends requests to the entry node, disconnects, and waits until the node has dropped the
 * client. */
static void abandon(const char *requests, enum ending ending) {
    redisContext *sender = standalone_connect(&nodes[0]);
    EXPECT(sender, "+OK", "CLIENT SETNAME abandoned");
    leave(say(sender, requests), ending);
    eventually_text(node_ask(&nodes[0], "CLIENT LIST").bytes, TEXT_LACKS, "name=abandoned");
}

/* Runs the commands concurrently on the entry node, and expects all of them to time out. */
static void expect_timeouts(void) {
    static const char *const commands[] = {
        "BLPOP a 0.1",   "BZMPOP 0.1 1 a MIN",          "BLMOVE a b LEFT LEFT 0.1",
        "BRPOP b a 0.1", "XREAD BLOCK 100 STREAMS a $", "XREAD BLOCK 100 STREAMS a b $ $"};
    redisContext *waiters[UNIT_COUNT(commands)];
    for (size_t i = 0; i < UNIT_COUNT(commands); i++) {
        waiters[i] = standalone_connect(&nodes[0]);
        client_send(waiters[i], commands[i]);
    }
    for (size_t i = 0; i < UNIT_COUNT(commands); i++) {
        EXPECT_NEXT(waiters[i], "nil");
        EXPECT(waiters[i], "v", "ECHO v");
        redisFree(waiters[i]);
    }
}

/* The server is frozen, so that each reset arrives before the first reply is written. */
START_TEST(a_single_server_runs_the_whole_pipeline_of_a_reset_connection) {
    struct certificates all = certificates_make();
    struct tls_server server = tls_server_start(
        &all, tls_format("%s --tls-auth-clients no", server_worker_options[_i]).text);
    redisContext *secure = server_connect(&(struct server){.port = server.port});
    SSL_CTX *context = SSL_CTX_new(TLS_client_method());
    SSL *ssl = SSL_new(context);
    SSL_set_fd(ssl, secure->fd);
    ck_assert_int_eq(SSL_connect(ssl), 1);
    server_pause(&server.plain);
    ck_assert_int_gt(SSL_write(ssl, pipeline(), (int)strlen(pipeline())), 0);
    leave(secure, ENDING_RESET);
    leave(say(server_connect(&server.plain), pipeline()), ENDING_RESET);
    server_resume(&server.plain);
    node_expect_soon(&server.plain, tls_format("%d", 2 * ROUNDS).text, "GET b");
    SSL_free(ssl);
    SSL_CTX_free(context);
    server_stop(&server.plain);
    certificates_remove(&all);
}
END_TEST

START_TEST(a_closed_client_runs_until_its_shard_is_unavailable) {
    begin(2, server_worker_options[_i], "");
    for (int round = 0; round < 2 * ENDINGS; round++) {
        redisContext *sender = standalone_connect(&nodes[0]);
        EXPECT(sender, "+OK", round < ENDINGS ? "CLIENT RELAXED OFF" : "CLIENT RELAXED ON");
        leave(say(sender, pipeline()), (enum ending)(round % ENDINGS));
        expect_soon(client, tls_format("[%d %d]", ROUNDS, ROUNDS).text, "MGET a b");
        EXPECT(client, ":2", "DEL a b");
    }
    EXPECT(owner, "+OK", "CLIENT PAUSE 1000000 WRITE");
    abandon("SET a old\r\nSET b old\r\n", ENDING_CLOSE);
    abandon("MSET a old b old\r\nSET b old\r\n", ENDING_HALF_CLOSE);
    expect_timeouts();
    EXPECT(owner, "+OK", "CLIENT UNPAUSE");
    EXPECT(client, "[nil nil]", "MGET a b");
    end();
}
END_TEST

/* The reply is larger than the socket buffers. It is local, so backpressure lets BLPOP depart. */
START_TEST(a_half_close_ends_a_forwarded_wait_but_keeps_earlier_replies) {
    begin(2, server_worker_options[_i], "");
    EXPECT(client, ":8000000", "SETRANGE b 7999999 x");
    redisContext *sender = say(standalone_connect(&nodes[0]), "GET b\r\nBLPOP a 0\r\nDEL b\r\n");
    eventually_int(info(owner, "total_blocking_keys"), ==, 1);
    shutdown(sender->fd, SHUT_WR);
    eventually_int(info(owner, "total_blocking_keys"), ==, 0);
    EXPECT(owner, ":1", "RPUSH a element");
    void *reply = NULL;
    ck_assert_int_eq(redisGetReply(sender, &reply), REDIS_OK);
    ck_assert_uint_eq(((redisReply *)reply)->len, 8000000);
    freeReplyObject(reply);
    expect_closed(sender);
    redisFree(sender);
    EXPECT(client, ":2", "EXISTS a b");
    end();
}
END_TEST

/* The resolver deletes the decision of the MSET in the background, and the pause holds that up. */
START_TEST(the_paused_cleanup_of_a_transaction_is_not_a_blocked_client) {
    begin(2, server_worker_options[_i], "");
    redisContext *entry = server_connect(&nodes[0]);
    EXPECT(client, "+OK", "MSET a 1 b 1");
    EXPECT(entry, "+OK", "CLIENT PAUSE 1000000 WRITE");
    EXPECT(owner, "+OK", "CLIENT PAUSE 1000000 WRITE");
    server_sleep_ms(500);
    ck_assert_int_eq(info(entry, "blocked_clients") + info(owner, "blocked_clients"), 0);
    EXPECT(entry, "+OK", "CLIENT UNPAUSE");
    EXPECT(owner, "+OK", "CLIENT UNPAUSE");
    EXPECT(client, ":2", "DEL a b");
    ck_assert_int_eq(info(entry, "blocked_clients") + info(owner, "blocked_clients"), 0);
    redisFree(entry);
    end();
}
END_TEST

/* The entry node runs the PING after the owner has answered. If the owner stays frozen for too
 * long, the transaction is dropped instead. */
START_TEST(an_earlier_pause_does_not_stop_a_closed_client_inside_its_transaction) {
    begin(2, server_worker_options[_i], "");
    redisContext *sender = standalone_connect(&nodes[0]);
    redisContext *entry = server_connect(&nodes[0]);
    EXPECT(sender, "+OK", "CLIENT SETNAME abandoned");
    EXPECT(sender, "+OK", "MULTI");
    EXPECT(sender, "+QUEUED", "SET a 1");
    EXPECT(sender, "+QUEUED", "PING");
    EXPECT(entry, "+OK", "CLIENT PAUSE 1000000 WRITE");
    say(sender, "EXEC\r\nSET b 1\r\n");
    node_expect_soon(&nodes[0], "blocked_clients:1", "INFO clients");
    server_pause(&nodes[1]);
    EXPECT(entry, "+OK", "CLIENT UNPAUSE");
    node_expect_soon(&nodes[0], "blocked_clients:0", "INFO clients");
    leave(sender, ENDING_CLOSE);
    server_sleep_ms(50);
    server_resume(&nodes[1]);
    eventually_text(client_ask(entry, "CLIENT LIST").bytes, TEXT_LACKS, "name=abandoned");
    ck_assert_str_ne(client_ask(client, "MGET a b").bytes, "[1 nil]");
    redisFree(entry);
    end();
}
END_TEST

START_TEST(waits_for_a_shard_that_is_down_end) {
    begin(3, server_worker_options[_i], "");
    nodes_expect_voters(nodes, 3);
    server_kill(&nodes[1]);
    expect_timeouts();
    node_expect_soon(&nodes[0], "+OK", "SET {b}count 0");
    for (enum ending ending = 0; ending < ENDINGS; ending++) {
        abandon("SET a old\r\nSET b old\r\n", ending);
        abandon("MULTI\r\nSET a old\r\nEXEC\r\nSET b old\r\n", ending);
        abandon("MSET a old b old\r\nSET b old\r\n", ending);
        abandon("CLIENT RELAXED ON\r\nSET a old\r\nSET a old\r\nPING\r\nSET b old\r\n", ending);
        abandon("DBSIZE\r\nSET b old\r\n", ending);
    }
    node_restart(&nodes[1], PATIENT);
    EXPECT(client, "[nil nil]", "MGET a b");
    end();
}
END_TEST

START_TEST(a_busy_script_suspends_no_timeout) {
    begin(2, server_worker_options[_i], "--busy-reply-threshold 10");
    redisContext *waiter = server_connect(&nodes[1]);
    redisContext *script = server_connect(&nodes[1]);
    say(waiter, "PING\r\nBLPOP a 0.3\r\n");
    EXPECT_NEXT(waiter, "+PONG");
    client_send(script, ENDLESS_SCRIPT);
    eventually_part(client_ask(owner, "PING").bytes, "-BUSY");
    EXPECT_NEXT(waiter, "nil");
    EXPECT_PART(client, "-BUSY", "MSET a 1 b 1");
    EXPECT(owner, "+OK", "SCRIPT KILL");
    client_read(script);
    redisFree(script);

    /* Either shard may be the deciding one. */
    script = server_connect(&nodes[0]);
    client_send(script, "EVAL repeat\tuntil\tfalse 1 b");
    node_expect_soon(&nodes[0], "-BUSY", "PING");
    EXPECT_PART(client, "-BUSY", "MSET a 1 b 1");
    node_expect_soon(&nodes[0], "+OK", "SCRIPT KILL");
    client_read(script);
    EXPECT(client, "[nil nil]", "MGET a b");
    redisFree(script);
    redisFree(waiter);
    end();
}
END_TEST

START_TEST(a_failed_watch_gives_nil_on_an_entry_node_that_refuses_writes) {
    begin(2, server_worker_options[_i], "");
    EXPECT(client, "+OK", "WATCH a");
    EXPECT_PART(owner, ":", "CLIENT KILL TYPE normal"); /* The watch ends with its tunnel. */
    /* A request that is forwarded before the entry node sees the kill disconnects its client. */
    node_expect_soon(&nodes[0], "tarn_forward_tunnels:0", "INFO forwarding");
    node_expect_soon(&nodes[0], "+OK", "CONFIG SET min-replicas-to-write 1 maxmemory 1");
    EXPECT(client, "+OK", "MULTI");
    EXPECT(client, "+QUEUED", "SET a 1");
    EXPECT(client, "nil", "EXEC");
    end();
}
END_TEST

START_TEST(no_reply_depends_on_the_periodic_timer) {
    setenv("TARN_TEST_PERIOD_MS", "1000000", 1);
    struct server server = server_start(server_worker_options[_i], NULL);
    unsetenv("TARN_TEST_PERIOD_MS");
    client = server_connect(&server);
    for (int i = 0; i < 2; i++) { /* The timer still fires once after startup. */
        say(client, "CLIENT PAUSE 150\r\nSET a 1\r\n");
        EXPECT_NEXT(client, "+OK");
        EXPECT_NEXT(client, "+OK");
    }
    EXPECT(client, "[:1 :0]", "WAITAOF 1 0 0");
    redisFree(client);
    server_stop(&server);
}
END_TEST

/* The hung sync keeps the slots locked until the step times out. */
START_TEST(waits_for_a_stalled_transaction_end) {
    injection_begin();
    begin(2, server_worker_options[_i], "");
    const bool is_second_later = strcmp(node_ask(&nodes[1], "CLUSTER MYSHARDID").bytes,
                                        node_ask(&nodes[0], "CLUSTER MYSHARDID").bytes) > 0;
    const struct server *later = &nodes[is_second_later];
    const char *key = is_second_later ? "a" : "b";
    struct injection *faults = injection_of(later);
    snprintf(faults->path_part, sizeof(faults->path_part), "/log/");
    faults->calls[INJECTION_SYNC].stall = true;
    client_send(client, "MSET a 1 b 1");
    node_expect_soon(later, "prepared", "CLUSTER TRANSACTIONS");
    node_expect_soon(later, "nil", tls_format("BLPOP %s 0.1", key).text);
    leave(say(server_connect(later), tls_format("SET %s old\r\n", key).text), ENDING_HALF_CLOSE);
    node_expect_soon(&nodes[0], "+OK", "CONFIG SET cluster-forward-timeout 2000");
    tls_expect_part(client_read(client), "-CLUSTERDOWN");
    injection_heal_disk(later);
    expect_soon(client, "[nil nil]", "MGET a b");
    end();
}
END_TEST

/* The script keeps the former primary from applying the new topology, but its link stays up. */
START_TEST(a_blocked_read_follows_a_failover_that_its_owner_has_not_seen) {
    begin(4, server_worker_options[_i], "--busy-reply-threshold 10");
    client_send(client, "XREAD BLOCK 0 STREAMS a 0");
    node_expect_soon(&nodes[0], "blocked_clients:1", "INFO clients");
    client_send(owner, ENDLESS_SCRIPT);
    node_expect_soon(&nodes[1], "-BUSY", "PING");
    node_expect_soon(&nodes[3], "+OK", "CLUSTER FAILOVER TAKEOVER");
    node_expect_soon(&nodes[3], "1-1", "XADD a 1-1 f v");
    EXPECT_NEXT(client, "[[a [[1-1 [f v]]]]]");
    node_expect_soon(&nodes[1], "+OK", "SCRIPT KILL");
    end();
}
END_TEST

int main(int argc, char **argv) {
    const TTest *quick[] = {
        a_single_server_runs_the_whole_pipeline_of_a_reset_connection,
        a_closed_client_runs_until_its_shard_is_unavailable,
        a_half_close_ends_a_forwarded_wait_but_keeps_earlier_replies,
        the_paused_cleanup_of_a_transaction_is_not_a_blocked_client,
        an_earlier_pause_does_not_stop_a_closed_client_inside_its_transaction,
        waits_for_a_shard_that_is_down_end,
        a_busy_script_suspends_no_timeout,
        a_failed_watch_gives_nil_on_an_entry_node_that_refuses_writes,
        no_reply_depends_on_the_periodic_timer,
    };
    const TTest *slow[] = {
        waits_for_a_stalled_transaction_end,
        a_blocked_read_follows_a_failover_that_its_owner_has_not_seen,
    };
    return unit_run(argc > 1 && strcmp(argv[1], "slow") == 0
                        ? server_suite("overdue", slow, UNIT_COUNT(slow))
                        : server_suite("overdue", quick, UNIT_COUNT(quick)));
}
