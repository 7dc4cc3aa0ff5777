/* Load: threads that write to a server with commands of all kinds, until they are told to end. */
#ifndef TARN_TESTS_INTEGRATION_LOAD_H
#define TARN_TESTS_INTEGRATION_LOAD_H

#include "tests/integration/server.h"

#include <pthread.h>
#include <stdatomic.h>

#define LOAD_KEYS 500
#define LOAD_CLIENTS 2

struct load {
    const struct server *server;
    pthread_t threads[LOAD_CLIENTS];
    atomic_bool ends;
    atomic_ullong writes;
};

void load_one(redisContext *client, unsigned *seed);

void *load_main(void *context);

void load_begin(struct load *load, const struct server *server);

void load_end(struct load *load);

#endif
