/* Delegation: a standby entry node sends a cross-shard request whole to a primary in the home site,
 * the delegate, which coordinates it. No slot lock then waits for the link between the sites.
 *
 * Invariants
 *  1. A delegated request is alone in its flight, whose mode is TUNNEL_DELEGATED.
 *  2. A delegate never delegates, so requests cannot loop.
 *  3. A delegate refuses a request only before a try, so a refused request has not run.
 *  4. A try begins only if both nodes know the same primaries. WAIT relies on that.
 *  5. One node keeps all of a client's watches and coordinates its EXEC. WATCH is therefore
 *     delegated even if it names only one shard.
 *
 * Thread: the connection's home. delegation_take() runs on the worker that has the connection.
 */
#ifndef TARN_FORWARDING_DELEGATION_H
#define TARN_FORWARDING_DELEGATION_H

#include "node/forwarding/forwarding.h"

/* A number that changes when a shard gets its first slot, loses its last, or changes primary. */
int64_t delegation_digest(const struct map *map);

/* ---- on the entry node ---- */

/* Whether a delegate watches keys for the client. */
bool delegation_has_watches(const struct connection *connection);
/* Returns the delegate of a cross-shard request, or MAP_NOBODY if this node coordinates it. */
uint16_t delegation_choose(const struct connection *connection, const struct request *request);
/* Returns the delegate of WATCH, or of EXEC after WATCH, even if the keys are on one shard.
 * Returns MAP_NOBODY for other requests, or if this node coordinates the request. */
uint16_t delegation_choose_for_watch(const struct connection *connection,
                                     const struct request *request);

/* ---- on the delegate ---- */

/* As forwarding_take(), for a request that the outlet has not refused. */
enum remote_outcome delegation_take(struct worker *worker, struct connection *connection,
                                    struct request *request);
/* Passes a recall (overdue.h) on to the shards, and refuses the request's next try. */
void delegation_recall(struct connection *connection);

#endif
