/* Nodes are lost, and those that are left go on by themselves. */
#ifndef TARN_TESTS_SIMULATION_CLUSTER_LOSSES_H
#define TARN_TESTS_SIMULATION_CLUSTER_LOSSES_H

#include "tests/simulation/cluster_world.h"

/* Each shard has a primary that serves of whose set so many nodes are left that nothing that was
 * acknowledged may be missing. */
bool all_serve_that_can(const struct world *world, const struct map *map);

/* Turns until as many nodes vote as can, where the fewest votes can be lost at once. */
void await_votes(struct world *world, uint64_t limit_ms);

/* In a cluster that is whole, and agrees on its map: a zone or host is lost, or two nodes at once,
 * or all nodes but one, one after the other; or all but one are told to stop, each soon after the
 * one before it; or all are, at once, and most of them come back. Checked is that within the limit
 * each time those that are left agree on a change, and all serve that can. Where the write
 * quorum keeps three voters, two nodes are left instead of one. Then the nodes are started again.
 */
void lose_nodes(struct world *world, uint64_t limit_ms);

#endif
