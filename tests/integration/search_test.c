/* FT.SEARCH, FT.AGGREGATE and FT.INFO on one server. */
#include "tests/integration/cold.h"

#define CREATE                                                                                     \
    "FT.CREATE i PREFIX 1 d: SCHEMA t TEXT g TAG n NUMERIC SORTABLE "                              \
    "v VECTOR HNSW 6 TYPE FLOAT32 DIM 2 DISTANCE_METRIC L2"
/* Enough for a search of many steps. */
#define MANY 6000
#define SORTED_SEARCH "FT.SEARCH i * SORTBY g DESC LIMIT 0 2 RETURN 1 n"
#define SORTED_REPLY "[:6000 d:999 [n 999] d:998 [n 998]]"

struct rig {
    struct server server;
    redisContext *client;
};

static struct rig rig_start(int workers_index, const char *option) {
    struct rig rig = {.server = server_start(server_worker_options[workers_index], option, NULL)};
    rig.client = server_connect(&rig.server);
    EXPECT(rig.client, "+OK", CREATE);
    return rig;
}

static void rig_stop(struct rig *rig) {
    redisFree(rig->client);
    server_stop(&rig->server);
}

/* Adds the documents d:0 to d:COUNT-1, whose field x has `padding` bytes. */
static void fill(redisContext *client, int count, int padding) {
    const char *script =
        "for i = 0, ARGV[1] - 1 do redis.call('HSET', 'd:' .. i, 'g', 'g' .. i, "
        "'n', i, 'v', struct.pack('<ff', i, 0), 'x', string.rep('x', ARGV[2])) end";
    freeReplyObject(redisCommand(client, "EVAL %s 0 %d %d", script, count, padding));
}

/* Sends a command with the query in place of %s, and the vector (x, 0) as the parameter b. */
static struct reply_text ask_near(redisContext *client, const char *command, const char *query,
                                  float x) {
    char format[256];
    const float vector[] = {x, 0};
    snprintf(format, sizeof(format), "%s PARAMS 2 b %%b DIALECT 2", command);
    redisAppendCommand(client, format, query, vector, sizeof(vector));
    for (int is_done = 0; is_done == 0;) {
        ck_assert_int_eq(redisBufferWrite(client, &is_done), REDIS_OK);
    }
    return client_read(client);
}

