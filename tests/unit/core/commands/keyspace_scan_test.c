#include "core/commands/keyspace/keyspace_scan.h"

#include "core/commands/keyspace/expire.h"
#include "core/commands/string/string.h"

#include "tests/unit/core/commands/call_harness.h"
#include "tests/unit/unit.h"

/* CLUSTERSCAN. The tests of SCAN are in keyspace_commands_test.c. */

#define KEYS 2000
#define CALLS_MAX 40000
#define TEXT_BYTES 128

static const struct command *const families[] = {keyspace_scan_commands, string_commands,
                                                 expire_commands, NULL};

/* How often a scan met key "k<i>". */
struct tally {
    unsigned seen[KEYS];
    unsigned calls;
    char cursor[TEXT_BYTES];
};

/* One call with the tally's cursor, which becomes the next one. Answers how many keys came. */
static unsigned scan_on(struct call_harness *harness, const char *options, struct tally *tally) {
    char call[TEXT_BYTES * 2];
    snprintf(call, sizeof(call), "CLUSTERSCAN %s %s", tally->cursor, options);
    const char *at = call_harness_line(harness, call);
    ck_assert_msg(strncmp(at, "*2\r\n", 4) == 0, "%s answers %s", call, at);
    struct span text;
    at = call_harness_bulk(at + 4, &text);
    snprintf(tally->cursor, sizeof(tally->cursor), "%.*s", (int)text.length, text.bytes);
    ck_assert_int_eq(*at, '*');
    char *end;
    unsigned count = (unsigned)strtoul(at + 1, &end, 10);
    at = end + 2;
    for (unsigned i = 0; i < count; i++) {
        at = call_harness_bulk(at, &text);
        unsigned number = (unsigned)strtoul(text.bytes + text.length - 4, NULL, 10);
        ck_assert_uint_lt(number, KEYS);
        tally->seen[number]++;
    }
    ck_assert_uint_lt(++tally->calls, CALLS_MAX);
    return count;
}

static void scan_all(struct call_harness *harness, const char *options, struct tally *tally) {
    *tally = (struct tally){.cursor = "0"};
    do {
        scan_on(harness, options, tally);
    } while (strcmp(tally->cursor, "0") != 0);
}

static void put(struct call_harness *harness, const char *tag, unsigned i) {
    char call[TEXT_BYTES];
    snprintf(call, sizeof(call), "SET %sk%04u v", tag, i);
    ck_assert_str_eq(call_harness_line(harness, call), "+OK\r\n");
}

static uint16_t slot_of(const struct tally *tally) {
    return slot_of_key(span_of_string(tally->cursor));
}

START_TEST(the_first_cursor_leads_to_the_slot_that_is_asked_for) {
    struct call_harness harness;
    call_harness_open(&harness, families, 3);
    for (unsigned slot = 0; slot < SLOTS; slot++) {
        char option[TEXT_BYTES];
        struct tally tally = {.cursor = "0"};
        snprintf(option, sizeof(option), "SLOT %u", slot);
        ck_assert_uint_eq(scan_on(&harness, option, &tally), 0);
        ck_assert_uint_eq(slot_of(&tally), slot);
        ck_assert_uint_eq(slot_of_key(span_of_string(tally.cursor)), slot);
    }
    call_harness_close(&harness);
}
END_TEST

START_TEST(clusterscan_meets_every_key_once_while_nothing_changes) {
    static struct tally tally;
    for (uint32_t stores = 1; stores <= 3; stores += 2) {
        struct call_harness harness;
        call_harness_open(&harness, families, stores);
        for (unsigned i = 0; i < KEYS; i++) {
            put(&harness, i % 2 == 0 ? "{tag}" : "", i);
        }
        scan_all(&harness, "COUNT 7", &tally);
        for (unsigned i = 0; i < KEYS; i++) {
            ck_assert_uint_eq(tally.seen[i], 1);
        }
        scan_all(&harness, "COUNT 100000", &tally);
        ck_assert_uint_eq(tally.calls, 2);
        call_harness_close(&harness);
    }
}
END_TEST

START_TEST(clusterscan_stays_in_its_slot_and_filters) {
    static struct tally tally;
    struct call_harness harness;
    call_harness_open(&harness, families, 3);
    for (unsigned i = 0; i < 100; i++) {
        put(&harness, i < 50 ? "{tag}" : "", i);
    }
    char options[TEXT_BYTES];
    uint16_t slot = slot_of_key(span_of_string("tag"));
    snprintf(options, sizeof(options), "SLOT %u MATCH *k00[1-9]? TYPE string COUNT 3", slot);
    scan_all(&harness, options, &tally);
    for (unsigned i = 0; i < 100; i++) {
        ck_assert_uint_eq(tally.seen[i], i >= 10 && i < 50);
    }
    scan_all(&harness, "TYPE hash", &tally);
    ck_assert_uint_eq(tally.seen[0], 0);
    call_harness_close(&harness);
}
END_TEST

/* Another node has its tables in another order: a place in them means nothing there. */
START_TEST(another_node_begins_the_slot_anew) {
    static struct tally tally;
    struct call_harness harness;
    call_harness_open(&harness, families, 1);
    for (unsigned i = 0; i < KEYS; i++) {
        put(&harness, "{tag}", i);
    }
    tally = (struct tally){.cursor = "0-{tag}-0"};
    unsigned before = scan_on(&harness, "COUNT 500", &tally);
    ck_assert_uint_ge(before, 500);
    harness.keyspace->secret ^= 1;
    while (strcmp(tally.cursor, "0") != 0) {
        scan_on(&harness, "COUNT 500", &tally);
    }
    unsigned twice = 0;
    for (unsigned i = 0; i < KEYS; i++) {
        ck_assert_uint_ge(tally.seen[i], 1);
        twice += tally.seen[i] == 2;
    }
    ck_assert_uint_eq(twice, before);
    harness.keyspace->secret ^= 1;
    call_harness_close(&harness);
}
END_TEST

