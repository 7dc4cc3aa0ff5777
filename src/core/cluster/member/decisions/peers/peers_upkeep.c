#include "core/cluster/map/map_peers.h"
#include "core/cluster/member/common/member_core.h"
#include "core/cluster/member/decisions/peers/member_peers.h"
#include "core/cluster/member/group/member_group.h"

/* Ends a proposal. A change that is still needed is planned again. */
static void propose_done(struct member *member, uint64_t ticket, const char *error) {
    (void)ticket;
    (void)error;
    member->peers->is_proposed = false;
}

/* Takes over the changes and proposes them. */
static void propose(struct member *member, struct buffer *changes) {
    if (!member->peers->is_proposed) {
        member->peers->is_proposed = true;
        member_propose_changes(member, changes, propose_done, 0);
    }
    buffer_free(changes);
}

/* Whether a member has the newcomer's name, and may yet be marked as failed. A member that stays
 * alive has only given up that name. */
static bool has_undecided_predecessor(struct member *member, const struct map_node *newcomer,
                                      uint64_t first_asked_ms) {
    const uint16_t place = map_peers_predecessor(member->state.map, newcomer);
    if (place == MAP_NOBODY || member->state.map->nodes[place].has_failed) {
        return false;
    }
    const struct member_node *old = member_node_at(member, place);
    const uint64_t heard_ms = old->heard_ms > old->census_ms ? old->heard_ms : old->census_ms;
    return heard_ms < first_asked_ms + member_wish_ms(member);
}

bool peers_upkeep_admit(struct member *member, struct member_node *node) {
    const struct map *map = member->state.map;
    const struct member_peering *query = &node->contact->status;
    struct map_node newcomer = member_peers_newcomer(node);
    newcomer.site = map->nodes[member_me(member)].site != query->is_remote;
    if (!map_peers_site_fits(map, &newcomer, query->site)) {
        return false;
    }
    /* A new cluster waits for all of its nodes, so the standby site joins afterwards. */
    const bool is_standby = newcomer.site != map->sites.home;
    if (!raft_id_equal(&query->cluster, &member->file.group) ||
        (is_standby && map->slots_owned == 0)) {
        return true;
    }
    if (node->contact->first_asked_ms == 0) {
        node->contact->first_asked_ms = member->now_ms;
    }
    if (node->has_current_features &&
        !has_undecided_predecessor(member, &newcomer, node->contact->first_asked_ms)) {
        struct buffer changes = BUFFER_EMPTY;
        map_peers_admit(map, &newcomer, query->site, &changes);
        propose(member, &changes);
    }
    return true;
}

/* Proposes this node's listing after its options have changed. A node that CLUSTER MEET has added
 * becomes a spare if it is empty. */
void peers_upkeep_beat(struct member *member) {
    const struct map *map = member->state.map;
    const uint16_t me = member_me(member);
    const struct map_listing *stored = &map->nodes[me].listing;
    struct map_listing own = member_peers_describe(member, &member->file.id).listing;
    const bool has_option = member->peers->count > 0;
    if ((has_option && own.name == 0) ||
        (own.name == stored->name && own.position == stored->position &&
         own.peers == stored->peers && own.copies == stored->copies)) {
        return;
    }
    own.is_spare =
        has_option && (stored->is_spare || (stored->copies == 0 && member->replication.is_empty));
    own.is_initial = stored->is_initial;
    own.is_stand_in = stored->is_stand_in;
    own.is_released = stored->is_released;
    struct buffer changes = BUFFER_EMPTY;
    map_peers_relist(map, me, own, &changes);
    propose(member, &changes);
}
