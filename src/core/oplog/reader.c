#include "core/oplog/reader.h"

#include "base/assertion.h"
#include "base/bytes.h"
#include "base/hash/hash.h"
#include "base/memory.h"
#include "base/paging.h"
#include "core/oplog/segments.h"
#include "core/oplog/tail.h"

#include <errno.h>

/* A buffer that one large frame made larger than this is not kept for the small ones behind it. */
#define KEPT_BYTES_MAX (OPLOG_READ_BYTES * 8)
/* The system is asked to read ahead for so many reads of a direct segment. */
#define READ_AHEAD_READS 4
/* The search of the tail computes a checksum only if the WAL offset is at most this far ahead. */
#define PROOF_DISTANCE_MAX (UINT64_C(1) << 40)

/* Bytes of the current segment. */
struct window {
    unsigned char *bytes;
    size_t at_once; /* as much is read, where a frame does not need more */
    size_t capacity;
    size_t length;
    uint64_t offset; /* of the first one */
};

struct oplog_reader {
    struct oplog_reader_plan plan;
    struct segments segments;
    size_t index; /* of the segment that `file` is */
    struct disk_file *file;
    uint64_t position;
    uint64_t synced;
    uint64_t torn_bytes;

    /* As the segment was listed when `file` was opened. */
    struct tail_place place;
    uint64_t size;
    struct tail *tail; /* NULL: no tail mirrors the segment */

    struct window in_file;
    struct window in_tail;
};

/* Why a place does not hold what it should. */
struct problem {
    uint64_t offset;
    const char *expected;
    const char *found;
    uint64_t numbers[2]; /* where `found` has numbers: what should be, what is */
    bool has_numbers;
};

/* ---- bytes ---- */

static enum oplog_read fail(struct oplog_reader *reader, const char *what, int status) {
    char name[SEGMENT_NAME_BYTES] = "WAL directory";
    if (reader->index < reader->segments.count) {
        segment_name_write(name, reader->segments.found[reader->index].name);
    }
    buffer_format(reader->plan.report, "%s: cannot %s: %s. ", name, what, strerror(-status));
    return OPLOG_READ_FAILED;
}

/* Gives the window memory for a read of at least `length` bytes. False: there is none. */
static bool room_make(struct window *window, size_t length) {
    size_t wanted = length > window->at_once ? length : window->at_once;
    if (window->capacity >= wanted &&
        (window->capacity <= KEPT_BYTES_MAX || length > KEPT_BYTES_MAX)) {
        return true;
    }
    memory_free(window->bytes);
    window->length = 0;
    window->bytes = paging_try_realloc_buffer(NULL, wanted);
    window->capacity = window->bytes == NULL ? 0 : wanted;
    return window->bytes != NULL;
}

/* How much is read at once for so many bytes: what stands behind the reader's end is of no use
 * yet. */
static size_t read_length(const struct oplog_reader *reader, const struct window *window,
                          size_t length) {
    uint64_t offset = window->offset;
    uint64_t first = reader->segments.found[reader->index].name.first;
    uint64_t end = reader->plan.to <= first ? 0 : segment_offset(first, reader->plan.to);
    size_t wanted = window->at_once;
    if (reader->plan.to != OPLOG_READ_ALL && end < offset + wanted) {
        wanted = end > offset ? (size_t)(end - offset) : 0;
    }
    return length > wanted ? length : wanted;
}

/* Reads the segment's bytes at the window's offset, from its file or from the tail. Answers how
 * many, or a negative errno. */
