/* Balance plan: which slots have to change their holder, so that each holder has its share. A
 * holder is a shard. One pure function; utils/tarn_cluster/planning/balance_plan.py is the same in
 * Python, and tests/tarn_cluster/balance_test.py compares the two.
 *
 * A slot has two measures. Its size is evened out in both directions. Its load only has an upper
 * bound, since a quiet node harms nobody. The plan has these steps:
 *  1. Holders of weight 0 give all their slots to the emptiest ones.
 *  2. Sizes are evened out.
 *  3. Busy holders give load to the quietest ones.
 *  4. Sizes are evened out again, by slots with little load.
 *  5. Each slot that need not have moved stays.
 *
 * Guarantees
 *  - A slot moves once, straight to its last holder. A fixed slot stays.
 *  - A holder of weight 0 keeps only fixed slots, if another holder has a weight. Every other
 *    holder that had a slot keeps one.
 *  - Otherwise nothing moves, unless the plan leaves clearly less beyond the tolerances.
 *  - If all slots have the same size, no smaller movement brings the holders within the tolerance.
 *  - A slot that is larger than any share stays. The other holders share the rest.
 *
 * Among slots that would do, the plan takes those with least data. It exchanges two slots where
 * single ones are too large. It prefers a run of neighbours, which keeps the map short, and a taker
 * in the giver's zone. A run takes empty slots along, unless most slots would move for that. The
 * best plan is NP-hard to find; this one is greedy.
 */
#ifndef TARN_MAP_BALANCE_PLAN_H
#define TARN_MAP_BALANCE_PLAN_H

#include "core/cluster/map/map.h"

/* A larger figure of a slot counts as this one. */
#define BALANCE_FIGURE_MAX ((uint64_t)1 << 40)
/* Tolerances are parts of this number, and at most this number. */
#define BALANCE_WHOLE 10000

enum balance_measure { BALANCE_SIZE, BALANCE_LOAD, BALANCE_MEASURES };

struct balance_holder {
    uint16_t weight; /* its share beside the others; 0: it is to keep nothing */
    uint16_t zone;   /* the same number for holders of one zone */
};

struct balance_slot {
    uint16_t holder; /* MAP_NOBODY: the slot takes no part */
    bool is_fixed;   /* it counts, but cannot move */
    uint64_t bytes;  /* that a move of it would send */
    uint64_t amounts[BALANCE_MEASURES];
};

/* The distance between `begin` and `end` is the hysteresis: figures that waver move nothing. */
struct balance_tolerance {
    uint32_t begin; /* slots move once a holder is further than this from its share ... */
    uint32_t end;   /* ... until all are within this. At most `begin` */
    uint64_t floor; /* an amount up to this is never too much for a holder */
};

struct balance_problem {
    uint16_t holder_count;
    struct balance_holder holders[MAP_NODES_MAX];
    struct balance_tolerance tolerances[BALANCE_MEASURES];
    /* The search ends once it has looked at so many slots, and a later plan goes on from there.
     * This bounds its time. A plan that moves most slots takes two searches. 0: no limit. */
    uint64_t effort_max;
    struct balance_slot slots[SLOTS];
};

/* True if a holder is beyond a tolerance, or has slots and the weight 0. Takes one pass over the
 * slots. A plan may still find nothing to move. */
bool balance_is_uneven(const struct balance_problem *problem);

/* Writes the holder of each slot after the moves. Returns how many slots move. */
uint32_t balance_plan(const struct balance_problem *problem, uint16_t holders[SLOTS]);

#endif
