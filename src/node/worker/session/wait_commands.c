#include "node/worker/session/wait_commands.h"

#include "base/memory.h"
#include "core/cluster/map/map_sites.h"
#include "node/worker/connection/gate.h"
#include "node/worker/request/blocked.h"
#include "node/worker/request/session.h"
#include "node/worker/running/blocking.h"
#include "node/worker/state/cluster.h"
#include "node/worker/state/deadlines.h"

#define NO_LOCAL_LOG "ERR WAITAOF cannot be used when numlocal is set but appendonly is disabled."
#define NO_STANDBY "ERR WAITSTANDBY requires a cluster with a standby site"

/* ---- what is held ---- */

static bool has_local_log(const struct node *node) {
    return node_state(node)->log != NULL && node_state(node)->log_gates;
}

static int64_t local_count(const struct node *node, uint64_t position) {
    return has_local_log(node) && oplog_synced_position(node_state(node)->log) >= position;
}

static int64_t replicas_count(const struct node *node, uint64_t position, bool is_synced) {
    return quorum_count(&node->quorum, position, is_synced);
}

/* The position behind the client's last change, which is appended for it if it was of this tick.
 * Inside EXEC it is the last one before, as in Redis. */
static uint64_t last_change(struct session *session) {
    struct connection *connection = session->connection;
    if ((connection->flags & CONNECTION_WROTE) != 0 && blocking_is_possible(session)) {
        gate_append(session->worker);
        gate_note_change(session->worker, connection);
    }
    return connection->last_change;
}

/* ---- the wait ---- */

struct wait {
    struct blocked blocked;
    uint64_t position; /* of the log */
    int64_t local;     /* logs on this node that are to have synced it: 0 or 1 */
    int64_t replicas;  /* replicas that are to hold it */
};

static const struct wait *wait_of(const struct blocked *blocked) {
    return LIST_ENTRY(blocked, const struct wait, blocked);
}

/* ---- WAIT ---- */

static bool wait_is_there(const struct connection *connection, const struct blocked *blocked) {
    const struct wait *wait = wait_of(blocked);
    return replicas_count(connection->home->node, wait->position, false) >= wait->replicas;
}

static void wait_answer(struct connection *connection, const struct blocked *blocked) {
    reply_integer(&connection->reply,
                  replicas_count(connection->home->node, wait_of(blocked)->position, false));
}

static const struct blocking_kind wait_kind = {
    .is_there = wait_is_there,
    .answer = wait_answer,
    .release = blocking_free,
};

/* Milliseconds, as commands take them: false, and the reply says why. */
static bool parse_timeout(struct session *session, uint32_t i, int64_t *timeout_ms) {
    if (!session_integer(session, i, timeout_ms, "ERR timeout is not an integer or out of range")) {
        return false;
    }
    if (*timeout_ms < 0) {
        reply_error(session->reply, "ERR timeout is negative");
        return false;
    }
    if (*timeout_ms > INT64_MAX - session->worker->now_ms) {
        reply_error(session->reply, "ERR timeout is out of range");
        return false;
    }
    return true;
}

static void begin(struct session *session, struct wait *wanted, int64_t timeout_ms) {
    struct connection *connection = session->connection;
    const struct blocking_kind *kind = wanted->blocked.kind;
    wanted->position = last_change(session);
    if (!blocking_is_possible(session) || kind->is_there(connection, &wanted->blocked)) {
        kind->answer(connection, &wanted->blocked);
        return;
    }
    wanted->blocked.due_us = deadline_us_in(timeout_ms);
    struct wait *wait = memory_alloc(sizeof(*wait));
    *wait = *wanted;
    session->blocked = &wait->blocked;
}

static void wait_command(struct session *session) {
    struct wait wait = {.blocked.kind = &wait_kind};
    int64_t timeout_ms = 0;
    if (!quorum_is_primary(&session_node(session)->quorum)) {
        reply_error(session->reply,
                    "ERR WAIT cannot be used with replica instances. Please also note that since "
                    "Redis 4.0 if a replica is configured to be writable (which is not the "
                    "default) writes to replicas are just local and are not propagated.");
        return;
    }
    if (session_integer(session, 1, &wait.replicas, NULL) &&
        parse_timeout(session, 2, &timeout_ms)) {
        begin(session, &wait, timeout_ms);
    }
}

/* ---- WAITAOF ---- */

static bool waitaof_is_there(const struct connection *connection, const struct blocked *blocked) {
    const struct node *node = connection->home->node;
    const struct wait *wait = wait_of(blocked);
    return (local_count(node, wait->position) >= wait->local &&
            replicas_count(node, wait->position, true) >= wait->replicas) ||
           (wait->local > 0 && !has_local_log(node));
}

static void waitaof_answer(struct connection *connection, const struct blocked *blocked) {
    const struct node *node = connection->home->node;
    const struct wait *wait = wait_of(blocked);
    if (wait->local > 0 && !has_local_log(node)) {
        reply_error(&connection->reply, NO_LOCAL_LOG);
        return;
    }
    reply_array(&connection->reply, 2);
    reply_integer(&connection->reply, local_count(node, wait->position));
    reply_integer(&connection->reply, replicas_count(node, wait->position, true));
}

static const struct blocking_kind waitaof_kind = {
    .is_there = waitaof_is_there,
    .answer = waitaof_answer,
    .release = blocking_free,
};

