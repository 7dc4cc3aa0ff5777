/* The definitions of search indexes are data: they survive whatever keys survive, and the indexes
 * follow them. tests/tarn_cluster/module_types_test.py covers undo, restore and Redis replicas. */
#include "core/store/index_catalog.h"
#include "tests/integration/replicas.h"
#include "tests/integration/tarn_log.h"

#define OPTIONS "--enable-debug-command yes --appendonly yes --workers 3"
#define SCHEMA " PREFIX 1 doc: SCHEMA color TAG n NUMERIC"
#define RED " @color:{red} NOCONTENT SORTBY n"
#define RED_DOCUMENTS "[:2 doc:a doc:c]"

static void write_documents(redisContext *client) {
    EXPECT(client, ":2", "HSET doc:a color red n 1");
    EXPECT(client, ":2", "HSET doc:b color blue n 2");
    EXPECT(client, ":2", "HSET doc:c color red n 3");
    EXPECT(client, ":2", "HSET other color red n 4");
}

/* Creates the index "first" in database 0, and "second" in database 2, with documents. */
static void fill(redisContext *client) {
    EXPECT(client, "+OK", "SELECT 2");
    write_documents(client);
    EXPECT(client, "+OK", "FT.CREATE second" SCHEMA);
    EXPECT(client, "+OK", "SELECT 0");
    EXPECT(client, "+OK", "FT.CREATE first" SCHEMA);
    write_documents(client);
}

/* The server has what fill() creates, and no other index. It indexes without any FT command. */
static void expect_filled(const struct server *server) {
    redisContext *client = server_connect(server);
    expect_info(client, "search_total_num_docs_in_indexes", 6);
    EXPECT(client, "[first]", "FT._LIST");
    EXPECT(client, RED_DOCUMENTS, "FT.SEARCH first" RED);
    EXPECT(client, "+OK", "SELECT 2");
    EXPECT(client, "[second]", "FT._LIST");
    EXPECT(client, RED_DOCUMENTS, "FT.SEARCH second" RED);
    redisFree(client);
}

/* Kills the server, starts it again, and connects to it. */
static redisContext *crash(struct server *server, redisContext *client) {
    redisFree(client);
    server_kill(server);
    server_restart(server, OPTIONS, NULL);
    return server_connect(server);
}

/* Starts a server on a new directory, after the shell command has put a file there. The command
 * finds the programs in $bin, the other server's directory in $from, and the new one in $to. */
static struct server start_on_file(const struct server *other, const char *command) {
    struct server server = server_start("--appendonly no", NULL);
    struct buffer script = BUFFER_EMPTY;
    server_kill(&server);
    buffer_format(&script, "bin=$(dirname \"$TARN_SERVER\") from=%s to=%s; { %s; } >/dev/null%c",
                  other->folder, server.folder, command, '\0');
    ck_assert_int_eq(system(script.bytes), 0); // NOLINT
    buffer_free(&script);
    server_restart(&server, OPTIONS, NULL);
    return server;
}

START_TEST(definitions_survive_restarts_and_reloads) {
    struct server server = server_start(OPTIONS, NULL);
    redisContext *client = server_connect(&server);
    EXPECT(client, "+OK", "FT.CREATE dropped" SCHEMA);
    fill(client);
    EXPECT(client, "+OK", "FT.DROPINDEX dropped");
    client = crash(&server, client);
    expect_filled(&server);

    EXPECT(client, "+OK", "FT.CREATE dropped" SCHEMA);
    EXPECT(client, "+OK", "SAVE");
    EXPECT(client, "+OK", "FT.DROPINDEX dropped");
    client = crash(&server, client);
    expect_filled(&server);
    EXPECT(client, "+OK", "DEBUG RELOAD");
    expect_filled(&server);
    EXPECT(client, "+OK", "DEBUG LOADAOF");
    expect_filled(&server);

    /* The WAL must learn of a reload that goes back to an older snapshot. */
    EXPECT(client, "+OK", "SAVE");
    EXPECT(client, "+OK", "FT.DROPINDEX first");
    EXPECT(client, "+OK", "FT.CREATE later" SCHEMA);
    EXPECT(client, "+OK", "DEBUG RELOAD NOSAVE");
    expect_filled(&server);
    redisFree(crash(&server, client));
    expect_filled(&server);
    server_stop(&server);
}
END_TEST

