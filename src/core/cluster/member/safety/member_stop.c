#include "core/cluster/member/safety/member_stop.h"

#include "core/cluster/member/bus/member_links.h"
#include "core/cluster/member/common/member_core.h"
#include "core/cluster/member/observation/member_observation.h"
#include "core/cluster/member/safety/fitness.h"
#include "core/cluster/member/safety/shard_safety.h"

/* Returns the ID of a node of the topology. */
static struct raft_id id_of(const struct map_node *node) {
    struct raft_id id;
    memcpy(id.bytes, node->id, MAP_ID_BYTES);
    return id;
}

/* Returns the record of the node at this place of the topology. */
static const struct member_node *node_at(const struct member *member, uint16_t place) {
    const struct raft_id id = id_of(&member->state.map->nodes[place]);
    return member_node_find(member, &id);
}

/* Whether another node is running and has loaded its data. */
static bool is_working(const struct member *member, const struct map_node *node) {
    const struct raft_id id = id_of(node);
    struct member_peer peer;
    return !node->has_failed && member_peer_read(member, &id, &peer) && !peer.is_dead &&
           !peer.is_suspected && !peer.is_loading;
}

/* Whether another node of this shard is in sync, will stay, and can write if this one can. After a
 * quick restart, a node is still in the in-sync set before it replicates again. Only the nodes of a
 * shard always hear of each other's shutdown. */
static bool has_copy(const struct member *member, const struct map_node *node) {
    const struct raft_id id = id_of(node);
    const struct member_node *seen = member_node_find(member, &id);
    return node->is_in_sync && is_working(member, node) && seen->stops_ms == 0 &&
           member_reaches(seen) && !seen->is_pulse_stale && seen->missed_until == 0 &&
           (member_disk_of(seen) == MEMBER_DISK_WRITES ||
            member->replication.disk != MEMBER_DISK_WRITES);
}

/* Returns the replica that a failover would choose now, or NULL. */
static const struct member_node *find_successor(const struct member *member) {
    const struct map *map = member->state.map;
    const struct member_node *best = NULL;
    MEMBER_FOR_MATES(member, i) {
        const struct member_node *node = node_at(member, i);
        if (!map_is_primary(map, i) && !map->nodes[i].no_failover &&
            has_copy(member, &map->nodes[i]) && (best == NULL || fitness_compare(node, best) > 0)) {
            best = node;
        }
    }
    return best;
}

/* Whether the node would lose data that this node keeps. */
static bool is_too_small(const struct member *member, const struct member_node *node) {
    const struct capacity *own = &member_self(member)->pulse.capacity;
    const struct capacity capacity = fitness_capacity_of(node, own->usage.used_bytes);
    return capacity_is_worse(&capacity, own);
}

bool member_stop_is_worth_waiting(const struct member *member, const struct member_node *ready,
                                  const struct member_node *awaited) {
    const struct capacity *capacity = &awaited->pulse.capacity;
    return is_too_small(member, ready) && !is_too_small(member, awaited) &&
           capacity_judge_copy(capacity, &member_self(member)->pulse.capacity).fit !=
               CAPACITY_EXCEEDED;
}

/* Whether the next failover would evict keys, but only if node ME stops now. Either another replica
 * is on its way back, or the primary is stopping and should hand over to node ME. */
static bool spares_eviction(const struct member *member, uint16_t me) {
    const struct map *map = member->state.map;
    const struct member_node *successor = find_successor(member);
    if (successor == NULL || !map_is_primary(map, me)) {
        return successor != NULL && is_too_small(member, successor);
    }
    MEMBER_FOR_MATES(member, i) {
        const struct member_node *node = node_at(member, i);
        if (node != NULL && node->is_heard && member_disk_of(node) == MEMBER_DISK_WRITES &&
            !map->nodes[i].no_failover && !map_is_remote_copy(map, i) &&
            !has_copy(member, &map->nodes[i]) &&
            member_stop_is_worth_waiting(member, successor, node)) {
            return true;
        }
    }
    return false;
}

