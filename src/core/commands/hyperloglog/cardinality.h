/* Cardinality: how many different elements were seen, estimated from a few bits of their hashes.
 *
 * Each element falls into one of REGISTERS_COUNT registers, by the low bits of its hash. A register
 * keeps the highest rank that it was given: the position of the lowest one among the other bits,
 * from 1 on. Many elements make high ranks likely.
 *
 * Both functions give exactly what redis-server gives, since the registers are stored in its form
 * (core/commands/hyperloglog/registers.h) and clients see the estimate.
 *
 * Sources: Austin Appleby's MurmurHash64A; Otmar Ertl, "New cardinality estimation algorithms for
 * HyperLogLog sketches", algorithm 6.
 */
#ifndef TARN_COMMANDS_CARDINALITY_H
#define TARN_COMMANDS_CARDINALITY_H

#include "base/span.h"

#include <stdint.h>

#define REGISTERS_BITS 14
#define REGISTERS_COUNT (1U << REGISTERS_BITS)
/* The rank of an element whose other bits are all 0. */
#define RANK_MAX (64 - REGISTERS_BITS + 1)

/* How many registers have each rank. One more than any element gives can stand in a register. */
struct rank_counts {
    uint32_t counts[64];
};

struct register_rank {
    uint32_t index; /* of the register */
    uint8_t rank;   /* 1 to RANK_MAX */
};

struct register_rank cardinality_rank(struct span element);
uint64_t cardinality_estimate(const struct rank_counts *ranks);

#endif
