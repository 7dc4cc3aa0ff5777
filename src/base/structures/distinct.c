#include "base/structures/distinct.h"

#include "base/compare.h"
#include "base/memory.h"

#include <stdlib.h>

#define CAPACITY_MIN 1024

static bool is_sampled(const struct distinct *distinct, uint64_t hash) {
    return hash <= UINT64_MAX >> distinct->zero_bits;
}

/* Orders hashes from the smallest to the largest. */
static int compare_hashes(const void *a, const void *b) {
    const uint64_t one = *(const uint64_t *)a;
    const uint64_t other = *(const uint64_t *)b;
    return COMPARE(one, other);
}

/* Removes duplicates, and halves the sampling rate while too many hashes remain. */
static void compact(struct distinct *distinct) {
    uint64_t *hashes = distinct->hashes;
    size_t count = 0;
    if (distinct->count > 0) {
        qsort(hashes, distinct->count, sizeof(hashes[0]), compare_hashes);
    }
    for (size_t i = 0; i < distinct->count; i++) {
        if (count == 0 || hashes[i] != hashes[count - 1]) {
            hashes[count++] = hashes[i];
        }
    }
    while (count > DISTINCT_EXACT_MAX) {
        distinct->zero_bits++;
        while (count > 0 && !is_sampled(distinct, hashes[count - 1])) {
            count--;
        }
    }
    distinct->count = count;
}

void distinct_add(struct distinct *distinct, uint64_t hash) {
    if (distinct->count == distinct->capacity) {
        compact(distinct);
        distinct->capacity = distinct->count * 2 + CAPACITY_MIN;
        distinct->hashes = memory_realloc(distinct->hashes, distinct->capacity * sizeof(hash));
    }
    if (is_sampled(distinct, hash)) {
        distinct->hashes[distinct->count++] = hash;
    }
}

uint64_t distinct_count(struct distinct *distinct) {
    compact(distinct);
    const uint64_t count = (uint64_t)distinct->count << distinct->zero_bits;
    return distinct->zero_bits > 0 && count <= DISTINCT_EXACT_MAX ? DISTINCT_EXACT_MAX + 1 : count;
}

void distinct_free(struct distinct *distinct) {
    memory_free(distinct->hashes);
    *distinct = (struct distinct){.hashes = NULL};
}
