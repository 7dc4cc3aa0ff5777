#include "core/cluster/member/decisions/config/member_briefing.h"
#include "base/memory.h"
#include "core/cluster/member/bus/member_links.h"
#include "core/cluster/member/common/member_core.h"
#include "core/cluster/member/decisions/config/member_overrides.h"
#include "core/cluster/member/decisions/identity/member_identity.h"
#include "core/cluster/member/formats/member_notes.h"

/* The pause between two requests to one node. */
#define ASK_MS 500
/* A node that still delays logins asks this many members in each poll. Later it asks one. */
#define STARTUP_ASKS 8

static_assert(OVERRIDES_BYTES_MAX + (PROFILE_USERS_MAX + PROFILE_DIGESTS) * sizeof(uint64_t) +
                      sizeof(struct fork_notes) + 128 <=
                  MEMBER_MESSAGE_BYTES_MAX,
              "a briefing and its headers fit into a message");

/* Returns the notes of the last briefing, or empty notes. */
static struct fork_notes briefed_notes(const struct member *member) {
    struct fields fields = {.rest = buffer_span(&member->overrides->briefed_notes)};
    return fork_notes_take(&fields);
}

struct fork_notes member_briefing_notes(const struct member *member, const struct overrides *set) {
    const struct member_overrides *own = member->overrides;
    const struct fork_notes briefed = briefed_notes(member);
    const bool is_briefed = raft_id_equal(&own->briefed_group, &member->file.group) &&
                            (member->state.map == NULL || briefed.version == set->version);
    return is_briefed ? briefed : fork_notes_of(&member->state);
}

/* ---- the sender ---- */

/* Appends a briefing, or nothing if this node cannot give one. RECEIVER is NULL for a clone. */
static void write_briefing(const struct member *member, const struct member_node *receiver,
                           struct buffer *out) {
    if (member_me(member) == MAP_NOBODY || member->next.phase != 0 ||
        member_distrusts_users(member) || member->overrides->briefing.deadline_ms != 0) {
        return;
    }
    const struct overrides *set = member_overrides_latest(member);
    struct fork_notes notes = {.version = 0};
    if (receiver != NULL && map_find(member->state.map, receiver->id.bytes) != MAP_NOBODY) {
        notes = member_briefing_notes(member, set);
    }
    fields_put_id(out, &member->file.group);
    fields_put_u8(out, member->leads_since_ms != 0);
    overrides_write(set, out);
    fork_notes_write(&notes, out);
    if (member_self(member)->profile != NULL) {
        profile_write(member_self(member)->profile, out);
    }
}

void member_briefing_write(const struct member *member, struct buffer *out) {
    write_briefing(member, NULL, out);
}

void member_briefing_requested(struct member *member, const struct member_node *node,
                               struct span body) {
    struct fields fields = {.rest = body};
    struct buffer briefing = BUFFER_EMPTY;
    if (fields_take_u64(&fields) <= member_overrides_latest(member)->version && !fields.is_bad) {
        write_briefing(member, node, &briefing);
    }
    if (briefing.length != 0) {
        member_overrides_send(member, node, OVERRIDES_BRIEFING, buffer_span(&briefing));
    }
    buffer_free(&briefing);
}

/* ---- the receiver ---- */

/* Whether this node has given up its Raft history, and is still fenced for that. */
static bool is_outdated(const struct member *member) {
    return member->file.outdated_index != 0 || member->next.outdated_index != 0;
}

/* Whether this node has left one Raft group and lacks the topology of the next, so that its users
 * may be out of date. That topology never arrives if the node was removed before CLUSTER OVERRIDE
 * created the new group. Only a briefing can then tell the node about revoked users.
 *
 * An ordinary merge passes through this state briefly. So while the node accepts logins, the result
 * is true only after BRIEFING_WAIT_MS without a leader. */
