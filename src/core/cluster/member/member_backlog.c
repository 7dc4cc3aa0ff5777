/* Keeps a node responsive while its Raft log waits for a slow disk.
 *
 * During such a save the consensus takes no events (raft_member.h), so its messages wait here. To
 * the consensus that is the same as a slow network. Heartbeats and leases need no disk and go on,
 * so a slow disk does not cost a primary its shard.
 */
#include "base/memory.h"
#include "core/cluster/member/member_core.h"

/* Further messages are dropped. Raft repeats them. */
#define BACKLOG_BYTES_MAX ((size_t)1024 * 1024)

bool member_is_saving(const struct member *member) {
    return member->log != NULL && raft_member_is_saving(member->log);
}

/* The extra time lets the node report its hung disk first. A primary that is still one by then has
 * no successor, and serves what it can. */
bool member_has_withdrawn(const struct member *member) {
    return member_is_saving(member) && member->role != MEMBER_PRIMARY &&
           member->now_ms - member->save_began_ms >=
               member->timing.stall_ms + member->timing.failed_ms;
}

/* Passes one encoded message to the consensus. */
static void deliver(struct member *member, struct span bytes) {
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
    } else if (member->backlog.length < BACKLOG_BYTES_MAX) {
        buffer_append(&member->backlog, &bytes.length, sizeof(bytes.length));
        buffer_append_span(&member->backlog, bytes);
    }
}

void member_backlog_resume(struct member *member) {
    if (!member_is_saving(member)) {
        return;
    }
    member->polled_ms = member->now_ms;
    raft_member_resume(member->log);
    member_refresh_ask(member);
    size_t at = 0;
    while (at < member->backlog.length && !member_is_saving(member)) {
        size_t length;
        memcpy(&length, member->backlog.bytes + at, sizeof(length));
        deliver(member, span_of(member->backlog.bytes + at + sizeof(length), length));
        at += sizeof(length) + length;
    }
    if (at == member->backlog.length) {
        buffer_free(&member->backlog);
    } else if (at > 0) {
        buffer_consume(&member->backlog, at);
    }
}
