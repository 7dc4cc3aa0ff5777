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

#endif
