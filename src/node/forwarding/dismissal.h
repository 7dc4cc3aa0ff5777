/* Dismissal: disconnects the standalone and Sentinel clients that this node cannot serve, so that
 * they reconnect to another node. core/cluster/member/bus/reachability.h determines the node's
 * state. Each state also disconnects the clients of the rows above it.
 *
 *   STATE        DISCONNECTED CLIENTS
 *   degraded     those whose request needs a broken link, and those that expect messages from every
 *                primary: MONITOR, broadcast tracking, keyspace events and shard channels
 *   partitioned  those whose request fails for a node timeout, subscribers, and Sentinel clients
 *   isolated,    all others, except those that run administrative commands
 *   removed
 *
 * A standby site that has lost the home site keeps its READONLY clients, and serves their reads.
 *
 * If a client's request has not run, the client gets an error before it is disconnected. The main
 * port is never affected, so tools can always reach the node.
 *
 * Thread: the worker that is running the connection.
 */
#ifndef TARN_FORWARDING_DISMISSAL_H
#define TARN_FORWARDING_DISMISSAL_H

#include "node/forwarding/connectivity.h"
#include "node/forwarding/destination.h"
#include "node/forwarding/link_watch.h"

#define DISMISSAL_ERROR                                                                            \
    "CLUSTERDOWN The request was not executed because this node has left its cluster or cannot "   \
    "reach it. Connect to another node"

/* Whether the client stays connected to an isolated node, because it reads within the site. */
bool dismissal_spares(const struct connection *connection);

/* Whether the request depends on a working cluster, or would suggest to the client that there is
 * one. */
bool dismissal_needs_cluster(const struct connection *connection, const struct request *request,
                             const struct destination *destination);

/* Whether the request gets DISMISSAL_ERROR, because the node is isolated or removed. */
static inline bool dismissal_refuses(const struct worker *worker,
                                     const struct connection *connection,
                                     const struct request *request,
                                     const struct destination *destination) {
    return UNLIKELY(atomic_load(&worker->node->cluster->connectivity->state) >= ENTRY_ISOLATED) &&
           dismissal_needs_cluster(connection, request, destination);
}

/* Whether clients that need this link are disconnected instead of waiting for it to recover. */
static inline bool dismissal_gives_up(const struct forward_link *link) {
    return link_is_broken(link) &&
           connectivity_state(link->forwarding->worker->node->cluster->connectivity) >=
               ENTRY_DEGRADED;
}

/* Whether the client is disconnected now that forwarding its request has failed. `link` is the
 * link that was tried, or NULL. */
bool dismissal_follows_failure(const struct connection *connection,
                               const struct forward_link *link);
/* Whether Sentinel clients are disconnected, because this node's topology may be out of date. */
bool dismissal_closes_sentinel(const struct cluster *cluster);
/* Closes the connection if the node cannot serve it. The owning worker calls this for each
 * connection about once a second, so that idle clients are disconnected, too. */
void dismissal_sweep(struct connection *connection);

#endif
