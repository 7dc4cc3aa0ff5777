/* At the standalone port, keys of other shards behave as on one server. The checks share a cluster
 * of three shards, in which nothing fails: forwarding_faults_test.c has the failures, and
 * forwarding_links_test.c the links. */
#include "tests/integration/tunnels.h"

#define NODES 4
#define ROUNDS 100
#define LARGE_BYTES ((size_t)SERVER_SHARE(32) * 1024 * 1024)
#define LIMIT_BYTES ((size_t)1024 * 1024)

/* The key "b" is on the first shard, "c" on the second, and "a" on the third, which has the whole
 * databases. Only the first shard has a replica. */
enum { OWNER_OF_B, FRONT, OWNER_OF_A, REPLICA };

struct scene {
    struct server nodes[NODES];
    redisContext *client; /* at FRONT, and new for each check */
    redisContext *other;  /* likewise */
};

/* Replies come in the order of the requests, and no request passes a write that waits. */
static void check_pipelines(struct scene *scene) {
    for (int i = 0; i < ROUNDS; i++) {
        pipeline_send(scene->client, "INCR a\nINCR a\nINCR b\nINCR c\nGET a\nPING\nNO\nGET b\n");
    }
    for (int i = 1; i <= ROUNDS; i++) {
        EXPECT_NEXT(scene->client, text_of(":%d", 2 * i - 1).bytes);
        EXPECT_NEXT(scene->client, text_of(":%d", 2 * i).bytes);
        EXPECT_NEXT(scene->client, text_of(":%d", i).bytes);
        EXPECT_NEXT(scene->client, text_of(":%d", i).bytes);
        EXPECT_NEXT(scene->client, text_of("%d", 2 * i).bytes);
        EXPECT_NEXT(scene->client, "+PONG");
        expect_next_part(scene->client, "-ERR unknown command");
        EXPECT_NEXT(scene->client, text_of("%d", i).bytes);
    }
    node_do(&scene->nodes[OWNER_OF_A], "CLIENT PAUSE 1000000 WRITE");
    pipeline_send(scene->client, "SET b early\nSET a held\nSET b late\nSET c late\n");
    EXPECT_NEXT(scene->client, "+OK");
    pipeline_expect(scene->other, "GET b\nGET c\nGET a\n", "early 100 200");
    node_do(&scene->nodes[OWNER_OF_A], "CLIENT UNPAUSE");
    for (int i = 0; i < 3; i++) {
        EXPECT_NEXT(scene->client, "+OK");
    }
    pipeline_expect(scene->other, "GET b\nGET c\nGET a\n", "late late held");
    pipeline_send(scene->client, "CLIENT REPLY SKIP\nSET a silent\nGET a\n");
    EXPECT_NEXT(scene->client, "silent");
}

/* The front and the owner both check the user, and no other user stands in for a missing one. */
static void check_users(struct scene *scene) {
    const struct server *owner = &scene->nodes[OWNER_OF_A];
    node_do(&scene->nodes[FRONT], "ACL SETUSER ann on >secret ~a ~{a}* +@all -del");
    EXPECT(scene->client, "+OK", "SET a 1");
    EXPECT(scene->client, "+OK", "AUTH ann secret");
    const struct reply_text missing =
        text_of("The request must run on node 127.0.0.1:%d, which has no user 'ann'", owner->port);
    EXPECT_PART(scene->client, missing.bytes, "GET a");
    pipeline_expect(scene->client, "MULTI\nINCR a\n", "+OK +QUEUED");
    EXPECT_PART(scene->client, missing.bytes, "EXEC");

    node_do(owner, "ACL SETUSER ann on >secret ~a +@all");
    EXPECT(scene->client, "1", "GET a");
    EXPECT_PART(scene->client, "-NOPERM", "DEL a");
    EXPECT_PART(scene->client, "-NOPERM", "GET {a}other");
    pipeline_send(scene->client, "EVAL \"return redis.call('set', '{a}other', 1)\" 1 a\n");
    expect_next_part(scene->client, "-ERR");

    /* The name under which ACL LOG shows other nodes gives a user no rights. */
    node_do(&scene->nodes[FRONT], "ACL SETUSER (superuser) on >secret ~* +@all");
    node_do(owner, "ACL SETUSER (superuser) on >secret ~a +@all");
    EXPECT(scene->client, "+OK", "AUTH (superuser) secret");
    EXPECT_PART(scene->client, "-NOPERM", "SET {a}other 1");
    pipeline_expect(scene->client, "RESET\nGET {a}other\nDEL a\n", "+RESET nil :1");
}

