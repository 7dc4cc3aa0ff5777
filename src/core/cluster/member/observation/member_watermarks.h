/* Notices a node that has restarted with less data than it had synced to disk, because its disk was
 * restored or its WAL deleted. The node cannot tell from its own files, so others remember for it:
 *
 *   node -- pulse --> its shard and the leader -- census --> the voters
 *   node <-------------------- hello, after its restart ---- any of them
 *
 * Invariants
 *  1. A watermark covers only synced data, so neither a crash nor a power failure is a rollback.
 *  2. A process that has served, or has caught up with its primary, is not rolled back.
 *
 * Watermarks are kept in memory, so they are lost if all of those nodes restart together.
 */
#ifndef TARN_MEMBER_MEMBER_WATERMARKS_H
#define TARN_MEMBER_MEMBER_WATERMARKS_H

#include "core/cluster/member/common/member_core.h"

/* The state of this node's own watermark. */
struct watermark_state {
    bool is_own;         /* this process has set it; otherwise it comes from a hello */
    uint64_t changed_ms; /* when its epoch or history last changed */
    bool has_warned;
};

/* Advances this node's watermark. Call it with each heartbeat. */
void member_watermark_beat(struct member *member);
/* Stores another node's watermark from a pulse or a census. */
void member_watermark_note(struct member_node *node, struct member_watermark watermark);
/* Returns the watermark for a hello to this node. Its epoch is 0 if none is current. */
struct member_watermark member_watermark_for(const struct member *member,
                                             const struct member_node *node);
/* Takes this node's watermark from a hello. */
void member_watermark_told(struct member *member, struct member_watermark watermark);
/* Whether this node lacks data that it had synced in its shard's current epoch. */
bool member_is_rolled_back(const struct member *member);

#endif
