/* tarn-log diverged, on what a primary kept that another one took the place of: listed, and written
 * onto the new primary where that has not written since. */
/* prlimit() */
#define _GNU_SOURCE
#include "tests/integration/nodes.h"
#include "tests/integration/replicas.h"
#include "tests/integration/tarn_log.h"

#include <sys/resource.h>
#include <sysexits.h>

/* Digests stand in the log between all that is written. */
static const char debug[] = "--enable-debug-command yes --digest-check-period 1 --save";

static struct server start(const char *options) {
    return server_start(options, debug, NULL);
}

/* Two nodes, of which the second takes over and the first writes on alone. */
struct parting {
    struct server servers[2];
    redisContext *first;
    redisContext *second;
};

/* Gives the first of two running servers a divergence file, and makes it a replica. */
static void diverge(struct parting *parting) {
    redisContext *first = server_connect(&parting->servers[0]);
    redisContext *second = server_connect(&parting->servers[1]);
    EXPECT(first, "+OK", "DEBUG POPULATE 1000 key 100");
    EXPECT(first, "+OK", "SET text some");
    EXPECT(first, ":2", "HSET hash one 1 two 2");
    EXPECT(first, "+OK", "SET gone 1");
    follow(second, parting->servers[0].port);
    wait_for_link(second, true);
    expect_same(first, second);
    EXPECT(second, "+OK", "REPLICAOF NO ONE");
    EXPECT(second, "+OK", "SET both new");
    EXPECT(second, "+OK", "SET later new");
    EXPECT(first, "+OK", "SET lost alone");
    EXPECT(first, ":9", "APPEND text +more");
    EXPECT(first, ":0", "HSET hash two 22");
    EXPECT(first, ":1", "DEL gone");
    EXPECT(first, "+OK", "MSET both alone {a}pair 1 {b}pair 2");
    server_sleep_ms(20); /* What comes now is later by the clocks. */
    EXPECT(first, "+OK", "SET later alone");
    parting->first = first;
    parting->second = second;
    follow(first, parting->servers[1].port);
    wait_for_link(first, true);
    expect_same(second, first);
    EXPECT(first, "nil", "GET lost");
    EXPECT(first, "new", "GET both");
}

/* Starts two servers with different numbers of workers, and lets them diverge. */
static void part(struct parting *parting, int i) {
    parting->servers[0] = start(server_worker_options[i]);
    parting->servers[1] = start(server_worker_options[1 - i]);
    diverge(parting);
}

static void end(struct parting *parting) {
    redisFree(parting->first);
    redisFree(parting->second);
    server_stop(&parting->servers[0]);
    server_stop(&parting->servers[1]);
}

START_TEST(what_a_demoted_primary_wrote_alone_is_written_onto_the_new_one) {
    struct parting parting;
    part(&parting, _i);
    const char *folder = parting.servers[0].folder;
    int port = parting.servers[1].port;
    char *output = malloc(OUTPUT_BYTES);
    ck_assert_int_eq(tarn_log_run(output, "list %s/divergence", folder), EX_OK);
    tarn_log_expect(output, "keys=8");
    /* Nothing is written before one says so. */
    ck_assert_int_eq(tarn_log_run(output, "replay %s/divergence 127.0.0.1 %d", folder, port),
                     EX_OK);
    tarn_log_expect(output, "6 keys would be restored (use --write to apply), 2 skipped");
    tarn_log_expect(
        output, "key=\"both\" effects=1 stays: skipped, because the primary has written this key");
    EXPECT(parting.second, "nil", "GET lost");
    ck_assert_int_eq(
        tarn_log_run(output, "replay %s/divergence 127.0.0.1 %d --write", folder, port), EX_OK);
    tarn_log_expect(output, "6 keys restored, 2 skipped");
    EXPECT(parting.second, "alone", "GET lost");
    EXPECT(parting.second, "some+more", "GET text");
    EXPECT(parting.second, "[1 22]", "HMGET hash one two");
    EXPECT(parting.second, "nil", "GET gone");
    EXPECT(parting.second, "[1 2]", "MGET {a}pair {b}pair");
    EXPECT(parting.second, "[new new]", "MGET both later");
    expect_same(parting.second, parting.first);
    /* A second time, all of it has been written since. */
    ck_assert_int_eq(
        tarn_log_run(output, "replay %s/divergence 127.0.0.1 %d --write", folder, port), EX_OK);
    tarn_log_expect(output, "0 keys restored, 8 skipped");
    free(output);
    end(&parting);
}
END_TEST

