/* What clients see of persistence: INFO, CONFIG SET of the log's options, SAVE and its like. */
#include "tests/integration/server.h"

#include <limits.h>
#include <sys/stat.h>

static void expect_field(redisContext *client, const char *field) {
    char line[128];
    snprintf(line, sizeof(line), "\r\n%s\r\n", field);
    EXPECT_PART(client, line, "INFO persistence");
}

static void wait_for_field(redisContext *client, const char *field) {
    char line[128];
    snprintf(line, sizeof(line), "\r\n%s\r\n", field);
    eventually_part(client_ask(client, "INFO persistence").bytes, line);
}

START_TEST(a_log_that_is_switched_on_keeps_what_was_there_and_what_comes) {
    struct server server = server_start(server_worker_options[_i], "--appendonly no --save", NULL);
    redisContext *client = server_connect(&server);
    EXPECT(client, "+OK", "SET before 1");
    expect_field(client, "aof_enabled:0");
    EXPECT(client, "+OK", "CONFIG SET appendonly yes");
    wait_for_field(client, "aof_rewrites:1");
    expect_field(client, "aof_enabled:1");
    EXPECT(client, "+OK", "SET behind 2");
    expect_field(client, "tarn_log_appends:1");
    redisFree(client);
    server_kill(&server);
    server_restart(&server, server_worker_options[_i], NULL);
    client = server_connect(&server);
    EXPECT(client, "[1 2]", "MGET before behind");
    redisFree(client);
    server_stop(&server);
}
END_TEST

START_TEST(a_log_that_is_switched_off_is_put_away) {
    struct server server = server_start(server_worker_options[_i], NULL);
    redisContext *client = server_connect(&server);
    EXPECT(client, "+OK", "SET key 1");
    EXPECT(client, "+OK", "CONFIG SET appendonly no");
    eventually(!server_has(&server, "log"));
    wait_for_field(client, "aof_rewrites:1"); /* The snapshot that has what the log held. */
    expect_field(client, "rdb_changes_since_last_save:1"); /* It made no RDB file. */
    expect_field(client, "aof_enabled:0");
    EXPECT(client, "1", "GET key");
    EXPECT(client, "+OK", "SET key 2");
    ck_assert(server_has(&server, "log.old"));
    redisFree(client);
    server_stop(&server);
}
END_TEST

START_TEST(a_startup_without_the_former_wal_warns_once) {
    static const char warning[] = "has no append-only log (WAL)";
    struct server server = server_start(server_worker_options[_i], NULL);
    redisContext *client = server_connect(&server);
    ck_assert_uint_eq(server_log_count(&server, warning), 0);
    EXPECT(client, "+OK", "SET saved 1");
    EXPECT(client, "+OK", "SAVE");
    EXPECT(client, "+OK", "SET later 2");
    redisFree(client);
    server_kill(&server);
    char source[PATH_MAX];
    char target[PATH_MAX];
    snprintf(source, sizeof(source), "%s/log", server.folder);
    snprintf(target, sizeof(target), "%s/log.old", server.folder);
    ck_assert_int_eq(rename(source, target), 0);
    server_restart(&server, server_worker_options[_i], NULL);
    server_expect_log(&server, "Any writes after the snapshot are missing");
    client = server_connect(&server);
    EXPECT(client, ":1", "EXISTS saved later");
    redisFree(client);
    server_kill(&server);
    server_restart(&server, server_worker_options[_i], NULL);
    ck_assert_uint_eq(server_log_count(&server, warning), 0);
    server_stop(&server);
}
END_TEST

/* What the log holds would be in no snapshot: it stays until one is taken. */
START_TEST(a_log_that_cannot_be_switched_off_stays_and_goes_later) {
    struct server server = server_start(server_worker_options[_i], "--save", NULL);
    redisContext *client = server_connect(&server);
    char path[128];
    snprintf(path, sizeof(path), "%s/dump.snapshot", server.folder);
    EXPECT(client, "+OK", "SET key 1");
    ck_assert_int_eq(mkdir(path, 0700), 0);
    EXPECT(client, "+OK", "CONFIG SET appendonly no");
    server_sleep_ms(300);
    ck_assert(server_has(&server, "log"));
    ck_assert_int_eq(rmdir(path), 0);
    eventually(!server_has(&server, "log"));
    redisFree(client);
    server_kill(&server);
    server_restart(&server, server_worker_options[_i], "--appendonly no --save", NULL);
    client = server_connect(&server);
    EXPECT(client, "1", "GET key");
    redisFree(client);
    server_stop(&server);
}
END_TEST

