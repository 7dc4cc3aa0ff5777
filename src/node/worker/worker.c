#include "node/worker/worker.h"

#include "base/io/clock.h"
#include "base/io/thread.h"
#include "base/memory.h"
#include "base/units.h"
#include "node/worker/access/certificate_login.h"
#include "node/worker/admission.h"
#include "node/worker/blocking.h"
#include "node/worker/cluster.h"
#include "node/worker/cold/cold_reads.h"
#include "node/worker/cold/fetching.h"
#include "node/worker/connection/client_info.h"
#include "node/worker/connection/quorum_gate.h"
#include "node/worker/deadlines.h"
#include "node/worker/dispatch.h"
#include "node/worker/gate.h"
#include "node/worker/housekeeping.h"
#include "node/worker/look_ahead.h"
#include "node/worker/mail.h"
#include "node/worker/serving.h"
#include "node/worker/session/transactions.h"
#include "node/worker/slots/applying.h"
#include "node/worker/slots/cutting.h"
#include "node/worker/slots/digesting.h"
#include "node/worker/tracking/freshness.h"
#include "node/worker/tracking/tracking.h"

/* A turn ends at this much reply text. One write then sends all of it while it is still in the CPU
 * cache, and the buffer is reused instead of growing. */
#define TURN_REPLY_BYTES (CONNECTION_WRITE_BYTES_MAX / 4 * 3)

/* ---- connections come and go ---- */

struct connection *worker_adopt(struct worker *worker, struct transport *transport, bool is_unix) {
    int fd = transport->fd;
    struct connection *connection = connection_new(worker, transport, is_unix);
    if (!is_unix) {
        network_set_no_delay(fd);
        network_set_keepalive(fd, (int)worker->node->options->tcp_keepalive);
    }
    list_push_back(&worker->connections, &connection->link);
    worker->connections_count++;
    if (transport_is_tls(&connection->transport)) {
        certificate_login(connection);
    }
    connection_watch(connection);
    return connection;
}

static void close_stage(struct worker *worker) {
    for (struct list *link = worker->closing.next; link != &worker->closing;) {
        struct connection *connection = LIST_ENTRY(link, struct connection, link);
        link = link->next;
        if (!connection->is_away) {
            list_remove(&connection->link);
            connection_free(connection);
        }
    }
}

void worker_close_connections(struct worker *worker) {
    while (!list_is_empty(&worker->connections)) {
        connection_close(LIST_ENTRY(worker->connections.next, struct connection, link));
    }
    for (struct list *link = worker->closing.next; link != &worker->closing; link = link->next) {
        LIST_ENTRY(link, struct connection, link)->is_away = false;
    }
    close_stage(worker);
}

/* ---- the order of connections ---- */

/* Updates the connection's account, and returns whether light connections go before it. A visitor
 * keeps the class that its home worker gave it. */
static inline bool classify(struct worker *worker, struct connection *connection) {
    return UNLIKELY(worker->schedule.is_contended) &&
           (connection->home == worker
                ? schedule_classify(&worker->schedule, &connection->account, 0)
                : connection->account.was_heavy);
}

/* Chooses the queue that the read or run stage serves next. Returns NULL if both are empty. */
static inline struct list *choose_queue(struct worker *worker, enum schedule_stage stage) {
    struct list *arrivals = stage == SCHEDULE_READ ? &worker->readable : &worker->runnable;
    struct list *backlog = stage == SCHEDULE_READ ? &worker->read_backlog : &worker->run_backlog;
    if (UNLIKELY(!list_is_empty(backlog)) &&
        (list_is_empty(arrivals) || schedule_backlog_is_due(&worker->schedule, stage))) {
        worker->schedule.was_served[stage] = true;
        return backlog;
    }
    return list_is_empty(arrivals) ? NULL : arrivals;
}

/* Whether any connection waits for the read, run or write stage. */
static inline bool has_ready_connections(const struct worker *worker) {
    return !list_is_empty(&worker->runnable) || !list_is_empty(&worker->writable) ||
           !list_is_empty(&worker->readable) || !list_is_empty(&worker->run_backlog) ||
           !list_is_empty(&worker->read_backlog);
}

/* Reports the tick's cost and its remaining work to the schedule. */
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
        .has_backlog = {[SCHEDULE_READ] = !list_is_empty(&worker->read_backlog),
                        [SCHEDULE_RUN] = !list_is_empty(&worker->run_backlog),
                        [SCHEDULE_WRITE] = worker->has_write_backlog},
    };
    worker->has_write_backlog = false;
    schedule_end_tick(&worker->schedule, &tick);
}

/* ---- requests ---- */

/* Reads from the light connections and then from the heavy ones, up to the tick's limits. The
 * remaining connections keep their places. */
