/* Heartbeats. A pulse tells the sender's condition, and carries leases, election reports and the
 * leader's answers. The leader also records in the topology which nodes have failed. */
#include "base/memory.h"
#include "core/cluster/member/bus/member_links.h"
#include "core/cluster/member/common/member_core.h"
#include "core/cluster/member/decisions/identity/member_identity.h"
#include "core/cluster/member/decisions/moves/member_moves.h"
#include "core/cluster/member/decisions/shard/member_shard.h"
#include "core/cluster/member/decisions/sites/member_sites.h"
#include "core/cluster/member/decisions/voters/member_voters.h"
#include "core/cluster/member/group/member_group.h"
#include "core/cluster/member/observation/member_observation.h"
#include "core/cluster/member/observation/member_watermarks.h"

/* ---- pulses ---- */

static bool primary_is_heard(struct member *member) {
    const struct map_shard *shard = member_shard(member);
    if (shard == NULL || shard->primary == member_me(member)) {
        return false;
    }
    const struct member_node *primary = member_node_at(member, shard->primary);
    return primary->is_heard && !primary->is_dead &&
           member->now_ms - primary->heard_ms < member->timing.silent_ms &&
           (primary->pulse.flags & MEMBER_PULSE_WAITS) == 0;
}

/* Returns the flags that this node's pulses carry to every receiver. */
static unsigned flags_of(struct member *member) {
    bool is_held_up = member_is_busy(member) || member_disk_is_suspect(member);
    bool waits = member->role == MEMBER_WAITS;
    bool serves_nothing = waits || member_hangs(member);
    bool refuses = member->epoch != 0 && member->file.refused_epoch == member->epoch;
    const struct member_replication *replication = &member->replication;
    bool reports = waits && member->epoch != 0 && replication->is_loaded && replication->is_whole &&
                   replication->is_stopped && replication->role_epoch == member->epoch &&
                   member_fence(member) == NULL;
    ASSERT(!reports || member->lease->lease_until_ms == 0);
    return (serves_nothing ? (unsigned)MEMBER_PULSE_WAITS : 0) |
           (refuses ? (unsigned)MEMBER_PULSE_REFUSES : 0) |
           (member_yields(member) ? (unsigned)MEMBER_PULSE_YIELDS : 0) |
           (is_held_up ? (unsigned)MEMBER_PULSE_BUSY : 0) |
           (member->disk->is_disk_hung ? (unsigned)MEMBER_PULSE_DISK_HANGS : 0) |
           (member->sites->has_met_other_site ? (unsigned)MEMBER_PULSE_MET_OTHER_SITE : 0) |
           (reports ? (unsigned)MEMBER_PULSE_REPORTS : 0) |
           (replication->is_loaded ? 0 : (unsigned)MEMBER_PULSE_LOADING) |
           (replication->disk == MEMBER_DISK_FULL ? (unsigned)MEMBER_PULSE_DISK_FULL : 0) |
           (replication->disk == MEMBER_DISK_FAILS ? (unsigned)MEMBER_PULSE_DISK_FAILS : 0) |
           (replication->is_disk_low ? (unsigned)MEMBER_PULSE_DISK_LOW : 0) |
           (primary_is_heard(member) ? (unsigned)MEMBER_PULSE_HEARS_PRIMARY : 0) |
           (member_self(member)->stops_ms != 0 ? (unsigned)MEMBER_PULSE_STOPS : 0) |
           (member->leads_since_ms != 0 ? (unsigned)MEMBER_PULSE_LEADS : 0);
}

/* Fills in the fields that are the same for every receiver. */
static void pulse_fill(struct member *member, struct member_pulse *pulse) {
    *pulse = (struct member_pulse){
        .flags = flags_of(member),
        .start = member->start,
        .map_index = member->state.map->index,
        .epoch = member->epoch,
        .history_epoch = member->replication.history.epoch,
        .position = member->replication.position,
        .watermark = member_self(member)->watermark,
        .rollback = member_rollback(member),
        .capacity = {member->plan.settings.memory, member->replication.usage},
        .syncs_always = member->plan.settings.syncs_always,
    };
}

/* What others would hear of this node. */
void member_pulse_own(struct member *member) {
    struct member_node *self = member_self(member);
    self->is_heard = true;
    self->heard_ms = member->now_ms;
    if (member->state.map != NULL) {
        pulse_fill(member, &self->pulse);
    }
}

/* A report waits for the hello on a new link, which may show that this node is rolled back. */
void member_pulse_send(struct member *member, const struct member_node *node) {
    if (member->state.map == NULL || !member_reaches(node)) {
        return;
    }
    struct member_message message = {.kind = MEMBER_PULSE};
    pulse_fill(member, &message.pulse);
    if (node->is_linked && !node->is_greeted && !member->watermark->is_own &&
        !node->route->is_used) {
        message.pulse.flags &= ~(unsigned)MEMBER_PULSE_REPORTS;
    }
    member_lease_ask(member, node, &message.pulse);
    message.pulse.asked_epoch = member_epoch_asked(member, node);
    message.pulse.asked_index = member->state.map->index;
    message.pulse.flags |= member_spares(member, node) ? (unsigned)MEMBER_PULSE_SPARES : 0;
    message.pulse.flags |= member_is_known_by_all(member, node) ? (unsigned)MEMBER_PULSE_KNOWN : 0;
    member_send(member, &node->id, &message);
}

