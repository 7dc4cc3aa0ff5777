/* Undo run: the thread of one job.
 *
 *   HISTORY        the node's files -> changes
 *   FIND           the node's files -> moment
 *   DIFF, APPLY    the node's files, or a supplied snapshot -> moment -> parts -> lanes
 *   EXPORT         the node's files -> moment -> parts -> a temporary file -> the client
 *
 * The node keeps its log and bases until the effects are sorted aside. The thread builds the next
 * part while the workers compare the last one.
 */
#ifndef TARN_UNDO_UNDO_RUN_H
#define TARN_UNDO_UNDO_RUN_H

/* For thread_start(), with a struct undo_job. Finishes the job. */
void undo_run(void *context);

#endif
