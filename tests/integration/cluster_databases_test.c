/* Databases in a cluster: spread ones go with their slots, whole ones go with the anchor. */
#include "tests/integration/faces.h"
#include "tests/integration/move_load.h"
#include "tests/integration/process.h"
#include "tests/integration/undo_jobs.h"

#include "base/io/clock.h"

#include <sysexits.h>

/* The tags {b}, {c} and {a} have the slots 3300, 7365 and 15495; {d} has 11298, and {6ZJ} the
 * anchor. With two shards the first one owns {b} and {c}, and the second one {a}, {d} and the
 * anchor. */
#define A_SLOT "15495"
#define ANCHOR "16383"
#define STAYS "Slot 16383 can only be migrated atomically"
#define OPTIONS "--enable-debug-command yes --cluster-allow-replica-migration no "

/* Starts two shards that spread two databases. */
static void start_two(struct server nodes[2], const char *workers) {
    char options[256];
    snprintf(options, sizeof(options), OPTIONS "--appendonly yes --cluster-databases 2 %s",
             workers);
    faces_start(nodes, 2, options);
    faces_form(nodes, 2, 2);
}

/* Puts the client into the database. */
static redisContext *select_database(redisContext *client, int database) {
    char command[32];
    snprintf(command, sizeof(command), "SELECT %d", database);
    EXPECT(client, "+OK", command);
    return client;
}

/* Connects to the cluster's own port as a tool does. No request is forwarded there. */
static redisContext *tool_connect(const struct server *node, int database) {
    redisContext *client = server_connect(node);
    EXPECT(client, "+OK", "CLIENT CAPA databases");
    return select_database(client, database);
}

/* Sends one command in a database of the node, and compares the beginning of the reply. */
static void expect_in(const struct server *node, int database, const char *start,
                      const char *command) {
    redisContext *client = tool_connect(node, database);
    const struct reply_text got = client_ask(client, command);
    ck_assert_msg(strncmp(got.bytes, start, strlen(start)) == 0,
                  "%s in database %d: got '%s', not '%s'", command, database, got.bytes, start);
    redisFree(client);
}

/* Sends a command that ends with a node's id. */
static struct reply_text ask_about(const struct server *node, const char *words,
                                   const struct server *other) {
    char command[128];
    snprintf(command, sizeof(command), "%s %.40s", words, node_id(other).bytes);
    return node_ask(node, command);
}

/* Asserts that the reply has the part. */
static void expect_part(struct reply_text got, const char *part) {
    ck_assert_msg(strstr(got.bytes, part) != NULL, "got '%s', without '%s'", got.bytes, part);
}

/* Begins a move, and returns once its source stands still at that stage. */
static struct reply_text move_and_pause_at(const struct server *source, const struct server *target,
                                           const char *range, const char *stage) {
    char text[96];
    snprintf(text, sizeof(text), "DEBUG PAUSE-MOVES %s", stage);
    expect_part(node_ask(source, text), "+OK");
    const struct reply_text id = move_begin(target, range);
    snprintf(text, sizeof(text), "has stopped migration %.40s", id.bytes);
    server_expect_log(source, text);
    return id;
}

/* Begins a move, and returns once its source stands still behind the images. */
static struct reply_text move_and_pause(const struct server *source, const struct server *target,
                                        const char *range) {
    return move_and_pause_at(source, target, range, "catching-up");
}

/* ---- admission ---- */

