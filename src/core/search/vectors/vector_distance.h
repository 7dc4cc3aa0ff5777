/* Exact distances, as Redis defines them: L2 is the squared Euclidean distance, IP is 1 minus the
 * dot product, and COSINE is 1 minus the cosine. The cosine with a zero vector is 0.
 *
 * Sums are doubles, added in a fixed order. So a distance is the same on every CPU, and is never
 * NaN for finite vectors. It is infinite if it exceeds the range of a float.
 */
#ifndef TARN_SEARCH_VECTOR_DISTANCE_H
#define TARN_SEARCH_VECTOR_DISTANCE_H

#include "core/search/syntax/index_definition.h"

/* Converts a dot product or a cosine to a distance. It rounds twice, as Redis' floats do. A greater
 * argument never gives a greater result, so this function also converts bounds. */
static inline float vector_distance_of_similarity(double similarity) {
    return 1.0F - (float)similarity;
}

/* Returns the sum of the squares of a vector's components. */
double vector_squares(const float *vector, size_t dimensions);
/* `query_squares` is vector_squares() of the query. */
float vector_distance(const struct vector_format *format, const float *query, double query_squares,
                      const float *vector);

#endif
