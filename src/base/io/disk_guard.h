/* Protects a disk's directory against other users and processes: keeps its files private, and
 * detects and repairs deletions. Implemented in disk.c.
 *
 * Any thread, also while others use the disk. Blocks.
 */
#ifndef TARN_IO_DISK_GUARD_H
#define TARN_IO_DISK_GUARD_H

#include "base/io/disk.h"

/* Lets the umask decide who can read the files and directories that this disk creates later, as
 * Redis does. Otherwise only their owner can. Call it before the disk is shared. */
void disk_follow_umask(const struct disk *disk);
/* Whether a regular file gives any permission to its group or to other users. */
[[nodiscard]] bool disk_is_open_to_others(const struct disk *disk, const char *name);
/* Gives a file the mode of a new one, if this process may. */
void disk_close_to_others(const struct disk *disk, const char *name);

/* Returns the directory's descriptor, or -1 for a disk that disk.c did not open. */
int disk_directory_fd(const struct disk *disk);

/* Whether the file certainly does not exist. An I/O error proves nothing. Always false for disks
 * that disk.c did not open, because no other process can reach their files. */
bool disk_lacks(const struct disk *disk, const char *name);
/* Reads a few bytes without read-ahead or a new access time. Returns their number, which is 0 after
 * an error and for disks that disk.c did not open. */
size_t disk_peek(const struct disk *disk, const char *name, void *bytes, size_t length,
                 uint64_t offset);
/* The same for at most a block of a file that gets direct writes. Bypasses the page cache, where a
 * read that races with such a write could leave a stale page. */
size_t disk_peek_direct(const struct disk *disk, const char *name, void *bytes, size_t length,
                        uint64_t offset);
/* Whether PATH certainly does not lead to the disk's directory. */
bool disk_has_left(const struct disk *disk, const char *path);

/* If the directory was deleted, creates it at PATH and switches the disk to it. Also restores the
 * lock file of a locked disk. Open files remain deleted. Returns 0 or a negative errno:
 *   -EXDEV      the directory was moved, so it still has the data and remains in use
 *   -ENOTEMPTY  must_be_empty is set, and PATH has files, which may belong to another server
 *   -EBUSY      another process has taken the lock */
int disk_restore(const struct disk *disk, const char *path, bool must_be_empty);
/* Describes an error of disk_restore(). */
const char *disk_restore_error(int error);

#endif
