#include "tests/integration/test_servers.h"

const char *test_server_choose(const char *name) {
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
