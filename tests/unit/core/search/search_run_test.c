/* Searches in steps, over several stores and shards, and beside writes. */
#include "base/headroom.h"
#include "base/memory.h"
#include "core/commands/families.h"
#include "core/search/commands/named_index.h"
#include "core/search/commands/search_define.h"
#include "core/search/commands/search_read.h"
#include "core/search/run/search_host.h"
#include "core/search/run/search_merge.h"
#include "core/store/hidden_slots.h"
#include "tests/simulation/seeds.h"
#include "tests/unit/core/commands/call_harness.h"
#include "tests/unit/unit.h"

#define DOCUMENTS 300
#define SHARDS 3
#define STORES 4
#define ARGS_MAX 48
#define LINE_BYTES 400
#define SMALL_STEP 150

#define CREATE                                                                                     \
    "FT.CREATE i PREFIX 1 d: SCHEMA t TEXT g TAG s TAG SORTABLE n NUMERIC "                        \
    "v VECTOR FLAT 6 TYPE FLOAT32 DIM 2 DISTANCE_METRIC L2"
/* Any four letters are a finite float. */
#define NEAR " PARAMS 2 b mmm@mmm@ DIALECT 2"

static const struct command *const families[] = {DATA_COMMAND_FAMILIES, search_define_commands,
                                                 search_read_commands, search_info_commands, NULL};

/* Arguments are separated by blanks, and an underscore stands for a blank inside the query. */
static const char *const requests[] = {
    "FT.SEARCH i *",
    "FT.SEARCH i * LIMIT 0 0",
    "FT.SEARCH i * NOCONTENT LIMIT 7 1000",
    "FT.SEARCH i @g:{g1}_@n:[5_30] RETURN 4 n g AS h LIMIT 3 20",
    "FT.SEARCH i * SORTBY n DESC LIMIT 10 25",
    "FT.SEARCH i * SORTBY g RETURN 1 g LIMIT 280 30",
    "FT.SEARCH i -@g:{g2} SORTBY s DESC RETURN 1 s",
    "FT.SEARCH i w1|w2 WITHSCORES NOCONTENT LIMIT 0 30",
    "FT.SEARCH i w3 SCORER TFIDF RETURN 1 t",
    "FT.SEARCH i w1 WITHSCORES SORTBY n RETURN 1 n",
    "FT.SEARCH i *=>[KNN_12_@v_$b_AS_d] RETURN 1 d LIMIT 2 5" NEAR,
    "FT.SEARCH i @g:{g0}=>[KNN_40_@v_$b_AS_d] SORTBY n LIMIT 0 6" NEAR,
    "FT.SEARCH i *=>[KNN_20_@v_$b_AS_d] SORTBY d DESC RETURN 1 d LIMIT 0 4" NEAR,
    "FT.SEARCH i *=>[KNN_1000_@v_$b] LIMIT 0 0" NEAR,
    "FT.SEARCH i @v:[VECTOR\\_RANGE_0.005_$b] NOCONTENT LIMIT 0 500" NEAR,
    "FT.AGGREGATE i * GROUPBY 1 @g REDUCE SUM 1 n AS sum REDUCE COUNT 0 AS c SORTBY 2 @g ASC",
    "FT.AGGREGATE i w2 LOAD 3 __key n t SORTBY 2 @n DESC MAX 15",
    "FT.AGGREGATE i *=>[KNN_25_@v_$b_AS_d] GROUPBY 1 @g REDUCE MIN 1 d AS m SORTBY 1 @m" NEAR,
};

/* ---- runs ---- */

struct line {
    char bytes[LINE_BYTES];
    struct span args[ARGS_MAX];
    uint32_t count;
};

static void split(struct line *line, const char *text) {
    char *end = line->bytes;
    const char *begin = end;
    line->count = 0;
    for (const char *at = text;; at++) {
        if (*at == ' ' || *at == '\0') {
            line->args[line->count++] = span_of(begin, (size_t)(end - begin));
            begin = end;
        } else if (*at == '\\') {
            *end++ = *++at;
        } else {
            *end++ = *at == '_' && line->count == 2 ? ' ' : *at;
        }
        if (*at == '\0') {
            return;
        }
    }
}

/* How a command is run. */
struct way {
    int protocol;
    int64_t step_work; /* 0: at once */
    bool is_restricted;
    bool has_old_nodes;
    size_t memory_max;
    int64_t (*clock_us)(void);
    void (*between)(struct call_harness *harness, unsigned runs);
    unsigned runs;          /* a result */
    unsigned runs_with_one; /* a result: those that had one store */
    size_t own_bytes;       /* a result: reply_own_bytes() */
};

/* A restricted user may read the keys that end with an even digit. */
static bool is_even(const struct search_host *host, struct span key) {
    (void)host;
    return key.bytes[key.length - 1] % 2 == 0;
}

static bool covers_nothing(const struct search_host *host, struct span prefix,
                           enum key_right right) {
    (void)host, (void)prefix, (void)right;
    return false;
}

