#include "node/moves/batch_log.h"

#include "base/io/memory_disk.h"
#include "base/memory.h"
#include "core/commands/effect_codec.h"
#include "core/oplog/oplog.h"
#include "tests/unit/unit.h"

struct fixture {
    struct disk disk;
    struct oplog *oplog;
    struct oplog_batch frame;
    struct slot_set batch;
    struct batch_log log;
    struct buffer keys; /* of the entries that the last read has kept, then a zero */
};

static void ignore_progress(void *context) {
    (void)context;
}

static struct fixture *open_fixture(void) {
    struct fixture *fixture = memory_alloc_zeroed(sizeof(*fixture));
    int error = 0;
    memory_disk_open(&fixture->disk);
    const struct history none = {0};
    fixture->oplog = oplog_open(&(struct oplog_plan){.disk = &fixture->disk,
                                                     .history = history_fork(&none),
                                                     .progress = ignore_progress,
                                                     .is_stepwise = true},
                                &error);
    ck_assert_ptr_nonnull(fixture->oplog);
    slot_set_add(&fixture->batch, 1);
    slot_set_add(&fixture->batch, 2);
    struct database_set sharded;
    database_set_fill(&sharded, 2);
    batch_log_init(&fixture->log, &fixture->disk, &fixture->batch, &sharded);
    return fixture;
}

static void close_fixture(struct fixture *fixture) {
    batch_log_destroy(&fixture->log);
    oplog_batch_free(&fixture->frame);
    ck_assert_int_eq(oplog_close(fixture->oplog), 0);
    memory_disk_close(&fixture->disk);
    buffer_free(&fixture->keys);
    memory_free(fixture);
}

static void add(struct fixture *fixture, enum effect_kind kind, uint16_t slot, const char *key) {
    effect_write(&fixture->frame.bytes, &(struct effect_record){.effect = {.kind = kind},
                                                                .key = span_of_string(key),
                                                                .slot = slot});
}

/* Returns the position behind the frame. */
static uint64_t end_frame(struct fixture *fixture) {
    const uint64_t end = oplog_append(fixture->oplog, &fixture->frame, 1);
    ck_assert_int_eq(oplog_sync_wait(fixture->oplog), 0);
    return end;
}

static enum batch_log_status read_keys(struct fixture *fixture, uint64_t end) {
    struct buffer entries = BUFFER_EMPTY;
    struct effect_record record;
    const enum batch_log_status status = batch_log_read(&fixture->log, end, &entries);
    buffer_clear(&fixture->keys);
    for (struct span rest = buffer_span(&entries);
         effect_read(&rest, &record) == EFFECT_READ_DONE;) {
        buffer_append_span(&fixture->keys, record.key);
    }
    buffer_append_byte(&fixture->keys, '\0');
    buffer_free(&entries);
    return status;
}

START_TEST(only_changes_of_the_batch_behind_each_image_are_kept) {
    struct fixture *fixture = open_fixture();
    add(fixture, EFFECT_DATABASE_FLUSH, EFFECT_NODE_SLOT, "");
    add(fixture, EFFECT_KEY_DELETE, 1, "a");
    batch_log_add_image(&fixture->log, 1, end_frame(fixture));
    add(fixture, EFFECT_KEY_DELETE, 1, "b");
    add(fixture, EFFECT_KEY_DELETE, 2, "c");
    const uint64_t middle = end_frame(fixture);
    batch_log_add_image(&fixture->log, 2, middle);
    add(fixture, EFFECT_KEY_DELETE, 2, "d");
    add(fixture, EFFECT_KEY_DELETE, 3, "e");
    add(fixture, EFFECT_MESSAGE, EFFECT_NODE_SLOT, "");
    add(fixture, EFFECT_LIBRARY_DELETE, EFFECT_NODE_SLOT, "");
    add(fixture, EFFECT_INDEX_CHANGE, EFFECT_NODE_SLOT, "");
    add(fixture, EFFECT_KEY_DELETE, 1, "f");
    const uint64_t end = end_frame(fixture);
    ck_assert_int_eq(read_keys(fixture, middle), BATCH_LOG_AT_END);
    ck_assert_str_eq(fixture->keys.bytes, "b");
    ck_assert_int_eq(read_keys(fixture, end), BATCH_LOG_AT_END);
    ck_assert_str_eq(fixture->keys.bytes, "df");
    add(fixture, EFFECT_DATABASE_FLUSH, EFFECT_NODE_SLOT, "");
    ck_assert_int_eq(read_keys(fixture, end_frame(fixture)), BATCH_LOG_FLUSHED);
    close_fixture(fixture);
}
END_TEST

