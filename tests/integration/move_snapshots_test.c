/* Slot migrations to a shard that has snapshots, but no WAL on disk, and what a crash can leave of
 * writes during a migration. */
#include "tests/integration/injection.h"
#include "tests/integration/move_load.h"
#include "tests/integration/replicas.h"

#define OPTIONS                                                                                    \
    "--cluster-enabled yes --cluster-node-timeout 10000 --appendonly no --workers 2 "              \
    "--cluster-allow-replica-migration no --enable-debug-command yes"
#define SAVES "--save 3600 1"
#define NO_SAVES "--save \"\""
#define ONE_SLOT MOVE_SLOT " " MOVE_SLOT
#define SAVE_LINE "Saving a snapshot to make migrated slots durable"
#define SAVED_LINE "DB saved on disk"
#define IN_SYNC_LINE "In sync with this primary: 1 replicas."

enum { SOURCE, TARGET, REPLICA, NODES };

static struct server nodes[NODES];

static void ask(size_t node, const char *wanted, const char *command) {
    const struct reply_text got = node_ask(&nodes[node], command);
    ck_assert_msg(strcmp(got.bytes, wanted) == 0, "%s: %s", command, got.bytes);
}

/* Creates a list of 50,000 elements on the source, in one atomic write. */
static void fill(const char *key) {
    redisContext *client = server_connect(&nodes[SOURCE]);
    freeReplyObject(redisCommand(client, "EVAL %s 1 %s",
                                 "for i = 1, 50000 do redis.call('RPUSH', KEYS[1], i) end", key));
    redisFree(client);
}

/* Starts the cluster, with separate persistence options for the target's primary. */
static void start_mixed(const char *save, const char *target_save) {
    char command[64];
    injection_begin();
    for (size_t i = 0; i < NODES; i++) {
        nodes[i] = server_start(OPTIONS, i == TARGET ? target_save : save, NULL);
    }
    nodes_meet(nodes, NODES);
    ask(SOURCE, "+OK", "CLUSTER ADDSLOTSRANGE 0 16383");
    barrier_cluster(nodes, NODES);
    (void)snprintf(command, sizeof(command), "CLUSTER REPLICATE %.40s",
                   node_id(&nodes[TARGET]).bytes);
    ask(REPLICA, "+OK", command);
    server_expect_log(&nodes[TARGET], IN_SYNC_LINE);
    node_expect_soon(&nodes[SOURCE], "+OK", "SET {t}string saved");
    fill("{t}list");
}

static void start(const char *save) {
    start_mixed(save, save);
}

static struct injection *snapshot_faults(size_t node) {
    struct injection *faults = injection_of(&nodes[node]);
    (void)snprintf(faults->path_part, sizeof(faults->path_part), ".snapshot");
    return faults;
}

static struct cold_disk_calls *snapshot_writes(size_t node) {
    return &snapshot_faults(node)->calls[INJECTION_WRITE];
}

/* Only one node of the shard returns at first, so its own snapshot must have the slots. */
START_TEST(migrated_slots_survive_a_crash_of_the_whole_shard) {
    struct server *first = &nodes[_i];
    start(SAVES);
    nodes_expect_voters(nodes, NODES);
    ask(TARGET, "+OK", "SAVE");
    ask(REPLICA, "+OK", "SAVE");
    const struct reply_text id = move_begin(&nodes[TARGET], "1 16383");
    move_expect_end(&nodes[TARGET], &id, "completed");
    const size_t snapshots = server_log_count(first, SAVE_LINE);
    server_kill(&nodes[REPLICA]);
    server_kill(&nodes[TARGET]);
    server_restart(first, OPTIONS, SAVES, NULL);
    node_expect_soon(first, "+OK", "SET {t}new 1");
    ask((size_t)_i, "saved", "GET {t}string");
    ask((size_t)_i, ":50000", "LLEN {t}list");
    ck_assert_uint_eq(snapshots, 1);
    server_restart(&nodes[_i == TARGET ? REPLICA : TARGET], OPTIONS, SAVES, NULL);
    nodes_stop(nodes, NODES);
}
END_TEST

