/* Scripts and cross-shard transactions never run halfway. CLIENT PAUSE stops a transaction between
 * two steps, so the cases do not depend on timing. */
#include "core/store/slot.h"
#include "tests/integration/barrier.h"
#include "tests/integration/tunnels.h"

/* Long enough for a request that does not wait to be answered, on an idle machine. */
#define QUIET_MS 50
#define MIGRATE_THREADS 8
#define LOAD_ROUNDS 25
#define PAUSE "CLIENT PAUSE 180000 WRITE"
/* Moves one unit from its declared key to the key in its argument. */
#define TRANSFER "\"redis.call('decr', KEYS[1]) redis.call('incr', ARGV[1]) return 1\""
#define INCREMENT_DERIVED "return(redis.call([[incr]],KEYS[1]..ARGV[1]))"
#define ENDLESS "redis.call('incr', KEYS[1]) while true do end"
#define LIBRARY(body) "\"#!lua name=l\\nredis.register_function('f', function(KEYS) " body " end)\""

/* In commands, $D is a key of the deciding shard. $P and $Q are keys in two slots of the shard that
 * prepares its part. */
struct scene {
    struct server nodes[3]; /* the last one is the entry node, and has no slots */
    struct server *decider;
    struct server *preparer;
    const char *keys;
    struct reply_text options;
    redisContext *client;
    redisContext *other;
};

/* ---- helpers ---- */

/* Sends inline commands, with the scene's keys in place of $D, $P and $Q. */
static void say(const struct scene *scene, const redisContext *client, const char *commands) {
    static const char names[] = "DPQ";
    struct reply_text text = {.length = 0};
    for (const char *at = commands; *at != '\0'; at++) {
        const bool is_key = *at == '$';
        at += is_key;
        reply_text_append(&text, is_key ? &scene->keys[strchr(names, *at) - names] : at, 1);
    }
    pipeline_send(client, text_of("%s\n", text.bytes).bytes);
}

/* Runs a command, and expects a part in its reply. */
static void ask(const struct scene *scene, redisContext *client, const char *command,
                const char *part) {
    say(scene, client, command);
    expect_next_part(client, part);
}

/* Queues commands, each of which ends with "\n", and sends EXEC. */
static void send_exec(const struct scene *scene, redisContext *client, const char *commands) {
    EXPECT(client, "+OK", "MULTI");
    say(scene, client, commands);
    for (const char *at = commands; (at = strchr(at, '\n')) != NULL; at++) {
        EXPECT_NEXT(client, "+QUEUED");
    }
    client_send(client, "EXEC");
}

/* Runs a transaction, and expects a part in its reply. */
static void exec_expect(const struct scene *scene, const char *commands, const char *part) {
    send_exec(scene, scene->client, commands);
    expect_next_part(scene->client, part);
}

/* Expects that the client's request is waiting. */
static void expect_held(redisContext *client) {
    if (poll(&(struct pollfd){.fd = client->fd, .events = POLLIN}, 1, QUIET_MS) > 0) {
        ck_abort_msg("the request did not wait, and got '%s'", client_read(client).bytes);
    }
}

/* Runs a transaction until it is prepared, and leaves the deciding shard paused. */
static void prepare(const struct scene *scene, redisContext *client, const char *commands) {
    node_do(scene->preparer, PAUSE);
    send_exec(scene, client, commands);
    node_expect_soon(scene->decider, "tarn_forward_has_pins:1", "INFO forwarding");
    node_do(scene->decider, PAUSE);
    node_do(scene->preparer, "CLIENT UNPAUSE");
    node_expect_soon(scene->preparer, "prepared", "CLUSTER TRANSACTIONS");
}

/* Lets the prepared transaction commit, and expects its reply. */
static void commit(const struct scene *scene, const char *reply) {
    node_do(scene->decider, "CLIENT UNPAUSE");
    EXPECT_NEXT(scene->client, reply);
}

