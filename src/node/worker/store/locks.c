#define _GNU_SOURCE 1

#include "node/worker/store/locks.h"

#include "base/io/clock.h"
#include "node/worker/connection/gate.h"
#include "node/worker/connection/refusal.h"
#include "node/worker/pubsub/notices.h"
#include "node/worker/request/key_holds.h"
#include "node/worker/slots/compacting.h"
#include "node/worker/slots/removal.h"
#include "node/worker/state/deadlines.h"

#include <sched.h>

/* A group of short commands mostly ends within this time, ... */
#define GROUP_US 100
/* ... and one of them within this. */
#define COMMAND_US 5
/* If it does not, its thread may have lost its processor to this one: it gets it back so often. */
#define YIELDS_MAX 2

static void pause_processor(void) {
#if defined(__x86_64__) || defined(__i386__)
    __builtin_ia32_pause();
#elif defined(__aarch64__)
    __asm__ volatile("isb");
#endif
}

void locks_begin_tick(struct worker *worker) {
    worker->locks.is_contended = false;
    worker->locks.still_waits = false;
    atomic_store_explicit(&worker->locks.processor, sched_getcpu(), memory_order_relaxed);
}

/* ---- one store ---- */

/* The worker has just locked the owner's store. Takes over what it must know of that store. */
static void enter(struct worker *worker, struct worker *owner) {
    ASSERT_IN_TESTS(worker_may_touch(worker));
    struct store *store = worker_store(owner);
    worker->locks.taken |= worker_bit(owner);
    worker->locks.usable |= worker_bit(owner);
    worker->locks.borrowed += owner != worker;
    tick_work_enter(&worker->work, store);
    gate_follow_position(worker, owner->locks.changed);
    if (store->now_ms < worker->now_ms) {
        store_tick(store, worker->now_ms);
    }
    worker->is_late |= store->now_ms > worker->now_ms;
    if (UNLIKELY(store->watches.queues != 0)) {
        store->watches.alarm = &worker->may_hold;
    }
    worker->may_hold |= store->open_cut != NULL || !list_is_empty(&store->watches.ready);
    if (UNLIKELY(key_holds_any(worker->node))) {
        refusal_refresh(worker); /* The store's last holder may have held a key. */
    }
    notices_receive(worker); /* Events of the store's earlier changes come before the next ones. */
}

/* Unlocks the owner's store, and wakes the owner if it waits for the store or has work in it. */
static void leave(struct worker *worker, struct worker *owner) {
    ASSERT_IN_TESTS(locks_holder_of(owner) == worker);
    struct store *store = worker_store(owner);
    bool has_chores = !list_is_empty(&store->graveyard) || !list_is_empty(&store->watches.ready);
    tick_work_leave(&worker->work, store);
    /* A write would take this cache line, which every lookup reads, from all other cores. */
    if (store->heap.grown_bytes != 0) {
        compacting_take_growth(worker, store);
    }
    removal_note_keys(owner);
    owner->locks.changed = worker->gate.appended;
    unsigned state =
        atomic_fetch_and_explicit(&owner->locks.state, ~LOCKS_HOLDER, memory_order_release);
    if (UNLIKELY(has_chores || ((state & LOCKS_RESERVED) != 0 && owner != worker))) {
        worker_ask_chores(owner);
    }
}

/* Locks the owner's store if that is free, and not reserved for another worker. */
static bool lock(struct worker *worker, struct worker *owner) {
    unsigned state = 0;
    while (!atomic_compare_exchange_weak_explicit(&owner->locks.state, &state,
                                                  state | (worker->index + 1), memory_order_acquire,
                                                  memory_order_relaxed)) {
        if ((state & LOCKS_HOLDER) != 0 ||
            (state == LOCKS_RESERVED && owner != worker && !locks_is_stalled(owner))) {
            return false;
        }
    }
    enter(worker, owner);
    return true;
}

