/* REPLICAOF, SLAVEOF, ROLE. */
#include "base/logger.h"
#include "base/memory.h"
#include "node/config/config_edits.h"
#include "node/config/parts.h"
#include "node/replication/failover.h"
#include "node/replication/following/replica.h"
#include "node/replication/replicator.h"
#include "node/snapshot/replication.h"

/* ---- REPLICAOF ---- */

static const struct option *find_option(const char *name) {
    for (size_t i = 0; i < replication_option_table.count; i++) {
        const struct option *row = &replication_option_table.rows[i];
        if (!option_is_title(row) && option_is_named(row, span_of_string(name))) {
            return row;
        }
    }
    return NULL;
}

bool replica_set_option(struct server *server, const struct span words[2]) {
    ASSERT(node_is_stopped(&server->node));
    const struct option *row = find_option("replicaof");
    struct buffer error = BUFFER_EMPTY;
    bool is_set = option_parse(row, option_place(row, &server->options->server), words, 2, &error);
    buffer_free(&error);
    if (is_set) {
        config_edits_supersede(server->config, "replicaof");
    }
    return is_set;
}

static bool is_no_one(const struct span *words) {
    return span_is(words[0], "no") && span_is(words[1], "one");
}

/* REPLICAOF NO ONE [FORCE]. On a primary, it only supersedes a pending edit of `replicaof`. */
static void become_primary(struct session *session, bool is_forced) {
    struct server *server = session_server(session);
    if (!replica_is_on(server->replica)) {
        config_edits_supersede(server->config, "replicaof");
        reply_ok(session->reply);
        return;
    }
    if (is_forced) {
        replica_promote(server->replica, true);
    } else if (!replica_promote_if_complete(server->replica)) {
        log_warning("Refused the promotion that '%s' requested, because a sync has replaced only a "
                    "part of the data.",
                    session->connection->origin.peer);
        reply_error(session->reply,
                    "ERR This replica has incomplete data, because its sync has not finished. Wait "
                    "for the sync, or promote another replica. To serve the incomplete data, use "
                    "REPLICAOF NO ONE FORCE");
        return;
    }
    log_notice("MASTER MODE enabled (user request from '%s')", session->connection->origin.peer);
    replica_set_option(server, session->args + 1);
    reply_ok(session->reply);
}

/* REPLICAOF HOST PORT: follows that primary, unless this node already does. */
static void become_replica(struct session *session) {
    struct server *server = session_server(session);
    const struct span *words = session->args + 1;
    int64_t port = 0;
    if (!session_integer(session, 2, &port, "ERR Invalid master port")) {
        return;
    }
    if (port < 0 || port > UINT16_MAX) {
        reply_error(session->reply, "ERR Invalid master port");
        return;
    }
    if (words[0].length >= REPLICA_HOST_BYTES) {
        reply_error(session->reply, "ERR Invalid master host: the name is too long");
        return;
    }
    const struct option_list *current = &server->options->server.replicaof;
    if (current->count == 2 && span_equal(span_of_string(current->items[0]), words[0]) &&
        span_equal(span_of_string(current->items[1]), words[1])) {
        log_notice("REPLICAOF would result into synchronization with the master we are already "
                   "connected with. No operation performed.");
        config_edits_supersede(server->config, "replicaof");
        reply_status(session->reply, "OK Already connected to specified master");
        return;
    }
    if (!replica_set_option(server, words)) {
        reply_error(session->reply, "ERR Invalid master host");
        return;
    }
    log_notice("REPLICAOF %s:%lld enabled (user request from '%s')", current->items[0],
               (long long)port, session->connection->origin.peer);
    replica_follow(server->replica, current->items[0], (uint16_t)port);
    reply_ok(session->reply);
}

/* REPLICAOF and SLAVEOF. */
static void replicaof_command(struct session *session) {
    const bool is_forced = session->args_count == 4 && is_no_one(session->args + 1) &&
                           span_is(session->args[3], "force");
    if (session->args_count != 3 && !is_forced) {
        reply_error_format(session->reply, "ERR wrong number of arguments for '%s' command",
                           session->command->full_name);
        return;
    }
    if (connection_sees_one_server(session->connection)) {
        reply_error(session->reply, "ERR REPLICAOF not allowed on the standalone port of a "
                                    "cluster: the cluster elects its primaries automatically.");
        return;
    }
    if (session_node(session)->cluster != NULL) {
        reply_error(session->reply, "ERR REPLICAOF not allowed in cluster mode.");
        return;
    }
    if (failover_state(session_server(session)->failover) != FAILOVER_NONE) {
        reply_error(session->reply, "ERR REPLICAOF not allowed while failing over.");
    } else if (is_no_one(session->args + 1)) {
        become_primary(session, is_forced);
    } else {
        become_replica(session);
    }
}

