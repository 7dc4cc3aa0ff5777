/* The portable HyperLogLog kernels, and the selection among all versions. */
#include "core/commands/hyperloglog/rank_kernels.h"

#include "base/assertion.h"
#include "base/bytes.h"

/* Eight registers are six packed bytes, or one word of ranks. */
#define STEP_REGISTERS 8
#define STEP_BYTES 6

#define LOW_24_OF_64 UINT64_C(0x0000000000ffffff)
#define LOW_12_OF_32 UINT64_C(0x00000fff00000fff)
#define LOW_6_OF_16 UINT64_C(0x003f003f003f003f)
#define HIGH_BITS UINT64_C(0x8080808080808080)

/* Spreads eight packed registers over the bytes of a word, by halving the fields three times. */
static uint64_t unpack_word(const char *packed) {
    uint64_t word = bytes_load_u32(packed) | (uint64_t)bytes_load_u16(packed + 4) << 32;
    word = (word & LOW_24_OF_64) | (word >> 24) << 32;
    word = (word & LOW_12_OF_32) | (word >> 12 & LOW_12_OF_32) << 16;
    return (word & LOW_6_OF_16) | (word >> 6 & LOW_6_OF_16) << 8;
}

static void merge(uint8_t *ranks, const char *packed) {
    for (size_t i = 0; i < REGISTERS_COUNT; i += STEP_REGISTERS, packed += STEP_BYTES) {
        uint64_t old = bytes_load_u64(ranks + i);
        uint64_t other = unpack_word(packed);
        /* The subtraction leaves the high bit set in each byte where old >= other. */
        uint64_t kept = ((((old | HIGH_BITS) - other) & HIGH_BITS) >> 7) * RANK_MASK;
        bytes_store_u64(ranks + i, (old & kept) | (other & ~kept));
    }
}

static void pack(char *packed, const uint8_t *ranks) {
    for (size_t i = 0; i < REGISTERS_COUNT; i += STEP_REGISTERS, packed += STEP_BYTES) {
        uint64_t word = bytes_load_u64(ranks + i);
        word = (word & LOW_6_OF_16) | (word >> 8 & LOW_6_OF_16) << 6;
        word = (word & LOW_12_OF_32) | (word >> 16 & LOW_12_OF_32) << 12;
        word = (word & LOW_24_OF_64) | (word >> 32) << 24;
        bytes_store_u32(packed, (uint32_t)word);
        bytes_store_u16(packed + 4, (uint16_t)(word >> 32));
    }
}

/* Adjacent registers often have the same rank. With separate histograms, an increment does not
 * have to wait for the previous one. */
static void count(struct rank_counts *counts, const uint8_t *ranks) {
    uint16_t partial[STEP_REGISTERS][RANK_MASK + 1] = {{0}};
    for (size_t i = 0; i < REGISTERS_COUNT; i += STEP_REGISTERS) {
#pragma GCC unroll 8
        for (size_t j = 0; j < STEP_REGISTERS; j++) {
            partial[j][ranks[i + j]]++;
        }
    }
    *counts = (struct rank_counts){{0}};
    for (size_t j = 0; j < STEP_REGISTERS; j++) {
        for (size_t rank = 0; rank <= RANK_MASK; rank++) {
            counts->counts[rank] += partial[j][rank];
        }
    }
}

static struct sparse_block scan(const char *bytes) {
    struct sparse_block block = {0};
    while (block.bytes < SPARSE_BLOCK_BYTES) {
        const uint32_t at = block.bytes;
        unsigned stored = (unsigned char)bytes[at];
        if ((stored & 0x80) != 0) {
            block.rank_runs |= 1U << at;
            stored &= 3;
        } else if ((stored & 0x40) != 0) {
            if (at + 1 == SPARSE_BLOCK_BYTES) {
                break;
            }
            stored = (stored & 0x3f) << 8 | (unsigned char)bytes[at + 1];
            block.bytes++;
        }
        block.runs |= 1U << at;
        block.registers += stored + 1;
        block.bytes++;
    }
    return block;
}

const struct rank_kernels *rank_kernels_for(enum cpu_vectors vectors) {
    static const struct rank_kernels portable = {
        .merge = merge, .pack = pack, .count = count, .scan = scan};
    ASSERT_IN_TESTS(cpu_has_vectors(vectors));
    switch (vectors) {
#if CPU_BUILDS_X86
    case CPU_VECTORS_AVX2:
    case CPU_VECTORS_AVX512:
        return &rank_kernels_avx2;
#elif CPU_BUILDS_NEON
    case CPU_VECTORS_NEON:
        return &rank_kernels_neon;
#endif
    default:
        return &portable;
    }
}
