/* Past files: the files of a node from which earlier moments are rebuilt, and the pace of a reader.
 * The server may write, rename and remove these files meanwhile. */
#ifndef TARN_PAST_PAST_FILES_H
#define TARN_PAST_PAST_FILES_H

#include "base/io/disk.h"
#include "core/oplog/reader.h"

struct past_files {
    const struct disk *home; /* `dir` */
    const char *snapshot;    /* the name of the last snapshot in it. The file may be missing */
    const struct disk *log;
    uint64_t log_end;   /* what has been written, or OPLOG_READ_ALL if no server writes */
    int64_t started_ms; /* when the running server opened the log, or began it anew; or 0 */
};

/* Long work calls `goes_on` after about PAST_PACE_BYTES of input, and gives up if it answers false.
 * The function may sleep. NULL: the work always goes on. */
#define PAST_PACE_BYTES ((size_t)64 * 1024)
#define PAST_GIVEN_UP "the operation was canceled" /* what the report then says */

struct past_pace {
    bool (*goes_on)(void *context);
    void *context;
};

static inline bool past_pace_goes_on(const struct past_pace *pace) {
    return pace->goes_on == NULL || pace->goes_on(pace->context);
}

#endif
