/* Separates copies that share a zone or host, by adding a spare or swapping two replicas.
 *
 * The crowded shard gives its replica away first, so the other shard never has fewer copies than
 * before. That shard then has a surplus, and layout_needs.c gives its best replica back. Thus the
 * topology does not record a swap. The crowded shard's primary only counts its failures
 * (planner.c).
 */
#include "core/cluster/map/map_moves.h"
#include "core/cluster/map/placement.h"
#include "core/cluster/member/decisions/placement/layout.h"

/* Whether the replica may take part in a swap. For an automatic one, both halves must be safe. */
static bool is_swappable(const struct layout *layout, uint16_t node) {
    const struct map *map = layout->map;
    const struct map_node *place = &map->nodes[node];
    if (map_is_primary(map, node) || map_is_standby(map, node) || place->has_failed ||
        layout->view->nodes[node].is_doubtful || map->shards[place->shard].slots == 0 ||
        map->nodes[map_primary_of(map, node)].has_failed) {
        return false;
    }
    return layout_is_advice(layout) ||
           (layout_count(layout, place->shard).wanted ==
                layout_count(layout, layout->view->donor).wanted &&
            place->listing.copies != 0 && !place->no_failover && layout_is_movable(layout, node));
}

/* Sums how close the node is to those that stay in the variant. This is a cheap first test. */
static uint32_t nearness(const struct map *map, struct variant variant, uint16_t node) {
    uint32_t sum = 0;
    MAP_FOR_SHARD(map, variant.shard, i) {
        if (i != variant.without && !map_is_standby(map, i) && !map->nodes[i].has_failed) {
            sum += placement_nearness(&map->nodes[node].facts, &map->nodes[i].facts);
        }
    }
    return sum;
}

/* Whether the node that joins can hold the shard's data. */
static bool fits(const struct layout *layout, struct variant variant) {
    return layout_has_memory(layout, variant) && layout_has_disk(layout, variant, false);
}

/* Returns by how much the variant lowers the cost of both shards together, or 0 if it adds a risk
 * to either. */
static int64_t gain_of(const struct layout *layout, struct variant variant) {
    const struct variant sides[] = {
        variant, {layout->map->nodes[variant.with].shard, variant.without, variant.with}};
    int64_t gain = 0;
    for (size_t i = 0; i < 2; i++) {
        const struct shard_safety now = layout_safety(layout, variant_of(sides[i].shard));
        const struct shard_safety then = layout_safety(layout, sides[i]);
        if (layout_risk(then) > layout_risk(now) || (now.has_spare_copy && !then.has_spare_copy) ||
            (now.has_successor && !then.has_successor) ||
            (sides[i].with != MAP_NOBODY && !fits(layout, sides[i]))) {
            return 0;
        }
        gain += layout_cost(now) - layout_cost(then);
    }
    return gain;
}

/* Whether the donor can do without the replica for good, and it lowers the shard's risk. */
static bool helps_alone(const struct layout *layout, struct variant variant, int risk) {
    const struct headcount donor = layout_count(layout, layout->map->nodes[variant.with].shard);
    return donor.running > donor.wanted &&
           donor.running > layout_count(layout, variant.shard).running &&
           layout_risk(layout_safety(layout, variant)) < risk &&
           layout_is_movable(layout, variant.with);
}

struct choice {
    struct variant variant;
    int64_t gain;
};

/* Tries each replica of other shards in the variant, and keeps the best. */
static void try_replicas(const struct layout *layout, struct variant variant, int risk,
                         struct choice *best) {
    const struct map *map = layout->map;
    const bool is_swap = variant.without != MAP_NOBODY;
    const uint32_t crowding = is_swap ? nearness(map, variant, variant.without) : UINT32_MAX;
    for (variant.with = 0; crowding > 0 && variant.with < map->nodes_count; variant.with++) {
        if (map->nodes[variant.with].shard == variant.shard ||
            !(is_swap ? nearness(map, variant, variant.with) < crowding
                      : helps_alone(layout, variant, risk)) ||
            !is_swappable(layout, variant.with)) {
            continue;
        }
        const int64_t gain = gain_of(layout, variant);
        if (gain > best->gain) {
            *best = (struct choice){variant, gain};
        }
    }
}

