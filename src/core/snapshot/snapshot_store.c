#include "core/snapshot/snapshot_store.h"

#include "base/hash/hash.h"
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

/* Precedes each chunk in a spool. Only this process reads it, so the byte order is native. */
struct spool_header {
    uint64_t length;
    uint64_t checksum;
};

/* The offset is part of the checksum, so that a chunk is valid only in its own place. */
static uint64_t spool_checksum(struct span chunk, uint64_t offset) {
    return hash_bytes(chunk, offset);
}

/* Writes a chunk with its header at the end of the spool. */
static int add_to_spool(struct snapshot_spool *spool, const struct buffer *chunk) {
    struct spool_header header = {chunk->length,
                                  spool_checksum(buffer_span(chunk), spool->size_bytes)};
    const struct iovec parts[] = {{&header, sizeof(header)}, {chunk->bytes, chunk->length}};
    const int error = spool->disk->write(spool->file, parts, 2, spool->size_bytes);
    spool->size_bytes += sizeof(header) + chunk->length;
    if (spool->chunk_count != NULL) {
        atomic_fetch_add(spool->chunk_count, 1);
    }
    if (chunk->length > spool->chunk_bytes_max) {
        spool->chunk_bytes_max = chunk->length;
    }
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

/* Reads exactly `length` bytes at the offset. */
static int read_spool(const struct snapshot_spool *spool, void *bytes, size_t length,
                      uint64_t offset) {
    const int64_t count = spool->disk->read(spool->file, bytes, length, offset);
    return count < 0 ? (int)count : (size_t)count == length ? 0 : -EBADMSG;
}

/* Reads the spool's chunk at the offset, and verifies it. Returns -EBADMSG if it is corrupt. */
static int read_chunk(const struct snapshot_spool *spool, uint64_t offset, struct buffer *chunk) {
    struct spool_header header;
    int error = read_spool(spool, &header, sizeof(header), offset);
    if (error != 0 || header.length == 0 || header.length > spool->chunk_bytes_max) {
        return error != 0 ? error : -EBADMSG;
    }
    buffer_clear(chunk);
    error = read_spool(spool, buffer_reserve(chunk, header.length), header.length,
                       offset + sizeof(header));
    chunk->length = header.length;
    return error == 0 && spool_checksum(buffer_span(chunk), offset) != header.checksum ? -EBADMSG
                                                                                       : error;
}

int snapshot_write_spool(struct snapshot_writer *writer, const struct snapshot_spool *spool,
                         struct buffer *report) {
    struct buffer chunk = BUFFER_EMPTY;
    struct paging paging = PAGING_OF_BUFFERS;
    paging_begin(&paging);
    int error = 0;
    for (uint64_t offset = 0; error == 0 && offset < spool->size_bytes;
         offset += sizeof(struct spool_header) + chunk.length) {
        error = read_chunk(spool, offset, &chunk);
        if (error == 0) {
            error = add_to_snapshot(writer, buffer_span(&chunk));
        } else {
            buffer_format(report,
                          "cannot read the writes made during the save from their temporary file, "
                          "at byte %llu: %s",
                          (unsigned long long)offset,
                          error == -EBADMSG ? "invalid length or checksum" : strerror(-error));
        }
    }
    paging_end(&paging);
    buffer_free(&chunk);
    return error;
}
