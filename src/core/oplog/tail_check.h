/* Tail check: detects writes that were lost with a damaged tail (tail.h).
 *
 * A reader stops at the first frame that neither the segment nor the tail has. If the last segment
 * is direct and was not closed, each of these findings shows that the WAL did not end there:
 *
 *  1. The tail is missing, truncated, or has no valid header.
 *  2. The ring has the header of a frame at or after the end. Frames from earlier laps have lower
 *     positions, so they do not count.
 *  3. The ring has no end marker for the segment, although the page cache has survived. This
 *     detects damage that has erased all later headers. After a reboot, such damage cannot be told
 *     from pages that were never written back.
 */
#ifndef TARN_OPLOG_TAIL_CHECK_H
#define TARN_OPLOG_TAIL_CHECK_H

#include "core/oplog/reader.h"

/* Checks the tail of a WAL whose readable frames end at `end`; with OPLOG_READ_ALL, finds that
 * position first. Returns END, or else TORN or FAILED and appends to the report. The result is
 * valid only before the tail is settled, and while no server writes. Blocks. */
enum oplog_read tail_check(const struct disk *disk, uint64_t end, struct buffer *report);

#endif