/* Returns the bytes of a reply, with a zero after them, and frees the reply. */
static struct buffer take_bytes(struct reply *reply) {
    struct buffer bytes = BUFFER_EMPTY;
    call_harness_flatten(reply, &bytes);
    *buffer_reserve(&bytes, 1) = '\0';
    reply_free(reply);
    return bytes;
}

/* Runs a command as a worker would, with only the stores that it asks for. */
static struct buffer run_args(struct call_harness *harness, struct way *way,
                              const struct span *args, uint32_t args_count) {
    struct reply reply;
    reply_init(&reply, way->protocol == 0 ? 2 : way->protocol);
    reply.memory_max = way->memory_max;
    struct search_host host = {0};
    for (way->runs = 0; way->runs == 0 || host.is_unfinished; way->runs++) {
        ck_assert_uint_eq(reply_bytes(&reply), 0);
        if (way->runs != 0 && way->between != NULL) {
            way->between(harness, way->runs);
        }
        const uint64_t stores = host.next_stores;
        way->runs_with_one += stores != 0;
        host = (struct search_host){
            .work_left = way->step_work != 0 ? way->step_work : SEARCH_WORK_UNLIMITED,
            .may_pause = way->step_work != 0,
            .has_old_nodes = way->has_old_nodes,
            .clock_us = way->clock_us,
            .may_read_key = way->is_restricted ? is_even : NULL,
            .may_use_prefix = way->is_restricted ? covers_nothing : NULL,
            .state = host.state,
            .release = host.release,
        };
        struct call_environment environment = harness->environment;
        environment.search_host = &host;
        environment.usable_stores = stores == 0 ? NULL : &stores;
        struct call call = {.environment = &environment,
                            .command = call_harness_row(harness, args[0]),
                            .args = args,
                            .args_count = args_count,
                            .reply = &reply,
                            .now_ms = harness->now_ms};
        call.command->run(&call);
        ck_assert(host.is_unfinished || stores == 0 || harness->keyspace->store_count == 1 ||
                  reply.buffer.bytes[0] == '-');
    }
    if (host.state != NULL) {
        host.release(host.state);
    }
    way->own_bytes = reply_own_bytes(&reply);
    return take_bytes(&reply);
}

static struct buffer run(struct call_harness *harness, struct way *way, const char *text) {
    struct line line;
    split(&line, text);
    return run_args(harness, way, line.args, line.count);
}

static struct search_merge *merge_new(struct call_harness *shard, const char *text) {
    struct line line;
    split(&line, text);
    return search_merge_new(call_harness_row(shard, line.args[0])->name, line.args, line.count);
}

/* Returns a shard's answer to the merge's question. `answer` points into the result. */
static struct buffer ask(struct call_harness *shard, struct way *way, struct search_merge *merge,
                         struct span *answer) {
    uint32_t count;
    const struct span *question = search_merge_question(merge, &count);
    const struct buffer bulk = run_args(shard, way, question, count);
    ck_assert_msg(bulk.bytes[0] == '$', "%s", bulk.bytes);
    call_harness_bulk(bulk.bytes, answer);
    return bulk;
}

static struct buffer merged_reply(struct search_merge *merge, int protocol) {
    struct reply reply;
    reply_init(&reply, protocol);
    search_merge_reply(merge, &reply);
    search_merge_free(merge);
    return take_bytes(&reply);
}

static struct buffer run_on_shards(struct call_harness *shards, struct way *way, const char *text) {
    struct search_merge *merge = merge_new(shards, text);
    if (way->protocol == 3) { /* The other runs use the questions of 0.5.0. */
        search_merge_allow_pages(merge);
    }
    enum search_round round = SEARCH_ROUND_NEXT;
    while (round == SEARCH_ROUND_NEXT) {
        for (int i = 0; i < SHARDS; i++) {
            struct span answer;
            struct buffer bulk = ask(&shards[i], way, merge, &answer);
            search_merge_add(merge, answer);
            buffer_free(&bulk);
        }
        round = search_merge_end_round(merge);
    }
    ck_assert_int_eq(round, SEARCH_ROUND_LAST);
    return merged_reply(merge, way->protocol);
}

/* Compares two replies, and frees the first. */
static void expect_same(struct buffer got, const struct buffer *wanted, const char *request) {
    ck_assert_msg(span_equal(buffer_span(&got), buffer_span(wanted)), "%s: got %.900s, not %.900s",
                  request, got.bytes, wanted->bytes);
    buffer_free(&got);
}

static void expect_part(struct buffer got, const char *part) {
    ck_assert_msg(strstr(got.bytes, part) != NULL, "got %.900s, without %s", got.bytes, part);
    buffer_free(&got);
}

/* ---- data ---- */

__attribute__((format(printf, 2, 3))) static void change(struct call_harness *harness,
                                                         const char *format, ...) {
    char text[LINE_BYTES];
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(text, sizeof(text), format, arguments);
    va_end(arguments);
    ck_assert_int_ne(call_harness_line(harness, text)[0], '-');
}

static void open_indexed(struct call_harness *harness, uint32_t stores) {
    call_harness_open(harness, families, stores);
    change(harness, CREATE);
}

