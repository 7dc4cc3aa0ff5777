#include "core/cluster/map/balance/balance_trade.h"

/* A run may have this part more bytes than the pick ... */
#define RUN_BYTES_PART 8
/* ... and this part more than the amount, or more if it gains as much as the pick. */
#define RUN_AMOUNT_PART 64
/* A run at an end of the giver's slots leaves one range less, so others cost this part more. */
#define RUN_INSIDE_PART 8
/* Two slots are exchanged only if they differ by this part of their sum. */
#define SWAP_PART 16

/* Slots that would move together. */
struct lot {
    int64_t count;
    int64_t amount;
    int64_t load;
    int64_t bytes;
};

static void lot_add(struct lot *lot, const struct board *board, uint16_t slot, int sign) {
    lot->count += sign;
    lot->amount += sign * board_amount(board, slot);
    lot->load += sign * board->slots[slot].amounts[BALANCE_LOAD];
    lot->bytes += sign * board_bytes(board, slot);
}

static int64_t lot_cost(const struct lot *lot) {
    return lot->bytes + lot->count * BOARD_SLOT_BYTES;
}

/* The load that the holder can get in a trade. A holder that has just given load away is at the end
 * of its inner band, and still needs room for quiet slots. */
static int64_t load_room(const struct board *board, uint16_t holder) {
    const struct board_account *load = &board->holders[holder].accounts[BALANCE_LOAD];
    int64_t limit = (load->inner.high + load->outer.high) / 2;
    return board->guards_load ? board_most(limit - load->sum, 0) : INT64_MAX;
}

/* The slots that the giver can spare. Without any it would become a replica. */
static int64_t spare_count(const struct board *board, const struct trade *trade) {
    return (int64_t)board->holders[trade->giver].count - 1;
}

/* How much nearer to their bands the two holders come if so much moves. */
static int64_t gain_of(const struct board *board, const struct trade *trade, int64_t amount) {
    const struct board_account *giver = board_account(board, trade->giver);
    const struct board_account *taker = board_account(board, trade->taker);
    return board_beyond(giver->inner, giver->sum) + board_beyond(taker->inner, taker->sum) -
           board_beyond(giver->inner, giver->sum - amount) -
           board_beyond(taker->inner, taker->sum + amount);
}

int64_t trade_even_amount(const struct board *board, const struct trade *trade) {
    __int128 giver_weight = board->problem->holders[trade->giver].weight;
    __int128 taker_weight = board->problem->holders[trade->taker].weight;
    __int128 lead = board_account(board, trade->giver)->sum * taker_weight -
                    board_account(board, trade->taker)->sum * giver_weight;
    return lead <= 0 ? 0 : (int64_t)(lead / (giver_weight + taker_weight));
}

/* ---- pick ---- */

/* Returns the cost of moving the slot: its bytes, and in a trade of sizes also its load. */
static int64_t price_of(const struct board *board, uint16_t slot) {
    int64_t price = board_bytes(board, slot) + BOARD_SLOT_BYTES;
    if (board->measure == BALANCE_SIZE && board->totals[BALANCE_LOAD] > 0) {
        price += (int64_t)((__int128)board->slots[slot].amounts[BALANCE_LOAD] *
                           board->totals[BALANCE_SIZE] / board->totals[BALANCE_LOAD]);
    }
    return price;
}

/* Writes the chosen slots to `picked`. */
static struct lot pick(struct board *board, const struct trade *trade, struct board_entry *entries,
                       uint32_t count, struct slot_set *picked) {
    for (uint32_t i = 0; i < count; i++) {
        uint16_t slot = entries[i].slot;
        entries[i].rank = -(double)board_amount(board, slot) / (double)price_of(board, slot);
    }
    board_sort(board, entries, count);
    struct lot lot = {0};
    int64_t room = load_room(board, trade->taker);
    for (uint32_t i = 0; i < count && lot.count < spare_count(board, trade); i++) {
        uint16_t slot = entries[i].slot;
        int64_t amount = board_amount(board, slot);
        if (amount > 0 && lot.amount + amount <= trade->amount &&
            lot.load + board->slots[slot].amounts[BALANCE_LOAD] <= room) {
            lot_add(&lot, board, slot, 1);
            slot_set_add(picked, slot);
        }
    }
    return lot;
}

/* ---- run ---- */

/* Whether the run can take the place of the pick. With few keys, a single slot can be more than
 * the run may exceed the amount by. So a larger run counts too, if it evens out as well. */
static bool run_will_do(const struct board *board, const struct trade *trade, const struct lot *run,
                        const struct lot *picked) {
    bool is_near = run->amount <= trade->amount + trade->amount / RUN_AMOUNT_PART;
    return run->amount >= trade->amount &&
           run->count <=
               board_least(board->run_slots_times * picked->count, spare_count(board, trade)) &&
           run->bytes <= picked->bytes + picked->bytes / RUN_BYTES_PART &&
           (!board->guards_load || run->load <= picked->load) &&
           gain_of(board, trade, run->amount) >=
               (is_near ? 1 : gain_of(board, trade, picked->amount));
}

