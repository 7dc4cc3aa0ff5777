/* Databases in the map: which are sharded over the slots, and whether the others have keys.
 *
 * Each database that is not in map.sharded lies whole on the owner of SLOT_ANCHOR. The map is
 * anchored while such a database has keys. The anchor's primary proposes both this and its end
 * (core/cluster/member/group/member_databases.c).
 *
 * Invariants
 *  1. map.sharded changes only while no key of another shard can be affected.
 *  2. In an anchored map the anchor gets another owner only by a move, or if its owner has failed.
 *  3. used_databases is at least 1 and above every sharded database. No database from there on has
 *     keys for long.
 *
 * map_databases_level() gives the feature level that these fields need. They are stored after the
 * map's bytes, in the group's state (core/cluster/member/formats/member_state.h).
 */
#ifndef TARN_MAP_MAP_DATABASES_H
#define TARN_MAP_MAP_DATABASES_H

#include "core/cluster/map/map.h"

/* Why the anchor is not given away: a sentence without a full stop. */
#define MAP_ANCHOR_STAYS                                                                           \
    "Slot 16383 can only be migrated atomically (CLUSTER MIGRATION) while unsharded databases "    \
    "contain keys"

/* Whether only a move may take the slot from its shard. */
static inline bool map_keeps_slot(const struct map *map, uint16_t slot) {
    return map->is_anchored && slot == SLOT_ANCHOR;
}

/* Returns the feature level that is needed to store the map's databases. */
uint16_t map_databases_level(const struct map *map);

/* Whether an unsharded database is among those that the cluster may have used. */
static inline bool map_uses_unsharded(const struct map *map) {
    return map->used_databases > map->sharded.prefix;
}

/* Whether changing to this set would unshard a database of which a drained shard may still have
 * hidden copies. */
bool map_unshards_copies(const struct map *map, const struct database_set *sharded);

/* Returns how many databases each node of the cluster must have. Without slots it has no keys. */
static inline uint32_t map_needed_databases(const struct map *map) {
    return map->slots_owned > 0 ? map->used_databases : 1;
}

/* Whether one shard owns all slots, and none of them is on its way to another shard. */
bool map_rests_on_one_shard(const struct map *map);

/* Counts the shards that own slots. */
uint16_t map_owner_count(const struct map *map);

/* Whether only the operator may give slots to a second shard. That is so while at most one shard
 * has slots, clients may see one server, and database 0 is sharded only by default. `chosen` is the
 * configured set, or nullptr. `own` has this node's ports, which the topology may still lack. */
bool map_awaits_sharding_choice(const struct map *map, const struct database_set *chosen,
                                const struct map_ports *own);

/* Bytes: the threshold of map.sharded 4, used_databases 4, is_anchored 1. If the threshold is 0,
 * the set follows (core/store/database_set.h). */
void map_databases_write(const struct map *map, struct buffer *out);
/* Takes them from the front. False: the bytes are too few, or do not fit the map. */
bool map_databases_read(struct map *map, struct span *bytes);

/* ---- changing a map that is not published yet ----
 *
 * False: the change is refused, and the report has the error. */

/* Replaces the set of sharded databases. */
bool map_databases_shard(struct map *map, const struct database_set *sharded,
                         struct buffer *report);
/* Shards the databases below `count`. Earlier versions apply this change too, so it follows their
 * rule and is also refused if map_unshards_copies(). */
bool map_databases_spread(struct map *map, uint64_t count, struct buffer *report);
/* Notes that whole databases below `count` have keys. */
bool map_databases_anchor(struct map *map, uint64_t count, struct buffer *report);
/* Sets the databases of `merged`, which has the shards of two maps. A cluster without slots takes
 * the other one's set. Two clusters with slots must agree. */
bool map_databases_merge(struct map *merged, const struct map *one, const struct map *other,
                         struct buffer *report);

#endif
