#include "tests/integration/injection.h"

#include <libgen.h>
#include <limits.h>
#include <sys/mman.h>

/* Indexed by port. Like the environment that names it, the table belongs to the process. */
static struct injection *table;

void *injection_preload(const char *library, size_t size_bytes, const char *variable) {
    FILE *file = tmpfile();
    ck_assert_ptr_nonnull(file);
    const int fd = dup(fileno(file));
    (void)fclose(file);
    ck_assert_int_eq(ftruncate(fd, (off_t)size_bytes), 0);
    void *shared = mmap(NULL, size_bytes, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
    ck_assert_ptr_ne(shared, MAP_FAILED);
    char text[2048];
    snprintf(text, sizeof(text), "%d", fd);
    setenv(variable, text, 1);
    const char *options = getenv("ASAN_OPTIONS");
    snprintf(text, sizeof(text), "verify_asan_link_order=0:%s", options == NULL ? "" : options);
    setenv("ASAN_OPTIONS", text, 1);
    ck_assert_msg(access(library, R_OK) == 0, "%s has not been built", library);
    setenv("LD_PRELOAD", library, 1);
    return shared;
}

void injection_begin(void) {
    char program[PATH_MAX] = "";
    char library[PATH_MAX];
    ck_assert_int_gt(readlink("/proc/self/exe", program, sizeof(program) - 1), 0);
    snprintf(library, sizeof(library), "%s/injector.so", dirname(program));
    table = injection_preload(library, INJECTOR_TABLE_BYTES, INJECTOR_VARIABLE);
}

struct injection *injection_of(const struct server *server) {
    ck_assert_msg(table != NULL, "injection_begin() has not been called");
    return &table[server->port];
}

void injection_hang_disk(const struct server *server) {
    for (int kind = 0; kind < INJECTION_KINDS; kind++) {
        injection_of(server)->calls[kind].stall = true;
    }
}

void injection_heal_disk(const struct server *server) {
    struct injection *injection = injection_of(server);
    injection->is_full = false;
    for (int kind = 0; kind < INJECTION_KINDS; kind++) {
        injection->calls[kind].error = 0;
        injection->calls[kind].error_once = 0;
        injection->calls[kind].delay_us = 0;
        injection->calls[kind].stall = false;
    }
}
