#include "core/cluster/map/placement.h"

#include "core/cluster/map/map_sites.h"

bool placement_is_one_host(const struct map_facts *a, const struct map_facts *b) {
    return a->ip[0] != '\0' && strcmp(a->ip, b->ip) == 0;
}

bool placement_is_one_zone(const struct map_facts *a, const struct map_facts *b) {
    bool has_zone = a->zone[0] != '\0' || b->zone[0] != '\0';
    return has_zone ? strcmp(a->zone, b->zone) == 0 : placement_is_one_host(a, b);
}

uint32_t placement_nearness(const struct map_facts *a, const struct map_facts *b) {
    return (placement_is_one_zone(a, b) ? MAP_NODES_MAX + 1 : 0) +
           (uint32_t)placement_is_one_host(a, b);
}

/* ---- groups of nodes ---- */

/* The nodes of one or two shards that are up in a site, with and without one node. */
struct group {
    uint16_t shard;
    uint16_t other_shard;
    uint16_t with;
    uint16_t without;
    unsigned site;
};

/* The zones and hosts of the nodes that were examined so far. */
struct places {
    const struct map_facts *first;
    bool is_one_zone;
    bool is_one_host;
};

static void places_add(struct places *places, const struct map *map, const struct group *group,
                       uint16_t i) {
    if (map->nodes[i].has_failed || i == group->without || map->nodes[i].site != group->site) {
        return;
    }
    const struct map_facts *facts = &map->nodes[i].facts;
    places->first = places->first == NULL ? facts : places->first;
    places->is_one_zone &= places->first == facts || placement_is_one_zone(places->first, facts);
    places->is_one_host &= places->first == facts || placement_is_one_host(places->first, facts);
}

/* Copies in one zone are worse than copies on one host, even if two groups have these. */
#define ZONE_WEIGHT 4

/* The price of the group's places: 0 if no zone and no host has all of its nodes. */
static uint32_t together(const struct map *map, struct group group) {
    struct places places = {.is_one_zone = true, .is_one_host = true};
    MAP_FOR_SHARD(map, group.shard, i) {
        places_add(&places, map, &group, i);
    }
    if (group.other_shard != MAP_NOBODY) {
        MAP_FOR_SHARD(map, group.other_shard, i) {
            places_add(&places, map, &group, i);
        }
    }
    if (group.with != MAP_NOBODY) {
        places_add(&places, map, &group, group.with);
    }
    return (places.is_one_zone ? ZONE_WEIGHT : 0) + (uint32_t)places.is_one_host;
}

uint32_t placement_replicas(const struct map *map, uint16_t shard, unsigned site) {
    uint32_t count = 0;
    MAP_FOR_SHARD(map, shard, i) {
        count += !map->nodes[i].has_failed && map->shards[shard].primary != i &&
                 map->nodes[i].site == site;
    }
    return count;
}

/* ---- choices: the lowest price; of equal ones the first ---- */

/* Prices compare places first, then the count, then the flag. */
static uint32_t price_of(uint32_t place, uint32_t count, bool flag) {
    return (place * (MAP_NODES_MAX + 1) + count) * 2 + (uint32_t)flag;
}

/* The price of the places of both shards' nodes once this replica is in the shard `to`. */
static uint32_t place_after(const struct map *map, uint16_t replica, uint16_t to) {
    uint16_t from = map->nodes[replica].shard;
    const unsigned site = map->nodes[replica].site;
    return together(map, (struct group){to, MAP_NOBODY, replica, MAP_NOBODY, site}) +
           together(map, (struct group){from, MAP_NOBODY, MAP_NOBODY, replica, site});
}

bool placement_keeps_quorum(const struct map *map, uint16_t replica) {
    const uint16_t shard = map->nodes[replica].shard;
    const uint32_t quorum = map->shards[shard].quorum;
    if (map_is_remote(map, replica) || (quorum <= 1 && map->nodes[replica].listing.copies == 0)) {
        return true;
    }
    uint32_t copies = 0;
    MAP_FOR_SHARD(map, shard, i) {
        copies += i != replica && map->nodes[i].is_in_sync && !map->nodes[i].has_failed;
    }
    return copies >= quorum && copies >= 2;
}

