/* Levels of core/store/features.h in a simulated cluster whose nodes are of two versions: what the
 * group may write every node of its map knows, at any time; and when all have been upgraded, it may
 * write what they know. */
#ifndef TARN_TESTS_SIMULATION_CLUSTER_FEATURES_H
#define TARN_TESTS_SIMULATION_CLUSTER_FEATURES_H

#include "tests/simulation/cluster_world.h"

/* Gives every third node the oldest level. Call it before the nodes start. */
void features_mix(struct world *world);
/* At each turn, while there are faults: checks the level of one node. */
void features_turn(struct world *world);
/* When the faults stop: who was reset or forgotten may not come back to a cluster that writes what
 * it does not know, so it is upgraded. */
void features_heal(struct world *world);
/* Where nothing fails: the nodes are upgraded one by one. */
void features_rise(struct world *world, uint64_t limit_ms);

#endif
