#include "core/commands/families.h"

#include "tests/unit/core/commands/call_harness.h"
#include "tests/unit/unit.h"

#include <stdio.h>

#define ELEMENT_BYTES 1000
#define ELEMENTS 600
#define LIMIT ((size_t)20 * ELEMENT_BYTES)

static const struct command *const families[] = {DATA_COMMAND_FAMILIES, NULL};

static struct span word(const char *text) {
    return span_of_string(text);
}

/* Fills a list, set, sorted set and hash with many long elements, and one key with a long
 * string. */
static void fill(struct call_harness *harness) {
    static char element[ELEMENT_BYTES + 1];
    memset(element, 'x', ELEMENT_BYTES);
    for (int i = 0; i < ELEMENTS; i++) {
        char number[16];
        int length = snprintf(number, sizeof(number), "%04d", i);
        memcpy(element, number, (size_t)length);
        call_harness_run(harness, (struct span[]){word("RPUSH"), word("list"), word(element)}, 3);
        call_harness_run(harness, (struct span[]){word("SADD"), word("set"), word(element)}, 3);
        call_harness_run(
            harness, (struct span[]){word("ZADD"), word("sorted"), word("1"), word(element)}, 4);
        call_harness_run(
            harness, (struct span[]){word("HSET"), word("hash"), word(element), word(element)}, 4);
        call_harness_run(harness, (struct span[]){word("SET"), word(element), word("1")}, 3);
        call_harness_run(
            harness,
            (struct span[]){word("XADD"), word("stream"), word("*"), word("f"), word(element)}, 5);
    }
    call_harness_run(harness, (struct span[]){word("SET"), word("string"), word(element)}, 3);
    call_harness_run(harness,
                     (struct span[]){word("HSET"), word("hash"), word("field"), word(element)}, 4);
}

/* Runs the command with its last word repeated to 1000 arguments, if it wants that. */
static void expect_limited(struct call_harness *harness, const char *command, bool repeats) {
    struct span args[CALL_HARNESS_ARGS_MAX];
    char words[200];
    uint32_t count = 0;
    snprintf(words, sizeof(words), "%s", command);
    for (char *save = NULL, *at = strtok_r(words, " ", &save); at != NULL;
         at = strtok_r(NULL, " ", &save)) {
        args[count++] = word(at);
    }
    while (repeats && count + 2 <= CALL_HARNESS_ARGS_MAX) {
        args[count] = args[count - 2];
        args[count + 1] = args[count - 1];
        count += 2;
    }
    call_harness_run(harness, args, count);
    ck_assert_msg(harness->reply.length >= LIMIT, "%s: %zu bytes", command, harness->reply.length);
    ck_assert_msg(harness->reply.length < LIMIT + 4 * ELEMENT_BYTES, "%s: %zu bytes", command,
                  harness->reply.length);
}

START_TEST(commands_write_no_more_than_an_element_beyond_the_limit) {
    static const struct {
        const char *command;
        bool repeats;
    } rows[] = {
        {"HRANDFIELD hash -1000000000000", false},
        {"HRANDFIELD hash -1000000000000 WITHVALUES", false},
        {"HRANDFIELD hash 100", false},
        {"HRANDFIELD hash 500", false},
        {"HRANDFIELD hash 500 WITHVALUES", false},
        {"SRANDMEMBER set -1000000000000", false},
        {"SRANDMEMBER set 500", false},
        {"ZRANDMEMBER sorted -1000000000000", false},
        {"LRANGE list 0 -1", false},
        {"SMEMBERS set", false},
        {"SUNION set set", false},
        {"SINTER set set", false},
        {"ZRANGE sorted 0 -1", false},
        {"ZRANGE sorted 0 -1 WITHSCORES", false},
        {"ZUNION 2 sorted sorted", false},
        {"HGETALL hash", false},
        {"HKEYS hash", false},
        {"HVALS hash", false},
        {"MGET string string", true},
        {"HMGET hash field field", true},
        {"HGETEX hash FIELDS 1020 field field", true},
        {"XRANGE stream - +", false},
        {"SORT list BY nosort GET string GET string", true},
        {"SORT list ALPHA", false},
        {"KEYS *", false},
    };
    struct call_harness harness;
    call_harness_open(&harness, families, 1);
    fill(&harness);
    harness.reply_bytes_max = LIMIT;
    for (harness.protocol = 2; harness.protocol <= 3; harness.protocol++) {
        for (size_t i = 0; i < UNIT_COUNT(rows); i++) {
            expect_limited(&harness, rows[i].command, rows[i].repeats);
        }
    }
    call_harness_close(&harness);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        commands_write_no_more_than_an_element_beyond_the_limit,
    };
    return unit_run(unit_suite("reply limit", tests, UNIT_COUNT(tests)));
}
