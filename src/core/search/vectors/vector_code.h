/* Vector code: a vector rounded to one byte for each dimension, with the length of the rounding
 * error. A query is rounded in the same way, to two bytes. For COSINE, both stand for unit vectors.
 *
 * The dot product of the integers gives a bound that holds for any finite vector: by the triangle
 * inequality for L2 and COSINE, and by the Cauchy-Schwarz inequality for IP. A code depends only on
 * its own vector.
 */
#ifndef TARN_SEARCH_VECTOR_CODE_H
#define TARN_SEARCH_VECTOR_CODE_H

#include "core/search/vectors/vector_distance.h"
#include "core/search/vectors/vector_kernels.h"

#include <math.h>

/* The rounded vector is `scale` times the integers. Lengths are in units of `scale`, so that they
 * fit a float for any vector. */
struct vector_code {
    double scale;     /* 0 for a zero vector */
    uint32_t squares; /* the sum of the squares of the integers */
    float error;      /* at least the distance between the vector and the rounded one */
    int8_t integers[];
};

/* Unlike in a code, the lengths are absolute. */
struct code_query {
    enum vector_metric metric;
    size_t count; /* of integers */
    double scale;
    double length; /* of the rounded vector */
    double error;
    int16_t *integers;
};

size_t vector_code_bytes(const struct vector_format *format);
void vector_code_write(struct vector_code *code, const struct vector_format *format,
                       const float *vector);

void code_query_init(struct code_query *query, const struct vector_format *format,
                     const float *vector);
void code_query_free(struct code_query *query);

/* Returns a lower bound for the result of vector_distance(). */
static inline float code_query_distance_min(const struct code_query *query,
                                            const struct vector_kernels *kernels,
                                            const struct vector_code *code) {
    const double dot =
        code->scale * query->scale * kernels->dot(code->integers, query->integers, query->count);
    const double code_error = code->scale * code->error;
    if (query->metric == VECTOR_IP ||
        (query->metric == VECTOR_COSINE && code->scale * query->scale == 0)) {
        const double error = code_error * (query->length + query->error) +
                             code->scale * sqrt(code->squares) * query->error;
        return vector_distance_of_similarity(dot + error);
    }
    const double squares =
        code->scale * code->scale * code->squares + query->length * query->length;
    const double apart = sqrt(fabs(squares - 2 * dot));
    const double error = code_error + query->error;
    const double low = apart > error ? (apart - error) * (apart - error) : 0;
    return query->metric == VECTOR_L2 ? (float)low : vector_distance_of_similarity(1 - low / 2);
}

#endif
