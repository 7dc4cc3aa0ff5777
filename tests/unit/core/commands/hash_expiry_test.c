/* The replies are those that Redis documents: of 7.4 for HEXPIRE and its kin, of 8.0 for HGETEX,
 * HSETEX and HGETDEL. */
#include "core/commands/hash/hash.h"
#include "core/commands/keyspace/dump.h"
#include "core/commands/keyspace/expire.h"
#include "core/commands/keyspace/generic.h"
#include "core/commands/keyspace/keyspace_commands.h"
#include "core/commands/keyspace/keyspace_scan.h"
#include "core/commands/set/set.h"
#include "core/commands/sort/sort.h"
#include "core/commands/string/string.h"
#include "core/store/store.h"

#include "tests/unit/core/commands/call_harness.h"
#include "tests/unit/unit.h"

#include <stdio.h>

#define WRONG_TYPE "-WRONGTYPE Operation against a key holding the wrong kind of value\r\n"
#define NOT_INTEGER "-ERR value is not an integer or out of range\r\n"
#define NO_FIELDS "-ERR Mandatory argument FIELDS is missing or not at the right position\r\n"
#define WRONG_COUNT "-ERR The `numfields` parameter must match the number of arguments\r\n"

static const struct command *const families[] = {
    hash_commands,        hash_walk_commands,     hash_random_commands,
    hash_expiry_commands, hash_timed_commands,    string_commands,
    generic_commands,     expire_commands,        dump_commands,
    sort_commands,        set_commands,           object_commands,
    keyspace_commands,    keyspace_scan_commands, NULL};

/* A call, so many ms later than the one before, its reply and its events. */
struct step {
    const char *call;
    const char *reply;
    const char *events; /* NULL: any */
    int64_t wait_ms;
};

static void expect(struct call_harness *harness, const struct step *steps, size_t count) {
    for (size_t i = 0; i < count; i++) {
        harness->now_ms += steps[i].wait_ms;
        const char *reply = call_harness_line(harness, steps[i].call);
        ck_assert_msg(strcmp(reply, steps[i].reply) == 0, "%s answers %s instead of %s",
                      steps[i].call, reply, steps[i].reply);
        ck_assert_msg(
            steps[i].events == NULL || strcmp(harness->events.bytes, steps[i].events) == 0,
            "%s tells %s instead of %s", steps[i].call, harness->events.bytes, steps[i].events);
    }
}

/* The same as a pack and as a table. */
static void expect_in_both_forms(const struct step *steps, size_t count) {
    for (int64_t entries = 128; entries >= 0; entries -= 128) {
        struct call_harness harness;
        call_harness_open(&harness, families, 3);
        harness.options.hash_max_listpack_entries = entries;
        expect(&harness, steps, count);
        call_harness_close(&harness);
    }
}

START_TEST(hexpire_sets_expiries_and_httl_tells_them) {
    static const struct step steps[] = {
        {"HSET h a 1 b 2 c 3", ":3\r\n", NULL, 0},
        {"HEXPIRE h 10 FIELDS 2 a x", "*2\r\n:1\r\n:-2\r\n", "hexpire h\n", 0},
        {"HPEXPIRE h 1500 FIELDS 1 b", "*1\r\n:1\r\n", "hexpire h\n", 0},
        {"HTTL h FIELDS 4 a b c x", "*4\r\n:10\r\n:2\r\n:-1\r\n:-2\r\n", "", 0},
        {"HPTTL h FIELDS 2 a b", "*2\r\n:9900\r\n:1400\r\n", "", 100},
        {"HEXPIRETIME h FIELDS 2 a b", "*2\r\n:1700000010\r\n:1700000002\r\n", "", 0},
        {"HPEXPIRETIME h FIELDS 3 a b c", "*3\r\n:1700000010000\r\n:1700000001500\r\n:-1\r\n", "",
         0},
        {"HEXPIREAT h 1700000020 FIELDS 1 a", "*1\r\n:1\r\n", "hexpire h\n", 0},
        {"HPEXPIREAT h 1700000030001 FIELDS 1 b", "*1\r\n:1\r\n", "hexpire h\n", 0},
        {"HPEXPIRETIME h FIELDS 2 a b", "*2\r\n:1700000020000\r\n:1700000030001\r\n", "", 0},
        {"HPERSIST h FIELDS 3 a c x", "*3\r\n:1\r\n:-1\r\n:-2\r\n", "hpersist h\n", 0},
        {"HTTL h FIELDS 1 a", "*1\r\n:-1\r\n", "", 0},
        {"HPERSIST h FIELDS 1 a", "*1\r\n:-1\r\n", "", 0},
        {"HGETALL h", "*6\r\n$1\r\na\r\n$1\r\n1\r\n$1\r\nb\r\n$1\r\n2\r\n$1\r\nc\r\n$1\r\n3\r\n",
         "", 0},
    };
    struct call_harness harness;
    call_harness_open(&harness, families, 1);
    expect(&harness, steps, UNIT_COUNT(steps));
    call_harness_close(&harness);
    expect_in_both_forms(steps, UNIT_COUNT(steps) - 1); /* A table has an order of its own. */
}
END_TEST

