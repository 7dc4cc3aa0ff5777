/* What replies alone do not show of lists: effects, with the events that they carry, and large
 * elements by reference. redis-compat/scripts/lists.txt has the replies. */
#include "core/commands/list/list.h"

#include "core/commands/keyspace/generic.h"

#include "tests/simulation/seeds.h"
#include "tests/unit/core/commands/call_harness.h"
#include "tests/unit/unit.h"

#include <stdio.h>

#define EFFECTS_SHOWN 3

static const struct command *const families[] = {list_commands,     list_search_commands,
                                                 list_pop_commands, list_move_commands,
                                                 generic_commands,  NULL};

struct expected_effect {
    enum effect_kind kind; /* 0: no more */
    enum event event;
    int64_t number;
};

struct expected_call {
    const char *line;
    const char *events;
    struct expected_effect effects[EFFECTS_SHOWN];
};

static void expect_call(struct call_harness *harness, const struct expected_call *call) {
    call_harness_line(harness, call->line);
    ck_assert_msg(strcmp(harness->events.bytes, call->events) == 0, "%s tells %s", call->line,
                  harness->events.bytes);
    size_t count = 0;
    for (; count < EFFECTS_SHOWN && call->effects[count].kind != 0; count++) {
        ck_assert_int_eq(harness->effects[count].kind, call->effects[count].kind);
        ck_assert_int_eq(harness->effects[count].event, call->effects[count].event);
        ck_assert_int_eq(harness->effects[count].number, call->effects[count].number);
    }
    ck_assert_msg(count == harness->effects_count, "%s has %zu effects", call->line,
                  harness->effects_count);
}

static void expect_calls(const struct expected_call *calls, size_t count) {
    struct call_harness harness;
    call_harness_open(&harness, families, 3);
    for (size_t i = 0; i < count; i++) {
        expect_call(&harness, &calls[i]);
    }
    call_harness_close(&harness);
}

START_TEST(elements_that_come_are_an_effect_each_and_the_last_carries_the_event) {
    static const struct expected_call calls[] = {
        {"LPUSH l a b",
         "new l\nlpush l\n",
         {{EFFECT_LIST_PUSH_FIRST, EVENT_NONE, 0}, {EFFECT_LIST_PUSH_FIRST, EVENT_LPUSH_ID, 0}}},
        {"RPUSHX l c d e",
         "rpush l\n",
         {{EFFECT_LIST_PUSH_LAST, EVENT_NONE, 0},
          {EFFECT_LIST_PUSH_LAST, EVENT_NONE, 0},
          {EFFECT_LIST_PUSH_LAST, EVENT_RPUSH_ID, 0}}},
        {"RPUSHX missing a", "", {{0}}},
        {"LSET l -1 x", "lset l\n", {{EFFECT_LIST_PUT, EVENT_LSET_ID, 4}}},
        {"LSET l 5 x", "", {{0}}},
        {"LINSERT l AFTER a x", "linsert l\n", {{EFFECT_LIST_INSERT_AFTER, EVENT_LINSERT_ID, 1}}},
        {"LINSERT l BEFORE a x", "linsert l\n", {{EFFECT_LIST_INSERT_BEFORE, EVENT_LINSERT_ID, 1}}},
        {"LINSERT l BEFORE missing x", "", {{0}}},
    };
    expect_calls(calls, UNIT_COUNT(calls));
}
END_TEST

START_TEST(elements_that_go_are_one_effect_at_each_end) {
    static const struct expected_call calls[] = {
        {"RPUSH l a", "new l\nrpush l\n", {{EFFECT_LIST_PUSH_LAST, EVENT_RPUSH_ID, 0}}},
        {"LTRIM l 0 -1", "ltrim l\n", {{0}}},
        {"LPOP l 0", "", {{0}}},
        {"LPOP l 9", "lpop l\ndel l\n", {{EFFECT_LIST_POP_FIRST, EVENT_LPOP_ID, 1}}},
        {"RPUSH l a b",
         "new l\nrpush l\n",
         {{EFFECT_LIST_PUSH_LAST, EVENT_NONE, 0}, {EFFECT_LIST_PUSH_LAST, EVENT_RPUSH_ID, 0}}},
        {"LREM l 0 x", "", {{0}}},
        {"LREM l -3 a", "lrem l\n", {{EFFECT_LIST_REMOVE, EVENT_LREM_ID, -3}}},
        {"LREM l 0 b", "lrem l\ndel l\n", {{EFFECT_LIST_REMOVE, EVENT_LREM_ID, 0}}},
    };
    expect_calls(calls, UNIT_COUNT(calls));
}
END_TEST

START_TEST(ltrim_is_a_pop_at_each_end_that_has_something_to_lose) {
    static const struct expected_call calls[] = {
        {"LTRIM l 1 -3",
         "ltrim l\n",
         {{EFFECT_LIST_POP_LAST, EVENT_NONE, 2}, {EFFECT_LIST_POP_FIRST, EVENT_LTRIM_ID, 1}}},
        {"LTRIM l 1 -1", "ltrim l\n", {{EFFECT_LIST_POP_FIRST, EVENT_LTRIM_ID, 1}}},
        {"LTRIM l 0 -2", "ltrim l\n", {{EFFECT_LIST_POP_LAST, EVENT_LTRIM_ID, 1}}},
        {"LTRIM l 5 4", "ltrim l\ndel l\n", {{EFFECT_LIST_POP_LAST, EVENT_LTRIM_ID, 3}}},
    };
    struct call_harness harness;
    call_harness_open(&harness, families, 1);
    call_harness_line(&harness, "RPUSH l a b c d e f g h");
    for (size_t i = 0; i < UNIT_COUNT(calls); i++) {
        expect_call(&harness, &calls[i]);
    }
    call_harness_close(&harness);
}
END_TEST

