#include "core/search/vectors/vector_distance.h"

#include <math.h>

/* Independent partial sums, which compilers keep in vector registers. */
#define LANES 8

static inline double term(bool is_difference, double first, double second) {
    return is_difference ? (first - second) * (first - second) : first * second;
}

static inline __attribute__((always_inline)) double
sum_terms(bool is_difference, const float *first, const float *second, size_t dimensions) {
    double lanes[LANES] = {0};
    size_t at = 0;
    for (; at + LANES <= dimensions; at += LANES) {
#pragma GCC unroll 8
        for (size_t i = 0; i < LANES; i++) {
            lanes[i] += term(is_difference, first[at + i], second[at + i]);
        }
    }
    double sum = 0;
    for (size_t i = 0; i < LANES; i++) {
        sum += lanes[i];
    }
    for (; at < dimensions; at++) {
        sum += term(is_difference, first[at], second[at]);
    }
    return sum;
}

double vector_squares(const float *vector, size_t dimensions) {
    return sum_terms(false, vector, vector, dimensions);
}

float vector_distance(const struct vector_format *format, const float *query, double query_squares,
                      const float *vector) {
    if (format->metric == VECTOR_L2) {
        return (float)sum_terms(true, query, vector, format->dimensions);
    }
    const double dot = sum_terms(false, query, vector, format->dimensions);
    if (format->metric == VECTOR_IP || dot == 0) {
        return vector_distance_of_similarity(dot);
    }
    return vector_distance_of_similarity(
        dot / sqrt(query_squares * vector_squares(vector, format->dimensions)));
}
