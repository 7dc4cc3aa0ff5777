/* Test servers: builds of tarn-server with commands or types that only tests have. */
#ifndef TARN_TESTS_TEST_SERVERS_H
#define TARN_TESTS_TEST_SERVERS_H

#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* Points TARN_SERVER at this program of tests/integration in the same build. Returns the absolute
 * path that TARN_SERVER had before. */
const char *test_server_choose(const char *name);

#endif
