/* Direct segments and their tail: the cases that tests/simulation/oplog_simulation meets seldom or
 * never, and the real disk with the log's threads. */
#include "core/oplog/tail.h"

#include "core/oplog/settling.h"
#include "tests/simulation/disk.h"
#include "tests/unit/core/oplog/place.h"

#include <errno.h>
#include <sys/uio.h>

#define FRAME_BYTES ((size_t)100)
#define RING_BYTES ((uint64_t)2048)
#define SMALL_SEGMENT_BYTES ((uint64_t)1024 * 1024)

/* A log with direct segments on a simulated disk. */
struct fixture {
    struct simulated_disk *simulated;
    struct disk disk;
    struct oplog *oplog;
    size_t syncs; /* count_sync() */
};

/* Opens a new log; plan has only what differs from test to test. */
static struct oplog *log_open(const struct disk *disk, struct oplog_plan plan) {
    plan.disk = disk;
    plan.history = history_fork(&plan.parent);
    plan.progress = place_no_progress;
    int error = 0;
    struct oplog *oplog = oplog_open(&plan, &error);
    ck_assert_int_eq(error, 0);
    return oplog;
}

/* A fixture with this mode and this size of segments. */
static void fixture_open(struct fixture *fixture, enum oplog_direct direct, uint64_t bytes) {
    *fixture = (struct fixture){.simulated = simulated_disk_new(1)};
    fixture->disk = simulated_disk_interface(fixture->simulated);
    fixture->oplog = log_open(
        &fixture->disk,
        (struct oplog_plan){.direct = direct, .segment_bytes = bytes, .is_stepwise = true});
}

/* Counts a sync of a file in the fixture. */
static void count_sync(void *fixture) {
    ((struct fixture *)fixture)->syncs++;
}

/* Ends the fixture's process. */
static void fixture_kill(const struct fixture *fixture) {
    simulated_disk_stop(fixture->simulated);
    oplog_close(fixture->oplog);
    simulated_disk_start(fixture->simulated);
}

/* Appends a frame of this size, whose content follows from its position. */
static void append(struct oplog *oplog, size_t frame_bytes) {
    struct oplog_batch batch = OPLOG_BATCH_EMPTY;
    size_t length = frame_bytes - OPLOG_FRAME_HEADER_BYTES;
    memset(buffer_reserve(&batch.bytes, length), (int)(oplog_end_position(oplog) % 127), length);
    buffer_commit(&batch.bytes, length);
    oplog_append(oplog, &batch, 1);
    oplog_batch_free(&batch);
}

/* Checks a frame of append(). */
static bool frame_check(void *context, const struct oplog_frame *frame) {
    (void)context;
    ck_assert(frame->content.bytes[frame->content.length - 1] == (char)(frame->position % 127));
    return true;
}

/* Lets the writer do all that it can without a sync. */
static void write_all(struct oplog *oplog) {
    while (oplog_step_write(oplog)) {
    }
}

/* Writes and syncs until nothing is left to do. */
static void rest(struct oplog *oplog) {
    while (oplog_step_write(oplog) || oplog_step_sync(oplog)) {
    }
}

/* The log's figures now. */
static struct oplog_figures figures_of(struct oplog *oplog) {
    struct oplog_figures figures;
    oplog_figures_read(oplog, &figures);
    return figures;
}

/* Recovers the log with this result, and answers its end. */
static uint64_t recover(const struct disk *disk, enum oplog_status wanted) {
    struct oplog_recovery recovery;
    struct oplog_recovery_plan plan = {.disk = disk, .apply = frame_check};
    ck_assert_int_eq(oplog_recover(&plan, &recovery), wanted);
    uint64_t end = recovery.end;
    oplog_recovery_free(&recovery);
    return end;
}