/* Puts the cheapest run that will do in the place of the picked slots, if there is one. */
static void prefer_run(struct board *board, const struct trade *trade, struct board_entry *entries,
                       uint32_t count, const struct lot *lot, struct slot_set *picked) {
    for (uint32_t i = 0; i < count; i++) {
        entries[i].rank = 0;
    }
    board_sort(board, entries, count);
    struct lot run = {0};
    int64_t lowest = INT64_MAX;
    uint32_t best_first = 0;
    uint32_t best_end = 0;
    for (uint32_t first = 0, end = 1; end <= count; end++) {
        lot_add(&run, board, entries[end - 1].slot, 1);
        while (run.amount - board_amount(board, entries[first].slot) >= trade->amount) {
            lot_add(&run, board, entries[first++].slot, -1);
        }
        int64_t cost = lot_cost(&run);
        cost += first > 0 && end < count ? cost / RUN_INSIDE_PART : 0;
        if (cost < lowest && run_will_do(board, trade, &run, lot)) {
            lowest = cost;
            best_first = first;
            best_end = end;
        }
    }
    if (best_end > 0) {
        slot_set_clear(picked);
    }
    for (uint32_t i = best_first; i < best_end; i++) {
        slot_set_add(picked, entries[i].slot);
    }
}

/* ---- step ---- */

struct step {
    uint16_t given;
    uint16_t returned; /* MAP_NOBODY: it is no exchange */
    int64_t amount;    /* net */
    int64_t gain;      /* 0: there is no such step */
    int64_t cost;
};

struct step_search {
    const struct board *board;
    const struct trade *trade;
    int64_t amount_min;
    /* Beyond half more than the even amount the holders would mostly change places, and figures
     * that waver would send the slot back. */
    int64_t amount_max;
    struct step best;
};

/* The square prefers one large step to many small ones that are as cheap. */
static double worth_of(const struct step *step) {
    return step->gain == 0 ? 0 : (double)step->gain * (double)step->gain / (double)step->cost;
}

static void consider(struct step_search *search, uint16_t given, uint16_t returned) {
    const struct board *board = search->board;
    struct lot there = {0};
    struct lot back = {0};
    lot_add(&there, board, given, 1);
    if (returned != MAP_NOBODY) {
        lot_add(&back, board, returned, 1);
    }
    struct step step = {.given = given,
                        .returned = returned,
                        .amount = there.amount - back.amount,
                        .cost = lot_cost(&there) + lot_cost(&back)};
    if (step.amount < search->amount_min || step.amount > search->amount_max ||
        step.amount * SWAP_PART < there.amount + back.amount ||
        there.count - back.count > spare_count(board, search->trade) ||
        there.load - back.load > load_room(board, search->trade->taker) ||
        back.load - there.load > load_room(board, search->trade->giver)) {
        return;
    }
    step.gain = board_most(gain_of(board, search->trade, step.amount), 0);
    if (worth_of(&step) > worth_of(&search->best)) {
        search->best = step;
    }
}

static void sort_by_amount(struct board *board, struct board_entry *entries, uint32_t count) {
    for (uint32_t i = 0; i < count; i++) {
        entries[i].rank = (double)board_amount(board, entries[i].slot);
    }
    board_sort(board, entries, count);
}

/* Finds the best step that moves more than `picked_amount`. Each slot of the giver is tried alone,
 * and with the two slots of the taker that leave nearest to the trade's amount. */
static struct step find_step(struct board *board, const struct trade *trade,
                             struct board_entry *entries, uint32_t count, int64_t picked_amount) {
    int64_t even = trade_even_amount(board, trade);
    struct step_search search = {.board = board,
                                 .trade = trade,
                                 .amount_min = picked_amount + 1,
                                 .amount_max = even + even / 2};
    struct board_entry *others = board->lists[1];
    int64_t largest = 0;
    for (uint32_t i = 0; i < count; i++) {
        largest = board_most(largest, board_amount(board, entries[i].slot));
    }
    if (board_least(largest, search.amount_max) < search.amount_min) {
        return search.best;
    }
    uint32_t other_count = board_list(board, trade->taker, others);
    sort_by_amount(board, entries, count);
    sort_by_amount(board, others, other_count);
    for (uint32_t i = 0, above = 0; i < count; i++) {
        uint16_t given = entries[i].slot;
        int64_t ideal = board_amount(board, given) - trade->amount;
        while (above < other_count && board_amount(board, others[above].slot) <= ideal) {
            above++;
        }
        consider(&search, given, MAP_NOBODY);
        if (above > 0) {
            consider(&search, given, others[above - 1].slot);
        }
        if (above < other_count) {
            consider(&search, given, others[above].slot);
        }
    }
    return search.best;
}

/* ---- the choice ---- */

static bool step_is_better(const struct step *step, const struct lot *lot, int64_t lot_gain) {
    return step->gain > 0 && (lot_gain <= 0 || (__int128)step->gain * lot_cost(lot) >
                                                   (__int128)lot_gain * step->cost);
}

int64_t trade_make(struct board *board, const struct trade *trade) {
    ASSERT(trade->amount > 0);
    int64_t before = board_account(board, trade->taker)->sum;
    struct board_entry *entries = board->lists[0];
    uint32_t count = board_list(board, trade->giver, entries);
    struct slot_set picked = {0};
    struct lot lot = pick(board, trade, entries, count, &picked);
    int64_t gain = gain_of(board, trade, lot.amount);
    struct step step = find_step(board, trade, entries, count, gain > 0 ? lot.amount : 0);
    if (step_is_better(&step, &lot, gain)) {
        board_move(board, step.given, trade->taker);
        if (step.returned != MAP_NOBODY) {
            board_move(board, step.returned, trade->giver);
        }
    } else if (gain > 0) {
        prefer_run(board, trade, entries, count, &lot, &picked);
        for (uint32_t slot = 0; (slot = slot_set_next(&picked, slot)) < SLOTS; slot++) {
            board_move(board, (uint16_t)slot, trade->taker);
        }
    }
    return board_account(board, trade->taker)->sum - before;
}
