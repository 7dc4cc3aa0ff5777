/* What replies alone do not show of HyperLogLogs: how little is written, and what damaged strings
 * do. redis-compat/scripts/hyperloglogs.txt has the replies and the bytes. */
#include "core/commands/hyperloglog/hyperloglog.h"

#include "base/bytes.h"
#include "core/commands/string/string.h"
#include "tests/unit/core/commands/call_harness.h"
#include "tests/unit/unit.h"

#include <stdio.h>

static const struct command *const families[] = {hyperloglog_commands, hyperloglog_debug_commands,
                                                 string_commands, string_part_commands, NULL};

#define SAYS(harness, line, reply) ck_assert_str_eq(call_harness_line((harness), (line)), (reply))
#define TELLS(harness, text) ck_assert_str_eq((harness)->events.bytes, (text))
#define DAMAGED "-INVALIDOBJ Corrupted HLL object detected\r\n"

static void open_harness(struct call_harness *harness, uint32_t stores) {
    call_harness_open(harness, families, stores);
    harness->options.hll_sparse_max_bytes = 3000;
}

/* Adds the numbers from first to last, some with each call. */
static void add_numbers(struct call_harness *harness, const char *key, unsigned first,
                        unsigned last) {
    char texts[100][12];
    struct span args[2 + UNIT_COUNT(texts)] = {span_of_string("PFADD"), span_of_string(key)};
    while (first <= last) {
        uint32_t count = 0;
        for (; count < UNIT_COUNT(texts) && first <= last; count++, first++) {
            int length = snprintf(texts[count], sizeof(texts[count]), "%u", first);
            args[2 + count] = span_of(texts[count], (size_t)length);
        }
        call_harness_run(harness, args, 2 + count);
    }
}

static int64_t count_of(struct call_harness *harness, const char *key) {
    char line[64];
    snprintf(line, sizeof(line), "PFCOUNT %s", key);
    return strtoll(call_harness_line(harness, line) + 1, NULL, 10);
}

START_TEST(estimates_are_those_of_redis_server) {
    static const struct {
        unsigned count;
        int64_t estimate;
    } known[] = {{1, 1},       {10, 10},       {100, 100},     {1000, 1001},
                 {5000, 4985}, {20000, 19891}, {100000, 99565}};
    struct call_harness harness;
    open_harness(&harness, 1);
    unsigned next = 0;
    for (size_t i = 0; i < UNIT_COUNT(known); i++) {
        add_numbers(&harness, "k", next, known[i].count - 1);
        ck_assert_int_eq(count_of(&harness, "k"), known[i].estimate);
        next = known[i].count;
    }
    call_harness_close(&harness);
}
END_TEST

START_TEST(a_register_of_the_dense_form_is_a_patch_of_two_bytes_at_most) {
    struct call_harness harness;
    open_harness(&harness, 1);
    add_numbers(&harness, "k", 1, 5000);
    SAYS(&harness, "PFDEBUG ENCODING k", "+dense\r\n");
    unsigned changes = 0;
    for (unsigned i = 5001; i <= 6000; i++) {
        add_numbers(&harness, "k", i, i);
        ck_assert_uint_le(harness.effects_count, 1);
        if (harness.effects_count == 1) {
            ck_assert_int_eq(harness.effects[0].kind, EFFECT_STRING_PATCH);
            ck_assert_uint_le(harness.effects[0].value_length, 2);
            TELLS(&harness, "pfadd k\n");
            changes++;
        }
    }
    ck_assert_uint_gt(changes, 100);
    call_harness_close(&harness);
}
END_TEST

START_TEST(a_change_of_the_sparse_form_leaves_what_is_before_it) {
    struct call_harness harness;
    open_harness(&harness, 1);
    SAYS(&harness, "PFADD k a", ":1\r\n");
    TELLS(&harness, "new k\npfadd k\n");
    ck_assert_int_eq(harness.effects[0].kind, EFFECT_VALUE_PUT);
    add_numbers(&harness, "k", 1, 500);
    size_t patches = 0;
    for (unsigned i = 501; i <= 600; i++) {
        add_numbers(&harness, "k", i, i);
        patches += harness.effects_count == 1 && harness.effects[0].kind == EFFECT_STRING_PATCH &&
                   harness.effects[0].number > REGISTERS_HEADER_BYTES;
    }
    ck_assert_uint_gt(patches, 50);
    SAYS(&harness, "PFDEBUG ENCODING k", "+sparse\r\n");
    call_harness_close(&harness);
}
END_TEST

