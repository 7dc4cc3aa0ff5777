/* The loops over all registers of a HyperLogLog, with one version for each instruction set
 * (base/cpu.h). All versions give the same results. They accept any alignment, and access no byte
 * outside their arguments.
 *
 * `ranks` has one byte, below 64, for each of the REGISTERS_COUNT registers. `packed` has the
 * RANKS_PACKED_BYTES of the dense encoding (registers.h), without the header.
 */
#ifndef TARN_COMMANDS_RANK_KERNELS_H
#define TARN_COMMANDS_RANK_KERNELS_H

#include "base/cpu.h"
#include "core/commands/hyperloglog/cardinality.h"

#define RANK_BITS 6
#define RANK_MASK 63U
#define RANKS_PACKED_BYTES (REGISTERS_COUNT * RANK_BITS / 8)

#define SPARSE_BLOCK_BYTES 32

/* The runs that lie entirely within SPARSE_BLOCK_BYTES of the sparse encoding. Bit i of each mask
 * stands for byte i. */
struct sparse_block {
    uint32_t runs;      /* the first bytes of all runs */
    uint32_t rank_runs; /* the runs whose rank is not 0 */
    uint32_t bytes;     /* one less than the block if its last byte starts a two-byte run */
    uint32_t registers; /* the total length of the runs */
};

struct rank_kernels {
    /* Raises each rank to that of the packed register, if that is higher. */
    void (*merge)(uint8_t *ranks, const char *packed);
    /* Writes all ranks in the dense encoding. */
    void (*pack)(char *packed, const uint8_t *ranks);
    /* Computes the histogram of the ranks. */
    void (*count)(struct rank_counts *counts, const uint8_t *ranks);
    /* Finds the runs in SPARSE_BLOCK_BYTES bytes, the first of which starts a run. */
    struct sparse_block (*scan)(const char *bytes);
};

/* Returns the kernels of an instruction set, which must be supported. */
const struct rank_kernels *rank_kernels_for(enum cpu_vectors vectors);

/* For the vector versions of scan(): computes all fields but `registers` from masks of the two
 * highest bits of each byte. Sets *long_runs to the first bytes of the two-byte runs.
 *
 * A second byte can look like a first one, so only every other byte in a sequence of the form
 * 01cccccc starts a run. Adding 1 to the start of a sequence clears all its bits, which identifies
 * the sequences that start at an even position. Source: Langdale and Lemire, "Parsing Gigabytes of
 * JSON per Second", where the sequences consist of backslashes. */
static inline struct sparse_block sparse_block_classify(uint32_t bits_7, uint32_t bits_6,
                                                        uint32_t *long_runs) {
    const uint32_t even = UINT32_C(0x55555555);
    uint32_t candidates = bits_6 & ~bits_7;
    uint32_t even_starts = candidates & ~(candidates << 1) & even;
    uint32_t even_sequences = candidates & ~(candidates + even_starts);
    uint32_t starts = candidates & ~(even_sequences ^ even);
    uint32_t cut_bytes = starts >> (SPARSE_BLOCK_BYTES - 1);
    uint32_t runs = ~(starts << 1) & UINT32_MAX >> cut_bytes;
    *long_runs = starts & runs;
    return (struct sparse_block){
        .runs = runs, .rank_runs = runs & bits_7, .bytes = SPARSE_BLOCK_BYTES - cut_bytes};
}

/* Each table exists only in builds for its architecture. */
extern const struct rank_kernels rank_kernels_neon;
extern const struct rank_kernels rank_kernels_avx2;

#endif
