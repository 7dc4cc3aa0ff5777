/* The WAL of a primary or a replica that keeps it in memory, mostly during saves. */
#ifndef _GNU_SOURCE
#define _GNU_SOURCE /* nftw */
#endif

#include "tests/integration/injection.h"
#include "tests/integration/replicas.h"
#include "tests/unit/mock_groups.h"

#include <errno.h>

#define OPTIONS "--appendonly no --enable-debug-command yes --save"
#define MIB (1024LL * 1024)
#define WRITTEN_MIB 24
#define LIMIT MOCK_V2 "/pod/memory.max"

/* Every write changes the result, so the snapshot can neither lack nor repeat one. */
static void write_much(redisContext *client) {
    static const char value[MIB / 4];
    for (int i = 0; i < 4 * WRITTEN_MIB; i++) {
        redisReply *reply = redisCommand(client, "EVAL %s 0 %d %b",
                                         "redis.call('SET', 'large', ARGV[2]) "
                                         "return redis.call('RPUSH', 'list', ARGV[1])",
                                         i, value, sizeof(value));
        ck_assert_int_eq(reply->type, REDIS_REPLY_INTEGER);
        freeReplyObject(reply);
    }
}

enum { ON_PRIMARY, ON_REPLICA, WITH_FULL_DISK, CASES };

START_TEST(writes_during_a_save_leave_memory_and_reach_the_snapshot) {
    injection_begin();
    struct server servers[2] = {server_start(OPTIONS, NULL), server_start(OPTIONS, NULL)};
    redisContext *clients[2] = {server_connect(&servers[0]), server_connect(&servers[1])};
    follow(clients[1], servers[0].port);
    wait_for_link(clients[1], true);
    const int saver = _i == ON_REPLICA;
    expect_info(clients[saver], "aof_rewrite_in_progress", 0);
    struct injection *faults = injection_of(&servers[saver]);
    snprintf(faults->path_part, sizeof(faults->path_part), ".snapshot");
    faults->calls[INJECTION_DIRECTORY].stall = true;
    EXPECT(clients[saver], "+Background saving started", "BGSAVE");
    eventually_int(faults->calls[INJECTION_DIRECTORY].waiting, >=, 1);

    write_much(clients[0]);
    expect_same(clients[0], clients[1]);
    eventually_int(info(clients[saver], "mem_total_replication_buffers"), <, WRITTEN_MIB / 2 * MIB);
    if (_i == WITH_FULL_DISK) {
        /* Only the spool fails. The snapshot's thread is already stalled. */
        snprintf(faults->path_part, sizeof(faults->path_part), "-tail.part");
        faults->calls[INJECTION_WRITE].error = ENOSPC;
        write_much(clients[0]);
        server_expect_log(&servers[saver], "They stay in memory until the save ends");
    }
    faults->calls[INJECTION_DIRECTORY].stall = false;
    expect_info(clients[saver], "rdb_bgsave_in_progress", 0);

    const struct reply_text digest = client_ask(clients[0], "DEBUG DIGEST");
    redisFree(clients[0]);
    redisFree(clients[1]);
    server_kill(&servers[saver]);
    server_stop(&servers[1 - saver]);
    server_restart(&servers[saver], "--workers 3", OPTIONS, NULL);
    redisContext *client = server_connect(&servers[saver]);
    EXPECT(client, digest.bytes, "DEBUG DIGEST");
    redisFree(client);
    server_stop(&servers[saver]);
}
END_TEST

START_TEST(a_save_on_a_hung_disk_fails_before_memory_runs_out) {
    char root[UNIT_FOLDER_BYTES];
    char option[2 * UNIT_FOLDER_BYTES];
    unit_folder_make(root);
    mock_groups_write(root, (struct mock_file){MOCK_SELF, "0::/pod/tarn\n"});
    mock_groups_write(root, (struct mock_file){LIMIT, "67108864\n"});
    snprintf(option, sizeof(option), "--control-group-root %s", root);
    injection_begin();
    struct server servers[2] = {server_start(option, OPTIONS, NULL), server_start(OPTIONS, NULL)};
    redisContext *clients[2] = {server_connect(&servers[0]), server_connect(&servers[1])};
    follow(clients[1], servers[0].port);
    wait_for_link(clients[1], true);
    struct injection *faults = injection_of(&servers[0]);
    snprintf(faults->path_part, sizeof(faults->path_part), "temp-");
    faults->calls[INJECTION_DIRECTORY].stall = true;
    EXPECT(clients[0], "+Background saving started", "BGSAVE");
    eventually_int(faults->calls[INJECTION_DIRECTORY].waiting, >=, 1);
    for (int i = 0; i < 2; i++) {
        write_much(clients[0]);
        expect_same(clients[0], clients[1]);
    }
    eventually_int(info(clients[0], "mem_total_replication_buffers"), <, WRITTEN_MIB / 2 * MIB);
    injection_heal_disk(&servers[0]);
    server_expect_log(&servers[0], "did not reach the disk in time");
    expect_info(clients[0], "rdb_bgsave_in_progress", 0);
    EXPECT(clients[0], "+OK", "SAVE");
    for (int i = 0; i < 2; i++) {
        redisFree(clients[i]);
        server_stop(&servers[i]);
    }
    mock_groups_remove(root);
}
END_TEST