START_TEST(flushes_drop_definitions_and_swaps_exchange_them) {
    struct server server = server_start(OPTIONS, NULL);
    redisContext *client = server_connect(&server);
    fill(client);
    EXPECT(client, ":1", "DEL doc:a");
    EXPECT(client, "+OK", "SAVE");
    EXPECT(client, "+OK", "SWAPDB 0 2");
    EXPECT(client, "+OK", "SWAPDB 2 5");
    for (int round = 0; round < 2; round++) {
        EXPECT(client, "[second]", "FT._LIST");
        EXPECT(client, RED_DOCUMENTS, "FT.SEARCH second" RED);
        EXPECT(client, "+OK", "SELECT 5");
        EXPECT(client, "[:1 doc:c]", "FT.SEARCH first" RED);
        client = round == 0 ? crash(&server, client) : client;
    }
    EXPECT(client, "+OK", "FLUSHDB");
    EXPECT(client, "-first: no such index", "FT.SEARCH first" RED);
    EXPECT(client, "+OK", "FT.CREATE unused" SCHEMA);
    EXPECT(client, "+OK", "SELECT 7");
    EXPECT(client, "+OK", "FT.CREATE unused" SCHEMA);
    EXPECT(client, "+OK", "FLUSHDB");
    EXPECT(client, "[]", "FT._LIST");
    EXPECT(client, "+OK", "SELECT 0");
    EXPECT(client, "[second]", "FT._LIST");
    EXPECT(client, "+OK", "FLUSHALL");
    client = crash(&server, client);
    EXPECT(client, "[]", "FT._LIST");
    EXPECT(client, "+OK", "SELECT 5");
    EXPECT(client, "[]", "FT._LIST");
    redisFree(client);
    server_stop(&server);
}
END_TEST

START_TEST(replicas_get_definitions_by_full_and_partial_syncs) {
    struct server primary = server_start(OPTIONS, NULL);
    struct server second = server_start(OPTIONS, "--workers 2", NULL);
    redisContext *client = server_connect(&primary);
    redisContext *replica = server_connect(&second);
    fill(client);
    EXPECT(client, "+OK", "FT.CREATE dropped" SCHEMA);
    EXPECT(replica, "+OK", "FT.CREATE own" SCHEMA);
    follow(replica, primary.port);
    expect_same(client, replica);
    EXPECT(replica, "[dropped first]", "FT._LIST");
    EXPECT_PART(replica, "READONLY", "FT.DROPINDEX first");

    EXPECT(client, "+OK", "MULTI");
    EXPECT(client, "+QUEUED", "CLIENT KILL TYPE replica");
    EXPECT(client, "+QUEUED", "FT.DROPINDEX dropped");
    EXPECT(client, "[:1 +OK]", "EXEC");
    expect_soon(replica, "[first]", "FT._LIST");
    expect_info(client, "sync_partial_ok", 1);
    expect_filled(&second);

    /* The old primary loses an index that only it has, and keeps it in a divergence file. */
    EXPECT(replica, "+OK", "REPLICAOF NO ONE");
    EXPECT(client, "+OK", "FT.CREATE lost" SCHEMA);
    EXPECT(replica, "+OK", "SET later 1");
    follow(client, second.port);
    expect_same(replica, client);
    expect_filled(&primary);
    char *output = malloc(OUTPUT_BYTES);
    tarn_log_run(output, "replay %s/divergence 127.0.0.1 %d", primary.folder, second.port);
    tarn_log_expect(output, "database=0 index=\"lost\" was created");
    free(output);
    redisFree(replica);
    redisFree(client);
    server_stop(&second);
    server_stop(&primary);
}
END_TEST

START_TEST(exported_files_bring_definitions_back) {
    static const char *const commands[] = {
        "cp $from/dump.rdb $to",
        "$bin/tarn-log export $from $to/dump.rdb",
        "$bin/tarn-log export-aof $from $to/appendonly.aof",
        ("$bin/tarn-log export-aof $from $to/a.aof && "
         "$bin/tarn-snapshot import $to/a.aof $to/dump.snapshot && rm $to/a.aof"),
    };
    struct server server = server_start(OPTIONS, NULL);
    redisContext *client = server_connect(&server);
    EXPECT(client, "+OK", "FT.CREATE dropped" SCHEMA);
    fill(client);
    EXPECT(client, "+OK", "SWAPDB 0 2");
    EXPECT(client, "+OK", "SWAPDB 0 2");
    EXPECT(client, "+OK", "FT.DROPINDEX dropped");
    EXPECT(client, "+OK", "SAVE");
    for (size_t i = 0; i < UNIT_COUNT(commands); i++) {
        struct server copy = start_on_file(&server, commands[i]);
        char path[sizeof(copy.folder) + sizeof("/appendonly.aof")];
        expect_filled(&copy);
        snprintf(path, sizeof(path), "%s/appendonly.aof", copy.folder);
        unlink(path);
        server_stop(&copy);
    }
    redisFree(client);
    server_stop(&server);
}
END_TEST