static bool is_between_groups(const struct member *member) {
    const struct overrides_view *view = member_overrides(member);
    /* A node that has started without a topology had already entered a group of other nodes. */
    const bool had_peers =
        member->map == NULL || member->map->index == 0 || member->map->nodes_count > 1;
    if (view->set.version == 0 && !had_peers) {
        return false;
    }
    if (view->freshness == OVERRIDES_USABLE) {
        return member->state.map == NULL && member->lost_ms != 0 &&
               member->now_ms - member->lost_ms >= BRIEFING_WAIT_MS;
    }
    return member->next.phase == MEMBER_JOINS || member->state.map == NULL;
}

/* Returns the version that a briefing must exceed. The versions of an earlier group's overrides
 * mean nothing in this group. */
static uint64_t known_version(const struct member *member) {
    const bool may_be_foreign =
        member_overrides_may_be_foreign(member) && member->next.phase == 0 && !is_outdated(member);
    return may_be_foreign ? 0 : member_overrides(member)->set.version;
}

/* Implements invariant 3. If the sender's users are unknown, only earlier deletions stay. */
static void keep_hidden(struct overrides *newer, const struct overrides *older,
                        struct span encoded_profile) {
    struct profile *profile = profile_read(encoded_profile);
    const bool knows_users = profile != NULL && profile->digests[PROFILE_RULES] != 0;
    for (size_t i = 0; i < older->count && older->items[i].subject == OVERRIDE_USER; i++) {
        const struct override *item = &older->items[i];
        if (knows_users ? !profile_has_user(profile, item->name)
                        : item->action == OVERRIDE_DELETE) {
            overrides_keep_hiding(newer, item);
        }
    }
    memory_free(profile);
}

/* Stores the notes of the briefing in use, which puts a pending salvage into effect. */
static void adopt_notes(struct member *member, const struct fork_notes *notes) {
    buffer_clear(&member->overrides->briefed_notes);
    fork_notes_write(notes, &member->overrides->briefed_notes);
    if (fork_notes_get(notes, NOTE_FORK, 0).major != 0) {
        member_salvage_load(member);
        member->overrides->view.serial++;
    }
}

void member_briefing_take(struct member *member, struct span bytes) {
    struct briefing_state *own = &member->overrides->briefing;
    const struct overrides *used = &member_overrides(member)->set;
    struct fields fields = {.rest = bytes};
    struct overrides told = {.count = 0};
    const struct raft_id group = fields_take_id(&fields);
    const bool is_from_leader = fields_take_u8(&fields) != 0;
    overrides_take(&fields, &told);
    const struct fork_notes notes = fork_notes_take(&fields);
    if (!fields.is_bad && raft_id_equal(&group, &member->file.group)) {
        /* The versions of two histories cannot be compared. */
        if (told.version > known_version(member) || (is_outdated(member) && !own->has_answer)) {
            keep_hidden(&told, used, fields.rest);
            member_overrides_adopt(member, &told);
            member->overrides->briefed_group = is_outdated(member) ? RAFT_ID_NONE : group;
            adopt_notes(member, &notes);
        } else if (notes.version > briefed_notes(member).version) {
            /* A restart keeps the overrides of a briefing, but not its notes. */
            adopt_notes(member, &notes);
        }
        own->has_answer = true;
        own->has_leader_answer |= is_from_leader;
    }
    overrides_free(&told);
}

/* Whether this member may be missing changes, because it lacks a leader or its disk hangs. */
static bool lacks_updates(const struct member *member) {
    const struct member_overrides *own = member->overrides;
    uint64_t since_ms =
        own->view.freshness == OVERRIDES_UNCONFIRMED ? own->joined_ms : member->lost_ms;
    if (since_ms == 0 && member_is_saving(member)) {
        since_ms = member->save_began_ms;
    }
    return since_ms != 0 && member->now_ms - since_ms >= ASK_MS && member->next.phase == 0 &&
           member_me(member) != MAP_NOBODY;
}

void member_briefing_received(struct member *member, struct member_node *node, struct span body) {
    if (member->overrides->briefing.deadline_ms != 0 || lacks_updates(member)) {
        node->config->briefing.has_answered = true;
        member_briefing_take(member, body);
    }
}

/* Whether the cluster may have overrides, as far as this node or the hellos of others show. */
static bool may_have_overrides(const struct member *member) {
    bool may = member_overrides_are_expected(member);
    for (size_t i = 1; i < member->node_count; i++) {
        may |= member->nodes[i].features.used != 0;
    }
    return may;
}

