#include "core/cluster/member/decisions/identity/member_recovery.h"

#include "base/hash/hash.h"
#include "core/cluster/member/bus/member_links.h"
#include "core/cluster/member/common/member_core.h"
#include "core/cluster/member/decisions/identity/member_identity.h"
#include "core/cluster/member/formats/member_notes.h"
#include "core/cluster/member/group/member_group.h"
#include "core/cluster/member/observation/member_observation.h"

/* Heartbeats between two reports. */
#define REPORT_BEATS 10
/* Node timeouts for which a report fences. A failover in either cluster must not lift the fence. */
#define FENCE_TIMEOUTS 3
#define ENTRY_BYTES (RAFT_ID_BYTES + 2 * sizeof(uint64_t))

static const char superseded[] =
    "A recovered cluster has replaced this node's cluster. This node keeps its data, but serves no "
    "keys while the recovered cluster is reachable and serves. To merge the two, run tarn-cluster "
    "recover with a node of each";
static const char doubted[] =
    "A recovered cluster may have started from a copy of a member's data directory, so it does not "
    "fence this node. If it is a drill, stop it or block its cluster bus. Do not merge a drill, "
    "because its data would replace this cluster's data";
static const char removed[] =
    "A recovery has removed this node as lost. This node keeps its data, but serves no keys. To "
    "add it again, move its data directory aside and restart it";

/* Permanent. */
enum message_type { TYPE_REPORT = 1, TYPE_FENCE = 2 };
enum report_flag { REPORT_SERVES = 1, REPORT_IS_WITNESSED = 2 };

struct report {
    unsigned flags;
    struct raft_id old;
    struct raft_id recovered;
    struct span entries;
    uint64_t arrived_ms; /* set by the receiver */
};

struct report_entry {
    struct raft_id id;
    uint64_t age_ms;
    uint64_t address;
};

/* An old node's assessment of a recovered cluster's report: a real recovery, or a drill. */
struct verdict {
    size_t former;       /* reported members that the old topology lists; of these: */
    size_t missing;      /* are no longer in the old cluster */
    size_t elsewhere;    /* have another address, and had failed before this node lost its leader */
    bool is_clone;       /* invariant 3 */
    bool may_be_a_clone; /* invariant 5 */
    bool is_real;        /* invariant 5 or 7 allows a fence */
};

/* ---- messages ---- */

/* Decodes a report, which then points into the bytes. Returns false if they are none. */
static bool report_read(struct span bytes, struct report *report) {
    struct fields fields = {.rest = bytes};
    const unsigned type = fields_take_u8(&fields);
    report->flags = fields_take_u8(&fields);
    report->old = fields_take_id(&fields);
    report->recovered = fields_take_id(&fields);
    report->entries = fields.rest;
    return !fields.is_bad && type == TYPE_REPORT && fields.rest.length % ENTRY_BYTES == 0 &&
           fields.rest.length <= MAP_NODES_MAX * ENTRY_BYTES;
}

/* Sends the bytes as a MEMBER_RECOVERY message. */
static void send_bytes(struct member *member, const struct raft_id *target, struct span bytes) {
    member_send(member, target, &(struct member_message){.kind = MEMBER_RECOVERY, .bytes = bytes});
}

/* Whether the node is this one, or its last message was of this node's group. */
static bool is_in_group(const struct member *member, const struct member_node *node) {
    return node == member_self(member) || raft_id_equal(&node->group, &member->file.group);
}

/* Returns a hash of a node's address. An announced hostname counts instead of the IP address,
 * because a pod keeps only its name when it restarts. */
static uint64_t address_hash(const struct map_facts *facts) {
    const char *host = facts->hostname[0] != '\0' ? facts->hostname : facts->ip;
    return XXH3_64bits_withSeed(host, strlen(host), facts->bus_port);
}

/* ---- in the recovered cluster ---- */

/* Whether the node that replaced the group OLD was a witness of its loss. */
static bool is_witnessed(const struct member *member, const struct raft_id *old) {
    struct note note;
    notes_read(&member->state, NOTE_WITNESS, &note, 1);
    return note.minor != 0 && note.major == bytes_load_u64(old->bytes);
}

/* Returns the hash of a member's current address. This node may have learned its own address from
 * the last hello, which the topology does not show yet. */
static uint64_t current_address(const struct member *member, uint16_t place) {
    const bool is_known = place == member_me(member) && member->facts.ip[0] != '\0';
    return address_hash(is_known ? &member->facts : &member->state.map->nodes[place].facts);
}

