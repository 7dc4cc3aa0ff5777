/* The origin of forwarded requests: an entry node, and the topology with which it has connected.
 *
 * An owner trusts the entry node to authenticate clients. A removed node still knows
 * cluster-secret, but its users are outdated, so the owner also checks its membership. This guards
 * against a node that was restarted by mistake, not against one that lies.
 *
 * Pure functions. Thread: any.
 */
#ifndef TARN_MAP_MAP_ORIGIN_H
#define TARN_MAP_MAP_ORIGIN_H

#include "core/cluster/map/map.h"

struct map_origin {
    unsigned char node[MAP_ID_BYTES];
    unsigned char group[MAP_ID_BYTES];
    uint64_t index;
};

/* Whether an owner with this topology serves the origin. In the same Raft group, an unknown node
 * with a newer topology has just joined. A member in another group is following an override or a
 * site promotion, unless it counts as failed: then it has stayed in the old cluster. */
static inline bool map_serves_origin(const struct map *map, const struct map_origin *origin) {
    const uint16_t node = map_find(map, origin->node);
    if (memcmp(map->group, origin->group, MAP_ID_BYTES) == 0) {
        return node != MAP_NOBODY || origin->index > map->index;
    }
    return node != MAP_NOBODY && !map->nodes[node].has_failed;
}

#endif