START_TEST(frames_wait_while_the_ring_is_full_and_a_sync_lets_them_go_on) {
    struct fixture fixture;
    fixture_open(&fixture, OPLOG_DIRECT_YES, 2 * RING_BYTES);
    for (int i = 0; i < 30; i++) {
        append(fixture.oplog, FRAME_BYTES);
    }
    write_all(fixture.oplog);
    ck_assert_uint_lt(oplog_written_position(fixture.oplog), RING_BYTES);
    rest(fixture.oplog);
    ck_assert_uint_eq(oplog_synced_position(fixture.oplog), 30 * FRAME_BYTES);
    ck_assert_uint_eq(figures_of(fixture.oplog).segments, 1);
    ck_assert_int_eq(oplog_close(fixture.oplog), 0);
    simulated_disk_free(fixture.simulated);
}
END_TEST

/* The disk behind spy_write() and spy_read(), and what they have seen. */
static struct {
    struct disk disk;
    size_t first_write_bytes;
    size_t read_bytes;
} spy;

/* Writes, and records the size of the first write. */
static int spy_write(struct disk_file *file, const struct iovec *parts, size_t count,
                     uint64_t offset) {
    const bool is_first = spy.first_write_bytes == 0;
    for (size_t i = 0; is_first && i < count; i++) {
        spy.first_write_bytes += parts[i].iov_len;
    }
    return spy.disk.write(file, parts, count, offset);
}

/* Reads, and counts the requested bytes. */
static int64_t spy_read(struct disk_file *file, void *bytes, size_t length, uint64_t offset) {
    spy.read_bytes += length;
    return spy.disk.read(file, bytes, length, offset);
}

START_TEST(a_sync_splits_its_writes_only_while_the_disk_is_shared_and_no_reply_waits) {
    struct fixture fixture;
    fixture_open(&fixture, OPLOG_DIRECT_YES, 8 * OPLOG_SHARED_WRITE_BYTES);
    spy.disk = fixture.disk;
    fixture.disk.write = spy_write;
    for (int round = 0; round < 3; round++) {
        oplog_share_disk(fixture.oplog, round != 0);
        oplog_set_sync(fixture.oplog, round == 2 ? OPLOG_SYNC_ALWAYS : OPLOG_SYNC_EVERYSEC);
        for (int i = 0; i < 4; i++) {
            append(fixture.oplog, OPLOG_SHARED_WRITE_BYTES / 2 + 1);
        }
        write_all(fixture.oplog);
        spy.first_write_bytes = 0;
        ck_assert(oplog_step_sync(fixture.oplog));
        ck_assert_int_eq(spy.first_write_bytes <= OPLOG_SHARED_WRITE_BYTES, round == 1);
    }
    const uint64_t end = oplog_end_position(fixture.oplog);
    ck_assert_int_eq(oplog_close(fixture.oplog), 0);
    ck_assert(!disk_has(&fixture.disk, TAIL_NAME));
    ck_assert_uint_eq(recover(&fixture.disk, OPLOG_DONE), end);
    simulated_disk_free(fixture.simulated);
}
END_TEST

START_TEST(a_reader_does_not_read_large_frames_twice) {
    struct fixture fixture;
    fixture_open(&fixture, OPLOG_DIRECT_NO, 8 * OPLOG_READ_BYTES);
    for (int i = 0; i < 6; i++) {
        append(fixture.oplog, OPLOG_READ_BYTES + FRAME_BYTES);
    }
    const uint64_t end = oplog_end_position(fixture.oplog);
    ck_assert_int_eq(oplog_close(fixture.oplog), 0);
    spy.disk = fixture.disk;
    fixture.disk.read = spy_read;
    struct buffer report = BUFFER_EMPTY;
    struct oplog_reader *reader = NULL;
    oplog_reader_open(
        &(struct oplog_reader_plan){.disk = &fixture.disk, .to = end, .report = &report}, &reader);
    for (struct oplog_frame frame; oplog_reader_position(reader) < end;) {
        ck_assert_int_eq(oplog_reader_next(reader, &frame), OPLOG_READ_FRAME);
    }
    ck_assert_uint_lt(spy.read_bytes, end + end / 8);
    oplog_reader_close(reader);
    simulated_disk_free(fixture.simulated);
}
END_TEST

