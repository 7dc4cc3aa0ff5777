#include "node/snapshot/absent_file.h"

#include "base/bytes.h"
#include "base/hash/hash.h"

#include <errno.h>
#include <sys/uio.h>

#define MAGIC "TARNREPL"
#define HEAD_BYTES ((size_t)16)
#define ROW_BYTES ((size_t)36)
#define CHECKSUM_BYTES ((size_t)8)
#define CONTENT_BYTES_MAX ((size_t)64 * 1024)

void absent_file_encode(struct buffer *content, const struct replication_absent *replicas,
                        uint32_t count) {
    char head[HEAD_BYTES] = MAGIC;
    bytes_store_u32(head + 8, ABSENT_FILE_FORMAT);
    bytes_store_u32(head + 12, count);
    buffer_append(content, head, sizeof(head));
    for (uint32_t i = 0; i < count; i++) {
        char row[ROW_BYTES];
        memcpy(row, replicas[i].node_id, MESSAGE_NODE_ID_BYTES);
        bytes_store_u64(row + 20, replicas[i].position);
        bytes_store_u64(row + 28, (uint64_t)replicas[i].since_ms);
        buffer_append(content, row, sizeof(row));
    }
    char checksum[CHECKSUM_BYTES];
    bytes_store_u64(checksum, checksum_bytes(buffer_span(content)));
    buffer_append(content, checksum, sizeof(checksum));
}

bool absent_file_decode(struct span content, struct replication_absent *replicas,
                        uint32_t count_max, uint32_t *count) {
    const char *bytes = content.bytes;
    if (content.length < HEAD_BYTES + CHECKSUM_BYTES || memcmp(bytes, MAGIC, 8) != 0 ||
        bytes_load_u32(bytes + 8) != ABSENT_FILE_FORMAT) {
        return false;
    }
    *count = bytes_load_u32(bytes + 12);
    size_t checked = content.length - CHECKSUM_BYTES;
    if (*count > count_max || checked != HEAD_BYTES + *count * ROW_BYTES ||
        bytes_load_u64(bytes + checked) != checksum_bytes(span_of(bytes, checked))) {
        return false;
    }
    for (uint32_t i = 0; i < *count; i++) {
        const char *row = bytes + HEAD_BYTES + i * ROW_BYTES;
        memcpy(replicas[i].node_id, row, MESSAGE_NODE_ID_BYTES);
        replicas[i].position = bytes_load_u64(row + 20);
        replicas[i].since_ms = (int64_t)bytes_load_u64(row + 28);
    }
    return true;
}

int absent_file_read(const struct disk *folder, struct buffer *content) {
    int error = 0;
    struct disk_file *file = folder->open(folder->context, ABSENT_FILE_NAME, false, &error);
    if (file == NULL) {
        return error;
    }
    int64_t size = folder->size(file);
    if (size > (int64_t)CONTENT_BYTES_MAX) {
        size = -EBADMSG;
    }
    int64_t length =
        size < 0 ? size
                 : folder->read(file, buffer_reserve(content, (size_t)size), (size_t)size, 0);
    folder->close(file);
    if (length < 0) {
        return (int)length;
    }
    buffer_commit(content, (size_t)length);
    return 0;
}

static int temporary_write(const struct disk *folder, struct span content) {
    int error = folder->remove(folder->context, ABSENT_FILE_TEMPORARY_NAME);
    if (error != 0 && error != -ENOENT) {
        return error;
    }
    struct disk_file *file =
        folder->open(folder->context, ABSENT_FILE_TEMPORARY_NAME, true, &error);
    if (file == NULL) {
        return error;
    }
    struct iovec part = {.iov_base = (void *)(uintptr_t)content.bytes, .iov_len = content.length};
    int status = folder->write(file, &part, 1, 0);
    status = status != 0 ? status : folder->sync(file);
    folder->close(file);
    return status;
}

int absent_file_replace(const struct disk *folder, struct span content) {
    int status = 0;
    if (content.length == 0) {
        status = folder->remove(folder->context, ABSENT_FILE_NAME);
        return status == -ENOENT ? 0 : status;
    }
    status = temporary_write(folder, content);
    if (status != 0) {
        folder->remove(folder->context, ABSENT_FILE_TEMPORARY_NAME);
        return status;
    }
    status = folder->rename(folder->context, ABSENT_FILE_TEMPORARY_NAME, ABSENT_FILE_NAME);
    return status != 0 ? status : folder->sync_names(folder->context);
}
