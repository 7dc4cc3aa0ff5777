/* Lease: until when a primary of a cluster may answer (core/cluster/member/member.h), as workers
 * see it. Pure: times are arguments.
 *
 * A worker reads the lease once per tick, before it runs anything. Without a lease, requests for
 * data wait for a while, then they are refused. When the tick has run, that lease must still hold,
 * or have been renewed. Otherwise the replies of the tick do not leave, and their connections end,
 * since a successor may serve already. A reply that passed may wait at the gates without end: what
 * it shows was true under the lease.
 *
 * A tick may outlast its lease, by one long command. That the lease has been renewed is enough,
 * even if there was none for a while: nodes that elect a successor have refused this primary's
 * epoch before, for good, and a node that has refused it renews no lease of that epoch. So while a
 * lease holds, nobody has succeeded. A lease of another epoch, or one that follows a hand-over that
 * was given up, has another number, and proves nothing for this tick.
 */
#ifndef TARN_WORKER_LEASE_H
#define TARN_WORKER_LEASE_H

#include <stdint.h>

/* A node that is alone has a lease without end. But other nodes may join while a tick runs, and
 * succeed once they miss this node: not before it was silent for so long at least. */
#define LEASE_ALONE_MS 50

/* By the machine clock (base/io/machine_clock.h). */
struct lease {
    uint64_t until_ms;        /* a primary serves before it */
    uint64_t number;          /* another one whenever a lease has been given up */
    uint64_t refuses_from_ms; /* without a lease: requests wait until then */
};

/* The lease that a tick begins with, read at now_ms. */
static inline struct lease lease_at_begin(struct lease lease, uint64_t now_ms) {
    if (lease.until_ms == UINT64_MAX) {
        lease.until_ms = now_ms + LEASE_ALONE_MS;
    }
    return lease;
}

/* Whether replies of a tick that began with the one may leave at now_ms, when the other is seen. */
static inline bool lease_holds(const struct lease *begun, const struct lease *seen,
                               uint64_t now_ms) {
    return now_ms < begun->until_ms || (now_ms < seen->until_ms && seen->number == begun->number);
}

#endif
