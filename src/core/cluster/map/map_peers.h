/* Admits the nodes of cluster-peers. Each plan is a list of ordinary topology changes. It begins
 * with MAP_EXPECT, so it is void if the topology has changed in the meantime.
 *
 *   empty node -- has the name of a failed member --> replica in that member's shard
 *              -- otherwise --> spare, which the placement planner puts into a shard
 *
 *   spare -- joins a shard for a member that is down --> stand-in
 *   stand-in -- that member is removed --> ordinary member
 *            -- that member returns [map_peers_release()] --> spare
 *
 * Pure functions. Thread: any.
 */
#ifndef TARN_MAP_MAP_PEERS_H
#define TARN_MAP_MAP_PEERS_H

#include "core/cluster/map/map_change.h"

/* Whether the topology is that of a single node without slots, which counts as no membership. */
static inline bool map_is_vacant(const struct map *map) {
    return map->nodes_count == 1 && map->slots_owned == 0 && !map->nodes[0].listing.is_initial;
}

/* Whether the topology is that of a node that has left a cluster. Such a node records the
 * cluster's ID in the list of removed nodes, which earlier versions can read. */
static inline bool map_marks_removal(const struct map *map) {
    return map_is_vacant(map) && map->removed_count > 0;
}

/* Whether cluster-peers has created the cluster, and its slots are not assigned yet. */
bool map_is_forming(const struct map *map);

/* Whether a node with cluster-peers and this topology still waits for its cluster. */
static inline bool map_awaits_peers(const struct map *map) {
    return (map_is_vacant(map) && !map_marks_removal(map)) || map_is_forming(map);
}

/* Returns the member that the newcomer would replace, preferably a failed one, or MAP_NOBODY. */
uint16_t map_peers_predecessor(const struct map *map, const struct map_node *newcomer);

/* Whether a node with this cluster-site may enter the newcomer's site. The names must match, except
 * that one may be unset if the node replaces a member: a site gets its name node by node. */
bool map_peers_site_fits(const struct map *map, const struct map_node *newcomer,
                         const char *site_name);
/* Appends the changes that add a node with the newcomer's id, facts, listing and site. The first
 * node of the standby site gives it the name. */
void map_peers_admit(const struct map *map, const struct map_node *newcomer, const char *site_name,
                     struct buffer *changes);
/* Appends the changes that set a member's listing. */
void map_peers_relist(const struct map *map, uint16_t node, struct map_listing listing,
                      struct buffer *changes);
/* Appends the change that makes a stand-in a spare again. */
void map_peers_release(const struct map *map, uint16_t node, struct buffer *changes);
/* Appends a change that concerns the node. The first change of a plan gets its precondition. */
void map_peers_put(const struct map *map, const struct map_node *node, struct map_change *change,
                   struct buffer *changes);
/* Appends the change that makes the node a replica of the primary. */
void map_peers_put_replica(const struct map *map, const struct map_node *node, uint16_t primary,
                           struct buffer *changes);

#endif
