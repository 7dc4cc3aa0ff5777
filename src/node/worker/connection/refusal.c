#include "node/worker/connection/refusal.h"

#include "base/logger.h"
#include "node/worker/connection/connection_control.h"
#include "node/worker/request/client_counts.h"
#include "node/worker/request/client_transaction.h"
#include "node/worker/request/key_holds.h"
#include "node/worker/request/session.h"

#include <string.h>

/* A refused EXEC ends the transaction: the error says so, and why. */
static void reword_exec(struct worker *worker, struct connection *connection, size_t reply_at) {
    struct buffer *buffer = &connection->reply.buffer;
    struct span text = span_of(buffer->bytes + reply_at + 1, buffer->length - reply_at - 3);
    const size_t general = sizeof("ERR ") - 1;
    if (text.length > general && memcmp(text.bytes, "ERR ", general) == 0) {
        text = span_of(text.bytes + general, text.length - general);
    }
    struct buffer reason = BUFFER_EMPTY;
    buffer_append_span(&reason, text);
    buffer->length = reply_at;
    reply_error_format(&connection->reply, "EXECABORT Transaction discarded because of: %.*s",
                       (int)reason.length, reason.bytes);
    buffer_free(&reason);
    if (connection->transaction != NULL) {
        transaction_drop(worker, connection);
    }
}

void refusal_count(struct worker *worker, struct connection *connection,
                   const struct command_entry *command, size_t reply_at) {
    if (connection_in_multi(connection)) {
        connection->transaction->is_aborted = true;
    }
    if (command != NULL) {
        worker->executor.statistics[command->number].rejected++;
    }
    struct request_list *list = connection->requests;
    if (client_counts_are_remote(connection)) {
        client_counts_exclude(worker, &(struct counted_reply){.command = command,
                                                              .reply = &connection->reply,
                                                              .at = reply_at,
                                                              .is_rejected = true});
    } else if (list != NULL && list->next < list->count) {
        list->items[list->next].is_rejected = true;
    }
    const struct buffer *buffer = &connection->reply.buffer;
    executor_count_error(&worker->executor,
                         span_of(buffer->bytes + reply_at + 1, buffer->length - reply_at - 3));
}

void refusal_end(struct worker *worker, struct connection *connection,
                 const struct command_entry *command, size_t reply_at) {
    if (command != NULL && (command->command->rules & RULE_RUNS_QUEUE) != 0) {
        reword_exec(worker, connection, reply_at);
    }
    refusal_count(worker, connection, command, reply_at);
}

void refusal_reply(struct worker *worker, struct connection *connection,
                   const struct command_entry *command, const char *error) {
    size_t reply_at = connection->reply.buffer.length;
    reply_error(&connection->reply, error);
    refusal_end(worker, connection, command, reply_at);
}

/* A web browser was made to talk to us: what follows may be commands that somebody wrote into a
 * page. */
static bool is_web_request(struct span word) {
    return span_is(word, "post") || span_is(word, "host:");
}

static void reply_unknown_command(struct reply *reply, const struct span *args,
                                  uint32_t args_count) {
    struct buffer quoted = BUFFER_EMPTY;
    for (uint32_t i = 1; i < args_count && quoted.length < QUOTED_BYTES_MAX; i++) {
        struct span word = quoted_part(args[i], QUOTED_BYTES_MAX - quoted.length);
        buffer_format(&quoted, "'%.*s' ", (int)word.length, word.bytes);
    }
    struct span name = quoted_part(args[0], QUOTED_BYTES_MAX);
    reply_error_format(reply, "ERR unknown command '%.*s', with args beginning with: %.*s",
                       (int)name.length, name.bytes, (int)quoted.length,
                       quoted.bytes == NULL ? "" : quoted.bytes);
    buffer_free(&quoted);
}

void refusal_reply_unknown(struct worker *worker, struct connection *connection,
                           const struct request *request) {
    const struct span *args = request_args(connection, request);
    if (is_web_request(args[0])) {
        log_warning("Possible SECURITY ATTACK detected: received POST or Host: from %s, which "
                    "indicates an HTTP request to the Redis port. Connection aborted.",
                    connection->peer);
        connection->flags |= CONNECTION_CLOSE_AFTER_REPLY;
        if (connection->home == worker) {
            connection_close(connection); /* With the answers that it did not get yet. */
        }
        return;
    }
    size_t reply_at = connection->reply.buffer.length;
    if (request->container != NULL) {
        struct span word = quoted_part(args[1], QUOTED_BYTES_MAX);
        char container[COMMAND_TITLE_BYTES];
        reply_error_format(&connection->reply, "ERR unknown subcommand '%.*s'. Try %s HELP.",
                           (int)word.length, word.bytes,
                           command_title(request->container, container));
    } else {
        reply_unknown_command(&connection->reply, args, request->args_count);
    }
    refusal_end(worker, connection, NULL, reply_at);
}

/* Causes of refusals that change only under a stop, or on the worker's own thread. */
static bool has_steady_cause(const struct worker *worker) {
    const struct node *node = worker->node;
    return node_is_led(node) || node_state(node)->busy_error != NULL ||
           node->options->min_replicas_to_write > 0 || worker->lacks_lease;
}

/* Causes that another thread may bring about at any moment. */
static bool has_sudden_cause(const struct node *node) {
    return node_flags_refuse(node) || node_log_is_at_max(node) ||
           (node_state(node)->log != NULL && oplog_error(node_state(node)->log) != 0) ||
           quorum_lacks_space(&node->quorum, QUORUM_MEMBERS_MAX) || key_holds_any(node);
}

void refusal_refresh(struct worker *worker) {
    worker->private_may_refuse = has_steady_cause(worker) || has_sudden_cause(worker->node);
}

bool refusal_is_fresh(const struct worker *worker) {
    return worker->private_may_refuse || !has_steady_cause(worker);
}
