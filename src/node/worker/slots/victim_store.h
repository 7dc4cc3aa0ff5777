/* Victim store: chooses the store that loses the next keys, so that several workers evict about the
 * same keys as one worker would. Each store publishes an offer (core/store/eviction_offer.h).
 *
 * Rules
 *  1. The store with the highest score is chosen.
 *  2. Equal scores are common: LRU counts seconds, LFU has few values, and the random policies have
 *     none. One of the tied stores is then drawn, weighted by its number of evictable keys.
 *  3. Offers can be outdated. Each victim is therefore checked against the other stores' offers
 *     (eviction_defers()), and all offers are renewed after a short turn (eviction_ends_turn()).
 *
 * Called on the worker's own thread.
 */
#ifndef TARN_WORKER_VICTIM_STORE_H
#define TARN_WORKER_VICTIM_STORE_H

#include "node/worker/state/worker.h"

/* Returns the worker whose store should be evicted from, or NULL if no store has anything to evict.
 * The caller has yet to lock the store. */
struct worker *victim_store_choose(struct worker *worker);

#endif