/* The file has the definition "bad", whose source is no RESP array. */
START_TEST(a_definition_that_does_not_parse_can_be_dropped) {
    const struct server none = {.folder = "."};
    struct server server = start_on_file(&none, "printf 'REDIS0009\\372\\023" CATALOG_RDB_FIELD
                                                "\\010\\0\\003bad\\002no\\377"
                                                "\\0\\0\\0\\0\\0\\0\\0\\0' > $to/dump.rdb");
    redisContext *client = server_connect(&server);
    server_expect_log(&server, "A search index of database 0 is unusable");
    EXPECT(client, "[bad]", "FT._LIST");
    EXPECT_PART(client, "definition of this index is invalid", "FT.SEARCH bad *");
    EXPECT(client, "+OK", "FT.DROPINDEX bad");
    EXPECT(client, "[]", "FT._LIST");
    redisFree(client);
    server_stop(&server);
}
END_TEST

START_TEST(dropping_with_documents_takes_steps_and_needs_write_access) {
    struct server server = server_start(OPTIONS, "--notify-keyspace-events Eg", NULL);
    redisContext *client = server_connect(&server);
    redisContext *user = server_connect(&server);
    redisContext *listener = server_connect(&server);
    fill(client);
    freeReplyObject(redisCommand(client, "EVAL %s 0",
                                 "for i = 1, 5000 do redis.call('HSET', 'doc:' .. i, 'n', i) end"));
    EXPECT(client, ":1", "HSET doc:unindexed n text");
    EXPECT(client, "+OK", "ACL SETUSER app on >secret +@search %R~doc:* ~own:*");
    EXPECT(user, "+OK", "AUTH app secret");
    EXPECT_PART(user, "NOPERM", "FT.CREATE all SCHEMA n NUMERIC");
    EXPECT_PART(user, "NOPERM", "FT.CREATE both PREFIX 2 doc: other SCHEMA n NUMERIC");
    EXPECT(user, "+OK", "FT.CREATE both PREFIX 2 own: doc: SCHEMA n NUMERIC");
    EXPECT_PART(user, "NOPERM", "FT.DROPINDEX both DD");
    EXPECT(user, "+OK", "FT.DROPINDEX both");
    EXPECT(client, ":5005", "DBSIZE");

    EXPECT_PART(listener, "subscribe", "SUBSCRIBE __keyevent@0__:del");
    EXPECT(client, "+OK", "FT.DROPINDEX first DD");
    ck_assert_ptr_nonnull(strstr(client_read(listener).bytes, "del doc:"));
    EXPECT(client, "-Unknown Index name", "FT.DROPINDEX first DD");
    redisFree(listener);
    redisFree(user);
    client = crash(&server, client);
    EXPECT(client, ":2", "DBSIZE");
    EXPECT(client, ":2", "EXISTS other doc:unindexed");
    EXPECT(client, "+OK", "SELECT 2");
    EXPECT(client, "+OK", "MULTI");
    EXPECT(client, "+QUEUED", "FT.DROPINDEX second DD");
    EXPECT(client, "+QUEUED", "KEYS *");
    EXPECT(client, "[+OK [other]]", "EXEC");
    redisFree(client);
    server_stop(&server);
}
END_TEST

/* Creates indexes with a prefix of this length until one is refused. Returns how many there are. */
static int create_until(redisContext *client, size_t prefix_bytes, const char *refusal) {
    char *prefix = calloc(prefix_bytes, 1);
    int count = 0;
    for (bool is_created = true; is_created; count += is_created) {
        redisReply *reply = redisCommand(client, "FT.CREATE %d PREFIX 1 %b SCHEMA n NUMERIC", count,
                                         prefix, prefix_bytes);
        is_created = reply->type == REDIS_REPLY_STATUS;
        ck_assert_msg(is_created || strstr(reply->str, refusal) != NULL, "%s", reply->str);
        freeReplyObject(reply);
    }
    free(prefix);
    EXPECT(client, "+OK", "FLUSHALL");
    return count;
}

START_TEST(definitions_have_limits) {
    struct server server = server_start("--workers 1", NULL);
    redisContext *client = server_connect(&server);
    ck_assert_int_eq(create_until(client, 1, "at most 1024 indexes"), CATALOG_DEFINITIONS_MAX);
    ck_assert_int_eq(create_until(client, CATALOG_SOURCE_BYTES_MAX, "An index definition can"), 0);
    ck_assert_int_eq(create_until(client, CATALOG_BYTES_MAX / 32, "definitions together"), 31);
    static const char name[CATALOG_NAME_BYTES_MAX + 1];
    redisReply *reply = redisCommand(client, "FT.CREATE %b SCHEMA n NUMERIC", name, sizeof(name));
    ck_assert_ptr_nonnull(strstr(reply->str, "An index name must have"));
    freeReplyObject(reply);
    redisFree(client);
    server_stop(&server);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        definitions_survive_restarts_and_reloads,
        flushes_drop_definitions_and_swaps_exchange_them,
        replicas_get_definitions_by_full_and_partial_syncs,
        exported_files_bring_definitions_back,
        a_definition_that_does_not_parse_can_be_dropped,
        dropping_with_documents_takes_steps_and_needs_write_access,
        definitions_have_limits,
    };
    return unit_run(unit_suite("search catalog", tests, UNIT_COUNT(tests)));
}
