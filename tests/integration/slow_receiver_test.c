/* A receiver that stops reading in the middle of a large key delays nobody else. */
#include "tests/integration/injection.h"
#include "tests/integration/link.h"
#include "tests/integration/move_load.h"
#include "tests/integration/replicas.h"

#define OPTIONS "--enable-debug-command yes --repl-timeout 600 --rdbcompression no --save"
#define MIB (1024LL * 1024)
/* More than the queues and the sockets hold. */
#define KEY_MIB 40
#define SPOOL_NAME "-sync.part"
#define WRITE "SETRANGE {t}large 0 x"
#define WRITE_REPLY ":41943040"

struct sync {
    struct server source;
    redisContext *client;
    struct replica *replica;
    struct injection *faults;
};

/* Creates a string whose parts differ, so that their order matters. */
static void fill(redisContext *client) {
    for (long long mib = KEY_MIB; mib > 0; mib--) {
        freeReplyObject(redisCommand(client, "SETRANGE {t}large %lld %02lld", mib * MIB - 2, mib));
    }
}

/* Counts the server's open spools. */
static int spool_count(const struct server *server) {
    char path[512];
    glob_t found;
    int count = 0;
    (void)snprintf(path, sizeof(path), "/proc/%d/fd/*", (int)server->pid);
    ck_assert_int_eq(glob(path, 0, NULL, &found), 0);
    for (size_t i = 0; i < found.gl_pathc; i++) {
        const ssize_t length = readlink(found.gl_pathv[i], path, sizeof(path) - 1);
        path[length < 0 ? 0 : length] = '\0';
        count += strstr(path, SPOOL_NAME " (deleted)") != NULL;
    }
    globfree(&found);
    return count;
}

static struct sync sync_new(const char *option) {
    injection_begin();
    struct sync sync = {.source = server_start(OPTIONS, option, NULL), .replica = replica_new(1)};
    sync.client = server_connect(&sync.source);
    sync.faults = injection_of(&sync.source);
    (void)snprintf(sync.faults->path_part, sizeof(sync.faults->path_part), SPOOL_NAME);
    fill(sync.client);
    return sync;
}

static void sync_free(struct sync *sync) {
    replica_free(sync->replica);
    redisFree(sync->client);
    server_stop(&sync->source);
}

/* Lets the replica read the beginning of the large key, and no more. */
static void sync_stall(const struct sync *sync) {
    const long long before = info(sync->client, "total_net_repl_output_bytes");
    replica_connect(sync->replica, &sync->source);
    for (struct patience patience = PATIENCE_BUSY;
         info(sync->client, "total_net_repl_output_bytes") < before + MIB;) {
        patience_wait(&patience, "the full sync does not begin");
        replica_listen_on(sync->replica, 10);
    }
}

/* Completes the full sync on the current connection, and compares the data. */
static void sync_finish(struct sync *sync) {
    replica_catch_up(sync->replica, sync->client);
    injection_heal_disk(&sync->source);
    eventually_int(spool_count(&sync->source), ==, 0);
    sync_free(sync);
}

/* Expects the full sync to fail, and the next one to succeed. */
static void sync_retry(struct sync *sync, const char *reason) {
    replica_expect_end(sync->replica);
    server_expect_log(&sync->source, reason);
    sync->faults->calls[INJECTION_READ].error = 0;
    replica_connect(sync->replica, &sync->source);
    sync_finish(sync);
}

START_TEST(a_hung_replica_delays_no_write_snapshot_or_other_replica) {
    struct sync sync = sync_new("--appendonly yes --workers 2");
    sync_stall(&sync);
    EXPECT(sync.client, WRITE_REPLY, WRITE);
    EXPECT(sync.client, ":1", "UNLINK {t}large");
    EXPECT(sync.client, "+OK", "SAVE");
    if (!server_is_sanitized()) {
        eventually_int(info(sync.client, "used_memory"), <, (KEY_MIB - 10) * MIB);
    }
    struct replica *other = replica_new(2);
    replica_connect(other, &sync.source);
    replica_catch_up(other, sync.client);
    replica_free(other);
    ck_assert_int_eq(spool_count(&sync.source), 1);
    sync_finish(&sync);
}
END_TEST

START_TEST(a_sync_that_delays_nobody_survives_a_failed_write) {
    struct sync sync = sync_new("--appendonly no");
    struct cold_disk_calls *writes = &sync.faults->calls[INJECTION_WRITE];
    writes->delay_us = 10000;
    sync_stall(&sync);
    eventually_int(writes->count, >=, 12);
    writes->error = EIO;
    sync_finish(&sync);
}
END_TEST