/* A watched key of another shard stops EXEC when the key changes, and only then. */
static void check_watch(struct scene *scene) {
    pipeline_expect(scene->client, "WATCH a\nGET a\n", "+OK nil");
    EXPECT(scene->other, "+OK", "SET a 5");
    pipeline_expect(scene->client, "MULTI\nINCR a\nEXEC\n", "+OK +QUEUED nil");
    pipeline_expect(scene->client, "WATCH a\nMULTI\nINCR a\nEXEC\n", "+OK +OK +QUEUED [:6]");
    pipeline_expect(scene->client, "WATCH a\nINCR a\nMULTI\nEXEC\n", "+OK :7 +OK nil");
    pipeline_expect(scene->client, "WATCH a\nUNWATCH\nINCR a\nMULTI\nINCR a\nEXEC\n",
                    "+OK +OK :8 +OK +QUEUED [:9]");
    pipeline_expect(scene->client, "WATCH a\nMULTI\nDISCARD\nINCR a\nMULTI\nINCR a\nEXEC\n",
                    "+OK +OK +OK :10 +OK +QUEUED [:11]");
}

/* Commands about the connection work inside a transaction, wherever that runs. */
static void check_transactions(struct scene *scene) {
    redisContext *client = scene->client;
    pipeline_expect(client, "MULTI\nSET a 1\nCLIENT SETNAME x\nSELECT 1\nSET c 2\nEXEC\n",
                    "+OK +QUEUED +QUEUED +QUEUED +QUEUED [+OK +OK +OK +OK]");
    pipeline_expect(client, "CLIENT GETNAME\nGET c\nGET a\nSELECT 0\nGET a\n", "x 2 nil +OK 1");
    /* This transaction runs at the front, while a tunnel for database 0 is open. */
    pipeline_expect(client, "MULTI\nSET c 3\nSELECT 1\nEXEC\nGET a\nGET c\nSELECT 0\n",
                    "+OK +QUEUED +QUEUED [+OK +OK] nil 2 +OK");
    pipeline_expect(client, "MULTI\nINCR a\nLPOP a\nINCR a\n", "+OK +QUEUED +QUEUED +QUEUED");
    EXPECT_PART(client, "kind of value :3]", "EXEC");
    pipeline_expect(client, "MULTI\nINCR a\n", "+OK +QUEUED");
    EXPECT_PART(client, "wrong number", "INCR");
    EXPECT_PART(client, "-EXECABORT", "EXEC");
    pipeline_expect(client, "MULTI\nINCR a\nINCR b\n", "+OK +QUEUED +QUEUED");
    EXPECT(client, "[:4 :1]", "EXEC");
    pipeline_expect(client, "DECR a\nGETDEL b\nHSET {a}h f v\n", ":3 1 :1");

    pipeline_expect(client, "MULTI\nHGETALL {a}h\nHELLO 3\nHGETALL {a}h\n",
                    "+OK +QUEUED +QUEUED +QUEUED");
    const struct reply_text got = client_ask(client, "EXEC");
    ck_assert_msg(strncmp(got.bytes, "[[f v] {server", 14) == 0, "%s", got.bytes);
    ck_assert_str_eq(got.bytes + got.length - 7, " {f v}]");
    EXPECT(client, "{f v}", "HGETALL {a}h");

    /* The front's own shard is the reference for CLIENT REPLY, whose replies are not
     * well-formed. */
    char replies[2][SERVER_REPLY_TEXT_BYTES] = {""};
    for (size_t i = 0; i < 2; i++) {
        pipeline_send(client, text_of("MULTI\nINCR {%c}n\nCLIENT REPLY OFF\nINCR {%c}n\n"
                                      "CLIENT REPLY ON\nINCR {%c}n\nEXEC\nECHO end\n",
                                      "ca"[i], "ca"[i], "ca"[i])
                                  .bytes);
        for (size_t at = 0; strstr(replies[i], "end\r\n") == NULL; at++) {
            client_receive(client, &replies[i][at], 1);
        }
    }
    ck_assert_str_eq(replies[1], replies[0]);
}

