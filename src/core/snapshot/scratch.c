#include "core/snapshot/scratch.h"

#include "base/bytes.h"

#include <errno.h>
#include <stdio.h>
#include <sys/uio.h>

#define HEAD_BYTES sizeof(uint64_t)
#define CONTENT_BYTES (SCRATCH_BLOCK_BYTES - HEAD_BYTES)

void scratch_open(struct scratch *scratch, const struct disk *disk, const char *name) {
    *scratch = (struct scratch){.disk = *disk};
    snprintf(scratch->name, sizeof(scratch->name), "%s", name);
}

void scratch_close(struct scratch *scratch) {
    if (scratch->file != NULL) {
        scratch->disk.close(scratch->file);
        scratch->file = NULL;
    }
}

static void make_file(struct scratch *scratch) {
    const struct disk *disk = &scratch->disk;
    disk->remove(disk->context, scratch->name);
    scratch->file = disk->open(disk->context, scratch->name, true, &scratch->error);
    disk->remove(disk->context, scratch->name);
}

static uint64_t take_block(struct scratch *scratch) {
    uint64_t place = scratch->end;
    scratch->end += SCRATCH_BLOCK_BYTES;
    return place;
}

/* ---- writing ---- */

/* The run's last block is full: it goes to the file, and tells where the next one will be. */
static void write_block(struct scratch *scratch, struct scratch_run *run) {
    if (scratch->file == NULL && scratch->error == 0) {
        make_file(scratch);
    }
    if (scratch->error != 0) {
        return;
    }
    bool is_first = run->length < CONTENT_BYTES;
    uint64_t place = is_first ? take_block(scratch) : run->next;
    run->first = is_first ? place : run->first;
    run->next = take_block(scratch);
    char head[HEAD_BYTES];
    bytes_store_u64(head, run->next);
    struct iovec parts[] = {{.iov_base = head, .iov_len = sizeof(head)},
                            {.iov_base = run->last.bytes, .iov_len = run->last.length}};
    scratch->error = scratch->disk.write(scratch->file, parts, 2, place);
}

void scratch_write(struct scratch *scratch, struct scratch_run *run, struct span bytes) {
    while (bytes.length > 0 && scratch->error == 0) {
        size_t room = CONTENT_BYTES - run->last.length;
        size_t length = bytes.length < room ? bytes.length : room;
        buffer_append(&run->last, bytes.bytes, length);
        bytes = span_of(bytes.bytes + length, bytes.length - length);
        if (run->last.length == CONTENT_BYTES) {
            write_block(scratch, run);
            buffer_clear(&run->last);
        }
        run->length += length;
    }
}

void scratch_run_free(struct scratch_run *run) {
    buffer_free(&run->last);
    *run = SCRATCH_RUN_EMPTY;
}

void scratch_reuse(struct scratch *scratch, struct scratch_run *run) {
    buffer_clear(&run->last);
    run->length = 0;
    scratch->end = 0;
}

/* ---- reading ---- */

static void read_block(struct scratch *scratch, struct scratch_reader *reader) {
    uint64_t place = reader->done == 0 ? reader->run->first : reader->next;
    buffer_clear(&reader->block);
    char *bytes = buffer_reserve(&reader->block, SCRATCH_BLOCK_BYTES);
    int64_t count = scratch->disk.read(scratch->file, bytes, SCRATCH_BLOCK_BYTES, place);
    if (count != (int64_t)SCRATCH_BLOCK_BYTES) {
        scratch->error = count < 0 ? (int)count : -EIO;
        return;
    }
    buffer_commit(&reader->block, SCRATCH_BLOCK_BYTES);
    reader->next = bytes_load_u64(bytes);
    reader->used = HEAD_BYTES;
}

/* What is to be read next: of the block in memory, or of the run's last one. */
static struct span next_piece(struct scratch *scratch, struct scratch_reader *reader) {
    const struct scratch_run *run = reader->run;
    uint64_t in_file = run->length - run->last.length;
    if (reader->done >= in_file) {
        size_t done = (size_t)(reader->done - in_file);
        return span_of(run->last.bytes + done, run->last.length - done);
    }
    if (reader->used == reader->block.length) {
        read_block(scratch, reader);
    }
    return span_of(reader->block.bytes + reader->used, reader->block.length - reader->used);
}

static void go_on(struct scratch_reader *reader, size_t length) {
    reader->used += length;
    reader->done += length;
}

struct span scratch_take(struct scratch *scratch, struct scratch_reader *reader) {
    struct span piece = next_piece(scratch, reader);
    if (scratch->error != 0) {
        return span_of(NULL, 0);
    }
    go_on(reader, piece.length);
    return piece;
}

bool scratch_read(struct scratch *scratch, struct scratch_reader *reader, void *place,
                  size_t length) {
    ASSERT(length <= reader->run->length - reader->done);
    char *at = place;
    while (length > 0 && scratch->error == 0) {
        struct span piece = next_piece(scratch, reader);
        size_t taken = piece.length < length ? piece.length : length;
        if (scratch->error == 0) {
            memcpy(at, piece.bytes, taken);
            go_on(reader, taken);
            at += taken;
            length -= taken;
        }
    }
    return scratch->error == 0;
}

void scratch_reader_free(struct scratch_reader *reader) {
    buffer_free(&reader->block);
}
