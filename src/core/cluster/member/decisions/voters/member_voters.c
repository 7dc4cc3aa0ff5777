#include "core/cluster/member/decisions/voters/member_voters.h"
#include "core/cluster/map/placement.h"
#include "core/cluster/member/bus/member_links.h"
#include "core/cluster/member/common/member_core.h"
#include "core/cluster/member/observation/member_observation.h"
#include "core/cluster/member/safety/shard_safety.h"

/* Who belongs to the group is who is in the map; who votes is chosen so that
 *   - there are as many as cluster-voters says, or the largest odd number of nodes below it that
 *     have not been lost: so that may happen to one after the other, down to the last;
 *   - three voters remain, even if one is lost, while every write needs two nodes. A single voter
 *     could not write alone, and its crash would stop the two other nodes;
 *   - a voter that has failed is replaced by a node that has not;
 *   - they stand in as many zones as there are, and there on as many hosts;
 *   - one that votes alone is a primary with slots: it serves whoever else is lost.
 * With two sites, the nodes of the site that must not vote count as retiring.
 * One change at a time, each once the one before it is committed, and only where a majority of
 * those that vote then is there.
 *
 * Who votes leaves the map only when it votes no more: the entry that takes it out would else be
 * the last that the group can agree on. So it retires first, and whoever asked asks again.
 *   a leader that retires:  hands over to a voter; if there is none, a learner is promoted first
 *   any other voter:        is demoted, if those that vote then are there
 *
 * A voter that is about to stop waits until the leader spares it: it may end while most of the
 * voters stay. Otherwise all that stop retire, so that those that stay can go on. This begins after
 * TOGETHER_MS: if the whole cluster is stopped, all nodes are told by then, and they end as voters.
 * So any majority of them can go on later. That is why a voter that was told to stop, and is gone,
 * keeps its vote for so long, and also while nobody stays. In a cluster of three whose writes need
 * two nodes, no node retires for a shutdown: any two of them can then resume service.
 */

/* Who is to leave does not vote again for so many election times, if nobody asks once more. */
#define RETIRE_ELECTIONS 4
/* A node that has failed keeps its place among the voters for so long, unless another can have it:
 * most come back soon, and until they vote again one more loss could stop the group. */
#define VOTE_KEPT_MS 3000
#define TOGETHER_MS 1000

struct stay {
    size_t voters;
    size_t voters_stay;
    bool anybody_stays;
    bool keeps_votes; /* a shutdown moves no vote, because the last node could not write alone */
};

/* Whether the cluster has slots, and every shard with slots needs two nodes for a write. */
static bool writes_need_two_nodes(const struct map *map) {
    for (uint16_t shard = 0; shard < map->shards_count; shard++) {
        if (map->shards[shard].slots > 0 && map->shards[shard].quorum < 2) {
            return false;
        }
    }
    return map->slots_owned > 0;
}

/* Whether the node may vote. In a switchover, the votes move last. Until then the old home site can
 * turn back without the other site, and no change of leader delays the entries for which writes
 * wait. */
static bool may_vote(const struct member *member, uint16_t node) {
    const struct map *map = member->state.map;
    const uint16_t me = member_me(member);
    return map->sites.is_switching && me != MAP_NOBODY && !map_shards_are_home(map)
               ? map_same_site(map, node, me)
               : !map_is_standby(map, node);
}

/* Whether the node is in the site that must not vote. */
static bool is_barred(const struct member *member, const struct raft_id *id) {
    const struct map *map = member->state.map;
    const uint16_t place =
        map != NULL && map_has_standby(map) ? map_find(map, id->bytes) : (uint16_t)MAP_NOBODY;
    return place != MAP_NOBODY && !may_vote(member, place);
}

/* Counts the nodes that keep running. A new leader does not count on a voter until it hears it. */
static struct stay stay_of(const struct member *member, const struct raft_config *config) {
    struct stay stay = {.voters = 0};
    size_t eligible = 0;
    for (size_t i = 0; i < config->count; i++) {
        const struct raft_config_member *other = &config->members[i];
        const struct member_node *node = member_node_find(member, &other->id);
        bool stays = node != NULL && node->stops_ms == 0 &&
                     !member_is_silent(member, node, member->timing.silent_ms);
        stay.voters += other->is_voter;
        stay.voters_stay += other->is_voter && stays && member_is_heard(member, node);
        const bool is_eligible = !is_barred(member, &other->id);
        stay.anybody_stays |= stays && is_eligible;
        eligible += is_eligible;
    }
    const struct map *map = member->state.map;
    stay.keeps_votes = eligible == SAFE_VOTERS_MIN && stay.voters == SAFE_VOTERS_MIN &&
                       map != NULL && !map->sites.is_switching && writes_need_two_nodes(map);
    return stay;
}

