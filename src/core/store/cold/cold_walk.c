#include "core/store/cold/cold_walk.h"

/* Enough for the head and the locator of an entry with a short key. */
#define PREFETCH_BYTES 48
#define PREFETCH_BUCKETS 4

/* Visits the rest of the walk's bucket, and counts the cells. False: `visit` has ended the step. */
static bool visit_bucket(struct cold_walk *walk, const struct table *table,
                         const struct cold_walk_plan *plan, size_t *cells) {
    if (walk->bucket == 0) {
        table_prefetch_bucket(table, 0, PREFETCH_BYTES);
    }
    if (walk->bucket + 1 < table->bucket_count) {
        table_prefetch_bucket(table, walk->bucket + 1, PREFETCH_BYTES);
    }
    uint32_t cell = 0;
    for (struct table_bucket *bucket = table_bucket(table, walk->bucket); bucket != NULL;
         bucket = table_child(bucket)) {
        for (unsigned i = 0; i < table_bucket_elements(bucket); i++) {
            if (cell++ >= walk->cell && !plan->visit(plan->context, walk, &bucket->cells[i])) {
                walk->cell = cell;
                return false;
            }
        }
    }
    *cells += cell;
    walk->cell = 0;
    walk->bucket++;
    return true;
}

/* Goes on to the next slot that has keys, or to the next database. Prefetches the first buckets of
 * the slot after that. */
static void next_table(struct cold_walk *walk, const struct store *store,
                       const struct cold_walk_plan *plan) {
    const uint32_t from = walk->slot < plan->slot_min ? plan->slot_min : walk->slot + 1;
    const uint32_t slot = store_next_slot(store, walk->database, from);
    *walk = slot <= plan->slot_max ? (struct cold_walk){.database = walk->database, .slot = slot}
                                   : (struct cold_walk){.database = walk->database + 1};
    if (slot < plan->slot_max) {
        const struct table *next = store_table(store, walk->database, (uint16_t)(slot + 1));
        for (uint32_t i = 0; next != NULL && i < next->bucket_count && i < PREFETCH_BUCKETS; i++) {
            __builtin_prefetch(table_bucket(next, i));
        }
    }
}

bool cold_walk_step(struct cold_walk *walk, const struct store *store,
                    const struct cold_walk_plan *plan) {
    ASSERT(store_owns(store, plan->slot_min) && store_owns(store, plan->slot_max));
    for (size_t cells = 0; cells < COLD_WALK_CELLS; cells++) {
        if (walk->database == store_incoming(store, store->database_count)) {
            *walk = (struct cold_walk){0};
            return true;
        }
        const struct table *table = walk->slot < plan->slot_min
                                        ? NULL
                                        : store_table(store, walk->database, (uint16_t)walk->slot);
        if (table == NULL || walk->bucket >= table->bucket_count) {
            next_table(walk, store, plan);
        } else if (!visit_bucket(walk, table, plan, &cells)) {
            break;
        }
    }
    return false;
}
