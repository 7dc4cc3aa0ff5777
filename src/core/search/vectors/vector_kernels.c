#include "core/search/vectors/vector_kernels.h"

#include "base/assertion.h"

#if CPU_BUILDS_X86
#include <immintrin.h>
#elif CPU_BUILDS_NEON
#include <arm_neon.h>
#endif

static_assert(KERNEL_PLANES == 4, "the kernels name each plane");

/* ---- portable ---- */

/* The inner loop has a constant length, so compilers vectorize it. */
static int32_t dot_portable(const int8_t *code, const int16_t *query, size_t count) {
    int32_t sum = 0;
    for (size_t at = 0; at < count; at += KERNEL_DOT_STEP) {
        for (size_t i = 0; i < KERNEL_DOT_STEP; i++) {
            sum += code[at + i] * query[at + i];
        }
    }
    return sum;
}

static inline __attribute__((always_inline)) uint32_t
hamming_by_words(const uint64_t *signs, const uint64_t *planes, size_t words) {
    int sums[KERNEL_PLANES] = {0};
    for (size_t i = 0; i < words; i++) {
        sums[0] += __builtin_popcountll(signs[i] ^ planes[i]);
        sums[1] += __builtin_popcountll(signs[i] ^ planes[words + i]);
        sums[2] += __builtin_popcountll(signs[i] ^ planes[2 * words + i]);
        sums[3] += __builtin_popcountll(signs[i] ^ planes[3 * words + i]);
    }
    return (uint32_t)(sums[0] + 2 * sums[1] + 4 * sums[2] + 8 * sums[3]);
}

static uint32_t hamming_portable(const uint64_t *signs, const uint64_t *planes, size_t words) {
    return hamming_by_words(signs, planes, words);
}

#if CPU_BUILDS_X86

/* ---- AVX2 and AVX-512 ---- */

CPU_TARGET_AVX2 static int32_t dot_avx2(const int8_t *code, const int16_t *query, size_t count) {
    __m256i sums = _mm256_setzero_si256();
#pragma GCC unroll 4
    for (size_t at = 0; at < count; at += KERNEL_DOT_STEP) {
        const __m256i wide = _mm256_cvtepi8_epi16(_mm_loadu_si128((const void *)(code + at)));
        const __m256i factors = _mm256_loadu_si256((const void *)(query + at));
        sums = _mm256_add_epi32(sums, _mm256_madd_epi16(wide, factors));
    }
    __m128i half = _mm_add_epi32(_mm256_castsi256_si128(sums), _mm256_extracti128_si256(sums, 1));
    half = _mm_add_epi32(half, _mm_unpackhi_epi64(half, half));
    return _mm_cvtsi128_si32(half) + _mm_extract_epi32(half, 1);
}

/* Every CPU with AVX2 has POPCNT, which is as fast as a table lookup for such short strings. */
CPU_TARGET_AVX2 static uint32_t hamming_avx2(const uint64_t *signs, const uint64_t *planes,
                                             size_t words) {
    return hamming_by_words(signs, planes, words);
}

/* Computes the dot product with half the instructions of dot_avx2(). A scan mostly waits for
 * memory, and shorter code lets the CPU start loading the next rows earlier. */
CPU_TARGET_AVX512 static int32_t dot_avx512(const int8_t *code, const int16_t *query,
                                            size_t count) {
    const size_t step = (size_t)2 * KERNEL_DOT_STEP;
    __m512i sums = _mm512_setzero_si512();
    size_t at = 0;
#pragma GCC unroll 4
    for (; at + step <= count; at += step) {
        const __m512i wide = _mm512_cvtepi8_epi16(_mm256_loadu_si256((const void *)(code + at)));
        sums = _mm512_add_epi32(sums, _mm512_madd_epi16(wide, _mm512_loadu_si512(query + at)));
    }
    return _mm512_reduce_add_epi32(sums) + dot_avx2(code + at, query + at, count - at);
}

CPU_TARGET_AVX512 static inline __m512i lane_distances(__m512i signs, const uint64_t *plane) {
    return _mm512_popcnt_epi64(signs ^ _mm512_loadu_si512(plane));
}