/* The log's threads sync only when they are asked to, and a small ring fills before 4 MiB do. */
START_TEST(a_real_log_is_read_beside_its_threads_while_the_ring_goes_round) {
    struct log_place place;
    place_open(&place);
    struct oplog *oplog =
        log_open(&place.disk, (struct oplog_plan){.direct = OPLOG_DIRECT_YES,
                                                  .segment_bytes = SMALL_SEGMENT_BYTES / 4});
    if (!figures_of(oplog).is_direct) {
        unit_skip("the file system has no direct segments");
    }
    struct buffer report = BUFFER_EMPTY;
    struct oplog_reader *reader = NULL;
    oplog_reader_open(
        &(struct oplog_reader_plan){.disk = &place.disk, .report = &report, .is_live = true},
        &reader);
    for (size_t round = 0; round < 12; round++) {
        for (size_t i = 0; i < 10 + round * round * 2; i++) {
            append(oplog, FRAME_BYTES + i * 37 % 3000);
        }
        while (oplog_reader_position(reader) < oplog_end_position(oplog)) {
            struct oplog_frame frame;
            oplog_reader_set_end(reader, oplog_written_position(oplog));
            enum oplog_read read = oplog_reader_next(reader, &frame);
            ck_assert(read == OPLOG_READ_END
                          ? usleep(100) == 0
                          : read == OPLOG_READ_FRAME && frame_check(NULL, &frame));
        }
    }
    oplog_reader_close(reader);
    uint64_t end = oplog_end_position(oplog);
    ck_assert_int_eq(oplog_close(oplog), 0);
    ck_assert(!disk_has(&place.disk, TAIL_NAME));
    ck_assert_uint_eq(recover(&place.disk, OPLOG_DONE), end);
    place_close(&place);
}
END_TEST

START_TEST(a_large_frame_begins_a_plain_segment_and_the_next_segment_is_direct_again) {
    struct fixture fixture;
    fixture_open(&fixture, OPLOG_DIRECT_YES, 2 * RING_BYTES);
    append(fixture.oplog, RING_BYTES / 4);
    ck_assert(figures_of(fixture.oplog).is_direct);
    append(fixture.oplog, 2 * RING_BYTES);
    write_all(fixture.oplog);
    ck_assert(!figures_of(fixture.oplog).is_direct);
    append(fixture.oplog, FRAME_BYTES);
    write_all(fixture.oplog);
    ck_assert(figures_of(fixture.oplog).is_direct);
    uint64_t end = oplog_end_position(fixture.oplog);
    fixture_kill(&fixture);
    ck_assert_uint_eq(recover(&fixture.disk, OPLOG_DONE), end);
    simulated_disk_free(fixture.simulated);
}
END_TEST

/* The history's first segment is direct, empty and durable when a plain one takes its name. */
START_TEST(a_large_first_frame_does_not_let_a_loss_of_power_tear_the_first_header) {
    for (uint64_t seed = 0; seed < 40; seed++) {
        struct fixture fixture = {.simulated = simulated_disk_new(seed)};
        fixture.disk = simulated_disk_interface(fixture.simulated);
        fixture.oplog = log_open(&fixture.disk, (struct oplog_plan){.direct = OPLOG_DIRECT_YES,
                                                                    .segment_bytes = 2 * RING_BYTES,
                                                                    .is_stepwise = true});
        append(fixture.oplog, RING_BYTES);
        write_all(fixture.oplog);
        fixture_kill(&fixture);
        simulated_disk_lose_power(fixture.simulated);
        recover(&fixture.disk, OPLOG_DONE);
        simulated_disk_free(fixture.simulated);
    }
}
END_TEST