/* Voters and what is wanted of them do not count those that retire; what is wanted does not count
 * nodes that have failed, except for the third voter. */
struct choice {
    const struct map *map;
    const struct raft_config *config;
    size_t voters;
    size_t wanted;
    bool anybody_stays;
    uint16_t places[RAFT_VOTERS_MAX]; /* in the map, of all voters that are in it */
    size_t place_count;
};

/* Whether the node must give up its vote, or must not get one. */
static bool is_retiring(const struct member *member, const struct raft_id *id) {
    if (is_barred(member, id)) {
        return true;
    }
    const struct member_node *node = member_node_find(member, id);
    return node != NULL && node->voter->retires_ms != 0 &&
           member->now_ms - node->voter->retires_ms < RETIRE_ELECTIONS * member->timing.election_ms;
}

/* It votes no more, or will not for long. */
static bool is_going(const struct member *member, const struct raft_id *id) {
    const struct member_node *node = member_node_find(member, id);
    return is_retiring(member, id) || (node != NULL && node->stops_ms != 0);
}

/* If it is gone, it has not failed: perhaps the whole cluster is being stopped. */
static bool stops_with_all(const struct member *member, const struct member_node *node,
                           bool anybody_stays) {
    return node != NULL && node->stops_ms != 0 &&
           (!anybody_stays || member->now_ms - node->stops_ms < TOGETHER_MS);
}

static uint16_t place_of(const struct choice *choice, const struct raft_id *id) {
    return map_find(choice->map, id->bytes);
}

/* How near the voters are to that node, but itself. */
static size_t crowd_of(const struct choice *choice, uint16_t place) {
    const struct map_node *nodes = choice->map->nodes;
    size_t crowd = 0;
    for (size_t i = 0; i < choice->place_count; i++) {
        uint16_t other = choice->places[i];
        if (other != place) {
            crowd += placement_nearness(&nodes[place].facts, &nodes[other].facts);
        }
    }
    return crowd;
}

static bool is_well(struct member *member, const struct choice *choice, const struct raft_id *id) {
    uint16_t place = place_of(choice, id);
    const struct member_node *node = member_node_find(member, id);
    return place != MAP_NOBODY && !choice->map->nodes[place].has_failed && node != NULL &&
           !member_is_silent(member, node, member->timing.silent_ms);
}

/* Without this voter a majority of the others is there, and the leader hears them. */
static bool can_spare(struct member *member, const struct choice *choice,
                      const struct raft_id *id) {
    size_t others = 0;
    size_t well = 0;
    for (size_t i = 0; i < choice->config->count; i++) {
        const struct raft_config_member *voter = &choice->config->members[i];
        if (voter->is_voter && !raft_id_equal(&voter->id, id)) {
            others++;
            well += is_well(member, choice, &voter->id) &&
                    member_is_heard(member, member_node_find(member, &voter->id));
        }
    }
    return 2 * well > others;
}

/* Returns the voter to replace first, or NULL. A failed voter is preferred, and sets HAS_FAILED.
 * Otherwise it is the voter that shares its host or zone with the most others. CROWD receives its
 * placement score, where higher is worse. The leader and retiring voters are never chosen. */
static const struct raft_id *worst_voter(struct member *member, const struct choice *choice,
                                         bool *has_failed, size_t *crowd) {
    const struct raft_id *worst = NULL;
    *has_failed = false;
    *crowd = 0;
    for (size_t i = 0; i < choice->config->count && !*has_failed; i++) {
        const struct raft_config_member *voter = &choice->config->members[i];
        uint16_t place = place_of(choice, &voter->id);
        if (!voter->is_voter || place == MAP_NOBODY ||
            raft_id_equal(&voter->id, &member->file.id) || is_retiring(member, &voter->id)) {
            continue;
        }
        /* The topology shows a node as failed for a while after it has returned. */
        const struct member_node *node = member_node_find(member, &voter->id);
        *has_failed = choice->map->nodes[place].has_failed && !member_is_up(member, node) &&
                      !stops_with_all(member, node, choice->anybody_stays);
        size_t here = crowd_of(choice, place);
        if (*has_failed || worst == NULL || here > *crowd) {
            worst = &voter->id;
            *crowd = here;
        }
    }
    return worst;
}