START_TEST(hexpire_conditions_are_those_of_redis) {
    static const struct step steps[] = {
        {"HSET h a 1 b 2", ":2\r\n", NULL, 0},
        {"HEXPIRE h 10 XX FIELDS 2 a b", "*2\r\n:0\r\n:0\r\n", "", 0},
        {"HEXPIRE h 10 GT FIELDS 1 a", "*1\r\n:0\r\n", "", 0},
        {"HEXPIRE h 10 LT FIELDS 1 a", "*1\r\n:1\r\n", "hexpire h\n", 0},
        {"HEXPIRE h 20 NX FIELDS 2 a b", "*2\r\n:0\r\n:1\r\n", "hexpire h\n", 0},
        {"HEXPIRE h 20 LT FIELDS 2 a b", "*2\r\n:0\r\n:0\r\n", "", 0},
        {"HEXPIRE h 15 GT FIELDS 2 a b", "*2\r\n:1\r\n:0\r\n", "hexpire h\n", 0},
        {"HEXPIRE h 5 XX FIELDS 2 a b", "*2\r\n:1\r\n:1\r\n", "hexpire h\n", 0},
        {"HEXPIRE h 7 FIELDS 1 a GT", "*1\r\n:1\r\n", NULL, 0},
        {"HTTL h FIELDS 2 a b", "*2\r\n:7\r\n:5\r\n", NULL, 0},
    };
    expect_in_both_forms(steps, UNIT_COUNT(steps));
}
END_TEST

START_TEST(hexpire_in_the_past_deletes_and_the_key_goes_with_the_last_field) {
    static const struct step steps[] = {
        {"HSET h a 1 b 2 c 3", ":3\r\n", NULL, 0},
        {"HEXPIRE h 0 FIELDS 2 a a", "*2\r\n:2\r\n:-2\r\n", "hdel h\n", 0},
        {"HEXPIREAT h 1 FIELDS 2 b c", "*2\r\n:2\r\n:2\r\n", "hdel h\ndel h\n", 0},
        {"EXISTS h", ":0\r\n", NULL, 0},
        {"HEXPIRE h 10 FIELDS 2 a b", "*2\r\n:-2\r\n:-2\r\n", "", 0},
        {"HTTL h FIELDS 1 a", "*1\r\n:-2\r\n", NULL, 0},
        {"HPERSIST h FIELDS 1 a", "*1\r\n:-2\r\n", "", 0},
    };
    expect_in_both_forms(steps, UNIT_COUNT(steps));
}
END_TEST

