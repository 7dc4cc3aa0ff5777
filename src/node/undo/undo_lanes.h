/* Undo lanes: the workers compare a part of the past with their stores (core/undo/difference.h), a
 * bounded step per tick. Each worker is a lane.
 *
 *  1. An APPLY writes only when and where a client could: it waits for pauses, leases, held slots
 *     and keys, and room in the log. It fails on a node that is no primary.
 *  2. A slot that the shard does not have whole when its turn comes is left, and named in the job.
 *  3. A key gets its old value only if that fits below maxmemory. No key is evicted for it. With
 *     cold-size-max, the write waits until other values have gone to disk.
 *  4. The log has the job's note before its first write. The writes of each step stand between
 *     NOTE_UNDO_BEGIN and NOTE_UNDO_END.
 *
 * Lifecycle: undo_lanes_new(); for each part undo_lanes_begin() and undo_lanes_wait();
 * undo_lanes_confirm(); undo_lanes_free(). Thread: the job's.
 */
#ifndef TARN_UNDO_UNDO_LANES_H
#define TARN_UNDO_UNDO_LANES_H

#include "node/undo/undo_newer.h"

/* The job fails if it cannot write for so long. */
#define UNDO_WAIT_SECONDS 30

struct undo_lanes;

/* `newer` is NULL unless the job keeps newer keys. */
struct undo_lanes *undo_lanes_new(struct undo_job *job, struct undo_newer *newer);
void undo_lanes_free(struct undo_lanes *lanes);

void undo_lanes_begin(struct undo_lanes *lanes, const struct past_part *part);
/* Returns when no worker uses the part any more, also after a failure. */
void undo_lanes_wait(struct undo_lanes *lanes);
/* Waits until all writes are as safe as appendfsync and write-quorum promise, or the job fails. */
void undo_lanes_confirm(struct undo_lanes *lanes);

#endif
