/* Clients at the standalone port through failovers, moves and the loss of a shard. */
#include "tests/integration/move_load.h"
#include "tests/integration/tunnels.h"

#define SLOT_OF_B "3300"
#define WRITES 4
#define ROUNDS_AWAITED 3
/* Each worker of a front has its own link to a node. A client that connects again may meet a worker
 * that has not yet seen the node fail. */
#define LINKS_MAX 3
#define MIGRATE_TIMEOUT_MS (SERVER_PATIENCE_SECONDS * 1000)

/* ---- what operators do ---- */

/* Waits until the node's map gives the key "b" to this primary. */
static void expect_owner(const struct server *node, const struct server *owner) {
    node_expect_soon(node, text_of("MOVED " SLOT_OF_B " 127.0.0.1:%d", owner->port).bytes, "GET b");
}

/* Makes the replica the primary of its shard, by a planned failover. */
static void hand_over(const struct server *replica) {
    node_do(replica, "CLUSTER FAILOVER");
    node_expect_soon(replica, "[master", "ROLE");
}

/* Moves the slot of "b" to the target as a whole. */
static void move_atomically(const struct server *target) {
    const struct reply_text id = move_begin(target, SLOT_OF_B " " SLOT_OF_B);
    move_expect_end(target, &id, "completed");
}

/* Marks the slot of "b" for a move by MIGRATE. */
static void migration_begin(const struct server *source, const struct server *target) {
    node_expect_soon(
        target, "+OK",
        text_of("CLUSTER SETSLOT " SLOT_OF_B " IMPORTING %s", node_id(source).bytes).bytes);
    node_expect_soon(
        source, "+OK",
        text_of("CLUSTER SETSLOT " SLOT_OF_B " MIGRATING %s", node_id(target).bytes).bytes);
}

/* Moves one key of the marked slot. Returns false if the source has none. */
static bool migration_step(const struct server *source, const struct server *target) {
    const struct reply_text keys = node_ask(source, "CLUSTER GETKEYSINSLOT " SLOT_OF_B " 1");
    if (strcmp(keys.bytes, "[]") != 0) {
        node_do(source, text_of("MIGRATE 127.0.0.1 %d %.*s 0 %d", target->port,
                                (int)keys.length - 2, keys.bytes + 1, MIGRATE_TIMEOUT_MS)
                            .bytes);
    }
    return strcmp(keys.bytes, "[]") != 0;
}

/* Moves the remaining keys, and gives the slot to the target. */
static void migration_end(const struct server *source, const struct server *target) {
    while (migration_step(source, target)) {
    }
    node_expect_soon(target, "+OK",
                     text_of("CLUSTER SETSLOT " SLOT_OF_B " NODE %s", node_id(target).bytes).bytes);
    expect_owner(source, target);
}

/* ---- a load that notices each write that is lost or runs twice ---- */

/* Each write adds one to a key that only its client writes, and answers with the new count. The
 * last one is for the other shard. */
static const char *const writes[WRITES] = {
    "INCR {b}counter%d",
    "RPUSH {b}list%d x",
    "EVAL return(redis.call('incr',KEYS[1])) 1 {b}scripted%d",
    "INCR {a}counter%d",
};

struct loader {
    pthread_t thread;
    struct server face;
    int number;     /* of its keys */
    bool is_reader; /* of the first key of a writer */
    atomic_bool ends;
    atomic_int rounds;
    atomic_int closings;
    long long counts[WRITES];  /* as last answered */
    long long unknown[WRITES]; /* writes since then whose reply was lost */
};

/* Sends all writes in one pipeline, and checks their replies. False: the client was closed. */
static bool write_round(struct loader *loader, redisContext *client) {
    for (size_t i = 0; i < WRITES; i++) {
        redisAppendCommand(client, writes[i], loader->number);
        loader->unknown[i]++;
    }
    for (size_t i = 0; i < WRITES; i++) {
        redisReply *reply = NULL;
        if (redisGetReply(client, (void **)&reply) != REDIS_OK) {
            ck_assert_msg(i < WRITES - 1, "closed without a write to the failing shard");
            loader->unknown[WRITES - 1]--; /* Nothing runs behind a lost write. */
            return false;
        }
        ck_assert_msg(reply->type == REDIS_REPLY_INTEGER, "%s: %s", writes[i], reply->str);
        ck_assert_msg(reply->integer > loader->counts[i], "%s was lost", writes[i]);
        ck_assert_msg(reply->integer <= loader->counts[i] + loader->unknown[i], "%s ran twice",
                      writes[i]);
        loader->counts[i] = reply->integer;
        loader->unknown[i] = 0;
        freeReplyObject(reply);
    }
    return true;
}

/* Reads a counter, which must never go back. */
static void read_round(struct loader *loader, redisContext *client) {
    const struct reply_text got =
        client_ask(client, text_of("GET {b}counter%d", loader->number).bytes);
    const long long count = strtoll(got.bytes, NULL, 10);
    ck_assert_msg(got.bytes[0] != '-' && count >= loader->counts[0], "read %s after %lld",
                  got.bytes, loader->counts[0]);
    loader->counts[0] = count;
}