START_TEST(hexpire_and_its_kin_check_their_arguments) {
    static const struct step steps[] = {
        {"SET s x", "+OK\r\n", NULL, 0},
        {"HSET h a 1", ":1\r\n", NULL, 0},
        {"HEXPIRE s 1 FIELDS 1 a", WRONG_TYPE, "", 0},
        {"HTTL s FIELDS 1 a", WRONG_TYPE, NULL, 0},
        {"HPERSIST s FIELDS 1 a", WRONG_TYPE, NULL, 0},
        {"HGETEX s FIELDS 1 a", WRONG_TYPE, NULL, 0},
        {"HSETEX s FIELDS 1 a 1", WRONG_TYPE, NULL, 0},
        {"HGETDEL s FIELDS 1 a", WRONG_TYPE, NULL, 0},
        {"HEXPIRE h x FIELDS 1 a", NOT_INTEGER, NULL, 0},
        {"HEXPIRE h -1 FIELDS 1 a", "-ERR invalid expire time, must be >= 0\r\n", NULL, 0},
        {"HEXPIRE h 9223372036854775807 FIELDS 1 a",
         "-ERR invalid expire time in 'hexpire' command\r\n", NULL, 0},
        {"HPEXPIREAT h 70368744177664 FIELDS 1 a",
         "-ERR invalid expire time in 'hpexpireat' command\r\n", NULL, 0},
        {"HEXPIRE h 1 a b c", "-ERR unknown argument: a\r\n", NULL, 0},
        {"HEXPIRE h 1 FIELDS 0 a", "-ERR Parameter `numFields` should be greater than 0\r\n", NULL,
         0},
        {"HEXPIRE h 1 FIELDS x a", "-ERR Parameter `numFields` should be greater than 0\r\n", NULL,
         0},
        {"HEXPIRE h 1 FIELDS 2 a", "-ERR wrong number of arguments\r\n", NULL, 0},
        {"HEXPIRE h 1 FIELDS 1 a b", "-ERR unknown argument: b\r\n", NULL, 0},
        {"HEXPIRE h 1 FIELDS 9223372036854775807 a", "-ERR wrong number of arguments\r\n", NULL, 0},
        {"HTTL h FIELDS 0 a", "-ERR Number of fields must be a positive integer\r\n", NULL, 0},
        {"HTTL h a b c", NO_FIELDS, NULL, 0},
        {"HGETDEL h FIELDS 3 a", WRONG_COUNT, NULL, 0},
        {"HGETEX h EX FIELDS 1 a", NOT_INTEGER, NULL, 0},
        {"HGETEX h EX 1 PX 1 FIELDS 1 a",
         "-ERR Only one of EX, PX, EXAT, PXAT or PERSIST arguments can be specified\r\n", NULL, 0},
        {"HGETEX h FOO FIELDS 1 a", "-ERR unknown argument: FOO\r\n", NULL, 0},
        {"HGETEX h FIELDS 1 a EX", "-ERR missing expire time\r\n", NULL, 0},
        {"HSETEX h FNX FXX FIELDS 1 a 1",
         "-ERR Only one of FXX or FNX arguments can be specified\r\n", NULL, 0},
        {"HSETEX h EX 1 KEEPTTL FIELDS 1 a 1",
         "-ERR Only one of EX, PX, EXAT, PXAT or KEEPTTL arguments can be specified\r\n", NULL, 0},
        {"HSETEX h FIELDS 0 a 1", "-ERR invalid number of fields\r\n", NULL, 0},
        {"HSETEX h FIELDS 1 a 1 FIELDS 1 a 1", "-ERR FIELDS keyword specified multiple times\r\n",
         NULL, 0},
        {"HGETALL h", "*2\r\n$1\r\na\r\n$1\r\n1\r\n", NULL, 0},
    };
    expect_in_both_forms(steps, UNIT_COUNT(steps));
}
END_TEST

