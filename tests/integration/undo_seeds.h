/* The main function of the programs that check the undo with seeds.
 *
 *   TARN_UNDO_SEED    the first seed (1). If it is set, each step is printed
 *   TARN_UNDO_SEEDS   how many seeds (1)
 *   TARN_UNDO_ROUNDS  how many undos each test must finish
 *   CK_RUN_CASE       the name of one case
 *
 * A seed repeats the commands and the troubles, but not their timing.
 */
#ifndef TARN_TESTS_INTEGRATION_UNDO_SEEDS_H
#define TARN_TESTS_INTEGRATION_UNDO_SEEDS_H

#include "tests/integration/server.h"
#include "tests/integration/variables.h"

#define UNDO_ROUNDS_DEFAULT (server_is_sanitized() ? 2 : 6)

/* Of the test that runs. Check gives a test no arguments. */
static struct {
    uint64_t seed;
    uint64_t rounds;
} undo_seeds;

struct undo_case {
    const char *name;
    const TTest *test;
};

void say(const char *format, ...);

/* Runs each case with each seed. Answers what main() returns. */
int undo_seeds_run(const char *program, const struct undo_case *cases, size_t count);

#endif
