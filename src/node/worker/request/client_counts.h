/* Client counts: the corrections that turn a cluster node's statistics into its share of what
 * clients have done. A node's own statistics count everything that it executes, including parts
 * of requests, retries and internal steps. With the corrections:
 *
 *  1. A client's command counts once, on the node that the client is connected to.
 *  2. A call inside a script counts on the node that runs the script.
 *  3. Execution time, keyspace hits and misses count on the executing node, except for the helper
 *     commands of cross-shard requests.
 *  4. A connection that becomes a link between nodes does not count.
 *
 * The corrections are kept whatever cluster-standalone-scope says, so the option can change at any
 * time. Thread: the worker that has the connection.
 */
#ifndef TARN_WORKER_CLIENT_COUNTS_H
#define TARN_WORKER_CLIENT_COUNTS_H

#include "node/worker/state/connection.h"
#include "node/worker/state/worker.h"

/* The commands with which a cross-shard request only names keys to lock or watch. Every version
 * ignores the case of command names, so this spelling tells them from a client's own commands. */
#define HELPER_TYPE "tYpE"
#define HELPER_EXISTS "eXiStS"

/* One command that has been answered. */
struct counted_reply {
    const struct command_entry *command; /* NULL for an unknown command, which is rejected */
    const struct reply *reply;
    size_t at;        /* where the command's reply begins in the buffer */
    bool is_rejected; /* for client_counts_exclude() */
};

/* Whether another node counts the command that the connection is running. */
static inline bool client_counts_are_remote(const struct connection *connection) {
    return UNLIKELY(connection->face == FACE_TUNNEL) &&
           (connection->flags & CONNECTION_IN_SCRIPT) == 0;
}
/* Whether a tunnel runs the command as a helper of a cross-shard request. */
bool client_counts_is_helper(const struct connection *connection,
                             const struct queued_command *command);

/* Excludes a command that the worker has just counted for a tunnel. */
void client_counts_exclude(struct worker *worker, const struct counted_reply *counted);
/* Excludes a connection that is becoming a link, and the commands of its handshake. */
void client_counts_exclude_link(const struct connection *connection);

/* Counts a command that other nodes have executed for a client of this node. */
void client_counts_add(struct worker *worker, const struct counted_reply *counted);
/* Counts the connection's current request, whose reply begins at the mark, unless this node has
 * rejected the request. */
void client_counts_add_request(const struct connection *connection, struct reply_mark mark);

#endif
