/* How the nodes learn that their users or options differ.
 *
 *   each node --- its profile (profile.h) ---> leader: compares all profiles
 *             <-- the census, with verdicts --
 */
#include "base/memory.h"
#include "core/cluster/member/bus/member_links.h"
#include "core/cluster/member/common/member_core.h"
#include "core/cluster/member/observation/member_observation.h"

/* A profile is sent at once if the profile or the leader is new. A message can be lost, so the
 * profile is also repeated after so many heartbeats. */
#define REPEAT_BEATS 100

static_assert((PROFILE_USERS_MAX + PROFILE_DIGESTS + 1) * sizeof(uint64_t) <=
                  RAFT_MESSAGE_BODY_BYTES_MAX,
              "a profile is one message");

/* Makes PROFILE the node's profile, and takes it over. Returns true if that is a change. */
static bool keep(struct member *member, struct member_node *node, struct profile *profile) {
    bool is_new = node->profile == NULL || !profile_equal(node->profile, profile);
    memory_free(node->profile);
    node->profile = profile;
    if (is_new) {
        member->profiles->is_compared = false;
    }
    return is_new;
}

void member_set_profile(struct member *member, struct profile *profile) {
    if (keep(member, member_self(member), profile)) {
        member->profiles->receiver = (struct raft_id){{0}};
    }
}

void member_profile_received(struct member *member, struct member_node *node, struct span bytes) {
    struct profile *profile = profile_read(bytes);
    if (profile != NULL) {
        keep(member, node, profile);
    }
}

void member_profile_send(struct member *member) {
    const struct member_node *self = member_self(member);
    struct raft_id id = member_leader(member);
    const struct member_node *leader = member_node_find(member, &id);
    if (self->profile == NULL || leader == NULL || leader == self || !member_reaches(leader)) {
        member->profiles->receiver = (struct raft_id){{0}};
        return;
    }
    struct buffer bytes = BUFFER_EMPTY;
    profile_write(self->profile, &bytes);
    member_send(member, &id,
                &(struct member_message){.kind = MEMBER_PROFILE, .bytes = buffer_span(&bytes)});
    buffer_free(&bytes);
    member->profiles->receiver = id;
}

/* Returns the profile of a node of the map. The profile of a node that has failed is unknown. */
static const struct profile *profile_at(struct member *member, uint16_t i) {
    static const struct profile unknown;
    const struct member_node *node = member_node_at(member, i);
    bool is_known = node->profile != NULL && !member->state.map->nodes[i].has_failed;
    return is_known ? node->profile : &unknown;
}

/* Sets the verdicts of all nodes of the map. */
static void compare(struct member *member) {
    const struct map *map = member->state.map;
    struct profile_node *nodes = memory_alloc_zeroed(map->nodes_count * sizeof(*nodes));
    for (uint16_t i = 0; i < map->nodes_count; i++) {
        nodes[i].profile = profile_at(member, i);
        nodes[i].is_standby = map_is_standby(map, i);
        nodes[i].slots = map_is_primary(map, i) ? map->shards[map->nodes[i].shard].slots : 0;
    }
    profile_compare(nodes, map->nodes_count);
    for (uint16_t i = 0; i < map->nodes_count; i++) {
        member_node_at(member, i)->verdict = nodes[i].verdict;
    }
    memory_free(nodes);
    member->profiles->is_compared = true;
    member->profiles->map_index = map->index;
}

void member_profiles_beat(struct member *member) {
    struct member_profiles *profiles = member->profiles;
    bool repeats = member->beats % REPEAT_BEATS == 0;
    struct raft_id leader = member_leader(member);
    if (repeats || !raft_id_equal(&leader, &profiles->receiver)) {
        member_profile_send(member);
    }
    const struct map *map = member->state.map;
    if (member->leads_since_ms == 0 || map == NULL) {
        profiles->is_compared = false;
    } else if (repeats || !profiles->is_compared || profiles->map_index != map->index) {
        compare(member);
    }
}
