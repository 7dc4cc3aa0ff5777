/* Sites: the one or two data centers of a cluster (cluster-site).
 *
 *   home site      has the voters and the primaries
 *   standby site   the other one
 *   remote node    a node that is not in the site of its shard's primary. Outside a switchover,
 *                  these are the standby replicas
 *   head           the remote node that receives the shard's WAL and passes it on within its site
 *   complete       describes a remote node that has a prefix of the WAL, including every slot that
 *                  was migrated to the shard. Slot migrations wait for complete nodes
 *
 * A switchover renames the home site first. Primaries and voters then move there one by one, so
 * reversing a switchover is just another switchover.
 *
 * Invariants
 *  1. Only remote nodes are heads or complete. A shard has at most one head.
 *  2. A remote node in the in-sync set is complete. A remote standby node is not a reserve.
 *  3. With two sites, no slot is marked as migrating or importing.
 *
 * Encoding, at the end of the group's state:
 *   SIZE  MEANING
 *   64    two names, padded with zeros
 *   1     flags (1: the second site is home, 2: a switchover is in progress)
 *   24    generation: cluster, number, nonce
 *   1     for each node, flags (1: in the second site, 2: head, 4: complete)
 */
#ifndef TARN_MAP_MAP_SITES_H
#define TARN_MAP_MAP_SITES_H

#include "core/cluster/map/map.h"

/* The displayed name of the site of nodes without cluster-site. It is stored as "". */
#define MAP_SITE_DEFAULT "default"
#define MAP_GENERATION_BYTES 24

static inline bool map_has_standby(const struct map *map) {
    return map->sites.has_standby;
}
static inline bool map_is_standby(const struct map *map, uint16_t node) {
    return map->nodes[node].site != map->sites.home;
}
static inline bool map_same_site(const struct map *map, uint16_t node, uint16_t other) {
    return map->nodes[node].site == map->nodes[other].site;
}
static inline bool map_is_remote(const struct map *map, uint16_t node) {
    return !map_same_site(map, node, map_primary_of(map, node));
}
/* Whether the node is remote and outside the in-sync set, so that no write may wait for it. */
static inline bool map_is_remote_copy(const struct map *map, uint16_t node) {
    return map_is_remote(map, node) && !map->nodes[node].is_in_sync;
}

/* Whether the text is empty or can name a site: letters, digits, '-', '_' and '.'. */
bool map_site_name_is_valid(struct span name);
/* Copies a valid name in its stored form. */
void map_site_name_set(char stored[MAP_SITE_BYTES], struct span name);
/* Returns the displayed name of site 0 or 1. */
const char *map_site_name(const struct map *map, unsigned site);
/* Whether a member would stay in its site with this cluster-site. */
bool map_site_is_kept(const struct map *map, uint16_t node, const char *name);
/* Returns the number of nodes in the site. */
uint32_t map_site_nodes(const struct map *map, unsigned site);

/* Returns the shard's head, or MAP_NOBODY. */
uint16_t map_shard_head(const struct map *map, uint16_t shard);
/* Returns the node from which a replica receives the WAL: its head or its primary. */
uint16_t map_source_of(const struct map *map, uint16_t node);
/* Whether some shard with slots has a complete node, so that a promotion must be reckoned with. */
bool map_has_complete_node(const struct map *map);
/* Whether each shard with slots has a complete node that has not failed. */
bool map_is_promotable(const struct map *map);
/* Whether the in-sync sets of all shards with slots are in the home site. */
bool map_shards_are_home(const struct map *map);

/* Whether both generations are of one cluster, and the first has replaced the second. */
bool map_generation_supersedes(const struct map_generation *one,
                               const struct map_generation *other);

/* ---- changing a topology that is not published yet ---- */

struct map_change;

/* Applies a change of one of the site kinds. On false, the report has the error. */
bool map_sites_apply(struct map *map, const struct map_change *change, struct buffer *report);
/* Checks a change of any kind against the sites, before it is applied. The first slots of a cluster
 * determine its home site. On false, the report has the error. */
bool map_sites_admit(struct map *map, const struct map_change *change, struct buffer *report);
/* Restores the invariants after an entry. The lookup must be current. */
void map_sites_settle(struct map *map);

struct map_promotion {
    unsigned char group[MAP_ID_BYTES]; /* random */
    uint8_t site;
    struct {
        uint16_t node;                     /* MAP_NOBODY: the shard waits for the lost site */
        unsigned char start[MAP_ID_BYTES]; /* of that node's process */
    } primaries[MAP_NODES_MAX];
};
/* Turns the topology into the first one of the next generation, whose home is the given site. */
void map_sites_promote(struct map *map, const struct map_promotion *promotion);

/* ---- encoding: each reader consumes its bytes, and returns false if they are invalid ---- */

/* Whether the topology uses sites. */
bool map_sites_are_used(const struct map *map);
void map_sites_write(const struct map *map, struct buffer *out);
bool map_sites_read(struct map *map, struct span *bytes);
bool map_site_name_read(struct span *bytes, char name[MAP_SITE_BYTES]);
void map_generation_write(const struct map_generation *generation, struct buffer *out);
bool map_generation_read(struct span *bytes, struct map_generation *generation);

#endif
