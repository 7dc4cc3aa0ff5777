#include "node/cluster/cluster_placement.h"

#include "core/cluster/map/map_sites.h"
#include "core/cluster/member/decisions/placement/planner.h"
#include "core/cluster/member/safety/shard_safety.h"
#include "node/cluster/cluster.h"
#include "node/cluster/member_options.h"
#include "node/cluster/reply_fields.h"
#include "node/config/parts.h"

/* Writes a field with the node's ID, or with an empty string for MAP_NOBODY. */
static void reply_node(struct reply *reply, const char *name, const struct map *map,
                       uint16_t node) {
    char id[MAP_ID_TEXT_BYTES];
    reply_text_field(reply, name, node == MAP_NOBODY ? "" : map_id_format(id, map->nodes[node].id));
}

/* Writes what the shard survives once its running nodes are in sync, one that is not yet, and one
 * that the shard does not need. */
static void reply_shard(struct reply *reply, const struct planner_view *view, uint16_t shard) {
    const struct map *map = view->map;
    uint16_t syncing = MAP_NOBODY;
    struct copies copies;
    copies_begin(&copies, map, shard, view->min_replicas);
    MAP_FOR_SHARD(map, shard, i) {
        if (view->nodes[i].presence == PLANNER_PRESENT && !map_is_remote_copy(map, i)) {
            copies_add(&copies, i);
            syncing = map->nodes[i].is_in_sync ? syncing : i;
        }
    }
    const struct shard_safety safety = shard_safety_of(&copies);
    const struct planner_surplus surplus = planner_surplus_of(view, shard);
    reply_map(reply, 9);
    reply_node(reply, "primary", map, map->shards[shard].primary);
    reply_number_field(reply, "spare-copy", safety.has_spare_copy);
    reply_number_field(reply, "successor", safety.has_successor);
    reply_node(reply, "weak-zone", map, safety.weak_zone);
    reply_node(reply, "weak-host", map, safety.weak_host);
    reply_node(reply, "syncing", map, syncing);
    reply_node(reply, "surplus", map, surplus.is_stand_in ? MAP_NOBODY : surplus.node);
    reply_node(reply, "stand-in", map, surplus.is_stand_in ? surplus.node : MAP_NOBODY);
    reply_number_field(reply, "surplus-risk", surplus.adds_risk);
}

static void reply_moves(struct reply *reply, const struct planner_view *view) {
    const struct map *map = view->map;
    static const char *const reasons[] = {
        [PLANNER_FILLS] = "fill", [PLANNER_SPREADS] = "spread", [PLANNER_EXCHANGES] = "exchange"};
    struct planner_move moves[PLANNER_ADVICE_MAX];
    const size_t count = planner_advise(view, moves);
    reply_array(reply, count);
    for (size_t i = 0; i < count; i++) {
        reply_map(reply, 3);
        reply_node(reply, "node", map, moves[i].node);
        reply_node(reply, "primary", map, moves[i].primary);
        reply_text_field(reply, "reason", reasons[moves[i].reason]);
    }
}

void cluster_placement_reply(struct cluster_seat *seat, const struct span *args, size_t count,
                             struct reply *reply) {
    const struct map *map = seat->face.map;
    struct planner_node nodes[MAP_NODES_MAX] = {{.presence = PLANNER_PRESENT}};
    mutex_lock(&seat->mutex);
    for (uint32_t i = 0; i < seat->peers_count; i++) {
        nodes[i].data_mib = seat->peers[i].data_mib;
        nodes[i].free_disk_mib = seat->peers[i].free_disk_mib;
        nodes[i].is_doubtful = seat->peers[i].is_impaired;
    }
    mutex_unlock(&seat->mutex);
    for (uint16_t i = 0; i < map->nodes_count; i++) {
        nodes[i].presence = map->nodes[i].has_failed ? PLANNER_LOST : PLANNER_PRESENT;
    }
    for (size_t i = 0; i < count; i += 2) {
        if (i + 1 == count || !(span_is(args[i], "idle") || span_is(args[i], "down"))) {
            reply_error(reply, "ERR syntax error");
            return;
        }
        const uint16_t node = map_find_text(map, args[i + 1]);
        if (node == MAP_NOBODY) {
            reply_error(reply, "ERR Unknown node ID. See CLUSTER NODES");
            return;
        }
        if (span_is(args[i], "idle")) {
            nodes[node].is_idle = true;
        } else {
            nodes[node].presence = PLANNER_LOST;
        }
    }
    const struct planner_view view = {.map = map,
                                      .nodes = nodes,
                                      .min_replicas =
                                          member_options_read(seat->server->options).min_replicas};
    reply_map(reply, 2);
    reply_bulk_string(reply, "shards");
    reply_array(reply, map->shards_count);
    for (uint16_t shard = 0; shard < map->shards_count; shard++) {
        reply_shard(reply, &view, shard);
    }
    reply_bulk_string(reply, "moves");
    reply_moves(reply, &view);
}
