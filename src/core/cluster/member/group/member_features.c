#include "base/compare.h"
#include "core/cluster/member/bus/member_links.h"
#include "core/cluster/member/common/member_core.h"
#include "core/cluster/member/group/member_group.h"
#include "core/store/features.h"

/* How a group agrees on its feature level (core/store/features.h).
 *
 *   each node announces its level in a hello -> the leader proposes the lowest one
 *   -> an entry of the Raft log -> each node may write at that level, permanently
 *
 *  1. A member that has not been heard counts as the oldest level that is supported.
 *  2. A new group starts at that level. A group that 0.5.0 has left below it makes no other change
 *     until it has reached it. Any member proposes that level, because a leader of 0.5.0 does not.
 *  3. A node that is alone goes higher only when a command needs it, so it can join older nodes.
 *  4. The entry names the nodes that know the level, so it is void if another one has joined since.
 *  5. Of two groups that merge, each must know what the other one writes. That is checked when they
 *     meet, so that the error comes soon, and again when the entry is applied.
 *  6. An outdated node gets no heartbeats, votes or log entries (member_is_outdated()). So it
 *     counts as failed, and is neither promoted nor granted a lease. */

/* Returns the feature level that the node last announced, even if the node is down now. A level
 * below FEATURES_OLDEST is returned only while the node is connected. It then blocks raising the
 * cluster's level, which could exclude the majority of a running cluster. */
static uint16_t known_by(const struct member *member, const unsigned char id[MAP_ID_BYTES]) {
    struct raft_id node_id;
    memcpy(node_id.bytes, id, MAP_ID_BYTES);
    if (raft_id_equal(&node_id, &member->file.id)) {
        return member->plan.features;
    }
    const struct member_node *node = member_node_find(member, &node_id);
    const uint16_t known = node == NULL ? 0 : node->features.known;
    return node != NULL && member_is_outdated(member, node) ? known
                                                            : LARGER(known, FEATURES_OLDEST);
}

struct member_features member_features(const struct member *member) {
    return (struct member_features){
        .known = member->plan.features,
        .known_by_group = LARGER(member->levels->features_known, member->state.features),
        .used = member->state.features,
    };
}

bool member_awaits_level(const struct member *member) {
    return member->state.map != NULL && member->state.features < FEATURES_OLDEST;
}

/* Logs once why an outdated node is excluded. */
static void report_outdated(struct member *member, struct member_node *node) {
    if (!member_features_clash(member, node)) {
        node->is_reported_outdated = false;
    } else if (member_is_outdated(member, node) && !node->is_reported_outdated) {
        node->is_reported_outdated = true;
        member_say(member, MEMBER_WARNING, "Node %s:%u is refused, because it %s.", node->ip,
                   map_facts_port(&node->facts, false),
                   node->features.known < FEATURES_OLDEST
                       ? OUTDATED_VERSION_TEXT ". " OUTDATED_VERSION_ADVICE
                       : "runs an older version that cannot read this cluster's data. Upgrade it");
    }
}

void member_features_told(struct member *member, struct member_node *node,
                          const struct member_hello *hello) {
    if (node->features.known != hello->features.known ||
        node->databases.own != hello->databases.own) {
        member->levels->features_index = 0;
    }
    node->features = hello->features;
    node->databases = hello->databases;
    node->barrier = hello->barrier;
    node->memory_mib = hello->memory_mib;
    node->capacity = hello->capacity;
    node->is_move_due = hello->is_move_due;
    node->timeouts = hello->timeouts;
    node->has_current_features = true;
    report_outdated(member, node);
}

static bool has_refused_member(const struct member *member) {
    return member->levels->features_known < FEATURES_OLDEST;
}

/* Finds the lowest level of the members again. */
static void survey(struct member *member) {
    const struct map *map = member->state.map;
    struct levels_state *levels = member->levels;
    levels->features_index = map->index;
    levels->features_known = member->plan.features;
    for (uint16_t i = 0; i < map->nodes_count; i++) {
        const uint16_t known = known_by(member, map->nodes[i].id);
        levels->features_known = SMALLER(levels->features_known, known);
    }
    for (size_t i = 1; i < member->node_count; i++) {
        report_outdated(member, &member->nodes[i]);
    }
    member_databases_count(member);
}

void member_features_settle(struct member *member) {
    const struct map *map = member->state.map;
    if (map == NULL) {
        return;
    }
    if (map->index != member->levels->features_index) {
        member->levels->proposal_due_ms = 0;
        survey(member);
    } else if (member->is_beating && has_refused_member(member)) {
        survey(member);
    }
    const bool raises = member->leads_since_ms != 0 && map->nodes_count > 1;
    member_features_propose(member, raises ? member->levels->features_known : FEATURES_OLDEST);
}

bool member_features_clash(const struct member *member, const struct member_node *node) {
    return node->features.known < LARGER(member->state.features, FEATURES_OLDEST) ||
           member->plan.features < node->features.used;
}

void member_features_behind(const struct member *member, uint16_t features, struct buffer *names) {
    const struct map *map = member->state.map;
    for (uint16_t i = 0; map != NULL && i < map->nodes_count; i++) {
        const struct map_facts *facts = &map->nodes[i].facts;
        if (known_by(member, map->nodes[i].id) < features) {
            buffer_format(names, "%s%s:%u", names->length == 0 ? "" : ", ", map_facts_host(facts),
                          map_facts_port(facts, false));
        }
    }
}

void member_features_propose(struct member *member, uint16_t features) {
    if (features <= member->state.features || features > member->levels->features_known ||
        has_refused_member(member) || member->now_ms < member->levels->proposal_due_ms ||
        member->state.merge.number != 0 || member_me(member) == MAP_NOBODY) {
        return;
    }
    /* The entry bypasses the queue of proposals, which may be waiting for it. */
    const struct raft_id leader = member_leader(member);
    if (!raft_id_is_none(&leader) && member_has_caught_up(member)) {
        if (member->levels->proposal_due_ms == 0) {
            member_say(member, MEMBER_NOTICE,
                       "Raising the cluster's feature level from %u to %u. Nodes below that level "
                       "cannot join afterward.",
                       member->state.features, features);
        }
        member->levels->proposal_due_ms = member->now_ms + member->timing.heartbeat_ms;
        member_submit(member, &(struct member_entry){.kind = MEMBER_ENTRY_FEATURES,
                                                     .features = features,
                                                     .nodes = member_state_nodes(&member->state)});
    }
}
