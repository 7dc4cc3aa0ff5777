/* Memory checks for the log records of a script or transaction, which stay in the worker's batch
 * until it ends. A few commands can write far more than they keep, so maxmemory does not bound the
 * batch. The available memory does (base/headroom.h).
 *
 * Writes that have succeeded elsewhere must not be checked: the caller exempts them. Thread: the
 * worker's.
 */
#ifndef TARN_WORKER_BATCH_MEMORY_H
#define TARN_WORKER_BATCH_MEMORY_H

#include "base/headroom.h"
#include "core/execute/transaction.h"
#include "node/worker/worker.h"

#define BATCH_MEMORY_OOM "OOM command not allowed: not enough memory for its log records"

/* Returns whether the memory suffices to log the arguments of the transaction's writes. */
bool batch_memory_fits_transaction(const struct worker *worker,
                                   const struct transaction *transaction);

/* Returns the batch size up to which a script or transaction that begins now needs no check. The
 * records of earlier requests must not make a small script fail halfway. */
static inline size_t batch_memory_allowance(const struct worker *worker) {
    return oplog_batch_bytes(&worker->batch) + HEADROOM_SMALL_BYTES;
}

/* The slow path of batch_memory_admits(). */
bool batch_memory_check(const struct worker *worker, const struct command *command,
                        size_t *allowed_bytes);

/* Returns whether the next command may run. Raises *allowed_bytes if the memory suffices. */
static inline bool batch_memory_admits(const struct worker *worker, const struct command *command,
                                       size_t *allowed_bytes) {
    return LIKELY(oplog_batch_bytes(&worker->batch) <= *allowed_bytes) ||
           batch_memory_check(worker, command, allowed_bytes);
}

#endif
