#include "node/worker/tick/housekeeping.h"

#include "base/io/clock.h"
#include "base/logger.h"
#include "base/memory.h"
#include "core/search/commands/named_index.h"
#include "core/search/index/search_index.h"
#include "core/store/open_reads.h"
#include "core/store/store_indexes.h"
#include "node/worker/cold/compressing.h"
#include "node/worker/cold/fetching.h"
#include "node/worker/cold/spilling.h"
#include "node/worker/connection/client_eviction.h"
#include "node/worker/connection/connection_control.h"
#include "node/worker/connection/connection_output.h"
#include "node/worker/connection/overflow.h"
#include "node/worker/connection/quorum_gate.h"
#include "node/worker/connection/shared_pushes.h"
#include "node/worker/connection/transit.h"
#include "node/worker/hot/hot_keys.h"
#include "node/worker/pubsub/notices.h"
#include "node/worker/request/databases.h"
#include "node/worker/running/delays.h"
#include "node/worker/running/long_reads.h"
#include "node/worker/running/searching.h"
#include "node/worker/running/serving.h"
#include "node/worker/slots/compacting.h"
#include "node/worker/slots/cutting.h"
#include "node/worker/slots/digesting.h"
#include "node/worker/slots/loading.h"
#include "node/worker/slots/measuring.h"
#include "node/worker/slots/moved_slots.h"
#include "node/worker/slots/pacer.h"
#include "node/worker/slots/removal.h"
#include "node/worker/slots/slot_notices.h"
#include "node/worker/state/connection_state.h"
#include "node/worker/state/worker.h"
#include "node/worker/store/notes.h"
#include "node/worker/tick/connection_life.h"
#include "node/worker/tick/listeners.h"
#include "node/worker/tracking/tracking.h"

#include <stdlib.h>

/* After IDLE_PERIODS_MIN idle periods, memory is examined only in every IDLE_PERIODS_STEP-th. */
#define IDLE_PERIODS_MIN 5
#define IDLE_PERIODS_STEP 10
/* The work of one tick on search indexes, in the units of core/search/index/search_index.h. */
#define TICK_INDEX_WORK 10000
/* An unused batch buffer is freed within this many periods. */
#define BATCH_KEPT_PERIODS (2000 / HOUSEKEEPING_PERIOD_MS)

uint64_t housekeeping_period_ms(void) {
    const char *text = TARN_CHECKS ? getenv("TARN_TEST_PERIOD_MS") : NULL;
    uint64_t period_ms = 0;
    return text != NULL && number_parse_unsigned(span_of_string(text), &period_ms) && period_ms > 0
               ? period_ms
               : HOUSEKEEPING_PERIOD_MS;
}

/* Timer callback: makes the next tick do the work of a period. */
static void period_is_over(void *context) {
    struct worker *worker = context;
    worker->housekeeping.is_due = true;
}

void housekeeping_start(struct worker *worker) {
    loop_timer_start(worker->loop, &worker->housekeeping.cron, HOUSEKEEPING_PERIOD_MS,
                     housekeeping_period_ms(), period_is_over, worker);
}

void housekeeping_begin_period(struct worker *worker) {
    worker->housekeeping.is_due = false;
    worker->steady_ms = clock_monotonic_us() / US_PER_MS;
}

/* An idle connection gives back what it keeps for speed. */
static void trim(struct connection *connection) {
    struct reply *reply = &connection->reply;
    if (reply_bytes(reply) == 0 && reply->buffer.capacity > REPLY_KEPT_BYTES) {
        reply_free(reply);
    }
}

/* Whether the server waits for the client to send or to read. A client whose request is running,
 * waits to run, or has a reply at a gate is not idle. */
static bool awaits_client(const struct connection *connection) {
    if (connection_is_kept(connection) || connection->long_read != NULL ||
        (connection->requests != NULL && connection->requests->long_command != NULL)) {
        return false;
    }
    return !connection->watch.is_writable ||
           (connection_state(connection) == CONNECTION_IDLE && !connection->is_gated &&
            connection_output_bytes(connection) == 0 && quorum_gate_is_empty(connection));
}

/* Closes the connection if its client has left, is idle for too long, or is over its output
 * limit. */
static void sweep_one(struct worker *worker, struct connection *connection) {
    int64_t timeout_ms = worker->node->options->timeout * 1000;
    if (connection->is_away) {
        return;
    }
    /* What it sent behind the held request waits unread, so the loop does not tell of its end. */
    if (connection_is_kept(connection) && !connection->watch.is_reading) {
        connection_end_wait_if_left(connection);
        if (connection->closes) {
            return;
        }
    }
    if (delay_linger_has_expired(connection)) {
        connection_close(connection);
        return;
    }
    connection_check_output_limit(connection);
    if (timeout_ms != 0 && worker->steady_ms - connection->last_active_ms > timeout_ms &&
        connection_class(connection) == CLIENT_CLASS_NORMAL && connection->face != FACE_TUNNEL &&
        (connection->flags & CONNECTION_MONITOR) == 0 && awaits_client(connection)) {
        log_verbose("Closing idle client");
        connection_close(connection);
        return;
    }
    delay_sweep(connection);
    trim(connection);
    transit_review(connection);
    fetching_sweep(connection);
    remote_notify(connection, &(struct remote_event){.kind = REMOTE_SWEPT});
}

