/* The data of atomic moves: what arrives at the target, its replicas and its disk. */
#include "tests/integration/collections.h"
#include "tests/integration/move_load.h"
#include "tests/integration/proxy.h"

/* A busy machine is not to cause a failover, or to make a side give up. */
#define CALM                                                                                       \
    "--cluster-node-timeout 10000 --cluster-allow-replica-migration no --enable-debug-command yes"
#define SECRET " --cluster-secret 0123456789abcdef0123456789abcdef"
#define ALL_SLOTS "0 16383"
#define ONE_SLOT MOVE_SLOT " " MOVE_SLOT
/* Of the large hash, unless TARN_MOVE_FIELDS says more. */
#define FIELDS 60000
#define FIELDS_AT_ONCE 1000

static void ask(const struct server *node, const char *wanted, const char *command) {
    const struct reply_text got = node_ask(node, command);
    ck_assert_msg(strcmp(got.bytes, wanted) == 0, "%s: %s", command, got.bytes);
}

static struct reply_text digest_of(const struct server *node) {
    const struct reply_text digest = node_ask(node, "DEBUG DIGEST");
    ck_assert_msg(digest.bytes[0] == '+', "%s", digest.bytes);
    return digest;
}

/* Each node has its options. The first one owns all slots. */
static void start_cluster(struct server *nodes, const char *const *options, size_t count) {
    for (size_t i = 0; i < count; i++) {
        nodes[i] = server_start("--cluster-enabled yes", CALM, options[i], NULL);
    }
    nodes_meet(nodes, count);
    ask(&nodes[0], "+OK", "CLUSTER ADDSLOTSRANGE " ALL_SLOTS);
    barrier_cluster(nodes, count);
    node_expect_soon(&nodes[0], "+OK", "SET {t}there 1");
}

static void move(const struct server *target, const char *range) {
    const struct reply_text id = move_begin(target, range);
    const struct reply_text status = move_expect_end(target, &id, "completed");
    ck_assert_msg(strstr(status.bytes, "retries :0 ") != NULL, "%s", status.bytes);
}

/* Begins a move, and returns once its source stands still at the stage. */
static struct reply_text move_until(const struct server *nodes, const char *stage) {
    char text[96];
    snprintf(text, sizeof(text), "DEBUG PAUSE-MOVES %s", stage);
    ask(&nodes[0], "+OK", text);
    const struct reply_text id = move_begin(&nodes[1], ONE_SLOT);
    snprintf(text, sizeof(text), "has stopped migration %.40s", id.bytes);
    server_expect_log(&nodes[0], text);
    return id;
}

static void fill_hash(const struct server *node, long fields) {
    redisContext *client = server_connect(node);
    for (long first = 0; first < fields; first += FIELDS_AT_ONCE) {
        redisAppendCommand(client, "EVAL %s 1 {t}hash %ld %d",
                           "for i = ARGV[1], ARGV[1] + ARGV[2] - 1 do "
                           "redis.call('HSET', KEYS[1], 'field:' .. i, i) end",
                           first, FIELDS_AT_ONCE);
        collections_expect_done(client, 1);
    }
    redisFree(client);
}

static void fill_all_types(const struct server *node) {
    redisContext *client = server_connect(node);
    collections_fill(client);
    collections_fill_filters(client);
    collections_fill_documents(client);
    for (int i = 0; i < 2000; i++) {
        redisAppendCommand(client, "SET key:%d %d PXAT 4000000%06d", i, i, i);
    }
    collections_expect_done(client, 2000);
    EXPECT(client, ":1000003", "SETRANGE long 1000000 end");
    EXPECT(client, ":2", "HSET timed a 1 b 2");
    EXPECT(client, "[:1]", "HPEXPIREAT timed 4000000000123 FIELDS 1 a");
    redisFree(client);
}

static void add_replica_to_target(const struct server *nodes) {
    char command[64];
    snprintf(command, sizeof(command), "CLUSTER REPLICATE %.40s", node_id(&nodes[1]).bytes);
    ask(&nodes[2], "+OK", command);
    server_expect_log(&nodes[1], "In sync with this primary: 1 replicas.");
}

