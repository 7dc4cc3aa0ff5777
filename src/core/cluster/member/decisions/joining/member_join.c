#include "core/cluster/member/decisions/joining/member_join.h"
#include "base/memory.h"
#include "core/cluster/map/map_rejoin.h"
#include "core/cluster/member/bus/bus_login.h"
#include "core/cluster/member/bus/member_links.h"
#include "core/cluster/member/common/member_core.h"
#include "core/cluster/member/decisions/config/member_overrides.h"
#include "core/cluster/member/decisions/identity/member_identity.h"
#include "core/cluster/member/decisions/identity/member_recovery.h"
#include "core/cluster/member/decisions/peers/member_peers.h"
#include "core/cluster/member/decisions/shard/member_shard.h"
#include "core/cluster/member/decisions/voters/member_voters.h"
#include "core/cluster/member/formats/member_notes.h"
#include "core/cluster/member/group/member_group.h"
#include "core/store/features.h"

#include <stdio.h>

/* How two groups become one. X has fewer nodes than Y (or as many, and the smaller id)
 *
 *   MEET at a node of X, or MEET at one of Y, which then tells the other end: meet back
 *     X's log: merge_begin    X stands still: its map does not change any more
 *   X's leader -- adopt, the whole state --> a node of Y
 *     Y's log: adopt          all of X's nodes and slots are in Y's map; or a clash: nothing is
 *   a clash:  X's log: merge_end, with the error: X goes on
 *   adopted:  whoever of Y hears a node of X: welcome. It leaves X's log, and keeps Y's
 *
 * X's number of the merge tells one attempt from the next. If an answer came too late, and X went
 * on, a welcome of an old number makes X begin again, and Y takes the nodes out and in anew. The
 * override (member_override()) is a welcome, too: of number 0, which needs nobody who stands still.
 */

#define TELL_MS 200    /* between two messages about the same thing to a node */
#define MERGE_MS 10000 /* a merge that nobody answers is given up */
/* So much longer it may take where the node answers: nodes that are many, or slow, join one after
 * the other. */
#define MEET_JOIN_MS 30000
#define MEET_BACK_WISH_MS 5000
#define STRANGER_LOOKS 16
/* A connected majority has this many node timeouts to replace its leader. */
#define REELECTION_TIMEOUTS 3

/* ---- sending ---- */

static struct raft_id group_of(const struct member *member) {
    return member->file.group;
}

/* Returns whether a message may be repeated now, and then notes the time in `told_ms`. */
static bool may_repeat(const struct member *member, uint64_t *told_ms) {
    if (*told_ms != 0 && member->now_ms - *told_ms < TELL_MS) {
        return false;
    }
    *told_ms = member->now_ms;
    return true;
}

static bool may_tell(const struct member *member, struct member_node *node) {
    return may_repeat(member, &node->joining->told_ms);
}

/* Invites a node of an absorbed group to join. After a recovery, the report goes first, because the
 * node needs it to recognize a drill. */
static void welcome_send(struct member *member, const struct member_node *node,
                         const struct member_absorbed *absorbed) {
    member_recovery_greet(member, node);
    member_send(member, &node->id,
                &(struct member_message){.kind = MEMBER_WELCOME, .welcome = *absorbed});
}

/* A node of another group: is that one's place here? */
static const struct member_absorbed *absorbed_of(const struct member *member,
                                                 const struct member_node *node) {
    return node->is_greeted && !raft_id_equal(&node->group, &member->file.group)
               ? member_state_absorbed(&member->state, &node->group)
               : NULL;
}

/* ---- going over ---- */

static void begin_done(struct member *member, uint64_t ticket, const char *error) {
    (void)ticket;
    (void)error; /* it stands still already, or goes over: whoever has met looks again */
    for (struct member_meet *meet = member->joining->meets; meet != NULL; meet = meet->next) {
        meet->is_proposed = false;
    }
}

static void begin_propose(struct member *member, const struct raft_id *group,
                          const struct member_contact *contact) {
    struct member_entry entry = {
        .kind = MEMBER_ENTRY_MERGE_BEGIN, .group = *group, .contact = *contact};
    struct buffer nothing = BUFFER_EMPTY;
    member_propose_entry(member, &entry, &nothing, begin_done, 0, member_wish_ms(member));
}

/* Whether this node reaches enough voters of its group to elect a leader. */
static bool can_elect(const struct member *member) {
    if (member->log == NULL) {
        return false;
    }
    size_t voters = member_is_voter(member, &member->file.id);
    for (size_t i = 1; i < member->node_count; i++) {
        const struct member_node *node = &member->nodes[i];
        voters += member_reaches(node) && raft_id_equal(&node->group, &member->file.group) &&
                  member_is_voter(member, &node->id);
    }
    return 2 * voters > raft_config_voters(member_config(member));
}

