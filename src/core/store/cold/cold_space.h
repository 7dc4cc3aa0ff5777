/* Cold space: the files that hold a node's cold values, and the buffers on their way there.
 *
 * A file is a run of records without gaps. A record is a value and COLD_CHECKSUM_BYTES of checksum,
 * which is seeded with the record's place. Files are scratch: nothing syncs them, and no other
 * process reads them.
 *
 *   0                      written                                end
 *   | on the disk          | full buffers, queued | open buffer   |
 *
 * Invariants
 *  1. A buffer is freed only after its write has succeeded. So a failing disk loses no value.
 *  2. A record never changes, and can be read from the moment at which it was appended.
 *  3. A file is removed when its last reference is released, and not before.
 *
 * One thread at a time appends to a file or seals it. Any thread may call all other functions.
 */
#ifndef TARN_STORE_COLD_SPACE_H
#define TARN_STORE_COLD_SPACE_H

#include "base/histogram.h"
#include "base/io/disk.h"
#include "base/io/mutex.h"
#include "base/list.h"
#include "base/span.h"

#include <stdatomic.h>

#define COLD_CHECKSUM_BYTES sizeof(uint64_t)
/* Offsets, lengths and addresses of all reads and writes are multiples of this size. */
#define COLD_BLOCK_BYTES ((size_t)4096)
#define COLD_BUFFER_BYTES ((size_t)256 * 1024)
/* Spilling waits while so many buffers are queued. One large value may exceed the number. */
#define COLD_QUEUED_BUFFERS_MAX 16
#define COLD_VALUE_BYTES_MIN ((size_t)64)

/* Work that waits for the disk, and so must not run on a worker. */
struct cold_job {
    struct list link;
    void (*run)(struct cold_job *job);
};

struct cold_space_plan {
    const struct disk *disk; /* outlives the space */
    uint64_t secret;
    size_t buffer_bytes;    /* COLD_BUFFER_BYTES. Tests: any power of two from a block on */
    size_t value_bytes_min; /* COLD_VALUE_BYTES_MIN, less in tests */
    void *context;
    /* cold_space_write() has work. NULL: the space's user calls that function unasked. */
    void (*wake_writer)(void *context);
    /* Runs the job soon, on any thread. NULL: jobs run at once. */
    void (*submit)(void *context, struct cold_job *job);
    /* Two reads of a value have failed. The function must not return. */
    void (*lose)(void *context, const char *report);
};

/* Of all stores. Bytes include the records' checksums. */
struct cold_figures {
    atomic_uint_least64_t keys;
    atomic_uint_least64_t live_bytes;   /* of records that a key or a visit refers to */
    atomic_uint_least64_t record_bytes; /* of all records, live or dead, but in retired files */
    atomic_uint_least64_t file_bytes;   /* set aside on the disk */
    atomic_uint_least64_t active_bytes; /* the same without retired files */
    atomic_uint_least64_t files;
    atomic_uint_least64_t batch_bytes; /* memory of values that were fetched ahead */
    /* Since the start. */
    atomic_uint_least64_t spills;         /* values that were written */
    atomic_uint_least64_t warmings;       /* values that a command or an effect needed */
    atomic_uint_least64_t blocking_reads; /* values that a store's thread had to wait for */
    atomic_uint_least64_t returns;        /* values that went back to their old record */
    atomic_uint_least64_t changes;        /* values that were changed just after warming */
    atomic_uint_least64_t reads;          /* of the disk */
    atomic_uint_least64_t read_bytes;
    atomic_uint_least64_t read_errors;
    atomic_uint_least64_t written_bytes;
    atomic_uint_least64_t write_errors;
    atomic_uint_least64_t compacted_bytes;
    /* The durations of the reads that workers have started: their sum, and their histogram. */
    atomic_uint_least64_t read_us;
    atomic_uint_least64_t read_us_counts[HISTOGRAM_BUCKETS];
};

static inline void cold_count(atomic_uint_least64_t *figure, int64_t change) {
    atomic_fetch_add_explicit(figure, (uint64_t)change, memory_order_relaxed);
}

static inline uint64_t cold_figure(const atomic_uint_least64_t *figure) {
    return atomic_load_explicit(figure, memory_order_relaxed);
}

