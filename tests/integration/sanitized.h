/* Whether the server under test was built with a sanitizer. The test program itself need not be:
 * utils/test builds the integration tests once, and runs them with each build of the server. */
#ifndef TARN_TESTS_INTEGRATION_SANITIZED_H
#define TARN_TESTS_INTEGRATION_SANITIZED_H

#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* Whether the program that TARN_SERVER names has a symbol of this name. The names of dynamic
 * symbols stand within the program's first few hundred kilobytes. */
static inline bool server_has_symbol(const char *symbol) {
    const size_t bytes_max = (size_t)512 * 1024;
    const char *path = getenv("TARN_SERVER");
    FILE *file = path == NULL ? NULL : fopen(path, "rb");
    if (file == NULL) {
        return false;
    }
    char *bytes = calloc(1, bytes_max + 1);
    const size_t length = fread(bytes, 1, bytes_max, file);
    (void)fclose(file);
    const char *name = bytes;
    while (name < bytes + length && (name[0] != symbol[0] || strcmp(name, symbol) != 0)) {
        name += strlen(name) + 1;
    }
    const bool is_found = name < bytes + length;
    free(bytes);
    return is_found;
}

/* Whether LD_PRELOAD works. The address sanitizer's library wants to be loaded first. */
static inline bool server_takes_preloads(void) {
    return !server_has_symbol("__asan_init");
}

/* The file is read once, because tests ask in loops, and in several threads. */
static inline bool server_is_sanitized(void) {
    static _Thread_local int answer = -1;
    if (answer < 0) {
        answer = server_has_symbol("__asan_init") || server_has_symbol("__tsan_init");
    }
    return answer;
}

/* A count of keys, bytes or rounds. A sanitized server is several times slower, and gets a
 * tenth. */
#define SERVER_SHARE(count) (server_is_sanitized() ? ((count) + 9) / 10 : (count))

#endif
