/* Sync marker: an empty file in `dir` that exists from before a sync discards the node's data
 * until a snapshot of the new data is durable. Startup then knows that the data is incomplete, even
 * if the remaining files look like those of a new node.
 *
 * Clusters with two sites write it, because a promotion trusts a restarted node's own word. A
 * replica of Redis also writes it, because its WAL could end in the middle of the RDB file's keys.
 * Any thread; blocks. The functions return 0 or a negative errno.
 */
#ifndef TARN_SAVING_SYNC_MARKER_H
#define TARN_SAVING_SYNC_MARKER_H

#include "base/io/disk.h"

#define SYNC_MARKER_NAME "sync-in-progress"

int sync_marker_create(const struct disk *home);
int sync_marker_remove(const struct disk *home);

#endif
