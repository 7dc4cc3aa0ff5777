/* XNACK and idempotent producers. redis-compat/scripts/streams_newer.txt has the errors. */
#include "core/commands/families.h"
#include "core/store/image/image.h"
#include "core/store/payload/value_codec.h"
#include "core/store/value.h"

#include "tests/unit/core/commands/call_lines.h"

#include <stdio.h>

static const struct command *const families[] = {DATA_COMMAND_FAMILIES, NULL};

static const struct stream_value *stream_in(const struct call_harness *harness, const char *key) {
    return stream_of(call_harness_entry(harness, key));
}

static void expect_type(const struct call_harness *harness, const char *key, int type) {
    struct buffer payload = BUFFER_EMPTY;
    value_encode(call_harness_entry(harness, key), false, &payload);
    ck_assert_int_eq(payload.bytes[0], type);
    buffer_free(&payload);
}

START_TEST(released_entries_are_claimed_first_also_in_a_copy) {
    static const struct line lines[] = {
        {"XADD s 1 f v", NULL, 0},
        {"XADD s 2 f v", NULL, 0},
        {"XADD s 3 f v", NULL, 0},
        {"XADD s 4 f v", NULL, 0},
        {"XGROUP CREATE s g 0", NULL, 0},
        {"XREADGROUP GROUP g one COUNT 3 STREAMS s >", NULL, 0},
        {"XNACK s g FATAL IDS 2 3 4", ":1 ", 0},
        {"XNACK s g SILENT IDS 2 2 2", ":2 ", 0},
        {"XNACK s g FAIL IDS 2 4 5 FORCE RETRYCOUNT 7", ":1 ", 0},
        {"XPENDING s g", "*4 :4 $3 1-0 $3 4-0 *1 *2 $3 one $1 1 ", 0},
        {"XPENDING s g IDLE 9 - + 2",
         "*2 *4 $3 2-0 $0  :-1 :0 *4 $3 3-0 $0  :-1 :9223372036854775807 ", 0},
        {"COPY s t", ":1 ", 0},
        {"XREADGROUP GROUP g two CLAIM 0 COUNT 1 STREAMS t >",
         "*1 *2 $1 t *1 *4 $3 3-0 *2 $1 f $1 v :1700000000000 :9223372036854775807 ", 0},
        {"XPENDING t g 3 3 1", "*1 *4 $3 3-0 $3 two :0 :9223372036854775807 ", 0},
        {"XAUTOCLAIM t g two 99999999999999 0 JUSTID", "*3 $3 0-0 *2 $3 2-0 $3 4-0 *0 ", 0},
        {"XACK s g 2", ":1 ", 0},
        {"XGROUP DELCONSUMER s g one", ":1 ", 0},
        {"XPENDING s g", "*4 :2 $3 3-0 $3 4-0 *0 ", 0},
    };
    struct call_harness harness;
    call_harness_open(&harness, families, 3);
    expect_lines(&harness, lines, UNIT_COUNT(lines));
    expect_type(&harness, "s", RDB_TYPE_STREAM_8_8);
    expect_type(&harness, "t", RDB_TYPE_STREAM_7_0);
    call_harness_close(&harness);
}
END_TEST

