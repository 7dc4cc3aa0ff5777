/* BALANCE_SEEDS=10000 tries more random clusters. */
#include "base/memory.h"
#include "base/random.h"
#include "core/cluster/map/balance/balance_plan.h"
#include "tests/unit/unit.h"

#define MIB ((uint64_t)1 << 20)
#define SEEDS 60
#define PERCENT (BALANCE_WHOLE / 100)

static struct balance_problem problem;
static uint16_t after[SLOTS];

/* So many holders of the same weight, without slots. */
static void begin(uint16_t holders) {
    memset(&problem, 0, sizeof(problem));
    problem.holder_count = holders;
    problem.tolerances[BALANCE_SIZE] = (struct balance_tolerance){2 * PERCENT, 2 * PERCENT, 0};
    problem.tolerances[BALANCE_LOAD] = (struct balance_tolerance){24 * PERCENT, 12 * PERCENT, 0};
    for (uint16_t i = 0; i < holders; i++) {
        problem.holders[i].weight = 100;
    }
    for (uint16_t slot = 0; slot < SLOTS; slot++) {
        problem.slots[slot].holder = MAP_NOBODY;
    }
}

static void set_bytes(uint32_t slot, uint64_t bytes) {
    problem.slots[slot].bytes = problem.slots[slot].amounts[BALANCE_SIZE] = bytes;
}

/* The first holders get all slots, in equal runs. */
static void deal(uint32_t holders, uint64_t bytes) {
    for (uint32_t slot = 0; slot < SLOTS; slot++) {
        problem.slots[slot].holder = (uint16_t)(slot * holders / SLOTS);
        set_bytes(slot, bytes);
    }
}

static uint64_t sum_after(uint16_t holder, enum balance_measure measure) {
    uint64_t sum = 0;
    for (uint16_t slot = 0; slot < SLOTS; slot++) {
        sum += after[slot] == holder ? problem.slots[slot].amounts[measure] : 0;
    }
    return sum;
}

static uint64_t most_after(enum balance_measure measure) {
    uint64_t most = 0;
    for (uint16_t i = 0; i < problem.holder_count; i++) {
        uint64_t sum = sum_after(i, measure);
        most = sum > most ? sum : most;
    }
    return most;
}

static uint64_t moved_bytes(void) {
    uint64_t bytes = 0;
    for (uint16_t slot = 0; slot < SLOTS; slot++) {
        bytes += after[slot] != problem.slots[slot].holder ? problem.slots[slot].bytes : 0;
    }
    return bytes;
}

static uint32_t ranges_after(void) {
    uint32_t ranges = 1;
    for (uint16_t slot = 1; slot < SLOTS; slot++) {
        ranges += after[slot] != after[slot - 1];
    }
    return ranges;
}

static void carry_out(void) {
    for (uint16_t slot = 0; slot < SLOTS; slot++) {
        problem.slots[slot].holder = after[slot];
    }
}

/* ---- examples ---- */

START_TEST(nodes_of_88_40_and_42_mib_exchange_large_slots) {
    static const uint64_t sizes[3][2] = {{44, 44}, {20, 20}, {21, 21}};
    begin(3);
    deal(3, 0);
    for (uint32_t i = 0; i < 6; i++) {
        set_bytes(i / 2 * 6000 + i % 2, sizes[i / 2][i % 2] * MIB);
    }
    ck_assert_uint_eq(balance_plan(&problem, after), 2);
    ck_assert_uint_le(most_after(BALANCE_SIZE), 65 * MIB);
    ck_assert_uint_eq(moved_bytes(), 64 * MIB);
}
END_TEST

START_TEST(nearly_equal_slots_are_not_exchanged) {
    begin(3);
    deal(3, 0);
    set_bytes(0, 44 * MIB);
    set_bytes(1, 44 * MIB);
    set_bytes(6000, 40 * MIB);
    set_bytes(12000, 42 * MIB);
    ck_assert(balance_is_uneven(&problem));
    ck_assert_uint_eq(balance_plan(&problem, after), 0);
}
END_TEST

