#include "core/cluster/member/bus/member_links.h"
#include "core/cluster/member/common/member_core.h"
#include "core/cluster/member/group/member_group.h"

/* How a group comes to write what version 0.1.0 cannot read (core/store/features.h).
 *
 *   a command needs a level -> all nodes of the map have said in a hello that they know it
 *   -> an entry of the group's log -> each node's commands may write it, for good
 *
 * The entry names the nodes that know it, so it is void if another one came in meanwhile. Of two
 * groups that are to be merged each must know what the other one writes: that is looked at when
 * they meet, so that the error comes soon, and when the entry is applied, so that it is true.
 *
 * A member can also restart with an earlier version. The others then exchange no heartbeats, votes
 * or log entries with it. So it counts as failed, and is neither promoted nor granted a lease. */

static uint16_t lower(uint16_t one, uint16_t other) {
    return one < other ? one : other;
}

static uint16_t higher(uint16_t one, uint16_t other) {
    return one > other ? one : other;
}

/* What a node has said stays true while it is away. */
static uint16_t known_by(const struct member *member, const unsigned char id[MAP_ID_BYTES]) {
    struct raft_id node_id;
    memcpy(node_id.bytes, id, MAP_ID_BYTES);
    if (raft_id_equal(&node_id, &member->file.id)) {
        return member->plan.features;
    }
    const struct member_node *node = member_node_find(member, &node_id);
    return node == NULL ? 0 : node->features.known;
}

struct member_features member_features(const struct member *member) {
    return (struct member_features){
        .known = member->plan.features,
        .known_by_group = higher(member->levels->features_known, member->state.features),
        .used = member->state.features,
    };
}

uint16_t member_features_of_link(const struct member *member, const struct raft_id *id) {
    const struct member_node *node = member_node_find(member, id);
    return node != NULL && node->has_current_features ? node->features.known : 0;
}

/* Logs once why an outdated node is excluded. */
static void report_outdated(struct member *member, struct member_node *node) {
    if (node->features.known >= member->state.features) {
        node->is_reported_outdated = false;
    } else if (member_is_outdated(member, node) && !node->is_reported_outdated) {
        node->is_reported_outdated = true;
        member_say(member, MEMBER_WARNING,
                   "Node %s:%u runs an older version that cannot read this cluster's data "
                   "(feature level %u, required %u). It is treated as failed. Upgrade it.",
                   node->ip, map_facts_port(&node->facts, false), node->features.known,
                   member->state.features);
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

void member_features_settle(struct member *member) {
    const struct map *map = member->state.map;
    if (map == NULL || map->index == member->levels->features_index) {
        return;
    }
    member->levels->features_index = map->index;
    member->levels->features_known = member->plan.features;
    for (uint16_t i = 0; i < map->nodes_count; i++) {
        member->levels->features_known =
            lower(member->levels->features_known, known_by(member, map->nodes[i].id));
    }
    for (size_t i = 1; i < member->node_count; i++) {
        report_outdated(member, &member->nodes[i]);
    }
    member_databases_count(member);
}

bool member_features_clash(const struct member *member, const struct member_node *node) {
    return node->features.known < member->state.features ||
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

static void proposed(struct member *member, uint64_t ticket, const char *error) {
    (void)ticket;
    (void)error; /* who wants it asks again */
    member->levels->is_features_proposed = false;
}

void member_features_propose(struct member *member, uint16_t features) {
    if (features > member->state.features && features <= member->levels->features_known &&
        !member->levels->is_features_proposed && member_me(member) != MAP_NOBODY) {
        struct member_entry entry = {.kind = MEMBER_ENTRY_FEATURES,
                                     .features = features,
                                     .nodes = member_state_nodes(&member->state)};
        struct buffer nothing = BUFFER_EMPTY;
        member->levels->is_features_proposed =
            member_propose_entry(member, &entry, &nothing, proposed, 0, member_wish_ms(member));
    }
}
