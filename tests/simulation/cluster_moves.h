/* A simulated cluster whose slots move all the time. An operator begins and cancels moves, gives
 * replicas to other shards, and adds a new node. Beside the world's own faults, others are aimed at
 * each stage of a move: the source, the target, the leader or a replica is killed, frozen or cut
 * off, the move's link breaks, or the target's replicas fall behind.
 *
 * What is checked, beside cluster_slots.h and cluster_movers.h
 *   - a new node takes no batch before every node that has not failed has it in its map
 *   - when the faults stop, every move ends and no hold stays
 *   - then a new move completes at its first attempt
 * One thread.
 */
#ifndef TARN_TESTS_SIMULATION_CLUSTER_MOVES_H
#define TARN_TESTS_SIMULATION_CLUSTER_MOVES_H

#include "tests/simulation/cluster_world.h"

struct moves;

struct moves_figures {
    uint64_t slots; /* that changed their owner */
    uint64_t aimed; /* faults */
    uint64_t reads;
};

/* For a cluster whose shards serve. The world has made one
 * more node, which is not started. */
struct moves *moves_new(struct world *world);
/* Adds to the figures. */
void moves_free(struct moves *moves, struct moves_figures *figures);

/* One turn of the world, with moves and aimed faults. */
void moves_faulty_turn(struct moves *moves);
/* Once the faults have stopped: turns until all moves have ended, and the last checks. */
void moves_end(struct moves *moves, uint64_t limit_ms);

#endif
