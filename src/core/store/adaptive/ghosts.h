/* Ghosts: the use counters of keys that were recently evicted, deleted or expired, so that a key
 * which returns does not start from zero.
 *
 * A ghost has 2 bytes: a fingerprint of 13 bits and the counter. A bucket holds its newest ghosts.
 * About one lookup in a thousand finds another key's ghost, which only affects the eviction order.
 * The table is divided into segments that are resized separately, to keep each step short.
 *
 * Keys are identities (key_sample.h). A zeroed table is empty. One thread at a time.
 */
#ifndef TARN_STORE_GHOSTS_H
#define TARN_STORE_GHOSTS_H

#include "core/store/adaptive/usage.h"

#define GHOST_SEGMENTS 64
#define GHOST_BUCKET_SIZE 8

struct ghost_bucket {
    uint16_t ghosts[GHOST_BUCKET_SIZE]; /* newest first; 0 is unused */
};

struct ghost_segment {
    struct ghost_bucket *buckets;
    uint32_t bucket_count;
    uint32_t additions; /* since the size was last reviewed */
};

struct ghosts {
    size_t size_bytes; /* of all buckets */
    uint32_t segment_buckets_max;
    struct ghost_segment segments[GHOST_SEGMENTS];
};

/* Frees all ghosts. */
void ghosts_clear(struct ghosts *ghosts);
/* Lets the table grow to about `count` ghosts. A table that is far larger is cleared. */
void ghosts_set_limit(struct ghosts *ghosts, uint64_t count);

/* Starts to load the memory that one of the next two functions will need for the key. */
void ghosts_prefetch(const struct ghosts *ghosts, uint64_t identity);
void ghosts_add(struct ghosts *ghosts, uint64_t identity, uint32_t counter);
/* Removes the key's ghost and stores its counter. Returns false if there is none. */
bool ghosts_take(struct ghosts *ghosts, uint64_t identity, uint32_t *counter);

#endif