uint64_t member_stop_shortage_bytes(const struct member *member) {
    const struct member_node *successor =
        member->role == MEMBER_PRIMARY && member_shard(member) != NULL ? find_successor(member)
                                                                       : NULL;
    if (successor == NULL || !is_too_small(member, successor)) {
        return 0;
    }
    const struct capacity capacity =
        fitness_capacity_of(successor, member->replication.usage.used_bytes);
    return capacity_loss_bytes(&capacity);
}

/* Returns what the shard of node ME would lose without that node. A loss counts only if waiting
 * could avoid it. */
static enum stop_risk shard_risk(const struct member *member, uint16_t me) {
    const struct map *map = member->state.map;
    const uint16_t shard = map->nodes[me].shard;
    if (map->shards[shard].slots == 0 ||
        !(map->nodes[me].is_in_sync || map->nodes[me].is_reserve)) {
        return STOP_RISK_NONE;
    }
    struct copies others;
    struct copies working;
    copies_begin(&others, map, shard, member->plan.settings.min_replicas);
    copies_begin(&working, map, shard, member->plan.settings.min_replicas);
    MEMBER_FOR_MATES(member, i) {
        if (!map_is_remote_copy(map, i)) {
            copies_add(&others, i);
        }
        if (has_copy(member, &map->nodes[i])) {
            copies_add(&working, i);
        }
    }
    const struct shard_safety safety = shard_safety_of(&working);
    if (member->outlook == OUTLOOK_SWAP_DUE && !safety.has_spare_copy) {
        return STOP_RISK_SWAP;
    }
    if (working.count == others.count && member->outlook != OUTLOOK_REPLICA_DUE) {
        return STOP_RISK_NONE;
    }
    if (!safety.has_quorum) {
        return working.count == 0 ? STOP_RISK_LAST_COPY : STOP_RISK_QUORUM;
    }
    const bool needs_successor =
        map_is_primary(map, me) ? shard_safety_of(&others).has_successor
                                : !map->nodes[me].no_failover &&
                                      !has_copy(member, &map->nodes[map->shards[shard].primary]);
    if (needs_successor && !safety.has_successor) {
        return STOP_RISK_SUCCESSOR;
    }
    return needs_successor && spares_eviction(member, me) ? STOP_RISK_MEMORY : STOP_RISK_NONE;
}

/* Whether the working voters other than node ME are a majority of all VOTERS. */
static bool has_majority_without(const struct member *member, uint16_t me, size_t voters) {
    const struct map *map = member->state.map;
    size_t working = 0;
    for (uint16_t i = 0; i < map->nodes_count; i++) {
        const struct raft_id id = id_of(&map->nodes[i]);
        working += i != me && member_is_voter(member, &id) && is_working(member, &map->nodes[i]);
    }
    return 2 * working > voters;
}

enum stop_risk member_stop_risk(const struct member *member) {
    const struct map *map = member->state.map;
    if (map == NULL) {
        return STOP_RISK_UNKNOWN;
    }
    const uint16_t me = member_me(member);
    if (me == MAP_NOBODY || map->slots_owned == 0) {
        return STOP_RISK_NONE;
    }
    const enum stop_risk risk = shard_risk(member, me);
    if (risk != STOP_RISK_NONE) {
        return risk;
    }
    const struct raft_id leader = member_leader(member);
    if (raft_id_is_none(&leader)) {
        return STOP_RISK_UNKNOWN;
    }
    const bool is_vote_needed = member_votes_with(member) > 0 &&
                                map_site_nodes(map, map->nodes[me].site) >= SAFE_VOTERS_MIN &&
                                !has_majority_without(member, me, member_votes_with(member));
    return is_vote_needed ? STOP_RISK_MAJORITY : STOP_RISK_NONE;
}
