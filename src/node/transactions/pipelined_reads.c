#include "node/transactions/pipelined_reads.h"

#include "base/memory.h"
#include "node/forwarding/forwarder.h"
#include "node/forwarding/link_watch.h"
#include "node/forwarding/overdue.h"
#include "node/forwarding/replica_reads.h"
#include "node/forwarding/window.h"
#include "node/transactions/optimistic_reads.h"
#include "node/transactions/plan.h"
#include "node/transactions/stretch_plan.h"
#include "node/worker/connection/connection_output.h"
#include "node/worker/pubsub/monitor.h"
#include "node/worker/running/delays.h"
#include "node/worker/running/dispatch.h"
#include "node/worker/state/connection_state.h"

struct pipelined_reads {
    struct remote_operation operation;
    struct stretch_plan plan;
    struct window_result window; /* the outcome of the first round */
    uint32_t latest_leg;         /* that has had a reply */
    uint32_t verdict;            /* that leg's reply to TUNNEL_VALIDATE */
    bool is_closed;              /* a shard has closed the client's tunnel */
};

static void advance(struct connection *connection);
static void release(struct connection *connection);
static bool may_abort(const struct connection *connection);
static void check_timeout(struct connection *connection, int64_t now_ms);

static const struct remote_operation_kind operation_kind = {.advance = advance,
                                                            .release = release,
                                                            .may_abort = may_abort,
                                                            .check_timeout = check_timeout,
                                                            .is_transaction = true};

/* Returns the connection's operation, which must be of this kind. */
static struct pipelined_reads *reads_of(const struct connection *connection) {
    struct remote_operation *operation = connection->remote.operation;
    ASSERT(operation != NULL && operation->kind == &operation_kind);
    return LIST_ENTRY(operation, struct pipelined_reads, operation);
}

/* Frees the operation. */
static void release(struct connection *connection) {
    struct pipelined_reads *reads = reads_of(connection);
    remote_operation_end(connection, &reads->operation);
    stretch_plan_free(&reads->plan);
    memory_free(reads);
}

/* Reads can be abandoned at any time. */
static bool may_abort(const struct connection *connection) {
    (void)connection;
    return true;
}

/* Gives up on stalled legs, which are holding back the replies of healthy shards. A tunnel is not
 * cut if the client would lose its watched keys or its cache. */
static void check_timeout(struct connection *connection, int64_t now_ms) {
    const struct stretch_plan *plan = &reads_of(connection)->plan;
    const bool is_late = now_ms - delay_of(connection)->since_ms >= OPTIMISTIC_WAIT_MS;
    for (uint32_t i = 0; is_late && i < plan->stretch.legs_count; i++) {
        struct inlet *inlet = inlet_find(connection, plan->legs[i].inlet);
        if (inlet == NULL || !plan->stretch.legs[i].is_busy) {
            continue;
        }
        if (link_is_suspect(inlet->to) && !inlet_watches(inlet) && !mirror_stands(&inlet->mirror)) {
            overdue_cut(inlet);
        } else {
            mux_signal(&inlet->tunnel, MUX_UNBLOCK);
        }
    }
}

/* ---- replies of the shards ---- */

/* Returns the leg that uses the inlet. */
static uint32_t find_leg(struct pipelined_reads *reads, const struct inlet *inlet) {
    while (reads->plan.legs[reads->latest_leg].inlet != inlet->number) {
        reads->latest_leg = (reads->latest_leg + 1) % reads->plan.stretch.legs_count;
    }
    return reads->latest_leg;
}

/* Stores the reply to a read, or to the validation. */
static void take_reply(struct inlet *inlet, const struct reply *reply, bool is_prelude) {
    struct pipelined_reads *reads = reads_of(inlet->connection);
    ASSERT(!is_prelude);
    if (reads->plan.stretch.phase == STRETCH_READING) {
        stretch_plan_take_answer(&reads->plan.legs[find_leg(reads, inlet)], reply);
    } else {
        struct reply_mark at = {.at = 0};
        reads->verdict =
            reply->buffer.bytes[0] == ':' ? (uint32_t)reply_take_number(reply, &at) : 0;
    }
}

