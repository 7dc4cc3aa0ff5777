#include "node/worker/running/run_stage.h"

#include "node/worker/admission/admission.h"
#include "node/worker/admission/search_reach.h"
#include "node/worker/connection/connection_control.h"
#include "node/worker/connection/connection_output.h"
#include "node/worker/connection/error_samples.h"
#include "node/worker/connection/quorum_gate.h"
#include "node/worker/connection/waits.h"
#include "node/worker/running/blocking.h"
#include "node/worker/running/crash_details.h"
#include "node/worker/running/delays.h"
#include "node/worker/running/dispatch.h"
#include "node/worker/running/holds.h"
#include "node/worker/running/long_commands.h"
#include "node/worker/running/look_ahead.h"
#include "node/worker/running/mail.h"
#include "node/worker/running/parsing.h"
#include "node/worker/state/cluster.h"
#include "node/worker/state/connection_state.h"
#include "node/worker/state/queues.h"
#include "node/worker/tracking/tracking.h"

/* A turn ends at this much reply text. One write then sends all of it while it is still in the CPU
 * cache, and the buffer is reused instead of growing. */
#define TURN_REPLY_BYTES (CONNECTION_WRITE_BYTES_MAX / 4 * 3)

/* ---- one connection ---- */

/* Moves a connection that has had its turn to the end of the backlog. */
static void end_turn(struct worker *worker, struct connection *connection) {
    connection->turn = 0;
    connection_move(connection, CONNECTION_RUNNABLE, &worker->queues.run_backlog);
}

/* Queues a connection that has more input than was parsed. Its requests come before those of the
 * connections that became ready later, until it has had its turn. A tunnel yields after each list
 * of requests, which costs no extra write because tunnels share a socket. */
static void take_turn(struct worker *worker, struct connection *connection) {
    if (connection->turn >= TURN_REQUESTS_MAX) {
        end_turn(worker, connection);
    } else if (connection->face != FACE_TUNNEL) {
        connection_move(connection, CONNECTION_GROUPED, worker->queues.group.next);
    } else {
        connection_move(connection, CONNECTION_RUNNABLE, &worker->queues.runnable);
    }
}

/* Queues a connection whose parsed requests have all run, or makes it idle. Runs on its home
 * worker. The last key is kept only with a WAL, because no reply waits at a gate otherwise. */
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
                reply_error(&connection->reply, connection->input.parser.error);
            }
            const struct span error = span_of_string(connection->input.parser.error);
            executor_count_error(&worker->executor, error);
            error_samples_note(worker, connection, NULL, error);
            connection->flags |= CONNECTION_CLOSE_AFTER_REPLY;
            connection_move(connection, CONNECTION_IDLE, NULL);
            return;
        }
    }
    connection->turn = 0;
    connection_move(connection, CONNECTION_IDLE, NULL);
    connection_resume_reading(connection);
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

/* Parks the connection's next request for worker.hold_cause, and times its wait. Earlier replies
 * are still sent. If the wait can last as long as an outage, the connection returns to its home
 * worker, which can detect a disconnect. */
