/* Dismissal: disconnects the clients that this node cannot serve, so that they reconnect to another
 * node. core/cluster/member/reachability.h decides on the state. Each row includes those above it.
 *
 *   STATE        DISCONNECTED
 *   degraded     a client whose request needs a broken link; clients that listen to all primaries
 *   partitioned  a client whose request keeps failing; subscribers; Sentinel clients
 *   isolated,    all other clients, except those that run administrative commands
 *   removed
 *
 * A request that has not run gets an error first. The main port is never affected, so tools can
 * always reach the node.
 *
 * Thread: the worker that has the connection.
 */
#ifndef TARN_FORWARDING_DISMISSAL_H
#define TARN_FORWARDING_DISMISSAL_H

#include "node/forwarding/connectivity.h"
#include "node/forwarding/destination.h"
#include "node/forwarding/link_watch.h"

#define DISMISSAL_ERROR                                                                            \
    "CLUSTERDOWN The request was not executed because this node has left its cluster or cannot "   \
    "reach it. Connect to another node"

/* The slow half of dismissal_refuses(). */
bool dismissal_needs_cluster(const struct request *request, const struct destination *destination);

/* Whether the request gets DISMISSAL_ERROR, because the node can serve no application. */
static inline bool dismissal_refuses(const struct worker *worker, const struct request *request,
                                     const struct destination *destination) {
    return UNLIKELY(atomic_load(&worker->node->cluster->connectivity->state) >= ENTRY_ISOLATED) &&
           dismissal_needs_cluster(request, destination);
}

/* Whether clients that need the link are sent away without another attempt. */
static inline bool dismissal_gives_up(const struct forward_link *link) {
    return link_is_broken(link) &&
           connectivity_state(link->forwarding->worker->node->cluster->connectivity) >=
               ENTRY_DEGRADED;
}

/* Whether a client is sent away after a failed attempt on this link, which may be NULL. */
bool dismissal_follows_failure(const struct connection *connection,
                               const struct forward_link *link);
/* Whether Sentinel clients must ask another node. */
bool dismissal_closes_sentinel(const struct cluster *cluster);
/* Closes the connection if the node cannot serve it. At home, about once a second. */
void dismissal_sweep(struct connection *connection);

#endif