/* Whether this node's group has recently had a leader, and has enough voters to elect another. */
static bool expects_leader(const struct member *member) {
    const uint64_t led_ms = member->joining->led_ms;
    return led_ms != 0 &&
           member->now_ms - led_ms < REELECTION_TIMEOUTS * member->timing.failed_ms &&
           can_elect(member);
}

/* Its group stands still for this merge, as far as it knows, or it is behind and will never know:
 * the others have gone. An override calls only a group that has no leader, and will get none. */
static bool is_called(const struct member *member, const struct member_absorbed *absorbed) {
    const struct raft_id leader = member_leader(member);
    struct raft_status status = {.applied = 0};
    if (absorbed->number == 0) {
        return raft_id_is_none(&leader) && !member->identity->needs_mark && !expects_leader(member);
    }
    if (member->log != NULL) {
        raft_status_read(raft_member_raft(member->log), &status);
    }
    return absorbed->number == member->state.merge.number || status.applied < absorbed->number ||
           member_me(member) == MAP_NOBODY;
}

/* Returns the address at which a linked node listens. It can differ from the link's source. */
static const char *address_of(const struct member_node *node) {
    return node->facts.ip[0] != '\0' ? node->facts.ip : node->ip;
}

/* Whether a CLUSTER MEET between this node and the other one is in progress. */
static bool is_meeting(const struct member *member, const struct member_node *node) {
    for (const struct member_meet *meet = member->joining->meets; meet != NULL; meet = meet->next) {
        if (raft_id_equal(&meet->contact.id, &node->id)) {
            return true;
        }
    }
    return false;
}

/* Joins the group that has absorbed this node's group, or repeats a merge that was given up. A
 * recovered group that may be a drill is joined only on request. */
static void welcomed(struct member *member, struct member_node *node, const struct raft_id *group,
                     const struct member_absorbed *absorbed) {
    if (!raft_id_equal(&absorbed->group, &member->file.group) || member->next.phase != 0) {
        return;
    }
    node->joining->is_anew = absorbed->number == 0;
    if (absorbed->number == 0 && !member_recovery_may_follow(member, node, can_elect(member)) &&
        !is_meeting(member, node)) {
        return;
    }
    if (is_called(member, absorbed)) {
        if (absorbed->number == 0) {
            member_recovery_follow(member);
        }
        member_group_join(member, group);
    } else if (absorbed->number != 0 && member->state.merge.number == 0 &&
               member->state.map != NULL && may_tell(member, node)) {
        struct member_contact contact = {.id = node->id, .bus_port = node->facts.bus_port};
        memcpy(contact.ip, address_of(node), sizeof(contact.ip));
        begin_propose(member, group, &contact);
    }
}

bool member_link_yields(const struct member *member, const struct raft_id *id) {
    const struct member_node *node = member_node_find(member, id);
    return node != NULL && node->is_linked && node->joining->is_anew &&
           !raft_id_equal(&node->group, &member->file.group);
}

bool member_is_overridden(const struct member *member) {
    for (size_t i = 1; i < member->node_count; i++) {
        const struct member_node *node = &member->nodes[i];
        if (!node->is_linked || !node->is_greeted ||
            raft_id_equal(&node->group, &member->file.group)) {
            continue;
        }
        const struct member_absorbed *absorbed = absorbed_of(member, node);
        if (node->joining->is_anew || (absorbed != NULL && absorbed->number == 0)) {
            return true;
        }
    }
    return member_recovery_fence(member) != NULL;
}

/* ---- a node of another group says something ---- */

void member_foreign_received(struct member *member, struct member_node *node,
                             const struct member_message *message) {
    if (!raft_id_equal(&node->group, &message->group)) {
        node->group_nodes = 0; /* its hello says how large this one is */
    }
    node->group = message->group;
    node->is_greeted = true;
    const struct member_absorbed *absorbed = absorbed_of(member, node);
    if (!may_tell(member, node)) {
        return;
    }
    if (absorbed != NULL) {
        welcome_send(member, node, absorbed);
    } else {
        member_hello_send(member, node);
    }
}

/* Takes in a hello, and welcomes its sender if this group has absorbed the sender's. */
static void hello_received(struct member *member, struct member_node *node,
                           const struct member_message *message) {
    member_hello_received(member, node, message);
    const struct member_absorbed *absorbed = absorbed_of(member, node);
    if (absorbed != NULL) {
        welcome_send(member, node, absorbed);
    } else {
        member_recovery_greet(member, node);
    }
}

/* Tells a node of this group that the topology lacks it. */
static void tell_stranger(struct member *member, struct member_node *node) {
    const struct map *map = member->state.map;
    if (map != NULL && raft_id_equal(&node->group, &member->file.group) &&
        map_find(map, node->id.bytes) == MAP_NOBODY && may_tell(member, node)) {
        member_send(member, &node->id,
                    &(struct member_message){.kind = MEMBER_STRANGER, .map_index = map->index});
    }
}

