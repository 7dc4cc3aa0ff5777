/* Eviction offer: what a store could evict next, in one word that other workers read without a
 * lock.
 *
 *   BITS    MEANING
 *   16-63   the score of the store's best candidate (eviction.h)
 *   10-15   the number of evictable keys: a binary exponent
 *   0-9     its mantissa
 *
 * A higher score makes a higher offer. Offers are comparable only under the same policy.
 */
#ifndef TARN_STORE_EVICTION_OFFER_H
#define TARN_STORE_EVICTION_OFFER_H

#include <stdint.h>

#define EVICTION_OFFER_KEYS_BITS 16
#define EVICTION_OFFER_MANTISSA_BITS 10
#define EVICTION_SCORE_MAX ((UINT64_MAX >> EVICTION_OFFER_KEYS_BITS) - 1)

/* The store has nothing to evict. */
#define EVICTION_OFFER_NONE UINT64_C(0)
/* The store has not been sampled. This is the lowest real offer. */
#define EVICTION_OFFER_UNKNOWN UINT64_C(1)
/* The store has deleted data to free, which is better than any key. */
#define EVICTION_OFFER_GARBAGE ((EVICTION_SCORE_MAX + 1) << EVICTION_OFFER_KEYS_BITS | 1)

/* Returns the offer of a store with at least one evictable key. */
static inline uint64_t eviction_offer(uint64_t score, uint64_t keys) {
    const uint64_t excess = keys >> EVICTION_OFFER_MANTISSA_BITS;
    const uint64_t exponent = excess == 0 ? 0 : 64 - (uint64_t)__builtin_clzll(excess);
    return score << EVICTION_OFFER_KEYS_BITS | exponent << EVICTION_OFFER_MANTISSA_BITS |
           keys >> exponent;
}

static inline uint64_t eviction_offer_score(uint64_t offer) {
    return offer >> EVICTION_OFFER_KEYS_BITS;
}

/* Returns the number of evictable keys, rounded down. */
static inline uint64_t eviction_offer_keys(uint64_t offer) {
    const uint64_t bits = offer % (1U << EVICTION_OFFER_KEYS_BITS);
    return bits % (1U << EVICTION_OFFER_MANTISSA_BITS) << (bits >> EVICTION_OFFER_MANTISSA_BITS);
}

#endif
