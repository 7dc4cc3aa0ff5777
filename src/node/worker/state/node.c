#include "node/worker/state/node.h"

#include "base/hash/crc64.h"
#include "base/io/clock.h"
#include "base/io/files.h"
#include "base/io/memory_disk.h"
#include "base/memory.h"
#include "core/store/cold/cold_space.h"
#include "node/worker/connection/transit.h"
#include "node/worker/slots/compacting.h"
#include "node/worker/state/worker.h"

#include <errno.h>

void node_set_flag(struct node *node, enum node_flag flag, bool is_set) {
    if (node_has_flag(node, flag) == is_set) {
        return; /* All workers read this cache line. */
    }
    if (is_set) {
        atomic_fetch_or(&node->private_flags, (unsigned)flag);
    } else {
        atomic_fetch_and(&node->private_flags, ~(unsigned)flag);
    }
}

uint64_t node_constants_checksum(const struct node *node) {
    return crc64_add(0, span_of((const char *)node, offsetof(struct node, constants_checksum)));
}

int node_disk_error(const struct node *node) {
    const struct node_state *state = node_state(node);
    int error = state->log == NULL || !state->log_gates ? 0 : oplog_error(state->log);
    if (node_log_is_at_max(node) || file_lacks_room(error)) {
        return ENOSPC;
    }
    if (error == 0 && node_has_flag(node, NODE_REFUSES_WRITES)) {
        return node_has_flag(node, NODE_REFUSES_FOR_ROOM) ? ENOSPC : EIO;
    }
    return error;
}

uint64_t node_heap_bytes(const struct node *node) {
    uint64_t bytes = 0;
    for (uint32_t i = 0; i < node->worker_count; i++) {
        bytes += atomic_load_explicit(&node->workers[i]->heap_bytes, memory_order_relaxed);
    }
    return bytes;
}

uint64_t node_heap_held_bytes(const struct node *node) {
    uint64_t held = 0;
    for (uint32_t i = 0; i < node->worker_count; i++) {
        held += atomic_load_explicit(&node->workers[i]->heap_held_bytes, memory_order_relaxed);
    }
    return held;
}

uint64_t node_used_memory(const struct node *node) {
    return node_heap_bytes(node) +
           atomic_load_explicit(&node->counters.memory_other_bytes, memory_order_relaxed);
}

uint64_t node_counted_memory(const struct node *node) {
    return node_heap_bytes(node) +
           atomic_load_explicit(&node->counters.memory_counted_bytes, memory_order_relaxed);
}

bool node_is_over_memory_by(const struct node *node, int64_t bytes) {
    int64_t limit = node->store_options->maxmemory;
    return limit != 0 && (int64_t)node_counted_memory(node) > limit + bytes;
}

/* ---- measuring ---- */

uint64_t node_log_memory(const struct node *node) {
    uint64_t bytes = 0;
    for (uint32_t i = 0; i < node->worker_count; i++) {
        bytes += atomic_load_explicit(&node->workers[i]->batch_bytes, memory_order_relaxed);
    }
    if (node_state(node)->log != NULL) {
        struct oplog_figures figures;
        oplog_figures_read(node_state(node)->log, &figures);
        bytes += figures.pending_bytes + figures.unsynced_bytes + figures.spare_bytes;
    }
    return bytes;
}

uint64_t node_log_memory_all(const struct node *node) {
    uint64_t bytes = node_log_memory(node);
    return node_state(node)->log_memory == NULL
               ? bytes
               : bytes + memory_disk_bytes(node_state(node)->log_memory);
}

/* Memory that workers allocate and that is not data: for images, for the log, for reads of cold
 * values, and for the key samples of eviction. The server's other threads have an arena of their
 * own, which memory_totals_read() tells apart.
 *
 * The sum includes paged blocks (base/paging.h), which the allocator does not count. Until such a
 * block is written, too little of the clients' buffers counts toward maxmemory. Data always counts
 * in full. */
