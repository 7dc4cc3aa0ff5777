/* Cut backlog: the part of a cut's image that waits for cold values. A cut never reads the disk.
 *
 * For a cold value, the cut writes the head of the record and notes a hole. A hole takes no memory
 * of the value's size, and holds the value's file. Chunks gather in batches. One job reads all
 * values of a batch, which span many small slots, in sorted runs.
 *
 *   cut -> open batch -> closed batches -> batches that are read -> the cut's target
 *
 * A long value has no hole, but a place of its own between two chunks. The value is read and
 * checked whole, and then leaves in the usual pieces.
 *
 * Invariants
 *  1. Chunks leave in the order in which the cut made them, and only with checked values.
 *  2. No read begins while a window of CUT_BACKLOG_BATCHES batch sizes has been read or is being
 *     read. So the values in memory take one window, one batch and one value at most.
 *  3. Jobs allocate the values' memory. So maxmemory does not count that memory.
 *
 * For cut.c alone. One thread: the store's.
 */
#ifndef TARN_STORE_CUT_BACKLOG_H
#define TARN_STORE_CUT_BACKLOG_H

#include "core/store/image/cut.h"

/* A batch has the bytes of so many of the cut's steps. */
#define CUT_BACKLOG_BATCH_STEPS 32
#define CUT_BACKLOG_BATCHES 3

struct cut_backlog {
    const struct cut_plan *plan;
    size_t batch_bytes;
    struct buffer holes; /* of the chunk that the cut is filling */
    struct list batches; /* the oldest first */
    size_t image_bytes;  /* of all batches, with their values */
    size_t memory_bytes; /* of all batches, without their values */
};

/* The plan must outlive the backlog. */
void cut_backlog_init(struct cut_backlog *backlog, const struct cut_plan *plan);
/* Drops all that waits. Running jobs free their batches later. */
void cut_backlog_free(struct cut_backlog *backlog);

/* Whether a cold entry's value is too long for one record. */
bool cut_backlog_is_long(const struct entry *entry);
/* Writes the record of any other cold entry into the chunk that the cut is filling. */
void cut_backlog_add_hole(struct cut_backlog *backlog, struct image_chunk *chunk,
                          const struct entry *entry);
/* Takes that chunk. A chunk without holes leaves at once if nothing waits before it. */
void cut_backlog_add_chunk(struct cut_backlog *backlog, struct image_chunk *chunk);
/* Takes a long value. The cut has no chunk at that time. */
void cut_backlog_add_long(struct cut_backlog *backlog, const struct entry *entry,
                          uint32_t database);

/* Starts the reads that are due, and passes on one chunk at most. With `is_last`, the open batch is
 * read, too. */
void cut_backlog_step(struct cut_backlog *backlog, bool is_last);

static inline size_t cut_backlog_window_bytes(const struct cut_backlog *backlog) {
    return CUT_BACKLOG_BATCHES * backlog->batch_bytes;
}

/* Whether the cut's walk has to pause. Early buckets are still taken. */
static inline bool cut_backlog_is_full(const struct cut_backlog *backlog) {
    return backlog->image_bytes >= cut_backlog_window_bytes(backlog);
}

static inline bool cut_backlog_is_empty(const struct cut_backlog *backlog) {
    return list_is_empty(&backlog->batches);
}

/* Whether the oldest batch is being read. */
bool cut_backlog_awaits_disk(const struct cut_backlog *backlog);
/* The memory beyond the window, which only early buckets can add. */
size_t cut_backlog_excess_bytes(const struct cut_backlog *backlog);

#endif
