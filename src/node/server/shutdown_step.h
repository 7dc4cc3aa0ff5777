/* Shutdown step: what the end of a server takes, one action after the other. Pure: the main thread
 * carries the actions out and tells what came of them.
 *
 *   hand over -> hold writes -> await replicas -> save -> end
 *       |                            |              \-> refuse: it could not be saved
 *       \-> refuse: SAFE, and        \-> abort: SHUTDOWN ABORT, or a signal
 *           slots are left
 *
 * Invariants
 *  1. Writes are held before the last snapshot begins, until the process ends or goes on. So what
 *     was acknowledged is in that snapshot.
 *  2. If the last snapshot fails, the server goes on, except with FORCE. If the data is not whole,
 *     none is taken: the snapshot from before is worth more.
 *  3. A snapshot without its RDB file is enough, except for SHUTDOWN SAVE.
 *  4. A replica whose exit loses nothing ends even if the snapshot fails, with the same exception.
 *
 * One owner. Calls do not overlap.
 */
#ifndef TARN_SERVER_SHUTDOWN_STEP_H
#define TARN_SERVER_SHUTDOWN_STEP_H

#include <stdint.h>

enum shutdown_action {
    SHUTDOWN_HAND_OVER,      /* in a cluster a replica takes over */
    SHUTDOWN_CHECK_SLOTS,    /* SAFE: fails if the node still is a primary with slots */
    SHUTDOWN_HOLD_WRITES,    /* cannot fail */
    SHUTDOWN_AWAIT_REPLICAS, /* until they have all, or the time is over */
    SHUTDOWN_SAVE,           /* a snapshot, in place of one that is under way */
    SHUTDOWN_END,
    SHUTDOWN_END_UNSAVED, /* FORCE */
    SHUTDOWN_REFUSE,      /* the server goes on */
    SHUTDOWN_ABORT,       /* likewise */
};

enum shutdown_result {
    SHUTDOWN_IS_DONE,
    SHUTDOWN_HAS_FAILED,
    SHUTDOWN_LACKS_RDB,     /* of SAVE: the snapshot is there, its RDB file is not */
    SHUTDOWN_IS_REDUNDANT,  /* of SAVE: it failed, but shutdown_step_loses_nothing() */
    SHUTDOWN_IS_PARTIAL,    /* of SAVE: the data is not whole */
    SHUTDOWN_IS_CALLED_OFF, /* of HAND_OVER and AWAIT_REPLICAS */
};

struct shutdown_step {
    int flags; /* of enum shutdown_flag */
    bool saves;
    bool waits;     /* for replicas */
    uint32_t tries; /* of snapshots that are left */
    bool has_handed_over;
    bool checks_slots; /* that is still to be done */
    bool keeps_slots;
    bool holds_writes;
    bool has_awaited;
    bool is_called_off;
    bool is_saved;
    bool lacks_rdb;      /* but for the RDB file */
    bool lacks_snapshot; /* it has failed, but the data is safe without it */
};

struct shutdown_wish {
    int flags;
    bool has_save_rules;
    bool has_timeout; /* shutdown-timeout is not 0 */
    /* The node may be told to copy another one. So a snapshot can fail since the data turns, and
     * the next one succeed. */
    bool may_follow;
};

void shutdown_step_init(struct shutdown_step *step, const struct shutdown_wish *wish);
enum shutdown_action shutdown_step_next(const struct shutdown_step *step);
/* Of an action up to SAVE. */
void shutdown_step_done(struct shutdown_step *step, enum shutdown_action action,
                        enum shutdown_result result);

/* Where the data of a node is, apart from its memory. */
struct shutdown_copies {
    bool is_replica;
    bool is_writable; /* replica-read-only no: its clients' writes are in memory alone */
    bool is_linked;   /* its primary is connected, and so has all of its data */
    bool has_wal;     /* its files restore every write that it has acknowledged */
};
/* Whether the node is a replica that can exit without a final snapshot. */
bool shutdown_step_loses_nothing(const struct shutdown_copies *copies);

#endif
