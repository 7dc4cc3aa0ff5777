#include "core/snapshot/snapshot_store.h"

#include "base/paging.h"
#include "core/oplog/reader.h"
#include "core/snapshot/snapshot_section.h"

#include <errno.h>
#include <sys/uio.h>

int snapshot_write_chunk(struct snapshot_writer *writer, const struct image_chunk *chunk,
                         struct buffer *room) {
    struct span raw = buffer_span(&chunk->bytes);
    snapshot_writer_need_rdb_version(writer, chunk->rdb_version);
    if (chunk->blocks_count > 0) {
        buffer_clear(room);
        image_chunk_join(chunk, room);
        raw = buffer_span(room);
    }
    return snapshot_writer_add(writer, &(struct snapshot_content){
                                           .kind = SNAPSHOT_IMAGE,
                                           .slot_first = chunk->slot_first,
                                           .slot_last = chunk->slot_last,
                                           .raw = raw,
                                       });
}

/* Where the chunks of a tail go. Exactly one field is set. */
struct tail_target {
    struct snapshot_writer *writer;
    struct snapshot_spool *spool;
};

static int add_to_snapshot(struct snapshot_writer *writer, struct span chunk) {
    return snapshot_writer_add(writer,
                               &(struct snapshot_content){.kind = SNAPSHOT_TAIL, .raw = chunk});
}

static int add_to_spool(struct snapshot_spool *spool, const struct buffer *chunk) {
    uint64_t length = chunk->length;
    const struct iovec parts[] = {{&length, sizeof(length)}, {chunk->bytes, chunk->length}};
    const int error = spool->disk->write(spool->file, parts, 2, spool->size_bytes);
    spool->size_bytes += sizeof(length) + length;
    return error;
}

/* Writes the collected frames as one chunk, if there are any. */
static int flush(struct tail_target target, struct buffer *content) {
    if (content->length == 0) {
        return 0;
    }
    const int error = target.spool != NULL ? add_to_spool(target.spool, content)
                                           : add_to_snapshot(target.writer, buffer_span(content));
    buffer_clear(content);
    return error;
}

/* Writes all frames of the reader in chunks, which are collected in `content`. */
static int write_frames(struct tail_target target, struct oplog_reader *reader,
                        struct buffer *content) {
    struct oplog_frame frame;
    enum oplog_read status;
    while ((status = oplog_reader_next(reader, &frame)) == OPLOG_READ_FRAME) {
        snapshot_frame_write(content, &(struct snapshot_frame){.position = frame.position,
                                                               .time_ms = frame.time_ms,
                                                               .content = frame.content});
        int error = content->length < SNAPSHOT_TAIL_CHUNK_BYTES ? 0 : flush(target, content);
        if (error != 0) {
            return error;
        }
    }
    return status == OPLOG_READ_END ? flush(target, content) : -EIO;
}

/* Copies these frames of the log to the target. */
static int copy_tail(struct tail_target target, const struct snapshot_tail *tail) {
    if (tail->begin == tail->end) {
        return 0;
    }
    struct oplog_reader_plan plan = {.disk = tail->log,
                                     .from = tail->begin,
                                     .to = tail->end,
                                     .report = tail->report,
                                     .is_live = true};
    struct oplog_reader *reader = NULL;
    oplog_reader_open(&plan, &reader);
    if (reader == NULL) {
        return -EIO;
    }
    struct buffer content = BUFFER_EMPTY;
    struct paging paging = PAGING_OF_BUFFERS;
    paging_begin(&paging);
    int error = write_frames(target, reader, &content);
    paging_end(&paging);
    /* A reader that found no segment, because a trim removed them meanwhile, ends at once. */
    if (error == 0 && oplog_reader_position(reader) < tail->end) {
        error = -EIO;
    }
    oplog_reader_close(reader);
    buffer_free(&content);
    return error;
}

int snapshot_write_tail(struct snapshot_writer *writer, const struct snapshot_tail *tail) {
    return copy_tail((struct tail_target){.writer = writer}, tail);
}

int snapshot_spool_append(struct snapshot_spool *spool, const struct snapshot_tail *tail) {
    const uint64_t size_bytes = spool->size_bytes;
    const int error = copy_tail((struct tail_target){.spool = spool}, tail);
    if (error != 0) {
        spool->size_bytes = size_bytes;
        (void)spool->disk->truncate(spool->file, size_bytes);
    }
    return error;
}

/* Reads exactly `length` bytes at *offset, and advances it. */
static int read_spool(const struct snapshot_spool *spool, void *bytes, size_t length,
                      uint64_t *offset) {
    const int64_t count = spool->disk->read(spool->file, bytes, length, *offset);
    *offset += length;
    return count < 0 ? (int)count : (size_t)count == length ? 0 : -EIO;
}

/* Copies the spool's chunk at *offset to the snapshot, and advances the offset. */
static int copy_chunk(struct snapshot_writer *writer, const struct snapshot_spool *spool,
                      uint64_t *offset, struct buffer *room) {
    uint64_t length = 0;
    int error = read_spool(spool, &length, sizeof(length), offset);
    if (error != 0 || length == 0 || length > spool->size_bytes) {
        return error != 0 ? error : -EIO;
    }
    char *bytes = buffer_reserve(room, length);
    error = read_spool(spool, bytes, length, offset);
    return error != 0 ? error : add_to_snapshot(writer, span_of(bytes, length));
}

int snapshot_write_spool(struct snapshot_writer *writer, const struct snapshot_spool *spool) {
    struct buffer room = BUFFER_EMPTY;
    struct paging paging = PAGING_OF_BUFFERS;
    paging_begin(&paging);
    int error = 0;
    for (uint64_t offset = 0; error == 0 && offset < spool->size_bytes;) {
        error = copy_chunk(writer, spool, &offset, &room);
    }
    paging_end(&paging);
    buffer_free(&room);
    return error;
}
