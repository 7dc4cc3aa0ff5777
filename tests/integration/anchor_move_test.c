/* Whole databases move with slot 16383, while clients of the standalone port use them. */
#include "tests/integration/faces.h"
#include "tests/integration/move_load.h"

#define ANCHOR "16383 16383"
#define OPTIONS "--enable-debug-command yes --cluster-allow-replica-migration no --appendonly yes "
#define ELEMENTS 50
#define STRINGS 3000
#define FIELDS 20000 /* make a slot too large for one step of an image or a digest */

/* The first shard is FIRST with its replica, and the second one has the anchor at the start. The
 * primaries have different numbers of workers. */
enum { FIRST, SECOND, FIRST_REPLICA, SECOND_REPLICA, NODES };
static const char *const options[NODES] = {
    OPTIONS "--workers 3",
    OPTIONS "--workers 1",
    OPTIONS "--workers 1",
    OPTIONS "--workers 3",
};

/* ---- clients ---- */

/* Connects to database 1 at the node's standalone port. */
static redisContext *program_connect(const struct server *node) {
    redisContext *client = standalone_connect(node);
    EXPECT(client, "+OK", "SELECT 1");
    return client;
}

/* Sends one command in database 1 at the node's own port, where nothing is forwarded. */
static struct reply_text ask_locally(const struct server *node, const char *command) {
    redisContext *client = server_connect(node);
    EXPECT(client, "+OK", "CLIENT CAPA databases");
    EXPECT(client, "+OK", "SELECT 1");
    const struct reply_text reply = client_ask(client, command);
    redisFree(client);
    return reply;
}

/* ---- load ---- */

/* A client that repeats one command. */
struct repeater {
    const char *command;
    int port;
    pthread_t thread;
    atomic_bool ends;
    atomic_llong answers;
    long long losses; /* of the connection */
    char error[128];  /* the first error reply, or "" */
};

/* Elements go round between three lists of different slots. The script counts its runs. */
static const char *const load_commands[] = {
    "EVAL redis.call('lmove','done','ready','left','right');return(redis.call('incr','runs')) 0",
    "LMOVE ready taken LEFT RIGHT",
    "BLMOVE taken done LEFT RIGHT 0.2",
};
#define REPEATERS UNIT_COUNT(load_commands)

/* Sends the command until the load ends or the connection is lost. */
static void repeat(struct repeater *repeater, redisContext *client) {
    freeReplyObject(redisCommand(client, "SELECT 1"));
    while (!atomic_load(&repeater->ends)) {
        redisReply *reply = redisCommand(client, repeater->command);
        if (reply == NULL) {
            repeater->losses++;
            return;
        }
        if (reply->type == REDIS_REPLY_ERROR && repeater->error[0] == '\0') {
            snprintf(repeater->error, sizeof(repeater->error), "%s", reply->str);
        }
        freeReplyObject(reply);
        atomic_fetch_add(&repeater->answers, 1);
        usleep(300); /* pacing */
    }
}

/* A repeater's thread. */
static void *repeater_main(void *context) {
    struct repeater *repeater = context;
    while (!atomic_load(&repeater->ends)) {
        redisContext *client = redisConnect("127.0.0.1", repeater->port);
        repeat(repeater, client);
        redisFree(client);
    }
    return NULL;
}

/* Returns once each client has got some more answers. */
static void load_await(struct repeater *load) {
    for (size_t i = 0; i < REPEATERS; i++) {
        const long long wanted = atomic_load(&load[i].answers) + 20;
        eventually_int(atomic_load(&load[i].answers), >=, wanted);
    }
}

/* Starts a client for each command, at the standalone ports of `count` nodes in turn. */
static void load_begin(struct repeater *load, const struct server *fronts, size_t count) {
    signal(SIGPIPE, SIG_IGN);
    for (size_t i = 0; i < REPEATERS; i++) {
        load[i] = (struct repeater){.command = load_commands[i],
                                    .port = fronts[i % count].standalone_port};
        ck_assert_int_eq(pthread_create(&load[i].thread, NULL, repeater_main, &load[i]), 0);
    }
    load_await(load);
}

