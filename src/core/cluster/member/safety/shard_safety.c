#include "core/cluster/member/safety/shard_safety.h"

#include "core/cluster/map/map_sites.h"
#include "core/cluster/map/placement.h"

void copies_begin(struct copies *copies, const struct map *map, uint16_t shard,
                  uint16_t min_replicas) {
    ASSERT(shard < map->shards_count);
    copies->map = map;
    copies->shard = shard;
    copies->min_replicas = min_replicas;
    copies->count = 0;
}

void copies_add(struct copies *copies, uint16_t node) {
    ASSERT(copies->count < copies->map->nodes_count);
    copies->nodes[copies->count++] = node;
}

/* Different zones are different hosts, though a proxy may give them one address. */
static bool is_one_host(const struct map_facts *a, const struct map_facts *b) {
    bool are_named = a->zone[0] != '\0' && b->zone[0] != '\0';
    return placement_is_one_host(a, b) && (!are_named || placement_is_one_zone(a, b));
}

/* Whether `needed` copies remain after the loss of any one, but not after the loss of `lost`. */
static bool falls_below(uint32_t count, uint32_t lost, uint32_t needed) {
    return count > needed && count - lost < needed;
}

/* Whether losing so many copies at once stops the shard. With a write quorum W, writes need W
 * copies, and a failover needs all but W - 1. Writes also need min-replicas-to-write. */
static bool would_stop(const struct copies *copies, uint32_t lost) {
    const uint32_t count = copies->count;
    const uint32_t quorum = copies->map->shards[copies->shard].quorum;
    const uint32_t reports = quorum > 1 && quorum <= count ? count - quorum + 1 : 1;
    return lost == count || falls_below(count, lost, quorum > reports ? quorum : reports) ||
           falls_below(count, lost, copies->min_replicas + 1U);
}

/* How copies are spread over zones, or over hosts. */
struct spread {
    uint16_t places;
    uint16_t most; /* copies in one place */
    uint16_t node; /* one of these */
};

static struct spread spread_of(const struct copies *copies,
                               bool (*are_together)(const struct map_facts *,
                                                    const struct map_facts *)) {
    const struct map_node *nodes = copies->map->nodes;
    struct spread spread = {.node = MAP_NOBODY};
    for (uint16_t i = 0; i < copies->count; i++) {
        uint16_t together = 1;
        for (uint16_t j = 0; j < i; j++) {
            together +=
                are_together(&nodes[copies->nodes[i]].facts, &nodes[copies->nodes[j]].facts);
        }
        if (together == 1) {
            spread.places++;
        }
        if (together > spread.most) {
            spread.most = together;
            spread.node = copies->nodes[i];
        }
    }
    return spread;
}

struct shard_safety shard_safety_of(const struct copies *copies) {
    const struct map_shard *shard = &copies->map->shards[copies->shard];
    const struct spread zones = spread_of(copies, placement_is_one_zone);
    const struct spread hosts = spread_of(copies, is_one_host);
    const bool is_zone_weak = zones.node != MAP_NOBODY &&
                              copies->map->nodes[zones.node].facts.zone[0] != '\0' &&
                              would_stop(copies, zones.most);
    struct shard_safety safety = {
        .has_quorum = copies->count > copies->min_replicas && copies->count >= shard->quorum,
        .is_redundant = copies->count > 1,
        .has_spare_copy = copies->count > copies->min_replicas + 1 && copies->count > shard->quorum,
        .weak_zone = is_zone_weak ? zones.node : MAP_NOBODY,
        .weak_host = would_stop(copies, hosts.most) ? hosts.node : MAP_NOBODY,
        .zones = zones.places,
        .hosts = hosts.places,
    };
    for (uint16_t i = 0; i < copies->count; i++) {
        const uint16_t node = copies->nodes[i];
        safety.has_successor |= node != shard->primary && !copies->map->nodes[node].no_failover;
    }
    return safety;
}

const char *shard_safety_site_objection(const struct map *map, uint16_t node, const char *name,
                                        uint16_t min_replicas) {
    const struct map_node *place = &map->nodes[node];
    if (name[0] == '\0' || map_site_is_kept(map, node, name) || map_is_standby(map, node)) {
        return NULL;
    }
    const bool names_standby =
        map_has_standby(map) && strcmp(map->sites.names[!place->site], name) == 0;
    if (place->listing.peers > 0 && !names_standby) {
        return "a site cannot be renamed, and all cluster-peers must be in one site";
    }
    const struct map_shard *shard = &map->shards[place->shard];
    struct copies rest;
    copies_begin(&rest, map, place->shard, min_replicas);
    MAP_FOR_SHARD(map, place->shard, i) {
        if (i != node && map->nodes[i].is_in_sync && map_same_site(map, i, node)) {
            copies_add(&rest, i);
        }
    }
    const bool is_needed = map_is_primary(map, node) || !shard_safety_of(&rest).has_spare_copy ||
                           map_site_nodes(map, place->site) <= SAFE_VOTERS_MIN;
    return shard->slots > 0 && is_needed
               ? "a site cannot be renamed, and the home site needs this node for failover"
               : NULL;
}
