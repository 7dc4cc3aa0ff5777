/* The append only file of a real redis-server, imported: the same data as its RDB file. */
#include "core/execute/import.h"

#include "core/commands/families.h"

#include "tests/integration/collections.h"
#include "tests/integration/redis.h"
#include "tests/unit/core/commands/call_harness.h"

static const struct command *const families[] = {DATA_COMMAND_FAMILIES, NULL};

#define NO_EXPIRY "4000000000000"

static void run_lines(const struct redis *redis, const char *const *lines, size_t count) {
    for (size_t i = 0; i < count; i++) {
        redisReply *reply = redisCommand(redis->client, lines[i]);
        ck_assert_ptr_nonnull(reply);
        ck_assert_msg(reply->type != REDIS_REPLY_ERROR, "%s answers %s", lines[i], reply->str);
        freeReplyObject(reply);
    }
}

/* Everything that a redis-server rewrites on its way into the file is here. */
static void fill(const struct redis *redis) {
    static const char *const before[] = {
        "SET a 1",
        "SET expires v EX 100000",
        "SETEX other 100000 v",
        "HSET h f v g 12",
        "SET gone v PX 1",
        "SETRANGE range 100000 x",
        "SADD popped 1 2 3 4 5 6 7 8",
        "SELECT 3",
        "SET c 3",
        "SELECT 0",
    };
    static const char *const after[] = {
        "INCRBYFLOAT float 1.5",
        "HINCRBYFLOAT h x 0.25",
        ("GETEX a PXAT " NO_EXPIRY),
        "MULTI",
        "SET b 2",
        "SELECT 3",
        "INCR c",
        "SELECT 0",
        "HDEL h f",
        "RPUSH jobs 3 1 2",
        "BLMOVE jobs done LEFT LEFT 0",
        "EXEC",
        "BLPOP jobs 1",
        "BRPOPLPUSH jobs {t}list 1",
        "LMPOP 2 jobs {t}long-list RIGHT COUNT 20",
        "LTRIM {t}long-list 5 -5",
        "LSET {t}long-list 100 other",
        "LREM {t}long-list 3 middle",
        "SORT {t}many-integers LIMIT 0 100 STORE sorted",
        "SPOP popped",
        "SPOP popped 3",
        "SPOP {t}integers 100",
        "SMOVE {t}large-set {t}set member:7",
        "SDIFFSTORE rest {t}large-set {t}many-integers",
        "ZADD {t}scores XX GT INCR 1.5 one",
        "BZPOPMIN {t}scores 1",
        "ZMPOP 1 {t}many-scores MAX COUNT 20",
        "ZREMRANGEBYSCORE {t}many-scores 10 (20",
        "ZRANGESTORE part {t}many-scores 0 200 REV",
        "ZUNIONSTORE union 2 {t}scores {t}set WEIGHTS 2 0.5",
        "SETBIT bits 777 1",
        "PFADD counted a b c d e f g h i j k l m n o p",
        "PFCOUNT counted",
        "APPEND s a-text-so-long-that-it-is-raw-for-whoever-reads-it",
        "RENAME s renamed",
        "COPY renamed copy",
        "MOVE copy 3",
        "GETDEL other",
        "EXPIRE b 100000",
        "PERSIST expires",
        "SET tmp 1",
        "UNLINK tmp",
        /* The file does not tell when a consumer was last seen. */
        "XGROUP DESTROY {t}stream g",
        "XGROUP DESTROY {t}long-stream g",
        "SELECT 5",
        "SET d 5",
        "SWAPDB 5 6",
        "SET e 5",
        "FLUSHDB",
        "SELECT 0",
    };
    run_lines(redis, before, UNIT_COUNT(before));
    collections_fill(redis->client);
    redis_expect(redis, "Background append only file rewriting started", "BGREWRITEAOF");
    for (struct patience patience = PATIENCE;;) {
        redisReply *reply = redisCommand(redis->client, "INFO persistence");
        bool is_done = strstr(reply->str, "aof_rewrite_in_progress:0") != NULL &&
                       strstr(reply->str, "aof_rewrite_scheduled:0") != NULL;
        freeReplyObject(reply);
        if (is_done) {
            break;
        }
        patience_wait(&patience, "the rewrite does not end");
    }
    run_lines(redis, after, UNIT_COUNT(after));
}

struct imported {
    struct call_harness harness;
    struct import_result result;
};

