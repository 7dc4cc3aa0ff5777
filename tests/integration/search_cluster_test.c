/* FT commands in a cluster, at the standalone port and at the main port. One cluster serves all
 * checks, and a single server with the same documents gives the expected replies. */
#include "tests/integration/faces.h"
#include "tests/integration/move_load.h"

#define OPTIONS "--enable-debug-command yes --cluster-allow-replica-migration no --appendonly yes "
#define DOCUMENTS 60
#define SCHEMA "SCHEMA color TAG price NUMERIC SORTABLE text TEXT"
#define COUNT "FT.SEARCH items * LIMIT 0 0"
#define ADOPTED "definitions of the shard of slot 16383: "
#define SPANS_SHARDS "-CROSSSLOT A search command"

/* LAST has slot 16383 at first. SECOND has no standalone port. REPLICA follows FIRST. */
enum { FIRST, SECOND, LAST, REPLICA, NODES };
static const char *const options[NODES] = {
    OPTIONS "--workers 3",
    OPTIONS "--workers 1",
    OPTIONS "--workers 2",
    OPTIONS "--workers 1",
};

static const char *const queries[] = {
    COUNT,
    "FT.SEARCH items @color:{c1} SORTBY price DESC LIMIT 2 5",
    "FT.SEARCH items w1|w3 WITHSCORES NOCONTENT LIMIT 0 20",
    "FT.SEARCH items @missing:{x} DIALECT 2",
    "FT.SEARCH nothing *",
    "FT.AGGREGATE items * GROUPBY 1 @color REDUCE SUM 1 @price AS sum SORTBY 2 @sum DESC",
    "FT._LIST",
};

struct world {
    struct server nodes[NODES];
    struct server single;
};

/* ---- helpers ---- */

static struct reply_text ask_standalone(const struct server *node, const char *command) {
    const struct server face = standalone_of(node);
    return node_ask(&face, command);
}

static void expect_prefix(struct reply_text reply, const char *prefix) {
    ck_assert_msg(strncmp(reply.bytes, prefix, strlen(prefix)) == 0, "got '%s', not '%s...'",
                  reply.bytes, prefix);
}

/* Writes the documents PREFIX:0 and so on, and closes the client. */
static void fill(redisContext *client, const char *prefix) {
    for (int i = 0; i < DOCUMENTS; i++) {
        redisReply *reply = redisCommand(client, "HSET %s:%d color c%d price %d text w%d,w%d,w%d",
                                         prefix, i, i % 4, i * 7 % 61, i % 3, i % 5, i % 11);
        ck_assert(reply != NULL && reply->type == REDIS_REPLY_INTEGER);
        freeReplyObject(reply);
    }
    redisFree(client);
}

/* Asserts that one port answers all queries like the single server, after this first command. */
static void expect_port(const struct world *world, const struct server *port, const char *first) {
    redisContext *client = server_connect(port);
    redisContext *reference = server_connect(&world->single);
    client_ask(client, first);
    client_ask(reference, first);
    for (size_t i = 0; i < UNIT_COUNT(queries); i++) {
        const struct reply_text wanted = client_ask(reference, queries[i]);
        EXPECT(client, wanted.bytes, queries[i]);
    }
    redisFree(reference);
    redisFree(client);
}

/* The same for both ports of every running node. */
static void expect_all_ports(const struct world *world, const char *first) {
    for (size_t i = 0; i < NODES; i++) {
        const struct server face = standalone_of(&world->nodes[i]);
        if (face.pid != 0) {
            expect_port(world, &world->nodes[i], first);
        }
        if (face.pid != 0 && face.port != 0) {
            expect_port(world, &face, first);
        }
    }
}

/* ---- checks ---- */

/* No wait separates the create from the searches. */
static void check_results(const struct world *world) {
    const char *create = "FT.CREATE items PREFIX 1 item: " SCHEMA;
    fill(server_connect(&world->single), "item");
    fill(standalone_connect(&world->nodes[FIRST]), "item");
    expect_prefix(node_ask(&world->single, create), "+OK");
    expect_prefix(node_ask(&world->nodes[REPLICA], create), "+OK");
    expect_all_ports(world, "PING");
    expect_all_ports(world, "HELLO 3");
    expect_prefix(node_ask(&world->nodes[SECOND], COUNT), "[:60]");
    ck_assert(strstr(node_ask(&world->nodes[SECOND], "FT.INFO items").bytes, "num_docs :60 "));
}