/* The learner that is well and farthest from all voters. NULL: there is none. */
static const struct raft_id *best_learner(struct member *member, const struct choice *choice,
                                          size_t *crowd) {
    const struct raft_id *best = NULL;
    for (size_t i = 0; i < choice->config->count; i++) {
        const struct raft_config_member *learner = &choice->config->members[i];
        const struct member_node *node = member_node_find(member, &learner->id);
        if (learner->is_voter || !is_well(member, choice, &learner->id) || !node->is_heard ||
            is_going(member, &learner->id)) {
            continue;
        }
        size_t here = crowd_of(choice, place_of(choice, &learner->id));
        if (best == NULL || here < *crowd) {
            best = &learner->id;
            *crowd = here;
        }
    }
    return best;
}

/* Members that are not in the map, and nodes of the map that are no members. */
static bool change_members(const struct choice *choice, struct raft_change *change) {
    for (size_t i = 0; i < choice->config->count; i++) {
        if (place_of(choice, &choice->config->members[i].id) == MAP_NOBODY) {
            *change = (struct raft_change){.kind = RAFT_CHANGE_REMOVE,
                                           .id = choice->config->members[i].id};
            return true;
        }
    }
    for (uint16_t i = 0; i < choice->map->nodes_count; i++) {
        struct raft_id id;
        memcpy(id.bytes, choice->map->nodes[i].id, MAP_ID_BYTES);
        if (!raft_config_has(choice->config, &id)) {
            *change = (struct raft_change){.kind = RAFT_CHANGE_ADD, .id = id};
            return true;
        }
    }
    return false;
}

/* The others may have to agree to a change, so who is gone goes first. Then who was told to stop
 * first: it may have been spared, and end at any moment, while later ones wait. */
static bool goes_before(const struct member *member, const struct member_node *a,
                        const struct member_node *b) {
    bool is_a_heard = member_is_heard(member, a);
    if (is_a_heard != member_is_heard(member, b)) {
        return !is_a_heard;
    }
    return a->stops_ms != b->stops_ms && a->stops_ms != 0 && b->stops_ms != 0
               ? a->stops_ms < b->stops_ms
               : a->heard_ms < b->heard_ms;
}

/* A voter that retires, but the leader: it hands over first. In a switchover, the new site gets
 * its votes before the old site loses any, unless the group has the most voters possible. */
static bool change_retiring(struct member *member, const struct choice *choice,
                            struct raft_change *change) {
    size_t crowd = 0;
    const bool has_successor = map_has_standby(choice->map) && choice->voters < choice->wanted &&
                               best_learner(member, choice, &crowd) != NULL;
    if (has_successor && choice->map->sites.is_switching && choice->place_count < RAFT_VOTERS_MAX) {
        return false;
    }
    const bool may_demote =
        choice->voters > 0 || (has_successor && choice->place_count == RAFT_VOTERS_MAX);
    const struct member_node *first = NULL;
    for (size_t i = 0; may_demote && i < choice->config->count; i++) {
        const struct raft_id *id = &choice->config->members[i].id;
        const struct member_node *node = member_node_find(member, id);
        if (choice->config->members[i].is_voter && is_retiring(member, id) &&
            !raft_id_equal(id, &member->file.id) && can_spare(member, choice, id) &&
            (first == NULL || goes_before(member, node, first))) {
            first = node;
        }
    }
    if (first != NULL) {
        *change = (struct raft_change){.kind = RAFT_CHANGE_DEMOTE, .id = first->id};
    }
    return first != NULL;
}

