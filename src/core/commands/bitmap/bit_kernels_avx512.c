/* The bitmap kernels for AVX-512, which has an instruction that counts bits. */
#include "core/commands/bitmap/bit_kernels.h"

#if CPU_BUILDS_X86

#define VECTOR_BYTES 64
#define VECTOR_TARGET CPU_TARGET_AVX512
#include "core/commands/bitmap/bit_loops.h"

#include <immintrin.h>

/* Returns the number of set bits in each 64-bit lane of one vector. */
VECTOR_INLINE bit_vector lane_counts(const char *bytes) {
    return (bit_vector)_mm512_popcnt_epi64(_mm512_loadu_si512(bytes));
}

/* Does the same for less than one vector. A masked load does not access the other bytes. */
VECTOR_INLINE bit_vector partial_lane_counts(const char *bytes, size_t length) {
    __mmask64 mask = (UINT64_C(1) << length) - 1;
    return (bit_vector)_mm512_popcnt_epi64(_mm512_maskz_loadu_epi8(mask, bytes));
}

CPU_TARGET_AVX512 static uint64_t count(struct span bytes) {
    const size_t width = sizeof(bit_vector);
    /* Every unaligned load would touch two cache lines. */
    size_t at = -(uintptr_t)bytes.bytes % width;
    at = at < bytes.length ? at : bytes.length;
    bit_vector totals = partial_lane_counts(bytes.bytes, at);
    for (; bytes.length - at >= 4 * width; at += 4 * width) {
        const char *next = bytes.bytes + at;
        totals += (lane_counts(next) + lane_counts(next + width)) +
                  (lane_counts(next + 2 * width) + lane_counts(next + 3 * width));
    }
    for (; bytes.length - at >= width; at += width) {
        totals += lane_counts(bytes.bytes + at);
    }
    totals += partial_lane_counts(bytes.bytes + at, bytes.length - at);
    return (uint64_t)_mm512_reduce_add_epi64((__m512i)totals);
}

const struct bit_kernels bit_kernels_avx512 = {
    .count = count, .skip = loop_skip, .combine = loop_combine};

#endif
