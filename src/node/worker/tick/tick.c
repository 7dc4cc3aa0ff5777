#include "node/worker/tick/tick.h"

#include "base/io/clock.h"
#include "base/io/thread.h"
#include "base/memory.h"
#include "base/units.h"
#include "node/worker/admission/write_pacing.h"
#include "node/worker/cold/cold_reads.h"
#include "node/worker/cold/fetching.h"
#include "node/worker/connection/client_info.h"
#include "node/worker/connection/connection_control.h"
#include "node/worker/connection/connection_input.h"
#include "node/worker/connection/connection_output.h"
#include "node/worker/connection/gate.h"
#include "node/worker/connection/overflow.h"
#include "node/worker/connection/quorum_gate.h"
#include "node/worker/connection/refusal.h"
#include "node/worker/running/blocking.h"
#include "node/worker/running/crash_details.h"
#include "node/worker/running/holds.h"
#include "node/worker/running/mail.h"
#include "node/worker/running/run_stage.h"
#include "node/worker/running/serving.h"
#include "node/worker/running/stop_runner.h"
#include "node/worker/slots/applying.h"
#include "node/worker/slots/removal.h"
#include "node/worker/state/cluster.h"
#include "node/worker/state/connection_state.h"
#include "node/worker/state/deadlines.h"
#include "node/worker/state/overload.h"
#include "node/worker/state/progress.h"
#include "node/worker/state/queues.h"
#include "node/worker/state/worker.h"
#include "node/worker/store/notes.h"
#include "node/worker/tick/connection_life.h"
#include "node/worker/tick/housekeeping.h"
#include "node/worker/tracking/freshness.h"
#include "node/worker/tracking/tracking.h"

/* ---- the order of connections ---- */

/* Whether any connection waits for the read, run or write stage. */
static inline bool has_ready_connections(const struct worker *worker) {
    return !list_is_empty(&worker->queues.runnable) || !list_is_empty(&worker->writable) ||
           !list_is_empty(&worker->queues.readable) ||
           !list_is_empty(&worker->queues.run_backlog) ||
           !list_is_empty(&worker->queues.read_backlog);
}

/* Reports the tick's cost and its remaining work to the schedule, and sizes the next tick. */
static void schedule_stage(struct worker *worker) {
    const bool has_work_left = has_ready_connections(worker);
    if (!has_work_left && schedule_is_current(&worker->schedule, worker->now_ms)) {
        return;
    }
    const struct tick_work *work = &worker->work;
    const struct schedule_tick tick = {
        .now_ms = worker->now_ms,
        .cost_us = work->requests + work->command_us +
                   (work->read_bytes + work->written_bytes) / SCHEDULE_BYTES_PER_US,
        .has_work_left = has_work_left,
        .has_backlog = {[SCHEDULE_READ] = !list_is_empty(&worker->queues.read_backlog),
                        [SCHEDULE_RUN] = !list_is_empty(&worker->queues.run_backlog),
                        [SCHEDULE_WRITE] = worker->tick.has_write_backlog},
    };
    worker->tick.has_write_backlog = false;
    schedule_end_tick(&worker->schedule, &tick);
    overload_note_delay(worker, worker->schedule.contended_ms);
    overload_note_backlog(worker, worker->schedule.contended_ms);
    worker->tick.requests_max = has_work_left && overload_is_severe(worker->node, worker->now_ms)
                                    ? OVERLOAD_TICK_REQUESTS_MAX
                                    : TICK_REQUESTS_MAX;
}

/* ---- stages ---- */

/* Whether the rest of a large argument would take half of a tick's input. The connection then
 * counts as heavy for this read, whatever its account says. */
static bool expects_long_read(const struct connection *connection) {
    return UNLIKELY(connection->input.large != NULL) &&
           connection->input.large_length - connection->input.large->length >=
               TICK_READ_BYTES_MAX / 2;
}

