#include "core/cluster/member/decisions/identity/member_identity.h"
#include "core/cluster/member/bus/duplicate.h"
#include "core/cluster/member/bus/member_links.h"
#include "core/cluster/member/common/member_core.h"
#include "core/cluster/member/decisions/peers/member_peers.h"
#include "core/cluster/member/formats/member_notes.h"
#include "core/cluster/member/group/member_group.h"
#include "core/cluster/member/observation/member_observation.h"

/* Heartbeats between two repeated hellos. */
#define REPEAT_BEATS 10
/* Node timeouts in which the trunk must elect a leader, before a branch with a leader fences it. */
#define ELECTION_TIMEOUTS 2

#define REFUSED                                                                                    \
    "The other nodes are still connected to another process with this node's ID. This "            \
    "node waits until that process has ended"
#define CONTRADICTED                                                                               \
    "The leader lacks topology changes that this node has, so most voters started from old "       \
    "copies of their data directories. This node serves no requests. To keep its data, stop "      \
    "those voters and run tarn-cluster recover. To discard it, restart this node with an empty "   \
    "data directory"
#define OUTDATED                                                                                   \
    "This node has another history than its cluster, because some node started from an old copy "  \
    "of its data directory. It serves no requests until the cluster has taken it back. If the "    \
    "cluster has removed it, restart it with an empty data directory. If the cluster stays down, " \
    "stop it and run tarn-cluster recover"
#define DUPLICATE                                                                                  \
    "This node has the same ID as another running node, so a data directory was copied. It "       \
    "serves no requests. If this node is the original, it may have the only copy of some "         \
    "writes: stop the other node, and restart this one. Otherwise restart it with an empty data "  \
    "directory"

/* ---- this node's timeline ---- */

/* Returns the state of the open Raft log. */
static struct raft_status status_of(const struct member *member) {
    struct raft_status status;
    raft_status_read(raft_member_raft(member->log), &status);
    return status;
}

/* Returns the kind of the entry at this index, or `fallback` if it has been compacted. */
static enum raft_entry_kind kind_at(const struct member *member, uint64_t index,
                                    enum raft_entry_kind fallback) {
    const struct raft_log *log = raft_log_of(raft_member_raft(member->log));
    return index > log->base_index ? raft_log_entry(log, index)->kind : fallback;
}

/* Fills in the timeline's terms and voters. A leader counts only while it is heard, and once this
 * node has applied an entry of its term, which proves that both have one history. */
static void describe_terms(const struct member *member, struct timeline *timeline) {
    const struct raft_status status = status_of(member);
    const struct raft_log *log = raft_log_of(raft_member_raft(member->log));
    struct timeline_term *oldest = NULL;
    uint64_t term = 0;
    for (uint64_t index = status.applied; index > 0 && raft_log_term(log, index, &term); index--) {
        if (oldest == NULL || oldest->number != term) {
            if (timeline->term_count == TIMELINE_TERMS_MAX) {
                break;
            }
            oldest = &timeline->terms[timeline->term_count++];
        }
        *oldest = (struct timeline_term){.number = term, .index = index};
    }
    timeline->voters = (uint8_t)raft_config_voters(status.config);
    timeline->has_leader = timeline->terms[0].number == status.term && member_hears_voters(member);
}

/* A mark takes the index of the no-op before it, because the history branches there. So a log that
 * ends with a no-op may not have that mark yet, and its position is one less. */
struct timeline member_timeline(const struct member *member) {
    struct timeline timeline = {.position = 0};
    if (member->log == NULL || member->state.map == NULL || notes_may_vanish(&member->state)) {
        return timeline;
    }
    const uint64_t applied = status_of(member).applied;
    timeline.position = applied - (kind_at(member, applied, RAFT_ENTRY_NO_OP) == RAFT_ENTRY_NO_OP);
    describe_terms(member, &timeline);
    struct note notes[TIMELINE_MARKS_MAX];
    notes_read(&member->state, NOTE_TIMELINE, notes, TIMELINE_MARKS_MAX);
    for (size_t i = 0; i < TIMELINE_MARKS_MAX; i++) {
        if (notes[i].major != 0) {
            timeline.marks[timeline.count++] =
                (struct timeline_mark){.index = notes[i].major, .wall_ms = notes[i].minor};
        }
    }
    return timeline;
}