static bool change_voters(struct member *member, const struct choice *choice,
                          struct raft_change *change) {
    bool has_failed;
    size_t worst_crowd;
    size_t best_crowd = 0;
    const struct raft_id *worst = worst_voter(member, choice, &has_failed, &worst_crowd);
    const struct raft_id *best = best_learner(member, choice, &best_crowd);
    bool can_swap = worst != NULL && best != NULL;
    /* Where others would stand better there is one more for a while, if there may be. */
    bool is_crowded = can_swap && choice->voters == choice->wanted && worst_crowd > best_crowd;
    if (choice->voters > choice->wanted || (can_swap && has_failed) ||
        (is_crowded && choice->voters == RAFT_VOTERS_MAX)) {
        if (worst == NULL || !can_spare(member, choice, worst)) {
            return false;
        }
        *change = (struct raft_change){.kind = RAFT_CHANGE_DEMOTE, .id = *worst};
        return true;
    }
    if (best == NULL || (choice->voters == choice->wanted && !is_crowded)) {
        return false;
    }
    *change = (struct raft_change){.kind = RAFT_CHANGE_PROMOTE, .id = *best};
    return true;
}

/* It has failed, and not just to start again. */
static bool is_lost(struct member *member, uint16_t place, bool anybody_stays) {
    const struct member_node *node = member_node_at(member, place);
    uint64_t since =
        node->heard_ms > member->leads_since_ms ? node->heard_ms : member->leads_since_ms;
    return member->state.map->nodes[place].has_failed && member->now_ms >= since + VOTE_KEPT_MS &&
           !stops_with_all(member, node, anybody_stays);
}

/* Returns the number of voters that the cluster should have, given that VOTERS nodes vote now and
 * are not retiring. A lost node can keep its vote but cannot get one, so fewer than three voters
 * grow only when three nodes run. */
static size_t voters_wanted(struct member *member, size_t voters, bool anybody_stays) {
    const struct map *map = member->state.map;
    size_t nodes = 0;
    for (uint16_t i = 0; i < map->nodes_count; i++) {
        struct raft_id id;
        memcpy(id.bytes, map->nodes[i].id, MAP_ID_BYTES);
        nodes += !is_lost(member, i, anybody_stays) && !is_retiring(member, &id);
    }
    if (nodes < SAFE_VOTERS_MIN && voters >= SAFE_VOTERS_MIN && writes_need_two_nodes(map)) {
        nodes = SAFE_VOTERS_MIN;
    }
    size_t wanted =
        member->plan.settings.voters == 0 ? RAFT_VOTERS_MAX : member->plan.settings.voters;
    wanted = wanted < nodes ? wanted : nodes;
    return wanted == 0 ? 1 : wanted % 2 == 0 ? wanted - 1 : wanted;
}

static size_t voters_staying(const struct member *member, const struct raft_config *config) {
    size_t count = 0;
    for (size_t i = 0; i < config->count; i++) {
        count += config->members[i].is_voter && !is_retiring(member, &config->members[i].id);
    }
    return count;
}

/* Gathers what the choice of voters goes by. */
static struct choice choice_of(struct member *member, const struct raft_status *status) {
    bool anybody_stays = stay_of(member, status->config).anybody_stays;
    const size_t voters = voters_staying(member, status->config);
    struct choice choice = {.map = member->state.map,
                            .config = status->config,
                            .voters = voters,
                            .wanted = voters_wanted(member, voters, anybody_stays),
                            .anybody_stays = anybody_stays};
    for (size_t i = 0; i < status->config->count; i++) {
        const struct raft_config_member *voter = &status->config->members[i];
        uint16_t place = voter->is_voter ? place_of(&choice, &voter->id) : (uint16_t)MAP_NOBODY;
        if (place != MAP_NOBODY) {
            ASSERT(choice.place_count < RAFT_VOTERS_MAX);
            choice.places[choice.place_count++] = place;
        }
    }
    return choice;
}

/* ---- one that votes alone ---- */

/* The node that is to vote alone in place of this one: it votes, too, then it leads, and takes this
 * one's vote away. False: this one is to. Who has led before may be about to stop, so a new leader
 * waits for a while. */
static bool find_heir(struct member *member, const struct choice *choice, struct raft_id *heir) {
    const struct map *map = choice->map;
    if (choice->wanted != 1 || map_is_slot_owner(map, member_me(member)) ||
        is_retiring(member, &member->file.id) ||
        member->now_ms - member->leads_since_ms < RETIRE_ELECTIONS * member->timing.election_ms) {
        return false;
    }
    for (uint16_t i = 0; i < map->nodes_count; i++) {
        memcpy(heir->bytes, map->nodes[i].id, MAP_ID_BYTES);
        if (map_is_slot_owner(map, i) && is_well(member, choice, heir) && !is_going(member, heir)) {
            return true;
        }
    }
    return false;
}

