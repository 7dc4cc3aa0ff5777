#include "core/search/vectors/vector_code.h"

#include "base/memory.h"

/* Each error includes this part of the vector's length. That covers all floating-point rounding, of
 * which the worst is the square root of a difference of two nearly equal doubles: about 3e-8. */
#define ROUNDING_SLACK 1e-6
/* Adding and subtracting this rounds a small double to the nearest integer. */
#define ROUNDER 0x1.8p52

static_assert((uint64_t)INDEX_DIMENSIONS_MAX * INT8_MAX * INT8_MAX <= INT32_MAX,
              "the squares of a code fit, and a query is no coarser than a code");

/* A vector that has been rounded to integers. The other members are as in a code. */
struct rounding {
    double scale;
    double squares;
    double error;
};

static size_t padded_count(const struct vector_format *format) {
    return memory_round_up(format->dimensions, KERNEL_DOT_STEP);
}

static double largest_magnitude(const float *vector, size_t dimensions) {
    float largest = 0;
    for (size_t i = 0; i < dimensions; i++) {
        const float magnitude = fabsf(vector[i]);
        largest = magnitude > largest ? magnitude : largest;
    }
    return largest;
}

/* Writes integers of at most `integer_max` to one of the two arrays. The other is NULL. */
static inline __attribute__((always_inline)) struct rounding
round_vector(const struct vector_format *format, const float *vector, int integer_max,
             int8_t *narrow, int16_t *wide) {
    const double largest = largest_magnitude(vector, format->dimensions);
    if (largest == 0) {
        return (struct rounding){.scale = 0};
    }
    const double factor = integer_max / largest;
    double squares = 0;
    double error_squares = 0;
    for (size_t i = 0; i < format->dimensions; i++) {
        const double scaled = vector[i] * factor;
        const double rounded = (scaled + ROUNDER) - ROUNDER;
        squares += rounded * rounded;
        error_squares += (scaled - rounded) * (scaled - rounded);
        if (narrow != NULL) {
            narrow[i] = (int8_t)rounded;
        } else {
            wide[i] = (int16_t)rounded;
        }
    }
    const double unit =
        format->metric == VECTOR_COSINE ? sqrt(vector_squares(vector, format->dimensions)) : 1;
    return (struct rounding){.scale = 1 / (factor * unit),
                             .squares = squares,
                             .error = sqrt(error_squares) + ROUNDING_SLACK * sqrt(squares)};
}

size_t vector_code_bytes(const struct vector_format *format) {
    return sizeof(struct vector_code) + padded_count(format);
}

void vector_code_write(struct vector_code *code, const struct vector_format *format,
                       const float *vector) {
    memset(code->integers, 0, padded_count(format));
    const struct rounding rounding = round_vector(format, vector, INT8_MAX, code->integers, NULL);
    code->scale = rounding.scale;
    code->squares = (uint32_t)rounding.squares;
    code->error = (float)rounding.error;
}

void code_query_init(struct code_query *query, const struct vector_format *format,
                     const float *vector) {
    /* The dot product with any code must fit 32 bits. */
    const int fitting = INT32_MAX / INT8_MAX / (int)format->dimensions;
    int16_t *integers = memory_alloc_zeroed(padded_count(format) * sizeof(int16_t));
    const struct rounding rounding =
        round_vector(format, vector, fitting < INT16_MAX ? fitting : INT16_MAX, NULL, integers);
    *query = (struct code_query){.metric = format->metric,
                                 .count = padded_count(format),
                                 .scale = rounding.scale,
                                 .length = rounding.scale * sqrt(rounding.squares),
                                 .error = rounding.scale * rounding.error,
                                 .integers = integers};
}

void code_query_free(struct code_query *query) {
    memory_free(query->integers);
}
