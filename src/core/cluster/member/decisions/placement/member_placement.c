#include "core/cluster/member/decisions/placement/member_placement.h"

#include "core/cluster/map/map_peers.h"
#include "core/cluster/member/bus/member_links.h"
#include "core/cluster/member/decisions/balance/member_balance.h"
#include "core/cluster/member/group/member_group.h"
#include "core/cluster/member/observation/member_observation.h"
#include "core/cluster/member/safety/shard_safety.h"

/* Spares wait this long for the rest of their list, which allows a better spread over zones. */
#define GATHER_MS 10000
/* The period of forecasts while the topology stays the same. */
#define FORECAST_MS 1000
/* Each plan compares all shards, so a primary skips a heartbeat for each so many nodes. */
#define NODES_PER_BEAT 100U
/* A capacity is announced when it has changed by this part. Announcements are this many heartbeats
 * apart for each node of the cluster, which bounds their messages. */
#define CAPACITY_CHANGE_PART 16
#define CAPACITY_BEATS_PER_NODE 4U

/* ---- shards whose replicas were removed ---- */

static void forget_bereft(struct member *member, size_t i) {
    member->placement->bereft_count--;
    memmove(member->placement->bereft + i, member->placement->bereft + i + 1,
            (member->placement->bereft_count - i) * MAP_ID_BYTES);
}

static bool is_bereft(const struct member *member, const unsigned char shard_id[MAP_ID_BYTES]) {
    for (size_t i = 0; i < member->placement->bereft_count; i++) {
        if (memcmp(member->placement->bereft[i], shard_id, MAP_ID_BYTES) == 0) {
            return true;
        }
    }
    return false;
}

/* Whether the shard has exactly one node in the site of its primary. */
static bool has_one_node(const struct map *map, const unsigned char shard_id[MAP_ID_BYTES]) {
    uint16_t shard = map_find_shard(map, shard_id);
    if (shard == MAP_NOBODY) {
        return false;
    }
    uint32_t count = 0;
    MAP_FOR_SHARD(map, shard, i) {
        count += !map_is_remote(map, i);
    }
    return count == 1;
}

void member_placement_follow(struct member *member, const struct map *before,
                             const struct map *map) {
    for (size_t i = member->placement->bereft_count; i > 0; i--) {
        if (!has_one_node(map, member->placement->bereft[i - 1])) {
            forget_bereft(member, i - 1);
        }
    }
    for (uint16_t i = 0; before != NULL && i < map->removed_count; i++) {
        uint16_t node = map_find(before, map->removed[i]);
        if (node == MAP_NOBODY || map_is_remote(before, node) ||
            map_find(map, map->removed[i]) != MAP_NOBODY) {
            continue;
        }
        const unsigned char *shard_id = before->shards[before->nodes[node].shard].id;
        if (has_one_node(map, shard_id) && !is_bereft(member, shard_id)) {
            if (member->placement->bereft_count == MAP_REMOVED_MAX) {
                forget_bereft(member, 0);
            }
            memcpy(member->placement->bereft[member->placement->bereft_count++], shard_id,
                   MAP_ID_BYTES);
        }
    }
}

/* ---- observing ---- */

uint16_t member_placement_barrier(const struct member *member) {
    const struct member_settings *settings = &member->plan.settings;
    if (!settings->migrates_replicas) {
        return PLANNER_PINNED;
    }
    const uint16_t barrier = settings->migration_barrier;
    return barrier < 1 ? 1 : barrier < MAP_NODES_MAX ? barrier : MAP_NODES_MAX;
}

/* Whether a size has changed enough to be announced. */
static bool differs(uint32_t old_mib, uint32_t mib) {
    return (old_mib > mib ? old_mib - mib : mib - old_mib) > old_mib / CAPACITY_CHANGE_PART;
}

