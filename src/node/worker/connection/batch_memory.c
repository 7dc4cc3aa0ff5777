#include "node/worker/connection/batch_memory.h"

#include "node/worker/request/client_transaction.h"

/* Address space is left for this many readers of the WAL, each with a copy of the batch. */
#define READERS 2
/* A buffer that grows gets at most this multiple of the bytes that it needs. */
#define GROWTH_FACTOR 2

/* The size of a batch. */
struct batch_size {
    size_t bytes;
    size_t buffer_bytes; /* the part that is not in shared blocks */
};

/* A new buffer is published before it is allocated, because copying the old one can take long. */
void batch_memory_write_growing(struct worker *worker, const struct effect_record *record) {
    struct oplog_batch *batch = &worker->batch;
    const struct effect *effect = &record->effect;
    const size_t needed_bytes = batch->bytes.length + EFFECT_OVERHEAD_BYTES_MAX +
                                record->key.length + effect->field.length +
                                (effect->block == NULL ? effect->value.length : 0);
    if (needed_bytes > batch->bytes.capacity) {
        atomic_fetch_add(&worker->usage.batch_bytes, GROWTH_FACTOR * needed_bytes);
    }
    if (effect_write(&batch->bytes, record)) {
        oplog_batch_add_block(batch, effect->block);
    }
    worker_publish_batch(worker);
}

/* Returns the size of the worker's batch. */
static struct batch_size size_of(const struct worker *worker) {
    return (struct batch_size){.bytes = oplog_batch_bytes(&worker->batch),
                               .buffer_bytes = worker->batch.bytes.length};
}

/* Returns whether the worker's batch can reach this size, be logged, and grow until its next check.
 * A growing buffer may be copied, and a WAL in memory copies the blocks too. A reader of the WAL,
 * such as a replica's link or the replay at startup, also needs a copy, but does not grow it. */
static bool fits(const struct worker *worker, struct batch_size size) {
    const struct node_state *state = node_state(worker->node);
    const size_t copied_bytes = size.buffer_bytes + (state->log_memory != NULL ? size.bytes : 0);
    const size_t growth_bytes = (size.buffer_bytes - worker->batch.bytes.length) +
                                (headroom_next_check(size.bytes) - size.bytes);
    return state->log == NULL ||
           (headroom_fits_with_spare(copied_bytes + growth_bytes + HEADROOM_SMALL_BYTES,
                                     READERS * size.bytes) &&
            headroom_has_pages(size.bytes + growth_bytes));
}

bool batch_memory_reserve(struct worker *worker, const struct connection *connection) {
    const struct transaction *transaction = connection->transaction;
    if (LIKELY(transaction->queued_bytes <= HEADROOM_SMALL_BYTES)) {
        worker->batch_memory.allowed_bytes += transaction->queued_bytes;
        return true;
    }
    const struct needs needs = transaction_needs(worker, connection);
    struct batch_size size = size_of(worker);
    size.bytes += needs.log_bytes;
    size.buffer_bytes += needs.log_buffer_bytes;
    if (size.bytes > worker->batch_memory.allowed_bytes && !fits(worker, size)) {
        return false;
    }
    worker->batch_memory.allowed_bytes = size.bytes + HEADROOM_SMALL_BYTES;
    return true;
}

bool batch_memory_check(struct worker *worker) {
    const struct batch_size size = size_of(worker);
    worker->batch_memory.is_refused = worker->batch_memory.is_refused || !fits(worker, size);
    if (!worker->batch_memory.is_refused) {
        worker->batch_memory.allowed_bytes = headroom_next_check(size.bytes);
    }
    return !worker->batch_memory.is_refused;
}
