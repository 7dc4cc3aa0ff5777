/* Large collections pause nobody: whatever happens to one, no tick of a worker does more than its
 * bounds allow. INFO workers tells the most that a tick ever did; no time is looked at. */
#include "base/structures/sequence.h"
#include "core/store/image/cut.h"
#include "core/store/slot.h"
#include "node/moves/migrate/migrate.h"
#include "node/worker/slots/digesting.h"
#include "node/worker/state/worker.h"
#include "tests/integration/replicas.h"

#define ELEMENTS SERVER_SHARE(1000000)
#define AT_ONCE 100
/* What a piece has more than its bound: an element, or all of a bucket or a leaf. */
#define PIECE_MORE_BYTES ((uint64_t)64 * 1024)
#define OPTIONS "--workers 1 --digest-check-period 0 --auto-aof-rewrite-percentage 0 --save"
/* Slots are compared in their order: all keys are in one of the first. */
#define SLOTS_COMPARED 64

static const struct type_row {
    const char *name;
    const char *add[2];     /* command, and what stands before the number of each element */
    const char *changes[2]; /* of a key, with a number */
    const char *pop;
} rows[] = {
    {"list", {"RPUSH", ""}, {"LSET %s %d changed", "LINSERT %s BEFORE 100 %d"}, "LPOP %s 1000"},
    {"set", {"SADD", "member:"}, {"SADD %s new:%d", "SREM %s member:%d"}, "SPOP %s 1000"},
    {"integers", {"SADD", ""}, {"SADD %s word:%d", "SREM %s %d"}, "SPOP %s 1000"},
    {"sorted set",
     {"ZADD", "member:"},
     {"ZADD %s -1 new:%d", "ZINCRBY %s 0.5 member:%d"},
     "ZPOPMIN %s 1000"},
};

struct stage {
    struct server server;
    redisContext *client;
    const struct type_row *row;
    char key[32];
    char other[32]; /* in the same slot */
};

/* ---- the work of ticks ---- */

static uint64_t most(redisContext *client, const char *what) {
    char field[64];
    snprintf(field, sizeof(field), "tick_%s_max=", what);
    redisReply *reply = redisCommand(client, "INFO workers");
    ck_assert_ptr_nonnull(reply);
    const char *found = strstr(reply->str, field);
    ck_assert_msg(found != NULL, "INFO has no %s", field);
    uint64_t number = strtoull(found + strlen(field), NULL, 10);
    freeReplyObject(reply);
    return number;
}

/* Since the last time: some, and not too much. */
static void expect_work(const struct stage *stage, const char *what, uint64_t bound) {
    uint64_t found = most(stage->client, what);
    ck_assert_msg(found > 0 && found <= bound, "%s: %llu %s in one tick, and %llu are allowed",
                  stage->row->name, (unsigned long long)found, what, (unsigned long long)bound);
}

static void forget_work(const struct stage *stage) {
    EXPECT(stage->client, "+OK", "CONFIG RESETSTAT");
}

/* ---- what happens to it ---- */

static void read_numbers(redisContext *client, int count) {
    for (int i = 0; i < count; i++) {
        redisReply *reply = NULL;
        ck_assert_int_eq(redisGetReply(client, (void **)&reply), REDIS_OK);
        ck_assert_msg(reply->type != REDIS_REPLY_ERROR, "%s", reply->str);
        freeReplyObject(reply);
    }
}

static void add(const struct stage *stage, int from, int count) {
    char words[2 * AT_ONCE][24];
    const char *arguments[2 + 2 * AT_ONCE] = {stage->row->add[0], stage->key};
    int used = 0;
    for (int i = from; i < from + count; i++) {
        if (strcmp(stage->row->add[0], "ZADD") == 0) {
            snprintf(words[used++], sizeof(words[0]), "%d", i * 7 % ELEMENTS);
        }
        snprintf(words[used++], sizeof(words[0]), "%s%d", stage->row->add[1], i);
    }
    for (int i = 0; i < used; i++) {
        arguments[2 + i] = words[i];
    }
    redisAppendCommandArgv(stage->client, 2 + used, arguments, NULL);
}

/* In large pieces, and the last part element by element: that is looked at. */
static void grow(const struct stage *stage) {
    const int single = ELEMENTS / 20;
    for (int i = 0; i < ELEMENTS - single; i += AT_ONCE) {
        add(stage, i, AT_ONCE);
        if (i / AT_ONCE % 10 == 9) {
            read_numbers(stage->client, 10);
        }
    }
    read_numbers(stage->client, (ELEMENTS - single) / AT_ONCE % 10);
    forget_work(stage);
    for (int i = ELEMENTS - single; i < ELEMENTS; i += AT_ONCE) {
        for (int j = 0; j < AT_ONCE; j++) {
            add(stage, i + j, 1);
        }
        read_numbers(stage->client, AT_ONCE);
    }
    ck_assert_uint_le(most(stage->client, "buckets"),
                      AT_ONCE * TABLE_STEPS_MAX + TICK_EXPIRE_BUCKETS_MAX);
}

static void change(const struct stage *stage, int number) {
    for (size_t i = 0; i < UNIT_COUNT(stage->row->changes); i++) {
        redisAppendCommand(stage->client, stage->row->changes[i], stage->key,
                           (int)((unsigned)number * 7919U % (unsigned)(ELEMENTS / 2)));
    }
    read_numbers(stage->client, (int)UNIT_COUNT(stage->row->changes));
}

