/* Lookup: the addresses of a host name, found on a thread of its own. The system's resolver may
 * take many seconds, and cannot be told to stop.
 *
 * Lifecycle: lookup_start(); lookup_result() until it answers; lookup_free() at any time. None of
 * them waits. A thread whose lookup was freed ends by itself. The caller bounds their number.
 * Thread: one owner's.
 */
#ifndef TARN_IO_LOOKUP_H
#define TARN_IO_LOOKUP_H

#include <stddef.h>

#define LOOKUP_ADDRESSES_MAX 8  /* further addresses of a name are left out */
#define LOOKUP_ADDRESS_BYTES 64 /* IPv6 with a scope, and a zero */

struct lookup;

struct lookup_result {
    char addresses[LOOKUP_ADDRESSES_MAX][LOOKUP_ADDRESS_BYTES]; /* in the resolver's order */
    size_t count;
    const char *failure; /* why there are none: a constant text */
};

/* If the system gives no thread, the result says so. */
struct lookup *lookup_start(const char *name);
/* NULL: not yet. Valid until lookup_free(). */
const struct lookup_result *lookup_result(const struct lookup *lookup);
void lookup_free(struct lookup *lookup); /* NULL is allowed */

#endif
