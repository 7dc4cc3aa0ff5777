/* Whether the server under test was built with a sanitizer. The test program itself need not be:
 * utils/test builds the integration tests once, and runs them with each build of the server. */
#ifndef TARN_TESTS_INTEGRATION_SANITIZED_H
#define TARN_TESTS_INTEGRATION_SANITIZED_H

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* Whether LD_PRELOAD works. The address sanitizer's library wants to be loaded first. */
bool server_takes_preloads(void);

/* The file is read once, because tests ask in loops, and in several threads. */
bool server_is_sanitized(void);

/* A count of keys, bytes or rounds. A sanitized server is several times slower, and gets a
 * tenth. */
#define SERVER_SHARE(count) (server_is_sanitized() ? ((count) + 9) / 10 : (count))

#endif