/* With always, each write waits for its sync; with no, none is done. */
START_TEST(appendfsync_changes_how_the_log_syncs_from_then_on) {
    struct server server = server_start("--appendfsync no", NULL);
    redisContext *client = server_connect(&server);
    EXPECT(client, "+OK", "SET key 1");
    expect_field(client, "tarn_log_syncs:0");
    EXPECT(client, "+OK", "CONFIG SET appendfsync always");
    EXPECT(client, "+OK", "SET key 2");
    expect_field(client, "tarn_log_unsynced_bytes:0");
    EXPECT(client, "+OK", "CONFIG SET appendfsync no");
    EXPECT(client, "+OK", "SET key 3");
    struct reply_text text = client_ask(client, "INFO persistence");
    ck_assert_ptr_null(strstr(text.bytes, "tarn_log_unsynced_bytes:0"));
    redisFree(client);
    server_stop(&server);
}
END_TEST

START_TEST(changes_are_counted_since_the_last_save) {
    struct server server = server_start(server_worker_options[_i], "--save", NULL);
    redisContext *client = server_connect(&server);
    EXPECT(client, "+OK", "SET a 1");
    EXPECT(client, "+OK", "SET b 1 PX 1");
    EXPECT(client, ":2", "HSET h f 1 g 2");
    server_sleep_ms(5);
    EXPECT(client, "nil", "GET b");
    struct reply_text text = client_ask(client, "INFO persistence");
    const char *found = strstr(text.bytes, "rdb_changes_since_last_save:");
    ck_assert_ptr_nonnull(found);
    /* The expiry counts too, once it took place. */
    ck_assert_int_ge(strtol(found + strlen("rdb_changes_since_last_save:"), NULL, 10), 4);
    EXPECT(client, "+OK", "SAVE");
    expect_field(client, "rdb_changes_since_last_save:0");
    expect_field(client, "rdb_saves:1");
    expect_field(client, "aof_rewrites:0");
    expect_field(client, "rdb_last_bgsave_status:ok");
    EXPECT(client, "+OK", "SET a 2");
    expect_field(client, "rdb_changes_since_last_save:1");
    EXPECT(client, "+Background append only file rewriting started", "BGREWRITEAOF");
    wait_for_field(client, "aof_rewrites:1");
    expect_field(client, "rdb_saves:1");
    redisFree(client);
    server_kill(&server);
    server_restart(&server, server_worker_options[_i], NULL);
    client = server_connect(&server);
    expect_field(client, "rdb_last_load_keys_loaded:2");
    redisFree(client);
    server_stop(&server);
}
END_TEST

/* As redis-server 7.0.15 counts them. */
START_TEST(a_flush_changes_as_many_keys_as_there_were_and_a_renamed_key_is_one) {
    struct server server = server_start(server_worker_options[_i], "--save", NULL);
    redisContext *client = server_connect(&server);
    EXPECT(client, "+OK", "MSET a 1 b 2 c 3");
    EXPECT(client, ":3", "HSET h f 1 g 2 i 3");
    expect_field(client, "rdb_changes_since_last_save:6");
    EXPECT(client, "+OK", "RENAME a d");
    EXPECT(client, ":1", "RENAMENX h {d}h");
    EXPECT(client, ":1", "COPY {d}h h");
    expect_field(client, "rdb_changes_since_last_save:9");
    EXPECT(client, "+OK", "FLUSHDB");
    expect_field(client, "rdb_changes_since_last_save:14");
    EXPECT(client, "+OK", "FLUSHALL");
    expect_field(client, "rdb_changes_since_last_save:14");
    expect_field(client, "tarn_log_writes_held:0");
    redisFree(client);
    server_stop(&server);
}
END_TEST

