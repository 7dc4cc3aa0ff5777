#include "core/cluster/map/balance/balance_plan.h"

#include "base/memory.h"
#include "core/cluster/map/balance/balance_trade.h"

/* Rounds of trades in which one measure is evened out. */
#define ROUNDS_MAX 24
/* A holder gives up for a round after so many partners that did not settle it. */
#define PARTNERS_MAX 8
/* A drained slot is placed before the others if it has so many times the mean size ... */
#define LARGE_TIMES 8
/* ... and this part of its holder's data. Among empty slots, each key is far above the mean. */
#define LARGE_PART 16
/* A run may have so many times the slots of a pick. An empty slot moves once, but each range is in
 * every reply to CLUSTER SLOTS from then on. */
#define LONG_RUN_TIMES 256
/* A plan that moves more slots than this is compared with one of short runs. */
#define MOST_SLOTS (SLOTS * 7 / 10)
#define SHORT_RUN_TIMES 3

static bool has_weight(const struct board *board, uint16_t holder) {
    return board->problem->holders[holder].weight > 0;
}

static bool is_one_zone(const struct board *board, uint16_t one, uint16_t other) {
    return board->problem->holders[one].zone == board->problem->holders[other].zone;
}

static bool is_tired(const struct board *board) {
    return board->problem->effort_max != 0 && board->effort >= board->problem->effort_max;
}

/* The sums of what the holders have beyond their bands. */
struct excess {
    int64_t outer;
    int64_t inner;
};

static struct excess excess_of(const struct board *board, enum balance_measure measure) {
    struct excess excess = {0};
    for (uint16_t i = 0; i < board->problem->holder_count; i++) {
        const struct board_account *account = &board->holders[i].accounts[measure];
        if (has_weight(board, i)) {
            excess.outer += board_beyond(account->outer, account->sum);
            excess.inner += board_beyond(account->inner, account->sum);
        }
    }
    return excess;
}

static bool must_drain(const struct board *board) {
    for (uint16_t i = 0; i < board->problem->holder_count; i++) {
        if (!has_weight(board, i) && board->holders[i].first != MAP_NOBODY) {
            return true;
        }
    }
    return false;
}

/* The holder with a weight that wants most. Those in the giver's zone come first, if they want at
 * least `near_min`. `tried` may be NULL. MAP_NOBODY: all were tried. */
static uint16_t find_taker(const struct board *board, uint16_t giver, int64_t near_min,
                           const bool *tried) {
    uint16_t best = MAP_NOBODY;
    bool best_is_near = false;
    for (uint16_t i = 0; i < board->problem->holder_count; i++) {
        int64_t wanted = board->holders[i].wanted;
        bool is_near = is_one_zone(board, giver, i) && wanted >= near_min;
        if (!has_weight(board, i) || (tried != NULL && tried[i])) {
            continue;
        }
        if (best == MAP_NOBODY || is_near > best_is_near ||
            (is_near == best_is_near && wanted > board->holders[best].wanted)) {
            best = i;
            best_is_near = is_near;
        }
    }
    return best;
}

/* ---- draining ---- */

static void hand_over(struct board *board, uint16_t slot, uint16_t taker) {
    board->holders[taker].wanted -= board_amount(board, slot);
    board_move(board, slot, taker);
}

/* Large slots go first, each to the holder with most room. The others fill the gaps, in runs. */
static void drain(struct board *board, uint16_t giver) {
    struct board_entry *entries = board->lists[0];
    uint32_t count = board_list(board, giver, entries);
    int64_t sum = board_account(board, giver)->sum;
    int64_t large = board_most(LARGE_TIMES * (sum / board_most(count, 1) + 1), sum / LARGE_PART);
    for (uint32_t i = 0; i < count; i++) {
        int64_t amount = board_amount(board, entries[i].slot);
        entries[i].rank = amount >= large ? -(double)amount : 0;
    }
    board_sort(board, entries, count);
    uint16_t taker = MAP_NOBODY;
    for (uint32_t i = 0; i < count; i++) {
        int64_t amount = board_amount(board, entries[i].slot);
        if (amount >= large) {
            hand_over(board, entries[i].slot, find_taker(board, giver, amount, NULL));
            continue;
        }
        if (taker == MAP_NOBODY || 2 * board->holders[taker].wanted < amount) {
            taker = find_taker(board, giver, board_most(amount, 1), NULL);
        }
        hand_over(board, entries[i].slot, taker);
    }
}

static void drain_all(struct board *board) {
    board->measure = BALANCE_SIZE;
    board_deal(board, true);
    for (uint16_t i = 0; i < board->problem->holder_count; i++) {
        if (!has_weight(board, i)) {
            drain(board, i);
        }
    }
    board_set_bands(board);
    board->effort = 0;
}

