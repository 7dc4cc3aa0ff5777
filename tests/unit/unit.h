/* The main function of a unit test program: one Check suite, each test in a process of its own
 * (CK_FORK=no in the environment runs them in one process, for the debugger).
 *
 *     START_TEST(span_without_bytes_equals_every_empty_span) {
 *         ck_assert(span_equal(...));
 *     }
 *     END_TEST
 *
 *     int main(void) {
 *         const TTest *tests[] = {span_without_bytes_equals_every_empty_span};
 *         return unit_run(unit_suite("span", tests, UNIT_COUNT(tests)));
 *     }
 *
 * A suite that needs fixtures or loops is made with Check's own functions and given to unit_run().
 * The last line printed is Check's "100%: Checks: 1, Failures: 0, Errors: 0", which utils/test adds
 * up; failures are printed with file, line and sentence before or after it.
 */
#ifndef TARN_TESTS_UNIT_UNIT_H
#define TARN_TESTS_UNIT_UNIT_H

#include "tests/unit/assertions.h"

#include <glob.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

/* Check notes the place of each assertion that holds, by a system call: most of the time of a test
 * that asserts in a loop. What is lost is the last place before a crash, where a debugger or a
 * sanitizer says more. */
#define _mark_point(file, line) ((void)0)

/* Sanitizers and a busy machine slow a test down, never to this. */
#define UNIT_TIMEOUT_SECONDS 600.0

#define UNIT_COUNT(array) (sizeof(array) / sizeof((array)[0]))

/* The suite of these tests, in their order, without fixtures. */
static inline Suite *unit_suite(const char *name, const TTest *const *tests, size_t count) {
    Suite *suite = suite_create(name);
    TCase *tcase = tcase_create(name);
    tcase_set_timeout(tcase, UNIT_TIMEOUT_SECONDS);
    for (size_t i = 0; i < count; i++) {
        tcase_add_test(tcase, tests[i]);
    }
    suite_add_tcase(suite, tcase);
    return suite;
}

/* The test leaves because the machine lacks something. It then counts as skipped, not as passed:
 * utils/test looks for this line. */
static inline void unit_skip(const char *why) {
    printf("  skipped: %s\n", why);
    fflush(stdout);
}

/* A folder that the test removes. What a failed one leaves there is named at the program's end. */
#define UNIT_FOLDER_BYTES 64
/* The parent of the tests. Weak, so that all source files of a program share one variable. */
__attribute__((weak)) pid_t unit_program;

static inline void unit_folder_make(char folder[UNIT_FOLDER_BYTES]) {
    snprintf(folder, UNIT_FOLDER_BYTES, "/tmp/tarn-test-%d-XXXXXX", (int)unit_program);
    ck_assert_ptr_nonnull(mkdtemp(folder));
}

static inline void unit_folders_name(void) {
    char pattern[UNIT_FOLDER_BYTES];
    snprintf(pattern, sizeof(pattern), "/tmp/tarn-test-%d-*", (int)unit_program);
    glob_t found;
    if (glob(pattern, 0, NULL, &found) == 0) {
        for (size_t i = 0; i < found.gl_pathc; i++) {
            printf("left by a test that failed: %s\n", found.gl_pathv[i]);
        }
        globfree(&found);
    }
}

/* Runs and frees the suite. Answers what main() returns: EXIT_FAILURE when a test failed. */
static inline int unit_run(Suite *suite) {
    unit_program = getpid();
    SRunner *runner = srunner_create(suite);
    srunner_run_all(runner, CK_NORMAL);
    int failures = srunner_ntests_failed(runner);
    srunner_free(runner);
    unit_folders_name();
    return failures == 0 ? EXIT_SUCCESS : EXIT_FAILURE;
}

#endif
