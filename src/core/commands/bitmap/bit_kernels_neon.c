/* The bitmap kernels for NEON. */
#include "core/commands/bitmap/bit_kernels.h"

#if CPU_BUILDS_NEON

#define VECTOR_BYTES 16
#include "core/commands/bitmap/bit_loops.h"

#include <arm_neon.h>

#define STEP_BYTES (4 * sizeof(uint8x16_t))
/* A step adds at most 64 to each 16-bit counter, so this many steps cannot overflow one. */
#define COUNTED_STEPS_MAX (UINT16_MAX / 64)

/* Returns the number of set bits in each byte of two vectors, added together. */
static uint8x16_t byte_counts(const char *bytes) {
    const uint8_t *first = (const uint8_t *)bytes;
    return vaddq_u8(vcntq_u8(vld1q_u8(first)), vcntq_u8(vld1q_u8(first + sizeof(uint8x16_t))));
}

static uint64_t count(struct span bytes) {
    uint64_t total = 0;
    size_t at = 0;
    while (bytes.length - at >= STEP_BYTES) {
        size_t steps = (bytes.length - at) / STEP_BYTES;
        steps = steps < COUNTED_STEPS_MAX ? steps : COUNTED_STEPS_MAX;
        uint16x8_t counts = vdupq_n_u16(0);
        for (size_t i = 0; i < steps; i++, at += STEP_BYTES) {
            const char *next = bytes.bytes + at;
            counts =
                vpadalq_u8(counts, vaddq_u8(byte_counts(next), byte_counts(next + STEP_BYTES / 2)));
        }
        total += vaddlvq_u16(counts);
    }
    return total + bit_kernels_portable.count(span_of(bytes.bytes + at, bytes.length - at));
}

const struct bit_kernels bit_kernels_neon = {
    .count = count, .skip = loop_skip, .combine = loop_combine};

#endif