/* One node has nearly all slots, and every fourth of them has data. A run of neighbours with three
 * quarters of the data would have 12,000 slots and more. */
START_TEST(empty_slots_do_not_move_with_3000_full_ones) {
    begin(4);
    deal(1, 0);
    for (uint32_t i = 0; i < 4000; i++) {
        set_bytes(4 * i, 100000);
    }
    problem.tolerances[BALANCE_SIZE] = (struct balance_tolerance){0, 0, 0};
    ck_assert_uint_eq(balance_plan(&problem, after), 3000);
    ck_assert_uint_eq(most_after(BALANCE_SIZE), 1000 * 100000);
}
END_TEST

START_TEST(thousands_of_small_slots_stay_where_a_few_large_ones_do) {
    static const uint64_t sizes[] = {30, 30, 28, 20, 20, 0, 21, 21, 0};
    begin(3);
    deal(3, 300);
    for (uint32_t i = 0; i < UNIT_COUNT(sizes); i++) {
        set_bytes(i / 3 * 6000 + i % 3, sizes[i] * MIB);
    }
    problem.tolerances[BALANCE_SIZE] = (struct balance_tolerance){15 * PERCENT, 15 * PERCENT, 0};
    ck_assert_uint_le(balance_plan(&problem, after), 4);
    ck_assert_uint_le(most_after(BALANCE_SIZE), 67 * MIB);
}
END_TEST

START_TEST(a_new_node_gets_its_share_in_a_few_ranges) {
    struct random random;
    random_seed(&random, 1);
    begin(4);
    deal(3, 0);
    for (uint32_t slot = 0; slot < SLOTS; slot++) {
        set_bytes(slot, 90000 + random_below(&random, 20000));
        problem.slots[slot].amounts[BALANCE_LOAD] = 5 + random_below(&random, 10);
    }
    problem.holders[3].weight = 300;
    balance_plan(&problem, after);
    ck_assert_uint_le(moved_bytes(), sum_after(3, BALANCE_SIZE) / 1000 * 1001);
    ck_assert_double_eq_tol((double)moved_bytes() / SLOTS / 100000, 0.495, 0.01);
    ck_assert_uint_le(ranges_after(), 15);
}
END_TEST

START_TEST(a_leaving_node_is_drained_into_the_emptiest_ones) {
    begin(4);
    deal(3, 1000);
    problem.holders[1].weight = 0;
    ck_assert_uint_eq(balance_plan(&problem, after), 5461);
    ck_assert_uint_eq(sum_after(1, BALANCE_SIZE), 0);
    ck_assert_uint_ge(sum_after(3, BALANCE_SIZE), 5460 * 1000);
}
END_TEST

START_TEST(slots_stay_in_their_zone_if_they_can) {
    begin(4);
    deal(2, 1000);
    problem.holders[1].zone = problem.holders[2].zone = 1;
    problem.tolerances[BALANCE_SIZE] = (struct balance_tolerance){0, 0, 0};
    ck_assert_uint_eq(balance_plan(&problem, after), SLOTS / 2);
    for (uint16_t slot = 0; slot < SLOTS; slot++) {
        ck_assert_uint_eq(problem.holders[after[slot]].zone,
                          problem.holders[problem.slots[slot].holder].zone);
    }
}
END_TEST

START_TEST(hot_slots_with_least_data_go_to_quiet_nodes) {
    begin(3);
    deal(3, MIB);
    for (uint32_t i = 0; i < 6; i++) {
        set_bytes(100 * i, i < 2 ? 10 * MIB : 1000);
        problem.slots[100 * i].amounts[BALANCE_LOAD] = 100000;
    }
    ck_assert_uint_eq(balance_plan(&problem, after), 4);
    ck_assert_uint_eq(most_after(BALANCE_LOAD), 200000);
    ck_assert_uint_eq(moved_bytes(), 4000);
    problem.tolerances[BALANCE_LOAD].floor = 600000;
    ck_assert(!balance_is_uneven(&problem));
    ck_assert_uint_eq(balance_plan(&problem, after), 0);
}
END_TEST

