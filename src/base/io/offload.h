/* Offload: runs one blocking job at a time on a helper thread, so that the owner can limit how long
 * it waits. The thread starts with the first job. If the system refuses the thread, the job runs on
 * the caller's thread.
 *
 * One owner, one thread at a time.
 */
#ifndef TARN_IO_OFFLOAD_H
#define TARN_IO_OFFLOAD_H

#include "base/io/thread.h"

#include <stdint.h>

struct offload;

/* Creates an idle offload whose thread will be of this kind. */
struct offload *offload_new(enum thread_kind kind);
/* Waits for the current job, and ends the thread. */
void offload_free(struct offload *offload);

/* Starts a job. The previous one must have finished. The job owns its argument until
 * offload_wait() returns true. */
void offload_start(struct offload *offload, void (*run)(void *argument), void *argument);
/* Waits for the job for at most wait_ms; UINT64_MAX means no limit. Returns true if no job is
 * running. */
bool offload_wait(struct offload *offload, uint64_t wait_ms);

#endif
