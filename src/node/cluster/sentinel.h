/* Sentinel: this node as a Redis Sentinel, and as the one server that the Sentinel names. The
 * answers come from the map (core/cluster/map/sentinel_view.h).
 * node/worker/access/sentinel_face.h has the port's commands and logins.
 *
 * Thread: the session's worker, unless a function says otherwise.
 */
#ifndef TARN_CLUSTER_SENTINEL_H
#define TARN_CLUSTER_SENTINEL_H

#include "core/cluster/map/sentinel_view.h"
#include "node/cluster/cluster.h"
#include "node/worker/request/session.h"

/* Calls `look` with the view that the session's client gets. The seat's mutex is held meanwhile. */
typedef void (*sentinel_look)(const struct sentinel_view *view, void *context);
void sentinel_look_at(const struct session *session, sentinel_look look, void *context);

/* Publishes the events since the last call to the subscribers of the Sentinel ports. The workers
 * have the new map already, so a client that asks after an event gets the new answer. Under a stop
 * of all workers. */
void sentinel_publish_events(struct cluster_seat *seat);

/* Ended by a row without name. */
extern const struct command sentinel_commands[];

#endif