/* The cluster's own port has only the spread databases, as in Valkey. */
static void check_own_port(const struct server nodes[2]) {
    redisContext *client = server_connect(&nodes[1]);
    EXPECT(client, "[cluster-databases 2]", "CONFIG GET cluster-databases");
    EXPECT_PART(client, "cluster-standalone-port", "SELECT 2");
    EXPECT(client, "-ERR DB index is out of range", "SELECT 16");
    EXPECT(client, "+OK", "SET {a}1 x");
    EXPECT(client, ":1", "COPY {a}1 {a}2 DB 1");
    EXPECT(client, ":1", "MOVE {a}1 1");
    EXPECT_PART(client, "only serves sharded databases", "MOVE {a}1 2");
    EXPECT(client, "-ERR SWAPDB is not allowed in cluster mode", "SWAPDB 0 1");
    EXPECT(client, ":0", "CLUSTER COUNTKEYSINSLOT " A_SLOT);
    EXPECT(client, "+OK", "SELECT 1");
    EXPECT(client, ":2", "CLUSTER COUNTKEYSINSLOT " A_SLOT);
    EXPECT(client, ":1", "DEL {a}2");
    EXPECT(client, "[{a}1]", "CLUSTER GETKEYSINSLOT " A_SLOT " 9");
    EXPECT_PART(client, "-MOVED 3300", "GET {b}");
    EXPECT_PART(client, "-CROSSSLOT", "MGET {a} {d}");
    redisFree(client);
}

/* A whole database has keys of all slots, in requests of every kind. */
static void check_whole_database(const struct server nodes[2]) {
    redisContext *client = select_database(standalone_connect(&nodes[1]), 2);
    redisContext *waiter = select_database(standalone_connect(&nodes[1]), 2);
    client_send(waiter, "BLPOP {b}list {a}list 0");
    node_expect_soon(&nodes[1], "blocked_clients:1", "INFO clients");
    EXPECT(client, "+OK", "MSET {a} 1 {b} 2 {c} 3");
    EXPECT(client, ":1", "RPUSH {b}list x");
    EXPECT_NEXT(waiter, "[{b}list x]");
    EXPECT(client, "[1 2]", "EVAL return(redis.call('mget','{a}','{b}')) 0");
    EXPECT(client, ":2", "RPUSH tags {c} {a}");
    EXPECT(client, "[1 3]", "SORT tags BY * GET *");
    EXPECT(client, "+OK", "WATCH {b}");
    EXPECT(client, "+OK", "MULTI");
    EXPECT(client, "+QUEUED", "INCR {b}");
    EXPECT(client, "[:3]", "EXEC");
    EXPECT(client, "+OK", "SWAPDB 2 3");
    EXPECT(client, ":0", "DBSIZE");
    EXPECT(client, "+OK", "SWAPDB 2 3");
    redisReply *reply = redisCommand(client, "EVAL %s 0", "#!lua flags=no-cluster\nreturn 7");
    ck_assert_int_eq(reply->integer, 7);
    freeReplyObject(reply);
    expect_in(&nodes[1], 2, "3", "EVAL #!lua\nreturn(redis.call('get',KEYS[1])) 1 {b}");
    expect_in(&nodes[0], 2, "-MOVED " ANCHOR, "GET {b}");
    expect_in(&nodes[0], 2, "-MOVED " ANCHOR, "EVAL return(1) 0");
    redisFree(waiter);
    redisFree(client);
}

/* Requests over databases and slots run if one shard has all of their keys. */
static void check_crossing(const struct server nodes[2]) {
    redisContext *client = standalone_connect(&nodes[1]);
    EXPECT(client, "+OK", "MSET {a} 1 {d} 2");
    EXPECT(client, "+OK", "MULTI");
    EXPECT(client, "+QUEUED", "GET {d}");
    EXPECT(client, "+QUEUED", "SELECT 2");
    EXPECT(client, "+QUEUED", "MGET {b} {a}");
    EXPECT(client, "+QUEUED", "SELECT 0");
    EXPECT(client, "[2 +OK [3 1] +OK]", "EXEC");
    EXPECT(client, "3", "EVAL redis.call('select',2);return(redis.call('get','{b}')) 0");
    /* Only chance has put this script's key on the shard of the unsharded databases. */
    EXPECT_PART(client, "-CROSSSLOT",
                "EVAL redis.call('select',2);return(redis.call('get','{b}')) 1 {a}");
    EXPECT(client, ":1", "COPY {d} {b}copy DB 2");
    EXPECT(client, ":2", "RPUSH {d}list 2 1");
    EXPECT(client, "[nil nil]", "SORT {d}list GET {a}*");
    EXPECT(client, "[nil nil]", "SORT {d}list GET {b}*");
    EXPECT(client, "[1 2]", "SORT {d}list BY *");
    EXPECT_PART(client, "-CROSSSLOT", "SWAPDB 0 2");
    EXPECT(client, ":1", "MOVE {d}list 2");
    EXPECT(client, "+OK", "SELECT 2");
    EXPECT(client, "[2 1]", "LRANGE {d}list 0 -1");
    EXPECT(client, ":1", "MOVE {b} 0");
    EXPECT(select_database(client, 0), ":1", "MOVE {b} 2");
    redisFree(client);

    client = tool_connect(&nodes[0], 0);
    EXPECT(client, "+OK", "MULTI");
    EXPECT(client, "+QUEUED", "SELECT 2");
    EXPECT_PART(client, "-MOVED " ANCHOR, "MGET {b} {b}");
    EXPECT_PART(client, "-EXECABORT", "EXEC");
    redisFree(client);
}