__attribute__((always_inline)) static inline void read_stage(struct worker *worker) {
    const struct tick_work *work = &worker->work;
    for (const struct list *queue; work->reads < TICK_READS_MAX &&
                                   work->read_bytes < TICK_READ_BYTES_MAX &&
                                   (queue = choose_queue(worker, SCHEDULE_READ)) != NULL;) {
        struct connection *connection = connection_at(queue->next);
        if (classify(worker, connection) && queue == &worker->readable) {
            connection_transition(connection, CONNECTION_READABLE, CONNECTION_READABLE,
                                  &worker->read_backlog);
            continue;
        }
        connection->told = 0;
        if (!connection->closes) {
            worker->work.reads++;
            connection_read(connection);
        }
        if ((connection->flags & CONNECTION_INPUT_LEFT) != 0 && !connection->closes) {
            connection_transition(connection, CONNECTION_READABLE, CONNECTION_RUNNABLE,
                                  &worker->runnable);
        } else {
            connection_transition(connection, CONNECTION_READABLE, CONNECTION_IDLE, NULL);
            connection_resume_reading(connection); /* Its turn may have been long in coming. */
        }
    }
    worker->bytes_wait = !list_is_empty(&worker->readable) && work->reads < TICK_READS_MAX;
}

/* Moves a connection that has had its turn to the end of the backlog. */
static void end_turn(struct worker *worker, struct connection *connection) {
    connection->turn = 0;
    connection_move(connection, CONNECTION_RUNNABLE, &worker->run_backlog);
}

/* Queues a connection that has more input than was parsed. Its requests come before those of the
 * connections that became ready later, until it has had its turn. A tunnel yields after each list
 * of requests, which costs no extra write because tunnels share a socket. */
static void take_turn(struct worker *worker, struct connection *connection) {
    if (connection->turn >= TURN_REQUESTS_MAX) {
        end_turn(worker, connection);
    } else if (connection->face != FACE_TUNNEL) {
        connection_move(connection, CONNECTION_GROUPED, worker->group.next);
    } else {
        connection_move(connection, CONNECTION_RUNNABLE, &worker->runnable);
    }
}

/* At home, and all parsed requests have run. Without a log no reply waits at a gate. */
static void requests_finished(struct worker *worker, struct connection *connection) {
    if (node_state(worker->node)->log != NULL) {
        waits_keep_key(connection);
    }
    connection_requests_done(connection);
    connection_mark_output(connection);
    if (connection->closes) {
        connection_move(connection, CONNECTION_IDLE, NULL);
        return;
    }
    if ((connection->flags & CONNECTION_CLOSE_AFTER_REPLY) == 0) {
        if ((connection->flags & CONNECTION_INPUT_LEFT) != 0) {
            take_turn(worker, connection);
            return;
        }
        if ((connection->flags & CONNECTION_PARSE_FAILED) != 0) {
            if ((connection->flags & (CONNECTION_REPLY_OFF | CONNECTION_REPLY_SKIP)) == 0) {
                reply_error(&connection->reply, connection->parser.error);
            }
            executor_count_error(&worker->executor, span_of_string(connection->parser.error));
            connection->flags |= CONNECTION_CLOSE_AFTER_REPLY;
            connection_move(connection, CONNECTION_IDLE, NULL);
            return;
        }
    }
    connection->turn = 0;
    connection_move(connection, CONNECTION_IDLE, NULL);
    connection_resume_reading(connection);
}

/* What is full will have room by itself; where it has failed, changes are refused. */
static bool log_is_full(const struct node *node) {
    const struct node_state *state = node_state(node);
    return oplog_is_full(state->log) && !(state->log_gates && oplog_error(state->log) != 0);
}

static bool may_write(const struct worker *worker, const struct connection *connection,
                      const struct request *request) {
    const struct command_entry *entry = request->command;
    const unsigned writes = COMMAND_WRITE | COMMAND_MAY_REPLICATE;
    return entry != NULL && ((entry->command->flags & writes) != 0 ||
                             (entry->command->session != NULL &&
                              (transaction_flags(worker, connection) & writes) != 0));
}

/* Whether the request, which uses these stores, has to wait. Clients that wait for a ready key come
 * first, and may need a stop. A write waits for room in the log or in an image. If the answer is
 * true, worker.hold_cause says why. */
