#include "core/cluster/map/balance/balance_board.h"

#include "base/memory.h"

/* The level at which a holder has exactly its share. */
#define LEVEL_WHOLE ((int64_t)1 << 20)
/* No band reaches beyond this level. */
#define LEVEL_MAX (4 * LEVEL_WHOLE)

/* The fixed effort of listing a holder's slots. One slot has the effort 1. */
#define LIST_EFFORT 64

/* amount * part / whole, rounded down. */
static int64_t scaled(int64_t amount, int64_t part, int64_t whole) {
    return (int64_t)((__int128)amount * part / whole);
}

static int64_t scaled_up(int64_t amount, int64_t part, int64_t whole) {
    return (int64_t)(((__int128)amount * part + whole - 1) / whole);
}

static int64_t capped(uint64_t figure) {
    return (int64_t)(figure < BALANCE_FIGURE_MAX ? figure : BALANCE_FIGURE_MAX);
}

/* ---- slots ---- */

static void add_to_sums(struct board *board, uint16_t slot, int sign) {
    const struct board_slot *place = &board->slots[slot];
    struct board_holder *holder = &board->holders[place->holder];
    holder->count += (uint32_t)sign;
    for (int measure = 0; measure < BALANCE_MEASURES; measure++) {
        holder->accounts[measure].sum += sign * place->amounts[measure];
    }
}

static void link_slot(struct board *board, uint16_t slot) {
    struct board_slot *place = &board->slots[slot];
    struct board_holder *holder = &board->holders[place->holder];
    place->previous = MAP_NOBODY;
    place->next = holder->first;
    if (holder->first != MAP_NOBODY) {
        board->slots[holder->first].previous = slot;
    }
    holder->first = slot;
}

static void unlink_slot(struct board *board, uint16_t slot) {
    const struct board_slot *place = &board->slots[slot];
    if (place->previous == MAP_NOBODY) {
        board->holders[place->holder].first = place->next;
    } else {
        board->slots[place->previous].next = place->next;
    }
    if (place->next != MAP_NOBODY) {
        board->slots[place->next].previous = place->previous;
    }
}

void board_move(struct board *board, uint16_t slot, uint16_t holder) {
    unlink_slot(board, slot);
    add_to_sums(board, slot, -1);
    board->slots[slot].holder = holder;
    add_to_sums(board, slot, 1);
    link_slot(board, slot);
}

struct board *board_new(const struct balance_problem *problem) {
    bool has_weight = false;
    for (uint16_t i = 0; i < problem->holder_count; i++) {
        has_weight |= problem->holders[i].weight > 0;
    }
    if (!has_weight) {
        return NULL;
    }
    struct board *board = memory_alloc_zeroed(sizeof(*board));
    board->problem = problem;
    for (uint16_t i = 0; i < problem->holder_count; i++) {
        board->holders[i].first = MAP_NOBODY;
    }
    for (uint16_t slot = 0; slot < SLOTS; slot++) {
        const struct balance_slot *given = &problem->slots[slot];
        board->slots[slot].holder = given->holder;
        if (given->holder == MAP_NOBODY) {
            continue;
        }
        ASSERT(given->holder < problem->holder_count);
        for (int measure = 0; measure < BALANCE_MEASURES; measure++) {
            board->slots[slot].amounts[measure] = capped(given->amounts[measure]);
            board->totals[measure] += board->slots[slot].amounts[measure];
        }
        add_to_sums(board, slot, 1);
        if (!given->is_fixed) {
            link_slot(board, slot);
        }
    }
    board_set_bands(board);
    return board;
}

int64_t board_bytes(const struct board *board, uint16_t slot) {
    const struct balance_slot *given = &board->problem->slots[slot];
    return given->holder == board->slots[slot].holder ? capped(given->bytes) : 0;
}

uint32_t board_list(struct board *board, uint16_t holder, struct board_entry *entries) {
    uint32_t count = 0;
    for (uint16_t slot = board->holders[holder].first; slot != MAP_NOBODY;
         slot = board->slots[slot].next) {
        entries[count++] = (struct board_entry){.slot = slot};
    }
    board->effort += count + LIST_EFFORT;
    return count;
}