/* Many documents have equal values, and some lack a field. */
static void add_document(struct call_harness *harness, int i) {
    change(harness, "HSET d:%d t \"w%d w%d w%d\" v mm%c@mm%c@", i, i % 5, i % 7, i % 11,
           'a' + i % 23, 'a' + i % 19);
    if (i % 13 != 0) {
        change(harness, "HSET d:%d g g%d s S%d n %d", i, i % 3, i % 17, i * 7 % 40);
    }
}

/* Opens a node with every `stride`-th document from `first` on. */
static void open_filled(struct call_harness *harness, uint32_t stores, int first, int stride) {
    open_indexed(harness, stores);
    for (int i = first; i < DOCUMENTS; i += stride) {
        add_document(harness, i);
    }
}

/* ---- the same results in every way ---- */

START_TEST(replies_do_not_depend_on_steps_stores_or_shards) {
    struct call_harness one, several, shards[SHARDS];
    open_filled(&one, 1, 0, 1);
    open_filled(&several, STORES, 0, 1);
    for (int i = 0; i < SHARDS; i++) {
        open_filled(&shards[i], (uint32_t)i + 1, i, SHARDS);
    }
    for (size_t i = 0; i < 2 * UNIT_COUNT(requests); i++) {
        const char *request = requests[i / 2];
        struct way at_once = {.protocol = 2 + (int)(i % 2)};
        struct way in_steps = {.protocol = at_once.protocol, .step_work = i % 2 ? 1 : SMALL_STEP};
        struct buffer wanted = run(&one, &at_once, request);
        ck_assert_msg(wanted.bytes[0] != '-' && strncmp(wanted.bytes, "*1\r\n:0", 6) != 0, "%s: %s",
                      request, wanted.bytes);
        expect_same(run(&several, &in_steps, request), &wanted, request);
        ck_assert_msg(i / 2 == 1 || in_steps.runs_with_one > STORES, "%s", request);
        expect_same(run(&several, &at_once, request), &wanted, request);
        expect_same(run_on_shards(shards, i % 2 ? &at_once : &in_steps, request), &wanted, request);
        buffer_free(&wanted);
    }
    expect_part(run_on_shards(shards, &(struct way){.protocol = 2}, "FT.INFO i"),
                "+num_docs\r\n:300\r\n");
    for (int i = 0; i < SHARDS; i++) {
        call_harness_close(&shards[i]);
    }
    call_harness_close(&several);
    call_harness_close(&one);
}
END_TEST

START_TEST(restricted_user_gets_the_replies_of_a_database_without_the_other_keys) {
    struct call_harness all, readable;
    open_filled(&all, STORES, 0, 1);
    open_filled(&readable, 1, 0, 2);
    struct way restricted = {.step_work = SMALL_STEP, .is_restricted = true};
    for (size_t i = 0; i < UNIT_COUNT(requests); i++) {
        struct buffer wanted = run(&readable, &(struct way){0}, requests[i]);
        expect_same(run(&all, &restricted, requests[i]), &wanted, requests[i]);
        buffer_free(&wanted);
    }
    expect_part(run(&all, &restricted, "FT.INFO i"), "+num_docs\r\n:150\r\n");
    expect_part(run(&all, &restricted, "FT.INFO i"), "+num_terms\r\n:0\r\n");
    call_harness_close(&readable);
    call_harness_close(&all);
}
END_TEST

/* ---- writes between steps ---- */

#define PAGE 12
#define CHURNING 30
/* The keys d:0 to d:CHURNING-1 come and go. The others keep n equal to their number. */
static void churn(struct call_harness *harness, unsigned runs) {
    const int key = (int)random_below(&harness->random, CHURNING);
    const int value = (int)random_below(&harness->random, 2 * CHURNING);
    if (runs % 3 == 0) {
        change(harness, "DEL d:%d", key);
        change(harness, "HSET d:new%u g other n 0", runs); /* This key may take over the row. */
    } else {
        change(harness, "HSET d:%d g %s n %d copy %d", key, value % 4 ? "in" : "out", value, value);
    }
    change(harness, "HINCRBY d:%d visits 1", CHURNING + key % PAGE);
}

/* Reads a result of RETURN 3 n g copy. Returns the place after it. */
static const char *read_result(const char *at, int *key, int *value) {
    struct span parts[7];
    at = call_harness_bulk(at, &parts[0]);
    ck_assert_msg(strncmp(at, "*6\r\n", 4) == 0, "%s", at);
    at += 4;
    for (size_t i = 1; i < UNIT_COUNT(parts); i++) {
        at = call_harness_bulk(at, &parts[i]);
    }
    *key = (int)strtol(parts[0].bytes + 2, NULL, 10);
    *value = (int)strtol(parts[2].bytes, NULL, 10);
    ck_assert(span_is(parts[4], "in"));
    ck_assert(span_equal(parts[2], parts[6]));
    return at;
}