START_TEST(migrated_slots_survive_if_only_the_replica_saves) {
    start_mixed(SAVES, NO_SAVES);
    nodes_expect_voters(nodes, NODES);
    ask(REPLICA, "+OK", "SAVE");
    const struct reply_text id = move_begin(&nodes[TARGET], "1 16383");
    move_expect_end(&nodes[TARGET], &id, "completed");
    ck_assert(!server_has(&nodes[TARGET], "dump.snapshot"));
    server_kill(&nodes[REPLICA]);
    server_kill(&nodes[TARGET]);
    server_restart(&nodes[REPLICA], OPTIONS, SAVES, NULL);
    node_expect_soon(&nodes[REPLICA], "+OK", "SET {t}new 1");
    ask(REPLICA, ":50000", "LLEN {t}list");
    server_restart(&nodes[TARGET], OPTIONS, NO_SAVES, NULL);
    nodes_stop(nodes, NODES);
}
END_TEST

START_TEST(a_replica_that_missed_the_migration_saves_when_it_reconnects) {
    start_mixed(SAVES, NO_SAVES);
    nodes_expect_voters(nodes, NODES);
    ask(REPLICA, "+OK", "SAVE");
    server_pause(&nodes[REPLICA]);
    ask(TARGET, ":1", "CLIENT KILL TYPE replica");
    server_expect_log(&nodes[TARGET], "leaves the in-sync set");
    const struct reply_text id = move_begin(&nodes[TARGET], ONE_SLOT);
    move_expect_end(&nodes[TARGET], &id, "completed");
    const size_t saves = server_log_count(&nodes[REPLICA], SAVED_LINE);
    const size_t joins = server_log_count(&nodes[TARGET], IN_SYNC_LINE);
    server_resume(&nodes[REPLICA]);
    eventually_int(server_log_count(&nodes[REPLICA], SAVED_LINE), >, saves);
    eventually_int(server_log_count(&nodes[TARGET], IN_SYNC_LINE), >, joins);
    barrier_cluster(nodes, NODES);
    server_pause(&nodes[REPLICA]);
    server_kill(&nodes[TARGET]);
    server_kill(&nodes[REPLICA]);
    server_restart(&nodes[REPLICA], OPTIONS, SAVES, NULL);
    node_expect_soon(&nodes[REPLICA], "+OK", "SET {t}new 1");
    ask(REPLICA, ":50000", "LLEN {t}list");
    server_restart(&nodes[TARGET], OPTIONS, NO_SAVES, NULL);
    nodes_stop(nodes, NODES);
}
END_TEST

/* The pause ensures that the batch is copied before the replica gets its save rule. The target's
 * stalled sync then delays the cutover. */
START_TEST(a_batch_is_retried_if_a_replica_needs_a_snapshot_after_the_copy) {
    start_mixed(NO_SAVES, "--appendonly yes --appendfsync no --log-direct no");
    struct injection *faults = injection_of(&nodes[TARGET]);
    struct cold_disk_calls *syncs = &faults->calls[INJECTION_SYNC];
    (void)snprintf(faults->path_part, sizeof(faults->path_part), "/log/");
    syncs->stall = true;
    ask(SOURCE, "+OK", "DEBUG PAUSE-MOVES catching-up");
    const struct reply_text id = move_begin(&nodes[TARGET], ONE_SLOT);
    server_expect_log(&nodes[SOURCE], "has stopped migration");
    ask(SOURCE, "+OK", "DEBUG PAUSE-MOVES off");
    eventually_int(syncs->waiting, >=, 1);
    redisContext *client = server_connect(&nodes[REPLICA]);
    freeReplyObject(redisCommand(client, "CONFIG SET save %s", "3600 1"));
    server_expect_log(&nodes[SOURCE], "now needs a snapshot");
    syncs->stall = false;
    move_expect_end(&nodes[TARGET], &id, "completed");
    server_expect_log(&nodes[REPLICA], SAVE_LINE);
    redisFree(client);
    nodes_stop(nodes, NODES);
}
END_TEST

START_TEST(the_source_keeps_its_slots_until_a_failed_snapshot_succeeds) {
    start(SAVES);
    snapshot_writes((size_t)_i)->error = EIO;
    const struct reply_text id = move_begin(&nodes[TARGET], ONE_SLOT);
    server_expect_log(&nodes[SOURCE], _i == TARGET ? "The target cannot save"
                                                   : "A replica of the target cannot save");
    ask(SOURCE, ":50001", "RPUSH {t}list last");
    injection_heal_disk(&nodes[_i]);
    move_expect_end(&nodes[TARGET], &id, "completed");
    node_expect_soon(&nodes[TARGET], ":50001", "LLEN {t}list");
    nodes_stop(nodes, NODES);
}
END_TEST