/* Whether this node's cluster has a leader, and serves keys according to its topology. */
static bool cluster_serves(const struct member *member) {
    const struct map *map = member->state.map;
    const struct raft_id leader = member_leader(member);
    if (member_me(member) == MAP_NOBODY || raft_id_is_none(&leader) ||
        member_fence(member) != NULL || member_recovery_fence(member) != NULL ||
        !map_is_ok(map, member->plan.settings.requires_full_coverage)) {
        return false;
    }
    bool has_owner = false;
    for (uint16_t i = 0; i < map->shards_count; i++) {
        has_owner |= map->shards[i].slots > 0 && !map->nodes[map->shards[i].primary].has_failed;
    }
    return has_owner;
}

/* Whether the node is linked, and belongs to a group that this one has replaced and not merged. */
static bool is_old(const struct member *member, const struct member_node *node) {
    if (!node->is_linked || !node->is_greeted || is_in_group(member, node)) {
        return false;
    }
    const struct member_absorbed *absorbed = member_state_absorbed(&member->state, &node->group);
    return absorbed != NULL && absorbed->number == 0;
}

/* Sends the report to an old node. The topology still lists the lost nodes until they are removed,
 * so only members that were seen in this group count. */
static void report_send(struct member *member, const struct member_node *target) {
    struct buffer bytes = BUFFER_EMPTY;
    fields_put_u8(&bytes, TYPE_REPORT);
    fields_put_u8(&bytes, (cluster_serves(member) ? REPORT_SERVES : 0) |
                              (is_witnessed(member, &target->group) ? REPORT_IS_WITNESSED : 0));
    fields_put_id(&bytes, &target->group);
    fields_put_id(&bytes, &member->file.group);
    for (size_t i = 0; i < member->node_count; i++) {
        const struct member_node *node = &member->nodes[i];
        const uint16_t place = map_find(member->state.map, node->id.bytes);
        if (place != MAP_NOBODY && (node->recovery->joined_ms != 0 || i == 0)) {
            const uint64_t joined_ms = node->recovery->joined_ms;
            fields_put_id(&bytes, &node->id);
            fields_put_u64(&bytes, joined_ms == 0 ? 0 : member->now_ms - joined_ms);
            fields_put_u64(&bytes, current_address(member, place));
        }
    }
    send_bytes(member, &target->id, buffer_span(&bytes));
    buffer_free(&bytes);
}

/* ---- in the old cluster ---- */

/* Whether a node of the old topology is missing from the old cluster. A link in the recovered group
 * shows that before the topology does, because each node ID has only one link. */
static bool is_missing(struct member *member, uint16_t place, const struct report *report) {
    const struct member_node *node = member_node_at(member, place);
    return node != member_self(member) &&
           (member->state.map->nodes[place].has_failed || member_is_suspected(member, node) ||
            (node->is_greeted && raft_id_equal(&node->group, &report->recovered)));
}

/* Whether this node has known no leader for a node timeout. */
static bool lacks_leader(const struct member *member) {
    return member->lost_ms != 0 && member->now_ms - member->lost_ms >= member->timing.failed_ms;
}

/* Returns the number that stands for a recovered group in NOTE_FENCED. It is never 0. */
static uint64_t fencer_of(const struct report *report) {
    return bytes_load_u64(report->recovered.bytes) | 1;
}

/* Whether the reporting group has fenced this node's group before (invariant 7). */
static bool has_fenced_before(const struct member *member, const struct report *report) {
    struct note notes[NOTE_FENCED_COUNT];
    notes_read(&member->state, NOTE_FENCED, notes, NOTE_FENCED_COUNT);
    bool is_noted = false;
    for (size_t i = 0; i < NOTE_FENCED_COUNT; i++) {
        is_noted |= notes[i].minor == fencer_of(report);
    }
    return is_noted;
}

/* Proposes to remember the reporting group in place of the oldest one, or to forget it. A note has
 * a sequence number, and the group or 0. The next report repeats a lost proposal. */
static void remember_fence(struct member *member, const struct report *report, bool has_fenced) {
    if (!member_leads(member) || has_fenced_before(member, report) == has_fenced) {
        return;
    }
    struct note notes[NOTE_FENCED_COUNT];
    notes_read(&member->state, NOTE_FENCED, notes, NOTE_FENCED_COUNT);
    struct note note = {.minor = has_fenced ? fencer_of(report) : 0};
    unsigned target = 0;
    for (unsigned i = 0; i < NOTE_FENCED_COUNT; i++) {
        note.major = notes[i].major >= note.major ? notes[i].major + 1 : note.major;
        if (has_fenced ? notes[i].major < notes[target].major
                       : notes[i].minor == fencer_of(report)) {
            target = i;
        }
    }
    const struct member_entry entry = note_entry(&member->state, NOTE_FENCED + target, note);
    (void)member_submit(member, &entry);
}

