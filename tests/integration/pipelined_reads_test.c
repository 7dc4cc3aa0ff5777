/* Pipelined reads over several shards take few round trips, and behave as if they ran in order. */
#include "tests/integration/tunnels.h"

#define NODES 3
#define ROUNDS 30 /* of reads on all shards, before the read that a check is about */
#define TTL_MS 150

/* The keys "b", "c" and "a" are on the first, second and third shard. */
enum { OWNER_OF_B, ENTRY, OWNER_OF_A };

struct scene {
    struct server nodes[NODES];
    redisContext *admins[NODES]; /* at the main ports */
    redisContext *client;        /* at the standalone port of ENTRY; new for each check */
};

/* Sends ROUNDS reads for each shard, followed by more commands, in one write. */
static void send_stretch(const struct scene *scene, const char *commands) {
    struct reply_text text = {.length = 0};
    for (int i = 0; i < ROUNDS; i++) {
        text = text_of("%sGET b\nGET a\nGET c\n", text.bytes);
    }
    pipeline_send(scene->client, text_of("%s%s", text.bytes, commands).bytes);
}

/* Expects the replies to the reads that send_stretch() has added. */
static void expect_rounds(const struct scene *scene) {
    for (int i = 0; i < ROUNDS; i++) {
        EXPECT_NEXT(scene->client, "B");
        EXPECT_NEXT(scene->client, "A");
        EXPECT_NEXT(scene->client, "C");
    }
}

/* Stops the owner of "a", sends a stretch, and waits until the owner of "b" has answered. A failed
 * stretch gets one answer, so the wait ends even then. */
static void send_stalled_stretch(const struct scene *scene, const char *commands) {
    const long long before = info(scene->admins[ENTRY], "tarn_forward_requests");
    server_pause(&scene->nodes[OWNER_OF_A]);
    send_stretch(scene, commands);
    eventually_int(info(scene->admins[ENTRY], "tarn_forward_requests"), >, before);
}

/* Adds up the number that follows a prefix in the INFO of all nodes. */
static long long sum_of(const struct scene *scene, const char *prefix) {
    long long sum = 0;
    for (size_t i = 0; i < NODES; i++) {
        redisReply *reply = redisCommand(scene->admins[i], "INFO stats commandstats errorstats");
        const char *found = strstr(reply->str, prefix);
        sum += found == NULL ? 0 : strtoll(found + strlen(prefix), NULL, 10);
        freeReplyObject(reply);
    }
    return sum;
}

/* Each command has its own reply or error. */
static void check_replies(struct scene *scene) {
    pipeline_expect(scene->client, "HSET {a}h f v\nSADD {b}s x\n", ":1 :1");
    send_stretch(scene, "MGET a b {a}no c a\nGET {a}h\nEXISTS a b {b}no c\nHGETALL {a}h\n"
                        "SUNION {b}s {b}no\nMGET a {a}h\nGET\nSET {a}no 1\nGET {a}no\n");
    expect_rounds(scene);
    const char *const replies[] = {"[A B nil C A]", "-WRONGTYPE", ":3",  "[f v]", "[x]",
                                   "[A nil]",       "-ERR wrong", "+OK", "1"};
    for (size_t i = 0; i < UNIT_COUNT(replies); i++) {
        expect_next_part(scene->client, replies[i]);
    }
}

/* A stretch takes two flights to each other shard, even if another key of a slot is written. This
 * check comes first, while the entry node has never sent a request to itself. */
static void check_round_trips(struct scene *scene) {
    for (struct patience patience = PATIENCE;;) {
        const long long before = info(scene->admins[ENTRY], "tarn_forward_flights");
        send_stalled_stretch(scene, "");
        node_do(&scene->nodes[OWNER_OF_B], "SET {b}other 1");
        server_resume(&scene->nodes[OWNER_OF_A]);
        expect_rounds(scene);
        const long long flights = info(scene->admins[ENTRY], "tarn_forward_flights") - before;
        if (flights == 2LL * (NODES - 1)) {
            break;
        }
        patience_wait(&patience, "the pipeline took %lld flights", flights);
    }
}

