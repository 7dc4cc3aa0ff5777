/* Requests whose keys are on several shards get the replies of one server at the standalone
 * port. */
#include "tests/integration/move_load.h"
#include "tests/integration/tracking.h"
#include "tests/integration/tunnels.h"

/* The keys "b", "c" and "a" belong to the nodes 0, 1 and 2. Node 3 is the replica of node 0. */
#define SHARDS 3
#define NODES 4
#define SLOT_OF_F "3168" /* of node 0 */
#define LARGE_BYTES 2000000
#define LONG_QUEUE 1000

struct scene {
    struct server nodes[NODES];
    redisContext *client;
    redisContext *other; /* at another front */
};

/* ---- helpers ---- */

/* Runs inline commands, each with "\n" behind it, in MULTI. Returns the reply of EXEC. */
static struct reply_text exec_of(redisContext *client, const char *commands) {
    EXPECT(client, "+OK", "MULTI");
    pipeline_send(client, commands);
    for (const char *at = commands; (at = strchr(at, '\n')) != NULL; at++) {
        EXPECT_NEXT(client, "+QUEUED");
    }
    return client_ask(client, "EXEC");
}

/* Runs the commands in MULTI, and expects a part in the reply of EXEC. */
static void exec_expect(redisContext *client, const char *commands, const char *part) {
    const struct reply_text got = exec_of(client, commands);
    ck_assert_msg(strstr(got.bytes, part) != NULL, "%sgot '%s', without '%s'", commands, got.bytes,
                  part);
}

/* Runs the command at the cluster port of each node. */
static void tell_all(const struct scene *scene, const char *command) {
    for (size_t i = 0; i < NODES; i++) {
        node_do(&scene->nodes[i], command);
    }
}

/* Sends a blocking command through the replica. Returns when so many clients wait there. */
static redisContext *begin_wait(const struct scene *scene, const char *command, int count) {
    redisContext *waiter = standalone_connect(&scene->nodes[SHARDS]);
    client_send(waiter, command);
    node_expect_blocked(&scene->nodes[SHARDS], count);
    return waiter;
}

/* Expects the reply that ends a wait, and closes the client. */
static void end_wait(redisContext *waiter, const char *wanted) {
    EXPECT_NEXT(waiter, wanted);
    redisFree(waiter);
}

/* ---- requests that are cut by key or by command ---- */

/* Each key gets to its owner, and the replies come back in the order of the keys. */
static void check_cut_commands(const struct scene *scene) {
    redisContext *client = scene->client;
    pipeline_expect(client, "MSET a 0 b 2 c 3 a 1\nMGET c x a b a\nEXISTS a b x a\nTOUCH c b x\n",
                    "+OK [3 nil 1 2 1] :3 :2");
    ck_assert_str_eq(node_ask(&scene->nodes[0], "GET b").bytes, "2");
    ck_assert_str_eq(node_ask(&scene->nodes[1], "GET c").bytes, "3");
    ck_assert_str_eq(node_ask(&scene->nodes[2], "GET a").bytes, "1");
    EXPECT_PART(client, "wrong number of arguments", "MSET a 9 b");
    pipeline_expect(client, "DEL a b x a\nMSETNX a 4 b 5 c 6\nMGET a b c\n", ":2 :0 [nil nil 3]");
    pipeline_expect(client, "MSETNX a 4 b 5\nMSETEX 2 a 7 c 8 EXAT 9999999999\nEXPIRETIME c\n",
                    ":1 :1 :9999999999");
    pipeline_expect(client, "MGET a b c\nUNLINK a b c\nDBSIZE\n", "[7 5 8] :3 :0");
}