/* Each heartbeat looks at the next STRANGER_LOOKS nodes. */
static void tell_strangers(struct member *member) {
    size_t rounds = (member->node_count + STRANGER_LOOKS - 1) / STRANGER_LOOKS;
    for (size_t i = 1 + member->beats % rounds; i < member->node_count; i += rounds) {
        if (member->nodes[i].is_linked && member->nodes[i].is_greeted) {
            tell_stranger(member, &member->nodes[i]);
        }
    }
}

static void reset_done(struct member *member, uint64_t ticket, const char *error);

/* The group goes on without this node. A reset has what it wished for then: asked for in the new
 * group, it would end that one, too, and so for ever. */
static void leave_group(struct member *member, const char *what) {
    member_say(member, MEMBER_WARNING, "%s", what);
    member_proposals_withdraw(member, reset_done);
    member_group_found_alone(member,
                             member->joining->reset.is_active && member->joining->is_reset_hard,
                             &member_overrides(member)->set);
    member->joining->reset.is_done = true;
}

/* Whether a topology with this index, which lacks this node, shows that the node was removed. */
static bool shows_removal(const struct member *member, uint64_t map_index) {
    const struct map *map = member->state.map;
    if (map_index == 0 || map == NULL || member->next.phase != 0) {
        return false;
    }
    return member_me(member) != MAP_NOBODY
               ? map_index > map->index
               : !member->joining->has_gone_over && map_index >= map->index;
}

bool member_is_stranger(const struct member *member) {
    return shows_removal(member, member->joining->stranger_index);
}

/* Leaves the group that has removed this node, once the node has the group's current users. */
static void settle_stranger(struct member *member) {
    if (member_is_stranger(member) &&
        (member->joining->reset.is_active || !member_briefing_is_awaited(member))) {
        if (!member->joining->reset.is_active) {
            member_briefing_warn_if_missed(member);
        }
        leave_group(member, "This node was removed from the cluster (CLUSTER FORGET).");
    }
}

/* Begins to leave the group if a newer topology lacks this node. */
static void stranger_received(struct member *member, uint64_t map_index) {
    member_recovery_note_removal(member);
    if (shows_removal(member, map_index)) {
        member->joining->stranger_index = map_index;
        member_briefing_settle(member, true);
        settle_stranger(member);
    }
}

/* ---- a merge that ends, and this group goes on ---- */

static void end_done(struct member *member, uint64_t ticket, const char *error) {
    (void)ticket;
    (void)error;
    member->joining->is_ending_merge = false;
}

static void end_propose(struct member *member, const char *error) {
    if (member->joining->is_ending_merge || member->state.merge.number == 0) {
        return;
    }
    struct member_entry entry = {.kind = MEMBER_ENTRY_MERGE_END,
                                 .merge = member->state.merge.number};
    memcpy(entry.error, error, strnlen(error, MEMBER_ERROR_MAX));
    struct buffer nothing = BUFFER_EMPTY;
    member->joining->is_ending_merge =
        member_propose_entry(member, &entry, &nothing, end_done, 0, member_wish_ms(member));
}

/* ---- adopting another group ---- */

/* The one that is to go over. Who was taken in already, and went on, goes over again. */
static bool is_smaller(const struct member *member, const struct member_node *node) {
    if (node->joining->is_anew || absorbed_of(member, node) != NULL) {
        return node->joining->is_anew;
    }
    uint16_t nodes = member->state.map->nodes_count;
    return nodes != node->group_nodes ? nodes < node->group_nodes
                                      : raft_id_compare(&member->file.group, &node->group) < 0;
}

static void ask_answer(struct member *member, const struct member_ask *ask,
                       enum member_verdict verdict, const char *error) {
    struct member_message message = {.kind = MEMBER_ADOPT_ANSWER};
    message.adopt.asker = ask->asker;
    message.adopt.group = ask->group;
    message.adopt.merge = ask->merge;
    message.adopt.verdict = verdict;
    memcpy(message.adopt.error, error, strnlen(error, MEMBER_ERROR_MAX));
    member_send(member, &ask->link, &message);
}

static struct member_ask *ask_get(struct member *member, const struct member_node *node,
                                  const struct member_adopt *adopt) {
    for (size_t i = 0; i < member->joining->ask_count; i++) {
        if (raft_id_equal(&member->joining->asks[i].group, &adopt->group)) {
            member->joining->asks[i].link = node->id;
            member->joining->asks[i].asker = adopt->asker;
            if (member->joining->asks[i].merge != adopt->merge) {
                member->joining->asks[i].merge = adopt->merge;
                member->joining->asks[i].forwarded_ms = 0;
            }
            return &member->joining->asks[i];
        }
    }
    if (member->joining->ask_count == MEMBER_ASKS_MAX) {
        return NULL; /* it asks again */
    }
    member->joining->asks[member->joining->ask_count] = (struct member_ask){
        .link = node->id, .asker = adopt->asker, .group = adopt->group, .merge = adopt->merge};
    return &member->joining->asks[member->joining->ask_count++];
}

