#include "node/forwarding/fanout.h"

#include "base/io/clock.h"
#include "base/memory.h"
#include "core/cluster/map/site_scope.h"
#include "node/forwarding/collecting.h"
#include "node/forwarding/command_reach.h"
#include "node/forwarding/destination.h"
#include "node/forwarding/fanout_kinds.h"
#include "node/forwarding/forwarder.h"
#include "node/worker/connection/connection_output.h"
#include "node/worker/connection/slow_commands.h"
#include "node/worker/pubsub/monitor.h"
#include "node/worker/running/delays.h"
#include "node/worker/running/dispatch.h"
#include "node/worker/state/connection_state.h"

static int64_t now_ms(void) {
    return clock_monotonic_us() / US_PER_MS;
}

static struct forwarding *forwarding_for(const struct fanout *fanout) {
    return fanout->connection->home->forwarding;
}

static const struct request *request_of(const struct fanout *fanout) {
    const struct request_list *list = fanout->connection->requests;
    return &list->items[list->next];
}

struct queued_command fanout_command(const struct fanout *fanout) {
    return request_command(fanout->connection, request_of(fanout));
}

const struct map *fanout_map(const struct fanout *fanout) {
    return forwarding_for(fanout)->map;
}

void fanout_limit(struct fanout *fanout, int64_t limit_ms) {
    fanout->due_ms = now_ms() + limit_ms;
}

bool fanout_is_due(const struct fanout *fanout) {
    return fanout->due_ms != 0 && now_ms() >= fanout->due_ms;
}

/* ---- the list of questions ---- */

/* Adds a question for the node or shard with this id. The list doubles at each power of two. */
static void add(struct fanout *fanout, const unsigned char id[MAP_ID_BYTES], bool is_for_shard) {
    const size_t count = fanout->questions_count++;
    if ((count & (count - 1)) == 0) {
        fanout->questions = memory_realloc(fanout->questions,
                                           (count == 0 ? 1 : 2 * count) * sizeof(struct question));
    }
    struct question *question = &fanout->questions[count];
    *question = (struct question){.is_for_shard = is_for_shard};
    memcpy(question->id, id, MAP_ID_BYTES);
    reply_init(&question->answer, fanout->connection->reply.protocol);
}

void fanout_add_node(struct fanout *fanout, uint16_t node) {
    add(fanout, fanout_map(fanout)->nodes[node].id, false);
}

void fanout_add_shard(struct fanout *fanout, uint16_t shard) {
    add(fanout, fanout_map(fanout)->shards[shard].id, true);
}

bool fanout_may_await(const struct fanout *fanout, uint16_t node) {
    if (site_scope_awaits(fanout_map(fanout), fanout->connection->home->node->cluster->myself,
                          node)) {
        return true;
    }
    const struct queued_command command = fanout_command(fanout);
    return command_reach_concerns_access(fanout->connection->home->node->cluster, &command);
}

void fanout_add_other_nodes(struct fanout *fanout) {
    for (uint16_t node = 0; node < fanout_map(fanout)->nodes_count; node++) {
        if (node != fanout->connection->home->node->cluster->myself &&
            fanout_may_await(fanout, node)) {
            fanout_add_node(fanout, node);
        }
    }
}

/* Frees the questions, and gives their map back. The inlets belong to the forwarder. At shutdown
 * they are gone already, though questions still point to them. */
static void free_questions(struct fanout *fanout) {
    for (uint32_t i = 0; i < fanout->questions_count; i++) {
        reply_free(&fanout->questions[i].answer);
    }
    memory_free(fanout->questions);
    fanout->questions = NULL;
    fanout->questions_count = 0;
    map_return(fanout->map);
}

void fanout_clear(struct fanout *fanout) {
    ASSERT(fanout->under_way_count == 0);
    free_questions(fanout);
    fanout->connection->remote.operation_bytes = 0;
    fanout->map = map_borrow(forwarding_for(fanout)->map);
}

