#include "core/cluster/member/decisions/config/member_deletions.h"
#include "base/memory.h"
#include "core/cluster/member/bus/member_links.h"
#include "core/cluster/member/common/member_core.h"
#include "core/cluster/member/decisions/config/member_overrides.h"
#include "core/cluster/member/group/member_group.h"
#include "core/cluster/member/observation/member_observation.h"

/* A round starts without a request once the free space is at most this multiple of the deletions.
 * The free space must last while a member is down. */
#define FREE_SPACE_FACTOR 4
/* A round lasts at most cluster-node-timeout, or this long if that is longer. */
#define ROUND_MS_MIN 2000
/* The pauses before the next round without a request. */
#define PAUSE_AFTER_PURGE_MS 1000
#define PAUSE_AFTER_FAILURE_MS 10000

/* ---- messages ---- */

bool deletions_message_read(struct span bytes, struct deletions_message *message) {
    struct fields fields = {.rest = bytes};
    const unsigned step = fields_take_u8(&fields);
    message->step = (enum deletions_step)step;
    message->number = fields_take_u64(&fields);
    message->version = fields_take_u64(&fields);
    message->blocker = fields_take_id(&fields);
    message->needed = fields.rest;
    for (struct override item; override_take(&fields, &item);) {
        fields.is_bad |= item.action != OVERRIDE_DELETE;
    }
    return !fields.is_bad && step >= DELETIONS_REQUEST && step <= DELETIONS_FINISHED &&
           message->number != 0;
}

/* Returns a number for a round or request that this node has not used, even before a restart. */
static uint64_t new_number(struct member *member) {
    return (member->file.starts << 32) + ++member->deletions->numbers_used;
}

/* Records the leader's question. A new question makes the result of a running check obsolete. */
static void take_question(struct deletions_check *check, const struct raft_id *leader,
                          const struct deletions_message *question) {
    if (check->number != question->number || !raft_id_equal(&check->leader, leader)) {
        buffer_free(&check->needed);
        *check = (struct deletions_check){.phase = CHECK_DUE,
                                          .leader = *leader,
                                          .number = question->number,
                                          .version = question->version};
    }
}

/* Records a node's answer in the running round. */
static void take_answer(struct member_deletions *own, struct member_node *node,
                        struct span needed) {
    struct deletions_round *round = &own->round;
    struct fields fields = {.rest = needed};
    for (struct override deletion; override_take(&fields, &deletion);) {
        const struct override *item = overrides_find(&round->set, OVERRIDE_USER, deletion.name);
        if (item != NULL) {
            round->is_needed[item - round->set.items] = true;
            own->blocker = node->id;
        }
    }
    node->deletions->answered = round->number;
}

/* Records a message from NODE, which may be this node. Sends nothing. */
static void take_message(struct member_deletions *own, struct member_node *node,
                         const struct deletions_message *message) {
    if (message->step == DELETIONS_REQUEST) {
        node->deletions->requested = message->number;
        own->is_requested |= own->round.number == 0 || node->deletions->covered != message->number;
    } else if (message->step == DELETIONS_QUESTION) {
        take_question(&own->check, &node->id, message);
    } else if (message->step == DELETIONS_ANSWER && message->number == own->round.number) {
        take_answer(own, node, message->needed);
    } else if (message->step == DELETIONS_FINISHED && message->number == own->request.number) {
        own->request.is_finished = true;
        own->request.version = message->version;
        own->request.blocker = message->blocker;
    }
}

/* Sends a message to a node, which may be this node. */
static void send_message(struct member *member, const struct raft_id *target,
                         struct deletions_message message) {
    if (raft_id_equal(target, &member->file.id)) {
        take_message(member->deletions, member_self(member), &message);
        return;
    }
    struct buffer bytes = BUFFER_EMPTY;
    fields_put_u8(&bytes, message.step);
    fields_put_u64(&bytes, message.number);
    fields_put_u64(&bytes, message.version);
    fields_put_id(&bytes, &message.blocker);
    buffer_append_span(&bytes, message.needed);
    member_send(member, target,
                &(struct member_message){.kind = MEMBER_DELETIONS, .bytes = buffer_span(&bytes)});
    buffer_free(&bytes);
}

/* Sends the result of the finished check to the leader that asked for it. */
static void send_answer(struct member *member) {
    const struct deletions_check *check = &member->deletions->check;
    ASSERT(check->phase == CHECK_DONE);
    send_message(member, &check->leader,
                 (struct deletions_message){.step = DELETIONS_ANSWER,
                                            .number = check->number,
                                            .needed = buffer_span(&check->needed)});
}