/* Only a move takes the anchor from its shard while whole databases have keys. */
static void check_anchor_stays(const struct server nodes[2]) {
    expect_part(node_ask(&nodes[1], "CLUSTER DELSLOTS " ANCHOR), STAYS);
    expect_part(ask_about(&nodes[1], "CLUSTER SETSLOT " ANCHOR " MIGRATING", &nodes[0]), STAYS);
    node_expect_soon(&nodes[0], "tarn_cluster_is_anchored:1", "INFO cluster");
    expect_part(ask_about(&nodes[0], "CLUSTER SETSLOT " ANCHOR " IMPORTING", &nodes[1]), STAYS);
    expect_part(ask_about(&nodes[0], "CLUSTER SETSLOT " ANCHOR " NODE", &nodes[0]), STAYS);
    expect_part(node_ask(&nodes[1], "CLUSTER SLOT-STATS SLOTSRANGE 16383 16383"), "key-count :6 ");
    expect_part(node_ask(&nodes[0], "CLUSTER SET-DATABASES 3"), "only while one shard owns all");
}

/* ---- moves ---- */

/* A move takes the slot's keys of both spread databases. The whole database keeps its keys of that
 * slot, and its flushes and swaps do not disturb the move. */
static void check_atomic_move(const struct server nodes[2]) {
    const struct reply_text id = move_and_pause(&nodes[1], &nodes[0], A_SLOT " " A_SLOT);
    expect_in(&nodes[1], 1, "+OK", "SET {a}late 1");
    expect_in(&nodes[1], 2, ":1", "SADD {a}in x");
    redisContext *client = select_database(standalone_connect(&nodes[1]), 2);
    EXPECT(client, ":1", "MOVE {a}in 1");
    EXPECT(client, "+OK", "SELECT 1");
    EXPECT(client, ":1", "MOVE {a}late 2");
    expect_in(&nodes[1], 3, "+OK", "SET {a}flushed 1");
    expect_in(&nodes[1], 3, "+OK", "SWAPDB 3 4");
    expect_in(&nodes[1], 4, "+OK", "FLUSHDB");
    expect_part(node_ask(&nodes[1], "DEBUG PAUSE-MOVES off"), "+OK");
    expect_part(move_expect_end(&nodes[0], &id, "completed"), "retries :0 ");

    expect_in(&nodes[0], 0, "1", "GET {a}");
    expect_in(&nodes[0], 1, ":2", "EXISTS {a}1 {a}in {a}late");
    ck_assert_ptr_null(strstr(node_ask(&nodes[0], "INFO keyspace").bytes, "db2"));
    node_expect_soon(&nodes[1], "-MOVED", "GET {a}");
    expect_in(&nodes[1], 1, ":0", "DBSIZE");
    expect_in(&nodes[1], 2, "[1 1]", "MGET {a} {a}late");
    expect_in(&nodes[1], 2, "[{a}late]", "KEYS {a}l*");
    redisFree(client);
    client = tool_connect(&nodes[1], 2);
    EXPECT(client, ":1", "PEXPIRE {a}late 1");
    expect_soon(client, ":6", "DBSIZE");
    redisFree(client);
}

