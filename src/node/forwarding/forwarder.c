#include "node/forwarding/forwarder.h"

#include "base/headroom.h"
#include "base/io/clock.h"
#include "base/memory.h"
#include "node/forwarding/collecting.h"
#include "node/forwarding/delegation.h"
#include "node/forwarding/destination.h"
#include "node/forwarding/dismissal.h"
#include "node/forwarding/fanout_kinds.h"
#include "node/forwarding/forwarded_exec.h"
#include "node/forwarding/inlet.h"
#include "node/forwarding/outlet.h"
#include "node/forwarding/overdue.h"
#include "node/forwarding/replica_reads.h"
#include "node/forwarding/standing.h"
#include "node/forwarding/window.h"
#include "node/worker/access/startup_logins.h"
#include "node/worker/connection/client_info.h"
#include "node/worker/connection/connection_control.h"
#include "node/worker/connection/connection_output.h"
#include "node/worker/connection/gate.h"
#include "node/worker/pubsub/monitor.h"
#include "node/worker/request/client_transaction.h"
#include "node/worker/running/delays.h"
#include "node/worker/running/dispatch.h"
#include "node/worker/running/mail.h"
#include "node/worker/running/parsing.h"
#include "node/worker/session/transactions.h"
#include "node/worker/state/connection_state.h"

static struct request *next_request(const struct connection *connection) {
    ASSERT_IN_TESTS(connection->requests->next < connection->requests->count);
    return &connection->requests->items[connection->requests->next];
}

static bool is_exec(const struct request *request) {
    return (request->command->command->rules & RULE_RUNS_QUEUE) != 0;
}

/* ---- lifecycle ---- */

void forwarder_make(struct connection *connection) {
    if (UNLIKELY(connection->forwarder == NULL)) {
        connection->forwarder = memory_alloc_zeroed(sizeof(struct forwarder));
        connection->forwarder->window_size = WINDOW_REQUESTS_MAX;
        list_init(&connection->forwarder->inlets);
        list_init(&connection->forwarder->backpressure.link);
    }
}

/* Notes where the client's request has blocked, or NULL, and counts the blocked clients. */
static void set_blocked(struct connection *connection, struct inlet *inlet) {
    struct forwarder *forwarder = connection->forwarder;
    struct node_counters *counters = &connection->home->node->counters;
    if ((inlet != NULL) != (forwarder->blocked_at != NULL) && connection->face != FACE_TUNNEL) {
        const uint32_t change = inlet != NULL ? 1 : UINT32_MAX;
        atomic_fetch_add(&counters->blocked_clients, change);
        atomic_fetch_add(&counters->blocked_with_timeout,
                         forwarder->attempt.wait_due_ms != 0 ? change : 0);
    }
    forwarder->blocked_at = inlet;
    connection->remote.is_blocked = inlet != NULL;
    forwarder->is_unblocked = false;
}

void forwarder_end_wait(struct connection *connection) {
    set_blocked(connection, NULL);
}

void forwarder_end_attempt(struct connection *connection) {
    struct attempt *attempt = &connection->forwarder->attempt;
    set_blocked(connection, NULL);
    attempt_queue_leave(connection);
    if (UNLIKELY(attempt->share != NULL)) {
        collecting_end(connection);
    }
    buffer_free(&attempt->note);
    buffer_free(&attempt->marks);
    buffer_free(&attempt->cause);
    *attempt = (struct attempt){.has_waited = false};
    connection->is_diverted = false;
}

void forwarder_free(struct connection *connection) {
    struct forwarder *forwarder = connection->forwarder;
    if (forwarder == NULL) {
        return;
    }
    forwarder_end_attempt(connection);
    if (connection->remote.operation != NULL) {
        connection->remote.operation->kind->release(connection);
    }
    window_forget(connection);
    list_remove(&forwarder->backpressure.link);
    loop_timer_stop(connection->home->loop, &forwarder->timeout_timer);
    ordering_meter_flush(connection);
    written_shards_free(&forwarder->written);
    while (!list_is_empty(&forwarder->inlets)) {
        inlet_free(LIST_ENTRY(forwarder->inlets.next, struct inlet, link));
    }
    standing_free(connection);
    memory_free(forwarder);
    connection->forwarder = NULL;
}

