/* Site scope: which nodes the clients of a node may use or wait for, in a cluster with two sites
 * (map_sites.h). With one site, nothing is out of scope. Pure. */
#ifndef TARN_MAP_SITE_SCOPE_H
#define TARN_MAP_SITE_SCOPE_H

#include "core/cluster/map/map_sites.h"

/* Whether the node's READONLY clients get asynchronous reads from its own site: it is a remote
 * replica, or a standby node without data. */
static inline bool site_scope_reads_locally(const struct map *map, uint16_t node) {
    return map_has_standby(map) &&
           (map->shards[map->nodes[node].shard].slots > 0 ? map_is_remote(map, node)
                                                          : map_is_standby(map, node));
}

/* Whether the clients of `myself` are told about the node. */
static inline bool site_scope_shows(const struct map *map, uint16_t myself, uint16_t node) {
    return map_same_site(map, myself, node) || map_is_slot_owner(map, node);
}

/* Whether the clients of `myself` may wait for the node. Only standby clients wait for all. */
static inline bool site_scope_awaits(const struct map *map, uint16_t myself, uint16_t node) {
    return site_scope_shows(map, myself, node) || !map_is_standby(map, node);
}

/* Whether the clients of `myself` may read from the replica, as far as the topology shows. */
static inline bool site_scope_offers(const struct map *map, uint16_t myself, uint16_t replica) {
    const struct map_node *node = &map->nodes[replica];
    return map_same_site(map, myself, replica) && (node->is_in_sync || node->is_complete) &&
           !node->has_failed;
}

#endif
