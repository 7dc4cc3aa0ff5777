#include "core/cluster/map/map_peers.h"
#include "core/cluster/member/common/member_core.h"
#include "core/cluster/member/decisions/peers/member_peers.h"
#include "core/cluster/member/group/member_group.h"
#include "core/cluster/member/observation/member_observation.h"
#include "core/store/features.h"

/* Spares wait this long for the rest of their list, which allows a better spread over zones. */
#define GATHER_MS 10000
/* The smallest number of voters that survives a loss. */
#define VOTERS_MIN 3

/* Ends a proposal. A change that is still needed is planned again. */
static void propose_done(struct member *member, uint64_t ticket, const char *error) {
    (void)ticket;
    (void)error;
    member->peers->is_proposed = false;
}

/* Takes over the changes and proposes them, or first the feature level that they need. */
static void propose(struct member *member, struct buffer *changes, uint16_t level) {
    if (member->state.features < level) {
        member_features_propose(member, level);
    } else if (!member->peers->is_proposed) {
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
        propose(member, &changes, is_standby ? FEATURES_SITES : FEATURES_PEERS);
    }
    return true;
}

/* Proposes this node's listing after its options have changed. A node that CLUSTER MEET has added
 * becomes a spare if it is empty. */
static void update_listing(struct member *member) {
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
    struct buffer changes = BUFFER_EMPTY;
    map_peers_relist(map, me, own, &changes);
    propose(member, &changes, FEATURES_PEERS);
}

/* ---- the leader ---- */

/* Rates a member. Time in which its whole site was unreachable does not make it lost. */
static enum map_presence presence_of(struct member *member, uint16_t place) {
    const struct map *map = member->state.map;
    const struct member_node *node = member_node_at(member, place);
    if (map->nodes[place].has_failed) {
        uint64_t since_ms =
            node->heard_ms > member->leads_since_ms ? node->heard_ms : member->leads_since_ms;
        if (map_is_standby(map, place) && since_ms < member->peers->standby_down_ms) {
            since_ms = member->peers->standby_down_ms;
        }
        return member->now_ms - since_ms >= MEMBER_LOST_MS ? MAP_LOST : MAP_ABSENT;
    }
    const bool is_working = member_is_heard(member, node) &&
                            node->pulse.epoch == map->shards[map->nodes[place].shard].epoch &&
                            (node->pulse.flags & (MEMBER_PULSE_WAITS | MEMBER_PULSE_LOADING)) == 0;
    return is_working ? MAP_PRESENT : MAP_ABSENT;
}

/* Proposes the next step of map_peers_plan(). */
static void lead(struct member *member) {
    const struct map *map = member->state.map;
    enum map_presence presence[MAP_NODES_MAX];
    const uint32_t site_nodes[] = {map_site_nodes(map, 0), map_site_nodes(map, 1)};
    bool is_incomplete = false;
    bool is_standby_up = false;
    for (uint16_t i = 0; i < map->nodes_count; i++) {
        const struct map_listing *listing = &map->nodes[i].listing;
        presence[i] = presence_of(member, i);
        is_incomplete |= listing->is_spare && (listing->peers > site_nodes[map->nodes[i].site] ||
                                               presence[i] != MAP_PRESENT);
        is_standby_up |= map_is_standby(map, i) && !map->nodes[i].has_failed;
    }
    if (!is_standby_up) {
        member->peers->standby_down_ms = member->now_ms;
    }
    const struct map_peers_view view = {
        .map = map,
        .presence = presence,
        .expects_more = is_incomplete && member->now_ms - member->peers->grown_ms < GATHER_MS,
        .has_voters =
            site_nodes[map->sites.home] < VOTERS_MIN || member_votes_with(member) >= VOTERS_MIN,
    };
    struct buffer changes = BUFFER_EMPTY;
    struct buffer note = BUFFER_EMPTY;
    map_peers_plan(&view, &changes, &note);
    if (changes.length > 0) {
        if (member->peers->noted_index != map->index) {
            member->peers->noted_index = map->index;
            member_say(member, MEMBER_NOTICE, "%.*s", (int)note.length, note.bytes);
        }
        member_lead_changes(member, &changes);
    }
    buffer_free(&note);
}

void peers_upkeep_beat(struct member *member) {
    if (member->state.map->nodes_count > member->peers->known_nodes) {
        member->peers->grown_ms = member->now_ms;
    }
    member->peers->known_nodes = member->state.map->nodes_count;
    update_listing(member);
    if (member->state.features < FEATURES_PEERS || member->leads_since_ms == 0 ||
        member->log == NULL) {
        return;
    }
    /* An entry that is not applied yet would void the plan. */
    struct raft_status status;
    raft_status_read(raft_member_raft(member->log), &status);
    if (status.applied == status.last_index && !member_is_saving(member)) {
        lead(member);
    }
}
