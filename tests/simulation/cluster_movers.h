/* The sources and targets of moves on simulated nodes: the production steps (core/moves/move.h),
 * with data of cluster_streams.h. Their links deliver bytes late and in pieces, stand still while
 * the network is cut, and tell their end late or never. A step may see its node's map late.
 *
 * What is checked: the digests of a batch never differ, and no side calls a message of the other
 * one damaged or out of its turn. One thread.
 */
#ifndef TARN_TESTS_SIMULATION_CLUSTER_MOVERS_H
#define TARN_TESTS_SIMULATION_CLUSTER_MOVERS_H

#include "tests/simulation/cluster_streams.h"

struct movers;

struct movers *movers_new(struct slots *slots);
void movers_free(struct movers *movers);

/* Behind each turn of the world. */
void movers_turn(struct movers *movers);

/* The id of the move with that number. */
void movers_name(unsigned char id[MAP_ID_BYTES], uint64_t number);

/* Finds a source in this stage that has a link. False: there is none. */
struct mover_pair {
    struct node *source;
    struct node *target;
};
bool movers_find(const struct movers *movers, enum move_source_stage stage,
                 struct mover_pair *pair);
/* Breaks all links of the node. */
void movers_break_links(struct movers *movers, const struct node *node);
/* Whether the node has begun to take a batch. */
bool movers_is_taking(const struct movers *movers, const struct node *node);
/* Whether every step has ended. */
bool movers_are_idle(const struct movers *movers);

#endif
