/* Replica expiry: keys with an expiry that clients have written to a writable replica.
 *
 * A replica waits for its primary to delete what has expired. The primary does not know these keys,
 * so the replica deletes them by itself, as Redis does. Their names and expiries stand in a store
 * of their own, whose active expiry tells which are due. A key is deleted only if it still has the
 * expiry that the client gave it: after that the primary, or a copy of its data, may have brought
 * another one.
 *
 * Nothing of it goes to the log, which is the primary's. Costs nothing on a primary.
 */
#ifndef TARN_WORKER_REPLICA_EXPIRY_H
#define TARN_WORKER_REPLICA_EXPIRY_H

#include "node/worker/state/worker.h"

/* Remembers the key that a client's effect has written, if it has an expiry. For RENAME and MOVE
 * that is the new key. The key's store must be usable. */
void replica_expiry_note(struct node *node, const struct place *place, const struct effect *effect);
/* The next due keys, within a tick's work: deletes those that are still as the client left them. */
void replica_expiry_step(struct worker *worker,
                         void (*expire)(struct worker *worker, const struct place *place));
/* Forgets all of these keys: the node is a primary, whose active expiry finds them. */
void replica_expiry_forget(struct worker *worker);

#endif