/* Appends a mark in place of the oldest one. Returns false if the log cannot take it now. */
static bool propose_mark(struct member *member) {
    struct note notes[TIMELINE_MARKS_MAX];
    notes_read(&member->state, NOTE_TIMELINE, notes, TIMELINE_MARKS_MAX);
    unsigned oldest = 0;
    for (unsigned i = 1; i < TIMELINE_MARKS_MAX; i++) {
        oldest = notes[i].major < notes[oldest].major ? i : oldest;
    }
    const uint64_t last = status_of(member).last_index;
    const struct note mark = {
        .major = last + (kind_at(member, last, RAFT_ENTRY_NORMAL) != RAFT_ENTRY_NO_OP),
        .minor = member->plan.outlet.wall_ms(member->plan.outlet.context)};
    const struct member_entry entry = note_entry(&member->state, NOTE_TIMELINE + oldest, mark);
    return member_submit(member, &entry);
}

/* ---- comparing ---- */

/* Stops serving, and prepares to take the Raft log of the node's history. */
static void yield_to(struct member *member, const struct member_node *node, uint64_t position) {
    ASSERT(member->next.phase == 0);
    char id[MAP_ID_TEXT_BYTES];
    member_say(member, MEMBER_WARNING, "Yielding to node %s. " OUTDATED ".",
               map_id_format(id, node->id.bytes));
    member_group_join(member, &member->file.group);
    member->next.generation = site_generation(member);
    member->next.outdated_index = position;
    member_proposals_end(member);
}

/* Whether this node's history has removed the node. An operator has then given up its data. */
static bool was_removed(const struct member *member, const struct member_node *node) {
    const struct map *map = member->state.map;
    for (uint16_t i = 0; map != NULL && i < map->removed_count; i++) {
        if (memcmp(map->removed[i], node->id.bytes, MAP_ID_BYTES) == 0) {
            return map_find(map, node->id.bytes) == MAP_NOBODY;
        }
    }
    return false;
}

/* Whether the voters that are not known to be on a branch are a majority. */
static bool can_elect_without_branch(const struct member *member) {
    const struct raft_config *config = status_of(member).config;
    size_t lost = 0;
    for (size_t i = 0; i < config->count; i++) {
        const struct member_node *node = member_node_find(member, &config->members[i].id);
        lost += config->members[i].is_voter && node != NULL &&
                node->identity->by_terms == TIMELINE_PREVAILS;
    }
    return 2 * lost < raft_config_voters(config);
}

/* Returns the consequence of the comparison by terms. With TIMELINE_SAME, Raft decides. */
static enum timeline_order order_by_terms(const struct member *member,
                                          const struct identity_peer *peer) {
    const bool counts =
        peer->by_terms == TIMELINE_PREVAILS ? can_elect_without_branch(member) : peer->has_leader;
    return counts ? peer->by_terms : TIMELINE_SAME;
}

