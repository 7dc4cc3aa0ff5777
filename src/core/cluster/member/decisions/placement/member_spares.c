#include "core/cluster/member/decisions/placement/member_spares.h"
#include "core/cluster/map/placement.h"
#include "core/cluster/member/common/member_core.h"
#include "core/cluster/member/decisions/balance/member_balance.h"
#include "core/cluster/member/decisions/voters/member_voters.h"
#include "core/cluster/member/observation/member_observation.h"

/* Spare replicas go to shards with slots that lack one (cluster-migration-barrier).
 *
 *   - A shard without any replica gets one, if its replicas have failed or were removed. A shard
 *     that never had one is left as it is, as in Redis.
 *   - With cluster-rebalance auto, each shard gets one that has two fewer than another shard. So a
 *     shard also replaces one of several replicas, and a new shard gets its first.
 *   - With cluster-peers, a shard below cluster-copies gets one while another is above it. So a
 *     shard that has given a replica away gets one back once the missing nodes have returned.
 *   - Replicas are counted and moved within each site. In the standby site, a shard that never had
 *     a replica gets one too, because a promotion needs every shard. Nothing moves in a switchover.
 *
 * Each primary finds the same spare (core/cluster/map/placement.h), and the spare's own primary
 * gives it away.
 */

/* A shard without replicas waits this long for a spare one, as in Redis. A restarted replica is
 * back by then, and a spare would have to copy all data. */
#define ORPHAN_MS 5000

/* ---- shards whose replicas were removed ---- */

static void forget_bereft(struct member *member, size_t i) {
    member->placement->bereft_count--;
    memmove(member->placement->bereft + i, member->placement->bereft + i + 1,
            (member->placement->bereft_count - i) * MAP_ID_BYTES);
}

static bool is_bereft(const struct member *member, const unsigned char shard_id[MAP_ID_BYTES]) {
    for (size_t i = 0; i < member->placement->bereft_count; i++) {
        if (memcmp(member->placement->bereft[i], shard_id, MAP_ID_BYTES) == 0) {
            return true;
        }
    }
    return false;
}

/* Whether the shard has exactly one node in the site of its primary. */
static bool has_one_node(const struct map *map, const unsigned char shard_id[MAP_ID_BYTES]) {
    uint16_t shard = map_find_shard(map, shard_id);
    if (shard == MAP_NOBODY) {
        return false;
    }
    uint32_t count = 0;
    MAP_FOR_SHARD(map, shard, i) {
        count += !map_is_remote(map, i);
    }
    return count == 1;
}

void member_spares_follow(struct member *member, const struct map *before, const struct map *map) {
    for (size_t i = member->placement->bereft_count; i > 0; i--) {
        if (!has_one_node(map, member->placement->bereft[i - 1])) {
            forget_bereft(member, i - 1);
        }
    }
    for (uint16_t i = 0; before != NULL && i < map->removed_count; i++) {
        uint16_t node = map_find(before, map->removed[i]);
        if (node == MAP_NOBODY || map_is_remote(before, node) ||
            map_find(map, map->removed[i]) != MAP_NOBODY) {
            continue;
        }
        const unsigned char *shard_id = before->shards[before->nodes[node].shard].id;
        if (has_one_node(map, shard_id) && !is_bereft(member, shard_id)) {
            if (member->placement->bereft_count == MAP_REMOVED_MAX) {
                forget_bereft(member, 0);
            }
            memcpy(member->placement->bereft[member->placement->bereft_count++], shard_id,
                   MAP_ID_BYTES);
        }
    }
}

/* ---- shards that lack a replica ---- */

struct replica_counts {
    unsigned site;
    uint16_t all[MAP_NODES_MAX];    /* of each shard */
    uint16_t living[MAP_NODES_MAX]; /* those that have not failed */
    uint16_t living_max;
};

/* Counts each shard's replicas in the site. */
static void count_replicas(const struct map *map, unsigned site, struct replica_counts *counts) {
    *counts = (struct replica_counts){.site = site};
    for (uint16_t i = 0; i < map->nodes_count; i++) {
        uint16_t shard = map->nodes[i].shard;
        if (map_is_primary(map, i) || map->nodes[i].site != site) {
            continue;
        }
        counts->all[shard]++;
        if (!map->nodes[i].has_failed && ++counts->living[shard] > counts->living_max) {
            counts->living_max = counts->living[shard];
        }
    }
}