/* A pause of the whole cluster does not stop a transaction between its decision and its commit. */
static void check_cluster_pause(struct scene *scene) {
    prepare(scene, scene->client, "INCR $D\nINCR $P\n");
    EXPECT(scene->other, "+OK", PAUSE);
    commit(scene, "[:1 :1]");
    ask(scene, scene->other, "MGET $D $P", "[1 1]");
    /* The deciding shard and the entry node end their pause first. The next transaction does not
     * keep its first lock while it waits for the other shard. */
    node_do(scene->decider, "CLIENT UNPAUSE");
    node_do(&scene->nodes[2], "CLIENT UNPAUSE");
    redisContext *entry = server_connect(&scene->nodes[2]);
    const int64_t retries = info(entry, "tarn_forward_retries");
    send_exec(scene, scene->client, "INCR $D\nINCR $P\n");
    eventually_int(info(entry, "tarn_forward_retries"), >, retries + 2);
    redisFree(entry);
    ask(scene, scene->other, "GET $D", "1");
    EXPECT(scene->other, "+OK", "CLIENT UNPAUSE");
    EXPECT_NEXT(scene->client, "[:2 :2]");
}

/* ---- refusals ---- */

/* A shard that refuses writes refuses the whole transaction, but only if its script may write. */
static void check_refusals(struct scene *scene) {
    static const char *const states[][2] = {{"maxmemory", "because of: OOM"},
                                            {"min-replicas-to-write", "because of: NOREPLICAS"}};
    for (size_t i = 0; i < 2 * UNIT_COUNT(states); i++) {
        node_do(&scene->nodes[i % 2], text_of("CONFIG SET %s 1", states[i / 2][0]).bytes);
        exec_expect(scene, "EVAL " INCREMENT " 1 $D\nEVAL " INCREMENT " 1 $P\n", states[i / 2][1]);
        exec_expect(scene, "GET $D\nEVAL return(redis.call([[get]],KEYS[1])) 1 $P\n", "[0 0]");
        node_do(&scene->nodes[i % 2], text_of("CONFIG SET %s 0", states[i / 2][0]).bytes);
    }
}

/* Nothing that changes after PIN refuses a script. */
static void check_late_changes(struct scene *scene) {
    redisContext *admin = server_connect(scene->preparer);
    ask(scene, scene->client, "ACL SETUSER changing on >word ~* &* +@all", "+OK");
    ask(scene, scene->client, "AUTH changing word", "+OK");
    ask(scene, scene->other, "SCRIPT FLUSH", "+OK");
    ask(scene, scene->other, "FUNCTION LOAD " LIBRARY("return redis.call('incr', KEYS[1])"), "l");
    ask(scene, admin, "SCRIPT LOAD " INCREMENT, INCREMENT_SHA);
    prepare(scene, scene->client, "INCR $D\nEVALSHA " INCREMENT_SHA " 1 $P\nFCALL f 1 $P\n");
    pipeline_expect(admin, "SCRIPT FLUSH\nACL SETUSER changing -incr\nCONFIG SET maxmemory 1\n",
                    "+OK +OK +OK");
    client_send(admin, "FUNCTION FLUSH");
    expect_held(admin);
    commit(scene, "[:1 :1 :2]");
    EXPECT_NEXT(admin, "+OK");
    EXPECT(admin, "+OK", "CONFIG SET maxmemory 0");
    EXPECT(scene->client, "+RESET", "RESET");
    redisFree(admin);
}

/* A transaction that copies values sends its script again after PIN, and survives SCRIPT FLUSH. */
static void check_flush_while_copying(struct scene *scene) {
    ask(scene, scene->other, "SCRIPT LOAD " INCREMENT, INCREMENT_SHA);
    node_do(scene->preparer, PAUSE);
    send_exec(scene, scene->client, "RENAME $P $D\nEVALSHA " INCREMENT_SHA " 1 $D\n");
    node_expect_soon(scene->decider, "tarn_forward_has_pins:1", "INFO forwarding");
    ask(scene, scene->other, "SCRIPT FLUSH", "+OK");
    node_do(scene->preparer, "CLIENT UNPAUSE");
    EXPECT_NEXT(scene->client, "[+OK :1]");
}

