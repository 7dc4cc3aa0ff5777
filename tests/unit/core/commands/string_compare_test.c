#include "core/commands/string/string.h"

#include "base/block.h"
#include "base/memory.h"
#include "core/commands/keyspace/generic.h"
#include "core/commands/list/list.h"

#include "tests/unit/core/commands/call_harness.h"
#include "tests/unit/unit.h"

/* redis-server 7.0 does not know these forms: what Redis 8.4 and Valkey 9 document is expected. */

static const struct command *const families[] = {string_commands, string_compare_commands,
                                                 generic_commands, list_commands, NULL};

#define OK "+OK\r\n"
#define NIL "$-1\r\n"
#define YES ":1\r\n"
#define NO ":0\r\n"
#define WRONG_TYPE "-WRONGTYPE Operation against a key holding the wrong kind of value\r\n"
#define SYNTAX "-ERR syntax error\r\n"
#define NO_DIGEST "-ERR must be exactly 16 hexadecimal characters\r\n"
#define NO_CONDITION "-ERR Invalid condition. Use IFEQ, IFNE, IFDEQ, or IFDNE\r\n"

struct line {
    const char *call;
    const char *reply;
    const char *events; /* NULL: any */
};

static void expect(const struct line *lines, size_t count, uint32_t stores) {
    struct call_harness harness;
    call_harness_open(&harness, families, stores);
    for (size_t i = 0; i < count; i++) {
        const char *reply = call_harness_line(&harness, lines[i].call);
        ck_assert_msg(strcmp(reply, lines[i].reply) == 0, "%s answers %s instead of %s",
                      lines[i].call, reply, lines[i].reply);
        ck_assert_msg(lines[i].events == NULL || strcmp(harness.events.bytes, lines[i].events) == 0,
                      "%s tells %s instead of %s", lines[i].call, harness.events.bytes,
                      lines[i].events);
    }
    call_harness_close(&harness);
}

/* "Hello world" has the digest b6acb9d84a38ff74. */
START_TEST(set_compares_with_what_is_there) {
    static const struct line lines[] = {
        {"SET k new IFEQ old", NIL, "keymiss k\n"},
        {"SET k new IFDEQ b6acb9d84a38ff74", NIL, "keymiss k\n"},
        {"EXISTS k", NO, NULL},
        {"SET k 5 IFNE old", OK, "keymiss k\nnew k\nset k\n"},
        {"SET k \"Hello world\" ifeq 5", OK, "set k\n"},
        {"SET k x IFEQ hello", NIL, ""},
        {"SET k x IFNE \"Hello world\"", NIL, ""},
        {"SET k x IFDNE b6acb9d84a38ff74", NIL, ""},
        {"SET k x IFDEQ b6acb9d84a38ff75", NIL, ""},
        {"SET k x IFDEQ B6ACB9D84A38FF74 GET", "$11\r\nHello world\r\n", "set k\n"},
        {"SET k y GET IFEQ z", "$1\r\nx\r\n", ""},
        {"SET k y IFDNE b6acb9d84a38ff74 EX 10", OK, "set k\nexpire k\n"},
        {"SET k z IFEQ y KEEPTTL", OK, "set k\n"},
        {"SET none y IFDNE b6acb9d84a38ff74 GET", NIL, "keymiss none\nnew none\nset none\n"},
        {"SET other y IFEQ y GET", NIL, "keymiss other\n"},
        {"EXISTS other", NO, NULL},
        {"RPUSH l a", YES, NULL},
        {"SET l y IFEQ y", WRONG_TYPE, ""},
        {"SET l y IFDEQ short", WRONG_TYPE, ""},
        {"SET k y IFDEQ short GET", NO_DIGEST, ""},
        {"SET l y IFNE y GET", WRONG_TYPE, ""},
        {"SET k y IFDEQ b6acb9d84a38ff7", NO_DIGEST, ""},
        {"SET k y IFDNE b6acb9d84a38ff7g", NO_DIGEST, ""},
        {"SET k y IFEQ", SYNTAX, ""},
        {"SET k y IFEQ z NX", SYNTAX, ""},
        {"SET k y XX IFNE z", SYNTAX, ""},
        {"SET k y IFEQ z IFNE z", SYNTAX, ""},
        {"SET k y IFDEQ b6acb9d84a38ff74 IFEQ z", SYNTAX, ""},
        {"GETEX k IFEQ z", SYNTAX, ""},
        {"GET k", "$1\r\nz\r\n", ""},
    };
    expect(lines, UNIT_COUNT(lines), 1);
}
END_TEST

