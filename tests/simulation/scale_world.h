/* A large cluster in one process: members (core/cluster/member/member.h) with disks in memory, on a
 * network that takes a millisecond and loses nothing between nodes that run. Nodes hold no data, so
 * each replica has all that its primary has. cluster_world.h is the one with faults of all kinds.
 *
 * The cluster begins as one that has been running and was just started: each shard has a primary
 * and a replica, and all nodes have the same map on their disks. Further nodes begin alone.
 *
 * Traffic is counted as the bus would carry it: in frames (core/cluster/member/bus/bus_link.h), and
 * with the pings of idle links. One thread.
 */
#ifndef TARN_TESTS_SIMULATION_SCALE_WORLD_H
#define TARN_TESTS_SIMULATION_SCALE_WORLD_H

#include "base/random.h"
#include "core/cluster/map/map_change.h"
#include "core/cluster/member/member.h"

#define SCALE_SHARD_NODES 2

/* Sent and received. */
struct scale_traffic {
    uint64_t messages;
    uint64_t bytes;
    uint64_t pings;        /* of the messages */
    uint64_t processor_ns; /* of a node that is timed */
};

struct scale_node {
    struct scale_world *world;
    uint16_t number;
    struct raft_id id;
    struct disk disk;
    struct member *member; /* NULL: it is down */
    uint64_t draws;
    struct map *map;
    enum member_role_kind role;
    uint64_t epoch;
    struct raft_id primary; /* that it follows */
    uint64_t lease_until_ms;
    bool has_role; /* that its replication has not reported yet */
    bool has_map;  /* whose moves it has not looked at yet */
    bool is_to_be_measured;
    unsigned char committed[MAP_ID_BYTES]; /* the last move whose commit it has proposed */
    bool has_targets;                      /* that it has not dialed yet */
    uint64_t report_ms;                    /* its replication reports next */
    uint64_t tick_ms;
    struct buffer inboxes[2]; /* of this turn and of the next, by the parity of the time */
    uint32_t *sent_ms;        /* by node: something was last sent there; 0: there is no link */
    struct scale_traffic traffic;
    bool is_timed;
};

struct scale_world {
    uint64_t seed;
    struct random random;
    uint64_t now_ms;
    struct scale_node *nodes;
    uint16_t count;
    struct member_settings settings;
    uint64_t moves;                                   /* that were committed */
    size_t wishes;                                    /* that wait for their answers */
    bool shows_log;                                   /* CLUSTER_SIMULATION_LOG is set */
    struct member_target targets[MEMBER_TARGETS_MAX]; /* of the node that dials */
    const char *broken;                               /* NULL, or what does not hold */
};

/* The first `members` nodes are the cluster. All nodes run. */
struct scale_world *scale_new(uint64_t seed, uint16_t members, uint16_t count);
void scale_free(struct scale_world *world);
bool scale_that(struct scale_world *world, bool holds, const char *what);

/* Time goes on by a millisecond. */
void scale_turn(struct scale_world *world);

void scale_start(struct scale_node *node);
/* The node's host dies: nobody is told. */
void scale_stop(struct scale_node *node);

/* Sets cluster-rebalance on all nodes. All slots are alike in size, and a move takes no time. */
void scale_balance(struct scale_world *world, enum balance_mode mode);

/* Wishes. An error as the answer breaks the world. */
void scale_meet(struct scale_node *node, const struct scale_node *other);
void scale_propose(struct scale_node *node, const struct map_change *change);

bool scale_serves(const struct scale_node *node);
/* NULL: nobody leads. */
struct scale_node *scale_leader(const struct scale_world *world);
/* The node with this id. */
struct scale_node *scale_node_of(const struct scale_world *world, const unsigned char *id);

#endif
