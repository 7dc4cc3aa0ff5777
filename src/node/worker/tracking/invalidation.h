/* Invalidations: the messages that tell a client to drop keys, and their way to its connection.
 *
 * Only a connection's home pushes to it. A worker pushes to its own receivers at once, and sends
 * each other worker concerned one notice with the key and the ids of the readers. A push never
 * overtakes a reply: connection_push_reply() puts it behind the command that is under way.
 */
#ifndef TARN_WORKER_INVALIDATION_H
#define TARN_WORKER_INVALIDATION_H

#include "node/worker/tracking/trackers.h"

/* Tells the readers, given by their ids, to drop the key. Readers that have stopped tracking are
 * left out. */
void invalidation_send(struct worker *worker, struct span key, const uint64_t *readers,
                       size_t count);
/* The part of that which this worker does itself, also for a NOTICE_INVALIDATION. `readers` holds
 * the ids. Answers the workers (bits) that push for any of them. */
uint64_t invalidation_deliver(const struct worker *worker, struct span key, struct span readers);

/* Answers the worker that pushes for this tracker. If that is `worker`, pushes one message with
 * the keys. NULL for `keys` tells the client to drop everything. If the tracker's REDIRECT target
 * has closed, the message says so instead. */
const struct worker *invalidation_push(const struct worker *worker, const struct tracker *tracker,
                                       const struct span *keys, size_t count);
/* Tells all clients for which this worker pushes to drop everything. */
void invalidation_push_to_all(struct worker *worker);

/* ---- for clients of the standalone port: node/forwarding/standing.h ---- */

/* Passes on an invalidation of another node to the client with this id, if that client tracks.
 * `keys` is an array in RESP3, or its null. */
void invalidation_relay(struct worker *worker, uint64_t id, struct span keys);
/* The same for a NOTICE_RELAYED. `id` holds the number. */
void invalidation_take_relayed(struct worker *worker, struct span keys, struct span id);
/* Tells the client to drop everything, if it tracks. On its home. */
void invalidation_relay_all(const struct connection *connection);
/* A NOTICE_RELAYED was lost: all clients for which this worker pushes drop everything. */
void invalidation_relay_to_all(struct worker *worker);

#endif
