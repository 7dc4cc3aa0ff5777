/* UNDO and its subcommands. None of them waits: a job runs on, and the client asks for its
 * state. */
#include "node/undo/undo.h"

#include "base/io/clock.h"
#include "core/access/permit.h"
#include "node/undo/undo_status.h"
#include "node/undo/undo_transfer.h"
#include "node/worker/connection/gate.h"

/* Arguments begin behind the subcommand. */
#define FIRST_ARGUMENT 2

/* A job reads and writes keys that no argument names. False: the reply says that the user may
 * not. */
static bool is_permitted(const struct session *session) {
    const struct connection *connection = session->connection;
    const struct command_attempt attempt = {
        .command = session->command,
        .args = session->args,
        .args_count = session->args_count,
        .database = connection->database,
        .database_count = session_node(session)->keyspace->database_count,
    };
    if ((connection->flags & CONNECTION_RESTRICTED) == 0 ||
        permit_all_keys(connection->user, &attempt)) {
        return true;
    }
    reply_error(session->reply,
                "NOPERM UNDO requires read and write permission for all keys in all databases");
    return false;
}

/* ---- beginning a job ---- */

/* Whether the request has a time that is yet to come. A position or an offset needs no clock. */
static bool is_in_future(const struct undo_request *request) {
    const struct moment_wish *wish = &request->wish;
    const int64_t now_ms = clock_wall_ms();
    const bool is_by_time =
        wish->position == MOMENT_BY_TIME && wish->offsets.length == 0 && !request->is_supplied;
    return (is_by_time && wish->time_ms > now_ms) ||
           (request->until_offsets.length == 0 && request->until_ms > now_ms);
}

/* Why this node cannot carry out the request, or NULL. */
static const char *refusal_of(const struct node *node, const struct undo_request *request) {
    const uint32_t database = request->choice.database;
    if (database != KEY_CHOICE_ANY_DATABASE && database >= node->keyspace->database_count) {
        return UNDO_WRONG_DATABASE;
    }
    if (request->kind == UNDO_APPLY && node_is_led(node)) {
        return "READONLY UNDO must run on the primary";
    }
    if (request->is_supplied && !request->keeps_newer) {
        return NULL;
    }
    if (request->kind != UNDO_HISTORY && is_in_future(request)) {
        return "ERR The requested time is in the future according to this node's clock";
    }
    return node_state(node)->log != NULL && node_state(node)->log_gates
               ? NULL
               : "ERR The append-only log is disabled on this node: UNDO needs appendonly yes";
}

static void begin(struct session *session, enum undo_kind kind) {
    if (!is_permitted(session)) {
        return;
    }
    struct undo_request request;
    const char *refusal = undo_request_parse(&request, kind, session->args + FIRST_ARGUMENT,
                                             session->args_count - FIRST_ARGUMENT);
    refusal = refusal != NULL ? refusal : refusal_of(session_node(session), &request);
    struct undo_job *job = refusal == NULL ? undo_job_new(session, &request) : NULL;
    if (job == NULL) {
        reply_error(session->reply,
                    refusal != NULL ? refusal : "OOM Not enough memory for this many keys");
        return;
    }
    struct buffer error = BUFFER_EMPTY;
    const uint64_t id = undo_begin(session_server(session)->undo, job, &error);
    if (id == 0) {
        reply_error_format(session->reply, "ERR %.*s", (int)error.length, error.bytes);
    } else {
        reply_integer(session->reply, (int64_t)id);
    }
    buffer_free(&error);
}

static void history_command(struct session *session) {
    begin(session, UNDO_HISTORY);
}

static void find_command(struct session *session) {
    begin(session, UNDO_FIND);
}

static void diff_command(struct session *session) {
    begin(session, UNDO_DIFF);
}

static void apply_command(struct session *session) {
    begin(session, UNDO_APPLY);
}

static void export_command(struct session *session) {
    begin(session, UNDO_EXPORT);
}

static void marks_command(struct session *session) {
    begin(session, UNDO_MARKS);
}

/* ---- a job that has begun ---- */

/* Calls the function with the mutex of the job whose id is the first argument. */
static void use_job(struct session *session,
                    void (*use)(struct session *session, struct undo_job *job)) {
    int64_t id;
    if (!is_permitted(session) || !session_integer(session, FIRST_ARGUMENT, &id, NULL)) {
        return;
    }
    struct undo *undo = session_server(session)->undo;
    struct undo_job *job = undo_lock_job(undo, (uint64_t)id);
    if (job == NULL) {
        reply_error(session->reply, "ERR No such undo job");
        return;
    }
    use(session, job);
    undo_unlock_job(undo, job);
}

/* "done" acknowledges the job's writes, so it waits like their reply would: also for replicas that
 * read under a lease. */
static void tell_status(struct session *session, struct undo_job *job) {
    struct connection *connection = session->connection;
    if (job->request.kind == UNDO_APPLY && job->state == UNDO_DONE &&
        (connection->flags & CONNECTION_QUORUM) != 0) {
        gate_follow(session->worker);
        connection->flags |= CONNECTION_SHOWS_DATA;
    }
    undo_status_reply(job, session->reply);
}

static void cancel(struct session *session, struct undo_job *job) {
    undo_job_fail_locked(job, span_of_string("cancelled"));
    reply_ok(session->reply);
}

static void read_piece(struct session *session, struct undo_job *job) {
    undo_transfer_read(job, session->reply);
}

static void write_piece(struct session *session, struct undo_job *job) {
    undo_transfer_write(job, session->args[FIRST_ARGUMENT + 1], session->reply);
}

