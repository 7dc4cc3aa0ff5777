/* Pair set: an ordered set of pairs of a 64-bit key and a 32-bit value, in a sequence. A pair's
 * rank is the number of pairs before it, and is valid until the set changes.
 *
 * A zeroed set is empty, and an empty set has no memory. Thread: the store's.
 */
#ifndef TARN_SEARCH_PAIR_SET_H
#define TARN_SEARCH_PAIR_SET_H

#include "base/structures/sequence.h"

struct pair {
    uint64_t key;
    uint32_t value;
} __attribute__((packed));

struct pair_set {
    struct sequence pairs;
};

/* Pairs with consecutive ranks. */
struct pair_run {
    const struct pair *pairs;
    size_t count;
};

/* The kind of sequences of pairs, whose hint is the key. */
extern const struct sequence_kind pair_kind;

static inline uint64_t pair_set_count(const struct pair_set *set) {
    return set->pairs.count;
}

/* Both functions do nothing if the set already is as requested. */
void pair_set_add(struct pair_set *set, struct heap *heap, struct pair pair);
void pair_set_remove(struct pair_set *set, struct heap *heap, struct pair pair);

/* Returns the rank of the first pair that is not less than this one, or the count. */
uint64_t pair_set_rank(const struct pair_set *set, struct pair pair);
/* Returns at least one pair from this rank on, or none if the rank is the count. */
struct pair_run pair_set_read(const struct pair_set *set, uint64_t rank);

static inline struct pair pair_set_first(const struct pair_set *set) {
    ASSERT(pair_set_count(set) > 0);
    return pair_set_read(set, 0).pairs[0];
}

/* Frees one leaf of a set that is no longer read. Returns false if nothing was left. */
bool pair_set_free_leaf(struct pair_set *set, struct heap *heap);

static inline bool pair_set_relocate(struct pair_set *set, struct relocation *relocation) {
    return sequence_relocate(&set->pairs, NULL, relocation);
}

/* Returns a key that is ordered like the number, which is not NaN. Both zeros have one key. */
uint64_t pair_key_of_number(double number);

#endif
