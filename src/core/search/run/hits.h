/* Hits: the best matches of a search, up to a capacity.
 *
 * Lifecycle: hits_init(); hits_add() for each match that hits_would_take(); hits_sort() until it
 * returns true; hits_free(). Until then, the items are a heap with the worst hit first.
 */
#ifndef TARN_SEARCH_HITS_H
#define TARN_SEARCH_HITS_H

#include "core/search/aggregate/property.h"

/* Each order ends with the key, so results do not depend on stores or shards. */
enum hit_criterion {
    HITS_BY_SCORE, /* descending, and then by ascending distance */
    HITS_BY_DISTANCE,
    HITS_BY_VALUE, /* hits without a value come last in both directions */
};

struct hit_order {
    enum hit_criterion criterion;
    bool is_descending; /* also reverses the order of the keys */
};

/* The place of a match in an order. A value that the search does not need is zero. */
struct rank {
    struct span key;
    double score;
    double distance;
    struct property value;
};

struct hit {
    struct rank rank; /* its texts are in `bytes` */
    /* Where the match was found. */
    uint64_t version;
    uint32_t row;
    uint8_t store;
    bool is_loaded;      /* `content` is set, or the hit is dropped */
    bool is_dropped;     /* its key no longer matches */
    struct span content; /* owned: row_reader.h */
    struct hit *next;    /* in its bucket */
    char bytes[];
};

struct hits {
    struct hit_order order;
    size_t capacity;
    struct hit **items;
    size_t count;
    size_t allocated_count;
    size_t heap_count; /* the first items, which form the heap */
    bool is_sorting;   /* the items after the heap are in their final places */
    size_t bytes;      /* of the hits and their contents */
    size_t content_bytes;
    /* With `has_unique_keys`, a hash table with `allocated_count` buckets. */
    bool has_unique_keys;
    struct hit **buckets;
    uint64_t secret;
};

/* Returns a negative number if `one` comes first, and 0 only for equal keys. */
int rank_compare(struct hit_order order, const struct rank *one, const struct rank *other);

void hits_init(struct hits *hits, struct hit_order order, size_t capacity);
/* Makes the list, which is still empty, refuse a key that it has already. */
void hits_keep_unique(struct hits *hits, uint64_t secret);
void hits_free(struct hits *hits);

/* Returns the hit that the next one replaces, or NULL if the list is not full. */
static inline const struct hit *hits_worst(const struct hits *hits) {
    return hits->count == hits->capacity && hits->count != 0 ? hits->items[0] : NULL;
}

/* Returns the memory of the list. */
static inline size_t hits_bytes(const struct hits *hits) {
    return hits->bytes +
           hits->allocated_count * sizeof(struct hit *) * (1U + hits->has_unique_keys);
}

/* Returns the hit of a key, or NULL. The keys must be unique, and no hit may have been
 * discarded. */
struct hit *hits_find(const struct hits *hits, struct span key);
bool hits_would_take(const struct hits *hits, const struct rank *rank);
/* Adds a hit with a copy of the rank, and frees the worst one if the list is full. */
struct hit *hits_add(struct hits *hits, const struct rank *rank);
/* Gives a hit a copy of its content. */
void hits_load(struct hits *hits, struct hit *hit, struct span content);

/* Sorts the items by `order`, which may differ from the order that has selected them. Returns false
 * if the work ran out first. */
bool hits_sort(struct hits *hits, struct hit_order order, int64_t *work_left);
/* Frees a sorted item early. */
void hits_discard(struct hits *hits, size_t index);

/* Appends a rank. `content` is NULL for a hit that is not loaded, which 0.5.0 cannot read. */
void hit_write(struct buffer *part, const struct rank *rank, const struct span *content);
/* Takes such a hit from the front of `rest`. The content is a text or null. Returns false if the
 * hit is invalid. */
[[nodiscard]] bool hit_read(struct span *rest, struct rank *rank, struct property *content);

#endif
