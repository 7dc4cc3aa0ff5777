/* PSYNC and SYNC: what a redis-server that is a replica, or a tool that behaves like one, says
 * last: from here on its socket is a link (redis_links.h). */
#include "node/config/parts.h"
#include "node/replication/feeding/redis_links.h"
#include "node/replication/following/replica.h"
#include "node/replication/replicator.h"
#include "node/worker/connection/connection_control.h"
#include "node/worker/state/cluster.h"

bool psync_check_all_keys(struct session *session) {
    const struct cluster *cluster = session_node(session)->cluster;
    if (!connection_sees_one_server(session->connection) ||
        cluster->map->shards[cluster->map->nodes[cluster->myself].shard].slots == SLOTS) {
        return true;
    }
    reply_error(session->reply,
                "ERR Cannot replicate from the standalone port of a cluster: this node has only "
                "some of the keys. Replicate each shard from the main port of its primary, or use "
                "tarn-cluster backup");
    return false;
}

/* Whether this node can send its data. If not, replies with the reason. A replica needs its
 * primary, unless the client wants only a file and accepts stale data. */
static bool may_begin(struct session *session) {
    struct node *node = session_node(session);
    if (!psync_check_all_keys(session)) {
        return false;
    }
    if (node_has_flag(node, NODE_IS_LOADING)) {
        reply_error(session->reply, "LOADING Redis is loading the dataset in memory");
        return false;
    }
    const struct replica_words *words = session->connection->replica_words;
    const bool accepts_stale = words != NULL && words->wants_file && words->accepts_stale;
    if (!replica_is_whole(session_server(session)->replica) ||
        (node_has_flag(node, NODE_IS_CUT_OFF) && !accepts_stale)) {
        reply_error(session->reply, "NOMASTERLINK Can't SYNC while not connected with my master");
        return false;
    }
    if (!connection_is_at_last_request(session->connection)) {
        reply_error(session->reply, "ERR SYNC and PSYNC are invalid with pending output");
        return false;
    }
    return true;
}

/* Hands the connection to the replicator, which sends the reply. */
static void begin(struct session *session, const struct redis_offer *offer) {
    struct server *server = session_server(session);
    connection_detach(session->connection, redis_links_offer(server->replicator, offer));
}

static void psync_command(struct session *session) {
    int64_t offset;
    if (session->args_count != 3) {
        reply_error(session->reply, "ERR PSYNC FAILOVER is not supported");
        return;
    }
    if (!session_integer(session, 2, &offset, NULL) || !may_begin(session)) {
        return;
    }
    begin(session, &(struct redis_offer){
                       .connection = session->connection,
                       .id = session->args[1],
                       .has_offset = offset > 0,
                       .offset = offset > 0 ? (uint64_t)offset - 1 : 0,
                   });
}

static void sync_command(struct session *session) {
    if (may_begin(session)) {
        begin(session, &(struct redis_offer){.connection = session->connection, .is_old = true});
    }
}

#define SYNC_FLAGS (COMMAND_ADMIN | COMMAND_NO_ASYNC_LOADING | COMMAND_NO_MULTI | COMMAND_NO_SCRIPT)

const struct command psync_commands[] = {
    {
        .name = "psync",
        .arity = -3,
        .flags = SYNC_FLAGS,
        .session = psync_command,
        .group = "server",
        .since = "2.8.0",
        .summary = "Starts replication on this connection, with a partial sync if possible.",
        .syntax = "replicationid offset",
    },
    {
        .name = "sync",
        .arity = 1,
        .flags = SYNC_FLAGS,
        .session = sync_command,
        .group = "server",
        .since = "1.0.0",
        .summary = "Starts replication on this connection with a full sync.",
        .syntax = "",
    },
    {0},
};