/* The page is full and sorted, has no key twice, and skips no key that matched throughout. */
static void check_page(const char *reply) {
    ck_assert_int_eq(strtol(reply + 1, NULL, 10), 1 + 2 * PAGE);
    const char *at = strchr(reply, '$');
    bool seen[DOCUMENTS] = {false};
    int last = 0;
    for (int i = 0; i < PAGE; i++) {
        int key, value;
        at = read_result(at, &key, &value);
        ck_assert_msg(!seen[key] && value >= last, "%s", reply);
        seen[key] = true;
        last = value;
    }
    for (int key = CHURNING; key < last; key++) {
        ck_assert_msg(seen[key], "d:%d is missing in %s", key, reply);
    }
}

START_TEST(page_stays_full_and_true_while_its_winners_change) {
    struct call_harness harness;
    open_indexed(&harness, STORES);
    for (int i = 0; i < DOCUMENTS / 3; i++) {
        change(&harness, "HSET d:%d g in n %d copy %d", i, i, i);
    }
    for (int64_t round = 0; round < 300; round++) {
        struct way way = {.step_work = 40 + round, .between = churn};
        struct buffer reply =
            run(&harness, &way, "FT.SEARCH i @g:{in} SORTBY n LIMIT 0 12 RETURN 3 n g copy");
        check_page(reply.bytes);
        buffer_free(&reply);
    }
    call_harness_close(&harness);
}
END_TEST

static unsigned interrupted_run;

static void delete_winner(struct call_harness *harness, unsigned runs) {
    if (runs == interrupted_run) {
        change(harness, "DEL d:1");
    }
}

/* With `LIMIT 0 2`, d:3 has to take the place of d:1. With `LIMIT 0 9`, nothing has to. */
START_TEST(winner_that_is_deleted_at_any_step_is_whole_or_absent) {
    struct call_harness harness;
    open_indexed(&harness, STORES);
    change(&harness, "HSET d:2 n 2");
    change(&harness, "HSET d:3 n 3");
    unsigned absences = 0;
    for (interrupted_run = 1; interrupted_run < 20; interrupted_run++) {
        for (int i = 0; i < 2; i++) {
            change(&harness, "HSET d:1 n 1");
            struct buffer reply =
                run(&harness, &(struct way){.step_work = 1, .between = delete_winner},
                    i == 0 ? "FT.SEARCH i * LIMIT 0 2" : "FT.SEARCH i * LIMIT 0 9");
            const bool is_absent = strstr(reply.bytes, "d:1") == NULL;
            absences += is_absent;
            ck_assert_ptr_nonnull(strstr(reply.bytes, is_absent ? "*5\r\n:2\r\n" : ":3\r\n"));
            expect_part(reply, is_absent ? "d:3\r\n*2\r\n$1\r\nn\r\n$1\r\n3\r\n"
                                         : "d:1\r\n*2\r\n$1\r\nn\r\n$1\r\n1\r\n");
        }
    }
    ck_assert(absences > 2 && absences < 36);
    call_harness_close(&harness);
}
END_TEST

static void do_housekeeping(struct call_harness *harness, int64_t work) {
    for (uint32_t i = 0; i < harness->keyspace->store_count; i++) {
        search_indexes_step(harness->keyspace->stores[i], &(int64_t){work});
    }
}

static void settle(struct call_harness *harness) {
    expect_part(run(harness, &(struct way){0}, "FT.INFO i"), "+indexing\r\n:0\r\n");
}

/* Now and then, d:0 gets a new row that the scan has not reached, and maybe another value. */
static void recreate_winner(struct call_harness *harness, unsigned runs) {
    if (runs < 300 && random_below(&harness->random, 40) == 0) {
        change(harness, "DEL d:0");
        do_housekeeping(harness, SMALL_STEP); /* This frees the row. */
        change(harness, "HSET d:%llu n 99", (unsigned long long)random_next(&harness->random));
        change(harness, "HSET d:0 n %d", (int)random_below(&harness->random, 2));
    }
}

START_TEST(key_that_is_created_again_during_the_scan_appears_once) {
    for (uint64_t seed = 0; seed < 40; seed++) {
        struct call_harness harness;
        open_indexed(&harness, 1);
        settle(&harness);
        random_seed(&harness.random, seed);
        for (int i = 0; i < 100; i++) {
            change(&harness, "HSET d:%d n %d", i, 2 * i);
        }
        struct buffer reply =
            run(&harness, &(struct way){.step_work = 1, .between = recreate_winner},
                "FT.SEARCH i * SORTBY n NOCONTENT LIMIT 0 4");
        const char *first = strstr(reply.bytes, "d:0\r");
        ck_assert_msg(first == NULL || strstr(first + 1, "d:0\r") == NULL, "%s", reply.bytes);
        expect_part(reply, "d:1\r\n$3\r\nd:2\r\n$3\r\nd:3\r\n");
        call_harness_close(&harness);
    }
}
END_TEST

/* ---- exactness while documents are replaced and migrated ---- */

/* The keys d:0 to d:STABLE-1 always exist with the same content. The visitors, d:x0 and so on, come
 * and go. Each of them has the tag `visitor`, and no other indexed field. No visitor shares
 * a slot with a stable key. */
constexpr unsigned STABLE = 90;
constexpr unsigned VISITORS = 40;

static unsigned draw(struct call_harness *harness, unsigned bound) {
    return (unsigned)random_below(&harness->random, bound);
}

