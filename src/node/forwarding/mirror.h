/* Mirror: an inlet's part in the wishes of its client (standing.h). It tells the owner the wishes,
 * and gives the client the owner's invalidations, events and lines of MONITOR.
 *
 * Invariants
 *  1. The wishes stand in the tunnel ahead of each flight. So the owner tracks every read.
 *  2. Pushes and replies share the tunnel, so they reach the client in the owner's order.
 *  3. The front checks each push against the client's wishes of that moment. So nothing follows
 *     the reply of UNSUBSCRIBE, CLIENT TRACKING OFF or RESET.
 *
 * Thread: the connection's home. Pushes may arrive while the connection is away.
 */
#ifndef TARN_FORWARDING_MIRROR_H
#define TARN_FORWARDING_MIRROR_H

#include "core/forwarding/mux.h"
#include "node/worker/pubsub/pubsub.h"

struct inlet;

/* What the owner has been told. A zeroed mirror has told nothing. */
struct mirror {
    bool is_current; /* false: the wishes are to be told again */
    bool tracks;
    bool monitors;
    bool listens;         /* to events; each later change of a subscription is told at once */
    bool guards_cache;    /* the client's cache depends on this tunnel */
    bool is_outdated;     /* the owner has been replaced under the flight */
    uint32_t unconfirmed; /* confirmations that the owner owes */
    int64_t flush_id;     /* of the flush that the owner has just announced, or 0 */
};

/* Whether the owner keeps a wish of the client. Such a tunnel is never idle. */
static inline bool mirror_stands(const struct mirror *mirror) {
    return mirror->tracks || mirror->monitors || mirror->listens;
}

/* Adds the wishes that the owner lacks to the flight that begins. */
void mirror_add(struct inlet *inlet);
/* Sends those wishes without a flight. With `confirms`, the owner is to confirm them. */
void mirror_update(struct inlet *inlet, bool confirms);
/* The client has begun a subscription that may match events, or ends one. */
void mirror_follow_topic(struct inlet *inlet, enum pubsub_kind kind, struct span name,
                         bool is_added);

/* Takes a push of the owner. False: the push makes no sense. */
bool mirror_take_push(struct inlet *inlet, const struct reply *push);
/* The flight has landed. The client drops its cache if the replies came from a former primary. */
void mirror_land(struct inlet *inlet);
/* The tunnel has ended, and pushes may be lost. The client drops its cache. A subscriber or monitor
 * is closed if the owner has closed the tunnel, as for an output limit. */
void mirror_end(struct inlet *inlet, enum mux_frame frame);

#endif
