/* The cost and the exactness of a page, on one server and across shards. */
#include "base/compare.h"
#include "base/memory.h"
#include "core/commands/families.h"
#include "core/search/commands/search_define.h"
#include "core/search/commands/search_read.h"
#include "core/search/run/search_host.h"
#include "core/search/run/search_merge.h"
#include "tests/unit/core/commands/call_harness.h"
#include "tests/unit/unit.h"

constexpr int DOCUMENTS = 600;
constexpr int SHARDS = 3;
constexpr size_t BODY_BYTES = 4000;
constexpr size_t ALL_BODIES_BYTES = DOCUMENTS * BODY_BYTES;
constexpr int64_t STEP_WORK = 3000;
constexpr unsigned ROUNDS_MAX = 12;
constexpr int ARGS_MAX = 40;

/* Any four letters are a finite float. */
#define NEAR " PARAMS 2 b mmm@mmm@ DIALECT 2"

static const struct command *const families[] = {DATA_COMMAND_FAMILIES, search_define_commands,
                                                 search_read_commands, nullptr};

/* One server, or several shards. */
struct fixture {
    struct call_harness nodes[SHARDS];
    int nodes_count;
    size_t body_bytes;
    bool is_old;                            /* the shards are asked as those of 0.5.0 */
    bool hides_keys;                        /* the user may read no key */
    unsigned changes;                       /* the calls of `write` so far */
    void (*write)(struct fixture *fixture); /* before each step */

    /* The costs of the last request. */
    unsigned rounds;
    size_t sent_bytes;
    size_t state_bytes_max;
    size_t merge_bytes_max;
    int64_t unreported_bytes_max; /* allocated, but not in search_host.state_bytes */
    size_t copied_bytes_max;      /* of a reply, outside the blocks that it refers to */
};

__attribute__((format(printf, 3, 4))) static void change(struct fixture *fixture, int document,
                                                         const char *format, ...) {
    struct buffer line = BUFFER_EMPTY;
    va_list arguments;
    va_start(arguments, format);
    buffer_format_arguments(&line, format, arguments);
    va_end(arguments);
    buffer_append_byte(&line, '\0');
    struct call_harness *node = &fixture->nodes[document % fixture->nodes_count];
    ck_assert_int_ne(call_harness_line(node, line.bytes)[0], '-');
    buffer_free(&line);
}

static void set_number(struct fixture *fixture, int document, long number) {
    change(fixture, document, "HSET d:%d n %ld copy %ld", document, number, number);
}

/* `x` has texts that begin alike or have zero bytes, and `m` has numbers of both signs. */
static void add_document(struct fixture *fixture, int i) {
    static const char *const texts[] = {"", "a", "a\\x00", "a\\x00b", "a\\x01", "ab", "\\xff"};
    static const char *const numbers[] = {"-inf", "-2.5", "-0", "0", "1e-9", "3", "inf", "-1"};
    change(fixture, i, "HSET d:%d t \"w%d w%d\" g g%d v mm%c@mm%c@ body %0*d", i, i % 2, i % 7,
           i % 3, 'a' + i % 23, 'a' + i % 19, (int)fixture->body_bytes, i);
    set_number(fixture, i, 10L * i);
    if (i % 11 != 0) {
        change(fixture, i, "HSET d:%d x \"%s\"", i, texts[(size_t)i % UNIT_COUNT(texts)]);
    }
    if (i % 13 != 0) {
        change(fixture, i, "HSET d:%d m %s", i, numbers[(size_t)i % UNIT_COUNT(numbers)]);
    }
}

static void fixture_open(struct fixture *fixture, int nodes_count, size_t body_bytes) {
    *fixture = (struct fixture){.nodes_count = nodes_count, .body_bytes = body_bytes};
    for (int i = 0; i < nodes_count; i++) {
        call_harness_open(&fixture->nodes[i], families, 2);
        change(fixture, i,
               "FT.CREATE i PREFIX 1 d: SCHEMA t TEXT g TAG n NUMERIC m NUMERIC "
               "v VECTOR FLAT 6 TYPE FLOAT32 DIM 2 DISTANCE_METRIC L2");
    }
    for (int i = 0; i < DOCUMENTS; i++) {
        add_document(fixture, i);
    }
}