void forwarder_sweep(struct connection *connection) {
    struct forwarder *forwarder = connection->forwarder;
    ordering_meter_flush(connection);
    collecting_sweep(connection);
    for (struct list *link = forwarder->inlets.next; link != &forwarder->inlets;) {
        struct inlet *inlet = LIST_ENTRY(link, struct inlet, link);
        link = link->next;
        if (inlet_is_idle(inlet) && fanout_of(connection) == nullptr) {
            inlet_free(inlet);
        }
    }
    window_release(connection); /* A stalled client must not keep its share. */
    if (forwarder->blocked_at != NULL) {
        connection_shrink_input(connection);
    } else if (list_is_empty(&forwarder->inlets) && connection->requests == NULL &&
               connection->transaction == NULL && forwarder->standing == NULL &&
               written_shards_is_empty(&forwarder->written)) {
        forwarder_free(connection);
    }
}

/* ---- here, or elsewhere ---- */

/* Whether a request with this destination can run here without a tunnel. At the main port, a
 * primary that cannot serve its own shard refuses the request like any other. */
static bool runs_here(const struct worker *worker, const struct connection *connection,
                      const struct request *request, const struct destination *destination) {
    if (UNLIKELY(connection->face == FACE_OWN)) {
        const struct cluster *cluster = worker->node->cluster;
        return destination->kind == DESTINATION_SHARD &&
               map_slot_owner(cluster->map, destination->slot) == cluster->myself;
    }
    const struct command *row = request->command->command;
    const bool may_block = (row->flags & COMMAND_BLOCKING) != 0 && !connection_in_multi(connection);
    const bool needs_watches = (row->rules & RULE_NEVER_QUEUED) != 0 &&
                               connection->transaction != NULL &&
                               connection->transaction->tunnels_count != 0;
    return destination->kind == DESTINATION_SHARD && destination->is_at_rest && !may_block &&
           !needs_watches && forwarding_is_fit(worker);
}

bool forwarder_allows(const struct worker *worker, const struct connection *connection,
                      const struct request *request) {
    if (request->is_for_node) {
        return true;
    }
    const struct destination destination = destination_of(worker, connection, request);
    return runs_here(worker, connection, request, &destination) ||
           replica_reads_run_here(worker, connection, request, &destination);
}

/* A request that the front runs or queues itself. Tunnels get the client's settings anew after any
 * command that may change them. */
static enum remote_outcome keep(struct connection *connection, struct request *request) {
    request->is_for_node = true;
    if (is_exec(request) || destination_of_queued(request->command) != QUEUED_AT_OWNER) {
        connection->remote.settings_number++;
    }
    if (connection->forwarder != NULL) {
        connection->forwarder->repeats_exec = connection_has_exec_answers(connection);
        connection->forwarder->repeats_over_shards &= connection->forwarder->repeats_exec;
    }
    return REMOTE_RUNS_HERE;
}

/* Whether a request that may not be forwarded runs here all the same: it is committing overrides,
 * or it inspects a node that has not joined its cluster. */
static bool is_bound_to_entry_node(const struct connection *connection,
                                   const struct request *request) {
    return connection->plan.has_overrides ||
           (startup_logins_are_provisional(connection->home->node) && request->command != NULL &&
            startup_logins_allow(connection, request->command));
}

/* Whether this worker is the connection's home, and has the state of an earlier try. */
static bool has_attempt(const struct worker *worker, const struct connection *connection) {
    return connection->is_diverted && connection->home == worker && connection->forwarder != NULL;
}

/* Leaves a retry to admission. A suspended request still needs its attempt afterward. A refused one
 * does not return, so forwarder_take() ends its attempt when it sees the next request. */
static void withhold(struct connection *connection, struct request *request) {
    attempt_queue_leave(connection); /* Other pops must not wait for this one. */
    collecting_yield(connection);
    connection->forwarder->attempt.is_withheld = true;
    connection->forwarder->attempt.outage = (struct outage){}; /* A pause is not an outage. */
    request->is_withheld = true;
}

