/* Newer snapshot: the snapshot beside a log that has what is to be cut from it. A start would load
 * that, and the cut would undo nothing. Or no snapshot is left that the log goes on from.
 */
#ifndef TARN_TOOLS_NEWER_SNAPSHOT_H
#define TARN_TOOLS_NEWER_SNAPSHOT_H

#include "base/io/disk.h"
#include "core/oplog/segments.h"

struct newer_snapshot {
    char name[DISK_NAME_BYTES_MAX];
    uint64_t end;  /* the position behind all that it has */
    bool has_base; /* another one ends in what is left of the log */
};

/* Looks for one of this log that goes beyond the position, in the folder that the log's folder
 * stands in. */
bool newer_snapshot_find(const struct segments *segments, const char *log_folder, uint64_t position,
                         struct newer_snapshot *newer);

/* Says on standard error why the log was not cut, and what to do. */
void newer_snapshot_explain(const struct newer_snapshot *newer, const struct segments *segments,
                            uint64_t position);
/* Likewise: a start could not load what would be left. */
void newer_snapshot_explain_base(const struct segments *segments, uint64_t position);

#endif
