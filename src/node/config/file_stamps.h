/* File stamps: the metadata of some files when they were read. Comparing it shows whether they may
 * have changed, without reading them again. A zeroed struct is an empty list.
 *
 * Thread: one at a time.
 */
#ifndef TARN_CONFIG_FILE_STAMPS_H
#define TARN_CONFIG_FILE_STAMPS_H

#include "base/buffer.h"

struct file_stamps {
    struct buffer records;
    bool is_uncertain; /* a file was so new that another change could get the same timestamp */
};

/* Adds a file or directory, which need not exist. Call it before reading the file. */
void file_stamps_add(struct file_stamps *stamps, const char *path);
/* Whether the list has files, and none of them has changed. */
bool file_stamps_are_current(const struct file_stamps *stamps);
/* Replaces the content of TARGET. */
void file_stamps_copy(struct file_stamps *target, const struct file_stamps *source);
/* Adds the files of SOURCE. If SOURCE is empty, TARGET is no longer current either. */
void file_stamps_append(struct file_stamps *target, const struct file_stamps *source);
/* Leaves an empty list. */
void file_stamps_free(struct file_stamps *stamps);

#endif
