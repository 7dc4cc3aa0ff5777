#include "base/memory.h"
#include "core/cluster/member/bus/member_links.h"
#include "core/cluster/member/common/member_core.h"
#include "core/cluster/member/group/member_group.h"

#define STANDS_STILL_WAIT_MS 50

static uint64_t deadline(const struct member *member, uint64_t timeout_ms) {
    return timeout_ms == UINT64_MAX ? UINT64_MAX : member->now_ms + timeout_ms;
}

bool member_propose_entry(struct member *member, const struct member_entry *entry,
                          struct buffer *bytes, member_done done, uint64_t ticket,
                          uint64_t timeout_ms) {
    bool is_limited = timeout_ms != UINT64_MAX;
    if (is_limited && member->queue->proposal_count >= MEMBER_PROPOSALS_MAX) {
        buffer_free(bytes);
        return false;
    }
    struct member_proposal *proposal = memory_alloc_zeroed(sizeof(*proposal));
    proposal->entry = *entry;
    proposal->bytes = *bytes;
    *bytes = BUFFER_EMPTY;
    proposal->done = done;
    proposal->ticket = ticket;
    proposal->deadline_ms = deadline(member, timeout_ms);
    struct member_proposal **last = &member->queue->proposals;
    while (*last != NULL) {
        last = &(*last)->next;
    }
    *last = proposal;
    member->queue->proposal_count++;
    return true;
}

void member_propose_changes(struct member *member, struct buffer *changes, member_done done,
                            uint64_t ticket) {
    struct member_entry entry = {.kind = MEMBER_ENTRY_CHANGES};
    member_propose_entry(member, &entry, changes, done, ticket, UINT64_MAX);
}

/* Whether the leader may append the entry now. A node must give up its vote before it is removed.
 * Until then the entry is dropped, and its sender repeats it. */
static bool may_propose(struct member *member, struct span bytes) {
    struct span changes = member_entry_changes(bytes);
    struct map_change *change = memory_alloc(sizeof(*change));
    bool may = true;
    while (map_change_read(&changes, change)) {
        struct raft_id id;
        memcpy(id.bytes, change->node, MAP_ID_BYTES);
        may &= change->kind != MAP_NODE_REMOVE || member->hooks->may_remove(member, &id);
    }
    memory_free(change);
    return may;
}

static bool lead_propose(struct member *member, struct span entry) {
    struct raft_position place;
    return member->log != NULL && may_propose(member, entry) &&
           raft_member_propose(member->log, &entry, 1, &place) == RAFT_ACCEPTED;
}

/* Whether the entry must wait for the oldest feature level, which any change may need. A group that
 * stands still for a merge cannot raise its level, and refuses changes itself. */
static bool is_held(const struct member *member, const struct member_entry *entry) {
    return (entry->kind == MEMBER_ENTRY_CHANGES || entry->kind == MEMBER_ENTRY_OVERRIDES) &&
           member_awaits_level(member) && member->state.merge.number == 0;
}

void member_lead_changes(struct member *member, struct buffer *changes) {
    struct member_entry entry = {.kind = MEMBER_ENTRY_CHANGES, .changes = buffer_span(changes)};
    struct buffer bytes = BUFFER_EMPTY;
    member_entry_write(&entry, &bytes);
    if (!is_held(member, &entry)) {
        lead_propose(member, buffer_span(&bytes));
    }
    buffer_free(&bytes);
    buffer_free(changes);
}

bool member_submit(struct member *member, const struct member_entry *entry) {
    if (is_held(member, entry)) {
        return false;
    }
    struct buffer bytes = BUFFER_EMPTY;
    member_entry_write(entry, &bytes);
    bool is_appended = false;
    if (member_leads(member)) {
        is_appended = lead_propose(member, buffer_span(&bytes));
    } else {
        const struct raft_id leader = member_leader(member);
        member_send(member, &leader,
                    &(struct member_message){.kind = MEMBER_FORWARD, .bytes = buffer_span(&bytes)});
    }
    buffer_free(&bytes);
    return is_appended;
}

