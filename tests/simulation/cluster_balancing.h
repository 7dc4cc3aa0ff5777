/* The balancer in a simulated cluster. The members run the production code. This is the rest: a
 * model of the slots' bytes and loads, and sources that commit a move after the time that its rate
 * allows.
 *
 * Each turn checks that the moves keep to their budget.
 */
#ifndef TARN_TESTS_SIMULATION_CLUSTER_BALANCING_H
#define TARN_TESTS_SIMULATION_CLUSTER_BALANCING_H

#include "core/cluster/member/decisions/balance/member_balance.h"
#include "tests/simulation/cluster_world.h"

#define BALANCING_PERIOD_MS 250
#define BALANCING_SLOT_BYTES 10000

struct balancing {
    struct world *world;
    uint64_t bytes[SLOTS];
    uint64_t loads[SLOTS];  /* microseconds per second */
    uint64_t noise_percent; /* by which each measurement of a load differs */
    bool fails_moves;
    bool holds_moves;
    uint64_t moves;          /* that have begun so far */
    uint64_t newest_move_ms; /* when the last of them did */
    uint64_t spent_us[SLOTS];
    uint64_t spent_ms[SLOTS]; /* up to when */
};

/* Before the nodes start: all know moves, and have the weight 100. The balancer is off. The caller
 * frees it with memory_free(). */
struct balancing *balancing_new(struct world *world);
/* As CONFIG SET on all nodes would, with the weights that they have now. */
void balancing_configure(struct balancing *balancing, enum balance_mode mode);
/* In place of world_turn(). */
void balancing_turn(struct balancing *balancing);
void balancing_pass(struct balancing *balancing, uint64_t ms);

/* The leader's last report at this node; all zero if there is none. */
struct balance_report balancing_report(const struct node *node);
/* The sum of the bytes or loads of the slots of the node's shard, by the node's map. */
uint64_t balancing_sum(const struct node *node, const uint64_t *figures);

/* Another slot becomes hot, or a node gets another weight. */
void balancing_disturb(struct balancing *balancing);
/* Where nothing fails: all shards come near their shares, and then nothing moves any more. */
void balancing_come_to_rest(struct balancing *balancing, uint64_t limit_ms);

#endif