START_TEST(the_primary_can_be_named_by_a_url_or_a_unix_socket) {
    struct parting parting;
    struct server *primary = &parting.servers[1];
    char option[sizeof(primary->folder) + 32];
    parting.servers[0] = start(server_worker_options[0]);
    const char *folder = parting.servers[0].folder;
    snprintf(option, sizeof(option), "--unixsocket %s/new.sock", folder);
    *primary = start(option);
    diverge(&parting);
    EXPECT(parting.second, "+OK", "ACL SETUSER app on >se@same allkeys allcommands");
    EXPECT(parting.second, "+OK", "CONFIG SET requirepass other");
    char *output = malloc(OUTPUT_BYTES);
    tarn_log_run(output, "list %s %s/new.sock", folder, folder);
    tarn_log_expect(output, "/new.sock requires a password");
    tarn_log_run(output, "list %s redis://app:se%%40same@127.0.0.1:%d/0", folder, primary->port);
    tarn_log_expect(output, "replay=yes");
    static const char *const mistakes[] = {
        "redis://sesame",
        "rediss://sesame",
        "redis://:sesame/",
        "127.0.0.1 redis://sesame",
    };
    for (size_t i = 0; i < UNIT_COUNT(mistakes); i++) {
        ck_assert_int_ne(
            tarn_log_run(output, "replay %s %s@127.0.0.1:%d", folder, mistakes[i], primary->port),
            EX_OK);
        ck_assert_msg(strstr(output, "sesame") == NULL, "%s", output);
    }
    tarn_log_run(output, "replay %s unix://other@%s/new.sock --write", folder, folder);
    tarn_log_expect(output, "6 keys restored, 2 skipped");
    ck_assert_int_eq(unlink(strchr(option, '/')), 0);
    free(output);
    end(&parting);
}
END_TEST

/* A primary sends these effects only to a reader that says that it knows them. */
START_TEST(the_new_primary_may_have_written_any_type_of_value) {
    struct parting parting;
    part(&parting, _i);
    EXPECT(parting.second, ":1", "RPUSH lost newer");
    EXPECT(parting.second, ":1", "SADD set one");
    EXPECT(parting.second, ":1", "ZADD sorted 1 one");
    EXPECT(parting.second, "1-1", "XADD stream 1-1 field one");
    char *output = malloc(OUTPUT_BYTES);
    int code = tarn_log_run(output, "replay %s/divergence 127.0.0.1 %d --write",
                            parting.servers[0].folder, parting.servers[1].port);
    tarn_log_expect(output, "5 keys restored, 3 skipped");
    ck_assert_int_eq(code, EX_OK);
    EXPECT(parting.second, "[newer]", "LRANGE lost 0 -1");
    EXPECT(parting.second, "some+more", "GET text");
    free(output);
    end(&parting);
}
END_TEST

/* Each document fills a batch, and JSON.ARRAPPEND replies with an array. */
START_TEST(documents_go_in_several_batches_and_replace_older_ones) {
    struct parting parting;
    part(&parting, _i);
    EXPECT(parting.first, "+OK", "REPLICAOF NO ONE");
    EXPECT(parting.second, "+OK", "JSON.SET doc0 $ [1,2]");
    server_sleep_ms(20); /* What comes now is later by the clocks. */
    for (int i = 0; i < 2; i++) {
        freeReplyObject(redisCommand(parting.first, "JSON.SET doc%d $ [\"%01100000d\"]", i, 0));
        freeReplyObject(redisCommand(parting.first, "JSON.ARRAPPEND doc%d $ 7", i));
    }
    follow(parting.first, parting.servers[1].port);
    wait_for_link(parting.first, true);
    char *output = malloc(OUTPUT_BYTES);
    const int code = tarn_log_run(output, "replay %s 127.0.0.1 %d --last-writer-wins --write",
                                  parting.servers[0].folder, parting.servers[1].port);
    ck_assert_msg(code == EX_OK, "%s", output);
    EXPECT(parting.second, "[7 7]", "JSON.MGET doc0 doc1 [1]");
    free(output);
    end(&parting);
}
END_TEST