static uint16_t slot_of_number(const char *prefix, unsigned number) {
    char key[LINE_BYTES];
    snprintf(key, sizeof(key), "%s%u", prefix, number);
    return slot_of_key(span_of_string(key));
}

/* Restores a key from its own payload, as MIGRATE does: with REPLACE, or after a deletion. */
static void restore(struct call_harness *harness, const char *prefix, unsigned number) {
    char key[LINE_BYTES];
    snprintf(key, sizeof(key), "%s%u", prefix, number);
    const char *reply =
        call_harness_run(harness, (struct span[]){SPAN_LITERAL("DUMP"), span_of_string(key)}, 2);
    struct span dumped;
    call_harness_bulk(reply, &dumped);
    char *payload = memory_copy(dumped.bytes, dumped.length);
    const bool replaces = draw(harness, 2) == 0;
    if (!replaces) {
        change(harness, "DEL %s", key);
    }
    const struct span args[] = {SPAN_LITERAL("RESTORE"), span_of_string(key), SPAN_LITERAL("0"),
                                span_of(payload, dumped.length), SPAN_LITERAL("REPLACE")};
    ck_assert_str_eq(call_harness_run(harness, args, replaces ? 5 : 4), "+OK\r\n");
    memory_free(payload);
}

static void replace_stable(struct call_harness *harness) {
    const unsigned key = draw(harness, STABLE);
    const uint16_t slot = slot_of_number("d:", key);
    struct store *store = keyspace_store(harness->keyspace, slot);
    switch (draw(harness, 7)) {
    case 0:
        change(harness, "DEL d:%u", key);
        settle(harness); /* A transaction may use the index, too. */
        change(harness, "HSET d:x%u g visitor", draw(harness, VISITORS));
        add_document(harness, (int)key);
        break;
    case 1:
        change(harness, "COPY d:%u d:temporary", key);
        change(harness, "RENAME d:temporary d:%u", key);
        break;
    case 2:
        change(harness, "RENAME d:%u other", key);
        change(harness, "COPY other d:%u REPLACE", key);
        break;
    case 3:
        change(harness, "SET d:%u string", key);
        change(harness, "PEXPIREAT d:%u 1", key);
        add_document(harness, (int)key);
        break;
    case 4:
        restore(harness, "d:", key);
        break;
    case 5: /* A full sync replaces the slot. */
        store_swap_slot(store, 0, store_incoming(store, 0), slot);
        store_take_incoming(store, slot);
        break;
    default:
        add_document(harness, (int)key);
    }
}

static void move_visitor(struct call_harness *harness) {
    const unsigned key = draw(harness, VISITORS);
    const uint16_t slot = slot_of_number("d:x", key);
    struct slot_set hidden = {};
    change(harness, "HSET d:x%u g visitor", key);
    switch (draw(harness, 5)) {
    case 0: /* Slots arrive or leave, and the others are shown. */
        for (unsigned i = key; i < VISITORS; i += 3) {
            slot_set_add(&hidden, slot_of_number("d:x", i));
        }
        for (uint32_t i = 0; i < harness->keyspace->store_count; i++) {
            store_hide_slots(harness->keyspace->stores[i], &hidden);
        }
        break;
    case 1:
        store_flush_slot(keyspace_store(harness->keyspace, slot), 0, slot);
        store_flush_slot(keyspace_store(harness->twin, slot), 0, slot);
        break;
    case 2:
        restore(harness, "d:x", key);
        break;
    default:
        change(harness, "DEL d:x%u", key);
    }
}

/* The changes end after a while, so that the shortest steps finish too. */
static void replace_and_migrate(struct call_harness *harness, unsigned runs) {
    for (unsigned left = runs < 60 ? draw(harness, 4) : 0; left > 0; left--) {
        (draw(harness, 3) == 0 ? move_visitor : replace_stable)(harness);
        if (draw(harness, 2) == 0) {
            do_housekeeping(harness, 1 + draw(harness, 1000));
        }
    }
}

