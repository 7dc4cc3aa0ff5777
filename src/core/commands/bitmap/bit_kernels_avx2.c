/* The bitmap kernels for AVX2.
 *
 * Source: Mula, Kurz and Lemire, "Faster Population Counts Using AVX2 Instructions". */
#include "core/commands/bitmap/bit_kernels.h"

#if CPU_BUILDS_X86

#define VECTOR_BYTES 32
#define VECTOR_TARGET CPU_TARGET_AVX2
#include "core/commands/bitmap/bit_loops.h"

#include <immintrin.h>

/* Returns the number of set bits in each 64-bit lane, by a table lookup for each half byte. */
VECTOR_INLINE bit_vector lane_counts(bit_vector vector) {
    const __m256i table =
        _mm256_broadcastsi128_si256(_mm_setr_epi8(0, 1, 1, 2, 1, 2, 2, 3, 1, 2, 2, 3, 2, 3, 3, 4));
    const uint64_t low_halves = UINT64_C(0x0f0f0f0f0f0f0f0f);
    __m256i low = _mm256_shuffle_epi8(table, (__m256i)(vector & low_halves));
    __m256i high = _mm256_shuffle_epi8(table, (__m256i)(vector >> 4 & low_halves));
    return (bit_vector)_mm256_sad_epu8(_mm256_add_epi8(low, high), _mm256_setzero_si256());
}

/* A carry-save adder: adds two vectors to *sum bit by bit, and returns the carries. */
VECTOR_INLINE bit_vector add_bits(bit_vector *sum, bit_vector left, bit_vector right) {
    bit_vector odd = left ^ right;
    bit_vector carries = (left & right) | (odd & *sum);
    *sum ^= odd;
    return carries;
}

/* Adds four vectors to the binary digits *ones and *twos, and returns the carries. */
VECTOR_INLINE bit_vector add_four(bit_vector *ones, bit_vector *twos, const char *bytes) {
    const size_t width = sizeof(bit_vector);
    bit_vector first = add_bits(ones, vector_load(bytes), vector_load(bytes + width));
    bit_vector second =
        add_bits(ones, vector_load(bytes + 2 * width), vector_load(bytes + 3 * width));
    return add_bits(twos, first, second);
}

/* The adders reduce eight vectors to one, so that only one in eight needs the table lookup. */
CPU_TARGET_AVX2 static uint64_t count(struct span bytes) {
    const size_t step = 8 * sizeof(bit_vector);
    bit_vector ones = {0};
    bit_vector twos = {0};
    bit_vector fours = {0};
    bit_vector totals = {0};
    size_t at = 0;
    for (; bytes.length - at >= step; at += step) {
        bit_vector first = add_four(&ones, &twos, bytes.bytes + at);
        bit_vector second = add_four(&ones, &twos, bytes.bytes + at + step / 2);
        totals += lane_counts(add_bits(&fours, first, second));
    }
    totals = 8 * totals + 4 * lane_counts(fours) + 2 * lane_counts(twos) + lane_counts(ones);
    for (; bytes.length - at >= sizeof(bit_vector); at += sizeof(bit_vector)) {
        totals += lane_counts(vector_load(bytes.bytes + at));
    }
    uint64_t total = totals[0] + totals[1] + totals[2] + totals[3];
    return total + bit_kernels_portable.count(span_of(bytes.bytes + at, bytes.length - at));
}

const struct bit_kernels bit_kernels_avx2 = {
    .count = count, .skip = loop_skip, .combine = loop_combine};

#endif
