#include "node/worker/session/client_commands.h"

#include "base/compare.h"
#include "base/io/clock.h"
#include "base/logger.h"
#include "base/logger_style.h"
#include "base/memory.h"
#include "node/worker/connection/client_info.h"
#include "node/worker/connection/connection_control.h"
#include "node/worker/connection/connection_output.h"
#include "node/worker/request/session.h"
#include "node/worker/session/tracking_commands.h"

#include <stdckdint.h>
#include <string.h>

/* ---- CLIENT PAUSE and UNPAUSE ---- */

/* The log names the client, since it may be gone when somebody asks why others have waited. */
static void pause_command(struct session *session) {
    struct node *node = session_node(session);
    int64_t now_ms = clock_monotonic_us() / 1000;
    int64_t duration_ms = 0;
    enum pause_mode mode = PAUSE_ALL;
    if (session->args_count > 4) {
        session_reply_usage_error(session);
        return;
    }
    if (session->args_count == 4) {
        if (span_is(session->args[3], "write")) {
            mode = PAUSE_WRITE;
        } else if (!span_is(session->args[3], "all")) {
            reply_error(session->reply, "ERR CLIENT PAUSE mode must be WRITE or ALL");
            return;
        }
    }
    if (!session_integer(session, 2, &duration_ms,
                         "ERR timeout is not an integer or out of range")) {
        return;
    }
    int64_t until_ms = 0;
    if (duration_ms < 0) {
        reply_error(session->reply, "ERR timeout is negative");
        return;
    }
    if (ckd_add(&until_ms, now_ms, duration_ms)) {
        reply_error(session->reply, "ERR timeout is out of range");
        return;
    }
    const struct connection *connection = session->connection;
    log_notice("CLIENT PAUSE is pausing %s for %lld ms, requested by id=%llu addr=%s name=%s",
               mode == PAUSE_WRITE ? "writes" : "all commands", (long long)duration_ms,
               (unsigned long long)connection->id, connection->origin.peer,
               connection->client.name == NULL ? "" : log_user_string(connection->client.name));
    if (node->script_texts != NULL) {
        node->script_texts->load_libraries(node); /* Read-only functions must not be paused. */
    }
    struct client_pause *pause = &node_state_writable(node)->client_pause;
    if (pause->until_ms <= now_ms) {
        *pause = (struct client_pause){.covers_cluster = true};
    }
    /* A pause that is on may become longer and stricter, not the opposite. */
    pause->mode = LARGER(pause->mode, mode);
    pause->until_ms = LARGER(pause->until_ms, until_ms);
    pause->covers_cluster &= connection->face == FACE_TUNNEL;
    node_apply_pauses(node);
    reply_ok(session->reply);
}

/* The server's own pause continues, because a failover or shutdown depends on it. */
static void unpause_command(struct session *session) {
    struct node *node = session_node(session);
    node_state_writable(node)->client_pause = (struct client_pause){};
    node_end_pause(node);
    reply_ok(session->reply);
}

/* ---- of the connection itself ---- */

static void info_command(struct session *session) {
    struct buffer text = BUFFER_EMPTY;
    client_info_append_own_line(&text, session->connection);
    reply_verbatim(session->reply, "txt", buffer_span(&text));
    buffer_free(&text);
}

static void id_command(struct session *session) {
    reply_integer(session->reply, (int64_t)session->connection->id);
}

void client_text_set(char **place, struct span text) {
    memory_free(*place);
    *place = NULL;
    if (text.length > 0) {
        *place = memory_alloc(text.length + 1);
        memcpy(*place, text.bytes, text.length);
        (*place)[text.length] = '\0';
    }
}

void client_set_name(struct connection *connection, struct span name) {
    client_text_set(&connection->client.name, name);
}

static void setname_command(struct session *session) {
    if (!client_name_is_valid(session->args[2])) {
        reply_error(session->reply,
                    "ERR Client names cannot contain spaces, newlines or special characters.");
        return;
    }
    client_text_set(&session->connection->client.name, session->args[2]);
    reply_ok(session->reply);
}

static void getname_command(struct session *session) {
    if (session->connection->client.name == NULL) {
        reply_null(session->reply);
    } else {
        reply_bulk_string(session->reply, session->connection->client.name);
    }
}

