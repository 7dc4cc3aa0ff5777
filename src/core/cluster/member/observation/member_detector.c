#include "core/cluster/member/bus/member_links.h"
#include "core/cluster/member/common/member_core.h"
#include "core/cluster/member/group/member_group.h"
#include "core/cluster/member/observation/member_observation.h"
#include "core/cluster/member/observation/member_watermarks.h"

/* A new leader, or a node that did not run for a while, gives those that it has not heard so many
 * heartbeats. */
#define GRACE_BEATS 4
/* Writes have resumed this long after a node has returned. */
#define RETURN_MS 500
/* A node gets the census every so many heartbeats, or less often if a heartbeat would take it to
 * more nodes than this. A census grows with the cluster, and so the leader's bytes only grow as
 * that, too. */
#define CENSUS_BEATS 10u
#define CENSUS_RECEIVERS_MAX 10u

/* ---- silence ---- */

/* Who did not run has heard nobody, and what came meanwhile is read only now: that tells nothing of
 * the others. */
void member_detector_run(struct member *member) {
    if (member->now_ms - member->ran_ms >= member->timing.silent_ms / 2) {
        member->woke_ms = member->now_ms;
    }
    member->ran_ms = member->now_ms;
}

/* Follows a restarted node until it has the writes that were made shortly after its return. */
static void note_catching_up(const struct member *member, struct member_node *node,
                             const struct member_pulse *pulse) {
    if (!raft_id_equal(&node->pulse.start, &pulse->start)) {
        node->started_ms = member->now_ms;
        node->missed_until = UINT64_MAX;
    }
    if (member->now_ms - node->started_ms >= RETURN_MS) {
        const uint64_t own = member->replication.position;
        const uint64_t mark = own < node->missed_until ? own : node->missed_until;
        node->missed_until = pulse->position < mark ? mark : 0;
    }
}

void member_pulse_note(struct member *member, struct member_node *node,
                       const struct member_pulse *pulse) {
    node->is_heard = true;
    node->is_dead = false;
    node->heard_ms = member->now_ms;
    note_catching_up(member, node, pulse);
    node->pulse = *pulse;
    member_watermark_note(member, node, pulse->watermark);
    node->is_pulse_stale = false;
    if ((pulse->flags & MEMBER_PULSE_STOPS) == 0) {
        node->stops_ms = 0;
    } else if (node->stops_ms == 0) {
        node->stops_ms = member->now_ms;
        member->is_beating = true; /* it waits for an answer */
    }
}

void member_observations_forget(struct member *member) {
    for (size_t i = 0; i < member->node_count; i++) {
        struct member_node *node = &member->nodes[i];
        node->is_heard = false;
        node->known_ms = 0;
        node->pulse = (struct member_pulse){.flags = 0};
        node->watermark = (struct member_watermark){.epoch = 0};
        node->census_ms = 0;
        node->verdict = (struct profile_verdict){.lacks_user = false};
    }
    member->watermark->was_outdated = member->file.outdated_index != 0;
    *member->profiles = (struct member_profiles){.is_compared = false};
}

/* Whether nothing was heard from the node for this time. The time before this node became the
 * leader or resumed running does not count, nor does the time before the other node joined. */
bool member_is_silent(const struct member *member, const struct member_node *node,
                      uint64_t limit_ms) {
    if (node == member_self(member) ||
        (member->now_ms < member->grace_until_ms && !node->is_dead)) {
        return false;
    }
    uint64_t grace_ms = GRACE_BEATS * member->timing.heartbeat_ms;
    uint64_t since =
        member->woke_ms > member->leads_since_ms ? member->woke_ms : member->leads_since_ms;
    since += grace_ms;
    since = since > limit_ms ? since - limit_ms : 0;
    if (!node->is_heard && node->known_ms > since) {
        since = node->known_ms;
    }
    if (node->is_heard && node->heard_ms > since) {
        since = node->heard_ms;
    }
    if (node->is_dead && member->now_ms - since >= 2 * member->timing.heartbeat_ms) {
        return true;
    }
    return member->now_ms > since && member->now_ms - since >= limit_ms;
}

