/* Balance board: where the slots stand while a plan is made (balance_plan.h), and what each holder
 * may have. Only the files of the plan include this.
 *
 * All arithmetic is exact, or single operations on doubles, and every order is total. So Python
 * comes to the same plan.
 */
#ifndef TARN_MAP_BALANCE_BOARD_H
#define TARN_MAP_BALANCE_BOARD_H

#include "core/cluster/map/balance/balance_plan.h"

/* A move of an empty slot costs as much as a move of so many bytes. */
#define BOARD_SLOT_BYTES 16384

/* The amounts that a holder may have. */
struct board_band {
    int64_t low;
    int64_t high;
};

/* One holder in one measure. */
struct board_account {
    int64_t sum;
    int64_t share;
    struct board_band outer; /* by the tolerance's `begin` */
    struct board_band inner; /* by its `end` */
};

struct board_holder {
    struct board_account accounts[BALANCE_MEASURES];
    int64_t wanted; /* what it is to get in this round; negative: to give */
    uint32_t count; /* of its slots, fixed ones too */
    uint16_t first; /* of the list of its slots that can move; MAP_NOBODY: there is none */
};

struct board_slot {
    int64_t amounts[BALANCE_MEASURES];
    uint16_t holder;
    uint16_t next;
    uint16_t previous;
};

/* A slot in a list that is sorted by `rank`. */
struct board_entry {
    double rank;
    uint16_t slot; /* or a holder, in a list of these */
};

struct board {
    const struct balance_problem *problem;
    enum balance_measure measure; /* that is being evened out */
    bool guards_load;             /* no trade may make a holder busy */
    int64_t run_slots_times;      /* a run may have so many times the slots of a trade's pick */
    int64_t totals[BALANCE_MEASURES];
    uint64_t effort; /* slots that were listed so far */
    struct board_holder holders[MAP_NODES_MAX];
    struct board_slot slots[SLOTS];
    struct board_entry lists[2][SLOTS];   /* room for the slots of a giver and of a taker */
    struct board_entry spare_list[SLOTS]; /* for sorting */
};

/* The caller frees it with memory_free(). NULL: no holder has a weight. */
struct board *board_new(const struct balance_problem *problem);

/* Computes all shares and bands anew. They depend on where the largest slots are. */
void board_set_bands(struct board *board);
/* Sets what each holder wants, so that all come into their inner bands by the least movement. With
 * `only_drains`, only holders of weight 0 give. */
void board_deal(struct board *board, bool only_drains);
void board_move(struct board *board, uint16_t slot, uint16_t holder);

/* Lists the holder's slots that can move, in no order. Returns their number. */
uint32_t board_list(struct board *board, uint16_t holder, struct board_entry *entries);
/* Sorts by rank, then by slot, both ascending. */
void board_sort(struct board *board, struct board_entry *entries, uint32_t count);

/* The bytes that a move of the slot adds to the plan: none if the plan moves it already. */
int64_t board_bytes(const struct board *board, uint16_t slot);

static inline int64_t board_amount(const struct board *board, uint16_t slot) {
    return board->slots[slot].amounts[board->measure];
}

static inline const struct board_account *board_account(const struct board *board,
                                                        uint16_t holder) {
    return &board->holders[holder].accounts[board->measure];
}

/* How far the sum is outside of the band. */
static inline int64_t board_beyond(struct board_band band, int64_t sum) {
    return sum > band.high ? sum - band.high : sum < band.low ? band.low - sum : 0;
}

static inline int64_t board_least(int64_t one, int64_t other) {
    return one < other ? one : other;
}

static inline int64_t board_most(int64_t one, int64_t other) {
    return one > other ? one : other;
}

#endif