/* Adds one former member to the verdict on a report. */
static void judge_member(struct member *member, const struct report *report,
                         const struct report_entry *entry, struct verdict *verdict) {
    const uint16_t place = map_find(member->state.map, entry->id.bytes);
    const struct map_node *listed = &member->state.map->nodes[place];
    const struct member_node *node = member_node_at(member, place);
    const struct recovery_peer *peer = node->recovery;
    const uint64_t absent_ms =
        report->arrived_ms > peer->present_ms ? report->arrived_ms - peer->present_ms : 0;
    const bool was_lost_in_outage = peer->was_working && peer->heard_ms == 0;
    const bool has_come_back = member->lost_ms != 0 && peer->linked_ms > member->lost_ms;
    const bool has_moved = entry->address != address_hash(&listed->facts);
    verdict->former++;
    verdict->missing += is_missing(member, place, report);
    verdict->elsewhere += has_moved && listed->has_failed && !has_come_back;
    verdict->is_clone |=
        node == member_self(member) ||
        (peer->present_ms != 0 && entry->age_ms > absent_ms + member->timing.failed_ms);
    verdict->may_be_a_clone |=
        has_moved || ((report->flags & REPORT_IS_WITNESSED) == 0 && !was_lost_in_outage);
}

/* Applies invariants 2, 3, 5 and 7 to a report. A node that the old cluster has removed does not
 * count, because its disk may have been kept for a drill. */
static struct verdict judge(struct member *member, const struct report *report) {
    struct verdict verdict = {.is_clone =
                                  raft_id_equal(&report->recovered, &member->recovery->clone)};
    for (struct fields entries = {.rest = report->entries}; entries.rest.length > 0;) {
        struct report_entry entry = {.id = fields_take_id(&entries)};
        entry.age_ms = fields_take_u64(&entries);
        entry.address = fields_take_u64(&entries);
        if (map_find(member->state.map, entry.id.bytes) != MAP_NOBODY) {
            judge_member(member, report, &entry, &verdict);
        }
    }
    verdict.may_be_a_clone |= verdict.is_clone;
    verdict.is_real = verdict.former > 0 && !verdict.is_clone &&
                      (!verdict.may_be_a_clone || has_fenced_before(member, report));
    return verdict;
}

/* Records whether a report that has just arrived may come from a drill, and warns of that. An
 * earlier fence suppresses the warning, but is no reason to join, which cannot be undone. */
static void note_doubts(struct member *member, const struct member_node *sender,
                        const struct report *report) {
    struct member_recovery *recovery = member->recovery;
    const struct verdict verdict = judge(member, report);
    const bool is_doubted = verdict.may_be_a_clone || verdict.former == 0;
    struct recovery_peer *peer = sender->recovery;
    const bool was_shunned = peer->is_shunned && raft_id_equal(&peer->doubted, &report->recovered);
    peer->doubted = is_doubted ? report->recovered : RAFT_ID_NONE;
    peer->is_shunned = was_shunned || verdict.is_clone || member_hears_voters(member) ||
                       (verdict.former > 0 && verdict.elsewhere == verdict.former);
    if (verdict.is_clone && !raft_id_equal(&report->recovered, &recovery->clone)) {
        char group[MAP_ID_TEXT_BYTES];
        recovery->clone = report->recovered;
        member_say(member, MEMBER_WARNING,
                   "Cluster %s was recovered from a copy of a running node's data directory. This "
                   "cluster keeps serving. Stop the copy, or block its cluster bus.",
                   map_id_format(group, report->recovered.bytes));
    } else if (!verdict.is_real && member->now_ms >= recovery->doubted_until_ms) {
        member_say(member, MEMBER_WARNING, "%s.", doubted);
    }
    if (!verdict.is_real) {
        recovery->doubted_until_ms = member->now_ms + FENCE_TIMEOUTS * member->timing.failed_ms;
    }
}

