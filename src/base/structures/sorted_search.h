/* Search in a sorted array of records whose keys are numbers.
 *
 * A binary search either mispredicts half of its branches, or waits for each comparison before it
 * can begin the next. This search has no branch that depends on the keys, and makes three
 * independent comparisons in each step. It is meant for arrays that are in the cache.
 */
#ifndef TARN_STRUCTURES_SORTED_SEARCH_H
#define TARN_STRUCTURES_SORTED_SEARCH_H

#include <stddef.h>
#include <stdint.h>

struct sorted_records {
    const void *first;
    size_t count;
    size_t record_bytes;
};

/* Returns how many records have a key below `sought`. `key_of` should be a constant, so that the
 * compiler inlines it. */
static inline __attribute__((always_inline)) size_t
sorted_search(struct sorted_records records, uint64_t (*key_of)(const void *record),
              uint64_t sought) {
    const char *first = records.first;
    const size_t size = records.record_bytes;
    size_t below = 0;
    size_t left = records.count;
    while (left >= 4) {
        const size_t quarter = left / 4;
        const char *at = first + (below + quarter - 1) * size;
        const size_t quarters = (size_t)(key_of(at) < sought) +
                                (size_t)(key_of(at + quarter * size) < sought) +
                                (size_t)(key_of(at + 2 * quarter * size) < sought);
        below += quarters * quarter;
        left -= 3 * quarter;
    }
    for (size_t i = below, end = below + left; i < end; i++) {
        below += key_of(first + i * size) < sought;
    }
    return below;
}

#endif