static bool must_hold(struct worker *worker, struct connection *connection, struct request *request,
                      uint64_t stores) {
    if (!serving_step(worker)) {
        worker->hold_cause = WAIT_FOR_STORE;
        return true;
    }
    if (!may_write(worker, connection, request)) {
        return false;
    }
    if (node_state(worker->node)->log != NULL && log_is_full(worker->node)) {
        atomic_store(&worker->awaits_log, true);
        worker->writes_held += !request->is_late;
        request->is_late = true;
        worker->hold_cause = WAIT_FOR_LOG;
        return log_is_full(worker->node);
    }
    if (write_pacing_holds(worker, connection, request)) {
        return true;
    }
    worker->hold_cause = WAIT_FOR_SNAPSHOT;
    return cutting_holds_back(worker, request) ||
           cutting_holds(worker, connection, request, stores & worker->locks.usable);
}

/* Serves the clients that wait for keys of the locked stores, and releases the stores. */
static void release_stores(struct worker *worker) {
    if (UNLIKELY(worker->may_hold)) {
        serving_step(worker);
    }
    locks_release(worker);
}

/* With several workers: finds where the request runs, and locks its stores. Pushes that come
 * meanwhile are not deferred, since no command of the connection is under way. */
static void find_route(struct worker *worker, struct connection *connection,
                       struct request *request, struct route *route) {
    worker->running = NULL;
    if (UNLIKELY(worker->may_hold)) {
        serving_step(worker);
    }
    if (locks_are_wanted(&worker->locks)) {
        locks_release(worker);
    }
    route_find(worker, connection, request, route);
    worker->running = connection;
}

/* Postpones the connection's next request, and times its wait. Earlier replies are still sent. A
 * wait for the shard takes place at home, where a disconnect is visible. */
static void hold(struct worker *worker, struct connection *connection) {
    waits_hold(worker, connection, worker->hold_cause);
    if (connection->home != worker && delay_is_for_shard(connection)) {
        mail_send(worker, connection, connection->home->index);
        return;
    }
    if (connection->home == worker && !delay_continues(connection)) {
        connection_move(connection, CONNECTION_RUNNABLE, &worker->runnable);
        return;
    }
    connection_move(connection, CONNECTION_HELD, &worker->held);
    if (connection->home == worker) {
        connection_mark_output(connection); /* It may take long. */
    }
}

/* Prepares another try of a held request. */
static void retry_held(const struct worker *worker, struct connection *connection) {
    waits_retry(worker, connection);
    if (connection->home == worker) {
        delay_before_retry(connection);
    }
}

/* The common case at little cost: a data command with one key, which this node serves now. */
static inline bool remote_is_needless(const struct worker *worker,
                                      const struct connection *connection,
                                      const struct request *request) {
    return request->command != NULL && request->command->is_plain &&
           cluster_serves(worker->node->cluster, connection, request) &&
           connection->transaction == NULL && !connection->is_diverted &&
           !admission_may_refuse(worker) && !cluster_holds_slots(worker->node->cluster);
}

/* Asks the layers above where the request of a connection that sees one server runs. */
static enum remote_outcome route_remotely(struct worker *worker, struct connection *connection,
                                          struct request *request) {
    const enum remote_outcome outcome = worker->node->remote->route(worker, connection, request);
    ASSERT_IN_TESTS((outcome == REMOTE_TAKEN) ==
                    (connection_state(connection) != CONNECTION_RUNNING));
    return outcome;
}

/* Whether the tick may begin another command. */
static inline bool has_time(const struct worker *worker) {
    return LIKELY(worker->work.command_us < TICK_COMMANDS_US);
}

/* Checks the output after a command. A connection whose replies will take the tick's writes is
 * charged the rest of the tick's time, which ends its turn. */
static inline void check_output(struct worker *worker, struct connection *connection) {
    if (LIKELY(reply_bytes(&connection->reply) < CONNECTION_OUTPUT_CHECK_BYTES)) {
        return;
    }
    connection_check_reply(worker, connection);
    if (connection->reply.buffer.length >= TURN_REPLY_BYTES && has_time(worker)) {
        connection->account.used_us += TICK_COMMANDS_US - worker->work.command_us;
        worker->work.command_us = TICK_COMMANDS_US;
    }
}

/* Runs the parsed requests for as long as they may run here and the tick has time. The rest of an
 * extended list waits until other connections have had their turn. */
