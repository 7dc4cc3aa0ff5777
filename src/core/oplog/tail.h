/* The tail: a small file beside the segments that holds the newest bytes of direct segments.
 *
 * A write to the tail reuses pages that are cached already, and outlives the process. The bytes
 * then go from those pages to their segment by a direct write. Only the header is ever synced.
 *
 * The tail is a ring. A ring address counts bytes without end, and stands at `address % size` in
 * the ring. A direct segment's header names the tail's id and the address of the segment's first
 * byte. From there on the ring mirrors the segment's file, header included.
 *
 * 1. The floor is the oldest address that is still valid. The writer raises the floor before it
 *    overwrites. So bytes are valid if the floor, read after them, has not passed them.
 * 2. The floor passes only bytes that are synced in their segment.
 * 3. An end marker follows each write. Old bytes in the ring are clients' values, and must not be
 *    taken for the next frame. The marker is all zeros except for bytes 8 to 15, which hold the
 *    complement of its ring address. Version 0.2.0 wrote only zeros.
 * 4. After a loss of power the file holds any mix of its past. Only checksums and positions tell
 *    which frames it has.
 *
 * Header; numbers are little endian
 *   OFFSET  SIZE  MEANING
 *   0       8     magic "TARNTAIL"
 *   8       4     id: random, not 0
 *   12      4     offset of the ring in the file
 *   16      8     size of the ring
 *   24      8     checksum of bytes 0 to 23
 *   32      16    a floor, and its checksum
 *   48      16    another floor, and its checksum
 *   64      8     the writer's disk.cache_id(); 0: unknown, or the tail has no end markers
 *
 * The higher valid floor counts. The writer changes the two in turn, so that one is always whole.
 *
 * Functions answer 0 or a negative errno. One thread at a time writes, and one stores beside it.
 * Each reader opens the tail for itself.
 */
#ifndef TARN_OPLOG_TAIL_H
#define TARN_OPLOG_TAIL_H

#include "base/io/disk.h"
#include "base/io/file_stamp.h"
#include "core/oplog/segment.h"

#define TAIL_NAME "tail"
#define TAIL_RING_BYTES_MAX ((uint64_t)32 * 1024 * 1024)
#define TAIL_RING_BLOCKS_MIN 8
#define TAIL_MARKER_BYTES OPLOG_FRAME_HEADER_BYTES

struct tail {
    const struct disk *disk;
    struct disk_file *file;
    uint32_t id;
    uint32_t ring_offset;
    uint64_t ring_bytes;
    uint64_t cache_id;
    uint64_t floor; /* as last written or read */

    /* Only in a tail from tail_make(). */
    unsigned floor_index;         /* which of the two floors is written next */
    uint64_t filled_bytes;        /* of the file */
    const unsigned char *mapping; /* of the file */
    unsigned char *blocks;        /* two, aligned, inside blocks_memory */
    void *blocks_memory;
    struct file_stamp stamp;
};

/* A range of a segment's file, by offsets. */
struct tail_range {
    uint64_t address; /* of the segment */
    uint64_t begin;
    uint64_t end;
};

/* ---- writing ---- */

/* The size of the ring for segments of this size. */
uint64_t tail_ring_bytes(const struct disk *disk, uint64_t segment_bytes);
/* Makes the file, in place of an old tail, and tries a direct write. -EOPNOTSUPP: the file system
 * cannot have direct segments. A failure removes the file again. */
int tail_make(const struct disk *disk, uint64_t ring_bytes, struct tail **made);
/* Brings the next piece of a new tail into the page cache. */
int tail_fill(struct tail *tail);
/* Whether the tail is ready for tail_write(). */
bool tail_is_filled(const struct tail *tail);

struct tail_write {
    struct iovec *parts; /* are changed; has room for one more */
    size_t count;
    uint64_t address;
    uint64_t keep; /* the oldest address that is still needed; the caller has checked the room */
};

/* Writes the parts, and an end marker. After a failure, earlier bytes are still valid, but
 * nothing more may be written. */
int tail_write(struct tail *tail, const struct tail_write *write);
/* Copies the range to the segment's file, which is direct. The range is widened to whole blocks:
 * with the ring's bytes before it, and with zeros behind it. */
int tail_store(const struct tail *tail, struct disk_file *segment, struct tail_range range);

/* ---- reading ---- */

/* *opened is NULL if the folder has no tail with a valid header. */
int tail_open(const struct disk *disk, struct tail **opened);
/* Reads the bytes at the address. Answers how many are valid, or a negative errno. */
int64_t tail_read(struct tail *tail, void *bytes, size_t length, uint64_t address);
/* As tail_read(), but ignores the floor, so the bytes may be from any lap. Reads at most one
 * lap. */
int64_t tail_read_raw(const struct tail *tail, void *bytes, size_t length, uint64_t address);
/* Whether the bytes are the end marker for this ring address. */
bool tail_is_marker(const unsigned char bytes[TAIL_MARKER_BYTES], uint64_t address);

void tail_close(struct tail *tail); /* NULL is allowed */
/* Removes the folder's tail durably, if there is one. */
int tail_remove(const struct disk *disk);

#endif
