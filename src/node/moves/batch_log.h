/* Batch log: reads this node's log, and keeps the effects on a batch of slots that their images do
 * not have yet.
 *
 *   image of slot 7 at position 500:   frame 300  frame 450 | frame 500  frame 620
 *                                      \---- left out ----/ \----- kept ------/
 *
 * Lifecycle: batch_log_init(), batch_log_add_image() for each slot, batch_log_read() again and
 * again, batch_log_destroy(). Thread: one owner's; reading blocks.
 */
#ifndef TARN_REPLICATOR_BATCH_LOG_H
#define TARN_REPLICATOR_BATCH_LOG_H

#include "core/oplog/reader.h"
#include "core/store/database_set.h"
#include "core/store/slot_set.h"

/* A read ends once it has kept so many bytes, or has looked at so many. */
#define BATCH_LOG_KEPT_BYTES ((size_t)128 * 1024)
#define BATCH_LOG_SEEN_BYTES ((size_t)1024 * 1024)

struct batch_log {
    const struct disk *folder;
    const struct slot_set *batch; /* outlives the log */
    struct database_set sharded;  /* the other databases go with SLOT_ANCHOR */
    bool reads_whole_frames;      /* even beyond the limits above; the owner may set this */
    struct oplog_reader *reader;
    uint64_t position; /* the log before it has been read; UINT64_MAX: there is no image yet */
    struct oplog_frame frame; /* the one at that position, with what is left of its content */
    struct buffer report;     /* why the log could not be read */
    uint64_t images[SLOTS];   /* the position of each slot's image; UINT64_MAX: there is none */
};

enum batch_log_status {
    BATCH_LOG_AT_END,
    BATCH_LOG_HAS_MORE,
    BATCH_LOG_FLUSHED, /* a database of the batch was flushed or swapped */
    BATCH_LOG_FAILED,  /* the report says why */
};

void batch_log_init(struct batch_log *log, const struct disk *folder, const struct slot_set *batch,
                    const struct database_set *sharded);
void batch_log_destroy(struct batch_log *log);

/* The slot's image has what the log has before this position. */
void batch_log_add_image(struct batch_log *log, uint16_t slot, uint64_t position);

/* Appends the next entries that are kept. Reads up to `end`, which is the end of a written
 * frame. */
enum batch_log_status batch_log_read(struct batch_log *log, uint64_t end, struct buffer *entries);

#endif
