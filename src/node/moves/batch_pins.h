/* Batch pins: the wait of a move's source for transactions over shards (core/store/pins.h).
 *
 * While writes to the batch are held, no slot of it gets a new pin. A transaction that has its pins
 * still runs. So the source hands the batch over only after these steps:
 *
 *  1. Under a stop, it sees that no slot of the batch is pinned, and notes the log's end. If the
 *     shard is giving its last slots away, it must have no record at all: a shard without slots may
 *     leave the cluster, and its decisions with it.
 *  2. The log and all heirs keep everything up to that position. Otherwise a failover could bring a
 *     record back whose slot belongs to another shard.
 *  3. The effects up to that position are sent. That is the caller's job.
 *
 * A node that has never had a record skips step 2, if its cluster has no standalone port.
 *
 * Lifecycle: a zeroed struct; batch_pins_are_gone() while writes are held; batch_pins_end() when
 * the hold or the side ends. Thread: the replicator's.
 */
#ifndef TARN_REPLICATOR_BATCH_PINS_H
#define TARN_REPLICATOR_BATCH_PINS_H

#include "node/moves/move_side.h"

struct batch_pins {
    bool is_unpinned; /* step 1 is done */
    bool is_keeping;  /* step 2 is under way */
    struct loop_timer timer;
};

/* Whether steps 1 and 2 are done. Step 1 moves side->held_position. Until then the thread is woken
 * for the next look. The node has a log. */
bool batch_pins_are_gone(struct batch_pins *wait, struct move_side *side);
/* Forgets the steps, so that the next hold begins anew. */
void batch_pins_end(struct batch_pins *wait, const struct move_side *side);

#endif
