/* Dictionaries follow the data, stay bounded, and last as long as their values. */
#include "core/store/compression/dictionaries.h"

#include "tests/unit/core/store/compression/sample_values.h"
#include "tests/unit/unit.h"

/* Several times as many values as it takes to replace a dictionary. */
#define LEARNING_VALUES (10 * DICTIONARY_BYTES / SAMPLE_VALUE_BYTES_MIN)
/* More values than it takes to watch one window, sample a candidate and test it. */
#define CYCLE_VALUES 250

/* Each test leaves the dictionaries empty. */
static struct dictionaries dictionaries;
static uint64_t next_value;

/* A compressed value that holds its dictionary. */
struct held {
    struct sample original;
    struct buffer bytes;
    uint32_t dictionary;
};

static struct held hold(uint32_t class_number, unsigned kind) {
    struct held held = {.original = sample_value(kind, next_value++)};
    held.dictionary = dictionaries_compress(&dictionaries, class_number,
                                            sample_span(&held.original), &held.bytes);
    dictionaries_hold(&dictionaries, held.dictionary);
    return held;
}

/* Checks the round trip, and frees the value. */
static void release(struct held *held) {
    struct sample copy = {.length = held->original.length};
    dictionary_decompress(&dictionaries.rows[held->dictionary], buffer_span(&held->bytes),
                          copy.bytes, copy.length);
    if (!span_equal(sample_span(&copy), sample_span(&held->original))) {
        ck_abort_msg("a value has changed with dictionary %u", held->dictionary);
    }
    dictionaries_release(&dictionaries, held->dictionary);
    buffer_free(&held->bytes);
}

/* Compresses many values in class 0, and returns the compression ratio of the later half. */
static double learn(unsigned kind) {
    double original_bytes = 0;
    double bytes = 0;
    for (size_t i = 0; i < LEARNING_VALUES; i++) {
        struct held held = hold(0, kind);
        if (i >= LEARNING_VALUES / 2) {
            original_bytes += (double)held.original.length;
            bytes += (double)held.bytes.length;
        }
        release(&held);
    }
    return original_bytes / bytes;
}

static void finish(void) {
    dictionaries_reset(&dictionaries);
    ck_assert_uint_eq(dictionaries.count, 0);
    ck_assert_uint_eq(dictionaries.rows[DICTIONARY_EMPTY].references, 0);
    dictionaries = (struct dictionaries){0};
}

START_TEST(the_dictionary_follows_changed_data) {
    for (unsigned kind = SAMPLE_TEXT; kind < SAMPLE_TEXT + 5; kind++) {
        struct held first = hold(0, kind);
        ck_assert_uint_gt(first.bytes.length, first.original.length * 3 / 4);
        release(&first);
        ck_assert_double_gt(learn(kind), 2);
        ck_assert_uint_eq(dictionaries.count, 1);
    }
    finish();
}
END_TEST

/* Compresses so many values in class 0. */
static void pass(unsigned kind, unsigned values) {
    for (unsigned i = 0; i < values; i++) {
        struct held held = hold(0, kind);
        release(&held);
    }
}

/* Each round changes the data ten values later: around the first test, or around a later one. Early
 * tests end shortly after the change, as they do when a cache becomes full. */
START_TEST(a_change_of_data_during_a_test_is_followed_too) {
    const double usual_ratio = learn(SAMPLE_TEXT);
    finish();
    for (unsigned values = 0; values < 2 * CYCLE_VALUES; values += 10) {
        dictionaries.watched_bytes_max = 1;
        pass(SAMPLE_TEXT, values);
        pass(SAMPLE_TEXT + 1, CYCLE_VALUES / 2);
        dictionaries.watched_bytes_max = 0;
        const double ratio = learn(SAMPLE_TEXT + 1);
        ck_assert_msg(ratio > usual_ratio * 2 / 3, "after %u values, the ratio is %.2f, not %.2f",
                      values, ratio, usual_ratio);
        finish();
    }
}
END_TEST