uint16_t fanout_node_of(const struct fanout *fanout, const struct question *question) {
    const struct map *map = fanout_map(fanout);
    if (!question->is_for_shard) {
        return map_find(map, question->id);
    }
    const uint16_t shard = map_find_shard(map, question->id);
    return shard == MAP_NOBODY ? MAP_NOBODY : map->shards[shard].primary;
}

/* The link that the question takes, or NULL if its node has left. */
static struct forward_link *link_of(struct fanout *fanout, const struct question *question) {
    const uint16_t node = fanout_node_of(fanout, question);
    return node == MAP_NOBODY ? NULL : forward_link_to(forwarding_for(fanout), node);
}

struct question *fanout_not_run(const struct fanout *fanout) {
    for (uint32_t i = 0; i < fanout->questions_count; i++) {
        if (fanout->questions[i].state == QUESTION_NOT_RUN) {
            return &fanout->questions[i];
        }
    }
    return NULL;
}

const struct question *fanout_first_error(const struct fanout *fanout) {
    for (uint32_t i = 0; i < fanout->questions_count; i++) {
        if (question_has_error(&fanout->questions[i], "")) {
            return &fanout->questions[i];
        }
    }
    return NULL;
}

/* ---- answers ---- */

/* The question that is under way in the inlet. */
static struct question *question_in(const struct inlet *inlet) {
    struct question *question = fanout_of(inlet->connection)->questions;
    while (question->inlet != inlet) {
        question++;
    }
    return question;
}

/* Puts the connection where it waits for the questions that are under way. */
static void await(struct fanout *fanout) {
    struct connection *connection = fanout->connection;
    const int64_t left_ms = fanout->due_ms - now_ms();
    if (fanout->due_ms != 0 && left_ms > 0) {
        forwarding_pause(connection, left_ms);
    } else {
        connection_move(connection, CONNECTION_REMOTE_WAITING, &forwarding_for(fanout)->waiting);
    }
}

/* The question is under way no longer. */
static void settle(struct fanout *fanout, struct question *question, enum question_state state) {
    ASSERT(question->state == QUESTION_UNDER_WAY);
    question->inlet = NULL;
    question->state = state;
    fanout->under_way_count--;
    forwarder_end_wait(fanout->connection);
}

/* As settle(), for a listener. The next step follows the last answer. */
static void arrive(struct inlet *inlet, enum question_state state) {
    struct fanout *fanout = fanout_of(inlet->connection);
    settle(fanout, question_in(inlet), state);
    if (fanout->under_way_count == 0) {
        forwarder_go_on(fanout->connection);
    }
}

/* Keeps a reply. Of a prelude, only an integer is kept. */
static void take_reply(struct inlet *inlet, const struct reply *reply, bool is_prelude) {
    if (!is_prelude) {
        reply_append(&question_in(inlet)->answer, reply);
    } else if (reply->buffer.bytes[0] == ':') {
        question_in(inlet)->prelude = reply_take_number(reply, &(struct reply_mark){.at = 0});
    }
}

/* The question has blocked at its node, so the client counts as blocked. */
static void take_wait(struct inlet *inlet, int64_t timeout_ms, struct span note) {
    forwarder_begin_wait(inlet, timeout_ms, note);
    await(fanout_of(inlet->connection));
}

/* A primary that answers for its shard ends its outage. */
static void landed(struct inlet *inlet, enum flight_refusal refusal) {
    if (refusal == FLIGHT_NOT_REFUSED && (inlet->mode & TUNNEL_ANY_NODE) == 0) {
        inlet->to->outage.since_ms = 0;
    }
    question_in(inlet)->refusal = refusal;
    arrive(inlet, refusal == FLIGHT_NOT_REFUSED ? QUESTION_ANSWERED : QUESTION_NOT_RUN);
}

