/* The HyperLogLog kernels for AVX2. One vector holds 32 ranks, which are 24 packed bytes. */
#include "core/commands/hyperloglog/rank_kernels.h"

#if CPU_BUILDS_X86

#include <immintrin.h>

#define STEP_REGISTERS sizeof(__m256i)
#define STEP_BYTES (STEP_REGISTERS * RANK_BITS / 8)
/* The histogram is computed in blocks that are too short to overflow a byte-wide counter. */
#define BLOCK_REGISTERS (64 * STEP_REGISTERS)

CPU_TARGET_AVX2 static inline __m256i load(const uint8_t *ranks) {
    return _mm256_loadu_si256((const void *)ranks);
}

CPU_TARGET_AVX2 static inline __m256i unpack(const char *packed) {
    /* The halves are loaded from bytes 0 to 15 and 8 to 23, so that nothing else is read. */
    __m256i bytes = _mm256_loadu2_m128i((const void *)(packed + 8), (const void *)packed);
    /* Each 16-bit lane receives the two bytes that contain a pair of registers. */
    const __m256i order = _mm256_setr_epi8(0, 1, 1, 2, 3, 4, 4, 5, 6, 7, 7, 8, 9, 10, 10, 11, 4, 5,
                                           5, 6, 7, 8, 8, 9, 10, 11, 11, 12, 13, 14, 14, 15);
    __m256i pairs = _mm256_shuffle_epi8(bytes, order);
    /* The pairs start at bit 0 in even lanes, and at bit 4 in odd lanes. Move all to bit 4. */
    pairs = _mm256_mullo_epi16(pairs, _mm256_set1_epi32(1 << 16 | 1 << 4));
    return (_mm256_srli_epi16(pairs, 4) & _mm256_set1_epi16(RANK_MASK)) |
           (_mm256_srli_epi16(pairs, 2) & _mm256_set1_epi16(RANK_MASK << 8));
}

CPU_TARGET_AVX2 static void merge(uint8_t *ranks, const char *packed) {
#pragma GCC unroll 4
    for (size_t i = 0; i < REGISTERS_COUNT; i += STEP_REGISTERS, packed += STEP_BYTES) {
        _mm256_storeu_si256((void *)(ranks + i), _mm256_max_epu8(load(ranks + i), unpack(packed)));
    }
}

CPU_TARGET_AVX2 static void pack(char *packed, const uint8_t *ranks) {
    const __m256i byte_order = _mm256_broadcastsi128_si256(
        _mm_setr_epi8(0, 1, 2, 4, 5, 6, 8, 9, 10, 12, 13, 14, -1, -1, -1, -1));
    const __m256i lane_order = _mm256_setr_epi32(0, 1, 2, 4, 5, 6, 3, 7);
    for (size_t i = 0; i < REGISTERS_COUNT; i += STEP_REGISTERS, packed += STEP_BYTES) {
        /* Two multiply-adds join four ranks into the low three bytes of each 32-bit lane. */
        __m256i pairs = _mm256_maddubs_epi16(load(ranks + i), _mm256_set1_epi16(1 << 14 | 1));
        __m256i groups = _mm256_madd_epi16(pairs, _mm256_set1_epi32(1 << 28 | 1));
        __m256i bytes =
            _mm256_permutevar8x32_epi32(_mm256_shuffle_epi8(groups, byte_order), lane_order);
        _mm_storeu_si128((void *)packed, _mm256_castsi256_si128(bytes));
        _mm_storel_epi64((void *)(packed + sizeof(__m128i)), _mm256_extracti128_si256(bytes, 1));
    }
}

/* Returns the lowest of 32 bytes. */
CPU_TARGET_AVX2 static inline unsigned lowest_byte(__m256i bytes) {
    __m128i half = _mm_min_epu8(_mm256_castsi256_si128(bytes), _mm256_extracti128_si256(bytes, 1));
    half = _mm_min_epu8(half, _mm_srli_epi16(half, 8));
    return (uint8_t)_mm_cvtsi128_si32(_mm_minpos_epu16(half));
}

CPU_TARGET_AVX2 static inline uint32_t sum_of_lanes(__m256i lanes) {
    __m128i half = _mm256_castsi256_si128(lanes) + _mm256_extracti128_si256(lanes, 1);
    return (uint32_t)(half[0] + half[1]);
}

