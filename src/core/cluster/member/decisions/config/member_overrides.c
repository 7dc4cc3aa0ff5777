#include "core/cluster/member/decisions/config/member_overrides.h"
#include "core/cluster/member/bus/member_links.h"
#include "core/cluster/member/common/member_core.h"
#include "core/cluster/member/decisions/config/member_deletions.h"
#include "core/cluster/member/decisions/identity/member_identity.h"
#include "core/cluster/member/decisions/peers/member_peers.h"
#include "core/cluster/member/group/member_group.h"

#include <stdio.h>

#define NO_LEADER                                                                                  \
    "CLUSTERDOWN Users and shared options cannot be changed while the cluster has no leader"
#define UNKNOWN_OUTCOME                                                                            \
    "CLUSTERDOWN No majority of voters acknowledged the change. It may or may not take effect"
/* Bounds the address in an error, so that the advice after it fits. */
#define HOST_BYTES_MAX 64
/* An error blames the deletions for a full set only if they take this much space. */
#define BLAMED_BYTES_MIN (OVERRIDES_BYTES_MAX / 16)

/* Whether this node knows a leader. */
static bool has_leader(const struct member *member) {
    const struct raft_id leader = member_leader(member);
    return !raft_id_is_none(&leader);
}

/* Whether the node is in the cluster that it is configured for. That includes a new cluster without
 * slots, whose replicas must be able to log in before it gets any. */
static bool has_joined(const struct member *member) {
    return member_me(member) != MAP_NOBODY && member->next.phase == 0 &&
           (member_peers_state(member) != MEMBER_PEERS_WAITING ||
            member->state.map->nodes_count > 1);
}

/* ---- the overrides in use ---- */

const struct overrides_view *member_overrides(const struct member *member) {
    return &member->overrides->view;
}

void member_overrides_confirmed(struct member *member, uint64_t read_id) {
    if (read_id == (MEMBER_READ_OVERRIDES | member->overrides->doubts)) {
        member->overrides->confirmed_group = member->file.group;
    }
}

void member_overrides_doubt(struct member *member) {
    member->overrides->doubts++;
    member->overrides->confirmed_group = RAFT_ID_NONE;
    member->overrides->view_group = RAFT_ID_NONE;
    member->overrides->briefed_group = RAFT_ID_NONE;
}

/* Whether a Raft read has completed since this node started or entered its current group. */
static bool is_confirmed(const struct member *member) {
    return raft_id_equal(&member->overrides->confirmed_group, &member->file.group);
}

void member_overrides_adopt(struct member *member, const struct overrides *set) {
    struct overrides_view *view = &member->overrides->view;
    overrides_free(&view->set);
    view->set = overrides_copy(set);
    view->serial++;
    member_overrides_doubt(member);
}

const struct overrides *member_overrides_latest(const struct member *member) {
    const struct member_overrides *own = member->overrides;
    return own->view.set.version > member->state.overrides.version &&
                   raft_id_equal(&own->briefed_group, &member->file.group)
               ? &own->view.set
               : &member->state.overrides;
}

bool member_overrides_may_be_foreign(const struct member *member) {
    return member->log != NULL && member->state.map == NULL &&
           !raft_id_equal(&member->overrides->briefed_group, &member->file.group);
}

void member_overrides_recall(struct member *member, const struct overrides *set) {
    if (set->version > member->state.overrides.version && member->file.outdated_index == 0) {
        member_overrides_adopt(member, set);
        member->overrides->briefed_group = member->file.group;
    }
}

bool member_overrides_are_expected(const struct member *member) {
    return member->plan.shares_config || member->state.overrides.version != 0 ||
           member->overrides->view.set.version != 0;
}

/* Requests that Raft read, at most once per heartbeat. */
static void request_confirmation(struct member *member) {
    struct member_overrides *own = member->overrides;
    if (!is_confirmed(member) && member->now_ms >= own->read_due_ms && has_leader(member) &&
        raft_member_read(member->log, MEMBER_READ_OVERRIDES | own->doubts) == RAFT_ACCEPTED) {
        own->read_due_ms = member->now_ms + member->timing.heartbeat_ms;
    }
}

/* Copies newer overrides into the view. A node that joins a group replays old states first, so a
 * version that is not higher counts only after confirmation. */
