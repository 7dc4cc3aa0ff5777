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

void forwarded_exec_add(struct inlet *inlet, const struct queued_command *exec) {
    struct connection *connection = inlet->connection;
    const struct transaction *transaction = connection->transaction;
    buffer_free(&connection->forwarder->attempt.cause);
    inlet_add_word(inlet, TUNNEL_MULTI, 0);
    for (uint32_t i = 0; i < transaction->commands_count; i++) {
        if (destination_of_queued(transaction->commands[i].command) != QUEUED_AT_FRONT) {
            inlet_add_prelude(inlet, &transaction->commands[i]);
        }
    }
    const unsigned flags = transaction_flags(connection->home, connection);
    inlet_add_request(inlet, exec,
                      (flags & (COMMAND_WRITE | COMMAND_MAY_REPLICATE | COMMAND_ADMIN)) != 0);
}

/* Adds the text of the command's script, if the command is EVALSHA and the front has the text. */
static void add_script(struct inlet *inlet, const struct queued_command *command) {
    const struct node *node = inlet->connection->home->node;
    struct buffer text = BUFFER_EMPTY;
    if (node->script_texts->find(node, command, &text)) {
        reply_bulk(inlet_add_word(inlet, TUNNEL_SCRIPT, 1), buffer_span(&text));
    }
    buffer_free(&text);
}

void forwarded_exec_add_scripts(struct inlet *inlet, const struct queued_command *command) {
    add_script(inlet, command);
    for (struct request_walk walk = databases_walk_queue(inlet->connection);
         request_walk_next(&walk);) {
        add_script(inlet, walk.command);
    }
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
    return transaction->answers;
}

void forwarded_exec_mark_answered(const struct connection *connection,
                                  struct queued_command *queued) {
    struct forwarding *forwarding = connection->home->forwarding;
    if (forwarding->echo == NULL) {
        forwarding->echo =
            command_table_named(connection->home->node->commands, span_of_string("echo"));
    }
    queued_command_free(queued);
    *queued = (struct queued_command){.command = forwarding->echo};
}

/* Keeps the owner's replies for the run of EXEC at the front, but for those of the commands that
 * the front runs again. */
static void keep_answers(struct connection *connection, const struct reply *reply) {
    struct transaction *transaction = connection->transaction;
    struct reply *answers = forwarded_exec_begin_answers(connection);
    const char *header_end = memchr(reply->buffer.bytes, '\n', reply->buffer.length);
    struct reply_mark next = {.at = (size_t)(header_end - reply->buffer.bytes) + 1};
    for (uint32_t i = 0; i < transaction->commands_count; i++) {
        const enum queued_place place = destination_of_queued(transaction->commands[i].command);
        const struct reply_mark begin = next;
        next = place == QUEUED_AT_FRONT ? begin : reply_skip(reply, begin);
        if (place == QUEUED_AT_OWNER) {
            reply_append_part(answers, reply, begin, next);
            forwarded_exec_mark_answered(connection, &transaction->commands[i]);
        }
    }
    transaction_refold(transaction);
}

/* Notes the scripts that the owner has run or loaded, and counts the commands that only the owner
 * has run. `reply` is the array from EXEC. Returns whether the entry node must also run some
 * commands. */
static bool note_queue(const struct connection *connection, const struct reply *reply) {
    const struct node *node = connection->home->node;
    const struct transaction *transaction = connection->transaction;
    const char *header_end = memchr(reply->buffer.bytes, '\n', reply->buffer.length);
    struct reply_mark next = {.at = (size_t)(header_end - reply->buffer.bytes) + 1};
    const bool counts = !client_counts_are_remote(connection);
    bool needs_front = false;
    for (uint32_t i = 0; i < transaction->commands_count; i++) {
        const struct queued_command *queued = &transaction->commands[i];
        const enum queued_place place = destination_of_queued(queued->command);
        if (counts && place == QUEUED_AT_OWNER) {
            client_counts_add(
                connection->home,
                &(struct counted_reply){.command = queued->command, .reply = reply, .at = next.at});
        }
        next = !counts || place == QUEUED_AT_FRONT ? next : reply_skip(reply, next);
        needs_front |= place != QUEUED_AT_OWNER;
        node->script_texts->note_run(node, queued);
        if (strcmp(queued->command->full_name, "script|load") == 0) {
            node->script_texts->keep(node, queued->args[2]);
        }
    }
    return needs_front;
}

