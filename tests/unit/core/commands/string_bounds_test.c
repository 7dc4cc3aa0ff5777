#include "core/commands/string/string.h"

#include "core/commands/list/list.h"

#include "tests/unit/core/commands/call_harness.h"
#include "tests/unit/unit.h"

/* redis-server 7.0 does not know INCREX: what Redis 8.8 documents is expected. */

static const struct command *const families[] = {string_commands, string_bounds_commands,
                                                 list_commands, NULL};

#define OK "+OK\r\n"
#define SYNTAX "-ERR syntax error\r\n"
#define PAIR(number, applied) "*2\r\n:" number "\r\n:" applied "\r\n"

struct line {
    const char *call;
    const char *reply;
    const char *events; /* NULL: any */
};

static void expect(struct call_harness *harness, const struct line *lines, size_t count) {
    for (size_t i = 0; i < count; i++) {
        const char *reply = call_harness_line(harness, lines[i].call);
        ck_assert_msg(strcmp(reply, lines[i].reply) == 0, "%s answers %s instead of %s",
                      lines[i].call, reply, lines[i].reply);
        ck_assert_msg(
            lines[i].events == NULL || strcmp(harness->events.bytes, lines[i].events) == 0,
            "%s tells %s instead of %s", lines[i].call, harness->events.bytes, lines[i].events);
    }
}

START_TEST(increx_keeps_an_integer_within_bounds) {
    static const struct line lines[] = {
        {"INCREX k", PAIR("1", "1"), "new k\nincrby k\n"},
        {"INCREX k BYINT -11", PAIR("-10", "-11"), "incrby k\n"},
        {"INCREX k BYINT 109 UBOUND 99", PAIR("99", "109"), "incrby k\n"},
        {"INCREX k BYINT 5 UBOUND 100", PAIR("99", "0"), ""},
        {"INCREX k BYINT 5 UBOUND 100 SATURATE", PAIR("100", "1"), "incrby k\n"},
        {"INCREX k BYINT -200 LBOUND -50 SATURATE", PAIR("-50", "-150"), "incrby k\n"},
        {"INCREX k BYINT -1 LBOUND -50", PAIR("-50", "0"), ""},
        {"INCREX none UBOUND 0", PAIR("0", "0"), ""},
        {"GET none", "$-1\r\n", NULL},
        {"INCREX none BYINT 5 LBOUND 10 SATURATE", PAIR("10", "10"), NULL},
        {"SET k 9223372036854775806", OK, NULL},
        {"INCREX k BYINT 5", PAIR("9223372036854775806", "0"), ""},
        {"INCREX k BYINT 5 SATURATE", PAIR("9223372036854775807", "1"), NULL},
        {"INCREX k BYINT -1 UBOUND -2 SATURATE", "-ERR applied increment would overflow\r\n", ""},
        {"SET k -9223372036854775807", OK, NULL},
        {"INCREX k BYINT -5 SATURATE", PAIR("-9223372036854775808", "-1"), NULL},
    };
    struct call_harness harness;
    call_harness_open(&harness, families, 1);
    expect(&harness, lines, UNIT_COUNT(lines));
    call_harness_close(&harness);
}
END_TEST

START_TEST(increx_keeps_a_float_within_bounds) {
    static const struct line lines[] = {
        {"SET k 1.5", OK, NULL},
        {"INCREX k BYFLOAT 0.25", "*2\r\n$4\r\n1.75\r\n$4\r\n0.25\r\n", "incrbyfloat k\n"},
        {"INCREX k BYFLOAT 1 UBOUND 2.5", "*2\r\n$4\r\n1.75\r\n$1\r\n0\r\n", ""},
        {"INCREX k BYFLOAT 1 UBOUND 2.5 SATURATE", "*2\r\n$3\r\n2.5\r\n$4\r\n0.75\r\n", NULL},
        {"INCREX k BYFLOAT -9 LBOUND 0 UBOUND inf SATURATE", "*2\r\n$1\r\n0\r\n$4\r\n-2.5\r\n",
         NULL},
        {"INCREX n BYFLOAT 0.1", "*2\r\n$3\r\n0.1\r\n$3\r\n0.1\r\n", "new n\nincrbyfloat n\n"},
        {"SET k 5", OK, NULL},
        {"INCREX k BYFLOAT 1", "*2\r\n$1\r\n6\r\n$1\r\n1\r\n", NULL},
        {"INCREX k", PAIR("7", "1"), NULL},
        {"SET k inf", OK, NULL},
        {"INCREX k BYFLOAT 1", "-ERR value cannot be Infinity\r\n", ""},
    };
    struct call_harness harness;
    call_harness_open(&harness, families, 1);
    expect(&harness, lines, UNIT_COUNT(lines));
    harness.protocol = 3;
    ck_assert_str_eq(call_harness_line(&harness, "INCREX n BYFLOAT 1"), "*2\r\n,1.1\r\n,1\r\n");
    ck_assert_str_eq(call_harness_line(&harness, "INCREX i"), PAIR("1", "1"));
    call_harness_close(&harness);
}
END_TEST

static int64_t expiry(const struct call_harness *harness) {
    return entry_expiry(call_harness_entry(harness, "k"));
}