/* Passes another group's request for a merge to the leader, or refuses it. */
static void adopt_received(struct member *member, const struct member_node *node,
                           const struct member_adopt *adopt) {
    const struct member_absorbed *absorbed = member_state_absorbed(&member->state, &adopt->group);
    struct member_ask *ask = ask_get(member, node, adopt);
    if (raft_id_equal(&adopt->group, &member->state.merge.group) && member->state.map != NULL &&
        member->state.merge.number != 0 && !is_smaller(member, node)) {
        end_propose(member, ""); /* each waits for the other: the larger one goes on */
    }
    if (ask == NULL || member->state.map == NULL || member->state.merge.number != 0 ||
        raft_id_equal(&adopt->group, &member->file.group)) {
        return;
    }
    if (absorbed != NULL && absorbed->number == adopt->merge) {
        ask_answer(member, ask, MEMBER_ADOPTED, "");
        return;
    }
    /* The merge raises this group to the other's level, so every member must know that level. */
    if (member_features_clash(member, node) ||
        node->features.used > member_features(member).known_by_group) {
        ask_answer(member, ask, MEMBER_ADOPT_REFUSED, MEMBER_FEATURES_CLASH);
        return;
    }
    if (member_databases_clash(member, node)) {
        ask_answer(member, ask, MEMBER_ADOPT_REFUSED, MEMBER_DATABASES_CLASH);
        return;
    }
    if (member_peers_forbid_merge(member, node)) {
        ask_answer(member, ask, MEMBER_ADOPT_REFUSED, MEMBER_PEERS_NO_MERGE);
        return;
    }
    if (ask->forwarded_ms != 0 && member->now_ms - ask->forwarded_ms < member->timing.election_ms) {
        return;
    }
    char error[MEMBER_ERROR_BYTES];
    if (!member_rejoin_is_safe(member, &adopt->group, error)) {
        ask_answer(member, ask, MEMBER_ADOPT_REFUSED, error);
        return;
    }
    ask->forwarded_ms = member->now_ms;
    struct buffer rest = BUFFER_EMPTY;
    struct member_entry entry = {.kind = MEMBER_ENTRY_ADOPT,
                                 .group = adopt->group,
                                 .merge = adopt->merge,
                                 .map = member_rejoin(member, adopt, &rest),
                                 .features = node->features.known_by_group,
                                 .nodes = member_state_nodes(&member->state)};
    struct buffer bytes = BUFFER_EMPTY;
    member_entry_write(&entry, &bytes);
    buffer_free(&rest);
    struct raft_id leader = member_leader(member);
    if (entry.map.length == 0) {
        ask_answer(member, ask, MEMBER_ADOPT_REFUSED,
                   "ERR Cannot merge the old cluster's topology and keep the recovered data. "
                   "Move the old nodes' data directories aside, and add them as empty nodes");
    } else if (bytes.length > RAFT_ENTRY_BYTES_MAX) {
        ask_answer(member, ask, MEMBER_ADOPT_REFUSED, "ERR The cluster is too large to be merged");
    } else if (member_leads(member)) {
        member_forward_received(member, buffer_span(&bytes), member->state.map->index);
    } else if (!raft_id_is_none(&leader)) {
        member_send(member, &leader,
                    &(struct member_message){.kind = MEMBER_FORWARD, .bytes = buffer_span(&bytes)});
    }
    buffer_free(&bytes);
}

static void adopted(struct member *member, const struct member_entry *entry,
                    enum member_outcome outcome, const char *error) {
    for (size_t i = 0; i < member->joining->ask_count; i++) {
        struct member_ask *ask = &member->joining->asks[i];
        if (raft_id_equal(&ask->group, &entry->group) && ask->merge == entry->merge) {
            /* A cluster that stands still itself will be part of another one, and nodes that have
             * come in meanwhile may know less: ask again. */
            if (outcome == MEMBER_APPLIED) {
                ask_answer(member, ask, MEMBER_ADOPTED, "");
            } else if (strcmp(error, MEMBER_STANDS_STILL) != 0 &&
                       strcmp(error, MEMBER_NODES_CHANGED) != 0) {
                ask_answer(member, ask, MEMBER_ADOPT_REFUSED, error);
            }
            member->joining->asks[i] = member->joining->asks[--member->joining->ask_count];
            break;
        }
    }
    for (size_t i = 1; outcome == MEMBER_APPLIED && i < member->node_count; i++) {
        struct member_node *node = &member->nodes[i];
        const struct member_absorbed *absorbed = node->is_linked ? absorbed_of(member, node) : NULL;
        if (absorbed != NULL) {
            welcome_send(member, node, absorbed);
        }
    }
}

/* ---- this group is merged: its leader asks ---- */

