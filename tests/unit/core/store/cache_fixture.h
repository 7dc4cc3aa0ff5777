/* A cache without a server: a keyspace with a memory limit, numbered keys, and a client that
 * writes each key that it misses. A replica can receive the effects. Needs no Check. */
#ifndef TARN_TESTS_UNIT_STORE_CACHE_FIXTURE_H
#define TARN_TESTS_UNIT_STORE_CACHE_FIXTURE_H

#include "core/commands/effect.h"
#include "core/store/access.h"
#include "core/store/adaptive/rebase.h"
#include "core/store/eviction.h"
#include "core/store/shadow_cache.h"
#include "tests/unit/core/store/store_fixture.h"

#define CACHE_VALUE_BYTES_MAX 200000

struct cache {
    /* Tests may change these between requests. */
    size_t limit_bytes;
    size_t value_bytes;
    int64_t expiry_ms;
    uint32_t database;
    struct cache *replica;

    struct store_options options;
    struct keyspace *keyspace;
    struct store *store;
    struct random random;
    struct fixture_key key; /* of the last cache_place() */
    unsigned reads;
    unsigned misses;
};

/* Finishes the sweeps that are due, as a primary does. */
static inline void cache_settle(struct cache *cache) {
    while (rebase_step(cache->store, false)) {
    }
}

static inline void cache_set_policy(struct cache *cache, enum maxmemory_policy policy) {
    cache->options.maxmemory_policy = policy;
    rebase_follow_policy(cache->keyspace);
}

/* Opens a cache that holds about `keys` keys of the initial value size. */
static inline void cache_open(struct cache *cache, enum maxmemory_policy policy, size_t keys) {
    *cache = (struct cache){
        .limit_bytes = keys * 1024,
        .value_bytes = 940,
        .expiry_ms = ENTRY_NO_EXPIRY,
        .options = {.maxmemory_samples = 5, .lfu_log_factor = 10, .lfu_decay_time = 1},
    };
    cache->keyspace = keyspace_new(&cache->options, 1, FIXTURE_DATABASES, (uint64_t[]){1, 2});
    cache->store = cache->keyspace->stores[0];
    store_tick(cache->store, FIXTURE_NOW_MS);
    random_seed(&cache->random, 3);
    cache_set_policy(cache, policy);
}

static inline void cache_close(struct cache *cache) {
    keyspace_free(cache->keyspace);
}

static inline struct place cache_find(const struct cache *cache, uint32_t database,
                                      struct span key) {
    return store_fixture_place(&(struct store_fixture){.store = cache->store}, database, key);
}

static inline struct place cache_place(struct cache *cache, unsigned key) {
    cache->key = fixture_key("key:", key);
    return cache_find(cache, cache->database, span_of_string(cache->key.text));
}

static inline void cache_apply(struct cache *cache, struct place place,
                               const struct effect *effect) {
    if (cache->replica != NULL) {
        struct place copy = cache_find(cache->replica, place.database, place.key);
        rebase_step(copy.store, true);
        effect_apply(&copy, effect);
    }
    effect_apply(&place, effect);
}

/* Evicts keys until the data fits the limit. */
static inline void cache_evict(struct cache *cache) {
    while (cache->store->heap.used_bytes > cache->limit_bytes) {
        struct eviction_victim victim;
        ASSERT(eviction_is_possible(cache->store));
        if (eviction_pick(cache->store, &victim)) {
            struct span key = entry_key(victim.entry);
            key.bytes = memcpy(cache->key.text, key.bytes, key.length);
            const struct place place = cache_find(cache, victim.database, key);
            shadow_cache_add(&place);
            cache_apply(cache, place,
                        &(struct effect){.kind = EFFECT_KEY_DELETE, .event = EVENT_EVICTED_ID});
        }
    }
}

static inline void cache_write(struct cache *cache, unsigned key) {
    static const char zeros[CACHE_VALUE_BYTES_MAX];
    cache_apply(cache, cache_place(cache, key),
                &(struct effect){.kind = EFFECT_VALUE_PUT,
                                 .value = span_of(zeros, cache->value_bytes),
                                 .expiry_ms = cache->expiry_ms});
    cache_evict(cache);
    rebase_step(cache->store, false);
}

/* Returns true for a hit. */
static inline bool cache_read(struct cache *cache, unsigned key) {
    struct place place = cache_place(cache, key);
    cache->reads++;
    if (place.cell == NULL) {
        cache->misses++;
        access_note_miss(&place, true);
        return false;
    }
    store_touch(&place, place_entry(&place));
    return true;
}

/* Reads a key, and writes it after a miss. Returns true for a hit. */
static inline bool cache_use(struct cache *cache, unsigned key) {
    const bool is_hit = cache_read(cache, key);
    if (!is_hit) {
        cache_write(cache, key);
    }
    return is_hit;
}

/* Uses the keys from `first` to before `end`. Returns the hits. */
static inline unsigned cache_scan(struct cache *cache, unsigned first, unsigned end) {
    unsigned hits = 0;
    for (unsigned key = first; key < end; key++) {
        hits += cache_use(cache, key);
    }
    return hits;
}

/* Counts the existing keys from `first` to before `end`, without using them. */
static inline unsigned cache_count(struct cache *cache, unsigned first, unsigned end) {
    unsigned count = 0;
    for (unsigned key = first; key < end; key++) {
        count += cache_place(cache, key).cell != NULL;
    }
    return count;
}

/* Uses keys below 32768 with a skewed popularity, and returns the misses. The clock advances fast
 * enough for LRU. `mixes_sizes`: values have 100 to 6,400 bytes. */
static inline unsigned cache_run_skewed(struct cache *cache, unsigned requests, bool mixes_sizes) {
    const unsigned before = cache->misses;
    for (unsigned i = 0; i < requests; i++) {
        const unsigned range = 256U << random_below(&cache->random, 8);
        const unsigned key = (unsigned)random_below(&cache->random, range);
        cache->value_bytes = mixes_sizes ? 100U << key % 7 : cache->value_bytes;
        store_tick(cache->store, cache->store->now_ms + 4);
        cache_use(cache, key);
    }
    return cache->misses - before;
}

#endif
