#include "base/io/direct_stream.h"

#include "base/memory.h"

#include <errno.h>
#include <string.h>
#include <sys/uio.h>

struct direct_stream {
    const struct disk *disk;
    struct disk_file *file;
    uint64_t offset; /* of `bytes` in the file */
    size_t length;
    unsigned char *bytes; /* aligned, inside `memory` */
    unsigned char memory[];
};

struct direct_stream *direct_stream_new(const struct disk *disk, struct disk_file *file) {
    size_t block_bytes = disk->block_bytes;
    if (block_bytes == 0 || disk->set_direct(file, true) != 0) {
        return NULL;
    }
    struct direct_stream *stream =
        memory_alloc(sizeof(*stream) + block_bytes + DIRECT_STREAM_BYTES);
    *stream = (struct direct_stream){.disk = disk, .file = file};
    stream->bytes = stream->memory + (block_bytes - (uintptr_t)stream->memory % block_bytes);
    return stream;
}

/* Writes the bytes in memory. A disk with larger blocks refuses a direct write; the rest of the
 * file then goes through the page cache. */
static int flush(struct direct_stream *stream) {
    const struct disk *disk = stream->disk;
    struct iovec part = {.iov_base = stream->bytes, .iov_len = stream->length};
    int status = disk->write(stream->file, &part, 1, stream->offset);
    if (status == -EINVAL && disk->set_direct(stream->file, false) == 0) {
        status = disk->write(stream->file, &part, 1, stream->offset);
    }
    stream->offset += stream->length;
    stream->length = 0;
    return status;
}

int direct_stream_write(struct direct_stream *stream, const struct iovec *parts, size_t count) {
    int status = 0;
    for (size_t i = 0; i < count; i++) {
        for (size_t done = 0; status == 0 && done < parts[i].iov_len;) {
            size_t room = DIRECT_STREAM_BYTES - stream->length;
            size_t length = parts[i].iov_len - done < room ? parts[i].iov_len - done : room;
            memcpy(stream->bytes + stream->length, (const char *)parts[i].iov_base + done, length);
            stream->length += length;
            done += length;
            status = length == room ? flush(stream) : 0;
        }
    }
    return status;
}

int direct_stream_finish(struct direct_stream *stream) {
    int status = stream->disk->set_direct(stream->file, false);
    return status != 0 ? status : flush(stream);
}

void direct_stream_free(struct direct_stream *stream) {
    memory_free(stream);
}