static void adopt_answered(struct member *member, struct member_node *node,
                           const struct member_message *message) {
    const struct member_adopt *adopt = &message->adopt;
    if (!raft_id_equal(&adopt->group, &member->file.group) ||
        adopt->merge != member->state.merge.number) {
        return;
    }
    if (adopt->verdict == MEMBER_ADOPT_REFUSED) {
        end_propose(member, adopt->error[0] == '\0' ? "ERR The other cluster refused the merge"
                                                    : adopt->error);
    } else {
        welcomed(member, node, &message->group,
                 &(struct member_absorbed){.group = adopt->group, .number = adopt->merge});
    }
}

static void adopt_send(struct member *member, const struct member_node *contact) {
    ASSERT(member->state.merge.number != 0);
    struct buffer state = BUFFER_EMPTY;
    member_state_write(&member->state, &state);
    struct member_message message = {.kind = MEMBER_ADOPT};
    message.adopt.asker = member->file.id;
    message.adopt.group = group_of(member);
    message.adopt.merge = member->state.merge.number;
    message.adopt.map = buffer_span(&state);
    if (state.length + MEMBER_ENTRY_HEAD_BYTES > RAFT_ENTRY_BYTES_MAX) {
        end_propose(member, "ERR The cluster is too large to be merged");
    } else {
        member_send(member, &contact->id, &message);
    }
    buffer_free(&state);
}

/* Groups that grew since they began to stand still may wait for each other in a ring, of which none
 * can answer. In it one at least waits for a smaller one: that one goes on. */
static bool is_in_ring(const struct member *member, const struct member_node *contact) {
    return contact->merge != 0 && !raft_id_equal(&contact->group, &member->file.group) &&
           !is_smaller(member, contact);
}

static void merge_lead(struct member *member) {
    const struct member_merge *merge = &member->state.merge;
    if (merge->number != member->joining->merge_seen) {
        member->joining->merge_seen = merge->number;
        member->joining->merge_seen_ms = member->now_ms;
        member->joining->adopt_ms = 0;
    }
    if (merge->number == 0 || member->leads_since_ms == 0) {
        return;
    }
    const struct member_node *contact = member_node_find(member, &merge->contact.id);
    if (member->now_ms - member->joining->merge_seen_ms >= MERGE_MS) {
        end_propose(member, "ERR Timed out waiting for the other cluster");
    } else if (contact != NULL && contact->is_linked && contact->is_greeted &&
               is_in_ring(member, contact)) {
        end_propose(member, "");
    } else if (contact != NULL && contact->is_linked && contact->is_greeted &&
               (member->joining->adopt_ms == 0 ||
                member->now_ms - member->joining->adopt_ms >= TELL_MS)) {
        member->joining->adopt_ms = member->now_ms;
        adopt_send(member, contact);
    }
}

/* ---- MEET ---- */

/* Reports the result of a MEET to the local client, or a refusal to the node that began it. */
static void meet_answer(struct member *member, struct member_meet *meet, const char *error) {
    if (!meet->is_back) {
        member->plan.outlet.answer(member->plan.outlet.context, meet->ticket, error);
    } else if (error != NULL) {
        struct member_message message = {.kind = MEMBER_MEET_REFUSED};
        const size_t length = strlen(error);
        memcpy(message.error, error, length < MEMBER_ERROR_MAX ? length : MEMBER_ERROR_MAX);
        member_send(member, &meet->contact.id, &message);
    }
}

static void meet_remove(struct member *member, struct member_meet **place) {
    ASSERT(member->joining->meet_count > 0);
    struct member_meet *meet = *place;
    *place = meet->next;
    member->joining->meet_count--;
    memory_free(meet);
}

void member_meets_free(struct member *member) {
    while (member->joining->meets != NULL) {
        meet_remove(member, &member->joining->meets);
    }
}

/* All that meet the group, or the node; any node where both are NULL. */
static void meets_fail(struct member *member, const struct raft_id *group, const struct raft_id *id,
                       const char *error) {
    struct member_meet **place = &member->joining->meets;
    while (*place != NULL) {
        struct member_meet *meet = *place;
        const struct member_node *node = member_node_find(member, &meet->contact.id);
        bool is_one = (group != NULL && node != NULL && raft_id_equal(&node->group, group)) ||
                      (id != NULL && raft_id_equal(&meet->contact.id, id) && !meet->is_back);
        if (is_one) {
            meet_answer(member, meet, error);
            meet_remove(member, place);
        } else {
            place = &meet->next;
        }
    }
}

