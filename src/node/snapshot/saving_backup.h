/* Backup status: the times that `tarn-cluster backup` reports to every node, for the metrics. Only
 * the tool knows whether all shards have reached the storage.
 *
 * The saving thread copies the times to the file backup-status in `dir`, so a report never waits
 * for the disk. A missing or damaged file means that the times are unknown.
 *   OFFSET  SIZE  MEANING
 *   0       8     "TARNBAK1"
 *   8       8     BACKUP_SUCCESS
 *   16      8     BACKUP_DUE
 *   24      8     checksum of the preceding bytes
 */
#ifndef TARN_SAVING_SAVING_BACKUP_H
#define TARN_SAVING_SAVING_BACKUP_H

#include "base/buffer.h"

#include <stdint.h>

struct saving;

/* Unix times in seconds; 0: none. */
enum backup_time {
    BACKUP_SUCCESS, /* when the last backup was completed */
    BACKUP_DUE,     /* when the next scheduled backup must be complete */
    BACKUP_TIMES,
};

/* Guarded by the mutex of struct saving. */
struct saving_backup {
    int64_t times_s[BACKUP_TIMES];
    bool is_unsaved;
};

/* Reads the file, before the saving thread starts. */
void saving_backup_load(struct saving *saving);
/* Sets a time, which must not be negative. Any thread. */
void saving_backup_set(struct saving *saving, enum backup_time which, int64_t time_s);
/* Writes the file if a time has changed. The saving thread calls this with the mutex, which is
 * released during the write. */
void saving_backup_flush(struct saving *saving);
/* Appends the INFO fields of the times that are set. SAVING may be NULL. Any thread. */
void saving_backup_append_info(struct saving *saving, struct buffer *info);

#endif
