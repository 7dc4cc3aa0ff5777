/* Lock state: who has locked which store. store/locks.h takes and releases the locks, and has their
 * rules. The accessors of a store's data assert its lock with the functions here.
 *
 * Thread: any, unless noted.
 */
#ifndef TARN_WORKER_LOCK_STATE_H
#define TARN_WORKER_LOCK_STATE_H

#include "base/units.h"

#include <stdatomic.h>
#include <stdint.h>

struct node;
struct worker;

/* The state of a lock: the index of the worker that has it plus one, or 0; and one flag. */
#define LOCKS_HOLDER 0xffU

#define LOCKS_RESERVED 0x100U

/* A worker's locks. Sets of stores are bits, by the index of their workers. Owner: locks,
 * lock_state. */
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
    alignas(CACHE_LINE_BYTES) atomic_bool is_asked; /* another worker waits for one of `taken` */
    atomic_int processor;                           /* on which its tick began */
    atomic_int_least64_t long_since_ms; /* when a command began that may take long; 0: none runs */

    /* The lock of the worker's own store, and a field that it guards. */
    alignas(CACHE_LINE_BYTES) atomic_uint state;
    uint64_t changed; /* a log position behind the store's last change */
};

/* A command counts as long once it has run for this time. */
#define LOCKS_STALLED_MS 5

/* The worker's thread begins. */
void locks_begin_thread(struct worker *worker);

/* Whether the calling thread is that worker's. For assertions. */
bool locks_is_own_thread(const struct worker *worker);

/* The worker that has locked the owner's store, or NULL. */
struct worker *locks_holder_of(const struct worker *owner);

/* Whether the calling thread has locked the store with this index, or holds the stop. For
 * assertions. */
bool locks_is_held(const struct node *node, uint32_t store_index);

/* Whether that worker is in a long command. Any thread. */
bool locks_is_stalled(const struct worker *worker);

/* The index of the first store in a set that is not empty. */
static inline uint32_t locks_first(uint64_t stores) {
    return (uint32_t)__builtin_ctzll(stores);
}

#endif
