/* The planner decides which node belongs to which shard. README.md lists its steps in order.
 *
 * The leader and every primary run the same planner, and each proposes only its own steps. The
 * leader places spares. A replica is given away by its primary, which alone knows its progress.
 *
 * Invariants
 *  1. An automatic step leaves the donor its write quorum and two working copies. Without
 *     cluster-peers and with write-quorum 1, only the barrier applies, as in Redis.
 *  2. A node enters a shard outside the in-sync set, so it is not electable before it has the data.
 *  3. A replaced member leaves a shard with data only after the serving primary has taken it out of
 *     the in-sync set and the reserves. Until then, elections count it as a missing report.
 *  4. Slots are assigned only in a new cluster, and only when all of its nodes are in sync. One
 *     shard gets them all if the operator has yet to choose sharding.
 *  5. Copies are counted per site. Only the home site forms shards.
 *  6. A complete standby node is not removed, because slot migrations would stop waiting for it.
 *  7. Each completed swap lowers the sum of layout_cost() over all shards, so swapping ends.
 *  8. Only a stand-in becomes a spare again, and only after it has left the in-sync set. Its shard
 *     is no less safe without it.
 *
 * Pure steps. Thread: any.
 */
#ifndef TARN_MEMBER_PLANNER_H
#define TARN_MEMBER_PLANNER_H

#include "core/cluster/map/map.h"

/* The barrier of a node with cluster-allow-replica-migration no. */
#define PLANNER_PINNED UINT16_MAX
/* The longest list that planner_advise() returns. */
#define PLANNER_ADVICE_MAX 256
/* The most stand-ins that can wait to be recorded. Further ones remain ordinary members. */
#define PLANNER_UNRECORDED_MAX 32

enum planner_presence {
    PLANNER_PRESENT, /* the node works in its role */
    PLANNER_ABSENT,  /* the node is down, loading, stopping, unwritable or in an election */
    PLANNER_LOST,    /* the node is down for so long that a spare may stand in for it */
};

/* The planning node's observations of one node of the topology. */
struct planner_node {
    enum planner_presence presence;
    uint16_t barrier;    /* the node's cluster-migration-barrier, or PLANNER_PINNED */
    uint32_t memory_mib; /* the node's maxmemory; 0: unlimited or unknown */
    uint32_t data_mib;   /* these two are as in struct member_capacity */
    uint32_t free_disk_mib;
    bool is_doubtful;  /* low disk space, an unreachable shard, or other users or options */
    bool is_stranded;  /* a replica of the planning node that is getting no data */
    bool is_bereft;    /* a primary whose last replica was removed */
    bool is_idle;      /* an empty primary that the operator offers as a replica */
    uint64_t position; /* the WAL offset of a replica of the planning node */
};

struct planner_view {
    const struct map *map;
    const struct planner_node *nodes;
    uint64_t now_ms;
    uint16_t donor;        /* the shard whose primary is planning; MAP_NOBODY for the leader */
    uint16_t min_replicas; /* this node's min-replicas-to-write, which all nodes should share */
    bool evens_out;        /* cluster-rebalance auto */
    bool holds_swap;       /* the shard's nodes have not had their notice: planner_forecast */
    bool expects_more;     /* further peers are about to join */
    bool has_voters;       /* enough nodes vote to survive the loss of one */
    bool awaits_choice;    /* map_awaits_sharding_choice() */
};

