/* Bucket walk: visits each bucket of a table once, as it was when the walk began, while the table
 * changes. The owner claims and visits a bucket before that bucket changes, splits or merges.
 * Buckets that were added later have only elements that are new or were visited.
 *
 * One thread: the store's.
 */
#ifndef TARN_STORE_BUCKET_WALK_H
#define TARN_STORE_BUCKET_WALK_H

#include "base/memory.h"
#include "base/structures/table.h"

struct bucket_walk {
    struct table *table;
    uint32_t bucket_count; /* when the walk began */
    uint32_t next;
    uint64_t *early; /* a bit for each bucket that was visited before its turn, or NULL */
};

static inline void bucket_walk_begin(struct bucket_walk *walk, struct table *table) {
    *walk = (struct bucket_walk){.table = table, .bucket_count = table->bucket_count};
}

static inline bool bucket_walk_is_early(const struct bucket_walk *walk, uint32_t index) {
    return walk->early != NULL && (walk->early[index / 64] >> index % 64 & 1) != 0;
}

/* Whether the bucket may change without a visit. */
static inline bool bucket_walk_has_done(const struct bucket_walk *walk, uint32_t index) {
    return index < walk->next || index >= walk->bucket_count || bucket_walk_is_early(walk, index);
}

/* Takes a bucket out of turn. Returns whether the caller has to visit it. */
static inline bool bucket_walk_claim(struct bucket_walk *walk, uint32_t index) {
    if (bucket_walk_has_done(walk, index)) {
        return false;
    }
    if (walk->early == NULL) {
        walk->early = memory_alloc_zeroed((walk->bucket_count / 64 + 1) * sizeof(uint64_t));
    }
    walk->early[index / 64] |= UINT64_C(1) << index % 64;
    return true;
}

/* Takes the next bucket to visit. Returns false if there is none. */
static inline bool bucket_walk_next(struct bucket_walk *walk, uint32_t *index) {
    /* Buckets that no longer exist were visited before they were merged. */
    while (walk->next < walk->bucket_count && walk->next < walk->table->bucket_count) {
        *index = walk->next++;
        if (!bucket_walk_is_early(walk, *index)) {
            return true;
        }
    }
    walk->next = walk->bucket_count;
    return false;
}

/* Call before visiting a bucket. Prefetches `bytes` of each element of the next bucket. */
static inline void bucket_walk_prefetch(const struct bucket_walk *walk, uint32_t index,
                                        uint32_t bytes) {
    if (index == 0) {
        table_prefetch_bucket(walk->table, index, bytes);
    }
    if (index + 1 < walk->table->bucket_count) {
        table_prefetch_bucket(walk->table, index + 1, bytes);
    }
}

static inline void bucket_walk_end(struct bucket_walk *walk) {
    memory_free(walk->early);
    walk->early = NULL;
}

#endif