/* Tells a node of this group how long the fence still lasts. */
static void fence_send(struct member *member, const struct member_node *target) {
    ASSERT(member->now_ms < member->recovery->until_ms);
    struct buffer bytes = BUFFER_EMPTY;
    fields_put_u8(&bytes, TYPE_FENCE);
    fields_put_u32(&bytes, (uint32_t)(member->recovery->until_ms - member->now_ms));
    send_bytes(member, &target->id, buffer_span(&bytes));
    buffer_free(&bytes);
}

/* Makes the fence last at least this much longer. */
static void fence_extend(struct member *member, uint64_t duration_ms) {
    if (member->now_ms + duration_ms > member->recovery->until_ms) {
        member->recovery->until_ms = member->now_ms + duration_ms;
    }
}

/* Fences the old cluster if the report shows that a real recovery has replaced it, and keeps that
 * verdict for later restarts. */
static void decide(struct member *member, const struct report *report) {
    const struct verdict verdict = judge(member, report);
    if ((report->flags & REPORT_SERVES) != 0 && verdict.is_real &&
        verdict.missing == verdict.former) {
        remember_fence(member, report, true);
        fence_extend(member, FENCE_TIMEOUTS * member->timing.failed_ms);
        for (uint16_t i = 0; i < member->state.map->nodes_count; i++) {
            const struct member_node *node = member_node_at(member, i);
            if (member_reaches(node) && (!node->is_linked || is_in_group(member, node))) {
                fence_send(member, node);
            }
        }
    }
}

/* Judges or forwards the pending report, at most once per heartbeat. During an election the report
 * waits for up to a node timeout, so that a new leader is fenced before its first lease. */
static void settle_report(struct member *member) {
    struct member_recovery *recovery = member->recovery;
    struct report report = {.arrived_ms = recovery->report_ms};
    if (recovery->report.length == 0 || member->now_ms < recovery->next_ms) {
        return;
    }
    const bool is_valid = report_read(buffer_span(&recovery->report), &report);
    ASSERT(is_valid);
    const struct raft_id leader = member_leader(member);
    if (member_me(member) == MAP_NOBODY ||
        member->now_ms - recovery->report_ms > member->timing.failed_ms) {
        buffer_clear(&recovery->report);
        return;
    }
    if (member->leads_since_ms != 0 || lacks_leader(member)) {
        decide(member, &report);
    } else if (!raft_id_is_none(&leader) && !raft_id_equal(&leader, &member->file.id)) {
        send_bytes(member, &leader, buffer_span(&recovery->report));
    } else {
        return;
    }
    recovery->next_ms = member->now_ms + member->timing.heartbeat_ms;
    buffer_clear(&recovery->report);
}

/* Returns the reason for a fence, or NULL. Clients are routed by the published topology, which
 * remains the old one for a while after this node has changed its group. */
static const char *fence_of(const struct member *member, bool shows_old_group) {
    const struct member_recovery *recovery = member->recovery;
    if (shows_old_group) {
        return recovery->is_removed ? removed : recovery->fence;
    }
    return member->now_ms < recovery->until_ms ? superseded : NULL;
}

/* ---- events ---- */

/* Updates the times at which the node was seen in this group. After a pause or a partition, its old
 * messages arrive in one burst, so only a streak of a node timeout proves that it was present. */
static void observe(const struct member *member, const struct member_node *node) {
    struct recovery_peer *peer = node->recovery;
    const bool is_self = node == member_self(member);
    if (peer->joined_ms == 0 && (is_self || node->is_greeted) && is_in_group(member, node)) {
        peer->joined_ms = member->now_ms;
    }
    if (node->is_linked && node->is_greeted && is_in_group(member, node)) {
        peer->linked_ms = member->now_ms;
    }
    const uint64_t direct_ms = node->is_heard ? node->heard_ms : 0;
    const uint64_t heard_ms = direct_ms > node->census_ms ? direct_ms : node->census_ms;
    if (peer->heard_ms == 0 || heard_ms > peer->heard_ms + member->timing.failed_ms) {
        peer->streak_ms = heard_ms;
    }
    peer->heard_ms = heard_ms;
    if (heard_ms >= peer->streak_ms + member->timing.failed_ms) {
        peer->present_ms = heard_ms;
    }
}

void member_recovery_open(struct member *member) {
    const struct map *map = member->state.map;
    const uint16_t me = member_me(member);
    if (me == MAP_NOBODY || map->nodes_count == 1) {
        return;
    }
    member->recovery->stored_address = address_hash(&map->nodes[me].facts);
    for (uint16_t i = 0; i < map->nodes_count; i++) {
        member_node_at(member, i)->recovery->was_working = !map->nodes[i].has_failed;
    }
}