/* A number that orders entries as their ranks do. The bits of a negative double order backwards. */
static uint64_t key_of(const struct board_entry *entry) {
    double rank = entry->rank == 0 ? 0 : entry->rank; /* not -0 */
    uint64_t bits;
    memcpy(&bits, &rank, sizeof(bits));
    return rank < 0 ? ~bits : bits | (uint64_t)1 << 63;
}

/* The byte of an entry's slot and key at this place, the lowest first. */
static uint8_t digit_of(const struct board_entry *entry, size_t place) {
    return (uint8_t)(place < sizeof(entry->slot)
                         ? (uint64_t)entry->slot >> 8 * place
                         : key_of(entry) >> 8 * (place - sizeof(entry->slot)));
}

/* One pass of a radix sort. False: all entries have the same digit, and nothing was written. */
static bool sort_by_digit(const struct board_entry *from, uint32_t count, size_t place,
                          struct board_entry *to) {
    uint32_t starts[UINT8_MAX + 2] = {0};
    for (uint32_t i = 0; i < count; i++) {
        starts[digit_of(&from[i], place) + 1]++;
    }
    if (starts[digit_of(&from[0], place) + 1] == count) {
        return false;
    }
    for (int digit = 0; digit <= UINT8_MAX; digit++) {
        starts[digit + 1] += starts[digit];
    }
    for (uint32_t i = 0; i < count; i++) {
        to[starts[digit_of(&from[i], place)]++] = from[i];
    }
    return true;
}

/* Sorting is most of a plan's time, and qsort() takes several times as long. */
void board_sort(struct board *board, struct board_entry *entries, uint32_t count) {
    struct board_entry *from = entries;
    struct board_entry *to = board->spare_list;
    for (size_t place = 0; count > 1 && place < sizeof(from->slot) + sizeof(from->rank); place++) {
        if (sort_by_digit(from, count, place, to)) {
            struct board_entry *sorted = to;
            to = from;
            from = sorted;
        }
    }
    memmove(entries, from, count * sizeof(*entries));
}

/* ---- shares and bands ---- */

/* An amount that is shared by weights. */
struct pool {
    int64_t amount;
    int64_t weights;
};

/* Takes each holder out of the pool whose largest slot exceeds every share. That slot is its share
 * then. `giants` comes with the largest slots, and keeps those of such holders. */
static struct pool take_giants_out(const struct board *board, int64_t total, int64_t *giants) {
    const struct balance_problem *problem = board->problem;
    struct pool pool = {.amount = total};
    int64_t weight_max = 0;
    bool is_out[MAP_NODES_MAX] = {false};
    for (uint16_t i = 0; i < problem->holder_count; i++) {
        pool.weights += problem->holders[i].weight;
        weight_max = board_most(weight_max, problem->holders[i].weight);
    }
    for (bool has_found = true; has_found;) {
        has_found = false;
        for (uint16_t i = 0; i < problem->holder_count; i++) {
            int64_t weight = problem->holders[i].weight;
            if (!is_out[i] && weight > 0 && weight < pool.weights &&
                giants[i] >
                    scaled_up(pool.amount, board_least(weight_max, pool.weights), pool.weights)) {
                pool.amount -= giants[i];
                pool.weights -= weight;
                is_out[i] = has_found = true;
            }
        }
    }
    for (uint16_t i = 0; i < problem->holder_count; i++) {
        giants[i] = is_out[i] ? giants[i] : 0;
    }
    return pool;
}

static struct board_band band_of(struct pool pool, int64_t weight, int64_t tolerance) {
    int64_t whole = pool.weights * BALANCE_WHOLE;
    return (struct board_band){
        .low = scaled(pool.amount, weight * (BALANCE_WHOLE - tolerance), whole),
        .high = scaled_up(pool.amount, weight * (BALANCE_WHOLE + tolerance), whole),
    };
}

