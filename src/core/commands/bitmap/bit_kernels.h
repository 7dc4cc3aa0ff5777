/* The inner loops of BITCOUNT, BITPOS and BITOP, with one version for each instruction set
 * (base/cpu.h). All versions give the same results. They accept any length and alignment, and
 * access no byte outside their arguments.
 *
 *     bit_kernels.c          the portable version, and the selection
 *     bit_kernels_avx2.c     bit_kernels_avx512.c     bit_kernels_neon.c
 *     bit_loops.h            the loops that differ only in the width of a vector
 */
#ifndef TARN_COMMANDS_BIT_KERNELS_H
#define TARN_COMMANDS_BIT_KERNELS_H

#include "base/cpu.h"
#include "core/commands/bitmap/bits.h"

/* The bytes from `start` to `end` - 1 of several sources, all of which are long enough. */
struct bit_segment {
    const struct span *sources;
    size_t count; /* at least 1, for every operation */
    size_t start;
    size_t end;
};

struct bit_kernels {
    /* Returns the number of bits that are set. */
    uint64_t (*count)(struct span bytes);
    /* Returns the number of leading bytes whose bits all equal `bit`. */
    size_t (*skip)(struct span bytes, bool bit);
    /* Computes a segment of `result`, which must not overlap a source. */
    void (*combine)(enum bits_operation operation, struct bit_segment segment, char *result);
};

/* Returns the kernels of an instruction set, which must be supported. */
const struct bit_kernels *bit_kernels_for(enum cpu_vectors vectors);

/* Each table exists only in builds for its architecture. */
extern const struct bit_kernels bit_kernels_portable;
extern const struct bit_kernels bit_kernels_neon;
extern const struct bit_kernels bit_kernels_avx2;
extern const struct bit_kernels bit_kernels_avx512;

#endif