/* True: both are in one group. */
static bool meet_step(struct member *member, struct member_meet *meet) {
    if (raft_id_equal(&meet->contact.id, &member->file.id)) {
        return true;
    }
    struct member_node *node =
        raft_id_is_none(&meet->contact.id) ? NULL : member_node_find(member, &meet->contact.id);
    if (node == NULL || !node->is_linked || !node->is_greeted || member->state.map == NULL) {
        return false;
    }
    if (raft_id_equal(&node->group, &member->file.group)) {
        return map_find(member->state.map, node->id.bytes) != MAP_NOBODY;
    }
    if (member->state.merge.number != 0 || meet->is_proposed) {
        return false;
    }
    if (node->group_nodes != 0 && is_smaller(member, node)) {
        meet->is_proposed = true;
        begin_propose(member, &node->group, &meet->contact);
    } else if (may_repeat(member, &meet->told_ms)) {
        /* The other end may not know how large this group is, nor this one how large that is: who
         * is told to meet back says hello until the smaller one knows. */
        member_hello_send(member, node);
        if (!meet->is_back) {
            member_send(member, &node->id, &(struct member_message){.kind = MEMBER_MEET_BACK});
        }
    }
    return false;
}

/* NULL, or why the two cannot meet. The other node has said what it knows, and this will not change
 * while it runs. */
static const char *meet_refusal(const struct member *member, const struct member_meet *meet) {
    if (meet->is_denied) {
        return BUS_LOGIN_ERROR;
    }
    const struct member_node *node = member_node_find(member, &meet->contact.id);
    if (node == NULL || node->group_nodes == 0 ||
        raft_id_equal(&node->group, &member->file.group)) {
        return NULL;
    }
    if (member_peers_forbid_merge(member, node)) {
        return MEMBER_PEERS_NO_MERGE;
    }
    /* The node may have been restarted with more databases since its last hello. */
    if (node->is_greeted && member_databases_clash(member, node)) {
        return MEMBER_DATABASES_CLASH;
    }
    if (node->features.known < FEATURES_OLDEST) {
        return "ERR The other node " OUTDATED_VERSION_TEXT ". " OUTDATED_VERSION_ADVICE;
    }
    return member_features_clash(member, node) ? MEMBER_FEATURES_CLASH
                                               : member_rejoin_refusal(member, meet);
}

/* Advances all MEETs, and answers those that have ended. A MEET that another node requested expires
 * silently: that node has its own, later deadline, and repeats the request until then. */
static bool meets_settle(struct member *member) {
    bool has_ended = false;
    struct member_meet **place = &member->joining->meets;
    while (*place != NULL) {
        struct member_meet *meet = *place;
        const char *refusal = meet_refusal(member, meet);
        bool is_met = refusal == NULL && meet_step(member, meet);
        bool is_answered = !raft_id_is_none(&meet->contact.id);
        uint64_t deadline_ms =
            meet->deadline_ms + (is_answered && !meet->is_back ? MEET_JOIN_MS : 0);
        if (is_met || refusal != NULL || member->now_ms >= deadline_ms) {
            char error[MEMBER_ERROR_BYTES];
            snprintf(error, sizeof(error), "ERR The node at %s:%u %s", meet->contact.ip,
                     meet->contact.bus_port,
                     is_answered ? "did not join the cluster in time" : "is not responding");
            const char *timeout = is_met || meet->is_back ? NULL : error;
            meet_answer(member, meet, refusal != NULL ? refusal : timeout);
            meet_remove(member, place);
            has_ended = true;
        } else {
            place = &meet->next;
        }
    }
    return has_ended;
}

static bool meet_add(struct member *member, const struct member_meet *meet) {
    if (member->joining->meet_count >= MEMBER_MEETS_MAX) {
        return false;
    }
    struct member_meet *adding = memory_copy(meet, sizeof(*meet));
    adding->next = member->joining->meets;
    member->joining->meets = adding;
    member->joining->meet_count++;
    return true;
}

void member_meet_begin(struct member *member, uint64_t ticket,
                       const struct member_meeting *meeting) {
    const char *ip = meeting->ip;
    uint16_t bus_port = meeting->bus_port;
    struct member_meet meet = {.ticket = ticket,
                               .deadline_ms = member->now_ms + member_wish_ms(member),
                               .contact = {.bus_port = bus_port},
                               .old_data_wins = meeting->old_data_wins};
    memcpy(meet.contact.ip, ip, strnlen(ip, MAP_IP_BYTES - 1));
    for (size_t i = 1; i < member->node_count; i++) {
        const struct member_node *node = &member->nodes[i];
        if (node->is_linked && node->bus_port == bus_port && strcmp(node->ip, ip) == 0) {
            meet.contact.id = node->id;
        }
    }
    if (bus_port == member->facts.bus_port && strcmp(meet.contact.ip, member->facts.ip) == 0) {
        meet.contact.id = member->file.id;
    }
    /* Where both are in one group already, it is decided whose data has won. */
    const struct member_node *node = member_node_find(member, &meet.contact.id);
    bool is_one = node != NULL && raft_id_equal(&node->group, &member->file.group);
    const char *refusal = is_one ? member_rejoin_refusal(member, &meet) : NULL;
    if (refusal == NULL && !meet_add(member, &meet)) {
        refusal = "ERR Too many CLUSTER MEET requests are in progress. Try again later";
    }
    if (refusal != NULL) {
        member->plan.outlet.answer(member->plan.outlet.context, ticket, refusal);
    }
}