/* The entry node's default applies on all shards, and also if only one shard is asked. */
static void check_dialect(const struct world *world) {
    const struct server *entry = &world->nodes[FIRST];
    const char *search = "FT.SEARCH items -@color:{c1}@color:{c2} LIMIT 0 0";
    expect_prefix(node_ask(entry, "CONFIG SET search-default-dialect 2"), "+OK");
    expect_prefix(node_ask(entry, search), "[:15]");
    expect_prefix(ask_standalone(entry, search), "[:15]");
    expect_prefix(node_ask(&world->nodes[SECOND], search), "[:60]");
    expect_prefix(node_ask(entry, "FT.SEARCH items * RETURN 2"), "-Bad arguments for RETURN");
    redisContext *client = standalone_connect(entry);
    EXPECT(client, "+OK", "SELECT 2");
    EXPECT(client, "+OK", "FT.CREATE alone SCHEMA n NUMERIC");
    EXPECT(client, "[:0]", "FT.SEARCH alone @n>1");
    EXPECT(client, "+OK", "FT.DROPINDEX alone");
    redisFree(client);
    expect_prefix(node_ask(entry, "CONFIG SET search-default-dialect 1"), "+OK");
}

/* Once the cluster has agreed on its level, a shard is asked for the ranks of a late page, and then
 * for its contents. */
static void check_late_page(const struct world *world) {
    const char *late = "FT.SEARCH items * SORTBY price LIMIT 55 2";
    const struct reply_text wanted = node_ask(&world->single, late);
    for (struct patience patience = PATIENCE;;) {
        expect_prefix(node_ask(&world->nodes[LAST], "CONFIG RESETSTAT"), "+OK");
        expect_prefix(node_ask(&world->nodes[FIRST], late), wanted.bytes);
        const struct reply_text calls = node_ask(&world->nodes[LAST], "INFO commandstats");
        if (strstr(calls.bytes, "ft.search:calls=2,") != nullptr) {
            break;
        }
        patience_wait(&patience, "the last reply was '%s'", calls.bytes);
    }
}

/* Each node gets a different definition of one name. All shards must then use the winner's, and
 * not that of the previous round. */
static void check_concurrent_creates(const struct world *world) {
    redisContext *clients[NODES];
    char command[128];
    for (size_t i = 0; i < NODES; i++) {
        clients[i] = server_connect(&world->nodes[i]);
    }
    for (size_t round = 0; round < 5; round++) {
        for (size_t i = 0; i < NODES; i++) {
            snprintf(command, sizeof(command), "FT.CREATE race SCHEMA price AS f%zu%zu NUMERIC",
                     round, i);
            client_send(clients[i], command);
        }
        size_t winners = 0;
        for (size_t i = 0; i < NODES; i++) {
            const struct reply_text reply = client_read(clients[i]);
            if (strcmp(reply.bytes, "+OK") == 0) {
                snprintf(command, sizeof(command), "FT.SEARCH race * SORTBY f%zu%zu LIMIT 0 0",
                         round, i);
                winners++;
            } else {
                ck_assert_msg(strstr(reply.bytes, "Index already exists"), "%s", reply.bytes);
            }
        }
        ck_assert_uint_eq(winners, 1);
        EXPECT(clients[round % NODES], "[:60]", command);
        EXPECT(clients[round % NODES], "+OK", "FT.DROPINDEX race");
    }
    for (size_t i = 0; i < NODES; i++) {
        redisFree(clients[i]);
    }
}

