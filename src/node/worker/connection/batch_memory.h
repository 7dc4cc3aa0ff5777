/* Memory checks for the log records of a script or transaction, which stay in the worker's batch
 * until it ends. A few commands can write far more than they keep, so maxmemory does not bound the
 * batch. The available memory does (base/headroom.h).
 *
 * The checks apply between batch_memory_begin() and batch_memory_end(). A transaction and its
 * scripts share one allowance. After a refusal, all later writes of the request are refused too.
 * Writes that have succeeded elsewhere must bypass batch_memory_admit(). Thread: the worker's.
 */
#ifndef TARN_WORKER_BATCH_MEMORY_H
#define TARN_WORKER_BATCH_MEMORY_H

#include "base/headroom.h"
#include "core/commands/effect_codec.h"
#include "core/execute/transaction.h"
#include "node/worker/state/worker.h"

#define BATCH_MEMORY_OOM "OOM command not allowed: not enough memory for the log records"

/* The slow path of batch_memory_write(). */
void batch_memory_write_growing(struct worker *worker, const struct effect_record *record);

/* Adds a log record to the worker's batch, and publishes any growth at once. Other workers measure
 * the memory during a long request, and would otherwise evict keys for its log records. */
static inline void batch_memory_write(struct worker *worker, const struct effect_record *record) {
    struct buffer *bytes = &worker->batch.bytes;
    const size_t record_bytes = EFFECT_OVERHEAD_BYTES_MAX + record->key.length +
                                record->effect.field.length + record->effect.value.length;
    if (LIKELY(record->effect.block == NULL && record_bytes <= bytes->capacity - bytes->length)) {
        effect_write(bytes, record);
    } else {
        batch_memory_write_growing(worker, record);
    }
}

/* Begins the checks for a request. The records of earlier requests do not use up its allowance. */
static inline void batch_memory_begin(struct worker *worker) {
    worker->batch_memory.allowed_bytes = oplog_batch_bytes(&worker->batch) + HEADROOM_SMALL_BYTES;
    worker->expanded_bytes = 0;
}

/* Raises the allowance by the arguments of a transaction's writes and scripts, so that only larger
 * results can be refused halfway. Returns false if those arguments do not fit. */
bool batch_memory_reserve(struct worker *worker, const struct connection *connection);

/* The slow path of batch_memory_admit(). */
bool batch_memory_check(struct worker *worker);

/* Admits the request's next command. Returns false if it must be refused. */
static inline bool batch_memory_admit(struct worker *worker, const struct command *command) {
    return LIKELY(oplog_batch_bytes(&worker->batch) <= worker->batch_memory.allowed_bytes) ||
           worker->batch_memory.allowed_bytes == 0 || (command->flags & COMMAND_WRITE) == 0 ||
           batch_memory_check(worker);
}

/* Ends the checks. */
static inline void batch_memory_end(struct worker *worker) {
    worker->batch_memory.allowed_bytes = 0;
    worker->batch_memory.is_refused = false;
}

#endif