START_TEST(replies_have_the_shapes_of_redisearch) {
    struct rig rig = rig_start(_i, NULL);
    redisContext *client = rig.client;
    fill(client, 3, 1);
    EXPECT(client, ":1", "HSET d:1 t running");
    EXPECT(client, ":2", "HSET d:3 n 2.50 t runs,far");
    EXPECT(client, "[:4 d:3 [n 2.50 t runs,far]]", "FT.SEARCH i * SORTBY n DESC LIMIT 0 1");
    EXPECT(client, "[:2 d:3 [n 2.50] d:1 [n 1 y x]]",
           "FT.SEARCH i run SORTBY n DESC RETURN 5 x AS y none n");
    EXPECT(client, "[:2 d:1 d:3]", "FT.SEARCH i run NOCONTENT");
    EXPECT(client, "[:0]", "FT.SEARCH i run VERBATIM");
    EXPECT(client, "[:4]", "FT.SEARCH i * LIMIT 0 0");
    ck_assert_str_eq(
        ask_near(client, "FT.SEARCH i %s RETURN 2 g d", "*=>[KNN 2 @v $b AS d]", 1.75F).bytes,
        "[:2 d:2 [d 0.0625 g g2] d:1 [d 0.5625 g g1]]");
    ck_assert_str_eq(ask_near(client, "FT.AGGREGATE i %s GROUPBY 0 REDUCE SUM 1 d AS sum",
                              "@v:[VECTOR_RANGE 1 $b]=>{$YIELD_DISTANCE_AS: d}", 1.75F)
                         .bytes,
                     "[:1 [sum 0.625]]");
    EXPECT_PART(client,
                "[+index_name +i +index_options [] +index_definition [+key_type +HASH +prefixes "
                "[+d:] +default_score 1] +attributes [[+identifier +t +attribute +t +type +TEXT "
                "+WEIGHT 1] [+identifier +g +attribute +g +type +TAG +SEPARATOR +,] [+identifier "
                "+n +attribute +n +type +NUMERIC +SORTABLE +UNF] [+identifier +v +attribute +v "
                "+type +VECTOR +algorithm +HNSW +data_type +FLOAT32 +dim :2 +distance_metric +L2 "
                "+M :16 +ef_construction :200 +graph +none]] +num_docs :4 ",
                "FT.INFO i");

    EXPECT(client, "+OK", "JSON.SET j:1 $ {\"a\":\"x\",\"b\":{\"c\":[1]},\"n\":2}");
    EXPECT(client, "+OK", "FT.CREATE j ON JSON SCHEMA $.a AS a TAG $.n AS n NUMERIC");
    EXPECT_PART(client, "+indexing :0 +percent_indexed 1 ", "FT.INFO j");
    EXPECT(client, "[:1 j:1 [n 2 $ {\"a\":\"x\",\"b\":{\"c\":[1]},\"n\":2}]]",
           "FT.SEARCH j @a:{x} SORTBY n");
    EXPECT(client, "[:1 j:1 [a x $.b {\"c\":[1]} c [1]]]",
           "FT.SEARCH j * RETURN 7 a $.b b $.none $.b.c AS c");
    EXPECT(client, "[:1 j:1 [a [\"x\"] n [2]]]", "FT.SEARCH j * RETURN 2 a n DIALECT 3");

    EXPECT_PART(client, "proto :3", "HELLO 3");
    EXPECT(client,
           "{+attributes [] +format +STRING +results [{+id d:2 +extra_attributes {g g2} +values "
           "[]}] +total_results :1 +warning []}",
           "FT.SEARCH i @g:{g2} RETURN 1 g");
    EXPECT_PART(client, "+results [{+id d:1 +score ", "FT.SEARCH i run NOCONTENT WITHSCORES");
    EXPECT_PART(client, "+type +NUMERIC +flags [+SORTABLE +UNF]}", "FT.INFO i");
    rig_stop(&rig);
}
END_TEST

START_TEST(results_have_the_stored_numbers) {
    struct rig rig = rig_start(_i, NULL);
    redisContext *client = rig.client;
    static const char *const stored[] = {"2.5",
                                         "2.50",
                                         "007",
                                         "1e3",
                                         "-0",
                                         "+inf",
                                         "0.000001",
                                         "-12",
                                         "0.1234567890123",
                                         "9007199254740993",
                                         "1800000000.654321",
                                         "1234567890123456789"};
    char command[128];
    char expected[128];
    for (size_t i = 0; i < UNIT_COUNT(stored); i++) {
        snprintf(command, sizeof(command), "HSET d:1 n %s", stored[i]);
        EXPECT(client, i == 0 ? ":1" : ":0", command);
        snprintf(expected, sizeof(expected), "[:1 d:1 [n %s]]", stored[i]);
        EXPECT(client, expected, "FT.SEARCH i * SORTBY n RETURN 1 n");
        snprintf(expected, sizeof(expected), "[:1 [n %s]]", stored[i]);
        EXPECT(client, expected, "FT.AGGREGATE i * LOAD 1 n");
        EXPECT(client, expected, "FT.AGGREGATE i * SORTBY 1 @n LOAD *");
    }
    EXPECT(client, ":1", "HSET d:2 n 1234567890123456788");
    EXPECT(client, ":1", "HSET d:3 n 9.12345678901234");
    EXPECT(client, ":1", "HSET d:4 n 9.123456789012340");
    EXPECT(client,
           "[:3 [n 9.12345678901234 c 2] [n 1234567890123456788 c 1] [n 1234567890123456789 c 1]]",
           "FT.AGGREGATE i * GROUPBY 1 @n REDUCE COUNT 0 AS c SORTBY 1 @n");
    EXPECT(client, "[:1 [d 3 m 9.12345678901234]]",
           "FT.AGGREGATE i * GROUPBY 0 REDUCE COUNT_DISTINCT 1 @n AS d REDUCE MIN 1 @n AS m");
    EXPECT(client, "[:4 [n 9.12345678901234] [n 9.123456789012340]]",
           "FT.AGGREGATE i * SORTBY 1 @n MAX 2");

    EXPECT(client, "+OK", "FT.CREATE j ON JSON SCHEMA $.a AS a NUMERIC $.b AS b NUMERIC");
    EXPECT(client, "+OK",
           "JSON.SET j:1 $ {\"a\":[null,1234567890123456789,1],\"b\":1800000000.654321}");
    EXPECT(client, "[:1 j:1 [a 1234567890123456789 b 1800000000.654321]]",
           "FT.SEARCH j * RETURN 2 a b");
    EXPECT(client, "[:1 [a 1234567890123456789 b 1800000000.654321]]",
           "FT.AGGREGATE j * LOAD 2 a b");
    EXPECT(client, "-Property `c` not loaded nor in schema",
           "FT.AGGREGATE j * LOAD * FILTER @c!=1");
    EXPECT(client, "-Property `c` not loaded nor in schema",
           "FT.AGGREGATE j * LOAD 1 c GROUPBY 1 @c");
    rig_stop(&rig);
}
END_TEST