/* Reads from the light connections and then from the heavy ones, up to the tick's limits. The
 * remaining connections keep their places. */
__attribute__((always_inline)) static inline void read_stage(struct worker *worker) {
    const struct tick_work *work = &worker->work;
    for (const struct list *queue; work->reads < TICK_READS_MAX &&
                                   work->read_bytes < TICK_READ_BYTES_MAX &&
                                   (queue = queues_choose(worker, SCHEDULE_READ)) != NULL;) {
        struct connection *connection = connection_at(queue->next);
        if ((queues_classify(worker, connection) || expects_long_read(connection)) &&
            queue == &worker->queues.readable) {
            connection_transition(connection, CONNECTION_READABLE, CONNECTION_READABLE,
                                  &worker->queues.read_backlog);
            continue;
        }
        connection_end_readable(connection);
        if (!connection->closes) {
            worker->work.reads++;
            connection_read(connection);
        }
        if ((connection->flags & CONNECTION_INPUT_LEFT) != 0 && !connection->closes) {
            connection_transition(connection, CONNECTION_READABLE, CONNECTION_RUNNABLE,
                                  &worker->queues.runnable);
        } else {
            connection_transition(connection, CONNECTION_READABLE, CONNECTION_IDLE, NULL);
            connection_resume_reading(connection); /* Its turn may have been long in coming. */
        }
    }
    worker->tick.bytes_wait =
        !list_is_empty(&worker->queues.readable) && work->reads < TICK_READS_MAX;
}

/* Runs the messages that other threads have queued for this worker's store, and on a replica
 * applies the writes received from the primary. */
static void store_stage(struct worker *worker, bool is_urgent) {
    bool looks_again = atomic_load_explicit(&worker->serving.has_passed_over, memory_order_relaxed);
    if (LIKELY(!is_urgent && !looks_again) || !locks_take_own(worker, is_urgent)) {
        return;
    }
    if (UNLIKELY(looks_again)) {
        serving_look_again(worker);
    }
    mail_run_store_posts(worker);
    applying_step(worker);
    run_stage_release_stores(worker);
}

/* Ends CLIENT PAUSE if its time is over. Otherwise schedules a tick for that time. */
static void pause_stage(struct worker *worker) {
    const int64_t left_ms =
        atomic_load(&node_state(worker->node)->pause_until_ms) - clock_monotonic_us() / US_PER_MS;
    if (left_ms <= 0) {
        worker_end_pause(worker);
    } else {
        deadlines_add(worker, deadline_us_in(left_ms));
    }
}

/* Lets the replies and blocked commands go on whose wait is over. */
static inline void open_gates(struct worker *worker) {
    if (!list_is_empty(&worker->gate.gated) || !list_is_empty(&worker->quorum_gates) ||
        !list_is_empty(&worker->queues.awaiting)) {
        progress_begin_tick(worker);
    }
    gate_open_step(worker);
    quorum_gate_open_step(worker);
    blocking_step(worker);
}

/* Reads the state of the node, and lets the replies and requests go on whose wait is over. */
static void release_stage(struct worker *worker) {
    struct node *node = worker->node;
    const struct node_state *state = node_state(node);
    if (UNLIKELY(worker->is_paused)) {
        pause_stage(worker);
    }
    if (UNLIKELY(node->cluster != NULL)) {
        cluster_read_lease(worker);
        if (worker->index == 0) {
            atomic_store_explicit(&node->counters.disk_error, node_disk_error(node),
                                  memory_order_relaxed);
        }
    }
    bool is_full = state->log != NULL && oplog_is_full(state->log);
    worker->log_has_failed =
        state->log != NULL && state->log_gates && (is_full || oplog_error(state->log) != 0);
    worker->may_hold = worker_has_cut(worker) || is_full || worker->overflow.is_on ||
                       serving_is_due(worker) ||
                       atomic_load_explicit(&worker->cutting.awaits_chunk, memory_order_relaxed);
    refusal_refresh(worker);
    open_gates(worker);
    if (UNLIKELY(worker->parking.occupied != 0)) {
        holds_step(worker);
    }
    if (UNLIKELY(worker->gate.appended >= worker->pacing.check_position)) {
        worker->may_hold |= write_pacing_begin_tick(worker);
    }
}

