/* Client IDs. A single server counts from 1. A cluster node counts from a random 52-bit base that
 * it draws at startup, so an ID never names a client of another node or of an earlier process. This
 * needs no coordination, and holds for clients that connect before the node joins. Two nodes that
 * have each issued N IDs have one in common with a probability of N / 2^51. IDs stay below 2^53,
 * where JavaScript and Lua represent them exactly.
 */
#ifndef TARN_WORKER_CLIENT_IDS_H
#define TARN_WORKER_CLIENT_IDS_H

#include "node/worker/session/session.h"

/* Draws the base of a cluster node. Call this before the workers start. */
void client_ids_randomize(struct node *node);

/* Replies with an error and returns true if a client of the standalone port names an ID that
 * another process has issued. A reply of 0 would wrongly claim that the ID's client is gone. */
bool client_ids_reject_foreign(struct session *session, int64_t id);

#endif
