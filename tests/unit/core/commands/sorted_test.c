/* What replies alone do not show of sorted sets: effects, with the events that they carry, and what
 * a replay refuses. redis-compat/scripts/sorted_sets.txt has the replies. */
#include "core/commands/sorted_set/sorted.h"

#include "core/commands/effect_codec.h"
#include "core/commands/log_export.h"
#include "core/store/value.h"
#include "tests/unit/core/commands/call_harness.h"
#include "tests/unit/unit.h"

#include <stdio.h>

static const struct command *const families[] = {sorted_commands,         sorted_range_commands,
                                                 sorted_walk_commands,    sorted_pop_commands,
                                                 sorted_algebra_commands, NULL};

struct expected_call {
    const char *line;
    const char *events;
    struct {
        enum effect_kind kind;
        enum event event;
    } effects[3]; /* kind 0: no more */
};

static void expect(const struct expected_call *calls, size_t count) {
    struct call_harness harness;
    call_harness_open(&harness, families, 3);
    for (size_t i = 0; i < count; i++) {
        const struct expected_call *call = &calls[i];
        call_harness_line(&harness, call->line);
        ck_assert_msg(strcmp(harness.events.bytes, call->events) == 0, "%s tells %s", call->line,
                      harness.events.bytes);
        size_t effects = 0;
        for (; effects < 3 && call->effects[effects].kind != 0; effects++) {
            ck_assert_uint_lt(effects, harness.effects_count);
            ck_assert_int_eq(harness.effects[effects].kind, call->effects[effects].kind);
            ck_assert_int_eq(harness.effects[effects].event, call->effects[effects].event);
        }
        ck_assert_msg(effects == harness.effects_count, "%s has %zu effects", call->line,
                      harness.effects_count);
    }
    call_harness_close(&harness);
}

START_TEST(the_last_change_of_a_call_carries_its_event) {
    static const struct expected_call calls[] = {
        {"ZADD z 1 a 2 b",
         "new z\nzadd z\n",
         {{EFFECT_SORTED_PUT, EVENT_NONE}, {EFFECT_SORTED_PUT, EVENT_ZADD_ID}}},
        {"ZADD z 5 a 2 b", "zadd z\n", {{EFFECT_SORTED_PUT, EVENT_ZADD_ID}}},
        {"ZADD z 6 a 7 a 7 a", "zadd z\n", {{EFFECT_SORTED_PUT, EVENT_ZADD_ID}}},
        {"ZINCRBY z 1 a", "zincr z\n", {{EFFECT_SORTED_PUT, EVENT_ZINCR_ID}}},
        {"ZREM z missing a other a", "zrem z\n", {{EFFECT_SORTED_REMOVE, EVENT_ZREM_ID}}},
        {"ZREM z b", "zrem z\ndel z\n", {{EFFECT_SORTED_REMOVE, EVENT_ZREM_ID}}},
    };
    expect(calls, UNIT_COUNT(calls));
}
END_TEST

START_TEST(what_changes_nothing_has_no_effect) {
    static const struct expected_call calls[] = {
        {"ZADD z XX 1 a", "", {{0}}},
        {"ZADD z 1 a", "new z\nzadd z\n", {{EFFECT_SORTED_PUT, EVENT_ZADD_ID}}},
        {"ZADD z 1 a", "", {{0}}},
        {"ZADD z NX 2 a", "", {{0}}},
        {"ZADD z GT 0 a", "", {{0}}},
        {"ZINCRBY z 0 a", "", {{0}}},
        {"ZADD z 2 a x b", "", {{0}}},
        {"ZREMRANGEBYSCORE z 5 6", "", {{0}}},
        {"ZPOPMIN z 0", "", {{0}}},
        {"ZDIFFSTORE other 2 z z", "", {{0}}},
    };
    expect(calls, UNIT_COUNT(calls));
}
END_TEST

START_TEST(the_event_comes_with_the_last_member) {
    static const struct expected_call calls[] = {
        {"ZADD z 1 a", "new z\nzadd z\n", {{EFFECT_SORTED_PUT, EVENT_ZADD_ID}}},
        {"ZADD z 2 b", "zadd z\n", {{EFFECT_SORTED_PUT, EVENT_ZADD_ID}}},
        {"ZADD z 3 c", "zadd z\n", {{EFFECT_SORTED_PUT, EVENT_ZADD_ID}}},
        {"ZADD z 4 d", "zadd z\n", {{EFFECT_SORTED_PUT, EVENT_ZADD_ID}}},
        {"ZPOPMAX z 2",
         "zpopmax z\n",
         {{EFFECT_SORTED_REMOVE, EVENT_NONE}, {EFFECT_SORTED_REMOVE, EVENT_ZPOPMAX_ID}}},
        {"ZREMRANGEBYRANK z 0 -1",
         "zremrangebyrank z\ndel z\n",
         {{EFFECT_KEY_DELETE, EVENT_ZREMRANGEBYRANK_ID}}},
    };
    expect(calls, UNIT_COUNT(calls));
}
END_TEST