static void run_requests(struct worker *worker, struct connection *connection) {
    struct request_list *list = connection->requests;
    if (UNLIKELY((connection->flags & CONNECTION_WAITED) != 0)) {
        retry_held(worker, connection);
    }
    const uint32_t end = request_list_batch_end(list);
    while (list->next < end && has_time(worker)) {
        if (UNLIKELY((connection->home == worker && connection->closes) ||
                     (connection->flags & CONNECTION_CLOSE_AFTER_REPLY) != 0)) {
            waits_hold(worker, connection, WAIT_FOR_NOTHING);
            list->next = list->count;
            break;
        }
        struct request *request = &list->items[list->next];
        if (UNLIKELY(!request->is_known)) {
            look_ahead_know(worker, connection, request);
        }
        if (UNLIKELY(connection_sees_one_server(connection)) &&
            !remote_is_needless(worker, connection, request)) {
            const enum remote_outcome outcome = route_remotely(worker, connection, request);
            if (outcome == REMOTE_TAKEN) {
                return;
            }
            if (outcome == REMOTE_DONE) {
                list->next++;
                worker->work.requests++;
                continue;
            }
        }
        struct route route = {.kind = ROUTE_HERE, .stores = 1};
        if (UNLIKELY(worker->node->worker_count > 1)) {
            find_route(worker, connection, request, &route);
        }
        if (UNLIKELY(worker->may_hold) && must_hold(worker, connection, request, route.stores)) {
            hold(worker, connection);
            return;
        }
        enum dispatch_outcome outcome =
            dispatch_request(worker, connection, request, false, &route);
        switch (outcome) {
        case DISPATCH_DONE:
            list->next++;
            worker->work.requests++;
            check_output(worker, connection);
            continue;
        case DISPATCH_AGAIN:
            continue;
        case DISPATCH_TRAVEL:
            mail_send(worker, connection, route.target);
            return;
        case DISPATCH_STOP:
            if (connection->home == worker) {
                connection_leave(connection);
            }
            connection_move(connection, CONNECTION_STOPPING, &worker->stopping);
            return;
        case DISPATCH_HOLD:
            hold(worker, connection);
            return;
        case DISPATCH_FETCH:
            return;
        case DISPATCH_BLOCK:
            list->next++;
            worker->work.requests++;
            if (connection->home != worker) {
                mail_send(worker, connection, connection->home->index);
            } else {
                blocking_arrive(connection);
            }
            return;
        case DISPATCH_SUSPEND:
            waits_hold(worker, connection, WAIT_FOR_PAUSE);
            if (connection->home != worker) {
                mail_send(worker, connection, connection->home->index);
            } else {
                connection_suspend(connection);
                connection_mark_output(connection);
            }
            return;
        }
    }
    if (connection->home != worker) {
        mail_send(worker, connection, connection->home->index);
    } else if (UNLIKELY(list->next < list->count)) {
        connection_mark_output(connection);
        connection_move(connection, CONNECTION_RUNNABLE, &worker->runnable);
    } else {
        requests_finished(worker, connection);
    }
}

/* Dispatches the connection's next request under the stop, unless the request has to wait again. */
static enum dispatch_outcome dispatch_stopped(struct worker *worker,
                                              struct connection *connection) {
    struct request *request = &connection->requests->items[connection->requests->next];
    admission_refresh(worker); /* An earlier call of this stop may have changed the node. */
    const enum remote_outcome routed =
        connection_sees_one_server(connection)
            ? worker->node->remote->route_stopped(worker, connection, request)
            : REMOTE_RUNS_HERE;
    if (routed != REMOTE_RUNS_HERE) {
        return routed == REMOTE_DONE ? DISPATCH_DONE : DISPATCH_HOLD;
    }
    struct route route = {0};
    tracking_catch_up(connection);
    worker->running = connection;
    const bool must_wait =
        may_write(worker, connection, request) &&
        cutting_holds(connection->home, connection, request, worker->locks.usable);
    const enum dispatch_outcome outcome =
        must_wait ? DISPATCH_HOLD : dispatch_request(worker, connection, request, true, &route);
    worker->running = NULL;
    return outcome;
}

void worker_run_stopped(struct worker *worker, struct connection *connection) {
    ASSERT(node_is_stopped(worker->node));
    ASSERT(connection_state(connection) == CONNECTION_RUNNING);
    struct request_list *list = connection->requests;
    const enum dispatch_outcome outcome = connection->home == worker && connection->closes
                                              ? DISPATCH_DONE
                                              : dispatch_stopped(worker, connection);
    if (outcome == DISPATCH_FETCH) {
        return;
    }
    /* A CLIENT PAUSE that was served by this same stop holds it, a key is held since, an image has
     * no room for it, or it is to be forwarded now: it waits at home. */
    if (outcome != DISPATCH_SUSPEND && outcome != DISPATCH_HOLD) {
        ASSERT(outcome == DISPATCH_DONE || outcome == DISPATCH_BLOCK);
        list->next++;
        worker->work.requests++;
    }
    mail_send(worker, connection, connection->home->index);
}

/* Bytes that were read took time, too: requests make up for it, by half at most. */
static uint64_t requests_max(const struct worker *worker) {
    uint64_t place = worker->work.read_bytes / SCHEDULE_BYTES_PER_US;
    return TICK_REQUESTS_MAX - (place < TICK_REQUESTS_MAX / 2 ? place : TICK_REQUESTS_MAX / 2);
}