/* Reports the end of a leg's step. After the last leg, the operation continues in this tick. */
static void end_step(struct inlet *inlet, struct stretch_result result) {
    struct connection *connection = inlet->connection;
    struct pipelined_reads *reads = reads_of(connection);
    struct read_stretch *stretch = &reads->plan.stretch;
    result.leg = find_leg(reads, inlet);
    read_stretch_take(stretch, result);
    if (stretch->phase == STRETCH_READING) {
        reads->window.answered = stretch->valid_count;
        reads->window.reply_bytes += inlet->result.reply_bytes;
    }
    if (stretch->busy_count == 0) {
        connection_move(connection, CONNECTION_DEPARTING, &connection->home->forwarding->departing);
    }
}

/* Ends a step whose flight has landed. */
static void landed(struct inlet *inlet, enum flight_refusal refusal) {
    const struct pipelined_reads *reads = reads_of(inlet->connection);
    uint32_t count = inlet->result.answered;
    if (count > 0) {
        inlet->to->outage.since_ms = 0;
        count = reads->plan.stretch.phase == STRETCH_READING ? count : reads->verdict;
    }
    end_step(inlet, (struct stretch_result){.reads_count = count,
                                            .is_over_budget = refusal == FLIGHT_OVER_BUDGET});
}

/* Ends a step whose tunnel has ended. None of the leg's reads can be validated any more. */
static void lost(struct inlet *inlet, enum inlet_loss loss) {
    reads_of(inlet->connection)->is_closed |= loss == INLET_IS_CLOSED;
    end_step(inlet, (struct stretch_result){.reads_count = 0});
}

static const struct inlet_listener listener = {.reply = take_reply, .landed = landed, .lost = lost};

/* ---- steps ---- */

/* Sends the leg's reads. Returns false if its link is down. */
static bool send_reads(struct connection *connection, struct stretch_plan *plan, uint32_t index) {
    struct planned_leg *leg = &plan->legs[index];
    const struct read_route route =
        replica_reads_route(connection, leg->shard, plan->suits_replicas);
    /* The route differs from the planned one if a read lease has just ended. */
    struct inlet *inlet = route.link->mux.has_budgets ? inlet_to(connection, route.link) : NULL;
    if (inlet == NULL) {
        return false;
    }
    leg->inlet = inlet->number;
    inlet_begin(inlet, &listener, route.mode);
    inlet_add_budget(inlet, window_take_budget(connection) / plan->stretch.legs_count);
    reply_bulk(inlet_add_word(inlet, TUNNEL_OPTIMISTIC, 1), buffer_span(&leg->flags));
    stretch_plan_add_reads(plan, index, inlet);
    inlet_send(inlet);
    return true;
}

/* Asks the leg's shard which reads are still valid. Returns false if the tunnel has ended. */
static bool send_validation(struct connection *connection, const struct stretch_plan *plan,
                            uint32_t index) {
    struct inlet *inlet = inlet_find(connection, plan->legs[index].inlet);
    if (inlet == NULL) {
        return false;
    }
    inlet_begin(inlet, &listener, inlet->mode);
    reply_bulk_integer(inlet_add_word(inlet, TUNNEL_VALIDATE, 1),
                       read_stretch_reads(&plan->stretch, index));
    flight_add(&inlet->flight, false);
    inlet_send(inlet);
    return true;
}

/* Tells each shard how many of its reads the client gets. */
static void send_acceptance(const struct connection *connection, const struct stretch_plan *plan) {
    for (uint32_t i = 0; i < plan->stretch.legs_count; i++) {
        struct inlet *inlet = inlet_find(connection, plan->legs[i].inlet);
        if (inlet != NULL) {
            inlet_begin_words(inlet);
            reply_bulk_integer(inlet_add_word(inlet, TUNNEL_ACCEPT, 1),
                               read_stretch_reads(&plan->stretch, i));
            inlet_send_words(inlet);
        }
    }
}