/* A queue may mix shards, databases, errors and commands that the front runs. */
static void check_multi(const struct scene *scene) {
    redisContext *client = scene->client;
    exec_expect(client,
                "SET a 1\nINCR b\nPING\nSELECT 5\nSET b whole\nSELECT 0\nMGET a b c\nDBSIZE\n",
                "[+OK :1 +PONG +OK +OK +OK [1 1 nil] :2]");
    exec_expect(client, "INCR a\nLPOP b\nINCR c\n", "kind of value :1]");
    pipeline_expect(client, "MULTI\nINCR a\nINCR b\n", "+OK +QUEUED +QUEUED");
    EXPECT_PART(client, "wrong number", "INCR");
    EXPECT_PART(client, "-EXECABORT", "EXEC");
    pipeline_expect(client, "MULTI\nINCR a\nINCR b\nDISCARD\nMGET a b c\n",
                    "+OK +QUEUED +QUEUED +OK [2 1 1]");

    EXPECT(client, "+OK", "MULTI");
    for (int i = 0; i < LONG_QUEUE; i++) {
        pipeline_expect(client, "INCR a\nINCR b\n", "+QUEUED +QUEUED");
    }
    redisReply *reply = redisCommand(client, "EXEC");
    ck_assert_uint_eq(reply->elements, (size_t)2 * LONG_QUEUE);
    ck_assert_int_eq(reply->element[2 * LONG_QUEUE - 2]->integer, LONG_QUEUE + 2);
    ck_assert_int_eq(reply->element[2 * LONG_QUEUE - 1]->integer, LONG_QUEUE + 1);
    freeReplyObject(reply);
}

/* A change of a watched key on any shard stops the writes on all shards. */
static void check_watch(const struct scene *scene) {
    redisContext *client = scene->client;
    static const char *const changes[] = {"SET a 0", "SET b 0", "SET c 0", "MSET a 0 c 0"};
    EXPECT(client, "+OK", "MSET a 0 b 0 c 0");
    for (size_t i = 0; i < UNIT_COUNT(changes); i++) {
        pipeline_expect(client, "WATCH a b c\nMGET a b c\n", "+OK [0 0 0]");
        EXPECT(scene->other, "+OK", changes[i]);
        pipeline_expect(client, "MGET a b\nMULTI\nINCR a\nINCR b\nEXEC\nMGET a b\n",
                        "[0 0] +OK +QUEUED +QUEUED nil [0 0]");
    }
    pipeline_expect(client, "WATCH c\nMSET {a}x 1 {c}x 1\n", "+OK +OK");
    exec_expect(client, "INCR a\nINCR b\n", "[:1 :1]");
    pipeline_expect(client, "WATCH a c\nUNWATCH\nSET c 1\n", "+OK +OK +OK");
    exec_expect(client, "INCR a\nINCR c\n", "[:2 :2]");
    pipeline_expect(client, "WATCH c\nFLUSHDB\n", "+OK +OK");
    exec_expect(client, "INCR a\n", "nil");
}

/* FLUSHDB empties one database on all shards, and FLUSHALL empties all databases. */
static void check_flushes(const struct scene *scene) {
    redisContext *client = scene->client;
    pipeline_expect(client, "MSET a 1 b 2 c 3\nCOPY b b DB 5\nFLUSHDB\nDBSIZE\n", "+OK :1 +OK :0");
    pipeline_expect(client, "MSET a 1 b 2 c 3\nSELECT 5\nGET b\nFLUSHALL\nDBSIZE\nSELECT 0\n",
                    "+OK +OK 2 +OK :0 +OK");
    EXPECT_PART(client, "-CROSSSLOT", "SWAPDB 0 5");
    exec_expect(client, "DBSIZE\nSET a 1\nFLUSHDB\nSET b 2\nKEYS *\n", "[:0 +OK +OK +OK [b]]");
}

/* A shard that refuses its part keeps the other shards from writing. */
static void check_refusal(const struct scene *scene) {
    redisContext *client = scene->client;
    for (size_t i = 0; i < SHARDS; i++) {
        node_do(&scene->nodes[i], "CONFIG SET min-replicas-to-write 2");
        EXPECT_PART(client, "-NOREPLICAS", "MSET a 1 b 2 c 3");
        node_do(&scene->nodes[i], "CONFIG SET min-replicas-to-write 0");
        EXPECT(client, "[nil nil nil]", "MGET a b c");
    }
}

/* ---- commands that carry data ---- */

/* A key keeps its value and its expiry on the way to another shard. */
static void check_carried_keys(const struct scene *scene) {
    redisContext *client = scene->client;
    pipeline_expect(client, "SET a 1 EXAT 9999999999\nRENAME a b\nEXPIRETIME b\nMGET a b\n",
                    "+OK +OK :9999999999 [nil 1]");
    EXPECT(client, "-ERR no such key", "RENAME a b");
    pipeline_expect(client, "HSET c f v\nRENAMENX c b\nCOPY c b\nCOPY c b REPLACE\nHGETALL b\n",
                    ":1 :0 :0 :1 [f v]");
    pipeline_expect(client, "MOVE b 5\nEXISTS b\nSELECT 5\nMOVE b 0\nSELECT 0\nHGET b f\nTTL b\n",
                    ":1 :0 +OK :1 +OK v :-1");
    exec_expect(client, "SET a 5\nINCR a\nRENAME a b\nINCR b\nRENAME b c\nMGET a b c\n",
                "[+OK :6 +OK :7 +OK [nil nil 7]]");
}