START_TEST(hash_field_whose_time_has_come_is_gone_for_every_reader) {
    static const struct step steps[] = {
        {"HSET h a 1 b 2", ":2\r\n", NULL, 0},
        {"SADD s h", ":1\r\n", NULL, 0},
        {"HPEXPIRE h 100 FIELDS 1 a", "*1\r\n:1\r\n", NULL, 0},
        {"HGET h a", "$1\r\n1\r\n", "", 99},
        {"HGET h a", "$-1\r\n", NULL, 1},
        {"HMGET h a b", "*2\r\n$-1\r\n$1\r\n2\r\n", NULL, 0},
        {"HEXISTS h a", ":0\r\n", NULL, 0},
        {"HSTRLEN h a", ":0\r\n", NULL, 0},
        {"HGETALL h", "*2\r\n$1\r\nb\r\n$1\r\n2\r\n", NULL, 0},
        {"HKEYS h", "*1\r\n$1\r\nb\r\n", NULL, 0},
        {"HVALS h", "*1\r\n$1\r\n2\r\n", NULL, 0},
        {"HSCAN h 0", "*2\r\n$1\r\n0\r\n*2\r\n$1\r\nb\r\n$1\r\n2\r\n", NULL, 0},
        {"HRANDFIELD h", "$1\r\nb\r\n", NULL, 0},
        {"HRANDFIELD h 5", "*1\r\n$1\r\nb\r\n", NULL, 0},
        {"HRANDFIELD h -2 WITHVALUES", "*4\r\n$1\r\nb\r\n$1\r\n2\r\n$1\r\nb\r\n$1\r\n2\r\n", NULL,
         0},
        {"SORT s BY nosort GET *->a GET *->b", "*2\r\n$-1\r\n$1\r\n2\r\n", NULL, 0},
        {"HLEN h", ":2\r\n", NULL, 0}, /* as in redis-server, until it is removed */
        {"HTTL h FIELDS 1 a", "*1\r\n:-2\r\n", NULL, 0},
        {"HDEL h a", ":0\r\n", "", 0},
        {"HGETDEL h FIELDS 1 a", "*1\r\n$-1\r\n", "", 0},
        {"HEXPIRE h 1 FIELDS 1 a", "*1\r\n:-2\r\n", "", 0},
        {"HSETEX h FXX FIELDS 1 a 1", ":0\r\n", "", 0},
        {"HSET h a 5", ":1\r\n", "hexpired h\nhset h\n", 0},
        {"HPEXPIRE h 100 FIELDS 2 a b", "*2\r\n:1\r\n:1\r\n", NULL, 0},
        {"HINCRBY h a 1", ":1\r\n", "hexpired h\ndel h\nnew h\nhincrby h\n", 100},
        {"HPEXPIRE h 100 FIELDS 1 a", "*1\r\n:1\r\n", NULL, 0},
        {"EXISTS h", ":0\r\n", "hexpired h\ndel h\nkeymiss h\n", 100},
    };
    expect_in_both_forms(steps, UNIT_COUNT(steps));
}
END_TEST

START_TEST(hash_of_a_replica_hides_fields_and_waits_for_the_primary) {
    struct call_harness harness;
    call_harness_open(&harness, families, 1);
    call_harness_line(&harness, "HSETEX h PX 10 FIELDS 1 a 1");
    harness.keeps_expired = true;
    harness.now_ms += 10;
    ck_assert_str_eq(call_harness_line(&harness, "HGET h a"), "$-1\r\n");
    ck_assert_str_eq(call_harness_line(&harness, "EXISTS h"), ":0\r\n");
    ck_assert_str_eq(call_harness_line(&harness, "KEYS *"), "*0\r\n");
    ck_assert_str_eq(call_harness_line(&harness, "SCAN 0"), "*2\r\n$1\r\n0\r\n*0\r\n");
    ck_assert_uint_eq(harness.effects_count, 0);
    ck_assert_ptr_nonnull(call_harness_entry(&harness, "h"));
    call_harness_close(&harness);
}
END_TEST

START_TEST(hash_writes_clear_or_keep_an_expiry_as_redis_does) {
    static const struct step steps[] = {
        {"HSETEX h EX 10 FIELDS 4 a 1 b 2 c 3 d 4", ":1\r\n", "new h\nhset h\nhexpire h\n", 0},
        {"HSET h a 5", ":0\r\n", "hset h\n", 0},
        {"HINCRBY h b 3", ":5\r\n", "hincrby h\n", 0},
        {"HINCRBYFLOAT h c 0.5", "$3\r\n3.5\r\n", "hincrbyfloat h\n", 0},
        {"HTTL h FIELDS 4 a b c d", "*4\r\n:-1\r\n:10\r\n:10\r\n:10\r\n", NULL, 0},
        {"HSETEX h KEEPTTL FIELDS 2 b 7 e 8", ":1\r\n", "hset h\n", 0},
        {"HTTL h FIELDS 2 b e", "*2\r\n:10\r\n:-1\r\n", NULL, 0},
        {"HSETEX h FIELDS 1 b 7", ":1\r\n", "hset h\n", 0},
        {"HTTL h FIELDS 1 b", "*1\r\n:-1\r\n", NULL, 0},
        {"HDEL h c", ":1\r\n", "hdel h\n", 0},
        {"HSET h c 1", ":1\r\n", NULL, 0},
        {"HTTL h FIELDS 1 c", "*1\r\n:-1\r\n", NULL, 0},
    };
    expect_in_both_forms(steps, UNIT_COUNT(steps));
}
END_TEST

