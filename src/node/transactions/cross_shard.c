#include "node/transactions/cross_shard.h"

#include "node/forwarding/forwarder.h"
#include "node/forwarding/outlet.h"
#include "node/transactions/crossing.h"
#include "node/transactions/optimistic_reads.h"
#include "node/transactions/participant.h"
#include "node/transactions/pipelined_reads.h"
#include "node/transactions/resolver.h"
#include "node/transactions/scatter.h"
#include "node/transactions/scratch.h"
#include "node/worker/connection/connection_output.h"
#include "node/worker/running/dispatch.h"

/* ---- on the entry node ---- */

/* Begins a scatter or a read stretch if possible, or else a transaction if one is needed. */
static bool begin(struct connection *connection, const struct destination *destination) {
    const bool is_delegate = connection->face == FACE_TUNNEL; /* Its entry node has tried both. */
    if (!is_delegate && connection_is_relaxed(connection) &&
        scatter_begin(connection, destination)) {
        return true;
    }
    if (!is_delegate && pipelined_reads_begin(connection)) {
        return true;
    }
    if (destination->kind != DESTINATION_SHARDS) {
        return false;
    }
    if (destination->error == NULL) {
        crossing_begin(connection);
    } else {
        connection->home->forwarding->figures.crossings++;
        forwarder_refuse(connection, destination->error, false);
    }
    return true;
}

/* ---- on a shard ---- */

/* Answers `keep`, or holds the connection until the shard's WAL is durable. */
static enum remote_outcome take_keep(struct connection *connection) {
    const struct reply_mark mark = reply_mark_here(&connection->reply);
    const enum participant_keeping keeping =
        connection->outlet->is_refusing ? PARTICIPANT_NOT_PRIMARY : participant_keep(connection);
    if (keeping == PARTICIPANT_WAITS) {
        parking_park(connection->home, connection, HOLD_KEEP);
        connection_mark_output(connection);
        return REMOTE_TAKEN;
    }
    if (keeping == PARTICIPANT_KEPT) {
        reply_ok(&connection->reply);
    } else {
        outlet_refuse(connection, FLIGHT_NOT_HERE);
    }
    dispatch_end_reply(connection->home, connection, mark);
    return REMOTE_DONE;
}

/* Acts on a word that has no reply. Returns false if the request is no such word. */
static bool take_silent_word(struct connection *connection, const struct request *request) {
    const struct span *args = request_args(connection, request);
    if (request->args_count == 3 && span_is(args[1], TUNNEL_PART)) {
        participant_begin_part(connection, span_is(args[2], "1"));
    } else if (request->args_count == 3 && span_is(args[1], TUNNEL_AS)) {
        participant_take_user(connection, args[2]);
    } else if (request->args_count == 2 && span_is(args[1], TUNNEL_UNPIN)) {
        participant_finish(connection->home, connection);
    } else {
        return false;
    }
    connection_take_deferred(connection); /* There is no reply that pushes could follow. */
    return true;
}

/* Acts on a word of step_words.h. A step or a wait becomes a command that the worker dispatches. */
static bool take_word(struct connection *connection, struct request *request,
                      enum remote_outcome *outcome) {
    const struct span name = request_args(connection, request)[1];
    if (request->args_count == 2 && span_is(name, TUNNEL_KEEP)) {
        *outcome = take_keep(connection);
        return true;
    }
    if (request->args_count > 2 + STEP_ARGS && span_is(name, CARRIAGE_AWAIT)) {
        participant_take_await(connection, request);
        *outcome = REMOTE_RUNS_HERE;
        return true;
    }
    if (request->args_count == 2 + STEP_ARGS && span_is(name, TUNNEL_EXEC)) {
        *outcome = REMOTE_RUNS_HERE;
        return participant_take_step(connection, request);
    }
    *outcome = REMOTE_DONE;
    return take_silent_word(connection, request) ||
           optimistic_reads_take_word(connection, request, outcome);
}

/* Releases what the tunnel holds for a transaction or a read stretch. */
static void close_outlet(struct connection *connection) {
    optimistic_reads_finish(connection);
    participant_free(connection);
}

struct remote_step cross_shard_describe_step(const struct connection *connection) {
    if (connection->outlet == NULL || connection->outlet->participant == NULL) {
        return (struct remote_step){.is_running = false};
    }
    const struct participant *participant = connection->outlet->participant;
    const enum step step = participant->step;
    const bool commits = participant->is_stepping && (step == STEP_DECIDE || step == STEP_COMMIT);
    return (struct remote_step){
        .transaction = commits ? buffer_span(&participant->first) : span_of("", 0),
        .needs_admission = step_needs_admission(step),
        .will_pin = step == STEP_PIN && connection_has_part(connection),
        .runs_queue = step_runs_queue(step),
        .writes_records = step_writes_records(step),
        .is_running = participant->is_stepping,
        .runs_part = participant->is_running,
    };
}

/* ---- a worker's state ---- */

static void cron(struct forwarding *forwarding) {
    participants_cron(forwarding);
    scratch_trim(forwarding, false);
}

static void release(struct forwarding *forwarding) {
    scratch_trim(forwarding, true);
}

const struct cross_shard_functions cross_shard_functions = {
    .begin = begin,
    .take_word = take_word,
    .queue = participant_queue,
    .close_outlet = close_outlet,
    .depart = resolver_step,
    .cron = cron,
    .release = release,
};
