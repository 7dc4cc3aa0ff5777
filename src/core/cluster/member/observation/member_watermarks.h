/* Notices a node that has restarted with less data than it had synced to disk, because its disk was
 * restored or its WAL deleted. The node cannot tell from its own files, so others remember for it:
 *
 *   node -- pulse --> its shard and the leader -- census --> the voters
 *   node <-------------------- hello, after its restart ---- any of them
 *
 * Invariants
 *  1. A watermark covers only synced data, so neither a crash nor a power failure is a rollback.
 *  2. A process that has served, or has caught up with its primary, is not rolled back.
 *  3. Only the node itself issues a watermark, and the latest one counts, even if it is lower.
 *  4. An election report counts only if its sender knows the receiver's watermark of it.
 *
 * Each node stores the watermarks that it knows, including its own (member_hints.h).
 */
#ifndef TARN_MEMBER_MEMBER_WATERMARKS_H
#define TARN_MEMBER_MEMBER_WATERMARKS_H

#include "core/cluster/member/common/member_core.h"

/* The state of this node's own watermark. */
struct watermark_state {
    bool is_own;             /* this process has set it; otherwise it comes from a hello or file */
    uint64_t history;        /* the hash of the present history, which may not count yet */
    uint64_t loaded_history; /* the hash of the history at startup; 0 while loading */
    uint64_t changed_ms;     /* when its epoch or history last changed */
    bool was_outdated;       /* since the last update */
    bool has_warned;
};

/* Advances this node's watermark. Call it with each new member->replication. */
void member_watermark_update(struct member *member);
/* Lowers the watermarks of nodes that a new topology allows to discard writes. */
void member_watermarks_follow(struct member *member);
/* Stores a node's watermark from a pulse, a census or the disk, unless it is older. */
void member_watermark_note(const struct member *member, struct member_node *node,
                           struct member_watermark watermark);
/* Whether the pulse has an election report whose sender must first get its watermark. */
bool member_report_is_premature(const struct member_node *node, const struct member_pulse *pulse);
/* Takes this node's watermark from a hello. */
void member_watermark_told(struct member *member, struct member_watermark watermark);
/* Compares this node's WAL with what it had synced before its restart. */
enum member_rollback member_rollback(const struct member *member);

#endif