void member_meets_link_up(struct member *member, const struct raft_id *id, const char *ip,
                          uint16_t bus_port) {
    for (struct member_meet *meet = member->joining->meets; meet != NULL; meet = meet->next) {
        if (raft_id_is_none(&meet->contact.id) && meet->contact.bus_port == bus_port &&
            strcmp(meet->contact.ip, ip) == 0) {
            meet->contact.id = *id;
        }
    }
}

/* Begins the MEET that the other node has asked for, unless one is in progress. */
static void meet_back_received(struct member *member, const struct member_node *node) {
    if (is_meeting(member, node)) {
        return;
    }
    struct member_meet meet = {.is_back = true,
                               .deadline_ms = member->now_ms + MEET_BACK_WISH_MS,
                               .contact = {.id = node->id, .bus_port = node->bus_port}};
    memcpy(meet.contact.ip, address_of(node), sizeof(meet.contact.ip));
    meet_add(member, &meet);
}

/* ---- RESET, the override ---- */

static void reset_done(struct member *member, uint64_t ticket, const char *error) {
    if (!member->joining->reset.is_active || member->joining->reset.ticket != ticket) {
        return;
    }
    if (error != NULL) {
        member_answer(member, &member->joining->reset, error);
    } else {
        member->joining->reset.is_done = true; /* answered once it is alone */
        member_group_found_alone(member, member->joining->is_reset_hard,
                                 &member_overrides(member)->set);
    }
}

/* Of this node, with the slots that it has: whoever is reset wants it so. */
static void put_removal(const struct member *member, struct buffer *changes) {
    const struct map *map = member->state.map;
    uint16_t me = member_me(member);
    uint16_t shard = me == MAP_NOBODY ? MAP_NOBODY : map->nodes[me].shard;
    struct map_change *change = memory_alloc_zeroed(sizeof(*change));
    memcpy(change->node, member->file.id.bytes, MAP_ID_BYTES);
    if (me != MAP_NOBODY && map->shards[shard].slots > 0 && map_shard_nodes(map, shard) == 1) {
        change->kind = MAP_SLOTS_DELETE;
        map_add_slots(map, shard, &change->slots);
        map_change_write(change, changes);
    }
    change->kind = MAP_NODE_REMOVE;
    map_change_write(change, changes);
    memory_free(change);
}

bool member_reset_begin(struct member *member, uint64_t ticket, bool is_hard) {
    if (member->joining->reset.is_active || member->state.map == NULL) {
        member->plan.outlet.answer(member->plan.outlet.context, ticket, MEMBER_IS_LEAVING);
        return false;
    }
    if (member_leads(member) && member_votes_with(member) == 1 &&
        member->state.map->nodes_count > 1 && !member_can_retire(member, &member->file.id)) {
        member->plan.outlet.answer(member->plan.outlet.context, ticket,
                                   "ERR This node is the only voter, and no other node can take "
                                   "over. Remove unreachable nodes with CLUSTER FORGET first");
        return false;
    }
    member_wish_begin(member, &member->joining->reset, ticket, 0);
    member->joining->is_reset_hard = is_hard;
    if (member->state.map->nodes_count == 1) {
        reset_done(member, ticket, NULL);
    } else {
        struct buffer changes = BUFFER_EMPTY;
        struct member_entry entry = {.kind = MEMBER_ENTRY_CHANGES};
        put_removal(member, &changes);
        if (!member_propose_entry(member, &entry, &changes, reset_done, ticket,
                                  member_wish_ms(member))) {
            member_answer(member, &member->joining->reset,
                          "ERR Too many cluster topology changes are pending. Try again later");
        }
    }
    return true;
}

/* Creates the recovered group from the old group's state. All old nodes may join it. */
static void found_survivors(struct member *member) {
    struct member_state state = MEMBER_STATE_EMPTY;
    struct buffer bytes = BUFFER_EMPTY;
    member_state_write(&member->state, &bytes);
    bool is_read = member_state_read(&state, buffer_span(&bytes));
    ASSERT(is_read);
    state.merge = (struct member_merge){.number = 0};
    member_state_override(&state, &member->file.group);
    unsigned char group[MAP_ID_BYTES];
    member->plan.outlet.draw(member->plan.outlet.context, group, MAP_ID_BYTES);
    map_override(state.map, group);
    if (member->joining->led_ms != 0) {
        member_recovery_note_witness(member, &state);
    }
    buffer_clear(&bytes);
    member_state_write(&state, &bytes);
    member_state_free(&state);
    notes_mark_fork(&bytes, &member->state, member_overrides_latest(member));
    member_group_found(member, &member->file.id, &bytes);
    buffer_free(&bytes);
}

