/* Retention: up to where the log may be trimmed. A pure function of who needs what.
 *
 *   always kept   what a snapshot goes on from, what connected receivers need from connected_min
 *                 on, and the last backlog_bytes from backlog_min on, for whoever comes
 *   kept for a    what replicas that were here and are away have not got yet, up to
 *   while         absent_bytes_max behind the end, and absent_ms_max back in time
 *   kept for the  what nodes of a cluster with two sites still need, up to sites.bytes_max behind
 *   sites         the end. That limit also applies to connected nodes
 *
 * Where room is short, what is kept for replicas that are away, or may come, gives way.
 *
 * A replica that is away for longer gets images again, not the log.
 */
#ifndef TARN_OPLOG_RETENTION_H
#define TARN_OPLOG_RETENTION_H

#include "core/oplog/oplog.h"

#define RETENTION_NOBODY UINT64_MAX /* a position: nobody needs any */
#define RETENTION_NO_LIMIT INT64_MAX

/* WAL offsets that the sites need, or RETENTION_NOBODY. All zero retains nothing. */
struct retention_sites {
    uint64_t connected;
    uint64_t possible; /* of all nodes that this one may have to feed; absent_ms_max applies */
    uint64_t bytes_max;
};

struct retention {
    uint64_t end;       /* of what is written of the log */
    uint64_t snapshot;  /* where the oldest one goes on, 0: there is none; for a log in memory,
                         * what a running snapshot needs, or RETENTION_NOBODY */
    uint64_t connected; /* the least that one of them has, or RETENTION_NOBODY */
    uint64_t absent;    /* the same of those that are away */
    bool is_short;      /* of room: only what is always kept, without the backlog */
    uint64_t backlog_bytes;
    uint64_t backlog_min;                 /* earlier WAL is too old for the backlog */
    uint64_t connected_min;               /* earlier WAL is not retained for `connected` */
    uint64_t absent_bytes_max;            /* UINT64_MAX: no limit */
    int64_t absent_ms_max;                /* RETENTION_NO_LIMIT: none */
    int64_t now_ms;                       /* wall clock, as the frames' times */
    const struct oplog_segment *segments; /* oplog_segments(): oldest first */
    size_t segments_count;
    struct retention_sites sites;
};

/* What stands before that position is needed by nobody: oplog_trim() may take it. */
uint64_t retention_position(const struct retention *retention);

/* Returns the end of the segment if `position` lies inside a frame that overfills it, and otherwise
 * `position`. A new reader cannot start there, so such a frame is kept only for a snapshot or a
 * connected replica, and not for the backlog. segment_bytes is at least that of the log; a larger
 * value keeps more frames. */
uint64_t retention_skip_large_frame(const struct retention *retention, uint64_t position,
                                    uint64_t segment_bytes);

/* Pacing bounds a WAL in memory that a snapshot copies to disk. Writes wait while the copy is this
 * far behind, as they do for a WAL on disk. */
#define RETENTION_LAG_BYTES_MAX OPLOG_PENDING_BYTES_MAX
/* Without appendonly, a hung disk must not stop writes. They wait this long for any progress. */
#define RETENTION_STALL_US 500000

/* Zeroed when the snapshot begins. */
struct retention_pace {
    bool is_behind;    /* the copy is too far behind */
    uint64_t progress; /* its last progress while it was behind ... */
    int64_t behind_us; /* ... and when that was first seen */
    bool is_stalled;   /* writes do not wait until the copy has caught up */
};

struct pace_reading {
    uint64_t needed_from; /* the WAL before this offset has been copied */
    uint64_t progress;    /* changes with each write of the copy */
    uint64_t end;
    int64_t now_us;
};

/* Updates the pace. Returns the WAL offset at which writes must wait, or 0 for none. */
uint64_t retention_pace(struct retention_pace *pace, const struct pace_reading *reading);

#endif
