/* MULTI, EXEC, DISCARD, WATCH and UNWATCH: how a connection's transaction runs.
 */
#ifndef TARN_WORKER_TRANSACTIONS_H
#define TARN_WORKER_TRANSACTIONS_H

#include "base/span.h"
#include "node/worker/request/session.h"

#define TRANSACTION_WATCH_OOM "OOM there is not enough memory to watch this key"

/* Watches one more key, whose store is usable. False: there is no memory for it. */
bool transaction_watch_key(struct session *session, uint32_t database, struct span key);
/* Runs the queue of the session's connection, and writes the array of its replies. */
void transaction_run(struct session *session);

/* True if a key that the connection watches has changed, so that EXEC will do nothing. The stores
 * of these keys must be usable. */
bool transaction_has_lost(const struct worker *worker, const struct connection *connection);

#endif
