/* Spread keys: the keys that belong to the owner of their slot in a cluster, and move with it.
 *
 * The databases in store.sharded are spread over the slots. Every other database is whole
 * (unsharded), and belongs to the owner of SLOT_ANCHOR.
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

/* Flags that select databases by kind. */
enum { DATABASES_SHARDED = 1, DATABASES_UNSHARDED = 2 };

/* Advances *database to the first database of these kinds at or after it. Returns false if the
 * store has no such database. */
static inline bool store_seek_database(const struct store *store, unsigned kinds,
                                       uint32_t *database) {
    uint32_t end = kinds == 0 ? 0 : store->database_count;
    if (kinds == DATABASES_SHARDED && store->sharded != NULL && store->sharded->end < end) {
        end = store->sharded->end;
    }
    for (; *database < end; ++*database) {
        const bool is_sharded = store_is_sharded(store, *database);
        if ((kinds & (is_sharded ? DATABASES_SHARDED : DATABASES_UNSHARDED)) != 0) {
            return true;
        }
    }
    return false;
}

/* Returns the slot whose owner has the keys of this database and slot. */
static inline uint16_t store_owning_slot(const struct store *store, uint32_t database,
                                         uint16_t slot) {
    return store_is_sharded(store, database) ? slot : SLOT_ANCHOR;
}

/* Returns the kinds of databases in which the keys of `slot` move with a batch of slots. A batch of
 * NULL stands for all keys. */
unsigned store_batch_kinds(const struct slot_set *batch, uint16_t slot);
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