static void check_transactions(const struct world *world) {
    const char *script = "EVAL return(redis.call('ft.search','items','*','limit',0,0)) 0";
    redisContext *client = server_connect(&world->nodes[LAST]);
    EXPECT_PART(client, SPANS_SHARDS, script);
    EXPECT(client, "+OK", "MULTI");
    EXPECT_PART(client, SPANS_SHARDS, COUNT);
    redisFree(client);

    client = standalone_connect(&world->nodes[FIRST]);
    EXPECT_PART(client, SPANS_SHARDS, script);
    EXPECT(client, "+OK", "MULTI");
    EXPECT(client, "+QUEUED", "FT.DROPINDEX items");
    EXPECT_PART(client, "CROSSSLOT A search command", "EXEC");
    /* Database 1 is unsharded. */
    EXPECT(client, "+OK", "SELECT 1");
    EXPECT(client, "+OK", "MULTI");
    EXPECT(client, "+QUEUED", "FT.CREATE items " SCHEMA);
    EXPECT(client, "+QUEUED", "HSET a price 1");
    EXPECT(client, "+QUEUED", COUNT);
    EXPECT(client, "[+OK :1 [:1]]", "EXEC");
    EXPECT(client, "[:1]", script);
    EXPECT(client, "[:1]", COUNT);
    EXPECT(client, "+OK", "FLUSHDB");
    EXPECT(client, "[]", "FT._LIST");
    redisFree(client);
}

static void check_restricted_user(const struct world *world) {
    const char *user = "ACL SETUSER reader on >secret ~item:1* +@all";
    expect_prefix(node_ask(&world->single, user), "+OK");
    expect_prefix(ask_standalone(&world->nodes[FIRST], user), "+OK");
    expect_all_ports(world, "AUTH reader secret");
    /* The tunnels of a client of the main port must follow its login. */
    redisContext *client = server_connect(&world->nodes[SECOND]);
    EXPECT(client, "[:60]", COUNT);
    EXPECT(client, "+OK", "AUTH reader secret");
    EXPECT(client, "[:11]", COUNT);
    EXPECT_PART(client, "-NOPERM", "FT.DROPINDEX items DD");
    redisFree(client);
}

static void check_shard_that_is_down(struct world *world) {
    struct server *nodes = world->nodes;
    server_kill(&nodes[SECOND]);
    expect_prefix(ask_standalone(&nodes[FIRST], "FT.CREATE old PREFIX 1 old: " SCHEMA), "+OK");
    expect_prefix(node_ask(&nodes[REPLICA], "CONFIG SET cluster-forward-timeout 100"), "+OK");
    expect_prefix(node_ask(&nodes[REPLICA], COUNT), "-CLUSTERDOWN");
    expect_prefix(node_ask(&nodes[REPLICA], "FT.DROPINDEX items DD"), "-CLUSTERDOWN");
    expect_prefix(node_ask(&nodes[REPLICA], "CONFIG SET cluster-forward-timeout 60000"), "+OK");
    node_restart(&nodes[SECOND], options[SECOND]);
    server_expect_log(&nodes[SECOND], ADOPTED "2 in total");
    barrier_cluster(nodes, NODES);
}

/* Replaces the index "old", and sends a command in the same write. That command reaches the other
 * shards before they have fetched the new definition. */
static void expect_after_replacing(redisContext *client, const char *prefix, const char *wanted,
                                   const char *command) {
    char pipeline[256];
    snprintf(pipeline, sizeof(pipeline),
             "FT.DROPINDEX old\r\nFT.CREATE old PREFIX 1 %s " SCHEMA "\r\n%s\r\n", prefix, command);
    ck_assert_int_eq(write(client->fd, pipeline, strlen(pipeline)), (ssize_t)strlen(pipeline));
    EXPECT_NEXT(client, "+OK");
    EXPECT_NEXT(client, "+OK");
    EXPECT_NEXT(client, wanted);
}

/* No shard may search or delete by an earlier definition of the name. */
static void check_deletion(const struct world *world) {
    fill(standalone_connect(&world->nodes[FIRST]), "old");
    fill(standalone_connect(&world->nodes[FIRST]), "new");
    redisContext *client = standalone_connect(&world->nodes[LAST]);
    EXPECT(client, "[:60]", "FT.SEARCH old * LIMIT 0 0");
    expect_after_replacing(client, "old:1", "[:11]", "FT.SEARCH old * LIMIT 0 0");
    expect_after_replacing(client, "new:", "+OK", "FT.DROPINDEX old DD");
    EXPECT(client, "[]", "KEYS new:*");
    EXPECT(client, ":120", "DBSIZE");
    EXPECT(client, "+OK", "FT.CREATE old PREFIX 1 old: " SCHEMA);
    expect_prefix(node_ask(&world->nodes[REPLICA], "FT.DROPINDEX old DD"), "+OK");
    EXPECT(client, ":60", "DBSIZE");
    redisFree(client);
}

