/* Whose data stays when a cluster that CLUSTER OVERRIDE gave up comes back:
 * core/cluster/map/map_rejoin.h. The node that is asked decides it, and puts only the outcome into
 * the log. So nodes of version 0.1.0, which know no difference, apply the same. */
#include "core/cluster/map/map_rejoin.h"

#include "core/cluster/member/common/member_core.h"
#include "core/cluster/member/decisions/joining/member_join.h"

static bool is_old_wanted(const struct member *member, const struct raft_id *group) {
    for (const struct member_meet *meet = member->joining->meets; meet != NULL; meet = meet->next) {
        const struct member_node *node = member_node_find(member, &meet->contact.id);
        if (meet->old_data_wins && node != NULL && raft_id_equal(&node->group, group)) {
            return true;
        }
    }
    return false;
}

struct span member_rejoin(const struct member *member, const struct member_adopt *adopt,
                          struct buffer *rest) {
    struct member_state old = MEMBER_STATE_EMPTY;
    struct buffer report = BUFFER_EMPTY;
    if (!member_state_overrides(&member->state, &adopt->group) ||
        is_old_wanted(member, &adopt->group)) {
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
