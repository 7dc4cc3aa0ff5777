#include "node/transactions/crossing.h"

#include "base/bytes.h"
#include "base/io/clock.h"
#include "base/memory.h"
#include "core/transactions/coordinator.h"
#include "node/forwarding/delegation.h"
#include "node/forwarding/forwarded_exec.h"
#include "node/forwarding/forwarder.h"
#include "node/forwarding/link_watch.h"
#include "node/forwarding/overdue.h"
#include "node/forwarding/replica_reads.h"
#include "node/transactions/awaiting.h"
#include "node/transactions/carrying.h"
#include "node/transactions/step_sending.h"
#include "node/worker/access/permission.h"
#include "node/worker/connection/connection_control.h"
#include "node/worker/connection/connection_output.h"
#include "node/worker/connection/slow_commands.h"
#include "node/worker/connection/transit.h"
#include "node/worker/pubsub/returned_messages.h"
#include "node/worker/request/client_counts.h"
#include "node/worker/request/client_transaction.h"
#include "node/worker/session/transactions.h"
#include "node/worker/state/connection_state.h"

/* Added to cluster-forward-timeout, so that a shard's own error comes first. */
#define STEP_GRACE_MS 1000

/* What the front knows of one part's shard during a try. */
struct leg {
    uint32_t inlet; /* its number; 0: no step has been sent */
    unsigned mode;  /* enum tunnel_mode */
    enum coordinator_step step;
    uint32_t replies;          /* to that step so far */
    bool has_failed;           /* one of them has said so */
    bool has_commands;         /* the shard has the part's current queue */
    bool is_over;              /* the shard holds nothing for the try any more */
    char id[PROMISE_ID_BYTES]; /* that its pin has given */
    int64_t waiting_since_ms;  /* when check_timeout() first saw this wait, or 0 */
    uint16_t slots_count;      /* that it has pinned */
};

