/* Backlog: whether the WAL can take a large write without delaying the small writes after it.
 *
 * A record batch is written only if it fits into a window: the unsynced records in memory, and the
 * tail of a direct segment. Once a window is full, every write waits for a sync. Large writes
 * therefore leave a part of each window free. Any thread may call these functions.
 */
#ifndef TARN_OPLOG_BACKLOG_H
#define TARN_OPLOG_BACKLOG_H

#include "core/oplog/oplog.h"

/* Whether a write of size_bytes leaves an eighth of the window free. A write counts as at most a
 * quarter of the window. So a write of any size fits eventually, and none waits for a window that
 * is too empty to trigger a sync. */
bool backlog_fits(uint64_t window_bytes, uint64_t used_bytes, uint64_t size_bytes);

/* Applies backlog_fits() to the windows of this WAL. Unwritten records count as used. After a
 * result of false, oplog_plan.progress() reports the sync that frees space, or its failure. */
bool backlog_has_room(struct oplog *oplog, uint64_t size_bytes);

/* Returns the size of the records that are not written yet, including the open batch. */
uint64_t backlog_unwritten_bytes(const struct oplog *oplog);

#endif