enum { FULL, READ_ONLY, HUNG, OVER_BUDGET, DISKS };

START_TEST(without_a_spool_the_sync_fails_and_the_write_proceeds) {
    static const char *const reasons[DISKS] = {
        "receiver: not enough free disk space", "receiver: Read-only file system",
        "receiver: the disk is not responding", "receiver: log-size-max is too low"};
    struct sync sync =
        sync_new(_i == OVER_BUDGET ? "--appendonly no --log-size-max 8mb" : "--appendonly no");
    sync.faults->calls[INJECTION_WRITE].error = _i == FULL ? ENOSPC : 0;
    sync.faults->calls[INJECTION_DIRECTORY].error = _i == READ_ONLY ? EROFS : 0;
    sync.faults->calls[INJECTION_WRITE].stall = _i == HUNG;
    sync_stall(&sync);
    EXPECT(sync.client, WRITE_REPLY, WRITE);
    sync_retry(&sync, reasons[_i]);
}
END_TEST

enum { SPARE_MEMORY, NO_SPARE_MEMORY, UNREADABLE, HUNG_RECEIVER, RETRIES };

START_TEST(a_retry_needs_no_spool) {
    struct sync sync = sync_new("--appendonly no");
    redisContext *writer = server_connect(&sync.source);
    sync.faults->calls[_i == UNREADABLE ? INJECTION_READ : INJECTION_WRITE].error = EIO;
    sync_stall(&sync);
    EXPECT(writer, WRITE_REPLY, WRITE);
    replica_expect_end(sync.replica);
    const bool has_memory = _i == SPARE_MEMORY || _i == UNREADABLE;
    if (!has_memory) {
        /* A sanitizer's allocator reports no usage, so all of the limit seems to be spare. */
        EXPECT(sync.client, "+OK",
               server_is_sanitized() ? "CONFIG SET maxmemory 50mb" : "CONFIG SET maxmemory 100mb");
    }
    sync_stall(&sync);
    if (has_memory || _i == HUNG_RECEIVER) {
        EXPECT(writer, WRITE_REPLY, WRITE);
    } else {
        client_send(writer, WRITE);
        server_sleep_ms(600); /* The replica now counts as slow. */
    }
    if (_i == HUNG_RECEIVER) {
        replica_expect_end(sync.replica);
    } else {
        replica_catch_up(sync.replica, sync.client);
    }
    redisFree(writer);
    sync_free(&sync);
}
END_TEST

/* At up to 64 MiB/s, the write would wait for four seconds. */
START_TEST(without_a_spool_a_fast_sync_fails_too_if_it_delays_a_write_for_long) {
    struct sync sync = sync_new("--appendonly no --log-size-max 1mb");
    EXPECT(sync.client, ":268435456", "SETRANGE {t}large 268435455 x");
    sync_stall(&sync);
    client_send(sync.client, WRITE);
    static char discarded[MIB];
    for (ssize_t got, total = 0; (got = recv(sync.replica->fd, discarded, MIB, 0)) != 0;) {
        if (got < 0 && errno != EAGAIN) {
            break;
        }
        total += got > 0 ? got : 0;
        ck_assert_int_lt(total, 250 * MIB);
        usleep(got > 0 ? (useconds_t)got / 64 : 1000); /* pacing */
    }
    EXPECT_NEXT(sync.client, ":268435456");
    server_expect_log(&sync.source, "receiver: log-size-max is too low");
    sync_free(&sync);
}
END_TEST

START_TEST(a_sync_that_the_quorum_needs_continues_without_a_spool) {
    struct sync sync = sync_new("--appendonly no --log-size-max 1mb --write-quorum-timeout 0");
    redisContext *writer = server_connect(&sync.source);
    EXPECT(sync.client, "+OK", "CLIENT QUORUM WRITE 1");
    EXPECT(sync.client, "+OK", "CONFIG SET write-quorum 2");
    server_sleep_ms(200); /* The next cron publishes the option. */
    sync_stall(&sync);
    client_send(writer, WRITE);
    server_sleep_ms(500); /* The replica now counts as slow. */
    replica_catch_up(sync.replica, sync.client);
    redisFree(writer);
    sync_free(&sync);
}
END_TEST

/* Writes this much WAL, with a snapshot after every 4 MiB. The server renews its limit for writes
 * every 100 ms, so the writes of one period must stay below an eighth of log-size-max. */
