/* Own files: a name does not prove that a file is ours. Before one is removed or replaced for its
 * name, its first bytes must be those of our formats, or what a crash leaves of them: nothing, or
 * zeros where bytes were still to be written.
 *
 * Any thread.
 */
#ifndef TARN_IO_OWN_FILE_H
#define TARN_IO_OWN_FILE_H

#include "base/io/disk.h"

#define OWN_FILE_MAGIC "TARN" /* all our formats begin so */

/* 1: it begins with the magic, or is blank. 0: it is something else, a folder perhaps. Or a
 * negative errno. */
int own_file_check(const struct disk *disk, const char *name, const char *magic);
/* Removes it, if it is such a file. 0 or a negative errno: -ENOENT: there is none; -EEXIST: it is
 * something else, and stays. */
int own_file_remove(const struct disk *disk, const char *name, const char *magic);
/* Makes a new file. If such a file has the name already, as after a crash, it is removed first.
 * NULL: *error is a negative errno, as above. */
struct disk_file *own_file_make(const struct disk *disk, const char *name, const char *magic,
                                int *error);

#endif