enum remote_outcome forwarder_take(struct worker *worker, struct connection *connection,
                                   struct request *request) {
    if (UNLIKELY(has_attempt(worker, connection))) {
        if (connection->remote.operation != NULL) {
            connection_move(connection, CONNECTION_DEPARTING, &worker->forwarding->departing);
            return REMOTE_TAKEN;
        }
        if (connection->forwarder->attempt.is_withheld && !request->is_withheld) {
            forwarder_end_attempt(connection);
        }
    }
    if (request->is_counted) {
        request->is_for_node = true;
        return REMOTE_RUNS_HERE;
    }
    if (!admission_lets_leave(worker, connection, request)) {
        if (is_bound_to_entry_node(connection, request)) {
            return keep(connection, request);
        }
        if (has_attempt(worker, connection)) {
            withhold(connection, request);
        }
        request->is_for_node = false;
        return REMOTE_RUNS_HERE; /* Admission refuses the request, or suspends it. */
    }
    const struct destination destination = destination_of(worker, connection, request);
    const bool is_here = runs_here(worker, connection, request, &destination) ||
                         (replica_reads_are_wanted(connection) &&
                          replica_reads_run_here(worker, connection, request, &destination));
    const bool is_local =
        is_here ||
        ((destination.kind == DESTINATION_FRONT || request_is_queued(connection, request)) &&
         !dismissal_refuses(worker, connection, request, &destination));
    request->is_for_node = false;
    if (connection->home != worker && (!is_local || connection->is_diverted)) {
        mail_send(worker, connection, connection->home->index);
        return REMOTE_TAKEN;
    }
    if (UNLIKELY(has_attempt(worker, connection)) && is_local) {
        forwarder_end_attempt(connection);
    }
    if (is_here) {
        /* The queue may have SELECT or AUTH. */
        connection->remote.settings_number += is_exec(request);
        return REMOTE_RUNS_HERE;
    }
    if (is_local) {
        return keep(connection, request);
    }
    struct forwarding *forwarding = forwarding_of(worker);
    forwarder_make(connection);
    connection_move(connection, CONNECTION_DEPARTING, &forwarding->departing);
    return REMOTE_TAKEN;
}

void forwarder_go_on(struct connection *connection) {
    ASSERT(!connection->is_away);
    if (!connection->forwarder->is_window_full) {
        window_release(connection);
    }
    connection_move(connection, CONNECTION_RUNNABLE, &connection->home->queues.runnable);
}

void forwarder_tell_monitors(const struct connection *connection) {
    const struct request_list *list = connection->requests;
    if (!connection->forwarder->attempt.has_waited) {
        const struct queued_command command = request_command(connection, &list->items[list->next]);
        monitor_feed_at_front(connection, connection->database, &command);
    }
}

void forwarder_finish(struct connection *connection, const struct reply_mark *mark) {
    const bool has_crossed = remote_is_in_transaction(&connection->remote);
    connection->forwarder->repeats_over_shards = has_crossed && mark == NULL;
    if (has_crossed && mark != NULL) {
        forwarder_tell_monitors(connection);
    }
    forwarder_end_attempt(connection);
    if (mark != NULL) {
        connection_count_command(connection, next_request(connection)->command);
        dispatch_end_reply(connection->home, connection, *mark);
        connection->requests->next++;
        connection_check_reply(connection->home, connection);
    }
    forwarder_go_on(connection);
}

void forwarder_refuse(struct connection *connection, const char *error, bool may_have_run) {
    const struct reply_mark mark = reply_mark_here(&connection->reply);
    const struct request *request = next_request(connection);
    connection->last_command = request->command;
    if (!may_have_run) {
        refusal_reply(connection->home, connection, request->command, error);
    } else {
        reply_error(&connection->reply, error);
        if (is_exec(request)) {
            transaction_drop(connection->home, connection);
        }
    }
    connection_mark_output(connection); /* dismissal_sweep() may close the client in this tick. */
    forwarder_finish(connection, &mark);
}

void forwarder_hang_up(struct connection *connection, bool is_unknown) {
    if (is_unknown) {
        connection->home->forwarding->figures.closed_clients++;
        client_info_log(LOG_VERBOSE, "The outcome of a forwarded write is unknown: client ",
                        connection, " was disconnected.");
    }
    connection->flags |= CONNECTION_CLOSE_AFTER_REPLY;
    forwarder_finish(connection, NULL);
}

/* ---- when nobody runs a request ---- */