/* A failure names its seed, and TARN_TEST_SEED repeats only that one. */
START_TEST(search_is_exact_while_documents_are_replaced_and_migrated) {
    static const char *const exact[] = {
        "FT.SEARCH i -@g:{visitor} LIMIT 0 0",
        "FT.SEARCH i -@g:{visitor} NOCONTENT LIMIT 0 1000",
        "FT.SEARCH i @n:[5_30]|(@g:{g1}_@s:{s1*}) SORTBY n RETURN 2 n t LIMIT 3 20",
        "FT.SEARCH i *=>[KNN_30_@v_$b_AS_d] RETURN 1 d LIMIT 0 30" NEAR,
        "FT.SEARCH i @v:[VECTOR\\_RANGE_0.005_$b] NOCONTENT LIMIT 0 500" NEAR,
        "FT.AGGREGATE i @n:[0_40] GROUPBY 1 @g REDUCE SUM 1 n AS sum REDUCE COUNT 0 SORTBY 1 @g",
        "FT.AGGREGATE i *=>[KNN_25_@v_$b] GROUPBY 1 @g REDUCE COUNT 0 SORTBY 1 @g" NEAR,
        /* No visitor is counted twice either. */
        "FT.AGGREGATE i * LOAD 1 __key GROUPBY 1 @__key REDUCE COUNT 0 AS c GROUPBY 0 "
        "REDUCE MAX 1 c",
    };
    const char *only = getenv("TARN_TEST_SEED");
    const uint64_t first = only == nullptr ? 1 : strtoull(only, nullptr, 10);
    for (uint64_t seed = first; seed < first + (only == nullptr ? SEEDS_OF(8) : 1); seed++) {
        struct call_harness harness;
        open_indexed(&harness, seed % 2 == 0 ? STORES : 1);
        settle(&harness);
        random_seed(&harness.random, seed);
        for (unsigned i = 0; i < STABLE; i++) {
            change(&harness, "HSET d:x%u g visitor", i % VISITORS);
            add_document(&harness, (int)i);
        }
        for (size_t i = 0; i < UNIT_COUNT(exact); i++) {
            char label[LINE_BYTES];
            snprintf(label, sizeof(label), "TARN_TEST_SEED=%llu: %s", (unsigned long long)seed,
                     exact[i]);
            struct buffer wanted = run(&harness, &(struct way){}, exact[i]);
            ck_assert_msg(wanted.bytes[0] == '*', "%s: %s", label, wanted.bytes);
            struct way way = {.step_work = 1 + draw(&harness, SMALL_STEP),
                              .between = replace_and_migrate};
            expect_same(run(&harness, &way, exact[i]), &wanted, label);
            buffer_free(&wanted);
        }
        call_harness_close(&harness);
    }
}
END_TEST

/* More keys expire between two runs than a run can remove. */
static void expire_steadily(struct call_harness *harness, unsigned runs) {
    ck_assert_uint_lt(runs, 500);
    for (unsigned i = 0; i < 10; i++) {
        change(harness, "HSET d:short%u n 1000", 10 * runs + i);
        change(harness, "PEXPIRE d:short%u 1", 10 * runs + i);
    }
    harness->now_ms++;
}

START_TEST(steady_expirations_do_not_starve_a_search) {
    struct call_harness harness;
    open_filled(&harness, 1, 0, 1);
    settle(&harness);
    expect_part(run(&harness, &(struct way){.step_work = SMALL_STEP, .between = expire_steadily},
                    "FT.SEARCH i @n:[0_40] LIMIT 0 1"),
                "*3\r\n:276\r\n");
    call_harness_close(&harness);
}
END_TEST

static void drop_index(struct call_harness *harness, unsigned runs) {
    if (runs == 3) {
        change(harness, "FT.DROPINDEX i");
        search_follow_catalog(harness->keyspace);
    }
}

static void replace_index(struct call_harness *harness, unsigned runs) {
    drop_index(harness, runs);
    if (runs == 3) {
        change(harness, "FT.CREATE i PREFIX 1 d:29 SCHEMA n NUMERIC");
    }
}

START_TEST(search_begins_again_if_its_index_is_replaced) {
    struct call_harness harness;
    open_filled(&harness, STORES, 0, 1);
    expect_part(run(&harness, &(struct way){.step_work = 1, .between = replace_index},
                    "FT.SEARCH i * NOCONTENT LIMIT 0 1"),
                "*2\r\n:11\r\n$4\r\nd:29\r\n");
    expect_part(
        run(&harness, &(struct way){.step_work = 1, .between = drop_index}, "FT.SEARCH i *"),
        "no such index");
    call_harness_close(&harness);
}
END_TEST

/* ---- limits and errors ---- */

START_TEST(search_that_outgrows_the_memory_of_a_reply_is_refused) {
    struct call_harness harness;
    open_filled(&harness, 1, 0, 1);
    static char value[4000];
    memset(value, 'x', sizeof(value));
    for (int i = 0; i < DOCUMENTS; i++) {
        char key[16];
        const struct span args[] = {SPAN_LITERAL("HSET"),
                                    span_of(key, (size_t)snprintf(key, sizeof(key), "d:%d", i)),
                                    SPAN_LITERAL("x"), span_of(value, sizeof(value))};
        call_harness_run(&harness, args, UNIT_COUNT(args));
    }
    struct way way = {.step_work = 5000, .memory_max = 500000};
    expect_part(run(&harness, &way, "FT.SEARCH i * LIMIT 0 300"), "-OOM");
    expect_part(run(&harness, &way, "FT.AGGREGATE i * LOAD 1 x"), "-OOM");
    expect_part(run(&harness, &way, "FT.SEARCH i * LIMIT 280 300"), "*41\r\n:300\r\n");
    static char large[300000];
    const struct span args[] = {SPAN_LITERAL("HSET"), SPAN_LITERAL("d:0"), SPAN_LITERAL("x"),
                                span_of(large, sizeof(large))};
    call_harness_run(&harness, args, UNIT_COUNT(args));
    expect_part(run(&harness, &way, "FT.SEARCH i * RETURN 7 x x AS y x AS z"), "-OOM");
    way = (struct way){.step_work = SMALL_STEP};
    expect_part(run(&harness, &way, "FT.SEARCH i * LIMIT 0 300"), ":300\r\n");
    ck_assert_uint_gt(way.own_bytes, sizeof(large));
    call_harness_close(&harness);
}
END_TEST

