#include "core/health/health_rules.h"

#include "core/health/health_conditions.h"

#define RULE(level, name, heading, advice)                                                         \
    .severity = (level), .code = (name), .title = (heading), .explanation = (advice)
#define CRITICAL(name, heading, advice) RULE(HEALTH_CRITICAL, name, heading, advice)
#define WARNING(name, heading, advice) RULE(HEALTH_WARNING, name, heading, advice)
#define NOTE(name, heading, advice) RULE(HEALTH_NOTE, name, heading, advice)
#define IF_POSITIVE(name) .applies = health_field_is_positive, .field = (name)
#define IF_EQUAL(name, text) .applies = health_field_equals, .field = (name), .value = (text)
#define PERCENT(number) .threshold = (number), .unit = "%"
#define SECONDS(number) .threshold = (number), .unit = "seconds"
#define OWN_ALERT(name, duration) .alert = (name), .alert_duration = (duration)

const struct health_rule health_rules[] = {
    [WEAKNESS_NO_MAP] =
        {
            CRITICAL("no_map",
                     "The node is joining a cluster and has not received the cluster topology yet",
                     nullptr),
            .alert = "TarnClusterWeakness",
        },
    [WEAKNESS_TWO_CLUSTERS] =
        {
            CRITICAL("two_clusters",
                     "The cluster was re-created by CLUSTER OVERRIDE, but the old cluster is still "
                     "running",
                     "both may accept writes for the same slots, unless the old nodes are fenced. "
                     "Stop the "
                     "new cluster if it is a drill. Otherwise, merge them: run tarn-cluster "
                     "recover with a "
                     "node of each. The new cluster's data is kept, and writes that only the old "
                     "cluster "
                     "accepted are saved in divergence/"),
            .alert = "TarnClusterWeakness",
        },
    [WEAKNESS_NO_MAJORITY] =
        {
            CRITICAL(
                "no_majority", "No majority of the voters is reachable",
                "failover and cluster topology changes are not possible. Start the missing nodes. "
                "If the voters' "
                "addresses have changed, run CLUSTER MEET on one node with each new address. If "
                "the voters are permanently lost, run tarn-cluster recover"),
            .alert = "TarnClusterWeakness",
        },
    [WEAKNESS_SHARD_DOWN] =
        {
            CRITICAL("shard_down",
                     "A primary has failed, and no replica can be promoted "
                     "without risking the loss of acknowledged writes",
                     "its slots are unavailable until it returns. If it is "
                     "permanently lost, run tarn-cluster recover"),
            .alert = "TarnClusterWeakness",
        },
    [WEAKNESS_NO_QUORUM] =
        {
            CRITICAL("no_quorum", "The write quorum cannot be reached",
                     "clients of this shard get NOQUORUM or NOREPLICAS errors. Start the missing "
                     "replicas. If they are permanently lost, run tarn-cluster recover"),
            .alert = "TarnClusterWeakness",
        },
    [WEAKNESS_DISK_FULL] =
        {
            CRITICAL("disk_full",
                     "The disk is full, or the append-only log has reached log-size-max",
                     "an affected primary rejects writes, and an affected replica falls "
                     "behind. Free some disk space, delete data, or raise log-size-max"),
            .alert = "TarnClusterWeakness",
        },
    [WEAKNESS_DISK_FAILS] =
        {
            CRITICAL("disk_fails", "The disk fails with I/O errors",
                     "an affected primary rejects writes, and an affected replica "
                     "falls behind. See the node's server log for the error. A "
                     "disk that does not respond also counts as failing"),
            .alert = "TarnClusterWeakness",
        },
    [WEAKNESS_DISK_LOW] =
        {
            WARNING("disk_low", "The disk is nearly full",
                    "snapshots and writes will soon fail. Free some disk space"),
            .alert = "TarnClusterWeakness",
            .applies = health_lacks_disk_for_data,
            PERCENT(10),
        },
    [WEAKNESS_HALF_MOVED] =
        {
            WARNING("half_moved", "Slots are half moved",
                    "a slot migration is unfinished, so clients get ASK and TRYAGAIN errors. If no "
                    "tool is still migrating the slots, run tarn-cluster heal"),
            .alert = "TarnClusterWeakness",
        },
    [WEAKNESS_FEW_VOTERS] =
        {
            WARNING("few_voters", "Fewer than three voters",
                    "automatic failover is not possible if the voting node fails. "
                    "Run at least three nodes"),
            .alert = "TarnClusterWeakness",
        },
    [WEAKNESS_VOTERS_TOGETHER] =
        {
            WARNING("voters_together", "Most of the voters are in one zone or on one host",
                    "automatic failover is not possible if that zone or host fails. Add nodes in a "
                    "third zone or on a third host, or lower cluster-voters"),
            .alert = "TarnClusterWeakness",
        },
    [WEAKNESS_SINGLE_COPY] =
        {
            WARNING("single_copy", "The data has a single copy",
                    "no replica is in sync, so losing the primary would lose its "
                    "data. Start or add a replica"),
            .alert = "TarnClusterWeakness",
        },
    [WEAKNESS_ONE_ZONE] =
        {
            WARNING("one_zone", "The loss of one zone would stop a shard",
                    "too many of the shard's nodes are in the same zone. Run "
                    "tarn-cluster check for the remedy"),
            .alert = "TarnClusterWeakness",
        },
    [WEAKNESS_ONE_HOST] =
        {
            WARNING("one_host", "The loss of one host would stop a shard",
                    "unless this is a test cluster, spread the shard's nodes over more hosts"),
            .alert = "TarnClusterWeakness",
            .concerns_cluster = true,
            .applies = health_has_only_one_host,
            .is_note_if_applies = true,
        },
    [WEAKNESS_USERS_DIFFER] =
        {
            WARNING("users_differ", "Some nodes have other users than the rest",
                    "their ACLs differ, so they may reject clients that other nodes "
                    "accept. Run tarn-cluster users to see the differences"),
            .alert = "TarnConfigDiffers",
        },
    [WEAKNESS_OPTIONS_DIFFER] =
        {
            WARNING("options_differ", "Some nodes have other options than the rest",
                    "critical options differ, so these nodes store or serve data "
                    "differently. Run tarn-cluster config to see the differences"),
            .alert = "TarnConfigDiffers",
        },
    [WEAKNESS_HOME_UNREACHABLE] =
        {
            CRITICAL(
                "home_unreachable", "The standby site cannot reach a leader in the home site",
                "this node's data may be stale. Check the home site and the link to it. If the "
                "home site is lost, run tarn-cluster site promote"),
            .alert = "TarnHomeSiteUnreachable",
        },
    [WEAKNESS_AWAITS_CONTACT] =
        {
            CRITICAL(
                "site_awaits_contact", "This site has restarted and cannot reach the other site",
                "no primary is elected, because the other site may have been promoted. Restore "
                "the link or, if that site was not promoted, run tarn-cluster site detach"),
            .alert = "TarnClusterWeakness",
        },
    [WEAKNESS_SWITCHOVER] =
        {
            WARNING(
                "switchover_unfinished", "A switchover is unfinished",
                "the cluster depends on both sites until it ends. Run tarn-cluster check for the "
                "cause, or tarn-cluster site switch to turn back"),
            .alert = "TarnClusterWeakness",
        },
    [WEAKNESS_NO_STANDBY_COPY] =
        {
            WARNING("no_standby_copy",
                    "The standby site has no complete and reachable copy of a shard",
                    "losing the home site could lose the shard's data. Check the link between the "
                    "sites, start or add a standby node, or wait for its full sync"),
            .alert = "TarnClusterWeakness",
        },
    [WEAKNESS_FEW_STANDBY_NODES] =
        {
            WARNING(
                "few_standby_nodes", "The standby site has too few nodes for a shard",
                "it needs write-quorum nodes to accept writes after a promotion, and at least two "
                "to keep a copy during a full sync. Start the missing nodes, or run tarn-cluster "
                "site add"),
            .alert = "TarnClusterWeakness",
        },

    /* Membership. A row without an explanation has that of the cluster member, or only a detail. */
    {CRITICAL("raft_log_fails", "The Raft log cannot be written", nullptr)},
    {CRITICAL("fenced", "The node is fenced", nullptr)},
    {CRITICAL("superseded", "A recovered cluster has fenced the node", nullptr)},
    {CRITICAL("removed_as_lost", "The node was removed as lost", nullptr)},
    {CRITICAL("drill_suspected", "A second cluster is running", nullptr)},
    {CRITICAL("waiting_for_peers", "The node is waiting for its cluster-peers", nullptr),
     .applies = health_awaits_peers},
    {CRITICAL("removed", "The node was removed from its cluster",
              "run tarn-cluster check for the steps to rejoin"),
     IF_EQUAL("cluster_peers_state", "removed")},
    {CRITICAL("unowned_slots", "Some slots have no owner",
              "assign them with tarn-cluster, or with CLUSTER ADDSLOTS"),
     .concerns_cluster = true, .applies = health_has_unowned_slots},
    {WARNING("node_failed", "A node has failed", "start it again, or remove it with tarn-cluster"),
     .concerns_cluster = true, .applies = health_has_failed_nodes, .alert = "TarnDown"},
    {WARNING("cannot_reconnect", "New connections between nodes fail", nullptr),
     .alert = "TarnClusterWeakness"},
    {WARNING("no_successor", "No replica would take over automatically from this primary",
             "all of its replicas have cluster-replica-no-failover"),
     .applies = health_lacks_successor},
    {WARNING("migration_retried", "A slot migration from this node is being tried again",
             "check the server logs of both nodes"),
     .applies = health_retries_migration},
    {NOTE("quorum_lowered", "The write quorum is still lowered",
          "the shard has enough nodes again. Run tarn-cluster check for the remedy"),
     .applies = health_has_lowered_quorum, OWN_ALERT("TarnQuorumLowered", "10m")},

    /* The process. */
    {CRITICAL("worker_stuck", "A worker is not responding",
              "a long-running command or script is blocking its clients"),
     .applies = health_has_stuck_worker, .alert = "TarnWorkerStuck"},
    {WARNING("loading", "The data is being loaded",
             "clients receive LOADING errors until loading is complete"),
     IF_POSITIVE("loading")},
    {WARNING("clients_near_limit", "Client connections are near maxclients",
             "close idle connections, or raise maxclients"),
     .applies = health_has_many_clients, PERCENT(90), OWN_ALERT("TarnClientsNearLimit", "5m")},
    {WARNING("certificate_expiring", "A certificate expires soon", "replace it"),
     .applies = health_has_expiring_certificate, .threshold = 14, .unit = "days",
     OWN_ALERT("TarnCertificateExpiring", "5m")},
    {NOTE("restarting", "The node restarts repeatedly",
          "unless this was planned, check its server log and its memory limit"),
     .applies = health_restarts_often, .threshold = HEALTH_RESTARTS_MAX, .unit = "per hour",
     .alert = "TarnRestarting"},

    /* Memory and tiered storage. */
    {CRITICAL("container_memory", "The container is near its memory limit",
              "the kernel kills a server that reaches the limit. Raise the limit, or set a lower "
              "maxmemory"),
     .applies = health_fills_container, PERCENT(HEALTH_CONTAINER_PERCENT),
     OWN_ALERT("TarnContainerMemory", "1m")},
    {CRITICAL(
         "container_unguarded",
         "The container is near its memory limit, and maxmemory does not protect it",
         "the kernel kills a server that reaches the limit. Set maxmemory 75%, or raise the limit"),
     .applies = health_fills_unguarded_container, PERCENT(75), .alert = "TarnContainerMemory"},
    {NOTE("maxmemory_missing", "The data can outgrow the container's memory limit",
          "set maxmemory 75%, so that the kernel does not kill the server"),
     .applies = health_is_unguarded},
    {CRITICAL("memory_full", "Memory is full, so writes are refused",
              "raise maxmemory, or delete data"),
     .applies = health_exceeds_maxmemory, .alert = "TarnMemoryNearLimit"},
    {WARNING("memory_low", "Memory is nearly full",
             "writes fail at maxmemory, because maxmemory-policy can evict too few keys. Raise the "
             "limit, or delete data"),
     .applies = health_fills_maxmemory, PERCENT(90), OWN_ALERT("TarnMemoryNearLimit", "5m")},
    {NOTE("replica_too_small", "The replica's data exceeds its maxmemory",
          "as a primary, it would evict keys or reject writes. Raise its maxmemory"),
     .applies = health_exceeds_maxmemory_as_replica, PERCENT(105),
     OWN_ALERT("TarnReplicaTooSmall", "5m")},
    {CRITICAL("cold_fails", "Writes to tiered storage are failing",
              "maxmemory-policy applies meanwhile. See the server log for the error"),
     IF_EQUAL("tarn_cold_status", "write_error"), .alert = "TarnColdWritesFailing"},
    {WARNING("cold_low", "Tiered storage is nearly full",
             "writes are refused at the limit. Raise cold-size-max, or free some disk space"),
     .applies = health_fills_cold_storage, PERCENT(90), OWN_ALERT("TarnColdNearLimit", "5m")},
    {WARNING("cold_keys_fill_memory", "Memory is full of data that cannot move to tiered storage",
             "writes are refused at maxmemory. Raise it, or add a shard"),
     .applies = health_fills_memory_with_keys, PERCENT(90), .alert = "TarnColdKeysFillMemory"},

    /* Persistence. */
    {CRITICAL("writes_refused", "Writes are refused",
              "free some disk space, or raise log-size-max"),
     IF_POSITIVE("tarn_log_is_at_max"), .alert = "TarnWritesRefused"},
    {CRITICAL("log_fails", "The append-only log cannot be written",
              "see the server log for the error"),
     IF_EQUAL("aof_last_write_status", "err"), .alert = "TarnLogFailing"},
    {CRITICAL("snapshot_failed", "The last snapshot failed",
              "see the server log for the error, then run BGSAVE"),
     IF_EQUAL("rdb_last_bgsave_status", "err"), .alert = "TarnSnapshotFailed"},
    {NOTE("rewrite_failed", "The last snapshot to trim the append-only log failed",
          "see the server log for the error, then run BGREWRITEAOF"),
     .applies = health_has_failed_rewrite, .alert = "TarnSnapshotFailed"},
    {CRITICAL("files_missing", "Data files were deleted, altered or moved",
              "a restart would lose data. Keep the node running while it saves them again, and see "
              "its server log"),
     IF_POSITIVE("tarn_files_missing"), .alert = "TarnFilesMissing"},
    {WARNING("log_near_limit", "The append-only log is near log-size-max",
             "a primary rejects writes at the limit, and a replica stops. Raise it, or free some "
             "disk space"),
     .applies = health_fills_log, PERCENT(75), OWN_ALERT("TarnLogNearLimit", "1m")},
    {NOTE("disk_space", "Little of the disk is free",
          "writes and snapshots will fail when it is full"),
     .applies = health_fills_disk, PERCENT(10), OWN_ALERT("TarnDiskLow", "5m")},
    {NOTE("files_deleted", "Data files were deleted, altered or moved while the server was running",
          "they are complete again, but point-in-time recovery may not cover earlier writes. Find "
          "the process that did this"),
     .applies = health_has_replaced_files, .alert = "TarnFilesDeleted"},
    {NOTE("log_disabled", "The append-only log is disabled",
          "a crash loses the writes since the last snapshot. Set appendonly yes to persist every "
          "write"),
     .applies = health_is_alone_without_log},

    /* Replication. */
    {CRITICAL("replica_disconnected", "The replica has no connection to its primary",
              "check its server log"),
     .applies = health_lacks_primary, SECONDS(10), OWN_ALERT("TarnReplicaLinkDown", "1m")},
    {CRITICAL("sync_unsaved", "The replica cannot finish its full sync",
              "it could not save the data. Check its server log and its disk"),
     .applies = health_cannot_save_sync, .alert = "TarnSnapshotFailed"},
    {CRITICAL("rescue_fails", "The replica cannot save a rescue snapshot",
              "its primary may have lost data, and it replicates nothing until its own copy is "
              "saved. Keep it running, and free some disk space"),
     IF_POSITIVE("tarn_rescue_failing"), .alert = "TarnRescueFailing"},
    {WARNING("replica_lagging", "A replica of this primary is lagging",
             "a failover could lose the writes that the replica lacks. Check the replica's disk "
             "and network"),
     .applies = health_lags, .field = "tarn_replica_lag_max_ms", SECONDS(5),
     OWN_ALERT("TarnReplicaLagging", "2m")},
    {WARNING("standby_lagging", "The standby site is lagging behind this primary",
             "a promotion would lose the writes that the site lacks"),
     .applies = health_lags, .field = "tarn_site_lag_ms", SECONDS(5),
     OWN_ALERT("TarnSiteLagging", "2m")},
    {NOTE("not_in_sync", "The replica is not in sync yet", "it cannot take over until it is"),
     .applies = health_is_syncing},
    {NOTE("divergence", "A failover or a sync discarded writes",
          "they may include acknowledged ones, and were saved in divergence files. See tarn-log "
          "diverged list"),
     IF_POSITIVE("tarn_divergence_effects"), .alert = "TarnDivergence"},
    {NOTE("rescue_snapshot", "A rescue snapshot has data that a primary may have lost",
          "run tarn-cluster check for the steps to restore it"),
     IF_POSITIVE("tarn_rescue_snapshots"), .alert = "TarnRescueSnapshot"},
    {NOTE("no_replica", "The data has a single copy",
          "no replica is connected, so losing this machine would lose the data"),
     .applies = health_is_alone_without_replica},

    /* The standalone and Sentinel ports. */
    {CRITICAL("transaction_stuck", "A cross-shard transaction keeps slots locked",
              "restart the shard that CLUSTER TRANSACTIONS lists on that node. If it is "
              "permanently lost, run tarn-cluster recover"),
     .applies = health_has_stuck_transaction, SECONDS(10), OWN_ALERT("TarnTransactionStuck", "0m")},
    {CRITICAL("forwarding_refused", "Requests cannot be forwarded",
              "give all nodes the same cluster-secret, and a supported version"),
     .applies = health_is_refused_by_owner, .alert = "TarnForwardingFails"},
    {WARNING("port_missing", "A port that other nodes have is not set",
             "restart the node with that option"),
     .applies = health_lacks_port},
    {WARNING(
         "scripts_failing", "Scripts fail across shards",
         "use an unsharded database or a common hash tag. Run tarn-cluster scripts for the steps"),
     .concerns_cluster = true, IF_POSITIVE("tarn_cluster_failing_scripts"),
     .alert = "TarnScriptsCrossShards"},
};

const size_t health_rules_count = sizeof(health_rules) / sizeof(health_rules[0]);

const char *health_severity_name(enum health_severity severity) {
    static const char *const names[] = {
        [HEALTH_CRITICAL] = "critical", [HEALTH_WARNING] = "warning", [HEALTH_NOTE] = "note"};
    return names[severity];
}
