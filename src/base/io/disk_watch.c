#include "base/io/disk_watch.h"

#include "base/io/clock.h"
#include "base/units.h"

#include <stdatomic.h>
#include <stddef.h>

/* Further threads are not watched. */
#define THREADS_MAX 512
/* Transfers are measured in these units. Smaller ones get no extra time. */
#define UNIT_BYTES ((uint64_t)1024 * 1024)
#define UNIT_ALLOWANCE_US_MIN 8000
#define UNIT_ALLOWANCE_US_MAX (INT64_C(2) * US_PER_SECOND)

/* The state of one thread. Only that thread writes it. */
struct watched {
    alignas(CACHE_LINE_BYTES) atomic_bool is_used;
    atomic_bool awaits_sync;
    atomic_int urgency;
    atomic_int_least64_t began_us; /* 0: no operation is in progress */
    atomic_int_least64_t units;    /* the size of that operation */
    atomic_int_least64_t queue_stall_us;
    unsigned depth;
};

static struct watched threads[THREADS_MAX];
static thread_local struct watched *own;
/* The time per unit that the last large transfer took. */
static atomic_int_least64_t unit_us;

void disk_watch_attach(enum disk_urgency urgency) {
    for (size_t i = 0; i < THREADS_MAX && own == NULL; i++) {
        if (!atomic_exchange(&threads[i].is_used, true)) {
            own = &threads[i];
            atomic_store(&own->urgency, (int)urgency);
        }
    }
}

void disk_watch_detach(void) {
    if (own != NULL) {
        disk_watch_await_sync(false);
        disk_watch_set_queue_stall(0);
        atomic_store(&own->is_used, false);
        own = NULL;
    }
}

void disk_watch_begin(uint64_t size_bytes) {
    if (own != NULL) {
        own->depth++;
        atomic_store_explicit(&own->units, (int64_t)(size_bytes / UNIT_BYTES),
                              memory_order_relaxed);
        atomic_store_explicit(&own->began_us, clock_coarse_us(), memory_order_release);
    }
}

/* The end of an inner operation restarts the timer of the outer one. */
void disk_watch_end(void) {
    if (own == NULL) {
        return;
    }
    const int64_t began_us = atomic_load_explicit(&own->began_us, memory_order_relaxed);
    const int64_t units = atomic_load_explicit(&own->units, memory_order_relaxed);
    own->depth--;
    atomic_store_explicit(&own->began_us, own->depth == 0 ? 0 : clock_coarse_us(),
                          memory_order_relaxed);
    if (units > 0) {
        atomic_store(&unit_us, (clock_coarse_us() - began_us) / units);
        atomic_store(&own->units, 0);
    }
}

void disk_watch_await_sync(bool is_awaited) {
    if (own != NULL) {
        atomic_store_explicit(&own->awaits_sync, is_awaited, memory_order_relaxed);
    }
}

void disk_watch_set_queue_stall(int64_t stall_us) {
    if (own != NULL) {
        atomic_store_explicit(&own->queue_stall_us, stall_us, memory_order_relaxed);
    }
}

/* Returns the larger of two numbers. */
static int64_t larger(int64_t one, int64_t other) {
    return one > other ? one : other;
}

/* Returns the part of a wait that a transfer of so many units does not explain, even at half the
 * last measured speed. */
static uint64_t excess_ms(int64_t wait_us, int64_t units) {
    int64_t allowance_us = larger(2 * atomic_load(&unit_us), UNIT_ALLOWANCE_US_MIN);
    allowance_us = allowance_us < UNIT_ALLOWANCE_US_MAX ? allowance_us : UNIT_ALLOWANCE_US_MAX;
    return (uint64_t)larger(wait_us - units * allowance_us, 0) / US_PER_MS;
}

struct disk_stall disk_watch_read(int64_t now_us) {
    int64_t longest_us[DISK_BLOCKING + 1] = {0};
    int64_t units = 0;
    bool is_sync_awaited = false;
    for (size_t i = 0; i < THREADS_MAX; i++) {
        struct watched *thread = &threads[i];
        if (!atomic_load_explicit(&thread->is_used, memory_order_relaxed)) {
            continue;
        }
        /* The size is read first, so a transfer that ends now does not lose its extra time. */
        units += atomic_load(&thread->units);
        const int64_t began_us = atomic_load(&thread->began_us);
        const int64_t wait_us =
            larger(began_us == 0 ? 0 : now_us - began_us, atomic_load(&thread->queue_stall_us));
        const int urgency = atomic_load(&thread->urgency);
        longest_us[urgency] = larger(longest_us[urgency], wait_us);
        is_sync_awaited |= atomic_load(&thread->awaits_sync);
    }
    const int64_t with_sync_us = larger(longest_us[DISK_BLOCKING], longest_us[DISK_WAL_SYNC]);
    return (struct disk_stall){
        .blocking_ms = excess_ms(is_sync_awaited ? with_sync_us : longest_us[DISK_BLOCKING], units),
        .any_ms = excess_ms(larger(with_sync_us, longest_us[DISK_BACKGROUND]), units),
    };
}

bool disk_watch_is_busy(void) {
    for (size_t i = 0; i < THREADS_MAX; i++) {
        if (atomic_load(&threads[i].began_us) != 0) {
            return true;
        }
    }
    return false;
}

bool disk_watch_is_hung(void) {
    const struct disk_stall stall = disk_watch_read(clock_coarse_us());
    return stall.blocking_ms >= DISK_WATCH_HUNG_MS ||
           stall.any_ms / DISK_WATCH_BACKGROUND_FACTOR >= DISK_WATCH_HUNG_MS;
}