START_TEST(a_message_is_recognised_within_duration_and_size) {
    static const struct line lines[] = {
        {"XADD s IDMP p a * f v", "$15 1700000000000-0 ", 0},
        {"XADD s IDMP p a MAXLEN 0 * f w", "$15 1700000000000-0 ", 0},
        {"XADD s IDMP q a * f v", "$15 1700000000000-1 ", 0},
        {"XADD s IDMPAUTO p * f v g w", "$15 1700000000000-2 ", 0},
        {"XADD s IDMPAUTO p * g w f v", "$15 1700000000000-2 ", 0},
        {"XADD s IDMP p b * f v", "$15 1700000000000-3 ", 0},
        {"XADD s IDMP p a * f v", "$15 1700000000000-4 ", 0},
        {"RENAME s t", "+OK ", 0},
        {"XADD t IDMP p a * f v", "$15 1700000000000-4 ", 99999},
        {"XADD t IDMP p a * f v", "$15 1700000100000-0 ", 1},
        {"XCFGSET t IDMP-MAXSIZE 2", "+OK ", 0},
        {"XADD t IDMP p a * f v", "$15 1700000100000-0 ", 0},
        {"XCFGSET t IDMP-DURATION 1", "+OK ", 0},
        {"XADD t IDMP p a * f v", "$15 1700000100000-1 ", 0},
        {"XLEN t", ":7 ", 0},
    };
    struct call_harness harness;
    call_harness_open(&harness, families, 3);
    harness.options.stream_idmp_maxsize = 2;
    expect_lines(&harness, lines, UNIT_COUNT(lines));
    ck_assert_uint_eq(stream_in(&harness, "t")->producers->numbers.added, 7);
    ck_assert_uint_eq(stream_in(&harness, "t")->producers->numbers.duplicates, 4);
    call_harness_close(&harness);
}
END_TEST

START_TEST(producers_that_left_are_forgotten_by_later_entries) {
    struct call_harness harness;
    char line[64];
    call_harness_open(&harness, families, 1);
    for (int i = 0; i < 50; i++) {
        snprintf(line, sizeof(line), "XADD s IDMP p%d a * f v", i);
        call_harness_line(&harness, line);
    }
    ck_assert_uint_eq(producers_count(stream_in(&harness, "s")->producers), 50);
    harness.now_ms += 100000;
    ck_assert_ptr_nonnull(
        strstr(call_harness_line(&harness, "XINFO STREAM s"), "pids-tracked\r\n:0"));
    for (int i = 0; i < 25; i++) {
        call_harness_line(&harness, "XADD s * f v");
    }
    ck_assert_uint_eq(producers_count(stream_in(&harness, "s")->producers), 0);
    call_harness_close(&harness);
}
END_TEST

/* Each producer sends one message. Names ascend, descend, or are scattered. */
START_TEST(short_lived_producers_do_not_accumulate) {
    enum { LIVE = 100, DURATION_MS = 100000 };
    static const uint32_t strides[] = {1, UINT32_MAX, 2654435761U};
    for (size_t order = 0; order < UNIT_COUNT(strides); order++) {
        struct call_harness harness;
        char line[64];
        call_harness_open(&harness, families, 1);
        for (uint32_t i = 1; i <= 10 * LIVE; i++) {
            snprintf(line, sizeof(line), "XADD s MAXLEN 1 IDMP %08x a * f v", i * strides[order]);
            call_harness_line(&harness, line);
            harness.now_ms += DURATION_MS / LIVE;
            ck_assert_uint_le(producers_count(stream_in(&harness, "s")->producers), LIVE * 3 / 2);
        }
        harness.now_ms += DURATION_MS;
        call_harness_line(&harness, "XADD s * f v");
        ck_assert_uint_eq(producers_count(stream_in(&harness, "s")->producers), 0);
        call_harness_close(&harness);
    }
}
END_TEST

/* The bytes are those in DUMP of redis-server 8.8.0. */
START_TEST(idmpauto_has_the_digest_of_redis) {
    struct call_harness harness;
    call_harness_open(&harness, families, 1);
    call_harness_line(&harness, "XADD s IDMPAUTO p * f v g w");
    ck_assert_mem_eq(producers_at(stream_in(&harness, "s")->producers, 0)->oldest->name,
                     "\x84]\t\x93Z\xdc\xe8\xc4\x9c{#\x95P\xde+\xcd", 16);
    call_harness_close(&harness);
}
END_TEST

START_TEST(a_cut_keeps_the_producers_of_its_moment) {
    struct call_harness harness;
    call_harness_open(&harness, families, 1);
    struct store *store = harness.keyspace->stores[0];
    call_harness_line(&harness, "XADD s IDMP p a * f v");
    struct stream_value *held = stream_value_hold(store, call_harness_entry(&harness, "s"));
    call_harness_line(&harness, "XADD s IDMP p b * f v");
    ck_assert_uint_eq(stream_in(&harness, "s")->producers->message_count, 2);
    call_harness_line(&harness, "XCFGSET s IDMP-MAXSIZE 1");
    ck_assert_uint_eq(held->producers->message_count, 1);
    ck_assert_uint_eq(producers_at(held->producers, 0)->messages.element_count, 1);
    ck_assert(stream_value_free(store, held, &(size_t){SIZE_MAX}));
    call_harness_close(&harness);
}
END_TEST

