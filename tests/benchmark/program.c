#define _GNU_SOURCE

#include "program.h"

#include <errno.h>
#include <fcntl.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

[[noreturn]] void program_fail(const char *format, ...) {
    va_list arguments;
    va_start(arguments, format);
    fprintf(stderr, "%s: ", program_invocation_short_name);
    vfprintf(stderr, format, arguments);
    fputc('\n', stderr);
    va_end(arguments);
    exit(1);
}

void *program_allocate(size_t size) {
    void *memory = calloc(1, size);
    if (memory == NULL) {
        program_fail("out of memory");
    }
    return memory;
}

struct mapped_file program_map(const char *path) {
    const int fd = open(path, O_RDONLY | O_CLOEXEC);
    struct stat status;
    if (fd < 0 || fstat(fd, &status) != 0) {
        program_fail("cannot open %s: %s", path, strerror(errno));
    }
    const char *bytes = mmap(NULL, (size_t)status.st_size, PROT_READ, MAP_PRIVATE, fd, 0);
    if (bytes == MAP_FAILED) {
        program_fail("cannot map %s: %s", path, strerror(errno));
    }
    close(fd);
    return (struct mapped_file){.bytes = bytes, .size_bytes = (size_t)status.st_size};
}
