#include "node/worker/connection/refusal.h"

#include "base/logger.h"
#include "node/worker/connection/connection_control.h"
#include "node/worker/connection/error_samples.h"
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
    reply_error_format(&connection->reply, TRANSACTION_REFUSED "%.*s", (int)reason.length,
                       reason.bytes);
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
    const struct span text = span_of(buffer->bytes + reply_at + 1, buffer->length - reply_at - 3);
    executor_count_error(&worker->executor, text);
    connection->survey.refusals += (connection->flags & CONNECTION_IN_GROUP) == 0;
    if (command != NULL) {
        error_samples_note(worker, connection, command, text);
    }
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

void refusal_format(struct worker *worker, struct connection *connection,
                    const struct command_entry *command, const char *format, ...) {
    struct buffer error = BUFFER_EMPTY;
    va_list arguments;
    va_start(arguments, format);
    buffer_format_arguments(&error, format, arguments);
    va_end(arguments);
    buffer_append_byte(&error, '\0');
    refusal_reply(worker, connection, command, error.bytes);
    buffer_free(&error);
}

void refusal_redirect(struct worker *worker, struct connection *connection,
                      const struct command_entry *command, const char *error) {
    if ((command->command->rules & RULE_RUNS_QUEUE) != 0) {
        transaction_drop(worker, connection);
    }
    size_t reply_at = connection->reply.buffer.length;
    reply_error(&connection->reply, error);
    refusal_count(worker, connection, command, reply_at);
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
                    connection->origin.peer);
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
    error_samples_note_unknown(worker, connection, request);
    refusal_end(worker, connection, NULL, reply_at);
}

/* The states in which the node refuses or holds some commands. */
enum cause {
    /* These change only under a stop, or on the worker's own thread. */
    IS_LED = 1 << 0,
    IS_BUSY = 1 << 1,
    WANTS_REPLICAS = 1 << 2,
    LACKS_LEASE = 1 << 3,
    /* Another thread may bring these about at any moment. */
    HAS_FLAG = 1 << 4,
    LOG_IS_AT_MAX = 1 << 5,
    LOG_HAS_ERROR = 1 << 6,
    REPLICA_LACKS_SPACE = 1 << 7,
};

/* Returns the first group of causes. */
static unsigned steady_causes(const struct worker *worker) {
    const struct node *node = worker->node;
    return (node_is_led(node) ? IS_LED : 0U) |
           (node_state(node)->busy_error != NULL ? IS_BUSY : 0U) |
           (node->options->min_replicas_to_write > 0 ? WANTS_REPLICAS : 0U) |
           (worker->lease.is_lacking ? LACKS_LEASE : 0U);
}

unsigned refusal_causes(const struct worker *worker) {
    const struct node *node = worker->node;
    const struct oplog *log = node_state(node)->log;
    return steady_causes(worker) | (node_flags_refuse(node) ? HAS_FLAG : 0U) |
           (node_log_is_at_max(node) ? LOG_IS_AT_MAX : 0U) |
           (log != NULL && oplog_error(log) != 0 ? LOG_HAS_ERROR : 0U) |
           (quorum_lacks_space(&node->quorum, QUORUM_MEMBERS_MAX) ? REPLICA_LACKS_SPACE : 0U);
}

void refusal_refresh(struct worker *worker) {
    worker->private_may_refuse = refusal_causes(worker) != 0 || key_holds_any(worker->node);
}

bool refusal_is_fresh(const struct worker *worker) {
    return worker->private_may_refuse || steady_causes(worker) == 0;
}