static int64_t window_read(struct oplog_reader *reader, struct window *window, size_t length) {
    const struct disk *disk = reader->plan.disk;
    uint64_t offset = window->offset;
    if (window == &reader->in_tail) {
        /* A frame counts only if the file has room for it, so that settling needs none. */
        uint64_t room = reader->size > offset ? reader->size - offset : 0;
        return tail_read(reader->tail, window->bytes, length < room ? length : (size_t)room,
                         reader->place.address + offset);
    }
    int64_t count = disk->read(reader->file, window->bytes, length, offset);
    if (reader->plan.is_live && reader->place.id != 0 && disk->read_ahead != NULL &&
        count >= (int64_t)window->at_once) {
        /* A direct segment is not cached, and the thread has other work than to wait for it. */
        const size_t read_bytes = length < OPLOG_READ_BYTES ? length : OPLOG_READ_BYTES;
        disk->read_ahead(reader->file, offset + length, READ_AHEAD_READS * read_bytes);
    }
    return count;
}

/* Loads up to `length` bytes of the segment into the window, and points *bytes at them. Returns
 * their count, which is less at the end of the file, or a negative errno. */
static int64_t fill(struct oplog_reader *reader, struct window *window, uint64_t offset,
                    size_t length, const unsigned char **bytes) {
    bool is_here = offset >= window->offset && offset - window->offset <= window->length &&
                   window->length - (offset - window->offset) >= length;
    if (!is_here) {
        if (!room_make(window, length)) {
            return -ENOMEM;
        }
        window->offset = offset;
        int64_t got = window_read(reader, window, read_length(reader, window, length));
        window->length = got < 0 ? 0 : (size_t)got;
        if (got < 0) {
            return got;
        }
        if (length > OPLOG_READ_BYTES / 2) {
            /* If the next frame is as large, the bytes read with its header are read again. */
            window->at_once = OPLOG_READ_BYTES_MIN;
        } else if (window->length == window->at_once && window->at_once < OPLOG_READ_BYTES) {
            window->at_once *= 2;
        }
    }
    size_t skip = (size_t)(offset - window->offset);
    *bytes = window->bytes + skip;
    size_t available = window->length - skip;
    return (int64_t)(available < length ? available : length);
}

/* Drops the window's bytes from the offset on. */
static void window_cut(struct window *window, uint64_t offset) {
    if (offset < window->offset) {
        window->length = 0;
    } else if (offset - window->offset < window->length) {
        window->length = (size_t)(offset - window->offset);
    }
}

/* Drops the buffered bytes of the segment and of the tail, from the offset on. */
static void forget_bytes(struct oplog_reader *reader, uint64_t offset) {
    window_cut(&reader->in_file, offset);
    window_cut(&reader->in_tail, offset);
}

/* ---- segments ---- */

static const struct segment_found *segment_at(const struct oplog_reader *reader, size_t index) {
    ASSERT(index < reader->segments.count);
    return &reader->segments.found[index];
}

static bool has_next(const struct oplog_reader *reader) {
    return reader->index + 1 < reader->segments.count;
}

static void file_close(struct oplog_reader *reader) {
    if (reader->file != NULL) {
        reader->plan.disk->close(reader->file);
        reader->file = NULL;
    }
    tail_close(reader->tail);
    reader->tail = NULL;
    forget_bytes(reader, 0);
}

/* Opens the tail if it mirrors the current segment. A direct segment without it is complete, or
 * has lost its end with the power. */
static enum oplog_read tail_attach(struct oplog_reader *reader) {
    const struct segment_found *found = segment_at(reader, reader->index);
    reader->place = found->problem == NULL ? found->header.tail : TAIL_NOWHERE;
    reader->size = found->size;
    int status = reader->place.id == 0 ? 0 : tail_open(reader->plan.disk, &reader->tail);
    if (reader->tail != NULL && reader->tail->id != reader->place.id) {
        tail_close(reader->tail);
        reader->tail = NULL;
    }
    return status != 0 ? fail(reader, "read the file \"" TAIL_NAME "\"", status) : OPLOG_READ_FRAME;
}

