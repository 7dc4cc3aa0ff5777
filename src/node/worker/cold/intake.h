/* Intake: backpressure for data that no client brings: at a start, on a replica, in an import, and
 * at the target of a move. Such data cannot be refused. It waits while compression or spilling
 * makes room, and it stays in memory if no room can be made.
 *
 * Unless a function says otherwise, the node need not have a cold space. No function may be called
 * inside a data command.
 */
#ifndef TARN_WORKER_INTAKE_H
#define TARN_WORKER_INTAKE_H

#include "core/commands/effect_codec.h"
#include "node/worker/state/worker.h"

/* Whether the values of an image should go straight to disk (core/store/cold/cold_arrivals.h). */
bool intake_goes_to_disk(const struct node *node);
/* Whether spilling has to wait for the disk now. Any thread. */
bool intake_disk_is_behind(const struct node *node);

/* Compresses or spills a bounded amount. Returns whether the next chunk of an image, or the next
 * frames, may come in. If not, the worker has another tick within a millisecond. */
bool intake_make_room(struct worker *worker, bool is_image);

/* The next functions are for code that cannot return to its loop. They wait for the disk. */

/* Under a stop: spills until memory is below maxmemory. */
void intake_wait(const struct node *node);
/* Between two effects or imported keys, with these stores (bits) locked. If memory is more than
 * slack_bytes above maxmemory, spills more than the stores have just grown by. */
void intake_bound(const struct node *node, uint64_t stores, size_t slack_bytes);
/* intake_bound() after a command of a script or of EXEC, if node_can_shrink(). One script
 * may use more values than memory holds. */
void intake_bound_group(struct worker *worker);
/* For replay.prepare, if node_compresses(). A small log record can create or decompress a large
 * value. The context is the node. */
void intake_prepare_effect(void *context, const struct effect_record *record);
/* intake_bound() and compaction for struct import_room, under a stop. The context is the node. */
void intake_bound_import(void *context);

#endif
