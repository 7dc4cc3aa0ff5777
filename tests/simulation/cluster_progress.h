/* One partly broken node: its heartbeats continue, but its disk or its replication does not. */
#ifndef TARN_TESTS_SIMULATION_CLUSTER_PROGRESS_H
#define TARN_TESTS_SIMULATION_CLUSTER_PROGRESS_H

#include "tests/simulation/cluster_world.h"

#define PROGRESS_PAUSE_MS_MAX 5000

/* Gives a random node a hung disk, a slow disk, no replication link, or a link that it does not
 * read. The topology changes meanwhile, so that all nodes write their Raft logs. Checks that
 *  1. the node's shard completes a cross-shard write at least every PROGRESS_PAUSE_MS_MAX, and
 *  2. only the hung disk of a primary causes a failover, and only one.
 * Then ends the fault. Each shard must have more in-sync members than its write quorum. */
void progress_break_node(struct world *world);

#endif
