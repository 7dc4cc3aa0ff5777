/* Values on disk as an operator meets them: the options, the disk's budget, and the reports. */
#include "tests/integration/small_disk.h"

#include "tests/integration/cold.h"
#include "tests/integration/nodes.h"
#include "tests/integration/process.h"

#define MIB (1LL << 20)
#define WITH_LOG "--workers 2 --appendonly yes --maxmemory 6mb"
#define WITH_COLD WITH_LOG " --cold-size-max 1gb"
#define POLICY_APPLIES "No more values can go to disk"
#define PATH_BYTES (2 * UNIT_FOLDER_BYTES)

static const struct cold_keys twice_the_memory = {.count = 1500, .value_bytes = 8192};
static const struct cold_keys too_many = {.count = 10000, .value_bytes = 8192};

START_TEST(a_start_and_its_check_refuse_the_same_options) {
    static const char *const rows[][3] = {
        {"--appendonly", "no", "needs appendonly yes"},
        {"--cold-size-max", "1mb", "at least 2mb"},
        {"--cold-dir", ".", "a dedicated directory"},
        {"--cold-dir", "log/cold", "a dedicated directory"},
        {"--cold-dir", "log/../divergence/", "a dedicated directory"},
        {"--cold-dir", "dump.rdb", "a dedicated directory"},
        {"--cold-dir", "dump.snapshot", "a dedicated directory"},
        {"--cold-dir", "missing/cold", "No such file"},
        {"--cold-dir", "server.log", "Not a directory"},
    };
    struct server server = server_start(WITH_LOG, NULL);
    server_kill(&server);
    for (size_t i = 0; i < 2 * UNIT_COUNT(rows); i++) {
        const char *const *row = rows[i / 2];
        const struct process_end end = process_run(
            "--dir", server.folder, "--workers", "2", "--appendonly", "yes", "--cold-size-max",
            "1gb", row[0], row[1], i % 2 == 0 ? "--check-config" : NULL, NULL);
        process_expect(&end, 78, row[2]);
    }
    const struct process_end end =
        process_run("--dir", server.folder, "--appendonly", "yes", "--cold-size-max", "1gb",
                    "--cold-dir", "logs", "--check-config", NULL);
    process_expect(&end, 0, "no effect without maxmemory");
    ck_assert(!server_has(&server, "logs"));
    server_remove_folder(server.folder);
}
END_TEST

START_TEST(the_log_stays_on_until_the_last_value_has_left_the_disk) {
    struct server server = server_start("--workers 2 --appendonly no", NULL);
    redisContext *client = server_connect(&server);
    EXPECT_PART(client, "needs appendonly yes", "CONFIG SET cold-size-max 1gb");
    EXPECT_PART(client, "tarn_cold_status:off", "INFO cold");
    EXPECT(client, "+OK", "CONFIG SET cold-size-max 1gb appendonly yes");
    server_expect_log(&server, "no effect without maxmemory");
    EXPECT_PART(client, "needs appendonly yes", "CONFIG SET appendonly no");
    EXPECT(client, "+OK", "CONFIG SET maxmemory 6mb");
    cold_fill(client, twice_the_memory);
    EXPECT_PART(client, "wait until", "CONFIG SET cold-size-max 0 appendonly no");
    EXPECT_PART(client, "wait until", "CONFIG SET appendonly no cold-size-max 0");
    EXPECT_PART(client, "tarn_cold_enabled:1", "INFO cold");
    EXPECT(client, "+OK", "CONFIG SET cold-size-max 0");
    EXPECT_PART(client, "tarn_cold_status:draining", "INFO cold");
    EXPECT_PART(client, "wait until", "CONFIG SET appendonly no");
    EXPECT(client, "+OK", "CONFIG SET maxmemory 0");
    expect_info(client, "tarn_cold_files", 0);
    EXPECT(client, "+OK", "CONFIG SET appendonly no");
    cold_expect(client, twice_the_memory);
    EXPECT(client, "+OK", "CONFIG SET appendonly yes cold-size-max 1gb");
    redisFree(client);
    server_stop(&server);
}
END_TEST