START_TEST(hgetex_hsetex_and_hgetdel_answer_as_documented) {
    static const struct step steps[] = {
        {"HGETEX h FIELDS 2 a b", "*2\r\n$-1\r\n$-1\r\n", "", 0},
        {"HSETEX h FXX FIELDS 1 a 1", ":0\r\n", "", 0},
        {"HSETEX h XX FIELDS 1 a 1", ":0\r\n", "", 0},
        {"HSETEX h FNX EX 5 FIELDS 2 a 1 b 2", ":1\r\n", NULL, 0},
        {"HSETEX h FNX FIELDS 2 c 1 b 2", ":0\r\n", "", 0},
        {"HSETEX h NX FIELDS 1 c 1", ":0\r\n", "", 0},
        {"HSETEX h FXX PXAT 1700000009000 FIELDS 1 a 3", ":1\r\n", NULL, 0},
        {"HPTTL h FIELDS 2 a b", "*2\r\n:9000\r\n:5000\r\n", NULL, 0},
        {"HGETEX h FIELDS 2 a x", "*2\r\n$1\r\n3\r\n$-1\r\n", "", 0},
        {"HGETEX h EX 20 FIELDS 2 a x", "*2\r\n$1\r\n3\r\n$-1\r\n", "hexpire h\n", 0},
        {"HGETEX h PERSIST FIELDS 1 b", "*1\r\n$1\r\n2\r\n", "hpersist h\n", 0},
        {"HGETEX h PERSIST FIELDS 1 b", "*1\r\n$1\r\n2\r\n", "", 0},
        {"HTTL h FIELDS 2 a b", "*2\r\n:20\r\n:-1\r\n", NULL, 0},
        {"HGETEX h EXAT 1 FIELDS 1 a", "*1\r\n$1\r\n3\r\n", "hdel h\n", 0},
        {"HGETDEL h FIELDS 3 b b x", "*3\r\n$1\r\n2\r\n$-1\r\n$-1\r\n", "hdel h\ndel h\n", 0},
        {"EXISTS h", ":0\r\n", NULL, 0},
        {"HSETEX h EXAT 1 FIELDS 1 a 1", ":1\r\n", "new h\nhset h\nhdel h\ndel h\n", 0},
        {"EXISTS h", ":0\r\n", NULL, 0},
    };
    expect_in_both_forms(steps, UNIT_COUNT(steps));
}
END_TEST

START_TEST(hash_with_expiries_keeps_them_when_it_is_renamed_or_copied) {
    static const struct step steps[] = {
        {"HSET h a 1 b 22 c 3", ":3\r\n", NULL, 0},
        {"HPEXPIRE h 5000 FIELDS 1 b", "*1\r\n:1\r\n", NULL, 0},
        {"RENAME h {h}2", "+OK\r\n", NULL, 0},
        {"HPTTL {h}2 FIELDS 2 a b", "*2\r\n:-1\r\n:5000\r\n", NULL, 0},
        {"RENAME {h}2 elsewhere", "+OK\r\n", NULL, 0},
        {"HPTTL elsewhere FIELDS 2 a b", "*2\r\n:-1\r\n:5000\r\n", NULL, 0},
        {"COPY elsewhere h", ":1\r\n", NULL, 0},
        {"HPTTL h FIELDS 2 a b", "*2\r\n:-1\r\n:5000\r\n", NULL, 0},
        {"HGET h b", "$2\r\n22\r\n", NULL, 0},
        {"MOVE h 1", ":1\r\n", NULL, 0},
        {"TYPE elsewhere", "+hash\r\n", NULL, 0},
    };
    expect_in_both_forms(steps, UNIT_COUNT(steps));
}
END_TEST

