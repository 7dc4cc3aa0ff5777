#include "node/worker/slots/measuring.h"

#include "base/io/clock.h"
#include "core/store/cold/cold_space.h"
#include "node/worker/connection/transit.h"
#include "node/worker/slots/compacting.h"

#include <stdlib.h>

/* A report may miss the allocations of other threads than the workers for this long. A node that is
 * not idle measures in every period, so its reports rarely need a measurement of their own. */
#define REPORT_AGE_US_MAX (HOUSEKEEPING_PERIOD_MS * US_PER_MS * 5 / 4)

/* Memory that workers allocate and that is not data: for images, for the log, for reads of cold
 * values, for input buffers, and for the key samples of eviction. The server's other threads have
 * an arena of their own, which memory_totals_read() tells apart.
 *
 * The sum includes paged blocks (base/paging.h), which the allocator does not count. Until such a
 * block is written, too little of the clients' buffers counts toward maxmemory. Data always counts
 * in full. */
static uint64_t own_bytes_of_workers(const struct node *node) {
    uint64_t sample_bytes = 0;
    for (uint32_t i = 0; i < node->keyspace->store_count; i++) {
        sample_bytes += atomic_load(&node->keyspace->stores[i]->sample_bytes);
    }
    uint64_t input_bytes = 0;
    for (uint32_t i = 0; i < node->worker_count; i++) {
        input_bytes += atomic_load(&node->workers[i]->spares.inputs_bytes);
    }
    return sample_bytes + input_bytes +
           atomic_load_explicit(&node->counters.cutting_bytes, memory_order_relaxed) +
           atomic_load_explicit(&node->counters.copy_payload_bytes, memory_order_relaxed) +
           atomic_load_explicit(&node->counters.former_log_bytes, memory_order_relaxed) +
           (node_cold(node) == NULL ? 0 : cold_figure(&node_cold(node)->figures.batch_bytes)) +
           node_log_memory_all(node);
}

static uint64_t higher(uint64_t one, uint64_t other) {
    return one > other ? one : other;
}

/* Returns how much of the measured memory counts toward maxmemory. Growth since the last
 * measurement is left out as far as `bound` bytes in transit can explain it. */
static uint64_t without_transit(const struct node *node, uint64_t measured, uint64_t bound) {
    const uint64_t last = atomic_load(&node->counters.memory_counted_bytes);
    const uint64_t growth = measured > last ? measured - last : 0;
    return measured - (growth < bound ? growth : bound);
}

/* Measures the memory outside the heaps. The caller holds the mutex, but other threads continue to
 * allocate and free. Their changes must not be mistaken for client memory, which would evict keys.
 * So each amount that is left out is read before and after the allocator's statistics, and the
 * higher reading is used. Snapshot chunks can be both allocated and freed between the two readings,
 * so they are added to the second. */
static void measure_memory(struct node *node) {
    ASSERT_HELD(&node->memory_mutex);
    int64_t begin_us = clock_monotonic_us();
    int64_t thread = node_thread_bytes(node);
    uint64_t held_before = node_heap_held_bytes(node);
    uint64_t transit_before = transit_bound(node);
    uint64_t freed_before = atomic_load(&node->counters.cutting_freed_bytes);
    uint64_t own_before = own_bytes_of_workers(node);
    struct memory_totals totals;
    memory_totals_read(&totals);
    uint64_t own_after = own_bytes_of_workers(node);
    own_after += atomic_load(&node->counters.cutting_freed_bytes) - freed_before;
    uint64_t own = totals.own + higher(own_before, own_after);
    /* In this order, because a worker publishes its heaps before it withdraws its bound. */
    uint64_t transit = higher(transit_before, transit_bound(node));
    uint64_t held = higher(held_before, node_heap_held_bytes(node));
    uint64_t other = totals.allocated > held ? totals.allocated - held : 0;
    atomic_store_explicit(&node->counters.memory_other_bytes, other, memory_order_relaxed);
    uint64_t measured = other > own ? other - own : 0;
    uint64_t counted = without_transit(node, measured, transit);
    atomic_store_explicit(&node->counters.memory_counted_bytes, counted, memory_order_relaxed);
    atomic_store_explicit(&node->counters.memory_transit_bytes, measured - counted,
                          memory_order_relaxed);
    compacting_note_totals(node, &totals);
    node->memory_reading = (struct memory_reading){.allocator = totals};
    atomic_store_explicit(&node->counters.memory_measured_held, held, memory_order_relaxed);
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

bool node_memory_has_changed(const struct node *node) {
    const uint64_t held = atomic_load(&node->counters.memory_measured_held);
    return llabs(node_unmeasured_bytes(node)) >= NODE_MEMORY_FREED_BYTES ||
           llabs((int64_t)(node_heap_held_bytes(node) - held)) >= NODE_MEMORY_FREED_BYTES;
}

void node_measure_memory_if_stale(struct node *node) {
    const int64_t age_us = clock_monotonic_us() - atomic_load(&node->counters.memory_measured_us);
    if (age_us >= REPORT_AGE_US_MAX || node_memory_has_changed(node)) {
        node_measure_memory(node);
    }
}

struct memory_reading node_memory_reading(struct node *node) {
    mutex_lock(&node->memory_mutex);
    if (node->memory_reading.resident_bytes == 0) {
        node->memory_reading.resident_bytes = memory_resident_bytes();
    }
    const struct memory_reading reading = node->memory_reading;
    mutex_unlock(&node->memory_mutex);
    return reading;
}