/* Commands that move elements, or that combine values. */
static void check_carried_elements(const struct scene *scene) {
    redisContext *client = scene->client;
    pipeline_expect(client, "RPUSH a 1 2 3\nLMOVE a b LEFT RIGHT\nRPOPLPUSH a b\nSET c text\n",
                    ":3 1 3 +OK");
    EXPECT_PART(client, "-WRONGTYPE", "LMOVE a c LEFT LEFT");
    pipeline_expect(client, "LMOVE a b LEFT RIGHT\nLMOVE a b LEFT LEFT\nLRANGE b 0 -1\nEXISTS a\n",
                    "2 nil [3 1 2] :0");
    pipeline_expect(client, "SORT b DESC STORE a\nLMPOP 2 a b LEFT COUNT 2\nDEL a b c\n",
                    ":3 [a [3 2]] :3");
    pipeline_expect(client, "SADD a 1 2 3\nSADD b 3 4\nSMOVE a b 2\nSMOVE a b 9\nSINTER a b\n",
                    ":3 :2 :1 :0 [3]");
    pipeline_expect(client, "SDIFF a b\nSUNIONSTORE c a b\nSMEMBERS c\nDEL a b c\n",
                    "[1] :4 [1 2 3 4] :3");
    pipeline_expect(client,
                    "ZADD a 1 x 2 y\nZADD b 3 y\nZINTERSTORE c 2 a b WEIGHTS 2 3\nZSCORE c y\n"
                    "ZUNION 2 a b WITHSCORES\nDEL a b c\n",
                    ":2 :1 :1 13 [x 1 y 5] :3");
    pipeline_expect(client, "MSET a a b b\nBITOP OR c a b\nGET c\nDEL a b c\n", "+OK :1 c :3");
    pipeline_expect(client, "PFADD a x y\nPFADD b y z\nPFCOUNT a b\nPFMERGE c a b\nPFCOUNT c\n",
                    ":1 :1 :3 +OK :3");
}

/* A key of any type can be in the way of a command that needs only the key's type. */
static void check_keys_in_the_way(const struct scene *scene) {
    static const char *const makers[] = {"SET b 1",    "HSET b f v", "SADD b 1",
                                         "ZADD b 1 x", "PFADD b x",  "XADD b * f v"};
    redisContext *client = scene->client;
    for (size_t i = 0; i < UNIT_COUNT(makers); i++) {
        node_do(&scene->nodes[0], makers[i]);
        pipeline_expect(client, "RPUSH a x\nMSETNX b 1 c 1\n", ":1 :0");
        EXPECT_PART(client, "-WRONGTYPE", "LMOVE a b LEFT LEFT");
        pipeline_expect(client, "RENAME a b\nLPOP b\n", "+OK x");
    }
}

/* A copy above the limit is refused, and changes nothing. One element of that value may move. */
static void check_copy_limit(const struct scene *scene) {
    redisContext *client = scene->client;
    EXPECT(client, "+OK", "CONFIG SET cluster-copy-limit 1000");
    for (int i = 0; i < 100; i++) {
        EXPECT_PART(client, ":",
                    text_of("RPUSH a %d-%lx", i, 0x9e3779b97f4a7c15UL * (unsigned)i).bytes);
    }
    EXPECT_PART(client, "cluster-copy-limit", "RENAME a b");
    exec_expect(client, "SET c 1\nCOPY a b\n", "cluster-copy-limit");
    pipeline_expect(client, "EXISTS b c\nLMOVE a b LEFT LEFT\nLLEN a\n", ":0 0-0 :99");
    pipeline_expect(client, "CONFIG SET cluster-copy-limit 16mb\nRENAME a b\nLLEN b\n",
                    "+OK +OK :99");
}

/* ---- waits ---- */

