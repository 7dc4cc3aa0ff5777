/* Logs under right checksums: each length and position at its bound. */
#include "core/oplog/divergence.h"
#include "core/oplog/recovery.h"
#include "core/oplog/segment.h"

#include "base/hash/hash.h"
#include "base/io/memory_disk.h"
#include "tests/unit/unit.h"

#include <string.h>
#include <sys/uio.h>

#define FIRST 1000
#define FRAMES 3
#define SEGMENTS 2
#define FRAME_BYTES (OPLOG_FRAME_HEADER_BYTES + 5) /* each content has five bytes */
#define SECOND (FIRST + FRAME_BYTES)
#define THIRD (SECOND + FRAME_BYTES)
#define END (THIRD + FRAME_BYTES)

/* Two segments: the first has two frames, the second has one. A test changes some numbers. */
struct forgery {
    struct segment_header segments[SEGMENTS];
    struct frame_header frames[FRAMES];
    const char *contents[FRAMES];
    size_t size_cut;     /* bytes that the last file lacks at its end */
    struct span behind;  /* what stands behind its last frame */
    size_t spoilt_frame; /* the frame with this number, from 1 on, has another content */
};

static struct forgery forgery_new(void) {
    const struct history history = {.epoch = 7, .id = "history"};
    struct forgery forgery = {
        .segments = {{.history = history, .begin = FIRST, .first = FIRST},
                     {.history = history, .begin = FIRST, .first = THIRD}},
        .contents = {"first", "other", "third"},
    };
    for (size_t i = 0; i < FRAMES; i++) {
        forgery.frames[i] = (struct frame_header){.length = 5, .position = FIRST + i * FRAME_BYTES};
    }
    return forgery;
}

static void append_frame(const struct forgery *forgery, size_t i, const struct history *history,
                         struct buffer *bytes) {
    struct span content = span_of_string(forgery->contents[i]);
    struct frame_header frame = forgery->frames[i];
    frame.checksum = checksum_bytes(content) + (i + 1 == forgery->spoilt_frame);
    unsigned char header[OPLOG_FRAME_HEADER_BYTES];
    frame_header_write(header, &frame, history);
    buffer_append(bytes, header, sizeof(header));
    buffer_append_span(bytes, content);
}

static void write_file(const struct disk *disk, const char *name, struct span bytes) {
    int error = 0;
    struct disk_file *file = disk->open(disk->context, name, true, &error);
    ck_assert_int_eq(error, 0);
    struct iovec part = {.iov_base = (void *)(uintptr_t)bytes.bytes, .iov_len = bytes.length};
    ck_assert_int_eq(disk->write(file, &part, 1, 0), 0);
    disk->close(file);
}

static void write_log(const struct forgery *forgery, const struct disk *disk) {
    for (size_t i = 0; i < SEGMENTS; i++) {
        const struct segment_header *header = &forgery->segments[i];
        struct buffer bytes = BUFFER_EMPTY;
        unsigned char head[OPLOG_SEGMENT_HEADER_BYTES];
        segment_header_write(head, header);
        buffer_append(&bytes, head, sizeof(head));
        for (size_t k = i * 2; k < i + 2; k++) {
            append_frame(forgery, k, &header->history, &bytes);
        }
        char name[SEGMENT_NAME_BYTES];
        segment_name_write(
            name, (struct segment_name){.first = header->first, .epoch = header->history.epoch});
        if (i + 1 == SEGMENTS) {
            bytes.length -= forgery->size_cut;
            buffer_append_span(&bytes, forgery->behind);
        }
        write_file(disk, name, buffer_span(&bytes));
        buffer_free(&bytes);
    }
}

/* What reading ends with; all frames were read if it is END. */
static enum oplog_read read_part(const struct forgery *forgery, uint64_t from, uint64_t to) {
    struct disk disk;
    memory_disk_open(&disk);
    write_log(forgery, &disk);
    struct buffer report = BUFFER_EMPTY;
    struct oplog_reader_plan plan = {.disk = &disk, .from = from, .to = to, .report = &report};
    struct oplog_reader *reader = NULL;
    struct oplog_frame frame = {.end = 0};
    enum oplog_read status = oplog_reader_open(&plan, &reader);
    while (reader != NULL && (status = oplog_reader_next(reader, &frame)) == OPLOG_READ_FRAME) {
    }
    ck_assert((status == OPLOG_READ_END) == (report.length == 0));
    ck_assert(status != OPLOG_READ_END || frame.end == END);
    oplog_reader_close(reader);
    buffer_free(&report);
    memory_disk_close(&disk);
    return status;
}

static enum oplog_read read_whole(const struct forgery *forgery) {
    return read_part(forgery, FIRST, OPLOG_READ_ALL);
}

