/* Past load: takes items (past_items.h) into the store of a part, and sees when it is too large.
 * For past.c. Thread: the past's.
 */
#ifndef TARN_PAST_PAST_LOAD_H
#define TARN_PAST_PAST_LOAD_H

#include "core/undo/past_items.h"
#include "core/undo/past_names.h"

struct past_load {
    struct past_items *items;
    const struct past_names *names;
    struct store *store;
    size_t bytes_max; /* of the store, without its largest key */
    bool is_too_large;
    /* The name whose keys have made the store grow more than all others together, and by how much
     * more. Source: Boyer and Moore, MJRTY: a fast majority vote algorithm, 1981. */
    uint64_t largest_hash;
    size_t largest_lead_bytes;
};

/* A past_visitor's function for a struct past_load. False: the store is too large, or a sentence is
 * appended to the plan's report. */
bool past_load_item(void *context, const struct past_item *item);

/* Its look_ahead: fetches the keys into the cache together. */
void past_load_look_ahead(void *context, const struct past_item *items, size_t count);

/* Frees a store at the pace. */
void past_load_free_store(const struct past_pace *pace, struct store *store);

#endif
