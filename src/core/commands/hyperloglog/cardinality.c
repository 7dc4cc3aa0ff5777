#include "core/commands/hyperloglog/cardinality.h"

#include "base/hash/murmur.h"

#include <math.h>

/* ---- the hash ---- */

#define HASH_SEED UINT64_C(0xadc83b19)

struct register_rank cardinality_rank(struct span element) {
    uint64_t hash = murmur_64(element, HASH_SEED);
    /* A one behind the highest bit ends the search where all others are 0. */
    uint64_t others = hash >> REGISTERS_BITS | UINT64_C(1) << (RANK_MAX - 1);
    return (struct register_rank){
        .index = (uint32_t)hash & (REGISTERS_COUNT - 1),
        .rank = (uint8_t)(__builtin_ctzll(others) + 1),
    };
}

/* ---- the estimate ---- */

/* Corrects for registers of rank 0: x + x^2 + 2 x^4 + 4 x^8 ..., until nothing more comes. */
static double sigma(double share) {
    if (share == 1) {
        return INFINITY;
    }
    double sum = share;
    double before;
    double weight = 1;
    do {
        share *= share;
        before = sum;
        sum += share * weight;
        weight += weight;
    } while (sum != before);
    return sum;
}

/* Corrects for registers of the highest rank: a third of
 * 1 - x - (1 - x^(1/2))^2 / 2 - (1 - x^(1/4))^2 / 4 ... */
static double tau(double share) {
    if (share == 0 || share == 1) {
        return 0;
    }
    double sum = 1 - share;
    double before;
    double weight = 1;
    do {
        share = sqrt(share);
        before = sum;
        weight *= 0.5;
        sum -= (1 - share) * (1 - share) * weight;
    } while (sum != before);
    return sum / 3;
}

uint64_t cardinality_estimate(const struct rank_counts *ranks) {
    const double registers = REGISTERS_COUNT;
    const double half_of_inverse_ln_2 = 0.721347520444481703680;
    double sum = registers * tau((registers - ranks->counts[RANK_MAX]) / registers);
    for (int rank = RANK_MAX - 1; rank >= 1; rank--) {
        sum = (sum + ranks->counts[rank]) * 0.5;
    }
    sum += registers * sigma(ranks->counts[0] / registers);
    return (uint64_t)llroundl(half_of_inverse_ln_2 * registers * registers / sum);
}
