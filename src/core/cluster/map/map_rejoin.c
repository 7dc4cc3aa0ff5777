#include "core/cluster/map/map_rejoin.h"

#include "base/memory.h"
#include "core/cluster/map/map_change.h"

struct rejoin {
    const struct map *map; /* the new cluster's */
    const struct map *old;
    struct slot_set served; /* by the new one */
    struct map_change *change;
    struct buffer entry; /* changes of the old map */
};

void map_override(struct map *map, const unsigned char group[MAP_ID_BYTES]) {
    memcpy(map->group, group, MAP_ID_BYTES);
    map->index = 1;
    map_moves_abandon(map, "The cluster was re-created by CLUSTER OVERRIDE");
    for (uint16_t i = 0; i < map->shards_count; i++) {
        map->shards[i].epoch = 1;
    }
}

static bool is_served(const struct map *map, uint16_t shard) {
    return !map->nodes[map->shards[shard].primary].has_failed;
}

static bool has_unserved_slots(const struct rejoin *rejoin, uint16_t shard) {
    for (uint32_t slot = 0; slot < SLOTS; slot++) {
        if (rejoin->old->slots[slot].owner == shard &&
            !slot_set_has(&rejoin->served, (uint16_t)slot)) {
            return true;
        }
    }
    return false;
}

/* The node of the old map is, or becomes, what the new one says. A primary that alone has other
 * slots brings these. */
static bool stays(const struct rejoin *rejoin, uint16_t node) {
    const struct map *map = rejoin->map;
    uint16_t known = map_find(map, rejoin->old->nodes[node].id);
    if (known == MAP_NOBODY || !is_served(map, map->nodes[known].shard)) {
        return false;
    }
    return !map->nodes[known].has_failed || !map_is_primary(rejoin->old, node) ||
           !has_unserved_slots(rejoin, rejoin->old->nodes[node].shard);
}

static void put_slots(struct rejoin *rejoin, uint16_t shard) {
    struct map_change *change = rejoin->change;
    uint16_t primary = rejoin->old->shards[shard].primary;
    bool is_all = stays(rejoin, primary);
    memset(change, 0, sizeof(*change));
    change->kind = MAP_SLOTS_DELETE;
    memcpy(change->node, rejoin->old->nodes[primary].id, MAP_ID_BYTES);
    map_add_slots(rejoin->old, shard, &change->slots);
    for (uint32_t slot = 0; slot < SLOTS && !is_all; slot++) {
        if (!slot_set_has(&rejoin->served, (uint16_t)slot)) {
            slot_set_remove(&change->slots, (uint16_t)slot);
        }
    }
    if (!slot_set_is_empty(&change->slots)) {
        map_change_write(change, &rejoin->entry);
    }
}

static void put_removals(struct rejoin *rejoin, bool primaries) {
    for (uint16_t node = 0; node < rejoin->old->nodes_count; node++) {
        if (map_is_primary(rejoin->old, node) == primaries && stays(rejoin, node)) {
            memset(rejoin->change, 0, sizeof(*rejoin->change));
            rejoin->change->kind = MAP_NODE_REMOVE;
            memcpy(rejoin->change->node, rejoin->old->nodes[node].id, MAP_ID_BYTES);
            map_change_write(rejoin->change, &rejoin->entry);
        }
    }
}

/* The old cluster's primary of the shard that the node has in the new one. MAP_NOBODY: there is
 * none, or it stays. */
static uint16_t primary_that_comes(const struct rejoin *rejoin, uint16_t node) {
    const struct map *map = rejoin->map;
    const struct map *old = rejoin->old;
    uint16_t known = map_find(map, old->nodes[node].id);
    if (known == MAP_NOBODY) {
        return MAP_NOBODY;
    }
    const unsigned char *id = map->shards[map->nodes[known].shard].id;
    for (uint16_t shard = 0; shard < old->shards_count; shard++) {
        if (memcmp(old->shards[shard].id, id, MAP_ID_BYTES) == 0) {
            uint16_t primary = old->shards[shard].primary;
            return stays(rejoin, primary) ? (uint16_t)MAP_NOBODY : primary;
        }
    }
    return MAP_NOBODY;
}

/* A replica may have moved to a shard that the new cluster serves. Its primary there stays, so the
 * replica returns to its former shard. */
static void put_returns(struct rejoin *rejoin) {
    const struct map *old = rejoin->old;
    for (uint16_t node = 0; node < old->nodes_count; node++) {
        if (stays(rejoin, node) || !stays(rejoin, map_primary_of(old, node))) {
            continue;
        }
        uint16_t primary = primary_that_comes(rejoin, node);
        if (primary != MAP_NOBODY) {
            memset(rejoin->change, 0, sizeof(*rejoin->change));
            rejoin->change->kind = MAP_REPLICATE;
            memcpy(rejoin->change->node, old->nodes[node].id, MAP_ID_BYTES);
            memcpy(rejoin->change->peer, old->nodes[primary].id, MAP_ID_BYTES);
            map_change_write(rejoin->change, &rejoin->entry);
        }
    }
}

/* Some nodes of the shard stay in the new cluster, others come. */
static bool is_divided(const struct map *map, const struct map *rest, uint16_t shard) {
    for (uint16_t node = 0; node < map->nodes_count; node++) {
        const unsigned char *id = map->shards[map->nodes[node].shard].id;
        if (memcmp(id, rest->shards[shard].id, MAP_ID_BYTES) == 0 &&
            map_find(rest, map->nodes[node].id) == MAP_NOBODY) {
            return true;
        }
    }
    return false;
}

/* Both parts of a divided shard would have one ID. Each override draws a new group ID, so the ID
 * made from both is unique. */
static void name_parts(const struct map *map, struct map *rest) {
    for (uint16_t shard = 0; shard < rest->shards_count; shard++) {
        if (is_divided(map, rest, shard)) {
            for (size_t i = 0; i < MAP_ID_BYTES; i++) {
                rest->shards[shard].id[i] ^= map->group[i];
            }
        }
    }
}

struct map *map_rejoin(const struct map *map, const struct map *old, struct buffer *report) {
    struct rejoin rejoin = {.map = map,
                            .old = old,
                            .change = memory_alloc(sizeof(*rejoin.change)),
                            .entry = BUFFER_EMPTY};
    for (uint16_t shard = 0; shard < map->shards_count; shard++) {
        if (is_served(map, shard)) {
            map_add_slots(map, shard, &rejoin.served);
        }
    }
    for (uint16_t shard = 0; shard < old->shards_count; shard++) {
        put_slots(&rejoin, shard);
    }
    put_returns(&rejoin);
    put_removals(&rejoin, false);
    put_removals(&rejoin, true);
    /* Keys in unsharded databases must not keep their slot from the new cluster. */
    struct map *loose = map_copy(old);
    loose->is_anchored = false;
    struct map *rest = map_change_apply(loose, old->index, buffer_span(&rejoin.entry), report);
    map_return(loose);
    if (rest != NULL) {
        rest->is_anchored = old->is_anchored && rest->slots[SLOT_ANCHOR].owner != MAP_NOBODY;
        name_parts(map, rest);
    }
    memory_free(rejoin.change);
    buffer_free(&rejoin.entry);
    return rest;
}
