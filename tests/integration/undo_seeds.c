#include "tests/integration/undo_seeds.h"

void say(const char *format, ...) {
    if (getenv("TARN_UNDO_SEED") != NULL) {
        va_list more;
        va_start(more, format);
        vprintf(format, more);
        va_end(more);
        putchar('\n');
        fflush(stdout);
    }
}

static bool undo_case_run(const char *program, const struct undo_case *one) {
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

int undo_seeds_run(const char *program, const struct undo_case *cases, size_t count) {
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