/* ---- trades by the deal ---- */

/* Gives what the deal says to those that want it. True: a slot has moved. */
static bool give(struct board *board, uint16_t giver) {
    struct board_holder *own = &board->holders[giver];
    bool tried[MAP_NODES_MAX] = {false};
    bool has_moved = false;
    for (int misses = 0; own->wanted < 0 && misses < PARTNERS_MAX && !is_tired(board);) {
        uint16_t taker = find_taker(board, giver, 1, tried);
        if (taker == MAP_NOBODY || board->holders[taker].wanted <= 0) {
            break;
        }
        struct board_holder *other = &board->holders[taker];
        struct trade trade = {giver, taker, board_least(-own->wanted, other->wanted)};
        int64_t moved = trade_make(board, &trade);
        /* A trade that comes near its amount counts as whole. The next round sees to the rest. */
        int64_t counted = 2 * moved >= trade.amount ? board_most(moved, trade.amount) : moved;
        own->wanted += counted;
        other->wanted -= counted;
        tried[taker] = true;
        misses += counted < trade.amount;
        has_moved |= moved > 0;
    }
    return has_moved;
}

/* ---- trades with anybody ---- */

/* The holder that is furthest from its share in the other direction. */
static uint16_t find_partner(const struct board *board, bool is_giver, const bool *tried) {
    uint16_t best = MAP_NOBODY;
    int64_t furthest = INT64_MIN;
    for (uint16_t i = 0; i < board->problem->holder_count; i++) {
        const struct board_account *account = board_account(board, i);
        int64_t distance = is_giver ? account->share - account->sum : account->sum - account->share;
        if (has_weight(board, i) && !tried[i] && distance > furthest) {
            best = i;
            furthest = distance;
        }
    }
    return best;
}

/* Makes one trade for a holder that is outside of its band. True: a slot has moved. */
static bool trade_with_anybody(struct board *board, uint16_t holder) {
    const struct board_account *account = board_account(board, holder);
    int64_t beyond = board_beyond(account->inner, account->sum);
    bool is_giver = account->sum > account->inner.high;
    bool tried[MAP_NODES_MAX] = {false};
    tried[holder] = true;
    for (int i = 0; beyond > 0 && i < PARTNERS_MAX && !is_tired(board); i++) {
        uint16_t partner = find_partner(board, is_giver, tried);
        if (partner == MAP_NOBODY) {
            break;
        }
        struct trade trade = {.giver = is_giver ? holder : partner,
                              .taker = is_giver ? partner : holder};
        trade.amount = board_least(beyond, trade_even_amount(board, &trade));
        if (trade.amount > 0 && trade_make(board, &trade) > 0) {
            return true;
        }
        tried[partner] = true;
    }
    return false;
}

/* ---- the steps of a plan ---- */

/* Lets each holder with a weight trade. Those that are furthest from their bands come first, since
 * the effort may not be enough for all. True: a slot has moved. */
static bool trade_in_turn(struct board *board, bool (*trade)(struct board *, uint16_t)) {
    struct board_entry holders[MAP_NODES_MAX];
    uint16_t count = board->problem->holder_count;
    for (uint16_t i = 0; i < count; i++) {
        const struct board_account *account = board_account(board, i);
        holders[i] = (struct board_entry){-(double)board_beyond(account->inner, account->sum), i};
    }
    board_sort(board, holders, count);
    bool has_moved = false;
    for (uint16_t i = 0; i < count; i++) {
        has_moved |= has_weight(board, holders[i].slot) && trade(board, holders[i].slot);
    }
    return has_moved;
}

static void even_out(struct board *board, enum balance_measure measure) {
    board->measure = measure;
    bool has_moved = true;
    for (int round = 0; has_moved && round < ROUNDS_MAX && !is_tired(board); round++) {
        board_deal(board, false);
        /* The deal knows nothing of single slots, so its pairs may have none that fits. */
        has_moved = trade_in_turn(board, give) || trade_in_turn(board, trade_with_anybody);
        board_set_bands(board);
    }
}

/* True if neither holder would be further from a band with the slot at its first holder again. */
static bool may_stay(const struct board *board, uint16_t slot) {
    const struct board_holder *first = &board->holders[board->problem->slots[slot].holder];
    const struct board_holder *last = &board->holders[board->slots[slot].holder];
    bool may = last->count > 1;
    for (int measure = 0; measure < BALANCE_MEASURES; measure++) {
        int64_t amount = board->slots[slot].amounts[measure];
        const struct board_account *home = &first->accounts[measure];
        const struct board_account *away = &last->accounts[measure];
        may &= amount == 0 ||
               (home->sum + amount <= home->inner.high && away->sum - amount >= away->inner.low);
    }
    return may;
}