/* A pop takes one element, from the first of its keys that has one. */
static void check_waiting_pops(const struct scene *scene) {
    redisContext *client = scene->client;
    pipeline_expect(client, "RPUSH a 1\nRPUSH b 2\nBLPOP c b a 0\nBLPOP c b a 0\nBLPOP a b 0.01\n",
                    ":1 :1 [b 2] [a 1] nil");
    redisContext *waiter = begin_wait(scene, "BLPOP c a b 0", 1);
    exec_expect(client, "RPUSH b 1\nRPUSH a 2\nRPUSH c 3\n", "[:1 :1 :1]");
    end_wait(waiter, "[c 3]");
    EXPECT(client, ":2", "DEL a b c");

    waiter = begin_wait(scene, "BLMOVE a b LEFT LEFT 0", 1);
    EXPECT(client, ":2", "RPUSH a 1 2");
    end_wait(waiter, "1");
    pipeline_expect(client, "LRANGE a 0 -1\nLRANGE b 0 -1\nDEL a b\n", "[2] [1] :2");
    waiter = begin_wait(scene, "BZPOPMIN a b c 0", 1);
    EXPECT(client, ":2", "ZADD b 1 x 2 y");
    end_wait(waiter, "[b x 1]");
    EXPECT(client, ":1", "ZCARD b");
}

/* Clients are served in the order of their arrival, whether they wait on one shard or on several. A
 * client that has left takes nothing. */
static void check_rival_pops(const struct scene *scene) {
    static const char *const commands[] = {"BLPOP a b 0", "BLPOP a 0", "BLPOP c a 0", "BLPOP a 0",
                                           "BLPOP b a 0"};
    redisContext *waiters[UNIT_COUNT(commands)];
    for (size_t i = 0; i < UNIT_COUNT(commands); i++) {
        waiters[i] = begin_wait(scene, commands[i], (int)i + 1);
    }
    EXPECT(scene->client, ":4", "RPUSH a 0 1 2 3");
    for (size_t i = 0; i < 4; i++) {
        end_wait(waiters[i], text_of("[a %zu]", i).bytes);
    }
    node_expect_blocked(&scene->nodes[SHARDS], 1);
    expect_quiet(waiters[4]);
    redisFree(waiters[4]);
    for (size_t i = 0; i < NODES; i++) {
        node_expect_blocked(&scene->nodes[i], 0);
    }
    pipeline_expect(scene->client, "RPUSH b second\nLMPOP 2 a b LEFT\n", ":1 [b [second]]");
}

/* The next client gets an element for which a frozen front does not come. */
static void check_frozen_rival(const struct scene *scene) {
    redisContext *frozen = begin_wait(scene, "BLPOP a b 0", 1);
    redisContext *next = server_connect(&scene->nodes[2]);
    client_send(next, "BLPOP a 0");
    node_expect_blocked(&scene->nodes[2], 1);
    server_pause(&scene->nodes[SHARDS]);
    node_do(&scene->nodes[2], "RPUSH a 1");
    end_wait(next, "[a 1]");
    server_resume(&scene->nodes[SHARDS]);
    node_do(&scene->nodes[2], "RPUSH a 2");
    end_wait(frozen, "[a 2]");
}

/* A reader of streams gets only what is new, and a group gets each entry once. */
static void check_waiting_streams(const struct scene *scene) {
    redisContext *client = scene->client;
    pipeline_expect(client, "XADD a 1-1 f v\nXADD b 2-1 f v\nXREAD STREAMS b c a 0 0 0\n",
                    "1-1 2-1 [[b [[2-1 [f v]]]] [a [[1-1 [f v]]]]]");
    redisContext *waiter = begin_wait(scene, "XREAD BLOCK 0 STREAMS a b $ $", 1);
    EXPECT(client, "3-1", "XADD b 3-1 f w");
    end_wait(waiter, "[[b [[3-1 [f w]]]]]");
    EXPECT(client, "+OK", "XGROUP CREATE a g 0");
    EXPECT_PART(client, "-NOGROUP", "XREADGROUP GROUP g x STREAMS a b > >");
    pipeline_expect(client, "XGROUP CREATE b g $\nXREADGROUP GROUP g x STREAMS a b > >\n",
                    "+OK [[a [[1-1 [f v]]]]]");
    waiter = begin_wait(scene, "XREADGROUP GROUP g x BLOCK 0 STREAMS a b > >", 1);
    EXPECT(client, "4-1", "XADD b 4-1 f x");
    end_wait(waiter, "[[b [[4-1 [f x]]]]]");
    EXPECT(client, "nil", "XREADGROUP GROUP g x STREAMS a b > >");
}

