/* Distinct: counts the distinct values in a stream of uniform 64-bit hashes, in bounded memory.
 *
 * The count is exact up to DISTINCT_EXACT_MAX. Beyond that, only hashes that begin with enough zero
 * bits are kept, and the count is an estimate with a standard error below 0.3%.
 *
 * Source: Philippe Flajolet, "On adaptive sampling".
 *
 * Lifecycle: starts as all zeros; distinct_free(). Thread: one at a time.
 */
#ifndef TARN_BASE_DISTINCT_H
#define TARN_BASE_DISTINCT_H

#include <stddef.h>
#include <stdint.h>

/* The sample has space for about twice this many hashes, and sorting may copy it. */
#define DISTINCT_EXACT_MAX ((size_t)250000)

struct distinct {
    uint64_t *hashes; /* the sample, which may contain duplicates */
    size_t count;
    size_t capacity;
    unsigned zero_bits; /* at the start of every sampled hash */
};

void distinct_add(struct distinct *distinct, uint64_t hash);
/* Returns the number of distinct hashes. An estimate is always above DISTINCT_EXACT_MAX. */
uint64_t distinct_count(struct distinct *distinct);
void distinct_free(struct distinct *distinct);

#endif
