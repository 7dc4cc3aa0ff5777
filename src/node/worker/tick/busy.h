/* Busy: what becomes of clients while a script runs for longer than busy-reply-threshold. Its
 * worker answers them in between, and those of the workers that stand still for it: with BUSY,
 * unless the command has COMMAND_ALLOW_BUSY.
 *
 * Replies that may show changes of the script, or of commands that are not in the log yet, stay
 * where they are. Thread: that of the worker that runs the script.
 */
#ifndef TARN_WORKER_BUSY_H
#define TARN_WORKER_BUSY_H

#include "node/worker/state/worker.h"

/* error: what others are answered. has_written: the script has changed data. */
void busy_begin(struct worker *worker, const char *error, bool has_written);
/* Serves the clients that have sent something. */
void busy_step(struct worker *worker);
void busy_end(struct worker *worker);

#endif
