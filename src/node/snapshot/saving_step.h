/* Saving step: what the saving thread does next. Pure: events, facts and the time go in, one action
 * after the other comes out. The thread only carries them out.
 *
 *   saving_step_ask(), _change(), _give_up() ...                  events, at any moment
 *   saving_step_next() -> action -> carried out -> saving_step_done()
 *
 * A job is a list of actions. Those that its kind, or the log that is on, does not need are left
 * out. After a failure only the snapshot's own log is still ended.
 *
 *   look -> begin a log -> snapshot -> trim -> keep the log -> end a log -> put it away -> tell
 *
 * Invariants
 *  1. A snapshot begins only if the data is whole. So it never replaces a good one by the slots of
 *     two moments that a half-copied replica has.
 *  2. A snapshot under way is given up when slots are copied anew, or the log is to be changed.
 *     Whoever writes it asks saving_step_gives_up() once more before the file gets its name.
 *  3. A replica's log is changed between two jobs, and before any that waits.
 *  4. A log goes off, or its old segments go, only when a snapshot has what it held.
 *  5. A log that was switched off is put away only where a start would find it beside the snapshot,
 *     and not if another log is in its place.
 *
 * One owner. Calls do not overlap.
 */
#ifndef TARN_SAVING_SAVING_STEP_H
#define TARN_SAVING_SAVING_STEP_H

#include <stdint.h>

/* Jobs that wait. More are not asked for: each kind waits once. */
#define SAVING_QUEUE_MAX 8
/* Jobs whose outcome is remembered. */
#define SAVING_OUTCOMES 64
/* After a snapshot that failed, save rules wait so long before the next. */
#define SAVING_RETRY_MS 5000
/* Where it lacked room, and there is less data now. */
#define SAVING_RETRY_LESS_MS 1000

enum saving_job {
    SAVING_SNAPSHOT, /* and an RDB file of it */
    SAVING_REWRITE,  /* for the log's sake alone: BGREWRITEAOF, growth, a replica's base */
    SAVING_COPY,     /* to SAVING_TEMPORARY_COPY, for who asked, and removes it: nothing is saved */
    SAVING_RESCUE,   /* like a copy, to a file that stays: saving_rescue.h */
    SAVING_LOG_ON,   /* appendonly yes: a new history, on top of a snapshot */
    SAVING_LOG_OFF,  /* appendonly no */
    SAVING_JOBS,
};

enum saving_log_kind {
    SAVING_LOG_NONE,
    SAVING_LOG_KEPT,        /* appendonly: in SAVING_LOG */
    SAVING_LOG_OF_SNAPSHOT, /* of a snapshot, in SAVING_LOG_TEMPORARY */
    SAVING_LOG_MEMORY,      /* for replicas */
};

enum saving_action_kind {
    SAVING_REST, /* until the next event */
    SAVING_END,  /* for good */
    SAVING_CHANGE_LOG,
    SAVING_LOOK, /* whether the data is whole; and opens the snapshot's folder */
    SAVING_BEGIN_LOG,
    SAVING_TAKE_SNAPSHOT,
    SAVING_TRIM_LOG,
    SAVING_KEEP_LOG, /* the snapshot's own log becomes the log that a start finds */
    SAVING_END_LOG,
    SAVING_PUT_LOG_AWAY,
    SAVING_TELL, /* those who wait for the job */
};

struct saving_action {
    enum saving_action_kind kind;
    enum saving_job job;      /* SAVING_JOBS: it is of none */
    enum saving_log_kind log; /* BEGIN_LOG: of which kind; END_LOG: what is on after it */
    bool has_saved;           /* TELL: a snapshot was taken, and the job has succeeded */
};

/* As they are when the next action is asked for. */
struct saving_facts {
    enum saving_log_kind log; /* that is on */
    bool is_replica;
    bool is_at_home; /* the last snapshot was written where a start looks for one */
    int64_t now_ms;  /* the boot clock */
    uint64_t store_bytes;
};

struct saving_outcome {
    bool is_done;
    bool lacked_room;
    bool was_interrupted; /* it failed because of a sync or a new replication ID */
    bool leaves_log; /* it failed, and a log that is not on stands where a start looks for one */
    /* Of SAVING_TAKE_SNAPSHOT and SAVING_KEEP_LOG. */
    bool is_for_start; /* a start finds this snapshot */
    uint64_t end;      /* the log up to here is in it; of SAVING_CHANGE_LOG: where the log ends */
    uint64_t raw_bytes;
    uint64_t file_bytes;
    int64_t paused_ms; /* of SAVING_TAKE_SNAPSHOT: how long it waited for the CPU budget */
    uint64_t base_end; /* of SAVING_CHANGE_LOG: where the snapshot ends from which it goes on */
};

/* Of the snapshots that were asked for as such, or of those for the log's sake: for it to go on
 * from, or to let its old segments go. */
struct saving_tally {
    int64_t started_ms; /* the boot clock: of the running one, or the last */
    bool is_running;
    bool is_scheduled;
    bool has_failed;            /* the last one */
    int64_t last_duration_s;    /* -1: there was none */
    int64_t current_duration_s; /* -1: none is running */
    uint64_t count;             /* good ones so far */
    uint64_t failures_in_a_row;
};

