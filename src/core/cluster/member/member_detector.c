#include "base/memory.h"
#include "core/cluster/member/member_core.h"

/* A new leader, or a node that did not run for a while, gives those that it has not heard so many
 * heartbeats. */
#define GRACE_BEATS 4
/* A node gets the census every so many heartbeats, or less often if a heartbeat would take it to
 * more nodes than this. A census grows with the cluster, and so the leader's bytes only grow as
 * that, too. */
#define CENSUS_BEATS 10u
#define CENSUS_RECEIVERS_MAX 10u

/* ---- nodes ---- */

_Static_assert(MEMBER_PEERS_MAX <= ID_INDEX_IDS_MAX, "an id index holds all peers");

void member_nodes_index(struct member *member) {
    memset(&member->node_index, 0, sizeof(member->node_index));
    for (size_t i = 0; i < member->node_count; i++) {
        id_index_add(&member->node_index, member->nodes[i].id.bytes, i);
    }
}

struct member_node *member_node_find(const struct member *member, const struct raft_id *id) {
    struct id_array nodes = {member->nodes, sizeof(*member->nodes), member->node_count};
    uint16_t place = id_index_find(&member->node_index, nodes, id->bytes);
    return place == ID_INDEX_NONE ? NULL : &member->nodes[place];
}

/* Nodes that are gone make room. The first place is this node's. */
void member_nodes_trim(struct member *member) {
    if (member->node_count <= MEMBER_PEERS_MAX - MAP_NODES_MAX) {
        return;
    }
    size_t kept = 1;
    for (size_t i = 1; i < member->node_count; i++) {
        const struct member_node *node = &member->nodes[i];
        if (node->is_linked || (member->state.map != NULL &&
                                map_find(member->state.map, node->id.bytes) != MAP_NOBODY)) {
            member->nodes[kept++] = *node;
        } else {
            memory_free(node->profile);
        }
    }
    member->node_count = kept;
    member_nodes_index(member);
}

struct member_node *member_node_get(struct member *member, const struct raft_id *id) {
    struct member_node *known = member_node_find(member, id);
    if (known != NULL) {
        return known;
    }
    ASSERT(member->node_count < MEMBER_PEERS_MAX);
    member->nodes[member->node_count] = (struct member_node){.id = *id};
    id_index_add(&member->node_index, id->bytes, member->node_count);
    return &member->nodes[member->node_count++];
}

struct member_node *member_node_at(struct member *member, uint16_t node) {
    struct raft_id id;
    memcpy(id.bytes, member->state.map->nodes[node].id, MAP_ID_BYTES);
    struct member_node *found = member_node_get(member, &id);
    if (found->known_ms == 0) {
        found->known_ms = member->now_ms;
    }
    return found;
}

/* Who did not run has heard nobody, and what came meanwhile is read only now: that tells nothing of
 * the others. */
void member_detector_run(struct member *member) {
    if (member->now_ms - member->ran_ms >= member->timing.silent_ms / 2) {
        member->woke_ms = member->now_ms;
    }
    member->ran_ms = member->now_ms;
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
    return (serves_nothing ? (unsigned)MEMBER_PULSE_WAITS : 0) |
           (refuses ? (unsigned)MEMBER_PULSE_REFUSES : 0) |
           (member_yields(member) ? (unsigned)MEMBER_PULSE_YIELDS : 0) |
           (is_held_up ? (unsigned)MEMBER_PULSE_BUSY : 0) |
           (member->is_disk_hung ? (unsigned)MEMBER_PULSE_DISK_HANGS : 0) |
           (member->sites.has_met_other_site ? (unsigned)MEMBER_PULSE_MET_OTHER_SITE : 0) |
           (reports ? (unsigned)MEMBER_PULSE_REPORTS : 0) |
           (replication->is_loaded ? 0 : (unsigned)MEMBER_PULSE_LOADING) |
           (replication->disk == MEMBER_DISK_FULL ? (unsigned)MEMBER_PULSE_DISK_FULL : 0) |
           (replication->disk == MEMBER_DISK_FAILS ? (unsigned)MEMBER_PULSE_DISK_FAILS : 0) |
           (replication->is_disk_low ? (unsigned)MEMBER_PULSE_DISK_LOW : 0) |
           (primary_is_heard(member) ? (unsigned)MEMBER_PULSE_HEARS_PRIMARY : 0) |
           (member_self(member)->stops_ms != 0 ? (unsigned)MEMBER_PULSE_STOPS : 0) |
           (member->leads_since_ms != 0 ? (unsigned)MEMBER_PULSE_LEADS : 0);
}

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