/* A read shows every change that was made before an earlier read of its pipeline ran. */
static void check_conflicts(struct scene *scene) {
    static const struct {
        const char *setup;
        const char *read;
        const char *change; /* NULL: the time to live passes */
        const char *reply;
    } cases[] = {
        {"SET {b}1 old", "GET {b}1\n", "SET {b}1 new", "new"},
        {"DEL {b}2", "MGET c b {b}2\n", "RENAME {b}1 {b}2", "[C B new]"},
        {"SET {b}3 old PX 150", "GET {b}3\n", NULL, "nil"},
        {"HSETEX {b}4 PX 150 FIELDS 1 f v", "HGETALL {b}4\n", NULL, "[stays v]"},
        {"XREADGROUP GROUP g c STREAMS {b}5 >", "XPENDING {b}5 g - + 1\n", "XACK {b}5 g 1-1", "[]"},
    };
    redisContext *owner = scene->admins[OWNER_OF_B];
    pipeline_expect(owner,
                    "DEBUG SET-ACTIVE-EXPIRE 0\nHSET {b}4 stays v\nXADD {b}5 1-1 f v\n"
                    "XGROUP CREATE {b}5 g 0\n",
                    "+OK :1 1-1 +OK");
    eventually_part(client_ask(owner, "HSETEX {b}6 PX 150 FIELDS 1 f v").bytes, ":1");
    for (size_t i = 0; i < UNIT_COUNT(cases); i++) {
        ck_assert(client_ask(owner, cases[i].setup).bytes[0] != '-');
        send_stalled_stretch(scene, cases[i].read);
        if (cases[i].change == NULL) {
            server_sleep_ms(TTL_MS + 1); /* pacing */
        } else {
            ck_assert(client_ask(owner, cases[i].change).bytes[0] != '-');
        }
        server_resume(&scene->nodes[OWNER_OF_A]);
        expect_rounds(scene);
        EXPECT_NEXT(scene->client, cases[i].reply);
    }
}

/* Reads that are repeated after a conflict still appear once in MONITOR and the statistics. */
static void check_counts(struct scene *scene) {
    redisContext *monitor = standalone_connect(&scene->nodes[ENTRY]);
    for (size_t i = 0; i < NODES; i++) {
        EXPECT(scene->admins[i], "+OK", "CONFIG RESETSTAT");
    }
    EXPECT(monitor, "+OK", "MONITOR");
    send_stalled_stretch(scene, "STRLEN {b}new\nLLEN a\nGET {a}missing\nECHO end\n");
    node_do(&scene->nodes[OWNER_OF_B], "SET {b}new 1");
    server_resume(&scene->nodes[OWNER_OF_A]);
    expect_rounds(scene);
    EXPECT_NEXT(scene->client, ":1");
    expect_next_part(scene->client, "-WRONGTYPE");
    EXPECT_NEXT(scene->client, "nil");
    EXPECT_NEXT(scene->client, "end");
    pipeline_expect(scene->client, "DEL {a}end\nDEL {b}end\nDEL {c}end\n", ":0 :0 :0");
    ck_assert_int_eq(sum_of(scene, "cmdstat_get:calls="), NODES * ROUNDS + 1);
    ck_assert_int_eq(sum_of(scene, "cmdstat_strlen:calls="), 1);
    ck_assert_int_eq(sum_of(scene, "errorstat_WRONGTYPE:count="), 1);
    ck_assert_int_eq(sum_of(scene, "keyspace_hits:"), NODES * ROUNDS + 2);
    ck_assert_int_eq(sum_of(scene, "keyspace_misses:"), 1);
    int gets = 0;
    for (int ends = 0; ends < NODES;) {
        const struct reply_text line = client_read(monitor);
        gets += strstr(line.bytes, "\"GET\"") != NULL;
        ends += strstr(line.bytes, "\"DEL\"") != NULL;
    }
    ck_assert_int_eq(gets, NODES * ROUNDS + 1);
    redisFree(monitor);
}

/* An MGET counts once although three shards run a share of it. */
static void check_shares(struct scene *scene) {
    for (struct patience patience = PATIENCE;;) {
        const long long before = sum_of(scene, "cmdstat_mget:calls=");
        send_stretch(scene, "MGET a b c\n");
        expect_rounds(scene);
        EXPECT_NEXT(scene->client, "[A B C]");
        pipeline_expect(scene->client, "GET a\nGET b\n", "A B");
        const long long calls = sum_of(scene, "cmdstat_mget:calls=") - before;
        if (calls == 1) {
            break;
        }
        patience_wait(&patience, "MGET counted as %lld calls", calls);
    }
}

