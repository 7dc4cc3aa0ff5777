/* Worker parts: the state that each part of node/worker keeps in a worker.
 *
 * Any file may read a part. Only its owner changes it, which tests/structure checks. The owner's
 * header states the part's invariants. The fields belong to the worker's thread, or to the holder
 * of the stop, unless they are atomic.
 */
#ifndef TARN_WORKER_WORKER_PARTS_H
#define TARN_WORKER_WORKER_PARTS_H

#include "base/io/mailbox.h"
#include "core/store/keyspace.h"

#define PACING_HEAVY_BYTES ((uint64_t)64 * 1024)

/* A round lasts until a tick starts without parked heavy writes, because all are being retried. */
struct worker_pacing {
    uint64_t check_position;  /* ticks check the backlog once worker.appended reaches this offset */
    uint64_t held_bytes;      /* the size of the writes that were held in this round */
    uint64_t last_held_bytes; /* the same for the previous round, during the first tick */
    uint64_t log_bytes;       /* the size of the round's first write that waits for the WAL, or 0 */
    bool awaits_sync;         /* only a sync can admit that write */
    uint32_t lagging_members; /* the quorum for which a write was held in this round, or 0 */
    uint64_t quorum_bytes;    /* the size of the first such write */
    uint32_t ignored_members; /* the quorum that rule 4 ignores, or 0 */
    uint64_t due_position;    /* the earliest of the round's writes */
    int64_t quorum_due_us;    /* likewise */
};

/* The slots that a worker's parked requests wait for, so it can renew their marks without a
 * retry. */
struct pin_claims {
    struct buffer claims; /* an array of struct claim */
    int64_t due_us;       /* of the next renewal */
};

struct notices {
    struct notices_post *posts[KEYSPACE_STORES_MAX]; /* by target; NULL: nothing to tell */
    bool has_closed;                                 /* some of them are closed */
    /* What other workers write, who tell this one. */
    struct mailbox arrivals;
    atomic_size_t arriving_bytes; /* collected for it, not arrived */
    atomic_uint lost;             /* bits: kinds it was not told of */
};

#endif