void forwarder_explain(const struct forward_link *link, const char *subject, struct buffer *error) {
    if (link == NULL) {
        buffer_append_string(error, "CLUSTERDOWN Hash slot not served");
    } else {
        buffer_format(error, "%s %s was not executed because ",
                      link->is_denied ? "ERR" : "CLUSTERDOWN", subject);
        forward_link_name(link, error);
        buffer_format(error, " cannot serve its keys: %s",
                      forward_link_has_failed(link) ? link->trouble
                      : link_is_suspect(link)
                          ? "the node is not responding"
                          : "the node has lost contact with the voters, is loading, or is "
                            "migrating the keys");
    }
    buffer_append_byte(error, '\0');
}

bool forwarder_pause(struct connection *connection, struct forward_link *link) {
    struct worker *worker = connection->home;
    if (connection->forwarder->attempt.skips_pause) {
        connection->forwarder->attempt.skips_pause = false;
        forwarder_go_on(connection);
        return true;
    }
    const int64_t pause_ms = flight_pause_ms(&(struct flight_failure){
        .of_request = &connection->forwarder->attempt.outage,
        .of_node = link == NULL ? &worker->forwarding->of_nobody : &link->outage,
        .now_ms = clock_monotonic_us() / US_PER_MS,
        .timeout_ms = worker->node->options->cluster_forward_timeout,
    });
    set_blocked(connection, NULL);
    connection->forwarder->is_dismissed = dismissal_follows_failure(connection, link);
    if (pause_ms == FLIGHT_GIVE_UP || connection->forwarder->is_dismissed ||
        (link != NULL && link->is_denied)) {
        worker->forwarding->figures.timeouts++;
        return false;
    }
    worker->forwarding->figures.retries++;
    connection->is_diverted = true;
    collecting_yield(connection);
    delay_of(connection)->is_outage |= link == NULL || forward_link_has_failed(link);
    forwarding_pause(connection, pause_ms);
    connection_mark_output(connection);
    return true;
}

void forwarder_try_again(struct connection *connection, struct forward_link *link) {
    if (!forwarder_pause(connection, link)) {
        struct buffer error = BUFFER_EMPTY;
        forwarder_explain(link, "The request", &error);
        connection->flags |= connection->forwarder->is_dismissed ? CONNECTION_CLOSE_AFTER_REPLY : 0;
        forwarder_refuse(connection, error.bytes, false);
        buffer_free(&error);
    }
}

/* ---- replies ---- */

/* Gives the client the owner's reply to its next request. */
static void take_reply(struct inlet *inlet, const struct reply *reply, bool is_prelude) {
    struct connection *connection = inlet->connection;
    struct worker *worker = connection->home;
    const struct request *request = next_request(connection);
    if (UNLIKELY(is_prelude)) {
        forwarded_exec_take_queued(connection, reply);
        return;
    }
    const struct reply_mark mark = reply_mark_here(&connection->reply);
    bool is_answered = true;
    if (UNLIKELY(request->is_delayed)) {
        overdue_note_reply(connection, reply);
    }
    if (LIKELY(request->command->command->session == NULL)) {
        reply_append(&connection->reply, reply);
    } else {
        is_answered = forwarded_exec_take_reply(inlet, request, reply);
    }
    inlet->to->outage.since_ms = 0;
    if (UNLIKELY(connection->is_diverted)) {
        forwarder_end_attempt(connection);
    }
    if (LIKELY(is_answered)) {
        connection_count_command(connection, request->command);
        dispatch_end_reply(worker, connection, mark);
        connection->requests->next++;
    }
    if (UNLIKELY(connection_output_bytes(connection) >= CONNECTION_OUTPUT_CHECK_BYTES)) {
        connection_mark_output(connection);
    }
}

void forwarder_block(struct inlet *inlet) {
    struct connection *connection = inlet->connection;
    set_blocked(connection, inlet);
    connection_move(connection, CONNECTION_REMOTE_BLOCKED, &connection->home->queues.blocked);
    if (connection->outlet != NULL) {
        const struct attempt *attempt = &connection->forwarder->attempt;
        outlet_tell_wait_until(connection, attempt->wait_due_ms, buffer_span(&attempt->marks));
    }
    connection_mark_output(connection);
    connection_resume_reading(connection);
}

