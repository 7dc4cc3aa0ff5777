/* Locks: any worker may use any store, one at a time. Each store has one lock, and a request runs
 * on the thread that read it while that thread has the locks of the request's stores.
 *
 *   free --[locks_take(), locks_try()]--> locked --[locks_release()]--> free
 *
 * Rules
 *  1. A worker touches only the stores in `usable`. That goes for its own store, too, and for the
 *     state that belongs to a store, such as its cut. Test builds assert this in worker_store(),
 *     worker_store_state() and node_slot().
 *  2. Before a store is released, the effects on it go to the log's open frame, and its key events
 *     to the listeners' workers. So log and listeners get the changes of a key in their order.
 *  3. Nobody waits for a lock for long, so there is no deadlock. A request that finds its store
 *     busy travels to the store's own worker.
 *  4. That worker reserves the store and goes on with other work. Others leave a reserved store
 *     alone, and the worker is woken when it is free. So nobody starves.
 *  5. A worker that is in a long command is stalled. Nobody travels to it, and its reservation does
 *     not count.
 *  6. A worker has no lock in its read and write stages, or while it sleeps or stands still. Only
 *     a busy script serves sockets with its locks.
 *  7. A store's time never goes back, unless the clock is set.
 *
 * A lock costs a cache line from another core. So a worker keeps its locks through a group of short
 * commands, and one other worker waits for the end of that group. If a second one has to wait, or
 * the group takes long, they ask for the locks. A worker that has asked releases its locks after
 * each request, for the rest of its tick. A worker that was asked releases them once, and does so
 * for the rest of its tick only if some worker is waiting for the end of a group.
 *
 * With one worker, and for the executor of a stop, all stores are usable without a lock.
 */
#ifndef TARN_WORKER_LOCKS_H
#define TARN_WORKER_LOCKS_H

#include "base/units.h"
#include "node/worker/state/worker.h"

#include <stdatomic.h>
#include <stdint.h>

struct worker;

/* At the begin of each tick of a node with several workers. */
void locks_begin_tick(struct worker *worker);

/* Locks these stores for a request, and may release all others for that. Returns 0, or the bit of
 * a store that stayed busy. Then the worker has no lock, and has reserved the store if it is its
 * own. */
uint64_t locks_take(struct worker *worker, uint64_t stores);
/* Locks these stores, too, in the middle of a command. False: one stayed busy, or has waiting
 * commands that must be served first. Locks that it had before are kept in any case. */
bool locks_try(struct worker *worker, uint64_t stores);
/* The same without any wait. */
bool locks_try_at_once(struct worker *worker, uint64_t stores);
/* Calls `visit` for the owner, unless its store is busy, and keeps no new lock. The function must
 * not emit log records or key events. */
void locks_visit(struct worker *worker, struct worker *owner, void (*visit)(struct worker *owner));
/* The two halves of locks_visit(), for a store that is not usable. The first returns false if the
 * store is busy. */
bool locks_begin_visit(struct worker *worker, struct worker *owner);
void locks_end_visit(struct worker *worker, struct worker *owner);
/* Locks the worker's own store for its housekeeping. If that is urgent and the store is busy, the
 * store is reserved. */
bool locks_take_own(struct worker *worker, bool is_urgent);
/* Releases all locks. Not between two effects of one group. */
void locks_release(struct worker *worker);
/* Ends the reservation of the worker's own store, if the worker has had its turn. */
void locks_end_reservation(struct worker *worker);
/* Whether the requests that are parked for a store may get it now. Returns false while long
 * commands have all of `awaited`, and then schedules another tick. */
bool locks_may_retry(struct worker *worker);

/* Whether a key is ready in one of these stores, which are usable, and has not been served yet. */
static inline bool locks_have_ready_keys(const struct worker *worker, uint64_t stores) {
    for (uint64_t left = stores; left != 0; left &= left - 1) {
        if (!list_is_empty(&worker->node->keyspace->stores[locks_first(left)]->watches.ready)) {
            return true;
        }
    }
    return false;
}

/* Whether another worker may be waiting for the worker's locks. */
static inline bool locks_are_wanted(const struct locks *locks) {
    return locks->taken != 0 &&
           (locks->is_contended || atomic_load_explicit(&locks->is_asked, memory_order_relaxed));
}

/* All other workers stand still between these two calls, so every store is usable. */
void locks_begin_alone(struct worker *worker);
void locks_end_alone(struct worker *worker);

#endif