/* A transaction that fills the memory itself still runs its script. */
static void check_filling(struct scene *scene) {
    redisContext *admin = server_connect(scene->preparer);
    node_do(scene->preparer,
            text_of("CONFIG SET maxmemory %lld", (long long)info(admin, "used_memory") + (4 << 20))
                .bytes);
    exec_expect(scene, "SETRANGE $Q 9999999 x\nEVAL " INCREMENT " 1 $P\n", "[:10000000 :1]");
    node_do(scene->preparer, "CONFIG SET maxmemory 0");
    redisFree(admin);
}

/* The first use of a data type in the cluster may follow a write of the same script. */
static void check_first_use(struct scene *scene) {
    ask(scene, scene->client,
        "EVAL \"redis.call('del', KEYS[1]) return redis.call('bf.add', KEYS[1], 1)\" 1 $P", ":1");
    ask(scene, scene->client, "BF.EXISTS $P 1", ":1");
}

/* ---- slot locks ---- */

/* Only a script that may use any slot waits for the locks of other slots. If it only reads, it
 * stops waiting once the transaction is stuck. */
static void check_undeclared_keys(struct scene *scene) {
    prepare(scene, scene->client, "INCR $D\nINCR $P\n");
    ask(scene, scene->other, "EVAL " INCREMENT " 1 $Q", ":1");
    ask(scene, scene->other, "EVAL " INCREMENT_DERIVED " 1 {$Q} count", ":1");
    ask(scene, scene->other, "EVAL return(redis.call([[get]],ARGV[1])) 1 $Q {$Q}count", "1");
    redisContext *untagged = standalone_connect(&scene->nodes[2]);
    say(scene, untagged, "EVAL " INCREMENT_DERIVED " 1 $Q {$P}count");
    expect_held(untagged);
    say(scene, scene->other, "EVAL " TRANSFER " 1 $Q $P");
    expect_held(scene->other);
    commit(scene, "[:1 :1]");
    EXPECT_NEXT(scene->other, ":1");
    EXPECT_NEXT(untagged, ":1");
    redisFree(untagged);
    ask(scene, scene->other, "MGET $P $Q", "[2 0]");
}

/* A part with such a script keeps its shard's slots and keys in place, but lets others use them. */
static void check_reservation(struct scene *scene) {
    prepare(scene, scene->client, "INCR $D\nEVAL " TRANSFER " 1 $P {$P}target\n");
    ask(scene, scene->other, "INCR $Q", ":1");
    const char *removal =
        scene->preparer == scene->nodes ? "CLUSTER DELSLOTS 1" : "CLUSTER DELSLOTS 9000";
    ck_assert_ptr_nonnull(strstr(node_ask(scene->preparer, removal).bytes, "is locked"));
    commit(scene, "[:1 :1]");
    ask(scene, scene->other, "MGET $P {$P}target $Q", "[-1 1 1]");
}

/* Commands that use a locked key without naming it first all wait for the lock. */
static void check_indirect_access(struct scene *scene) {
    static const char *const commands[][2] = {{"COPY $Q $P", ":0"},
                                              {"MOVE $P 1", ":1"},
                                              {"SORT {$Q}list ALPHA STORE $P", ":1"},
                                              {"FLUSHALL", "+OK"}};
    redisContext *direct = server_connect(scene->preparer);
    ask(scene, scene->other, "RPUSH {$Q}list $P", ":1");
    for (size_t i = 0; i < UNIT_COUNT(commands); i++) {
        prepare(scene, scene->client, "MSET $D 1 $P 1\n");
        /* At the standalone port, FLUSHALL would wait for the paused shard anyway. */
        redisContext *client = strcmp(commands[i][0], "FLUSHALL") == 0 ? direct : scene->other;
        say(scene, client, commands[i][0]);
        expect_held(client);
        commit(scene, "[+OK]");
        EXPECT_NEXT(client, commands[i][1]);
    }
    redisFree(direct);
}

