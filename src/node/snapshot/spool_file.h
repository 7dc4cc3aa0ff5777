/* Spool file: an unnamed, append-only file in the data directory, for image_spool.h. The file is
 * never synced, and disappears with the process.
 *
 * All functions may block on the disk, and return 0 or a negative errno. One thread at a time.
 */
#ifndef TARN_SAVING_SPOOL_FILE_H
#define TARN_SAVING_SPOOL_FILE_H

#include "base/buffer.h"
#include "base/io/disk.h"

#include <stdatomic.h>

struct spool_file {
    /* Set by the caller; all other fields start as zero. */
    const char *name;                  /* exists only while the file is being created */
    atomic_int_least64_t *progress_us; /* receives the monotonic time of each completed transfer */

    struct disk disk;
    struct disk_file *file; /* NULL until the first append */
    uint64_t size_bytes;
};

/* The result of one append. */
struct spool_extent {
    uint64_t offset;
    size_t length;
    uint64_t checksum;
};

/* Returns -ENOSPC unless the file system has this much free space. On tmpfs, that much memory must
 * be free, too. */
int spool_file_check_space(uint64_t bytes);

/* After a failure, the earlier extents can still be read. */
int spool_file_append(struct spool_file *spool, struct span content, struct spool_extent *extent);
/* Appends the extent to `content`. Returns -EIO if the checksum does not match. */
int spool_file_read(struct spool_file *spool, const struct spool_extent *extent,
                    struct buffer *content);
/* Frees the disk space. */
void spool_file_close(struct spool_file *spool);

#endif