/* The planner's state between runs. The caller zeroes it at first, and after a pause. */
struct planner {
    struct planner_timer {
        uint64_t epoch;
        uint64_t since_ms;
        unsigned claim;         /* why the shard needs a replica: layout_needs.c */
    } timers[2][MAP_NODES_MAX]; /* one timer for each site and shard */
    /* The nodes that import slots in the topology with this group and index. */
    struct planner_importers {
        unsigned char group[MAP_ID_BYTES];
        uint64_t index;
        bool nodes[MAP_NODES_MAX];
    } importers;
    uint64_t spare_since_ms; /* a spare could have separated copies since then; 0: none can */
    uint64_t calm_since_ms;
    /* The last swap of this primary's shard. */
    int64_t cost_before; /* the shard's layout_cost(); 0: no swap was proposed */
    bool has_swapped;
    uint64_t stranded_since_ms; /* a replica has been getting no data since then; 0: none */
    bool has_sent_back;
    unsigned failed_swaps; /* consecutive failures; each doubles the wait for the next swap */
    /* The replica that was last proposed to leave this primary's shard, and the last that did. */
    unsigned char proposed[MAP_ID_BYTES];
    unsigned char given[MAP_ID_BYTES];
    /* A replica that is to move, and the offset that another one must reach first. */
    uint16_t marked_node;
    uint64_t mark;
    uint64_t marked_ms;
    /* The leader's stand-ins that the topology does not record yet. */
    unsigned char unrecorded[PLANNER_UNRECORDED_MAX][MAP_ID_BYTES];
    size_t unrecorded_count;
};

/* Appends the changes of this node's next step, if there is one, and a sentence for the server
 * log. */
void planner_next(struct planner *planner, const struct planner_view *view, struct buffer *changes,
                  struct buffer *note);

/* A primary's progress in releasing a stand-in. The caller zeroes it at first, and after a
 * pause. */
struct planner_release {
    unsigned char node[MAP_ID_BYTES];
    uint64_t epoch;    /* of the shard; 0: no stand-in can be released */
    uint64_t since_ms; /* the shard has been calm since then */
    bool is_due;       /* the node must leave the in-sync set, and stay out of it */
};

/* Advances the release of a stand-in of the shard `view->donor`. Once that node has left the
 * in-sync set, appends the changes and a sentence for the server log. */
void planner_release_next(struct planner_release *release, const struct planner_view *view,
                          struct buffer *changes, struct buffer *note);

enum planner_prospect {
    PLANNER_STAYS,
    PLANNER_SWAPS,           /* the shard will give a replica away, to begin a swap */
    PLANNER_GETS_AFTER_SYNC, /* the shard will get a replica once the donor's nodes are in sync */
    PLANNER_GETS,            /* the shard will get a replica after the planner's delay */
};

/* The next step that changes a home shard. Each node of the shard keeps its own forecast, but
 * only the primary knows when a swap is due. */
struct planner_forecast {
    enum planner_prospect prospect;
    uint64_t since_ms;
    bool is_due;      /* the step is near, and not so late that waiting for it is useless */
    bool allows_swap; /* the swap has been foreseen for the planner's whole delay */
};

/* Updates the forecast for the shard `view->donor`. The planner's timers do not change. */
void planner_foresee(struct planner *planner, const struct planner_view *view,
                     struct planner_forecast *forecast);

enum planner_reason {
    PLANNER_FILLS,     /* the shard lacks a replica */
    PLANNER_SPREADS,   /* copies share a zone or host */
    PLANNER_EXCHANGES, /* the second half of a swap */
};

struct planner_move {
    uint16_t node;
    uint16_t primary;
    enum planner_reason reason;
};

/* Lists the moves for tarn-cluster heal, and returns their number. Nothing waits, running replicas
 * count as in sync, and a swap may briefly take a shard below its quorum. */
size_t planner_advise(const struct planner_view *view,
                      struct planner_move moves[PLANNER_ADVICE_MAX]);

/* A replica that its shard does not need. The cluster releases a stand-in. Any other replica stays
 * until an operator removes it. */
struct planner_surplus {
    uint16_t node; /* MAP_NOBODY: there is none */
    bool is_stand_in;
    bool adds_risk; /* the shard would survive the loss of a zone or host without it */
};

/* Returns the home site's replica that the shard can best do without, preferably a stand-in. */
struct planner_surplus planner_surplus_of(const struct planner_view *view, uint16_t shard);

/* Returns the primary that a node follows, with its replicas, after it has given away its last
 * slots. That is a receiver of `given`, unless another shard would then be safer. Returns
 * MAP_NOBODY if no shard has received any. */
uint16_t planner_new_primary(const struct map *map, uint16_t node, const struct slot_set *given,
                             uint16_t min_replicas);

#endif
