#include "core/oplog/tail_check.h"

#include "base/bytes.h"
#include "base/memory.h"
#include "core/oplog/segments.h"
#include "core/oplog/tail.h"

#include <errno.h>
#include <inttypes.h>

#define POSITION_AT 8 /* in a frame header; an end marker has its address there */

/* A search of one lap of the ring, starting at the end of the readable frames. */
struct scan {
    const struct tail *tail;
    const struct segment_header *segment;
    uint64_t end;
    uint64_t address; /* of `end` in the ring */
    uint64_t lost_frames;
    bool has_marker;
};

/* Whether the bytes at the end of the WAL are a frame header with one damaged field: either its
 * position is intact, or its checksum matches once the position is restored. */
static bool is_damaged_header(const struct scan *scan, const unsigned char *bytes) {
    unsigned char repaired[OPLOG_FRAME_HEADER_BYTES];
    struct frame_header header;
    memcpy(repaired, bytes, sizeof(repaired));
    bytes_store_u64(repaired + POSITION_AT, scan->end);
    return frame_header_read(repaired, &scan->segment->history, &header) ||
           (bytes_load_u64(bytes + POSITION_AT) == scan->end && header.checksum != 0);
}

/* Examines the bytes at this distance from the end of the WAL. */
static void scan_place(struct scan *scan, const unsigned char *bytes, uint64_t distance) {
    struct frame_header header;
    if (distance == 0) {
        scan->has_marker = tail_is_marker(bytes, scan->address);
        scan->lost_frames += is_damaged_header(scan, bytes);
    } else if (bytes_load_u64(bytes + POSITION_AT) == scan->end + distance) {
        scan->lost_frames += frame_header_read(bytes, &scan->segment->history, &header);
    } else if (!scan->has_marker) {
        /* In a copy of a running server's directory, the tail can be older than the segment. */
        const uint64_t back = scan->tail->ring_bytes - distance;
        scan->has_marker =
            back <= scan->end - scan->segment->first && tail_is_marker(bytes, scan->address - back);
    }
}

/* Examines each byte offset of the ring. Returns 0 or a negative errno. */
static int scan_ring(struct scan *scan) {
    unsigned char *bytes = memory_alloc(OPLOG_READ_BYTES_MIN);
    const uint64_t ring_bytes = scan->tail->ring_bytes;
    int64_t count = OPLOG_FRAME_HEADER_BYTES;
    for (uint64_t distance = 0; distance < ring_bytes && count >= OPLOG_FRAME_HEADER_BYTES;) {
        count = tail_read_raw(scan->tail, bytes, OPLOG_READ_BYTES_MIN, scan->address + distance);
        for (int64_t i = 0; i + OPLOG_FRAME_HEADER_BYTES <= count && distance < ring_bytes; i++) {
            /* One byte rules out nearly all places as a frame header or an older end marker. */
            const unsigned char low = bytes[i + POSITION_AT];
            if (distance == 0 || low == (unsigned char)(scan->end + distance) ||
                low == (unsigned char)~(scan->address + distance - ring_bytes)) {
                scan_place(scan, bytes + i, distance);
            }
            distance++;
        }
    }
    memory_free(bytes);
    return count < 0 ? (int)count : count < OPLOG_FRAME_HEADER_BYTES ? -EIO : 0;
}

/* Reports a negative errno. */
static enum oplog_read fail(int status, struct buffer *report) {
    buffer_format(report, "Cannot check the file \"" TAIL_NAME "\": %s. ", strerror(-status));
    return OPLOG_READ_FAILED;
}

/* Checks the tail, which is NULL if there is none, against an unclosed direct segment. */
static enum oplog_read check_ring(const struct tail *tail, const struct segment_header *segment,
                                  uint64_t end, struct buffer *report) {
    const int64_t size = tail == NULL ? 0 : tail->disk->size(tail->file);
    if (size < 0) {
        return fail((int)size, report);
    }
    if (tail == NULL || tail->id != segment->tail.id ||
        (uint64_t)size < tail->ring_offset + tail->ring_bytes) {
        buffer_format(report,
                      "The last WAL segment was written with direct I/O and not closed cleanly, "
                      "and the file \"" TAIL_NAME "\" is missing or corrupt. Any writes after WAL "
                      "offset %" PRIu64 " are lost. ",
                      end);
        return OPLOG_READ_TORN;
    }
    struct scan scan = {.tail = tail,
                        .segment = segment,
                        .end = end,
                        .address = segment->tail.address + segment_offset(segment->first, end)};
    const int status = scan_ring(&scan);
    if (status != 0) {
        return fail(status, report);
    }
    const bool needs_marker =
        tail->cache_id != 0 && tail->cache_id == tail->disk->cache_id(tail->file);
    if (scan.lost_frames == 0 && (scan.has_marker || !needs_marker)) {
        return OPLOG_READ_END;
    }
    buffer_format(report,
                  "The file \"" TAIL_NAME "\" is corrupt or incompletely written at WAL "
                  "offset %" PRIu64 ". Any writes after that offset are lost",
                  end);
    if (scan.lost_frames != 0) {
        buffer_format(report, " (at least %" PRIu64 " record %s)", scan.lost_frames,
                      scan.lost_frames == 1 ? "batch" : "batches");
    }
    buffer_append_string(report, ". ");
    return OPLOG_READ_TORN;
}

/* Returns the end of the readable frames that follow the position. */
static uint64_t find_end(const struct disk *disk, uint64_t position) {
    struct buffer ignored = BUFFER_EMPTY;
    const struct oplog_reader_plan plan = {
        .disk = disk, .from = position, .to = OPLOG_READ_ALL, .report = &ignored};
    struct oplog_reader *reader = NULL;
    struct oplog_frame frame;
    oplog_reader_open(&plan, &reader);
    while (reader != NULL && oplog_reader_next(reader, &frame) == OPLOG_READ_FRAME) {
        position = frame.end;
    }
    oplog_reader_close(reader);
    buffer_free(&ignored);
    return position;
}

/* Checks the tail if the last segment needs one. A closed segment has the size of its frames. */
static enum oplog_read check_segment(const struct disk *disk, const struct segment_found *last,
                                     uint64_t end, struct buffer *report) {
    if (last->problem != NULL || last->header.tail.id == 0) {
        return OPLOG_READ_END;
    }
    end = end == OPLOG_READ_ALL ? find_end(disk, last->name.first) : end;
    if (end < last->name.first || last->size <= segment_offset(last->name.first, end)) {
        return OPLOG_READ_END;
    }
    struct tail *tail = NULL;
    const int status = tail_open(disk, &tail);
    const enum oplog_read result =
        status != 0 ? fail(status, report) : check_ring(tail, &last->header, end, report);
    tail_close(tail);
    return result;
}

enum oplog_read tail_check(const struct disk *disk, uint64_t end, struct buffer *report) {
    struct segments segments = SEGMENTS_EMPTY;
    const int status = segments_read(&segments, disk);
    enum oplog_read result = status != 0 ? fail(status, report) : OPLOG_READ_END;
    if (status == 0 && segments.count > 0) {
        result = check_segment(disk, &segments.found[segments.count - 1], end, report);
    }
    segments_free(&segments);
    return result;
}
