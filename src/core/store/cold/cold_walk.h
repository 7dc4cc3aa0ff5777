/* Cold walk: a walk over the cells of a store, for the sweep and for compaction. The walk goes
 * through each database, incoming ones too, slot after slot.
 *
 * The store may change between two steps. The walk may then miss a key, or visit a key twice.
 */
#ifndef TARN_STORE_COLD_WALK_H
#define TARN_STORE_COLD_WALK_H

#include "core/store/store.h"

/* The cells that one step visits at most, apart from the rest of a bucket. */
#define COLD_WALK_CELLS 2048

/* A zeroed walk stands at the store's first cell. */
struct cold_walk {
    uint32_t database;
    uint32_t slot;
    uint32_t bucket;
    uint32_t cell; /* in the bucket's chain */
};

struct cold_walk_plan {
    uint16_t slot_min;
    uint16_t slot_max;
    /* May replace the cell's entry, but may not add or remove keys. False ends the step. */
    bool (*visit)(void *context, const struct cold_walk *walk, struct table_cell *cell);
    void *context;
};

/* Visits the next cells. Returns true at the end of the store, and then stands at its begin. */
bool cold_walk_step(struct cold_walk *walk, const struct store *store,
                    const struct cold_walk_plan *plan);

#endif
