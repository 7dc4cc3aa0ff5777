/* Commands of Redis 8.10. No such server is at hand for redis-compat: what its manual says is
 * expected. */
#include "core/commands/families.h"

#include "tests/unit/core/commands/call_lines.h"

#include <stdio.h>

static const struct command *const families[] = {DATA_COMMAND_FAMILIES, NULL};

START_TEST(lmovem_answers_in_the_order_of_the_destination) {
    static const struct line lines[] = {
        {"RPUSH a 1 2 3 4 5 6 7 8 9", NULL, 0},
        {"LMOVEM a b LEFT LEFT COUNT 2 OBO", "*2 $1 2 $1 1 ", 0},
        {"LMOVEM a b LEFT LEFT COUNT 2 BULK", "*2 $1 3 $1 4 ", 0},
        {"LMOVEM a b RIGHT RIGHT EXACTLY 2 OBO", "*2 $1 9 $1 8 ", 0},
        {"LMOVEM a b RIGHT LEFT EXACTLY 2 OBO", "*2 $1 6 $1 7 ", 0},
        {"LMOVEM a b LEFT RIGHT EXACTLY 2 BULK", "*-1 ", 0},
        {"BLMOVEM a b LEFT RIGHT 0 EXACTLY 2 BULK", "*-1 ", 0},
        {"LMOVEM b c RIGHT RIGHT", "*1 $1 8 ", 0},
        {"BLMOVEM a b LEFT RIGHT 0 COUNT 9 OBO", "*1 $1 5 ", 0},
        {"LMOVEM a b LEFT RIGHT", "*-1 ", 0},
        {"LRANGE b 0 -1", "*8 $1 6 $1 7 $1 3 $1 4 $1 2 $1 1 $1 9 $1 5 ", 0},
        {"LMOVEM b d LEFT RIGHT COUNT 8 BULK", NULL, 0},
    };
    struct call_harness harness;
    call_harness_open(&harness, families, 3);
    expect_lines(&harness, lines, UNIT_COUNT(lines));
    ck_assert_str_eq(harness.events.bytes, "new d\nrpush d\nlpop b\ndel b\n");
    call_harness_close(&harness);
}
END_TEST

START_TEST(lmovem_within_one_list_keeps_the_key) {
    static const struct line lines[] = {
        {"RPUSH a 1 2 3", NULL, 0},
        {"EXPIRE a 100", NULL, 0},
        {"LMOVEM a a LEFT LEFT EXACTLY 2 OBO", "*2 $1 2 $1 1 ", 0},
        {"LMOVEM a a RIGHT RIGHT COUNT 9 OBO", "*3 $1 3 $1 1 $1 2 ", 0},
        {"LMOVEM a a RIGHT RIGHT COUNT 2 BULK", "*2 $1 1 $1 2 ", 0},
        {"LMOVEM a a LEFT RIGHT COUNT 3 OBO", "*3 $1 3 $1 1 $1 2 ", 0},
        {"LMOVEM a a RIGHT LEFT COUNT 2 BULK", "*2 $1 1 $1 2 ", 0},
        {"LRANGE a 0 -1", "*3 $1 1 $1 2 $1 3 ", 0},
        {"TTL a", ":100 ", 0},
    };
    struct call_harness harness;
    call_harness_open(&harness, families, 3);
    expect_lines(&harness, lines, UNIT_COUNT(lines));
    call_harness_close(&harness);
}
END_TEST

START_TEST(lmovem_refuses_before_it_moves) {
    static const struct line lines[] = {
        {"RPUSH a 1", NULL, 0},
        {"SET text v", NULL, 0},
        {"LMOVEM a b LEFT LEFT COUNT 1", "-ERR syntax error ", 0},
        {"LMOVEM a b LEFT LEFT ALL 1 OBO", "-ERR syntax error ", 0},
        {"LMOVEM a b LEFT LEFT COUNT 1 ANY", "-ERR syntax error ", 0},
        {"LMOVEM a b LEFT LEFT COUNT 0 OBO", "-ERR count should be greater than 0 ", 0},
        {"BLMOVEM a b LEFT LEFT -1", "-ERR timeout is negative ", 0},
        {"LMOVEM a text LEFT LEFT",
         "-WRONGTYPE Operation against a key holding the wrong kind of value ", 0},
        {"LLEN a", ":1 ", 0},
    };
    struct call_harness harness;
    call_harness_open(&harness, families, 3);
    expect_lines(&harness, lines, UNIT_COUNT(lines));
    call_harness_close(&harness);
}
END_TEST

