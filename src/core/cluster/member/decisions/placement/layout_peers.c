/* Spares, replaced members and new shards of a cluster with cluster-peers. */
#include "core/cluster/map/map_peers.h"
#include "core/cluster/map/placement.h"
#include "core/cluster/member/decisions/placement/layout.h"

/* Whether CLUSTER SETSLOT has made the node import a slot. The planner searches the slots once for
 * each topology. */
static bool is_importing(const struct layout *layout, uint16_t node) {
    const struct map *map = layout->map;
    struct planner_importers unsaved = {.index = 0};
    struct planner_importers *known =
        layout->planner == NULL ? &unsaved : &layout->planner->importers;
    if (known->index == 0 || known->index != map->index ||
        memcmp(known->group, map->group, MAP_ID_BYTES) != 0) {
        *known = (struct planner_importers){.index = map->index};
        memcpy(known->group, map->group, MAP_ID_BYTES);
        for (uint32_t slot = 0; slot < SLOTS; slot++) {
            if (map->slots[slot].importer != MAP_NOBODY) {
                known->nodes[map->slots[slot].importer] = true;
            }
        }
    }
    return known->nodes[node];
}

/* Whether the shard owns slots or is receiving some. */
static bool may_have_data(const struct layout *layout, uint16_t shard) {
    const struct map *map = layout->map;
    struct slot_set arriving = {.bits = {0}};
    map_add_arriving_slots(map, shard, &arriving);
    return map->shards[shard].slots > 0 || !slot_set_is_empty(&arriving) ||
           is_importing(layout, map->shards[shard].primary);
}

bool layout_remove_replaced(const struct layout *layout) {
    const struct map *map = layout->map;
    for (uint16_t i = 0; i < map->nodes_count; i++) {
        const struct map_node *node = &map->nodes[i];
        if (!node->listing.is_replaced) {
            continue;
        }
        const bool is_needed =
            node->is_in_sync || node->is_reserve || node->is_complete ||
            layout->view->nodes[map_primary_of(map, i)].presence != PLANNER_PRESENT;
        if (!is_needed || !may_have_data(layout, node->shard)) {
            char id[MAP_ID_TEXT_BYTES];
            map_peers_put(map, node, &(struct map_change){.kind = MAP_NODE_REMOVE},
                          layout->changes);
            buffer_format(layout->note, "Removing node %s, which an empty node has replaced.",
                          map_id_format(id, node->id));
            return true;
        }
    }
    return false;
}

void layout_enter_site(struct layout *layout, unsigned site) {
    layout->site = site;
    layout->spare_count = 0;
    const struct map_node *nodes = layout->map->nodes;
    for (uint16_t i = 0; i < layout->map->nodes_count; i++) {
        if (!(nodes[i].listing.is_spare || layout->view->nodes[i].is_idle) ||
            map_shard_nodes(layout->map, nodes[i].shard) > 1 || nodes[i].site != layout->site ||
            layout->view->nodes[i].presence != PLANNER_PRESENT ||
            may_have_data(layout, nodes[i].shard)) {
            continue;
        }
        size_t at = layout->spare_count++;
        while (at > 0 &&
               nodes[layout->spares[at - 1]].listing.position > nodes[i].listing.position) {
            layout->spares[at] = layout->spares[at - 1];
            at--;
        }
        layout->spares[at] = i;
    }
}

/* Sums how close the node is to the others, by zone and then by host. */
static uint32_t nearness(const struct map *map, uint16_t node, const uint16_t *others,
                         size_t count) {
    uint32_t sum = 0;
    for (size_t i = 0; i < count; i++) {
        sum += placement_nearness(&map->nodes[node].facts, &map->nodes[others[i]].facts);
    }
    return sum;
}

/* Returns the spare that is farthest from the members. A tie goes to the zone with the
 * most spares, which would otherwise be left to share the last shard. */
static uint16_t farthest_spare(const struct layout *layout, const uint16_t *members, size_t count) {
    size_t best = 0;
    uint64_t lowest = UINT64_MAX;
    for (size_t i = 0; i < layout->spare_count; i++) {
        const uint16_t spare = layout->spares[i];
        const uint64_t price =
            (uint64_t)nearness(layout->map, spare, members, count) << 32 |
            (UINT32_MAX - nearness(layout->map, spare, layout->spares, layout->spare_count));
        if (price < lowest) {
            lowest = price;
            best = i;
        }
    }
    return layout->spares[best];
}