static void import(struct imported *imported, const char *folder, const char *name) {
    struct command_table *commands = command_table_new(families, UNIT_COUNT(families) - 1);
    struct buffer report = BUFFER_EMPTY;
    struct disk disk;
    ck_assert_int_eq(disk_open(&disk, folder), 0);
    call_harness_open(&imported->harness, families, 3);
    imported->harness.options.hll_sparse_max_bytes = 3000; /* as redis-server */
    struct import_plan plan = {
        .environment = &imported->harness.environment,
        .commands = commands,
        .disk = &disk,
    };
    enum import_status status = strstr(name, ".rdb") != NULL
                                    ? import_rdb(&plan, name, &imported->result, &report)
                                    : import_aof(&plan, name, &imported->result, &report);
    ck_assert_msg(status == IMPORT_DONE, "%.*s", (int)report.length, report.bytes);
    ck_assert_uint_eq(imported->result.failed_commands, 0);
    disk_close(&disk);
    buffer_free(&report);
    command_table_free(commands);
}

/* The harness compares its keyspace with its twin: one of each import becomes the other's twin. */
static void expect_same(struct imported *one, struct imported *other) {
    struct keyspace *twin = one->harness.twin;
    one->harness.twin = other->harness.keyspace;
    const char *difference = call_harness_difference(&one->harness);
    one->harness.twin = twin;
    ck_assert_msg(difference == NULL, "%s", difference);
}

static void go_round(const char *preamble) {
    struct redis redis;
    redis_make_folder(&redis);
    redis_start(&redis, "--appendonly yes --appendfsync always --save 3600 1000", preamble, NULL);
    fill(&redis);
    redis_expect_number(&redis, 0, "EXISTS gone");
    redis_expect(&redis, "OK", "SAVE");
    redis_stop(&redis);
    char path[128];
    snprintf(path, sizeof(path), "%s/appendonlydir", redis.folder);
    struct imported from_rdb;
    struct imported from_aof;
    import(&from_rdb, redis.folder, "dump.rdb");
    import(&from_aof, path, "appendonly.aof.manifest");
    ck_assert_uint_gt(from_aof.result.commands, 10);
    ck_assert_uint_gt(call_harness_keys(&from_aof.harness), 8);
    expect_same(&from_rdb, &from_aof);
    call_harness_close(&from_rdb.harness);
    call_harness_close(&from_aof.harness);
    redis_remove_folder(&redis);
}

START_TEST(append_only_file_with_an_rdb_file_for_its_base_is_imported) {
    go_round("--aof-use-rdb-preamble yes");
}
END_TEST

START_TEST(append_only_file_of_commands_alone_is_imported) {
    go_round("--aof-use-rdb-preamble no --aof-timestamp-enabled yes");
}
END_TEST

#define IMPORTED_KEYS 200000
/* At each piece that is read: long enough to ask. */
#define SLOWLY "--key-load-delay 50000"
/* A server that loads has looked for signals by then. */
#define SIGNAL_PATIENCE_MS 150

/* Starts ours in the folder of a redis-server that has ended; does not wait. */
static struct server spawn_in(const struct redis *redis, const char *option, ...) {
    struct server server = {.port = server_free_port()};
    snprintf(server.folder, sizeof(server.folder), "%s", redis->folder);
    va_list more;
    va_start(more, option);
    server_spawn(&server, option, more);
    va_end(more);
    return server;
}

static redisContext *connect_early(const struct server *server) {
    return server_connect_soon(server);
}

/* Of INFO's reply; -1: without that field. */
static long long field_in(const redisReply *info, const char *name) {
    ck_assert_ptr_nonnull(info);
    const char *at = strstr(info->str, name);
    return at == NULL ? -1 : strtoll(at + strlen(name), NULL, 10);
}

static long long field_of(redisContext *client, const char *name) {
    redisReply *info = redisCommand(client, "INFO persistence");
    long long number = field_in(info, name);
    freeReplyObject(info);
    return number;
}

static void make_many(struct redis *redis, const char *how) {
    redis_make_folder(redis);
    redis_start(redis, "--save 3600 1000 --enable-debug-command yes", how, NULL);
    redis_expect(redis, "OK", "DEBUG SET-ACTIVE-EXPIRE 0");
    redis_expect(redis, "OK", "SET gone v PX 1");
    redis_expect(redis, "OK", "DEBUG POPULATE 200000 key 100");
}