/* Looks at a tenth of the connections per period: one timer instead of one per connection. */
static void sweep(struct worker *worker) {
    uint32_t count = worker->connections_count / (1000 / HOUSEKEEPING_PERIOD_MS);
    count = count < HOUSEKEEPING_SWEEP_MIN ? HOUSEKEEPING_SWEEP_MIN : count;
    for (uint32_t i = 0; i < count && !list_is_empty(&worker->connections); i++) {
        /* The first goes to the end: the list itself remembers where the sweep is. */
        struct list *link = list_pop_front(&worker->connections);
        list_push_back(&worker->connections, link);
        sweep_one(worker, LIST_ENTRY(link, struct connection, link));
    }
}

/* Frees the buffer of the worker's batch if this period had no writes. Each append exchanges that
 * buffer for one of the WAL's spare buffers, so it can be large even after a small write. */
static void free_unused_batch(struct worker *worker) {
    const uint64_t changes_seen =
        atomic_load_explicit(&worker->housekeeping.changes_seen, memory_order_relaxed);
    if (worker->executor.changes == changes_seen && oplog_batch_bytes(&worker->batch) == 0) {
        oplog_batch_free(&worker->batch);
        worker_publish_memory(worker);
    }
}

/* Once a worker has nothing to do, what it keeps for speed is of no use. */
static void rest(struct worker *worker) {
    bool rests = worker->executor.commands_processed ==
                 atomic_load_explicit(&worker->housekeeping.commands_seen, memory_order_relaxed);
    if (rests && !worker->housekeeping.rests) {
        memory_forget_freed();
    }
    worker->housekeeping.rests = rests;
}

/* Publishes a counter with its correction: client_counts.h. */
static void publish_corrected(atomic_uint_least64_t *seen, uint64_t count, int64_t correction) {
    const int64_t sum = (int64_t)count + correction;
    atomic_store_explicit(seen, sum < 0 ? 0 : (uint64_t)sum, memory_order_relaxed);
}

/* Publishes the counters that other threads sample. */
static void publish_counters(struct worker *worker) {
    const struct executor_corrections *corrections = &worker->executor.corrections;
    publish_corrected(&worker->housekeeping.client_commands_seen,
                      worker->executor.commands_processed, corrections->commands);
    publish_corrected(&worker->housekeeping.client_read_bytes_seen,
                      worker->traffic.read_bytes + worker->work.read_bytes,
                      corrections->read_bytes);
    publish_corrected(&worker->housekeeping.client_written_bytes_seen,
                      worker->traffic.written_bytes + worker->work.written_bytes,
                      corrections->written_bytes);
    atomic_store_explicit(&worker->housekeeping.commands_seen, worker->executor.commands_processed,
                          memory_order_relaxed);
    atomic_store_explicit(&worker->housekeeping.changes_seen, worker->executor.changes,
                          memory_order_relaxed);
    atomic_store_explicit(&worker->housekeeping.read_bytes_seen, worker->traffic.read_bytes,
                          memory_order_relaxed);
    atomic_store_explicit(&worker->housekeeping.written_bytes_seen, worker->traffic.written_bytes,
                          memory_order_relaxed);
    atomic_store_explicit(&worker->housekeeping.ticks_seen, worker->tick.count,
                          memory_order_relaxed);
    atomic_store_explicit(&worker->housekeeping.busy_us_seen, worker->tick.busy_ns / 1000,
                          memory_order_relaxed);
}

/* Counts the periods in which no worker has run a command and memory has hardly changed. */
static void count_idle_period(struct node *node) {
    uint64_t commands = 0;
    for (uint32_t i = 0; i < node->worker_count; i++) {
        commands += atomic_load(&node->workers[i]->housekeeping.commands_seen);
    }
    const bool is_idle = atomic_exchange(&node->counters.idle_commands, commands) == commands &&
                         !node_memory_has_changed(node);
    atomic_store(&node->counters.idle_periods,
                 is_idle ? atomic_load(&node->counters.idle_periods) + 1 : 0);
}

/* Returns whether this period asks the allocator and the kernel about memory. In every period, that
 * would take half of the CPU time of an idle server. */
static bool examines_memory(const struct worker *worker) {
    return atomic_load(&worker->node->counters.idle_periods) < IDLE_PERIODS_MIN ||
           worker->housekeeping.runs % IDLE_PERIODS_STEP == 0;
}

