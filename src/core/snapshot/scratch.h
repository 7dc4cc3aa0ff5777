/* Scratch: runs of bytes that may be larger than the memory, in one file without a name. A run is
 * written from its start to its end; then it can be read, as often as is wanted, in the same order.
 *
 *     scratch_open(&scratch, &disk, "temporary")
 *     struct scratch_run run = SCRATCH_RUN_EMPTY;
 *     scratch_write(&scratch, &run, bytes)           as often as there are more
 *     struct scratch_reader reader = {.run = &run};
 *     scratch_read(&scratch, &reader, place, length) false: the disk fails
 *     scratch_reader_free(&reader), scratch_run_free(&run)
 *     scratch_close(&scratch)                        the file is gone
 *
 * The file is made when the first run has a whole block. Memory: a block for each run that is
 * written, and one for each reader. An error stays in scratch.error, a negative errno, and ends all
 * writing and reading. One thread at a time.
 *
 *   file   block | block | ...   of SCRATCH_BLOCK_BYTES each, in any order
 *   block  8 bytes: where the run's next block stands; then content
 */
#ifndef TARN_SNAPSHOT_SCRATCH_H
#define TARN_SNAPSHOT_SCRATCH_H

#include "base/buffer.h"
#include "base/io/disk.h"

#define SCRATCH_BLOCK_BYTES ((size_t)64 * 1024)

struct scratch {
    struct disk disk;
    struct disk_file *file; /* NULL: there is none yet */
    uint64_t end;           /* where the next block that is taken begins */
    int error;
    char name[DISK_NAME_BYTES_MAX];
};

struct scratch_run {
    uint64_t length; /* bytes written */
    uint64_t first;  /* its first block in the file, if it has any there */
    uint64_t next;   /* the block that `last` will be */
    struct buffer last;
};

#define SCRATCH_RUN_EMPTY ((struct scratch_run){.last = BUFFER_EMPTY})

struct scratch_reader {
    const struct scratch_run *run;
    uint64_t done; /* bytes read */
    uint64_t next; /* the block behind the one that is in memory */
    struct buffer block;
    size_t used; /* of it */
};

/* name: of a file that is there only while it is made. */
void scratch_open(struct scratch *scratch, const struct disk *disk, const char *name);
void scratch_close(struct scratch *scratch);

void scratch_write(struct scratch *scratch, struct scratch_run *run, struct span bytes);
void scratch_run_free(struct scratch_run *run);
/* The run is empty, and so is the file: there is no other run in it. */
void scratch_reuse(struct scratch *scratch, struct scratch_run *run);

/* The next bytes, as many as are in memory; none at the end, or if the disk fails. They stay until
 * the next call. */
struct span scratch_take(struct scratch *scratch, struct scratch_reader *reader);
static inline bool scratch_is_at_end(const struct scratch_reader *reader) {
    return reader->done == reader->run->length;
}
/* So many bytes are still to be read. False: they cannot be, and place holds anything. */
bool scratch_read(struct scratch *scratch, struct scratch_reader *reader, void *place,
                  size_t length);
void scratch_reader_free(struct scratch_reader *reader);

#endif
