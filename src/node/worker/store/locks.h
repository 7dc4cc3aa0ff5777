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
 *  6. A worker has no lock while it serves its sockets, sleeps or stands still.
 *  7. A store's time never goes back, unless the clock is set.
 *
 * A lock costs a cache line from another core. So a worker keeps its locks through a group of short
 * commands, and one other worker waits for the end of that group. If a second one has to wait, or
 * the group takes long, they ask for the locks. For the rest of their ticks, those who asked or
 * were asked release their locks after each request.
 *
 * With one worker, and for the executor of a stop, all stores are usable without a lock.
 */
#ifndef TARN_WORKER_LOCKS_H
#define TARN_WORKER_LOCKS_H

#include "base/units.h"

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

struct node;
struct worker;

/* The state of a lock: the index of the worker that has it plus one, or 0; and one flag. */
#define LOCKS_HOLDER 0xffU
#define LOCKS_RESERVED 0x100U

/* A worker's locks. Sets of stores are bits, by the index of their workers. */
struct locks {
    uint64_t usable;
    uint64_t taken;          /* the usable stores that it has locked */
    bool is_contended;       /* it has asked for a lock in this tick, or was asked */
    bool has_reserved;       /* its own store */
    bool still_waits;        /* for its own store: that was busy in this tick */
    uint64_t awaited;        /* the stores for which requests are parked */
    uint64_t borrowed;       /* how often it has locked another worker's store */
    uint64_t busy;           /* how often a store that it needed was locked */
    atomic_uintptr_t thread; /* the worker's, once it runs: locks_is_held() */
    _Alignas(CACHE_LINE_BYTES) atomic_bool is_asked; /* another worker waits for one of `taken` */
    atomic_int processor;                            /* on which its tick began */
    atomic_int_least64_t long_since_ms; /* when a command began that may take long; 0: none runs */

    /* The lock of the worker's own store, and a field that it guards. */
    _Alignas(CACHE_LINE_BYTES) atomic_uint state;
    uint64_t changed; /* a log position behind the store's last change */
};

/* A command counts as long once it has run for this time. */
#define LOCKS_STALLED_MS 5

/* The worker's thread begins. */
void locks_begin_thread(struct worker *worker);
/* Whether the calling thread is that worker's. For assertions. */
bool locks_is_own_thread(const struct worker *worker);
/* Whether the calling thread has locked the store with this index, or holds the stop. For
 * assertions. */
bool locks_is_held(const struct node *node, uint32_t store_index);

/* At the begin of each tick of a node with several workers. */
void locks_begin_tick(struct worker *worker);
/* Whether that worker is in a long command. Any thread. */
bool locks_is_stalled(const struct worker *worker);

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

/* Whether another worker may be waiting for the worker's locks. */
static inline bool locks_are_wanted(const struct locks *locks) {
    return locks->taken != 0 &&
           (locks->is_contended || atomic_load_explicit(&locks->is_asked, memory_order_relaxed));
}

/* All other workers stand still between these two calls, so every store is usable. */
void locks_begin_alone(struct worker *worker);
void locks_end_alone(struct worker *worker);

/* The index of the first store in a set that is not empty. */
static inline uint32_t locks_first(uint64_t stores) {
    return (uint32_t)__builtin_ctzll(stores);
}

#endif