static uint64_t own_bytes_of_workers(const struct node *node) {
    uint64_t sample_bytes = 0;
    for (uint32_t i = 0; i < node->keyspace->store_count; i++) {
        sample_bytes += atomic_load(&node->keyspace->stores[i]->sample_bytes);
    }
    return sample_bytes +
           atomic_load_explicit(&node->counters.cutting_bytes, memory_order_relaxed) +
           atomic_load_explicit(&node->counters.former_log_bytes, memory_order_relaxed) +
           (node_cold(node) == NULL ? 0 : cold_figure(&node_cold(node)->figures.batch_bytes)) +
           node_log_memory_all(node);
}

static int64_t thread_bytes(const struct node *node) {
    int64_t bytes = 0;
    for (uint32_t i = 0; i < node->worker_count; i++) {
        bytes += atomic_load_explicit(&node->workers[i]->thread_bytes, memory_order_relaxed);
    }
    return bytes;
}

int64_t node_unmeasured_bytes(const struct node *node) {
    return thread_bytes(node) - atomic_load(&node->counters.memory_measured_thread);
}

/* Returns how much of the measured memory counts toward maxmemory. Growth since the last
 * measurement is left out as far as memory in transit can explain it. */
static uint64_t without_transit(const struct node *node, uint64_t measured, uint64_t bound_before) {
    const uint64_t bound_after = transit_bound(node);
    const uint64_t bound = bound_before > bound_after ? bound_before : bound_after;
    const uint64_t last = atomic_load(&node->counters.memory_counted_bytes);
    const uint64_t growth = measured > last ? measured - last : 0;
    return measured - (growth < bound ? growth : bound);
}

/* With the mutex. Other threads free images and log buffers meanwhile. What the allocator has still
 * counted must not seem to be data: that would evict keys. So the server's own bytes are read
 * before and after the allocator's figures, and the higher number is left out. Chunks of an image
 * can be both allocated and freed between these two readings, so they are added to the second. */
static void measure_memory(struct node *node) {
    ASSERT_HELD(&node->memory_mutex);
    int64_t begin_us = clock_monotonic_us();
    int64_t thread = thread_bytes(node);
    uint64_t held = node_heap_held_bytes(node);
    uint64_t transit_before = transit_bound(node);
    uint64_t freed_before = atomic_load(&node->counters.cutting_freed_bytes);
    uint64_t own_before = own_bytes_of_workers(node);
    struct memory_totals totals;
    memory_totals_read(&totals);
    uint64_t own_after = own_bytes_of_workers(node);
    own_after += atomic_load(&node->counters.cutting_freed_bytes) - freed_before;
    uint64_t own = totals.own + (own_before > own_after ? own_before : own_after);
    uint64_t other = totals.allocated > held ? totals.allocated - held : 0;
    atomic_store_explicit(&node->counters.memory_other_bytes, other, memory_order_relaxed);
    uint64_t measured = other > own ? other - own : 0;
    uint64_t counted = without_transit(node, measured, transit_before);
    atomic_store_explicit(&node->counters.memory_counted_bytes, counted, memory_order_relaxed);
    atomic_store_explicit(&node->counters.memory_transit_bytes, measured - counted,
                          memory_order_relaxed);
    compacting_note_totals(node, &totals);
    /* Last, since these two make others believe the figures. */
    atomic_store_explicit(&node->counters.memory_measured_thread, thread, memory_order_release);
    atomic_store_explicit(&node->counters.memory_measured_us, begin_us, memory_order_release);
}

void node_measure_memory(struct node *node) {
    int64_t now_us = clock_monotonic_us();
    mutex_lock(&node->memory_mutex);
    /* Nothing to do if another worker has measured while this one waited for the mutex. */
    if (atomic_load_explicit(&node->counters.memory_measured_us, memory_order_relaxed) <= now_us) {
        measure_memory(node);
    }
    mutex_unlock(&node->memory_mutex);
}

void node_refresh_memory(struct node *node) {
    int64_t measured_us =
        atomic_load_explicit(&node->counters.memory_measured_us, memory_order_acquire);
    int64_t measured =
        atomic_load_explicit(&node->counters.memory_measured_thread, memory_order_acquire);
    if (node->measure_memory != NULL &&
        (clock_monotonic_us() - measured_us >= NODE_MEMORY_KEPT_US ||
         measured - thread_bytes(node) >= NODE_MEMORY_FREED_BYTES)) {
        node->measure_memory(node);
    }
}
