/* When a consumer of a group asked and got something, also for those who know only the effects:
 * replicas, and a start from the log. redis-compat/scripts/streams_groups.txt has the replies. */
#include "core/commands/stream/stream.h"

#include "base/units.h"
#include "core/store/value.h"
#include "tests/unit/core/commands/call_harness.h"
#include "tests/unit/unit.h"

static const struct command *const families[] = {stream_commands,       stream_read_commands,
                                                 stream_group_commands, stream_claim_commands,
                                                 stream_info_commands,  NULL};

#define MINUTE_MS (60 * (int64_t)MS_PER_SECOND)

/* Of group g of the stream s; NULL: there is none. */
static const struct stream_consumer *consumer_of(const struct keyspace *keyspace,
                                                 const char *name) {
    struct span key = span_of_string("s");
    uint16_t slot = slot_of_key(key);
    const struct store *store = keyspace_store(keyspace, slot);
    const struct table_cell *cell = store_find(store, 0, slot, store_hash(store, key), key);
    ck_assert_ptr_nonnull(cell);
    const struct stream_value *stream = stream_of(table_cell_element(*cell));
    return group_find(stream_find_group(stream, span_of_string("g")), span_of_string(name));
}

static void open(struct call_harness *harness) {
    call_harness_open(harness, families, 1);
    call_harness_line(harness, "XGROUP CREATE s g 0 MKSTREAM");
}

START_TEST(consumer_that_finds_nothing_is_in_the_log_once_a_minute) {
    static const char *const polls[] = {
        "XREADGROUP GROUP g c STREAMS s >",
        "XREADGROUP GROUP g c NOACK STREAMS s >",
        "XCLAIM s g c 0 1-1",
        "XAUTOCLAIM s g c 0 0",
    };
    const int minutes = 5;
    struct call_harness harness;
    for (size_t i = 0; i < UNIT_COUNT(polls); i++) {
        open(&harness);
        size_t effects = 0;
        for (int64_t end_ms = harness.now_ms + minutes * MINUTE_MS; harness.now_ms < end_ms;
             harness.now_ms += MS_PER_SECOND) {
            call_harness_line(&harness, polls[i]);
            effects += harness.effects_count;
            ck_assert_ptr_nonnull(consumer_of(harness.keyspace, "c"));
            ck_assert_int_eq(consumer_of(harness.keyspace, "c")->seen_ms, harness.now_ms);
            ck_assert_int_gt(consumer_of(harness.twin, "c")->seen_ms, harness.now_ms - MINUTE_MS);
        }
        /* The first one makes the consumer. */
        ck_assert_uint_eq(effects, 1 + (unsigned)minutes);
        call_harness_close(&harness);
    }
}
END_TEST

START_TEST(consumer_is_active_when_it_gets_entries_that_it_had_not) {
    static const struct {
        const char *line;
        const char *events;
        bool is_active;
    } calls[] = {
        {"XREADGROUP GROUP g c STREAMS s >", "xgroup-createconsumer s\n", false},
        {"XADD s 1-1 a b", "xadd s\n", false},
        {"XREADGROUP GROUP g c STREAMS s >", "", true},
        {"XREADGROUP GROUP g c STREAMS s 0", "", false},
        {"XADD s 2-1 a b", "xadd s\n", false},
        {"XREADGROUP GROUP g c NOACK STREAMS s >", "", false},
        {"XCLAIM s g c 0 1-1", "", true},
        {"XCLAIM s g c 0 1-1 IDLE 5000000", "", true},
        {"XCLAIM s g c 999999999 1-1", "", false},
        {"XAUTOCLAIM s g c 0 0 JUSTID", "", true},
        {"XAUTOCLAIM s g c 999999999 0", "", false},
        {"XREADGROUP GROUP g c CLAIM 0 STREAMS s >", "", true},
    };
    struct call_harness harness;
    int64_t active_ms = -1;
    open(&harness);
    for (size_t i = 0; i < UNIT_COUNT(calls); i++) {
        harness.now_ms += MINUTE_MS;
        const char *line = calls[i].line;
        call_harness_line(&harness, line);
        active_ms = calls[i].is_active ? harness.now_ms : active_ms;
        ck_assert_msg(strcmp(harness.events.bytes, calls[i].events) == 0, "%s tells %s", line,
                      harness.events.bytes);
        const struct stream_consumer *consumer = consumer_of(harness.keyspace, "c");
        const struct stream_consumer *copy = consumer_of(harness.twin, "c");
        ck_assert_msg(consumer->active_ms == active_ms && copy->active_ms == active_ms, "%s", line);
        ck_assert_msg(consumer->seen_ms == copy->seen_ms, "%s", line);
        ck_assert_msg((consumer->seen_ms == harness.now_ms) == (strncmp(line, "XADD", 4) != 0),
                      "%s", line);
    }
    call_harness_close(&harness);
}
END_TEST

START_TEST(command_that_fails_makes_no_consumer) {
    static const char *const lines[] = {
        "XREADGROUP GROUP g c STREAMS s missing > >",
        "XREADGROUP GROUP g c STREAMS s $",
        "XCLAIM s g c 0 1-1 FOO",
        "XAUTOCLAIM s g c 0 0 COUNT 0",
    };
    struct call_harness harness;
    open(&harness);
    for (size_t i = 0; i < UNIT_COUNT(lines); i++) {
        ck_assert_int_eq(call_harness_line(&harness, lines[i])[0], '-');
        ck_assert_ptr_null(consumer_of(harness.keyspace, "c"));
    }
    call_harness_close(&harness);
}
END_TEST

START_TEST(last_id_below_a_deleted_one_is_taken_from_a_redis_server_alone) {
    struct call_harness harness;
    open(&harness);
    call_harness_line(&harness, "XADD s 5-1 a b");
    call_harness_line(&harness, "XTRIM s MAXLEN 0");
    call_harness_line(&harness, "XSETID s 5-1 MAXDELETEDID 5-1");
    ck_assert_str_eq(call_harness_line(&harness, "XSETID s 4-1"),
                     "-ERR The ID specified in XSETID is smaller than current "
                     "max_deleted_entry_id\r\n");
    harness.is_of_primary = true;
    ck_assert_str_eq(call_harness_line(&harness, "XSETID s 4-1"), "+OK\r\n");
    ck_assert_str_eq(call_harness_line(&harness, "XADD s 4-2 a b"), "$3\r\n4-2\r\n");
    call_harness_close(&harness);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        consumer_that_finds_nothing_is_in_the_log_once_a_minute,
        consumer_is_active_when_it_gets_entries_that_it_had_not,
        command_that_fails_makes_no_consumer,
        last_id_below_a_deleted_one_is_taken_from_a_redis_server_alone,
    };
    return unit_run(unit_suite("stream", tests, UNIT_COUNT(tests)));
}
