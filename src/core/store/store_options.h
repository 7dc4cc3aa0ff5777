/* The store's options: memory limit and eviction, expiry, lazy freeing, and the sizes up to which a
 * collection keeps its compact encoding. Plain fields, read by any worker, written only under a
 * stop of all workers; see base/option.h. The rows are in store_options.c. Numbers from 0 up unless
 * said. Snapshots and undo copy the struct by assignment, so no field may own memory.
 */
#ifndef TARN_STORE_STORE_OPTIONS_H
#define TARN_STORE_STORE_OPTIONS_H

#include "base/option.h"

enum maxmemory_policy {
    MAXMEMORY_NO_EVICTION,
    MAXMEMORY_VOLATILE_LRU,
    MAXMEMORY_VOLATILE_LFU,
    MAXMEMORY_VOLATILE_RANDOM,
    MAXMEMORY_VOLATILE_TTL,
    MAXMEMORY_VOLATILE_ADAPTIVE,
    MAXMEMORY_VOLATILE_LRM,
    MAXMEMORY_ALLKEYS_LRM,
    MAXMEMORY_ALLKEYS_LRU,
    MAXMEMORY_ALLKEYS_LFU,
    MAXMEMORY_ALLKEYS_RANDOM,
    MAXMEMORY_ALLKEYS_ADAPTIVE,
};

static inline bool maxmemory_policy_is_adaptive(enum maxmemory_policy policy) {
    return policy == MAXMEMORY_VOLATILE_ADAPTIVE || policy == MAXMEMORY_ALLKEYS_ADAPTIVE;
}

static inline bool maxmemory_policy_is_lfu(enum maxmemory_policy policy) {
    return policy == MAXMEMORY_VOLATILE_LFU || policy == MAXMEMORY_ALLKEYS_LFU;
}

/* Least recently modified: only a change of a key counts as its use. */
static inline bool maxmemory_policy_is_lrm(enum maxmemory_policy policy) {
    return policy == MAXMEMORY_VOLATILE_LRM || policy == MAXMEMORY_ALLKEYS_LRM;
}

/* The key with the longest idle time is evicted. That holds for the LRM policies, too. */
static inline bool maxmemory_policy_is_lru(enum maxmemory_policy policy) {
    return policy == MAXMEMORY_VOLATILE_LRU || policy == MAXMEMORY_ALLKEYS_LRU ||
           maxmemory_policy_is_lrm(policy);
}

static inline bool maxmemory_policy_is_random(enum maxmemory_policy policy) {
    return policy == MAXMEMORY_VOLATILE_RANDOM || policy == MAXMEMORY_ALLKEYS_RANDOM;
}

/* Only keys with an expiry may be evicted. */
static inline bool maxmemory_policy_is_volatile(enum maxmemory_policy policy) {
    return policy >= MAXMEMORY_VOLATILE_LRU && policy <= MAXMEMORY_VOLATILE_LRM;
}

#define MAXMEMORY_SAMPLES_MAX 64
constexpr unsigned SEARCH_DIALECT_MAX = 4;

struct store_options {
    int64_t maxmemory;         /* bytes; 0 is no limit. The server derives it from the next field */
    int64_t maxmemory_setting; /* the option: bytes, or -75 for 75 % of the available memory */
    enum maxmemory_policy maxmemory_policy;
    int64_t maxmemory_samples;           /* 1 to MAXMEMORY_SAMPLES_MAX */
    int64_t maxmemory_eviction_tenacity; /* 0 to 100 */
    int64_t lfu_log_factor;
    int64_t lfu_decay_time; /* minutes */
    bool activedefrag;
    bool value_compression;

    int64_t cold_size_max; /* bytes of all cold files; 0: no value goes to disk */
    bool cold_spills_all;  /* for tests */

    int64_t active_expire_effort; /* 1 to 10 */

    int64_t proto_max_bulk_len; /* bytes of the longest string value, and of one argument */

    int64_t hash_max_listpack_entries;
    int64_t hash_max_listpack_value; /* bytes */
    int64_t list_max_listpack_size;  /* entries, or -1 to -5: 4, 8, 16, 32, 64 KiB */
    int64_t list_compress_depth;
    int64_t set_max_intset_entries;
    int64_t set_max_listpack_entries;
    int64_t set_max_listpack_value; /* bytes */
    int64_t zset_max_listpack_entries;
    int64_t zset_max_listpack_value; /* bytes */
    int64_t hll_sparse_max_bytes;    /* with the header of 16 */
    int64_t stream_node_max_bytes;
    int64_t stream_node_max_entries;
    int64_t stream_idmp_duration; /* seconds */
    int64_t stream_idmp_maxsize;  /* messages */

    /* Defaults of new Bloom filters, and the limit of their size. */
    int64_t bloom_capacity;
    int64_t bloom_expansion;
    double bloom_error;
    double bloom_tightening;
    int64_t bloom_bytes_max;
    int64_t json_path_work_limit; /* 0: no limit */
    int64_t search_default_dialect;
};

extern const struct option_table store_option_table;

static inline void store_options_init(struct store_options *options) {
    option_table_init(&store_option_table, options);
}

static inline void store_options_clear(struct store_options *options) {
    option_table_clear(&store_option_table, options);
}

#endif
