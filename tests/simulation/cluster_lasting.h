/* Faults that never end. A cluster that only waits until its links are mended passes the other
 * runs; here it does not.
 *
 * At a random moment of a faulty time, the faults are frozen: nodes that are down may stay down,
 * and links stay broken for good. A link may be broken in one direction, and for data alone. From
 * then on a shard must never go without a confirmed write for LASTING_PAUSE_MS_MAX, if
 *
 *   1. the core exists: nodes that reach each other on the bus, through any others, and that
 *      include a majority of the voters; and
 *   2. its primary is in the core and has data links to enough nodes of the core for its quorum;
 *      or the core has enough other members for an election, and each of them has such links.
 *
 * With a quorum of 2 it is enough that one of these members has such a link, if no replica holds
 * more of the log. Successors are tried in turn, so each member without a link adds
 * LASTING_ATTEMPT_MS.
 *
 * With a quorum of 1, a shard is exempt if a node outside the core is about to win an election with
 * a longer log. The winner may then acknowledge writes alone, so no other node can replace it.
 *
 * All this is judged at the moment of the freeze. So a cluster cannot get rid of its duty by
 * dropping members. The idea is that of the liveness mode of TigerBeetle's simulator.
 */
#ifndef TARN_TESTS_SIMULATION_CLUSTER_LASTING_H
#define TARN_TESTS_SIMULATION_CLUSTER_LASTING_H

#include "tests/simulation/cluster_world.h"

#define LASTING_PAUSE_MS_MAX 3000
#define LASTING_ATTEMPT_MS UINT64_C(1200)

struct lasting_figures {
    uint64_t shards;   /* that had to go on */
    uint64_t pause_ms; /* the longest of them without a confirmed write */
};

/* Breaks some links of one kind, besides those that are broken. */
void lasting_break_links(struct world *world);
/* Freezes the faults, and runs the cluster for twice the longest pause. */
void lasting_freeze(struct world *world, struct lasting_figures *figures);

#endif