/* A client that waits at a shard's cluster port gets an element that another shard has sent. */
static void check_waiting_at_owner(const struct scene *scene) {
    redisContext *waiter = server_connect(&scene->nodes[1]);
    client_send(waiter, "BLPOP c 0");
    node_expect_blocked(&scene->nodes[1], 1);
    pipeline_expect(scene->client, "RPUSH a 1\nLMOVE a c LEFT LEFT\n", ":1 1");
    end_wait(waiter, "[c 1]");
}

/* ---- other features ---- */

/* One script cannot use several shards, but a transaction may have a script for each shard. */
static void check_scripts(const struct scene *scene) {
    redisContext *client = scene->client;
    pipeline_send(client, "EVAL " INCREMENT " 2 a b\nEVAL " INCREMENT " 2 a b\n");
    expect_next_part(client, "hash tag");
    expect_next_part(client, "unsharded database");
    exec_expect(client, "SET c 1\nEVAL " INCREMENT " 2 a b\n", "CROSSSLOT");
    EXPECT(client, ":0", "EXISTS a b c");
    exec_expect(client, "EVAL " INCREMENT " 1 a\nEVAL " INCREMENT " 1 b\n", "[:1 :1]");
    exec_expect(client, "EVALSHA " INCREMENT_SHA " 1 c\nEVALSHA " INCREMENT_SHA " 1 b\n",
                "[:1 :2]");
}

/* Both take an element, and file it under a second key. Only the first shows that key's name. */
#define FILE_JOB "\"local id = redis.call('lpop', KEYS[1]) redis.call('set', ARGV[1] .. id, 1)\""
#define FILE_BY_CALL "\"redis.call('lpop', KEYS[1]) return redis.call(unpack(ARGV))\""

/* A script fails alike whether its other slot is on its own shard ("f") or not ("a"), and changes
 * nothing if the failure can be foreseen. */
static void check_script_slots(const struct scene *scene) {
    redisContext *client = scene->client;
    EXPECT(client, ":3", "RPUSH b 1 2 3");
    for (const char *other = "fa"; *other != '\0'; other++) {
        static const char *const requests[] = {
            "EVAL " INCREMENT " 2 {b}n %c\n",
            "EVAL " FILE_JOB " 1 b {%c}:\n",
            "EVAL " FILE_JOB " 1 b %c:\n",
            "EVAL \"redis.call('lpop', KEYS[1]) redis.call('keys', '%c*')\" 1 b\n",
            "EVAL_RO \"return redis.call(unpack(ARGV))\" 1 b get %c\n",
            "EVAL \"return redis.call('set', ARGV[1], 1)\" 0 %c\n",
        };
        for (size_t i = 0; i < UNIT_COUNT(requests); i++) {
            const char *mark = strstr(requests[i], "%c");
            const struct reply_text request =
                text_of("%.*s%c%s", (int)(mark - requests[i]), requests[i], *other, mark + 2);
            pipeline_send(client, request.bytes);
            expect_next_part(client, "-CROSSSLOT");
            exec_expect(client, text_of("SET %c 1\n%s", *other, request.bytes).bytes,
                        "because of: CROSSSLOT");
        }
        exec_expect(client, text_of("SET %c 1\nEVAL " FILE_BY_CALL " 1 b ping\n", *other).bytes,
                    "because of: CROSSSLOT A script that may use undeclared keys");
        exec_expect(client, text_of("SET %c 1\nEVALSHA %040d 1 b\n", *other, 0).bytes,
                    "because of: NOSCRIPT");
        EXPECT(client, "+OK", text_of("WATCH %c", *other).bytes);
        exec_expect(client, "EVAL " FILE_BY_CALL " 1 b ping\n", "because of: CROSSSLOT");
    }
    pipeline_expect(client, "DBSIZE\nLLEN b\n", ":1 :3");
    exec_expect(client, "INCR {b}n\nEVAL " FILE_BY_CALL " 1 b incr {b}n\n", "[:1 :2]");
    exec_expect(client, "INCR a\nEVAL " FILE_JOB " 1 b {b}:\n", "[:1 nil]");
    exec_expect(client, "INCR c\nSELECT 1\nEVAL " FILE_BY_CALL " 1 b incr f\nSELECT 0\n",
                "[:1 +OK :1 +OK]");
    tell_all(scene, "CONFIG SET cluster-allow-cross-slot yes");
    exec_expect(client, "EVAL " INCREMENT " 2 f b\nEVAL " FILE_BY_CALL " 1 b incr f\n", "[:1 :2]");
    exec_expect(client, "INCR a\nEVAL " FILE_BY_CALL " 1 b incr f\n", "because of: CROSSSLOT");
    tell_all(scene, "CONFIG SET cluster-allow-cross-slot no");
}

