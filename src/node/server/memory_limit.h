/* The memory limit: what the control group of a container or service allows this process.
 *
 *  1. The main thread reads the limit and the group's use about once a second, and warns in the log
 *     as the use comes near the limit.
 *  2. A percentage in maxmemory is a part of the limit, or of the machine's memory if that is less.
 *     When either changes, maxmemory follows at the next stop. The main thread does not wait for
 *     that stop.
 *  3. The limits of base/headroom.h follow the limit and the free swap space.
 *  4. A maxmemory below the memory use of an empty server is refused, except by CONFIG SET, which
 *     the tests of Redis and its clients use to provoke OOM errors.
 *  5. CONFIG SET refuses to combine an eviction policy with a maxmemory that seems to lack its
 *     unit, or with one below the overhead while there are keys to evict. The value 1 is exempt,
 *     because those tests also use it to force evictions.
 *
 * Lifecycle: memory_limit_init() before the workers exist. There is nothing to free.
 */
#ifndef TARN_SERVER_MEMORY_LIMIT_H
#define TARN_SERVER_MEMORY_LIMIT_H

#include "node/config/parts.h"

struct memory_limit {
    struct server *server;
    /* The main thread writes these three. Any thread reads them. */
    atomic_uint_least64_t limit_bytes;     /* 0: no limit below the machine's memory */
    atomic_uint_least64_t used_bytes;      /* by the group, without caches; 0 without a limit */
    atomic_uint_least64_t available_bytes; /* the limit, or else the machine's memory */
    atomic_bool is_unguarded;              /* maxmemory does not keep the server below the limit */
    struct visit visit;                    /* lets maxmemory follow */
    atomic_bool is_visit_posted;
    uint64_t warned_percent; /* the main thread's: the level of the last warning, or 0 */
};

/* Checks that maxmemory leaves memory for data. Needs no server. False: `error` says why not. */
[[nodiscard]] bool memory_limit_check(const struct options *options, struct buffer *error);
/* Checks rule 5, and likewise explains a failure. Under a stop. */
[[nodiscard]] bool memory_limit_check_eviction(const struct memory_limit *limit,
                                               struct buffer *error);

/* Reads the limit, and calls memory_limit_apply(). */
void memory_limit_init(struct memory_limit *limit, struct server *server);

/* Sets the bytes of maxmemory from the option, and warns if they do not fit the limit. Under a
 * stop, or before the workers run. The caller then configures the workers. */
void memory_limit_apply(struct memory_limit *limit);

/* Reads the control group again. On the main thread, while the workers run. */
void memory_limit_watch(struct memory_limit *limit);

/* Appends the fields of INFO memory. On a worker. */
void memory_limit_append_info(const struct memory_limit *limit, struct buffer *info);

#endif