void member_deletions_received(struct member *member, struct member_node *node, struct span bytes) {
    struct deletions_message message;
    if (!deletions_message_read(bytes, &message)) {
        return;
    }
    take_message(member->deletions, node, &message);
    if (message.step == DELETIONS_QUESTION && member->deletions->check.phase == CHECK_DONE) {
        send_answer(member);
    }
}

/* ---- every member ---- */

bool member_deletions_take_check(struct member *member, struct buffer *deletions) {
    struct deletions_check *check = &member->deletions->check;
    if (check->phase != CHECK_DUE || !member_overrides_has_applied(member, check->version)) {
        return false;
    }
    const struct overrides *set = &member_overrides(member)->set;
    for (size_t i = 0; i < set->count; i++) {
        if (set->items[i].action == OVERRIDE_DELETE) {
            override_write(&set->items[i], deletions);
        }
    }
    check->phase = CHECK_RUNNING;
    return true;
}

void member_deletions_end_check(struct member *member, struct span needed) {
    struct deletions_check *check = &member->deletions->check;
    if (check->phase == CHECK_RUNNING) {
        check->phase = CHECK_DONE;
        buffer_append_span(&check->needed, needed);
        send_answer(member);
    }
}

/* ---- the entry node ---- */

void member_deletions_request(struct member *member) {
    member->deletions->request = (struct deletions_request){.number = new_number(member)};
}

bool member_deletions_await(struct member *member, struct raft_id *blocker) {
    struct deletions_request *request = &member->deletions->request;
    const struct raft_id id = member_leader(member);
    const struct member_node *leader = member_node_find(member, &id);
    if (!request->is_finished && leader != NULL && member->now_ms >= request->send_due_ms) {
        request->send_due_ms = member->now_ms + member->timing.heartbeat_ms;
        send_message(
            member, &id,
            (struct deletions_message){.step = DELETIONS_REQUEST, .number = request->number});
    }
    *blocker = request->blocker;
    return request->is_finished && member->state.overrides.version >= request->version;
}

/* ---- the leader ---- */

/* Whether a round must start although no node has requested one. */
static bool is_round_due(const struct member *member) {
    const struct overrides *set = &member->state.overrides;
    return member->is_beating && member->now_ms >= member->deletions->round_due_ms &&
           overrides_deleted_bytes(set) * FREE_SPACE_FACTOR > OVERRIDES_BYTES_MAX - set->size_bytes;
}

/* Starts a round, which covers all requests so far. */
static void start_round(struct member *member) {
    struct member_deletions *own = member->deletions;
    const uint64_t timeout_ms = member->timing.failed_ms;
    own->is_requested = false;
    own->blocker = RAFT_ID_NONE;
    own->round = (struct deletions_round){
        .number = new_number(member),
        .nodes = member_state_nodes(&member->state),
        .deadline_ms = member->now_ms + (timeout_ms > ROUND_MS_MIN ? timeout_ms : ROUND_MS_MIN),
        .set = overrides_copy(&member->state.overrides),
        .is_needed = memory_alloc_zeroed((member->state.overrides.count + 1) * sizeof(bool)),
    };
    for (size_t i = 0; i < member->node_count; i++) {
        struct deletions_peer *peer = member->nodes[i].deletions;
        *peer = (struct deletions_peer){.covered = peer->requested};
    }
}

/* Drops the round, if there is one. Entry nodes repeat their requests. */
static void drop_round(struct deletions_round *round) {
    overrides_free(&round->set);
    memory_free(round->is_needed);
    *round = (struct deletions_round){.number = 0};
}

/* Ends the round, and reports its result to the nodes that requested it. */
static void finish_round(struct member *member) {
    struct member_deletions *own = member->deletions;
    for (size_t i = 0; i < member->node_count; i++) {
        const struct member_node *node = &member->nodes[i];
        if (node->deletions->covered != 0) {
            send_message(member, &node->id,
                         (struct deletions_message){.step = DELETIONS_FINISHED,
                                                    .number = node->deletions->covered,
                                                    .version = member->state.overrides.version,
                                                    .blocker = own->blocker});
        }
    }
    own->round_due_ms = member->now_ms + (own->round.purged_count != 0 ? PAUSE_AFTER_PURGE_MS
                                                                       : PAUSE_AFTER_FAILURE_MS);
    drop_round(&own->round);
}