START_TEST(the_last_writer_wins_where_that_is_asked_for) {
    struct parting parting;
    part(&parting, _i);
    const char *folder = parting.servers[0].folder;
    char *output = malloc(OUTPUT_BYTES);
    ck_assert_int_eq(tarn_log_run(output,
                                  "replay %s/divergence 127.0.0.1 %d --last-writer-wins --write",
                                  folder, parting.servers[1].port),
                     EX_OK);
    EXPECT(parting.second, "alone", "GET later");
    EXPECT(parting.second, "alone", "GET lost");
    expect_same(parting.second, parting.first);
    free(output);
    end(&parting);
}
END_TEST

/* A snapshot of the new primary lets its log go, but for what the old one may come back for. */
START_TEST(the_log_is_kept_from_where_a_promoted_replica_left_its_primary) {
    static const char segments[] = "--log-direct yes --log-segment-size 1mb";
    struct server one = server_start(server_worker_options[_i], debug, segments, NULL);
    struct server two = server_start(server_worker_options[1 - _i], debug, segments, NULL);
    redisContext *first = server_connect(&one);
    redisContext *second = server_connect(&two);
    EXPECT(first, "+OK", "DEBUG POPULATE 1000 key 100");
    follow(second, one.port);
    wait_for_link(second, true);
    expect_same(first, second);
    EXPECT(second, "+OK", "REPLICAOF NO ONE");
    EXPECT(first, "+OK", "SET lost alone");
    for (int i = 0; i < 40; i++) {
        ck_assert_str_eq(client_ask_with(second, "SET large", 100000).bytes, "+OK");
    }
    EXPECT(second, "+OK", "SAVE");
    follow(first, two.port);
    wait_for_link(first, true);
    expect_same(second, first);
    ck_assert_int_eq(info(first, "tarn_syncs_of_all_slots"), 0);
    EXPECT(second, "+OK", "SAVE"); /* Replay needs the WAL although no replica is absent. */
    char *output = malloc(OUTPUT_BYTES);
    tarn_log_run(output, "replay %s/divergence 127.0.0.1 %d --write", one.folder, two.port);
    tarn_log_expect(output, "1 keys restored, 0 skipped");
    EXPECT(second, "alone", "GET lost");
    free(output);
    redisFree(second);
    redisFree(first);
    server_stop(&two);
    server_stop(&one);
}
END_TEST

/* The undo window keeps the segments before a snapshot, but tarn-log cannot read those segments. */
START_TEST(the_list_tells_of_the_log_that_the_primary_still_gives) {
    struct server one = server_start(server_worker_options[_i], "--save", NULL);
    struct server two = server_start(server_worker_options[_i], "--save", NULL);
    redisContext *first = server_connect(&one);
    redisContext *second = server_connect(&two);
    follow(second, one.port);
    wait_for_link(second, true);
    EXPECT(first, "+OK", "SET shared 1");
    EXPECT(first, "[:1 :1]", "WAITAOF 1 1 0");
    EXPECT(second, "+OK", "SAVE");
    EXPECT(second, "+OK", "REPLICAOF NO ONE");
    EXPECT(second, "+OK", "SET later new");
    EXPECT(first, "+OK", "SET lost alone");
    follow(first, two.port);
    wait_for_link(first, true);
    char *output = malloc(OUTPUT_BYTES);
    ck_assert_int_eq(tarn_log_run(output, "list %s 127.0.0.1 %d", one.folder, two.port), EX_OK);
    tarn_log_expect(output, " since=");
    free(output);
    end(&(struct parting){.servers = {one, two}, .first = first, .second = second});
}
END_TEST

