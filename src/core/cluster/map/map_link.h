/* Map link: the rules that the sites (map_sites.h) impose on the replication link between two
 * nodes. A source applies them with its own topology, because the replica's may be out of date.
 *
 * Invariants
 *  1. Only a primary sends its WAL to the other site, and only to its head and its in-sync set.
 *  2. The other remote nodes receive the WAL only from their head.
 */
#ifndef TARN_MAP_MAP_LINK_H
#define TARN_MAP_MAP_LINK_H

struct map;

/* All false: no rule concerns the link. */
struct map_link {
    bool is_unknown; /* the topology lacks the replica */
    bool crosses_sites;
    bool is_forbidden;   /* the source must send nothing */
    bool is_remote_copy; /* the replica counts for nothing, and nothing may wait for it */
    bool is_held_back;   /* the replica should not get ahead of the failover candidates */
};

/* Node IDs. */
struct map_link_ends {
    const unsigned char *source;
    const unsigned char *replica;
};

/* Classifies the link. The topology may be NULL, and need not have either node. */
struct map_link map_link_of(const struct map *map, struct map_link_ends ends);

#endif
