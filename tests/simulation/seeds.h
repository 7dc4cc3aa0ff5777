/* Seeds: the program around a simulation, which takes [--seed N] [--seeds COUNT]; and how many
 * seeds there are unless it is told, and how much else is repeated: with a sanitizer each lasts
 * several times as long, so they are fewer.
 */
#ifndef TARN_TESTS_SIMULATION_SEEDS_H
#define TARN_TESTS_SIMULATION_SEEDS_H

#include <stdint.h>

#ifdef TARN_SANITIZED
#define SEEDS_PART 10
#else
#define SEEDS_PART 1
#endif
#define SEEDS_OF(count) (((count) + SEEDS_PART - 1) / SEEDS_PART)

struct seeds_plan {
    uint64_t count;                           /* unless --seeds says another */
    bool (*run)(uint64_t seed, void *totals); /* false: it failed, and has printed why */
    void (*print)(const void *totals);        /* after the last seed; or NULL */
    void *totals;
};

/* Runs the seeds from N on, prints how each that failed is repeated, and at the end a line like
 * Check's for utils/test. Answers what main() does. */
int seeds_main(int count, char **arguments, const struct seeds_plan *plan);

#endif
