/* A cluster in one process and from one seed: members (core/cluster/member/member.h) with disks and
 * a network that fail, and around each a server (cluster_server.h).
 *
 * What holds at all times is checked at each turn
 *   - of a shard, no two nodes may serve at the same time
 *   - while a lease holds, nobody has succeeded
 *   - maps of the same group and index are the same, and no node's goes back: cluster_history.h
 * One thread.
 */
#ifndef TARN_TESTS_SIMULATION_CLUSTER_WORLD_H
#define TARN_TESTS_SIMULATION_CLUSTER_WORLD_H

#include "base/io/machine_clock.h"
#include "core/cluster/map/map_change.h"
#include "core/cluster/member/bus/duplicate.h"
#include "core/cluster/member/member.h"
#include "core/cluster/member/step/member_hints.h"
#include "tests/simulation/cluster_history.h"
#include "tests/simulation/cluster_server.h"
#include "tests/simulation/disk.h"
#include "tests/simulation/raft_network.h"

#define WORLD_NODES_MAX NETWORK_NODES_MAX
#define WORLD_TURN_MS 5
#define WORLD_ANSWERS_MAX 64
#define WORLD_LINK_SILENCE_MS 2000

struct answer {
    bool is_there;
    char error[MEMBER_ERROR_BYTES]; /* "": done */
};

/* A save of the Raft log that waits for the disk. */
struct pending_save {
    void (*run)(void *argument); /* NULL: none */
    void *argument;
    uint64_t began_ms;
};

struct node {
    struct world *world;
    size_t number;
    struct simulated_disk *simulated;
    struct disk disk;
    struct member *member; /* NULL: it is down */
    struct raft_id id;
    struct raft_id group;
    uint64_t starts;
    uint16_t features;   /* the level of its version; FEATURES_KNOWN unless a test lowers it */
    uint16_t port;       /* changes where it comes back with a new address */
    unsigned subnet;     /* part of its IP address */
    uint64_t clock_rate; /* thousandths of true time */
    uint64_t clock_base;
    uint64_t paused_until;
    bool stands;       /* the machine does, with its boot clock, while it is paused */
    uint64_t stood_ms; /* so far */
    struct machine_gauge gauge;
    uint64_t hangs_until; /* its workers; the other threads run */
    uint64_t down_until;
    bool is_linked[WORLD_NODES_MAX];
    uint64_t whole_ms[WORLD_NODES_MAX]; /* the link to that node was last seen not to be cut */
    struct duplicate_watch watches[WORLD_NODES_MAX]; /* of its links */
    uint64_t process;                                /* higher for a process that started later */
    bool has_left_bus;                               /* as a duplicate, until it restarts */
    struct map *map;
    bool was_wiped;             /* its disk was emptied or restored at some time */
    bool has_own_history;       /* it ran from an old disk, so its maps may differ and go back */
    enum member_role_kind role; /* as its member tells */
    uint64_t epoch;
    char warning[512]; /* the last one that it told */
    enum member_disk state_of_disk;
    struct member_capacity capacity;
    struct capacity memory;   /* world_settings() applies its options */
    uint64_t disk_latency_ms; /* of each write to the WAL or the Raft log; UINT64_MAX: it hangs */
    struct pending_save save;
    struct member_hints hints;
    uint16_t weight;        /* cluster-rebalance-weight */
    bool is_to_be_measured; /* its member waits for figures: cluster_balancing.h */
    struct member_peers_plan peers;
    char site[MAP_SITE_BYTES]; /* cluster-site */
    struct server server;
};

/* Sees each message of the bus. The functions may be NULL. */
struct bus_observer {
    void *context;
    void (*sent)(void *context, struct node *source, struct span bytes);
    void (*received)(void *context, struct node *target, struct span bytes);
};

