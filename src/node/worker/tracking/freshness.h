/* Freshness: a node that stops answering reads because its data may be outdated also takes back
 * what clients have cached from it. Other nodes may change those keys, and this node would not
 * hear of it.
 *
 * | node    | its data may be outdated while                                        |
 * | primary | it has no lease                                                       |
 * | replica | it reads under leases and has none, or its cluster has lost its shard |
 * | replica | it lacks slots, or has no link and `replica-serve-stale-data no`      |
 *
 * Invariants
 *  1. A worker looks between reading requests and running them, and runs none until the caches
 *     are invalidated. A write elsewhere is confirmed only after the lease has ended. So a PING
 *     that is sent after that write is answered behind the invalidations.
 *  2. The invalidation is a stop, because the tracked keys are in all stores.
 *  3. Caches are invalidated once, until the node has answered reads again.
 */
#ifndef TARN_WORKER_FRESHNESS_H
#define TARN_WORKER_FRESHNESS_H

#include "node/worker/state/trackers.h"
#include "node/worker/state/worker.h"

/* The slow half of freshness_check(). */
bool freshness_check_trackers(struct worker *worker);

/* Asks for the stop that invalidates all caches, if the node's data may be outdated. False: that
 * stop is due, and no request may run before it. */
static inline bool freshness_check(struct worker *worker) {
    return LIKELY(node_state(worker->node)->trackers == NULL) || freshness_check_trackers(worker);
}

#endif
