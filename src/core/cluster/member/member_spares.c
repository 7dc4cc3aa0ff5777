#include "core/cluster/map/placement.h"
#include "core/cluster/member/member_core.h"

/* Spare replicas go to shards with slots that lack one (cluster-migration-barrier).
 *
 *   - A shard without any replica gets one, if its replicas have failed or were removed. A shard
 *     that never had one is left as it is, as in Redis.
 *   - With cluster-rebalance auto, each shard gets one that has two fewer than another shard. So a
 *     shard also replaces one of several replicas, and a new shard gets its first.
 *
 * Each primary finds the same spare (core/cluster/map/placement.h), and the spare's own primary
 * gives it away.
 */

/* A shard without replicas waits this long for a spare one, as in Redis. A restarted replica is
 * back by then, and a spare would have to copy all data. */
#define ORPHAN_MS 5000

/* ---- shards whose replicas were removed ---- */

static void forget_bereft(struct member *member, size_t i) {
    member->bereft_count--;
    memmove(member->bereft + i, member->bereft + i + 1, (member->bereft_count - i) * MAP_ID_BYTES);
}

static bool is_bereft(const struct member *member, const unsigned char shard_id[MAP_ID_BYTES]) {
    for (size_t i = 0; i < member->bereft_count; i++) {
        if (memcmp(member->bereft[i], shard_id, MAP_ID_BYTES) == 0) {
            return true;
        }
    }
    return false;
}

static bool has_one_node(const struct map *map, const unsigned char shard_id[MAP_ID_BYTES]) {
    uint16_t shard = map_find_shard(map, shard_id);
    return shard != MAP_NOBODY && map_shard_nodes(map, shard) == 1;
}

void member_spares_follow(struct member *member, const struct map *before, const struct map *map) {
    for (size_t i = member->bereft_count; i > 0; i--) {
        if (!has_one_node(map, member->bereft[i - 1])) {
            forget_bereft(member, i - 1);
        }
    }
    for (uint16_t i = 0; before != NULL && i < map->removed_count; i++) {
        uint16_t node = map_find(before, map->removed[i]);
        if (node == MAP_NOBODY || map_find(map, map->removed[i]) != MAP_NOBODY) {
            continue;
        }
        const unsigned char *shard_id = before->shards[before->nodes[node].shard].id;
        if (has_one_node(map, shard_id) && !is_bereft(member, shard_id)) {
            if (member->bereft_count == MAP_REMOVED_MAX) {
                forget_bereft(member, 0);
            }
            memcpy(member->bereft[member->bereft_count++], shard_id, MAP_ID_BYTES);
        }
    }
}

/* ---- shards that lack a replica ---- */

struct replica_counts {
    uint16_t all[MAP_NODES_MAX];    /* of each shard */
    uint16_t living[MAP_NODES_MAX]; /* those that have not failed */
    uint16_t living_max;
};

static void count_replicas(const struct map *map, struct replica_counts *counts) {
    *counts = (struct replica_counts){.living_max = 0};
    for (uint16_t i = 0; i < map->nodes_count; i++) {
        uint16_t shard = map->nodes[i].shard;
        if (map_is_primary(map, i)) {
            continue;
        }
        counts->all[shard]++;
        if (!map->nodes[i].has_failed && ++counts->living[shard] > counts->living_max) {
            counts->living_max = counts->living[shard];
        }
    }
}

static bool lacks_replica(const struct member *member, const struct replica_counts *counts,
                          uint16_t shard) {
    const struct map *map = member->state.map;
    const struct map_shard *place = &map->shards[shard];
    if (place->slots == 0 || map->nodes[place->primary].has_failed) {
        return false;
    }
    bool has_lost_all =
        counts->living[shard] == 0 && (counts->all[shard] > 0 || is_bereft(member, place->id));
    return has_lost_all ||
           (member_balance_is_auto(member) && counts->living[shard] + 2 <= counts->living_max);
}

/* Of the shards that have lacked a replica for long enough, the first with fewest. MAP_NOBODY:
 * there is none. */
static uint16_t neediest_shard(struct member *member, const struct replica_counts *counts) {
    const struct map *map = member->state.map;
    uint16_t found = MAP_NOBODY;
    for (uint16_t shard = 0; shard < map->shards_count; shard++) {
        struct member_node *primary = member_node_at(member, map->shards[shard].primary);
        uint64_t wait_ms = counts->living[shard] == 0 ? ORPHAN_MS : MEMBER_LOST_MS;
        if (!lacks_replica(member, counts, shard)) {
            primary->orphan_ms = 0;
        } else if (primary->orphan_ms == 0) {
            primary->orphan_ms = member->now_ms;
        } else if (member->now_ms - primary->orphan_ms >= wait_ms &&
                   (found == MAP_NOBODY || counts->living[shard] < counts->living[found])) {
            found = shard;
        }
    }
    return found;
}

/* The replica of this shard that goes to the shard `to`, which has so many. MAP_NOBODY: the spare
 * is another primary's, or there is none. A primary knows better than the map what its replicas
 * have. */
static uint16_t find_spare(struct member *member, uint16_t to, uint32_t replicas) {
    const struct map *map = member->state.map;
    uint32_t barrier = member->plan.settings.migration_barrier;
    uint16_t node = placement_spare(map, to, barrier > replicas ? barrier : replicas + 1);
    if (node == MAP_NOBODY || !member_is_mate(member, node)) {
        return MAP_NOBODY;
    }
    uint64_t positions[MAP_NODES_MAX];
    for (uint16_t i = 0; i < map->nodes_count; i++) {
        positions[i] = member_node_at(member, i)->position;
    }
    return placement_least(map, node, to, positions);
}

bool member_spares_give(struct member *member, struct map_change *change) {
    const struct map *map = member->state.map;
    struct replica_counts counts;
    count_replicas(map, &counts);
    uint16_t to = neediest_shard(member, &counts);
    uint16_t spare = to == MAP_NOBODY ? to : find_spare(member, to, counts.living[to]);
    if (spare == MAP_NOBODY) {
        return false;
    }
    *change = (struct map_change){.kind = MAP_REPLICATE};
    memcpy(change->node, map->nodes[spare].id, MAP_ID_BYTES);
    memcpy(change->peer, map->nodes[map->shards[to].primary].id, MAP_ID_BYTES);
    char text[MAP_ID_TEXT_BYTES];
    member_say(member, MEMBER_NOTICE, "Reassigning replica %s to a primary that has %s replicas.",
               map_id_format(text, change->node), counts.living[to] == 0 ? "no" : "fewer");
    return true;
}
