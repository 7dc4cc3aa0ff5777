#include "node/replication/pacing_facts.h"

#include "node/replication/following/replica.h"
#include "node/snapshot/replication.h"
#include "node/snapshot/saving.h"
#include "node/worker/slots/pacer.h"
#include "node/worker/state/cluster.h"

static uint64_t lower(uint64_t one, uint64_t other) {
    return one < other ? one : other;
}

/* Whether some replica of this node's shard could be promoted automatically. */
static bool has_successor(const struct cluster *cluster) {
    const struct map *map = cluster->map;
    for (uint32_t i = 0; i < map->nodes_count; i++) {
        const struct map_node *other = &map->nodes[i];
        if (i != cluster->myself && other->shard == map->nodes[cluster->myself].shard &&
            other->is_in_sync && !other->has_failed && !other->no_failover) {
            return true;
        }
    }
    return false;
}

/* Whether writes are held or refused until a snapshot advances. */
static bool do_writes_wait(const struct node *node) {
    bool is_held = false;
    for (uint32_t i = 0; i < node->worker_count; i++) {
        is_held |= atomic_load(&node->workers[i]->cutting.awaits_chunk);
    }
    return is_held || node_log_is_at_max(node) || node_has_flag(node, NODE_REFUSES_WRITES);
}

/* Adds the full syncs, and the lag of the slowest receiver with the limit that applies to it. */
static void read_receivers(struct server *server, const struct saving_usage *usage,
                           struct cpu_budget_facts *facts) {
    const struct node_state *state = node_state(&server->node);
    const struct replication_settings settings = replication_settings(server->replication);
    const struct replication_demand demand = replication_demand(server->replication);
    const uint64_t end = state->log == NULL ? 0 : oplog_end_position(state->log);
    facts->is_syncing = demand.is_syncing;
    facts->lag_bytes = end > demand.needs ? end - demand.needs : 0;
    if (state->log_memory == NULL) {
        facts->lag_bytes_max = demand.feeds_site ? usage->site_lag_bytes_max : usage->lag_bytes_max;
    } else {
        facts->lag_bytes_max = settings.memory_bytes_max > settings.backlog_bytes
                                   ? settings.memory_bytes_max
                                   : settings.backlog_bytes;
    }
    if (demand.is_syncing_redis) {
        facts->lag_bytes_max = lower(facts->lag_bytes_max,
                                     lower(settings.behind_bytes_max, settings.behind_bytes_soft));
    }
}

void pacing_facts_cron(struct server *server) {
    const struct node *node = &server->node;
    struct saving *saving = atomic_load(&server->saving);
    struct cpu_budget_facts facts = {
        .is_shutting_down = atomic_load(&server->is_shutting_down),
        .has_requests = saving != NULL && pacer_has_requests(node->pacer),
    };
    if (facts.has_requests) {
        const struct saving_usage usage = saving_disk_usage(saving);
        facts.wal_bytes = usage.bytes;
        facts.wal_bytes_max = usage.bytes_max;
        facts.is_in_cutover = cluster_holds_slots(node->cluster);
        facts.do_writes_wait = do_writes_wait(node);
        facts.lacks_quorum =
            replication_lacks_replicas(server) ||
            (quorum_is_awaited(&node->quorum) && quorum_connected(&node->quorum) == 0);
        const unsigned signs = replica_signs(server->replica);
        facts.lacks_base = node_state(node)->is_replica && (signs & REPLICA_WHOLE) != 0 &&
                           (signs & REPLICA_LACKS_BASE) != 0;
        facts.lacks_successor = node->cluster != NULL && !has_successor(node->cluster);
        read_receivers(server, &usage, &facts);
    }
    pacer_review(node->pacer, cpu_budget_exemptions(&facts));
}