static void lost(struct inlet *inlet, enum inlet_loss loss) {
    arrive(inlet, loss == INLET_MAY_RETRY ? QUESTION_NOT_RUN : QUESTION_UNKNOWN);
}

/* KEYS only joins the arrays of the shards. */
static bool relays(const struct inlet *inlet) {
    const struct queued_command command = fanout_command(fanout_of(inlet->connection));
    return (command.command->command->rules & RULE_READS_LONG) != 0;
}

static const struct inlet_listener listener = {
    .relays = relays, .reply = take_reply, .waits = take_wait, .landed = landed, .lost = lost};

/* ---- asking ---- */

/* With cluster scope, a request gets one entry in the slow log. A request for all nodes is logged
 * where the entry node runs it. One for shards is logged at its end, unless waiting is its purpose.
 * Returns the bits to add to a question's mode. */
static unsigned plan_logging(struct fanout *fanout, const struct forward_link *link,
                             unsigned mode) {
    if (fanout->connection->home->node->options->cluster_standalone_scope != SCOPE_CLUSTER ||
        ((mode & TUNNEL_ANY_NODE) != 0 && link->twin != NULL)) {
        return 0;
    }
    if ((mode & (TUNNEL_ANY_NODE | TUNNEL_COUNTS)) == 0 && fanout->kind != &fanout_wait &&
        fanout->logged_from_us == 0) {
        fanout->logged_from_us = clock_monotonic_us();
    }
    return TUNNEL_UNLOGGED;
}

struct inlet *fanout_begin(struct fanout *fanout, struct question *question, unsigned mode) {
    ASSERT(question->state != QUESTION_UNDER_WAY);
    struct forward_link *link = link_of(fanout, question);
    const bool is_hopeless =
        link == NULL || (fanout->is_abandoned && question->outage.since_ms != 0) ||
        (fanout->due_ms != 0 && link->twin == NULL && (link->is_late || fanout_is_due(fanout)));
    struct inlet *inlet = is_hopeless ? NULL : inlet_to(fanout->connection, link);
    if (inlet == NULL) {
        return NULL;
    }
    inlet_begin(inlet, &listener, mode | plan_logging(fanout, link, mode));
    if ((mode & TUNNEL_EXPECTS) != 0) {
        const struct map *map = fanout_map(fanout);
        const uint16_t shard = map->nodes[fanout_node_of(fanout, question)].shard;
        reply_bulk_integer(inlet_add_word(inlet, TUNNEL_EXPECT, 1),
                           destination_shard_digest(map, shard));
    }
    reply_clear(&question->answer);
    question->inlet = inlet;
    question->state = QUESTION_UNDER_WAY;
    fanout->under_way_count++;
    return inlet;
}

bool fanout_ask(struct fanout *fanout, const struct queued_command *command, unsigned mode) {
    const bool may_write =
        (command->command->command->flags & (COMMAND_WRITE | COMMAND_ADMIN)) != 0;
    for (uint32_t i = 0; i < fanout->questions_count; i++) {
        struct question *question = &fanout->questions[i];
        struct inlet *inlet =
            question->state == QUESTION_NOT_RUN ? fanout_begin(fanout, question, mode) : NULL;
        if (inlet != NULL) {
            inlet_add_request(inlet, command, may_write);
            inlet_send(inlet);
        }
    }
    return fanout->under_way_count > 0;
}

bool fanout_pause(struct fanout *fanout, struct question *question) {
    ASSERT(fanout->under_way_count == 0);
    struct forward_link *link = link_of(fanout, question);
    if (link == NULL || link->is_denied || fanout->is_abandoned || fanout_is_due(fanout) ||
        (fanout->due_ms != 0 && link->is_late)) {
        return false;
    }
    const int64_t pause_ms = flight_pause_ms(&(struct flight_failure){
        .of_request = &question->outage,
        .of_node = &link->outage,
        .now_ms = now_ms(),
        .timeout_ms = fanout->connection->home->node->options->cluster_forward_timeout,
    });
    if (pause_ms == FLIGHT_GIVE_UP) {
        return false;
    }
    forwarding_for(fanout)->figures.retries++;
    collecting_yield(fanout->connection);
    delay_of(fanout->connection)->is_outage |=
        question->is_for_shard && forward_link_has_failed(link);
    forwarding_pause(fanout->connection, pause_ms);
    connection_mark_output(fanout->connection);
    return true;
}

