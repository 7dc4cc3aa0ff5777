/* The undo window keeps earlier snapshots and their log, and gives way before anything else. */
#include "tests/integration/small_disk.h"

#include "tests/integration/replicas.h"

#define SMALL "--save \"\" --rdbcompression no --log-segment-size 256kb"
#define VALUE_BYTES ((size_t)100000)
#define MIB (1LL << 20)

static long long now_ms(redisContext *client) {
    return info(client, "server_time_usec") / 1000;
}

static long long earliest_ms(redisContext *client) {
    return info(client, "tarn_undo_earliest_ms");
}

static void overwrite(redisContext *client, int times) {
    for (int i = 0; i < times; i++) {
        ck_assert_str_eq(client_ask_with(client, "SET key", VALUE_BYTES).bytes, "+OK");
    }
}

/* Each snapshot is smaller than the log before it, so the window keeps all. */
static void write_and_save(redisContext *client, int rounds) {
    for (int i = 0; i < rounds; i++) {
        overwrite(client, 10);
        EXPECT(client, "+OK", "SAVE");
    }
}

static size_t kept_files(const struct server *server) {
    char pattern[UNIT_FOLDER_BYTES + 32];
    snprintf(pattern, sizeof(pattern), "%s/undo/*.snapshot", server->folder);
    glob_t found;
    size_t count = glob(pattern, 0, NULL, &found) == 0 ? found.gl_pathc : 0;
    globfree(&found);
    return count;
}

static void shell(const struct server *server, const char *words) {
    char command[512];
    snprintf(command, sizeof(command), "cd %s && %s", server->folder, words);
    ck_assert_int_eq(system(command), 0); // NOLINT
}

static redisContext *restart(struct server *server, redisContext *client, const char *meanwhile) {
    redisFree(client);
    server_kill(server);
    shell(server, meanwhile);
    server_restart(server, SMALL, NULL);
    return server_connect(server);
}

static void stop(struct server *server, redisContext *client) {
    redisFree(client);
    server_stop(server);
}

START_TEST(the_window_outlives_a_kill_and_ends_on_an_idle_node) {
    struct server server = server_start(SMALL, NULL);
    redisContext *client = server_connect(&server);
    ck_assert_int_eq(info(client, "tarn_undo_window_seconds"), 3600);
    overwrite(client, 1);
    long long written_ms = now_ms(client);
    write_and_save(client, 3);
    ck_assert_int_eq(info(client, "tarn_undo_snapshots"), 2);
    ck_assert_int_gt(info(client, "tarn_undo_disk_bytes"), 2 * MIB);
    client = restart(&server, client, "true");
    write_and_save(client, 1);
    ck_assert_uint_eq(kept_files(&server), 3);
    ck_assert_int_eq(info(client, "tarn_log_start"), 0);
    ck_assert(earliest_ms(client) > 0 && earliest_ms(client) <= written_ms);
    EXPECT(client, "+OK", "CONFIG SET undo-window 1s");
    expect_info(client, "tarn_undo_disk_bytes", 0);
    ck_assert_uint_eq(kept_files(&server), 0);
    ck_assert_int_gt(info(client, "tarn_log_start"), 3 * MIB);
    ck_assert_int_gt(earliest_ms(client), written_ms);
    stop(&server, client);
}
END_TEST

START_TEST(the_option_is_a_duration) {
    static const char *const refused[] = {"-1", "h", "1.5h", "1w", "1ms", "99999999999999999d"};
    struct server server = server_start(SMALL, "--undo-window 2d", NULL);
    redisContext *client = server_connect(&server);
    EXPECT(client, "[undo-window 172800]", "CONFIG GET undo-window");
    EXPECT(client, "+OK", "CONFIG SET undo-window 30M");
    for (size_t i = 0; i < UNIT_COUNT(refused); i++) {
        char command[64];
        snprintf(command, sizeof(command), "CONFIG SET undo-window %s", refused[i]);
        EXPECT_PART(client, "must be a duration such as", command);
    }
    EXPECT(client, "[undo-window 1800]", "CONFIG GET undo-window");
    EXPECT(client, "+OK", "CONFIG SET undo-window 0");
    write_and_save(client, 2);
    ck_assert(!server_has(&server, "undo"));
    ck_assert_int_gt(info(client, "tarn_log_start"), MIB);
    stop(&server, client);
}
END_TEST

START_TEST(each_limit_makes_the_window_shorter_and_the_log_says_so_once) {
    static const char *const limits[][2] = {
        {"--undo-window-size 3mb", "shortened: undo-window-size has been reached"},
        {"--log-size-max 8mb", "shortened: half of log-size-max is in use"},
    };
    for (size_t i = 0; i < UNIT_COUNT(limits); i++) {
        struct server server = server_start(SMALL, limits[i][0], NULL);
        redisContext *client = server_connect(&server);
        write_and_save(client, 8);
        ck_assert_int_le(info(client, "tarn_undo_disk_bytes"), (3 + (long long)i) * MIB);
        ck_assert_int_gt(info(client, "tarn_undo_snapshots"), 0);
        ck_assert_int_gt(info(client, "tarn_log_start"), 3 * MIB);
        ck_assert_int_eq(info(client, "aof_rewrites"), 0);
        server_expect_log(&server, limits[i][1]);
        char *log = server_log(&server);
        ck_assert_ptr_null(strstr(strstr(log, "was shortened") + 1, "was shortened"));
        free(log);
        stop(&server, client);
    }
}
END_TEST

