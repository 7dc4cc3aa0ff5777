#include "core/search/vectors/vector_sketch.h"

#include "base/memory.h"
#include "base/random.h"
#include "core/search/vectors/vector_distance.h"

#include <float.h>
#include <math.h>

#define WORD_BITS 64
#define ROTATION_SEED 1
/* Three rounds behave like a random rotation, also for sparse vectors. Source: A. Andoni and
 * others, Practical and optimal LSH for angular distance, 2015. */
#define ROTATION_ROUNDS 3
#define LEVELS (1 << KERNEL_PLANES)
/* The squared cosine between a random unit vector and the vector of its signs. */
#define SIGNS_COSINE_SQUARED (2 / M_PI)
/* Loosens a limit by more than the rounding of a distance to a float. */
#define LIMIT_SLACK 1e-6

typedef float float_quad __attribute__((vector_size(4 * sizeof(float)), may_alias));

/* The Hadamard transform needs a power of two. The padding is not wasted: every bit of the rotated
 * vector lowers the error. */
static size_t bit_count(const struct vector_format *format) {
    size_t bits = (size_t)KERNEL_WORDS_STEP * WORD_BITS;
    while (bits < format->dimensions) {
        bits *= 2;
    }
    return bits;
}

/* ---- the rotation ---- */

/* Flips random signs, and does the two stages of the transform that stay within four components. */
static void flip_and_mix(float_quad *quads, size_t count, struct random *random) {
    static const float signs[2] = {1, -1};
    uint64_t bits = 0;
    for (size_t i = 0; i < count; i++, bits >>= 4) {
        bits = i % (WORD_BITS / 4) == 0 ? random_next(random) : bits;
        const float a = quads[i][0] * signs[bits & 1];
        const float b = quads[i][1] * signs[bits >> 1 & 1];
        const float c = quads[i][2] * signs[bits >> 2 & 1];
        const float d = quads[i][3] * signs[bits >> 3 & 1];
        quads[i] = (float_quad){a + b, a - b, a + b, a - b} +
                   (float_quad){c + d, c - d, -(c + d), -(c - d)};
    }
}

/* Does the other stages of the Hadamard transform. */
static void mix_quads(float_quad *quads, size_t count) {
    for (size_t half = 1; half < count; half *= 2) {
        for (size_t start = 0; start < count; start += 2 * half) {
            for (size_t i = start; i < start + half; i++) {
                const float_quad first = quads[i];
                quads[i] = first + quads[i + half];
                quads[i + half] = first - quads[i + half];
            }
        }
    }
}

/* Returns the rotated unit vector, which the caller frees. Sets *length as in a sketch. */
static float *rotate(const struct vector_format *format, const float *vector, double *length) {
    const size_t bits = bit_count(format);
    float *rotated = memory_alloc_zeroed(bits * sizeof(float));
    *length = sqrt(vector_squares(vector, format->dimensions));
    if (*length == 0) {
        return rotated;
    }
    /* Each round multiplies the length by the square root of `bits`. */
    const double factor = 1 / (*length * (double)bits * sqrt((double)bits));
    static_assert(ROTATION_ROUNDS == 3, "the factor is for three rounds");
    for (size_t i = 0; i < format->dimensions; i++) {
        rotated[i] = (float)(vector[i] * factor);
    }
    struct random random;
    random_seed(&random, ROTATION_SEED);
    for (int round = 0; round < ROTATION_ROUNDS; round++) {
        flip_and_mix((void *)rotated, bits / 4, &random);
        mix_quads((void *)rotated, bits / 4);
    }
    *length = format->metric == VECTOR_COSINE ? 1 : *length;
    return rotated;
}

/* ---- sketches ---- */

size_t vector_sketch_bytes(const struct vector_format *format) {
    return format->is_approximate && format->dimensions >= SKETCH_DIMENSIONS_MIN
               ? sizeof(struct vector_sketch) + bit_count(format) / 8
               : 0;
}

void vector_sketch_write(struct vector_sketch *sketch, const struct vector_format *format,
                         const float *vector) {
    float *rotated = rotate(format, vector, &sketch->length);
    const size_t words = bit_count(format) / WORD_BITS;
    double magnitudes = 0;
    for (size_t word = 0; word < words; word++) {
        const float *components = rotated + word * WORD_BITS;
        uint64_t signs = 0;
        float sum = 0;
        for (size_t i = 0; i < WORD_BITS; i++) {
            signs |= (uint64_t)(components[i] > 0) << i;
            sum += fabsf(components[i]);
        }
        sketch->signs[word] = signs;
        magnitudes += sum;
    }
    sketch->gain = magnitudes == 0 ? 0 : 1 / magnitudes;
    memory_free(rotated);
}

/* ---- queries ---- */

/* Rounds each component to (level - 7.5) * step. Returns the sum of the squared errors. */
static double write_planes(struct sketch_query *query, const float *rotated) {
    const double middle = (LEVELS - 1) / 2.0;
    double largest = 0;
    for (size_t i = 0; i < query->words * WORD_BITS; i++) {
        largest = fabsf(rotated[i]) > largest ? fabsf(rotated[i]) : largest;
    }
    query->step = largest / middle;
    const double factor = largest == 0 ? 0 : middle / largest;
    double error_squares = 0;
    for (size_t i = 0; i < query->words * WORD_BITS; i++) {
        const double place = rotated[i] * factor + middle;
        const int level = (int)(place + 0.5);
        error_squares += (place - level) * (place - level);
        for (size_t plane = 0; plane < KERNEL_PLANES; plane++) {
            query->planes[plane * query->words + i / WORD_BITS] |= (uint64_t)(level >> plane & 1)
                                                                   << i % WORD_BITS;
        }
    }
    return error_squares * query->step * query->step;
}

void sketch_query_init(struct sketch_query *query, const struct vector_format *format,
                       const float *vector) {
    const size_t bits = bit_count(format);
    *query = (struct sketch_query){.metric = format->metric,
                                   .words = bits / WORD_BITS,
                                   .planes = memory_alloc_zeroed(KERNEL_PLANES * bits / 8),
                                   .hamming_middle = (double)bits * (LEVELS - 1) / 2};
    float *rotated = rotate(format, vector, &query->length);
    const double error_squares = write_planes(query, rotated);
    memory_free(rotated);
    const double spread =
        SKETCH_DEVIATIONS * SKETCH_DEVIATIONS / SIGNS_COSINE_SQUARED / (double)bits;
    query->sketch_spread = spread * (1 - SIGNS_COSINE_SQUARED);
    query->query_spread = spread * error_squares;
}

void sketch_query_free(struct sketch_query *query) {
    memory_free(query->planes);
}

void sketch_query_limit(struct sketch_query *query, float distance_max) {
    const double limit = distance_max + LIMIT_SLACK * fabsf(distance_max) + FLT_MIN;
    if (query->metric == VECTOR_L2) {
        query->dot_base = (query->length * query->length - limit) / 2;
        query->dot_growth = 0.5;
    } else {
        query->dot_base = 1 - LIMIT_SLACK - limit;
        query->dot_growth = 0;
    }
    query->unit_estimate_min = sketch_estimate_min(query, 1);
}
