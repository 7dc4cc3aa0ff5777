/* Following step: when a replica connects to its primary, how long that link lasts, and what a
 * change of the primary or of the role means for the links to the node's own replicas. Pure: what
 * is known of the node and the time goes in, answers come out. primary_link.c carries them out;
 * tests/simulation/node_simulation does so on simulated nodes.
 *
 *   WAITING -> LINKED -> UP
 *
 *   WAITING  [what the last link brought is applied, and the log is not being changed]
 *   LINKED   [all data of the primary is here]
 *   any -> WAITING  the link broke, or the primary was silent for repl-timeout: the next is made
 *                   after a pause, which grows
 *
 * A replica that lacks disk space frees it with a snapshot. If no snapshot fits, only deletions can
 * help, and they arrive in the WAL. So the replica reads on, and tells its primary:
 *
 *   ENOUGH -> SHORT      the disk is full, or a snapshot has failed at log-size-max
 *   SHORT -> EXHAUSTED   for FOLLOWING_EXHAUSTED_MS, it has not been able to read; or it has
 *                        received nothing, and its data does not fit beside the old snapshot
 *   any -> ENOUGH        a snapshot or the operator has freed space
 *
 * feeding_step.h says what the primary does about it.
 *
 * replica.generation grows with each change of the role or of the primary. Data that comes from a
 * link of an earlier generation is ignored.
 *
 * One owner, one thread at a time.
 */
#ifndef TARN_REPLICATOR_FOLLOWING_STEP_H
#define TARN_REPLICATOR_FOLLOWING_STEP_H

#include "core/replication/follower.h"

/* Pause before a broken link is made again: at first, and at most. Each failure doubles it. */
#define FOLLOWING_RETRY_MS 100
#define FOLLOWING_RETRY_MS_MAX 2000
/* The longest pause if the primary is in the other site. */
#define FOLLOWING_RETRY_REMOTE_MS 500
/* Pause after a redis-server sent data that this version cannot read: it would come again. */
#define FOLLOWING_RETRY_REFUSED_MS 60000
/* A link that was up for so long has succeeded: the pause behind it is short again. */
#define FOLLOWING_GOOD_MS 5000
/* The time in which a replica releases its reserve, and retries a snapshot of less data. */
#define FOLLOWING_EXHAUSTED_MS 3000

struct following_step {
    uint64_t generation; /* the replica's, when the link was begun */
    int64_t retry_at_ms;
    int64_t retry_ms;    /* from the next failure on */
    int64_t heard_ms;    /* when the primary last spoke, or was not listened to */
    int64_t began_ms;    /* when its data began to come */
    bool is_stopped;     /* for lack of disk space ... */
    int64_t stopped_ms;  /* ... since then ... */
    uint64_t stopped_at; /* ... at this WAL offset */
    uint64_t peak_bytes; /* the most data since the shortage or the last sync began */
};

void following_step_init(struct following_step *step);

enum following_turn {
    FOLLOWING_GOES_ON,
    FOLLOWING_LEADS, /* the node is a primary: its own link ends, and its replicas stay */
    FOLLOWING_TURNS, /* to another primary: its own link ends, and so do those to its replicas,
                        which find out anew what they copy */
};

/* Compares the link's generation with that of the replica, and takes over the latter. */
enum following_turn following_step_turn(struct following_step *step, uint64_t generation,
                                        bool is_primary, int64_t now_ms);
/* The link is to the node that the replica follows now. Nothing else may come from it, or go to it.
 */
bool following_step_counts(const struct following_step *step, uint64_t generation);

/* The node while it has no link. */
struct following_wait {
    bool has_primary; /* it was told whom to follow */
    bool has_applied; /* all data that the last link brought is applied */
    bool is_changing; /* its log is being changed, as the last link asked for */
    bool is_ending;   /* it shuts down, and could not change its log any more */
    int64_t now_ms;
};
/* True: the node connects now. */
bool following_step_connects(const struct following_step *step, const struct following_wait *wait);

/* A connection is on its way. */
void following_step_linked(struct following_step *step, int64_t now_ms);
/* The primary's data comes from now on. */
void following_step_began(struct following_step *step, int64_t now_ms);
/* The primary last spoke at heard_ms. reads: the node reads what the primary sends. */
void following_step_heard(struct following_step *step, int64_t heard_ms, bool reads,
                          int64_t now_ms);
/* Time counts as silence only while the node reads. */
bool following_step_is_silent(const struct following_step *step, int64_t timeout_ms,
                              int64_t now_ms);
/* The link is still up. After FOLLOWING_GOOD_MS it has succeeded. */
void following_step_lasts(struct following_step *step, int64_t now_ms);
/* The pause after this link is a short one. */
void following_step_succeeded(struct following_step *step);
/* The pause after this link is a long one: the next link would fail in the same way. */
void following_step_refused(struct following_step *step);
/* Limits the pause after this link to FOLLOWING_RETRY_REMOTE_MS. */
void following_step_hurry(struct following_step *step);
/* The link has ended: the pause begins. */
void following_step_failed(struct following_step *step, int64_t now_ms);
/* Ends the current pause, because the cause of the last failure may be gone. */
void following_step_end_pause(struct following_step *step, int64_t now_ms);

/* The node while it has a link. */
struct following_room {
    enum follower_stage stage;
    bool has_room;      /* its workers take more to apply */
    bool log_is_full;   /* its log waits for the disk */
    bool is_at_max;     /* its log has the size of log-size-max */
    bool is_incomplete; /* slots are missing, and clients get LOADING */
    bool is_disk_full;
    bool log_lacks_space; /* the last write to the WAL failed for that reason */
    bool has_reserve;     /* the space for deletions is not used up */
    bool has_snapshot_failed;
    bool snapshot_lacked_space;
    bool data_exceeds_disk; /* no data has been deleted since that snapshot began */
    uint64_t written;       /* WAL offset */
    uint64_t data_bytes;
};
/* True: the node reads from the link. Otherwise the data waits in the socket. */
bool following_step_reads(const struct following_room *room);
/* Returns the level to announce to the primary. It is called in every step of a link. */
enum space_level following_step_space(struct following_step *step,
                                      const struct following_room *room, int64_t now_ms);
/* The node has all data of its primary, and may feed replicas of its own. */
bool following_step_is_up(const struct following_room *room);

#endif