/* Sends SETSLOT for the slot of the tag {b}, which FIRST owns at first. */
static void set_slot(const struct server *node, const char *state, const struct server *peer) {
    char command[128];
    snprintf(command, sizeof(command), "CLUSTER SETSLOT 3300 %s %.40s", state,
             peer == nullptr ? "" : node_id(peer).bytes);
    expect_prefix(node_ask(node, command), "+OK");
}

/* Sends a MIGRATE from FIRST to SECOND on a connection to FIRST. */
static void send_migrate(const struct world *world, redisContext *source, const char *key,
                         const char *option) {
    char command[128];
    snprintf(command, sizeof(command), "MIGRATE 127.0.0.1 %d %s 0 60000 %s",
             world->nodes[SECOND].port, key, option);
    client_send(source, command);
}

/* Sends a search, and returns once FIRST has answered its survey, which counts as FT._LIST. The
 * search then waits for LAST. */
static void begin_slow_search(const struct world *world, redisContext *client) {
    barrier_cluster(world->nodes, NODES);
    expect_prefix(node_ask(&world->nodes[FIRST], "CONFIG RESETSTAT"), "+OK");
    expect_prefix(node_ask(&world->nodes[LAST], "CLIENT PAUSE 200 ALL"), "+OK");
    client_send(client, "FT.SEARCH tagged * LIMIT 0 0");
    node_expect_soon(&world->nodes[FIRST], "cmdstat_ft._list:", "INFO commandstats");
}

/* Reads the reply to that search, which must not have begun again. */
static void expect_one_attempt(const struct world *world, redisContext *client) {
    EXPECT_NEXT(client, "[:4]");
    const struct reply_text statistics = node_ask(&world->nodes[FIRST], "INFO commandstats");
    ck_assert_msg(strstr(statistics.bytes, "ft._list:calls=1,"), "%s", statistics.bytes);
}

/* Four documents migrate key by key from FIRST to SECOND. */
static void check_open_slot(const struct world *world) {
    const struct server *nodes = world->nodes;
    const char *count = "FT.SEARCH tagged * LIMIT 0 0";
    redisContext *source = server_connect(&nodes[FIRST]);
    redisContext *client = standalone_connect(&nodes[REPLICA]);
    EXPECT(client, "+OK", "FT.CREATE tagged PREFIX 1 {b} " SCHEMA);
    for (int i = 1; i <= 4; i++) {
        freeReplyObject(redisCommand(source, "HSET {b}%d price %d", i, i));
    }
    set_slot(&nodes[SECOND], "IMPORTING", &nodes[FIRST]);
    set_slot(&nodes[FIRST], "MIGRATING", &nodes[SECOND]);
    send_migrate(world, source, "{b}1", "COPY");
    EXPECT_NEXT(source, "+OK");
    EXPECT(client, "[:4]", count);

    /* MIGRATE, SETSLOT and an atomic migration wait for a search. */
    begin_slow_search(world, client);
    send_migrate(world, source, "{b}2", "");
    EXPECT_NEXT(source, "+OK");
    expect_one_attempt(world, client);
    begin_slow_search(world, client);
    set_slot(&nodes[FIRST], "STABLE", nullptr);
    expect_one_attempt(world, client);
    set_slot(&nodes[FIRST], "MIGRATING", &nodes[SECOND]);
    begin_slow_search(world, client);
    const struct reply_text id = move_begin(&nodes[SECOND], "0 0");
    move_expect_end(&nodes[SECOND], &id, "completed");
    expect_one_attempt(world, client);

    /* In a transaction, MIGRATE cannot wait, and takes a key that the survey has listed. */
    begin_slow_search(world, client);
    EXPECT(source, "+OK", "MULTI");
    send_migrate(world, source, "{b}3", "");
    EXPECT_NEXT(source, "+QUEUED");
    EXPECT(source, "[+OK]", "EXEC");
    EXPECT_NEXT(client, "[:4]");

    /* Without the mark, clients cannot reach SECOND's keys. Deletion removes them, too. */
    set_slot(&nodes[SECOND], "STABLE", nullptr);
    set_slot(&nodes[FIRST], "STABLE", nullptr);
    EXPECT(client, "[:2]", count);
    set_slot(&nodes[SECOND], "IMPORTING", &nodes[FIRST]);
    EXPECT(client, "+OK", "FT.DROPINDEX tagged DD");
    set_slot(&nodes[SECOND], "STABLE", nullptr);
    EXPECT(client, ":60", "DBSIZE");
    redisFree(client);
    redisFree(source);
}