/* The older one, too, though not where the newer one has the same key. */
START_TEST(all_divergences_of_a_folder_go_the_newest_first) {
    struct parting parting;
    part(&parting, _i);
    const char *folder = parting.servers[0].folder;
    int port = parting.servers[1].port;
    EXPECT(parting.first, "+OK", "REPLICAOF NO ONE");
    EXPECT(parting.first, "+OK", "MSET lost again second alone");
    follow(parting.first, port);
    wait_for_link(parting.first, true);
    char *output = malloc(OUTPUT_BYTES);
    ck_assert_int_eq(tarn_log_run(output, "list %s 127.0.0.1 %d", folder, port), EX_OK);
    char *reach = strstr(output, " replay=yes primary=127.0.0.1:");
    ck_assert_msg(reach != NULL && strstr(reach + 1, " replay=yes primary=") != NULL, "%s", output);
    tarn_log_expect(reach, " since=");
    ck_assert_int_eq(tarn_log_run(output, "replay %s 127.0.0.1 %d --write", folder, port), EX_OK);
    tarn_log_expect(output, "2 keys restored, 0 skipped");
    tarn_log_expect(output, "5 keys restored, 3 skipped");
    EXPECT(parting.second, "[again alone some+more new]", "MGET lost second text both");
    ck_assert_int_eq(tarn_log_run(output, "replay %s 127.0.0.1 %d --write", folder, port), EX_OK);
    ck_assert_ptr_null(strstr(output, " goes: "));
    free(output);
    end(&parting);
}
END_TEST

START_TEST(a_replica_is_written_nothing) {
    struct parting parting;
    part(&parting, _i);
    char *output = malloc(OUTPUT_BYTES);
    ck_assert_int_ne(tarn_log_run(output, "replay %s/divergence 127.0.0.1 %d --write",
                                  parting.servers[0].folder, parting.servers[0].port),
                     EX_OK);
    tarn_log_expect(output, "the server is not a primary");
    free(output);
    end(&parting);
}
END_TEST

/* ---- a cluster ---- */

#define NODE "--cluster-node-timeout 3000 --appendonly yes --write-quorum 1"