static void fixture_close(struct fixture *fixture) {
    for (int i = 0; i < fixture->nodes_count; i++) {
        call_harness_close(&fixture->nodes[i]);
    }
}

/* ---- requests ---- */

static bool reads_no_key(const struct search_host *, struct span) {
    return false;
}

static bool covers_no_prefix(const struct search_host *, struct span, enum key_right) {
    return false;
}

static struct buffer take_bytes(struct reply *reply) {
    struct buffer bytes = BUFFER_EMPTY;
    call_harness_flatten(reply, &bytes);
    *buffer_reserve(&bytes, 1) = '\0';
    reply_free(reply);
    return bytes;
}

static struct buffer run_on_node(struct fixture *fixture, struct call_harness *node,
                                 const struct span *args, uint32_t args_count) {
    const struct memory_thread thread = memory_thread_find();
    const int64_t before = memory_thread_bytes(&thread);
    struct reply reply;
    reply_init(&reply, 2);
    struct search_host host = {};
    do {
        if (fixture->write != nullptr) {
            ck_assert_uint_lt(fixture->changes++, 5000);
            fixture->write(fixture);
        }
        host = (struct search_host){
            .work_left = STEP_WORK,
            .may_pause = true,
            .may_read_key = fixture->hides_keys ? reads_no_key : nullptr,
            .may_use_prefix = fixture->hides_keys ? covers_no_prefix : nullptr,
            .state = host.state,
            .release = host.release,
        };
        struct call_environment environment = node->environment;
        environment.search_host = &host;
        struct call call = {.environment = &environment,
                            .command = call_harness_row(node, args[0]),
                            .args = args,
                            .args_count = args_count,
                            .reply = &reply,
                            .now_ms = node->now_ms};
        call.command->run(&call);
        const int64_t unreported =
            memory_thread_bytes(&thread) - before - (int64_t)host.state_bytes;
        if (host.is_unfinished) {
            fixture->state_bytes_max = LARGER(fixture->state_bytes_max, host.state_bytes);
            fixture->unreported_bytes_max = LARGER(fixture->unreported_bytes_max, unreported);
        }
    } while (host.is_unfinished);
    if (host.state != nullptr) {
        host.release(host.state);
    }
    fixture->copied_bytes_max = LARGER(fixture->copied_bytes_max, reply.buffer.length);
    return take_bytes(&reply);
}

/* Asks all shards the merge's question. */
static enum search_round run_round(struct fixture *fixture, struct search_merge *merge) {
    ck_assert_uint_lt(fixture->rounds++, ROUNDS_MAX);
    for (int i = 0; i < fixture->nodes_count; i++) {
        uint32_t count;
        const struct span *question = search_merge_question(merge, &count);
        struct buffer bulk = run_on_node(fixture, &fixture->nodes[i], question, count);
        ck_assert_msg(bulk.bytes[0] == '$', "%s", bulk.bytes);
        struct span answer;
        call_harness_bulk(bulk.bytes, &answer);
        fixture->sent_bytes += answer.length;
        search_merge_add(merge, answer);
        buffer_free(&bulk);
        fixture->merge_bytes_max = LARGER(fixture->merge_bytes_max, search_merge_bytes(merge));
    }
    return search_merge_end_round(merge);
}

/* Blanks separate the arguments. The result points into `text`, except for the query, in which a
 * comma stands for a blank. */
static uint32_t split(const char *text, struct span *args, struct buffer *query) {
    uint32_t count = 0;
    struct span rest = span_of_string(text);
    while (span_take_until(&rest, ' ', &args[count])) {
        count++;
    }
    args[count] = rest;
    for (size_t i = 0; i < args[2].length; i++) {
        buffer_append_byte(query, args[2].bytes[i] == ',' ? ' ' : args[2].bytes[i]);
    }
    args[2] = buffer_span(query);
    return count + 1;
}

