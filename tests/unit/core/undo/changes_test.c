#include "core/undo/changes.h"

#include "base/io/memory_disk.h"
#include "core/oplog/oplog.h"
#include "tests/unit/unit.h"

#define MINUTE_MS INT64_C(60000)
#define SEGMENT_BYTES ((uint64_t)32 * 1024)

struct fixture {
    struct disk disk;
    struct oplog *oplog;
    struct oplog_batch frame;
    bool is_joined; /* the next effect */
    struct changes changes;
    struct buffer report;
};

static void ignore_progress(void *context) {
    (void)context;
}

static void fixture_open(struct fixture *fixture) {
    const struct history none = {0};
    int error = 0;
    *fixture = (struct fixture){.oplog = NULL};
    memory_disk_open(&fixture->disk);
    fixture->oplog = oplog_open(&(struct oplog_plan){.disk = &fixture->disk,
                                                     .history = history_fork(&none),
                                                     .segment_bytes = SEGMENT_BYTES,
                                                     .progress = ignore_progress,
                                                     .is_stepwise = true},
                                &error);
    ck_assert_ptr_nonnull(fixture->oplog);
}

static void fixture_close(struct fixture *fixture) {
    changes_free(&fixture->changes);
    buffer_free(&fixture->report);
    oplog_batch_free(&fixture->frame);
    ck_assert_int_eq(oplog_close(fixture->oplog), 0);
    memory_disk_close(&fixture->disk);
}

/* No key: the effect is of node scope. */
static void add(struct fixture *fixture, const char *key, struct effect effect) {
    effect_write(&fixture->frame.bytes,
                 &(struct effect_record){.effect = effect,
                                         .key = span_of_string(key),
                                         .slot = key[0] == '\0' ? EFFECT_NODE_SLOT : 0,
                                         .is_joined = fixture->is_joined});
    fixture->is_joined = true;
}

static void put(struct fixture *fixture, const char *key) {
    add(fixture, key, (struct effect){.kind = EFFECT_VALUE_PUT});
}

static void drop(struct fixture *fixture, const char *key, enum event event) {
    add(fixture, key, (struct effect){.kind = EFFECT_KEY_DELETE, .event = event});
}

static void note(struct fixture *fixture, const char *command, uint64_t keys) {
    struct buffer room = BUFFER_EMPTY;
    const struct note_change change = {
        .command = span_of_string(command), .user = span_of_string("alice"), .keys = keys};
    add(fixture, "", note_effect(&(struct note){.kind = NOTE_CHANGE, .change = change}, &room));
    buffer_free(&room);
    fixture->is_joined = false;
}

static uint64_t end_frame(struct fixture *fixture, int64_t time_ms) {
    const uint64_t end = oplog_append(fixture->oplog, &fixture->frame, time_ms);
    ck_assert_int_eq(oplog_sync_wait(fixture->oplog), 0);
    fixture->is_joined = false;
    return end;
}

static bool read_since(struct fixture *fixture, int64_t since_ms, struct past_pace pace) {
    const struct past_files files = {.log = &fixture->disk,
                                     .log_end = oplog_end_position(fixture->oplog)};
    changes_free(&fixture->changes);
    return changes_read(&files, &(struct changes_wish){.since_ms = since_ms}, &pace,
                        &fixture->changes, &fixture->report);
}

static void expect_minute(const struct fixture *fixture, size_t i, struct changes_minute wanted) {
    ck_assert_uint_gt(fixture->changes.minutes_count, i);
    ck_assert_mem_eq(&fixture->changes.minutes[i], &wanted, sizeof(wanted));
}