/* Writes about three times the lag at which writes wait, and checks the memory in between. */
static void expect_paced_writes(const struct server *server, redisContext *client) {
    for (int i = 0; i < 4; i++) {
        /* The buffers also hold what the replica lacks, which has a limit of its own. */
        expect_soon(client, ":1", "WAIT 1 1000");
        write_much(client);
        /* On a busy machine, a write of the spool can look like a hung disk. */
        if (info(client, "mem_total_replication_buffers") > 56 * MIB) {
            server_expect_log(server, "The disk is too slow");
        }
    }
}

/* The first case hangs the disk. The second lets the snapshot's thread complete the spool. */
START_TEST(writes_wait_for_a_slow_disk_during_a_save_but_not_for_a_hung_one) {
    injection_begin();
    struct server servers[2] = {server_start(OPTIONS, NULL), server_start(OPTIONS, NULL)};
    redisContext *clients[2] = {server_connect(&servers[0]), server_connect(&servers[1])};
    follow(clients[1], servers[0].port);
    wait_for_link(clients[1], true);
    struct injection *faults = injection_of(&servers[0]);
    snprintf(faults->path_part, sizeof(faults->path_part), ".snapshot");
    faults->calls[INJECTION_DIRECTORY].stall = true;
    EXPECT(clients[0], "+Background saving started", "BGSAVE");
    eventually_int(faults->calls[INJECTION_DIRECTORY].waiting, >=, 1);
    write_much(clients[0]);
    snprintf(faults->path_part, sizeof(faults->path_part), "-tail.part");
    faults->calls[INJECTION_WRITE].delay_us = 20000;
    expect_paced_writes(&servers[0], clients[0]);
    if (_i == 0) {
        faults->calls[INJECTION_WRITE].stall = true;
        write_much(clients[0]);
        write_much(clients[0]);
        server_expect_log(&servers[0], "The disk is too slow");
    } else {
        faults->calls[INJECTION_DIRECTORY].stall = false;
        expect_paced_writes(&servers[0], clients[0]);
    }
    injection_heal_disk(&servers[0]);
    expect_info(clients[0], "rdb_bgsave_in_progress", 0);
    EXPECT_PART(clients[0], "rdb_last_bgsave_status:ok", "INFO persistence");
    for (int i = 0; i < 2; i++) {
        redisFree(clients[i]);
        server_stop(&servers[i]);
    }
}
END_TEST

START_TEST(a_script_larger_than_the_backlog_leaves_it_without_further_writes) {
    struct server servers[2] = {server_start(OPTIONS, NULL), server_start(OPTIONS, NULL)};
    redisContext *clients[2] = {server_connect(&servers[0]), server_connect(&servers[1])};
    follow(clients[1], servers[0].port);
    wait_for_link(clients[1], true);
    expect_info(clients[1], "aof_rewrite_in_progress", 0);
    freeReplyObject(redisCommand(clients[0], "EVAL %s 0 %d",
                                 "local value = string.rep('v', 2^20) for i = 1, tonumber(ARGV[1]) "
                                 "do redis.call('SET', 'large', value) end",
                                 2 * WRITTEN_MIB));
    EXPECT(clients[0], ":1048576", "STRLEN large");
    expect_same(clients[0], clients[1]);
    for (int i = 0; i < 2; i++) {
        eventually_int(info(clients[i], "mem_total_replication_buffers"), <, WRITTEN_MIB / 2 * MIB);
    }
    EXPECT(clients[0], ":1", "CLIENT KILL TYPE replica");
    EXPECT(clients[0], "+OK", "SET small value");
    expect_same(clients[0], clients[1]);
    expect_info(clients[0], "sync_partial_ok", 1);
    for (int i = 0; i < 2; i++) {
        redisFree(clients[i]);
        server_stop(&servers[i]);
    }
}
END_TEST

int main(void) {
    Suite *suite = suite_create("save_spool");
    TCase *tcase = tcase_create("save_spool");
    tcase_set_timeout(tcase, UNIT_TIMEOUT_SECONDS);
    tcase_add_loop_test(tcase, writes_during_a_save_leave_memory_and_reach_the_snapshot, 0, CASES);
    tcase_add_test(tcase, a_save_on_a_hung_disk_fails_before_memory_runs_out);
    tcase_add_loop_test(tcase, writes_wait_for_a_slow_disk_during_a_save_but_not_for_a_hung_one, 0,
                        2);
    tcase_add_test(tcase, a_script_larger_than_the_backlog_leaves_it_without_further_writes);
    suite_add_tcase(suite, tcase);
    return unit_run(suite);
}