/* A user needs the rights for the request that it sends, and for no other command. */
static void check_limited_user(const struct scene *scene) {
    tell_all(scene, "ACL SETUSER limited on >word ~a ~b +mset +rename +multi +exec +incr +eval");
    redisContext *client = standalone_connect(&scene->nodes[1]);
    pipeline_expect(client, "AUTH limited word\nMSET a 1 b 2\nRENAME a b\n", "+OK +OK +OK");
    EXPECT_PART(client, "-NOPERM", "MSET a 3 c 3");
    EXPECT_PART(client, "-NOPERM", "RENAME b c");
    EXPECT_PART(client, "-NOPERM", "MGET a b");
    exec_expect(client, "INCR a\nEVAL \"return redis.call('del', KEYS[1])\" 1 b\n", "[:1 -");
    pipeline_expect(client, "MULTI\nINCR a\nINCR b\n", "+OK +QUEUED +QUEUED");
    tell_all(scene, "ACL SETUSER limited resetkeys ~a");
    EXPECT_PART(client, "NOPERM", "EXEC");
    EXPECT(scene->client, "[1 1 nil]", "MGET a b c");
    redisFree(client);
}

/* A read over shards is tracked, and a write over shards invalidates. */
static void check_tracking(const struct scene *scene) {
    const struct server face = standalone_of(&scene->nodes[1]);
    redisContext *reader = tracking_connect(&face, "CLIENT TRACKING ON");
    EXPECT(reader, "[nil nil]", "MGET a b");
    EXPECT(scene->client, "+OK", "MSET a 1 c 1");
    EXPECT_NEXT(reader, ">[invalidate [a]]");
    EXPECT(scene->client, "+OK", "RENAME c b");
    EXPECT_NEXT(reader, ">[invalidate [b]]");
    expect_no_invalidation(reader);
    redisFree(reader);
}

/* A union is tracked also behind the client's own write. A command that writes tracks nothing. */
static void check_tracked_carrying(const struct scene *scene) {
    const struct server face = standalone_of(&scene->nodes[1]);
    redisContext *reader = tracking_connect(&face, "CLIENT TRACKING ON NOLOOP");
    exec_expect(reader, "SADD a x\nSUNION a b\nSUNIONSTORE {b}sum {a}other c\n", "[:1 ");
    pipeline_expect(scene->client, "SADD {a}other y\nSADD c y\nSADD a y\n", ":1 :1 :1");
    EXPECT_NEXT(reader, ">[invalidate [a]]");
    expect_no_invalidation(reader);
    redisFree(reader);
}

/* One shard has given its value, and the other one is slow. A change of that value is told behind
 * the reply, or the client would keep the old value for ever. */
static void check_push_order(const struct scene *scene) {
    const struct server face = standalone_of(&scene->nodes[1]);
    redisContext *reader = tracking_connect(&face, "CLIENT TRACKING ON");
    node_do(&scene->nodes[0], "CONFIG SET write-quorum 2");
    pipeline_expect(reader, "SET a old\nMULTI\nGET a\nINCR b\n", "+OK +OK +QUEUED +QUEUED");
    server_pause(&scene->nodes[SHARDS]);
    client_send(reader, "EXEC");
    node_expect_soon(&scene->nodes[0], "db0:keys=1", "INFO keyspace");
    node_do(&scene->nodes[2], "SET a new");
    expect_quiet(reader);
    server_resume(&scene->nodes[SHARDS]);
    EXPECT_NEXT(reader, "[old :1]");
    EXPECT_NEXT(reader, ">[invalidate [a]]");
    node_do(&scene->nodes[0], "CONFIG SET write-quorum 1");
    redisFree(reader);
}