START_TEST(all_types_reach_the_target_its_replica_and_its_disk) {
    struct server nodes[3];
    start_cluster(nodes,
                  (const char *[]){"--workers 2 --appendonly no" SECRET,
                                   "--workers 3 --appendonly yes" SECRET, "--workers 1" SECRET},
                  3);
    add_replica_to_target(nodes);
    fill_all_types(&nodes[0]);
    const struct reply_text digest = digest_of(&nodes[0]);

    move(&nodes[1], ALL_SLOTS);
    ask(&nodes[1], digest.bytes, "DEBUG DIGEST");
    node_expect_soon(&nodes[1], ":4000000000007", "PEXPIRETIME key:7");
    ask(&nodes[1], "[:4000000000123 :-1]", "HPEXPIRETIME timed FIELDS 2 a b");
    node_expect_soon(&nodes[2], digest.bytes, "DEBUG DIGEST");
    node_expect_soon(&nodes[0], "MOVED", "GET key:7");

    server_kill(&nodes[2]);
    server_kill(&nodes[1]);
    server_restart(&nodes[1], "--cluster-enabled yes --appendonly yes" SECRET, CALM, NULL);
    node_expect_soon(&nodes[1], digest.bytes, "DEBUG DIGEST");
    server_restart(&nodes[2], "--cluster-enabled yes" SECRET, CALM, NULL);
    nodes_stop(nodes, 3);
}
END_TEST

START_TEST(large_hash_moves_there_and_back_under_writes_that_see_no_error) {
    const char *wanted = getenv("TARN_MOVE_FIELDS");
    const long fields = wanted == NULL ? FIELDS : strtol(wanted, NULL, 10);
    struct server nodes[2];
    struct move_load load;
    char length[32];
    start_cluster(nodes, (const char *[]){"--workers 1", "--workers 2"}, 2);
    fill_hash(&nodes[0], fields);
    move_load_begin(&load, nodes, 2, "{t}hash");
    move(&nodes[1], ONE_SLOT);
    move_load_await(&load);
    move(&nodes[0], ONE_SLOT);
    move_load_end(&load);
    ck_assert_int_eq(load.errors, 0);
    snprintf(length, sizeof(length), ":%ld", fields + MOVE_LOAD_FIELDS);
    ask(&nodes[0], length, "HLEN {t}hash");
    ck_assert_ptr_null(strstr(node_ask(&nodes[0], "INFO cluster").bytes, "tarn_move_holds:0"));
    nodes_stop(nodes, 2);
}
END_TEST

/* The target's replica stands still, but stays in the in-sync set. */
START_TEST(writers_are_slowed_and_no_slot_is_handed_over_while_a_replica_lacks_the_data) {
    struct server nodes[3];
    const char *asynchronous = "--write-quorum 1";
    start_cluster(nodes, (const char *[]){asynchronous, asynchronous, asynchronous}, 3);
    add_replica_to_target(nodes);
    move(&nodes[1], "3300 3300");
    node_expect_soon(&nodes[1], "+OK", "SET b early");
    const struct reply_text id = move_until(nodes, "copying");
    for (size_t i = 0; i < 3; i++) {
        ask(&nodes[i], "+OK", "CONFIG SET cluster-node-timeout 600000");
    }
    server_pause(&nodes[2]);
    /* The replica may have the whole image by now. This write leaves it behind in any case. */
    ask(&nodes[1], "+OK", "SET b late");
    ask(&nodes[0], "+OK", "DEBUG PAUSE-MOVES off");
    redisContext *client = server_connect(&nodes[0]);
    for (struct patience patience = PATIENCE_WITH(.interval_ms = 20);
         strstr(client_ask(client, "INFO cluster").bytes, "slowdowns:0") != NULL;) {
        ck_assert_str_eq(client_ask_with(client, "SET {t}large", 32768).bytes, "+OK");
        patience_wait(&patience, "writes are not slowed down");
    }
    EXPECT(client, "+OK", "SET {t}slowed 1");
    EXPECT_PART(client, "tarn_move_holds:1\r", "INFO cluster"); /* that of the first move */
    server_resume(&nodes[2]);
    move_expect_end(&nodes[1], &id, "completed");
    node_expect_soon(&nodes[1], ":1", "EXISTS {t}slowed");
    redisFree(client);
    for (size_t i = 0; i < 3; i++) {
        ask(&nodes[i], "+OK", "CONFIG SET cluster-node-timeout 10000");
    }
    nodes_stop(nodes, 3);
}
END_TEST