/* Returns the state of a wait, in the form that the inlet's node understands. */
static struct buffer *note_of(const struct inlet *inlet) {
    struct attempt *attempt = &inlet->connection->forwarder->attempt;
    return (inlet->mode & TUNNEL_DELEGATED) != 0 ? &attempt->marks : &attempt->note;
}

void forwarder_begin_wait(struct inlet *inlet, int64_t timeout_ms, struct span note) {
    struct connection *connection = inlet->connection;
    struct attempt *attempt = &connection->forwarder->attempt;
    forwarder_end_attempt(connection);
    attempt->has_waited = true;
    attempt->wait_due_ms = timeout_ms == 0 ? 0 : clock_monotonic_us() / US_PER_MS + timeout_ms;
    buffer_append_span(note_of(inlet), note);
    inlet->to->outage.since_ms = 0;
    connection->is_diverted = true;
    forwarder_block(inlet);
}

/* Lets the client go on, or routes a refused request anew. The owner's first hint, to ask the
 * importer or to send a script, is followed at once. */
static void landed(struct inlet *inlet, enum flight_refusal refusal) {
    struct connection *connection = inlet->connection;
    struct attempt *attempt = &connection->forwarder->attempt;
    window_adapt(connection, &inlet->result);
    if (connection->forwarder->ordering.started_us != 0) {
        ordering_meter_stop(&connection->forwarder->ordering, refusal == FLIGHT_NOT_REFUSED);
    }
    if (LIKELY(refusal == FLIGHT_NOT_REFUSED) || refusal == FLIGHT_OVER_BUDGET) {
        forwarder_go_on(connection);
        return;
    }
    bool is_hint = false;
    if (refusal == FLIGHT_LACKS_SCRIPT) {
        is_hint = !attempt->needs_scripts;
        attempt->needs_scripts = true;
    } else {
        is_hint = refusal == FLIGHT_ASK && attempt->refusal != FLIGHT_ASK;
        attempt->refusal = refusal;
    }
    if (is_exec(next_request(connection))) {
        forwarded_exec_refused(connection, refusal);
    }
    if (is_hint) {
        set_blocked(connection, NULL);
        connection->is_diverted = true;
        forwarder_go_on(connection);
    } else {
        forwarder_try_again(connection, inlet->to);
    }
}

/* Sends lost reads again. After any other loss the client gets its earlier replies, and is
 * closed. */
static void lost(struct inlet *inlet, enum inlet_loss loss) {
    struct connection *connection = inlet->connection;
    connection->forwarder->attempt.refusal = FLIGHT_NOT_REFUSED;
    ordering_meter_stop(&connection->forwarder->ordering, false);
    if (loss == INLET_MAY_RETRY) {
        window_adapt(connection, &inlet->result);
        forwarder_try_again(connection, inlet->to);
    } else {
        forwarder_hang_up(connection, loss == INLET_IS_UNKNOWN);
    }
}

/* The reply of a data command goes to the client as it is. */
static bool relays(const struct inlet *inlet) {
    return next_request(inlet->connection)->command->command->session == NULL;
}

static const struct inlet_listener listener = {.relays = relays,
                                               .reply = take_reply,
                                               .waits = forwarder_begin_wait,
                                               .landed = landed,
                                               .lost = lost};

bool forwarder_unblock(struct connection *connection, bool is_error) {
    if (connection->forwarder->is_unblocked) {
        return false;
    }
    connection->forwarder->is_unblocked = true;
    /* The owner's wait may be over before the signal arrives, and WAIT then asks the next shard. */
    struct fanout *fanout = fanout_of(connection);
    if (fanout != NULL) {
        fanout->is_unblocked = true;
    }
    mux_signal(&connection->forwarder->blocked_at->tunnel,
               is_error ? MUX_UNBLOCK_ERROR : MUX_UNBLOCK);
    loop_wake(connection->home->loop);
    return true;
}

/* ---- flights ---- */

/* Whether the client's replies so far have passed this node's gates. Only then may a later request
 * have an effect elsewhere. If not, the connection is put where it waits for them. */
