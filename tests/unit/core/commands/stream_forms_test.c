#include "core/commands/stream/stream.h"

#include "tests/unit/core/commands/call_lines.h"

/* redis-server 7.0 does not know these forms: what Redis 8.2 and 8.4 document is expected. */

static const struct command *const families[] = {stream_commands,
                                                 stream_delete_commands,
                                                 stream_range_commands,
                                                 stream_read_commands,
                                                 stream_group_commands,
                                                 stream_claim_commands,
                                                 NULL};

static void expect(const struct line *lines, size_t count) {
    struct call_harness harness;
    call_harness_open(&harness, families, 1);
    expect_lines(&harness, lines, count);
    call_harness_close(&harness);
}

/* Entries 1-0 to 6-0; g has all pending but 1-0, which it acknowledged; h has 1-0 and 2-0 pending,
 * and has not read the others. */
#define TWO_GROUPS                                                                                 \
    {"XADD s 1 a b", NULL, 0}, {"XADD s 2 a b", NULL, 0}, {"XADD s 3 a b", NULL, 0},               \
        {"XADD s 4 a b", NULL, 0}, {"XADD s 5 a b", NULL, 0}, {"XADD s 6 a b", NULL, 0},           \
        {"XGROUP CREATE s g 0", NULL, 0}, {"XGROUP CREATE s h 0", NULL, 0},                        \
        {"XREADGROUP GROUP g one STREAMS s >", NULL, 0},                                           \
        {"XREADGROUP GROUP h one COUNT 2 STREAMS s >", NULL, 0}, {                                 \
        "XACK s g 1", ":1 ", 0                                                                     \
    }

START_TEST(xdelex_minds_the_groups) {
    static const struct line lines[] = {
        TWO_GROUPS,
        {"XDELEX none IDS 2 1 2", "*2 :-1 :-1 ", 0},
        {"XDELEX s ACKED IDS 3 1 3 9", "*3 :2 :2 :2 ", 0},
        {"XACK s h 1", ":1 ", 0},
        {"XDELEX s IDS 1 1 ACKED", "*1 :1 ", 0},
        {"XDELEX s KEEPREF IDS 1 2", "*1 :1 ", 0},
        {"XPENDING s h", "*4 :1 $3 2-0 $3 2-0 *1 *2 $3 one $1 1 ", 0},
        {"XDELEX s DELREF IDS 2 2 3", "*2 :-1 :1 ", 0},
        {"XPENDING s h", "*4 :0 $-1 $-1 *-1 ", 0},
        {"XPENDING s g", "*4 :3 $3 4-0 $3 6-0 *1 *2 $3 one $1 3 ", 0},
        {"XLEN s", ":3 ", 0},
        {"XDELEX s IDS 0 4", "-ERR Number of IDs must be a positive integer ", 0},
        {"XDELEX s IDS 2 4", "-ERR The `numids` parameter must match the number of arguments ", 0},
        {"XDELEX s IDS 1 4 FOO", "-ERR syntax error ", 0},
        {"XDELEX s IDS 1 x", "-ERR Invalid stream ID specified as stream command argument ", 0},
        {"XLEN s", ":3 ", 0},
    };
    expect(lines, UNIT_COUNT(lines));
}
END_TEST

START_TEST(xackdel_acknowledges_and_deletes) {
    static const struct line lines[] = {
        TWO_GROUPS,
        {"XACKDEL none g IDS 1 1", "*1 :-1 ", 0},
        {"XACKDEL s none IDS 1 1", "*1 :-1 ", 0},
        {"XACKDEL s g ACKED IDS 2 2 9", "*2 :2 :-1 ", 0},
        {"XPENDING s g", "*4 :4 $3 3-0 $3 6-0 *1 *2 $3 one $1 4 ", 0},
        {"XACKDEL s h ACKED IDS 1 2", "*1 :1 ", 0},
        {"XACKDEL s h IDS 1 1", "*1 :1 ", 0},
        {"XACKDEL s g DELREF IDS 1 3", "*1 :1 ", 0},
        {"XLEN s", ":3 ", 0},
        {"XPENDING s h", "*4 :0 $-1 $-1 *-1 ", 0},
    };
    expect(lines, UNIT_COUNT(lines));
}
END_TEST

