/* Most voters are lost for good, and somebody overrides at a node that is left. Or they come back:
 * then there are two clusters, until somebody has them meet. */
#ifndef TARN_TESTS_SIMULATION_CLUSTER_OVERRIDE_H
#define TARN_TESTS_SIMULATION_CLUSTER_OVERRIDE_H

#include "tests/simulation/cluster_world.h"

/* In a cluster that agrees on its map. Checked is that the nodes that are left agree on one again,
 * of another group, within the limit, and each shard serves of whose set so many are left that
 * nothing that was acknowledged may be missing. With an odd seed, all nodes are upgraded first. */
void override_cluster(struct world *world, uint64_t limit_ms);

/* The lost nodes come back where they do not hear the others, and go on as the old cluster if they
 * can. Both sides take writes. When the partition ends, the old nodes must stop serving if the new
 * cluster serves and all are upgraded. Then a node of one side meets one of the other. Checked is
 * that all agree on one map again, that each shard serves, and that it has what the new cluster
 * acknowledged for it; where that did not serve it, what the old one did. The last thing in a
 * world. */
void rejoin_cluster(struct world *world, uint64_t limit_ms);

#endif