/* ---- against the twin keyspace, which is given nothing but the effects ---- */

START_TEST(effects_make_the_same_sets_elsewhere_whatever_the_calls) {
    struct call_harness harness;
    call_harness_open(&harness, families, 2);
    harness.options.zset_max_listpack_entries = 20;
    struct random random;
    random_seed(&random, 7);
    static const char *const formats[] = {
        "ZADD %1$s %3$d %2$s 1.5 x%2$s 2 y",
        "ZADD %1$s CH GT %3$d %2$s",
        "ZADD %1$s 7 %2$s 8 a%2$s 9 b%2$s 10 c%2$s",
        "ZADD %1$s -0 %2$s",
        "ZINCRBY %1$s -0.25 %2$s",
        "ZREM %1$s %2$s x%2$s a%2$s",
        "ZPOPMIN %1$s %3$d",
        "ZPOPMAX %1$s",
        "ZMPOP 2 %1$s z0 MAX COUNT %3$d",
        "ZREMRANGEBYRANK %1$s %3$d 12",
        "ZREMRANGEBYSCORE %1$s 1 1.75",
        "ZREMRANGEBYLEX %1$s [a [a2",
        "ZRANGESTORE z1 %1$s 0 %3$d REV",
        "ZUNIONSTORE z2 3 %1$s z3 z4 WEIGHTS 0 1 2",
        "ZINTERSTORE z3 2 z0 %1$s AGGREGATE MIN",
        "ZDIFFSTORE z4 2 z0 %1$s",
    };
    for (int i = 0; i < 20000; i++) {
        char key[10];
        char member[16];
        char line[200];
        snprintf(key, sizeof(key), "z%d", (int)random_below(&random, 5));
        snprintf(member, sizeof(member), "%d", (int)random_below(&random, 60));
        /* Removals are as many as what they are to find. */
        size_t format = random_below(&random, i % 1000 < 500 ? 5 : UNIT_COUNT(formats));
#pragma GCC diagnostic push
#pragma GCC diagnostic ignored "-Wformat-nonliteral"
        snprintf(line, sizeof(line), formats[format], key, member, (int)random_below(&random, 10));
#pragma GCC diagnostic pop
        call_harness_line(&harness, line);
        if (i % 500 == 0) {
            ck_assert_ptr_null(call_harness_difference(&harness));
        }
    }
    ck_assert_uint_eq(call_harness_keys(&harness), 5);
    call_harness_close(&harness);
}
END_TEST

START_TEST(a_long_range_is_removed_with_an_effect_for_each_member) {
    struct call_harness harness;
    call_harness_open(&harness, families, 1);
    for (int i = 0; i < 1000; i++) {
        char line[40];
        snprintf(line, sizeof(line), "ZADD z %d m%d", i, i);
        call_harness_line(&harness, line);
    }
    ck_assert_str_eq(call_harness_line(&harness, "ZREMRANGEBYRANK z 1 700"), ":700\r\n");
    ck_assert_uint_eq(harness.effects_count, 700);
    ck_assert_str_eq(harness.events.bytes, "zremrangebyrank z\n");
    call_harness_line(&harness, "ZPOPMAX z 298");
    ck_assert_str_eq(call_harness_line(&harness, "ZRANGE z 0 -1"),
                     "*2\r\n$2\r\nm0\r\n$4\r\nm701\r\n");
    ck_assert_str_eq(call_harness_line(&harness, "ZMSCORE z m700 m702"), "*2\r\n$-1\r\n$-1\r\n");
    call_harness_close(&harness);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        the_last_change_of_a_call_carries_its_event,
        what_changes_nothing_has_no_effect,
        the_event_comes_with_the_last_member,
        effects_make_the_same_sets_elsewhere_whatever_the_calls,
        a_long_range_is_removed_with_an_effect_for_each_member,
    };
    return unit_run(unit_suite("sorted", tests, UNIT_COUNT(tests)));
}