START_TEST(delex_deletes_what_is_as_wanted) {
    static const struct line lines[] = {
        {"DELEX k", NO, ""},
        {"DELEX k IFNE x", NO, "keymiss k\n"},
        {"RPUSH l a", YES, NULL},
        {"DELEX l IFEQ a", "-ERR Key should be of string type if conditions are specified\r\n", ""},
        {"DELIFEQ l a", WRONG_TYPE, ""},
        {"DELEX l", YES, "del l\n"},
        {"SET k 12", OK, NULL},
        {"DELEX k IFEQ 1", NO, ""},
        {"DELEX k IFNE 12", NO, ""},
        {"DELEX k ifeq 12", YES, "del k\n"},
        {"SET k \"Hello world\"", OK, NULL},
        {"DELEX k IFDNE b6acb9d84a38ff74", NO, ""},
        {"DELEX k IFDEQ 0000000000000000", NO, ""},
        {"DELEX k IFDEQ b6acb9d84a38ff74", YES, "del k\n"},
        {"SET k v", OK, NULL},
        {"DELIFEQ k w", NO, ""},
        {"DELIFEQ k v", YES, "del k\n"},
        {"DELIFEQ k v", NO, "keymiss k\n"},
        {"DELEX k IFEQ", "-ERR wrong number of arguments for 'delex' command\r\n", ""},
        {"DELEX k IFEQ v IFEQ v", "-ERR wrong number of arguments for 'delex' command\r\n", ""},
        {"DELEX k IFGT v", NO, "keymiss k\n"},
        {"DELEX k IFDEQ v", NO, "keymiss k\n"},
        {"SET k v IFDNE v", OK, NULL},
        {"DELEX k IFGT v", NO_CONDITION, ""},
        {"DELEX k NX v", NO_CONDITION, ""},
        {"DELEX k IFDEQ v", NO_DIGEST, ""},
        {"DELIFEQ k", "<arity>", NULL},
    };
    expect(lines, UNIT_COUNT(lines), 1);
}
END_TEST

/* The digests are those of the xxhash library: XXH3_64bits(). */
START_TEST(digest_is_that_of_the_xxhash_library) {
    static const struct line lines[] = {
        {"DIGEST k", NIL, "keymiss k\n"},
        {"SET k \"Hello world\"", OK, NULL},
        {"DIGEST k", "$16\r\nb6acb9d84a38ff74\r\n", ""},
        {"SET k \"\"", OK, NULL},
        {"DIGEST k", "$16\r\n2d06800538d394c2\r\n", ""},
        {"SET k 0", OK, NULL},
        {"DIGEST k", "$16\r\n1982e3a7bb241055\r\n", ""},
        {"SET k -9223372036854775808", OK, NULL},
        {"DIGEST k", "$16\r\ned867b9f25e14491\r\n", ""},
        {"SET k 91", OK, NULL},
        {"DIGEST k", "$16\r\n004901d6d0084f13\r\n", ""},
        {"RPUSH l a", YES, NULL},
        {"DIGEST l", WRONG_TYPE, ""},
    };
    expect(lines, UNIT_COUNT(lines), 1);
}
END_TEST

START_TEST(digests_and_comparisons_know_strings_in_blocks) {
    enum { LENGTH = 100000 };
    static_assert(LENGTH >= BLOCK_BYTES_MIN, "it is stored as a block");
    struct call_harness harness;
    call_harness_open(&harness, families, 1);
    char *bytes = memory_alloc(LENGTH);
    memset(bytes, 'x', LENGTH);
    struct span set[] = {span_of_string("SET"), span_of_string("k"), span_of(bytes, LENGTH)};
    ck_assert_str_eq(call_harness_run(&harness, set, 3), OK);
    ck_assert_str_eq(call_harness_line(&harness, "DIGEST k"), "$16\r\nd8b99a30e426ac41\r\n");
    struct span delete[] = {span_of_string("DELIFEQ"), span_of_string("k"),
                            span_of(bytes, LENGTH - 1)};
    ck_assert_str_eq(call_harness_run(&harness, delete, 3), NO);
    delete[2].length = LENGTH;
    ck_assert_str_eq(call_harness_run(&harness, delete, 3), YES);
    memory_free(bytes);
    call_harness_close(&harness);
}
END_TEST

