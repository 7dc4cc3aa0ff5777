#include "node/worker/batch_memory.h"

/* The future size of a batch. */
struct batch_size {
    size_t bytes;
    size_t buffer_bytes; /* the part that is not in shared blocks */
};

/* Returns the size of the worker's batch. */
static struct batch_size size_of(const struct worker *worker) {
    return (struct batch_size){.bytes = oplog_batch_bytes(&worker->batch),
                               .buffer_bytes = worker->batch.bytes.length};
}

/* Returns whether such a batch can be logged, and can grow until its next check. A growing buffer
 * may be copied, and a WAL in memory copies the blocks too. */
static bool fits(const struct worker *worker, struct batch_size size) {
    const struct node_state *state = node_state(worker->node);
    const size_t copied_bytes = size.buffer_bytes + (state->log_memory != NULL ? size.bytes : 0);
    const size_t growth_bytes = headroom_next_check(size.bytes) - size.bytes;
    return state->log == NULL || headroom_fits(copied_bytes + growth_bytes + HEADROOM_SMALL_BYTES);
}

bool batch_memory_fits_transaction(const struct worker *worker,
                                   const struct transaction *transaction) {
    if (LIKELY(transaction->queued_bytes <= HEADROOM_SMALL_BYTES)) {
        return true;
    }
    const size_t allowed_bytes = batch_memory_allowance(worker);
    struct batch_size size = size_of(worker);
    for (uint32_t i = 0; i < transaction->commands_count; i++) {
        const struct queued_command *queued = &transaction->commands[i];
        for (uint32_t arg = 0;
             arg < queued->args_count && (queued->command->command->flags & COMMAND_DENY_OOM) != 0;
             arg++) {
            const size_t length = queued->args[arg].length;
            size.bytes += length;
            size.buffer_bytes += length < BLOCK_BYTES_MIN ? length : 0;
        }
    }
    return size.bytes <= allowed_bytes || fits(worker, size);
}

bool batch_memory_check(const struct worker *worker, const struct command *command,
                        size_t *allowed_bytes) {
    const struct batch_size size = size_of(worker);
    /* Writes that add no data get a second allowance, so that a script can clean up. */
    const size_t extra_bytes = (command->flags & COMMAND_DENY_OOM) != 0 ? 0 : HEADROOM_SMALL_BYTES;
    if ((command->flags & COMMAND_WRITE) == 0 || size.bytes <= *allowed_bytes + extra_bytes) {
        return true;
    }
    if (!fits(worker, size)) {
        return false;
    }
    *allowed_bytes = headroom_next_check(size.bytes);
    return true;
}