START_TEST(one_hot_slot_does_not_wander) {
    begin(3);
    deal(3, 1000);
    for (uint32_t slot = 0; slot < SLOTS; slot++) {
        problem.slots[slot].amounts[BALANCE_LOAD] = slot == 5 ? 900000 : 10;
    }
    ck_assert(!balance_is_uneven(&problem));
    ck_assert_uint_eq(balance_plan(&problem, after), 0);
}
END_TEST

START_TEST(a_thousand_nodes_are_evened_out_in_plans_of_bounded_effort) {
    begin(1000);
    deal(500, MIB);
    problem.effort_max = 20000;
    problem.tolerances[BALANCE_SIZE] = (struct balance_tolerance){10 * PERCENT, 5 * PERCENT, 0};
    uint32_t plans = 0;
    uint32_t moved = 0;
    for (uint32_t count; (count = balance_plan(&problem, after)) > 0; plans++) {
        moved += count;
        carry_out();
    }
    ck_assert_uint_gt(plans, 1);
    ck_assert_uint_le(moved, SLOTS - 500 * 16);
    ck_assert(!balance_is_uneven(&problem));
}
END_TEST

/* ---- random clusters ---- */

static uint64_t seeds(void) {
    const char *text = getenv("BALANCE_SEEDS");
    return text == NULL ? SEEDS : strtoull(text, NULL, 10);
}

/* Holders of any weights and zones, with `used` slots of the size 1 in runs. */
static void random_holders(struct random *random, uint32_t used) {
    static const uint16_t weights[] = {100, 100, 100, 50, 300};
    begin((uint16_t)(2 + random_below(random, 11)));
    for (uint16_t i = 0; i < problem.holder_count; i++) {
        problem.holders[i] = (struct balance_holder){weights[random_below(random, 5)],
                                                     (uint16_t)random_below(random, 3)};
    }
    uint64_t owners = 1 + random_below(random, problem.holder_count);
    uint16_t holder = 0;
    for (uint32_t slot = 0; slot < used; slot++) {
        if (random_below(random, used / 12) == 0) {
            holder = (uint16_t)random_below(random, owners);
        }
        problem.slots[slot].holder = holder;
        set_bytes(slot, 1);
    }
}

/* Small figures, and up to 30 large ones. */
static void random_amounts(struct random *random, uint32_t used, enum balance_measure measure) {
    uint64_t small = random_below(random, 3) * random_below(random, 100000);
    uint64_t large_count = random_below(random, 2) * random_below(random, 30);
    for (uint32_t slot = 0; slot < used; slot++) {
        bool is_large = random_below(random, used) < large_count;
        problem.slots[slot].amounts[measure] =
            random_below(random, is_large ? 10000 * (uint64_t)used : small + 1);
        problem.slots[slot].bytes = problem.slots[slot].amounts[BALANCE_SIZE];
    }
}

static double share_of(uint16_t holder, enum balance_measure measure) {
    double total = 0;
    double weights = 0;
    for (uint16_t slot = 0; slot < SLOTS; slot++) {
        total += (double)problem.slots[slot].amounts[measure];
    }
    for (uint16_t i = 0; i < problem.holder_count; i++) {
        weights += problem.holders[i].weight;
    }
    return total * problem.holders[holder].weight / weights;
}

static uint32_t count_before(uint16_t holder) {
    uint32_t count = 0;
    for (uint16_t slot = 0; slot < SLOTS; slot++) {
        count += problem.slots[slot].holder == holder;
    }
    return count;
}

/* Keys in random slots, equal in size or not. Only every fourth to fiftieth slot has one. */
static uint64_t scatter_keys(struct random *random) {
    uint64_t keys = 300 + random_below(random, 2) * random_below(random, 4000);
    uint64_t spread = random_below(random, 2) * 20000;
    uint64_t total = 0;
    for (uint64_t i = 0; i < keys; i++) {
        uint32_t slot = (uint32_t)random_below(random, SLOTS);
        uint64_t bytes = 10000 + random_below(random, spread + 1);
        set_bytes(slot, problem.slots[slot].bytes + bytes);
        total += bytes;
    }
    return total;
}