START_TEST(without_room_for_a_whole_segment_the_segment_is_plain_and_the_tail_goes) {
    struct fixture fixture;
    fixture_open(&fixture, OPLOG_DIRECT_YES, 2 * RING_BYTES);
    simulated_disk_fill(fixture.simulated, true);
    for (int i = 0; i < 45; i++) {
        append(fixture.oplog, FRAME_BYTES);
        oplog_step_write(fixture.oplog);
        oplog_step_sync(fixture.oplog);
    }
    ck_assert_int_eq(oplog_error(fixture.oplog), ENOSPC);
    ck_assert_uint_eq(oplog_synced_position(fixture.oplog), 40 * FRAME_BYTES);
    simulated_disk_fill(fixture.simulated, false);
    oplog_step_write(fixture.oplog);
    ck_assert(!figures_of(fixture.oplog).is_direct);
    oplog_set_direct(fixture.oplog, OPLOG_DIRECT_NO);
    rest(fixture.oplog);
    ck_assert(!disk_has(&fixture.disk, TAIL_NAME));
    ck_assert_int_eq(oplog_close(fixture.oplog), 0);
    simulated_disk_free(fixture.simulated);
}
END_TEST

START_TEST(with_auto_a_log_of_small_segments_has_no_tail_however_fast_it_grows) {
    struct fixture fixture;
    fixture_open(&fixture, OPLOG_DIRECT_AUTO, SMALL_SEGMENT_BYTES);
    append(fixture.oplog, SMALL_SEGMENT_BYTES - 1);
    rest(fixture.oplog);
    ck_assert(!disk_has(&fixture.disk, TAIL_NAME));
    ck_assert_int_eq(oplog_close(fixture.oplog), 0);
    simulated_disk_free(fixture.simulated);
}
END_TEST

/* All frames in the segment's file were made before the first sync, so none of them tells of it. */
START_TEST(damage_that_only_the_floor_shows_to_be_synced_is_not_cut_off_as_torn) {
    struct fixture fixture;
    fixture_open(&fixture, OPLOG_DIRECT_YES, 2 * RING_BYTES);
    for (int i = 0; i < 24; i++) {
        append(fixture.oplog, FRAME_BYTES);
    }
    oplog_step_sync(fixture.oplog);
    write_all(fixture.oplog);
    fixture_kill(&fixture);
    char name[SEGMENT_NAME_BYTES];
    segment_name_write(name, (struct segment_name){.epoch = 1});
    simulated_disk_flip_bit_at(fixture.simulated, name, 8 * segment_offset(0, FRAME_BYTES - 1));
    recover(&fixture.disk, OPLOG_DAMAGED);
    ck_assert(disk_has(&fixture.disk, TAIL_NAME));
    simulated_disk_free(fixture.simulated);
}
END_TEST

START_TEST(a_header_inside_a_value_does_not_turn_a_torn_write_into_corruption) {
    struct fixture fixture;
    fixture_open(&fixture, OPLOG_DIRECT_YES, 2 * RING_BYTES);
    const struct history history = oplog_origin(fixture.oplog).history;
    unsigned char value[OPLOG_FRAME_HEADER_BYTES];
    frame_header_write(value, &(struct frame_header){.length = 1, .position = 999, .synced = 999},
                       &history);
    struct oplog_batch batch = OPLOG_BATCH_EMPTY;
    buffer_append(&batch.bytes, value, sizeof(value));
    oplog_append(fixture.oplog, &batch, 1);
    oplog_batch_free(&batch);
    rest(fixture.oplog);
    fixture_kill(&fixture);

    char name[SEGMENT_NAME_BYTES];
    segment_name_write(name, (struct segment_name){.epoch = 1});
    const uint64_t end = OPLOG_FRAME_HEADER_BYTES + sizeof(value);
    simulated_disk_flip_bit_at(fixture.simulated, name, 8 * segment_offset(0, end));
    struct oplog_recovery recovery;
    const struct oplog_recovery_plan plan = {
        .disk = &fixture.disk, .from = end, .history = &history, .apply = frame_check};
    ck_assert_int_eq(oplog_recover(&plan, &recovery), OPLOG_DONE);
    ck_assert(recovery.is_torn);
    oplog_recovery_free(&recovery);
    simulated_disk_free(fixture.simulated);
}
END_TEST