/* SECOND gives slots to a shard that has answered already, and only then gets to its question. */
static void check_late_shard(const struct world *world) {
    redisContext *client = server_connect(&world->nodes[REPLICA]);
    expect_prefix(node_ask(&world->nodes[SECOND], "CLIENT PAUSE 700 ALL"), "+OK");
    client_send(client, COUNT);
    const struct reply_text id = move_begin(&world->nodes[LAST], "5461 8000");
    EXPECT_NEXT(client, "[:60]");
    move_expect_end(&world->nodes[LAST], &id, "completed");
    redisFree(client);
}

/* Migrates the slots while two ports are searched. */
static void migrate_under_searches(const struct world *world, size_t target, const char *range) {
    const struct server face = standalone_of(&world->nodes[REPLICA]);
    const struct reply_text id = move_begin(&world->nodes[target], range);
    char status[96];
    snprintf(status, sizeof(status), "CLUSTER MIGRATION STATUS ID %.40s", id.bytes);
    for (struct patience patience = PATIENCE_BUSY;;) {
        const struct reply_text state = node_ask(&world->nodes[target], status);
        expect_port(world, &face, "PING");
        expect_port(world, &world->nodes[SECOND], "PING");
        if (strstr(state.bytes, "completed") != NULL) {
            break;
        }
        patience_wait(&patience, "the migration is '%s'", state.bytes);
    }
}

/* FIRST gets slot 16383, and is replaced by REPLICA. */
static void check_migration_and_failover(struct world *world) {
    struct server *nodes = world->nodes;
    migrate_under_searches(world, FIRST, "14000 16383");
    expect_all_ports(world, "PING");
    barrier_cluster(nodes, NODES);
    /* No search has run on the replica, but its index has the documents that have arrived. */
    char documents[64];
    snprintf(documents, sizeof(documents), "search_total_num_docs_in_indexes:%.8s\r",
             node_ask(&nodes[FIRST], "DBSIZE").bytes + 1);
    node_expect_soon(&nodes[REPLICA], documents, "INFO search");
    server_kill(&nodes[FIRST]);
    nodes[FIRST].pid = 0;
    node_expect_soon(&nodes[REPLICA], "[master", "ROLE");
    expect_all_ports(world, "PING");
}

static void check_flush(const struct world *world) {
    const struct server *second = &world->nodes[SECOND];
    const size_t before = server_log_count(second, ADOPTED "0 in total");
    expect_prefix(node_ask(&world->single, "FLUSHALL"), "+OK");
    expect_prefix(ask_standalone(&world->nodes[LAST], "FLUSHALL"), "+OK");
    expect_all_ports(world, "PING");
    eventually_int(server_log_count(second, ADOPTED "0 in total"), >, before);
}

START_TEST(a_cluster_answers_like_one_server_through_faults_and_migrations) {
    struct world world = {.single = server_start("--workers 1", NULL)};
    for (size_t i = 0; i < NODES; i++) {
        world.nodes[i] = i == SECOND ? node_start(options[i]) : face_start(options[i]);
    }
    faces_form(world.nodes, NODES, 3);
    check_results(&world);
    check_dialect(&world);
    check_late_page(&world);
    check_concurrent_creates(&world);
    check_transactions(&world);
    check_restricted_user(&world);
    check_shard_that_is_down(&world);
    check_deletion(&world);
    check_open_slot(&world);
    check_late_shard(&world);
    check_migration_and_failover(&world);
    check_flush(&world);
    server_remove_folder(world.nodes[FIRST].folder);
    nodes_stop(&world.nodes[SECOND], NODES - 1);
    server_stop(&world.single);
}
END_TEST

int main(void) {
    const TTest *tests[] = {a_cluster_answers_like_one_server_through_faults_and_migrations};
    return unit_run(unit_suite("search_cluster", tests, UNIT_COUNT(tests)));
}
