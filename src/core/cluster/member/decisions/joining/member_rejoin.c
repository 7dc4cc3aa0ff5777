/* Whose data stays when a cluster that CLUSTER OVERRIDE gave up comes back:
 * core/cluster/map/map_rejoin.h. The node that is asked decides it, and puts only the outcome into
 * the log. */
#include "core/cluster/map/map_rejoin.h"

#include "core/cluster/member/common/member_core.h"
#include "core/cluster/member/decisions/joining/member_join.h"

#include <stdio.h>

static bool is_old_wanted(const struct member *member, const struct raft_id *group) {
    for (const struct member_meet *meet = member->joining->meets; meet != NULL; meet = meet->next) {
        const struct member_node *node = member_node_find(member, &meet->contact.id);
        if (meet->old_data_wins && node != NULL && raft_id_equal(&node->group, group)) {
            return true;
        }
    }
    return false;
}

/* Whether this group was created from GROUP by an override, and its data is to be preferred. */
static bool keeps_data(const struct member *member, const struct raft_id *group) {
    return member_state_overrides(&member->state, group) && !is_old_wanted(member, group);
}

/* Whether a node is connected and belongs to GROUP. */
static bool runs_in(const struct member *member, const struct map_node *listed,
                    const struct raft_id *group) {
    struct raft_id id;
    memcpy(id.bytes, listed->id, MAP_ID_BYTES);
    const struct member_node *node = member_node_find(member, &id);
    return node != NULL && node->is_linked && node->is_greeted &&
           raft_id_equal(&node->group, group);
}

bool member_rejoin_is_safe(const struct member *member, const struct raft_id *group,
                           char error[MEMBER_ERROR_BYTES]) {
    if (!keeps_data(member, group)) {
        return true;
    }
    const struct map *map = member->state.map;
    for (uint16_t shard = 0; shard < map->shards_count; shard++) {
        const struct map_node *primary = &map->nodes[map->shards[shard].primary];
        if (map->shards[shard].slots > 0 && primary->has_failed &&
            !runs_in(member, primary, group)) {
            snprintf(error, MEMBER_ERROR_BYTES,
                     "ERR The recovered cluster's primary %.50s:%u is unreachable. Restart it or "
                     "promote a replica, and merge again. To use the old cluster's data for that "
                     "shard, CLUSTER FORGET its nodes, replicas first",
                     map_facts_host(&primary->facts), map_facts_port(&primary->facts, false));
            return false;
        }
    }
    return true;
}

struct span member_rejoin(const struct member *member, const struct member_adopt *adopt,
                          struct buffer *rest) {
    struct member_state old = MEMBER_STATE_EMPTY;
    struct buffer report = BUFFER_EMPTY;
    if (!keeps_data(member, &adopt->group)) {
        return adopt->map;
    }
    struct map *map = member_state_read(&old, adopt->map)
                          ? map_rejoin(member->state.map, old.map, &report)
                          : NULL;
    if (map != NULL) {
        map_return(old.map);
        old.map = map;
        member_state_write(&old, rest);
    }
    member_state_free(&old);
    buffer_free(&report);
    return buffer_span(rest);
}

const char *member_rejoin_refusal(const struct member *member, const struct member_meet *meet) {
    const struct member_node *node = member_node_find(member, &meet->contact.id);
    return !meet->old_data_wins || member_state_overrides(&member->state, &node->group)
               ? NULL
               : "ERR OLD-DATA-WINS is only valid when a node of a cluster created by CLUSTER "
                 "OVERRIDE meets the original cluster";
}
