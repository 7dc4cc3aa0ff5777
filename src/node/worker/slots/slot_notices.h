/* Slot notices: a primary of a cluster tells its clients of slots that are leaving it (SMIGRATING)
 * and that have left it (SMIGRATED). node/worker/connection/maintenance.h has the rules of such
 * pushes.
 *
 * The notices follow from the map alone. So atomic moves, classic moves and failovers are all told
 * alike: to a client, a failover is a move of all slots to the new primary. MOVING is never sent in
 * a cluster, since a cluster client would keep the old node's name for its new connection.
 *
 * Thread: under a stop of all workers, unless a function says otherwise.
 */
#ifndef TARN_WORKER_SLOT_NOTICES_H
#define TARN_WORKER_SLOT_NOTICES_H

#include "core/store/slot_set.h"
#include "node/worker/state/stop.h"

/* The least time between two SMIGRATED. Slots that leave sooner are told together afterwards. For
 * each one, redis-py reads the whole map and renews its connections. */
#define SLOT_NOTICES_GAP_MS 250
/* The time that clients get to act on SMIGRATED before the process ends. */
#define SLOT_NOTICES_GRACE_MS 1000

struct cluster;
struct connection;
struct node;

/* The map has changed: tells the clients. */
void slot_notices_follow(struct cluster *cluster, const struct node *node);
/* A hand-over begins or ends: likewise. */
void slot_notices_hand_over(struct cluster *cluster, const struct node *node, bool is_handing_over);
/* Whether a client got SMIGRATED within SLOT_NOTICES_GRACE_MS. Any thread. */
bool slot_notices_are_recent(const struct cluster *cluster);
/* Asks for a stop if postponed notices are due. Worker 0 calls it in each housekeeping period. */
void slot_notices_look(struct node *node);
/* Sends SMIGRATING if slots are leaving, and the connection has not been told. Also at the
 * connection's home, for a client that has just asked for the pushes. */
void slot_notices_greet(const struct cluster *cluster, struct connection *connection);

#endif