static void wait_for_burials(const struct stage *stage) {
    for (struct patience patience = PATIENCE_WITH(.interval_ms = 1);
         info(stage->client, "lazyfree_pending_objects") > 0;) {
        patience_wait(&patience, "objects are still waiting to be freed");
    }
}

/* A snapshot without an RDB file, which would take no worker's time, but the test's. */
static void save_under_writes(const struct stage *stage) {
    EXPECT(stage->client, "+Background append only file rewriting started", "BGREWRITEAOF");
    for (int i = 0; info(stage->client, "aof_rewrite_in_progress") == 1; i++) {
        change(stage, i);
    }
    expect_work(stage, "cut_bytes", CUT_STEP_BYTES + CUT_BYTES_AT_ONCE + PIECE_MORE_BYTES);
    expect_work(stage, "buckets", CUT_STEP_BUCKETS + TICK_EXPIRE_BUCKETS_MAX + AT_ONCE);
    wait_for_burials(stage); /* Of what was copied for the snapshot. */
}

/* Within a slot it is handed over, in the log too. */
static void rename_it(const struct stage *stage) {
    char command[96];
    long long log_bytes = info(stage->client, "aof_current_size");
    snprintf(command, sizeof(command), "RENAME %s %s", stage->key, stage->other);
    EXPECT(stage->client, "+OK", command);
    snprintf(command, sizeof(command), "RENAME %s %s", stage->other, stage->key);
    EXPECT(stage->client, "+OK", command);
    ck_assert_int_lt(info(stage->client, "aof_current_size") - log_bytes, 1000);
    ck_assert_uint_eq(most(stage->client, "buried"), 0);
    ck_assert_uint_eq(most(stage->client, "cut_bytes"), 0);
}

static void migrate_it(const struct stage *stage, const struct server *target) {
    char command[96];
    snprintf(command, sizeof(command), "MIGRATE 127.0.0.1 %d %s 0 60000 COPY", target->port,
             stage->key);
    EXPECT(stage->client, "+OK", command);
    /* The end of measuring it, and the first piece. */
    expect_work(stage, "cut_bytes", 2 * (MIGRATE_PIECE_BYTES + PIECE_MORE_BYTES));
}

static void digest_it(const struct stage *stage, const struct server *target) {
    redisContext *replica = server_connect(target);
    follow(replica, stage->server.port);
    wait_for_link(replica, true);
    forget_work(stage);
    EXPECT(stage->client, "+OK", "CONFIG SET digest-check-period 1");
    for (int i = 0; info(stage->client, "tarn_digests_compared") < SLOTS_COMPARED; i++) {
        change(stage, i);
    }
    EXPECT(stage->client, "+OK", "CONFIG SET digest-check-period 0");
    ck_assert_int_eq(info(stage->client, "tarn_digest_differences"), 0);
    expect_work(stage, "cut_bytes", DIGESTING_STEP_BYTES + CUT_BYTES_AT_ONCE + PIECE_MORE_BYTES);
    redisFree(replica);
}

/* The rest is deleted. */
static void empty_it(const struct stage *stage) {
    char command[96];
    snprintf(command, sizeof(command), stage->row->pop, stage->key);
    for (int i = 0; i < ELEMENTS / 2000; i++) {
        redisAppendCommand(stage->client, command);
        read_numbers(stage->client, 1);
    }
    ck_assert_uint_le(most(stage->client, "buried"),
                      TICK_BURIED_ELEMENTS_MAX + SEQUENCE_LEAF_BYTES_MAX);
    forget_work(stage);
    snprintf(command, sizeof(command), "DEL %s", stage->key);
    EXPECT(stage->client, ":1", command);
    wait_for_burials(stage);
    expect_work(stage, "buried", TICK_BURIED_ELEMENTS_MAX + SEQUENCE_LEAF_BYTES_MAX);
}

START_TEST(no_tick_does_more_than_its_bounds_whatever_happens_to_a_large_collection) {
    struct stage stage = {.row = &rows[_i], .server = server_start(OPTIONS, NULL)};
    struct server target = server_start(OPTIONS, NULL);
    stage.client = server_connect(&stage.server);
    for (int i = 0; i == 0 || slot_of_key(span_of_string(stage.key)) >= SLOTS_COMPARED / 2; i++) {
        snprintf(stage.key, sizeof(stage.key), "{%d}key", i);
        snprintf(stage.other, sizeof(stage.other), "{%d}other", i);
    }
    grow(&stage);
    forget_work(&stage);
    save_under_writes(&stage);
    forget_work(&stage);
    rename_it(&stage);
    migrate_it(&stage, &target);
    digest_it(&stage, &target);
    forget_work(&stage);
    empty_it(&stage);
    redisFree(stage.client);
    server_stop(&target);
    server_stop(&stage.server);
}
END_TEST

int main(void) {
    Suite *suite = suite_create("pause");
    TCase *cases = tcase_create("types");
    tcase_set_timeout(cases, UNIT_TIMEOUT_SECONDS);
    tcase_add_loop_test(cases,
                        no_tick_does_more_than_its_bounds_whatever_happens_to_a_large_collection, 0,
                        (int)UNIT_COUNT(rows));
    suite_add_tcase(suite, cases);
    return unit_run(suite);
}
