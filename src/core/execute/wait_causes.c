#include "core/execute/wait_causes.h"

static const struct {
    const char *name;
    const char *advice;
} causes[WAIT_CAUSES] = {
    [WAIT_FOR_LOG] = {"log", "The disk is slow or busy with other processes. With appendfsync "
                             "always, every write waits for an fsync."},
    [WAIT_FOR_QUORUM] =
        {"quorum",
         "Replicas are slow to acknowledge writes. INFO replication shows which one is lagging."},
    [WAIT_FOR_MOVE] = {"move", "Writes were paused while their slots or keys were migrated to "
                               "another node. CLUSTER GETSLOTMIGRATIONS lists slot migrations."},
    [WAIT_FOR_MEMORY] =
        {"memory",
         "Writes waited for eviction to free memory; raise maxmemory. With tiered storage "
         "(cold-size-max), they wait for values to be written to disk; use a faster disk."},
    [WAIT_FOR_SNAPSHOT] = {"snapshot", "Writes were delayed by a slow snapshot or full sync. Check "
                                       "the disk and the network connection to the replica."},
    [WAIT_FOR_PAUSE] =
        {"pause",
         "Clients were paused by CLIENT PAUSE, FAILOVER or SHUTDOWN. CLIENT UNPAUSE ends a pause."},
    [WAIT_FOR_STORE] = {"store", "Slow commands from other clients held the lock on the requested "
                                 "keys. SLOWLOG GET shows them."},
    [WAIT_FOR_LOADING] = {"loading", "The node was loading its data at startup."},
    [WAIT_FOR_CLUSTER] = {"cluster", "The node had to confirm its role with the cluster's voting "
                                     "nodes (lease renewal). Check the "
                                     "network, and tarn_cluster_weakness in INFO cluster."},
    [WAIT_FOR_TRANSACTION] = {"transaction", "The keys were locked by cross-shard transactions. "
                                             "CLUSTER TRANSACTIONS lists the open transactions."},
    [WAIT_FOR_COLD] = {"cold", "Values had to be read from tiered storage (cold-dir). Raise "
                               "maxmemory, or use a faster disk."},
};

const char *wait_cause_name(enum wait_cause cause) {
    return causes[cause].name;
}

const char *wait_cause_advice(enum wait_cause cause) {
    return causes[cause].advice;
}