START_TEST(msetex_sets_all_keys_or_none) {
    static const struct line lines[] = {
        {"MSETEX 2 a 1 b 2", YES, "new a\nset a\nnew b\nset b\n"},
        {"MSETEX 2 b 3 c 3 NX", NO, ""},
        {"MSETEX 2 b 3 c 3 XX", NO, ""},
        {"MGET a b c", "*3\r\n$1\r\n1\r\n$1\r\n2\r\n$-1\r\n", NULL},
        {"MSETEX 2 a 4 b 5 XX EX 100", YES, "set a\nexpire a\nset b\nexpire b\n"},
        {"MSETEX 2 c 4 d 5 PX 100 NX", YES, NULL},
        {"MSETEX 1 a 6 KEEPTTL", YES, "set a\n"},
        {"MGET a b c d", "*4\r\n$1\r\n6\r\n$1\r\n5\r\n$1\r\n4\r\n$1\r\n5\r\n", NULL},
        {"MSETEX 2 e 1 e 2 NX", YES, NULL},
        {"GET e", "$1\r\n2\r\n", NULL},
        {"MSETEX 1 nx xx", YES, NULL},
        {"RPUSH l a", YES, NULL},
        {"MSETEX 1 l v", YES, "set l\n"},
        {"MSETEX 0 a b", "-ERR invalid numkeys value\r\n", ""},
        {"MSETEX -1 a b", "-ERR invalid numkeys value\r\n", ""},
        {"MSETEX x a b", "-ERR invalid numkeys value\r\n", ""},
        {"MSETEX 2147483648 a b", "-ERR invalid numkeys value\r\n", ""},
        {"MSETEX 2 a b", "-ERR wrong number of key-value pairs\r\n", ""},
        {"MSETEX 2 a b c", "-ERR wrong number of key-value pairs\r\n", ""},
        {"MSETEX 2147483647 a b", "-ERR wrong number of key-value pairs\r\n", ""},
        {"MSETEX 1 a b c d", SYNTAX, ""},
        {"MSETEX 1 a b NX XX", SYNTAX, ""},
        {"MSETEX 1 a b EX 1 KEEPTTL", SYNTAX, ""},
        {"MSETEX 1 a b GET", SYNTAX, ""},
        {"MSETEX 1 a b IFEQ 6", SYNTAX, ""},
        {"MSETEX 1 a b EX", SYNTAX, ""},
        {"MSETEX 1 a b EX 0", "-ERR invalid expire time in 'msetex' command\r\n", ""},
        {"MSETEX 1 a b EX x", "-ERR value is not an integer or out of range\r\n", ""},
        {"GET a", "$1\r\n6\r\n", ""},
        {"MSETEX 1 a", "<arity>", NULL},
    };
    expect(lines, UNIT_COUNT(lines), 1);
    expect(lines, UNIT_COUNT(lines), 3);
}
END_TEST

START_TEST(msetex_gives_all_keys_the_same_expiry) {
    struct call_harness harness;
    call_harness_open(&harness, families, 3);
    ck_assert_str_eq(call_harness_line(&harness, "MSETEX 2 a 1 b 2 EX 100"), YES);
    ck_assert_str_eq(call_harness_line(&harness, "MSETEX 2 a 1 c 2 KEEPTTL"), YES);
    ck_assert_str_eq(call_harness_line(&harness, "MSETEX 1 b 1"), YES);
    ck_assert_int_eq(entry_expiry(call_harness_entry(&harness, "a")), CALL_HARNESS_NOW_MS + 100000);
    ck_assert_int_eq(entry_expiry(call_harness_entry(&harness, "b")), ENTRY_NO_EXPIRY);
    ck_assert_int_eq(entry_expiry(call_harness_entry(&harness, "c")), ENTRY_NO_EXPIRY);
    call_harness_close(&harness);
}
END_TEST

/* The keys of the call, as COMMAND GETKEYS, clusters and workers find them. */
static int keys_of(const char *name, const struct span *args, uint32_t count, uint32_t *indexes) {
    for (const struct command *row = string_commands; row->name != NULL; row++) {
        if (strcmp(row->name, name) == 0) {
            return command_keys(row, args, count, indexes, 4);
        }
    }
    return -2;
}

START_TEST(the_keys_of_msetex_stand_behind_their_number) {
    struct span args[] = {span_of_string("msetex"), span_of_string("2"), span_of_string("a"),
                          span_of_string("1"),      span_of_string("b"), span_of_string("2"),
                          span_of_string("EX"),     span_of_string("10")};
    uint32_t indexes[4];
    ck_assert_int_eq(keys_of("msetex", args, UNIT_COUNT(args), indexes), 2);
    ck_assert_uint_eq(indexes[0], 2);
    ck_assert_uint_eq(indexes[1], 4);
    args[1] = span_of_string("9");
    ck_assert_int_eq(keys_of("msetex", args, UNIT_COUNT(args), indexes), -1);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        set_compares_with_what_is_there,
        delex_deletes_what_is_as_wanted,
        digest_is_that_of_the_xxhash_library,
        digests_and_comparisons_know_strings_in_blocks,
        msetex_sets_all_keys_or_none,
        msetex_gives_all_keys_the_same_expiry,
        the_keys_of_msetex_stand_behind_their_number,
    };
    return unit_run(unit_suite("string_compare", tests, UNIT_COUNT(tests)));
}
