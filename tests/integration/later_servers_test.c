/* Values of redis-servers and valkey-servers that are newer than Debian's come in by each way, and
 * go back. LATER_SERVERS names the programs, with blanks between them; without it this is skipped.
 */
#include "tests/integration/collections.h"
#include "tests/integration/redis.h"

static const char digests[] = "DEBUG DIGEST-VALUE " COLLECTION_KEYS;

/* What both sides are asked. */
static const char *const questions[] = {
    "DBSIZE",
    "GET text",
    "HGETALL timed",
    "HPEXPIRETIME timed FIELDS 3 a b c",
    "HLEN many-timed",
    "HPEXPIRETIME many-timed FIELDS 2 field:7 field:8",
    "XRANGE jobs - +",
    "XRANGE once - +",
    "ZRANGE {t}scores 0 -1 WITHSCORES",
    digests,
    "XPENDING jobs g",
    "XAUTOCLAIM jobs g other 0 0 JUSTID", /* also what XNACK released */
};

struct later {
    struct redis redis;
    int port;
    redisContext *client;
};

/* Only some versions know the command. */
static bool is_unknown(const struct reply_text *reply) {
    return strncmp(reply->bytes, "-ERR unknown command", 20) == 0 ||
           strncmp(reply->bytes, "-ERR Invalid stream ID", 22) == 0; /* in place of IDMP */
}

static void try_line(redisContext *client, const char *line) {
    struct reply_text reply = client_ask(client, line);
    ck_assert_msg(reply.bytes[0] != '-' || is_unknown(&reply), "%s: %s", line, reply.bytes);
}

static void fill(redisContext *client) {
    static const char *const lines[] = {
        "SET text hello",
        "HSET timed a 1 b two c 3",
        "HPEXPIREAT timed 4000000000000 FIELDS 1 a",
        "XADD jobs 1-1 job one",
        "XADD jobs 2-1 job two",
        "XADD jobs 3-1 job three",
        "XGROUP CREATE jobs g 0",
        "XREADGROUP GROUP g worker COUNT 2 STREAMS jobs >",
        "XNACK jobs g FAIL IDS 1 1-1",
        "XADD once 9000000000000-1 producer unknown",
        "XADD once IDMP producer 1 * f v",
    };
    for (size_t i = 0; i < UNIT_COUNT(lines); i++) {
        try_line(client, lines[i]);
    }
    for (int i = 0; i < 1000; i++) {
        redisAppendCommand(client, "HSET many-timed field:%d %d", i, i);
    }
    collections_expect_done(client, 1000);
    try_line(client, "HPEXPIREAT many-timed 4000000000000 FIELDS 1 field:7");
    collections_fill(client);
}

static void later_start(struct later *later, const char *program, const char *option) {
    char port[32];
    later->port = server_free_port();
    snprintf(port, sizeof(port), "--port %d", later->port);
    redis_make_folder(&later->redis);
    later->redis.program = program;
    redis_start(&later->redis, port, "--enable-debug-command yes",
                "--repl-diskless-sync-delay 0 --save ", option, NULL);
    later->client = later->redis.client;
    fill(later->client);
}

static void later_end(struct later *later) {
    redis_stop(&later->redis);
    redis_remove_folder(&later->redis);
}

static void expect_same(redisContext *one, redisContext *other, const char *program) {
    for (size_t i = 0; i < UNIT_COUNT(questions); i++) {
        struct reply_text wanted = client_ask(one, questions[i]);
        struct reply_text got = client_ask(other, questions[i]);
        if (is_unknown(&wanted) || is_unknown(&got)) {
            continue; /* Redis 7.2 has no fields that expire. */
        }
        ck_assert_msg(strcmp(wanted.bytes, got.bytes) == 0, "%s: %s: '%s', not '%s'", program,
                      questions[i], got.bytes, wanted.bytes);
    }
    if (strstr(client_ask(one, "XINFO STREAM once").bytes, "iids-tracked :1") != NULL) {
        EXPECT(other, "9000000000000-2", "XADD once IDMP producer 1 * f v");
    }
}

static void copy_files(const struct later *later, const char *files, const char *folder) {
    char command[512];
    snprintf(command, sizeof(command), "cp -r %s/%s %s/", later->redis.folder, files, folder);
    ck_assert_int_eq(system(command), 0);
}

/* The append only file was switched on: its base is written by a process of its own. */
static void wait_for_base(redisContext *client) {
    for (struct patience patience = PATIENCE;;) {
        const struct reply_text info = client_ask(client, "INFO persistence");
        if (strstr(info.bytes, "aof_rewrite_in_progress:0") != NULL &&
            strstr(info.bytes, "aof_rewrite_scheduled:0") != NULL) {
            return;
        }
        patience_wait(&patience, "the rewrite does not end: %s", info.bytes);
    }
}

/* ---- the ways: each for one program ---- */

typedef void way(const char *program);

