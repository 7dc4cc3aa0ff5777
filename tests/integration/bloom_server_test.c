/* Bloom filters together with the other features of a server and of a cluster. */
#include "tests/integration/collections.h"
#include "tests/integration/faces.h"
#include "tests/integration/replicas.h"
#include "tests/integration/tracking.h"

#define OPTIONS "--enable-debug-command yes --appendonly yes --workers 3"

/* Starts a server whose only data is the RDB file of another one. Its own limit allows no
 * filter. */
static struct server start_on_rdb_file(const struct server *other) {
    struct server server = server_start("--appendonly no", NULL);
    char source[sizeof(server.folder) + sizeof("/dump.rdb")];
    char target[sizeof(server.folder) + sizeof("/dump.rdb")];
    server_kill(&server);
    snprintf(source, sizeof(source), "%s/dump.rdb", other->folder);
    snprintf(target, sizeof(target), "%s/dump.rdb", server.folder);
    ck_assert_int_eq(link(source, target), 0);
    server_restart(&server, OPTIONS, "--bf.bloom-memory-usage-limit 1", NULL);
    return server;
}

START_TEST(filters_come_back_from_an_rdb_file_a_replica_and_the_log) {
    struct server first = server_start(OPTIONS, "--bf.bloom-capacity 2", NULL);
    redisContext *client = server_connect(&first);
    collections_fill_filters(client);
    EXPECT(client, "+OK", "SAVE");
    struct server second = start_on_rdb_file(&first);
    redisContext *replica = server_connect(&second);
    expect_soon(replica, client_ask(client, "DEBUG DIGEST").bytes, "DEBUG DIGEST");

    follow(replica, first.port);
    expect_same(client, replica);
    EXPECT(client, "[:1 :1 :1]", "BF.MADD later a b c");
    EXPECT(client, "+OK", "RENAME {t}large-filter renamed");
    expect_same(client, replica);
    EXPECT(replica, "[:6]", "BF.INFO later CAPACITY");
    redisFree(client);
    server_kill(&first);
    server_restart(&first, OPTIONS, NULL);
    node_expect_soon(&first, client_ask(replica, "DEBUG DIGEST").bytes, "DEBUG DIGEST");
    redisFree(replica);
    server_stop(&second);
    server_stop(&first);
}
END_TEST

START_TEST(filters_work_with_scripts_watches_tracking_full_memory_and_users) {
    struct server server = server_start(OPTIONS, NULL);
    redisContext *client = server_connect(&server);
    redisContext *cache = tracking_connect(&server, "CLIENT TRACKING ON");
    EXPECT(client, ":1", "BF.ADD seen a");
    EXPECT(cache, ":1", "BF.CARD seen");
    EXPECT(client, "+OK", "WATCH seen");
    EXPECT(client, "[:0 :1]", "EVAL return(redis.call('BF.MADD',KEYS[1],'a','b')) 1 seen");
    EXPECT(client, "+OK", "MULTI");
    EXPECT(client, "nil", "EXEC");
    EXPECT_PART(cache, "invalidate", "PING");
    redisFree(cache);

    EXPECT_PART(client, "above 0 and below 1", "CONFIG SET bf-error-rate 1");
    EXPECT(client, "+OK", "ACL SETUSER app on >secret ~seen +@bloom");
    EXPECT(client, "+OK", "CONFIG SET maxmemory-policy noeviction maxmemory 1");
    EXPECT(client, "+OK", "AUTH app secret");
    EXPECT_PART(client, "OOM", "BF.ADD seen c");
    EXPECT(client, "[:1 :0]", "BF.MEXISTS seen b c");
    EXPECT_PART(client, "NOPERM", "BF.EXISTS other a");
    EXPECT_PART(client, "NOPERM", "DEL seen");
    redisFree(client);
    server_stop(&server);
}
END_TEST

/* The keys a and b are on different shards. */
START_TEST(filters_cross_shards_at_the_standalone_port) {
    struct server nodes[2];
    faces_start(nodes, 2, OPTIONS);
    faces_form(nodes, 2, 2);
    redisContext *client = standalone_connect(&nodes[0]);
    expect_soon(client, ":1", "BF.ADD a one");
    EXPECT(client, "+OK", "MULTI");
    EXPECT(client, "+QUEUED", "BF.ADD a two");
    EXPECT(client, "+QUEUED", "BF.ADD b three");
    EXPECT(client, "[:1 :1]", "EXEC");
    EXPECT_PART(client, "WRONGTYPE", "SMOVE a b one");
    EXPECT(client, "+OK", "RENAME a b");
    EXPECT(client, "[:1 :1 :0]", "BF.MEXISTS b one two three");
    EXPECT(client, "+OK", "BF.RESERVE a 0.01 1000000000");
    EXPECT_PART(client, "cluster-copy-limit", "RENAME a b");
    EXPECT(client, ":2", "BF.CARD b");
    redisFree(client);
    nodes_stop(nodes, 2);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        filters_come_back_from_an_rdb_file_a_replica_and_the_log,
        filters_work_with_scripts_watches_tracking_full_memory_and_users,
        filters_cross_shards_at_the_standalone_port,
    };
    return unit_run(unit_suite("bloom server", tests, UNIT_COUNT(tests)));
}