/* A script that has run on one shard is known on all, and sending its text keeps WATCH. */
static void check_scripts(struct scene *scene) {
    redisContext *client = scene->client;
    pipeline_expect(client, "EVAL " INCREMENT " 1 a\n", ":1");
    pipeline_expect(
        client, "SET b 5\nEVALSHA " INCREMENT_SHA " 1 b\nINCR b\nEVALSHA " INCREMENT_SHA " 1 c\n",
        "+OK :6 :7 :1");
    EXPECT_PART(client, "-NOSCRIPT", "EVALSHA 0000000000000000000000000000000000000000 1 b");
    for (int is_changed = 0; is_changed < 2; is_changed++) {
        node_do(&scene->nodes[OWNER_OF_B], "SCRIPT FLUSH");
        EXPECT(client, "+OK", "WATCH b");
        client_ask(scene->other, is_changed ? "INCR b" : "GET b");
        pipeline_expect(client, "MULTI\nINCR b\nEVALSHA " INCREMENT_SHA " 1 b\nEXEC\n",
                        is_changed ? "+OK +QUEUED +QUEUED nil" : "+OK +QUEUED +QUEUED [:8 :9]");
    }
    /* A script's own error is no redirect. */
    pipeline_expect(client,
                    "EVAL \"redis.call('incr', KEYS[1]) return {err='MOVED 1 x'}\" 1 a\nGET a\n",
                    "-MOVED 1 x 2");
}

/* A script without end makes only its own node busy. */
static void check_busy_scripts(struct scene *scene) {
    static const struct {
        size_t node;
        const char *key;
    } places[] = {{OWNER_OF_A, "a"}, {FRONT, "c"}};
    EXPECT(scene->other, "nil", "GET a");
    EXPECT(scene->other, "+OK", "SET b 1");
    for (size_t i = 0; i < UNIT_COUNT(places); i++) {
        const struct server *node = &scene->nodes[places[i].node];
        node_do(node, "CONFIG SET busy-reply-threshold 10");
        pipeline_send(scene->client,
                      text_of("EVAL \"while true do end\" 1 %s\n", places[i].key).bytes);
        node_expect_soon(node, "-BUSY", text_of("GET %s", places[i].key).bytes);
        EXPECT_PART(scene->other, "-BUSY", text_of("GET %s", places[i].key).bytes);
        EXPECT(scene->other, "1", "GET b");
        node_do(node, "SCRIPT KILL");
        expect_next_part(scene->client, "Script killed");
        expect_soon(scene->other, "nil", text_of("GET %s", places[i].key).bytes);
        node_do(node, "CONFIG SET busy-reply-threshold 5000");
    }
}

/* A blocked client counts at its front, and takes nothing once it has left. */
static void check_blocking(struct scene *scene) {
    const struct server *front = &scene->nodes[FRONT];
    const struct reply_text id = client_ask(scene->client, "CLIENT ID");
    for (const char *key = "ac"; *key != '\0'; key++) {
        const struct reply_text pop = text_of("BLPOP %c 0", *key);
        pipeline_send(scene->client, text_of("%s\nLLEN %c\n", pop.bytes, *key).bytes);
        node_expect_blocked(front, 1);
        node_expect_blocked(&scene->nodes[OWNER_OF_A], 0);
        EXPECT(scene->other, ":2", text_of("RPUSH %c x y", *key).bytes);
        EXPECT_NEXT(scene->client, text_of("[%c x]", *key).bytes);
        EXPECT_NEXT(scene->client, ":1");
        EXPECT(scene->client, text_of("[%c y]", *key).bytes, pop.bytes);
        EXPECT(scene->client, "nil", text_of("BLPOP %c 0.01", *key).bytes);

        for (int is_error = 0; is_error < 2; is_error++) {
            client_send(scene->client, pop.bytes);
            node_expect_blocked(front, 1);
            EXPECT(scene->other, ":1",
                   text_of("CLIENT UNBLOCK %s%s", id.bytes + 1, is_error ? " ERROR" : "").bytes);
            expect_next_part(scene->client, is_error ? "-UNBLOCKED" : "nil");
        }

        redisContext *leaver = standalone_connect(front);
        client_send(leaver, pop.bytes);
        node_expect_blocked(front, 1);
        redisFree(leaver);
        node_expect_blocked(front, 0);
        node_expect_soon(&scene->nodes[*key == 'a' ? OWNER_OF_A : FRONT], "total_blocking_keys:0",
                         "INFO clients");
        pipeline_expect(scene->other, text_of("RPUSH %c z\nLPOP %c\n", *key, *key).bytes, ":1 z");
    }
}