/* A database asserts this count whenever it is rebuilt. The hash is a table first, then a pack. */
START_TEST(hash_with_expiries_leaves_the_count_when_it_is_renamed_or_overwritten) {
    static const struct step steps[] = {
        {"HSET h a 1", ":1\r\n", NULL, 0},
        {"HEXPIRE h 100 FIELDS 1 a", "*1\r\n:1\r\n", NULL, 0},
        {"RENAME h elsewhere", "+OK\r\n", NULL, 0},
    };
    for (int64_t entries = 0; entries <= 1; entries++) {
        struct call_harness harness;
        call_harness_open(&harness, families, 1);
        harness.options.hash_max_listpack_entries = entries;
        expect(&harness, steps, UNIT_COUNT(steps));
        const struct database *database = harness.keyspace->stores[0]->databases[0];
        ck_assert_uint_eq(database->expiring_hashes, 1);
        ck_assert_str_eq(call_harness_line(&harness, "SET elsewhere text"), "+OK\r\n");
        ck_assert_uint_eq(database->expiring_hashes, 0);
        call_harness_close(&harness);
    }
}
END_TEST

START_TEST(object_encoding_is_listpackex_while_a_field_expires) {
    static const struct step steps[] = {
        {"HSET h a 1", ":1\r\n", NULL, 0},
        {"HEXPIRE h 10 XX FIELDS 1 a", "*1\r\n:0\r\n", NULL, 0},
        {"OBJECT ENCODING h", "$8\r\nlistpack\r\n", NULL, 0},
        {"HEXPIRE h 10 FIELDS 1 a", "*1\r\n:1\r\n", NULL, 0},
        {"OBJECT ENCODING h", "$10\r\nlistpackex\r\n", NULL, 0},
        {"HPERSIST h FIELDS 1 a", "*1\r\n:1\r\n", NULL, 0},
        {"OBJECT ENCODING h", "$8\r\nlistpack\r\n", NULL, 0},
        {"HSET h b aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa",
         ":1\r\n", NULL, 0},
        {"OBJECT ENCODING h", "$9\r\nhashtable\r\n", NULL, 0},
    };
    struct call_harness harness;
    call_harness_open(&harness, families, 1);
    expect(&harness, steps, UNIT_COUNT(steps));
    call_harness_close(&harness);
}
END_TEST

START_TEST(hash_with_expiries_is_the_same_elsewhere_whatever_the_calls) {
    static const char *const calls[] = {
        "HSET h %d %d",
        "HSETEX h PX %d FIELDS 1 %d value",
        "HPEXPIRE h %d FIELDS 1 %d",
        "HPERSIST h FIELDS 2 %d %d",
        "HINCRBY h %d %d",
        "HDEL h %d %d",
        "HGETDEL h FIELDS 2 %d %d",
        "HGETEX h PX %d FIELDS 1 %d",
        "HLEN h",
    };
    struct random random;
    random_seed(&random, 7);
    for (int64_t entries = 10; entries <= 130; entries += 60) {
        struct call_harness harness;
        call_harness_open(&harness, families, 1);
        harness.options.hash_max_listpack_entries = entries;
        for (int i = 0; i < 3000; i++) {
            char line[100];
            const char *call = calls[random_below(&random, UNIT_COUNT(calls))];
            snprintf(line, sizeof(line), call, (int)random_below(&random, 60) + 1,
                     (int)random_below(&random, 60) + 1);
            const char *reply = call_harness_line(&harness, line);
            ck_assert_msg(reply[0] != '-' || call == calls[4], "%s answers %s", line, reply);
            harness.now_ms += (int64_t)random_below(&random, 3);
            const char *difference = call_harness_difference(&harness);
            ck_assert_msg(difference == NULL, "after %s: %s", line, difference);
        }
        call_harness_close(&harness);
    }
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        hexpire_sets_expiries_and_httl_tells_them,
        hexpire_conditions_are_those_of_redis,
        hexpire_in_the_past_deletes_and_the_key_goes_with_the_last_field,
        hexpire_and_its_kin_check_their_arguments,
        hash_field_whose_time_has_come_is_gone_for_every_reader,
        hash_of_a_replica_hides_fields_and_waits_for_the_primary,
        hash_writes_clear_or_keep_an_expiry_as_redis_does,
        hgetex_hsetex_and_hgetdel_answer_as_documented,
        hash_with_expiries_keeps_them_when_it_is_renamed_or_copied,
        hash_with_expiries_leaves_the_count_when_it_is_renamed_or_overwritten,
        object_encoding_is_listpackex_while_a_field_expires,
        hash_with_expiries_is_the_same_elsewhere_whatever_the_calls,
    };
    return unit_run(unit_suite("hash expiry", tests, UNIT_COUNT(tests)));
}