static void setinfo_command(struct session *session) {
    struct span option = session->args[2];
    char **place = NULL;
    if (span_is(option, "lib-name")) {
        place = &session->connection->client.library_name;
    } else if (span_is(option, "lib-ver")) {
        place = &session->connection->client.library_version;
    } else {
        reply_error_format(session->reply, "ERR Unrecognized option '%.*s'", (int)option.length,
                           option.bytes);
        return;
    }
    if (!client_name_is_valid(session->args[3])) {
        reply_error_format(session->reply,
                           "ERR %.*s cannot contain spaces, newlines or special characters.",
                           (int)option.length, option.bytes);
        return;
    }
    client_text_set(place, session->args[3]);
    reply_ok(session->reply);
}

static void reply_command(struct session *session) {
    unsigned *flags = &session->connection->flags;
    if (span_is(session->args[2], "on")) {
        *flags &= ~(unsigned)(CONNECTION_REPLY_OFF | CONNECTION_REPLY_SKIP);
        session->connection->client.is_mute = false;
        reply_ok(session->reply);
    } else if (span_is(session->args[2], "off")) {
        *flags |= CONNECTION_REPLY_OFF;
        session->connection->client.is_mute = true;
    } else if (!span_is(session->args[2], "skip")) {
        session_reply_syntax_error(session);
    } else if ((*flags & CONNECTION_REPLY_OFF) == 0) {
        *flags |= CONNECTION_REPLY_SKIP_NEXT;
    }
}

static void set_flag(struct session *session, unsigned flag) {
    if (span_is(session->args[2], "on")) {
        session->connection->flags |= flag;
    } else if (span_is(session->args[2], "off")) {
        session->connection->flags &= ~flag;
    } else {
        session_reply_syntax_error(session);
        return;
    }
    reply_ok(session->reply);
}

static void no_evict_command(struct session *session) {
    set_flag(session, CONNECTION_NO_EVICT);
    connection_limit_reply(session->connection);
}

static void no_touch_command(struct session *session) {
    set_flag(session, CONNECTION_NO_TOUCH);
}

/* CLIENT RELAXED ON|OFF. The choice holds for this connection, whatever cluster-relaxed says. */
static void relaxed_command(struct session *session) {
    const bool is_on = span_is(session->args[2], "on");
    if (!is_on && !span_is(session->args[2], "off")) {
        session_reply_syntax_error(session);
        return;
    }
    session->connection->client.order = is_on ? ORDER_RELAXED : ORDER_STRICT;
    reply_ok(session->reply);
}

/* Unknown capabilities are ignored, so that a client can name those of any version. */
static void capa_command(struct session *session) {
    for (uint32_t i = 2; i < session->args_count; i++) {
        session->connection->client.follows_redirects |= span_is(session->args[i], "redirect");
        session->connection->client.asks_for_databases |= span_is(session->args[i], "databases");
        session->connection->client.crosses_slots |= span_is(session->args[i], "cross-slot");
    }
    reply_ok(session->reply);
}

/* ---- rows ---- */

#define OWN_FLAGS (COMMAND_NO_SCRIPT | COMMAND_LOADING | COMMAND_STALE)
#define ALL_FLAGS (OWN_FLAGS | COMMAND_ADMIN | COMMAND_ALL_WORKERS)

static const char *const varies_tips[] = {"nondeterministic_output", NULL};

