/* Test servers: builds of tarn-server with commands or types that only tests have. */
#ifndef TARN_TESTS_TEST_SERVERS_H
#define TARN_TESTS_TEST_SERVERS_H

#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* Points TARN_SERVER at this program of tests/integration in the same build. Returns the absolute
 * path that TARN_SERVER had before. */
static inline const char *test_server_choose(const char *name) {
    static char before[PATH_MAX];
    static char path[2 * PATH_MAX];
    const char *program = getenv("TARN_SERVER");
    if (program != NULL && realpath(program, before) != NULL) {
        snprintf(path, sizeof(path), "%.*s/tests/integration/%s",
                 (int)(strrchr(before, '/') - before), before, name);
        setenv("TARN_SERVER", path, 1);
    }
    return before;
}

#endif