/* The slot comes back, and replaces the copies that the first move has left in each database. */
static void check_move_back(const struct server nodes[2]) {
    expect_in(&nodes[0], 1, ":1", "DEL {a}in");
    const struct reply_text id = move_begin(&nodes[1], A_SLOT " " A_SLOT);
    expect_part(move_expect_end(&nodes[1], &id, "completed"), "retries :0 ");
    expect_in(&nodes[1], 1, "[{a}1]", "KEYS *");
    expect_in(&nodes[1], 2, "1", "GET {a}");
    node_expect_soon(&nodes[0], "+0000000000000000000000000000000000000000", "DEBUG DIGEST");
}

/* A slot that moves key by key gets its new owner only when all spread databases are empty. */
static void check_move_by_keys(const struct server nodes[2]) {
    char migrate[96];
    expect_part(ask_about(&nodes[0], "CLUSTER SETSLOT " A_SLOT " IMPORTING", &nodes[1]), "+OK");
    expect_part(ask_about(&nodes[1], "CLUSTER SETSLOT " A_SLOT " MIGRATING", &nodes[0]), "+OK");
    expect_in(&nodes[1], 0, "-TRYAGAIN", "MOVE {a} 1");
    expect_in(&nodes[1], 1, "-ASK " A_SLOT, "GET {a}");
    expect_in(&nodes[1], 2, "nil", "GET {a}missing");
    snprintf(migrate, sizeof(migrate), "MIGRATE 127.0.0.1 %d {a} 0 9000", nodes[0].port);
    expect_in(&nodes[1], 0, "+OK", migrate);
    expect_part(ask_about(&nodes[1], "CLUSTER SETSLOT " A_SLOT " NODE", &nodes[0]),
                "still hold keys");
    snprintf(migrate, sizeof(migrate), "MIGRATE 127.0.0.1 %d {a}1 1 9000", nodes[0].port);
    expect_in(&nodes[1], 1, "+OK", migrate);
    expect_part(ask_about(&nodes[1], "CLUSTER SETSLOT " A_SLOT " NODE", &nodes[0]), "+OK");
    node_expect_soon(&nodes[0], "[1]", "MGET {a}");
    expect_in(&nodes[0], 1, "x", "GET {a}1");
    expect_in(&nodes[1], 2, "1", "GET {a}");
}

/* Runs UNDO APPLY to its end, and returns the number of keys that had been missing. */
static long long undo(const struct server *node, int64_t time_ms, const char *words) {
    redisContext *client = server_connect(node);
    char command[64];
    const long long id = job_begin(client, "APPLY AT %lld %s", (long long)time_ms, words);
    snprintf(command, sizeof(command), "UNDO STATUS %lld", id);
    node_expect_soon(node, "state done", command);
    redisReply *status = job_status(client, id);
    const long long missing = job_field(status, "missing")->integer;
    freeReplyObject(status);
    redisFree(client);
    return missing;
}

/* For an undo, too, the whole databases belong to the anchor and to no other slot. */
static void check_undo(const struct server nodes[2]) {
    const int64_t then_ms = clock_wall_ms();
    eventually_int(clock_wall_ms(), >, then_ms + 1);
    expect_in(&nodes[1], 0, "+OK", "FLUSHALL");
    ck_assert_int_eq(undo(&nodes[1], then_ms, "SLOTS 8192-16382"), 1);
    expect_in(&nodes[1], 2, ":0", "DBSIZE");
    ck_assert_int_eq(undo(&nodes[1], then_ms, "KEYS 1 {b}"), 1);
    ck_assert_int_eq(undo(&nodes[1], then_ms, "SLOTS " ANCHOR), 5);
    expect_in(&nodes[1], 2, "[1 3 3]", "MGET {a} {b} {c}");
}

/* A move of the anchor and other slots carries the keys that come into whole databases meanwhile.
 * The source serves these databases no longer. */