enum identity_result member_identity_compare(struct member *member, struct member_node *node,
                                             const struct timeline *timeline) {
    struct member_identity *identity = member->identity;
    const struct timeline own = member_timeline(member);
    enum timeline_order order = timeline_compare(&own, timeline);
    /* No entry is committed without the only voter, so its log had all of them at startup. */
    if (order == TIMELINE_SAME && identity->needs_mark && member->log != NULL &&
        timeline->position > status_of(member).last_index) {
        order = TIMELINE_YIELDS;
    }
    const bool has_same_marks = order == TIMELINE_SAME;
    struct identity_peer *peer = node->identity;
    const enum timeline_order before = peer->by_terms;
    *peer = (struct identity_peer){.has_leader = timeline->has_leader};
    if (own.position < identity->trunk.position &&
        timeline_compare_terms(&identity->trunk, timeline) == TIMELINE_PREVAILS) {
        peer->by_terms = TIMELINE_PREVAILS;
        order = TIMELINE_PREVAILS;
    } else if (has_same_marks) {
        peer->by_terms = timeline_compare_terms(&own, timeline);
        order = order_by_terms(member, peer);
    }
    if (order == TIMELINE_SAME) {
        node->has_diverged = false;
        peer->has_same_history = true;
        peer->position = timeline->position;
        identity->floor =
            timeline->position > identity->floor ? timeline->position : identity->floor;
        return peer->by_terms != before || timeline->wants_reply ? IDENTITY_MUST_REPLY
                                                                 : IDENTITY_NO_NEWS;
    }
    const bool is_news = !node->has_diverged;
    node->has_diverged = true;
    if (order == TIMELINE_YIELDS && member->next.phase == 0 && !was_removed(member, node) &&
        (has_same_marks ||
         raft_config_voters(status_of(member).config) < TIMELINE_ESTABLISHED_VOTERS)) {
        yield_to(member, node, timeline->position);
        identity->trunk =
            peer->by_terms == TIMELINE_YIELDS ? *timeline : (struct timeline){.position = 0};
        return IDENTITY_YIELDED;
    }
    if (is_news) {
        char id[MAP_ID_TEXT_BYTES];
        member_say(member, MEMBER_WARNING,
                   "Ignoring node %s, which has another history of this cluster. A data directory "
                   "was restored or copied.",
                   map_id_format(id, node->id.bytes));
    }
    return is_news || timeline->wants_reply ? IDENTITY_MUST_REPLY : IDENTITY_NO_NEWS;
}

/* Stops serving for one node timeout, because a leader has a conflicting Raft history. Callers
 * renew the fence while that leader is present. It then expires, so that an operator can
 * recover. */
static void fence_as_contradicted(struct member *member) {
    struct member_identity *identity = member->identity;
    identity->contradicted_until_ms = member->now_ms + member->timing.failed_ms;
    if (identity->warned_term != status_of(member).term) {
        identity->warned_term = status_of(member).term;
        member_say(member, MEMBER_WARNING, CONTRADICTED ".");
    }
}

/* Fences a node of the trunk while only a branch has a leader, because the trunk may never get one
 * again. The node still votes. */
static void watch_branch(struct member *member) {
    if (member->lost_ms == 0 ||
        member->now_ms - member->lost_ms < ELECTION_TIMEOUTS * member->timing.failed_ms) {
        return;
    }
    for (size_t i = 1; i < member->node_count; i++) {
        const struct member_node *node = &member->nodes[i];
        if (node->identity->by_terms == TIMELINE_PREVAILS && node->identity->has_leader &&
            node->has_diverged && node->is_greeted && can_elect_without_branch(member)) {
            fence_as_contradicted(member);
        }
    }
}

/* Handles a leader that restored voters have elected. The node yields only if it has been part of
 * no working cluster since startup. With several shards, all copies of one could yield, and none
 * could then be elected. A node that does not yield
 * is fenced. Returns true if this node has yielded. */
static bool settle_contradiction(struct member *member, const struct raft_status *status) {
    struct member_identity *identity = member->identity;
    const struct member_node *leader = member_node_find(member, &status->leader);
    if (member->next.phase != 0 || leader == NULL) {
        return false;
    }
    if (!identity->has_agreed && member->state.map != NULL &&
        member->state.map->shards_count == 1 && leader->identity->position != 0 &&
        !was_removed(member, leader)) {
        yield_to(member, leader, leader->identity->position);
        return true;
    }
    fence_as_contradicted(member);
    return false;
}

/* On a link, a pulse follows the hello. Relays may lose the hello and deliver the pulse. */
bool member_withholds_wal(const struct member *member, const struct member_node *node) {
    return member->identity->started_alone &&
           (node->has_diverged ||
            !(node->identity->has_same_history || (node->is_heard && node->is_greeted)));
}

/* ---- starting as the only voter ---- */

void member_identity_open(struct member *member) {
    if (member_votes_with(member) == 1 && member->file.outdated_index == 0) {
        *member->identity =
            (struct member_identity){.started_alone = true, .is_asking = true, .needs_mark = true};
    }
}

/* Whether a member may still send its hello. One that refuses connections gets only the default
 * timeout, which lets it dial from a new address. */
