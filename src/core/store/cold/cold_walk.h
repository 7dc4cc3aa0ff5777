/* Cold walk: a walk over the cells of a store, for the sweep and for compaction. The walk goes
 * through each database, incoming ones too, slot after slot.
 *
 * The store may change between two steps. The walk may then miss a key, or visit a key twice.
 */
#ifndef TARN_STORE_COLD_WALK_H
#define TARN_STORE_COLD_WALK_H

#include "core/store/place.h"

/* The cells that one step visits at most, apart from the rest of a bucket. */
#define COLD_WALK_CELLS 2048

/* A zeroed walk stands at the store's first cell. */
struct cold_walk {
    uint32_t database;
    uint32_t slot;
    uint32_t bucket;
    uint32_t cell; /* in the bucket's chain */
};

/* May replace the cell's entry, but may not add or remove keys. False ends the step. */
typedef bool (*cold_walk_visit)(void *context, const struct cold_walk *walk,
                                struct table_cell *cell);

struct cold_walk_plan {
    uint16_t slot_min;
    uint16_t slot_max;
    cold_walk_visit visit;
    void *context;
};

/* Returns a plan for all slots of the store. */
static inline struct cold_walk_plan cold_walk_plan_all(const struct store *store,
                                                       cold_walk_visit visit, void *context) {
    return (struct cold_walk_plan){
        .slot_min = (uint16_t)store->slot_first,
        .slot_max = (uint16_t)(store->slot_first + store->slot_count - 1),
        .visit = visit,
        .context = context,
    };
}

/* Returns the place of a visited cell, without its key and hash. */
static inline struct place cold_walk_place(const struct cold_walk *walk, struct store *store,
                                           struct table_cell *cell) {
    return (struct place){
        .store = store, .cell = cell, .database = walk->database, .slot = (uint16_t)walk->slot};
}

/* Visits the next cells. Returns true at the end of the store, and then stands at its begin. */
bool cold_walk_step(struct cold_walk *walk, const struct store *store,
                    const struct cold_walk_plan *plan);

#endif