START_TEST(default_dialect_applies_without_dialect) {
    struct rig rig = rig_start(_i, NULL);
    redisContext *client = rig.client;
    fill(client, 3, 1);
    EXPECT(client, "[:3]", "FT.SEARCH i -@g:{g0}@n:[1,1] LIMIT 0 0");
    EXPECT(client, "[:1]", "FT.SEARCH i -@g:{g0}@n:[1,1] LIMIT 0 0 PARAMS 2 a b");
    EXPECT(client, "[:3]", "FT.SEARCH i -@g:{g0}@n:[1,1] LIMIT 0 0 PARAMS 2 a b DIALECT 1");
    EXPECT(client, "+OK", "CONFIG SET search-default-dialect 2");
    EXPECT(client, "[:1]", "FT.AGGREGATE i -@g:{g0}@n:[1,1] LIMIT 0 0");
    EXPECT(client, "[:3]", "FT.SEARCH i -@g:{g0}@n:[1,1] LIMIT 0 0 DIALECT 1");
    /* An entry node of 0.5.0 sends no dialect, and uses 1. */
    EXPECT_PART(client, "need DIALECT 2", "FT.SEARCH i @n>1 _PART x");
    rig_stop(&rig);
}
END_TEST

START_TEST(long_search_is_one_command_and_runs_at_once_in_a_transaction) {
    struct rig rig = rig_start(_i, NULL);
    redisContext *client = rig.client;
    fill(client, MANY, 100);
    redisContext *monitor = server_connect(&rig.server);
    EXPECT(monitor, "+OK", "MONITOR");
    EXPECT(client, SORTED_REPLY, SORTED_SEARCH);
    EXPECT(client, "+PONG", "PING");
    ck_assert_ptr_nonnull(strstr(client_read(monitor).bytes, "FT.SEARCH"));
    ck_assert_ptr_nonnull(strstr(client_read(monitor).bytes, "PING"));
    redisFree(monitor);
    EXPECT_PART(client, "cmdstat_ft.search:calls=1,", "INFO commandstats");

    redisReply *large = redisCommand(client, "FT.SEARCH i * SORTBY n LIMIT 0 10000");
    ck_assert_uint_eq(large->elements, 1 + 2 * MANY);
    ck_assert_str_eq(large->element[2 * MANY - 1]->str, "d:5999");
    freeReplyObject(large);

    EXPECT(client, ":12001", "EVAL return(#redis.call('FT.SEARCH','i','*','LIMIT',0,9999)) 0");
    EXPECT(client, ":6001", "EVAL return(#redis.call('FT.AGGREGATE','i','*','LOAD',1,'x')) 0");
    /* With TIMEOUT, even a script's search works in slices. */
    EXPECT(client, ":6001",
           "EVAL return(#redis.call(unpack(ARGV))) 0 FT.AGGREGATE i * LOAD * TIMEOUT 9999999");
    EXPECT(client, "+OK", "MULTI");
    EXPECT(client, "+QUEUED", SORTED_SEARCH);
    EXPECT(client, "+QUEUED", "DEL d:999");
    EXPECT(client, "+QUEUED", "FT.AGGREGATE i * GROUPBY 0 REDUCE COUNT 0 AS c");
    EXPECT(client, "[" SORTED_REPLY " :1 [:1 [c 5999]]]", "EXEC");
    rig_stop(&rig);
}
END_TEST