START_TEST(moving_pushes_before_it_pops) {
    static const struct expected_call calls[] = {
        {"RPUSH l a b",
         "new l\nrpush l\n",
         {{EFFECT_LIST_PUSH_LAST, EVENT_NONE, 0}, {EFFECT_LIST_PUSH_LAST, EVENT_RPUSH_ID, 0}}},
        {"LMOVE l m LEFT RIGHT",
         "new m\nrpush m\nlpop l\n",
         {{EFFECT_LIST_PUSH_LAST, EVENT_RPUSH_ID, 0}, {EFFECT_LIST_POP_FIRST, EVENT_LPOP_ID, 1}}},
        {"RPOPLPUSH l l",
         "lpush l\nrpop l\n",
         {{EFFECT_LIST_PUSH_FIRST, EVENT_LPUSH_ID, 0}, {EFFECT_LIST_POP_LAST, EVENT_RPOP_ID, 1}}},
        {"RPOPLPUSH l m",
         "lpush m\nrpop l\ndel l\n",
         {{EFFECT_LIST_PUSH_FIRST, EVENT_LPUSH_ID, 0}, {EFFECT_LIST_POP_LAST, EVENT_RPOP_ID, 1}}},
        {"RPOPLPUSH l m", "", {{0}}},
    };
    expect_calls(calls, UNIT_COUNT(calls));
}
END_TEST

START_TEST(large_element_goes_from_list_to_list_as_one_block) {
    struct call_harness harness;
    call_harness_open(&harness, families, 3);
    static char element[BLOCK_BYTES_MIN];
    memset(element, 'x', sizeof(element));
    const struct span push[] = {span_of_string("RPUSH"), span_of_string("l"),
                                span_of(element, sizeof(element))};
    ck_assert_str_eq(call_harness_run(&harness, push, UNIT_COUNT(push)), ":1\r\n");
    ck_assert(harness.effects[0].has_block);
    for (int i = 0; i < 2; i++) {
        call_harness_line(&harness, i == 0 ? "RPOPLPUSH l m" : "RPOPLPUSH m m");
        ck_assert(harness.effects[0].has_block);
        ck_assert_uint_eq(harness.reply.length, sizeof(element) + strlen("$16384\r\n\r\n"));
    }
    call_harness_close(&harness);
}
END_TEST

/* ---- random calls: the twin, which has only the effects, is the same ---- */

#define LINE_BYTES 200
#define ELEMENTS 10

static void run_randomly(uint64_t seed) {
    static const char *const formats[] = {
        "LPUSH l%u e%u element:%u",
        "RPUSH l%u %u element:%u",
        "RPUSH l%u %u e%u",
        "LMOVE l%u l%u LEFT RIGHT",
        "RPOPLPUSH l%u l%u",
        "LPOP l%u %u",
        "RPOP l%u %u",
        "LREM l%u -%u e%u",
        "LREM l%u %u %u",
        "LINSERT l%u BEFORE %u %u",
        "LINSERT l%u AFTER %u e%u",
        "LSET l%u %u e%u",
        "LTRIM l%u %u -%u",
        "LMPOP 1 l%u LEFT COUNT %u",
        "COPY l%u l%u REPLACE",
        "LPUSHX l%u element:%u e%u",
        "RPUSHX l%u e%u element:%u",
        "RENAME l%u l%u",
    };
    struct call_harness harness;
    struct random random;
    call_harness_open(&harness, families, 3);
    harness.options.list_max_listpack_size = 8;
    random_seed(&random, seed);
    for (int i = 0; i < 3000; i++) {
        char line[LINE_BYTES];
        unsigned numbers[3];
        for (size_t k = 0; k < UNIT_COUNT(numbers); k++) {
            numbers[k] = (unsigned)random_below(&random, ELEMENTS);
        }
#pragma GCC diagnostic push
#pragma GCC diagnostic ignored "-Wformat-nonliteral"
#pragma GCC diagnostic ignored "-Wformat-extra-args"
        snprintf(line, sizeof(line), formats[random_below(&random, UNIT_COUNT(formats))],
                 numbers[0] % 4, numbers[1], numbers[2]);
#pragma GCC diagnostic pop
        call_harness_line(&harness, line);
        const char *difference = i % 10 == 0 ? call_harness_difference(&harness) : NULL;
        ck_assert_msg(difference == NULL, "seed %u, %s: %s", (unsigned)seed, line, difference);
    }
    call_harness_close(&harness);
}

START_TEST(effects_of_lists_carry_all) {
    for (uint64_t seed = 1; seed <= SEEDS_OF(10); seed++) {
        run_randomly(seed);
    }
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        elements_that_come_are_an_effect_each_and_the_last_carries_the_event,
        elements_that_go_are_one_effect_at_each_end,
        ltrim_is_a_pop_at_each_end_that_has_something_to_lose,
        moving_pushes_before_it_pops,
        large_element_goes_from_list_to_list_as_one_block,
        effects_of_lists_carry_all,
    };
    return unit_run(unit_suite("list", tests, UNIT_COUNT(tests)));
}
