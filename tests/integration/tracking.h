/* Clients that track, for integration tests. */
#ifndef TARN_TESTS_INTEGRATION_TRACKING_H
#define TARN_TESTS_INTEGRATION_TRACKING_H

#include "tests/integration/replicas.h"

#define DROP_ALL ">[invalidate nil]"

/* A new connection in RESP3 that has run this CLIENT TRACKING. */
redisContext *tracking_connect(const struct server *server, const char *command);

/* The client is told nothing more of the writes that were acknowledged so far. */
void expect_no_invalidation(redisContext *client);

#endif
