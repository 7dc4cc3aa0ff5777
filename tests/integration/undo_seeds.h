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

static inline void say(const char *format, ...) {
    if (getenv("TARN_UNDO_SEED") != NULL) {
        va_list more;
        va_start(more, format);
        vprintf(format, more);
        va_end(more);
        putchar('\n');
        fflush(stdout);
    }
}

static inline bool undo_case_run(const char *program, const struct undo_case *one) {
    const char *wanted = getenv("CK_RUN_CASE");
    if ((wanted != NULL && strcmp(wanted, one->name) != 0) ||
        unit_run(unit_suite(one->name, &one->test, 1)) == EXIT_SUCCESS) {
        return true;
    }
    printf("failed; repeat it with: TARN_UNDO_SEED=%llu TARN_UNDO_ROUNDS=%llu CK_RUN_CASE=%s "
           "TARN_SERVER=%s %s\n",
           (unsigned long long)undo_seeds.seed, (unsigned long long)undo_seeds.rounds, one->name,
           getenv("TARN_SERVER"), program);
    return false;
}

/* Runs each case with each seed. Answers what main() returns. */
static inline int undo_seeds_run(const char *program, const struct undo_case *cases, size_t count) {
    uint64_t first = variable_number("TARN_UNDO_SEED", 1);
    uint64_t end = first + variable_number("TARN_UNDO_SEEDS", 1);
    bool has_passed = true;
    undo_seeds.rounds = variable_number("TARN_UNDO_ROUNDS", UNDO_ROUNDS_DEFAULT);
    for (undo_seeds.seed = first; undo_seeds.seed < end; undo_seeds.seed++) {
        for (size_t i = 0; i < count; i++) {
            has_passed = undo_case_run(program, &cases[i]) && has_passed;
        }
    }
    return has_passed ? EXIT_SUCCESS : EXIT_FAILURE;
}

#endif