static void check_move_of_anchor(const struct server nodes[2]) {
    expect_in(&nodes[1], 2, "+OK", "FLUSHDB");
    expect_part(ask_about(&nodes[1], "CLUSTER SETSLOT " ANCHOR " MIGRATING", &nodes[0]), "+OK");
    expect_in(&nodes[1], 2, "-TRYAGAIN", "SET {b} 1");
    expect_in(&nodes[1], 2, "nil", "GET {b}");
    expect_part(node_ask(&nodes[1], "CLUSTER SETSLOT " ANCHOR " STABLE"), "+OK");
    node_expect_soon(&nodes[0], "tarn_cluster_is_anchored:0", "INFO cluster");

    redisContext *waiter = tool_connect(&nodes[1], 2);
    client_send(waiter, "BLPOP {d}jobs 0");
    const struct reply_text id = move_and_pause(&nodes[1], &nodes[0], "11298 11298 16000 " ANCHOR);
    expect_in(&nodes[1], 2, "+OK", "MSET {a} 1 {b} 2");
    expect_in(&nodes[1], 1, "+OK", "MSET {d}in 3 {d}out 4");
    redisContext *client = select_database(standalone_connect(&nodes[1]), 1);
    EXPECT(client, ":1", "MOVE {d}out 2");
    redisFree(client);
    expect_in(&nodes[1], 1, "+OK", "SET {e}stays 5");
    expect_part(node_ask(&nodes[1], "DEBUG PAUSE-MOVES off"), "+OK");
    expect_part(move_expect_end(&nodes[0], &id, "completed"), "retries :0 ");
    expect_part(client_read(waiter), "-MOVED " ANCHOR);
    redisFree(waiter);
    expect_in(&nodes[0], 2, "[1 2 4]", "MGET {a} {b} {d}out");
    expect_in(&nodes[0], 1, "[3 nil]", "MGET {d}in {d}out");
    expect_in(&nodes[1], 1, "[{e}stays]", "KEYS *");
    expect_in(&nodes[1], 2, ":0", "DBSIZE");
}

/* A flush or swap of a whole database at either side makes the move copy the databases anew. */
static void check_flush_during_move(const struct server nodes[2]) {
    struct reply_text id = move_and_pause(&nodes[0], &nodes[1], ANCHOR " " ANCHOR);
    expect_in(&nodes[0], 2, "+OK", "SWAPDB 2 3");
    expect_part(node_ask(&nodes[0], "DEBUG PAUSE-MOVES off"), "+OK");
    expect_part(move_expect_end(&nodes[1], &id, "completed"), "retries :1 ");
    expect_in(&nodes[1], 2, ":0", "DBSIZE");

    id = move_and_pause(&nodes[1], &nodes[0], ANCHOR " " ANCHOR);
    expect_in(&nodes[0], 3, "+OK", "FLUSHDB");
    expect_part(node_ask(&nodes[1], "DEBUG PAUSE-MOVES off"), "+OK");
    expect_part(move_expect_end(&nodes[0], &id, "completed"), "retries :1 ");
    server_expect_log(&nodes[1], "The target was flushed");
    expect_in(&nodes[0], 3, "[1 2 4]", "MGET {a} {b} {d}out");
}

START_TEST(two_shards_serve_spread_and_whole_databases_through_moves) {
    struct server nodes[2];
    start_two(nodes, server_worker_options[_i]);
    check_own_port(nodes);
    check_whole_database(nodes);
    check_crossing(nodes);
    check_anchor_stays(nodes);
    check_atomic_move(nodes);
    check_move_back(nodes);
    check_move_by_keys(nodes);
    check_undo(nodes);
    check_move_of_anchor(nodes);
    check_flush_during_move(nodes);
    nodes_stop(nodes, 2);
}
END_TEST

/* The cluster's first key of a whole database comes behind the images, through another node. */
static void check_first_key_during_move(const struct server nodes[2]) {
    const struct reply_text id = move_and_pause(&nodes[1], &nodes[0], ANCHOR " " ANCHOR);
    redisContext *client = select_database(standalone_connect(&nodes[0]), 2);
    EXPECT(client, "+OK", "SET first 1");
    expect_part(node_ask(&nodes[1], "DEBUG PAUSE-MOVES off"), "+OK");
    move_expect_end(&nodes[0], &id, "completed");
    EXPECT(client, "1", "GET first");
    redisFree(client);
}