START_TEST(a_log_that_goes_on_without_a_recovery_keeps_the_frames_of_the_old_tail) {
    struct fixture fixture;
    fixture_open(&fixture, OPLOG_DIRECT_YES, 2 * RING_BYTES);
    append(fixture.oplog, FRAME_BYTES);
    struct oplog_plan plan = {.parent = oplog_origin(fixture.oplog).history,
                              .begin = FRAME_BYTES,
                              .direct = OPLOG_DIRECT_YES,
                              .segment_bytes = 2 * RING_BYTES,
                              .is_stepwise = true};
    fixture_kill(&fixture);
    ck_assert_int_eq(oplog_close(log_open(&fixture.disk, plan)), 0);
    ck_assert_uint_eq(recover(&fixture.disk, OPLOG_DONE), FRAME_BYTES);
    simulated_disk_free(fixture.simulated);
}
END_TEST

/* The ring is so large that the floor rises by more than a frame at once. */
START_TEST(a_full_ring_keeps_all_frames_that_are_not_synced) {
    struct fixture fixture;
    fixture_open(&fixture, OPLOG_DIRECT_YES, 128 * RING_BYTES);
    for (int i = 0; i < 1500; i++) {
        append(fixture.oplog, FRAME_BYTES);
        if (i == 10) {
            rest(fixture.oplog);
        }
    }
    write_all(fixture.oplog);
    uint64_t written = oplog_written_position(fixture.oplog);
    ck_assert_uint_lt(written, oplog_end_position(fixture.oplog));
    fixture_kill(&fixture);
    ck_assert_int_eq(oplog_settle_tail(&fixture.disk), 0);
    simulated_disk_lose_power(fixture.simulated);
    ck_assert_uint_eq(recover(&fixture.disk, OPLOG_DONE), written);
    simulated_disk_free(fixture.simulated);
}
END_TEST

/* A loss of power may take a segment's room, and leave its frames in the tail. */
START_TEST(frames_without_room_in_their_segment_do_not_stop_a_start_on_a_full_disk) {
    struct fixture fixture;
    fixture_open(&fixture, OPLOG_DIRECT_YES, 2 * RING_BYTES);
    append(fixture.oplog, FRAME_BYTES);
    append(fixture.oplog, FRAME_BYTES);
    fixture_kill(&fixture);
    char name[SEGMENT_NAME_BYTES];
    segment_name_write(name, (struct segment_name){.epoch = 1});
    int error = 0;
    struct disk_file *file = fixture.disk.open(fixture.disk.context, name, false, &error);
    ck_assert_int_eq(fixture.disk.truncate(file, segment_offset(0, 2 * FRAME_BYTES - 1)), 0);
    fixture.disk.close(file);
    simulated_disk_fill(fixture.simulated, true);
    ck_assert_uint_eq(recover(&fixture.disk, OPLOG_DONE), FRAME_BYTES);
    simulated_disk_free(fixture.simulated);
}
END_TEST

/* The calls of a store are a check, the write and a check. The sync of the segment is the next. */
START_TEST(a_write_back_error_during_a_store_is_a_failed_sync) {
    struct fixture fixture;
    fixture_open(&fixture, OPLOG_DIRECT_YES, 2 * RING_BYTES);
    append(fixture.oplog, FRAME_BYTES);
    simulated_disk_fail(fixture.simulated, 2, 1, EIO);
    uint64_t calls = simulated_disk_calls(fixture.simulated);
    simulated_disk_set_meanwhile(fixture.simulated, count_sync, &fixture);
    oplog_step_sync(fixture.oplog);
    ck_assert_uint_eq(simulated_disk_calls(fixture.simulated), calls + 3);
    ck_assert_uint_eq(fixture.syncs, 0);
    ck_assert_int_eq(oplog_error(fixture.oplog), EIO);
    ck_assert_int_eq(oplog_close(fixture.oplog), 0);
    simulated_disk_free(fixture.simulated);
}
END_TEST

