/* Cluster traffic: how many messages the bus has carried, by type, as CLUSTER INFO shows them.
 *
 * The types are those of redis-server, because monitoring reads their names:
 *
 *   ping, pong             pulses; a pong grants a lease, so it answers one
 *   meet                   what nodes and clusters say when they get to know each other
 *   publish, publishshard  PUBLISH and SPUBLISH
 *   mfstart                a hand-over
 *   update                 the consensus on the map, and all else
 *
 * The cluster's thread counts, and any thread reads.
 */
#ifndef TARN_CLUSTER_CLUSTER_TRAFFIC_H
#define TARN_CLUSTER_CLUSTER_TRAFFIC_H

#include "base/buffer.h"
#include "core/cluster/member/bus/bus_link.h"

#include <stdatomic.h>

enum traffic_type {
    TRAFFIC_PING,
    TRAFFIC_PONG,
    TRAFFIC_MEET,
    TRAFFIC_PUBLISH,
    TRAFFIC_PUBLISH_SHARD,
    TRAFFIC_HAND_OVER,
    TRAFFIC_UPDATE,
    TRAFFIC_TYPES,
};

struct cluster_traffic {
    atomic_uint_least64_t sent[TRAFFIC_TYPES];
    atomic_uint_least64_t received[TRAFFIC_TYPES];
    atomic_uint_least64_t links_over_limit;
};

/* Tells under which of Redis' message types CLUSTER INFO counts this frame. */
enum traffic_type cluster_traffic_type(enum bus_kind kind, struct span body);

/* Adds the messages of a frame to cluster_traffic.sent or cluster_traffic.received. */
void cluster_traffic_count(atomic_uint_least64_t counts[TRAFFIC_TYPES], enum bus_kind kind,
                           struct span body);

/* Appends the last lines of CLUSTER INFO. As in Redis, a type without messages has no line. */
void cluster_traffic_append(const struct cluster_traffic *traffic, struct buffer *text);

#endif