/* Whether the link to some running primary is broken. Replication cannot use relays. */
static bool lacks_link_to_primary(struct member *member) {
    const struct map *map = member->state.map;
    for (uint16_t shard = 0; shard < map->shards_count; shard++) {
        const uint16_t primary = map->shards[shard].primary;
        if (map->shards[shard].slots > 0 && primary != member_me(member) &&
            !map->nodes[primary].has_failed && !member_node_at(member, primary)->is_linked) {
            return true;
        }
    }
    return false;
}

/* Updates the announced capacity if it has changed enough. Returns true if it did. */
static bool update_capacity(struct member *member) {
    const uint16_t me = member_me(member);
    if (member->beats < member->placement->capacity_beat || me == MAP_NOBODY ||
        member->state.map->nodes[me].listing.copies == 0 || member->state.map->shards_count < 2) {
        return false;
    }
    member->placement->capacity_beat = member->beats + CAPACITY_BEATS_PER_NODE * member->node_count;
    struct member_capacity *told = &member_self(member)->capacity;
    struct member_capacity now = member->replication.capacity;
    now.lacks_shard |= lacks_link_to_primary(member);
    if (!differs(told->data_mib, now.data_mib) &&
        !differs(told->free_disk_mib, now.free_disk_mib) && told->lacks_shard == now.lacks_shard) {
        return false;
    }
    *told = now;
    return true;
}

bool member_placement_update_hello(struct member *member) {
    struct member_node *self = member_self(member);
    const bool was_due = self->is_move_due;
    self->is_move_due = member->role == MEMBER_PRIMARY && member->placement->forecast.is_due;
    return update_capacity(member) || self->is_move_due != was_due;
}

/* Whether a failed node is no longer expected back. Only the leader can tell. Time in which the
 * node's whole site was unreachable does not count. */
static bool is_lost(struct member *member, uint16_t place) {
    const uint64_t heard_ms = member_node_at(member, place)->heard_ms;
    uint64_t since_ms = heard_ms > member->leads_since_ms ? heard_ms : member->leads_since_ms;
    if (map_is_standby(member->state.map, place) && since_ms < member->placement->standby_down_ms) {
        since_ms = member->placement->standby_down_ms;
    }
    return member->leads_since_ms != 0 && member->now_ms - since_ms >= MEMBER_LOST_MS;
}

/* Whether a node that has not failed is working. The leader hears all nodes, and a primary its own
 * shard. For the rest, the census tells. A full disk does not keep a new cluster from forming. */
static bool is_working(struct member *member, uint16_t place) {
    const struct map *map = member->state.map;
    const struct member_node *node = member_node_at(member, place);
    const bool is_mate = member_is_mate(member, place);
    const bool is_own_shard = is_mate || node == member_self(member);
    if (map->slots_owned > 0 && member_disk_of(node) != MEMBER_DISK_WRITES) {
        return false;
    }
    if (member->leads_since_ms == 0 && !(is_own_shard && member->role == MEMBER_PRIMARY)) {
        return !node->is_dead && !node->census.is_loading && !(is_own_shard && node->stops_ms != 0);
    }
    if (is_mate && member->role == MEMBER_PRIMARY && map->nodes[place].is_in_sync &&
        (!node->replica->is_follower || member_stall_of(member, node) != NULL)) {
        return false;
    }
    return member_is_heard(member, node) && node->stops_ms == 0 &&
           node->pulse.epoch == map->shards[map->nodes[place].shard].epoch &&
           (node->pulse.flags & (MEMBER_PULSE_WAITS | MEMBER_PULSE_LOADING)) == 0;
}