/* As any loading: with progress, in steps between which clients are answered. */
START_TEST(clients_see_the_import_of_a_file_as_they_see_any_loading) {
    struct redis redis;
    make_many(&redis, "--appendonly no");
    redis_expect(&redis, "OK", "SAVE");
    redis_stop(&redis);
    struct server server =
        spawn_in(&redis, server_worker_options[_i], "--appendonly yes", SLOWLY, NULL);
    redisContext *client = connect_early(&server);
    long long answers = 0;
    long long done = 0;
    bool is_slow = true;
    while (field_of(client, "\nloading:") == 1) {
        redisReply *info = redisCommand(client, "INFO persistence");
        long long total = field_in(info, "\nloading_total_bytes:");
        long long loaded = field_in(info, "\nloading_loaded_bytes:");
        freeReplyObject(info);
        ck_assert_int_le(loaded, total);
        ck_assert(loaded >= done || loaded == -1);
        answers += loaded > 0 && loaded < total;
        done = loaded;
        if (is_slow && answers == 3) {
            is_slow = false;
            EXPECT(client, "+OK", "CONFIG SET key-load-delay 0");
        }
    }
    ck_assert_int_ge(answers, 3);
    ck_assert_int_eq(field_of(client, "\nrdb_last_load_keys_loaded:"), IMPORTED_KEYS);
    ck_assert_int_eq(field_of(client, "\nrdb_last_load_keys_expired:"), 1);
    EXPECT(client, ":200000", "DBSIZE");
    redisFree(client);
    server_kill(&server);
    redis_remove_folder(&redis);
}
END_TEST

/* A server in the middle of an import that takes long, and a client of it. */
static struct server import_slowly(struct redis *redis, const char *options,
                                   redisContext **client) {
    make_many(redis, "--appendonly no");
    redis_expect(redis, "OK", "SAVE");
    redis_stop(redis);
    struct server server = spawn_in(redis, options, "--appendonly yes", SLOWLY, NULL);
    *client = connect_early(&server);
    while (field_of(*client, "\nloading_loaded_bytes:") <= 0) {
        ck_assert_int_eq(field_of(*client, "\nloading:"), 1);
    }
    return server;
}

START_TEST(server_that_is_asked_to_end_does_not_wait_for_an_import) {
    struct redis redis;
    redisContext *client;
    struct server server = import_slowly(&redis, server_worker_options[_i], &client);
    redisFree(client);
    kill(server.pid, SIGTERM);
    int status = 0;
    ck_assert_int_eq(waitpid(server.pid, &status, 0), server.pid);
    ck_assert(WIFEXITED(status) && WEXITSTATUS(status) == 0);
    server_expect_log(&server, "Shutdown requested while loading data.");
    ck_assert(server_has(&server, "dump.rdb"));
    ck_assert(!server_has(&server, "dump.snapshot"));
    redis_remove_folder(&redis);
}
END_TEST

START_TEST(sighup_during_an_import_is_served_behind_it) {
    struct redis redis;
    redisContext *client;
    struct server server = import_slowly(&redis, server_worker_options[_i], &client);
    kill(server.pid, SIGHUP);
    server_sleep_ms(SIGNAL_PATIENCE_MS);
    ck_assert_int_eq(field_of(client, "\nloading:"), 1);
    EXPECT(client, "+OK", "CONFIG SET key-load-delay 0");
    redisFree(client);
    server_wait_ready(&server);
    server_expect_log(&server, "Received SIGHUP");
    server_kill(&server);
    redis_remove_folder(&redis);
}
END_TEST

static const char library[] =
    "#!lua name='library'\nredis.register_function('f', function() return 1 end)";

START_TEST(libraries_of_functions_are_imported) {
    struct redis redis;
    redis_make_folder(&redis);
    redis_start(&redis, "--appendonly no", NULL);
    redis_expect(&redis, "OK", "SET key value");
    redisReply *reply = redisCommand(redis.client, "FUNCTION LOAD %s", library);
    ck_assert_str_eq(reply->str, "library");
    freeReplyObject(reply);
    redis_expect(&redis, "OK", "SAVE");
    redis_stop(&redis);
    struct server server = spawn_in(&redis, server_worker_options[_i], NULL);
    server_wait_ready(&server);
    redisContext *client = server_connect(&server);
    EXPECT(client, ":1", "FCALL f 0");
    redisFree(client);
    server_kill(&server);
    redis_remove_folder(&redis);
}
END_TEST

/* A command with one blank between two words; "%s" takes the next text, whatever is in it. */
static void append_command(const struct redis *redis, const char *format, ...) {
    char path[128];
    char *command;
    va_list texts;
    snprintf(path, sizeof(path), "%s/appendonly.aof", redis->folder);
    FILE *file = fopen(path, "a");
    ck_assert_ptr_nonnull(file);
    va_start(texts, format);
    int length = redisvFormatCommand(&command, format, texts);
    va_end(texts);
    ck_assert_int_gt(length, 0);
    ck_assert_uint_eq(fwrite(command, 1, (size_t)length, file), (size_t)length);
    ck_assert_int_eq(fclose(file), 0);
    redisFreeCommand(command);
}