static void write_element(struct span name, struct span value, void *chunk) {
    image_write_element(chunk, name, value);
}

/* Checks the RDB version that an image of the stream s needs. */
static void expect_image(const struct call_harness *harness, bool is_later) {
    const struct entry *entry = call_harness_entry(harness, "s");
    const struct image_key key = image_key_of(entry, NULL);
    struct image_chunk *chunk = image_chunk_new();
    image_write_slot(chunk, slot_of_key(key.key), 0);
    image_write_elements(chunk, &key, false);
    value_each(entry, write_element, chunk);
    image_write_elements_end(chunk);
    ck_assert_uint_eq(chunk->rdb_version, is_later ? RDB_VERSION_8_8 : 0);
    image_chunk_free(chunk);
}

START_TEST(an_image_needs_the_later_level_only_while_it_has_such_state) {
    struct call_harness harness;
    call_harness_open(&harness, families, 1);
    call_harness_line(&harness, "XADD s 1 f v");
    call_harness_line(&harness, "XGROUP CREATE s g 0");
    call_harness_line(&harness, "XNACK s g FAIL IDS 1 1 FORCE");
    expect_image(&harness, true);
    call_harness_line(&harness, "XCLAIM s g c 0 1");
    expect_image(&harness, false);
    call_harness_line(&harness, "XADD s IDMP p a * f v");
    expect_image(&harness, true);
    call_harness_close(&harness);
}
END_TEST

START_TEST(claim_finds_the_longest_idle_entries_at_the_end_of_a_large_backlog) {
    struct call_harness harness;
    call_harness_open(&harness, families, 1);
    for (int i = 0; i < 70000; i++) {
        call_harness_line(&harness, "XADD s 1-* f v");
    }
    call_harness_line(&harness, "XGROUP CREATE s g 0");
    call_harness_line(&harness, "XREADGROUP GROUP g crashed STREAMS s >");
    call_harness_line(&harness, "XCLAIM s g crashed 0 1-68000 TIME 0");
    call_harness_line(&harness, "XNACK s g FAIL IDS 2 1-69000 1-67000");
    harness.now_ms += 10;
    const char *const order[] = {"1-69000", "1-67000", "1-68000", "1-0", "1-1\r"};
    for (size_t i = 0; i < UNIT_COUNT(order); i++) {
        const char *reply =
            call_harness_line(&harness, "XREADGROUP GROUP g new COUNT 1 CLAIM 10 STREAMS s >");
        ck_assert_msg(strstr(reply, order[i]) != NULL, "%s", reply);
    }
    call_harness_close(&harness);
}
END_TEST

START_TEST(claim_removes_a_bounded_number_of_deleted_ids) {
    const char *const claim = "XREADGROUP GROUP g new CLAIM 10 STREAMS s >";
    struct call_harness harness;
    call_harness_open(&harness, families, 1);
    for (int i = 0; i < 2 * 65536 + 5; i++) {
        call_harness_line(&harness, "XADD s 1-* f v");
    }
    call_harness_line(&harness, "XGROUP CREATE s g 0");
    call_harness_line(&harness, "XREADGROUP GROUP g crashed STREAMS s >");
    call_harness_line(&harness, "XTRIM s MAXLEN 1");
    harness.now_ms += 10;
    ck_assert_ptr_nonnull(strstr(call_harness_line(&harness, claim), "1-131076"));
    ck_assert_str_eq(call_harness_line(&harness, claim), "*-1\r\n");
    ck_assert_uint_eq(pending_count(&stream_group_at(stream_in(&harness, "s"), 0)->pending), 5);
    call_harness_close(&harness);
}
END_TEST