START_TEST(trimming_minds_the_groups) {
    static const struct line lines[] = {
        TWO_GROUPS,
        {"XTRIM s MAXLEN 0 ACKED", ":0 ", 0},
        {"XACK s h 1 2", ":2 ", 0},
        {"XTRIM s MAXLEN 0 ACKED", ":1 ", 0},
        {"XTRIM s MINID 3 DELREF", ":1 ", 0},
        {"XPENDING s g", "*4 :4 $3 3-0 $3 6-0 *1 *2 $3 one $1 4 ", 0},
        {"XADD s DELREF MAXLEN 2 7 a b", "$3 7-0 ", 0},
        {"XPENDING s g", "*4 :1 $3 6-0 $3 6-0 *1 *2 $3 one $1 1 ", 0},
        {"XADD s KEEPREF MAXLEN 1 8 a b", "$3 8-0 ", 0},
        {"XPENDING s g", "*4 :1 $3 6-0 $3 6-0 *1 *2 $3 one $1 1 ", 0},
    };
    expect(lines, UNIT_COUNT(lines));
}
END_TEST

START_TEST(xreadgroup_claims_what_is_idle_first) {
    static const struct line lines[] = {
        {"XADD s 1 a b", NULL, 0},
        {"XADD s 2 a b", NULL, 0},
        {"XADD s 3 a b", NULL, 0},
        {"XADD s 4 a b", NULL, 0},
        {"XGROUP CREATE s g 0", NULL, 0},
        {"XREADGROUP GROUP g one COUNT 3 STREAMS s >", NULL, 0},
        {"XCLAIM s g one 0 1 JUSTID", NULL, 10},
        {"XREADGROUP GROUP g two CLAIM 20 COUNT 2 STREAMS s >",
         "*1 *2 $1 s *2 *4 $3 2-0 *2 $1 a $1 b :20 :1 *4 $3 3-0 *2 $1 a $1 b :20 :1 ", 10},
        {"XREADGROUP GROUP g two CLAIM 10 NOACK STREAMS s >",
         "*1 *2 $1 s *2 *4 $3 1-0 *2 $1 a $1 b :10 :1 *4 $3 4-0 *2 $1 a $1 b :0 :0 ", 0},
        {"XREADGROUP GROUP g two CLAIM 10 STREAMS s >", "*-1 ", 9},
        {"XPENDING s g", "*4 :3 $3 1-0 $3 3-0 *1 *2 $3 two $1 3 ", 0},
        /* A call that finds nothing removes the IDs of deleted entries once they are idle. */
        {"XCLAIM s g one 0 2 JUSTID", NULL, 0},
        {"XTRIM s MAXLEN 0", ":4 ", 0},
        {"XREADGROUP GROUP g two CLAIM 10 STREAMS s >", "*-1 ", 1},
        {"XPENDING s g", "*4 :1 $3 2-0 $3 2-0 *1 *2 $3 one $1 1 ", 0},
        {"XREADGROUP GROUP g two CLAIM -1 STREAMS s >",
         "-ERR min-idle-time must be a positive integer ", 0},
        {"XREADGROUP GROUP g two CLAIM x STREAMS s >",
         "-ERR min-idle-time is not an integer or out of range ", 0},
    };
    expect(lines, UNIT_COUNT(lines));
}
END_TEST

START_TEST(xread_answers_the_last_entry) {
    static const struct line lines[] = {
        {"XREAD STREAMS s +", "*-1 ", 0},
        {"XADD s 1 a b", NULL, 0},
        {"XADD s 2 a b", NULL, 0},
        {"XADD s 3 a b", NULL, 0},
        {"XREAD COUNT 9 STREAMS s none + +", "*1 *2 $1 s *1 *2 $3 3-0 *2 $1 a $1 b ", 0},
        {"XDEL s 3", ":1 ", 0},
        {"XREAD STREAMS s +", "*1 *2 $1 s *1 *2 $3 2-0 *2 $1 a $1 b ", 0},
        {"XTRIM s MAXLEN 0", ":2 ", 0},
        {"XREAD STREAMS s +", "*-1 ", 0},
    };
    expect(lines, UNIT_COUNT(lines));
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        xdelex_minds_the_groups,      xackdel_acknowledges_and_deletes,
        trimming_minds_the_groups,    xreadgroup_claims_what_is_idle_first,
        xread_answers_the_last_entry,
    };
    return unit_run(unit_suite("stream_forms", tests, UNIT_COUNT(tests)));
}
