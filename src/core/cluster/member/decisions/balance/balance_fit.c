#include "core/cluster/member/decisions/balance/balance_fit.h"

#include <stdio.h>

#define MIB (1024.0 * 1024.0)
/* Longer host names are cut, so that the advice fits in the report. */
#define ADDRESS_BYTES 96

/* The data that a shard has, and the data that it receives. */
struct arrival {
    uint64_t held_bytes;
    uint64_t memory_bytes;
    uint64_t disk_bytes; /* uncompressed */
};

struct address {
    char text[ADDRESS_BYTES];
};

static struct address address_of(const struct map *map, uint16_t node) {
    const struct map_facts *facts = &map->nodes[node].facts;
    struct address address;
    (void)snprintf(address.text, sizeof(address.text), "%.88s:%u", map_facts_host(facts),
                   (uint16_t)map_facts_port(facts, false));
    return address;
}

/* Returns a running node of the shard whose disk cannot take the data, or MAP_NOBODY. */
static uint16_t find_small_disk(const struct map *map, uint16_t shard,
                                const struct capacity *capacities, struct arrival arrival) {
    MAP_FOR_SHARD(map, shard, i) {
        if (!map->nodes[i].has_failed && capacity_lacks_disk(&capacities[i], arrival.disk_bytes)) {
            return i;
        }
    }
    return MAP_NOBODY;
}

/* Sums the data for each target. A source's saving by compression is shared among its slots. */
static void sum_arrivals(const struct balance_schedule *schedule,
                         const struct balance_problem *problem, const struct map *map,
                         const struct capacity *capacities, struct arrival *arrivals) {
    static const struct capacity uncompressed;
    for (uint16_t slot = 0; slot < SLOTS; slot++) {
        if (problem->slots[slot].holder != MAP_NOBODY) {
            arrivals[problem->slots[slot].holder].held_bytes += problem->slots[slot].bytes;
        }
    }
    for (uint32_t i = 0; i < schedule->slot_count; i++) {
        const struct scheduled_slot *slot = &schedule->slots[i];
        const struct capacity source = {
            .usage = {.used_bytes = arrivals[slot->source].held_bytes,
                      .saved_bytes =
                          capacities[map->shards[slot->source].primary].usage.saved_bytes}};
        const struct capacity *target = &capacities[map->shards[slot->target].primary];
        arrivals[slot->target].memory_bytes += capacity_arrival_bytes(&source, slot->bytes, target);
        arrivals[slot->target].disk_bytes +=
            capacity_arrival_bytes(&source, slot->bytes, &uncompressed);
    }
}

struct balance_fit balance_fit_of(const struct balance_schedule *schedule,
                                  const struct balance_problem *problem, const struct map *map,
                                  const struct capacity *capacities) {
    struct arrival arrivals[MAP_NODES_MAX] = {0};
    sum_arrivals(schedule, problem, map, capacities, arrivals);
    struct balance_fit fit = {.must_wait = false};
    uint64_t worst_bytes = 0;
    for (uint16_t shard = 0; shard < map->shards_count && !fit.must_wait; shard++) {
        if (arrivals[shard].memory_bytes == 0) {
            continue;
        }
        const uint16_t primary = map->shards[shard].primary;
        const uint16_t small_disk = find_small_disk(map, shard, capacities, arrivals[shard]);
        /* If the primary has not reported its memory usage, the size of its current slots
         * serves as an estimate. */
        const uint64_t unknown_bytes =
            capacities[primary].usage.used_bytes == 0 ? arrivals[shard].held_bytes : 0;
        const struct capacity_verdict verdict =
            capacity_judge(&capacities[primary], unknown_bytes + arrivals[shard].memory_bytes);
        fit.must_wait = verdict.is_harmful || small_disk != MAP_NOBODY;
        if (small_disk != MAP_NOBODY) {
            (void)snprintf(fit.text, sizeof(fit.text),
                           "%s lacks disk space for %.1f MiB. Free some space, or lower its "
                           "primary's cluster-rebalance-weight",
                           address_of(map, small_disk).text,
                           (double)arrivals[shard].disk_bytes / MIB);
        } else if (verdict.is_harmful || verdict.excess_bytes > worst_bytes) {
            worst_bytes = verdict.excess_bytes;
            (void)snprintf(fit.text, sizeof(fit.text), "%s lacks %.1f MiB of memory, and %s %s%s",
                           address_of(map, primary).text, (double)verdict.excess_bytes / MIB,
                           verdict.is_harmful                 ? "would"
                           : verdict.fit == CAPACITY_EXCEEDED ? "will"
                                                              : "may",
                           capacity_consequence(&capacities[primary]),
                           verdict.is_harmful
                               ? ". Raise its maxmemory, or lower its cluster-rebalance-weight"
                               : "");
        }
    }
    return fit;
}
