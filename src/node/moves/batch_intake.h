/* Batch intake: the target's end of the payloads of one batch. The workers apply them
 * (node/worker/running/move_work.h), and this tells when the shard keeps the result.
 *
 * The shard keeps the data when
 *  1. the log has the images on disk, whatever appendfsync says. The source drops its copy of old
 *     data on this word;
 *  2. the log has the later effects as safely as a client's write, and on disk if a write spans
 *     payloads or slots;
 *  3. every replica that could succeed this node has all of it.
 *
 * With save rules and no WAL on disk, snapshots take the place of 1 (shard_save.h).
 *
 * Lifecycle: batch_intake_new(), batch_intake_free(). Thread: the replicator's.
 */
#ifndef TARN_REPLICATOR_BATCH_INTAKE_H
#define TARN_REPLICATOR_BATCH_INTAKE_H

#include "node/moves/move_side.h"

/* The move fails if the target's disk takes no writes for so long. */
#define BATCH_INTAKE_DISK_MS 3000

struct batch_intake;

struct batch_intake *batch_intake_new(struct moves *moves, const struct slot_set *batch);
void batch_intake_free(struct batch_intake *intake);

/* As in struct move_target_data. */
void batch_intake_take(struct batch_intake *intake, struct span payload);
void batch_intake_keep(struct batch_intake *intake);
void batch_intake_progress(struct batch_intake *intake, struct move_target_progress *progress);

#endif
