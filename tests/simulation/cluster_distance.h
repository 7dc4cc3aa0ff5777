/* Simulated clusters whose zones or sites are far apart. The bus has the latency of raft_network.h.
 * This module gives replication links the same latency, and models the server's rules for sites:
 *
 *  1. The server's map_link.h decides which links are allowed.
 *  2. A head that is held back receives only the WAL that all heirs have.
 *  3. A replica feeds others only while it receives the WAL itself. A node that is ahead of such a
 *     source waits for it.
 *  4. A remote node outside the in-sync set syncs its WAL late.
 *  5. A replica reports the parts of a large write. A new link carries that write from its start.
 *
 * Only world.is_data_cut cuts these links, so the bus can fail without them.
 */
#ifndef TARN_TESTS_SIMULATION_CLUSTER_DISTANCE_H
#define TARN_TESTS_SIMULATION_CLUSTER_DISTANCE_H

#include "tests/simulation/cluster_world.h"

/* Starts all nodes and creates a cluster. The first nodes are the primaries. Node i and slot i
 * belong to shard i % shards. The replicas may still have to catch up. */
void distance_create_cluster(struct world *world, size_t shards);
/* Counts the primaries that serve, and have acknowledged a write after that time. */
size_t distance_count_writing(const struct world *world, uint64_t since_ms);
/* Runs one turn of a replica's link: see world.follow. */
void distance_follow(struct node *node);
/* Drops the unsynced end of a stopped node's WAL. */
void distance_lose_unsynced(struct node *node);

#endif