static void set_bands_of(struct board *board, enum balance_measure measure) {
    const struct balance_tolerance *tolerance = &board->problem->tolerances[measure];
    int64_t giants[MAP_NODES_MAX] = {0};
    for (uint16_t slot = 0; slot < SLOTS; slot++) {
        const struct board_slot *place = &board->slots[slot];
        if (place->holder != MAP_NOBODY) {
            giants[place->holder] = board_most(giants[place->holder], place->amounts[measure]);
        }
    }
    struct pool common = take_giants_out(board, board->totals[measure], giants);
    for (uint16_t i = 0; i < board->problem->holder_count; i++) {
        struct board_account *account = &board->holders[i].accounts[measure];
        int64_t weight = board->problem->holders[i].weight;
        struct pool pool = giants[i] > 0 ? (struct pool){giants[i], weight} : common;
        account->share = scaled(pool.amount, weight, pool.weights);
        account->outer = band_of(pool, weight, tolerance->begin);
        account->inner = band_of(pool, weight, tolerance->end);
        if (weight > 0) {
            account->outer.high = board_most(account->outer.high, capped(tolerance->floor));
            account->inner.high = board_most(account->inner.high, capped(tolerance->floor));
        }
        if (measure == BALANCE_LOAD) {
            account->outer.low = account->inner.low = 0;
        }
    }
}

void board_set_bands(struct board *board) {
    set_bands_of(board, BALANCE_SIZE);
    set_bands_of(board, BALANCE_LOAD);
}

/* ---- dealing ---- */

/* Returns the holder's share, multiplied by level / LEVEL_WHOLE and clamped to the band. */
static int64_t at_level(const struct board *board, uint16_t holder, struct board_band band,
                        int64_t level) {
    int64_t amount = scaled(board_account(board, holder)->share + 1, level, LEVEL_WHOLE);
    return board_least(board_most(amount, band.low), band.high);
}

static int64_t sum_at_level(const struct board *board, const struct board_band *bands,
                            int64_t level) {
    int64_t sum = 0;
    for (uint16_t i = 0; i < board->problem->holder_count; i++) {
        sum += at_level(board, i, bands[i], level);
    }
    return sum;
}

/* Sets the range in which each holder may end up. Each starts from its current amount, clamped to
 * its band. If these amounts sum to less than the total, holders may only grow. Otherwise they may
 * only shrink. */
static void set_ranges(const struct board *board, bool only_drains, struct board_band *ranges) {
    const struct balance_problem *problem = board->problem;
    int64_t starts[MAP_NODES_MAX];
    int64_t rest = board->totals[board->measure];
    for (uint16_t i = 0; i < problem->holder_count; i++) {
        const struct board_account *account = board_account(board, i);
        bool only_takes = only_drains && problem->holders[i].weight > 0;
        ranges[i] = only_takes ? (struct board_band){account->sum, INT64_MAX} : account->inner;
        starts[i] = board_least(board_most(account->sum, ranges[i].low), ranges[i].high);
        rest -= starts[i];
    }
    for (uint16_t i = 0; i < problem->holder_count; i++) {
        *(rest > 0 ? &ranges[i].low : &ranges[i].high) = starts[i];
    }
}

void board_deal(struct board *board, bool only_drains) {
    struct board_band ranges[MAP_NODES_MAX];
    int64_t total = board->totals[board->measure];
    set_ranges(board, only_drains, ranges);
    int64_t level = 0;
    for (int64_t step = LEVEL_MAX / 2; step > 0; step /= 2) {
        level += sum_at_level(board, ranges, level + step) <= total ? step : 0;
    }
    int64_t rest = total - sum_at_level(board, ranges, level);
    for (uint16_t i = 0; i < board->problem->holder_count; i++) {
        int64_t after = at_level(board, i, ranges[i], level);
        int64_t more = board_least(rest, at_level(board, i, ranges[i], level + 1) - after);
        rest -= more;
        board->holders[i].wanted = after + more - board_account(board, i)->sum;
    }
}