/* Makes the segment at the index the current one. FRAME or FAILED. */
static enum oplog_read file_open(struct oplog_reader *reader, size_t index) {
    file_close(reader);
    reader->index = index;
    const struct disk *disk = reader->plan.disk;
    char name[SEGMENT_NAME_BYTES];
    segment_name_write(name, segment_at(reader, index)->name);
    int error = 0;
    reader->file = disk->open(disk->context, name, false, &error);
    return reader->file == NULL ? fail(reader, "open", error) : tail_attach(reader);
}

/* The last segment that begins at or before the position and has a header. */
static size_t segment_find(const struct segments *segments, uint64_t position) {
    size_t index = 0;
    for (size_t i = 0; i < segments->count && segments->found[i].name.first <= position; i++) {
        if (segments->found[i].problem == NULL) {
            index = i;
        }
    }
    return index;
}

/* The history of a segment, also if its header is torn. NULL: it cannot be told. */
static const struct history *segment_history(const struct oplog_reader *reader, size_t index) {
    uint64_t epoch = segment_at(reader, index)->name.epoch;
    for (size_t i = index + 1; i > 0 && segment_at(reader, i - 1)->name.epoch == epoch; i--) {
        if (segment_at(reader, i - 1)->problem == NULL) {
            return &segment_at(reader, i - 1)->header.history;
        }
    }
    return NULL;
}

/* ---- what does not fit ---- */

static void report_problem(struct oplog_reader *reader, const struct problem *problem,
                           const char *verdict) {
    char name[SEGMENT_NAME_BYTES];
    segment_name_write(name, segment_at(reader, reader->index)->name);
    struct buffer *report = reader->plan.report;
    buffer_format(report, "%s, offset %llu: expected %s", name, (unsigned long long)problem->offset,
                  problem->expected);
    if (problem->has_numbers) {
        buffer_format(report, " %llu", (unsigned long long)problem->numbers[0]);
    }
    buffer_format(report, ", found %s", problem->found);
    if (problem->has_numbers) {
        buffer_format(report, " %llu", (unsigned long long)problem->numbers[1]);
    }
    buffer_format(report, " (%s). ", verdict);
}

/* The offset behind the file's last byte that is not zero, but at least OFFSET; or a negative
 * errno. A crash leaves megabytes of reserved room, so a whole piece is tested for zeros first. */
static int64_t content_end(struct oplog_reader *reader, uint64_t offset) {
    uint64_t end = offset;
    for (;;) {
        const unsigned char *bytes;
        int64_t count = fill(reader, &reader->in_file, offset, OPLOG_READ_BYTES_MIN, &bytes);
        if (count <= 0) {
            return count < 0 ? count : (int64_t)end;
        }
        const bool is_empty = bytes[0] == 0 && memcmp(bytes, bytes + 1, (size_t)count - 1) == 0;
        for (int64_t i = count; !is_empty && i > 0; i--) {
            if (bytes[i - 1] != 0) {
                end = offset + (uint64_t)i;
                break;
            }
        }
        offset += (uint64_t)count;
    }
}

struct proof {
    const struct history *history;
    uint64_t first;
    uint64_t position; /* synced up to beyond this? */
};

/* 1: some frame in these bytes, which stand at the offset, says so. */
static bool bytes_prove(const unsigned char *bytes, size_t count, uint64_t offset,
                        const struct proof *proof) {
    for (size_t i = 0; i + OPLOG_FRAME_HEADER_BYTES <= count; i++) {
        /* A header holds its own position: few other bytes pass. */
        uint64_t position = proof->first + (offset + i - OPLOG_SEGMENT_HEADER_BYTES);
        struct frame_header header;
        if (bytes_load_u64(bytes + i + 8) == position &&
            frame_header_read(bytes + i, proof->history, &header) &&
            header.synced > proof->position) {
            return true;
        }
    }
    return false;
}