/* The entry node and the owner both check the user. */
static void check_users(struct scene *scene) {
    node_do(&scene->nodes[ENTRY], "ACL SETUSER ann on >secret ~? ~{b}* +@read");
    node_do(&scene->nodes[OWNER_OF_A], "ACL SETUSER ann on >secret ~* +@read");
    node_do(&scene->nodes[OWNER_OF_B], "ACL SETUSER ann on >secret ~b +@read");
    EXPECT(scene->client, "+OK", "AUTH ann secret");
    for (int i = 0; i < 2; i++) {
        send_stretch(scene, i == 0 ? "GET {a}secret\nGET a\n" : "GET {b}secret\nGET a\n");
        expect_rounds(scene);
        expect_next_part(scene->client, "-NOPERM");
        EXPECT_NEXT(scene->client, "A");
    }
    ck_assert_int_eq(sum_of(scene, "errorstat_NOPERM:count="), 2);
}

/* The keys of a stretch are tracked. */
static void check_tracking(struct scene *scene) {
    EXPECT_PART(scene->client, "server", "HELLO 3");
    EXPECT(scene->client, "+OK", "CLIENT TRACKING on");
    send_stretch(scene, "MGET {c}cached {a}cached\n");
    expect_rounds(scene);
    EXPECT_NEXT(scene->client, "[nil nil]");
    node_do(&scene->nodes[OWNER_OF_A], "SET {a}cached 1");
    expect_next_part(scene->client, "invalidate [{a}cached]");
    node_do(&scene->nodes[ENTRY], "SET {c}cached 1");
    expect_next_part(scene->client, "invalidate [{c}cached]");
}

/* While one shard stalls, the entry node does not collect the large replies of another. */
static void check_large_values(struct scene *scene) {
    static const size_t sizes[] = {300000, 3000000};
    for (size_t i = 0; i < UNIT_COUNT(sizes); i++) {
        EXPECT_PART(scene->client, ":3", text_of("SETRANGE {b}big %zu x", sizes[i] - 1).bytes);
        const long long before = info(scene->admins[ENTRY], "tarn_forward_received_bytes");
        send_stalled_stretch(scene, "GET {b}big\nGET {b}big\nGET {b}big\nGET {b}big\n");
        server_sleep_ms(TTL_MS); /* pacing */
        ck_assert_int_lt(info(scene->admins[ENTRY], "tarn_forward_received_bytes") - before,
                         1000000);
        server_resume(&scene->nodes[OWNER_OF_A]);
        expect_rounds(scene);
        for (int j = 0; j < 4; j++) {
            redisReply *reply = NULL;
            ck_assert_int_eq(redisGetReply(scene->client, (void **)&reply), REDIS_OK);
            ck_assert_uint_eq(reply->len, sizes[i]);
            freeReplyObject(reply);
        }
    }
}

/* A flush outdates the reads of its shard. */
static void check_flush(struct scene *scene) {
    send_stalled_stretch(scene, "GET {b}other\n");
    pipeline_expect(scene->admins[OWNER_OF_B], "FLUSHALL\n", "+OK");
    server_resume(&scene->nodes[OWNER_OF_A]);
    for (int i = 0; i < NODES * ROUNDS; i++) {
        client_read(scene->client);
    }
    EXPECT_NEXT(scene->client, "nil");
}

START_TEST(pipelined_reads_behave_as_on_one_server) {
    static void (*const checks[])(struct scene *) = {
        check_round_trips, check_replies,  check_conflicts,    check_counts, check_shares,
        check_users,       check_tracking, check_large_values, check_flush};
    struct scene scene;
    const struct reply_text options = patient_options(server_worker_options[_i]);
    faces_start(scene.nodes, NODES, text_of("%s --enable-debug-command yes", options.bytes).bytes);
    faces_form(scene.nodes, NODES, NODES);
    for (size_t i = 0; i < NODES; i++) {
        scene.admins[i] = server_connect(&scene.nodes[i]);
    }
    for (size_t i = 0; i < UNIT_COUNT(checks); i++) {
        scene.client = standalone_connect(&scene.nodes[ENTRY]);
        pipeline_expect(scene.client, "SET a A\nSET b B\nSET c C\n", "+OK +OK +OK");
        send_stretch(&scene, ""); /* This opens the links of the client's worker. */
        expect_rounds(&scene);
        pipeline_expect(scene.client, "GET a\nGET b\n", "A B");
        checks[i](&scene);
        redisFree(scene.client);
    }
    for (size_t i = 0; i < NODES; i++) {
        redisFree(scene.admins[i]);
    }
    nodes_stop(scene.nodes, NODES);
}
END_TEST

int main(void) {
    const TTest *tests[] = {pipelined_reads_behave_as_on_one_server};
    return unit_run(server_suite("pipelined_reads", tests, UNIT_COUNT(tests)));
}
