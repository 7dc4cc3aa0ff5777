/* Client IDs. A single server counts from 1. A cluster node counts from a random 52-bit base that
 * it draws at startup, so an ID practically never names a client of another node or of an earlier
 * process. This also holds for clients that connect before the node joins. IDs stay below 2^53,
 * where a double represents them exactly. node/worker/README.md gives the collision probability.
 */
#ifndef TARN_WORKER_CLIENT_IDS_H
#define TARN_WORKER_CLIENT_IDS_H

#include "node/worker/request/session.h"

/* Draws the base of a cluster node. Call this before the workers start. */
void client_ids_randomize(struct node *node);

/* Replies with an error and returns true if a client of the standalone port names an ID that
 * another process has issued. A reply of 0 would wrongly claim that the ID's client is gone. */
bool client_ids_reject_foreign(struct session *session, int64_t id);

#endif