/* Looks for a proof from the offset to the end of the open file. 1, 0 or a negative errno. */
static int file_proves(struct oplog_reader *reader, uint64_t offset, const struct proof *proof) {
    for (;;) {
        const unsigned char *bytes;
        int64_t count = fill(reader, &reader->in_file, offset, OPLOG_READ_BYTES_MIN, &bytes);
        if (count < OPLOG_FRAME_HEADER_BYTES) {
            return count < 0 ? (int)count : 0;
        }
        if (bytes_prove(bytes, (size_t)count, offset, proof)) {
            return 1;
        }
        offset += (uint64_t)count - OPLOG_FRAME_HEADER_BYTES + 1;
    }
}

/* Returns whether the frame with this WAL offset belongs at this address of the ring. If the header
 * of its segment is damaged, the correct address is unknown, and any address is accepted. */
static bool belongs_at(const struct oplog_reader *reader, const struct tail *tail,
                       uint64_t position, uint64_t address) {
    size_t index = reader->segments.count - 1;
    while (index > 0 && segment_at(reader, index)->name.first > position) {
        index--;
    }
    const struct segment_found *found = segment_at(reader, index);
    if (found->problem != NULL) {
        return true;
    }
    const struct tail_place *place = &found->header.tail;
    const uint64_t expected = place->address + segment_offset(found->name.first, position);
    return place->id == tail->id && expected % tail->ring_bytes == address % tail->ring_bytes;
}

/* Searches the tail for a frame of this history that was written after the reader's position had
 * been synced. The latest frames may exist only there. Returns 1, 0 or a negative errno. */
static int tail_proves(const struct oplog_reader *reader, const struct history *history) {
    struct tail *tail = NULL;
    int answer = tail_open(reader->plan.disk, &tail);
    unsigned char *bytes = memory_alloc(OPLOG_READ_BYTES_MIN);
    for (uint64_t address = 0; answer == 0 && tail != NULL && address < tail->ring_bytes;) {
        const int64_t count = tail_read_raw(tail, bytes, OPLOG_READ_BYTES_MIN, address);
        if (count < OPLOG_FRAME_HEADER_BYTES) {
            answer = count < 0 ? (int)count : 0;
            break;
        }
        for (int64_t i = 0; answer == 0 && i + OPLOG_FRAME_HEADER_BYTES <= count; i++, address++) {
            struct frame_header header;
            answer = bytes_load_u64(bytes + i + 8) - reader->position - 1 < PROOF_DISTANCE_MAX &&
                     frame_header_read(bytes + i, history, &header) &&
                     header.synced > reader->position &&
                     belongs_at(reader, tail, header.position, address);
        }
    }
    memory_free(bytes);
    tail_close(tail);
    return answer;
}

/* Whether the place at reader->position, the offset of its segment, had been synced. Counts torn
 * bytes on the way. 1, 0 or a negative errno. */
static int was_synced(struct oplog_reader *reader, uint64_t offset) {
    size_t broken = reader->index;
    uint64_t epoch = segment_at(reader, broken)->name.epoch;
    /* The floor passes only synced bytes. */
    int answer = reader->tail != NULL && reader->place.address + offset < reader->tail->floor;
    for (size_t i = broken; answer == 0 && i < reader->segments.count; i++) {
        const struct segment_found *found = segment_at(reader, i);
        const struct history *history = segment_history(reader, i);
        /* A new history begins only when all before it is durable. */
        if (found->name.epoch != epoch || history == NULL) {
            answer = 1;
            break;
        }
        if (i != broken && file_open(reader, i) != OPLOG_READ_FRAME) {
            answer = -EIO;
            break;
        }
        uint64_t start = i == broken ? offset : 0;
        int64_t end = content_end(reader, start);
        if (end < 0) {
            answer = (int)end;
            break;
        }
        reader->torn_bytes += (uint64_t)end - start;
        struct proof proof = {
            .history = history, .first = found->name.first, .position = reader->position};
        uint64_t scan_from =
            start < OPLOG_SEGMENT_HEADER_BYTES ? OPLOG_SEGMENT_HEADER_BYTES : start;
        answer = file_proves(reader, scan_from, &proof);
    }
    if (answer == 0 && !reader->plan.is_live) {
        answer = tail_proves(reader, segment_history(reader, broken));
    }
    if (reader->index != broken) {
        file_close(reader);
        reader->index = broken;
    }
    return answer;
}

