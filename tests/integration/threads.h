/* The threads of a server, by their names: one can be found, and held while the others go on. */
#ifndef TARN_TESTS_INTEGRATION_THREADS_H
#define TARN_TESTS_INTEGRATION_THREADS_H

#include "tests/integration/server.h"

#include <dirent.h>
#include <sys/ptrace.h>

/* It may not have said its name yet. */
pid_t thread_wait(const struct server *server, const char *name);

/* Suspends the named thread until thread_let_go(), at a point where it holds no lock that INFO
 * needs. Returns -1, and marks the test as skipped, if the machine does not permit that. */
pid_t thread_hold(const struct server *server, const char *name);

void thread_let_go(pid_t thread);

#endif
