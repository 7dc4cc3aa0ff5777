/* Rewind: takes a replica's slots back to the point where its WAL forks from the primary's, using
 * only the replica's own files.
 *
 *   save the divergent writes -> rewind_restore_base() -> truncate the WAL -> rewind_replay()
 *
 * The replay looks like a sync to its target: slot snapshots, then record batches.
 *
 * Invariants
 *  1. After each step, the disk has a snapshot and a WAL that continues it. A restart loads either
 *     the data from before the rewind or an earlier state, never a mixture.
 *  2. The replay changes no file. It holds one snapshot chunk or record batch at a time.
 *  3. The replay omits published messages, notes and digest requests.
 *  4. No slot is in memory twice: the replay begins by emptying the slots, but only after their
 *     snapshot chunks have passed their checksums.
 *  5. The chosen slots may have been large while the others were small. If they outgrow the memory,
 *     the replay restarts with all slots, and so passes only through states that the node has had.
 *
 * Thread: any; blocks. The WAL is closed. A function that returns false appends the reason to the
 * report.
 */
#ifndef TARN_PAST_REWIND_H
#define TARN_PAST_REWIND_H

#include "core/replication/follower.h"
#include "core/undo/past_files.h"

struct rewind_plan {
    struct past_files files;
    const struct message_plan *primary; /* a PLAN_CUT; its position is the fork */
    const char *temporary_name;         /* unused in files.home */
    struct follower_target target;      /* only await, image, slot and frame are called */
    struct past_pace pace;              /* called before each chunk and each record batch */
    /* Waits until the target has freed the data of the emptied slots. May be NULL. */
    void (*await_freed)(void *target_context);
    /* Whether the target has the memory to continue. If not, a partial replay is extended to all
     * slots, and a replay of all slots fails. May be NULL. */
    bool (*has_memory)(void *target_context, bool is_partial);
    size_t memory_check_bytes; /* what the target receives between two calls of has_memory */
    struct buffer *report;
};

/* Makes the newest intact snapshot from before the fork the one that startup loads. Changes nothing
 * if the WAL needs no snapshot. Truncation then removes a later one. */
bool rewind_restore_base(const struct rewind_plan *plan);

/* Rebuilds the slots from the snapshot, if there is one, and the truncated WAL. A flush or swap of
 * databases in that WAL, or a lack of memory, extends the set to all slots. After a failure, the
 * slots in the set must be copied from the primary. */
bool rewind_replay(const struct rewind_plan *plan, struct slot_set *slots);

#endif