/* ---- lifecycle ---- */

/* The time limit has come: closes the tunnels of the other nodes that have not answered. */
static void abandon_late(struct fanout *fanout) {
    for (uint32_t i = 0; i < fanout->questions_count; i++) {
        struct inlet *inlet = fanout->questions[i].inlet;
        if (inlet != NULL && inlet->to->twin == NULL) {
            inlet->to->is_late = true;
            settle(fanout, &fanout->questions[i],
                   inlet->flight.writes == 0 ? QUESTION_NOT_RUN : QUESTION_UNKNOWN);
            if (mirror_stands(&inlet->mirror)) {
                mirror_end(inlet, MUX_BREAK);
            }
            inlet_free(inlet);
        }
    }
}

/* Runs the next step unless questions are outstanding. The step may free the fanout. */
static void advance(struct connection *connection) {
    struct fanout *fanout = fanout_of(connection);
    if (fanout_is_due(fanout)) {
        abandon_late(fanout);
    }
    if (fanout->under_way_count == 0) {
        fanout->kind->step(fanout);
    }
    if (fanout_of(connection) != NULL && fanout->under_way_count > 0) {
        await(fanout);
    }
    ASSERT(connection_state_has_queue(connection_state(connection)));
}

/* If questions are outstanding, the caller frees the connection's inlets next. */
static void release(struct connection *connection) {
    struct fanout *fanout = fanout_of(connection);
    if (fanout->kind->release != NULL) {
        fanout->kind->release(fanout);
    }
    memory_free(fanout->own);
    free_questions(fanout);
    remote_operation_end(connection, &fanout->operation);
    memory_free(fanout);
}

/* Makes the questions that await a retry fail, as they would at their timeout. */
static void abandon(struct connection *connection) {
    fanout_of(connection)->is_abandoned = true;
}

static const struct remote_operation_kind operation_kind = {
    .advance = advance,
    .release = release,
    .abandon = abandon,
    .deletes_user = fanout_awaits_deletion,
    .awaits_gates = true,
};

struct fanout *fanout_of(const struct connection *connection) {
    struct remote_operation *operation = connection->remote.operation;
    return operation != NULL && operation->kind == &operation_kind
               ? LIST_ENTRY(operation, struct fanout, operation)
               : NULL;
}

void fanout_start(struct connection *connection, const struct fanout_kind *kind) {
    struct fanout *fanout = memory_alloc(sizeof(*fanout));
    *fanout = (struct fanout){.kind = kind,
                              .connection = connection,
                              .map = map_borrow(connection->home->forwarding->map),
                              .began_ms = now_ms()};
    remote_operation_begin(connection, &fanout->operation, &operation_kind);
    connection->last_command = request_of(fanout)->command;
    connection->is_diverted = true;
    advance(connection);
}

/* ---- the end ---- */

struct reply *fanout_reply(struct fanout *fanout) {
    if (!fanout->has_reply) {
        fanout->has_reply = true;
        fanout->mark = reply_mark_here(&fanout->connection->reply);
    }
    return &fanout->connection->reply;
}

/* Frees the fanout, and lets the connection go on. */
static void leave(struct fanout *fanout) {
    struct connection *connection = fanout->connection;
    ASSERT(fanout->under_way_count == 0);
    connection->flags |= fanout->is_abandoned ? CONNECTION_CLOSE_AFTER_REPLY : 0;
    release(connection);
    forwarder_end_attempt(connection);
    forwarder_go_on(connection);
}

