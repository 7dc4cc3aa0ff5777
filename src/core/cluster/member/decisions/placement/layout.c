#include "core/cluster/member/decisions/placement/layout.h"

/* A maxmemory in percent differs slightly between equal machines. */
#define MEMORY_TOLERANCE_PART 50
/* A shard with at most this part more data than the replica's own needs no disk check. */
#define DATA_TOLERANCE_PART 4
/* A weak zone outweighs weak hosts in both shards of a move. */
#define ZONE_WEIGHT 4
/* Exceeds the zones or hosts of two shards. */
#define PLACES_WEIGHT ((int64_t)2 * MAP_NODES_MAX)

static bool is_running(const struct layout *layout, uint16_t node) {
    return layout->map->nodes[node].site == layout->site && !layout->map->nodes[node].has_failed;
}

static bool is_working_copy(const struct layout *layout, uint16_t node) {
    return is_running(layout, node) &&
           (layout_is_advice(layout) || (layout->map->nodes[node].is_in_sync &&
                                         layout->view->nodes[node].presence == PLANNER_PRESENT));
}

struct headcount layout_count(const struct layout *layout, uint16_t shard) {
    struct headcount count = {.members = 0};
    MAP_FOR_SHARD(layout->map, shard, i) {
        const struct map_node *node = &layout->map->nodes[i];
        if (node->site == layout->site && !node->listing.is_replaced) {
            count.members++;
            count.expected += layout->view->nodes[i].presence != PLANNER_LOST;
            count.running += !node->has_failed;
            if (count.members == 1 || map_is_primary(layout->map, i)) {
                count.wanted = node->listing.copies;
            }
        }
    }
    return count;
}

/* Judges the variant with those of the shard's nodes that count. */
static struct shard_safety judge(const struct layout *layout, struct variant variant,
                                 bool (*counts)(const struct layout *, uint16_t)) {
    struct copies copies;
    copies_begin(&copies, layout->map, variant.shard, layout->view->min_replicas);
    MAP_FOR_SHARD(layout->map, variant.shard, i) {
        if (i != variant.without && counts(layout, i)) {
            copies_add(&copies, i);
        }
    }
    if (variant.with != MAP_NOBODY) {
        copies_add(&copies, variant.with);
    }
    return shard_safety_of(&copies);
}

struct shard_safety layout_safety(const struct layout *layout, struct variant variant) {
    return judge(layout, variant, is_running);
}

int layout_risk(struct shard_safety safety) {
    return ZONE_WEIGHT * (safety.weak_zone != MAP_NOBODY) + (safety.weak_host != MAP_NOBODY);
}

int64_t layout_cost(struct shard_safety safety) {
    return (layout_risk(safety) * PLACES_WEIGHT - safety.zones) * PLACES_WEIGHT - safety.hosts;
}

bool layout_keeps_quorum(const struct layout *layout, uint16_t replica) {
    const struct map *map = layout->map;
    const uint16_t shard = map->nodes[replica].shard;
    if (map_is_remote(map, replica) ||
        (map->shards[shard].quorum <= 1 && map->nodes[replica].listing.copies == 0)) {
        return true;
    }
    const struct shard_safety rest =
        judge(layout, (struct variant){shard, MAP_NOBODY, replica}, is_working_copy);
    return rest.has_quorum && rest.is_redundant &&
           (rest.has_successor || map->nodes[replica].no_failover);
}

bool layout_is_needed_for_promotion(const struct map *map, uint16_t node) {
    const uint16_t head = map_shard_head(map, map->nodes[node].shard);
    const bool has_complete_head =
        head != MAP_NOBODY && map->nodes[head].is_complete && !map->nodes[head].has_failed;
    return map->nodes[node].is_head || (map->nodes[node].is_complete && !has_complete_head);
}

bool layout_is_movable(const struct layout *layout, uint16_t node) {
    const struct map *map = layout->map;
    const struct planner_node *seen = layout->view->nodes;
    const uint16_t primary = map_primary_of(map, node);
    if (node == primary || !is_running(layout, node) || map->nodes[primary].has_failed ||
        seen[node].barrier == PLANNER_PINNED) {
        return false;
    }
    const uint32_t replicas =
        layout_count(layout, map->nodes[node].shard).running - !map_is_remote(map, node);
    return replicas > 1 && replicas > seen[primary].barrier &&
           !layout_is_needed_for_promotion(map, node) && layout_keeps_quorum(layout, node);
}

bool layout_has_disk(const struct layout *layout, struct variant variant, bool is_urgent) {
    const struct planner_node *node = &layout->view->nodes[variant.with];
    const uint64_t own = node->data_mib;
    const uint64_t data = layout->view->nodes[layout->map->shards[variant.shard].primary].data_mib;
    return node->free_disk_mib == 0 || data <= own + own / DATA_TOLERANCE_PART ||
           (is_urgent ? data : 2 * data - own) <= node->free_disk_mib;
}

bool layout_has_memory(const struct layout *layout, struct variant variant) {
    const uint64_t own = layout->view->nodes[variant.with].memory_mib;
    bool has_enough = own == 0;
    MAP_FOR_SHARD(layout->map, variant.shard, i) {
        const uint64_t other = layout->view->nodes[i].memory_mib;
        has_enough |= i != variant.without && is_running(layout, i) && other != 0 &&
                      other <= own + own / MEMORY_TOLERANCE_PART;
    }
    return has_enough;
}

bool layout_is_settled(const struct layout *layout, uint16_t shard) {
    MAP_FOR_SHARD(layout->map, shard, i) {
        if (is_running(layout, i) && !map_is_remote(layout->map, i) &&
            !is_working_copy(layout, i)) {
            return false;
        }
    }
    return true;
}