START_TEST(unions_and_differences_are_counted_up_to_a_limit) {
    static const struct line lines[] = {
        {"SADD a 1 2 3 x", NULL, 0},
        {"SADD b 3 4", NULL, 0},
        {"SUNIONCARD 3 a missing b", ":5 ", 0},
        {"SUNIONCARD 2 a b LIMIT 3", ":3 ", 0},
        {"SUNIONCARD 2 a b LIMIT 0 APPROX", ":5 ", 0},
        {"SUNIONCARD 12 a a a a a a a a a a a b", ":5 ", 0},
        {"SUNIONCARD 12 a a a a a a a a a a a b LIMIT 2", ":2 ", 0},
        {"SDIFFCARD 2 a b", ":3 ", 0},
        {"SDIFFCARD 2 a b LIMIT 2", ":2 ", 0},
        {"SADD c x", NULL, 0},
        {"SDIFFCARD 9 a c c c c c c c b", ":2 ", 0},
        {"SDIFFCARD 9 a c c c c c c c b LIMIT 1", ":1 ", 0},
        {"SDIFFCARD 2 missing a", ":0 ", 0},
        {"SDIFFCARD 2 a b APPROX", "-ERR syntax error ", 0},
        {"SUNIONCARD 1 a LIMIT -1", "-ERR LIMIT can't be negative ", 0},
        {"SUNIONCARD 0 a", "-ERR numkeys should be greater than 0 ", 0},
    };
    struct call_harness harness;
    call_harness_open(&harness, families, 3);
    expect_lines(&harness, lines, UNIT_COUNT(lines));
    call_harness_close(&harness);
}
END_TEST

START_TEST(the_estimate_of_a_union_is_that_of_pfcount) {
    struct call_harness harness;
    char line[64];
    call_harness_open(&harness, families, 1);
    harness.options.hll_sparse_max_bytes = 0;
    for (int i = 0; i < 3000; i++) {
        snprintf(line, sizeof(line), "SADD %c m%d", "ab"[i % 2], i / 3 * 2);
        call_harness_line(&harness, line);
        snprintf(line, sizeof(line), "PFADD h m%d", i / 3 * 2);
        call_harness_line(&harness, line);
    }
    snprintf(line, sizeof(line), "%s", call_harness_line(&harness, "PFCOUNT h"));
    ck_assert_str_ne(line, ":1000\r\n");
    ck_assert_str_eq(call_harness_line(&harness, "SUNIONCARD 2 a b APPROX"), line);
    ck_assert_str_eq(call_harness_line(&harness, "SUNIONCARD 2 a b"), ":1000\r\n");
    ck_assert_str_eq(call_harness_line(&harness, "SUNIONCARD 2 a b APPROX LIMIT 9"), ":9\r\n");
    call_harness_close(&harness);
}
END_TEST

START_TEST(maxcount_and_maxsize_limit_all_streams_together) {
    static const struct line lines[] = {
        {"XADD a 1 f v", NULL, 0},
        {"XADD a 2 f v", NULL, 0},
        {"XADD b 1 f v", NULL, 0},
        {"XADD b 2 f v", NULL, 0},
        {"XREAD MAXCOUNT 3 STREAMS a b 0 0",
         "*2 *2 $1 a *2 *2 $3 1-0 *2 $1 f $1 v *2 $3 2-0 *2 $1 f $1 v *2 $1 b *1 *2 $3 1-0 *2 $1 f "
         "$1 v ",
         0},
        {"XREAD COUNT 1 MAXCOUNT 1 STREAMS a b 0 0", "*1 *2 $1 a *1 *2 $3 1-0 *2 $1 f $1 v ", 0},
        {"XREAD MAXSIZE 1 STREAMS a b 0 0", "*1 *2 $1 a *1 *2 $3 1-0 *2 $1 f $1 v ", 0},
        {"XREAD MAXSIZE 50 STREAMS a b 0 0",
         "*1 *2 $1 a *2 *2 $3 1-0 *2 $1 f $1 v *2 $3 2-0 *2 $1 f $1 v ", 0},
        {"XGROUP CREATE a g 0", NULL, 0},
        {"XGROUP CREATE b g 0", NULL, 0},
        {"XREADGROUP GROUP g c MAXSIZE 1 STREAMS a b > >", "*1 *2 $1 a *1 *2 $3 1-0 *2 $1 f $1 v ",
         0},
        {"XREADGROUP GROUP g c MAXCOUNT 2 STREAMS a b > >",
         "*2 *2 $1 a *1 *2 $3 2-0 *2 $1 f $1 v *2 $1 b *1 *2 $3 1-0 *2 $1 f $1 v ", 0},
        {"XREADGROUP GROUP g c MAXCOUNT 1 STREAMS a b 0 0", "*1 *2 $1 a *1 *2 $3 1-0 *2 $1 f $1 v ",
         0},
        {"XREADGROUP GROUP g d MAXCOUNT 1 CLAIM 0 STREAMS b >",
         "*1 *2 $1 b *1 *4 $3 1-0 *2 $1 f $1 v :0 :1 ", 0},
        {"XPENDING b g", "*4 :1 $3 1-0 $3 1-0 *1 *2 $1 d $1 1 ", 0},
        {"XREAD COUNT 2 MAXCOUNT 1 STREAMS a 0",
         "-ERR MAXCOUNT must be greater than or equal to COUNT ", 0},
        {"XREAD MAXSIZE 0 STREAMS a 0", "-ERR MAXSIZE must be a positive integer ", 0},
    };
    struct call_harness harness;
    call_harness_open(&harness, families, 3);
    expect_lines(&harness, lines, UNIT_COUNT(lines));
    call_harness_close(&harness);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        lmovem_answers_in_the_order_of_the_destination,
        lmovem_within_one_list_keeps_the_key,
        lmovem_refuses_before_it_moves,
        unions_and_differences_are_counted_up_to_a_limit,
        the_estimate_of_a_union_is_that_of_pfcount,
        maxcount_and_maxsize_limit_all_streams_together,
    };
    return unit_run(unit_suite("redis_8_10", tests, UNIT_COUNT(tests)));
}