/* A snapshot can end at any offset that the target shows, so none may lie inside the write. */
START_TEST(a_write_during_the_snapshot_reaches_the_target_atomically) {
    start(SAVES);
    snapshot_writes(REPLICA)->stall = true;
    const struct reply_text id = move_begin(&nodes[TARGET], ONE_SLOT);
    server_expect_log(&nodes[REPLICA], SAVE_LINE);
    redisContext *client = server_connect(&nodes[TARGET]);
    const long long before = info(client, "rdb_changes_since_last_save");
    fill("{t}later");
    long long changes = 0;
    for (struct patience patience = PATIENCE_BUSY; changes == 0;) {
        patience_wait(&patience, "the write does not reach the target");
        changes = info(client, "rdb_changes_since_last_save") - before;
    }
    ck_assert_int_ge(changes, 50000);
    ask(SOURCE, ":50000", "LLEN {t}later");
    injection_heal_disk(&nodes[REPLICA]);
    move_expect_end(&nodes[TARGET], &id, "completed");
    redisFree(client);
    nodes_stop(nodes, NODES);
}
END_TEST

START_TEST(a_write_waits_for_all_its_values_in_tiered_storage) {
    start("--appendonly yes --appendfsync no --log-direct no --cold-size-max 1gb "
          "--cold-spills-all yes");
    ask(SOURCE, ":30001", "SETRANGE {t}cold 30000 x");
    ask(SOURCE, ":2", "DEL {t}list {t}string");
    ask(SOURCE, "+OK", "DEBUG PAUSE-MOVES copying");
    const struct reply_text id = move_begin(&nodes[TARGET], ONE_SLOT);
    server_expect_log(&nodes[SOURCE], "has stopped migration");
    redisContext *client = server_connect(&nodes[TARGET]);
    struct injection *faults = injection_of(&nodes[TARGET]);
    faults->calls[INJECTION_SYNC].stall = true; /* delays the cutover */
    ask(SOURCE, "+OK", "DEBUG PAUSE-MOVES off");
    eventually_int(info(client, "tarn_cold_keys"), >=, 1);
    const long long copied = info(client, "rdb_changes_since_last_save");
    ask(SOURCE, "+OK", "SET {t}after-digest 1");
    eventually_int(info(client, "rdb_changes_since_last_save"), >, copied);
    faults->calls[INJECTION_READ].stall = true;
    const long long before = info(client, "rdb_changes_since_last_save");
    ask(SOURCE, ":30002",
        "EVAL redis.call('SET',KEYS[1],1);return(redis.call('APPEND',KEYS[2],1)) 2 {t}new {t}cold");
    eventually_int(faults->calls[INJECTION_READ].waiting, >=, 1);
    ck_assert_int_eq(info(client, "rdb_changes_since_last_save"), before);
    injection_heal_disk(&nodes[TARGET]);
    move_expect_end(&nodes[TARGET], &id, "completed");
    node_expect_soon(&nodes[TARGET], ":30002", "STRLEN {t}cold");
    redisFree(client);
    nodes_stop(nodes, NODES);
}
END_TEST

/* The keys belong to different workers, and a stalled read delays one of them. The replica's
 * snapshot could end at any offset that the target shows. */
START_TEST(a_write_across_workers_reaches_a_saving_shard_atomically) {
    start_mixed(SAVES, "--appendonly yes --appendfsync no --log-direct no --cold-size-max 1gb "
                       "--cold-spills-all yes");
    ask(SOURCE, ":30001", "SETRANGE {t}cold 30000 x");
    ask(SOURCE, ":2", "DEL {t}list {t}string");
    snapshot_writes(REPLICA)->stall = true;
    const struct reply_text id = move_begin(&nodes[TARGET], "1 16383");
    server_expect_log(&nodes[REPLICA], SAVE_LINE);
    redisContext *client = server_connect(&nodes[TARGET]);
    eventually_int(info(client, "tarn_cold_keys"), >=, 1);
    struct cold_disk_calls *reads = &injection_of(&nodes[TARGET])->calls[INJECTION_READ];
    reads->stall = true;
    const long long before = info(client, "rdb_changes_since_last_save");
    ask(SOURCE, ":30002",
        "EVAL redis.call('SET','b',1);return(redis.call('APPEND','{t}cold',1)) 0");
    eventually_int(reads->waiting, >=, 1);
    ck_assert_int_eq(info(client, "rdb_changes_since_last_save"), before);
    injection_heal_disk(&nodes[TARGET]);
    injection_heal_disk(&nodes[REPLICA]);
    move_expect_end(&nodes[TARGET], &id, "completed");
    node_expect_soon(&nodes[TARGET], ":30002", "STRLEN {t}cold");
    ask(TARGET, "1", "GET b");
    redisFree(client);
    nodes_stop(nodes, NODES);
}
END_TEST