/* Seeds take turns with a node that joins and one that leaves. */
START_TEST(sparse_data_moves_in_few_ranges) {
    for (uint64_t seed = 0; seed < seeds() / 4; seed++) {
        struct random random;
        random_seed(&random, seed);
        uint16_t count = (uint16_t)(2 + random_below(&random, 4));
        bool joins = seed % 2 == 0;
        begin(count);
        deal(count - joins, 0);
        problem.holders[count - 1].weight = joins ? 100 : 0;
        problem.tolerances[BALANCE_SIZE] = (struct balance_tolerance){10 * PERCENT, 250, 0};
        uint64_t share = scatter_keys(&random) / count;
        balance_plan(&problem, after);
        ck_assert_msg(ranges_after() <= 10u * count, "seed %d: %u", (int)seed, ranges_after());
        ck_assert_msg(!joins || moved_bytes() <= share + share / 8, "seed %d", (int)seed);
        carry_out();
        ck_assert_msg(!balance_is_uneven(&problem), "seed %d", (int)seed);
    }
}
END_TEST

START_TEST(no_smaller_movement_evens_out_equal_slots) {
    for (uint64_t seed = 0; seed < seeds(); seed++) {
        struct random random;
        random_seed(&random, seed);
        random_holders(&random, 2000);
        uint32_t tolerance = (uint32_t)random_below(&random, 3) * 5 * PERCENT;
        problem.tolerances[BALANCE_SIZE] = (struct balance_tolerance){tolerance, tolerance, 0};
        int64_t moved = balance_plan(&problem, after);
        int64_t too_much = 0;
        int64_t missing = 0;
        int64_t whole = 0;
        for (uint16_t i = 0; i < problem.holder_count; i++) {
            whole += problem.holders[i].weight * BALANCE_WHOLE;
        }
        for (uint16_t i = 0; i < problem.holder_count; i++) {
            int64_t share = 2000 * problem.holders[i].weight;
            int64_t low = share * (BALANCE_WHOLE - tolerance) / whole;
            int64_t high = (share * (BALANCE_WHOLE + tolerance) + whole - 1) / whole;
            int64_t had = count_before(i);
            int64_t has = (int64_t)sum_after(i, BALANCE_SIZE);
            ck_assert_msg(low <= has && has <= high, "seed %d", (int)seed);
            too_much += had > high ? had - high : 0;
            missing += had < low ? low - had : 0;
        }
        ck_assert_msg(moved == (too_much > missing ? too_much : missing), "seed %d", (int)seed);
    }
}
END_TEST

START_TEST(sizes_end_as_near_to_their_shares_as_the_largest_slot_allows) {
    for (uint64_t seed = 0; seed < seeds(); seed++) {
        struct random random;
        random_seed(&random, seed);
        random_holders(&random, 600);
        random_amounts(&random, 600, BALANCE_SIZE);
        double largest = 0;
        for (uint16_t slot = 0; slot < SLOTS; slot++) {
            double bytes = (double)problem.slots[slot].bytes;
            largest = bytes > largest ? bytes : largest;
        }
        balance_plan(&problem, after);
        for (uint16_t i = 0; i < problem.holder_count; i++) {
            double sum = (double)sum_after(i, BALANCE_SIZE);
            ck_assert_msg(sum <= share_of(i, BALANCE_SIZE) * 1.02 + largest, "seed %d", (int)seed);
        }
    }
}
END_TEST

