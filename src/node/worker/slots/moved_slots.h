/* Moved slots: what becomes of keys that a move has left on a node that does not own them. These
 * are the source's copy after a commit, and the target's copy after a move that did not complete.
 *
 *  1. The keys are hidden from the moment in which the map changes (core/store/hidden_slots.h).
 *  2. A primary deletes them in bounded steps, by effects without events. Its replicas follow.
 *  3. The map alone says which slots these are (map.moved). So a restart or a new primary goes on
 *     with the work.
 *  4. Deletion waits until the shard's complete standby nodes have that map. A promotion from an
 *     earlier one would give this shard the slot without its keys.
 *  5. Deletion also waits until stray keys, which are no copies, have been saved (cluster.unsaved).
 *
 * The keys of whole databases count as keys of SLOT_ANCHOR.
 *
 * Thread: moved_slots_follow() under a stop of all workers; the step on a store's own worker.
 */
#ifndef TARN_WORKER_MOVED_SLOTS_H
#define TARN_WORKER_MOVED_SLOTS_H

#include "node/worker/state/worker.h"

/* Keys stay at least so long, and at most a second more. The shard's replicas learn of the new map
 * meanwhile. A replica with the old map would tell its clients that the keys do not exist. */
#define MOVED_SLOTS_GRACE_MS 1000
/* Keys that one tick deletes. */
#define MOVED_SLOTS_STEP_KEYS 256

/* Follows a new map or role. Adds to `strays` the slots that were hidden and no longer are, though
 * no move has made them this shard's. They may still have keys. */
void moved_slots_follow(struct cluster *cluster, const struct node *node, struct slot_set *strays);
/* Deletes the slot's keys in all spread databases at once. */
void moved_slots_empty(struct node *node, uint16_t slot);
/* Deletes the keys of all whole databases at once. */
void moved_slots_empty_whole(struct node *node);

/* Deletes some keys, and asks for another tick if more are due. */
void moved_slots_step(struct worker *worker);
/* Whether a slot's copy may still be waiting for its deletion in some store, so that memory is
 * likely to become free. */
bool moved_slots_will_free_memory(const struct worker *worker);

#endif
