/* A read barrier for the cluster topology, using Raft's ReadIndex (Ongaro's thesis, section 6.4).
 *
 * A change is acknowledged once the proposing node has applied it. Other nodes may apply it later.
 * After a refresh, this node has applied every change that was acknowledged before the refresh.
 */
#include "core/cluster/member/common/member_core.h"
#include "core/cluster/member/group/member_group.h"

/* Limits how long an unresponsive leader delays the caller. */
#define REFRESH_MS_MAX 1000

void member_refresh_begin(struct member *member, uint64_t ticket) {
    ASSERT(!member->raft->refresh.is_active);
    member_wish_begin(member, &member->raft->refresh, ticket, REFRESH_MS_MAX);
    member->raft->is_refresh_deferred = true;
    member->raft->refresh.deadline_ms += member->timing.stall_ms;
    member_refresh_ask(member);
}

/* The wait for this node's own disk does not count against the leader's time. */
void member_refresh_ask(struct member *member) {
    struct member_wish *refresh = &member->raft->refresh;
    if (!refresh->is_active || !member->raft->is_refresh_deferred || member_is_saving(member)) {
        return;
    }
    member->raft->is_refresh_deferred = false;
    refresh->deadline_ms = member->now_ms + REFRESH_MS_MAX;
    if (member->log == NULL ||
        raft_member_read(member->log, MEMBER_READ_REFRESH | refresh->ticket) != RAFT_ACCEPTED) {
        refresh->is_done = true;
    }
}

void member_refresh_read_done(struct member *member, uint64_t read_id) {
    if (read_id == (MEMBER_READ_REFRESH | member->raft->refresh.ticket)) {
        member->raft->refresh.is_done = true;
    }
}

void member_refresh_settle(struct member *member) {
    struct member_wish *refresh = &member->raft->refresh;
    /* A former primary delays publishing the topology until its successor has applied it. */
    const bool is_published = refresh->is_done && member->map_due_ms == 0;
    if (refresh->is_active && (is_published || member->now_ms >= refresh->deadline_ms)) {
        member_answer(member, refresh, NULL);
    }
}
