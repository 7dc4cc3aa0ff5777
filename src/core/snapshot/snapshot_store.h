/* Writes the two parts of a snapshot to its file: the images of slots, which a cut gives in chunks
 * (core/store/image/cut.h), and behind them the log of the meantime.
 *
 * All functions return 0 or a negative errno. Those that take a writer run on its thread, and after
 * their failure the snapshot must be abandoned.
 */
#ifndef TARN_SNAPSHOT_SNAPSHOT_STORE_H
#define TARN_SNAPSHOT_SNAPSHOT_STORE_H

#include "core/snapshot/snapshot_writer.h"
#include "core/store/image/image.h"

#include <stdatomic.h>

/* Frames are put together into chunks of so many raw bytes, and the frame that passes them. */
#define SNAPSHOT_TAIL_CHUNK_BYTES ((size_t)512 * 1024)

/* room: kept from chunk to chunk, for those that have blocks; the owner frees it. */
int snapshot_write_chunk(struct snapshot_writer *writer, const struct image_chunk *chunk,
                         struct buffer *room);

struct snapshot_tail {
    const struct disk *log; /* the folder of its segments */
    uint64_t begin;         /* where the image was begun */
    uint64_t end;           /* of the snapshot: written by now */
    struct buffer *report;
};

/* The log's frames from begin to end. */
int snapshot_write_tail(struct snapshot_writer *writer, const struct snapshot_tail *tail);

/* A file that holds the first chunks of the tail until the images are written. Each chunk follows
 * its length and its checksum. The owner opens and closes the file. */
struct snapshot_spool {
    const struct disk *disk;
    struct disk_file *file;
    uint64_t size_bytes;
    uint64_t chunk_bytes_max;           /* a corrupt length cannot make the reader allocate more */
    atomic_uint_least64_t *chunk_count; /* shows the progress to other threads; may be NULL */
};

/* Appends these frames. After a failure, the spool is as before and can still be used. */
int snapshot_spool_append(struct snapshot_spool *spool, const struct snapshot_tail *tail);
/* Copies the spool's frames to the snapshot. If the spool is corrupt or unreadable, a sentence is
 * appended to the report. */
int snapshot_write_spool(struct snapshot_writer *writer, const struct snapshot_spool *spool,
                         struct buffer *report);

#endif