/* Later trades can make earlier ones needless. Empty slots move on, since they only close the gaps
 * of a run. */
static void take_back(struct board *board) {
    struct board_entry *entries = board->lists[0];
    uint32_t count = 0;
    for (uint16_t slot = 0; slot < SLOTS; slot++) {
        const struct balance_slot *given = &board->problem->slots[slot];
        bool is_empty = given->bytes == 0 && given->amounts[BALANCE_SIZE] == 0;
        if (board->slots[slot].holder != given->holder && has_weight(board, given->holder) &&
            !is_empty) {
            entries[count++] = (struct board_entry){.rank = -(double)given->bytes, .slot = slot};
        }
    }
    board_sort(board, entries, count);
    for (uint32_t i = 0; i < count; i++) {
        if (may_stay(board, entries[i].slot)) {
            board_move(board, entries[i].slot, board->problem->slots[entries[i].slot].holder);
        }
    }
    board_set_bands(board);
}

/* If the bands cannot be reached, noisy figures would allow small gains for ever. So a gain
 * counts if it halves the excess, or is as large as the hysteresis of a mean holder. */
static bool has_gained(const struct board *board, enum balance_measure measure, int64_t before) {
    const struct balance_tolerance *tolerance = &board->problem->tolerances[measure];
    int64_t after = excess_of(board, measure).outer;
    int64_t margin = board->totals[measure] / board->problem->holder_count / BALANCE_WHOLE *
                     (tolerance->begin - tolerance->end);
    return after < before && (2 * after <= before || before - after >= margin);
}

/* Makes the plan on the board. False: it is not worth its moves. */
static bool search(struct board *board) {
    struct excess size_before = excess_of(board, BALANCE_SIZE);
    struct excess load_before = excess_of(board, BALANCE_LOAD);
    bool drains = must_drain(board);
    if (drains) {
        drain_all(board);
    }
    bool evens_sizes = excess_of(board, BALANCE_SIZE).outer > 0;
    if (evens_sizes) {
        even_out(board, BALANCE_SIZE);
    }
    struct excess load = excess_of(board, BALANCE_LOAD);
    /* Sizes that are only half evened out say little about the loads. The next plan sees to
     * them. */
    bool can_wait = is_tired(board) && load.outer <= load_before.outer &&
                    has_gained(board, BALANCE_SIZE, size_before.outer);
    if (!can_wait && (load.outer > 0 || load.inner > load_before.inner)) {
        board->effort /= 2; /* so that sizes alone cannot use all of it */
        even_out(board, BALANCE_LOAD);
        board->guards_load = true;
        if (evens_sizes || excess_of(board, BALANCE_SIZE).outer > 0) {
            even_out(board, BALANCE_SIZE);
        }
    }
    take_back(board);
    return drains || has_gained(board, BALANCE_LOAD, load_before.outer) ||
           (excess_of(board, BALANCE_LOAD).outer <= load_before.outer &&
            has_gained(board, BALANCE_SIZE, size_before.outer));
}

bool balance_is_uneven(const struct balance_problem *problem) {
    struct board *board = board_new(problem);
    bool is_uneven =
        board != NULL && (must_drain(board) || excess_of(board, BALANCE_SIZE).outer > 0 ||
                          excess_of(board, BALANCE_LOAD).outer > 0);
    memory_free(board);
    return is_uneven;
}

/* Like balance_plan(), with runs of at most so many times the slots of a pick. */
static uint32_t plan_with(const struct balance_problem *problem, int64_t run_slots_times,
                          uint16_t holders[SLOTS]) {
    struct board *board = board_new(problem);
    if (board != NULL) {
        board->run_slots_times = run_slots_times;
    }
    bool has_plan = board != NULL && search(board);
    uint32_t moved = 0;
    for (uint16_t slot = 0; slot < SLOTS; slot++) {
        holders[slot] = has_plan ? board->slots[slot].holder : problem->slots[slot].holder;
        moved += holders[slot] != problem->slots[slot].holder;
    }
    memory_free(board);
    return moved;
}

/* Long runs keep the map short, but must not move most slots where half as many would do. */
uint32_t balance_plan(const struct balance_problem *problem, uint16_t holders[SLOTS]) {
    uint32_t moved = plan_with(problem, LONG_RUN_TIMES, holders);
    if (moved <= MOST_SLOTS) {
        return moved;
    }
    uint16_t other[SLOTS];
    uint32_t other_moved = plan_with(problem, SHORT_RUN_TIMES, other);
    if (other_moved == 0 || other_moved > moved / 2) {
        return moved;
    }
    memcpy(holders, other, sizeof(other));
    return other_moved;
}
