/* The portable bitmap kernels, and the selection among all versions. */
#include "core/commands/bitmap/bit_kernels.h"

#include "core/commands/bitmap/bit_loops.h"

#define WORD_BYTES sizeof(uint64_t)
/* A word adds at most 8 to each byte-wide counter, so this many words cannot overflow one. */
#define COUNTED_WORDS_MAX 31

/* Replaces each byte with its number of set bits. */
static uint64_t byte_counts(uint64_t word) {
    word -= word >> 1 & UINT64_C(0x5555555555555555);
    word = (word & UINT64_C(0x3333333333333333)) + (word >> 2 & UINT64_C(0x3333333333333333));
    return (word + (word >> 4)) & UINT64_C(0x0f0f0f0f0f0f0f0f);
}

static uint64_t sum_of_bytes(uint64_t word) {
    word = (word & UINT64_C(0x00ff00ff00ff00ff)) + (word >> 8 & UINT64_C(0x00ff00ff00ff00ff));
    return word * UINT64_C(0x0001000100010001) >> 48;
}

static uint64_t count(struct span bytes) {
    uint64_t total = 0;
    size_t at = 0;
    while (bytes.length - at >= WORD_BYTES) {
        size_t words = (bytes.length - at) / WORD_BYTES;
        words = words < COUNTED_WORDS_MAX ? words : COUNTED_WORDS_MAX;
        uint64_t counts = 0;
        for (size_t i = 0; i < words; i++) {
            counts += byte_counts(vector_load(bytes.bytes + at + i * WORD_BYTES)[0]);
        }
        total += sum_of_bytes(counts);
        at += words * WORD_BYTES;
    }
    uint64_t rest = 0;
    for (; at < bytes.length; at++) {
        rest = rest << 8 | (unsigned char)bytes.bytes[at];
    }
    return total + sum_of_bytes(byte_counts(rest));
}

const struct bit_kernels bit_kernels_portable = {
    .count = count, .skip = loop_skip, .combine = loop_combine};

const struct bit_kernels *bit_kernels_for(enum cpu_vectors vectors) {
    ASSERT_IN_TESTS(cpu_has_vectors(vectors));
    switch (vectors) {
#if CPU_BUILDS_X86
    case CPU_VECTORS_AVX2:
        return &bit_kernels_avx2;
    case CPU_VECTORS_AVX512:
        return &bit_kernels_avx512;
#elif CPU_BUILDS_NEON
    case CPU_VECTORS_NEON:
        return &bit_kernels_neon;
#endif
    default:
        return &bit_kernels_portable;
    }
}