/* Counts the registers of a block that have the ranks `first` to `first` + 3. Returns their sum. */
CPU_TARGET_AVX2 static inline uint32_t count_four(struct rank_counts *counts, const uint8_t *block,
                                                  unsigned first) {
    __m256i matches[4] = {{0}};
    for (size_t i = 0; i < BLOCK_REGISTERS; i += STEP_REGISTERS) {
        __m256i ranks = load(block + i);
#pragma GCC unroll 4
        for (unsigned j = 0; j < 4; j++) {
            __m256i equal = _mm256_cmpeq_epi8(ranks, _mm256_set1_epi8((char)(first + j)));
            matches[j] = _mm256_sub_epi8(matches[j], equal); /* A match is -1. */
        }
    }
    uint32_t total = 0;
#pragma GCC unroll 4
    for (unsigned j = 0; j < 4; j++) {
        uint32_t sum = sum_of_lanes(_mm256_sad_epu8(matches[j], _mm256_setzero_si256()));
        counts->counts[first + j] += sum;
        total += sum;
    }
    return total;
}

/* Counts the registers of a block whose rank is at least `first`, one by one. */
CPU_TARGET_AVX2 static inline void count_rest(struct rank_counts *counts, const uint8_t *block,
                                              unsigned first) {
    const __m256i below = _mm256_set1_epi8((char)(first - 1));
    for (size_t i = 0; i < BLOCK_REGISTERS; i += STEP_REGISTERS) {
        uint32_t mask = (uint32_t)_mm256_movemask_epi8(_mm256_cmpgt_epi8(load(block + i), below));
        for (; mask != 0; mask &= mask - 1) {
            counts->counts[block[i + (unsigned)__builtin_ctz(mask)]]++;
        }
    }
}

/* Counting this many registers individually is cheaper than another pass over the block. */
#define REST_REGISTERS_MAX 4

/* Almost all registers are within about ten ranks of the lowest one, so comparing every register
 * with each of these ranks is faster than incrementing a counter for every register. */
CPU_TARGET_AVX2 static void count(struct rank_counts *counts, const uint8_t *ranks) {
    *counts = (struct rank_counts){{0}};
    for (const uint8_t *block = ranks; block < ranks + REGISTERS_COUNT; block += BLOCK_REGISTERS) {
        __m256i lowest = load(block);
        for (size_t i = 0; i < BLOCK_REGISTERS; i += 2 * STEP_REGISTERS) {
            lowest = _mm256_min_epu8(
                lowest, _mm256_min_epu8(load(block + i), load(block + i + STEP_REGISTERS)));
        }
        unsigned rank = lowest_byte(lowest);
        uint32_t left = BLOCK_REGISTERS;
        for (; left > REST_REGISTERS_MAX && rank + 3 <= RANK_MASK; rank += 4) {
            left -= count_four(counts, block, rank);
        }
        if (left != 0) {
            count_rest(counts, block, rank);
        }
    }
}

/* Keeps the bytes that a mask selects, and clears the others. */
CPU_TARGET_AVX2 static inline __m256i select_bytes(__m256i bytes, uint32_t mask) {
    const long long each = 0x0101010101010101;
    const __m256i bits = _mm256_set1_epi64x((long long)UINT64_C(0x8040201008040201));
    __m256i spread = _mm256_shuffle_epi8(_mm256_set1_epi32((int)mask),
                                         _mm256_setr_epi64x(0, each, 2 * each, 3 * each));
    return bytes & _mm256_cmpeq_epi8(spread & bits, bits);
}

CPU_TARGET_AVX2 static struct sparse_block scan(const char *bytes) {
    const __m256i all = load((const uint8_t *)bytes);
    uint32_t long_runs;
    struct sparse_block block = sparse_block_classify(
        (uint32_t)_mm256_movemask_epi8(all),
        (uint32_t)_mm256_movemask_epi8(_mm256_add_epi8(all, all)), &long_runs);
    /* Each run stores its length minus 1, and only two-byte runs have a high byte. */
    uint32_t whole_bytes = (block.runs & ~block.rank_runs & ~long_runs) | long_runs << 1;
    __m256i low =
        select_bytes(all, whole_bytes) | select_bytes(all & _mm256_set1_epi8(3), block.rank_runs);
    __m256i high = select_bytes(all & _mm256_set1_epi8(0x3f), long_runs);
    const __m256i zero = _mm256_setzero_si256();
    block.registers =
        sum_of_lanes(_mm256_sad_epu8(low, zero) + (_mm256_sad_epu8(high, zero) << 8)) +
        (uint32_t)__builtin_popcount(block.runs);
    return block;
}

const struct rank_kernels rank_kernels_avx2 = {
    .merge = merge, .pack = pack, .count = count, .scan = scan};

#endif