/* Whether the spare may become an additional copy. While peers of its list are missing, it waits to
 * form a shard with them. */
static bool is_free(const struct layout *layout, uint16_t spare) {
    const struct map_listing *listing = &layout->map->nodes[spare].listing;
    const struct planner_node *seen = &layout->view->nodes[spare];
    return listing->is_spare && listing->peers <= map_site_nodes(layout->map, layout->site) &&
           !layout->map->nodes[spare].no_failover && seen->barrier != PLANNER_PINNED &&
           !seen->is_doubtful;
}

uint16_t layout_separating_spare(const struct layout *layout, uint16_t shard) {
    const struct map_shard *place = &layout->map->shards[shard];
    /* The last spare stays available for a lost member of another shard. */
    const size_t kept = place->slots < layout->map->slots_owned;
    if (layout->spare_count <= kept || place->slots == 0 ||
        layout->view->nodes[place->primary].barrier == PLANNER_PINNED) {
        return MAP_NOBODY;
    }
    const struct headcount count = layout_count(layout, shard);
    uint16_t best = MAP_NOBODY;
    int lowest = layout_risk(layout_safety(layout, variant_of(shard)));
    for (size_t i = 0; lowest > 0 && count.running == count.members && i < layout->spare_count;
         i++) {
        const struct variant variant = {shard, layout->spares[i], MAP_NOBODY};
        const int risk = layout_risk(layout_safety(layout, variant));
        if (risk < lowest && count.members > 1 && is_free(layout, variant.with) &&
            fits(layout, variant)) {
            lowest = risk;
            best = variant.with;
        }
    }
    return best;
}

size_t layout_spread(const struct layout *layout, uint16_t shard, struct planner_move moves[2]) {
    const struct map *map = layout->map;
    ASSERT(layout->site == map->sites.home);
    const uint16_t primary = map->shards[shard].primary;
    const struct headcount count = layout_count(layout, shard);
    const int risk = layout_risk(layout_safety(layout, variant_of(shard)));
    const bool is_advice = layout_is_advice(layout);
    /* A shard with more than cluster-copies would get no replica back. */
    if (map->shards[shard].slots == 0 || map->nodes[primary].has_failed ||
        (is_advice ? risk == 0 : count.members != count.wanted)) {
        return 0;
    }
    const uint16_t spare = layout_separating_spare(layout, shard);
    if (spare != MAP_NOBODY) {
        moves[0] = (struct planner_move){spare, primary, PLANNER_SPREADS};
        return 1;
    }
    struct choice best = {.gain = 0};
    if (is_advice) {
        try_replicas(layout, variant_of(shard), risk, &best);
    }
    MAP_FOR_SHARD(map, shard, i) {
        if (is_swappable(layout, i)) {
            try_replicas(layout, (struct variant){shard, MAP_NOBODY, i}, risk, &best);
        }
    }
    if (best.gain == 0) {
        return 0;
    }
    if (best.variant.without == MAP_NOBODY) {
        moves[0] = (struct planner_move){best.variant.with, primary, PLANNER_SPREADS};
        return 1;
    }
    moves[0] = (struct planner_move){best.variant.without, map_primary_of(map, best.variant.with),
                                     PLANNER_SPREADS};
    moves[1] = (struct planner_move){best.variant.with, primary, PLANNER_EXCHANGES};
    return 2;
}

bool layout_is_calm(const struct layout *layout) {
    const struct map *map = layout->map;
    for (uint16_t i = 0; i < map->moves_count; i++) {
        if (map->moves[i].state == MAP_MOVE_RUNNING) {
            return false;
        }
    }
    for (uint16_t shard = 0; shard < map->shards_count; shard++) {
        const struct headcount count = layout_count(layout, shard);
        if (map->shards[shard].slots > 0 &&
            (count.wanted == 0 || count.running < count.wanted || count.running < count.members ||
             map->shards[shard].lacks_member || !layout_is_settled(layout, shard))) {
            return false;
        }
    }
    return true;
}
