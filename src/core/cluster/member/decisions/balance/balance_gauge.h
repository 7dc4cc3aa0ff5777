/* Balance gauge: what the leader knows of each slot and each shard, from the figures that the
 * primaries send. It turns their running totals into loads, and states the problem for a plan.
 *
 * A slot's load is its processor time in microseconds per second. The load stays with a slot that
 * moves, until its new owner has measured it. Shards are numbered as in the map, so the gauge
 * starts anew when a shard comes or goes or gets another primary. Pure.
 */
#ifndef TARN_MEMBER_BALANCE_GAUGE_H
#define TARN_MEMBER_BALANCE_GAUGE_H

#include "core/cluster/map/balance/balance_plan.h"
#include "core/cluster/member/decisions/balance/balance_bus.h"

struct gauge_slot {
    uint64_t bytes;
    uint64_t spent_us;    /* the running total that `shard` told last ... */
    uint64_t measured_ms; /* ... and when, by its clock; 0: nobody has told */
    uint64_t last_load;   /* between the last two figures */
    uint64_t mean_load;   /* over the last few */
    uint16_t shard;
    bool has_load;
};

struct gauge_shard {
    uint16_t weight;
    bool is_fresh; /* its figures have come since the last balance_gauge_use() */
};

/* Begins as zeros. */
struct balance_gauge {
    uint64_t shape; /* a hash of the shards that the numbers are for */
    struct gauge_shard shards[MAP_NODES_MAX];
    struct gauge_slot slots[SLOTS];
};

/* Called first whenever the map may have changed. True: the gauge has started anew. */
bool balance_gauge_follow(struct balance_gauge *gauge, const struct map *map);

/* Takes the figures of the shard's primary. True: the shard has another weight now. */
bool balance_gauge_take(struct balance_gauge *gauge, const struct map *map, uint16_t shard,
                        struct balance_figures *figures);

/* A shard whose figures are not fresh, or MAP_NOBODY. A failed shard without slots is not
 * missed. */
uint16_t balance_gauge_missing(const struct balance_gauge *gauge, const struct map *map);
/* From here on no figures are fresh. */
void balance_gauge_use(struct balance_gauge *gauge);

/* States the holders and the slots of the problem: with the mean loads, or else with the last ones.
 * Slots with marks of the classic way are fixed. */
void balance_gauge_state(const struct balance_gauge *gauge, const struct map *map, bool is_mean,
                         struct balance_problem *problem);

#endif
