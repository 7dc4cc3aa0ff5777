/* TIME, LOLWUT, SHUTDOWN, MODULE. */
#include "base/io/clock.h"
#include "base/units.h"
#include "core/commands/redis_version.h"
#include "node/scripts/long_runs.h"
#include "node/server/commands/server_commands.h"
#include "node/server/shutdown.h"
#include "node/worker/request/blocked.h"
#include "node/worker/running/blocking.h"
#include "node/worker/session/modules.h"

/* As in Redis since 7.2, time stands still within EXEC and within a script: all that runs there
 * gets the answer of the first TIME. */
static int64_t time_of(const struct session *session) {
    struct worker *worker = session->worker;
    if ((session->connection->flags & CONNECTION_IN_GROUP) == 0) {
        return clock_wall_us();
    }
    if (worker->time_us == 0) {
        worker->time_us = clock_wall_us();
    }
    return worker->time_us;
}

static void time_command(struct session *session) {
    int64_t now_us = time_of(session);
    reply_array(session->reply, 2);
    reply_bulk_integer(session->reply, now_us / US_PER_SECOND);
    reply_bulk_integer(session->reply, now_us % US_PER_SECOND);
}

/* ---- LOLWUT ---- */

#define ART_COLUMNS 40
#define ART_ROWS 12

/* A wicker of diagonals, each leaning one way or the other by chance, the more so the lower it
 * stands. */
static void append_art(struct buffer *text, struct random *random, int64_t columns, int64_t rows) {
    for (int64_t row = 0; row < rows; row++) {
        for (int64_t column = 0; column < columns; column++) {
            bool leans = (row + column) % 2 == 0;
            bool is_turned = (int64_t)random_below(random, (uint64_t)rows * 2) < row;
            buffer_append_string(text, leans != is_turned ? "\xe2\x95\xb1" : "\xe2\x95\xb2");
        }
        buffer_append_byte(text, '\n');
    }
}

static int64_t within(int64_t number, int64_t min, int64_t max) {
    return number < min ? min : number > max ? max : number;
}

/* LOLWUT [VERSION version] [columns] [rows]; a version changes nothing here. */
static void lolwut_command(struct session *session) {
    int64_t size[2] = {ART_COLUMNS, ART_ROWS};
    uint32_t at = 1;
    if (session->args_count > 1 && span_is(session->args[1], "version")) {
        int64_t version = 0;
        if (session->args_count > 2 && !session_integer(session, 2, &version, NULL)) {
            return;
        }
        at = 3;
    }
    for (uint32_t i = 0; i < 2 && at + i < session->args_count; i++) {
        if (!session_integer(session, at + i, &size[i], NULL)) {
            return;
        }
    }
    struct buffer text = BUFFER_EMPTY;
    append_art(&text, &session->worker->random, within(size[0], 1, 200), within(size[1], 1, 100));
    buffer_append_string(&text, "\nWickerwork, undone by chance. Tarn " SERVER_VERSION
                                ", Redis ver. " REDIS_VERSION "\n");
    reply_verbatim(session->reply, "txt", buffer_span(&text));
    buffer_free(&text);
}

/* ---- SHUTDOWN ---- */

#define SHUTDOWN_FLAG_ABORT (1 << 4)

static bool shutdown_flags(const struct session *session, int *flags) {
    static const struct {
        const char *word;
        int flag;
    } words[] = {
        {"nosave", SHUTDOWN_FLAG_NOSAVE},     {"save", SHUTDOWN_FLAG_SAVE},
        {"now", SHUTDOWN_FLAG_NOW},           {"force", SHUTDOWN_FLAG_FORCE},
        {"abort", SHUTDOWN_FLAG_ABORT},       {"safe", SHUTDOWN_FLAG_SAFE},
        {"failover", SHUTDOWN_FLAG_FAILOVER},
    };
    for (uint32_t i = 1; i < session->args_count; i++) {
        size_t j = 0;
        while (j < sizeof(words) / sizeof(words[0]) && !span_is(session->args[i], words[j].word)) {
            j++;
        }
        if (j == sizeof(words) / sizeof(words[0])) {
            return false;
        }
        *flags |= words[j].flag;
    }
    bool aborts = (*flags & SHUTDOWN_FLAG_ABORT) != 0;
    bool saves_and_not = (*flags & SHUTDOWN_FLAG_SAVE) != 0 && (*flags & SHUTDOWN_FLAG_NOSAVE) != 0;
    return !saves_and_not && !(aborts && *flags != SHUTDOWN_FLAG_ABORT);
}