static void update_view(struct member *member) {
    struct member_overrides *own = member->overrides;
    const bool has_new_group =
        is_confirmed(member) && !raft_id_equal(&own->view_group, &member->file.group);
    if (has_new_group) {
        own->view_group = member->file.group;
        own->briefed_group = RAFT_ID_NONE;
    }
    if (has_new_group || member->state.overrides.version > own->view.set.version) {
        overrides_free(&own->view.set);
        own->view.set = overrides_copy(&member->state.overrides);
        own->view.serial++;
    }
}

/* Whether a starting node has waited long enough for confirmation. A node that has yet to write its
 * mark is about to be the leader. */
static bool is_confirmation_overdue(const struct member *member) {
    const uint64_t waited_ms = member->now_ms - member->overrides->joined_ms;
    return waited_ms >= OVERRIDES_CONFIRM_MS_MAX ||
           (waited_ms >= OVERRIDES_CONFIRM_MS_MIN && waited_ms >= member->timing.failed_ms &&
            !has_leader(member) && !member->identity->needs_mark);
}

/* Advances the view towards OVERRIDES_USABLE. Only a fence takes it back. */
static void update_freshness(struct member *member) {
    struct member_overrides *own = member->overrides;
    if (own->view.freshness == OVERRIDES_MISSING) {
        own->joined_ms = member->now_ms;
    }
    const enum overrides_freshness restricted =
        member_briefing_is_awaited(member) ? OVERRIDES_UNCONFIRMED : OVERRIDES_MISSING;
    enum overrides_freshness freshness = OVERRIDES_UNCONFIRMED;
    if (member_overrides_are_expected(member) && member_distrusts_users(member)) {
        freshness = restricted;
    } else if (own->view.freshness == OVERRIDES_USABLE || !member_overrides_are_expected(member) ||
               is_confirmed(member)) {
        freshness = OVERRIDES_USABLE;
    } else if (!has_joined(member)) {
        freshness = restricted;
    } else if (is_confirmation_overdue(member) && !member_briefing_is_awaited(member)) {
        freshness = OVERRIDES_USABLE;
        member_say(member, MEMBER_WARNING,
                   "No leader has confirmed the cluster's users and options. This node uses the "
                   "newest copy that it can reach, which may be out of date.");
    }
    own->view.serial += freshness != own->view.freshness;
    own->view.freshness = freshness;
}

/* ---- acknowledgments ---- */

void member_overrides_send(struct member *member, const struct member_node *node,
                           enum overrides_step step, struct span body) {
    struct buffer bytes = BUFFER_EMPTY;
    fields_put_u8(&bytes, step);
    buffer_append_span(&bytes, body);
    member_send(member, &node->id,
                &(struct member_message){.kind = MEMBER_OVERRIDES, .bytes = buffer_span(&bytes)});
    buffer_free(&bytes);
}

/* Sends a question or an answer. */
static void send_version(struct member *member, const struct member_node *node, bool is_question,
                         uint64_t version) {
    char body[sizeof(version)];
    bytes_store_u64(body, version);
    member_overrides_send(member, node, is_question ? OVERRIDES_QUESTION : OVERRIDES_ANSWER,
                          span_of(body, sizeof(body)));
}

/* Answers the node's pending question if this node has applied that version. */
static void acknowledge(struct member *member, struct member_node *node) {
    const uint64_t applied = member_self(member)->config->overrides_applied;
    if (node->config->overrides_awaited != 0 && node->config->overrides_awaited <= applied) {
        node->config->overrides_awaited = 0;
        send_version(member, node, false, applied);
    }
}

void member_overrides_received(struct member *member, struct member_node *node, struct span bytes) {
    struct fields fields = {.rest = bytes};
    const unsigned step = fields_take_u8(&fields);
    const struct span body = fields.rest;
    const uint64_t version = fields_take_u64(&fields);
    if (step == OVERRIDES_QUESTION && !fields.is_bad) {
        node->config->overrides_awaited = version;
        acknowledge(member, node);
    } else if (step == OVERRIDES_ANSWER && !fields.is_bad) {
        node->config->overrides_applied = version;
    } else if (step == OVERRIDES_BRIEFING_REQUEST) {
        member_briefing_requested(member, node, body);
    } else if (step == OVERRIDES_BRIEFING) {
        member_briefing_received(member, node, body);
    } else if (step == OVERRIDES_SALVAGE) {
        member_salvage_received(member, body);
    }
}

