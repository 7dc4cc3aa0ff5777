/* A process of the server whose end is the test's business: what it writes to standard error, and
 * its exit code. For servers that are to serve, see server.h.
 */
#ifndef TARN_TESTS_INTEGRATION_PROCESS_H
#define TARN_TESTS_INTEGRATION_PROCESS_H

#include "tests/integration/server.h"

#include <stdarg.h>

struct process_end {
    int code;
    char output[65536]; /* standard output and error */
};

/* Runs the program with these arguments, which end with NULL, until it ends. */
struct process_end process_run(const char *first, ...);

void process_expect(const struct process_end *end, int code, const char *part);

/* Writes a file in a folder. */
void file_write(const char *folder, const char *name, const char *text);

void file_remove(const char *folder, const char *name);

bool file_exists(const char *folder, const char *name);

/* The file's text, up to the size of text. */
void file_read(const char *folder, const char *name, char *text, size_t size);

#endif
