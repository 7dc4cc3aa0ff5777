/* The threads of a server, by their names: one can be found, and held while the others go on. */
#ifndef TARN_TESTS_INTEGRATION_THREADS_H
#define TARN_TESTS_INTEGRATION_THREADS_H

#include "tests/integration/server.h"

#include <dirent.h>
#include <sys/ptrace.h>

/* It may not have said its name yet. */
pid_t thread_wait(const struct server *server, const char *name);

/* The server's thread of that name stands still until it is let go of. -1: this machine does not
 * let the test do that, and the test counts as skipped. */
pid_t thread_hold(const struct server *server, const char *name);

void thread_let_go(pid_t thread);

#endif