/* Whether the entry merges an overridden cluster, and may have been computed from a topology that
 * will be outdated when it is applied. It could then replace a newly promoted primary. */
static bool is_outdated_merge(const struct member *member, const struct member_entry *entry,
                              uint64_t map_index) {
    if (entry->kind != MEMBER_ENTRY_ADOPT ||
        !member_state_overrides(&member->state, &entry->group)) {
        return false;
    }
    struct raft_status status;
    raft_status_read(raft_member_raft(member->log), &status);
    return map_index < member->state.map->index || status.applied < status.last_index;
}

void member_forward_received(struct member *member, struct span bytes, uint64_t map_index) {
    struct member_entry entry;
    if (member_leads(member) && member_entry_read(bytes, &entry) &&
        bytes.length <= RAFT_ENTRY_BYTES_MAX && !is_outdated_merge(member, &entry, map_index)) {
        lead_propose(member, bytes);
    }
}

/* ---- the first one ---- */

static void entry_write(const struct member *member, const struct member_proposal *proposal,
                        struct buffer *out) {
    struct member_entry entry = proposal->entry;
    entry.asker = member->file.id;
    entry.session = member->file.starts;
    entry.number = proposal->number;
    entry.changes = buffer_span(&proposal->bytes);
    entry.map = buffer_span(&proposal->bytes);
    member_entry_write(&entry, out);
}

/* It may be sent again and again: the number tells. A new leader may not know it, and is asked at
 * once. */
static void send_first(struct member *member) {
    struct member_proposal *first = member->queue->proposals;
    struct raft_id leader = member_leader(member);
    if (first->number == 0) {
        first->number = ++member->queue->last_number;
    } else if (member->now_ms - first->sent_ms < member->timing.election_ms &&
               (raft_id_is_none(&leader) || raft_id_equal(&leader, &first->sent_to))) {
        return;
    }
    first->sent_to = leader;
    struct buffer bytes = BUFFER_EMPTY;
    entry_write(member, first, &bytes);
    bool is_sent = false;
    if (bytes.length > RAFT_ENTRY_BYTES_MAX) {
        first->deadline_ms = 0;
    } else if (member_leads(member)) {
        is_sent = lead_propose(member, buffer_span(&bytes));
    } else if (!raft_id_is_none(&leader)) {
        is_sent = member_reaches(member_node_find(member, &leader));
        member_send(member, &leader,
                    &(struct member_message){.kind = MEMBER_FORWARD, .bytes = buffer_span(&bytes)});
    }
    buffer_free(&bytes);
    /* Where nobody was asked, the next heartbeat is soon enough. */
    uint64_t early = member->timing.election_ms - member->timing.heartbeat_ms;
    first->sent_ms = is_sent ? member->now_ms : member->now_ms > early ? member->now_ms - early : 0;
}

/* Removes a proposal from the queue, and frees it. */
static void take_out(struct member *member, struct member_proposal **place) {
    struct member_proposal *proposal = *place;
    *place = proposal->next;
    member->queue->proposal_count--;
    buffer_free(&proposal->bytes);
    memory_free(proposal);
}

/* Removes a proposal from the queue, and reports its result. The callback may change the queue. */
static void end_proposal(struct member *member, struct member_proposal **place, const char *error) {
    const member_done done = (*place)->done;
    const uint64_t ticket = (*place)->ticket;
    take_out(member, place);
    if (done != NULL) {
        done(member, ticket, error);
    }
}

/* Ends the proposal that is being sent. */
static void end_first(struct member *member, const char *error) {
    end_proposal(member, &member->queue->proposals, error);
}

/* Ends one proposal that has timed out behind the first, which may have no deadline. Returns false
 * if there is none. */