static struct search_merge *merge_new(struct fixture *fixture, const char *text) {
    struct span args[ARGS_MAX];
    struct buffer query = BUFFER_EMPTY;
    const uint32_t count = split(text, args, &query);
    struct search_merge *merge =
        search_merge_new(call_harness_row(fixture->nodes, args[0])->name, args, count);
    buffer_free(&query);
    if (!fixture->is_old) {
        search_merge_allow_pages(merge);
    }
    return merge;
}

static struct buffer run(struct fixture *fixture, const char *text) {
    fixture->rounds = 0;
    fixture->sent_bytes = fixture->state_bytes_max = fixture->merge_bytes_max = 0;
    fixture->copied_bytes_max = 0;
    fixture->unreported_bytes_max = 0;
    if (fixture->nodes_count == 1) {
        struct span args[ARGS_MAX];
        struct buffer query = BUFFER_EMPTY;
        const uint32_t count = split(text, args, &query);
        const struct buffer bytes = run_on_node(fixture, fixture->nodes, args, count);
        buffer_free(&query);
        return bytes;
    }
    struct search_merge *merge = merge_new(fixture, text);
    while (run_round(fixture, merge) == SEARCH_ROUND_NEXT) {
    }
    struct reply reply;
    reply_init(&reply, 2);
    search_merge_reply(merge, &reply);
    search_merge_free(merge);
    fixture->copied_bytes_max = LARGER(fixture->copied_bytes_max, reply.buffer.length);
    return take_bytes(&reply);
}

/* ---- without writes ---- */

