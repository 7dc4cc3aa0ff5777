/* Client eviction: closes the connections that take most memory when all together take more than
 * maxmemory-clients.
 *
 * Each worker measures its own connections once a period, and publishes their sum and the largest
 * of them; while the node's sum is too large, the worker that has the largest connection of all
 * closes it, up to CLIENT_EVICTIONS_MAX in a period. Those that said CLIENT NO-EVICT ON count, but
 * stay.
 *
 * A period is long enough for buffers to displace a small cache. So a worker also measures whenever
 * it has allocated a fraction of the limit. While the process is about to run out of memory
 * (base/headroom.h), the limit is at most CLIENT_EMERGENCY_BYTES, even without maxmemory-clients.
 */
#ifndef TARN_WORKER_CLIENT_EVICTION_H
#define TARN_WORKER_CLIENT_EVICTION_H

#include "node/worker/worker.h"

/* Connections that one worker evicts in one period. */
#define CLIENT_EVICTIONS_MAX 128
#define CLIENT_EMERGENCY_BYTES ((size_t)32 * 1024 * 1024)

/* Bytes that maxmemory-clients allows; 0: there is no limit. */
uint64_t client_memory_limit(const struct node *node);
/* Once a period, or when it is due: measures, and closes what is too much. */
void client_eviction_step(struct worker *worker);
/* Closes the connection, logs it and counts it as evicted. At home. */
void client_evict(struct connection *connection);

/* Whether the worker has allocated enough since the last step for an early one. */
static inline bool client_eviction_is_due(struct worker *worker) {
    const int64_t bytes = memory_thread_bytes(&worker->memory);
    if (UNLIKELY(bytes > worker->clients_due_bytes)) {
        return true;
    }
    if (bytes + worker->clients_step_bytes < worker->clients_due_bytes) {
        worker->clients_due_bytes = bytes + worker->clients_step_bytes;
    }
    return false;
}

/* The slow half of client_eviction_note_pushes(). */
void client_eviction_check_pushes(struct worker *worker);

/* Counts bytes that were pushed to the worker's connections, and applies the limits once they add
 * up. One script can push any amount, also on the thread of another worker, whose allocations this
 * worker does not see. Any of the worker's connections may be closed. */
static inline void client_eviction_note_pushes(struct worker *worker, size_t bytes) {
    worker->pushed_bytes += bytes;
    if (UNLIKELY(worker->pushed_bytes > (size_t)worker->clients_step_bytes)) {
        client_eviction_check_pushes(worker);
    }
}

#endif
