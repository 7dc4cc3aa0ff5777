/* JSON documents together with the other features of a server and of a cluster. */
#include "tests/integration/collections.h"
#include "tests/integration/faces.h"
#include "tests/integration/move_load.h"
#include "tests/integration/replicas.h"
#include "tests/integration/tracking.h"

#define OPTIONS "--enable-debug-command yes --appendonly yes --workers 3"
#define DIGESTS "DEBUG DIGEST-VALUE " DOCUMENT_KEYS

/* Each kind of effect. */
static void change_documents(redisContext *client) {
    EXPECT(client, "+OK", "JSON.MSET {t}json $.new 1 {t}large-json $.new 2");
    EXPECT(client, "+OK", "JSON.MERGE {t}large-json $ {\"new\":null,\"in\":{\"n\":5}}");
    EXPECT(client, ":280", "JSON.ARRTRIM {t}large-json rows 10 289");
    EXPECT(client, ":281", "JSON.ARRINSERT {t}large-json rows 7 true");
    EXPECT(client, ":4", "JSON.ARRAPPEND {t}json list {}");
}

START_TEST(documents_reach_a_replica_and_survive_a_crash) {
    struct server primary = server_start(OPTIONS, NULL);
    struct server replica = server_start(OPTIONS, NULL);
    redisContext *client = server_connect(&primary);
    redisContext *follower = server_connect(&replica);
    collections_fill_documents(client);
    EXPECT(client, "+OK", "SAVE");
    const long long position = info(client, "tarn_log_position");
    EXPECT(client, "2", "JSON.NUMINCRBY {t}large-json n 1");
    ck_assert_int_lt(info(client, "tarn_log_position") - position, 1000);
    follow(follower, primary.port);
    expect_same(client, follower);
    change_documents(client);
    EXPECT(client, "+OK",
           "EVAL return(redis.call('RESTORE','copy',0,redis.call('DUMP','{t}large-json'))) 0");
    expect_same(client, follower);
    EXPECT(follower, "[2,5]", "JSON.GET copy $..n");
    EXPECT_PART(follower, "READONLY", "JSON.DEL copy");
    const struct reply_text digest = client_ask(client, "DEBUG DIGEST");
    redisFree(follower);
    redisFree(client);
    server_stop(&replica);

    server_kill(&primary);
    server_restart(&primary, OPTIONS, NULL);
    node_expect_soon(&primary, digest.bytes, "DEBUG DIGEST");
    server_stop(&primary);
}
END_TEST

START_TEST(documents_obey_watches_tracking_memory_limits_and_users) {
    struct server server = server_start(OPTIONS, NULL);
    redisContext *client = server_connect(&server);
    redisContext *reader = tracking_connect(&server, "CLIENT TRACKING ON");
    EXPECT(client, "+OK", "JSON.SET k $ {\"n\":1,\"m\":2}");
    EXPECT(reader, "1", "JSON.GET k n");
    EXPECT(client, "+OK", "WATCH k");
    EXPECT(client, "2", "EVAL return(redis.call('JSON.NUMINCRBY',KEYS[1],'.n',1)) 1 k");
    EXPECT_PART(reader, "invalidate", "PING");
    EXPECT(client, "+OK", "MULTI");
    EXPECT(client, "+QUEUED", "JSON.DEL k");
    EXPECT(client, "nil", "EXEC");

    EXPECT(client, "+OK", "CONFIG SET maxmemory-policy noeviction maxmemory 1");
    EXPECT_PART(client, "OOM", "JSON.SET k $.more 1");
    EXPECT(client, ":1", "JSON.DEL k m");
    EXPECT(client, "+OK", "CONFIG SET maxmemory 0");

    EXPECT(client, "+OK", "ACL SETUSER app on >secret ~k +@json");
    EXPECT(client, "+OK", "AUTH app secret");
    EXPECT(client, "[2]", "JSON.MGET k .n");
    EXPECT_PART(client, "NOPERM", "JSON.MSET k $ 1 other $ 1");
    EXPECT_PART(client, "NOPERM", "JSON.DEBUG MEMORY other");
    EXPECT_PART(client, "NOPERM", "GET k");
    redisFree(reader);
    redisFree(client);
    server_stop(&server);
}
END_TEST

/* The keys a and b are on different shards. */
static void use_two_shards(redisContext *client) {
    expect_soon(client, "+OK", "JSON.MSET a $ {\"n\":1} b $ {\"n\":2}");
    EXPECT(client, "+OK", "JSON.MSET a $.n 3 b $.n 4");
    EXPECT_PART(client, "out of range", "JSON.MSET a $.n 5 b $.n[0] 6");
    EXPECT(client, "[3 4]", "JSON.MGET a b n");
    EXPECT_PART(client, "WRONGTYPE", "LMOVE a b LEFT LEFT");
    EXPECT(client, "+OK", "RENAME a b");
    EXPECT(client, "3", "JSON.GET b n");
}

START_TEST(documents_cross_shards_and_move_with_their_slot) {
    struct server nodes[2];
    faces_start(nodes, 2, OPTIONS);
    faces_form(nodes, 2, 2);
    redisContext *client = standalone_connect(&nodes[0]);
    use_two_shards(client);
    collections_fill_documents(client);
    change_documents(client);
    const struct reply_text digests = node_ask(&nodes[1], DIGESTS);
    ck_assert_ptr_null(strstr(digests.bytes, "0000000000"));

    const struct reply_text id = move_begin(&nodes[0], MOVE_SLOT " " MOVE_SLOT);
    move_expect_end(&nodes[0], &id, "completed");
    node_expect_soon(&nodes[0], digests.bytes, DIGESTS);
    EXPECT(client, "[1,5]", "JSON.GET {t}large-json $..n");
    redisFree(client);
    nodes_stop(nodes, 2);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        documents_reach_a_replica_and_survive_a_crash,
        documents_obey_watches_tracking_memory_limits_and_users,
        documents_cross_shards_and_move_with_their_slot,
    };
    return unit_run(unit_suite("documents", tests, UNIT_COUNT(tests)));
}