void member_recovery_note_witness(const struct member *member, struct member_state *first) {
    const uint64_t stored = member->recovery->stored_address;
    if (stored == 0 || stored == current_address(member, member_me(member))) {
        const struct note note = {.major = bytes_load_u64(member->file.group.bytes), .minor = 1};
        const struct member_entry entry = note_entry(first, NOTE_WITNESS, note);
        member_state_put_ticket(first, &entry);
    }
}

void member_recovery_beat(struct member *member) {
    for (size_t i = 0; i < member->node_count; i++) {
        observe(member, &member->nodes[i]);
    }
    for (size_t i = 1; member->beats % REPORT_BEATS == 0 && i < member->node_count; i++) {
        if (is_old(member, &member->nodes[i])) {
            report_send(member, &member->nodes[i]);
        }
    }
}

void member_recovery_greet(struct member *member, const struct member_node *node) {
    if (is_old(member, node)) {
        report_send(member, node);
    } else if (is_in_group(member, node) && member->now_ms < member->recovery->until_ms) {
        fence_send(member, node);
    }
}

void member_recovery_received(struct member *member, const struct member_node *node,
                              const struct member_message *message) {
    struct member_recovery *recovery = member->recovery;
    struct report report = {.arrived_ms = member->now_ms};
    if (report_read(message->bytes, &report)) {
        if (!raft_id_equal(&report.old, &member->file.group) || member_me(member) == MAP_NOBODY) {
            return;
        }
        note_doubts(member, node, &report);
        if (!raft_id_equal(&report.recovered, &recovery->clone)) {
            buffer_clear(&recovery->report);
            buffer_append_span(&recovery->report, message->bytes);
            recovery->report_ms = member->now_ms;
        } else {
            remember_fence(member, &report, false);
        }
        return;
    }
    struct fields fields = {.rest = message->bytes};
    const unsigned type = fields_take_u8(&fields);
    const uint32_t duration_ms = fields_take_u32(&fields);
    if (type == TYPE_FENCE && !fields.is_bad &&
        raft_id_equal(&message->group, &member->file.group)) {
        fence_extend(member, duration_ms);
    }
}

void member_recovery_follow(struct member *member) {
    member->recovery->is_following = true;
}

void member_recovery_note_removal(struct member *member) {
    member->recovery->is_removed |= member->recovery->is_following && member->next.phase == 0;
}

void member_recovery_settle(struct member *member) {
    struct member_recovery *recovery = member->recovery;
    settle_report(member);
    const bool shows_old_group =
        member->map != NULL &&
        memcmp(member->map->group, member->file.group.bytes, MAP_ID_BYTES) != 0;
    if (!shows_old_group && member->next.phase == 0) {
        recovery->is_following = false;
        recovery->is_removed = false;
    }
    const char *fence = fence_of(member, shows_old_group);
    if (fence == recovery->fence) {
        return;
    }
    recovery->fence = fence;
    if (fence != NULL) {
        member_say(member, MEMBER_WARNING, "%s.", fence);
    } else {
        member_say(member, MEMBER_NOTICE, "This node is no longer fenced, because %s.",
                   recovery->until_ms == 0 ? "it has the topology of its new cluster"
                                           : "the recovered cluster is unreachable or down");
    }
}

void member_recovery_forget(struct member *member) {
    for (size_t i = 0; i < member->node_count; i++) {
        *member->nodes[i].recovery = (struct recovery_peer){.joined_ms = 0};
    }
    buffer_free(&member->recovery->report);
    member->recovery->until_ms = 0;
    member->recovery->doubted_until_ms = 0;
    member->recovery->stored_address = 0;
}

bool member_recovery_may_follow(const struct member *member, const struct member_node *node,
                                bool can_elect) {
    const struct recovery_peer *peer = node->recovery;
    return !raft_id_equal(&peer->doubted, &node->group) ||
           (!peer->is_shunned && !can_elect && lacks_leader(member));
}

const char *member_recovery_problem(const struct member *member, const char **code) {
    const struct member_recovery *recovery = member->recovery;
    if (recovery->fence != NULL) {
        *code = recovery->fence == superseded ? "superseded" : "removed_as_lost";
        return recovery->fence;
    }
    const bool is_doubted = member->now_ms < recovery->doubted_until_ms;
    *code = is_doubted ? "drill_suspected" : NULL;
    return is_doubted ? doubted : NULL;
}

const char *member_recovery_fence(const struct member *member) {
    return member->recovery->fence;
}