/* The old questions, which send all contents and sort in the pipeline, give the expected reply. */
START_TEST(page_costs_its_own_contents_and_the_sort_keys_before_it) {
    static const struct {
        const char *request;
        unsigned rounds;
        size_t bodies_max; /* that the shards send, or that any node holds */
    } rows[] = {
        {"FT.SEARCH i * SORTBY n", 1, 30},
        {"FT.SEARCH i * SORTBY n RETURN 1 g LIMIT 0 600", 1, 0},
        {"FT.SEARCH i w1 WITHSCORES", 2, 30},
        {"FT.SEARCH i * SORTBY n NOCONTENT LIMIT 500 10", 1, 0},
        {"FT.SEARCH i * SORTBY n LIMIT 900 10", 1, 0},
        {"FT.SEARCH i * SORTBY n DESC LIMIT 500 10", 2, 10},
        {"FT.SEARCH i * SORTBY g RETURN 2 body n LIMIT 595 10", 2, 5},
        {"FT.SEARCH i w1|w3 WITHSCORES LIMIT 300 10", 3, 10},
        {"FT.SEARCH i * LIMIT 0 250", 2, 260},
        {"FT.SEARCH i *=>[KNN,500,@v,$b,AS,d] LIMIT 400 10" NEAR, 2, 10},
        {"FT.SEARCH i *=>[KNN,500,@v,$b,AS,d] SORTBY m DESC LIMIT 400 10" NEAR, 2, 10},
        {"FT.SEARCH i @v:[VECTOR_RANGE,9,$b] SORTBY n LIMIT 400 10" NEAR, 2, 10},
        {"FT.AGGREGATE i * LOAD * SORTBY 2 @n DESC", 1, 30},
        {"FT.AGGREGATE i * LOAD * LIMIT 500 10", 2, 10},
        {"FT.AGGREGATE i * LOAD * LIMIT 500 0", 1, 0},
        {"FT.AGGREGATE i * LOAD 1 body SORTBY 1 @n LIMIT 590 9223372036854775807", 2, 290},
        {"FT.AGGREGATE i * LOAD 2 body x SORTBY 4 @x DESC @m ASC LIMIT 400 10", 2, 10},
        {"FT.AGGREGATE i * LOAD 3 __key g x SORTBY 4 @x ASC @m DESC LIMIT 1 600", 1, 0},
        {"FT.AGGREGATE i * LOAD 3 __key g x SORTBY 4 @m ASC @x DESC LIMIT 1 600", 1, 0},
        {"FT.AGGREGATE i * LOAD 2 body x FILTER exists(@x) FILTER @g!='g1' LIMIT 300 10", 2, 10},
        {"FT.AGGREGATE i * LOAD 1 body SORTBY 1 @m LIMIT 400 10 FILTER @n>3000", 2, 10},
        {"FT.AGGREGATE i * LOAD 1 body LIMIT 400 10 GROUPBY 1 @g REDUCE MAX 1 body", 2, 10},
    };
    constexpr size_t sort_keys_bytes = (size_t)DOCUMENTS * 300;
    struct fixture one, shards;
    fixture_open(&one, 1, BODY_BYTES);
    fixture_open(&shards, SHARDS, BODY_BYTES);
    for (size_t i = 0; i < UNIT_COUNT(rows); i++) {
        const char *request = rows[i].request;
        shards.is_old = true;
        struct buffer wanted = run(&shards, request);
        ck_assert_msg(wanted.bytes[0] == '*', "%s: %s", request, wanted.bytes);
        shards.is_old = false;
        struct fixture *const fixtures[] = {&one, &shards};
        for (size_t j = 0; j < UNIT_COUNT(fixtures); j++) {
            struct fixture *fixture = fixtures[j];
            struct buffer got = run(fixture, request);
            ck_assert_msg(span_equal(buffer_span(&got), buffer_span(&wanted)),
                          "%s: got %.300s, not %.300s", request, got.bytes, wanted.bytes);
            buffer_free(&got);
            const size_t bytes_max = sort_keys_bytes + rows[i].bodies_max * BODY_BYTES;
            ck_assert_msg(fixture->sent_bytes <= bytes_max &&
                              fixture->state_bytes_max <= bytes_max * 3 / 2 &&
                              fixture->merge_bytes_max <= bytes_max * 3 / 2,
                          "%s: sent %zu bytes, and held %zu and %zu", request, fixture->sent_bytes,
                          fixture->state_bytes_max, fixture->merge_bytes_max);
        }
        ck_assert_msg(shards.rounds == rows[i].rounds, "%s: %u rounds", request, shards.rounds);
        buffer_free(&wanted);
    }
    fixture_close(&shards);
    fixture_close(&one);
}
END_TEST

/* Sanitizer builds do not count allocations, so they check only the copies. */
START_TEST(large_search_reports_its_memory_and_does_not_copy_its_reply) {
    static const char *const requests[] = {
        "FT.SEARCH i * LIMIT 0 600",
        "FT.SEARCH i w0|w1 NOCONTENT SORTBY g LIMIT 0 600",
        "FT.AGGREGATE i * LOAD *",
        "FT.AGGREGATE i * LOAD * SORTBY 1 @n LIMIT 0 600",
        "FT.AGGREGATE i * LOAD 1 body GROUPBY 1 @body REDUCE QUANTILE 2 n 0.5",
    };
    for (int nodes_count = 1; nodes_count <= SHARDS; nodes_count += SHARDS - 1) {
        struct fixture fixture;
        fixture_open(&fixture, nodes_count, BODY_BYTES);
        for (size_t i = 0; i < UNIT_COUNT(requests); i++) {
            struct buffer reply = run(&fixture, requests[i]);
            ck_assert_uint_gt(reply.length, i == 1 ? DOCUMENTS : ALL_BODIES_BYTES);
            buffer_free(&reply);
            /* The first request builds the index. */
            ck_assert_msg(i == 0 || fixture.unreported_bytes_max <
                                        (int64_t)(16384 + fixture.state_bytes_max / 20),
                          "%s: %ld of %zu", requests[i], (long)fixture.unreported_bytes_max,
                          fixture.state_bytes_max);
            ck_assert_msg(fixture.copied_bytes_max < ALL_BODIES_BYTES / 8, "%s: %zu", requests[i],
                          fixture.copied_bytes_max);
        }
        fixture_close(&fixture);
    }
}
END_TEST

