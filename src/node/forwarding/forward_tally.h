/* Forward tally: the figures of forwarding of one worker, or of several added up. INFO, the metrics
 * and the page read them from here. A worker's link to its own node is left out.
 *
 * Lifecycle: a zeroed tally is empty; forward_tally_add() and forward_tally_merge() in any order;
 * forward_tally_free(). A tally points to nothing of a worker, so any thread may read it.
 */
#ifndef TARN_FORWARDING_FORWARD_TALLY_H
#define TARN_FORWARDING_FORWARD_TALLY_H

#include "base/buffer.h"
#include "core/cluster/map/map.h"
#include "core/forwarding/ordering_losses.h"

struct worker;

#define FORWARD_TALLY_TROUBLE_BYTES 256

/* The state of the links to one node. Where the workers' links differ, the highest state counts. */
enum forward_peer_state {
    FORWARD_PEER_DOWN, /* the next request for the node dials again */
    FORWARD_PEER_CONNECTING,
    FORWARD_PEER_REFUSED, /* the node has refused the last dial, and waiting does not help */
    FORWARD_PEER_UP,
};

/* What has been sent to one node, or to all. */
struct forward_traffic {
    uint64_t requests;
    uint64_t flights;
    uint64_t timed_flights;
    uint64_t timed_us;
    uint64_t sent_bytes;
    uint64_t received_bytes;
    uint64_t link_failures;
    uint64_t tunnels; /* that are open now */
};

struct forward_peer {
    unsigned char id[MAP_ID_BYTES];
    enum forward_peer_state state;
    char trouble[FORWARD_TALLY_TROUBLE_BYTES]; /* why no link is up, or "" */
    struct forward_traffic traffic;
};

struct forward_tally {
    /* As a front: struct forwarding_figures has the meanings. */
    uint64_t retries;
    uint64_t timeouts;
    uint64_t fallbacks;
    uint64_t closed_clients;
    uint64_t transactions;
    uint64_t crossings;
    struct forward_traffic traffic; /* the sum of the peers */
    struct buffer peers;            /* of struct forward_peer, one for each node, by rising id */
    struct buffer ordering_losses;  /* for ordering_losses_rank() */

    /* As an owner. */
    uint64_t served_requests;
    uint64_t served_links;
    uint64_t served_tunnels;
};

/* Adds a worker's figures. On that worker, or under a stop. */
void forward_tally_add(struct forward_tally *tally, const struct worker *worker);
/* Adds another tally. */
void forward_tally_merge(struct forward_tally *tally, const struct forward_tally *other);
/* Frees the rows of the peers and clients. */
void forward_tally_free(struct forward_tally *tally);

/* Returns the rows of the peers, and sets their number. */
static inline const struct forward_peer *forward_tally_peers(const struct forward_tally *tally,
                                                             size_t *count) {
    *count = tally->peers.length / sizeof(struct forward_peer);
    return (const void *)tally->peers.bytes;
}

/* The mean time from a flight's departure to its last reply. 0 if no flight was timed. */
static inline uint64_t forward_traffic_round_trip_us(const struct forward_traffic *traffic) {
    return traffic->timed_flights == 0 ? 0 : traffic->timed_us / traffic->timed_flights;
}

/* The state as INFO and the page name it. */
const char *forward_peer_state_name(enum forward_peer_state state);
/* CONFIG RESETSTAT for one worker. Under a stop. */
void forward_tally_reset(struct worker *worker);

#endif
