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

#include "node/worker/state/worker.h"

/* Connections that one worker evicts in one period. */
#define CLIENT_EVICTIONS_MAX 128
#define CLIENT_EMERGENCY_BYTES ((size_t)32 * 1024 * 1024)

/* Bytes that maxmemory-clients allows; 0: there is no limit. */
uint64_t client_memory_limit(const struct node *node);
/* Whether other clients can make the connection's output grow without limit. At home. */
bool client_gets_pushes(const struct connection *connection);
/* Once a period, or when it is due: measures, and closes what is too much. */
void client_eviction_step(struct worker *worker);
/* Closes the connection, logs it and counts it as evicted. At home. */
void client_evict(struct connection *connection);

struct victim {
    struct connection *connection;
    size_t bytes;
    bool has_stalled; /* overflow.h */
};

/* The largest connections that may be closed, the largest first. */
struct victims {
    struct victim items[CLIENT_EVICTIONS_MAX];
    uint32_t count;
};

/* Inserts the victim, unless the list is full of larger ones. */
void victims_offer(struct victims *victims, const struct victim *offered);
/* As client_evict(), and frees the output at once if possible. */
void victim_evict(const struct victim *victim);

/* Whether the worker has allocated enough since the last step for an early one. Freed memory also
 * calls for a step while other workers compare their requests with one of this worker. */
static inline bool client_eviction_is_due(struct worker *worker) {
    const int64_t bytes = memory_thread_bytes(&worker->usage.thread);
    if (UNLIKELY(bytes > worker->client_eviction.due_bytes)) {
        return true;
    }
    if (bytes + worker->client_eviction.step_bytes < worker->client_eviction.due_bytes) {
        const int64_t due_bytes = bytes + worker->client_eviction.step_bytes;
        if (UNLIKELY(atomic_load_explicit(&worker->overflow.spared_bytes, memory_order_relaxed) !=
                     0)) {
            return worker->client_eviction.due_bytes - due_bytes >= (int64_t)OUTPUT_PIECE_BYTES_MIN;
        }
        worker->client_eviction.due_bytes = due_bytes;
    }
    return false;
}

/* Whether a step is due while memory is running out. One stop can run the requests of many clients,
 * which cannot be closed before they are at home, so the remaining requests must then wait. */
bool client_eviction_is_urgent(struct worker *worker);

/* Counts the reply of a connection that has come home, since another thread has allocated it. */
static inline void client_eviction_note_arrival(const struct connection *connection) {
    const size_t bytes = connection->reply.buffer.length;
    if (UNLIKELY(bytes >= OUTPUT_PIECE_BYTES_MIN)) {
        connection->home->client_eviction.due_bytes -= (int64_t)bytes;
    }
}

/* The slow half of client_eviction_note_pushes(). */
void client_eviction_check_pushes(struct worker *worker);

/* Counts memory that pushes have taken, without applying the limits. */
static inline void client_eviction_count_pushes(struct worker *worker, size_t bytes) {
    worker->client_eviction.pushed_bytes += bytes;
}

/* Counts memory that pushes to the worker's connections have taken, and applies the limits once it
 * adds up. One script can push any amount, also on the thread of another worker, whose allocations
 * this worker does not see. Any of the worker's connections may be closed. */
static inline void client_eviction_note_pushes(struct worker *worker, size_t bytes) {
    client_eviction_count_pushes(worker, bytes);
    if (UNLIKELY(worker->client_eviction.pushed_bytes >
                 (size_t)worker->client_eviction.step_bytes)) {
        client_eviction_check_pushes(worker);
    }
}

#endif
