#include "node/snapshot/spool_file.h"

#include "base/hash/hash.h"
#include "base/headroom.h"
#include "base/io/clock.h"
#include "base/io/files.h"

#include <linux/magic.h>
#include <sys/uio.h>
#include <sys/vfs.h>

/* A chunk can be as large as an element. Its transfer must not look like a hung disk. */
#define TRANSFER_BYTES_MAX ((size_t)1024 * 1024)

int spool_file_check_space(uint64_t bytes) {
    struct statfs system;
    const bool fits =
        file_system_free(".") >= bytes &&
        (statfs(".", &system) != 0 || system.f_type != TMPFS_MAGIC || headroom_has_pages(bytes));
    return fits ? 0 : -ENOSPC;
}

/* Creates and unlinks the file. A crash in between leaves an empty file, which startup removes. */
static int create(struct spool_file *spool) {
    struct disk *disk = &spool->disk;
    int error = disk_open(disk, ".");
    if (error != 0) {
        return error;
    }
    (void)disk->remove(disk->context, spool->name); /* An earlier unlink may have failed. */
    spool->file = disk->open(disk->context, spool->name, true, &error);
    if (spool->file == NULL) {
        disk_close(disk);
        return error;
    }
    error = disk->remove(disk->context, spool->name);
    if (error != 0) {
        spool_file_close(spool);
    }
    return error;
}

static size_t transfer_bytes(size_t left) {
    return left < TRANSFER_BYTES_MAX ? left : TRANSFER_BYTES_MAX;
}

int spool_file_append(struct spool_file *spool, struct span content, struct spool_extent *extent) {
    int error = spool->file == NULL ? create(spool) : 0;
    for (size_t at = 0; error == 0 && at < content.length; at += TRANSFER_BYTES_MAX) {
        const struct iovec part = {.iov_base = (void *)(uintptr_t)(content.bytes + at),
                                   .iov_len = transfer_bytes(content.length - at)};
        error = spool->disk.write(spool->file, &part, 1, spool->size_bytes + at);
        atomic_store(spool->progress_us, clock_monotonic_us());
    }
    if (error == 0) {
        *extent = (struct spool_extent){.offset = spool->size_bytes,
                                        .length = content.length,
                                        .checksum = XXH3_64bits(content.bytes, content.length)};
        spool->size_bytes += content.length;
    }
    return error;
}

int spool_file_read(struct spool_file *spool, const struct spool_extent *extent,
                    struct buffer *content) {
    ASSERT(extent->offset + extent->length <= spool->size_bytes);
    char *bytes = buffer_reserve(content, extent->length);
    for (size_t at = 0; at < extent->length; at += TRANSFER_BYTES_MAX) {
        const size_t length = transfer_bytes(extent->length - at);
        const int64_t result =
            spool->disk.read(spool->file, bytes + at, length, extent->offset + at);
        if (result != (int64_t)length) {
            return result < 0 ? (int)result : -EIO;
        }
        atomic_store(spool->progress_us, clock_monotonic_us());
    }
    buffer_commit(content, extent->length);
    return XXH3_64bits(bytes, extent->length) == extent->checksum ? 0 : -EIO;
}

void spool_file_close(struct spool_file *spool) {
    if (spool->file != NULL) {
        spool->disk.close(spool->file);
        disk_close(&spool->disk);
    }
    spool->file = NULL;
    spool->size_bytes = 0;
}
