#include "tests/integration/sanitized.h"

/* Whether the program that TARN_SERVER names has a symbol of this name. The names of dynamic
 * symbols stand within the program's first few hundred kilobytes. */
static bool server_has_symbol(const char *symbol) {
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

bool server_takes_preloads(void) {
    return !server_has_symbol("__asan_init");
}

bool server_is_sanitized(void) {
    static thread_local int answer = -1;
    if (answer < 0) {
        answer = server_has_symbol("__asan_init") || server_has_symbol("__tsan_init");
    }
    return answer;
}
