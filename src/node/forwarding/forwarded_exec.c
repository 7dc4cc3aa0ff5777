#include "node/forwarding/forwarded_exec.h"

#include "base/memory.h"
#include "core/forwarding/info_saves.h"
#include "node/forwarding/destination.h"
#include "node/forwarding/forwarder.h"
#include "node/worker/request/client_counts.h"
#include "node/worker/request/client_transaction.h"
#include "node/worker/request/databases.h"
#include "node/worker/session/transactions.h"

#define ABORTED "-EXECABORT Transaction discarded because of previous errors"

/* ---- sending ---- */

bool forwarded_exec_has_lost_watch(const struct inlet *inlet) {
    struct transaction *transaction = inlet->connection->transaction;
    transaction->has_lost_watch |= transaction->watched_count > 0 ||
                                   transaction->tunnels_count > (inlet_watches(inlet) ? 1 : 0);
    return transaction->has_lost_watch;
}

void forwarded_exec_add_script(struct inlet *inlet, const struct queued_command *command) {
    const struct node *node = inlet->connection->home->node;
    struct buffer text = BUFFER_EMPTY;
    if (node->script_texts->find(node, command, &text)) {
        reply_bulk(inlet_add_word(inlet, TUNNEL_SCRIPT, 1), buffer_span(&text));
    }
    buffer_free(&text);
}

void forwarded_exec_add(struct inlet *inlet, const struct queued_command *exec) {
    struct connection *connection = inlet->connection;
    struct forwarder *forwarder = connection->forwarder;
    buffer_free(&forwarder->attempt.cause);
    forwarder->exec_needs_front = false;
    inlet_add_word(inlet, TUNNEL_MULTI, 0);
    for (struct request_walk walk = databases_walk_queue(connection); request_walk_next(&walk);) {
        const enum queued_place place = destination_of_queued(walk.command->command);
        forwarder->exec_needs_front |= place != QUEUED_AT_OWNER;
        if (UNLIKELY(forwarder->attempt.needs_scripts)) {
            forwarded_exec_add_script(inlet, walk.command);
        }
        if (place != QUEUED_AT_FRONT) {
            inlet_add_prelude(inlet, walk.command);
        }
    }
    const unsigned flags = transaction_flags(connection->home, connection);
    inlet_add_request(inlet, exec,
                      (flags & (COMMAND_WRITE | COMMAND_MAY_REPLICATE | COMMAND_ADMIN)) != 0);
}

/* ---- replies ---- */

void forwarded_exec_take_queued(struct connection *connection, const struct reply *reply) {
    struct buffer *cause = &connection->forwarder->attempt.cause;
    if (reply->buffer.bytes[0] == '-' && cause->length == 0 && reply->buffer.length > 3) {
        buffer_append(cause, reply->buffer.bytes + 1, reply->buffer.length - 3);
        connection->is_diverted = true;
    }
}

void forwarded_exec_refused(struct connection *connection, enum flight_refusal refusal) {
    struct transaction *transaction = connection->transaction;
    /* An owner that redirects EXEC forgets the watched keys. */
    transaction->has_lost_watch |=
        transaction->tunnels_count != 0 && refusal != FLIGHT_LACKS_SCRIPT;
}

void forwarded_exec_note_watch(struct connection *connection, uint32_t inlet, struct span key) {
    const struct cluster *cluster = connection->home->node->cluster;
    struct transaction *transaction = transaction_of(connection);
    const struct inlet *watcher = inlet_find(connection, inlet);
    connection->forwarder->delegates_watches =
        watcher != NULL && (watcher->mode & TUNNEL_DELEGATED) != 0;
    for (uint32_t i = 0; i < transaction->tunnels_count; i++) {
        if (transaction->tunnels[i].inlet == inlet) {
            return;
        }
    }
    transaction->tunnels = memory_realloc(transaction->tunnels, (transaction->tunnels_count + 1) *
                                                                    sizeof(*transaction->tunnels));
    transaction->tunnels[transaction->tunnels_count++] = (struct watching_tunnel){
        .inlet = inlet,
        .slot = cluster_owning_slot(cluster, connection->database, slot_of_key(key))};
}

struct reply *forwarded_exec_begin_answers(struct connection *connection) {
    struct transaction *transaction = connection->transaction;
    transaction->answers = memory_alloc(sizeof(*transaction->answers));
    reply_init(transaction->answers, connection->reply.protocol);
    transaction->needs = (struct needs){0};
    return transaction->answers;
}