static bool expire_waiting(struct member *member) {
    for (struct member_proposal *before = member->queue->proposals; before->next != NULL;
         before = before->next) {
        if (before->next->deadline_ms <= member->now_ms) {
            end_proposal(member, &before->next, MEMBER_UNKNOWN_OUTCOME);
            return true;
        }
    }
    return false;
}

/* NULL: it is not applied yet. */
static const struct member_ticket *answer_of(const struct member *member) {
    const struct member_proposal *first = member->queue->proposals;
    const struct member_ticket *ticket = member_state_ticket(&member->state, &member->file.id);
    return first->number != 0 && ticket != NULL && ticket->session == member->file.starts &&
                   ticket->number >= first->number
               ? ticket
               : NULL;
}

static bool settle_first(struct member *member) {
    struct member_proposal *first = member->queue->proposals;
    const struct member_ticket *answer = answer_of(member);
    if (answer != NULL && strcmp(answer->error, MEMBER_STANDS_STILL) == 0 &&
        first->deadline_ms > member->now_ms && first->entry.kind == MEMBER_ENTRY_CHANGES) {
        if (member->now_ms - first->sent_ms >= STANDS_STILL_WAIT_MS) {
            first->number = 0; /* once more, in this group or in the one that it becomes part of */
        }
        return false;
    }
    if (answer != NULL) {
        char error[MEMBER_ERROR_BYTES];
        memcpy(error, answer->error, sizeof(error));
        end_first(member, error[0] == '\0' ? NULL : error);
        return true;
    }
    if (first->deadline_ms <= member->now_ms) {
        end_first(member, first->deadline_ms == 0
                              ? "ERR Too many cluster topology changes in one request"
                              : MEMBER_UNKNOWN_OUTCOME);
        return true;
    }
    return false;
}

/* Takes a session above the one in the log, which would discard this node's proposals as repeats.
 * That happens after a restore of the disk if the clock has also gone back. */
static void renew_session(struct member *member) {
    const struct member_ticket *ticket = member_state_ticket(&member->state, &member->file.id);
    if (ticket != NULL && ticket->session > member->file.starts) {
        member->file.starts = ticket->session + 1;
        (void)member_file_save(member->plan.disk, &member->file);
    }
}

/* Answers the proposals that have ended, and sends the next. Returns true if any has ended. */
bool member_proposals_settle(struct member *member) {
    ASSERT((member->queue->proposals == NULL) == (member->queue->proposal_count == 0));
    bool has_ended = false;
    if (member->queue->proposals != NULL) {
        renew_session(member);
    }
    while (member->queue->proposals != NULL && (settle_first(member) || expire_waiting(member))) {
        has_ended = true;
    }
    if (member->queue->proposals != NULL && member->state.map != NULL &&
        answer_of(member) == NULL && !is_held(member, &member->queue->proposals->entry)) {
        send_first(member);
        /* The only voter has applied it already. */
        has_ended |= answer_of(member) != NULL;
    }
    return has_ended;
}

void member_proposals_withdraw(struct member *member, member_done done) {
    struct member_proposal **place = &member->queue->proposals;
    while (*place != NULL) {
        if ((*place)->done == done) {
            take_out(member, place);
        } else {
            place = &(*place)->next;
        }
    }
}

void member_proposals_end(struct member *member) {
    while (member->queue->proposals != NULL) {
        end_first(member, MEMBER_UNKNOWN_OUTCOME);
    }
}

/* What concerns a merge of the old group is over. */
void member_proposals_restart(struct member *member) {
    struct member_proposal **place = &member->queue->proposals;
    while (*place != NULL) {
        struct member_proposal *proposal = *place;
        proposal->number = 0;
        if (proposal->entry.kind == MEMBER_ENTRY_CHANGES) {
            place = &proposal->next;
            continue;
        }
        end_proposal(member, place, MEMBER_STANDS_STILL);
    }
}

void member_proposals_free(struct member *member) {
    while (member->queue->proposals != NULL) {
        take_out(member, &member->queue->proposals);
    }
}
