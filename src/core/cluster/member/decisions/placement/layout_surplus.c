/* Surplus members: stand-ins, which the cluster releases, and others, which `check` names.
 *
 * An extra member can make a shard less safe. With write-quorum 2, a failover needs three of four
 * members, so the loss of a zone with two of them stops the shard.
 *
 *   spare -> placed      [layout_note_stand_in()]     only the leader knows that it is a stand-in
 *         -> recorded    [layout_record_stand_ins()]  the topology says so
 *         -> out of sync [planner_release_next()]     member_sync.c waits for the other members
 *         -> spare       [planner_release_next()]     the node deletes its copy
 */
#include "core/cluster/map/map_moves.h"
#include "core/cluster/map/map_peers.h"
#include "core/cluster/member/decisions/placement/layout.h"

/* ---- recording stand-ins ---- */

void layout_note_stand_in(const struct layout *layout, struct planner_move move) {
    const struct map_node *spare = &layout->map->nodes[move.node];
    const struct headcount count = layout_count(layout, layout->map->nodes[move.primary].shard);
    struct planner *planner = layout->planner;
    if (count.members >= spare->listing.copies &&
        planner->unrecorded_count < PLANNER_UNRECORDED_MAX) {
        memcpy(planner->unrecorded[planner->unrecorded_count++], spare->id, MAP_ID_BYTES);
    }
}

bool layout_record_stand_ins(const struct layout *layout) {
    const struct map *map = layout->map;
    struct planner *planner = layout->planner;
    size_t kept = 0;
    for (size_t i = 0; i < planner->unrecorded_count; i++) {
        const uint16_t node = map_find(map, planner->unrecorded[i]);
        if (node == MAP_NOBODY || map->nodes[node].listing.is_stand_in ||
            !map_listing_is_surplus(map, node)) {
            continue;
        }
        memcpy(planner->unrecorded[kept++], map->nodes[node].id, MAP_ID_BYTES);
        struct map_listing listing = map->nodes[node].listing;
        listing.is_stand_in = true;
        map_peers_relist(map, node, listing, layout->changes);
        char id[MAP_ID_TEXT_BYTES];
        buffer_format(layout->note, "%sNode %s is a stand-in until the missing member returns.",
                      kept == 1 ? "" : " ", map_id_format(id, map->nodes[node].id));
    }
    planner->unrecorded_count = kept;
    return layout->changes->length > 0;
}

/* ---- which replica a shard can do without ---- */

/* Whether the shard survives everything afterward that it survives now. */
static bool is_as_safe(struct shard_safety then, struct shard_safety now) {
    return then.has_quorum && then.is_redundant >= now.is_redundant &&
           then.has_spare_copy >= now.has_spare_copy && then.has_successor >= now.has_successor &&
           (then.weak_zone == MAP_NOBODY || now.weak_zone != MAP_NOBODY) &&
           (then.weak_host == MAP_NOBODY || now.weak_host != MAP_NOBODY);
}

/* Judges the node's shard without that node. */
static struct shard_safety safety_without(const struct layout *layout, uint16_t node) {
    return layout_safety(layout,
                         (struct variant){layout->map->nodes[node].shard, MAP_NOBODY, node});
}

/* Whether the node's shard is exposed to the loss of a zone or host only because of that node. */
static bool adds_risk(const struct layout *layout, uint16_t node) {
    return layout_risk(safety_without(layout, node)) <
           layout_risk(layout_safety(layout, variant_of(layout->map->nodes[node].shard)));
}

/* Whether the node is a running replica in the site, and its shard is as safe without it. The shard
 * must keep cluster-copies running nodes. Without that option, the node must add a risk. */
static bool is_dispensable(const struct layout *layout, uint16_t node) {
    const struct map *map = layout->map;
    const struct map_node *place = &map->nodes[node];
    if (place->site != layout->site || place->has_failed || map_is_primary(map, node) ||
        layout_is_needed_for_promotion(map, node)) {
        return false;
    }
    const struct headcount count = layout_count(layout, place->shard);
    return count.running > count.wanted && count.running > place->listing.copies &&
           is_as_safe(safety_without(layout, node),
                      layout_safety(layout, variant_of(place->shard))) &&
           (count.wanted != 0 || adds_risk(layout, node));
}