/* Whether a short wait for the owner's store is of no use. */
static bool is_hopeless(const struct worker *worker, const struct worker *owner) {
    const struct worker *holder = locks_holder_of(owner);
    unsigned state = atomic_load_explicit(&owner->locks.state, memory_order_relaxed);
    return (holder != NULL && locks_is_stalled(holder)) ||
           (owner == worker ? worker->locks.still_waits : (state & LOCKS_RESERVED) != 0);
}

/* Tries to lock the owner's store for so long. If is_asking, its holders are asked to release it.
 * Otherwise the wait ends when this worker is asked itself. */
static bool spin(struct worker *worker, struct worker *owner, int64_t time_us, bool is_asking) {
    for (int64_t end_us = clock_monotonic_us() + time_us; clock_monotonic_us() <= end_us;) {
        struct worker *holder = locks_holder_of(owner);
        if (holder == NULL) {
            if (lock(worker, owner)) {
                return true;
            }
            if (is_hopeless(worker, owner)) {
                break;
            }
            continue;
        }
        /* A holder on this processor does not run. */
        if (atomic_load_explicit(&holder->locks.processor, memory_order_relaxed) ==
                sched_getcpu() ||
            (!is_asking && locks_are_wanted(&worker->locks))) {
            break;
        }
        if (is_asking && !atomic_load_explicit(&holder->locks.is_asked, memory_order_relaxed)) {
            atomic_store_explicit(&holder->locks.is_asked, true, memory_order_relaxed);
        }
        worker->locks.is_contended |= is_asking;
        pause_processor();
    }
    return false;
}

/* Waits for the end of the holder's group, unless another worker waits already. Two workers that
 * take turns lose less than two that lock each request. */
static bool await_group(struct worker *worker, struct worker *owner) {
    atomic_uint *waiters = &worker->node->counters.lock_waiters;
    bool is_locked = atomic_fetch_add(waiters, 1) == 0 && spin(worker, owner, GROUP_US, false);
    atomic_fetch_sub(waiters, 1);
    return is_locked;
}

/* Locks the owner's store, after a short wait if it is busy. Gives up the processor only if the
 * worker has no other lock. */
static bool lock_soon(struct worker *worker, struct worker *owner) {
    if (LIKELY(lock(worker, owner))) {
        return true;
    }
    worker->locks.busy++;
    if (!worker->locks.is_contended && !is_hopeless(worker, owner) && await_group(worker, owner)) {
        return true;
    }
    for (int yields = 0; !is_hopeless(worker, owner); yields++) {
        if (spin(worker, owner, COMMAND_US, true)) {
            return true;
        }
        if (yields == YIELDS_MAX || worker->locks.taken != 0) {
            break;
        }
        sched_yield();
    }
    return false;
}

/* Keeps others away from the worker's own store, and has the worker woken when that is free. */
static void reserve(struct worker *worker) {
    worker->locks.has_reserved = true;
    worker->locks.still_waits = true;
    if ((atomic_fetch_or(&worker->locks.state, LOCKS_RESERVED) & LOCKS_HOLDER) == 0) {
        worker_ask_chores(worker); /* It became free in between. */
    }
}

void locks_end_reservation(struct worker *worker) {
    if (worker->locks.has_reserved && !worker->locks.still_waits) {
        worker->locks.has_reserved = false;
        atomic_fetch_and(&worker->locks.state, ~LOCKS_RESERVED);
    }
}

bool locks_may_retry(struct worker *worker) {
    bool is_stalled = worker->locks.awaited != 0;
    for (uint64_t left = worker->locks.awaited; is_stalled && left != 0; left &= left - 1) {
        const struct worker *holder = locks_holder_of(worker->node->workers[locks_first(left)]);
        is_stalled = holder != NULL && locks_is_stalled(holder);
    }
    if (is_stalled) {
        deadlines_add(worker, deadline_us_in(LOCKS_STALLED_MS));
    } else {
        worker->locks.awaited = 0;
    }
    return !is_stalled;
}

/* ---- sets of stores ---- */