static enum oplog_read broken(struct oplog_reader *reader, const struct problem *problem) {
    reader->torn_bytes = 0;
    int answer = was_synced(reader, problem->offset);
    if (answer < 0) {
        return fail(reader, "read", answer);
    }
    if (answer > 0) {
        report_problem(reader, problem, "corruption in data that had been synced to disk");
        return OPLOG_READ_DAMAGED;
    }
    report_problem(reader, problem,
                   "torn by a crash: the write is not known to have been synced to disk");
    return OPLOG_READ_TORN;
}

static enum oplog_read damaged(struct oplog_reader *reader, const struct problem *problem) {
    report_problem(reader, problem, "damaged");
    return OPLOG_READ_DAMAGED;
}

/* ---- walking ---- */

static enum oplog_read next_enter(struct oplog_reader *reader) {
    size_t index = reader->index + 1;
    const struct segment_found *before = segment_at(reader, index - 1);
    const struct segment_found *found = segment_at(reader, index);
    struct problem problem = {.expected = "a segment header", .found = found->problem};
    const char *wrong = NULL;
    if (found->problem == NULL && before->problem == NULL) {
        wrong = segment_follows(before, found);
    }
    enum oplog_read status = file_open(reader, index);
    if (status != OPLOG_READ_FRAME) {
        return status;
    }
    if (wrong != NULL) {
        problem.expected = "the next WAL segment";
        problem.found = wrong;
        return damaged(reader, &problem);
    }
    return found->problem != NULL ? broken(reader, &problem) : OPLOG_READ_FRAME;
}

static void problem_set(struct problem *problem, const char *expected, const char *found) {
    problem->expected = expected;
    problem->found = found;
}

/* "expected EXPECTED wanted, found FOUND actual". */
static void problem_count(struct problem *problem, uint64_t wanted, uint64_t actual) {
    problem->has_numbers = true;
    problem->numbers[0] = wanted;
    problem->numbers[1] = actual;
}

/* The header of the frame at problem->offset. FRAME, FAILED, or END: there is none, see problem. */
static enum oplog_read header_read(struct oplog_reader *reader, struct window *window,
                                   struct frame_header *header, struct problem *problem) {
    const unsigned char *bytes = NULL;
    int64_t count = fill(reader, window, problem->offset, OPLOG_FRAME_HEADER_BYTES, &bytes);
    if (count < 0) {
        return fail(reader, "read", (int)count);
    }
    if (count < OPLOG_FRAME_HEADER_BYTES) {
        problem_set(problem, "a record batch header", "the end of the file");
        return OPLOG_READ_END;
    }
    const struct history *history = &segment_at(reader, reader->index)->header.history;
    if (!frame_header_read(bytes, history, header)) {
        problem_set(problem, "a record batch header", "invalid data");
        return OPLOG_READ_END;
    }
    if (header->position != reader->position) {
        problem_set(problem, "a record batch with WAL offset", "WAL offset");
        problem_count(problem, reader->position, header->position);
        return OPLOG_READ_END;
    }
    return OPLOG_READ_FRAME;
}