static const struct command client_subcommands[] = {
    {
        .name = "caching",
        .arity = 3,
        .flags = OWN_FLAGS,
        .categories = CATEGORY_CONNECTION,
        .session = client_caching_command,
        .group = "connection",
        .since = "6.0.0",
        .complexity = "O(1)",
        .summary = "Sets whether the keys of the next command are tracked.",
        .syntax = "<mode=YES|NO>",
    },
    {
        .name = "capa",
        .arity = -3,
        .flags = OWN_FLAGS | COMMAND_ALLOW_BUSY,
        .rules = RULE_SKIPS_WAL,
        .categories = CATEGORY_CONNECTION,
        .session = capa_command,
        .group = "connection",
        .since = "8.0.0",
        .complexity = "O(1)",
        .summary = "Declares client capabilities. With redirect, a replica redirects the client to "
                   "its primary.",
        .syntax = "capability [capability ...]",
    },
    {
        .name = "getname",
        .arity = 2,
        .flags = OWN_FLAGS,
        .categories = CATEGORY_CONNECTION,
        .session = getname_command,
        .is_at_sentinel = true,
        .group = "connection",
        .since = "2.6.9",
        .complexity = "O(1)",
        .summary = "Returns the connection's name.",
        .syntax = "",
    },
    {
        .name = "getredir",
        .arity = 2,
        .flags = OWN_FLAGS,
        .categories = CATEGORY_CONNECTION,
        .session = client_getredir_command,
        .group = "connection",
        .since = "6.0.0",
        .complexity = "O(1)",
        .summary =
            "Returns the ID of the connection that receives this connection's invalidations.",
        .syntax = "",
    },
    {
        COMMAND_HELP,
        .categories = CATEGORY_CONNECTION,
        .session = session_help,
        .group = "connection",
        .since = "5.0.0",
    },
    {
        .name = "id",
        .arity = 2,
        .flags = OWN_FLAGS,
        .categories = CATEGORY_CONNECTION,
        .session = id_command,
        .is_at_sentinel = true,
        .is_for_inspection = true,
        .group = "connection",
        .since = "5.0.0",
        .complexity = "O(1)",
        .summary = "Returns the connection's ID.",
        .syntax = "",
    },
    {
        .name = "info",
        .arity = 2,
        .flags = OWN_FLAGS,
        .categories = CATEGORY_CONNECTION,
        .session = info_command,
        .is_at_sentinel = true,
        .group = "connection",
        .since = "6.2.0",
        .complexity = "O(1)",
        .summary = "Returns the CLIENT LIST entry of this connection.",
        .syntax = "",
        .tips = varies_tips,
    },
    {
        .name = "kill",
        .arity = -3,
        .flags = ALL_FLAGS,
        .categories = CATEGORY_CONNECTION,
        .session = client_kill_command,
        .group = "connection",
        .since = "2.4.0",
        .complexity = "O(N) where N is the number of client connections",
        .summary = "Closes matching connections. The prefix NOT- negates any filter except MAXAGE "
                   "and IDLE.",
        .syntax = "<filter=ip:port~2.8.12|<new-format=[ID client-id]@2.8.12|[TYPE "
                  "<client-type=NORMAL|MASTER@3.2.0|SLAVE|REPLICA@5.0.0|PUBSUB>]@2.8.12|"
                  "[USER username]|[ADDR ip:port]|[LADDR ip:port]@6.2.0|[SKIPME <skipme=YES|"
                  "NO>]|[MAXAGE maxage(integer)]@7.4.0|[IDLE idle(integer)]@9.0.0|"
                  "[NAME name]@9.0.0|[FLAGS flags]@9.0.0|[LIB-NAME lib-name]@9.0.0|"
                  "[LIB-VER lib-ver]@9.0.0|[DB db(integer)]@9.0.0|[CAPA capa]@9.0.0|[IP ip]@9.0.0"
                  " ...>>",
    },
    {
        .name = "list",
        .arity = -2,
        .flags = ALL_FLAGS,
        .categories = CATEGORY_CONNECTION,
        .session = client_list_command,
        .group = "connection",
        .since = "2.4.0",
        .complexity = "O(N) where N is the number of client connections",
        .summary = "Lists connections. Also accepts the filters of CLIENT KILL.",
        .syntax = "[TYPE <client-type=NORMAL|MASTER|REPLICA|PUBSUB>]@5.0.0 [ID client-id "
                  "[client-id ...]]@6.2.0",
        .tips = varies_tips,
    },
    {
        .name = "maint_notifications",
        .arity = -3,
        .flags = OWN_FLAGS,
        .rules = RULE_SKIPS_WAL,
        .categories = CATEGORY_CONNECTION,
        .session = client_maintenance_command,
        .group = "connection",
        .since = "8.0.0",
        .complexity = "O(1)",
        .summary = "Enables push notifications about slot migrations and planned failovers.",
        .syntax = "<status=ON|OFF> [MOVING-ENDPOINT-TYPE type]",
    },
    {
        .name = "no-evict",
        .arity = 3,
        .flags = OWN_FLAGS | COMMAND_ADMIN,
        .categories = CATEGORY_CONNECTION,
        .session = no_evict_command,
        .group = "connection",
        .since = "7.0.0",
        .complexity = "O(1)",
        .summary = "Exempts the connection from eviction by maxmemory-clients.",
        .syntax = "<enabled=ON|OFF>",
    },
    {
        .name = "no-touch",
        .arity = 3,
        .flags = OWN_FLAGS,
        .categories = CATEGORY_CONNECTION,
        .session = no_touch_command,
        .group = "connection",
        .since = "7.2.0",
        .complexity = "O(1)",
        .summary = "Keeps the connection's reads from counting as accesses to keys.",
        .syntax = "<enabled=ON|OFF>",
    },
    {
        .name = "pause",
        .arity = -3,
        .flags = ALL_FLAGS,
        .categories = CATEGORY_CONNECTION,
        .session = pause_command,
        .group = "connection",
        .since = "2.9.50",
        .complexity = "O(1)",
        .summary = "Suspends client commands for the given time.",
        .syntax = "timeout [mode=WRITE|ALL]@6.2.0",
    },
    {
        .name = "quorum",
        .arity = -4,
        .flags = OWN_FLAGS,
        .categories = CATEGORY_CONNECTION,
        .session = client_quorum_command,
        .group = "connection",
        .since = "7.2.4",
        .complexity = "O(1)",
        .summary = "Sets how many servers must acknowledge this connection's writes and reads.",
        .syntax = "<quorum=WRITE members|READ members|TIMEOUT milliseconds> ...",
    },
    {
        .name = "relaxed",
        .arity = 3,
        .flags = OWN_FLAGS,
        .categories = CATEGORY_CONNECTION,
        .session = relaxed_command,
        .group = "connection",
        .since = "7.2.4",
        .complexity = "O(1)",
        .summary = "Lets this connection's requests run on several shards in parallel, preserving "
                   "order only per key.",
        .syntax = "<enabled=ON|OFF>",
    },
    {
        .name = "reply",
        .arity = 3,
        .flags = OWN_FLAGS,
        .categories = CATEGORY_CONNECTION,
        .session = reply_command,
        .is_at_sentinel = true,
        .group = "connection",
        .since = "3.2.0",
        .complexity = "O(1)",
        .summary = "Turns replies on or off for this connection.",
        .syntax = "<action=ON|OFF|SKIP>",
    },
    {
        .name = "setinfo",
        .arity = 4,
        .flags = OWN_FLAGS,
        .rules = RULE_SKIPS_WAL,
        .categories = CATEGORY_CONNECTION,
        .session = setinfo_command,
        .is_at_sentinel = true,
        .is_for_inspection = true,
        .group = "connection",
        .since = "7.2.0",
        .complexity = "O(1)",
        .summary = "Records the client library's name or version.",
        .syntax = "<attr=LIB-NAME libname|LIB-VER libver>",
        .tips = COMMAND_TIPS("request_policy:all_nodes", "response_policy:all_succeeded"),
    },
    {
        .name = "setname",
        .arity = 3,
        .flags = OWN_FLAGS,
        .rules = RULE_SKIPS_WAL,
        .categories = CATEGORY_CONNECTION,
        .session = setname_command,
        .is_at_sentinel = true,
        .is_for_inspection = true,
        .group = "connection",
        .since = "2.6.9",
        .complexity = "O(1)",
        .summary = "Names the connection.",
        .syntax = "connection-name",
        .tips = COMMAND_TIPS("request_policy:all_nodes", "response_policy:all_succeeded"),
    },
    {
        .name = "tracking",
        .arity = -3,
        .flags = OWN_FLAGS | COMMAND_ALL_WORKERS,
        .categories = CATEGORY_CONNECTION,
        .session = client_tracking_command,
        .is_at_sentinel = true,
        .group = "connection",
        .since = "6.0.0",
        .complexity = "O(1). Some options may introduce additional complexity.",
        .summary = "Turns invalidation messages for client-side caching on or off.",
        .syntax = "<status=ON|OFF> [REDIRECT client-id] [PREFIX prefix [PREFIX prefix ...]] "
                  "[BCAST] [OPTIN] [OPTOUT] [NOLOOP]",
    },
    {
        .name = "trackinginfo",
        .arity = 2,
        .flags = OWN_FLAGS,
        .categories = CATEGORY_CONNECTION,
        .session = client_trackinginfo_command,
        .group = "connection",
        .since = "6.2.0",
        .complexity = "O(1)",
        .summary = "Returns the connection's client-side caching settings.",
        .syntax = "",
    },
    {
        .name = "unblock",
        .arity = -3,
        .flags = ALL_FLAGS,
        .categories = CATEGORY_CONNECTION,
        .session = client_unblock_command,
        .group = "connection",
        .since = "5.0.0",
        .complexity = "O(log N) where N is the number of client connections",
        .summary = "Unblocks a connection that is waiting in a blocking command.",
        .syntax = "client-id [unblock-type=TIMEOUT|ERROR]",
    },
    {
        .name = "unpause",
        .arity = 2,
        .flags = ALL_FLAGS,
        .categories = CATEGORY_CONNECTION,
        .session = unpause_command,
        .group = "connection",
        .since = "6.2.0",
        .complexity = "O(N) where N is the number of paused clients",
        .summary = "Ends CLIENT PAUSE.",
        .syntax = "",
    },
    {0},
};

const struct command client_commands[] = {
    {
        .name = "client",
        .arity = -2,
        .subcommands = client_subcommands,
        .is_at_sentinel = true,
        .group = "connection",
        .since = "2.4.0",
        .complexity = "Depends on subcommand.",
        .summary = "A container for client connection commands.",
        .syntax = "",
    },
    {0},
};