START_TEST(index_is_filled_only_while_memory_is_available) {
    struct call_harness harness;
    open_filled(&harness, 1, 0, 1);
    search_follow_catalog(harness.keyspace);
    struct store *store = harness.keyspace->stores[0];
    struct search_index *index = search_index_find(store, 0, span_of_string("i"));
    headroom_set_limits(&(struct headroom_limits){.resident_bytes = 1});
    struct search_host host = {.work_left = 1000000};
    ck_assert(!search_host_settle(&host, index, harness.now_ms));
    ck_assert(host.lacks_memory);
    ck_assert(!search_indexes_step(store, &host.work_left));
    headroom_set_limits(&(struct headroom_limits){.resident_bytes = 0});
    ck_assert(search_host_settle(&host, index, harness.now_ms));
    expect_part(run(&harness, &(struct way){0}, "FT.SEARCH i * LIMIT 0 0"), ":300\r\n");
    call_harness_close(&harness);
}
END_TEST

START_TEST(report_names_the_latest_failure_of_all_shards) {
    static const char *const rows[][3] = {
        {"HSET d:1 n abc", "+Invalid value in field 'n': expected a number\r\n", "$3\r\nd:1\r\n"},
        {"HSET d:3 v abc", "'v': expected a vector of 8 bytes (2 FLOAT32 values), got 3 bytes",
         "$3\r\nd:3\r\n"},
    };
    struct call_harness shards[SHARDS];
    for (int i = 0; i < SHARDS; i++) {
        open_indexed(&shards[i], STORES);
    }
    struct way way = {.protocol = 2};
    expect_part(run_on_shards(shards, &way, "FT.INFO i"), "error key\r\n$3\r\nN/A\r\n");
    for (size_t i = 0; i < UNIT_COUNT(rows); i++) {
        struct call_harness *shard = &shards[1 - i];
        shard->now_ms += (int64_t)i;
        change(shard, "%s", rows[i][0]);
        expect_part(run(shard, &way, "FT.INFO i"), rows[i][1]);
        expect_part(run_on_shards(shards, &way, "FT.INFO i"), rows[i][1]);
        expect_part(run_on_shards(shards, &way, "FT.INFO i"), rows[i][2]);
    }
    way.is_restricted = true;
    expect_part(run_on_shards(shards, &way, "FT.INFO i"), "error key\r\n$3\r\nN/A\r\n");
    change(shards, "FT.CREATE j ON JSON SCHEMA $ AS v VECTOR FLAT 6 TYPE FLOAT32 DIM 2 "
                   "DISTANCE_METRIC L2");
    change(shards, "JSON.SET j:1 $ [1,2,3]");
    expect_part(run(shards, &(struct way){0}, "FT.INFO j"), "vector of 2 numbers, got 3\r\n");
    for (int i = 0; i < SHARDS; i++) {
        call_harness_close(&shards[i]);
    }
}
END_TEST

START_TEST(shard_sends_stored_numbers_only_if_all_nodes_can_read_them) {
    const char *aggregate = "FT.AGGREGATE i * LOAD 1 n";
    struct call_harness shards[SHARDS];
    for (int i = 0; i < SHARDS; i++) {
        open_indexed(&shards[i], 1);
    }
    change(&shards[1], "HSET d:1 n 2.50");
    expect_part(run_on_shards(shards, &(struct way){.protocol = 2}, aggregate), "\n2.50\r");
    struct way beside_old = {.protocol = 2, .has_old_nodes = true};
    expect_part(run_on_shards(shards, &beside_old, aggregate), "\n2.5\r");
    expect_part(run_on_shards(shards, &beside_old, "FT.SEARCH i * RETURN 1 n"), "\n2.50\r");
    for (int i = 0; i < SHARDS; i++) {
        call_harness_close(&shards[i]);
    }
}
END_TEST

START_TEST(invalid_or_unsupported_option_is_named) {
    static const char *const rows[][2] = {
        {"FT.SEARCH i * LIMIT 0", "-LIMIT requires two arguments"},
        {"FT.SEARCH i * LIMIT -1 1", "-LIMIT needs two numeric arguments"},
        {"FT.SEARCH i * LIMIT 0 1000001", "-LIMIT exceeds maximum of 1000000"},
        {"FT.SEARCH i * RETURN 2 n", "-Bad arguments for RETURN"},
        {"FT.SEARCH i * RETURN 2 n AS", "must be accompanied with NAME"},
        {"FT.SEARCH i * SORTBY", "-Bad SORTBY arguments"},
        {"FT.SEARCH i * SORTBY x", "-Property `x` not loaded nor in schema"},
        {"FT.SEARCH i * PARAMS 1 a", "PARAM VALUE pairs"},
        {"FT.SEARCH i * PARAMS 6 a 1 b 2 a 3", "-Duplicate parameter `a`"},
        {"FT.SEARCH i * DIALECT 0", "-DIALECT requires"},
        {"FT.SEARCH i * SCORER DISMAX", "-No such scorer DISMAX"},
        {"FT.SEARCH i * HIGHLIGHT", "HIGHLIGHT of FT.SEARCH is not supported"},
        {"FT.SEARCH i * NOCONTENT FOO", "-Unknown argument `FOO` at position 2"},
        {"FT.SEARCH i @n:[", "-Syntax error"},
        {"FT.SEARCH i w1 _PART x", "_PART is invalid"},
        {"FT.AGGREGATE i * WITHCURSOR", "WITHCURSOR of FT.AGGREGATE is not supported"},
        {"FT.AGGREGATE i * APPLY 1 AS x", "APPLY of FT.AGGREGATE is not supported"},
        {"FT.AGGREGATE i * RETURN 1 n", "RETURN of FT.AGGREGATE is not supported"},
        {"FT.INFO j", "-Unknown index name"},
    };
    struct call_harness harness;
    open_indexed(&harness, 1);
    for (size_t i = 0; i < UNIT_COUNT(rows); i++) {
        expect_part(run(&harness, &(struct way){0}, rows[i][0]), rows[i][1]);
    }
    call_harness_close(&harness);
}
END_TEST

