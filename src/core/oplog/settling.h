/* Settling: what is done with the tail (tail.h) of a log that was not closed, or whose close
 * failed.
 *
 * 1. Frames that only the tail has are copied into their segments. This needs no new room.
 * 2. These segments are synced. The last one is first truncated to its frames, which marks it as
 *    closed (tail_check.h).
 * 3. The tail is removed, and the names are synced.
 *
 * Readers find the same frames before, between and after these steps. Settle before any segment is
 * cut: a tail that outlives a cut still has the frames that were cut off.
 */
#ifndef TARN_OPLOG_SETTLING_H
#define TARN_OPLOG_SETTLING_H

#include "base/io/disk.h"

/* Settles the folder's tail, if there is one. Nobody has the log open. 0 or a negative errno; a
 * failed call may be repeated. Blocks. */
int oplog_settle_tail(const struct disk *disk);

#endif