/* Empties the queue, and writes the output that may leave, up to the tick's limits. The remaining
 * connections come first in the next tick. A short reply ends bulk mode, even if it has to wait. */
__attribute__((always_inline)) static inline void write_queue(struct worker *worker,
                                                              struct list *queue) {
    struct list *last_skipped = &worker->writable;
    for (struct list *link; (link = list_pop_front(queue)) != NULL;) {
        struct connection *connection = LIST_ENTRY(link, struct connection, write_link);
        if (connection->closes || connection->is_away) {
            continue;
        }
        if (UNLIKELY(!cluster_may_leave(worker, connection))) {
            client_info_log(LOG_WARNING,
                            "The lease ended while it was served: this node may no longer be the "
                            "primary, so client ",
                            connection, " was disconnected.");
            connection->remote.has_lost_lease = true;
            connection_close(connection);
            continue;
        }
        if (UNLIKELY(connection_output_bytes(connection) >= CONNECTION_OUTPUT_CHECK_BYTES)) {
            connection_check_output_limit(connection);
            if (connection->closes) {
                continue;
            }
            if (connection->watch.is_writable) {
                parking_wake_connection(connection, HOLD_BIT(HOLD_OUTPUT));
            }
        }
        if (LIKELY(connection->output.sent_bytes == 0 &&
                   connection_output_bytes(connection) <= CONNECTION_WRITE_BYTES_MAX)) {
            worker->tick.last_urgent = worker->tick.count;
        }
        if (worker_has_no_writes_left(worker) && !overflow_hurries(connection)) {
            list_insert_before(last_skipped->next, link);
            last_skipped = link;
            continue;
        }
        if (UNLIKELY(gate_holds(worker, connection))) {
            continue;
        }
        connection_write(connection);
    }
}

/* Whether a heavy connection sends its few replies with those of its next turn, which saves a
 * system call. The wait ends with the input that has already been read, or after slow commands. */
static bool awaits_next_turn(const struct connection *connection) {
    return connection_state(connection) == CONNECTION_RUNNABLE && connection->face != FACE_TUNNEL &&
           (connection->flags & CONNECTION_QUORUM) == 0 && connection->output.passed_bytes == 0 &&
           connection_output_bytes(connection) < SCHEDULE_BYTES_PER_US &&
           connection->home->work.command_us < TICK_COMMANDS_US;
}

/* Writes to the light connections and then to the heavy ones. Unsent output counts as used time. */
__attribute__((noinline)) static void write_by_class(struct worker *worker) {
    struct schedule *schedule = &worker->schedule;
    struct list light;
    struct list backlog;
    list_init(&light);
    list_init(&backlog);
    for (struct list *link; (link = list_pop_front(&worker->writable)) != NULL;) {
        struct connection *connection = LIST_ENTRY(link, struct connection, write_link);
        const bool is_heavy =
            !connection->is_away &&
            schedule_classify(schedule, &connection->account,
                              connection_output_bytes(connection) / SCHEDULE_BYTES_PER_US);
        /* Replies that wait still need the lease of this tick, not that of a later one. */
        if (!is_heavy || !awaits_next_turn(connection) || !cluster_may_leave(worker, connection)) {
            list_push_back(is_heavy ? &backlog : &light, link);
        }
    }
    worker->tick.has_write_backlog = !list_is_empty(&backlog);
    if (!schedule_backlog_is_due(schedule, SCHEDULE_WRITE)) {
        write_queue(worker, &light);
    }
    schedule->was_served[SCHEDULE_WRITE] = !worker_has_no_writes_left(worker);
    write_queue(worker, &backlog);
    write_queue(worker, &light);
}