static bool has_passed_gates(struct worker *worker, struct connection *connection) {
    const unsigned unsettled = CONNECTION_FOLLOWS | CONNECTION_HAS_WRITTEN | CONNECTION_WROTE |
                               CONNECTION_QUORUM | CONNECTION_SERVED;
    if (LIKELY((connection->flags & unsettled) == 0 && connection->gate == 0)) {
        return true;
    }
    /* While a script runs long, the tick's own changes may not be appended yet. */
    const bool is_open =
        (connection->flags & CONNECTION_HAS_WRITTEN) != 0 && oplog_batch_bytes(&worker->batch) != 0;
    if (is_open || connection->is_gated || !cluster_may_leave(worker, connection)) {
        connection_mark_output(connection); /* Without the lease, writing closes the client. */
        /* The append is over by the next tick, so that wait needs no wake-up. */
        parking_park(worker, connection,
                     connection->is_gated ? HOLD_GATE
                     : is_open            ? HOLD_WOKEN
                                          : HOLD_LEASE);
        return false;
    }
    const bool was_marked = list_is_linked(&connection->write_link);
    list_remove(&connection->write_link);
    gate_holds(worker, connection);
    if (was_marked || !quorum_gate_is_empty(connection)) {
        connection_mark_output(connection);
    }
    if (connection->is_gated) {
        parking_park(worker, connection, HOLD_GATE);
        return false;
    }
    if (!quorum_gate_is_empty(connection)) {
        connection_move(connection, CONNECTION_REMOTE_GATED, &worker->forwarding->gated);
        return false;
    }
    return true;
}

/* Whether a request needs a flight of its own. */
static bool flies_alone(const struct request *request) {
    return (request->command->command->flags & COMMAND_BLOCKING) != 0 || is_exec(request);
}

/* As delegation_choose_for_watch(), without a call for ordinary commands. */
static inline uint16_t watch_delegate(const struct connection *connection,
                                      const struct request *request) {
    return LIKELY((request->command->command->rules & RULE_NEVER_QUEUED) == 0)
               ? MAP_NOBODY
               : delegation_choose_for_watch(connection, request);
}

/* Returns how many requests of the window, from the next one on, can go to the shard in one
 * flight. Requests and their arguments may move. */
static uint32_t count_stretch(const struct inlet *inlet, uint16_t shard, bool is_replica) {
    struct connection *connection = inlet->connection;
    const struct worker *worker = connection->home;
    const uint32_t most = inlet->to->mux.has_budgets ? WINDOW_REQUESTS_MAX : WINDOW_REQUESTS_MIN;
    uint32_t count = 1;
    for (; count < most; count++) {
        const struct request *request =
            window_request(connection, connection->requests->next + count);
        if (request == NULL || !admission_lets_leave(worker, connection, request) ||
            flies_alone(request) || watch_delegate(connection, request) != MAP_NOBODY) {
            break;
        }
        const struct destination destination = destination_of(worker, connection, request);
        if (destination.kind == DESTINATION_SHARD && destination.shard != shard) {
            ordering_meter_start(connection, request);
            break;
        }
        if (destination.kind != DESTINATION_SHARD ||
            (is_replica && !replica_reads_suit(connection, request)) ||
            runs_here(worker, connection, request, &destination)) {
            break;
        }
    }
    return count;
}

/* Adds the client's next `count` requests to the flight. */
static void add_stretch(struct inlet *inlet, uint32_t count) {
    const struct connection *connection = inlet->connection;
    const struct request *requests = next_request(connection);
    if (window_needs_budget(inlet, count)) {
        inlet_add_budget(inlet, window_take_budget(inlet->connection));
    }
    for (uint32_t i = 0; i < count; i++) {
        const struct queued_command command = request_command(connection, &requests[i]);
        inlet->has_watches |= destination_is_watch(command.command);
        inlet_add_request(inlet, &command,
                          needs_has_access(connection->home, &command, ACCESS_EFFECTS));
    }
}

/* Tells the owner for how much longer a blocked request waits, and for what. */
static void add_resumption(struct inlet *inlet, const struct attempt *attempt) {
    const int64_t left_ms = attempt->wait_due_ms - clock_monotonic_us() / US_PER_MS;
    struct reply *word = inlet_add_word(inlet, TUNNEL_RESUME, 2);
    reply_bulk_integer(word, attempt->wait_due_ms == 0 ? 0 : left_ms < 1 ? 1 : left_ms);
    reply_bulk(word, buffer_span(note_of(inlet)));
}