START_TEST(a_reload_sets_the_folder_until_it_is_in_use) {
    struct server server = {.port = server_free_port()};
    unit_folder_make(server.folder);
    char include[PATH_BYTES];
    snprintf(include, sizeof(include), "--include %s/more.conf", server.folder);
    file_write(server.folder, "more.conf", "appendonly no\ncold-dir unused\n");
    server_restart(&server, "--workers 2", include, NULL);
    ck_assert_ptr_nonnull(strstr(node_ask(&server, "CONFIG SET cold-dir x").bytes, "protected"));
    static const char *const rows[][2] = {
        {"appendonly no\ncold-size-max 1gb\n", "needs appendonly yes"},
        {"appendonly yes\ncold-size-max 1gb\n", "'cold-size-max' has a new value"},
        {"appendonly yes\ncold-size-max 1gb\ncold-dir unused\n", "cold-dir 'cold' is in use"},
    };
    for (size_t i = 0; i < UNIT_COUNT(rows); i++) {
        file_write(server.folder, "more.conf", rows[i][0]);
        kill(server.pid, SIGHUP);
        server_expect_log(&server, rows[i][1]);
        ck_assert(server_has(&server, "cold") == (i > 0));
    }
    ck_assert(!server_has(&server, "unused"));
    file_remove(server.folder, "more.conf");
    server_stop(&server);
}
END_TEST

START_TEST(a_start_without_the_option_removes_only_abandoned_cold_files) {
    struct server server = server_start(WITH_COLD, NULL);
    redisContext *client = server_connect(&server);
    cold_fill(client, twice_the_memory);
    redisFree(client);
    char same_folder[PATH_BYTES];
    snprintf(same_folder, sizeof(same_folder), "--cold-dir %s/cold", server.folder);
    struct server other = server_start(WITH_LOG, same_folder, NULL);
    ck_assert_ptr_nonnull(strstr(node_ask(&other, "CONFIG SET cold-size-max 1gb").bytes, "in use"));
    server_stop(&other);
    server_kill(&server);
    ck_assert_int_gt(cold_files_bytes(&server), 0);
    file_write(server.folder, "cold/notes.cold.txt", "mine");
    server_restart(&server, "--appendonly yes", NULL);
    ck_assert_int_eq(cold_files_bytes(&server), 0);
    ck_assert(server_has(&server, "cold/notes.cold.txt"));
    ck_assert_str_eq(node_ask(&server, "DBSIZE").bytes, ":1500");
    server_stop(&server);
}
END_TEST

START_TEST(only_save_rules_other_than_the_default_apply) {
    struct server server = server_start(WITH_COLD, NULL);
    for (int round = 0; round < 2; round++) {
        server_expect_log(&server, "The default save rules do not apply");
        redisContext *client = server_connect(&server);
        if (round == 1) {
            freeReplyObject(redisCommand(client, "CONFIG SET save %s", "3600 1"));
        }
        EXPECT(client, "+OK", "SET key value");
        redisFree(client);
        kill(server.pid, SIGTERM);
        ck_assert_int_eq(waitpid(server.pid, NULL, 0), server.pid);
        ck_assert(server_has(&server, "dump.rdb") == (round == 1));
        server_restart(&server, WITH_COLD, NULL);
    }
    server_stop(&server);
}
END_TEST

START_TEST(a_shutdown_still_saves_while_the_log_is_being_switched_on) {
    struct server server = server_start("--appendonly no --rdb-key-save-delay 300000", NULL);
    redisContext *client = server_connect(&server);
    EXPECT(client, "+OK", "SET key value");
    EXPECT(client, "+OK", "CONFIG SET appendonly yes cold-size-max 1gb");
    redisFree(client);
    kill(server.pid, SIGTERM);
    ck_assert_int_eq(waitpid(server.pid, NULL, 0), server.pid);
    server_restart(&server, WITH_COLD, NULL);
    ck_assert_str_eq(node_ask(&server, "GET key").bytes, "value");
    server_stop(&server);
}
END_TEST

START_TEST(a_full_share_is_named_once_in_the_log_and_by_the_doctor) {
    struct server server = server_start(WITH_LOG, "--cold-size-max 9mb", NULL);
    redisContext *client = server_connect(&server);
    ck_assert_int_lt(cold_try_fill(client, too_many), too_many.count);
    server_expect_log(&server, "Raise cold-size-max");
    EXPECT_PART(client, "tarn_cold_status:share_full", "INFO cold");
    EXPECT_PART(client, "Raise cold-size-max", "MEMORY DOCTOR");
    ck_assert_int_eq(info(client, "tarn_cold_share_bytes"), 6 * MIB);
    ck_assert_int_gt(info(client, "tarn_cold_spills"), 0);
    EXPECT(client, "+OK", "CONFIG RESETSTAT");
    ck_assert_int_eq(info(client, "tarn_cold_spills"), 0);
    ck_assert_int_gt(info(client, "tarn_cold_keys"), 0);
    server_sleep_ms(300);
    ck_assert_uint_eq(server_log_count(&server, POLICY_APPLIES), 1);
    EXPECT(client, "+OK", "CONFIG SET cold-size-max 1gb");
    ck_assert_ptr_null(strstr(client_ask(client, "MEMORY DOCTOR").bytes, "Tiered storage"));
    redisFree(client);
    server_stop(&server);
}
END_TEST