void forwarded_exec_requeue(const struct connection *connection, struct queued_command *queued,
                            bool is_answered) {
    struct forwarding *forwarding = connection->home->forwarding;
    if (forwarding->echo == NULL) {
        forwarding->echo =
            command_table_named(connection->home->node->commands, span_of_string("echo"));
    }
    if (is_answered) {
        queued_command_free(queued);
        *queued = (struct queued_command){.command = forwarding->echo};
    }
    needs_add(&connection->transaction->needs, queued);
}

/* Completes a queued command that only the owner has run. Its reply begins at the mark, and is the
 * last one in `out`. Corrects a report of saves, counts the command, and keeps its script. */
static void complete_queued(const struct connection *connection,
                            const struct queued_command *queued, struct reply *out,
                            struct reply_mark mark) {
    const struct node *node = connection->home->node;
    const struct info_saves *saves = connection->transaction->saves;
    const char *name = queued->command->full_name;
    if (UNLIKELY(saves != NULL)) {
        info_saves_correct(
            saves, &(struct info_saves_command){.name = name, .mark = mark, .ran_on_primary = true},
            out);
    }
    if (!client_counts_are_remote(connection)) {
        client_counts_add(
            connection->home,
            &(struct counted_reply){.command = queued->command, .reply = out, .at = mark.at});
    }
    node->script_texts->note_run(node, queued);
    if (strcmp(name, "script|load") == 0) {
        node->script_texts->keep(node, queued->args[2]);
    }
}

/* Passes the array of an EXEC that has run to the client. If the entry node must also run some
 * commands, the other commands' replies wait in the transaction instead. */
static void take_array(struct connection *connection, const struct reply *reply) {
    struct transaction *transaction = connection->transaction;
    const bool needs_front = connection->forwarder->exec_needs_front;
    struct reply *out = needs_front ? forwarded_exec_begin_answers(connection) : &connection->reply;
    struct reply_mark next = {.at = 0};
    const int64_t count = reply_take_number(reply, &next);
    if (!needs_front) {
        reply_array(out, (size_t)count);
    }
    for (uint32_t i = 0; i < transaction->commands_count; i++) {
        struct queued_command *queued = &transaction->commands[i];
        const enum queued_place place = destination_of_queued(queued->command);
        const struct reply_mark begin = next;
        next = place == QUEUED_AT_FRONT ? begin : reply_skip(reply, begin);
        if (place == QUEUED_AT_OWNER) {
            const struct reply_mark mark = reply_mark_here(out);
            reply_append_part(out, reply, begin, next);
            complete_queued(connection, queued, out, mark);
        }
        if (needs_front) {
            forwarded_exec_requeue(connection, queued, place == QUEUED_AT_OWNER);
        }
    }
}

/* Takes the reply of EXEC. Answers as forwarded_exec_take_reply(). */
static bool take_exec(struct inlet *inlet, const struct reply *reply) {
    struct connection *connection = inlet->connection;
    const struct span text = buffer_span(&reply->buffer);
    const struct span cause = buffer_span(&connection->forwarder->attempt.cause);
    inlet->has_watches = false;
    if (text.bytes[0] == '*' && text.bytes[1] != '-') {
        take_array(connection, reply);
    } else if (cause.length > 0 && span_starts_with(text, span_of_string(ABORTED))) {
        /* The client has heard QUEUED for a command that the owner has refused. */
        reply_error_format(&connection->reply, "EXECABORT Transaction discarded because of: %.*s",
                           (int)cause.length, cause.bytes);
    } else {
        reply_append(&connection->reply, reply);
    }
    if (connection_has_exec_answers(connection)) {
        return false;
    }
    transaction_drop(connection->home, connection);
    return true;
}

bool forwarded_exec_take_reply(struct inlet *inlet, const struct request *request,
                               const struct reply *reply) {
    struct connection *connection = inlet->connection;
    const struct node *node = connection->home->node;
    const struct queued_command command = request_command(connection, request);
    const struct span text = buffer_span(&reply->buffer);
    if ((request->command->command->rules & RULE_RUNS_QUEUE) != 0) {
        return take_exec(inlet, reply);
    }
    if (destination_is_watch(request->command) && text.bytes[0] != '-') {
        forwarded_exec_note_watch(connection, inlet->number, command.args[1]);
    } else if (text.bytes[0] != '-') {
        node->script_texts->note_run(node, &command);
    }
    reply_append(&connection->reply, reply);
    return true;
}
