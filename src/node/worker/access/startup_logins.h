/* Restricts clients at startup, until the node has the cluster's users. Its configuration file may
 * still define a user that the cluster has deleted, or an old password.
 *
 *   NODE_LACKS_USERS    The node is waiting to join, perhaps for a long time. A password from the
 *                       file allows only inspection, and other commands get LOADING.
 *   NODE_AWAITS_USERS   The node is a member, and asks the leader for newer users. Logins and
 *                       all but status queries are held, for a bounded time.
 *
 * NODE_LACKS_USERS returns while a restored or cloned disk fences the node. Every login is
 * provisional until both flags are clear, and startup_logins_revoke() can cancel it. Other nodes
 * that know cluster-secret are not restricted.
 *
 * Thread: any worker. The flags change under a stop.
 */
#ifndef TARN_WORKER_STARTUP_LOGINS_H
#define TARN_WORKER_STARTUP_LOGINS_H

#include "node/worker/state/connection.h"
#include "node/worker/state/node.h"

#define STARTUP_LOGINS_ERROR                                                                       \
    "LOADING This node is waiting to join its cluster, and does not have the cluster's users yet"

/* Whether logins are still provisional. Any thread. */
static inline bool startup_logins_are_provisional(const struct node *node) {
    return node_has_flag(node, NODE_LACKS_USERS | NODE_AWAITS_USERS);
}

/* Whether the connection may run this command while logins are provisional. */
bool startup_logins_allow(const struct connection *connection, const struct command_entry *entry);
/* Logs out the connections of USER, whose credentials were out of date. Under a stop. */
void startup_logins_revoke(struct node *node, const struct user *user);
/* Repeats the logins by client certificate with the final users. Under a stop. */
void startup_logins_finish(struct node *node);

#endif
