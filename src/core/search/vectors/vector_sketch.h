/* Vector sketch: the signs of a vector after a fixed pseudo-random rotation, one bit each. A query
 * keeps four bits for each rotated component. Together they estimate the cosine of the two vectors.
 *
 * The error of the estimate is nearly normal, whatever the data. Its variance is known, and shrinks
 * as the cosine approaches 1. A vector is rejected only if its estimate is SKETCH_DEVIATIONS
 * standard deviations too low. So data that sketches cannot tell apart costs time, but not recall.
 *
 * There is no centroid and no training: a sketch depends only on its own vector.
 *
 * Source: J. Gao and C. Long, RaBitQ: Quantizing high-dimensional vectors with a theoretical error
 * bound for approximate nearest neighbor search, 2024.
 */
#ifndef TARN_SEARCH_VECTOR_SKETCH_H
#define TARN_SEARCH_VECTOR_SKETCH_H

#include "core/search/syntax/index_definition.h"
#include "core/search/vectors/vector_kernels.h"

#include <math.h>

/* With fewer dimensions, a code is read almost as fast as a sketch. */
#define SKETCH_DIMENSIONS_MIN 256
/* A vector just at the limit is rejected about once in three million times, and a nearer one less
 * often. Only then can a result depend on the order of the rows. A lower value saves little
 * time. */
#define SKETCH_DEVIATIONS 5

struct vector_sketch {
    double length; /* of the vector; for COSINE it is 1, or 0 for a zero vector */
    double gain;   /* 1 divided by the sum of the magnitudes of the rotated unit vector */
    uint64_t signs[];
};

struct sketch_query {
    enum vector_metric metric;
    size_t words;
    double length;
    double step;           /* between two levels of a component */
    uint64_t *planes;      /* the bits of the levels, the lowest first */
    double hamming_middle; /* the weighted Hamming distance that means a cosine of 0 */
    /* The square of the tolerated error is sketch_spread * (1 - cosine^2) + query_spread. */
    double sketch_spread;
    double query_spread;
    /* A vector of length n is near enough if its dot product is dot_base + dot_growth * n^2. */
    double dot_base;
    double dot_growth;
    double unit_estimate_min; /* sketch_estimate_min() for the length 1, which COSINE uses */
};

/* Returns 0 if the format has no sketches. */
size_t vector_sketch_bytes(const struct vector_format *format);
void vector_sketch_write(struct vector_sketch *sketch, const struct vector_format *format,
                         const float *vector);

void sketch_query_init(struct sketch_query *query, const struct vector_format *format,
                       const float *vector);
void sketch_query_free(struct sketch_query *query);
/* Sets the finite distance for sketch_query_rejects(). */
void sketch_query_limit(struct sketch_query *query, float distance_max);

/* Returns the estimated cosine below which a vector of this length is rejected: the cosine that
 * the distance limit requires, minus the tolerated error of the estimate. */
static inline double sketch_estimate_min(const struct sketch_query *query, double length) {
    /* The required cosine. For a zero vector it is +infinity if the vector is beyond the limit,
     * and otherwise -infinity or NaN, which both keep the vector. */
    const double needed =
        (query->dot_base + query->dot_growth * length * length) / (length * query->length);
    const double sine_squared = needed < 1 ? 1 - needed * needed : 0;
    /* Reject nothing unless a positive cosine is required, because rounding the query biases the
     * estimate for nearly opposite vectors. */
    return needed > 0 ? needed - sqrt(query->sketch_spread * sine_squared + query->query_spread)
                      : -INFINITY;
}

/* Whether the vector is almost certainly beyond the limit. */
static inline bool sketch_query_rejects(const struct sketch_query *query,
                                        const struct vector_kernels *kernels,
                                        const struct vector_sketch *sketch) {
    const double hamming = kernels->hamming(sketch->signs, query->planes, query->words);
    const double estimate = (query->hamming_middle - hamming) * query->step * sketch->gain;
    return estimate < (sketch->length == 1 ? query->unit_estimate_min
                                           : sketch_estimate_min(query, sketch->length));
}

#endif