/* A slow script holds the second store, so the first worker must pause the other one. Several
 * connections take turns, because the script must run on that other worker. */
START_TEST(a_write_across_workers_reaches_a_target_with_a_busy_store) {
    redisContext *clients[4];
    start(SAVES);
    struct reply_text id = move_begin(&nodes[TARGET], ONE_SLOT);
    move_expect_end(&nodes[TARGET], &id, "completed");
    const size_t saves = server_log_count(&nodes[REPLICA], SAVE_LINE);
    ask(SOURCE, "+OK", "SET a 0");
    snapshot_writes(REPLICA)->stall = true;
    id = move_begin(&nodes[TARGET], "1 15495");
    eventually_int(server_log_count(&nodes[REPLICA], SAVE_LINE), >, saves);
    for (size_t i = 0; i < UNIT_COUNT(clients); i++) {
        clients[i] = server_connect(&nodes[TARGET]);
    }
    for (size_t i = 0; i < UNIT_COUNT(clients); i++) {
        const long long before = info(clients[i], "rdb_changes_since_last_save");
        void *reply = NULL;
        redisAppendCommand(clients[i], "EVAL_RO %s 1 {t}list",
                           "for i = 1, 20 do redis.call('LRANGE', KEYS[1], 0, -1) end");
        ck_assert_int_eq(redisBufferWrite(clients[i], NULL), REDIS_OK);
        ask(SOURCE, ":0", "EVAL return(redis.call('INCR','a')-redis.call('INCR','b')) 0");
        ck_assert_int_eq(redisGetReply(clients[i], &reply), REDIS_OK);
        ck_assert_int_eq(((redisReply *)reply)->type, REDIS_REPLY_NIL);
        freeReplyObject(reply);
        eventually_int(info(clients[i], "rdb_changes_since_last_save"), >=, before + 2);
        redisFree(clients[i]);
    }
    injection_heal_disk(&nodes[REPLICA]);
    move_expect_end(&nodes[TARGET], &id, "completed");
    node_expect_soon(&nodes[TARGET], "4", "GET a");
    ask(TARGET, "4", "GET b");
    nodes_stop(nodes, NODES);
}
END_TEST

/* The write comes too late for the sync of the copy, and takes several record batches. */
START_TEST(a_target_with_a_wal_syncs_a_split_write_before_the_cutover) {
    start("--appendonly yes --appendfsync no --log-direct no");
    struct injection *faults = injection_of(&nodes[TARGET]);
    struct cold_disk_calls *syncs = &faults->calls[INJECTION_SYNC];
    (void)snprintf(faults->path_part, sizeof(faults->path_part), "/log/");
    syncs->stall = true;
    const struct reply_text id = move_begin(&nodes[TARGET], ONE_SLOT);
    eventually_int(syncs->waiting, >=, 1);
    fill("{t}later");
    syncs->stall = false;
    move_expect_end(&nodes[TARGET], &id, "completed");
    redisContext *client = server_connect(&nodes[TARGET]);
    const long long synced = info(client, "tarn_log_synced");
    ck_assert_int_lt(info(client, "tarn_log_position") - synced, 10000); /* Only notes follow. */
    redisFree(client);
    nodes_stop(nodes, NODES);
}
END_TEST

/* After its restart, the target does not know the version of the third node. */
START_TEST(batches_grow_while_an_unrelated_node_is_down) {
    for (size_t i = 0; i < NODES; i++) {
        nodes[i] = server_start(OPTIONS, SAVES, NODE_TIMEOUT, NULL);
    }
    nodes_meet(nodes, NODES);
    ask(SOURCE, "+OK", "CLUSTER ADDSLOTSRANGE 0 16383");
    nodes_expect_voters(nodes, NODES);
    barrier_cluster(nodes, NODES);
    struct reply_text id = move_begin(&nodes[TARGET], "0 8191");
    move_expect_end(&nodes[TARGET], &id, "completed");
    server_kill(&nodes[NODES - 1]);
    server_kill(&nodes[TARGET]);
    server_restart(&nodes[TARGET], OPTIONS, SAVES, NODE_TIMEOUT, NULL);
    node_expect_soon(&nodes[TARGET], ":120000001", "SETRANGE b 120000000 x");
    node_expect_soon(&nodes[SOURCE], ":9000001", "SETRANGE a 9000000 x");
    node_expect_soon(&nodes[SOURCE], ":9000001", "SETRANGE t 9000000 x");
    const size_t before = server_log_count(&nodes[TARGET], SAVE_LINE);
    id = move_begin(&nodes[TARGET], "9000 16383");
    move_expect_end(&nodes[TARGET], &id, "completed");
    ck_assert_uint_eq(server_log_count(&nodes[TARGET], SAVE_LINE) - before, 1);
    server_restart(&nodes[NODES - 1], OPTIONS, SAVES, NODE_TIMEOUT, NULL);
    nodes_stop(nodes, NODES);
}
END_TEST

