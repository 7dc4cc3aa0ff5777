/* SCRIPT and its subcommands. */
#include "base/hex.h"
#include "node/scripts/long_runs.h"
#include "node/scripts/scripts.h"

/* SCRIPT LOAD source */
static void load_command(struct session *session) {
    struct machine *machine = scripts_machine(session->worker);
    struct span source = session->args[2];
    unsigned char sha[SHA1_BYTES];
    sha1_bytes(source, sha);
    if (!script_store_has(&session_node(session)->scripts->store, sha) &&
        !scripts_admit_source(session, source, true)) {
        return;
    }
    if (machine_find(machine, sha) == NULL) {
        struct buffer error = BUFFER_EMPTY;
        machine_begin_memory_checks(machine, session->connection);
        bool is_right = machine_check(machine, source, &error);
        machine_end_memory_checks(machine);
        buffer_append_byte(&error, '\0');
        if (!is_right) {
            reply_error(session->reply, error.bytes);
        }
        buffer_free(&error);
        if (!is_right) {
            return;
        }
    }
    script_release(script_store_add(&session_node(session)->scripts->store, sha, source, true));
    char text[SHA1_TEXT_BYTES];
    hex_write(text, sha, SHA1_BYTES);
    reply_bulk(session->reply, span_of(text, sizeof(text)));
}

static void exists_command(struct session *session) {
    reply_array(session->reply, session->args_count - 2);
    for (uint32_t i = 2; i < session->args_count; i++) {
        unsigned char sha[SHA1_BYTES];
        bool is_there = script_parse_sha(session->args[i], sha) &&
                        script_store_has(&session_node(session)->scripts->store, sha);
        reply_integer(session->reply, is_there);
    }
}

/* SCRIPT SHOW sha1: replies with the source of a cached script. */
static void show_command(struct session *session) {
    unsigned char sha[SHA1_BYTES];
    struct script *script = script_parse_sha(session->args[2], sha)
                                ? script_store_find(&session_node(session)->scripts->store, sha)
                                : NULL;
    if (script == NULL) {
        reply_error(session->reply, "NOSCRIPT No matching script.");
        return;
    }
    reply_bulk(session->reply, span_of(script->source, script->length));
    script_release(script);
}

static void flush_command(struct session *session) {
    if (!scripts_may_flush(session)) {
        reply_error(session->reply, "ERR SCRIPT FLUSH only support SYNC|ASYNC option");
        return;
    }
    ASSERT(node_is_stopped(session_node(session)));
    scripts_flush(session_node(session)->scripts);
    reply_ok(session->reply);
}

/* There is no debugger: scripts run as always. */
static void debug_command(struct session *session) {
    struct span mode = session->args[2];
    if (span_is(mode, "no")) {
        reply_ok(session->reply);
    } else if (span_is(mode, "yes") || span_is(mode, "sync")) {
        reply_error(session->reply, "ERR The Lua script debugger is not supported");
    } else {
        reply_error(session->reply, "ERR Use SCRIPT DEBUG YES/SYNC/NO");
    }
}

static void kill_command(struct session *session) {
    long_runs_kill(session, false);
}

#define SCRIPT_ROW .categories = CATEGORY_SCRIPTING, .group = "scripting"

static const struct command script_subcommands[] = {
    {
        SCRIPT_ROW,
        .name = "debug",
        .arity = 3,
        .flags = COMMAND_NO_SCRIPT,
        .session = debug_command,
        .since = "3.2.0",
        .complexity = "O(1)",
        .summary = "Accepts only NO, because Tarn has no Lua debugger.",
        .syntax = "<mode=YES|SYNC|NO>",
    },
    {
        SCRIPT_ROW,
        .name = "exists",
        .arity = -3,
        .flags = COMMAND_NO_SCRIPT,
        .session = exists_command,
        .since = "2.6.0",
        .complexity = "O(N) where N is the number of scripts",
        .summary = "Checks which of the given scripts are cached.",
        .syntax = "sha1 [sha1 ...]",
        .tips = COMMAND_TIPS("request_policy:all_shards", "response_policy:agg_logical_and"),
    },
    {
        SCRIPT_ROW,
        .name = "flush",
        .arity = -2,
        .flags = COMMAND_NO_SCRIPT | COMMAND_ALL_WORKERS,
        .session = flush_command,
        .since = "2.6.0",
        .complexity = "O(N) where N is the number of scripts",
        .summary = "Empties the script cache.",
        .syntax = "[flush-type=ASYNC@6.2.0|SYNC@6.2.0]",
        .tips = COMMAND_TIPS("request_policy:all_nodes", "response_policy:all_succeeded"),
    },
    {
        COMMAND_HELP,
        SCRIPT_ROW,
        .session = session_help,
        .since = "5.0.0",
    },
    {
        SCRIPT_ROW,
        .name = "kill",
        .arity = 2,
        .flags = COMMAND_NO_SCRIPT | COMMAND_ALLOW_BUSY,
        .session = kill_command,
        .since = "2.6.0",
        .complexity = "O(1)",
        .summary = "Stops the running script if it has not written any data.",
        .syntax = "",
        .tips = COMMAND_TIPS("request_policy:all_shards", "response_policy:one_succeeded"),
    },
    {
        SCRIPT_ROW,
        .name = "load",
        .arity = 3,
        .flags = COMMAND_NO_SCRIPT | COMMAND_STALE,
        .session = load_command,
        .since = "2.6.0",
        .complexity = "O(N) where N is the length of the script",
        .summary = "Caches a script for EVALSHA and returns its SHA-1 digest.",
        .syntax = "script",
        .tips = COMMAND_TIPS("request_policy:all_nodes", "response_policy:all_succeeded"),
    },
    {
        SCRIPT_ROW,
        .name = "show",
        .arity = 3,
        .flags = COMMAND_NO_SCRIPT | COMMAND_STALE,
        .session = show_command,
        .since = "8.0.0",
        .complexity = "O(N) where N is the length of the script",
        .summary = "Returns the source of a cached script.",
        .syntax = "sha1",
    },
    {0},
};

const struct command script_commands[] = {
    {
        .name = "script",
        .arity = -2,
        .subcommands = script_subcommands,
        .group = "scripting",
        .since = "2.6.0",
        .complexity = "Depends on the subcommand.",
        .summary = "Manages Lua scripts.",
        .syntax = "",
    },
    {0},
};
