/* What replies alone do not show of sets: effects, with the events that they carry, and algebra
 * over any sets. redis-compat/scripts/sets.txt has the replies. */
#include "core/commands/set/set.h"

#include "core/commands/keyspace/generic.h"

#include "tests/unit/core/commands/call_harness.h"
#include "tests/unit/unit.h"

#include <stdio.h>

#define EFFECTS_SHOWN 3

static const struct command *const families[] = {set_commands, set_algebra_commands,
                                                 generic_commands, NULL};

struct expected_effect {
    enum effect_kind kind; /* 0: no more */
    enum event event;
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
    }
    ck_assert_msg(count == harness->effects_count, "%s has %zu effects", call->line,
                  harness->effects_count);
}

START_TEST(set_commands_have_an_effect_for_each_change_and_the_last_carries_the_event) {
    static const struct expected_call calls[] = {
        {"SADD s a b a",
         "new s\nsadd s\n",
         {{EFFECT_SET_ADD, EVENT_NONE}, {EFFECT_SET_ADD, EVENT_SADD_ID}}},
        {"SADD s b a", "", {{0}}},
        {"SADD s a c b", "sadd s\n", {{EFFECT_SET_ADD, EVENT_SADD_ID}}},
        {"SREM s x", "", {{0}}},
        {"SREM s x a y a", "srem s\n", {{EFFECT_SET_REMOVE, EVENT_SREM_ID}}},
        {"SMOVE s t b",
         "srem s\nnew t\nsadd t\n",
         {{EFFECT_SET_REMOVE, EVENT_SREM_ID}, {EFFECT_SET_ADD, EVENT_SADD_ID}}},
        {"SADD s b", "sadd s\n", {{EFFECT_SET_ADD, EVENT_SADD_ID}}},
        {"SMOVE s t b", "srem s\n", {{EFFECT_SET_REMOVE, EVENT_SREM_ID}}},
        {"SMOVE s s c", "", {{0}}},
        {"SMOVE s t c",
         "srem s\ndel s\nsadd t\n",
         {{EFFECT_SET_REMOVE, EVENT_SREM_ID}, {EFFECT_SET_ADD, EVENT_SADD_ID}}},
        {"SREM t b c",
         "srem t\ndel t\n",
         {{EFFECT_SET_REMOVE, EVENT_NONE}, {EFFECT_SET_REMOVE, EVENT_SREM_ID}}},
    };
    struct call_harness harness;
    call_harness_open(&harness, families, 3);
    for (size_t i = 0; i < UNIT_COUNT(calls); i++) {
        expect_call(&harness, &calls[i]);
    }
    call_harness_close(&harness);
}
END_TEST

START_TEST(spop_removes_what_it_answers_and_all_members_with_the_key) {
    static const struct expected_call calls[] = {
        {"SPOP s 2",
         "spop s\n",
         {{EFFECT_SET_REMOVE, EVENT_NONE}, {EFFECT_SET_REMOVE, EVENT_SPOP_ID}}},
        {"SPOP s 0", "", {{0}}},
        {"SPOP s", "spop s\n", {{EFFECT_SET_REMOVE, EVENT_SPOP_ID}}},
        {"SPOP s 2", "spop s\ndel s\n", {{EFFECT_KEY_DELETE, EVENT_DEL_ID}}},
        {"SPOP one", "spop one\ndel one\n", {{EFFECT_SET_REMOVE, EVENT_SPOP_ID}}},
    };
    struct call_harness harness;
    call_harness_open(&harness, families, 1);
    call_harness_line(&harness, "SADD s a b c 4 5");
    call_harness_line(&harness, "SADD one a");
    for (size_t i = 0; i < UNIT_COUNT(calls); i++) {
        expect_call(&harness, &calls[i]);
    }
    ck_assert_uint_eq(call_harness_keys(&harness), 0);
    call_harness_close(&harness);
}
END_TEST

