/* Settling: what is done with the tail (tail.h) of a log that was not closed, or whose close
 * failed.
 *
 * 1. Frames that only the tail has are copied into their segments. This needs no new room.
 * 2. These segments are synced.
 * 3. The tail is removed, and the names are synced.
 *
 * Readers find the same frames before, between and after these steps. Settle before any segment is
 * cut: a tail that outlives a cut still has the frames that were cut off.
 */
#ifndef TARN_OPLOG_SETTLING_H
#define TARN_OPLOG_SETTLING_H

#include "base/io/disk.h"

#define OPLOG_LACKS_TAIL                                                                           \
    "The last WAL segment was written with direct I/O and not closed cleanly, and the file "       \
    "\"tail\" is missing or corrupt. Writes since the last fsync may be lost"

/* Whether the log, whose frames end at this position, needs a tail that the folder lacks. A tail is
 * never synced, so a loss of power can be the cause. Ask before settling. Blocks. */
bool oplog_lacks_tail(const struct disk *disk, uint64_t end);

/* Settles the folder's tail, if there is one. Nobody has the log open. 0 or a negative errno; a
 * failed call may be repeated. Blocks. */
int oplog_settle_tail(const struct disk *disk);

#endif