/* False: the rest waits for the next tick. */
static bool may_run_more(const struct worker *worker, uint64_t most) {
    return worker->work.requests < most && has_time(worker) && !worker->evicts_on &&
           !worker->serving_needs_stop;
}

/* Whether the connection has parsed requests that may run now. If not, it is put into the list
 * where it waits for more input, or for its replies to leave. */
__attribute__((always_inline)) static inline bool has_requests(struct worker *worker,
                                                               struct connection *connection) {
    if (UNLIKELY(connection->is_gated || connection->quorum != NULL) &&
        connection->home == worker && (connection->is_gated || quorum_gate_is_full(connection))) {
        connection_move(connection, CONNECTION_HELD, &worker->held);
        return false;
    }
    if (connection->home == worker && !connection_parse(connection)) {
        requests_finished(worker, connection);
        return false;
    }
    return true;
}

/* Ends the group. Its remaining connections return to the front of the queue. */
static void leave_group(struct worker *worker, struct list *queue) {
    connection_move_all(&worker->group, CONNECTION_RUNNABLE, queue->next);
}

/* Whether an interrupted pipeline keeps its replies for its next turn. With `appendfsync always`,
 * sending them would stop the pipeline for one fsync after every few commands. */
static bool keeps_replies(const struct worker *worker, const struct connection *connection) {
    const struct node_state *state = node_state(worker->node);
    return state->log != NULL && state->log_gates && oplog_syncs_always(state->log) &&
           (connection->flags & CONNECTION_HAS_WRITTEN) != 0 && !connection->is_gated &&
           connection->quorum == NULL && connection->passed_bytes == 0 &&
           connection->commands - connection->waits.answered < TICK_REQUESTS_MAX &&
           connection_output_bytes(connection) < TURN_REPLY_BYTES;
}

/* Queues the connection that has used the last `used_us` of the tick's time, if it has further
 * requests. It loses its place unless other connections have used most of the tick. */
static void preempt(struct worker *worker, struct connection *connection, uint64_t used_us) {
    const enum connection_state state = connection_state(connection);
    if (state != CONNECTION_RUNNABLE && state != CONNECTION_GROUPED) {
        return;
    }
    if (keeps_replies(worker, connection)) {
        list_remove(&connection->write_link);
    }
    if (used_us >= TICK_COMMANDS_US / 2) {
        end_turn(worker, connection);
    } else if (state == CONNECTION_RUNNABLE && connection->requests != NULL) {
        connection_move(connection, CONNECTION_GROUPED, worker->group.next);
    }
}

/* Runs the requests of the group, connection by connection. A connection that has more input goes
 * on before the next one. Returns false if the tick has to end, because its time is over or its
 * frame is large. */
static bool run_group(struct worker *worker, uint64_t most) {
    bool has_room = true;
    while (has_room && !list_is_empty(&worker->group)) {
        struct connection *connection =
            connection_dequeue(&worker->group, CONNECTION_GROUPED, CONNECTION_RUNNING);
        if (connection->requests == NULL) {
            if (!may_run_more(worker, most)) {
                connection_move(connection, CONNECTION_GROUPED, worker->group.next);
                break;
            }
            if (!has_requests(worker, connection)) {
                continue;
            }
            look_ahead(worker, &connection, 1);
        }
        const uint64_t began_us = worker->work.command_us;
        worker->running = connection;
        run_requests(worker, connection);
        worker->running = NULL;
        if (!has_time(worker)) {
            preempt(worker, connection, worker->work.command_us - began_us);
            return false;
        }
        has_room = oplog_batch_bytes(&worker->batch) < TICK_FRAME_BYTES;
    }
    return has_room;
}

/* Parses the input of the queue's first connections, and prefetches their keys. Heavy connections
 * that have just become runnable join the backlog instead. Those that were held join at the front,
 * because the store or the memory that they have waited for may soon be taken again. */
static void form_group(struct worker *worker, struct list *queue) {
    struct connection *group[GROUP_CONNECTIONS_MAX];
    struct list *last_held = &worker->run_backlog;
    uint32_t count = 0;
    uint32_t requests = 0;
    uint64_t args = 0;
    while (count < GROUP_CONNECTIONS_MAX && requests < GROUP_REQUESTS_MAX &&
           args < LOOK_AHEAD_ARGS_MAX && !list_is_empty(queue)) {
        struct connection *connection =
            connection_dequeue(queue, CONNECTION_RUNNABLE, CONNECTION_RUNNING);
        if (classify(worker, connection) && queue == &worker->runnable) {
            const bool was_held = (connection->flags & CONNECTION_WAITED) != 0;
            connection_transition(connection, CONNECTION_RUNNING, CONNECTION_RUNNABLE,
                                  was_held ? last_held->next : &worker->run_backlog);
            last_held = was_held ? last_held->next : last_held;
        } else if (has_requests(worker, connection)) {
            const struct request_list *list = connection->requests;
            requests += request_list_batch_end(list) - list->next;
            args += list->spans_count - list->items[list->next].args_at;
            group[count++] = connection;
            connection_transition(connection, CONNECTION_RUNNING, CONNECTION_GROUPED,
                                  &worker->group);
        }
    }
    if (count > 0) {
        look_ahead(worker, group, count);
    }
}