/* Sends a request to the node if one is due, and the node's version can answer it. With ONLY_NEWER,
 * a node that has no newer overrides does not answer. Returns true if the request was sent. */
static bool ask(struct member *member, struct member_node *node, bool only_newer) {
    struct briefing_peer *peer = &node->config->briefing;
    if (!member_reaches(node) || !node->has_current_features || node->has_diverged ||
        member_is_outdated(member, node) || member->now_ms < peer->ask_due_ms) {
        return false;
    }
    char wanted[sizeof(uint64_t)];
    bytes_store_u64(wanted, only_newer ? known_version(member) + 1 : 0);
    peer->ask_due_ms = member->now_ms + ASK_MS;
    member_overrides_send(member, node, OVERRIDES_BRIEFING_REQUEST,
                          span_of(wanted, sizeof(wanted)));
    return true;
}

/* Asks the next members in turn for newer overrides, while this node may be missing some. */
static void poll_members(struct member *member) {
    struct member_overrides *own = member->overrides;
    if (member->now_ms < own->poll_due_ms || !lacks_updates(member)) {
        return;
    }
    own->poll_due_ms = member->now_ms + BRIEFING_POLL_MS;
    if (!may_have_overrides(member)) {
        return;
    }
    unsigned left = own->view.freshness == OVERRIDES_UNCONFIRMED ? STARTUP_ASKS : 1;
    for (size_t i = 1; i < member->node_count && left > 0; i++) {
        own->polled = own->polled % (member->node_count - 1) + 1;
        left -= ask(member, &member->nodes[own->polled], true);
    }
}

void member_briefing_settle(struct member *member, bool is_removed) {
    struct briefing_state *own = &member->overrides->briefing;
    if (!(is_removed || is_outdated(member) || is_between_groups(member)) ||
        !may_have_overrides(member)) {
        *own = (struct briefing_state){.deadline_ms = 0};
        poll_members(member);
        return;
    }
    if (own->deadline_ms == 0) {
        *own = (struct briefing_state){.deadline_ms = member->now_ms + BRIEFING_WAIT_MS};
        for (size_t i = 1; i < member->node_count; i++) {
            member->nodes[i].config->briefing = (struct briefing_peer){.ask_due_ms = 0};
        }
    }
    for (size_t i = 1; i < member->node_count; i++) {
        (void)ask(member, &member->nodes[i], member->nodes[i].config->briefing.has_answered);
    }
}

/* Whether a node of the last known topology has not answered yet, but still may. */
static bool may_get_answer(const struct member *member) {
    const struct map *map = member->map;
    if (map == NULL || map->nodes_count == 1) {
        return !member->overrides->briefing.has_answer;
    }
    for (uint16_t i = 0; i < map->nodes_count; i++) {
        struct raft_id id;
        memcpy(id.bytes, map->nodes[i].id, RAFT_ID_BYTES);
        const struct member_node *node = member_node_find(member, &id);
        if (node == NULL ||
            (node != member_self(member) && !node->is_dead &&
             !node->config->briefing.has_answered && !member_is_outdated(member, node))) {
            return true;
        }
    }
    /* Nodes that have joined later may have been asked, too. */
    for (size_t i = 1; i < member->node_count; i++) {
        const struct briefing_peer *peer = &member->nodes[i].config->briefing;
        if (peer->ask_due_ms != 0 && !peer->has_answered) {
            return true;
        }
    }
    return false;
}

bool member_briefing_is_awaited(const struct member *member) {
    const struct briefing_state *own = &member->overrides->briefing;
    return member->now_ms < own->deadline_ms && !own->has_leader_answer && may_get_answer(member);
}

void member_briefing_warn_if_missed(struct member *member) {
    const struct briefing_state *own = &member->overrides->briefing;
    if (own->deadline_ms != 0 && !own->has_answer) {
        member_say(member, MEMBER_WARNING,
                   "No member has sent the cluster's current users. "
                   "Logins that were revoked while this node was down still work here. Stop this "
                   "node, or repeat those changes on it.");
    }
}
