/* The data of some slots in simulated clusters, and the clients that read and write it while the
 * slots move. A slot's content is one value, which stands for the list of all writes that led to
 * it. An entry of a server's log (cluster_server.h) may set a slot to a value.
 *
 * What is checked at each turn
 *   - a node serves a slot only if the newest map gives the slot to its shard
 *   - two primaries never send a client to each other
 *   - a read shows every write that a quorum has acknowledged. Whatever the quorum, it also shows
 *     every write that the slot had when it was moved last
 * One thread.
 */
#ifndef TARN_TESTS_SIMULATION_CLUSTER_SLOTS_H
#define TARN_TESTS_SIMULATION_CLUSTER_SLOTS_H

#include "core/moves/move.h"
#include "tests/simulation/cluster_world.h"

/* Slots 0 to DATA_SLOTS - 1 have data. */
#define DATA_SLOTS 12
#define DATA_NODES_MAX 12

/* An entry of the log that sets a slot. Value 0 is the empty slot. */
struct slot_record {
    bool is_there;
    bool is_request; /* a client's write, not part of a migration */
    uint16_t slot;
    uint32_t value;
};

struct slot_value {
    uint32_t parent; /* that the write was made on */
    uint32_t depth;
};

/* What a slot had when a commit of it was proposed. */
struct slot_handover {
    uint64_t move;  /* moves are numbered upwards */
    uint64_t fence; /* grows with each fence of the move */
    uint32_t value;
};

struct slots {
    struct world *world;
    struct map *newest;    /* of the cluster */
    struct buffer records; /* struct slot_record, by the number of the write */
    struct buffer values;  /* struct slot_value */
    struct buffer unsure;  /* uint64_t: clients' writes that no quorum has acknowledged yet */
    uint32_t promised[DATA_SLOTS];
    struct slot_handover handovers[DATA_SLOTS];
    enum move_hold holds[DATA_NODES_MAX][DATA_SLOTS];
    /* The index of the topology in which a primary found its copy of a slot stale, or 0. */
    uint64_t stale_indexes[DATA_NODES_MAX][DATA_SLOTS];
    uint64_t moved; /* slots that changed their owner */
    uint64_t reads;
};

/* Node 0 has the cluster's map. */
void slots_init(struct slots *slots, struct world *world);
void slots_free(struct slots *slots);

/* Whether the node's threads run, so that it can stop its workers. */
bool slots_node_runs(const struct node *node);
/* The epoch in which the node's workers act as a primary, or 0. */
uint64_t slots_node_epoch(const struct node *node);

/* What the entry at this place of the node's log does. */
struct slot_record slots_record(const struct slots *slots, const struct node *node, size_t place);
/* The slot's value in the node's log before that place. */
uint32_t slots_value(const struct slots *slots, const struct node *node, uint16_t slot, size_t end);
/* Whether the value has all writes of the earlier one. */
bool slots_includes(const struct slots *slots, uint32_t value, uint32_t earlier);
/* Returns the value without its last write. */
uint32_t slots_parent(const struct slots *slots, uint32_t value);
/* Appends an entry to the log of a primary. Returns the number of the write. */
uint64_t slots_set(struct slots *slots, struct node *node, uint16_t slot, uint32_t value);
/* Repeats another node's write. On another value than it was made on, it gives a wrong one. */
void slots_repeat(struct slots *slots, struct node *node, uint16_t slot, uint32_t value);

/* The node proposes this commit of the move with that number. */
void slots_hand_over(struct slots *slots, const struct node *node, uint64_t move,
                     const struct map_change *commit);

/* Behind each turn of the world: clients come, copies are dropped, and everything is checked. */
void slots_turn(struct slots *slots);
/* Once every shard serves: reads each slot. */
void slots_read_all(struct slots *slots);

#endif
