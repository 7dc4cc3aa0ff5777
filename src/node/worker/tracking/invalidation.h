/* Invalidations: the messages that tell a client to drop keys, and their way to its connection.
 *
 * Only a connection's home pushes to it. A worker pushes to its own receivers at once, and sends
 * each other worker concerned one notice with the key and the ids of the readers. A push never
 * overtakes a reply: connection_push_reply() puts it behind the command that is under way.
 */
#ifndef TARN_WORKER_INVALIDATION_H
#define TARN_WORKER_INVALIDATION_H

#include "base/span.h"
#include "node/worker/state/trackers.h"

/* Begins the push `flush` of node/forwarding/tunnel_words.h, up to its number. */
#define TUNNEL_FLUSH ">2\r\n+flush\r\n:"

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
/* Tells all clients of the node to drop everything after a flush. A client of the standalone port
 * can hear of one flush from several nodes, and `id` lets its entry node omit the repeats. An ID of
 * 0 never matches. Under a stop. */
void invalidation_push_flush(const struct node *node, int64_t id);

/* ---- for clients of the standalone port: node/forwarding/standing.h ---- */

/* Passes on an invalidation of another node to the client with this id, if that client tracks.
 * `keys` is an array in RESP3, or its null. */
void invalidation_relay(struct worker *worker, uint64_t id, struct span keys);
/* The same for a NOTICE_RELAYED. `id` holds the number. */
void invalidation_take_relayed(struct worker *worker, struct span keys, struct span id);
/* Tells the client to drop everything, if it tracks. On its home. */
void invalidation_relay_all(const struct connection *connection);
/* Passes on another node's flush, unless the client has been told of it. On the client's home. */
void invalidation_relay_flush(const struct connection *connection, int64_t id);
/* A NOTICE_RELAYED was lost: all clients for which this worker pushes drop everything. */
void invalidation_relay_to_all(struct worker *worker);

#endif
