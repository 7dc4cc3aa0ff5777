#include "core/cluster/map/map_databases.h"

#include "core/cluster/map/map_moves.h"

/* Whether a move is running, or CLUSTER SETSLOT has marked a slot. */
static bool has_slots_on_their_way(const struct map *map) {
    for (uint32_t slot = 0; slot < SLOTS; slot++) {
        if (map->slots[slot].migrating_to != MAP_NOBODY ||
            map->slots[slot].importer != MAP_NOBODY) {
            return true;
        }
    }
    return map_moves_running(map) > 0;
}

bool map_rests_on_one_shard(const struct map *map) {
    const uint16_t owner = map->slots[SLOT_ANCHOR].owner;
    return owner != MAP_NOBODY && map->shards[owner].slots == SLOTS && !has_slots_on_their_way(map);
}