/* Records a pulse, and passes its requests and answers to the parts that they concern. */
void member_pulse_received(struct member *member, struct member_node *node,
                           const struct member_pulse *pulse) {
    bool has_new_epoch = node->pulse.epoch != pulse->epoch;
    member_pulse_note(member, node, pulse);
    member->handover->is_spared |= (pulse->flags & MEMBER_PULSE_SPARES) != 0;
    site_note_pulse(member, node);
    member_lease_granted(member, node, pulse);
    if (has_new_epoch) {
        member_lease_epoch_heard(member, node);
    }
    member_lease_asked(member, node, pulse);
    if ((pulse->flags & MEMBER_PULSE_LEADS) != 0) {
        member_reports_asked(member, pulse);
        member_known_told(member, (pulse->flags & MEMBER_PULSE_KNOWN) != 0);
    }
}

/* ---- health ---- */

/* How long a node may be silent before the map shows it as failed. The lease that the voters give a
 * primary with reserves begins to run out only then, so such a primary gets less time. A node of
 * the other site gets more. */
static uint64_t failed_after_ms(const struct member *member, uint16_t node) {
    const struct map *map = member->state.map;
    const uint16_t me = member_me(member);
    if (me != MAP_NOBODY && !map_same_site(map, node, me)) {
        return member_sites_patience_ms(member);
    }
    return map_is_primary(map, node) && map_has_reserves(map, map->nodes[node].shard)
               ? member->timing.silent_ms
               : member->timing.failed_ms;
}

/* Proposes which nodes have failed, and which are heard again. */
static void lead_health(struct member *member) {
    const struct map *map = member->state.map;
    struct buffer changes = BUFFER_EMPTY;
    for (uint16_t i = 0; i < map->nodes_count; i++) {
        struct member_node *node = member_node_at(member, i);
        bool has_failed = member_is_silent(member, node, failed_after_ms(member, i));
        if ((map->nodes[i].has_failed ? !member_is_up(member, node) : !has_failed) ||
            member->now_ms - node->election->proposed_ms < member->timing.election_ms) {
            continue;
        }
        node->election->proposed_ms = member->now_ms;
        struct map_change *change = memory_alloc_zeroed(sizeof(*change));
        change->kind = MAP_NODE_HEALTH;
        change->flag = has_failed;
        memcpy(change->node, node->id.bytes, MAP_ID_BYTES);
        map_change_write(change, &changes);
        memory_free(change);
        char text[MAP_ID_TEXT_BYTES];
        member_say(member, MEMBER_NOTICE, "Node %s %s.", map_id_format(text, node->id.bytes),
                   has_failed ? "has failed: it is unreachable" : "is reachable again");
    }
    if (changes.length > 0) {
        member_lead_changes(member, &changes);
    }
    buffer_free(&changes);
}

/* ---- heartbeats ---- */

/* An ordinary node's heartbeat goes to its shard and to the leader. */
static void send_few_pulses(struct member *member, const struct raft_id *leader) {
    MEMBER_FOR_MATES(member, i) {
        member_pulse_send(member, member_node_at(member, i));
    }
    uint16_t place =
        raft_id_is_none(leader) ? (uint16_t)MAP_NOBODY : map_find(member->state.map, leader->bytes);
    if (place != MAP_NOBODY && !member_is_mate(member, place)) {
        member_pulse_send(member, member_node_at(member, place));
    }
}

/* Each voter hears of a node that is about to stop: if it leads next, it is to know that the node
 * has not failed. The same goes for a node that is saving, which would not notice a new leader. */
static void send_pulses(struct member *member) {
    struct raft_id leader = member_leader(member);
    bool leads = member->leads_since_ms != 0;
    bool tells_voters = member_self(member)->stops_ms != 0 || member_is_saving(member);
    const struct map *map = member->state.map;
    if (!leads && !tells_voters) {
        send_few_pulses(member, &leader);
        return;
    }
    for (uint16_t i = 0; i < map->nodes_count; i++) {
        struct member_node *node = member_node_at(member, i);
        if (node != member_self(member) &&
            (leads || raft_id_equal(&node->id, &leader) || member_is_mate(member, i) ||
             (tells_voters && member_is_voter(member, &node->id)))) {
            member_pulse_send(member, node);
        }
    }
}

/* Whether this primary needs promises, and has heard neither its shard nor a leader for a whole
 * lease. Its pulses may still arrive, and would keep the others from replacing it. */
static bool is_deaf(struct member *member) {
    if (member->role != MEMBER_PRIMARY || member->lease->lease_until_ms == UINT64_MAX ||
        member_self(member)->stops_ms != 0) {
        return false;
    }
    struct raft_id id = member_leader(member);
    const struct member_node *leader = member_node_find(member, &id);
    bool is = leader == NULL || member_is_silent(member, leader, member->timing.lease_ms);
    MEMBER_FOR_MATES(member, i) {
        is = is && (map_is_remote_copy(member->state.map, i) ||
                    member_is_silent(member, member_node_at(member, i), member->timing.lease_ms));
    }
    return is;
}

/* Sends this heartbeat's pulses. The leader also judges the others, and tells what it hears. */
void member_detector_beat(struct member *member) {
    if (member->state.map == NULL) {
        return;
    }
    member_pulse_own(member);
    member_moves_beat(member);
    if (!is_deaf(member)) {
        send_pulses(member);
    }
    if (member->leads_since_ms == 0) {
        return;
    }
    if (member_hears_voters(member) && !member_is_saving(member)) {
        lead_health(member);
    }
    member_census_send(member);
}