/* Ends the load, which must have seen no error. Returns the number of lost connections. */
static long long load_end(struct repeater *load) {
    long long losses = 0;
    load_await(load);
    for (size_t i = 0; i < REPEATERS; i++) {
        atomic_store(&load[i].ends, true);
        pthread_join(load[i].thread, NULL);
        ck_assert_str_eq(load[i].error, "");
        losses += load[i].losses;
    }
    return losses;
}

/* ---- data ---- */

/* Fills two whole databases, and the anchor's slot in database 0. That slot has the tag {6ZJ}. */
static void fill(const struct server *node) {
    redisContext *client = standalone_connect(node);
    EXPECT(client, "+OK", "SET {6ZJ} anchor");
    EXPECT(client, "+OK", "SELECT 1");
    EXPECT(client, "+OK", "MSET {a} 1 {b} 2 {6ZJ} 3");
    freeReplyObject(redisCommand(client, "EVAL %s 0 %d %d %d",
                                 "for i = 1, ARGV[1] do redis.call('rpush', 'ready', i) end "
                                 "for i = 1, ARGV[2] do redis.call('hset', 'hash', i, i) end "
                                 "redis.call('select', 9) "
                                 "for i = 1, ARGV[3] do redis.call('setex', i, 9000, i) end",
                                 ELEMENTS, FIELDS, STRINGS));
    redisFree(client);
}

/* Asserts that the node's standalone port serves all data, and each element exactly once. */
static void expect_data(const struct server *node) {
    redisContext *client = program_connect(node);
    redisReply *reply =
        redisCommand(client, "EVAL %s 0",
                     "local seen, count = {}, 0 "
                     "for _, list in ipairs{'ready', 'taken', 'done'} do "
                     "  for _, element in ipairs(redis.call('lrange', list, 0, -1)) do "
                     "    if seen[element] then return -1 end "
                     "    seen[element], count = true, count + 1 "
                     "  end "
                     "end "
                     "return count");
    ck_assert_int_eq(reply->integer, ELEMENTS);
    freeReplyObject(reply);
    EXPECT(client, "[1 2 3]", "MGET {a} {b} {6ZJ}");
    ck_assert_int_eq(strtol(client_ask(client, "HLEN hash").bytes + 1, NULL, 10), FIELDS);
    EXPECT(client, "+OK", "SELECT 9");
    ck_assert_int_eq(strtol(client_ask(client, "DBSIZE").bytes + 1, NULL, 10), STRINGS);
    ck_assert_int_gt(strtol(client_ask(client, "TTL 7").bytes + 1, NULL, 10), 0);
    EXPECT(client, "+OK", "SELECT 0");
    EXPECT(client, "first", "GET {b}");
    EXPECT(client, "second", "GET {a}");
    EXPECT(client, "anchor", "GET {6ZJ}");
    redisFree(client);
}

/* Waits until the node's data has this digest. Hidden keys count, too. */
static void expect_digest(const struct server *node, struct reply_text digest) {
    node_expect_soon(node, digest.bytes, "DEBUG DIGEST");
}

/* ---- moves ---- */

/* Begins a move of the anchor, and returns once the target has a part of the data. */
static struct reply_text move_and_pause(const struct server *source, const struct server *target) {
    char text[96];
    ck_assert_str_eq(node_ask(source, "DEBUG PAUSE-MOVES catching-up").bytes, "+OK");
    const struct reply_text id = move_begin(target, ANCHOR);
    snprintf(text, sizeof(text), "has stopped migration %.40s", id.bytes);
    server_expect_log(source, text);
    return id;
}

/* Lets a paused move go on, and returns its status once the source has seen it complete. */
static struct reply_text move_finish(const struct server *source, const struct reply_text *id) {
    ck_assert_str_eq(node_ask(source, "DEBUG PAUSE-MOVES off").bytes, "+OK");
    return move_expect_end(source, id, "completed");
}

/* Asserts that no command shows the node's copy of the whole databases. */
static void expect_hidden(const struct server *node) {
    ck_assert_str_eq(ask_locally(node, "DBSIZE").bytes, ":0");
    ck_assert_str_eq(ask_locally(node, "KEYS *").bytes, "[]");
    ck_assert_str_eq(ask_locally(node, "RANDOMKEY").bytes, "nil");
    ck_assert_ptr_null(strstr(node_ask(node, "INFO keyspace").bytes, "db9"));
}