/* Redis up to 4.0 wrote scripts into its file, and left their effects to the next reader. */
START_TEST(scripts_in_an_old_append_only_file_do_again_what_they_did) {
    static const char copy[] = "for _, m in ipairs(redis.call('SMEMBERS', KEYS[1])) do "
                               "redis.call('RPUSH', KEYS[2], m) end";
    static const char add[] = "return redis.call('INCRBY', KEYS[1], ARGV[1])";
    unsigned char sha[SHA1_BYTES];
    char sha_text[2 * SHA1_BYTES + 1];
    sha1_bytes(span_of_string(add), sha);
    for (size_t i = 0; i < SHA1_BYTES; i++) {
        snprintf(sha_text + 2 * i, 3, "%02x", sha[i]);
    }
    struct redis redis;
    redis_make_folder(&redis);
    append_command(&redis, "SELECT 0");
    /* Its time came long ago, but not when the script ran. */
    append_command(&redis, "SET counter 5");
    append_command(&redis, "PEXPIREAT counter 1000");
    append_command(&redis, "EVAL %s 1 counter 2", add);
    append_command(&redis, "MULTI");
    append_command(&redis, "PERSIST counter");
    append_command(&redis, "EVALSHA %s 1 counter 10", sha_text);
    append_command(&redis, "RENAME counter total");
    append_command(&redis, "EXEC");
    append_command(&redis, "SADD s pear fig apple quince kiwi date lime plum");
    append_command(&redis, "EVAL %s 2 s order", copy);
    append_command(&redis, "EVAL %s 0",
                   "redis.call('SELECT', 3) redis.call('SETEX', 'k', 1000, 1)");
    append_command(&redis, "SET behind 1");
    append_command(&redis, "SCRIPT LOAD %s", "return redis.call('SET', 'loaded', 1)");
    struct server server = spawn_in(&redis, server_worker_options[_i], "--appendonly yes", NULL);
    server_wait_ready(&server);
    redisContext *client = server_connect(&server);
    EXPECT(client, "17", "GET total");
    EXPECT(client, ":-1", "TTL total");
    /* Before Redis 7.0 a script got the members in this order. */
    EXPECT(client, "[apple date fig kiwi lime pear plum quince]", "LRANGE order 0 -1");
    EXPECT(client, "1", "GET behind");
    EXPECT(client, ":4", "DBSIZE");
    EXPECT(client, "+OK", "SELECT 3");
    EXPECT(client, "1", "GET k");
    EXPECT(client, ":1", "EXPIRE k 100000 GT");
    EXPECT(client, ":0", "EXPIRE k 100 GT");
    redisFree(client);
    server_kill(&server);
    redis_remove_folder(&redis);
}
END_TEST

START_TEST(a_file_that_comes_too_late_to_be_imported_is_told) {
    struct server server = server_start(server_worker_options[_i], NULL);
    server_kill(&server);
    char path[128];
    snprintf(path, sizeof(path), "%s/dump.rdb", server.folder);
    FILE *file = fopen(path, "w");
    ck_assert_ptr_nonnull(file);
    ck_assert_int_eq(fclose(file), 0);
    server_restart(&server, server_worker_options[_i], NULL);
    server_expect_log(&server, "The Redis file dump.rdb is not loaded");
    ck_assert_int_eq(unlink(path), 0);
    server_stop(&server);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        append_only_file_with_an_rdb_file_for_its_base_is_imported,
        append_only_file_of_commands_alone_is_imported,
    };
    const TTest *starts[] = {
        clients_see_the_import_of_a_file_as_they_see_any_loading,
        server_that_is_asked_to_end_does_not_wait_for_an_import,
        sighup_during_an_import_is_served_behind_it,
        libraries_of_functions_are_imported,
        scripts_in_an_old_append_only_file_do_again_what_they_did,
        a_file_that_comes_too_late_to_be_imported_is_told,
    };
    Suite *suite = unit_suite("import", tests, UNIT_COUNT(tests));
    TCase *of_starts = tcase_create("starts");
    tcase_set_timeout(of_starts, UNIT_TIMEOUT_SECONDS);
    for (size_t i = 0; i < UNIT_COUNT(starts); i++) {
        tcase_add_loop_test(of_starts, starts[i], SERVER_WORKER_OPTIONS_FROM,
                            (int)UNIT_COUNT(server_worker_options));
    }
    suite_add_tcase(suite, of_starts);
    return unit_run(suite);
}