/* The thread of a loader. A writer that is closed connects again. */
static void *loader_main(void *context) {
    struct loader *loader = context;
    redisContext *client = server_connect(&loader->face);
    while (!atomic_load(&loader->ends)) {
        if (loader->is_reader) {
            read_round(loader, client);
        } else if (!write_round(loader, client)) {
            atomic_fetch_add(&loader->closings, 1);
            redisFree(client);
            client = server_connect(&loader->face);
            continue;
        }
        atomic_fetch_add(&loader->rounds, 1);
        server_sleep_ms(1); /* pacing */
    }
    redisFree(client);
    return NULL;
}

struct load {
    struct loader loaders[2 * NODES_MAX];
    size_t count;
};

/* Adds a writer and a reader at this front. */
static void load_add(struct load *load, const struct server *front) {
    for (int is_reader = 0; is_reader < 2; is_reader++) {
        struct loader *loader = &load->loaders[load->count];
        *loader = (struct loader){
            .face = standalone_of(front), .number = (int)load->count / 2, .is_reader = is_reader};
        load->count++;
        ck_assert_int_eq(pthread_create(&loader->thread, NULL, loader_main, loader), 0);
    }
}

/* Waits until each client has been served a few more times. No client may have been closed more
 * often than this since the last call. */
static void load_await(struct load *load, int closings_max) {
    for (size_t i = 0; i < load->count; i++) {
        struct loader *loader = &load->loaders[i];
        const int wanted = atomic_load(&loader->rounds) + ROUNDS_AWAITED;
        eventually_msg(atomic_load(&loader->rounds) >= wanted, "client %zu stands still", i);
        ck_assert_int_le(atomic_exchange(&loader->closings, 0), closings_max);
    }
}

/* Ends the clients from this number on. */
static void load_end(struct load *load, size_t from) {
    while (load->count > from) {
        struct loader *loader = &load->loaders[--load->count];
        atomic_store(&loader->ends, true);
        pthread_join(loader->thread, NULL);
    }
}

/* Returns the primary among the nodes 0, 2 and 4, once the front has served the key "b" again. */
static struct server *primary_of_b(struct server *nodes) {
    const struct reply_text moved = node_ask(&nodes[1], "GET b");
    for (size_t i = 0; i <= 4; i += 2) {
        if (strstr(moved.bytes, text_of(":%d", nodes[i].port).bytes) != NULL) {
            return &nodes[i];
        }
    }
    ck_abort_msg("%s", moved.bytes);
    return NULL;
}

/* Waits until both replicas of the first shard follow their primary. */
static void expect_whole_shard(struct server *nodes) {
    const struct server *primary = primary_of_b(nodes);
    for (size_t i = 0; i <= 4; i += 2) {
        node_expect_soon(
            &nodes[i],
            &nodes[i] == primary
                ? "connected_slaves:2"
                : text_of("master_port:%d\r\nmaster_link_status:up", primary->port).bytes,
            "INFO replication");
    }
}

/* The first shard has the nodes 0, 2 and 4, and the second one the nodes 1 and 3. */
START_TEST(no_write_is_lost_or_runs_twice_and_only_an_unknown_one_closes_a_client) {
    struct server nodes[5];
    struct load load = {.count = 0};
    const struct reply_text options = text_of("%s --write-quorum 2 --write-quorum-timeout 0",
                                              patient_options(server_worker_options[_i]).bytes);
    signal(SIGPIPE, SIG_IGN);
    faces_start(nodes, UNIT_COUNT(nodes), options.bytes);
    faces_form(nodes, UNIT_COUNT(nodes), 2);
    nodes_expect_voters(nodes, UNIT_COUNT(nodes));
    load_add(&load, &nodes[1]);
    load_add(&load, &nodes[3]);
    const size_t lasting = load.count;
    load_add(&load, &nodes[0]);
    load_add(&load, &nodes[2]);
    load_await(&load, 0);

    hand_over(&nodes[2]);
    load_await(&load, 0);
    expect_whole_shard(nodes);
    hand_over(&nodes[0]);
    load_await(&load, 0);
    expect_whole_shard(nodes);
    move_atomically(&nodes[1]);
    load_await(&load, 0);
    migration_begin(&nodes[1], &nodes[0]);
    for (int i = 0; i < WRITES; i++) {
        migration_step(&nodes[1], &nodes[0]);
        load_await(&load, 0);
    }
    migration_end(&nodes[1], &nodes[0]);
    load_await(&load, 0);
    load_end(&load, lasting);

    /* A shorter node timeout would speed up these failovers, but a brief stall could then end the
     * lease of the second shard, which also closes clients. */
    server_kill(&nodes[0]);
    load_await(&load, LINKS_MAX);
    node_restart(&nodes[0], options.bytes);
    expect_whole_shard(nodes);
    load_await(&load, 0);
    const struct server *stopped = primary_of_b(nodes);
    server_pause(stopped);
    load_await(&load, LINKS_MAX);
    server_resume(stopped);
    expect_whole_shard(nodes);
    load_await(&load, 0);
    load_end(&load, 0);
    nodes_stop(nodes, UNIT_COUNT(nodes));
}
END_TEST

