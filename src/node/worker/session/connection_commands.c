#include "node/worker/session/connection_commands.h"

#include "core/commands/redis_version.h"
#include "node/worker/access/login.h"
#include "node/worker/access/sentinel_face.h"
#include "node/worker/connection/client_info.h"
#include "node/worker/connection/connection_output.h"
#include "node/worker/connection/maintenance.h"
#include "node/worker/connection/quorum_gate.h"
#include "node/worker/pubsub/monitor.h"
#include "node/worker/pubsub/pubsub.h"
#include "node/worker/request/client_transaction.h"
#include "node/worker/request/session.h"
#include "node/worker/session/client_commands.h"
#include "node/worker/session/modules.h"
#include "node/worker/state/cluster.h"
#include "node/worker/state/trackers.h"

/* Whether PING must answer in the form of a Pub/Sub message: for a RESP2 client that has
 * subscribed, but not for redis.call("ping") in its scripts. */
static bool is_listening(const struct connection *connection) {
    return connection->reply.protocol == 2 && (connection->flags & CONNECTION_IN_SCRIPT) == 0 &&
           pubsub_subscriptions(connection) > 0;
}

/* PING [message]. It waits for the WAL, because Redis Sentinel would never replace a primary that
 * answers PONG while its disk hangs. */
static void ping_command(struct session *session) {
    if (session->args_count > 2) {
        reply_error(session->reply, "ERR wrong number of arguments for 'ping' command");
    } else if (is_listening(session->connection)) {
        /* Among messages the answer has the shape of one. */
        reply_array(session->reply, 2);
        reply_bulk_string(session->reply, "pong");
        reply_bulk(session->reply, session->args_count == 2 ? session->args[1] : span_of(NULL, 0));
    } else if (session->args_count == 2) {
        reply_bulk(session->reply, session->args[1]);
    } else {
        reply_status(session->reply, "PONG");
    }
}

static void echo_command(struct session *session) {
    reply_bulk(session->reply, session->args[1]);
}

static void quit_command(struct session *session) {
    reply_ok(session->reply);
    session->connection->flags |= CONNECTION_CLOSE_AFTER_REPLY;
}

/* At a cluster's own port the errors begin as those of Redis, or with several spread databases as
 * those of Valkey. Database 0 can always be selected, because every connection starts in it. */
static void select_command(struct session *session) {
    int64_t database = 0;
    if (!session_integer(session, 1, &database, NULL)) {
        return;
    }
    if (database < INT32_MIN || database > INT32_MAX) {
        reply_error(session->reply, "ERR value is out of range, value must between -2147483648 and "
                                    "2147483647");
        return;
    }
    const struct keyspace *keyspace = session_node(session)->keyspace;
    const bool sees_all = connection_sees_all_databases(session->connection);
    if (keyspace_limits_to_database_0(keyspace) && !sees_all && database != 0) {
        reply_error(session->reply,
                    "ERR SELECT is not allowed in cluster mode" KEYSPACE_WHOLE_HINT);
        return;
    }
    if (database < 0 || database >= keyspace->database_count) {
        reply_error(session->reply, "ERR DB index is out of range");
        return;
    }
    if (keyspace_keeps_whole(keyspace, (uint32_t)database) && !sees_all && database != 0) {
        reply_error(session->reply, "ERR DB index is out of range" KEYSPACE_WHOLE_HINT);
        return;
    }
    session->connection->database = (uint32_t)database;
    reply_ok(session->reply);
}

/* ---- who it is ---- */

/* Whether AUTH without a name is a mistake, because no password is set that it could mean. */
static bool lacks_password(const struct session *session) {
    const struct node *node = session_node(session);
    const bool has_sentinel_password =
        session->connection->face == FACE_SENTINEL && **node->cluster->sentinel_password != '\0';
    return node_state(node)->users.default_user->has_no_password && !has_sentinel_password &&
           !node_has_flag(node, NODE_LACKS_USERS);
}

/* AUTH [username] password. */
static void auth_command(struct session *session) {
    if (session->args_count > 3) {
        session_reply_syntax_error(session);
        return;
    }
    for (uint32_t i = 1; i < session->args_count; i++) {
        session_redact(session, i);
    }
    struct span name = session->args[1];
    if (session->args_count == 2) {
        if (lacks_password(session)) {
            reply_error(session->reply,
                        "ERR AUTH <password> called without any password configured for the "
                        "default user. Are you sure your configuration is correct?");
            return;
        }
        name = span_of_string(USER_DEFAULT_NAME);
    }
    if (login_with_password(session, name, session->args[session->args_count - 1])) {
        reply_ok(session->reply);
    }
}

/* ---- HELLO ---- */

struct hello {
    int64_t protocol; /* 0: as it is */
    struct span user; /* without bytes: no AUTH */
    struct span password;
    struct span name; /* without bytes: no SETNAME */
};

