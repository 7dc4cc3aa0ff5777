#include "node/cluster/member_options.h"

#include "core/cluster/map/map_sites.h"
#include "node/worker/slots/node_capacity.h"

/* Clamps an option to 16 bits. */
static uint16_t small(int64_t number) {
    return (uint16_t)(number > UINT16_MAX ? UINT16_MAX : number);
}

/* Returns the balancer's settings. */
static struct balance_settings balance_read(const struct cluster_options *options) {
    return (struct balance_settings){
        .mode = (enum balance_mode)options->rebalance,
        .weight = small(options->rebalance_weight),
        .threshold_percent = small(options->rebalance_threshold),
        .moves_max = small(options->rebalance_moves),
        .period_ms = (uint32_t)options->rebalance_period_ms,
        .rate_max = (uint64_t)options->rebalance_rate,
    };
}

struct member_settings member_options_read(const struct options *options) {
    const struct cluster_options *cluster = &options->cluster;
    const struct worker_options *worker = &options->worker;
    struct member_settings settings = {
        .node_timeout_ms = (uint64_t)cluster->node_timeout_ms,
        .voters = small(cluster->voters),
        .quorum = small(worker_options_quorum(worker)),
        .awaits_heirs = worker->write_quorum == WRITE_QUORUM_AUTO && options->server.appendonly,
        .syncs_always =
            options->server.appendonly && options->server.appendfsync == APPEND_FSYNC_ALWAYS,
        .quorum_timeout_ms = (uint64_t)worker->write_quorum_timeout,
        .min_replicas = options->worker.min_replicas_max_lag == 0
                            ? 0
                            : small(options->worker.min_replicas_to_write),
        .no_failover = cluster->replica_no_failover,
        .migrates_replicas = cluster->allow_replica_migration,
        .migration_barrier = small(cluster->migration_barrier),
        .memory = node_capacity_options(&options->store),
        .balance = balance_read(cluster),
        .requires_full_coverage = cluster->require_full_coverage,
    };
    map_site_name_set(settings.site, span_of_string(cluster->site));
    return settings;
}
