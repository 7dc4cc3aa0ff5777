/* Log cut: a replica's log is made a part of its primary's, as the primary's plan says, and the
 * snapshot beside it goes if it holds what the primary never will.
 *
 *   struct log_cut done;
 *   ... the log is synced, unless log_cut_replaces() says that it may be lost, and closed
 *   ... what the log holds beyond is kept (core/oplog/divergence.h)
 *   error = log_cut(&plan, &done);
 *   ... oplog_open() at the plan's position
 *
 * The snapshot goes first. So after a crash in between, the disk has a snapshot with its log, or a
 * log without the snapshot that it goes on from. In that case all is copied again.
 *
 * Blocks. Nobody has the log open. One thread at a time.
 */
#ifndef TARN_SAVING_LOG_CUT_H
#define TARN_SAVING_LOG_CUT_H

#include "base/io/disk.h"
#include "core/replication/message.h"

struct log_cut_plan {
    const struct message_plan *primary;
    const struct disk *home; /* of the snapshot */
    const char *snapshot;    /* its name; it may not be there */
    const struct disk *log;
    bool is_memory;   /* the log is on no disk, and needs no base */
    bool removes_log; /* no file is cut short, since the files may have second names in undo/ */
};

struct log_cut {
    bool needs_base;   /* no snapshot is there that the log goes on from */
    uint64_t base_end; /* where that snapshot ends; 0: there is none */
};

/* Whether the primary has all of this log, and the plan removes it: then it may be lost. Any other
 * log must be whole on disk before it is closed. */
bool log_cut_replaces(const struct message_plan *primary, const struct lineage_log *own);

/* Returns the offset from which to save a WAL that diverged at `position`: see log_skip_gap(). */
uint64_t log_cut_save_from(const struct disk *log, uint64_t position);

/* 0 or a negative errno: then again is allowed. */
int log_cut(const struct log_cut_plan *plan, struct log_cut *done);

#endif