/* Prepares the flight of a delegated request. The delegate's tunnels do not track keys, so a
 * tracking client drops its cache after the reply. */
static void add_delegation(struct inlet *inlet) {
    struct forwarder *forwarder = inlet->connection->forwarder;
    forwarder->delegated_digest = delegation_digest(inlet->to->forwarding->map);
    reply_bulk_integer(inlet_add_word(inlet, TUNNEL_EXPECT, 1), forwarder->delegated_digest);
    inlet->mirror.is_outdated |=
        inlet->mirror.tracks && !destination_is_watch(next_request(inlet->connection)->command);
}

/* Sends the next request, and those behind it that can go with it. */
static void send_flight(struct inlet *inlet, uint16_t shard, unsigned mode) {
    struct connection *connection = inlet->connection;
    const struct worker *worker = connection->home;
    const struct attempt *attempt = &connection->forwarder->attempt;
    const bool is_caching = (connection->flags & CONNECTION_CACHING) != 0;
    const bool is_alone = (mode & (TUNNEL_ASKING | TUNNEL_DELEGATED)) != 0 ||
                          attempt->needs_scripts || is_caching ||
                          flies_alone(next_request(connection));
    const uint32_t count = is_alone ? 1 : count_stretch(inlet, shard, (mode & TUNNEL_REPLICA) != 0);
    const struct request *request = next_request(connection);
    const struct queued_command command = request_command(connection, request);
    inlet_begin(inlet, &listener, attempt->needs_scripts ? mode | TUNNEL_NO_SCRIPT : mode);
    if (UNLIKELY((mode & TUNNEL_DELEGATED) != 0)) {
        add_delegation(inlet);
    }
    if (UNLIKELY(attempt->needs_scripts)) {
        forwarded_exec_add_script(inlet, &command);
    }
    if (UNLIKELY(is_caching)) {
        inlet_add_word(inlet, TUNNEL_CACHING, 0);
    }
    if (UNLIKELY(attempt->has_waited)) {
        add_resumption(inlet, attempt);
    }
    if (UNLIKELY(is_exec(request))) {
        forwarded_exec_add(inlet, &command);
    } else {
        add_stretch(inlet, count);
    }
    inlet_send(inlet);
    connection->last_command = request->command;
    connection_move(connection, CONNECTION_REMOTE_WAITING, &worker->forwarding->waiting);
}

/* Sends a flight to a node of the shard, unless the link is down or EXEC has lost its watches. */
static inline void send_along(struct connection *connection, struct read_route route,
                              uint16_t shard) {
    struct forward_link *link = route.link;
    struct inlet *inlet =
        connection->closes || dismissal_gives_up(link) ? NULL : inlet_to(connection, link);
    if (UNLIKELY(inlet == NULL)) {
        forwarder_try_again(connection, link);
    } else if (UNLIKELY(is_exec(next_request(connection))) &&
               forwarded_exec_has_lost_watch(inlet)) {
        forwarder_go_on(connection);
    } else {
        send_flight(inlet, shard, route.mode);
    }
}

void forwarder_delegate(struct connection *connection, uint16_t node) {
    struct forwarding *forwarding = connection->home->forwarding;
    send_along(connection, (struct read_route){forward_link_to(forwarding, node), TUNNEL_DELEGATED},
               forwarding->map->nodes[node].shard);
}

/* Whether the next request is a pipelined read that has not been ruled out for a read stretch. */
static bool may_begin_stretch(const struct connection *connection) {
    return connection->requests->next + 1 < connection->requests->count &&
           connection->forwarder->attempt.discarded_bytes == 0 &&
           (next_request(connection)->command->command->flags & COMMAND_READONLY) != 0 &&
           connection->commands >= connection->forwarder->pace.resumes_at;
}

/* Whether there is memory to forward the request, or the transaction that it runs. Arguments that
 * are not shared blocks are copied twice: into the flight, and then into the tunnel's outbox. */
