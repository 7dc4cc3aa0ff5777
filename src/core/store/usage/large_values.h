/* Large values: a bounded list of a store's largest keys, which a uniform sample would miss.
 *
 *  1. A row is a hint. It has a slot and a key's hash, and stands for that key in every database.
 *     Deletions, flushes and SWAPDB therefore need not update the list.
 *  2. A value that arrives as a whole is offered at once. A collection that grows is measured at
 *     random intervals of at most LARGE_VALUE_BYTES_MIN of the store's growth.
 *  3. The list grows with the store, up to LARGE_VALUES_MAX rows. In a full bucket, a new value
 *     replaces a stale row or a smaller value.
 *
 * Thread: the store's.
 */
#ifndef TARN_STORE_LARGE_VALUES_H
#define TARN_STORE_LARGE_VALUES_H

#include "core/store/place.h"

#define LARGE_VALUE_BYTES_MIN BLOCK_BYTES_MIN
#define LARGE_VALUE_HUGE_BYTES ((size_t)1024 * 1024)
#define LARGE_VALUES_MAX 16384

struct large_value {
    uint64_t hash;
    uint64_t bytes : 48; /* the largest size that was offered; 0 in an unused row */
    uint64_t slot : 16;
};

struct large_values {
    uint32_t count; /* of rows: a power of two */
    struct large_value rows[];
};

/* Offers a key of at least LARGE_VALUE_BYTES_MIN. The key need not be in its table yet. */
void large_values_offer(struct store *store, uint16_t slot, uint64_t hash, size_t bytes);
/* Offers the key at the place, if it exists and is large. It has just grown by `known_bytes`; 0
 * means that it has arrived as a whole. */
void large_values_measure(const struct place *place, size_t known_bytes);

/* Call it after a change of the key, with the heap's used_bytes from before that change. */
static inline void large_values_note_growth(const struct place *place, size_t heap_bytes) {
    struct store *store = place->store;
    const int64_t growth = (int64_t)(store->heap.used_bytes - heap_bytes);
    if (growth > 0) {
        store->large_countdown -= growth;
        if (UNLIKELY(store->large_countdown <= 0)) {
            large_values_measure(place, (size_t)growth);
        }
    }
}

/* Whether a row can stand for this entry. Reads only the entry's header. */
bool large_value_is_possible(const struct entry *entry);
/* Returns the entry that a row stands for in this database, or NULL. */
const struct entry *large_value_find(const struct store *store, uint32_t database,
                                     const struct large_value *row);
/* Whether a list of `count` rows has this hash. The list may be a copy, or empty. */
bool large_values_have(const struct large_value *rows, uint32_t count, uint64_t hash);

#endif