/* The content behind that header. As header_read(). */
static enum oplog_read content_read(struct oplog_reader *reader, struct window *window,
                                    const struct frame_header *header, struct span *content,
                                    struct problem *problem) {
    const unsigned char *bytes = NULL;
    uint64_t offset = problem->offset + OPLOG_FRAME_HEADER_BYTES;
    uint64_t ahead = window->offset + window->length - offset;
    if (header->length > ahead) {
        /* Before memory is taken for it. */
        int64_t size = reader->plan.disk->size(reader->file);
        if (size < 0) {
            return fail(reader, "get the file size", (int)size);
        }
        uint64_t room = (uint64_t)size < offset ? 0 : (uint64_t)size - offset;
        if (header->length > room || header->length > SIZE_MAX / 2) {
            problem_set(problem, "a record batch of length", "a remaining file length of");
            problem_count(problem, header->length, room);
            return OPLOG_READ_END;
        }
    }
    int64_t count = fill(reader, window, offset, (size_t)header->length, &bytes);
    if (count < 0) {
        return fail(reader, "read a record batch", (int)count);
    }
    *content = span_of(bytes, (size_t)count);
    uint64_t checksum = checksum_bytes(*content);
    if ((uint64_t)count != header->length || checksum != header->checksum) {
        problem_set(problem, "a record batch with checksum", "checksum");
        problem_count(problem, header->checksum, checksum);
        return OPLOG_READ_END;
    }
    return OPLOG_READ_FRAME;
}

/* The frame at the position, from the window's file. As header_read(). */
static enum oplog_read frame_read_in(struct oplog_reader *reader, struct window *window,
                                     struct oplog_frame *frame, struct problem *problem) {
    uint64_t first = segment_at(reader, reader->index)->name.first;
    uint64_t offset = segment_offset(first, reader->position);
    *problem = (struct problem){.offset = offset};
    struct frame_header header;
    enum oplog_read status = header_read(reader, window, &header, problem);
    if (status == OPLOG_READ_FRAME) {
        status = content_read(reader, window, &header, &frame->content, problem);
    }
    if (status == OPLOG_READ_FRAME) {
        frame->position = header.position;
        frame->end = header.position + OPLOG_FRAME_HEADER_BYTES + header.length;
        frame->synced = header.synced;
        frame->time_ms = header.time_ms;
        frame->is_from_tail = window == &reader->in_tail;
    }
    return status;
}

/* The frame at the position, from the segment's file or the tail. As header_read(); the problem is
 * that of the segment's file. */
static enum oplog_read frame_read(struct oplog_reader *reader, struct oplog_frame *frame,
                                  struct problem *problem) {
    struct window *file = &reader->in_file;
    struct window *tail = &reader->in_tail;
    if (reader->tail == NULL) {
        return frame_read_in(reader, file, frame, problem);
    }
    /* After a loss of power the floor may be older than the ring. Then only the segment's file can
     * be trusted with the frames that it has. */
    bool is_live = reader->plan.is_live;
    enum oplog_read status = frame_read_in(reader, is_live ? tail : file, frame, problem);
    if (status == OPLOG_READ_END) {
        status = frame_read_in(reader, is_live ? file : tail, frame, problem);
    }
    if (status != OPLOG_READ_END) {
        return status;
    }
    /* The windows may be older than the frame. A frame leaves the tail only after it has been
     * stored, so fresh reads in this order cannot miss it. */
    forget_bytes(reader, 0);
    status = frame_read_in(reader, tail, frame, problem);
    return status != OPLOG_READ_END ? status : frame_read_in(reader, file, frame, problem);
}

static enum oplog_read look_again(struct oplog_reader *reader) {
    struct segment_name name = segment_at(reader, reader->index)->name;
    int status = segments_read(&reader->segments, reader->plan.disk);
    size_t count = reader->segments.count;
    reader->index = 0;
    if (status != 0 || count == 0) {
        return fail(reader, "list segments again", status != 0 ? status : -ENOENT);
    }
    for (size_t i = 0; i < count; i++) {
        const struct segment_name *other = &reader->segments.found[i].name;
        if (other->first == name.first && other->epoch == name.epoch) {
            reader->index = i;
        }
    }
    return OPLOG_READ_FRAME;
}

/* Whether a segment has come since the segments were listed that has the position: behind the
 * current one, or in its place after a failed sync. Then it is entered. FRAME: yes, END: no. */