/* A folder stands where the file would be renamed to. */
START_TEST(a_save_that_fails_is_told_and_refuses_writes_until_one_succeeds) {
    struct server server = server_start("--save 3600 1000", NULL);
    redisContext *client = server_connect(&server);
    char path[128];
    snprintf(path, sizeof(path), "%s/dump.snapshot", server.folder);
    ck_assert_int_eq(mkdir(path, 0700), 0);
    EXPECT(client, "+OK", "SET key 1");
    EXPECT(client, "-ERR", "SAVE");
    expect_field(client, "rdb_last_bgsave_status:err");
    eventually(strncmp(client_ask(client, "SET key 2").bytes, "-MISCONF Redis", 14) == 0);
    EXPECT(client, ":1", "EXISTS key");
    ck_assert_int_eq(rmdir(path), 0);
    expect_soon(client, "+OK", "SAVE"); /* The server tries again by itself, too. */
    expect_field(client, "rdb_last_bgsave_status:ok");
    eventually_text(client_ask(client, "SET key 2").bytes, TEXT_EQUALS, "+OK");
    redisFree(client);
    server_stop(&server);
}
END_TEST

/* A copy lets nothing of the log go, so it does not end its growth; what the growth asks for does,
 * whatever copies are called. */
START_TEST(a_copy_of_the_data_does_not_end_the_growth_of_the_log) {
    struct server server = server_start(server_worker_options[_i],
                                        "--auto-aof-rewrite-min-size 1mb --save "
                                        "--enable-protected-configs yes",
                                        NULL);
    redisContext *client = server_connect(&server);
    ck_assert_str_eq(client_ask_with(client, "SET key", 900000).bytes, "+OK");
    EXPECT(client, "+OK", "CONFIG SET dbfilename copy.rdb");
    EXPECT(client, "+Background saving started", "BGSAVE");
    wait_for_field(client, "rdb_saves:1");
    expect_field(client, "aof_rewrites:0");
    ck_assert_str_eq(client_ask_with(client, "SET key", 200000).bytes, "+OK");
    wait_for_field(client, "aof_rewrites:1");
    wait_for_field(client, "aof_rewrite_in_progress:0");
    char path[128];
    snprintf(path, sizeof(path), "%s/dump.snapshot", server.folder);
    ck_assert_int_eq(access(path, F_OK), 0);
    static const char *const copies[] = {"copy.snapshot", "copy.rdb", "copy.rdb.id"};
    for (size_t i = 0; i < UNIT_COUNT(copies); i++) {
        snprintf(path, sizeof(path), "%s/%s", server.folder, copies[i]);
        ck_assert_int_eq(unlink(path), 0);
    }
    redisFree(client);
    server_stop(&server);
}
END_TEST

START_TEST(the_log_advises_rarer_saves_once) {
    struct server server = server_start(server_worker_options[_i], "--rdbcompression no", NULL);
    redisContext *client = server_connect(&server);
    ck_assert_str_eq(client_ask_with(client, "SET large", 5000000).bytes, "+OK");
    EXPECT(client, "+OK", "SAVE");
    freeReplyObject(redisCommand(client, "CONFIG SET save %s", "1 1"));
    EXPECT(client, ":1", "INCR small");
    wait_for_field(client, "rdb_saves:2");
    EXPECT(client, ":2", "INCR small");
    wait_for_field(client, "rdb_saves:3");
    server_expect_log(&server, "with 'save 3600 1'");
    char *log = server_log(&server);
    ck_assert_ptr_null(strstr(strstr(log, "save 3600 1") + 1, "save 3600 1"));
    free(log);
    redisFree(client);
    server_stop(&server);
}
END_TEST

/* A data set that needs several chunks, with all that values may be. */
static void fill(redisContext *client) {
    EXPECT(client, "+OK", "DEBUG POPULATE 5000 key 300");
    EXPECT(client, ":5", "APPEND raw 12345");
    EXPECT(client, "+OK", "SET number 12345 PX 10000000");
    EXPECT(client, ":3", "HSET small a 1 b 2 c 3");
    ck_assert_str_eq(client_ask_with(client, "HSET wide field", 5000).bytes, ":1");
    ck_assert_str_eq(client_ask_with(client, "SET large", 300000).bytes, "+OK");
    for (int i = 0; i < 1000; i++) {
        char command[64];
        snprintf(command, sizeof(command), "HSET wide field%d %d", i, i);
        EXPECT(client, ":1", command);
    }
    EXPECT(client, "+OK", "SELECT 5");
    EXPECT(client, "+OK", "SET elsewhere 1");
    EXPECT(client, "+OK", "SELECT 0");
}

