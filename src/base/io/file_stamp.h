/* File stamps: detect that another process has truncated, overwritten or replaced a file.
 *
 * A finished file is known by its size and by a hash of both ends, so `touch` changes nothing.
 * Damage between the ends is left to the checksums of the file's format.
 *
 * That is not enough for a file that is still written. After `cp old file` and one more write, a
 * preallocated file has the right size, header and last record. Its stamp therefore has a canary in
 * a private mapping of the first page. The kernel discards that page when the file is emptied, as
 * by O_TRUNC (POSIX, ftruncate). Writes cost nothing extra.
 *
 * A stamp of all zeros is blank, and detects nothing. That is the result after an I/O error, and
 * for disks that disk.c did not open.
 *
 * Any thread. Blocks. Another thread may check a copy of a stamp, but must ignore the result if the
 * original was released meanwhile.
 */
#ifndef TARN_IO_FILE_STAMP_H
#define TARN_IO_FILE_STAMP_H

#include "base/io/disk.h"

/* This much of the header of an active file must never change. */
#define FILE_STAMP_HEADER_BYTES 32

enum file_stamp_kind { FILE_STAMP_BLANK, FILE_STAMP_FINISHED, FILE_STAMP_ACTIVE };

struct file_stamp {
    enum file_stamp_kind kind;
    uint64_t inode;
    uint64_t size_bytes; /* of an active file: the minimum, which its owner may lower */
    uint64_t changed_ns;
    uint64_t hash;
    void *canary; /* or NULL */
};

/* Stamps a file that is no longer written. The stamp needs no release. */
struct file_stamp file_stamp_finished(const struct disk *disk, const char *name);
/* Stamps a file that has its header, and is still written. The file may be renamed afterward. */
struct file_stamp file_stamp_active(const struct disk *disk, const char *name);
/* Whether the file has certainly been altered. A missing file and an I/O error prove nothing.
 * Otherwise, brings the stamp up to date. */
bool file_stamp_detect_change(struct file_stamp *stamp, const struct disk *disk, const char *name);
/* Whether an active file has been emptied at any time. Takes one system call. */
bool file_stamp_was_emptied(const struct file_stamp *stamp);
/* Makes the stamp blank. Until then, a deleted active file keeps its disk space. */
void file_stamp_release(struct file_stamp *stamp);

#endif