/* Merges an answer, and then a damaged copy of it. Returns whether that is noticed. */
static bool is_noticed(struct call_harness *shard, const char *request, struct span answer,
                       struct span damaged) {
    struct search_merge *merge = merge_new(shard, request);
    search_merge_add(merge, answer);
    search_merge_add(merge, damaged);
    const enum search_round round = search_merge_end_round(merge);
    if (round != SEARCH_ROUND_LAST) {
        search_merge_free(merge);
        return round == SEARCH_ROUND_DIVERGED;
    }
    struct buffer reply = merged_reply(merge, 3);
    const bool is_error = reply.bytes[0] == '-';
    buffer_free(&reply);
    return is_error;
}

START_TEST(merge_survives_damaged_answers_and_notices_another_definition) {
    static const char *const asked[] = {"FT.SEARCH i * SORTBY g LIMIT 0 2", "FT.SEARCH i w1",
                                        ("FT.AGGREGATE i *=>[KNN_2_@v_$b] LOAD 2 n g" NEAR),
                                        "FT.INFO i"};
    struct call_harness shard;
    open_filled(&shard, 1, 1, 50);
    for (size_t i = 0; i < UNIT_COUNT(asked); i++) {
        struct search_merge *merge = merge_new(&shard, asked[i]);
        struct span answer;
        struct buffer bulk = ask(&shard, &(struct way){0}, merge, &answer);
        search_merge_free(merge);
        ck_assert(!is_noticed(&shard, asked[i], answer, answer));
        ck_assert(is_noticed(&shard, asked[i], answer, span_of(answer.bytes, answer.length - 1)));
        for (size_t at = 0; at < answer.length; at++) {
            char *copy = memory_copy(answer.bytes, answer.length);
            copy[at] ^= (char)(1 << at % 8);
            const bool is_in_source = at < sizeof(CREATE);
            ck_assert(is_noticed(&shard, asked[i], answer, span_of(copy, answer.length)) ||
                      !is_in_source);
            memory_free(copy);
        }
        buffer_free(&bulk);
    }
    call_harness_close(&shard);
}
END_TEST

/* Each reading of this clock takes a second. */
static int64_t slow_clock_us(void) {
    static int64_t now_us;
    return now_us += 1'000'000;
}

START_TEST(timeout_ends_a_search_that_cannot_pause) {
    struct call_harness harness;
    open_indexed(&harness, STORES);
    for (int i = 0; i < 2000; i++) {
        add_document(&harness, i);
    }
    settle(&harness);
    struct way way = {.clock_us = slow_clock_us};
    struct buffer whole = run(&harness, &way, "FT.SEARCH i * LIMIT 0 2000");
    expect_same(run(&harness, &way, "FT.SEARCH i * LIMIT 0 2000 TIMEOUT 1000000"), &whole, "long");
    expect_part(run(&harness, &way, "FT.SEARCH i * LIMIT 0 2000 TIMEOUT 1000"), "-SEARCH_TIMEOUT ");
    buffer_free(&whole);
    call_harness_close(&harness);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        replies_do_not_depend_on_steps_stores_or_shards,
        restricted_user_gets_the_replies_of_a_database_without_the_other_keys,
        page_stays_full_and_true_while_its_winners_change,
        winner_that_is_deleted_at_any_step_is_whole_or_absent,
        key_that_is_created_again_during_the_scan_appears_once,
        search_is_exact_while_documents_are_replaced_and_migrated,
        steady_expirations_do_not_starve_a_search,
        search_begins_again_if_its_index_is_replaced,
        search_that_outgrows_the_memory_of_a_reply_is_refused,
        timeout_ends_a_search_that_cannot_pause,
        index_is_filled_only_while_memory_is_available,
        report_names_the_latest_failure_of_all_shards,
        shard_sends_stored_numbers_only_if_all_nodes_can_read_them,
        invalid_or_unsupported_option_is_named,
        merge_survives_damaged_answers_and_notices_another_definition,
    };
    return unit_run(unit_suite("search run", tests, UNIT_COUNT(tests)));
}