/* The target hides its copy, and deletes it when the move is cancelled. */
static void check_cancelled_move(const struct server *nodes) {
    const struct reply_text before = node_ask(&nodes[FIRST], "DEBUG DIGEST");
    const struct reply_text id = move_and_pause(&nodes[SECOND], &nodes[FIRST]);
    eventually_text(node_ask(&nodes[FIRST], "DEBUG DIGEST").bytes, TEXT_DIFFERS, before.bytes);
    expect_hidden(&nodes[FIRST]);
    ck_assert_str_eq(node_ask(&nodes[FIRST], "CLUSTER MIGRATION CANCEL ALL").bytes, ":1");
    move_expect_end(&nodes[FIRST], &id, "canceled");
    expect_digest(&nodes[FIRST], before);
}

/* Clients that have state at the anchor's primary, through one front. */
struct bystanders {
    redisContext *waiter;
    redisContext *watcher;
    redisContext *cacher;
    redisContext *listener;
};

/* Connects the clients, and gives each its state. */
static struct bystanders bystanders_begin(const struct server *front) {
    const struct bystanders clients = {program_connect(front), program_connect(front),
                                       program_connect(front), program_connect(front)};
    client_send(clients.waiter, "BLPOP nothing job 0");
    EXPECT(clients.watcher, "+OK", "WATCH watched");
    EXPECT_PART(clients.cacher, "proto", "HELLO 3");
    EXPECT(clients.cacher, "+OK", "CLIENT TRACKING ON");
    EXPECT(clients.cacher, "nil", "GET cached");
    EXPECT_PART(clients.listener, "subscribe", "SUBSCRIBE __keyspace@1__:heard");
    return clients;
}

/* Asserts that each client notices a write at the anchor's new primary. */
static void bystanders_end(const struct bystanders *clients, const struct server *owner) {
    ck_assert_str_eq(ask_locally(owner, "MSET watched 1 cached 1 heard 1").bytes, "+OK");
    ck_assert_str_eq(ask_locally(owner, "RPUSH job x").bytes, ":1");
    EXPECT_NEXT(clients->waiter, "[job x]");
    EXPECT(clients->watcher, "+OK", "MULTI");
    EXPECT(clients->watcher, "+QUEUED", "SET watched 2");
    EXPECT(clients->watcher, "nil", "EXEC");
    ck_assert_ptr_nonnull(strstr(client_read(clients->cacher).bytes, "invalidate"));
    EXPECT_NEXT(clients->listener, "[message __keyspace@1__:heard set]");
    EXPECT(clients->waiter, ":3", "DEL watched cached heard job");
    redisFree(clients->waiter);
    redisFree(clients->watcher);
    redisFree(clients->cacher);
    redisFree(clients->listener);
}

/* Moves the anchor at the first attempt. The bystanders use `front`. */
static void check_move(const struct server *source, const struct server *target,
                       const struct server *front) {
    char text[96];
    const struct bystanders clients = bystanders_begin(front);
    redisContext *sentinel = sentinel_connect(front);
    EXPECT_PART(sentinel, "subscribe", "SUBSCRIBE +switch-master");
    const struct reply_text id = move_and_pause(source, target);
    ck_assert_ptr_nonnull(strstr(move_finish(source, &id).bytes, "retries :0 "));
    snprintf(text, sizeof(text), "[message +switch-master mymaster 127.0.0.1 %d 127.0.0.1 %d]",
             source->standalone_port, target->standalone_port);
    EXPECT_NEXT(sentinel, text);
    redisFree(sentinel);
    move_expect_end(target, &id, "completed");
    expect_hidden(source);
    ck_assert_ptr_nonnull(strstr(node_ask(target, "INFO cluster").bytes, "is_anchored:1"));
    bystanders_end(&clients, target);
}