/* The write wraps, so it takes several calls. Each of them is made the last one in turn. */
START_TEST(a_write_of_several_calls_shows_its_first_part_only_when_the_rest_is_there) {
    for (uint64_t calls = 0; calls < 3; calls++) {
        struct simulated_disk *simulated = simulated_disk_new(calls);
        struct disk disk = simulated_disk_interface(simulated);
        struct tail *tail = NULL;
        ck_assert_int_eq(tail_make(&disk, RING_BYTES, &tail), 0);
        char bytes[FRAME_BYTES];
        memset(bytes, 'x', sizeof(bytes));
        struct iovec parts[3] = {{.iov_base = bytes, .iov_len = 1},
                                 {.iov_base = bytes, .iov_len = sizeof(bytes)}};
        struct tail_write write = {
            .parts = parts, .count = 2, .address = RING_BYTES - 10, .keep = RING_BYTES / 2};
        simulated_disk_fail(simulated, calls, UINT64_MAX, EIO);
        ck_assert_int_eq(tail_write(tail, &write), -EIO);
        ck_assert_int_eq(tail_read(tail, bytes, 1, write.address), 1);
        ck_assert_int_eq(bytes[0], 0);
        tail_close(tail);
        simulated_disk_free(simulated);
    }
}
END_TEST

#define SYNCED_FRAMES 25 /* more than one lap */
#define TAIL_FRAMES 3

/* Crashes a WAL whose last frames are only in the tail. Returns the first one's offset there. */
static uint64_t crash_with_unsynced(struct fixture *fixture, int count) {
    fixture_open(fixture, OPLOG_DIRECT_YES, 2 * RING_BYTES);
    for (int i = 0; i < SYNCED_FRAMES + count; i++) {
        append(fixture->oplog, FRAME_BYTES);
        (i < SYNCED_FRAMES ? rest : write_all)(fixture->oplog);
    }
    fixture_kill(fixture);
    const uint64_t block = fixture->disk.block_bytes;
    return block + (block + segment_offset(0, SYNCED_FRAMES * FRAME_BYTES)) % RING_BYTES;
}

/* Recovers as with aof-load-truncated no. */
static enum oplog_status recover_strictly(const struct disk *disk) {
    struct oplog_recovery recovery;
    struct oplog_recovery_plan plan = {.disk = disk, .apply = frame_check, .is_torn_refused = true};
    const enum oplog_status status = oplog_recover(&plan, &recovery);
    ck_assert_int_eq(recovery.report.length == 0, status == OPLOG_DONE);
    oplog_recovery_free(&recovery);
    return status;
}

/* Expects a refusal until a lenient recovery has accepted the loss. Frees the fixture. */
static void expect_loss(const struct fixture *fixture, uint64_t kept_frames) {
    ck_assert_int_eq(recover_strictly(&fixture->disk), OPLOG_TORN);
    ck_assert_int_eq(recover_strictly(&fixture->disk), OPLOG_TORN);
    ck_assert_uint_eq(recover(&fixture->disk, OPLOG_DONE), kept_frames * FRAME_BYTES);
    ck_assert_int_eq(recover_strictly(&fixture->disk), OPLOG_DONE);
    simulated_disk_free(fixture->simulated);
}

START_TEST(a_flipped_bit_in_any_unsynced_frame_is_reported_even_after_a_reboot) {
    for (uint64_t at = 0; at < TAIL_FRAMES * FRAME_BYTES; at++) {
        struct fixture fixture;
        const uint64_t offset = crash_with_unsynced(&fixture, TAIL_FRAMES) + at;
        simulated_disk_write_back(fixture.simulated, TAIL_NAME, false);
        simulated_disk_lose_power(fixture.simulated);
        simulated_disk_flip_bit_at(fixture.simulated, TAIL_NAME, 8 * offset + at % 8);
        expect_loss(&fixture, SYNCED_FRAMES + at / FRAME_BYTES);
    }
}
END_TEST