static void pulse_fill(struct member *member, struct member_pulse *pulse) {
    *pulse = (struct member_pulse){
        .flags = flags_of(member),
        .start = member->start,
        .map_index = member->state.map->index,
        .epoch = member->epoch,
        .history_epoch = member->replication.history.epoch,
        .position = member->replication.position,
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

void member_pulse_send(struct member *member, const struct member_node *node) {
    if (member->state.map == NULL || !member_reaches(node)) {
        return;
    }
    struct member_message message = {.kind = MEMBER_PULSE};
    pulse_fill(member, &message.pulse);
    member_lease_ask(member, node, &message.pulse);
    message.pulse.asked_epoch = member_epoch_asked(member, node);
    message.pulse.asked_index = member->state.map->index;
    message.pulse.flags |= member_spares(member, node) ? (unsigned)MEMBER_PULSE_SPARES : 0;
    message.pulse.flags |= member_is_known_by_all(member, node) ? (unsigned)MEMBER_PULSE_KNOWN : 0;
    member_send(member, &node->id, &message);
}

static void stop_received(struct member *member, struct member_node *node,
                          const struct member_pulse *pulse) {
    bool stops = (pulse->flags & MEMBER_PULSE_STOPS) != 0;
    if (stops && node->stops_ms == 0) {
        node->stops_ms = member->now_ms;
        member->is_beating = true; /* it waits for an answer */
    } else if (!stops) {
        node->stops_ms = 0;
    }
    member->is_spared |= (pulse->flags & MEMBER_PULSE_SPARES) != 0;
}

void member_pulse_received(struct member *member, struct member_node *node,
                           const struct member_pulse *pulse) {
    node->is_heard = true;
    node->is_dead = false;
    node->heard_ms = member->now_ms;
    bool has_new_epoch = node->pulse.epoch != pulse->epoch;
    if (node->route.is_used && !raft_id_equal(&node->pulse.start, &pulse->start)) {
        member_hello_relay(member, node); /* No link brings the new process a hello. */
    }
    node->pulse = *pulse;
    node->is_pulse_stale = false;
    stop_received(member, node, pulse);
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

/* ---- the leader tells what it hears ---- */

/* Sends the census to the nodes whose turn it is. */
static void census_send(struct member *member) {
    struct buffer list = BUFFER_EMPTY;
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
    }
    struct member_message message = {
        .kind = MEMBER_CENSUS, .bytes = buffer_span(&list), .census_index = map->index};
    uint64_t beats = census_beats(member);
    for (uint64_t i = member->beats % beats; i < map->nodes_count; i += beats) {
        const struct member_node *node = member_node_at(member, (uint16_t)i);
        if (node != member_self(member) && member_reaches(node)) {
            member_send(member, &node->id, &message);
        }
    }
    buffer_free(&list);
}

void member_census_received(struct member *member, const struct member_message *message) {
    const struct map *map = member->state.map;
    if (map == NULL || message->census_index != map->index ||
        message->bytes.length != map->nodes_count * (size_t)MEMBER_COUNT_BYTES) {
        return; /* of another map than this one: the next will do */
    }
    for (uint16_t i = 0; i < map->nodes_count; i++) {
        struct member_node *node = member_node_at(member, i);
        node->census = member_count_at(message->bytes, i);
        node->verdict = node->census.verdict;
        if (node->census.is_heard) {
            node->census_ms = member->now_ms;
        }
    }
}

/* ---- health ---- */

/* What a new leader has not heard yet has not failed, but is not heard again either. */
bool member_is_heard(const struct member *member, const struct member_node *node) {
    return node == member_self(member) ||
           (node->is_heard && !node->is_dead &&
            member->now_ms - node->heard_ms < member->timing.silent_ms);
}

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
        if ((map->nodes[i].has_failed ? !member_is_heard(member, node) : !has_failed) ||
            member->now_ms - node->proposed_ms < member->timing.election_ms) {
            continue;
        }
        node->proposed_ms = member->now_ms;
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
    if (member->role != MEMBER_PRIMARY || member->lease_until_ms == UINT64_MAX ||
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
    census_send(member);
}
