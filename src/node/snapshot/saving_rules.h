/* Saving rules: which job begins by itself. Pure: the caller reads the clock and counts.
 *
 *   the option save           a snapshot, after so many changes in so many seconds
 *   writes are refused        a snapshot, since only a good one ends that
 *   auto-aof-rewrite-...      a snapshot for the log's sake, once the log has grown by so much
 *   values on disk            a snapshot for the log's sake, once writes have changed a tenth of
 *                             the cold values. A start has to read each of these values again
 *   deleted files             a snapshot that replaces them (saving_files.h)
 *   appendonly                the log is switched again if that failed
 *
 * Snapshots for the log's growth are paced. The threshold is the growth that the options ask for.
 * Past the threshold, the snapshot waits until a pause has passed since the last snapshot:
 * SAVING_PAUSE_FACTOR times the duration of that snapshot, without its waits for the CPU budget.
 * The pause ends early in two cases:
 *
 *  1. The log has grown by the limit, which bounds the log that a start replays. The limit is
 *     SAVING_LIMIT_THRESHOLDS thresholds, and at least SAVING_LIMIT_BYTES. A small
 *     auto-aof-rewrite-min-size lowers the latter to SAVING_LIMIT_MIN_SIZES times that option.
 *  2. The disk has no room for as much growth again. The log goes on growing during the snapshot,
 *     and a pause must not be the reason why writes are refused.
 */
#ifndef TARN_SAVING_SAVING_RULES_H
#define TARN_SAVING_SAVING_RULES_H

#include "node/config/options.h"
#include "node/snapshot/saving_step.h"

#define SAVING_PAUSE_FACTOR 10
#define SAVING_LIMIT_THRESHOLDS 4
#define SAVING_LIMIT_BYTES ((uint64_t)1 << 30)
#define SAVING_LIMIT_MIN_SIZES 16
#define SAVING_COLD_PART 10
#define SAVING_COLD_CHANGES_MIN ((uint64_t)1000000)
/* Save rules are wasteful if they write this many times as much as the log ... */
#define SAVING_WASTE_FACTOR 3
/* ... and the snapshot's file has at least this size. */
#define SAVING_WASTE_FILE_BYTES_MIN ((uint64_t)4 << 20)

struct saving_figures {
    int64_t now_ms;       /* the boot clock */
    uint64_t changes;     /* since the last good snapshot began */
    uint64_t store_bytes; /* that the data takes in memory and in cold files */
    uint64_t cold_keys;
    uint64_t cold_changes; /* of cold values, since the last good snapshot began */
    uint64_t grown_bytes;  /* of the log, since the last good snapshot */
    uint64_t spare_bytes;  /* by which the log can grow before room is short */
    bool disk_asks;        /* the log comes near its maximum, and a snapshot would help */
    bool lacks_files;      /* the snapshot or a part of the WAL was deleted */
    bool has_sync_marker;  /* a snapshot must remove it: sync_marker.h */
    bool is_replica;
    bool is_incomplete; /* a replica in the middle of its full copy */
    bool has_log;       /* of any kind */
    bool has_log_on;    /* as appendonly wants it */
};

/* The job that is due, or SAVING_JOBS. No snapshot is due during a replica's full copy, because the
 * snapshot would fail and raise an alert. */
enum saving_job saving_rules_ask(const struct saving_step *step,
                                 const struct server_options *options,
                                 const struct saving_figures *figures);
/* Whether a save rule is due that is more frequent than the advised one, and that writes far more
 * than the log has since the last save. Never without a log: then only saves keep the data. */
bool saving_rules_are_wasteful(const struct saving_step *step, const struct server_options *options,
                               const struct saving_figures *figures);
/* Whether writes must fail with MISCONF because a snapshot has failed. A failed rewrite does not
 * count. An interrupted save counts only if it also lacked disk space. */
bool saving_rules_refuse_writes(const struct saving_step *step,
                                const struct server_options *options);

#endif