void member_overrides_note_applied(struct member *member, uint64_t version) {
    member_self(member)->config->overrides_applied = version;
    for (size_t i = 1; i < member->node_count; i++) {
        acknowledge(member, &member->nodes[i]);
    }
}

bool member_overrides_has_applied(struct member *member, uint64_t version) {
    const struct member_overrides *own = member->overrides;
    return raft_id_equal(&own->view_group, &member->file.group) &&
           own->view.set.version >= version &&
           member_self(member)->config->overrides_applied >= version;
}

/* Whether the batch changes a user. */
static bool changes_user(struct span changes) {
    struct fields fields = {.rest = changes};
    for (struct override change; override_take(&fields, &change);) {
        if (change.subject == OVERRIDE_USER) {
            return true;
        }
    }
    return false;
}

/* Logs the nodes that may be running without the committed change of users. */
static void warn_of_missing_nodes(struct member *member) {
    const struct map *map = member->state.map;
    const struct map_facts *example = NULL;
    unsigned count = 0;
    for (uint16_t i = 0; map != NULL && i < map->nodes_count; i++) {
        const struct member_node *node = member_node_at(member, i);
        if (!node->is_dead && node->config->overrides_applied < member->overrides->committed) {
            example = &map->nodes[i].facts;
            count++;
        }
    }
    if (example != NULL) {
        member_say(member, MEMBER_WARNING,
                   "A change of users has not reached %u of %u nodes, including %s:%u. Revoked "
                   "logins work there until those nodes reconnect.",
                   count, map->nodes_count, map_facts_host(example),
                   map_facts_port(example, false));
    }
}

/* Asks the running nodes that have not applied the change yet, and answers when none is left. Users
 * must also reach the other site, or a client that is killed next could log in there again. */
static void await_nodes(struct member *member) {
    struct member_overrides *own = member->overrides;
    const struct map *map = member->state.map;
    const bool asks = member->now_ms >= own->ask_due_ms;
    const bool has_users = changes_user(buffer_span(&own->changes));
    bool is_complete = true;
    for (uint16_t i = 0; map != NULL && i < map->nodes_count; i++) {
        const struct member_node *node = member_node_at(member, i);
        const bool is_down = node->is_dead || (map->nodes[i].has_failed && !member_reaches(node));
        const uint16_t me = member_me(member);
        const bool is_local = me == MAP_NOBODY || map_same_site(map, i, me);
        if (!is_down && (is_local || has_users) &&
            node->config->overrides_applied < own->committed) {
            is_complete = false;
            if (asks) {
                send_version(member, node, true, own->committed);
            }
        }
    }
    if (asks) {
        own->ask_due_ms = member->now_ms + member->timing.heartbeat_ms;
    }
    if (is_complete || member->now_ms >= own->wish.deadline_ms) {
        if (has_users) {
            warn_of_missing_nodes(member);
        }
        member_answer(member, &own->wish, NULL);
    }
}

/* ---- changes ---- */

/* Ends a rejected change, or begins to wait for free space or for the nodes to apply the change. */
static void proposal_done(struct member *member, uint64_t ticket, const char *error) {
    struct member_overrides *own = member->overrides;
    (void)ticket;
    if (error != NULL && strcmp(error, OVERRIDES_TOO_LARGE) == 0) {
        own->is_proposed = false;
        own->lacks_space = true;
        own->tried_version = UINT64_MAX;
        member_deletions_request(member);
        return;
    }
    if (error != NULL) {
        const bool is_unknown = strncmp(error, "CLUSTERDOWN", strlen("CLUSTERDOWN")) == 0;
        member_answer(member, &own->wish, is_unknown ? UNKNOWN_OUTCOME : error);
        return;
    }
    own->committed = member->state.overrides.version;
    own->ask_due_ms = 0;
    own->wish.is_done = true;
    own->wish.deadline_ms = member->now_ms + member->timing.failed_ms;
    /* CLUSTER OVERRIDE can lower the version, so earlier answers prove nothing. */
    for (size_t i = 1; i < member->node_count; i++) {
        member->nodes[i].config->overrides_applied = 0;
    }
}

/* Proposes the change once there is a leader. Until then, the
 * change can still fail without an effect. */
