/* Broadcast: tracking with BCAST. The server remembers no reads. A client hears of each changed key
 * that has one of its prefixes, and that its user may read in the key's database.
 *
 * A changed key goes to every worker that has such clients. The worker collects the keys, and
 * before it writes replies, each client gets one message per prefix, with the keys in order.
 */
#ifndef TARN_WORKER_BROADCAST_H
#define TARN_WORKER_BROADCAST_H

#include "node/worker/state/trackers.h"

/* The tracker's options have changed: lists it at the home of its receiver if it has BCAST. Under a
 * stop of all workers. */
void broadcast_enlist(struct tracker *tracker);

/* The writer and the database of a change. The struct is copied as bytes, and has no padding. */
struct broadcast_origin {
    uint64_t author; /* the id of a NOLOOP writer to skip, or 0 */
    uint64_t database;
};

/* Invalidates the key for BCAST clients. */
void broadcast_send(struct worker *worker, struct span key, struct broadcast_origin origin);
/* The same for this worker's clients alone: a NOTICE_BROADCAST. `origin` holds the struct. */
void broadcast_collect(const struct worker *worker, struct span key, struct span origin);
/* Unknown keys have changed: the clients of these workers (bits) are to drop everything. */
void broadcast_send_all(const struct node *node, uint64_t workers);

/* There is something for broadcast_flush() to push. */
static inline bool broadcast_is_due(const struct worker *worker) {
    const struct tracking_home *home = tracking_home_of(worker);
    return home->changes.length > 0 || atomic_load(&home->has_changed_all);
}

/* Pushes what was collected, and takes trackers that were switched off out of the list. */
void broadcast_flush(struct worker *worker);

#endif
