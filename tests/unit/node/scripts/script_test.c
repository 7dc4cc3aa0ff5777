#include "node/scripts/script.h"

#include "tests/unit/unit.h"

static struct script_store store;

static void setup(void) {
    script_store_init(&store);
}

static void teardown(void) {
    script_store_free(&store);
}

static void add(int number, bool is_loaded) {
    char source[32];
    int length = snprintf(source, sizeof(source), "return %d", number);
    unsigned char sha[SHA1_BYTES];
    sha1_bytes(span_of(source, (size_t)length), sha);
    script_release(script_store_add(&store, sha, span_of(source, (size_t)length), is_loaded));
}

static bool has(int number) {
    char source[32];
    int length = snprintf(source, sizeof(source), "return %d", number);
    unsigned char sha[SHA1_BYTES];
    sha1_bytes(span_of(source, (size_t)length), sha);
    struct script *found = script_store_find(&store, sha);
    bool is_there = found != NULL;
    ck_assert(is_there == script_store_has(&store, sha));
    if (is_there) {
        ck_assert(
            span_equal(span_of(found->source, found->length), span_of(source, (size_t)length)));
        script_release(found);
    }
    return is_there;
}

START_TEST(script_store_forgets_the_oldest_that_were_only_evaluated) {
    add(-1, true);
    add(-2, false);
    add(-3, false);
    for (int i = 0; i < SCRIPTS_EVALUATED_MAX; i++) {
        add(i, false);
        add(-3, false); /* It is used again and again. */
    }
    ck_assert(has(-1));
    ck_assert(!has(-2));
    ck_assert(has(-3));
    ck_assert(!has(0));
    ck_assert(has(1));
    ck_assert_uint_eq(store.table.count, SCRIPTS_EVALUATED_MAX + 1);
    add(1, true);
    for (int i = 1000; i < 1000 + SCRIPTS_EVALUATED_MAX; i++) {
        add(i, false);
    }
    ck_assert(has(1));
    ck_assert(!has(2));
    script_store_clear(&store);
    ck_assert(!has(1));
    ck_assert_uint_eq(store.bytes, 0);
    ck_assert_uint_eq(store.evaluated_count, 0);
}
END_TEST

static struct script *hold(int number) {
    char source[32];
    int length = snprintf(source, sizeof(source), "return %d", number);
    unsigned char sha[SHA1_BYTES];
    sha1_bytes(span_of(source, (size_t)length), sha);
    return script_store_add(&store, sha, span_of(source, (size_t)length), false);
}

START_TEST(a_script_that_a_worker_calls_stays_or_comes_back) {
    struct script *called = hold(-1);
    struct script *idle = hold(-2);
    for (int i = 0; i < 3 * SCRIPTS_EVALUATED_MAX; i++) {
        add(i, false);
        script_note_call(&store, &called);
        ck_assert(has(-1));
    }
    ck_assert(!has(-2));
    ck_assert(memcmp(idle->source, "return -2", idle->length) == 0); /* It is still the worker's. */
    script_note_call(&store, &idle);
    ck_assert(has(-2));
    /* Another worker brings the text again while this one has the old copy. */
    for (int i = 0; i < 2 * SCRIPTS_EVALUATED_MAX; i++) {
        add(i, false);
    }
    ck_assert(!has(-2));
    add(-2, false);
    struct script *before = idle;
    script_note_call(&store, &idle);
    ck_assert_ptr_ne(idle, before);
    ck_assert_uint_eq(store.evaluated_count, SCRIPTS_EVALUATED_MAX);
    script_release(called);
    script_release(idle);
}
END_TEST

static void expect_flags(const char *source, unsigned expected, const char *expected_body) {
    struct span body;
    unsigned flags;
    struct buffer error = BUFFER_EMPTY;
    ck_assert(script_read_flags(span_of_string(source), &body, &flags, &error));
    ck_assert_uint_eq(flags, expected);
    ck_assert(span_equal(body, span_of_string(expected_body)));
}

static void expect_refusal(const char *source, const char *expected) {
    struct span body;
    unsigned flags;
    struct buffer error = BUFFER_EMPTY;
    ck_assert(!script_read_flags(span_of_string(source), &body, &flags, &error));
    ck_assert(span_equal(buffer_span(&error), span_of_string(expected)));
    buffer_free(&error);
}

START_TEST(script_flags_stand_in_the_first_line) {
    expect_flags("return 1", 0, "return 1");
    expect_flags("#!lua\nreturn 1", SCRIPT_HAS_FLAGS, "\nreturn 1");
    expect_flags("#!lua flags=no-writes,allow-oom\nx",
                 SCRIPT_HAS_FLAGS | SCRIPT_NO_WRITES | SCRIPT_ALLOW_OOM, "\nx");
    expect_refusal("#!lua", "ERR Invalid script shebang");
    expect_refusal("#!js\n", "ERR Unexpected engine in script shebang: #!js");
    expect_refusal("#!lua flags=x\n", "ERR Unexpected flag in script shebang: x");
    expect_refusal("#!lua name=x\n", "ERR Unknown lua shebang option: name=x");
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        script_store_forgets_the_oldest_that_were_only_evaluated,
        a_script_that_a_worker_calls_stays_or_comes_back,
        script_flags_stand_in_the_first_line,
    };
    Suite *suite = suite_create("script");
    TCase *cases = tcase_create("script");
    tcase_set_timeout(cases, UNIT_TIMEOUT_SECONDS);
    tcase_add_checked_fixture(cases, setup, teardown);
    for (size_t i = 0; i < UNIT_COUNT(tests); i++) {
        tcase_add_test(cases, tests[i]);
    }
    suite_add_tcase(suite, cases);
    return unit_run(suite);
}
