/* Small files, read and replaced whole. Blocks; for startup and rare commands, not for workers'
 * ticks. Any thread.
 */
#ifndef TARN_IO_FILES_H
#define TARN_IO_FILES_H

#include "base/buffer.h"

#include <errno.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

enum file_status {
    FILE_DONE,
    FILE_TOO_LARGE,
    FILE_FAILED, /* errno says why */
};

/* Appends the whole content, if it is at most length_max bytes; else the buffer is as it was. */
enum file_status file_read_whole(const char *path, size_t length_max, struct buffer *content);
/* The same from an open fd, to its end (a pipe too). */
enum file_status file_read_descriptor(int fd, size_t length_max, struct buffer *content);

/* Replaces the file, or creates it, such that after a crash it holds either all of the old or all
 * of the new content: temporary file beside it, sync, rename, sync of the directory. A link is
 * followed and what it leads to replaced. Owner and group stay, as far as this process may give
 * them; mode is exact, whatever the umask, but where the group cannot stay, it gets no permissions.
 * 0, or an errno: then the old file is whole, except that after EIO from the last step it may be
 * the new one. */
int file_replace(const char *path, struct span content, mode_t mode);

/* Makes the names in a directory durable: after creating, renaming or removing. 0 or an errno. Some
 * file systems cannot sync a directory, and answer EINVAL or EBADF: as in Redis, that is no error.
 */
int file_sync_directory(const char *path);
int file_sync_open_directory(int fd);

/* First thing in a program: standard input, output and error that it was started without (`>&-`)
 * become /dev/null. Else a file of data gets such a number, and what is printed is written
 * there. */
void files_keep_standard_numbers(void);

/* False also for what cannot be reached: a link that leads nowhere, a folder that may not be
 * read. */
bool file_is_absent(const char *path);

/* Whether anybody has the file open through struct disk, in whatever container. True also where
 * that cannot be told: the file system has no locks, or the file may not be written. */
bool file_is_in_use(const char *path);

/* Adds up the bytes of the files in a folder, without those of folders in it. 0 or an errno: then
 * *bytes is as it was. A folder that is not there takes none. */
int folder_size(const char *path, uint64_t *bytes);
/* Bytes of the file system that the path is on, as a whole. 0: not known. */
uint64_t file_system_size(const char *path);
/* Those that are free for this process. INT64_MAX: not known. */
uint64_t file_system_free(const char *path);
/* What a full disk answers, or a quota that is used up. */
static inline bool file_lacks_room(int error) {
    return error == ENOSPC || error == EDQUOT;
}

#endif