START_TEST(values_that_have_to_stay_are_named_when_they_fill_the_memory) {
    struct server server = server_start(WITH_COLD, NULL);
    redisContext *client = server_connect(&server);
    EXPECT_PART(client, "tarn_cold_status:ok", "INFO cold");
    while (client_ask_with(client, "XADD stream * field", 8192).bytes[0] != '-') {
    }
    server_expect_log(&server, "cannot be moved to tiered storage. Raise maxmemory");
    node_expect_soon(&server, "tarn_cold_status:memory_full", "INFO cold");
    redisFree(client);
    server_stop(&server);
}
END_TEST

/* The snapshot's size counts the cold values, so the next snapshot waits for as much log. */
START_TEST(cold_files_leave_room_for_the_log_and_two_snapshots) {
    struct server server;
    struct disk_place place;
    if (!server_start_on(&server, &place, WITH_COLD " --rdbcompression no")) {
        return;
    }
    server_expect_log(&server, "Ready to accept connections");
    redisContext *client = server_connect(&server);
    struct cold_keys keys = too_many;
    keys.count = cold_try_fill(client, keys);
    server_expect_log(&server, "The disk that holds cold-dir is full");
    ck_assert_int_gt(info(client, "tarn_cold_bytes"), 4 * MIB);
    ck_assert_int_lt(info(client, "tarn_cold_file_bytes"), DISK_BYTES / 4);
    for (int i = 0; i < 2; i++) {
        expect_soon(client, "+Background append only file rewriting started", "BGREWRITEAOF");
        expect_info(client, "aof_rewrite_in_progress", 0);
        EXPECT_PART(client, "aof_last_bgrewrite_status:ok", "INFO persistence");
    }
    ck_assert_int_ge(info(client, "aof_base_size"), keys.count * (long long)keys.value_bytes);
    ck_assert_int_eq(info(client, "tarn_log_is_at_max"), 0);
    redisFree(client);
    place_remove(&place, &server);
}
END_TEST

START_TEST(cold_files_do_not_overfill_a_disk_of_their_own) {
    struct server server = server_start(WITH_LOG, NULL);
    struct disk_place place;
    if (!place_make(&place, &server, false)) {
        server_stop(&server);
        return;
    }
    place_size(&place, MS_REMOUNT, 16 * MIB);
    server_kill(&server);
    server_restart(&server, WITH_COLD, "--cold-dir data", NULL);
    redisContext *client = server_connect(&server);
    ck_assert_int_lt(cold_try_fill(client, too_many), too_many.count);
    ck_assert_int_gt(info(client, "tarn_cold_bytes"), 8 * MIB);
    ck_assert_int_eq(info(client, "tarn_cold_write_errors"), 0);
    node_expect_soon(&server, "tarn_cold_status:disk_full", "INFO cold");
    place_size(&place, MS_REMOUNT, DISK_BYTES);
    node_expect_soon(&server, "tarn_cold_status:ok", "INFO cold");
    redisFree(client);
    place_remove(&place, &server);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        a_start_and_its_check_refuse_the_same_options,
        the_log_stays_on_until_the_last_value_has_left_the_disk,
        a_reload_sets_the_folder_until_it_is_in_use,
        a_start_without_the_option_removes_only_abandoned_cold_files,
        only_save_rules_other_than_the_default_apply,
        a_shutdown_still_saves_while_the_log_is_being_switched_on,
        a_full_share_is_named_once_in_the_log_and_by_the_doctor,
        values_that_have_to_stay_are_named_when_they_fill_the_memory,
        cold_files_leave_room_for_the_log_and_two_snapshots,
        cold_files_do_not_overfill_a_disk_of_their_own,
    };
    return unit_run(unit_suite("cold_ops", tests, UNIT_COUNT(tests)));
}