START_TEST(a_kind_that_returns_gets_its_former_dictionary) {
    struct held first[4];
    for (unsigned i = 0; i < UNIT_COUNT(first); i++) {
        learn(SAMPLE_TEXT + i);
        first[i] = hold(0, SAMPLE_TEXT + i);
    }
    for (unsigned i = 0; i < UNIT_COUNT(first); i++) {
        ck_assert_double_gt(learn(SAMPLE_TEXT + i), 2);
        ck_assert(dictionaries_is_current(&dictionaries, first[i].dictionary));
        release(&first[i]);
    }
    finish();
}
END_TEST

START_TEST(steady_data_rarely_gets_another_dictionary) {
    for (unsigned i = 0; i < 30; i++) {
        learn(SAMPLE_TEXT);
    }
    ck_assert_uint_le(dictionaries.adoptions, 3);
    finish();
}
END_TEST

START_TEST(incompressible_data_gets_no_dictionary_but_later_text_does) {
    learn(SAMPLE_RANDOM);
    learn(SAMPLE_BASE64);
    ck_assert_uint_eq(dictionaries.adoptions, 0);
    for (unsigned i = 0; learn(SAMPLE_TEXT) < 2; i++) {
        ck_assert_uint_lt(i, 20);
    }
    finish();
}
END_TEST

START_TEST(a_dictionary_is_freed_with_its_last_value) {
    learn(SAMPLE_TEXT);
    struct held old[] = {hold(0, SAMPLE_TEXT), hold(0, SAMPLE_TEXT)};
    learn(SAMPLE_TEXT + 1);
    ck_assert(!dictionaries_is_current(&dictionaries, old[0].dictionary));
    release(&old[0]);
    ck_assert_uint_eq(dictionaries.count, 2);
    dictionaries_reset(&dictionaries);
    ck_assert_uint_eq(dictionaries.count, 1);
    release(&old[1]);
    ck_assert_uint_eq(dictionaries.count, 0);
    finish();
}
END_TEST

START_TEST(values_survive_when_numbers_run_out_and_are_reused) {
    static struct held values[20 * DICTIONARIES_MAX];
    struct random random;
    random_seed(&random, 1);
    dictionaries.is_restless = true;
    uint32_t count_max = 0;
    for (size_t i = 0; i < 10 * UNIT_COUNT(values); i++) {
        struct held *held = &values[i % UNIT_COUNT(values)];
        if (i >= UNIT_COUNT(values)) {
            release(held);
        }
        *held = hold((uint32_t)random_below(&random, DICTIONARY_CLASSES_MAX),
                     (unsigned)random_below(&random, SAMPLE_TEXT + 3));
        if (random_below(&random, 8) == 0) {
            buffer_clear(&held->bytes);
            dictionaries_compress_thoroughly(&dictionaries, held->dictionary,
                                             sample_span(&held->original), &held->bytes);
        }
        count_max = dictionaries.count > count_max ? dictionaries.count : count_max;
    }
    ck_assert_uint_eq(count_max, DICTIONARIES_MAX - 1);
    ck_assert_uint_gt(dictionaries.adoptions, (uint64_t)2 * DICTIONARIES_MAX);
    for (size_t i = 0; i < UNIT_COUNT(values); i++) {
        release(&values[i]);
    }
    finish();
}
END_TEST

START_TEST(a_class_depends_on_the_database_and_the_prefix_but_not_on_the_id) {
    const uint32_t user = dictionaries_classify(0, span_of_string("app:user:1"));
    ck_assert_uint_eq(user, dictionaries_classify(0, span_of_string("app:user:fe20:name")));
    ck_assert_uint_ne(user, dictionaries_classify(0, span_of_string("app:page:1")));
    ck_assert_uint_ne(user, dictionaries_classify(1, span_of_string("app:user:1")));
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        the_dictionary_follows_changed_data,
        a_change_of_data_during_a_test_is_followed_too,
        a_kind_that_returns_gets_its_former_dictionary,
        steady_data_rarely_gets_another_dictionary,
        incompressible_data_gets_no_dictionary_but_later_text_does,
        a_dictionary_is_freed_with_its_last_value,
        values_survive_when_numbers_run_out_and_are_reused,
        a_class_depends_on_the_database_and_the_prefix_but_not_on_the_id,
    };
    return unit_run(unit_suite("dictionaries", tests, UNIT_COUNT(tests)));
}