/* Whether the next tick is to go on with the store's housekeeping at once. */
static bool has_chores(const struct worker *worker) {
    return !list_is_empty(&worker_store(worker)->graveyard) || worker->removal.evicts_on ||
           serving_is_due(worker) || cutting_has_work(worker) || loading_has_work(worker) ||
           digesting_has_work(worker);
}

/* Takes a step of the store's search indexes. It precedes compressing and spilling, so that new
 * documents are read while they are in memory. */
static void index_step(struct worker *worker) {
    struct store *store = worker_store(worker);
    int64_t work_left = TICK_INDEX_WORK;
    ASSERT_IN_TESTS(worker->running == NULL); /* A transaction must not lose its reserved rows. */
    search_indexes_set_waker(store, cutting_waker(worker));
    searching_limit_filling(worker);
    if (search_indexes_step(store, &work_left)) {
        atomic_store(&worker->has_chores, true);
    }
}

void housekeeping_of_store(struct worker *worker, bool is_urgent) {
    if (UNLIKELY(worker->node->worker_count > 1) &&
        !locks_take_own(worker, is_urgent || worker_has_cut(worker) || worker_has_loader(worker))) {
        return;
    }
    if (!list_is_empty(&worker_store(worker)->graveyard)) {
        store_bury_step(worker_store(worker), TICK_BURIED_ELEMENTS_MAX);
    }
    if (open_reads_exist(worker_store(worker))) {
        long_reads_step(worker);
    }
    /* Indexes that exist during loading would follow every log record. */
    if (UNLIKELY(search_store_is_behind(worker->node->keyspace, worker->index)) &&
        !node_has_flag(worker->node, NODE_IS_LOADING)) {
        search_follow_store(worker->node->keyspace, worker->index);
    }
    if (store_has_indexes(worker_store(worker))) {
        index_step(worker);
    }
    removal_rebase_step(worker);
    if (UNLIKELY(node_compresses(worker->node)) &&
        (is_urgent || worker->tick.count % COMPRESSING_TICKS == 0)) {
        compressing_step(worker);
    }
    if (UNLIKELY(node_cold(worker->node) != NULL)) {
        spilling_step(worker);
    }
    if (UNLIKELY(node_has_flag(worker->node, NODE_IS_LOADING))) {
        loading_step(worker);
    } else if (LIKELY(!worker->log_has_failed)) {
        removal_expire_step(worker);
        removal_evict_step(worker);
        if (UNLIKELY(worker->drop_due_ms != 0)) {
            moved_slots_step(worker);
        }
    }
    if (UNLIKELY(is_urgent || compacting_is_owed(worker))) {
        compacting_step(worker);
    }
    if (TARN_CHECKS) {
        compacting_drill(worker->node, worker_bit(worker));
    }
    shapes_fit(&worker_store(worker)->shapes, worker_store(worker)->heap.used_bytes);
    tracking_step(worker, worker_store(worker));
    if (!digesting_step(worker)) {
        cutting_step(worker);
    }
    if (worker->housekeeping.is_due) {
        store_trim_databases(worker_store(worker));
        removal_publish(worker);
        if (worker->node->cluster != NULL) {
            databases_look(worker);
        }
    }
    if (has_chores(worker)) {
        atomic_store(&worker->has_chores, true);
    }
    locks_release(worker);
}

void housekeeping_tick(struct worker *worker) {
    shared_pushes_settle(worker);
    worker_publish_memory(worker);
    if (!worker->housekeeping.is_due) {
        if (UNLIKELY(client_eviction_is_due(worker))) {
            client_eviction_step(worker);
            overflow_review(worker, true);
        }
        return;
    }
    housekeeping_begin_period(worker);
    worker->housekeeping.runs++;
    worker_run_remote(worker, REMOTE_CRON);
    sweep(worker);
    if (worker->listeners != NULL) {
        listeners_resume(worker->listeners);
    }
    notices_settle_losses(worker);
    const bool has_grown = client_eviction_is_due(worker);
    if (has_grown || examines_memory(worker) ||
        atomic_load(&worker->client_eviction.connections_bytes) != 0) {
        client_eviction_step(worker);
    }
    overflow_review(worker, has_grown);
    hot_keys_cron(worker);
    if (worker->node->release_script_memory != NULL) {
        worker->node->release_script_memory(worker);
    }
    if (worker->housekeeping.runs % BATCH_KEPT_PERIODS == 0) {
        free_unused_batch(worker);
    }
    rest(worker);
    publish_counters(worker);
    pacer_count_requests(worker);
    if (worker->index == 0) {
        count_idle_period(worker->node);
        if (worker->node->measure_memory != NULL && examines_memory(worker)) {
            worker->node->measure_memory(worker->node);
        }
        if (worker->node->cluster != NULL) {
            slot_notices_look(worker->node);
            notes_look(worker);
        } else {
            notes_pay_padding(worker);
        }
        notes_check_clock(worker);
        if (worker->node->cron != NULL) {
            worker->node->cron(worker->node);
        }
    }
}
