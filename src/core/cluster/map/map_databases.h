/* Databases in the map: how many are spread over the slots, and whether the others have keys.
 *
 * Each database from map.spread_databases on lies whole on the owner of SLOT_ANCHOR. The map is
 * anchored while such a database has keys. The anchor's primary proposes both this and its end
 * (core/cluster/member/member_databases.c).
 *
 * Invariants
 *  1. spread_databases changes only while no key of another shard can be affected.
 *  2. In an anchored map the anchor gets another owner only by a move, or if its owner has failed.
 *  3. used_databases is at least spread_databases, and no database from there on has keys for long.
 *
 * All this needs the level FEATURES_ONE_SERVER. It is not in the map's bytes; the group's state has
 * it behind those (core/cluster/member/member_state.h).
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

/* Whether the map has nothing that needs FEATURES_ONE_SERVER. */
static inline bool map_has_one_database(const struct map *map) {
    return map->used_databases == 1;
}

/* Returns how many databases each node of the cluster must have. Without slots it has no keys. */
static inline uint32_t map_needed_databases(const struct map *map) {
    return map->slots_owned > 0 ? map->used_databases : 1;
}

/* Whether one shard owns all slots, and none of them is on its way to another shard. */
bool map_rests_on_one_shard(const struct map *map);

/* Bytes: spread_databases 4, used_databases 4, is_anchored 1. */
void map_databases_write(const struct map *map, struct buffer *out);
/* Takes them from the front. False: the bytes are too few, or do not fit the map. */
bool map_databases_read(struct map *map, struct span *bytes);

/* ---- changing a map that is not published yet ----
 *
 * False: the change is refused, and the report has the error. */

/* Sets the number of spread databases. */
bool map_databases_spread(struct map *map, uint64_t count, struct buffer *report);
/* Notes that whole databases below `count` have keys. */
bool map_databases_anchor(struct map *map, uint64_t count, struct buffer *report);
/* Sets the databases of `merged`, which has the shards of two maps. A cluster without slots takes
 * the other one's number. Two clusters with slots must agree. */
bool map_databases_merge(struct map *merged, const struct map *one, const struct map *other,
                         struct buffer *report);

#endif