START_TEST(source_without_a_secret_logs_in_as_a_replica_would) {
    struct server nodes[2];
    start_cluster(nodes, (const char *[]){"--masteruser mover --masterauth word", NULL}, 2);
    ask(&nodes[1], "+OK", "ACL SETUSER mover on >word +replconf +psync");
    ask(&nodes[1], "+OK", "ACL SETUSER default -replconf -psync");
    move(&nodes[1], ONE_SLOT);
    nodes_stop(nodes, 2);
}
END_TEST

START_TEST(target_gets_the_libraries_that_it_lacks_and_keeps_its_own) {
    static const char library[] = "#!lua name=%s\nredis.register_function('%s', "
                                  "function() return %d end)";
    static const char *const names[] = {"shared", "shared", "lacking"};
    struct server nodes[2];
    start_cluster(nodes, (const char *[]){NULL, NULL}, 2);
    for (int i = 0; i < 3; i++) {
        char source[128];
        redisContext *client = server_connect(&nodes[i % 2]);
        snprintf(source, sizeof(source), library, names[i], names[i], i);
        redisAppendCommand(client, "FUNCTION LOAD %s", source);
        collections_expect_done(client, 1);
        redisFree(client);
    }
    move(&nodes[1], "0 0");
    ask(&nodes[1], ":1", "FCALL shared 0");
    ask(&nodes[1], ":2", "FCALL lacking 0");
    ask(&nodes[0], ":0", "FCALL shared 0");
    ask(&nodes[0], ":2", "FCALL lacking 0");
    nodes_stop(nodes, 2);
}
END_TEST

/* Loop 0 flushes the source, loop 1 the target. */
START_TEST(flush_during_the_copy_counts_only_on_the_node_that_owns_the_slot) {
    struct server nodes[2];
    start_cluster(nodes, (const char *[]){NULL, NULL}, 2);
    fill_hash(&nodes[0], FIELDS / 2);
    const struct reply_text id = move_until(nodes, "catching-up");
    redisContext *client = server_connect(&nodes[_i]);
    const struct reply_text flushed = client_ask(client, "FLUSHALL");
    ck_assert_str_eq(flushed.bytes, "+OK");
    redisFree(client);
    ask(&nodes[0], "+OK", "DEBUG PAUSE-MOVES off");
    move_expect_end(&nodes[1], &id, "completed");
    node_expect_soon(&nodes[1], _i == 0 ? ":0" : ":30000", "HLEN {t}hash");
    nodes_stop(nodes, 2);
}
END_TEST

/* The script waits for the hand-over. On a slow machine it may run before the target holds the
 * slot: then it must not cost the source's key. */
START_TEST(script_that_flushes_the_target_does_not_empty_a_slot_before_it_is_there) {
    struct server nodes[2];
    start_cluster(nodes, (const char *[]){NULL, NULL}, 2);
    const struct reply_text id = move_until(nodes, "ending");
    redisContext *client = server_connect(&nodes[1]);
    server_sleep_ms(100);
    client_send(client, "EVAL return(redis.call('flushall')) 0");
    const bool has_run = poll(&(struct pollfd){.fd = client->fd, .events = POLLIN}, 1, 300) == 1;
    ask(&nodes[0], "+OK", "DEBUG PAUSE-MOVES off");
    EXPECT_NEXT(client, "+OK");
    move_expect_end(&nodes[1], &id, "completed");
    if (has_run) {
        EXPECT(client, "1", "GET {t}there");
    }
    redisFree(client);
    nodes_stop(nodes, 2);
}
END_TEST

