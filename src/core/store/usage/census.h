/* Census: estimates the keys and the memory of each key pattern, with a bounded amount of work.
 *
 *   census_new() -> census_count() for each store -> census_step() for one store after the other
 *                -> census_traffic() -> census_finish() -> census_free()
 *
 *  1. The keys in a store's list of large values are all counted. Of the other keys, those in every
 *     n-th hash bucket are counted n times. The estimate is unbiased whatever the list contains.
 *  2. A census only reads. It reads no cold value, and changes no access data.
 *  3. It keeps no pointer into a store, so anything may change between two steps.
 *  4. Its memory is mapped, and does not count toward maxmemory. A census thus evicts no key.
 *
 * One thread at a time. A function that takes a store needs that store's lock.
 */
#ifndef TARN_STORE_CENSUS_H
#define TARN_STORE_CENSUS_H

#include "core/store/store.h"
#include "core/store/usage/pattern_traffic.h"

#define CENSUS_SAMPLE_KEYS ((uint64_t)1024 * 1024)
#define CENSUS_REPORTED_GROUPS_MAX 250
#define CENSUS_LARGEST_KEYS_MAX 20
#define CENSUS_NAME_BYTES_MAX 256

struct largest_key {
    uint64_t bytes;
    uint64_t disk_bytes;
    uint32_t database;
    enum value_type type;
    bool has_ttl;
    bool is_cut; /* the key is longer than its name here */
    size_t length;
    char name[CENSUS_NAME_BYTES_MAX];
};

struct census_result {
    bool is_exact;  /* every key was counted */
    double seconds; /* that the requests cover; at least 1 */
    size_t groups_count;
    struct key_group groups[CENSUS_REPORTED_GROUPS_MAX]; /* by bytes, descending */
    struct key_group other;                              /* the sum of all other groups */
    size_t largest_count;
    struct largest_key largest[CENSUS_LARGEST_KEYS_MAX]; /* the largest first */
};

struct census;

struct census_plan {
    uint64_t sample_keys; /* about so many are looked at, and a few more in small databases */
    uint64_t seed;
    double shards; /* the node has one part in this many of the slots */
};

struct census *census_new(const struct census_plan *plan);
void census_free(struct census *census);

/* Adds the store's size to the totals that determine the sampling rates. */
void census_count(struct census *census, const struct store *store);
/* Looks at a few dozen keys. Returns true if the store is done. */
bool census_step(struct census *census, const struct store *store);
/* Returns the place to which the caller copies the node's traffic. */
struct pattern_traffic *census_traffic(struct census *census);
/* Compresses the sampled values and folds the patterns, which can take tens of milliseconds. */
void census_finish(struct census *census, struct census_result *result);

#endif