/* False: the reply says what is wrong. */
static bool hello_parse(struct session *session, struct hello *hello) {
    if (session->args_count > 1) {
        if (!session_integer(session, 1, &hello->protocol,
                             "ERR Protocol version is not an integer or out of range")) {
            return false;
        }
        if (hello->protocol < 2 || hello->protocol > 3) {
            reply_error(session->reply, "NOPROTO unsupported protocol version");
            return false;
        }
    }
    for (uint32_t i = 2; i < session->args_count; i++) {
        struct span option = session->args[i];
        uint32_t more = session->args_count - 1 - i;
        if (span_is(option, "auth") && more >= 2) {
            session_redact(session, i + 1);
            session_redact(session, i + 2);
            hello->user = session->args[i + 1];
            hello->password = session->args[i + 2];
            i += 2;
        } else if (span_is(option, "setname") && more >= 1) {
            hello->name = session->args[i + 1];
            if (!client_name_is_valid(hello->name)) {
                reply_error(
                    session->reply,
                    "ERR Client names cannot contain spaces, newlines or special characters.");
                return false;
            }
            i++;
        } else {
            reply_error_format(session->reply, "ERR Syntax error in HELLO option '%.*s'",
                               (int)option.length, option.bytes);
            return false;
        }
    }
    return true;
}

/* Returns what kind of server the client's port shows. */
static const char *mode_of(const struct session *session) {
    if (session->connection->face == FACE_SENTINEL) {
        return "sentinel";
    }
    const bool sees_cluster =
        session_node(session)->cluster != NULL && session->connection->face == FACE_OWN;
    return sees_cluster ? "cluster" : "standalone";
}

/* Writes the reply of HELLO. A Sentinel has no role and no modules. As in Valkey, the availability
 * zone comes last, and only if it is set. */
static void hello_reply(struct session *session) {
    struct reply *reply = session->reply;
    const struct connection *connection = session->connection;
    const bool has_role = connection->face != FACE_SENTINEL;
    const bool is_replica = connection->face == FACE_OWN
                                ? node_shows_as_replica(session_node(session))
                                : connection->poses_as_replica;
    char *const *zone = session_node(session)->availability_zone;
    const bool has_zone = zone != NULL && **zone != '\0';
    reply_map(reply, (size_t)6 + has_role + has_zone);
    reply_bulk_string(reply, "server");
    reply_bulk_string(reply, "redis");
    reply_bulk_string(reply, "version");
    reply_bulk_string(reply, REDIS_VERSION);
    reply_bulk_string(reply, "proto");
    reply_integer(reply, reply->protocol);
    reply_bulk_string(reply, "id");
    reply_integer(reply, (int64_t)session->connection->id);
    reply_bulk_string(reply, "mode");
    reply_bulk_string(reply, mode_of(session));
    if (has_role) {
        reply_bulk_string(reply, "role");
        reply_bulk_string(reply, is_replica ? "replica" : "master");
    }
    reply_bulk_string(reply, "modules");
    if (connection->face == FACE_SENTINEL) {
        reply_array(reply, 0);
    } else {
        modules_reply(reply);
    }
    if (has_zone) {
        reply_bulk_string(reply, "availability_zone");
        reply_bulk_string(reply, *zone);
    }
}

static void hello_command(struct session *session) {
    struct hello hello = {.protocol = 0};
    if (!hello_parse(session, &hello)) {
        return;
    }
    if (hello.user.bytes != NULL && !login_with_password(session, hello.user, hello.password)) {
        return;
    }
    struct connection *connection = session->connection;
    if (connection->face == FACE_SENTINEL ? !sentinel_face_is_open(connection)
                                          : (connection->flags & CONNECTION_AUTHENTICATED) == 0) {
        reply_error(session->reply,
                    "NOAUTH HELLO must be called with the client already authenticated, otherwise "
                    "the HELLO <proto> AUTH <user> <pass> option can be used to authenticate the "
                    "client and select the RESP protocol version at the same time");
        return;
    }
    if (hello.name.bytes != NULL) {
        client_text_set(&connection->client.name, hello.name);
    }
    if (hello.protocol != 0) {
        connection_set_protocol(session->connection, (int)hello.protocol);
    }
    hello_reply(session);
}

/* ---- RESET ---- */