/* Adds a flush or a swap, and returns how a read up to there ends. */
static enum batch_log_status read_behind(struct fixture *fixture, enum effect_kind kind,
                                         int64_t number) {
    effect_write(&fixture->frame.bytes,
                 &(struct effect_record){.effect = {.kind = kind, .number = number},
                                         .slot = EFFECT_NODE_SLOT});
    return read_keys(fixture, end_frame(fixture));
}

/* The fixture spreads the databases 0 and 1. */
START_TEST(changes_of_whole_databases_are_left_out) {
    struct fixture *fixture = open_fixture();
    batch_log_add_image(&fixture->log, 1, 0);
    for (uint32_t database = 0; database < 3; database++) {
        effect_write(&fixture->frame.bytes,
                     &(struct effect_record){.effect = {.kind = EFFECT_KEY_DELETE},
                                             .key = span_of(&"abc"[database], 1),
                                             .database = database,
                                             .slot = 1});
    }
    ck_assert_int_eq(read_behind(fixture, EFFECT_DATABASE_FLUSH, 2), BATCH_LOG_AT_END);
    ck_assert_str_eq(fixture->keys.bytes, "ab");
    ck_assert_int_eq(read_behind(fixture, EFFECT_DATABASE_SWAP, INT64_C(2) << 32 | 3),
                     BATCH_LOG_AT_END);
    ck_assert_int_eq(read_behind(fixture, EFFECT_DATABASE_SWAP, INT64_C(2) << 32 | 1),
                     BATCH_LOG_FLUSHED);
    ck_assert_int_eq(read_behind(fixture, EFFECT_DATABASE_FLUSH, 1), BATCH_LOG_FLUSHED);
    close_fixture(fixture);
}
END_TEST

START_TEST(the_anchor_takes_the_changes_of_whole_databases_in_all_slots) {
    struct fixture *fixture = open_fixture();
    slot_set_add(&fixture->batch, SLOT_ANCHOR);
    batch_log_add_image(&fixture->log, 7, 0);
    for (uint32_t database = 0; database < 4; database++) {
        effect_write(&fixture->frame.bytes,
                     &(struct effect_record){.effect = {.kind = EFFECT_KEY_DELETE},
                                             .key = span_of(&"abcd"[database], 1),
                                             .database = database,
                                             .slot = 7});
    }
    ck_assert_int_eq(read_behind(fixture, EFFECT_DATABASE_FLUSH, 2), BATCH_LOG_FLUSHED);
    ck_assert_str_eq(fixture->keys.bytes, "cd");
    close_fixture(fixture);
}
END_TEST

START_TEST(large_frame_is_read_in_bounded_pieces) {
    const size_t count = BATCH_LOG_SEEN_BYTES / 4;
    struct fixture *fixture = open_fixture();
    batch_log_add_image(&fixture->log, 1, 0);
    for (size_t i = 0; i < count; i++) {
        add(fixture, EFFECT_KEY_DELETE, 2, "x");
    }
    for (size_t i = 0; i < count / 4; i++) {
        add(fixture, EFFECT_KEY_DELETE, 1, "k");
    }
    const uint64_t end = end_frame(fixture);
    ck_assert_int_eq(read_keys(fixture, end), BATCH_LOG_HAS_MORE);
    ck_assert_str_eq(fixture->keys.bytes, "");
    size_t kept = 0;
    for (enum batch_log_status status = BATCH_LOG_HAS_MORE; status == BATCH_LOG_HAS_MORE;) {
        ck_assert_uint_eq(fixture->log.position, 0);
        status = read_keys(fixture, end);
        ck_assert_uint_lt(fixture->keys.length, BATCH_LOG_KEPT_BYTES / 4);
        kept += fixture->keys.length - 1;
    }
    ck_assert_uint_eq(kept, count / 4);
    ck_assert_uint_eq(fixture->log.position, end);
    close_fixture(fixture);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        only_changes_of_the_batch_behind_each_image_are_kept,
        changes_of_whole_databases_are_left_out,
        the_anchor_takes_the_changes_of_whole_databases_in_all_slots,
        large_frame_is_read_in_bounded_pieces,
    };
    return unit_run(unit_suite("batch_log", tests, UNIT_COUNT(tests)));
}