#define DEBUG_OPTIONS "--enable-debug-command yes --databases 8"

START_TEST(a_reload_changes_nothing_and_neither_does_a_restart) {
    struct server server = server_start(server_worker_options[_i], DEBUG_OPTIONS, NULL);
    redisContext *client = server_connect(&server);
    fill(client);
    struct reply_text digest = client_ask(client, "DEBUG DIGEST");
    EXPECT(client, "+OK", "DEBUG RELOAD");
    EXPECT(client, digest.bytes, "DEBUG DIGEST");
    EXPECT(client, ":5005", "DBSIZE");
    EXPECT(client, "+OK", "DEBUG LOADAOF");
    EXPECT(client, digest.bytes, "DEBUG DIGEST");
    EXPECT(client, "+Background saving started", "BGSAVE");
    EXPECT(client, "+OK", "DEBUG RELOAD");
    EXPECT(client, digest.bytes, "DEBUG DIGEST");
    EXPECT(client, ":4", "HSET small d 4 e 5 f 6 g 7");
    wait_for_field(client, "rdb_saves:1");
    digest = client_ask(client, "DEBUG DIGEST");
    EXPECT(client, "+OK", "DEBUG LOADAOF");
    EXPECT(client, digest.bytes, "DEBUG DIGEST");
    redisFree(client);
    server_kill(&server);
    server_restart(&server, server_worker_options[_i], DEBUG_OPTIONS, NULL);
    client = server_connect(&server);
    EXPECT(client, digest.bytes, "DEBUG DIGEST");
    redisFree(client);
    server_stop(&server);
}
END_TEST

#define RELOAD_ROUNDS 5
#define RELOAD_WRITERS 6
#define RELOAD_WRITES 30

/* Keys of all workers, so that each transaction waits for the same stop as the reload. */
static void push_together(redisContext *client) {
    static const char *const commands[] = {"MULTI", "RPUSH a x", "RPUSH b x", "RPUSH c x", "EXEC"};
    for (int i = 0; i < RELOAD_WRITES; i++) {
        for (size_t j = 0; j < UNIT_COUNT(commands); j++) {
            redisAppendCommand(client, commands[j]);
        }
    }
    for (int is_sent = 0; !is_sent;) {
        ck_assert_int_eq(redisBufferWrite(client, &is_sent), REDIS_OK);
    }
}

/* Each write is in the image of the snapshot or behind it, and in what is loaded. */
START_TEST(a_reload_between_writes_and_in_the_middle_of_a_snapshot_has_each_write_once) {
    struct server server = server_start(server_worker_options[_i], DEBUG_OPTIONS, NULL);
    redisContext *client = server_connect(&server);
    redisContext *writers[RELOAD_WRITERS];
    EXPECT(client, "+OK", "DEBUG POPULATE 50000");
    EXPECT(client, "+OK", "SAVE");
    for (int round = 1; round <= RELOAD_ROUNDS; round++) {
        for (int i = 0; i < RELOAD_WRITERS; i++) {
            writers[i] = server_connect(&server);
            EXPECT(writers[i], "+PONG", "PING");
        }
        EXPECT(client, "+Background append only file rewriting started", "BGREWRITEAOF");
        for (int i = 0; i < RELOAD_WRITERS; i++) {
            push_together(writers[i]);
        }
        EXPECT(client, "+OK", "DEBUG RELOAD");
        for (int i = 0; i < RELOAD_WRITERS; i++) {
            for (int j = 0; j < RELOAD_WRITES * 5; j++) {
                client_read(writers[i]);
            }
            redisFree(writers[i]);
        }
        wait_for_field(client, "aof_rewrite_in_progress:0");
        redisFree(client);
        server_kill(&server);
        server_restart(&server, server_worker_options[_i], DEBUG_OPTIONS, NULL);
        client = server_connect(&server);
        char wanted[16];
        snprintf(wanted, sizeof(wanted), ":%d", round * RELOAD_WRITERS * RELOAD_WRITES);
        EXPECT(client, wanted, "LLEN a");
        EXPECT(client, wanted, "LLEN b");
        EXPECT(client, wanted, "LLEN c");
    }
    redisFree(client);
    server_stop(&server);
}
END_TEST