void member_override_begin(struct member *member, uint64_t ticket) {
    struct raft_id leader = member_leader(member);
    if (!raft_id_is_none(&leader)) {
        member->plan.outlet.answer(
            member->plan.outlet.context, ticket,
            "ERR CLUSTER OVERRIDE is not allowed while the cluster has a leader");
    } else if (member->state.map == NULL || member_me(member) == MAP_NOBODY ||
               member->joining->override.is_active) {
        member->plan.outlet.answer(member->plan.outlet.context, ticket,
                                   "ERR This node is not part of a cluster yet");
    } else if (map_is_standby(member->state.map, member_me(member)) ||
               member->state.map->sites.is_switching) {
        member->plan.outlet.answer(
            member->plan.outlet.context, ticket,
            "ERR CLUSTER OVERRIDE would not fence the other site. Use tarn-cluster site promote");
    } else {
        member_wish_begin(member, &member->joining->override, ticket, 0);
        found_survivors(member);
    }
}

static bool wishes_settle(struct member *member) {
    if (member->joining->override.is_active && member->next.phase == 0 && member_leads(member)) {
        member_answer(member, &member->joining->override, NULL);
        return true;
    }
    if (member->joining->override.is_active &&
        member->now_ms >= member->joining->override.deadline_ms) {
        member_answer(member, &member->joining->override,
                      "ERR Timed out waiting for CLUSTER OVERRIDE to create the new cluster");
        return true;
    }
    if (member->joining->reset.is_active && member->joining->reset.is_done &&
        member->next.phase == 0 && member_me(member) != MAP_NOBODY) {
        member_answer(member, &member->joining->reset, NULL);
        return true;
    }
    return false;
}

/* ---- all of it ---- */

void member_join_applied(struct member *member, const struct member_entry *entry,
                         enum member_outcome outcome, const char *error) {
    if (entry->kind == MEMBER_ENTRY_ADOPT) {
        adopted(member, entry, outcome, error);
    } else if (entry->kind == MEMBER_ENTRY_MERGE_END && outcome == MEMBER_APPLIED &&
               entry->error[0] != '\0') {
        member->joining->merge_failed = true;
        memcpy(member->joining->merge_error, entry->error, sizeof(entry->error));
    }
}

void member_join_received(struct member *member, struct member_node *node,
                          const struct member_message *message) {
    switch (message->kind) {
    case MEMBER_HELLO:
        hello_received(member, node, message);
        break;
    case MEMBER_WELCOME:
        welcomed(member, node, &message->group, &message->welcome);
        break;
    case MEMBER_MEET_BACK:
        meet_back_received(member, node);
        break;
    case MEMBER_MEET_REFUSED:
        meets_fail(member, NULL, &node->id, message->error);
        break;
    case MEMBER_ADOPT:
        adopt_received(member, node, &message->adopt);
        break;
    case MEMBER_ADOPT_ANSWER:
        adopt_answered(member, node, message);
        break;
    case MEMBER_PEER_QUERY:
    case MEMBER_PEER_STATUS:
        member_peers_received(member, node, message);
        break;
    case MEMBER_STRANGER:
        stranger_received(member, message->map_index);
        break;
    default:
        break;
    }
}

bool member_join_settle(struct member *member) {
    const struct raft_id leader = member_leader(member);
    if (!raft_id_is_none(&leader)) {
        member->joining->led_ms = member->now_ms;
    }
    if (member->joining->merge_failed) {
        member->joining->merge_failed = false;
        meets_fail(member, &member->joining->merge_group, NULL, member->joining->merge_error);
    }
    if (member->state.merge.number != 0) {
        member->joining->merge_group = member->state.merge.group;
    }
    settle_stranger(member);
    bool is_in_map = member_me(member) != MAP_NOBODY;
    if (member->state.map != NULL && member->joining->was_in_map && !is_in_map &&
        member->next.phase == 0) {
        leave_group(member, "This node has left its cluster.");
        return true;
    }
    /* An outdated node replays the whole log, in which it may have left and joined again. */
    member->joining->was_in_map = is_in_map && member->file.outdated_index == 0;
    member->joining->has_gone_over = member->joining->has_gone_over && !is_in_map;
    if (member->is_beating) {
        tell_strangers(member);
    }
    member_hellos_settle(member);
    merge_lead(member);
    member_facts_settle(member);
    bool has_met = meets_settle(member);
    return wishes_settle(member) || has_met || member->next.phase != 0;
}

void member_join_link_up(struct member_node *node) {
    /* A dial may reach a node whose link stays. That node does not repeat its hello. */
    if (!node->is_linked) {
        node->is_greeted = false;
        node->joining->is_anew = false;
        node->has_current_features = false;
    }
    node->joining->told_ms = 0;
}

void member_join_forget(struct member *member) {
    member->joining->has_gone_over = member->file.phase == MEMBER_JOINS;
    member->joining->was_in_map = false;
    member->joining->stranger_index = 0;
    member->joining->led_ms = 0;
    member->joining->ask_count = 0;
    member->joining->is_ending_merge = false;
}
