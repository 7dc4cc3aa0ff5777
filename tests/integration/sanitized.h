/* Whether the server under test was built with a sanitizer. The test program itself need not be:
 * utils/test builds the integration tests once, and runs them with each build of the server. */
#ifndef TARN_TESTS_INTEGRATION_SANITIZED_H
#define TARN_TESTS_INTEGRATION_SANITIZED_H

#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* Reads the names in the program that TARN_SERVER names, and looks for a sanitizer's first
 * function. The names of dynamic symbols stand near the program's start. */
static inline bool server_names_sanitizer(void) {
    char bytes[256 * 1024] = "";
    const char *path = getenv("TARN_SERVER");
    FILE *file = path == NULL ? NULL : fopen(path, "rb");
    if (file == NULL) {
        return false;
    }
    const size_t length = fread(bytes, 1, sizeof(bytes) - 1, file);
    (void)fclose(file);
    for (const char *name = bytes; name < bytes + length; name += strlen(name) + 1) {
        if (strcmp(name, "__asan_init") == 0 || strcmp(name, "__tsan_init") == 0) {
            return true;
        }
    }
    return false;
}

/* The same answer, from one look at the file. Tests ask in loops, and in several threads. */
static inline bool server_is_sanitized(void) {
    static _Thread_local int answer = -1;
    if (answer < 0) {
        answer = server_names_sanitizer();
    }
    return answer;
}

/* A count of keys, bytes or rounds. A sanitized server is several times slower, and gets a
 * tenth. */
#define SERVER_SHARE(count) (server_is_sanitized() ? ((count) + 9) / 10 : (count))

#endif
