/* Gaps: files of an open WAL that another process has deleted, truncated or overwritten.
 *
 *   oplog_gap_find() -> oplog_gap_bypass() -> the owner takes a snapshot -> oplog_gap_trim()
 *
 * The WAL keeps its offsets and its replication ID, so replicas past the gap can continue. The
 * segments before a gap remain until the snapshot is durable, because a crash would leave nothing
 * else.
 *
 * Thread: the one that calls oplog_trim(). Blocks.
 */
#ifndef TARN_OPLOG_GAP_H
#define TARN_OPLOG_GAP_H

#include "core/oplog/oplog.h"

struct oplog_gap {
    bool has_segments;        /* at least one segment is lost */
    struct segment_name last; /* the newest of them */
    uint64_t end;             /* offset of the next segment, or UINT64_MAX */
    bool is_growing;          /* new writes go to a lost segment or tail */
};

/* Looks for lost files. */
struct oplog_gap oplog_gap_find(struct oplog *oplog);
/* Moves the unsynced record batches to a new segment, as after a failed sync. Returns when that is
 * done or has failed. */
void oplog_gap_bypass(struct oplog *oplog);
/* Removes all segments up to the end of the gap, except the current one. */
void oplog_gap_trim(struct oplog *oplog, const struct oplog_gap *gap);

#endif