START_TEST(a_zeroed_truncated_or_missing_tail_is_reported) {
    enum { ZEROED_FILE, ZEROED_RING, ZEROED_LAST_FRAME, TRUNCATED, MISSING, DAMAGES };
    for (int damage = 0; damage < DAMAGES; damage++) {
        struct fixture fixture;
        const struct disk *disk = &fixture.disk;
        const uint64_t first = crash_with_unsynced(&fixture, 2);
        const uint64_t from[DAMAGES] = {0, disk->block_bytes, first + FRAME_BYTES, first, 0};
        int error = 0;
        struct disk_file *file = disk->open(disk->context, TAIL_NAME, false, &error);
        ck_assert_int_eq(disk->truncate(file, from[damage]), 0);
        if (damage < TRUNCATED) {
            ck_assert_int_eq(disk->allocate(file, disk->block_bytes + RING_BYTES), 0);
        }
        disk->close(file);
        if (damage == MISSING) {
            ck_assert_int_eq(disk->remove(disk->context, TAIL_NAME), 0);
        }
        expect_loss(&fixture, SYNCED_FRAMES + (damage == ZEROED_LAST_FRAME));
    }
}
END_TEST

START_TEST(a_crash_or_power_loss_that_loses_nothing_is_not_reported) {
    for (int unsynced = 0; unsynced <= TAIL_FRAMES; unsynced++) {
        struct fixture fixture;
        crash_with_unsynced(&fixture, unsynced);
        if (unsynced == 0) {
            simulated_disk_lose_power(fixture.simulated);
        }
        ck_assert_int_eq(recover_strictly(&fixture.disk), OPLOG_DONE);
        simulated_disk_free(fixture.simulated);
    }
}
END_TEST

START_TEST(a_live_reader_fails_if_all_segments_were_deleted) {
    struct log_place place;
    place_open(&place);
    struct buffer report = BUFFER_EMPTY;
    const struct oplog_reader_plan plan = {.disk = &place.disk, .report = &report, .is_live = true};
    struct oplog_reader *reader = NULL;
    ck_assert_int_eq(oplog_reader_open(&plan, &reader), OPLOG_READ_FAILED);
    buffer_free(&report);
    place_close(&place);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        a_live_reader_fails_if_all_segments_were_deleted,
        frames_wait_while_the_ring_is_full_and_a_sync_lets_them_go_on,
        a_sync_splits_its_writes_only_while_the_disk_is_shared_and_no_reply_waits,
        a_reader_does_not_read_large_frames_twice,
        a_real_log_is_read_beside_its_threads_while_the_ring_goes_round,
        a_large_frame_begins_a_plain_segment_and_the_next_segment_is_direct_again,
        a_large_first_frame_does_not_let_a_loss_of_power_tear_the_first_header,
        without_room_for_a_whole_segment_the_segment_is_plain_and_the_tail_goes,
        with_auto_a_log_of_small_segments_has_no_tail_however_fast_it_grows,
        damage_that_only_the_floor_shows_to_be_synced_is_not_cut_off_as_torn,
        a_header_inside_a_value_does_not_turn_a_torn_write_into_corruption,
        a_log_that_goes_on_without_a_recovery_keeps_the_frames_of_the_old_tail,
        a_full_ring_keeps_all_frames_that_are_not_synced,
        frames_without_room_in_their_segment_do_not_stop_a_start_on_a_full_disk,
        a_write_back_error_during_a_store_is_a_failed_sync,
        a_write_of_several_calls_shows_its_first_part_only_when_the_rest_is_there,
        a_flipped_bit_in_any_unsynced_frame_is_reported_even_after_a_reboot,
        a_zeroed_truncated_or_missing_tail_is_reported,
        a_crash_or_power_loss_that_loses_nothing_is_not_reported,
    };
    return unit_run(unit_suite("tail", tests, UNIT_COUNT(tests)));
}
