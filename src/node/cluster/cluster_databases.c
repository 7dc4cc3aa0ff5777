#include "node/cluster/cluster_databases.h"

#include "base/logger.h"
#include "base/numbers.h"
#include "core/cluster/map/map_databases.h"
#include "node/cluster/cluster_plans.h"
#include "node/config/parts.h"
#include "node/worker/request/databases.h"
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
                    "slot is assigned back. The next atomic migration of the slot moves them to "
                    "divergence files.",
                    SLOT_ANCHOR, (unsigned long long)keys);
    }
}

/* Makes the options report the cluster's set, and logs it if they described another one. */
static void follow_options(struct cluster_options *options, const struct database_set *sharded) {
    struct database_set configured;
    cluster_options_get_sharded(options, &configured);
    if (!database_set_equal(&configured, sharded)) {
        struct buffer text = BUFFER_EMPTY;
        database_set_format(sharded, &text);
        log_notice("Using the cluster's sharded databases: %.*s.", (int)text.length, text.bytes);
        buffer_free(&text);
    }
    cluster_options_set_sharded(options, sharded);
}

/* Applies the topology's set of sharded databases, and handles the loss of the anchor. */
void cluster_databases_follow(struct cluster_seat *seat, const struct slot_set *before) {
    struct server *server = seat->server;
    ASSERT(node_is_stopped(&server->node));
    const struct map *map = seat->face.map;
    struct keyspace *keyspace = server->node.keyspace;
    if (!keyspace->is_in_cluster || !database_set_equal(&keyspace->sharded, &map->sharded)) {
        keyspace_spread(keyspace, &map->sharded);
        follow_options(&server->options->cluster, &map->sharded);
        cluster_strays_regroup(seat);
    }
    if (slot_set_has(before, SLOT_ANCHOR) &&
        map->slots[SLOT_ANCHOR].owner != map->nodes[seat->face.myself].shard) {
        follow_lost_anchor(seat);
    }
}

bool cluster_databases_suffice(const struct server *server, const struct map *map) {
    const uint32_t count = server->node.keyspace->database_count;
    const uint32_t needed = map->nodes_count == 1 ? map->sharded.end : map->used_databases;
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

/* Plans the change to this set, unless a node lacks one of its databases. hides_copies: use
 * MAP_SHARDED even if the set has a threshold. */
static void plan_sharded(struct cluster_plan *plan, const struct database_set *sharded,
                         bool hides_copies) {
    const struct node *node = &plan->server->node;
    if (sharded->end > node->keyspace->database_count) {
        plan_refuse(plan, "This node has only %u databases", node->keyspace->database_count);
        return;
    }
    if (sharded->end > 0 && databases_is_lacking(node->cluster, sharded->end - 1, plan->error)) {
        return;
    }
    struct map_change *change = plan_change_new(plan, MAP_SHARDED);
    change->databases = *sharded;
    if (!hides_copies) {
        map_change_set_sharded(change, sharded);
    }
    plan_change(plan, change);
}

void plan_set_databases(struct cluster_plan *plan, const struct span *args, uint32_t args_count) {
    (void)args_count;
    int64_t count;
    if (!number_parse(args[2], &count) || count < 0 || count > STORE_DATABASES_MAX) {
        plan_refuse(plan, "value is not an integer or out of range");
        return;
    }
    struct database_set sharded;
    database_set_fill(&sharded, (uint32_t)count);
    plan_sharded(plan, &sharded, false);
}

void plan_set_sharded_databases(struct cluster_plan *plan, const struct span *args,
                                uint32_t args_count) {
    struct database_set sharded;
    if (!database_set_parse(&sharded, args + 2, args_count - 2)) {
        plan_refuse(plan, "The sharded databases must be " DATABASE_SET_SYNTAX);
        return;
    }
    const bool hides_copies =
        map_unshards_copies(plan->map, &sharded) && map_rests_on_one_shard(plan->map);
    plan_sharded(plan, &sharded, hides_copies);
}
