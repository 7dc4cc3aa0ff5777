#include "core/cluster/member/decisions/balance/balance_gauge.h"

#include "base/hash/hash.h"
#include "core/cluster/map/map_databases.h"
#include "core/cluster/map/map_sites.h"

/* The time of a command does not include reading its request and sending its reply. */
#define OPERATION_US 1
/* A cluster with less data than this is filled up with equal parts for each slot. So the slots of
 * an empty cluster are dealt by their number, and a few keys move nothing. */
#define TOTAL_BYTES_MIN ((uint64_t)4 * 1024 * 1024)

static const struct map_node *primary_of(const struct map *map, uint16_t shard) {
    return &map->nodes[map->shards[shard].primary];
}

/* Whether the shard's primary has failed, or is in the standby site. It then gets no slots. */
static bool is_unavailable(const struct map *map, uint16_t shard) {
    return primary_of(map, shard)->has_failed || map_is_standby(map, map->shards[shard].primary);
}

bool balance_gauge_follow(struct balance_gauge *gauge, const struct map *map) {
    uint64_t shape = 1;
    for (uint16_t i = 0; i < map->shards_count; i++) {
        uint64_t seed = shape + 2 * map->shards[i].epoch + is_unavailable(map, i);
        shape = XXH3_64bits_withSeed(primary_of(map, i)->id, MAP_ID_BYTES, seed);
    }
    if (shape == gauge->shape) {
        return false;
    }
    gauge->shape = shape;
    memset(gauge->shards, 0, sizeof(gauge->shards));
    for (uint16_t slot = 0; slot < SLOTS; slot++) {
        gauge->slots[slot].measured_ms = 0;
    }
    return true;
}

/* A total that has shrunk was reset, by CONFIG RESETSTAT or because the slot was away. */
static void take_slot(struct gauge_slot *slot, uint16_t shard, const struct balance_figure *figure,
                      uint64_t measured_ms) {
    uint64_t spent_us = figure->cpu_us + figure->operations * OPERATION_US;
    if (slot->shard == shard && slot->measured_ms != 0 && measured_ms > slot->measured_ms &&
        spent_us >= slot->spent_us) {
        slot->last_load = (spent_us - slot->spent_us) * 1000 / (measured_ms - slot->measured_ms);
        slot->mean_load =
            slot->has_load ? (slot->mean_load + slot->last_load) / 2 : slot->last_load;
        slot->has_load = true;
    }
    slot->bytes = figure->bytes;
    slot->spent_us = spent_us;
    slot->measured_ms = measured_ms;
    slot->shard = shard;
}

bool balance_gauge_take(struct balance_gauge *gauge, const struct map *map, uint16_t shard,
                        struct balance_figures *figures) {
    struct balance_figure figure;
    while (balance_figures_take(figures, &figure)) {
        if (map->slots[figure.slot].owner == shard) {
            take_slot(&gauge->slots[figure.slot], shard, &figure, figures->measured_ms);
        }
    }
    bool is_other = gauge->shards[shard].weight != figures->weight;
    gauge->shards[shard] = (struct gauge_shard){.weight = figures->weight, .is_fresh = true};
    return is_other;
}

uint16_t balance_gauge_missing(const struct balance_gauge *gauge, const struct map *map) {
    for (uint16_t i = 0; i < map->shards_count; i++) {
        if (is_unavailable(map, i) ? map->shards[i].slots > 0 : !gauge->shards[i].is_fresh) {
            return i;
        }
    }
    return MAP_NOBODY;
}

void balance_gauge_use(struct balance_gauge *gauge) {
    for (uint16_t i = 0; i < MAP_NODES_MAX; i++) {
        gauge->shards[i].is_fresh = false;
    }
}

/* The number of the first shard whose primary names the same zone. */
static uint16_t zone_of(const struct map *map, uint16_t shard) {
    uint16_t first = 0;
    while (strcmp(primary_of(map, first)->facts.zone, primary_of(map, shard)->facts.zone) != 0) {
        first++;
    }
    return first;
}

void balance_gauge_state(const struct balance_gauge *gauge, const struct map *map, bool is_mean,
                         struct balance_problem *problem) {
    problem->holder_count = map->shards_count;
    for (uint16_t i = 0; i < map->shards_count; i++) {
        problem->holders[i] = (struct balance_holder){
            .weight = is_unavailable(map, i) ? 0 : gauge->shards[i].weight,
            .zone = zone_of(map, i),
        };
    }
    uint64_t total = 0;
    for (uint16_t slot = 0; slot < SLOTS; slot++) {
        total += map->slots[slot].owner == MAP_NOBODY ? 0 : gauge->slots[slot].bytes;
    }
    uint64_t filling = total < TOTAL_BYTES_MIN ? (TOTAL_BYTES_MIN - total) / SLOTS : 0;
    for (uint16_t slot = 0; slot < SLOTS; slot++) {
        const struct map_slot *place = &map->slots[slot];
        const struct gauge_slot *known = &gauge->slots[slot];
        problem->slots[slot] = (struct balance_slot){
            .holder = place->owner,
            .is_fixed = place->migrating_to != MAP_NOBODY || place->importer != MAP_NOBODY ||
                        (map_keeps_slot(map, slot) && problem->holders[place->owner].weight > 0),
            .bytes = known->bytes,
            .amounts = {[BALANCE_SIZE] = known->bytes + filling,
                        [BALANCE_LOAD] = is_mean ? known->mean_load : known->last_load},
        };
    }
}