/* RESET restores the connection's initial state, which is READONLY on sentinel-replica-port. */
static void reset_command(struct session *session) {
    struct connection *connection = session->connection;
    monitor_leave(connection);
    pubsub_forget(connection);
    tracker_switch_off(connection);
    remote_notify(connection, &(struct remote_event){.kind = REMOTE_OPTIONS_CHANGED});
    if (connection->transaction != NULL) {
        transaction_drop(session->worker, connection);
    }
    if (connection->quorum != NULL) {
        quorum_gate_choose(connection,
                           &(struct quorum_choice){.members = 0, .readers = 1, .timeout_ms = -1});
    }
    connection->database = 0;
    client_text_set(&connection->client.name, span_of(NULL, 0));
    login_reset(connection);
    /* CONNECTION_REPLY_SKIP stays: it is this command's own reply that is not sent. */
    connection->flags &=
        ~(unsigned)(CONNECTION_REPLY_OFF | CONNECTION_REPLY_SKIP_NEXT | CONNECTION_NO_TOUCH |
                    CONNECTION_NO_EVICT | CONNECTION_ASKING | CONNECTION_READONLY);
    connection->flags |= connection->poses_as_replica ? CONNECTION_READONLY : 0;
    connection_limit_reply(connection);
    connection->client.is_mute = false;
    connection->client.order = ORDER_OF_SERVER;
    maintenance_set_wish(connection, MAINTENANCE_OFF);
    connection_set_protocol(session->connection, 2);
    reply_status(session->reply, "RESET");
}

/* ---- rows ---- */

#define HANDSHAKE_FLAGS                                                                            \
    (COMMAND_NO_SCRIPT | COMMAND_LOADING | COMMAND_STALE | COMMAND_FAST | COMMAND_NO_AUTH |        \
     COMMAND_ALLOW_BUSY)

const struct command connection_commands[] = {
    {
        .name = "auth",
        .arity = -2,
        .flags = HANDSHAKE_FLAGS,
        .rules = RULE_SKIPS_WAL,
        .categories = CATEGORY_CONNECTION,
        .session = auth_command,
        .is_at_sentinel = true,
        .group = "connection",
        .since = "1.0.0",
        .complexity = "O(N) where N is the number of passwords defined for the user",
        .summary = "Authenticates the connection as a user.",
        .syntax = "[username]@6.0.0 password",
    },
    {
        .name = "hello",
        .arity = -1,
        .flags = HANDSHAKE_FLAGS,
        .rules = RULE_SKIPS_WAL,
        .categories = CATEGORY_CONNECTION,
        .session = hello_command,
        .is_at_sentinel = true,
        .group = "connection",
        .since = "6.0.0",
        .complexity = "O(1)",
        .summary =
            "Selects the protocol version, and optionally authenticates and names the connection.",
        .syntax = "[arguments=protover [AUTH username password] [SETNAME clientname]]",
    },
    {
        .name = "reset",
        .arity = 1,
        .flags = HANDSHAKE_FLAGS,
        .rules = RULE_NEVER_QUEUED | RULE_WHILE_SUBSCRIBED,
        .categories = CATEGORY_CONNECTION,
        .session = reset_command,
        .is_at_sentinel = true,
        .group = "connection",
        .since = "6.2.0",
        .complexity = "O(1)",
        .summary = "Resets the connection to its initial state.",
        .syntax = "",
    },
    {
        .name = "ping",
        .arity = -1,
        .flags = COMMAND_FAST,
        .rules = RULE_WHILE_SUBSCRIBED | RULE_TELLS_HEALTH,
        .categories = CATEGORY_CONNECTION,
        .session = ping_command,
        .is_at_sentinel = true,
        .is_for_inspection = true,
        .group = "connection",
        .since = "1.0.0",
        .complexity = "O(1)",
        .summary = "Returns PONG, or the message.",
        .syntax = "[message]",
        .tips = COMMAND_TIPS("request_policy:all_shards", "response_policy:all_succeeded"),
    },
    {
        .name = "echo",
        .arity = 2,
        .flags = COMMAND_LOADING | COMMAND_STALE | COMMAND_FAST,
        .categories = CATEGORY_CONNECTION,
        .session = echo_command,
        .group = "connection",
        .since = "1.0.0",
        .complexity = "O(1)",
        .summary = "Returns the message.",
        .syntax = "message",
    },
    {
        .name = "quit",
        .arity = -1,
        .flags = COMMAND_ALLOW_BUSY | COMMAND_NO_SCRIPT | COMMAND_LOADING | COMMAND_STALE |
                 COMMAND_FAST | COMMAND_NO_AUTH,
        .rules = RULE_NEVER_QUEUED | RULE_WHILE_SUBSCRIBED | RULE_SKIPS_WAL,
        .categories = CATEGORY_CONNECTION,
        .session = quit_command,
        .is_at_sentinel = true,
        .group = "connection",
        .since = "1.0.0",
        .complexity = "O(1)",
        .summary = "Closes the connection.",
        .syntax = "",
    },
    {
        .name = "select",
        .arity = 2,
        .flags = COMMAND_LOADING | COMMAND_STALE | COMMAND_FAST,
        .rules = RULE_SKIPS_WAL,
        .categories = CATEGORY_CONNECTION,
        .databases = {.first = 1, .is_selected = true},
        .session = select_command,
        .group = "connection",
        .since = "1.0.0",
        .complexity = "O(1)",
        .summary = "Changes the database that the connection's commands work on.",
        .syntax = "index",
    },
    {0},
};
