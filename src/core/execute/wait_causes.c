#include "core/execute/wait_causes.h"

static const struct {
    const char *name;
    const char *advice;
} causes[WAIT_CAUSES] = {
    [WAIT_FOR_LOG] = {"log", "The disk is slow, or other programs keep it busy. With appendfsync "
                             "always each write waits for a sync."},
    [WAIT_FOR_QUORUM] = {"quorum", "Replicas confirm late. INFO replication shows which one lags."},
    [WAIT_FOR_MOVE] = {"move", "Slots or keys are moving to another node, and their writes are "
                               "held. CLUSTER GETSLOTMIGRATIONS shows the moves of slots."},
    [WAIT_FOR_MEMORY] = {"memory", "Writes wait for evictions: raise maxmemory. With cold-size-max "
                                   "they wait until values are on disk: use a faster disk."},
    [WAIT_FOR_SNAPSHOT] = {"snapshot", "A snapshot or a replica's copy is written too slowly for "
                                       "the writes. Look at the disk, or at the replica's link."},
    [WAIT_FOR_PAUSE] = {"pause", "CLIENT PAUSE, FAILOVER or SHUTDOWN held the clients. CLIENT "
                                 "UNPAUSE ends a pause."},
    [WAIT_FOR_STORE] = {"store", "Long commands of other clients kept the keys' store busy. "
                                 "SLOWLOG GET shows them."},
    [WAIT_FOR_LOADING] = {"loading", "The node was loading its data after a start."},
    [WAIT_FOR_CLUSTER] = {"cluster", "The node had to hear from the voters first. Look at the "
                                     "network, and at tarn_cluster_weakness in INFO cluster."},
    [WAIT_FOR_TRANSACTION] = {"transaction",
                              "Transactions over several shards had pinned the keys. "
                              "CLUSTER TRANSACTIONS lists those that are open."},
    [WAIT_FOR_COLD] = {"cold", "Values had to be read from cold-dir. Raise maxmemory, or use a "
                               "faster disk."},
};

const char *wait_cause_name(enum wait_cause cause) {
    return causes[cause].name;
}

const char *wait_cause_advice(enum wait_cause cause) {
    return causes[cause].advice;
}