static void ask_node(const struct server *node, const char *answer, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
static void ask_node(const struct server *node, const char *answer, const char *format, ...) {
    char command[256];
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(command, sizeof(command), format, arguments);
    va_end(arguments);
    struct reply_text got = node_ask(node, command);
    ck_assert_msg(strcmp(got.bytes, answer) == 0, "%s: got %s, not %s", command, got.bytes, answer);
}

/* Its replica is in sync: from then on it needs that one's promise, too. */
static void expect_served(const struct server *primary) {
    server_expect_log(primary, "In sync with this primary: 1 replicas.");
    node_expect_soon(primary, "cluster_state:ok", "CLUSTER INFO");
}

/* Three nodes: the second follows the first, takes over, and lacks what the first wrote last. */
static void part_cluster(struct server nodes[3]) {
    nodes_start_with(nodes, 3, NODE);
    nodes_meet(nodes, 3);
    ask_node(&nodes[0], "+OK", "CLUSTER ADDSLOTSRANGE 0 16383");
    ask_node(&nodes[1], "+OK", "CLUSTER REPLICATE %.40s", node_id(&nodes[0]).bytes);
    server_expect_log(&nodes[0], "In sync with this primary: 1 replicas.");
    barrier_cluster(nodes, 3);
    redisContext *first = server_connect(&nodes[0]);
    EXPECT(first, "+OK", "MSET {t}text old {t}both old");
    EXPECT(first, "+OK", "MSET {u}text old {u}here old");
    EXPECT(first, ":1", "WAIT 1 0");
    server_pause(&nodes[1]);
    EXPECT(first, ":1", "CLIENT KILL TYPE replica");
    /* All before the first one takes the second for failed. */
    for (int i = 0; i < 30; i++) {
        char command[32];
        snprintf(command, sizeof(command), "SET key:%d %d", i, i);
        EXPECT(first, "+OK", command);
    }
    EXPECT(first, ":8", "APPEND {t}text +more");
    EXPECT(first, "+OK", "MSET {t}both alone {t}new 1");
    EXPECT(first, ":8", "APPEND {u}text +more");
    EXPECT(first, "+OK", "MSET {u}here alone {u}new 1");
    redisFree(first);
    server_kill(&nodes[0]);
    server_resume(&nodes[1]);
    node_expect_soon(&nodes[1], "master", "ROLE");
    node_restart(&nodes[0], NODE);
    node_expect_soon(&nodes[0], "master_link_status:up", "INFO replication");
    expect_served(&nodes[1]);
}

/* One that is asked to end waits for a successor. */
static void end_cluster(struct server *nodes, size_t count) {
    for (size_t i = 0; i < count; i++) {
        server_kill(&nodes[i]);
        server_remove_folder(nodes[i].folder);
    }
}

static void open_slot(const struct server nodes[3], const char *slot) {
    ask_node(&nodes[2], "+OK", "CLUSTER SETSLOT %s IMPORTING %.40s", slot,
             node_id(&nodes[1]).bytes);
    ask_node(&nodes[1], "+OK", "CLUSTER SETSLOT %s MIGRATING %.40s", slot,
             node_id(&nodes[2]).bytes);
}

/* One slot went to the third node since, and one is half way. */
START_TEST(keys_go_to_whichever_primary_has_their_slot) {
    struct server nodes[3];
    part_cluster(nodes);
    open_slot(nodes, "15891"); /* {t} */
    ask_node(&nodes[1], "+OK", "MIGRATE 127.0.0.1 %d {t}text 0 60000", nodes[2].port);
    ask_node(&nodes[1], "+OK", "MIGRATE 127.0.0.1 %d {t}both 0 60000", nodes[2].port);
    ask_node(&nodes[2], "+OK", "CLUSTER SETSLOT 15891 NODE %.40s", node_id(&nodes[2]).bytes);
    ask_node(&nodes[2], "+OK", "SET {t}both new");
    open_slot(nodes, "11826"); /* {u} */
    ask_node(&nodes[1], "+OK", "MIGRATE 127.0.0.1 %d {u}text 0 60000", nodes[2].port);
    /* The tool learns the primaries from this node, whose map may lag. */
    node_expect_soon(&nodes[0], "connected 15891", "CLUSTER NODES");
    char *output = malloc(OUTPUT_BYTES);
    const char *folder = nodes[0].folder;
    ck_assert_int_eq(tarn_log_run(output, "replay %s 127.0.0.1 %d", folder, nodes[0].port), EX_OK);
    tarn_log_expect(output, "35 keys would be restored (use --write to apply), 1 skipped");
    ck_assert_int_eq(tarn_log_run(output, "replay %s 127.0.0.1 %d --write", folder, nodes[0].port),
                     EX_OK);
    tarn_log_expect(output, "35 keys restored, 1 skipped");
    tarn_log_expect(output, "slot=15891 keys=2 restored to 127.0.0.1:");
    for (int i = 0; i < 30; i++) {
        char value[16];
        snprintf(value, sizeof(value), "%d", i);
        ask_node(&nodes[1], value, "GET key:%d", i);
    }
    ask_node(&nodes[2], "[old+more new 1]", "MGET {t}text {t}both {t}new");
    ask_node(&nodes[1], "alone", "GET {u}here");
    redisContext *third = server_connect(&nodes[2]);
    EXPECT(third, "+OK", "ASKING");
    EXPECT(third, "[old+more 1]", "MGET {u}text {u}new");
    redisFree(third);
    ck_assert_int_eq(tarn_log_run(output, "replay %s 127.0.0.1 %d --write", folder, nodes[0].port),
                     EX_OK);
    tarn_log_expect(output, "0 keys restored, 36 skipped");
    ask_node(&nodes[2], "old+more", "GET {t}text");
    free(output);
    end_cluster(nodes, 3);
}
END_TEST

/* The old primary has the only vote: when it is back, it goes on as the old cluster. */
START_TEST(writes_since_an_override_stay_and_those_of_the_old_cluster_can_be_replayed) {
    struct server nodes[2] = {node_start(NODE), node_start(NODE)};
    nodes_meet(nodes, 2);
    ask_node(&nodes[0], "+OK", "CLUSTER ADDSLOTSRANGE 0 16383");
    ask_node(&nodes[1], "+OK", "CLUSTER REPLICATE %.40s", node_id(&nodes[0]).bytes);
    server_expect_log(&nodes[0], "In sync with this primary: 1 replicas.");
    ask_node(&nodes[0], "+OK", "SET before 1");
    barrier_replicas(nodes, 2);
    node_expect_soon(&nodes[0], "tarn_cluster_is_voter:1", "INFO cluster");
    node_expect_soon(&nodes[1], "tarn_cluster_is_voter:0", "INFO cluster");
    server_kill(&nodes[0]);
    node_expect_soon(&nodes[1], "+OK", "CLUSTER OVERRIDE");
    node_expect_soon(&nodes[1], "+OK", "SET both new");
    ask_node(&nodes[1], "+OK", "SET since 1");
    server_pause(&nodes[1]); /* The old node serves only until it reaches the recovered one. */
    node_restart(&nodes[0], NODE);
    node_expect_soon(&nodes[0], "+OK", "SET both alone");
    ask_node(&nodes[0], "+OK", "SET lost alone");
    server_resume(&nodes[1]);
    node_expect_soon(&nodes[0], "The cluster was re-created", "INFO cluster");
    node_meet(&nodes[0], &nodes[1]);
    node_expect_soon(&nodes[0], "master_link_status:up", "INFO replication");
    expect_served(&nodes[1]);
    ask_node(&nodes[1], "new", "GET both");
    ask_node(&nodes[1], "1", "GET since");
    ask_node(&nodes[1], "nil", "GET lost");
    char *output = malloc(OUTPUT_BYTES);
    ck_assert_int_eq(
        tarn_log_run(output, "replay %s 127.0.0.1 %d --write", nodes[0].folder, nodes[0].port),
        EX_OK);
    tarn_log_expect(output, "1 keys restored, 1 skipped");
    ask_node(&nodes[1], "alone", "GET lost");
    ask_node(&nodes[1], "new", "GET both");
    free(output);
    end_cluster(nodes, 2);
}
END_TEST

/* Two primaries; the third node is a replica of the first one, and has all of its writes. */
static void start_two_shards(struct server nodes[3]) {
    for (int i = 0; i < 3; i++) {
        nodes[i] = node_start(i < 2 ? NODE : NODE " --cluster-replica-no-failover yes");
    }
    nodes_meet(nodes, 3);
    ask_node(&nodes[0], "+OK", "CLUSTER ADDSLOTSRANGE 8000 16383");
    ask_node(&nodes[1], "+OK", "CLUSTER ADDSLOTSRANGE 0 7999");
    ask_node(&nodes[2], "+OK", "CLUSTER REPLICATE %.40s", node_id(&nodes[0]).bytes);
    barrier_cluster(nodes, 3);
    expect_served(&nodes[0]);
    redisContext *first = server_connect(&nodes[0]);
    EXPECT(first, "+OK", "MSET {t}text old {t}both old");
    EXPECT(first, ":8", "APPEND {t}text +more");
    EXPECT(first, ":1", "WAIT 1 0");
    redisFree(first);
}

static void follow_second(const struct server nodes[3]) {
    char port[32];
    snprintf(port, sizeof(port), "master_port:%d\r\n", nodes[1].port);
    ask_node(&nodes[2], "+OK", "CLUSTER REPLICATE %.40s", node_id(&nodes[1]).bytes);
    node_expect_soon(&nodes[2], port, "INFO replication");
    server_expect_log(&nodes[1], "In sync with this primary: 1 replicas.");
}

START_TEST(a_replica_that_changes_its_shard_keeps_no_log_that_its_primary_has) {
    struct server nodes[3];
    start_two_shards(nodes);
    follow_second(nodes);
    node_expect_soon(&nodes[2], "tarn_divergences:0\r\n", "INFO replication");
    node_expect_soon(&nodes[2], "tarn_disk_divergence_bytes:0\r\n", "INFO persistence");
    ask_node(&nodes[0], "old+more", "GET {t}text");
    end_cluster(nodes, 3);
}
END_TEST

START_TEST(a_replica_that_changes_its_shard_keeps_the_log_of_a_primary_that_has_failed) {
    struct server nodes[3];
    start_two_shards(nodes);
    server_kill(&nodes[0]);
    node_expect_soon(&nodes[2], "master_link_status:down", "INFO replication");
    follow_second(nodes);
    node_expect_soon(&nodes[2], "tarn_divergences:1\r\n", "INFO replication");
    node_expect_soon(&nodes[2], "tarn_divergence_keys:2\r\n", "INFO replication");
    server_remove_folder(nodes[0].folder);
    end_cluster(&nodes[1], 2);
}
END_TEST

static void limit_files(const struct server *server, rlim_t bytes) {
    struct rlimit limit = {.rlim_cur = bytes, .rlim_max = RLIM_INFINITY};
    ck_assert_int_eq(prlimit(server->pid, RLIMIT_FSIZE, &limit, NULL), 0);
}

START_TEST(what_waits_for_the_disk_of_a_demoted_primary_is_kept_too) {
    struct server one = start(server_worker_options[_i]);
    struct server two = start(server_worker_options[1 - _i]);
    redisContext *first = server_connect(&one);
    redisContext *second = server_connect(&two);
    EXPECT(first, "+OK", "SET shared 1");
    follow(second, one.port);
    expect_soon(second, "1", "GET shared");
    wait_for_link(second, true);
    EXPECT(second, "+OK", "REPLICAOF NO ONE");
    EXPECT(first, "+OK", "DEBUG POPULATE 1000 key 100");
    EXPECT(second, "+OK", "SET other 1");
    limit_files(&one, 4096);
    EXPECT_PART(first, "-MISCONF Errors writing to the AOF file", "SET waits 1");
    follow(first, two.port);
    server_expect_log(&one, "Connection lost with MASTER");
    limit_files(&one, RLIM_INFINITY);
    wait_for_link(first, true);
    expect_same(second, first);
    char *output = malloc(OUTPUT_BYTES);
    ck_assert_int_eq(tarn_log_run(output, "list %s/divergence", one.folder), EX_OK);
    tarn_log_expect(output, "keys=1001");
    free(output);
    redisFree(first);
    redisFree(second);
    server_stop(&one);
    server_stop(&two);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        what_a_demoted_primary_wrote_alone_is_written_onto_the_new_one,
        documents_go_in_several_batches_and_replace_older_ones,
        the_last_writer_wins_where_that_is_asked_for,
        the_log_is_kept_from_where_a_promoted_replica_left_its_primary,
        the_list_tells_of_the_log_that_the_primary_still_gives,
        all_divergences_of_a_folder_go_the_newest_first,
        a_replica_is_written_nothing,
        the_new_primary_may_have_written_any_type_of_value,
        what_waits_for_the_disk_of_a_demoted_primary_is_kept_too,
    };
    Suite *suite = suite_create("diverged");
    TCase *cases = tcase_create("workers");
    tcase_set_timeout(cases, UNIT_TIMEOUT_SECONDS);
    for (size_t i = 0; i < UNIT_COUNT(tests); i++) {
        tcase_add_loop_test(cases, tests[i], SERVER_WORKER_OPTIONS_FROM,
                            (int)UNIT_COUNT(server_worker_options));
    }
    tcase_add_test(cases, the_primary_can_be_named_by_a_url_or_a_unix_socket);
    suite_add_tcase(suite, cases);
    TCase *cluster = tcase_create("cluster");
    tcase_set_timeout(cluster, UNIT_TIMEOUT_SECONDS);
    tcase_add_test(cluster, keys_go_to_whichever_primary_has_their_slot);
    tcase_add_test(cluster,
                   writes_since_an_override_stay_and_those_of_the_old_cluster_can_be_replayed);
    tcase_add_test(cluster, a_replica_that_changes_its_shard_keeps_no_log_that_its_primary_has);
    tcase_add_test(cluster,
                   a_replica_that_changes_its_shard_keeps_the_log_of_a_primary_that_has_failed);
    suite_add_tcase(suite, cluster);
    return unit_run(suite);
}
