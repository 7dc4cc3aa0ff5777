/* SAVE, BGSAVE, BGREWRITEAOF, LASTSAVE. All of them ask the saving thread; SAVE waits for it, while
 * other clients go on. */
#include "base/logger.h"
#include "node/config/parts.h"
#include "node/snapshot/saving.h"
#include "node/worker/request/blocked.h"
#include "node/worker/running/blocking.h"

#define IN_PROGRESS "ERR Background save already in progress"

static struct saving *saving_of(const struct session *session) {
    return atomic_load(&session_server(session)->saving);
}

/* ---- SAVE and FLUSHALL ---- */

static bool is_saved(const struct connection *connection, const struct blocked *blocked) {
    bool has_failed;
    return saving_is_done(atomic_load(&connection->home->node->server->saving), blocked->number,
                          &has_failed);
}

static void answer_save(struct connection *connection, const struct blocked *blocked) {
    bool has_failed;
    saving_is_done(atomic_load(&connection->home->node->server->saving), blocked->number,
                   &has_failed);
    if ((blocked->command.command->command->rules & RULE_FLUSHES_ALL) != 0) {
        connection->flags |= CONNECTION_FOLLOWS | CONNECTION_HAS_WRITTEN;
        has_failed = false; /* The flush itself is done. */
    }
    if (has_failed) {
        reply_error(&connection->reply, "ERR");
    } else {
        reply_ok(&connection->reply);
    }
}

static const struct blocking_kind save_kind = {
    .is_there = is_saved,
    .answer = answer_save,
    .release = blocking_free,
};

static void save_command(struct session *session) {
    struct saving *saving = saving_of(session);
    if (saving_is_saving(saving)) {
        reply_error(session->reply, IN_PROGRESS);
    } else {
        session->blocked = blocking_new(&save_kind, saving_request(saving, SAVING_SNAPSHOT));
    }
}

/* redis-server saves inside FLUSHALL, too: a snapshot from before must not bring the keys back. A
 * log has the flush. Inside EXEC and scripts, for which all workers stand still, it is only asked
 * for. */
struct blocked *saving_save_after_flush(struct connection *connection) {
    const struct node *node = connection->home->node;
    if (node_state(node)->log_gates || node->server->options->server.save.count == 0) {
        return NULL;
    }
    uint64_t number = saving_request(atomic_load(&node->server->saving), SAVING_SNAPSHOT);
    bool is_in_group = (connection->flags & CONNECTION_IN_GROUP) != 0;
    return is_in_group ? NULL : blocking_new(&save_kind, number);
}

/* ---- BGSAVE and the others ---- */

/* BGSAVE [SCHEDULE]. What is scheduled inside a transaction begins behind it. */
static void bgsave_command(struct session *session) {
    bool is_scheduled = session->args_count == 2 && span_is(session->args[1], "schedule");
    if (session->args_count > 1 && !is_scheduled) {
        session_reply_syntax_error(session);
        return;
    }
    struct saving *saving = saving_of(session);
    bool in_exec = (session->connection->flags & CONNECTION_IN_GROUP) != 0;
    bool waits = saving_is_running(saving);
    if (saving_is_saving(saving)) {
        reply_error(session->reply, IN_PROGRESS);
        return;
    }
    if (waits && !is_scheduled && !in_exec) {
        reply_error(session->reply,
                    "ERR Another child process is active (AOF?): can't BGSAVE right now. Use "
                    "BGSAVE SCHEDULE in order to schedule a BGSAVE whenever possible.");
        return;
    }
    saving_request(saving, SAVING_SNAPSHOT);
    reply_status(session->reply,
                 waits || in_exec ? "Background saving scheduled" : "Background saving started");
}

/* A snapshot is what lets the log's old segments go. With persistence off, nothing is written:
 * startup would load the snapshot, whereas Redis ignores the AOF that it writes in this case. */
static void bgrewriteaof_command(struct session *session) {
    struct saving *saving = saving_of(session);
    enum saving_job job = saving_running_job(saving);
    if (job == SAVING_REWRITE || job == SAVING_LOG_ON) {
        reply_error(session->reply,
                    "ERR Background append only file rewriting already in progress");
        return;
    }
    bool waits =
        saving_is_running(saving) || (session->connection->flags & CONNECTION_IN_GROUP) != 0;
    const struct server_options *options = &session_server(session)->options->server;
    if (options->appendonly || options_have_save_rules(options)) {
        saving_request(saving, SAVING_REWRITE);
    } else {
        log_notice("BGREWRITEAOF writes no file, because appendonly and the save rules are off.");
    }
    reply_status(session->reply, waits ? "Background append only file rewriting scheduled"
                                       : "Background append only file rewriting started");
}

static void lastsave_command(struct session *session) {
    reply_integer(session->reply, saving_last_saved_s(saving_of(session)));
}

static const char *const nondeterministic_tips[] = {"nondeterministic_output", NULL};

const struct command saving_commands[] = {
    {
        .name = "bgrewriteaof",
        .arity = 1,
        .flags = COMMAND_ADMIN | COMMAND_NO_SCRIPT | COMMAND_NO_ASYNC_LOADING,
        .session = bgrewriteaof_command,
        .group = "server",
        .since = "1.0.0",
        .complexity = "O(1)",
        .summary = "Takes a snapshot in the background so that the append-only log can be trimmed.",
        .syntax = "",
    },
    {
        .name = "bgsave",
        .arity = -1,
        .flags = COMMAND_ADMIN | COMMAND_NO_SCRIPT | COMMAND_NO_ASYNC_LOADING,
        .session = bgsave_command,
        .group = "server",
        .since = "1.0.0",
        .complexity = "O(1)",
        .summary = "Writes a snapshot and an RDB file in the background.",
        .syntax = "[SCHEDULE]@3.2.2",
    },
    {
        .name = "lastsave",
        .arity = 1,
        .flags = COMMAND_LOADING | COMMAND_STALE | COMMAND_FAST,
        .categories = CATEGORY_ADMIN | CATEGORY_DANGEROUS,
        .session = lastsave_command,
        .group = "server",
        .since = "1.0.0",
        .complexity = "O(1)",
        .summary = "Returns the Unix time at which SAVE, BGSAVE or a save rule last completed.",
        .syntax = "",
        .tips = nondeterministic_tips,
    },
    {
        .name = "save",
        .arity = 1,
        .flags = COMMAND_ADMIN | COMMAND_NO_SCRIPT | COMMAND_NO_ASYNC_LOADING | COMMAND_NO_MULTI |
                 COMMAND_WAITS,
        .session = save_command,
        .group = "server",
        .since = "1.0.0",
        .complexity = "O(N) where N is the number of keys",
        .summary = "Writes a snapshot and an RDB file, and replies when both are on disk.",
        .syntax = "",
    },
    {0},
};