/* ---- beside writes ---- */

constexpr int OFFSET = 400;
constexpr int PAGE = 10;
#define LATE_PAGE " LIMIT 400 10"

static const char *const late_requests[] = {
    "FT.SEARCH i * SORTBY n RETURN 4 n __key copy body" LATE_PAGE,
    "FT.AGGREGATE i * LOAD 4 n __key copy body SORTBY 1 @n" LATE_PAGE,
};

/* Gets the documents of a late request's reply. Checks that the page is full and sorted, and that
 * the values of each result belong together. */
static void read_page(struct fixture *fixture, const char *request, int documents[PAGE]) {
    struct buffer reply = run(fixture, request);
    const char *at = reply.bytes;
    long last = 0;
    for (int i = 0; i < PAGE; i++) {
        at = strstr(at, "*8\r\n");
        ck_assert_msg(at != nullptr, "%s: %.300s", request, reply.bytes);
        at += strlen("*8\r\n");
        struct span parts[8];
        for (size_t j = 0; j < UNIT_COUNT(parts); j++) {
            at = call_harness_bulk(at, &parts[j]);
        }
        const long number = strtol(parts[1].bytes, nullptr, 10);
        documents[i] = (int)strtol(parts[3].bytes + strlen("d:"), nullptr, 10);
        ck_assert_int_ge(number, last);
        ck_assert(span_equal(parts[1], parts[5]));
        ck_assert_int_eq(strtol(parts[7].bytes, nullptr, 10), documents[i]);
        last = number;
    }
    ck_assert_str_eq(at, "");
    buffer_free(&reply);
}

/* The ranks of the page's documents change all the time, but their order does not. */
static void shake_page(struct fixture *fixture) {
    for (int i = OFFSET; i < OFFSET + PAGE; i++) {
        change(fixture, i, "HSET d:%d n %d.%04u1 copy %d.%04u1", i, 10 * i, fixture->changes,
               10 * i, fixture->changes);
    }
}

START_TEST(late_page_that_keeps_changing_costs_about_a_page) {
    for (int nodes_count = 1; nodes_count <= SHARDS; nodes_count += SHARDS - 1) {
        struct fixture fixture;
        fixture_open(&fixture, nodes_count, BODY_BYTES);
        fixture.write = shake_page;
        for (size_t i = 0; i < UNIT_COUNT(late_requests); i++) {
            int documents[PAGE];
            read_page(&fixture, late_requests[i], documents);
            for (int j = 0; j < PAGE; j++) {
                ck_assert_int_eq(documents[j], OFFSET + j);
            }
            ck_assert_uint_lt(fixture.state_bytes_max, ALL_BODIES_BYTES / 6);
            ck_assert_uint_lt(fixture.sent_bytes, ALL_BODIES_BYTES / 6);
            ck_assert_uint_eq(fixture.rounds, nodes_count == 1 ? 0 : 3);
        }
        fixture_close(&fixture);
    }
}
END_TEST

static unsigned deleting_change;

/* At one step, a document of the page and many before it go. */
static void delete_once(struct fixture *fixture) {
    for (int i = 0; fixture->changes == deleting_change && i <= 60; i++) {
        change(fixture, i == 60 ? OFFSET : i, "DEL d:%d", i == 60 ? OFFSET : i);
    }
}