/* What a new leader has not heard yet has not failed, but is not heard again either. */
bool member_is_heard(const struct member *member, const struct member_node *node) {
    return node == member_self(member) ||
           (node->is_heard && !node->is_dead &&
            member->now_ms - node->heard_ms < member->timing.silent_ms);
}

bool member_is_up(const struct member *member, const struct member_node *node) {
    return (member_reaches(node) || node == member_self(member)) && member_is_heard(member, node);
}

static uint64_t census_beats(const struct member *member) {
    uint64_t nodes = member->state.map == NULL ? 0 : member->state.map->nodes_count;
    uint64_t beats = (nodes + CENSUS_RECEIVERS_MAX - 1) / CENSUS_RECEIVERS_MAX;
    return beats > CENSUS_BEATS ? beats : CENSUS_BEATS;
}

/* Two rounds of the census are cluster-node-timeout, except in a large cluster. */
bool member_is_suspected(const struct member *member, const struct member_node *node) {
    return !member_reaches(node) && node->known_ms != 0 &&
           member_is_silent(member, node, member->timing.failed_ms) &&
           member->now_ms - node->census_ms >=
               2 * census_beats(member) * member->timing.heartbeat_ms;
}

bool member_is_busy(const struct member *member) {
    return member->now_ms >
           member->replication.workers_ms + member->timing.silent_ms + member->timing.heartbeat_ms;
}

/* ---- disks ---- */

static enum member_disk disk_told(const struct member_pulse *pulse) {
    return (pulse->flags & MEMBER_PULSE_DISK_FULL) != 0    ? MEMBER_DISK_FULL
           : (pulse->flags & MEMBER_PULSE_DISK_FAILS) != 0 ? MEMBER_DISK_FAILS
                                                           : MEMBER_DISK_WRITES;
}

static bool is_told_by_leader(const struct member_node *node) {
    return node->census_ms > node->heard_ms || !node->is_heard;
}

enum member_disk member_disk_of(const struct member_node *node) {
    return is_told_by_leader(node) ? node->census.disk : disk_told(&node->pulse);
}

bool member_disk_is_low(const struct member_node *node) {
    return is_told_by_leader(node) ? node->census.is_disk_low
                                   : (node->pulse.flags & MEMBER_PULSE_DISK_LOW) != 0;
}

/* ---- the leader tells what it hears ---- */

/* Only voters get the watermarks, because one of them leads next. */
void member_census_send(struct member *member) {
    ASSERT(member->leads_since_ms != 0);
    struct buffer list = BUFFER_EMPTY;
    struct buffer watermarks = BUFFER_EMPTY;
    const struct map *map = member->state.map;
    for (uint16_t i = 0; i < map->nodes_count; i++) {
        const struct member_node *node = member_node_at(member, i);
        member_count_write(
            &(struct member_count){
                .position = node->pulse.position,
                .is_heard =
                    node->is_heard && !member_is_silent(member, node, member->timing.silent_ms),
                .is_loading = (node->pulse.flags & MEMBER_PULSE_LOADING) != 0,
                .is_disk_low = (node->pulse.flags & MEMBER_PULSE_DISK_LOW) != 0,
                .verdict = node->verdict,
                .disk = disk_told(&node->pulse),
            },
            &list);
        member_watermark_write(&node->watermark, &watermarks);
    }
    struct member_message message = {
        .kind = MEMBER_CENSUS, .bytes = buffer_span(&list), .census_index = map->index};
    uint64_t beats = census_beats(member);
    for (uint64_t i = member->beats % beats; i < map->nodes_count; i += beats) {
        const struct member_node *node = member_node_at(member, (uint16_t)i);
        if (node != member_self(member) && member_reaches(node)) {
            message.census_watermarks =
                member_is_voter(member, &node->id) ? buffer_span(&watermarks) : (struct span){0};
            member_send(member, &node->id, &message);
        }
    }
    buffer_free(&list);
    buffer_free(&watermarks);
}