/* Writes once to each connection that has output, up to the tick's limits. */
static void write_stage(struct worker *worker) {
    if (UNLIKELY(worker->schedule.is_contended)) {
        write_by_class(worker);
        return;
    }
    /* The new head takes the place of the old one, and so takes over all members. */
    struct list queue;
    list_insert_before(&worker->writable, &queue);
    list_remove(&worker->writable);
    write_queue(worker, &queue);
}

/* Writes all that leaves in this tick. Forwarded requests go first, so that their owners work while
 * this worker writes to its clients. */
__attribute__((always_inline)) static inline void send_stage(struct worker *worker) {
    worker_run_remote(worker, REMOTE_DEPART);
    write_stage(worker);
    worker_run_remote(worker, REMOTE_FLUSH);
}

void worker_serve_busy(struct worker *worker) {
    ASSERT(node_is_stopped(worker->node));
    struct tick_work work = worker->work;
    bool has_appended = oplog_batch_bytes(&worker->batch) == 0;
    worker->work = (struct tick_work){0};
    refusal_refresh(worker);
    loop_run(worker->loop, 0);
    if (worker->is_paused) {
        pause_stage(worker);
    }
    open_gates(worker);
    mail_receive_travellers(worker);
    worker_run_remote(worker, REMOTE_RECEIVE);
    read_stage(worker);
    run_stage_busy(worker);
    send_stage(worker);
    if (has_appended) {
        mail_send_stage(worker);
    }
    worker->work = work;
}

/* Whether anything waits for a condition that the beginning of a tick checks. */
static bool has_waits(const struct worker *worker) {
    return worker->is_paused || worker->forwarding != NULL || worker->parking.occupied != 0 ||
           !list_is_empty(&worker->queues.lookers) || !list_is_empty(&worker->queues.awaiting) ||
           !list_is_empty(&worker->gate.gated) || !list_is_empty(&worker->quorum_gates) ||
           atomic_load(&worker->serving.has_passed_over);
}

/* From here on another worker may answer them: their replies wait for what this tick appended. */
static void stop_stage(struct worker *worker) {
    while (!list_is_empty(&worker->queues.stopping)) {
        struct connection *connection = connection_at(worker->queues.stopping.next);
        gate_carry(worker, connection);
        stop_wait(worker->node, connection);
    }
    if (UNLIKELY(worker->serving.needs_stop)) {
        serving_ask_stop(worker);
    }
    /* A stop can change the topology, the role or a pause after this tick has checked its waits. */
    if (stop_serve(worker) && has_waits(worker)) {
        progress_note_change(worker);
        loop_wake(worker->loop);
    }
}

/* ---- the tick ---- */

/* Whether the next tick must begin without waiting for an event. */
static bool has_work(const struct worker *worker) {
    return has_ready_connections(worker) || !list_is_empty(&worker->serving.served) ||
           worker->has_leaving || worker->gate.may_go || worker->removal.evicts_on ||
           worker->serving.needs_stop ||
           atomic_load_explicit(&worker->has_chores, memory_order_relaxed);
}

static inline void raise_maximum(uint64_t *maximum, uint64_t value) {
    if (UNLIKELY(value > *maximum)) {
        *maximum = value;
    }
}

/* Adds the tick's work to the statistics, and resets it. */
static void note_work(struct worker *worker) {
    const struct tick_work *work = &worker->work;
    struct tick_work *max = &worker->tick.work_max;
    raise_maximum(&max->requests, work->requests);
    raise_maximum(&max->reads, work->reads);
    raise_maximum(&max->read_bytes, work->read_bytes);
    raise_maximum(&max->writes, work->writes);
    raise_maximum(&max->written_bytes, work->written_bytes);
    if (UNLIKELY((work->accepts | work->buckets | work->buried | work->cut_bytes |
                  work->evictions) != 0)) {
        raise_maximum(&max->accepts, work->accepts);
        raise_maximum(&max->buckets, work->buckets);
        raise_maximum(&max->buried, work->buried);
        raise_maximum(&max->cut_bytes, work->cut_bytes);
        raise_maximum(&max->evictions, work->evictions);
    }
    worker->tick.expire_us += work->expire_us;
    worker->traffic.read_bytes += work->read_bytes;
    worker->traffic.written_bytes += work->written_bytes;
    worker->work = (struct tick_work){0};
}

