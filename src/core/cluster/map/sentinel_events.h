/* Sentinel events: the messages that a Sentinel publishes between two states of the map. Pure.
 *
 *   CHANNEL          WHEN
 *   +monitor         a primary is named for the first time
 *   +sdown, -sdown   a node fails or returns; for the primary also: this node is cut off, or not
 *   +odown, -odown   the primary fails without a successor, or returns
 *   +switch-master   the primary has another address
 *   +slave           a node becomes a replica; after +switch-master, every replica
 *   +sentinel        another node gets a Sentinel port
 *
 * +switch-master comes first, and at least one +slave follows it. node-redis never sees
 * +switch-master, and asks again on +slave. So the former primary is announced as a replica even
 * where SENTINEL REPLICAS does not list it.
 */
#ifndef TARN_MAP_SENTINEL_EVENTS_H
#define TARN_MAP_SENTINEL_EVENTS_H

#include "core/cluster/map/sentinel_view.h"

struct sentinel_change {
    const struct sentinel_view *before;
    const struct sentinel_view *after;
    void (*publish)(void *context, const char *channel, struct span text);
    void *context;
};

/* Calls `publish` for each event, in order. There is none if `after` names no primary. */
void sentinel_events_publish(const struct sentinel_change *change);

#endif
