/* Hidden slots: slots whose keys a node stores but does not own, because a move is bringing them or
 * has taken them away. Commands that list or count keys leave them out, and they neither expire nor
 * are evicted. The log, images and digests treat them like all others. The whole databases of a
 * cluster are hidden with SLOT_ANCHOR, in every store (spread_keys.h).
 *
 * store.hidden has a bit for each slot of the store, and then one for the whole databases.
 *
 * Thread: the store's.
 */
#ifndef TARN_STORE_HIDDEN_SLOTS_H
#define TARN_STORE_HIDDEN_SLOTS_H

#include "core/store/slot_set.h"
#include "core/store/store.h"

/* Hides the store's keys that belong to these slots, and shows all others. */
void store_hide_slots(struct store *store, const struct slot_set *slots);

/* Whether the slot's keys in this database are hidden. */
static inline bool store_hides(const struct store *store, uint32_t database, uint32_t slot) {
    if (LIKELY(store->hidden == NULL)) {
        return false;
    }
    const uint32_t index =
        store_is_sharded(store, database) ? slot - store->slot_first : store->slot_count;
    return (store->hidden[index / 64] >> index % 64 & 1) != 0;
}

/* Whether the database is a whole one, and hidden. */
static inline bool store_hides_whole(const struct store *store, uint32_t database) {
    return !store_is_sharded(store, database) && store_hides(store, database, store->slot_first);
}

/* Return the first slot at or behind `slot` that has keys and is hidden, or visible; or SLOTS. */
uint32_t store_next_hidden_slot(const struct store *store, uint32_t database, uint32_t slot);
uint32_t store_next_visible_slot(const struct store *store, uint32_t database, uint32_t slot);

/* Return how many keys, or keys with an expiry, are in slots that are not hidden. */
uint64_t store_visible_keys(const struct store *store, uint32_t database);
uint64_t store_visible_volatile_keys(const struct store *store, uint32_t database);

/* Returns any visible entry with equal chance, or NULL. */
struct entry *store_random_visible(const struct store *store, uint32_t database,
                                   struct random *random);

#endif
