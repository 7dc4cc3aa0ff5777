/* Primaries and replicas as processes, for integration tests: what all tests of them ask and wait
 * for. */
#ifndef TARN_TESTS_INTEGRATION_REPLICAS_H
#define TARN_TESTS_INTEGRATION_REPLICAS_H

#include "tests/integration/server.h"

void follow(redisContext *replica, int port);

/* The number behind name: in INFO. */
redisReply *info_read(redisContext *client);

/* Fields of one reply belong to one moment. */
long long info_field(const redisReply *reply, const char *name);

long long info(redisContext *client, const char *name);

/* Returns once INFO says so. */
#define expect_info(...) expect_info_with(PATIENCE, __VA_ARGS__)
void expect_info_with(struct patience patience, redisContext *client, const char *name,
                      long long number);

/* Returns once so many clients wait. */
void expect_waiting(redisContext *client, long long count);

bool link_is_up(redisContext *replica);

#define wait_for_link(...) wait_for_link_with(PATIENCE, __VA_ARGS__)
void wait_for_link_with(struct patience patience, redisContext *replica, bool is_up);

/* Nobody writes, but keys may still expire: the replica comes to hold what the primary holds. */
#define expect_same(...) expect_same_with(PATIENCE, __VA_ARGS__)
void expect_same_with(struct patience patience, redisContext *primary, redisContext *replica);

#endif
