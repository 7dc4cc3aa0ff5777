/* The real redis-server, which the compatibility checks need too, in a folder of its own and on a
 * unix socket there.
 *
 *     struct redis redis;
 *     redis_make_folder(&redis);
 *     redis_start(&redis, "--appendonly yes", ...);
 *     redis_expect(&redis, "OK", "SET key value");
 *     redis_stop(&redis);          the files stay
 *     redis_remove_folder(&redis);
 */
#ifndef TARN_TESTS_INTEGRATION_REDIS_H
#define TARN_TESTS_INTEGRATION_REDIS_H

#include "tests/integration/server.h"

#include <dirent.h>
#include <sys/stat.h>

struct redis {
    pid_t pid;
    char folder[UNIT_FOLDER_BYTES];
    redisContext *client;
    const char *program; /* NULL: Debian's redis-server */
};

void redis_make_folder(struct redis *redis);

void redis_connect(struct redis *redis);

/* Starts it on what is in the folder. The options, each "--name value ...", end with NULL. */
void redis_start(struct redis *redis, const char *option, ...);

/* Kills it. */
void redis_stop(struct redis *redis);

/* Once it has been stopped. */
void redis_remove_folder(struct redis *redis);

/* A text, or a number, is what the command answers. */
void redis_expect(const struct redis *redis, const char *text, const char *command);

void redis_expect_number(const struct redis *redis, long long number, const char *command);

#endif