/* Runs requests group by group, up to the tick's limits: first those of light connections, and then
 * the backlog. */
static void run_stage(struct worker *worker) {
    const uint64_t most = requests_max(worker);
    bool has_room = true;
    worker->work.command_us = 0; /* Earlier stages must not use up the time of this one. */
    for (struct list *queue; has_room && may_run_more(worker, most) &&
                             (queue = choose_queue(worker, SCHEDULE_RUN)) != NULL;) {
        form_group(worker, queue);
        has_room = run_group(worker, most);
        leave_group(worker, queue);
        release_stores(worker);
    }
    atomic_store_explicit(&worker->locks.long_since_ms, 0, memory_order_relaxed);
    locks_end_reservation(worker);
}

/* Runs the messages that other threads have queued for this worker's store, and on a replica
 * applies the writes received from the primary. */
static void store_stage(struct worker *worker, bool is_urgent) {
    bool looks_again = atomic_load_explicit(&worker->has_passed_over, memory_order_relaxed);
    if (LIKELY(!is_urgent && !looks_again) || !locks_take_own(worker, is_urgent)) {
        return;
    }
    if (UNLIKELY(looks_again)) {
        serving_look_again(worker);
    }
    mail_run_store_posts(worker);
    applying_step(worker);
    release_stores(worker);
}