START_TEST(copy_that_differs_is_found_by_the_digests_and_made_anew) {
    struct server nodes[2];
    start_cluster(nodes, (const char *[]){NULL, NULL}, 2);
    ask(&nodes[0], "+OK", "SET {t}text aaaa");
    const struct reply_text id = move_until(nodes, "copying");
    ask(&nodes[0], "+OK", "DEBUG FLIP-BIT {t}text 1");
    ask(&nodes[0], "+OK", "DEBUG PAUSE-MOVES off");
    const struct reply_text status = move_expect_end(&nodes[1], &id, "completed");
    ck_assert_msg(strstr(status.bytes, "retries :1 ") != NULL, "%s", status.bytes);
    node_expect_soon(&nodes[1], "caaa", "GET {t}text");
    nodes_stop(nodes, 2);
}
END_TEST

START_TEST(link_that_breaks_in_an_image_is_dialled_again) {
    struct server nodes[2];
    struct proxy proxy;
    char text[64];
    start_cluster(nodes, (const char *[]){NULL, NULL}, 2);
    fill_hash(&nodes[0], FIELDS);
    const struct reply_text digest = digest_of(&nodes[0]);
    proxy_start(&proxy, nodes[1].port);
    atomic_store(&proxy.left, CUT_BYTES);
    snprintf(text, sizeof(text), "CONFIG SET cluster-announce-port %d", proxy.port);
    ask(&nodes[1], "+OK", text);
    snprintf(text, sizeof(text), ":%d@", proxy.port);
    node_expect_soon(&nodes[0], text, "CLUSTER NODES");
    const struct reply_text id = move_begin(&nodes[1], ONE_SLOT);
    node_expect_soon(&nodes[1], "The connection to the target was lost",
                     "CLUSTER MIGRATION STATUS ALL");
    atomic_store(&proxy.left, LLONG_MAX);
    move_expect_end(&nodes[1], &id, "completed");
    ask(&nodes[1], digest.bytes, "DEBUG DIGEST");
    proxy_stop(&proxy);
    nodes_stop(nodes, 2);
}
END_TEST

START_TEST(move_fails_if_the_target_has_no_memory_and_the_source_keeps_its_keys) {
    struct server nodes[2];
    start_cluster(nodes, (const char *[]){NULL, NULL}, 2);
    ask(&nodes[1], "+OK", "CONFIG SET maxmemory 1");
    const struct reply_text id = move_begin(&nodes[1], ONE_SLOT);
    const struct reply_text status = move_expect_end(&nodes[1], &id, "failed");
    ck_assert_msg(strstr(status.bytes, "The target cannot fit the slots within its maxmemory") !=
                      NULL,
                  "%s", status.bytes);
    ask(&nodes[0], "1", "GET {t}there");
    nodes_stop(nodes, 2);
}
END_TEST

START_TEST(move_evicts_nothing_for_a_slot_that_cannot_fit) {
    struct server nodes[2];
    start_cluster(nodes, (const char *[]){NULL, "--maxmemory 30mb --maxmemory-policy allkeys-lru"},
                  2);
    ask(&nodes[0], "+OK", "SET b 1");
    move(&nodes[1], "3300 3300");
    for (int i = 0; i < 4; i++) {
        char command[64];
        snprintf(command, sizeof(command), "SETRANGE {t}%d 9999999 x", i);
        ask(&nodes[0], ":10000000", command);
    }
    const struct reply_text id = move_begin(&nodes[1], ONE_SLOT);
    move_expect_end(&nodes[1], &id, "failed");
    ask(&nodes[1], "1", "GET b");
    nodes_stop(nodes, 2);
}
END_TEST

static void load_library(const struct server *node, const char *name) {
    char source[128];
    snprintf(source, sizeof(source),
             "#!lua name=%s\nredis.register_function('f', function() return 1 end)", name);
    redisContext *client = server_connect(node);
    redisReply *reply = redisCommand(client, "FUNCTION LOAD %s", source);
    ck_assert_str_eq(reply->str, name);
    freeReplyObject(reply);
    redisFree(client);
}

