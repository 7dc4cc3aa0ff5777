/* When the allocator's statistics are collected. */
#include "node/worker/slots/measuring.h"

#include "base/io/clock.h"
#include "base/io/mutex_ranks.h"
#include "tests/unit/node/worker/workers.h"

static unsigned measurements;

static void measure_and_count(struct node *node) {
    measurements++;
    node_measure_memory(node);
}

static struct workers *start(void) {
    struct workers *workers = workers_new(2);
    mutex_init(&workers->node.memory_mutex, MUTEX_MEMORY_MEASURE);
    workers->node.measure_memory = measure_and_count;
    return workers;
}

/* Runs so many periods on both workers, and returns the number of measurements. */
static unsigned run_periods(struct workers *workers, int count) {
    measurements = 0;
    for (int i = 0; i < count; i++) {
        for (uint32_t j = 2; j-- > 0;) {
            workers_at(workers, j)->housekeeping.is_due = true;
            workers_tick(workers, j);
        }
    }
    return measurements;
}

START_TEST(an_idle_node_measures_once_in_ten_periods_until_any_worker_runs_a_command) {
    struct workers *workers = start();
    const struct peer peer = peer_new(workers, 1);
    run_periods(workers, 10);
    ck_assert_uint_eq(run_periods(workers, 30), 3);
    peer_say(&peer, "PING\r\n");
    workers_settle(workers);
    ck_assert_uint_eq(run_periods(workers, 4), 4);
    close(peer.fd);
    workers_free(workers);
}
END_TEST

START_TEST(a_change_of_memory_ends_the_idle_state) {
    struct workers *workers = start();
    run_periods(workers, 10);
    struct heap *heap = &worker_store(workers_at(workers, 1))->heap;
    void *value = heap_alloc(heap, 100 * NODE_MEMORY_FREED_BYTES);
    worker_publish_heap(workers_at(workers, 1));
    ck_assert_uint_eq(run_periods(workers, 4), 4);
    heap_free(heap, value, 100 * NODE_MEMORY_FREED_BYTES);
    workers_free(workers);
}
END_TEST

/* Returns whether a report measures, if the last measurement was made at this time. */
static bool report_measures(struct node *node, int64_t measured_us) {
    atomic_store(&node->counters.memory_measured_us, measured_us);
    node_measure_memory_if_stale(node);
    return atomic_load(&node->counters.memory_measured_us) != measured_us;
}

START_TEST(a_report_measures_only_if_the_last_result_is_stale) {
    struct workers *workers = start();
    struct node *node = &workers->node;
    atomic_int_least64_t *thread_bytes = &workers_at(workers, 1)->usage.thread_bytes;
    ck_assert(report_measures(node, clock_monotonic_us() - US_PER_SECOND));
    ck_assert_uint_gt(node_memory_reading(node).resident_bytes, 0);
    atomic_fetch_add(thread_bytes, NODE_MEMORY_FREED_BYTES - 1);
    unsigned measured = 0;
    for (int i = 0; i < 100; i++) {
        measured += report_measures(node, clock_monotonic_us() - 1);
    }
    ck_assert_uint_lt(measured, 100); /* A suspended process may find a result too old. */
    atomic_fetch_add(thread_bytes, 2 * NODE_MEMORY_FREED_BYTES);
    ck_assert(report_measures(node, clock_monotonic_us() - 1));
    atomic_fetch_sub(thread_bytes, NODE_MEMORY_FREED_BYTES);
    ck_assert(report_measures(node, clock_monotonic_us() - 1));
    workers_free(workers);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        an_idle_node_measures_once_in_ten_periods_until_any_worker_runs_a_command,
        a_change_of_memory_ends_the_idle_state,
        a_report_measures_only_if_the_last_result_is_stale,
    };
    return unit_run(unit_suite("measuring", tests, UNIT_COUNT(tests)));
}