struct crossing {
    struct remote_operation operation;
    struct connection *connection;
    struct plan plan;
    struct carrying *carrying; /* NULL: no command carries data */
    struct coordinator coordinator;
    struct coordinator_part *parts;
    struct leg *legs;
    bool uses_watches;      /* WATCH or EXEC: the shards use the client's own watched keys */
    int64_t logged_from_us; /* when the try began if this node logs it as slow, else 0 */
    uint32_t failed_part;   /* the first one that has failed, or the count of parts */
    struct buffer error;    /* the first one that a shard has answered, with its zero */
    bool is_closed;         /* a shard has closed the client's tunnel */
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
static struct crossing *crossing_of(const struct connection *connection) {
    struct remote_operation *operation = connection->remote.operation;
    ASSERT(operation != NULL && operation->kind == &operation_kind);
    return LIST_ENTRY(operation, struct crossing, operation);
}

/* Frees the crossing. If it has failed after a script ran, that script's messages still leave. */
static void release(struct connection *connection) {
    struct crossing *crossing = crossing_of(connection);
    remote_operation_end(connection, &crossing->operation);
    LIST_FOR_EACH(link, &connection->forwarder->inlets) {
        inlet_publish(LIST_ENTRY(link, struct inlet, link));
    }
    carrying_free(crossing->carrying);
    plan_free(&crossing->plan);
    buffer_free(&crossing->error);
    memory_free(crossing->parts);
    memory_free(crossing->legs);
    memory_free(crossing);
}

/* ---- what the shards answer ---- */

/* The index of the part whose steps go through the inlet. */
static uint32_t part_of(const struct crossing *crossing, const struct inlet *inlet) {
    uint32_t index = 0;
    while (crossing->legs[index].inlet != inlet->number) {
        index++;
    }
    return index;
}

/* Tells the coordinator, and has the try go on in this tick. */
static void report(struct crossing *crossing, uint32_t index, enum coordinator_event event) {
    if (event >= COORDINATOR_HAS_FAILED && crossing->failed_part == crossing->plan.parts_count) {
        crossing->failed_part = index;
    }
    coordinator_take(&crossing->coordinator, index, event);
    connection_move(crossing->connection, CONNECTION_DEPARTING,
                    &crossing->connection->home->forwarding->departing);
}

/* Keeps the first error of a shard. A bare CROSSSLOT is none: the shard has another map than the
 * front. */
static void note_error(struct crossing *crossing, struct span reply) {
    struct span text = span_of(reply.bytes + 1, reply.length < 3 ? 0 : reply.length - 3);
    const struct span wrapping = span_of_string(TRANSACTION_REFUSED);
    const bool has_other_map = span_starts_with(text, span_of_string("CROSSSLOT"));
    if (span_starts_with(text, wrapping)) {
        text = span_of(text.bytes + wrapping.length, text.length - wrapping.length);
    }
    if (crossing->error.length == 0 && !has_other_map) {
        /* The wrapping has taken the code ERR away. */
        const bool has_code = text.length > 1 && text.bytes[1] >= 'A' && text.bytes[1] <= 'Z';
        buffer_format(&crossing->error, "%s%.*s%c", has_code ? "" : "ERR ", (int)text.length,
                      text.bytes, '\0');
    }
}

/* Takes a reply to a step. The first reply of a step is that of its EXEC. Each reply restarts the
 * timeout, so that the run time of a script does not count against the `keep` after it. */
static void take_reply(struct inlet *inlet, const struct reply *reply, bool is_prelude) {
    struct crossing *crossing = crossing_of(inlet->connection);
    const uint32_t index = part_of(crossing, inlet);
    struct leg *leg = &crossing->legs[index];
    const struct span text = buffer_span(&reply->buffer);
    if (is_prelude || leg->has_failed) {
        return;
    }
    leg->waiting_since_ms = 0;
    const bool is_pin = leg->step == COORDINATOR_PIN || leg->step == COORDINATOR_PIN_AND_PREPARE;
    const struct span bytes = step_bytes_of(reply);
    if (text.bytes[0] == '-') {
        note_error(crossing, text);
        leg->has_failed = true;
        leg->replies++; /* A gate may have put the error in the place of a write's reply. */
    } else if (text.bytes[0] == '_' || text.bytes[1] == '-' ||
               (is_pin && leg->replies == 0 && bytes.length != STEP_PIN_BYTES)) {
        leg->has_failed = true;
    } else if (leg->replies++ == 0 && is_pin) {
        memcpy(leg->id, bytes.bytes, PROMISE_ID_BYTES);
        leg->slots_count = bytes_load_u16(bytes.bytes + PROMISE_ID_BYTES);
        if (leg->step == COORDINATOR_PIN_AND_PREPARE) {
            report(crossing, index, COORDINATOR_HAS_PIN);
        }
    } else if (text.bytes[0] == '*') {
        plan_take_answers(&crossing->plan.parts[index], reply);
    }
}

/* A step has ended. One that has failed behind its first reply may have run. */
static void landed(struct inlet *inlet, enum flight_refusal refusal) {
    struct crossing *crossing = crossing_of(inlet->connection);
    const uint32_t index = part_of(crossing, inlet);
    struct leg *leg = &crossing->legs[index];
    if (leg->has_failed || refusal != FLIGHT_NOT_REFUSED) {
        report(crossing, index, leg->replies == 0 ? COORDINATOR_HAS_FAILED : COORDINATOR_IS_LOST);
        return;
    }
    leg->is_over = leg->step == COORDINATOR_CHECK || leg->step >= COORDINATOR_RUN ||
                   crossing->coordinator.way == COORDINATOR_WATCHES;
    report(crossing, index, COORDINATOR_IS_DONE);
}

static void lost(struct inlet *inlet, enum inlet_loss loss) {
    struct crossing *crossing = crossing_of(inlet->connection);
    const uint32_t index = part_of(crossing, inlet);
    crossing->is_closed |= loss == INLET_IS_CLOSED;
    report(crossing, index,
           loss == INLET_MAY_RETRY && crossing->legs[index].replies == 0 ? COORDINATOR_HAS_FAILED
                                                                         : COORDINATOR_IS_LOST);
}

static const struct inlet_listener listener = {.reply = take_reply, .landed = landed, .lost = lost};

/* ---- steps ---- */

/* The link to the primary that a part's shard has now, or NULL if the shard has left the map. */
static struct forward_link *link_of(const struct crossing *crossing, uint32_t index) {
    struct forwarding *forwarding = crossing->connection->home->forwarding;
    const struct plan *plan = &crossing->plan;
    const uint16_t shard =
        forwarding->map == plan->map
            ? plan->parts[index].shard
            : map_find_shard(forwarding->map, plan->map->shards[plan->parts[index].shard].id);
    return shard == MAP_NOBODY
               ? NULL
               : forward_link_to(forwarding, forwarding->map->shards[shard].primary);
}

/* Whether replicas may serve a try that takes this way. */
static bool suits_replicas(const struct crossing *crossing, enum coordinator_way way) {
    const struct request_list *list = crossing->connection->requests;
    return replica_reads_suit(crossing->connection, &list->items[list->next]) &&
           way == COORDINATOR_READS;
}

/* Returns the first part whose link does not answer, or the count of parts. Slots that were locked
 * while waiting for such a link would stall the clients of healthy nodes. */
static uint32_t first_unreachable(const struct crossing *crossing, enum coordinator_way way) {
    for (uint32_t i = 0; i < crossing->plan.parts_count; i++) {
        const struct forward_link *link =
            suits_replicas(crossing, way)
                ? replica_reads_route(crossing->connection, crossing->plan.parts[i].shard, true)
                      .link
                : link_of(crossing, i);
        if (link == NULL || link_is_suspect(link)) {
            return i;
        }
    }
    return crossing->plan.parts_count;
}

/* The inlet for a part's next step. All steps of a part take one tunnel. NULL: there is none. */
static struct inlet *inlet_of(struct crossing *crossing, uint32_t index) {
    struct leg *leg = &crossing->legs[index];
    if (leg->inlet != 0) {
        return inlet_find(crossing->connection, leg->inlet);
    }
    struct forward_link *link = link_of(crossing, index);
    if (suits_replicas(crossing, crossing->coordinator.way)) {
        /* All parts of such a read are sent in the tick that planned them. */
        const struct read_route route =
            replica_reads_route(crossing->connection, crossing->plan.parts[index].shard, true);
        link = route.link;
        leg->mode = route.mode;
    }
    struct inlet *inlet = link == NULL ? NULL : inlet_to(crossing->connection, link);
    leg->inlet = inlet == NULL ? 0 : inlet->number;
    return inlet;
}

/* Adds DECIDE, which names the other shards that write. */
static void add_decision(const struct crossing *crossing, struct inlet *inlet, struct span id) {
    const struct plan *plan = &crossing->plan;
    struct buffer shards = BUFFER_EMPTY;
    for (uint32_t i = crossing->coordinator.decider + 1; i < plan->parts_count; i++) {
        if (crossing->parts[i].writes) {
            buffer_append(&shards, plan->map->shards[plan->parts[i].shard].id, MAP_ID_BYTES);
        }
    }
    step_add(inlet, STEP_DECIDE, id, buffer_span(&shards));
    buffer_free(&shards);
}

/* Returns the name of a command whose parts contain only its effects, or an empty span. */
static struct span origin_of(const struct plan *plan) {
    return span_of_string(
        plan->carries && !plan->is_exec ? plan->commands[0].command.command->full_name : "");
}

/* Sends a step to a part's shard, with the part's queue if the shard lacks that. */
static void send_step(struct crossing *crossing, uint32_t index, enum coordinator_step step) {
    static const enum step first_steps[] = {
        [COORDINATOR_READ] = STEP_READ, [COORDINATOR_CHECK] = STEP_CHECK,
        [COORDINATOR_PIN] = STEP_PIN,   [COORDINATOR_PIN_AND_PREPARE] = STEP_PIN,
        [COORDINATOR_LOOK] = STEP_LOOK, [COORDINATOR_RUN] = STEP_RUN,
    };
    const struct span none = span_of("", 0);
    const struct span id =
        span_of(crossing->legs[crossing->coordinator.decider].id, PROMISE_ID_BYTES);
    struct leg *leg = &crossing->legs[index];
    struct inlet *inlet = inlet_of(crossing, index);
    leg->waiting_since_ms = 0;
    leg->step = step;
    leg->replies = 0;
    if (inlet == NULL || !flight_has_landed(&inlet->flight) ||
        (crossing->coordinator.phase == COORDINATOR_PINNING && link_is_suspect(inlet->to))) {
        report(crossing, index, COORDINATOR_HAS_FAILED);
        return;
    }
    inlet_begin(inlet, &listener,
                leg->mode | (crossing->logged_from_us != 0 ? TUNNEL_UNLOGGED : 0U));
    inlet->has_watches |= crossing->coordinator.way == COORDINATOR_WATCHES;
    if (step == COORDINATOR_CHECK) {
        step_begin_part(inlet, crossing->uses_watches);
    } else if (!leg->has_commands) {
        reply_append(step_begin_part(inlet, crossing->uses_watches),
                     &crossing->plan.parts[index].commands);
        leg->has_commands = true;
    }
    if ((crossing->connection->flags & CONNECTION_CACHING) != 0) {
        inlet_add_word(inlet, TUNNEL_CACHING, 0);
    }
    if (step == COORDINATOR_DECIDE) {
        add_decision(crossing, inlet, id);
    } else if (step == COORDINATOR_COMMIT) {
        step_add(inlet, STEP_COMMIT, id, none);
    } else if (step != COORDINATOR_PREPARE) {
        step_add(inlet, first_steps[step],
                 first_steps[step] == STEP_PIN ? origin_of(&crossing->plan) : none, none);
    }
    if (step == COORDINATOR_PREPARE || step == COORDINATOR_PIN_AND_PREPARE) {
        step_add(inlet, STEP_PREPARE, id, none);
    }
    if (coordinator_needs_keep(step)) {
        step_add_keep(inlet);
    }
    if (!crossing->parts[index].writes) {
        inlet->flight.writes = 0;
    }
    inlet_send(inlet);
}

/* Whether the shards have pinned all slots together. A slot that has just moved may lack a pin. */
static bool has_all_slots(const struct crossing *crossing) {
    uint32_t count = 0;
    for (uint32_t i = 0; i < crossing->plan.parts_count; i++) {
        count += crossing->legs[i].slots_count;
    }
    return count == crossing->plan.map->slots_owned;
}

/* Declares the memory of the values and replies that carrying has put into the plan. */
static void declare_carried(const struct crossing *crossing) {
    const struct plan *plan = &crossing->plan;
    struct remote_client *remote = &crossing->connection->remote;
    for (uint32_t i = 0; i < plan->parts_count; i++) {
        remote->operation_bytes += plan->parts[i].commands.buffer.length;
    }
    for (uint32_t i = 0; i < plan->commands_count; i++) {
        remote->operation_bytes += reply_bytes(&plan->commands[i].fixed);
    }
    transit_declare(crossing->connection, 0);
}

/* Plans the next look, or the final parts, of a request that carries data. */
static void replan(struct crossing *crossing) {
    const struct plan *plan = &crossing->plan;
    const enum carrying_outcome outcome = carrying_step(crossing->carrying);
    declare_carried(crossing);
    if (outcome == CARRYING_REFUSES) {
        crossing->connection->home->forwarding->figures.crossings++;
        buffer_format(&crossing->error, "%s%c", plan->error, '\0');
        crossing->failed_part = 0;
        coordinator_give_up(&crossing->coordinator);
        return;
    }
    for (uint32_t i = 0; i < plan->parts_count; i++) {
        crossing->legs[i].has_commands = false;
        crossing->parts[i].writes = plan->parts[i].writes;
        crossing->parts[i].looks = outcome == CARRYING_LOOKS && plan->parts[i].shown.length != 0;
    }
    coordinator_plan(&crossing->coordinator);
}

/* Sends the steps that are due. */
static void send_steps(struct crossing *crossing) {
    struct coordinator *coordinator = &crossing->coordinator;
    uint32_t index;
    enum coordinator_step step;
    for (;;) {
        if (!coordinator_next(coordinator, &index, &step)) {
            if (coordinator->phase != COORDINATOR_PLANNING) {
                return;
            }
            replan(crossing);
        } else if (crossing->plan.needs_all_slots && coordinator->phase > COORDINATOR_PINNING &&
                   coordinator->phase <= COORDINATOR_DECIDING && !has_all_slots(crossing)) {
            report(crossing, index, COORDINATOR_HAS_FAILED);
        } else {
            send_step(crossing, index, step);
        }
    }
}

/* ---- timeouts ---- */

/* Whether the decision has not been sent yet. */
static bool may_abort(const struct connection *connection) {
    return crossing_of(connection)->coordinator.phase < COORDINATOR_DECIDING;
}

/* Ends a step that has timed out. A step that may be running the client's own script is only
 * recalled. After the decision the client is disconnected, and the shards' resolvers finish. */
static void time_out_step(struct crossing *crossing, const struct leg *leg, struct inlet *inlet) {
    if (crossing->plan.has_script && leg->step >= COORDINATOR_RUN && leg->replies == 0) {
        mux_signal(&inlet->tunnel, MUX_UNBLOCK);
        return;
    }
    if (may_abort(crossing->connection) && crossing->error.length == 0) {
        buffer_append_string(&crossing->error, "CLUSTERDOWN The request was not executed because ");
        forward_link_name(inlet->to, &crossing->error);
        buffer_format(&crossing->error,
                      " did not prepare its part within cluster-forward-timeout%c", '\0');
    }
    crossing->connection->home->forwarding->figures.timeouts++;
    overdue_cut(inlet);
}

/* Applies cluster-forward-timeout to each step. A step that still awaits admission is exempt: the
 * shard limits that wait as for any other request, and CLIENT PAUSE may last longer. */
static void check_timeout(struct connection *connection, int64_t now_ms) {
    struct crossing *crossing = crossing_of(connection);
    const int64_t timeout_ms =
        connection->home->node->options->cluster_forward_timeout + STEP_GRACE_MS;
    for (uint32_t i = 0; i < crossing->plan.parts_count; i++) {
        struct leg *leg = &crossing->legs[i];
        struct inlet *inlet = inlet_find(connection, leg->inlet);
        if (inlet == NULL || flight_has_landed(&inlet->flight) ||
            (!crossing->parts[i].has_pin && leg->replies == 0)) {
            continue;
        }
        if (leg->waiting_since_ms == 0 || overdue_is_exempt(inlet)) {
            leg->waiting_since_ms = now_ms;
        } else if (now_ms - leg->waiting_since_ms >= timeout_ms) {
            time_out_step(crossing, leg, inlet);
        }
    }
}

/* ---- the end of a try ---- */

/* Tells the shards that still hold something for the try to let go. */
static void unpin_all(const struct crossing *crossing) {
    for (uint32_t i = 0; i < crossing->plan.parts_count; i++) {
        const struct leg *leg = &crossing->legs[i];
        struct inlet *inlet = leg->is_over ? NULL : inlet_find(crossing->connection, leg->inlet);
        if (inlet != NULL) {
            inlet_begin_words(inlet);
            inlet_add_word(inlet, TUNNEL_UNPIN, 0);
            inlet_send_words(inlet);
        }
    }
}

/* Gives the client the pushes that have waited for the end of a try. */
static void deliver_pushes(struct connection *connection) {
    if ((connection->flags & CONNECTION_PUSHED) != 0 && !connection->is_gated) {
        connection_take_deferred(connection);
    }
}

static void end_try(struct connection *connection) {
    release(connection);
    deliver_pushes(connection);
}

/* Notes in which tunnels WATCH has run. */
static void note_watches(const struct crossing *crossing) {
    struct connection *connection = crossing->connection;
    const struct plan *plan = &crossing->plan;
    const struct queued_command *watch = &plan->commands[0].command;
    for (uint32_t i = 1; i < watch->args_count; i++) {
        const struct plan_part *part = plan_part_of_key(plan, connection->database, watch->args[i]);
        forwarded_exec_note_watch(connection, crossing->legs[part - plan->parts].inlet,
                                  watch->args[i]);
    }
}

/* Moves the messages that the shards have returned from the inlets to the parts. */
static void collect_messages(struct crossing *crossing) {
    for (uint32_t i = 0; crossing->plan.has_script && i < crossing->plan.parts_count; i++) {
        struct inlet *inlet = inlet_find(crossing->connection, crossing->legs[i].inlet);
        if (inlet != NULL) {
            crossing->plan.parts[i].messages = inlet->messages;
            inlet->messages = BUFFER_EMPTY;
        }
    }
}

/* Makes the reply of EXEC. If the queue has commands for the front, the shards' replies wait for
 * them in the transaction. Returns whether the client's output has the reply. */
static bool answer_exec(struct crossing *crossing) {
    struct connection *connection = crossing->connection;
    struct transaction *transaction = connection->transaction;
    struct plan *plan = &crossing->plan;
    bool needs_front = false;
    collect_messages(crossing);
    for (uint32_t i = 0; i < plan->commands_count; i++) {
        needs_front |= plan->commands[i].merge == MERGE_FRONT;
        connection->home->node->script_texts->note_run(connection->home->node,
                                                       &plan->commands[i].command);
    }
    struct reply *out = needs_front ? forwarded_exec_begin_answers(connection) : &connection->reply;
    if (!needs_front) {
        reply_array(out, plan->commands_count);
    }
    for (uint32_t i = 0; i < plan->commands_count; i++) {
        if (plan->commands[i].merge != MERGE_FRONT) {
            const struct counted_reply counted = {.command = plan->commands[i].command.command,
                                                  .reply = out,
                                                  .at = out->buffer.length};
            plan_merge(plan, &plan->commands[i], out);
            if (!client_counts_are_remote(connection)) {
                client_counts_add(connection->home, &counted);
            }
            plan_merge_messages(plan, i, &transaction->messages);
        }
        if (needs_front) {
            forwarded_exec_requeue(connection, &transaction->commands[i],
                                   plan->commands[i].merge != MERGE_FRONT);
        }
    }
    if (!needs_front) {
        struct span messages = buffer_span(&transaction->messages);
        returned_messages_pass(connection->home, connection, &messages, MESSAGE_BATCH_ALL);
        transaction_drop(connection->home, connection);
    }
    return !needs_front;
}

/* Whether the reply at the mark is nil. */
static bool is_nil(const struct reply *reply, struct reply_mark mark) {
    const char *text = reply->buffer.bytes + mark.at;
    return text[0] == '_' || ((text[0] == '$' || text[0] == '*') && text[1] == '-');
}

/* Replaces a try that has found nothing by a wait on all of its shards. */
static void begin_wait(struct crossing *crossing, const struct wanted *wanted) {
    struct connection *connection = crossing->connection;
    struct buffer marks = BUFFER_EMPTY;
    buffer_append_span(&marks, carrying_marks(crossing->carrying));
    release(connection);
    awaiting_begin(connection, wanted, buffer_span(&marks));
    buffer_free(&marks);
    deliver_pushes(connection);
}

/* Gives the client the reply of a try that has succeeded. A blocking command that has found nothing
 * waits instead. */
static void succeed(struct crossing *crossing) {
    struct connection *connection = crossing->connection;
    const struct reply_mark mark = reply_mark_here(&connection->reply);
    bool is_answered = true;
    connection->home->forwarding->figures.transactions++;
    if (crossing->coordinator.way == COORDINATOR_WATCHES) {
        note_watches(crossing);
        reply_ok(&connection->reply);
    } else if (crossing->plan.is_exec) {
        is_answered = answer_exec(crossing);
    } else {
        plan_merge(&crossing->plan, &crossing->plan.commands[0], &connection->reply);
    }
    for (uint32_t i = 0; i < crossing->plan.parts_count; i++) {
        struct inlet *inlet = inlet_find(connection, crossing->legs[i].inlet);
        if (inlet != NULL) {
            inlet->to->outage = (struct outage){.since_ms = 0};
            inlet->has_watches &= !crossing->plan.is_exec;
        }
    }
    struct wanted wanted;
    if (!crossing->plan.is_exec && crossing->carrying != NULL && is_nil(&connection->reply, mark) &&
        awaiting_is_wanted(connection, &crossing->plan.commands[0].command, &wanted)) {
        reply_rewind(&connection->reply, mark);
        begin_wait(crossing, &wanted);
    } else {
        if (crossing->logged_from_us != 0) {
            slow_log_note_remote(connection, mark, clock_monotonic_us() - crossing->logged_from_us);
        }
        forwarder_finish(connection, is_answered ? &mark : NULL);
        end_try(connection);
    }
}

/* Ends a try that has not succeeded. */
static void fail(struct crossing *crossing) {
    struct connection *connection = crossing->connection;
    struct transaction *transaction = connection->transaction;
    const bool is_in_doubt = crossing->coordinator.phase == COORDINATOR_IN_DOUBT;
    const bool had_no_pins = crossing->coordinator.way == COORDINATOR_READS;
    const bool is_changed = had_no_pins && crossing->legs[crossing->failed_part].has_failed;
    struct forward_link *link = link_of(crossing, crossing->failed_part);
    struct buffer error = crossing->error;
    const bool must_close = crossing->is_closed || (is_in_doubt && error.length == 0);
    const bool had_watches =
        crossing->uses_watches && transaction != NULL && transaction->tunnels_count > 0;
    crossing->error = BUFFER_EMPTY;
    unpin_all(crossing);
    end_try(connection);
    if (had_watches) {
        transaction->has_lost_watch = true;
    }
    if (must_close) {
        forwarder_hang_up(connection, is_in_doubt);
    } else if (error.length != 0) {
        forwarder_refuse(connection, error.bytes, is_in_doubt);
    } else if (is_changed || (had_watches && connection_in_multi(connection))) {
        connection->forwarder->attempt.needs_pins = true;
        connection->is_diverted = true;
        forwarder_go_on(connection);
    } else {
        forwarder_try_again(connection, link);
    }
    buffer_free(&error);
}

/* ---- the beginning of a try ---- */

/* Whether the shards that the plan leads to are reached through the tunnels in which the client
 * watches keys. */
static bool reaches_watches(struct crossing *crossing) {
    const struct plan *plan = &crossing->plan;
    const struct transaction *transaction = crossing->connection->transaction;
    bool reaches = transaction->watched_count == 0;
    for (uint32_t i = 0; reaches && i < transaction->tunnels_count; i++) {
        const struct plan_part *part =
            plan_part_of_shard(plan, plan->map->slots[transaction->tunnels[i].slot].owner);
        const struct inlet *inlet = inlet_of(crossing, (uint32_t)(part - plan->parts));
        reaches = inlet != NULL && inlet->number == transaction->tunnels[i].inlet;
    }
    return reaches;
}

/* Whether the client's user may still run each queued command. The shards do not check a part. */
static bool is_permitted(const struct plan *plan) {
    const struct connection *connection = plan->connection;
    for (uint32_t i = 0;
         (connection->flags & CONNECTION_RESTRICTED) != 0 && i < plan->commands_count; i++) {
        struct command_attempt attempt = permission_attempt(connection, &plan->commands[i].command);
        attempt.database = plan->commands[i].database;
        if (permit_command(connection->user, &attempt).reason != DENIED_NOTHING) {
            return false;
        }
    }
    return true;
}

/* Chooses the cheapest way that gives the request the order of one server. */
static enum coordinator_way way_of(const struct crossing *crossing) {
    const struct connection *connection = crossing->connection;
    const struct plan *plan = &crossing->plan;
    if (!plan->is_exec && crossing->uses_watches) {
        return COORDINATOR_WATCHES;
    }
    if (plan->carries) {
        return COORDINATOR_LOOKS_FIRST;
    }
    if (plan->is_exec && connection->transaction->tunnels_count > 0) {
        return COORDINATOR_PINS_FIRST;
    }
    const bool names_all_keys = !plan->needs_all_slots && !plan->has_script;
    return plan->writes || !names_all_keys || connection->forwarder->attempt.needs_pins
               ? COORDINATOR_PINS
               : COORDINATOR_READS;
}

/* Plans a try. False: the request has ended without one, waits, or has been delegated. */
static bool begin(struct connection *connection) {
    const struct request *request = &connection->requests->items[connection->requests->next];
    struct crossing *crossing = memory_alloc_zeroed(sizeof(*crossing));
    struct plan *plan = &crossing->plan;
    remote_operation_begin(connection, &crossing->operation, &operation_kind);
    connection->last_command = request->command;
    crossing->connection = connection;
    plan_make(plan, connection, request);
    crossing->uses_watches = plan->is_exec || destination_is_watch(request->command);
    crossing->failed_part = plan->parts_count;
    if (!plan->is_exec &&
        connection->home->node->options->cluster_standalone_scope == SCOPE_CLUSTER) {
        crossing->logged_from_us = clock_monotonic_us();
    }
    crossing->parts = memory_alloc_zeroed((plan->parts_count + 1) * sizeof(*crossing->parts));
    crossing->legs = memory_alloc_zeroed((plan->parts_count + 1) * sizeof(*crossing->legs));
    if (plan->carries && plan->error == NULL && !plan->lacks_owner) {
        crossing->carrying = carrying_new(plan);
        carrying_set_first_marks(crossing->carrying,
                                 buffer_span(&connection->forwarder->attempt.marks));
    }
    const char *error = plan->error != NULL ? plan->error
                        : !is_permitted(plan)
                            ? "NOPERM The user no longer has permission to run a queued command"
                            : NULL;
    if (plan->lacks_owner || error != NULL) {
        const bool lacks_owner = plan->lacks_owner;
        release(connection);
        if (lacks_owner) {
            forwarder_try_again(connection, NULL);
        } else {
            connection->home->forwarding->figures.crossings++;
            forwarder_refuse(connection, error, false);
        }
        return false;
    }
    /* An optimistic read takes no locks, but its steps would set a delegate's watches aside. */
    const uint16_t delegate =
        way_of(crossing) != COORDINATOR_READS || delegation_has_watches(connection)
            ? delegation_choose(connection, request)
            : MAP_NOBODY;
    if (delegate != MAP_NOBODY) {
        release(connection);
        forwarder_delegate(connection, delegate);
        return false;
    }
    if (plan->is_exec && !reaches_watches(crossing)) {
        connection->transaction->has_lost_watch = true;
        release(connection);
        forwarder_go_on(connection);
        return false;
    }
    const uint32_t unreachable = first_unreachable(crossing, way_of(crossing));
    if (unreachable < plan->parts_count) {
        struct forward_link *link = link_of(crossing, unreachable);
        release(connection);
        forwarder_try_again(connection, link);
        return false;
    }
    for (uint32_t i = 0; i < plan->parts_count; i++) {
        crossing->parts[i].writes = plan->parts[i].writes;
    }
    coordinator_begin(&crossing->coordinator, way_of(crossing), crossing->parts, plan->parts_count);
    return true;
}

/* Sends the steps that are due, and ends the try if the coordinator has an outcome. */
static void advance(struct connection *connection) {
    struct crossing *crossing = crossing_of(connection);
    send_steps(crossing);
    if (connection_state(connection) == CONNECTION_DEPARTING) {
        /* A step could not be sent, and send_steps() has already acted on that failure. */
        connection_move(connection, CONNECTION_SENDING, NULL);
    }
    if (crossing->coordinator.phase == COORDINATOR_SUCCEEDED) {
        attempt_queue_advance(connection, true);
        succeed(crossing);
    } else if (coordinator_has_ended(&crossing->coordinator)) {
        attempt_queue_advance(connection, false);
        fail(crossing);
    } else {
        connection_move(connection, CONNECTION_REMOTE_WAITING,
                        &connection->home->forwarding->waiting);
    }
}

void crossing_begin(struct connection *connection) {
    const struct attempt *attempt = &connection->forwarder->attempt;
    const bool was_delayed = attempt->has_waited || attempt->place.queue != NULL;
    if (!attempt_queue_admit(connection)) {
        return;
    }
    if (was_delayed) {
        connection_close_if_left(connection); /* An element that it took would be lost. */
    }
    if (!connection->closes && begin(connection)) {
        advance(connection);
    } else {
        attempt_queue_advance(connection, false);
    }
}