/* Keys move from one node to the other while the slot is scanned, as by MIGRATE. */
START_TEST(a_slot_on_its_way_is_scanned_at_both_nodes) {
    static struct tally tally;
    static struct slot_set whole[2];
    struct call_harness nodes[2];
    uint16_t slot = slot_of_key(span_of_string("tag"));
    slot_set_fill(&whole[0]);
    slot_set_remove(&whole[0], slot);
    for (int i = 0; i < 2; i++) {
        call_harness_open(&nodes[i], families, 1);
        nodes[i].keyspace->whole_slots = &whole[i];
    }
    nodes[1].keyspace->secret ^= 1;
    for (unsigned i = 0; i < KEYS; i++) {
        put(&nodes[i < KEYS / 4], "{tag}", i);
    }
    unsigned next = KEYS / 4;
    snprintf(tally.cursor, sizeof(tally.cursor), "0-{tag}-0");
    while (strcmp(tally.cursor, "0") != 0 && slot_of(&tally) == slot) {
        struct cluster_cursor cursor;
        ck_assert(cluster_cursor_parse(span_of_string(tally.cursor), &cursor));
        scan_on(&nodes[cursor.is_at_importer], "COUNT 100", &tally);
        for (unsigned end = next + 70; next < end && next < KEYS; next++) {
            char call[TEXT_BYTES];
            put(&nodes[1], "{tag}", next);
            snprintf(call, sizeof(call), "GETDEL {tag}k%04u", next);
            ck_assert_str_eq(call_harness_line(&nodes[0], call), "$1\r\nv\r\n");
        }
    }
    for (unsigned i = 0; i < KEYS; i++) {
        ck_assert_msg(tally.seen[i] >= 1, "key %u was not met", i);
    }
    ck_assert_uint_eq(slot_of(&tally), slot + 1);
    nodes[1].keyspace->secret ^= 1;
    for (int i = 0; i < 2; i++) {
        call_harness_close(&nodes[i]);
    }
}
END_TEST

START_TEST(clusterscan_refuses_what_is_no_cursor_or_option) {
    static const struct {
        const char *call;
        const char *error;
    } lines[] = {
        {"CLUSTERSCAN invalid", "-ERR Invalid cursor\r\n"},
        {"CLUSTERSCAN \"\"", "-ERR Invalid cursor\r\n"},
        {"CLUSTERSCAN 1", "-ERR Invalid cursor\r\n"},
        {"CLUSTERSCAN i", "-ERR Invalid cursor\r\n"},
        {"CLUSTERSCAN abc-def-ghi", "-ERR Invalid cursor\r\n"},
        {"CLUSTERSCAN 0-", "-ERR Invalid cursor\r\n"},
        {"CLUSTERSCAN 0-{a", "-ERR Invalid cursor\r\n"},
        {"CLUSTERSCAN 0-{a}", "-ERR Invalid cursor\r\n"},
        {"CLUSTERSCAN 0-{a}-", "-ERR Invalid cursor\r\n"},
        {"CLUSTERSCAN 0-{a}-x", "-ERR Invalid cursor\r\n"},
        {"CLUSTERSCAN 0-{}-0", "-ERR Invalid cursor\r\n"},
        {"CLUSTERSCAN -{a}-0", "-ERR Invalid cursor\r\n"},
        {"CLUSTERSCAN 123456789-{a}-0", "-ERR Invalid cursor\r\n"},
        {"CLUSTERSCAN 0 COUNT 0", "-ERR syntax error\r\n"},
        {"CLUSTERSCAN 0 COUNT x", "-ERR value is not an integer or out of range\r\n"},
        {"CLUSTERSCAN 0 FOO 1", "-ERR syntax error\r\n"},
        {"CLUSTERSCAN 0 SLOT", "-ERR syntax error\r\n"},
        {"CLUSTERSCAN 0 SLOT 16384", "-ERR Invalid or out of range slot\r\n"},
        {"CLUSTERSCAN 0 SLOT x", "-ERR Invalid or out of range slot\r\n"},
        {"CLUSTERSCAN 0 SLOT 1 SLOT 1", "-ERR SLOT option can only be specified once\r\n"},
        {"CLUSTERSCAN 0-{06S}-0 SLOT 1", "-ERR Cursor slot mismatch\r\n"},
        {"SCAN 0 SLOT 0", "-ERR syntax error\r\n"},
    };
    struct call_harness harness;
    call_harness_open(&harness, families, 1);
    for (size_t i = 0; i < UNIT_COUNT(lines); i++) {
        const char *reply = call_harness_line(&harness, lines[i].call);
        ck_assert_msg(strcmp(reply, lines[i].error) == 0, "%s answers %s", lines[i].call, reply);
    }
    /* Valkey's hash tag of slot 0. */
    ck_assert_str_eq(call_harness_line(&harness, "CLUSTERSCAN 0-{06S}-0 SLOT 0"),
                     "*2\r\n$1\r\n0\r\n*0\r\n");
    call_harness_close(&harness);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        the_first_cursor_leads_to_the_slot_that_is_asked_for,
        clusterscan_meets_every_key_once_while_nothing_changes,
        clusterscan_stays_in_its_slot_and_filters,
        another_node_begins_the_slot_anew,
        a_slot_on_its_way_is_scanned_at_both_nodes,
        clusterscan_refuses_what_is_no_cursor_or_option,
    };
    return unit_run(unit_suite("keyspace_scan", tests, UNIT_COUNT(tests)));
}