/* Scripts and transactions that compete for the same slots all finish, and lose nothing. */
static void check_contention(struct scene *scene) {
    static const char *const requests[] = {
        "EVAL " TRANSFER " 1 $P $Q",
        "MULTI\nDECR $D\nINCR $Q\nEXEC",
        "MULTI\nDECR $P\nINCR $P\nEVAL " TRANSFER " 1 $P $Q\nEXEC",
        "MULTI\nINCR $D\nINCR $P\nEVAL " TRANSFER " 1 $Q {$Q}target\nEXEC",
        "MULTI\nDECR $Q\nINCR $D\nEXEC",
        "MGET $D $Q",
    };
    redisContext *clients[UNIT_COUNT(requests)];
    for (size_t i = 0; i < UNIT_COUNT(clients); i++) {
        clients[i] = standalone_connect(&scene->nodes[i % UNIT_COUNT(scene->nodes)]);
    }
    for (size_t i = 0; i < LOAD_ROUNDS * UNIT_COUNT(clients); i++) {
        say(scene, clients[i % UNIT_COUNT(clients)], requests[i % UNIT_COUNT(clients)]);
    }
    for (size_t i = 0; i < UNIT_COUNT(clients); i++) {
        client_send(clients[i], "PING");
        struct reply_text reply;
        do {
            reply = client_read(clients[i]);
            ck_assert_msg(strstr(reply.bytes, "PINNED") == NULL, "%s", reply.bytes);
        } while (strcmp(reply.bytes, "+PONG") != 0);
        redisFree(clients[i]);
    }
    ask(scene, scene->other, "MGET $D $P $Q",
        text_of("[%d -%d %d]", LOAD_ROUNDS, LOAD_ROUNDS, LOAD_ROUNDS).bytes);
}

/* ---- MIGRATE ---- */

/* Creates a key and begins to migrate it. Returns the client that waits for the reply. */
static redisContext *begin_migrate(const struct scene *scene, const struct server *target,
                                   const char *key) {
    redisContext *mover = server_connect(scene->preparer);
    ask(scene, mover, text_of("SET %s value", key).bytes, "+OK");
    const struct reply_text id = client_ask(mover, "CLIENT ID");
    say(scene, mover, text_of("MIGRATE 127.0.0.1 %d %s 0 180000", target->port, key).bytes);
    node_expect_soon(scene->preparer, "cmd=migrate",
                     text_of("CLIENT LIST ID %s", id.bytes + 1).bytes);
    return mover;
}

/* Waits until so many jobs hold their keys, which they do before they connect to the target. */
static void expect_jobs(const struct server *target, int count) {
    redisContext *client = server_connect(target);
    eventually_int(info(client, "connected_clients"), ==, count + 1);
    redisFree(client);
}

/* Expects the reply of MIGRATE, and closes its client. */
static void end_migrate(redisContext *mover, const char *reply) {
    EXPECT_NEXT(mover, reply);
    redisFree(mover);
}

/* MIGRATE waits for a slot lock that was taken after its admission, and PIN waits for MIGRATE. */
static void check_migrate(struct scene *scene) {
    struct server target = server_start("--workers 1", NULL);
    node_do(&target, PAUSE);
    redisContext *early = begin_migrate(scene, &target, "$P");
    expect_jobs(&target, 1);
    say(scene, scene->client, "COPY $P $D REPLACE");
    expect_held(scene->client);
    node_do(&target, "CLIENT UNPAUSE");
    end_migrate(early, "+OK");
    EXPECT_NEXT(scene->client, ":0");

    redisContext *movers[MIGRATE_THREADS];
    node_do(&target, PAUSE);
    for (int i = 0; i < MIGRATE_THREADS; i++) {
        movers[i] = begin_migrate(scene, &target, text_of("{$Q}%d", i).bytes);
    }
    expect_jobs(&target, MIGRATE_THREADS);
    redisContext *late = begin_migrate(scene, &target, "$P");
    prepare(scene, scene->client, "INCR $D\nGETDEL $P\n");
    node_do(&target, "CLIENT UNPAUSE");
    for (int i = 0; i < MIGRATE_THREADS; i++) {
        end_migrate(movers[i], "+OK");
    }
    expect_held(late);
    commit(scene, "[:1 value]");
    end_migrate(late, "+NOKEY");
    server_stop(&target);
}

