/* Undo window: which earlier snapshots, and how much old log, are kept so that recent moments can
 * be rebuilt. Pure.
 *
 *   base       base      base      last snapshot
 *    |----------|---------|---------|------------|  log
 *         |<------------ window ---------------->| now
 *
 * 1. The first base that stays is the newest one that is at least as old as the window. The log
 *    stays from there on. With two sites, that base also ends before the earliest possible fork.
 *    The wall clock may be wrong, so a base must also be that old by the monotonic clock.
 * 2. A snapshot between the first base and the last one stays if it saves a rebuild much work: the
 *    log since the base before it is at least as large as the snapshot, or a quarter of the window
 *    has passed since that base.
 * 3. If all this takes more than bytes_max, the snapshots that are larger than the log that they
 *    save go first. If that is not enough, the oldest bases go.
 */
#ifndef TARN_SAVING_UNDO_WINDOW_H
#define TARN_SAVING_UNDO_WINDOW_H

#include "core/oplog/oplog.h"
#include "core/undo/bases.h"

struct undo_window {
    int64_t window_ms;  /* 0: nothing is kept for undo */
    int64_t now_ms;     /* wall clock */
    size_t young_count; /* the newest bases that the monotonic clock cannot prove old enough */
    bool keeps_all;     /* somebody reads the past: rules 1 and 2 remove nothing */
    uint64_t bytes_max; /* for what only the window needs; UINT64_MAX: no limit */
    uint64_t needed;    /* a start or a replica needs the log from this position on */
    bool may_rewind;    /* the other site may be promoted ... */
    uint64_t fork_min;  /* ... and has the log up to this position */
    const struct oplog_segment *segments; /* oplog_segments(): oldest first, at least one */
    size_t segments_count;
};

struct undo_kept {
    uint64_t log_from;  /* for oplog_trim(); never behind `needed` */
    uint64_t log_bytes; /* of the segments that only the window needs */
    bool is_cut_short;  /* bytes_max has taken moments that the window wants */
};

/* The bytes that are on disk for the window alone, before anything is removed. */
uint64_t undo_window_held(const struct undo_window *window, const struct bases *bases);

/* Takes the bases that are to go out of the list. BASE_LAST always stays. */
struct undo_kept undo_window_fit(const struct undo_window *window, struct bases *bases);

#endif