static void write_wal(redisContext *client, int mib) {
    for (int i = 0; i < mib; i++) {
        ck_assert_str_eq(client_ask_with(client, "SET key", MIB).bytes, "+OK");
        if (i % 4 == 3) {
            expect_soon(client, "+OK", "SAVE");
            server_sleep_ms(110); /* pacing */
        }
    }
}

/* The replica reads nothing, but its socket takes the first few MiB. */
START_TEST(a_lagging_replica_loses_its_wal_unless_the_quorum_needs_it) {
    const bool is_needed = _i == 1;
    struct sync sync = sync_new("--appendonly yes --log-size-max 64mb --log-segment-size 1mb");
    EXPECT(sync.client, ":1", "DEL {t}large");
    EXPECT(sync.client, "+OK", "CLIENT QUORUM WRITE 1");
    if (is_needed) {
        EXPECT(sync.client, "+OK", "CONFIG SET write-quorum 2");
    }
    replica_connect(sync.replica, &sync.source);
    replica_catch_up(sync.replica, sync.client);
    write_wal(sync.client, is_needed ? 44 : 64);
    if (is_needed) {
        sync_finish(&sync);
    } else {
        sync_retry(&sync, "fallen behind the retained WAL");
    }
}
END_TEST

START_TEST(an_unreadable_spool_fails_the_sync) {
    struct sync sync = sync_new("--appendonly no");
    sync_stall(&sync);
    EXPECT(sync.client, WRITE_REPLY, WRITE);
    sync.faults->calls[INJECTION_READ].error = EIO;
    sync_retry(&sync, "receiver: Input/output error");
}
END_TEST

START_TEST(a_spool_gives_up_its_space_when_the_disk_fills) {
    struct sync sync = sync_new("--appendonly no");
    sync_stall(&sync);
    EXPECT(sync.client, WRITE_REPLY, WRITE);
    sync.faults->path_part[0] = '\0';
    sync.faults->is_full = true;
    eventually_int(spool_count(&sync.source), ==, 0);
    sync_retry(&sync, "receiver: not enough free disk space");
}
END_TEST

START_TEST(startup_removes_a_spool_that_was_not_unlinked) {
    struct server server = server_start(OPTIONS, NULL);
    char path[2 * UNIT_FOLDER_BYTES];
    server_kill(&server);
    (void)snprintf(path, sizeof(path), "%s/temp-1-1" SPOOL_NAME, server.folder);
    ck_assert_int_eq(close(creat(path, 0600)), 0);
    server_restart(&server, OPTIONS, NULL);
    ck_assert(!server_has(&server, "temp-1-1" SPOOL_NAME));
    server_stop(&server);
}
END_TEST

/* In the second case the spool fails, and the migration starts again. */
START_TEST(a_stalled_migration_delays_no_write) {
    injection_begin();
    struct server nodes[2];
    for (size_t i = 0; i < 2; i++) {
        nodes[i] = server_start("--cluster-enabled yes --cluster-node-timeout 10000",
                                "--appendonly no", OPTIONS, NULL);
    }
    nodes_meet(nodes, 2);
    redisContext *client = server_connect(&nodes[0]);
    EXPECT(client, "+OK", "CLUSTER ADDSLOTSRANGE 0 16383");
    barrier_cluster(nodes, 2);
    expect_soon(client, "+OK", "SET {t}small 1");
    fill(client);
    struct injection *faults = injection_of(&nodes[0]);
    (void)snprintf(faults->path_part, sizeof(faults->path_part), SPOOL_NAME);
    faults->calls[INJECTION_WRITE].error = _i == 1 ? ENOSPC : 0;
    EXPECT(client, "+OK", "DEBUG PAUSE-MOVES copying");
    const struct reply_text id = move_begin(&nodes[1], MOVE_SLOT " " MOVE_SLOT);
    eventually_int(spool_count(&nodes[0]), ==, 1);
    EXPECT(client, WRITE_REPLY, WRITE);
    EXPECT(client, "+OK", "DEBUG PAUSE-MOVES off");
    const struct reply_text status = move_expect_end(&nodes[1], &id, "completed");
    ck_assert_msg((strstr(status.bytes, "retries :0 ") == NULL) == (_i == 1), "%s", status.bytes);
    node_expect_soon(&nodes[1], ":1", "GETBIT {t}large 1");
    redisFree(client);
    nodes_stop(nodes, 2);
}
END_TEST

