#include "core/oplog/settling.h"

#include "core/oplog/reader.h"
#include "core/oplog/segments.h"
#include "core/oplog/tail.h"

#include <errno.h>
#include <sys/uio.h>

/* One direct segment that is being settled. */
struct settling {
    const struct disk *disk;
    const struct segment_header *header;
    uint64_t end; /* where the next segment begins, or OPLOG_READ_ALL */
    struct disk_file *file;
};

/* Writes the frame to its place in the segment's file. */
static int frame_copy(const struct settling *settling, const struct oplog_frame *frame) {
    unsigned char bytes[OPLOG_FRAME_HEADER_BYTES];
    oplog_frame_header_write(bytes, frame, &settling->header->history);
    struct iovec parts[] = {
        {.iov_base = bytes, .iov_len = sizeof(bytes)},
        {.iov_base = (void *)(uintptr_t)frame->content.bytes, .iov_len = frame->content.length},
    };
    return settling->disk->write(settling->file, parts, 2,
                                 segment_offset(settling->header->first, frame->position));
}

/* Copies the segment's frames that only the tail has. A torn or damaged place ends the copying
 * without an error: the caller cuts the log there, or does not need this segment. Releases the
 * unused space of the last segment. */
static int frames_copy(const struct settling *settling) {
    struct buffer ignored = BUFFER_EMPTY;
    struct oplog_reader_plan plan = {.disk = settling->disk,
                                     .from = settling->header->first,
                                     .to = settling->end,
                                     .report = &ignored};
    struct oplog_reader *reader = NULL;
    struct oplog_frame frame;
    enum oplog_read read = oplog_reader_open(&plan, &reader);
    int status = 0;
    while (reader != NULL && status == 0 &&
           (read = oplog_reader_next(reader, &frame)) == OPLOG_READ_FRAME) {
        status = frame.is_from_tail ? frame_copy(settling, &frame) : 0;
    }
    if (status == 0 && read == OPLOG_READ_END && settling->end == OPLOG_READ_ALL) {
        status = settling->disk->truncate(settling->file,
                                          segment_offset(plan.from, oplog_reader_position(reader)));
    }
    oplog_reader_close(reader);
    buffer_free(&ignored);
    return read == OPLOG_READ_FAILED ? -EIO : status;
}

/* Completes the segment's file from the tail, durably. */
static int segment_settle(struct settling *settling, struct segment_name segment) {
    const struct disk *disk = settling->disk;
    char name[SEGMENT_NAME_BYTES];
    segment_name_write(name, segment);
    int status = 0;
    settling->file = disk->open(disk->context, name, false, &status);
    if (settling->file == NULL) {
        return status;
    }
    status = frames_copy(settling);
    status = status != 0 ? status : disk->sync(settling->file);
    disk->close(settling->file);
    return status;
}

/* Whether the ring may still have bytes of the segment. */
static bool is_in_ring(const struct segment_found *found, const struct tail *tail) {
    return found->problem == NULL && found->header.tail.id == tail->id &&
           found->header.tail.address + found->size > tail->floor;
}

/* Settles the segments that the tail mirrors, oldest first. */
static int segments_settle(const struct tail *tail) {
    struct segments segments = SEGMENTS_EMPTY;
    int status = segments_read(&segments, tail->disk);
    for (size_t i = 0; status == 0 && i < segments.count; i++) {
        const struct segment_found *found = &segments.found[i];
        struct settling settling = {
            .disk = tail->disk,
            .header = &found->header,
            .end = i + 1 < segments.count ? segments.found[i + 1].name.first : OPLOG_READ_ALL,
        };
        status = is_in_ring(found, tail) ? segment_settle(&settling, found->name) : 0;
    }
    segments_free(&segments);
    return status;
}

int oplog_settle_tail(const struct disk *disk) {
    struct tail *tail = NULL;
    int status = tail_open(disk, &tail);
    if (tail != NULL) {
        status = segments_settle(tail);
        tail_close(tail);
    }
    return status != 0 ? status : tail_remove(disk);
}
