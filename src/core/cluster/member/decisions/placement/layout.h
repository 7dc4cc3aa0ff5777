/* The inside of the planner (planner.h): what its files share. */
#ifndef TARN_MEMBER_LAYOUT_H
#define TARN_MEMBER_LAYOUT_H

#include "core/cluster/map/map_sites.h"
#include "core/cluster/member/decisions/placement/planner.h"
#include "core/cluster/member/safety/shard_safety.h"

/* A shard without replicas waits this long for one, as in Redis. A restarted replica is back by
 * then, whereas another one would have to copy all data. */
#define LAYOUT_URGENT_MS 5000
/* Other moves wait this long, so that they do not interfere with an operator's work. */
#define LAYOUT_PATIENT_MS 60000
/* After this multiple of its delay, a shard that lacks a replica takes one from any safe donor.
 * The best donor may see the nodes differently, or be stuck in a swap. */
#define LAYOUT_OVERDUE_FACTOR 2
/* The longest wait for the full sync of a swap. */
#define LAYOUT_SYNC_MS_MAX 3600000

/* One run of the planner in one site. */
struct layout {
    const struct planner_view *view;
    const struct map *map;
    struct planner *planner; /* NULL: this is advice for an operator */
    unsigned site;
    uint16_t spares[MAP_NODES_MAX]; /* those that can be placed now */
    size_t spare_count;
    struct buffer *changes;
    struct buffer *note;
};

static inline bool layout_is_advice(const struct layout *layout) {
    return layout->planner == NULL;
}

/* A shard with one more node and without another one. Either may be MAP_NOBODY. */
struct variant {
    uint16_t shard;
    uint16_t with;
    uint16_t without;
};

static inline struct variant variant_of(uint16_t shard) {
    return (struct variant){.shard = shard, .with = MAP_NOBODY, .without = MAP_NOBODY};
}

/* The nodes of a shard in the site, including the primary. */
struct headcount {
    uint32_t members;  /* without replaced nodes */
    uint32_t expected; /* also without lost nodes */
    uint32_t running;  /* without any failed node */
    uint32_t wanted;   /* cluster-copies; 0 without cluster-peers */
};

/* ---- layout.c ---- */

struct headcount layout_count(const struct layout *layout, uint16_t shard);
/* Judges the variant's running nodes in the site, as they would be once all are in sync. */
struct shard_safety layout_safety(const struct layout *layout, struct variant variant);
/* Returns 0 if the shard survives the loss of any zone or host. A zone weighs more. */
int layout_risk(struct shard_safety safety);
/* Orders variants by their risk, and then by the number of their zones and hosts. Lower is
 * better. */
int64_t layout_cost(struct shard_safety safety);
/* Whether invariant 1 holds without the replica. */
bool layout_keeps_quorum(const struct layout *layout, uint16_t replica);
/* Whether a promotion of the standby site depends on the node. */
bool layout_is_needed_for_promotion(const struct map *map, uint16_t node);
/* Whether the options, the shard's safety and the standby site allow the node to leave its
 * shard. */
bool layout_is_movable(const struct layout *layout, uint16_t node);
/* Whether the node that joins has about as much memory as some running member that stays. */
bool layout_has_memory(const struct layout *layout, struct variant variant);
/* Whether the node that joins gets hardly more data than it has, or has disk space for a snapshot
 * of the new data. A move that is not urgent also needs space to replace that snapshot. */
bool layout_has_disk(const struct layout *layout, struct variant variant, bool is_urgent);
/* Whether the shard's running nodes in the home site are all working and in sync. */
bool layout_is_settled(const struct layout *layout, uint16_t shard);

/* ---- layout_peers.c: each step returns true if it has appended changes ---- */

/* Selects the site, and lists its spares in the order of cluster-peers. */
void layout_enter_site(struct layout *layout, unsigned site);
/* Returns the spare that is farthest from the shard's members. There must be one. */
uint16_t layout_best_spare(const struct layout *layout, uint16_t shard);
/* Removes a node from the list of spares, if it is there. */
void layout_drop_spare(struct layout *layout, uint16_t node);
/* Returns the cluster-copies of the spares, or 0 if there are none. */
uint32_t layout_spare_copies(const struct layout *layout);
/* Removes one replaced member that its shard no longer depends on. */
bool layout_remove_replaced(const struct layout *layout);
/* Forms a shard if there are enough spares. Its primary is the farthest from the others. */
bool layout_form_shard(struct layout *layout);
/* Divides all slots evenly among the shards. */
void layout_assign_slots(const struct layout *layout);

/* ---- layout_needs.c ---- */

/* Finds this node's move that gives a spare or a replica to a shard that lacks one. With
 * `replaces_lost`, lost members do not count as copies. */
bool layout_fill(const struct layout *layout, bool replaces_lost, struct planner_move *move);
/* Returns the shard that will give a replica to this one, once the delays and full syncs are over,
 * or MAP_NOBODY. */
uint16_t layout_future_donor(const struct layout *layout, uint16_t shard);

/* ---- layout_spread.c ---- */

/* Finds the best way to separate the copies of a home shard: a spare, or else a swap. A plan for
 * `heal` may also add another shard's replica. Returns the number of moves: 2 for a swap. */
size_t layout_spread(const struct layout *layout, uint16_t shard, struct planner_move moves[2]);
/* Returns the spare that lowers the home shard's risk most as an additional copy, or MAP_NOBODY. */
uint16_t layout_separating_spare(const struct layout *layout, uint16_t shard);
/* Whether no repair, swap or slot migration is pending in the home site. */
bool layout_is_calm(const struct layout *layout);

/* ---- layout_surplus.c ---- */

/* Remembers a spare that is about to join a shard with enough members, as a stand-in. */
void layout_note_stand_in(const struct layout *layout, struct planner_move move);
/* Records the remembered stand-ins in the topology. Returns true if it has appended changes. */
bool layout_record_stand_ins(const struct layout *layout);

#endif
