/* Which values go to disk or are compressed, and that each comes back as it was. */
#include "core/store/cold/cold_codec.h"
#include "core/store/value.h"
#include "tests/unit/core/store/cold/cold_fixture.h"

/* A command that runs `count` times. Each # in the line stands for the number of the run. */
struct repeated {
    const char *line;
    unsigned count;
};

struct form {
    const char *encoding; /* NULL: any */
    const char *read;
    struct repeated commands[2];
};

#define WORDS "words-that-fill-a-value-up-to-sixty-bytes-and-a-little-more"

static const struct form forms[] = {
    {"raw", "GET k", {{"SET k " WORDS WORDS " PX 5000", 1}}},
    {"raw", "GET k", {{"APPEND k #", 50}}},
    {"raw", "GET k", {{"SETRANGE k 3000000 end", 1}}},
    {NULL, "GET k", {{"PFADD k #", 100}}},
    {"listpack", "HGETALL k", {{"HSET k f# v#", 100}}},
    {"listpack", "HGETALL k", {{"HSET other# a 1 b 2", 100}, {"HSET k a " WORDS " b " WORDS, 1}}},
    {"hashtable", "HGETALL k", {{"HSET k f# v#", COLD_ELEMENTS_MAX}}},
    {"hashtable", "HGETALL k", {{"HSET k f# v#", 1000}, {"HDEL k f#", 300}}},
    {"hashtable", "HGETALL k", {{"HSET k f# v#", 1000}, {"HDEL k f#", 980}}},
    {"hashtable", "HGETALL k", {{"HSET k \"\" \"\" long " WORDS WORDS, 1}}},
    {"listpack", "LRANGE k 0 -1", {{"RPUSH k # e#", 30}}},
    {"quicklist", "LRANGE k 0 -1", {{"LPUSH k # \"\" " WORDS, 500}}},
    {"intset", "SMEMBERS k", {{"SADD k #", 100}}},
    {"listpack", "SMEMBERS k", {{"SADD k # m#", 30}}},
    {"hashtable", "SMEMBERS k", {{"SADD k -#1", 1000}}},
    {"hashtable", "SMEMBERS k", {{"SADD k # m#", 1000}, {"SREM k m#", 600}}},
    {"hashtable", "SMEMBERS k", {{"SADD k # m#", 100}, {"SREM k m#", 100}}},
    {"listpack", "ZRANGE k 0 -1 WITHSCORES", {{"ZADD k #.5 m#", 50}}},
    {"skiplist", "ZRANGE k 0 -1 WITHSCORES", {{"ZADD k #.1 m#", 500}, {"ZADD k -0 z inf i", 1}}},
    {"skiplist", "ZRANGE k 0 -1 WITHSCORES", {{"ZADD k 1 m#", 500}, {"ZREM k m#", 480}}},
    {NULL, "JSON.GET k", {{"JSON.SET k $ []", 1}, {"JSON.ARRAPPEND k $ #.5 null", 30}}},
    {NULL, "JSON.GET k", {{"JSON.SET k $ {}", 1}, {"JSON.SET k $.f# [#,1.0,[true,{}]]", 5000}}},
};

static void repeat(struct cold_fixture *fixture, struct repeated command) {
    for (unsigned i = 0; i < command.count; i++) {
        struct buffer line = BUFFER_EMPTY;
        for (const char *at = command.line; *at != '\0'; at++) {
            if (*at == '#') {
                buffer_format(&line, "%u", i);
            } else {
                buffer_append_byte(&line, *at);
            }
        }
        fixture_run(fixture, "%.*s", (int)line.length, line.bytes);
        buffer_free(&line);
    }
}

/* A checksum of all that clients can see of the key. */
static uint64_t look(struct cold_fixture *fixture, const struct form *form) {
    const char *const lines[] = {"TYPE k", "PTTL k", "OBJECT ENCODING k", form->read};
    uint64_t sum = 0;
    for (size_t i = 0; i < UNIT_COUNT(lines); i++) {
        fixture_run(fixture, "%s", lines[i]);
        sum = hash_bytes(buffer_span(&fixture->harness.reply), sum);
    }
    return sum;
}

START_TEST(each_form_keeps_its_encoding_and_order_and_returns_to_its_record) {
    for (size_t i = 0; i < UNIT_COUNT(forms); i++) {
        struct cold_fixture fixture;
        fixture_open(&fixture);
        repeat(&fixture, forms[i].commands[0]);
        repeat(&fixture, forms[i].commands[1]);
        if (forms[i].encoding != NULL) {
            ck_assert_str_eq(value_encoding(call_harness_entry(&fixture.harness, "k")),
                             forms[i].encoding);
        }
        const uint64_t before = look(&fixture, &forms[i]);
        ck_assert_msg(fixture_spill(&fixture, "k"), "form %zu stays in memory", i);
        /* The limits of packs must not decide the form of a value that comes back. */
        fixture.harness.options.hash_max_listpack_entries = 1;
        fixture.harness.options.zset_max_listpack_entries = 10000;
        fixture.harness.options.list_max_listpack_size = -5;
        ck_assert_msg(look(&fixture, &forms[i]) == before, "form %zu has changed", i);
        ck_assert(!fixture_is_cold(&fixture, "k"));
        cold_visits_end(fixture.store, COLD_MEMORY_IS_EXCEEDED, 0);
        ck_assert_msg(fixture_is_cold(&fixture, "k"), "form %zu has not returned", i);
        fixture_close(&fixture);
    }
}
END_TEST