START_TEST(move_fails_if_two_libraries_have_a_function_of_one_name) {
    struct server nodes[2];
    start_cluster(nodes, (const char *[]){NULL, NULL}, 2);
    load_library(&nodes[0], "one");
    load_library(&nodes[1], "other");
    const struct reply_text id = move_begin(&nodes[1], ONE_SLOT);
    const struct reply_text status = move_expect_end(&nodes[1], &id, "failed");
    ck_assert_msg(strstr(status.bytes, "Function f already exists") != NULL, "%s", status.bytes);
    ask(&nodes[1], "-ERR Library not found", "FUNCTION DELETE one");
    nodes_stop(nodes, 2);
}
END_TEST

START_TEST(move_tells_that_the_source_cannot_log_in) {
    struct server nodes[2];
    start_cluster(nodes, (const char *[]){NULL, NULL}, 2);
    ask(&nodes[0], "+OK", "CONFIG SET masteruser nobody masterauth wrong");
    move_begin(&nodes[1], ONE_SLOT);
    node_expect_soon(&nodes[1], "The source cannot connect or authenticate to the target",
                     "CLUSTER MIGRATION STATUS ALL");
    nodes_stop(nodes, 2);
}
END_TEST

/* The source is down while the slot changes hands in the classic way, which ends its hiding. */
START_TEST(source_that_died_after_the_commit_keeps_no_old_keys) {
    struct server nodes[3];
    char command[96];
    start_cluster(nodes, (const char *[]){NULL, NULL, NULL}, 3);
    nodes_expect_voters(nodes, 3);
    move(&nodes[1], ONE_SLOT);
    server_kill(&nodes[0]);
    snprintf(command, sizeof(command), "CLUSTER SETSLOT " MOVE_SLOT " IMPORTING %.40s",
             node_id(&nodes[1]).bytes);
    node_expect_soon(&nodes[2], "+OK", command);
    server_restart(&nodes[0], "--cluster-enabled yes", CALM, NULL);
    node_expect_soon(&nodes[0], "cluster_state:ok", "CLUSTER INFO");
    node_expect_soon(&nodes[0], ":0", "DBSIZE");
    nodes_stop(nodes, 3);
}
END_TEST

START_TEST(client_without_the_secret_cannot_begin_a_link) {
    struct server node = server_start("--cluster-enabled yes" SECRET, NULL);
    const struct reply_text got =
        node_ask(&node, "REPLCONF tarn-move 0123456789012345678901234567890123456789 0");
    ck_assert_str_eq(got.bytes,
                     "-NOPERM only a node authenticated with cluster-secret may migrate slots");
    server_stop(&node);
}
END_TEST

int main(void) {
    const TTest *const tests[] = {
        all_types_reach_the_target_its_replica_and_its_disk,
        large_hash_moves_there_and_back_under_writes_that_see_no_error,
        writers_are_slowed_and_no_slot_is_handed_over_while_a_replica_lacks_the_data,
        source_without_a_secret_logs_in_as_a_replica_would,
        target_gets_the_libraries_that_it_lacks_and_keeps_its_own,
        script_that_flushes_the_target_does_not_empty_a_slot_before_it_is_there,
        copy_that_differs_is_found_by_the_digests_and_made_anew,
        link_that_breaks_in_an_image_is_dialled_again,
        move_fails_if_the_target_has_no_memory_and_the_source_keeps_its_keys,
        move_evicts_nothing_for_a_slot_that_cannot_fit,
        move_fails_if_two_libraries_have_a_function_of_one_name,
        move_tells_that_the_source_cannot_log_in,
        source_that_died_after_the_commit_keeps_no_old_keys,
        client_without_the_secret_cannot_begin_a_link,
    };
    Suite *suite = unit_suite("move_data", tests, UNIT_COUNT(tests));
    TCase *flush = tcase_create("flush");
    tcase_set_timeout(flush, UNIT_TIMEOUT_SECONDS);
    tcase_add_loop_test(flush, flush_during_the_copy_counts_only_on_the_node_that_owns_the_slot, 0,
                        2);
    suite_add_tcase(suite, flush);
    return unit_run(suite);
}