static enum oplog_read newer_segment(struct oplog_reader *reader) {
    struct segment_name name = segment_at(reader, reader->index)->name;
    enum oplog_read status = look_again(reader);
    if (status != OPLOG_READ_FRAME) {
        return status;
    }
    size_t index = segment_find(&reader->segments, reader->position);
    const struct segment_name *other = &reader->segments.found[index].name;
    if (other->first == name.first && other->epoch == name.epoch) {
        /* A plain or larger segment may have taken the name of an empty direct one. */
        const struct segment_found *found = segment_at(reader, index);
        bool is_replaced =
            found->problem == NULL && (found->header.tail.id != reader->place.id ||
                                       found->header.tail.address != reader->place.address);
        return is_replaced ? file_open(reader, index) : OPLOG_READ_END;
    }
    return other->first == reader->position && index == reader->index + 1
               ? OPLOG_READ_FRAME
               : file_open(reader, index);
}

static enum oplog_read ends_early(struct oplog_reader *reader, uint64_t offset) {
    struct problem problem = {.offset = offset};
    problem_set(&problem, "records up to WAL offset", "the end of the WAL at");
    problem_count(&problem, reader->plan.to, reader->position);
    return damaged(reader, &problem);
}

/* No frame at the position: the end, another segment that came meanwhile, or broken. FRAME: go
 * on. */
static enum oplog_read no_frame(struct oplog_reader *reader, const struct problem *problem) {
    enum oplog_read status = newer_segment(reader);
    if (status != OPLOG_READ_END || has_next(reader)) {
        return status != OPLOG_READ_END ? status : broken(reader, problem);
    }
    int64_t end = content_end(reader, problem->offset);
    if (end < 0) {
        return fail(reader, "read", (int)end);
    }
    if ((uint64_t)end != problem->offset) {
        return broken(reader, problem);
    }
    return reader->plan.to == OPLOG_READ_ALL ? OPLOG_READ_END : ends_early(reader, problem->offset);
}

/* A whole frame, but perhaps not where one may be. */
static enum oplog_read frame_check(struct oplog_reader *reader, const struct oplog_frame *frame) {
    struct problem problem = {
        .offset = segment_offset(segment_at(reader, reader->index)->name.first, frame->position),
        .found = "a record batch that ends at WAL offset",
        .has_numbers = true,
    };
    if (has_next(reader) && frame->end > segment_at(reader, reader->index + 1)->name.first) {
        problem.expected = "the segment to end at WAL offset";
        problem.numbers[0] = segment_at(reader, reader->index + 1)->name.first;
        problem.numbers[1] = frame->end;
        return damaged(reader, &problem);
    }
    if (frame->position < reader->plan.from && frame->end > reader->plan.from) {
        problem.expected = "a record batch that starts at WAL offset";
        problem.numbers[0] = reader->plan.from;
        problem.numbers[1] = frame->end;
        return damaged(reader, &problem);
    }
    return OPLOG_READ_FRAME;
}

enum oplog_read oplog_reader_next(struct oplog_reader *reader, struct oplog_frame *frame) {
    while (reader->file != NULL && reader->position < reader->plan.to) {
        enum oplog_read status;
        if (has_next(reader) &&
            segment_at(reader, reader->index + 1)->name.first == reader->position) {
            status = next_enter(reader);
            if (status != OPLOG_READ_FRAME) {
                return status;
            }
            continue;
        }
        struct problem problem;
        status = frame_read(reader, frame, &problem);
        if (status == OPLOG_READ_FRAME) {
            status = frame_check(reader, frame);
            if (status != OPLOG_READ_FRAME) {
                return status;
            }
            reader->position = frame->end;
            reader->synced = frame->synced;
            if (frame->position >= reader->plan.from) {
                return OPLOG_READ_FRAME;
            }
            continue;
        }
        status = status == OPLOG_READ_END ? no_frame(reader, &problem) : status;
        if (status != OPLOG_READ_FRAME) {
            return status;
        }
    }
    return OPLOG_READ_END;
}

