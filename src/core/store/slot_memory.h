/* Slot memory: what each slot of a store takes of it, known without a walk. Nodes of a cluster
 * count it, for CLUSTER SLOT-STATS.
 *
 * The heap counts the bytes of all slots together, so whoever is about to change one names it
 * (store_charge()). What the heap's count changes by until another slot is named belongs to the
 * first.
 *
 * Invariant: the bytes of all slots are the heap's used_bytes without what watches and tracked keys
 * take. The slots share the structures of a search index, so these count with an estimate instead.
 *
 * One thread at a time, as for the store.
 */
#ifndef TARN_STORE_SLOT_MEMORY_H
#define TARN_STORE_SLOT_MEMORY_H

#include "core/store/store.h"

/* Begins to count. The store is empty. */
void store_count_slots(struct store *store);

/* Gives the slot that was named last what the heap's count has changed by. */
static inline void store_settle(struct store *store) {
    size_t bytes = store->heap.used_bytes - store->watches.heap_bytes - store->tracked.heap_bytes;
    if (bytes != store->settled_bytes) {
        store->slot_bytes[store->charged] += (int64_t)(bytes - store->settled_bytes);
        store->settled_bytes = bytes;
    }
}

/* Memory that is allocated or freed from here on counts for this slot. */
static inline void store_charge(struct store *store, uint16_t slot) {
    if (store->slot_bytes != NULL) {
        store_settle(store);
        store->charged = slot - store->slot_first;
        __builtin_prefetch(&store->slot_bytes[store->charged], 1); /* for the next settling */
    }
}

/* The heap has grown by this many bytes, which may be negative, and which belong to no slot. */
static inline void store_exempt(struct store *store, int64_t bytes) {
    if (store->slot_bytes != NULL) {
        store->settled_bytes += (size_t)bytes;
    }
}

/* Adds to the slot's estimated share of exempt memory. The caller later subtracts the same
 * amount. */
static inline void store_charge_share(struct store *store, uint16_t slot, int64_t bytes) {
    if (store->slot_bytes != NULL) {
        store->slot_bytes[slot - store->slot_first] += bytes;
    }
}

/* The store counts. */
static inline uint64_t store_slot_bytes(struct store *store, uint16_t slot) {
    store_settle(store);
    int64_t bytes = store->slot_bytes[slot - store->slot_first];
    return bytes < 0 ? 0 : (uint64_t)bytes;
}

#endif
