#include "node/worker/request/client_counts.h"

#include "core/commands/keyspace/carriage.h"
#include "node/worker/request/client_transaction.h"
#include "node/worker/state/worker.h"

/* Returns the text of an error reply without its dash, or a span with NULL bytes. */
static struct span error_of(const struct counted_reply *counted) {
    const struct buffer *buffer = &counted->reply->buffer;
    struct span text = span_of(NULL, 0);
    if (UNLIKELY(counted->at < buffer->length && buffer->bytes[counted->at] == '-')) {
        struct span rest =
            span_of(buffer->bytes + counted->at + 1, buffer->length - counted->at - 1);
        span_take_until(&rest, '\r', &text);
    }
    return text;
}

/* Whether the error means that the command was not admitted. A script can return most of these
 * errors from its own calls, after it has started. */
static bool is_rejection(const struct command_entry *entry, struct span error) {
    static const char *const codes[] = {"OOM ",        "NOPERM ",          "MISCONF ",
                                        "NOREPLICAS ", "CLUSTERDOWN ",     "PINNED ",
                                        "READONLY ",   TRANSACTION_REFUSED};
    bool is_found = false;
    for (size_t i = 0; i < sizeof(codes) / sizeof(codes[0]); i++) {
        is_found |= span_starts_with(error, span_of_string(codes[i]));
    }
    return (is_found && (entry->command->rules & RULE_RUNS_SCRIPT) == 0) ||
           span_starts_with(error, span_of_string("BUSY "));
}

/* Adds `change` to the corrections of all counters that the reply affects. */
static inline void correct(struct executor *executor, const struct counted_reply *counted,
                           bool is_rejected, int64_t change) {
    const struct span error = error_of(counted);
    if (error.bytes != NULL) {
        executor_correct_error(executor, error, change);
    }
    if (counted->command == NULL) {
        return;
    }
    struct command_corrections *corrections =
        &executor->statistics[counted->command->number].corrections;
    if (is_rejected) {
        corrections->rejected += change;
    } else {
        executor->corrections.commands += change;
        corrections->calls += change;
        corrections->failed += error.bytes != NULL ? change : 0;
    }
}

bool client_counts_is_helper(const struct connection *connection,
                             const struct queued_command *command) {
    const struct request_list *list = connection->requests;
    const struct command *row = command->command->command;
    if (carriage_has(row)) {
        return true;
    }
    if (list == NULL || list->next == list->count || !list->items[list->next].is_step ||
        command->args_count == 0) {
        return false;
    }
    return (row->rules & RULE_RUNS_QUEUE) != 0 || row->databases.is_selected ||
           span_equal(command->args[0], span_of_string(HELPER_TYPE)) ||
           span_equal(command->args[0], span_of_string(HELPER_EXISTS));
}

void client_counts_exclude(struct worker *worker, const struct counted_reply *counted) {
    correct(&worker->executor, counted, counted->is_rejected, -1);
}

void client_counts_exclude_link(const struct connection *connection) {
    struct executor *executor = &connection->home->executor;
    if (connection->face != FACE_OWN || connection->commands >= WAITS_TRAIL_COMMANDS) {
        return; /* A node uses the main port, and its handshake is short. */
    }
    executor->corrections.connections -= connection->candidate == NULL;
    executor->corrections.read_bytes -= (int64_t)connection->input.read_bytes;
    executor->corrections.written_bytes -=
        (int64_t)(connection->output.written_bytes + connection_output_bytes(connection));
    /* The command that detaches the connection has not been counted yet. */
    executor->corrections.commands -= (int64_t)connection->commands + 1;
    executor->statistics[connection->last_command->number].corrections.calls--;
    for (uint64_t i = 0; i < connection->commands; i++) {
        executor->statistics[connection->waits.trail.rows[i]].corrections.calls--;
    }
}

void client_counts_add(struct worker *worker, const struct counted_reply *counted) {
    const struct span error = error_of(counted);
    correct(&worker->executor, counted,
            error.bytes != NULL && is_rejection(counted->command, error), 1);
}

void client_counts_add_request(const struct connection *connection, struct reply_mark mark) {
    const struct request *request = connection_next_request(connection);
    if (!request->is_rejected) {
        client_counts_add(connection->home, &(struct counted_reply){.command = request->command,
                                                                    .reply = &connection->reply,
                                                                    .at = mark.at});
    }
}