/* Returns a member that has not answered and cannot be expected to, or NULL. */
static const struct member_node *find_blocker(struct member *member) {
    const struct deletions_round *round = &member->deletions->round;
    for (uint16_t i = 0; i < member->state.map->nodes_count; i++) {
        const struct member_node *node = member_node_at(member, i);
        const bool is_down = node != member_self(member) &&
                             (!member_reaches(node) || member_is_suspected(member, node));
        if (node->deletions->answered != round->number &&
            (is_down || member->now_ms >= round->deadline_ms)) {
            return node;
        }
    }
    return NULL;
}

/* Asks the members that have not answered, once per heartbeat. Returns true if none is left. */
static bool collect_answers(struct member *member) {
    struct deletions_round *round = &member->deletions->round;
    const struct deletions_message question = {
        .step = DELETIONS_QUESTION, .number = round->number, .version = round->set.version};
    const bool asks = member->now_ms >= round->ask_due_ms;
    bool is_complete = true;
    for (uint16_t i = 0; i < member->state.map->nodes_count; i++) {
        const struct member_node *node = member_node_at(member, i);
        const bool has_answered = node->deletions->answered == round->number;
        is_complete &= has_answered;
        if (asks && !has_answered) {
            send_message(member, &node->id, question);
        }
    }
    if (asks) {
        round->ask_due_ms = member->now_ms + member->timing.heartbeat_ms;
    }
    return is_complete;
}

/* Proposes to reset the deletions that no member needs, and that have not changed during the round.
 * The batch is in descending order, so that applying it moves few items. */
static void propose_purge(struct member *member) {
    struct deletions_round *round = &member->deletions->round;
    ASSERT(member_has_applied_log(member));
    ASSERT(round->nodes == member_state_nodes(&member->state));
    struct buffer bytes = BUFFER_EMPTY;
    member_entry_write(&(struct member_entry){.kind = MEMBER_ENTRY_OVERRIDES}, &bytes);
    size_t count = 0;
    for (size_t i = round->set.count; i-- > 0;) {
        struct override item = round->set.items[i];
        const struct override *current =
            overrides_find(&member->state.overrides, item.subject, item.name);
        if (item.action == OVERRIDE_DELETE && !round->is_needed[i] &&
            override_equal(&item, current)) {
            item.action = OVERRIDE_RESET;
            override_write(&item, &bytes);
            count++;
        }
    }
    const struct span entry = buffer_span(&bytes);
    struct raft_position position;
    if (count != 0 && raft_member_propose(member->log, &entry, 1, &position) == RAFT_ACCEPTED) {
        round->purged_count = count;
        member_say(member, MEMBER_NOTICE,
                   "Purging deleted users that no node defines from the cluster's overrides: %zu.",
                   count);
    }
    buffer_free(&bytes);
}

/* Takes the next step of the running round. Returns false if the round has to wait. */
static bool advance_round(struct member *member) {
    struct member_deletions *own = member->deletions;
    const struct member_node *blocker = find_blocker(member);
    if (blocker != NULL) {
        own->blocker = blocker->id;
        finish_round(member);
    } else if (member->now_ms >= own->round.deadline_ms) {
        drop_round(&own->round); /* The answers are too old. */
    } else if (!collect_answers(member) || !member_has_applied_log(member)) {
        return false;
    } else if (own->round.purged_count == 0) {
        propose_purge(member);
        if (own->round.purged_count == 0) {
            finish_round(member);
        }
    } else {
        finish_round(member);
    }
    return true;
}

bool member_deletions_settle(struct member *member) {
    struct member_deletions *own = member->deletions;
    const bool leads = member->leads_since_ms != 0 && member_leads(member);
    if (own->round.number != 0 &&
        (!leads || own->round.nodes != member_state_nodes(&member->state))) {
        drop_round(&own->round);
    }
    if (!leads) {
        own->is_requested = false;
    } else if (own->round.number == 0 && (own->is_requested || is_round_due(member))) {
        start_round(member);
    }
    return own->round.number != 0 && advance_round(member);
}

void member_deletions_clear(struct member *member) {
    struct member_deletions *own = member->deletions;
    drop_round(&own->round);
    buffer_free(&own->check.needed);
    own->check = (struct deletions_check){.phase = CHECK_NONE};
}
