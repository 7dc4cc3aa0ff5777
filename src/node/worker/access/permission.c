#include "node/worker/access/permission.h"

#include "node/worker/connection/denial_log.h"
#include "node/worker/request/databases.h"
#include "node/worker/state/worker.h"

#define CHANGED_SINCE_QUEUED                                                                       \
    "NOPERM ACLs rules changed between the moment the transaction was accumulated and the EXEC "   \
    "call. This command is no longer allowed for the following reason: no permission to "

static struct command_attempt attempt_of(const struct node *node,
                                         const struct queued_command *command, uint32_t database) {
    return (struct command_attempt){
        .command = command->command,
        .args = command->args,
        .args_count = command->args_count,
        .database = database,
        .database_count = node->keyspace->database_count,
    };
}

struct command_attempt permission_attempt(const struct connection *connection,
                                          const struct queued_command *command) {
    return attempt_of(connection->home->node, command, connection->database);
}

/* Writes the error, and adds the refusal to ACL LOG. */
static void refuse(struct worker *worker, struct connection *connection,
                   const struct command_attempt *attempt, struct denial denial,
                   enum permission_place place) {
    static const char *const changes[DENIAL_REASONS] = {
        [DENIED_DATABASE] = "access the database",
        [DENIED_COMMAND] = "execute the command or subcommand",
        [DENIED_KEY] = "touch the specified keys",
        [DENIED_CHANNEL] = "access one of the channels used as arguments",
    };
    denial_log_add(worker, connection,
                   &(struct denial_note){.reason = denial.reason,
                                         .object = denial_object(denial, attempt),
                                         .user = span_of_string(connection->user->name)});
    if (place == PERMISSION_EXEC) {
        reply_error_format(&connection->reply, CHANGED_SINCE_QUEUED "%s", changes[denial.reason]);
        return;
    }
    struct buffer text = BUFFER_EMPTY;
    denial_describe(denial, connection->user, attempt, false, &text);
    reply_error_format(&connection->reply, "%s %.*s",
                       place == PERMISSION_SCRIPT ? "ERR ACL failure in script:" : "NOPERM",
                       (int)text.length, text.bytes);
    buffer_free(&text);
}

static inline bool check(struct worker *worker, struct connection *connection,
                         const struct command_attempt *attempt, enum permission_place place) {
    struct denial denial = permit_command(connection->user, attempt);
    if (UNLIKELY(denial.reason != DENIED_NOTHING)) {
        refuse(worker, connection, attempt, denial, place);
    }
    return denial.reason == DENIED_NOTHING;
}

bool permission_check(struct worker *worker, struct connection *connection,
                      const struct queued_command *command, enum permission_place place) {
    struct command_attempt attempt = permission_attempt(connection, command);
    return check(worker, connection, &attempt, place);
}

/* EXEC changes the cluster's map before it runs its queue, which is too early for its own checks.
 * So it is refused as a whole if such a command is no longer allowed. */
static bool check_map_changes(struct worker *worker, struct connection *connection) {
    if ((connection->transaction->needs.rules & RULE_CHANGES_MAP) == 0) {
        return true;
    }
    for (struct request_walk walk = databases_walk_queue(connection); request_walk_next(&walk);) {
        if ((walk.command->command->command->rules & RULE_CHANGES_MAP) != 0 &&
            !permission_check(worker, connection, walk.command, PERMISSION_REQUEST)) {
            return false;
        }
    }
    return true;
}

/* Inside MULTI, a command is checked against the database of the last queued SELECT. */
static bool check_in_multi(struct worker *worker, struct connection *connection,
                           struct command_attempt *attempt) {
    struct transaction *transaction = connection->transaction;
    const struct command *row = attempt->command->command;
    attempt->database = transaction->has_selected ? transaction->selected : attempt->database;
    if (!check(worker, connection, attempt, PERMISSION_REQUEST)) {
        return false;
    }
    int64_t database = 0;
    if (row->databases.is_selected && number_parse(attempt->args[1], &database) && database >= 0 &&
        database < attempt->database_count) {
        transaction->has_selected = true;
        transaction->selected = (uint32_t)database;
    }
    return (row->rules & RULE_RUNS_QUEUE) == 0 || check_map_changes(worker, connection);
}

bool permission_check_request(struct worker *worker, struct connection *connection,
                              const struct request *request) {
    const struct queued_command command = {
        .command = request->command,
        .args = request_args(connection, request),
        .args_count = request->args_count,
    };
    struct command_attempt attempt = attempt_of(worker->node, &command, connection->database);
    return UNLIKELY(connection_in_multi(connection))
               ? check_in_multi(worker, connection, &attempt)
               : check(worker, connection, &attempt, PERMISSION_REQUEST);
}

struct denial permission_denial(const struct node *node, const struct user *user,
                                const struct queued_command *command, uint32_t database) {
    const struct command_attempt attempt = attempt_of(node, command, database);
    return permit_command(user, &attempt);
}

void permission_refuse(struct connection *connection, const struct queued_command *command,
                       struct denial denial) {
    const struct command_attempt attempt = permission_attempt(connection, command);
    refuse(connection->home, connection, &attempt, denial, PERMISSION_REQUEST);
}

bool permission_allows_request(const struct connection *connection, const struct request *request) {
    if ((connection->flags & CONNECTION_RESTRICTED) == 0 ||
        request_is_queued(connection, request)) {
        return true;
    }
    const struct queued_command command = {
        .command = request->command,
        .args = request_args(connection, request),
        .args_count = request->args_count,
    };
    const struct command_attempt attempt = permission_attempt(connection, &command);
    return permit_command(connection->user, &attempt).reason == DENIED_NOTHING;
}