/* Whether the replica is in the site, and neither its shard's quorum nor a promotion of that site
 * depends on it. */
static bool is_movable(const struct map *map, uint16_t replica, unsigned site) {
    const struct map_node *node = &map->nodes[replica];
    const uint16_t head = map_shard_head(map, node->shard);
    const bool has_complete_head =
        head != MAP_NOBODY && map->nodes[head].is_complete && !map->nodes[head].has_failed;
    return node->site == site && !node->is_head && (!node->is_complete || has_complete_head) &&
           placement_keeps_quorum(map, replica);
}

uint16_t placement_spare(const struct map *map, uint16_t to, unsigned site, uint32_t barrier) {
    uint16_t best = MAP_NOBODY;
    uint32_t lowest = UINT32_MAX;
    for (uint16_t i = 0; i < map->nodes_count; i++) {
        const struct map_node *node = &map->nodes[i];
        uint32_t replicas = placement_replicas(map, node->shard, site);
        if (node->shard == to || node->has_failed || map_is_primary(map, i) || replicas < 2 ||
            replicas <= barrier || !is_movable(map, i, site)) {
            continue;
        }
        uint32_t price =
            price_of(place_after(map, i, to), MAP_NODES_MAX - replicas, node->is_in_sync);
        if (price < lowest) {
            lowest = price;
            best = i;
        }
    }
    return best;
}

static bool is_replica_of(const struct map *map, uint16_t node, uint16_t shard) {
    return map->nodes[node].shard == shard && !map->nodes[node].has_failed &&
           !map_is_primary(map, node);
}

/* Another replica that can become primary holds as much. */
static bool is_dispensable(const struct map *map, uint16_t replica, const uint64_t *positions) {
    bool is_held = !map->nodes[replica].is_in_sync;
    for (uint16_t i = 0; !is_held && i < map->nodes_count; i++) {
        is_held = i != replica && is_replica_of(map, i, map->nodes[replica].shard) &&
                  map->nodes[i].is_in_sync && positions[i] >= positions[replica];
    }
    return is_held;
}

uint16_t placement_least(const struct map *map, uint16_t spare, uint16_t to,
                         const uint64_t *positions) {
    uint32_t place = place_after(map, spare, to);
    uint16_t best = MAP_NOBODY;
    uint64_t lowest = UINT64_MAX;
    for (uint16_t i = 0; i < map->nodes_count; i++) {
        if (!is_replica_of(map, i, map->nodes[spare].shard) || place_after(map, i, to) != place ||
            !is_movable(map, i, map->nodes[spare].site) || !is_dispensable(map, i, positions)) {
            continue;
        }
        uint64_t held = map->nodes[i].is_in_sync ? positions[i] + 1 : 0;
        if (held < lowest) {
            lowest = held;
            best = i;
        }
    }
    return best;
}

static bool has_got_any(const struct map *map, uint16_t shard, const struct slot_set *given) {
    for (uint16_t slot = 0; slot < SLOTS; slot++) {
        if (map->slots[slot].owner == shard && slot_set_has(given, slot)) {
            return true;
        }
    }
    return false;
}

uint16_t placement_new_primary(const struct map *map, uint16_t node, const struct slot_set *given) {
    uint16_t mine = map->nodes[node].shard;
    const unsigned site = map->nodes[node].site;
    uint16_t best = MAP_NOBODY;
    uint32_t lowest = UINT32_MAX;
    bool has_receiver = false;
    for (uint16_t shard = 0; shard < map->nodes_count; shard++) {
        const struct map_shard *place = &map->shards[shard];
        if (place->epoch == 0 || place->slots == 0 || shard == mine) {
            continue;
        }
        bool is_receiver = has_got_any(map, shard, given);
        has_receiver |= is_receiver;
        uint32_t there = together(map, (struct group){shard, mine, MAP_NOBODY, MAP_NOBODY, site});
        uint32_t price =
            price_of(there, is_receiver ? 0 : 1 + placement_replicas(map, shard, site), false);
        if (price < lowest && !map->nodes[place->primary].has_failed) {
            lowest = price;
            best = place->primary;
        }
    }
    return has_receiver ? best : MAP_NOBODY;
}
