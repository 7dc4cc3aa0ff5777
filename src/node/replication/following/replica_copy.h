/* Replica copy: whether a replica has all data of its primary, and whether its disk has a snapshot
 * that its log goes on from (a base). Pure: events in, answers out.
 *
 * Whole data is the end of a sync:
 *
 *   the log is changed -> slots are awaited -> their images come -> complete -> applied
 *
 * The log does not hold images. If a sync begins the log anew, the disk has no base until a
 * snapshot of the whole data is there:
 *
 *   needs_base -> whole: a snapshot is asked for -> it succeeds: the disk has a base
 *                                                -> it fails: the next one after a pause
 *
 * A snapshot is a base only for the sync after which it was asked for. One that ended while the
 * next sync had already begun holds data of the primary before.
 *
 * The log is not switched on (appendonly) while it is changed, or while slots are missing. So this
 * is asked for again once the data is whole: else the node could be promoted without a log on disk.
 *
 * A node that is promoted serves once it has applied all that it has received. If its data is of
 * one moment, its history goes on from the primary's, else it begins anew. Until the disk has a
 * base, its clients' writes wait, since a crash would lose them with the copied data. If the
 * snapshot fails, they are refused.
 *
 * One owner, one thread at a time.
 */
#ifndef TARN_REPLICATOR_REPLICA_COPY_H
#define TARN_REPLICATOR_REPLICA_COPY_H

#include "core/replication/follower.h"

/* Between a snapshot that failed and the next. */
#define REPLICA_BASE_RETRY_MS 1000

struct replica_copy {
    bool is_complete;    /* all images of the last sync have come ... */
    uint64_t complete;   /* ... before this mark of node/worker/slots/applying.h */
    uint64_t images_end; /* no slot's image is of a later position */
    bool is_changing;    /* the log */
    bool was_changed;    /* the log, and it may not be where the options want it */
    bool needs_base;
    bool has_failed;   /* the last snapshot for it */
    uint64_t base_job; /* number of the snapshot that will be the base; 0: none is asked for */
    int64_t base_retry_ms;
};

/* The node becomes a replica. is_complete: it goes on from the data that it has. */
void replica_copy_begin(struct replica_copy *copy, bool is_complete);

/* The log is about to be changed as the primary says. */
void replica_copy_change(struct replica_copy *copy);
/* The change has ended. is_done: the log now has a base or not, as needs_base tells. */
void replica_copy_changed(struct replica_copy *copy, bool is_done, bool needs_base);
/* Images of some slots are to come. */
void replica_copy_await(struct replica_copy *copy);
/* All images have come, before this mark. The data is of one moment once the log has come to the
 * latest of the images that the slots have now. */
void replica_copy_complete(struct replica_copy *copy, uint64_t mark,
                           const struct replica_slots *slots);
/* The node is promoted. A base that is being written is given up, because a snapshot cannot span
 * two histories. The next base is asked for at once. */
void replica_copy_fork(struct replica_copy *copy);
/* Likewise, before its data is whole. has_log: on disk. */
void replica_copy_part(struct replica_copy *copy, bool has_log);

/* How far the workers are. */
struct replica_copy_progress {
    bool lacks_slots;
    bool has_passed; /* the mark of replica_copy_complete() */
    uint64_t applied;
};
bool replica_copy_is_whole(const struct replica_copy *copy,
                           const struct replica_copy_progress *progress);

/* What is to be done about the log and its base, while the data is whole. */
enum replica_copy_step {
    REPLICA_COPY_RESTS,
    REPLICA_COPY_SWITCHES, /* the log on, if the options say so: then replica_copy_switched() */
    REPLICA_COPY_ASKS,     /* for a snapshot: then replica_copy_asked() */
    REPLICA_COPY_LOOKS     /* at base_job: once it has ended, replica_copy_saved() */
};
enum replica_copy_step replica_copy_step(const struct replica_copy *copy, int64_t now_ms);
void replica_copy_switched(struct replica_copy *copy);
void replica_copy_asked(struct replica_copy *copy, uint64_t job);
void replica_copy_saved(struct replica_copy *copy, bool has_failed, int64_t now_ms);

/* A crash would lose all data, and a promoted node accepts no writes. has_log: on disk. */
bool replica_copy_lacks_base(const struct replica_copy *copy, bool has_log);

/* The log, as it is on this node. */
struct replica_copy_log {
    bool is_kept; /* on disk */
    uint64_t written;
    uint64_t synced;
};
/* What the primary is told, which acknowledges writes by it. log: NULL if there is none. */
struct follower_progress replica_copy_report(const struct replica_copy *copy,
                                             const struct replica_copy_progress *progress,
                                             const struct replica_copy_log *log);

/* How a replica becomes a primary, while no request runs. */
enum replica_copy_promotion {
    REPLICA_COPY_WAITS,   /* until the log has been changed */
    REPLICA_COPY_APPLIES, /* what has been received; then ask again */
    REPLICA_COPY_FORKS,   /* the primary's history */
    REPLICA_COPY_PARTS,   /* from it: slots are of different moments, as no log makes them */
};
/* is_idle: all that has been received is applied. */
enum replica_copy_promotion replica_copy_promotion(const struct replica_copy *copy,
                                                   const struct replica_copy_progress *progress,
                                                   bool is_idle);

#endif