START_TEST(stored_result_is_one_effect) {
    static const struct expected_call calls[] = {
        {"SUNIONSTORE d a b",
         "new d\nsunionstore d\n",
         {{EFFECT_VALUE_RESTORE, EVENT_SUNIONSTORE_ID}}},
        {"SINTERSTORE d a b", "sinterstore d\n", {{EFFECT_VALUE_RESTORE, EVENT_SINTERSTORE_ID}}},
        {"SDIFFSTORE a a b", "sdiffstore a\n", {{EFFECT_VALUE_RESTORE, EVENT_SDIFFSTORE_ID}}},
        {"SDIFFSTORE d b b", "del d\n", {{EFFECT_KEY_DELETE, EVENT_DEL_ID}}},
        {"SDIFFSTORE d b b", "", {{0}}},
    };
    struct call_harness harness;
    call_harness_open(&harness, families, 3);
    call_harness_line(&harness, "SADD a 1 2 x");
    call_harness_line(&harness, "SADD b 2 3 y");
    for (size_t i = 0; i < UNIT_COUNT(calls); i++) {
        expect_call(&harness, &calls[i]);
    }
    call_harness_close(&harness);
}
END_TEST

/* The payload of such a result is for the observer of effects; without one it is not written. */
START_TEST(result_is_stored_where_nobody_observes_effects) {
    struct call_harness harness;
    call_harness_open(&harness, families, 1);
    harness.environment.observer.effect = NULL;
    call_harness_line(&harness, "SADD a 1 2 x");
    call_harness_line(&harness, "SADD b 2 3 y");
    ck_assert_str_eq(call_harness_line(&harness, "SUNIONSTORE d a b"), ":5\r\n");
    ck_assert_str_eq(call_harness_line(&harness, "SMISMEMBER d 1 2 3 x y z"),
                     "*6\r\n:1\r\n:1\r\n:1\r\n:1\r\n:1\r\n:0\r\n");
    call_harness_line(&harness, "DEL a b d");
    call_harness_close(&harness);
}
END_TEST

/* Adds every `step`th integer from -3000 to 3000, and a string. */
static void add_multiples(struct call_harness *harness, const char *key, int step) {
    char line[40];
    for (int number = -3000; number <= 3000; number += step) {
        snprintf(line, sizeof(line), "SADD %s %d string", key, number);
        call_harness_line(harness, line);
    }
}

START_TEST(large_sets_of_integers_are_combined_across_their_leaves) {
    struct call_harness harness;
    call_harness_open(&harness, families, 1);
    add_multiples(&harness, "two", 2);
    add_multiples(&harness, "three", 3);
    add_multiples(&harness, "five", 5);
    ck_assert_str_eq(call_harness_line(&harness, "SINTERCARD 3 two three five"), ":202\r\n");
    ck_assert_str_eq(call_harness_line(&harness, "SDIFFSTORE d two three"), ":2000\r\n");
    ck_assert_str_eq(call_harness_line(&harness, "SUNIONSTORE d two three five"), ":4402\r\n");
    ck_assert_str_eq(call_harness_line(&harness, "SMISMEMBER two 10 11 12 8 3002 3000 -3002 -3000"),
                     "*8\r\n:1\r\n:0\r\n:1\r\n:1\r\n:0\r\n:1\r\n:0\r\n:1\r\n");
    call_harness_close(&harness);
}
END_TEST

START_TEST(long_member_is_popped_whole) {
    struct call_harness harness;
    call_harness_open(&harness, families, 1);
    static char member[BLOCK_BYTES_MIN + 1];
    memset(member, 'x', sizeof(member));
    const struct span add[] = {span_of_string("SADD"), span_of_string("s"),
                               span_of(member, sizeof(member))};
    ck_assert_str_eq(call_harness_run(&harness, add, UNIT_COUNT(add)), ":1\r\n");
    const char *reply = call_harness_line(&harness, "SPOP s");
    ck_assert_ptr_nonnull(strstr(reply, "\r\nxxx"));
    ck_assert_uint_eq(harness.reply.length, sizeof(member) + strlen("$16385\r\n\r\n"));
    call_harness_close(&harness);
}
END_TEST

/* ---- algebra ---- */

#define SETS 12
#define MEMBERS 400

struct algebra {
    struct call_harness harness;
    bool has[SETS][MEMBERS];
};

static const char *member_text(int member) {
    static char text[32];
    snprintf(text, sizeof(text), member % 2 == 0 ? "%d" : "m%d", member);
    return text;
}