static void hold(struct worker *worker, struct connection *connection) {
    const enum hold cause = worker->hold_cause;
    waits_hold(worker, connection, holds_wait_cause(cause));
    const bool is_long = connection->requests->long_command != NULL;
    if (is_long && delay_is_for_shard(connection)) {
        long_commands_yield(connection);
    }
    if (cause == HOLD_LONG_COMMAND) {
        connection_next_request(connection)->was_behind = true;
        delay_forget(connection);
    }
    if (connection->home != worker &&
        (delay_is_for_shard(connection) ||
         (is_long && cause != HOLD_STORE && long_commands_need_home(connection)))) {
        mail_send(worker, connection, connection->home->index);
        return;
    }
    if (connection->home == worker && cause != HOLD_LONG_COMMAND && !delay_continues(connection)) {
        connection_move(connection, CONNECTION_RUNNABLE, &worker->queues.runnable);
        return;
    }
    parking_park(worker, connection, cause);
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

/* Holds a KEYS again if it still cannot begin, before its routing would lock all stores. */
static bool hold_again(struct worker *worker, struct connection *connection) {
    const struct request_list *list = connection->requests;
    if ((connection->home == worker && connection->closes) || list->next == list->count ||
        !list->items[list->next].awaits_store || !admission_holds_retry(worker, connection)) {
        return false;
    }
    hold(worker, connection);
    return true;
}

/* Whether the request certainly runs on this node, so that forwarding need not be asked. That is
 * true of a plain command with one key that this node serves now. */
static inline bool remote_is_needless(const struct worker *worker,
                                      const struct connection *connection,
                                      const struct request *request) {
    return connection->transaction == NULL && !connection->is_diverted &&
           !admission_is_active(ACTIVE_COMMAND | ACTIVE_STATE | ACTIVE_SLOTS | ACTIVE_MOVES, worker,
                                connection, request, NULL);
}

/* Whether forwarding decides where the request runs. */
static inline bool is_routed_remotely(const struct worker *worker,
                                      const struct connection *connection,
                                      const struct request *request) {
    return UNLIKELY(connection_sees_one_server(connection)) ||
           search_reach_forwards(worker->node->cluster, connection, request);
}

/* Asks forwarding where the request runs. A long command is dropped unless the request stays
 * here. It is taken out of the request list beforehand, because the list may belong to
 * another thread afterward. */
static enum remote_outcome route_remotely(struct worker *worker, struct connection *connection,
                                          struct request *request) {
    struct long_command *command = long_commands_take(connection->requests);
    const enum remote_outcome outcome = worker->node->remote->route(worker, connection, request);
    if (outcome == REMOTE_RUNS_HERE) {
        long_commands_put(connection->requests, command);
    } else if (UNLIKELY(command != NULL)) {
        long_commands_drop(command);
    }
    ASSERT_IN_TESTS((outcome == REMOTE_TAKEN) ==
                    (connection_state(connection) != CONNECTION_RUNNING));
    return outcome;
}

/* Whether the tick may begin another command. */
static inline bool has_time(const struct worker *worker) {
    return LIKELY(worker->work.command_us < TICK_COMMANDS_US);
}

/* Checks the output limit after a command. If the replies fill a write, the connection is charged
 * the rest of the tick's time, which ends its turn. */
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

/* Moves the connection to where its unfinished request continues. `target` is the worker of its
 * route. */
static void set_aside(struct worker *worker, struct connection *connection,
                      enum dispatch_outcome outcome, uint32_t target) {
    switch (outcome) {
    case DISPATCH_HOLD:
        hold(worker, connection);
        break;
    case DISPATCH_TRAVEL:
        mail_send(worker, connection, target);
        break;
    case DISPATCH_STOP:
        if (connection->home == worker) {
            connection_leave(connection);
        }
        connection_move(connection, CONNECTION_STOPPING, &worker->queues.stopping);
        break;
    case DISPATCH_BLOCK:
        connection->requests->next++;
        worker->work.requests++;
        if (connection->home != worker) {
            mail_send(worker, connection, connection->home->index);
        } else {
            blocking_arrive(connection);
        }
        break;
    case DISPATCH_SUSPEND:
        waits_hold(worker, connection, WAIT_FOR_PAUSE);
        if (connection->requests->long_command != NULL) {
            long_commands_yield(connection);
        }
        if (connection->home != worker) {
            mail_send(worker, connection, connection->home->index);
        } else {
            connection_suspend(connection);
            connection_mark_output(connection);
        }
        break;
    default:
        ASSERT(outcome == DISPATCH_FETCH); /* Admission has parked the connection. */
    }
}

/* Runs the connection's parsed requests until one must wait or run on another worker, or the tick's
 * time is over. A list that forwarding has extended runs one batch per turn. */
static void run_requests(struct worker *worker, struct connection *connection) {
    ASSERT_IN_TESTS(connection->blocked == NULL);
    ASSERT_IN_TESTS(connection->home != worker || !connection->is_away);
    ASSERT_IN_TESTS(connection->home != worker || !connection->is_gated);
    struct request_list *list = connection->requests;
    if (UNLIKELY((connection->flags & CONNECTION_WAITED) != 0)) {
        retry_held(worker, connection);
        if (hold_again(worker, connection)) {
            return;
        }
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
        if (is_routed_remotely(worker, connection, request) &&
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
        if (UNLIKELY(worker->may_hold)) {
            serving_step(worker);
            if (admission_holds_for_backlog(worker, connection, &route)) {
                hold(worker, connection);
                return;
            }
        }
        enum dispatch_outcome outcome =
            dispatch_request(worker, connection, request, false, &route);
        if (LIKELY(outcome == DISPATCH_DONE)) {
            list->next++;
            worker->work.requests++;
            check_output(worker, connection);
        } else if (outcome != DISPATCH_AGAIN) {
            set_aside(worker, connection, outcome, route.target);
            return;
        }
    }
    if (connection->home != worker) {
        mail_send(worker, connection, connection->home->index);
    } else if (UNLIKELY(list->next < list->count)) {
        connection_mark_output(connection);
        connection_move(connection, CONNECTION_RUNNABLE, &worker->queues.runnable);
    } else {
        requests_finished(worker, connection);
    }
}

/* Calls run_requests(). Test builds then check that a parked request has not run without a wake-up,
 * unless the reply may have been its timeout. */
static inline void run_and_check(struct worker *worker, struct connection *connection) {
    if (!TARN_CHECKS || connection->waits.place.probed_tick == 0) {
        run_requests(worker, connection);
        return;
    }
    const struct parking_place place = connection->waits.place;
    const uint64_t commands = connection->commands;
    connection->waits.place.probed_tick = 0;
    run_requests(worker, connection);
    if (connection->commands != commands && connection->delay.due_ms == 0) {
        holds_check_run(worker, place);
    }
}

/* Dispatches the connection's next request under the stop, unless the request has to wait again. */
static enum dispatch_outcome dispatch_stopped(struct worker *worker,
                                              struct connection *connection) {
    struct request *request = connection_next_request(connection);
    refusal_refresh(worker); /* An earlier call of this stop may have changed the node. */
    const enum remote_outcome routed =
        is_routed_remotely(worker, connection, request)
            ? worker->node->remote->route_stopped(worker, connection, request)
            : REMOTE_RUNS_HERE;
    if (routed != REMOTE_RUNS_HERE) {
        long_commands_drop(long_commands_take(connection->requests));
        return routed == REMOTE_DONE ? DISPATCH_DONE : DISPATCH_HOLD;
    }
    struct route route = {0};
    tracking_catch_up(connection);
    worker->running = connection;
    const enum dispatch_outcome outcome =
        admission_holds_in_stop(worker, connection)
            ? DISPATCH_HOLD
            : dispatch_request(worker, connection, request, true, &route);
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
    /* A request that has not run is retried by its home worker. Since it asked for the stop, a
     * pause may have begun, a key may be held, memory may have run out, or its slot may have
     * moved. */
    if (outcome != DISPATCH_SUSPEND && outcome != DISPATCH_HOLD) {
        ASSERT(outcome == DISPATCH_DONE || outcome == DISPATCH_BLOCK);
        list->next++;
        worker->work.requests++;
    }
    mail_send(worker, connection, connection->home->index);
}

/* ---- groups ---- */

/* Returns how many requests this tick may run. The time spent on reading lowers the limit, by half
 * of TICK_REQUESTS_MAX at most. */
static uint64_t requests_max(const struct worker *worker) {
    uint64_t place = worker->work.read_bytes / SCHEDULE_BYTES_PER_US;
    return worker->tick.requests_max -
           (place < TICK_REQUESTS_MAX / 2 ? place : TICK_REQUESTS_MAX / 2);
}

/* Whether this tick may run further requests. `most` is the result of requests_max(). */
static bool may_run_more(const struct worker *worker, uint64_t most) {
    return worker->work.requests < most && has_time(worker) && !worker->removal.evicts_on &&
           !worker->serving.needs_stop;
}

/* Whether the connection has parsed requests that may run now. If not, it is put into the list
 * where it waits for more input, or for its replies to leave. */
__attribute__((always_inline)) static inline bool has_requests(struct worker *worker,
                                                               struct connection *connection) {
    if (UNLIKELY(connection->is_gated || connection->quorum != NULL) &&
        connection->home == worker && (connection->is_gated || quorum_gate_is_full(connection))) {
        if (connection->requests != NULL && connection->requests->long_command != NULL) {
            long_commands_yield(connection);
        }
        parking_park(worker, connection, HOLD_GATE);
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
    connection_move_all(&worker->queues.group, CONNECTION_RUNNABLE, queue->next);
}

/* Whether an interrupted pipeline keeps its replies for its next turn. With `appendfsync always`,
 * sending them would stop the pipeline for one fsync after every few commands. */
static bool keeps_replies(const struct worker *worker, const struct connection *connection) {
    const struct node_state *state = node_state(worker->node);
    return state->log != NULL && state->log_gates && oplog_syncs_always(state->log) &&
           (connection->flags & CONNECTION_HAS_WRITTEN) != 0 && !connection->is_gated &&
           connection->quorum == NULL && connection->output.passed_bytes == 0 &&
           connection->commands - connection->waits.answered < TICK_REQUESTS_MAX &&
           connection_output_bytes(connection) < TURN_REPLY_BYTES;
}

/* Checks the lease for replies that skip this tick's write stage. Returns false if it has ended. */
static bool check_lease(struct worker *worker, struct connection *connection) {
    if (worker->node->cluster != NULL) {
        cluster_check_lease(worker);
    }
    return cluster_may_leave(worker, connection);
}

/* Queues the connection that has used the last `used_us` of the tick's time, if it has further
 * requests. It loses its place unless other connections have used most of the tick. */
static void preempt(struct worker *worker, struct connection *connection, uint64_t used_us) {
    const enum connection_state state = connection_state(connection);
    if (state != CONNECTION_RUNNABLE && state != CONNECTION_GROUPED) {
        return;
    }
    if (keeps_replies(worker, connection) && check_lease(worker, connection)) {
        list_remove(&connection->write_link);
    }
    if (used_us >= TICK_COMMANDS_US / 2) {
        end_turn(worker, connection);
    } else if (state == CONNECTION_RUNNABLE && connection->requests != NULL) {
        connection_move(connection, CONNECTION_GROUPED, worker->queues.group.next);
    }
}

/* Runs the requests of the group, connection by connection. A connection that has more input goes
 * on before the next one. Returns false if the tick has to end, because its time is over or its
 * frame is large. */
static bool run_group(struct worker *worker, uint64_t most) {
    bool has_room = true;
    while (has_room && !list_is_empty(&worker->queues.group)) {
        struct connection *connection =
            connection_dequeue(&worker->queues.group, CONNECTION_GROUPED, CONNECTION_RUNNING);
        if (connection->requests == NULL) {
            if (!may_run_more(worker, most)) {
                connection_move(connection, CONNECTION_GROUPED, worker->queues.group.next);
                break;
            }
            if (!has_requests(worker, connection)) {
                continue;
            }
            look_ahead(worker, &connection, 1);
        }
        const uint64_t began_us = worker->work.command_us;
        worker->running = connection;
        run_and_check(worker, connection);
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
    struct list *last_held = &worker->queues.run_backlog;
    uint32_t count = 0;
    uint32_t requests = 0;
    uint64_t args = 0;
    while (count < GROUP_CONNECTIONS_MAX && requests < GROUP_REQUESTS_MAX &&
           args < LOOK_AHEAD_ARGS_MAX && !list_is_empty(queue)) {
        struct connection *connection =
            connection_dequeue(queue, CONNECTION_RUNNABLE, CONNECTION_RUNNING);
        if (queues_classify(worker, connection) && queue == &worker->queues.runnable) {
            const bool was_held = (connection->flags & CONNECTION_WAITED) != 0;
            connection_transition(connection, CONNECTION_RUNNING, CONNECTION_RUNNABLE,
                                  was_held ? last_held->next : &worker->queues.run_backlog);
            last_held = was_held ? last_held->next : last_held;
        } else if (has_requests(worker, connection)) {
            const struct request_list *list = connection->requests;
            requests += request_list_batch_end(list) - list->next;
            args += list->spans_count - list->items[list->next].args_at;
            group[count++] = connection;
            connection_transition(connection, CONNECTION_RUNNING, CONNECTION_GROUPED,
                                  &worker->queues.group);
        }
    }
    if (count > 0) {
        look_ahead(worker, group, count);
    }
}

void run_stage(struct worker *worker) {
    const uint64_t most = requests_max(worker);
    bool has_room = true;
    worker->work.command_us = 0; /* Earlier stages must not use up the time of this one. */
    for (struct list *queue; has_room && may_run_more(worker, most) &&
                             (queue = queues_choose(worker, SCHEDULE_RUN)) != NULL;) {
        form_group(worker, queue);
        has_room = run_group(worker, most);
        leave_group(worker, queue);
        run_stage_release_stores(worker);
    }
    atomic_store_explicit(&worker->locks.long_since_ms, 0, memory_order_relaxed);
    locks_end_reservation(worker);
}

/* ---- during a busy script ---- */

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
        const enum remote_outcome outcome = is_routed_remotely(worker, connection, request)
                                                ? route_remotely(worker, connection, request)
                                                : REMOTE_RUNS_HERE;
        if (outcome == REMOTE_TAKEN) {
            return;
        }
        struct route route = {0};
        worker->hold_cause = HOLD_SCRIPT; /* For any unfinished outcome that names no cause. */
        if (outcome == REMOTE_RUNS_HERE &&
            dispatch_request(worker, connection, request, true, &route) != DISPATCH_DONE) {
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

/* Whether a parked request is retried while a script is busy. SHUTDOWN must be answered then, and
 * so must a request that waits for a store, which the script may have locked. Delayed requests and
 * cross-shard steps can time out or be recalled. */
static bool is_retried_while_busy(struct connection *connection) {
    const unsigned wanted = COMMAND_ALLOW_BUSY | COMMAND_WAITS;
    const struct request_list *list = connection->requests;
    if (list == NULL || list->next == list->count || connection->is_gated) {
        return false;
    }
    const struct request *request = &list->items[list->next];
    return request->awaits_store || request->is_step || request->is_delayed ||
           delay_is_for_shard(connection) ||
           (request->command != NULL && (request->command->command->flags & wanted) == wanted);
}

void run_stage_busy(struct worker *worker) {
    parking_release_if(worker, is_retried_while_busy);
    struct list runnable;
    list_init(&runnable);
    connection_move_all(&worker->queues.group, CONNECTION_RUNNABLE, &runnable);
    connection_move_all(&worker->queues.runnable, CONNECTION_RUNNABLE, &runnable);
    connection_move_all(&worker->queues.run_backlog, CONNECTION_RUNNABLE, &runnable);
    while (!list_is_empty(&runnable)) {
        struct connection *connection =
            connection_dequeue(&runnable, CONNECTION_RUNNABLE, CONNECTION_RUNNING);
        if (connection->home == worker && !connection_parse(connection)) {
            requests_finished(worker, connection);
        } else {
            struct crash_context context;
            crash_context_enter(&context, crash_details_request, connection);
            run_busy(worker, connection);
            crash_context_leave(&context);
        }
    }
    leave_group(worker, &worker->queues.runnable);
}
