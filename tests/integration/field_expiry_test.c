/* Fields of hashes that expire: at a primary and its replica, after a crash, and in files. */
#include "tests/integration/process.h"

#include "tests/integration/replicas.h"

#include <limits.h>

#define FIELDS 1000
#define HEADER_BYTES 9

/* Two hashes, a small one and a large one. Half of the fields expire, in the year 2100. */
static void fill(redisContext *client) {
    EXPECT(client, ":3", "HSET small a 1 b 2 c 3");
    EXPECT(client, "[:1 :1]", "HPEXPIREAT small 4102444800123 FIELDS 2 a b");
    for (int i = 0; i < FIELDS; i++) {
        redisAppendCommand(client, "HSET large plain%d %d", i, i);
        redisAppendCommand(client, "HSETEX large PXAT %lld FIELDS 1 timed%d %d",
                           4102444800000LL + i, i, i);
    }
    for (int i = 0; i < 2 * FIELDS; i++) {
        redisReply *reply = NULL;
        ck_assert_int_eq(redisGetReply(client, (void **)&reply), REDIS_OK);
        ck_assert_int_eq(reply->type, REDIS_REPLY_INTEGER);
        ck_assert_int_eq(reply->integer, 1);
        freeReplyObject(reply);
    }
}

static void expect_filled(redisContext *client) {
    EXPECT(client, "[:4102444800123 :4102444800123 :-1]", "HPEXPIRETIME small FIELDS 3 a b c");
    EXPECT(client, "[:4102444800000 :4102444800999 :-1]",
           "HPEXPIRETIME large FIELDS 3 timed0 timed999 plain999");
    EXPECT(client, ":2000", "HLEN large");
    EXPECT(client, "[999 999]", "HMGET large timed999 plain999");
    EXPECT(client, "listpackex", "OBJECT ENCODING small");
}

static void wait_until_gone(redisContext *client, const char *command) {
    eventually_text(client_ask(client, command).bytes, TEXT_EQUALS, ":0");
}

START_TEST(replica_has_the_expiries_and_loses_fields_when_the_primary_does) {
    struct server servers[2] = {
        server_start(server_worker_options[_i], "--enable-debug-command yes --save", NULL),
        server_start("--workers 1", "--enable-debug-command yes --save", NULL)};
    redisContext *primary = server_connect(&servers[0]);
    redisContext *replica = server_connect(&servers[1]);
    fill(primary);
    follow(replica, servers[0].port);
    wait_for_link(replica, true);
    EXPECT(primary, ":1", "HSETEX soon PX 1 FIELDS 2 a 1 b 2");
    EXPECT(primary, ":1", "HSETEX partly PX 1 FIELDS 1 a 1");
    EXPECT(primary, ":1", "HSET partly b 1");
    wait_until_gone(primary, "EXISTS soon");
    wait_until_gone(replica, "EXISTS soon");
    wait_until_gone(replica, "HEXISTS partly a");
    eventually_int(info(primary, "expired_subkeys"), >=, 3);
    expect_same(primary, replica);
    EXPECT(replica, "[b 1]", "HGETALL partly");
    expect_filled(replica);
    ck_assert_int_eq(info(replica, "expired_subkeys"), 0);
    redisFree(primary);
    redisFree(replica);
    server_stop(&servers[0]);
    server_stop(&servers[1]);
}
END_TEST

START_TEST(killed_server_keeps_the_expiries_that_it_confirmed) {
    struct server server =
        server_start(server_worker_options[_i], "--appendonly yes --appendfsync always", NULL);
    redisContext *client = server_connect(&server);
    fill(client);
    redisFree(client);
    for (int i = 0; i < 2; i++) {
        server_kill(&server);
        server_restart(&server, server_worker_options[_i], "--appendonly yes", NULL);
        client = server_connect(&server);
        expect_filled(client);
        if (i == 0) { /* The next start has a snapshot. */
            EXPECT(client, "+OK", "SAVE");
        }
        redisFree(client);
    }
    server_stop(&server);
}
END_TEST

static void expect_version(const struct server *server, const char *header) {
    char path[PATH_MAX];
    char found[HEADER_BYTES + 1] = "";
    snprintf(path, sizeof(path), "%s/dump.rdb", server->folder);
    FILE *file = fopen(path, "rb");
    ck_assert_ptr_nonnull(file);
    ck_assert_uint_eq(fread(found, 1, HEADER_BYTES, file), HEADER_BYTES);
    fclose(file);
    ck_assert_str_eq(found, header);
}

START_TEST(rdb_file_has_the_later_version_only_while_fields_expire) {
    struct server server =
        server_start(server_worker_options[_i], "--enable-debug-command yes", NULL);
    redisContext *client = server_connect(&server);
    EXPECT(client, ":2", "HSET plain a 1 b 2");
    EXPECT(client, "+OK", "SAVE");
    expect_version(&server, "REDIS0010");
    EXPECT(client, "[:1]", "HPEXPIREAT plain 4102444800000 FIELDS 1 a");
    EXPECT(client, "+OK", "SAVE");
    expect_version(&server, "REDIS0012");
    EXPECT(client, "+OK", "DEBUG RELOAD");
    EXPECT(client, "[:4102444800000 :-1]", "HPEXPIRETIME plain FIELDS 2 a b");
    EXPECT(client, "[:1]", "HPERSIST plain FIELDS 1 a");
    EXPECT(client, "+OK", "SAVE");
    expect_version(&server, "REDIS0010");
    redisFree(client);
    server_stop(&server);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        replica_has_the_expiries_and_loses_fields_when_the_primary_does,
        killed_server_keeps_the_expiries_that_it_confirmed,
        rdb_file_has_the_later_version_only_while_fields_expire,
    };
    return unit_run(server_suite("field expiry", tests, UNIT_COUNT(tests)));
}
