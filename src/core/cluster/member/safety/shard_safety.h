/* The one definition of what a shard can survive. Health warnings, /health/stoppable, the placement
 * planner, CLUSTER PLACEMENT and changes of cluster-site all use it.
 *
 * The caller lists the copies that count, so it can also ask about a shard without one of its
 * nodes, or with another one.
 *
 * Pure functions.
 */
#ifndef TARN_MEMBER_SHARD_SAFETY_H
#define TARN_MEMBER_SHARD_SAFETY_H

#include "core/cluster/map/map.h"

/* The fewest voters that survive the loss of one. A site with fewer nodes has a single voter. */
#define SAFE_VOTERS_MIN 3U
/* Per shard. A single standby node cannot be promoted during a full sync. */
#define STANDBY_NODES_MIN 2U

/* Nodes that have the data of a shard, or that would have it. */
struct copies {
    const struct map *map;
    uint16_t shard;
    uint16_t min_replicas;
    uint16_t count;
    uint16_t nodes[MAP_NODES_MAX];
};

/* Starts an empty list. `min_replicas` is this node's min-replicas-to-write, which the topology
 * lacks. */
void copies_begin(struct copies *copies, const struct map *map, uint16_t shard,
                  uint16_t min_replicas);
void copies_add(struct copies *copies, uint16_t node);

struct shard_safety {
    bool has_quorum;     /* writes can be acknowledged */
    bool is_redundant;   /* the loss of one node loses no data */
    bool has_spare_copy; /* it also leaves the write quorum */
    bool has_successor;  /* a replica may be promoted automatically */
    uint16_t weak_zone;  /* a copy in a zone whose loss would stop the shard, or MAP_NOBODY */
    uint16_t weak_host;  /* likewise for a host */
    uint16_t zones; /* the number of different ones; a node without a zone has its host as one */
    uint16_t hosts;
};

struct shard_safety shard_safety_of(const struct copies *copies);

/* Returns why a member must not take this cluster-site, or NULL. A new name moves only that member,
 * to the standby site. The proposer checks this, because all versions must apply a change alike. */
const char *shard_safety_site_objection(const struct map *map, uint16_t node, const char *name,
                                        uint16_t min_replicas);

#endif
