/* Key sample: records about a fixed-size random subset of keys, whether or not the keys exist.
 *
 * A key belongs to the subset if its hash is at most a threshold. The sample therefore sees every
 * event of its keys. Source: Waldspurger et al.,
 * Efficient MRC Construction with SHARDS, FAST 2015.
 *
 * The records have the indexes 0 to count - 1. The owner keeps their contents in an array.
 * A zeroed sample is empty. One thread at a time.
 */
#ifndef TARN_STORE_KEY_SAMPLE_H
#define TARN_STORE_KEY_SAMPLE_H

#include <stdint.h>

#define KEY_SAMPLE_RECORDS_MAX 4096
#define KEY_SAMPLE_CHAINS (KEY_SAMPLE_RECORDS_MAX / 2)
#define KEY_SAMPLE_NONE UINT32_MAX

struct key_sample {
    uint32_t count;
    uint32_t tags[KEY_SAMPLE_RECORDS_MAX];
    /* Hash chains. A link is an index plus 1, and 0 ends a chain. */
    uint16_t heads[KEY_SAMPLE_CHAINS];
    uint16_t links[KEY_SAMPLE_RECORDS_MAX];
};

/* Combines a key's hash with its database. All functions below take this identity. */
static inline uint64_t key_identity(uint32_t database, uint64_t hash) {
    return (hash + database) * UINT64_C(0x9e3779b97f4a7c15);
}

/* Whether the key belongs to the subset. A threshold of UINT32_MAX covers all keys. */
static inline bool key_sample_covers(uint32_t threshold, uint64_t identity) {
    return identity >> 32 <= threshold;
}

/* Whether this threshold covers a record's key. */
bool key_sample_covers_record(const struct key_sample *sample, uint32_t index, uint32_t threshold);

/* Returns the index of the key's record, or KEY_SAMPLE_NONE. */
uint32_t key_sample_find(const struct key_sample *sample, uint64_t identity);
/* Adds a record and returns its index. The sample must not be full. */
uint32_t key_sample_add(struct key_sample *sample, uint64_t identity);
/* Removes a record. The last record takes its index, so the owner must then move the contents from
 * index `count` to `index`. */
void key_sample_remove(struct key_sample *sample, uint32_t index);

#endif
