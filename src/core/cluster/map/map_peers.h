/* Decides where the nodes of cluster-peers belong. Each plan is a list of ordinary topology
 * changes. It begins with MAP_EXPECT, so it is void if the topology has changed in the meantime.
 *
 *   empty node -- has the name of a failed member --> replica in that member's shard
 *              -- otherwise --> spare --> replica in a shard that lacks copies
 *                                     --> member of a new shard without slots
 *
 * Invariants
 *  1. A node enters a shard outside the in-sync set, so it is not electable before it has the data.
 *  2. A replaced member leaves a shard with data only after the serving primary has taken it out of
 *     the in-sync set and the reserves. Until then, elections count it as a missing report.
 *  3. Slots are assigned only in a new cluster, and only when all of its nodes are in sync.
 *  4. Copies are counted per site. Only the home site forms shards.
 *  5. A complete standby node is not removed, because slot migrations would stop waiting for it.
 *
 * Pure functions. Thread: any.
 */
#ifndef TARN_MAP_MAP_PEERS_H
#define TARN_MAP_MAP_PEERS_H

#include "core/cluster/map/map.h"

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

/* A member's state, as the leader sees it. */
enum map_presence {
    MAP_LOST,    /* down for so long that a spare may stand in for it */
    MAP_ABSENT,  /* down, loading, or waiting for an election */
    MAP_PRESENT, /* working in its role */
};

struct map_peers_view {
    const struct map *map;
    const enum map_presence *presence; /* of each node */
    bool expects_more;                 /* further peers are about to join */
    bool has_voters;                   /* enough nodes vote to survive the loss of one */
};

/* Appends the changes of the next step, if there is one, and a sentence for the server log. */
void map_peers_plan(const struct map_peers_view *view, struct buffer *changes, struct buffer *note);

#endif