/* A forwarded FLUSHDB waits at the source for the hand-over, and then runs at the target. */
static void check_flush_during_hold(const struct server nodes[2]) {
    redisContext *client = select_database(standalone_connect(&nodes[1]), 2);
    const struct reply_text id =
        move_and_pause_at(&nodes[0], &nodes[1], ANCHOR " " ANCHOR, "ending");
    client_send(client, "FLUSHDB");
    node_expect_soon(&nodes[0], " db=2 ", "CLIENT LIST");
    expect_part(node_ask(&nodes[0], "DEBUG PAUSE-MOVES off"), "+OK");
    EXPECT_NEXT(client, "+OK");
    move_expect_end(&nodes[1], &id, "completed");
    expect_in(&nodes[1], 2, "nil", "GET first");
    redisFree(client);
}

/* A read of all keys waits, too, while the source takes the anchor's owner to be in doubt. */
static void check_read_during_commit(const struct server nodes[2]) {
    redisContext *client = tool_connect(&nodes[1], 2);
    const struct reply_text id =
        move_and_pause_at(&nodes[1], &nodes[0], ANCHOR " " ANCHOR, "committing");
    client_send(client, "DBSIZE");
    move_expect_end(&nodes[0], &id, "completed");
    expect_quiet(client);
    expect_part(node_ask(&nodes[1], "DEBUG PAUSE-MOVES off"), "+OK");
    EXPECT_NEXT(client, ":0");
    redisFree(client);
}

/* The anchor is given back by hand before its copy is deleted. The copy must not show again. */
static void check_return_by_hand(const struct server nodes[2]) {
    expect_in(&nodes[1], 2, "+OK", "SET old 1");
    const struct reply_text id = move_begin(&nodes[0], ANCHOR " " ANCHOR);
    move_expect_end(&nodes[0], &id, "completed");
    expect_in(&nodes[0], 2, ":1", "DEL old");
    expect_part(ask_about(&nodes[0], "CLUSTER SETSLOT " ANCHOR " NODE", &nodes[1]), "+OK");
    node_expect_soon(&nodes[1], "nil", "GET {6ZJ}");
    expect_in(&nodes[1], 2, "nil", "GET old");
}

START_TEST(requests_that_race_with_a_move_of_the_anchor_are_not_lost) {
    struct server nodes[2];
    start_two(nodes, "--workers 3");
    check_first_key_during_move(nodes);
    check_flush_during_hold(nodes);
    check_return_by_hand(nodes);
    check_read_during_commit(nodes);
    nodes_stop(nodes, 2);
}
END_TEST

/* ---- the number of databases ---- */

/* Starts a server without a cluster that has keys in databases 0 and 9, and restarts it as a
 * node. */
static struct server start_former_server(void) {
    struct server node = server_start("--appendonly yes", NULL);
    expect_in(&node, 0, "+OK", "SET {a} 0");
    expect_in(&node, 9, "+OK", "SET {b} 9");
    server_kill(&node);
    node_restart(&node, "--appendonly yes");
    node_expect_soon(&node, " " A_SLOT " " ANCHOR, "CLUSTER NODES");
    expect_part(node_ask(&node, "CLUSTER ADDSLOTSRANGE 0 15494 15496 16382"), "+OK");
    node_expect_soon(&node, "tarn_cluster_databases_used:10", "INFO cluster");
    return node;
}

/* Sends CLUSTER MEET, and returns the reply. */
static struct reply_text try_meet(const struct server *node, const struct server *other) {
    char command[64];
    snprintf(command, sizeof(command), "CLUSTER MEET 127.0.0.1 %d", other->port);
    return node_ask(node, command);
}

/* Makes the node a replica, and waits until the node has the primary's data. */
static void replicate(const struct server *node, const struct server *primary) {
    node_expect_soon(node, "cluster_known_nodes:2", "CLUSTER INFO");
    expect_part(ask_about(node, "CLUSTER REPLICATE", primary), "+OK");
    server_expect_log(primary, "In sync with this primary: 1 replicas.");
}