struct world {
    uint64_t seed;
    struct random random;
    uint64_t now_ms;
    struct node *nodes;
    size_t count;
    size_t made;                     /* nodes: those behind `count` take no part */
    struct member_settings settings; /* fields of the same name in the world take precedence */
    uint16_t quorum;
    bool is_asynchronous; /* a quorum of 1 is write-quorum 1, and not auto */
    uint16_t voters;
    uint64_t node_timeout_ms; /* 0: the default */
    struct bus_observer observer;
    bool (*loses)(struct span message);   /* selects messages that never arrive, or NULL */
    void (*follow)(struct node *replica); /* replaces the instant replication links, or NULL */
    struct buffer histories;              /* the struct history of each write, from number 1 */
    bool migrates_replicas;
    struct balance_settings balance; /* of all nodes, but for the weight */
    size_t hosts;                    /* that nodes stand on in turn; 0: each has one of its own */
    bool shares_config;
    bool names_no_zones;
    bool hides_addresses;   /* nodes are told no address of their own */
    bool is_overridden;     /* there may be two clusters */
    bool is_split;          /* there are, or were, and both took writes for the same slots */
    bool is_faulty;         /* threads are held up */
    bool wall_clocks_stand; /* at 0 */
    /* A stale DNS record: the first node's entry in cluster-peers leads to the second. Or NULL. */
    const struct node *stale_entry;
    struct node *stale_target;
    struct network network;
    uint64_t messages_per_turn; /* that all nodes together can handle; 0: any number */
    bool is_data_cut[WORLD_NODES_MAX][WORLD_NODES_MAX]; /* from, to: for replication alone */
    bool ends_silent_links;  /* a link of the bus ends after WORLD_LINK_SILENCE_MS of being cut */
    bool refuses_cut_links;  /* ... or at once, and each dial is refused, as by some firewalls */
    uint64_t route_messages; /* probes, their answers and relayed messages that were sent */
    uint64_t writes;         /* the number of the last */
    /* By number of the write: the shard in which it was acknowledged as safe, or 0. */
    uint64_t *promised;
    size_t promised_count;
    size_t promised_capacity;
    struct map_history history;
    struct answer answers[WORLD_ANSWERS_MAX + 1]; /* the last: of tickets that nobody waits for */
    const char *broken;                           /* NULL, or what does not hold */
    uint64_t failovers;
    uint64_t acknowledged;
    uint64_t lost; /* acknowledged by one alone, and gone: allowed */
};

/* Creates stopped nodes with the server's default settings. */
struct world *world_new(uint64_t seed, size_t count);
/* Likewise, but the seed changes some settings: cluster_defaults.h. */
struct world *world_new_varied(uint64_t seed, size_t count);
void world_free(struct world *world);
void world_print(struct world *world);
bool world_that(struct world *world, bool holds, const char *what);
uint64_t world_below(struct world *world, uint64_t bound);

void world_start(struct node *node);
static inline bool world_is_auto(const struct world *world) {
    return world->quorum == 1 && !world->is_asynchronous;
}

/* Whether acknowledged writes must survive a failover. */
static inline bool world_keeps_writes(const struct world *world) {
    return world->quorum >= 2 || !world->is_asynchronous;
}

/* What the world has of voters and quorum becomes the node's. */
void world_settings(struct node *node);
void world_stop(struct node *node, bool loses_power);
/* Gives a stopped node an empty disk. */
void world_wipe(struct node *node);
uint64_t world_clock(const struct node *node);
/* Time goes on by one turn: links, messages, servers, checks. */
void world_turn(struct world *world);
/* Returns the node with this ID, or NULL. */
struct node *world_find(const struct world *world, const unsigned char id[MAP_ID_BYTES]);
/* Likewise, but of several clones it prefers the one that is linked with the node. */
struct node *world_find_from(const struct node *node, const struct raft_id *id);
bool world_may_serve(const struct node *node);
/* Of a node that is down: zeroes. */
struct member_status world_status(const struct node *node);
/* NULL: nobody leads. */
struct node *world_leader(const struct world *world);
/* Sends the hellos of all links again. The network may have lost some, which a real link does not
 * without breaking. */
void world_greet(struct world *world);
bool world_is_cut(const struct world *world, size_t a, size_t b);
/* Whether no replication link works between the two. */
bool world_is_data_cut(const struct world *world, size_t a, size_t b);
/* The name of its shard, as the node knows it. */
uint64_t world_shard(const struct node *node);

/* Wishes; the answer is in world->answers[ticket]. */
void world_meet(struct node *node, const struct node *other, uint64_t ticket);
void world_propose(struct node *node, const struct map_change *changes, size_t count,
                   uint64_t ticket);

#endif
