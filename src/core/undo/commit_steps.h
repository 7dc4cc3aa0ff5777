/* Commit steps: the steps of two-phase commit in a range of the WAL. tarn-cluster combines those of
 * all shards into a recovery point that splits no transaction (undo_cut.py).
 *
 * Each step is a line "KIND ID POSITION NEEDS\n". ID is that of promise_id_format(), and POSITION
 * is the start of the step's group. A recovery point that includes the step must have an offset of
 * at least NEEDS.
 *
 *   KIND  STEP                               NEEDS
 *   p     a part was prepared                0
 *   d     this shard decided to commit       the end of the step's record batch
 *   c     a part committed changes           the end of the last batch that changed or locked one
 *                                            of its slots before; 0 if the range has none
 *   e     a part ended without any change    0
 *
 * Thread: any; blocks.
 */
#ifndef TARN_PAST_COMMIT_STEPS_H
#define TARN_PAST_COMMIT_STEPS_H

#include "core/undo/log_time.h"

#define COMMIT_STEPS_BYTES_MAX ((size_t)8 * 1024 * 1024)

/* Appends the lines of the plan's range, which starts at a record batch. Returns false, and appends
 * to the plan's report, if the WAL cannot be read or the lines exceed COMMIT_STEPS_BYTES_MAX. */
bool commit_steps_read(const struct log_cursor_plan *plan, struct buffer *lines);

#endif
