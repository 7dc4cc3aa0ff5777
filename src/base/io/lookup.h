/* Lookup: resolves a host name on a thread of its own, and may connect to the host there, too. The
 * system's resolver may take many seconds, and cannot be interrupted.
 *
 *     lookup_new()
 *     lookup_addresses() or lookup_connect()    begins an attempt, and gives up the one before
 *     lookup_take()                             until it returns true
 *     lookup_free()                             at any time
 *
 * No function waits for the resolver. The thread of an attempt that was given up closes its socket
 * and ends by itself.
 * Thread: one owner's.
 */
#ifndef TARN_IO_LOOKUP_H
#define TARN_IO_LOOKUP_H

#include "base/io/loop.h"
#include "base/io/network.h"

#define LOOKUP_THREADS_MAX 8    /* of one lookup, with the attempts that were given up */
#define LOOKUP_ADDRESSES_MAX 8  /* further addresses of a name are left out */
#define LOOKUP_ADDRESS_BYTES 64 /* IPv6 with a scope, and a zero */

struct lookup;

struct lookup_result {
    /* Of lookup_addresses(), in the resolver's order. */
    char addresses[LOOKUP_ADDRESSES_MAX][LOOKUP_ADDRESS_BYTES];
    size_t count;
    int fd;              /* of lookup_connect(): a connected socket; otherwise -1 */
    const char *failure; /* why the attempt has failed, as a constant text; or NULL */
    /* Of lookup_connect(): this host lacked a descriptor, memory, or a source address or port. */
    bool is_local_failure;
};

/* LOOP is woken for each result. With NULL the owner has to poll. */
struct lookup *lookup_new(struct loop *loop);
void lookup_free(struct lookup *lookup); /* NULL is allowed */

/* Finds the addresses of NAME. If no thread can be started, the result says so. */
void lookup_addresses(struct lookup *lookup, const char *name);
/* Connects to the first address of the host that answers within timeout_ms. Returns 0, or the error
 * number if no thread can be started: EAGAIN at LOOKUP_THREADS_MAX. Then no result follows. */
int lookup_connect(struct lookup *lookup, const struct network_connect_options *options,
                   int timeout_ms);

/* Returns true once for each attempt, when the attempt has ended. The caller owns result->fd. */
bool lookup_take(struct lookup *lookup, struct lookup_result *result);
/* Drops the current attempt, or its result if that has not been taken. */
void lookup_give_up(struct lookup *lookup);

#endif