/* Each key has the events that one server gives it, once. */
static void check_key_events(const struct scene *scene) {
    static const char *const of_a[] = {"set", "rename_from", "rpush", "lpop", "del", "set"};
    static const char *const of_b[] = {"set", "rename_to", "del", "rpush", "set"};
    redisContext *listeners[] = {standalone_connect(&scene->nodes[1]),
                                 standalone_connect(&scene->nodes[1])};
    tell_all(scene, "CONFIG SET notify-keyspace-events KA");
    EXPECT_PART(listeners[0], ":1", "SUBSCRIBE __keyspace@0__:a");
    EXPECT_PART(listeners[1], ":1", "SUBSCRIBE __keyspace@0__:b");
    pipeline_expect(scene->client,
                    "MSET a 1 b 2\nRENAME a b\nDEL a b\nRPUSH a x\nLMOVE a b LEFT RIGHT\n"
                    "MSET a 1 b 2\n",
                    "+OK +OK :1 :1 x +OK");
    for (size_t i = 0; i < UNIT_COUNT(of_a); i++) {
        EXPECT_NEXT(listeners[0], text_of("[message __keyspace@0__:a %s]", of_a[i]).bytes);
    }
    for (size_t i = 0; i < UNIT_COUNT(of_b); i++) {
        EXPECT_NEXT(listeners[1], text_of("[message __keyspace@0__:b %s]", of_b[i]).bytes);
    }
    redisFree(listeners[0]);
    redisFree(listeners[1]);
}

/* A front that has missed a move still takes "b" and "f" for keys of one shard. */
static void check_stale_front(const struct scene *scene) {
    redisContext *client = standalone_connect(&scene->nodes[SHARDS]);
    pipeline_expect(client, "MSET b 0 f 0\nMULTI\nMSET b 1 f 2\n", "+OK +OK +QUEUED");
    server_pause(&scene->nodes[SHARDS]);
    const struct reply_text id = move_begin(&scene->nodes[1], SLOT_OF_F " " SLOT_OF_F);
    move_expect_end(&scene->nodes[1], &id, "completed");
    client_send(client, "EXEC");
    server_resume(&scene->nodes[SHARDS]);
    EXPECT_NEXT(client, "[+OK]");
    EXPECT(client, "[1 2]", "MGET b f");
    redisFree(client);
}

START_TEST(requests_over_shards_get_the_replies_of_one_server) {
    static void (*const checks[])(const struct scene *scene) = {
        check_cut_commands,
        check_multi,
        check_watch,
        check_flushes,
        check_refusal,
        check_carried_keys,
        check_carried_elements,
        check_copy_limit,
        check_waiting_pops,
        check_rival_pops,
        check_waiting_streams,
        check_waiting_at_owner,
        check_scripts,
        check_script_slots,
        check_limited_user,
        check_tracking,
        check_key_events,
        check_keys_in_the_way,
        check_frozen_rival,
        check_tracked_carrying,
        check_push_order,
        check_stale_front,
    };
    struct scene scene;
    const struct reply_text options =
        text_of("%s --enable-debug-command yes", patient_options(server_worker_options[_i]).bytes);
    faces_start(scene.nodes, NODES, options.bytes);
    faces_form(scene.nodes, NODES, SHARDS);
    /* The front is a primary with one worker, and a replica with three. */
    scene.client = standalone_connect(&scene.nodes[_i == 0 ? 0 : SHARDS]);
    scene.other = standalone_connect(&scene.nodes[2]);
    for (size_t i = 0; i < UNIT_COUNT(checks); i++) {
        checks[i](&scene);
        EXPECT(scene.client, "+OK", "FLUSHALL");
    }
    for (size_t i = 0; i < NODES; i++) {
        node_expect_soon(&scene.nodes[i], "[]", "DEBUG RECORD");
    }
    redisFree(scene.client);
    redisFree(scene.other);
    nodes_stop(scene.nodes, NODES);
}
END_TEST

/* ---- a part that has lost its front ---- */

/* Writes its key, and then tries a key that the limited user may not use. */
#define TRESPASS                                                                                   \
    "\"redis.call('set', KEYS[1], 1) redis.pcall('set', '{' .. KEYS[1] .. '}secret', 1)\""

/* Waits until the node has a record of a transaction. */
static void expect_record(const struct server *node) {
    node_expect_soon(node, "[[:", "DEBUG RECORD");
}

/* Checks that CLUSTER TRANSACTIONS lists one transaction, which waits for the other node's
 * shard. */