struct cold_space {
    struct cold_space_plan plan;
    /* The lower of these two limits bounds the size of all files, apart from files that only
     * readers still hold. Any thread may set the limits. */
    atomic_uint_least64_t size_max;  /* cold-size-max; 0 at first */
    atomic_uint_least64_t disk_room; /* what the disk leaves for the files; UINT64_MAX at first */
    /* How long a dead record may stay in a file. 0, at first: until its space is needed. */
    atomic_int_least64_t dead_ms_max;
    atomic_int write_error; /* errno of the last write, or 0 */
    atomic_uint queued_buffers;
    struct cold_figures figures;

    struct mutex writing; /* held through a whole step of cold_space_write() */
    bool has_left;        /* guarded by `writing`: cold_space_leave() has run */
    struct mutex mutex;   /* guards the fields below, and cold_file.buffers */
    struct list queue;
    struct list spare_buffers;
    unsigned spare_count;
    struct list released_files;
    uint64_t last_serial;
};

struct cold_file {
    struct cold_space *space;
    uint64_t serial; /* in the file's name; never used again */
    atomic_uint references;
    atomic_uint_least64_t written; /* the bytes before this offset are on the disk */
    /* The writer sets these two before `written` first grows. */
    struct disk_file *handle;
    bool is_direct;
    struct list buffers;
    struct list link; /* in released_files */

    /* For the thread that appends. */
    struct cold_buffer *open_buffer;
    uint64_t end;
    uint64_t size_bytes;
};

struct cold_space *cold_space_new(const struct cold_space_plan *plan);
/* All files have been released. Removes them from the disk. */
void cold_space_free(struct cold_space *space);
/* Removes the cold files that an earlier process has left, and no other files. Returns 0 or a
 * negative errno. */
int cold_space_clean(const struct disk *disk);
/* Frees the folder for the next server: unlinks all files, and ends all writes. Values stay
 * readable. */
void cold_space_leave(struct cold_space *space);

enum cold_room {
    COLD_ROOM,
    COLD_ROOM_COMES, /* when queued buffers are written, or compaction has removed a file */
    COLD_NO_ROOM,    /* the live bytes have reached their share, or writes fail */
};

/* The most bytes that all files may take. */
uint64_t cold_space_limit(const struct cold_space *space);
/* The part of the limit that live bytes may take. The rest is for dead bytes and compaction. */
uint64_t cold_space_share(const struct cold_space *space);
uint64_t cold_space_dead_bytes(const struct cold_space *space);
/* Whether one more value may be spilled. */
enum cold_room cold_space_room(const struct cold_space *space);
/* Whether a value of this size fits below the limit. Only very large values can fail this test
 * while there is room. */
bool cold_space_fits(const struct cold_space *space, size_t size_bytes);

/* Removes one released file, or else writes one queued buffer. Waits for the disk. Returns false if
 * there was no work, or if the write failed. A later call tries that write again. */
bool cold_space_write(struct cold_space *space);
void cold_space_submit(struct cold_space *space, struct cold_job *job);

/* ---- files ---- */

/* A file with one reference. The disk gets the file with the first full buffer. */
struct cold_file *cold_file_new(struct cold_space *space, uint64_t size_bytes);
struct cold_file *cold_file_hold(struct cold_file *file);
void cold_file_release(struct cold_file *file);
/* Releases the first reference, once the file has no live record. Readers may still hold the file,
 * but the file no longer counts against the limit: a reader may itself be waiting for room. */
void cold_file_retire(struct cold_file *file);
void cold_file_name(const struct cold_file *file, char name[DISK_NAME_BYTES_MAX]);

/* The checksum of a record with this value at this offset. */
uint64_t cold_file_checksum(const struct cold_file *file, uint64_t offset, struct span value);
/* Appends a record at file->end. The file grows if the record passes its size. */
void cold_file_append(struct cold_file *file, struct span value);
/* Queues the open buffer. No record may be appended afterwards. */
void cold_file_seal(struct cold_file *file);

/* Copies appended bytes from the disk and from the buffers, unchecked. Returns 0 or a negative
 * errno. */
int cold_file_copy(struct cold_file *file, uint64_t offset, char *target, size_t length);

#endif