void worker_reset_tick_statistics(struct worker *worker) {
    worker->tick.work_max = (struct tick_work){0};
    worker->tick.cpu_ns = (struct histogram){0};
    worker->tick.count = 0;
    worker->tick.last_urgent = 0;
    worker->tick.busy_ns = 0;
    worker->tick.expire_us = 0;
    worker->traffic = (struct worker_traffic){0};
}

/* Polls the loop. A few polls are skipped while light connections wait to be read, because a new
 * arrival would come after them anyway. */
static void poll_stage(struct worker *worker) {
    if (worker->tick.bytes_wait && worker->tick.unpolled_count < TICK_UNPOLLED_MAX) {
        worker->tick.unpolled_count++;
        return;
    }
    worker->tick.unpolled_count = 0;
    loop_run(worker->loop, has_work(worker) ? 0 : LOOP_WAIT_FOREVER);
}

/* Whether the worker's own store has work that must not wait for a moment at which it is free. */
static bool take_chores(struct worker *worker) {
    bool has_chores = atomic_load_explicit(&worker->has_chores, memory_order_relaxed) &&
                      atomic_exchange(&worker->has_chores, false);
    return has_chores || worker->housekeeping.is_due;
}

/* Reads the links and the clients, and runs their requests. */
static void request_stage(struct worker *worker) {
    worker_run_remote(worker, REMOTE_RECEIVE);
    read_stage(worker);
    tracking_deliver(worker);
    if (LIKELY(freshness_check(worker))) {
        run_stage(worker);
        freshness_check(worker); /* The node may have begun to answer reads meanwhile. */
    }
}

/* Checks the lease, and sends replies, pushes and connections. The tick must have been appended. */
static void reply_stage(struct worker *worker) {
    if (UNLIKELY(worker->node->cluster != NULL)) {
        cluster_check_lease(worker);
    }
    if (UNLIKELY(worker->fetching != NULL)) {
        fetching_settle(worker);
    }
    if (UNLIKELY(!list_is_empty(&worker->serving.served))) {
        serving_send(worker);
    }
    tracking_deliver(worker);
    ASSERT_IN_TESTS(oplog_batch_bytes(&worker->batch) == 0);
    send_stage(worker);
    mail_send_stage(worker);
    if (!list_is_empty(&worker->closing)) {
        worker_free_closed(worker);
    }
}

/* Runs the worker's periodic tasks. Then appends the log records, and sends the invalidations, that
 * background work has produced in this tick. */
static void housekeeping_stage(struct worker *worker) {
    housekeeping_tick(worker);
    if (UNLIKELY(!list_is_empty(&worker->closing))) {
        worker_free_closed(worker); /* Housekeeping closes idle and evicted clients. */
    }
    gate_append(worker);
    tracking_deliver(worker);
}

/* Sets the deadlines and submits the disk reads that will wake the worker. */
static void prepare_sleep(struct worker *worker) {
    if (UNLIKELY(atomic_load_explicit(&worker->serving.has_passed_over, memory_order_relaxed))) {
        deadlines_add(worker, deadline_us_in(SERVING_RETRY_MS));
    }
    if (UNLIKELY(worker->is_paused)) {
        pause_stage(worker); /* The pause may have begun in this tick. */
    }
    if (UNLIKELY(deadlines_end_tick(worker))) {
        deadlines_add(worker, worker->gate.due_us);
        deadlines_add(worker, quorum_gate_next_due_us(worker));
    }
    if (UNLIKELY(worker->cold_reads != NULL)) {
        cold_reads_submit(worker);
    }
}

