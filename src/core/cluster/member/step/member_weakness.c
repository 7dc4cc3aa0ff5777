#include "base/memory.h"
#include "core/cluster/member/common/member_core.h"
#include "core/cluster/member/decisions/joining/member_join.h"
#include "core/cluster/member/decisions/sites/member_sites.h"
#include "core/cluster/member/observation/member_observation.h"
#include "core/cluster/member/step/member_step.h"

/* Looked at with every so many heartbeats. */
#define LOOK_BEATS 10

/* Whether a remote node's data is known not to be whole. Only the node and its primary know. */
static bool is_syncing(const struct member *member, const struct member_node *node) {
    if (node == member_self(member)) {
        return !member->replication.is_whole;
    }
    return member->role == MEMBER_PRIMARY && node->copy->reported_ms != 0 &&
           (node->copy->report.flags & SITE_IS_WHOLE) == 0;
}

/* Describes a node. The leader hears every node, and other nodes hear their shard. For the
 * remaining nodes and for the other site, the topology says which have failed. */
static struct weakness_node look_at(struct member *member, uint16_t i, uint16_t my_shard) {
    const struct map_node *place = &member->state.map->nodes[i];
    const struct member_node *node = member_node_at(member, i);
    const uint16_t me = member_me(member);
    const bool is_local = me == MAP_NOBODY || map_same_site(member->state.map, i, me);
    bool is_heard = is_local && (member->leads_since_ms != 0 || place->shard == my_shard);
    return (struct weakness_node){
        .is_away = place->has_failed ||
                   (is_heard && member_is_silent(member, node, member->timing.failed_ms)),
        .is_voter = member_is_voter(member, &node->id),
        .is_linked = node->is_linked,
        .is_syncing = is_syncing(member, node),
        .is_disk_low = member_disk_is_low(node),
        .disk = member_disk_of(node),
        .has_other_users = node->verdict.has_other_users,
        .has_other_options = node->verdict.has_other_options,
    };
}

/* Finds what is weak now. The slots of a map are searched only once if none of them is marked. */
static void find(struct member *member, struct weaknesses *found) {
    const struct map *map = member->state.map;
    uint16_t count = map == NULL ? 0 : map->nodes_count;
    uint16_t me = member_me(member);
    uint16_t my_shard = me < count ? map->nodes[me].shard : (uint16_t)MAP_NOBODY;
    struct weakness_node *nodes = memory_alloc_zeroed((count + 1u) * sizeof(*nodes));
    for (uint16_t i = 0; i < count; i++) {
        nodes[i] = look_at(member, i, my_shard);
    }
    struct member_status status;
    member_status_read(member, &status);
    struct member_site_status sites;
    member_site_status_read(member, &sites);
    struct weakness_view view = {
        .map = map,
        .nodes = nodes,
        .voters = status.voters,
        /* Ignore this node's value if its options differ from those of the cluster. */
        .min_replicas =
            member_self(member)->verdict.has_other_options ? 0 : member->plan.settings.min_replicas,
        .awaits_peers = status.peers_state == MEMBER_PEERS_WAITING,
        .has_leader = !raft_id_is_none(&status.leader),
        .is_standby = me < count && map_is_standby(map, me),
        .awaits_other_site = sites.awaits_other_site,
        .is_overridden = member_is_overridden(member),
        .is_unmarked =
            map != NULL && map->index == member->warnings->unmarked_index &&
            memcmp(map->group, member->warnings->unmarked_group.bytes, MAP_ID_BYTES) == 0,
    };
    weakness_find(&view, found);
    if (map != NULL && weakness_count(found, WEAKNESS_HALF_MOVED) == 0) {
        member->warnings->unmarked_index = map->index;
        memcpy(member->warnings->unmarked_group.bytes, map->group, MAP_ID_BYTES);
    }
    memory_free(nodes);
}

/* A line of the log for each kind. */
static void say(struct member *member, const struct weaknesses *list, bool is_over) {
    for (enum weakness_kind kind = 0; kind < WEAKNESS_KINDS; kind++) {
        struct buffer text = BUFFER_EMPTY;
        if (is_over ? weakness_write_title(list, kind, &text)
                    : weakness_write_kind(list, kind, &text)) {
            member_say(member, is_over ? MEMBER_NOTICE : MEMBER_WARNING, "Cluster: %s%.*s%s",
                       is_over ? "this is over: " : "", (int)text.length, text.bytes,
                       is_over ? "." : "");
        }
        buffer_free(&text);
    }
}

static void show(struct member *member, const struct weaknesses *told) {
    buffer_clear(&member->warnings->weakness_text);
    weakness_write(told, &member->warnings->weakness_text);
    buffer_append_byte(&member->warnings->weakness_text, '\0');
    buffer_clear(&member->warnings->weakness_counts);
    weakness_write_counts(told, &member->warnings->weakness_counts);
    buffer_append_byte(&member->warnings->weakness_counts, '\0');
}

void member_weakness_beat(struct member *member) {
    if (member->beats % LOOK_BEATS != 1) {
        return;
    }
    struct weaknesses *lists = memory_alloc(3 * sizeof(*lists));
    struct weaknesses *found = &lists[0];
    find(member, found);
    weakness_follow(&member->warnings->weaknesses, found, member->now_ms, &lists[1], &lists[2]);
    say(member, &lists[1], false);
    say(member, &lists[2], true);
    weakness_told(&member->warnings->weaknesses, found);
    show(member, found);
    memory_free(lists);
}
