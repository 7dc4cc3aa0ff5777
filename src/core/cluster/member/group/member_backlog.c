/* Keeps a node responsive while its Raft log waits for a slow disk.
 *
 * During such a save the consensus takes no events (raft_member.h), so its messages wait here. To
 * the consensus that is the same as a slow network. Heartbeats and leases need no disk and go on,
 * so a slow disk does not cost a primary its shard.
 */
#include "base/memory.h"
#include "core/cluster/member/common/member_core.h"
#include "core/cluster/member/group/member_group.h"

/* Further messages are dropped. Raft repeats them. */
#define BACKLOG_BYTES_MAX ((size_t)1024 * 1024)

/* Passes one encoded message to the consensus. */
static void deliver(struct member *member, struct span bytes) {
    ASSERT(!member_is_saving(member));
    struct raft_message_entries *entries = memory_alloc(sizeof(*entries));
    struct raft_message message;
    if (member->log != NULL &&
        raft_message_read(&bytes, 0, &message, entries) == RAFT_MESSAGE_DONE) {
        raft_member_receive(member->log, &message, member->now_ms);
    }
    memory_free(entries);
}

void member_raft_received(struct member *member, struct span bytes) {
    if (!member_is_saving(member)) {
        deliver(member, bytes);
    } else if (member->raft->backlog.length < BACKLOG_BYTES_MAX) {
        buffer_append(&member->raft->backlog, &bytes.length, sizeof(bytes.length));
        buffer_append_span(&member->raft->backlog, bytes);
    }
}

void member_backlog_resume(struct member *member) {
    if (!member_is_saving(member)) {
        return;
    }
    member->raft->polled_ms = member->now_ms;
    raft_member_resume(member->log);
    member_refresh_ask(member);
    size_t at = 0;
    while (at < member->raft->backlog.length && !member_is_saving(member)) {
        size_t length;
        memcpy(&length, member->raft->backlog.bytes + at, sizeof(length));
        deliver(member, span_of(member->raft->backlog.bytes + at + sizeof(length), length));
        at += sizeof(length) + length;
    }
    if (at == member->raft->backlog.length) {
        buffer_free(&member->raft->backlog);
    } else if (at > 0) {
        buffer_consume(&member->raft->backlog, at);
    }
}