/* The source has three runs, of which two lose an entry and the last is deleted. */
START_TEST(a_copy_has_the_numbers_and_producers_and_changes_alone) {
    struct call_harness harness;
    call_harness_open(&harness, families, 3);
    harness.options.stream_node_max_entries = 100;
    call_harness_line(&harness, "XADD s IDMP p m * f v");
    for (int i = 1; i <= 200; i++) {
        call_harness_line(&harness, "XADD s * f v");
    }
    static const struct line lines[] = {
        {"XDEL s 1700000000000-0 1700000000000-150 1700000000000-200", ":3 ", 0},
        {"COPY s t", ":1 ", 0},
    };
    expect_lines(&harness, lines, UNIT_COUNT(lines));
    char *described = strdup(call_harness_line(&harness, "XINFO STREAM s"));
    ck_assert_str_eq(call_harness_line(&harness, "XINFO STREAM t"), described);
    static const struct line changes[] = {
        {"XDEL t 1700000000000-199", ":1 ", 0},
        {"XADD t * g w", "$17 1700000000000-201 ", 0},
        {"XREVRANGE t + - COUNT 2",
         "*2 *2 $17 1700000000000-201 *2 $1 g $1 w *2 $17 1700000000000-198 *2 $1 f $1 v ", 0},
        {"XTRIM t MAXLEN ~ 90", ":99 ", 0},
    };
    expect_lines(&harness, changes, UNIT_COUNT(changes));
    ck_assert_str_eq(call_harness_line(&harness, "XINFO STREAM s"), described);
    free(described);
    call_harness_close(&harness);
}
END_TEST

static void count_element(struct span name, struct span value, void *count) {
    (void)name, (void)value;
    ++*(size_t *)count;
}

/* The stream keeps sums instead of visiting its groups. */
START_TEST(the_count_of_elements_follows_every_change_of_a_group) {
    static const char *const changes[] = {
        "XADD s 1 f v",
        "XADD s 2 f v",
        "XADD s 3 f v",
        "XGROUP CREATE s g 0",
        "XGROUP CREATE s h 0",
        "XGROUP CREATECONSUMER s g idle",
        "XREADGROUP GROUP g one STREAMS s >",
        "XREADGROUP GROUP h one STREAMS s >",
        "XCLAIM s g two 0 1",
        "XNACK s h FAIL IDS 1 2",
        "COPY s t",
        "XACK s g 2",
        "XDELEX s DELREF IDS 1 3",
        "XGROUP DELCONSUMER s g two",
        "XGROUP DESTROY s h",
    };
    struct call_harness harness;
    call_harness_open(&harness, families, 1);
    for (size_t i = 0; i < UNIT_COUNT(changes); i++) {
        ck_assert_int_ne(call_harness_line(&harness, changes[i])[0], '-');
        const struct entry *entry = call_harness_entry(&harness, "s");
        size_t count = 0;
        value_each(entry, count_element, &count);
        ck_assert_uint_eq(value_elements(entry), count);
        ck_assert(call_harness_difference(&harness) == nullptr);
    }
    expect_type(&harness, "s", RDB_TYPE_STREAM_7_0);
    expect_type(&harness, "t", RDB_TYPE_STREAM_8_8);
    call_harness_close(&harness);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        released_entries_are_claimed_first_also_in_a_copy,
        a_copy_has_the_numbers_and_producers_and_changes_alone,
        the_count_of_elements_follows_every_change_of_a_group,
        a_message_is_recognised_within_duration_and_size,
        producers_that_left_are_forgotten_by_later_entries,
        short_lived_producers_do_not_accumulate,
        claim_finds_the_longest_idle_entries_at_the_end_of_a_large_backlog,
        claim_removes_a_bounded_number_of_deleted_ids,
        idmpauto_has_the_digest_of_redis,
        a_cut_keeps_the_producers_of_its_moment,
        an_image_needs_the_later_level_only_while_it_has_such_state,
    };
    return unit_run(unit_suite("stream_8_8", tests, UNIT_COUNT(tests)));
}
