#include "core/cluster/map/map_databases.h"

#include "base/bytes.h"
#include "core/cluster/map/map_moves.h"
#include "core/store/store.h"

#define DATABASES_BYTES 9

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

/* ---- bytes ---- */

void map_databases_write(const struct map *map, struct buffer *out) {
    char *bytes = buffer_reserve(out, DATABASES_BYTES);
    bytes_store_u32(bytes, map->spread_databases);
    bytes_store_u32(bytes + 4, map->used_databases);
    bytes[8] = map->is_anchored ? 1 : 0;
    buffer_commit(out, DATABASES_BYTES);
}

bool map_databases_read(struct map *map, struct span *bytes) {
    if (bytes->length < DATABASES_BYTES) {
        return false;
    }
    const unsigned char flag = (unsigned char)bytes->bytes[8];
    map->spread_databases = bytes_load_u32(bytes->bytes);
    map->used_databases = bytes_load_u32(bytes->bytes + 4);
    map->is_anchored = flag == 1;
    *bytes = span_of(bytes->bytes + DATABASES_BYTES, bytes->length - DATABASES_BYTES);
    return map->spread_databases >= 1 && map->spread_databases <= map->used_databases &&
           map->used_databases <= STORE_DATABASES_MAX &&
           (flag == 0 || (flag == 1 && map->slots[SLOT_ANCHOR].owner != MAP_NOBODY));
}

/* ---- changes ---- */

/* Appends the error, and returns false. */
static bool refuse(struct buffer *report, const char *error) {
    buffer_append_string(report, error);
    return false;
}

/* Returns the larger number. */
static uint32_t higher(uint32_t one, uint32_t other) {
    return one > other ? one : other;
}

/* Whether a shard other than the anchor's owns slots. */
static bool has_slots_elsewhere(const struct map *map) {
    const uint16_t owner = map->slots[SLOT_ANCHOR].owner;
    return map->slots_owned != (owner == MAP_NOBODY ? 0 : map->shards[owner].slots);
}

/* A lower number makes databases whole. A shard that has just been drained may still have hidden
 * copies of their keys, which would show again. So only a single shard may lower the number. */
bool map_databases_spread(struct map *map, uint64_t count, struct buffer *report) {
    if (count < 1 || count > STORE_DATABASES_MAX) {
        return refuse(report, "ERR The number of databases is out of range");
    }
    if (count == map->spread_databases) {
        return true;
    }
    if (map->shards_count > 1 && (has_slots_elsewhere(map) || has_slots_on_their_way(map))) {
        return refuse(report, "ERR cluster-databases can change only while one shard owns all "
                              "slots and no slot migration is running");
    }
    if (map->shards_count > 1 && count < map->spread_databases && !slot_set_is_empty(&map->moved)) {
        return refuse(report, "ERR cluster-databases can be lowered only after the shards without "
                              "slots have been removed");
    }
    /* Other shards may have hidden copies of whole databases, which must stay hidden when these
     * become spread. */
    if (map->shards_count > 1 && slot_set_has(&map->moved, SLOT_ANCHOR)) {
        map_add_slots(map, map->slots[SLOT_ANCHOR].owner, &map->moved);
    }
    /* Until the anchor's primary has looked, the databases that become whole may have keys. */
    map->is_anchored |=
        count < map->spread_databases && map->slots[SLOT_ANCHOR].owner != MAP_NOBODY;
    map->spread_databases = (uint32_t)count;
    map->used_databases = higher(map->used_databases, map->spread_databases);
    return true;
}

bool map_databases_anchor(struct map *map, uint64_t count, struct buffer *report) {
    if (count <= map->spread_databases || count > STORE_DATABASES_MAX) {
        return refuse(report, "ERR The database does not exist or is not an unsharded database");
    }
    map->is_anchored = true;
    map->used_databases = higher(map->used_databases, (uint32_t)count);
    return true;
}

bool map_databases_merge(struct map *merged, const struct map *one, const struct map *other,
                         struct buffer *report) {
    const bool both_own = one->slots_owned > 0 && other->slots_owned > 0;
    if (both_own && one->spread_databases != other->spread_databases) {
        buffer_format(report, "ERR cluster-databases is %u in one cluster and %u in the other",
                      one->spread_databases, other->spread_databases);
        return false;
    }
    if (one->slots_owned > 0 || other->slots_owned > 0) {
        merged->spread_databases = (one->slots_owned > 0 ? one : other)->spread_databases;
    } else {
        merged->spread_databases = higher(one->spread_databases, other->spread_databases);
    }
    merged->used_databases = higher(map_needed_databases(one), map_needed_databases(other));
    merged->used_databases = higher(merged->used_databases, merged->spread_databases);
    merged->is_anchored =
        (one->is_anchored || other->is_anchored) && merged->slots[SLOT_ANCHOR].owner != MAP_NOBODY;
    return true;
}
