#include "core/commands/collection.h"

#include "base/memory.h"
#include "base/random.h"
#include "core/commands/hash/hash.h"
#include "core/commands/keyspace/generic.h"
#include "core/commands/keyspace/keyspace_scan.h"
#include "core/commands/set/set.h"
#include "core/commands/sorted_set/sorted.h"
#include "core/commands/string/string.h"

#include "tests/unit/core/commands/call_harness.h"
#include "tests/unit/unit.h"

#include <math.h>
#include <stdlib.h>
#include <string.h>

/* SSCAN, HSCAN, ZSCAN and SCAN of sets whose first elements are always taken away. */

#define TEXT_BYTES 128
#define BATCH_MAX 2000
/* Elements that may come beyond COUNT: TABLE_PIECE_ELEMENTS of base/structures/table.h. */
#define MORE_MAX 27

static const struct command *const families[] = {set_commands,       hash_commands,
                                                 hash_walk_commands, hash_expiry_commands,
                                                 sorted_commands,    sorted_walk_commands,
                                                 string_commands,    keyspace_scan_commands,
                                                 generic_commands,   NULL};

/* How one kind of element is scanned, added and removed; %u is its number. */
struct subject {
    const char *scan; /* %s is the cursor, %u the COUNT */
    const char *add;
    const char *remove;
    const char *prepare; /* or NULL: a first command */
    bool has_values;
};

static const struct subject subjects[] = {
    {"SSCAN k %s COUNT %u", "SADD k m%u", "SREM k m%u", NULL, false},
    {"HSCAN k %s COUNT %u", "HSET k m%u v", "HDEL k m%u", NULL, true},
    {"HSCAN k %s COUNT %u", "HSET k m%u v", "HDEL k m%u", "HEXPIRE k 1000 FIELDS 1 m0", true},
    {"ZSCAN k %s COUNT %u", "ZADD k 1 m%u", "ZREM k m%u", NULL, true},
    {"SCAN %s COUNT %u", "SET {k}m%u v", "DEL {k}m%u", NULL, false},
};

struct batch {
    char cursor[TEXT_BYTES];
    unsigned count;
    unsigned numbers[BATCH_MAX];
};

/* Asks with the batch's cursor, which becomes the next one. */
static void scan_on(struct call_harness *harness, const struct subject *subject, unsigned count,
                    struct batch *batch) {
    char line[TEXT_BYTES * 2];
    snprintf(line, sizeof(line), subject->scan, batch->cursor, count); // NOLINT
    const char *at = call_harness_line(harness, line);
    ck_assert_msg(strncmp(at, "*2\r\n", 4) == 0, "%s answers %s", line, at);
    struct span text;
    at = call_harness_bulk(at + 4, &text);
    snprintf(batch->cursor, sizeof(batch->cursor), "%.*s", (int)text.length, text.bytes);
    ck_assert_int_eq(*at, '*');
    char *end;
    batch->count = (unsigned)strtoul(at + 1, &end, 10) / (subject->has_values ? 2 : 1);
    ck_assert_uint_le(batch->count, BATCH_MAX);
    at = end + 2;
    for (unsigned i = 0; i < batch->count; i++) {
        at = call_harness_bulk(at, &text);
        const char *number = memchr(text.bytes, 'm', text.length);
        ck_assert_ptr_nonnull(number);
        batch->numbers[i] = (unsigned)strtoul(number + 1, NULL, 10);
        if (subject->has_values) {
            at = call_harness_bulk(at, &text);
        }
    }
}

static void run(struct call_harness *harness, const char *form, unsigned number) {
    char line[TEXT_BYTES];
    snprintf(line, sizeof(line), form, number); // NOLINT
    ck_assert_int_ne(*call_harness_line(harness, line), '-');
}

/* Takes the first elements of a scan away and adds as many, over and over. Answers the number of
 * the next element. */
static unsigned work_off(struct call_harness *harness, const struct subject *subject,
                         unsigned elements, unsigned rounds) {
    unsigned next = 0;
    while (next < elements) {
        run(harness, subject->add, next++);
    }
    if (subject->prepare != NULL) {
        run(harness, subject->prepare, 0);
    }
    for (unsigned round = 0; round < rounds; round++) {
        struct batch batch = {.cursor = "0"};
        scan_on(harness, subject, SCAN_COUNT_DEFAULT, &batch);
        ck_assert_uint_gt(batch.count, 0);
        for (unsigned i = 0; i < batch.count; i++) {
            run(harness, subject->remove, batch.numbers[i]);
            run(harness, subject->add, next++);
        }
    }
    return next;
}