START_TEST(each_form_survives_compression_and_then_spilling) {
    for (size_t i = 0; i < UNIT_COUNT(forms); i++) {
        struct cold_fixture fixture;
        fixture_open(&fixture);
        compression_attach(fixture.store);
        fixture.store->compression->is_drilled = true;
        repeat(&fixture, forms[i].commands[0]);
        repeat(&fixture, forms[i].commands[1]);
        const uint64_t before = look(&fixture, &forms[i]);
        const size_t bytes = cold_codec_bytes(call_harness_entry(&fixture.harness, "k"));
        ck_assert_int_eq(fixture_compress(&fixture, "k"), bytes <= COMPRESSION_VALUE_BYTES_MAX);
        const struct place place = fixture_place(&fixture, span_of_string("k"));
        for (int pass = 0; pass < 2 && bytes <= COMPRESSION_VALUE_BYTES_MAX; pass++) {
            ck_assert_msg(look(&fixture, &forms[i]) == before, "form %zu has changed", i);
            compression_visit_end(fixture.store, true);
            ck_assert_msg(fixture_is_cold(&fixture, "k"), "form %zu has not returned", i);
            ck_assert_uint_eq(fixture.store->compression->statistics.compressions, 1);
            compression_tighten(&place);
        }
        ck_assert(fixture_spill(&fixture, "k"));
        ck_assert_uint_eq(compression_totals(fixture.store).keys, 0);
        ck_assert_msg(look(&fixture, &forms[i]) == before, "form %zu has changed on disk", i);
        fixture_close(&fixture);
    }
}
END_TEST

START_TEST(values_outside_the_limits_stay_in_memory) {
    static const struct repeated staying[] = {
        {"APPEND k x", COLD_VALUE_BYTES_MIN - 1},
        {"SET k 1234567890123456789", 1},
        {"HSET k f# v", COLD_ELEMENTS_MAX + 1},
        {"RPUSH k " WORDS WORDS, COLD_COLLECTION_BYTES_MAX / 100},
        {"HSETEX k EX 100 FIELDS 1 f# " WORDS, 10},
        {"XADD k * f " WORDS, 10},
        {"BF.ADD k #", 100},
    };
    struct cold_fixture fixture;
    fixture_open(&fixture);
    compression_attach(fixture.store);
    for (size_t i = 0; i < UNIT_COUNT(staying); i++) {
        repeat(&fixture, staying[i]);
        ck_assert_msg(!fixture_spill(&fixture, "k"), "%s went to disk", staying[i].line);
        ck_assert_msg(!fixture_compress(&fixture, "k"), "%s was compressed", staying[i].line);
        fixture_run(&fixture, "DEL k");
    }
    repeat(&fixture, (struct repeated){"APPEND k x", COLD_VALUE_BYTES_MIN});
    ck_assert(fixture_spill(&fixture, "k"));
    fixture_close(&fixture);
}
END_TEST

START_TEST(a_watcher_can_keep_a_value_in_memory) {
    struct cold_fixture fixture;
    fixture_open(&fixture);
    fixture_run(&fixture, "SET k " WORDS WORDS);
    watch_add(&fixture.store->watches, &fixture.store->heap, 0, span_of_string("k"));
    watch_keep_warm(&fixture.store->watches, 0, span_of_string("k"));
    ck_assert(!fixture_spill(&fixture, "k"));
    compression_attach(fixture.store);
    ck_assert(!fixture_compress(&fixture, "k"));
    watch_drop(&fixture.store->watches, &fixture.store->heap, 0, span_of_string("k"));
    ck_assert(fixture_spill(&fixture, "k"));
    fixture_close(&fixture);
}
END_TEST

START_TEST(a_value_that_changed_but_kept_its_length_does_not_return) {
    struct cold_fixture fixture;
    fixture_open(&fixture);
    fixture_run(&fixture, "SET k " WORDS WORDS);
    ck_assert(fixture_spill(&fixture, "k"));
    fixture_run(&fixture, "SETRANGE k 70 X");
    cold_visits_end(fixture.store, COLD_MEMORY_IS_EXCEEDED, 0);
    ck_assert_str_eq(fixture_run(&fixture, "GETRANGE k 70 70"), "$1\r\nX\r\n");
    ck_assert_uint_eq(cold_figure(&fixture.space->figures.returns), 0);
    fixture_close(&fixture);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        each_form_keeps_its_encoding_and_order_and_returns_to_its_record,
        each_form_survives_compression_and_then_spilling,
        values_outside_the_limits_stay_in_memory,
        a_watcher_can_keep_a_value_in_memory,
        a_value_that_changed_but_kept_its_length_does_not_return,
    };
    return unit_run(unit_suite("cold codec", tests, UNIT_COUNT(tests)));
}
