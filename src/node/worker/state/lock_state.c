#include "node/worker/state/lock_state.h"

#include "base/io/clock.h"
#include "node/worker/state/worker.h"

void locks_begin_thread(struct worker *worker) {
    atomic_store_explicit(&worker->locks.thread, (uintptr_t)pthread_self(), memory_order_relaxed);
}

bool locks_is_own_thread(const struct worker *worker) {
    return atomic_load_explicit(&worker->locks.thread, memory_order_relaxed) ==
           (uintptr_t)pthread_self();
}

struct worker *locks_holder_of(const struct worker *owner) {
    unsigned state = atomic_load_explicit(&owner->locks.state, memory_order_relaxed);
    return (state & LOCKS_HOLDER) == 0 ? NULL : owner->node->workers[(state & LOCKS_HOLDER) - 1];
}

bool locks_is_held(const struct node *node, uint32_t store_index) {
    if (node_is_stopped(node)) {
        return true;
    }
    const struct worker *holder = locks_holder_of(node->workers[store_index]);
    return holder != NULL && locks_is_own_thread(holder);
}

bool locks_is_stalled(const struct worker *worker) {
    int64_t since_ms = atomic_load_explicit(&worker->locks.long_since_ms, memory_order_relaxed);
    return since_ms != 0 && clock_wall_ms() - since_ms > LOCKS_STALLED_MS;
}