/* Files that the program leaves in its folder. */
static void start_on_files(const char *program, const char *files, const char *option) {
    struct later later;
    later_start(&later, program, "--appendonly no");
    EXPECT(later.client, "+OK", "SAVE");
    EXPECT(later.client, "+OK", "CONFIG SET appendonly yes");
    wait_for_base(later.client);
    if (strcmp(files, "dump.rdb") != 0) {
        EXPECT(later.client, "+OK", "SET text new");
        EXPECT(later.client, "[:1 :0]", "WAITAOF 1 0 60000");
    }
    struct server server = server_start(NULL);
    server_stop(&server);
    ck_assert_int_eq(mkdir(server.folder, 0700), 0);
    copy_files(&later, files, server.folder);
    server_restart(&server, option, "--enable-debug-command yes", NULL);
    redisContext *client = server_connect(&server);
    expect_same(later.client, client, program);
    /* The folder is the server's own from now on. */
    EXPECT(client, "+OK", "SAVE");
    redisFree(client);
    char command[128];
    snprintf(command, sizeof(command), "rm -rf %s/appendonlydir", server.folder);
    ck_assert_int_eq(system(command), 0);
    server_stop(&server);
    later_end(&later);
}

static void by_rdb_file(const char *program) {
    start_on_files(program, "dump.rdb", "--appendonly no");
}

/* What was there when the file was begun is in its base, what was changed later in an increment. */
static void by_append_only_file(const char *program) {
    start_on_files(program, "appendonlydir", "--appendonly yes");
}

/* Makes one the replica of the other, until the other's last write is there. */
static void copy_all(redisContext *replica, redisContext *primary, int port) {
    char command[64];
    snprintf(command, sizeof(command), "REPLICAOF 127.0.0.1 %d", port);
    EXPECT(replica, "+OK", command);
    EXPECT(primary, "+OK", "SET last 1");
    expect_soon(replica, "1", "GET last");
    EXPECT(replica, "+OK", "REPLICAOF NO ONE");
}

/* A server that has XNACK gets releases and producers' messages as commands, too. */
static void follow_releases(const struct later *later, redisContext *client, int port) {
    char command[64];
    struct reply_text reply = client_ask(later->client, "XNACK jobs g FAIL IDS 1 9-9");
    if (is_unknown(&reply)) {
        return;
    }
    snprintf(command, sizeof(command), "REPLICAOF 127.0.0.1 %d", port);
    EXPECT(later->client, "+OK", command);
    EXPECT(client, "+OK", "SET last 2");
    expect_soon(later->client, "2", "GET last");
    EXPECT(client, ":1", "XNACK jobs g FATAL IDS 1 2-1");
    EXPECT(client, "9000000000000-3", "XADD once IDMPAUTO producer * a b c d");
    expect_soon(later->client, ":3", "XLEN once");
    EXPECT(later->client, "+OK", "REPLICAOF NO ONE");
    EXPECT(later->client, "[[2-1  :-1 :9223372036854775807]]", "XPENDING jobs g 2 3 1");
    EXPECT(later->client, "9000000000000-3", "XADD once IDMPAUTO producer * c d a b");
}

/* There and back. */
static void follow(const char *program, const char *option) {
    struct later later;
    later_start(&later, program, option);
    struct server server = server_start("--enable-debug-command yes", NULL);
    redisContext *client = server_connect(&server);
    copy_all(client, later.client, later.port);
    expect_same(later.client, client, program);
    EXPECT(later.client, "+OK", "FLUSHALL");
    copy_all(later.client, client, server.port);
    expect_same(client, later.client, program);
    follow_releases(&later, client, server.port);
    redisFree(client);
    server_stop(&server);
    later_end(&later);
}

static void by_replication_with_a_file(const char *program) {
    follow(program, "--repl-diskless-sync no");
}

static void by_replication_without_a_disk(const char *program) {
    follow(program, "--repl-diskless-sync yes");
}

#define ALL_KEYS "text timed many-timed jobs once " COLLECTION_KEYS

/* Copies all keys from one to the other. */
static void migrate(redisContext *source, int port) {
    redisReply *reply = redisCommand(
        source, "MIGRATE 127.0.0.1 %d %s 0 60000 COPY REPLACE KEYS " ALL_KEYS, port, "");
    ck_assert_ptr_nonnull(reply);
    ck_assert_str_eq(reply->str, "OK");
    freeReplyObject(reply);
}

static void by_migrate_and_back(const char *program) {
    struct later later;
    later_start(&later, program, "--appendonly no");
    struct server server = server_start("--enable-debug-command yes", NULL);
    redisContext *client = server_connect(&server);
    migrate(later.client, server.port);
    expect_same(later.client, client, program);
    EXPECT(later.client, "+OK", "FLUSHALL");
    migrate(client, later.port);
    expect_same(client, later.client, program);
    redisFree(client);
    server_stop(&server);
    later_end(&later);
}

/* ---- for all programs ---- */

static way *const ways[] = {
    by_rdb_file,
    by_append_only_file,
    by_replication_with_a_file,
    by_replication_without_a_disk,
    by_migrate_and_back,
};

START_TEST(values_of_later_servers_come_in) {
    const char *programs = getenv("LATER_SERVERS");
    if (programs == NULL) {
        printf("skipped: LATER_SERVERS names no newer redis-server or valkey-server\n");
        return;
    }
    char *copy = strdup(programs);
    char *save = NULL;
    for (char *program = strtok_r(copy, " ", &save); program != NULL;
         program = strtok_r(NULL, " ", &save)) {
        ways[_i](program);
    }
    free(copy);
}
END_TEST

int main(void) {
    Suite *suite = suite_create("later_servers");
    TCase *tcase = tcase_create("later_servers");
    tcase_set_timeout(tcase, UNIT_TIMEOUT_SECONDS);
    tcase_add_loop_test(tcase, values_of_later_servers_come_in, 0, UNIT_COUNT(ways));
    suite_add_tcase(suite, tcase);
    return unit_run(suite);
}
