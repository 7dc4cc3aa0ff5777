/* Shadow cache: estimates which misses twice the memory would have avoided, under any policy.
 *
 * Evicted keys enter an imaginary second cache that is as large as the store's data, and leave it
 * by the same policy. A miss that finds its key there is counted in statistics.avoidable_misses.
 * The cache has no values, and only a sample of the keys (key_sample.h), so its size is fixed. It
 * does not count toward maxmemory. Source: Waldspurger et al., Cache Modeling and Optimization
 * using Miniature Simulations, USENIX ATC 2017.
 *
 * store.shadow is NULL until the current policy has evicted a key. The caller has the store's lock.
 */
#ifndef TARN_STORE_SHADOW_CACHE_H
#define TARN_STORE_SHADOW_CACHE_H

#include "core/store/place.h"

/* Adds the key at the place, which is about to be evicted. */
void shadow_cache_add(const struct place *place);
void shadow_cache_forget_database(struct store *store, uint32_t database);
void shadow_cache_free(struct store *store);

/* The following two functions require store.shadow. */

/* A read has not found the key. */
void shadow_cache_note_miss(const struct place *place);
/* The key was written again, or deleted. */
void shadow_cache_forget(const struct place *place);

#endif
