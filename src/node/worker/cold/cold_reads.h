/* Cold reads: a worker has cold values read, and goes on with other work meanwhile.
 *
 *   cold_batch_new() -> cold_batch_add() ... -> cold_batch_start() -> the batch is read
 *                    -> cold_batch_warm() right before each use of a value -> cold_batch_free()
 *
 * A batch knows records, not keys. A record never changes, and the batch holds its file. So a key
 * may be changed, renamed, moved or deleted at any time: cold_batch_warm() looks for the record
 * that the key has then.
 *
 * The values of batches do not count against maxmemory. Each user bounds its own batches.
 * One thread at a time uses a batch. Once the batch has started, that may be any thread.
 */
#ifndef TARN_WORKER_COLD_READS_H
#define TARN_WORKER_COLD_READS_H

#include "base/histogram.h"
#include "core/store/cold/cold.h"

/* Reads of the disk that one tick starts. */
#define TICK_COLD_READS_MAX 64

struct worker;
struct cold_batch;

/* Runs on the worker that has started the batch, early in a later tick, without any store. */
typedef void (*cold_batch_done)(struct worker *worker, void *context);

struct cold_batch *cold_batch_new(void);
/* Adds the result of cold_record_of(), while the store is still locked. Duplicates are allowed. */
void cold_batch_add(struct cold_batch *batch, const struct cold_record *record);
/* The bytes of all values that were added. A duplicate may count again. */
size_t cold_batch_bytes(const struct cold_batch *batch);

/* Has a batch with at least one record read. The reads go to the disk at the end of the worker's
 * tick. On that worker's thread. */
void cold_batch_start(struct worker *worker, struct cold_batch *batch, cold_batch_done done,
                      void *context);
/* In place of cold_batch_start(), on any thread: waits while the space's threads read the batch.
 * Returns the number of values. */
size_t cold_batch_read(struct cold_batch *batch);
bool cold_batch_is_read(const struct cold_batch *batch);

/* The record's value. NULL: the batch lacks the record, or is not read yet. */
const char *cold_batch_find(const struct cold_batch *batch, const struct cold_record *record);
/* Warms the cold value at the place. False: cold_batch_find() does not have the value. */
bool cold_batch_warm(const struct cold_batch *batch, const struct place *place);

/* At any time; NULL is allowed. If the worker that has started the batch frees it, `done` is not
 * called any more. If another thread does, `done` may still be called. */
void cold_batch_free(struct cold_batch *batch);

/* The durations of all workers' reads in microseconds, from a read's start until its worker has the
 * result. The histogram's maximum is the end of a bucket. Any thread. */
void cold_reads_durations(const struct cold_space *space, struct histogram *durations_us);

/* ---- for the tick of a worker that has worker.cold_reads ---- */

/* Takes the reads that the kernel has ended. */
void cold_reads_collect(struct worker *worker);
/* Sends the next reads of all started batches to the disk together. */
void cold_reads_submit(struct worker *worker);

/* Gives up all reads. The threads of the workers and of the cold space have ended, and the worker's
 * posts have run. */
void cold_reads_free(struct worker *worker);

#endif