/* The log is where it was, whatever dir has become; and damage is found before anything goes. */
START_TEST(a_reload_of_the_log_checks_it_before_the_data_goes) {
    struct server server = server_start(server_worker_options[_i],
                                        DEBUG_OPTIONS " --enable-protected-configs yes", NULL);
    redisContext *client = server_connect(&server);
    fill(client);
    EXPECT(client, "+OK", "SAVE");
    EXPECT(client, "+OK", "SET behind 1");
    struct reply_text digest = client_ask(client, "DEBUG DIGEST");
    EXPECT(client, "+OK", "CONFIG SET dir /tmp");
    EXPECT(client, "+OK", "DEBUG LOADAOF");
    EXPECT(client, digest.bytes, "DEBUG DIGEST");
    char path[128];
    snprintf(path, sizeof(path), "%s/dump.snapshot", server.folder);
    FILE *file = fopen(path, "r+");
    ck_assert_ptr_nonnull(file);
    ck_assert_int_eq(fseek(file, 20000, SEEK_SET), 0);
    ck_assert_uint_eq(fwrite("damaged", 7, 1, file), 1);
    ck_assert_int_eq(fclose(file), 0);
    EXPECT(client, "-ERR Error trying to load the append-only log, check server logs.",
           "DEBUG LOADAOF");
    EXPECT(client, digest.bytes, "DEBUG DIGEST");
    redisFree(client);
    server_kill(&server);
    server_remove_folder(server.folder);
}
END_TEST

START_TEST(a_reload_of_the_last_snapshot_is_what_a_restart_finds) {
    struct server server = server_start(server_worker_options[_i], DEBUG_OPTIONS, NULL);
    redisContext *client = server_connect(&server);
    EXPECT(client, "+OK", "SET key saved");
    EXPECT(client, "+OK", "SAVE");
    EXPECT(client, "+OK", "SET key lost");
    EXPECT(client, ":1", "HSET lost f v");
    EXPECT(client, "+OK", "DEBUG RELOAD NOSAVE");
    EXPECT(client, "saved", "GET key");
    EXPECT(client, ":0", "EXISTS lost");
    EXPECT(client, "-ERR Error trying to load the RDB dump, check server logs.",
           "DEBUG RELOAD NOSAVE NOFLUSH");
    EXPECT(client, "+OK", "SET mine 1");
    EXPECT(client, "+OK", "DEBUG RELOAD NOSAVE NOFLUSH MERGE");
    EXPECT(client, "[saved 1]", "MGET key mine");
    EXPECT(client, ":1", "HSET lost g w");
    redisFree(client);
    server_kill(&server);
    server_restart(&server, server_worker_options[_i], DEBUG_OPTIONS, NULL);
    client = server_connect(&server);
    EXPECT(client, "[saved 1]", "MGET key mine");
    EXPECT(client, "[g w]", "HGETALL lost");
    redisFree(client);
    server_stop(&server);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        a_log_that_is_switched_on_keeps_what_was_there_and_what_comes,
        a_log_that_is_switched_off_is_put_away,
        a_startup_without_the_former_wal_warns_once,
        a_log_that_cannot_be_switched_off_stays_and_goes_later,
        appendfsync_changes_how_the_log_syncs_from_then_on,
        changes_are_counted_since_the_last_save,
        a_flush_changes_as_many_keys_as_there_were_and_a_renamed_key_is_one,
        a_save_that_fails_is_told_and_refuses_writes_until_one_succeeds,
        a_copy_of_the_data_does_not_end_the_growth_of_the_log,
        the_log_advises_rarer_saves_once,
        a_reload_changes_nothing_and_neither_does_a_restart,
        a_reload_between_writes_and_in_the_middle_of_a_snapshot_has_each_write_once,
        a_reload_of_the_log_checks_it_before_the_data_goes,
        a_reload_of_the_last_snapshot_is_what_a_restart_finds,
    };
    return unit_run(server_suite("persistence", tests, UNIT_COUNT(tests)));
}