START_TEST(user_finds_only_the_keys_that_its_selector_for_the_command_may_read) {
    struct rig rig = rig_start(_i, NULL);
    redisContext *client = rig.client;
    fill(client, 30, 1);
    EXPECT(client, "+OK", "ACL SETUSER app on >secret ~d:1? %W~d:2? +@all -@search");
    freeReplyObject(redisCommand(client, "ACL SETUSER app %s", "(%R~d:?5 %W~d:7 +@search)"));
    EXPECT(client, "+OK", "AUTH app secret");
    EXPECT(client, "[:2 d:15 d:25]", "FT.SEARCH i * NOCONTENT");
    EXPECT(client, "[:2]", "EVAL return(redis.call('FT.SEARCH','i','*','LIMIT',0,0)) 0");
    EXPECT(client, "[:1 [s 40]]", "FT.AGGREGATE i * GROUPBY 0 REDUCE SUM 1 n AS s");
    EXPECT_PART(client, "+num_docs :2 ", "FT.INFO i");
    ck_assert_str_eq(ask_near(client, "FT.SEARCH i %s NOCONTENT", "*=>[KNN 1 @v $b]", 0).bytes,
                     "[:1 d:15]");
    rig_stop(&rig);
}
END_TEST

/* Spills all documents, once they are indexed. */
static void spill(redisContext *client, int count) {
    EXPECT(client, "[:0]", "FT.SEARCH i none");
    EXPECT(client, "+OK", "CONFIG SET maxmemory 1");
    expect_info(client, "tarn_cold_keys", count);
    EXPECT(client, "+OK", "CONFIG SET maxmemory 0");
}

START_TEST(values_on_disk_are_fetched_ahead_and_stay_cold) {
    struct rig rig = rig_start(_i, "--cold-size-max 1gb");
    redisContext *client = rig.client;
    fill(client, 1000, 2000);
    spill(client, 1000);
    EXPECT(client, "[:1000 d:999 [n 999] d:998 [n 998]]", SORTED_SEARCH);
    EXPECT(client, "[:1 [c 1000]]", "FT.AGGREGATE i * GROUPBY 0 REDUCE COUNT_DISTINCT 1 g AS c");
    ck_assert_str_eq(
        ask_near(client, "FT.SEARCH i %s RETURN 1 g", "*=>[KNN 2 @v $b]", 70.25F).bytes,
        "[:2 d:70 [g g70] d:71 [g g71]]");
    redisReply *all = redisCommand(client, "FT.SEARCH i * RETURN 1 x LIMIT 0 1000");
    ck_assert_uint_eq(all->elements, 2001);
    ck_assert_uint_eq(all->element[2000]->element[1]->len, 2000);
    freeReplyObject(all);
    EXPECT(client, "+OK", "FT.CREATE later SCHEMA n NUMERIC");
    EXPECT(client, "[:1000]", "FT.SEARCH later * LIMIT 0 0");
    ck_assert_int_eq(info(client, "tarn_cold_keys"), 1000);
    EXPECT(client, "+OK", "FT.DROPINDEX later DD");
    EXPECT(client, ":0", "DBSIZE");
    ck_assert_int_eq(info(client, "tarn_cold_blocking_reads"), 0);
    rig_stop(&rig);
}
END_TEST