/* While SETSLOT MIGRATING waits for the voters, no transaction locks its slot. */
static void check_pending_mark(struct scene *scene) {
    const int slot = slot_of_key(span_of(scene->keys, 1));
    const struct reply_text target = node_id(scene->preparer);
    redisContext *admin = server_connect(scene->decider);
    redisContext *client = standalone_connect(scene->decider);
    const struct reply_text id = client_ask(admin, "CLIENT ID");
    ask(scene, client, "DEL $D $P", ":2");
    node_expect_soon(scene->decider, "tarn_forward_has_pins:0", "INFO forwarding");
    server_pause(scene->preparer);
    server_pause(&scene->nodes[2]);
    client_send(admin, text_of("CLUSTER SETSLOT %d MIGRATING %s", slot, target.bytes).bytes);
    node_expect_soon(scene->decider, "cmd=cluster|setslot",
                     text_of("CLIENT LIST ID %s", id.bytes + 1).bytes);
    expect_held(admin);
    send_exec(scene, client, "EVAL " INCREMENT " 1 $D\nINCR $P\n");
    expect_held(client);
    ck_assert_ptr_nonnull(
        strstr(node_ask(scene->decider, "INFO forwarding").bytes, "tarn_forward_has_pins:0"));
    server_resume(scene->preparer);
    server_resume(&scene->nodes[2]);
    EXPECT_NEXT(admin, "+OK");
    node_do(scene->decider, text_of("CLUSTER SETSLOT %d STABLE", slot).bytes);
    EXPECT_NEXT(client, "[:1 :1]");
    redisFree(admin);
    redisFree(client);
}

/* SETSLOT waits for a slot lock. On a slow machine its time limit can expire, so this repeats. */
static void check_waiting_mark(struct scene *scene) {
    const int slot = slot_of_key(span_of(&scene->keys[1], 1));
    const struct reply_text target = node_id(scene->decider);
    redisContext *admin = server_connect(scene->preparer);
    for (struct patience patience = PATIENCE;;) {
        prepare(scene, scene->client, "MSET $D 1 $P 1\n");
        client_send(admin, text_of("CLUSTER SETSLOT %d MIGRATING %s", slot, target.bytes).bytes);
        expect_held(admin);
        commit(scene, "[+OK]");
        const struct reply_text reply = client_read(admin);
        if (strcmp(reply.bytes, "+OK") == 0) {
            break;
        }
        ck_assert_msg(strstr(reply.bytes, "is locked") != NULL, "%s", reply.bytes);
        patience_wait(&patience, "SETSLOT does not wait for the lock: %s", reply.bytes);
    }
    node_do(scene->preparer, text_of("CLUSTER SETSLOT %d STABLE", slot).bytes);
    redisFree(admin);
}

/* A script writes to an unsharded database, although the import of its slot began after PIN. */
static void check_late_import(struct scene *scene) {
    const struct reply_text source = node_id(&scene->nodes[1]);
    prepare(scene, scene->client, "INCR b\nSELECT 1\nEVAL " INCREMENT " 1 k\nDEL k\nSELECT 0\n");
    node_do(&scene->nodes[0], text_of("CLUSTER SETSLOT 16383 IMPORTING %s", source.bytes).bytes);
    barrier_cluster(scene->nodes, UNIT_COUNT(scene->nodes));
    commit(scene, "[:1 +OK :1 :1 +OK]");
    node_do(&scene->nodes[0], "CLUSTER SETSLOT 16383 STABLE");
    barrier_cluster(scene->nodes, UNIT_COUNT(scene->nodes));
}

/* ---- endless scripts ---- */

/* Kills the node's script through the entry node, once the script is busy. */
static void kill_on(const struct scene *scene, const struct server *node, const char *command) {
    server_expect_log(node, text_of("stop it with %s", command).bytes);
    expect_soon(scene->other, "+OK", command);
}