START_TEST(key_counts_once_per_group_and_by_its_last_effect) {
    struct fixture fixture;
    fixture_open(&fixture);
    put(&fixture, "a");
    put(&fixture, "b");
    put(&fixture, "a");
    put(&fixture, "c");
    drop(&fixture, "b", EVENT_DEL_ID);
    fixture.is_joined = false;
    drop(&fixture, "a", EVENT_EXPIRED_ID);
    put(&fixture, "a");
    drop(&fixture, "h", EVENT_HEXPIRED_ID);
    add(&fixture, "i", (struct effect){.kind = EFFECT_HASH_DELETE, .event = EVENT_HEXPIRED_ID});
    drop(&fixture, "e", EVENT_EVICTED_ID);
    add(&fixture, "m", (struct effect){.kind = EFFECT_KEY_MOVE, .field = span_of_string("n")});
    end_frame(&fixture, MINUTE_MS + 1);
    ck_assert(read_since(&fixture, 0, (struct past_pace){0}));
    expect_minute(&fixture, 0, (struct changes_minute){MINUTE_MS, 4, 2, 2, 1});
    fixture_close(&fixture);
}
END_TEST

START_TEST(note_names_the_start_of_its_group_and_only_a_flush_adds_its_keys) {
    struct fixture fixture;
    fixture_open(&fixture);
    note(&fixture, "OLD", 1);
    const uint64_t frame = end_frame(&fixture, 4);
    put(&fixture, "a");
    note(&fixture, "MSET", 2000);
    const uint64_t group = frame + OPLOG_FRAME_HEADER_BYTES + fixture.frame.bytes.length;
    put(&fixture, "a");
    add(&fixture, "", (struct effect){.kind = EFFECT_DATABASE_FLUSH});
    note(&fixture, "FLUSHALL", 70);
    end_frame(&fixture, 5);
    ck_assert(read_since(&fixture, 5, (struct past_pace){0}));
    const struct changes_note *notes = fixture.changes.notes;
    ck_assert_uint_eq(fixture.changes.notes_count, 2);
    ck_assert_uint_eq(notes[0].position, frame);
    ck_assert_uint_eq(notes[1].position, group);
    ck_assert_int_eq(notes[1].time_ms, 5);
    ck_assert(span_is(notes[1].change.command, "flushall"));
    ck_assert(span_is(notes[1].change.user, "alice"));
    expect_minute(&fixture, 0, (struct changes_minute){.written = 2, .removed = 70});
    fixture_close(&fixture);
}
END_TEST

START_TEST(minutes_stay_in_order_when_the_clock_goes_back) {
    static const int64_t minutes[] = {5, 7, 3, 5, 6};
    struct fixture fixture;
    fixture_open(&fixture);
    for (size_t i = 0; i < UNIT_COUNT(minutes); i++) {
        put(&fixture, "a");
        end_frame(&fixture, minutes[i] * MINUTE_MS);
    }
    ck_assert(read_since(&fixture, 0, (struct past_pace){0}));
    ck_assert_uint_eq(fixture.changes.minutes_count, 4);
    expect_minute(&fixture, 0, (struct changes_minute){.begin_ms = 3 * MINUTE_MS, .written = 1});
    expect_minute(&fixture, 1, (struct changes_minute){.begin_ms = 5 * MINUTE_MS, .written = 2});
    expect_minute(&fixture, 3, (struct changes_minute){.begin_ms = 7 * MINUTE_MS, .written = 1});
    fixture_close(&fixture);
}
END_TEST

/* Each frame has a key and a note, and a minute of its own. */
static void fill(struct fixture *fixture, int64_t count) {
    for (int64_t i = 1; i <= count; i++) {
        put(fixture, "a");
        note(fixture, "MSET", (uint64_t)i);
        end_frame(fixture, i * MINUTE_MS);
    }
}