/* The first shard has the nodes 0 and 2. Node 3 is only a front. */
enum { FIRST, SECOND, REPLICA, FRONT, NODES };

/* A stream's reader misses no entry that is added while its request changes nodes. A pop stays
 * blocked, and a pop with a timeout keeps one. */
static void check_blocked_clients(const struct server *nodes, size_t heir) {
    redisContext *reader = standalone_connect(&nodes[FRONT]);
    redisContext *popper = standalone_connect(&nodes[FRONT]);
    redisContext *timed = standalone_connect(&nodes[FRONT]);
    client_send(reader, "XREAD BLOCK 0 STREAMS {b}stream $");
    client_send(popper, "BLPOP {b}list 0");
    client_send(timed, "BLPOP {b}list 100000");
    node_expect_blocked(&nodes[FRONT], 3);
    server_pause(&nodes[FRONT]);
    if (heir == REPLICA) {
        hand_over(&nodes[heir]);
    } else {
        move_atomically(&nodes[heir]);
    }
    node_expect_soon(&nodes[heir], "-0", "XADD {b}stream * field between");
    server_resume(&nodes[FRONT]);
    expect_next_part(reader, "[field between]");
    node_expect_soon(&nodes[heir], "total_blocking_keys:1", "INFO clients");
    node_expect_soon(&nodes[FRONT], "clients_in_timeout_table:1", "INFO clients");
    EXPECT(reader, ":2", "RPUSH {b}list x x");
    EXPECT_NEXT(popper, "[{b}list x]");
    EXPECT_NEXT(timed, "[{b}list x]");
    redisFree(reader);
    redisFree(popper);
    redisFree(timed);
}

/* A request for a shard without a node gets an error that names the node. Other keys are served
 * while the request waits. */
static void check_lost_shard(struct server *nodes, redisContext *client, const char *option) {
    redisContext *other = standalone_connect(&nodes[FRONT]);
    server_kill(&nodes[SECOND]);
    client_send(client, "GET a");
    EXPECT(other, ":1", "INCR {b}meanwhile");
    expect_quiet(client);
    node_do(&nodes[FRONT], "CONFIG SET cluster-forward-timeout 100");
    const struct reply_text error =
        text_of("-CLUSTERDOWN The request was not executed because 127.0.0.1:%d cannot",
                nodes[SECOND].port);
    expect_next_part(client, error.bytes);
    EXPECT_PART(client, error.bytes, "SET a 1");
    pipeline_expect(client, "MULTI\nSET a 1\n", "+OK +QUEUED");
    EXPECT_PART(client, error.bytes + 1, "EXEC");
    node_expect_soon(&nodes[REPLICA], "cluster_state:fail", "CLUSTER INFO");
    node_do(&nodes[FRONT], "CONFIG SET cluster-forward-timeout 100000");
    EXPECT(client, ":2", "INCR {b}meanwhile");
    node_restart(&nodes[SECOND], option);
    expect_soon(client, "nil", "GET a");
    redisFree(other);
}

START_TEST(waits_watches_and_scripts_follow_their_keys) {
    struct server nodes[NODES];
    faces_start(nodes, NODES, server_worker_options[_i]);
    faces_form(nodes, FRONT, 2);
    node_meet(&nodes[FIRST], &nodes[FRONT]);
    expect_owner(&nodes[FRONT], &nodes[FIRST]);
    redisContext *client = standalone_connect(&nodes[FRONT]);
    pipeline_expect(client, "EVAL " INCREMENT " 1 b\nWATCH b\n", ":1 +OK");
    check_blocked_clients(nodes, REPLICA);
    pipeline_expect(client, "MULTI\nINCR b\nEXEC\nEVALSHA " INCREMENT_SHA " 1 b\nWATCH b\n",
                    "+OK +QUEUED nil :2 +OK");
    check_blocked_clients(nodes, SECOND);
    pipeline_expect(client, "MULTI\nINCR b\nEXEC\n", "+OK +QUEUED nil");

    /* Neither end of a migration has the script. */
    node_do(&nodes[REPLICA], "SCRIPT FLUSH");
    migration_begin(&nodes[SECOND], &nodes[REPLICA]);
    pipeline_expect(client,
                    "EVALSHA " INCREMENT_SHA " 1 {b}new\nMULTI\nINCR {b}new\nEXEC\nINCR b\n",
                    ":1 +OK +QUEUED [:2] :3");
    client_send(client, "MGET b {b}new");
    expect_quiet(client);
    migration_end(&nodes[SECOND], &nodes[REPLICA]);
    EXPECT_NEXT(client, "[3 2]");

    check_lost_shard(nodes, client, server_worker_options[_i]);
    redisFree(client);
    nodes_stop(nodes, NODES);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        no_write_is_lost_or_runs_twice_and_only_an_unknown_one_closes_a_client,
        waits_watches_and_scripts_follow_their_keys,
    };
    return unit_run(server_suite("forwarding_faults", tests, UNIT_COUNT(tests)));
}