/* Returns the dispensable replica whose departure leaves the best layout, or MAP_NOBODY. */
static uint16_t best_to_leave(const struct layout *layout, uint16_t shard, bool must_be_stand_in) {
    uint16_t best = MAP_NOBODY;
    int64_t lowest = INT64_MAX;
    MAP_FOR_SHARD(layout->map, shard, i) {
        if ((layout->map->nodes[i].listing.is_stand_in || !must_be_stand_in) &&
            is_dispensable(layout, i)) {
            /* In a tie, the node that joined the cluster last leaves. */
            const int64_t cost = layout_cost(safety_without(layout, i));
            best = cost <= lowest ? i : best;
            lowest = cost <= lowest ? cost : lowest;
        }
    }
    return best;
}

struct planner_surplus planner_surplus_of(const struct planner_view *view, uint16_t shard) {
    const struct layout layout = {.view = view, .map = view->map, .site = view->map->sites.home};
    const uint16_t stand_in = best_to_leave(&layout, shard, true);
    const uint16_t node = stand_in != MAP_NOBODY ? stand_in : best_to_leave(&layout, shard, false);
    return (struct planner_surplus){.node = node,
                                    .is_stand_in = stand_in != MAP_NOBODY,
                                    .adds_risk = node != MAP_NOBODY && adds_risk(&layout, node)};
}

/* ---- releasing stand-ins ---- */

/* Whether a running slot migration has the shard as its source or target. */
static bool is_migrating(const struct map *map, uint16_t shard) {
    for (const struct map_move *move = map->moves; move < map->moves + map->moves_count; move++) {
        if (move->state == MAP_MOVE_RUNNING &&
            (map_move_source(map, move) == shard || map_move_target(map, move) == shard)) {
            return true;
        }
    }
    return false;
}

/* Whether all other running members in the stand-in's site work and have the data. Other shards do
 * not matter, because one with a lost member may be waiting for this very spare. */
static bool is_calm_without(const struct layout *layout, uint16_t stand_in) {
    const struct map *map = layout->map;
    const uint16_t shard = map->nodes[stand_in].shard;
    MAP_FOR_SHARD(map, shard, i) {
        const struct map_node *node = &map->nodes[i];
        const bool has_data = node->is_in_sync || node->is_complete;
        const bool is_settled =
            node->has_failed ? !node->is_in_sync
                             : has_data && layout->view->nodes[i].presence == PLANNER_PRESENT;
        if (i != stand_in && node->site == layout->site && !is_settled) {
            return false;
        }
    }
    return !map->sites.is_switching && !map->shards[shard].lacks_member &&
           !map_has_reserves(map, shard) && !is_migrating(map, shard);
}

/* Returns a stand-in that can be released, or MAP_NOBODY. Leaves the layout in that node's site. */
static uint16_t find_releasable(struct layout *layout) {
    for (unsigned other = 0; other <= map_has_standby(layout->map); other++) {
        layout->site = layout->map->sites.home ^ other;
        const uint16_t node = best_to_leave(layout, layout->view->donor, true);
        if (node != MAP_NOBODY && is_calm_without(layout, node)) {
            return node;
        }
    }
    return MAP_NOBODY;
}

void planner_release_next(struct planner_release *release, const struct planner_view *view,
                          struct buffer *changes, struct buffer *note) {
    ASSERT(changes->length == 0);
    const struct map *map = view->map;
    struct layout layout = {.view = view, .map = map};
    const uint16_t node = find_releasable(&layout);
    if (node == MAP_NOBODY) {
        *release = (struct planner_release){.epoch = 0};
        return;
    }
    const struct map_node *place = &map->nodes[node];
    const uint64_t epoch = map->shards[view->donor].epoch;
    if (release->epoch != epoch || memcmp(release->node, place->id, MAP_ID_BYTES) != 0) {
        *release = (struct planner_release){.epoch = epoch, .since_ms = view->now_ms};
        memcpy(release->node, place->id, MAP_ID_BYTES);
    }
    /* While the stand-in makes a zone or host fatal, waiting is the greater danger. */
    const uint64_t delay_ms = adds_risk(&layout, node) ? LAYOUT_URGENT_MS : LAYOUT_PATIENT_MS;
    release->is_due = view->now_ms - release->since_ms >= delay_ms;
    if (release->is_due && !place->is_in_sync) {
        map_peers_release(map, node, changes);
        char id[MAP_ID_TEXT_BYTES];
        buffer_format(note, "Releasing stand-in %s, because this shard no longer needs it.",
                      map_id_format(id, place->id));
    }
}