/* Whether the shard should get a replica in the counted site. While the whole standby site is
 * unreachable, no shard lacks one there, so the wait begins only when that site returns. */
static bool lacks_replica(const struct member *member, const struct replica_counts *counts,
                          uint16_t shard) {
    const struct map *map = member->state.map;
    const struct map_shard *place = &map->shards[shard];
    if (place->slots == 0 || map->nodes[place->primary].has_failed || map->sites.is_switching) {
        return false;
    }
    const bool needs_one = counts->site == map->sites.home
                               ? counts->all[shard] > 0 || is_bereft(member, place->id)
                               : counts->living_max > 0;
    const unsigned copies = map->nodes[place->primary].listing.copies;
    const bool is_owed_one = counts->site == map->sites.home && counts->all[shard] + 1U < copies &&
                             counts->living_max + 1U > copies;
    return (needs_one && counts->living[shard] == 0) || is_owed_one ||
           (member_balance_is_auto(member) && counts->living[shard] + 2 <= counts->living_max);
}

/* Of the shards that have lacked a replica for long enough, the first with fewest. MAP_NOBODY:
 * there is none. */
static uint16_t neediest_shard(struct member *member, const struct replica_counts *counts) {
    const struct map *map = member->state.map;
    uint16_t found = MAP_NOBODY;
    for (uint16_t shard = 0; shard < map->shards_count; shard++) {
        uint64_t *orphan_ms =
            &member_node_at(member, map->shards[shard].primary)->placement->orphan_ms[counts->site];
        const bool is_urgent = counts->living[shard] == 0 && counts->site == map->sites.home;
        uint64_t wait_ms = is_urgent ? ORPHAN_MS : MEMBER_LOST_MS;
        if (!lacks_replica(member, counts, shard)) {
            *orphan_ms = 0;
        } else if (*orphan_ms == 0) {
            *orphan_ms = member->now_ms;
        } else if (member->now_ms - *orphan_ms >= wait_ms &&
                   (found == MAP_NOBODY || counts->living[shard] < counts->living[found])) {
            found = shard;
        }
    }
    return found;
}

/* The replica of this shard that goes to the shard `to` in the counted site. MAP_NOBODY: the spare
 * is another primary's, or there is none. A primary knows better than the map what its replicas
 * have. */
static uint16_t find_spare(struct member *member, uint16_t to,
                           const struct replica_counts *counts) {
    const uint32_t replicas = counts->living[to];
    const struct map *map = member->state.map;
    uint32_t barrier = member->plan.settings.migration_barrier;
    uint16_t node =
        placement_spare(map, to, counts->site, barrier > replicas ? barrier : replicas + 1);
    if (node == MAP_NOBODY || !member_is_mate(member, node)) {
        return MAP_NOBODY;
    }
    uint64_t positions[MAP_NODES_MAX];
    for (uint16_t i = 0; i < map->nodes_count; i++) {
        positions[i] = member_node_at(member, i)->replica->position;
    }
    return placement_least(map, node, to, positions);
}

/* Writes the change that gives away one of this shard's replicas in the site, if one is due. */
static bool give_in_site(struct member *member, unsigned site, struct map_change *change) {
    const struct map *map = member->state.map;
    struct replica_counts counts;
    count_replicas(map, site, &counts);
    uint16_t to = neediest_shard(member, &counts);
    uint16_t spare = to == MAP_NOBODY ? to : find_spare(member, to, &counts);
    if (spare == MAP_NOBODY) {
        return false;
    }
    ASSERT(placement_keeps_quorum(map, spare));
    *change = (struct map_change){.kind = MAP_REPLICATE};
    memcpy(change->node, map->nodes[spare].id, MAP_ID_BYTES);
    memcpy(change->peer, map->nodes[map->shards[to].primary].id, MAP_ID_BYTES);
    char text[MAP_ID_TEXT_BYTES];
    member_say(member, MEMBER_NOTICE, "Reassigning replica %s to a primary that has %s replicas.",
               map_id_format(text, change->node), counts.living[to] == 0 ? "no" : "fewer");
    return true;
}

bool member_spares_give(struct member *member, struct map_change *change) {
    const unsigned home = member->state.map->sites.home;
    return give_in_site(member, home, change) || give_in_site(member, !home, change);
}

void member_spares_forget(struct member_node *node) {
    memset(node->placement->orphan_ms, 0, sizeof(node->placement->orphan_ms));
}
