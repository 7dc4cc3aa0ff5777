#include "node/worker/tracking/freshness.h"

#include "node/worker/state/read_leases.h"
#include "node/worker/tracking/tracking.h"

/* Whether a replica answers CLUSTERDOWN while it is out of touch with its primary. A cluster that
 * is down for another shard's sake does not count: the primary's log still invalidates. */
static bool has_lost_shard(const struct node *node) {
    const struct cluster *cluster = node->cluster;
    const struct redirect_state *state = &cluster->state;
    if (LIKELY(cluster_is_ok(cluster)) || state->allows_reads_when_down || state->has_site_copy) {
        return false;
    }
    const struct map_node *primary =
        &cluster->map->nodes[map_primary_of(cluster->map, cluster->myself)];
    const bool is_down = !state->is_ok || state->is_held_up;
    return state->is_fenced || state->lacks_primary || primary->has_failed ||
           (is_down && (state->lacks_leader || node_has_flag(node, NODE_IS_CUT_OFF)));
}

/* The table in freshness.h. */
static bool may_be_outdated(const struct worker *worker) {
    const struct node *node = worker->node;
    const struct cluster *cluster = node->cluster;
    if (worker->lease.is_lacking || node_is_cut_off(node) ||
        node_has_flag(node, NODE_IS_INCOMPLETE)) {
        return true;
    }
    if (cluster == NULL || cluster->is_primary) {
        return false;
    }
    return cluster_reads_under_lease(cluster) ? !read_leases_is_held(cluster->read_leases)
                                              : has_lost_shard(node);
}

/* Invalidates all caches. Under a stop. */
static void invalidation_run(void *context) {
    const struct node *node = context;
    atomic_store(&node_state(node)->trackers->may_be_cached, false);
    atomic_store(&node_state(node)->trackers->is_visiting, false);
    tracking_role_lost(node);
}

bool freshness_check_trackers(struct worker *worker) {
    struct node *node = worker->node;
    struct trackers *trackers = node_state(node)->trackers;
    if (!may_be_outdated(worker)) {
        freshness_note_reads(node);
        return true;
    }
    if (!atomic_load(&trackers->may_be_cached) || atomic_load(&trackers->open_count) == 0) {
        return true;
    }
    if (!atomic_exchange(&trackers->is_visiting, true)) {
        trackers->visit = (struct visit){.run = invalidation_run, .context = node};
        stop_post(node, &trackers->visit);
    }
    return false;
}
