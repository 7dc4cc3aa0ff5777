/* Eviction: which key of one store goes first when memory is short, by maxmemory-policy.
 *
 *   allkeys-lru, volatile-lru        the longest without access, in seconds
 *   allkeys-lfu, volatile-lfu        the lowest access counter, decayed
 *   *-adaptive                       the fewest expected hits per byte: adaptive/adaptive.h
 *   volatile-ttl                     the first to expire
 *   allkeys-random, volatile-random  any, of the used databases in turn
 *
 * The best is found as in Redis: not exactly, but among samples. Each pick takes maxmemory-samples
 * entries of each database by chance, or some more, and keeps the best that it ever met in a pool
 * of EVICTION_POOL_SIZE. The adaptive policies need more samples, and take most of them from a walk
 * through the store, which is cheaper and does not repeat keys.
 *
 * The pool holds addresses, not keys: an entry that is gone, or was used since, is not what it was
 * when it came in, and is passed over. An address is never followed before the table says that it
 * is still an entry's.
 *
 * Volatile keys have no index of their own. They are found among samples of all keys, or, where
 * they are few, in any slot that has some, behind a position that goes round: so a pick does a
 * bounded work, may find none, and finds one after some more picks.
 *
 * Keys of hidden slots and of pinned slots (pins.h) are never picked.
 *
 * Called by the store's owner only.
 */
#ifndef TARN_STORE_EVICTION_H
#define TARN_STORE_EVICTION_H

#include "core/store/cold/cold_walk.h"
#include "core/store/eviction_offer.h"
#include "core/store/store.h"

#define EVICTION_POOL_SIZE 16
#define EVICTION_WALK_SAMPLES 20
/* Tries by chance, then buckets that are searched, for one volatile entry. */
#define EVICTION_TRIES_MAX 8
#define EVICTION_BUCKETS_MAX 32

struct eviction_candidate {
    const struct entry *entry; /* maybe gone */
    uint64_t score;            /* the higher, the better to evict */
    uint64_t hash;
    uint32_t database;
    uint16_t slot;
};

struct eviction_pool {
    struct eviction_candidate candidates[EVICTION_POOL_SIZE]; /* by ascending score */
    uint32_t count;
    enum maxmemory_policy policy; /* that the scores are of */
    uint32_t database;            /* where the last random victim was */
    uint32_t victim_database;     /* of the last pick, under any policy */
    uint64_t position;            /* of the search for volatile entries: table_scan()'s */
    uint64_t buckets;             /* searched so far: work, counted */
    uint32_t turn_left;           /* evictions until the stores are compared again */
    /* For the adaptive policies. */
    struct cold_walk walk;
    uint64_t usual_score; /* a moving average of the victims' scores */
};

struct eviction_victim {
    struct entry *entry;
    uint32_t database;
    uint16_t slot;
};

/* The properties of a key that policies rank by. */
struct eviction_traits {
    uint32_t access;
    size_t size_bytes;
    int64_t expiry_ms;
};

/* Returns a key's score under the store's policy. The highest score is evicted first. Scores
 * do not exceed EVICTION_SCORE_MAX. */
uint64_t eviction_score(const struct store *store, const struct eviction_traits *traits);
/* Estimates the bytes that evicting the entry would free, in memory and in tiered storage. */
size_t eviction_size_bytes(const struct store *store, const struct entry *entry);

/* False: none was found. Changes no data, but trims the database of the previous victim. */
bool eviction_pick(struct store *store, struct eviction_victim *victim);

/* Samples some entries without picking one, for eviction_best(). */
void eviction_look(struct store *store);
/* Returns the store's offer (eviction_offer.h), based on the samples so far. */
uint64_t eviction_best(struct store *store);

/* Whether the victim should stay, because another store has a clearly better one. `other_offer` is
 * that store's eviction_best(). */
bool eviction_defers(const struct store *store, const struct eviction_victim *victim,
                     uint64_t other_offer);
/* Counts an eviction from one of `store_count` stores. Returns true if the store's turn is over, so
 * that all offers must be renewed and compared first. A turn covers a small share of the keys. */
bool eviction_ends_turn(struct store *store, uint32_t store_count);

/* There are keys that the policy allows to evict, though a pick may not have found them yet. */
bool eviction_is_possible(const struct store *store);

/* Returns the memory of the adaptive policy and of the shadow cache. */
size_t eviction_history_bytes(const struct store *store);

#endif