/* The client's quorum holds at the owner. A write that waits for its quorum holds back the client's
 * next write to another shard. */
static void check_quorums(struct scene *scene) {
    pipeline_expect(scene->client, "CLIENT QUORUM WRITE 2 TIMEOUT 0\nSET b 1\n", "+OK +OK");
    EXPECT(scene->other, "+OK", "CLIENT QUORUM WRITE 2 TIMEOUT 20");
    EXPECT_PART(scene->other, "-NOQUORUM", "SET a 1");
    pipeline_send(scene->other, "SET c 1\nSET a 1\n");
    expect_next_part(scene->other, "-NOQUORUM");
    expect_next_part(scene->other, "-NOQUORUM");
    pipeline_expect(scene->other, "RESET\nSET a 2\nSET b 2\n", "+RESET +OK +OK");
    for (const char *key = "ac"; *key != '\0'; key++) {
        redisContext *waiter = standalone_connect(&scene->nodes[FRONT]);
        EXPECT(waiter, "+OK", "CLIENT QUORUM WRITE 2 TIMEOUT 0");
        pipeline_send(waiter, text_of("SET %c waits\nSET b passed\n", *key).bytes);
        expect_soon(scene->other, "waits", text_of("GET %c", *key).bytes);
        expect_quiet(waiter);
        EXPECT(scene->other, "2", "GET b");
        redisFree(waiter);
    }
}

/* The output limit of either node closes the client, and only that client. */
static void check_output_limits(struct scene *scene) {
    ck_assert_str_eq(client_ask_with(scene->other, "SET a", 4 * LIMIT_BYTES).bytes, "+OK");
    for (size_t i = FRONT; i <= OWNER_OF_A; i++) {
        redisContext *admin = server_connect(&scene->nodes[i]);
        redisContext *victim = standalone_connect(&scene->nodes[FRONT]);
        pipeline_expect(admin, "CONFIG SET client-output-buffer-limit \"normal 1mb 0 0\"\n", "+OK");
        client_send(victim, "GET a");
        expect_closed(victim);
        server_expect_log(&scene->nodes[i], SERVER_LOG_OF_OUTPUT_LIMIT);
        EXPECT(scene->other, "xx", "GETRANGE a 0 1");
        pipeline_expect(admin, "CONFIG SET client-output-buffer-limit \"normal 0 0 0\"\n", "+OK");
        redisFree(victim);
        redisFree(admin);
    }
}

/* Full memory refuses writes only for the keys of that node. */
static void check_full_memory(struct scene *scene) {
    EXPECT(scene->client, "+OK", "SET c 0"); /* With a sanitizer, only the stores are counted. */
    node_do(&scene->nodes[FRONT], "CONFIG SET maxmemory 1");
    EXPECT_PART(scene->client, "-OOM", "SET c 1");
    pipeline_expect(scene->client, "SET a 1\nMULTI\nINCR a\nEXEC\n", "+OK +OK +QUEUED [:2]");
    node_do(&scene->nodes[FRONT], "CONFIG SET maxmemory 0");
    node_do(&scene->nodes[OWNER_OF_A], "CONFIG SET maxmemory 1");
    EXPECT_PART(scene->client, "-OOM", "SET a 3");
    pipeline_expect(scene->client, "MULTI\nSET a 4\n", "+OK +QUEUED");
    EXPECT_PART(scene->client, "-EXECABORT Transaction discarded because of: OOM", "EXEC");
    pipeline_expect(scene->client, "GET a\nSET c 1\n", "2 +OK");
    node_do(&scene->nodes[OWNER_OF_A], "CONFIG SET maxmemory 0");
}