START_TEST(no_moment_before_a_time_without_log_is_offered) {
    struct server server = server_start(SMALL, NULL);
    redisContext *client = server_connect(&server);
    write_and_save(client, 2);
    shell(&server, "echo mine > undo/letter");
    EXPECT(client, "+OK", "CONFIG SET appendonly no");
    expect_info(client, "tarn_undo_earliest_ms", -1);
    ck_assert_uint_eq(kept_files(&server), 0);
    ck_assert(server_has(&server, "undo/letter"));
    EXPECT(client, "+OK", "SET unlogged value");
    long long changed_ms = now_ms(client);
    EXPECT(client, "+OK", "CONFIG SET appendonly yes");
    write_and_save(client, 1);
    ck_assert_int_ge(earliest_ms(client), changed_ms);
    stop(&server, client);
}
END_TEST

START_TEST(no_moment_before_a_restore_is_offered) {
    static const char *const restores[] = {"rm -r log", "rm -r log dump.snapshot"};
    struct server server = server_start(SMALL, NULL);
    redisContext *client = server_connect(&server);
    for (size_t i = 0; i < UNIT_COUNT(restores); i++) {
        write_and_save(client, 2);
        EXPECT(client, "+OK", "SET lost value");
        long long lost_ms = now_ms(client);
        client = restart(&server, client, restores[i]);
        EXPECT(client, "[key]", "KEYS *");
        ck_assert_int_ge(earliest_ms(client), lost_ms);
        ck_assert_uint_eq(kept_files(&server), 0);
    }
    stop(&server, client);
}
END_TEST

/* The primary's log begins at 0, as that of the replica did. */
START_TEST(a_replica_that_was_copied_anew_reaches_back_to_its_copy) {
    struct server primary = server_start(SMALL, NULL);
    struct server server = server_start(SMALL, NULL);
    redisContext *client = server_connect(&server);
    write_and_save(client, 2);
    long long own_ms = now_ms(client);
    follow(client, primary.port);
    wait_for_link(client, true);
    expect_info(client, "aof_rewrites", 1);
    ck_assert_int_ge(earliest_ms(client), own_ms);
    ck_assert_uint_eq(kept_files(&server), 0);
    stop(&server, client);
    server_stop(&primary);
}
END_TEST

static void refill_window(const struct server *server, redisContext *client) {
    shell(server, "rm -f data/others");
    overwrite(client, 100);
    EXPECT(client, "+OK", "SAVE");
    ck_assert_int_gt(info(client, "tarn_undo_disk_bytes"), 0);
    /* The server looks at the free room now, and then once a second. The next write comes first. */
    server_sleep_ms(150);
}

/* The server stands still meanwhile, or others would take the window's room, too. */
static void fill_at_once(const struct server *server, const struct disk_place *place) {
    server_pause(server);
    fill_disk(place, "others");
    server_resume(server);
}

static bool writes_rdb_file(const struct disk_place *place) {
    char pattern[sizeof(place->path) + 32];
    snprintf(pattern, sizeof(pattern), "%s/temp-*.rdb", place->path);
    glob_t found;
    bool answer = glob(pattern, 0, NULL, &found) == 0;
    globfree(&found);
    return answer;
}

/* First the log lacks room, then a snapshot, then an RDB file. */
START_TEST(on_a_disk_that_others_fill_no_write_and_no_save_fails) {
    struct server server;
    struct disk_place place;
    if (!server_start_on(&server, &place, SMALL " --undo-window-size 0")) {
        return;
    }
    redisContext *client = server_connect(&server);
    refill_window(&server, client);
    fill_at_once(&server, &place);
    overwrite(client, 10);
    refill_window(&server, client);
    fill_at_once(&server, &place);
    EXPECT(client, "+OK", "SAVE");
    refill_window(&server, client);
    EXPECT(client, "+OK", "CONFIG SET rdb-key-save-delay 100000");
    EXPECT(client, "+Background saving started", "BGSAVE");
    for (struct patience patience = PATIENCE_WITH(.interval_ms = 1);
         !writes_rdb_file(&place) && info(client, "rdb_bgsave_in_progress") == 1;) {
        patience_wait(&patience, "the save neither writes an RDB file nor ends");
    }
    fill_at_once(&server, &place);
    expect_info(client, "rdb_bgsave_in_progress", 0);
    char *log = server_log(&server);
    ck_assert_msg(strstr(log, "refused") == NULL && strstr(log, "error") == NULL, "%s", log);
    free(log);
    redisFree(client);
    place_remove(&place, &server);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        the_window_outlives_a_kill_and_ends_on_an_idle_node,
        the_option_is_a_duration,
        each_limit_makes_the_window_shorter_and_the_log_says_so_once,
        no_moment_before_a_time_without_log_is_offered,
        no_moment_before_a_restore_is_offered,
        a_replica_that_was_copied_anew_reaches_back_to_its_copy,
        on_a_disk_that_others_fill_no_write_and_no_save_fails,
    };
    return unit_run(unit_suite("undo_window", tests, UNIT_COUNT(tests)));
}