START_TEST(reading_begins_at_a_frame_of_the_log_and_ends_where_the_log_does) {
    struct forgery forgery = forgery_new();
    ck_assert_int_eq(read_part(&forgery, FIRST, END), OPLOG_READ_END);
    ck_assert_int_eq(read_part(&forgery, FIRST - 1, END), OPLOG_READ_DAMAGED);
    ck_assert_int_eq(read_part(&forgery, FIRST + 1, END), OPLOG_READ_DAMAGED);
    ck_assert_int_eq(read_part(&forgery, SECOND, END), OPLOG_READ_END);
    ck_assert_int_eq(read_part(&forgery, SECOND - 1, END), OPLOG_READ_DAMAGED);
    ck_assert_int_eq(read_part(&forgery, THIRD, END), OPLOG_READ_END);
    ck_assert_int_eq(read_part(&forgery, FIRST, END + 1), OPLOG_READ_DAMAGED);
}
END_TEST

START_TEST(a_frame_stands_at_its_position) {
    for (int more = -1; more <= 1; more++) {
        struct forgery forgery = forgery_new();
        forgery.frames[2].position += (uint64_t)(int64_t)more;
        ck_assert_int_eq(read_whole(&forgery), more == 0 ? OPLOG_READ_END : OPLOG_READ_TORN);
    }
}
END_TEST

START_TEST(a_segment_ends_where_the_next_one_begins) {
    for (int more = -1; more <= 1; more++) {
        struct forgery forgery = forgery_new();
        forgery.segments[1].first += (uint64_t)(int64_t)more;
        forgery.frames[2].position += (uint64_t)(int64_t)more;
        enum oplog_read status = read_whole(&forgery);
        ck_assert(more == 0 ? status == OPLOG_READ_END : status != OPLOG_READ_END);
    }
}
END_TEST

START_TEST(a_file_holds_its_header_and_its_last_frame_whole) {
    for (size_t cut = 0; cut <= FRAME_BYTES + 1; cut++) {
        struct forgery forgery = forgery_new();
        forgery.size_cut = cut;
        /* Without the last frame the log is whole, and ends before. */
        enum oplog_read expected = cut == 0 ? OPLOG_READ_END : OPLOG_READ_TORN;
        if (cut != FRAME_BYTES) {
            ck_assert_int_eq(read_whole(&forgery), expected);
        }
    }
}
END_TEST

START_TEST(room_behind_the_last_frame_is_zeros_and_anything_else_is_torn) {
    struct forgery forgery = forgery_new();
    forgery.behind = span_of("\0\0\0", 3);
    ck_assert_int_eq(read_whole(&forgery), OPLOG_READ_END);
    forgery.behind = span_of("\0\1\0", 3);
    ck_assert_int_eq(read_whole(&forgery), OPLOG_READ_TORN);
}
END_TEST

/* So long that it is not read together with its header. */
START_TEST(a_long_frame_may_end_with_its_file) {
    static char content[OPLOG_READ_BYTES_MIN + 10];
    memset(content, 'x', sizeof(content) - 1);
    for (uint64_t more = 0; more < 2; more++) {
        struct forgery forgery = forgery_new();
        forgery.contents[2] = content;
        forgery.frames[2].length = strlen(content) + more;
        struct disk disk;
        memory_disk_open(&disk);
        write_log(&forgery, &disk);
        struct buffer report = BUFFER_EMPTY;
        struct oplog_reader_plan plan = {
            .disk = &disk, .from = THIRD, .to = OPLOG_READ_ALL, .report = &report};
        struct oplog_reader *reader = NULL;
        struct oplog_frame frame;
        ck_assert_int_eq(oplog_reader_open(&plan, &reader), OPLOG_READ_END);
        ck_assert_int_eq(oplog_reader_next(reader, &frame),
                         more == 0 ? OPLOG_READ_FRAME : OPLOG_READ_TORN);
        oplog_reader_close(reader);
        buffer_free(&report);
        memory_disk_close(&disk);
    }
}
END_TEST

START_TEST(a_frame_is_torn_up_to_where_the_log_was_synced_and_damaged_before) {
    for (size_t spoilt = 1; spoilt < FRAMES; spoilt++) {
        struct forgery forgery = forgery_new();
        forgery.spoilt_frame = spoilt;
        forgery.frames[2].synced = forgery.frames[spoilt - 1].position;
        ck_assert_int_eq(read_whole(&forgery), OPLOG_READ_TORN);
        forgery.frames[2].synced++;
        ck_assert_int_eq(read_whole(&forgery), OPLOG_READ_DAMAGED);
    }
}
END_TEST

/* The header alone was written, or one byte less of it. */
START_TEST(the_header_of_a_torn_frame_still_tells_what_was_synced) {
    for (size_t cut = 5; cut <= 6; cut++) {
        struct forgery forgery = forgery_new();
        forgery.spoilt_frame = 1;
        forgery.frames[2].synced = SECOND;
        forgery.size_cut = cut;
        ck_assert_int_eq(read_whole(&forgery), cut == 5 ? OPLOG_READ_DAMAGED : OPLOG_READ_TORN);
    }
}
END_TEST