START_TEST(an_estimate_is_kept_once_and_only_where_reads_may_change_data) {
    struct call_harness harness;
    open_harness(&harness, 3);
    SAYS(&harness, "PFADD k a b c", ":1\r\n");
    harness.keeps_expired = true;
    SAYS(&harness, "PFCOUNT k", ":3\r\n");
    ck_assert_uint_eq(harness.effects_count, 0);
    harness.keeps_expired = false;
    SAYS(&harness, "PFCOUNT k", ":3\r\n");
    ck_assert_uint_eq(harness.effects_count, 1);
    ck_assert_uint_eq(harness.effects[0].value_length, 8);
    TELLS(&harness, "");
    SAYS(&harness, "PFCOUNT k", ":3\r\n");
    ck_assert_uint_eq(harness.effects_count, 0);
    SAYS(&harness, "PFADD other d", ":1\r\n");
    SAYS(&harness, "PFCOUNT k other", ":4\r\n");
    ck_assert_uint_eq(harness.effects_count, 0);
    call_harness_close(&harness);
}
END_TEST

START_TEST(an_expiry_stays_when_the_string_gets_shorter) {
    struct call_harness harness;
    open_harness(&harness, 1);
    bool was_put = false;
    harness.options.hll_sparse_max_bytes = 20000;
    SAYS(&harness, "PFADD k a", ":1\r\n");
    SAYS(&harness, "GETEX k PXAT 1800000000000", harness.reply.bytes);
    for (unsigned i = 1; i <= 4000; i++) {
        add_numbers(&harness, "k", i, i);
        was_put |= harness.effects_count == 1 && harness.effects[0].kind == EFFECT_VALUE_PUT;
        ck_assert_int_eq(entry_expiry(call_harness_entry(&harness, "k")), INT64_C(1800000000000));
    }
    ck_assert(was_put);
    call_harness_close(&harness);
}
END_TEST

/* ---- strings from outside ---- */

/* Adds an element of the last register. */
static const char *add_to_last_register(struct call_harness *harness) {
    char text[12];
    struct span element;
    for (unsigned i = 0;; i++) {
        element = span_of(text, (size_t)snprintf(text, sizeof(text), "%u", i));
        if (cardinality_rank(element).index == REGISTERS_COUNT - 1) {
            break;
        }
    }
    struct span args[] = {span_of_string("PFADD"), span_of_string("k"), element};
    return call_harness_run(harness, args, 3);
}

START_TEST(damaged_strings_are_refused) {
    static const struct {
        const char *runs;
        const char *count;
        const char *add;
    } cases[] = {
        {"", DAMAGED, DAMAGED},                  /* no registers */
        {"\\x00", DAMAGED, DAMAGED},             /* one */
        {"\\x7f\\xfe", DAMAGED, DAMAGED},        /* one too few, where the element belongs */
        {"\\x7f\\xfe\\x00", ":0\r\n", ":1\r\n"}, /* all */
        {"\\x7f\\xff\\x00", DAMAGED, ":1\r\n"},  /* one too many, which no search comes to */
    };
    struct call_harness harness;
    open_harness(&harness, 1);
    for (size_t i = 0; i < UNIT_COUNT(cases); i++) {
        char line[128];
        snprintf(line, sizeof(line),
                 "SET k \"HYLL\\x01\\x00\\x00\\x00\\x00\\x00\\x00\\x00\\x00\\x00\\x00\\x80%s\"",
                 cases[i].runs);
        SAYS(&harness, line, "+OK\r\n");
        SAYS(&harness, "PFCOUNT k", cases[i].count);
        ck_assert_str_eq(add_to_last_register(&harness), cases[i].add);
    }
    static const char *const others[] = {"\"\"",
                                         "5",
                                         "HYLL",
                                         "\"HYLL\\x02............\"",
                                         "\"HYLL\\x00............\"",
                                         "\"hyll\\x01............\""};
    for (size_t i = 0; i < UNIT_COUNT(others); i++) {
        char line[128];
        snprintf(line, sizeof(line), "SET k %s", others[i]);
        SAYS(&harness, line, "+OK\r\n");
        SAYS(&harness, "PFADD k a", "-WRONGTYPE Key is not a valid HyperLogLog string value.\r\n");
    }
    call_harness_close(&harness);
}
END_TEST