static void status_command(struct session *session) {
    use_job(session, tell_status);
}

static void cancel_command(struct session *session) {
    use_job(session, cancel);
}

static void read_command(struct session *session) {
    use_job(session, read_piece);
}

static void write_command(struct session *session) {
    session_redact(session, FIRST_ARGUMENT + 1);
    use_job(session, write_piece);
}

/* ---- rows ---- */

#define UNDO_SINCE "7.2.4"
#define UNDO_FLAGS (COMMAND_ADMIN | COMMAND_NO_SCRIPT | COMMAND_NO_MULTI)
#define UNDO_ROW .group = "server", .since = UNDO_SINCE
#define JOB_ROW UNDO_ROW, .flags = UNDO_FLAGS | COMMAND_STALE, .complexity = "O(1)"
#define MOMENT_SYNTAX "AT unix-time-milliseconds [POSITION position]"
#define CHOICE_SYNTAX                                                                              \
    MOMENT_SYNTAX " [SLOTS ranges] [DB index] [MATCH pattern [MATCH pattern ...]] "                \
                  "[KEYS count name [name ...]] [UNTIL end-time-milliseconds]"
#define COMPARISON_SYNTAX CHOICE_SYNTAX " [SUPPLIED] [KEEPNEWER] [DAMAGED] [MARKS marks]"
#define REBUILDING                                                                                 \
    "O(1). The background job is O(N) where N is the number of keys plus the log records since "   \
    "the base snapshot."

static const struct command subcommands[] = {
    {
        UNDO_ROW,
        .name = "apply",
        .arity = -4,
        .flags = UNDO_FLAGS | COMMAND_WRITE,
        .session = apply_command,
        .complexity = REBUILDING,
        .summary = "Starts a job that restores keys to their values at a point in time.",
        .syntax = COMPARISON_SYNTAX,
    },
    {
        JOB_ROW,
        .name = "cancel",
        .arity = 3,
        .session = cancel_command,
        .summary = "Cancels a recovery job. Changes that it already made are kept.",
        .syntax = "id",
    },
    {
        UNDO_ROW,
        .name = "diff",
        .arity = -4,
        .flags = UNDO_FLAGS,
        .session = diff_command,
        .complexity = REBUILDING,
        .summary = "Starts a job that counts the keys whose current values differ from their "
                   "values at a point in time.",
        .syntax = COMPARISON_SYNTAX,
    },
    {
        UNDO_ROW,
        .name = "export",
        .arity = -4,
        .flags = UNDO_FLAGS,
        .session = export_command,
        .complexity = REBUILDING,
        .summary = "Starts a job that exports the data as of a point in time to a snapshot or RDB "
                   "file. Download the file with UNDO READ.",
        .syntax = MOMENT_SYNTAX " [SLOTS ranges] [RDB] [FORMER id]",
    },
    {
        JOB_ROW,
        .name = "find",
        .arity = -4,
        .session = find_command,
        .summary = "Starts a job that finds a point in time in the append-only log, and reports "
                   "which slots this shard owned at that time.",
        .syntax = MOMENT_SYNTAX " [FUNCTIONS] [FORMER id] [ADVANCE] [STEPS]",
    },
    {COMMAND_HELP, UNDO_ROW, .session = session_help},
    {
        UNDO_ROW,
        .name = "history",
        .arity = -2,
        .flags = UNDO_FLAGS | COMMAND_STALE,
        .session = history_command,
        .complexity = "O(1). The background job is O(N) where N is the number of log records read.",
        .summary = "Starts a job that lists the write history: bulk changes such as FLUSHALL, "
                   "per-minute totals and changes to individual keys.",
        .syntax =
            "[SINCE unix-time-milliseconds] [DB index] [MATCH pattern [MATCH pattern ...]] "
            "[KEYS count name [name ...]] [EVENT event] [TO last-time-milliseconds] [FORMER id] "
            "[PARTS transaction-ids]",
    },
    {
        UNDO_ROW,
        .name = "marks",
        .arity = -4,
        .flags = UNDO_FLAGS | COMMAND_STALE,
        .session = marks_command,
        .complexity = "O(1). The background job is O(N) where N is the number of log records since "
                      "the requested point in time.",
        .summary = "Starts a job that lists the keys written since a point in time. Download the "
                   "list with UNDO READ.",
        .syntax = CHOICE_SYNTAX " [FORMER id]",
    },
    {
        JOB_ROW,
        .name = "read",
        .arity = 3,
        .session = read_command,
        .summary = "Returns the next chunk of an export: null if none is ready, or an empty string "
                   "at the end.",
        .syntax = "id",
    },
    {
        JOB_ROW,
        .name = "status",
        .arity = 3,
        .session = status_command,
        .summary = "Returns the state and results of a recovery job.",
        .syntax = "id",
        .tips = COMMAND_TIPS("nondeterministic_output"),
    },
    {
        JOB_ROW,
        .name = "write",
        .arity = 4,
        .session = write_command,
        .summary = "Uploads the next snapshot chunk to a recovery job started with the SUPPLIED "
                   "option. Returns 0 if the chunk must be sent again.",
        .syntax = "id piece",
    },
    {0},
};

const struct command undo_commands[] = {
    {
        UNDO_ROW,
        .name = "undo",
        .arity = -2,
        .subcommands = subcommands,
        .complexity = "Depends on the subcommand.",
        .summary = "Performs point-in-time recovery. Used by tarn-cluster undo.",
        .syntax = "",
    },
    {0},
};