/* Whether the reply of EXEC is the array of a transaction that has run. */
static bool has_exec_run(const struct reply *reply) {
    return reply->buffer.bytes[0] == '*' && reply->buffer.bytes[1] != '-';
}

/* Takes the reply of EXEC. Answers as forwarded_exec_take_reply(). */
static bool take_exec(struct inlet *inlet, const struct reply *reply) {
    struct connection *connection = inlet->connection;
    const struct span text = buffer_span(&reply->buffer);
    const struct span cause = buffer_span(&connection->forwarder->attempt.cause);
    inlet->has_watches = false;
    if (has_exec_run(reply) && note_queue(connection, reply)) {
        keep_answers(connection, reply);
        return false;
    }
    /* The client has heard QUEUED for a command that the owner has refused. */
    if (cause.length > 0 && span_starts_with(text, span_of_string(ABORTED))) {
        reply_error_format(&connection->reply, "EXECABORT Transaction discarded because of: %.*s",
                           (int)cause.length, cause.bytes);
    } else {
        reply_append(&connection->reply, reply);
    }
    transaction_drop(connection->home, connection);
    return true;
}

/* As take_exec(), but first corrects the commands that report the saves of all primaries. `reply`
 * is the array from EXEC. */
static bool take_exec_with_saves(struct inlet *inlet, const struct reply *reply) {
    const struct transaction *transaction = inlet->connection->transaction;
    const char *header_end = memchr(reply->buffer.bytes, '\n', reply->buffer.length);
    struct reply_mark next = {.at = (size_t)(header_end - reply->buffer.bytes) + 1};
    struct reply corrected;
    reply_init(&corrected, inlet->connection->reply.protocol);
    reply_append_part(&corrected, reply, (struct reply_mark){.at = 0}, next);
    for (uint32_t i = 0; i < transaction->commands_count; i++) {
        const struct command_entry *entry = transaction->commands[i].command;
        if (destination_of_queued(entry) == QUEUED_AT_FRONT) {
            continue;
        }
        const struct info_saves_command command = {
            .name = entry->full_name, .mark = reply_mark_here(&corrected), .ran_on_primary = true};
        const struct reply_mark begin = next;
        next = reply_skip(reply, begin);
        reply_append_part(&corrected, reply, begin, next);
        info_saves_correct(transaction->saves, &command, &corrected);
    }
    const bool is_complete = take_exec(inlet, &corrected);
    reply_free(&corrected);
    return is_complete;
}

bool forwarded_exec_take_reply(struct inlet *inlet, const struct request *request,
                               const struct reply *reply) {
    struct connection *connection = inlet->connection;
    const struct node *node = connection->home->node;
    const struct queued_command command = request_command(connection, request);
    const struct span text = buffer_span(&reply->buffer);
    if ((request->command->command->rules & RULE_RUNS_QUEUE) != 0) {
        return UNLIKELY(connection->transaction->saves != NULL) && has_exec_run(reply)
                   ? take_exec_with_saves(inlet, reply)
                   : take_exec(inlet, reply);
    }
    if (destination_is_watch(request->command) && text.bytes[0] != '-') {
        forwarded_exec_note_watch(connection, inlet->number, command.args[1]);
    } else if (text.bytes[0] != '-') {
        node->script_texts->note_run(node, &command);
    }
    reply_append(&connection->reply, reply);
    return true;
}