struct saving_step {
    enum saving_job queue[SAVING_QUEUE_MAX];
    uint32_t queued;
    uint64_t begun; /* number of the job that runs, or that ran last */
    uint64_t ended;
    uint64_t failures;   /* a bit for each of the last SAVING_OUTCOMES jobs, by number */
    uint64_t shortages;  /* likewise: those that lacked disk space */
    uint64_t unfinished; /* likewise: those that have ended but for their RDB file */
    bool is_stopping;
    bool has_change;    /* a replica's log is to be changed */
    bool is_log_wanted; /* replicas read it */
    bool trim_is_due;
    bool has_trimmed; /* since the last job began */
    bool gives_up;

    enum saving_job running; /* SAVING_JOBS: none */
    uint32_t stage;          /* of the running one: its next action */
    bool is_failing;         /* likewise */
    bool is_for_start;       /* likewise: its snapshot */
    bool lacked_room;        /* likewise */
    bool was_interrupted;    /* likewise */
    uint64_t new_end;        /* likewise */
    uint64_t new_raw_bytes;  /* likewise */
    uint64_t new_file_bytes; /* likewise */
    int64_t paused_ms;       /* likewise */

    bool has_stale_log; /* it was switched off, and is still to be put away */
    bool has_failed;    /* the last snapshot */
    bool is_missing;    /* one asked for as such failed, and none of either kind was good since */
    /* A save lacked space, or failed without being interrupted. No later snapshot has succeeded. */
    bool has_disk_failed;
    int64_t tried_ms;
    int64_t rules_from_ms;    /* when the seconds of save rules begin */
    uint64_t started_bytes;   /* of the stores' memory when the last one began ... */
    uint64_t failed_bytes;    /* ... if it failed for want of room, else 0 */
    uint64_t kept_from;       /* where the snapshot that a start finds goes on */
    uint64_t last_end;        /* the log up to here is in the last good snapshot */
    uint64_t saved_bytes;     /* started_bytes of that snapshot */
    uint64_t raw_bytes;       /* of the data in it, not compressed */
    uint64_t file_bytes;      /* of that snapshot's file; 0: none was taken since the start */
    int64_t last_ended_ms;    /* when that snapshot was complete */
    int64_t last_took_ms;     /* its duration without pauses; 0: none was taken since the start */
    uint64_t rewritten_bytes; /* of log that rewrites have covered since the last SAVING_SNAPSHOT */
    struct saving_tally snapshots;
    struct saving_tally rewrites;
};

void saving_step_init(struct saving_step *step, int64_t now_ms);

/* ---- events ---- */

/* Asks for a job, behind those that were asked for before. Answers its number. */
uint64_t saving_step_ask(struct saving_step *step, enum saving_job job);
/* Requests a change of a replica's WAL, and interrupts the running snapshot. */
void saving_step_change(struct saving_step *step);
/* Interrupts the running snapshot, which is no longer useful. The disk is not blamed. */
void saving_step_give_up(struct saving_step *step);
/* Cancels the running snapshot because the WAL needs its disk space. This does not count as an
 * interruption, so the disk is blamed. */
void saving_step_give_up_for_space(struct saving_step *step);
/* No job begins any more, and the running one ends soon. */
void saving_step_stop(struct saving_step *step);
/* The RDB file of all snapshots that wait for one is in place, or has failed. */
void saving_step_rdb_done(struct saving_step *step, bool is_done, int64_t now_ms);

/* ---- actions ---- */

struct saving_action saving_step_next(struct saving_step *step, const struct saving_facts *facts);
/* The action has been carried out, but for REST, END and TELL. */
void saving_step_done(struct saving_step *step, const struct saving_action *action,
                      const struct saving_outcome *outcome);

/* ---- questions ---- */

/* Whether whoever writes the snapshot is to end where it is. */
bool saving_step_gives_up(const struct saving_step *step);
bool saving_step_is_done(const struct saving_step *step, uint64_t number, bool *has_failed);
/* Whether the data is clearly smaller than it was at an earlier snapshot. */
bool saving_step_is_less(uint64_t store_bytes, uint64_t earlier_bytes);
/* Whether a job that has failed did so for lack of disk space. */
bool saving_step_has_lacked_space(const struct saving_step *step, uint64_t number);
/* A SAVING_SNAPSHOT runs, is about to, or its RDB file is being made. */
bool saving_step_is_saving(const struct saving_step *step);
/* A job runs, or waits. */
bool saving_step_is_busy(const struct saving_step *step);
/* The job that runs, or is about to; SAVING_JOBS: there is none. */
enum saving_job saving_step_job(const struct saving_step *step);
/* Whether it is too early for another snapshot by itself. The next one may fail as the last one
 * did; where that lacked room, it is tried as soon as there is less data. */
bool saving_step_rests(const struct saving_step *step, uint64_t store_bytes, int64_t now_ms);
/* What INFO tells: of snapshots, else of rewrites. */
struct saving_tally saving_step_tally(const struct saving_step *step, bool of_snapshots,
                                      int64_t now_ms);

#endif