/* A large value passes whole. Clients that do not read it stop no other client of the link. */
static void check_slow_clients(struct scene *scene) {
    redisContext *slow[3]; /* so that each worker has one, as a rule */
    char *value = malloc(LARGE_BYTES);
    for (size_t i = 0; i < LARGE_BYTES; i++) {
        value[i] = (char)(i % 251);
    }
    freeReplyObject(redisCommand(scene->client, "SET a %b", value, LARGE_BYTES));
    for (size_t i = 0; i < UNIT_COUNT(slow); i++) {
        slow[i] = standalone_connect(&scene->nodes[FRONT]);
        client_send(slow[i], "GET a");
    }
    int count = 0;
    for (size_t i = 0; i < UNIT_COUNT(slow); i++) {
        struct pollfd ready = {.fd = slow[i]->fd, .events = POLLIN};
        while (poll(&ready, 1, 0) == 0) {
            EXPECT(scene->other, text_of(":%d", ++count).bytes, "INCR {a}n");
        }
    }
    EXPECT(scene->other, text_of(":%d", ++count).bytes, "INCR {a}n");
    redisReply *reply = NULL;
    ck_assert_int_eq(redisGetReply(slow[0], (void **)&reply), REDIS_OK);
    ck_assert_uint_eq(reply->len, LARGE_BYTES);
    ck_assert(memcmp(reply->str, value, LARGE_BYTES) == 0);
    freeReplyObject(reply);
    free(value);
    for (size_t i = 0; i < UNIT_COUNT(slow); i++) {
        redisFree(slow[i]);
    }
}

/* An idle tunnel goes, unless the client watches keys in it. */
static void check_idle_tunnels(struct scene *scene) {
    const struct server *owner = &scene->nodes[OWNER_OF_A];
    pipeline_expect(scene->client, "CLIENT SETNAME watcher\nWATCH a\n", "+OK +OK");
    pipeline_expect(scene->other, "CLIENT SETNAME idler\nSELECT 1\nSET a 1\n", "+OK +OK +OK");
    redisContext *admin = server_connect(owner);
    EXPECT_PART(admin, "name=watcher", "CLIENT LIST");
    eventually_text(client_ask(admin, "CLIENT LIST").bytes, TEXT_LACKS, "name=idler");
    redisFree(admin);
    EXPECT(scene->other, "1", "GET a");
    pipeline_expect(scene->client, "MULTI\nINCR a\nEXEC\n", "+OK +QUEUED [:1]");
}

START_TEST(keys_of_other_shards_behave_as_on_one_server) {
    static void (*const checks[])(struct scene *) = {
        check_pipelines,     check_users,        check_watch,        check_transactions,
        check_scripts,       check_busy_scripts, check_blocking,     check_quorums,
        check_output_limits, check_full_memory,  check_slow_clients, check_idle_tunnels,
    };
    struct scene scene;
    faces_start(scene.nodes, NODES, patient_options(server_worker_options[_i]).bytes);
    faces_form(scene.nodes, NODES, REPLICA);
    for (size_t i = 0; i < UNIT_COUNT(checks); i++) {
        scene.client = standalone_connect(&scene.nodes[FRONT]);
        scene.other = standalone_connect(&scene.nodes[FRONT]);
        checks[i](&scene);
        redisFree(scene.client);
        redisFree(scene.other);
        for (size_t node = 0; node < REPLICA; node++) {
            node_do(&scene.nodes[node], "FLUSHALL");
        }
    }
    nodes_stop(scene.nodes, NODES);
}
END_TEST

int main(void) {
    const TTest *tests[] = {keys_of_other_shards_behave_as_on_one_server};
    return unit_run(server_suite("forwarding", tests, UNIT_COUNT(tests)));
}
