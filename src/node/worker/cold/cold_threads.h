/* Cold threads: the threads that wait for the disk of cold values. One writer empties the space's
 * queue of buffers. The readers run the space's jobs, and are started as jobs need them.
 *
 * Lifecycle: cold_threads_start(); cold_threads_end() once nobody submits jobs; cold_threads_free()
 * after the stores.
 */
#ifndef TARN_WORKER_COLD_THREADS_H
#define TARN_WORKER_COLD_THREADS_H

#include "core/store/cold/cold_space.h"

#define COLD_READERS_MAX 32

/* Makes a space from the plan's disk, secret and sizes, and takes the disk over. NULL with errno:
 * the system gives no thread. */
struct cold_space *cold_threads_start(const struct cold_space_plan *plan);
/* Runs the jobs that were submitted, and ends the threads. */
void cold_threads_end(struct cold_space *space);
/* Closes the files and the disk, and frees the space. */
void cold_threads_free(struct cold_space *space);

#endif