/* Describes all nodes. For one that has not announced its barrier, this node's applies. */
static struct planner_view observe(struct member *member, struct planner_node *nodes) {
    const struct map *map = member->state.map;
    for (uint16_t i = 0; i < map->nodes_count; i++) {
        const struct member_node *node = member_node_at(member, i);
        nodes[i] = (struct planner_node){
            .presence = map->nodes[i].has_failed
                            ? (is_lost(member, i) ? PLANNER_LOST : PLANNER_ABSENT)
                        : is_working(member, i) ? PLANNER_PRESENT
                                                : PLANNER_ABSENT,
            .barrier = node->barrier != 0 ? node->barrier : member_placement_barrier(member),
            .memory_mib =
                node == member_self(member) ? member_memory_mib(member) : node->memory_mib,
            .data_mib = node->capacity.data_mib,
            .free_disk_mib = node->capacity.free_disk_mib,
            .is_doubtful = member_disk_is_low(node) || node->capacity.lacks_shard ||
                           node->verdict.has_other_users || node->verdict.has_other_options,
            .is_stranded = member_disk_of(node) != MEMBER_DISK_WRITES ||
                           (!node->replica->is_follower && !member->replication.is_copying),
            .is_bereft = is_bereft(member, map->shards[map->nodes[i].shard].id),
            .position = node->replica->position,
        };
    }
    return (struct planner_view){.map = map,
                                 .nodes = nodes,
                                 .now_ms = member->now_ms,
                                 .donor = MAP_NOBODY,
                                 .min_replicas = member->plan.settings.min_replicas,
                                 .evens_out = member_balance_is_auto(member)};
}

/* ---- planning ---- */

/* Logs a step once for each topology, and frees its note. */
static void log_step(struct member *member, struct buffer *note) {
    if (note->length > 0 && member->placement->noted_index != member->state.map->index) {
        member->placement->noted_index = member->state.map->index;
        member_say(member, MEMBER_NOTICE, "%.*s", (int)note->length, note->bytes);
    }
    buffer_free(note);
}

/* Runs the planner, and logs its step. */
static void plan(struct member *member, const struct planner_view *view, struct buffer *changes) {
    struct placement_state *own = member->placement;
    if (member->now_ms - own->planned_ms > member_wish_ms(member)) {
        memset(&own->planner, 0, sizeof(own->planner));
    }
    own->planned_ms = member->now_ms;
    struct buffer note = BUFFER_EMPTY;
    planner_next(&own->planner, view, changes, &note);
    log_step(member, &note);
}

/* Advances the release of a stand-in of this primary's shard, if it has one. */
static void release_stand_in(struct member *member, struct buffer *changes) {
    const struct map *map = member->state.map;
    struct placement_state *own = member->placement;
    bool has_stand_in = false;
    MEMBER_FOR_MATES(member, i) {
        has_stand_in |= map->nodes[i].listing.is_stand_in;
    }
    if (!has_stand_in || member->now_ms - own->release_ms > member_wish_ms(member)) {
        own->release = (struct planner_release){.epoch = 0};
    }
    own->release_ms = member->now_ms;
    if (has_stand_in) {
        struct planner_node nodes[MAP_NODES_MAX];
        struct planner_view view = observe(member, nodes);
        view.donor = map->nodes[member_me(member)].shard;
        struct buffer note = BUFFER_EMPTY;
        planner_release_next(&own->release, &view, changes, &note);
        log_step(member, &note);
    }
}

bool member_placement_releases(const struct member *member, uint16_t node) {
    const struct planner_release *release = &member->placement->release;
    return release->is_due && release->epoch == member->epoch &&
           memcmp(release->node, member->state.map->nodes[node].id, MAP_ID_BYTES) == 0;
}

void member_placement_give(struct member *member, struct buffer *changes) {
    ASSERT(member->role == MEMBER_PRIMARY);
    const struct map *map = member->state.map;
    if (!member->is_beating || member->beats % (1 + map->nodes_count / NODES_PER_BEAT) != 0) {
        return;
    }
    release_stand_in(member, changes);
    if (changes->length == 0 && member->plan.settings.migrates_replicas && map->shards_count > 1) {
        struct planner_node nodes[MAP_NODES_MAX];
        struct planner_view view = observe(member, nodes);
        view.donor = map->nodes[member_me(member)].shard;
        view.holds_swap = !member->placement->forecast.allows_swap;
        plan(member, &view, changes);
    }
}

