/* Undo: the jobs of the command UNDO. A node runs one at a time, on a thread of its own.
 *
 *   undo_commands.c   the subcommands: begin a job, ask for its state, pass its file
 *   undo_run.c        the job's thread: finds the moment, and rebuilds it part by part (core/undo/)
 *   undo_lanes.c      the workers compare each part with their stores, and write
 *   undo_newer.c      finds the keys that clients have written since the damage
 *   undo_transfer.c   an export on its way to the client, or a supplied past on its way here
 *
 * Lifecycle: undo_new(); undo_end() while the workers still run; undo_free(). Thread: the main
 * thread for these, any worker for the others.
 */
#ifndef TARN_UNDO_UNDO_H
#define TARN_UNDO_UNDO_H

#include "node/undo/undo_job.h"

/* UNDO STATUS knows the last jobs up to this number, including the running one. */
#define UNDO_JOBS_KEPT 8

struct undo *undo_new(void);
/* Cancels the running job, and waits for its thread. No job begins afterwards. */
void undo_end(struct undo *undo);
void undo_free(struct undo *undo);

/* Takes the job over and begins it. Answers its id, or 0 after appending the reason to `error`. */
uint64_t undo_begin(struct undo *undo, struct undo_job *job, struct buffer *error);

/* The job with its mutex locked, or NULL if none has this id. It is good until
 * undo_unlock_job(). */
struct undo_job *undo_lock_job(struct undo *undo, uint64_t id);
void undo_unlock_job(struct undo *undo, struct undo_job *job);

extern const struct command undo_commands[];

#endif