/* The replica's only periodic check runs while it still loads its snapshot. */
START_TEST(a_restarted_replica_saves_before_its_first_periodic_check) {
    start(SAVES);
    ask(REPLICA, "+OK", "SAVE");
    server_kill(&nodes[REPLICA]);
    snapshot_faults(REPLICA)->calls[INJECTION_READ].delay_us = 300000;
    ck_assert_int_eq(setenv("TARN_TEST_PERIOD_MS", "3600000", 1), 0);
    server_restart(&nodes[REPLICA], OPTIONS, SAVES, NULL);
    ck_assert_int_eq(unsetenv("TARN_TEST_PERIOD_MS"), 0);
    injection_heal_disk(&nodes[REPLICA]);
    barrier_cluster(nodes, NODES);
    const struct reply_text id = move_begin(&nodes[TARGET], ONE_SLOT);
    move_expect_end(&nodes[TARGET], &id, "completed");
    server_expect_log(&nodes[REPLICA], SAVE_LINE);
    nodes_stop(nodes, NODES);
}
END_TEST

START_TEST(a_cache_without_save_rules_saves_nothing) {
    start(NO_SAVES);
    const struct reply_text id = move_begin(&nodes[TARGET], ONE_SLOT);
    move_expect_end(&nodes[TARGET], &id, "completed");
    ck_assert(!server_has(&nodes[TARGET], "dump.snapshot"));
    ck_assert(!server_has(&nodes[REPLICA], "dump.snapshot"));
    nodes_stop(nodes, NODES);
}
END_TEST

int main(void) {
    Suite *suite = suite_create("move_snapshots");
    TCase *tcase = tcase_create("move_snapshots");
    tcase_set_timeout(tcase, UNIT_TIMEOUT_SECONDS);
    tcase_add_loop_test(tcase, migrated_slots_survive_a_crash_of_the_whole_shard, TARGET, NODES);
    tcase_add_loop_test(tcase, the_source_keeps_its_slots_until_a_failed_snapshot_succeeds, TARGET,
                        NODES);
    tcase_add_test(tcase, a_write_during_the_snapshot_reaches_the_target_atomically);
    tcase_add_test(tcase, batches_grow_while_an_unrelated_node_is_down);
    tcase_add_test(tcase, a_restarted_replica_saves_before_its_first_periodic_check);
    tcase_add_test(tcase, a_cache_without_save_rules_saves_nothing);
    suite_add_tcase(suite, tcase);
    TCase *wal = tcase_create("wal");
    tcase_set_timeout(wal, UNIT_TIMEOUT_SECONDS);
    tcase_add_test(wal, a_write_waits_for_all_its_values_in_tiered_storage);
    tcase_add_test(wal, a_target_with_a_wal_syncs_a_split_write_before_the_cutover);
    suite_add_tcase(suite, wal);
    TCase *mixed = tcase_create("mixed");
    tcase_set_timeout(mixed, UNIT_TIMEOUT_SECONDS);
    tcase_add_test(mixed, migrated_slots_survive_if_only_the_replica_saves);
    tcase_add_test(mixed, a_replica_that_missed_the_migration_saves_when_it_reconnects);
    tcase_add_test(mixed, a_batch_is_retried_if_a_replica_needs_a_snapshot_after_the_copy);
    suite_add_tcase(suite, mixed);
    TCase *workers = tcase_create("workers");
    tcase_set_timeout(workers, UNIT_TIMEOUT_SECONDS);
    tcase_add_test(workers, a_write_across_workers_reaches_a_saving_shard_atomically);
    tcase_add_test(workers, a_write_across_workers_reaches_a_target_with_a_busy_store);
    suite_add_tcase(suite, workers);
    return unit_run(suite);
}