/* KILL ends a script of a committed transaction on either shard, and the other commands run. */
static void check_kill(struct scene *scene) {
    ask(scene, scene->other, "FUNCTION LOAD REPLACE " LIBRARY(ENDLESS), "l");
    send_exec(scene, scene->client, "EVAL \"" ENDLESS "\" 1 $D\nFCALL f 1 $P\nINCR $Q\n");
    kill_on(scene, scene->decider, "SCRIPT KILL");
    kill_on(scene, scene->preparer, "FUNCTION KILL");
    expect_next_part(scene->client,
                     "has committed. The writes that the script had made remain. :1]");
    server_expect_log(scene->preparer, "FUNCTION KILL killed the script f in a committed");
    ask(scene, scene->other, "MGET $D $P $Q", "[1 1 1]");
}

/* After a restart that has lost its user, a part runs with its original rights and can be
 * killed. */
static void check_restart(struct scene *scene) {
    redisContext *limited = standalone_connect(&scene->nodes[2]);
    ask(scene, limited, "ACL SETUSER limited on >word ~$D ~$P +@all (~{$P}q +incr)", "+OK");
    ask(scene, limited, "AUTH limited word", "+OK");
    send_exec(scene, limited,
              "INCR $D\nEVAL \"redis.call('incr', '{$P}q') redis.pcall('del', '{$P}q') " ENDLESS
              "\" 1 $P\n");
    server_expect_log(scene->preparer, "stop it with SCRIPT KILL");
    server_kill(scene->preparer);
    server_pause(scene->decider); /* The part cannot run before the restart is complete. */
    node_restart(scene->preparer, scene->options.bytes);
    server_resume(scene->decider);
    kill_on(scene, scene->preparer, "SCRIPT KILL");
    expect_soon(scene->other, "[1 1 1]",
                text_of("MGET %c %c {%c}q", scene->keys[0], scene->keys[1], scene->keys[1]).bytes);
    redisFree(limited);
}

START_TEST(nothing_runs_halfway) {
    static void (*const checks[])(struct scene * scene) = {
        check_refusals,     check_late_changes, check_flush_while_copying,
        check_filling,      check_first_use,    check_undeclared_keys,
        check_reservation,  check_late_import,  check_indirect_access,
        check_contention,   check_migrate,      check_pending_mark,
        check_waiting_mark, check_kill,         check_cluster_pause,
        check_restart,
    };
    struct scene scene = {
        .options =
            text_of("%s --appendonly yes --busy-reply-threshold 20 --cluster-allow-cross-slot yes",
                    patient_options(server_worker_options[_i]).bytes)};
    struct server *nodes = scene.nodes;
    faces_start(nodes, UNIT_COUNT(scene.nodes), scene.options.bytes);
    nodes_meet(nodes, UNIT_COUNT(scene.nodes));
    node_expect_soon(&nodes[0], "+OK", "CLUSTER ADDSLOTSRANGE 0 8191");
    node_expect_soon(&nodes[1], "+OK", "CLUSTER ADDSLOTSRANGE 8192 16383");
    nodes_expect_voters(nodes, UNIT_COUNT(scene.nodes));
    barrier_cluster(nodes, UNIT_COUNT(scene.nodes));
    const bool first_decides = strcmp(node_ask(&nodes[0], "CLUSTER MYSHARDID").bytes,
                                      node_ask(&nodes[1], "CLUSTER MYSHARDID").bytes) < 0;
    scene.decider = &nodes[first_decides ? 0 : 1];
    scene.preparer = &nodes[first_decides ? 1 : 0];
    scene.keys = first_decides ? "bad" : "abc";
    scene.client = standalone_connect(&nodes[2]);
    scene.other = standalone_connect(&nodes[2]);
    for (size_t i = 0; i < UNIT_COUNT(checks); i++) {
        ask(&scene, scene.client, "MSET $D 0 $P 0 $Q 0", "+OK");
        checks[i](&scene);
    }
    /* Nodes shut down cleanly with a prepared part, and with locked slots. */
    prepare(&scene, scene.client, "INCR $D\nINCR $P\n");
    server_pause(&nodes[2]);
    nodes_stop(nodes, 2);
    server_resume(&nodes[2]);
    nodes_stop(&nodes[2], 1);
    redisFree(scene.client);
    redisFree(scene.other);
}
END_TEST

int main(void) {
    const TTest *tests[] = {nothing_runs_halfway};
    return unit_run(server_suite("atomicity", tests, UNIT_COUNT(tests)));
}