START_TEST(a_set_that_is_worked_off_is_scanned_in_small_pieces) {
    enum { ELEMENTS = 600, ROUNDS = 2000 };
    const struct subject *subject = &subjects[_i];
    struct call_harness harness;
    call_harness_open(&harness, families, 1);
    unsigned next = work_off(&harness, subject, ELEMENTS, ROUNDS);
    char *seen = memory_alloc_zeroed(next);
    unsigned found = 0;
    struct batch batch = {.cursor = "0"};
    do {
        scan_on(&harness, subject, 1, &batch);
        ck_assert_uint_le(batch.count, 1 + MORE_MAX);
        /* Clients read cursors as doubles. */
        ck_assert_uint_lt(strtoull(batch.cursor, NULL, 10), UINT64_C(1) << 53);
        for (unsigned i = 0; i < batch.count; i++) {
            found += seen[batch.numbers[i]] == 0;
            seen[batch.numbers[i]] = 1;
        }
    } while (strcmp(batch.cursor, "0") != 0);
    ck_assert_uint_eq(found, ELEMENTS);
    memory_free(seen);
    call_harness_close(&harness);
}
END_TEST

START_TEST(a_scan_does_not_walk_over_all_empty_buckets_at_once) {
    enum { ELEMENTS = 40000, REMOVED = 15000 };
    const struct subject *subject = &subjects[_i];
    struct call_harness harness;
    call_harness_open(&harness, families, 1);
    for (unsigned i = 0; i < ELEMENTS; i++) {
        run(&harness, subject->add, i);
    }
    struct batch batch = {.cursor = "0"};
    for (unsigned removed = 0; removed < REMOVED; removed += batch.count) {
        scan_on(&harness, subject, BATCH_MAX / 2, &batch);
        for (unsigned i = 0; i < batch.count; i++) {
            run(&harness, subject->remove, batch.numbers[i]);
        }
    }
    strcpy(batch.cursor, "0"); // NOLINT
    scan_on(&harness, subject, 1, &batch);
    ck_assert_uint_eq(batch.count, 0);
    ck_assert_str_ne(batch.cursor, "0");
    call_harness_close(&harness);
}
END_TEST

/* Runs for a packed sorted set and for a large one. */
START_TEST(noscores_returns_only_the_members_of_a_sorted_set) {
    struct call_harness harness;
    call_harness_open(&harness, families, 1);
    for (unsigned i = 0; i < (_i == 0 ? 2U : 200U); i++) {
        run(&harness, "ZADD k 0.1 m%u", i);
    }
    ck_assert_str_eq(call_harness_line(&harness, "ZSCAN k 0 MATCH m1 NOSCORES COUNT 999"),
                     "*2\r\n$1\r\n0\r\n*1\r\n$2\r\nm1\r\n");
    call_harness_line(&harness, "HSET h f v");
    ck_assert_str_eq(call_harness_line(&harness, "HSCAN h 0 NOSCORES"), "-ERR syntax error\r\n");
    call_harness_close(&harness);
}
END_TEST

/* Expects that ZSCAN shows the score as printf() does with 17 digits. */
static void expect_long_score(struct call_harness *harness, double score) {
    char text[TEXT_BYTES];
    char line[TEXT_BYTES * 2];
    char expected[TEXT_BYTES * 2];
    const int length = snprintf(text, sizeof(text), "%.17g", score);
    snprintf(line, sizeof(line), "ZADD k %s m", text);
    ck_assert_int_eq(*call_harness_line(harness, line), ':');
    snprintf(expected, sizeof(expected), "*2\r\n$1\r\n0\r\n*2\r\n$1\r\nm\r\n$%d\r\n%s\r\n", length,
             text);
    ck_assert_str_eq(call_harness_line(harness, "ZSCAN k 0 MATCH m"), expected);
}

START_TEST(zscan_shows_17_digits_of_the_scores_of_a_large_set) {
    struct call_harness harness;
    call_harness_open(&harness, families, 1);
    run(&harness, "ZADD k 0 m%070u", 0); /* A long member makes the set large. */
    expect_long_score(&harness, 0);
    expect_long_score(&harness, -INFINITY);
    for (int exponent = -6; exponent <= 18; exponent++) {
        const double power = pow(10, exponent);
        expect_long_score(&harness, nextafter(power, 0));
        expect_long_score(&harness, power);
        expect_long_score(&harness, -nextafter(power, INFINITY));
    }
    /* Few bits after the point lead to ties between two last digits. */
    for (int i = 0; i < 5000; i++) {
        const uint64_t bits = random_below(&harness.random, UINT64_C(1) << (i % 53 + 1));
        const int exponent = -(int)random_below(&harness.random, 64);
        expect_long_score(&harness, ldexp((double)(bits | 1), exponent) * (i % 2 == 0 ? 1 : -1));
    }
    call_harness_close(&harness);
}
END_TEST

int main(void) {
    Suite *suite = suite_create("collection_scan");
    TCase *tests = tcase_create("all");
    tcase_set_timeout(tests, UNIT_TIMEOUT_SECONDS);
    tcase_add_loop_test(tests, a_set_that_is_worked_off_is_scanned_in_small_pieces, 0,
                        UNIT_COUNT(subjects));
    tcase_add_loop_test(tests, a_scan_does_not_walk_over_all_empty_buckets_at_once, 0,
                        UNIT_COUNT(subjects));
    tcase_add_loop_test(tests, noscores_returns_only_the_members_of_a_sorted_set, 0, 2);
    tcase_add_test(tests, zscan_shows_17_digits_of_the_scores_of_a_large_set);
    suite_add_tcase(suite, tests);
    return unit_run(suite);
}
