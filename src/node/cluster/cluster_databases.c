#include "node/cluster/cluster_databases.h"

#include "base/logger.h"
#include "base/numbers.h"
#include "core/cluster/map/map_databases.h"
#include "node/cluster/cluster_plans.h"
#include "node/config/parts.h"
#include "node/worker/tracking/tracking.h"

/* ---- following the map ---- */

/* Whether a client of this node is in a whole database. */
static bool has_client_in_whole_database(const struct node *node) {
    for (uint32_t i = 0; i < node->worker_count; i++) {
        LIST_FOR_EACH(link, &node->workers[i]->connections) {
            const struct connection *connection = LIST_ENTRY(link, struct connection, link);
            if (keyspace_keeps_whole(node->keyspace, connection->database)) {
                return true;
            }
        }
    }
    return false;
}

/* The anchor has left this shard. Clients may have cached that keys of any slot are missing, and
 * this node cannot tell them any more when such a key comes. */
static void follow_lost_anchor(const struct cluster_seat *seat) {
    const struct node *node = &seat->server->node;
    if (node_state(node)->trackers != NULL && has_client_in_whole_database(node)) {
        tracking_role_lost(node);
    }
    const uint64_t keys = keyspace_whole_keys(node->keyspace);
    const bool is_moved = slot_set_has(&seat->face.map->moved, SLOT_ANCHOR);
    if (keys > 0 && !is_moved && seat->face.is_primary) {
        log_warning("Slot %u, which holds the unsharded databases, is no longer assigned to this "
                    "shard. Their %llu keys remain on this node and become accessible again if the "
                    "slot is assigned back. The next atomic migration of the slot deletes them.",
                    SLOT_ANCHOR, (unsigned long long)keys);
    }
}

void cluster_databases_follow(struct cluster_seat *seat, const struct slot_set *before) {
    struct server *server = seat->server;
    ASSERT(node_is_stopped(&server->node));
    const struct map *map = seat->face.map;
    struct keyspace *keyspace = server->node.keyspace;
    const uint32_t spread = map->spread_databases;
    keyspace_spread(keyspace,
                    spread < keyspace->database_count ? spread : keyspace->database_count);
    if (server->options->cluster.databases != spread) {
        log_notice("Using the cluster's setting of cluster-databases, %u, instead of this node's "
                   "setting, %lld.",
                   spread, (long long)server->options->cluster.databases);
        server->options->cluster.databases = spread;
    }
    if (slot_set_has(before, SLOT_ANCHOR) &&
        map->slots[SLOT_ANCHOR].owner != map->nodes[seat->face.myself].shard) {
        follow_lost_anchor(seat);
    }
}

bool cluster_databases_suffice(const struct server *server, const struct map *map) {
    const uint32_t count = server->node.keyspace->database_count;
    const uint32_t needed = map->nodes_count == 1 ? map->spread_databases : map->used_databases;
    if (count >= needed) {
        return true;
    }
    log_warning("The cluster uses %u databases, and this node has only %u. Start it with "
                "'databases %u' or more.",
                needed, count, needed);
    return false;
}

/* ---- plans ---- */

bool plan_free_anchor(struct cluster_plan *plan) {
    const struct map *map = plan->map;
    if (map_slot_owner(map, SLOT_ANCHOR) != plan->myself) {
        return true; /* The map refuses the change if it is anchored. */
    }
    if (keyspace_whole_keys(plan->server->node.keyspace) > 0) {
        plan->is_refused_for_keys = true;
        plan_refuse(plan, MAP_ANCHOR_STAYS);
        return false;
    }
    /* What the workers saw before a flush must not anchor the map again. */
    for (uint32_t i = 0; i < plan->server->node.worker_count; i++) {
        databases_look(plan->server->node.workers[i]);
    }
    if (map->is_anchored) {
        plan_change(plan, plan_change_new(plan, MAP_ANCHOR));
    }
    return true;
}

void plan_set_databases(struct cluster_plan *plan, const struct span *args, uint32_t args_count) {
    (void)args_count;
    int64_t count;
    if (!number_parse(args[2], &count) || count < 1) {
        plan_refuse(plan, "value is not an integer or out of range");
        return;
    }
    const struct node *node = &plan->server->node;
    if (count > node->keyspace->database_count) {
        plan_refuse(plan, "This node has only %u databases", node->keyspace->database_count);
        return;
    }
    if (databases_is_lacking(node->cluster, (uint32_t)count - 1, plan->error)) {
        return;
    }
    struct map_change *change = plan_change_new(plan, MAP_SPREAD);
    change->epoch = (uint64_t)count;
    plan_change(plan, change);
}
