/* Direct stream: writes a new file from front to back, past the page cache.
 *
 * Lifecycle: direct_stream_new(), direct_stream_write() any number of times,
 * direct_stream_finish(), direct_stream_free(). The caller owns the file, and syncs it. Functions
 * answer 0 or a negative errno; after an error only direct_stream_free() is allowed. One thread at
 * a time, which waits for the disk.
 */
#ifndef TARN_IO_DIRECT_STREAM_H
#define TARN_IO_DIRECT_STREAM_H

#include "base/io/disk.h"

#define DIRECT_STREAM_BYTES ((size_t)1024 * 1024) /* of one write */

struct direct_stream;

/* The file is empty, and the disk outlives the stream. NULL: the file cannot be written directly,
 * and is as it was. */
struct direct_stream *direct_stream_new(const struct disk *disk, struct disk_file *file);
/* Appends the parts. Up to DIRECT_STREAM_BYTES stay in memory until a later call. */
int direct_stream_write(struct direct_stream *stream, const struct iovec *parts, size_t count);
/* Writes the rest through the page cache, since it need not fill a block. */
int direct_stream_finish(struct direct_stream *stream);
void direct_stream_free(struct direct_stream *stream); /* NULL is allowed */

#endif