void worker_end_pause(struct worker *worker) {
    worker->is_paused = false;
    while (!list_is_empty(&worker->suspended)) {
        connection_end_suspension(connection_at(worker->suspended.next));
    }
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

/* Those that are held go on, if what they wait for may have come. */
static void release_stage(struct worker *worker) {
    struct node *node = worker->node;
    const struct node_state *state = node_state(node);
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
    worker->may_hold = worker_has_cut(worker) || is_full || serving_is_due(worker) ||
                       atomic_load_explicit(&worker->awaits_chunk, memory_order_relaxed);
    admission_refresh(worker);
    gate_open_step(worker);
    quorum_gate_open_step(worker);
    blocking_step(worker);
    connection_move_all(&worker->held, CONNECTION_RUNNABLE, &worker->runnable);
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
        }
        if (LIKELY(connection->sent_bytes == 0 &&
                   connection_output_bytes(connection) <= CONNECTION_WRITE_BYTES_MAX)) {
            worker->urgent_tick = worker->ticks;
        }
        if (worker_has_no_writes_left(worker)) {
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
        list_push_back(is_heavy ? &backlog : &light, link);
    }
    worker->has_write_backlog = !list_is_empty(&backlog);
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

/* Answers the connection's requests while a script is busy, mostly with an error. A gather that is
 * half done waits for the script's end. */
static void run_busy(struct worker *worker, struct connection *connection) {
    struct request_list *list = connection->requests;
    if ((connection->flags & CONNECTION_WAITED) != 0) {
        retry_held(worker, connection);
    }
    while (list->next < list->count && !connection->closes &&
           (connection->flags & CONNECTION_CLOSE_AFTER_REPLY) == 0) {
        struct request *request = &list->items[list->next];
        if (!request->is_known) {
            look_ahead_know(worker, connection, request);
        }
        const enum remote_outcome outcome = connection_sees_one_server(connection)
                                                ? route_remotely(worker, connection, request)
                                                : REMOTE_RUNS_HERE;
        if (outcome == REMOTE_TAKEN) {
            return;
        }
        struct route route = {0};
        worker->hold_cause = WAIT_FOR_STORE;
        if (outcome == REMOTE_RUNS_HERE &&
            (connection->gather.store_count != 0 ||
             dispatch_request(worker, connection, request, true, &route) != DISPATCH_DONE)) {
            hold(worker, connection);
            return;
        }
        list->next++;
    }
    list->next = list->count;
    if (connection->home == worker) {
        requests_finished(worker, connection);
    } else {
        mail_send(worker, connection, connection->home->index);
    }
}

/* Lets held requests run that are answered while a script is busy: SHUTDOWN, and those that wait
 * for a store, which the script may have. Requests that can time out or be recalled are retried
 * too. */
static void release_allowed(struct worker *worker) {
    const unsigned wanted = COMMAND_ALLOW_BUSY | COMMAND_WAITS;
    for (struct list *link = worker->held.next; link != &worker->held;) {
        struct connection *connection = connection_at(link);
        const struct request_list *list = connection->requests;
        link = link->next;
        if (list == NULL || list->next == list->count || connection->is_gated) {
            continue;
        }
        const struct request *request = &list->items[list->next];
        if (request->awaits_store || request->is_step || request->is_delayed ||
            delay_is_for_shard(connection) ||
            (request->command != NULL && (request->command->command->flags & wanted) == wanted)) {
            connection_move(connection, CONNECTION_RUNNABLE, &worker->runnable);
        }
    }
}

void worker_serve_busy(struct worker *worker) {
    ASSERT(node_is_stopped(worker->node));
    struct tick_work work = worker->work;
    bool has_appended = oplog_batch_bytes(&worker->batch) == 0;
    worker->work = (struct tick_work){0};
    admission_refresh(worker);
    loop_run(worker->loop, 0);
    if (worker->is_paused) {
        pause_stage(worker);
    }
    gate_open_step(worker);
    quorum_gate_open_step(worker);
    blocking_step(worker);
    mail_receive_travellers(worker);
    worker_run_remote(worker, REMOTE_RECEIVE);
    read_stage(worker);
    release_allowed(worker);
    struct list runnable;
    list_init(&runnable);
    connection_move_all(&worker->group, CONNECTION_RUNNABLE, &runnable);
    connection_move_all(&worker->runnable, CONNECTION_RUNNABLE, &runnable);
    connection_move_all(&worker->run_backlog, CONNECTION_RUNNABLE, &runnable);
    while (!list_is_empty(&runnable)) {
        struct connection *connection =
            connection_dequeue(&runnable, CONNECTION_RUNNABLE, CONNECTION_RUNNING);
        if (connection->home == worker && !connection_parse(connection)) {
            requests_finished(worker, connection);
        } else {
            run_busy(worker, connection);
        }
    }
    leave_group(worker, &worker->runnable);
    send_stage(worker);
    if (has_appended) {
        mail_send_stage(worker);
    }
    worker->work = work;
}

/* Whether anything waits for a condition that the beginning of a tick checks. */
static bool has_waits(const struct worker *worker) {
    return worker->is_paused || worker->forwarding != NULL || !list_is_empty(&worker->held) ||
           !list_is_empty(&worker->lookers) || !list_is_empty(&worker->gated) ||
           !list_is_empty(&worker->quorum_gates) || atomic_load(&worker->has_passed_over);
}

/* From here on another worker may answer them: their replies wait for what this tick appended. */
static void stop_stage(struct worker *worker) {
    while (!list_is_empty(&worker->stopping)) {
        struct connection *connection = connection_at(worker->stopping.next);
        gate_carry(worker, connection);
        stop_wait(worker->node, connection);
    }
    if (UNLIKELY(worker->serving_needs_stop)) {
        stop_ask(worker->node);
        loop_wake(worker->loop); /* Requests are held for it. */
        worker->serving_needs_stop = false;
    }
    /* A stop can change the topology, the role or a pause after this tick has checked its waits. */
    if (stop_serve(worker) && has_waits(worker)) {
        loop_wake(worker->loop);
    }
}

/* ---- the tick ---- */

/* Whether the next tick must begin without waiting for an event. */
static bool has_work(const struct worker *worker) {
    return has_ready_connections(worker) || !list_is_empty(&worker->served) ||
           worker->has_leaving || worker->gated_may_go || worker->evicts_on ||
           worker->serving_needs_stop ||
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
    struct tick_work *max = &worker->work_max;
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
    worker->read_bytes += work->read_bytes;
    worker->written_bytes += work->written_bytes;
    worker->work = (struct tick_work){0};
}

/* Polls the loop. A few polls are skipped while light connections wait to be read, because a new
 * arrival would come after them anyway. */
static void poll_stage(struct worker *worker) {
    if (worker->bytes_wait && worker->unpolled_ticks < TICK_UNPOLLED_MAX) {
        worker->unpolled_ticks++;
        return;
    }
    worker->unpolled_ticks = 0;
    loop_run(worker->loop, has_work(worker) ? 0 : LOOP_WAIT_FOREVER);
}

void worker_read_clock(struct worker *worker) {
    worker->is_late = false;
    worker->now_ms = clock_wall_ms();
    for (uint64_t left = worker->locks.usable; left != 0; left &= left - 1) {
        store_tick(worker->node->keyspace->stores[locks_first(left)], worker->now_ms);
    }
}

/* Whether the worker's own store has work that must not wait for a moment at which it is free. */
static bool take_chores(struct worker *worker) {
    bool has_chores = atomic_load_explicit(&worker->has_chores, memory_order_relaxed) &&
                      atomic_exchange(&worker->has_chores, false);
    return has_chores || worker->cron_is_due;
}

void worker_tick(struct worker *worker) {
    poll_stage(worker);
    worker->evicts_on = false;
    bool is_sampled = worker->ticks++ % TICK_SAMPLE == 0;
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
    bool is_urgent = take_chores(worker);
    bool has_waited = worker->locks.has_reserved;
    if (UNLIKELY(worker->is_paused)) {
        pause_stage(worker);
    }

    release_stage(worker);
    mail_receive_stage(worker);
    if (UNLIKELY(node_cold(worker->node) != NULL)) {
        fetching_begin_tick(worker);
    }
    store_stage(worker, is_urgent || has_waited);
    if (UNLIKELY(has_waited)) {
        housekeeping_of_store(worker, true); /* While the store is still reserved. */
    }
    worker_run_remote(worker, REMOTE_RECEIVE);
    read_stage(worker);
    tracking_deliver(worker);
    if (LIKELY(freshness_check(worker))) {
        run_stage(worker);
        freshness_check(worker); /* The node may have begun to answer reads meanwhile. */
    }
    gate_append(worker);
    stop_stage(worker);
    if (UNLIKELY(worker->node->cluster != NULL)) {
        cluster_check_lease(worker);
    }
    if (UNLIKELY(worker->fetching != NULL)) {
        fetching_settle(worker);
    }
    if (UNLIKELY(!list_is_empty(&worker->served))) {
        serving_send(worker);
    }
    tracking_deliver(worker);
    if (is_urgent || worker->work.read_bytes >= INPUT_BYTES) {
        worker->urgent_tick = worker->ticks;
    }
    send_stage(worker);
    mail_send_stage(worker);
    if (!list_is_empty(&worker->closing)) {
        close_stage(worker);
    }
    if (LIKELY(!has_waited)) {
        housekeeping_of_store(worker, is_urgent);
    }
    housekeeping_tick(worker);
    if (UNLIKELY(!list_is_empty(&worker->closing))) {
        close_stage(worker); /* Housekeeping closes idle and evicted clients. */
    }
    if (UNLIKELY(atomic_load_explicit(&worker->has_passed_over, memory_order_relaxed))) {
        deadlines_add(worker, deadline_us_in(SERVING_RETRY_MS));
    }
    gate_append(worker);
    tracking_deliver(worker);
    if (UNLIKELY(worker->is_paused)) {
        pause_stage(worker); /* The pause may have begun in this tick. */
    }
    deadlines_step(worker);
    if (UNLIKELY(worker->cold_reads != NULL)) {
        cold_reads_submit(worker);
    }

    if (LIKELY(is_only)) {
        tick_work_leave(&worker->work, worker_store(worker));
    }
    if (is_timed) {
        uint64_t took_ns = (uint64_t)(clock_thread_cpu_ns() - cpu_ns);
        histogram_add(&worker->tick_cpu_ns, took_ns, 1);
        worker->busy_ns += is_sampled ? took_ns * TICK_SAMPLE : 0;
    }
    schedule_stage(worker);
    note_work(worker);
}

/* ---- the thread ---- */

static void cron_is_due(void *context) {
    struct worker *worker = context;
    worker->cron_is_due = true;
}

static void thread_main(void *context) {
    struct worker *worker = context;
    locks_begin_thread(worker);
    stop_enter(worker);
    housekeeping_start(worker);
    while (!worker->is_stopping) {
        worker_tick(worker);
    }
    gate_append(worker);
    stop_leave(worker);
}

int worker_start(struct worker *worker) {
    struct node *node = worker->node;
    if (atomic_fetch_add(&node->stop.started_workers, 1) == 0) {
        node->constants_checksum = node_constants_checksum(node);
    }
    worker->clock_check =
        (struct clock_check){.wall_ms = clock_wall_ms(), .boot_ms = clock_boot_ms()};
    loop_timer_start(worker->loop, &worker->cron, HOUSEKEEPING_PERIOD_MS, housekeeping_period_ms(),
                     cron_is_due, worker);
    worker->thread.number = worker->index;
    int error = thread_start(&worker->thread, THREAD_WORKER, thread_main, worker);
    if (error != 0) {
        atomic_fetch_sub(&node->stop.started_workers, 1);
    }
    return error;
}

static void stop_running(struct worker *worker, struct post *post) {
    worker->is_stopping = true;
    memory_free(post);
}

void worker_join(struct worker *worker) {
    struct post *post = memory_alloc_zeroed(sizeof(*post));
    post->run = stop_running;
    worker_post(worker, post);
    thread_join(&worker->thread);
    atomic_fetch_sub(&worker->node->stop.started_workers, 1);
}