START_TEST(newest_notes_and_minutes_are_kept) {
    const int64_t count = 2 * CHANGES_MINUTES_MAX + 5;
    struct fixture fixture;
    fixture_open(&fixture);
    fill(&fixture, count);
    ck_assert(read_since(&fixture, 0, (struct past_pace){0}));
    ck_assert_uint_eq(fixture.changes.notes_count, CHANGES_NOTES_MAX);
    ck_assert_uint_eq(fixture.changes.notes_dropped, (uint64_t)count - CHANGES_NOTES_MAX);
    ck_assert_uint_eq(fixture.changes.notes[0].change.keys,
                      (uint64_t)count - CHANGES_NOTES_MAX + 1);
    ck_assert_uint_eq(fixture.changes.minutes_count, CHANGES_MINUTES_MAX);
    ck_assert_int_eq(fixture.changes.minutes[CHANGES_MINUTES_MAX - 1].begin_ms, count * MINUTE_MS);
    fixture_close(&fixture);
}
END_TEST

static void expect_flush_among(const char *small_command) {
    struct fixture fixture;
    fixture_open(&fixture);
    add(&fixture, "", (struct effect){.kind = EFFECT_DATABASE_FLUSH});
    note(&fixture, small_command, 1);
    fixture.is_joined = true;
    note(&fixture, "FLUSHALL", 70);
    for (int i = 0; i < CHANGES_NOTES_MAX; i++) {
        note(&fixture, small_command, 1);
    }
    end_frame(&fixture, 1);
    ck_assert(read_since(&fixture, 0, (struct past_pace){0}));
    ck_assert_uint_eq(fixture.changes.notes_dropped, 2);
    ck_assert(span_is(fixture.changes.notes[0].change.command, "flushall"));
    expect_minute(&fixture, 0, (struct changes_minute){.removed = 70});
    fixture_close(&fixture);
}

START_TEST(notes_of_small_changes_neither_hide_a_flush_nor_count_for_it) {
    expect_flush_among("DEL");
    expect_flush_among("JSON.DEL");
}
END_TEST

static bool trim(void *oplog) {
    oplog_trim(oplog, oplog_end_position(oplog) - 1);
    return true;
}

static bool give_up(void *context) {
    (void)context;
    return false;
}

START_TEST(reading_ends_when_it_is_given_up_and_goes_on_behind_a_trim) {
    struct fixture fixture;
    fixture_open(&fixture);
    fill(&fixture, 2000);
    ck_assert(!read_since(&fixture, 0, (struct past_pace){.goes_on = give_up}));
    ck_assert_uint_gt(fixture.report.length, 0);
    buffer_clear(&fixture.report);
    ck_assert(read_since(&fixture, 0, (struct past_pace){trim, fixture.oplog}));
    ck_assert_uint_eq(fixture.report.length, 0);
    ck_assert_uint_lt(fixture.changes.notes_count, 2000);
    ck_assert_uint_eq(fixture.changes.notes[fixture.changes.notes_count - 1].change.keys, 2000);
    fixture_close(&fixture);
}
END_TEST

START_TEST(frame_without_effects_is_an_error) {
    struct fixture fixture;
    fixture_open(&fixture);
    note(&fixture, "MSET", 1);
    buffer_append_string(&fixture.frame.bytes, "nonsense");
    end_frame(&fixture, 1);
    ck_assert(!read_since(&fixture, 0, (struct past_pace){0}));
    ck_assert(span_is(buffer_span(&fixture.report), "corrupt record batch at WAL offset 0"));
    fixture_close(&fixture);
}
END_TEST

int main(void) {
    const TTest *const tests[] = {
        key_counts_once_per_group_and_by_its_last_effect,
        note_names_the_start_of_its_group_and_only_a_flush_adds_its_keys,
        minutes_stay_in_order_when_the_clock_goes_back,
        newest_notes_and_minutes_are_kept,
        notes_of_small_changes_neither_hide_a_flush_nor_count_for_it,
        reading_ends_when_it_is_given_up_and_goes_on_behind_a_trim,
        frame_without_effects_is_an_error,
    };
    return unit_run(unit_suite("changes", tests, UNIT_COUNT(tests)));
}