/* Clients only wait. The anchor comes back before its old copy is deleted. */
static void check_moves_under_load(const struct server *nodes) {
    const struct reply_text before = node_ask(&nodes[FIRST], "DEBUG DIGEST");
    struct repeater load[REPEATERS];
    load_begin(load, nodes, NODES);
    check_move(&nodes[SECOND], &nodes[FIRST], &nodes[SECOND]);
    check_move(&nodes[FIRST], &nodes[SECOND], &nodes[SECOND_REPLICA]);
    ck_assert_int_eq(load_end(load), 0);
    ck_assert_int_eq(strtoll(ask_locally(&nodes[SECOND], "GET runs").bytes, NULL, 10),
                     load[0].answers);
    expect_data(&nodes[FIRST]);
    expect_digest(&nodes[SECOND_REPLICA], node_ask(&nodes[SECOND], "DEBUG DIGEST"));
    expect_digest(&nodes[FIRST], before);
    expect_digest(&nodes[FIRST_REPLICA], before);
}

/* The source is killed. Its replica completes the move, and then deletes the shard's copy, which
 * leaves the digest `rest`. */
static void check_lost_source(struct server *nodes, struct reply_text rest) {
    const struct reply_text id = move_and_pause(&nodes[SECOND], &nodes[FIRST]);
    server_kill(&nodes[SECOND]);
    move_expect_end(&nodes[FIRST], &id, "completed");
    node_restart(&nodes[SECOND], options[SECOND]);
    expect_digest(&nodes[SECOND_REPLICA], rest);
    expect_digest(&nodes[SECOND], rest);
}

/* The target is killed and restarted. A flush and a swap meanwhile reach the new owner. */
static void check_lost_target(struct server *nodes) {
    redisContext *client = program_connect(&nodes[FIRST_REPLICA]);
    EXPECT(client, ":1", "COPY {a} flushed DB 3");
    EXPECT(client, ":1", "COPY {a} swapped DB 4");
    const struct reply_text id = move_and_pause(&nodes[FIRST], &nodes[SECOND_REPLICA]);
    server_kill(&nodes[SECOND_REPLICA]);
    node_restart(&nodes[SECOND_REPLICA], options[SECOND_REPLICA]);
    expect_hidden(&nodes[SECOND_REPLICA]);
    EXPECT(client, "+OK", "SELECT 3");
    EXPECT(client, "+OK", "FLUSHDB");
    EXPECT(client, "+OK", "SWAPDB 3 4");
    move_finish(&nodes[FIRST], &id);
    EXPECT(client, "[swapped]", "KEYS *");
    EXPECT(client, "+OK", "SELECT 4");
    EXPECT(client, ":0", "DBSIZE");
    redisFree(client);
}

START_TEST(whole_databases_move_with_the_anchor_under_load_and_through_crashes) {
    struct server nodes[NODES];
    struct repeater load[REPEATERS];
    for (size_t i = 0; i < NODES; i++) {
        nodes[i] = face_start(options[i]);
    }
    faces_form(nodes, NODES, 2);
    for (size_t i = 0; i < NODES; i++) {
        node_expect_soon(&nodes[i], "+OK", "CONFIG SET notify-keyspace-events K$");
    }
    server_expect_log(&nodes[SECOND], "In sync with this primary: 1 replicas.");
    node_expect_soon(&nodes[FIRST], "+OK", "SET {b} first");
    node_expect_soon(&nodes[SECOND], "+OK", "SET {a} second");
    const struct reply_text rest = node_ask(&nodes[SECOND], "DEBUG DIGEST");
    fill(&nodes[FIRST]);
    check_cancelled_move(nodes);
    check_moves_under_load(nodes);

    load_begin(load, &nodes[FIRST_REPLICA], 1);
    check_lost_source(nodes, rest);
    check_lost_target(nodes);
    load_end(load);
    expect_data(&nodes[FIRST_REPLICA]);
    expect_digest(&nodes[SECOND], node_ask(&nodes[SECOND_REPLICA], "DEBUG DIGEST"));
    nodes_stop(nodes, NODES);
}
END_TEST

int main(void) {
    const TTest *tests[] = {whole_databases_move_with_the_anchor_under_load_and_through_crashes};
    return unit_run(unit_suite("anchor_move", tests, UNIT_COUNT(tests)));
}