/* The second segment begins a history: the child of the first one's. */
static struct forgery forgery_of_two_histories(void) {
    struct forgery forgery = forgery_new();
    forgery.segments[1].parent = forgery.segments[0].history;
    forgery.segments[1].history = (struct history){.epoch = 8, .id = "child"};
    forgery.segments[1].begin = THIRD;
    return forgery;
}

START_TEST(a_history_begins_with_its_first_segment) {
    for (int more = -1; more <= 1; more++) {
        struct forgery forgery = forgery_of_two_histories();
        forgery.segments[1].begin += (uint64_t)(int64_t)more;
        ck_assert_int_eq(read_whole(&forgery), more == 0 ? OPLOG_READ_END : OPLOG_READ_DAMAGED);
    }
}
END_TEST

static bool apply_nothing(void *context, const struct oplog_frame *frame) {
    (void)context;
    return frame->content.length > 0;
}

/* Whether a snapshot of this place belongs to the log. */
static enum oplog_status recover(const struct forgery *forgery, size_t segment, uint64_t position) {
    struct disk disk;
    memory_disk_open(&disk);
    write_log(forgery, &disk);
    struct oplog_recovery_plan plan = {.disk = &disk,
                                       .from = position,
                                       .history = &forgery->segments[segment].history,
                                       .apply = apply_nothing};
    struct oplog_recovery recovery;
    enum oplog_status status = oplog_recover(&plan, &recovery);
    ck_assert((status == OPLOG_DONE) == (recovery.report.length == 0));
    oplog_recovery_free(&recovery);
    memory_disk_close(&disk);
    return status;
}

START_TEST(a_snapshot_is_of_its_history_from_its_begin_to_its_end) {
    struct forgery forgery = forgery_of_two_histories();
    ck_assert_int_eq(recover(&forgery, 0, FIRST), OPLOG_DONE);
    ck_assert_int_eq(recover(&forgery, 0, THIRD), OPLOG_DONE);
    ck_assert_int_eq(recover(&forgery, 0, END), OPLOG_DAMAGED);
    ck_assert_int_eq(recover(&forgery, 1, SECOND), OPLOG_DAMAGED);
    ck_assert_int_eq(recover(&forgery, 1, THIRD), OPLOG_DONE);
    ck_assert_int_eq(recover(&forgery, 1, END), OPLOG_DONE);
}
END_TEST

/* A file of one frame, with `more` bytes behind it, or fewer. */
static enum oplog_status read_diverged(int more) {
    struct forgery forgery = forgery_new();
    struct buffer bytes = BUFFER_EMPTY;
    unsigned char head[OPLOG_SEGMENT_HEADER_BYTES];
    segment_header_write(head, &forgery.segments[0]);
    buffer_append(&bytes, head, sizeof(head));
    append_frame(&forgery, 0, &forgery.segments[0].history, &bytes);
    buffer_append_byte(&bytes, 0);
    bytes.length = (size_t)((ptrdiff_t)bytes.length - 1 + more);
    struct disk disk;
    memory_disk_open(&disk);
    write_file(&disk, "0000000007-686973746f727900-00000000000000001000.log", buffer_span(&bytes));
    struct divergence_files files = DIVERGENCE_FILES_EMPTY;
    ck_assert_int_eq(divergence_files_read(&files, &disk), 0);
    ck_assert_uint_eq(files.count, 1);
    struct buffer report = BUFFER_EMPTY;
    struct divergence_reading reading = {.kept = &disk, .report = &report};
    enum oplog_status status = divergence_file_read(&reading, &files.found[0]);
    ck_assert((status == OPLOG_DONE) == (report.length == 0));
    divergence_files_free(&files);
    buffer_free(&report);
    buffer_free(&bytes);
    memory_disk_close(&disk);
    return status;
}

START_TEST(a_file_of_diverged_writes_ends_with_a_frame) {
    ck_assert_int_eq(read_diverged(0), OPLOG_DONE);
    ck_assert_int_eq(read_diverged(1), OPLOG_DAMAGED);
    ck_assert_int_eq(read_diverged(-1), OPLOG_DAMAGED);
    /* A header alone, and less than that. */
    ck_assert_int_eq(read_diverged(-FRAME_BYTES), OPLOG_DONE);
    ck_assert_int_eq(read_diverged(-FRAME_BYTES - 1), OPLOG_DAMAGED);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        reading_begins_at_a_frame_of_the_log_and_ends_where_the_log_does,
        a_frame_stands_at_its_position,
        a_segment_ends_where_the_next_one_begins,
        a_file_holds_its_header_and_its_last_frame_whole,
        room_behind_the_last_frame_is_zeros_and_anything_else_is_torn,
        a_long_frame_may_end_with_its_file,
        a_frame_is_torn_up_to_where_the_log_was_synced_and_damaged_before,
        the_header_of_a_torn_frame_still_tells_what_was_synced,
        a_history_begins_with_its_first_segment,
        a_snapshot_is_of_its_history_from_its_begin_to_its_end,
        a_file_of_diverged_writes_ends_with_a_frame,
    };
    return unit_run(unit_suite("log_bounds", tests, UNIT_COUNT(tests)));
}
