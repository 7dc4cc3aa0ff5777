/* Log base: the data that a log goes on from, out of a snapshot, as the RDB file at the beginning
 * of an append only file. For tarn-log; says what goes wrong on standard error.
 */
#ifndef TARN_TOOLS_LOG_BASE_H
#define TARN_TOOLS_LOG_BASE_H

#include "core/oplog/segments.h"
#include "core/snapshot/snapshot_reader.h"

/* The log, or the history that it has come through, holds the position where the snapshot ends. */
bool log_base_holds_end(const struct segments *segments, const struct snapshot_reader *snapshot);

/* Makes the file, which is not there, of the snapshot, which must be one that the log holds the end
 * of. *position: from where on the log goes on from it. 0, or an exit code. */
int log_base_write(const struct segments *segments, const char *snapshot, const char *file,
                   uint64_t *position);

#endif