static void assert_promises(uint64_t seed) {
    uint32_t counts[MAP_NODES_MAX] = {0};
    for (uint16_t slot = 0; slot < SLOTS; slot++) {
        const struct balance_slot *given = &problem.slots[slot];
        if (given->holder == MAP_NOBODY || given->is_fixed) {
            ck_assert_msg(after[slot] == given->holder, "seed %d", (int)seed);
        } else {
            ck_assert_msg(after[slot] < problem.holder_count, "seed %d", (int)seed);
            ck_assert_msg(problem.holders[after[slot]].weight > 0, "seed %d", (int)seed);
        }
        if (after[slot] != MAP_NOBODY) {
            counts[after[slot]]++;
        }
    }
    for (uint16_t i = 0; i < problem.holder_count; i++) {
        bool must_keep = problem.holders[i].weight > 0 && count_before(i) > 0;
        ck_assert_msg(!must_keep || counts[i] > 0, "seed %d", (int)seed);
    }
}

START_TEST(plans_keep_their_promises_and_come_to_rest) {
    for (uint64_t seed = 0; seed < seeds(); seed++) {
        struct random random;
        random_seed(&random, seed);
        uint32_t used = seed % 2 == 0 ? 24 : 600;
        random_holders(&random, used);
        random_amounts(&random, used, BALANCE_SIZE);
        random_amounts(&random, used, BALANCE_LOAD);
        problem.tolerances[BALANCE_SIZE].begin = 4 * PERCENT;
        if (seed % 3 == 0) {
            problem.holders[random_below(&random, problem.holder_count)].weight = 0;
        }
        for (uint32_t slot = 0; slot < used; slot++) {
            problem.slots[slot].is_fixed = random_below(&random, 20) == 0;
        }
        for (int plans = 0; balance_plan(&problem, after) > 0; plans++) {
            ck_assert_msg(plans < 4, "seed %d", (int)seed);
            assert_promises(seed);
            carry_out();
        }
        assert_promises(seed);
    }
}
END_TEST

START_TEST(figures_that_waver_move_nothing_after_a_plan) {
    for (uint64_t seed = 0; seed < seeds() / 4; seed++) {
        struct random random;
        random_seed(&random, seed);
        random_holders(&random, 2000);
        problem.tolerances[BALANCE_SIZE] = (struct balance_tolerance){10 * PERCENT, 5 * PERCENT, 0};
        for (uint32_t slot = 0; slot < 2000; slot++) {
            set_bytes(slot, 1000 + random_below(&random, 1000));
            problem.slots[slot].amounts[BALANCE_LOAD] = slot < 1000 && slot % 4 == 0 ? 10000 : 100;
        }
        balance_plan(&problem, after);
        carry_out();
        /* A holder may have been at the edge of an outer band from the start. */
        problem.tolerances[BALANCE_SIZE].begin += 2 * PERCENT;
        problem.tolerances[BALANCE_LOAD].begin += 3 * PERCENT;
        for (uint32_t slot = 0; slot < 2000; slot++) {
            for (int measure = 0; measure < BALANCE_MEASURES; measure++) {
                uint64_t *amount = &problem.slots[slot].amounts[measure];
                *amount = *amount * (97 + random_below(&random, 7)) / 100;
            }
        }
        ck_assert_msg(balance_plan(&problem, after) == 0, "seed %d", (int)seed);
    }
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        nodes_of_88_40_and_42_mib_exchange_large_slots,
        nearly_equal_slots_are_not_exchanged,
        empty_slots_do_not_move_with_3000_full_ones,
        thousands_of_small_slots_stay_where_a_few_large_ones_do,
        a_new_node_gets_its_share_in_a_few_ranges,
        a_leaving_node_is_drained_into_the_emptiest_ones,
        slots_stay_in_their_zone_if_they_can,
        hot_slots_with_least_data_go_to_quiet_nodes,
        one_hot_slot_does_not_wander,
        a_thousand_nodes_are_evened_out_in_plans_of_bounded_effort,
        sparse_data_moves_in_few_ranges,
        no_smaller_movement_evens_out_equal_slots,
        sizes_end_as_near_to_their_shares_as_the_largest_slot_allows,
        plans_keep_their_promises_and_come_to_rest,
        figures_that_waver_move_nothing_after_a_plan,
    };
    return unit_run(unit_suite("balance_plan", tests, UNIT_COUNT(tests)));
}
