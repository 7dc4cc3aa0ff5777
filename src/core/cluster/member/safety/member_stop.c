#include "core/cluster/member/safety/member_stop.h"

#include "core/cluster/member/common/member_core.h"

/* A smaller cluster has one voter, which transfers its vote at shutdown. */
#define MAJORITY_NODES_MIN 3

/* Returns the ID of a node of the topology. */
static struct raft_id id_of(const struct map_node *node) {
    struct raft_id id;
    memcpy(id.bytes, node->id, MAP_ID_BYTES);
    return id;
}

/* Whether another node is running and has loaded its data. */
static bool is_working(const struct member *member, const struct map_node *node) {
    const struct raft_id id = id_of(node);
    struct member_peer peer;
    return !node->has_failed && member_peer_read(member, &id, &peer) && !peer.is_dead &&
           !peer.is_suspected && !peer.is_loading;
}

/* Whether another node of this shard is in sync and will stay. Only the nodes of a shard always
 * hear of each other's shutdown. */
static bool has_copy(const struct member *member, const struct map_node *node) {
    const struct raft_id id = id_of(node);
    return node->is_in_sync && is_working(member, node) &&
           member_node_find(member, &id)->stops_ms == 0;
}

/* Returns what the shard of node ME would lose without that node. */
static enum stop_risk shard_risk(const struct member *member, uint16_t me) {
    const struct map *map = member->state.map;
    const struct map_shard *shard = &map->shards[map->nodes[me].shard];
    if (shard->slots == 0 || !map->nodes[me].is_in_sync) {
        return STOP_RISK_NONE;
    }
    uint32_t others = 0;
    uint32_t copies = 0;
    MAP_FOR_SHARD(map, map->nodes[me].shard, i) {
        if (i != me && !map_is_remote_copy(map, i)) {
            others++;
            copies += has_copy(member, &map->nodes[i]);
        }
    }
    /* A shard without another member has nothing to wait for. */
    if (copies == 0 && others > 0) {
        return STOP_RISK_LAST_COPY;
    }
    /* If the quorum needs every node of the shard, no later time would be better. */
    return copies < shard->quorum && copies < others ? STOP_RISK_QUORUM : STOP_RISK_NONE;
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
                                map_site_nodes(map, map->nodes[me].site) >= MAJORITY_NODES_MIN &&
                                !has_majority_without(member, me, member_votes_with(member));
    return is_vote_needed ? STOP_RISK_MAJORITY : STOP_RISK_NONE;
}