/* Starts a snapshot that hangs in the middle of the large key. */
static void snapshot_stall(const struct sync *sync) {
    (void)snprintf(sync->faults->path_part, sizeof(sync->faults->path_part), ".snapshot");
    sync->faults->calls[INJECTION_DIRECTORY].stall = true;
    EXPECT_PART(sync->client, "+Background", "BGSAVE");
    eventually_int(sync->faults->calls[INJECTION_DIRECTORY].waiting, >=, 1);
    /* Each request lets the worker take a step, until the queue is full. Frequent requests would
     * count as load, and a paced snapshot leaves most of its queue free. */
    for (int i = 0; i < 1000; i++) {
        EXPECT(sync->client, "+PONG", "PING");
        usleep(2000); /* pacing */
    }
}

START_TEST(a_hung_snapshot_delays_only_possible_writers_of_its_slot) {
    struct sync sync = sync_new("--appendonly no --workers 1");
    redisContext *client = sync.client;
    redisContext *writer = server_connect(&sync.source);
    snapshot_stall(&sync);
    client_send(writer, "EVAL return(redis.call('INCR',KEYS[1])) 1 {t}counter");
    expect_info(client, "tarn_cut_writes_held", 1);
    EXPECT(client, ":0", "PUBLISH channel message");
    EXPECT(client, ":1", "EVAL return(redis.call('INCR','other')) 0");
    EXPECT(client, WRITE_REPLY, "EVAL return(redis.call('STRLEN',KEYS[1])) 1 {t}large");
    const char *words[100] = {"DEL"};
    for (size_t i = 1; i < UNIT_COUNT(words); i++) {
        words[i] = "other";
    }
    freeReplyObject(redisCommandArgv(client, UNIT_COUNT(words), words, NULL));

    /* This makes the cut keep the string, so the next script with undeclared keys must wait. */
    EXPECT(client, ":1", "EVAL return(redis.call('DEL','{t}large')) 0");
    EXPECT(client, "+OK", "MULTI");
    EXPECT(client, "+QUEUED", "PUBLISH channel message");
    EXPECT(client, "+QUEUED", "EVAL return(redis.call('INCR',KEYS[1])) 1 other");
    EXPECT(client, "[:0 :1]", "EXEC");
    redisContext *undeclared = server_connect(&sync.source);
    client_send(undeclared, "EVAL return(redis.call('INCR','other')) 0");
    expect_info(client, "tarn_cut_writes_held", 2);
    injection_heal_disk(&sync.source);
    EXPECT_NEXT(writer, ":1");
    EXPECT_NEXT(undeclared, ":2");
    redisFree(writer);
    redisFree(undeclared);
    sync_free(&sync);
}
END_TEST

START_TEST(a_hung_backup_does_not_delay_a_shutdown) {
    struct sync sync = sync_new("--shutdown-timeout 600");
    redisContext *backup = server_connect(&sync.source);
    EXPECT(backup, "+OK", "REPLCONF rdb-only 1");
    client_send(backup, "SYNC");
    eventually_int(info(sync.client, "connected_slaves"), ==, 1);
    sync_free(&sync);
    redisFree(backup);
}
END_TEST

int main(void) {
    Suite *suite = suite_create("slow_receiver");
    TCase *tcase = tcase_create("slow_receiver");
    tcase_set_timeout(tcase, UNIT_TIMEOUT_SECONDS);
    tcase_add_test(tcase, a_hung_replica_delays_no_write_snapshot_or_other_replica);
    tcase_add_test(tcase, a_sync_that_delays_nobody_survives_a_failed_write);
    tcase_add_loop_test(tcase, without_a_spool_the_sync_fails_and_the_write_proceeds, 0, DISKS);
    tcase_add_loop_test(tcase, a_retry_needs_no_spool, 0, RETRIES);
    tcase_add_test(tcase, without_a_spool_a_fast_sync_fails_too_if_it_delays_a_write_for_long);
    tcase_add_test(tcase, a_sync_that_the_quorum_needs_continues_without_a_spool);
    tcase_add_loop_test(tcase, a_lagging_replica_loses_its_wal_unless_the_quorum_needs_it, 0, 2);
    tcase_add_test(tcase, an_unreadable_spool_fails_the_sync);
    tcase_add_test(tcase, a_spool_gives_up_its_space_when_the_disk_fills);
    tcase_add_test(tcase, startup_removes_a_spool_that_was_not_unlinked);
    tcase_add_loop_test(tcase, a_stalled_migration_delays_no_write, 0, 2);
    tcase_add_test(tcase, a_hung_snapshot_delays_only_possible_writers_of_its_slot);
    tcase_add_test(tcase, a_hung_backup_does_not_delay_a_shutdown);
    suite_add_tcase(suite, tcase);
    return unit_run(suite);
}
