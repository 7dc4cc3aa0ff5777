/* Databases in the map: how many are spread over the slots, and whether the others have keys.
 *
 * Each database from map.spread_databases on lies whole on the owner of SLOT_ANCHOR. The map is
 * anchored while such a database has keys. The anchor's primary proposes both this and its end
 * (node/cluster/cluster_databases.h).
 *
 * Invariants
 *  1. spread_databases changes only while no key of another shard can be affected.
 *  2. In an anchored map no move carries the anchor, and its owner changes only if it has failed.
 *  3. used_databases is at least spread_databases, and never shrinks.
 *
 * All this needs the level FEATURES_ONE_SERVER. It is not in the map's bytes; the group's state has
 * it behind those (core/cluster/member/member_state.h).
 */
#ifndef TARN_MAP_MAP_DATABASES_H
#define TARN_MAP_MAP_DATABASES_H

#include "core/cluster/map/map.h"

/* Whether one shard owns all slots, and none of them is on its way to another shard. */
bool map_rests_on_one_shard(const struct map *map);

#endif
