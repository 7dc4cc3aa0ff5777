/* Undo newer: tells a job with KEEPNEWER which keys clients have written since the damage. The
 * marks of these keys (core/undo/later_writes.h) have three sources:
 *
 *   the argument MARKS  what the logs of other nodes say, for slots that have moved
 *   this node's log     up to a stop of all workers
 *   the workers         each write from that stop on; only on a primary
 *
 * A worker marks a key while it has the key's store, and a lane asks while it has that store. So no
 * write falls between the question and the lane's own write.
 *
 * Lifecycle: undo_newer_new(), undo_newer_read(), the lanes' questions, undo_newer_free().
 * Thread: the job's, unless a function says otherwise.
 */
#ifndef TARN_UNDO_UNDO_NEWER_H
#define TARN_UNDO_UNDO_NEWER_H

#include "node/undo/undo_job.h"

struct undo_newer;

/* The job's choice is complete. For a DIFF or APPLY, begins to watch the workers' writes, and moves
 * the job's log_end behind all earlier ones. */
struct undo_newer *undo_newer_new(struct undo_job *job);
void undo_newer_free(struct undo_newer *newer); /* NULL is allowed */

/* Reads MARKS, and the files, which reach to the job's log_end. False: the job has failed. */
bool undo_newer_read(struct undo_newer *newer, const struct past_files *files,
                     const struct past_pace *pace);
/* Passes the marks to the client of UNDO MARKS. */
void undo_newer_send(const struct undo_newer *newer);

/* The other functions run on a lane's worker, which has its store. */

/* Whether all writes to the slot are known. They are not if the slot has been away. */
bool undo_newer_knows_slot(const struct undo_newer *newer, uint16_t slot);
/* Returns the key's KEY_MARK_* bits. With DAMAGED, a key that the damage did not write counts as
 * newer: an eviction or another undo has changed it. */
unsigned undo_newer_marks(const struct undo_newer *newer, const struct place *place);
/* While this is set, the worker's writes are those of the undo, and get no marks. */
void undo_newer_set_writing(struct undo_newer *newer, const struct worker *worker, bool is_writing);

#endif
