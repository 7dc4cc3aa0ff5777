/* Former logs: the past of a shard that this node has left, as after a drain.
 *
 * A node that joins another shard removes its log and its snapshots. Before that, the files get
 * second names in a folder that is laid out like `dir`:
 *
 *   undo/former-ID/log/    the segments
 *   undo/former-ID/undo/   the snapshots
 *
 * ID is the time at which the node left, in Unix milliseconds. A crash can leave a part of the
 * files. That part is a shorter past or none (core/undo/bases.h).
 *
 * `home` is `dir`. Any thread; blocks. A function with an int returns 0 or a negative errno.
 */
#ifndef TARN_SAVING_FORMER_LOGS_H
#define TARN_SAVING_FORMER_LOGS_H

#include "core/undo/past_files.h"

#define FORMER_LOGS_MAX 8
#define FORMER_LOG_SNAPSHOT "none" /* for past_files.snapshot: no such file exists */

struct former_log {
    int64_t id;
    int64_t earliest_ms;    /* the earliest moment that can be rebuilt */
    struct history history; /* the last one: the same on all members of the shard */
    uint64_t end;           /* about the position at which the log ends */
    uint64_t size_bytes;
};

struct former_logs {
    struct former_log list[FORMER_LOGS_MAX]; /* oldest first */
    size_t count;
};

/* Makes a former log of the files. Nobody has their log open. */
int former_log_keep(const struct past_files *files, int64_t id);
/* Opens the former log's own `dir`, and its log. The caller closes both. */
int former_log_open(const struct disk *home, int64_t id, struct disk *folder, struct disk *log);

/* Lists the newest former logs. Removes older ones, and those that can rebuild no moment. */
void former_logs_load(struct former_logs *logs, const struct disk *home);
uint64_t former_logs_bytes(const struct former_logs *logs);
/* Removes the first former log from the list and from the disk. */
void former_logs_remove_oldest(struct former_logs *logs, const struct disk *home);

#endif
