/* The HyperLogLog kernels for NEON. Its interleaved loads and stores separate the three bytes and
 * the four registers of each packed group into vectors of their own. */
#include "core/commands/hyperloglog/rank_kernels.h"

#if CPU_BUILDS_NEON

#include <arm_neon.h>

#define STEP_REGISTERS sizeof(uint8x16x4_t)
#define STEP_BYTES sizeof(uint8x16x3_t)
/* The histogram is computed in blocks that are too short to overflow a byte-wide counter. */
#define BLOCK_REGISTERS (64 * sizeof(uint8x16_t))

static void merge(uint8_t *ranks, const char *packed) {
    const uint8x16_t mask = vdupq_n_u8(RANK_MASK);
    for (size_t i = 0; i < REGISTERS_COUNT; i += STEP_REGISTERS, packed += STEP_BYTES) {
        uint8x16x3_t bytes = vld3q_u8((const uint8_t *)packed);
        uint8x16_t second = vsliq_n_u8(vshrq_n_u8(bytes.val[0], 6), bytes.val[1], 2);
        uint8x16_t third = vsliq_n_u8(vshrq_n_u8(bytes.val[1], 4), bytes.val[2], 4);
        uint8x16x4_t merged = vld4q_u8(ranks + i);
        merged.val[0] = vmaxq_u8(merged.val[0], vandq_u8(bytes.val[0], mask));
        merged.val[1] = vmaxq_u8(merged.val[1], vandq_u8(second, mask));
        merged.val[2] = vmaxq_u8(merged.val[2], vandq_u8(third, mask));
        merged.val[3] = vmaxq_u8(merged.val[3], vshrq_n_u8(bytes.val[2], 2));
        vst4q_u8(ranks + i, merged);
    }
}

static void pack(char *packed, const uint8_t *ranks) {
    for (size_t i = 0; i < REGISTERS_COUNT; i += STEP_REGISTERS, packed += STEP_BYTES) {
        uint8x16x4_t group = vld4q_u8(ranks + i);
        uint8x16x3_t bytes = {{
            vsliq_n_u8(group.val[0], group.val[1], 6),
            vsliq_n_u8(vshrq_n_u8(group.val[1], 2), group.val[2], 4),
            vsliq_n_u8(vshrq_n_u8(group.val[2], 4), group.val[3], 2),
        }};
        vst3q_u8((uint8_t *)packed, bytes);
    }
}

/* Counts the registers of a block that have the ranks `first` to `first` + 3. Returns their sum. */
static uint32_t count_four(struct rank_counts *counts, const uint8_t *block, unsigned first) {
    uint8x16_t matches[4] = {{0}};
    for (size_t i = 0; i < BLOCK_REGISTERS; i += sizeof(uint8x16_t)) {
        uint8x16_t ranks = vld1q_u8(block + i);
#pragma GCC unroll 4
        for (unsigned j = 0; j < 4; j++) {
            uint8x16_t equal = vceqq_u8(ranks, vdupq_n_u8((uint8_t)(first + j)));
            matches[j] = vsubq_u8(matches[j], equal); /* A match is -1. */
        }
    }
    uint32_t total = 0;
#pragma GCC unroll 4
    for (unsigned j = 0; j < 4; j++) {
        uint32_t sum = vaddlvq_u8(matches[j]);
        counts->counts[first + j] += sum;
        total += sum;
    }
    return total;
}

/* Almost all registers are within about ten ranks of the lowest one, so comparing every register
 * with each of these ranks needs fewer instructions than incrementing a counter for each. */
static void count(struct rank_counts *counts, const uint8_t *ranks) {
    *counts = (struct rank_counts){{0}};
    for (const uint8_t *block = ranks; block < ranks + REGISTERS_COUNT; block += BLOCK_REGISTERS) {
        uint8x16_t lowest = vld1q_u8(block);
        for (size_t i = 0; i < BLOCK_REGISTERS; i += sizeof(uint8x16_t)) {
            lowest = vminq_u8(lowest, vld1q_u8(block + i));
        }
        /* Starting at a multiple of four keeps the last pass within the histogram. */
        uint32_t left = BLOCK_REGISTERS;
        for (unsigned rank = vminvq_u8(lowest) & ~3U; left != 0 && rank <= RANK_MASK; rank += 4) {
            left -= count_four(counts, block, rank);
        }
    }
}

/* In each byte, the bit that stands for it in its part of a mask. */
static uint8x16_t mask_bits(void) {
    return vreinterpretq_u8_u64(vdupq_n_u64(UINT64_C(0x8040201008040201)));
}

/* Returns a mask of the bytes that have a certain bit. */
static uint32_t mask_of(uint8x16x2_t bytes, uint8_t bit) {
    uint8x16_t sums = vpaddq_u8(vandq_u8(vtstq_u8(bytes.val[0], vdupq_n_u8(bit)), mask_bits()),
                                vandq_u8(vtstq_u8(bytes.val[1], vdupq_n_u8(bit)), mask_bits()));
    sums = vpaddq_u8(sums, sums);
    return vgetq_lane_u32(vreinterpretq_u32_u8(vpaddq_u8(sums, sums)), 0);
}

/* Returns the sum of a bit field over the bytes that a mask selects. */
static inline uint32_t sum_selected(uint8x16x2_t bytes, uint8_t field, uint32_t mask) {
    uint16x8_t sums = vdupq_n_u16(0);
#pragma GCC unroll 2
    for (size_t i = 0; i < 2; i++, mask >>= 16) {
        uint8x16_t spread = vcombine_u8(vdup_n_u8((uint8_t)mask), vdup_n_u8((uint8_t)(mask >> 8)));
        uint8x16_t selected = vandq_u8(vtstq_u8(spread, mask_bits()), vdupq_n_u8(field));
        sums = vpadalq_u8(sums, vandq_u8(bytes.val[i], selected));
    }
    return vaddvq_u16(sums);
}

static struct sparse_block scan(const char *bytes) {
    const uint8_t *first = (const uint8_t *)bytes;
    const uint8x16x2_t all = {{vld1q_u8(first), vld1q_u8(first + sizeof(uint8x16_t))}};
    uint32_t long_runs;
    struct sparse_block block =
        sparse_block_classify(mask_of(all, 0x80), mask_of(all, 0x40), &long_runs);
    /* Each run stores its length minus 1, and only two-byte runs have a high byte. */
    uint32_t whole_bytes = (block.runs & ~block.rank_runs & ~long_runs) | long_runs << 1;
    block.registers = sum_selected(all, 0xff, whole_bytes) + sum_selected(all, 3, block.rank_runs) +
                      (sum_selected(all, 0x3f, long_runs) << 8) +
                      (uint32_t)__builtin_popcount(block.runs);
    return block;
}

const struct rank_kernels rank_kernels_neon = {
    .merge = merge, .pack = pack, .count = count, .scan = scan};

#endif
