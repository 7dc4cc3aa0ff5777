/* Compaction: gives back the room of dead records. A pass marks the sparsest files, walks the slots
 * of these files, and rewrites the values that lie there. Each file goes with its last live record.
 *
 *   idle -> listing -> reading -> rewriting -> listing ... -> idle
 *
 * A dead record may be a deleted value. So all files with dead records become overdue after
 * cold_space.dead_ms_max, and passes take these files however dense they are.
 *
 * A job of the space does the reading, so no step waits for the disk. While the live bytes exceed
 * their share, as after cold-size-max was lowered, a pass warms values if memory has room.
 *
 * One thread: the store's.
 */
#ifndef TARN_STORE_COLD_COMPACTION_H
#define TARN_STORE_COLD_COMPACTION_H

#include "base/buffer.h"
#include "core/store/cold/cold_space.h"
#include "core/store/cold/cold_walk.h"

/* One job reads about so many bytes, and one step rewrites about so many. */
#define COLD_BATCH_BYTES ((size_t)1024 * 1024)
#define COLD_REWRITE_BYTES ((size_t)128 * 1024)

struct cold_compaction {
    bool is_running;
    bool has_walked;      /* the batch is the last one of the pass */
    bool has_moved;       /* the pass has rewritten a value */
    int64_t fruitless_ms; /* when a pass last ended without a rewrite */
    int64_t dead_ms;  /* since when there are dead records in files that are not overdue, or 0 */
    bool has_overdue; /* a file may be overdue */
    struct cold_walk walk;
    uint16_t slot_min;
    uint16_t slot_max;

    /* The batch. The job owns these fields from is_submitted until is_read. */
    struct cold_job job;
    struct buffer items;
    struct buffer keys;
    char *values;
    size_t value_bytes;
    size_t items_done;
    bool is_submitted;
    atomic_bool is_read;
};

enum cold_compaction_state {
    COLD_COMPACTION_RESTS,
    COLD_COMPACTION_WAITS, /* for the disk */
    COLD_COMPACTION_GOES_ON,
};

/* One bounded step, which costs a few comparisons if no pass is due. `has_memory` allows the step
 * to bring values back. Never inside a command. */
enum cold_compaction_state cold_compaction_step(struct store *store, bool has_memory);

/* Drops the batch. No job may be pending. */
void cold_compaction_free(struct cold_compaction *compaction);

#endif
