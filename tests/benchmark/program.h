/* What both benchmark programs need to end early with a reason. */

#ifndef BENCHMARK_PROGRAM_H
#define BENCHMARK_PROGRAM_H

#include <stddef.h>

/* Writes "NAME: message" on stderr and exits with code 1. */
[[noreturn]] void program_fail(const char *format, ...) __attribute__((format(printf, 1, 2)));

/* Zeroed memory; fails instead of returning NULL. */
void *program_allocate(size_t size);

struct mapped_file {
    const char *bytes;
    size_t size_bytes;
};

/* Maps a file for reading until the program exits. Exits on failure. */
struct mapped_file program_map(const char *path);

#endif