void locks_release(struct worker *worker) {
    struct locks *locks = &worker->locks;
    if (locks->taken == 0) {
        return;
    }
    ASSERT_IN_TESTS(!worker->is_alone);
    gate_add(worker);
    ASSERT_IN_TESTS(oplog_batch_bytes(&worker->batch) == 0);
    ASSERT_IN_TESTS(worker->gate.changed_count == 0);
    if (worker->has_leaving) {
        notices_send(worker);
    }
    for (uint64_t left = locks->taken; left != 0; left &= left - 1) {
        leave(worker, worker->node->workers[locks_first(left)]);
    }
    locks->taken = 0;
    locks->usable = 0;
    if (atomic_load_explicit(&locks->is_asked, memory_order_relaxed)) {
        atomic_store_explicit(&locks->is_asked, false, memory_order_relaxed);
        /* Two workers that made each other contended would never take turns again. So a request
         * for the locks lasts for the tick only while a third worker waits. */
        locks->is_contended |=
            atomic_load_explicit(&worker->node->counters.lock_waiters, memory_order_relaxed) != 0;
    }
}

/* Locks the stores that are not usable yet, in ascending order. Returns the bit of the first one
 * that `lock_one` does not get, or 0. */
static inline uint64_t lock_each(struct worker *worker, uint64_t stores,
                                 bool (*lock_one)(struct worker *worker, struct worker *owner)) {
    for (uint64_t left = stores & ~worker->locks.usable; left != 0; left &= left - 1) {
        struct worker *owner = worker->node->workers[locks_first(left)];
        if (!lock_one(worker, owner)) {
            return worker_bit(owner);
        }
    }
    return 0;
}

uint64_t locks_take(struct worker *worker, uint64_t stores) {
    if (LIKELY(lock_each(worker, stores, lock) == 0)) {
        return 0;
    }
    /* Two workers that begin without a lock, and go in one order, never wait for each other. */
    locks_release(worker);
    uint64_t busy = lock_each(worker, stores, lock_soon);
    if (busy != 0) {
        locks_release(worker);
    }
    if (busy == worker_bit(worker)) {
        reserve(worker);
    }
    return busy;
}

bool locks_try(struct worker *worker, uint64_t stores) {
    stores &= ~worker->locks.usable;
    return lock_each(worker, stores, lock_soon) == 0 && !locks_have_ready_keys(worker, stores);
}

bool locks_try_at_once(struct worker *worker, uint64_t stores) {
    stores &= ~worker->locks.usable;
    return lock_each(worker, stores, lock) == 0 && !locks_have_ready_keys(worker, stores);
}

bool locks_begin_visit(struct worker *worker, struct worker *owner) {
    ASSERT_IN_TESTS((worker->locks.usable & worker_bit(owner)) == 0);
    return lock(worker, owner);
}

void locks_end_visit(struct worker *worker, struct worker *owner) {
    leave(worker, owner);
    worker->locks.taken &= ~worker_bit(owner);
    worker->locks.usable &= ~worker_bit(owner);
}

void locks_visit(struct worker *worker, struct worker *owner, void (*visit)(struct worker *owner)) {
    if ((worker->locks.usable & worker_bit(owner)) != 0) {
        visit(owner);
    } else if (locks_begin_visit(worker, owner)) {
        visit(owner);
        locks_end_visit(worker, owner);
    }
}

bool locks_take_own(struct worker *worker, bool is_urgent) {
    return is_urgent ? locks_take(worker, worker_bit(worker)) == 0
                     : lock_each(worker, worker_bit(worker), lock) == 0;
}

/* ---- stops ---- */

void locks_begin_alone(struct worker *worker) {
    ASSERT(node_is_stopped(worker->node));
    worker->is_alone = true;
    worker->locks.usable = node_all_workers(worker->node);
    notices_receive(worker);
}

void locks_end_alone(struct worker *worker) {
    worker->is_alone = false;
    if (worker->node->worker_count > 1) {
        worker->locks.usable = worker->locks.taken;
    }
}