/* Gives the client the valid replies, and shows their commands to monitors. */
static void answer(struct connection *connection, struct stretch_plan *plan) {
    struct request_list *list = connection->requests;
    const bool has_monitors = atomic_load(&connection->home->node->counters.monitors) != 0;
    for (uint32_t i = 0; i < plan->stretch.valid_count; i++, list->next++) {
        const struct request *request = &list->items[list->next];
        const struct reply_mark mark = reply_mark_here(&connection->reply);
        if (UNLIKELY(has_monitors)) {
            const struct queued_command command = request_command(connection, request);
            monitor_feed_at_front(connection, connection->database, &command);
        }
        stretch_plan_merge(plan, i, &connection->reply);
        connection->last_command = request->command;
        connection_count_command(connection, request->command);
        dispatch_end_reply(connection->home, connection, mark);
    }
    connection_check_reply(connection->home, connection);
    connection_mark_output(connection);
}

/* Ends the operation. Invalidations that have arrived meanwhile follow all of its replies. */
static void finish(struct connection *connection) {
    struct pipelined_reads *reads = reads_of(connection);
    const bool is_closed = reads->is_closed;
    read_stretch_pace(&reads->plan.stretch, connection->commands, &connection->forwarder->pace);
    window_adapt(connection, &reads->window);
    send_acceptance(connection, &reads->plan);
    answer(connection, &reads->plan);
    release(connection);
    if ((connection->flags & CONNECTION_PUSHED) != 0 && !connection->is_gated) {
        connection_take_deferred(connection);
    }
    if (is_closed) {
        forwarder_hang_up(connection, false);
    } else {
        forwarder_finish(connection, NULL);
    }
}

/* Sends the steps that are due, or ends the operation. */
static void advance(struct connection *connection) {
    struct stretch_plan *plan = &reads_of(connection)->plan;
    for (uint32_t leg; read_stretch_next(&plan->stretch, &leg);) {
        const bool is_sent = plan->stretch.phase == STRETCH_READING
                                 ? send_reads(connection, plan, leg)
                                 : send_validation(connection, plan, leg);
        if (!is_sent) {
            read_stretch_take(&plan->stretch, (struct stretch_result){.leg = leg});
        }
    }
    if (plan->stretch.phase == STRETCH_ENDED) {
        finish(connection);
    } else {
        connection_move(connection, CONNECTION_REMOTE_WAITING,
                        &connection->home->forwarding->waiting);
    }
}

/* Whether the client's state allows a stretch. A repeated read would publish `keymiss` twice. */
static bool allows_stretch(const struct connection *connection) {
    const struct worker *worker = connection->home;
    return connection->commands >= connection->forwarder->pace.resumes_at &&
           worker->forwarding->map->shards_count > 1 && !connection->is_diverted &&
           !connection_in_multi(connection) && (connection->flags & CONNECTION_CACHING) == 0 &&
           !cluster_keeps_whole(worker->node->cluster, connection->database) &&
           (worker->executor.environment.observer.event_classes & EVENT_KEY_MISS) == 0;
}

bool pipelined_reads_begin(struct connection *connection) {
    uint32_t count = 0;
    if (!allows_stretch(connection)) {
        return false;
    }
    if (!stretch_plan_is_worthwhile(connection, &count)) {
        connection->forwarder->pace.resumes_at = connection->commands + count;
        return false;
    }
    struct pipelined_reads *reads = memory_alloc_zeroed(sizeof(*reads));
    stretch_plan_make(&reads->plan, connection);
    reads->window.sent = reads->plan.stretch.commands_count;
    remote_operation_begin(connection, &reads->operation, &operation_kind);
    advance(connection);
    return true;
}
