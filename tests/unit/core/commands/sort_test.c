/* SORT with LIMIT puts only a part in order: it is the same part of the whole, whatever the
 * weights. redis-compat/scripts/sort.txt has the replies. */
#include "core/commands/sort/sort.h"

#include "base/memory.h"
#include "core/commands/set/set.h"
#include "core/commands/string/string.h"

#include "tests/unit/core/commands/call_harness.h"
#include "tests/unit/unit.h"

#include <stdio.h>

#define MEMBERS 300

static const struct command *const families[] = {sort_commands, set_commands, string_commands,
                                                 NULL};

/* Weights that are alike, and some that are not there. */
static void fill(struct call_harness *harness) {
    for (int i = 0; i < MEMBERS; i++) {
        char line[64];
        snprintf(line, sizeof(line), "SADD s %d", i);
        call_harness_line(harness, line);
        if (i % 7 != 0) {
            snprintf(line, sizeof(line), "SET w%d %d", i, i % 13);
            call_harness_line(harness, line);
        }
    }
}

/* Where the element of this number begins in an array of bulk strings. */
static const char *element_at(const char *reply, int64_t number) {
    const char *at = strstr(reply, "\r\n") + 2;
    for (; number > 0; number--) {
        at = strstr(strstr(at, "\r\n") + 2, "\r\n") + 2;
    }
    return at;
}

START_TEST(sort_with_a_limit_is_a_part_of_the_whole) {
    static const char *const orders[] = {"",      "DESC",       "ALPHA",       "ALPHA DESC",
                                         "BY w*", "BY w* DESC", "BY w* ALPHA", "BY w* ALPHA DESC"};
    struct call_harness harness;
    call_harness_open(&harness, families, 3);
    fill(&harness);
    for (size_t i = 0; i < UNIT_COUNT(orders); i++) {
        char line[100];
        snprintf(line, sizeof(line), "SORT_RO s %s", orders[i]);
        char *whole = memory_copy_string(call_harness_line(&harness, line));
        for (int round = 0; round < 50; round++) {
            int64_t first = (int64_t)random_below(&harness.random, MEMBERS);
            int64_t count = (int64_t)random_below(&harness.random, (uint64_t)(MEMBERS - first)) + 1;
            snprintf(line, sizeof(line), "SORT_RO s %s LIMIT %d %d", orders[i], (int)first,
                     (int)count);
            const char *part = element_at(call_harness_line(&harness, line), 0);
            size_t length = (size_t)(element_at(whole, first + count) - element_at(whole, first));
            ck_assert_uint_eq(strlen(part), length);
            ck_assert_msg(memcmp(part, element_at(whole, first), length) == 0, "%s", line);
        }
        memory_free(whole);
    }
    call_harness_close(&harness);
}
END_TEST

/* An expired weight is deleted while the elements are weighed, and others that are held stay. */
START_TEST(sort_lets_expired_weights_go) {
    struct call_harness harness;
    call_harness_open(&harness, families, 1);
    call_harness_line(&harness, "SADD s 1 2 3");
    call_harness_line(&harness, "SET w1 b");
    call_harness_line(&harness, "SET w2 a PX 1");
    call_harness_line(&harness, "SET w3 a");
    harness.now_ms += 2;
    ck_assert_str_eq(call_harness_line(&harness, "SORT s BY w* ALPHA GET #"),
                     "*3\r\n$1\r\n2\r\n$1\r\n3\r\n$1\r\n1\r\n");
    ck_assert_str_eq(harness.events.bytes, "expired w2\nkeymiss w2\n");
    call_harness_close(&harness);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        sort_with_a_limit_is_a_part_of_the_whole,
        sort_lets_expired_weights_go,
    };
    return unit_run(unit_suite("sort", tests, UNIT_COUNT(tests)));
}
