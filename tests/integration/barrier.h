/* Barriers: waits until a group of servers has reached a steady state.
 *
 *     nodes_meet(nodes, 3);
 *     ... CLUSTER ADDSLOTSRANGE, CLUSTER REPLICATE ...
 *     barrier_cluster(nodes, 3);
 *
 * Each barrier takes an array of running servers and its length, and opens its own connections.
 * Use a barrier at the end of set-up. Do not put one between a command and the check of something
 * that the command's reply guarantees.
 */
#ifndef TARN_TESTS_INTEGRATION_BARRIER_H
#define TARN_TESTS_INTEGRATION_BARRIER_H

#include "tests/integration/server.h"

/* Waits until all nodes report the same members, roles, epochs and slot owners. */
#define barrier_topology(...) barrier_topology_with(PATIENCE, __VA_ARGS__)
void barrier_topology_with(struct patience patience, const struct server *nodes, size_t count);

/* Waits until each replica is linked, and has applied what its primary had before the call. The
 * primaries must be in the array, each before its replicas if there is a chain. Also works without
 * a cluster. */
#define barrier_replicas(...) barrier_replicas_with(PATIENCE, __VA_ARGS__)
void barrier_replicas_with(struct patience patience, const struct server *servers, size_t count);

/* Waits until INFO cluster, which a node refreshes periodically, shows the same leader and the
 * final number of voters on all nodes. The array must be the complete cluster. */
#define barrier_counters(...) barrier_counters_with(PATIENCE, __VA_ARGS__)
void barrier_counters_with(struct patience patience, const struct server *nodes, size_t count);

/* All of the above. In addition, each node reports cluster_state:ok and knows that all replicas are
 * in sync. Skips the counters for fewer than three nodes, where no voter is added. */
#define barrier_cluster(...) barrier_cluster_with(PATIENCE, __VA_ARGS__)
void barrier_cluster_with(struct patience patience, const struct server *nodes, size_t count);

#endif