/* ---- lifecycle ---- */

/* Opens the segment in which reading starts. An open WAL always has a segment, unless its files
 * were deleted. A live reader then fails, because it would never see a later record. */
static enum oplog_read begin(struct oplog_reader *reader) {
    int status = segments_read(&reader->segments, reader->plan.disk);
    if (status != 0) {
        return fail(reader, "list segments", status);
    }
    if (reader->segments.count == 0) {
        return reader->plan.is_live ? fail(reader, "find a segment", -ENOENT) : OPLOG_READ_END;
    }
    size_t index = segment_find(&reader->segments, reader->plan.from);
    const struct segment_found *found = segment_at(reader, index);
    enum oplog_read result = file_open(reader, index);
    if (result != OPLOG_READ_FRAME) {
        return result;
    }
    reader->position = found->name.first;
    if (found->name.first > reader->plan.from) {
        struct problem problem = {.expected = "a WAL that contains offset",
                                  .found = "a WAL that starts at offset",
                                  .numbers = {reader->plan.from, found->name.first},
                                  .has_numbers = true};
        return damaged(reader, &problem);
    }
    if (found->problem != NULL) {
        struct problem problem = {.expected = "a segment header", .found = found->problem};
        return damaged(reader, &problem);
    }
    if (reader->plan.is_live) {
        reader->position = reader->plan.from;
    }
    return OPLOG_READ_END;
}

enum oplog_read oplog_reader_open(const struct oplog_reader_plan *plan,
                                  struct oplog_reader **made) {
    struct oplog_reader *reader = memory_alloc_zeroed(sizeof(*reader));
    reader->plan = *plan;
    reader->in_file.at_once = OPLOG_READ_BYTES_MIN;
    reader->in_tail.at_once = OPLOG_READ_BYTES_MIN;
    enum oplog_read status = begin(reader);
    if (status != OPLOG_READ_END) {
        oplog_reader_close(reader);
        reader = NULL;
    }
    *made = reader;
    return status;
}

void oplog_reader_close(struct oplog_reader *reader) {
    if (reader != NULL) {
        file_close(reader);
        segments_free(&reader->segments);
        memory_free(reader->in_file.bytes);
        memory_free(reader->in_tail.bytes);
        memory_free(reader);
    }
}

/* What was read from behind the former end may have been half written then. */
void oplog_reader_set_end(struct oplog_reader *reader, uint64_t to) {
    uint64_t former = reader->plan.to;
    reader->plan.to = to;
    if (reader->file == NULL || former == OPLOG_READ_ALL) {
        forget_bytes(reader, 0);
        return;
    }
    uint64_t first = segment_at(reader, reader->index)->name.first;
    forget_bytes(reader, former <= first ? 0 : segment_offset(first, former));
}

void oplog_frame_header_write(unsigned char bytes[OPLOG_FRAME_HEADER_BYTES],
                              const struct oplog_frame *frame, const struct history *history) {
    struct frame_header header = {
        .length = frame->content.length,
        .position = frame->position,
        .time_ms = frame->time_ms,
        .synced = frame->synced,
        .checksum = checksum_bytes(frame->content),
    };
    frame_header_write(bytes, &header, history);
}

uint64_t oplog_reader_position(const struct oplog_reader *reader) {
    return reader->position;
}

uint64_t oplog_reader_synced(const struct oplog_reader *reader) {
    return reader->synced;
}

uint64_t oplog_reader_torn_bytes(const struct oplog_reader *reader) {
    return reader->torn_bytes;
}

const struct history *oplog_reader_history(const struct oplog_reader *reader) {
    static const struct history none;
    return reader->segments.count == 0 ? &none : &segment_at(reader, reader->index)->header.history;
}
