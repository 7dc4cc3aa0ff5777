/* Closes data files to other users. New files are private from the start (base/io/disk.h), but
 * those of earlier versions, and restored copies, may have any mode.
 *
 * Only files in Tarn's own formats are changed, so the RDB file and other programs' files keep
 * their modes. Failures are ignored, as on a file system without modes. Blocks.
 */
#ifndef TARN_SAVING_PRIVATE_FILES_H
#define TARN_SAVING_PRIVATE_FILES_H

#include "base/io/disk.h"

/* Closes the snapshot of this name, and its copy from a switch to Redis. */
void private_files_close_snapshot(const struct disk *home, const char *snapshot);
/* Closes the files that have the prefix of HOME: the WAL, earlier snapshots and rescued data. */
void private_files_close_all(const struct disk *home);

#endif
