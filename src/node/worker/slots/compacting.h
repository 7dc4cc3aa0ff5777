/* Compacting: runs the compaction of a node's stores (core/store/compaction/README.md), and makes
 * the allocator release its free pages.
 *
 * A store with waste gets a few steps from its own worker in each millisecond. In addition, a
 * worker whose writes allocate memory takes steps in every such store, because memory can grow in
 * one store while the waste is in another. The growth of client buffers is charged to all stores.
 *
 * node.compacting is NULL in tests without a server. No function may be called inside a data
 * command.
 */
#ifndef TARN_WORKER_COMPACTING_H
#define TARN_WORKER_COMPACTING_H

#include "node/worker/state/worker.h"

/* Writes pay for their allocations in portions of this size. */
#define COMPACTING_GROWTH_BYTES ((size_t)128 * 1024)
/* With this variable set to "yes", a test build moves objects after every command and tick. */
#define COMPACTING_DRILL_VARIABLE "TARN_TEST_MOVING"

/* Called before the workers start, and after they have ended. */
struct compacting *compacting_new(const struct keyspace *keyspace);
void compacting_free(struct compacting *compacting);

/* Logs a warning if activedefrag is off. */
void compacting_warn_if_off(const struct store_options *options);
/* Renews the waste budget from a measurement of the allocator. Any worker. */
void compacting_note_totals(const struct node *node, const struct memory_totals *totals);

/* Charges the worker for the growth of a store that it is about to release. */
static inline void compacting_take_growth(struct worker *worker, struct store *store) {
    worker->compacting.grown_bytes += heap_take_growth(&store->heap);
}

/* Whether the worker's writes call for compacting_step(). */
static inline bool compacting_is_owed(const struct worker *worker) {
    return worker->compacting.grown_bytes + worker_store(worker)->heap.grown_bytes >=
           COMPACTING_GROWTH_BYTES;
}

/* Does the work of one tick. The worker has locked its own store. */
void compacting_step(struct worker *worker);

/* The slow half of compacting_keep_up(). */
void compacting_pay(struct worker *owner, uint64_t stores);

/* Pays for the allocations in these locked stores (bits) at once. For work that can allocate
 * without limit in one tick: scripts, transactions, log records and imports. */
static inline void compacting_keep_up(const struct node *node, uint64_t stores) {
    for (uint64_t left = stores; left != 0; left &= left - 1) {
        struct worker *owner = node->workers[locks_first(left)];
        if (UNLIKELY(worker_store(owner)->heap.grown_bytes >= COMPACTING_GROWTH_BYTES)) {
            compacting_pay(owner, stores);
        }
    }
}

/* Moves objects of these locked stores if COMPACTING_DRILL_VARIABLE asks for it. */
void compacting_drill(const struct node *node, uint64_t stores);

/* Asks all stores to compact now, for MEMORY PURGE. Returns the number of the request. Every worker
 * is woken when a store has completed it. */
uint64_t compacting_request(const struct node *node);
bool compacting_has_completed(const struct node *node, uint64_t request);

/* Returns the duration of the longest current run in milliseconds, or -1 if there is none. Any
 * thread. */
int64_t compacting_running_ms(const struct node *node);

#endif