/* Shows the client's request to the monitors, which see none of the questions. */
static void tell_monitors(const struct fanout *fanout) {
    const struct queued_command command = fanout_command(fanout);
    monitor_feed_at_front(fanout->connection, fanout->connection->database, &command);
}

void fanout_end(struct fanout *fanout) {
    struct connection *connection = fanout->connection;
    ASSERT(fanout->has_reply);
    tell_monitors(fanout);
    if (fanout->logged_from_us != 0) {
        slow_log_note_remote(connection, fanout->mark,
                             clock_monotonic_us() - fanout->logged_from_us);
    }
    connection_count_command(connection, request_of(fanout)->command);
    dispatch_end_reply(connection->home, connection, fanout->mark);
    connection_check_reply(connection->home, connection);
    connection->requests->next++;
    leave(fanout);
}

void fanout_run_here(struct fanout *fanout) {
    ASSERT(!fanout->has_reply);
    leave(fanout);
}

void fanout_describe(struct fanout *fanout, const struct question *question, struct buffer *text) {
    const struct forward_link *link = link_of(fanout, question);
    const struct buffer *answer = &question->answer.buffer;
    if (link == NULL) {
        buffer_append_string(text, "a node that has left the cluster");
        return;
    }
    forward_link_name(link, text);
    if (question_has_error(question, "")) {
        buffer_format(text, " (%.*s)", (int)answer->length - 3, answer->bytes + 1);
    } else if (question->state == QUESTION_UNKNOWN) {
        buffer_append_string(text, " (the reply was lost)");
    } else if (link->is_late && !forward_link_has_failed(link)) {
        buffer_append_string(text, " (the node has not replied in time)");
    } else {
        buffer_format(
            text, " (%s)",
            forward_link_has_failed(link)
                ? link->trouble
                : "the node has lost contact with the voters, is loading, or is migrating slots");
    }
}

void fanout_end_with(struct fanout *fanout, const struct question *question) {
    struct connection *connection = fanout->connection;
    if (question->state == QUESTION_ANSWERED) {
        reply_append(fanout_reply(fanout), &question->answer);
        fanout_end(fanout);
        return;
    }
    if (question->state == QUESTION_UNKNOWN) {
        forwarding_for(fanout)->figures.closed_clients++;
        connection->flags |= CONNECTION_CLOSE_AFTER_REPLY;
        leave(fanout);
        return;
    }
    const struct forward_link *link = link_of(fanout, question);
    struct buffer error = BUFFER_EMPTY;
    buffer_format(&error, "%s The request cannot complete without a reply from ",
                  link != NULL && link->is_denied ? "ERR" : "CLUSTERDOWN");
    fanout_describe(fanout, question, &error);
    buffer_append_byte(&error, '\0');
    fanout_reply(fanout);
    refusal_reply(connection->home, connection, request_of(fanout)->command, error.bytes);
    buffer_free(&error);
    forwarding_for(fanout)->figures.timeouts++;
    fanout_end(fanout);
}

/* ---- reading answers ---- */

bool question_has_error(const struct question *question, const char *beginning) {
    const struct span text = buffer_span(&question->answer.buffer);
    return question->state == QUESTION_ANSWERED && text.length > 0 && text.bytes[0] == '-' &&
           span_starts_with(span_of(text.bytes + 1, text.length - 1), span_of_string(beginning));
}

struct span question_text(const struct question *question) {
    const size_t prefix = strlen("txt:");
    if (!question_has_value(question)) {
        return span_of("", 0);
    }
    const struct span text = reply_take_string(&question->answer, &(struct reply_mark){.at = 0});
    return question->answer.buffer.bytes[0] == '=' && text.length >= prefix
               ? span_of(text.bytes + prefix, text.length - prefix)
               : text;
}
