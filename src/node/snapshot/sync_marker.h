/* Sync marker: a file in `dir` that exists from before a sync discards the node's data
 * until a snapshot of the new data is durable. Startup then knows that the data is incomplete, even
 * if the remaining files look like those of a new node.
 *
 * Clusters with two sites write it, because a promotion trusts a restarted node's own word.
 * Replicas outside a cluster write it, because they can be restarted as primaries. The WAL of a
 * replica of Redis could end in the middle of the RDB file's keys. The file is empty until all
 * these keys are loaded. It then has the WAL offset at which they end:
 *
 *   TARN loaded 123456
 *
 * Any thread; blocks. The functions that change the file return 0 or a negative errno.
 */
#ifndef TARN_SAVING_SYNC_MARKER_H
#define TARN_SAVING_SYNC_MARKER_H

#include "base/io/disk.h"

#define SYNC_MARKER_NAME "sync-in-progress"

int sync_marker_create(const struct disk *home);
/* Records where the loaded keys end. This needs no fsync, because an empty marker is safe. */
int sync_marker_set_end(const struct disk *home, uint64_t end);
/* Whether the marker says that a WAL with this end has all keys. */
bool sync_marker_is_covered(const struct disk *home, uint64_t wal_end);
int sync_marker_remove(const struct disk *home);

#endif