static void propose(struct member *member) {
    struct member_overrides *own = member->overrides;
    const struct member_entry entry = {.kind = MEMBER_ENTRY_OVERRIDES};
    if (!has_joined(member)) {
        member_answer(member, &own->wish, "CLUSTERDOWN This node has not joined its cluster yet");
    } else if (has_leader(member) && member->queue->proposal_count < MEMBER_PROPOSALS_MAX) {
        struct buffer changes = BUFFER_EMPTY;
        buffer_append_span(&changes, buffer_span(&own->changes));
        own->is_proposed = member_propose_entry(member, &entry, &changes, proposal_done, 0,
                                                member_wish_ms(member));
    }
}

/* Rejects a change that does not fit. Names the node that prevented a purge, if there is one. */
static void reject_for_space(struct member *member, const struct raft_id *blocker) {
    const struct map *map = member->state.map;
    const uint16_t place = map == NULL ? (uint16_t)MAP_NOBODY : map_find(map, blocker->bytes);
    char error[MEMBER_ERROR_BYTES] = OVERRIDES_TOO_LARGE;
    if (place != MAP_NOBODY &&
        overrides_deleted_bytes(&member->state.overrides) >= BLAMED_BYTES_MIN) {
        const struct map_facts *facts = &map->nodes[place].facts;
        (void)snprintf(error, sizeof(error),
                       "ERR The cluster's overrides would exceed the limit of 128 KiB. Deleted "
                       "users count until node %.*s:%u confirms that it lacks them. Start it, "
                       "or fix and reload its files",
                       HOST_BYTES_MAX, map_facts_host(facts), map_facts_port(facts, false));
    }
    member_answer(member, &member->overrides->wish, error);
}

/* Proposes the change again once it fits. Rejects it if a purge cannot free enough space. */
static void await_space(struct member *member) {
    struct member_overrides *own = member->overrides;
    const struct overrides *set = &member->state.overrides;
    struct raft_id blocker = RAFT_ID_NONE;
    if (own->tried_version != set->version) {
        own->tried_version = set->version;
        own->lacks_space = overrides_exceed_limit(set, buffer_span(&own->changes));
    }
    if (!own->lacks_space) {
        propose(member);
    } else if (overrides_deleted_bytes(set) == 0 || member_deletions_await(member, &blocker) ||
               member->now_ms >= own->wish.deadline_ms) {
        reject_for_space(member, &blocker);
    }
}

/* Advances the active change. It outlasts an election, but not the loss of the majority. */
static void advance_change(struct member *member) {
    struct member_overrides *own = member->overrides;
    const bool lacks_leader =
        member->lost_ms != 0 && member->now_ms - member->lost_ms >= member->timing.failed_ms;
    if (own->wish.is_done) {
        await_nodes(member);
    } else if (own->lacks_space && !lacks_leader) {
        await_space(member);
    } else if (lacks_leader || member->now_ms >= own->wish.deadline_ms) {
        member_proposals_withdraw(member, proposal_done);
        member_answer(member, &own->wish, own->is_proposed ? UNKNOWN_OUTCOME : NO_LEADER);
    } else if (!own->is_proposed) {
        propose(member);
    }
}

void member_overrides_change_begin(struct member *member, uint64_t ticket, struct span changes) {
    struct member_overrides *own = member->overrides;
    ASSERT(!own->wish.is_active);
    member_wish_begin(member, &own->wish, ticket, 0);
    own->is_proposed = false;
    own->lacks_space = false;
    buffer_clear(&own->changes);
    buffer_append_span(&own->changes, changes);
}

void member_overrides_settle(struct member *member) {
    if (member_overrides_are_expected(member) && has_joined(member)) {
        member_salvage_load(member);
        request_confirmation(member);
        if (is_confirmed(member)) {
            member_salvage_settle(member);
        }
        update_view(member);
    }
    update_freshness(member);
    if (member->overrides->wish.is_active) {
        advance_change(member);
    }
}

void member_overrides_free(struct member *member) {
    overrides_free(&member->overrides->view.set);
    overrides_free(&member->overrides->view.lost);
    overrides_free(&member->overrides->salvage.set);
    buffer_free(&member->overrides->briefed_notes);
    buffer_free(&member->overrides->changes);
}
