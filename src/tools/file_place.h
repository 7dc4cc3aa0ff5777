/* File place: a path, given by a user of our tools, as a folder and a name in it. What goes wrong
 * is said on standard error, after the program's name.
 */
#ifndef TARN_TOOLS_FILE_PLACE_H
#define TARN_TOOLS_FILE_PLACE_H

#include "base/io/disk.h"

struct file_place {
    struct disk disk;
    const char *name; /* in the path */
};

/* Returns false, after printing an error, if the path is a URL. The system would take s3://a/b for
 * a file in the local directory "s3:". */
bool file_place_check_local(const char *program, const char *path);

/* The folder must be there, the file need not; with EX_CANTCREAT it must be possible to make it
 * there. 0, or the exit code; then nothing is open. */
int file_place_open(struct file_place *place, const char *program, const char *path, int code);
void file_place_close(struct file_place *place);

#endif