/* A scan sees any number of the deleted documents. The page has no gap in either case. */
START_TEST(page_that_leaves_its_window_has_no_gap) {
    for (int nodes_count = 1; nodes_count <= SHARDS; nodes_count += SHARDS - 1) {
        struct fixture fixture;
        fixture_open(&fixture, nodes_count, 1);
        bool has_scanned_again = false;
        for (deleting_change = 1; deleting_change <= fixture.changes + 1; deleting_change += 3) {
            int documents[PAGE];
            fixture.write = delete_once;
            fixture.changes = 0;
            read_page(&fixture, late_requests[deleting_change % 2], documents);
            ck_assert(documents[0] >= OFFSET && documents[0] <= OFFSET + 61);
            for (int j = 1; j < PAGE; j++) {
                ck_assert_int_eq(documents[j], documents[0] + j);
            }
            has_scanned_again |= deleting_change > 1 && documents[0] == OFFSET + 61;
            for (int i = 0; i <= 60; i++) {
                add_document(&fixture, i == 60 ? OFFSET : i);
            }
        }
        ck_assert(has_scanned_again);
        fixture_close(&fixture);
    }
}
END_TEST

/* Each call moves some documents after all others. */
static void rotate(struct fixture *fixture) {
    constexpr int stride = 37;
    for (int i = (int)(fixture->changes % stride); i < DOCUMENTS; i += stride) {
        set_number(fixture, i, 10L * DOCUMENTS * fixture->changes + i);
    }
}

static unsigned moved_round;

/* Before each round, all documents leave the window, and no fetch finds their ranks. */
static void move_all(struct fixture *fixture) {
    for (int i = 0; moved_round != fixture->rounds && i < DOCUMENTS; i++) {
        set_number(fixture, i, 10L * DOCUMENTS * fixture->changes + i);
    }
    moved_round = fixture->rounds;
}

START_TEST(search_ends_although_all_documents_keep_moving) {
    for (int nodes_count = 1; nodes_count <= SHARDS; nodes_count += SHARDS - 1) {
        struct fixture fixture;
        fixture_open(&fixture, nodes_count, 1);
        fixture.write = nodes_count == 1 ? rotate : move_all;
        for (size_t i = 0; i < UNIT_COUNT(late_requests); i++) {
            int documents[PAGE];
            read_page(&fixture, late_requests[i], documents);
            ck_assert(nodes_count == 1 || (documents[0] == OFFSET && fixture.rounds > 3));
        }
        fixture_close(&fixture);
    }
}
END_TEST

/* ---- questions ---- */

/* Any client can send a question. */
START_TEST(shard_hides_keys_from_a_fetch_and_survives_damaged_questions) {
    struct fixture fixture;
    fixture_open(&fixture, SHARDS, 1);
    struct search_merge *merge = merge_new(&fixture, "FT.SEARCH i @n:[0,900] SORTBY n LIMIT 70 2");
    for (int round = 0; round < 2; round++) {
        /* The first answer leads to a fetch, and its failure to another scan. */
        fixture.hides_keys = round == 1;
        ck_assert_int_eq(run_round(&fixture, merge), SEARCH_ROUND_NEXT);
        fixture.hides_keys = false;
        uint32_t count;
        const struct span *question = search_merge_question(merge, &count);
        struct span *args = memory_copy(question, count * sizeof(*args));
        const struct span whole = args[count - 1];
        for (size_t at = 0; at < whole.length; at++) {
            char *copy = memory_copy(whole.bytes, whole.length);
            copy[at] ^= (char)(1 << at % 8);
            const bool is_cut = at + 1 == whole.length;
            args[count - 1] = span_of(copy, whole.length - is_cut);
            struct buffer reply = run_on_node(&fixture, fixture.nodes, args, count);
            ck_assert(strstr(reply.bytes, "is invalid") != nullptr ||
                      (reply.bytes[0] == '$' && !is_cut));
            buffer_free(&reply);
            memory_free(copy);
        }
        memory_free(args);
    }
    search_merge_free(merge);
    fixture_close(&fixture);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        page_costs_its_own_contents_and_the_sort_keys_before_it,
        large_search_reports_its_memory_and_does_not_copy_its_reply,
        late_page_that_keeps_changing_costs_about_a_page,
        page_that_leaves_its_window_has_no_gap,
        search_ends_although_all_documents_keep_moving,
        shard_hides_keys_from_a_fetch_and_survives_damaged_questions,
    };
    return unit_run(unit_suite("search page", tests, UNIT_COUNT(tests)));
}