/* ---- registers against an array ---- */

static void expect_ranks(const struct registers_copy *copy, const uint8_t *ranks) {
    uint8_t found[REGISTERS_COUNT] = {0};
    ck_assert(registers_merge(registers_string(copy), found));
    ck_assert_int_eq(memcmp(found, ranks, sizeof(found)), 0);
}

START_TEST(both_forms_hold_what_an_array_holds) {
    struct random random;
    random_seed(&random, 5);
    for (int round = 0; round < 6; round++) {
        static const size_t limits[] = {0, 100, 3000, 40000};
        size_t limit = limits[round % 4];
        uint8_t ranks[REGISTERS_COUNT] = {0};
        struct registers_copy copy;
        registers_new(&copy);
        uint32_t spread = round < 4 ? REGISTERS_COUNT : 60;
        for (int i = 0; i < 3000; i++) {
            struct register_rank put = {
                .index = REGISTERS_COUNT - 1 - (uint32_t)random_below(&random, spread),
                .rank = (uint8_t)(1 + random_below(&random, i == 2500 ? RANK_MAX : 4))};
            enum registers_status expected =
                ranks[put.index] < put.rank ? REGISTERS_RAISED : REGISTERS_SAME;
            struct registers_start start = {0};
            ck_assert_int_eq(registers_compare(registers_string(&copy), &put, &start),
                             put.rank > 32 ? REGISTERS_RAISED : expected);
            ck_assert_int_eq(registers_raise(&copy, &put, limit, i % 2 == 0 ? &start : NULL),
                             expected);
            ranks[put.index] = ranks[put.index] < put.rank ? put.rank : ranks[put.index];
        }
        expect_ranks(&copy, ranks);
        ck_assert(registers_make_dense(&copy));
        expect_ranks(&copy, ranks);
    }
}
END_TEST

START_TEST(a_search_that_goes_on_finds_what_one_from_the_start_finds) {
    struct random random;
    random_seed(&random, 6);
    for (int round = 0; round < 20; round++) {
        struct registers_copy one;
        struct registers_copy other;
        registers_new(&one);
        struct register_rank put;
        for (int i = 0; i < 300; i++) {
            put = (struct register_rank){.index = (uint32_t)random_below(&random, 2000),
                                         .rank = (uint8_t)(1 + random_below(&random, 3))};
            registers_raise(&one, &put, SIZE_MAX, NULL);
        }
        other = one;
        struct registers_start start = {0};
        for (put.index = 0; put.index < 2000; put.index++) {
            put.rank = (uint8_t)(1 + random_below(&random, 3));
            if (random_below(&random, 2) == 0) {
                registers_raise(&one, &put, SIZE_MAX, NULL);
                registers_raise(&other, &put, SIZE_MAX, &start);
            }
        }
        ck_assert(span_equal(registers_string(&one), registers_string(&other)));
    }
}
END_TEST

/* Writes a sound sparse string with runs of all kinds, and the ranks that it stands for. The second
 * bytes of long runs resemble every kind of first byte. */
static void random_runs(struct random *random, struct registers_copy *copy, uint8_t *ranks) {
    registers_new(copy);
    copy->length = REGISTERS_HEADER_BYTES;
    uint64_t long_share = random_below(random, 10);
    uint64_t count_max = UINT64_C(4) << random_below(random, 9);
    for (uint32_t first = 0; first < REGISTERS_COUNT;) {
        uint32_t rest = REGISTERS_COUNT - first;
        unsigned stored = (unsigned)random_below(random, count_max < rest ? count_max : rest);
        unsigned rank = 0;
        if (random_below(random, 10) < long_share) {
            copy->bytes[copy->length++] = (unsigned char)(0x40 | stored >> 8);
            copy->bytes[copy->length++] = (unsigned char)stored;
        } else if (random_below(random, 2) == 0) {
            stored %= 64;
            copy->bytes[copy->length++] = (unsigned char)stored;
        } else {
            stored %= 4;
            rank = 1 + (unsigned)random_below(random, random_below(random, 2) == 0 ? 2 : 32);
            copy->bytes[copy->length++] = (unsigned char)(0x80 | (rank - 1) << 2 | stored);
        }
        memset(ranks + first, (int)rank, stored + 1);
        first += stored + 1;
    }
}

