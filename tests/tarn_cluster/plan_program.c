/* Makes the server's plan (core/cluster/map/balance/balance_plan.h) for balance_test.py. Reads
 * decimal numbers:
 *
 *   holders, effort, and begin, end and floor of both tolerances
 *   for each holder: weight, zone
 *   for each slot: holder, 1 if it is fixed, bytes, size, load
 *
 * Prints the holder of each slot after the moves. */
#include "base/memory.h"
#include "core/cluster/map/balance/balance_plan.h"

#include <inttypes.h>
#include <stdio.h>

static uint64_t next_number(void) {
    uint64_t number = 0;
    int count = scanf("%" SCNu64, &number);
    ASSERT(count == 1);
    return number;
}

static void read_problem(struct balance_problem *problem) {
    problem->holder_count = (uint16_t)next_number();
    problem->effort_max = next_number();
    ASSERT(problem->holder_count <= MAP_NODES_MAX);
    for (int measure = 0; measure < BALANCE_MEASURES; measure++) {
        problem->tolerances[measure].begin = (uint32_t)next_number();
        problem->tolerances[measure].end = (uint32_t)next_number();
        problem->tolerances[measure].floor = next_number();
    }
    for (uint16_t i = 0; i < problem->holder_count; i++) {
        problem->holders[i].weight = (uint16_t)next_number();
        problem->holders[i].zone = (uint16_t)next_number();
    }
    for (uint16_t i = 0; i < SLOTS; i++) {
        struct balance_slot *slot = &problem->slots[i];
        slot->holder = (uint16_t)next_number();
        slot->is_fixed = next_number() != 0;
        slot->bytes = next_number();
        slot->amounts[BALANCE_SIZE] = next_number();
        slot->amounts[BALANCE_LOAD] = next_number();
    }
}

int main(void) {
    struct balance_problem *problem = memory_alloc_zeroed(sizeof(*problem));
    uint16_t holders[SLOTS];
    read_problem(problem);
    balance_plan(problem, holders);
    for (uint16_t slot = 0; slot < SLOTS; slot++) {
        printf("%u\n", holders[slot]);
    }
    memory_free(problem);
    return 0;
}
