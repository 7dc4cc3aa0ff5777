/* Hints: what a node has learned outside the Raft log, and still needs after a restart. These are
 * the watermarks (member_watermarks.h), and a briefing that is ahead of the log
 * (member_briefing.h).
 *
 * A node that awaits its group's topology has an empty Raft log, so it stores the overrides that
 * it uses. Until it is briefed, they may be those of an earlier group, and must never be passed on.
 * Such a file therefore has the node's ID in place of the group, and is ignored once the topology
 * is known.
 *
 * Nothing waits for the file, so it may be old or missing. Both kinds of hints have versions, and
 * newer ones from other nodes replace them.
 *
 * HINTS_FILE_NAME is a member file (member_file.h). Its state is overrides_write(), and then the
 * ID (20) and member_watermark_write() of each node.
 *
 * Thread: the member's, except for member_hints_save().
 */
#ifndef TARN_MEMBER_MEMBER_HINTS_H
#define TARN_MEMBER_MEMBER_HINTS_H

#include "core/cluster/member/formats/member_file.h"

struct member;

#define HINTS_FILE_NAME "member.hints"
/* The interval between saves while offsets merely grow, and between retries. */
#define HINTS_PERIOD_MS 5000

/* All zero before the first use. The owner frees the file. */
struct member_hints {
    struct member_file file; /* as last collected */
    uint64_t due_ms;         /* of the next collection; the owner may reset it to 0 */
    uint64_t urgent_hash;    /* of the facts whose changes are saved at once */
    int error;               /* of the last save; the owner may set it to repeat that save */
};

/* Reads the file, once the Raft log is open. Ignores a file of another node or group. */
void member_hints_load(struct member *member);
/* Updates HINTS if that is due. Returns true if they must be saved. */
bool member_hints_collect(const struct member *member, struct member_hints *hints);
/* Writes the file, and sets hints->error. Blocks. Any thread. */
void member_hints_save(const struct disk *disk, struct member_hints *hints);

#endif