static void expect_listed(const struct server *node, const struct server *other, const char *state,
                          const char *slots) {
    node_expect_soon(node, text_of(" state %s age-ms :", state).bytes, "CLUSTER TRANSACTIONS");
    const struct reply_text shard = node_ask(other, "CLUSTER MYSHARDID");
    node_expect_soon(node, text_of(" waits-for [%.40s] slots %s]]", shard.bytes, slots).bytes,
                     "CLUSTER TRANSACTIONS");
}

/* The decider's replica is frozen, so the decision is logged but not kept when the front dies. The
 * other shard then commits by itself. Its script must have the user's rights, and must write
 * although the shard refuses other writes by then. Its record is above the output limit. */
START_TEST(a_part_without_its_front_commits_with_the_rights_of_its_user) {
    static const char *const keys[] = {"b", "a"};
    enum { FRONT = 4 };
    struct server nodes[FRONT + 1];
    const struct reply_text options =
        text_of("%s --enable-debug-command yes", patient_options("--workers 3").bytes);
    faces_start(nodes, UNIT_COUNT(nodes), options.bytes);
    faces_form(nodes, UNIT_COUNT(nodes), 2);
    nodes_expect_voters(nodes, UNIT_COUNT(nodes));
    const size_t other = strcmp(node_ask(&nodes[0], "CLUSTER MYSHARDID").bytes,
                                node_ask(&nodes[1], "CLUSTER MYSHARDID").bytes) < 0;
    const size_t decider = 1 - other;
    for (size_t i = 0; i < UNIT_COUNT(nodes); i++) {
        node_do(&nodes[i], "ACL SETUSER limited on >word ~a ~b ~*large +@all");
    }
    redisContext *client = standalone_connect(&nodes[FRONT]);
    pipeline_expect(client, "AUTH limited word\nMSET a 0 b 0\n", "+OK +OK");
    node_expect_soon(&nodes[decider], "[]", "DEBUG RECORD");
    server_expect_log(&nodes[decider],
                      decider == 0 ? "primary: 2 replicas" : "primary: 1 replicas");
    server_pause(&nodes[decider + 2]);
    pipeline_expect(client, "MULTI\nEVAL " TRESPASS " 1 a\nEVAL " TRESPASS " 1 b\n",
                    "+OK +QUEUED +QUEUED");
    ck_assert_str_eq(
        client_ask_with(client, text_of("SET {%s}large", keys[other]).bytes, LARGE_BYTES).bytes,
        "+QUEUED");
    redisContext *admin = server_connect(&nodes[other]);
    pipeline_expect(admin, "CONFIG SET client-output-buffer-limit \"normal 100000 0 0\"\n", "+OK");
    redisFree(admin);
    client_send(client, "EXEC");
    expect_record(&nodes[decider]);
    server_kill(&nodes[FRONT]);
    expect_listed(&nodes[decider], &nodes[other], "committed", "[]");
    expect_listed(&nodes[other], &nodes[decider], "prepared", other == 0 ? "[:3300]" : "[:15495]");
    node_expect_soon(&nodes[other], "tarn_forward_prepared:1", "INFO forwarding");
    node_do(&nodes[other], "CONFIG SET min-replicas-to-write 5 maxmemory 1");
    server_resume(&nodes[decider + 2]);
    for (size_t i = 0; i < UNIT_COUNT(keys); i++) {
        ck_assert_str_eq(node_ask(&nodes[i], text_of("GET %s", keys[i]).bytes).bytes, "1");
        ck_assert_str_eq(node_ask(&nodes[i], "DBSIZE").bytes, i == other ? ":2" : ":1");
    }
    redisFree(client);
    node_restart(&nodes[FRONT], options.bytes);
    nodes_stop(nodes, UNIT_COUNT(nodes));
}
END_TEST

int main(void) {
    const TTest *tests[] = {requests_over_shards_get_the_replies_of_one_server};
    Suite *suite = server_suite("shard_transactions", tests, UNIT_COUNT(tests));
    TCase *orphans = tcase_create("orphans");
    tcase_set_timeout(orphans, UNIT_TIMEOUT_SECONDS);
    tcase_add_test(orphans, a_part_without_its_front_commits_with_the_rights_of_its_user);
    suite_add_tcase(suite, orphans);
    return unit_run(suite);
}