START_TEST(a_server_with_several_databases_becomes_a_node_and_takes_only_nodes_with_enough) {
    struct server nodes[2] = {start_former_server(), node_start("--databases 4")};
    expect_in(&nodes[0], 9, "9", "GET {b}");
    expect_part(try_meet(&nodes[0], &nodes[1]), "fewer databases than the cluster uses");
    expect_part(try_meet(&nodes[1], &nodes[0]), "fewer databases than the cluster uses");
    server_kill(&nodes[1]);
    node_restart(&nodes[1], "--databases 12 --cluster-databases 5");
    node_expect_soon(&nodes[1], "tarn_cluster_databases:5", "INFO cluster");
    node_meet(&nodes[0], &nodes[1]);
    replicate(&nodes[1], &nodes[0]);
    expect_part(node_ask(&nodes[1], "CONFIG GET cluster-databases"), " 1]");
    expect_in(&nodes[0], 0, "-ERR DB index is out of range: the node", "SELECT 12");
    expect_part(node_ask(&nodes[0], "CLUSTER SET-DATABASES 13"), "has only 12 databases");

    expect_part(node_ask(&nodes[1], "CLUSTER FAILOVER"), "+OK");
    node_expect_soon(&nodes[1], "role:master", "INFO replication");
    expect_in(&nodes[1], 9, ":10", "INCR {b}");
    expect_part(node_ask(&nodes[1], "CLUSTER SET-DATABASES 10"), "+OK");
    redisContext *client = select_database(server_connect(&nodes[1]), 9);
    EXPECT(client, "10", "GET {b}");
    redisFree(client);

    char port[8];
    snprintf(port, sizeof(port), "%d", nodes[0].port);
    node_expect_soon(&nodes[0], "tarn_cluster_databases:10", "INFO cluster");
    server_kill(&nodes[0]);
    struct process_end end = process_run("--port", port, "--dir", nodes[0].folder, "--databases",
                                         "4", "--cluster-enabled", "yes", NULL);
    process_expect(&end, EX_CONFIG, "The cluster uses 10 databases, and this node has only 4.");
    node_restart(&nodes[0], "--appendonly yes");
    nodes_stop(nodes, 2);
}
END_TEST

START_TEST(clusters_with_slots_merge_only_if_they_spread_the_same_databases) {
    struct server nodes[2] = {node_start("--cluster-databases 20"), node_start("--databases 20")};
    expect_part(node_ask(&nodes[0], "SELECT 19"), "+OK");
    expect_part(node_ask(&nodes[0], "CLUSTER ADDSLOTS 0"), "+OK");
    expect_part(node_ask(&nodes[1], "CLUSTER ADDSLOTS 1"), "+OK");
    expect_part(try_meet(&nodes[0], &nodes[1]), "sharded databases is ");
    expect_part(node_ask(&nodes[1], "CLUSTER SET-DATABASES 20"), "+OK");
    nodes_meet(nodes, 2);
    nodes_stop(nodes, 2);
}
END_TEST

int main(void) {
    const TTest *shared[] = {two_shards_serve_spread_and_whole_databases_through_moves};
    Suite *suite = server_suite("cluster_databases", shared, UNIT_COUNT(shared));
    TCase *races = tcase_create("races");
    tcase_set_timeout(races, UNIT_TIMEOUT_SECONDS);
    tcase_add_test(races, requests_that_race_with_a_move_of_the_anchor_are_not_lost);
    suite_add_tcase(suite, races);
    TCase *numbers = tcase_create("numbers");
    tcase_set_timeout(numbers, UNIT_TIMEOUT_SECONDS);
    tcase_add_test(numbers,
                   a_server_with_several_databases_becomes_a_node_and_takes_only_nodes_with_enough);
    tcase_add_test(numbers, clusters_with_slots_merge_only_if_they_spread_the_same_databases);
    suite_add_tcase(suite, numbers);
    return unit_run(suite);
}