/* Runs the stages of a tick in their order. */
static void run_stages(struct worker *worker) {
    const bool is_urgent = take_chores(worker);
    const bool has_waited = worker->locks.has_reserved;
    release_stage(worker);
    mail_receive_stage(worker);
    if (UNLIKELY(node_cold(worker->node) != NULL)) {
        fetching_begin_tick(worker);
    }
    store_stage(worker, is_urgent || has_waited);
    if (UNLIKELY(has_waited)) {
        housekeeping_of_store(worker, true); /* While the store is still reserved. */
    }
    request_stage(worker);
    gate_append(worker);
    stop_stage(worker);
    if (is_urgent || worker->work.read_bytes >= INPUT_BYTES) {
        worker->tick.last_urgent = worker->tick.count;
    }
    reply_stage(worker);
    if (LIKELY(!has_waited)) {
        housekeeping_of_store(worker, is_urgent);
    }
    housekeeping_stage(worker);
    prepare_sleep(worker);
}

void worker_tick(struct worker *worker) {
    ASSERT_IN_TESTS(worker_may_touch(worker));
    poll_stage(worker);
    removal_begin_tick(worker);
    bool is_sampled = worker->tick.count++ % TICK_SAMPLE == 0;
    /* A sample misses most of the rare long ticks, which the latency monitor is there to find. */
    bool is_timed = is_sampled || worker->node->options->latency_monitor_threshold > 0;
    int64_t cpu_ns = is_timed ? clock_thread_cpu_ns() : 0;
    worker_read_clock(worker);
    bool is_only = worker->node->worker_count == 1;
    if (LIKELY(is_only)) {
        tick_work_enter(&worker->work, worker_store(worker));
    } else {
        locks_begin_tick(worker);
    }
    run_stages(worker);
    if (LIKELY(is_only)) {
        tick_work_leave(&worker->work, worker_store(worker));
    }
    if (is_timed) {
        uint64_t took_ns = (uint64_t)(clock_thread_cpu_ns() - cpu_ns);
        histogram_add(&worker->tick.cpu_ns, took_ns, 1);
        worker->tick.busy_ns += is_sampled ? took_ns * TICK_SAMPLE : 0;
    }
    schedule_stage(worker);
    note_work(worker);
}

/* ---- the thread ---- */

/* Runs ticks until the worker is told to stop. */
static void thread_main(void *context) {
    struct worker *worker = context;
    locks_begin_thread(worker);
    struct crash_context running;
    crash_context_enter(&running, crash_details_worker, worker);
    stop_enter(worker);
    worker_find_thread_memory(worker);
    while (!worker->tick.is_stopping) {
        worker_tick(worker);
        ASSERT_IN_TESTS(worker->locks.taken == 0);
        ASSERT_IN_TESTS(!worker->is_alone);
    }
    gate_append(worker);
    stop_leave(worker);
    crash_context_leave(&running);
}

int worker_start(struct worker *worker) {
    struct node *node = worker->node;
    if (atomic_fetch_add(&node->stop.started_workers, 1) == 0) {
        node->constants_checksum = node_constants_checksum(node);
    }
    notes_start_clock(worker);
    housekeeping_start(worker);
    worker->tick.thread.number = worker->index;
    int error = thread_start(&worker->tick.thread, THREAD_WORKER, thread_main, worker);
    if (error != 0) {
        atomic_fetch_sub(&node->stop.started_workers, 1);
    }
    return error;
}

static void stop_running(struct worker *worker, struct post *post) {
    worker->tick.is_stopping = true;
    memory_free(post);
}

void worker_join(struct worker *worker) {
    struct post *post = memory_alloc_zeroed(sizeof(*post));
    post->run = stop_running;
    worker_post(worker, post);
    thread_join(&worker->tick.thread);
    atomic_fetch_sub(&worker->node->stop.started_workers, 1);
}
