/* Spread keys: the keys that belong to the owner of their slot in a cluster, and move with it.
 *
 *   database   0 ... spread_databases - 1 | spread_databases ... database_count - 1
 *              spread over the slots      | whole, at the owner of SLOT_ANCHOR
 *
 * A key of a whole database is stored under its own slot, too. So a slot's tables can belong to
 * different shards. Without a cluster all databases count as spread.
 *
 * Thread: the store's.
 */
#ifndef TARN_STORE_SPREAD_KEYS_H
#define TARN_STORE_SPREAD_KEYS_H

#include "core/store/slot_set.h"
#include "core/store/store.h"

/* The databases from `first` up to, but without, `end`. */
struct database_range {
    uint32_t first;
    uint32_t end;
};

/* Returns the slot whose owner has the keys of this database and slot. */
static inline uint16_t store_owning_slot(const struct store *store, uint32_t database,
                                         uint16_t slot) {
    return database < store->spread_databases ? slot : SLOT_ANCHOR;
}

/* Returns the databases in which the keys of `slot` move with a batch of slots. A batch of NULL
 * stands for all keys. */
struct database_range store_batch_databases(const struct store *store, const struct slot_set *batch,
                                            uint16_t slot);
/* Returns the number of the slot's keys that move with the batch. */
uint64_t store_batch_keys(const struct store *store, const struct slot_set *batch, uint16_t slot);

/* Returns the number of the slot's keys in all spread databases, hidden or not. */
uint64_t store_spread_keys(const struct store *store, uint16_t slot);
/* Returns the number of the store's keys in all whole databases. */
uint64_t store_whole_keys(const struct store *store);

/* Returns the memory of the slot's spread keys. Memory is counted per slot (slot_memory.h). So if
 * the slot has keys of whole databases, too, the result is the spread keys' share by number.
 * Values on disk count like memory. */
uint64_t store_spread_bytes(struct store *store, uint16_t slot);

#endif
