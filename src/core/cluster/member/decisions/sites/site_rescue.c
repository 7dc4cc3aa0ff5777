/* Decides which losses of a standby node need a rescue snapshot (core/replication/rescue.h).
 *
 * In the WAL, a failover and a restart from old files look alike: the new primary lacks the end. A
 * failover leaves a witness, which is a process that was in sync when this node last received a
 * write, and that still runs.
 */
#include "core/cluster/member/common/member_core.h"
#include "core/cluster/member/decisions/sites/member_sites.h"
#include "core/cluster/member/observation/member_observation.h"

/* Whether this node's WAL has grown since the last call, while its primary was running. */
static bool note_progress(struct member *member) {
    const struct member_replication *replication = &member->replication;
    const struct map_shard *shard = member_shard(member);
    const struct member_node *primary = member_node_at(member, shard->primary);
    const struct lineage_part before = member->sites->seen_end;
    member->sites->seen_end =
        (struct lineage_part){.history = replication->history, .position = replication->position};
    return history_equal(&before.history, &replication->history) &&
           before.position < replication->position &&
           primary->pulse.history_epoch == replication->history.epoch &&
           memcmp(shard->granted, primary->pulse.start.bytes, MAP_ID_BYTES) == 0;
}

/* Records the shard that the data belongs to, and the witnesses. */
static void track_origin(struct member *member) {
    const struct map *map = member->state.map;
    const uint16_t me = member_me(member);
    struct raft_id *data_shard = &member->sites->data_shard;
    if (raft_id_is_none(data_shard) || map->nodes[me].is_complete || map->nodes[me].is_in_sync) {
        memcpy(data_shard->bytes, member_shard(member)->id, MAP_ID_BYTES);
    }
    if (map_has_standby(map) && note_progress(member)) {
        MEMBER_FOR_MATES(member, i) {
            const struct member_node *node = member_node_at(member, i);
            node->site->witness = map->nodes[i].is_in_sync ? node->pulse.start : RAFT_ID_NONE;
        }
    }
}

static bool has_witness(struct member *member) {
    MEMBER_FOR_MATES(member, i) {
        const struct member_node *node = member_node_at(member, i);
        if (member_is_heard(member, node) && !node->is_pulse_stale &&
            raft_id_equal(&node->site->witness, &node->pulse.start)) {
            return true;
        }
    }
    return false;
}

/* Returns which losses need a rescue snapshot now. */
static enum rescue_scope scope_of(struct member *member) {
    const struct map *map = member->state.map;
    const uint16_t me = member_me(member);
    /* A node that changes its shard leaves its data to the old one. */
    if (map->sites.generation.cluster == 0 ||
        memcmp(member->sites->data_shard.bytes, member_shard(member)->id, MAP_ID_BYTES) != 0) {
        return RESCUE_NEVER;
    }
    /* It may have been a standby node when it received its data. No file records that. */
    if (!map_is_remote(map, me)) {
        return RESCUE_IF_ABANDONED;
    }
    /* After a promotion, the old home site is expected to have additional writes. */
    const bool may_rewind = map->sites.generation.number > 0 && !map->nodes[me].is_complete;
    return may_rewind || has_witness(member) ? RESCUE_IF_UNLOGGED : RESCUE_ALWAYS;
}

void site_rescue_settle(struct member *member) {
    const struct member_outlet *outlet = &member->plan.outlet;
    track_origin(member);
    const enum rescue_scope scope = scope_of(member);
    if (scope != member->sites->rescue_scope && outlet->rescue != NULL) {
        outlet->rescue(outlet->context, scope);
    }
    member->sites->rescue_scope = scope;
}