bool member_transfer(struct member *member) {
    struct raft_status status;
    raft_status_read(raft_member_raft(member->log), &status);
    for (size_t i = 0; i < status.config->count; i++) {
        const struct raft_config_member *voter = &status.config->members[i];
        const struct member_node *node = member_node_find(member, &voter->id);
        if (voter->is_voter && node != member_self(member) && member_reaches(node) &&
            !is_going(member, &voter->id) &&
            !member_is_silent(member, node, member->timing.silent_ms) &&
            raft_member_transfer(member->log, &voter->id) == RAFT_ACCEPTED) {
            return true;
        }
    }
    return false;
}

/* ---- who is about to stop ---- */

/* Whether the nodes that are about to stop may do so as voters. */
static bool can_go_on(const struct stay *stay) {
    return !stay->anybody_stays || stay->keeps_votes || 2 * stay->voters_stay > stay->voters;
}

bool member_spares(struct member *member, const struct member_node *node) {
    struct raft_status status;
    if (node->stops_ms == 0 || member->leads_since_ms == 0 || member->log == NULL) {
        return false;
    }
    raft_status_read(raft_member_raft(member->log), &status);
    struct stay stay = stay_of(member, status.config);
    return !raft_config_has_voter(status.config, &node->id) || can_go_on(&stay);
}

static void retire_those_that_stop(struct member *member, const struct raft_config *config) {
    bool waits = false;
    for (size_t i = 0; i < config->count; i++) {
        const struct member_node *node = member_node_find(member, &config->members[i].id);
        waits |= config->members[i].is_voter && node != NULL && node->stops_ms != 0 &&
                 member->now_ms - node->stops_ms >= TOGETHER_MS && member_is_heard(member, node);
    }
    struct stay stay = stay_of(member, config);
    for (size_t i = 0; waits && !can_go_on(&stay) && i < config->count; i++) {
        struct member_node *node = member_node_get(member, &config->members[i].id);
        node->voter->retires_ms = node->stops_ms != 0 ? member->now_ms : node->voter->retires_ms;
    }
}

void member_voters_lead(struct member *member) {
    struct raft_status status;
    if (member->leads_since_ms == 0 || member->log == NULL) {
        return;
    }
    raft_status_read(raft_member_raft(member->log), &status);
    if (status.role != RAFT_LEADER || status.config_index > status.commit ||
        member_me(member) == MAP_NOBODY) {
        return;
    }
    retire_those_that_stop(member, status.config);
    if (is_retiring(member, &member->file.id) && member_transfer(member)) {
        return;
    }
    struct choice choice = choice_of(member, &status);
    struct raft_change change = {.kind = RAFT_CHANGE_PROMOTE};
    bool has_heir = find_heir(member, &choice, &change.id);
    if (has_heir && raft_config_has_voter(choice.config, &change.id)) {
        raft_member_transfer(member->log, &change.id);
        return;
    }
    if (change_members(&choice, &change) || change_retiring(member, &choice, &change) || has_heir ||
        change_voters(member, &choice, &change)) {
        ASSERT(change.kind != RAFT_CHANGE_PROMOTE || !is_barred(member, &change.id));
        ASSERT(change.kind != RAFT_CHANGE_DEMOTE || !raft_id_equal(&change.id, &member->file.id));
        struct raft_position place;
        raft_member_change(member->log, &change, &place);
    }
}

/* ---- who is to leave ---- */

bool member_can_retire(struct member *member, const struct raft_id *id) {
    struct raft_status status;
    raft_status_read(raft_member_raft(member->log), &status);
    struct choice choice = choice_of(member, &status);
    for (size_t i = 0; i < status.config->count; i++) {
        const struct raft_id *other = &status.config->members[i].id;
        if (!raft_id_equal(other, id) && !is_going(member, other) &&
            is_well(member, &choice, other)) {
            return true;
        }
    }
    return false;
}

bool member_retire(struct member *member, const struct raft_id *id) {
    struct raft_status status;
    raft_status_read(raft_member_raft(member->log), &status);
    if (!raft_config_has_voter(status.config, id) || member->state.map->nodes_count == 1) {
        return true;
    }
    if (is_retiring(member, id) || member_can_retire(member, id)) {
        member_node_get(member, id)->voter->retires_ms = member->now_ms;
    }
    return false;
}