/* Sets of all sizes, whose members are integers, or others as well. */
static void fill(struct algebra *algebra) {
    struct random *random = &algebra->harness.random;
    for (int set = 0; set < SETS; set++) {
        int count = (int)random_below(random, set % 3 == 0 ? 10 : MEMBERS);
        int step = set % 4 == 0 ? 2 : 1;
        for (int i = 0; i < count; i++) {
            int member = (int)random_below(random, MEMBERS / 2) * step;
            char line[64];
            algebra->has[set][member] = true;
            snprintf(line, sizeof(line), "SADD set%d %s", set, member_text(member));
            call_harness_line(&algebra->harness, line);
        }
    }
}

enum operation { INTERSECT, UNITE, SUBTRACT, OPERATIONS };

static bool is_in_result(const struct algebra *algebra, enum operation operation, const int *sets,
                         int count, int member) {
    int in = 0;
    for (int i = 0; i < count; i++) {
        in += algebra->has[sets[i]][member];
    }
    return operation == INTERSECT ? in == count
           : operation == UNITE   ? in != 0
                                  : in == 1 && algebra->has[sets[0]][member];
}

/* Asks for some sets, which may be the same; the answer and what is stored are the model's. */
static void expect_operation(struct algebra *algebra, enum operation operation) {
    static const char *const names[OPERATIONS] = {"SINTER", "SUNION", "SDIFF"};
    struct call_harness *harness = &algebra->harness;
    int sets[40];
    int count = 1 + (int)random_below(&harness->random, random_below(&harness->random, 40) + 1);
    char keys[40 * 8] = "";
    for (int i = 0; i < count; i++) {
        sets[i] = (int)random_below(&harness->random, SETS);
        snprintf(keys + strlen(keys), sizeof(keys) - strlen(keys), " set%d", sets[i]);
    }
    int expected = 0;
    for (int member = 0; member < MEMBERS; member++) {
        expected += is_in_result(algebra, operation, sets, count, member);
    }
    char line[400];
    char header[32];
    snprintf(line, sizeof(line), "%s%s", names[operation], keys);
    snprintf(header, sizeof(header), "~%d\r\n", expected);
    const char *reply = call_harness_line(harness, line);
    ck_assert_msg(strncmp(reply, header, strlen(header)) == 0, "%s is not %s", line, header);
    for (int member = 0; member < MEMBERS; member++) {
        char text[40];
        snprintf(text, sizeof(text), "\r\n%s\r\n", member_text(member));
        ck_assert_int_eq(strstr(reply, text) != NULL,
                         is_in_result(algebra, operation, sets, count, member));
    }
    snprintf(line, sizeof(line), "%sSTORE stored%s", names[operation], keys);
    snprintf(header, sizeof(header), ":%d\r\n", expected);
    ck_assert_str_eq(call_harness_line(harness, line), header);
    for (int member = 0; member < MEMBERS; member++) {
        snprintf(line, sizeof(line), "SISMEMBER stored %s", member_text(member));
        ck_assert_int_eq(call_harness_line(harness, line)[1] == '1',
                         is_in_result(algebra, operation, sets, count, member));
    }
}

START_TEST(algebra_is_right_for_any_sets_whichever_way_is_taken) {
    static struct algebra algebra;
    call_harness_open(&algebra.harness, families, 3);
    algebra.harness.protocol = 3;
    algebra.harness.options.set_max_intset_entries = 60;
    algebra.harness.options.set_max_listpack_entries = 30;
    fill(&algebra);
    for (int i = 0; i < 120; i++) {
        expect_operation(&algebra, (enum operation)(i % OPERATIONS));
    }
    call_harness_close(&algebra.harness);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        set_commands_have_an_effect_for_each_change_and_the_last_carries_the_event,
        spop_removes_what_it_answers_and_all_members_with_the_key,
        stored_result_is_one_effect,
        result_is_stored_where_nobody_observes_effects,
        large_sets_of_integers_are_combined_across_their_leaves,
        long_member_is_popped_whole,
        algebra_is_right_for_any_sets_whichever_way_is_taken,
    };
    return unit_run(unit_suite("set", tests, UNIT_COUNT(tests)));
}