static bool is_refused(const struct connection *connection, const struct blocked *blocked) {
    return shutdown_is_refused(connection->home->node->server, blocked->number);
}

static void answer_refusal(struct connection *connection, const struct blocked *blocked) {
    (void)blocked;
    reply_error(&connection->reply, "ERR Errors trying to SHUTDOWN. Check logs.");
}

/* Nothing is replied but a refusal: the connection ends with the server. */
static const struct blocking_kind shutdown_kind = {
    .is_there = is_refused,
    .answer = answer_refusal,
    .release = blocking_free,
};

static void shutdown_command(struct session *session) {
    struct server *server = session_server(session);
    int flags = 0;
    if (!shutdown_flags(session, &flags)) {
        session_reply_syntax_error(session);
        return;
    }
    if ((flags & SHUTDOWN_FLAG_ABORT) != 0) {
        if (shutdown_abort(server)) {
            reply_ok(session->reply);
        } else {
            reply_error(session->reply, "ERR No shutdown in progress.");
        }
        return;
    }
    const char *busy_error = node_state(session_node(session))->busy_error;
    if (busy_error != NULL) {
        if ((flags & SHUTDOWN_FLAG_NOSAVE) != 0) {
            shutdown_at_once(server);
        }
        reply_error(session->reply, busy_error);
        return;
    }
    if (long_runs_any(session_node(session))) {
        session->waits = true; /* Until that script ends, or is busy. */
        return;
    }
    session->blocked = blocking_new(&shutdown_kind, shutdown_request(server, flags));
}

/* ---- MODULE ---- */

/* MODULE LIST: names the modules of Redis whose types are built in. */
static void module_list_command(struct session *session) {
    modules_reply(session->reply);
}

static const char *const nondeterministic_tips[] = {"nondeterministic_output", NULL};

static const struct command module_subcommands[] = {
    {
        COMMAND_HELP,
        .session = session_help,
        .group = "server",
        .since = "5.0.0",
    },
    {
        .name = "list",
        .arity = 2,
        .flags = COMMAND_ADMIN | COMMAND_NO_SCRIPT,
        .session = module_list_command,
        .group = "server",
        .since = "4.0.0",
        .complexity = "O(1)",
        .summary = "Lists the Redis modules whose data types are built in.",
        .syntax = "",
        .tips = COMMAND_TIPS("nondeterministic_output_order"),
    },
    {0},
};

const struct command admin_commands[] = {
    {
        .name = "lolwut",
        .arity = -1,
        .flags = COMMAND_READONLY | COMMAND_FAST,
        .session = lolwut_command,
        .group = "server",
        .since = "5.0.0",
        .summary = "Draws a picture and shows the version.",
        .syntax = "[VERSION version]",
    },
    {
        .name = "module",
        .arity = -2,
        .subcommands = module_subcommands,
        .group = "server",
        .since = "4.0.0",
        .complexity = "Depends on subcommand.",
        .summary = "Inspects modules.",
        .syntax = "",
    },
    {
        .name = "shutdown",
        .arity = -1,
        .flags = COMMAND_ADMIN | COMMAND_NO_SCRIPT | COMMAND_LOADING | COMMAND_STALE |
                 COMMAND_NO_MULTI | COMMAND_ALLOW_BUSY | COMMAND_WAITS,
        .session = shutdown_command,
        .group = "server",
        .since = "1.0.0",
        .complexity = "O(N) where N is the number of keys",
        .summary = "Shuts down the server.",
        .syntax = "[save-selector=NOSAVE|SAVE] [NOW]@7.0.0 [FORCE]@7.0.0 [ABORT]@7.0.0",
    },
    {
        .name = "time",
        .arity = 1,
        .flags = COMMAND_LOADING | COMMAND_STALE | COMMAND_FAST,
        .session = time_command,
        .is_for_inspection = true,
        .group = "server",
        .since = "2.6.0",
        .complexity = "O(1)",
        .summary = "Returns the server's Unix time in seconds and microseconds.",
        .syntax = "",
        .tips = nondeterministic_tips,
    },
    {0},
};