CPU_TARGET_AVX512 static uint32_t hamming_avx512(const uint64_t *signs, const uint64_t *planes,
                                                 size_t words) {
    __m512i sums = _mm512_setzero_si512();
    for (size_t at = 0; at < words; at += KERNEL_WORDS_STEP) {
        const __m512i part = _mm512_loadu_si512(signs + at);
        sums += lane_distances(part, planes + at) +
                (lane_distances(part, planes + words + at) << 1) +
                (lane_distances(part, planes + 2 * words + at) << 2) +
                (lane_distances(part, planes + 3 * words + at) << 3);
    }
    return (uint32_t)_mm512_reduce_add_epi64(sums);
}

#elif CPU_BUILDS_NEON

/* ---- NEON ---- */

static int32_t dot_neon(const int8_t *code, const int16_t *query, size_t count) {
    /* Four sums, because each multiplication waits for the previous one into the same sum. */
    int32x4_t sums[4] = {vdupq_n_s32(0), vdupq_n_s32(0), vdupq_n_s32(0), vdupq_n_s32(0)};
    for (size_t at = 0; at < count; at += KERNEL_DOT_STEP) {
        const int8x16_t narrow = vld1q_s8(code + at);
        const int16x8_t low = vmovl_s8(vget_low_s8(narrow));
        const int16x8_t high = vmovl_high_s8(narrow);
        const int16x8_t low_factors = vld1q_s16(query + at);
        const int16x8_t high_factors = vld1q_s16(query + at + KERNEL_DOT_STEP / 2);
        sums[0] = vmlal_s16(sums[0], vget_low_s16(low), vget_low_s16(low_factors));
        sums[1] = vmlal_high_s16(sums[1], low, low_factors);
        sums[2] = vmlal_s16(sums[2], vget_low_s16(high), vget_low_s16(high_factors));
        sums[3] = vmlal_high_s16(sums[3], high, high_factors);
    }
    return vaddvq_s32(vaddq_s32(vaddq_s32(sums[0], sums[1]), vaddq_s32(sums[2], sums[3])));
}

static inline uint8x16_t byte_distances(uint64x2_t signs, const uint64_t *plane) {
    return vcntq_u8(vreinterpretq_u8_u64(veorq_u64(signs, vld1q_u64(plane))));
}

static uint32_t hamming_neon(const uint64_t *signs, const uint64_t *planes, size_t words) {
    uint32x4_t sums = vdupq_n_u32(0);
    for (size_t at = 0; at < words; at += 2) {
        const uint64x2_t part = vld1q_u64(signs + at);
        /* The weights add up to 15, so a byte reaches at most 120. */
        uint8x16_t bytes = byte_distances(part, planes + at);
        bytes = vmlaq_u8(bytes, byte_distances(part, planes + words + at), vdupq_n_u8(2));
        bytes = vmlaq_u8(bytes, byte_distances(part, planes + 2 * words + at), vdupq_n_u8(4));
        bytes = vmlaq_u8(bytes, byte_distances(part, planes + 3 * words + at), vdupq_n_u8(8));
        sums = vpadalq_u16(sums, vpaddlq_u8(bytes));
    }
    return vaddvq_u32(sums);
}

#endif

const struct vector_kernels *vector_kernels_for(enum cpu_vectors vectors) {
    static const struct vector_kernels tables[CPU_VECTORS_COUNT] = {
        [CPU_VECTORS_PORTABLE] = {.dot = dot_portable, .hamming = hamming_portable},
#if CPU_BUILDS_X86
        [CPU_VECTORS_AVX2] = {.dot = dot_avx2, .hamming = hamming_avx2},
        [CPU_VECTORS_AVX512] = {.dot = dot_avx512, .hamming = hamming_avx512},
#elif CPU_BUILDS_NEON
        [CPU_VECTORS_NEON] = {.dot = dot_neon, .hamming = hamming_neon},
#endif
    };
    ASSERT_IN_TESTS(cpu_has_vectors(vectors));
    return &tables[vectors];
}
