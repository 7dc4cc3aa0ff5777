/* The inner loops of a vector scan, with one version for each instruction set (base/cpu.h). They
 * use only integers, so all versions give the same results. They accept any alignment.
 */
#ifndef TARN_SEARCH_VECTOR_KERNELS_H
#define TARN_SEARCH_VECTOR_KERNELS_H

#include "base/cpu.h"

#include <stddef.h>
#include <stdint.h>

#define KERNEL_DOT_STEP 16
#define KERNEL_WORDS_STEP 8
#define KERNEL_PLANES 4

struct vector_kernels {
    /* Returns the dot product. `count` is a multiple of KERNEL_DOT_STEP, and the sum of the
     * products' magnitudes must fit the result. */
    int32_t (*dot)(const int8_t *code, const int16_t *query, size_t count);
    /* Returns the sum of the Hamming distances from `signs` to KERNEL_PLANES consecutive bit
     * strings, in which that of plane i counts 2^i times. Each string has `words` words, which is a
     * multiple of KERNEL_WORDS_STEP. */
    uint32_t (*hamming)(const uint64_t *signs, const uint64_t *planes, size_t words);
};

/* Returns the kernels of an instruction set, which must be supported. */
const struct vector_kernels *vector_kernels_for(enum cpu_vectors vectors);

#endif
