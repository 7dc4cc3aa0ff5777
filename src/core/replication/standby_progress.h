/* Standby progress: what the other site has of a primary's shard (core/cluster/map/map_sites.h).
 * The cluster thread computes it, and slot migrations and clients wait for it. */
#ifndef TARN_REPLICATION_STANDBY_PROGRESS_H
#define TARN_REPLICATION_STANDBY_PROGRESS_H

#include <stdint.h>

struct standby_progress {
    /* The minimum over all nodes that a promotion could choose. UINT64_MAX: there is none. */
    uint64_t synced;    /* WAL offset */
    uint64_t map_index; /* of the topology on their disks */
    /* A promotion would keep the writes before this WAL offset. 0 while that is unknown. */
    uint64_t acknowledged;
    /* The WAL offset from which this node retains the WAL for the sites. UINT64_MAX: none. Unlike
     * the other fields, it is also set on replicas. */
    uint64_t retained_from;
};

/* The progress in a cluster with one site: migrations never wait. */
#define STANDBY_PROGRESS_NONE                                                                      \
    ((struct standby_progress){                                                                    \
        .synced = UINT64_MAX, .map_index = UINT64_MAX, .retained_from = UINT64_MAX})

#endif