uint16_t layout_best_spare(const struct layout *layout, uint16_t shard) {
    ASSERT(layout->spare_count > 0);
    struct copies copies;
    copies_begin(&copies, layout->map, shard, layout->view->min_replicas);
    MAP_FOR_SHARD(layout->map, shard, i) {
        if (layout->map->nodes[i].site == layout->site &&
            !layout->map->nodes[i].listing.is_replaced &&
            layout->view->nodes[i].presence != PLANNER_LOST) {
            copies_add(&copies, i);
        }
    }
    return farthest_spare(layout, copies.nodes, copies.count);
}

uint32_t layout_spare_copies(const struct layout *layout) {
    const size_t count = layout->spare_count;
    return count == 0 ? 0 : layout->map->nodes[layout->spares[count - 1]].listing.copies;
}

void layout_drop_spare(struct layout *layout, uint16_t node) {
    size_t kept = 0;
    for (size_t i = 0; i < layout->spare_count; i++) {
        if (layout->spares[i] != node) {
            layout->spares[kept++] = layout->spares[i];
        }
    }
    layout->spare_count = kept;
}

/* Lists the home site's primaries that are not spares. Returns their number. */
static size_t list_primaries(const struct map *map, uint16_t *primaries) {
    size_t count = 0;
    for (uint16_t i = 0; i < map->nodes_count; i++) {
        if (map_is_primary(map, i) && !map_is_standby(map, i) && !map->nodes[i].listing.is_spare) {
            primaries[count++] = i;
        }
    }
    return count;
}

bool layout_form_shard(struct layout *layout) {
    const size_t copies = layout_spare_copies(layout);
    if (copies == 0 || layout->site != layout->map->sites.home || layout->spare_count < copies) {
        return false;
    }
    const struct map *map = layout->map;
    uint16_t primaries[MAP_NODES_MAX];
    uint16_t members[MAP_NODES_MAX] = {0};
    const size_t primary_count = list_primaries(map, primaries);
    uint16_t primary = 0;
    uint32_t lowest = UINT32_MAX;
    for (size_t i = 0; i < copies; i++) {
        members[i] = farthest_spare(layout, members, i);
        layout_drop_spare(layout, members[i]);
        const uint32_t price = nearness(map, members[i], primaries, primary_count);
        if (price < lowest) {
            lowest = price;
            primary = members[i];
        }
    }
    struct map_listing listing = map->nodes[primary].listing;
    listing.is_spare = false;
    map_peers_relist(map, primary, listing, layout->changes);
    for (size_t i = 0; i < copies; i++) {
        if (members[i] != primary) {
            map_peers_put_replica(map, &map->nodes[members[i]], primary, layout->changes);
        }
    }
    char id[MAP_ID_TEXT_BYTES];
    buffer_format(layout->note, "Forming a new shard with node %s as its primary.",
                  map_id_format(id, map->nodes[primary].id));
    return true;
}

void layout_assign_slots(const struct layout *layout) {
    uint16_t primaries[MAP_NODES_MAX];
    const size_t shards = list_primaries(layout->map, primaries);
    const size_t count = layout->view->awaits_choice && shards > 1 ? 1 : shards;
    /* The first shard gets the last range, because the unsharded databases follow SLOT_ANCHOR, and
     * a cluster usually shrinks from the end of its list. */
    for (size_t i = 0; i < count; i++) {
        struct map_change change = {.kind = MAP_SLOTS_ADD};
        for (size_t slot = SLOTS * i / count; slot < SLOTS * (i + 1) / count; slot++) {
            slot_set_add(&change.slots, (uint16_t)slot);
        }
        map_peers_put(layout->map, &layout->map->nodes[primaries[count - 1 - i]], &change,
                      layout->changes);
    }
    buffer_append_string(layout->note, "All peers have joined. Assigning the hash slots.");
    if (count < shards) {
        buffer_append_string(
            layout->note,
            " One shard gets them all, because cluster-sharded-databases is not set.");
    }
}