static bool awaits_hello(const struct member *member) {
    const uint64_t began_ms = member->identity->began_ms;
    const uint64_t waited_ms = began_ms == 0 ? 0 : member->now_ms - began_ms;
    const struct raft_config *config = status_of(member).config;
    for (size_t i = 0; waited_ms < member->timing.failed_ms && i < config->count; i++) {
        const struct member_node *node = member_node_find(member, &config->members[i].id);
        if (node == NULL || (node != member_self(member) && !node->is_greeted &&
                             !(node->is_dead && waited_ms >= MEMBER_NODE_TIMEOUT_MS))) {
            return true;
        }
    }
    return false;
}

/* Writes the mark once this node leads. If another node leads, there was a real election. */
static void settle_mark(struct member *member) {
    struct member_identity *identity = member->identity;
    if (status_of(member).is_current && !identity->is_mark_proposed) {
        identity->is_mark_proposed = propose_mark(member);
    }
    const struct raft_status status = status_of(member);
    if (identity->is_mark_proposed
            ? status.applied == status.last_index
            : !raft_id_is_none(&status.leader) && status.role != RAFT_LEADER) {
        identity->needs_mark = false;
    }
    identity->is_asking = identity->is_asking && identity->needs_mark && awaits_hello(member);
}

/* ---- a node that must not serve ---- */

/* Whether the node has greeted this process, and its word counts. For a member of a cluster, that
 * of a node outside does not. */
static bool accepts(const struct member *member, const struct member_node *node) {
    const struct map *map = member->state.map;
    return node->is_greeted &&
           (map == NULL || map->nodes_count == 1 || map_find(map, node->id.bytes) != MAP_NOBODY ||
            raft_id_equal(&node->group, &member->file.group));
}

void member_duplicate_review(struct member *member, const struct member_node *node) {
    if (accepts(member, node)) {
        member->identity->refused_until_ms = 0;
    }
}

bool member_duplicate_note(struct member *member, unsigned flags) {
    bool is_accepted = false;
    for (size_t i = 1; i < member->node_count; i++) {
        is_accepted |= accepts(member, &member->nodes[i]);
    }
    const bool must_leave = (flags & DUPLICATE_IS_CERTAIN) != 0 &&
                            (!is_accepted || (flags & DUPLICATE_IS_YOUNGER) != 0);
    if (!is_accepted) {
        member->identity->refused_until_ms = member->now_ms + member_wish_ms(member);
    }
    if (must_leave) {
        member->identity->is_duplicate = true;
        member_say(member, MEMBER_WARNING, DUPLICATE ".");
    }
    return must_leave;
}

/* Returns why a restored or cloned disk keeps this node from serving, or NULL. */
static const char *disk_fence(const struct member *member) {
    if (member->identity->is_duplicate) {
        return DUPLICATE;
    }
    if (member->now_ms < member->identity->refused_until_ms) {
        return REFUSED;
    }
    if (member->file.outdated_index != 0 || member->next.outdated_index != 0) {
        return OUTDATED;
    }
    return member->now_ms < member->identity->contradicted_until_ms ? CONTRADICTED : NULL;
}

const char *member_fence(const struct member *member) {
    const char *fence = disk_fence(member);
    return fence == NULL && member->peers->is_superseded ? PEERS_SUPERSEDED : fence;
}

bool member_distrusts_users(const struct member *member) {
    return disk_fence(member) != NULL;
}

const char *member_identity_problem(const struct member *member) {
    const char *fence = member_fence(member);
    return fence == NULL && member->log != NULL && status_of(member).is_contradicted ? CONTRADICTED
                                                                                     : fence;
}

/* Whether an election could prefer this node's data to that of another node. */
static bool has_rival_copy(const struct member *member) {
    const struct map_node *nodes = member->state.map->nodes;
    bool has_rival = false;
    MEMBER_FOR_MATES(member, i) {
        has_rival |= nodes[i].is_in_sync || nodes[i].is_reserve;
    }
    return has_rival &&
           (nodes[member_me(member)].is_in_sync || nodes[member_me(member)].is_reserve);
}

/* Lifts the fence when that is safe. If the file cannot be written, a restart repeats this. */
static void settle_outdated(struct member *member) {
    if (member->file.outdated_index != 0 && member->identity->is_refilled &&
        member_me(member) != MAP_NOBODY && !has_rival_copy(member)) {
        member->file.outdated_index = 0;
        (void)member_file_save(member->plan.disk, &member->file);
        member_say(member, MEMBER_NOTICE, "This node has the current cluster topology again.");
    }
}

