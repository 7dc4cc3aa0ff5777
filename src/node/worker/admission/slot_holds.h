/* Slot holds: requests wait while a move hands their slot over (core/moves/move.h). When the hold
 * ends, a request is admitted anew. So it runs here or gets MOVED, and never ASK or TRYAGAIN.
 *
 *   LEVEL   WHAT WAITS
 *   slow    writes, but for one millisecond in SLOT_HOLD_SLOW_PERIOD_MS
 *   writes  writes
 *   all     every request, also where this node is not the owner
 *
 * A write without keys, such as FLUSHALL, counts as a write to every slot, and so does a script
 * that may write. A script that only reads may use keys that it does not declare, so it counts as a
 * read of every slot that this node owns.
 *
 * Only a hold of SLOT_ANCHOR applies to the keys of whole databases.
 *
 * Keys still expire and are evicted. The target expires its copy at the same moment, and a key that
 * outlives its eviction harms nobody.
 *
 * Thread: holds change under a stop of all workers, which read them without a lock.
 */
#ifndef TARN_WORKER_SLOT_HOLDS_H
#define TARN_WORKER_SLOT_HOLDS_H

#include "core/store/slot_set.h"
#include "node/worker/state/cluster_parts.h"

#define SLOT_HOLD_SLOW_PERIOD_MS 4

struct connection;
struct node;
struct queued_command;
struct request;
struct worker;

/* Replaces the level of these slots, and wakes the workers. The node is in a cluster. */
void slot_holds_set(struct node *node, const struct slot_set *slots, enum slot_hold level);

/* Whether the request, or the queue that it runs, must wait. The worker is woken in time for a
 * request that is only slowed. */
bool slot_holds_delay(struct worker *worker, const struct connection *connection,
                      const struct request *request);
/* Whether slowed writes may run although their timer has not fired yet. New writes would otherwise
 * use the window before the parked ones. */
bool slot_holds_window_is_due(struct worker *worker);
/* Whether a blocked command must stay blocked although its key is ready. */
bool slot_holds_keep_blocked(const struct worker *worker, uint32_t database,
                             const struct queued_command *command);

#endif