/* Stores the leader's observations, if they refer to this node's topology. */
void member_census_received(struct member *member, const struct member_message *message) {
    const struct map *map = member->state.map;
    if (map == NULL || message->census_index != map->index ||
        message->bytes.length != map->nodes_count * (size_t)MEMBER_COUNT_BYTES) {
        return; /* of another map than this one: the next will do */
    }
    struct fields watermarks = {.rest = message->census_watermarks};
    for (uint16_t i = 0; i < map->nodes_count; i++) {
        struct member_node *node = member_node_at(member, i);
        node->census = member_count_at(message->bytes, i);
        node->verdict = node->census.verdict;
        const struct member_watermark watermark = member_watermark_take(&watermarks);
        if (!watermarks.is_bad && !member_is_heard(member, node)) {
            member_watermark_note(member, node, watermark);
        }
        if (node->census.is_heard) {
            node->census_ms = member->now_ms;
        }
    }
}

bool member_peer_read(const struct member *member, const struct raft_id *id,
                      struct member_peer *peer) {
    const struct member_node *node = member_node_find(member, id);
    if (node == NULL) {
        return false;
    }
    bool is_told = node->census_ms > node->heard_ms || !node->is_heard;
    *peer = (struct member_peer){
        .is_linked = node->is_linked,
        .is_dead = node->is_dead,
        .is_relayed = node->route->is_used,
        .is_outdated = member_is_outdated(member, node),
        .is_suspected = member_is_suspected(member, node),
        .is_loading =
            is_told ? node->census.is_loading : (node->pulse.flags & MEMBER_PULSE_LOADING) != 0,
        .heard_ms = is_told ? node->census_ms : node->heard_ms,
        .position = is_told ? node->census.position : node->pulse.position,
        .disk = member_disk_of(node),
        .capacity = node->capacity,
    };
    return true;
}

/* ---- the voters ---- */

static bool is_just_heard(const struct member *member, const struct raft_id *id) {
    const struct member_node *node = member_node_find(member, id);
    return node == member_self(member) ||
           (node != NULL && node->is_heard &&
            member->now_ms - node->heard_ms < 2 * member->timing.heartbeat_ms);
}

bool member_hears_voters(const struct member *member) {
    struct raft_id leader = member_leader(member);
    if (!raft_id_equal(&leader, &member->file.id)) {
        return is_just_heard(member, &leader);
    }
    const struct raft_config *config = member_config(member);
    size_t heard = 0;
    for (size_t i = 0; i < config->count; i++) {
        heard += config->members[i].is_voter && is_just_heard(member, &config->members[i].id);
    }
    return 2 * heard > raft_config_voters(config);
}

bool member_is_deaf_leader(const struct member *member) {
    const uint64_t grace_ms = GRACE_BEATS * member->timing.heartbeat_ms;
    return member->leads_since_ms != 0 && member->now_ms - member->leads_since_ms >= grace_ms &&
           member->now_ms - member->woke_ms >= grace_ms && !member_hears_voters(member);
}

bool member_lacks_votes(const struct member *member) {
    const struct raft_config *config = member_config(member);
    size_t dead = 0;
    for (size_t i = 0; config != NULL && i < config->count; i++) {
        const struct member_node *node = member_node_find(member, &config->members[i].id);
        dead += config->members[i].is_voter && node != NULL && node->is_dead &&
                member_is_silent(member, node, member->timing.silent_ms);
    }
    return config != NULL && 2 * dead >= raft_config_voters(config);
}

bool member_has_votes_without(const struct member *member) {
    const struct raft_config *config = member_config(member);
    size_t linked = 0;
    for (size_t i = 0; config != NULL && i < config->count; i++) {
        const struct member_node *node = member_node_find(member, &config->members[i].id);
        linked += config->members[i].is_voter && member_reaches(node);
    }
    return config == NULL || 2 * linked > raft_config_voters(config);
}