START_TEST(any_sequence_of_runs_is_counted_merged_and_searched) {
    struct random random;
    random_seed(&random, 7);
    for (int round = 0; round < 300; round++) {
        struct registers_copy copy;
        uint8_t ranks[REGISTERS_COUNT];
        random_runs(&random, &copy, ranks);
        struct span string = registers_string(&copy);
        expect_ranks(&copy, ranks);
        struct rank_counts expected;
        struct rank_counts found;
        registers_count_merged(ranks, &expected);
        ck_assert(registers_count_ranks(string, &found));
        ck_assert_mem_eq(&found, &expected, sizeof(found));
        for (int i = 0; i < 100; i++) {
            struct register_rank put = {.index = (uint32_t)random_below(&random, REGISTERS_COUNT),
                                        .rank = (uint8_t)(1 + random_below(&random, 2))};
            ck_assert_int_eq(registers_compare(string, &put, &(struct registers_start){0}),
                             ranks[put.index] < put.rank ? REGISTERS_RAISED : REGISTERS_SAME);
        }

        /* Surplus runs must be rejected before they are written past the end of the ranks. */
        size_t surplus = 1 + random_below(&random, 20);
        if (copy.length + surplus <= sizeof(copy.bytes)) {
            memset(copy.bytes + copy.length, 0x83, surplus);
            string.length += surplus;
            ck_assert(!registers_count_ranks(string, &found));
            ck_assert(!registers_merge(string, ranks));
        }
        string.length = copy.length - 2;
        ck_assert(!registers_count_ranks(string, &found));
        ck_assert(!registers_merge(string, ranks));
    }
}
END_TEST

START_TEST(raising_all_registers_gives_the_bytes_of_raising_each) {
    struct random random;
    random_seed(&random, 8);
    for (int round = 0; round < 60; round++) {
        struct registers_copy each;
        uint8_t ranks[REGISTERS_COUNT];
        random_runs(&random, &each, ranks);
        struct registers_copy all = each;
        for (uint64_t i = random_below(&random, 500); i != 0; i--) {
            uint8_t *rank = &ranks[random_below(&random, REGISTERS_COUNT)];
            *rank = *rank < 32 || round % 4 == 0 ? (uint8_t)(*rank + 1) : *rank;
        }
        size_t limit = each.length + random_below(&random, 1000);
        struct registers_start start = {0};
        for (uint32_t i = 0; i < REGISTERS_COUNT; i++) {
            if (ranks[i] != 0) {
                registers_raise(&each, &(struct register_rank){i, ranks[i]}, limit, &start);
            }
        }
        registers_raise_all(&all, ranks, limit);
        ck_assert(span_equal(registers_string(&all), registers_string(&each)));
        expect_ranks(&all, ranks);
    }
}
END_TEST

START_TEST(a_merge_logs_only_the_bytes_that_changed) {
    struct call_harness harness;
    open_harness(&harness, 1);
    add_numbers(&harness, "k", 1, 5000);
    unsigned changes = 0;
    for (unsigned i = 5001; i <= 5100; i++) {
        add_numbers(&harness, "other", i, i);
        SAYS(&harness, "PFMERGE k other", "+OK\r\n");
        ck_assert_uint_eq(harness.effects_count, 1);
        ck_assert_uint_le(harness.effects[0].value_length, 2);
        changes += harness.effects[0].value_length != 0;
        add_numbers(&harness, "k", i, i);
        ck_assert_str_eq(harness.reply.bytes, ":0\r\n");
    }
    ck_assert_uint_gt(changes, 50);
    call_harness_close(&harness);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        estimates_are_those_of_redis_server,
        a_register_of_the_dense_form_is_a_patch_of_two_bytes_at_most,
        a_change_of_the_sparse_form_leaves_what_is_before_it,
        an_estimate_is_kept_once_and_only_where_reads_may_change_data,
        an_expiry_stays_when_the_string_gets_shorter,
        damaged_strings_are_refused,
        both_forms_hold_what_an_array_holds,
        a_search_that_goes_on_finds_what_one_from_the_start_finds,
        any_sequence_of_runs_is_counted_merged_and_searched,
        raising_all_registers_gives_the_bytes_of_raising_each,
        a_merge_logs_only_the_bytes_that_changed,
    };
    return unit_run(unit_suite("hyperloglog", tests, UNIT_COUNT(tests)));
}