START_TEST(increx_sets_keeps_or_removes_the_expiry) {
    struct call_harness harness;
    call_harness_open(&harness, families, 1);
    const struct line windows[] = {
        {"INCREX k EX 100 ENX", PAIR("1", "1"), "new k\nincrby k\nexpire k\n"},
        {"INCREX k EX 10 ENX", PAIR("2", "1"), "incrby k\n"},
        {"INCREX k", PAIR("3", "1"), "incrby k\n"},
        {"INCREX k UBOUND 3 EX 10", PAIR("3", "0"), ""},
        {"INCREX k UBOUND 3 PERSIST", PAIR("3", "0"), ""},
    };
    expect(&harness, windows, UNIT_COUNT(windows));
    ck_assert_int_eq(expiry(&harness), CALL_HARNESS_NOW_MS + 100000);
    const struct line others[] = {
        {"INCREX k PX 10", PAIR("4", "1"), "incrby k\nexpire k\n"},
        {"INCREX k UBOUND 4 SATURATE PX 20", PAIR("4", "0"), "incrby k\nexpire k\n"},
    };
    expect(&harness, others, UNIT_COUNT(others));
    ck_assert_int_eq(expiry(&harness), CALL_HARNESS_NOW_MS + 20);
    const struct line ends[] = {
        {"INCREX k BYFLOAT 1 PERSIST", "*2\r\n$1\r\n5\r\n$1\r\n1\r\n",
         "incrbyfloat k\npersist k\n"},
        {"INCREX k PERSIST", PAIR("6", "1"), "incrby k\n"},
    };
    expect(&harness, ends, UNIT_COUNT(ends));
    ck_assert_int_eq(expiry(&harness), ENTRY_NO_EXPIRY);
    const struct line past[] = {
        {"INCREX k PXAT 1", PAIR("7", "1"), "incrby k\ndel k\n"},
        {"GET k", "$-1\r\n", NULL},
    };
    expect(&harness, past, UNIT_COUNT(past));
    call_harness_close(&harness);
}
END_TEST

START_TEST(increx_refuses_what_makes_no_sense) {
    static const struct line lines[] = {
        {"INCREX k BYINT", SYNTAX, ""},
        {"INCREX k 5", SYNTAX, ""},
        {"INCREX k BYINT 1 BYINT 1", SYNTAX, ""},
        {"INCREX k BYINT 1 BYFLOAT 1", SYNTAX, ""},
        {"INCREX k LBOUND 1 LBOUND 1", SYNTAX, ""},
        {"INCREX k SATURATE SATURATE", SYNTAX, ""},
        {"INCREX k EX 1 PX 1", SYNTAX, ""},
        {"INCREX k EX 1 PERSIST", SYNTAX, ""},
        {"INCREX k PERSIST ENX", SYNTAX, ""},
        {"INCREX k KEEPTTL", SYNTAX, ""},
        {"INCREX k ENX", "-ERR ENX flag requires an expiration\r\n", ""},
        {"INCREX k EX 0", "-ERR invalid expire time in 'increx' command\r\n", ""},
        {"INCREX k BYINT 1.5", "-ERR Increment is not an integer or out of range\r\n", ""},
        {"INCREX k BYFLOAT x", "-ERR Increment is not a valid float\r\n", ""},
        {"INCREX k BYFLOAT nan", "-ERR Increment is not a valid float\r\n", ""},
        {"INCREX k BYFLOAT inf", "-ERR BYFLOAT increment cannot be Infinity\r\n", ""},
        {"INCREX k LBOUND 1.5", "-ERR LBOUND is not an integer or out of range\r\n", ""},
        {"INCREX k UBOUND x", "-ERR UBOUND is not an integer or out of range\r\n", ""},
        {"INCREX k BYFLOAT 1 LBOUND x", "-ERR LBOUND is not a valid float\r\n", ""},
        {"INCREX k BYFLOAT 1 UBOUND x", "-ERR UBOUND is not a valid float\r\n", ""},
        {"INCREX k LBOUND 2 UBOUND 1", "-ERR LBOUND can't be greater than UBOUND\r\n", ""},
        {"INCREX k BYFLOAT 1 LBOUND 2 UBOUND 1", "-ERR LBOUND can't be greater than UBOUND\r\n",
         ""},
        {"SET k 1.5", OK, NULL},
        {"INCREX k", "-ERR value is not an integer or out of range\r\n", ""},
        {"SET k x", OK, NULL},
        {"INCREX k BYFLOAT 1", "-ERR value is not a valid float\r\n", ""},
        {"RPUSH l a", ":1\r\n", NULL},
        {"INCREX l", "-WRONGTYPE Operation against a key holding the wrong kind of value\r\n", ""},
        {"INCREX", "<arity>", NULL},
    };
    struct call_harness harness;
    call_harness_open(&harness, families, 1);
    expect(&harness, lines, UNIT_COUNT(lines));
    call_harness_close(&harness);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        increx_keeps_an_integer_within_bounds,
        increx_keeps_a_float_within_bounds,
        increx_sets_keeps_or_removes_the_expiry,
        increx_refuses_what_makes_no_sense,
    };
    return unit_run(unit_suite("string_bounds", tests, UNIT_COUNT(tests)));
}