/* Starts a search on a new connection, and returns once it waits for the stalled disk. */
static redisContext *begin_stalled(const struct rig *rig, struct cold_disk *disk) {
    redisContext *searcher = server_connect(&rig->server);
    EXPECT(searcher, "+OK", "AUTH app secret");
    disk->reads.stall = true;
    client_send(searcher, SORTED_SEARCH);
    client_send(searcher, "FT.AGGREGATE i * GROUPBY 0 REDUCE COUNT 0 AS c");
    eventually_part(client_ask(rig->client, "CLIENT LIST").bytes, "waiting-for=cold");
    return searcher;
}

/* A stalled disk keeps a search between two of its runs. */
START_TEST(unfinished_search_ends_with_its_connection_or_its_permission) {
    struct cold_disk *disk = cold_disk_begin();
    struct rig rig = rig_start(_i, "--cold-size-max 1gb");
    cold_disk_end();
    redisContext *client = rig.client;
    fill(client, 1000, 2000);
    spill(client, 1000);
    EXPECT(client, "+OK", "ACL SETUSER app on >secret ~* +@all");
    redisContext *searcher = begin_stalled(&rig, disk);
    EXPECT(client, ":1", "CLIENT KILL USER app");
    disk->reads.stall = false;
    expect_closed(searcher);
    redisFree(searcher);

    searcher = begin_stalled(&rig, disk);
    EXPECT(client, "+OK", "ACL SETUSER app -ft.search");
    disk->reads.stall = false;
    ck_assert_ptr_nonnull(strstr(client_read(searcher).bytes, "-NOPERM"));
    EXPECT_NEXT(searcher, "[:1 [c 1000]]");
    redisFree(searcher);
    rig_stop(&rig);
}
END_TEST

START_TEST(filling_pauses_above_maxmemory_and_resumes) {
    struct rig rig = rig_start(_i, NULL);
    redisContext *client = rig.client;
    const char *refusal = "-OOM The search index 'late' is incomplete";
    fill(client, 300, 1);
    EXPECT(client, "[:300]", "FT.SEARCH i * LIMIT 0 0");
    EXPECT(client, "+OK", "MULTI");
    EXPECT(client, "+QUEUED", "FT.CREATE late SCHEMA g TAG");
    EXPECT(client, "+QUEUED", "FT.CREATE dropped SCHEMA g TAG");
    EXPECT(client, "+QUEUED", "CONFIG SET maxmemory 1");
    EXPECT(client, "[+OK +OK +OK]", "EXEC");
    EXPECT_PART(client, refusal, "FT.SEARCH late *");
    EXPECT_PART(client, refusal, "EVAL return(redis.call('FT.SEARCH','late','*')) 0");
    EXPECT(client, "+OOM: paused until memory is available",
           "EVAL local\ti=redis.call('FT.INFO','late');return(i[#i][8]) 0");
    EXPECT(client, "[:300]", "FT.SEARCH i * LIMIT 0 0");
    EXPECT_PART(client, "-OOM", "FT.DROPINDEX dropped DD");
    EXPECT(client, "+OK", "FT.DROPINDEX dropped");
    server_expect_log(&rig.server, "index 'late' is paused");
    ck_assert_uint_eq(server_log_count(&rig.server, "index 'late' is paused"), 1);
    EXPECT(client, "+OK", "CONFIG SET maxmemory 0");
    EXPECT(client, "[:300]", "FT.SEARCH late * LIMIT 0 0");
    rig_stop(&rig);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        replies_have_the_shapes_of_redisearch,
        results_have_the_stored_numbers,
        default_dialect_applies_without_dialect,
        long_search_is_one_command_and_runs_at_once_in_a_transaction,
        user_finds_only_the_keys_that_its_selector_for_the_command_may_read,
        values_on_disk_are_fetched_ahead_and_stay_cold,
        unfinished_search_ends_with_its_connection_or_its_permission,
        filling_pauses_above_maxmemory_and_resumes,
    };
    return unit_run(server_suite("search", tests, UNIT_COUNT(tests)));
}