static bool parse_counts(struct session *session, struct wait *wait) {
    if (!session_integer(session, 1, &wait->local, NULL)) {
        return false;
    }
    if (wait->local < 0 || wait->local > 1) {
        reply_error(session->reply, "ERR value is out of range, value must between 0 and 1");
        return false;
    }
    if (!session_integer(session, 2, &wait->replicas, NULL)) {
        return false;
    }
    if (wait->replicas < 0) {
        reply_error(session->reply, "ERR value is out of range, must be positive");
        return false;
    }
    return true;
}

static void waitaof_command(struct session *session) {
    const struct node *node = session_node(session);
    struct wait wait = {.blocked.kind = &waitaof_kind};
    int64_t timeout_ms = 0;
    if (!parse_counts(session, &wait) || !parse_timeout(session, 3, &timeout_ms)) {
        return;
    }
    if (!quorum_is_primary(&node->quorum)) {
        reply_error(session->reply,
                    "ERR WAITAOF cannot be used with replica instances. Please also note that "
                    "writes to replicas are just local and are not propagated.");
        return;
    }
    if (wait.local > 0 && !has_local_log(node)) {
        reply_error(session->reply, NO_LOCAL_LOG);
        return;
    }
    begin(session, &wait, timeout_ms);
}

/* ---- WAITSTANDBY ---- */

/* Whether the node is in a cluster with two sites. */
static bool has_standby(const struct node *node) {
    return node->cluster != NULL && map_has_standby(node->cluster->map);
}

/* Whether the other site has the awaited WAL. Offset 0 may stand for writes made without a WAL, so
 * a shard with slots needs an acknowledgment even then. */
static bool standby_has(struct node *node, uint64_t position) {
    const struct map *map = node->cluster->map;
    const uint64_t acknowledged = quorum_standby(&node->quorum).acknowledged;
    return acknowledged >= position &&
           (acknowledged > 0 || map->shards[map->nodes[node->cluster->myself].shard].slots == 0);
}

static bool waitstandby_is_there(const struct connection *connection,
                                 const struct blocked *blocked) {
    struct node *node = connection->home->node;
    return !has_standby(node) || standby_has(node, wait_of(blocked)->position);
}

/* Replies 1 only if the awaited offset covers all of the client's writes. Inside EXEC or a script
 * it lacks the newest writes, and those that a standalone client has made on other shards. */
static void waitstandby_answer(struct connection *connection, const struct blocked *blocked) {
    struct node *node = connection->home->node;
    if (!has_standby(node)) {
        reply_error(&connection->reply, NO_STANDBY);
        return;
    }
    const bool is_partial =
        (connection->flags & CONNECTION_IN_GROUP) != 0 &&
        ((connection->flags & CONNECTION_WROTE) != 0 || connection_sees_one_server(connection));
    const bool is_acknowledged = !is_partial && !connection->standby.has_doubtful_write &&
                                 standby_has(node, wait_of(blocked)->position);
    if (is_acknowledged) {
        connection->standby.change = connection->last_change;
    }
    reply_integer(&connection->reply, is_acknowledged);
}

static const struct blocking_kind waitstandby_kind = {
    .is_there = waitstandby_is_there,
    .answer = waitstandby_answer,
    .release = blocking_free,
};

/* WAITSTANDBY timeout. A write that may be lost gets an error, because 0 invites a retry. */
static void waitstandby_command(struct session *session) {
    struct connection *connection = session->connection;
    int64_t timeout_ms = 0;
    if (!parse_timeout(session, 1, &timeout_ms)) {
        return;
    }
    if (!has_standby(session_node(session))) {
        reply_error(session->reply, NO_STANDBY);
    } else if (!quorum_is_primary(&session_node(session)->quorum)) {
        reply_error(session->reply, "ERR WAITSTANDBY cannot be used with replica instances");
    } else if (connection->standby.has_doubtful_write) {
        connection->standby.has_doubtful_write = false;
        connection->standby.change = last_change(session);
        reply_error(session->reply, WAITSTANDBY_IN_DOUBT);
    } else {
        begin(session, &(struct wait){.blocked.kind = &waitstandby_kind}, timeout_ms);
    }
}

/* ---- rows ---- */

static const char *const min_of_shards[] = {"request_policy:all_shards", "response_policy:agg_min",
                                            NULL};

const struct command wait_commands[] = {
    {
        .name = "wait",
        .arity = 3,
        .flags = COMMAND_BLOCKING,
        .categories = CATEGORY_CONNECTION,
        .session = wait_command,
        .group = "generic",
        .since = "3.0.0",
        .complexity = "O(1)",
        .summary =
            "Waits until the given number of replicas have acknowledged this connection's writes.",
        .syntax = "numreplicas timeout",
        .tips = min_of_shards,
    },
    {
        .name = "waitaof",
        .arity = 4,
        .flags = COMMAND_BLOCKING,
        .categories = CATEGORY_CONNECTION,
        .session = waitaof_command,
        .group = "generic",
        .since = "7.2.0",
        .complexity = "O(1)",
        .summary = "Waits until this connection's writes are flushed to disk locally, on replicas, "
                   "or both.",
        .syntax = "numlocal numreplicas timeout",
        .tips = min_of_shards,
    },
    {
        .name = "waitstandby",
        .arity = 2,
        .flags = COMMAND_BLOCKING,
        .categories = CATEGORY_CONNECTION,
        .session = waitstandby_command,
        .group = "generic",
        .since = "7.2.4",
        .complexity = "O(1)",
        .summary = "Waits until the standby site has this connection's writes.",
        .syntax = "timeout",
        .tips = min_of_shards,
    },
    {0},
};