/* Proposes the leader's next step. */
static void lead(struct member *member) {
    const struct map *map = member->state.map;
    struct planner_node nodes[MAP_NODES_MAX];
    struct planner_view view = observe(member, nodes);
    const uint32_t site_nodes[] = {map_site_nodes(map, 0), map_site_nodes(map, 1)};
    bool has_work = map_is_forming(map) || member->placement->planner.unrecorded_count > 0;
    bool is_incomplete = false;
    bool is_standby_up = false;
    for (uint16_t i = 0; i < map->nodes_count; i++) {
        const struct map_listing *listing = &map->nodes[i].listing;
        has_work |= listing->is_spare || listing->is_replaced;
        is_incomplete |= listing->is_spare && (listing->peers > site_nodes[map->nodes[i].site] ||
                                               nodes[i].presence != PLANNER_PRESENT);
        is_standby_up |= map_is_standby(map, i) && !map->nodes[i].has_failed;
    }
    if (!is_standby_up) {
        member->placement->standby_down_ms = member->now_ms;
    }
    view.expects_more = is_incomplete && member->now_ms - member->placement->grown_ms < GATHER_MS;
    view.awaits_choice = member_balance_awaits_choice(member);
    view.has_voters = site_nodes[map->sites.home] < SAFE_VOTERS_MIN ||
                      member_votes_with(member) >= SAFE_VOTERS_MIN;
    struct buffer changes = BUFFER_EMPTY;
    if (has_work) {
        plan(member, &view, &changes);
    } else {
        member->placement->planner.spare_since_ms = 0;
    }
    if (changes.length > 0) {
        member_lead_changes(member, &changes);
    }
}

void member_placement_foresee(struct member *member) {
    const struct map *map = member->state.map;
    const uint16_t me = member_me(member);
    struct placement_state *own = member->placement;
    bool is_announced = false;
    if (me == MAP_NOBODY || map->shards_count < 2 || map_is_standby(map, me) ||
        map->nodes[map_primary_of(map, me)].listing.copies == 0) {
        own->forecast = (struct planner_forecast){.prospect = PLANNER_STAYS};
    } else {
        struct planner_node nodes[MAP_NODES_MAX];
        struct planner_view view = observe(member, nodes);
        view.donor = map->nodes[me].shard;
        planner_foresee(&own->planner, &view, &own->forecast);
        const struct member_node *primary = member_node_at(member, map_primary_of(map, me));
        is_announced = member_reaches(primary) && primary->is_move_due;
    }
    own->foreseen_ms = member->now_ms;
    const enum planner_prospect prospect = own->forecast.prospect;
    if (prospect == PLANNER_GETS || prospect == PLANNER_GETS_AFTER_SYNC) {
        member->outlook = own->forecast.is_due ? OUTLOOK_REPLICA_DUE : OUTLOOK_STABLE;
    } else if (member->role == MEMBER_PRIMARY ? own->forecast.is_due : is_announced) {
        member->outlook = OUTLOOK_SWAP_DUE;
    } else {
        member->outlook = prospect == PLANNER_SWAPS ? OUTLOOK_SWAP_PLANNED : OUTLOOK_STABLE;
    }
}

void member_placement_beat(struct member *member) {
    const struct map *map = member->state.map;
    if (member->now_ms - member->placement->foreseen_ms >= FORECAST_MS) {
        member_placement_foresee(member);
    }
    if (member_me(member) == MAP_NOBODY || map_is_vacant(map) || member->state.merge.number != 0) {
        return;
    }
    if (map->nodes_count > member->placement->known_nodes) {
        member->placement->grown_ms = member->now_ms;
    }
    member->placement->known_nodes = map->nodes_count;
    if (member->leads_since_ms == 0 || member->log == NULL) {
        member->placement->planner.spare_since_ms = 0;
        return;
    }
    /* An entry that is not applied yet would void the plan. */
    struct raft_status status;
    raft_status_read(raft_member_raft(member->log), &status);
    if (status.applied == status.last_index && !member_is_saving(member)) {
        lead(member);
    }
}
