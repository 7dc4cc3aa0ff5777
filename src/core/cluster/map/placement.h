/* Placement: which nodes of a cluster may fail together, and where the cluster puts a copy that it
 * moves by itself. The loss of a zone (availability-zone) is larger than that of a host.
 *
 * Pure functions of the map: all nodes come to the same answer, so one of them acts. Only
 * placement_least() needs what a primary alone knows.
 */
#ifndef TARN_MAP_PLACEMENT_H
#define TARN_MAP_PLACEMENT_H

#include "core/cluster/map/map.h"

/* They have the same address. A node that does not know its own stands alone. */
bool placement_is_one_host(const struct map_facts *a, const struct map_facts *b);
/* They name the same zone. Nodes that name none have their host as one. */
bool placement_is_one_zone(const struct map_facts *a, const struct map_facts *b);

/* 0: nothing takes both but a loss of everything. The sum over any nodes of a map compares zones
 * first, then hosts. */
uint32_t placement_nearness(const struct map_facts *a, const struct map_facts *b);

/* How many replicas of the shard are in the site and have not failed. */
uint32_t placement_replicas(const struct map *map, uint16_t shard, unsigned site);

/* Whether the shard has enough reachable in-sync copies for its write quorum without the replica.
 * With cluster-peers, it needs at least two. No automatic placement may violate this. */
bool placement_keeps_quorum(const struct map *map, uint16_t replica);

/* The replica that is to move to the shard `to`, which has lost its own. It is of a shard with more
 * than `barrier` replicas, and with two at least. Rather than in one zone, or else on one host, it
 * leaves the copies of both shards apart. MAP_NOBODY: there is none to spare. Only nodes of
 * the site count. A head never moves, and a complete node only if its head is complete, too. */
uint16_t placement_spare(const struct map *map, uint16_t to, unsigned site, uint32_t barrier);

/* The replica that the spare's primary gives away in its place: of those that leave the copies as
 * far apart, the one that holds least. positions[node]: up to where each replica of this shard has
 * the log. MAP_NOBODY: not now, since no other replica holds as much. */
uint16_t placement_least(const struct map *map, uint16_t spare, uint16_t to,
                         const uint64_t *positions);

/* The primary that a node without slots follows from now on, with its replicas: one that has got
 * some of `given`, which were its own, unless their copies would all be in one zone or on one host
 * there, and elsewhere not. MAP_NOBODY: nobody has got any. */
uint16_t placement_new_primary(const struct map *map, uint16_t node, const struct slot_set *given);

#endif
