/* A proxy between a replica and its primary that lets a number of bytes through, and then cuts the
 * link.
 *
 *     sync_in_part(replica, &primary);    a part of the data has come, and no more will
 */
#ifndef TARN_TESTS_INTEGRATION_PROXY_H
#define TARN_TESTS_INTEGRATION_PROXY_H

#include "tests/integration/replicas.h"

#include <limits.h>
#include <pthread.h>
#include <stdatomic.h>

#define CUT_BYTES 400000

struct proxy {
    int listener;
    int port;
    int target;
    pthread_t thread;
    atomic_bool ends;
    atomic_llong left; /* bytes that it lets through before the next cut; LLONG_MAX: all */
};

void proxy_start(struct proxy *proxy, int target);

void proxy_stop(struct proxy *proxy);

/* The replica has asked for images, so it loads. A part of them has come, and no more will. */
void sync_in_part(redisContext *replica, const struct server *primary);

#endif