/* ---- events ---- */

/* Computes the floor from the reachable members, so that stopping one withdraws its claim. */
static void renew_floor(struct member *member) {
    struct member_identity *identity = member->identity;
    const struct member_node *newest = member_self(member);
    for (size_t i = 1; i < member->node_count; i++) {
        const struct member_node *node = &member->nodes[i];
        if (member_reaches(node) && node->identity->position > newest->identity->position) {
            newest = node;
        }
    }
    identity->floor = newest->identity->position;
    if (identity->floor > status_of(member).last_index && !identity->has_explained &&
        member->lost_ms != 0 && member->now_ms - member->lost_ms >= member_wish_ms(member)) {
        char id[MAP_ID_TEXT_BYTES];
        identity->has_explained = true;
        member_say(member, MEMBER_WARNING,
                   "There is no leader, and node %s has a newer cluster topology than this node. "
                   "If the voters were restored from old copies, stop them and run tarn-cluster "
                   "recover, or site promote if that node is in the standby site.",
                   map_id_format(id, newest->id.bytes));
    }
}

void member_identity_beat(struct member *member) {
    struct member_identity *identity = member->identity;
    if (identity->began_ms == 0) {
        identity->began_ms = member->now_ms;
    }
    if (member->log != NULL && !identity->is_refilled) {
        renew_floor(member);
    }
    if (member->log != NULL) {
        watch_branch(member);
    }
}

bool member_hello_is_due(const struct member *member, size_t place) {
    const struct member_node *node = &member->nodes[place];
    const size_t count = member->node_count;
    /* A trunk and a branch must learn which of them has a leader. */
    if (node->identity->by_terms != TIMELINE_SAME || node->identity->is_suspect) {
        return member->beats % (count > REPEAT_BEATS ? count : REPEAT_BEATS) == place;
    }
    /* A member that was behind at its last hello may have caught up with another leader. Also,
     * relays may have lost a hello. */
    return (member->identity->started_alone || node->route->is_used) &&
           member->beats % (count * REPEAT_BEATS) == place * REPEAT_BEATS;
}

bool member_identity_settle(struct member *member) {
    struct member_identity *identity = member->identity;
    if (member->log == NULL) {
        identity->is_mark_proposed = false;
        return false;
    }
    if (identity->needs_mark) {
        settle_mark(member);
    }
    const struct raft_status status = status_of(member);
    bool has_yielded = false;
    if (status.is_contradicted) {
        has_yielded = settle_contradiction(member, &status);
    } else if (!raft_id_is_none(&status.leader) &&
               raft_log_last_term(raft_log_of(raft_member_raft(member->log))) == status.term) {
        identity->has_agreed = true;
    }
    const uint64_t outdated_index = member->file.outdated_index;
    identity->is_refilled |= (status.is_current || status.commit_heard != 0) &&
                             status.applied >= status.commit_heard &&
                             status.applied >= outdated_index;
    uint64_t floor = identity->floor > outdated_index ? identity->floor : outdated_index;
    floor = identity->is_asking || identity->is_duplicate ||
                    member->now_ms < identity->refused_until_ms || member->next.outdated_index != 0
                ? UINT64_MAX
                : floor;
    raft_member_set_floor(member->log, identity->is_refilled ? 0 : floor);
    settle_outdated(member);
    return has_yielded;
}

void member_identity_forget_node(struct member_node *node) {
    *node->identity = (struct identity_peer){.position = 0};
    node->has_diverged = false;
}

void member_identity_forget(struct member *member) {
    const struct timeline trunk = member->identity->trunk;
    const bool leaves_branch = trunk.position != 0 && trunk.position == member->file.outdated_index;
    for (size_t i = 0; i < member->node_count; i++) {
        struct member_node *node = &member->nodes[i];
        const bool is_suspect = leaves_branch && node->identity->has_same_history;
        *node->identity = (struct identity_peer){.is_suspect = is_suspect};
        node->has_diverged = is_suspect;
    }
    *member->identity = (struct member_identity){.is_refilled = false};
    if (leaves_branch) {
        member->identity->trunk = trunk;
    }
}