static bool can_copy(const struct connection *connection, const struct request *request) {
    const struct transaction *transaction = is_exec(request) ? connection->transaction : NULL;
    if (LIKELY((transaction != NULL ? transaction->queued_bytes : request->bytes) <=
               HEADROOM_SMALL_BYTES)) {
        return true;
    }
    const struct queued_command command = request_command(connection, request);
    const size_t bytes = queued_command_copied_bytes(&command) +
                         (transaction != NULL ? transaction->needs.copied_bytes : 0);
    return headroom_fits(2 * bytes);
}

void forwarder_depart(struct connection *connection) {
    struct worker *worker = connection->home;
    const struct remote_operation *operation = connection->remote.operation;
    ASSERT(!connection->is_away);
    ASSERT(connection_state(connection) == CONNECTION_SENDING);
    const bool awaits_gates = operation == NULL || operation->kind->awaits_gates;
    if (connection->closes || (awaits_gates && !has_passed_gates(worker, connection))) {
        return;
    }
    if (UNLIKELY(operation != NULL)) {
        operation->kind->advance(connection);
        return;
    }
    const bool is_search = (next_request(connection)->command->command->rules & RULE_SEARCHES) != 0;
    if (backpressure_hold(connection) ||
        (UNLIKELY(is_search || connection->forwarder->attempt.discarded_bytes != 0) &&
         collecting_hold(connection))) {
        return;
    }
    /* The main port forwards only FT commands, and does not show when a client's settings
     * change. */
    if (UNLIKELY(connection->face == FACE_OWN)) {
        connection->remote.settings_number++;
        fanout_start(connection, &fanout_search);
        return;
    }
    overdue_start_timeout(connection);
    struct attempt *attempt = &connection->forwarder->attempt;
    const struct map *map = worker->forwarding->map;
    const struct request *request = next_request(connection);
    const struct destination destination = destination_of(worker, connection, request);
    if (dismissal_refuses(worker, connection, request, &destination)) {
        connection->flags |= dismissal_spares(connection) ? 0 : CONNECTION_CLOSE_AFTER_REPLY;
        forwarder_refuse(connection, DISMISSAL_ERROR, false);
        return;
    }
    /* A command inside MULTI departs only to be refused. The node has recovered since then. */
    if (UNLIKELY(request_is_queued(connection, request))) {
        forwarder_go_on(connection);
        return;
    }
    if (UNLIKELY(!can_copy(connection, request))) {
        forwarder_refuse(connection, "OOM not enough memory to forward the request", false);
        return;
    }
    if (UNLIKELY(destination.kind == DESTINATION_FANOUT)) {
        fanout_start(connection, destination.fanout);
        return;
    }
    const uint16_t delegate = watch_delegate(connection, request);
    if (UNLIKELY(delegate != MAP_NOBODY) && destination.kind != DESTINATION_FRONT &&
        destination.error == NULL) {
        forwarder_delegate(connection, delegate);
        return;
    }
    if (UNLIKELY(destination.kind == DESTINATION_SHARDS || connection_is_relaxed(connection) ||
                 may_begin_stretch(connection)) &&
        worker->node->cross_shard->begin(connection, &destination)) {
        return;
    }
    request = next_request(connection); /* window_request() may have moved it. */
    if (UNLIKELY(destination.kind != DESTINATION_SHARD)) {
        forwarder_go_on(connection); /* A stop of this tick has changed the map. */
        return;
    }
    if (UNLIKELY(connection->is_diverted) &&
        (request->command->command->flags & COMMAND_BLOCKING) != 0) {
        connection_close_if_left(connection); /* An element that it took would be lost. */
    }
    if (UNLIKELY(destination.shard == MAP_NOBODY)) {
        forwarder_try_again(connection, NULL);
        return;
    }
    const struct flight_owner owner = {map->shards[destination.shard].config_epoch,
                                       destination.shard};
    if (!flight_note_owner(&connection->forwarder->owner, owner)) {
        attempt->refusal = FLIGHT_NOT_REFUSED;
    }
    const uint16_t importer = map->slots[destination.slot].migrating_to;
    const bool asks = attempt->refusal == FLIGHT_ASK && importer != MAP_NOBODY;
    const struct read_route route =
        asks ? (struct read_route){forward_link_to(worker->forwarding, importer), TUNNEL_ASKING}
             : replica_reads_route(connection, destination.shard,
                                   replica_reads_suit(connection, request));
    send_along(connection, route, destination.shard);
}