/* ---- ROLE ---- */

static void reply_as_replica(struct reply *reply, struct replica *replica) {
    static const char *const states[] = {
        [REPLICA_OFF] = "none",
        [REPLICA_WAITING] = "connect",
        [REPLICA_CONNECTING] = "connecting",
        [REPLICA_SYNCING] = "sync",
        [REPLICA_CONNECTED] = "connected",
    };
    int64_t offset = replica_offset(replica);
    mutex_lock(&replica->mutex);
    reply_array(reply, 5);
    reply_bulk_string(reply, "slave");
    reply_bulk_string(reply, replica->host);
    reply_integer(reply, replica->port);
    reply_bulk_string(reply, states[replica->state]);
    reply_integer(reply, replica_visible_offset(replica, offset));
    mutex_unlock(&replica->mutex);
}

/* ROLE on a primary. As in Redis, the offset is 0 until the server has taken part in
 * replication. */
static void reply_as_primary(struct reply *reply, struct server *server) {
    struct replication_link *links = memory_alloc(REPLICATION_LINKS_MAX * sizeof(*links));
    const struct oplog *log = node_state(&server->node)->log;
    uint32_t count = replication_links_read(server->replication, links);
    uint32_t online = 0;
    for (uint32_t i = 0; i < count; i++) {
        online += links[i].figures.follows;
    }
    reply_array(reply, 3);
    reply_bulk_string(reply, "master");
    const bool has_offset = log != NULL && atomic_load(&server->replicator->has_replicated);
    reply_integer(reply, has_offset ? (int64_t)oplog_end_position(log) : 0);
    reply_array(reply, online);
    for (uint32_t i = 0; i < count; i++) {
        if (links[i].figures.follows) {
            reply_array(reply, 3);
            reply_bulk_string(reply, links[i].address);
            reply_bulk_integer(reply, links[i].port);
            reply_bulk_integer(reply, (int64_t)links[i].figures.applied);
        }
    }
    memory_free(links);
}

/* ROLE. Only a node of a cluster has other faces than its own. */
static void role_command(struct session *session) {
    struct server *server = session_server(session);
    if (session->connection->face != FACE_OWN) {
        server->reply_face_role(session);
    } else if (replica_is_on(server->replica)) {
        reply_as_replica(session->reply, server->replica);
    } else {
        reply_as_primary(session->reply, server);
    }
}

#define REPLICAOF_ROW                                                                              \
    .flags = COMMAND_ADMIN | COMMAND_NO_ASYNC_LOADING | COMMAND_NO_SCRIPT | COMMAND_STALE |        \
             COMMAND_ALL_WORKERS,                                                                  \
    .rules = RULE_WHILE_INCOMPLETE, .session = replicaof_command, .group = "server",               \
    .complexity = "O(1)", .summary = "Makes the server a replica of another one, or a primary."

const struct command replica_commands[] = {
    {
        .name = "replicaof",
        REPLICAOF_ROW,
        .arity = -3,
        .since = "5.0.0",
        .syntax = "<args=<host-port=host port>|<no-one=NO ONE [FORCE]>>",
    },
    {
        .name = "role",
        .arity = 1,
        .flags = COMMAND_NO_SCRIPT | COMMAND_LOADING | COMMAND_STALE | COMMAND_FAST |
                 COMMAND_ALL_WORKERS,
        .categories = CATEGORY_ADMIN | CATEGORY_DANGEROUS,
        .session = role_command,
        .is_at_sentinel = true,
        .is_for_inspection = true,
        .group = "server",
        .since = "2.8.12",
        .complexity = "O(1)",
        .summary = "Returns the server's replication role and state.",
        .syntax = "",
    },
    {
        .name = "slaveof",
        REPLICAOF_ROW,
        .arity = 3,
        .syntax = "<args=<host-port=host port>|<no-one=NO ONE>>",
        .since = "1.0.0",
        .deprecated_since = "5.0.0",
        .replaced_by = "`REPLICAOF`",
    },
    {0},
};
